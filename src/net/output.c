#include "net/output.h"

#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "base/memory.h"

/* A chunk has room for as many bytes as wait already, between these two. Most clients never need more than a small one.
 * If more bytes are put at once, the chunk is as large as they are. */
#define CHUNK_BYTES_MIN 512
#define CHUNK_BYTES_MAX (64 * 1024 - sizeof(struct chunk)) /* with its head, it fills a size class of malloc */
#define PARTS_MAX       64                                 /* chunks that one call sends */

struct chunk {
    struct chunk *next;
    size_t begin, end; /* the bytes that wait; end <= room */
    size_t room;
    uint8_t *moved; /* the bytes, if they were moved here; otherwise NULL */
    uint8_t bytes[];
};

static struct chunk *chunk_new(size_t size, size_t waiting)
{
    size_t room = waiting < CHUNK_BYTES_MIN ? CHUNK_BYTES_MIN : waiting < CHUNK_BYTES_MAX ? waiting : CHUNK_BYTES_MAX;
    if (room < size)
        room = size;
    struct chunk *chunk = memory_resize(NULL, sizeof *chunk + room); /* not zeroed, unlike memory_new() */
    *chunk = (struct chunk){.room = room};
    return chunk;
}

static void chunk_put(struct chunk *chunk, const void *bytes, size_t size)
{
    memcpy(chunk->bytes + chunk->end, bytes, size);
    chunk->end += size;
}

static void add_chunk(struct output *output, struct chunk *chunk)
{
    if (output->first == NULL)
        output->first = chunk;
    else
        output->last->next = chunk;
    output->last = chunk;
}

void output_put(struct output *output, const void *bytes, size_t size)
{
    size_t fits = output->first == NULL ? 0 : output->last->room - output->last->end;
    if (fits > size)
        fits = size;
    if (fits > 0)
        chunk_put(output->last, bytes, fits);
    if (size > fits) {
        struct chunk *chunk = chunk_new(size - fits, output->bytes);
        chunk_put(chunk, (const uint8_t *)bytes + fits, size - fits);
        add_chunk(output, chunk);
    }
    output->bytes += size;
}

void output_move(struct output *output, struct mailraft_buffer *bytes)
{
    if (bytes->size < CHUNK_BYTES_MAX) {
        output_put(output, bytes->bytes, bytes->size);
        return;
    }
    struct chunk *chunk = memory_new(sizeof *chunk);
    chunk->moved = bytes->bytes;
    chunk->end = chunk->room = bytes->size;
    add_chunk(output, chunk);
    output->bytes += bytes->size;
    *bytes = (struct mailraft_buffer){.bytes = NULL};
}

static size_t list_parts(const struct output *output, struct iovec parts[PARTS_MAX])
{
    size_t count = 0;
    for (struct chunk *chunk = output->first; chunk != NULL && count < PARTS_MAX; chunk = chunk->next)
        parts[count++] = (struct iovec){(chunk->moved != NULL ? chunk->moved : chunk->bytes) + chunk->begin,
                                        chunk->end - chunk->begin};
    return count;
}

static void remove_bytes(struct output *output, size_t size)
{
    output->bytes -= size;
    while (output->first != NULL) {
        struct chunk *chunk = output->first;
        size_t waiting = chunk->end - chunk->begin;
        if (waiting > size) {
            chunk->begin += size;
            return;
        }
        size -= waiting;
        output->first = chunk->next;
        memory_free(chunk->moved);
        memory_free(chunk);
    }
}

static bool send_encrypted(struct output *output, struct tls_socket *tls, struct mailraft_error *err)
{
    struct iovec parts[PARTS_MAX];
    size_t sent;
    bool good = tls_write(tls, parts, list_parts(output, parts), &sent, err);
    remove_bytes(output, sent);
    return good;
}

bool output_send(struct output *output, int socket, struct tls_socket *tls, struct mailraft_error *err)
{
    if (tls != NULL)
        return send_encrypted(output, tls, err);
    size_t left = output->bytes > OUTPUT_TURN_BYTES ? output->bytes - OUTPUT_TURN_BYTES : 0;
    while (output->bytes > left) {
        struct iovec parts[PARTS_MAX];
        const struct msghdr message = {.msg_iov = parts, .msg_iovlen = list_parts(output, parts)};
        ssize_t sent = sendmsg(socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent >= 0)
            remove_bytes(output, (size_t)sent);
        else if (errno == EAGAIN)
            return true;
        else if (errno != EINTR)
            return error_raise_os(err, &NETWORK_ERROR, "sending failed");
    }
    return true;
}

void output_clear(struct output *output)
{
    remove_bytes(output, output->bytes);
}
