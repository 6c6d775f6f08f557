/* redis_dir.h - the folder that Redis calls `dir`: which data folder in it is a lone node's, and which data of a Redis
 * the node takes over (takeover.h). Only dump_file.h and blocker.h change a file of Redis.
 *
 * Sharing:   several servers may share a dir, and differ in dbfilename. The first one gets the folder mailraft-data.
 *            Each other one gets mailraft-data-NAME. So does a first one with an unusual dbfilename, if other dumps
 *            show that the dir is shared.
 * Owners:    the file FOLDER.owner says whose a folder is. Its lines are the dbfilename, the path of the
 *            append-only files from `dir` on, and `yes` or `no` for whether the node has ever used these. The line
 *            `blocked` follows once it has placed blockers there. The file lies beside the folder, so it is there
 *            before a takeover and after a restore. A folder without it belongs to the next node that opens it.
 *            Until the folder has data, the file is valid only while its node runs and keeps it locked. So a start
 *            that fails claims nothing.
 * Source:    the data that a Redis would load with the same directives. If there are no append-only files of a
 *            Redis, it is the copy that a node has put among them (blocker.h), or else the dump.
 * Strays:    files of a Redis with other names. They are refused if the user has named no file and the dir is not known
 *            to be shared, because the config of that Redis was probably forgotten. Otherwise they get a warning.
 * Errors:    LOCKED_ERROR, whose message says what to do, and those of base/disk.h. Warnings go to standard error. */
#ifndef MAILRAFTD_REDIS_DIR_H
#define MAILRAFTD_REDIS_DIR_H

#include <time.h>

#include "admin/space.h"

#define REDIS_DIR_FOLDER "mailraft-data"

/* The files of a Redis, as a config names them. The names may be paths. */
struct redis_dir {
    char path[DISK_PATH_MAX]; /* absolute; empty: the config says nothing */
    char dump[DISK_PATH_MAX], append_file[DISK_PATH_MAX], append_folder[DISK_PATH_MAX];
    bool is_append_only;
    bool is_standalone;   /* the node has no JSON config, so it keeps the dump current and blocks a Redis */
    bool has_given_names; /* the user has given at least one of the three names */
};

/* Gives each name that is empty the default of Redis, and sets has_given_names. */
void redis_dir_complete(struct redis_dir *dir);

bool redis_dir_has_usual_names(const struct redis_dir *dir);

/* Writes the path of the node's data folder, which may not exist yet. */
void redis_dir_choose(const struct redis_dir *dir, char data_dir[DISK_PATH_MAX]);

/* Writes the path of the source. It is empty if there is none, or if the node has its data already. */
bool redis_dir_find_source(const struct redis_dir *dir, const char *data_dir, char source[DISK_PATH_MAX],
                           struct mailraft_error *err);

/* Finds the source of a node that is about to run, and makes the node the owner of its folder. chooses: data_dir is
 * written as by redis_dir_choose(). Otherwise it is that of a JSON config, and is refused if it is another server's. */
bool redis_dir_settle(const struct redis_dir *dir, bool chooses, char data_dir[DISK_PATH_MAX],
                      char source[DISK_PATH_MAX], struct mailraft_error *err);

/* Checks a JSON config with one member that says nothing about a Redis. Refuses it if it would make the usual folder of
 * a lone node anew, beside data that a lone node would take over. */
bool redis_dir_check_config(const char *data_dir, struct mailraft_error *err);

bool redis_dir_has_node(const char *data_dir); /* whether a data folder has been made */

/* Finds the files of Redis that the node does not renew. If `dir` is empty, they are looked for beside the usual folder
 * of a lone node, and where the node has written a dump before. */
void redis_dir_find_outdated(const struct redis_dir *dir, const char *data_dir, bool writes_dump,
                             struct outdated_files *files);
void redis_dir_warn_of_outdated(const struct outdated_files *files);

/* Keeps a Redis from starting with old append-only data (blocker.h), opens the record of the dump, and warns if
 * the dump has disappeared. A standalone node calls it once its data folder is locked. Failures get only a warning. */
void redis_dir_protect(const struct redis_dir *dir, const char *data_dir);

/* Returns whether a standalone node has `appendonly yes`, or still has its blockers from a time when it had. */
bool redis_dir_uses_append_files(const struct redis_dir *dir, const char *data_dir);

char *redis_dir_copy(const struct redis_dir *dir, char path[DISK_PATH_MAX]); /* writes and returns its path */

bool redis_dir_has_copy(const struct redis_dir *dir, const char *data_dir); /* one that is no other server's */

/* Places missing blockers. Fails if a restore of the append-only files would not find this node's copy. */
bool redis_dir_prepare_copy(const struct redis_dir *dir, const char *data_dir, struct mailraft_error *err);

/* Returns whether another program has changed a source since the data folder was made, or there is no such folder. */
bool redis_dir_is_newer(const char *source, const char *data_dir);

/* Returns when a source was last changed, or zeros if it is missing. A manifest counts together with its files. */
struct timespec redis_dir_changed(const char *source);

#endif
