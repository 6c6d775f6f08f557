/* config_watch.h - notices that a node's config file differs from what the node read at startup, and puts that on its
 * board.
 *
 * Changes:   a setting counts if its value in the file differs, or if only one version has it. Credentials count only
 *            if a reload cannot apply the change. A file that has changed is also checked as a start would check it.
 * Files:     only a regular file is watched. A lone node without any file has nothing that could change.
 * Threads:   one at a time. */
#ifndef MAILRAFTD_CONFIG_WATCH_H
#define MAILRAFTD_CONFIG_WATCH_H

#include "mailraftd/config.h"
#include "mailraftd/options.h"

/* Notes the file's settings. options: borrowed until the process ends. */
void config_watch_begin(const struct program_options *options);

/* Looks at the file if it has changed, if the last look is old, or if `is_asked`. Logs each new outcome. Call this
 * about once a second. */
void config_watch_go_on(const struct config *config, bool is_asked, struct log *log);

void config_watch_publish(struct board *board); /* before the node runs */

#endif
