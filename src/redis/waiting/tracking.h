/* tracking.h - CLIENT TRACKING: tells clients that cache answers when a key has changed.
 *
 * A *tracker* is a session with tracking on. Changes come from this node's own log, as news (store/news.h), whichever
 * node has taken the write. So a failover changes nothing here.
 *
 * Reads:     a key is noted before its read leaves for the leader. The read sees all entries that this node had applied
 *            by then. So each change that the read misses comes here later.
 * Order:     a change may come before the answer to a read that it has missed, or that it precedes. So an invalidation
 *            waits until the requests that the session had at that moment are answered, except for a blocked one.
 *            Otherwise the client would cache an answer whose key is not tracked any more.
 * Own write: the leader may answer before this node applies. So a write invalidates its session's own keys at once.
 * Doubt:     if changes may be missing, the whole cache is invalidated: when this node loads a snapshot, has no leader
 *            (outage.h), or gets no entries (census.h). That happens at once, and again behind the answers that are
 *            under way. A tracker that cannot be told anything is disconnected.
 * Rights:    a tracker hears only of keys that its user may read. If that user changes, the whole cache is invalidated.
 * Memory:    if the tables exceed tracking_bytes_max, random keys are invalidated. A tracker that leaves, or whose
 *            whole cache is invalidated, gives up its number. Its keys stay until they change, or are drawn.
 * Threads:   the clients' thread. */
#ifndef REDIS_TRACKING_H
#define REDIS_TRACKING_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"
#include "store/news.h"

#define TRACKING_CHANNEL "__redis__:invalidate" /* for a connection with RESP2 */

struct tracking_options {
    int64_t redirect; /* the id of the session that gets the invalidations; 0: its own */
    bool is_broadcast, opts_in, opts_out, skips_own;
};

enum caching { /* the effect of CLIENT CACHING */
               CACHING_NONE,
               CACHING_NEXT,   /* it was the last command */
               CACHING_PRESENT /* it counts for the present command or transaction */
};

struct tracker {
    struct tracking_options options;
    struct login *login; /* a reference: the one that has turned tracking on */
    enum caching caching;
    bool has_lost_target;
    struct tree prefixes; /* sorted */

    /* Only tracking.c uses the rest. */
    struct session *session;
    uint64_t number; /* names it in the tables */
    LIST_ENTRY(tracker) in_all, in_due;
    struct mailraft_buffer due; /* invalidations that wait; if there are any, it is in the list of such trackers */
    size_t last_due_at;         /* the offset of the newest one */
    raft_index *own_indexes;    /* with skips_own: a ring of the entries of its last commands ... */
    size_t own_count;           /* ... and how many there ever were */
};

struct tracking_counts {
    size_t clients, keys, prefixes; /* a key or a prefix counts once for each client */
    size_t names;                   /* a key counts once */
};

void tracking_init(struct sessions *sessions);
void tracking_fini(struct sessions *sessions); /* after the last session */
struct tracking_counts tracking_count(const struct sessions *sessions);
int64_t tracking_redirect_of(const struct session *session); /* -1: it is no tracker */

/* ---- For the commands ---- */

/* Turns tracking on, or changes its options. is_broadcast must stay as it is. */
void tracking_begin(struct session *session, struct tracking_options options);
void tracking_end(struct session *session); /* harmless if it is off */

bool tracking_has_room(const struct sessions *sessions, size_t prefix_bytes);
void tracking_add_prefix(struct session *session, struct text prefix);

/* ---- For the requests of a tracker ---- */

/* Call it before each request is carried out or refused. command: NULL if it names none. */
void tracking_pass_command(struct session *session, const struct command *command);

/* Notes the keys of a command of the store. Call it in the step that asks the store, and after asking. */
void tracking_note_keys(struct session *session, const struct command *command, const struct text *words, size_t count);

void tracking_note_entry(struct session *session, raft_index index); /* it holds a command of this session */

/* ---- For all sessions ---- */

/* Takes a REPORT_CHANGED or REPORT_FLUSHED. Returns how much work that was, in steps (allowance.h). */
uint64_t tracking_take_report(struct sessions *sessions, const struct report *report);

void tracking_invalidate(struct session *session);       /* its whole cache, if it is a tracker */
void tracking_invalidate_all(struct sessions *sessions); /* because changes may be missing */
void tracking_send(struct sessions *sessions); /* the invalidations whose turn has come; at the end of a round */

#endif
