#include "mailraftd/backups/inlet.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include "base/memory.h"

#define STEP_BYTES (64 * 1024)
#define GZIP_MAGIC "\x1f\x8b"
#define GZIP_BITS  (16 + MAX_WBITS) /* tells zlib to expect gzip's head and checksum */

struct inlet {
    const char *name;
    FILE *file;
    uint64_t size;
    bool has_begun, is_packed;
    bool is_in_member; /* packed bytes are a row of members, and may end only between two */
    z_stream stream;   /* next_in and avail_in: the rest of `bytes`, also if they are not packed */
    uint8_t bytes[STEP_BYTES];
};

static bool is_standard(const char *path)
{
    return strcmp(path, "-") == 0;
}

static bool is_packed_file(FILE *file)
{
    char magic[2];
    return pread(fileno(file), magic, sizeof magic, 0) == sizeof magic && memcmp(magic, GZIP_MAGIC, sizeof magic) == 0;
}

bool inlet_is_needed(const char *path)
{
    struct stat status;
    if (is_standard(path) || stat(path, &status) != 0)
        return is_standard(path);
    FILE *file = S_ISREG(status.st_mode) ? fopen(path, "re") : NULL;
    if (file == NULL)
        return S_ISFIFO(status.st_mode);
    bool is_packed = is_packed_file(file);
    fclose(file);
    return is_packed;
}

const char *inlet_name(const char *path)
{
    return is_standard(path) ? "standard input" : path;
}

struct inlet *inlet_open(const char *path, const struct mailraft_error_class *class, struct mailraft_error *err)
{
    struct stat status;
    struct inlet *inlet = memory_new(sizeof *inlet);
    inlet->name = inlet_name(path);
    inlet->file = is_standard(path) ? stdin : fopen(path, "re");
    if (inlet->file == NULL || fstat(fileno(inlet->file), &status) != 0) {
        error_raise_os(err, class, "Couldn't open %s", inlet->name);
    } else if (S_ISDIR(status.st_mode) || isatty(fileno(inlet->file))) {
        error_raise(err, class, "%s is not a file or a pipe", inlet->name);
    } else {
        inlet->size = S_ISREG(status.st_mode) && !is_packed_file(inlet->file) ? (uint64_t)status.st_size : 0;
        return inlet;
    }
    inlet_close(inlet);
    return NULL;
}

void inlet_close(struct inlet *inlet)
{
    if (inlet == NULL)
        return;
    if (inlet->is_packed)
        inflateEnd(&inlet->stream);
    if (inlet->file != NULL && inlet->file != stdin)
        fclose(inlet->file);
    memory_free(inlet);
}

uint64_t inlet_size(const struct inlet *inlet)
{
    return inlet->size;
}

/* ---- Reading ---- */

static bool refill(struct inlet *inlet, struct mailraft_error *err)
{
    z_stream *stream = &inlet->stream;
    stream->next_in = inlet->bytes;
    stream->avail_in = (uInt)fread(inlet->bytes, 1, sizeof inlet->bytes, inlet->file);
    if (ferror(inlet->file))
        return error_raise_os(err, &DAMAGED_ERROR, "Couldn't read %s", inlet->name);
    if (inlet->has_begun)
        return true;
    inlet->has_begun = true;
    inlet->is_packed = memcmp(inlet->bytes, GZIP_MAGIC, strlen(GZIP_MAGIC)) == 0;
    return !inlet->is_packed || inflateInit2(stream, GZIP_BITS) == Z_OK ||
           error_raise(err, &DAMAGED_ERROR, "Couldn't decompress %s: zlib failed", inlet->name);
}

static void pass_on(z_stream *stream)
{
    uInt size = stream->avail_in < stream->avail_out ? stream->avail_in : stream->avail_out;
    memcpy(stream->next_out, stream->next_in, size);
    stream->next_in += size;
    stream->avail_in -= size;
    stream->next_out += size;
}

static bool unpack(struct inlet *inlet, struct mailraft_error *err)
{
    int outcome = inflate(&inlet->stream, Z_NO_FLUSH);
    inlet->is_in_member = outcome != Z_STREAM_END;
    if (outcome == Z_STREAM_END)
        outcome = inflateReset(&inlet->stream);
    return outcome == Z_OK || error_raise(err, &DAMAGED_ERROR, "Couldn't decompress %s: %s", inlet->name,
                                          inlet->stream.msg != NULL ? inlet->stream.msg : "the file is truncated");
}

bool inlet_read(void *context, void *bytes, size_t size, size_t *got, struct mailraft_error *err)
{
    struct inlet *inlet = context;
    z_stream *stream = &inlet->stream;
    for (*got = 0; *got < size; *got = (size_t)(stream->next_out - (uint8_t *)bytes)) {
        if (stream->avail_in == 0 && !refill(inlet, err))
            return false;
        if (stream->avail_in == 0 && !inlet->is_in_member)
            break;
        stream->next_out = (uint8_t *)bytes + *got;
        stream->avail_out = (uInt)(size - *got < STEP_BYTES ? size - *got : STEP_BYTES);
        if (!inlet->is_packed)
            pass_on(stream);
        else if (!unpack(inlet, err))
            return false;
    }
    return true;
}
