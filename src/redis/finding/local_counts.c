#include "redis/finding/local_counts.h"

#include "base/buffer.h"
#include "redis/waiting/subscriptions.h"

static struct text take_name(struct text *rest)
{
    struct text bulk = reply_take(rest);
    text_take_until(&bulk, '\n');
    return (struct text){bulk.bytes, bulk.size >= 2 ? bulk.size - 2 : 0};
}

/* The answer is an error, a number of patterns, an array of channels, or one of channels and their counts. */
static void cut_down(struct session *session, enum subscription_kind kind, struct text answer)
{
    struct mailraft_buffer *reply = session_reply(session), items = {.bytes = NULL};
    if (text_begins(answer, ":")) {
        reply_put_integer(reply, (int64_t)subscriptions_registered_patterns(session->sessions));
        return;
    }
    if (!text_begins(answer, "*")) {
        mailraft_buffer_put(reply, answer.bytes, answer.size);
        return;
    }
    size_t count = 0;
    text_take_until(&answer, '\n');
    while (answer.size > 0) {
        struct text name = take_name(&answer);
        size_t subscribers = subscriptions_registered(session->sessions, kind, name);
        bool has_count = text_begins(answer, ":");
        if (has_count)
            reply_take(&answer);
        else if (subscribers == 0)
            continue;
        reply_put_bulk(&items, name.bytes, name.size);
        if (has_count)
            reply_put_integer(&items, (int64_t)subscribers);
        count += has_count ? 2 : 1;
    }
    reply_put_array(reply, count);
    mailraft_buffer_put(reply, items.bytes, items.size);
    buffer_fini(&items);
}

static void finish_plain(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context;
    cut_down(session, SUBSCRIPTION_CHANNEL, (struct text){bytes, size});
}

static void finish_shard(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context;
    cut_down(session, SUBSCRIPTION_SHARD, (struct text){bytes, size});
}

finish_function *local_counts_finish_of(const struct session *session, enum store_op op)
{
    if (session->sessions->settings.present_as != PRESENT_CLUSTER)
        return NULL;
    if (op == STORE_PUBSUB_CHANNELS || op == STORE_PUBSUB_NUMSUB || op == STORE_PUBSUB_NUMPAT)
        return finish_plain;
    return op == STORE_PUBSUB_SHARDCHANNELS || op == STORE_PUBSUB_SHARDNUMSUB ? finish_shard : NULL;
}
