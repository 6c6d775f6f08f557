/* store_state.h - the state that store.c shares with execution.c and prepare.c. No other file includes it. */
#ifndef STORE_STORE_STATE_H
#define STORE_STORE_STATE_H

#include "data/snapshot_codec.h"
#include "store/feature.h"
#include "store/scripts/functions.h"
#include "store/scripts/trial.h"
#include "store/users/client_limits.h"

struct store {
    size_t memory_bytes_max;     /* as given to store_new() */
    struct scripts *scripts;     /* NULL: not enabled */
    uint64_t work_max;           /* likewise for its work (work.h) */
    uint32_t feature_highest;    /* the highest feature level that this program knows */
    atomic_bool has_secret;      /* the databases have one. Written by the machine's thread; `prepare` reads it */
    atomic_bool reports_changes; /* any thread may write it ... */
    atomic_bool counts_logged;   /* ... and this: store_note_leading() */
    _Atomic int64_t deadline_us; /* as last reported by apply(); `prepare` reads it */
    struct store_figures figures;
    struct memory_publisher memory;
    struct running_function running;
    struct known_users *users;
    struct leases *leases;
    const struct headroom *headroom; /* NULL: none */

    /* Only the machine's thread uses what follows, or a query on another thread while that one waits. */
    struct databases *databases;
    struct snapshot_codec_head last; /* from the last entry */
    uint64_t last_digest;            /* of the keys and libraries at figures.changed_index */
    int64_t last_time_us;            /* for struct store_call */
    uint64_t random;                 /* state of next_random() */
    struct text *arguments;          /* of the operation that runs */
    size_t arguments_room;
    struct mailraft_buffer scratch; /* for answers that nobody on this node waits for */
    struct mailraft_buffer refusal; /* of the transaction that runs (struct store_call) */
    struct load *load;              /* the snapshot that restore() reads; NULL: none */
    _Atomic uint64_t steps;         /* store_steps(): other threads read it, but seldom */
    struct trial trial;
    struct news news;
    struct collection ready;    /* for waiters.h; empty between entries */
    struct line_index *lines;   /* valid from FEATURE_LINE_INDEX on */
    struct maxmemory maxmemory; /* as of the last entry that was applied for good */
    struct client_limits client_limits;
    bool has_new_settings; /* KEYSPACE_SETTINGS may have changed since */
    uint64_t capacity;     /* of the present entry; UINT64_MAX: it has executed no request */
    struct machine_pins flushes;
    uint64_t flushed_bytes;                    /* by the newest entry that has flushed */
    bool has_flushed;                          /* the present entry has flushed a database that is no cache */
    int64_t flush_forgotten_ms;                /* until then, trials log the deletions of absent keys */
    uint64_t growth_limit;                     /* of the present entry; 0: none */
    uint64_t last_capacity, last_growth_limit; /* of the last entry that has executed a request */
    struct use_tracker *uses;
};

static inline struct line_index *store_lines(const struct store *store)
{
    return store->last.feature_level >= FEATURE_LINE_INDEX ? store->lines : NULL;
}

/* ---- store.c ---- */

void store_see_key(void *context, enum key_event event, size_t database, const struct key *key); /* the observer */

/* ---- execution.c ---- */

/* Returns a call for a request's operations, with all that a query needs except random bits. */
struct store_call store_call_for(struct store *store, const struct store_contents *contents, int64_t time_us,
                                 struct mailraft_buffer *out);

/* Lowers the limit of an answer to the free memory, but not below `least`. Returns whether it has done so. */
bool store_fit_answer(struct store_call *call, uint64_t free_bytes, size_t least);

void store_let_count(struct store *store, struct store_call *call); /* lets a call count hits, misses and uses */

/* Takes the request's watches, and returns whether their keys are unchanged. */
bool store_watches_hold(const struct store *store, struct store_contents *contents);

/* Checks the request's user and watches, and runs its operations. */
void store_execute(struct store *store, struct store_contents *contents, struct store_call *call);

/* ---- prepare.c: the leader checks a request before it logs it ---- */

bool store_prepare(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command);

/* Answers a request that could not be read. */
void store_put_read_error(struct mailraft_buffer *out, const struct store_contents *contents);

/* Repeats the leader's check of the memory when a transaction runs, because the leader skips that check if expired
 * keys may make room. Open the journal first, because making room changes hashes. */
bool store_check_transaction(const struct store_contents *contents, struct store_call *call);

#endif
