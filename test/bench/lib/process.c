#include "process.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "bench.h"

/* Uses the clock of the process, which counts nanoseconds. /proc/PID/stat counts ticks of 10 ms, which is too coarse
 * for a process that uses one tick per second. */
double process_cpu_seconds(pid_t pid)
{
    clockid_t clock;
    struct timespec used;
    if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0)
        bench_die("Couldn't read the CPU time of process %d", pid);
    return (double)used.tv_sec + (double)used.tv_nsec / 1e9;
}

/* Returns the number behind a key in a text file, or -1 if there is none. */
static long find_number(const char *path, const char *key)
{
    char line[200];
    long number = -1;
    FILE *file = fopen(path, "r");
    while (file != NULL && number < 0 && fgets(line, sizeof line, file) != NULL)
        if (strncmp(line, key, strlen(key)) == 0)
            number = atol(line + strlen(key));
    if (file != NULL)
        fclose(file);
    return number;
}

long process_status(pid_t pid, const char *key)
{
    char path[60];
    snprintf(path, sizeof path, "/proc/%d/status", pid);
    long number = find_number(path, key);
    if (number < 0)
        bench_die("There is no %s in %s", key, path);
    return number;
}
