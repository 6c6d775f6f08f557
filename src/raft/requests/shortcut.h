/* shortcut.h - lets the clients' thread answer a query itself, while this node leads by lease (lease.h).
 *
 * The usual path takes three letters: to the server, to the applier, and back. But while these two threads wait for
 * mail, nothing changes that a query depends on. So each of them lends its part before it waits, and takes it back
 * before it handles the next letter. If a part is missing, the query takes the usual path.
 *
 * Threads:   the applier may wait for one query. The server never does. Nobody holds both locks.
 * Ownership: all functions accept NULL for the shortcut, and then do nothing. */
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

struct shortcut *shortcut_new(const struct mailraft_machine *machine); /* machine: borrowed */
void shortcut_free(struct shortcut *shortcut);

void shortcut_permit(struct shortcut *shortcut, struct read_permit permit);

/* Lends the applier's part: the state machine, with all entries up to this one. 0: takes it back. */
void shortcut_lend(struct shortcut *shortcut, raft_index applied_index);

/* Appends the answer to a query to `reply`, which is empty. Returns false if the query must take the usual path. */
bool shortcut_read(struct shortcut *shortcut, const struct mailraft_buffer *query, struct mailraft_buffer *reply);

/* Borrows the state machine for a look that needs no lease. Returns false if the applier has not lent it. Otherwise the
 * applier waits until shortcut_give_back(). */
bool shortcut_borrow(struct shortcut *shortcut);
void shortcut_give_back(struct shortcut *shortcut);

#endif
