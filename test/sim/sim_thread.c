/* sim_thread.c - implements base/clock.h, base/random.h and base/thread.h with simulated time, the seed's random
 * numbers, and coroutines. */
#include "base/thread.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "lua/ticker.h"
#include "sim/world.h"

/* ---- Time and numbers ---- */

#define CLOCK_LOOKS_MAX 100000           /* looks at the clock between two waits */
#define WALL_START_US   1767225600000000 /* 2026-01-01T00:00:00Z */

int64_t life_clock_us(const struct life *life, int64_t at_us)
{
    return life->clock_offset_us + at_us + at_us * life->clock_drift / 1000000;
}

int64_t life_moment_us(const struct life *life, int64_t clock_us)
{
    /* 2 less, because of rounding */
    int64_t at_us = (clock_us - life->clock_offset_us) * 1000000 / (1000000 + life->clock_drift) - 2;

    if (at_us < the_sim->now_us)
        at_us = the_sim->now_us;
    while (life_clock_us(life, at_us) < clock_us)
        at_us++;
    return at_us;
}

/* A thread that looks at the clock very often without waiting is in an endless loop. */
static void count_look(struct sim_thread *thread)
{
    if (thread != NULL && ++thread->clock_looks > CLOCK_LOOKS_MAX)
        sim_fail("thread %s of machine %d is in an endless loop", thread->name, thread->life->machine->id);
}

int64_t clock_boot_us(void)
{
    if (the_sim == NULL)
        return 0;
    count_look(the_sim->thread);
    return the_sim->life != NULL ? life_clock_us(the_sim->life, the_sim->now_us) : the_sim->now_us;
}

int64_t clock_now_us(void)
{
    const struct life *life = the_sim != NULL ? the_sim->life : NULL;

    if (life == NULL)
        return clock_boot_us();
    return life->frozen_us != 0 ? life->frozen_us : clock_boot_us() - life->slept_us;
}

int64_t clock_wall_us(void)
{
    int64_t lead_us = the_sim != NULL && the_sim->life != NULL ? the_sim->life->machine->wall_lead_us : 0;

    return WALL_START_US + lead_us + (the_sim != NULL ? the_sim->now_us : 0);
}

void sim_set_wall_clock(struct sim *sim, raft_id id, int64_t lead_us)
{
    sim_machine(sim, id)->wall_lead_us = lead_us;
    sim_trace(sim, "the wall clock of %d leads by %lld us", id, (long long)lead_us);
}

struct holdups clock_holdups(void)
{
    bool lives = the_sim != NULL && the_sim->life != NULL;

    return (struct holdups){0, lives ? the_sim->life->continued : 0}; /* like a kernel that counts no waits */
}

void clock_leave_signals(void)
{
}

void clock_cpu_us(int64_t *user_us, int64_t *system_us)
{
    *user_us = *system_us = 0; /* computing takes no simulated time */
}

void random_bytes(void *bytes, size_t size)
{
    uint8_t *at = bytes;

    for (size_t i = 0; i < size; i += 8) {
        uint64_t number = sim_random(the_sim);

        memcpy(at + i, &number, size - i < 8 ? size - i : 8);
    }
}

int64_t random_between(int64_t low, int64_t high)
{
    return sim_draw(the_sim, low, high);
}

/* ---- Threads ---- */

static void thread_destroy(struct sim *sim, struct sim_thread *thread)
{
    event_cancel(sim, &thread->event);
    coroutine_free(&sim->stable, thread->coroutine);
    free(thread);
}

void thread_reap(struct sim *sim, struct sim_thread *thread)
{
    struct sim_thread **link = &thread->life->threads;

    while (*link != thread)
        link = &(*link)->next;
    *link = thread->next;
    if (thread->life->first == thread)
        thread->life->first = NULL;
    thread_destroy(sim, thread);
}

/* The thread still runs on its own stack here, so it cannot free itself. The thread that joins it does, or
 * thread_fire(). */
static void thread_main(void *context)
{
    struct sim_thread *thread = context;

    thread->main(thread->context);
    assert(thread->mutexes_held == 0);
    thread->ended = true;
    if (thread->joiner != NULL)
        event_schedule(the_sim, &thread->joiner->event, the_sim->now_us);
}

struct sim_thread *thread_spawn(struct sim *sim, struct life *life, const char *name, void (*main)(void *context),
                                void *context)
{
    struct sim_thread *thread = calloc(1, sizeof *thread);

    assert(thread != NULL);
    thread->event.fire = thread_fire;
    thread->life = life;
    thread->name = name;
    thread->main = main;
    thread->context = context;
    thread->coroutine = coroutine_new(&sim->stable, thread_main, thread);
    thread->next = life->threads;
    life->threads = thread;
    event_schedule(sim, &thread->event, sim->now_us);
    return thread;
}

void threads_forget(struct sim *sim, struct life *life)
{
    while (life->threads != NULL) {
        struct sim_thread *thread = life->threads;

        life->threads = thread->next;
        if (thread->call != NULL)
            thread->call->do_part(thread->call);
        thread_destroy(sim, thread);
    }
}

void threads_wake_hung(struct sim *sim, struct life *life)
{
    for (struct sim_thread *thread = life->threads; thread != NULL; thread = thread->next)
        if (thread->hung) {
            thread->hung = false;
            event_schedule(sim, &thread->event, sim->now_us);
        }
}

void thread_yield(struct sim_thread *thread)
{
    thread->life->roles_since_mail = 0;
    thread->clock_looks = 0;
    coroutine_yield(thread->coroutine);
}

void thread_work(int64_t us)
{
    event_schedule(the_sim, &the_sim->thread->event, the_sim->now_us + us);
    thread_yield(the_sim->thread);
}

void thread_replay(void)
{
    if (the_sim->now_us < the_sim->life->replay_end_us)
        thread_work(the_sim->life->replay_end_us - the_sim->now_us);
}

void thread_load(const struct machine *machine)
{
    if (sim_chance(the_sim, 0.1))
        thread_work(sim_draw(the_sim, 0, 3 * machine->settings.election_timeout_max_us));
}

/* Returns the running thread. Real threads of a test must not call these functions. */
static struct sim_thread *thread_self(void)
{
    assert(the_sim != NULL && the_sim->thread != NULL);
    return the_sim->thread;
}

bool thread_start(struct thread *thread, const char *name, void (*main)(void *context), void *context,
                  struct mailraft_error *err)
{
    (void)err;
    thread->simulated = thread_spawn(the_sim, thread_self()->life, name, main, context);
    return true;
}

bool thread_start_roomy(struct thread *thread, const char *name, void (*main)(void *context), void *context,
                        struct mailraft_error *err)
{
    return thread_start(thread, name, main, context, err);
}

void thread_join(struct thread *thread)
{
    struct sim_thread *other = thread->simulated;
    struct sim_thread *self = thread_self();

    assert(self->mutexes_held == 0 && other->joiner == NULL && !other->abandoned);
    while (!other->ended) {
        other->joiner = self;
        thread_yield(self);
    }
    thread_reap(the_sim, other);
}

void thread_pass(void)
{
}

void thread_abandon(struct thread *thread)
{
    struct sim_thread *other = thread->simulated;

    assert(other->joiner == NULL && !other->abandoned);
    other->abandoned = true;
    other->life->abandoned = true;
    if (other->ended)
        thread_reap(the_sim, other);
}

/* ---- Mutexes: only one thread runs at a time, so nobody ever waits for one ---- */

static char held_by_simulator;

static void *mutex_holder(void)
{
    return the_sim != NULL && the_sim->thread != NULL ? (void *)the_sim->thread : &held_by_simulator;
}

static void count_held(int change)
{
    if (the_sim != NULL && the_sim->thread != NULL)
        the_sim->thread->mutexes_held += change;
}

void mutex_init(struct mutex *mutex)
{
    mutex->simulated = NULL;
}

void mutex_fini(struct mutex *mutex)
{
    assert(mutex->simulated == NULL);
}

void mutex_lock(struct mutex *mutex)
{
    assert(mutex->simulated == NULL);
    mutex->simulated = mutex_holder();
    count_held(1);
}

void mutex_unlock(struct mutex *mutex)
{
    assert(mutex->simulated == mutex_holder());
    mutex->simulated = NULL;
    count_held(-1);
}

/* ---- Waiting: wake->simulated is the list of waiting threads ---- */

void wake_init(struct wake *wake)
{
    wake->simulated = NULL;
}

void wake_fini(struct wake *wake)
{
    assert(wake->simulated == NULL);
}

static void waiting_add(struct wake *wake, struct sim_thread *thread)
{
    void **link = &wake->simulated;

    for (struct sim_thread *other = *link; other != NULL; other = other->next_waiting)
        if (other->next_waiting == NULL) {
            other->next_waiting = thread;
            return;
        }
    *link = thread;
}

static void waiting_remove(struct wake *wake, struct sim_thread *thread)
{
    struct sim_thread *before = wake->simulated;

    if (before == thread) {
        wake->simulated = thread->next_waiting;
    } else {
        while (before->next_waiting != thread)
            before = before->next_waiting;
        before->next_waiting = thread->next_waiting;
    }
    thread->next_waiting = NULL;
}

bool wake_wait_until(struct wake *wake, struct mutex *mutex, int64_t deadline_us)
{
    struct sim_thread *self = thread_self();

    assert(self->mutexes_held == 1);
    mutex_unlock(mutex);
    self->woken = false;
    waiting_add(wake, self);
    do {
        if (deadline_us != CLOCK_NEVER)
            event_schedule(the_sim, &self->event, life_moment_us(self->life, deadline_us + self->life->slept_us));
        thread_yield(self);
    } while (!self->woken && clock_now_us() < deadline_us); /* the machine was suspended */
    if (!self->woken)
        waiting_remove(wake, self);
    mutex_lock(mutex);
    return self->woken;
}

/* A woken thread runs after a short random delay, like with a real kernel. */
static void wake_thread(struct wake *wake, struct sim_thread *thread)
{
    waiting_remove(wake, thread);
    thread->woken = true;
    event_schedule(the_sim, &thread->event, the_sim->now_us + sim_draw(the_sim, 0, the_sim->wake_max_us));
}

void wake_one(struct wake *wake)
{
    if (wake->simulated != NULL)
        wake_thread(wake, wake->simulated);
}

void wake_all(struct wake *wake)
{
    while (wake->simulated != NULL)
        wake_thread(wake, wake->simulated);
}

/* No ticks come, because real time must not change a run. */
bool ticker_start(void (*tick)(void *context, bool in_lua), void *context)
{
    (void)tick, (void)context;
    return false;
}

void ticker_stop(void)
{
}
