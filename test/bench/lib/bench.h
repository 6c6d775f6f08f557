/* bench.h - functions that all parts of the benchmark share: ending with an error, printing text, and the folders that
 * it uses.
 *
 * Ownership: nodes and folders are removed when the process ends, also after an error or a signal. atexit() ends the
 * nodes first. */
#ifndef BENCH_BENCH_H
#define BENCH_BENCH_H

#include <limits.h>

/* Prints one line on stderr and exits with status 1. */
__attribute__((format(printf, 1, 2), noreturn)) void bench_die(const char *format, ...);

/* Prints Markdown to standard output, and a newline after it. Breaks long lines at 120 columns, so that the text can be
 * copied into a page. Not for tables, whose rows must stay whole. */
__attribute__((format(printf, 1, 2))) void bench_say(const char *format, ...);

/* The paths of the benchmark's files. parent: a folder on the disk that is to be measured. */
struct workplace {
    char folder[PATH_MAX / 4];  /* data of the nodes and copies of the programs; removed at the end */
    char program[PATH_MAX / 4]; /* a copy of mailraftd, so that a build during the benchmark does not change it */
    char mover[PATH_MAX / 4];   /* a copy of the mailraft-move that lies beside mailraftd */
    /* The state logs of the slowest failover with each setting. They are kept. */
    char slowest[PATH_MAX / 4];
};
void workplace_make(struct workplace *workplace, const char *parent, const char *program);

/* Removes a folder with all its contents. */
void folder_remove(const char *path);
void folder_make(const char *path);

#endif
