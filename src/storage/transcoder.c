#include "storage/transcoder.h"

#include "base/memory.h"

struct transcoder {
    struct snapshot_reader reader;
    const struct snapshot_converter *converter;
    void *state;                      /* the converter's */
    struct mailraft_buffer converted; /* from the last portion ... */
    size_t taken;                     /* ... and how much of it has left */
    bool has_ended;                   /* that portion was the file's last one */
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

static bool convert_next(struct transcoder *transcoder, struct mailraft_error *err)
{
    const uint8_t *bytes;
    size_t size;
    buffer_fini(&transcoder->converted);
    transcoder->taken = 0;
    return snapshot_reader_next(&transcoder->reader, &bytes, &size, &transcoder->has_ended, err) &&
           transcoder->converter->convert(transcoder->state, bytes, size, transcoder->has_ended, &transcoder->converted,
                                          err);
}

bool transcoder_read(struct transcoder *transcoder, struct mailraft_buffer *part, bool *is_last,
                     struct mailraft_error *err)
{
    uint64_t until = transcoder->reader.offset + SNAPSHOT_PART_BYTES;
    for (;;) {
        size_t left = transcoder->converted.size - transcoder->taken, room = SNAPSHOT_PART_BYTES - part->size;
        size_t size = left < room ? left : room;
        if (size > 0)
            mailraft_buffer_put(part, transcoder->converted.bytes + transcoder->taken, size);
        transcoder->taken += size;
        *is_last = transcoder->has_ended && size == left;
        if (*is_last || size < left || transcoder->reader.offset >= until)
            return true;
        if (!convert_next(transcoder, err))
            return false;
    }
}
