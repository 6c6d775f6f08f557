/* statistics.h - counts the commands, errors and traffic of this node's clients, for INFO. CONFIG RESETSTAT starts all
 * counts anew.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_STATISTICS_H
#define REDIS_STATISTICS_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"
#include "store/scripts/transcript.h"

#define STATISTICS_COMMANDS_MAX 1024 /* more than there are commands and subcommands */
#define ERROR_CODES_MAX         128  /* scripts can invent codes, so further ones count only in `errors` */
#define ERROR_CODE_BYTES_MAX    32   /* the final zero included */

struct command_counts {
    const struct command *command; /* NULL: this place is free */
    uint64_t calls, us;
    uint64_t failed;   /* the calls that were answered with an error */
    uint64_t rejected; /* this node has refused to begin the command. These are no calls */
};

/* Other modules count these since the start, and never reset them. */
struct outer_counts {
    uint64_t hits, misses, expired, expired_fields, returned, connections, refused, reads, writes, input_excesses,
        output_excesses;
    uint64_t snapshots_sent;
};

struct traffic {
    int64_t us;
    uint64_t input_bytes, output_bytes;
};

struct largest_buffers {
    size_t input_bytes, output_bytes; /* of any one client, now or in the last PEAK_SECONDS */
};

struct client_counts {
    size_t blocked, timed, subscribers, watchers;
    struct largest_buffers largest;
    int64_t counted_us;
};

struct statistics {
    uint64_t input_bytes; /* of requests, without TLS. The queue counts sessions->output_bytes */
    uint64_t errors;
    int64_t second;                  /* of the clock, in which the last command came */
    uint64_t in_second, in_previous; /* the commands of that second, and of the one before */
    struct traffic samples[2]; /* the totals at the first command of that second, and of the last one with commands */
    struct outer_counts at_reset;
    uint64_t evicted_before;                                 /* the cluster's count at that time */
    struct command_counts commands[STATISTICS_COMMANDS_MAX]; /* a hash table */
    struct error_count {
        char code[ERROR_CODE_BYTES_MAX];
        uint64_t count;
    } codes[ERROR_CODES_MAX];
    size_t code_count;
    struct client_counts clients; /* as INFO has counted them last */
    int64_t next_rollback_log_us; /* until then, the rollback of a script is counted but not logged */
};

void statistics_count_request(struct session *session); /* whatever becomes of it */

/* Counts a command that has ended. */
void statistics_count_call(struct sessions *sessions, const struct command *command, int64_t took_us,
                           const struct mailraft_buffer *answer);

void statistics_count_rejection(struct sessions *sessions, const struct command *command);     /* NULL is fine */
void statistics_count_answer(struct sessions *sessions, const struct mailraft_buffer *answer); /* if it is an error */

/* The commands of transactions and scripts count without a time, because that belongs to EXEC or the script. */
void statistics_count_record(const struct session *session, const struct transcript_record *record);
void statistics_note_queued(struct exchange *exchange, const struct command *command); /* the next one of its EXEC */

/* Counts the errors within an answer of EXEC or a script, and the queued commands if they have run. */
void statistics_count_parts(const struct exchange *exchange, const struct mailraft_buffer *answer);

uint64_t statistics_rate(const struct sessions *sessions); /* the requests of the last whole second */

/* Returns the traffic of the last one or two seconds. If there were no commands, it reaches back to the last ones. */
struct traffic statistics_traffic(const struct sessions *sessions);

/* The next three take any session, because they need a connection to ask. */
struct outer_counts statistics_outer(const struct session *session); /* since the last reset */
struct largest_buffers statistics_largest_buffers(const struct session *session);
void statistics_reset(const struct session *session);

#endif
