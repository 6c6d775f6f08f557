/* floor_file.h - writes a file as the scribe writes the log, but does nothing else. The file is filled with zeros
 * first. Each write bypasses the kernel's cache, and is followed by fdatasync(). This is the floor: a durable write
 * cannot be cheaper on this machine. */
#ifndef BENCH_FLOOR_FILE_H
#define BENCH_FLOOR_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define FLOOR_FILE_BYTES  (64u * 1024 * 1024) /* size of a full log file */
#define FLOOR_WRITE_BYTES (1024u * 1024)      /* largest write */

struct floor_file {
    int fd;
    uint64_t offset;
    uint8_t *memory, *bytes; /* the bytes to write, and the memory that they lie in */
};

/* Makes the file, fills it with zeros and syncs it. Ends the benchmark if that fails. */
void floor_file_make(struct floor_file *file, const char *path);
void floor_file_close(struct floor_file *file);

/* Returns the size of the aligned frame that the scribe writes for this many entries of this size. */
size_t floor_frame_bytes(size_t entries, size_t entry_bytes);

/* Writes and syncs the next bytes, which are whole pages. Begins again at the start when the file is full. Returns
 * false and sets errno if that fails. */
bool floor_file_write(struct floor_file *file, size_t size);

#endif
