/* checkup.h - the checks of `mailraft doctor`. They judge a survey (admin/survey.h), and call no node. */
#ifndef TOOL_CHECKUP_H
#define TOOL_CHECKUP_H

#include "admin/json_fields.h"

struct checkup {
    struct json_object *survey;
    int64_t round_trip_us;   /* the usual one from the leader to its farthest voter; -1: not measured */
    bool acl_guards_default; /* ACL is known to have given the default user a password, or to have switched it off */

    /* A check adds to these lists. */
    struct json_object *findings; /* objects with "check", "nodes", "finding" and "cure" */
    struct json_object *notes;    /* likewise, but they may be intended, so the check still passes */
    struct json_object *unseen;   /* objects with "check" and "nodes"; no nodes: it concerns the whole cluster */
    const char *check;            /* the name of the one that runs */
    char measured[80];            /* what that check has measured, as a sentence; empty: nothing */
};

struct check_rule {
    const char *name;                            /* NULL: the end of the table */
    const char *passed;                          /* what holds if it finds nothing, and has seen everything */
    void (*of_cluster)(struct checkup *checkup); /* may be NULL */
    void (*of_node)(struct checkup *checkup, int64_t id, const struct json_object *setup); /* likewise */
};

extern const struct check_rule CHECK_RULES[];

void checkup_run(struct checkup *checkup, const struct check_rule *rule);

#endif
