/* proposer.c - the counter machine of each life, and its client: a thread that takes the answers to proposals. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "sim/faults/operators.h"

#define NOT_ANSWERED_MAX 64           /* proposals without an answer in one life */
#define FIRST_ORDER      (1ULL << 62) /* requests of operators have numbers from here on */
#define FIRST_BARRIER    (1ULL << 63) /* a barrier's number is this, plus the entries that were committed before it */

/* ---- The machine ---- */

static bool machine_prepare(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    struct mailraft_machine counter = counter_machine(&((struct life *)context)->counter);

    return counter.prepare(counter.context, proposal, command);
}

/* Applies the entries one by one, so that the checker sees the state after each. */
static bool machine_apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                          struct mailraft_standing *standing, struct mailraft_error *err)
{
    struct life *life = context;
    struct mailraft_machine counter = counter_machine(&life->counter);

    thread_replay();
    for (size_t i = 0; i < count; i++) {
        if (the_sim->library.apply_us > 0 && entries[i]->command != NULL)
            thread_work(the_sim->library.apply_us);
        check_applying(life->machine, entries[i]);
        counter.apply(counter.context, &entries[i], 1, standing, err);
        check_applied(life->machine, &life->counter);
    }
    return true;
}

static void machine_read(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    struct mailraft_machine counter = counter_machine(&((struct life *)context)->counter);

    counter.read(counter.context, query, size, time_us, reply);
}

static void *machine_snapshot_begin(void *context)
{
    struct mailraft_machine counter = counter_machine(&((struct life *)context)->counter);

    return counter.snapshot_begin(counter.context);
}

static bool machine_snapshot_write(void *context, void *snapshot, size_t size, struct mailraft_buffer *bytes,
                                   bool *more, struct mailraft_error *err)
{
    struct mailraft_machine counter = counter_machine(&((struct life *)context)->counter);

    thread_work(PORTION_US);
    return counter.snapshot_write(counter.context, snapshot, size, bytes, more, err);
}

static void machine_snapshot_end(void *context, void *snapshot)
{
    (void)context, (void)snapshot; /* the counter has nothing to free */
}

static bool machine_restore(void *context, const void *bytes, size_t size, bool first, bool last,
                            struct mailraft_error *err)
{
    struct life *life = context;
    struct mailraft_machine counter = counter_machine(&life->counter);

    if (last)
        thread_load(life->machine);
    if (!counter.restore(counter.context, bytes, size, first, last, err))
        return false;
    if (last) {
        check_restored(life->machine, life->counter.index);
        check_applied(life->machine, &life->counter);
    }
    return true;
}

/* ---- Trials, each of one "add" ---- */

static int64_t addend_of(const void *command, size_t size)
{
    char text[40];

    snprintf(text, sizeof text, "%.*s", (int)size, (const char *)command);
    return strncmp(text, "add ", 4) == 0 ? strtoll(text + 4, NULL, 10) : 0;
}

static bool machine_needs_trial(void *context, const void *command, size_t size)
{
    int64_t addend = addend_of(command, size), every = the_sim->library.trial_every;

    (void)context;
    return every > 0 && addend > 1 && addend % every < 2;
}

static void machine_trial_begin(void *context, const struct mailraft_trial *trial)
{
    (void)trial;
    ((struct life *)context)->tried_addend = 0;
}

static enum mailraft_verdict machine_trial_run(void *context, const void *command, size_t size,
                                               struct mailraft_buffer *answer)
{
    struct life *life = context;
    char text[30];

    if (life->tried_addend != 0)
        return MAILRAFT_POSTPONED;
    life->tried_addend = addend_of(command, size);
    snprintf(text, sizeof text, "%" PRId64, life->counter.value + life->tried_addend);
    mailraft_buffer_put(answer, text, strlen(text));
    return MAILRAFT_TRIED;
}

static void machine_trial_end(void *context, struct mailraft_buffer *effects)
{
    const struct life *life = context;
    char text[60];

    snprintf(text, sizeof text, "if %" PRId64 " add %" PRId64, life->counter.value, life->tried_addend);
    mailraft_buffer_put(effects, text, strlen(text));
}

/* ---- The client ---- */

/* Checks the promise of raft/requests/barriers.h. */
static void check_barrier(const struct life *life, const struct letter *reply)
{
    const struct machine *machine = life->machine;
    raft_index index = reply->reply.index;

    if (reply->reply.outcome != OUTCOME_READ)
        return;
    the_sim->barriers++;
    if (index < reply->number - FIRST_BARRIER)
        sim_fail("a barrier at node %d names entry %llu, but later ones were committed before it came", machine->id,
                 (unsigned long long)index);
    if (index > the_sim->chosen_count)
        sim_fail("a barrier at node %d names entry %llu, which is not committed", machine->id,
                 (unsigned long long)index);
    if (check_skip_parts(machine->ghost.applied_index) < index && !life->has_led)
        sim_fail("a barrier at node %d ends before entry %llu is applied", machine->id, (unsigned long long)index);
}

static void client_main(void *context)
{
    struct life *life = context;
    struct letter *letter;
    int64_t now_us;

    while ((letter = pile_take(life->client_pile, LANE_CLIENTS, CLOCK_NEVER, &now_us)) != NULL) {
        assert(letter->kind == LETTER_REPLY);
        life->not_answered--;
        if (letter->number >= FIRST_BARRIER)
            check_barrier(life, letter);
        else if (letter->number < FIRST_ORDER)
            check_answer(life->machine, letter);
        else if (the_sim->operators != NULL)
            operators_answered(the_sim, letter);
        letter_free(letter);
    }
}

void counting_begin(struct life *life)
{
    counter_init(&life->counter);
    life->counting = (struct mailraft_machine){.size = sizeof life->counting,
                                               .context = life,
                                               .prepare = machine_prepare,
                                               .apply = machine_apply,
                                               .read = machine_read,
                                               .snapshot_begin = machine_snapshot_begin,
                                               .snapshot_write = machine_snapshot_write,
                                               .snapshot_end = machine_snapshot_end,
                                               .restore = machine_restore,
                                               .needs_trial = the_sim->library.has_trials ? machine_needs_trial : NULL,
                                               .trial_begin = machine_trial_begin,
                                               .trial_run = machine_trial_run,
                                               .trial_end = machine_trial_end};
    if (the_sim->refounded)
        life->counting = counter_machine(&life->counter);
    life->machine->settings.machine = &life->counting;
}

void client_start(struct life *life)
{
    struct mailraft_error err;

    life->client_pile = pile_new();
    thread_start(&life->client, "client", client_main, life, &err);
}

void client_stop(struct life *life)
{
    pile_close(life->client_pile);
    thread_join(&life->client);
    pile_free(life->client_pile);
}

/* ---- Functions for tests ---- */

void sim_count(struct sim *sim)
{
    sim->counting = true;
}

bool sim_may_propose(const struct sim *sim, raft_id id)
{
    const struct life *life = sim_machine(sim, id)->life;

    return life != NULL && life->node != NULL && life->client_pile != NULL && life->not_answered < NOT_ANSWERED_MAX;
}

/* view: what the client knows of the route to the leader (raft/requests/route.h). */
static bool propose(struct sim *sim, raft_id id, const char *request, uint64_t view)
{
    struct life *life = sim_machine(sim, id)->life;
    struct letter_list letters = {0};
    struct letter *letter;

    if (!sim_may_propose(sim, id))
        return false;
    life->not_answered++;
    life_enter(sim, life);
    letter = letter_new(LETTER_PROPOSE);
    letter->view = view;
    letter->proposer = (struct proposer){.pile = life->client_pile, .number = check_proposed(sim)};
    sim->proposals[letter->proposer.number - 1].names_route = view != VIEW_HERE;
    mailraft_buffer_put(&letter->request, request, strlen(request));
    sim_trace(sim, "proposal %llu at %d: %s", (unsigned long long)letter->proposer.number, id, request);
    letter_list_add(&letters, letter);
    node_ask(life->node, &letters);
    life_leave(sim);
    return true;
}

bool sim_propose(struct sim *sim, raft_id id, const char *request)
{
    return propose(sim, id, request, VIEW_HERE);
}

bool sim_propose_anywhere(struct sim *sim, raft_id id, const char *request)
{
    const struct server *server = sim_server(sim, id);

    return propose(sim, id, request, server != NULL ? server->routing.view : VIEW_HERE);
}

void sim_ask_barrier(struct sim *sim, raft_id id)
{
    struct life *life = sim_machine(sim, id)->life;
    struct letter_list letters = {0};

    if (!sim_may_propose(sim, id) || sim_server(sim, id) == NULL)
        return;
    life->not_answered++;
    life_enter(sim, life);
    letter_list_add(&letters, letter_new(LETTER_BARRIER));
    letters.first->view = sim_server(sim, id)->routing.view;
    letters.first->proposer = (struct proposer){.pile = life->client_pile, .number = FIRST_BARRIER + sim->chosen_count};
    sim_trace(sim, "barrier at %d", id);
    node_ask(life->node, &letters);
    life_leave(sim);
}

uint64_t sim_order(struct sim *sim, raft_id id, const struct admin *order)
{
    struct life *life = sim_machine(sim, id)->life;
    struct letter_list letters = {0};
    struct letter *letter;

    life->not_answered++;
    life_enter(sim, life);
    letter = letter_new(LETTER_ADMIN);
    letter->view = sim_server(sim, id)->routing.view;
    letter->proposer = (struct proposer){.pile = life->client_pile, .number = FIRST_ORDER + sim->orders};
    admin_put(&letter->request, order);
    sim_trace(sim, "order at %d: verb=%d stage=%d id=%d leaving=%d", id, order->verb, order->stage, order->id,
              order->leaving_id);
    letter_list_add(&letters, letter);
    node_ask(life->node, &letters);
    life_leave(sim);
    return FIRST_ORDER + sim->orders++;
}

int sim_not_answered(const struct sim *sim, raft_id id)
{
    const struct life *life = sim_machine(sim, id)->life;

    return life != NULL ? life->not_answered : 0;
}

uint64_t sim_outcomes(const struct sim *sim, enum outcome outcome)
{
    return sim->outcomes[outcome];
}

const struct counter *sim_counter(const struct sim *sim, raft_id id)
{
    const struct life *life = sim_machine(sim, id)->life;

    return life != NULL && life->client_pile != NULL ? &life->counter : NULL;
}
