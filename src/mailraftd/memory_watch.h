/* memory_watch.h - a thread that measures the headroom of the process (base/headroom.h).
 *
 * The thread counts the resident memory, and the kernel's buffers for sockets if a control group pays for them. The
 * less is free, the more often it looks. When memory gets short, it returns the allocator's free pages to the system,
 * and asks for defragmentation if that would free much.
 *
 * A container can be resized, so the thread reads the limit again each second. That moves only the headroom. The limit
 * for the data stays, because a lower one would evict keys.
 *
 * Threads:   one thread starts and stops the watch. */
#ifndef MAILRAFTD_MEMORY_WATCH_H
#define MAILRAFTD_MEMORY_WATCH_H

#include "base/error.h"
#include "base/headroom.h"
#include "mailraftd/memory_limit.h"

struct memory_watch;

/* Fills in the headroom, and keeps it up to date. Borrows it until the stop. Returns NULL after a SERVER_ERROR. */
struct memory_watch *memory_watch_start(const struct memory_limit *limit, struct headroom *headroom,
                                        struct mailraft_error *err);
void memory_watch_stop(struct memory_watch *watch); /* also frees it; NULL is fine */

#endif
