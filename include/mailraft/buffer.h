/* buffer.h - a buffer of bytes that grows as bytes are appended. State machines write commands, answers and snapshots
 * into buffers (machine.h).
 *
 * Threads:   one thread at a time may use a buffer.
 * Ownership: the caller that declared the buffer also frees its bytes. A state machine only appends.
 * Errors:    none. If memory runs out, the process ends. */
#ifndef MAILRAFT_BUFFER_H
#define MAILRAFT_BUFFER_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct mailraft_buffer { /* all zeros: an empty buffer */
    uint8_t *bytes;      /* NULL if there was never anything in it */
    size_t size;         /* how many bytes it holds */
    size_t room;         /* how many bytes fit into it before it has to grow */
};

/* Appends a copy of `size` bytes, which must not lie in the buffer itself. bytes may be NULL if size is 0. */
void mailraft_buffer_put(struct mailraft_buffer *buffer, const void *bytes, size_t size);

/* Frees the bytes. The buffer is empty afterwards, and may be used again. */
void mailraft_buffer_free(struct mailraft_buffer *buffer);

#ifdef __cplusplus
}
#endif

#endif
