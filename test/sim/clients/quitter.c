#include "sim/clients/quitter.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "redis/queue/abandoned.h"

#define ATTEMPTS_MAX   200
#define OUTAGE_TRIES   4 /* attempts that quitter_outlast_outage() abandons */
#define TIMEOUT_US_MAX 700000
#define PROMISE_US     2000000
#define CONNECT_US     2000
#define MARK           "late:" /* followed by the attempt's number and that of the write, as in "late:12:1" */
#define SCRIPT         "EVAL \"return redis.call('SET', KEYS[1], ARGV[1])\" 1"

enum form { FORM_PIPELINE, FORM_TRANSACTION, FORM_SCRIPTS, FORM_COUNT };

struct attempt {
    struct event timeout;
    struct cable *cable; /* NULL: closed by either end */
    enum form form;
    int64_t began_us;
    int64_t closed_us; /* when the client gave up; 0: it has not */
    bool is_over;      /* it has all replies, or has given up */
    char replies[512];
};

struct quitter {
    struct attempt attempts[ATTEMPTS_MAX];
    int count;
};

struct quitter *quitter_new(void)
{
    struct quitter *quitter = calloc(1, sizeof *quitter);

    assert(quitter != NULL);
    return quitter;
}

/* ---- One attempt ---- */

static void end(struct attempt *attempt)
{
    event_cancel(the_sim, &attempt->timeout);
    if (attempt->cable != NULL)
        cable_close(attempt->cable);
    attempt->cable = NULL;
    attempt->is_over = true;
}

static void hear(void *client, const uint8_t *bytes, size_t size)
{
    struct attempt *attempt = client;
    size_t used = strlen(attempt->replies);

    assert(used + size < sizeof attempt->replies);
    memcpy(attempt->replies + used, bytes, size);
    if (attempt->closed_us == 0 && strstr(attempt->replies, ABANDONED_REASON) != NULL)
        sim_fail("a write was dropped although its client is still connected");
    if (cable_replies_size(attempt->replies, attempt->form == FORM_TRANSACTION ? 4 : 2) > 0)
        end(attempt);
}

static void lose(void *client)
{
    struct attempt *attempt = client;

    attempt->cable = NULL;
    end(attempt);
}

static void time_out(struct event *event)
{
    struct attempt *attempt = (struct attempt *)event;

    attempt->closed_us = the_sim->now_us;
    attempt->is_over = true;
    if (sim_chance(the_sim, 0.8))
        cable_leave(attempt->cable, false);
    else
        end(attempt);
}

static struct attempt *connect_to(struct quitter *quitter, raft_id node)
{
    static const struct cable_calls CALLS = {hear, lose};
    struct attempt *attempt = &quitter->attempts[quitter->count++];

    attempt->timeout.fire = time_out;
    attempt->cable = cable_open(the_sim, node, &CALLS, attempt);
    return attempt;
}

static void send_writes(struct quitter *quitter, struct attempt *attempt)
{
    int number = (int)(attempt - quitter->attempts);
    char request[256];

    if (attempt->cable == NULL)
        return;
    attempt->form = (enum form)sim_draw(the_sim, 0, FORM_COUNT);
    const char *command = attempt->form == FORM_SCRIPTS ? SCRIPT : "SET";
    bool is_transaction = attempt->form == FORM_TRANSACTION;
    int size =
        snprintf(request, sizeof request, "%s%s ballast " MARK "%d:0\r\n%s ballast " MARK "%d:1\r\n%s",
                 is_transaction ? "MULTI\r\n" : "", command, number, command, number, is_transaction ? "EXEC\r\n" : "");

    attempt->began_us = the_sim->now_us;
    sim_trace(the_sim, "the quitter begins attempt %d, form=%d", number, attempt->form);
    cable_send(attempt->cable, request, (size_t)size);
    event_schedule(the_sim, &attempt->timeout, the_sim->now_us + sim_draw(the_sim, 1, TIMEOUT_US_MAX));
}

void quitter_call(struct quitter *quitter)
{
    bool waits = quitter->count > 0 && !quitter->attempts[quitter->count - 1].is_over;

    if (!waits && quitter->count < ATTEMPTS_MAX / 2)
        send_writes(quitter, connect_to(quitter, the_sim->machines[sim_draw(the_sim, 0, the_sim->machine_count)]->id));
}

void quitter_free(struct quitter *quitter)
{
    for (int i = 0; quitter != NULL && i < quitter->count; i++)
        end(&quitter->attempts[i]);
    free(quitter);
}

/* ---- A long outage ---- */

static raft_id draw_member(struct sim *sim, raft_id except)
{
    for (;;) {
        raft_id id = sim->machines[sim_draw(sim, 0, sim->machine_count)]->id;

        if (id != except && ids_have(sim->lineup.members, id))
            return id;
    }
}

static void begin_outage(struct sim *sim, raft_id victim, raft_id leader)
{
    int64_t kind = sim_draw(sim, 0, 5);

    sim_trace(sim, "node %d cannot serve its clients, kind=%d", victim, (int)kind);
    if (kind == 0 && sim_lives(sim, victim))
        sim_pause(sim, victim);
    else if (kind == 1 && sim_lives(sim, leader))
        sim_pause(sim, leader);
    else if (kind == 2 && victim != leader)
        sim_cut(sim, victim, leader);
    else if (kind == 3)
        for (int i = 0; i < sim->machine_count; i++)
            sim_disk_hang(sim, sim->machines[i]->id, true);
    else
        sim_isolate(sim, victim);
}

static void end_outage(struct sim *sim)
{
    sim_heal(sim);
    for (int i = 0; i < sim->machine_count; i++) {
        sim_disk_hang(sim, sim->machines[i]->id, false);
        sim_resume(sim, sim->machines[i]->id);
    }
}

/* A leader that loads its snapshot counts as busy, and a busy leader may run an abandoned write. */
static bool has_ready_leader(struct sim *sim, void *context)
{
    const struct server *leader = sim_leader(sim) != NO_ONE ? sim_server(sim, sim_leader(sim)) : NULL;

    (void)context;
    return leader != NULL && leader->applied_index >= leader->term_begin_index && !server_loads(leader);
}

/* One attempt begins just before the outage, one uses an earlier connection, and the others connect during it. */
void quitter_outlast_outage(struct quitter *quitter, int64_t wait_us)
{
    struct sim *sim = the_sim;

    if (!sim_run_until(sim, wait_us, has_ready_leader, NULL) || ids_count(sim->lineup.members) < 2)
        return;
    raft_id leader = sim_leader(sim), victim = draw_member(sim, NO_ONE), other = draw_member(sim, victim);
    struct attempt *early = connect_to(quitter, victim), *connected = connect_to(quitter, victim);

    sim_run_us(sim, CONNECT_US);
    send_writes(quitter, early);
    sim_run_us(sim, sim_draw(sim, 0, 600));
    begin_outage(sim, victim, leader);
    send_writes(quitter, connected);
    for (int i = 2; i < OUTAGE_TRIES; i++) {
        sim_run_us(sim, sim_draw(sim, 0, 20000));
        send_writes(quitter, connect_to(quitter, victim));
    }
    sim_run_us(sim, TIMEOUT_US_MAX + PROMISE_US + 1);
    send_writes(quitter, connect_to(quitter, other));
    sim_run_us(sim, sim_draw(sim, 0, 100000));
    end_outage(sim);
    sim->tally.situations[SITUATION_ABANDONED_WRITE] |= connected->closed_us != 0;
    sim_run_us(sim, wait_us / 2);
}

/* ---- The committed entries ---- */

/* Returns whether this write of an attempt, or an earlier one, was dropped. */
static bool was_dropped(const struct attempt *attempt, int write)
{
    const char *reason = strstr(attempt->replies, ABANDONED_REASON);

    if (reason == NULL || attempt->form == FORM_SCRIPTS) /* a script's effects may be logged without holding */
        return false;
    return write == 1 || attempt->form == FORM_TRANSACTION || reason < strchr(attempt->replies, '\n');
}

void quitter_check(const struct quitter *quitter, bool users_change)
{
    int64_t newest_us = 0; /* when the newest of the committed writes began */

    for (raft_index index = 1; index <= the_sim->chosen_count; index++) {
        const struct known *entry = check_chosen(the_sim, index)->entry;
        const char *end = entry->payload + entry->payload_size;
        bool is_alone = ids_count(lineup_at(entry).members) == 1; /* such a cluster keeps no write from overtaking */

        for (const char *at = entry->payload; (at = memmem(at, (size_t)(end - at), MARK, strlen(MARK))) != NULL; at++) {
            char *rest;
            long number = strtol(at + strlen(MARK), &rest, 10);

            if (rest + 1 >= end) /* large effects are logged in parts, and this part ends within the mark */
                continue;
            const struct attempt *attempt = &quitter->attempts[number];

            if (!users_change && rest[0] == ':' && was_dropped(attempt, rest[1] - '0'))
                sim_fail("entry %" PRIu64 " has a write that was dropped, or that follows a dropped one", index);
            if (attempt->closed_us != 0 && attempt->closed_us + PROMISE_US < newest_us)
                sim_fail("entry %" PRIu64 " has an abandoned write of attempt %ld, after one that began %" PRId64
                         " ms after its client had closed",
                         index, number, (newest_us - attempt->closed_us) / 1000);
            if (attempt->began_us > newest_us && !is_alone)
                newest_us = attempt->began_us;
        }
    }
}
