#include "storage/file_maker.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "storage/snapshot.h"
#include "storage/archive_pins.h"

#define TRIM_EVERY_US 10000000
#define SEGMENT_SHARE 16 /* of the free space */
#define ARCHIVE_SHARE 32 /* of the archive's limit */

struct file_maker {
    char data_dir[DISK_PATH_MAX];
    uint64_t segment_bytes;
    struct pile *pile;    /* its own */
    struct pile *answers; /* the scribe's */
    struct thread thread;
    struct archive_limits archive;
    atomic_bool is_late; /* of the segment that was asked for last; only the thread that asks writes it */

    /* Only its own thread uses the rest. */
    bool has_archive;
    struct first_sight first_sight;
    raft_index pinned_index;
    uint64_t needed_bytes; /* of free space, for the last segment that was asked for */
    uint64_t spare_bytes;  /* the next snapshot's part of needed_bytes */
};

/* Returns the free space beyond these bytes; UINT64_MAX: it is unknown. */
static uint64_t space_beyond(const struct file_maker *maker, uint64_t bytes)
{
    char folder[DISK_PATH_MAX];
    uint64_t left = disk_space(segment_folder(maker->data_dir, folder));
    return left != UINT64_MAX ? left - MIN(left, bytes) : left;
}

/* Checks that `needed` bytes are free. If at least `least` are, the written part of a snapshot counts as free. */
static bool check_space(const struct file_maker *maker, uint64_t needed, uint64_t least, struct mailraft_error *err)
{
    char folder[DISK_PATH_MAX];
    uint64_t left = disk_space(segment_folder(maker->data_dir, folder));
    return left >= needed || (left >= least && left + snapshot_written_bytes(maker->data_dir) >= needed) ||
           error_raise(err, &FULL_ERROR, "%s has %" PRIu64 " KiB of free space, and %" PRIu64 " KiB are needed", folder,
                       left / 1024, needed / 1024);
}

/* Makes a segment if there is space for two, and for the next snapshot. The second one's space is for the identity, the
 * state log and other programs. If these take even more meanwhile, the segment gives way to the snapshot. */
static bool make_if_room(const struct file_maker *maker, struct segment_header *header, struct mailraft_error *err)
{
    uint64_t expected = space_beyond(maker, maker->needed_bytes - maker->spare_bytes);
    if (!check_space(maker, maker->needed_bytes, 2 * header->size, err) ||
        !segment_make(maker->data_dir, header, &maker->is_late, err))
        return false;
    if (space_beyond(maker, 0) >= expected || check_space(maker, maker->spare_bytes, 0, err))
        return true;
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    segment_path(maker->data_dir, header->number, path);
    disk_unlink(path, &ignored);
    return false;
}

/* Trimming does not see a quota. So the whole archive goes if the disk is full all the same. */
static bool make_segment(struct file_maker *maker, struct segment_header *header, struct mailraft_error *err)
{
    maker->has_archive = archive_prepare(maker->data_dir, maker->archive);
    if (maker->has_archive && maker->archive.machine_pins != NULL)
        archive_pin(maker->data_dir, (struct pin){.index = maker->archive.machine_pins->newest}, &maker->pinned_index);
    if (maker->has_archive)
        archive_trim(maker->data_dir, maker->archive, maker->needed_bytes);
    if (make_if_room(maker, header, err))
        return true;
    if (!maker->has_archive || !error_is(err, &FULL_ERROR))
        return false;
    archive_trim(maker->data_dir, maker->archive, UINT64_MAX);
    return make_if_room(maker, header, err);
}

static uint64_t size_for(const struct file_maker *maker, const struct letter *request)
{
    uint64_t share = space_beyond(maker, request->spare_bytes) / SEGMENT_SHARE;
    uint64_t most = MAX(request->is_quiet ? 0 : share, MAX(request->least_bytes, SEGMENT_FIRST_BYTES));
    uint64_t size = segment_size(request->number, MIN(maker->segment_bytes, most), request->entry_bytes);
    if (maker->archive.age_us == 0 || maker->archive.is_soft || share < size)
        return size; /* on a disk that fills, the last segment must have room for any entry */
    uint64_t small = MAX(maker->archive.bytes / ARCHIVE_SHARE, SEGMENT_FIRST_BYTES / 4);
    return MIN(size, segment_size(request->number, small, request->waiting_bytes));
}

/* Returns NULL if the segment was made, and an error otherwise. The caller frees the error. */
static struct mailraft_error *make(struct file_maker *maker, const struct letter *request)
{
    struct mailraft_error *err = memory_new(sizeof *err);
    struct segment_header header = {.data_id = request->data_id,
                                    .number = request->number,
                                    .is_aligned = request->is_aligned,
                                    .size = size_for(maker, request)};
    maker->spare_bytes = request->spare_bytes;
    maker->needed_bytes = file_maker_needed(header.size, request->spare_bytes, request->is_last_resort);
    if (!make_segment(maker, &header, err))
        return err;
    memory_free(err);
    return NULL;
}

/* Returns NULL when the pile is closed. */
static struct letter *take_request(struct file_maker *maker)
{
    for (;;) {
        int64_t now_us, trim_us = maker->has_archive ? clock_now_us() + TRIM_EVERY_US : CLOCK_NEVER;
        struct letter *request = pile_take(maker->pile, LANE_CONTROL, trim_us, &now_us);
        if (request != NULL || now_us < trim_us)
            return request;
        archive_trim(maker->data_dir, maker->archive, maker->needed_bytes);
    }
}

static void file_maker_main(void *context)
{
    struct file_maker *maker = context;
    struct letter *request;
    while ((request = take_request(maker)) != NULL) {
        struct letter *answer = letter_new(LETTER_FILE_MADE);
        answer->number = request->number;
        answer->error = make(maker, request);
        answer->surplus_bytes = space_beyond(maker, maker->needed_bytes);
        pile_put(maker->answers, LANE_CONTROL, answer);
        letter_free(request);
    }
    pile_put(maker->answers, LANE_CONTROL, letter_new(LETTER_FILE_MAKER_ENDED));
}

static void file_maker_free(struct file_maker *maker)
{
    pile_free(maker->pile);
    memory_free(maker);
}

struct file_maker *file_maker_start(const char *data_dir, uint64_t segment_bytes, struct archive_limits archive,
                                    struct pile *answers, struct mailraft_error *err)
{
    struct file_maker *maker = memory_new(sizeof *maker);
    snprintf(maker->data_dir, sizeof maker->data_dir, "%s", data_dir);
    maker->segment_bytes = segment_bytes;
    maker->archive = archive;
    maker->archive.first_sight = &maker->first_sight;
    maker->pile = pile_new();
    maker->answers = answers;
    if (thread_start(&maker->thread, "file maker", file_maker_main, maker, err))
        return maker;
    file_maker_free(maker);
    return NULL;
}

void file_maker_make(struct file_maker *maker, const struct segment_header *header, struct file_needs needs)
{
    struct letter *letter = letter_new(LETTER_MAKE_FILE);
    letter->number = header->number;
    letter->data_id = header->data_id;
    letter->is_aligned = header->is_aligned;
    letter->entry_bytes = needs.entry_bytes;
    letter->least_bytes = needs.least_bytes;
    letter->waiting_bytes = needs.waiting_bytes;
    letter->spare_bytes = needs.spare_bytes;
    letter->is_last_resort = needs.is_last_resort;
    letter->is_quiet = needs.is_quiet;
    maker->is_late = false;
    pile_put(maker->pile, LANE_CONTROL, letter);
}

void file_maker_hurry(struct file_maker *maker)
{
    maker->is_late = true;
}

void file_maker_close(struct file_maker *maker)
{
    pile_close(maker->pile);
}

void file_maker_join(struct file_maker *maker)
{
    thread_join(&maker->thread);
    file_maker_free(maker);
}

void file_maker_abandon(struct file_maker *maker)
{
    pile_close(maker->pile);
    thread_abandon(&maker->thread);
    /* The struct and its pile are never freed, because the thread may go on and use them. */
}
