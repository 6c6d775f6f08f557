#include "redis/queue/errand.h"
#include "sim/clients/workers.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "sim/cable.h"
#include "sim/checks/queues.h"
#include "store/store.h"
#include "store/feature.h"

#define WORKERS      8
#define PRODUCERS    2      /* the first workers never block, so that somebody can push */
#define LONG_LENGTH  40     /* a flood ends when a list has this many elements */
#define DELAY_US_MAX 200000 /* of a slow cable */
#define LOOK_US      2000   /* between two looks for calls that oversleep */
#define LOOKS_MAX    15     /* in a row; a node waits less long before it repeats a refused request */

struct worker {
    struct workers *workers;
    struct cable *cable; /* NULL: none */
    raft_id node;
    bool has_left; /* it has hung up, and only listens for the checker */
    int number;    /* of its call; 0: it has none */
    enum queue_verb verb;
    bool blocks;
    int queued; /* commands in its transaction; 0: it is none */
    int64_t began_us, timeout_ms;
    int overslept;            /* how many looks in a row have found it asleep, although it should be awake */
    int excused_number;       /* this call has met a full disk, which may delay it ... */
    int64_t excused_until_us; /* ... until then */
    char input[400];
};

struct workers {
    struct event look;
    struct sim *sim;
    int64_t timeout_us;
    bool is_flood;        /* pushes are large. Otherwise the lists run empty */
    const bool *left_out; /* valid during workers_check() */
    struct worker list[WORKERS];
};

/* ---- Answers ---- */

/* Returns whether the call has taken this long by the fastest clock that a node may have. */
static bool has_taken(const struct worker *worker, int64_t us)
{
    const struct sim *sim = worker->workers->sim;

    return (sim->now_us - worker->began_us) * (1000000 + sim->clock_drift_max) >= us * 1000000;
}

static bool is_error_allowed(const struct worker *worker, const char *error)
{
    if (strstr(error, "MISCONF ") != NULL || strstr(error, "needs feature level") != NULL)
        return true;
    if (strstr(error, "OOM command not allowed") != NULL && worker->verb == QUEUE_PUSH)
        return the_sim->memory_bytes_max != 0;
    if (strstr(error, "too much work") != NULL)
        return worker->queued > 2;
    if (!cable_begins(error, "-UNCERTAIN ") && !cable_begins(error, "-CLUSTERDOWN "))
        return false;
    if (!worker->blocks || worker->has_left)
        return true;
    if (strstr(error, "no answer from a leader") != NULL)
        return has_taken(worker, worker->workers->sim->client_timeout_us);
    return strstr(error, "this node stops") != NULL || strstr(error, "this node is not a member") != NULL ||
           strstr(error, "no leader answers this node") != NULL; /* redis/finding/outage.h */
}

static void end_call(struct worker *worker, enum queue_result result, const char *answer)
{
    queues_end(worker->workers->sim->queues, worker->number, result, cable_life(worker->cable), answer);
    worker->number = 0;
    worker->input[0] = '\0';
}

/* The model knows only the answers to the two pushes. */
static void end_transaction(struct worker *worker, const char *answers)
{
    char pushes[sizeof worker->input];

    snprintf(pushes, sizeof pushes, "%.*s", (int)cable_replies_size(answers, 2), answers);
    end_call(worker, QUEUE_ANSWERED, pushes);
}

static void take_answer(struct worker *worker, const char *answer)
{
    int size = (int)strcspn(answer, "\r");

    sim_trace(worker->workers->sim, "call %d is answered with %.*s", worker->number, size, answer);
    if (cable_begins(answer, "*-1") && (worker->timeout_ms == 0 || !has_taken(worker, worker->timeout_ms * 1000)))
        sim_fail("call %d times out early", worker->number);
    if (answer[0] == '-' && !worker->has_left)
        check_no_answer(worker->node, worker->began_us, answer + 1);
    if (answer[0] != '-' && worker->queued > 0)
        end_transaction(worker, answer + size + 2);
    else if (answer[0] != '-' || (worker->blocks && cable_begins(answer, "-OOM "))) /* the store keeps that answer */
        end_call(worker, QUEUE_ANSWERED, answer);
    else if (is_error_allowed(worker, answer))
        end_call(worker, cable_begins(answer, "-UNCERTAIN ") ? QUEUE_UNKNOWN : QUEUE_REFUSED, NULL);
    else
        sim_fail("call %d gets an error without a reason: %.*s", worker->number, size, answer);
}

static void hear(void *client, const uint8_t *bytes, size_t size)
{
    struct worker *worker = client;

    if (worker->number == 0 || strlen(worker->input) + size >= sizeof worker->input)
        sim_fail("a worker got more than it asked for");
    strncat(worker->input, (const char *)bytes, size);
    int before = worker->queued > 0 ? 1 + worker->queued : 0; /* the replies to MULTI and the commands */

    if (cable_replies_size(worker->input, before + 1) > 0)
        take_answer(worker,
                    worker->input +
                        (cable_begins(worker->input, CABLE_QUEUED) ? cable_replies_size(worker->input, before) : 0));
}

/* ---- Cables ---- */

/* Returns whether the end of the cable shows that the call was not executed, because its node has drained. */
static bool is_unexecuted(const struct worker *worker)
{
    uint64_t life = sim_machine(the_sim, worker->node)->ghost.drained_life;

    return !the_sim->disconnects && !worker->blocks && !worker->has_left && life != 0 &&
           life == cable_life(worker->cable);
}

static void lose(void *client)
{
    struct worker *worker = client;

    if (worker->number != 0)
        end_call(worker, is_unexecuted(worker) ? QUEUE_REFUSED : QUEUE_UNKNOWN, NULL);
    *worker = (struct worker){.workers = worker->workers};
}

static void open_cable(struct worker *worker)
{
    static const struct cable_calls CALLS = {hear, lose};
    struct sim *sim = worker->workers->sim;

    worker->node = sim->machines[sim_draw(sim, 0, sim->machine_count)]->id;
    worker->cable = cable_open(sim, worker->node, &CALLS, worker);
    cable_keep_alive(worker->cable);
}

static void hang_up(struct worker *worker)
{
    if (worker->cable == NULL || worker->has_left)
        return;
    sim_trace(worker->workers->sim, "a worker of node %d hangs up in call %d", worker->node, worker->number);
    bool resets = sim_flip_coin();

    if (resets)
        queues_note_reset(the_sim->queues, worker->number);
    cable_leave(worker->cable, resets);
    worker->has_left = true;
}

/* ---- Calls ---- */

static void put_push(const struct workers *workers, int list, int first, struct mailraft_buffer *out)
{
    int64_t count = workers->is_flood ? QUEUES_PUSH_MAX / 2 : 1 + sim_chance(workers->sim, 0.2);

    buffer_print(out, " " QUEUES_KEY, list);
    for (int i = 0; i < count; i++)
        buffer_print(out, " " QUEUES_ELEMENT, first + i);
    buffer_print(out, "\r\n");
}

static void put_pushes(struct worker *worker, struct queue_call call, struct mailraft_buffer *out)
{
    static const char *const HEADS[] = {"MULTI\r\nRPUSH", "RPUSH", "RPUSH",
                                        "EVAL \"return redis.pcall('RPUSH', KEYS[1], unpack(ARGV))\" 1"};
    const char *head = HEADS[sim_draw(worker->workers->sim, 0, 4)];

    buffer_print(out, "%s", head);
    put_push(worker->workers, call.list, worker->number * QUEUES_PUSH_MAX, out);
    if (!cable_begins(head, "MULTI"))
        return;
    worker->queued = the_sim->work_max != 0 ? 3 : 2;
    buffer_print(out, "RPUSH");
    put_push(worker->workers, call.other, worker->number * QUEUES_PUSH_MAX + QUEUES_PUSH_MAX / 2, out);
    if (worker->queued > 2) /* it may be too much work, so that the pushes are undone before they serve anybody */
        buffer_print(out, "SORT " QUEUES_KEY " ALPHA LIMIT 0 1 STORE sorted\r\n", call.list);
    buffer_print(out, "EXEC\r\n");
}

/* The call's number is the exponent of a timeout of 0, or else a fraction of its last millisecond. An empty line behind
 * the command makes the node stop reading, so that it has to notice a hang-up in another way. */
static void put_blocking(struct worker *worker, struct queue_call call, struct mailraft_buffer *out)
{
    struct sim *sim = worker->workers->sim;

    worker->timeout_ms = sim_flip_coin() ? 0 : sim_draw(sim, 1, worker->workers->timeout_us / 1000);
    if (call.verb == QUEUE_BLMOVE)
        buffer_print(out, "BLMOVE " QUEUES_KEY " " QUEUES_KEY " LEFT RIGHT ", call.list, call.other);
    else
        buffer_print(out, "BLPOP " QUEUES_KEY " " QUEUES_KEY " ", call.list, call.other);
    if (worker->timeout_ms == 0)
        buffer_print(out, "0e");
    else
        buffer_print(out, "%" PRId64 ".%03" PRId64, worker->timeout_ms / 1000, worker->timeout_ms % 1000);
    buffer_print(out, "%0*d\r\n%s", QUEUES_TAG_WIDTH, worker->number, sim_flip_coin() ? "\r\n" : "");
    if (sim->redelivers && sim_chance(sim, 0.3))
        cable_delay(worker->cable, sim_draw(sim, 0, DELAY_US_MAX));
    if (sim->redelivers && sim_chance(sim, 0.2))
        buffer_print(out, "CLIENT REPLY SKIP\r\nBLPOP queue:none 0.001%0*d\r\n", QUEUES_TAG_WIDTH, 0);
}

/* Only list 0 is flooded, so that calls still block at the others. */
static struct queue_call draw_call(const struct worker *worker)
{
    struct workers *workers = worker->workers;
    struct sim *sim = workers->sim;
    struct queue_call call = {.list = (int)sim_draw(sim, 0, QUEUES_LISTS), .node = worker->node};

    workers->is_flood = queues_length(sim->queues, 0) < LONG_LENGTH && (workers->is_flood || sim_chance(sim, 0.005));
    if (worker >= workers->list + PRODUCERS)
        call.verb = sim_chance(sim, 0.2) ? QUEUE_BLMOVE : QUEUE_BLPOP;
    else
        call.verb = sim_chance(sim, queues_length(sim->queues, call.list) > 0 ? 0.7 : 0.1) ? QUEUE_POP : QUEUE_PUSH;
    call.other = (call.list + (int)sim_draw(sim, call.verb == QUEUE_BLMOVE, QUEUES_LISTS)) % QUEUES_LISTS;
    if (call.verb == QUEUE_PUSH && workers->is_flood)
        call.list = call.other = 0;
    return call;
}

static void make_call(struct worker *worker)
{
    struct sim *sim = worker->workers->sim;
    struct queue_call call = draw_call(worker);
    struct mailraft_buffer out = {.bytes = NULL};

    *worker = (struct worker){worker->workers,        worker->cable,
                              worker->node,           .number = queues_begin(sim->queues, call),
                              .verb = call.verb,      .blocks = call.verb >= QUEUE_BLPOP,
                              .began_us = sim->now_us};
    if (worker->number == 0)
        return;
    if (worker->blocks)
        put_blocking(worker, call, &out);
    else if (call.verb == QUEUE_PUSH)
        put_pushes(worker, call, &out);
    else
        buffer_print(&out, "LPOP " QUEUES_KEY "\r\n", call.list);
    sim_trace(sim, "call %d at node %d is %.*s", worker->number, worker->node,
              (int)((uint8_t *)memchr(out.bytes, '\r', out.size) - out.bytes), (const char *)out.bytes);
    cable_send(worker->cable, out.bytes, out.size);
    buffer_fini(&out);
}

/* Several workers act at once, so that a hang-up often meets a push. */
void workers_call(struct workers *workers)
{
    for (struct worker *worker = workers->list; worker < workers->list + WORKERS; worker++) {
        if (worker->has_left || !sim_chance(workers->sim, 0.2))
            continue;
        if (worker->cable == NULL)
            open_cable(worker);
        if (worker->number == 0)
            make_call(worker);
        if (sim_chance(workers->sim, 0.1))
            hang_up(worker);
    }
    if (workers->look.place == 0)
        event_schedule(workers->sim, &workers->look, workers->sim->now_us + LOOK_US);
}

/* ---- Sleep ---- */

raft_id workers_find_sleeper(const struct workers *workers)
{
    int64_t first = sim_draw(workers->sim, 0, WORKERS);

    for (int i = 0; i < WORKERS; i++) {
        const struct worker *worker = &workers->list[(first + i) % WORKERS];

        if (worker->number != 0 && !worker->has_left && queues_is_waiting(workers->sim->queues, worker->number))
            return worker->node;
    }
    return NO_ONE;
}

/* While the leader refuses entries, a woken call asks again only as often as its node renews the lease
 * (redis/waiting/blocked.h, "Disks"). */
static bool is_a_disk_full(struct sim *sim)
{
    for (int i = 0; i < sim->machine_count; i++) {
        const struct server *server = sim_server(sim, sim->machines[i]->id);

        if (server != NULL && server->room.own == MAILRAFT_ROOM_LAST)
            return true;
    }
    return false;
}

/* After an outage, a node sends no client's request until it has the leader's users (redis/users/acl.h, "Current"). A
 * leader answers its own query for them only when a majority has confirmed its lead, and those messages may be late. */
static bool confirms_users(const struct life *life, const struct server *server)
{
    return life->clients != NULL && clients_await_users(life->clients) && server->reads.confirming.first != NULL;
}

/* Returns whether the node knows that a call is woken, and has a route to the leader, but asks for nothing. */
static bool oversleeps(const struct worker *worker)
{
    struct sim *sim = worker->workers->sim;
    raft_index index = worker->number != 0 && !worker->has_left ? queues_woken_index(sim->queues, worker->number) : 0;

    if (index == 0 || (worker->number == worker->excused_number && sim->now_us < worker->excused_until_us))
        return false;
    const struct machine *machine = sim_machine(sim, worker->node);
    const struct server *server = sim_server(sim, worker->node);

    if (serving_saves_users(machine->life))
        return false;
    if (server != NULL && server->settling.began_us != 0) /* it takes no element meanwhile (raft/settling.h) */
        return false;
    return server != NULL && machine->life->number == cable_life(worker->cable) && !machine->life->paused &&
           machine->ghost.applied_index >= index && server->routing.route.open && !server->waiting &&
           server->forwarding.bytes == 0 && server->proposals.pending_count == 0 && server->trials.held.first == NULL &&
           !confirms_users(machine->life, server) &&
           machine->ghost.applied_index >=
               server->handing.awaited_index; /* its request may wait behind a slow script */
}

static void look_fire(struct event *event)
{
    struct workers *workers = (struct workers *)event;
    bool is_needed = false;

    for (struct worker *worker = workers->list; worker < workers->list + WORKERS; worker++) {
        if (is_a_disk_full(workers->sim)) {
            worker->excused_number = worker->number;
            worker->excused_until_us = workers->sim->now_us + ERRAND_RENEWAL_US;
        }
        worker->overslept = oversleeps(worker) ? worker->overslept + 1 : 0;
        if (worker->overslept > LOOKS_MAX)
            sim_fail("node %d lets call %d sleep on, although entry %" PRIu64 " has woken it", worker->node,
                     worker->number, queues_woken_index(workers->sim->queues, worker->number));
        is_needed = is_needed || worker->number != 0;
    }
    if (is_needed)
        event_schedule(workers->sim, event, workers->sim->now_us + LOOK_US);
}

/* ---- After the faults ---- */

static bool are_answered(struct sim *sim, void *context)
{
    const struct workers *workers = context;

    for (const struct worker *worker = workers->list; worker < workers->list + WORKERS; worker++)
        if (worker->number != 0 && !workers->left_out[sim_machine(sim, worker->node)->position] &&
            (worker->timeout_ms != 0 || !queues_is_waiting(sim->queues, worker->number)))
            return false;
    return true;
}

static bool have_left(struct sim *sim, void *context)
{
    const struct workers *workers = context;

    (void)sim;
    for (int i = 0; i < WORKERS; i++)
        if (workers->list[i].cable != NULL)
            return false;
    return true;
}

void workers_check(struct workers *workers, const bool *left_out, int64_t within_us)
{
    struct sim *sim = workers->sim;

    workers->left_out = left_out;
    if (!sim_run_until(sim, within_us, are_answered, workers))
        sim_fail("without a fault, a worker stays blocked although its answer is due");
    for (int i = 0; i < WORKERS; i++)
        hang_up(&workers->list[i]);
    if (!sim_run_until(sim, within_us, have_left, workers))
        sim_fail("a node keeps the connection of a worker that has hung up");
    int64_t until_us = sim->now_us + within_us + STORE_LEASE_MS * 1000;

    for (int element; (element = queues_find_missing(sim->queues, left_out)) != 0; sim_run_us(sim, 10000))
        if (sim->now_us > until_us)
            sim_fail("element %d is lost: it is neither delivered nor in a list", element);
    queues_check_pops(sim->queues);
}

/* ---- All workers ---- */

struct workers *workers_new(struct sim *sim, int64_t timeout_us)
{
    struct workers *workers = calloc(1, sizeof *workers);

    assert(workers != NULL);
    *workers = (struct workers){
        .look.fire = look_fire, .sim = sim, .timeout_us = timeout_us, .is_flood = sim_chance(sim, 0.3)};
    for (int i = 0; i < WORKERS; i++)
        workers->list[i].workers = workers;
    return workers;
}

void workers_free(struct workers *workers)
{
    if (workers == NULL)
        return;
    for (int i = 0; i < WORKERS; i++)
        if (workers->list[i].cable != NULL)
            cable_close(workers->list[i].cable);
    event_cancel(workers->sim, &workers->look);
    free(workers);
}
