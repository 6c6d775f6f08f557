/* pile.h - a pile of letters: any thread puts letters on it, and one thread, its owner, takes them.
 *
 * This is how the threads of a node talk to each other. Most threads own a pile, and their main loop takes a letter and
 * handles it, until the pile is closed.
 *
 * Threads:   any thread may call put, put_all and close. Everything else is for the owner.
 * Ownership: a letter belongs to the pile once it is put, and to the owner once it is taken.
 * Lanes:     a letter is put into one of three lanes. The owner gets control letters first, then inner letters, then
 *            those of clients. Within a lane, the oldest letter comes first.
 *            The owner does not look for new letters at every take. It collects all that there are, and looks again
 *            when it has taken the collected control and inner letters and up to 16 client letters. So a letter that
 *            has just been put can come after older letters of a lower lane.
 * Limits:    putting never waits and never fails. So a sender that could fill the memory must limit itself (credit.h).
 * Deadlines: a take ends at its deadline, if no letter comes before. A deadline never fires early. Before it fires,
 *            pile_take() hands out the control and inner letters that were put before it. Later letters and client
 *            letters cannot delay it.
 * Stalls:    if the deadline is already more than PILE_STALL_US in the past, the process was probably paused. Then
 *            pile_take() moves the deadline, once, to PILE_STALL_US from now, so that the threads that read from
 *            sockets can put what has arrived. Otherwise a follower would start an election although its leader's
 *            heartbeat was waiting in a socket. */
#ifndef BASE_PILE_H
#define BASE_PILE_H

#include "base/letter.h"

#define PILE_STALL_US     10000
#define PILE_BUSY_POLL_US 150 /* covers a sync of a fast disk */

enum lane {
    LANE_CONTROL, /* letters that must not wait behind others */
    LANE_INNER,   /* letters between the node's threads, and messages of other members */
    LANE_CLIENTS, /* requests of clients */
    LANE_COUNT
};

struct pile;

struct pile *pile_new(void);

/* Frees a pile and the letters on it; NULL is fine. All calls of other threads must have returned. */
void pile_free(struct pile *pile);

/* ---- For all threads ---- */

void pile_put(struct pile *pile, enum lane lane, struct letter *letter); /* frees the letter if the pile is closed */

/* Puts all letters of a list, and empties the list. The owner is woken once, not for every letter. */
void pile_put_all(struct pile *pile, enum lane lane, struct letter_list *letters);

/* Wakes the owner. It still gets the letters that are on the pile, and then NULL. Closing twice is harmless. */
void pile_close(struct pile *pile);

/* Sets for how long any owner in this process may look for letters before it sleeps: PILE_BUSY_POLL_US at first. Call
 * it before other threads run. */
void pile_set_busy_poll(int64_t us);
int64_t pile_busy_poll_us(void);

/* ---- For the owner ---- */

/* Takes the next letter from the lanes up to `upto`. LANE_INNER, for example, leaves the letters of clients alone.
 * Waits if there is none. Returns NULL if the deadline has passed (CLOCK_NEVER: there is none), or if the pile is
 * closed and no letter is left. *now_us: the time (clock_now_us), so that the owner need not ask for it again. */
struct letter *pile_take(struct pile *pile, enum lane upto, int64_t deadline_us, int64_t *now_us);

/* Works like pile_take(), but returns NULL early if wake_us has come and there is no letter. The
 * deadline fires exactly as it would without wake_us, also after a stall. */
struct letter *pile_take_or_wake(struct pile *pile, enum lane upto, int64_t deadline_us, int64_t wake_us,
                                 int64_t *now_us);

/* Sets whether the owner expects a letter within a fraction of a millisecond. If so, the owner stays awake longer,
 * because an idle core is slow to wake, above all in a virtual machine. This costs processor time. */
void pile_expect(struct pile *pile, bool expects);

/* Takes a letter without waiting: returns NULL if there is no letter. */
struct letter *pile_try(struct pile *pile, enum lane upto, int64_t *now_us);

/* Takes the next letter of a lane if it is of this kind. Returns NULL otherwise, or if it is time to look for new
 * letters. Call it only right after taking a letter from that lane. */
struct letter *pile_take_another(struct pile *pile, enum lane lane, enum letter_kind kind);

/* Puts a letter back that was just taken. It is the next one of its lane, and counts as put when it was put first. */
void pile_put_back(struct pile *pile, enum lane lane, struct letter *letter);

/* An owner that also waits for other events, such as those of epoll_wait(2), cannot wait in pile_take(). The alarm
 * wakes this owner:
 *
 *     pile_set_alarm(pile, ring, context);    once, before any other thread uses the pile
 *     if (pile_arm(pile)) {                   false: there are letters, or the pile is closed, so do not wait
 *         epoll_wait(...);                    ring(context) must end this wait
 *         pile_disarm(pile);
 *     }
 *
 * The first thread that puts a letter or closes the pile meanwhile calls ring, which must not block. */
void pile_set_alarm(struct pile *pile, void (*ring)(void *context), void *context);
bool pile_arm(struct pile *pile);
void pile_disarm(struct pile *pile);

#endif
