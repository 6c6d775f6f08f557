/* store_fuzz.c - passes requests of clients and members, and entries of the log, to two stores. Both get the same
 * entries. Only the first one has clients that wait for answers and read. The second one may begin with a snapshot of
 * the first. At the end, both must have the same data, so reads change nothing. The digest must be that of the data.
 * Every answer must be one reply.
 *
 * The first store runs a request with SCRIPT in a trial, which must leave no trace. Its effects are applied after the
 * next event, so that they may conflict. No script runs, because the clock stands still and could not end it.
 *
 * Input: events, each u8 kind and its arguments. A request is u8 flags, u8 how many watches and, in the upper half, how
 * many further operations. A watch is u64 version, u8 size, key. An operation is u8 op, u8 how many arguments and, in
 * the upper half, the number of the database; for each argument u8 size, bytes. With the flag STORE_STAMPED, the
 * request ends with u8 version, u8 size, name. */
#include "fuzz.h"

#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "data/snapshot_codec.h"
#include "replies.h"
#include "store/feature.h"
#include "store/users/known_users.h"
#include "store/operations.h"
#include "store/request.h"
#include "store/store.h"
#include "store/users/user_bulletin.h"

#define MEMORY_MAX  (1024 * 1024)
#define WORDS_MAX   15
#define EFFECTS_MAX 1024
#define OPS_MAX     8

enum deed { ASK, READ, ASK_RAW, LOGGED_RAW, READ_RAW, PASS_TIME, TAKE_SNAPSHOT, DEEDS };

FUZZ_MARK(logged, "a command that is logged");
FUZZ_MARK(transacted, "a transaction");
FUZZ_MARK(tried, "the effects of a trial");
FUZZ_MARK(replied, "an answer that is a value");
FUZZ_MARK(failed, "an answer that is an error");
FUZZ_MARK(malformed, "a command of the log that is malformed");
FUZZ_MARK(unknown, "a command of the log that only a newer program knows");
FUZZ_MARK(full, "a command that finds no room");
FUZZ_MARK(expired, "time that removes keys");
FUZZ_MARK(woken, "a waiter that is woken");
FUZZ_MARK(subscribed, "subscriptions that are registered");
FUZZ_MARK(announced, "a change of a user");
FUZZ_MARK(stale, "a request whose user has changed");
FUZZ_MARK(copied, "a snapshot of several keys");

static struct store *stores[2];
static struct mailraft_machine machines[2];
static uint64_t index_now;
static int64_t time_us, wall_offset_us, deadline_us;
static size_t memory_bytes;
static uint64_t digest;                /* reported with the last entry */
static bool has_copied;                /* only one snapshot per input, because it takes time */
static struct mailraft_buffer effects; /* of the trial in the last event */

/* ---- The stores ---- */

static struct mailraft_buffer snapshot_of(int store)
{
    struct mailraft_buffer bytes = {.bytes = NULL};
    void *snapshot = machines[store].snapshot_begin(machines[store].context);

    struct mailraft_error err;
    bool more = true;
    while (more) {
        struct mailraft_buffer portion = {.bytes = NULL};
        assert(machines[store].snapshot_write(machines[store].context, snapshot, 65536, &portion, &more, &err));
        mailraft_buffer_put(&bytes, portion.bytes, portion.size);
        buffer_fini(&portion);
    }
    machines[store].snapshot_end(machines[store].context, snapshot);
    return bytes;
}

static void check_digest(struct mailraft_buffer snapshot)
{
    struct mailraft_error err;
    struct snapshot_codec_head head;
    struct load *load = load_begin();

    assert(load_read(load, snapshot.bytes, snapshot.size, &err));
    struct databases *databases = load_end(load, &head, &err);
    assert(databases_digest_anew(databases) == digest);
    assert(databases_digest(databases) == digest);
    databases_free(databases);
}

/* Loading a snapshot may divide the same items into other leaves. Then only the digests can be compared. */
static void check_same_state(void)
{
    struct mailraft_buffer one = snapshot_of(0), other = snapshot_of(1);

    if (!text_equals((struct text){one.bytes, one.size}, (struct text){other.bytes, other.size})) {
        assert(has_copied);
        check_digest(other);
    }
    check_digest(one);
    buffer_fini(&one);
    buffer_fini(&other);
}

static void take_snapshot(void)
{
    struct mailraft_buffer bytes = snapshot_of(0);
    struct mailraft_error err;

    has_copied = true;
    assert(machines[1].restore(machines[1].context, bytes.bytes, bytes.size, true, true, &err));
    if (bytes.size > SNAPSHOT_CODEC_HEAD_BYTES + 2 * 27)
        fuzz_reach(copied);
    buffer_fini(&bytes);
}

/* ---- Answers ---- */

/* The answers of the other operations are only for sessions. The first operation decides. */
static bool is_plain(enum store_op op)
{
    return op != STORE_LITERAL && op != STORE_VERSIONS && op != STORE_STATE && op != STORE_AWAIT && op != STORE_PEEK &&
           op != STORE_GET_USERS && op != STORE_SET_USERS && op != STORE_CHECK_LEASES && op != STORE_GET_INDEX &&
           op != STORE_CHANGE_USER && op != STORE_DELETE_USERS && op != STORE_GET_SETTINGS &&
           op != STORE_DECLARE_SETTINGS && op != STORE_DECLARE_POLICIES && op != STORE_CHOOSE_VICTIMS &&
           op != STORE_TIME_OUT && op != STORE_READ_SETTINGS;
}

static bool runs_no_script(enum store_op op)
{
    return op != STORE_EVAL && op != STORE_EVAL_RO && op != STORE_EVALSHA && op != STORE_EVALSHA_RO &&
           op != STORE_FCALL && op != STORE_FCALL_RO && op != STORE_FUNCTION_LOAD && op != STORE_FUNCTION_RESTORE;
}

static bool all_ops(struct store_contents contents, bool (*passes)(enum store_op op))
{
    struct text *words = memory_new((contents.arguments_max + 1) * sizeof *words);
    bool all = true;

    for (size_t i = 0, count; i < contents.ops; i++)
        all &= passes(store_contents_take_op(&contents, words, &count));
    memory_free(words);
    return all;
}

static void check_bulletin(struct text bytes)
{
    struct bulletin bulletin;

    assert(bulletin_read(&bulletin, bytes));
    for (struct user_record record; bulletin.rest.size > 0;)
        assert(bulletin_take(&bulletin, &record));
}

static void check_answer(const struct mailraft_buffer *answer, bool plain)
{
    struct text rest = {answer->bytes, answer->size};

    if (plain && stale_answer_take(&rest)) {
        fuzz_reach(stale);
        if (rest.size > 0)
            check_bulletin(rest);
        return;
    }
    assert(answer->size > 0 || !plain);
    if (plain)
        assert(replies_count(answer->bytes, answer->size) == 1);
    if (answer->size > 4 && memcmp(answer->bytes, "-OOM", 4) == 0)
        fuzz_reach(full);
    else if (answer->size > 0 && answer->bytes[0] == '-')
        fuzz_reach(failed);
    else
        fuzz_reach(replied);
}

static void read_news(struct mailraft_buffer *news)
{
    struct report report;

    for (struct text row = {news->bytes, news->size}; news_take(&row, &report);)
        if (report.kind == REPORT_WAKE) {
            fuzz_reach(woken);
        } else if (report.kind == REPORT_SUBSCRIBED) {
            fuzz_reach(subscribed);
        } else if (report.kind == REPORT_USERS) {
            fuzz_reach(announced);
            check_bulletin(report.body);
        }
    buffer_fini(news);
}

/* ---- Entries ---- */

/* Applies an entry to both stores. plain: the answer is a reply, or there is none. */
static void apply(const void *command, size_t size, bool plain)
{
    struct mailraft_standing standings[2];
    struct mailraft_error err;
    struct mailraft_buffer reply = {.bytes = NULL}, news = {.bytes = NULL};
    struct mailraft_entry entry = {.index = ++index_now,
                                   .time_us = time_us,
                                   .wall_offset_us = wall_offset_us,
                                   .command = command,
                                   .size = size,
                                   .feature_level = FEATURE_HIGHEST,
                                   .reply = &reply,
                                   .news = &news};
    const struct mailraft_entry *list = &entry;

    bool known = machines[0].apply(machines[0].context, &list, 1, &standings[0], &err);
    read_news(&news);
    entry.reply = entry.news = NULL;
    assert(machines[1].apply(machines[1].context, &list, 1, &standings[1], &err) == known);
    if (!known) { /* a node would stop. Here, both stores go on without the entry */
        assert(reply.size == 0);
        fuzz_reach(unknown);
        return;
    }
    if (command != NULL)
        check_answer(&reply, plain);
    assert(standings[0].digest == standings[1].digest);
    assert(standings[0].memory_bytes == standings[1].memory_bytes);
    if (standings[0].deadline_us > time_us && standings[1].deadline_us > time_us) /* each store has its own waste */
        assert(standings[0].deadline_us == standings[1].deadline_us);
    deadline_us = standings[0].deadline_us;
    if (command == NULL && standings[0].memory_bytes < memory_bytes)
        fuzz_reach(expired);
    memory_bytes = standings[0].memory_bytes;
    digest = standings[0].digest;
    buffer_fini(&reply);
}

/* Returns false if the command was postponed. */
static bool try_once(const struct mailraft_buffer *command, struct mailraft_buffer *answer)
{
    static const _Atomic bool cancelled = false;
    const struct mailraft_trial trial = {time_us, wall_offset_us, MAILRAFT_ROOM_ENOUGH, EFFECTS_MAX, &cancelled};

    buffer_clear(&effects);
    machines[0].trial_begin(machines[0].context, &trial);
    enum mailraft_verdict verdict = machines[0].trial_run(machines[0].context, command->bytes, command->size, answer);
    machines[0].trial_end(machines[0].context, &effects);
    return verdict != MAILRAFT_POSTPONED;
}

static void try_command(const struct mailraft_buffer *command, bool plain)
{
    struct mailraft_buffer answer = {.bytes = NULL};

    assert(try_once(command, &answer) || try_once(command, &answer));
    assert(effects.size <= EFFECTS_MAX);
    check_answer(&answer, plain);
    buffer_fini(&answer);
}

static void apply_effects(struct mailraft_buffer *command)
{
    struct store_contents contents;

    if (command->size == 0)
        return;
    fuzz_reach(tried);
    assert(store_contents_read(&contents, command->bytes, command->size, true));
    apply(command->bytes, command->size, false);
    buffer_fini(command);
}

/* Handles a request. If it is valid, it is logged. */
static void ask(const struct mailraft_buffer *request, bool plain)
{
    struct mailraft_buffer command = {.bytes = NULL};
    struct mailraft_proposal proposal = {.request = request->bytes,
                                         .size = request->size,
                                         .time_us = time_us,
                                         .wall_offset_us = wall_offset_us,
                                         .memory_bytes = memory_bytes,
                                         .memory_bytes_max = MEMORY_MAX,
                                         .feature_level = FEATURE_HIGHEST,
                                         .random = "random bits, of which these are"};

    if (machines[0].prepare(machines[0].context, &proposal, &command)) {
        struct store_contents contents;
        assert(store_contents_read(&contents, command.bytes, command.size, true));
        fuzz_reach(logged);
        if (contents.flags & STORE_TRANSACTION)
            fuzz_reach(transacted);
        if (contents.script == 0)
            apply(command.bytes, command.size, plain);
        else if (all_ops(contents, runs_no_script))
            try_command(&command, plain);
    } else {
        check_answer(&command, true);
    }
    buffer_fini(&command);
}

static void read_state(const struct mailraft_buffer *query, bool plain)
{
    struct mailraft_buffer reply = {.bytes = NULL};

    machines[0].read(machines[0].context, query->bytes, query->size, time_us, &reply);
    check_answer(&reply, plain);
    buffer_fini(&reply);
}

/* ---- Reading the input ---- */

static struct text take_word(struct fuzz_input *input)
{
    size_t size = (size_t)fuzz_take(input, 1);
    const uint8_t *bytes = fuzz_take_bytes(input, &size);

    return (struct text){bytes, size};
}

/* Larger numbers also stand for operations, so that every byte has a meaning. */
static enum store_op take_op(struct fuzz_input *input, struct store_request *request)
{
    struct text words[WORDS_MAX];
    enum store_op op = (enum store_op)(1 + fuzz_take(input, 1) % STORE_OP_LAST);
    size_t counts = (size_t)fuzz_take(input, 1), count = counts % (WORDS_MAX + 1);

    request->database = (unsigned)counts / (WORDS_MAX + 1);
    for (size_t i = 0; i < count; i++)
        words[i] = take_word(input);
    store_request_op(request, op, words, count);
    return op;
}

/* If there are users, a request without a stamp would never get to its operations. */
static void take_stamp(struct fuzz_input *input, bool is_given, struct mailraft_buffer *request)
{
    struct user_stamp stamp = {.version = STAMP_UNCHECKED};

    if (is_given) {
        stamp.version = fuzz_take(input, 1);
        stamp.name = take_word(input);
    }
    if (is_given || known_users_version(store_users(stores[0])) > 0)
        store_request_stamp(request, stamp);
}

/* *plain: whether the answer is a reply. */
static struct mailraft_buffer take_request(struct fuzz_input *input, bool *plain)
{
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct store_request request;
    unsigned given = (unsigned)fuzz_take(input, 1), flags = given & (STORE_RESP3 | STORE_TRANSACTION);
    size_t counts = (size_t)fuzz_take(input, 1), watches = counts % 4, ops = 1 + counts / 16 % OPS_MAX;

    *plain = true;
    store_request_begin(&request, &bytes, flags);
    for (size_t i = 0; (flags & STORE_TRANSACTION) != 0 && i < watches; i++) {
        uint64_t version = fuzz_take(input, 8);
        store_request_watch(&request, take_word(input), version);
    }
    store_request_ops(&request);
    for (size_t i = 0; i < ((flags & STORE_TRANSACTION) != 0 ? ops : 1); i++)
        *plain &= is_plain(take_op(input, &request));
    take_stamp(input, (given & STORE_STAMPED) != 0, &bytes);
    return bytes;
}

static struct mailraft_buffer take_raw(struct fuzz_input *input)
{
    size_t size = (size_t)fuzz_take(input, 2);
    const uint8_t *bytes = fuzz_take_bytes(input, &size);

    return (struct mailraft_buffer){fuzz_copy(bytes, size), size, size};
}

/* Returns whether the answer is a reply, if the request is valid. */
static bool raw_is_plain(const struct mailraft_buffer *request, bool settled)
{
    struct store_contents contents;

    if (!store_contents_read(&contents, request->bytes, request->size, settled))
        return true;
    return all_ops(contents, is_plain);
}

/* An entry also limits the size of the data. Here, the limit is reduced to the memory of this machine. The effects
 * of a trial run without a limit and at their own time, so they are applied only if a trial has made them. */
static void apply_raw(struct mailraft_buffer *command)
{
    struct store_contents contents;

    if (command->size >= 9 && bytes_get_u64(command->bytes + 1) > MEMORY_MAX)
        bytes_put_u64(command->bytes + 1, MEMORY_MAX);
    if (!store_contents_read(&contents, command->bytes, command->size, true))
        fuzz_reach(malformed);
    else if ((contents.flags & STORE_TRIED) != 0)
        return;
    apply(command->bytes, command->size, raw_is_plain(command, true));
}

static void pass_time(struct fuzz_input *input)
{
    int64_t span_us = (int64_t)(fuzz_take(input, 5)), limit_us = INT64_MAX / 64;

    wall_offset_us = (int64_t)fuzz_take(input, 8) % limit_us;
    time_us = time_us < INT64_MAX - 1 - span_us ? time_us + span_us : time_us;
    apply(NULL, 0, true);
}

static void do_next(struct fuzz_input *input)
{
    enum deed deed = (enum deed)(fuzz_take(input, 1) % DEEDS);
    struct mailraft_buffer bytes = {.bytes = NULL}, earlier_effects = effects;
    bool plain;

    effects = (struct mailraft_buffer){.bytes = NULL};
    switch (deed) {
    case ASK:
        bytes = take_request(input, &plain);
        ask(&bytes, plain);
        break;
    case READ:
        bytes = take_request(input, &plain);
        read_state(&bytes, plain);
        break;
    case ASK_RAW:
        bytes = take_raw(input);
        ask(&bytes, raw_is_plain(&bytes, false));
        break;
    case LOGGED_RAW:
        bytes = take_raw(input);
        apply_raw(&bytes);
        break;
    case READ_RAW:
        bytes = take_raw(input);
        read_state(&bytes, raw_is_plain(&bytes, false));
        break;
    case PASS_TIME:
        pass_time(input);
        break;
    case TAKE_SNAPSHOT:
    case DEEDS:
        if (!has_copied)
            take_snapshot();
        break;
    }
    buffer_fini(&bytes);
    apply_effects(&earlier_effects);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fuzz_input input = {bytes, size};

    fuzz_seam_reset();
    for (int i = 0; i < 2; i++) {
        stores[i] = store_new(MEMORY_MAX, FEATURE_HIGHEST);
        machines[i] = store_machine(stores[i]);
    }
    store_enable_scripts(stores[0], &(struct script_settings){.timeouts = SCRIPT_TIMEOUTS_ALL(1000000)});
    index_now = 0;
    time_us = INT64_C(1800000000000000);
    wall_offset_us = 0;
    memory_bytes = 0;
    digest = 0;
    has_copied = false;
    deadline_us = MAILRAFT_NO_DEADLINE;
    while (input.left > 0)
        do_next(&input);
    apply_effects(&effects);
    while (deadline_us <= time_us) /* each entry frees a portion */
        apply(NULL, 0, true);
    check_same_state();
    store_free(stores[0]);
    store_free(stores[1]);
    return 0;
}
