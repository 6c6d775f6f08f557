/* dumper.h - the thread that keeps a lone node's dump current, for the backup jobs that were written for a Redis.
 *
 * When:      for each SAVE or BGSAVE. If `save` is not empty, also when the dump is an hour old and the log has grown.
 *            After the drain, unless the dump is current (enum last_dump). A missing dump is made only for a client or
 *            after the drain.
 * Copy:      with append-only files, BGREWRITEAOF writes a dump among them (blocker.h). Each later dump renews that.
 * How:       the thread asks the node for a snapshot, and converts that into the new dump (dump_file.h).
 * Limits:    a dump is given up before it takes disk space or memory that the node needs for writes.
 * Threads:   the main thread makes these calls. The clients' thread shares a struct dump_state with the dumper.
 * Ownership: the dumper borrows the config, the node and the log. All functions take NULL for a dumper. */
#ifndef MAILRAFTD_DUMPER_H
#define MAILRAFTD_DUMPER_H

#include "mailraftd/config.h"

struct dumper;

/* Returns NULL unless the config is that of a lone node. Otherwise sets `dump` in the settings of its sessions,
 * and `on_open` in those of its node. */
struct dumper *dumper_new(struct config *config);

bool dumper_start(struct dumper *dumper, struct node *node, struct log *log, struct mailraft_error *err);

/* Returns false if the thread has not ended within a second. Then nothing that it borrows may be freed. */
bool dumper_stop(struct dumper *dumper);

void dumper_free(struct dumper *dumper); /* after the node and the service */

#endif
