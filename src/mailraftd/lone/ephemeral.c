#include "mailraftd/lone/ephemeral.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/notice.h"
#include "mailraftd/lone/work_dir.h"

#define PREFIX   "mailraft-ephemeral-"
#define TEMPLATE "/" PREFIX "XXXXXX"
#define ADVICE   "set TMPDIR to a directory that this user can write to"

static void set_data_dir(struct config *config)
{
    stpcpy(stpcpy(config->node.data_dir, config->take_over.path), "/" REDIS_DIR_FOLDER);
}

bool ephemeral_plan(struct config *config, struct mailraft_error *err)
{
    const char *variable = getenv("TMPDIR"), *parent = variable != NULL && variable[0] != '\0' ? variable : "/tmp";
    char absolute[PATH_MAX];
    if (realpath(parent, absolute) == NULL)
        return error_raise_os(err, &CONFIG_ERROR, "ephemeral: " ADVICE ". Couldn't find %.200s", parent);
    if (strlen(absolute) + sizeof TEMPLATE "/" REDIS_DIR_FOLDER > CONFIG_PATH_MAX)
        return error_raise(err, &CONFIG_ERROR, "ephemeral: the path in TMPDIR is too long");
    config->take_over = (struct redis_dir){.is_standalone = true};
    stpcpy(stpcpy(config->take_over.path, absolute), TEMPLATE);
    redis_dir_complete(&config->take_over);
    set_data_dir(config);
    return true;
}

/* Returns the path of the empty file that marks a node's directory. It repeats the directory's name, so neither a copy
 * nor a renamed directory has it. */
static const char *marker_of(const char *dir, char path[DISK_PATH_MAX])
{
    stpcpy(stpcpy(path, dir), strrchr(dir, '/'));
    return path;
}

static bool is_from_own_node(const char *dir)
{
    char marker[DISK_PATH_MAX];
    struct stat status;
    return lstat(dir, &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == geteuid() &&
           access(marker_of(dir, marker), F_OK) == 0;
}

static void remove_leftovers(const char *template)
{
    char path[DISK_PATH_MAX];
    struct disk_names names;
    struct mailraft_error ignored;
    char *name = stpcpy(path, template) - strlen(TEMPLATE) + 1;
    *name = '\0';
    if (!disk_list(path, &names, &ignored))
        return;
    for (size_t i = 0; i < names.count; i++) {
        if (strlen(names.names[i]) != strlen(TEMPLATE) - 1 || strncmp(names.names[i], PREFIX, strlen(PREFIX)) != 0)
            continue;
        memcpy(name, names.names[i], strlen(TEMPLATE));
        if (is_from_own_node(path))
            work_dir_remove_if_unused(path, 0);
    }
    disk_names_free(&names);
}

bool ephemeral_create(struct config *config, struct mailraft_error *err)
{
    char marker[DISK_PATH_MAX];
    struct mailraft_error cause;
    remove_leftovers(config->take_over.path);
    if (!work_dir_lock_new(config->take_over.path, &cause))
        return error_raise(err, &CONFIG_ERROR, "ephemeral: " ADVICE ". %s", cause.message);
    disk_close(disk_open(marker_of(config->take_over.path, marker), DISK_CREATE, &cause));
    set_data_dir(config);
    notice_info("this node is ephemeral: it starts empty, and nothing will be kept after it exits");
    return true;
}

void ephemeral_keep(const struct config *config)
{
    char data_dir[DISK_PATH_MAX], dir[PATH_MAX], marker[DISK_PATH_MAX];
    if (config->is_ephemeral || realpath(dirname(strcpy(data_dir, config->node.data_dir)), dir) == NULL)
        return;
    if (strncmp(strrchr(dir, '/') + 1, PREFIX, strlen(PREFIX)) == 0 && strlen(dir) < CONFIG_PATH_MAX)
        unlink(marker_of(dir, marker));
}

void ephemeral_remove(const struct config *config)
{
    struct mailraft_error ignored; /* the next ephemeral node removes what is left */
    if (config->is_ephemeral && work_dir_empty(config->take_over.path, &ignored))
        rmdir(config->take_over.path);
}
