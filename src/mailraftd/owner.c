#include "mailraftd/owner.h"

#include <errno.h>
#include <fts.h>
#include <grp.h>
#include <libgen.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/notice.h"
#include "mailraftd/credentials.h"

#define RUN_AS "MAILRAFT_RUN_AS"

/* Gives up root for good, and takes the groups that systemd would give to the folder's owner. user: NULL if the owner
 * has no name, as in many containers. */
static bool become(const struct stat *folder, const struct passwd *user, struct mailraft_error *err)
{
    gid_t group = user != NULL ? user->pw_gid : folder->st_gid;
    int result = user != NULL ? initgroups(user->pw_name, group) : setgroups(0, NULL);
    return (result == 0 && setgid(group) == 0 && setuid(folder->st_uid) == 0) ||
           error_raise_os(err, &CONFIG_ERROR, "Couldn't switch to that user");
}

static bool reads_config(const struct config *config, struct mailraft_error *err)
{
    static struct config again; /* static, because it is large */
    again = *config;
    return (config->path == NULL || config_read(config->path, config->node.id, &again, err)) &&
           credentials_open(&again, err);
}

/* Checks that this process may read and write all that is in data_dir. A mount point's lost+found is root's. */
static bool uses_folder(const char *data_dir, struct mailraft_error *err)
{
    FTS *walk = fts_open((char *const[]){(char *)data_dir, NULL}, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    if (walk == NULL)
        return error_raise_os(err, &CONFIG_ERROR, "Couldn't list %s", data_dir);
    bool good = true;
    for (FTSENT *entry; good && (entry = fts_read(walk)) != NULL;)
        if (strcmp(entry->fts_name, "lost+found") != 0 && access(entry->fts_path, R_OK | W_OK) != 0 && errno == EACCES)
            good = error_raise_os(err, &CONFIG_ERROR, "Couldn't use %s", entry->fts_path);
    fts_close(walk);
    return good;
}

static void warn_as_owner(const struct config *config, const struct stat *folder)
{
    struct mailraft_error err = {0};
    const struct passwd *user = getpwuid(folder->st_uid);
    char name[64];
    if (user != NULL)
        snprintf(name, sizeof name, "%s", user->pw_name);
    else
        snprintf(name, sizeof name, "%u", folder->st_uid);
    if (!become(folder, user, &err))
        notice_warn("this config may work only when the node runs as root, and not as the user %s, who "
                    "owns data_dir: %s",
                    name, err.message);
    else if (!reads_config(config, &err) || !uses_folder(config->node.data_dir, &err))
        notice_warn("this config works only when the node runs as root. The user %s, who owns "
                    "data_dir, cannot run the node: %s",
                    name, err.message);
}

void owner_warn(const struct config *config)
{
    struct stat folder;
    if (geteuid() != 0 || stat(config->node.data_dir, &folder) != 0 || folder.st_uid == 0)
        return;
    pid_t child = fork();
    if (child == 0) {
        warn_as_owner(config, &folder);
        _exit(0);
    }
    if (child < 0)
        perror("mailraftd: warning: Couldn't check the config as the user who owns data_dir");
    else
        waitpid(child, NULL, 0);
}

const char *owner_run_as(void)
{
    const char *name = getenv(RUN_AS);
    return geteuid() == 0 && name != NULL && name[0] != '\0' ? name : NULL;
}

bool owner_drop_root(struct mailraft_error *err)
{
    const char *name = owner_run_as();
    if (name == NULL)
        return true;
    const struct passwd *user = getpwnam(name);
    if (user == NULL)
        return error_raise(err, &CONFIG_ERROR, RUN_AS " is set to the unknown user \"%.40s\"", name);
    return become(&(struct stat){.st_uid = user->pw_uid}, user, err) ||
           error_prefix(err, "Start as the user %s, or with the capabilities SETUID and SETGID", name);
}

bool owner_become(const char *data_dir, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct stat folder;
    snprintf(path, sizeof path, "%s", data_dir);
    if (geteuid() != 0 || (stat(path, &folder) != 0 && stat(dirname(path), &folder) != 0) || folder.st_uid == 0)
        return true;
    return become(&folder, getpwuid(folder.st_uid), err) ||
           error_prefix(err, "%s belongs to user %u", path, folder.st_uid);
}
