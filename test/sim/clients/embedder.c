/* embedder.c - runs a node through the public library (mailraft/node.h), as a user's program does. The program's
 * threads propose, read, move the lead, and watch the role. It replaces library/setup.c, which reads a config.
 *
 * - A proposal is checked like any other (check_machine.c). So it is UNCERTAIN only if its time is over, or for the
 *   reasons in check_answers.c.
 * - Submissions are checked likewise. Each gets one receipt, and receipts and effects keep their order.
 * - A proposal, read, barrier or backup takes effect after all calls that had returned, and after the earlier
 *   submissions of its node.
 * - A read returns a value that the counter had during the call.
 * - Behind a barrier, the node's own counter has every entry that was committed before the call.
 * - So has a backup. A new cluster on it, or on a survivor, has the value that the counter had at its last entry.
 * - on_change reports a leader only in a term for which that node was elected, and no term falls. A leader that
 *   has caught up has applied an entry of its term. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "library/embedded.h"
#include "raft/members/refound.h"
#include "sim/world.h"

#define BACKUP       "/backup"
#define CALLERS      3
#define BURST_MAX    20
#define PAUSE_US_MAX 20000
#define SHORT_MS_MAX 400
#define LONG_MS      20000

/* ---- The seam ---- */

struct setup *setup_new(const struct mailraft_options *options, struct mailraft_error *err)
{
    struct setup *setup = memory_new(sizeof *setup);

    (void)options, (void)err;
    setup->node = the_sim->life->machine->settings;
    setup->node.awaits_threads = setup->node.is_embedded = true;
    return setup;
}

void setup_free(struct setup *setup)
{
    memory_free(setup);
}

/* ---- The calls ---- */

static void judge(struct life *life, uint64_t number, enum mailraft_outcome outcome, int64_t deadline_us,
                  const struct mailraft_buffer *answer, const struct mailraft_error *err)
{
    static const enum outcome OUTCOMES[] = {[MAILRAFT_OUTCOME_DONE] = OUTCOME_APPLIED,
                                            [MAILRAFT_OUTCOME_REFUSED] = OUTCOME_REFUSED,
                                            [MAILRAFT_OUTCOME_NOT_EXECUTED] = OUTCOME_NOT_EXECUTED,
                                            [MAILRAFT_OUTCOME_UNCERTAIN] = OUTCOME_UNCERTAIN};
    struct proposal *proposal = &the_sim->proposals[number - 1];
    bool has_given_up = clock_now_us() >= deadline_us || life->machine->ghost.stop_asked || life->embedded->has_ended;
    bool may_be_overtaken = life->machine->ghost.excused_us >= proposal->made_us; /* by one that is uncertain */

    sim_trace(the_sim, "\"add %" PRIu64 "\" at %d has outcome %d", number, life->machine->id, outcome);
    if (outcome == MAILRAFT_OUTCOME_NOT_EXECUTED && !has_given_up &&
        !(may_be_overtaken && strstr(err->message, "A later submission") != NULL))
        sim_fail("node %d does not send \"add %" PRIu64 "\" again: %s", life->machine->id, number, err->message);
    proposal->names_route = !has_given_up;
    check_answer(life->machine,
                 &(struct letter){.number = number,
                                  .reply = {.outcome = OUTCOMES[outcome], .index = proposal->index, .bytes = *answer}});
    if (outcome == MAILRAFT_OUTCOME_DONE && proposal->index > the_sim->embedded_index)
        the_sim->embedded_index = proposal->index;
}

/* The facts at the beginning of a call. */
struct call_start {
    raft_index index;                        /* the newest entry that any call had seen */
    uint64_t receipt_number, proposal_count; /* the node's open submissions lie between these */
};

static struct call_start start_call(const struct life *life)
{
    return (struct call_start){the_sim->embedded_index, life->receipt_number, the_sim->proposal_count};
}

static void check_not_overtaken(const struct life *life, const struct proposal *submission)
{
    if (submission->outcome == OUTCOME_APPLIED && submission->index_max != 0 &&
        submission->index > submission->index_max)
        sim_fail("a call at node %d has overtaken the submission in entry %" PRIu64, life->machine->id,
                 submission->index);
}

/* Checks a call that is DONE, and has seen the entries up to `index`. */
static void check_order(const struct life *life, struct call_start start, raft_index index, const char *call)
{
    if (index < start.index)
        sim_fail("%s at node %d lacks entry %" PRIu64, call, life->machine->id, start.index);
    for (uint64_t i = start.receipt_number; i < start.proposal_count; i++) {
        struct proposal *earlier = &the_sim->proposals[i];

        if (earlier->submitter == life->number && (earlier->index_max == 0 || index < earlier->index_max)) {
            earlier->index_max = index;
            check_not_overtaken(life, earlier);
        }
    }
}

static void propose(struct life *life, int timeout_ms, struct mailraft_buffer *answer)
{
    struct mailraft_error err;
    char request[30];
    struct call_start start = start_call(life);
    uint64_t number = check_proposed(the_sim);
    int64_t deadline_us = clock_now_us() + 1000 * (int64_t)timeout_ms;

    snprintf(request, sizeof request, "add %" PRIu64, number);
    judge(life, number, mailraft_node_propose(life->embedded, request, strlen(request), timeout_ms, answer, &err),
          deadline_us, answer, &err);
    if (the_sim->proposals[number - 1].outcome == OUTCOME_APPLIED)
        check_order(life, start, the_sim->proposals[number - 1].index - 1, "a proposal");
}

struct submitted {
    uint64_t number;
    int64_t deadline_us;
};

static void submit_some(struct life *life, int timeout_ms)
{
    struct mailraft_error err;
    char request[30];

    for (int64_t count = sim_draw(the_sim, 1, BURST_MAX); count > 0; count--) {
        struct submitted *tag = memory_new(sizeof *tag);

        *tag = (struct submitted){check_proposed(the_sim), clock_now_us() + 1000 * (int64_t)timeout_ms};
        snprintf(request, sizeof request, "add %" PRIu64, tag->number);
        the_sim->proposals[tag->number - 1].submitter = life->number;
        if (!mailraft_node_submit(life->embedded, request, strlen(request), timeout_ms, tag, &err))
            memory_free(tag);
        if (sim_flip_coin()) /* so the route may change in the middle of a burst */
            thread_work(sim_draw(the_sim, 1, MIN(PAUSE_US_MAX, the_sim->library.pause_us_max) / 4));
    }
}

/* A tag whose receipt never comes is found as a leak. */
static void on_receipt(void *context, struct mailraft_node *node, const struct mailraft_receipt *receipt)
{
    struct life *life = context;
    struct submitted *tag = receipt->tag;
    raft_index index = the_sim->proposals[tag->number - 1].index;

    (void)node;
    judge(life, tag->number, receipt->outcome, tag->deadline_us, &receipt->answer, &receipt->error);
    if (tag->number < life->receipt_number ||
        (receipt->outcome == MAILRAFT_OUTCOME_DONE && index < life->receipt_index))
        sim_fail("submission %" PRIu64 " of node %d has been overtaken", tag->number, life->machine->id);
    check_not_overtaken(life, &the_sim->proposals[tag->number - 1]);
    life->receipt_number = tag->number;
    if (receipt->outcome == MAILRAFT_OUTCOME_DONE) {
        life->receipt_index = index;
        the_sim->embedded_receipts++;
    }
    memory_free(tag);
}

static void read_counter(struct life *life, int timeout_ms, struct mailraft_buffer *answer)
{
    struct mailraft_error err;
    struct call_start start = start_call(life);
    raft_index first = 0, last = 0;

    if (mailraft_node_read(life->embedded, "get", 3, timeout_ms, answer, &err) != MAILRAFT_OUTCOME_DONE)
        return;
    mailraft_buffer_put(answer, "", 1);
    int64_t value = strtoll((const char *)answer->bytes, NULL, 10);
    for (raft_index index = MAX(start.index, 1); index <= the_sim->chosen_count; index++) {
        struct count count = check_chosen(the_sim, index)->count;

        if (count.value == value || (value == 0 && count.deadline_us != MAILRAFT_NO_DEADLINE)) {
            first = first != 0 ? first : index;
            last = index;
        }
    }
    if (first == 0)
        sim_fail("node %d reads %" PRId64 ", which the counter has not had since entry %" PRIu64, life->machine->id,
                 value, start.index);
    check_order(life, start, last, "a read");
    the_sim->embedded_index = MAX(the_sim->embedded_index, first);
    the_sim->embedded_reads++;
}

static void pass_barrier(struct life *life, int timeout_ms)
{
    struct mailraft_error err;
    struct call_start start = start_call(life);

    if (mailraft_node_barrier(life->embedded, timeout_ms, &err) != MAILRAFT_OUTCOME_DONE)
        return;
    raft_index applied = life->machine->ghost.applied_index;
    check_order(life, start, check_skip_parts(MIN(applied, mailraft_node_state(life->embedded).applied_index)),
                "the state behind a barrier");
    the_sim->embedded_index = MAX(the_sim->embedded_index, applied);
    the_sim->embedded_barriers++;
}

static void back_up(struct life *life, int timeout_ms)
{
    struct mailraft_error err;
    struct snapshot head = {.index = 0};
    struct call_start start = start_call(life);

    if (!mailraft_node_backup(life->embedded, BACKUP, timeout_ms, &err))
        return;
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    if (!snapshot_reader_open(reader, NULL, BACKUP, "", &head, &err) || !snapshot_reader_check(reader, &err))
        sim_fail("the backup of node %d is not whole: %s", life->machine->id, err.message);
    check_order(life, start, head.index, "a backup");
    snapshot_reader_close(reader);
    snapshot_fini(&head);
    memory_free(reader);
}

static void look_around(struct life *life, int timeout_ms, struct mailraft_buffer *text)
{
    struct mailraft_error err;
    struct mailraft_member_info info;

    if (mailraft_node_member(life->embedded, life->machine->id, &info) && !info.is_connected)
        sim_fail("node %d is not connected to itself", info.id);
    if (mailraft_node_why(life->embedded, timeout_ms, text, &err) && text->size == 0)
        sim_fail("node %d has nothing to say about its leader", life->machine->id);
}

static bool has_stopped(const struct life *life)
{
    return mailraft_node_state(life->embedded).role == MAILRAFT_ROLE_STOPPED;
}

/* Waits until the next call is due. Returns false if there will be none. */
static bool await_turn(const struct life *life)
{
    int64_t due_us = the_sim->now_us + sim_draw(the_sim, 1, the_sim->library.pause_us_max);

    while (!life->machine->ghost.stop_asked && !has_stopped(life)) {
        if (the_sim->now_us >= due_us && the_sim->now_us < the_sim->library.until_us)
            return true;
        thread_work(the_sim->now_us < due_us ? MIN(due_us - the_sim->now_us, PAUSE_US_MAX) : PAUSE_US_MAX);
    }
    return false;
}

static void call_again_and_again(void *context)
{
    struct life *life = context;
    bool makes_backups = !life->has_backup_thread; /* a slow backup could otherwise replace a newer one */
    struct mailraft_buffer answer = {.bytes = NULL};
    struct mailraft_error err;

    life->has_backup_thread = true;
    while (await_turn(life)) {
        int timeout_ms = sim_chance(the_sim, 0.2)
                             ? (int)sim_draw(the_sim, 0, MIN(SHORT_MS_MAX, the_sim->library.long_ms / 4))
                             : the_sim->library.long_ms;

        if (the_sim->library.moves_lead && sim_chance(the_sim, 0.003))
            mailraft_node_transfer(life->embedded, 0, SHORT_MS_MAX, &err);
        else if (makes_backups && the_sim->makes_backups && sim_chance(the_sim, 0.02))
            back_up(life, timeout_ms);
        else if (sim_chance(the_sim, 0.01))
            look_around(life, timeout_ms, &answer);
        else if (sim_chance(the_sim, 0.15))
            submit_some(life, timeout_ms);
        else if (sim_chance(the_sim, 0.2))
            pass_barrier(life, timeout_ms);
        else if (sim_chance(the_sim, 0.3))
            read_counter(life, timeout_ms, &answer);
        else
            propose(life, timeout_ms, &answer);
    }
    buffer_fini(&answer);
}

static void on_change(void *context, struct mailraft_node *node, const struct mailraft_state *state)
{
    struct life *life = context;

    (void)node;
    if (state->term < life->told_term)
        sim_fail("on_change of node %d gets term %" PRIu64 " after %" PRIu64, state->id, state->term, life->told_term);
    life->told_term = state->term;
    if (state->role == MAILRAFT_ROLE_LEADER &&
        (state->term >= the_sim->leaders_room || the_sim->leaders[state->term] != state->id))
        sim_fail("on_change says that node %d leads term %" PRIu64 ", but it was not elected", state->id, state->term);
    if (state->has_caught_up && check_chosen(the_sim, life->machine->ghost.applied_index)->entry->term < state->term)
        sim_fail("on_change says too early that node %d has caught up", state->id);
}

/* ---- The program ---- */

/* Shows the node to the checkers, which need it before mailraft_node_open() returns. This thread runs as soon as that
 * function waits, and before the node's own threads. The newest of those has the node as its context. */
static void find_node(void *context)
{
    struct life *life = context;

    assert(strcmp(life->threads->name, "server") == 0);
    life->embedded = life->threads->context;
    life->node = life->embedded->node;
}

static void use_node(struct life *life)
{
    struct thread callers[CALLERS];
    struct mailraft_error err;
    int count = the_sim->library.program == NULL ? CALLERS : 0;

    if (the_sim->library.program != NULL)
        the_sim->library.program(life->embedded);
    for (int i = 0; i < count; i++)
        thread_start(&callers[i], "caller", call_again_and_again, life, &err);
    for (int i = 0; i < count; i++)
        thread_join(&callers[i]);
    while (!has_stopped(life))
        thread_work(PAUSE_US_MAX);
}

void embedder_run(struct life *life)
{
    struct machine *machine = life->machine;
    const struct mailraft_options options = {.size = sizeof options,
                                             .machine = &life->counting,
                                             .on_change = on_change,
                                             .context = life,
                                             .tells_caught_up = true,
                                             .on_receipt = the_sim->library.program == NULL ? on_receipt : NULL};
    struct thread finder;

    counting_begin(life);
    client_start(life);
    thread_start(&finder, "finder", find_node, life, &machine->ended_err);
    machine->ended_err.class = NULL;
    struct mailraft_node *node = mailraft_node_open(&options, &machine->ended_err);
    if (node != NULL)
        use_node(life);
    life->node = NULL;
    machine->ended_well =
        node != NULL ? mailraft_node_close(node, &machine->ended_err) : machine->ended_err.class == NULL;
    thread_join(&finder);
    client_stop(life);
}

struct refounder {
    struct machine *machine;
    bool restores;
};

static void check_new_cluster(struct life *life, raft_index last_index)
{
    struct node_settings *settings = &life->machine->settings;
    struct snapshot newest, head = {.index = 0};
    struct mailraft_error err;
    char path[DISK_PATH_MAX];

    settings->is_embedded = true;
    if (!snapshot_find(SIM_DATA_DIR, &newest, &err) ||
        !refound_load_backup(
            settings, &(struct snapshot_source){.path = snapshot_path(SIM_DATA_DIR, newest.index, newest.term, path)},
            &head, &err))
        sim_fail("the new cluster of node %d has no snapshot: %s", life->machine->id, err.message);
    if (head.index != last_index + REFOUND_INDEX_GAP ||
        life->counter.value != check_chosen(the_sim, last_index)->count.value)
        sim_fail("the new cluster of node %d lacks the state of entry %" PRIu64, life->machine->id, last_index);
    snapshot_fini(&newest);
    snapshot_fini(&head);
}

static void refound_main(void *context)
{
    struct refounder *work = context;
    struct life *life = work->machine->life;
    const struct mailraft_options options = {.size = sizeof options, .machine = &life->counting};
    struct mailraft_recovery recovery;
    struct mailraft_error err;

    counting_begin(life);
    if (work->restores ? !mailraft_restore(&options, BACKUP, &recovery, &err)
                       : !mailraft_force_new_cluster(&options, true, NULL, &err) ||
                             !mailraft_force_new_cluster(&options, false, &recovery, &err))
        sim_fail("node %d cannot found a new cluster: %s", work->machine->id, err.message);
    if (life->counter.value != 0)
        sim_fail("the machine of node %d is not empty afterwards", work->machine->id);
    check_new_cluster(life, recovery.last_index);
}

void sim_refound_embedded(struct sim *sim, raft_id id, bool restores)
{
    struct refounder work = {sim_machine(sim, id), restores};

    sim->refounded = true;
    if (restores)
        sim_disk_empty(sim, id);
    sim_run_on(sim, id, refound_main, &work);
}

void sim_embed(struct sim *sim)
{
    sim->embedding = sim->counting = sim->telling = true;
    sim->library = (struct library_load){
        .until_us = CLOCK_NEVER, .pause_us_max = PAUSE_US_MAX, .long_ms = LONG_MS, .moves_lead = true};
}
