#include "base/buffer.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"

#define ROOM_MIN   64            /* bytes */
#define ROOM_LARGE (1024 * 1024) /* from this size on, a buffer grows by an eighth instead of doubling */

void buffer_reserve(struct mailraft_buffer *buffer, size_t size)
{
    assert(size <= SIZE_MAX / 2 - buffer->size);
    if (buffer->size + size > buffer->room) {
        size_t room = buffer->room < ROOM_MIN ? ROOM_MIN : buffer->room;
        while (room < buffer->size + size)
            room += room < ROOM_LARGE ? room : room / 8;
        buffer->bytes = memory_resize(buffer->bytes, room);
        buffer->room = room;
    }
}

void mailraft_buffer_put(struct mailraft_buffer *buffer, const void *bytes, size_t size)
{
    buffer_reserve(buffer, size);
    if (size > 0)
        memcpy(buffer->bytes + buffer->size, bytes, size);
    buffer->size += size;
}

void buffer_fini(struct mailraft_buffer *buffer)
{
    memory_free(buffer->bytes);
    *buffer = (struct mailraft_buffer){.bytes = NULL};
}

void buffer_clear(struct mailraft_buffer *buffer)
{
    buffer->size = 0;
}

void buffer_put_u32(struct mailraft_buffer *buffer, uint32_t number)
{
    uint8_t bytes[sizeof number];
    bytes_put_u32(bytes, number);
    mailraft_buffer_put(buffer, bytes, sizeof bytes);
}

void buffer_put_u64(struct mailraft_buffer *buffer, uint64_t number)
{
    uint8_t bytes[sizeof number];
    bytes_put_u64(bytes, number);
    mailraft_buffer_put(buffer, bytes, sizeof bytes);
}

void buffer_print(struct mailraft_buffer *buffer, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    buffer_vprint(buffer, format, values);
    va_end(values);
}

void buffer_vprint(struct mailraft_buffer *buffer, const char *format, va_list values)
{
    char text[1024];
    vsnprintf(text, sizeof text, format, values);
    mailraft_buffer_put(buffer, text, strlen(text));
}

void mailraft_buffer_free(struct mailraft_buffer *buffer)
{
    buffer_fini(buffer);
}
