#include "tool/scouts.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define HEAD_START_MS 250

static_assert(sizeof(struct mailraft_error) <= PIPE_BUF, "an error passes a pipe in one piece");

/* Writes one byte as it begins, and then any error. Its pointers lead to constants, which the parent has too. */
[[noreturn]] static void run(int fd, bool (*attempt)(void *context, struct mailraft_error *err), void *context)
{
    struct mailraft_error err = {.class = NULL};
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    poll(NULL, 0, HEAD_START_MS);
    _exit(write(fd, "", 1) != 1 || (!attempt(context, &err) && write(fd, &err, sizeof err) < 0));
}

void scout_start(struct scout *scout, bool (*attempt)(void *context, struct mailraft_error *err), void *context)
{
    int ends[2];
    sigset_t all, before;
    *scout = (struct scout){.pid = 0};
    if (pipe2(ends, O_CLOEXEC) != 0)
        return;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before); /* the child must not run the handlers of its parent */
    pid_t pid = fork();
    if (pid == 0)
        run(ends[1], attempt, context);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    close(ends[1]);
    if (pid > 0)
        *scout = (struct scout){pid, ends[0]};
    else
        close(ends[0]);
}

bool scout_has_failed(const struct scout *scout, struct mailraft_error *err)
{
    char mark;
    if (scout->pid == 0 || poll(&(struct pollfd){.fd = scout->fd, .events = POLLIN}, 1, 0) != 1 ||
        read(scout->fd, &mark, 1) != 1)
        return false;
    ssize_t size;
    do
        size = read(scout->fd, err, sizeof *err);
    while (size < 0 && errno == EINTR);
    return size == sizeof *err;
}

void scout_stop(struct scout *scout)
{
    if (scout->pid == 0)
        return;
    kill(scout->pid, SIGKILL);
    while (waitpid(scout->pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    close(scout->fd);
    scout->pid = 0;
}
