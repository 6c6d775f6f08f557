/* node.h - runs a member of a Raft cluster inside your program, with a state machine of yours (machine.h) or without.
 *
 * Build:     cc program.c $(pkg-config --cflags --libs mailraft). The headers are C11 and C++11.
 * Threads:   any thread may call any function, also at the same time as others. The exceptions are named at
 *            mailraft_node_close() and the callbacks. The functions of the machine must call none of this header.
 *            A node's own threads call the machine and the callbacks, with the stack of an ordinary thread. No C++
 *            exception may leave these calls. A process may have several nodes. A child of fork() must use none of
 *            its parent's. Cancel no thread during a call. Close all nodes before the process calls exit().
 * Ownership: a function borrows its arguments until it returns. Only the machine, the context and tags are kept.
 * Order:     proposals and reads are linearizable: each one that is DONE has taken effect at one moment during its
 *            call, at whichever node it was made. So those of one thread take effect in order. An UNCERTAIN proposal
 *            may take effect after its call has returned, and after later ones.
 * Errors:    a function that fails fills in *err (error.h), which must not be NULL.
 * Process:   the library installs no signal handler, takes no signal and raises no SIGPIPE. It writes only to its data
 *            folder, its peers and log_fd, and ends the process in two cases. If memory runs out, it writes
 *            "mailraft: out of memory" to standard error and calls _exit(1). If one of its assertions fails, it aborts.
 *            To the cluster, both are a crash, which loses nothing that was DONE. */
#ifndef MAILRAFT_NODE_H
#define MAILRAFT_NODE_H

#include "mailraft/machine.h"

#ifdef __cplusplus
extern "C" {
#endif

struct mailraft_node;
struct mailraft_receipt;

/* More classes of errors, directly below MAILRAFT_ERROR. */
extern const struct mailraft_error_class MAILRAFT_TIMEOUT_ERROR; /* no answer came in time */
extern const struct mailraft_error_class MAILRAFT_STOPPED_ERROR; /* the node was stopped, or has failed */
extern const struct mailraft_error_class MAILRAFT_REQUEST_ERROR; /* the request was refused, or is too large */
extern const struct mailraft_error_class MAILRAFT_BUSY_ERROR;    /* there is no room for another submission */

/* ---- Who leads ---- */

enum mailraft_role {
    MAILRAFT_ROLE_FOLLOWER, /* a voter that does not lead. This includes one that stands for election */
    MAILRAFT_ROLE_LEADER,
    MAILRAFT_ROLE_LEARNER,  /* a member without a vote */
    MAILRAFT_ROLE_OUTSIDER, /* not added yet, or removed */
    MAILRAFT_ROLE_STOPPED   /* for good. mailraft_node_close() says whether the node has failed */
};

/* A node's own view of the cluster.
 *
 * MAILRAFT_ROLE_LEADER guarantees that a majority has elected this node for `term`. No other node ever leads in that
 * term, and every later leader has a higher one. The role ends at the latest when no majority has answered for
 * election_timeout_ms.max. It may return in the same term, if the node was only slow.
 *
 * The role does NOT guarantee that no later leader exists. One may be elected before this node finds out, and your
 * thread may be paused between its check and its deed. So use the term as a fencing token: send it with everything that
 * you do as the leader, and let the receiver refuse a term below the highest that it has seen. */
struct mailraft_state {
    enum mailraft_role role;
    int32_t id;        /* of this node */
    int32_t leader_id; /* 0: this node can reach no leader */
    uint64_t term;     /* never falls */

    uint64_t applied_index; /* the last entry that this node's machine has applied; 0: none yet */

    /* This node leads, and its machine has applied all that earlier leaders have committed. A node may be elected long
     * before that, above all after a restart. So wait for this before you act on your own state. */
    bool has_caught_up;

    uint64_t reserved[3]; /* zeros; room for later fields */
};

/* Returns the present state. Never waits for the cluster. */
struct mailraft_state mailraft_node_state(struct mailraft_node *node);

/* ---- Opening and closing ---- */

struct mailraft_options { /* set all to zero first */
    size_t size;          /* sizeof(struct mailraft_options); fields that are added later count as zero */

    /* The JSON config: exactly one of these. Relative paths in it start from the file's folder, or for a text from the
     * working directory. */
    const char *config_path;
    const char *config_text;
    int32_t id; /* which member this node is; 0: as the config says */

    /* The state machine, borrowed until mailraft_node_close() returns. It needs prepare, apply and read. NULL: the
     * cluster only elects leaders. Either all members have a machine or none has. The library has no clients, so it
     * drops the `news` of entries. */
    const struct mailraft_machine *machine;
    uint32_t feature_level; /* the highest that the machine knows (machine.h); 0 means 1 */

    bool rejoin_empty; /* the cluster may take this member back, although its data folder was lost. For one start */
    int log_fd;        /* where the state log goes, such as STDERR_FILENO; is duplicated. 0: nowhere */

    /* Is told the first state and every change, one call at a time, on a thread that does nothing else. The first call
     * may come before mailraft_node_open() returns. States that come and go during a call are left out, so compare the
     * term as well as the role. The last call has MAILRAFT_ROLE_STOPPED. The function may wait, and may call everything
     * here but mailraft_node_close(). May be NULL. */
    void (*on_change)(void *context, struct mailraft_node *node, const struct mailraft_state *state);
    void *context;

    bool tells_caught_up; /* on_change is also called when has_caught_up changes */

    /* Gets the receipt of each mailraft_node_submit(), one call at a time, on a thread that does nothing else. The
     * receipt is valid until it returns. The function may wait, and may call everything here but mailraft_node_close().
     * NULL: the program takes the receipts itself. */
    void (*on_receipt)(void *context, struct mailraft_node *node, const struct mailraft_receipt *receipt);
};

/* Opens or makes the data folder, binds the address for peers, and starts the node. Does not wait for other members,
 * nor until the machine has caught up. Returns NULL after CONFIG_ERROR, BIND_ERROR, STORAGE_ERROR or SERVER_ERROR. Then
 * on_change was never called. */
struct mailraft_node *mailraft_node_open(const struct mailraft_options *options, struct mailraft_error *err);

/* Tells the node to stop, and returns at once. A leader hands over first. Calls that wait return by the time the node
 * has stopped, and later ones fail with STOPPED_ERROR. Stopping twice is harmless. */
void mailraft_node_stop(struct mailraft_node *node);

/* Stops the node, waits for its threads and for calls that wait, and frees it. This takes as long as the disk, the
 * machine or a callback hangs. No other thread may begin a call from now on: if one might, stop the node and join that
 * thread first. Returns false if the node had failed, for example with STORAGE_ERROR. NULL is fine. */
bool mailraft_node_close(struct mailraft_node *node, struct mailraft_error *err);

/* ---- Requests ---- */

/* The functions below work at any member, and wait for the outcome. They send a request again as long as it certainly
 * had no effect, for example after its leader has died. timeout_ms limits the whole call; negative: no limit. With any
 * outcome but DONE, *err says why. */
enum mailraft_outcome {
    MAILRAFT_OUTCOME_DONE,         /* executed exactly once */
    MAILRAFT_OUTCOME_REFUSED,      /* not executed, and the same request would probably be refused again */
    MAILRAFT_OUTCOME_NOT_EXECUTED, /* not executed, now or later. It is safe to try again */
    MAILRAFT_OUTCOME_UNCERTAIN     /* executed once or not at all, and this node cannot tell which */
};

/* Lets the leader prepare and log a request. DONE: the command is on the disks of a majority, and *answer holds what
 * apply has answered. This node's own machine may not have applied it yet: see mailraft_node_barrier(). REFUSED:
 * *answer holds what prepare has answered. It is empty if the request is too large for max_entry_bytes, or if there is
 * no machine.
 *
 * The death of the leader alone makes no proposal UNCERTAIN, because this node finds the outcome in its own log. A
 * proposal on its way becomes UNCERTAIN if the time is over, or if this node stops, is removed, finds its state wrong,
 * or must load a snapshot to catch up.
 *
 * answer: all zeros, or a buffer from an earlier call, whose bytes are replaced. Free it with mailraft_buffer_free().
 * NULL: the answer is dropped. */
enum mailraft_outcome mailraft_node_propose(struct mailraft_node *node, const void *request, size_t size,
                                            int timeout_ms, struct mailraft_buffer *answer, struct mailraft_error *err);

/* Lets the leader's machine answer a query, which is not logged. Never UNCERTAIN. Without a machine, the answer is
 * empty, and only shows that the cluster has a leader. */
enum mailraft_outcome mailraft_node_read(struct mailraft_node *node, const void *query, size_t size, int timeout_ms,
                                         struct mailraft_buffer *answer, struct mailraft_error *err);

/* Waits until this node's own machine has applied all that was committed before the call, at any node. The program may
 * then read its state directly, and the read is linearizable. It needs a lock of its own for that, because apply goes
 * on. A snapshot may be loaded at any time, too, and the read must not see half of it. So restore must build the new
 * state apart, and swap it in with the last portion, or else readers must wait from the first portion to the last.
 *
 * Writes nothing to the log. Never UNCERTAIN. */
enum mailraft_outcome mailraft_node_barrier(struct mailraft_node *node, int timeout_ms, struct mailraft_error *err);

/* ---- Many proposals from one thread ---- */

/* A submission counts until its receipt is taken, and so do the bytes of its request and its answer. An answer
 * that has not come is taken to be as large as the recent ones. If answers turn out larger, submissions wait in this
 * node until you take receipts. Answers can still exceed the bytes in two cases: they grow suddenly while many are on
 * their way, or you wait in another call, such as a barrier, and take no receipts. */
#define MAILRAFT_SUBMITTED_MAX       8192
#define MAILRAFT_SUBMITTED_BYTES_MAX (16 * 1024 * 1024)

struct mailraft_receipt {
    void *tag; /* as given to mailraft_node_submit() */
    enum mailraft_outcome outcome;
    struct mailraft_buffer answer; /* these two: as from mailraft_node_propose() */
    struct mailraft_error error;
    uint64_t reserved[4]; /* room for later fields */
};

/* Proposes a copy of the request, and does not wait. If it returns true, exactly one receipt follows, at the latest
 * when the node has stopped. Otherwise nothing was submitted: BUSY_ERROR at one of the limits above, REQUEST_ERROR or
 * STOPPED_ERROR. After BUSY_ERROR, try again when a receipt has come. A single request of any allowed size has room.
 *
 * Order:     the submissions at one node take effect in the order of the calls, also across a change of leader. One
 *            that is not DONE leaves a gap, and the later ones go on. An UNCERTAIN one may take effect after them.
 *            Receipts come in the same order, so a timeout is reported only after all earlier receipts. If a change
 *            of leader lets later ones pass, a submission is NOT_EXECUTED, with TIMEOUT_ERROR, whatever its timeout.
 * Waiting:   a proposal, read, barrier or backup first waits for the outcomes of this node's earlier submissions.
 * Pressure:  a submission waits in this node until the leader's machine can probably answer it in time. If its time
 *            ends there, it is NOT_EXECUTED. Once the machine is known to be slow, BUSY_ERROR also comes if the
 *            earlier submissions need more than half of timeout_ms.
 * Trials:    each change between commands with and without a trial may cost a commit. */
bool mailraft_node_submit(struct mailraft_node *node, const void *request, size_t size, int timeout_ms, void *tag,
                          struct mailraft_error *err);

/* The next two are for an event loop, in place of on_receipt. */

/* Returns a descriptor that is readable while a receipt is ready, or -1 after CONFIG_ERROR or SERVER_ERROR. Only wait
 * for it, with poll() or the like: the node reads it, and mailraft_node_close() closes it. */
int mailraft_node_receipt_fd(struct mailraft_node *node, struct mailraft_error *err);

/* Takes the oldest receipt, or returns false if it is not ready. Never waits. *receipt: all zeros, or an earlier one,
 * whose answer is replaced. Free the last answer with mailraft_buffer_free(). mailraft_node_close() drops the receipts
 * that were not taken. To get all, stop the node first, and take them when its role is MAILRAFT_ROLE_STOPPED. */
bool mailraft_node_take_receipt(struct mailraft_node *node, struct mailraft_receipt *receipt);

/* ---- Members ---- */

#define MAILRAFT_MEMBERS_MAX 31

struct mailraft_member {
    int32_t id;
    bool is_voter;
    uint64_t reserved[3]; /* zeros; room for later fields */
};

/* Writes the members by this node's own log, sorted by id, and returns how many there are. */
size_t mailraft_node_members(struct mailraft_node *node, struct mailraft_member members[MAILRAFT_MEMBERS_MAX]);

#define MAILRAFT_ADDRESS_MAX 272 /* bytes, with the final zero; likewise the next one */
#define MAILRAFT_ZONE_MAX    72

/* A member, as this node sees it. The leader knows most. */
struct mailraft_member_info {
    int32_t id;
    int32_t priority;
    bool is_voter;
    bool is_connected; /* to this node. At the leader, it also answers in time. True for this node itself */

    /* A constant word. The leader says "ok", "behind", "snapshot", "down", "stuck", "disk-full", "damaged",
     * "wrong-data", "lost-folder" or "other-cluster". Other nodes mostly say "connected" or "down". */
    const char *state;
    int64_t lag;           /* how many of the leader's entries it lacks; -1: not known here */
    int64_t round_trip_us; /* of its last heartbeat; -1: not known here */

    char peer[MAILRAFT_ADDRESS_MAX];   /* "host:port" */
    char client[MAILRAFT_ADDRESS_MAX]; /* as its own config has it, for your program's clients; empty: none */
    char zone[MAILRAFT_ZONE_MAX];      /* empty: none */
    uint64_t reserved[16];             /* zeros; room for later fields */
};

/* Describes a member, or returns false if this node knows none with that id. Never waits for the cluster. The figures
 * may be half a heartbeat old. */
bool mailraft_node_member(struct mailraft_node *node, int32_t id, struct mailraft_member_info *info);

/* Explains the last change of leader, from the notes of all members that answer within a second. Works without a
 * leader, too. The first line names the cause, and the steps follow. The text replaces the buffer's bytes, and has a
 * zero behind it. It is meant for people, so its words may change. Fails with TIMEOUT_ERROR or STOPPED_ERROR. */
bool mailraft_node_why(struct mailraft_node *node, int timeout_ms, struct mailraft_buffer *text,
                       struct mailraft_error *err);

/* The cluster makes one change at a time. An UNCERTAIN one may still be under way, or be complete. */

/* Adds a member. The new node must be running, with a config that lists itself and the members. A voter gets its vote
 * when it has caught up. Adding a learner as a voter promotes it. */
enum mailraft_outcome mailraft_node_add_voter(struct mailraft_node *node, int32_t id, int timeout_ms,
                                              struct mailraft_error *err);
enum mailraft_outcome mailraft_node_add_learner(struct mailraft_node *node, int32_t id, int timeout_ms,
                                                struct mailraft_error *err);

/* Removes a member, which may be the leader or this node. */
enum mailraft_outcome mailraft_node_remove(struct mailraft_node *node, int32_t id, int timeout_ms,
                                           struct mailraft_error *err);

/* Takes back the change that is under way, for example because the new node has died before it caught up. */
enum mailraft_outcome mailraft_node_cancel_change(struct mailraft_node *node, int timeout_ms,
                                                  struct mailraft_error *err);

/* Makes a voter the leader. id 0: the leader chooses another one. */
enum mailraft_outcome mailraft_node_transfer(struct mailraft_node *node, int32_t id, int timeout_ms,
                                             struct mailraft_error *err);

/* ---- Backups, and a lost majority ---- */

/* These need a machine with snapshots, or none at all. Otherwise they fail with CONFIG_ERROR. */

/* Writes a backup with all that was committed before the call. Works at any member, and needs a leader, like
 * mailraft_node_barrier(). The file gets its name when it is complete, checked and durable, and only its owner may read
 * it. It replaces only an older backup or an empty file. timeout_ms does not limit the copying at the end. */
bool mailraft_node_backup(struct mailraft_node *node, const char *path, int timeout_ms, struct mailraft_error *err);

/* The old data of a new cluster. Writes behind its last entry are lost, even if they were DONE. */
struct mailraft_recovery {
    uint64_t last_term, last_index; /* of several survivors, choose the highest term, and then the highest index */
    int64_t last_wall_us;           /* when that entry was logged, in microseconds since 1970; 0: not known */
    bool is_cut;                    /* the folder had later entries, but is damaged there. Prefer another survivor */
    uint64_t reserved[4];           /* zeros; room for later fields */
};

/* The next two make the node of these options the only member of a new cluster, whose terms and indexes lie far above
 * those in its data. Open it as usual afterwards. Then open each other node with an empty data folder, and add it.
 *
 * The node must not be open. The calling thread runs the machine, which must be empty, and is empty again afterwards.
 * After a crash, repeat the call. recovery may be NULL. Errors: those of mailraft_node_open(). */

/* Makes the data folder from a backup. Fails with LOCKED_ERROR, and changes nothing, if the folder has data. */
bool mailraft_restore(const struct mailraft_options *options, const char *path, struct mailraft_recovery *recovery,
                      struct mailraft_error *err);

/* Goes on from this node's own data folder, after the majority was lost for good. First stop all other old members, and
 * never use their folders again: otherwise there may be two clusters. only_plans: checks the data and fills in
 * *recovery, but changes nothing. */
bool mailraft_force_new_cluster(const struct mailraft_options *options, bool only_plans,
                                struct mailraft_recovery *recovery, struct mailraft_error *err);

#ifdef __cplusplus
}
#endif

#endif
