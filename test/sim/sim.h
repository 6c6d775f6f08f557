/* sim.h - simulates a whole cluster in one thread, in virtual time.
 *
 * The simulator runs the real code of server, scribe, log, mail piles and service. It replaces clock, random numbers,
 * threads, disks and network. All its random choices come from the seed. So the same calls with the same seed give the
 * same run, byte for byte.
 *
 * Machines:  a machine has an id and a disk. At most one process runs on it at a time, which is called a life: a node,
 *            or a function of the test. If a life is killed, all its memory is freed. If it ends by itself, it must
 *            have freed its memory.
 * Time:      passes only in functions that say so. Each life has its own clock, so times of two lives cannot be
 *            compared.
 * Checks:    the simulator checks Raft's invariants all the time (checker.c and the files check_*.c). If one is
 *            violated, it prints the invariant, the time and the seed on stderr, and aborts.
 * Calls:     only one simulation can exist in a process. Simulated code may call sim_now_us() and sim_random(), but no
 *            other function of this file. */
#ifndef SIM_SIM_H
#define SIM_SIM_H

#include "base/cargo/admin.h"
#include "counter.h"
#include "raft/node.h"
#include "raft/server.h"

struct sim;

struct sim *sim_new(uint64_t seed);
void sim_free(struct sim *sim); /* kills all lives and frees everything */

/* ---- Nodes ---- */

/* Fills in the default settings of a node in a cluster of nodes 1 to count: election timeouts of 150 to 300 ms, a
 * heartbeat every 50 ms, fast failover, and the data folder SIM_DATA_DIR on the node's own disk. Log files and cache
 * are so small that a few hundred entries fill them. No snapshots are written. The node has no state machine. A
 * majority can found the cluster, so that tests can leave members out. */
#define SIM_DATA_DIR "/data"
void sim_configure(struct node_settings *settings, raft_id id, int count);
struct member sim_member(raft_id id); /* with the address that these settings give it */

/* Adds a machine and starts a node on it. The node runs as soon as time passes, for example in sim_settle(). */
void sim_add_node(struct sim *sim, const struct node_settings *settings);
void sim_add_cluster(struct sim *sim, int count); /* nodes 1 to count with default settings */

void sim_stop(struct sim *sim, raft_id id);      /* like SIGTERM; the node takes some time to end */
void sim_kill(struct sim *sim, raft_id id);      /* like SIGKILL; the disk keeps all written data */
void sim_power_cut(struct sim *sim, raft_id id); /* also loses random parts of unsynced data */
void sim_restart(struct sim *sim, raft_id id);   /* starts a new life; the old one must have ended */
void sim_pause(struct sim *sim, raft_id id);     /* like SIGSTOP; mail waits in the sockets */
void sim_resume(struct sim *sim, raft_id id); /* like SIGCONT; waiting mail arrives after due timers, within a few ms */
/* Like sim_resume(), but the process can tell that a signal had stopped it (clock_holdups). */
void sim_continue(struct sim *sim, raft_id id);

/* Sets how far the wall clock of a machine is ahead. Default: 0. */
void sim_set_wall_clock(struct sim *sim, raft_id id, int64_t lead_us);

bool sim_lives(const struct sim *sim, raft_id id);
/* Returns whether node_run() succeeded in the last life that ended by itself. Otherwise sets *err, which may be
 * NULL. */
bool sim_ended_well(const struct sim *sim, raft_id id, struct mailraft_error *err);

/* ---- Clients ---- */

/* Gives a counter as state machine (counter.h) and a client to all nodes that are started from now on. */
void sim_count(struct sim *sim);
/* Proposes a request at a node. The simulator checks the answer. Returns false if the node is not running, or has too
 * many proposals without an answer. */
bool sim_propose(struct sim *sim, raft_id id, const char *request);
bool sim_may_propose(const struct sim *sim, raft_id id); /* whether sim_propose() would return true */
/* Like sim_propose(), but a node that follows a leader forwards the request to it. */
bool sim_propose_anywhere(struct sim *sim, raft_id id, const char *request);
void sim_ask_barrier(struct sim *sim, raft_id id); /* if the node may propose. Its client checks the reply */
/* Gives an operator's request to a running server, once. Returns the number that the answer will have. */
uint64_t sim_order(struct sim *sim, raft_id id, const struct admin *order);
int sim_not_answered(const struct sim *sim, raft_id id); /* proposals without an answer, in the present life */
uint64_t sim_outcomes(const struct sim *sim, enum outcome outcome);   /* answers with this outcome, over all nodes */
const struct counter *sim_counter(const struct sim *sim, raft_id id); /* of the present life; NULL: none */

/* From now on, nodes run through the public library, in programs that call it by themselves (embedder.c). */
void sim_embed(struct sim *sim);

/* Lets the program of a stopped node found a new cluster on its last backup, or else on its folder, and checks that.
 * The folder must have only committed entries. No node may run afterwards. */
void sim_refound_embedded(struct sim *sim, raft_id id, bool restores);

/* Gives the key-value service to all nodes that are started from now on. Clients connect to it by cables (cable.h). The
 * checker compares SIM_KEYS_MAX keys between the nodes. */
#define SIM_KEYS_MAX     96
#define SIM_DATABASES    2 /* each has as many of the keys, with the same names */
#define SIM_KEY_TEXT_MAX 16
void sim_serve(struct sim *sim, int64_t client_timeout_us);
void sim_key_name(int key, char name[SIM_KEY_TEXT_MAX]);

/* ---- Looking at nodes ---- */

struct server *sim_server(struct sim *sim, raft_id id); /* NULL: the server is not running */
/* Returns the leader of the highest term, if a majority of the running members follows it. Otherwise NO_ONE. */
raft_id sim_leader(struct sim *sim);

/* ---- Time ---- */

int64_t sim_now_us(const struct sim *sim);    /* since the start of the simulation */
void sim_run_us(struct sim *sim, int64_t us); /* lets this much time pass */
/* Lets time pass until holds(sim, context) returns true. Returns false if that takes longer than us. */
bool sim_run_until(struct sim *sim, int64_t us, bool (*holds)(struct sim *sim, void *context), void *context);
bool sim_run_until_leader(struct sim *sim, int64_t us);
/* Runs until all threads wait for a timer or for mail. Time passes only while disks are busy. Does not wait for a disk
 * that hangs. */
void sim_settle(struct sim *sim);

uint64_t sim_random(struct sim *sim); /* the next random number of the seed */

/* ---- The test as the network ---- */

/* Stops the simulated network. From now on the test plays all peers of a node: it takes the node's messages with
 * sim_sent(), and sends messages with sim_put() and similar functions. The peers need no machine. */
void sim_script_network(struct sim *sim);

/* Takes the oldest message that a node has sent to a peer, over any channel. Returns false if there is none. The
 * caller must free *entries and *body. They are NULL and empty if the message has none. Messages that the test has not
 * taken count as waiting in the node's outbox (mailbox_waiting_bytes). */
bool sim_sent(struct sim *sim, raft_id from, raft_id to, struct message *message);
bool sim_sent_entries(struct sim *sim, raft_id from, raft_id to, struct message *message, enum channel *channel,
                      struct batch **entries);
bool sim_sent_body(struct sim *sim, raft_id from, raft_id to, struct message *message, struct mailraft_buffer *body);
bool sim_sent_nothing(struct sim *sim, raft_id from); /* to no peer at all */
void sim_forget_sent(struct sim *sim, raft_id from);

/* Puts a message from message->server_id on a node's pile. It comes over the peer's urgent connection. If it has
 * entries, it comes over the bulk connection, and if it is a FORWARD or FORWARDED with a body, over the clients
 * connection. Entries and body are copied. Before the first message of a peer, all connections between the two are
 * opened (LETTER_CONNECTED, LETTER_REACHED), except those that the test has opened or closed itself. If the peer's
 * connection is closed, it is opened again with the next number. A RESPONSE_APPEND_ENTRIES or FORWARDED with
 * request_connection 0 gets the number of the present connection. */
void sim_put(struct sim *sim, raft_id to, const struct message *message);
void sim_put_entries(struct sim *sim, raft_id to, const struct message *message, const struct batch *entries);
/* body: the last message->large_bytes of it are those that follow the body. */
void sim_put_body(struct sim *sim, raft_id to, const struct message *message, const struct mailraft_buffer *body);
void sim_put_over(struct sim *sim, raft_id to, const struct message *message, const struct link *link);
void sim_deliver(struct sim *sim, raft_id to, const struct message *message); /* sim_put(), then sim_settle() */
void sim_deliver_entries(struct sim *sim, raft_id to, const struct message *message, const struct batch *entries);
void sim_deliver_body(struct sim *sim, raft_id to, const struct message *message, const struct mailraft_buffer *body);

/* Returns what a peer will say about itself when a connection opens. The test may change it before. By default, the
 * peer's data id begins with its id, and all else is zero. */
struct introduction *sim_introduction(struct sim *sim, raft_id to, raft_id peer);

/* Opens (LETTER_CONNECTED) or closes (LETTER_DISCONNECTED) the peer's urgent connection of this number. This function
 * and all that follow call sim_settle(). */
void sim_connect_peer(struct sim *sim, raft_id to, raft_id peer, uint64_t incarnation, uint64_t connection);
void sim_disconnect_peer(struct sim *sim, raft_id to, raft_id peer, uint64_t incarnation, uint64_t connection);
/* Opens the peer's next connection of a channel, or closes the present one. */
void sim_open_channel(struct sim *sim, raft_id to, raft_id peer, enum channel channel);
void sim_close_channel(struct sim *sim, raft_id to, raft_id peer, enum channel channel);
void sim_close_peer(struct sim *sim, raft_id to, raft_id peer); /* the urgent connection */
/* Opens the node's own next connection to a peer (LETTER_REACHED), or closes it (LETTER_LOST). */
void sim_reach_peer(struct sim *sim, raft_id id, raft_id peer, enum channel channel);
void sim_lose_peer(struct sim *sim, raft_id id, raft_id peer, enum channel channel);
/* Returns the node's present connection to a peer, which answers to the node must name. incarnation 0: it is closed. */
struct link sim_reached(struct sim *sim, raft_id id, raft_id peer, enum channel channel);

/* ---- The simulated network ---- */

struct sim_network {
    int64_t delay_min_us, delay_max_us; /* of a message; default: 100 to 200 */
    double tail;                        /* share of messages that take up to tail_max_us; default: 0 */
    int64_t tail_max_us;
    /* Shares of messages that are lost or arrive twice. Default: 0. Messages over a bulk or clients connection
     * are lost only together with the connection. */
    double loss, duplication;
    bool reordering; /* messages of a connection can overtake each other */
    /* Forwarded requests and replies never arrive twice, and stay in order. */
    bool has_proxies; /* they keep the connections of a machine open when it loses its power */
};
struct sim_network *sim_network(struct sim *sim); /* may be changed at any time */
bool sim_refuses_a_successor(struct sim *sim);    /* a process calls in vain, because a proxy keeps its predecessor */
/* Lets the proxies end each connection with a dead process whose successor does not call the other end. That end has
 * no way to learn of the death. */
void sim_time_out_proxies(struct sim *sim);

void sim_cut(struct sim *sim, raft_id from, raft_id to);      /* in one direction */
void sim_isolate(struct sim *sim, raft_id id);                /* from and to all machines, in both directions */
void sim_heal(struct sim *sim);                               /* ends all cuts, and widens all links */
void sim_heal_way(struct sim *sim, raft_id from, raft_id to); /* in one direction */
/* Lets a link pass only messages that are smaller than this. Connections can still be opened, even with 0. */
void sim_narrow(struct sim *sim, raft_id from, raft_id to, enum channel channel, size_t bytes);
void sim_throttle(struct sim *sim, raft_id from, raft_id to, enum channel channel,
                  int64_t bytes_per_second); /* 0: ends */
/* Leads the way from one node to another over a hop (hop.h); with 0 bytes a second, over none. If the hop loses
 * nothing, all channels share its buffer. Otherwise it is TCP that is slow: each channel has that speed by itself,
 * and the small packets of the urgent one pass at once. */
void sim_add_hop(struct sim *sim, raft_id from, raft_id to, int64_t bytes_per_second, int lost_percent);
/* Breaks the connections between two running nodes, or only that of one channel. The newest messages on their way are
 * lost. Then the connections are opened again. */
void sim_break_connection(struct sim *sim, raft_id from, raft_id to);
void sim_break_channel(struct sim *sim, raft_id from, raft_id to, enum channel channel);
/* Like sim_break_channel(), but messages on their way arrive late_us later, when the next connection is already
 * open. */
void sim_straggle(struct sim *sim, raft_id from, raft_id to, enum channel channel, int64_t late_us);

/* ---- State logs ---- */

/* Sets which lines of the state logs are kept and written to the trace. Default: LOG_INFO. */
void sim_log_level(struct sim *sim, enum log_level level);
/* Keeps the state logs from now on. This is off by default, because formatting the lines takes most of the time. */
void sim_log_keep(struct sim *sim);
const char *sim_log_text(struct sim *sim, raft_id id); /* all kept lines of a node */
bool sim_log_has(struct sim *sim, raft_id id, const char *text);
int sim_log_count(struct sim *sim, raft_id id, const char *text); /* number of occurrences */
void sim_log_clear(struct sim *sim, raft_id id);
/* Writes everything that happens to a stream (FILE *), one line per event. The stream is borrowed. NULL: stop. */
void sim_trace_to(struct sim *sim, void *stream);

/* ---- Disks ---- */

/* Adds a machine for functions of the test (sim_run_on). */
void sim_add_machine(struct sim *sim, raft_id id);

enum sim_end { SIM_PROCESS_DEATH, SIM_POWER_CUT };
/* Ends the present or next life of a machine in its nth call of base/disk.h, counted from now. 1 is the next call. The
 * call does all, nothing or a random part of its work. */
void sim_end_at_call(struct sim *sim, raft_id id, uint64_t nth, enum sim_end how);
uint64_t sim_disk_calls(const struct sim *sim, raft_id id); /* calls of base/disk.h so far, over all lives */
uint64_t sim_reserved_files(const struct sim *sim);         /* successful calls of disk_reserve(), on all machines */

/* Returns the log to which a function of the test can write. */
struct log *sim_log(struct sim *sim, raft_id id);

/* Runs a function of the test as a life of the machine, together with all threads that it starts. Returns true when the
 * function returns, and false if the life is killed before. */
bool sim_run_on(struct sim *sim, raft_id id, void (*function)(void *context), void *context);

/* Sets how long syncs take. Default: 100. */
void sim_disk_sync_us(struct sim *sim, raft_id id, int64_t min_us, int64_t max_us);
void sim_disk_hang(struct sim *sim, raft_id id, bool hangs); /* while it hangs, no call returns */
void sim_disk_fail_sync(struct sim *sim, raft_id id);        /* the next sync raises STORAGE_ERROR */
/* Makes the next write raise FULL_ERROR or STORAGE_ERROR. */
void sim_disk_fail_write(struct sim *sim, raft_id id, bool full);
/* While the disk is full, files cannot grow (FULL_ERROR). What they have already can be overwritten. */
void sim_disk_fill(struct sim *sim, raft_id id, bool full);
void sim_disk_delay(struct sim *sim, raft_id id, int64_t us); /* the next call takes this much longer */
/* Cancels planned failures and planned ends of the life. A disk that hangs still hangs. */
void sim_disk_mend(struct sim *sim, raft_id id);

/* Reads a file as a process would. Returns the number of bytes from offset on, and 0 if there is no such file. */
size_t sim_disk_read(struct sim *sim, raft_id id, const char *path, uint64_t offset, void *bytes, size_t size);
bool sim_disk_exists(struct sim *sim, raft_id id, const char *path);
/* Damages the disk: changes bytes, or removes a file or folder. This affects written and synced data. */
void sim_disk_put(struct sim *sim, raft_id id, const char *path, uint64_t offset, const void *bytes, size_t size);
void sim_disk_flip(struct sim *sim, raft_id id, const char *path, uint64_t offset); /* inverts one byte */
void sim_disk_remove(struct sim *sim, raft_id id, const char *path);
/* Removes the data folder of a machine without a running life. The checker then knows that the machine's promises are
 * lost. */
void sim_disk_empty(struct sim *sim, raft_id id);

#endif
