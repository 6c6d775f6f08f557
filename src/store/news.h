/* news.h - the store's reports to the sessions of its own node while it applies entries (mailraft/machine.h).
 *
 * Every node applies the same entries, so all nodes get the same news in the same order. News are not part of the
 * state: a node that loads a snapshot misses some.
 *
 * Format:    a row of reports, which never leaves the process. Each is a struct report, followed by its two texts. */
#ifndef STORE_NEWS_H
#define STORE_NEWS_H

#include "mailraft/buffer.h"
#include "store/text.h"

#define NEWS_BYTES_MAX (128 * 1024 * 1024) /* a row that grows beyond this gets a REPORT_GAP */

enum report_kind {
    REPORT_MESSAGE,       /* subject: the channel; body: the message */
    REPORT_SHARD_MESSAGE, /* likewise, from SPUBLISH */
    REPORT_SUBSCRIBED,    /* a node's subscriptions count from here on (channels.h) */
    REPORT_GAP,           /* reports of the kinds above may be missing from here to the end of the row */
    REPORT_WAKE           /* subject: the id of a waiter that should ask again (waiters.h) */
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
    EVENT_NEW = 'n'
};

struct news {
    struct mailraft_buffer *out; /* NULL: nobody listens, or no entry is being applied */
    char events[24];             /* the letters of notify-keyspace-events, with A spelled out */
};

/* Both do nothing if `news` is NULL. */
void news_put(const struct news *news, struct report report);
void news_put_event(const struct news *news, enum event_class class, const char *event, size_t database,
                    struct text key);

/* Takes the first report from a row. Returns false if there is none. */
bool news_take(struct text *row, struct report *report);

#endif
