#include "lua/ticker.h"

#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <time.h>
#include <unistd.h>

#include "base/thread.h"

#define TICK_NS 2000000

/* The thread sanitizer calls a handler later, for example within malloc(), but shows it the earlier instruction. */
#if defined(__SANITIZE_THREAD__)
#define SIGNALS_COME_LATE true
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define SIGNALS_COME_LATE true
#endif
#endif
#ifndef SIGNALS_COME_LATE
#define SIGNALS_COME_LATE false
#endif

/* The linker provides the bounds of the section in which the Makefile puts Lua's code. */
extern const char lua_code[] __asm__("__start_lua_code"), lua_code_end[] __asm__("__stop_lua_code");

static thread_local struct {
    void (*tick)(void *context, bool in_lua); /* NULL unless the ticker runs */
    void *context;
    timer_t timer;
} ticker;

static void on_signal(int number, siginfo_t *info, void *interrupted)
{
    (void)number, (void)info;
    uintptr_t instruction = thread_interrupted_at(interrupted);
    if (ticker.tick != NULL)
        ticker.tick(ticker.context, instruction >= (uintptr_t)lua_code && instruction < (uintptr_t)lua_code_end);
}

static void install_handler(void)
{
    sigaction(SIGVTALRM, &(struct sigaction){.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_RESTART}, NULL);
}

/* Unblocks the signal, because it is blocked in a new thread, and after a jump out of the handler. */
static void unblock_signal(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGVTALRM);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
}

bool ticker_start(void (*tick)(void *context, bool in_lua), void *context)
{
    if (SIGNALS_COME_LATE)
        return false;
    if (ticker.tick != NULL)
        return true;
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install_handler);
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM, ._sigev_un._tid = gettid()};
    if (timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &ticker.timer) != 0)
        return false;
    ticker.tick = tick;
    ticker.context = context;
    unblock_signal();
    timer_settime(ticker.timer, 0, &(struct itimerspec){{0, TICK_NS}, {0, TICK_NS}}, NULL);
    return true;
}

void ticker_stop(void)
{
    if (ticker.tick != NULL)
        timer_delete(ticker.timer);
    ticker.tick = NULL;
}
