#include "mailraftd/signals.h"

#include <signal.h>
#include <stdlib.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"
#include "mailraftd/config_watch.h"
#include "mailraftd/credentials.h"
#include "mailraftd/lone/daemon.h"
#include "mailraftd/supervisor.h"

#define READY_POLL_US 5000 /* how often the start of a lone node is looked at */

struct signal_waiter {
    const struct config *config;
    struct node *node;
    struct log *log;
    atomic_bool ended; /* the node has stopped, and the next signal ends the waiter's thread */
};

static sigset_t awaited_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGUSR1);
    sigaddset(&signals, SIGUSR2);
    return signals;
}

static void take_signal(const struct signal_waiter *waiter, int signal)
{
    struct dump_state *dump = waiter->config->service.sessions.dump;
    if (signal == SIGTERM || signal == SIGINT) {
        if (dump != NULL && dump->last == LAST_DUMP_UNDECIDED)
            dump->last = signal == SIGTERM ? waiter->config->dump_on_sigterm : waiter->config->dump_on_sigint;
        node_stop(waiter->node);
        supervisor_notify_stopping();
    } else if (signal == SIGHUP) {
        credentials_reload(waiter->config, waiter->log);
    } else { /* a program wants us to open our log again */
        log_info(waiter->log, "Ignored %s", signal == SIGUSR1 ? "SIGUSR1" : "SIGUSR2");
    }
}

/* Tells those who wait for the node how it is. */
static void report_start(const struct signal_waiter *waiter, struct supervisor *supervisor)
{
    const struct board *board = waiter->config->node.board;
    if (waiter->config->service.sessions.stats->is_loading) {
        supervisor_ask_for_time(supervisor);
        return;
    }
    if (daemon_awaits_readiness() && board->published_us != 0)
        daemon_note_ready(waiter->log);
    supervisor_notify(supervisor, board);
}

static void signal_waiter_main(void *context)
{
    const struct signal_waiter *waiter = context;
    const struct timespec period = {.tv_nsec = SUPERVISOR_PERIOD_US * 1000};
    const struct timespec moment = {.tv_nsec = READY_POLL_US * 1000};
    sigset_t signals = awaited_signals();
    const struct timespec wait = {.tv_sec = CREDENTIALS_PERIOD_S};
    struct supervisor supervisor = {0};
    for (;;) {
        const struct timespec *usual = supervisor_exists() ? &period : &wait;
        int signal = sigtimedwait(&signals, NULL, daemon_awaits_readiness() ? &moment : usual);
        if (waiter->ended)
            return;
        if (signal > 0)
            take_signal(waiter, signal);
        report_start(waiter, &supervisor);
        daemon_follow_log();
        if (!log_has_state(waiter->log)) /* the node's first line should come before any warning */
            continue;
        credentials_watch(waiter->config, waiter->log);
        config_watch_go_on(waiter->config, signal == SIGHUP, waiter->log);
    }
}

/* LeakSanitizer waits for a child process at exit, and reports an error if that child leaves no status. */
static void keep_child_statuses(void)
{
    signal(SIGCHLD, SIG_DFL);
}

void signals_prepare(void)
{
    sigset_t signals = awaited_signals();
    sigaddset(&signals, SIGCONT); /* for clock_holdups() */
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    /* We start no processes. But if we are the first process of a container, others become our children when their
     * parents end. Then the kernel must not keep them as zombies after their end. */
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_IGN}, NULL);
    atexit(keep_child_statuses);
}

bool signals_run_node(const struct config *config, struct node *node, struct log *log, struct mailraft_error *err)
{
    struct signal_waiter waiter = {.config = config, .node = node, .log = log};
    struct thread thread;
    if (!thread_start(&thread, "signals", signal_waiter_main, &waiter, err))
        return false;
    bool good = node_run(node, err);
    waiter.ended = true;
    /* Wakes the waiter. If that has just ended, a SIGTERM would stay pending, and cut the last replies short. */
    kill(getpid(), SIGUSR1);
    thread_join(&thread);
    return good;
}

void signals_ask_to_stop(void)
{
    kill(getpid(), SIGTERM);
}

bool signals_told_to_stop(void *nothing)
{
    (void)nothing;
    sigset_t pending;
    return sigpending(&pending) == 0 && (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1);
}
