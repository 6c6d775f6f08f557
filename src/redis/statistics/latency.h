/* latency.h - records how long commands take, from their arrival at this node to their answer.
 *
 * There are three records: histograms (admin/client_stats.h), the slow log, and the history of events.
 * latency_commands.c shows them. Commands that may block, are refused, or are only queued for a transaction, are not
 * timed. The end of a command is also counted in statistics.h.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_LATENCY_H
#define REDIS_LATENCY_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"

#define LATENCY_SAMPLES_MAX 160 /* of each event, as in Redis */

/* The whole time of a command, and its parts: the laps of the leader, and the rest. */
enum latency_event { LATENCY_COMMAND, LATENCY_QUEUE, LATENCY_LAPS, LATENCY_EVENT_COUNT = LATENCY_LAPS + LAP_COUNT };
extern const char *const LATENCY_EVENT_NAMES[LATENCY_EVENT_COUNT];

struct latency_history {
    struct latency_sample {
        int64_t date_s, ms;         /* the longest time in this second */
    } samples[LATENCY_SAMPLES_MAX]; /* the oldest first */
    size_t count;
    int64_t ms_max; /* includes samples that were dropped */
};

/* Why a command was slow. A full slow log drops the oldest command of the first cause that fills over a quarter of it.
 * So commands that ran long can keep half of the log, and new stalls still show. */
enum slow_cause { SLOW_WAITED, SLOW_UNKNOWN, SLOW_RAN, SLOW_CAUSE_COUNT };

struct slow_command {
    TAILQ_ENTRY(slow_command) in_log, in_cause;
    uint32_t run_us; /* as in struct laps, if it ran long; otherwise 0 */
    unsigned database;
    int64_t id, date_s;
    int64_t us[LATENCY_EVENT_COUNT];           /* the parts are zeros if no leader has measured any */
    struct mailraft_buffer words;              /* as a reply */
    char peer[SESSION_ADDRESS_MAX], name[129]; /* of the client; a longer name is cut */
};

struct latency {
    int64_t slow_us;        /* slowlog-log-slower-than; -1: off */
    int64_t slow_count_max; /* slowlog-max-len */
    int64_t threshold_ms;   /* latency-monitor-threshold; 0: off */

    TAILQ_HEAD(slow_log, slow_command) slow_log; /* the oldest first */
    struct slow_log by_cause[SLOW_CAUSE_COUNT];  /* the same commands, likewise */
    int64_t slow_count, cause_counts[SLOW_CAUSE_COUNT], next_id;
    struct latency_history histories[LATENCY_EVENT_COUNT];
};

struct latency *latency_new(void);
void latency_free(struct latency *latency);
void latency_trim(struct latency *latency, int64_t count); /* keeps at most this many commands in the slow log */

/* Begins to time the command that the session has just carried out. Records it at once if it has no exchange. */
void latency_begin(struct session *session, const struct text *words, size_t count);

/* Records the command of an exchange that is about to be answered. */
void latency_end(struct exchange *exchange, const struct mailraft_buffer *answer);

/* Returns the place of a command among the figures. It has no name yet if the command was never used. */
struct command_times *latency_times_of(struct client_stats *stats, const struct command *command);

#endif
