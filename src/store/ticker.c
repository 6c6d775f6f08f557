#include "store/ticker.h"

#include <link.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define TICK_NS 2000000

/* The thread sanitizer calls a handler later, for example within malloc(), but shows it the earlier instruction. */
#if defined(__SANITIZE_THREAD__)
#define SIGNALS_COME_LATE
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define SIGNALS_COME_LATE
#endif
#endif

#if defined(__x86_64__) && !defined(SIGNALS_COME_LATE)
#define INSTRUCTION_OF(Context) ((const ucontext_t *)(Context))->uc_mcontext.gregs[REG_RIP]
#elif defined(__aarch64__) && !defined(SIGNALS_COME_LATE)
#define INSTRUCTION_OF(Context) ((const ucontext_t *)(Context))->uc_mcontext.pc
#else
#define INSTRUCTION_OF(Context) ((void)(Context), 0)
#endif

static uintptr_t lua_code, lua_code_bytes; /* written once, before the handler is installed */

static _Thread_local struct {
    void (*tick)(void *context); /* NULL unless the ticker runs */
    void *context;
    timer_t timer;
} ticker;

static void on_signal(int number, siginfo_t *info, void *interrupted)
{
    (void)number, (void)info;
    if ((uintptr_t)INSTRUCTION_OF(interrupted) - lua_code < lua_code_bytes && ticker.tick != NULL)
        ticker.tick(ticker.context);
}

static int find_lua_code(struct dl_phdr_info *library, size_t size, void *context)
{
    (void)size, (void)context;
    if (strstr(library->dlpi_name, "/liblua5.1.so") == NULL)
        return 0;
    for (size_t i = 0; i < library->dlpi_phnum; i++)
        if (library->dlpi_phdr[i].p_type == PT_LOAD && (library->dlpi_phdr[i].p_flags & PF_X) != 0) {
            lua_code = library->dlpi_addr + library->dlpi_phdr[i].p_vaddr;
            lua_code_bytes = library->dlpi_phdr[i].p_memsz;
        }
    return 1;
}

static void install_handler(void)
{
    dl_iterate_phdr(find_lua_code, NULL);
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

void ticker_start(void (*tick)(void *context), void *context)
{
    if (ticker.tick != NULL)
        return;
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install_handler);
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM, ._sigev_un._tid = gettid()};
    if (timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &ticker.timer) != 0)
        return;
    ticker.tick = tick;
    ticker.context = context;
    unblock_signal();
    timer_settime(ticker.timer, 0, &(struct itimerspec){{0, TICK_NS}, {0, TICK_NS}}, NULL);
}

void ticker_stop(void)
{
    if (ticker.tick != NULL)
        timer_delete(ticker.timer);
    ticker.tick = NULL;
}
