/* news.h - the store's reports to the sessions of its own node while it applies entries (mailraft/machine.h).
 *
 * Every node applies the same entries, so all nodes get the same news in the same order. News are not part of the
 * state: a node that loads a snapshot misses some.
 *
 * Size:      no report is ever left out. A message is as large as its part of the entry, and a notification names a key
 *            that the entry names or removes. The applier waits while its news are unhandled.
 * Format:    a row of reports, which never leaves the process. Each has its kind (u8), the sizes of its two texts
 *            (u32), and these texts. */
#ifndef STORE_NEWS_H
#define STORE_NEWS_H

#include "mailraft/buffer.h"
#include "resp/text.h"

enum report_kind {
    REPORT_MESSAGE,       /* subject: the channel; body: the message */
    REPORT_SHARD_MESSAGE, /* likewise, from SPUBLISH */
    REPORT_SUBSCRIBED,    /* a node's subscriptions count from here on (channels.h) */
    REPORT_GAP,           /* a snapshot has skipped reports; never in a row */
    REPORT_USERS,         /* body: a bulletin with changed users (user_bulletin.h); empty: see known_users.h */
    REPORT_WAKE,          /* subject: the id of a waiter that should ask again (waiters.h) */
    REPORT_MEMORY,        /* the settings of the memory have changed, or this leader has to evict */

    /* Only after store_report_changes(). body: the number of the database (u8), an enum key_event (u8), and the index
     * of the entry (u64). That is 0 unless one client's command has made the change by itself. */
    REPORT_CHANGED, /* subject: the name of a key */
    REPORT_FLUSHED  /* subject: how many keys the database had (u64) */
};

#define CHANGE_INDEX_AT 2

struct report {
    enum report_kind kind;
    struct text subject, body;
};

/* The classes of keyspace notifications, with their letters in notify-keyspace-events. */
enum event_class {
    EVENT_GENERIC = 'g',
    EVENT_STRING = '$',
    EVENT_LIST = 'l',
    EVENT_SET = 's',
    EVENT_HASH = 'h',
    EVENT_ZSET = 'z',
    EVENT_STREAM = 't',
    EVENT_EXPIRED = 'x',
    EVENT_EVICTED = 'e',
    EVENT_NEW = 'n'
};

struct news {
    struct mailraft_buffer *out; /* NULL: nobody listens, or no entry is being applied */
    char events[24];             /* the letters of notify-keyspace-events, with A spelled out */
    bool has_changes;            /* the present entry's changes are reported */
    uint64_t command_index;      /* of the entry, while its command runs outside of a trial; otherwise 0 */
    uint64_t matched;            /* channels.c: how far this node has used up its steps for counting receivers */
};

/* Both do nothing if `news` is NULL. */
void news_put(const struct news *news, struct report report);
void news_put_event(const struct news *news, enum event_class class, const char *event, size_t database,
                    struct text key);

/* Takes the first report from a row. Returns false if there is none. */
bool news_take(struct text *row, struct report *report);

#endif
