/* rewind.h - mailraftd --history: lists what the history in a data folder holds, or writes one of its moments as a
 * backup (storage/archive.h).
 *
 * Both apply the log to a store of their own, so they need as much memory as the data. The node may run meanwhile.
 *
 * Errors:    CONFIG_ERROR for a moment that cannot be read. SERVER_ERROR if the history does not hold the moment.
 *            DAMAGED_ERROR if the folder cannot be used, and those of draft.h. */
#ifndef MAILRAFTD_REWIND_H
#define MAILRAFTD_REWIND_H

#include "base/error.h"

struct rewind_settings { /* from the command line; NULL: not given */
    const char *data_dir;
    const char *key;    /* its changes are listed, too */
    const char *before; /* the index of an entry, or a time */
};

bool rewind_list(const struct rewind_settings *settings, struct mailraft_error *err);

/* Writes the state before settings->before into a file, and prints one line about it. */
bool rewind_write(const struct rewind_settings *settings, const char *path, struct mailraft_error *err);

#endif
