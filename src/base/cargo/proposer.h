/* proposer.h - who has made a request, over which route, and what can become of it. The letters with requests and
 * replies carry these (letter.h). */
#ifndef BASE_PROPOSER_H
#define BASE_PROPOSER_H

#include "base/cargo/link.h"
#include "base/stopwatch.h"

struct pile;

/* Who made a request, and gets the LETTER_REPLY. */
struct proposer {
    struct pile *pile; /* where the reply goes; must not be freed before the node. NULL: nobody wants a reply */
    uint64_t number;   /* chosen by the proposer; the reply repeats it */
    struct link link;  /* if another member has forwarded the request: over which connection. Otherwise peer is 0 */
    uint64_t client;   /* the proposer's ID of a command's client, for reports to operators; 0: not known */
    struct stopwatch stopwatch;
    bool is_impatient; /* it has named VIEW_HERE */
    bool is_tagged;    /* that member looks for the command in its own log, by its tag (tag.h) */
    bool must_log;     /* if the command is forwarded, its trial must leave an entry (raft/requests/tags.h) */
    bool awaits_entry; /* it waits until this node has applied the entry that the reply names */
    bool is_patient;   /* its barrier ends only when the own machine has applied the index (raft/requests/barriers.h) */
    bool is_ordered;   /* trials must not change the order of such commands (raft/machine/trials.h) */
    bool is_joined;    /* the command is in a trial only to keep its place among others (raft/machine/trials.h) */
    bool is_left_out;  /* the command has only read in its last trial, and leaves no entry (raft/machine/trial_log.h) */
};

/* A view is the number of the present route from this node to the leader (raft/requests/route.h). A new leader, term or
 * connection makes a new view. Each request names the view that its writer knows, and is refused if there is a newer
 * one. Otherwise the requests of one client could reach two leaders, and be executed in the wrong order.
 * VIEW_HERE: this node executes the request if it is the leader, and never sends it to another one. Such a proposer
 * does not watch the route, so it is *impatient*: its outcome is uncertain as soon as this node is left without a
 * leader. */
#define VIEW_HERE 0

/* The outcome of a request. */
enum outcome {
    OUTCOME_APPLIED,      /* its effects are on disk on a majority, and applied; bytes: the state machine's answer */
    OUTCOME_REFUSED,      /* the state machine has refused it; bytes: its answer */
    OUTCOME_NOT_EXECUTED, /* it never was and never will be executed: it did not get into the log, or not for good */
    OUTCOME_UNCERTAIN,    /* it may have been logged, and this node cannot find out what became of it */
    OUTCOME_TOO_LARGE,    /* it does not fit into an entry, and was not executed */
    OUTCOME_READ,         /* the answer to a query; bytes: the state machine's answer */
    OUTCOME_COUNTED,      /* the answer to LETTER_REPLICAS; index: the number of members. Also to a REQUEST_FENCE */
    OUTCOME_ADMIN,        /* the answer to LETTER_ADMIN; bytes: see admin.h */
    OUTCOME_DROPPED,      /* it was not executed, and should not be sent again (trials.h, barriers.h in raft/) */
    OUTCOME_UNLOGGABLE,   /* not executed, because its answer is too large for the log (raft/machine/trial_log.h) */
    OUTCOME_LATE,         /* not executed; only in a FORWARDED (raft/requests/late_forwards.h) */
    OUTCOME_LAST = OUTCOME_LATE
};

#endif
