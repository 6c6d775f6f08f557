/* redis_conf.h - reads directives as redis-server does: from a redis.conf, from the files that it includes, and from
 * flags. The last value of a directive counts. lone.h gives them their meaning.
 *
 * Syntax:    a line has a name, in any case, and its values, with the quotes and escapes of Redis. A line that begins
 *            with # is a comment. Lines end with LF, CRLF or CR. A byte order mark is skipped.
 * Paths:     redis-server changes into `dir` when it reads that line. So a later `dir` or `include` starts from there.
 * Includes:  do not recurse, so their depth needs no stack.
 * Errors:    CONFIG_ERROR. The message names the place and the directive, and never shows a secret. */
#ifndef MAILRAFTD_REDIS_CONF_H
#define MAILRAFTD_REDIS_CONF_H

#include "base/disk.h"
#include "mailraftd/lone/directives.h"

#define REDIS_CONF_NAME_MAX 64 /* bytes of a directive's name, with the final zero */

struct redis_conf {                /* all zeros at first */
    struct given_directive *first; /* one for each directive that was given, unless nothing reads it */
    struct conf_file *unread;      /* the files that are still to be read, or to be read on; the next one first */
    int file_count;                /* how many files were read */
    bool has_stream;               /* one of them was standard input or a pipe */
};

void redis_conf_fini(struct redis_conf *conf);

/* Returns whether a config file is a redis.conf, and not JSON. "-" is one, and so is a pipe. A file that is missing or
 * blank is one only if its name ends in .conf, because a failed mount of a JSON config must not start a lone node. */
bool redis_conf_recognizes(const char *path);

bool redis_conf_read_file(struct redis_conf *conf, const char *path, struct mailraft_error *err); /* "-": stdin */

/* Reads the text of a file, which has a zero behind its `size` bytes. name: the file's, for messages. */
bool redis_conf_read_text(struct redis_conf *conf, const char *name, const char *text, size_t size,
                          struct mailraft_error *err);

/* Returns how many arguments the flag at the beginning of this list has, itself included, or 0 if no directive begins
 * there. The list ends with NULL. */
int redis_conf_flag_length(char *const *arguments);

/* Reads that flag. Overwrites a secret in the arguments, so that the list of processes does not show it. */
bool redis_conf_read_flag(struct redis_conf *conf, char *const *arguments, struct mailraft_error *err);

/* Adds those directives of another config that have come from flags. */
void redis_conf_copy_flags(struct redis_conf *conf, const struct redis_conf *other);

/* These take the name of a directive that exists. */
const struct given_directive *redis_conf_find(const struct redis_conf *conf, const char *name); /* NULL: not given */
const char *redis_conf_value(const struct redis_conf *conf, const char *name); /* the usual one if none was given */
bool redis_conf_is(const struct redis_conf *conf, const char *name, const char *value); /* in any case */

/* Writes the path that a text means, which starts from `dir` unless it is absolute. */
bool redis_conf_path(const struct redis_conf *conf, const char *text, char path[DISK_PATH_MAX],
                     struct mailraft_error *err);

/* Raises "PLACE VALUE: REASON". */
__attribute__((format(printf, 3, 4))) bool redis_conf_refuse(const struct given_directive *given,
                                                             struct mailraft_error *err, const char *format, ...);

#endif
