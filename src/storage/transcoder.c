#include "storage/transcoder.h"

#include <assert.h>

#include "base/bytes.h"
#include "base/memory.h"

struct transcoder {
    struct snapshot_reader reader;
    const struct snapshot_converter *converter;
    void *state;                      /* the converter's */
    const uint8_t *portion;           /* that is read, but not converted yet; NULL: none ... */
    size_t portion_size;              /* ... its size ... */
    bool is_last;                     /* ... and whether it ends the conversion */
    struct mailraft_buffer converted; /* from the last portion ... */
    size_t taken;                     /* ... and how much of it has left */
    uint64_t read_bytes;              /* of all portions so far */
    uint64_t given_bytes;             /* of all parts so far */

    /* The reader goes back to these when the converter has looked ahead. The offset is 0 at other times. */
    uint64_t resume_offset, resume_checksum;
};

struct transcoder *transcoder_open(struct disk_file *file, const char *path, const struct snapshot_converter *converter,
                                   struct mailraft_error *err)
{
    struct transcoder *transcoder = memory_new(sizeof *transcoder);
    struct snapshot head = {.index = 0};
    bool is_open = snapshot_reader_open(&transcoder->reader, file, path, "", &head, err);
    snapshot_fini(&head);
    if (!is_open) {
        memory_free(transcoder);
        return NULL;
    }
    transcoder->converter = converter;
    transcoder->state = converter->begin();
    return transcoder;
}

void transcoder_close(struct transcoder *transcoder)
{
    if (transcoder == NULL)
        return;
    transcoder->converter->end(transcoder->state);
    snapshot_reader_close(&transcoder->reader);
    buffer_fini(&transcoder->converted);
    memory_free(transcoder);
}

static bool read_next(struct transcoder *transcoder, struct mailraft_error *err)
{
    struct snapshot_reader *reader = &transcoder->reader;
    const struct snapshot_converter *converter = transcoder->converter;
    bool is_ahead = converter->looks_ahead != NULL && converter->looks_ahead(transcoder->state), is_last;
    if (is_ahead && transcoder->resume_offset == 0) {
        transcoder->resume_offset = reader->offset;
        transcoder->resume_checksum = reader->checksum;
    } else if (!is_ahead && transcoder->resume_offset != 0) {
        reader->offset = transcoder->resume_offset;
        reader->checksum = transcoder->resume_checksum;
        transcoder->resume_offset = 0;
    }
    if (!snapshot_reader_next(reader, &transcoder->portion, &transcoder->portion_size, &is_last, err))
        return false;
    transcoder->read_bytes += reader->buffer.size;
    transcoder->is_last = is_last && !is_ahead;
    return true;
}

static bool convert(struct transcoder *transcoder, struct mailraft_error *err)
{
    const uint8_t *portion = transcoder->portion;
    transcoder->portion = NULL;
    buffer_fini(&transcoder->converted);
    transcoder->taken = 0;
    return transcoder->converter->convert(transcoder->state, portion, transcoder->portion_size, transcoder->is_last,
                                          &transcoder->converted, err);
}

uint64_t transcoder_size(const struct transcoder *transcoder)
{
    return transcoder->given_bytes;
}

uint64_t transcoder_tail(const struct transcoder *transcoder)
{
    assert(transcoder->converted.size >= sizeof(uint64_t));
    return bytes_get_u64(transcoder->converted.bytes + transcoder->converted.size - sizeof(uint64_t));
}

size_t transcoder_held_bytes(const struct transcoder *transcoder)
{
    size_t waiting = transcoder->portion != NULL ? transcoder->portion_size : 0;
    return waiting + (transcoder->is_last && transcoder->portion == NULL
                          ? 0
                          : transcoder->converter->held_bytes(transcoder->state));
}

bool transcoder_read(struct transcoder *transcoder, struct mailraft_buffer *part, bool *is_last,
                     struct mailraft_error *err)
{
    uint64_t until = transcoder->read_bytes + SNAPSHOT_PART_BYTES;
    for (;;) {
        size_t left = transcoder->converted.size - transcoder->taken, room = SNAPSHOT_PART_BYTES - part->size;
        size_t size = left < room ? left : room;
        if (size > 0)
            mailraft_buffer_put(part, transcoder->converted.bytes + transcoder->taken, size);
        transcoder->taken += size;
        transcoder->given_bytes += size;
        *is_last = transcoder->is_last && transcoder->portion == NULL && size == left;
        bool needs_check = transcoder->portion_size > SNAPSHOT_PART_BYTES && transcoder->converter->held_bytes != NULL;
        if (*is_last || size < left ||
            (transcoder->read_bytes >= until && (transcoder->portion == NULL || needs_check)))
            return true;
        if (!(transcoder->portion != NULL ? convert : read_next)(transcoder, err))
            return false;
    }
}
