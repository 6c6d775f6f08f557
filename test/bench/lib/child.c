#include "child.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "bench.h"

#define CHILDREN_MAX 16

static pid_t running[CHILDREN_MAX]; /* for atexit(), which passes no arguments; 0: not in use */

static void leave(void)
{
    for (int i = 0; i < CHILDREN_MAX; i++)
        if (running[i] != 0)
            child_kill(running[i]);
}

static pid_t *find(pid_t pid)
{
    for (int i = 0; i < CHILDREN_MAX; i++)
        if (running[i] == pid)
            return &running[i];
    bench_die("%d programs run already", CHILDREN_MAX);
}

static void note_start(pid_t pid)
{
    static bool prepared;
    *find(0) = pid;
    if (!prepared)
        atexit(leave);
    prepared = true;
}

/* usage: may be NULL. */
static int await_end(pid_t pid, struct rusage *usage)
{
    int status = 0;
    while (wait4(pid, &status, 0, usage) < 0 && errno == EINTR)
        ;
    *find(pid) = 0;
    return status;
}

/* Runs in the child process and becomes the program. May only make system calls. */
static void become(const struct program *program, pid_t parent)
{
    int output;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent || chdir(program->folder) != 0)
        _exit(127);
    output = open(program->output, O_WRONLY | O_CREAT | O_TRUNC, 0666);
    if (output < 0 || dup2(output, STDOUT_FILENO) < 0 || dup2(output, STDERR_FILENO) < 0)
        _exit(127);
    execvp(program->file, (char *const *)program->arguments);
    _exit(127);
}

pid_t child_start(const struct program *program)
{
    pid_t parent = getpid(), pid = fork();
    if (pid < 0)
        bench_die("Couldn't start %s: %s", program->file, strerror(errno));
    if (pid == 0)
        become(program, parent);
    note_start(pid);
    return pid;
}

void child_kill(pid_t pid)
{
    kill(pid, SIGKILL);
    await_end(pid, NULL);
}

static char *read_output(const struct program *program)
{
    char path[2 * PATH_MAX];
    long size;
    snprintf(path, sizeof path, "%s/%s", program->folder, program->output);
    FILE *file = fopen(path, "r");
    if (file == NULL || fseek(file, 0, SEEK_END) != 0 || (size = ftell(file)) < 0)
        bench_die("Couldn't read %s: %s", path, strerror(errno));
    char *text = memory_new((size_t)size + 1);
    rewind(file);
    text[fread(text, 1, (size_t)size, file)] = '\0';
    fclose(file);
    return text;
}

char *child_run(const struct program *program)
{
    int status = await_end(child_start(program), NULL);
    char *text = read_output(program);
    if (status == 0)
        return text;
    fprintf(stderr, "bench: %s ended with %s %d: %.500s\n", program->file, WIFSIGNALED(status) ? "signal" : "status",
            WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), text);
    memory_free(text);
    return NULL;
}

struct child_usage child_measure(const struct program *program)
{
    struct rusage usage = {0};
    struct timeval cpu;
    int64_t began_us = clock_now_us();
    if (await_end(child_start(program), &usage) != 0)
        bench_die("%s has failed: %.2000s", program->file, read_output(program));
    timeradd(&usage.ru_utime, &usage.ru_stime, &cpu);
    return (struct child_usage){(double)(clock_now_us() - began_us) / 1e6,
                                (double)cpu.tv_sec + (double)cpu.tv_usec / 1e6, usage.ru_maxrss};
}
