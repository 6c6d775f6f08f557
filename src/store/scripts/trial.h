/* trial.h - the leader runs operations on its data, notes what they did, and undoes them. This is how scripts run.
 *
 * The *effects* of a trial are a transaction (request.h). It watches every key that was looked up, and holds every
 * operation that changed something. The leader logs it. If no watched key has changed when the entry is applied, all
 * nodes repeat the operations, and get the same results as the trial. Otherwise nothing happens.
 *
 * Deletions: from FEATURE_LONG_SCRIPTS on, DEL and UNLINK are logged with only the keys that they have removed. Job
 *            queues name many keys that a job might have. Those names can take more room than the job itself. But
 *            after a flush, mailraft undo must see which absent keys were deleted, so deletions are logged whole.
 * Time:      stands still during a trial, and the operations are repeated with the trial's time. So no key expires
 *            between two of them. If the trial has seen that a key is gone, its effects are logged even if it has only
 *            read. Otherwise a later query could still find the key.
 * Memory:    the effects carry a limit for the size of the data, which is checked before the first operation. So they
 *            run completely, or not at all.
 * Threads:   the machine's thread. */
#ifndef STORE_TRIAL_H
#define STORE_TRIAL_H

#include "data/journal.h"
#include "data/table.h"
#include "store/operations.h"
#include "store/request.h"

struct trial {
    const struct headroom *headroom; /* of this node; NULL: none */
    struct mailraft_trial given;
    struct databases *databases; /* NULL: no trial runs */
    size_t commands;             /* how many have joined */
    size_t op_count;             /* how many operations are among the effects */
    size_t cache_op_count;       /* how many of the present command's operations only make a script known */
    bool is_full;                /* an operation has failed, because the effects or the journal would be too large */
    bool is_overworked;          /* a write of the present command was too much work (work.h) */
    bool logs_absent;            /* there was a flush, so deletions are logged whole */
    bool notes_readings;         /* the present command wants to know what it reads (readings.h) */

    /* Only trial.c uses the rest. */
    struct journal journal;
    struct store_tried tried;
    uint64_t limit, capacity;              /* store_ceiling() of the last command, and its capacity for the effects */
    struct growth_limit growth;            /* of that command, likewise */
    uint8_t secret[KEYSPACE_SECRET_BYTES]; /* as settled for the first one, if the databases have none */
    uint64_t command_version; /* the present command has changed the keys of this version, and of later ones */
    uint64_t worked;          /* by the writes of all commands */
    uint64_t noted_changes;   /* journal.changes, without those that the running operation has made itself */
    bool changes_users;
    bool evicts; /* any pool does */
    size_t tree_bytes_before, journal_bytes_before;
    size_t bytes_before, bytes_peak;    /* of the data */
    struct table watched;               /* the ids of the watched keys; the values mean nothing */
    bool is_reading;                    /* a read runs */
    struct mailraft_buffer readings;    /* of the present command */
    struct table read;                  /* the ids of the keys that it has read since the last effect */
    struct collection ready;            /* what the present command means for waiters (waiters.h) */
    struct {                            /* the keys of the DEL or UNLINK that runs */
        const struct text *next, *end;  /* the arguments that it has not passed yet; NULL: none runs */
        struct mailraft_buffer removed; /* a row of struct text */
    } deletion;
    struct store_request watches, ops;            /* each builds one part of the effects ... */
    struct mailraft_buffer watch_bytes, op_bytes; /* ... in its buffer */
};

/* A point to which a trial can go back. */
struct trial_mark {
    const struct former *newest;
    size_t op_bytes, op_count;
};

void trial_begin(struct trial *trial, struct databases *databases, const struct mailraft_trial *given);

/* The caller may apply the next entry between these two calls, before any command joins. The trial then begins with the
 * state after that entry, and its end undoes the entry, too. observer: sees the entry's changes. */
void trial_begin_entry(struct trial *trial, uint64_t index, struct observer observer);
void trial_end_entry(struct trial *trial);

/* Lets a settled command join the trial. Returns false if it must be the first one of another trial. */
bool trial_join(struct trial *trial, const struct store_contents *command, const struct store_call *call);

/* Runs an operation in a keyspace, and puts its reply. Sets the call's keyspace and index itself. */
void trial_run(struct trial *trial, enum store_op op, unsigned database, struct store_call *call);

/* Serves the waiters that the commands so far have woken. Call it before the next command runs. call: that of this
 * command, whose reply is still empty. If there is no room for this, is_full is set, so the command is postponed. */
void trial_serve(struct trial *trial, struct store_call call);

/* Tells the trial that the leader lets no entry overtake it any more (raft/machine/trials.h). If it has looked up many
 * keys, it then counts all keys as watched, instead of noting each. */
void trial_note_slow(struct trial *trial);

struct trial_mark trial_mark(struct trial *trial);
/* Undoes all changes since the mark. Keys stay watched, because the answer may still depend on them. */
void trial_undo(struct trial *trial, struct trial_mark mark);
/* Gives up a mark within the present command, and frees what was kept only for it. */
void trial_forget(struct trial *trial, struct trial_mark mark);

/* Puts the note about the command that began at the mark before its answer, if it wants one. answer: may be NULL. */
void trial_end_readings(struct trial *trial, struct trial_mark mark, struct mailraft_buffer *answer);

/* Undoes all changes. Appends the effects, unless the trial has only read. */
void trial_end(struct trial *trial, struct mailraft_buffer *effects);

#endif
