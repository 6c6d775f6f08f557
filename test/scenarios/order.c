/* Scenarios in which one connection sends a long pipeline, while the leader refuses, drops and repeats its trials.
 *
 * Each write appends its number to one list, and each request answers with the length of that list. So the list shows
 * the order in which the writes were executed, and an answer shows which writes its request has seen. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define REQUESTS 80
#define SEEDS    12

/* The script reads the key of the rival, whose writes then force the leader to repeat the trial. */
#define PUSH(Rest) "EVAL \"redis.call('GET', 'rival') local n = redis.call('RPUSH', 'list', ARGV[1]) " Rest "\" 0"

static const struct kind {
    const char *command; /* the number of the request follows */
    bool writes;
    bool is_transaction;
    const char *error; /* a part of the error that refuses it; NULL: none does */
} KINDS[] = {
    {"RPUSH list", true, false, NULL},
    {"RPUSH list", true, false, NULL},
    {"RPUSH list", true, true, NULL},
    {PUSH("return n"), true, false, NULL},
    {PUSH("return n"), true, false, NULL},
    {PUSH("return n"), true, true, NULL},
    {"LLEN list", false, false, NULL},
    {"EVAL \"return redis.call('LLEN', 'list')\" 0", false, false, NULL},
    {PUSH("error({err = 'ERR on purpose', rollback = true})"), true, false, "on purpose"},
    {PUSH("redis.call('SET', 'large', string.rep('x', 9000))"), true, false, "too large"},
    {PUSH("return {n, string.rep('x', 9000)}"), true, false, "too large"}, /* only if the answer must be logged */
    {PUSH("redis.pcall('SETRANGE', 'large', 9e5, 'x')"), true, true, "-OOM"},
};

enum trouble {
    CONFLICTS,   /* trials are repeated */
    BACKLOG,     /* scripts are so slow that the leader drops those that wait */
    TIMEOUTS,    /* the leader pauses, at times for longer than the client's node waits */
    LOST_LINKS,  /* requests and answers are lost */
    NEW_USERS,   /* requests come back as stale */
    NEW_LEADERS, /* the leader hands over, or dies */
};

enum fate { REFUSED, EXECUTED, UNKNOWN };

static struct request_note {
    const struct kind *kind;
    enum fate fate;
    long length; /* its answer, if it was executed */
} notes[REQUESTS];

static struct sim *sim;
static raft_id node;
static struct caller *caller, *rival; /* both at that node */
static int sent, answered;
static int executed, dropped, unknown, failed; /* requests of all seeds */
static int conflicts, troubles; /* how often a trial was being repeated, and how often trouble hit waiting requests */
static int64_t resume_us;       /* of a paused leader */

/* ---- The pipeline ---- */

static void send_next(void)
{
    const struct kind *kind = &KINDS[sim_draw(sim, 0, sizeof KINDS / sizeof *KINDS)];
    notes[sent] = (struct request_note){.kind = kind, .fate = REFUSED};
    if (kind->is_transaction)
        caller_say(caller, "MULTI");
    if (kind->writes)
        caller_say(caller, "%s %d", kind->command, sent);
    else
        caller_say(caller, "%s", kind->command);
    if (kind->is_transaction)
        caller_say(caller, "EXEC");
    sent++;
}

static void take_answer(const char *answer)
{
    if (strcmp(answer, "OK") == 0 || strcmp(answer, "QUEUED") == 0)
        return;
    struct request_note *note = &notes[answered++];
    dropped += strstr(answer, "has dropped the script") != NULL;
    unknown += is_uncertain(answer);
    if (is_uncertain(answer) || is_clusterdown(answer)) {
        note->fate = is_uncertain(answer) ? UNKNOWN : REFUSED;
    } else if (note->kind->error == NULL || strstr(answer, note->kind->error) == NULL) {
        answer += answer[0] == '[';
        cr_assert(isdigit((unsigned char)answer[0]), "%s gets %s", note->kind->command, answer);
        note->fate = EXECUTED;
        note->length = strtol(answer, NULL, 10);
        executed++;
    } else {
        failed++;
    }
}

/* ---- Trouble ---- */

static void replace_leader(raft_id leader)
{
    if (leader != node && sim_flip_coin()) {
        sim_kill(sim, leader);
        sim_restart(sim, leader);
    } else {
        sim_order(sim, leader, &(struct admin){ADMIN_TRANSFER, ADMIN_NEW, 0, 0, 0});
    }
}

static void pause_others(bool pauses)
{
    for (raft_id id = 1; id <= 3; id++)
        if (id != node)
            (pauses ? sim_pause : sim_resume)(sim, id);
    resume_us = pauses ? sim->now_us + sim_draw(sim, 0, 2 * sim->client_timeout_us) : 0;
}

static void make_trouble(enum trouble trouble)
{
    raft_id leader = sim_leader(sim);
    for (const char *answer; (answer = caller_take(rival)) != NULL;)
        cr_assert(strcmp(answer, "OK") == 0 || trouble == TIMEOUTS, "the rival gets %s", answer);
    if (caller_waits(rival) == 0 && sim_flip_coin())
        caller_say(rival, trouble == NEW_USERS ? "ACL SETUSER default resetchannels &%d" : "SET rival %d", sent);
    if (resume_us != 0 && sim->now_us >= resume_us)
        pause_others(false);
    conflicts += leader != NO_ONE && sim_server(sim, leader)->trials.conflicts > 0;
    if (leader == NO_ONE || resume_us != 0 || sent == REQUESTS || !sim_chance(sim, 0.05))
        return;
    troubles += caller_waits(caller) > 0 && (trouble != LOST_LINKS || leader != node);
    if (trouble == TIMEOUTS)
        pause_others(true);
    if (trouble == LOST_LINKS && leader != node)
        sim_break_channel(sim, leader, node, CHANNEL_CLIENTS);
    if (trouble == NEW_LEADERS)
        replace_leader(leader);
}

/* ---- The rules ---- */

/* Finds the place of each request in the list, from 1 on. 0: it is not in the list. */
static void read_places(long places[REQUESTS])
{
    const char *list = caller_ask(caller, "LRANGE list 0 -1");
    cr_assert_eq(list[0], '[', "%s", list);
    for (long place = 1; (list = strchr(list, '"')) != NULL; place++) {
        char *end;
        long number = strtol(list + 1, &end, 10);
        cr_assert_eq(places[number], 0, "request %ld was executed twice", number);
        places[number] = place;
        list = end + 1;
    }
}

/* A write with an unknown fate may come late (consistency.md), so it takes no part in the order. */
static void check_order(uint64_t seed)
{
    long places[REQUESTS] = {0}, seen = 0;
    read_places(places);
    for (int i = 0; i < REQUESTS; i++) {
        const struct request_note *note = &notes[i];
        if (note->fate == REFUSED)
            cr_assert_eq(places[i], 0, "seed %d: request %d has failed, but was executed", (int)seed, i);
        if (note->fate != EXECUTED)
            continue;
        cr_assert_geq(note->length, seen + note->kind->writes, "seed %d: request %d has overtaken an earlier one",
                      (int)seed, i);
        if (note->kind->writes)
            cr_assert_eq(places[i], note->length, "seed %d: request %d is not where its answer says", (int)seed, i);
        seen = note->length;
    }
}

static void begin(uint64_t seed, enum trouble trouble)
{
    sim = served_cluster_patient(seed, 3, trouble == TIMEOUTS ? 100 * MS : 5 * SECOND);
    node = seed % 3 == 0 ? sim_leader(sim) : sim_leader(sim) % 3 + 1;
    caller = caller_open(sim, node);
    rival = caller_open(sim, node);
    cr_assert_str_eq(caller_ask(caller, "CONFIG SET maxmemory 100000"), "OK");
    for (int i = 0; i < 30; i++) /* a new session has only few requests in flight */
        cr_assert_str_eq(caller_ask(caller, "LLEN list"), "0");
    sent = answered = 0;
    if (trouble == BACKLOG) {
        sim_server(sim, sim_leader(sim))->settings.machine_stall_us = 10 * MS;
        sim->script_us = 4 * MS;
    }
}

static void send_pipelines(enum trouble trouble)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed, trouble);
        while (answered < REQUESTS) {
            cr_assert(!caller_is_lost(caller) && sim->now_us < 100 * (int64_t)SECOND, "an answer never comes");
            for (int64_t burst = sim_draw(sim, -20, 10); burst > 0 && sent < REQUESTS && resume_us == 0; burst--)
                send_next();
            make_trouble(trouble);
            sim_run_us(sim, sim_draw_us(sim, 2 * MS));
            while (caller_has_answer(caller))
                take_answer(caller_take(caller));
        }
        pause_others(false);
        sim_run_us(sim, SECOND);
        check_order(seed);
        caller_close(caller);
        caller_close(rival);
        sim_free(sim);
    }
    cr_assert(executed > SEEDS * REQUESTS / 4 && failed > SEEDS, "%d were executed, and %d failed", executed, failed);
    cr_assert(trouble == NEW_USERS || conflicts > 0, "no trial was repeated");
    cr_assert_gt(troubles, SEEDS / 2);
}

TestSuite(order, .timeout = 120);

Test(order, holds_while_trials_are_refused_and_repeated)
{
    send_pipelines(CONFLICTS);
    cr_assert_eq(unknown, 0);
}

Test(order, holds_while_the_leader_drops_scripts_that_have_waited_too_long)
{
    send_pipelines(BACKLOG);
    cr_assert_gt(dropped, 0);
}

Test(order, holds_while_requests_time_out)
{
    send_pipelines(TIMEOUTS);
    cr_assert_gt(unknown, 0);
}

Test(order, holds_while_answers_are_lost)
{
    send_pipelines(LOST_LINKS);
    cr_assert_eq(unknown, 0);
}

Test(order, holds_while_the_user_changes)
{
    send_pipelines(NEW_USERS);
    cr_assert_eq(unknown, 0);
}

Test(order, holds_through_changes_of_leader)
{
    send_pipelines(NEW_LEADERS);
    cr_assert_eq(unknown, 0);
}
