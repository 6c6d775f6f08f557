#include "storage/log_reader.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "storage/archive.h"

/* A run of frames in memory. It is never out of date, because frames never change. */
struct cached_run {
    struct run place;
    struct batch *entries; /* all entries in its frames */
};

struct log_reader {
    char data_dir[DISK_PATH_MAX];
    struct pile *pile;    /* its own */
    struct pile *answers; /* the server's */
    struct thread thread;

    /* Only its own thread uses the rest. */
    struct disk_file *file; /* the segment that was read last; NULL: none is open */
    uint64_t file_number;   /* of that segment */
    size_t cached_count;
    struct cached_run cache[LOG_READER_RUNS_MAX]; /* most recently used first */
};

/* ---- Parsing ---- */

/* Adds the entries of one frame to a batch, after checking them. */
static bool add_entries(struct batch *entries, const struct frame_head *head, const uint8_t *body,
                        struct mailraft_error *err)
{
    if (head->body_checksum != bytes_checksum(body, head->length))
        return error_raise(err, &DAMAGED_ERROR, "the checksum of frame %" PRIu64 " does not match", head->number);
    struct batch *added = frame_decode(head, body, err);
    if (added == NULL)
        return false;
    raft_index expected = entries->count > 0 ? entries->list[entries->count - 1]->index + 1 : head->first;
    bool follows = added->count == 0 || head->first == expected;
    if (follows)
        batch_move(entries, added);
    batch_free(added);
    return follows ||
           error_raise(err, &DAMAGED_ERROR, "the entries of frame %" PRIu64 " do not match its head", head->number);
}

/* Returns whether the bytes of a run have a valid head at `at`, and room for its frame. */
static bool has_frame(const uint8_t *bytes, const struct run *place, uint64_t at, struct frame_head *head)
{
    return at + FRAME_BORDER <= place->bytes && frame_head_decode(bytes + at, head) &&
           frame_size(head) <= place->bytes - at;
}

/* Moves *at to the next frame. Only the first aligned frame may have a gap before it. */
static bool find_frame(const uint8_t *bytes, const struct run *place, uint64_t *at, struct frame_head *head)
{
    uint64_t border = disk_whole_pages(place->offset + *at) - place->offset;
    if (has_frame(bytes, place, *at, head))
        return true;
    if (!has_frame(bytes, place, border, head) || !head->is_aligned || !bytes_are_zero(bytes + *at, border - *at))
        return false;
    *at = border;
    return true;
}

/* Adds the entries of all frames of a run to a batch. After a failure, *at is the offset of the bad frame. */
static bool parse_frames(struct batch *entries, const uint8_t *bytes, const struct run *place, uint64_t *at,
                         struct mailraft_error *err)
{
    struct frame_head head;
    for (*at = 0; *at < place->bytes; *at += frame_size(&head)) {
        if (!find_frame(bytes, place, at, &head))
            return error_raise(err, &DAMAGED_ERROR, "there is no whole frame");
        if (!add_entries(entries, &head, bytes + *at + frame_head_bytes(&head), err))
            return false;
    }
    return true;
}

/* ---- The cache ---- */

static void drop_oldest(struct log_reader *reader)
{
    batch_free(reader->cache[--reader->cached_count].entries);
}

static size_t cached_bytes(const struct log_reader *reader)
{
    size_t bytes = 0;
    for (size_t i = 0; i < reader->cached_count; i++)
        bytes += reader->cache[i].entries->bytes;
    return bytes;
}

/* Moves a run from position `from` to the front. */
static void put_first(struct log_reader *reader, struct cached_run run, size_t from)
{
    memmove(reader->cache + 1, reader->cache, from * sizeof run);
    reader->cache[0] = run;
}

/* Adds a run to the cache, which takes over its entries. */
static void add_to_cache(struct log_reader *reader, const struct run *place, struct batch *entries)
{
    if (reader->cached_count == LOG_READER_RUNS_MAX)
        drop_oldest(reader);
    put_first(reader, (struct cached_run){*place, entries}, reader->cached_count++);
    while (reader->cached_count > 1 && cached_bytes(reader) > LOG_READER_BYTES_MAX)
        drop_oldest(reader);
}

/* Returns the entries of a run, which still belong to the cache, or NULL if the run is not there. */
static struct batch *find_in_cache(struct log_reader *reader, const struct run *place)
{
    for (size_t i = 0; i < reader->cached_count; i++) {
        const struct run *cached = &reader->cache[i].place;
        if (cached->file == place->file && cached->offset == place->offset && cached->bytes == place->bytes) {
            put_first(reader, reader->cache[i], i);
            return reader->cache[0].entries;
        }
    }
    return NULL;
}

/* ---- Reading ---- */

static void close_file(struct log_reader *reader)
{
    disk_close(reader->file);
    reader->file = NULL;
}

static bool open_file(struct log_reader *reader, uint64_t number, const char *path, struct mailraft_error *err)
{
    if (reader->file != NULL && reader->file_number == number)
        return true;
    close_file(reader);
    reader->file_number = number;
    reader->file = disk_open(path, DISK_READ, err);
    if (reader->file != NULL)
        return true;
    if (err->os_errno == ENOENT)
        error_raise(err, &DAMAGED_ERROR, "%s is missing; " DATA_DIR_ADVICE, path);
    return false;
}

/* Reads a whole run, even if only a part of it is wanted. Returns its entries, which the caller frees, or NULL after a
 * failure. */
static struct batch *read_run(struct log_reader *reader, const struct run *place, const char *path,
                              struct mailraft_error *err)
{
    if (!open_file(reader, place->file, path, err))
        return NULL;
    struct batch *entries = batch_new();
    uint8_t *bytes = memory_new((size_t)place->bytes); /* if the file is too short, the rest stays zero: no frame */
    struct mailraft_error cause;
    uint64_t at;
    size_t got;
    bool good = disk_read(reader->file, place->offset, bytes, (size_t)place->bytes, &got, err) ||
                error_prefix(err, "At offset %" PRIu64, place->offset);
    if (good && !parse_frames(entries, bytes, place, &at, &cause))
        good = error_raise(err, &DAMAGED_ERROR, "%s is damaged at offset %" PRIu64 ": %s; " DATA_DIR_ADVICE, path,
                           place->offset + at, cause.message);
    memory_free(bytes);
    if (!good)
        batch_free(entries);
    return good ? entries : NULL;
}

static bool check_entries(const struct batch *entries, const struct run *wanted, const char *path,
                          struct mailraft_error *err)
{
    if (entries->count > 0 && entries->list[0]->index <= wanted->first && wanted->first <= wanted->last &&
        wanted->last <= entries->list[entries->count - 1]->index)
        return true;
    return error_raise(err, &DAMAGED_ERROR,
                       "%s is damaged at offset %" PRIu64 ": the entries %" PRIu64 " to %" PRIu64
                       " are not there; " DATA_DIR_ADVICE,
                       path, wanted->offset, wanted->first, wanted->last);
}

/* Returns the entries of the whole run, from the cache or from the disk, or NULL after a failure. They belong to the
 * cache. */
static const struct batch *find_entries(struct log_reader *reader, const struct run *wanted, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    segment_path(reader->data_dir, wanted->file, path);
    struct batch *entries = find_in_cache(reader, wanted);
    if (entries == NULL && (entries = read_run(reader, wanted, path, err)) != NULL)
        add_to_cache(reader, wanted, entries);
    return entries != NULL && check_entries(entries, wanted, path, err) ? entries : NULL;
}

/* ---- Scrubbing ---- */

/* The kernel's copy of a file is dropped before its first run, and then behind each run. What the kernel has read ahead
 * stays until the last run, because otherwise the disk would have to deliver it several times. */
static bool check_run(struct log_reader *reader, const struct scrub_step *step, struct mailraft_error *err)
{
    const struct run *place = &step->place;
    char path[DISK_PATH_MAX];
    segment_path(reader->data_dir, place->file, path);
    if (step->is_first)
        close_file(reader); /* an open file would hide that its name is gone */
    if (!open_file(reader, place->file, path, err))
        return false;
    if (step->is_first)
        disk_evict(reader->file, 0, 0);
    struct batch *entries = read_run(reader, place, path, err);
    bool good = entries != NULL && check_entries(entries, place, path, err);
    batch_free(entries);
    disk_evict(reader->file, 0, step->is_last ? 0 : place->offset + place->bytes);
    if (step->is_last)
        close_file(reader); /* the scribe may remove it, and then its space must be free */
    return good;
}

/* Does the step of a LETTER_SCRUB, and takes over the letter. */
static void scrub(struct log_reader *reader, struct letter *letter)
{
    struct mailraft_error err;
    letter->scrub.bytes = letter->scrub.place.bytes;
    if (!check_run(reader, &letter->scrub, &err))
        scrub_step_fail(&letter->scrub, &err);
    letter->kind = LETTER_SCRUBBED;
    pile_put(reader->answers, LANE_INNER, letter);
}

/* ---- Salvaging ---- */

/* Takes over an entry that was found in a damaged run. It replaces those from its index on, as in the log. */
static void keep(struct batch *entries, const struct run *wanted, struct entry *entry)
{
    while (entries->count > 0 && entries->list[entries->count - 1]->index >= entry->index) {
        entries->bytes -= entries->list[entries->count - 1]->size;
        entry_drop(entries->list[--entries->count]);
    }
    if (entry->index == wanted->first + entries->count && entry->index <= wanted->last)
        batch_add(entries, entry);
    else
        entry_drop(entry);
}

/* Keeps the entries of a whole frame at `at`, or the entry behind a mark. Returns how many bytes that has used. */
static uint64_t salvage_at(struct batch *entries, const uint8_t *bytes, const struct run *wanted, uint64_t at,
                           uint64_t salt)
{
    struct mailraft_error ignored;
    struct frame_head head;
    if (at % FRAME_BORDER == 0 && has_frame(bytes, wanted, at, &head) && head.salt == salt && !head.is_aligned) {
        struct batch *found = frame_decode(&head, bytes + at + FRAME_HEAD_BYTES, &ignored);
        for (size_t i = 0; found != NULL && i < found->count; i++)
            keep(entries, wanted, entry_hold(found->list[i]));
        batch_free(found);
        return frame_size(&head);
    }
    if (bytes_get_u64(bytes + at) != salt)
        return 1;
    at += FRAME_MARK_BYTES;
    struct entry *entry = entry_decode(bytes + at, wanted->bytes - at, ENTRY_BYTES_MAX, &ignored);
    if (entry == NULL)
        return 1;
    uint64_t used = FRAME_MARK_BYTES + entry->size;
    keep(entries, wanted, entry);
    return used;
}

/* Returns the wanted entries of a damaged run, up to the first one that is lost. The batch may be empty. */
static struct batch *salvage(struct log_reader *reader, const struct run *wanted)
{
    struct batch *entries = batch_new();
    struct segment_header header;
    struct bad_blocks bad = {{0}};
    struct mailraft_error ignored;
    size_t got;
    if (reader->file == NULL || !segment_header_find(reader->file, &header, &ignored))
        return entries;
    uint8_t *bytes = memory_new((size_t)wanted->bytes);
    if (segment_read(reader->file, wanted->offset, bytes, (size_t)wanted->bytes, &got, &bad, &ignored))
        for (uint64_t at = 0; at + FRAME_MARK_BYTES < got;)
            at += salvage_at(entries, bytes, wanted, at, header.salt);
    memory_free(bytes);
    return entries;
}

/* ---- Removing ---- */

/* Removes old files, the newest of them first. If the node dies meanwhile, recovery finds a gap in the numbers, and
 * ignores the files before the gap. */
static void remove_files(const struct log_reader *reader, uint64_t first_kept)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    bool exists = true;
    for (uint64_t number = first_kept - 1; exists && number > 0; number--)
        exists = archive_retire(reader->data_dir, segment_path(reader->data_dir, number, path), &ignored);
}

/* ---- Letters ---- */

/* Returns a batch with the first wanted entry, and as many of the next ones as fit into bytes_max. */
static struct batch *take_portion(const struct batch *entries, const struct run *wanted, size_t bytes_max)
{
    struct batch *batch = batch_new();
    size_t at = (size_t)(wanted->first - entries->list[0]->index);
    size_t end = (size_t)(wanted->last - entries->list[0]->index) + 1;
    end = end < entries->count ? end : entries->count;
    do
        batch_add(batch, entry_hold(entries->list[at++]));
    while (at < end && batch->bytes + entries->list[at]->size <= bytes_max);
    return batch;
}

/* Puts the damage into an answer, and the entries that are left. */
static void answer_damage(struct log_reader *reader, struct letter *answer, const struct mailraft_error *damage)
{
    struct batch *entries = salvage(reader, &answer->range.place);
    if (entries->count > 0)
        answer->entries = take_portion(entries, &answer->range.place, answer->range.bytes_max);
    batch_free(entries);
    answer->range.damage = memory_new(sizeof *damage);
    *answer->range.damage = *damage;
}

static bool answer(struct log_reader *reader, const struct letter *request, struct mailraft_error *err)
{
    const struct run *wanted = &request->range.place;
    const struct batch *entries = find_entries(reader, wanted, err);
    if (entries == NULL && !(request->range.salvages && (error_is(err, &DAMAGED_ERROR) || err->os_errno == EIO)))
        return false;
    struct letter *letter = letter_new(LETTER_ENTRIES_READ);
    letter->number = request->number;
    letter->range = request->range;
    if (entries != NULL)
        letter->entries = take_portion(entries, wanted, request->range.bytes_max);
    else
        answer_damage(reader, letter, err);
    pile_put(reader->answers, LANE_INNER, letter);
    return true;
}

static void report_failure(struct log_reader *reader, const struct mailraft_error *err)
{
    struct letter *letter = letter_new(LETTER_FAILED);
    letter->error = memory_new(sizeof *err);
    *letter->error = *err;
    pile_put(reader->answers, LANE_CONTROL, letter);
}

static void log_reader_main(void *context)
{
    struct log_reader *reader = context;
    struct mailraft_error err;
    struct letter *request;
    int64_t now_us;
    bool works = true;
    while ((request = pile_take(reader->pile, LANE_CONTROL, CLOCK_NEVER, &now_us)) != NULL) {
        if (request->kind == LETTER_SCRUB) {
            scrub(reader, request);
            continue;
        }
        if (request->kind == LETTER_REMOVE_FILES) {
            close_file(reader); /* it may be one of them */
            remove_files(reader, request->number);
            struct letter *letter = letter_new(LETTER_FILES_REMOVED);
            letter->number = request->number;
            pile_put(reader->answers, LANE_INNER, letter);
        } else if (works && !answer(reader, request, &err)) {
            report_failure(reader, &err);
            works = false;
        }
        letter_free(request);
    }
    while (reader->cached_count > 0)
        drop_oldest(reader);
    close_file(reader);
    pile_put(reader->answers, LANE_CONTROL, letter_new(LETTER_LOG_READER_ENDED));
}

/* ---- Called by others ---- */

static void log_reader_free(struct log_reader *reader)
{
    pile_free(reader->pile);
    memory_free(reader);
}

struct log_reader *log_reader_start(const char *data_dir, struct pile *answers, struct mailraft_error *err)
{
    struct log_reader *reader = memory_new(sizeof *reader);
    snprintf(reader->data_dir, sizeof reader->data_dir, "%s", data_dir);
    reader->pile = pile_new();
    reader->answers = answers;
    if (thread_start(&reader->thread, "log reader", log_reader_main, reader, err))
        return reader;
    log_reader_free(reader);
    return NULL;
}

void log_reader_read(struct log_reader *reader, uint64_t number, const struct run *place, size_t bytes_max,
                     bool salvages)
{
    struct letter *letter = letter_new(LETTER_READ_ENTRIES);
    letter->number = number;
    letter->range.place = *place;
    letter->range.bytes_max = bytes_max;
    letter->range.salvages = salvages;
    pile_put(reader->pile, LANE_CONTROL, letter);
}

void log_reader_scrub(struct log_reader *reader, struct letter *step)
{
    pile_put(reader->pile, LANE_CONTROL, step);
}

void log_reader_remove(struct log_reader *reader, uint64_t first_kept)
{
    struct letter *letter = letter_new(LETTER_REMOVE_FILES);
    letter->number = first_kept;
    pile_put(reader->pile, LANE_CONTROL, letter);
}

void log_reader_close(struct log_reader *reader)
{
    pile_close(reader->pile);
}

void log_reader_join(struct log_reader *reader)
{
    thread_join(&reader->thread);
    log_reader_free(reader);
}

void log_reader_abandon(struct log_reader *reader)
{
    thread_abandon(&reader->thread);
    /* The struct, its pile and its open file are never freed, because the thread may go on and use them. */
}

struct batch *log_reader_read_now(const char *data_dir, const struct run *place, struct mailraft_error *err)
{
    struct log_reader reader = {.file = NULL};
    snprintf(reader.data_dir, sizeof reader.data_dir, "%s", data_dir);
    const struct batch *entries = find_entries(&reader, place, err);
    struct batch *wanted = entries != NULL ? take_portion(entries, place, SIZE_MAX) : NULL;
    if (reader.cached_count > 0)
        drop_oldest(&reader);
    close_file(&reader);
    return wanted;
}
