#include "base/pile.h"

#include "base/busy_poll.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"

/* The letter that an owner waits for is often being written already. So the owner stays awake for a moment, and lets
 * the other threads run (thread_pass), before it sleeps. This spares the system calls that put a thread to sleep and
 * wake it. The owner passes up to PASSES_MAX times, or until PASSES_US_MAX are over because other threads keep the
 * processor busy.
 *
 * If letters have usually come soon, the owner stays awake for twice the usual time instead. The writer of the letter
 * may have to be woken on another core first, which takes about 30 us. If the owner expects a letter (pile_expect), it
 * stays awake for all of busy_poll_us. No owner stays awake for longer than that, and none at all unless it pays
 * (busy_poll.h). */
#define PASSES_MAX      15
#define PASSES_US_MAX   50
#define SOON_US         50  /* letters come soon if they usually take less than this */
#define SOON_EXTRA_US   10  /* added to twice the usual time */
#define SOON_PASSES_MAX 300 /* ends the loop in the simulator, where no time passes meanwhile */
#define USUAL_US_MAX    100 /* a longer wait counts as one of this length */
#define USUAL_SHARE     4   /* each wait moves the usual time by a quarter of the difference */

#define CLIENTS_PORTION 16 /* how many client letters are taken before the owner looks for new letters */

struct pile {
    struct mutex mutex; /* guards the fields up to `closed` */
    struct wake wake;   /* wakes the owner from its sleep in pile_take() */
    struct letter_list incoming[LANE_COUNT];
    int lanes_awaited; /* for how many lanes, from the first on, the owner waits; 0: it is awake or has been woken */
    bool armed;        /* the owner waits elsewhere, so the alarm must ring */
    bool closed;

    /* Set before any other thread uses the pile. */
    void (*ring)(void *context); /* NULL: the owner only waits in pile_take() */
    void *ring_context;

    /* Only the owner uses the rest. */
    struct letter_list collected[LANE_COUNT]; /* older than the incoming letters of the same lane */
    int clients_in_a_row;                     /* client letters taken since the last collection */
    bool expects;                             /* see pile_expect() */
    struct busy_poll poll;
    int64_t usual_us;            /* how long letters took to come in the last waits */
    int64_t stalled_deadline_us; /* the last deadline that was moved after a stall ... */
    int64_t moved_deadline_us;   /* ... and where it was moved to */
};

static int64_t busy_poll_us = PILE_BUSY_POLL_US;

/* ---- Lists ---- */

static void free_all(struct letter_list *list)
{
    struct letter *letter;
    while ((letter = letter_list_take(list)) != NULL)
        letter_free(letter);
}

struct pile *pile_new(void)
{
    struct pile *pile = memory_new(sizeof *pile);
    mutex_init(&pile->mutex);
    wake_init(&pile->wake);
    pile->stalled_deadline_us = CLOCK_NEVER;
    pile->moved_deadline_us = CLOCK_NEVER;
    return pile;
}

void pile_free(struct pile *pile)
{
    if (pile == NULL)
        return;
    for (int lane = 0; lane < LANE_COUNT; lane++) {
        free_all(&pile->collected[lane]);
        free_all(&pile->incoming[lane]);
    }
    wake_fini(&pile->wake);
    mutex_fini(&pile->mutex);
    memory_free(pile);
}

/* ---- Called by all threads ---- */

/* Releases the mutex, and wakes the owner if it waits for this lane. In the other order, the owner would wake up only
 * to wait for the mutex. */
static void unlock_and_wake(struct pile *pile, enum lane lane)
{
    bool is_awaited = (int)lane < pile->lanes_awaited, armed = pile->armed;
    if (is_awaited) { /* the next letters need not wake the owner again */
        pile->lanes_awaited = 0;
        pile->armed = false;
    }
    mutex_unlock(&pile->mutex);
    if (is_awaited && armed)
        pile->ring(pile->ring_context);
    else if (is_awaited)
        wake_one(&pile->wake);
}

void pile_put_all(struct pile *pile, enum lane lane, struct letter_list *letters)
{
    if (letters->first == NULL)
        return;
    mutex_lock(&pile->mutex);
    if (pile->closed) {
        mutex_unlock(&pile->mutex);
        free_all(letters);
        return;
    }
    int64_t now_us = clock_now_us(); /* under the mutex, so that put_us never decreases within a lane */
    for (struct letter *letter = letters->first; letter != NULL; letter = letter->next)
        letter->put_us = now_us;
    letter_list_join(&pile->incoming[lane], letters);
    unlock_and_wake(pile, lane);
}

void pile_put(struct pile *pile, enum lane lane, struct letter *letter)
{
    struct letter_list letters = {0};
    letter_list_add(&letters, letter);
    pile_put_all(pile, lane, &letters);
}

void pile_close(struct pile *pile)
{
    mutex_lock(&pile->mutex);
    pile->closed = true;
    unlock_and_wake(pile, LANE_CONTROL);
}

/* ---- Waiting ---- */

/* Returns whether there is a reason to end a wait. The caller holds the mutex. */
static bool has_news(const struct pile *pile, enum lane upto)
{
    for (enum lane lane = LANE_CONTROL; lane <= upto; lane++)
        if (pile->incoming[lane].first != NULL)
            return true;
    return pile->closed;
}

/* Waits a moment without sleeping, and returns whether there are news. The caller holds the mutex, which is released
 * while other threads run. */
static bool wait_awake(struct pile *pile, enum lane upto, int64_t deadline_us, int64_t now_us)
{
    bool soon = pile->usual_us < SOON_US;
    int passes_max = soon || pile->expects ? SOON_PASSES_MAX : PASSES_MAX;
    if (!busy_poll_pays(&pile->poll, now_us))
        passes_max = 0;
    int64_t awake_us = soon ? 2 * pile->usual_us + SOON_EXTRA_US : PASSES_US_MAX;
    int64_t until_us = now_us + (pile->expects || awake_us > busy_poll_us ? busy_poll_us : awake_us);
    for (int passes = 0; passes < passes_max && now_us < until_us && now_us < deadline_us; passes++) {
        if (has_news(pile, upto))
            return true;
        mutex_unlock(&pile->mutex);
        now_us = busy_poll_pass(now_us);
        mutex_lock(&pile->mutex);
    }
    return has_news(pile, upto);
}

/* Learns from a wait. Its length is measured up to the moment when the letter was put, because the time that
 * it takes to wake the owner says nothing about the writers. The caller holds the mutex. */
static void learn_from_wait(struct pile *pile, enum lane upto, int64_t began_us)
{
    int64_t took_us = CLOCK_NEVER;
    for (enum lane lane = LANE_CONTROL; lane <= upto; lane++) {
        const struct letter *first = pile->incoming[lane].first;
        if (first != NULL && first->put_us - began_us < took_us)
            took_us = first->put_us - began_us;
    }
    if (took_us < 0)
        took_us = 0; /* the letter was put before the wait began, but after the last collection */
    busy_poll_note_wait(&pile->poll, took_us);
    pile->usual_us += ((took_us < USUAL_US_MAX ? took_us : USUAL_US_MAX) - pile->usual_us) / USUAL_SHARE;
}

/* Waits for a letter in the lanes up to `upto`, for the end of the pile, or for the deadline. */
static void wait_for_news(struct pile *pile, enum lane upto, int64_t deadline_us, int64_t now_us)
{
    mutex_lock(&pile->mutex);
    if (!wait_awake(pile, upto, deadline_us, now_us)) {
        pile->lanes_awaited = (int)upto + 1;
        /* unlock_and_wake() sets lanes_awaited to 0. If it is still above 0, the thread woke up for no reason. */
        while (pile->lanes_awaited > 0 && wake_wait_until(&pile->wake, &pile->mutex, deadline_us))
            continue;
        pile->lanes_awaited = 0;
    }
    learn_from_wait(pile, upto, now_us);
    mutex_unlock(&pile->mutex);
}

void pile_set_busy_poll(int64_t us)
{
    busy_poll_us = us;
}

int64_t pile_busy_poll_us(void)
{
    return busy_poll_us;
}

void pile_expect(struct pile *pile, bool expects)
{
    pile->expects = expects;
}

/* ---- Taking ---- */

/* Returns the deadline that counts at now_us: the one that the owner has asked for or, after a stall, a later one. */
static int64_t effective_deadline(struct pile *pile, int64_t deadline_us, int64_t now_us)
{
    if (deadline_us == pile->stalled_deadline_us)
        return pile->moved_deadline_us;
    if (deadline_us >= now_us - PILE_STALL_US)
        return deadline_us;
    pile->stalled_deadline_us = deadline_us;
    pile->moved_deadline_us = now_us + PILE_STALL_US;
    return pile->moved_deadline_us;
}

/* Collects all incoming letters, and returns whether the pile is closed. */
static bool collect(struct pile *pile)
{
    mutex_lock(&pile->mutex);
    for (int lane = 0; lane < LANE_COUNT; lane++)
        letter_list_join(&pile->collected[lane], &pile->incoming[lane]);
    bool closed = pile->closed;
    mutex_unlock(&pile->mutex);
    pile->clients_in_a_row = 0;
    return closed;
}

/* Takes the next collected letter that may be handed out at now_us. Returns NULL if there is none, or if it is time to
 * look for new letters. */
static struct letter *take_collected(struct pile *pile, enum lane upto, int64_t deadline_us, int64_t now_us)
{
    bool before_deadline = now_us < deadline_us;
    for (enum lane lane = LANE_CONTROL; lane <= upto && lane <= LANE_INNER; lane++) {
        const struct letter *first = pile->collected[lane].first; /* the others of this lane were put later */
        if (first != NULL && (before_deadline || first->put_us <= deadline_us))
            return letter_list_take(&pile->collected[lane]);
    }
    if (upto < LANE_CLIENTS || !before_deadline || pile->collected[LANE_CLIENTS].first == NULL)
        return NULL;
    if (pile->clients_in_a_row == CLIENTS_PORTION)
        return NULL;
    pile->clients_in_a_row++;
    return letter_list_take(&pile->collected[LANE_CLIENTS]);
}

struct letter *pile_take(struct pile *pile, enum lane upto, int64_t deadline_us, int64_t *now_us)
{
    return pile_take_or_wake(pile, upto, deadline_us, CLOCK_NEVER, now_us);
}

struct letter *pile_take_or_wake(struct pile *pile, enum lane upto, int64_t deadline_us, int64_t wake_us,
                                 int64_t *now_us)
{
    for (;;) {
        /* The clock is read before the letters are collected. So if the deadline has passed by then, all letters that
         * were put before it are among the collected ones. */
        *now_us = clock_now_us();
        int64_t effective_us = effective_deadline(pile, deadline_us, *now_us);
        struct letter *letter = take_collected(pile, upto, effective_us, *now_us);
        if (letter != NULL)
            return letter;
        bool closed = collect(pile);
        if (closed)
            effective_us = CLOCK_NEVER; /* the owner gets what is left, whatever the time is */
        letter = take_collected(pile, upto, effective_us, *now_us);
        int64_t until_us = wake_us < deadline_us && *now_us < deadline_us ? wake_us : effective_us;
        if (letter != NULL || closed || *now_us >= until_us)
            return letter;
        wait_for_news(pile, upto, until_us, *now_us);
    }
}

struct letter *pile_try(struct pile *pile, enum lane upto, int64_t *now_us)
{
    *now_us = clock_now_us();
    struct letter *letter = take_collected(pile, upto, CLOCK_NEVER, *now_us);
    if (letter != NULL)
        return letter;
    collect(pile);
    return take_collected(pile, upto, CLOCK_NEVER, *now_us);
}

struct letter *pile_take_another(struct pile *pile, enum lane lane, enum letter_kind kind)
{
    const struct letter *next = pile->collected[lane].first;
    if (next == NULL || next->kind != kind || (lane == LANE_CLIENTS && pile->clients_in_a_row == CLIENTS_PORTION))
        return NULL;
    pile->clients_in_a_row += lane == LANE_CLIENTS;
    return letter_list_take(&pile->collected[lane]);
}

void pile_put_back(struct pile *pile, enum lane lane, struct letter *letter)
{
    struct letter_list *list = &pile->collected[lane];
    if (list->first == NULL)
        list->last = letter;
    letter->next = list->first;
    list->first = letter;
}

/* ---- The alarm ---- */

void pile_set_alarm(struct pile *pile, void (*ring)(void *context), void *context)
{
    pile->ring = ring;
    pile->ring_context = context;
}

bool pile_arm(struct pile *pile)
{
    mutex_lock(&pile->mutex);
    bool news = has_news(pile, LANE_CLIENTS);
    for (int lane = 0; lane < LANE_COUNT; lane++)
        news = news || pile->collected[lane].first != NULL;
    pile->armed = !news;
    pile->lanes_awaited = news ? 0 : LANE_COUNT;
    mutex_unlock(&pile->mutex);
    return !news;
}

void pile_disarm(struct pile *pile)
{
    mutex_lock(&pile->mutex);
    pile->armed = false;
    pile->lanes_awaited = 0;
    mutex_unlock(&pile->mutex);
}
