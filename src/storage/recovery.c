#include "storage/recovery.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "storage/archive.h"
#include "storage/replay.h"
#include "storage/snapshot.h"
#include "storage/window.h"

struct segment {
    struct segment_header header;
    int damaged;   /* the copy of the header that is damaged or older, 0 or 1; -1: none */
    uint64_t size; /* of the part of the file that is read; less than the header says if it was cut short */
    bool has_entries;
    bool has_grown;       /* the file is larger than the header says */
    bool has_header;      /* a copy has a matching checksum, even if its version is unknown */
    bool may_lack_frames; /* nothing shows that its last readable frame was its last one */
    uint64_t skipped_end; /* offset behind the last sector that is neither zero nor part of a frame; 0: none */
};

struct recovery {
    const struct recovery_settings *settings;
    struct storage_opened *opened;
    struct end_mark mark;
    bool has_no_files;       /* all are gone, so the one that the mark names counts as cut to nothing */
    struct disk_names names; /* of the files in log/ */
    uint64_t first_segment;  /* the number of the first segment that counts */
    uint64_t last_segment;
    struct segment *segments; /* segment n is at n - first_segment */
    struct window window;
    bool heals; /* a segment is aligned, or there is a mark, so damage is no reason to refuse the log */
    struct replay replay;

    uint64_t frame_number; /* of the newest frame read so far; 0: none */
    struct extent newest;  /* where that frame is; without one, the empty extent where the first frame belongs */

    /* The unreadable part after the newest frame. If a valid frame follows, it is damage. If none follows, it is the
     * remains of an interrupted write. */
    uint64_t unreadable_bytes; /* in all segments; 0: nothing */
    struct extent unreadable;  /* only valid if there is any: the part in the segment where it begins */

    char path[DISK_PATH_MAX]; /* the result of the last path_of() */
    uint64_t last_kept;       /* the last segment with a frame, or a later one that may have lost its frames */
    bool keeps_next;          /* as has_next in struct tail */
};

static const char *path_of(struct recovery *recovery, uint64_t file)
{
    return segment_path(recovery->settings->data_dir, file, recovery->path);
}

static struct segment *segment_at(const struct recovery *recovery, uint64_t number)
{
    return &recovery->segments[number - recovery->first_segment];
}

static bool open_file(struct recovery *recovery, uint64_t number, struct mailraft_error *err)
{
    return window_open(&recovery->window, path_of(recovery, number), &segment_at(recovery, number)->header, err);
}

static raft_index last_index(const struct recovery *recovery)
{
    return recovery->opened->terms.last_index;
}

/* Decides about damage that was raised in *err. Returns true, and notes it, if the log can heal. */
static bool tolerate(struct recovery *recovery, const struct mailraft_error *err)
{
    if (recovery->heals && recovery->opened->damage.class == NULL)
        recovery->opened->damage = *err;
    return recovery->heals;
}

/* ---- Names ---- */

/* Returns whether this is the temporary name of a segment. The process that was making it has ended. */
static bool is_half_made(const char *name)
{
    char final_name[64];
    uint64_t number;
    size_t length = strlen(name);
    if (length < 4 || length >= sizeof final_name || strcmp(name + length - 4, ".tmp") != 0)
        return false;
    snprintf(final_name, sizeof final_name, "%.*s", (int)(length - 4), name);
    return segment_number(final_name, &number);
}

/* Checks that the names are those of segments, and finds the last row of them without a gap in their numbers. Old ones
 * are removed one after the other, and a power cut may bring some of them back. The list is sorted by name, and so also
 * by number, because no log ever has more than 99,999,999 segments. */
static bool check_names(struct recovery *recovery, struct mailraft_error *err)
{
    for (size_t i = 0; i < recovery->names.count; i++) {
        const char *name = recovery->names.names[i];
        uint64_t number;
        if (is_half_made(name))
            continue;
        if (!segment_number(name, &number))
            return error_raise(err, &DAMAGED_ERROR,
                               "%s/log contains %s, which is no file of the log; move it away if it is yours",
                               recovery->settings->data_dir, name);
        if (recovery->last_segment == 0 || number != recovery->last_segment + 1)
            recovery->first_segment = number;
        recovery->last_segment = number;
    }
    recovery->has_no_files = recovery->last_segment == 0;
    if (recovery->has_no_files)
        recovery->first_segment = recovery->last_segment = recovery->mark.segment;
    if (recovery->last_segment == 0) /* the first one was made together with the folder */
        return error_raise(err, &DAMAGED_ERROR,
                           "%s is missing, and so are all other files of the log; " DATA_DIR_ADVICE,
                           path_of(recovery, 1));
    return true;
}

static bool list_files(struct recovery *recovery, struct mailraft_error *err)
{
    char folder[DISK_PATH_MAX];
    if (!disk_list(segment_folder(recovery->settings->data_dir, folder), &recovery->names, err) &&
        !(err->os_errno == ENOENT && end_mark_exists(&recovery->mark)))
        return false;
    if (!check_names(recovery, err))
        return false;
    recovery->segments =
        memory_new((recovery->last_segment - recovery->first_segment + 1) * sizeof *recovery->segments);
    return true;
}

/* ---- The header of a segment ---- */

/* Sets recovery->heals. A segment that cannot be read is left to the scan. */
static void look_for_aligned(struct recovery *recovery)
{
    struct mailraft_error ignored;
    struct segment_header header;
    recovery->heals = end_mark_exists(&recovery->mark);
    for (uint64_t number = recovery->last_segment; number >= recovery->first_segment && !recovery->heals; number--)
        recovery->heals = open_file(recovery, number, &ignored) &&
                          segment_header_find(recovery->window.file, &header, &ignored) && header.is_aligned;
}

/* Reads both copies. One valid copy is enough. The first one is read last, so that it counts if both are valid: it is
 * promoted first. */
static bool read_header(struct recovery *recovery, uint64_t number, struct mailraft_error *err)
{
    struct segment *segment = segment_at(recovery, number);
    bool found = false;
    segment->damaged = -1;
    for (int copy = 1; copy >= 0; copy--) {
        uint8_t bytes[SEGMENT_HEADER_BYTES] = {0}; /* if the file is too short, the rest stays zero: damaged */
        bool was_aligned = segment->header.is_aligned;
        size_t got;
        bool is_read =
            disk_read(recovery->window.file, (uint64_t)copy * SEGMENT_HEADER_COPY, bytes, sizeof bytes, &got, err);
        if (!is_read && !(recovery->heals && err->os_errno == EIO))
            return false;
        segment->has_header = segment->has_header || (is_read && segment_header_is_whole(bytes));
        if (!is_read || !segment_header_decode(bytes, &segment->header, err)) {
            segment->damaged = copy;
            continue;
        }
        if (found && segment->header.is_aligned != was_aligned)
            segment->damaged = 1;
        found = true;
    }
    return found || error_prefix(err, "%s", path_of(recovery, number));
}

static bool check_header(struct recovery *recovery, uint64_t number, struct mailraft_error *err)
{
    const struct segment_header *header = &segment_at(recovery, number)->header;
    const char *path = path_of(recovery, number);
    if (!data_id_equal(&header->data_id, &recovery->settings->data_id))
        return error_raise(err, &DAMAGED_ERROR, "%s belongs to another data_dir; " DATA_DIR_ADVICE, path);
    if (header->number != number)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s has the wrong name: it is file %" PRIu64 " of the log; " DATA_DIR_ADVICE, path,
                           header->number);
    if (header->size <= SEGMENT_DATA_OFFSET || header->size % DISK_PAGE != 0)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s is damaged: its header gives a size of %" PRIu64
                           " bytes, which no file of the log can have; " DATA_DIR_ADVICE,
                           path, header->size);
    struct segment *segment = segment_at(recovery, number);
    uint64_t size = segment->size;
    if (size == header->size)
        return true;
    segment->has_grown = size > header->size;
    if (segment->has_grown)
        segment->size = header->size;
    error_raise(err, &DAMAGED_ERROR, "%s has %" PRIu64 " bytes instead of %" PRIu64 "; " DATA_DIR_ADVICE, path, size,
                header->size);
    return tolerate(recovery, err);
}

/* Lets a segment count as one that was cut to nothing, because of the damage in *err. It gets a header without room. */
static bool give_up_segment(struct recovery *recovery, uint64_t number, const struct mailraft_error *err)
{
    *segment_at(recovery, number) = (struct segment){
        .header = {
            .data_id = recovery->settings->data_id, .number = number, .size = SEGMENT_DATA_OFFSET, .is_aligned = true}};
    return tolerate(recovery, err);
}

/* Opens a segment, and reads its size and header. A file whose headers are garbled stays, and an older program would
 * refuse it. So it is only given up if there is a mark. */
static bool open_segment(struct recovery *recovery, uint64_t number, struct mailraft_error *err)
{
    struct segment *segment = segment_at(recovery, number);
    if (recovery->has_no_files) {
        error_raise(err, &DAMAGED_ERROR, "%s is missing, and so are all other files of the log",
                    path_of(recovery, number));
        return give_up_segment(recovery, number, err);
    }
    if (!open_file(recovery, number, err) || (recovery->heals && !disk_sync(recovery->window.file, err)))
        return false;
    if (recovery->heals)
        disk_evict(recovery->window.file, 0, 0);
    if (!disk_size(recovery->window.file, &segment->size, err))
        return false;
    if (read_header(recovery, number, err))
        return check_header(recovery, number, err);
    bool is_garbled = !segment->has_header && (error_is(err, &DAMAGED_ERROR) || err->os_errno == EIO);
    return (segment->size < SEGMENT_HEADER_BYTES || (is_garbled && end_mark_exists(&recovery->mark))) &&
           give_up_segment(recovery, number, err);
}

static bool has_wrong_size(const struct segment *segment)
{
    return segment->size < segment->header.size || segment->has_grown;
}

/* ---- Checking a frame, and adding it to the log ---- */

/* Returns the offset in a segment where the next frame belongs. */
static uint64_t next_offset(const struct recovery *recovery, uint64_t file)
{
    return file == recovery->newest.file ? recovery->newest.end : SEGMENT_DATA_OFFSET;
}

/* Raises the error for a durable frame that is lost: the one on which this frame builds. It was after the newest frame
 * read so far. */
static void raise_lost(struct recovery *recovery, const struct log_frame *frame, struct mailraft_error *err)
{
    struct extent lost = recovery->unreadable;
    if (recovery->unreadable_bytes == 0) { /* there are only zeros where it was */
        lost.file = frame->extent.begin == SEGMENT_DATA_OFFSET ? recovery->newest.file : frame->extent.file;
        lost.begin = next_offset(recovery, lost.file);
    }
    error_raise(err, &DAMAGED_ERROR,
                "%s is damaged at offset %" PRIu64 ", after entry %" PRIu64 ": frame %" PRIu64 ", at offset %" PRIu64
                " of file %" PRIu64 ", builds on frame %" PRIu64
                ", but the last readable one before it is frame %" PRIu64 "; " DATA_DIR_ADVICE,
                path_of(recovery, lost.file), lost.begin, last_index(recovery), frame->head.number, frame->extent.begin,
                frame->extent.file, frame->head.builds_on, recovery->frame_number);
}

/* Refuses the log because of a frame that no scribe writes, although its checksums match. */
static bool refuse_content(struct recovery *recovery, const struct log_frame *frame, const char *why,
                           struct mailraft_error *err)
{
    return error_raise(err, &DAMAGED_ERROR,
                       "%s is damaged at offset %" PRIu64 ", in the frame that begins with entry %" PRIu64
                       ": %s; " DATA_DIR_ADVICE,
                       path_of(recovery, frame->extent.file), frame->extent.begin, frame->head.first, why);
}

/* Returns whether this frame was written right after the newest one so far. If old segments were removed, nobody knows
 * the frame before the first one. */
static bool follows_newest(const struct recovery *recovery, const struct log_frame *frame)
{
    uint64_t expected = next_offset(recovery, frame->extent.file);
    if (frame->extent.begin != (frame->head.is_aligned ? disk_whole_pages(expected) : expected))
        return false;
    if (recovery->frame_number == 0 && recovery->first_segment > 1)
        return frame->extent.file == recovery->first_segment;
    return frame->head.builds_on <= recovery->frame_number;
}

/* Returns whether a log can end with `earlier`, and later with `last`. */
static bool is_prefix(struct entry_id earlier, struct entry_id last)
{
    return (earlier.index == 0) == (earlier.term == 0) && earlier.index <= last.index && earlier.term <= last.term &&
           (earlier.index < last.index || earlier.term == last.term);
}

static bool check_order(struct recovery *recovery, const struct log_frame *frame, struct mailraft_error *err)
{
    const struct frame_head *head = &frame->head;
    if (!follows_newest(recovery, frame)) {
        raise_lost(recovery, frame, err);
        if (!tolerate(recovery, err))
            return false;
        catalog_cut(&recovery->opened->catalog, last_index(recovery)); /* no run may reach across the damage */
    }
    if (head->builds_on < recovery->frame_number || head->number <= head->builds_on)
        return refuse_content(recovery, frame, "it does not follow the frame before it", err);
    if (head->number >= INT64_MAX || head->first >= INT64_MAX || head->term_before >= INT64_MAX ||
        head->debt.index >= INT64_MAX || head->debt.term >= INT64_MAX)
        return refuse_content(recovery, frame, "its numbers are out of range", err);
    if (head->first == 0 || (head->first == 1) != (head->term_before == 0) ||
        !is_prefix(head->earlier, (struct entry_id){head->first - 1, head->term_before}))
        return refuse_content(recovery, frame, "it follows no entry", err);
    return true;
}

static struct run run_of(struct extent extent)
{
    uint64_t bytes = extent.end > extent.begin ? extent.end - extent.begin : 0;
    return (struct run){.file = extent.file, .offset = extent.begin, .bytes = bytes};
}

/* Returns where the frames are that may be missing before this one. */
static struct extent gap_before(const struct recovery *recovery, const struct log_frame *frame)
{
    const struct extent *found = &frame->extent, *newest = &recovery->newest;
    if (found->begin > SEGMENT_DATA_OFFSET)
        return (struct extent){found->file, next_offset(recovery, found->file), found->begin};
    return (struct extent){newest->file, newest->end, segment_at(recovery, newest->file)->size};
}

static bool add_frame(struct recovery *recovery, const struct log_frame *frame, struct mailraft_error *err)
{
    const struct frame_head *head = &frame->head;
    struct mailraft_error cause;
    if (!check_order(recovery, frame, err))
        return false;
    if (head->count == 0 && !head->is_aligned && head->first <= last_index(recovery) &&
        terms_have(&recovery->opened->terms, (struct entry_id){head->first - 1, head->term_before}))
        return refuse_content(recovery, frame, "it replaces entries, but has none", err);
    struct batch *entries = frame_decode(head, frame->entries, &cause);
    if (entries == NULL)
        return refuse_content(recovery, frame, cause.message, err);
    struct run place = run_of(frame->extent);
    place.time_us = entries->count > 0 ? entries->list[0]->time_us : 0;
    segment_at(recovery, place.file)->has_entries |= entries->count > 0;
    replay_frame(&recovery->replay, head, entries, place, run_of(gap_before(recovery, frame)));
    batch_free(entries);
    recovery->opened->frames++;
    recovery->frame_number = head->number;
    recovery->newest = frame->extent;
    recovery->unreadable_bytes = 0;
    return true;
}

/* ---- Reading all segments ---- */

/* Skips a sector without a valid frame. Remembers it as unreadable unless it is zero or a seal. */
static bool skip_sector(struct recovery *recovery, uint64_t offset, struct mailraft_error *err)
{
    const uint8_t *bytes = window_bytes_at(&recovery->window, offset, FRAME_BORDER, err);
    if (bytes == NULL || bytes_are_zero(bytes, FRAME_BORDER))
        return bytes != NULL;
    uint64_t file = recovery->window.header->number;
    segment_at(recovery, file)->skipped_end = offset + FRAME_BORDER;
    if (segment_is_seal(bytes))
        return true;
    if (recovery->unreadable_bytes == 0)
        recovery->unreadable = (struct extent){.file = file, .begin = offset};
    if (recovery->unreadable.file == file)
        recovery->unreadable.end = offset + FRAME_BORDER;
    recovery->unreadable_bytes += FRAME_BORDER;
    return true;
}

static bool scan_file(struct recovery *recovery, uint64_t number, struct mailraft_error *err)
{
    uint64_t offset = SEGMENT_DATA_OFFSET;
    recovery->window.end = segment_at(recovery, number)->size / FRAME_BORDER * FRAME_BORDER;
    while (offset < recovery->window.end) {
        struct log_frame frame;
        bool found;
        if (!window_read_frame(&recovery->window, offset, &frame, &found, err))
            return false;
        if (found ? !add_frame(recovery, &frame, err) : !skip_sector(recovery, offset, err))
            return false;
        offset = found ? frame.extent.end : offset + FRAME_BORDER;
    }
    return true;
}

/* Notes whether frames may be lost behind the last one of the open segment. They are not if a file of the wrong size
 * has an unused block there, or is full. One unreadable block may be a torn frame, but two may be a frame and its
 * witness. */
static bool check_end(struct recovery *recovery, uint64_t number, struct mailraft_error *err)
{
    struct segment *segment = segment_at(recovery, number);
    uint64_t end = disk_whole_pages(next_offset(recovery, number));
    if (recovery->window.bad.ends[1] > end) {
        segment->may_lack_frames = true;
        error_raise(err, &DAMAGED_ERROR, "%s has unreadable blocks behind offset %" PRIu64 "; " DATA_DIR_ADVICE,
                    path_of(recovery, number), end);
        return tolerate(recovery, err);
    }
    segment->may_lack_frames = segment->has_grown ? end < segment->size : has_wrong_size(segment);
    if (!segment->may_lack_frames || end + DISK_PAGE > recovery->window.end)
        return true;
    const uint8_t *block = window_bytes_at(&recovery->window, end, DISK_PAGE, err);
    segment->may_lack_frames = block == NULL || !bytes_are_zero(block, DISK_PAGE);
    return block != NULL;
}

/* Refuses a damaged snapshot unless the log can heal. The snapshot's error is in opened->damage already. */
static bool check_snapshot(const struct recovery *recovery, struct mailraft_error *err)
{
    if (recovery->settings->damaged_snapshot.index == 0 || recovery->heals)
        return true;
    *err = recovery->opened->damage;
    return false;
}

static bool scan(struct recovery *recovery, struct mailraft_error *err)
{
    look_for_aligned(recovery);
    recovery->window.skips_bad_blocks = recovery->heals;
    recovery->replay =
        (struct replay){.opened = recovery->opened, .snapshot = recovery->settings->snapshot, .heals = recovery->heals};
    if (!check_snapshot(recovery, err))
        return false;
    recovery->newest =
        (struct extent){.file = recovery->first_segment, .begin = SEGMENT_DATA_OFFSET, .end = SEGMENT_DATA_OFFSET};
    for (uint64_t number = recovery->first_segment; number <= recovery->last_segment; number++)
        if (!open_segment(recovery, number, err) || !scan_file(recovery, number, err) ||
            !check_end(recovery, number, err))
            return false;
    recovery->opened->files = recovery->last_segment - recovery->first_segment + 1;
    recovery->opened->bytes_cut = recovery->unreadable_bytes;
    return true;
}

/* ---- The snapshot ---- */

/* Checks that no entries are missing between the snapshot and the log. Removing old segments always leaves a segment
 * with a frame. So if segment 1 is gone and no frame is left, a segment has been lost. */
static bool check_beginning(struct recovery *recovery, struct mailraft_error *err)
{
    const struct storage_opened *opened = recovery->opened;
    const struct snapshot *snapshot = recovery->settings->snapshot;
    const struct terms *terms = opened->remnant.exists ? &opened->remnant.terms : &opened->terms;
    if (recovery->first_segment > 1 && snapshot == NULL)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s is missing, and so is a snapshot that could take its place; " DATA_DIR_ADVICE,
                           path_of(recovery, recovery->first_segment - 1));
    if (recovery->first_segment > 1 && recovery->frame_number == 0)
        return error_raise(err, &DAMAGED_ERROR, "%s is missing; " DATA_DIR_ADVICE,
                           path_of(recovery, recovery->first_segment - 1));
    if (terms->base_index > (snapshot == NULL ? 0 : snapshot->index))
        return error_raise(err, &DAMAGED_ERROR,
                           "%s/snapshot has no snapshot with the entries up to %" PRIu64 ", behind which the log "
                           "begins; " DATA_DIR_ADVICE,
                           recovery->settings->data_dir, terms->base_index);
    return true;
}

static bool join_snapshot(struct recovery *recovery, struct mailraft_error *err)
{
    if (!check_beginning(recovery, err) && !tolerate(recovery, err))
        return false;
    replay_finish(&recovery->replay);
    return true;
}

/* ---- The debt ---- */

/* Returns whether the log certainly did not go on behind the segment of the newest frame. That segment has room for a
 * whole seal then, but only zeros. */
static bool is_unsealed(const struct recovery *recovery)
{
    const struct segment *segment = segment_at(recovery, recovery->newest.file);
    uint64_t end = disk_whole_pages(recovery->newest.end);
    return segment->header.is_aligned && !has_wrong_size(segment) && end + SEGMENT_SEAL_BYTES <= segment->size &&
           segment->skipped_end <= end;
}

/* Sets recovery->last_kept, and returns whether frames may be lost behind the newest one. */
static bool may_lack_end(struct recovery *recovery)
{
    bool may_lack = recovery->first_segment > 1 && recovery->frame_number == 0;
    recovery->last_kept = recovery->newest.file;
    if (!may_lack && is_unsealed(recovery))
        return false;
    for (uint64_t number = recovery->newest.file; number <= recovery->last_segment; number++)
        if (segment_at(recovery, number)->may_lack_frames) {
            recovery->last_kept = number;
            may_lack = true;
        }
    return may_lack;
}

/* Returns whether the log lacks the frame that the mark names, and that frame was more than a witness. */
static bool falls_short_of_mark(const struct recovery *recovery)
{
    const struct storage_opened *opened = recovery->opened;
    struct entry_id owed = recovery_owed(&opened->terms, &opened->standing), marked = recovery->mark.owed;
    return recovery->frame_number < recovery->mark.frame && (owed.index != marked.index || owed.term != marked.term);
}

/* Notes damage at the end of the log. What is unreadable there is no interrupted write then. */
static void note_bad_end(struct recovery *recovery)
{
    struct mailraft_error damage;
    const struct end_mark *mark = &recovery->mark;
    error_raise(&damage, &DAMAGED_ERROR,
                "%s is damaged from offset %" PRIu64 " on, or later files are missing: the log ends with entry %" PRIu64
                " in frame %" PRIu64 ", and had reached frame %" PRIu64 " in file %" PRIu64 " %s",
                path_of(recovery, recovery->newest.file), recovery->newest.end, last_index(recovery),
                recovery->frame_number, mark->frame, mark->segment,
                mark->is_final ? "when the node stopped" : "while the node ran");
    tolerate(recovery, &damage);
    recovery->opened->bytes_cut = 0;
}

/* Owes what may be lost behind the newest frame. Only a final mark says exactly what that is. If the lost frames have
 * replaced entries, the log may look more up to date than it was, and only a leader can tell. No entry had a higher
 * term than the ballot has. */
static void owe_end(struct recovery *recovery)
{
    const struct end_mark *mark = &recovery->mark;
    const struct storage_opened *opened = recovery->opened;
    bool may_lack = may_lack_end(recovery), lacks = falls_short_of_mark(recovery);
    bool is_exact = mark->is_final && recovery->frame_number <= mark->frame &&
                    (!lacks || entry_id_is_behind(terms_end(&opened->terms), mark->owed));
    if (lacks || (is_exact && opened->bytes_cut > 0))
        note_bad_end(recovery);
    if ((lacks || may_lack) && is_exact) /* a full disk may have kept the debt out of the frames */
        replay_owe(&recovery->replay, mark->owed);
    if ((lacks || may_lack) && !is_exact && opened->ballot.term > 0)
        replay_owe(&recovery->replay, (struct entry_id){DEBT_UNBOUNDED, opened->ballot.term});
}

/* Refuses a log with a debt that nobody can pay. */
static bool check_healers(const struct recovery *recovery, struct mailraft_error *err)
{
    const struct healers *healers = &recovery->settings->healers;
    const struct mailraft_error *damage = &recovery->opened->damage;
    const char *advice = "a node that has other members heals this at its next start";
    if (healers->exist != NULL && (recovery->opened->standing.has_others ||
                                   healers->exist(healers->context, replay_newest_config(&recovery->replay))))
        return true;
    if (healers->exist != NULL && last_index(recovery) > 0)
        advice = "no other member can heal it, so restore a backup, or keep what is left with --force-new-cluster";
    else if (healers->exist != NULL)
        advice = "no other member can heal it, so restore a backup";
    return error_raise(err, &DAMAGED_ERROR, "%.*s; %s", segment_finding_length(damage), damage->message, advice);
}

/* Completes the debt that the newest frame shows. */
static bool settle_debt(struct recovery *recovery, struct mailraft_error *err)
{
    struct storage_opened *opened = recovery->opened;
    struct log_standing *standing = &opened->standing;
    standing->is_aligned = recovery->heals;
    standing->has_end_mark = end_mark_exists(&recovery->mark);
    if (standing->commit_index > last_index(recovery))
        standing->commit_index = last_index(recovery);
    struct entry_id set_aside = {0};
    if (recovery->heals && !snapshot_find_set_aside(recovery->settings->data_dir, &set_aside, err))
        return false;
    replay_owe(&recovery->replay, set_aside);
    replay_owe(&recovery->replay, recovery->settings->damaged_snapshot);
    owe_end(recovery);
    if (!entry_id_is_behind(terms_end(&opened->terms), standing->debt)) {
        standing->debt = (struct entry_id){0};
        remnant_fini(&opened->remnant);
        return true;
    }
    if (set_aside.index > last_index(recovery))
        error_raise(&opened->damage, &DAMAGED_ERROR, "The snapshot in %s was set aside as damaged; " DATA_DIR_ADVICE,
                    recovery->settings->data_dir);
    if (opened->damage.class == NULL)
        error_raise(&opened->damage, &DAMAGED_ERROR,
                    "The log in %s lacks entries behind entry %" PRIu64 "; " DATA_DIR_ADVICE,
                    recovery->settings->data_dir, last_index(recovery));
    return check_healers(recovery, err);
}

/* ---- Loading the newest entries ---- */

/* Drops the oldest entries until the others have at most bytes_max bytes, but always keeps the newest one. */
static void trim(struct batch *batch, size_t bytes_max)
{
    size_t drop = 0;
    while (batch->bytes > bytes_max && drop + 1 < batch->count) {
        batch->bytes -= batch->list[drop]->size;
        entry_drop(batch->list[drop++]);
    }
    batch->count -= drop;
    memmove(batch->list, batch->list + drop, batch->count * sizeof *batch->list);
}

/* Loads runs, beginning with the newest, until they fill the cache. There is at least one. Each gets a batch of its
 * own: run n of the catalog is in batches[n]. Sets *first to the oldest run that was loaded. */
static bool load_newest_runs(struct recovery *recovery, struct batch **batches, size_t *first,
                             struct mailraft_error *err)
{
    const struct catalog *catalog = &recovery->opened->catalog;
    size_t bytes = 0;
    *first = catalog->count;
    do {
        struct batch *batch = batches[--*first] = batch_new();
        if (!open_file(recovery, catalog->list[*first].file, err) ||
            !window_load_run(&recovery->window, &catalog->list[*first], batch, err))
            return false;
        bytes += batch->bytes;
    } while (*first > 0 && bytes < recovery->settings->cache_bytes);
    return true;
}

/* Loads the newest entries into opened->tail. The scan cannot do that, because later frames may replace what it
 * reads. */
static bool load_newest(struct recovery *recovery, struct mailraft_error *err)
{
    size_t count = recovery->opened->catalog.count, first;
    if (count == 0)
        return true;
    struct batch **batches = memory_new(count * sizeof *batches), *newest = batch_new();
    bool good = load_newest_runs(recovery, batches, &first, err);
    for (size_t i = first; i < count; i++) {
        if (good)
            batch_move(newest, batches[i]);
        batch_free(batches[i]);
    }
    memory_free(batches);
    trim(newest, recovery->settings->cache_bytes);
    recovery->opened->tail = newest;
    return good;
}

/* ---- Cleaning up, and making everything durable ---- */

static bool sync_folder(struct recovery *recovery, struct mailraft_error *err)
{
    char folder[DISK_PATH_MAX];
    return disk_sync_folder(segment_folder(recovery->settings->data_dir, folder), err);
}

/* An earlier process may have ended after it gave the snapshot its name, but before it synced the folder. A damaged
 * snapshot gets another name. */
static bool sync_name_of_snapshot(struct recovery *recovery, struct mailraft_error *err)
{
    const struct recovery_settings *settings = recovery->settings;
    char folder[DISK_PATH_MAX];
    if (settings->damaged_snapshot.index > 0 &&
        !snapshot_set_aside(settings->data_dir, settings->damaged_snapshot, err))
        return false;
    return (settings->snapshot == NULL && settings->damaged_snapshot.index == 0) ||
           disk_sync_folder(snapshot_folder(settings->data_dir, folder), err);
}

/* Makes an empty file if all are gone, so that the log goes on as behind one that was cut to nothing. */
static bool replace_lost_files(struct recovery *recovery, struct mailraft_error *err)
{
    const char *data_dir = recovery->settings->data_dir;
    char folder[DISK_PATH_MAX];
    if (!recovery->has_no_files)
        return true;
    if (!disk_make_folder(segment_folder(data_dir, folder), err) || !disk_sync_folder(data_dir, err))
        return false;
    struct disk_file *file = disk_open(path_of(recovery, recovery->last_segment), DISK_CREATE, err);
    bool is_made = file != NULL;
    disk_close(file);
    return is_made;
}

static bool remove_half_made(struct recovery *recovery, struct mailraft_error *err)
{
    for (size_t i = 0; i < recovery->names.count; i++) {
        char path[DISK_PATH_MAX + 64];
        snprintf(path, sizeof path, "%s/log/%s", recovery->settings->data_dir, recovery->names.names[i]);
        if (is_half_made(recovery->names.names[i]) && !disk_unlink(path, err))
            return false;
    }
    return true;
}

/* Removes the old segments before a gap. A crash meanwhile does no harm, because recovery ignores all of them. They
 * stay while there is a debt, because the gap may be a lost file that an operator can put back. */
static bool remove_earlier_segments(struct recovery *recovery, struct mailraft_error *err)
{
    if (recovery->opened->standing.debt.index > 0)
        return true;
    for (size_t i = 0; i < recovery->names.count; i++) {
        uint64_t number;
        if (segment_number(recovery->names.names[i], &number) && number < recovery->first_segment &&
            !archive_retire(recovery->settings->data_dir, path_of(recovery, number), err))
            return false;
    }
    return true;
}

/* Returns whether the segment that was made ahead must stay. On a full disk, it is the room for the next elections.
 * And it may be the only one whose header says that the log can heal. */
static bool must_keep_next(struct recovery *recovery)
{
    char folder[DISK_PATH_MAX];
    if (recovery->last_segment != recovery->last_kept + 1)
        return false;
    const struct segment *next = segment_at(recovery, recovery->last_segment);
    struct mailraft_error ignored; /* a segment that cannot be read is removed */
    bool is_unused;
    const struct segment *kept = segment_at(recovery, recovery->last_kept);
    bool is_needed = (recovery->heals && (!kept->header.is_aligned || kept->size < SEGMENT_HEADER_BYTES)) ||
                     disk_space(segment_folder(recovery->settings->data_dir, folder)) < 2 * next->header.size;
    return is_needed && next->damaged < 0 && !has_wrong_size(next) &&
           segment_is_unused(path_of(recovery, recovery->last_segment), &is_unused, &ignored) && is_unused;
}

/* Removes the segments after last_kept, the last one first. Syncs the folder after each. Otherwise a
 * power cut could leave a gap in the numbers, and the next start would refuse the log. */
static bool remove_later_segments(struct recovery *recovery, struct mailraft_error *err)
{
    window_close(&recovery->window); /* it may be one of them */
    recovery->keeps_next = must_keep_next(recovery);
    for (uint64_t number = recovery->last_segment; number > recovery->last_kept + recovery->keeps_next; number--)
        if (!disk_unlink(path_of(recovery, number), err) || !sync_folder(recovery, err))
            return false;
    return true;
}

static bool repair_header(struct recovery *recovery, const struct segment *segment, struct mailraft_error *err)
{
    error_raise(err, &DAMAGED_ERROR, "%s had a damaged copy of its header", path_of(recovery, segment->header.number));
    tolerate(recovery, err);
    return open_file(recovery, segment->header.number, err) &&
           segment_header_write(recovery->window.file, &segment->header, segment->damaged, err);
}

static bool repair_headers(struct recovery *recovery, struct mailraft_error *err)
{
    for (uint64_t number = recovery->first_segment; number <= recovery->last_kept; number++) {
        const struct segment *segment = segment_at(recovery, number);
        if (segment->damaged >= 0 && segment->size >= SEGMENT_DATA_OFFSET && !repair_header(recovery, segment, err))
            return false;
    }
    return true;
}

/* Returns whether the log goes on in a new segment, because the last one must stay as it is. */
static bool leaves_segment(const struct recovery *recovery)
{
    const struct segment *last = segment_at(recovery, recovery->last_kept);
    return has_wrong_size(last) || last->may_lack_frames;
}

/* Overwrites the remains of an interrupted write with zeros, because the next frame goes there, and may be torn as
 * well. Then its missing sectors must not show something older. Remains in later segments are gone already. */
static bool erase_remains(struct recovery *recovery, struct mailraft_error *err)
{
    static const uint8_t ZEROS[64 * 1024];
    const struct extent *remains = &recovery->unreadable;
    if (recovery->unreadable_bytes == 0 || remains->file != recovery->newest.file || leaves_segment(recovery))
        return true;
    for (uint64_t offset = remains->begin; offset < remains->end; offset += sizeof ZEROS) {
        uint64_t left = remains->end - offset;
        size_t size = left < sizeof ZEROS ? (size_t)left : sizeof ZEROS;
        if (!disk_write(recovery->window.file, offset, ZEROS, size, err))
            return false;
    }
    return true;
}

/* Writes the newest frame again, with the same bytes. If an earlier process failed to sync it, the system may believe
 * that it is on the disk. Then a sync alone does nothing. */
static bool rewrite_newest_frame(struct recovery *recovery, struct mailraft_error *err)
{
    const struct extent *newest = &recovery->newest;
    if (recovery->frame_number == 0 || recovery->heals)
        return true;
    struct log_frame frame;
    bool found;
    recovery->window.end = newest->end;
    if (!window_read_frame(&recovery->window, newest->begin, &frame, &found, err))
        return false;
    if (!found || frame.head.number != recovery->frame_number)
        return window_refuse_changed(&recovery->window, newest->begin, err);
    size_t size = (size_t)(newest->end - newest->begin);
    const uint8_t *bytes = window_bytes_at(&recovery->window, newest->begin, size, err);
    return bytes != NULL && disk_write(recovery->window.file, newest->begin, bytes, size, err);
}

/* Cleans up, and makes durable what was read. A crash between two steps does no harm, because only things that do not
 * count are removed or erased. The syncs at the end must be over before the server hears of the log, because it relies
 * on every entry being durable. */
static bool make_durable(struct recovery *recovery, struct mailraft_error *err)
{
    return sync_name_of_snapshot(recovery, err) && replace_lost_files(recovery, err) &&
           remove_half_made(recovery, err) && remove_earlier_segments(recovery, err) &&
           remove_later_segments(recovery, err) && repair_headers(recovery, err) &&
           open_file(recovery, recovery->last_kept, err) && erase_remains(recovery, err) &&
           rewrite_newest_frame(recovery, err) && disk_sync(recovery->window.file, err) && sync_folder(recovery, err);
}

/* ---- All of it ---- */

/* Fills in *tail, which takes over the open file. */
static void hand_over(struct recovery *recovery, struct tail *tail)
{
    *tail = (struct tail){.header = segment_at(recovery, recovery->last_kept)->header,
                          .file = recovery->window.file,
                          .offset = recovery->newest.end,
                          .frame_number = recovery->frame_number,
                          .mark = recovery->mark,
                          .has_next = recovery->keeps_next,
                          .has_entries = segment_at(recovery, recovery->last_kept)->has_entries ||
                                         recovery->opened->damage.class != NULL,
                          .standing = recovery->opened->standing};
    if (leaves_segment(recovery))
        tail->offset = tail->header.size;
    else if (recovery->heals)
        tail->offset = disk_whole_pages(tail->offset);
    terms_copy(&tail->terms, &recovery->opened->terms);
    recovery->window.file = NULL;
}

struct entry_id recovery_owed(const struct terms *terms, const struct log_standing *standing)
{
    return entry_id_is_behind(terms_end(terms), standing->debt) ? standing->debt : terms_end(terms);
}

bool recovery_find_snapshot(struct recovery_settings *settings, struct storage_opened *opened,
                            struct mailraft_error *err)
{
    if (snapshot_find_whole(settings->data_dir, &opened->snapshot, &settings->damaged_snapshot, err)) {
        settings->snapshot = opened->snapshot.index > 0 ? &opened->snapshot : NULL;
        return true;
    }
    opened->damage = *err;
    opened->damaged_snapshot_index = settings->damaged_snapshot.index;
    return settings->damaged_snapshot.index > 0;
}

bool recovery_run(const struct recovery_settings *settings, struct storage_opened *opened, struct tail *tail,
                  struct mailraft_error *err)
{
    if (settings->snapshot != NULL && !cluster_uuid_fits(&settings->snapshot->cluster_uuid, &settings->cluster_uuid))
        return error_raise(
            err, &DAMAGED_ERROR,
            "The newest file in %s/snapshot belongs to another cluster; move it away. To use a backup, see --restore",
            settings->data_dir);
    struct recovery *recovery = memory_new(sizeof *recovery);
    int64_t began_us = clock_now_us();
    recovery->settings = settings;
    recovery->opened = opened;
    bool done = end_mark_read(settings->data_dir, &settings->data_id, &recovery->mark, err) &&
                list_files(recovery, err) && scan(recovery, err) && join_snapshot(recovery, err) &&
                settle_debt(recovery, err) && load_newest(recovery, err) &&
                (settings->changes_nothing || make_durable(recovery, err));
    if (done && !settings->changes_nothing)
        hand_over(recovery, tail);
    opened->bytes_read = recovery->window.bytes_read;
    opened->read_us = clock_now_us() - began_us;
    window_fini(&recovery->window);
    disk_names_free(&recovery->names);
    replay_fini(&recovery->replay);
    memory_free(recovery->segments);
    memory_free(recovery);
    return done;
}
