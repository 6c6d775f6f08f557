/* plan.h - selects which faults of a seed are left out, to reproduce a failure with as few faults as possible.
 *
 * Every fault has its own random numbers (faults.h), and these are drawn even if the fault is left out. So the other
 * faults stay the same, except for what follows from the missing one. */
#ifndef SIM_PLAN_H
#define SIM_PLAN_H

#include <stddef.h>
#include <stdint.h>

enum fault {
    KILL,
    POWER_CUT,
    POWER_CUT_OF_ALL,
    END_IN_CALL,  /* process death or power cut in one of the next disk calls */
    END_AT_START, /* the same at every start, several times in a row */
    TRAP,         /* power cuts that leave a start several files to remove, and hit it then (trap.h) */
    FAIL_SYNC,
    FAIL_WRITE,
    FILL, /* the disk is full for a while */
    HANG,
    SLOW,       /* all syncs are very slow */
    SLOW_CALL,  /* one disk call is very slow */
    FLIP,       /* a bit in the log or the ballot changes */
    ROT,        /* a block of an aligned log or of a snapshot goes bad, or a file is cut short (rot.h) */
    ROT_OF_ALL, /* all nodes lose power, and each of them another frame */
    VANISH,     /* a file is lost */
    EMPTY,      /* the whole data folder is lost */
    PAUSE,
    STOP,
    ISOLATE,
    PARTITION,
    BRIDGE, /* two halves, and one node that reaches both */
    RING,   /* each node reaches only its two neighbours */
    ONE_WAY,
    NARROW,   /* links of one node pass only small messages (narrows.h) */
    FLAP,     /* links are cut and healed again and again */
    BREAK,    /* connections break, and the newest mail is lost */
    STRAGGLE, /* connections break, and old mail arrives after the next ones have opened */
    BLOCK,    /* as by a firewall: all connections of a node are reset, and none can be opened */
    HANG_UP,  /* a client closes its connection */
    /* The kinds from here on last for the whole run. */
    LOSS,
    DUPLICATION,
    DELAY,
    REORDERING,
    DRIFT,   /* clocks run at different speeds */
    DEPOSAL, /* when all other faults have ended, leaders are replaced while they live (deposal.h) */
    FAULT_COUNT
};
#define FAULT_EVENT_COUNT LOSS /* number of kinds that happen now and then */

extern const char *const FAULT_NAMES[FAULT_COUNT];

#define PLAN_NUMBERS_MAX 4096 /* faults with higher numbers cannot be left out */
#define PLAN_TEXT_MAX    8192

struct plan {
    bool without_kind[FAULT_COUNT];
    bool without[PLAN_NUMBERS_MAX]; /* fault number n is at n - 1 */
    int64_t until_us;               /* all faults end by this simulated time */
};

void plan_init(struct plan *plan); /* leaves nothing out */

bool plan_has(const struct plan *plan, enum fault fault, uint64_t number); /* the fault is not left out */

/* Leaves out what a list names: kinds, numbers, and ranges of numbers, such as "kill,loss,3,7-20". Returns false if the
 * list is not valid. Then *plan must not be used. */
bool plan_leave_out(struct plan *plan, const char *list);

/* Writes the list of what is left out to text, which has PLAN_TEXT_MAX bytes, and returns text. If the list is too
 * long, its end is missing. */
const char *plan_left_out(const struct plan *plan, char *text);

#endif
