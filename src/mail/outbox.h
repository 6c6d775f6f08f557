/* outbox.h - the frames that wait to be sent to one peer over one channel.
 *
 * Threads:   only the server's thread calls send. Any thread may call nudge, give_up, outflow and waiting_bytes.
 *            The rest is for the outbox's writer thread (writer.h), which opens the connection and closes it.
 * Sending:   outbox_send() never waits. It offers the frame to the socket at once, and what the socket does not take
 *            stays here until the writer sends it. A mutex guards the frames and the socket. No thread blocks while it
 *            holds the mutex. Frames with a large request or reply are left to the writer, because the kernel takes
 *            long to copy them. Meanwhile the writer does not hold the mutex.
 * Pacing:    the socket gets no more than the pacer grants (pacer.h).
 * Bounds:    droppable frames may have bytes_max bytes together. Without a connection, there may also be no more than
 *            OUTBOX_UNCONNECTED_MAX of them. Beyond that, the oldest one that has not begun to leave is thrown away.
 *            Other frames are accepted only while there is a connection. They are never thrown away while it lasts, and
 *            take no room from droppable ones. Their sender must limit them itself, with outbox_waiting_bytes().
 * Delivery:  when a connection ends, all frames are thrown away with it. */
#ifndef MAIL_OUTBOX_H
#define MAIL_OUTBOX_H

#include "net/outflow.h"
#include "net/stream.h"
#include "mail/wire.h"

#define OUTBOX_UNCONNECTED_MAX 16

struct outbox;

/* bytes_max limits the droppable frames, their entries included. NULL and SERVER_ERROR if no descriptor is left. */
struct outbox *outbox_new(size_t bytes_max, struct mailraft_error *err);
void outbox_free(struct outbox *outbox); /* it must be closed; NULL is fine */

/* Lets later connections be paced. Call it before the writer starts. queue_us: as in struct pacer. */
void outbox_pace(struct outbox *outbox, int64_t queue_us);

struct outflow outbox_outflow(struct outbox *outbox); /* of the present connection */

void outbox_send(struct outbox *outbox, struct frame *frame); /* takes the frame */
size_t outbox_waiting_bytes(struct outbox *outbox);           /* how many bytes the socket has not taken yet */

/* Wakes a writer that waits before its next attempt to connect, because the peer has just been heard. */
void outbox_nudge(struct outbox *outbox);

/* Lets the present connection fail, because nothing arrives over it. */
void outbox_give_up(struct outbox *outbox);

/* ---- For the writer ---- */

/* Rings after a nudge, and when frames begin to wait for the socket. The writer silences it. */
const struct bell *outbox_bell(const struct outbox *outbox);

/* Gives the outbox a connection, which stays the writer's. Nothing is sent before the first outbox_flush(), so that the
 * writer can tell the server about the connection first. */
void outbox_open(struct outbox *outbox, struct stream *stream);

/* Sends what the socket takes without waiting. *waiting: whether frames are left. Returns false if the connection has
 * failed, during this call or during an earlier outbox_send(). */
bool outbox_flush(struct outbox *outbox, bool *waiting, struct mailraft_error *err);
int64_t outbox_retry_us(struct outbox *outbox); /* when the pacer may let frames go on; CLOCK_NEVER: it holds none */
bool outbox_check_silent(struct outbox *outbox, struct mailraft_error *err); /* stream_check_silent() */
void outbox_close(struct outbox *outbox);

#endif
