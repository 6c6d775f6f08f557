/* keyspace_state.h - the state that keyspace.c shares with its neighbours. No file outside of src/data includes it. */
#ifndef DATA_KEYSPACE_STATE_H
#define DATA_KEYSPACE_STATE_H

#include "data/dues.h"
#include "data/journal.h"
#include "data/tidy.h"
#include "data/twins.h"
#include "data/walk.h"

#define US_PER_MS           1000
#define KEY_PREFETCH_BYTES  384 /* a guess, because the size is in the key itself */
#define WALK_PREFETCH_BYTES 256 /* likewise, if many keys are loaded in a row */

struct keyspace {
    struct databases *databases; /* that it belongs to */
    struct table keys;           /* by the hashes of their names (twins.h) */
    struct dues *dues;           /* when they expire (dues.h) */
    struct dues *field_dues;     /* when the first field of each hash expires */
    size_t count, expiring;
    size_t thinning;             /* hashes with fields that expire */
    size_t bytes[FORMULA_COUNT]; /* all are kept, because counting anew would pause the clients */
    size_t unpinned_bytes[2];    /* of the keys without and with an expiry (candidates.h), by FORMULA_CLOSE */
    uint64_t expiry_sums[2];     /* of the upper and the lower 32 bits of all expiry times; one sum would overflow */
    uint64_t digest;             /* of the keys (fingerprint.h) */
};

/* How far the walk is: it has visited all databases before this one, and here all hashes below this one. */
struct cursor {
    size_t database;
    uint64_t hash;
};

/* A keyspace held this before it was cleared. */
struct waste {
    struct waste *next;
    struct table keys; /* these three: as in struct keyspace */
    struct dues *dues, *field_dues;
    size_t database;
    struct cursor walked;     /* how far the walk was then; without a walk: at the end */
    struct table_drain drain; /* how far `keys` is freed */
};

struct walk {
    bool active;
    uint64_t index; /* the last log entry before the walk: later ones must not show */
    struct cursor cursor;
    struct mailraft_buffer kept; /* a stack of the keys that changed before the walk came to them */
    size_t kept_bytes;
};

/* How far the defragmentation is (defrag.h). */
struct defrag {
    size_t database;
    enum { DEFRAG_KEYS, DEFRAG_TABLE, DEFRAG_DUES, DEFRAG_FIELD_DUES } part;
    int64_t time_ms; /* in the dues */
    uint64_t hash;
    size_t rank; /* in the trees of the key */
};

struct databases {
    struct keyspace keyspaces[KEYSPACE_COUNT];
    bool has_secret;
    uint8_t secret[KEYSPACE_SECRET_BYTES];
    enum formula formula;
    int64_t growth_bytes, growth_bytes_max; /* see databases_take_growth() */
    struct moment moment;
    int64_t soonest_ms;       /* no key of any database expires earlier */
    int64_t soonest_field_ms; /* likewise for fields */
    struct waste *waste;
    size_t waste_bytes; /* of its keys and tables, by FORMULA_CLOSE */
    struct forest forest;
    struct observer observer;
    struct walk walk;
    struct defrag defrag;
    struct journal *journal; /* NULL: changes are for good */
    struct versions versions;
    struct removal *removals; /* a ring of the last ones: number n is at n % REMOVALS_MAX */
    size_t removal_count;     /* how many there ever were */
    size_t looks;             /* at removals, during the present entry */
    uint64_t digest;          /* of the secret and the removals (fingerprint.h) */
    struct lookups lookups;
    uint64_t expired_fields, added_expiries;
    struct foresight foresight;
    struct use_observer uses;
    struct hints *hints; /* survivors.c; NULL: none */
};

static inline struct removal *databases_removal_at(const struct databases *databases, size_t number)
{
    return &databases->removals[number % REMOVALS_MAX];
}

/* ---- candidates.c ---- */

bool key_is_pinned(const struct keyspace *keyspace, const struct key *key);

/* ---- keyspace.c ---- */

struct twins keyspace_twins(const struct keyspace *keyspace, uint64_t hash);
void **keyspace_find_link(const struct keyspace *keyspace, uint64_t hash, struct text name);
void keyspace_link_key(struct keyspace *keyspace, uint64_t hash, struct key *key);
struct key *keyspace_unlink_key(struct keyspace *keyspace, uint64_t hash, void **link);
struct key *keyspace_unlink_as(struct keyspace *keyspace, uint64_t hash, void **link, enum key_event event);
void keyspace_release_key(struct keyspace *keyspace, uint64_t hash, struct key *key);
void databases_note_removal(struct databases *databases, struct removal removal);
bool key_has_gone_fields(const struct keyspace *keyspace, const struct key *key);

/* ---- journal.c: the journal must be open ---- */

/* Takes over a key that is about to change. was_absent: the key is about to be added, and this one only has its
 * name. */
void journal_keep_key(struct keyspace *keyspace, struct key *key, uint64_t hash, bool was_absent);
void journal_keep_cleared(struct keyspace *keyspace); /* takes over the tables of a keyspace that is being cleared */

/* ---- walk.c ---- */

bool walk_is_ahead(const struct walk *walk, struct cursor walked, size_t database, uint64_t hash,
                   const struct key *key);
void walk_keep_key(struct walk *walk, size_t database, struct key *key); /* takes the key over */

/* ---- tidy.c ---- */

#define TIDY_MOST 4096 /* keys and expiries of cleared keyspaces that the walk frees in one go */

void tidy_add_waste(const struct keyspace *keyspace, size_t database);
size_t tidy_free_waste(struct databases *databases, size_t most);

#endif
