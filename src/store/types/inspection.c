/* inspection.c - MEMORY USAGE, and INFO for scripts. */
#include <inttypes.h>

#include "base/buffer.h"
#include "store/call.h"

/* Answers with the key's share of used_memory. SAMPLES has no effect, because the size is known without sampling. */
void store_memory_usage(struct store_call *call)
{
    for (size_t i = 2; i < call->count; i += 2) {
        int64_t samples = -1;
        bool is_option = i + 1 < call->count && store_is_option(call->arguments[i], "SAMPLES");
        if (is_option && !store_read_integer(call, call->arguments[i + 1], &samples))
            return;
        if (samples < 0) {
            store_put_syntax_error(call);
            return;
        }
    }
    const struct key *key = keyspace_peek(call->keyspace, call->arguments[1]);
    if (key == NULL)
        reply_put_null(call->out, call->resp3);
    else
        reply_put_integer(call->out, (int64_t)keyspace_key_bytes(call->keyspace, key));
}

/* Puts the title of a section if the script has asked for it, and returns whether it has. */
static bool begin_section(const struct store_call *call, struct mailraft_buffer *text, const char *title)
{
    bool is_wanted = call->count == 0;
    for (const struct text *each = call->arguments; each < call->arguments + call->count; each++)
        is_wanted |= store_is_option(*each, title) || store_is_option(*each, "DEFAULT") ||
                     store_is_option(*each, "ALL") || store_is_option(*each, "EVERYTHING");
    if (is_wanted)
        buffer_print(text, "%s# %s\r\n", text->size > 0 ? "\r\n" : "", title);
    return is_wanted;
}

static void put_node(const struct store_call *call, struct mailraft_buffer *text, const char *title)
{
    const struct script_settings *settings = call->script_settings;
    if (settings != NULL && settings->put_info != NULL)
        settings->put_info(settings->context, title, text);
}

static void put_databases(const struct store_call *call, struct mailraft_buffer *text)
{
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        const struct keyspace *keyspace = databases_at(call->databases, i);
        if (keyspace_count(keyspace) > 0)
            buffer_print(text, "db%zu:keys=%zu,expires=%zu,avg_ttl=%" PRIu64 ",subexpiry=%zu\r\n", i,
                         keyspace_count(keyspace), keyspace_expiring(keyspace),
                         keyspace_mean_ttl_ms(keyspace, call->time_us / 1000), keyspace_thinning(keyspace));
    }
}

/* Answers with the fields of INFO that the store knows, and those that never change on this node. The operation
 * watches no key. Otherwise a script that only asks for the version would conflict with every write. */
void store_script_info(struct store_call *call)
{
    struct mailraft_buffer text = {.bytes = NULL};
    uint64_t limit = maxmemory_limit(call->maxmemory, call->limit);
    if (begin_section(call, &text, "Server")) {
        buffer_print(&text, "redis_version:" REDIS_VERSION "\r\nmailraft_version:" MAILRAFT_VERSION "\r\n");
        put_node(call, &text, "Server");
    }
    if (begin_section(call, &text, "Clients"))
        put_node(call, &text, "Clients");
    if (begin_section(call, &text, "Memory")) {
        buffer_print(&text, "used_memory:%zu\r\nmaxmemory:%" PRIu64 "\r\nmaxmemory_policy:%s\r\n",
                     databases_bytes(call->databases), limit < SIZE_MAX ? limit : 0,
                     POLICY_NAMES[maxmemory_policy_in(call->maxmemory, keyspace_number(call->keyspace))]);
        put_node(call, &text, "Memory");
    }
    if (begin_section(call, &text, "Replication"))
        buffer_print(&text, "role:master\r\n");
    if (begin_section(call, &text, "Cluster"))
        put_node(call, &text, "Cluster");
    if (begin_section(call, &text, "Keyspace"))
        put_databases(call, &text);
    reply_put_verbatim(call->out, text.bytes, text.size, call->resp3);
    buffer_fini(&text);
}
