#include "base/clock.h"

#include <assert.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <time.h>

static int64_t read_clock_us(clockid_t id)
{
    struct timespec now;
    int result = clock_gettime(id, &now);
    assert(result == 0);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

int64_t clock_now_us(void)
{
    return read_clock_us(CLOCK_MONOTONIC);
}

int64_t clock_boot_us(void)
{
    return read_clock_us(CLOCK_BOOTTIME);
}

int64_t clock_wall_us(void)
{
    return read_clock_us(CLOCK_REALTIME);
}

static int64_t timeval_us(struct timeval time)
{
    return (int64_t)time.tv_sec * 1000000 + time.tv_usec;
}

void clock_cpu_us(int64_t *user_us, int64_t *system_us)
{
    struct rusage usage;
    int result = getrusage(RUSAGE_SELF, &usage);
    assert(result == 0);
    *user_us = timeval_us(usage.ru_utime);
    *system_us = timeval_us(usage.ru_stime);
}

static int64_t waited_us(void)
{
    int64_t waited_ns;
    FILE *file = fopen("/proc/thread-self/schedstat", "re");
    if (file == NULL)
        return 0;
    if (fscanf(file, "%*s %" SCNd64, &waited_ns) != 1)
        waited_ns = 0;
    fclose(file);
    return waited_ns / 1000;
}

static thread_local bool leaves_signals;

void clock_leave_signals(void)
{
    leaves_signals = true;
}

/* A blocked SIGCONT still continues the process, and then stays pending until it is taken here. */
struct holdups clock_holdups(void)
{
    static thread_local uint64_t pauses;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCONT);
    pauses += !leaves_signals && sigtimedwait(&signals, NULL, &(struct timespec){0}) == SIGCONT;
    return (struct holdups){waited_us(), pauses};
}
