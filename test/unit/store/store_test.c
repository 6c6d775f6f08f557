/* Tests the store as a state machine, as Raft uses it: the leader prepares a request, and two copies of the store apply
 * it and must stay equal. The tests of strings.c, keys.c, expiry.c and scan.c check what each operation answers. */
#include "store/store.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/error.h"
#include "base/thread.h"
#include "check.h"
#include "data/snapshot_codec.h"
#include "store/feature.h"
#include "store/request.h"

#define LIMIT (64 * 1024 * 1024)

static struct store *store, *twin; /* the twin applies the same entries, but nobody waits for its answers */
static struct mailraft_machine machine, twin_machine;
static struct mailraft_standing standing;
static uint64_t twin_digest;
static struct mailraft_error apply_error;
static struct mailraft_buffer request, command, reply;
static struct store_request building;
static struct mailraft_proposal proposal;
static int64_t time_us, wall_offset_us;
static uint32_t feature_level; /* in force */
static uint64_t last_index;

static void pass_time(int64_t us);

static void make(void)
{
    store = store_new(LIMIT, FEATURE_HIGHEST);
    twin = store_new(2 * LIMIT, FEATURE_HIGHEST);
    machine = store_machine(store);
    twin_machine = store_machine(twin);
    time_us = 1000000;
    feature_level = FEATURE_HIGHEST;
    proposal.memory_bytes_max = LIMIT;
    memcpy(proposal.random, "8 bytes.and the secret.....", 24);
    pass_time(0); /* the first entry of a log has no command, but tells the feature level */
}

static void clean(void)
{
    store_free(store);
    store_free(twin);
    store_free(NULL);
    buffer_fini(&request);
    buffer_fini(&command);
    buffer_fini(&reply);
}

TestSuite(store, .init = make, .fini = clean);

/* ---- Requests ---- */

static struct text text(const char *chars)
{
    return (struct text){(const uint8_t *)chars, strlen(chars)};
}

static void begin(unsigned flags)
{
    buffer_clear(&request);
    store_request_begin(&building, &request, flags);
}

/* Adds an operation to the request. arguments: words with spaces between them. */
static void add_op(enum store_op op, const char *arguments)
{
    struct text list[10];
    size_t count = 0;
    for (const char *at = arguments; *at != '\0'; at += strspn(at, " ")) {
        list[count++] = (struct text){(const uint8_t *)at, strcspn(at, " ")};
        at += strcspn(at, " ");
    }
    store_request_op(&building, op, list, count);
}

static bool prepare(void)
{
    proposal.request = request.bytes;
    proposal.size = request.size;
    proposal.time_us = time_us;
    proposal.wall_offset_us = wall_offset_us;
    proposal.feature_level = feature_level;
    buffer_clear(&command);
    return machine.prepare(machine.context, &proposal, &command);
}

static void apply(const void *bytes, size_t size)
{
    struct mailraft_entry entry = {.index = ++last_index,
                                   .time_us = time_us,
                                   .wall_offset_us = wall_offset_us,
                                   .feature_level = feature_level,
                                   .command = bytes,
                                   .size = size,
                                   .reply = &reply};
    buffer_clear(&reply);
    entry.reply = NULL;
    twin_machine.apply(twin_machine.context, &(const struct mailraft_entry *){&entry}, 1, &standing, &apply_error);
    twin_digest = standing.digest;
    entry.reply = &reply;
    machine.apply(machine.context, &(const struct mailraft_entry *){&entry}, 1, &standing, &apply_error);
}

static const char *text_of(struct mailraft_buffer *buffer)
{
    mailraft_buffer_put(buffer, "", 1);
    return (const char *)buffer->bytes;
}

static const char *answer(void)
{
    if (!prepare())
        return text_of(&command);
    apply(command.bytes, command.size);
    return text_of(&reply);
}

static const char *ask(enum store_op op, const char *arguments)
{
    begin(0);
    store_request_ops(&building);
    add_op(op, arguments);
    return answer();
}

static const char *read_request(int64_t at_us)
{
    buffer_clear(&reply);
    machine.read(machine.context, request.bytes, request.size, at_us, &reply);
    return text_of(&reply);
}

static const char *query(enum store_op op, const char *arguments)
{
    begin(0);
    store_request_ops(&building);
    add_op(op, arguments);
    return read_request(time_us);
}

static uint64_t version_of(const char *name)
{
    query(STORE_VERSIONS, name);
    return bytes_get_u64(reply.bytes);
}

static void assert_begins(const char *text, const char *beginning)
{
    cr_assert_arr_eq(text, beginning, strlen(beginning), "%s", text);
}

static void pass_time(int64_t us)
{
    time_us += us;
    apply(NULL, 0);
}

#define PORTIONS_MAX 100

/* A snapshot, with the end of each portion. */
struct portions {
    struct mailraft_buffer bytes;
    size_t count, ends[PORTIONS_MAX];
};

/* Writes the next portion. Returns whether others follow. */
static bool write_portion(struct mailraft_machine from, void *snapshot, struct portions *portions)
{
    struct mailraft_buffer bytes = {0};
    struct mailraft_error err;
    bool more;
    cr_assert_lt(portions->count, PORTIONS_MAX);
    cr_assert(from.snapshot_write(from.context, snapshot, 65536, &bytes, &more, &err));
    mailraft_buffer_put(&portions->bytes, bytes.bytes, bytes.size);
    portions->ends[portions->count++] = portions->bytes.size;
    buffer_fini(&bytes);
    return more;
}

static void snapshot_of(struct mailraft_machine from, struct portions *portions)
{
    void *snapshot = from.snapshot_begin(from.context);
    while (write_portion(from, snapshot, portions))
        ;
    from.snapshot_end(from.context, snapshot);
}

/* Checks that the snapshots and the digests of both copies are equal. */
static void assert_twins(void)
{
    struct portions one = {0}, other = {0};
    apply(NULL, 0);
    cr_assert_eq(standing.digest, twin_digest);
    snapshot_of(machine, &one);
    snapshot_of(twin_machine, &other);
    cr_assert_eq(one.bytes.size, other.bytes.size);
    cr_assert_arr_eq(one.bytes.bytes, other.bytes.bytes, one.bytes.size);
    buffer_fini(&one.bytes);
    buffer_fini(&other.bytes);
}

/* ---- The operations ---- */

Test(store, only_an_operation_that_changes_nothing_is_a_read)
{
    cr_assert(store_op_is_read(STORE_GET));
    cr_assert(store_op_is_read(STORE_VERSIONS));
    cr_assert_not(store_op_is_read(STORE_SET));
    cr_assert_not(store_op_is_read(STORE_GETEX));
    cr_assert_not(store_op_is_read((enum store_op)0));
    cr_assert_not(store_op_is_read((enum store_op)(STORE_OP_LAST + 1)));
}

/* ---- Preparing ---- */

Test(store, prepare_settles_limit_and_random_bits)
{
    struct store_contents contents;
    ask(STORE_SET, "a 1");
    cr_assert(store_contents_read(&contents, command.bytes, command.size, true));
    cr_assert_eq(contents.settled.limit, LIMIT);
    cr_assert_eq(contents.settled.random, bytes_get_u64((const uint8_t *)"8 bytes."));
}

Test(store, prepare_suggests_a_secret_until_there_is_one)
{
    static const uint8_t zeros[KEYSPACE_SECRET_BYTES];
    struct store_contents contents;
    for (int i = 0; i < 2; i++) {
        ask(STORE_SET, "a 1");
        cr_assert(store_contents_read(&contents, command.bytes, command.size, true));
        cr_assert_arr_eq(contents.settled.secret, i == 0 ? (const uint8_t *)"and the secret.." : zeros,
                         KEYSPACE_SECRET_BYTES);
    }
}

Test(store, prepare_refuses_an_invalid_request)
{
    ask(STORE_SET, "a 1");
    request.bytes[0] = STORE_SETTLED;
    cr_assert_not(prepare());
    assert_begins(text_of(&command), "-ERR ");
    request.size = 0;
    cr_assert_not(prepare());
    assert_begins(text_of(&command), "-ERR ");
}

static void assert_refused_from(size_t memory_bytes)
{
    static const char refusal[] = "-OOM command not allowed when used memory > 'maxmemory'.\r\n";
    proposal.memory_bytes = memory_bytes;
    cr_assert_not(prepare());
    cr_assert_str_eq(text_of(&command), refusal);
    proposal.memory_bytes = SIZE_MAX;
    cr_assert_not(prepare());
    proposal.memory_bytes = memory_bytes - 1;
    cr_assert(prepare());
    proposal.memory_bytes = 0;
}

Test(store, prepare_refuses_a_request_that_may_grow_the_data_beyond_the_limit)
{
    ask(STORE_SET, "a 1");
    assert_refused_from(LIMIT - request.size + 1);
}

Test(store, prepare_refuses_a_transaction_if_one_operation_may_grow_the_data)
{
    begin(STORE_TRANSACTION);
    store_request_ops(&building);
    add_op(STORE_DEL, "a");
    add_op(STORE_APPEND, "a 1");
    add_op(STORE_DBSIZE, "");
    assert_refused_from(LIMIT - request.size + 1);
}

Test(store, prepare_accepts_a_request_that_frees_memory_even_if_the_store_is_full)
{
    proposal.memory_bytes = 2 * LIMIT;
    cr_assert_str_eq(ask(STORE_DEL, "a"), ":0\r\n");
    cr_assert_str_eq(ask(STORE_FLUSHALL, ""), "+OK\r\n");
}

static void assert_prepared(enum mailraft_room room, enum store_op op, const char *arguments, bool expected)
{
    buffer_clear(&request);
    begin(0);
    store_request_ops(&building);
    add_op(op, arguments);
    proposal.room = room;
    cr_assert_eq(prepare(), expected);
    proposal.room = MAILRAFT_ROOM_ENOUGH;
    if (!expected)
        assert_begins(text_of(&command), "-MISCONF ");
}

Test(store, prepare_refuses_what_the_disks_have_no_room_for)
{
    assert_prepared(MAILRAFT_ROOM_ENOUGH, STORE_SET, "a 1", true);
    assert_prepared(MAILRAFT_ROOM_SHORT, STORE_SET, "a 1", false);
    assert_prepared(MAILRAFT_ROOM_SHORT, STORE_DEL, "a", true);
    assert_prepared(MAILRAFT_ROOM_SHORT, STORE_EXPIRE, "a 10", true);
    assert_prepared(MAILRAFT_ROOM_LAST, STORE_DEL, "a", false);
    static char many[64 * 1024 + 1];
    memset(many, 'a', sizeof many - 1);
    assert_prepared(MAILRAFT_ROOM_ENOUGH, STORE_DEL, many, true);
    assert_prepared(MAILRAFT_ROOM_SHORT, STORE_DEL, many, false);
}

static void prepare_many(void *context)
{
    struct mailraft_buffer prepared = {0};
    (void)context;
    for (int i = 0; i < 1000; i++) {
        buffer_clear(&prepared);
        cr_assert(machine.prepare(machine.context, &proposal, &prepared));
    }
    buffer_fini(&prepared);
}

Test(store, prepare_runs_while_entries_are_applied)
{
    struct mailraft_error err;
    struct thread server;
    begin(0);
    store_request_ops(&building);
    add_op(STORE_INCR, "a");
    cr_assert(prepare());
    cr_assert(thread_start(&server, "server", prepare_many, NULL, &err));
    for (int i = 0; i < 1000; i++)
        apply(command.bytes, command.size);
    thread_join(&server);
    cr_assert_str_eq(query(STORE_GET, "a"), "$4\r\n1000\r\n");
}

/* ---- Feature levels ---- */

static void ask_in(unsigned database, enum store_op op, const char *arguments)
{
    begin(0);
    building.database = database;
    store_request_ops(&building);
    add_op(op, arguments);
}

static void assert_unprepared(const char *reason)
{
    cr_assert_not(prepare());
    cr_assert_not_null(strstr(text_of(&command), reason), "%s", (char *)command.bytes);
}

Test(store, prepare_refuses_what_needs_a_higher_feature_level_than_the_one_in_force)
{
    static const char reason[] = "needs feature level 2, but level 1 is in force";
    feature_level = FEATURE_DATABASES - 1;
    ask_in(0, STORE_MOVE, "a 1");
    assert_unprepared(reason);
    ask_in(1, STORE_SET, "a 1");
    assert_unprepared(reason);
    ask_in(0, STORE_SET, "a 1");
    cr_assert(prepare());
    feature_level = FEATURE_DATABASES;
    ask_in(1, STORE_SET, "a 1");
    cr_assert(prepare());
}

Test(store, a_query_in_another_database_is_refused_below_its_feature_level)
{
    feature_level = FEATURE_DATABASES - 1;
    pass_time(0);
    ask_in(1, STORE_GET, "a");
    cr_assert_not_null(strstr(read_request(time_us), "needs feature level 2, but level 1 is in force"));
    ask_in(0, STORE_GET, "a");
    cr_assert_str_eq(read_request(time_us), "$-1\r\n");
    feature_level = FEATURE_DATABASES;
    pass_time(0);
    ask_in(1, STORE_GET, "a");
    cr_assert_str_eq(read_request(time_us), "$-1\r\n");
}

Test(store, prepare_refuses_what_only_newer_programs_know)
{
    ask_in(0, (enum store_op)(STORE_OP_LAST + 1), "a 1");
    assert_unprepared("-ERR the leader runs a version of mailraft that does not know this command");
}

/* Applies `command`, and checks that this fails with a message that has these texts in it. */
static void assert_unknown(const char *what, const char *advice)
{
    struct mailraft_error err = {0};
    struct mailraft_entry entry = {.index = 77, .time_us = time_us, .feature_level = feature_level};
    entry.command = command.size > 0 ? command.bytes : NULL;
    entry.size = command.size;
    cr_assert_not(machine.apply(machine.context, &(const struct mailraft_entry *){&entry}, 1, &standing, &err));
    cr_assert_not_null(strstr(err.message, "Entry 77 "), "%s", err.message);
    cr_assert_not_null(strstr(err.message, what), "%s", err.message);
    cr_assert_not_null(strstr(err.message, advice), "%s", err.message);
}

Test(store, apply_fails_if_an_entry_holds_something_that_this_program_does_not_know)
{
    ask(STORE_SET, "a 1");
    command.bytes[0] |= 128;
    assert_unknown("flag 128,", "belong to another state machine");
    command.bytes[0] ^= 128;
    command.bytes[42] = 255; /* behind u8 flags, the settled part of 32 bytes, and two counts of u32 */
    assert_unknown("operation 65282,", "belong to another state machine");
    command.bytes[42] = 0;
    command.bytes[43] = 16;
    assert_unknown("database 16,", "belong to another state machine");
    command.bytes[43] = 0;
    apply(command.bytes, command.size);
    cr_assert_str_eq(text_of(&reply), "+OK\r\n");
}

Test(store, apply_fails_if_the_feature_level_is_higher_than_this_program_knows)
{
    buffer_clear(&command);
    feature_level = FEATURE_HIGHEST + 1;
    assert_unknown("feature level 13, and this program knows only the levels up to 12",
                   "Install a newer version of mailraft");
    store_free(store);
    store = store_new(LIMIT, FEATURE_DATABASES - 1);
    machine = store_machine(store);
    feature_level = FEATURE_DATABASES;
    assert_unknown("feature level 2, and this program knows only the levels up to 1",
                   "Install a newer version of mailraft");
    ask_in(1, STORE_SET, "a 1");
    cr_assert(prepare());
    feature_level = FEATURE_DATABASES - 1;
    assert_unknown("feature level 2, and this program knows only the levels up to 1",
                   "Install a newer version of mailraft");
}

Test(store, apply_stops_at_the_entry_that_fails)
{
    ask(STORE_INCR, "a");
    struct mailraft_entry entries[3];
    const struct mailraft_entry *list[3];
    for (int i = 0; i < 3; i++) {
        entries[i] = (struct mailraft_entry){
            .index = (uint64_t)i + 3, .time_us = time_us, .command = command.bytes, .size = command.size};
        entries[i].feature_level = i == 1 ? FEATURE_HIGHEST + 1 : FEATURE_HIGHEST;
        list[i] = &entries[i];
    }
    cr_assert_not(machine.apply(machine.context, list, 3, &standing, &apply_error));
    cr_assert_str_eq(query(STORE_GET, "a"), "$1\r\n2\r\n");
}

/* ---- Applying ---- */

Test(store, each_operation_uses_its_own_database)
{
    begin(STORE_TRANSACTION);
    store_request_ops(&building);
    add_op(STORE_SET, "a 1");
    building.database = 9;
    add_op(STORE_SET, "a 2");
    add_op(STORE_APPEND, "a 3");
    building.database = 0;
    add_op(STORE_GET, "a");
    cr_assert_str_eq(answer(), "*4\r\n+OK\r\n+OK\r\n:2\r\n$1\r\n1\r\n");
    ask_in(9, STORE_GET, "a");
    cr_assert_str_eq(read_request(time_us), "$2\r\n23\r\n");
    assert_twins();
}

Test(store, a_request_is_answered)
{
    cr_assert_str_eq(ask(STORE_SET, "a 1"), "+OK\r\n");
    cr_assert_str_eq(ask(STORE_INCRBY, "a 41"), ":42\r\n");
    cr_assert_str_eq(query(STORE_GET, "a"), "$2\r\n42\r\n");
    assert_twins();
}

Test(store, a_client_that_speaks_resp3_is_answered_in_resp3)
{
    begin(STORE_RESP3);
    store_request_ops(&building);
    add_op(STORE_GET, "a");
    cr_assert_str_eq(read_request(time_us), "_\r\n");
    begin(STORE_RESP3);
    store_request_ops(&building);
    add_op(STORE_GETDEL, "a");
    cr_assert_str_eq(answer(), "_\r\n");
    cr_assert_str_eq(ask(STORE_GETDEL, "a"), "$-1\r\n");
}

Test(store, an_invalid_entry_is_answered_with_an_error)
{
    apply("\4onsense", 8);
    assert_begins(text_of(&reply), "-ERR ");
    begin(0);
    store_request_ops(&building);
    add_op(STORE_SET, "a 1");
    apply(request.bytes, request.size);
    assert_begins(text_of(&reply), "-ERR ");
    cr_assert_str_eq(query(STORE_DBSIZE, ""), ":0\r\n");
}

Test(store, the_first_request_must_have_a_secret)
{
    struct store_settled settled = {.limit = LIMIT, .random = 1, .secret = (const uint8_t[KEYSPACE_SECRET_BYTES]){0}};
    begin(0);
    store_request_ops(&building);
    add_op(STORE_SET, "a 1");
    store_request_settle(request.bytes, request.size, &settled, &command);
    apply(command.bytes, command.size);
    assert_begins(text_of(&reply), "-ERR ");
}

Test(store, the_first_secret_in_the_log_counts)
{
    begin(0);
    store_request_ops(&building);
    add_op(STORE_SET, "a 1");
    cr_assert(prepare());
    apply(command.bytes, command.size);
    command.bytes[17] ^= 1; /* another secret, as if this entry had been prepared before the first was applied */
    apply(command.bytes, command.size);
    struct portions portions = {0};
    snapshot_of(machine, &portions);
    cr_assert_arr_eq(portions.bytes.bytes + 40, "and the secret..", KEYSPACE_SECRET_BYTES);
    buffer_fini(&portions.bytes);
    assert_twins();
}

Test(store, the_limit_of_the_leader_counts_on_every_node)
{
    struct store_settled settled = {.limit = count_of_sizes(FORMULA_CLOSE, 1, 1, false),
                                    .random = 1,
                                    .secret = (const uint8_t *)"sixteen letters!"};
    begin(0);
    store_request_ops(&building);
    add_op(STORE_SET, "a 1");
    store_request_settle(request.bytes, request.size, &settled, &command);
    apply(command.bytes, command.size);
    assert_begins(text_of(&reply), "-OOM ");
    assert_twins();
}

Test(store, an_entry_without_a_command_only_lets_time_pass)
{
    ask(STORE_SET, "a 1 PX 30");
    cr_assert_eq(standing.deadline_us, time_us + 30000);
    pass_time(29999);
    cr_assert_eq(reply.size, 0);
    cr_assert_str_eq(query(STORE_DBSIZE, ""), ":1\r\n");
    pass_time(1);
    cr_assert_str_eq(query(STORE_DBSIZE, ""), ":0\r\n");
    cr_assert_eq(standing.deadline_us, MAILRAFT_NO_DEADLINE);
    assert_twins();
}

Test(store, expired_keys_are_removed_before_an_entry_is_applied)
{
    ask(STORE_SET, "a 1 PX 30");
    time_us += 30000;
    cr_assert_str_eq(ask(STORE_INCR, "a"), ":1\r\n");
}

Test(store, setting_the_wall_clock_moves_no_expiry)
{
    ask(STORE_SET, "a 1 PXAT 2000"); /* two seconds after 1970; the time is one second after 1970 */
    wall_offset_us = 400000;
    pass_time(0);
    cr_assert_eq(standing.deadline_us, 2000000);
    ask(STORE_SET, "b 1 PXAT 2000");
    cr_assert_eq(standing.deadline_us, 1600000);
}

Test(store, standing_holds_the_memory_of_the_data)
{
    ask(STORE_DEL, "a");
    size_t empty = standing.memory_bytes;
    ask(STORE_SET, "name value");
    cr_assert_eq(standing.memory_bytes, empty + count_of_sizes(FORMULA_CLOSE, 4, 5, false));
}

/* All versions in a cluster must refuse the same commands. */
Test(store, the_feature_level_decides_how_memory_is_counted_also_for_keys_that_exist)
{
    feature_level = FEATURE_COMPACT - 1;
    ask(STORE_SETEX, "key:0000001 100 value-08");
    cr_assert_eq(standing.memory_bytes, databases_empty_bytes() + 138);
    cr_assert_str_eq(ask(STORE_MEMORY_USAGE, "USAGE key:0000001"), ":138\r\n");
    feature_level = FEATURE_COMPACT;
    pass_time(1);
    cr_assert_eq(standing.memory_bytes, databases_empty_bytes() + 92);
    cr_assert_str_eq(ask(STORE_MEMORY_USAGE, "USAGE key:0000001"), ":92\r\n");
    ask(STORE_DEL, "key:0000001");
    cr_assert_eq(standing.memory_bytes, databases_empty_bytes());
}

/* Otherwise clients could not fill a full store again until all its memory is free. */
Test(store, flushed_keys_take_no_room_from_others_but_need_an_entry_to_be_freed)
{
    ask(STORE_SET, "a x");
    ask(STORE_FLUSHALL, ""); /* leaves its mark */
    size_t empty = standing.memory_bytes;
    ask(STORE_SETRANGE, "a 100000 x");
    ask(STORE_FLUSHALL, "");
    cr_assert_eq(standing.memory_bytes, empty);
    cr_assert_eq(standing.deadline_us, time_us);
    pass_time(1000);
    cr_assert_gt(standing.deadline_us, time_us + STORE_FLUSH_MEMORY_MS * 999);
    pass_time(STORE_FLUSH_MEMORY_MS * 1000);
    cr_assert_lt(standing.memory_bytes, empty);
    cr_assert_eq(standing.deadline_us, MAILRAFT_NO_DEADLINE);
}

Test(store, standing_holds_the_digest_of_the_data)
{
    ask(STORE_SET, "name value");
    uint64_t digest = standing.digest;
    apply(NULL, 0);
    cr_assert_eq(standing.digest, digest);
    ask(STORE_SET, "name other");
    cr_assert_neq(standing.digest, digest);
}

Test(store, a_batch_is_applied_in_its_order)
{
    struct mailraft_buffer replies[2] = {{0}, {0}};
    begin(0);
    store_request_ops(&building);
    add_op(STORE_INCR, "a");
    cr_assert(prepare());
    struct mailraft_entry entries[3];
    const struct mailraft_entry *list[3];
    for (int i = 0; i < 3; i++) {
        entries[i] = (struct mailraft_entry){
            .index = (uint64_t)i + 2, .time_us = time_us, .command = command.bytes, .size = command.size};
        list[i] = &entries[i];
    }
    entries[0].reply = &replies[0];
    entries[2].reply = &replies[1];
    cr_assert(machine.apply(machine.context, list, 3, &standing, &apply_error));
    cr_assert_str_eq(text_of(&replies[0]), ":1\r\n");
    cr_assert_str_eq(text_of(&replies[1]), ":3\r\n");
    buffer_fini(&replies[0]);
    buffer_fini(&replies[1]);
}

/* ---- Transactions ---- */

Test(store, a_transaction_is_answered_with_all_answers)
{
    begin(STORE_TRANSACTION);
    store_request_ops(&building);
    add_op(STORE_SET, "a 1");
    add_op(STORE_INCR, "a");
    add_op(STORE_SETRANGE, "a");
    add_op(STORE_GET, "a");
    cr_assert_str_eq(answer(),
                     "*4\r\n+OK\r\n:2\r\n-ERR wrong number of arguments for 'setrange' command\r\n$1\r\n2\r\n");
    assert_twins();
}

Test(store, an_empty_transaction_is_answered_with_an_empty_array)
{
    begin(STORE_TRANSACTION);
    store_request_ops(&building);
    cr_assert_str_eq(answer(), "*0\r\n");
}

static const char *exec_watching(const char *name, uint64_t version, unsigned flags)
{
    uint64_t untouched = version_of("untouched");
    begin(STORE_TRANSACTION | flags);
    store_request_watch(&building, text("untouched"), untouched);
    store_request_watch(&building, text(name), version);
    store_request_watch(&building, text("untouched"), untouched);
    store_request_ops(&building);
    add_op(STORE_SET, "done 1");
    return answer();
}

Test(store, a_transaction_runs_if_its_watched_keys_are_unchanged)
{
    ask(STORE_SET, "a 1");
    uint64_t version = version_of("a");
    ask(STORE_SET, "b 1");
    query(STORE_GET, "a");
    cr_assert_str_eq(exec_watching("a", version, 0), "*1\r\n+OK\r\n");
}

Test(store, an_attempt_in_vain_hides_no_change_that_follows_it_in_a_transaction)
{
    ask(STORE_XGROUP_CREATE, "CREATE s g $ MKSTREAM");
    ask(STORE_XREADGROUP, "GROUP g u STREAMS s >");
    uint64_t version = version_of("s");
    ask(STORE_XREADGROUP, "GROUP g u STREAMS s >");
    cr_assert_str_eq(exec_watching("s", version, 0), "*1\r\n+OK\r\n");
    begin(STORE_TRANSACTION);
    store_request_ops(&building);
    add_op(STORE_XREADGROUP, "GROUP g u STREAMS s >");
    add_op(STORE_EXPIRE, "s 9999");
    cr_assert_str_eq(answer(), "*2\r\n*-1\r\n:1\r\n");
    cr_assert_str_eq(exec_watching("s", version, 0), "*-1\r\n");
}

Test(store, a_watched_key_is_that_of_its_database)
{
    for (unsigned changed = 0; changed <= 1; changed++) {
        ask_in(5, STORE_VERSIONS, "a");
        read_request(time_us);
        uint64_t version = bytes_get_u64(reply.bytes);
        ask_in(changed == 0 ? 0 : 5, STORE_SET, "a 1");
        answer();
        begin(STORE_TRANSACTION);
        building.database = 5;
        store_request_watch(&building, text("a"), version);
        store_request_ops(&building);
        cr_assert_str_eq(answer(), changed == 0 ? "*0\r\n" : "*-1\r\n");
    }
}

Test(store, a_transaction_does_not_run_if_a_watched_key_has_changed)
{
    ask(STORE_SET, "a 1");
    uint64_t version = version_of("a");
    ask(STORE_SET, "a 1");
    cr_assert_str_eq(exec_watching("a", version, 0), "*-1\r\n");
    cr_assert_str_eq(exec_watching("a", version, STORE_RESP3), "_\r\n");
    cr_assert_str_eq(query(STORE_EXISTS, "done"), ":0\r\n");
}

Test(store, a_transaction_does_not_run_if_a_watched_key_was_added_or_removed)
{
    uint64_t absent = version_of("a");
    ask(STORE_SET, "a 1");
    cr_assert_str_eq(exec_watching("a", absent, 0), "*-1\r\n");
    uint64_t present = version_of("a");
    ask(STORE_DEL, "a");
    cr_assert_str_eq(exec_watching("a", present, 0), "*-1\r\n");
    cr_assert_str_eq(exec_watching("a", absent, 0), "*-1\r\n");
    ask(STORE_SET, "a 1");
    cr_assert_str_eq(exec_watching("a", present, 0), "*-1\r\n");
    cr_assert_str_eq(query(STORE_EXISTS, "done"), ":0\r\n");
}

Test(store, a_transaction_does_not_run_if_a_watched_key_expires_at_the_same_entry)
{
    ask(STORE_SET, "a 1 PX 30");
    uint64_t version = version_of("a");
    time_us += 30000;
    cr_assert_str_eq(exec_watching("a", version, 0), "*-1\r\n");
}

/* ---- Answers ---- */

static void set_large(size_t size)
{
    char arguments[40];
    snprintf(arguments, sizeof arguments, "large %zu x", size - 1);
    buffer_clear(&command);
    ask(STORE_SETRANGE, arguments);
}

static void apply_prepared(void)
{
    struct mailraft_entry entry = {.index = ++last_index,
                                   .feature_level = feature_level,
                                   .time_us = time_us,
                                   .wall_offset_us = 0,
                                   .command = command.bytes,
                                   .size = command.size,
                                   .reply = &reply};
    cr_assert(prepare());
    entry.command = command.bytes;
    entry.size = command.size;
    buffer_clear(&reply);
    machine.apply(machine.context, &(const struct mailraft_entry *){&entry}, 1, &standing, &apply_error);
}

static void assert_ends(const char *end)
{
    size_t size = strlen(end);
    cr_assert_geq(reply.size, size);
    cr_assert_arr_eq(reply.bytes + reply.size - size, end, size);
}

static void get_large_often_and_delete_it(void)
{
    set_large(LIMIT / 4);
    begin(STORE_TRANSACTION);
    store_request_ops(&building);
    for (int i = 0; i < 16; i++)
        add_op(STORE_GET, "large");
    add_op(STORE_GETDEL, "large");
    add_op(STORE_DEL, "large");
    apply_prepared();
}

Test(store, at_level_4_an_operation_whose_answer_is_too_large_takes_effect_all_the_same)
{
    feature_level = FEATURE_ANSWERS - 1;
    get_large_often_and_delete_it();
    assert_ends("-ERR the answer is larger than 33554432 bytes\r\n:0\r\n");
    cr_assert_leq(reply.size, LIMIT / 2 + 2048);
}

Test(store, a_deleted_value_and_a_short_write_are_answered_although_reads_have_filled_the_answer)
{
    get_large_often_and_delete_it();
    assert_ends("\r\n:0\r\n");
    cr_assert_gt(reply.size, LIMIT / 2);
    cr_assert_leq(reply.size, LIMIT / 4 * 3 + 2048);
}

#define TAKE_REFUSAL "-ERR the answer would be larger than 33554432 bytes; nothing was changed\r\n"
#define POP_REFUSAL  "-ERR the answer would be larger than 33554432 bytes; nothing was popped\r\n"

Test(store, a_value_that_is_too_large_for_the_answer_is_not_replaced)
{
    set_large(LIMIT / 2 + 1);
    cr_assert_str_eq(ask(STORE_GETDEL, "large"), TAKE_REFUSAL);
    cr_assert_str_eq(ask(STORE_GETSET, "large x"), TAKE_REFUSAL);
    cr_assert_str_eq(ask(STORE_SET, "large x GET"), TAKE_REFUSAL);
    cr_assert_str_eq(ask(STORE_GETEX, "large EX 100"), TAKE_REFUSAL);
    cr_assert_gt(atol(ask(STORE_STRLEN, "large") + 1), LIMIT / 2);
    cr_assert_str_eq(ask(STORE_TTL, "large"), ":-1\r\n");
}

Test(store, a_group_keeps_the_entries_that_are_too_large_for_the_answer)
{
    static uint8_t value[LIMIT / 10];
    for (int i = 0; i < 6; i++) {
        begin(0);
        store_request_ops(&building);
        store_request_op(&building, STORE_XADD, (struct text[]){text("s"), text("*"), text("f"), {value, sizeof value}},
                         4);
        apply_prepared();
    }
    cr_assert_str_eq(ask(STORE_XGROUP_CREATE, "CREATE s g 0"), "+OK\r\n");
    cr_assert_str_eq(ask(STORE_XREADGROUP, "GROUP g c NOACK STREAMS s >"), TAKE_REFUSAL);
    for (int i = 0; i < 2; i++) {
        ask(STORE_XREADGROUP, "GROUP g c COUNT 3 NOACK STREAMS s >");
        cr_assert_gt(reply.size, 3 * sizeof value);
    }
}

Test(store, a_pop_delivers_its_elements_or_takes_none, IS_SLOW)
{
    static const struct {
        enum store_op push, pop, count;
        const char *five, *two;
    } CASES[] = {{STORE_RPUSH, STORE_LPOP, STORE_LLEN, "q 5", "q 2"},
                 {STORE_RPUSH, STORE_LMPOP, STORE_LLEN, "1 q RIGHT COUNT 5", "1 q RIGHT COUNT 2"},
                 {STORE_SADD, STORE_SPOP, STORE_SCARD, "q 5", "q 2"},
                 {STORE_ZADD, STORE_ZPOPMAX, STORE_ZCARD, "q 5", "q 2"},
                 {STORE_ZADD, STORE_ZMPOP, STORE_ZCARD, "1 q MIN COUNT 5", "1 q MIN COUNT 2"}};
    static uint8_t element[LIMIT / 10];
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        proposal.memory_bytes_max = 4 * LIMIT;
        for (element[0] = 0; element[0] < 6; element[0]++) {
            size_t count = CASES[i].push == STORE_ZADD ? 3 : 2;
            struct text arguments[3] = {text("q"), text("1")};
            arguments[count - 1] = (struct text){element, sizeof element};
            begin(0);
            store_request_ops(&building);
            store_request_op(&building, CASES[i].push, arguments, count);
            apply_prepared();
        }
        proposal.memory_bytes_max = LIMIT;
        cr_assert_str_eq(ask(CASES[i].pop, CASES[i].five), POP_REFUSAL);
        begin(STORE_TRANSACTION);
        store_request_ops(&building);
        add_op(STORE_SORT_RO, "q BY nosort LIMIT 0 4"); /* leaves no room for two more elements */
        for (int pops = 0; pops < 3; pops++)
            add_op(CASES[i].pop, CASES[i].two);
        apply_prepared();
        cr_assert_eq(reply.size, strlen(POP_REFUSAL));
        feature_level = FEATURE_ATOMICITY - 1;
        apply_prepared();
        feature_level = FEATURE_HIGHEST;
        cr_assert_gt(reply.size, 8 * sizeof element);
        assert_ends(POP_REFUSAL);
        cr_assert_str_eq(ask(CASES[i].count, "q"), ":2\r\n");
        ask(STORE_DEL, "q");
    }
}

Test(store, an_answer_of_15_gibibytes_is_not_built)
{
    set_large(LIMIT / 4);
    begin(0);
    store_request_ops(&building);
    struct text keys[1000];
    for (int i = 0; i < 1000; i++)
        keys[i] = text("large");
    store_request_op(&building, STORE_MGET, keys, 1000);
    read_request(time_us);
    cr_assert_str_eq((char *)reply.bytes, "-ERR the answer is larger than 33554432 bytes\r\n");
}

/* ---- Reading ---- */

Test(store, an_operation_that_changes_data_is_refused_as_a_read)
{
    ask(STORE_SET, "a 1");
    assert_begins(query(STORE_DEL, "a"), "-ERR ");
    cr_assert_str_eq(query(STORE_GET, "a"), "$1\r\n1\r\n");
    assert_twins();
}

Test(store, an_invalid_read_is_answered_with_an_error)
{
    ask(STORE_SET, "a 1");
    begin(0);
    assert_begins(read_request(time_us), "-ERR ");
    request.size = 0;
    assert_begins(read_request(time_us), "-ERR ");
    begin(STORE_TRANSACTION);
    store_request_ops(&building);
    add_op(STORE_GET, "a");
    assert_begins(read_request(time_us), "-ERR ");
    cr_assert(prepare());
    buffer_clear(&reply);
    machine.read(machine.context, command.bytes, command.size, time_us, &reply);
    assert_begins(text_of(&reply), "-ERR ");
}

Test(store, an_empty_store_can_be_read)
{
    cr_assert_str_eq(query(STORE_GET, "a"), "$-1\r\n");
    cr_assert_str_eq(query(STORE_DBSIZE, ""), ":0\r\n");
    cr_assert_str_eq(query(STORE_RANDOMKEY, ""), "$-1\r\n");
}

Test(store, a_read_sees_its_own_time)
{
    ask(STORE_SET, "a 1 PX 30");
    begin(0);
    store_request_ops(&building);
    add_op(STORE_PTTL, "a");
    cr_assert_str_eq(read_request(time_us + 10000), ":20\r\n");
}

Test(store, every_read_has_other_random_bits)
{
    bool seen[3] = {false};
    ask(STORE_SET, "0 x");
    ask(STORE_SET, "1 x");
    ask(STORE_SET, "2 x");
    for (int i = 0; i < 1000 && !(seen[0] && seen[1] && seen[2]); i++)
        seen[query(STORE_RANDOMKEY, "")[4] - '0'] = true;
    cr_assert(seen[0] && seen[1] && seen[2]);
}

Test(store, every_operation_of_a_transaction_has_other_random_bits)
{
    static const int COUNT = 64;
    bool seen[2] = {false};
    ask(STORE_SET, "0 x");
    ask(STORE_SET, "1 x");
    begin(STORE_TRANSACTION);
    store_request_ops(&building);
    for (int i = 0; i < COUNT; i++)
        add_op(STORE_RANDOMKEY, "");
    const char *at = answer() + strlen("*64\r\n");
    for (int i = 0; i < COUNT; i++, at += strlen("$1\r\n0\r\n"))
        seen[at[4] - '0'] = true;
    cr_assert(seen[0] && seen[1]);
    assert_twins();
}

/* ---- Snapshots ---- */

static void fill(int count)
{
    char arguments[100];
    for (int i = 0; i < count; i++) {
        snprintf(arguments, sizeof arguments, "key-%d a-value-of-some-length-%d PX %d", i, i, 1000 + i);
        ask(STORE_SET, arguments);
    }
    ask(STORE_SET, "far 1 PXAT 9000000000000");
    ask(STORE_DEL, "key-7");
}

/* Loads a snapshot into the twin. */
static bool read_into_twin(const struct portions *portions, struct mailraft_error *err)
{
    size_t at = 0;
    for (size_t i = 0; i < portions->count; at = portions->ends[i++])
        if (!twin_machine.restore(twin_machine.context, portions->bytes.bytes + at, portions->ends[i] - at, i == 0,
                                  i + 1 == portions->count, err))
            return false;
    return true;
}

/* Replaces the twin by a store that has other data and another secret. */
static void make_other_twin(void)
{
    store_free(twin);
    twin = store_new(LIMIT, FEATURE_HIGHEST);
    twin_machine = store_machine(twin);
    begin(0);
    store_request_ops(&building);
    add_op(STORE_SET, "nobody has-this");
    cr_assert(prepare());
    command.bytes[17] = 'x';
    apply(command.bytes, command.size);
}

Test(store, a_snapshot_brings_another_copy_into_the_same_state)
{
    struct portions portions = {0};
    struct mailraft_error err;
    fill(2000);
    make_other_twin();
    snapshot_of(machine, &portions);
    cr_assert(read_into_twin(&portions, &err));
    assert_twins();
    pass_time(3000000);
    ask(STORE_TIDY, "anything"); /* as a u64, this is more than there are keys */
    ask(STORE_SET, "after 1");
    assert_twins();
    cr_assert_str_eq(query(STORE_DBSIZE, ""), ":3\r\n");
    buffer_fini(&portions.bytes);
}

Test(store, a_copy_that_starts_from_a_snapshot_removes_the_same_portions_of_expired_keys)
{
    struct portions portions = {0};
    struct mailraft_error err;
    char arguments[40];
    for (int i = 0; i < 2000; i++) {
        snprintf(arguments, sizeof arguments, "key-%d 1 PXAT 2000", i);
        ask(STORE_SET, arguments);
    }
    pass_time(999999);
    pass_time(1);
    make_other_twin();
    snapshot_of(machine, &portions);
    cr_assert(read_into_twin(&portions, &err));
    int entries = 0;
    for (; standing.deadline_us <= time_us; entries++) {
        cr_assert_str_eq(query(STORE_EXISTS, "key-1 key-2 key-1999"), ":0\r\n");
        pass_time(1000);
        cr_assert_eq(standing.digest, twin_digest);
    }
    cr_assert_gt(entries, 4);
    cr_assert_str_eq(query(STORE_DBSIZE, ""), ":1\r\n"); /* from make_other_twin() */
    assert_twins();
    buffer_fini(&portions.bytes);
}

Test(store, the_first_portion_of_a_snapshot_removes_the_old_data)
{
    struct portions portions = {0};
    struct mailraft_error err;
    ask(STORE_SET, "a 1");
    snapshot_of(machine, &portions);
    cr_assert(machine.restore(machine.context, portions.bytes.bytes, SNAPSHOT_CODEC_HEAD_BYTES, true, false, &err));
    cr_assert_str_eq(query(STORE_DBSIZE, ""), ":0\r\n");
    buffer_fini(&portions.bytes);
}

Test(store, a_snapshot_comes_in_portions_of_64_kib)
{
    struct portions portions = {0};
    fill(3000);
    snapshot_of(machine, &portions);
    cr_assert_eq(portions.count, 3);
    for (size_t i = 0; i < 2; i++)
        cr_assert_leq(portions.ends[i] - (i + 1) * 65536, 200, "it ends with the record that fills it");
    buffer_fini(&portions.bytes);
}

/* Fills the store, and changes it while a snapshot is written. Returns the digest before the changes. */
static uint64_t write_meanwhile(struct portions *portions)
{
    fill(2000);
    uint64_t digest = standing.digest;
    bool kept = false;
    void *snapshot = machine.snapshot_begin(machine.context);
    while (write_portion(machine, snapshot, portions)) {
        ask(STORE_DEL, "key-11 key-12 key-13 key-14 key-15 key-16 key-17");
        kept = kept || standing.snapshot_bytes > 0;
        cr_assert_str_eq(ask(STORE_INCR, "between"), ":1\r\n");
        cr_assert_str_eq(ask(STORE_FLUSHALL, ""), "+OK\r\n");
    }
    cr_assert(kept);
    machine.snapshot_end(machine.context, snapshot);
    apply(NULL, 0);
    cr_assert_eq(standing.snapshot_bytes, 0);
    return digest;
}

Test(store, entries_applied_between_portions_do_not_change_the_snapshot)
{
    struct portions portions = {0};
    struct mailraft_error err;
    uint64_t digest = write_meanwhile(&portions);
    cr_assert(read_into_twin(&portions, &err));
    cr_assert_eq(bytes_get_u64(portions.bytes.bytes + 200), digest);
    buffer_fini(&portions.bytes);
}

Test(store, an_unfinished_snapshot_may_be_abandoned)
{
    struct portions portions = {0}, abandoned = {0};
    struct mailraft_error err;
    fill(2000);
    void *snapshot = machine.snapshot_begin(machine.context);
    write_portion(machine, snapshot, &abandoned);
    machine.snapshot_end(machine.context, snapshot);
    snapshot_of(machine, &portions);
    cr_assert(twin_machine.restore(twin_machine.context, abandoned.bytes.bytes, abandoned.ends[0], true, false, &err));
    cr_assert(read_into_twin(&portions, &err));
    assert_twins();
    buffer_fini(&abandoned.bytes);
    buffer_fini(&portions.bytes);
}

Test(store, a_damaged_snapshot_is_refused)
{
    struct portions portions = {0};
    struct mailraft_error err;
    fill(100);
    snapshot_of(machine, &portions);
    portions.bytes.bytes[portions.bytes.size / 2] ^= 1;
    cr_assert_not(read_into_twin(&portions, &err));
    cr_assert(error_is(&err, &DAMAGED_ERROR));
    portions.bytes.bytes[portions.bytes.size / 2] ^= 1;
    cr_assert(read_into_twin(&portions, &err));
    assert_twins();
    buffer_fini(&portions.bytes);
}

Test(store, a_snapshot_brings_the_secret)
{
    static const uint8_t zeros[KEYSPACE_SECRET_BYTES];
    struct portions portions = {0};
    struct store_contents contents;
    struct mailraft_error err;
    ask(STORE_SET, "a 1");
    store_free(twin);
    twin = store_new(LIMIT, FEATURE_HIGHEST);
    twin_machine = store_machine(twin);
    snapshot_of(machine, &portions);
    cr_assert(read_into_twin(&portions, &err));
    begin(0);
    store_request_ops(&building);
    add_op(STORE_SET, "a 1");
    proposal.request = request.bytes;
    proposal.size = request.size;
    buffer_clear(&command);
    cr_assert(twin_machine.prepare(twin_machine.context, &proposal, &command));
    cr_assert(store_contents_read(&contents, command.bytes, command.size, true));
    cr_assert_arr_eq(contents.settled.secret, zeros, KEYSPACE_SECRET_BYTES);
    buffer_fini(&portions.bytes);
}
