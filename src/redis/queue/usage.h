/* usage.h - counts the memory that requests and their answers take. No other file writes these sums.
 *
 * Levels:    an exchange counts in its session's sums, by its kind. A session counts in the node's sums, by its state.
 *            There, each byte is in exactly one of `active`, `choked`, `asleep` and `throttled`.
 * Limit:     no client is read from while usage_limited() is at flight_bytes_max. Choked sessions and sleeping commands
 *            do not count for that, because they would keep all other clients out. They have limits of their own.
 *            Throttled sessions count only with what exceeds flight_bytes_max.
 * Threads:   the clients' thread. */
#ifndef REDIS_USAGE_H
#define REDIS_USAGE_H

#include <stddef.h>

struct exchange;
struct flight;
struct session;
struct sessions;

/* The contents of an exchange. */
enum usage_kind {
    USAGE_REQUEST,
    USAGE_ASLEEP,  /* a blocking command that sleeps */
    USAGE_ANSWER,  /* an answer that waits for earlier ones */
    USAGE_MESSAGE, /* a message for a subscriber, which had no request */
    USAGE_KIND_COUNT
};

struct session_usage { /* in bytes */
    size_t total;      /* of all its exchanges */
    size_t by_kind[USAGE_KIND_COUNT];
    size_t cache;      /* the part of the total that writes to caches */
    size_t gathered;   /* beside the total: its transactions that were not sent yet, and its watched keys */
    bool is_throttled; /* a throttle holds its first unsent request */
};

struct usage {        /* of all sessions, in bytes */
    size_t choked;    /* of the sessions whose clients do not read */
    size_t asleep;    /* the sleeping commands of the other sessions */
    size_t throttled; /* the other exchanges of throttled sessions */
    size_t active;    /* all other exchanges, and the flights that have none any more */

    size_t cache;    /* the part of these that writes to caches, without choked sessions */
    size_t messages; /* the part that is messages */
    size_t gathered; /* transactions and watched keys, which are in none of the sums above */
};

void usage_recount(struct exchange *exchange); /* after its buffers have changed */
void usage_remove(struct exchange *exchange);
void usage_set_kind(struct exchange *exchange, enum usage_kind kind);

void usage_set_choked(struct session *session, bool is_choked); /* sets session->choked */
void usage_set_throttled(struct session *session, bool is_throttled);
void usage_add_gathered(struct session *session, size_t bytes);
void usage_remove_gathered(struct session *session, size_t bytes);

/* A request whose exchange has gone on without the reply still counts, until that comes. */
void usage_add_flight(struct sessions *sessions, const struct flight *flight);
void usage_remove_flight(struct sessions *sessions, const struct flight *flight);

size_t usage_total(const struct sessions *sessions);   /* of all exchanges and flights */
size_t usage_limited(const struct sessions *sessions); /* the part that counts against flight_bytes_max */

#endif
