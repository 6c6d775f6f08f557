/* nodes.h - runs a cluster on this machine, and follows it by the state logs.
 *
 * Each node's standard output is a pipe. One loop reads all of them, and keeps what the newest lines say about each
 * node. The time of an event is when its line arrives here, as for anybody who waits for a new leader.
 *
 * Errors:    the functions return none. The benchmark ends if a node cannot start, or ends by itself. */
#ifndef BENCH_NODES_H
#define BENCH_NODES_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "bench.h"
#include "ports.h"

#define NODES_MAX     5
#define NODES_WAIT_US 30000000 /* longest wait for an event */

struct settings {
    const char *name; /* for file names */
    int timeout_min_ms, timeout_max_ms, heartbeat_ms;
    bool fast_failover;
    bool serves_clients;
    const char *more; /* of the config: ", \"key\": value"; NULL: nothing */
};
extern const struct settings DEFAULT_SETTINGS;

struct bench_node {
    pid_t pid;  /* 0: not running */
    int output; /* reads its standard output; -1: closed */
    int port, port_holder, client_port, client_port_holder;
    char text[8192]; /* the beginning of an unfinished line */
    size_t text_size;
    bool ending; /* it was killed, so its end is expected */

    /* Read from its state log. */
    uint64_t term;
    bool following;        /* its last line had role=FOLLOWER */
    int leader;            /* leader of its term; 0: none that it has reported */
    unsigned connected;    /* nodes to which it is connected; bit N is node N */
    int64_t led_us;        /* when its newest "Leader!" arrived (clock_now_us); 0: it has not led */
    int64_t led_wall_us;   /* the time in that line */
    int64_t stood_wall_us; /* the time in the line that ended its last role as a follower */
};

struct nodes {
    struct nodes *opened_before; /* must be closed after these; NULL: none */
    int count;
    const char *program; /* path of mailraftd; may be changed before the first start */
    char folder[PATH_MAX / 4];
    char stuck_path[PATH_MAX / 4 + 100]; /* file for the lines if a wait takes too long */
    struct bench_node list[NODES_MAX];   /* node N is at N - 1 */
    int leaders;                         /* number of events "Leader!" so far */
    char *record;                        /* all lines since nodes_forget_record() */
    size_t record_size, record_room;
};

/* Makes the folder and the config, and reserves the ports. Starts nothing. */
void nodes_open(struct nodes *nodes, const struct workplace *workplace, const struct settings *settings, int count);
/* Adds one more node to the config. Does not start it. */
void nodes_add(struct nodes *nodes, const struct settings *settings);
/* Kills all nodes and removes the folder. */
void nodes_close(struct nodes *nodes);

void nodes_start(struct nodes *nodes, int id);
void nodes_start_all(struct nodes *nodes);
void nodes_kill(struct nodes *nodes, int id); /* sends SIGKILL; nodes_reap() waits for the end */
void nodes_reap(struct nodes *nodes, int id);

/* Reads the output of all nodes. If there is none, waits for it until the deadline. */
void nodes_read(struct nodes *nodes, int64_t deadline_us);

/* Reads until the deadline. */
void nodes_watch(struct nodes *nodes, int64_t deadline_us);

/* Returns the leader if all nodes follow it in the same term and all are connected to each other. Otherwise returns
 * 0. */
int nodes_settled_leader(const struct nodes *nodes);

/* Reads until there is such a leader, and returns it. */
int nodes_settle(struct nodes *nodes);

/* Ends the benchmark, because an event did not come within NODES_WAIT_US. */
__attribute__((noreturn)) void nodes_die_stuck(struct nodes *nodes, const char *waited_for);

void nodes_forget_record(struct nodes *nodes);
void nodes_note(struct nodes *nodes, int64_t wall_us, const char *text); /* adds our own line to the record */
void nodes_save_record(struct nodes *nodes, const char *path);           /* saves all lines, sorted by time */

#endif
