/* twin_stores.h - the stores of a leader and a follower, driven as Raft drives them, with trials for scripts.
 *
 * A trial must leave the leader's data as they were, and both stores must have the same digest after each entry.
 * Tests call twins_open() before and twins_close() after each test. */
#ifndef TEST_TWIN_STORES_H
#define TEST_TWIN_STORES_H

#include "store/store.h"

struct twins {
    struct mailraft_machine leader, follower;
    struct mailraft_proposal proposal; /* tests may change its time, room, level and limit */
    struct mailraft_standing standing; /* after the last entry */
    uint64_t index;                    /* of that entry */
    unsigned database;                 /* of the next commands; tests may change it */
    struct mailraft_buffer effects;    /* of the last trial */
    struct mailraft_buffer answer;     /* the last one, in RESP */
    struct mailraft_buffer *news;      /* tests may set it to get the leader's news */
    struct mailraft_buffer *assumed;   /* tests may set it to effects that twins_try() assumes as the next entry */
    const char *note;                  /* tests may set it to a text that a failed check of an entry prints */
};
extern struct twins twins;

#define TWINS_EFFECTS_BYTES (1024 * 1024)

void twins_open(int64_t script_timeout_us);
void twins_open_with(struct script_timeouts timeouts);
void twins_close(void);
void twins_enable_transcripts(void); /* opens new stores, whose scripts answer with a transcript */

/* Carries out a request (store.h) from beginning to end. */
void twins_run(const struct mailraft_buffer *request);
void twins_run_op(enum store_op op, const struct text *arguments, size_t count); /* in database 0 */

/* Carries out a command that is given as words with '|' between them. Tabs separate the commands of a transaction.
 * With '&' in front, a command without a script joins a trial. Returns the answer with spaces for line ends, valid
 * until the next call. */
const char *twins_ask(const char *line);

const char *twins_answer(void); /* the last one, as twins_ask() returns it */

/* Runs commands in one trial, but does not apply the effects. The list ends with NULL. Returns all their answers. */
const char *twins_try(const char *const *commands);

/* Applies the effects of the last trial, and returns whether the trial has held. */
bool twins_apply_effects(void);

void twins_pass_time(int64_t us); /* with an entry */

#endif
