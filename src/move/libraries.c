#include "move/libraries.h"

#include "move/report.h"
#include "rdb/format.h"
#include "rdb/rdb_reader.h"
#include "rdb/rdb_writer.h"

static struct answer dump(struct remote *remote)
{
    remote_say(remote, "FUNCTION DUMP");
    return remote_take(remote);
}

bool libraries_exist(struct remote *remote)
{
    struct answer answer = dump(remote);
    return answer.type == '$' && answer.text.size > RDB_FOOTER_BYTES;
}

static bool show(void *context, struct text code, struct mailraft_error *err)
{
    return rdb_show_library(context, code, err);
}

void libraries_fetch(struct remote *remote, const struct rdb_sink *sink, bool may_lack)
{
    struct answer answer = dump(remote);
    struct rdb_sink copy = *sink;
    if (remote->failed || text_begins(answer.text, "ERR unknown command"))
        return;
    if (may_lack && (text_begins(answer.text, "ERR") || text_begins(answer.text, "NOPERM")))
        report_line("Function libraries are not copied, because %s rejected FUNCTION DUMP: %.*s", remote->name,
                    (int)answer.text.size, (const char *)answer.text.bytes);
    else if (answer.type == '-')
        remote_refuse(remote, "FUNCTION DUMP (use --incomplete to continue without the function libraries)",
                      answer.text);
    else if (!rdb_is_payload(answer.text))
        remote->failed = !error_raise(remote->err, &DAMAGED_ERROR,
                                      "The function libraries of %s have an invalid checksum", remote->name);
    else
        remote->failed = !rdb_read_libraries(answer.text, UINT64_MAX, show, &copy, remote->err);
}

static bool rewrite(void *context, struct text code, struct mailraft_error *err)
{
    (void)err;
    rdb_put_library(context, code);
    return true;
}

/* The payload is written anew, because the target may not know the source's version of RDB. */
void libraries_mirror(struct remote *source, struct remote *target)
{
    struct mailraft_buffer payload = {.bytes = NULL};
    struct answer answer = dump(source);
    if (!source->failed && (answer.type != '$' || !rdb_is_payload(answer.text)))
        remote_refuse(source, "FUNCTION DUMP", answer.type == '-' ? answer.text : text_from("an unknown format"));
    source->failed = source->failed || !rdb_read_libraries(answer.text, UINT64_MAX, rewrite, &payload, source->err);
    rdb_put_footer(&payload);
    if (!source->failed) {
        struct text words[] = {
            text_from("FUNCTION"), text_from("RESTORE"), {payload.bytes, payload.size}, text_from("FLUSH")};
        remote_put(target, words, sizeof words / sizeof *words);
        answer = remote_take(target);
        if (answer.type == '-')
            remote_refuse(target, "the source's function libraries", answer.text);
    }
    buffer_fini(&payload);
}

void libraries_repeat(struct text commands, size_t count, struct remote *target)
{
    mailraft_buffer_put(&target->out, commands.bytes, commands.size);
    for (; count > 0; count--) {
        struct answer answer = remote_take(target);
        if (answer.type == '-' && !text_begins(answer.text, "ERR Library "))
            remote_refuse(target, "the source's FUNCTION", answer.text);
    }
}
