/* streams.c - operations that add, remove and read the entries of streams (xstream.h): XADD, XREAD and their like. */
#include <string.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "store/feature.h"
#include "store/types/xstream.h"

/* These belong to the feature level. The first four are Redis's defaults. */
#define BATCH_ENTRIES_MAX 100 /* trimming with "~" removes whole batches */
#define BATCH_BYTES       4096
#define TRIM_LIMIT        10000
#define WOKEN_COUNT       1000 /* entries for a reader that has waited, and has given no COUNT */
#define PENDING_BYTES     83   /* of both items of a pending entry */
#define SOURCES_MAX       100000
#define ROUGH_WORK        (WORK_MAX / 10) /* after this, "~" leaves the rest to the next command */

/* ---- Adding and trimming ---- */

struct reference_option {
    bool is_given;
    enum xreferences value;
};

struct trimming {
    enum { BY_NOTHING, BY_LENGTH, BY_ID } by;
    int64_t length_max, limit; /* limit -1: not given; 0: none */
    xid id_min;
    bool roughly;
    struct reference_option references;
};

struct adding {
    struct trimming trimming;
    size_t at; /* the next argument to read */
    xid id;
    bool picks_time, picks_sequence, needs_stream;
};

static bool read_natural(struct store_call *call, struct text argument, const char *error, int64_t *number)
{
    return store_read_integer(call, argument, number) && (*number >= 0 || store_refuse(call, error));
}

/* Returns whether a word is the first KEEPREF, DELREF or ACKED of its command, and takes it. */
static bool take_references(const struct store_call *call, struct text word, struct reference_option *option)
{
    static const char *const WORDS[] = {[XREFS_KEEP] = "KEEPREF", [XREFS_DELETE] = "DELREF", [XREFS_ACKED] = "ACKED"};
    if (option->is_given || call->feature_level < FEATURE_REDIS_8)
        return false;
    for (enum xreferences each = XREFS_KEEP; each <= XREFS_ACKED; each++)
        if (store_is_option(word, WORDS[each]))
            *option = (struct reference_option){true, each};
    return option->is_given;
}

/* Reads MAXLEN or MINID and what follows. Leaves *at at the last word. */
static bool read_threshold(struct store_call *call, size_t *at, struct trimming *trimming)
{
    const struct text *words = &call->arguments[*at];
    if (trimming->by != BY_NOTHING)
        return store_refuse(call, "syntax error, MAXLEN and MINID options at the same time are not compatible");
    trimming->by = store_is_option(words[0], "MAXLEN") ? BY_LENGTH : BY_ID;
    trimming->roughly = store_is_option(words[1], "~");
    *at += *at + 2 < call->count && (trimming->roughly || store_is_option(words[1], "=")) ? 2 : 1;
    if (trimming->by == BY_ID)
        return xid_read(call, call->arguments[*at], &trimming->id_min);
    return read_natural(call, call->arguments[*at], "The MAXLEN argument must be >= 0.", &trimming->length_max);
}

static bool check_trimming(struct store_call *call, const struct trimming *trimming)
{
    if (trimming->by == BY_NOTHING && trimming->limit > 0)
        return store_refuse(call, "syntax error, LIMIT cannot be used without specifying a trimming strategy");
    if (trimming->by == BY_NOTHING && call->op == STORE_XTRIM)
        return store_refuse(call, "syntax error, XTRIM must be called with a trimming strategy");
    return trimming->limit < 0 || trimming->roughly ||
           store_refuse(call, "syntax error, LIMIT cannot be used without the special ~ option");
}

static bool read_new_id(struct store_call *call, struct adding *adding)
{
    struct text id = call->arguments[adding->at++];
    adding->picks_time = store_is_option(id, "*");
    adding->picks_sequence =
        id.size > 2 && id.bytes[id.size - 1] == '*' && memchr(id.bytes, '-', id.size) == &id.bytes[id.size - 2];
    id.size -= adding->picks_sequence ? 2 : 0;
    return adding->picks_time || xid_read(call, id, &adding->id);
}

/* Reads the arguments of XTRIM, or those of XADD before its fields. */
static bool read_adding(struct store_call *call, struct adding *adding)
{
    struct trimming *trimming = &adding->trimming;
    bool valid = true;
    for (*adding = (struct adding){.trimming.limit = -1, .at = 1}; valid && adding->at < call->count; adding->at++) {
        struct text word = call->arguments[adding->at];
        bool has_value = adding->at + 1 < call->count;
        if (take_references(call, word, &trimming->references))
            continue;
        if (has_value && (store_is_option(word, "MAXLEN") || store_is_option(word, "MINID")))
            valid = read_threshold(call, &adding->at, trimming);
        else if (has_value && store_is_option(word, "LIMIT"))
            valid =
                read_natural(call, call->arguments[++adding->at], "The LIMIT argument must be >= 0.", &trimming->limit);
        else if (call->op == STORE_XTRIM)
            valid = store_refuse(call, "syntax error");
        else if (store_is_option(word, "NOMKSTREAM"))
            adding->needs_stream = true;
        else
            return read_new_id(call, adding) && check_trimming(call, trimming);
    }
    return valid && check_trimming(call, trimming);
}

/* Rounds a number of entries down to whole batches, unless it covers the whole stream. A batch is about as large as a
 * node of Redis's radix tree. Its length follows from the average size of the entries, because the tree's own leaves
 * differ between nodes. */
static size_t round_down(const struct tally *entries, size_t count)
{
    if (count == entries->count)
        return count;
    size_t batch = 1 + BATCH_BYTES * entries->count / entries->bytes;
    return count - count % (batch < BATCH_ENTRIES_MAX ? batch : BATCH_ENTRIES_MAX);
}

/* Looks at the first `reach` entries, and removes up to `most` of them. Neighbours are removed together. */
static bool remove_released(struct xstream *stream, const struct trimming *trimming, size_t reach, size_t most)
{
    struct store_call *call = stream->call;
    struct xreferrers referrers =
        xstream_referrers(stream, trimming->references.value, reach > 0 ? xstream_id_at(stream, reach - 1) : 0);
    struct ranks run = {0, referrers.count == 0 ? MIN(reach, most) : 0};
    uint64_t enough = trimming->roughly ? call->worked + ROUGH_WORK : UINT64_MAX;
    bool good = store_may_work(call, 1);
    for (; good && referrers.count > 0 && reach > 0 && most > 0 && call->worked < enough; reach--) {
        if (xreferrers_release(&referrers, xstream_id_at(stream, run.first + run.count))) {
            run.count++;
            most--;
        } else {
            xstream_remove(stream, run);
            run = (struct ranks){run.first + 1, 0};
        }
        good = store_may_work(call, 1);
    }
    xstream_remove(stream, run);
    memory_free(referrers.groups);
    return good;
}

/* As in Redis, trimming does not change the highest deleted id, even if it leaves gaps. */
static bool trim(struct xstream *stream, const struct trimming *trimming)
{
    enum xreferences references = trimming->references.value;
    struct ranks old = {0, 0};
    if (trimming->by == BY_ID)
        old.count = xstream_entries(stream, trimming->id_min, XID_MAX).first;
    else if (trimming->by == BY_LENGTH && collection_count(stream->data) > (size_t)trimming->length_max)
        old.count = collection_count(stream->data) - (size_t)trimming->length_max;
    size_t reach = trimming->by == BY_ID ? old.count : collection_count(stream->data);
    if (trimming->roughly) {
        old = ranks_limit(old, trimming->limit < 0 ? TRIM_LIMIT : trimming->limit);
        old.count = round_down(&stream->data->items.tally, old.count);
    }
    if (references == XREFS_KEEP || old.count == 0 || xstream_groups(stream).count == 0) {
        xstream_remove(stream, old);
        return true;
    }
    size_t read = references == XREFS_ACKED ? xstream_count_read_by_all(stream) : old.count;
    return remove_released(stream, trimming, MIN(reach, read), old.count);
}

static bool check_entry(struct store_call *call, const struct adding *adding)
{
    if (adding->at == call->count || (call->count - adding->at) % 2 != 0) {
        store_put_count_error(call, call->name);
        return false;
    }
    return adding->id > 0 || adding->picks_time || adding->picks_sequence ||
           store_refuse(call, "The ID specified in XADD must be greater than 0-0");
}

static bool pick_id(const struct xstream *stream, struct adding *adding)
{
    if (stream->last_id == XID_MAX)
        return store_refuse(stream->call, "The stream has exhausted the last possible ID, unable to add more items");
    xid next = stream->last_id + 1, now = xid_of(xstream_now_ms(stream), 0);
    if (adding->picks_time)
        adding->id = now > next ? now : next;
    else if (adding->picks_sequence && adding->id >> 64 == next >> 64)
        adding->id = next;
    return adding->id >= next ||
           store_refuse(stream->call, "The ID specified in XADD is equal or smaller than the target stream top item");
}

void store_xadd(struct store_call *call)
{
    struct adding adding;
    struct xstream stream;
    if (!read_adding(call, &adding) || !check_entry(call, &adding) ||
        !xstream_open(&stream, call, call->arguments[0]) || !pick_id(&stream, &adding))
        return;
    if (adding.needs_stream && !stream.exists) {
        reply_put_null(call->out, call->resp3);
        return;
    }
    xstream_add(&stream, adding.id, call->arguments + adding.at, call->count - adding.at);
    size_t length = collection_count(stream.data);
    if (!trim(&stream, &adding.trimming) || !xstream_save(&stream, "xadd"))
        return;
    if (collection_count(stream.data) < length)
        store_notify(call, EVENT_STREAM, "xtrim", stream.key);
    xstream_wake(&stream);
    xid_put(call, adding.id);
}

void store_xtrim(struct store_call *call)
{
    struct adding adding;
    struct xstream stream;
    if (!read_adding(call, &adding) || !xstream_open(&stream, call, call->arguments[0]))
        return;
    size_t length = collection_count(stream.data);
    if (!trim(&stream, &adding.trimming))
        return;
    reply_put_integer(call->out, (int64_t)(length - collection_count(stream.data)));
    xstream_keep(&stream, "xtrim");
}

/* ---- XDEL, XDELEX and XACKDEL ---- */

/* Returns whether the entry was there. The caller writes the head. */
static bool delete_entry(struct xstream *stream, xid id)
{
    struct ranks entry = xstream_entries(stream, id, id);
    xstream_remove(stream, entry);
    if (entry.count > 0 && id > stream->deleted_id_max)
        stream->deleted_id_max = id;
    return entry.count > 0;
}

void store_xdel(struct store_call *call)
{
    struct xstream stream;
    if (!xstream_open(&stream, call, call->arguments[0]))
        return;
    size_t length = collection_count(stream.data);
    for (size_t i = 1; stream.exists && i < call->count; i++) {
        xid id;
        if (!xid_read(call, call->arguments[i], &id))
            return;
        delete_entry(&stream, id);
    }
    if (stream.changed)
        xstream_write_head(&stream);
    xstream_keep(&stream, "xdel");
    reply_put_integer(call->out, (int64_t)(length - collection_count(stream.data)));
}

struct deleting {
    struct reference_option references;
    const struct text *ids;
    int64_t count;
};

static bool read_deleting(struct store_call *call, size_t at, struct deleting *deleting)
{
    for (*deleting = (struct deleting){.ids = NULL}; at < call->count; at++) {
        if (take_references(call, call->arguments[at], &deleting->references))
            continue;
        if (!store_is_option(call->arguments[at], "IDS") || ++at == call->count)
            return store_refuse(call, "syntax error");
        if (!store_read_between(call, call->arguments[at], 1, INT64_MAX, "Number of IDs must be a positive integer",
                                &deleting->count))
            return false;
        if ((size_t)deleting->count >= call->count - at)
            return store_refuse(call, "The `numids` parameter must match the number of arguments");
        deleting->ids = &call->arguments[at + 1];
        at += (size_t)deleting->count;
    }
    return true;
}

enum deletion { DELETION_ABSENT = -1, DELETION_DONE = 1, DELETION_REFERENCED = 2 }; /* as clients see it */

/* Deletes one entry if its references allow that. If `group` is not NULL, that group first acknowledges the entry. */
static enum deletion delete_released(struct xstream *stream, const struct xgroup *group, xid id,
                                     const struct xreferrers *referrers)
{
    if (group != NULL && !xpending_remove(group, id))
        return DELETION_ABSENT;
    if (!xreferrers_release(referrers, id))
        return DELETION_REFERENCED;
    return delete_entry(stream, id) || group != NULL ? DELETION_DONE : DELETION_ABSENT;
}

/* Deletes the ids, and appends the result for each. Like Redis, reads no id if the key or the group is absent. */
static bool delete_all(struct xstream *stream, const struct deleting *deleting, struct mailraft_buffer *results)
{
    struct store_call *call = stream->call;
    struct xgroup named, *group = NULL;
    if (call->op == STORE_XACKDEL) {
        named = xgroup_find(stream, call->arguments[1]);
        group = &named;
    }
    struct xreferrers referrers = xstream_referrers(stream, deleting->references.value, XID_MAX);
    bool exists = group != NULL ? group->number != 0 : stream->exists, good = true;
    reply_put_array(results, (size_t)deleting->count);
    for (int64_t i = 0; good && i < deleting->count; i++) {
        xid id = 0;
        good = !exists || (xid_read(call, deleting->ids[i], &id) && store_may_work(call, 1));
        reply_put_integer(results, exists && good ? delete_released(stream, group, id, &referrers) : DELETION_ABSENT);
    }
    memory_free(referrers.groups);
    return good && store_may_take_bytes(call, results->size);
}

void store_xdelex(struct store_call *call)
{
    struct xstream stream;
    struct deleting deleting;
    if (!xstream_open(&stream, call, call->arguments[0]) ||
        !read_deleting(call, call->op == STORE_XACKDEL ? 2 : 1, &deleting))
        return;
    size_t length = collection_count(stream.data);
    struct mailraft_buffer results = {.bytes = NULL};
    if (delete_all(&stream, &deleting, &results)) {
        bool has_deleted = collection_count(stream.data) < length;
        if (has_deleted)
            xstream_write_head(&stream);
        xstream_keep(&stream, has_deleted ? "xdel" : NULL);
        mailraft_buffer_put(call->out, results.bytes, results.size);
    }
    buffer_fini(&results);
}

/* ---- XSETID ---- */

struct new_head {
    xid last_id, deleted_id_max; /* deleted_id_max 0: not given */
    int64_t added;               /* -1: not given */
};

static bool read_head_option(struct store_call *call, size_t i, struct new_head *head)
{
    if (i + 1 < call->count && store_is_option(call->arguments[i], "ENTRIESADDED"))
        return read_natural(call, call->arguments[i + 1], "entries_added must be positive", &head->added);
    if (i + 1 == call->count || !store_is_option(call->arguments[i], "MAXDELETEDID"))
        return store_refuse(call, "syntax error");
    return xid_read(call, call->arguments[i + 1], &head->deleted_id_max) &&
           (head->last_id >= head->deleted_id_max ||
            store_refuse(call, "The ID specified in XSETID is smaller than the provided max_deleted_entry_id"));
}

static bool check_head(struct store_call *call, const struct xstream *stream, const struct new_head *head)
{
    size_t length = collection_count(stream->data);
    if (!stream->exists)
        return store_refuse(call, "no such key");
    if (head->last_id < stream->deleted_id_max && call->feature_level >= FEATURE_REDIS_7_4)
        return store_refuse(call, "The ID specified in XSETID is smaller than current max_deleted_entry_id");
    if (head->last_id < xstream_id_at(stream, length - 1))
        return store_refuse(call, "The ID specified in XSETID is smaller than the target stream top item");
    return head->added < 0 || (size_t)head->added >= length ||
           store_refuse(call, "The entries_added specified in XSETID is smaller than the target stream length");
}

void store_xsetid(struct store_call *call)
{
    struct new_head head = {.added = -1};
    struct xstream stream;
    bool valid = xid_read(call, call->arguments[1], &head.last_id);
    for (size_t i = 2; valid && i < call->count; i += 2)
        valid = read_head_option(call, i, &head);
    if (!valid || !xstream_open(&stream, call, call->arguments[0]) || !check_head(call, &stream, &head))
        return;
    stream.last_id = head.last_id;
    if (head.deleted_id_max > 0)
        stream.deleted_id_max = head.deleted_id_max;
    if (head.added >= 0)
        stream.added = (uint64_t)head.added;
    xstream_write_head(&stream);
    xstream_keep(&stream, "xsetid");
    reply_put_simple(call->out, "OK");
}

/* ---- Ranges ---- */

static void put_range(struct store_call *call, bool reversed)
{
    struct xstream stream;
    xid first = 0, last = 0;
    int64_t most = INT64_MAX;
    bool valid = xid_read_bound(call, call->arguments[reversed ? 2 : 1], false, &first) &&
                 xid_read_bound(call, call->arguments[reversed ? 1 : 2], true, &last);
    for (size_t i = 3; valid && i < call->count; i += 2)
        valid = i + 1 < call->count && store_is_option(call->arguments[i], "COUNT")
                    ? store_read_integer(call, call->arguments[i + 1], &most)
                    : store_refuse(call, "syntax error");
    if (!valid || !xstream_open(&stream, call, call->arguments[0]) || !store_may_work(call, 0))
        return;
    struct ranks all = xstream_entries(&stream, first, last), entries = ranks_limit(all, most);
    entries.first += reversed ? all.count - entries.count : 0;
    if (stream.exists && most <= 0)
        reply_put_null_array(call->out, call->resp3);
    else
        xreply_put_entries(&stream, entries, reversed);
}

void store_xrange(struct store_call *call)
{
    put_range(call, false);
}

void store_xrevrange(struct store_call *call)
{
    put_range(call, true);
}

/* ---- XREAD and XREADGROUP ----
 *
 * These commands check all their keys first. Then they take entries from copies of the streams. They save and answer
 * only in the end, so that a failure at the last key changes nothing. */

/* One key of the command, with its id. */
struct xsource {
    struct xstream own, *stream; /* if a key is named twice, both point to the first one's stream; NULL: skipped */
    xid after;                   /* in a group, XID_MAX stands for ">" */
    struct ranks taken;          /* new entries */
    bool repeats;                /* the consumer asks for its pending entries instead, ... */
    struct mailraft_buffer ids;  /* ... and gets these */
};

struct xreading {
    struct store_call *call;
    const struct text *names; /* of the group and the consumer; NULL: XREAD */
    const struct text *ready; /* as in struct blocking */
    int64_t most, timeout_ms; /* timeout -1: the command does not wait */
    bool no_ack;
    size_t first_key, key_count;
    struct xsource *sources;
    struct collection *firsts; /* a hash from each key to the index of its first source */
    int64_t growth;
};

/* Reads one option. Leaves *at at its last word. */
static bool read_reading_option(struct xreading *reading, size_t *at)
{
    struct store_call *call = reading->call;
    struct text word = call->arguments[*at];
    if (*at + 1 < call->count && store_is_option(word, "COUNT"))
        return store_read_integer(call, call->arguments[++*at], &reading->most);
    if (*at + 1 < call->count && store_is_option(word, "BLOCK"))
        return store_read_between(call, call->arguments[++*at], INT64_MIN, INT64_MAX,
                                  "timeout is not an integer or out of range", &reading->timeout_ms) &&
               (reading->timeout_ms >= 0 || store_refuse(call, "timeout is negative"));
    if (*at + 2 < call->count && store_is_option(word, "GROUP")) {
        reading->names = &call->arguments[*at + 1];
        *at += 2;
    } else if (store_is_option(word, "NOACK")) {
        reading->no_ack = true;
    } else {
        return store_refuse(call, "syntax error");
    }
    if (call->op == STORE_XREAD)
        reply_put_error(call->out, "ERR The %s option is only supported by XREADGROUP. You called XREAD instead.",
                        reading->no_ack ? "NOACK" : "GROUP");
    return call->op != STORE_XREAD;
}

static bool refuse_unbalanced(struct store_call *call)
{
    bool is_new = call->feature_level >= FEATURE_CHECKS_7_4, has_group = is_new && call->op != STORE_XREAD;
    reply_put_error(call->out,
                    "ERR Unbalanced %s list of streams: for each stream key an ID or '%c' must be specified.",
                    has_group ? "'xreadgroup'"
                    : is_new  ? "'xread'"
                              : "XREAD",
                    has_group ? '>' : '$');
    return false;
}

static bool read_reading(struct xreading *reading)
{
    struct store_call *call = reading->call;
    size_t at = 0;
    for (; at < call->count && !store_is_option(call->arguments[at], "STREAMS"); at++)
        if (!read_reading_option(reading, &at))
            return false;
    if (++at >= call->count)
        return store_refuse(call, "syntax error");
    if ((call->count - at) % 2 != 0)
        return refuse_unbalanced(call);
    reading->first_key = at;
    reading->key_count = (call->count - at) / 2;
    if (reading->key_count > SOURCES_MAX)
        return store_refuse(call, "the command has too many keys");
    if (reading->ready != NULL && reading->most <= 0)
        reading->most = WOKEN_COUNT;
    return call->op == STORE_XREAD || reading->names != NULL ||
           store_refuse(call, "Missing GROUP option for XREADGROUP");
}

static bool refuse_in_group(struct store_call *call, char id)
{
    reply_put_error(call->out,
                    "ERR The %c ID is meaningless in the context of XREADGROUP: you want to read the history of this "
                    "consumer by specifying a proper ID, or use the > ID to get new messages. The %c ID would just "
                    "return an empty result set.",
                    id, id);
    return false;
}

static bool read_position(const struct xreading *reading, struct xsource *source, struct text id)
{
    if (store_is_option(id, "$")) {
        source->after = source->stream->last_id;
        return reading->names == NULL || refuse_in_group(reading->call, '$');
    }
    if (store_is_option(id, "+") && reading->names != NULL && reading->call->feature_level >= FEATURE_CHECKS_7_4)
        return refuse_in_group(reading->call, '+');
    if (store_is_option(id, "+") && reading->names == NULL && reading->call->feature_level >= FEATURE_ANSWERS) {
        size_t count = collection_count(source->stream->data);
        source->after = count > 0 ? xstream_id_at(source->stream, count - 1) - 1 : source->stream->last_id;
        return true;
    }
    if (!store_is_option(id, ">"))
        return xid_read(reading->call, id, &source->after);
    source->after = XID_MAX;
    return reading->names != NULL ||
           store_refuse(reading->call, "The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
                                       "<consumer> option.");
}

/* Checks that the group exists. Long names count as work, because each key compares and copies them again. */
static bool check_group(const struct xreading *reading, struct xstream *stream)
{
    struct xgroup group = xgroup_find(stream, reading->names[0]);
    if (group.number == 0 && reading->ready != NULL && reading->call->feature_level < FEATURE_REDIS_8) {
        reply_put_error(reading->call->out, "NOGROUP the consumer group this client was blocked on no longer exists");
        return false;
    }
    return xgroup_check(&group) && store_may_work(reading->call, (group.name.size + reading->names[1].size) / 16);
}

static bool open_stream(struct xreading *reading, size_t i, struct text key)
{
    struct xsource *source = &reading->sources[i];
    size_t rank;
    if (collection_find(reading->firsts, key, &rank)) {
        source->stream = reading->sources[text_u64(tree_at(&reading->firsts->items, rank).value, 0)].stream;
        return true;
    }
    collection_put(reading->firsts, (struct item){0, key, text_from_u64s(&(uint64_t){i}, 1)});
    source->stream = &source->own;
    return xstream_open(source->stream, reading->call, key);
}

static bool is_stream(const struct store_call *call, struct text name)
{
    const struct key *key = keyspace_find(call->keyspace, name);
    return key != NULL && key_type(key) == TYPE_STREAM;
}

/* Opens the entries that were kept for a blocked XREAD, in place of a stream that may have lost them. */
static void open_kept(struct store_call *call, struct xsource *source, struct text key)
{
    source->own = (struct xstream){.call = call, .key = key, .data = store_open_copy(call, call->blocking->kept)};
    source->stream = &source->own;
}

static bool open_source(struct xreading *reading, size_t i)
{
    struct store_call *call = reading->call;
    struct xsource *source = &reading->sources[i];
    const struct text *key = &call->arguments[reading->first_key + i];
    if (reading->ready != NULL && !text_equals(*key, *reading->ready))
        return true;
    if (reading->ready != NULL && call->blocking->kept != NULL) {
        open_kept(call, source, *key);
        return read_position(reading, source, key[reading->key_count]);
    }
    bool fails_as_at_first = reading->names != NULL && call->feature_level >= FEATURE_REDIS_8;
    if (reading->ready != NULL && !is_stream(call, *key) && !fails_as_at_first) {
        if (reading->names != NULL)
            reply_put_error(call->out, "UNBLOCKED the stream key no longer exists");
        return reading->names == NULL;
    }
    return open_stream(reading, i, *key) && (reading->names == NULL || check_group(reading, source->stream)) &&
           read_position(reading, source, key[reading->key_count]);
}

static struct ranks entries_after(const struct xreading *reading, const struct xstream *stream, xid id)
{
    return id < XID_MAX ? ranks_limit(xstream_entries(stream, id + 1, XID_MAX), reading->most) : (struct ranks){0, 0};
}

static bool may_grow(const struct xreading *reading, size_t more)
{
    return store_may_change(reading->call, reading->growth + (int64_t)more);
}

/* Checks that the answer has room for the new entries, because the group hands them out only once. */
static bool may_take(struct store_call *call, const struct xsource *source)
{
    struct tree_reader reader = {.tree = &source->stream->data->items};
    struct xentry_reader shapes = {.stream = source->stream->data};
    for (size_t i = 0; i < source->taken.count; i++) {
        struct item entry = tree_read(&reader, source->taken.first + i);
        if (!store_may_take_bytes(call, xfields_bytes(xentry_fields(&shapes, entry))))
            return false;
    }
    return true;
}

static bool deliver_new(const struct xreading *reading, struct xsource *source, struct xgroup *group)
{
    source->taken = entries_after(reading, source->stream, group->last_id);
    if (source->taken.count == 0)
        return true;
    if (!store_may_work(reading->call, source->taken.count * XPENDING_WORK) ||
        !may_grow(reading, reading->no_ack ? 0 : source->taken.count * PENDING_BYTES) ||
        !may_take(reading->call, source))
        return false;
    uint64_t consumer = xconsumer_see(group, reading->names[1], !reading->no_ack);
    for (size_t i = 0; i < source->taken.count; i++) {
        xgroup_advance(group, xstream_id_at(source->stream, source->taken.first + i));
        if (!reading->no_ack)
            xpending_write(group, (struct xpending){group->last_id, xstream_now_ms(source->stream), 1, consumer});
    }
    xgroup_write(group);
    return true;
}

static bool deliver_again(const struct xreading *reading, struct xsource *source, const struct xgroup *group)
{
    uint64_t consumer = xconsumer_see(group, reading->names[1], false);
    struct ranks ranks = ranks_limit(xgroup_pending(group, consumer, source->after + 1, XID_MAX), reading->most);
    if (!store_may_work(reading->call, ranks.count * XPENDING_WORK))
        return false;
    source->repeats = true;
    for (size_t i = 0; i < ranks.count; i++) {
        struct xpending pending = xpending_at(group, ranks.first + i);
        pending.delivered_ms = xstream_now_ms(source->stream);
        pending.deliveries++;
        if (xstream_entries(source->stream, pending.id, pending.id).count > 0)
            xpending_write(group, pending);
        mailraft_buffer_put(&source->ids, &pending.id, sizeof pending.id);
    }
    return xreply_may_list(source->stream, &source->ids, false);
}

static void note_read(struct blocking *blocking, struct ranks ranks)
{
    if (ranks.count == 0)
        return;
    if (blocking->read_end == 0 || ranks.first < blocking->read_first)
        blocking->read_first = ranks.first;
    if (ranks.first + ranks.count > blocking->read_end)
        blocking->read_end = ranks.first + ranks.count;
}

static bool take_entries(struct xreading *reading, struct xsource *source)
{
    struct xstream *stream = source->stream;
    if (reading->names == NULL) {
        source->taken = entries_after(reading, stream, source->after);
        if (reading->ready != NULL)
            note_read(reading->call->blocking, source->taken);
        return store_may_work(reading->call, 0);
    }
    struct xgroup group = xgroup_find(stream, reading->names[0]);
    int64_t before = store_growth(reading->call, stream->key, stream->data);
    if (!(source->after == XID_MAX ? deliver_new(reading, source, &group) : deliver_again(reading, source, &group)))
        return false;
    reading->growth += store_growth(reading->call, stream->key, stream->data) - before;
    return may_grow(reading, 0);
}

static void wait_for_entries(const struct xreading *reading)
{
    char id[XID_TEXT_MAX];
    reply_put_null_array(reading->call->out, reading->call->resp3);
    if (reading->timeout_ms < 0)
        return;
    store_block(reading->call, reading->first_key, reading->key_count, TYPE_STREAM, reading->timeout_ms);
    for (size_t i = 0, at = reading->first_key + reading->key_count; i < reading->key_count; i++)
        if (store_is_option(reading->call->arguments[at + i], "$") ||
            store_is_option(reading->call->arguments[at + i], "+"))
            store_pin(reading->call, at + i, xid_write(id, reading->sources[i].after));
}

static bool has_answer(const struct xsource *source)
{
    return source->repeats || source->taken.count > 0;
}

static void put_source(struct store_call *call, const struct xsource *source)
{
    if (!call->resp3)
        reply_put_array(call->out, 2);
    store_put_bulk(call, source->stream->key);
    if (source->repeats)
        xreply_put_listed(source->stream, &source->ids, false);
    else
        xreply_put_entries(source->stream, source->taken, false);
}

/* A blocked consumer makes no attempt of its own when it is offered an entry. */
static void note_vain_attempt(const struct xreading *reading, const struct xsource *source)
{
    if (reading->names != NULL && reading->ready == NULL && !has_answer(source))
        xconsumer_note_attempt(reading->call, source->stream->key, reading->names[0], reading->names[1]);
}

static void finish_reading(const struct xreading *reading)
{
    struct store_call *call = reading->call;
    bool keeps_order = call->feature_level >= FEATURE_CHECKS_7_4; /* of the events for new consumers */
    size_t count = 0;
    for (size_t i = 0; i < reading->key_count; i++) {
        xstream_keep(&reading->sources[i].own, NULL);
        count += has_answer(&reading->sources[i]);
        if (keeps_order)
            note_vain_attempt(reading, &reading->sources[i]);
    }
    for (size_t i = 0; !keeps_order && i < reading->key_count; i++)
        note_vain_attempt(reading, &reading->sources[i]);
    if (count == 0)
        wait_for_entries(reading);
    else if (call->resp3)
        reply_put_map(call->out, count, true);
    else
        reply_put_array(call->out, count);
    for (size_t i = 0; i < reading->key_count; i++)
        if (has_answer(&reading->sources[i]))
            put_source(call, &reading->sources[i]);
}

/* XREAD and XREADGROUP. */
void store_xread(struct store_call *call)
{
    struct xreading reading = {call, .ready = call->blocking != NULL ? call->blocking->ready : NULL, .timeout_ms = -1};
    if (!read_reading(&reading))
        return;
    reading.firsts = store_open_new(call, TYPE_HASH);
    reading.sources = memory_new(reading.key_count * sizeof *reading.sources);
    bool valid = true;
    for (size_t i = 0; valid && i < reading.key_count; i++)
        valid = open_source(&reading, i);
    for (size_t i = 0; valid && i < reading.key_count; i++)
        valid = reading.sources[i].stream == NULL || take_entries(&reading, &reading.sources[i]);
    if (valid)
        finish_reading(&reading);
    for (size_t i = 0; i < reading.key_count; i++)
        buffer_fini(&reading.sources[i].ids);
    memory_free(reading.sources);
}
