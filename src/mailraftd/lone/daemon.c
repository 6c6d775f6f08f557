#include "mailraftd/lone/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/notice.h"

static struct {
    struct daemon_settings *settings; /* NULL: this is no lone node */
    const char *data_dir;
    int parent; /* a pipe to the process that waits until the node is ready; 0: there is none */
    bool is_ready;
    bool has_tried_pid_file, has_pid_file;
} self;

/* ---- Children ---- */

int daemon_await(pid_t pid)
{
    int status;
    return waitpid(pid, &status, 0) == pid && WIFEXITED(status) ? WEXITSTATUS(status) : 1;
}

bool daemon_fork(struct forked *child, struct mailraft_error *err)
{
    int ends[2];
    char byte;
    signal(SIGCHLD, SIG_DFL); /* our own parent may have ignored it, and then the exit status would be lost */
    if (pipe2(ends, O_CLOEXEC) != 0)
        return error_raise_os(err, &SERVER_ERROR, "Couldn't create a pipe");
    child->pid = fork();
    if (child->pid == 0) {
        close(ends[0]);
        self.parent = ends[1];
        return true;
    }
    bool good = child->pid > 0 || error_raise_os(err, &SERVER_ERROR, "Couldn't start a process");
    close(ends[1]);
    if (good)
        child->status = read(ends[0], &byte, 1) == 1 ? -1 : daemon_await(child->pid);
    close(ends[0]);
    return good;
}

int daemon_consult(const char *program, const char *text)
{
    int ends[2];
    signal(SIGCHLD, SIG_DFL);
    if (pipe2(ends, O_CLOEXEC) != 0)
        return 1;
    pid_t child = fork();
    if (child == 0) {
        dup2(ends[0], STDIN_FILENO);
        execl(program, program, NULL);
        notice_put(LOG_ERROR, "Couldn't run %s: %s", program, strerror(errno));
        _exit(1);
    }
    close(ends[0]);
    dprintf(ends[1], "%s\n", text);
    close(ends[1]);
    return child > 0 ? daemon_await(child) : 1;
}

void daemon_forget(void)
{
    if (self.parent != 0)
        close(self.parent);
    memset(&self, 0, sizeof self);
}

/* ---- The log ---- */

static bool redirect(int fd, const char *path, int flags)
{
    int file = open(path, flags, 0666);
    if (file < 0)
        return false;
    dup2(file, fd);
    close(file);
    return true;
}

static bool open_log(void)
{
    return redirect(STDOUT_FILENO, self.settings->log_file, O_WRONLY | O_CREAT | O_APPEND);
}

/* A stock redis.conf names a folder that only the package of Redis makes. So a file that cannot be opened is no reason
 * to refuse the start, as long as the log has another place. */
static bool choose_log(struct daemon_settings *settings, struct mailraft_error *err)
{
    char *path = settings->log_file;
    if (path[0] != '\0' && open_log())
        return true;
    if (path[0] != '\0')
        notice_warn("logfile is ignored: Couldn't open %s: %s", path, strerror(errno));
    path[0] = '\0';
    if (!settings->detaches)
        return true;
    if (settings->dir != NULL)
        snprintf(path, sizeof settings->log_file, "%s/mailraft.log", settings->dir);
    else
        snprintf(path, sizeof settings->log_file, "/dev/null");
    return open_log() || error_raise_os(err, &SERVER_ERROR, "Couldn't open %s", path);
}

void daemon_follow_log(void)
{
    struct stat named, used;
    if (self.settings == NULL || self.settings->log_file[0] == '\0' || fstat(STDOUT_FILENO, &used) != 0)
        return;
    bool is_moved = stat(self.settings->log_file, &named) != 0 || named.st_ino != used.st_ino;
    if (S_ISREG(used.st_mode) && is_moved && open_log() && self.settings->detaches && self.is_ready)
        dup2(STDOUT_FILENO, STDERR_FILENO);
}

/* ---- The life of the process ---- */

bool daemon_begin(struct daemon_settings *settings, const char *data_dir, struct forked *child,
                  struct mailraft_error *err)
{
    *child = (struct forked){.pid = 0};
    self.settings = settings;
    self.data_dir = data_dir;
    if (!choose_log(settings, err) || (settings->detaches && !daemon_fork(child, err)))
        return false;
    if (settings->detaches && child->pid == 0) {
        setsid();
        redirect(STDIN_FILENO, "/dev/null", O_RDONLY);
    }
    return true;
}

bool daemon_awaits_readiness(void)
{
    return !self.is_ready && (self.settings != NULL || self.parent != 0);
}

/* Returns the number in a pid file, or 0. */
static long read_pid(const char *pid_file)
{
    char text[16] = "";
    int fd = open(pid_file, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return 0;
    long pid = read(fd, text, sizeof text - 1) > 0 ? strtol(text, NULL, 10) : 0;
    close(fd);
    return pid;
}

/* Returns whether a pid file names a process that runs. It may be a node that has our data folder. */
static bool is_in_use(const char *pid_file)
{
    long pid = read_pid(pid_file);
    return pid > 0 && kill((pid_t)pid, 0) == 0;
}

/* Redis, too, goes on without the file. Its stock configs name folders that only root may write to. */
static void write_pid_file(void)
{
    if (self.settings->pid_file[0] == '\0' || self.has_tried_pid_file)
        return;
    self.has_tried_pid_file = true;
    int fd = open(self.settings->pid_file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    self.has_pid_file = fd >= 0 && dprintf(fd, "%d\n", getpid()) > 0;
    if (!self.has_pid_file)
        notice_warn("pidfile is ignored: Couldn't write %s: %s", self.settings->pid_file, strerror(errno));
    if (fd >= 0)
        close(fd);
}

/* A file that is in use waits until the node is ready, because a start that fails must leave it alone. */
void daemon_note_bound(void)
{
    if (self.settings != NULL && !is_in_use(self.settings->pid_file))
        write_pid_file();
}

static void announce(struct log *log)
{
    char shown[LINE_MAX_BYTES / 2];
    write_pid_file();
    /* Scripts wait for these words of Redis. Some, such as Testcontainers for Go, also wait for the star. */
    log_info(log, "Ready to accept connections data_dir=\"%s\" redis=\"* Ready to accept connections\"",
             line_escape(self.data_dir, shown, sizeof shown));
    if (self.settings->log_file[0] != '\0')
        notice_info("process %d is ready. Its data is in %s, and it logs to %s", getpid(), self.data_dir,
                    self.settings->log_file);
    if (self.settings->detaches) /* a caller that reads our standard error waits for its end */
        dup2(STDOUT_FILENO, STDERR_FILENO);
}

void daemon_note_ready(struct log *log)
{
    self.is_ready = true;
    if (self.settings != NULL)
        announce(log);
    if (self.parent != 0) {
        dprintf(self.parent, "\n");
        close(self.parent);
    }
}

void daemon_end(void)
{
    if (self.has_pid_file && read_pid(self.settings->pid_file) == getpid()) /* the next node may run already */
        unlink(self.settings->pid_file);
}
