#include "redis/queue/outcomes.h"
#include "sim/checks/twin.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "data/tidy.h"
#include "redis/commands/commands.h"
#include "sim/cable.h"
#include "store/feature.h"
#include "store/operations.h"
#include "store/request.h"
#include "store/scripts/error_policy.h"
#include "store/scripts/transcript.h"
#include "store/users/user_bulletin.h"

#define TOO_MUCH      "-ERR the request goes through too many keys or elements"
#define TOO_MUCH_EXEC "-EXECABORT Transaction discarded because of: too much work"

#define ARGUMENTS_MAX 256 /* of any operation; a registration of subscriptions has the most */

enum stage { BEFORE_ENTRY, AT_ENTRY, BEHIND_ENTRY }; /* the effects of a trial come before their entry's time */

/* An entry, a query, or a command in a trial. */
struct act {
    raft_index index; /* its place, with the next two; 0: it has none, because its trial has not held so far */
    enum stage stage;
    size_t number;
    raft_index noted_index; /* twin_index() when it was noted */
    struct moment seen;     /* for an entry, its own index and time */
    int64_t assumed_us;     /* its trial had no effects, and assumed an entry of this time; otherwise 0 */
    int64_t wall_offset_us;
    uint32_t feature_level; /* only for an entry */
    uint64_t limit;         /* for the memory */
    bool is_query;
    bool has_effects; /* its trial has ended with effects, so only their entry gives it a place */
    bool is_refused;  /* by a trial, so it never gets a place */
    uint64_t hash;    /* of the request; 0: the twin does not follow it, and the next three are empty */
    char *request, *answer;
    size_t request_size;
    char *evicted; /* the reports of an entry that has evicted keys; otherwise NULL */
    size_t evicted_size;
};

/* An answer that a client has got from a trial whose entry no node had applied yet. */
struct claim {
    struct claim *earlier;
    uint64_t hash;
    raft_index since;
    raft_index until; /* the last committed entry at that time */
    size_t count;     /* of the acts at that time */
    char *answer;     /* belongs to an act */
};

struct twin {
    struct claim *claims;
    struct act *acts; /* in the order in which they were noted, until the replay */
    size_t count, room;
    raft_index index;
    size_t memory_bytes;                   /* of the real store after that entry */
    uint8_t secret[KEYSPACE_SECRET_BYTES]; /* the first one in the log */
};

/* ---- Requests ---- */

uint64_t twin_hash(uint64_t hash, enum store_op op, const struct text *arguments, size_t count)
{
    hash = 31 * hash + op;
    for (size_t i = 0; i < count; i++)
        hash = 31 * hash + bytes_checksum(arguments[i].bytes, arguments[i].size);
    return hash;
}

static void skip_watches(struct store_contents *contents)
{
    uint64_t version;

    for (size_t i = 0; i < contents->watches; i++)
        store_contents_take_watch(contents, &version);
}

/* Returns the hash of a request, or 0 if the twin does not follow it. */
static uint64_t hash_request(struct store_contents contents)
{
    struct text arguments[TWIN_WORDS_MAX];
    uint64_t hash = 0;
    bool is_followed = false;

    if (contents.arguments_max > TWIN_WORDS_MAX || (contents.flags & STORE_TRIED) != 0)
        return 0;
    skip_watches(&contents);
    for (size_t i = 0, count; i < contents.ops; i++) {
        enum store_op op = store_contents_take_op(&contents, arguments, &count);

        hash = twin_hash(hash, op, arguments, count);
        is_followed = is_followed || op == STORE_DECLARE_SCRIPT_ERRORS ||
                      (op == STORE_SAVE_SETTINGS && text_u64(arguments[0], NODE_MEMBER_ID) != 0);
        for (size_t j = 0; j < count; j++)
            is_followed = is_followed || text_begins(arguments[j], TWIN_PREFIX);
    }
    return is_followed ? hash : 0;
}

/* ---- Noting ---- */

static char *copy_of(const void *bytes, size_t size)
{
    char *copy = calloc(1, size + 1);

    assert(copy != NULL && size > 0);
    return memcpy(copy, bytes, size);
}

static void add_act(struct twin *twin, struct act act, struct text request, const struct mailraft_buffer *answer)
{
    struct store_contents contents;

    if (request.size > 0 && store_contents_read(&contents, request.bytes, request.size, !act.is_query)) {
        act.hash = hash_request(contents);
        act.limit = contents.settled.limit;
    }
    if (act.hash != 0 && stale_answer_take(&(struct text){answer->bytes, answer->size}))
        act.hash = 0; /* it was not executed, and its node sends it again */
    if (act.hash != 0) {
        struct mailraft_buffer for_client = *answer;

        transcript_take(&for_client);
        act.request = copy_of(request.bytes, request.size);
        act.request_size = request.size;
        act.answer = copy_of(for_client.bytes, for_client.size);
    }
    if (twin->count == twin->room) {
        twin->room = 2 * twin->room + 256;
        typeof(twin->acts) grown = realloc(twin->acts, twin->room * sizeof *grown);
        assert(grown != NULL);
        twin->acts = grown;
    }
    act.number = twin->count;
    act.noted_index = twin->index;
    twin->acts[twin->count++] = act;
}

/* Gives the commands of a trial their place. Returns the highest memory limit among them. */
static uint64_t place_trial(struct twin *twin, struct moment seen, raft_index index, enum stage stage,
                            int64_t assumed_us)
{
    uint64_t limit = 0;

    for (size_t i = twin->count; i > 0 && twin->acts[i - 1].noted_index + 1 >= seen.index; i--) {
        struct act *act = &twin->acts[i - 1];

        if (act->index != 0 || act->is_refused || act->seen.index != seen.index || act->seen.time_us != seen.time_us)
            continue;
        if (act->has_effects && stage == BEHIND_ENTRY) /* two trials see the same moment if the time stands still */
            continue;
        act->index = index;
        act->stage = stage;
        act->assumed_us = assumed_us;
        limit = act->limit > limit ? act->limit : limit;
    }
    return limit;
}

static void check_growth(const struct twin *twin, size_t memory_bytes, uint64_t limit)
{
    if (memory_bytes > twin->memory_bytes && memory_bytes > limit)
        sim_fail("entry %" PRIu64 " grows the data to %zu bytes, although at most %" PRIu64 " are allowed", twin->index,
                 memory_bytes, limit);
}

/* Blocked clients and subscribers get room even in a full store. So do users, settings, and an element that is given
 * back. */
static bool is_spared(const struct mailraft_entry *entry, struct store_contents contents)
{
    struct text news = {entry->news->bytes, entry->news->size}, arguments[ARGUMENTS_MAX];
    size_t count;

    for (struct report report; news_take(&news, &report);)
        if (report.kind == REPORT_WAKE || report.kind == REPORT_USERS)
            return true;
    if ((contents.flags & STORE_TRANSACTION) != 0)
        return false;
    assert(contents.arguments_max <= ARGUMENTS_MAX);
    enum store_op op = store_contents_take_op(&contents, arguments, &count);

    return op == STORE_AWAIT || op == STORE_ATTEND || op == STORE_TIME_OUT || op == STORE_REGISTER ||
           op == STORE_END_LEASE || op == STORE_DECLARE_REDELIVERY || op == STORE_DECLARE_SCRIPT_ERRORS ||
           op == STORE_SAVE_SETTINGS;
}

static bool take_eviction(struct text *news, struct text *name)
{
    for (struct report report; news_take(news, &report);) {
        if (report.kind == REPORT_CHANGED && report.body.bytes[0] == 0 && report.body.bytes[1] == KEY_EVICTED) {
            *name = report.subject;
            return true;
        }
    }
    return false;
}

void twin_note_entry(struct twin *twin, const struct mailraft_entry *entry, size_t memory_bytes)
{
    struct act act = {.index = entry->index,
                      .stage = AT_ENTRY,
                      .seen = {entry->index, entry->time_us},
                      .wall_offset_us = entry->wall_offset_us,
                      .feature_level = entry->feature_level};
    struct store_contents contents;

    if (take_eviction(&(struct text){entry->news->bytes, entry->news->size}, &(struct text){NULL, 0})) {
        act.evicted = copy_of(entry->news->bytes, entry->news->size);
        act.evicted_size = entry->news->size;
    }
    twin->index = entry->index;
    add_act(twin, act, (struct text){entry->command, entry->size}, entry->reply);
    if (entry->command != NULL && store_contents_read(&contents, entry->command, entry->size, true)) {
        if (bytes_are_zero(twin->secret, sizeof twin->secret))
            memcpy(twin->secret, contents.settled.secret, sizeof twin->secret);
        bool is_tried = (contents.flags & STORE_TRIED) != 0;
        bool has_reserve = is_tried || contents.ops > 1 || !contents.grows;
        uint64_t limit = contents.settled.limit;

        if (is_tried)
            limit =
                entry->reply->size == 0 ? place_trial(twin, contents.tried.moment, entry->index, BEFORE_ENTRY, 0) : 0;
        if (the_sim->evictions == NULL && !is_spared(entry, contents))
            check_growth(twin, memory_bytes, has_reserve ? store_with_reserve(limit) : limit);
    }
    twin->memory_bytes = memory_bytes;
}

void twin_note_query(struct twin *twin, struct moment seen, struct text query, const struct mailraft_buffer *answer)
{
    add_act(twin, (struct act){.index = seen.index, .stage = BEHIND_ENTRY, .seen = seen, .is_query = true}, query,
            answer);
}

void twin_note_tried(struct twin *twin, struct moment seen, int64_t wall_offset_us, struct text command,
                     const struct mailraft_buffer *answer)
{
    add_act(twin, (struct act){.seen = seen, .wall_offset_us = wall_offset_us}, command, answer);
}

void twin_note_refused(struct twin *twin, struct text command, const struct mailraft_buffer *answer)
{
    struct text error = {answer->bytes, answer->size};

    if (the_sim->work_max != 0 && (text_begins(error, TOO_MUCH) || text_begins(error, TOO_MUCH_EXEC)))
        add_act(twin, (struct act){.is_refused = true}, command, answer);
}

void twin_note_unloggable(struct twin *twin, struct text command)
{
    struct mailraft_buffer error = {.bytes = NULL};

    reply_put_error(&error, OUTCOMES_UNLOGGABLE);
    add_act(twin, (struct act){.is_refused = true}, command, &error);
    buffer_fini(&error);
}

void twin_note_effects(struct twin *twin, struct moment seen)
{
    for (size_t i = twin->count; i > 0 && twin->acts[i - 1].noted_index + 1 >= seen.index; i--) {
        struct act *act = &twin->acts[i - 1];

        act->has_effects |= act->index == 0 && act->seen.index == seen.index && act->seen.time_us == seen.time_us;
    }
}

void twin_note_no_effects(struct twin *twin, struct moment seen, int64_t assumed_us)
{
    place_trial(twin, seen, seen.index, BEHIND_ENTRY, assumed_us);
}

raft_index twin_index(const struct twin *twin)
{
    return twin->index;
}

/* Finds a request with a claim's answer, at a place within its bounds. may_lack_place: or without a place so far. */
static const struct act *find_answer(const struct twin *twin, const struct claim *claim, struct text answer,
                                     bool may_lack_place)
{
    for (size_t i = claim->count; i > 0 && twin->acts[i - 1].noted_index >= claim->since; i--) {
        const struct act *act = &twin->acts[i - 1];
        bool is_in_time = act->index != 0 ? act->index >= claim->since && act->index <= claim->until : may_lack_place;

        if (act->hash == claim->hash && (act->is_refused || is_in_time) && text_equals(text_from(act->answer), answer))
            return act;
    }
    return NULL;
}

bool twin_has_answer(struct twin *twin, uint64_t hash, raft_index since, struct text answer)
{
    struct claim now = {twin->claims, hash, since, the_sim->chosen_count, twin->count, NULL};

    if (find_answer(twin, &now, answer, false) != NULL)
        return true;
    const struct act *tried = find_answer(twin, &now, answer, true);

    if (tried == NULL)
        return false;
    struct claim *claim = malloc(sizeof *claim);

    assert(claim != NULL);
    *claim = now;
    claim->answer = tried->answer;
    twin->claims = claim;
    return true;
}

static void check_claims(const struct twin *twin)
{
    for (const struct claim *claim = twin->claims; claim != NULL; claim = claim->earlier)
        if (find_answer(twin, claim, text_from(claim->answer), false) == NULL)
            sim_fail("a node gives an answer that its request had at no place from entry %" PRIu64 " on: %.*s",
                     claim->since, (int)strcspn(claim->answer, "\r"), claim->answer);
}

/* ---- Replaying ---- */

struct replay {
    struct databases *databases;
    const struct act *entry; /* the last one */
    bool is_ahead;           /* keys expire by the time of the present query */
    const struct act *act;
    uint32_t feature_level; /* under which the act got its answer */
    const char *rest;       /* of the act's answer; it is not compared yet */
    uint64_t worked;        /* by the act so far, without its scripts */
    bool must_be_whole;     /* the act is a transaction, of which a limit must not refuse a part */
    bool has_no_replies;    /* the commands that run belong to a script that has raised an error */
    struct mailraft_buffer out;
};

static void flatten(char *text, size_t size, struct text from)
{
    snprintf(text, size, "%.*s", QUOTED(from));
    for (char *end; (end = strpbrk(text, "\r\n")) != NULL;)
        *end = ' ';
}

/* Takes the next part of the real answer. what: the command that gives this part. */
static void expect(struct replay *replay, const char *what, struct text wanted)
{
    char real[200], own[200];

    if (strlen(replay->rest) >= wanted.size && memcmp(replay->rest, wanted.bytes, wanted.size) == 0) {
        replay->rest += wanted.size;
        return;
    }
    flatten(real, sizeof real, text_from(replay->rest));
    flatten(own, sizeof own, wanted);
    sim_fail("an answer does not fit its %s: %s %s entry %" PRIu64 " gives \"%s\", but the twin \"%s\"",
             replay->is_ahead ? "time" : "place in the log", what, replay->act->stage == BEHIND_ENTRY ? "behind" : "in",
             replay->act->index, real, own);
}

static void expect_array(struct replay *replay, const char *what, size_t count)
{
    char head[24];

    snprintf(head, sizeof head, "*%zu\r\n", count);
    expect(replay, what, text_from(head));
}

static bool is_refusal(const struct replay *replay, enum store_op op)
{
    const char *answer = replay->rest;

    if (cable_begins(answer, TOO_MUCH))
        return the_sim->work_max != 0 && (store_op_is_read(op) || answer == replay->act->answer);
    if (replay->must_be_whole && (cable_begins(answer, "-OOM ") || cable_begins(answer, "-MISCONF ")))
        sim_fail("a limit refuses only a part of the transaction at entry %" PRIu64, replay->act->index);
    if (cable_begins(answer, "-OOM "))
        return !store_op_is_read(op) && the_sim->memory_bytes_max != 0;
    if (cable_begins(answer, "-MISCONF "))
        return !store_op_is_read(op);
    return cable_begins(answer, "-ERR this command or database needs feature level ");
}

static void run_op(struct replay *replay, enum store_op op, const struct text *arguments, size_t count, bool by_script)
{
    const struct act *act = replay->act;
    struct store_call call = {.databases = replay->databases,
                              .keyspace = databases_at(replay->databases, 0),
                              .arguments = arguments,
                              .count = count,
                              .out = &replay->out,
                              .awaited = true,
                              .answer_bytes_max = SIZE_MAX / 2,
                              .worked = by_script ? 0 : replay->worked,
                              .work_max = the_sim->work_max != 0 ? the_sim->work_max : WORK_MAX,
                              .index = act->index,
                              .time_us = act->seen.time_us,
                              .wall_offset_us = (act->is_query ? replay->entry : act)->wall_offset_us,
                              .feature_level = replay->feature_level,
                              .limit = UINT64_MAX};

    if (is_refusal(replay, op)) {
        replay->rest += cable_replies_size(replay->rest, 1);
        return;
    }
    buffer_clear(&replay->out);
    store_run(op, &call);
    if (call.is_overworked)
        sim_fail("%s in entry %" PRIu64 " is too much work, but its request is not refused", call.name, act->index);
    if (!by_script)
        replay->worked = call.worked;
    if (replay->has_no_replies)
        return;
    /* The twin follows declarations only to learn script_errors. Their answers also depend on the settings of memory,
     * which it does not have. The scenarios of the suite `settings` check those. */
    if (op == STORE_SAVE_SETTINGS) {
        replay->rest += cable_replies_size(replay->rest, 1);
        return;
    }
    struct text own = {replay->out.bytes, replay->out.size};

    if (by_script && text_begins(own, "*-1")) /* Lua has only one kind of null */
        own = text_from("$-1\r\n");
    expect(replay, call.name, own);
}

static size_t count_words(struct text number)
{
    assert(number.size == 1);
    return (size_t)(number.bytes[0] - '0');
}

/* The effects that the commands of a script have had so far. */
struct script_run {
    bool has_changed; /* one has certainly changed data */
    bool is_refused;  /* a limit has refused one, and the script has not begun to make room since */
};

/* Returns whether a consumer has found nothing, in a run with a memory limit. The twin has no limit, so it then creates
 * that consumer, which a full store does not (xconsumer_note_attempt). */
static bool may_lack_consumer(const struct replay *replay, enum store_op op)
{
    return the_sim->memory_bytes_max != 0 &&
           ((op == STORE_XAUTOCLAIM && cable_begins(replay->rest, "*3\r\n$3\r\n0-0\r\n*0\r\n*0\r\n")) ||
            (op == STORE_XREADGROUP && cable_begins(replay->rest, "$-1\r\n")));
}

/* Runs one command of a script, and notes whether it was refused or has changed data. A removal of expired keys does
 * not count, because the real store may have removed them earlier. */
static void run_in_script(struct replay *replay, struct script_run *run, const struct text *words, size_t count)
{
    enum store_op op = command_of(words, count, &replay->out)->op;
    bool is_certain = replay->rest[0] != '-' && !keyspace_has_expired(databases_at(replay->databases, 0)) &&
                      !may_lack_consumer(replay, op);
    uint64_t digest = databases_digest(replay->databases);

    if (cable_begins(replay->rest, "-OOM ") || cable_begins(replay->rest, "-MISCONF "))
        run->is_refused = true;
    else if (!run->has_changed && !store_op_is_read(op) && (!STORE_OPERATIONS[op].grows || store_op_moves(op)))
        run->is_refused = false;
    run_op(replay, op, words + 1, count - 1, true);
    run->has_changed |= is_certain && databases_digest(replay->databases) != digest;
}

/* Does what TWIN_SCRIPT does. arguments: the script, the number of keys, its key, its mode, and its commands. */
static void run_script(struct replay *replay, const struct text *arguments, size_t count)
{
    const struct text *first = arguments + 4, *end = arguments + count;
    struct script_run run = {.has_changed = false};
    size_t commands = 0;

    if (text_equals_string(arguments[3], "fail")) {
        replay->has_no_replies = cable_begins(replay->rest, "-UNDONE on purpose") &&
                                 replay->feature_level >= FEATURE_SCRIPT_ERRORS &&
                                 error_policy_load(replay->databases, replay->feature_level) == SCRIPT_ERRORS_KEEP;
        for (const struct text *at = first; replay->has_no_replies && at < end; at += 1 + count_words(*at))
            run_op(replay, command_of(at + 1, count_words(*at), &replay->out)->op, at + 2, count_words(*at) - 1, true);
        replay->has_no_replies = false;
        expect(replay, "a script", text_from("-UNDONE "));
        replay->rest = strchr(replay->rest, '\n') + 1;
        return;
    }
    if (text_equals_string(arguments[3], "absent") &&
        keyspace_find(databases_at(replay->databases, 0), arguments[2]) != NULL) {
        expect(replay, "a script", text_from(":0\r\n"));
        return;
    }
    for (const struct text *at = first; at < end; at += 1 + count_words(*at))
        commands++;
    expect_array(replay, "a script", commands);
    for (const struct text *at = first; at < end; at += 1 + count_words(*at))
        run_in_script(replay, &run, at + 1, count_words(*at));
    if (run.is_refused && run.has_changed)
        sim_fail("a limit refuses only a part of the script at entry %" PRIu64, replay->act->index);
}

/* Returns the level of the last entry that an act has seen. The level may rise between a trial and its entry. */
static uint32_t level_seen(const struct replay *replay)
{
    const struct act *entry = replay->entry;

    assert(entry != NULL);
    while (entry->stage != AT_ENTRY || entry->index > replay->act->seen.index)
        entry--;
    return entry->feature_level;
}

static void run_request(struct replay *replay)
{
    const struct act *act = replay->act;
    struct text arguments[TWIN_WORDS_MAX];
    struct store_contents contents;

    store_contents_read(&contents, act->request, act->request_size, !act->is_query);
    replay->feature_level = level_seen(replay);
    databases_set_long_hashes(replay->databases, replay->feature_level >= FEATURE_LONG_HASHES);
    replay->rest = act->answer;
    replay->worked = 0;
    bool is_atomic = !act->is_query;

    replay->must_be_whole = is_atomic && (contents.flags & STORE_TRANSACTION) != 0;
    if (the_sim->work_max != 0 && cable_begins(act->answer, TOO_MUCH_EXEC))
        return;
    if (the_sim->memory_bytes_max != 0 && (contents.grows || is_atomic) && cable_begins(act->answer, "-OOM "))
        return;
    if (is_atomic && contents.needs_trial && cable_begins(act->answer, "-MISCONF "))
        return;
    if ((contents.flags & STORE_TRANSACTION) != 0)
        expect_array(replay, "EXEC", contents.ops);
    for (size_t i = 0, count; i < contents.ops; i++) {
        enum store_op op = store_contents_take_op(&contents, arguments, &count);

        if (store_op_is_script(op))
            run_script(replay, arguments, count);
        else
            run_op(replay, op, arguments, count, false);
    }
}

/* Checks that a query has found nothing whose time had come. */
static void run_ahead(struct replay *replay)
{
    struct moment moment = databases_moment(replay->databases);

    replay->is_ahead = true;
    databases_set_moment(replay->databases, (struct moment){moment.index, replay->act->seen.time_us});
    run_request(replay);
    databases_set_moment(replay->databases, moment);
    replay->is_ahead = false;
}

static void remove_evicted(struct replay *replay)
{
    struct text news = {(const uint8_t *)replay->act->evicted, replay->act->evicted_size};

    for (struct text name; take_eviction(&news, &name);)
        keyspace_remove(databases_at(replay->databases, 0), name);
}

static int compare_places(const void *left, const void *right)
{
    const struct act *a = left, *b = right;

    if (a->index != b->index)
        return a->index < b->index ? -1 : 1;
    return a->stage != b->stage ? (int)a->stage - (int)b->stage : (a->number > b->number) - (a->number < b->number);
}

/* Returns whether an act rests on an assumed entry that was never committed. entry: the last one before the act. */
static bool is_unfounded(const struct act *act, const struct act *entry)
{
    return act->assumed_us != 0 &&
           (entry == NULL || entry->index != act->index || entry->seen.time_us != act->assumed_us);
}

void twin_replay(struct twin *twin)
{
    struct replay replay = {.databases = databases_new()};
    size_t replayed = 0;

    check_claims(twin);
    databases_set_secret(replay.databases, twin->secret);
    qsort(twin->acts, twin->count, sizeof *twin->acts, compare_places);
    for (const struct act *act = twin->acts; act < twin->acts + twin->count; act++) {
        if (act->index == 0 || is_unfounded(act, replay.entry))
            continue;
        if (act->stage != BEHIND_ENTRY)
            databases_set_moment(replay.databases, (struct moment){act->index, act->seen.time_us});
        if (act->stage == AT_ENTRY) {
            databases_tidy(replay.databases, 4096);
            replay.entry = act;
        }
        replay.act = act;
        if (act->hash != 0)
            run_request(&replay);
        if (act->hash != 0 && act->is_query)
            run_ahead(&replay);
        remove_evicted(&replay);
        /* Fields that are gone would otherwise count for the size at which a hash is hashed. */
        if (act->stage == AT_ENTRY)
            databases_tidy_fields(replay.databases, 4096);
        replayed += act->hash != 0;
    }
    sim_trace(the_sim, "the twin agrees with %zu answers", replayed);
    buffer_fini(&replay.out);
    databases_free(replay.databases);
}

/* ---- The whole ---- */

struct twin *twin_new(void)
{
    struct twin *twin = calloc(1, sizeof *twin);

    assert(twin != NULL);
    return twin;
}

void twin_free(struct twin *twin)
{
    if (twin == NULL)
        return;
    for (size_t i = 0; i < twin->count; i++) {
        free(twin->acts[i].request);
        free(twin->acts[i].answer);
        free(twin->acts[i].evicted);
    }
    for (struct claim *claim; (claim = twin->claims) != NULL; free(claim))
        twin->claims = claim->earlier;
    free(twin->acts);
    free(twin);
}
