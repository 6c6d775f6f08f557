#include "tool/guard.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"

#define KILL_EVERY_US 20000 /* a process may fork between our look and its death */
#define DEPTH_MAX     4096  /* of the tree of processes, which changes while we climb it */
#define PASSED_COUNT  (sizeof PASSED / sizeof *PASSED)

static const int PASSED[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};

struct guard_order {
    int64_t signal; /* for the command; 0: this is a new deadline */
    int64_t deadline_us;
};

/* The caller's side. It is static because of the handler of signals. */
static pid_t guard_pid;
static volatile sig_atomic_t guard_socket;
static struct sigaction former_actions[PASSED_COUNT];

/* ---- Descendants ---- */

static pid_t parent_of(pid_t pid)
{
    char path[32], line[256] = "";
    snprintf(path, sizeof path, "/proc/%d/stat", pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    const char *name_end = read(fd, line, sizeof line - 1) > 0 ? strrchr(line, ')') : NULL;
    close(fd);
    return name_end != NULL ? (pid_t)strtol(name_end + strlen(") S"), NULL, 10) : 0;
}

static bool is_descendant(pid_t pid)
{
    for (int depth = 0; depth < DEPTH_MAX && pid > 1; depth++)
        if ((pid = parent_of(pid)) == getpid())
            return true;
    return false;
}

/* Returns NULL if /proc is missing, or shows another namespace, whose numbers would mean other processes to kill(2). */
static DIR *open_processes(void)
{
    char self[16] = "";
    bool is_ours = readlink("/proc/self", self, sizeof self - 1) > 0 && strtol(self, NULL, 10) == getpid();
    return is_ours ? opendir("/proc") : NULL;
}

/* Sends a signal to all descendants of this process. fallback: its target without /proc, as for kill(2); 0: none. */
static void signal_descendants(int signal, pid_t fallback)
{
    static bool has_complained;
    DIR *processes = open_processes();
    if (processes == NULL) {
        if (fallback != 0)
            kill(fallback, signal);
        return;
    }
    for (const struct dirent *entry; (entry = readdir(processes)) != NULL;) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (is_descendant(pid) && kill(pid, signal) != 0 && errno == EPERM && signal == SIGKILL && !has_complained) {
            dprintf(STDERR_FILENO, "mailraft: Couldn't kill process %d, because it belongs to another user\n", pid);
            has_complained = true;
        }
    }
    closedir(processes);
}

/* ---- The command ---- */

static bool has_terminal(void)
{
    int fd = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0)
        close(fd);
    return fd >= 0;
}

/* Only the guard keeps this pipe open. When it dies, the kernel closes one end first, and sends the signal of the other
 * end to that end's owner. */
static bool arm_backstop(const int ends[2], pid_t owner)
{
    for (int i = 0; i < 2; i++)
        if (fcntl(ends[i], F_SETOWN, owner) != 0 || fcntl(ends[i], F_SETSIG, SIGKILL) != 0 ||
            fcntl(ends[i], F_SETFL, O_ASYNC) != 0)
            return false;
    return true;
}

[[noreturn]] static void become_command(const struct guard_settings *settings, const sigset_t *mask, bool leads_group,
                                        const int backstop[2])
{
    if (leads_group)
        setpgid(0, 0);
    if (arm_backstop(backstop, leads_group ? -getpid() : getpid()) && putenv(settings->variable) == 0) {
        signal(SIGPIPE, SIG_DFL);
        sigprocmask(SIG_SETMASK, mask, NULL);
        execvp(settings->command[0], settings->command);
    }
    int status = errno == ENOENT ? 127 : 126;
    dprintf(STDERR_FILENO, "mailraft: Couldn't run %s: %s\n", settings->command[0], strerror(errno));
    _exit(status);
}

/* ---- The guard ---- */

struct watch {
    int socket;                    /* -1: the caller is dead */
    int deaths, timer;             /* a signalfd and a timerfd */
    pid_t command;                 /* 0: it has ended */
    pid_t group;                   /* the command or its group, as for kill(2) */
    int64_t deadline_us, grace_us; /* the deadline is final while `is_ending` */
    bool is_ending;
    struct guard_outcome outcome;
};

static void begin_ending(struct watch *watch)
{
    if (watch->is_ending)
        return;
    watch->is_ending = true;
    watch->deadline_us = clock_earlier(watch->deadline_us, clock_boot_us() + watch->grace_us);
    if (watch->command != 0)
        watch->outcome.end = GUARD_DEADLINE;
    signal_descendants(SIGTERM, watch->group);
}

static void take_orders(struct watch *watch)
{
    struct guard_order order;
    ssize_t size = -1;
    while (watch->socket >= 0 && (size = recv(watch->socket, &order, sizeof order, MSG_DONTWAIT)) == sizeof order)
        if (order.signal != 0 && watch->command != 0)
            kill(watch->command, (int)order.signal);
        else if (order.signal == 0 && order.deadline_us < clock_boot_us())
            begin_ending(watch);
        else if (order.signal == 0 && !watch->is_ending)
            watch->deadline_us = order.deadline_us;
    if (size != 0)
        return;
    watch->socket = -1;
    begin_ending(watch);
}

/* Collects the children that have ended. Returns whether some are left. */
static bool reap(struct watch *watch)
{
    struct signalfd_siginfo death;
    while (read(watch->deaths, &death, sizeof death) > 0)
        continue;
    pid_t pid;
    for (int status; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
        if (pid == watch->command) {
            watch->outcome.status = status;
            watch->command = 0;
        }
    return pid == 0;
}

static void wait_until(const struct watch *watch, int64_t time_us)
{
    const struct itimerspec alarm = {.it_value = {.tv_sec = time_us / 1000000, .tv_nsec = time_us % 1000000 * 1000}};
    struct pollfd events[] = {{watch->socket, POLLIN, 0}, {watch->deaths, POLLIN, 0}, {watch->timer, POLLIN, 0}};
    timerfd_settime(watch->timer, TFD_TIMER_ABSTIME, &alarm, NULL);
    poll(events, sizeof events / sizeof *events, -1);
}

/* The clock is read before the children are collected. Otherwise, after a suspension of the machine, a command that has
 * worked beyond the deadline could count as having ended in time. */
static void watch_command(struct watch *watch)
{
    for (;;) {
        take_orders(watch);
        if (clock_boot_us() >= watch->deadline_us - watch->grace_us)
            begin_ending(watch);
        if (!reap(watch))
            return;
        if (watch->command == 0)
            begin_ending(watch);
        if (clock_boot_us() < watch->deadline_us) {
            wait_until(watch, watch->deadline_us - (watch->is_ending ? 0 : watch->grace_us));
        } else {
            begin_ending(watch);
            signal_descendants(SIGKILL, watch->group);
            wait_until(watch, clock_boot_us() + KILL_EVERY_US);
        }
    }
}

/* All signals stay blocked here. The guard has a group and a name of its own, so that a SIGKILL which is meant for the
 * caller's job, or for all processes called mailraft, leaves it to clean up. mask: the caller's usual one. */
[[noreturn]] static void become_guard(const struct guard_settings *settings, int socket, const sigset_t *mask)
{
    sigset_t deaths;
    int backstop[2];
    sigemptyset(&deaths);
    sigaddset(&deaths, SIGCHLD);
    bool leads_group = !has_terminal();
    struct watch watch = {.socket = socket,
                          .deaths = signalfd(-1, &deaths, SFD_NONBLOCK | SFD_CLOEXEC),
                          .timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC),
                          .deadline_us = settings->deadline_us,
                          .grace_us = settings->grace_us};
    if (watch.deaths < 0 || watch.timer < 0 || pipe2(backstop, O_CLOEXEC) != 0 ||
        prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 || (watch.command = fork()) < 0) {
        perror("mailraft: Couldn't start the command");
        _exit(1);
    }
    if (watch.command == 0)
        become_command(settings, mask, leads_group, backstop);
    watch.group = leads_group ? -watch.command : watch.command;
    setpgid(0, 0);
    prctl(PR_SET_NAME, "lock-guard");
    watch_command(&watch);
    send(socket, &watch.outcome, sizeof watch.outcome, MSG_NOSIGNAL);
    _exit(0);
}

/* ---- The caller ---- */

static void send_order(struct guard_order order)
{
    send(guard_socket, &order, sizeof order, MSG_NOSIGNAL | MSG_DONTWAIT);
}

/* The terminal sends Ctrl-C and Ctrl-\ to the whole group, so the command has got these already. */
static void pass_on(int signal, siginfo_t *info, void *context)
{
    int saved = errno;
    (void)context;
    if (info->si_code != SI_KERNEL || signal == SIGHUP)
        send_order((struct guard_order){.signal = signal});
    errno = saved;
}

static void catch_signals(void)
{
    const struct sigaction passing = {.sa_sigaction = pass_on, .sa_flags = SA_SIGINFO | SA_RESTART};
    for (size_t i = 0; i < PASSED_COUNT; i++)
        if (sigaction(PASSED[i], NULL, &former_actions[i]) == 0 && former_actions[i].sa_handler != SIG_IGN)
            sigaction(PASSED[i], &passing, NULL);
}

bool guard_start(const struct guard_settings *settings, struct mailraft_error *err)
{
    int ends[2];
    sigset_t all, mask;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return error_raise_os(err, &SERVER_ERROR, "Couldn't start the command");
    signal(SIGCHLD, SIG_DFL); /* if it is ignored, children leave no status */
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &mask);
    guard_pid = fork();
    if (guard_pid == 0) {
        close(ends[0]);
        become_guard(settings, ends[1], &mask);
    }
    bool good = guard_pid > 0 || error_raise_os(err, &SERVER_ERROR, "Couldn't start the command");
    guard_socket = ends[0];
    close(ends[1]);
    if (good)
        catch_signals();
    else
        close(ends[0]);
    pthread_sigmask(SIG_SETMASK, &mask, NULL);
    return good;
}

void guard_set_deadline(int64_t deadline_us)
{
    send_order((struct guard_order){.deadline_us = deadline_us});
}

/* The orphans of a dead guard have become our children. */
static void kill_orphans(void)
{
    for (pid_t pid; (pid = waitpid(-1, NULL, WNOHANG)) >= 0;)
        if (pid == 0) {
            signal_descendants(SIGKILL, 0);
            poll(NULL, 0, KILL_EVERY_US / 1000);
        }
}

bool guard_wait(int64_t until_us, struct guard_outcome *outcome)
{
    struct pollfd event = {.fd = guard_socket, .events = POLLIN};
    int64_t left_ms = clock_earlier((until_us - clock_boot_us()) / 1000 + 1, INT32_MAX);
    if (poll(&event, 1, left_ms > 0 ? (int)left_ms : 0) <= 0)
        return false;
    while (waitpid(guard_pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    ssize_t size = recv(guard_socket, outcome, sizeof *outcome, MSG_DONTWAIT);
    if (size < 0) /* orders that the guard has not read cause one ECONNRESET */
        size = recv(guard_socket, outcome, sizeof *outcome, MSG_DONTWAIT);
    if (size != sizeof *outcome) {
        *outcome = (struct guard_outcome){.end = GUARD_FAILED};
        kill_orphans();
    }
    for (size_t i = 0; i < PASSED_COUNT; i++)
        sigaction(PASSED[i], &former_actions[i], NULL);
    close(guard_socket);
    return true;
}
