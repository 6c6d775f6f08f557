/* publish.h - the server puts its status and its measurements on the board (base/board.h), if it has one. */
#ifndef RAFT_PUBLISH_H
#define RAFT_PUBLISH_H

#include "base/letter.h"

struct server;

/* The server's state for publishing on the board. */
struct publishing {
    int64_t reports_us;           /* when the members may next be asked for their reports */
    int64_t due_us;               /* of the next status */
    int64_t letter_minute;        /* the present minute by our clock ... */
    int64_t letter_wait_us[2];    /* ... and the longest wait of a letter in it, and in the one before */
    struct slow_trial slow_trial; /* the newest ... */
    int64_t slow_trial_until_us;  /* ... which is reported until then */
};

/* Publishes a copy of the status if that is due. Returns when the next one is due, or CLOCK_NEVER. */
int64_t publish_status(struct server *server);

/* Notes how long the present letter has waited, and how long its sync took. */
void publish_letter(struct server *server);

/* Fills an empty buffer with this node's figures for the status page, and a zero byte. */
void publish_figures(const struct server *server, struct mailraft_buffer *text);

/* Copies a RESPONSE_DIARY to the board, if it is a report that is wanted there. */
void publish_report(const struct server *server, const struct letter *response);

#endif
