#include "base/thread.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "check.h"

#define SOON_US 30000000 /* if something has not happened by then, it never will */

TestSuite(thread, .timeout = 60);

struct shared {
    struct mutex mutex;
    struct wake wake;
    int count;
    char name[16];
    sigset_t blocked;
};

static void shared_init(struct shared *shared)
{
    memset(shared, 0, sizeof *shared);
    mutex_init(&shared->mutex);
    wake_init(&shared->wake);
}

static void shared_fini(struct shared *shared)
{
    wake_fini(&shared->wake);
    mutex_fini(&shared->mutex);
}

static void count_once(struct shared *shared)
{
    mutex_lock(&shared->mutex);
    shared->count++;
    wake_all(&shared->wake);
    mutex_unlock(&shared->mutex);
}

static void wait_for_count(struct shared *shared, int count)
{
    int64_t deadline_us = clock_now_us() + SOON_US;
    mutex_lock(&shared->mutex);
    while (shared->count < count)
        cr_assert(wake_wait_until(&shared->wake, &shared->mutex, deadline_us));
    mutex_unlock(&shared->mutex);
}

static void look_around(void *context)
{
    struct shared *shared = context;
    pthread_getname_np(pthread_self(), shared->name, sizeof shared->name);
    pthread_sigmask(SIG_SETMASK, NULL, &shared->blocked);
    count_once(shared);
}

Test(thread, a_thread_runs_its_function_under_its_name)
{
    struct shared shared;
    shared_init(&shared);
    struct mailraft_error err;
    struct thread thread;
    cr_assert(thread_start(&thread, "reader of peer 17", look_around, &shared, &err));
    thread_join(&thread);
    cr_assert_eq(shared.count, 1);
    cr_assert_str_eq(shared.name, "reader of peer ");
    shared_fini(&shared);
}

Test(thread, signals_other_than_crashes_are_blocked_in_a_thread)
{
    struct shared shared;
    shared_init(&shared);
    struct mailraft_error err;
    struct thread thread;
    cr_assert(thread_start(&thread, "t", look_around, &shared, &err));
    thread_join(&thread);
    cr_assert(sigismember(&shared.blocked, SIGTERM));
    cr_assert(sigismember(&shared.blocked, SIGINT));
    cr_assert(sigismember(&shared.blocked, SIGPIPE));
    cr_assert_not(sigismember(&shared.blocked, SIGSEGV));
    cr_assert_not(sigismember(&shared.blocked, SIGABRT));
    sigset_t own;
    pthread_sigmask(SIG_SETMASK, NULL, &own);
    cr_assert_not(sigismember(&own, SIGTERM));
    shared_fini(&shared);
}

static void count_often(void *context)
{
    for (int i = 0; i < 10000; i++)
        count_once(context);
}

Test(thread, a_mutex_is_held_by_one_thread_at_a_time)
{
    struct shared shared;
    shared_init(&shared);
    struct mailraft_error err;
    struct thread threads[4];
    for (int i = 0; i < 4; i++)
        cr_assert(thread_start(&threads[i], "counter", count_often, &shared, &err));
    wait_for_count(&shared, 40000);
    for (int i = 0; i < 4; i++)
        thread_join(&threads[i]);
    cr_assert_eq(shared.count, 40000);
    shared_fini(&shared);
}

Test(thread, a_wait_returns_false_at_its_deadline_and_not_before)
{
    int64_t deadline_us = clock_now_us() + 2000;
    struct shared shared;
    shared_init(&shared);
    mutex_lock(&shared.mutex);
    while (wake_wait_until(&shared.wake, &shared.mutex, deadline_us))
        ;
    cr_assert_geq(clock_now_us(), deadline_us);
    cr_assert_not(wake_wait_until(&shared.wake, &shared.mutex, 0));
    cr_assert_not(wake_wait_until(&shared.wake, &shared.mutex, INT64_MIN));
    mutex_unlock(&shared.mutex);
    shared_fini(&shared);
}

static void wait_for_ever(void *context)
{
    struct shared *shared = context;
    mutex_lock(&shared->mutex);
    while (shared->count == 0)
        cr_assert(wake_wait_until(&shared->wake, &shared->mutex, CLOCK_NEVER));
    mutex_unlock(&shared->mutex);
}

Test(thread, a_wait_without_a_deadline_ends_when_it_is_woken)
{
    struct shared shared;
    shared_init(&shared);
    struct mailraft_error err;
    struct thread threads[2];
    for (int i = 0; i < 2; i++)
        cr_assert(thread_start(&threads[i], "waiter", wait_for_ever, &shared, &err));
    count_once(&shared);
    for (int i = 0; i < 2; i++)
        thread_join(&threads[i]);
    shared_fini(&shared);
}

/* Reads from a pipe that nobody writes to. The context's count is the descriptor. */
static void read_for_ever(void *context)
{
    struct shared *shared = context;
    char byte;
    ssize_t size = read(shared->count, &byte, 1);
    (void)size;
}

Test(thread, a_thread_that_is_stuck_can_be_abandoned)
{
    static struct shared shared; /* static, because the thread outlives the test */
    int fds[2];
    cr_assert_eq(pipe(fds), 0);
    shared.count = fds[0];
    struct mailraft_error err;
    struct thread thread;
    cr_assert(thread_start(&thread, "stuck", read_for_ever, &shared, &err));
    thread_abandon(&thread);
}
