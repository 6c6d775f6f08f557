#include "base/thread.h"

#include <assert.h>
#include <errno.h>
#include <link.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>

#include "base/clock.h"
#include "base/memory.h"

/* The size of a thread's stack. 0: the system's default, which sanitizers need because they enlarge every frame. */
#if defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer) || __has_feature(memory_sanitizer)
#define STACK_BYTES 0
#endif
#elif defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define STACK_BYTES 0
#endif
#ifndef STACK_BYTES
#define STACK_BYTES (256 * 1024)
#endif

#if defined(__x86_64__)
#define INSTRUCTION_OF(Context) ((const ucontext_t *)(Context))->uc_mcontext.gregs[REG_RIP]
#elif defined(__aarch64__)
#define INSTRUCTION_OF(Context) ((const ucontext_t *)(Context))->uc_mcontext.pc
#else
#define INSTRUCTION_OF(Context) ((void)(Context), 0)
#endif

#define SIGNAL_STACK_BYTES (128 * 1024) /* takes no memory until a handler runs on it */

/* ---- Signals ---- */

const int THREAD_CRASH_SIGNALS[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT, 0};

static bool uses_signal_stacks;

/* Gives the calling thread a stack for signal handlers. Returns MAP_FAILED if it gets none. */
static void *open_signal_stack(void)
{
    void *bytes =
        mmap(NULL, SIGNAL_STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    if (bytes != MAP_FAILED)
        sigaltstack(&(stack_t){.ss_sp = bytes, .ss_size = SIGNAL_STACK_BYTES}, NULL);
    return bytes;
}

void thread_use_signal_stacks(void)
{
    uses_signal_stacks = open_signal_stack() != MAP_FAILED;
}

uintptr_t thread_interrupted_at(const void *context)
{
    return (uintptr_t)INSTRUCTION_OF(context);
}

/* ---- Threads ---- */

struct thread_call { /* what a new thread runs */
    void (*main)(void *context);
    void *context;
    char name[16]; /* the kernel keeps no more */
};

static void *run_call(void *argument)
{
    struct thread_call call = *(struct thread_call *)argument;
    memory_free(argument);
    pthread_setname_np(pthread_self(), call.name); /* an error does not matter: only debuggers see the name */
    void *signal_stack = uses_signal_stacks ? open_signal_stack() : MAP_FAILED;
    call.main(call.context);
    if (signal_stack != MAP_FAILED && sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL) == 0)
        munmap(signal_stack, SIGNAL_STACK_BYTES);
    return NULL;
}

/* Fills in the signals that are blocked in new threads, so that only the thread that waits for signals gets them. A
 * thread's own crash must not be blocked: the process would end without a report. */
static void signals_to_block(sigset_t *set)
{
    sigfillset(set);
    for (const int *crash = THREAD_CRASH_SIGNALS; *crash != 0; crash++)
        sigdelset(set, *crash);
}

/* Adds the size of a loaded object's thread-local variables to a sum. */
static int add_thread_locals(struct dl_phdr_info *object, size_t size, void *sum)
{
    (void)size;
    for (int i = 0; i < object->dlpi_phnum; i++)
        if (object->dlpi_phdr[i].p_type == PT_TLS)
            *(size_t *)sum += object->dlpi_phdr[i].p_memsz + object->dlpi_phdr[i].p_align;
    return 0;
}

/* glibc takes the room for thread-local variables out of the stack, and a user's program may have large ones. */
static size_t stack_bytes(size_t bytes)
{
    dl_iterate_phdr(add_thread_locals, &bytes);
    return bytes;
}

/* Returns 0, or the errno of what failed. */
static int create_thread(struct thread *thread, struct thread_call *call, bool is_roomy)
{
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    size_t bytes = (size_t)STACK_BYTES;
    if (is_roomy || bytes == 0)
        pthread_attr_getstacksize(&attributes, &bytes);
    pthread_attr_setstacksize(&attributes, stack_bytes(bytes));
    /* A new thread inherits the blocked signals. So they are blocked here, and not by the new thread, which could get a
     * signal before. */
    sigset_t blocked, before;
    signals_to_block(&blocked);
    pthread_sigmask(SIG_BLOCK, &blocked, &before);
    int result = pthread_create(&thread->os, &attributes, run_call, call);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    return result;
}

static bool start(struct thread *thread, const char *name, void (*main)(void *context), void *context, bool is_roomy,
                  struct mailraft_error *err)
{
    struct thread_call *call = memory_new(sizeof *call);
    call->main = main;
    call->context = context;
    snprintf(call->name, sizeof call->name, "%s", name);
    errno = create_thread(thread, call, is_roomy);
    if (errno == 0)
        return true;
    error_raise_os(err, &SERVER_ERROR, "Couldn't start the thread %s", name);
    memory_free(call);
    return false;
}

/* Asserts that a call has succeeded. Those below can only fail if the caller misuses them. */
static void must(int result)
{
    assert(result == 0);
}

bool thread_start(struct thread *thread, const char *name, void (*main)(void *context), void *context,
                  struct mailraft_error *err)
{
    return start(thread, name, main, context, false, err);
}

bool thread_start_roomy(struct thread *thread, const char *name, void (*main)(void *context), void *context,
                        struct mailraft_error *err)
{
    return start(thread, name, main, context, true, err);
}

void thread_join(struct thread *thread)
{
    must(pthread_join(thread->os, NULL));
}

void thread_abandon(struct thread *thread)
{
    must(pthread_detach(thread->os));
}

void thread_pass(void)
{
    sched_yield();
}

/* ---- Mutexes ---- */

void mutex_init(struct mutex *mutex)
{
    must(pthread_mutex_init(&mutex->os, NULL));
}

void mutex_fini(struct mutex *mutex)
{
    must(pthread_mutex_destroy(&mutex->os));
}

void mutex_lock(struct mutex *mutex)
{
    must(pthread_mutex_lock(&mutex->os));
}

void mutex_unlock(struct mutex *mutex)
{
    must(pthread_mutex_unlock(&mutex->os));
}

/* ---- Waiting ---- */

void wake_init(struct wake *wake)
{
    pthread_condattr_t attributes;
    must(pthread_condattr_init(&attributes));
    must(pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC));
    must(pthread_cond_init(&wake->os, &attributes));
    pthread_condattr_destroy(&attributes);
}

void wake_fini(struct wake *wake)
{
    must(pthread_cond_destroy(&wake->os));
}

bool wake_wait_until(struct wake *wake, struct mutex *mutex, int64_t deadline_us)
{
    if (deadline_us == CLOCK_NEVER) {
        must(pthread_cond_wait(&wake->os, &mutex->os));
        return true;
    }
    if (deadline_us < 0)
        deadline_us = 0; /* just as much in the past, and the kernel refuses negative times */
    const struct timespec deadline = {.tv_sec = deadline_us / 1000000, .tv_nsec = deadline_us % 1000000 * 1000};
    int result = pthread_cond_timedwait(&wake->os, &mutex->os, &deadline);
    assert(result == 0 || result == ETIMEDOUT);
    return result == 0;
}

void wake_one(struct wake *wake)
{
    must(pthread_cond_signal(&wake->os));
}

void wake_all(struct wake *wake)
{
    must(pthread_cond_broadcast(&wake->os));
}
