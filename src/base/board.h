/* board.h - the figures that a node's threads publish for operators.
 *
 * The figures do not travel as letters, because a probe needs an answer even if a thread hangs.
 * Threads:   each field has one writer, named below. Any thread may read it. Nobody ever waits. */
#ifndef BASE_BOARD_H
#define BASE_BOARD_H

#include <stdatomic.h>

#include "base/cargo/message.h"
#include "base/status.h"
#include "mailraft/buffer.h"
#include "base/thread.h"

/* Bucket i counts durations of up to 2^i microseconds that no earlier bucket counts. The last one has no limit. */
#define HISTOGRAM_BUCKETS 26

struct histogram {
    _Atomic uint64_t counts[HISTOGRAM_BUCKETS];
    _Atomic uint64_t sum_us;
};

/* How a node has seen the leader change. */
enum change_cause { CHANGE_HANDOVER, CHANGE_CLOSED, CHANGE_SILENCE, CHANGE_STEPPED_DOWN, CHANGE_CAUSE_COUNT };

/* A member's answer to a REQUEST_DIARY, for the status page. It is one block of memory. */
struct member_report {
    struct message response;
    int64_t arrived_us;
    size_t size;
    uint8_t bytes[]; /* those that followed the response */
};

#define REPORT_PERIOD_US 500000            /* while reports are wanted, the server asks for them this often */
#define REPORT_SLOTS     (MEMBERS_MAX + 1) /* one for each place in the list of members; this node has the last */

/* How a node's config file differs from what the node read at startup. */
struct config_change {
    bool is_known;   /* the file can be watched */
    bool is_broken;  /* the node would not start with it */
    char names[300]; /* of the settings that wait for a restart, with commas between them */
};

struct board {         /* all zeros at first */
    int64_t period_us; /* the server publishes its status this often; 0: never. Set before the node runs */

    /* The first function appends this node's figures as text. The second returns the state machine's memory limit,
     * given that of the voters. The server's thread calls them, so they must not wait. Both may be NULL, and are set
     * before the node runs. */
    void (*put_figures)(const void *context, const struct status *status, struct mailraft_buffer *text);
    uint64_t (*memory_limit)(const void *context, uint64_t capacity);
    const void *figures_context;

    _Atomic int64_t reports_wanted_until_us; /* the admin's thread writes this */

    /* The server's thread writes these. */
    struct member_report *_Atomic reports[REPORT_SLOTS]; /* the newest; taken over like the status */
    struct status *_Atomic status; /* the newest; NULL: the one reader has taken it over with an exchange */
    _Atomic int64_t published_us;  /* when that was published; 0: the node is still starting */
    struct histogram syncs, round_trips;
    _Atomic uint64_t leader_changes[CHANGE_CAUSE_COUNT];

    /* The thread "signals" writes these. */
    _Atomic uint64_t passwords, secrets; /* how many are in force */
    _Atomic bool reload_failed;
    _Atomic bool has_placeholder; /* a password or secret in force looks like one (config/placeholder.h) */
    struct mutex config_mutex;    /* guards the next field, only while that is copied */
    struct config_change config_change;
};

void histogram_add(struct histogram *histogram, int64_t duration_us);

/* Adds to a figure that has one writer at a time, without the cost of a locked instruction. */
static inline void figure_add(_Atomic uint64_t *figure, uint64_t more)
{
    atomic_store_explicit(figure, atomic_load_explicit(figure, memory_order_relaxed) + more, memory_order_relaxed);
}

#endif
