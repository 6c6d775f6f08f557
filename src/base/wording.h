/* wording.h - the words by which messages to operators name the program, its commands and its manual.
 *
 * Raft knows none of these, so the program supplies them. Without that, messages use general words.
 * Threads:   the program calls wording_set() before it starts a thread. Any thread may call wording_get(). */
#ifndef BASE_WORDING_H
#define BASE_WORDING_H

struct wording {              /* no field is NULL; each comment shows a place where the words stand */
    const char *program;      /* "...: out of memory" */
    const char *add;          /* "old members need an empty data_dir and ..." */
    const char *add_in_shell; /* "to add it: ... 4" */
    const char *members;      /* "node 3 is not ready to lead: see ..." */
    const char *cancel;       /* "wait or send ..." */
    const char *transfer;     /* "an operator asked for it with ..." */
    const char *recovery;     /* "if they are gone for good, ..." */
    const char *refounding;   /* "... was interrupted; repeat that command" */
    const char *trial;        /* "Gave up a large ...": a command that runs in a trial (raft/machine/trials.h) */
    const char *old_log;      /* "...knows only the versions 2 and 3; ...": for a log of an older format */
};

void wording_set(const struct wording *wording); /* borrowed until the process ends */
const struct wording *wording_get(void);

#endif
