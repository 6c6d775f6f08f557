/* following.h - repeats the commands of a source's shards in the target, each exactly once (follow.h).
 *
 * follow.c connects the remotes and joins the streams. These functions work until an error, which ends that attempt.
 * Errors:    in `err`. After a NETWORK_ERROR, a new attempt can go on from the target's bookmark. */
#ifndef MOVE_LIVE_FOLLOWING_H
#define MOVE_LIVE_FOLLOWING_H

#include "move/live/bookmark.h"
#include "move/live/shards.h"
#include "move/names.h"
#include "move/portion.h"

#define FOLLOWING_RETRY_NS       250000000
#define FOLLOWING_EXCLUDE_ADVICE "Add an --exclude for the key that this command modifies to continue without that key"

/* A feed is our knowledge of one shard. Its stream and its place have the same index. */
struct feed {
    struct remote source; /* for INFO. In a switch, it leads to the shard's primary if that can be reached */
    int64_t heard_us;
    int64_t first_end;  /* the source's offset when this mover first joined it; 0: it has not */
    int64_t idle_since; /* the commands from this offset to the place have changed nothing; INT64_MAX: not known */

    /* These fields are what the source has shown when the switch began. */
    int64_t changes, saves;
    int64_t last; /* its offset; INT64_MAX without a switch */
};

struct following {
    const struct plan *plan;
    const struct plan *former; /* chooses the keys during following_finish_units(); otherwise NULL */
    struct mailraft_error *err;
    struct shards shards;
    struct remotes streams; /* bring the commands of the shards */
    struct feed *feeds;
    struct remote target;
    struct bookmark bookmark;         /* its fields may run ahead of its text until following_commit() */
    struct mailraft_buffer formatted; /* the next text of the bookmark */
    struct names left_out;            /* as in the target (left_out.h) */
    int64_t kept_alive_us;            /* when the streams last got a sign of life */
    uint64_t skipped;                 /* commands in foreign slots that have not been reported yet */
    char copying[48];                 /* begins the bookmarks of this mover's copies */

    bool has_begun;         /* the target has had a bookmark of ours, so network errors are overcome */
    bool has_had_position;  /* so a missing bookmark means that the following has ended */
    bool has_switched;      /* the bookmark has said "switching" */
    bool has_copied;        /* this mover has made a copy of its own */
    bool has_verified;      /* the switch has found each key of the source in the target */
    bool has_seen_progress; /* the present attempt has shown that the servers work */
    bool has_lost_turn;     /* in the present attempt */
    bool is_stuck;          /* the last attempt has stopped at a command that is older than this mover */
    bool begins_again;      /* the bookmark is given up, although the source could go on from it */
    bool has_warned, has_warned_of_slots, has_warned_of_databases;
    bool is_source_old; /* it cannot let fields expire, so the switch need not look into hashes */
    bool has_changes;   /* the feeds have their counts for the switch */

    /* These fields hold the commands that were read from one stream behind its place. */
    int64_t database;
    struct mailraft_buffer functions; /* FUNCTION commands in RESP, which a script cannot repeat */
    size_t function_count;
    bool spoils_target;            /* the last command is one that no mover can pass */
    struct mailraft_buffer points; /* the struct point around each unit (delivery.h) */
    struct portion portion;
    struct words words; /* of the present command */
};

/* Applies the whole portion, and sets the bookmark to a text. */
bool following_commit(struct following *following, const char *text);

bool following_has_turn(struct following *following);   /* the target's bookmark is still the one that we know */
bool following_lose_turn(struct following *following);  /* raises the error that it is not */
bool following_check_turn(struct following *following); /* both of these */

/* Returns whether the target's bookmark has a text. If so, it also learns which keys are left out there. */
bool following_has_come_to(struct following *following, const char *text);

/* Connects to the target again after a NETWORK_ERROR of it, however long that takes. The streams stay open, because
 * they may hold the last copy of some writes. Returns false for any other error, and in a switch. */
bool following_reconnect(struct following *following);
void following_keep_alive(struct following *following); /* gives the streams a sign of life, if one is due */

/* Fails, and sets the bookmark to "failed", if the target has evicted keys since the first copy began. */
bool following_check_evictions(struct following *following);

void following_report_skipped(struct following *following);

/* Adds to the error about a command how the user can go on, and returns false. advice: a sentence, or NULL. */
bool following_stop(struct following *following, const char *advice);

/* Applies the rest of each command or transaction that the target has a part of. former: the plan by which it was cut
 * into pieces. Keys that only the present plan excludes are left out if they are in the way. */
bool following_finish_units(struct following *following, const struct plan *former);

/* Applies commands until each shard is at its last offset. If a source fails, the whole commands and transactions that
 * have come from any shard are still applied. */
bool following_catch_up(struct following *following);
bool following_has_caught_up(const struct following *following);

/* Checks that the streams still lead to the right servers. A primary that was replaced may well go on answering.
 * must_know: otherwise the following goes on if nobody can be asked. */
bool following_check_shards(struct following *following, bool must_know);
bool following_refuse_layout(struct following *following); /* raises the error that the bookmark has other shards */

#endif
