/* process.h - reads what the kernel knows about a process. Ends the benchmark if that fails. */
#ifndef BENCH_PROCESS_H
#define BENCH_PROCESS_H

#include <stdbool.h>
#include <sys/types.h>

double process_cpu_seconds(pid_t pid);           /* user and system time of all its threads */
long process_status(pid_t pid, const char *key); /* a number in /proc/PID/status; "VmHWM:" is in KiB */
long process_thread_changes(pid_t pid);          /* how often its threads have begun to wait */

/* Lets all threads of a process run on only one core, or on all again. core: its number, which may exceed the number
 * of cores and then starts again at 0. */
void process_pin(pid_t pid, bool one, int core);

#endif
