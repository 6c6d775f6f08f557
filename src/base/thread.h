/* thread.h - threads, mutexes, and a way for one thread to wait for another.
 *
 * Threads rarely use mutexes directly. They send each other letters instead (pile.h).
 *
 * Simulator: replaces this header's functions. There, a thread is a coroutine: it runs until it calls
 *            wake_wait_until(), thread_join() or a function of disk.h, and only then another one gets its turn.
 * Ownership: the structs are defined here because others contain them. Only thread.c (or the simulator) uses their
 *            fields.
 * Errors:    only thread_start() can fail. */
#ifndef BASE_THREAD_H
#define BASE_THREAD_H

#include <pthread.h>
#include <stdint.h>

#include "base/error.h"

struct thread {
    union {
        pthread_t os;
        void *simulated;
    };
};

struct mutex {
    union {
        pthread_mutex_t os;
        void *simulated;
    };
};

struct wake { /* a condition variable */
    union {
        pthread_cond_t os;
        void *simulated;
    };
};

/* Starts a thread that runs main(context). Debuggers show the first 15 bytes of its name. The thread gets no signals,
 * except those that report a crash. Every thread must be joined or abandoned. SERVER_ERROR if the system refuses. */
bool thread_start(struct thread *thread, const char *name, void (*main)(void *context), void *context,
                  struct mailraft_error *err);
/* Does the same with the system's usual stack, in place of 256 KiB, because the thread runs a user's code. */
bool thread_start_roomy(struct thread *thread, const char *name, void (*main)(void *context), void *context,
                        struct mailraft_error *err);
void thread_join(struct thread *thread);    /* waits until the thread has ended */
void thread_abandon(struct thread *thread); /* for a thread that is stuck in a system call: nobody waits for its end */

void thread_pass(void); /* lets other threads run that are ready */

extern const int THREAD_CRASH_SIGNALS[]; /* no thread blocks these signals; the list ends with 0 */

/* Gives this thread and all later ones a second stack, so that a signal handler can run after a stack overflow. */
void thread_use_signal_stacks(void);

/* Returns the instruction that a signal has interrupted. context: the third argument of its handler. */
uintptr_t thread_interrupted_at(const void *context);

void mutex_init(struct mutex *mutex);
void mutex_fini(struct mutex *mutex);
void mutex_lock(struct mutex *mutex);
void mutex_unlock(struct mutex *mutex);

void wake_init(struct wake *wake);
void wake_fini(struct wake *wake);

/* Waits until another thread calls wake_one() or wake_all(), or until the deadline (clock_now_us). CLOCK_NEVER: there
 * is none. Returns false if the deadline has passed. The caller holds the mutex. It is released while the thread
 * waits. The wait may also end for no reason, so call this in a loop that checks what you wait for. */
bool wake_wait_until(struct wake *wake, struct mutex *mutex, int64_t deadline_us);
void wake_one(struct wake *wake); /* wakes one of the threads that wait */
void wake_all(struct wake *wake);

#endif
