/* path.h - the path that a request takes, and the reason why it cannot leave yet. src/paths.md has a table of each.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_PATH_H
#define REDIS_PATH_H

struct exchange;
struct session;
struct sessions;

enum request_path {
    /* A query reads this node's own copy: */
    PATH_LEASE,   /* at once, before it has an exchange (session_read_now) */
    PATH_LOCAL,   /* behind a barrier (local_reads.h), on the clients' thread */
    PATH_APPLIER, /* on the applier; a PATH_LOCAL changes to this when its barrier has ended */
    /* A query goes to the leader: */
    PATH_LEADER, /* as a query */
    PATH_BEHIND, /* as a query that waits for the commands before it */
    PATH_LOGGED, /* through the log */
    PATH_JOINED, /* through a trial, between scripts */
    /* A command goes to the leader: */
    PATH_COMMAND, /* through the log */
    PATH_TRIAL,   /* through a trial, as a script or between scripts */
    PATH_COUNT
};

extern const char *const PATH_NAMES[PATH_COUNT];

/* Why the first unsent request of a session is held. */
enum hold {
    HOLD_NONE,
    HOLD_DRAIN,   /* the drain will drop it */
    HOLD_ABORTED, /* its session gets no more answers */
    HOLD_STEP,    /* its session is within a step, in which a refusal could not be sent */
    /* pipeline.h */
    HOLD_NO_LEADER,   /* this node has no route, or serves nobody */
    HOLD_BACKOFF,     /* the leader has just refused a request */
    HOLD_CHOKED,      /* the client does not read */
    HOLD_USERS,       /* this node's users may be old */
    HOLD_ANSWER_ROOM, /* earlier answers may fill the room for its own */
    HOLD_TRIAL,       /* it runs in a trial and the requests in flight do not, or the reverse */
    HOLD_LONE_SCRIPT, /* the script in flight must travel alone */
    HOLD_OLD_ROUTE,   /* requests are in flight over another route */
    HOLD_RETRY,       /* it has come back, and later requests are in flight */
    HOLD_QUERY,       /* it is a command, and would overtake a query */
    HOLD_STAMP,       /* the requests in flight have another stamp */
    HOLD_LOCAL_READ,  /* it needs the leader, and would overtake a local query */
    HOLD_LEADER_READ, /* it is local, and would overtake a query at the leader */
    /* precedence.h */
    HOLD_SUBSCRIPTION, /* it could notice a change of subscriptions that is under way */
    HOLD_APPLICANT,    /* another session's SUBSCRIBE waits for the users */
    HOLD_STRAGGLER,    /* an earlier XREAD of another session has not reached the store */
    /* throttle.h */
    HOLD_DISK,     /* the leader takes no more entries until a disk has caught up */
    HOLD_EVICTION, /* evictions lag behind the writes */
    HOLD_COUNT
};

extern const char *const HOLD_NAMES[HOLD_COUNT];

/* Returns whether more requests than usual may be logged, or join trials. That saves round trips, but takes room on
 * all disks, and memory for answers that cannot be asked for again. */
bool path_may_mix(const struct sessions *sessions);

/* Returns whether a session is treated as shared by several callers. Their requests come while others are in flight,
 * so the queue does not show what follows. */
bool path_is_shared(const struct session *session);

/* Returns the path that a session's first unsent request would take if it left now. Changes nothing. */
enum request_path path_choose(const struct exchange *exchange);

/* Notes that a request leaves on the path that was chosen, because the next choices depend on that. */
void path_take(struct exchange *exchange, enum request_path path);

/* Returns whether the leader gets the request as a command. */
static inline bool path_is_proposed(enum request_path path)
{
    return path == PATH_LOGGED || path == PATH_JOINED || path == PATH_COMMAND || path == PATH_TRIAL;
}

static inline bool path_is_logged_query(enum request_path path)
{
    return path == PATH_LOGGED || path == PATH_JOINED;
}

static inline bool path_is_tried(enum request_path path)
{
    return path == PATH_JOINED || path == PATH_TRIAL;
}

#endif
