#include "store/types/xstream.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "store/feature.h"

enum { HEAD_ORDER, GROUPS_ORDER };
enum group_part { CONSUMERS, CONSUMER_NAMES, PENDING, PENDING_BY_CONSUMER, GROUP_PART_COUNT };

static_assert(QUIET_ORDER > GROUPS_ORDER && QUIET_ORDER < GROUP_PART_COUNT, "no other item has that order");

/* The order and name of an item, if the name consists of numbers. */
struct xplace {
    uint64_t order;
    size_t count;
    uint64_t numbers[3]; /* big-endian */
};

static const struct text NO_TEXT;

/* ---- Ids ---- */

static bool parse_half(const char *digits, uint64_t *number)
{
    char *end;
    errno = 0;
    *number = strtoull(digits, &end, 10);
    return errno == 0 && end != digits && *end == '\0' && *digits != '-';
}

bool xid_parse(struct text text, uint64_t default_sequence, xid *id)
{
    char copy[128], *rest = copy;
    uint64_t ms, sequence = default_sequence;
    if (text.size == 0 || text.size >= sizeof copy)
        return false;
    memcpy(copy, text.bytes, text.size);
    copy[text.size] = '\0';
    if (!parse_half(strsep(&rest, "-"), &ms) || (rest != NULL && !parse_half(rest, &sequence)))
        return false;
    *id = xid_of(ms, sequence);
    return true;
}

static bool read_id(struct store_call *call, struct text text, uint64_t default_sequence, xid *id)
{
    return xid_parse(text, default_sequence, id) ||
           store_refuse(call, "Invalid stream ID specified as stream command argument");
}

bool xid_read(struct store_call *call, struct text text, xid *id)
{
    return read_id(call, text, 0, id);
}

bool xid_read_bound(struct store_call *call, struct text text, bool is_end, xid *id)
{
    uint64_t sequence = is_end ? UINT64_MAX : 0;
    *id = store_is_option(text, "+") ? XID_MAX : 0;
    if (text.size == 0 || text.bytes[0] != '(')
        return *id == XID_MAX || store_is_option(text, "-") || read_id(call, text, sequence, id);
    if (!read_id(call, (struct text){text.bytes + 1, text.size - 1}, sequence, id))
        return false;
    if (*id == (is_end ? 0 : XID_MAX))
        return store_refuse(call, is_end ? "invalid end ID for the interval" : "invalid start ID for the interval");
    *id = is_end ? *id - 1 : *id + 1;
    return true;
}

/* Writes a number's digits in front of `end`, and returns where they begin. This is much faster than snprintf(3). */
static char *write_before(char *end, uint64_t number)
{
    do {
        *--end = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return end;
}

struct text xid_write(char text[XID_TEXT_MAX], xid id)
{
    char *end = text + XID_TEXT_MAX, *dash = write_before(end, (uint64_t)id) - 1,
         *begin = write_before(dash, xid_ms(id));
    *dash = '-';
    return (struct text){(const uint8_t *)begin, (size_t)(end - begin)};
}

void xid_put(struct store_call *call, xid id)
{
    char text[XID_TEXT_MAX];
    if (xreply_is_wanted(call))
        store_put_bulk(call, xid_write(text, id));
}

/* ---- Items ---- */

static struct text name_of(const struct xplace *place)
{
    return (struct text){(const uint8_t *)place->numbers, place->count * sizeof *place->numbers};
}

static uint64_t number_in_name(struct item item, size_t i)
{
    return __builtin_bswap64(text_u64(item.name, i));
}

static xid id_in_value(struct text value, size_t i)
{
    return xid_of(text_u64(value, i), text_u64(value, i + 1));
}

struct ranks ranks_limit(struct ranks ranks, int64_t most)
{
    return (struct ranks){ranks.first, most > 0 && (size_t)most < ranks.count ? (size_t)most : ranks.count};
}

static struct ranks ranks_between(const struct tree *tree, struct xplace first, struct xplace last)
{
    size_t begin, end;
    tree_seek(tree, first.order, name_of(&first), &begin);
    if (tree_seek(tree, last.order, name_of(&last), &end))
        end++;
    return (struct ranks){begin, end > begin ? end - begin : 0};
}

static struct ranks ranks_of_orders(const struct xstream *stream, uint64_t first, uint64_t count)
{
    size_t begin, end;
    tree_seek(&stream->data->side, first, NO_TEXT, &begin);
    tree_seek(&stream->data->side, first + count, NO_TEXT, &end);
    return (struct ranks){begin, end > begin ? end - begin : 0};
}

/* Returns the value of an item. An absent one is empty, so all its numbers are 0. */
static struct text side_get(const struct xstream *stream, uint64_t order, struct text name)
{
    return tree_get(&stream->data->side, order, name);
}

static void side_put(struct xstream *stream, uint64_t order, struct text name, struct text value)
{
    tree_put(stream->data->forest, &stream->data->side, (struct item){order, name, value});
    stream->changed = true;
}

static void side_remove(struct xstream *stream, uint64_t order, struct text name)
{
    tree_remove(stream->data->forest, &stream->data->side, order, name);
    stream->changed = true;
}

/* ---- Streams ---- */

struct xstream xstream_of(struct collection *data)
{
    struct text head = tree_get(&data->side, HEAD_ORDER, NO_TEXT);
    return (struct xstream){.data = data,
                            .last_id = id_in_value(head, 0),
                            .deleted_id_max = id_in_value(head, 2),
                            .added = text_u64(head, 4),
                            .last_number = text_u64(head, 5),
                            .exists = !collection_is_empty(data)};
}

bool xstream_open(struct xstream *stream, struct store_call *call, struct text key)
{
    struct collection *data = store_open(call, key, TYPE_STREAM);
    *stream = data != NULL ? xstream_of(data) : (struct xstream){.data = NULL};
    stream->call = call;
    stream->key = key;
    return data != NULL;
}

void xstream_write_head(struct xstream *stream)
{
    xid last = stream->last_id, gone = stream->deleted_id_max;
    uint64_t head[] = {xid_ms(last), (uint64_t)last, xid_ms(gone), (uint64_t)gone, stream->added, stream->last_number};
    side_put(stream, HEAD_ORDER, NO_TEXT, text_from_u64s(head, 6));
}

static uint64_t new_number(struct xstream *stream)
{
    stream->last_number++;
    xstream_write_head(stream);
    return stream->last_number;
}

void xstream_keep(const struct xstream *stream, const char *event)
{
    if (stream->changed)
        store_keep(stream->call, stream->key, stream->data, stream->has_new_consumer ? "xgroup-createconsumer" : event);
}

bool xstream_save(const struct xstream *stream, const char *event)
{
    if (!store_may_change(stream->call, store_growth(stream->call, stream->key, stream->data)))
        return false;
    xstream_keep(stream, event);
    return true;
}

void xstream_wake(const struct xstream *stream)
{
    store_wake(stream->call->ready, keyspace_number(stream->call->keyspace), stream->key, TYPE_STREAM);
}

uint64_t xstream_now_ms(const struct xstream *stream)
{
    uint64_t now_us = (uint64_t)stream->call->time_us + (uint64_t)stream->call->wall_offset_us;
    return now_us <= INT64_MAX ? now_us / 1000 : 0;
}

int64_t xstream_ms_since(const struct xstream *stream, uint64_t then_ms)
{
    uint64_t now_ms = xstream_now_ms(stream);
    return now_ms > then_ms ? (int64_t)(now_ms - then_ms) : 0;
}

/* ---- Entries ---- */

void xstream_add(struct xstream *stream, xid id, const struct text *fields, size_t count)
{
    xentry_add(stream->data, id, fields, count);
    stream->last_id = id;
    stream->added++;
    xstream_write_head(stream);
}

void xstream_remove(struct xstream *stream, struct ranks entries)
{
    if (entries.count == 0)
        return;
    xentry_remove(stream->data, entries.first, entries.count);
    stream->changed = true;
}

struct ranks xstream_entries(const struct xstream *stream, xid first, xid last)
{
    size_t begin, end;
    xentry_seek(stream->data, first, &begin);
    if (xentry_seek(stream->data, last, &end))
        end++;
    return (struct ranks){begin, end > begin ? end - begin : 0};
}

xid xstream_id_at(const struct xstream *stream, size_t rank)
{
    return xentry_id(tree_at(&stream->data->items, rank));
}

/* ---- Groups ---- */

static uint64_t order_of(const struct xgroup *group, enum group_part part)
{
    return group->number * GROUP_PART_COUNT + part;
}

static struct xgroup group_of(struct xstream *stream, struct text name, struct text value)
{
    return (struct xgroup){stream, name, id_in_value(value, 0), text_u64(value, 2), text_u64(value, 3)};
}

struct ranks xstream_groups(const struct xstream *stream)
{
    return ranks_of_orders(stream, GROUPS_ORDER, 1);
}

struct xgroup xgroup_at(struct xstream *stream, size_t rank)
{
    struct item item = tree_at(&stream->data->side, rank);
    return group_of(stream, item.name, item.value);
}

struct xgroup xgroup_find(struct xstream *stream, struct text name)
{
    return group_of(stream, name, side_get(stream, GROUPS_ORDER, name));
}

void xgroup_write(struct xgroup *group)
{
    if (group->number == 0)
        group->number = new_number(group->stream);
    uint64_t value[] = {xid_ms(group->last_id), (uint64_t)group->last_id, group->read, group->number};
    side_put(group->stream, GROUPS_ORDER, group->name, text_from_u64s(value, 4));
}

void xgroup_remove(const struct xgroup *group)
{
    struct ranks parts = ranks_of_orders(group->stream, order_of(group, CONSUMERS), GROUP_PART_COUNT);
    tree_splice(group->stream->data->forest, &group->stream->data->side, parts.first, parts.count, NULL);
    side_remove(group->stream, GROUPS_ORDER, group->name);
}

/* Returns whether a group's counts allow for entries that were deleted or trimmed before it read them, as in Redis 8.
 * Lower levels count as Redis 7.0 does. */
static bool heeds_unread(const struct xstream *stream)
{
    return stream->call->feature_level >= FEATURE_REDIS_8;
}

/* Returns whether XDEL has left a gap behind the first entry, at this id or later. */
static bool has_gap_from(const struct xstream *stream, xid id)
{
    return stream->deleted_id_max >= id && collection_count(stream->data) > 0 &&
           stream->deleted_id_max >= xstream_id_at(stream, 0);
}

/* Returns how many entries were ever added up to an id. Like Redis, we know this only at both ends of the stream. */
static uint64_t added_up_to(const struct xstream *stream, xid id)
{
    size_t length = collection_count(stream->data);
    xid first = xstream_id_at(stream, 0);
    if (id == stream->last_id || (id < stream->last_id && length == 0))
        return stream->added;
    if (heeds_unread(stream) && id != 0 && id < stream->deleted_id_max)
        return XSTREAM_UNKNOWN;
    return id > first || has_gap_from(stream, 0) ? XSTREAM_UNKNOWN : stream->added - length + (id == first);
}

void xgroup_advance(struct xgroup *group, xid id)
{
    bool counts_on = group->read != XSTREAM_UNKNOWN && !has_gap_from(group->stream, id);
    if (heeds_unread(group->stream))
        counts_on &= group->last_id >= xstream_id_at(group->stream, 0) && !has_gap_from(group->stream, group->last_id);
    group->read = counts_on ? group->read + 1 : added_up_to(group->stream, id);
    group->last_id = id;
}

/* The lag is unknown when it is in Redis. Otherwise the entries are counted, because `read` may be any number that a
 * client has set. */
uint64_t xgroup_lag(const struct xgroup *group)
{
    bool is_counted = group->read != XSTREAM_UNKNOWN && !has_gap_from(group->stream, group->last_id);
    if (heeds_unread(group->stream))
        is_counted |= collection_count(group->stream->data) == 0 ||
                      (group->last_id < xstream_id_at(group->stream, 0) && !has_gap_from(group->stream, 0));
    if (group->stream->added > 0 && !is_counted && added_up_to(group->stream, group->last_id) == XSTREAM_UNKNOWN)
        return XSTREAM_UNKNOWN;
    return group->last_id < XID_MAX ? xstream_entries(group->stream, group->last_id + 1, XID_MAX).count : 0;
}

bool xgroup_check(const struct xgroup *group)
{
    struct store_call *call = group->stream->call;
    if (group->number != 0)
        return true;
    if ((call->variant & AS_SUBCOMMAND) != 0) /* of XGROUP or XINFO */
        reply_put_error(call->out, "NOGROUP No such consumer group '%.*s' for key name '%.*s'", QUOTED(group->name),
                        QUOTED(group->stream->key));
    else
        reply_put_error(call->out, "NOGROUP No such key '%.*s' or consumer group '%.*s'%s", QUOTED(group->stream->key),
                        QUOTED(group->name), call->op == STORE_XREADGROUP ? " in XREADGROUP with GROUP option" : "");
    return false;
}

/* ---- Consumers ---- */

static struct xplace name_place(const struct xgroup *group, uint64_t consumer)
{
    return (struct xplace){order_of(group, CONSUMER_NAMES), 1, {htobe64(consumer)}};
}

struct ranks xgroup_consumers(const struct xgroup *group)
{
    return ranks_of_orders(group->stream, order_of(group, CONSUMERS), 1);
}

static struct xconsumer consumer_of(struct text name, struct text value)
{
    uint64_t active_ms = value.size == 0 ? XCONSUMER_NEVER : text_u64(value, value.size > 2 * sizeof(uint64_t) ? 2 : 0);
    return (struct xconsumer){name, text_u64(value, 0), active_ms, text_u64(value, 1)};
}

struct xconsumer xconsumer_at(const struct xgroup *group, size_t rank)
{
    struct item item = tree_at(&group->stream->data->side, rank);
    return consumer_of(item.name, item.value);
}

uint64_t xconsumer_find(const struct xgroup *group, struct text name)
{
    return text_u64(side_get(group->stream, order_of(group, CONSUMERS), name), 1);
}

uint64_t xconsumer_see(const struct xgroup *group, struct text name, bool is_active)
{
    uint64_t now_ms = xstream_now_ms(group->stream);
    if (is_active)
        return xconsumer_write(group, name, now_ms, now_ms);
    struct xconsumer known = consumer_of(name, side_get(group->stream, order_of(group, CONSUMERS), name));
    return xconsumer_write(group, name, now_ms, known.active_ms);
}

uint64_t xconsumer_write(const struct xgroup *group, struct text name, uint64_t seen_ms, uint64_t active_ms)
{
    uint64_t consumer = xconsumer_find(group, name);
    if (consumer == 0) {
        consumer = new_number(group->stream);
        struct xplace place = name_place(group, consumer);
        side_put(group->stream, place.order, name_of(&place), name);
        group->stream->has_new_consumer = true;
    }
    uint64_t value[] = {seen_ms, consumer, active_ms};
    bool is_long = active_ms != seen_ms && group->stream->call->feature_level >= FEATURE_ACTIVITY;
    side_put(group->stream, order_of(group, CONSUMERS), name, text_from_u64s(value, is_long ? 3 : 2));
    return consumer;
}

void xconsumer_note_attempt(const struct store_call *call, struct text key, struct text group_name, struct text name)
{
    if (call->feature_level < FEATURE_ACTIVITY)
        return;
    struct store_call own = *call;
    struct collection data = databases_collection(call->databases, TYPE_STREAM, keyspace_peek(call->keyspace, key));
    struct xstream stream = xstream_of(&data);
    stream.call = &own;
    stream.key = key;
    own.opened = NULL;
    struct xgroup group = xgroup_find(&stream, group_name);
    xconsumer_see(&group, name, false);
    bool is_quiet = call->is_alone && !stream.has_new_consumer;
    if (is_quiet)
        keyspace_mark_quiet(call->keyspace, key, &data, call->index);
    if (stream.has_new_consumer) { /* the reserve is for consumers that empty the stream */
        own.is_spared = false;
        own.reserve_quarters = 0;
    }
    bool has_room = store_has_room(&own, store_growth(call, key, &data));
    if (has_room && is_quiet)
        keyspace_put_quietly(call->keyspace, key, &data, call->index);
    else if (has_room)
        xstream_keep(&stream, NULL);
    collection_clear(&data);
}

struct text xconsumer_name(const struct xgroup *group, uint64_t consumer)
{
    struct xplace place = name_place(group, consumer);
    return side_get(group->stream, place.order, name_of(&place));
}

/* ---- Pending entries ---- */

static struct xplace pending_place(const struct xgroup *group, uint64_t consumer, xid id)
{
    uint64_t ms = htobe64(xid_ms(id)), sequence = htobe64((uint64_t)id);
    if (consumer == 0)
        return (struct xplace){order_of(group, PENDING), 2, {ms, sequence}};
    return (struct xplace){order_of(group, PENDING_BY_CONSUMER), 3, {htobe64(consumer), ms, sequence}};
}

static void put_pending(const struct xgroup *group, uint64_t consumer, xid id, struct text value)
{
    struct xplace place = pending_place(group, consumer, id);
    side_put(group->stream, place.order, name_of(&place), value);
}

static void remove_pending(const struct xgroup *group, uint64_t consumer, xid id)
{
    struct xplace place = pending_place(group, consumer, id);
    side_remove(group->stream, place.order, name_of(&place));
}

struct ranks xgroup_pending(const struct xgroup *group, uint64_t consumer, xid first, xid last)
{
    return ranks_between(&group->stream->data->side, pending_place(group, consumer, first),
                         pending_place(group, consumer, last));
}

static struct xpending pending_of(xid id, struct text value)
{
    return (struct xpending){id, text_u64(value, 0), text_u64(value, 1), text_u64(value, 2)};
}

/* Returns the id in either of the two items of a pending entry. */
static xid pending_id(const struct xgroup *group, struct item item)
{
    size_t at = item.order == order_of(group, PENDING) ? 0 : 1;
    return xid_of(number_in_name(item, at), number_in_name(item, at + 1));
}

struct xpending xpending_at(const struct xgroup *group, size_t rank)
{
    return xpending_find(group, pending_id(group, tree_at(&group->stream->data->side, rank)));
}

struct xpending_reader xpending_reader_of(const struct xgroup *group)
{
    const struct tree *side = &group->stream->data->side;
    return (struct xpending_reader){group, .listed.tree = side, .found.tree = side};
}

/* The item of a consumer has only the id. A consumer often takes several entries at once, so the item with the values
 * may follow the one that was found last. That saves a search. */
struct xpending xpending_read(struct xpending_reader *reader, size_t rank)
{
    const struct xgroup *group = reader->group;
    struct item item = tree_read(&reader->listed, rank);
    xid id = pending_id(group, item);
    if (item.order == order_of(group, PENDING))
        return pending_of(id, item.value);
    struct xplace place = pending_place(group, 0, id);
    item = tree_read(&reader->found, ++reader->found_rank);
    if ((item.order != place.order || pending_id(group, item) != id) &&
        !tree_seek(reader->found.tree, place.order, name_of(&place), &reader->found_rank))
        return pending_of(id, NO_TEXT);
    return pending_of(id, tree_read(&reader->found, reader->found_rank).value);
}

struct xpending xpending_find(const struct xgroup *group, xid id)
{
    struct xplace place = pending_place(group, 0, id);
    return pending_of(id, side_get(group->stream, place.order, name_of(&place)));
}

void xpending_write(const struct xgroup *group, struct xpending pending)
{
    uint64_t former = xpending_find(group, pending.id).consumer;
    uint64_t value[] = {pending.delivered_ms, pending.deliveries, pending.consumer};
    put_pending(group, 0, pending.id, text_from_u64s(value, 3));
    if (former == pending.consumer)
        return;
    if (former != 0)
        remove_pending(group, former, pending.id);
    put_pending(group, pending.consumer, pending.id, NO_TEXT);
}

bool xpending_remove(const struct xgroup *group, xid id)
{
    uint64_t consumer = xpending_find(group, id).consumer;
    if (consumer == 0)
        return false;
    remove_pending(group, consumer, id);
    remove_pending(group, 0, id);
    return true;
}

size_t xstream_count_read_by_all(struct xstream *stream)
{
    struct ranks groups = xstream_groups(stream);
    struct tree_reader reader = {.tree = &stream->data->side};
    xid first = xstream_id_at(stream, 0), last = XID_MAX;
    store_count_work(stream->call, groups.count);
    for (size_t i = 0; i < groups.count && last >= first; i++)
        last = MIN(last, id_in_value(tree_read(&reader, groups.first + i).value, 0));
    return xstream_entries(stream, 0, last).count;
}

struct xreferrers xstream_referrers(struct xstream *stream, enum xreferences references, xid last)
{
    struct xreferrers referrers = {.references = references};
    struct ranks groups = xstream_groups(stream);
    if (references == XREFS_KEEP || groups.count == 0)
        return referrers;
    store_count_work(stream->call, 2 * groups.count);
    if (last == 0) /* no entry has this id */
        return referrers;
    struct tree_reader reader = {.tree = &stream->data->side};
    referrers.groups = memory_resize(NULL, groups.count * sizeof *referrers.groups);
    for (size_t i = 0; i < groups.count; i++) {
        struct item item = tree_read(&reader, groups.first + i);
        struct xgroup group = group_of(stream, item.name, item.value);
        if ((references == XREFS_ACKED && group.last_id < last) || xgroup_pending(&group, 0, 0, last).count > 0)
            referrers.groups[referrers.count++] = group;
    }
    return referrers;
}

bool xreferrers_release(const struct xreferrers *referrers, xid id)
{
    for (size_t i = 0; i < referrers->count; i++) {
        const struct xgroup *group = &referrers->groups[i];
        store_count_work(group->stream->call, 1);
        if (referrers->references == XREFS_ACKED && (group->last_id < id || xpending_find(group, id).consumer != 0))
            return false;
        if (referrers->references == XREFS_DELETE && xpending_remove(group, id))
            store_count_work(group->stream->call, XPENDING_WORK);
    }
    return true;
}

static bool is_pending_for(const void *consumer, const struct item *item)
{
    return pending_of(0, item->value).consumer == *(const uint64_t *)consumer;
}

static void remove_all_pending(const struct xgroup *group, uint64_t consumer)
{
    struct collection *data = group->stream->data;
    struct ranks own = xgroup_pending(group, consumer, 0, XID_MAX);
    if (own.count == 0)
        return;
    struct ranks all =
        xgroup_pending(group, 0, xpending_at(group, own.first).id, xpending_at(group, own.first + own.count - 1).id);
    if (own.count > all.count / TREE_FILTER_SHARE)
        tree_remove_if(data->forest, &data->side, all.first, all.count, is_pending_for, &consumer);
    else
        for (size_t i = 0; i < own.count; i++) /* each removal moves the next item to this rank */
            remove_pending(group, 0, pending_id(group, tree_at(&data->side, own.first)));
    tree_splice(data->forest, &data->side, own.first - own.count, own.count, NULL);
}

void xconsumer_remove(const struct xgroup *group, struct text name)
{
    uint64_t consumer = xconsumer_find(group, name);
    remove_all_pending(group, consumer);
    struct xplace place = name_place(group, consumer);
    side_remove(group->stream, place.order, name_of(&place));
    side_remove(group->stream, order_of(group, CONSUMERS), name);
}

/* ---- Answers ---- */

bool xreply_is_wanted(const struct store_call *call)
{
    return call->awaited && !call->too_large;
}

static void put_entry(struct store_call *call, xid id, struct xfields fields)
{
    struct text field;
    if (!store_may_put(call, xfields_bytes(fields)))
        return;
    size_t count = xfields_count(fields);
    if (call->is_read) /* a write's work must not depend on whether this node answers it */
        store_count_work(call, count / 2);
    reply_put_array(call->out, 2);
    xid_put(call, id);
    if (count == 0)
        reply_put_null_array(call->out, call->resp3);
    else
        reply_put_array(call->out, count);
    while (xfields_take(&fields, &field))
        store_put_bulk(call, field);
}

static struct xfields fields_of(const struct xstream *stream, xid id)
{
    size_t rank;
    if (!xentry_seek(stream->data, id, &rank))
        return (struct xfields){.taken = 0};
    return xentry_fields(&(struct xentry_reader){.stream = stream->data}, tree_at(&stream->data->items, rank));
}

void xreply_put_entry(const struct xstream *stream, xid id)
{
    if (xreply_is_wanted(stream->call))
        put_entry(stream->call, id, fields_of(stream, id));
}

void xreply_put_entries(const struct xstream *stream, struct ranks entries, bool reversed)
{
    struct tree_reader reader = {.tree = &stream->data->items};
    struct xentry_reader shapes = {.stream = stream->data};
    reply_put_array(stream->call->out, entries.count);
    for (size_t i = 0; i < entries.count && xreply_is_wanted(stream->call); i++) {
        struct item entry = tree_read(&reader, entries.first + (reversed ? entries.count - 1 - i : i));
        put_entry(stream->call, xentry_id(entry), xentry_fields(&shapes, entry));
    }
}

bool xreply_may_list(const struct xstream *stream, const struct mailraft_buffer *ids, bool just_ids)
{
    bool fits = store_may_take_bytes(stream->call, stream->key.size);
    for (size_t at = 0; fits && at < ids->size; at += sizeof(xid)) {
        xid id;
        memcpy(&id, ids->bytes + at, sizeof id);
        fits = store_may_take_bytes(stream->call, just_ids ? 0 : xfields_bytes(fields_of(stream, id)));
    }
    return fits;
}

void xreply_put_listed(const struct xstream *stream, const struct mailraft_buffer *ids, bool just_ids)
{
    reply_put_array(stream->call->out, ids->size / sizeof(xid));
    for (size_t at = 0; at < ids->size; at += sizeof(xid)) {
        xid id;
        memcpy(&id, ids->bytes + at, sizeof id);
        if (just_ids)
            xid_put(stream->call, id);
        else
            xreply_put_entry(stream, id);
    }
}
