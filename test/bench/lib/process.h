/* process.h - reads what the kernel knows about a process. Ends the benchmark if that fails. */
#ifndef BENCH_PROCESS_H
#define BENCH_PROCESS_H

#include <sys/types.h>

double process_cpu_seconds(pid_t pid);           /* user and system time of all its threads */
long process_status(pid_t pid, const char *key); /* a number in /proc/PID/status; "VmHWM:" is in KiB */

#endif
