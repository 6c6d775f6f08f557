/* xstream.h - a Redis stream with its consumer groups, as the operations XADD, XCLAIM and their like see it.
 *
 * Entries:   each is an item of a collection (xentry.h).
 * The rest:  the side tree holds it, sorted. So every count is a difference of ranks, and an empty stream still exists.
 *            Numbers are big-endian in names, and little-endian u64 in values. An id is two numbers.
 *
 *                            order   name                   value
 *     head                   0                              last id, highest deleted id, entries added, last number
 *     group G                1       its name               last delivered id, entries read, G
 *     quiet (keyspace.h)         2
 *     consumer C             4G      its name               when it was seen, C, perhaps when it was active
 *     name of C              4G + 1  C                      its name
 *     pending entry          4G + 2  id                     when it was delivered, how often, C
 *     pending entry of C     4G + 3  C, id
 *     shape (xentry.h)       last    one byte               its fields
 *
 * Numbers:   groups and consumers get numbers, from 1 on. So a long name is not repeated for each pending entry.
 * Active:    a consumer's third number is left out if it equals the first. Below FEATURE_ACTIVITY it always is.
 * Changes:   an operation changes a copy (call.h), until it calls xstream_save().
 * Errors:    as in call.h. A function that returns false has put an error, unless it finds, removes or parses. */
#ifndef STORE_XSTREAM_H
#define STORE_XSTREAM_H

#include "store/call.h"
#include "store/types/xentry.h"

#define XID_MAX         (~(xid)0)
#define XID_TEXT_MAX    42
#define XPENDING_WORK   10         /* for store_may_work(): changing a pending entry counts as this many items */
#define XSTREAM_UNKNOWN UINT64_MAX /* a number of entries that cannot be known, because of deletions */
#define XCONSUMER_NEVER UINT64_MAX /* in place of a time. Clients see it as -1 */

struct xstream {
    struct store_call *call;
    struct text key;
    struct collection *data;
    xid last_id, deleted_id_max; /* these four are the head. Call xstream_write_head() after changing them */
    uint64_t added, last_number;
    bool exists, changed, has_new_consumer;
};

struct xgroup {
    struct xstream *stream;
    struct text name;
    xid last_id;
    uint64_t read;   /* how many entries were ever added up to last_id, or XSTREAM_UNKNOWN */
    uint64_t number; /* 0: the group does not exist */
};

struct xconsumer {
    struct text name;
    uint64_t seen_ms;   /* when it last tried to read or to claim */
    uint64_t active_ms; /* when it last got a pending entry, or XCONSUMER_NEVER */
    uint64_t number;
};

struct xpending {
    xid id;
    uint64_t delivered_ms, deliveries, consumer; /* consumer 0: the entry is not pending */
};

/* Neighbouring items of a tree. The ranks are valid until items are added or removed. */
struct ranks {
    size_t first, count;
};

struct ranks ranks_limit(struct ranks ranks, int64_t most); /* keeps the first ones; most <= 0: all */

/* ---- Ids ---- */

bool xid_parse(struct text text, uint64_t default_sequence, xid *id);
bool xid_read(struct store_call *call, struct text text, xid *id);
bool xid_read_bound(struct store_call *call, struct text text, bool is_end, xid *id); /* also "-", "+" and "(id" */
struct text xid_write(char text[XID_TEXT_MAX], xid id); /* the result lies somewhere in `text` */
void xid_put(struct store_call *call, xid id);

/* ---- Streams ---- */

bool xstream_open(struct xstream *stream, struct store_call *call, struct text key);
struct xstream xstream_of(struct collection *data); /* has no call, so it can neither be saved nor answer */
void xstream_write_head(struct xstream *stream);
void xstream_keep(const struct xstream *stream, const char *event); /* as store_keep(), if the stream has changed */
bool xstream_save(const struct xstream *stream, const char *event); /* checks the room first */
void xstream_wake(const struct xstream *stream);
uint64_t xstream_now_ms(const struct xstream *stream);
int64_t xstream_ms_since(const struct xstream *stream, uint64_t then_ms); /* at least 0 */

/* ---- Entries ---- */

void xstream_add(struct xstream *stream, xid id, const struct text *fields, size_t count);
void xstream_remove(struct xstream *stream, struct ranks entries);
struct ranks xstream_entries(const struct xstream *stream, xid first, xid last);
xid xstream_id_at(const struct xstream *stream, size_t rank); /* 0 if there is no such entry */

/* ---- Groups ---- */

struct ranks xstream_groups(const struct xstream *stream);
struct xgroup xgroup_at(struct xstream *stream, size_t rank); /* its name is borrowed until the stream changes */
struct xgroup xgroup_find(struct xstream *stream, struct text name);
void xgroup_write(struct xgroup *group); /* creates the group, if it does not exist */
void xgroup_remove(const struct xgroup *group);
void xgroup_advance(struct xgroup *group, xid id); /* counts the next entry as delivered. The caller writes the group */
uint64_t xgroup_lag(const struct xgroup *group);   /* the entries that it has still to deliver, or XSTREAM_UNKNOWN */
bool xgroup_check(const struct xgroup *group);     /* the error is -NOGROUP, in the words of this command */

/* ---- Consumers ---- */

struct ranks xgroup_consumers(const struct xgroup *group);
struct xconsumer xconsumer_at(const struct xgroup *group, size_t rank);
uint64_t xconsumer_find(const struct xgroup *group, struct text name); /* returns its number, or 0 */
struct text xconsumer_name(const struct xgroup *group, uint64_t consumer);
void xconsumer_remove(const struct xgroup *group, struct text name); /* with its pending entries; it must exist */

/* These two create the consumer if needed, and return its number. The first notes the present time. */
uint64_t xconsumer_see(const struct xgroup *group, struct text name, bool is_active);
uint64_t xconsumer_write(const struct xgroup *group, struct text name, uint64_t seen_ms, uint64_t active_ms);

/* Notes an attempt to read or claim that has found nothing, from FEATURE_ACTIVITY on. Call it after the stream was
 * kept. If the consumer exists and the operation is alone in its entry, the change is quiet (keyspace.h). Otherwise
 * idle workers would abort transactions and empty the caches of clients. Without room, nothing is noted. */
void xconsumer_note_attempt(const struct store_call *call, struct text key, struct text group_name, struct text name);

/* ---- Pending entries ---- */

struct ranks xgroup_pending(const struct xgroup *group, uint64_t consumer, xid first, xid last); /* consumer 0: all */
struct xpending xpending_at(const struct xgroup *group, size_t rank);
struct xpending xpending_find(const struct xgroup *group, xid id);
void xpending_write(const struct xgroup *group, struct xpending pending); /* takes it from its former consumer */
bool xpending_remove(const struct xgroup *group, xid id);

/* A group *refers* to an entry that is pending there, or that it has not read yet. */
enum xreferences {
    XREFS_KEEP,   /* KEEPREF: the entry goes, and stays pending */
    XREFS_DELETE, /* DELREF: it goes, and is no longer pending in any group */
    XREFS_ACKED   /* ACKED: it stays if any group refers to it */
};

/* The groups that a deletion must look at. */
struct xreferrers {
    enum xreferences references;
    struct xgroup *groups; /* for memory_free() */
    size_t count;
};

/* Returns how many of the oldest entries all groups have read, and counts its work. The stream must have entries. */
size_t xstream_count_read_by_all(struct xstream *stream);

/* Finds the groups that matter for the entries up to `last`. This and the next function count their work. */
struct xreferrers xstream_referrers(struct xstream *stream, enum xreferences references, xid last);

/* Returns whether an entry may be deleted. XREFS_DELETE removes its references, and XREFS_ACKED only checks them. */
bool xreferrers_release(const struct xreferrers *referrers, xid id);

/* Reads pending entries like xpending_at(), but is faster for neighbours. It is valid until the stream changes. */
struct xpending_reader {
    const struct xgroup *group;
    struct tree_reader listed, found; /* of the given ranks; of the items that a consumer's items lead to */
    size_t found_rank;
};

struct xpending_reader xpending_reader_of(const struct xgroup *group);
struct xpending xpending_read(struct xpending_reader *reader, size_t rank);

/* ---- Answers ---- */

bool xreply_is_wanted(const struct store_call *call);
void xreply_put_entry(const struct xstream *stream, xid id); /* a deleted entry has a null for its fields */
void xreply_put_entries(const struct xstream *stream, struct ranks entries, bool reversed);
void xreply_put_listed(const struct xstream *stream, const struct mailraft_buffer *ids, bool just_ids); /* of xid */

/* Checks that a write's answer has room for xreply_put_listed() (store_may_take_bytes). */
bool xreply_may_list(const struct xstream *stream, const struct mailraft_buffer *ids, bool just_ids);

#endif
