#include "store/waiting/waiters.h"

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "data/candidates.h"
#include "store/waiting/excerpt.h"
#include "store/feature.h"
#include "store/waiting/leases.h"
#include "store/waiting/lines.h"
#include "store/waiting/redelivery.h"
#include "store/waiting/waiter_keys.h"
#include "store/waiting/waiter_rights.h"
#include "store/operations.h"

#define PROCESS_BYTES 8
#define CLOSED_MS     10000
#define HOLDING_MS    (24 * 60 * 60 * 1000) /* replaces KEPT_MS while a waiter holds an element */

/* Waiters work even if the data have reached their limit, because workers must be able to empty a full store. Their own
 * limit is a quarter of the data's limit. Below FEATURE_LINE_INDEX, it is at most this constant. An element that was
 * taken for a waiter always has room. */
#define WAITERS_BYTES_MAX ((size_t)64 * 1024 * 1024)
#define LINE_BYTES        128                         /* counted for each key that a command waits for */
#define ANSWER_BYTES_MAX  ((size_t)128 * 1024 * 1024) /* the same on all nodes, unlike call->answer_bytes_max */
#define REPORT_BYTES_MAX  1024                        /* of a reader's answer in a REPORT_WAKE */
#define NO_ROOM           "OOM blocked clients take too much memory"

/* Two more kinds of items in `ready`, beside those of store_wake(). */
#define READY_LAPSE   UINT64_MAX       /* the name is the id of a waiter */
#define READY_CLEARED (UINT64_MAX - 1) /* a database was cleared */

/* A copy of a waiter's key, from load() to save(). */
struct waiter {
    struct store_call *call;
    struct text id;
    uint64_t fields[FIELD_COUNT];
    struct collection arguments, undo;
    struct mailraft_buffer answer;
};

/* ---- Keys ---- */

bool waiters_exist(const struct databases *databases)
{
    return keyspace_count(databases_at(databases, KEYSPACE_WAITERS)) > 0;
}

static size_t used_bytes(const struct store_call *call)
{
    return keyspace_bytes(waiters_keyspace(call)) + (call->lines != NULL ? line_index_bytes(call->lines) : 0);
}

/* Returns the waiters' own limit, given that of the data. */
static uint64_t room_bytes(const struct store_call *call, uint64_t limit)
{
    return call->feature_level >= FEATURE_LINE_INDEX || limit / 4 < WAITERS_BYTES_MAX ? limit / 4 : WAITERS_BYTES_MAX;
}

static bool has_room(const struct store_call *call, size_t bytes)
{
    return used_bytes(call) + bytes <= room_bytes(call, call->limit);
}

struct room_making {
    const struct store_call *call;
    size_t bytes;
};

static bool drop_if_old(void *context, struct candidate candidate)
{
    const struct room_making *making = context;
    const struct store_call *call = making->call;
    const struct collection *stored = key_trees(candidate.key);
    struct text head = stored != NULL ? tree_at(&stored->side, 0).name : text_from("");
    int64_t left_ms = key_expiry_ms(candidate.key) - call->time_us / 1000, kept_ms = (uint32_t)text_u64(head, KEPT_MS);
    if (key_name(candidate.key).size != ID_BYTES || !undo_is_pending(text_u64(head, UNDO_OP)) || left_ms <= kept_ms)
        return true; /* it ends within its usual time anyway */
    if (HOLDING_MS - left_ms <= kept_ms)
        return false; /* the later ones are younger still */
    keyspace_remove(waiters_keyspace(call), key_name(candidate.key));
    return !has_room(call, making->bytes);
}

/* Works like has_room(), but first drops the oldest of the waiters that are only kept because they hold elements. */
static bool make_room(const struct store_call *call, size_t bytes)
{
    if (!has_room(call, bytes) && call->feature_level >= FEATURE_SAFE_JOBS)
        candidates_walk(waiters_keyspace(call), true, 0, drop_if_old, &(struct room_making){call, bytes});
    return has_room(call, bytes);
}

bool waiters_have_room(const struct store_call *call)
{
    return has_room(call, 0);
}

static struct waiter load(struct store_call *call, struct text id)
{
    struct waiter waiter = {call, id, .arguments = waiters_get(call, id),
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

static bool is_leased(uint64_t state)
{
    return state == WAITING || state == SERVED || state == UNACKED;
}

/* Writes a waiter to its key, and discards the copy. Only its own STORE_AWAIT saves a waiter as WAITING, so the call
 * has its user then. */
static void save(struct waiter *waiter)
{
    const struct store_call *call = waiter->call;
    uint64_t state = waiter->fields[STATE];
    struct text user = call->user.size > 0 ? call->user : text_from(ACL_DEFAULT_NAME);
    struct mailraft_buffer head = {.bytes = NULL};
    text_put_u64s(&head, waiter->fields, FIELD_COUNT);
    if (state == WAITING && call->feature_level >= FEATURE_OWNERS)
        mailraft_buffer_put(&head, user.bytes, user.size);
    collection_splice(&waiter->undo, 0, 0,
                      &(struct item){0, text_from_buffer(&head), text_from_buffer(&waiter->answer)});
    buffer_fini(&head);
    waiter->arguments.side = tree_hold(&waiter->undo.items);
    struct key *key =
        keyspace_put_collection(waiters_keyspace(call), waiter->id, &waiter->arguments, false, call->index);
    lines_reindex(call->lines, key);
    int64_t kept_ms = state == CLOSED ? CLOSED_MS : (uint32_t)waiter->fields[KEPT_MS];
    if (undo_is_pending(waiter->fields[UNDO_OP]) && call->feature_level >= FEATURE_SAFE_JOBS)
        kept_ms = HOLDING_MS;
    if (!is_leased(state))
        keyspace_set_expiry(waiters_keyspace(call), key, call->time_us / 1000 + kept_ms, call->index);
    discard(waiter);
}

/* ---- States ---- */

/* Puts a waiter into the lease of its process, or takes it out. */
static void enlist_in_lease(const struct waiter *waiter, struct text name, bool is_in)
{
    const struct store_call *call = waiter->call;
    struct collection lease = waiters_get(call, name);
    struct text index = text_from_u64s(&(uint64_t){call->index}, 1);
    if (!is_in)
        lineup_remove(&lease, waiter->fields[TICKET], waiter->id);
    else if (call->feature_level < FEATURE_QUIET)
        lineup_put(&lease, waiter->fields[TICKET], waiter->id, (struct wish){PARTY_UNKNOWN, 0});
    else
        tree_put(lease.forest, &lease.items, (struct item){waiter->fields[TICKET], waiter->id, index});
    keyspace_put_collection(waiters_keyspace(call), name, &lease, true, call->index);
    collection_clear(&lease);
}

/* Asks the waiter's node to go on. A reader's answer leaves with the report, unless it is an error. */
static void report_wake(struct waiter *waiter)
{
    uint64_t command[] = {text_u64(waiter->id, 0), text_u64(waiter->id, 1), waiter->fields[SEQUENCE]};
    struct report report = {REPORT_WAKE, .subject = text_from_u64s(command, 3)};
    if (is_reader(waiter) && waiter->answer.size > 0 && waiter->answer.bytes[0] != '-' &&
        waiter->call->feature_level >= FEATURE_OWNERS)
        report.body = text_from_buffer(&waiter->answer);
    news_put(waiter->call->news, report);
    if (is_reader(waiter))
        buffer_fini(&waiter->answer);
}

/* Changes a waiter's state, and updates its stored lines and its lease to match. save() updates the index. */
static void set_state(struct waiter *waiter, enum state state)
{
    struct text lease = {waiter->id.bytes, waiter->id.size / 2};
    uint64_t old = waiter->fields[STATE];
    if ((old == WAITING) != (state == WAITING) && waiter->call->lines == NULL)
        lines_store(waiter->call, waiter->id, waiter->fields, &waiter->arguments, state == WAITING);
    if (is_leased(old) != is_leased(state))
        enlist_in_lease(waiter, lease, is_leased(state));
    if (state == WAITING || state == UNACKED)
        leases_extend(waiter->call, KEYSPACE_WAITERS, lease);
    if (state == SERVED || state == LAPSED)
        report_wake(waiter);
    if (state == ANSWERED || state == UNACKED || state == CLOSED)
        collection_clear(&waiter->arguments);
    waiter->fields[STATE] = state;
}

/* ---- Running commands ---- */

static struct keyspace *database_of(const struct waiter *waiter)
{
    return databases_at(waiter->call->databases, waiter->fields[DATABASE] % DATABASE_COUNT);
}

static bool is_move(const struct waiter *waiter)
{
    return store_op_moves((enum store_op)waiter->fields[OP]);
}

/* Runs an operation in the waiter's database, and puts its reply into waiter->answer. Without `blocking`, the operation
 * is an undo, and must not fail for lack of memory. A reader's reply is complete only if this node waits for it, or if
 * it is for a report. */
static void run(struct waiter *waiter, uint64_t op, const struct collection *arguments, struct blocking *blocking)
{
    struct store_call call = *waiter->call;
    struct text *texts = memory_new((collection_count(arguments) + 1) * sizeof *texts);
    struct tree_reader reader = {.tree = &arguments->items};
    for (call.count = 0; call.count < collection_count(arguments); call.count++)
        texts[call.count] = tree_read(&reader, call.count).name;
    call.arguments = texts;
    call.keyspace = database_of(waiter);
    call.resp3 = waiter->fields[IS_RESP3] != 0;
    call.out = &waiter->answer;
    bool is_for_report = is_reader(waiter) && waiter->fields[STATE] == WAITING;
    call.awaited = call.awaited || !is_reader(waiter) || is_for_report;
    call.answer_bytes_max = is_for_report ? REPORT_BYTES_MAX : ANSWER_BYTES_MAX;
    call.visited = call.worked = call.taken_bytes = call.dropped_bytes[false] = call.dropped_bytes[true] = 0;
    call.limit = waiter->fields[LIMIT];
    if (blocking == NULL)
        store_lift_limit(&call);
    call.blocking = blocking;
    if (blocking != NULL ? store_op_blocks((enum store_op)op)
                         : op == STORE_LPUSH || op == STORE_RPUSH || op == STORE_ZADD || op == STORE_LREM)
        store_run((enum store_op)op, &call);
    store_bound_answer(&call, 0);
    memory_free(texts);
}

/* Returns whether the waiter holds elements of a key of redeliver-pops. Once it is answered, its state decides, because
 * the patterns may change. */
static bool is_redelivered(const struct waiter *waiter)
{
    if (waiter->fields[UNDO_OP] == 0 || waiter->fields[STATE] == ANSWERED)
        return false;
    struct blocking_pop pop = {waiter->fields[OP], &waiter->arguments, tree_at(&waiter->undo.items, 0).name,
                               tree_at(&waiter->undo.items, 1).name, database_of(waiter)};
    return waiter->fields[STATE] == UNACKED || redelivery_covers(waiter->call, pop);
}

/* Tells `mailraft undo` of the elements that a deletion has kept from returning. */
static void report_discarded(const struct waiter *waiter)
{
    const struct news *news = waiter->call->news;
    uint64_t deletion = waiter->fields[UNDO_OP] >> UNDO_OP_BITS;
    bool has_scores = (uint16_t)waiter->fields[UNDO_OP] == STORE_ZADD; /* key NX score member... */
    if (deletion == 0 || news == NULL || !news->has_changes)
        return;
    for (size_t i = has_scores ? 3 : 1; i < collection_count(&waiter->undo); i += has_scores ? 2 : 1) {
        struct text element = tree_at(&waiter->undo.items, i).name;
        struct mailraft_buffer body = {.bytes = NULL};
        text_put_u64s(&body, (uint64_t[]){deletion, waiter->fields[DATABASE]}, 2);
        mailraft_buffer_put(&body, element.bytes, element.size);
        news_put(news,
                 (struct report){REPORT_DISCARDED, tree_at(&waiter->undo.items, 0).name, text_from_buffer(&body)});
        buffer_fini(&body);
    }
}

/* Takes the element of an RQ move out of its target. Returns false, and changes nothing, if the move must stay. */
static bool leave_target(struct waiter *waiter)
{
    struct text source = tree_at(&waiter->undo.items, 0).name;
    const struct key *key = keyspace_peek(database_of(waiter), source);
    if (!undo_is_pending(waiter->fields[UNDO_OP]) || (key != NULL && key_type(key) != TYPE_LIST))
        return false;
    struct mailraft_buffer target = {.bytes = NULL}, answer = waiter->answer;
    mailraft_buffer_put(&target, source.bytes, source.size);
    buffer_print(&target, RQ_INTERMEDIATE);
    struct collection arguments = collection_copy(&waiter->undo);
    collection_splice(&arguments, 0, 1, &(struct item){.name = text_from("-1")});
    collection_splice(&arguments, 0, 0, &(struct item){.name = text_from_buffer(&target)});
    waiter->answer = (struct mailraft_buffer){.bytes = NULL};
    run(waiter, STORE_LREM, &arguments, NULL);
    bool has_left = text_begins(text_from_buffer(&waiter->answer), ":1");
    buffer_fini(&waiter->answer);
    waiter->answer = answer;
    collection_clear(&arguments);
    buffer_fini(&target);
    return has_left;
}

/* Returns false for a move that stays. That keeps its answer. */
static bool give_back(struct waiter *waiter)
{
    if (is_move(waiter) && waiter->fields[UNDO_OP] != 0 && !leave_target(waiter)) {
        waiter->fields[UNDO_OP] = 0;
        collection_clear(&waiter->undo);
        return false;
    }
    report_discarded(waiter);
    buffer_clear(&waiter->answer);
    run(waiter, waiter->fields[UNDO_OP], &waiter->undo, NULL);
    if (is_redelivered(waiter) && text_begins(text_from_buffer(&waiter->answer), ":")) {
        size_t count = (collection_count(&waiter->undo) - 1) / (waiter->fields[UNDO_OP] == STORE_ZADD ? 2 : 1);
        redelivery_add(waiter->call->databases, count, waiter->call->index);
    }
    forget_result(waiter);
    return true;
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
    struct text key = lines_key_in(name);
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
    struct tree_writer writer = {.forest = waiter->arguments.forest, .tree = &waiter->arguments.items};
    for (size_t i = 1; i < call->count; i++)
        tree_write(&writer, (struct item){.name = call->arguments[i]});
    tree_flush(&writer);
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
    return databases_bytes(call->databases) <= store_ceiling(call) || make_room(call, 0);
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
             !make_room(waiter->call, 2 * waiter->arguments.items.tally.bytes + LINE_BYTES * waiter->fields[KEY_COUNT]))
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
    bool is_unacked = is_redelivered(waiter);
    mailraft_buffer_put(call->out, is_unacked ? "U" : "A", 1);
    mailraft_buffer_put(call->out, waiter->answer.bytes, waiter->answer.size);
    if (is_unacked)
        set_state(waiter, UNACKED);
    else if (is_reader(waiter) && waiter->fields[STATE] == LAPSED)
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

/* Ends a command whose time is over. Returns false, and changes nothing, unless it is WAITING. */
static bool time_out(struct store_call *call, uint64_t process, struct text timeout)
{
    uint64_t id[] = {process, text_u64(timeout, TIMEOUT_NUMBER)};
    struct waiter waiter = load(call, text_from_u64s(id, 2));
    if (waiter.fields[STATE] != WAITING || waiter.fields[SEQUENCE] != text_u64(timeout, TIMEOUT_SEQUENCE)) {
        discard(&waiter);
        return false;
    }
    reply_put_null_array(&waiter.answer, waiter.fields[IS_RESP3] != 0);
    set_state(&waiter, ANSWERED);
    save(&waiter);
    return true;
}

void store_time_out(struct store_call *call)
{
    const size_t size = TIMEOUT_FIELD_COUNT * sizeof(uint64_t);
    for (struct text rest = call->arguments[1]; rest.size >= size; rest = text_behind(rest, size))
        mailraft_buffer_put(call->out, time_out(call, text_u64(call->arguments[0], 0), rest) ? "T" : "N", 1);
}

void store_peek(struct store_call *call)
{
    struct text head = call->arguments[0];
    if (head.size < ID_BYTES) {
        store_put_syntax_error(call);
        return;
    }
    struct collection stored = waiters_get(call, (struct text){head.bytes, ID_BYTES});
    struct item kept = tree_at(&stored.side, 0);
    bool is_known = text_u64(kept.name, SEQUENCE) == text_u64(head, AWAIT_SEQUENCE);
    uint64_t state = is_known ? text_u64(kept.name, STATE) : CLOSED;
    mailraft_buffer_put(call->out, state == ANSWERED ? "A" : state == UNACKED ? "U" : is_leased(state) ? "W" : "N", 1);
    if (state == ANSWERED || state == UNACKED)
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

/* ---- Deletions ---- */

static enum visit cancel_undo(void *context, struct text id)
{
    struct waiter waiter = load(context, id);
    if (undo_is_pending(waiter.fields[UNDO_OP]) && waiter.fields[DATABASE] == keyspace_number(waiter.call->keyspace)) {
        waiter.fields[UNDO_OP] |= waiter.call->index << UNDO_OP_BITS;
        save(&waiter);
    } else {
        discard(&waiter);
    }
    return VISIT_SERVED;
}

static bool has_holders(const struct store_call *call)
{
    return call->feature_level >= FEATURE_SAFE_JOBS && call->lines != NULL &&
           line_index_bytes(line_index_holders(call->lines)) > 0;
}

void waiters_see_deletion(struct store_call *call, struct text name)
{
    if (has_holders(call))
        line_index_visit(line_index_holders(call->lines), keyspace_number(call->keyspace), name, 0,
                         (struct visitor){cancel_undo, call});
}

static bool note_holder(void *ids, struct key *key)
{
    const struct collection *stored = key_trees(key);
    if (key_name(key).size == ID_BYTES && stored != NULL &&
        undo_is_pending(text_u64(tree_at(&stored->side, 0).name, UNDO_OP)))
        collection_splice(ids, SIZE_MAX, 0, &(struct item){.name = key_name(key)});
    return true;
}

void waiters_see_flush(struct store_call *call)
{
    if (!has_holders(call) || keyspace_number(call->keyspace) >= DATABASE_COUNT)
        return;
    struct collection ids = databases_collection(call->databases, TYPE_LIST, NULL);
    keyspace_walk(waiters_keyspace(call), 0, note_holder, &ids);
    for (size_t i = 0; i < collection_count(&ids); i++)
        cancel_undo(call, tree_at(&ids.items, i).name);
    collection_clear(&ids);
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
    struct blocked_command command = {op, &stored->items, text_u64(head, FIRST_KEY), text_u64(head, KEY_COUNT),
                                      (unsigned)text_u64(head, DATABASE) % DATABASE_COUNT};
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

/* Gives back the elements of an UNACKED waiter. It keeps its answer, because its node may still live, and repeat the
 * command. If that popped again, the receipt for the first answer would drop the second element. */
static void redeliver(struct waiter *waiter)
{
    struct mailraft_buffer answer = waiter->answer;
    waiter->answer = (struct mailraft_buffer){.bytes = NULL};
    give_back(waiter);
    waiter->answer = answer;
    set_state(waiter, ANSWERED);
}

static void lapse(struct store_call *call, struct text id)
{
    struct waiter waiter = load(call, id);
    if (waiter.fields[STATE] == WAITING || (waiter.fields[STATE] == SERVED && waiter.fields[UNDO_OP] != 0)) {
        set_state(&waiter, give_back(&waiter) ? LAPSED : ANSWERED);
    } else if (waiter.fields[STATE] == SERVED) { /* as with most moves: the effect stays, so it must not run again */
        set_state(&waiter, ANSWERED);
    } else if (waiter.fields[STATE] == UNACKED) {
        redeliver(&waiter);
    }
    save(&waiter);
}

/* Excerpts leave half of the room to waiters, because these would be refused otherwise. */
static bool has_room_for_excerpt(const struct waiter *waiter)
{
    return 2 * used_bytes(waiter->call) <= room_bytes(waiter->call, waiter->fields[LIMIT]);
}

/* Checks the room by the limit of the waiter's last AWAIT, because the serving entry has none. Serving always has at
 * least WAITERS_BYTES_MAX, because waiters that lapse may be served out of order. */
static bool has_room_to_serve(const struct waiter *waiter)
{
    size_t bytes = used_bytes(waiter->call);
    return bytes <= WAITERS_BYTES_MAX || bytes <= room_bytes(waiter->call, waiter->fields[LIMIT]);
}

/* Returns whether a reader finds entries at a key. If so, adds them to the excerpt, provided that there is room. The
 * reader keeps its answer for report_wake(). */
static bool find_entries(struct waiter *waiter, struct text key, struct excerpt *excerpt)
{
    struct blocking blocking = {&key, collection_copy(&waiter->arguments), .kept = NULL};
    run(waiter, STORE_XREAD, &waiter->arguments, &blocking);
    collection_clear(&blocking.arguments);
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
    if (waiter->fields[OP] == STORE_XREAD || !has_room_to_serve(waiter))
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
    const struct key *key = lines_ready_key(call, ready);
    return ready.order % TYPE_COUNT == TYPE_STREAM || (key != NULL && key_type(key) == ready.order % TYPE_COUNT);
}

struct line_serving {
    struct store_call *call;
    struct item ready;
    bool only_readers;
    struct excerpt excerpt;
};

static enum visit serve_waiter(void *context, struct text id)
{
    struct line_serving *serving = context;
    struct item ready = serving->ready;
    if (!may_serve(serving->call, ready))
        return VISIT_STOP;
    if (ready.order % TYPE_COUNT == TYPE_STREAM && serving->excerpt.name.size == 0) {
        lines_name(&serving->excerpt.name, ready.order, ready.name);
        excerpt_name(&serving->excerpt, serving->call);
    }
    struct waiter waiter = load(serving->call, id);
    bool is_due = waiter.fields[STATE] == WAITING && (!serving->only_readers || is_reader(&waiter));
    enum state next = is_due ? offer(&waiter, ready.name, &serving->excerpt) : WAITING;
    end_offer(&waiter, next);
    return next == WAITING ? VISIT_MISSED : VISIT_SERVED;
}

static void serve_line(struct store_call *call, struct item ready, bool only_readers)
{
    struct line_serving serving = {call, ready, only_readers, {.readers = 0}};
    lines_visit(call, ready, (struct visitor){serve_waiter, &serving});
    if (serving.excerpt.readers > 0)
        excerpt_keep(&serving.excerpt, call, lines_ready_key(call, ready));
    buffer_fini(&serving.excerpt.name);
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
                lines_wake_streams(call);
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
    struct collection stored = waiters_get(call, id);
    uint64_t state = text_u64(tree_at(&stored.side, 0).name, STATE);
    collection_clear(&stored);
    return state == WAITING;
}

struct line_planning {
    const struct store_call *call;
    struct item ready;
    const struct waiters_plan *plan;
};

static enum visit plan_waiter(void *context, struct text id)
{
    const struct line_planning *planning = context;
    struct item ready = planning->ready;
    if (!may_serve(planning->call, ready))
        return VISIT_STOP;
    planning->plan->take_step(planning->plan->context, STORE_SERVE, (unsigned)(ready.order / TYPE_COUNT),
                              (struct text[]){ready.name, id}, 2);
    return is_waiting(planning->call, id) ? VISIT_MISSED : VISIT_SERVED;
}

static void plan_event(struct store_call *call, struct item event, void *context)
{
    const struct waiters_plan *plan = context;
    if (event.order == READY_LAPSE)
        return;
    unsigned database = (unsigned)(event.order / TYPE_COUNT);
    if (event.order % TYPE_COUNT == TYPE_STREAM)
        plan->take_step(plan->context, STORE_SERVE_READERS, database, &event.name, 1);
    lines_visit(call, event, (struct visitor){plan_waiter, &(struct line_planning){call, event, plan}});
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
