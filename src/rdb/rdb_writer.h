/* rdb_writer.h - a sink that writes RDB (format.h) in the version of Redis 7.0, which all later servers read, too.
 *
 * The writer appends to `out`. Its owner may take the bytes out between two keys. The memory holds a whole key, because
 * RDB begins a collection with its count. If a key comes with its count, rdb_writer_take() also works between its
 * elements or entries. Collections get their plain encodings, and a server packs them as it loads them. No call fails.
 *
 * Redis 7.0 has no fields that expire, and later servers differ in how they write them. The owner may name a dialect.
 * Without one, such a hash is written as Redis 7.4 does. A file still claims the version of 7.0 then, because its head
 * is written first. Redis from 7.4 on loads it, and other servers stop at that hash.
 *
 * Servers also disagree about the listpacks of a few streams (packed.h). These get the long form, unless the owner asks
 * for the short one. A file for Redis then claims the version of 8.8, so that earlier servers refuse it. */
#ifndef RDB_RDB_WRITER_H
#define RDB_RDB_WRITER_H

#include "rdb/packed.h"

/* A count that is inserted into a buffer when all that it counts has been written behind its place. */
struct rdb_count {
    size_t at;
    uint64_t count;
};

/* An auxiliary field, which servers pass over. It follows the version in the files that a node writes. */
#define RDB_ORIGIN "\372\6origin\10mailraft"

enum rdb_dialect { RDB_FOR_ANY, RDB_FOR_REDIS, RDB_FOR_VALKEY };

/* Begins as zeros. Then each key becomes a payload of DUMP, unless rdb_writer_begin_file() is called. */
struct rdb_writer {
    struct mailraft_buffer out;
    enum rdb_dialect dialect; /* of a file; set it before the file begins */
    bool has_short_form;      /* likewise */
    bool has_origin;          /* likewise: the file gets RDB_ORIGIN */

    /* Only rdb_writer.c uses the rest. */
    bool is_file, is_in_key, is_counted;
    uint64_t checksum, database; /* of the file so far; that it has selected last */
    size_t began;                /* in `out`: the present key */
    uint64_t database_before;    /* that key */
    enum rdb_type type;
    bool has_expiring_fields;
    struct rdb_count items; /* elements, or a stream's nodes and then its groups */

    struct listpack names, entries; /* of a stream's present node */
    rdb_id first_id, node_id;
    uint64_t length, node_length, node_entries;
    struct rdb_count pending, owned;  /* of the present group, in `out`; of its present consumer, in `consumers` */
    struct mailraft_buffer consumers; /* of the present group */
    uint64_t consumer_count;
};

struct rdb_sink rdb_writer_sink(struct rdb_writer *writer); /* its `lack` forgets a key that has begun */
bool rdb_is_disputed(const struct rdb_part *part);          /* the part has a long and a short form */
void rdb_writer_begin_file(struct rdb_writer *writer);
void rdb_writer_end_file(struct rdb_writer *writer);
struct mailraft_buffer rdb_writer_take(struct rdb_writer *writer); /* moves `out` to the caller */
void rdb_writer_fini(struct rdb_writer *writer);

/* These two make a payload of FUNCTION DUMP, in a buffer that holds nothing else. */
void rdb_put_library(struct mailraft_buffer *payload, struct text code);
void rdb_put_footer(struct mailraft_buffer *payload);

#endif
