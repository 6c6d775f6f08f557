#include "sim/clients/users.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "lua/interpreter.h"
#include "sim/cable.h"
#include "sim/faults/shortage.h"
#include "sim/clients/speech.h"

#define AWAITED_MAX  150 /* replies that one client can wait for, when it reads every key, ... */
#define AWAITED_BUSY 30  /* ... and when it makes random calls */
#define GROUPS_OPEN  3
#define BATCH_MAX    4      /* calls that a client makes at once */
#define RETRY_US_MAX 100000 /* longest time before it opens another cable */
#define LONG_TEXT    60     /* values of this length are not appended to any more */
#define SPAN_US_MIN  5000
#define SPAN_US_MAX  300000
#define UNLOGGABLE   "ERR the script's answer is too large for the log"
#define LEVEL_ERROR  "ERR this command or database needs feature level "

/* KEYS are the key of a deed and the other key of its group. ARGV is the deed's command. */
enum script_kind {
    PASS_ON,
    SEE_ALL,
    FAIL,
    IF_OTHER_ODD,
    DELETE_IF_EQUAL,
    READ_AND_COUNT,
    READ_AND_APPEND,
    SCRIPT_COUNT
};
static const char *const SCRIPTS[SCRIPT_COUNT] = {
    [PASS_ON] = "return redis.pcall(unpack(ARGV))",
    [SEE_ALL] = "redis.call('DBSIZE') return redis.pcall(unpack(ARGV))", /* conflicts with every other entry */
    [FAIL] =
        "redis.pcall(unpack(ARGV)) redis.pcall('DEL', KEYS[2]) error({err = 'UNDONE on purpose', rollback = true})",
    [IF_OTHER_ODD] = "return (redis.call('GET', KEYS[2]) or '0'):byte(-1) % 2 == 1 and redis.pcall(unpack(ARGV))",
    [DELETE_IF_EQUAL] = "return redis.call('GET', KEYS[1]) == ARGV[3] and redis.pcall('DEL', KEYS[1])",
    [READ_AND_COUNT] = ("local v = redis.call('GET', KEYS[1]) or '0' "
                        "if tostring(tonumber(v)) ~= v then return redis.pcall(unpack(ARGV)) end "
                        "redis.call('SET', KEYS[1], v + 1, 'KEEPTTL') return v + 1"),
    [READ_AND_APPEND] = ("local v = (redis.call('GET', KEYS[1]) or '') .. ARGV[3] "
                         "redis.call('SET', KEYS[1], v, 'KEEPTTL') return #v"),
};

/* The request that the next reply belongs to. */
enum awaited_kind {
    AWAITED_ANSWER, /* a call */
    AWAITED_BEGUN,  /* MULTI or SELECT; always answered with OK */
    AWAITED_LOADED, /* SCRIPT LOAD or FUNCTION LOAD */
    AWAITED_QUEUED, /* a command in MULTI */
    AWAITED_END     /* EXEC, with the answers of a call */
};

struct awaited {
    enum awaited_kind kind;
    struct history_record *record;
    struct history_record *watch; /* for AWAITED_END: the WATCH before it; NULL: none */
};

struct user {
    struct event retry;    /* fires to open a cable */
    struct event patience; /* fires if the oldest reply takes too long */
    struct event caller;   /* fires for the next caller that shares the connection */
    struct users *users;
    unsigned number;
    raft_id only;        /* the only node that it connects to; NO_ONE: any node */
    struct cable *cable; /* NULL: none */
    raft_id node;        /* the other end of the present or last cable */
    int database;        /* selected over the present cable */
    struct mailraft_buffer output, input;
    struct awaited awaited[AWAITED_MAX]; /* oldest first */
    int awaited_count;
    struct history_record *last[USERS_GROUPS]; /* last call over this cable, by group */
};

struct users {
    struct sim *sim;
    struct history *history;
    int count, nodes;
    int64_t patience_us;
    bool little_memory;
    int64_t shared_gap_us; /* the longest pause between the callers of a shared connection; 0: none is shared */
    double script_share;   /* of all calls */
    struct known_script {
        char sha[SCRIPT_SHA_BYTES];
        bool loaded;      /* a client has got the answer to SCRIPT LOAD, so no client may ever get NOSCRIPT */
        char name[8];     /* of a library, and of its only function, which does what the script does */
        bool is_function; /* a client has got the answer to FUNCTION LOAD, so the function must always be found */
    } scripts[SCRIPT_COUNT];
    char last_words[SIM_KEYS_MAX][MODEL_WORD_MAX]; /* the last word that was chosen for each key */
    uint64_t words;                                /* number of written words; makes each word unique */
    bool too_long[SIM_KEYS_MAX];
    int groups[GROUPS_OPEN]; /* groups of keys that clients use now */
    int group_count;         /* groups that were ever used */
    struct watch_slots {
        unsigned last;
        uint64_t lost; /* slots of transactions with an unknown result, which are never used again; one bit each */
    } slots[USERS_GROUPS];
    struct users_unanswered unanswered;
    uint64_t served;
    struct user list[USERS_MAX];
    struct user readers[MEMBERS_MAX];
};

/* ---- Choosing calls ---- */

/* Makes a word that can be found again even if other words are appended to it. With scripts, no digits are appended
 * to a number, because Lua would round such a long one. */
static void draw_word(struct users *users, enum model_verb verb, char word[MODEL_WORD_MAX])
{
    uint64_t number = ++users->words;

    if (sim_chance(users->sim, 0.15) && (verb != MODEL_APPEND || users->script_share == 0))
        snprintf(word, MODEL_WORD_MAX, "%" PRIu64, number * 1000);
    else
        snprintf(word, MODEL_WORD_MAX, "<%" PRIu64 ">", number);
}

static enum model_verb draw_verb(struct sim *sim)
{
    static const enum model_verb USUAL[] = {MODEL_GET, MODEL_GET, MODEL_SET, MODEL_INCR};

    if (sim_flip_coin())
        return USUAL[sim_draw(sim, 0, (int64_t)(sizeof USUAL / sizeof *USUAL))];
    return (enum model_verb)sim_draw(sim, 0, MODEL_VERBS);
}

/* Chooses a group of keys. If it is full, replaces it by a new one. */
static int draw_group(struct users *users)
{
    int *group = &users->groups[sim_draw(users->sim, 0, GROUPS_OPEN)];

    if (history_is_full(users->history, *group) && users->group_count < USERS_GROUPS)
        *group = users->group_count++;
    return *group;
}

/* Chooses a command. The first key of a group is mostly a counter, the second mostly a text. */
static struct model_deed draw_deed(struct users *users, int group)
{
    struct sim *sim = users->sim;
    struct model_deed deed = {.verb = draw_verb(sim), .key = (int)sim_draw(sim, 0, MODEL_KEYS)};

    if (history_is_busy(users->history, group))
        deed.verb = MODEL_GET;
    if (deed.key == 0 && deed.verb != MODEL_GET && sim_chance(sim, 0.8))
        deed.verb = MODEL_INCR;
    else if (deed.key != 0 && deed.verb == MODEL_INCR && sim_chance(sim, 0.8))
        deed.verb = MODEL_APPEND;
    if (deed.verb == MODEL_APPEND && users->too_long[group * MODEL_KEYS + deed.key])
        deed.verb = MODEL_SET;
    if (deed.verb == MODEL_SET || deed.verb == MODEL_GETSET || deed.verb == MODEL_SETNX || deed.verb == MODEL_APPEND)
        draw_word(users, deed.verb, deed.word);
    if (deed.verb == MODEL_SET && sim_chance(sim, 0.3))
        deed.span_us = sim_draw(sim, SPAN_US_MIN, SPAN_US_MAX) / 1000 * 1000;
    deed.dated = deed.verb == MODEL_EXPIREAT || (deed.verb == MODEL_SET && deed.span_us == 0 && sim_chance(sim, 0.2));
    if (deed.word[0] != '\0')
        strcpy(users->last_words[group * MODEL_KEYS + deed.key], deed.word);
    return deed;
}

/* Chooses a command that writes a word. The group must not be busy. */
static struct model_deed draw_write(struct users *users, int group)
{
    struct model_deed deed = draw_deed(users, group);

    while (deed.word[0] == '\0')
        deed = draw_deed(users, group);
    return deed;
}

static bool draw_has_script(const struct users *users)
{
    return users->script_share > 0 && sim_chance(users->sim, users->script_share);
}

/* Chooses a script for a deed, and notes in the deed what the script adds to it. */
static enum script_kind draw_script(const struct users *users, int group, struct model_deed *deed)
{
    if (sim_chance(users->sim, 0.1)) {
        deed->fails = true;
        return FAIL;
    }
    if (deed->verb == MODEL_DEL) {
        deed->condition = MODEL_IF_EQUAL;
        strcpy(deed->expected, users->last_words[group * MODEL_KEYS + deed->key]);
        return DELETE_IF_EQUAL;
    }
    if (sim_chance(users->sim, 0.25)) {
        deed->condition = MODEL_IF_OTHER_ODD;
        return IF_OTHER_ODD;
    }
    if (sim_chance(users->sim, 0.3))
        return SEE_ALL;
    return deed->verb == MODEL_INCR ? READ_AND_COUNT : deed->verb == MODEL_APPEND ? READ_AND_APPEND : PASS_ON;
}

/* ---- Making calls ---- */

static void await(struct user *user, enum awaited_kind kind, struct history_record *record,
                  struct history_record *watch)
{
    assert(user->awaited_count < AWAITED_MAX);
    if (user->awaited_count == 0)
        event_schedule(user->users->sim, &user->patience, user->users->sim->now_us + user->users->patience_us);
    user->awaited[user->awaited_count++] = (struct awaited){kind, record, watch};
}

static struct history_record *begin_call(struct user *user, int group, enum model_call_kind kind)
{
    struct history_record *record =
        history_add(user->users->history, group, user->users->sim->now_us, user->last[group]);

    record->call.kind = kind;
    record->call.client = user->number;
    user->last[group] = record;
    return record;
}

/* Selects the database of a group of keys, for the calls that follow. */
static void select_for(struct user *user, int group)
{
    char number[12];

    if (user->database == group % SIM_DATABASES)
        return;
    user->database = group % SIM_DATABASES;
    snprintf(number, sizeof number, "%d", user->database);
    speech_put_words(&user->output, 2, "SELECT", number);
    await(user, AWAITED_BEGUN, NULL, NULL);
}

static void add_deed(struct user *user, struct history_record *record, struct model_deed deed, bool by_script)
{
    const char *eval = NULL, *script = NULL;

    if (by_script) {
        enum script_kind kind = draw_script(user->users, record->group, &deed);
        const struct known_script *known = &user->users->scripts[kind];
        bool by_sha = known->loaded && sim_chance(user->users->sim, 0.8);

        eval = by_sha ? "EVALSHA" : deed.verb < MODEL_CHANGING ? "EVAL_RO" : "EVAL";
        script = by_sha ? known->sha : SCRIPTS[kind];
        /* With a full memory, a function is refused even if it would only read. The model does not know that. */
        if (known->is_function && !user->users->little_memory && user->users->words % 2 == 1) {
            eval = "FCALL";
            script = known->name;
        }
        record->call.has_script = true;
    }
    record->call.deeds[record->call.deed_count++] = deed;
    speech_put_deed(&user->output, &deed, record->group, eval, script);
}

static void call_once(struct user *user, int group, struct model_deed deed, bool by_script)
{
    select_for(user, group);
    struct history_record *record = begin_call(user, group, MODEL_PLAIN);

    add_deed(user, record, deed, by_script);
    await(user, AWAITED_ANSWER, record, NULL);
}

static void read_key(struct user *user, int group, int key, bool by_script)
{
    call_once(user, group, (struct model_deed){.verb = MODEL_GET, .key = key}, by_script);
}

static void call_randomly(struct user *user, int group)
{
    struct model_deed deed = draw_deed(user->users, group);

    call_once(user, group, deed, draw_has_script(user->users));
}

/* Reads a key between two writes, so that the read is logged (redis/queue/pipeline.h). Its answer shows whether the
 * first write came before it. Random calls seldom show that, because they seldom use one key twice in a row. These
 * calls end a pipeline, because a node never repeats the write if a later write has been executed. */
static void write_and_read_back(struct user *user, int group)
{
    struct users *users = user->users;
    struct model_deed first = draw_write(users, group), second = draw_write(users, group);

    shortage_aim(user->node, first.word);
    call_once(user, group, first, false);
    read_key(user, group, first.key, false);
    call_once(user, group, second, draw_has_script(users));
}

static void load_script(struct user *user)
{
    int kind = (int)sim_draw(user->users->sim, 0, SCRIPT_COUNT);
    struct known_script *known = &user->users->scripts[kind];
    char code[512];

    snprintf(known->name, sizeof known->name, "f%c", '0' + kind);
    snprintf(code, sizeof code, "#!lua name=%s\nredis.register_function('%s', function(KEYS, ARGV) %s end)",
             known->name, known->name, SCRIPTS[kind]);
    if (user->users->words % 3 == 0)
        speech_put_words(&user->output, 4, "FUNCTION", "LOAD", "REPLACE", code);
    else
        speech_put_words(&user->output, 3, "SCRIPT", "LOAD", SCRIPTS[kind]);
    await(user, AWAITED_LOADED, NULL, NULL);
}

/* Returns a free slot. When a slot is used again, its last transaction has its answer, or its result will never be
 * known. */
static unsigned next_slot(struct users *users, int group)
{
    struct watch_slots *slots = &users->slots[group];

    do
        slots->last = (slots->last + 1) % MODEL_SLOTS;
    while ((slots->lost >> slots->last & 1) != 0);
    return slots->last;
}

static struct history_record *watch(struct user *user, int group)
{
    struct history_record *record = begin_call(user, group, MODEL_WATCH);

    record->call.watched = (unsigned)sim_draw(user->users->sim, 1, 1 << MODEL_KEYS);
    record->call.slot = next_slot(user->users, group);
    speech_put_watch(&user->output, &record->call, group);
    await(user, AWAITED_ANSWER, record, NULL);
    return record;
}

static void transact(struct user *user, int group)
{
    select_for(user, group);
    struct sim *sim = user->users->sim;
    bool watches = sim_flip_coin() && !history_is_busy(user->users->history, group);
    struct history_record *watched = watches ? watch(user, group) : NULL, *record;
    int64_t count = sim_draw(sim, 1, MODEL_DEEDS_MAX + 1);
    bool changes = false, has_script = draw_has_script(user->users);
    bool may_lack_room = user->users->little_memory || has_script; /* see users_expect_little_memory() */

    if (watched != NULL && sim_flip_coin()) /* clients usually read a key that they watch */
        read_key(user, group, 0, false);
    record = begin_call(user, group, MODEL_TRANSACTION);
    if (watched != NULL) {
        record->call.watched = watched->call.watched;
        record->call.slot = watched->call.slot;
        record->watch = watched;
    }
    speech_put_words(&user->output, 1, "MULTI");
    await(user, AWAITED_BEGUN, record, NULL);
    while (count-- > 0) {
        struct model_deed deed = draw_deed(user->users, group);

        if (may_lack_room && changes && deed.verb >= MODEL_CHANGING)
            deed = (struct model_deed){.verb = MODEL_GET, .key = deed.key};
        changes = changes || deed.verb >= MODEL_CHANGING;
        add_deed(user, record, deed, has_script && sim_flip_coin());
        await(user, AWAITED_QUEUED, record, NULL);
    }
    speech_put_words(&user->output, 1, "EXEC");
    await(user, AWAITED_END, record, watched);
}

static void send_all(struct user *user)
{
    sim_trace(user->users->sim, "client %u of node %d sends %zu bytes and waits for %d replies", user->number,
              user->node, user->output.size, user->awaited_count);
    cable_send(user->cable, user->output.bytes, user->output.size);
    buffer_clear(&user->output);
}

/* Returns whether the node leads, but another node already leads a later term. */
static bool is_deposed(const struct users *users, raft_id node)
{
    const struct sim *sim = users->sim;
    const struct ghost *ghost = &sim->machines[node - 1]->ghost;
    bool deposed = false;

    for (int i = 0; i < users->nodes; i++)
        deposed = deposed || (sim->machines[i]->ghost.leads && sim->machines[i]->ghost.term > ghost->term);
    return deposed && ghost->leads;
}

/* Reads all keys that clients use now. */
static void read_open_groups(struct user *user)
{
    bool by_script = draw_has_script(user->users);

    for (int i = 0; i < GROUPS_OPEN; i++)
        for (int key = 0; key < MODEL_KEYS; key++)
            read_key(user, user->users->groups[i], key, by_script);
}

/* Makes some calls. Clients only read from a deposed leader. It would not answer writes, and reads behind them would
 * have to wait, too. They read everything, because only what its successor has changed shows that an answer is old. */
static void call_for_some(struct user *user)
{
    struct sim *sim = user->users->sim;
    int64_t count = sim_flip_coin() ? 1 : sim_draw(sim, 1, BATCH_MAX + 1);

    if (is_deposed(user->users, user->node)) {
        if (user->awaited_count < AWAITED_BUSY)
            read_open_groups(user);
        count = 0;
    }
    while (count-- > 0 && user->awaited_count < AWAITED_BUSY) {
        int group = draw_group(user->users);

        if (count == 0 && sim_chance(sim, 0.1) && !history_is_busy(user->users->history, group))
            write_and_read_back(user, group);
        else if (sim_chance(sim, 0.25))
            transact(user, group);
        else if (draw_has_script(user->users) && sim_chance(sim, 0.05))
            load_script(user);
        else
            call_randomly(user, group);
    }
    send_all(user);
}

/* ---- Taking replies ---- */

static void note_length(struct users *users, const struct history_record *record, size_t i)
{
    const struct model_deed *deed = &record->call.deeds[i];
    const struct model_answer *answer = &record->call.answers[i];
    bool *too_long = &users->too_long[record->group * MODEL_KEYS + deed->key];

    if (deed->verb == MODEL_APPEND)
        *too_long = answer->number > LONG_TEXT;
    else if (deed->verb == MODEL_GET)
        *too_long = answer->text.size > LONG_TEXT;
}

/* The result of this call will never be known. */
static void lose_call(struct users *users, const struct history_record *record)
{
    history_lose(users->history, record);
    if (record->call.watched != 0)
        users->slots[record->group].lost |= (uint64_t)1 << record->call.slot;
}

/* Handles CLUSTERDOWN, MISCONF, UNCERTAIN, OOM for a whole call, and the refusal of a database that the cluster's
 * feature level does not allow yet. Returns false for all other replies. */
static bool take_no_answer(const struct user *user, struct history_record *record, const struct heard *reply)
{
    struct users *users = user->users;
    char error[MODEL_TEXT_MAX + 1];
    bool served = (users->little_memory && speech_says(reply, '-', "OOM ")) || speech_says(reply, '-', LEVEL_ERROR);
    bool is_read = record->call.kind == MODEL_PLAIN && record->call.deeds[0].verb < MODEL_CHANGING;

    snprintf(error, sizeof error, "%.*s", (int)reply->text.size, reply->text.bytes);
    if (reply->kind == '-')
        check_no_answer(user->node, record->call.called_us, error);
    if (served || speech_says(reply, '-', "CLUSTERDOWN ") ||
        ((speech_says(reply, '-', "MISCONF ") || speech_says(reply, '-', UNLOGGABLE)) && !is_read)) {
        users->served += served;
        users->unanswered.refused += !served;
        record->refused = true;
        history_end(users->history, record);
        return true;
    }
    if (!speech_says(reply, '-', "UNCERTAIN "))
        return false;
    users->unanswered.uncertain++;
    lose_call(users, record);
    if (is_read && !record->call.has_script) /* the node cannot know that a script only reads */
        sim_fail("a read is answered as uncertain");
    return true;
}

static void return_now(struct users *users, struct history_record *record)
{
    users->served++;
    record->call.returned_us = users->sim->now_us;
    history_end(users->history, record);
    for (size_t i = 0; i < record->call.deed_count; i++)
        note_length(users, record, i);
}

static void take_answer(const struct user *user, struct history_record *record, const struct heard *reply)
{
    if (take_no_answer(user, record, reply))
        return;
    if (record->call.kind == MODEL_WATCH && !speech_says(reply, '+', "OK"))
        sim_fail("WATCH is answered with %c%.*s", reply->kind, (int)reply->text.size, reply->text.bytes);
    if (record->call.kind == MODEL_PLAIN)
        record->call.answers[0] = speech_answer_of(reply);
    return_now(user->users, record);
}

static void take_loaded(struct users *users, const struct heard *reply)
{
    static const char *const ERRORS[] = {"CLUSTERDOWN ", "UNCERTAIN ", "MISCONF ", "OOM ", LEVEL_ERROR};

    for (int i = 0; i < SCRIPT_COUNT; i++)
        if (speech_says(reply, '$', users->scripts[i].sha)) {
            users->scripts[i].loaded = true;
            return;
        } else if (users->scripts[i].name[0] != '\0' && reply->text.size == 2 &&
                   speech_says(reply, '$', users->scripts[i].name)) {
            users->scripts[i].is_function = true;
            return;
        }
    for (size_t i = 0; i < sizeof ERRORS / sizeof *ERRORS; i++)
        if (speech_says(reply, '-', ERRORS[i]))
            return;
    sim_fail("SCRIPT LOAD or FUNCTION LOAD is answered with %c%.*s", reply->kind, (int)reply->text.size,
             reply->text.bytes);
}

/* Takes the reply to EXEC. Returns false if it is not complete yet. */
static bool take_end(struct user *user, const struct awaited *awaited, size_t *at, const struct heard *head)
{
    struct model_call *call = &awaited->record->call;

    call->watch_failed = awaited->watch != NULL && awaited->watch->refused;
    if (take_no_answer(user, awaited->record, head))
        return true;
    call->aborted = head->kind == '_';
    if (!call->aborted && (head->kind != '*' || head->number != (int64_t)call->deed_count))
        sim_fail("EXEC is answered with %c%" PRId64 "%.*s", head->kind, head->number, (int)head->text.size,
                 head->text.bytes);
    for (size_t i = 0; !call->aborted && i < call->deed_count; i++) {
        struct heard reply;

        if (!speech_take_reply(&user->input, at, &reply))
            return false;
        call->answers[i] = speech_answer_of(&reply);
    }
    return_now(user->users, awaited->record);
    return true;
}

/* Takes the next reply. Returns false if it is not complete yet. */
static bool take_next(struct user *user, size_t *at)
{
    const struct awaited *awaited = &user->awaited[0];
    size_t from = *at;
    struct heard reply;

    if (!speech_take_reply(&user->input, &from, &reply))
        return false;
    if (user->awaited_count == 0)
        sim_fail("a client got a reply without a request");
    switch (awaited->kind) {
    case AWAITED_ANSWER:
        take_answer(user, awaited->record, &reply);
        break;
    case AWAITED_LOADED:
        take_loaded(user->users, &reply);
        break;
    case AWAITED_BEGUN:
    case AWAITED_QUEUED:
        if (!speech_says(&reply, '+', awaited->kind == AWAITED_BEGUN ? "OK" : "QUEUED"))
            sim_fail("a command in MULTI is answered with %c%.*s", reply.kind, (int)reply.text.size, reply.text.bytes);
        break;
    case AWAITED_END:
        if (!take_end(user, awaited, &from, &reply))
            return false;
        break;
    }
    *at = from;
    return true;
}

static void forget_first(struct user *user)
{
    struct sim *sim = user->users->sim;

    user->awaited_count--;
    memmove(user->awaited, user->awaited + 1, (size_t)user->awaited_count * sizeof *user->awaited);
    event_cancel(sim, &user->patience);
    if (user->awaited_count > 0)
        event_schedule(sim, &user->patience, sim->now_us + user->users->patience_us);
}

static void hear(void *client, const uint8_t *bytes, size_t size)
{
    struct user *user = client;
    struct mailraft_buffer rest = {.bytes = NULL};
    size_t at = 0;

    mailraft_buffer_put(&user->input, bytes, size);
    while (take_next(user, &at))
        forget_first(user);
    sim_trace(user->users->sim, "client %u of node %d gets %zu bytes and waits for %d replies", user->number,
              user->node, size, user->awaited_count);
    mailraft_buffer_put(&rest, user->input.bytes + at, user->input.size - at);
    buffer_fini(&user->input);
    user->input = rest;
}

/* ---- Cables ---- */

static void lose(void *client)
{
    struct user *user = client;
    struct sim *sim = user->users->sim;

    user->cable = NULL;
    user->database = 0;
    user->users->unanswered.lost += user->awaited_count > 0;
    for (int i = 0; i < user->awaited_count; i++)
        if (user->awaited[i].kind == AWAITED_ANSWER || user->awaited[i].kind == AWAITED_END)
            lose_call(user->users, user->awaited[i].record);
    user->awaited_count = 0;
    buffer_clear(&user->input);
    memset(user->last, 0, sizeof user->last);
    event_cancel(sim, &user->patience);
    event_schedule(sim, &user->retry, sim->now_us + sim_draw(sim, 0, RETRY_US_MAX));
}

/* Often chooses a leader, because a deposed leader might give its clients old data. */
static raft_id draw_node(const struct users *users)
{
    struct sim *sim = users->sim;

    if (sim_chance(sim, 0.4))
        for (int i = 0; i < users->nodes; i++)
            if (sim->machines[i]->ghost.leads)
                return sim->machines[i]->id;
    return (raft_id)sim_draw(sim, 1, users->nodes + 1);
}

static void retry_fire(struct event *event)
{
    static const struct cable_calls CALLS = {hear, lose};
    struct user *user = (struct user *)event;
    struct users *users = user->users;

    user->node = user->only != NO_ONE ? user->only : draw_node(users);
    user->cable = cable_open(users->sim, user->node, &CALLS, user);
}

static void hang_up(struct user *user)
{
    cable_close(user->cable);
    lose(user);
}

static void patience_fire(struct event *event)
{
    struct user *user = (struct user *)((char *)event - offsetof(struct user, patience)); // NOLINT

    sim_trace(user->users->sim, "client %u of node %d gives up", user->number, user->node);
    user->users->unanswered.gave_up++;
    hang_up(user);
}

/* ---- All clients ---- */

static void caller_fire(struct event *event)
{
    struct user *user = (struct user *)((char *)event - offsetof(struct user, caller));
    struct sim *sim = user->users->sim;

    if (user->cable == NULL || user->awaited_count == 0)
        return;
    call_for_some(user);
    if (sim_chance(sim, 0.6))
        event_schedule(sim, event, sim->now_us + sim_draw(sim, 0, user->users->shared_gap_us));
}

static void user_init(struct user *user, struct users *users, unsigned number, raft_id only)
{
    *user = (struct user){.users = users, .number = number, .only = only};
    user->retry.fire = retry_fire;
    user->patience.fire = patience_fire;
    user->caller.fire = caller_fire;
    event_schedule(users->sim, &user->retry, sim_draw(users->sim, 0, RETRY_US_MAX));
}

struct users *users_new(struct sim *sim, int count, int nodes, int64_t patience_us)
{
    struct users *users = calloc(1, sizeof *users);

    assert(users != NULL && count <= USERS_MAX);
    *users = (struct users){.sim = sim, .count = count, .nodes = nodes, .patience_us = patience_us};
    users->history = history_new(USERS_GROUPS);
    users->group_count = GROUPS_OPEN;
    for (int i = 0; i < GROUPS_OPEN; i++)
        users->groups[i] = i;
    for (int i = 0; i < count; i++)
        user_init(&users->list[i], users, (unsigned)i, NO_ONE);
    return users;
}

static void user_fini(struct user *user)
{
    if (user->users == NULL)
        return;
    event_cancel(user->users->sim, &user->retry);
    event_cancel(user->users->sim, &user->caller);
    event_cancel(user->users->sim, &user->patience);
    if (user->cable != NULL)
        cable_close(user->cable);
    buffer_fini(&user->output);
    buffer_fini(&user->input);
}

void users_free(struct users *users)
{
    for (int i = 0; i < users->count; i++)
        user_fini(&users->list[i]);
    for (int i = 0; i < users->nodes; i++)
        user_fini(&users->readers[i]);
    history_free(users->history);
    free(users);
}

void users_expect_little_memory(struct users *users)
{
    users->little_memory = true;
}

void users_use_scripts(struct users *users)
{
    users->script_share = (double)sim_draw(users->sim, 2, 8) / 10;
    for (int i = 0; i < SCRIPT_COUNT; i++)
        interpreter_sha((struct text){(const uint8_t *)SCRIPTS[i], strlen(SCRIPTS[i])}, users->scripts[i].sha);
}

void users_share_connections(struct users *users, int64_t gap_us)
{
    users->shared_gap_us = gap_us;
}

void users_call(struct users *users)
{
    struct user *user = &users->list[sim_draw(users->sim, 0, users->count)];

    if (user->cable != NULL && (user->awaited_count == 0 || sim_chance(users->sim, 0.2)))
        call_for_some(user);
    if (users->shared_gap_us != 0 && sim_chance(users->sim, 0.3))
        event_schedule(users->sim, &user->caller, users->sim->now_us + sim_draw(users->sim, 0, users->shared_gap_us));
}

bool users_see_two_leaders(const struct users *users)
{
    for (raft_id node = 1; node <= users->nodes; node++)
        if (is_deposed(users, node))
            return true;
    return false;
}

void users_break(struct users *users)
{
    struct user *user = &users->list[sim_draw(users->sim, 0, users->count)];

    if (user->cable != NULL)
        hang_up(user);
}

static bool is_answered(const struct user *user)
{
    return user->awaited_count == 0;
}

bool users_are_answered(const struct users *users)
{
    bool answered = true;

    for (int i = 0; i < users->count; i++)
        answered = answered && is_answered(&users->list[i]);
    for (int i = 0; i < users->nodes; i++)
        answered = answered && is_answered(&users->readers[i]);
    return answered;
}

/* Returns the client that connects only to this node. Calls that it makes before its cable is open wait. */
static struct user *reader_of(struct users *users, int position)
{
    struct user *reader = &users->readers[position];

    if (reader->users == NULL)
        user_init(reader, users, USERS_MAX + (unsigned)position, users->sim->machines[position]->id);
    if (reader->cable == NULL) {
        event_cancel(users->sim, &reader->retry);
        retry_fire(&reader->retry);
    }
    return reader;
}

int users_call_all(struct users *users, const bool *left_out)
{
    int called = 0;

    for (int i = 0; i < users->nodes; i++) {
        struct user *reader;
        int group;

        if (left_out[i])
            continue;
        reader = reader_of(users, i);
        group = draw_group(users);
        call_randomly(reader, group);
        send_all(reader);
        called++;
    }
    return called;
}

void users_read_all(struct users *users, const bool *left_out)
{
    for (int i = 0; i < users->nodes; i++) {
        struct user *reader;

        if (left_out[i])
            continue;
        reader = reader_of(users, i);
        for (int key = 0; key < MODEL_KEYS * users->group_count; key++)
            read_key(reader, key / MODEL_KEYS, key % MODEL_KEYS, false);
        send_all(reader);
    }
}

struct users_unanswered users_unanswered(const struct users *users)
{
    return users->unanswered;
}

uint64_t users_served(const struct users *users)
{
    return users->served;
}

struct history *users_history(struct users *users)
{
    return users->history;
}
