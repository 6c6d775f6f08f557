#include "sim/faults/damage.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "sim/platter.h"
#include "storage/ballot.h"
#include "storage/snapshot.h"

#define PATH_BYTES     (DISK_PATH_MAX + 40)
#define BALLOT_BYTES   40 /* bytes of a ballot slot that are in use */
#define IDENTITY_BYTES 100
#define TAIL_BYTES     2048 /* how far behind the last frame damage may be */

/* ---- Which machines are usable ---- */

static const char *path_of(const struct machine *machine, const char *name, char path[PATH_BYTES])
{
    snprintf(path, PATH_BYTES, "%s/%s", machine->settings.data_dir, name);
    return path;
}

/* Returns whether the cluster lists the machine's folder, and the machine has the entry that says so. */
static bool is_known(const struct sim *sim, struct machine *machine)
{
    char path[PATH_BYTES];
    struct data_id data_id;

    return durable_holds(machine, check_chosen(sim, sim->lineup.index)->entry) &&
           disk_peek(&machine->disk, path_of(machine, "identity", path), true, 16, &data_id, sizeof data_id) ==
               sizeof data_id &&
           data_id_equal(&data_id, &sim->lineup.data_ids[machine->id]);
}

int damage_count_strangers(struct sim *sim)
{
    int strangers = 0;

    if (sim->lineup.index == 0)
        return sim->machine_count;
    for (int i = 0; i < sim->machine_count; i++)
        strangers += ids_have(sim->lineup.members, sim->machines[i]->id) && !is_known(sim, sim->machines[i]);
    return strangers;
}

/* Returns whether these nodes are a majority at each step of a change. A CONFIG entry that is outdated needs none. */
static bool can_go_on(const struct sim *sim, id_set sound, struct lineup lineup)
{
    id_set joined = lineup.voters | ids_of(lineup.joining_id);

    return lineup.index < sim->lineup.index ||
           (ids_are_majority(sound, lineup.voters) && ids_are_majority(sound, joined) &&
            ids_are_majority(sound, joined & ~ids_of(lineup.leaving_id)));
}

bool damage_can_be_borne(struct sim *sim, const struct machine *machine)
{
    id_set sound = 0;

    if (machine->disk.decayed || sim->lineup.index == 0)
        return false;
    for (int i = 0; i < sim->machine_count; i++)
        if (sim->machines[i] != machine && !sim->machines[i]->disk.decayed &&
            sim->machines[i]->ghost.hurt.degree == HURT_NOT && is_known(sim, sim->machines[i]))
            sound |= ids_of(sim->machines[i]->id);
    for (int i = 0; i < sim->machine_count; i++)
        if (!can_go_on(sim, sound, sim->machines[i]->ghost.lineup))
            return false;
    return can_go_on(sim, sound, sim->lineup);
}

/* ---- Flipped bits ---- */

static bool flip(struct sim *sim, struct machine *machine, const char *path, uint64_t offset)
{
    int bit = (int)sim_draw(sim, 0, 8);

    if (!disk_flip_bit(&machine->disk, path, offset, bit))
        return false;
    sim_trace(sim, "bit %d of byte %llu of %s of node %d flips", bit, (unsigned long long)offset, path, machine->id);
    machine->disk.decayed = true;
    return true;
}

static const char *log_path(const struct machine *machine, uint64_t number, char path[PATH_BYTES])
{
    snprintf(path, PATH_BYTES, "%s/log/%08llu.seg", machine->settings.data_dir, (unsigned long long)number);
    return path;
}

/* Returns whether the node can tell this damage from an unfinished write, in the file with the newest frame. It cannot
 * if the newest frame itself is damaged, unless that frame is a witness (storage/segment.h). Bytes behind the newest
 * frame may be damaged only while nobody writes there. check_is_protected() makes sure that witnesses are not missing.
 */
static bool is_told_from_writing(const struct machine *machine, uint64_t offset)
{
    const struct durable_log *log = &machine->ghost.log;

    if (offset >= log->offset)
        return machine->life == NULL;
    return offset < log->frame_offset || log->frame_is_witness;
}

static bool flip_tail(struct sim *sim, struct machine *machine)
{
    const struct durable_log *log = &machine->ghost.log;
    uint64_t offset = (uint64_t)sim_draw(sim, (int64_t)log->frame_offset, (int64_t)log->offset + TAIL_BYTES);
    char path[PATH_BYTES];

    return is_told_from_writing(machine, offset) && flip(sim, machine, log_path(machine, log->file, path), offset);
}

static bool flip_middle(struct sim *sim, struct machine *machine)
{
    const struct durable_log *log = &machine->ghost.log;
    uint64_t file = (uint64_t)sim_draw(sim, 1, (int64_t)log->file + 1);
    char path[PATH_BYTES];
    const struct inode *inode = name_lookup_synced(&machine->disk, log_path(machine, file, path));
    uint64_t end = file == log->file ? log->offset : inode != NULL ? inode->synced_size : 0;
    uint64_t offset = (uint64_t)sim_draw(sim, 0, (int64_t)end);

    return inode != NULL && (file != log->file || is_told_from_writing(machine, offset)) &&
           flip(sim, machine, path, offset);
}

static bool flip_log(struct sim *sim, struct machine *machine)
{
    bool tail = sim_flip_coin();

    if (machine->ghost.log.frame == 0 || !sim->stays_packed)
        return false;
    return tail ? flip_tail(sim, machine) : flip_middle(sim, machine);
}

static uint64_t slot_sequence(struct machine *machine, const char *path, int slot)
{
    uint8_t bytes[8];

    return disk_peek(&machine->disk, path, true, (uint64_t)slot * BALLOT_SLOT_BYTES + 8, bytes, sizeof bytes) ==
                   sizeof bytes
               ? bytes_get_u64(bytes)
               : 0;
}

static bool flip_slot(struct sim *sim, struct machine *machine, const char *path, int slot)
{
    return flip(sim, machine, path, (uint64_t)(slot * BALLOT_SLOT_BYTES + sim_draw(sim, 0, BALLOT_BYTES)));
}

/* If both slots have the same ballot, damages one of them, or both, which the node must notice. If the slots differ or
 * a write is possible, damages only the second slot, because a damaged first slot could look like an unfinished write
 * (storage/ballot.h, "Torn"). */
static bool flip_ballot(struct sim *sim, struct machine *machine)
{
    bool both = sim_chance(sim, 0.3), second = sim_flip_coin();
    char path[PATH_BYTES];

    path_of(machine, "ballot", path);
    if (machine->life != NULL || slot_sequence(machine, path, 0) != slot_sequence(machine, path, 1))
        return flip_slot(sim, machine, path, 1);
    if (both)
        return flip_slot(sim, machine, path, 0) && flip_slot(sim, machine, path, 1);
    return flip_slot(sim, machine, path, second ? 1 : 0);
}

/* Returns whether the machine has a snapshot, and writes the path of the newest one. */
static bool find_snapshot(struct machine *machine, char path[PATH_BYTES])
{
    raft_index index = machine->ghost.log.snapshot_index;

    if (index == 0)
        return false;
    snapshot_path(machine->settings.data_dir, index, check_chosen(the_sim, index)->entry->term, path);
    return name_lookup_synced(&machine->disk, path) != NULL;
}

/* A node notices this when it starts. While it leads, its followers notice it. */
static bool flip_snapshot(struct sim *sim, struct machine *machine)
{
    char path[PATH_BYTES];

    return sim->stays_packed && find_snapshot(machine, path) &&
           flip(sim, machine, path,
                (uint64_t)sim_draw(sim, 0, (int64_t)name_lookup_synced(&machine->disk, path)->synced_size));
}

static bool flip_identity(struct sim *sim, struct machine *machine)
{
    char path[PATH_BYTES];

    return machine->life == NULL &&
           flip(sim, machine, path_of(machine, "identity", path), (uint64_t)sim_draw(sim, 0, IDENTITY_BYTES));
}

bool damage_flip(struct sim *sim, struct machine *machine)
{
    int64_t what = sim_draw(sim, 0, 13);

    if (machine->life != NULL && !machine->ghost.loaded)
        return false; /* a starting node may have read this already */
    if (what < 9)
        return what < 6 ? flip_log(sim, machine) : flip_ballot(sim, machine);
    return what < 12 ? flip_snapshot(sim, machine) : flip_identity(sim, machine);
}

/* ---- Lost files ---- */

static bool is_there(struct machine *machine, const char *path)
{
    return name_lookup_synced(&machine->disk, path) != NULL;
}

static bool vanish(struct sim *sim, struct machine *machine, const char *path)
{
    if (!is_there(machine, path))
        return false;
    sim_trace(sim, "%s of node %d is gone", path, machine->id);
    names_remove(&machine->disk, path);
    machine->disk.decayed = true;
    return true;
}

/* Returns whether the file exists, and still will after a power cut. A node that died during its start may have
 * removed files without syncing. */
static bool is_there_for_good(struct machine *machine, const char *path)
{
    return is_there(machine, path) && name_lookup(&machine->disk, path) != NULL;
}

/* Removes a file of the log. The newest file with frames is removed only if another file follows it, or if it is the
 * only one. Otherwise the node could not notice that it is missing. */
static bool vanish_of_log(struct sim *sim, struct machine *machine)
{
    uint64_t newest = machine->ghost.log.file, file = (uint64_t)sim_draw(sim, 1, (int64_t)newest + 2);
    char path[PATH_BYTES];

    if (newest == 0 ||
        (file == newest && newest > 1 && !is_there_for_good(machine, log_path(machine, newest + 1, path))))
        return false;
    return vanish(sim, machine, log_path(machine, file, path));
}

/* Without its newest snapshot, a node can only notice that a part of its log is missing. */
static bool vanish_snapshot(struct sim *sim, struct machine *machine)
{
    const struct durable_log *log = &machine->ghost.log;
    char path[PATH_BYTES];

    return log->base_index > 0 && log->last_index >= log->snapshot_index && find_snapshot(machine, path) &&
           vanish(sim, machine, path);
}

/* A new or half-made folder is left alone, because the node could not notice a missing file. */
bool damage_vanish(struct sim *sim, struct machine *machine)
{
    int64_t what = sim_draw(sim, 0, 5);
    char path[PATH_BYTES];

    if (machine->ghost.durable.term == 0 || !is_there(machine, path_of(machine, "identity", path)))
        return false;
    if (what < 2)
        return sim->stays_packed && vanish_of_log(sim, machine);
    if (what == 4)
        return sim->stays_packed && vanish_snapshot(sim, machine);
    return vanish(sim, machine, path_of(machine, what == 2 ? "ballot" : "identity", path));
}
