/* durable.c - reads what each machine's disk has of the log, and checks that all disks agree (the paper's Figure 3).
 *
 * - Log matching: if two disks have an entry with the same index and term, all entries before it are the same, too.
 * - A frame builds on a durable frame. No durable frame is lost. No committed entry is removed from a log.
 * - A snapshot ends with a committed entry, and has the newest list of members up to there that was committed. A log
 *   begins behind an entry that a durable snapshot holds. No snapshot ends between the parts of a trial's effects.
 * - Only a log on a rotten disk (rot.h) may lose entries. Its node owes them from then on (check_debt.c).
 *
 * This is a second implementation of the formats in storage/segment.h, storage/snapshot.h and base/cargo/entry.h, so
 * that mistakes in the first one are found. A file is read after each sync, from where the last reading ended. After
 * the end of a life, all files are read from their beginning, unless the disk has rotted. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "sim/checks/check_mark.h"
#include "sim/platter.h"

#define DATA_OFFSET   8192
#define PACKED_HEAD   72
#define ALIGNED_HEAD  112
#define MARK          8
#define ENTRY_HEAD    40
#define SNAPSHOT_HEAD 72
#define FILE_PATH_MAX (DISK_PATH_MAX + 40)

/* ---- All entries that were ever on a disk ---- */

struct known *known_find(const struct sim *sim, raft_index index, raft_term term)
{
    struct known *known = index < sim->known_room ? sim->known[index] : NULL;

    while (known != NULL && known->term != term)
        known = known->next;
    return known;
}

static void known_reserve(struct sim *sim, raft_index index)
{
    size_t room = sim->known_room == 0 ? 256 : sim->known_room;

    if (index < sim->known_room)
        return;
    if (index > 10000000)
        sim_fail("index %" PRIu64 " is impossibly large", index);
    while (room <= index)
        room *= 2;
    sim->known = realloc(sim->known, room * sizeof *sim->known);
    assert(sim->known != NULL);
    memset(sim->known + sim->known_room, 0, (room - sim->known_room) * sizeof *sim->known);
    sim->known_room = room;
}

/* Returns a hash of the entry and all entries before it. */
static uint64_t hash_on(const struct known *before, raft_term term, uint64_t checksum)
{
    uint8_t bytes[24];

    bytes_put_u64(bytes, before != NULL ? before->hash : 0);
    bytes_put_u64(bytes + 8, term);
    bytes_put_u64(bytes + 16, checksum);
    return bytes_checksum(bytes, sizeof bytes);
}

/* Cuts tags and answers off a payload. This is a second implementation of the format in base/cargo/tag.h. */
static void keep_command(struct known *known, const uint8_t *end)
{
    if (known->kind == ENTRY_TAGGED) {
        known->kind = ENTRY_COMMAND;
        known->payload_size -= 16;
    } else if (known->kind == ENTRY_TRIAL) {
        known->payload_size -= 4 + bytes_get_u32(end - 4);
        known->kind = known->payload_size > 0 ? ENTRY_COMMAND : ENTRY_TIME;
    }
}

/* Returns the size of the effects in the ENTRY_EFFECTS right before an entry. Copies them to `into`, unless it is NULL.
 * `into` points behind their place. */
static size_t parts_before(const struct sim *sim, raft_index index, raft_term term, char *into)
{
    const struct known *part;
    size_t size = 0;

    while ((part = known_find(sim, --index, term)) != NULL && part->kind == ENTRY_EFFECTS) {
        size += part->payload_size;
        if (into != NULL)
            memcpy(into - size, part->payload, part->payload_size);
    }
    return size;
}

static struct known *known_new(struct sim *sim, const uint8_t *bytes, uint32_t length)
{
    bool is_trial = bytes_get_u32(bytes + 12) == ENTRY_TRIAL;
    size_t parts_size = is_trial ? parts_before(sim, bytes_get_u64(bytes + 24), bytes_get_u64(bytes + 16), NULL) : 0;
    struct known *known = calloc(1, sizeof *known + parts_size + length - ENTRY_HEAD + 1);

    assert(known != NULL);
    known->checksum = bytes_get_u64(bytes);
    known->kind = (enum entry_kind)bytes_get_u32(bytes + 12);
    known->term = bytes_get_u64(bytes + 16);
    known->index = bytes_get_u64(bytes + 24);
    known->time_us = (int64_t)bytes_get_u64(bytes + 32);
    known->payload_size = length - ENTRY_HEAD;
    keep_command(known, bytes + length);
    memcpy(known->payload, bytes + ENTRY_HEAD, known->payload_size);
    if (parts_size > 0) {
        if (known->payload_size > 0)
            sim_fail("entry %" PRIu64 " has effects of its own, although parts come before it", known->index);
        known->kind = ENTRY_COMMAND;
        known->payload_size = parts_before(sim, known->index, known->term, known->payload + parts_size);
    }
    known_reserve(sim, known->index);
    known->next = sim->known[known->index];
    sim->known[known->index] = known;
    return known;
}

void known_fini(struct sim *sim)
{
    for (size_t index = 0; index < sim->known_room; index++)
        while (sim->known[index] != NULL) {
            struct known *known = sim->known[index];

            sim->known[index] = known->next;
            free(known);
        }
    free(sim->known);
}

/* ---- A machine's durable log ---- */

/* Returns whether the frames hold an entry of this index and term, or begin behind it. */
static bool has_entry(const struct durable_log *log, raft_index index, raft_term term)
{
    if (index == log->base_index)
        return term == log->base_term;
    return index > log->base_index && index <= log->last_index && log->list[index]->term == term;
}

/* Returns whether the frames count. They do not if they lack the last entry of the snapshot. */
static bool log_counts(const struct durable_log *log)
{
    const struct chosen *chosen = check_chosen(the_sim, log->snapshot_index);

    return chosen == NULL || has_entry(log, log->snapshot_index, chosen->entry->term);
}

raft_index durable_last_index(const struct machine *machine)
{
    const struct durable_log *log = &machine->ghost.log;

    return log_counts(log) ? log->last_index : log->snapshot_index;
}

const struct known *durable_at(const struct machine *machine, raft_index index)
{
    const struct durable_log *log = &machine->ghost.log;

    if (index >= 1 && index <= log->snapshot_index)
        return check_chosen(the_sim, index)->entry;
    return index > log->base_index && index <= durable_last_index(machine) ? log->list[index] : NULL;
}

struct entry_id durable_end(const struct machine *machine)
{
    const struct known *last = durable_at(machine, durable_last_index(machine));

    return last != NULL ? (struct entry_id){last->index, last->term} : (struct entry_id){0};
}

/* A snapshot must have the newest list of members up to its last entry that is committed. */
static void check_config(struct machine *machine, const char *path, raft_index index)
{
    uint8_t bytes[SNAPSHOT_HEAD + ENTRY_HEAD];
    const struct known *config = check_chosen(the_sim, index)->entry->config;

    if (disk_peek(&machine->disk, path, true, 0, bytes, sizeof bytes) < sizeof bytes ||
        bytes_get_u64(bytes + SNAPSHOT_HEAD + 16) != config->term ||
        bytes_get_u64(bytes + SNAPSHOT_HEAD + 24) != config->index)
        sim_fail("%s of node %d lacks the members of entry %" PRIu64, path, machine->id, config->index);
}

/* A snapshot counts as if the machine had the entries in its log. */
static void take_snapshot(struct machine *machine, const char *path, raft_index index, raft_term term)
{
    const struct chosen *chosen = check_chosen(the_sim, index);

    if (chosen == NULL || chosen->entry->term != term)
        sim_fail("node %d has a snapshot up to entry %" PRIu64 " of term %" PRIu64 ", which is not committed",
                 machine->id, index, term);
    if (chosen->entry->kind == ENTRY_EFFECTS)
        sim_fail("node %d has a snapshot that ends between the parts of a trial, at %" PRIu64, machine->id, index);
    if (!machine->disk.decayed)
        check_config(machine, path, index);
    for (raft_index i = machine->ghost.log.snapshot_index + 1; i <= index; i++)
        known_find(the_sim, i, check_chosen(the_sim, i)->entry->term)->held |= 1u << machine->position;
    machine->ghost.log.snapshot_index = index;
}

void durable_named(struct machine *machine)
{
    size_t length = strlen(machine->settings.data_dir);
    raft_index index;
    raft_term term;

    if (!check_judges(machine) || the_sim->scripted)
        return;
    for (const struct name *name = machine->disk.names; name != NULL; name = name->next)
        if (name->synced != NULL && !name->synced->is_rotten &&
            strncmp(name->path, machine->settings.data_dir, length) == 0 &&
            sscanf(name->path + length, "/snapshot/%" SCNu64 "-%" SCNu64 ".snap", &index, &term) == 2 &&
            index > machine->ghost.log.snapshot_index)
            take_snapshot(machine, name->path, index, term);
}

bool durable_holds(const struct machine *machine, const struct known *known)
{
    return durable_at(machine, known->index) == known;
}

/* Returns whether an entry was committed in a term that the machine has reached. Before that, the machine may still
 * follow an earlier leader that lacks the entry, because it was not among those that committed it. */
static bool must_keep(const struct machine *machine, const struct known *known)
{
    return check_is_chosen(the_sim, known) &&
           check_chosen(the_sim, known->index)->committed_in <= machine->ghost.durable.term;
}

/* Removes all entries from index on, which a frame replaces. They must not be committed. Frames that were read before
 * are not checked again, because an entry may be committed later, if a later leader still had it.
 *
 * term: of the frame's first entry; 0: it has none. Unless that entry is another one, the node has cut its log because
 * of damage. */
static void durable_cut(struct machine *machine, raft_index index, raft_term term, uint64_t frame)
{
    struct durable_log *log = &machine->ghost.log;
    bool is_for_damage = machine->disk.has_rotted && (term == 0 || term == log->list[index]->term);

    if (!is_for_damage && frame > log->frame_known && must_keep(machine, log->list[index]))
        sim_fail("node %d removes entry %" PRIu64 " of term %" PRIu64 " from its log, though it is committed",
                 machine->id, index, log->list[index]->term);
    log->last_index = index - 1;
}

static void durable_add(struct machine *machine, struct known *known)
{
    struct durable_log *log = &machine->ghost.log;

    if (known->index >= log->room) {
        while (known->index >= log->room)
            log->room = log->room == 0 ? 64 : 2 * log->room;
        log->list = realloc(log->list, log->room * sizeof *log->list);
        assert(log->list != NULL);
    }
    log->list[known->index] = known;
    log->last_index = known->index;
    known->held |= 1u << machine->position;
}

/* Reads an entry and returns its length. */
static uint32_t take_entry(struct machine *machine, raft_index index, const uint8_t *bytes, size_t left)
{
    uint32_t length = left >= ENTRY_HEAD ? bytes_get_u32(bytes + 8) : 0;
    const struct durable_log *log = &machine->ghost.log;
    const struct known *before =
        index - 1 == log->base_index ? known_find(the_sim, log->base_index, log->base_term) : log->list[index - 1];
    struct known *known;
    uint64_t hash;

    if (length < ENTRY_HEAD || length > left || bytes_get_u64(bytes) != bytes_checksum(bytes + 8, length - 8) ||
        bytes_get_u64(bytes + 24) != index)
        sim_fail("the disk of node %d has a valid frame with an invalid entry %" PRIu64, machine->id, index);
    hash = hash_on(before, bytes_get_u64(bytes + 16), bytes_get_u64(bytes));
    known = known_find(the_sim, index, bytes_get_u64(bytes + 16));
    if (known == NULL) {
        known = known_new(the_sim, bytes, length);
        known->hash = hash;
        known->config = known->kind == ENTRY_CONFIG ? known : before != NULL ? before->config : NULL;
    }
    if (known->hash != hash)
        sim_fail("the logs of term %" PRIu64 " differ: node %d has another entry at or before %" PRIu64, known->term,
                 machine->id, index);
    if (before != NULL && before->term > known->term)
        sim_fail("in the log of node %d, term %" PRIu64 " follows term %" PRIu64, machine->id, known->term,
                 before->term);
    durable_add(machine, known);
    return length;
}

/* ---- Frames ---- */

struct durable_frame {
    uint64_t number, builds_on;
    raft_index first;
    raft_term term_before;
    uint32_t count, length;
    uint64_t checksum;
    bool is_aligned;
    uint32_t head_bytes, mark_bytes;
    raft_index commit_index, debt_index;
};

static bool read_frame(struct machine *machine, const char *path, uint64_t offset, uint64_t salt,
                       struct durable_frame *frame)
{
    uint8_t bytes[ALIGNED_HEAD] = {0};
    size_t got = disk_peek(&machine->disk, path, true, offset, bytes, sizeof bytes);
    bool is_aligned = memcmp(bytes, "FRMA", 4) == 0;
    uint32_t head_bytes = is_aligned ? ALIGNED_HEAD : PACKED_HEAD;

    if (got < head_bytes || (!is_aligned && memcmp(bytes, "FRME", 4) != 0) || bytes_get_u64(bytes + 8) != salt ||
        bytes_get_u64(bytes + head_bytes - 8) != bytes_checksum(bytes, head_bytes - 8))
        return false;
    *frame = (struct durable_frame){.number = bytes_get_u64(bytes + 16),
                                    .builds_on = bytes_get_u64(bytes + 24),
                                    .first = bytes_get_u64(bytes + 32),
                                    .term_before = bytes_get_u64(bytes + 40),
                                    .count = bytes_get_u32(bytes + 48),
                                    .length = bytes_get_u32(bytes + 4),
                                    .checksum = bytes_get_u64(bytes + 56),
                                    .is_aligned = is_aligned,
                                    .head_bytes = head_bytes,
                                    .mark_bytes = is_aligned ? MARK : 0,
                                    .commit_index = is_aligned ? bytes_get_u64(bytes + 64) : 0,
                                    .debt_index = is_aligned ? bytes_get_u64(bytes + 72) : 0};
    return true;
}

static uint64_t round_up(uint64_t offset, uint64_t unit)
{
    return (offset + unit - 1) / unit * unit;
}

/* Checks that a frame builds on the one before it. The first one that is left of an old log builds on nothing. Its
 * entries may have been replaced, and follow some that are gone. */
static void check_frame(struct machine *machine, const struct durable_frame *frame)
{
    struct durable_log *log = &machine->ghost.log;

    if (frame->builds_on > log->frame && log->file != 0 && !machine->disk.has_rotted)
        sim_fail("the disk of node %d has frame %" PRIu64 ", which builds on frame %" PRIu64 ", but not that frame",
                 machine->id, frame->number, frame->builds_on);
    if (frame->first > 0 && has_entry(log, frame->first - 1, frame->term_before))
        return;
    log->base_index = log->last_index = frame->first - 1;
    log->base_term = frame->term_before;
}

static uint64_t frame_end(const struct durable_frame *frame, uint64_t offset)
{
    return round_up(offset + frame->head_bytes + frame->length, frame->is_aligned ? DISK_PAGE : DISK_SECTOR);
}

/* Returns the entries of a frame, which the caller frees. NULL: the frame is not complete. */
static uint8_t *read_body(struct machine *machine, const char *path, uint64_t offset, const struct durable_frame *frame)
{
    size_t size = frame_end(frame, offset) - offset - frame->head_bytes;
    uint8_t *body = malloc(size + 1);

    assert(body != NULL);
    if (disk_peek(&machine->disk, path, true, offset + frame->head_bytes, body, size) == size &&
        bytes_checksum(body, frame->length) == frame->checksum)
        return body;
    free(body);
    return NULL;
}

static void take_entries(struct machine *machine, const struct durable_frame *frame, const uint8_t *body)
{
    raft_term term = frame->length >= frame->mark_bytes + ENTRY_HEAD ? bytes_get_u64(body + frame->mark_bytes + 16) : 0;
    size_t at = 0;

    check_frame(machine, frame);
    if ((frame->count > 0 || frame->is_aligned) && frame->first <= machine->ghost.log.last_index)
        durable_cut(machine, frame->first, term, frame->number);
    for (uint32_t i = 0; i < frame->count; i++) {
        at += frame->mark_bytes;
        at += take_entry(machine, frame->first + i, body + at, at < frame->length ? frame->length - at : 0);
    }
}

/* Lets the next reading begin behind the last frame of the list. */
static void go_behind_frames(struct durable_log *log)
{
    struct frame_place last = log->frame_count > 0 ? log->frames[log->frame_count - 1] : (struct frame_place){0};

    log->file = last.file;
    log->salt = last.salt;
    log->offset = last.end;
    log->frame = last.number;
    log->frame_offset = last.begin;
    log->frame_is_witness = last.number > 0 && last.count == 0;
}

static void note_frame(struct machine *machine, const struct durable_frame *frame, struct frame_place place)
{
    struct durable_log *log = &machine->ghost.log;

    if (frame->is_aligned ? place.begin % DISK_PAGE != 0
                          : log->frame_count > 0 && log->frames[log->frame_count - 1].is_aligned)
        sim_fail("frame %" PRIu64 " of node %d shares its block, though the log is aligned", frame->number,
                 machine->id);
    if (log->frame_count == log->frame_room) {
        log->frame_room = log->frame_room == 0 ? 64 : 2 * log->frame_room;
        log->frames = realloc(log->frames, log->frame_room * sizeof *log->frames);
        assert(log->frames != NULL);
    }
    place.number = frame->number;
    place.end = frame_end(frame, place.begin);
    place.first = frame->first;
    place.count = frame->count;
    place.term = frame->count > 0 ? log->list[log->last_index]->term : 0;
    place.is_aligned = log->is_aligned = frame->is_aligned;
    log->frames[log->frame_count++] = place;
    log->shows_debt = frame->debt_index > 0;
    log->commit_index = frame->commit_index;
    log->written_in = machine->life != NULL && machine->ghost.loaded ? machine->life->number : 0;
    go_behind_frames(log);
}

/* ---- Files ---- */

static const char *file_path(const struct machine *machine, uint64_t number, char path[FILE_PATH_MAX])
{
    snprintf(path, FILE_PATH_MAX, "%s/log/%08" PRIu64 ".seg", machine->settings.data_dir, number);
    return path;
}

static bool read_header(struct machine *machine, const char *path, uint64_t *number, uint64_t *salt)
{
    for (uint64_t offset = 0; offset < DATA_OFFSET; offset += DATA_OFFSET / 2) {
        uint8_t bytes[60];

        if (disk_peek(&machine->disk, path, true, offset, bytes, sizeof bytes) < sizeof bytes ||
            memcmp(bytes, "SGMT", 4) != 0 || bytes_get_u64(bytes + 52) != bytes_checksum(bytes, 52))
            continue;
        *number = bytes_get_u64(bytes + 24);
        *salt = bytes_get_u64(bytes + 32);
        return true;
    }
    return false;
}

/* Reads a file from an offset on. to_the_end: do not stop at the first block that begins with no frame. */
static void read_file(struct machine *machine, uint64_t number, uint64_t salt, uint64_t offset, bool to_the_end)
{
    struct durable_log *log = &machine->ghost.log;
    char path[FILE_PATH_MAX];
    const struct inode *inode = name_lookup_synced(&machine->disk, file_path(machine, number, path));
    struct durable_frame frame;

    while (inode != NULL && offset + PACKED_HEAD <= inode->synced_size) {
        bool is_new =
            inode->synced[offset] != 0 && read_frame(machine, path, offset, salt, &frame) && frame.number > log->frame;
        uint8_t *body = is_new ? read_body(machine, path, offset, &frame) : NULL;

        if (body != NULL) {
            take_entries(machine, &frame, body);
            note_frame(machine, &frame, (struct frame_place){.file = number, .salt = salt, .begin = offset});
            free(body);
            offset = log->offset;
        } else if (to_the_end || offset % DISK_PAGE != 0) {
            offset += DISK_SECTOR;
        } else {
            return;
        }
    }
}

bool durable_can_read(struct machine *machine, const struct frame_place *place)
{
    char path[FILE_PATH_MAX];
    struct durable_frame frame;
    uint8_t *body = read_frame(machine, file_path(machine, place->file, path), place->begin, place->salt, &frame)
                        ? read_body(machine, path, place->begin, &frame)
                        : NULL;
    bool can_read = body != NULL;

    free(body);
    return can_read;
}

static void check_beginning(const struct machine *machine)
{
    const struct durable_log *log = &machine->ghost.log;

    if (log->base_index > log->snapshot_index)
        sim_fail("the disk of node %d has entries behind entry %" PRIu64 ", but a snapshot only up to entry %" PRIu64,
                 machine->id, log->base_index, log->snapshot_index);
}

/* Reads the frames of a file that follow those read before. On a rotten disk, they may follow a bad block. */
static void read_on(struct machine *machine, const char *path)
{
    struct durable_log *log = &machine->ghost.log;
    char expected[FILE_PATH_MAX];
    uint64_t number, salt;

    if (!read_header(machine, path, &number, &salt) || strcmp(path, file_path(machine, number, expected)) != 0)
        return;
    if (number == log->file && salt == log->salt)
        read_file(machine, number, salt, log->offset, machine->disk.has_rotted);
    else if (number > log->file)
        read_file(machine, number, salt, DATA_OFFSET, machine->disk.has_rotted);
    check_beginning(machine);
}

/* A decayed disk counts for what it had before, until a server has started with it. */
void durable_synced(struct machine *machine, const char *path)
{
    const struct durable_log *log = &machine->ghost.log;
    uint64_t frame = log->frame;

    if (!check_judges(machine) || (machine->disk.decayed && !machine->disk.has_rotted && !machine->ghost.loaded))
        return;
    read_on(machine, path);
    check_mark_synced(machine, path, machine->ghost.loaded && log->frame > frame && !log->frame_is_witness);
}

/* ---- After the end of a life ---- */

/* Old files before a gap were removed. */
uint64_t durable_first_file(struct machine *machine)
{
    uint64_t last = 0;
    char path[FILE_PATH_MAX];

    for (const struct name *name = machine->disk.names; name != NULL; name = name->next) {
        size_t length = strlen(machine->settings.data_dir);
        uint64_t number;

        if (name->synced != NULL && strncmp(name->path, machine->settings.data_dir, length) == 0 &&
            sscanf(name->path + length, "/log/%" SCNu64 ".seg", &number) == 1 && number > last &&
            strstr(name->path, ".tmp") == NULL)
            last = number;
    }
    while (last > 1 && name_lookup_synced(&machine->disk, file_path(machine, last - 1, path)) != NULL)
        last--;
    return last;
}

static void read_all(struct machine *machine)
{
    struct durable_log *log = &machine->ghost.log;
    uint64_t number, salt;
    char path[FILE_PATH_MAX];

    log->frame_known = log->frame;
    log->frame_count = log->last_index = log->base_index = log->base_term = 0;
    go_behind_frames(log);
    for (uint64_t i = durable_first_file(machine);
         i > 0 && name_lookup_synced(&machine->disk, file_path(machine, i, path)); i++)
        if (read_header(machine, path, &number, &salt) && number == i)
            read_file(machine, i, salt, DATA_OFFSET, true);
    check_beginning(machine);
    log->frame_known = 0;
}

/* The next life writes its frames in place of the newest ones, if those are unreadable. Their entries still count. */
static void drop_unreadable(struct machine *machine)
{
    struct durable_log *log = &machine->ghost.log;

    while (log->frame_count > 0 && !durable_can_read(machine, &log->frames[log->frame_count - 1]))
        log->frame_count--;
    go_behind_frames(log);
}

static void read_rotten(struct machine *machine)
{
    struct durable_log *log = &machine->ghost.log;
    char path[FILE_PATH_MAX];

    drop_unreadable(machine);
    durable_named(machine);
    uint64_t first = durable_first_file(machine);

    for (uint64_t i = log->file > first ? log->file : first;
         name_lookup_synced(&machine->disk, file_path(machine, i, path)) != NULL; i++)
        read_on(machine, path);
}

void durable_go_back(struct machine *machine, const struct server *server)
{
    struct durable_log *log = &machine->ghost.log;
    const struct raft_log *loaded = &server->raft_log;

    drop_unreadable(machine); /* the start has synced the folder, so files that the last life removed are gone now */
    if (entry_id_is_behind(log->owed, durable_end(machine)))
        log->owed = durable_end(machine);
    log->snapshot_index = server->compaction.status.index;
    log->base_index = log->last_index = raft_log_base_index(loaded);
    log->base_term = raft_log_term_at(loaded, log->base_index);
    for (raft_index index = log->base_index + 1; index <= loaded->durable_index; index++) {
        struct known *known = known_find(the_sim, index, raft_log_term_at(loaded, index));

        if (known == NULL || (known->held >> machine->position & 1) == 0)
            sim_fail("node %d started with an entry %" PRIu64 " that was never on its disk", machine->id, index);
        durable_add(machine, known);
    }
    check_beginning(machine);
}

void durable_read_again(struct machine *machine)
{
    struct durable_log *log = &machine->ghost.log;
    const struct known *last;
    uint64_t frame = log->frame;

    if (machine->disk.has_rotted)
        read_rotten(machine);
    if (machine->disk.decayed || machine->disk.has_rotted)
        return;
    durable_named(machine); /* the life may have ended right after it had synced a snapshot's name */
    last = durable_at(machine, durable_last_index(machine));
    read_all(machine);
    if (machine->disk.damaged)
        return;
    if (log->frame < frame || (log->frame == frame && durable_at(machine, durable_last_index(machine)) != last))
        sim_fail("the disk of node %d has lost frame %" PRIu64 ", which was durable; its last frame is %" PRIu64,
                 machine->id, frame, log->frame);
}

/* A server has started with a damaged disk. It may have lost frames without entries, but no others. */
void durable_survived(struct machine *machine)
{
    struct durable_log *log = &machine->ghost.log;
    const struct known *last = durable_at(machine, durable_last_index(machine));
    uint64_t frame = log->frame;

    if (!machine->disk.has_rotted)
        read_all(machine);
    if (log->frame < frame && durable_at(machine, durable_last_index(machine)) != last)
        sim_fail("node %d runs with a damaged disk that has lost durable entries after %" PRIu64, machine->id,
                 log->last_index);
    machine->disk.decayed = false;
}
