#include "redis/waiting/invalidations.h"

#include "base/buffer.h"
#include "base/clock.h"
#include "redis/queue/queue.h"
#include "resp/reply.h"

/* The order of an item in tracker->due is the number of its change, and its value is a row with these fields. */
enum { DUE_INDEX, DUE_STEP, DUE_IS_BY_CLIENT, DUE_IS_FLUSH, DUE_ADDED_US, DUE_FIELD_COUNT };

void invalidations_add(struct forest *forest, struct tracker *tracker, struct invalidation invalidation)
{
    struct recent_change change = invalidation.change;
    uint64_t row[] = {change.point.index, change.point.step, change.is_by_client, invalidation.is_flush,
                      (uint64_t)clock_now_us()};
    tree_put(forest, &tracker->due,
             (struct item){change.number, invalidation.name, text_from_u64s(row, DUE_FIELD_COUNT)});
}

struct invalidation invalidations_at(const struct tracker *tracker, size_t rank)
{
    struct item item = tree_at(&tracker->due, rank);
    struct log_point point = {text_u64(item.value, DUE_INDEX), (uint32_t)text_u64(item.value, DUE_STEP)};
    return (struct invalidation){{item.order, point, text_u64(item.value, DUE_IS_BY_CLIENT) != 0},
                                 text_u64(item.value, DUE_IS_FLUSH) != 0,
                                 item.name};
}

int64_t invalidations_deadline_us(const struct tracker *tracker)
{
    if (tracker->due.tally.count == 0)
        return CLOCK_NEVER;
    return (int64_t)text_u64(tree_at(&tracker->due, 0).value, DUE_ADDED_US) + TRACKING_PATIENCE_US;
}

/* ---- Messages ---- */

static bool can_hear(const struct session *target, const struct tracker *tracker)
{
    return target != NULL && !target->closing &&
           (target->protocol == 3 || (tracker->options.redirect != 0 && target->subscriptions != NULL));
}

static void report_lost_target(struct tracker *tracker)
{
    struct session *session = tracker->session;
    struct mailraft_buffer message = {.bytes = NULL};
    tracker->has_lost_target = true;
    buffer_print(&message, ">2\r\n");
    reply_put_text(&message, "tracking-redir-broken");
    reply_put_integer(&message, tracker->options.redirect);
    if (session->protocol != 3 || !session->sessions->connection.push(session->connection, &message))
        session_disconnect(session, "it tracks keys, and no connection can get their invalidations");
    buffer_fini(&message);
}

/* Sends the names of `count` items from a rank on. names: NULL for all keys. */
static void send_message(struct tracker *tracker, const struct tree *names, size_t rank, size_t count)
{
    struct session *session = tracker->session;
    struct sessions *sessions = session->sessions;
    struct session *target =
        tracker->options.redirect != 0 ? session_find(sessions, tracker->options.redirect) : session;
    struct mailraft_buffer message = {.bytes = NULL};
    if (session->closing)
        return;
    if (!can_hear(target, tracker)) {
        report_lost_target(tracker);
        return;
    }
    buffer_print(&message, "%s", target->protocol == 3 ? ">2\r\n$10\r\ninvalidate\r\n" : "*3\r\n$7\r\nmessage\r\n");
    if (target->protocol != 3)
        reply_put_text(&message, TRACKING_CHANNEL);
    if (names != NULL)
        reply_put_array(&message, count);
    else
        reply_put_null(&message, target->protocol == 3);
    for (size_t i = 0; i < count; i++) {
        struct text name = tree_at(names, rank + i).name;
        reply_put_bulk(&message, name.bytes, name.size);
    }
    if (!sessions->connection.push(target->connection, &message))
        session_disconnect(target, "it does not read its invalidations");
    buffer_fini(&message);
}

void invalidations_send_flush(struct tracker *tracker)
{
    send_message(tracker, NULL, 0, 0);
}

static bool has_prefix(struct text name, struct text prefix)
{
    return name.size >= prefix.size && text_equals((struct text){name.bytes, prefix.size}, prefix);
}

/* Sends a message for each prefix that some of these sorted names have, and empties the tree. */
static void send_by_prefix(struct forest *forest, struct tracker *tracker, struct tree *names)
{
    struct tree_reader prefixes = {.tree = &tracker->prefixes};
    for (size_t i = 0; i < tracker->prefixes.tally.count && names->tally.count > 0; i++) {
        struct text prefix = tree_read(&prefixes, i).name;
        size_t first, count = 0;
        tree_seek(names, 0, prefix, &first);
        while (first + count < names->tally.count && has_prefix(tree_at(names, first + count).name, prefix))
            count++;
        if (count > 0)
            send_message(tracker, names, first, count);
    }
    tree_drop(forest, names);
}

void invalidations_send(struct forest *forest, struct tracker *tracker, struct log_point last)
{
    struct tree names = {.root = NULL}; /* for prefixes: those of one entry */
    raft_index index = 0;
    size_t sent = 0;
    for (; sent < tracker->due.tally.count; sent++) {
        struct invalidation next = invalidations_at(tracker, sent);
        if (log_point_is_before(last, next.change.point))
            break;
        if (next.change.point.index != index && names.tally.count > 0)
            send_by_prefix(forest, tracker, &names);
        index = next.change.point.index;
        if (next.is_flush)
            invalidations_send_flush(tracker);
        else if (tracker->options.is_broadcast)
            tree_put(forest, &names, (struct item){.name = next.name});
        else
            send_message(tracker, &tracker->due, sent, 1);
    }
    if (names.tally.count > 0)
        send_by_prefix(forest, tracker, &names);
    if (sent > 0)
        tree_splice(forest, &tracker->due, 0, sent, NULL);
}
