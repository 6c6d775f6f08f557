/* secret_file.h - reads the values of a password or of the cluster's secret.
 *
 * A file has one line, or two different ones during a change. Line ends and later empty lines do not count. A byte
 * order mark, or spaces and tabs at the end of a line, are probably an accident, but clients may rely on them. So such
 * a line yields two values: one with these bytes, and one without.
 * An environment variable is read like a file.
 * Errors:    CONFIG_ERROR. No message shows a value. */
#ifndef CONFIG_SECRET_FILE_H
#define CONFIG_SECRET_FILE_H

#include "base/secret.h"
#include "config/config_keys.h"

#define SECRET_FILE_LINES_MAX 2

struct secret_file {
    int lines, count;                                      /* 0: the config has no such secret */
    char values[SECRET_VALUES_MAX][CONFIG_SECRET_MAX + 1]; /* the first one is the first line, as it is */
    bool has_mark, has_blanks;                             /* a byte order mark; a line with a final space or tab */
    bool is_ended;                                         /* the last line of a file has a line end */
    bool is_variable;                                      /* the lines come from the environment */
    bool has_placeholder;                                  /* one of the values looks like one (placeholder.h) */
};

/* Reads the file or variable that a setting names. A text in the config counts as one line, exactly as it is.
 * key: the setting's name, for errors. least: bytes that a value must have. */
bool secret_file_read(const char *key, const struct config_secret *setting, int least, struct secret_file *file,
                      struct mailraft_error *err);

/* Reads a client's password to its end, from a file, a pipe, or standard input if the path is "-". */
bool secret_file_read_once(const char *option, const char *path, struct secret_file *file, struct mailraft_error *err);

/* Puts the values in force, if there are any. */
void secret_file_apply(const struct secret_file *file, struct secret *secret);

#endif
