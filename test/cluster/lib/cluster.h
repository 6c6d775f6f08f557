/* cluster.h - starts real nodes on 127.0.0.1, and follows what they do by their state logs.
 *
 * Checks:  each line that is read is checked. The test fails if a term has two leaders.
 * Files:   configs and data are in a new folder in $TMPDIR or /tmp. It is kept if the test fails. */
#ifndef CLUSTER_CLUSTER_H
#define CLUSTER_CLUSTER_H

#include "check.h"
#include "cluster/lib/process.h"
#include "ports.h"
#include "state_log.h"

#define CLUSTER_NODES_MAX 7
#define CLUSTER_TERMS_MAX 65536
#define CLUSTER_PATH_MAX  256

/* For tests that need the default disk_stall_ms. With the thread sanitizer, which check.h recognizes by its own runner,
 * everything takes about ten times as long. */
#ifdef CHECK_PLAIN_RUNNER
#define SLOW_ELECTIONS "\"election_timeout_ms\":{\"min\":3000,\"max\":4000},\"heartbeat_ms\":100"
#else
#define SLOW_ELECTIONS "\"election_timeout_ms\":{\"min\":1000,\"max\":2000},\"heartbeat_ms\":100"
#endif

/* These settings tolerate a busy disk, but no frozen node. They are for marked tests that wait for election timeouts,
 * or run an earlier release. */
#define TOLERANT SLOW_ELECTIONS ",\"disk_stall_ms\":60000"

/* Stands for the settings in steady.json, except those that the test names itself. With them, the leader changes only
 * if the test causes it, even if the nodes are frozen for seconds. */
#define STEADY "STEADY"

/* The settings for the files of cluster_make_certificates(). More: "", or further members of "tls" after a comma. */
#define WITH_TLS(More)                                                                                                 \
    "\"tls\":{\"cert_file\":\"node{id}.crt\",\"key_file\":\"node{id}.key\",\"ca_file\":\"ca.crt\"" More "}"

struct cluster_node {
    struct process process;
    char name[24];
    int id;
    const char *host; /* for peers and clients; default: 127.0.0.1 */
    int port, port_holder;
    int client_port, client_port_holder; /* 0: it serves no clients (serving.h) */
    int admin_port, admin_port_holder;   /* 0: it serves no HTTP */
    bool paused;
    const char *option;                /* one more argument for its next start; NULL: none */
    char reach[CLUSTER_NODES_MAX][64]; /* the value of --reach for each other node; "": none */
    uint64_t asked;                    /* lines written to its standard input since its start */
    /* Read from its state log. */
    bool is_starting; /* it has not read its term yet, but may already log what clients do */
    uint64_t term;
    int follows;           /* the leader that it follows, or itself; 0: none */
    uint64_t follows_term; /* the term in which this is true */
    /* The newest leader that it has reported in this life. A node reports each leader once per term. */
    int told;
    uint64_t told_term;
};

struct cluster {
    int count;
    const char *program; /* the environment variable with the path of the program; default: MAILRAFTD */
    const char *birth;   /* for configs that are written from now on; default: "all" */
    const char *secret;  /* cluster.secret in those configs: a text or {...}; default: NULL, none */
    int listed;          /* those configs list the nodes 1 to this one; default: all */
    int64_t wait_ms;     /* how long a wait may see no progress; default: PROCESS_WAIT_MS */
    char folder[64];
    struct cluster_node nodes[CLUSTER_NODES_MAX]; /* node N is at N - 1 */
    uint64_t first_term;                          /* a test with large terms sets this, because ... */
    int leader_of[CLUSTER_TERMS_MAX];             /* ... the leader of a term is at term - first_term; 0: none */
    int leader;                                   /* leader of the newest term that had one */
    uint64_t leader_term;
    bool is_unborn; /* the nodes began without data, and cluster_settle() has not seen the birth yet */
};

/* Makes a folder with a config for each node, and reserves their ports. Starts nothing. settings: more members for the
 * JSON object of each config, such as "\"heartbeat_ms\":20", or NULL. */
struct cluster *cluster_new(int count, const char *settings);
/* Does the same, and starts all nodes. */
struct cluster *cluster_start(int count, const char *settings);
void cluster_free(struct cluster *cluster); /* kills all nodes and removes the folder */

/* Writes all configs again, after the test has changed the birth, or the host or client port of a node. */
void cluster_write_configs(struct cluster *cluster, const char *settings);
void cluster_write_config_of(struct cluster *cluster, int id, const char *settings); /* only that of one node */
/* Writes a node's config again, with other ports for the nodes. So nodes can have different views of where the others
 * are. ports: by node; the node listens on its own. */
void cluster_write_config(struct cluster *cluster, int id, const int *ports, const char *settings);
/* Runs test/cluster/certificates for the cluster's folder and nodes. edit: the script's EDIT, or NULL. */
void cluster_make_certificates(const struct cluster *cluster, const char *edit);
/* From its next start on, a node reaches another one only at this address, such as that of a relay. */
void cluster_reach(struct cluster *cluster, int from, int to, const char *host, int port);
/* Path of a file in the cluster's folder. */
void cluster_path(const struct cluster *cluster, const char *name, char path[CLUSTER_PATH_MAX]);

struct cluster_node *cluster_node(struct cluster *cluster, int id);
void cluster_start_node(struct cluster *cluster, int id, const char *const *environment);
void cluster_kill(struct cluster *cluster, int id); /* sends SIGKILL and waits for the end */
void cluster_pause(struct cluster *cluster, int id);
void cluster_resume(struct cluster *cluster, int id);
/* Sends SIGTERM and waits for the end; fails unless the status is 0. */
void cluster_stop(struct cluster *cluster, int id);
/* Returns the exit status, or 128 plus the number of the signal. */
int cluster_await_end(struct cluster *cluster, int id);

/* Waits until all running nodes follow the newest leader, which must be running, too. Returns its id. Paused nodes do
 * not count as running. For a new cluster, it also does cluster_await_birth(). */
int cluster_settle(struct cluster *cluster);
bool cluster_is_settled(struct cluster *cluster); /* whether this is the case, by the lines that were read */
/* Waits until all running nodes have saved the cluster's uuid. That can be after the first write was answered. Until
 * then, a node refuses SAVE, may take itself for a new node after a restart, and may need all votes for an election. */
void cluster_await_birth(struct cluster *cluster);
/* Waits until a later term than this one has a leader. Returns its id. */
int cluster_later_leader(struct cluster *cluster, uint64_t term);

/* Waits for a line that contains this text, after the last line that was found this way, and returns it. */
__attribute__((format(printf, 3, 4))) const char *cluster_expect(struct cluster *cluster, int id, const char *format,
                                                                 ...);
const char *cluster_expect_error(struct cluster *cluster, int id, const char *text); /* the same for standard error */
/* Fails if a node has ever printed this text. */
__attribute__((format(printf, 3, 4))) void cluster_assert_never(struct cluster *cluster, int id, const char *format,
                                                                ...);

/* Reads lines until holds(cluster, context) is true. Fails at the deadline with a message that names `what`. */
void cluster_wait(struct cluster *cluster, const char *what, bool (*holds)(struct cluster *cluster, void *context),
                  void *context);

void cluster_print_logs(const struct cluster *cluster); /* for a test that is about to fail */

/* Returns the number behind "key=" in a line. Fails if there is none. */
uint64_t line_number(const char *line, const char *key);

uint64_t cluster_recovered_term(void); /* the first_term of a cluster that is restored or forced at about this time */

#endif
