/* child.h - runs other programs: those that are compared with ours, and clients that load them. They end with the
 * benchmark, in whatever way that ends. */
#ifndef BENCH_CHILD_H
#define BENCH_CHILD_H

#include <sys/types.h>

#define CHILD_ARGUMENTS_MAX 40

struct program {
    const char *file;                           /* searched for in PATH */
    const char *folder;                         /* its working directory */
    const char *output;                         /* a file in that folder for its output */
    const char *arguments[CHILD_ARGUMENTS_MAX]; /* begins with the program's name and ends with NULL */
};

pid_t child_start(const struct program *program);
void child_kill(pid_t pid); /* sends SIGKILL and waits for the end */

/* Runs a program to its end and returns its output, which the caller frees (memory_free). Returns NULL and prints a
 * line on stderr if the exit status is not 0. */
char *child_run(const struct program *program);

struct child_usage {
    double seconds, cpu_seconds;
    long peak_kib; /* of its resident memory; at least what the benchmark had when it started the program */
};

/* Runs a program to its end, and returns what it has used. Ends the benchmark if the exit status is not 0. */
struct child_usage child_measure(const struct program *program);

#endif
