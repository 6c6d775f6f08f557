#include "base/memory.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/wording.h"

#define LARGE_BYTES  (4 * 1024 * 1024)
#define MAPPED_BYTES (64 * 1024 * 1024) /* no heap of a thread has room for this, so malloc gives it a mapping */

/* Ends the process without stdio and exit handlers, because they may need memory. */
static void end_process(void)
{
    static char text[] = ": out of memory\n";
    const char *program = wording_get()->program;
    const struct iovec line[] = {{(char *)program, strlen(program)}, {text, sizeof text - 1}};
    ssize_t written = writev(STDERR_FILENO, line, 2);
    (void)written;
    _exit(1);
}

void *memory_new(size_t size)
{
    void *memory = calloc(1, size > 0 ? size : 1);
    if (memory == NULL)
        end_process();
    return memory;
}

/* Moves a block into a mapping of its own, where it stays, and grows without a copy. In a heap, realloc(3) copies it
 * under a lock that other threads need. For the effects of a long script, that can outlast an election timeout. */
static void *move_to_mapping(void *memory)
{
    void *mapped = realloc(memory, MAPPED_BYTES);
    if (mapped == NULL)
        return memory;
    return mapped;
}

void *memory_resize(void *memory, size_t size)
{
    if (size >= LARGE_BYTES && memory != NULL && malloc_usable_size(memory) < LARGE_BYTES)
        memory = move_to_mapping(memory);
    void *resized = realloc(memory, size > 0 ? size : 1);
    if (resized == NULL)
        end_process();
    return resized;
}

void memory_free(void *memory)
{
    free(memory);
}
