/* sink.h - keys as a row of *parts*, and the receiver of such rows. Everything that reads keys feeds a sink, and
 * everything that writes them is one. So a large collection passes through in little memory.
 *
 *     type                 parts
 *     string               one ELEMENT, whose name is the value
 *     list, set            an ELEMENT for each
 *     hash, sorted set     an ELEMENT for each, with its value or score
 *     stream               an ENTRY for each, by rising id, and the HEAD. Then for each GROUP its CONSUMERs, each of
 *                          them followed by its PENDING entries
 *
 * A library of functions passes as a string in the database RDB_LIBRARIES. Its value is the code, and its name is
 * empty.
 *
 * Ownership: a key is borrowed until `end` has returned, and a part for one call.
 * Errors:    a call that returns false has raised an error. No further call follows, not even `end`. If a key
 *            turns out to be damaged, `lack` comes in place of `end`, and the sink must forget the key's parts. */
#ifndef RDB_SINK_H
#define RDB_SINK_H

#include "base/error.h"
#include "resp/text.h"

#define RDB_STAYS   INT64_MAX  /* in place of an expiry */
#define RDB_UNKNOWN UINT64_MAX /* in place of the number of entries that a group has read */

#define RDB_LIBRARIES (UINT64_MAX - 1) /* in place of a database */

__extension__ typedef unsigned __int128 rdb_id; /* of a stream's entry: its time, and below it its sequence number */

enum rdb_type { RDB_STRING, RDB_LIST, RDB_SET, RDB_HASH, RDB_ZSET, RDB_STREAM };

struct rdb_key {
    uint64_t database;
    struct text name;
    enum rdb_type type;
    int64_t expiry_ms;        /* since 1970, or RDB_STAYS */
    bool has_expiring_fields; /* a hash: its elements may have an expiry */

    /* Only rdb_writer.h takes these. With them, a string may come as several ELEMENTs. */
    uint64_t count, bytes; /* of the elements or entries; a string counts its bytes. 0: not known */
};

enum rdb_part_kind { RDB_ELEMENT, RDB_ENTRY, RDB_HEAD, RDB_GROUP, RDB_CONSUMER, RDB_PENDING };

struct rdb_part {
    enum rdb_part_kind kind;
    struct text name, value;   /* ELEMENT: both; GROUP and CONSUMER: the name */
    double score;              /* ELEMENT; never NaN */
    rdb_id id;                 /* ENTRY and PENDING: its own; HEAD and GROUP: the last one added or delivered */
    rdb_id deleted_id;         /* HEAD: the highest one that XDEL has removed */
    const struct text *fields; /* ENTRY: names and values in turn */
    uint64_t count;            /* ENTRY: of these texts; HEAD: entries ever added; GROUP: read; PENDING: deliveries */
    uint64_t time_ms;          /* CONSUMER: when it was seen; PENDING: when it was delivered; ELEMENT: when the
                                * field expires, since 1970 and below RDB_STAYS, or 0 */
    uint64_t active_ms;        /* CONSUMER: when it last got a pending entry; UINT64_MAX: never */
    bool is_mended;            /* HEAD: the stream has claimed another length than its entries give */
};

struct rdb_sink {
    void *context;
    bool (*begin)(void *context, const struct rdb_key *key, struct mailraft_error *err);
    bool (*part)(void *context, const struct rdb_part *part, struct mailraft_error *err);
    bool (*end)(void *context, struct mailraft_error *err);

    /* Takes the place of the three above for something that mailraft cannot hold, such as "an array".
     * key: has no type; NULL if the thing is no key. Without this function, such a thing is an error. */
    bool (*lack)(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err);
};

static inline const char *rdb_type_name(enum rdb_type type)
{
    return (const char *[]){"string", "list", "set", "hash", "sorted set", "stream"}[type];
}

static inline bool rdb_show_library(const struct rdb_sink *sink, struct text code, struct mailraft_error *err)
{
    const struct rdb_key key = {.database = RDB_LIBRARIES, .type = RDB_STRING, .expiry_ms = RDB_STAYS};
    return sink->begin(sink->context, &key, err) &&
           sink->part(sink->context, &(struct rdb_part){RDB_ELEMENT, .name = code}, err) &&
           sink->end(sink->context, err);
}

static inline rdb_id rdb_id_of(uint64_t ms, uint64_t sequence)
{
    return (rdb_id)ms << 64 | sequence;
}

#endif
