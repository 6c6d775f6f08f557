/* keyspace.h - the data of the key-value store, in memory: keys with their values, versions and expiry times.
 *
 * There are DATABASE_COUNT databases, numbered from 0. A keyspace holds the keys of one of them. `struct databases`
 * holds all keyspaces, and what they share. Some more keyspaces are hidden: clients cannot select them.
 * tidy.h frees what is gone, walk.h shows the keys to a snapshot, and journal.h undoes changes.
 *
 * Threads:   there are no locks. Only one thread at a time may use the databases.
 * Ownership: the keyspaces belong to the databases, and live as long as these. Names and values are copied in. The
 *            caller's bytes may lie anywhere, even in a key of the same databases. A `struct key *` and the bytes that
 *            it shows are borrowed until the next change of its keyspace. They may be arguments of that change.
 * Order:     keys are sorted by a 64-bit hash of their names. All nodes hash with the same secret, so a walk over the
 *            keys (SCAN, KEYS, RANDOMKEY) meets them in the same order on every node. Clients do not know the secret,
 *            so they cannot choose names that collide. The hash is SipHash-2-4, from libsodium.
 * Place:     the upper KEYSPACE_PLACE_BITS bits of a hash. The cursors of SCAN stand for places
 *            (store/types/scan.c).
 * Time:      a key expires at a millisecond of the cluster's time, which every log entry carries and which never goes
 *            back. As soon as an entry's time has reached it, the key is gone for everybody. But millions of keys may
 *            expire together, so each entry removes only a portion of them from memory. Until then they still count,
 *            for example in keyspace_count(). A cleared keyspace is also freed in portions.
 * Fields:    the fields of a hash expire in the same way (fields.h). The key is gone with its last field. Removing
 *            fields changes its version. For WATCH, it counts as changed while it has fields that are gone.
 * Versions:  the version of a key is the index of the log entry that changed it last. A transaction finds out by
 *            versions whether a watched key has changed. A key may also come and go between WATCH and EXEC. So the
 *            databases remember the last REMOVALS_MAX keys that were removed, with their versions. A watched key that
 *            is absent may seem changed although it is not, if since WATCH more keys than that were set and removed, or
 *            if any key was set and its keyspace cleared. Then a transaction is refused without need. It also may be if
 *            it watches more than a hundred absent keys, because each is compared with all removals since WATCH.
 * Quiet:     a *quiet* change of a stream gives it a new version, too. But observers do not see it, and neither does a
 *            client's WATCH. For that, the stream's side tree has an item of the order QUIET_ORDER, without a name. Its
 *            value is the version of the last quiet change, and that of the last other change before it (u64).
 * Memory:    databases_bytes() is counted, not measured, so that it is the same on every node (count.h). */
#ifndef DATA_KEYSPACE_H
#define DATA_KEYSPACE_H

#include "data/count.h"
#include "mailraft/buffer.h"
#include "mailraft/machine.h"

#define DATABASE_COUNT        16
#define KEYSPACE_COUNT        (DATABASE_COUNT + 5)
#define KEYSPACE_SECRET_BYTES 16
#define KEYSPACE_PLACE_BITS   52
#define KEYSPACE_VALUE_MAX    (512u * 1024 * 1024) /* bytes of a name or a value, as in Redis (proto-max-bulk-len) */
#define REMOVALS_MAX          (128 * 1024)         /* how many removed keys are remembered, in 3 MiB */
#define QUIET_ORDER           2

/* The hidden keyspaces. Their keys are logged, counted, compared and saved like all others. */
enum {
    KEYSPACE_LOADED = DATABASE_COUNT, /* these two: scripts.h */
    KEYSPACE_EVALUATED,
    KEYSPACE_WAITERS,       /* waiters.h */
    KEYSPACE_SUBSCRIPTIONS, /* these two: channels.c */
    KEYSPACE_SETTINGS
};

struct databases;
struct keyspace;

/* A log entry: the one that is being applied, or the last one that was. */
struct moment {
    uint64_t index;
    int64_t time_us; /* the cluster's time */
};

/* A key that was removed. */
struct removal {
    uint64_t hash;    /* of its name, and of its database */
    uint64_t version; /* that it had */
    uint64_t index;   /* of the log entry that removed it */
};

/* ---- All databases ---- */

struct databases *databases_new(void);
void databases_free(struct databases *databases);                                /* NULL is fine */
struct keyspace *databases_at(const struct databases *databases, size_t number); /* number: below KEYSPACE_COUNT */

/* Sets the secret of the hash. Call it once, before the first key is added. */
void databases_set_secret(struct databases *databases, const uint8_t secret[KEYSPACE_SECRET_BYTES]);
const uint8_t *databases_secret(const struct databases *databases); /* NULL: not set yet */

/* Says whether FEATURE_COMPACT is in force (store/feature.h); at first it is. That decides how the memory of all keys
 * is counted, and which forms new items may have. */
void databases_set_compact(struct databases *databases, bool is_compact);
void databases_set_long_hashes(struct databases *databases, bool has_long_hashes); /* see FEATURE_LONG_HASHES */

/* Returns the memory of all keys and tables. The removals do not count, because they never shrink: if the limit is
 * small, they would take the place of the data for good. */
size_t databases_bytes(const struct databases *databases);

/* Returns by how much databases_bytes() has grown at most since the last call. A flush does not count as shrinking. */
size_t databases_take_growth(struct databases *databases);

size_t databases_empty_bytes(void);                               /* its value without any key */
size_t databases_hidden_bytes(const struct databases *databases); /* its part that is not the users' keys */
size_t databases_waste(const struct databases *databases);        /* memory of what is gone, but not freed yet */
size_t databases_tree_bytes(const struct databases *databases);   /* memory of all trees, even of old copies */

enum key_event {
    KEY_ADDED,
    KEY_CHANGED, /* its value or its expiry */
    KEY_REMOVED, /* or replaced by a key of another type ... */
    KEY_RETYPED, /* ... which is this collection */
    KEY_EXPIRED,
    KEYS_CLEARED, /* the key is NULL */
    KEY_THINNED,  /* a change removes fields that are gone; KEY_CHANGED follows */
    KEY_EVICTED,
    KEY_RESTORED /* by an undo (journal.h). If the key is absent again, the event has a key with only its name */
};

/* An observer learns when keys are added, changed or removed. `see` must not look up or change keys. */
struct observer {
    void (*see)(void *context, enum key_event event, size_t database, const struct key *key);
    void *context;
};
void databases_set_observer(struct databases *databases, struct observer observer);

/* Lets the databases raise *steps for each key or piece of a tree that they work on. By that count, another thread can
 * tell a long command from one that hangs. A long loop that touches neither calls databases_count_step() itself. */
void databases_set_steps(struct databases *databases, _Atomic uint64_t *steps);
void databases_count_step(const struct databases *databases);

/* Returns a copy of a key's collection. If the key is NULL or has another type, returns an empty one. */
struct collection databases_collection(struct databases *databases, enum value_type type, const struct key *key);

/* Sets the entry that is being applied. Keys expire by its time. */
void databases_set_moment(struct databases *databases, struct moment moment);
struct moment databases_moment(const struct databases *databases);
int64_t databases_now_ms(const struct databases *databases); /* an expiry up to this one has come */

/* A query comes later than the last entry, so it may meet keys and fields that are *due*: their expiry has come by the
 * query's time, but they are not gone. All zeros: no query runs. */
struct foresight {
    int64_t until_ms; /* the time of the query */
    int64_t due_ms;   /* the latest expiry among all that it has met and that is due; 0: there was nothing */
};
struct foresight *databases_foresight(const struct databases *databases);

/* Returns whether an expiry in a client's database has come. If it is only due, notes that in the foresight. */
bool databases_have_passed(const struct databases *databases, int64_t expiry_ms);

/* Returns how many fields of a collection are gone, and notes the others that are due. */
size_t databases_count_gone(const struct databases *databases, const struct collection *collection);

/* The last removals, for a snapshot. */
size_t databases_removals(const struct databases *databases);
struct removal databases_removal(const struct databases *databases, size_t i); /* 0: the oldest */
void databases_add_removal(struct databases *databases, struct removal removal);

/* Versions that belong to no key. A snapshot must contain them. */
struct versions {
    uint64_t newest;                  /* of all keys that ever existed */
    uint64_t forgotten;               /* the newest one of the removed keys that are not remembered any more */
    uint64_t cleared[DATABASE_COUNT]; /* `newest` when this database was last cleared, or 0 */
};

struct versions databases_versions(const struct databases *databases);
void databases_set_versions(struct databases *databases, const struct versions *versions);

/* The digest of all data (fingerprint.h), kept up to date with every change. */
uint64_t databases_digest(const struct databases *databases);
uint64_t databases_digest_of_users_keys(const struct databases *databases); /* without the hidden keyspaces */
/* Computes the digest from all data. If it differs from databases_digest(), the memory was damaged. */
uint64_t databases_digest_anew(const struct databases *databases);

/* ---- One database: its size ---- */

size_t keyspace_number(const struct keyspace *keyspace);
size_t keyspace_count(const struct keyspace *keyspace);    /* how many keys there are */
size_t keyspace_expiring(const struct keyspace *keyspace); /* how many of them have an expiry */
size_t keyspace_thinning(const struct keyspace *keyspace); /* how many are hashes with fields that expire */
size_t keyspace_bytes(const struct keyspace *keyspace);    /* memory of its keys */

/* These two return a key's share of keyspace_bytes(): of a string that would be added, and of a key or NULL. */
size_t keyspace_bytes_of(const struct keyspace *keyspace, size_t name_size, size_t value_size, bool expires);
size_t keyspace_key_bytes(const struct keyspace *keyspace, const struct key *key);

int64_t keyspace_first_expiry_ms(const struct keyspace *keyspace); /* KEY_STAYS: no key has one */

/* Returns the mean time that the keys with an expiry have left, or 0. now_ms: the cluster's time. */
uint64_t keyspace_mean_ttl_ms(const struct keyspace *keyspace, int64_t now_ms);

/* ---- Looking ---- */

struct key *keyspace_find(const struct keyspace *keyspace, struct text name); /* NULL: absent */

/* Counts the calls of keyspace_find() in the databases that are not hidden. The counts differ between nodes. */
struct lookups {
    uint64_t hits, misses;
};
struct lookups databases_lookups(const struct databases *databases);
struct key *keyspace_peek(const struct keyspace *keyspace, struct text name); /* finds a key without counting that */

/* Counts the fields that were removed after their time had come. An undo does not take that back. */
uint64_t databases_expired_fields(const struct databases *databases);

/* Counts the expiries that keys and fields have got. Only its growth within an entry is the same on all nodes. */
uint64_t databases_added_expiries(const struct databases *databases);

/* Learns of each look-up, and of each removal outside of a trial. The functions must not look up or change keys. */
struct use_observer {
    void (*looked_up)(void *context, size_t keyspace, uint64_t hash, const struct key *key); /* key: NULL if absent */
    void (*removed)(void *context, size_t keyspace, uint64_t hash, bool is_evicted);
    void *context; /* NULL: there is no observer */
};
void databases_set_use_observer(struct databases *databases, struct use_observer observer);

/* Returns whether a snapshot or a trial may need a key as it is now. */
bool keyspace_may_keep(const struct keyspace *keyspace, const struct key *key);

/* Loads up to MAILRAFT_PREFETCH_MAX keys into the processor's cache, ahead of their look-ups. The processor loads them
 * in parallel, so many cache misses take little longer than one. Begin with a count of 0. */
struct prefetch {
    size_t count;
    const struct keyspace *keyspaces[MAILRAFT_PREFETCH_MAX];
    uint64_t hashes[MAILRAFT_PREFETCH_MAX];
};

void prefetch_add(struct prefetch *keys, const struct keyspace *keyspace, struct text name);
void prefetch_add_hash(struct prefetch *keys, const struct keyspace *keyspace, uint64_t hash);
void prefetch_finish(const struct prefetch *keys);
void prefetch_finish_key(const struct prefetch *keys, size_t position); /* finishes only one key */
void prefetch_names(const struct keyspace *keyspace, const struct text *names, size_t count); /* as many as fit */

/* Returns what WATCH remembers of a key: whether it is there at the present moment. */
uint64_t keyspace_watch(const struct keyspace *keyspace, struct text name);
uint64_t keyspace_watched(uint64_t index, bool is_there); /* keyspace_watch()'s result after the entry `index` */
/* Returns whether a key is as it was when keyspace_watch() returned `watched`. */
bool keyspace_is_unchanged(const struct keyspace *keyspace, struct text name, uint64_t watched);
bool keyspace_seems_unchanged(const struct keyspace *keyspace, struct text name, uint64_t watched); /* but quietly */

bool key_is_gone(const struct keyspace *keyspace, const struct key *key); /* it has expired, or all its fields have */

/* Walks over the keys in their order, beginning at a place, and calls `each` for every key. After `each` has returned
 * false, the walk still visits the other keys of the same place, and then stops. Returns the place at which the next
 * walk goes on, or 0 if there are no more keys. The walk also visits keys that are gone but not removed yet. */
uint64_t keyspace_walk(const struct keyspace *keyspace, uint64_t place, bool (*each)(void *context, struct key *key),
                       void *context);

/* Walks like keyspace_walk(), but stops only at a place that is a multiple of `step`. */
uint64_t keyspace_walk_in_steps(const struct keyspace *keyspace, uint64_t place, uint64_t step,
                                bool (*each)(void *context, struct key *key), void *context);

/* ---- Changing: `index` is that of the log entry that makes the change, and becomes the key's version ---- */

/* Sets a key's value, and adds the key if it is absent. keep_expiry: an expiry stays; otherwise it is removed. */
struct key *keyspace_put(struct keyspace *keyspace, struct text name, struct text value, bool keep_expiry,
                         uint64_t index);
/* Sets a key to a copy of a collection. If the collection is empty, or all its fields are gone, removes the key, and
 * returns NULL. */
struct key *keyspace_put_collection(struct keyspace *keyspace, struct text name, const struct collection *collection,
                                    bool keep_expiry, uint64_t index);
/* These two make a quiet change of a stream that exists. The first prepares the changed copy, and may enlarge it. The
 * entry must make no other change of this key afterwards, because WATCH would miss that. */
void keyspace_mark_quiet(const struct keyspace *keyspace, struct text name, struct collection *stream, uint64_t index);
void keyspace_put_quietly(struct keyspace *keyspace, struct text name, const struct collection *stream, uint64_t index);
/* Writes a part of a value, beginning at an offset, and marks the value as raw. Adds the key if it is absent. A value
 * that is too short grows, with zeros in front of the offset. The expiry stays. part: must not lie in this value. */
struct key *keyspace_write(struct keyspace *keyspace, struct text name, size_t offset, struct text part,
                           uint64_t index);
void keyspace_set_expiry(struct keyspace *keyspace, struct key *key, int64_t expiry_ms, uint64_t index);
bool keyspace_remove(struct keyspace *keyspace, struct text name); /* false: the key was absent */
void keyspace_clear(struct keyspace *keyspace);                    /* removes all keys */

/* Gives a key another name, database, or both, and replaces what is there. The key must exist. name, new_name: must not
 * lie in this key. */
void keyspace_rename(struct keyspace *from, struct text name, struct keyspace *to, struct text new_name,
                     uint64_t index);
/* Sets a key to a copy of another key, which may be in any keyspace. A large value is shared, not copied. */
void keyspace_copy(const struct key *from, struct keyspace *to, struct text new_name, uint64_t index);

/* Takes over a key of a snapshot, with its version. Returns false, and frees the key, if there is one of that name. */
bool keyspace_add(struct keyspace *keyspace, struct key *key);

#endif
