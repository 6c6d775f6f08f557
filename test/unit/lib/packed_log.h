/* packed_log.h - writes a log of packed frames to a simulated disk, and shows what recovery finds there. */
#ifndef UNIT_PACKED_LOG_H
#define UNIT_PACKED_LOG_H

#include "check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"
#include "sim/sim.h"
#include "storage/recovery.h"
#include "storage/snapshot.h"

#define DATA_DIR   "/data"
#define FILE_BYTES (SEGMENT_DATA_OFFSET + 8 * FRAME_BORDER)
#define SALT       0x1234567800000000 /* each file adds its number */
#define WHOLE      (1 << 20)          /* the size of a cache that has room for all entries */
#define FILES_MAX  3

static const struct data_id OURS = {{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}};

/* ---- Writing a log to the disk, byte by byte ---- */

static inline const char *path_of(uint64_t file)
{
    static char paths[FILES_MAX + 1][DISK_PATH_MAX];
    return segment_path(DATA_DIR, file, paths[file]);
}

static inline void make_folders(void *context)
{
    struct mailraft_error err;
    (void)context;
    cr_assert(disk_make_folder(DATA_DIR "/log", &err) && disk_make_folder(DATA_DIR "/snapshot", &err) &&
                  disk_sync_folder(DATA_DIR, &err),
              "%s", err.message);
}

/* The terms of the entries that frames were written for, so that the next frame can name the one before it. */
static raft_term terms_written[100];

/* The newest snapshot. index 0: there is none. */
static struct snapshot snapshot;

static inline struct sim *machine(uint64_t seed)
{
    memset(terms_written, 0, sizeof terms_written);
    snapshot.index = 0;
    struct sim *sim = sim_new(seed);
    sim_add_machine(sim, 1);
    cr_assert(sim_run_on(sim, 1, make_folders, NULL));
    return sim;
}

static inline void put_header(struct sim *sim, const struct segment_header *header, uint64_t file)
{
    uint8_t bytes[FILE_BYTES] = {0};
    segment_header_encode(bytes, header);
    segment_header_encode(bytes + SEGMENT_HEADER_COPY, header);
    sim_disk_put(sim, 1, path_of(file), 0, bytes, sizeof bytes);
}

static inline struct segment_header header_of(uint64_t file)
{
    return (struct segment_header){.data_id = OURS, .number = file, .salt = SALT + file, .size = FILE_BYTES};
}

static inline void put_file(struct sim *sim, uint64_t file)
{
    struct segment_header header = header_of(file);
    put_header(sim, &header, file);
}

/* A frame with the entries first to last, all of one term and with payloads of one size. A witness if last is 0. */
struct test_frame {
    raft_index first, last;
    raft_term term;
    size_t payload_size;

    uint64_t file, offset; /* where the frame is; put_log() sets this and the fields below */
    uint64_t number, builds_on;
    uint64_t size; /* of head and entries */
};

static inline struct entry *entry_of(raft_index index, raft_term term, size_t payload_size)
{
    uint8_t payload[3000];
    memset(payload, (int)(index * 16 + term), sizeof payload);
    return entry_new(index % 4 == 1 ? ENTRY_CONFIG : ENTRY_COMMAND, term, index, 1000 + (int64_t)index, payload,
                     payload_size);
}

/* Encodes a frame. Returns how many bytes it takes in the file. */
static inline size_t encode_frame(const struct test_frame *frame, uint8_t bytes[FILE_BYTES])
{
    struct frame_head head = {
        .salt = SALT + frame->file, .number = frame->number, .builds_on = frame->builds_on, .first = frame->first};
    memset(bytes, 0, FILE_BYTES);
    if (frame->first > 0)
        head.term_before = terms_written[frame->first - 1];
    for (raft_index index = frame->first; frame->last > 0 && index <= frame->last; index++) {
        struct entry *entry = entry_of(index, frame->term, frame->payload_size);
        memcpy(bytes + FRAME_HEAD_BYTES + head.length, entry->bytes, entry->size);
        head.length += entry->size;
        head.count++;
        terms_written[index] = frame->term;
        entry_drop(entry);
    }
    head.body_checksum = bytes_checksum(bytes + FRAME_HEAD_BYTES, head.length);
    frame_head_encode(bytes, &head);
    return (size_t)frame_bytes(head.length);
}

static inline void put_frame(struct sim *sim, const struct test_frame *frame)
{
    uint8_t bytes[FILE_BYTES];
    size_t size = encode_frame(frame, bytes);
    sim_disk_put(sim, 1, path_of(frame->file), frame->offset, bytes, size);
}

/* Numbers the frames, and writes them to as many files as they need. Returns how many files there are. */
static inline uint64_t put_log(struct sim *sim, struct test_frame *frames, size_t count)
{
    uint64_t file = 1, offset = SEGMENT_DATA_OFFSET;
    put_file(sim, 1);
    for (size_t i = 0; i < count; i++) {
        struct test_frame *frame = &frames[i];
        size_t entries = frame->last == 0 ? 0 : (size_t)(frame->last - frame->first) + 1;
        frame->size = FRAME_HEAD_BYTES + entries * (ENTRY_HEAD_BYTES + frame->payload_size);
        if (offset + frame_bytes(frame->size - FRAME_HEAD_BYTES) > FILE_BYTES) {
            put_file(sim, ++file);
            offset = SEGMENT_DATA_OFFSET;
        }
        frame->file = file;
        frame->offset = offset;
        frame->number = i + 1;
        frame->builds_on = i;
        put_frame(sim, frame);
        offset += frame_bytes(frame->size - FRAME_HEAD_BYTES);
    }
    return file;
}

/* A log of two files. The third frame replaces the last two entries. The fifth has no room in the first file. */
enum { SMALL_COUNT = 6 };
static const struct test_frame SMALL[SMALL_COUNT] = {
    {.first = 1, .last = 2, .term = 1, .payload_size = 20},   {.first = 3, .last = 5, .term = 1, .payload_size = 200},
    {.first = 4, .last = 4, .term = 3, .payload_size = 10},   {.first = 5, .last = 6, .term = 3, .payload_size = 50},
    {.first = 7, .last = 7, .term = 4, .payload_size = 1900}, {.first = 8, .last = 0},
};
#define SMALL_TEXT          "1@1 2@1 3@1 4@3 5@3 6@3 7@4"
#define SMALL_TEXT_LESS_ONE "1@1 2@1 3@1 4@3 5@3 6@3"

/* Returns a machine with the first `count` frames of that log. */
static inline struct sim *small_log(struct test_frame frames[SMALL_COUNT], size_t count)
{
    struct sim *sim = machine(0);
    memcpy(frames, SMALL, sizeof SMALL);
    put_log(sim, frames, count);
    return sim;
}

static inline void make_file(void *path)
{
    struct mailraft_error err;
    struct disk_file *file = disk_open(path, DISK_CREATE, &err);
    cr_assert_not_null(file, "%s", err.message);
    cr_assert(disk_sync_folder(DATA_DIR "/log", &err));
    disk_close(file);
}

static inline void make(struct sim *sim, const char *path)
{
    char copy[100];
    cr_assert(sim_run_on(sim, 1, make_file, strcpy(copy, path)));
}

/* ---- What recovery finds ---- */

struct life {
    size_t cache_bytes;

    bool good;
    struct mailraft_error err;
    char entries[400]; /* index and term of the newest entries: "1@1 2@1" */
    raft_index base_index, last_index;
    raft_term last_term;
    size_t config_count;
    uint64_t frames, files, bytes_read, bytes_cut;
    uint64_t file, offset, frame_number; /* where the next frame goes */
};

static inline void check_entry(const struct storage_opened *opened, const struct entry *entry)
{
    struct entry *made = entry_of(entry->index, entry->term, entry_payload_size(entry));
    const struct run *run = catalog_find(&opened->catalog, entry->index);
    cr_assert_eq(entry->size, made->size);
    cr_assert_arr_eq(entry->bytes, made->bytes, made->size);
    cr_assert_eq(terms_at(&opened->terms, entry->index), entry->term);
    cr_assert_not_null(run);
    entry_drop(made);
}

/* Checks that the parts agree: each entry is in the catalog, and the configs are the CONFIG entries among them. */
static inline void check_opened(const struct storage_opened *opened, bool whole)
{
    size_t configs = 0;
    const struct batch *tail = opened->tail;
    cr_assert_eq(tail == NULL ? opened->terms.base_index : tail->list[tail->count - 1]->index,
                 opened->terms.last_index);
    if (opened->terms.base_index > 0)
        whole = false;
    for (size_t i = 0; tail != NULL && i < tail->count; i++) {
        check_entry(opened, tail->list[i]);
        if (whole && tail->list[i]->kind == ENTRY_CONFIG) {
            cr_assert_lt(configs, opened->config_count);
            cr_assert_eq(opened->configs[configs]->index, tail->list[i]->index);
            cr_assert_eq(opened->configs[configs++]->term, tail->list[i]->term);
        }
    }
    cr_assert(!whole || configs == opened->config_count);
    cr_assert(!whole || tail == NULL || tail->list[0]->index == 1);
}

static inline void describe(const struct batch *tail, char *text, size_t size)
{
    size_t length = 0;
    text[0] = '\0';
    for (size_t i = 0; tail != NULL && i < tail->count; i++)
        length += (size_t)snprintf(text + length, size - length, "%s%d@%d", i == 0 ? "" : " ",
                                   (int)tail->list[i]->index, (int)tail->list[i]->term);
}

static inline void live(void *context)
{
    struct life *life = context;
    struct recovery_settings settings = {.data_dir = DATA_DIR, .data_id = OURS, .cache_bytes = life->cache_bytes};
    if (snapshot.index > 0)
        settings.snapshot = &snapshot;
    struct storage_opened *opened = memory_new(sizeof *opened);
    struct tail tail;
    life->good = recovery_run(&settings, opened, &tail, &life->err);
    life->bytes_read = opened->bytes_read;
    if (life->good) {
        check_opened(opened, life->cache_bytes == WHOLE);
        describe(opened->tail, life->entries, sizeof life->entries);
        life->last_index = tail.terms.last_index;
        life->last_term = terms_last(&tail.terms);
        life->base_index = opened->terms.base_index;
        life->config_count = opened->config_count;
        life->frames = opened->frames;
        life->files = opened->files;
        life->bytes_cut = opened->bytes_cut;
        life->file = tail.header.number;
        life->offset = tail.offset;
        life->frame_number = tail.frame_number;
        cr_assert_eq(tail.terms.last_index, opened->terms.last_index);
        terms_fini(&tail.terms);
        disk_close(tail.file);
    }
    storage_opened_free(opened);
}

static inline struct life look_with(struct sim *sim, size_t cache_bytes)
{
    struct life life = {.cache_bytes = cache_bytes};
    cr_assert(sim_run_on(sim, 1, live, &life));
    return life;
}

static inline struct life look(struct sim *sim)
{
    return look_with(sim, WHOLE);
}

static inline struct life expect_found(struct sim *sim, const char *entries)
{
    struct life life = look(sim);
    cr_assert(life.good, "%s", life.err.message);
    cr_assert_str_eq(life.entries, entries);
    return life;
}

#endif
