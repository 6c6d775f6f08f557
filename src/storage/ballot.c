#include "storage/ballot.h"

#include <assert.h>
#include <inttypes.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "storage/segment.h" /* DATA_DIR_ADVICE */

#define MAGIC   0x544c4c42u /* "BLLT" */
#define OTHERS  0x52454550u /* "PEER" */
#define VERSION 1u

/* Offsets in a slot, and how many of its bytes are used. */
enum {
    AT_MAGIC = 0,
    AT_VERSION = 4,
    AT_SEQUENCE = 8,
    AT_TERM = 16,
    AT_VOTED_FOR = 24,
    AT_CHECKSUM = 32,
    AT_NOTE = 40,
    AT_EPOCH = 44,
    AT_OFFSET = 52,
    AT_FORMER_OFFSET = 60,
    AT_OFFSET_CHECKSUM = 68,
    USED_BYTES = 76
};

enum slot_state { SLOT_DAMAGED, SLOT_VALID, SLOT_OF_NEWER_VERSION };

/* The record in a slot, as it was read. */
struct ballot_slot {
    enum slot_state state;
    uint32_t version;
    uint64_t sequence; /* this and the ballot only count if the slot is valid */
    struct ballot ballot;
    bool has_others;
    struct clock_offset offset;
};

static void encode(uint8_t *bytes, uint64_t sequence, struct ballot ballot)
{
    bytes_put_u32(bytes + AT_MAGIC, MAGIC);
    bytes_put_u32(bytes + AT_VERSION, VERSION);
    bytes_put_u64(bytes + AT_SEQUENCE, sequence);
    bytes_put_u64(bytes + AT_TERM, ballot.term);
    bytes_put_u64(bytes + AT_VOTED_FOR, (uint64_t)(int64_t)ballot.voted_for);
    bytes_put_u64(bytes + AT_CHECKSUM, bytes_checksum(bytes, AT_CHECKSUM));
}

/* Checks what a matching checksum does not prove: that a save can have written these numbers. */
static bool numbers_are_possible(uint64_t sequence, uint64_t term, uint64_t voted_for)
{
    bool no_vote = voted_for == (uint64_t)(int64_t)NO_ONE;
    return sequence < INT64_MAX && term < INT64_MAX && (no_vote || (voted_for > 0 && voted_for <= INT32_MAX));
}

static void encode_offset(uint8_t *bytes, struct clock_offset offset)
{
    bytes_put_u64(bytes + AT_EPOCH, offset.epoch);
    bytes_put_u64(bytes + AT_OFFSET, (uint64_t)offset.us);
    bytes_put_u64(bytes + AT_FORMER_OFFSET, (uint64_t)offset.former_us);
    bytes_put_u64(bytes + AT_OFFSET_CHECKSUM, offset.epoch != 0 ? bytes_checksum(bytes, AT_OFFSET_CHECKSUM) : 0);
}

static struct clock_offset decode_offset(const uint8_t *bytes)
{
    struct clock_offset offset = {bytes_get_u64(bytes + AT_EPOCH), (int64_t)bytes_get_u64(bytes + AT_OFFSET),
                                  (int64_t)bytes_get_u64(bytes + AT_FORMER_OFFSET)};
    bool is_valid = bytes_get_u64(bytes + AT_OFFSET_CHECKSUM) == bytes_checksum(bytes, AT_OFFSET_CHECKSUM) &&
                    offset.epoch < INT64_MAX && offset.us >= -WALL_OFFSET_US_MAX && offset.us <= offset.former_us &&
                    offset.former_us <= WALL_OFFSET_US_MAX;
    return is_valid ? offset : (struct clock_offset){.epoch = 0};
}

static struct ballot_slot decode(const uint8_t *bytes)
{
    struct ballot_slot slot = {.state = SLOT_DAMAGED, .version = bytes_get_u32(bytes + AT_VERSION)};
    slot.has_others = bytes_get_u32(bytes + AT_NOTE) == OTHERS;
    slot.offset = decode_offset(bytes);
    if (bytes_get_u32(bytes + AT_MAGIC) != MAGIC ||
        bytes_get_u64(bytes + AT_CHECKSUM) != bytes_checksum(bytes, AT_CHECKSUM))
        return slot;
    uint64_t voted_for = bytes_get_u64(bytes + AT_VOTED_FOR);
    slot.sequence = bytes_get_u64(bytes + AT_SEQUENCE);
    slot.ballot.term = bytes_get_u64(bytes + AT_TERM);
    slot.ballot.voted_for = (raft_id)(int64_t)voted_for;
    if (slot.version > VERSION)
        slot.state = SLOT_OF_NEWER_VERSION;
    else if (slot.version == VERSION && numbers_are_possible(slot.sequence, slot.ballot.term, voted_for))
        slot.state = SLOT_VALID;
    return slot;
}

bool ballot_make(const char *path, struct mailraft_error *err)
{
    struct disk_file *file = disk_open(path, DISK_REPLACE, err);
    if (file == NULL)
        return false;
    /* One write for both slots does no harm, because nothing in the file is worth keeping yet. */
    uint8_t *bytes = memory_new(BALLOT_FILE_BYTES);
    encode(bytes, 1, (struct ballot){.term = 0, .voted_for = NO_ONE});
    encode(bytes + BALLOT_SLOT_BYTES, 1, (struct ballot){.term = 0, .voted_for = NO_ONE});
    bool made = disk_write(file, 0, bytes, BALLOT_FILE_BYTES, err) && disk_sync(file, err);
    memory_free(bytes);
    disk_close(file);
    return made;
}

static bool read_slot(struct disk_file *file, int number, struct ballot_slot *slot, struct mailraft_error *err)
{
    uint8_t bytes[USED_BYTES] = {0}; /* if the file is too short, the rest stays zero, and the slot is damaged */
    size_t got;
    if (!disk_read(file, (uint64_t)number * BALLOT_SLOT_BYTES, bytes, sizeof bytes, &got, err))
        return false;
    *slot = decode(bytes);
    return true;
}

/* Returns the slot that counts, 0 or 1. If both are damaged, it is one of them. */
static int newest_slot(const struct ballot_slot slots[2])
{
    if (slots[0].state == SLOT_DAMAGED || slots[1].state == SLOT_DAMAGED)
        return slots[0].state == SLOT_DAMAGED ? 1 : 0;
    return slots[1].sequence > slots[0].sequence ? 1 : 0;
}

/* Returns whether two valid slots fit together: they are of the same save, or the older one is of an earlier save.
 * From save to save, the term never goes back, and a vote within a term never changes. Saves between the two may be
 * missing if the disk has lost a write to the older slot. This does no more harm than damage to that slot. */
static bool slots_agree(const struct ballot_slot *newer, const struct ballot_slot *older)
{
    if (newer->ballot.term != older->ballot.term)
        return newer->sequence > older->sequence && newer->ballot.term > older->ballot.term;
    if (newer->ballot.voted_for == older->ballot.voted_for)
        return true;
    return newer->sequence > older->sequence && older->ballot.voted_for == NO_ONE;
}

/* Checks that the newer slot can be trusted. */
static bool check_slots(const struct ballot_slot *newer, const struct ballot_slot *older, const char *path,
                        struct mailraft_error *err)
{
    if (newer->state == SLOT_OF_NEWER_VERSION || older->state == SLOT_OF_NEWER_VERSION)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s was written by a newer mailraft: its format version is %" PRIu32
                           ", but this one knows only versions up to %u",
                           path, newer->state == SLOT_OF_NEWER_VERSION ? newer->version : older->version, VERSION);
    if (newer->state == SLOT_DAMAGED)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s is damaged in both its slots, and without it this node does not know its term and "
                           "vote; " DATA_DIR_ADVICE,
                           path);
    if (older->state == SLOT_DAMAGED || slots_agree(newer, older))
        return true;
    return error_raise(err, &DAMAGED_ERROR,
                       "%s is damaged: no node saves term=%" PRIu64 " voted_for=%" PRId32 " and later term=%" PRIu64
                       " voted_for=%" PRId32 "; " DATA_DIR_ADVICE,
                       path, older->ballot.term, older->ballot.voted_for, newer->ballot.term, newer->ballot.voted_for);
}

bool ballot_open(struct ballot_file *file, const char *path, struct mailraft_error *err)
{
    *file = (struct ballot_file){.file = disk_open(path, DISK_OPEN, err), .damaged = -1};
    if (file->file == NULL)
        return false;
    struct ballot_slot slots[2];
    disk_evict(file->file, 0, 0);
    if (!read_slot(file->file, 0, &slots[0], err) || !read_slot(file->file, 1, &slots[1], err))
        goto close;
    int newest = newest_slot(slots), other = 1 - newest;
    if (!check_slots(&slots[newest], &slots[other], path, err))
        goto close;
    file->sequence = slots[newest].sequence;
    file->ballot = slots[newest].ballot;
    file->offset = slots[newest].offset;
    if (slots[other].state == SLOT_DAMAGED)
        file->damaged = other;
    file->spare = other;
    file->has_others = slots[0].has_others || slots[1].has_others;
    return true;
close:
    ballot_close(file);
    return false;
}

void ballot_close(struct ballot_file *file)
{
    disk_close(file->file);
    file->file = NULL;
}

static bool write_slot(struct ballot_file *file, int number, struct mailraft_error *err)
{
    uint8_t bytes[USED_BYTES];
    int64_t began_us = clock_now_us();
    encode(bytes, file->sequence, file->ballot);
    bytes_put_u32(bytes + AT_NOTE, file->has_others ? OTHERS : 0);
    encode_offset(bytes, file->offset);
    if (!disk_write(file->file, (uint64_t)number * BALLOT_SLOT_BYTES, bytes, sizeof bytes, err) ||
        !disk_sync(file->file, err))
        return false;
    file->took_us = clock_now_us() - began_us;
    return true;
}

bool ballot_renew(struct ballot_file *file, struct mailraft_error *err)
{
    return disk_sync(file->file, err) && write_slot(file, file->spare, err) && write_slot(file, 1 - file->spare, err);
}

bool ballot_note_others(struct ballot_file *file, bool has_others, struct mailraft_error *err)
{
    if (has_others == file->has_others)
        return true;
    file->has_others = has_others;
    return ballot_renew(file, err);
}

bool ballot_save_offset(struct ballot_file *file, struct clock_offset offset, struct mailraft_error *err)
{
    file->offset = offset;
    return write_slot(file, 0, err) && write_slot(file, 1, err);
}

bool ballot_save(struct ballot_file *file, struct ballot ballot, struct mailraft_error *err)
{
    assert(ballot.voted_for == NO_ONE || ballot.voted_for > 0);
    assert(ballot.term >= file->ballot.term);
    if (ballot.term == file->ballot.term) /* one vote per term, which is never taken back */
        assert(file->ballot.voted_for == NO_ONE || file->ballot.voted_for == ballot.voted_for);
    file->ballot = ballot;
    file->sequence++;
    return write_slot(file, 0, err);
}

bool ballot_copy(struct ballot_file *file, struct mailraft_error *err)
{
    return write_slot(file, 1, err);
}
