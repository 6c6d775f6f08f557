#include "store/types/dump.h"

#include <stdckdint.h>

#include "base/memory.h"
#include "data/fields.h"
#include "data/snapshot_codec.h"
#include "data/survivors.h"
#include "rdb/rdb_reader.h"
#include "rdb/rdb_writer.h"
#include "store/feature.h"
#include "store/types/builder.h"
#include "store/types/expiry.h"
#include "store/types/xstream.h"

#define ELEMENT_WORK      2
#define UNPACKED_PER_ITEM 128 /* bytes, which may hold deleted entries that never become parts (work.h) */

/* RESTORE asks for this much more room than its value takes so far. If it gets that, it need not ask again until the
 * trees have grown by half as much. The other half covers the key itself, and items that are not in the trees yet. */
#define ROOM_AHEAD_BYTES (64 * 1024)

#define BUILT_SHARE 16 /* of the limit. The builder needs several times the size of its result, which nobody counts */

static_assert((int)RDB_STRING == TYPE_STRING && (int)RDB_LIST == TYPE_LIST && (int)RDB_SET == TYPE_SET &&
                  (int)RDB_HASH == TYPE_HASH && (int)RDB_ZSET == TYPE_ZSET && (int)RDB_STREAM == TYPE_STREAM,
              "the types have the same numbers");

/* ---- From a key to a sink ---- */

struct showing {
    const struct rdb_sink *sink;
    struct mailraft_error *err;
    bool good;
    int64_t wall_offset_ms;
};

static void show(struct showing *showing, struct rdb_part part)
{
    showing->good = showing->good && showing->sink->part(showing->sink->context, &part, showing->err);
}

static void show_string(struct showing *showing, const struct key *key)
{
    struct mailraft_buffer joined = {.bytes = NULL};
    while (key_value_size(key) > PIECE_BYTES && joined.size < key_value_size(key)) {
        struct text piece = key_value_at(key, joined.size);
        mailraft_buffer_put(&joined, piece.bytes, piece.size);
    }
    struct text value = joined.size > 0 ? (struct text){joined.bytes, joined.size} : key_value(key);
    show(showing, (struct rdb_part){RDB_ELEMENT, .name = value});
    buffer_fini(&joined);
}

static uint64_t date_of_field(const struct showing *showing, int64_t expiry_ms)
{
    int64_t date_ms;
    if (expiry_ms == KEY_STAYS)
        return 0;
    if (ckd_add(&date_ms, expiry_ms, showing->wall_offset_ms) || date_ms == RDB_STAYS)
        return RDB_STAYS - 1;
    return date_ms > 0 ? (uint64_t)date_ms : 1;
}

static void show_elements(struct showing *showing, const struct collection *collection, struct survivors living)
{
    struct tree_reader reader = {.tree = &collection->items};
    for (size_t i = 0; i < living.count && showing->good; i++) {
        struct item item = tree_read(&reader, survivors_rank(&living, i));
        double score = collection->type == TYPE_ZSET ? score_of_order(item.order) : 0;
        show(showing, (struct rdb_part){RDB_ELEMENT, .name = item.name, .value = item.value, .score = score,
                                        .time_ms = date_of_field(showing, fields_expiry_ms(collection, item.name))});
    }
}

static void show_group(struct showing *showing, const struct xgroup *group)
{
    struct ranks consumers = xgroup_consumers(group);
    struct xpending_reader reader = xpending_reader_of(group);
    show(showing, (struct rdb_part){RDB_GROUP, .name = group->name, .id = group->last_id, .count = group->read});
    for (size_t i = 0; i < consumers.count; i++) {
        struct xconsumer consumer = xconsumer_at(group, consumers.first + i);
        struct ranks owned = xgroup_pending(group, consumer.number, 0, XID_MAX);
        show(showing, (struct rdb_part){RDB_CONSUMER, .name = consumer.name, .time_ms = consumer.seen_ms,
                                        .active_ms = consumer.active_ms});
        for (size_t k = 0; k < owned.count; k++) {
            struct xpending one = xpending_read(&reader, owned.first + k);
            show(showing,
                 (struct rdb_part){RDB_PENDING, .id = one.id, .count = one.deliveries, .time_ms = one.delivered_ms});
        }
    }
}

static void show_entries(struct showing *showing, struct collection *data)
{
    struct tree_reader reader = {.tree = &data->items};
    struct xentry_reader shapes = {.stream = data};
    struct mailraft_buffer fields = {.bytes = NULL};
    for (size_t i = 0; i < collection_count(data) && showing->good; i++) {
        struct item item = tree_read(&reader, i);
        struct xfields rest = xentry_fields(&shapes, item);
        buffer_clear(&fields);
        for (struct text field; xfields_take(&rest, &field);)
            mailraft_buffer_put(&fields, &field, sizeof field);
        struct rdb_part entry = {RDB_ENTRY, .id = xentry_id(item)};
        entry.fields = (const void *)fields.bytes;
        entry.count = fields.size / sizeof *entry.fields;
        show(showing, entry);
    }
    buffer_fini(&fields);
}

static void show_head_and_groups(struct showing *showing, struct collection *data)
{
    struct xstream stream = xstream_of(data);
    show(showing,
         (struct rdb_part){RDB_HEAD, .id = stream.last_id, .deleted_id = stream.deleted_id_max, .count = stream.added});
    struct ranks groups = xstream_groups(&stream);
    for (size_t i = 0; i < groups.count && showing->good; i++) {
        struct xgroup group = xgroup_at(&stream, groups.first + i);
        show_group(showing, &group);
    }
}

bool dump_show(struct databases *databases, const struct key *key, struct rdb_key shown, int64_t wall_offset_ms,
               const struct rdb_sink *sink, struct mailraft_error *err)
{
    shown.name = key_name(key);
    shown.type = (enum rdb_type)key_type(key);
    int64_t now_ms = databases_now_ms(databases);
    shown.has_expiring_fields = fields_expiring(key_trees(key)) > fields_gone(key_trees(key), now_ms);
    struct showing showing = {sink, err, sink->begin(sink->context, &shown, err), wall_offset_ms};
    if (key_type(key) == TYPE_STRING) {
        show_string(&showing, key);
    } else {
        struct collection collection = databases_collection(databases, key_type(key), key);
        struct survivors living = survivors_of(databases, key_name(key), &collection);
        if (collection.type == TYPE_STREAM)
            show_entries(&showing, &collection);
        else
            show_elements(&showing, &collection, living);
        if (collection.type == TYPE_STREAM)
            show_head_and_groups(&showing, &collection);
        memory_free(living.ranks);
        collection_clear(&collection);
    }
    return showing.good && sink->end(sink->context, err);
}

/* Fields that are gone are shown, too, because they were counted. */
bool dump_show_portion(const struct value_portion *portion, struct rdb_key shown, int64_t wall_offset_ms,
                       const struct rdb_sink *sink, struct mailraft_error *err)
{
    struct collection *trees = portion->trees;
    shown.type = (enum rdb_type)trees->type;
    shown.has_expiring_fields = fields_expiring(trees) > 0;
    shown.count = portion->count;
    shown.bytes = portion->bytes;
    struct showing showing = {sink, err, !portion->is_first || sink->begin(sink->context, &shown, err), wall_offset_ms};
    if (trees->type == TYPE_STRING)
        show(&showing, (struct rdb_part){RDB_ELEMENT, .name = portion->piece});
    else if (trees->type == TYPE_STREAM)
        show_entries(&showing, trees);
    else
        show_elements(&showing, trees, (struct survivors){.count = collection_count(trees)});
    if (trees->type == TYPE_STREAM && portion->is_last)
        show_head_and_groups(&showing, trees);
    return showing.good && (!portion->is_last || sink->end(sink->context, err));
}

/* ---- DUMP ---- */

/* Checks the work and the size of the answer. The latter is roughly that of the key in memory, without shapes. */
static bool may_dump(struct store_call *call, const struct key *key)
{
    const struct collection *trees = key_trees(key);
    size_t bytes = trees != NULL ? trees->items.tally.bytes : key_value_size(key);
    size_t items = trees != NULL ? trees->items.tally.count + trees->side.tally.count : 1;
    if (!store_may_work(call, items))
        return false;
    return store_may_put(call, bytes + (trees != NULL && trees->type == TYPE_STREAM ? xentry_shared_bytes(trees) : 0));
}

void store_dump(struct store_call *call)
{
    const struct key *key = keyspace_find(call->keyspace, call->arguments[0]);
    struct rdb_writer writer = {.is_file = false};
    struct rdb_sink sink = rdb_writer_sink(&writer);
    struct mailraft_error err;
    if (key == NULL)
        reply_put_null(call->out, call->resp3);
    else if (may_dump(call, key) && dump_show(call->databases, key, (struct rdb_key){.database = 0},
                                              store_wall_offset_ms(call->wall_offset_us), &sink, &err))
        store_put_bulk(call, (struct text){writer.out.bytes, writer.out.size});
    rdb_writer_fini(&writer);
}

/* ---- RESTORE: a sink that builds the value ---- */

struct restoring {
    struct store_call *call;
    bool replaces, is_date;
    struct mailraft_buffer string;
    struct collection *collection; /* NULL: the value is a string */
    struct tree_writer list;       /* has the last elements of a list */
    struct builder members;        /* has the members of other collections; without a result, they are put one by one */
    size_t allowed_bytes;          /* there is certainly room while count_of_trees() is below this */
    struct xstream stream;
    struct xgroup group;
    uint64_t consumer;
    bool has_answered; /* a check of the store has failed, and has put its own error */
};

static bool begin_value(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct restoring *restoring = context;
    (void)err;
    if (key->type != RDB_STRING)
        restoring->collection = store_open_new(restoring->call, (enum value_type)key->type);
    if (key->type == RDB_LIST)
        restoring->list = (struct tree_writer){restoring->collection->forest, .tree = &restoring->collection->items};
    else if (key->type != RDB_STREAM && !key->has_expiring_fields)
        restoring->members.result = restoring->collection;
    restoring->stream = (struct xstream){.call = restoring->call, .data = restoring->collection};
    return true;
}

static bool add_expiring_field(struct restoring *restoring, const struct rdb_part *field)
{
    int64_t expiry_ms;
    if (ckd_sub(&expiry_ms, field->time_ms, store_wall_offset_ms(restoring->call->wall_offset_us)) ||
        expiry_ms == KEY_STAYS)
        expiry_ms = KEY_STAYS - 1;
    bool is_new = collection_put(restoring->collection, (struct item){0, field->name, field->value});
    fields_set_expiry(restoring->collection, field->name, expiry_ms);
    store_count_work(restoring->call, ELEMENT_WORK);
    return is_new;
}

static bool add_member(struct restoring *restoring, const struct rdb_part *part)
{
    struct collection *collection = restoring->collection;
    struct builder *builder = &restoring->members;
    struct item member = {collection->type == TYPE_ZSET ? order_of_score(part->score) : 0, part->name, part->value};
    if (builder->result != NULL && count_of_trees(collection) > restoring->call->limit / BUILT_SHARE) {
        builder_end(builder);
        builder->result = NULL;
    }
    return builder->result != NULL ? builder_put_copy(builder, member) : collection_put(collection, member);
}

/* Returns false if the element is there already, or too large. */
static bool add_element(struct restoring *restoring, const struct rdb_part *part)
{
    struct collection *collection = restoring->collection;
    if (part->name.size > KEYSPACE_VALUE_MAX || part->value.size > KEYSPACE_VALUE_MAX)
        return false;
    if (collection == NULL)
        mailraft_buffer_put(&restoring->string, part->name.bytes, part->name.size);
    else if (part->time_ms != 0)
        return add_expiring_field(restoring, part);
    else if (collection->type == TYPE_LIST)
        tree_write(&restoring->list, (struct item){.name = part->name});
    else
        return add_member(restoring, part);
    return true;
}

/* Returns false if the group is there already. */
static bool add_group(struct restoring *restoring, const struct rdb_part *part)
{
    struct xgroup *group = &restoring->group;
    *group = xgroup_find(&restoring->stream, part->name);
    if (group->number != 0)
        return false;
    group->last_id = part->id;
    group->read = part->count;
    xgroup_write(group);
    group->name = (struct text){NULL, 0}; /* it was borrowed */
    return true;
}

static bool add_part(struct restoring *restoring, const struct rdb_part *part)
{
    struct xstream *stream = &restoring->stream;
    switch (part->kind) {
    case RDB_ELEMENT:
        return add_element(restoring, part);
    case RDB_ENTRY:
        xstream_add(stream, part->id, part->fields, part->count);
        break;
    case RDB_HEAD:
        stream->last_id = part->id;
        stream->deleted_id_max = part->deleted_id;
        stream->added = part->count;
        xstream_write_head(stream);
        break;
    case RDB_GROUP:
        return add_group(restoring, part);
    case RDB_CONSUMER:
        restoring->consumer = xconsumer_write(&restoring->group, part->name, part->time_ms, part->active_ms);
        break;
    case RDB_PENDING:
        xpending_write(&restoring->group, (struct xpending){part->id, part->time_ms, part->count, restoring->consumer});
        break;
    }
    return true;
}

static bool check_room(struct restoring *restoring)
{
    struct store_call *call = restoring->call;
    const struct collection *collection = restoring->collection;
    if (collection == NULL || count_of_trees(collection) < restoring->allowed_bytes)
        return true;
    tree_flush(&restoring->list);
    int64_t growth = store_growth(call, call->arguments[0], collection);
    if (!store_has_room(call, growth + ROOM_AHEAD_BYTES))
        return store_may_change(call, growth);
    restoring->allowed_bytes = count_of_trees(collection) + ROOM_AHEAD_BYTES / 2;
    return true;
}

/* Checks the room and the work after each part, because a small payload can stand for a huge value. */
static bool take_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct restoring *restoring = context;
    struct store_call *call = restoring->call;
    size_t bytes = part->name.size + part->value.size;
    for (size_t i = 0; part->kind == RDB_ENTRY && i < part->count; i++)
        bytes += part->fields[i].size + 1;
    if (bytes > 2 * (size_t)KEYSPACE_VALUE_MAX || !add_part(restoring, part))
        return error_raise(err, &DAMAGED_ERROR, "it has a name twice, or a part that is too large");
    store_count_bytes(call, bytes);
    size_t items = part->kind == RDB_ELEMENT ? ELEMENT_WORK : XPENDING_WORK;
    restoring->has_answered = !store_work_fits(call, items) || !check_room(restoring);
    store_count_work(call, items);
    return !restoring->has_answered || error_raise(err, &FULL_ERROR, "it is too large");
}

static bool end_value(void *context, struct mailraft_error *err)
{
    struct restoring *restoring = context;
    tree_flush(&restoring->list);
    return restoring->collection == NULL || !collection_is_empty(restoring->collection) ||
           error_raise(err, &DAMAGED_ERROR, "it is an empty collection");
}

static bool refuse_lack(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err)
{
    (void)context, (void)key;
    return error_raise(err, &SERVER_ERROR, "mailraft cannot hold %s", what);
}

/* ---- RESTORE: the command ---- */

static bool read_options(struct restoring *restoring)
{
    struct store_call *call = restoring->call;
    int64_t idle = -1, frequency = -1; /* both are only checked, because the uses of a key are no data here */
    for (size_t i = 3; i < call->count; i++) {
        struct text word = call->arguments[i];
        bool has_value = i + 1 < call->count;
        if (store_is_option(word, "REPLACE")) {
            restoring->replaces = true;
        } else if (store_is_option(word, "ABSTTL")) {
            restoring->is_date = true;
        } else if (store_is_option(word, "IDLETIME") && has_value && frequency < 0) {
            if (!store_read_integer(call, call->arguments[++i], &idle))
                return false;
            if (idle < 0)
                return store_refuse(call, "Invalid IDLETIME value, must be >= 0");
        } else if (store_is_option(word, "FREQ") && has_value && idle < 0) {
            if (!store_read_integer(call, call->arguments[++i], &frequency))
                return false;
            if (frequency < 0 || frequency > UINT8_MAX)
                return store_refuse(call, "Invalid FREQ value, must be >= 0 and <= 255");
        } else {
            return store_refuse(call, "syntax error");
        }
    }
    return true;
}

static bool read_ttl(const struct restoring *restoring, int64_t *expiry_ms)
{
    struct store_call *call = restoring->call;
    int64_t ttl;
    *expiry_ms = KEY_STAYS;
    if (!store_read_integer(call, call->arguments[1], &ttl))
        return false;
    if (ttl < 0)
        return store_refuse(call, "Invalid TTL value, must be >= 0");
    return ttl == 0 ||
           store_read_expiry(call, call->arguments[1], restoring->is_date ? STORE_PXAT : STORE_PX, expiry_ms);
}

static bool build(struct restoring *restoring)
{
    struct store_call *call = restoring->call;
    const struct rdb_sink sink = {restoring, begin_value, take_part, end_value, refuse_lack};
    struct mailraft_error err;
    if (!(call->feature_level >= FEATURE_REDIS_8 ? rdb_is_payload : rdb_is_known_payload)(call->arguments[2]))
        return store_refuse(call, "DUMP payload version or checksum are wrong");
    uint64_t unpacked_max = store_answer_bytes_max(call->limit), unpacked_left = unpacked_max;
    bool good = rdb_read_flawless_payload(call->arguments[2], call->feature_level >= FEATURE_LISTPACKS, &unpacked_left,
                                          &sink, &err);
    store_count_work(call, (unpacked_max - unpacked_left) / UNPACKED_PER_ITEM);
    if (restoring->members.result != NULL)
        (good ? builder_end : builder_abandon)(&restoring->members);
    if (good)
        return true;
    if (!restoring->has_answered && error_is(&err, &FULL_ERROR)) {
        reply_put_error(call->out, "OOM the payload is too large when it is unpacked");
        return store_note_refusal(call, call->answer_began);
    }
    if (!restoring->has_answered)
        store_refuse(call, error_is(&err, &DAMAGED_ERROR) ? "Bad data format" : err.message);
    return false;
}

static void keep(const struct restoring *restoring, int64_t expiry_ms)
{
    struct store_call *call = restoring->call;
    const struct collection *collection = restoring->collection;
    struct text name = call->arguments[0], string = {restoring->string.bytes, restoring->string.size};
    bool expires = expiry_ms != KEY_STAYS;
    size_t bytes = collection == NULL
                       ? keyspace_bytes_of(call->keyspace, name.size, string.size, expires)
                       : keyspace_bytes_of(call->keyspace, name.size, key_value_size_for(collection), expires) +
                             count_of_trees(collection);
    if (!store_may_change(call, (int64_t)bytes - (int64_t)store_present_bytes(call, name)))
        return;
    reply_put_simple(call->out, "OK");
    if (store_is_due(call, expiry_ms) || fields_are_all_gone(collection, databases_now_ms(call->databases))) {
        store_remove(call, name);
        return;
    }
    keyspace_remove(call->keyspace, name); /* so that clients who wait for the key see a new one */
    struct key *key = collection == NULL
                          ? keyspace_put(call->keyspace, name, string, false, call->index)
                          : keyspace_put_collection(call->keyspace, name, collection, false, call->index);
    if (expires)
        keyspace_set_expiry(call->keyspace, key, expiry_ms, call->index);
    store_notify(call, EVENT_GENERIC, "restore", name);
    dump_show_restored(call, name);
}

void store_restore(struct store_call *call)
{
    struct restoring restoring = {.call = call};
    int64_t expiry_ms;
    if (!read_options(&restoring))
        return;
    if (!restoring.replaces && keyspace_find(call->keyspace, call->arguments[0]) != NULL)
        reply_put_error(call->out, "BUSYKEY Target key name already exists.");
    else if (read_ttl(&restoring, &expiry_ms) && build(&restoring))
        keep(&restoring, expiry_ms);
    buffer_fini(&restoring.string);
}

void dump_show_restored(const struct store_call *call, struct text name)
{
    const struct key *key =
        call->news != NULL && call->news->restores != NULL ? keyspace_peek(call->keyspace, name) : NULL;
    const struct rdb_key shown = {.database = keyspace_number(call->keyspace), .expiry_ms = RDB_STAYS};
    if (key != NULL)
        dump_show(call->databases, key, shown, 0, call->news->restores, &(struct mailraft_error){0});
}
