#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/wording.h"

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

void *memory_resize(void *memory, size_t size)
{
    void *resized = realloc(memory, size > 0 ? size : 1);
    if (resized == NULL)
        end_process();
    return resized;
}

void memory_free(void *memory)
{
    free(memory);
}
