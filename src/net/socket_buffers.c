/* socket_buffers.c - bounds what the kernel holds for the clients' sockets. See Kernel in clients.h.
 *
 * TCP cannot withdraw a window that it has offered. If a buffer shrinks, the kernel drops a part of that client's next
 * upload, which then takes 200 ms longer. So a large buffer stays until its memory is needed. */
#include <linux/tcp.h>
#include <sys/param.h>

#include "net/connection_state.h"

#define SHARE_BYTES_MAX    (2 * 1024 * 1024) /* with a larger share, the kernel decides */
#define UNSENT_BYTES_MIN   (16 * 1024)
#define RECEIVED_BYTES_MIN (128 * 1024) /* the kernel has offered the client a window for this much already */

#define UPLOAD_BYTES (60 * 1024) /* a client uploads if it sends this much ... */
#define UPLOAD_US    1000000     /* ... within this time */
#define DISTANT_US   2000        /* with a shorter round trip, the smallest buffer still carries 30 MB a second */

#ifndef SO_BUF_LOCK /* since Linux 5.14 */
#define SO_BUF_LOCK 72
#endif

static void set_option(const struct connection *connection, int level, int option, size_t value)
{
    (void)setsockopt(connection->socket, level, option, &(int){(int)value}, sizeof(int));
}

/* The kernel doubles SO_RCVBUF, and no longer tunes a buffer after it was set (socket(7)). */
static void limit_input(const struct connection *connection, size_t bytes)
{
    set_option(connection, SOL_SOCKET, SO_RCVBUF, bytes / 2);
}

/* For output, only unsent bytes are bounded, so a distant client loses no speed. */
void socket_buffers_limit(struct connection *connection)
{
    size_t share = connection->set->settings.socket_bytes / connection->set->count;
    if (share > SHARE_BYTES_MAX || connection->set->settings.socket_bytes == 0)
        return;
    connection->socket_share = MAX(share, RECEIVED_BYTES_MIN);
    set_option(connection, IPPROTO_TCP, TCP_NOTSENT_LOWAT, MAX(share, UNSENT_BYTES_MIN));
    limit_input(connection, connection->socket_share);
}

/* ---- Larger buffers for uploads ---- */

static size_t upload_bytes_max(const struct connections *set)
{
    return set->settings.socket_bytes + (size_t)MAX(headroom_above(set->settings.headroom, WATERMARK_TIGHT), 0);
}

void socket_buffers_forget(struct connection *connection)
{
    if (connection->upload_bytes > 0)
        TAILQ_REMOVE(&connection->set->uploaders, connection, in_uploaders);
    connection->set->upload_bytes -= connection->upload_bytes;
    connection->upload_bytes = 0;
}

static void shrink(struct connection *connection)
{
    socket_buffers_forget(connection);
    limit_input(connection, connection->socket_share);
}

void socket_buffers_check(struct connections *set)
{
    while (set->upload_bytes > 0 && set->upload_bytes > upload_bytes_max(set))
        shrink(TAILQ_FIRST(&set->uploaders));
}

static bool is_distant(const struct connection *connection)
{
    struct tcp_info info = {0};
    getsockopt(connection->socket, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info});
    return info.tcpi_min_rtt >= DISTANT_US;
}

/* Lets the kernel tune the buffer. Buffers grow afterwards, so this happens only below half of upload_bytes_max(). A
 * client nearby needs it less, and gets it below a quarter. It never gets it while memory is tight, because the buffer
 * would soon have to shrink again. A distant client may take the place of an idle one. */
static bool enlarge(struct connection *connection)
{
    struct connections *set = connection->set;
    bool is_tight = headroom_is_below(set->settings.headroom, WATERMARK_TIGHT);
    if ((is_tight || set->upload_bytes > upload_bytes_max(set) / 4) && !is_distant(connection))
        return false;
    while (set->upload_bytes > upload_bytes_max(set) / 2) {
        struct connection *oldest = TAILQ_FIRST(&set->uploaders);
        if (oldest->uploaded_us > set->now_us - UPLOAD_US)
            return false;
        shrink(oldest);
    }
    limit_input(connection, SHARE_BYTES_MAX);
    set_option(connection, IPPROTO_TCP, TCP_WINDOW_CLAMP, SHARE_BYTES_MAX);
    set_option(connection, SOL_SOCKET, SO_BUF_LOCK, 0);
    return true;
}

void socket_buffers_note_input(struct connection *connection, size_t bytes)
{
    struct connections *set = connection->set;
    if (connection->socket_share == 0 || connection->is_stranger)
        return;
    bool is_late = set->now_us - connection->counted_us >= UPLOAD_US;
    connection->counted_bytes = (is_late ? 0 : connection->counted_bytes) + bytes;
    if (is_late)
        connection->counted_us = set->now_us;
    if (connection->counted_bytes < UPLOAD_BYTES)
        return;
    connection->counted_bytes = 0;
    connection->counted_us = connection->uploaded_us = set->now_us;
    if (connection->upload_bytes == 0 && !enlarge(connection))
        return;
    int size = SHARE_BYTES_MAX;
    getsockopt(connection->socket, SOL_SOCKET, SO_RCVBUF, &size, &(socklen_t){sizeof size});
    socket_buffers_forget(connection);
    connection->upload_bytes = (size_t)MAX(size, SHARE_BYTES_MAX);
    set->upload_bytes += connection->upload_bytes;
    TAILQ_INSERT_TAIL(&set->uploaders, connection, in_uploaders);
}
