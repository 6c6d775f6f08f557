/* writer.h - the writers to one peer: a thread for each channel keeps a connection open, and sends what waits in its
 * outbox.
 *
 * Connecting:  an attempt tries each address of the peer, beginning with the one that worked last. After a failed
 *              attempt or a lost connection, the writer pauses. The length is random, and grows with each attempt up to
 *              WRITER_BACKOFF_MAX_US. writers_redirect() ends the pause early.
 * Letters:     the writer puts LETTER_REACHED on the server's pile before anything is sent over a connection, and
 *              LETTER_LOST after it has ended. There is at most one pair per connection, so they need no credit.
 * Log:         "Connected to" and "Lost connection to" are logged each time. "Can't reach" is logged when the reason
 *              changes, or when the peer was connected in between. Repetitions have the level debug. These lines are
 *              about the urgent channel. Those about the others end with channel=bulk or channel=clients, and all have
 *              the level debug, because one line per peer is enough for operators.
 * Threads:     only the server's thread may call these functions. */
#ifndef MAIL_WRITER_H
#define MAIL_WRITER_H

#include "base/thread.h"
#include "mail/shared.h"

#define WRITER_BACKOFF_MIN_US 20000
#define WRITER_BACKOFF_MAX_US 1000000
#define WRITER_CONNECT_US     1000000 /* how long the writer tries to connect to one address */

struct writers;

/* Starts the writers to a peer. Their connections get numbers above `connection`. Raises SERVER_ERROR. */
struct writers *writers_start(struct mailbox_shared *shared, raft_id id, const struct hints *hints, uint64_t connection,
                              struct mailraft_error *err);

/* Gives the writers the addresses for their next attempt. Those without a connection try at once. */
void writers_redirect(struct writers *writers, const struct hints *hints);

struct outbox *writers_outbox(const struct writers *writers, enum channel channel);

void writers_close(struct writers *writers);            /* tells the threads to end; never waits; twice is harmless */
bool writers_have_ended(const struct writers *writers); /* then writers_stop() takes no time */
void writers_stop(struct writers *writers);             /* ends and joins the threads, and frees the writers */

#endif
