#include "raft/machine/applier.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "check.h"
#include "counter.h"
#include "sim/sim.h"

/* An applier on a simulated machine, with the piles of the server and of a client. play() is the test itself. */
struct scene {
    struct sim *sim;
    void (*play)(struct scene *scene);
    const struct mailraft_machine *machine;
    struct applier *applier;
    struct snapshot_keeper *keeper;
    struct pile *server, *client;
    struct counter counter;
};

static void await_keeper(struct scene *scene)
{
    int64_t now_us;
    for (bool ended = false; !ended;) {
        struct letter *letter = pile_take(scene->server, LANE_CONTROL, CLOCK_NEVER, &now_us);
        ended = letter->kind == LETTER_KEEPER_ENDED;
        letter_free(letter);
    }
}

static void live(void *context)
{
    struct scene *scene = context;
    struct mailraft_error err;
    scene->server = pile_new();
    scene->client = pile_new();
    cr_assert(disk_make_folder(SIM_DATA_DIR "/snapshot", &err));
    scene->keeper = keeper_start(SIM_DATA_DIR, NULL, scene->server, &err);
    static struct node_settings settings = {.data_dir = SIM_DATA_DIR};
    settings.machine = scene->machine;
    scene->applier = applier_start(&settings, scene->keeper, scene->server, sim_log(scene->sim, 1), &err);
    scene->play(scene);
    keeper_close(scene->keeper);
    await_keeper(scene); /* until then, it may write to the applier */
    if (scene->applier != NULL) {
        applier_close(scene->applier);
        applier_join(scene->applier);
    }
    keeper_join(scene->keeper);
    pile_free(scene->server);
    pile_free(scene->client);
}

static void play_with(const struct mailraft_machine *machine, void (*test)(struct scene *))
{
    static struct scene scene;
    struct mailraft_machine counter = counter_machine(&scene.counter);
    scene = (struct scene){.sim = sim_new(0), .play = test, .machine = machine};
    if (machine == NULL)
        scene.machine = &counter;
    counter_init(&scene.counter);
    sim_log_keep(scene.sim);
    sim_add_machine(scene.sim, 1);
    cr_assert(sim_run_on(scene.sim, 1, live, &scene));
    sim_free(scene.sim);
}

static void play(void (*test)(struct scene *))
{
    play_with(NULL, test);
}

/* Entries from index `first` on, with one command each. "" stands for a no-op. */
static struct batch *batch(raft_index first, const char *const *commands, size_t count)
{
    static const uint8_t WALL_OFFSET[8] = {44};
    struct batch *entries = batch_new();
    for (size_t i = 0; i < count; i++) {
        bool command = commands[i][0] != '\0';
        batch_add(entries, entry_new(command ? ENTRY_COMMAND : ENTRY_NO_OP, 3, first + i, (int64_t)(1000 * (first + i)),
                                     command ? (const void *)commands[i] : WALL_OFFSET,
                                     command ? strlen(commands[i]) : sizeof WALL_OFFSET));
    }
    return entries;
}

#define BATCH(first, ...)                                                                                              \
    batch(first, (const char *const[]){__VA_ARGS__}, sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *))

static struct wait *wait_for(struct scene *scene, raft_index first, size_t count)
{
    struct wait *waits = memory_new(count * sizeof *waits);
    for (size_t i = 0; i < count; i++)
        waits[i] = (struct wait){.index = first + i, .proposer = {.pile = scene->client, .number = 100 + first + i}};
    return waits;
}

/* Takes the server's next letter, which must be a LETTER_APPLIED. */
static void expect_applied(struct scene *scene, raft_index index, size_t entry_bytes)
{
    int64_t now_us;
    struct letter *letter = pile_take(scene->server, LANE_CLIENTS, clock_now_us() + 1000000, &now_us);
    cr_assert_not_null(letter);
    cr_assert_eq(letter->kind, LETTER_APPLIED);
    cr_assert_eq(letter->applied.index, index);
    cr_assert_eq(letter->applied.entry_bytes, entry_bytes);
    letter_free(letter);
}

static void expect_reply(struct scene *scene, uint64_t number, raft_index index, const char *text)
{
    int64_t now_us;
    struct letter *letter = pile_take(scene->client, LANE_CLIENTS, clock_now_us() + 1000000, &now_us);
    cr_assert_not_null(letter);
    cr_assert_eq(letter->kind, LETTER_REPLY);
    cr_assert_eq(letter->number, number);
    cr_assert_eq(letter->reply.outcome, OUTCOME_APPLIED);
    cr_assert_eq(letter->reply.index, index);
    cr_assert_eq(letter->reply.bytes.size, strlen(text));
    cr_assert_arr_eq(letter->reply.bytes.bytes, text, strlen(text));
    letter_free(letter);
}

static void expect_no_reply(struct scene *scene)
{
    int64_t now_us;
    cr_assert_null(pile_try(scene->client, LANE_CLIENTS, &now_us));
}

/* ---- Replies ---- */

static void reply_by_hand(struct scene *scene)
{
    int64_t now_us;
    struct mailraft_buffer bytes = {.bytes = NULL};
    mailraft_buffer_put(&bytes, "no", 2);
    applier_reply(&(struct proposer){.pile = scene->client, .number = 9}, OUTCOME_REFUSED, 0, NO_ONE, &bytes);
    cr_assert_null(bytes.bytes, "the letter has taken the bytes");
    struct letter *letter = pile_try(scene->client, LANE_INNER, &now_us);
    cr_assert_eq(letter->number, 9);
    cr_assert_eq(letter->reply.outcome, OUTCOME_REFUSED);
    cr_assert_arr_eq(letter->reply.bytes.bytes, "no", 2);
    letter_free(letter);
    mailraft_buffer_put(&bytes, "no", 2);
    applier_reply(&(struct proposer){.pile = NULL, .number = 9}, OUTCOME_REFUSED, 0, NO_ONE, &bytes);
    cr_assert_not_null(bytes.bytes, "nobody waits, so the bytes stay with the caller");
    buffer_fini(&bytes);
    expect_no_reply(scene);
}

Test(applier, gives_the_bytes_of_a_reply_away_only_if_somebody_waits)
{
    play(reply_by_hand);
}

/* ---- Large answers ---- */

static struct scene *the_scene;
static size_t given;       /* answers that the machine has written */
static size_t seen;        /* answers that have reached the client */
static size_t waiting_max; /* most answers that were written, and had not reached the client */

/* Writes an answer that is so large that it should leave before the next one is written. */
static void answer_large(struct mailraft_buffer *reply)
{
    static const uint8_t LARGE[100 * 1024];
    struct letter *letter;
    int64_t now_us;
    while ((letter = pile_try(the_scene->client, LANE_CLIENTS, &now_us)) != NULL) {
        seen++;
        letter_free(letter);
    }
    if (given - seen > waiting_max)
        waiting_max = given - seen;
    given++;
    mailraft_buffer_put(reply, LARGE, sizeof LARGE);
}

static bool apply_large(void *context, const struct mailraft_entry *const *entries, size_t count,
                        struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)err;
    for (size_t i = 0; i < count; i++)
        if (entries[i]->reply != NULL)
            answer_large(entries[i]->reply);
    *standing = (struct mailraft_standing){.deadline_us = MAILRAFT_NO_DEADLINE};
    return true;
}

static void read_large(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    (void)context, (void)query, (void)size, (void)time_us;
    answer_large(reply);
}

/* Asks queries under the numbers 1 to `count`. */
static void query_many(struct scene *scene, uint64_t count)
{
    struct letter_list queries = {0};
    for (uint64_t i = 1; i <= count; i++) {
        struct letter *query = letter_new(LETTER_QUERY);
        query->proposer = (struct proposer){.pile = scene->client, .number = i};
        letter_list_add(&queries, query);
    }
    applier_query(scene->applier, &queries);
}

static void answer_many(struct scene *scene)
{
    the_scene = scene;
    applier_apply(scene->applier, BATCH(1, "a", "b", "c", "d", "e", "f", "g", "h"), wait_for(scene, 2, 6), 6);
    query_many(scene, 6);
    expect_applied(scene, 8, 8 * (ENTRY_HEAD_BYTES + 1));
    cr_assert_eq(given, 12);
    cr_assert_eq(waiting_max, 0, "%zu answers had to wait for another one", waiting_max);
}

Test(applier, sends_large_answers_one_by_one)
{
    static const struct mailraft_machine LARGE = {.apply = apply_large, .read = read_large};
    play_with(&LARGE, answer_many);
}

#define HUGE_BYTES (1024 * 1024)
#define HUGE_COUNT 40

static void read_huge(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    static const uint8_t HUGE[HUGE_BYTES];
    (void)context, (void)query, (void)size, (void)time_us;
    mailraft_buffer_put(reply, HUGE, HUGE_BYTES);
    given++;
}

static const struct mailraft_machine HUGE_ANSWERS = {.apply = apply_large, .read = read_huge};

static void answer_with_much(struct scene *scene)
{
    int64_t now_us;
    query_many(scene, HUGE_COUNT);
    for (uint64_t i = 1; i <= HUGE_COUNT; i++) {
        struct letter *letter = pile_take(scene->client, LANE_CLIENTS, clock_now_us() + 1000000, &now_us);
        cr_assert_not_null(letter);
        cr_assert_eq(letter->number, i);
        cr_assert_leq(given, i + 16, "%zu answers were written, but only %zu handled", given, (size_t)i - 1);
        letter_free(letter);
    }
}

Test(applier, waits_if_nobody_handles_its_answers)
{
    play_with(&HUGE_ANSWERS, answer_with_much);
}

static void ask_and_take_nothing(struct scene *scene)
{
    int64_t now_us;
    query_many(scene, HUGE_COUNT);
    cr_assert_null(pile_take(scene->server, LANE_CLIENTS, clock_now_us() + 1000, &now_us));
    cr_assert_gt(given, 0);
    cr_assert_lt(given, HUGE_COUNT);
}

Test(applier, ends_even_if_nobody_handles_its_answers)
{
    play_with(&HUGE_ANSWERS, ask_and_take_nothing);
}

/* ---- Entries ---- */

static void apply_one_batch(struct scene *scene)
{
    struct batch *entries = BATCH(1, "", "add 2", "add 3");
    size_t bytes = entries->bytes;
    applier_apply(scene->applier, entries, NULL, 0);
    expect_applied(scene, 3, bytes);
    expect_no_reply(scene);
    cr_assert_eq(scene->counter.value, 5);
    cr_assert_eq(scene->counter.index, 3);
}

Test(applier, applies_entries_and_reports_how_far_it_is)
{
    play(apply_one_batch);
}

static void apply_for_some(struct scene *scene)
{
    applier_apply(scene->applier, BATCH(1, "", "add 2", "add 3", "add 4"), wait_for(scene, 2, 2), 2);
    expect_reply(scene, 102, 2, "2");
    expect_reply(scene, 103, 3, "5");
    applier_apply(scene->applier, BATCH(5, "add 1"), wait_for(scene, 5, 1), 1);
    expect_reply(scene, 105, 5, "10");
    expect_no_reply(scene);
}

Test(applier, answers_only_proposers_who_wait)
{
    play(apply_for_some);
}

static struct mailraft_entry shown[10];
static char commands[10][20];
static size_t shown_count;

static bool note(void *context, const struct mailraft_entry *const *entries, size_t count,
                 struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)err;
    for (size_t i = 0; i < count; i++) {
        snprintf(commands[shown_count], sizeof commands[0], "%.*s", (int)entries[i]->size,
                 entries[i]->command == NULL ? "" : (const char *)entries[i]->command);
        shown[shown_count++] = *entries[i];
    }
    *standing = (struct mailraft_standing){.deadline_us = 777, .memory_bytes = 4711};
    return true;
}

static const struct mailraft_machine NOTES = {.apply = note};

static void show_entries(struct scene *scene)
{
    int64_t now_us;
    struct batch *entries = BATCH(1, "add 1", "", "add 22");
    batch_add(entries, entry_new(ENTRY_CONFIG, 3, 4, 4000, "who belongs", 11));
    batch_add(entries, entry_new(ENTRY_TIME, 3, 5, 5000, NULL, 0));
    applier_apply(scene->applier, entries, wait_for(scene, 3, 1), 1);
    struct letter *letter = pile_take(scene->server, LANE_CLIENTS, clock_now_us() + 1000000, &now_us);
    cr_assert_eq(letter->applied.deadline_us, 777, "what the machine says of itself is reported");
    cr_assert_eq(letter->applied.memory_bytes, 4711);
    cr_assert_eq(applier_memory_bytes(scene->applier), 4711);
    letter_free(letter);

    static const char *const COMMANDS[] = {"add 1", "", "add 22", "", ""};
    cr_assert_eq(shown_count, 5);
    for (size_t i = 0; i < 5; i++) {
        cr_assert_eq(shown[i].index, i + 1);
        cr_assert_eq(shown[i].time_us, 1000 * (int64_t)(i + 1));
        cr_assert_str_eq(commands[i], COMMANDS[i]);
        cr_assert_eq(shown[i].command != NULL, COMMANDS[i][0] != '\0', "only commands are shown");
        cr_assert_eq(shown[i].wall_offset_us, i == 0 ? 0 : 44, "the offset in the newest no-op");
        cr_assert_eq(shown[i].reply != NULL, i == 2);
    }
}

Test(applier, shows_the_machine_every_entry_with_its_time)
{
    play_with(&NOTES, show_entries);
}

static void tell_deadline(struct scene *scene)
{
    int64_t now_us;
    applier_apply(scene->applier, BATCH(1, "add 2", "deadline 777"), NULL, 0);
    struct letter *letter = pile_take(scene->server, LANE_CLIENTS, clock_now_us() + 1000000, &now_us);
    cr_assert_eq(letter->applied.deadline_us, 777);
    cr_assert_eq(letter->applied.memory_bytes, sizeof(struct counter));
    letter_free(letter);
    applier_apply(scene->applier, BATCH(3, "deadline 777000"), NULL, 0);
    letter = pile_take(scene->server, LANE_CLIENTS, clock_now_us() + 1000000, &now_us);
    cr_assert_eq(letter->applied.deadline_us, 777000);
    letter_free(letter);
}

Test(applier, reports_the_deadline_that_the_machine_wants)
{
    play(tell_deadline);
}

/* ---- Queries ---- */

static void query(struct scene *scene, uint64_t number, int64_t time_us)
{
    struct letter_list queries = {0};
    struct letter *letter = letter_new(LETTER_QUERY);
    mailraft_buffer_put(&letter->request, "get", 3);
    letter->proposer = (struct proposer){.pile = scene->client, .number = number};
    letter->time_us = time_us;
    letter_list_add(&queries, letter);
    applier_query(scene->applier, &queries);
}

static void expect_read(struct scene *scene, uint64_t number)
{
    int64_t now_us;
    struct letter *letter = pile_take(scene->client, LANE_CLIENTS, clock_now_us() + 1000000, &now_us);
    cr_assert_not_null(letter);
    cr_assert_eq(letter->number, number);
    cr_assert_eq(letter->reply.outcome, OUTCOME_READ);
    letter_free(letter);
}

static void ask_after_a_deadline(struct scene *scene)
{
    applier_apply(scene->applier, BATCH(1, "deadline 5000"), NULL, 0);
    expect_applied(scene, 1, ENTRY_HEAD_BYTES + strlen("deadline 5000"));
    query(scene, 1, 6000);
    query(scene, 2, 4000);
    expect_read(scene, 1);
    expect_read(scene, 2);
}

Test(applier, answers_queries_in_their_order_even_if_something_is_due)
{
    play(ask_after_a_deadline);
}

/* ---- The thread ---- */

static void apply_together(struct scene *scene)
{
    for (raft_index i = 1; i <= 50; i++) /* the applier's thread does not run in between */
        applier_apply(scene->applier, BATCH(i, "add 1"), NULL, 0);
    for (raft_index i = 1; i <= 50; i++)
        expect_applied(scene, i, ENTRY_HEAD_BYTES + strlen("add 1"));
    cr_assert_eq(scene->counter.value, 50);
}

Test(applier, reports_each_batch_although_others_wait)
{
    play(apply_together);
}

static void apply_and_close(struct scene *scene)
{
    for (raft_index i = 1; i <= 20; i++)
        applier_apply(scene->applier, BATCH(i, "add 1"), i == 20 ? wait_for(scene, 20, 1) : NULL, i == 20);
    applier_close(scene->applier);
    applier_join(scene->applier);
    scene->applier = NULL;
    int64_t now_us;
    struct letter *letter = pile_take(scene->client, LANE_INNER, CLOCK_NEVER, &now_us);
    cr_assert_eq(letter->number, 120);
    cr_assert_eq(letter->reply.outcome, OUTCOME_UNCERTAIN);
    cr_assert_eq(letter->reply.index, 20);
    letter_free(letter);
    letter = pile_take(scene->server, LANE_CONTROL, CLOCK_NEVER, &now_us);
    cr_assert_eq(letter->kind, LETTER_APPLIER_ENDED);
    letter_free(letter);
    cr_assert_eq(scene->counter.value, 0);
}

Test(applier, applies_nothing_more_once_it_is_told_to_end)
{
    play(apply_and_close);
}

/* ---- Failure ---- */

static bool know_only_no_ops(void *context, const struct mailraft_entry *const *entries, size_t count,
                             struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)standing;
    for (size_t i = 0; i < count; i++)
        if (entries[i]->command != NULL) {
            snprintf(err->message, sizeof err->message, "entry %d is of a newer version", (int)entries[i]->index);
            return false;
        }
    return true;
}

static void fail_at_the_second_entry(struct scene *scene)
{
    int64_t now_us;
    struct wait *waits = memory_new(2 * sizeof *waits);
    waits[0] = (struct wait){.index = 2, .proposer = {.pile = scene->client, .number = 1}};
    waits[1] = (struct wait){.index = 3, .proposer = {.pile = scene->client, .number = 2}};
    applier_apply(scene->applier, batch(1, (const char *const[]){"", "add 1", ""}, 3), waits, 2);
    struct letter *letter = pile_take(scene->server, LANE_CONTROL, CLOCK_NEVER, &now_us);
    cr_assert_eq(letter->kind, LETTER_FAILED);
    cr_assert_str_eq(letter->error->message, "entry 2 is of a newer version");
    letter_free(letter);
    for (uint64_t number = 1; number <= 2; number++) {
        letter = pile_take(scene->client, LANE_INNER, CLOCK_NEVER, &now_us);
        cr_assert_eq(letter->number, number);
        cr_assert_eq(letter->reply.outcome, OUTCOME_UNCERTAIN);
        letter_free(letter);
    }
}

Test(applier, reports_a_command_that_the_machine_does_not_know_and_applies_nothing_more)
{
    static const struct mailraft_machine OLD = {.apply = know_only_no_ops};
    play_with(&OLD, fail_at_the_second_entry);
}

/* ---- Snapshots ---- */

#define MIB (1024 * 1024)

static size_t applied_bytes, written_bytes;

/* The state has a tebibyte, so the constant part of the log's bound does not count. */
static bool apply_to_much(void *context, const struct mailraft_entry *const *entries, size_t count,
                          struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)err;
    cr_assert_leq(applied_bytes, written_bytes / 2 + 17 * MIB);
    for (size_t i = 0; i < count; i++)
        applied_bytes += entries[i]->size;
    standing->memory_bytes = (size_t)MIB * MIB;
    return true;
}

static bool write_for_ever(void *context, void *snapshot, size_t size, struct mailraft_buffer *bytes, bool *more,
                           struct mailraft_error *err)
{
    (void)context, (void)snapshot, (void)err;
    *bytes = (struct mailraft_buffer){memory_new(size), size, size};
    written_bytes += size;
    return *more = true;
}

static void apply_large_entries(struct scene *scene)
{
    static char command[MIB];
    memset(command, 'x', MIB - 1);
    struct snapshot *snapshot = memory_new(sizeof *snapshot);
    *snapshot = (struct snapshot){.index = 1, .term = 3, .config = entry_new(ENTRY_CONFIG, 3, 1, 0, "c", 1)};
    applier_apply(scene->applier, BATCH(1, ""), NULL, 0);
    applier_save(scene->applier, snapshot);
    for (raft_index index = 2; index < 24; index++)
        applier_apply(scene->applier, BATCH(index, command), NULL, 0);
    applier_apply(scene->applier, BATCH(24, "last"), wait_for(scene, 24, 1), 1);
    int64_t now_us;
    letter_free(pile_take(scene->client, LANE_CLIENTS, CLOCK_NEVER, &now_us));
}

Test(applier, lets_entries_wait_if_the_log_would_outgrow_a_snapshot)
{
    static struct counter counter;
    struct mailraft_machine machine = counter_machine(&counter);
    machine.apply = apply_to_much;
    machine.snapshot_write = write_for_ever;
    play_with(&machine, apply_large_entries);
}
