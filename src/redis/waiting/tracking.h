/* tracking.h - CLIENT TRACKING: tells clients that cache answers when a key has changed.
 *
 * A *tracker* is a session with tracking on. Changes come from this node's own log, as news (store/news.h), whichever
 * node has taken the write. So a failover changes nothing here.
 *
 * Order:     a tracker gets its answers and its invalidations in the order of the log, as if one thread had served it.
 *            Each change has its point in the log, and so has each request, which the leader's reply tells. An answer
 *            waits until the news up to its point have come, and an invalidation waits for the answers before it,
 *            except for a blocked one. An answer of this node itself, such as PONG, has the point of the newest entry
 *            that any client of this node may know of.
 * Reads:     a key is noted when the answer that has read it leaves. If it has changed since the read, it is
 *            invalidated instead (recent_changes.h). The leader says which keys a script has read.
 * Lag:       an answer waits for the news for at most TRACKING_PATIENCE_US. Then the node *lags*, and no answer waits
 *            until it has caught up. Meanwhile each write of a tracker invalidates its whole cache.
 * Overdue:   an invalidation waits for answers no longer than that. If an older answer follows it, the client is
 *            told again behind that answer.
 * Doubt:     if changes may be missing, the whole cache is invalidated: when this node loads a snapshot, has no leader
 *            (outage.h), or gets no entries (census.h). That happens at once, and again behind the answers that are
 *            under way. A tracker that cannot be told anything is disconnected.
 * Rights:    a tracker hears only of keys that its user may read. If that user changes, the whole cache is invalidated.
 * Memory:    if the tables exceed tracking_bytes_max or tracking_keys_max, random keys are invalidated. A tracker that
 *            leaves, or whose whole cache is invalidated, gives up its number. Its keys stay until they change, or are
 *            drawn.
 * Threads:   the clients' thread. */
#ifndef REDIS_TRACKING_H
#define REDIS_TRACKING_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"
#include "store/news.h"

#define TRACKING_CHANNEL     "__redis__:invalidate" /* for a connection with RESP2 */
#define TRACKING_PATIENCE_US 500000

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

    /* Only tracking.c and invalidations.c use the rest. */
    struct session *session;
    uint64_t number;        /* names it in the tables */
    raft_index since_index; /* the entries up to this one are older than the tracker */
    bool has_keys;          /* it has had some in the table */
    LIST_ENTRY(tracker) in_all, in_waiting;
    bool is_waiting;       /* invalidations or an answer wait, so it is in the list of such trackers */
    struct tree due;       /* the invalidations that wait */
    bool is_in_doubt;      /* its whole cache is to be invalidated ... */
    uint64_t doubt_number; /* ... behind the answers of the exchanges up to this number ... */
    int64_t doubt_due_us;  /* ... and by this time; CLOCK_NEVER: that was done, and no answer has left since */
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
void tracking_limit_keys(struct sessions *sessions, int64_t most); /* changes tracking_keys_max */

/* ---- For the requests of a tracker ---- */

/* Returns whether the next request has to wait, and blocks the session if so. A request that changes what the client is
 * told waits for all earlier answers. Call it for every session. */
bool tracking_delay(struct session *session, const struct text *words, size_t count);

/* Call it before each request is carried out or refused. command: NULL if it names none. */
void tracking_pass_command(struct session *session, const struct command *command);

/* Notes the keys of a command of the store. Call it in the step that asks the store, and after asking. step: which
 * operation of its request the command is, from 1. */
void tracking_note_keys(struct session *session, const struct command *command, const struct text *words, size_t count,
                        size_t step);

/* These three are hooks of the queue (hooks.h). */
void tracking_place_reply(struct exchange *exchange, struct letter *reply);
bool tracking_clear_way(const struct exchange *exchange);
void tracking_follow_answer(const struct exchange *exchange);

/* ---- For all sessions ---- */

/* Takes a report with a struct change. Returns how much work that was, in steps (allowance.h). */
uint64_t tracking_take_report(struct sessions *sessions, const struct report *report);
void tracking_take_gap(struct sessions *sessions); /* a REPORT_GAP */

void tracking_invalidate(struct session *session);       /* its whole cache, if it is a tracker */
void tracking_invalidate_all(struct sessions *sessions); /* because changes may be missing */
void tracking_send(struct sessions *sessions); /* the invalidations and answers whose turn has come; ends a round */
int64_t tracking_send_due_us(const struct sessions *sessions); /* a round must end at this time */

int64_t tracking_due_us(const struct sessions *sessions); /* when to call the next function */
void tracking_time_out(struct sessions *sessions);

#endif
