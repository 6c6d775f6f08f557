/* shortcut.h - lets the clients' thread answer queries itself, without the three letters to the server, to the applier,
 * and back.
 *
 * While these two threads wait for mail, nothing changes that a query depends on. So each of them lends its part before
 * it waits, and takes it back before it handles the next letter. A query behind a barrier (barriers.h) needs only the
 * applier's part. Any other one needs the server's, too, which has one only while it leads by lease (lease.h).
 *
 * Threads:   the applier may wait for a few short queries. The server never does. Nobody holds both locks.
 * Ownership: all functions accept NULL for the shortcut, and then do nothing, except those for a borrowed machine. */
#ifndef RAFT_SHORTCUT_H
#define RAFT_SHORTCUT_H

#include "base/cargo/message.h"
#include "mailraft/machine.h"

struct shortcut;

/* The server's part. All zeros: it is taken back. */
struct read_permit {
    int64_t until_us;       /* the end of the lease, by clock_boot_us() */
    raft_index index;       /* this entry must have been applied */
    int64_t time_offset_us; /* the cluster's time minus clock_now_us() */
};

/* A point in the log, and the cluster's time. */
struct read_point {
    raft_index index;
    int64_t time_us;
};

struct shortcut *shortcut_new(const struct mailraft_machine *machine); /* machine: borrowed */
void shortcut_free(struct shortcut *shortcut);

void shortcut_permit(struct shortcut *shortcut, struct read_permit permit);

/* Lends the applier's part: the state machine, with all entries up to this one. Zeros: takes it back. Returns whether
 * a query has come since the last call. */
bool shortcut_lend(struct shortcut *shortcut, struct read_point applied);

/* Appends the answer to a query to `reply`, which is empty. Returns false without a lease, or without a part. */
bool shortcut_read(struct shortcut *shortcut, const struct mailraft_buffer *query, struct mailraft_buffer *reply);

/* Borrows the state machine for a look that needs no lease. Returns false if the applier has not lent it. Otherwise the
 * applier waits until shortcut_give_back(). */
bool shortcut_borrow(struct shortcut *shortcut);
void shortcut_give_back(struct shortcut *shortcut);

/* Borrows it likewise, but only if it has the entry that a barrier has named. Then raises *point to its last entry. */
bool shortcut_borrow_behind(struct shortcut *shortcut, struct read_point *point);

/* These two need the borrowed machine. The second returns false, and leaves the empty `reply` as it is, if the query
 * has to wait for an entry (raft/machine/deferral.h). */
void shortcut_prefetch(const struct shortcut *shortcut, const struct mailraft_buffer *const *queries, size_t count);
bool shortcut_try_read(struct shortcut *shortcut, const struct mailraft_buffer *query, int64_t time_us,
                       struct mailraft_buffer *reply);

#endif
