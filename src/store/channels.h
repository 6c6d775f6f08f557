/* channels.h - messages, the number of subscribers in the whole cluster, and the setting notify-keyspace-events.
 *
 * A message changes no data. It is logged, so that every node puts it into its news (news.h) in the same order.
 *
 * Counts:    each process with subscribers has a key in KEYSPACE_SUBSCRIPTIONS, which expires after STORE_LEASE_MS. Its
 *            items are sorted. Their order is a kind, their name a channel or a pattern, and their value the number of
 *            subscribers (u64). A last item of the order SUBSCRIPTION_KIND_COUNT holds the newest serial number.
 * Patterns:  each process limits the cost of its patterns, so a name of CHANNEL_DEPTH_MIN bytes is always matched in
 *            full. A longer name is searched only up to channels_depth(), both for the count and for the delivery. From
 *            FEATURE_ANSWERS on, PUBLISH refuses a name that some process would not search to its end.
 * Format:    STORE_REGISTER changes and renews that key. Its first argument is a row of u64, with the fields below.
 *            Pairs of arguments follow: a name, and a row of its kind and its new count. The answer is 1, and the first
 *            argument becomes the subject of a REPORT_SUBSCRIBED. Or the answer is 0 and nothing happens, because the
 *            key has expired, or a later registration has overtaken this one.
 *            From FEATURE_ANSWERS on, the serial number 0 only renews the key. So it may overtake other
 *            registrations. */
#ifndef STORE_CHANNELS_H
#define STORE_CHANNELS_H

#include "store/keyspace.h"
#include "store/news.h"

/* The numbers of both enums are written to logs. */
enum subscription_kind { SUBSCRIPTION_CHANNEL, SUBSCRIPTION_PATTERN, SUBSCRIPTION_SHARD, SUBSCRIPTION_KIND_COUNT };

enum {
    REGISTER_PROCESS,
    REGISTER_SERIAL, /* grows with each request of the process */
    REGISTER_ANEW,   /* 1: earlier counts are void, so the key need not exist */
    REGISTER_TICKET, /* only the process itself reads this */
    REGISTER_FIELD_COUNT
};

#define CHANNEL_COST_MAX  65536 /* of all patterns of a process together (glob_cost) */
#define CHANNEL_DEPTH_MIN (4 * 1024)

/* Returns how many bytes of a channel's name the patterns of a process may search, given their cost together. */
size_t channels_depth(size_t cost);

bool channels_are_events(struct text letters); /* returns whether notify-keyspace-events may have this value */

/* Copies the setting from the data to news->events. */
void channels_load_events(const struct databases *databases, struct news *news);

#endif
