/* sim_clients.c - implements net/clients.h with cables instead of sockets (cable.h). A round does the same as the real
 * one: it handles letters, then bytes, then timers, and then sends all replies. */
#include "net/clients.h"

#include <stdio.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/queue/session_state.h"
#include "sim/cable.h"
#include "sim/checks/check_sessions.h"

#define FULL_BYTES 64                /* a connection that gets more in a round counts as full */
#define ROOM_BYTES (8 * 1024 * 1024) /* of a connection without output */

#define ARRIVALS_MAX  128 /* a query is not checked if this many exchanges have come after it */
#define CHECKED_ITEMS 256 /* with more sessions and exchanges, rounds are skipped in proportion, to save time */

struct connection {
    struct connection *next;
    struct clients *clients;
    struct cable *cable;
    void *session; /* NULL: no session yet */
    struct mailraft_buffer input, output;
    uint64_t given_bytes;
    bool paused, closing;
    bool ended;                                               /* the client has closed the connection */
    enum { SENDING, SHUT, TOLD_HUNG_UP, TOLD_ENDED } sending; /* whether the client is, and what the session knows */
    bool has_news; /* there are bytes that the session has not seen, or the session can continue */
    bool full;     /* until the next round, which empties it */
};

struct clients {
    struct life *life;
    struct pile *pile;
    struct clients_calls calls;
    size_t unchecked_rounds; /* until the next check_sessions() */
    struct thread thread;
    struct mutex mutex; /* guards the fields below */
    struct wake wake;
    bool news; /* there is mail, there are bytes, or the thread must stop */
    struct connection *first;
    uint64_t numbers; /* connections so far */
    bool stop_asked;

    uint64_t interruptions;             /* as the sessions counted them in the last round */
    bool stopping;                      /* used only by the thread */
    uint64_t noted_arrival;             /* of the newest exchange in the next field */
    raft_index committed[ARRIVALS_MAX]; /* a ring: the last entry that was committed before each exchange came */
};

/* ---- Waking the thread ---- */

static void wake_up(void *context)
{
    struct clients *clients = context;

    mutex_lock(&clients->mutex);
    clients->news = true;
    wake_one(&clients->wake);
    mutex_unlock(&clients->mutex);
}

static void await_news(struct clients *clients)
{
    int64_t deadline_us = clients->calls.deadline_us(clients->calls.context);

    if (!pile_arm(clients->pile))
        return;
    mutex_lock(&clients->mutex);
    while (!clients->news && wake_wait_until(&clients->wake, &clients->mutex, deadline_us))
        ;
    clients->news = false;
    mutex_unlock(&clients->mutex);
    pile_disarm(clients->pile);
}

/* ---- Cables ---- */

void clients_ring(struct clients *clients, struct cable *cable)
{
    if (clients->calls.refuses != NULL && clients->calls.refuses(clients->calls.context)) {
        cable_hang_up(cable);
        return;
    }
    struct connection *connection = memory_new(sizeof *connection);
    struct connection **end = &clients->first;

    connection->clients = clients;
    connection->cable = cable;
    while (*end != NULL)
        end = &(*end)->next;
    *end = connection;
    cable_answer(cable, connection);
    wake_up(clients);
}

void connection_hear(struct connection *connection, const uint8_t *bytes, size_t size)
{
    mailraft_buffer_put(&connection->input, bytes, size);
    connection->has_news = true;
    wake_up(connection->clients);
}

void connection_end(struct connection *connection)
{
    connection->ended = true;
    wake_up(connection->clients);
}

void connection_shut(struct connection *connection)
{
    connection->sending = SHUT;
    wake_up(connection->clients);
}

/* ---- For checks ---- */

bool clients_await_users(const struct clients *clients)
{
    const struct sessions *sessions = clients->calls.context;

    return sessions->awaits_users;
}

bool clients_poll_users_within(const struct clients *clients, int64_t us)
{
    const struct sessions *sessions = clients->calls.context;
    const struct errand *errand = &sessions->errands[ERRAND_USERS];
    int64_t now_us = sim_server(the_sim, clients->life->machine->id)->now_us;

    return errand->is_in_flight || (errand->is_wanted && errand->due_us < now_us + us);
}

raft_index clients_committed_before(const struct clients *clients, const void *query)
{
    const struct sessions *sessions = clients->calls.context;
    const struct letter *first = sessions->local_reads.ended.first;

    if (first == NULL || query != first->request.bytes)
        return sim_server(the_sim, clients->life->machine->id)->commit_index;
    const struct flight *flight = slots_find(&sessions->flights, first->proposer.number);
    uint64_t arrival = flight->exchange->arrival;
    return clients->noted_arrival - arrival < ARRIVALS_MAX ? clients->committed[arrival % ARRIVALS_MAX] : 0;
}

static void note_arrivals(struct clients *clients, raft_index committed)
{
    const struct sessions *sessions = clients->calls.context;

    while (clients->noted_arrival < sessions->last_arrival)
        clients->committed[++clients->noted_arrival % ARRIVALS_MAX] = committed;
}

void clients_print_holds(const struct sim *sim)
{
    for (int i = 0; i < sim->machine_count; i++) {
        const struct life *life = sim->machines[i]->life;

        if (life != NULL && life->clients != NULL)
            check_sessions_print(life->clients->calls.context);
    }
}

/* ---- Functions for sessions ---- */

bool connection_send(struct connection *connection, struct mailraft_buffer *bytes)
{
    connection->given_bytes += bytes->size;
    if (connection->closing)
        return true;
    mailraft_buffer_put(&connection->output, bytes->bytes, bytes->size);
    connection->full |= connection->output.size >= FULL_BYTES;
    return !connection->full;
}

bool connection_push(struct connection *connection, struct mailraft_buffer *message)
{
    connection_send(connection, message);
    return true;
}

bool connection_admit(struct connection *connection, size_t size)
{
    (void)connection, (void)size; /* a cable takes everything at the end of the round */
    return true;
}

/* The room differs from round to round, so that the windows of sessions grow and shrink. */
struct connection_load connection_load(const struct connection *connection)
{
    size_t waiting = connection->output.size;

    return (struct connection_load){
        .room = ROOM_BYTES / (1 + waiting * waiting), .output_bytes = waiting, .given_bytes = connection->given_bytes};
}

uint64_t connection_acknowledged(const struct connection *connection)
{
    return cable_carried_bytes(connection->cable);
}

void connection_note_write(struct connection *connection)
{
    connection->clients->life->machine->ghost.write_replies++;
}

bool connection_has_hung_up(struct connection *connection)
{
    return connection->ended || connection->sending != SENDING;
}

void connection_pause(struct connection *connection, bool paused)
{
    connection->paused = paused;
    connection->has_news = !paused;
    if (!paused)
        wake_up(connection->clients);
}

void connection_close(struct connection *connection)
{
    connection->closing = true;
}

void connection_reset(struct connection *connection, const char *reason)
{
    (void)reason;
    cable_drop_replies(connection->cable);
    buffer_clear(&connection->output);
    connection->closing = true;
}

/* ---- Rounds ---- */

static void begin_session(struct connection *connection, bool is_delayed)
{
    const struct clients_calls *calls = &connection->clients->calls;
    char peer[40];

    snprintf(peer, sizeof peer, "10.0.0.1:%llu", 10000 + (unsigned long long)++connection->clients->numbers);
    connection->session = calls->opened(calls->context, connection, peer, "10.0.0.2:6400");
    if (is_delayed)
        calls->mark_delayed(connection->session);
}

/* Bytes that the session did not use stay, and are used again when more have arrived. */
static void use_input(struct connection *connection)
{
    struct mailraft_buffer all = connection->input, *input = &connection->input;
    raft_index committed = the_sim->chosen_count;
    size_t used, wanted;

    connection->has_news = false;
    *input = (struct mailraft_buffer){.bytes = NULL};
    used = connection->clients->calls.bytes(connection->session, all.bytes, all.size, &wanted);
    note_arrivals(connection->clients, committed);
    mailraft_buffer_put(input, all.bytes + used, all.size - used);
    buffer_fini(&all);
}

static bool has_input(const struct connection *connection)
{
    return connection->has_news && connection->input.size > 0 && !connection->paused && !connection->closing &&
           !connection->clients->stopping;
}

/* A paused connection is not read to its end, so its session only learns that the client has hung up. */
static void report_shut(struct connection *connection)
{
    if (connection->sending == SENDING || connection->sending == TOLD_ENDED || connection->closing)
        return;
    if (!connection->paused) {
        connection->sending = TOLD_ENDED;
        connection->clients->calls.ended(connection->session);
    } else if (connection->sending == SHUT) {
        connection->sending = TOLD_HUNG_UP;
        connection->clients->calls.hung_up(connection->session);
    }
}

static void drain(struct connection *connection)
{
    if (!connection->full)
        return;
    connection->full = false;
    connection->clients->calls.drained(connection->session);
}

static void take_letters(struct clients *clients)
{
    struct letter *letter;
    int64_t now_us;

    while ((letter = pile_try(clients->pile, LANE_CLIENTS, &now_us)) != NULL)
        clients->calls.letter(clients->calls.context, letter);
}

static void run_round(struct clients *clients)
{
    const struct clients_calls *calls = &clients->calls;
    int64_t now_us;

    take_letters(clients);
    bool is_delayed = calls->interruptions(calls->context) != clients->interruptions;

    clients->interruptions = calls->interruptions(calls->context);
    for (struct connection *connection = clients->first; connection != NULL; connection = connection->next) {
        if (connection->session == NULL)
            begin_session(connection, is_delayed);
        drain(connection);
        while (has_input(connection))
            use_input(connection);
        report_shut(connection);
    }
    now_us = clock_now_us();
    if (calls->deadline_us(calls->context) <= now_us)
        calls->due(calls->context, now_us);
}

static void finish(struct clients *clients, struct connection **at)
{
    struct connection *connection = *at;

    *at = connection->next;
    cable_hang_up(connection->cable);
    if (connection->session != NULL)
        clients->calls.closed(connection->session);
    buffer_fini(&connection->input);
    buffer_fini(&connection->output);
    memory_free(connection);
}

/* Sends all replies. all: also closes all connections. */
static void end_round(struct clients *clients, bool all)
{
    const struct sessions *sessions = clients->calls.context;
    struct connection **at = &clients->first;

    clients->calls.gathered(clients->calls.context);
    if (clients->unchecked_rounds-- == 0)
        clients->unchecked_rounds = check_sessions(clients->calls.context) / CHECKED_ITEMS;
    the_sim->life->pooled_letters = sessions->letter_pool.count;
    if (sessions->outage.lasts)
        the_sim->life->machine->ghost.outage_us = the_sim->now_us;
    while (*at != NULL) {
        struct connection *connection = *at;

        if (connection->output.size > 0)
            cable_reply(connection->cable, connection->output.bytes, connection->output.size);
        buffer_clear(&connection->output);
        if (connection->full)
            wake_up(clients);
        if (all || connection->closing || connection->ended)
            finish(clients, at);
        else
            at = &connection->next;
    }
}

static void begin_stop(struct clients *clients)
{
    clients->stopping = true;
    take_letters(clients);
    if (clients->calls.stopping != NULL)
        clients->calls.stopping(clients->calls.context);
}

static void clients_main(void *context)
{
    struct clients *clients = context;

    while (!clients->stopping) {
        run_round(clients);
        if (clients->stop_asked)
            begin_stop(clients);
        end_round(clients, clients->stopping);
        if (!clients->stopping)
            await_news(clients);
    }
}

/* ---- Starting and stopping ---- */

struct clients *clients_open(const struct clients_settings *settings, const struct clients_calls *calls,
                             struct pile *pile, struct log *log, struct mailraft_error *err)
{
    struct clients *clients = memory_new(sizeof *clients);

    (void)settings, (void)log, (void)err;
    clients->life = the_sim->life;
    clients->pile = pile;
    clients->calls = *calls;
    mutex_init(&clients->mutex);
    wake_init(&clients->wake);
    pile_set_alarm(pile, wake_up, clients);
    return clients;
}

bool clients_start(struct clients *clients, struct mailraft_error *err)
{
    clients->life->clients = clients;
    return thread_start(&clients->thread, "clients", clients_main, clients, err);
}

void clients_stop(struct clients *clients, int64_t wait_us)
{
    (void)wait_us; /* cables never make the sender wait */
    clients->life->clients = NULL;
    clients->stop_asked = true;
    wake_up(clients);
    thread_join(&clients->thread);
}

void clients_free(struct clients *clients)
{
    if (clients == NULL)
        return;
    wake_fini(&clients->wake);
    mutex_fini(&clients->mutex);
    memory_free(clients);
}
