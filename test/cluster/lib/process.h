/* process.h - programs that a test starts, and their output.
 *
 * Threads:   call these functions only from the test's thread. Output is read while they wait.
 * Deadlines: functions that wait fail the test after PROCESS_WAIT_MS without progress, and print the program's output.
 * Ends:      the kernel kills the programs when the test ends, in whatever way (PR_SET_PDEATHSIG). */
#ifndef CLUSTER_PROCESS_H
#define CLUSTER_PROCESS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "sanitizers.h"

#define PROCESS_WAIT_MS (30000 * CHECK_PATIENCE)

struct process {
    const char *name; /* for messages; borrowed */
    pid_t pid;        /* 0: not running */
    int in;           /* writes to its standard input */
    int outputs[2];   /* read from its standard output and error; -1: closed */
    struct printed {  /* the output of this process and, for a node, of earlier ones with the same id */
        char *text;   /* ends with a zero; NULL: no output yet */
        size_t size;
        size_t lines; /* bytes that process_next_line() has returned */
        size_t seen;  /* process_expect() searches behind this */
    } printed[2];
};

/* Starts a program. arguments: begins with the program and ends with NULL. environment: additional "KEY=VALUE" strings
 * and NULL, or just NULL. */
void process_start(struct process *process, const char *name, const char *const *arguments,
                   const char *const *environment);

/* Runs a program to its end. Fails with its output unless the status is 0. */
void process_run(const char *const *arguments);
void process_run_steps(const char *const *arguments); /* each line with "step: " renews the deadline, up to "the end" */

void process_signal(struct process *process, int signal);
void process_write(struct process *process, const char *text); /* to its standard input */
void process_close_input(struct process *process);
void process_close_output(struct process *process); /* nobody reads its standard output from now on */

/* Waits for the end. Returns the exit status, or 128 plus the number of the signal. */
int process_await_end(struct process *process);

/* Waits for a line that contains this text, after the last line that was found this way. Returns the line, which is
 * valid until the next call. */
const char *process_expect(struct process *process, const char *text);
const char *process_expect_error(struct process *process, const char *text); /* the same for standard error */

/* Waits until the program has closed its standard error. Its input stays open. */
void process_await_silence(struct process *process);

/* Reads the output of several processes. Waits up to wait_ms if there is none. */
void process_read(struct process *const *processes, int count, int wait_ms);

/* Returns the next complete line of standard output, without its newline. NULL: there is none. */
const char *process_next_line(struct process *process);

/* Kills the process if it runs, and frees everything. */
void process_fini(struct process *process);

int64_t process_now_ms(void); /* a clock for deadlines */

struct process_wait {
    int64_t patience_ms;
    int64_t began_ms; /* 0 at first */
};

/* Returns whether a wait has lasted too long. Its patience counts from the last output of any program, because that is
 * progress. A program may also print for ever, so the whole wait may take at most three times as long. */
bool process_is_overdue(struct process_wait *wait);

#endif
