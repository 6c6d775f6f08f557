/* Scenarios in which a limit on memory refuses one write of a script or transaction (store/atomicity.h). They try each
 * position of that write among other commands. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define COUNT(list) (sizeof(list) / sizeof *(list))
#define CAPACITY    1000000
#define LENGTH      3 /* the commands of a script or transaction */

static struct sim *sim;
static struct caller *caller;

static void begin(void)
{
    struct node_settings settings;
    sim = sim_new(1);
    sim_serve(sim, 5 * SECOND);
    sim_configure(&settings, 1, 1);
    settings.memory_bytes_max = CAPACITY;
    settings.segment_bytes = 1024 * 1024;
    sim_add_node(sim, &settings);
    served_settle(sim);
    caller = caller_open(sim, 1);
}

static void end(void)
{
    caller_close(caller);
    sim_free(sim);
}

TestSuite(limits, .init = begin, .fini = end, .timeout = 120);

/* Returns the answer to the last command that was sent. The others must succeed. */
static const char *last_answer(void)
{
    while (caller_waits(caller) > 1) {
        const char *answer = caller_wait(caller);
        cr_assert_neq(answer[0], '-', "%s", answer);
    }
    return caller_wait(caller);
}

static bool is_refusal(const char *answer)
{
    return strncmp(answer, "-OOM ", 5) == 0;
}

/* ---- Scripts that catch the error ---- */

enum step { READ, PUBLISH, FAIL, DELETE_NOTHING, COUNT_UP, DELETE, TAKE_JOB, EXCEED, STEP_COUNT };

/* The first argument is the size of the write that exceeds the limit. The others are of enum step. */
#define CATCHING_SCRIPT                                                                                                \
    "local steps = {[0] = {'GET', 'n'}, {'PUBLISH', 'news', 1}, {'INCR', 'jobs'}, {'DEL', 'none'}, {'INCR', 'n'}, "    \
    "{'DEL', 'old'}, {'RPOPLPUSH', 'jobs', 'taken'}, {'SETRANGE', 'large', ARGV[1], 'x'}} "                            \
    "for i = 2, #ARGV do redis.pcall(unpack(steps[tonumber(ARGV[i])])) end return 'done'"

/* Returns the state that the steps change, and restores it. */
#define RESTORING_SCRIPT                                                                                               \
    "local state = {redis.call('INCRBY', 'n', 0), redis.call('EXISTS', 'old'), redis.call('LLEN', 'taken'), "          \
    "redis.call('EXISTS', 'large')} redis.call('DEL', 'jobs', 'taken') redis.call('MSET', 'n', 0, 'old', 1) "          \
    "redis.call('RPUSH', 'jobs', 1, 2, 3) return state"

struct script_result {
    bool is_refused;
    int count, olds, taken;
};

/* Returns the result that scripts.md promises for these steps. */
static struct script_result predict(const enum step steps[LENGTH], bool is_in_transaction)
{
    static const struct script_result REFUSED = {.is_refused = true, .olds = 1};
    struct script_result result = {.olds = 1};
    bool has_changed = false, has_caught = false;
    for (int i = 0; i < LENGTH; i++) {
        bool makes_room = steps[i] == DELETE || steps[i] == TAKE_JOB;
        if (steps[i] == EXCEED && is_in_transaction)
            return REFUSED;
        has_caught |= steps[i] == EXCEED;
        if (makes_room && !has_changed)
            has_caught = false; /* the script may go on */
        has_changed |= makes_room || steps[i] == COUNT_UP;
        result.count += steps[i] == COUNT_UP;
        result.olds &= steps[i] != DELETE;
        result.taken += steps[i] == TAKE_JOB;
    }
    return has_caught && has_changed ? REFUSED : result;
}

static void check_script(const enum step steps[LENGTH], bool is_in_transaction, int large_bytes)
{
    struct script_result result = predict(steps, is_in_transaction);
    char name[50], state[50];
    snprintf(name, sizeof name, "steps %d %d %d%s", steps[0], steps[1], steps[2],
             is_in_transaction ? " in a transaction" : "");
    if (is_in_transaction)
        caller_say(caller, "MULTI");
    caller_say(caller, "EVAL \"" CATCHING_SCRIPT "\" 0 %d %d %d %d", large_bytes, steps[0], steps[1], steps[2]);
    if (is_in_transaction)
        caller_say(caller, "EXEC");
    const char *answer = last_answer();
    if (result.is_refused)
        cr_assert(is_refusal(answer), "a limit leaves half of a script (%s): %s", name, answer);
    else
        cr_assert_not_null(strstr(answer, "done"), "a script may not go on (%s): %s", name, answer);
    snprintf(state, sizeof state, "[%d, %d, %d, 0]", result.count, result.olds, result.taken);
    answer = caller_ask(caller, "EVAL \"" RESTORING_SCRIPT "\" 0");
    cr_assert_str_eq(answer, state, "a script has the wrong effect (%s): %s", name, answer);
}

/* Tries all scripts in which at least one step exceeds the limit. */
static void check_all_scripts(int large_bytes)
{
    cr_assert_str_eq(caller_ask(caller, "EVAL \"" RESTORING_SCRIPT "\" 0"), "[0, 0, 0, 0]");
    for (int number = 0; number < STEP_COUNT * STEP_COUNT * STEP_COUNT; number++) {
        const enum step steps[LENGTH] = {(enum step)(number % STEP_COUNT),
                                         (enum step)(number / STEP_COUNT % STEP_COUNT),
                                         (enum step)(number / STEP_COUNT / STEP_COUNT)};
        if (steps[0] != EXCEED && steps[1] != EXCEED && steps[2] != EXCEED)
            continue;
        check_script(steps, false, large_bytes);
        check_script(steps, true, large_bytes);
    }
}

Test(limits, a_script_that_catches_the_error_of_a_full_memory_runs_whole_or_makes_room)
{
    cr_assert_str_eq(caller_ask(caller, "SETRANGE filler 979999 x"), "980000");
    check_all_scripts(CAPACITY / 2);
}

Test(limits, a_script_that_catches_the_error_of_a_full_cache_runs_whole_or_makes_room)
{
    cr_assert_str_eq(caller_ask(caller, "CONFIG SET cache-databases 1=5000:noeviction"), "OK");
    cr_assert_str_eq(caller_ask(caller, "SELECT 1"), "OK");
    check_all_scripts(10000);
}

Test(limits, a_script_that_catches_the_error_of_a_short_member_runs_whole_or_makes_room)
{
    sim_machine(sim, 1)->life->headroom.bytes = 20000;
    sim_run_us(sim, SECOND);
    check_all_scripts(CAPACITY / 2);
}

/* ---- Transactions across databases ---- */

#define DATABASES   5 /* the first has no budget, and the last has a large one */
#define BUDGETS     "1=1000 2=1000:volatile-lru 3=1000:noeviction 4=100000"
#define LARGE_BYTES 1400
#define ROOMY       (DATABASES - 1)
#define CACHED_KEYS 5
#define UNTOUCHED   "[OK, 6, OK, 5, OK, 5, OK, 5, OK, 5]"

/* Each of these can never fit into a small cache. */
static const struct large_write {
    const char *command;
    enum { WITH_VALUE, WITH_DATABASE, AS_IT_IS } form; /* what follows the command */
} LARGE_WRITES[] = {
    {"SET new", WITH_VALUE},           {"APPEND cached0", WITH_VALUE},
    {"MSET small 1 new", WITH_VALUE},  {"RPUSH new", WITH_VALUE},
    {"HSET new field", WITH_VALUE},    {"ZADD new 1", WITH_VALUE},
    {"XADD new * field", WITH_VALUE},  {"EVAL \"return redis.call('SET', 'new', ARGV[1])\" 0", WITH_VALUE},
    {"MOVE large", WITH_DATABASE},     {"COPY large new DB", WITH_DATABASE},
    {"SETRANGE new 5000 x", AS_IT_IS}, {"SETBIT new 40000 1", AS_IT_IS},
};

static void fill_databases(void)
{
    caller_say(caller, "CONFIG SET cache-databases \"" BUDGETS "\"");
    caller_say(caller, "SETRANGE large 5000 x");
    for (int database = 0; database < DATABASES; database++) {
        caller_say(caller, "SELECT %d", database);
        for (int i = 0; i < CACHED_KEYS; i++)
            caller_say(caller, "SET cached%d 1 EX 1000", i);
    }
    cr_assert_str_eq(last_answer(), "OK");
}

static const char *count_keys(void)
{
    sim_run_us(sim, 10 * MS); /* the leader may choose victims meanwhile */
    caller_say(caller, "MULTI");
    for (int database = 0; database < DATABASES; database++) {
        caller_say(caller, "SELECT %d", database);
        caller_say(caller, "DBSIZE");
    }
    caller_say(caller, "EXEC");
    return last_answer();
}

static void say_large(const struct large_write *write, int database)
{
    caller_say(caller, "SELECT %d", write->form == WITH_DATABASE ? 0 : database);
    if (write->form == WITH_VALUE)
        caller_say(caller, "%s %0*d", write->command, LARGE_BYTES, 0);
    else if (write->form == WITH_DATABASE)
        caller_say(caller, "%s %d", write->command, database);
    else
        caller_say(caller, "%s", write->command);
}

/* Sends a transaction with the large write at a position, and small ones in another database around it. */
static const char *ask_around(const struct large_write *write, int database, int position, int other)
{
    caller_say(caller, "MULTI");
    for (int i = 0; i < LENGTH; i++) {
        if (i == position) {
            say_large(write, database);
        } else {
            caller_say(caller, "SELECT %d", other);
            caller_say(caller, "SET added%d 1", i);
        }
    }
    caller_say(caller, "EXEC");
    return last_answer();
}

static void check_never_fits(const struct large_write *write, int database)
{
    for (int other = 0; other < DATABASES; other++)
        for (int position = 0; position < LENGTH; position++) {
            bool is_refused = is_refusal(ask_around(write, database, position, other));
            const char *counts = count_keys();
            cr_assert(is_refused && strcmp(counts, UNTOUCHED) == 0,
                      "a transaction that can never fit has an effect: %s for database %d, at position %d among "
                      "writes to database %d, leaves %s",
                      write->command, database, position, other, counts);
        }
}

Test(limits, a_transaction_that_can_never_fit_into_one_of_its_caches_has_no_effect_and_evicts_nothing)
{
    fill_databases();
    for (size_t i = 0; i < COUNT(LARGE_WRITES); i++)
        for (int database = 1; database < ROOMY; database++)
            check_never_fits(&LARGE_WRITES[i], database);
    for (size_t i = 0; i < COUNT(LARGE_WRITES); i++) {
        const char *answer = ask_around(&LARGE_WRITES[i], ROOMY, 1, 0);
        cr_assert(answer[0] == '[' && strstr(answer, "OOM") == NULL, "%s: %s", LARGE_WRITES[i].command, answer);
    }
}

Test(limits, a_transaction_that_can_never_fit_into_the_memory_has_no_effect_and_evicts_nothing)
{
    static const struct large_write TOO_LARGE = {"SETRANGE new 2000000 x", AS_IT_IS};
    fill_databases();
    caller_ask(caller, "SELECT 0");
    cr_assert_str_eq(caller_ask(caller, "CONFIG SET maxmemory-policy allkeys-lru"), "OK");
    for (int database = 0; database < DATABASES; database++)
        check_never_fits(&TOO_LARGE, database);
}

/* ---- Large collections ---- */

/* These are changed in place while the memory is sure to suffice (store_open_in_place). */
Test(limits, a_refused_command_leaves_a_large_collection_as_it_was)
{
    enum { AT_ONCE = 10, STOCK = 600 };
    static const struct {
        const char *add, *count;
        int words; /* of one element */
    } TYPES[] = {{"SADD", "SCARD", 1}, {"ZADD", "ZCARD", 2}, {"HSET", "HLEN", 2}};
    for (size_t type = 0; type < COUNT(TYPES); type++) {
        caller_ask(caller, "FLUSHALL");
        cr_assert_not(is_refusal(caller_ask(caller, "SETRANGE ballast %d x", CAPACITY * 3 / 4)));
        int count = 0;
        for (;; count += AT_ONCE) {
            char elements[AT_ONCE * 2 * 12] = "", *at = elements;
            for (int i = 0; i < AT_ONCE * TYPES[type].words; i++)
                at += sprintf(at, " %d.5", count + i / TYPES[type].words);
            if (is_refusal(caller_ask(caller, "%s large%s", TYPES[type].add, elements)))
                break;
        }
        cr_assert_gt(count, STOCK);
        cr_assert_eq(atoi(caller_ask(caller, "%s large", TYPES[type].count)), count,
                     "a refused %s has changed its collection", TYPES[type].add);
    }
}
