#include "net/clients.h"

#include <errno.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/busy_poll.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "net/bell.h"
#include "net/connections.h"
#include "net/door.h"

#define EVENTS_MAX      512 /* in one round, like the next two */
#define LETTERS_MAX     4096
#define ACCEPTS_MAX     16     /* few, so that a flood of new clients does not delay the others */
#define ACCEPT_RETRY_US 100000 /* the pause after accepting has failed for lack of descriptors or memory */

/* A client whose machine is gone is noticed after about two minutes. Ten thousand idle clients cost 170 packets a
 * second. */
#define KEEPALIVE_IDLE_SECONDS     60
#define KEEPALIVE_INTERVAL_SECONDS 20
#define KEEPALIVE_PROBES           3

/* Before it sleeps, the thread looks for events and mail a few times, and lets other threads run in between. Often what
 * it waits for is already on its way, and sleeping would take longer. */
#define PASSES_MAX    15
#define PASSES_US_MAX 50

/* A stop waits in steps of wait_us while clients read. */
#define STOP_STEPS_MAX      50
#define STOP_IDLE_STEPS_MAX 5 /* in a row without progress */

enum { DOOR_MAIN, DOOR_OPERATOR, DOOR_SENTINEL, DOOR_UNIX, DOOR_COUNT }; /* only the first ever refuses */

struct clients {
    struct connections connections;
    struct door doors[DOOR_COUNT]; /* count 0: there is none */
    struct pile *pile;
    struct bell bell; /* rung by the first letter that comes while the thread sleeps, and by clients_stop() */
    struct thread thread;
    bool runs;

    _Atomic int64_t stop_us; /* when the present step of a stop ends; CLOCK_NEVER: the thread goes on */
    int64_t step_us;         /* written before stop_us is first set */

    /* The fields below belong to the thread. */
    struct epoll_event events[EVENTS_MAX];
    int ready; /* how many events there are */
    struct busy_poll poll;
    struct letter *early_letter; /* taken while looking for work; NULL: none */
    int64_t accept_us;           /* when to accept clients again; 0: now, CLOCK_NEVER: no more */
    size_t count_at_pause;       /* how many connections there were when accepting failed */
    bool refuses;                /* the main door takes no connections */
    int64_t listen_us;           /* when to try again, after that door could not listen; 0: it has not failed */
    uint64_t interruptions;      /* as the sessions last counted them */
    bool is_delayed[DOOR_COUNT]; /* the door has not been found empty since that count changed */
    bool stopping;
    int steps, idle_steps; /* of the stop so far */
    size_t unsent_bytes;   /* at the end of the last step */
};

/* ---- Opening ---- */

/* Sets options that the clients' sockets inherit from the listener. Ignores failures: clients can do without. */
static void set_options(int listener)
{
    const struct {
        int level, option, value;
    } OPTIONS[] = {
        {IPPROTO_TCP, TCP_NODELAY, 1},
        {SOL_SOCKET, SO_KEEPALIVE, 1},
        {IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_SECONDS},
        {IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_SECONDS},
        {IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES},
    };
    for (size_t i = 0; i < sizeof OPTIONS / sizeof OPTIONS[0]; i++)
        (void)setsockopt(listener, OPTIONS[i].level, OPTIONS[i].option, &OPTIONS[i].value, sizeof OPTIONS[i].value);
}

/* Lets epoll report when a descriptor is readable. what: comes with each of its events. */
static bool watch(int epoll, int fd, void *what, struct mailraft_error *err)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = what};
    return epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) == 0 ||
           error_raise_os(err, &SERVER_ERROR, "Couldn't wait for clients");
}

static bool open_epoll(struct clients *clients, int *epoll, struct mailraft_error *err)
{
    *epoll = epoll_create1(EPOLL_CLOEXEC);
    if (*epoll < 0)
        return error_raise_os(err, &SERVER_ERROR, "Couldn't make an epoll");
    bool good = watch(*epoll, clients->bell.fd, &clients->bell, err);
    for (struct door *door = clients->doors; good && door < clients->doors + DOOR_COUNT; door++)
        good = door->count == 0 || watch(*epoll, door->fd, door, err);
    if (!good)
        close(*epoll);
    return good;
}

static void ring(void *context)
{
    bell_ring(&((struct clients *)context)->bell);
}

static bool open_door(struct door *door, const struct address *address, const struct addresses *also,
                      const struct clients_settings *settings, struct mailraft_error *err)
{
    if (address->port == 0)
        return true;
    const struct patience patience = {.deadline_us = clock_now_us() + RESOLVE_US, .interrupted = settings->interrupted};
    if (!door_open_all(door, &(struct door_plan){address, also, settings->is_ipv6_only}, &patience, err))
        return false;
    for (int i = 0; i < door->count; i++)
        set_options(stream_fd(door->sockets[i]));
    return true;
}

static bool open_doors(struct door doors[DOOR_COUNT], const struct clients_settings *settings,
                       struct mailraft_error *err)
{
    return open_door(&doors[DOOR_MAIN], &settings->listen, &settings->listen_also, settings, err) &&
           open_door(&doors[DOOR_OPERATOR], &settings->listen_operator, NULL, settings, err) &&
           open_door(&doors[DOOR_SENTINEL], &settings->listen_sentinel, NULL, settings, err) &&
           (settings->listen_unix[0] == '\0' ||
            door_open_unix(&doors[DOOR_UNIX], settings->listen_unix, settings->unix_mode, err));
}

static void close_doors(struct clients *clients)
{
    for (int i = 0; i < DOOR_COUNT; i++)
        if (clients->doors[i].count > 0)
            door_close(&clients->doors[i]);
}

static void format_bound(const struct door doors[DOOR_COUNT], char text[CLIENTS_BOUND_MAX])
{
    text[0] = '\0';
    size_t used = strlen(door_format(&doors[DOOR_MAIN], text));
    if (doors[DOOR_UNIX].count > 0)
        snprintf(text + used, CLIENTS_BOUND_MAX - used, "%s%s", used > 0 ? "," : "", doors[DOOR_UNIX].path);
}

static bool open_all(struct clients *clients, const struct clients_settings *settings, int *epoll,
                     struct mailraft_error *err)
{
    if (open_doors(clients->doors, settings, err) && bell_init(&clients->bell, err)) {
        if (open_epoll(clients, epoll, err))
            return true;
        bell_fini(&clients->bell);
    }
    close_doors(clients);
    return false;
}

struct clients *clients_open(const struct clients_settings *settings, const struct clients_calls *calls,
                             struct pile *pile, struct log *log, struct mailraft_error *err)
{
    struct clients *clients = memory_new(sizeof *clients);
    clients->pile = pile;
    atomic_init(&clients->stop_us, CLOCK_NEVER);
    int epoll;
    if (!open_all(clients, settings, &epoll, err)) {
        memory_free(clients);
        return NULL;
    }
    if (settings->bound != NULL)
        format_bound(clients->doors, settings->bound);
    connections_init(&clients->connections, settings, calls, epoll, log);
    pile_set_alarm(pile, ring, clients);
    return clients;
}

/* ---- Accepting ---- */

static void watch_door(struct clients *clients, struct door *door, bool wanted)
{
    struct epoll_event event = {.events = wanted ? EPOLLIN : 0, .data.ptr = door};
    if (door->count > 0)
        epoll_ctl(clients->connections.epoll, EPOLL_CTL_MOD, door->fd, &event);
}

/* Lets epoll report the doors at which clients are accepted now. */
static void watch_doors(struct clients *clients)
{
    for (int i = 0; i < DOOR_COUNT; i++)
        watch_door(clients, &clients->doors[i], clients->accept_us == 0 && !(i == DOOR_MAIN && clients->refuses));
}

/* Begins or ends to refuse connections, as the sessions want it. If listening fails, it is tried again later. */
static void follow_refusal(struct clients *clients)
{
    const struct clients_calls *calls = &clients->connections.calls;
    struct mailraft_error err;
    if (calls->refuses == NULL || clients->doors[DOOR_MAIN].count == 0 || clients->stopping ||
        clients->connections.now_us < clients->listen_us)
        return;
    clients->listen_us = 0;
    if (calls->refuses(calls->context) == clients->refuses)
        return;
    if (!clients->refuses) {
        door_refuse(&clients->doors[DOOR_MAIN]);
        clients->refuses = true;
    } else if (door_admit(&clients->doors[DOOR_MAIN], STREAM_BACKLOG, &err)) {
        clients->refuses = false;
    } else {
        complaints_put(&clients->connections.complaints, LOG_WARN, &err, "Clients have to wait");
        clients->listen_us = clients->connections.now_us + ACCEPT_RETRY_US;
    }
    watch_doors(clients);
}

static void pause_accepting(struct clients *clients)
{
    struct mailraft_error err;
    error_raise_os(&err, &NETWORK_ERROR, "Couldn't accept a connection");
    complaints_put(&clients->connections.complaints, LOG_WARN, &err, "Clients have to wait");
    connections_end_leaving(&clients->connections);
    clients->accept_us = clients->connections.now_us + ACCEPT_RETRY_US;
    clients->count_at_pause = clients->connections.count;
    watch_doors(clients);
}

/* Ends a pause if a client has gone, which gives back what it used, or if it is time to try again. */
static void resume_accepting(struct clients *clients)
{
    if (clients->accept_us == 0 || clients->accept_us == CLOCK_NEVER)
        return;
    if (clients->connections.now_us < clients->accept_us && clients->connections.count >= clients->count_at_pause)
        return;
    clients->accept_us = 0;
    watch_doors(clients);
}

/* Returns whether an error of accept(2) concerns only the connection that would have been accepted. */
static bool concerns_one_client(int error)
{
    switch (error) {
    case EINTR:
    case EAGAIN:
    case ECONNABORTED:
    case EPROTO:
    case ENETDOWN:
    case ENOPROTOOPT:
    case EHOSTDOWN:
    case ENONET:
    case EHOSTUNREACH:
    case EOPNOTSUPP:
    case ENETUNREACH:
        return true;
    default:
        return false;
    }
}

static void accept_some(struct clients *clients, const struct door *door)
{
    bool is_main = door == &clients->doors[DOOR_MAIN], is_operator = door == &clients->doors[DOOR_OPERATOR];
    bool *is_delayed = &clients->is_delayed[door - clients->doors];
    for (int i = 0; i < ACCEPTS_MAX && clients->accept_us == 0; i++) {
        struct stream *knocked = is_main && clients->refuses ? NULL : door_knocked(door);
        if (knocked == NULL) {
            *is_delayed = false;
            return;
        }
        struct endpoint peer = {.size = sizeof peer.v6};
        int socket = accept4(stream_fd(knocked), &peer.any, &peer.size, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (socket < 0 && !concerns_one_client(errno))
            pause_accepting(clients);
        void *session = socket >= 0 ? connections_add(&clients->connections, socket, &peer, is_operator) : NULL;
        if (session != NULL && door == &clients->doors[DOOR_SENTINEL])
            clients->connections.calls.mark_sentinel(session);
        else if (session != NULL && !is_main)
            clients->connections.calls.mark_operator(session);
        if (session != NULL && *is_delayed)
            clients->connections.calls.mark_delayed(session);
    }
}

/* Accepts the clients that have waited through an interruption. This ends only when a door is found empty, and epoll
 * does not report that. */
static void accept_delayed(struct clients *clients)
{
    const struct clients_calls *calls = &clients->connections.calls;
    uint64_t interruptions = calls->interruptions != NULL ? calls->interruptions(calls->context) : 0;
    for (int i = 0; i < DOOR_COUNT; i++) {
        clients->is_delayed[i] |= interruptions != clients->interruptions && clients->doors[i].count > 0;
        if (clients->is_delayed[i])
            accept_some(clients, &clients->doors[i]);
    }
    clients->interruptions = interruptions;
}

static bool accepts_delayed(const struct clients *clients)
{
    for (int i = 0; i < DOOR_COUNT; i++)
        if (clients->is_delayed[i])
            return clients->accept_us == 0;
    return false;
}

/* ---- Waiting ---- */

static int poll_events(struct clients *clients, int timeout_ms)
{
    int ready = epoll_wait(clients->connections.epoll, clients->events, EVENTS_MAX, timeout_ms);
    return ready < 0 ? 0 : ready; /* EINTR */
}

static int64_t next_deadline_us(const struct clients *clients)
{
    const struct clients_calls *calls = &clients->connections.calls;
    const int64_t DEADLINES[] = {
        calls->deadline_us(calls->context),
        connections_deadline_us(&clients->connections),
        clients->accept_us == 0 ? CLOCK_NEVER : clients->accept_us,
        clients->listen_us == 0 ? CLOCK_NEVER : clients->listen_us,
        clients->stop_us,
    };
    int64_t next_us = CLOCK_NEVER;
    for (size_t i = 0; i < sizeof DEADLINES / sizeof DEADLINES[0]; i++)
        if (DEADLINES[i] < next_us)
            next_us = DEADLINES[i];
    return next_us;
}

/* Returns the milliseconds until a deadline for epoll_wait(2), rounded up; -1: for ever. */
static int timeout_of(int64_t deadline_us, int64_t now_us)
{
    if (deadline_us == CLOCK_NEVER)
        return -1;
    if (deadline_us <= now_us)
        return 0;
    return deadline_us - now_us > INT_MAX ? INT_MAX : (int)((deadline_us - now_us + 999) / 1000);
}

/* Sleeps until events come, and returns how many. A near deadline needs a finer timeout than epoll_wait(2) has. */
static int await_events(struct clients *clients, int64_t deadline_us)
{
    int timeout_ms = timeout_of(deadline_us, clock_now_us());
    if (timeout_ms != 1)
        return poll_events(clients, timeout_ms);
    poll_until(&(struct pollfd){.fd = clients->connections.epoll, .events = POLLIN}, 1, deadline_us);
    return poll_events(clients, 0);
}

/* Looks for events and letters a few times (PASSES_MAX). Returns whether some came. */
static bool linger(struct clients *clients, int64_t now_us)
{
    int64_t until_us = now_us + clock_earlier(PASSES_US_MAX, pile_busy_poll_us());
    if (!busy_poll_pays(&clients->poll, now_us))
        return false;
    for (int passes = 0; passes < PASSES_MAX && now_us < until_us; passes++) {
        clients->ready = poll_events(clients, 0);
        clients->early_letter = pile_try(clients->pile, LANE_CLIENTS, &now_us);
        if (clients->ready > 0 || clients->early_letter != NULL)
            return true;
        now_us = busy_poll_pass(now_us);
    }
    return false;
}

/* Waits until the next round has work. */
static void await_work(struct clients *clients)
{
    int64_t now_us = clock_now_us(), deadline_us = next_deadline_us(clients);
    if (connections_busy(&clients->connections) || accepts_delayed(clients) || deadline_us <= now_us) {
        clients->ready = poll_events(clients, 0);
        return;
    }
    clients->ready = 0;
    if (!linger(clients, now_us) && pile_arm(clients->pile)) {
        clients->ready = await_events(clients, deadline_us);
        pile_disarm(clients->pile);
    }
    busy_poll_note_wait(&clients->poll, clock_now_us() - now_us);
}

/* ---- Rounds ---- */

/* Hands out the next letter. Returns false if there is none. */
static bool take_letter(struct clients *clients)
{
    struct clients_calls *calls = &clients->connections.calls;
    struct letter *letter = clients->early_letter;
    clients->early_letter = NULL;
    int64_t now_us;
    if (letter == NULL)
        letter = pile_try(clients->pile, LANE_CLIENTS, &now_us);
    if (letter == NULL)
        return false;
    connections_withhold_credit(&clients->connections, letter);
    calls->letter(calls->context, letter);
    return true;
}

static bool is_door(const struct clients *clients, const void *what)
{
    for (int i = 0; i < DOOR_COUNT; i++)
        if (what == &clients->doors[i])
            return true;
    return false;
}

static void handle_event(struct clients *clients, const struct epoll_event *event)
{
    if (event->data.ptr == &clients->bell)
        bell_silence(&clients->bell);
    else if (is_door(clients, event->data.ptr))
        accept_some(clients, event->data.ptr);
    else
        connections_handle(event->data.ptr, event->events);
}

static void run_round(struct clients *clients)
{
    struct connections *connections = &clients->connections;
    const struct clients_calls *calls = &connections->calls;
    connections_begin(connections, clock_now_us());
    for (int i = 0; i < LETTERS_MAX && take_letter(clients); i++)
        ;
    follow_refusal(clients); /* before accepting, because a letter may have sent all clients away */
    accept_delayed(clients);
    for (int i = 0; i < clients->ready; i++)
        handle_event(clients, &clients->events[i]);
    connections_resume(connections);
    connections_shake_hands(connections);
    if (calls->deadline_us(calls->context) <= connections->now_us)
        calls->due(calls->context, connections->now_us);
    connections_check(connections);
}

static void end_round(struct clients *clients)
{
    struct connections *connections = &clients->connections;
    connections->calls.gathered(connections->calls.context);
    follow_refusal(clients);
    connections_flush(connections);
    resume_accepting(clients);
}

static void begin_stop(struct clients *clients)
{
    struct connections *connections = &clients->connections;
    clients->stopping = true;
    clients->accept_us = CLOCK_NEVER;
    watch_doors(clients);
    close_doors(clients);
    connections_stop_reading(connections);
    while (take_letter(clients))
        ;
    connections->calls.stopping(connections->calls.context);
}

/* Begins another step of a stop. Returns whether it is worth waiting for, because clients may still read. */
static bool prolong_stop(struct clients *clients)
{
    bool (*interrupted)(void *nothing) = clients->connections.settings.interrupted;
    const struct clients_calls *calls = &clients->connections.calls;
    int64_t deadline_us = calls->stop_deadline_us != NULL ? calls->stop_deadline_us(calls->context) : CLOCK_NEVER;
    if (clients->step_us == 0 || clock_now_us() >= deadline_us || (interrupted != NULL && interrupted(NULL)))
        return false;
    size_t unsent_bytes = connections_count_unsent(&clients->connections);
    clients->idle_steps = unsent_bytes < clients->unsent_bytes ? 0 : clients->idle_steps + 1;
    clients->unsent_bytes = unsent_bytes;
    clients->stop_us = clock_now_us() + clients->step_us;
    bool has_reader =
        unsent_bytes > 0 && clients->idle_steps < STOP_IDLE_STEPS_MAX && ++clients->steps < STOP_STEPS_MAX;
    return (deadline_us != CLOCK_NEVER && connections_await_writers(&clients->connections)) || has_reader;
}

/* Returns whether all clients have closed their ends, or there is no more time. Closing a socket earlier could reset
 * the connection, and a client that reads slowly would lose its last replies. */
static bool has_stopped(struct clients *clients)
{
    if (!clients->stopping)
        return false;
    return TAILQ_EMPTY(&clients->connections.all) || (clock_now_us() >= clients->stop_us && !prolong_stop(clients));
}

static void clients_main(void *context)
{
    struct clients *clients = context;
    for (;;) {
        run_round(clients);
        if (clients->stop_us != CLOCK_NEVER && !clients->stopping)
            begin_stop(clients);
        end_round(clients);
        if (has_stopped(clients))
            break;
        await_work(clients);
    }
    connections_close(&clients->connections);
}

/* ---- Starting and stopping ---- */

bool clients_start(struct clients *clients, struct mailraft_error *err)
{
    clients->runs = thread_start(&clients->thread, "clients", clients_main, clients, err);
    return clients->runs;
}

void clients_stop(struct clients *clients, int64_t wait_us)
{
    if (!clients->runs)
        return;
    clients->step_us = wait_us;
    clients->stop_us = clock_now_us() + wait_us;
    bell_ring(&clients->bell);
    thread_join(&clients->thread);
    clients->runs = false;
}

void clients_free(struct clients *clients)
{
    if (clients == NULL)
        return;
    letter_free(clients->early_letter);
    close(clients->connections.epoll);
    connections_fini(&clients->connections);
    bell_fini(&clients->bell);
    close_doors(clients);
    memory_free(clients);
}
