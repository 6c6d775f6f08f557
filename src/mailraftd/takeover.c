#include "mailraftd/takeover.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "mailraftd/credentials.h"
#include "mailraftd/daemon.h"
#include "mailraftd/ports.h"

#define MOVER             "mailraft-move"
#define MOVER_CLIENTS_MAX 16 /* in place of maxclients, which may be too low for it */

/* ---- What the folder holds ---- */

static bool stat_identity(const char *data_dir, struct stat *status)
{
    char path[DISK_PATH_MAX + 16];
    snprintf(path, sizeof path, "%s/identity", data_dir);
    return stat(path, status) == 0;
}

/* Returns whether a path may hold data. Anything may, unless it is known to be missing or an empty folder. */
static bool may_hold_data(const char *path)
{
    struct stat status;
    struct disk_names names;
    struct mailraft_error ignored;
    if (lstat(path, &status) != 0)
        return errno != ENOENT;
    if (!disk_list(path, &names, &ignored))
        return true;
    bool has_files = names.count > 0;
    disk_names_free(&names);
    return has_files;
}

static bool refuse_append_only(const struct redis_files *files, const char *path, struct mailraft_error *err)
{
    return error_raise(
        err, &LOCKED_ERROR,
        "%s is the append-only data of a Redis, which may be newer than a dump. Stop that Redis, run " MOVER
        " --for redis --replace '%s' '%s', move the append-only data out of its folder, and start "
        "mailraftd again. To start empty, use another --dir",
        path, path, files->dump);
}

/* Refuses the files of a Redis whose config, with other names for them, was not given to us. */
static bool check_other_name(const struct redis_files *files, const char *name, bool has_dump,
                             struct mailraft_error *err)
{
    char path[2 * DISK_PATH_MAX];
    const char *extension = strrchr(name, '.');
    snprintf(path, sizeof path, "%s/%s", files->dir, name);
    if ((strcmp(name, "appendonlydir") == 0 || (extension != NULL && strcmp(extension, ".aof") == 0)) &&
        may_hold_data(path))
        return refuse_append_only(files, path, err);
    return has_dump || extension == NULL || strcmp(extension, ".rdb") != 0 ||
           error_raise(err, &LOCKED_ERROR,
                       "%s looks like the data of a Redis. To take it over, add --dbfilename '%s'. To start empty, "
                       "use another --dir",
                       path, name);
}

static bool check_folder(const struct redis_files *files, bool has_dump, struct mailraft_error *err)
{
    struct disk_names names;
    struct stat identity;
    if (stat_identity(files->dir, &identity) && S_ISREG(identity.st_mode))
        return error_raise(err, &LOCKED_ERROR,
                           "%s is itself the data_dir of a node. Start that node with its config, or with the folder "
                           "above as --dir if it is a lone node",
                           files->dir);
    if (may_hold_data(files->append_folder))
        return refuse_append_only(files, files->append_folder, err);
    if (may_hold_data(files->append_file))
        return refuse_append_only(files, files->append_file, err);
    if (!disk_list(files->dir, &names, err))
        return false;
    bool good = true;
    for (size_t i = 0; good && i < names.count; i++)
        good = check_other_name(files, names.names[i], has_dump, err);
    disk_names_free(&names);
    return good;
}

static bool is_later(const struct timespec *one, const struct timespec *other)
{
    return one->tv_sec != other->tv_sec ? one->tv_sec > other->tv_sec : one->tv_nsec > other->tv_nsec;
}

/* Warns if a Redis has run in the folder since the node's data was made, or if a user has put a dump there. */
static void warn_of_newer_files(const struct redis_files *files, const char *data_dir, const struct stat *identity)
{
    const char *const paths[] = {files->dump, files->append_file, files->append_folder};
    struct stat status;
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        if (stat(paths[i], &status) == 0 && is_later(&status.st_ctim, &identity->st_ctim))
            fprintf(stderr,
                    "mailraftd: warning: %s is not read, although it has changed since %s was made. To take it over "
                    "in place of the node's data, stop the node and move that folder away\n",
                    paths[i], data_dir);
}

/* ---- The two children ---- */

/* Makes a child end with its parent. Otherwise it would keep the lock. */
static void follow_parent(pid_t parent)
{
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        _exit(1);
}

/* Runs the node of step 1, which only the mover can reach. Returns the exit status. */
static int run_node(struct config *config, const char *folder, const struct address *client,
                    const struct config_secret *password, int (*run)(struct config *config))
{
    struct clients_settings *clients = &config->service.clients;
    snprintf(config->node.data_dir, sizeof config->node.data_dir, "%s", folder);
    clients->listen = *client;
    clients->listen_also.count = 0;
    clients->connections_max = MOVER_CLIENTS_MAX;
    clients->listen_unix[0] = '\0';
    clients->port = (struct tls_port){.tls = NULL};
    config->service.sessions.first.has_events = false;
    config->service.sessions.first.has_policy = false; /* a dump that does not fit must fail */
    config->service.sessions.first.has_budgets = false;
    memset(config->service.sessions.first.budgets, 0, sizeof config->service.sessions.first.budgets);
    secret_set_all(config->service.sessions.password, (const char *[]){password->text}, 1);
    unsetenv("NOTIFY_SOCKET");
    return freopen("/dev/null", "w", stdout) != NULL ? run(config) : 1;
}

/* Prefers the mover that was built or installed together with this program. Returns only if there is none. */
static void become_mover(const char *dump, const struct address *client, const struct config_secret *password)
{
    char own[DISK_PATH_MAX] = "", mover[DISK_PATH_MAX + sizeof MOVER], target[40];
    snprintf(target, sizeof target, "redis://127.0.0.1:%u", (unsigned)client->port);
    char *const arguments[] = {MOVER, (char *)dump, target, NULL};
    setenv("MAILRAFT_TARGET_PASSWORD", password->text, true);
    dup2(STDERR_FILENO, STDOUT_FILENO); /* standard output is for the state log */
    if (readlink("/proc/self/exe", own, sizeof own - 1) > 0) {
        snprintf(mover, sizeof mover, "%s/" MOVER, dirname(own));
        execv(mover, arguments);
    }
    execvp(MOVER, arguments);
    perror("mailraftd: Couldn't run " MOVER);
}

static bool run_mover(const char *dump, const struct address *client, const struct config_secret *password)
{
    pid_t parent = getpid(), mover = fork();
    if (mover == 0) {
        follow_parent(parent);
        become_mover(dump, client, password);
        _exit(1);
    }
    return mover > 0 && daemon_await(mover) == 0;
}

/* Takes steps 1 and 2, and stops the node. */
static bool fill(const char *folder, const char *dump, struct config *config, int (*run)(struct config *config),
                 struct mailraft_error *err)
{
    struct address client;
    struct config_secret password;
    struct forked node;
    pid_t parent = getpid();
    credentials_draw(&password);
    if (!ports_reserve(&client, err) || !daemon_fork(&node, err))
        return false;
    if (node.pid == 0) {
        follow_parent(parent);
        _exit(run_node(config, folder, &client, &password, run));
    }
    if (node.status >= 0)
        return error_raise(err, &DAMAGED_ERROR, "%s was not taken over, because no node could run in %s", dump, folder);
    bool is_copied = run_mover(dump, &client, &password);
    kill(node.pid, SIGTERM);
    return (daemon_await(node.pid) == 0 && is_copied) ||
           error_raise(err, &DAMAGED_ERROR,
                       "%s was not taken over, for the reason above. If it does not fit, raise maxmemory. To copy a "
                       "part of it, start mailraftd with another --dir, and see " MOVER " --help",
                       dump);
}

/* ---- The whole ---- */

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    (void)status, (void)kind, (void)walk;
    return remove(path);
}

static bool remove_folder(const char *path, struct mailraft_error *err)
{
    return nftw(path, remove_entry, 8, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT ||
           error_raise_os(err, &LOCKED_ERROR, "Couldn't remove %s", path);
}

static bool check_unchanged(const char *dump, const struct stat *before, struct mailraft_error *err)
{
    struct stat now;
    return (stat(dump, &now) == 0 && now.st_ino == before->st_ino && !is_later(&now.st_mtim, &before->st_mtim)) ||
           error_raise(err, &LOCKED_ERROR, "%s has changed while it was read. Stop its Redis, and start again", dump);
}

static bool import(const struct redis_files *files, struct config *config, int (*run)(struct config *config),
                   struct mailraft_error *err)
{
    const char *data_dir = config->node.data_dir;
    char folder[DISK_PATH_MAX];
    struct stat dump;
    struct mailraft_error ignored;
    snprintf(folder, sizeof folder, "%.*s.import", CONFIG_PATH_MAX, data_dir);
    if (stat(files->dump, &dump) != 0)
        return error_raise_os(err, &LOCKED_ERROR, "Couldn't read %s", files->dump);
    if (!ports_check(&config->service.clients, err)) /* a Redis that still runs has newer data than its dump */
        return error_prefix(err, "%s was not taken over, because its Redis may still run", files->dump);
    fprintf(stderr, "mailraftd: taking over %s, which stays as it is\n", files->dump);
    if (remove_folder(folder, err) && fill(folder, files->dump, config, run, err) &&
        check_unchanged(files->dump, &dump, err) && disk_rename(folder, data_dir, err))
        return disk_sync_folder(files->dir, err);
    remove_folder(folder, &ignored);
    return false;
}

bool takeover(const struct redis_files *files, struct config *config, int (*run)(struct config *config),
              struct mailraft_error *err)
{
    struct stat identity;
    if (stat_identity(config->node.data_dir, &identity)) {
        warn_of_newer_files(files, config->node.data_dir, &identity);
        return true;
    }
    bool has_dump = may_hold_data(files->dump);
    if (!check_folder(files, has_dump, err))
        return false;
    if (!has_dump)
        return true;
    int lock = open(files->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock < 0)
        return error_raise_os(err, &LOCKED_ERROR, "Couldn't open %s", files->dir);
    bool good = (flock(lock, LOCK_EX) == 0 || error_raise_os(err, &LOCKED_ERROR, "Couldn't lock %s", files->dir)) &&
                (stat_identity(config->node.data_dir, &identity) || import(files, config, run, err));
    close(lock);
    return good;
}
