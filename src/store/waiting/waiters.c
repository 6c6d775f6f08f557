/* KEYSPACE_WAITERS has four kinds of keys. The size of the name tells the first three apart.
 *
 *              name                                  items                             side
 *     lease    process id                            its WAITING and SERVED waiters    -
 *     waiter   process id, number                    the command's arguments           its fields and answer; the undo
 *     line     kind (store_wake), 9 zeros, the key   its WAITING waiters (lineup.h)      their index
 *     excerpt  kind, a serial number, 0, the key     entries of that stream            order: how many readers hold it
 *
 * A lease has the format of a line. From FEATURE_QUIET on, the value of each item is the index of the entry that has
 * added it. A reader holds an excerpt if its name stands in the place of the undo. From FEATURE_OWNERS on, the name
 * of a WAITING waiter's user follows its fields. */
#include "store/waiting/waiters.h"

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "store/waiting/excerpt.h"
#include "store/feature.h"
#include "store/waiting/leases.h"
#include "store/waiting/lineup.h"
#include "store/waiting/waiter_rights.h"
#include "store/operations.h"

#define PROCESS_BYTES 8
#define ID_BYTES      WAITER_ID_BYTES
#define CLOSED_MS     10000

/* Waiters work even if the data have reached their limit, because workers must be able to empty a full store. Their own
 * limit is this constant or a quarter of the data's limit, whichever is less. An element that was taken for a waiter
 * always has room. */
#define WAITERS_BYTES_MAX ((size_t)64 * 1024 * 1024)
#define LINE_BYTES        128                         /* counted for each key that a command waits for */
#define ANSWER_BYTES_MAX  ((size_t)128 * 1024 * 1024) /* the same on all nodes, unlike call->answer_bytes_max */
#define NO_ROOM           "OOM blocked clients take too much memory"

/* Two more kinds of items in `ready`, beside those of store_wake(). */
#define READY_LAPSE   UINT64_MAX       /* the name is the id of a waiter */
#define READY_CLEARED (UINT64_MAX - 1) /* a database was cleared */

enum state { CLOSED, WAITING, SERVED, LAPSED, ANSWERED };
enum field {
    STATE,
    SEQUENCE,
    TICKET,
    OP,
    DATABASE,
    IS_RESP3,
    TYPE,
    FIRST_KEY,
    KEY_COUNT,
    TIMEOUT_MS,
    KEPT_MS,
    UNDO_OP,
    LIMIT, /* of the data, from the last AWAIT. The entry that serves the waiter may have none */
    FIELD_COUNT
};

/* A copy of a waiter's key, from load() to save(). */
struct waiter {
    struct store_call *call;
    struct text id;
    uint64_t fields[FIELD_COUNT];
    struct collection arguments, undo;
    struct mailraft_buffer answer;
    size_t group_at; /* as in struct blocking; set by try_command(), and not saved */
};

/* ---- Keys ---- */

bool waiters_exist(const struct databases *databases)
{
    return keyspace_count(databases_at(databases, KEYSPACE_WAITERS)) > 0;
}

static bool has_room(const struct store_call *call, size_t bytes)
{
    bytes += keyspace_bytes(waiters_keyspace(call));
    return bytes <= WAITERS_BYTES_MAX && bytes <= call->limit / 4;
}

bool waiters_have_room(const struct store_call *call)
{
    return has_room(call, 0);
}

static struct collection get(const struct store_call *call, struct text name)
{
    return databases_collection(call->databases, TYPE_LIST, keyspace_find(waiters_keyspace(call), name));
}

/* Finds the key that an item of store_wake() names. */
static const struct key *key_of(const struct store_call *call, struct item ready)
{
    return keyspace_find(databases_at(call->databases, ready.order / TYPE_COUNT), ready.name);
}

static void let_expire(const struct store_call *call, struct text name, int64_t after_ms)
{
    struct key *key = keyspace_find(waiters_keyspace(call), name);
    if (key != NULL)
        keyspace_set_expiry(waiters_keyspace(call), key, call->time_us / 1000 + after_ms, call->index);
}

static struct waiter load(struct store_call *call, struct text id)
{
    struct waiter waiter = {call, id, .arguments = get(call, id),
                            .undo = databases_collection(call->databases, TYPE_LIST, NULL)};
    struct item head = tree_at(&waiter.arguments.side, 0);
    for (size_t i = 0; i < FIELD_COUNT; i++)
        waiter.fields[i] = text_u64(head.name, i);
    mailraft_buffer_put(&waiter.answer, head.value.bytes, head.value.size);
    waiter.undo.items = tree_hold(&waiter.arguments.side);
    tree_drop(waiter.arguments.forest, &waiter.arguments.side);
    collection_splice(&waiter.undo, 0, 1, NULL);
    return waiter;
}

static bool is_reader(const struct waiter *waiter)
{
    return waiter->fields[OP] == STORE_XREAD && waiter->call->feature_level >= FEATURE_ANSWERS;
}

/* Returns the name of the waiter's excerpt, or an empty text if it holds none. */
static struct text excerpt_of(const struct waiter *waiter)
{
    struct text name = tree_at(&waiter->undo.items, 0).name;
    return is_reader(waiter) && name.size > ID_BYTES ? name : (struct text){NULL, 0};
}

static void forget_result(struct waiter *waiter)
{
    waiter->fields[UNDO_OP] = 0;
    collection_clear(&waiter->undo);
    buffer_fini(&waiter->answer);
}

static void discard(struct waiter *waiter)
{
    forget_result(waiter);
    collection_clear(&waiter->arguments);
}

/* Writes a waiter to its key, and discards the copy. Only its own STORE_AWAIT saves a waiter as WAITING, so the call
 * has its user then. */
static void save(struct waiter *waiter)
{
    uint64_t state = waiter->fields[STATE];
    struct text user = waiter->call->user.size > 0 ? waiter->call->user : text_from(ACL_DEFAULT_NAME);
    struct mailraft_buffer head = {.bytes = NULL};
    text_put_u64s(&head, waiter->fields, FIELD_COUNT);
    if (state == WAITING && waiter->call->feature_level >= FEATURE_OWNERS)
        mailraft_buffer_put(&head, user.bytes, user.size);
    collection_splice(&waiter->undo, 0, 0,
                      &(struct item){0, text_from_buffer(&head), text_from_buffer(&waiter->answer)});
    buffer_fini(&head);
    waiter->arguments.side = tree_hold(&waiter->undo.items);
    keyspace_put_collection(waiters_keyspace(waiter->call), waiter->id, &waiter->arguments, false, waiter->call->index);
    if (state != WAITING && state != SERVED)
        let_expire(waiter->call, waiter->id, state == CLOSED ? CLOSED_MS : (uint32_t)waiter->fields[KEPT_MS]);
    discard(waiter);
}

/* ---- Lines and leases ---- */

static struct text name_line(struct mailraft_buffer *name, uint64_t kind, struct text key)
{
    uint8_t head[ID_BYTES + 1] = {0};
    bytes_put_u64(head, kind);
    buffer_clear(name);
    mailraft_buffer_put(name, head, sizeof head);
    mailraft_buffer_put(name, key.bytes, key.size);
    return (struct text){name->bytes, name->size};
}

static struct text key_in(struct text line_or_excerpt)
{
    return (struct text){line_or_excerpt.bytes + ID_BYTES + 1, line_or_excerpt.size - ID_BYTES - 1};
}

/* Puts a waiter into a line, or takes it out. */
static void enlist(const struct waiter *waiter, struct text name, bool is_in, struct wish wish)
{
    struct collection line = get(waiter->call, name);
    if (is_in)
        lineup_put(&line, waiter->fields[TICKET], waiter->id, wish);
    else
        lineup_remove(&line, waiter->fields[TICKET], waiter->id);
    keyspace_put_collection(waiters_keyspace(waiter->call), name, &line, true, waiter->call->index);
    collection_clear(&line);
}

/* Puts a waiter into the lease of its process, or takes it out. */
static void enlist_in_lease(const struct waiter *waiter, struct text name, bool is_in)
{
    const struct store_call *call = waiter->call;
    if (!is_in || call->feature_level < FEATURE_QUIET) {
        enlist(waiter, name, is_in, (struct wish){PARTY_UNKNOWN, 0});
        return;
    }
    struct collection lease = get(call, name);
    struct text index = text_from_u64s(&(uint64_t){call->index}, 1);
    tree_put(lease.forest, &lease.items, (struct item){waiter->fields[TICKET], waiter->id, index});
    keyspace_put_collection(waiters_keyspace(call), name, &lease, true, call->index);
    collection_clear(&lease);
}

static struct text argument_at(const struct waiter *waiter, size_t i)
{
    return tree_at(&waiter->arguments.items, i).name;
}

static uint64_t party_of(const struct waiter *waiter)
{
    if (waiter->fields[OP] == STORE_XREADGROUP && waiter->call->feature_level >= FEATURE_ANSWERS)
        return lineup_party_of_group(&waiter->arguments, argument_at(waiter, waiter->group_at));
    return is_reader(waiter) ? PARTY_READERS : PARTY_UNKNOWN;
}

static void enlist_in_lines(const struct waiter *waiter, bool is_in)
{
    struct mailraft_buffer name = {.bytes = NULL};
    uint64_t kind = waiter->fields[DATABASE] * TYPE_COUNT + waiter->fields[TYPE];
    uint64_t party = is_in ? party_of(waiter) : PARTY_UNKNOWN;
    size_t first = waiter->fields[FIRST_KEY], count = waiter->fields[KEY_COUNT];
    for (size_t i = 0; i < count && i < collection_count(&waiter->arguments); i++) {
        struct wish wish = {party, 0};
        if (party == PARTY_READERS)
            xid_parse(argument_at(waiter, first + count + i), 0, &wish.after);
        enlist(waiter, name_line(&name, kind, argument_at(waiter, first + i)), is_in, wish);
    }
    buffer_fini(&name);
}

/* Changes a waiter's state, and updates its lines and its lease to match. */
static void set_state(struct waiter *waiter, enum state state)
{
    struct text lease = {waiter->id.bytes, waiter->id.size / 2};
    uint64_t old = waiter->fields[STATE];
    bool is_leased = state == WAITING || state == SERVED;
    if ((old == WAITING) != (state == WAITING))
        enlist_in_lines(waiter, state == WAITING);
    if ((old == WAITING || old == SERVED) != is_leased)
        enlist_in_lease(waiter, lease, is_leased);
    if (state == WAITING)
        leases_extend(waiter->call, KEYSPACE_WAITERS, lease);
    if (state == SERVED || state == LAPSED)
        news_put(waiter->call->news, (struct report){REPORT_WAKE, .subject = waiter->id});
    if (state == ANSWERED || state == CLOSED)
        collection_clear(&waiter->arguments);
    waiter->fields[STATE] = state;
}

/* ---- Running commands ---- */

/* Runs an operation in the waiter's database, and puts its reply into waiter->answer. Without `blocking`, the operation
 * is an undo, and must not fail for lack of memory. A reader's reply is complete only if this node waits for it. */
static void run(struct waiter *waiter, uint64_t op, const struct collection *arguments, struct blocking *blocking)
{
    struct store_call call = *waiter->call;
    struct text *texts = memory_new((collection_count(arguments) + 1) * sizeof *texts);
    for (call.count = 0; call.count < collection_count(arguments); call.count++)
        texts[call.count] = tree_at(&arguments->items, call.count).name;
    call.arguments = texts;
    call.keyspace = databases_at(call.databases, waiter->fields[DATABASE] % DATABASE_COUNT);
    call.resp3 = waiter->fields[IS_RESP3] != 0;
    call.out = &waiter->answer;
    call.awaited = call.awaited || !is_reader(waiter);
    call.answer_bytes_max = ANSWER_BYTES_MAX;
    call.visited = call.worked = call.taken_bytes = call.dropped_bytes[false] = call.dropped_bytes[true] = 0;
    call.limit = waiter->fields[LIMIT];
    if (blocking == NULL)
        store_lift_limit(&call);
    call.blocking = blocking;
    if (blocking != NULL ? store_op_blocks((enum store_op)op)
                         : op == STORE_LPUSH || op == STORE_RPUSH || op == STORE_ZADD)
        store_run((enum store_op)op, &call);
    store_bound_answer(&call, 0);
    memory_free(texts);
}

static void give_back(struct waiter *waiter)
{
    run(waiter, waiter->fields[UNDO_OP], &waiter->undo, NULL);
    forget_result(waiter);
}

/* Runs the waiter's command. Returns false if it has to wait. ready: as in struct blocking. */
static bool try_command(struct waiter *waiter, const struct text *ready)
{
    struct blocking blocking = {ready, collection_copy(&waiter->arguments), .undo = waiter->undo};
    run(waiter, waiter->fields[OP], &waiter->arguments, &blocking);
    collection_clear(&waiter->arguments);
    waiter->arguments = blocking.arguments;
    waiter->undo = blocking.undo;
    waiter->fields[UNDO_OP] = blocking.undo_op;
    if (blocking.key_count == 0)
        return true;
    forget_result(waiter);
    waiter->group_at = blocking.group_at;
    waiter->fields[TYPE] = blocking.type;
    waiter->fields[FIRST_KEY] = blocking.first_key;
    waiter->fields[KEY_COUNT] = blocking.key_count;
    waiter->fields[TIMEOUT_MS] = (uint64_t)blocking.timeout_ms;
    return false;
}

/* Runs the command of a lapsed waiter, on its excerpt if it has one. Returns false if it has to wait. */
static bool try_again(struct waiter *waiter)
{
    struct text name = excerpt_of(waiter);
    struct collection entries = excerpt_get(waiter->call, name);
    if (collection_is_empty(&entries))
        return try_command(waiter, NULL);
    struct text key = key_in(name);
    run(waiter, STORE_XREAD, &waiter->arguments, &(struct blocking){&key, .kept = &entries});
    collection_clear(&entries);
    return true;
}

/* ---- Requests of the waiter's node ---- */

/* Begins a new command. A node sends it under the same id only if the client has got the last answer. */
static void begin(struct waiter *waiter, struct text head)
{
    const struct store_call *call = waiter->call;
    set_state(waiter, CLOSED);
    excerpt_release(call, excerpt_of(waiter));
    forget_result(waiter);
    waiter->fields[STATE] = LAPSED;
    waiter->fields[SEQUENCE] = text_u64(head, AWAIT_SEQUENCE);
    waiter->fields[KEPT_MS] = text_u64(head, AWAIT_KEPT_MS);
    waiter->fields[TICKET] = call->index;
    waiter->fields[OP] = text_u64(head, AWAIT_OP);
    waiter->fields[DATABASE] = keyspace_number(call->keyspace);
    waiter->fields[IS_RESP3] = call->resp3;
    for (size_t i = 1; i < call->count; i++)
        collection_splice(&waiter->arguments, SIZE_MAX, 0, &(struct item){.name = call->arguments[i]});
}

/* Returns whether there is room for the answer to a command that is about to run. The answers of these three commands
 * are copies, so they would add up without a bound. A pop only moves its element, and a reader keeps no answer. */
static bool has_room_for_answer(const struct waiter *waiter)
{
    const struct store_call *call = waiter->call;
    uint64_t op = waiter->fields[OP];
    if (call->feature_level < FEATURE_ANSWERS ||
        (op != STORE_BLMOVE && op != STORE_BRPOPLPUSH && op != STORE_XREADGROUP))
        return true;
    return has_room(call, 0) || databases_bytes(call->databases) <= store_ceiling(call);
}

/* Returns whether the waiter goes on waiting. Otherwise it has its answer. */
static bool must_wait(struct waiter *waiter, bool is_last)
{
    bool is_lapsed = waiter->fields[STATE] == LAPSED;
    if (is_lapsed && !has_room_for_answer(waiter)) {
        reply_put_error(&waiter->answer, NO_ROOM);
        return false;
    }
    if (is_lapsed ? try_again(waiter) : waiter->fields[STATE] != WAITING)
        return false;
    if (is_last)
        reply_put_null_array(&waiter->answer, waiter->call->resp3);
    else if (is_lapsed &&
             !has_room(waiter->call, 2 * waiter->arguments.items.tally.bytes + LINE_BYTES * waiter->fields[KEY_COUNT]))
        reply_put_error(&waiter->answer, NO_ROOM);
    return waiter->answer.size == 0;
}

/* Lets a reader run again if its node repeats the request. A reader that has never waited has no room for its
 * arguments. It goes back to the end of its previous command, because the request brings them again. */
static void forget_reading(struct waiter *waiter)
{
    buffer_fini(&waiter->answer);
    if (waiter->fields[TICKET] != waiter->call->index)
        return;
    set_state(waiter, CLOSED);
    waiter->fields[SEQUENCE]--;
}

/* Keeps the answer in case the node repeats the request. Below FEATURE_ANSWERS, an error takes the place of an answer
 * that has no room. */
static void keep_answer(struct waiter *waiter)
{
    static const char LOST[] = "UNCERTAIN the leader's answer was lost: the command may or may not be executed";
    const struct store_call *call = waiter->call;
    set_state(waiter, ANSWERED);
    if (call->feature_level >= FEATURE_ANSWERS || waiter->fields[UNDO_OP] != 0 || has_room(call, waiter->answer.size))
        return;
    forget_result(waiter);
    reply_put_error(&waiter->answer, "%s", LOST);
}

static void put_answer(struct waiter *waiter)
{
    struct store_call *call = waiter->call;
    call->must_answer = call->answer_began == 0; /* a transaction could repeat the answer without end */
    mailraft_buffer_put(call->out, "A", 1);
    mailraft_buffer_put(call->out, waiter->answer.bytes, waiter->answer.size);
    if (is_reader(waiter) && waiter->fields[STATE] == LAPSED)
        forget_reading(waiter);
    else
        keep_answer(waiter);
}

void store_await(struct store_call *call)
{
    struct text head = call->arguments[0];
    uint64_t sequence = text_u64(head, AWAIT_SEQUENCE);
    if (!store_op_blocks((enum store_op)text_u64(head, AWAIT_OP)) || call->scripts != NULL) {
        store_put_syntax_error(call);
        return;
    }
    struct waiter waiter = load(call, (struct text){head.bytes, ID_BYTES});
    waiter.fields[LIMIT] = call->limit;
    if (sequence > waiter.fields[SEQUENCE])
        begin(&waiter, head);
    if (sequence < waiter.fields[SEQUENCE] || waiter.fields[STATE] == CLOSED) {
        store_refuse(call, "the command has ended already");
        if (waiter.fields[STATE] == WAITING && call->feature_level >= FEATURE_OWNERS) {
            discard(&waiter); /* the later command may have another user */
            return;
        }
    } else if (must_wait(&waiter, text_u64(head, AWAIT_IS_LAST) != 0)) {
        uint8_t answer[1 + sizeof(uint64_t)] = {'W'};
        bytes_put_u64(answer + 1, waiter.fields[TIMEOUT_MS]);
        mailraft_buffer_put(call->out, answer, sizeof answer);
        set_state(&waiter, WAITING);
    } else {
        put_answer(&waiter);
    }
    save(&waiter);
}

void store_peek(struct store_call *call)
{
    struct text head = call->arguments[0];
    if (head.size < ID_BYTES) {
        store_put_syntax_error(call);
        return;
    }
    struct collection stored = get(call, (struct text){head.bytes, ID_BYTES});
    struct item kept = tree_at(&stored.side, 0);
    bool is_known = text_u64(kept.name, SEQUENCE) == text_u64(head, AWAIT_SEQUENCE);
    uint64_t state = is_known ? text_u64(kept.name, STATE) : CLOSED;
    mailraft_buffer_put(call->out, state == ANSWERED ? "A" : state == WAITING || state == SERVED ? "W" : "N", 1);
    if (state == ANSWERED)
        mailraft_buffer_put(call->out, kept.value.bytes, kept.value.size);
    call->must_answer = call->answer_began == 0;
    collection_clear(&stored);
}

static void take_receipt(struct store_call *call, uint64_t process, struct text receipt)
{
    uint64_t id[] = {process, text_u64(receipt, RECEIPT_NUMBER)}, sequence = text_u64(receipt, RECEIPT_SEQUENCE);
    struct waiter waiter = load(call, text_from_u64s(id, 2));
    if (sequence < waiter.fields[SEQUENCE]) {
        discard(&waiter);
        return;
    }
    excerpt_release(call, excerpt_of(&waiter));
    if (sequence == waiter.fields[SEQUENCE] && text_u64(receipt, RECEIPT_IS_DELIVERED) == 0)
        give_back(&waiter);
    forget_result(&waiter);
    set_state(&waiter, CLOSED);
    waiter.fields[SEQUENCE] = sequence;
    save(&waiter);
}

/* Handles a node's receipts, and renews its lease. The last receipt is handled first, because the element that was
 * taken last must be given back first. */
void store_attend(struct store_call *call)
{
    const size_t size = RECEIPT_FIELD_COUNT * sizeof(uint64_t);
    uint64_t process = text_u64(call->arguments[0], 0);
    for (size_t i = call->arguments[1].size / size; i > 0; i--)
        take_receipt(call, process, (struct text){call->arguments[1].bytes + (i - 1) * size, size});
    leases_extend(call, KEYSPACE_WAITERS, text_from_u64s(&process, 1));
    reply_put_simple(call->out, "OK");
}

/* ---- Changes of users ---- */

struct review {
    struct store_call *call;
    struct text name;
    struct acl_user *user; /* NULL: it was deleted */
};

/* A waiter from below FEATURE_OWNERS has no user, and may belong to any. */
static bool must_lapse(const struct review *review, const struct collection *stored)
{
    struct text head = tree_at(&stored->side, 0).name;
    enum store_op op = (enum store_op)text_u64(head, OP);
    if (text_u64(head, STATE) != WAITING || !store_op_blocks(op))
        return false;
    if (head.size <= FIELD_COUNT * sizeof(uint64_t))
        return true;
    if (!text_equals(text_behind(head, FIELD_COUNT * sizeof(uint64_t)), review->name))
        return false;
    struct blocked_command command = {op, &stored->items, text_u64(head, FIRST_KEY), text_u64(head, KEY_COUNT)};
    return review->user == NULL || !waiter_rights_allow(review->user, command);
}

static bool review_waiter(void *context, struct key *key)
{
    const struct review *review = context;
    if (key_name(key).size != ID_BYTES)
        return true;
    struct collection stored = databases_collection(review->call->databases, TYPE_LIST, key);
    if (must_lapse(review, &stored))
        collection_splice(review->call->ready, 0, 0, &(struct item){READY_LAPSE, .name = key_name(key)});
    collection_clear(&stored);
    return true;
}

void waiters_see_user(struct store_call *call, struct text name, struct text line)
{
    if (call->feature_level < FEATURE_OWNERS || call->ready == NULL)
        return;
    struct review review = {call, name, line.size > 0 ? acl_user_read(line) : NULL};
    keyspace_walk(waiters_keyspace(call), 0, review_waiter, &review);
    acl_user_free(review.user);
}

/* ---- Serving ---- */

/* The latest ticket lapses first, so that elements return in their old order. */
void waiters_see_lease_end(struct databases *databases, struct collection *ready, const struct key *key)
{
    struct collection lease = databases_collection(databases, TYPE_LIST, key);
    for (size_t i = 0; i < collection_count(&lease); i++)
        collection_splice(ready, 0, 0, &(struct item){READY_LAPSE, .name = tree_at(&lease.items, i).name});
    collection_clear(&lease);
}

/* Notes an event for waiters_serve(). The removal of a stream counts, too, because it ends XREADGROUP with an error. */
void waiters_see(struct databases *databases, struct collection *ready, enum key_event event, size_t database,
                 const struct key *key)
{
    if (database == KEYSPACE_WAITERS && event == KEY_EXPIRED && key_name(key).size == PROCESS_BYTES)
        waiters_see_lease_end(databases, ready, key);
    if (database >= DATABASE_COUNT || !waiters_exist(databases))
        return;
    enum value_type type = key != NULL ? key_type(key) : TYPE_STRING;
    if (event == KEYS_CLEARED && tree_at(&ready->items, 0).order != READY_CLEARED)
        collection_splice(ready, 0, 0, &(struct item){.order = READY_CLEARED});
    else if (type == TYPE_STREAM ||
             ((type == TYPE_LIST || type == TYPE_ZSET) && (event == KEY_ADDED || event == KEY_RETYPED)))
        store_wake(ready, database, key_name(key), type);
}

static void lapse(struct store_call *call, struct text id)
{
    struct waiter waiter = load(call, id);
    if (waiter.fields[STATE] == WAITING || (waiter.fields[STATE] == SERVED && waiter.fields[UNDO_OP] != 0)) {
        give_back(&waiter);
        set_state(&waiter, LAPSED);
    } else if (waiter.fields[STATE] == SERVED) { /* as with BLMOVE: the effect stays, so it must not run again */
        set_state(&waiter, ANSWERED);
    }
    save(&waiter);
}

/* Excerpts leave half of the room to waiters, because these would be refused otherwise. */
static bool has_room_for_excerpt(const struct waiter *waiter)
{
    size_t bytes = 2 * keyspace_bytes(waiters_keyspace(waiter->call));
    return bytes <= WAITERS_BYTES_MAX && bytes <= waiter->fields[LIMIT] / 4;
}

/* Returns whether a reader finds entries at a key. If so, adds them to the excerpt, provided that there is room. */
static bool find_entries(struct waiter *waiter, struct text key, struct excerpt *excerpt)
{
    struct blocking blocking = {&key, collection_copy(&waiter->arguments), .kept = NULL};
    run(waiter, STORE_XREAD, &waiter->arguments, &blocking);
    collection_clear(&blocking.arguments);
    forget_result(waiter);
    if (blocking.read_end == 0 || !has_room_for_excerpt(waiter))
        return blocking.read_end > 0;
    excerpt_add_reader(excerpt, blocking.read_first, blocking.read_end);
    collection_splice(&waiter->undo, 0, 0, &(struct item){.name = {excerpt->name.bytes, excerpt->name.size}});
    return true;
}

/* Runs a waiter's command for a key that is ready, and returns the waiter's next state. If the waiters have no room
 * left, the waiter lapses instead, and its command runs when its node asks again. Below FEATURE_ANSWERS, XREAD always
 * lapses in this way. */
static enum state offer(struct waiter *waiter, struct text key, struct excerpt *excerpt)
{
    if (is_reader(waiter))
        return find_entries(waiter, key, excerpt) ? LAPSED : WAITING;
    if (waiter->fields[OP] == STORE_XREAD || !has_room(waiter->call, 0))
        return LAPSED;
    return try_command(waiter, &key) ? SERVED : WAITING;
}

static void end_offer(struct waiter *waiter, enum state next)
{
    if (next == WAITING) {
        discard(waiter);
        return;
    }
    set_state(waiter, next);
    save(waiter);
}

static bool may_serve(const struct store_call *call, struct item ready)
{
    const struct key *key = key_of(call, ready);
    return ready.order % TYPE_COUNT == TYPE_STREAM || (key != NULL && key_type(key) == ready.order % TYPE_COUNT);
}

/* Begins a walk over the line of a key that is ready. name: gets the name of the line. */
static void begin_walk(struct lineup_walk *walk, const struct store_call *call, struct item ready,
                       struct mailraft_buffer *name)
{
    struct collection line = get(call, name_line(name, ready.order, ready.name));
    struct collection entries =
        databases_collection(call->databases, TYPE_STREAM, collection_is_empty(&line) ? NULL : key_of(call, ready));
    lineup_walk_begin(walk, line, xstream_id_at(&(struct xstream){.data = &entries}, collection_count(&entries) - 1));
    collection_clear(&entries);
}

static void serve_line(struct store_call *call, struct item ready, bool only_readers)
{
    struct excerpt excerpt = {.readers = 0};
    struct lineup_walk walk;
    begin_walk(&walk, call, ready, &excerpt.name);
    if (!collection_is_empty(&walk.line) && ready.order % TYPE_COUNT == TYPE_STREAM)
        excerpt_name(&excerpt, call);
    for (struct text id; lineup_walk_next(&walk, &id) && may_serve(call, ready);) {
        struct waiter waiter = load(call, id);
        bool is_due = waiter.fields[STATE] == WAITING && (!only_readers || is_reader(&waiter));
        enum state next = is_due ? offer(&waiter, ready.name, &excerpt) : WAITING;
        if (next == WAITING)
            lineup_walk_miss(&walk);
        end_offer(&waiter, next);
    }
    lineup_walk_end(&walk);
    if (excerpt.readers > 0)
        excerpt_keep(&excerpt, call, key_of(call, ready));
    buffer_fini(&excerpt.name);
}

static bool wake_if_stream(void *context, struct key *key)
{
    struct text name = key_name(key);
    uint64_t kind = text_u64(name, 0);
    if (name.size > ID_BYTES && kind % TYPE_COUNT == TYPE_STREAM && kind / TYPE_COUNT < DATABASE_COUNT)
        store_wake(context, kind / TYPE_COUNT, key_in(name), TYPE_STREAM);
    return true;
}

/* Handles events until none is left. A served command may fill more keys. The loop still ends, because each served
 * waiter leaves its lines. */
static void take_events(struct store_call *call, void (*take)(struct store_call *, struct item, void *), void *context)
{
    while (!collection_is_empty(call->ready)) {
        struct collection ready = collection_copy(call->ready);
        collection_clear(call->ready);
        for (size_t i = 0; i < collection_count(&ready); i++) {
            struct item item = tree_at(&ready.items, i);
            if (item.order == READY_CLEARED)
                keyspace_walk(waiters_keyspace(call), 0, wake_if_stream, call->ready);
            else
                take(call, item, context);
        }
        collection_clear(&ready);
    }
}

static void serve_event(struct store_call *call, struct item event, void *context)
{
    (void)context;
    if (event.order == READY_LAPSE)
        lapse(call, event.name);
    else
        serve_line(call, event, false);
}

void waiters_serve(struct store_call *call)
{
    take_events(call, serve_event, NULL);
}

/* ---- Serving between the requests of a trial ---- */

static bool is_waiting(const struct store_call *call, struct text id)
{
    struct collection stored = get(call, id);
    uint64_t state = text_u64(tree_at(&stored.side, 0).name, STATE);
    collection_clear(&stored);
    return state == WAITING;
}

static void plan_event(struct store_call *call, struct item event, void *context)
{
    const struct waiters_plan *plan = context;
    if (event.order == READY_LAPSE)
        return;
    unsigned database = (unsigned)(event.order / TYPE_COUNT);
    if (event.order % TYPE_COUNT == TYPE_STREAM)
        plan->take_step(plan->context, STORE_SERVE_READERS, database, &event.name, 1);
    struct mailraft_buffer name = {.bytes = NULL};
    struct lineup_walk walk;
    begin_walk(&walk, call, event, &name);
    for (struct text id; lineup_walk_next(&walk, &id) && may_serve(call, event);) {
        plan->take_step(plan->context, STORE_SERVE, database, (struct text[]){event.name, id}, 2);
        if (is_waiting(call, id))
            lineup_walk_miss(&walk);
    }
    lineup_walk_end(&walk);
    buffer_fini(&name);
}

void waiters_plan(struct store_call *call, struct waiters_plan plan)
{
    take_events(call, plan_event, &plan);
}

void store_serve(struct store_call *call)
{
    if (call->arguments[1].size != ID_BYTES) {
        store_put_syntax_error(call);
        return;
    }
    struct waiter waiter = load(call, call->arguments[1]);
    uint64_t limit = waiter.fields[LIMIT];
    waiter.fields[LIMIT] = call->limit;
    bool is_served = waiter.fields[STATE] == WAITING && !is_reader(&waiter) && try_command(&waiter, call->arguments);
    waiter.fields[LIMIT] = limit;
    end_offer(&waiter, is_served ? SERVED : WAITING);
    reply_put_simple(call->out, "OK");
}

void store_serve_readers(struct store_call *call)
{
    uint64_t kind = keyspace_number(call->keyspace) % DATABASE_COUNT * TYPE_COUNT + TYPE_STREAM;
    serve_line(call, (struct item){.order = kind, .name = call->arguments[0]}, true);
    reply_put_simple(call->out, "OK");
}
