/* placement.h - where a member runs, and how much it is wanted as the leader (raft/succession.h).
 *
 * All of it comes from the member's config, and travels in its hellos. No entry and no file has it. */
#ifndef BASE_PLACEMENT_H
#define BASE_PLACEMENT_H

#include <stdint.h>

#define PRIORITY_USUAL 50
#define PRIORITY_MAX   100
#define ZONE_MAX       65 /* bytes, with the final zero */

struct placement { /* all zeros: the member names nothing */
    bool has_priority;
    uint8_t priority; /* 0 to PRIORITY_MAX, if it has one */
    char zone[ZONE_MAX];
    bool is_hidden; /* while it is a learner, Sentinel and Cluster clients are not told of it */
};

static inline int placement_priority(const struct placement *placement)
{
    return placement->has_priority ? placement->priority : PRIORITY_USUAL;
}

/* These two return false, and change nothing, if the value is not valid. A zone is printable ASCII without spaces and
 * quotes. An empty text means no zone. */
bool placement_set_priority(struct placement *placement, int64_t priority);
bool placement_set_zone(struct placement *placement, const char *zone);

/* Replaces the values that `stronger` names, too. */
void placement_override(struct placement *placement, const struct placement *stronger);

bool placement_equal(const struct placement *left, const struct placement *right);

/* Errors continue like this after a wrong value. */
#define WRONG_PRIORITY "is invalid; expected a whole number from 0 to 100"
#define WRONG_ZONE     "is not a valid zone; expected up to 64 printable ASCII characters without spaces or quotes"

#endif
