#include "tool/undo/span_keys.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/disk.h"
#include "base/memory.h"
#include "mailraftd/backups/spill.h"
#include "move/live/bookmark.h"
#include "move/value_hash.h"
#include "store/news.h"
#include "tool/lock_keys.h"

/* The cluster counts expiries on a clock of its own, so the date of an unchanged expiry may shift by this much. */
#define DATE_SLACK_MS       20
#define SMALL_DATASET_BYTES (16 << 20)

void span_keys_fini(struct span_keys *keys)
{
    while (keys->count > 0)
        memory_free(keys->list[--keys->count]);
    memory_free(keys->list);
    table_clear(&keys->by_hash);
    if (keys->spool.name != NULL)
        spool_close(&keys->spool);
}

static bool is_chosen(const struct span_keys *keys, uint64_t database, struct text name)
{
    const struct undo *undo = keys->undo;
    return database < DATABASE_COUNT && (undo->databases == 0 || (undo->databases >> database & 1) != 0) &&
           (undo->patterns.count == 0 || patterns_match(&undo->patterns, name)) && !text_begins(name, OWN_PREFIX);
}

static uint64_t hash_of(uint64_t database, struct text name)
{
    return bytes_checksum(name.bytes, name.size) ^ bytes_checksum(&database, sizeof database);
}

struct span_key *span_keys_find(const struct span_keys *keys, uint64_t database, struct text name)
{
    void **first = table_find(&keys->by_hash, hash_of(database, name));
    struct span_key *key = first != NULL ? *first : NULL;
    while (key != NULL && (key->database != database || !text_equals(key->name, name)))
        key = key->twin;
    return key;
}

static struct span_key *find_or_add(struct span_keys *keys, uint64_t database, struct text name)
{
    struct span_key *key = span_keys_find(keys, database, name);
    if (key != NULL)
        return key;
    key = memory_new(sizeof *key + name.size);
    key->database = (uint8_t)database;
    key->name = (struct text){memcpy(key + 1, name.bytes, name.size), name.size};
    void **first = table_add(&keys->by_hash, hash_of(database, name), key);
    if (first != NULL) {
        key->twin = *first;
        *first = key;
    }
    if ((keys->count & (keys->count - 1)) == 0)
        keys->list = memory_resize(keys->list, (2 * keys->count + 1) * sizeof(struct span_key *));
    return keys->list[keys->count++] = key;
}

raft_index span_keys_written_index(const struct span_keys *keys, const struct span_key *key)
{
    return MAX(key->written_index, keys->flushed_indexes[key->database]);
}

/* ---- The news ---- */

static bool is_write(const struct report *report)
{
    if (report->kind != REPORT_CHANGED)
        return false;
    enum key_event event = news_change_of(report).event;
    return event != KEY_EXPIRED && event != KEY_EVICTED && event != KEY_THINNED;
}

void span_keys_see_inside(struct span_keys *keys, struct text news)
{
    for (struct report report; news_take(&news, &report);)
        if (report.kind == REPORT_FLUSHED)
            keys->flushed |= 1u << news_change_of(&report).database;
        else if (is_write(&report) && is_chosen(keys, news_change_of(&report).database, report.subject))
            find_or_add(keys, news_change_of(&report).database, report.subject);
}

void span_keys_see_later(struct span_keys *keys, raft_index index, struct text news)
{
    for (struct report report; news_take(&news, &report);) {
        for (size_t database = 0; report.kind == REPORT_FLUSH && database < DATABASE_COUNT; database++)
            if (report.subject.size > 0 || database == news_change_of(&report).database)
                keys->flushed_indexes[database] = index;
        if (!is_write(&report) && report.kind != REPORT_ABSENT && report.kind != REPORT_MEANT)
            continue;
        struct span_key *key = span_keys_find(keys, news_change_of(&report).database, report.subject);
        if (key != NULL)
            key->written_index = index;
    }
}

/* ---- Values ---- */

struct reading {
    struct span_keys *keys;
    struct rdb_key key;
    struct value_hash hash;
    struct span_value value;

    /* Only for the old values. */
    bool is_wanted, had_parts; /* the second: at the beginning of the span */
    struct rdb_writer writer;
};

static bool begin_value(void *context, const struct rdb_key *key, struct mailraft_error *)
{
    struct reading *reading = context;
    reading->key = *key;
    reading->hash = (struct value_hash){key->type, .sum = key->type};
    reading->value = (struct span_value){.expiry_ms = key->expiry_ms, .type = (uint8_t)key->type};
    return true;
}

static bool add_part(void *context, const struct rdb_part *part, struct mailraft_error *)
{
    struct reading *reading = context;
    struct span_value *value = &reading->value;
    bool expires = part->kind == RDB_ELEMENT && part->time_ms != 0;
    int64_t expiry_ms = expires ? MIN((int64_t)part->time_ms, value->expiry_ms) : value->expiry_ms;
    reading->had_parts |= expiry_ms > reading->keys->began_ms;
    if (reading->key.type == RDB_STRING)
        value->is_lock = lock_keys_have(reading->key.name, part->name, value->expiry_ms != RDB_STAYS);
    if (expiry_ms <= reading->keys->now_ms)
        return true;
    value_hash_add(&reading->hash, part);
    if (part->kind == RDB_GROUP || part->kind == RDB_CONSUMER || part->kind == RDB_PENDING) /* what that hash omits */
        reading->hash.sum += bytes_checksum(
            (uint64_t[]){bytes_checksum(part->name.bytes, part->name.size), (uint64_t)part->id, part->count},
            3 * sizeof(uint64_t));
    value->hash = reading->hash.sum;
    value->field_dates_ms += expires ? part->time_ms : 0;
    value->field_count += expires;
    value->exists = true;
    return true;
}

static bool end_value(void *, struct mailraft_error *)
{
    return true;
}

static bool are_same(const struct span_value *one, const struct span_value *other)
{
    if (!one->exists || !other->exists)
        return one->exists == other->exists;
    return one->hash == other->hash && llabs(one->expiry_ms - other->expiry_ms) <= DATE_SLACK_MS &&
           llabs((int64_t)(one->field_dates_ms - other->field_dates_ms)) <= (int64_t)one->field_count * DATE_SLACK_MS;
}

/* ---- The old values ---- */

static bool begin_old(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct reading *reading = context;
    const struct span_keys *keys = reading->keys;
    reading->is_wanted =
        key->database < DATABASE_COUNT &&
        ((keys->flushed >> key->database & 1) != 0 ? is_chosen(keys, key->database, key->name)
                                                   : span_keys_find(keys, key->database, key->name) != NULL);
    reading->had_parts = false;
    return !reading->is_wanted ||
           (begin_value(reading, key, err) && rdb_writer_sink(&reading->writer).begin(&reading->writer, key, err));
}

static bool add_old_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct reading *reading = context;
    return !reading->is_wanted ||
           (add_part(reading, part, err) && rdb_writer_sink(&reading->writer).part(&reading->writer, part, err));
}

static bool end_old(void *context, struct mailraft_error *err)
{
    struct reading *reading = context;
    if (!reading->is_wanted)
        return true;
    reading->value.is_expired = reading->had_parts && !reading->value.exists;
    find_or_add(reading->keys, reading->key.database, reading->key.name)->old = reading->value;
    return rdb_writer_sink(&reading->writer).end(&reading->writer, err) &&
           spool_drain(&reading->keys->spool, &reading->writer, false, err);
}

/* Returns a nameless file for the old values, or -1 after an error. A small dataset needs no writable disk. */
static int create_spool_file(const struct span_keys *keys, struct mailraft_error *err)
{
    uint64_t bytes = rewind_bytes(keys->undo->history);
    int fd;
    if (bytes <= SMALL_DATASET_BYTES) {
        fd = memfd_create("mailraft-undo", MFD_CLOEXEC);
    } else {
        FILE *file = spill_create(keys->undo->data_dir, keys->flushed != 0 ? bytes : 0, err);
        if (file == NULL)
            return -1;
        fd = dup(fileno(file));
        fclose(file);
    }
    if (fd < 0)
        error_raise(err, &STORAGE_ERROR, "Cannot create a temporary file: %s", strerror(errno));
    return fd;
}

bool span_keys_save_old(struct span_keys *keys)
{
    struct undo *undo = keys->undo;
    struct mailraft_error *err = &undo->tool->err;
    struct reading reading = {.keys = keys};
    int fd = create_spool_file(keys, err);
    if (fd < 0)
        return false;
    keys->spool = (struct spool){"the old values", .fd = fd};
    rdb_writer_begin_file(&reading.writer);
    bool good = rewind_show(undo->history, (struct rdb_sink){&reading, begin_old, add_old_part, end_old, NULL});
    if (good)
        rdb_writer_end_file(&reading.writer);
    good = good && spool_drain(&keys->spool, &reading.writer, true, err);
    rdb_writer_fini(&reading.writer);
    return good;
}

/* ---- The fates ---- */

static enum span_fate fate_of(const struct span_value *old, const struct span_value *present, bool is_kept)
{
    if (are_same(old, present))
        return SPAN_PRESENT;
    if (old->is_lock || present->is_lock)
        return SPAN_LOCK;
    if (is_kept)
        return SPAN_KEPT;
    if (old->exists)
        return present->exists ? SPAN_CHANGED : SPAN_DELETED;
    return old->is_expired ? SPAN_EXPIRED : SPAN_CREATED;
}

static int compare_keys(const void *left, const void *right)
{
    const struct span_key *one = *(struct span_key *const *)left, *other = *(struct span_key *const *)right;
    return one->database != other->database ? one->database - other->database : text_compare(one->name, other->name);
}

bool span_keys_judge(struct span_keys *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        struct span_key *key = keys->list[i];
        struct reading present = {.keys = keys};
        if (!rewind_show_key(keys->undo->history, key->database, key->name,
                             (struct rdb_sink){&present, begin_value, add_part, end_value, NULL}))
            return false;
        key->fate = fate_of(&key->old, &present.value, span_keys_written_index(keys, key) > keys->replaced_max);
        key->type = key->old.exists ? key->old.type : present.value.type;
    }
    if (keys->count > 0)
        qsort(keys->list, keys->count, sizeof(struct span_key *), compare_keys);
    return true;
}
