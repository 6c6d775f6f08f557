#include "move/stream_sender.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "rdb/rdb_reader.h"

#define ID_BYTES_MAX 42
#define WORD         text_from

struct building {
    struct pipeline *pipeline;
    const struct rdb_key *key;
    struct text name;
    struct mailraft_buffer pending; /* the rdb_id of all pending entries, sorted */
    size_t passed;                  /* this many of them are not above `last_id` */
    struct mailraft_buffer stand_ins;
    rdb_id first_id, last_id; /* the first true entry, or 0; the last entry of either kind */
    struct rdb_part head;
    struct mailraft_buffer words, group, consumer;
};

static struct text write_id(char text[ID_BYTES_MAX], rdb_id id)
{
    snprintf(text, ID_BYTES_MAX, "%" PRIu64 "-%" PRIu64, (uint64_t)(id >> 64), (uint64_t)id);
    return WORD(text);
}

static void put(const struct building *building, const struct text *words, size_t count)
{
    pipeline_put(building->pipeline, building->key, MEANS_NOTHING, words, count);
}

/* ---- Entries ---- */

static void add(struct building *building, rdb_id id, const struct text *fields, size_t count)
{
    char text[ID_BYTES_MAX];
    const struct text head[] = {WORD("XADD"), building->name, write_id(text, id)};
    buffer_clear(&building->words);
    mailraft_buffer_put(&building->words, head, sizeof head);
    mailraft_buffer_put(&building->words, fields, count * sizeof *fields);
    put(building, (const void *)building->words.bytes, 3 + count);
    building->last_id = id;
}

static void add_stand_ins(struct building *building, rdb_id last)
{
    const rdb_id *pending = (const void *)building->pending.bytes;
    for (; building->passed < building->pending.size / sizeof *pending; building->passed++) {
        rdb_id id = pending[building->passed];
        if (id > last)
            return;
        if (id <= building->last_id)
            continue;
        add(building, id, (struct text[]){WORD(""), WORD("")}, 2);
        mailraft_buffer_put(&building->stand_ins, &id, sizeof id);
    }
}

/* Those in front of the first entry may have been trimmed. XDEL would record them as the highest deleted id. */
static void remove_stand_ins(struct building *building)
{
    char text[ID_BYTES_MAX];
    const rdb_id *ids = (const void *)building->stand_ins.bytes;
    bool is_empty = building->first_id == 0;
    struct text limit = is_empty ? WORD("0") : write_id(text, building->first_id);
    put(building, (struct text[]){WORD("XTRIM"), building->name, WORD(is_empty ? "MAXLEN" : "MINID"), limit}, 4);
    for (size_t i = 0; i < building->stand_ins.size / sizeof *ids && !is_empty; i++)
        if (ids[i] > building->first_id)
            put(building, (struct text[]){WORD("XDEL"), building->name, write_id(text, ids[i])}, 3);
}

static void set_head(const struct building *building)
{
    char last[ID_BYTES_MAX], added[RDB_DIGITS_MAX], deleted[ID_BYTES_MAX];
    const struct rdb_part *head = &building->head;
    put(building,
        (struct text[]){WORD("XSETID"), building->name, write_id(last, head->id), WORD("ENTRIESADDED"),
                        rdb_digits(added, (int64_t)head->count), WORD("MAXDELETEDID"),
                        write_id(deleted, head->deleted_id)},
        7);
}

/* ---- Groups ---- */

static void remember(struct mailraft_buffer *buffer, struct text name)
{
    buffer_clear(buffer);
    mailraft_buffer_put(buffer, name.bytes, name.size);
}

static void add_group(struct building *building, const struct rdb_part *group)
{
    char last[ID_BYTES_MAX], read[RDB_DIGITS_MAX];
    remember(&building->group, group->name);
    put(building,
        (struct text[]){WORD("XGROUP"), WORD("CREATE"), building->name, group->name, write_id(last, group->id),
                        WORD("MKSTREAM"), WORD("ENTRIESREAD"), rdb_digits(read, (int64_t)group->count)},
        8);
}

static void add_consumer(struct building *building, struct text name)
{
    remember(&building->consumer, name);
    put(building,
        (struct text[]){WORD("XGROUP"), WORD("CREATECONSUMER"), building->name, text_from_buffer(&building->group),
                        name},
        5);
}

static void add_pending(const struct building *building, const struct rdb_part *pending)
{
    char id[ID_BYTES_MAX], time[RDB_DIGITS_MAX], count[RDB_DIGITS_MAX];
    put(building,
        (struct text[]){WORD("XCLAIM"), building->name, text_from_buffer(&building->group),
                        text_from_buffer(&building->consumer), WORD("0"), write_id(id, pending->id), WORD("TIME"),
                        rdb_digits(time, (int64_t)pending->time_ms), WORD("RETRYCOUNT"),
                        rdb_digits(count, (int64_t)pending->count), WORD("FORCE"), WORD("JUSTID")},
        12);
}

/* ---- Two readings of the payload ---- */

static bool begin(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    (void)context, (void)key, (void)err;
    return true;
}

static bool end(void *context, struct mailraft_error *err)
{
    (void)context, (void)err;
    return true;
}

static bool note_pending(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct building *building = context;
    (void)err;
    if (part->kind == RDB_PENDING)
        mailraft_buffer_put(&building->pending, &part->id, sizeof part->id);
    return true;
}

static bool send_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct building *building = context;
    (void)err; /* the remote has it */
    if (part->kind == RDB_ENTRY) {
        add_stand_ins(building, part->id - 1);
        add(building, part->id, part->fields, part->count);
        building->first_id = building->first_id != 0 ? building->first_id : part->id;
    } else if (part->kind == RDB_HEAD) {
        add_stand_ins(building, part->id);
        building->head = *part;
    } else if (part->kind == RDB_GROUP) {
        add_group(building, part);
    } else if (part->kind == RDB_CONSUMER) {
        add_consumer(building, part->name);
    } else {
        add_pending(building, part);
    }
    return !building->pipeline->remote->failed;
}

static int compare_ids(const void *a, const void *b)
{
    return (*(const rdb_id *)a > *(const rdb_id *)b) - (*(const rdb_id *)a < *(const rdb_id *)b);
}

bool stream_send(struct pipeline *pipeline, const struct rdb_key *key, struct text name, struct text payload,
                 struct mailraft_error *err)
{
    struct building building = {.pipeline = pipeline, .key = key, .name = name};
    struct rdb_sink sink = {.context = &building, .begin = begin, .part = note_pending, .end = end};
    bool good = rdb_read_payload(payload, *key, &(uint64_t){0}, &sink, err);
    if (building.pending.size > 0)
        qsort(building.pending.bytes, building.pending.size / sizeof(rdb_id), sizeof(rdb_id), compare_ids);
    sink.part = send_part;
    good = good && rdb_read_payload(payload, *key, &(uint64_t){0}, &sink, err);
    remove_stand_ins(&building);
    set_head(&building);
    buffer_fini(&building.pending);
    buffer_fini(&building.stand_ins);
    buffer_fini(&building.words);
    buffer_fini(&building.group);
    buffer_fini(&building.consumer);
    return good;
}
