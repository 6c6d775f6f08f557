#include "tool/top/key_sample.h"

#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "resp/number.h"
#include "tool/report_rows.h"

#define SAMPLE_BYTES (256 * 1024) /* about 3,500 small commands */
#define SLICE_MS     50

bool key_sample_take(struct key_sample *sample, const struct client_settings *settings, int64_t end_us,
                     const _Atomic bool *is_ending, struct mailraft_error *err)
{
    struct remote remote;
    remote_open(&remote, settings, err);
    remote_say(&remote, "MONITOR");
    bool is_on = remote_expect(&remote).type == '+';
    int64_t began_us = clock_now_us(), now_us = began_us;
    while (is_on && !sample->is_cut && now_us < end_us && !*is_ending) {
        int64_t slice_end_us = now_us + SLICE_MS * 1000 / 2;
        remote_gather(&remote, SAMPLE_BYTES, SLICE_MS);
        now_us = clock_now_us();
        sample->is_cut = remote.in.size - remote.at >= SAMPLE_BYTES || now_us < slice_end_us; /* full, or closed */
    }
    sample->took_us = now_us - began_us;
    if (is_on)
        mailraft_buffer_put(&sample->bytes, remote.in.bytes + remote.at, remote.in.size - remote.at);
    remote_close(&remote);
    return is_on;
}

struct use {
    struct json_object *list;
    int64_t database;
    double per_second;
};

static void add_use(void *context, struct text key, unsigned flags)
{
    const struct use *use = context;
    if ((flags & KEY_NOT_KEY) != 0 || text_begins(key, "... (")) /* the note at the end of a cut line */
        return;
    struct json_object *row = add_item(use->list);
    add_number(row, "database", (uint64_t)use->database);
    rows_add_escaped(row, "key", key);
    add_value(row, "per_second", json_object_new_double(use->per_second));
}

/* A line is `+TIME [DATABASE CLIENT] "WORD"...`, with the quotes of an inline command. A script's own commands have
 * lines too, so the keys that it declares do not count. A line that is too long for the reader loses its last words. */
static void add_line(struct use *use, struct text line)
{
    struct resp_reader *reader = resp_reader_new(SAMPLE_BYTES);
    struct mailraft_buffer cut = {.bytes = NULL};
    size_t used, count = 0, size = MIN(line.size, RESP_LINE_MAX / 2);
    while (size < line.size && size > 3 && memcmp(line.bytes + size - 3, "\" \"", 3) != 0)
        size--;
    buffer_print(&cut, "%.*s%s\n", (int)size, (const char *)line.bytes, size < line.size ? "... (\"" : "");
    const struct text *words =
        resp_read(reader, cut.bytes, cut.size, &used) == RESP_WHOLE ? resp_arguments(reader, &count) : NULL;
    const struct command *command = count > 3 ? command_named(words + 3, count - 3) : NULL;
    if (command != NULL && command_takes(command, count - 3) && (command_categories(command) & ACL_SCRIPTING) == 0 &&
        number_read(text_behind(words[1], 1), &use->database))
        key_specs_visit(command, words + 3, count - 3, add_use, use);
    resp_reader_free(reader);
    buffer_fini(&cut);
}

void key_sample_count(struct key_sample *sample, double commands_per_second, struct json_object *list)
{
    struct text rest = text_from_buffer(&sample->bytes);
    size_t lines = 0;
    for (size_t i = 0; i < rest.size; i++)
        lines += rest.bytes[i] == '\n';
    struct use use = {list, .per_second = 1e6 / (double)(sample->took_us + 1)};
    if (sample->is_cut && commands_per_second > 0 && lines > 0)
        use.per_second = commands_per_second / (double)lines;
    while (lines-- > 0)
        add_line(&use, text_take_until(&rest, '\n'));
    buffer_fini(&sample->bytes);
}
