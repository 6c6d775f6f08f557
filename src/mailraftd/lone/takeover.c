#include "mailraftd/lone/takeover.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/notice.h"
#include "mailraftd/credentials.h"
#include "mailraftd/lone/daemon.h"
#include "mailraftd/lone/ports.h"
#include "mailraftd/lone/work_dir.h"
#include "mailraftd/lone/redis_dir.h"
#include "mailraftd/signals.h"
#include "mailraftd/supervisor.h"

#define MOVER             "mailraft-move"
#define EVICTED_PREFIX    "Warning: evicted " /* of a line of move/evictable.c */
#define MOVER_CLIENTS_MAX 16                  /* in place of maxclients, which may be too low for it */
#define STOP_POLL_MS      20                  /* how often the caller looks for a signal to stop */
#define UNLOCK_MS         2000
#define PROGRESS_US       1000000

/* The *importer* is a child process that takes the three steps. It shares this memory with the caller. */
struct takeover {
    struct config *config;
    int (*serve)(struct config *config);
    char data_dir[DISK_PATH_MAX]; /* behind any symbolic link, because the rename must not replace the link */
    char folder[DISK_PATH_MAX];   /* DATA_DIR.import */
    pid_t importer;

    /* The two ends of a socket. The caller sends a byte to begin, and gets the children's standard error. They all
     * hold their end, so the caller reads the end of the file when the last of them has ended. */
    int near_end, far_end;

    /* The importer writes these before it ends. */
    bool has_locked, is_done;
    struct mailraft_error failure;
};

/* ---- The folder ---- */

static bool sync_parent(const char *data_dir, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    snprintf(path, sizeof path, "%s", data_dir);
    return disk_sync_folder(dirname(path), err);
}

/* ---- The importer's two children ---- */

/* Makes a child end with its parent. Otherwise it would keep the lock. */
static void follow_parent(pid_t parent)
{
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        _exit(1);
}

/* Returns the policy during the import. Without a limit, none may evict. No key has been used yet, so a policy that
 * goes by use or by age would only follow the order of the file, and empty the first database. */
static enum eviction_policy import_policy(const struct first_settings *first)
{
    if (first->needs_maxmemory || first->policy == POLICY_NOEVICTION)
        return POLICY_NOEVICTION;
    if (first->policy == POLICY_VOLATILE_TTL)
        return POLICY_VOLATILE_TTL;
    return policy_is_volatile(first->policy) ? POLICY_VOLATILE_RANDOM : POLICY_ALLKEYS_RANDOM;
}

/* Runs the node of step 1, which only the mover can reach. Returns the exit status. */
static int run_node(const struct takeover *takeover, const struct address *client, const struct config_secret *password)
{
    struct config *config = takeover->config;
    struct clients_settings *clients = &config->service.clients;
    struct sessions_settings *sessions = &config->service.sessions;
    strcpy(config->node.data_dir, takeover->folder);
    config->source[0] = config->disabled_commands[0] = clients->listen_unix[0] = '\0';
    config->listen_admin.port = clients->listen_operator.port = clients->listen_sentinel.port = 0;
    config->writes_dump = false;
    config->take_over.path[0] = '\0';
    clients->listen = *client;
    clients->listen_also.count = 0;
    clients->connections_max = MOVER_CLIENTS_MAX;
    clients->port = (struct tls_port){.tls = NULL};
    sessions->start = START_EMPTY;
    sessions->present_as = PRESENT_STANDALONE;
    sessions->first.has_events = sessions->first.has_patterns = false;
    sessions->first.policy = import_policy(&sessions->first);
    secret_set_all(sessions->password, (const char *[]){password->text}, 1);
    unsetenv("NOTIFY_SOCKET");
    dup2(takeover->far_end, STDERR_FILENO);
    return freopen("/dev/null", "w", stdout) != NULL ? takeover->serve(config) : 1;
}

/* Prefers the mover that was built or installed together with this program. Returns only if there is none. */
static void become_mover(const struct takeover *takeover, const struct address *client,
                         const struct config_secret *password)
{
    char own[DISK_PATH_MAX] = "", mover[DISK_PATH_MAX + sizeof MOVER], target[40];
    snprintf(target, sizeof target, "redis://127.0.0.1:%u", (unsigned)client->port);
    char *const arguments[] = {
        MOVER, "--takeover", takeover->config->source, target, takeover->config->leaves_out ? "--leave-out" : NULL,
        NULL};
    setenv("MAILRAFT_TARGET_PASSWORD", password->text, true);
    setenv("TMPDIR", takeover->folder, true); /* a container may have no other place */
    unsetenv("POSIXLY_CORRECT");              /* an option comes last */
    /* Standard output is for the state log. For a JSON log, the caller must wrap each line. */
    dup2(notice_head(LOG_INFO).format == LOG_JSON ? takeover->far_end : STDERR_FILENO, STDOUT_FILENO);
    dup2(takeover->far_end, STDERR_FILENO);
    if (readlink("/proc/self/exe", own, sizeof own - 1) > 0) {
        snprintf(mover, sizeof mover, "%s/" MOVER, dirname(own));
        execv(mover, arguments); /* NOLINT(clang-analyzer-optin.taint.GenericTaint): the path is our own directory */
    }
    execvp(MOVER, arguments);
    dprintf(STDOUT_FILENO, "mailraftd: Couldn't run " MOVER ": %s\n", strerror(errno));
}

static bool run_mover(const struct takeover *takeover, const struct address *client,
                      const struct config_secret *password)
{
    pid_t parent = getpid(), mover = fork();
    if (mover == 0) {
        follow_parent(parent);
        become_mover(takeover, client, password);
        _exit(1);
    }
    return mover > 0 && daemon_await(mover) == 0;
}

/* ---- The importer ---- */

/* Takes steps 1 and 2, and stops the node. */
static bool fill(const struct takeover *takeover, struct mailraft_error *err)
{
    const struct config *config = takeover->config;
    struct address client;
    struct config_secret password;
    struct forked node;
    pid_t parent = getpid();
    credentials_draw(&password);
    if (!ports_reserve(&client, err) || !daemon_fork(&node, err))
        return false;
    if (node.pid == 0) {
        follow_parent(parent);
        _exit(run_node(takeover, &client, &password));
    }
    if (node.status >= 0)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s was not imported, because the import failed to start in the temporary directory %s. See "
                           "the error above",
                           config->source, takeover->folder);
    bool is_copied = run_mover(takeover, &client, &password);
    kill(node.pid, SIGTERM);
    return (daemon_await(node.pid) == 0 && is_copied) ||
           error_raise(err, &DAMAGED_ERROR, "%s was not imported, for the reason above", config->source);
}

static bool check_unchanged(const char *source, struct timespec before, struct mailraft_error *err)
{
    struct timespec now = redis_dir_changed(source);
    return (now.tv_sec == before.tv_sec && now.tv_nsec == before.tv_nsec) ||
           error_raise(err, &LOCKED_ERROR,
                       "%s changed while it was being imported. Stop the Redis server that uses it, and try again",
                       source);
}

/* Fails before the copy if the rename would fail after it. */
static bool make_way(const char *data_dir, struct mailraft_error *err)
{
    return rmdir(data_dir) == 0 || errno == ENOENT ||
           error_raise_os(err, &LOCKED_ERROR,
                          "Importing Redis data recreates the data directory, so that directory must be empty and must "
                          "not be a mount point. Couldn't remove %s",
                          data_dir);
}

static bool import(struct takeover *takeover, struct mailraft_error *err)
{
    const char *data_dir = takeover->data_dir, *source = takeover->config->source;
    if (access(source, R_OK) != 0)
        return error_raise_os(err, &LOCKED_ERROR, "Couldn't read %s", source);
    if (!work_dir_lock(takeover->folder, err))
        return false;
    takeover->has_locked = true;
    if (redis_dir_has_node(data_dir)) /* another process has done it */
        return sync_parent(data_dir, err);
    struct timespec changed = redis_dir_changed(source);
    return make_way(data_dir, err) && work_dir_empty(takeover->folder, err) && fill(takeover, err) &&
           check_unchanged(source, changed, err) && disk_rename(takeover->folder, data_dir, err) &&
           sync_parent(data_dir, err);
}

[[noreturn]] static void become_importer(struct takeover *takeover, pid_t parent)
{
    follow_parent(parent);
    daemon_forget();
    close(takeover->near_end);
    takeover->is_done = read(takeover->far_end, &(char){0}, 1) == 1 && import(takeover, &takeover->failure);
    _exit(0);
}

/* ---- The caller ---- */

static bool fork_importer(struct takeover *takeover, struct mailraft_error *err)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return error_raise_os(err, &SERVER_ERROR, "Couldn't create a socket pair");
    takeover->near_end = ends[0];
    takeover->far_end = ends[1];
    pid_t parent = getpid(), importer = fork();
    if (importer == 0)
        become_importer(takeover, parent);
    takeover->importer = importer;
    bool good = importer > 0 || error_raise_os(err, &SERVER_ERROR, "Couldn't start a process");
    close(takeover->far_end);
    return good;
}

bool takeover_new(struct takeover **takeover, struct config *config, int (*serve)(struct config *config),
                  struct mailraft_error *err)
{
    *takeover = NULL;
    if (config->source[0] == '\0')
        return true;
    struct takeover *made = mmap(NULL, sizeof *made, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (made == MAP_FAILED)
        return error_raise_os(err, &SERVER_ERROR, "Couldn't get shared memory");
    *made = (struct takeover){.config = config, .serve = serve, .near_end = -1};
    if (realpath(config->node.data_dir, made->data_dir) == NULL)
        strcpy(made->data_dir, config->node.data_dir);
    snprintf(made->folder, sizeof made->folder, "%.*s.import", CONFIG_PATH_MAX, made->data_dir);
    config->service.sessions.start = START_BY_TAKEOVER;
    if (fork_importer(made, err))
        *takeover = made;
    else
        takeover_free(made);
    return *takeover != NULL;
}

void takeover_free(struct takeover *takeover)
{
    if (takeover == NULL)
        return;
    close(takeover->near_end); /* ends an importer that has not begun */
    munmap(takeover, sizeof *takeover);
}

struct child_output {
    char line[2 * MAILRAFT_ERROR_MESSAGE_MAX]; /* the beginning of the next one */
    size_t size;
    bool lacks_memory, lacks_budget, lacks_disk; /* as an error says */
    uint64_t evicted;                            /* as a warning says */
    char progress[LINE_MAX_BYTES / 4];           /* the last line about it, escaped for the log */
};

/* Passes a line on to standard error, unless it shows the mover's progress. */
static void take_byte(struct child_output *output, char byte)
{
    if (byte != '\n') {
        output->line[output->size] = byte;
        output->size += output->size + 1 < sizeof output->line;
        return;
    }
    output->line[output->size] = '\0';
    output->size = 0;
    output->lacks_memory |= strstr(output->line, "used memory > 'maxmemory'") != NULL;
    output->lacks_budget |= strstr(output->line, "share of cache-databases") != NULL;
    output->lacks_disk |=
        strstr(output->line, strerror(ENOSPC)) != NULL || strstr(output->line, "MISCONF the disks") != NULL;
    if (strncmp(output->line, EVICTED_PREFIX, strlen(EVICTED_PREFIX)) == 0)
        output->evicted = strtoull(output->line + strlen(EVICTED_PREFIX), NULL, 10);
    if (strstr(output->line, " MB/s") != NULL && strncmp(output->line, MOVER, strlen(MOVER)) != 0)
        line_escape(output->line, output->progress, sizeof output->progress);
    else if (notice_head(LOG_INFO).format == LOG_JSON)
        notice_put(strstr(output->line, "warning") != NULL                      ? LOG_WARN
                   : strncmp(output->line, "mailraft", strlen("mailraft")) == 0 ? LOG_ERROR
                                                                                : LOG_INFO,
                   "%s", output->line);
    else
        fprintf(stderr, "%s\n", output->line);
}

/* Waits a moment for the children's output. Returns false if all children have ended. */
static bool read_output(int fd, struct child_output *output)
{
    char bytes[1024];
    if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, STOP_POLL_MS) <= 0)
        return true;
    ssize_t size = read(fd, bytes, sizeof bytes);
    for (ssize_t i = 0; i < size; i++)
        take_byte(output, bytes[i]);
    return size > 0;
}

/* Waits until all children have ended. Ends them if a signal to stop comes. */
static void await_children(const struct takeover *takeover, struct child_output *output, struct log *log,
                           int64_t began_us)
{
    struct supervisor supervisor = {0};
    int64_t logged_us = began_us;
    for (bool is_killed = false; read_output(takeover->near_end, output);) {
        if (!is_killed && signals_told_to_stop(NULL))
            is_killed = kill(takeover->importer, SIGKILL) == 0;
        supervisor_ask_for_time(&supervisor);
        if (clock_now_us() - logged_us < PROGRESS_US)
            continue;
        logged_us = clock_now_us();
        log_info(log, "Still taking over progress=\"%s\" seconds=%" PRId64, output->progress,
                 (logged_us - began_us) / 1000000);
    }
}

static bool explain_failure(const struct takeover *takeover, const struct child_output *output,
                            struct mailraft_error *err)
{
    const struct config *config = takeover->config;
    *err = takeover->failure;
    if (output->lacks_disk)
        return error_raise(err, &STORAGE_ERROR, "%s was not imported, because the disk is full", config->source);
    if (output->lacks_memory)
        return error_raise(err, &DAMAGED_ERROR, "%s was not imported, because it does not fit in memory; raise %s%s",
                           config->source, output->lacks_budget ? "the size of the cache or " : "",
                           config->path != NULL ? "max_memory_bytes" : "maxmemory");
    if (err->class == NULL)
        error_raise(err, &SERVER_ERROR, "%s was not imported, because a child process was killed", config->source);
    return false;
}

bool takeover_run(struct takeover *takeover, struct log *log, struct mailraft_error *err)
{
    const char *source = takeover->config->source;
    char shown[LINE_MAX_BYTES / 2];
    struct child_output output = {.progress = "Reading"};
    int64_t began_us = clock_now_us();
    notice_info("importing %s", source);
    log_info(log, "Taking over source=\"%s\"", line_escape(source, shown, sizeof shown));
    if (write(takeover->near_end, "", 1) == 1)
        await_children(takeover, &output, log, began_us);
    if (takeover->has_locked)
        work_dir_remove_if_unused(takeover->folder, UNLOCK_MS);
    if (!takeover->is_done)
        return explain_failure(takeover, &output, err);
    if (output.evicted > 0)
        log_warn(log, "Evicted keys of the source that do not fit keys=%" PRIu64, output.evicted);
    log_info(log, "Took over source=\"%s\" took_ms=%" PRId64, shown, (clock_now_us() - began_us) / 1000);
    return true;
}
