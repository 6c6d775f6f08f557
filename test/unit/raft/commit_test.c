#include "raft/commit.h"

#include "unit/lib/stage.h"

/* The entries that the state machine was given, in order. */
static uint64_t applied[2000];
static size_t applied_count;

static bool apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                  struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)err;
    for (size_t i = 0; i < count && applied_count < 2000; i++)
        applied[applied_count++] = entries[i]->index;
    *standing = (struct mailraft_standing){.deadline_us = MAILRAFT_NO_DEADLINE, .memory_bytes = 17};
    return true;
}

static const struct mailraft_machine NOTES = {.apply = apply};

static struct sim *open_with_cache(size_t cache_bytes)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.machine = &NOTES;
    settings.log_cache_bytes = cache_bytes;
    return stage_open_with(&settings);
}

/* A message of the leader, which says that everything up to commit_index is committed. */
static struct message behind(raft_index prev_index, raft_index commit_index)
{
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    message.prev_index = prev_index;
    message.prev_term = prev_index > 0;
    message.commit_index = commit_index;
    return message;
}

/* Appends entries of 4,000 bytes. */
static void append_large(struct sim *sim, raft_index first, raft_index last)
{
    static const uint8_t COMMAND[4000 - ENTRY_HEAD_BYTES];
    struct batch *entries = batch_new();
    for (raft_index i = first; i <= last; i++)
        batch_add(entries, entry_new(ENTRY_COMMAND, 1, i, 1, COMMAND, sizeof COMMAND));
    stage_append(sim, behind(first - 1, 0), entries);
}

static void commit(struct sim *sim, raft_index index)
{
    struct message message = behind(index, index);
    sim_deliver(sim, 1, &message);
    sim_run_us(sim, 5 * US);
}

static void expect_applied(size_t count)
{
    cr_assert_eq(applied_count, count, "%zu entries were applied", applied_count);
    for (size_t i = 0; i < count; i++)
        cr_assert_eq(applied[i], i + 1, "every entry is applied once, in order");
}

Test(commit, applies_committed_entries_in_order)
{
    struct sim *sim = open_with_cache(1 << 20);
    stage_append(sim, behind(0, 0), stage_terms(1, "11111"));
    expect_applied(0);
    commit(sim, 2);
    expect_applied(2);
    cr_assert_eq(stage_server(sim)->applied_index, 2);
    cr_assert_eq(stage_server(sim)->machine.bytes, 17);
    commit(sim, 5);
    expect_applied(5);
    cr_assert_eq(stage_server(sim)->applied_index, 5);
    cr_assert_eq(stage_server(sim)->handing.applying_bytes, 0);
    stage_close(sim);
}

Test(commit, ignores_a_lower_index)
{
    struct sim *sim = open_with_cache(1 << 20);
    stage_append(sim, behind(0, 4), stage_terms(1, "11111"));
    commit(sim, 2);
    commit(sim, 0);
    expect_applied(4);
    cr_assert_eq(stage_server(sim)->commit_index, 4);
    stage_close(sim);
}

Test(commit, reads_entries_that_have_left_memory)
{
    struct sim *sim = open_with_cache(8 * 1024);
    append_large(sim, 1, 40);
    cr_assert_not(raft_log_has(&stage_server(sim)->raft_log, 38));
    commit(sim, 40);
    expect_applied(40);
    cr_assert_eq(stage_server(sim)->handing.read_number, 0);
    stage_close(sim);
}

Test(commit, applies_all_entries_again_after_a_restart)
{
    struct sim *sim = open_with_cache(8 * 1024);
    append_large(sim, 1, 40);
    commit(sim, 40);
    sim_kill(sim, 1);
    applied_count = 0;
    sim_restart(sim, 1);
    sim_settle(sim);
    cr_assert_eq(stage_server(sim)->commit_index, 0, "a restarted node does not know what is committed");
    commit(sim, 40);
    expect_applied(40);
    stage_close(sim);
}

Test(commit, keeps_the_order_while_old_entries_are_read)
{
    struct sim *sim = open_with_cache(8 * 1024);
    append_large(sim, 1, 40);
    sim_disk_hang(sim, 1, true);
    commit(sim, 30);
    commit(sim, 40);
    expect_applied(0);
    cr_assert_neq(stage_server(sim)->handing.read_number, 0);
    sim_disk_hang(sim, 1, false);
    sim_run_us(sim, 10 * US);
    expect_applied(40);
    stage_close(sim);
}

static struct sim *the_stage;
static size_t ahead_bytes_max; /* most bytes that the applier had and had not applied */

static bool apply_and_look(void *context, const struct mailraft_entry *const *entries, size_t count,
                           struct mailraft_standing *standing, struct mailraft_error *err)
{
    size_t ahead = stage_server(the_stage)->handing.applying_bytes;
    if (ahead > ahead_bytes_max)
        ahead_bytes_max = ahead;
    apply(context, entries, count, standing, err);
    return true;
}

Test(commit, gives_the_applier_a_bounded_number_of_bytes_ahead)
{
    static const struct mailraft_machine LOOKS = {.apply = apply_and_look};
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.machine = &LOOKS;
    settings.log_cache_bytes = 16 << 20;
    struct sim *sim = the_stage = stage_open_with(&settings);
    for (raft_index first = 1; first <= 1600; first += 10) /* 6,400,000 bytes */
        append_large(sim, first, first + 9);
    commit(sim, 1600);
    expect_applied(1600);
    cr_assert_gt(ahead_bytes_max, COMMIT_BATCH_BYTES);
    cr_assert_lt(ahead_bytes_max, COMMIT_AHEAD_BYTES + COMMIT_BATCH_BYTES);
    stage_close(sim);
}
