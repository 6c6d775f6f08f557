/* journal.h - changes of the databases that can be undone, for a trial (trial.h) or a transaction.
 *
 * While the journal is open, it keeps every key that is about to change. The caller must not walk on. */
#ifndef DATA_JOURNAL_H
#define DATA_JOURNAL_H

#include "data/keyspace.h"

struct journal {
    /* Called whenever a name is looked up, and so before its key changes. id: the same for the same name and
     * database. May be NULL. */
    void (*looked_up)(void *context, size_t database, struct text name, uint64_t id, bool is_there);
    void *context;

    /* Takes the place of the databases' observer, and also sees the changes being undone. The databases' observer only
     * gets KEY_RESTORED, for each key of a hidden keyspace that an undo puts back. */
    struct observer observer;

    /* The caller passes this as the `index` of all changes, and raises it whenever it notes `newest` for a later
     * databases_undo(). A key is kept only once for each version. This version must be above those of all keys. */
    uint64_t version;

    bool may_stay; /* the caller may end with databases_accept_journal(), and never goes back only a part of the way */

    /* The keyspaces write the rest. */
    struct mailraft_buffer removals; /* with may_stay: a row of struct removal, which count if the changes stay */
    struct former *newest;           /* a list of what was kept; NULL: nothing */
    size_t bytes;                    /* memory of this list */
    uint64_t changes;                /* grows with every change */
    bool met_expired;                /* a key counted as absent, although no entry has removed it yet */
    struct versions versions;        /* these two: as they were when the journal was opened */
    struct moment moment;
};

/* Closes a journal, and lets its changes stay. Its version must be the index of the present entry. */
void databases_accept_journal(struct databases *databases);

/* Opens a journal, which is borrowed until it is closed. Meanwhile keys expire by time_us. */
void databases_open_journal(struct databases *databases, struct journal *journal, int64_t time_us);
/* Lets the trial hash with this secret, because there is none yet. Call it before the first change. */
void databases_lend_secret(struct databases *databases, const uint8_t secret[KEYSPACE_SECRET_BYTES]);
void databases_undo(struct databases *databases, const struct former *newest); /* until this is the newest again */
/* Frees the keys of at least this version that were kept after `newest`. Afterwards the caller can only go back to a
 * point before that version. */
void databases_merge(struct databases *databases, const struct former *newest, uint64_t version);
void databases_close_journal(struct databases *databases); /* undoes all changes */

#endif
