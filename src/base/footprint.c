#include "base/footprint.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define RESIDENT_FIELD 1

uint64_t footprint_resident_bytes(void)
{
    char text[200] = "", *at = text;
    int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    ssize_t size = read(fd, text, sizeof text - 1);
    close(fd);
    uint64_t pages = 0;
    for (unsigned i = 0; size > 0 && i <= RESIDENT_FIELD; i++)
        pages = strtoull(at, &at, 10);
    return pages * (uint64_t)getpagesize();
}
