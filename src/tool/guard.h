/* guard.h - runs a command, and ends it and all its descendants by a deadline, whatever happens to the caller.
 *
 *     caller ──── deadlines, signals ───> guard ──> command ──> its children
 *            <─────── the outcome ───────
 *
 * Guard:     a process of its own, which waits for no network. So it acts in time while the caller hangs or is stopped.
 *            It adopts orphans, and so finds processes that have left the command's group or session, too.
 * Ending:    all descendants get SIGTERM one grace period before the deadline, and SIGKILL at the deadline. That period
 *            begins at once if the caller dies, or if the command ends and leaves processes behind.
 * Backstop:  if the guard is killed, the kernel kills the command's process group, and the caller all the rest.
 * Terminal:  if the caller has one, the command stays in the caller's process group, so that input, Ctrl-C and the
 *            shell's jobs work as they do without a guard. Otherwise the command leads a group of its own.
 * Signals:   the caller passes SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1 and SIGUSR2 on to the command while that runs.
 * Times:     are those of clock_boot_us(), which goes on while the machine is suspended.
 * Threads:   one. A process has one guard at a time. */
#ifndef TOOL_GUARD_H
#define TOOL_GUARD_H

#include <stdint.h>

#include "base/error.h"

struct guard_settings {
    char *const *command; /* its words, and NULL. The first is looked up in $PATH */
    char *variable;       /* NAME=VALUE, for the command's environment */
    int64_t deadline_us, grace_us;
};

enum guard_end {
    GUARD_COMMAND_ENDED, /* by itself, or by a signal that was not the guard's */
    GUARD_DEADLINE,      /* the guard has ended the command */
    GUARD_FAILED         /* the guard was killed, or could not start the command */
};

struct guard_outcome {
    enum guard_end end;
    int status; /* of the command, as of wait(2). It is 127 if the program is missing, and 126 if it cannot run */
};

bool guard_start(const struct guard_settings *settings, struct mailraft_error *err); /* raises SERVER_ERROR */

/* Moves the deadline, unless the ending has begun. A deadline in the past lets the grace period begin now. */
void guard_set_deadline(int64_t deadline_us);

/* Waits until the command and all its descendants have ended, at most until a time. Returns whether they have. */
bool guard_wait(int64_t until_us, struct guard_outcome *outcome);

#endif
