#include "storage/appender.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"

void appender_open(struct appender *appender, const struct tail *tail)
{
    *appender = (struct appender){.tail = *tail};
}

void appender_close(struct appender *appender)
{
    disk_close(appender->tail.file);
    terms_fini(&appender->tail.terms);
    memory_free(appender->memory);
    appender->tail.file = NULL;
    appender->memory = NULL;
}

static uint64_t bytes_left(const struct appender *appender)
{
    return appender->tail.header.size - appender->tail.offset;
}

void appender_set_standing(struct appender *appender, struct log_standing standing)
{
    struct tail *tail = &appender->tail;
    standing.is_aligned = standing.is_aligned || tail->standing.is_aligned;
    standing.has_end_mark = standing.has_end_mark || tail->standing.has_end_mark;
    tail->standing = standing;
    if (standing.is_aligned)
        tail->offset = disk_whole_pages(tail->offset);
}

size_t appender_count_fitting(const struct appender *appender, struct entry *const *entries, size_t count)
{
    struct frame_head head = {.is_aligned = appender->tail.standing.is_aligned};
    uint64_t length = 0;
    size_t fitting = 0;
    while (fitting < count && (!head.is_aligned || entries[fitting]->term == entries[0]->term)) {
        length += frame_mark_bytes(&head) + entries[fitting]->size;
        head.length = (uint32_t)length;
        if (length > UINT32_MAX || frame_size(&head) > bytes_left(appender)) /* a head has 32 bits for the length */
            break;
        fitting++;
    }
    return fitting;
}

bool appender_check_size(struct appender *appender, struct mailraft_error *err)
{
    struct tail *tail = &appender->tail;
    uint64_t size = tail->header.size;
    if (tail->header.is_aligned && !disk_size(tail->file, &size, err))
        return false;
    if (size < tail->header.size)
        tail->offset = tail->header.size;
    return true;
}

bool appender_is_full(const struct appender *appender)
{
    return bytes_left(appender) < frame_bytes(0);
}

/* Returns an aligned buffer of at least `size` bytes. Keeps the contents of its first page. */
static uint8_t *reserve_pages(struct appender *appender, size_t size)
{
    if (size > appender->room) {
        appender->room = size + size / 4;
        uint8_t *memory = memory_new(appender->room + DISK_PAGE);
        if (appender->has_page)
            memcpy(disk_align(memory), disk_align(appender->memory), DISK_PAGE);
        memory_free(appender->memory);
        appender->memory = memory;
    }
    return disk_align(appender->memory);
}

/* Prepares the first write to a segment, which may begin in the middle of a page. */
static bool load_page(struct appender *appender, struct mailraft_error *err)
{
    const struct tail *tail = &appender->tail;
    uint8_t *page = reserve_pages(appender, DISK_PAGE);
    size_t before = tail->offset % DISK_PAGE, got;
    if (before > 0 && !disk_read(tail->file, tail->offset - before, page, before, &got, err))
        return false;
    disk_write_directly(tail->file);
    appender->has_page = true;
    return true;
}

/* Encodes the head last, because it holds the checksum of the entries. */
static void encode_frame(uint8_t *frame, struct frame_head *head, struct entry *const *entries)
{
    uint8_t *body = frame + frame_head_bytes(head), *at = body;
    size_t mark = frame_mark_bytes(head);
    for (uint32_t i = 0; i < head->count; i++) {
        if (mark > 0)
            bytes_put_u64(at, head->salt);
        at = mempcpy(at + mark, entries[i]->bytes, entries[i]->size);
    }
    head->body_checksum = bytes_checksum(body, head->length);
    frame_head_encode(frame, head);
}

/* Writes the pages that a frame lies in, and syncs them. */
static bool write_pages(struct appender *appender, struct frame_head *head, struct entry *const *entries,
                        struct mailraft_error *err)
{
    const struct tail *tail = &appender->tail;
    size_t before = tail->offset % DISK_PAGE, used = before + frame_head_bytes(head) + head->length;
    size_t size = disk_whole_pages(used);
    uint8_t *pages = reserve_pages(appender, size);
    encode_frame(pages + before, head, entries);
    memset(pages + used, 0, size - used);
    if (!disk_write(tail->file, tail->offset - before, pages, size, err) || !disk_sync(tail->file, err))
        return false;
    if (!head->is_aligned)
        memmove(pages, pages + size - DISK_PAGE, DISK_PAGE);
    return true;
}

/* Gives the segment version 3. Both copies of the header must have it before the first aligned frame is written.
 * Otherwise an older program would take that frame for the remains of a torn write, and erase it. */
static bool promote(struct disk_file *file, struct segment_header *header, struct mailraft_error *err)
{
    header->is_aligned = true;
    return segment_header_write(file, header, 0, err) && segment_header_write(file, header, 1, err);
}

/* Fills in what only an aligned frame says. */
static void describe_log(const struct tail *tail, struct frame_head *head)
{
    const struct terms *terms = &tail->terms;
    raft_index before = head->first - 1, last = before + head->count;
    raft_index earlier = before > terms->base_index ? terms_first_of(terms, before) - 1 : before;
    head->is_aligned = true;
    head->commit_index = tail->standing.commit_index < last ? tail->standing.commit_index : last;
    head->debt = tail->standing.debt;
    head->earlier = (struct entry_id){earlier, terms_at(terms, earlier)};
}

/* Returns the highest number that a frame has had. A lost frame keeps its number, so that the end mark stays true. */
static uint64_t highest_number(const struct tail *tail)
{
    return tail->frame_number > tail->mark.frame ? tail->frame_number : tail->mark.frame;
}

/* Returns only after the sync. The order matters: the next frame may only be written when this one is durable. */
static bool write_frame(struct appender *appender, raft_index first, struct entry *const *entries, size_t count,
                        struct mailraft_error *err)
{
    struct tail *tail = &appender->tail;
    struct frame_head head = {.salt = tail->header.salt,
                              .number = highest_number(tail) + 1,
                              .builds_on = tail->frame_number,
                              .first = first,
                              .term_before = terms_at(&tail->terms, first - 1),
                              .count = (uint32_t)count};
    if (tail->standing.is_aligned)
        describe_log(tail, &head);
    for (size_t i = 0; i < count; i++)
        head.length += (uint32_t)frame_mark_bytes(&head) + entries[i]->size;
    assert(tail->offset % FRAME_BORDER == 0);
    assert(frame_size(&head) <= bytes_left(appender));
    if (head.is_aligned && !tail->header.is_aligned && !promote(tail->file, &tail->header, err))
        return false;
    if ((!appender->has_page && !load_page(appender, err)) || !write_pages(appender, &head, entries, err))
        return false;
    tail->offset += frame_size(&head);
    tail->frame_number = head.number;
    return true;
}

void appender_begin_anew(struct appender *appender, raft_index index, raft_term term)
{
    terms_begin(&appender->tail.terms, index, term);
}

bool appender_write(struct appender *appender, struct entry *const *entries, size_t count, struct run *place,
                    struct mailraft_error *err)
{
    assert(count > 0);
    struct tail *tail = &appender->tail;
    assert(entries[0]->index > tail->terms.base_index && entries[0]->index <= tail->terms.last_index + 1);
    *place = (struct run){.first = entries[0]->index,
                          .last = entries[count - 1]->index,
                          .file = tail->header.number,
                          .offset = tail->offset,
                          .time_us = entries[0]->time_us};
    if (!write_frame(appender, place->first, entries, count, err))
        return false;
    place->bytes = tail->offset - place->offset;
    tail->has_entries = true;
    terms_cut(&tail->terms, place->first - 1);
    for (size_t i = 0; i < count; i++)
        terms_add(&tail->terms, entries[i]->index, entries[i]->term);
    return true;
}

bool appender_write_witness(struct appender *appender, struct mailraft_error *err)
{
    return write_frame(appender, appender->tail.terms.last_index + 1, NULL, 0, err);
}

struct end_mark appender_end_mark(const struct appender *appender, bool is_final)
{
    const struct tail *tail = &appender->tail;
    return (struct end_mark){.frame = highest_number(tail),
                             .segment = tail->header.number,
                             .owed = recovery_owed(&tail->terms, &tail->standing),
                             .is_final = is_final};
}

static bool read_header(struct disk_file *file, const struct tail *tail, struct segment_header *header,
                        struct mailraft_error *err)
{
    if (!segment_header_find(file, header, err))
        return false;
    if (header->number == tail->header.number + 1 && data_id_equal(&header->data_id, &tail->header.data_id))
        return true;
    return error_raise(err, &DAMAGED_ERROR,
                       "it is file %" PRIu64 " of the log of another data_dir, or has the wrong name", header->number);
}

bool appender_promote_next(const struct appender *appender, const char *data_dir, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct segment_header header;
    struct disk_file *file = disk_open(segment_path(data_dir, appender->tail.header.number + 1, path), DISK_OPEN, err);
    bool is_done = file == NULL || !read_header(file, &appender->tail, &header, err) || header.is_aligned ||
                   promote(file, &header, err);
    disk_close(file);
    return is_done;
}

bool appender_seal(const struct appender *appender, struct mailraft_error *err)
{
    const struct tail *tail = &appender->tail;
    uint64_t left = bytes_left(appender);
    if (!tail->header.is_aligned || left == 0)
        return true;
    return segment_seal(tail->file, tail->offset, left < SEGMENT_SEAL_BYTES ? left : SEGMENT_SEAL_BYTES, err);
}

bool appender_begin_file(struct appender *appender, const char *data_dir, struct mailraft_error *err)
{
    struct tail *tail = &appender->tail;
    char path[DISK_PATH_MAX];
    struct disk_file *file = disk_open(segment_path(data_dir, tail->header.number + 1, path), DISK_OPEN, err);
    if (file == NULL)
        return false;
    struct segment_header header;
    if (!read_header(file, tail, &header, err)) {
        disk_close(file);
        return error_prefix(err, "Couldn't continue the log in %s", path);
    }
    disk_close(tail->file);
    tail->file = file;
    tail->header = header;
    tail->offset = SEGMENT_DATA_OFFSET;
    tail->has_entries = false;
    appender->has_page = false;
    return true;
}
