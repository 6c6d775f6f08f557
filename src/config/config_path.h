/* config_path.h - turns a path, as a config has it, into the absolute path that it means.
 *
 * Rules:  - {id} stands for the node's id.
 *         - ~, ~USER, $NAME and ${NAME} at the beginning are expanded, as a shell does it. Earlier releases took them
 *           for names. So if that file exists, or that folder is not empty, it is used instead, with a warning.
 *         - Any other path that does not begin with / starts from the config's folder.
 * Errors: CONFIG_ERROR. */
#ifndef CONFIG_CONFIG_PATH_H
#define CONFIG_CONFIG_PATH_H

#include "base/disk.h"
#include "base/cargo/member.h"

#define CONFIG_PATH_MAX         (DISK_PATH_MAX - 64) /* leaves room for the names of files in data_dir */
#define CONFIG_PATH_WARNING_MAX 1024
#define CONFIG_VARIABLE_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_0123456789"

struct config_paths {
    const char *config_file; /* borrowed */
    raft_id id;
    char warning[CONFIG_PATH_WARNING_MAX]; /* one line about all paths so far; empty: there is none */
};

/* Writes the path that a text means into `whole`, which may be the text's own memory. key: names the setting in errors
 * and warnings. Opens no file. */
bool config_path_resolve(struct config_paths *paths, const char *key, const char *text, char whole[CONFIG_PATH_MAX],
                         struct mailraft_error *err);

#endif
