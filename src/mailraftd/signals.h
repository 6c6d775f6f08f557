/* signals.h - the signals of a running node.
 *
 * The thread "signals" waits for signals, which all other threads block. SIGTERM and SIGINT ask the node to stop.
 * SIGHUP reloads the credentials. Between signals, the thread watches their files. */
#ifndef MAILRAFTD_SIGNALS_H
#define MAILRAFTD_SIGNALS_H

#include "mailraftd/config.h"
#include "raft/node.h"

/* Blocks the signals that the thread "signals" waits for. Must come before the first thread is started, because threads
 * inherit this. */
void signals_prepare(void);

/* Runs the node until it stops, and a thread that waits for signals. */
bool signals_run_node(const struct config *config, struct node *node, struct log *log, struct mailraft_error *err);

void signals_ask_to_stop(void); /* sends SIGTERM to this process; any thread may call it */

/* Returns whether a signal to stop has come. Only valid while the thread "signals" does not run. */
bool signals_told_to_stop(void *nothing);

#endif
