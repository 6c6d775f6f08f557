#include "mailraftd/backups/sync_steps.h"

#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"

#define DOUBLINGS_MAX   6
#define SAMPLES         3 /* the fastest counts, because other writers delay some syncs */
#define SETTLED_SAMPLES 32
#define GAIN_MIN        1.2

size_t sync_steps_bytes(const struct sync_steps *steps)
{
    return SYNC_STEP_BYTES_MIN << steps->doublings;
}

void sync_steps_note(struct sync_steps *steps, int64_t took_us)
{
    steps->rate = MAX(steps->rate, (double)steps->unsynced_bytes / (double)MAX(took_us, 1));
    steps->unsynced_bytes = 0;
    if (++steps->samples < (steps->is_settled ? SETTLED_SAMPLES : SAMPLES))
        return;
    if (steps->rate < GAIN_MIN * steps->previous_rate)
        *steps = (struct sync_steps){.doublings = steps->doublings - 1, .is_settled = true};
    else if (steps->doublings < DOUBLINGS_MAX)
        *steps = (struct sync_steps){.doublings = steps->doublings + 1, .previous_rate = steps->rate};
    else
        *steps = (struct sync_steps){.doublings = steps->doublings, .is_settled = true};
}

static bool sync_step(struct sync_steps *steps, int fd)
{
    int64_t began_us = clock_now_us();
    if (fdatasync(fd) != 0 && errno != EINVAL && errno != EROFS)
        return false;
    sync_steps_note(steps, clock_now_us() - began_us);
    return true;
}

bool sync_steps_write(struct sync_steps *steps, int fd, const void *bytes, size_t size)
{
    for (size_t at = 0; at < size;) {
        size_t most = MIN(size - at, sync_steps_bytes(steps) - steps->unsynced_bytes);
        ssize_t written = TEMP_FAILURE_RETRY(write(fd, (const char *)bytes + at, most));
        if (written < 0)
            return false;
        at += (size_t)written;
        steps->unsynced_bytes += (size_t)written;
        if (steps->unsynced_bytes == sync_steps_bytes(steps) && !sync_step(steps, fd))
            return false;
    }
    return true;
}
