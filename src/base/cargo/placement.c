#include "base/cargo/placement.h"

#include <string.h>

bool placement_set_priority(struct placement *placement, int64_t priority)
{
    if (priority < 0 || priority > PRIORITY_MAX)
        return false;
    placement->has_priority = true;
    placement->priority = (uint8_t)priority;
    return true;
}

bool placement_set_zone(struct placement *placement, const char *zone)
{
    size_t length = 0;
    for (; zone[length] != '\0'; length++)
        if (zone[length] <= ' ' || zone[length] > '~' || zone[length] == '"' || zone[length] == '\'')
            return false;
    if (length >= ZONE_MAX)
        return false;
    memcpy(placement->zone, zone, length + 1);
    return true;
}

void placement_override(struct placement *placement, const struct placement *stronger)
{
    if (stronger->has_priority)
        placement_set_priority(placement, stronger->priority);
    if (stronger->zone[0] != '\0')
        placement_set_zone(placement, stronger->zone);
    placement->is_hidden |= stronger->is_hidden;
}

bool placement_equal(const struct placement *left, const struct placement *right)
{
    return left->has_priority == right->has_priority && left->priority == right->priority &&
           strcmp(left->zone, right->zone) == 0 && left->is_hidden == right->is_hidden;
}
