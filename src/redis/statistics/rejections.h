/* rejections.h - counts the writes that this node's clients have got -OOM for, and logs when that begins and ends.
 *
 * Each budget has its own *episodes*, and so has the memory limit. An episode ends after ten seconds without a
 * rejection, which also bounds the rate of its log lines.
 * Threads:   the clients' thread. */
#ifndef REDIS_REJECTIONS_H
#define REDIS_REJECTIONS_H

#include "redis/queue/session_state.h"

struct rejections { /* all zeros at first */
    struct episode {
        uint64_t count;  /* 0: there is no episode */
        int64_t last_us; /* of the newest rejection */
    } episodes[POOL_COUNT];
    int64_t due_us; /* no episode ends earlier; 0: there is none */
};

void rejections_note(const struct exchange *exchange, struct text answer); /* for any answer */

int64_t rejections_due_us(const struct sessions *sessions); /* when to call the next function, or CLOCK_NEVER */
void rejections_go_on(struct sessions *sessions, int64_t now_us);

#endif
