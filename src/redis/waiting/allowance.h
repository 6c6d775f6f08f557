/* allowance.h - the steps of glob_match() that subscribers may take for their patterns.
 *
 * Each:      a message grants every subscriber enough steps for many ordinary patterns. Further steps are a *debt*,
 *            which shrinks with time. A subscriber with too much debt must go, like one that reads too slowly.
 * Together:  many subscribers could fill the thread's time with their granted steps alone. So all that use more than a
 *            few of them also share one grant and one debt. If that debt is too large, the costliest one must go.
 *            Steps that a long channel causes are not shared, because they are the publisher's doing.
 * Threads:   the clients' thread. */
#ifndef REDIS_ALLOWANCE_H
#define REDIS_ALLOWANCE_H

#include "resp/text.h"

/* One subscriber. Begins as zeros. */
struct step_account {
    uint64_t spent;    /* on the scale of allowance.granted. What exceeds that number is the debt */
    uint64_t owed_at;  /* allowance.granted when the subscriber last counted as a debtor */
    uint64_t taken_at; /* allowance.granted when it last took steps */
    uint64_t taken;    /* steps for the message of that time */
};

/* One node. Begins as zeros. */
struct node_allowance {
    uint64_t taken;     /* by all subscribers since the node started */
    uint64_t granted;   /* to each subscriber since the node started */
    uint64_t lapsed;    /* granted before the present message. Nobody can save these up */
    int64_t matched_us; /* when the newest message was through. The time of matching earns no steps */
    size_t debtors;     /* subscribers that the newest message has left in debt */

    uint64_t unshared; /* a subscriber's steps for the present message are shared from this many on */
    uint64_t shared_debt;
    struct step_account *costliest; /* for the present message; NULL: nobody has shared steps */
};

void allowance_begin(struct node_allowance *allowance, struct text channel, int64_t now_us); /* a message */

/* Matches a pattern at a subscriber's expense, and sets *matches. Returns false if its steps run out. */
bool allowance_match(struct node_allowance *allowance, struct step_account *account, struct text pattern,
                     struct text channel, bool *matches);

/* Ends a message. Returns the subscriber that must go because of the shared debt, or NULL. */
struct step_account *allowance_end(struct node_allowance *allowance, int64_t now_us);

#endif
