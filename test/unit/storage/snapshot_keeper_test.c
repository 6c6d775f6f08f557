#include "storage/snapshot_keeper.h"

#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/memory.h"
#include "check.h"
#include "sim/sim.h"
#include "storage/archive.h"
#include "storage/snapshot.h"

#define LEADER   SIM_DATA_DIR "/leader"
#define FOLLOWER SIM_DATA_DIR "/follower"
#define PORTION  (SNAPSHOT_PART_BYTES + SNAPSHOT_PART_BYTES / 2)

/* The keepers of two members, on one machine. */
static struct scene {
    struct sim *sim;
    void (*play)(void);
    struct pile *server, *applier;
    struct snapshot_keeper *leader, *follower;
    const struct snapshot_converter *converter; /* for fetch() */
    int follower_position;                      /* for read_part() */
    int conversions;                            /* that have begun, and not ended */
} scene;

static struct snapshot_keeper *start(const char *data_dir)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error err;
    cr_assert(disk_make_folder(data_dir, &err) && disk_make_folder(snapshot_folder(data_dir, path), &err));
    return keeper_start(data_dir, NULL, scene.server, &err);
}

static void live(void *context)
{
    (void)context;
    scene.server = pile_new();
    scene.applier = pile_new();
    scene.leader = start(LEADER);
    scene.follower = start(FOLLOWER);
    scene.play();
    keeper_close(scene.leader);
    keeper_join(scene.leader);
    keeper_close(scene.follower);
    keeper_join(scene.follower);
    pile_free(scene.server);
    pile_free(scene.applier);
}

static void play(void (*test)(void))
{
    scene = (struct scene){.sim = sim_new(0), .play = test};
    sim_add_machine(scene.sim, 1);
    cr_assert(sim_run_on(scene.sim, 1, live, NULL));
    sim_free(scene.sim);
}

static struct letter *expect(struct pile *pile, enum lane lane, enum letter_kind kind)
{
    int64_t now_us;
    struct letter *letter = pile_take(pile, lane, clock_now_us() + 1000000, &now_us);
    cr_assert_not_null(letter);
    cr_assert_eq(letter->kind, kind, "%d", letter->kind);
    return letter;
}

/* Gives the leader's keeper a portion. index: of a new snapshot; 0: it belongs to the last one. */
static void give(raft_index index, size_t size, bool last, struct mailraft_error *failure)
{
    struct mailraft_buffer portion = {memory_new(size), size, size};
    struct snapshot *snapshot = NULL;
    if (index > 0) {
        snapshot = memory_new(sizeof *snapshot);
        *snapshot = (struct snapshot){.index = index, .term = 3, .config = entry_new(ENTRY_CONFIG, 1, 1, 0, "", 0)};
    }
    memset(portion.bytes, (int)index, size);
    keeper_write(scene.leader, scene.applier, snapshot, &portion, last, false, failure);
}

/* Takes the letters after a portion. Returns whether it was written. */
static bool is_written(void)
{
    struct letter *letter = expect(scene.applier, LANE_CONTROL, LETTER_PORTION_SAVED);
    bool written = letter->error == NULL;
    letter_free(letter);
    return written;
}

/* Takes the letter about a complete snapshot. Returns whether it is durable. */
static bool is_saved(raft_index index)
{
    struct letter *letter = expect(scene.server, LANE_INNER, LETTER_SNAPSHOT_SAVED);
    bool saved = letter->saved.failure == NULL;
    cr_assert(!saved || letter->saved.snapshot->index == index);
    letter_free(letter);
    return saved;
}

static void save(raft_index index)
{
    give(index, PORTION, false, NULL);
    give(0, 100, true, NULL);
    cr_assert(is_written() && is_written() && is_saved(index));
}

static bool exists(const char *data_dir, raft_index index)
{
    char path[DISK_PATH_MAX];
    return sim_disk_exists(scene.sim, 1, snapshot_path(data_dir, index, 3, path));
}

/* ---- Own snapshots ---- */

static void give_up(void)
{
    save(5);
    struct mailraft_error *failure = memory_new(sizeof *failure);
    error_raise(failure, &SERVER_ERROR, "a reason");
    give(6, 100, false, NULL);
    give(0, 0, false, failure);
    give(0, 100, true, NULL); /* was on its way */
    cr_assert(is_written() && !is_written() && is_written() && !is_saved(6));
    sim_disk_fill(scene.sim, 1, true);
    give(7, 100, true, NULL);
    cr_assert(!is_written() && !is_saved(7));
    cr_assert(exists(LEADER, 5) && !sim_disk_exists(scene.sim, 1, LEADER "/snapshot/writing.tmp"));
    sim_disk_fill(scene.sim, 1, false);
    save(8);
    cr_assert(exists(LEADER, 8) && !exists(LEADER, 5));
}

Test(snapshot_keeper, a_snapshot_that_is_given_up_leaves_the_last_one_alone)
{
    play(give_up);
}

/* ---- On the way to a follower ---- */

/* Reads a part at the leader. Its index is 0 if there is no such snapshot. */
static struct part read_part(raft_index index, uint64_t offset)
{
    keeper_read_part(scene.leader, 77, scene.follower_position,
                     &(struct part){.index = index, .term = index > 0 ? 3 : 0, .offset = offset}, false);
    struct letter *letter = expect(scene.server, LANE_INNER, LETTER_PART_READ);
    struct part part = letter->part;
    cr_assert_eq(letter->number, 77);
    letter->part.bytes = (struct mailraft_buffer){.bytes = NULL};
    letter_free(letter);
    return part;
}

/* Gives a part to the follower. Returns where the next one begins. */
static uint64_t pass(struct part part)
{
    keeper_save_part(scene.follower, &part);
    struct letter *letter = expect(scene.server, LANE_INNER, LETTER_PART_SAVED);
    uint64_t next = letter->part.offset;
    cr_assert_eq(letter->part.index, part.index);
    letter_free(letter);
    return next;
}

static void send(void)
{
    cr_assert_eq(read_part(0, 0).index, 0, "there is none yet");
    save(5);
    cr_assert_eq(pass(read_part(5, SNAPSHOT_PART_BYTES)), 0, "it needs the first part first");
    cr_assert_eq(pass(read_part(0, 0)), SNAPSHOT_PART_BYTES);
    cr_assert_eq(pass(read_part(0, 0)), SNAPSHOT_PART_BYTES, "the same again, because the answer was lost");
    save(6);
    struct part part = read_part(5, SNAPSHOT_PART_BYTES);
    cr_assert_eq(part.index, 5, "it is still there for those who read it");
    cr_assert_eq(pass(part), part.file_bytes);
    cr_assert(is_saved(5) && exists(FOLLOWER, 5));
    part = read_part(6, 0);
    cr_assert_eq(pass(part), SNAPSHOT_PART_BYTES, "a newer one begins anew");
    part = read_part(6, SNAPSHOT_PART_BYTES);
    part.bytes.bytes[part.bytes.size / 2] ^= 1;
    cr_assert_eq(pass(part), part.file_bytes);
    cr_assert(!is_saved(6) && exists(FOLLOWER, 5));
    cr_assert_eq(pass(read_part(6, 0)), SNAPSHOT_PART_BYTES);
    pass(read_part(6, SNAPSHOT_PART_BYTES));
    cr_assert(is_saved(6) && exists(FOLLOWER, 6) && !exists(FOLLOWER, 5));
    int64_t now_us;
    pass(read_part(6, 0));
    save(7);
    cr_assert_null(pile_take(scene.server, LANE_INNER, clock_now_us() + 90000000, &now_us));
    cr_assert_eq(read_part(6, 0).index, 0, "nobody has wanted it for long");
    cr_assert_not(sim_disk_exists(scene.sim, 1, FOLLOWER "/snapshot/receiving.tmp"));
}

/* Checks that an open file holds a whole snapshot. */
static void read_to_the_end(struct snapshot *snapshot)
{
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    struct mailraft_error err;
    struct snapshot found;
    const uint8_t *bytes;
    size_t size;
    bool last = false;
    cr_assert(snapshot_reader_open(reader, snapshot->file, "the file", "", &found, &err), "%s", err.message);
    snapshot->file = NULL;
    cr_assert_eq(found.index, snapshot->index);
    snapshot_fini(&found);
    while (!last)
        cr_assert(snapshot_reader_next(reader, &bytes, &size, &last, &err), "%s", err.message);
    snapshot_reader_close(reader);
    memory_free(reader);
}

/* Snapshots of the leader and of the follower itself arrive in a strange order. */
static void overtake(void)
{
    struct snapshot_keeper *leader = scene.leader;
    save(5);
    struct part old[] = {read_part(5, 0), read_part(5, SNAPSHOT_PART_BYTES)};
    pass(read_part(5, 0));
    pass(read_part(5, SNAPSHOT_PART_BYTES));
    struct letter *first = expect(scene.server, LANE_INNER, LETTER_SNAPSHOT_SAVED);
    save(9);
    scene.leader = scene.follower;
    give(7, 100, false, NULL);
    scene.leader = leader;
    pass(read_part(9, 0));
    pass(read_part(9, SNAPSHOT_PART_BYTES));
    cr_assert(is_written() && is_saved(9));
    scene.leader = scene.follower;
    give(0, 100, true, NULL);
    scene.leader = leader;
    cr_assert(!is_written() && !is_saved(7));
    pass(old[0]);
    pass(old[1]);
    cr_assert_not(is_saved(5));
    cr_assert(exists(FOLLOWER, 9) && !exists(FOLLOWER, 7) && !exists(FOLLOWER, 5));
    read_to_the_end(first->saved.snapshot);
    letter_free(first);
}

Test(snapshot_keeper, an_older_snapshot_does_not_replace_a_newer_one_which_leaves_open_files_alone)
{
    play(overtake);
}

Test(snapshot_keeper, a_snapshot_goes_to_a_follower_in_parts_and_is_checked_there)
{
    play(send);
}

static uint64_t file_bytes_for(int follower, raft_index index)
{
    scene.follower_position = follower;
    struct part part = read_part(index, 0);
    buffer_fini(&part.bytes);
    return part.file_bytes;
}

static void send_to_many(void)
{
    save(5);
    uint64_t large = file_bytes_for(0, 0);
    give(5, 100, true, NULL); /* a small one with the same name */
    cr_assert(is_written() && is_saved(5));
    cr_assert_lt(file_bytes_for(1, 0), 1000);
    for (int follower = 2; follower < MEMBERS_MAX; follower++) {
        give(5 + (raft_index)follower, 100, true, NULL);
        cr_assert(is_written() && is_saved(5 + (raft_index)follower));
        cr_assert_gt(file_bytes_for(follower, 0), 0);
    }
    cr_assert_eq(file_bytes_for(0, 5), large);
}

Test(snapshot_keeper, a_follower_keeps_its_file_however_many_others_get_newer_ones)
{
    play(send_to_many);
}

static void give_way(void)
{
    struct archive_limits limits = {INT64_MAX, .bytes = UINT64_MAX};
    struct mailraft_error err;
    cr_assert(disk_make_folder(LEADER "/log", &err) && disk_make_folder(FOLLOWER "/log", &err));
    cr_assert(archive_prepare(LEADER, limits) && archive_prepare(FOLLOWER, limits));
    save(5);
    save(6);
    sim_disk_put(scene.sim, 1, FOLLOWER "/history/log/00000001.seg", 0, "old", 3);
    struct part part = read_part(6, 0);
    cr_assert(exists(LEADER "/history", 5));
    sim_disk_fill(scene.sim, 1, true);
    give(7, 100, true, NULL);
    cr_assert(!is_written() && !is_saved(7)); /* the simulated disk stays full */
    cr_assert(exists(LEADER, 6) && !exists(LEADER "/history", 5));
    keeper_save_part(scene.follower, &part);
    cr_assert_not(is_saved(6));
    cr_assert_not(sim_disk_exists(scene.sim, 1, FOLLOWER "/history/log/00000001.seg"));
}

Test(snapshot_keeper, the_archive_gives_way_to_a_snapshot_that_is_written_or_received)
{
    play(give_way);
}

/* ---- On the way to a client ---- */

/* Returns the size of a part, or -1 if it was refused. */
static long fetch_as(uint64_t client, uint64_t transfer, uint64_t offset)
{
    keeper_fetch(scene.leader, 77, &(struct fetch){transfer, offset, scene.server, scene.converter, .client = client});
    struct letter *letter = expect(scene.server, LANE_INNER, LETTER_FETCHED);
    long size = letter->fetch.failure != NULL ? -1 : (long)letter->fetch.bytes.size;
    cr_assert_eq(letter->number, 77);
    letter_free(letter);
    return size;
}

/* Fetches as the client that has the transfer's number. */
static long fetch(uint64_t transfer, uint64_t offset)
{
    return fetch_as(transfer, transfer, offset);
}

static void leave(uint64_t client)
{
    keeper_fetch(scene.leader, 0, &(struct fetch){.client = client});
}

static void fetch_while_replaced(void)
{
    cr_assert_eq(fetch(1, 0), -1, "there is none yet");
    save(5);
    cr_assert_eq(fetch(1, 0), SNAPSHOT_PART_BYTES);
    long rest = fetch(1, SNAPSHOT_PART_BYTES);
    cr_assert_gt(rest, SNAPSHOT_PART_BYTES / 2);
    give(5, 100, true, NULL); /* a small one with the same name */
    cr_assert(is_written() && is_saved(5));
    long small = fetch(2, 0);
    cr_assert(small > 100 && small < 1000);
    cr_assert_eq(fetch(1, SNAPSHOT_PART_BYTES), rest);
    cr_assert_eq(fetch(3, 1), -1, "it has not begun");
    cr_assert_eq(fetch(1, SNAPSHOT_PART_BYTES + (uint64_t)rest), 0);
    cr_assert_eq(fetch(1, 1), -1, "it has ended");
    cr_assert_eq(fetch(2, 1), small - 1);
}

Test(snapshot_keeper, a_client_keeps_its_file_while_another_one_replaces_it)
{
    play(fetch_while_replaced);
}

static void fetch_five(void)
{
    save(5);
    for (uint64_t transfer = 1; transfer <= 4; transfer++)
        cr_assert_eq(fetch(transfer, 0), SNAPSHOT_PART_BYTES);
    cr_assert_eq(fetch(5, 0), -1);
    cr_assert_eq(fetch(4, 0), SNAPSHOT_PART_BYTES, "it may begin anew");
    cr_assert_eq(fetch_as(9, 1, 1), SNAPSHOT_PART_BYTES);
    leave(1);
    cr_assert_eq(fetch(5, 0), -1, "another connection had taken the transfer over");
    cr_assert_eq(fetch(2, UINT32_MAX), 0);
    cr_assert_eq(fetch(5, 0), SNAPSHOT_PART_BYTES);
    cr_assert_eq(fetch(6, 0), -1);
    leave(3);
    cr_assert_eq(fetch(6, 0), SNAPSHOT_PART_BYTES);
    for (uint64_t transfer = 3; transfer <= 6; transfer++)
        cr_assert_eq(fetch(transfer, 1), SNAPSHOT_PART_BYTES);
}

Test(snapshot_keeper, a_fifth_transfer_is_refused_until_one_has_ended_or_its_client_has_left)
{
    play(fetch_five);
}

static void fetch_and_leave(void)
{
    save(5);
    uint64_t open = 0;
    while (fetch(open + 1, 0) > 0 && open < 100)
        leave(++open);
    cr_assert_eq(open, 16);
    for (uint64_t transfer = 1; transfer <= open; transfer++)
        cr_assert_eq(fetch(transfer, 1), SNAPSHOT_PART_BYTES);
    int64_t now_us;
    cr_assert_null(pile_take(scene.server, LANE_INNER, clock_now_us() + 90000000, &now_us));
    cr_assert_eq(fetch(open + 1, 0), SNAPSHOT_PART_BYTES);
}

Test(snapshot_keeper, clients_that_have_left_can_go_on_for_a_minute_and_hold_few_files)
{
    play(fetch_and_leave);
}

static void *begin_copy(void)
{
    scene.conversions++;
    return NULL;
}

static bool copy(void *state, const uint8_t *bytes, size_t size, bool last, struct mailraft_buffer *out,
                 struct mailraft_error *err)
{
    (void)state, (void)last, (void)err;
    mailraft_buffer_put(out, bytes, size);
    return true;
}

static void end_copy(void *state)
{
    (void)state;
    scene.conversions--;
}

static void convert_five(void)
{
    static const struct snapshot_converter COPIER = {.begin = begin_copy, .convert = copy, .end = end_copy};
    scene.converter = &COPIER;
    save(5);
    for (uint64_t transfer = 1; transfer <= 4; transfer++)
        cr_assert_eq(fetch(transfer, 0), SNAPSHOT_PART_BYTES);
    cr_assert_eq(fetch(5, 0), -1);
    leave(5);
    leave(2);
    cr_assert_eq(fetch(2, 1), -1, "it has ended");
    cr_assert_eq(scene.conversions, 3);
    cr_assert_eq(fetch(5, 0), SNAPSHOT_PART_BYTES);
    cr_assert_gt(fetch(1, 1), 0);
}

Test(snapshot_keeper, a_fifth_conversion_is_refused_until_a_client_has_left)
{
    play(convert_five);
}
