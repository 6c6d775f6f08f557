/* memory_stream.h - implements net/stream.h without sockets. A stream delivers the bytes that it was made with, and
 * then ends. It keeps all bytes that are written to it. */
#ifndef FUZZ_MEMORY_STREAM_H
#define FUZZ_MEMORY_STREAM_H

#include "base/buffer.h"
#include "net/stream.h"

/* The bytes are borrowed until stream_close(). */
struct stream *memory_stream_new(const void *bytes, size_t size);

size_t memory_stream_left(const struct stream *stream); /* bytes that were not read yet */

/* Returns all written bytes. Valid until the next write. */
const struct mailraft_buffer *memory_stream_written(const struct stream *stream);

#endif
