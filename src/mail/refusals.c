#include "mail/refusals.h"

/* Returns the record of a process that is seen now. Makes one if there is none. */
static struct refused_process *find(struct refusals *refusals, uint64_t incarnation, int64_t now_us)
{
    struct refused_process *oldest = refusals->list;
    for (struct refused_process *each = refusals->list; each < refusals->list + REFUSALS_MAX; each++) {
        if (each->incarnation == incarnation)
            return each;
        if (each->last_us < oldest->last_us)
            oldest = each;
    }
    *oldest = (struct refused_process){.incarnation = incarnation, .last_us = now_us};
    return oldest;
}

enum refusal_verdict refusals_judge(struct refusals *refusals, uint64_t incarnation,
                                    const struct connected_process *connected, int64_t now_us)
{
    struct refused_process *caller = find(refusals, incarnation, now_us);
    if (caller->connected_incarnation != connected->incarnation || connected->is_blocked ||
        now_us > caller->last_us + REFUSALS_CLONE_US) {
        caller->connected_incarnation = connected->incarnation;
        caller->first_us = now_us;
    }
    bool has_sent_since = connected->heard_urgent_us > caller->last_us;
    caller->last_us = now_us;
    if (connected->heard_urgent_us >= caller->first_us + REFUSALS_CLONE_US) {
        caller->is_clone = true;
        return has_sent_since ? REFUSAL_ALARM : REFUSAL_WAIT;
    }
    if (caller->is_clone || now_us < connected->heard_us + REFUSALS_SILENCE_US)
        return REFUSAL_WAIT;
    find(refusals, connected->incarnation, now_us)->is_clone = true;
    return REFUSAL_REPLACE;
}
