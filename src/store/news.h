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
    REPORT_WAKE,          /* subject: a waiter's id and sequence (waiters.h); body: empty, or a reader's answer */
    REPORT_MEMORY,        /* the settings of the memory have changed, or this leader has to evict or to tidy */

    /* Only after store_report_changes(): a deletion has kept an undelivered element from returning. subject: its key;
     * body: the index of the deletion and the database, as u64, and then the element. */
    REPORT_DISCARDED,

    /* Only after store_report_changes(). body: a struct change, whose first two bytes are its database and event. */
    REPORT_CHANGED, /* subject: the name of a key */
    REPORT_ABSENT,  /* only after store_report_absent(): a command wanted to delete an absent key. subject: its name */
    REPORT_MEANT,   /* likewise: a command has added or removed named elements of this key, perhaps in vain */
    REPORT_FLUSHED, /* a database has lost all its keys. subject: how many it had (u64) */
    REPORT_FLUSH,   /* FLUSHDB or FLUSHALL has run, even if it has found no key. subject: empty for FLUSHDB */
    REPORT_APPLIED  /* all reports up to the end of the change's entry have come */
};

/* A point in the log. Step n of an entry is its nth operation. Step 0 is before the first one. */
struct log_point {
    uint64_t index;
    uint32_t step;
};

#define STEP_END UINT32_MAX /* behind all operations of an entry, when waiters are served and keys are evicted */

bool log_point_is_before(struct log_point point, struct log_point other);

enum author {
    BY_STORE,   /* time, memory or a waiter */
    BY_COMMAND, /* the request of the entry */
    BY_TRIAL    /* the effects of a trial, which may be those of several clients */
};

struct change {
    uint8_t database, event; /* event: an enum key_event */
    enum author author;
    struct log_point point;
};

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
    struct mailraft_buffer *out;     /* NULL: nobody listens, or no entry is being applied */
    char events[24];                 /* the letters of notify-keyspace-events, with A spelled out */
    bool has_changes;                /* the present entry's changes are reported */
    bool has_absent;                 /* so are its deletions of absent keys */
    struct log_point point;          /* how far the entry has come ... */
    enum author author;              /* ... and what runs there */
    uint64_t matched;                /* channels.c: how far this node has used up its steps for counting receivers */
    const struct rdb_sink *restores; /* of store_show_restores(), or NULL */
};

/* These three do nothing if `news` is NULL. The first does something only if changes are reported. */
void news_put_change(const struct news *news, enum report_kind kind, size_t database, unsigned event,
                     struct text subject);
void news_put(const struct news *news, struct report report);
void news_put_event(const struct news *news, enum event_class class, const char *event, size_t database,
                    struct text key);

/* Takes the first report from a row. Returns false if there is none. */
bool news_take(struct text *row, struct report *report);
struct change news_change_of(const struct report *report);

#endif
