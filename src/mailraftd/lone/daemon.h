/* daemon.h - the process of a lone node: the background, the file with its pid, and the file of its log.
 *
 * Order:     daemon_begin(); daemon_note_bound() once clients can connect; daemon_note_ready() once the node serves;
 *            daemon_end(). Without daemon_begin(), they only wake the parent of daemon_fork().
 * Threads:   the thread "signals" calls daemon_note_ready() and daemon_follow_log(). The main thread makes the other
 *            calls, while that thread does not run. */
#ifndef MAILRAFTD_DAEMON_H
#define MAILRAFTD_DAEMON_H

#include <sys/types.h>

#include "base/disk.h"
#include "base/log.h"

struct daemon_settings {
    bool detaches;                /* the node runs in the background */
    const char *dir;              /* gets the log of a node in the background, if that has no other file; NULL: none */
    char pid_file[DISK_PATH_MAX]; /* empty: none */
    char log_file[DISK_PATH_MAX]; /* empty: standard output */
};

struct forked {
    pid_t pid;  /* 0: this is the child */
    int status; /* only in the parent; -1: the child is ready. Otherwise it has ended, with this exit status */
};

/* Forks a child that is going to run a node. In the parent, returns when that node is ready or has ended. Raises
 * SERVER_ERROR. */
bool daemon_fork(struct forked *child, struct mailraft_error *err);

void daemon_forget(void); /* in a child that is not the node: undoes daemon_begin(), but keeps the log's file */

/* Waits for the end of a child. Returns its exit status, or 1 if a signal has ended it. */
int daemon_await(pid_t pid);

/* Runs a program with a text on its standard input. Returns its exit status, or 1 if it could not run. */
int daemon_consult(const char *program, const char *text);

/* Sends the log to its file, and goes into the background if the settings say so. The caller runs the node if
 * child->pid is 0. Otherwise it ends. Raises SERVER_ERROR. settings, data_dir: borrowed until daemon_end(). */
bool daemon_begin(struct daemon_settings *settings, const char *data_dir, struct forked *child,
                  struct mailraft_error *err);

bool daemon_awaits_readiness(void); /* whether daemon_note_ready() is still due */
void daemon_note_bound(void);       /* writes the pid file */
void daemon_note_ready(struct log *log);
void daemon_follow_log(void); /* opens the log's file again if it was moved away, as logrotate does it */
void daemon_end(void);

#endif
