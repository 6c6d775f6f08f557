#include "redis/waiting/tracking.h"

#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "redis/commands/acl_check.h"
#include "redis/queue/identity.h"
#include "redis/waiting/census.h"
#include "redis/commands/key_specs.h"
#include "redis/queue/queue.h"
#include "store/call.h"

#define DUE_BYTES_MAX    (1024 * 1024) /* if more invalidations wait for a tracker, one for all keys replaces them */
#define OWN_INDEXES      1024          /* a session has no more commands in flight */
#define STEPS_PER_CHANGE 100
#define SWEEP_PIECES     1000 /* of dropped tables, in one round */

/* Both tables have an item for each pair of a name and a tracker. Its order is the size of the name. Its own name is
 * that name, followed by the tracker's number. So the trackers of one name are neighbours. */
struct tracking {
    struct tree keys;     /* value: the number of the exchange that has read the key last */
    struct tree prefixes; /* of the trackers with is_broadcast */
    struct tree numbers;  /* order: the number of a tracker; value: its address */
    struct forest forest;
    size_t name_count; /* of the different names in `keys` */
    LIST_HEAD(, tracker) all, due;
    uint64_t last_number, random;
    struct mailraft_buffer pair, message;
};

/* The head of an invalidation in tracker->due. The key's name follows. */
struct invalidation {
    uint64_t behind;  /* it waits for the exchanges up to this number */
    raft_index index; /* it is dropped if this entry holds the session's own command; 0: it never is */
    size_t size;      /* of the name; SIZE_MAX: it means all keys */
};

/* ---- The tables ---- */

/* Returns the name of an item. It is valid until the next call. */
static struct text pair_of(struct tracking *tracking, struct text name, uint64_t number)
{
    uint8_t bytes[sizeof number];
    bytes_put_u64(bytes, number);
    buffer_clear(&tracking->pair);
    mailraft_buffer_put(&tracking->pair, name.bytes, name.size);
    mailraft_buffer_put(&tracking->pair, bytes, sizeof bytes);
    return (struct text){tracking->pair.bytes, tracking->pair.size};
}

static struct text name_of(struct item pair)
{
    return (struct text){pair.name.bytes, (size_t)pair.order};
}

/* Returns NULL if the tracker has given up its number. */
static struct tracker *tracker_of(const struct tracking *tracking, struct item pair)
{
    return tree_get_address(&tracking->numbers, bytes_get_u64(pair.name.bytes + pair.order));
}

static bool has_name(const struct tree *table, size_t rank, struct text name)
{
    return rank < table->tally.count && text_equals(name_of(tree_at(table, rank)), name);
}

/* Returns whether another tracker has the same key as the pair at this rank. */
static bool is_shared(const struct tree *keys, size_t rank)
{
    struct text name = name_of(tree_at(keys, rank));
    return (rank > 0 && has_name(keys, rank - 1, name)) || has_name(keys, rank + 1, name);
}

static void remove_pair(struct tracking *tracking, size_t rank)
{
    tracking->name_count -= !is_shared(&tracking->keys, rank);
    tree_splice(&tracking->forest, &tracking->keys, rank, 1, NULL);
}

static void drop_pairs(struct tracking *tracking)
{
    tree_drop(&tracking->forest, &tracking->keys);
    tracking->name_count = 0;
}

static void take_new_number(struct tracking *tracking, struct tracker *tracker)
{
    tree_remove(&tracking->forest, &tracking->numbers, tracker->number, text_from(""));
    tracker->number = ++tracking->last_number;
    tree_put_address(&tracking->forest, &tracking->numbers, tracker->number, tracker);
}

struct tracking_counts tracking_count(const struct sessions *sessions)
{
    const struct tracking *tracking = sessions->tracking;
    return (struct tracking_counts){tracking->numbers.tally.count, tracking->keys.tally.count,
                                    tracking->prefixes.tally.count, tracking->name_count};
}

int64_t tracking_redirect_of(const struct session *session)
{
    return session->tracker != NULL ? session->tracker->options.redirect : -1;
}

/* ---- Invalidations that wait ---- */

static struct invalidation due_at(const struct tracker *tracker, size_t at, struct text *name)
{
    struct invalidation head;
    memcpy(&head, tracker->due.bytes + at, sizeof head);
    *name = (struct text){tracker->due.bytes + at + sizeof head, head.size == SIZE_MAX ? 0 : head.size};
    return head;
}

/* Returns whether the newest invalidation says the same, and leaves no earlier. */
static bool is_repeated(const struct tracker *tracker, struct invalidation head, struct text name)
{
    struct text last_name;
    if (tracker->due.size == 0)
        return false;
    struct invalidation last = due_at(tracker, tracker->last_due_at, &last_name);
    return last.behind == head.behind &&
           (last.size == SIZE_MAX ||
            (last.size == head.size && last.index == head.index && text_equals(last_name, name)));
}

/* Drops what an invalidation of all keys makes needless. One such stays, or a busy client might never get any. */
static void keep_first_flush(struct tracker *tracker)
{
    struct text name;
    if (tracker->due.size == 0)
        return;
    struct invalidation first = {due_at(tracker, 0, &name).behind, 0, SIZE_MAX};
    buffer_clear(&tracker->due);
    if (first.behind != tracker->session->queue.last_number)
        mailraft_buffer_put(&tracker->due, &first, sizeof first);
}

static void add_due(struct tracker *tracker, struct invalidation head, struct text name)
{
    if (tracker->due.size == 0)
        LIST_INSERT_HEAD(&tracker->session->sessions->tracking->due, tracker, in_due);
    if (head.size == SIZE_MAX)
        keep_first_flush(tracker);
    tracker->last_due_at = tracker->due.size;
    mailraft_buffer_put(&tracker->due, &head, sizeof head);
    mailraft_buffer_put(&tracker->due, name.bytes, name.size);
}

static void invalidate_cache(struct tracker *tracker)
{
    struct invalidation head = {tracker->session->queue.last_number, 0, SIZE_MAX};
    struct text none = text_from("");
    if (!tracker->options.is_broadcast)
        take_new_number(tracker->session->sessions->tracking, tracker);
    if (!is_repeated(tracker, head, none))
        add_due(tracker, head, none);
}

static void invalidate_key(struct tracker *tracker, struct text name, raft_index index)
{
    struct invalidation head = {tracker->session->queue.last_number, tracker->options.skips_own ? index : 0, name.size};
    if (tracker->due.size + name.size > DUE_BYTES_MAX)
        invalidate_cache(tracker);
    else if (!is_repeated(tracker, head, name))
        add_due(tracker, head, name);
}

static void invalidate_caches(struct sessions *sessions)
{
    struct tracking *tracking = sessions->tracking;
    struct tracker *tracker;
    drop_pairs(tracking);
    LIST_FOREACH (tracker, &tracking->all, in_all)
        invalidate_cache(tracker);
}

/* Invalidates the pair at a rank of the keys. Returns whether it stays, because the change may be the tracker's own. */
static bool invalidate_pair(struct tracking *tracking, size_t rank, raft_index index)
{
    struct item pair = tree_at(&tracking->keys, rank);
    struct tracker *tracker = tracker_of(tracking, pair);
    bool stays = tracker != NULL && tracker->options.skips_own && index != 0;
    if (tracker != NULL)
        invalidate_key(tracker, name_of(pair), index);
    if (!stays)
        remove_pair(tracking, rank);
    return stays;
}

/* ---- Changes ---- */

/* Both return how many items they have visited. */
static uint64_t tell_readers(struct tracking *tracking, struct text name, raft_index index)
{
    uint64_t count = 0;
    size_t rank;
    tree_seek(&tracking->keys, name.size, name, &rank);
    for (; has_name(&tracking->keys, rank, name); count++)
        rank += invalidate_pair(tracking, rank, index);
    return count;
}

/* Searches once for each size that a prefix has. */
static uint64_t tell_listeners(struct tracking *tracking, struct text name, raft_index index)
{
    const struct tree *prefixes = &tracking->prefixes;
    uint64_t count = 0;
    for (size_t rank = 0; rank < prefixes->tally.count && tree_at(prefixes, rank).order <= name.size; count++) {
        struct text prefix = {name.bytes, (size_t)tree_at(prefixes, rank).order};
        tree_seek(prefixes, prefix.size, prefix, &rank);
        for (; has_name(prefixes, rank, prefix); rank++, count++) {
            struct tracker *tracker = tracker_of(tracking, tree_at(prefixes, rank));
            if (acl_allows_reading(login_user(tracker->session), name))
                invalidate_key(tracker, name, index);
        }
        tree_seek(prefixes, prefix.size + 1, text_from(""), &rank);
    }
    return count;
}

uint64_t tracking_take_report(struct sessions *sessions, const struct report *report)
{
    struct tracking *tracking = sessions->tracking;
    if (report->kind == REPORT_FLUSHED) {
        invalidate_caches(sessions);
        return STEPS_PER_CHANGE * tracking->numbers.tally.count;
    }
    raft_index index = bytes_get_u64(report->body.bytes + CHANGE_INDEX_AT);
    return STEPS_PER_CHANGE *
           (1 + tell_readers(tracking, report->subject, index) + tell_listeners(tracking, report->subject, index));
}

/* ---- The requests of a tracker ---- */

void tracking_pass_command(struct session *session, const struct command *command)
{
    struct tracker *tracker = session->tracker;
    bool is_client = command != NULL && strncmp(command->name, "client|", strlen("client|")) == 0;
    if (session->transaction != NULL)
        tracker->caching = tracker->caching == CACHING_NONE ? CACHING_NONE : CACHING_PRESENT;
    else if (tracker->caching != CACHING_NEXT)
        tracker->caching = CACHING_NONE;
    else if (!is_client)
        tracker->caching = CACHING_PRESENT;
}

static void note_read(void *context, struct text name, unsigned flags)
{
    const struct session *session = context;
    struct tracking *tracking = session->sessions->tracking;
    if ((flags & KEY_NOT_KEY) != 0)
        return;
    size_t rank;
    tree_seek(&tracking->keys, name.size, name, &rank);
    tracking->name_count += !has_name(&tracking->keys, rank, name);
    tree_put(&tracking->forest, &tracking->keys,
             (struct item){name.size, pair_of(tracking, name, session->tracker->number),
                           text_from_u64s(&(uint64_t){session->queue.last_number}, 1)});
    size_t most = session->sessions->settings.tracking_bytes_max;
    while (tracking->keys.tally.count > 0 && tracking->keys.tally.bytes + tracking->prefixes.tally.bytes > most)
        invalidate_pair(tracking, (size_t)(store_next_random(&tracking->random) % tracking->keys.tally.count), 0);
}

static void note_write(void *context, struct text name, unsigned flags)
{
    const struct session *session = context;
    struct tracking *tracking = session->sessions->tracking;
    size_t rank;
    if ((flags & (KEY_RW | KEY_OW | KEY_RM)) != 0 &&
        tree_seek(&tracking->keys, name.size, pair_of(tracking, name, session->tracker->number), &rank))
        invalidate_pair(tracking, rank, 0);
}

static bool caches_next_answer(const struct tracker *tracker)
{
    bool is_marked = tracker->caching != CACHING_NONE;
    return tracker->options.opts_in ? is_marked : !(tracker->options.opts_out && is_marked);
}

void tracking_note_keys(struct session *session, const struct command *command, const struct text *words, size_t count)
{
    struct tracker *tracker = session->tracker;
    bool reads = (command->flags & CMD_READONLY) != 0 || store_op_is_script(command->op);
    if (tracker->options.is_broadcast || (reads ? !caches_next_answer(tracker) : tracker->options.skips_own))
        return;
    key_specs_visit(command, words, count, reads ? note_read : note_write, session);
}

void tracking_note_entry(struct session *session, raft_index index)
{
    struct tracker *tracker = session->tracker;
    if (!tracker->options.skips_own || index == 0)
        return;
    if (tracker->own_indexes == NULL)
        tracker->own_indexes = memory_new(OWN_INDEXES * sizeof *tracker->own_indexes);
    tracker->own_indexes[tracker->own_count++ % OWN_INDEXES] = index;
}

/* ---- Sending ---- */

static bool is_own_entry(const struct tracker *tracker, raft_index index)
{
    for (size_t back = 1; back <= tracker->own_count && back <= OWN_INDEXES; back++) {
        raft_index own = tracker->own_indexes[(tracker->own_count - back) % OWN_INDEXES];
        if (own <= index)
            return own == index;
    }
    return false;
}

/* Decides about a change that may be the tracker's own. Returns whether the client must hear of it. The key then stays
 * in the table only if it was read again since the change. */
static bool settle_change(struct tracker *tracker, struct invalidation head, struct text name)
{
    struct tracking *tracking = tracker->session->sessions->tracking;
    size_t rank;
    if (is_own_entry(tracker, head.index))
        return false;
    if (!tree_seek(&tracking->keys, name.size, pair_of(tracking, name, tracker->number), &rank))
        return true;
    if (text_u64(tree_at(&tracking->keys, rank).value, 0) <= head.behind)
        remove_pair(tracking, rank);
    return true;
}

static bool has_turn(const struct session *session, struct invalidation head)
{
    const struct exchange *first = STAILQ_FIRST(&session->queue.exchanges);
    return first == NULL || first->number > head.behind || queue_may_block(first);
}

static bool can_hear(const struct session *target, const struct tracker *tracker)
{
    return target != NULL && !target->closing &&
           (target->protocol == 3 || (tracker->options.redirect != 0 && target->subscriptions != NULL));
}

static void report_lost_target(struct tracker *tracker)
{
    struct session *session = tracker->session;
    struct mailraft_buffer *message = &session->sessions->tracking->message;
    tracker->has_lost_target = true;
    buffer_clear(message);
    buffer_print(message, ">2\r\n");
    reply_put_text(message, "tracking-redir-broken");
    reply_put_integer(message, tracker->options.redirect);
    if (session->protocol != 3 || !session->sessions->connection.push(session->connection, message))
        session_disconnect(session, "it tracks keys, and no connection can get their invalidations");
}

/* keys: bulk strings, or NULL for all keys. */
static void send_message(struct tracker *tracker, const struct mailraft_buffer *keys, size_t count)
{
    struct session *session = tracker->session;
    struct sessions *sessions = session->sessions;
    struct session *target =
        tracker->options.redirect != 0 ? session_find(sessions, tracker->options.redirect) : session;
    struct mailraft_buffer *message = &sessions->tracking->message;
    if (session->closing)
        return;
    if (!can_hear(target, tracker)) {
        report_lost_target(tracker);
        return;
    }
    buffer_clear(message);
    buffer_print(message, "%s", target->protocol == 3 ? ">2\r\n$10\r\ninvalidate\r\n" : "*3\r\n$7\r\nmessage\r\n");
    if (target->protocol != 3)
        reply_put_text(message, TRACKING_CHANNEL);
    if (keys != NULL) {
        reply_put_array(message, count);
        mailraft_buffer_put(message, keys->bytes, keys->size);
    } else {
        reply_put_null(message, target->protocol == 3);
    }
    if (!sessions->connection.push(target->connection, message))
        session_disconnect(target, "it does not read its invalidations");
}

/* As in Redis, a message has one key, unless the tracker listens to prefixes. */
static void send_due(struct tracker *tracker)
{
    struct mailraft_buffer keys = {.bytes = NULL};
    struct invalidation head;
    struct text name;
    size_t at = 0, count = 0;
    for (; at < tracker->due.size && has_turn(tracker->session, head = due_at(tracker, at, &name));
         at += sizeof head + name.size) {
        if (head.size == SIZE_MAX) {
            send_message(tracker, NULL, 0);
        } else if (head.index == 0 || settle_change(tracker, head, name)) {
            reply_put_bulk(&keys, name.bytes, name.size);
            count++;
        }
        if (count > 0 && !tracker->options.is_broadcast) {
            send_message(tracker, &keys, count);
            buffer_clear(&keys);
            count = 0;
        }
    }
    if (count > 0)
        send_message(tracker, &keys, count);
    buffer_fini(&keys);
    if (at == tracker->due.size) {
        LIST_REMOVE(tracker, in_due);
        buffer_fini(&tracker->due);
    } else if (at > 0) {
        memmove(tracker->due.bytes, tracker->due.bytes + at, tracker->due.size - at);
        tracker->due.size -= at;
        tracker->last_due_at -= at;
    }
}

/* A tracker that cannot be told anything only loses its keys, because a message would disconnect it. */
void tracking_invalidate(struct session *session)
{
    struct tracker *tracker = session->tracker;
    if (tracker != NULL && (session->protocol == 3 || tracker->options.redirect != 0))
        invalidate_cache(tracker);
    else if (tracker != NULL && !tracker->options.is_broadcast)
        take_new_number(session->sessions->tracking, tracker);
}

/* Answers may take long when this node is in trouble. So a tracker that waits for some is told twice. */
void tracking_invalidate_all(struct sessions *sessions)
{
    struct tracker *tracker;
    invalidate_caches(sessions);
    LIST_FOREACH (tracker, &sessions->tracking->all, in_all)
        if (!has_turn(tracker->session, (struct invalidation){.behind = tracker->session->queue.last_number}))
            send_message(tracker, NULL, 0);
}

void tracking_send(struct sessions *sessions)
{
    struct tracking *tracking = sessions->tracking;
    for (struct tracker *tracker = LIST_FIRST(&tracking->due), *next; tracker != NULL; tracker = next) {
        next = LIST_NEXT(tracker, in_due);
        send_due(tracker);
    }
    if (tracking->forest.dead.size > 0)
        forest_sweep(&tracking->forest, SWEEP_PIECES);
}

/* ---- Beginning and ending ---- */

static void want_changes(struct sessions *sessions, bool wanted)
{
    if (sessions->settings.store != NULL)
        store_report_changes(sessions->settings.store, wanted);
    census_want_proof(sessions, wanted);
}

void tracking_begin(struct session *session, struct tracking_options options)
{
    struct tracking *tracking = session->sessions->tracking;
    if (LIST_EMPTY(&tracking->all))
        want_changes(session->sessions, true);
    if (session->tracker == NULL) {
        session->tracker = memory_new(sizeof *session->tracker);
        session->tracker->session = session;
        LIST_INSERT_HEAD(&tracking->all, session->tracker, in_all);
        take_new_number(tracking, session->tracker);
    }
    identity_hold(session, &session->tracker->login);
    session->tracker->options = options;
    session->tracker->has_lost_target = false;
}

bool tracking_has_room(const struct sessions *sessions, size_t prefix_bytes)
{
    return sessions->tracking->prefixes.tally.bytes + prefix_bytes <= sessions->settings.tracking_bytes_max / 2;
}

void tracking_add_prefix(struct session *session, struct text prefix)
{
    struct tracking *tracking = session->sessions->tracking;
    struct text none = text_from("");
    tree_put(&tracking->forest, &session->tracker->prefixes, (struct item){0, prefix, none});
    tree_put(&tracking->forest, &tracking->prefixes,
             (struct item){prefix.size, pair_of(tracking, prefix, session->tracker->number), none});
}

void tracking_end(struct session *session)
{
    struct tracking *tracking = session->sessions->tracking;
    struct tracker *tracker = session->tracker;
    if (tracker == NULL)
        return;
    for (size_t i = 0; i < tracker->prefixes.tally.count; i++) {
        struct text prefix = tree_at(&tracker->prefixes, i).name;
        tree_remove(&tracking->forest, &tracking->prefixes, prefix.size, pair_of(tracking, prefix, tracker->number));
    }
    tree_drop(&tracking->forest, &tracker->prefixes);
    tree_remove(&tracking->forest, &tracking->numbers, tracker->number, text_from(""));
    if (tracker->due.size > 0)
        LIST_REMOVE(tracker, in_due);
    LIST_REMOVE(tracker, in_all);
    buffer_fini(&tracker->due);
    identity_release(tracker->login);
    memory_free(tracker->own_indexes);
    memory_free(tracker);
    session->tracker = NULL;
    if (!LIST_EMPTY(&tracking->all))
        return;
    drop_pairs(tracking);
    want_changes(session->sessions, false);
}

void tracking_init(struct sessions *sessions)
{
    sessions->tracking = memory_new(sizeof *sessions->tracking);
    sessions->tracking->random = sessions->process_id;
}

void tracking_fini(struct sessions *sessions)
{
    struct tracking *tracking = sessions->tracking;
    forest_fini(&tracking->forest);
    buffer_fini(&tracking->pair);
    buffer_fini(&tracking->message);
    memory_free(tracking);
}
