#include "sim/faults/rot.h"

#include <inttypes.h>
#include <string.h>

#include "raft/repair/healing.h"
#include "sim/checks/check_mark.h"
#include "sim/faults/damage.h"
#include "sim/platter.h"
#include "storage/segment.h"
#include "storage/snapshot.h"

#define ATTEMPTS         8 /* to find a frame that may be hit */
#define WIPED_BLOCKS_MAX 16

const char *const ROT_NAMES[ROT_KIND_COUNT] = {
    [ROT_ZEROS] = "zeros", [ROT_NOISE] = "noise",   [ROT_BIT] = "a flipped bit", [ROT_UNREADABLE] = "a read error",
    [ROT_CUT] = "a cut",   [ROT_GROWTH] = "growth", [ROT_WIPE] = "a wiped end",  [ROT_LOSS] = "deleted files"};

static void note_hurt(struct machine *machine, enum rot_kind kind)
{
    machine->ghost.hurt = (struct hurt){.degree = HURT_BADLY, .life_number = the_sim->lives};
    machine->disk.has_rotted = true;
    the_sim->tally.rots[kind]++;
    the_sim->tally.rots_while_running += machine->life != NULL;
}

void rot_at(struct machine *machine, const char *path, uint64_t offset, enum rot_kind kind)
{
    sim_trace(the_sim, "%s of node %d gets %s at offset %" PRIu64, path, machine->id, ROT_NAMES[kind], offset);
    if (machine->life == NULL)
        durable_read_again(machine); /* a power cut may have left one more frame */
    inode_rot(name_lookup_synced(&machine->disk, path), (size_t)offset, kind);
    note_hurt(machine, kind);
}

/* ---- What may be hit ---- */

static bool is_open_to_rot(struct machine *machine)
{
    if (machine->disk.decayed || machine->settings.members.count == 1 ||
        (machine->life != NULL && !machine->ghost.loaded))
        return false;
    if (machine->life == NULL)
        durable_read_again(machine);
    return machine->ghost.log.is_aligned && machine->ghost.log.frame_count > 0;
}

/* Returns a file that is durable as it is. NULL: there is none of this name. */
static const struct inode *find_resting(struct machine *machine, const char *path)
{
    const struct inode *inode = name_lookup_synced(&machine->disk, path);

    return inode != NULL && inode == name_lookup(&machine->disk, path) && inode_is_synced(inode) ? inode : NULL;
}

static bool overlaps(const struct frame_place *frame, uint64_t file, uint64_t offset)
{
    uint64_t block = offset / DISK_PAGE * DISK_PAGE;

    return frame->file == file && frame->begin < block + DISK_PAGE && block < frame->end;
}

/* Returns whether a node would take damage to this block for a torn write, and so lose entries without noticing. */
static bool looks_torn(struct machine *machine, uint64_t file, uint64_t offset)
{
    const struct durable_log *log = &machine->ghost.log;
    size_t count = log->frame_count;

    while (count > 0 && !durable_can_read(machine, &log->frames[count - 1]))
        count--;
    if (count < 2)
        return true;
    const struct frame_place *newest = &log->frames[count - 1];

    return overlaps(newest, file, offset) &&
           (newest->count > 0 || count < log->frame_count || !durable_can_read(machine, newest - 1));
}

/* Returns how many copies of a file's header are valid, and say that it has aligned frames. */
static int count_headers(struct machine *machine, uint64_t file)
{
    char path[DISK_PATH_MAX];
    struct segment_header header;
    struct mailraft_error ignored;
    int count = 0;

    for (uint64_t offset = 0; offset < SEGMENT_DATA_OFFSET; offset += SEGMENT_HEADER_COPY) {
        uint8_t bytes[SEGMENT_HEADER_BYTES] = {0};

        disk_peek(&machine->disk, segment_path(machine->settings.data_dir, file, path), true, offset, bytes,
                  sizeof bytes);
        count += segment_header_decode(bytes, &header, &ignored) && header.is_aligned;
    }
    return count;
}

static bool has_both_headers(struct machine *machine, uint64_t file)
{
    return count_headers(machine, file) == 2;
}

/* Returns whether an earlier fault has left a log file without any header. */
static bool has_headless_file(struct machine *machine)
{
    char path[DISK_PATH_MAX];

    for (uint64_t file = 1; file <= machine->ghost.log.file + 1; file++) {
        const struct inode *inode = name_lookup(&machine->disk, segment_path(machine->settings.data_dir, file, path));

        if (inode != NULL && inode->synced_size >= SEGMENT_DATA_OFFSET && count_headers(machine, file) == 0)
            return true;
    }
    return false;
}

static bool is_in_a_call(const struct machine *machine)
{
    for (const struct sim_thread *thread = machine->life != NULL ? machine->life->threads : NULL; thread != NULL;
         thread = thread->next)
        if (thread->call != NULL)
            return true;
    return false;
}

/* A file may lose its header only if no more frames are written to it, and another file shows that the log is aligned.
 * A file with a bad block is not cut, because a block of zeros before the cut would look unused. */
static bool may_cut(struct machine *machine, const struct inode *inode, uint64_t file, uint64_t offset)
{
    uint64_t newest = machine->ghost.log.file;

    if (inode->is_rotten || is_in_a_call(machine))
        return false;
    if (offset >= SEGMENT_DATA_OFFSET)
        return true;
    if (file < newest)
        return has_both_headers(machine, newest);
    return machine->life == NULL && has_both_headers(machine, file - 1);
}

static bool may_hit_log(struct machine *machine, const char *path, uint64_t file, uint64_t offset, enum rot_kind kind)
{
    const struct inode *inode = find_resting(machine, path);

    if (inode == NULL || offset >= inode->synced_size)
        return false;
    if (kind == ROT_ZEROS && inode->is_cut && offset + 2 * DISK_PAGE > inode->synced_size) /* see may_cut() */
        return false;
    if (kind == ROT_GROWTH) /* it would hide a cut */
        return !inode->is_rotten && !is_in_a_call(machine);
    if (kind == ROT_CUT)
        return may_cut(machine, inode, file, offset);
    return offset < SEGMENT_DATA_OFFSET ? has_both_headers(machine, file) : !looks_torn(machine, file, offset);
}

/* ---- The end of the log ---- */

bool rot_finds_end_marked(struct machine *machine)
{
    char path[MARK_PATH_BYTES];
    struct inode *inode = name_lookup(&machine->disk, check_mark_path(machine, path));

    if (machine->life != NULL || inode == NULL)
        return false;
    inode_sync(inode);
    return check_mark_frame(machine) >= machine->ghost.log.frame;
}

/* A log without a mark is refused if it loses both headers of a file, so those stay if the mark goes. */
static void wipe_end(struct sim *sim, struct machine *machine, const char *path, struct inode *inode)
{
    enum rot_kind kind = sim_flip_coin() ? ROT_ZEROS : ROT_NOISE;
    uint64_t end = machine->ghost.log.offset + (uint64_t)sim_draw(sim, 0, 3) * DISK_PAGE;
    uint64_t size = sim_chance(sim, 0.1) ? end : (uint64_t)sim_draw(sim, 2, WIPED_BLOCKS_MAX + 1) * DISK_PAGE;
    uint64_t begin = end > size ? end - size : 0;
    char mark_path[MARK_PATH_BYTES];

    if (begin >= SEGMENT_DATA_OFFSET && check_mark_is_expected(machine) && sim_chance(sim, 0.4) &&
        !has_headless_file(machine)) {
        names_remove(&machine->disk, check_mark_path(machine, mark_path));
        sim_trace(sim, "%s of node %d is gone", mark_path, machine->id);
        machine->ghost.log.has_lost_mark = true;
    }
    sim_trace(sim, "%s of node %d gets %s from offset %" PRIu64 " to %" PRIu64, path, machine->id, ROT_NAMES[kind],
              begin, end);
    for (uint64_t offset = begin; offset < end && offset < inode->synced_size; offset += DISK_PAGE)
        inode_rot(inode, (size_t)offset, kind);
    note_hurt(machine, ROT_WIPE);
}

/* Deletes the newest file with frames, that one and the one made ahead, or the folder with all files. */
static void delete_end(struct sim *sim, struct machine *machine)
{
    const char *data_dir = machine->settings.data_dir;
    uint64_t file = machine->ghost.log.file;
    int64_t way = sim_draw(sim, 0, 3);
    char path[DISK_PATH_MAX];

    for (int64_t i = 0; i <= way; i++) {
        names_remove(&machine->disk,
                     i < 2 ? segment_path(data_dir, file + (uint64_t)i, path) : segment_folder(data_dir, path));
        sim_trace(sim, "%s of node %d is gone", path, machine->id);
    }
    note_hurt(machine, ROT_LOSS);
}

/* The next start may remove the damaged file. So the folder tells the checker that entries may be missing. */
void rot_end(struct sim *sim, struct machine *machine)
{
    char path[DISK_PATH_MAX];

    durable_read_again(machine);
    if (find_resting(machine, segment_path(machine->settings.data_dir, machine->ghost.log.file, path)) == NULL)
        return;
    if (sim_chance(sim, 0.6))
        wipe_end(sim, machine, path, name_lookup(&machine->disk, path));
    else
        delete_end(sim, machine);
    name_lookup(&machine->disk, machine->settings.data_dir)->is_rotten = true;
}

static bool rot_mark(struct sim *sim, struct machine *machine, enum rot_kind kind)
{
    char path[MARK_PATH_BYTES];
    const struct inode *inode = find_resting(machine, check_mark_path(machine, path));

    if (inode == NULL || inode->synced_size < 2 * DISK_PAGE || machine->disk.has_rotted || is_in_a_call(machine))
        return false;
    rot_at(machine, path, (uint64_t)(sim_draw(sim, 0, 2) * DISK_PAGE + sim_draw(sim, 0, 64)), kind);
    return true;
}

/* ---- Damage to a minority ---- */

/* The sound one of two voters is elected only if its own disk says that they are the only two
 * (raft/repair/healing.h). */
static bool is_one_of_two(struct sim *sim, const struct machine *machine)
{
    if (sim->machine_count != 2 || sim->operators != NULL || damage_count_strangers(sim) > 0)
        return false;
    const struct machine *other = sim->machines[1 - machine->position];

    return other->ghost.hurt.degree == HURT_NOT && !other->disk.decayed &&
           other->ghost.log.commit_index >= sim->lineup.index;
}

/* Half of the frames that are drawn are among the newest three. The file of an older one may be gone. */
static const struct frame_place *draw_frame(struct sim *sim, const struct durable_log *log)
{
    int64_t count = (int64_t)log->frame_count, among = sim_flip_coin() ? 3 : sim_flip_coin() ? 20 : count;

    return &log->frames[sim_draw(sim, count > among ? count - among : 0, count)];
}

/* Most of a frame's block is padding. So in half of the cases, the offset is near the frame's head. */
static uint64_t draw_offset(struct sim *sim, const struct frame_place *frame)
{
    return (uint64_t)sim_draw(sim, (int64_t)frame->begin, (int64_t)(sim_flip_coin() ? frame->begin + 160 : frame->end));
}

static bool rot_log(struct sim *sim, struct machine *machine, enum rot_kind kind)
{
    const struct frame_place *frame = draw_frame(sim, &machine->ghost.log);
    uint64_t file = frame->file, offset = draw_offset(sim, frame);
    char path[DISK_PATH_MAX];

    if (sim_chance(sim, 0.25)) { /* a header, an unused block, or the file that was made ahead */
        file += sim_chance(sim, 0.3);
        offset = (uint64_t)sim_draw(sim, 0, sim_flip_coin() ? (int64_t)machine->settings.segment_bytes : 100);
    }
    if (!may_hit_log(machine, segment_path(machine->settings.data_dir, file, path), file, offset, kind))
        return false;
    rot_at(machine, path, offset, kind);
    return true;
}

static bool rot_snapshot(struct sim *sim, struct machine *machine, enum rot_kind kind)
{
    raft_index index = machine->ghost.log.snapshot_index;
    char path[DISK_PATH_MAX];

    snapshot_path(machine->settings.data_dir, index, check_chosen(sim, index)->entry->term, path);
    const struct inode *inode = find_resting(machine, path);
    const struct server *server = sim_server(sim, machine->id);

    if (inode == NULL || inode->synced_size == 0)
        return false;
    if (server != NULL && (server_loads(server) || index > server->compaction.status.index))
        return false;
    rot_at(machine, path, (uint64_t)sim_draw(sim, 0, (int64_t)inode->synced_size), kind);
    if (machine->life == NULL) /* as in rot_end() */
        name_lookup(&machine->disk, machine->settings.data_dir)->is_rotten = true;
    sim->tally.rots_in_snapshots++;
    return true;
}

bool rot_somewhere(struct sim *sim, struct machine *machine)
{
    enum rot_kind kind = (enum rot_kind)sim_draw(sim, 0, ROT_GROWTH + 1);

    if (!is_open_to_rot(machine))
        return false;
    if (!damage_can_be_borne(sim, machine) && !is_one_of_two(sim, machine))
        return rot_one_frame(sim, machine);
    if (sim_chance(sim, 0.25) && rot_finds_end_marked(machine)) {
        rot_end(sim, machine);
        return true;
    }
    if (sim_chance(sim, 0.1) && rot_mark(sim, machine, kind))
        return true;
    if (machine->ghost.log.snapshot_index > 0 && kind != ROT_GROWTH && sim_chance(sim, 0.3))
        return rot_snapshot(sim, machine, kind);
    return rot_log(sim, machine, kind);
}

bool rot_may_hit(struct sim *sim, struct machine *machine)
{
    return is_open_to_rot(machine) && damage_can_be_borne(sim, machine);
}

void rot_entries(struct sim *sim, struct machine *machine, raft_index first, raft_index last)
{
    const struct durable_log *log = &machine->ghost.log;
    char path[DISK_PATH_MAX];

    for (int i = 0; i < ATTEMPTS; i++) {
        enum rot_kind kind = (enum rot_kind)sim_draw(sim, 0, ROT_CUT + 1);
        raft_index index = (raft_index)sim_draw(sim, (int64_t)first, (int64_t)last + 1);
        size_t count = log->frame_count;

        while (count > 0 && log->frames[count - 1].first > index)
            count--;
        if (count == 0)
            continue;
        const struct frame_place *frame = &log->frames[count - 1];

        if (may_hit_log(machine, segment_path(machine->settings.data_dir, frame->file, path), frame->file, frame->begin,
                        kind)) {
            rot_at(machine, path, frame->begin, kind);
            return;
        }
    }
}

/* ---- Different entries on each node ---- */

/* Returns whether a majority can complete its logs without a leader, if this frame is lost, too. */
static bool can_be_rescued(struct sim *sim, const struct machine *machine, const struct frame_place *frame)
{
    raft_index last = frame->first + frame->count - 1;
    const struct chosen *chosen = check_chosen(sim, last);
    id_set helpers = ids_of(machine->id);
    bool is_held = false;

    if (frame->count == 0 || !frame->is_aligned || chosen == NULL || chosen->entry->term != frame->term)
        return false;
    for (int i = 0; i < sim->machine_count; i++) {
        const struct machine *other = sim->machines[i];
        const struct hurt *hurt = &other->ghost.hurt;

        if (other == machine || other->disk.decayed || hurt->degree == HURT_BADLY)
            continue;
        if (hurt->degree == HURT_IN_A_FRAME && hurt->first <= last && frame->first <= hurt->last)
            return false;
        helpers |= ids_of(other->id);
        is_held = is_held || durable_holds(other, chosen->entry);
    }
    return is_held && ids_are_majority(helpers, sim->lineup.voters);
}

bool rot_one_frame(struct sim *sim, struct machine *machine)
{
    enum rot_kind kind = (enum rot_kind)sim_draw(sim, 0, ROT_CUT);
    char path[DISK_PATH_MAX];

    if (sim->operators != NULL || machine->ghost.hurt.degree != HURT_NOT || damage_count_strangers(sim) > 0 ||
        !is_open_to_rot(machine))
        return false;
    for (int i = 0; i < ATTEMPTS; i++) {
        const struct frame_place frame = *draw_frame(sim, &machine->ghost.log);
        uint64_t offset = draw_offset(sim, &frame);

        segment_path(machine->settings.data_dir, frame.file, path);
        if (!can_be_rescued(sim, machine, &frame) || !may_hit_log(machine, path, frame.file, offset, kind))
            continue;
        sim->tally.rots_beyond_minority += !damage_can_be_borne(sim, machine);
        rot_at(machine, path, offset, kind);
        machine->ghost.hurt = (struct hurt){HURT_IN_A_FRAME, frame.first, frame.first + frame.count - 1, sim->lives};
        return true;
    }
    return false;
}

/* ---- After the faults ---- */

static bool is_hurt_member(const struct sim *sim, const struct machine *machine)
{
    return ids_have(sim->lineup.members, machine->id) && machine->ghost.hurt.degree != HURT_NOT;
}

static bool none_knows_of_damage(struct sim *sim, void *context)
{
    (void)context;
    for (int i = 0; i < sim->machine_count; i++) {
        const struct server *server = sim_server(sim, sim->machines[i]->id);

        if (is_hurt_member(sim, sim->machines[i]) && (server == NULL || healing_is_due(server)))
            return false;
    }
    return true;
}

static bool none_is_hurt(struct sim *sim, void *context)
{
    (void)context;
    for (int i = 0; i < sim->machine_count; i++)
        if (is_hurt_member(sim, sim->machines[i]))
            return false;
    return true;
}

/* Returns whether a sound or damaged voter can neither complete a debtor's log, nor get its vote. */
static bool cannot_help(const struct server *server, const struct machine *debtor)
{
    const struct raft_log *log = &server->raft_log;

    return raft_log_base_index(log) > raft_log_last_index(&sim_server(the_sim, debtor->id)->raft_log) &&
           entry_id_is_behind(raft_log_end(log), debtor->ghost.log.owed);
}

/* Returns whether the cluster is at the limit that raft/repair/rescue.h names. Two of three voters have lost entries.
 * One of them has a debt without a bound. The other needs an entry that is left only in snapshots. */
static bool needs_operator(struct sim *sim)
{
    const struct server *sound = NULL, *unbounded = NULL;
    const struct machine *debtor = NULL;

    for (int i = 0; i < sim->machine_count; i++) {
        const struct server *server = sim_server(sim, sim->machines[i]->id);

        if (server == NULL || !ids_have(sim->lineup.voters, server->settings.id))
            continue;
        if (!healing_has_debt(server))
            sound = server;
        else if (server->healing.standing.debt.index == DEBT_UNBOUNDED)
            unbounded = server;
        else
            debtor = sim->machines[i];
    }
    return ids_count(sim->lineup.voters) == 3 && sound != NULL && unbounded != NULL && debtor != NULL &&
           cannot_help(sound, debtor) && cannot_help(unbounded, debtor);
}

bool rot_await_healing(struct sim *sim, int64_t within_us)
{
    if (!sim_run_until(sim, within_us, none_knows_of_damage, NULL)) {
        if (!needs_operator(sim))
            sim_fail("long after the last fault, a node has not healed the damage that it has found");
        sim_trace(sim, "two logs are damaged, and the nodes wait for an operator");
        return false;
    }
    for (int i = 0; i < sim->machine_count; i++)
        if (is_hurt_member(sim, sim->machines[i])) {
            sim_kill(sim, sim->machines[i]->id);
            sim_restart(sim, sim->machines[i]->id);
        }
    if (!sim_run_until(sim, within_us, none_is_hurt, NULL))
        sim_fail("long after a start without faults, a node has not healed its damage");
    return true;
}

void rot_check_healing(struct sim *sim, int64_t within_us)
{
    if (!rot_await_healing(sim, within_us))
        sim_fail("the nodes wait for an operator, although only one was damaged");
}
