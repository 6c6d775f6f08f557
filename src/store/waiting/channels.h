/* channels.h - messages, the number of subscribers in the whole cluster, and the setting notify-keyspace-events.
 *
 * A message changes no data. It is logged, so that every node puts it into its news (news.h) in the same order.
 *
 * Counts:    each process with subscribers has a key in KEYSPACE_SUBSCRIPTIONS, which is a lease (leases.h). Its
 *            items are sorted. Their order is a kind, their name a channel or a pattern, and their value the number of
 *            subscribers (u64). A last item of the order SUBSCRIPTION_KIND_COUNT holds the newest serial number.
 * Patterns:  matching never refuses a PUBLISH, and is not work of its request, because other clients have brought the
 *            patterns. Their node disconnects a client whose patterns take too many steps (redis/waiting/allowance.h).
 *            Until then, the node that counts receivers protects itself: it leaves out patterns when it has used up its
 *            steps. That changes only an answer.
 * Format:    STORE_REGISTER changes and renews that key. Its first argument is a row of u64, with the fields below.
 *            Pairs of arguments follow: a name, and a row of its kind and its new count. The answer is 1, and the first
 *            argument becomes the subject of a REPORT_SUBSCRIBED. Or the answer is 0 and nothing happens, because the
 *            lease has ended, or a later registration has overtaken this one.
 *            From FEATURE_ANSWERS on, the serial number 0 only renews the key. So it may overtake other
 *            registrations. From FEATURE_QUIET on, a registration without pairs and without a ticket is not logged.
 *            STORE_GET_INDEX is a query with the id of a process. The answer is 'R' if that process has a key, or else
 *            'N', and then the index of the last entry (u64). */
#ifndef STORE_CHANNELS_H
#define STORE_CHANNELS_H

#include "data/keyspace.h"
#include "store/news.h"

/* The numbers of both enums are written to logs. */
enum subscription_kind { SUBSCRIPTION_CHANNEL, SUBSCRIPTION_PATTERN, SUBSCRIPTION_SHARD, SUBSCRIPTION_KIND_COUNT };

enum {
    REGISTER_PROCESS,
    REGISTER_SERIAL, /* grows with each request of the process */
    REGISTER_ANEW,   /* 1: earlier counts are void, so the key need not exist */
    REGISTER_TICKET, /* for the process itself; 0: it awaits no report */
    REGISTER_FIELD_COUNT
};

/* Returns the rank of the next pattern in a sorted tree that is worth matching. Skips patterns that begin with plain
 * bytes which the string does not begin with. pattern: the item at `rank`. */
size_t channels_next_pattern(const struct tree *patterns, size_t rank, struct item pattern, struct text string);

#define EVENTS_SETTING "notify-keyspace-events"

bool channels_are_events(struct text letters); /* returns whether notify-keyspace-events may have this value */

#define CHANNELS_NO_MISSES "mailraft never sends keymiss events; remove the class m"
bool channels_ask_for_misses(struct text letters);

/* Writes each class that the letters name into news->events: once, and in a fixed order. */
void channels_spell_out(struct text letters, struct news *news);

/* Copies the setting from the data to news->events. */
void channels_load_events(const struct databases *databases, struct news *news);

struct store_call;
void channels_follow_events(const struct store_call *call); /* does so after the call may have changed the setting */

/* Returns the letters as CONFIG GET shows them. They are written into shown->events. */
const char *channels_show_events(struct text value, struct news *shown);

#endif
