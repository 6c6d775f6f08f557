/* spool.h - the data of one side as an RDB file, which can be read again and again. So all of it is checked before
 * anything is written, in little memory. Unless the side is such a file, the spool is a nameless one in $TMPDIR or
 * /var/tmp. */
#ifndef MOVE_SPOOL_H
#define MOVE_SPOOL_H

#include "move/choice.h"
#include "client/remote.h"
#include "mailraftd/backups/sync_steps.h"
#include "rdb/rdb_writer.h"

struct spool {
    const char *name; /* of the side */
    int fd;           /* -1: it is closed */
    uint64_t size;
    struct sync_steps steps;
    uint64_t lacks;           /* that were named and left out while the spool was made */
    struct names lacking;     /* as in struct choice; complete after copy_check() */
    struct capacity capacity; /* of the target. All readings share it, so that they leave out the same keys */
    uint32_t moved;           /* a bit for each database of the target that copy_all() has sent keys to */

    struct remotes streams; /* their servers must get a sign of life each second while the spool is made or read */
    bool has_shards;        /* it holds several shards of a Cluster */
};

bool spool_create(struct spool *spool, const char *name, struct mailraft_error *err);

/* Opens a file of any format. A pipe or a packed file (mailraftd/backups/inlet.h) is copied. Close it even after an
 * error. */
bool spool_open(struct spool *spool, const char *path, struct mailraft_error *err);
void spool_close(struct spool *spool);

bool spool_append(struct spool *spool, struct text bytes, struct mailraft_error *err);

/* Takes the bytes out of a writer, between two keys. Unless `all` is set, it waits until they are worth a write. */
bool spool_drain(struct spool *spool, struct rdb_writer *writer, bool all, struct mailraft_error *err);

/* Feeds the whole spool to a choice, and shows the progress. deed: as in struct meter. */
bool spool_read(const struct spool *spool, const char *deed, struct choice *choice, struct mailraft_error *err);

#endif
