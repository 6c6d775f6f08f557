/* buffer.h - functions for the owner of a mailraft_buffer. Others only append to it (include/mailraft/buffer.h). */
#ifndef BASE_BUFFER_H
#define BASE_BUFFER_H

#include <stdarg.h>

#include "mailraft/buffer.h"

void buffer_fini(struct mailraft_buffer *buffer); /* frees the bytes; the buffer is empty and can be used again */
void buffer_reserve(struct mailraft_buffer *buffer, size_t size); /* makes room for this many more bytes */
void buffer_clear(struct mailraft_buffer *buffer); /* empties the buffer, but keeps its memory for what comes next */

/* Both append a number in the byte order of bytes.h. */
void buffer_put_u32(struct mailraft_buffer *buffer, uint32_t number);
void buffer_put_u64(struct mailraft_buffer *buffer, uint64_t number);

/* Appends a formatted text, without its final zero. It is cut after 1023 bytes. */
void buffer_print(struct mailraft_buffer *buffer, const char *format, ...) __attribute__((format(printf, 2, 3)));
void buffer_vprint(struct mailraft_buffer *buffer, const char *format, va_list values)
    __attribute__((format(printf, 2, 0)));

#endif
