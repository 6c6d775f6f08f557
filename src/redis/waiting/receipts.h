/* receipts.h - tells the store whether clients have got the answers to their blocking commands (blocked.h). The same
 * errand renews the lease of this node's waiters.
 *
 * Usually an answer counts as delivered when the session has it. But the receipt for an UNACKED waiter
 * (store/waiting/waiters.h) stays *open* until the client's machine has acknowledged the answer's last byte. If the
 * connection ends before that, the receipt says "not delivered".
 *
 * Celery:    drops a job unless it can record it over another connection. So its receipt also waits for the next
 *            command on this one, for an orderly close, or for 1.5 seconds. If an outage begins first, the receipt says
 *            "not delivered". In a drain, the acknowledgement is enough, because the worker is served for that long.
 * Polling:   no event reports a TCP acknowledgement. So open receipts are polled, and leave within 10 ms of it.
 * Closing:   a closing session keeps its connection while receipts are open. Otherwise a pop with a QUIT behind it
 *            would repeat its element.
 * Stalls:    the connection is reset if the client acknowledges nothing for client_stall_us. After a mere close, the
 *            kernel would go on sending an element that has returned.
 * Threads:   the clients' thread. */
#ifndef REDIS_RECEIPTS_H
#define REDIS_RECEIPTS_H

#include "redis/queue/session_state.h"

struct receipt {
    uint64_t number, sequence; /* of the waiter and its command */
    bool is_delivered;
};

void receipts_init(struct sessions *sessions);
void receipts_fini(struct sessions *sessions);

/* Schedules the errand: for this round, or else in time to renew the lease. */
void receipts_want_errand(struct sessions *sessions, bool is_urgent);

void receipts_add(struct sessions *sessions, struct receipt receipt, bool is_urgent);

/* Drops the newest receipt of a waiter, unless it has left. The store must have the waiter's next command, which says
 * the same. So a worker that asks again at once needs no entries for receipts. */
void receipts_drop(struct sessions *sessions, uint64_t number);

/* Returns whether any receipt is open or not logged yet. Those that the leader has refused do not count. */
bool receipts_are_pending(const struct sessions *sessions);

/* ---- Open receipts ---- */

void receipts_open(const struct exchange *exchange, bool is_celery); /* for the session's present waiter */
void receipts_note_sent(const struct exchange *exchange); /* its answer is the last output of the connection now */

/* Notes that the client has sent more input, or has closed its connection in order. */
void receipts_note_input(struct session *session, bool is_close);

/* Completes the session's receipts that are acknowledged. Returns false if any stays open. is_urgent: false if the
 * waiter's next command follows. */
bool receipts_settle(struct session *session, bool is_urgent);

void receipts_end_session(struct session *session); /* while its connection can still be asked */

void receipts_poll(struct sessions *sessions, int64_t now_us); /* does nothing before receipts_due_us() */
int64_t receipts_due_us(const struct sessions *sessions);

#endif
