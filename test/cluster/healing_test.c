/* Tests of damaged logs and snapshots with real processes (raft/repair/healing.h). Clients append numbered pieces to
 * one text, so its length shows whether a write is lost, and each piece can be found in the files. */
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/disk.h"
#include "cluster/lib/bad_machine.h"
#include "cluster/lib/damage.h"
#include "cluster/lib/serving.h"
#include "storage/segment.h"

/* The tests do not depend on who leads, so elections may be quick. With a sanitizer, only some blocks are tried. */
#if defined(CHECK_PLAIN_RUNNER) || defined(CHECK_LEAKS)
#define QUICK  "\"election_timeout_ms\":{\"min\":300,\"max\":600},\"heartbeat_ms\":50"
#define STRIDE 6
#else
#define QUICK  "\"election_timeout_ms\":{\"min\":60,\"max\":120},\"heartbeat_ms\":15"
#define STRIDE 1
#endif
#define PATIENT     ",\"client_timeout_ms\":25000"
#define SMALL_FILES ",\"segment_bytes\":65536"
#define ONE_FILE    ",\"segment_bytes\":4194304"

#define PIECE_BYTES 2500 /* so that a frame with one piece fills most of a block */
#define FORCE       "--force-new-cluster"

enum { DAMAGED = 1, WHOLE = 2, BEHIND = 3 }; /* the ids of the nodes in prepare() */

TestSuite(healing, IS_SLOW, .timeout = 600);

/* ---- Writing and reading ---- */

static struct cluster *start(int count, const char *settings)
{
    struct cluster *cluster = serving_start(count, settings);
    damage_await_aligned(cluster);
    return cluster;
}

static void send_piece(redisContext *client, int number)
{
    char piece[PIECE_BYTES];
    int size = snprintf(piece, sizeof piece, "piece %d;", number);
    memset(piece + size, 'x', sizeof piece - (size_t)size);
    cr_assert_eq(redisAppendCommand(client, "APPEND text %b", piece, sizeof piece), REDIS_OK);
}

static void take_answer(redisContext *client, int number)
{
    const char *answer = serving_take(client);
    cr_assert_eq(atol(answer), (long)number * PIECE_BYTES, "piece %d: %s", number, answer);
}

/* Appends the pieces from `first` to `last`, in pipelines of at_once pieces. */
static void append(struct cluster *cluster, int id, int first, int last, int at_once)
{
    redisContext *client = serving_connect(cluster, id);
    for (int number = first, sent = first - 1; number <= last; number++) {
        while ((number - first) % at_once == 0 && sent < last && sent < number - 1 + at_once)
            send_piece(client, ++sent);
        take_answer(client, number);
    }
    redisFree(client);
}

static bool has_said(struct cluster *cluster, int id, const char *text)
{
    const struct printed *printed = &cluster_node(cluster, id)->process.printed[0];
    return printed->text != NULL && strstr(printed->text, text) != NULL;
}

/* Checks that a node's own data has this many pieces, by letting it lead. Appends one more. */
static void assert_has(struct cluster *cluster, int id, int pieces)
{
    cluster_settle(cluster);
    if (has_said(cluster, id, EVENT_FOUND_DAMAGE))
        cluster_expect(cluster, id, EVENT_HEALED);
    serving_make_leader(cluster, id);
    append(cluster, id, pieces + 1, pieces + 1, 1);
}

/* ---- Nodes and their files ---- */

static void stop_all(struct cluster *cluster)
{
    serving_await_applied(cluster);
    for (int id = 1; id <= cluster->count; id++)
        if (cluster_node(cluster, id)->process.pid != 0)
            cluster_stop(cluster, id);
    cluster->leader = 0;
}

static void start_all(struct cluster *cluster)
{
    for (int id = 1; id <= cluster->count; id++)
        cluster_start_node(cluster, id, NULL);
}

static long find_piece(const char *path, int number)
{
    char text[32];
    snprintf(text, sizeof text, "piece %d;", number);
    return damage_find(path, text);
}

/* Damages the block in which a piece begins. A flipped bit is in the piece itself, because a follower may have written
 * the next piece into the same block. The log must have one file. */
static void damage_piece(struct cluster *cluster, int id, int number, enum damage damage)
{
    char path[CLUSTER_PATH_MAX];
    damage_log_path(cluster, id, 1, path);
    if (damage == DAMAGE_BIT)
        damage_flip_bit(path, find_piece(path, number));
    else
        damage_block(path, find_piece(path, number) / DISK_PAGE, damage);
}

/* Finds the files of a node that match a pattern. There must be some. The caller frees them. */
static void find_files(const struct cluster *cluster, int id, const char *pattern, glob_t *files)
{
    char whole[CLUSTER_PATH_MAX];
    snprintf(whole, sizeof whole, "%s/data%d/%s", cluster->folder, id, pattern);
    cr_assert_eq(glob(whole, GLOB_BRACE, NULL, files), 0, "%s", whole);
}

static void damage_snapshot(struct cluster *cluster, int id)
{
    glob_t files;
    find_files(cluster, id, "snapshot/*.snap", &files);
    damage_block(files.gl_pathv[0], 1, DAMAGE_BIT);
    globfree(&files);
}

/* Runs mailraftd in the cluster's folder. It must end with this status and print this text. Returns the line with
 * the text, which is valid until the next call. */
static const char *run(struct cluster *cluster, const char *arguments, int status, const char *text)
{
    static char line[1200];
    char script[2 * CLUSTER_PATH_MAX];
    struct process process = {0};
    snprintf(script, sizeof script, "program=$(realpath \"$MAILRAFTD\") && cd %s && exec \"$program\" %s 2>&1",
             cluster->folder, arguments);
    process_start(&process, arguments, (const char *[]){"sh", "-c", script, NULL}, NULL);
    snprintf(line, sizeof line, "%s", process_expect(&process, text));
    cr_assert_eq(process_await_end(&process), status, "%s", process.printed[0].text);
    process_fini(&process);
    return line;
}

/* Makes node 1 the only member of a new cluster, and starts it. */
static void found(struct cluster *cluster, const char *arguments)
{
    cluster->first_term = line_number(run(cluster, arguments, 0, "is now the only member of a new cluster"), "term");
    memset(cluster->leader_of, 0, sizeof cluster->leader_of);
    process_fini(&cluster_node(cluster, 1)->process); /* forgets what the node has said about the old folder */
    cluster_start_node(cluster, 1, NULL);
}

/* ---- One damaged node, while another one is behind ---- */

#define PREPARED_PIECES 7

/* Returns a stopped cluster. DAMAGED has a snapshot with the first four pieces, and BEHIND lacks the others. */
static struct cluster *prepare(const char *settings)
{
    struct cluster *cluster = start(3, settings);
    append(cluster, DAMAGED, 1, 4, 2);
    serving_await_applied(cluster);
    assert_answer_of(cluster, DAMAGED, "OK", "SAVE");
    cluster_stop(cluster, BEHIND);
    append(cluster, DAMAGED, 5, PREPARED_PIECES, 2);
    stop_all(cluster);
    return cluster;
}

static bool have_tried(struct cluster *cluster, void *context)
{
    const struct printed *printed = &cluster_node(cluster, BEHIND)->process.printed[0];
    (void)context;
    return cluster->leader != 0 ||
           (printed->text != NULL && strstr(printed->text + printed->seen, EVENT_STILL_NO_LEADER) != NULL);
}

/* Starts the node with the whole log only after the two others have tried to elect a leader. */
static void start_whole_node_last(struct cluster *cluster, const char *const *environment)
{
    struct printed *printed = &cluster_node(cluster, BEHIND)->process.printed[0];
    printed->seen = printed->size;
    cluster_start_node(cluster, DAMAGED, environment);
    cluster_expect(cluster, DAMAGED, EVENT_READ_THE_LOG);
    cluster_start_node(cluster, BEHIND, NULL);
    cluster_wait(cluster, "elections without the whole node", have_tried, NULL);
    cluster_start_node(cluster, WHOLE, NULL);
}

/* Makes the folders and the test's knowledge of the nodes what they were after prepare(). */
static void rewind_cluster(struct cluster *cluster)
{
    process_run((const char *[]){"sh", "-c", "cd $0 && rm -r data? && cp -r prepared/* .", cluster->folder, NULL});
    for (int id = 1; id <= cluster->count; id++) {
        struct cluster_node *node = cluster_node(cluster, id);
        const char *errors = node->process.printed[1].text;
        cr_assert(errors == NULL || strstr(errors, "Sanitizer") == NULL, "node %d: %s", id, errors);
        process_fini(&node->process);
        node->term = 0;
    }
    memset(cluster->leader_of, 0, sizeof cluster->leader_of);
    cluster->leader = 0;
    cluster->leader_term = 0;
}

static void assert_heals(struct cluster *cluster, const char *const *environment)
{
    start_whole_node_last(cluster, environment);
    assert_has(cluster, DAMAGED, PREPARED_PIECES);
    for (int id = 1; id <= cluster->count; id++)
        cluster_kill(cluster, id);
    run(cluster, "--verify data1", 0, "good data_dir");
}

/* Returns whether the node had to heal. A failed test leaves the file "case" in the cluster's folder. */
static bool try_block(struct cluster *cluster, const char *path, long block, enum damage damage)
{
    char note[CLUSTER_PATH_MAX + 40];
    struct bad_machine bad;
    snprintf(note, sizeof note, "block %ld of %s", block, path);
    process_run((const char *[]){"sh", "-c", "echo $1 >$0/case", cluster->folder, note, NULL});
    bad_machine_init(&bad, cluster, "armed", "bad_block");
    if (damage == DAMAGE_UNREADABLE)
        bad_machine_lose_block(&bad, path, block);
    else
        damage_block(path, block, damage);
    assert_heals(cluster, bad.environment);
    bool has_healed = has_said(cluster, DAMAGED, EVENT_HEALED);
    rewind_cluster(cluster);
    return has_healed;
}

/* Tries each used block of each file, and the first unused one. That includes the file that was made ahead. */
static void try_every_block(enum damage damage)
{
    struct cluster *cluster = prepare(QUICK PATIENT SMALL_FILES);
    glob_t files;
    int blocks = 0, healed = 0;
    process_run((const char *[]){"sh", "-c", "cd $0 && mkdir prepared && cp -r data? prepared", cluster->folder, NULL});
    rewind_cluster(cluster);
    find_files(cluster, DAMAGED, "{log/*.seg,snapshot/*.snap}", &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        const char *path = files.gl_pathv[i];
        long count = damage_used_blocks(path);
        count += strstr(path, ".seg") != NULL && count < 65536 / DISK_PAGE;
        for (long block = 0; block < count; block++)
            if (blocks++ % STRIDE == (int)damage % STRIDE)
                healed += try_block(cluster, path, block, damage);
    }
    cr_log_info("%d blocks in %zu files, %d of them needed healing", blocks, files.gl_pathc, healed);
    cr_assert(healed > 0 || STRIDE > 1);
    globfree(&files);
    cluster_free(cluster);
}

Test(healing, any_block_may_turn_into_zeros)
{
    try_every_block(DAMAGE_ZEROS);
}

Test(healing, any_block_may_turn_into_noise)
{
    try_every_block(DAMAGE_NOISE);
}

Test(healing, any_block_may_be_torn)
{
    try_every_block(DAMAGE_TORN);
}

Test(healing, any_block_may_have_a_flipped_bit)
{
    try_every_block(DAMAGE_BIT);
}

Test(healing, any_block_may_be_where_its_file_ends)
{
    try_every_block(DAMAGE_CUT);
}

Test(healing, any_block_may_be_unreadable)
{
    try_every_block(DAMAGE_UNREADABLE);
}

Test(healing, the_newest_block_of_a_log_may_go_bad_after_a_clean_stop)
{
    char path[CLUSTER_PATH_MAX];
    struct cluster *cluster = prepare(QUICK PATIENT ONE_FILE);
    damage_log_path(cluster, DAMAGED, 1, path);
    damage_block(path, damage_used_blocks(path) - 1, DAMAGE_ZEROS);
    start_whole_node_last(cluster, NULL);
    assert_has(cluster, DAMAGED, PREPARED_PIECES);
    cluster_free(cluster);
}

Test(healing, a_damaged_node_never_lets_one_lead_that_is_behind_not_even_after_a_restart)
{
    struct cluster *cluster = prepare(QUICK PATIENT ONE_FILE);
    damage_piece(cluster, DAMAGED, PREPARED_PIECES, DAMAGE_ZEROS);
    for (int life = 1; life <= 2; life++) {
        cluster_start_node(cluster, DAMAGED, NULL);
        cluster_expect(cluster, DAMAGED, EVENT_LACKS_ENTRIES);
        cluster_expect(cluster, DAMAGED, CAUSE_LACKS_ENTRIES);
        struct printed *printed = &cluster_node(cluster, BEHIND)->process.printed[0];
        printed->seen = printed->size;
        cluster_start_node(cluster, BEHIND, NULL);
        for (int second = 0; second < 2; second++)
            cluster_expect(cluster, BEHIND, EVENT_STILL_NO_LEADER);
        cluster_kill(cluster, DAMAGED);
        cluster_kill(cluster, BEHIND);
        cr_assert_eq(cluster->leader, 0);
    }
    start_all(cluster);
    assert_has(cluster, DAMAGED, PREPARED_PIECES);
    cluster_free(cluster);
}

Test(healing, a_file_that_is_all_noise_is_healed_and_without_the_end_mark_refused)
{
    char path[CLUSTER_PATH_MAX], mark[CLUSTER_PATH_MAX], aside[CLUSTER_PATH_MAX];
    struct cluster *cluster = prepare(QUICK PATIENT ONE_FILE);
    damage_log_path(cluster, DAMAGED, 1, path);
    for (long block = damage_used_blocks(path); block >= 0; block--)
        damage_block(path, block, DAMAGE_NOISE);
    cluster_path(cluster, "data1/end_mark", mark);
    cluster_path(cluster, "aside", aside);
    cr_assert_eq(rename(mark, aside), 0);
    damage_assert_refused(cluster, DAMAGED, path);
    cr_assert_eq(rename(aside, mark), 0);
    start_whole_node_last(cluster, NULL);
    assert_has(cluster, DAMAGED, PREPARED_PIECES);
    cluster_free(cluster);
}

Test(healing, a_node_heals_if_its_log_is_deleted)
{
    struct cluster *cluster = prepare(QUICK PATIENT SMALL_FILES);
    process_run((const char *[]){"sh", "-c", "rm -r $0/data1/log", cluster->folder, NULL});
    run(cluster, "--verify data1", 3, "all other files of the log");
    assert_heals(cluster, NULL);
    cluster_free(cluster);
}

Test(healing, a_log_that_has_healed_into_later_files_has_a_history_from_its_first_entry)
{
    struct cluster *cluster = start(3, QUICK PATIENT ONE_FILE);
    append(cluster, DAMAGED, 1, 3, 1);
    stop_all(cluster);
    process_run((const char *[]){"sh", "-c", "rm $0/data1/log/00000001.seg", cluster->folder, NULL});
    start_all(cluster);
    assert_has(cluster, DAMAGED, 3);
    stop_all(cluster);
    run(cluster, "--history data1", 0, " index=1 begins");
    run(cluster, "--history data1 --before 3 --backup old.snap", 0, "good backup index=2 ");
    cluster_free(cluster);
}

/* ---- Damage on all nodes ---- */

Test(healing, a_flipped_bit_in_each_log_costs_nothing_if_the_snapshots_hold_those_entries)
{
    struct cluster *cluster = start(3, QUICK PATIENT ONE_FILE);
    append(cluster, 1, 1, 12, 1);
    serving_await_applied(cluster);
    for (int id = 1; id <= 3; id++)
        assert_answer_of(cluster, id, "OK", "SAVE");
    append(cluster, 1, 13, 13, 1);
    stop_all(cluster);
    for (int id = 1; id <= 3; id++)
        damage_piece(cluster, id, 3 * id, DAMAGE_BIT);
    start_all(cluster);
    for (int id = 1; id <= 3; id++) {
        cluster_expect(cluster, id, EVENT_PASSED_DAMAGE);
        assert_has(cluster, id, 12 + id);
    }
    cluster_free(cluster);
}

/* Damages other pieces on each node. Then no node may stand, so they must complete one another's logs. */
static void damage_each_node(struct cluster *cluster, int pieces)
{
    stop_all(cluster);
    for (int id = 1; id <= 3; id++)
        damage_piece(cluster, id, pieces - 5 * id, DAMAGE_NOISE);
    start_all(cluster);
}

Test(healing, nodes_that_are_damaged_in_different_frames_heal_one_another)
{
    struct cluster *cluster = start(3, QUICK PATIENT ONE_FILE);
    append(cluster, cluster_settle(cluster), 1, 20, 1);
    damage_each_node(cluster, 20);
    for (int id = 1; id <= 3; id++) {
        cluster_expect(cluster, id, EVENT_LACKS_ENTRIES);
        assert_has(cluster, id, 19 + id);
    }
    cluster_free(cluster);
}

static bool leader_has_pipeline(struct cluster *cluster, void *context)
{
    (void)context;
    return strstr(serving_ask_node(cluster, cluster->leader, "RAFT MEMBERS"), " lag=17 ") != NULL;
}

/* The disks stall in the write of the first piece. So all nodes write the pipeline behind it as one frame. It has 16
 * pieces, because a node accepts no more from a new client before it has answered. */
Test(healing, nodes_that_are_damaged_in_different_blocks_of_the_same_frame_heal_one_another)
{
    struct cluster *cluster = serving_new(3, TOLERANT PATIENT ONE_FILE);
    struct bad_machine disks[3];
    for (int id = 1; id <= 3; id++) {
        bad_machine_init(&disks[id - 1], cluster, cluster_node(cluster, id)->name, "stall");
        cluster_start_node(cluster, id, disks[id - 1].environment);
    }
    int leader = cluster_settle(cluster);
    assert_answer_of(cluster, leader, "OK", "SET began 1");
    damage_await_aligned(cluster);
    serving_await_applied(cluster);
    uint64_t before = serving_index(cluster, leader, "raft_applied_index:");

    redisContext *first = serving_connect(cluster, leader), *client = serving_connect(cluster, leader);
    for (int i = 0; i < 3; i++)
        bad_machine_arm(&disks[i]);
    send_piece(first, 1);
    serving_flush(first);
    for (int i = 0; i < 3; i++)
        bad_machine_await(&disks[i], cluster);
    for (int number = 2; number <= 17; number++)
        send_piece(client, number);
    serving_flush(client);
    cluster_wait(cluster, "the pipeline at the leader", leader_has_pipeline, NULL);
    for (int i = 0; i < 3; i++)
        bad_machine_disarm(&disks[i]);
    for (int number = 1; number <= 17; number++)
        take_answer(number == 1 ? first : client, number);
    redisFree(first);
    redisFree(client);

    damage_each_node(cluster, 17);
    for (int id = 1; id <= 3; id++) {
        cr_assert_lt(line_number(cluster_expect(cluster, id, EVENT_LACKS_ENTRIES), "last_log"), before + 2);
        assert_has(cluster, id, 16 + id);
    }
    cluster_free(cluster);
}

/* Takes the steps of conf/manual/damage.md. */
Test(healing, an_entry_that_is_damaged_on_all_nodes_needs_an_operator)
{
    struct cluster *cluster = start(3, QUICK PATIENT ONE_FILE);
    append(cluster, 1, 1, 6, 1);
    stop_all(cluster);
    for (int id = 1; id <= 3; id++)
        damage_piece(cluster, id, 4, DAMAGE_BIT);
    start_all(cluster);
    for (int round = 0; round < 5; round++)
        for (int id = 1; id <= 3; id++)
            cluster_expect(cluster, id, CAUSE_LACKS_ENTRIES);
    for (int id = 1; id <= 3; id++)
        cluster_stop(cluster, id);
    cr_assert_eq(cluster->leader, 0);

    run(cluster, "node1.json " FORCE, 0, "This node had later entries, but they are corrupt");
    found(cluster, "node1.json " FORCE " --yes");
    assert_has(cluster, 1, 3);
    cluster_free(cluster);
}

/* ---- Damage while a node runs ---- */

Test(healing, a_leader_replaces_a_damaged_entry_that_a_follower_needs_by_a_snapshot)
{
    struct cluster *cluster = start(3, TOLERANT PATIENT ONE_FILE ",\"log_cache_bytes\":65536");
    int leader = cluster_settle(cluster), behind = leader % 3 + 1;
    cluster_stop(cluster, behind);
    append(cluster, leader, 1, 100, 10);
    damage_piece(cluster, leader, 15, DAMAGE_ZEROS);
    cluster_start_node(cluster, behind, NULL);
    cluster_expect(cluster, leader, EVENT_FOUND_DAMAGE);
    cluster_expect(cluster, leader, EVENT_HEALED);
    assert_has(cluster, behind, 100);
    cluster_stop(cluster, leader);
    cluster_start_node(cluster, leader, NULL);
    cluster_expect(cluster, leader, EVENT_PASSED_DAMAGE);
    cluster_free(cluster);
}

/* ---- Small clusters ---- */

Test(healing, one_of_two_voters_is_healed_by_the_other)
{
    for (enum damage damage = DAMAGE_BIT; damage <= DAMAGE_CUT; damage++) {
        struct cluster *cluster = start(2, QUICK PATIENT ONE_FILE);
        append(cluster, 1, 1, 6, 1);
        stop_all(cluster);
        damage_piece(cluster, DAMAGED, 3, damage);
        start_all(cluster);
        cluster_expect(cluster, DAMAGED, EVENT_LACKS_ENTRIES);
        assert_has(cluster, DAMAGED, 6);
        cluster_free(cluster);
    }
}

/* Returns a stopped cluster of one with six pieces. Its snapshot has three. */
static struct cluster *prepare_one(void)
{
    struct cluster *cluster = start(1, QUICK PATIENT ONE_FILE);
    append(cluster, 1, 1, 3, 1);
    assert_answer_of(cluster, 1, "OK", "SAVE");
    append(cluster, 1, 4, 6, 1);
    stop_all(cluster);
    return cluster;
}

Test(healing, a_cluster_of_one_refuses_a_lost_entry_and_changes_nothing)
{
    char path[CLUSTER_PATH_MAX];
    for (enum damage damage = DAMAGE_ZEROS; damage <= DAMAGE_CUT; damage++) {
        struct cluster *cluster = prepare_one();
        damage_piece(cluster, 1, 6, damage);
        damage_assert_refused(cluster, 1, damage_log_path(cluster, 1, 1, path));
        run(cluster, "--verify data1", 3, "00000001.seg");
        cluster_free(cluster);
    }
}

Test(healing, a_cluster_of_one_passes_over_damage_that_its_snapshot_holds, IS_QUICK)
{
    struct cluster *cluster = prepare_one();
    damage_piece(cluster, 1, 2, DAMAGE_NOISE);
    run(cluster, "--verify data1", 0, "the log has corruption, but no entry was lost");
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, EVENT_PASSED_DAMAGE);
    assert_has(cluster, 1, 6);
    cluster_free(cluster);
}

Test(healing, a_cluster_of_one_replaces_a_damaged_snapshot_if_its_log_has_everything)
{
    struct cluster *cluster = prepare_one();
    damage_snapshot(cluster, 1);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, EVENT_FOUND_DAMAGE);
    assert_has(cluster, 1, 6);
    cluster_stop(cluster, 1);
    run(cluster, "--verify data1", 0, "good data_dir");
    cluster_free(cluster);
}

/* ---- A new cluster from a damaged folder ---- */

Test(healing, a_new_cluster_gets_all_entries_in_spite_of_damage_that_the_snapshot_holds)
{
    struct cluster *cluster = prepare(QUICK PATIENT ONE_FILE);
    damage_piece(cluster, DAMAGED, 2, DAMAGE_NOISE);
    found(cluster, "node1.json " FORCE " --yes");
    assert_has(cluster, DAMAGED, PREPARED_PIECES);
    cluster_free(cluster);
}

Test(healing, a_new_cluster_gets_the_snapshot_of_a_node_whose_log_is_deleted)
{
    struct cluster *cluster = prepare_one();
    process_run((const char *[]){"sh", "-c", "rm -r $0/data1/log", cluster->folder, NULL});
    found(cluster, "node1.json " FORCE " --yes");
    assert_has(cluster, 1, 3);
    cluster_free(cluster);
}

Test(healing, a_restore_leaves_a_damaged_folder_alone_and_refuses_a_damaged_backup)
{
    struct cluster *cluster = prepare_one();
    process_run((const char *[]){"sh", "-c", "cd $0 && cp data1/snapshot/*.snap backup", cluster->folder, NULL});
    damage_snapshot(cluster, 1);
    damage_piece(cluster, 1, 1, DAMAGE_ZEROS);
    damage_assert_refused(cluster, 1, ".snap");
    run(cluster, "node1.json --restore backup", 0, "Nothing was restored");

    process_run((const char *[]){"sh", "-c", "cd $0 && mv data1 old", cluster->folder, NULL});
    run(cluster, "node1.json --restore old/snapshot/*.snap", 3, "the checksum does not match");
    found(cluster, "node1.json --restore backup");
    assert_has(cluster, 1, 3);
    cluster_free(cluster);
}
