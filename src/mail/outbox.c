#include "mail/outbox.h"

#include <assert.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "mail/pacer.h"

#define TLS_RECORD_BYTES (16 * 1024)

TAILQ_HEAD(frame_list, frame);

struct outbox {
    struct bell bell;
    size_t bytes_max;

    struct mutex mutex;       /* guards what follows, but the writer polls the stream without it */
    struct frame_list frames; /* the oldest first: only this one can be partly sent */
    size_t bytes;             /* of all frames, their sent bytes included */
    size_t droppable_count;
    size_t droppable_bytes;
    struct stream *stream; /* NULL: no connection */
    bool flushed;          /* outbox_flush() was called for this stream: from then on outbox_send() may use it */
    struct mailraft_error failure; /* why the stream is broken; its class is NULL while the stream works */
    struct pacer pacer;
    bool has_tls_rest; /* the last write was short, so the next must offer at least the record that was begun */
};

struct outbox *outbox_new(size_t bytes_max, struct mailraft_error *err)
{
    struct outbox *outbox = memory_new(sizeof *outbox);
    if (!bell_init(&outbox->bell, err)) {
        memory_free(outbox);
        return NULL;
    }
    outbox->bytes_max = bytes_max;
    mutex_init(&outbox->mutex);
    TAILQ_INIT(&outbox->frames);
    return outbox;
}

/* ---- Frames (the mutex is held) ---- */

static void add_frame(struct outbox *outbox, struct frame *frame)
{
    TAILQ_INSERT_TAIL(&outbox->frames, frame, in_outbox);
    outbox->bytes += frame->size;
    if (frame->droppable) {
        outbox->droppable_count++;
        outbox->droppable_bytes += frame->size;
    }
}

static void remove_frame(struct outbox *outbox, struct frame *frame)
{
    TAILQ_REMOVE(&outbox->frames, frame, in_outbox);
    outbox->bytes -= frame->size;
    if (frame->droppable) {
        outbox->droppable_count--;
        outbox->droppable_bytes -= frame->size;
    }
    frame_free(frame);
}

/* Drops the oldest frame that may be dropped. Returns false if there is none. */
static bool drop_oldest(struct outbox *outbox)
{
    struct frame *frame;
    TAILQ_FOREACH (frame, &outbox->frames, in_outbox) {
        if (frame->droppable && frame->sent == 0 && !frame->encrypted) {
            remove_frame(outbox, frame);
            return true;
        }
    }
    return false;
}

static bool is_over_limit(const struct outbox *outbox)
{
    return outbox->droppable_bytes > outbox->bytes_max ||
           (outbox->stream == NULL && outbox->droppable_count > OUTBOX_UNCONNECTED_MAX);
}

/* Shortens the parts to what the pacer grants, and returns that. */
static size_t grant(struct outbox *outbox, struct iovec *parts, size_t *count, size_t wanted, int64_t now_us)
{
    if (pacer_wants_look(&outbox->pacer, wanted, now_us))
        pacer_look(&outbox->pacer, outflow_measure(stream_fd(outbox->stream)), now_us);
    size_t granted = pacer_grant(&outbox->pacer, wanted, now_us);
    if (granted > 0 && granted < TLS_RECORD_BYTES && outbox->has_tls_rest)
        granted = wanted < TLS_RECORD_BYTES ? wanted : TLS_RECORD_BYTES;
    if (granted == wanted)
        return wanted;
    *count = 0;
    for (size_t left = granted; left > 0; left -= parts[(*count)++].iov_len)
        if (parts[*count].iov_len > left)
            parts[*count].iov_len = left;
    return granted;
}

/* Sends a part of the oldest frame. Returns false if the socket or the pacer takes no more now. The kernel takes long
 * to copy a large request or reply, so the mutex is free meanwhile. This is safe: only the writer sends such a frame,
 * nobody else sends while frames wait, and the frame is not droppable. */
static bool send_oldest(struct outbox *outbox, struct frame *frame)
{
    struct iovec parts[FRAME_PARTS_MAX];
    struct mailraft_error failure;
    size_t count, written, rest = frame_rest(frame, parts, &count);
    int64_t now_us = outbox->pacer.queue_us != 0 ? clock_now_us() : 0;
    size_t granted = grant(outbox, parts, &count, rest, now_us);
    bool is_large = frame->large.size > 0;
    if (granted == 0)
        return false;
    if (is_large)
        mutex_unlock(&outbox->mutex);
    bool good = stream_write_parts(outbox->stream, parts, count, &written, &failure);
    if (is_large && written == rest)
        buffer_fini(&frame->large); /* takes long, too */
    if (is_large)
        mutex_lock(&outbox->mutex);
    frame->sent += written;
    frame->encrypted = stream_tls(outbox->stream) != NULL;
    outbox->has_tls_rest = frame->encrypted && written < granted;
    pacer_sent(&outbox->pacer, written, now_us);
    if (!good)
        outbox->failure = failure;
    return written == granted;
}

/* Sends what the socket takes without waiting. */
static void flush(struct outbox *outbox)
{
    while (!TAILQ_EMPTY(&outbox->frames) && outbox->stream != NULL && outbox->failure.class == NULL) {
        struct frame *frame = TAILQ_FIRST(&outbox->frames);
        if (!send_oldest(outbox, frame))
            return;
        if (frame->sent == frame->size)
            remove_frame(outbox, frame);
    }
}

/* Returns whether the writer must be woken. While frames wait it polls the socket anyway, so only the first one that
 * has to wait is news. */
static bool take_frame(struct outbox *outbox, struct frame *frame)
{
    bool was_empty = TAILQ_EMPTY(&outbox->frames);
    add_frame(outbox, frame);
    if (was_empty && outbox->flushed && frame->large.size == 0)
        flush(outbox);
    while (is_over_limit(outbox) && drop_oldest(outbox))
        ;
    return was_empty && !TAILQ_EMPTY(&outbox->frames) && outbox->stream != NULL;
}

/* ---- Calls ---- */

void outbox_free(struct outbox *outbox)
{
    if (outbox == NULL)
        return;
    assert(outbox->stream == NULL);
    outbox_close(outbox);
    mutex_fini(&outbox->mutex);
    bell_fini(&outbox->bell);
    memory_free(outbox);
}

void outbox_pace(struct outbox *outbox, int64_t queue_us)
{
    outbox->pacer.queue_us = queue_us;
}

struct outflow outbox_outflow(struct outbox *outbox)
{
    mutex_lock(&outbox->mutex);
    struct outflow outflow = outbox->stream != NULL ? outflow_measure(stream_fd(outbox->stream)) : (struct outflow){0};
    mutex_unlock(&outbox->mutex);
    return outflow;
}

void outbox_send(struct outbox *outbox, struct frame *frame)
{
    mutex_lock(&outbox->mutex);
    bool taken = frame->droppable || outbox->stream != NULL;
    bool ring = taken && take_frame(outbox, frame);
    mutex_unlock(&outbox->mutex);
    if (ring)
        bell_ring(&outbox->bell);
    if (!taken)
        frame_free(frame);
}

size_t outbox_waiting_bytes(struct outbox *outbox)
{
    mutex_lock(&outbox->mutex);
    const struct frame *first = TAILQ_FIRST(&outbox->frames);
    size_t bytes = first != NULL ? outbox->bytes - first->sent : 0;
    mutex_unlock(&outbox->mutex);
    return bytes;
}

void outbox_nudge(struct outbox *outbox)
{
    bell_ring(&outbox->bell);
}

void outbox_give_up(struct outbox *outbox)
{
    mutex_lock(&outbox->mutex);
    bool works = outbox->stream != NULL && outbox->failure.class == NULL;
    if (works)
        error_raise(&outbox->failure, &NETWORK_ERROR, "nothing arrives over it");
    mutex_unlock(&outbox->mutex);
    if (works)
        bell_ring(&outbox->bell);
}

const struct bell *outbox_bell(const struct outbox *outbox)
{
    return &outbox->bell;
}

void outbox_open(struct outbox *outbox, struct stream *stream)
{
    mutex_lock(&outbox->mutex);
    assert(outbox->stream == NULL);
    outbox->stream = stream;
    outbox->flushed = outbox->has_tls_rest = false;
    pacer_begin(&outbox->pacer, outbox->pacer.queue_us);
    outbox->failure.class = NULL;
    mutex_unlock(&outbox->mutex);
}

bool outbox_flush(struct outbox *outbox, bool *waiting, struct mailraft_error *err)
{
    mutex_lock(&outbox->mutex);
    outbox->flushed = true;
    flush(outbox);
    *waiting = !TAILQ_EMPTY(&outbox->frames);
    bool good = outbox->failure.class == NULL;
    if (!good)
        *err = outbox->failure;
    mutex_unlock(&outbox->mutex);
    return good;
}

int64_t outbox_retry_us(struct outbox *outbox)
{
    mutex_lock(&outbox->mutex);
    int64_t retry_us =
        outbox->pacer.holds && !TAILQ_EMPTY(&outbox->frames) ? pacer_retry_us(&outbox->pacer) : CLOCK_NEVER;
    mutex_unlock(&outbox->mutex);
    return retry_us;
}

bool outbox_check_silent(struct outbox *outbox, struct mailraft_error *err)
{
    mutex_lock(&outbox->mutex);
    bool good = stream_check_silent(outbox->stream, err);
    mutex_unlock(&outbox->mutex);
    return good;
}

void outbox_close(struct outbox *outbox)
{
    struct frame_list frames = TAILQ_HEAD_INITIALIZER(frames);
    mutex_lock(&outbox->mutex);
    outbox->stream = NULL;
    TAILQ_CONCAT(&frames, &outbox->frames, in_outbox);
    outbox->bytes = outbox->droppable_bytes = outbox->droppable_count = 0;
    mutex_unlock(&outbox->mutex);
    for (struct frame *frame; (frame = TAILQ_FIRST(&frames)) != NULL;) {
        TAILQ_REMOVE(&frames, frame, in_outbox);
        frame_free(frame);
    }
}
