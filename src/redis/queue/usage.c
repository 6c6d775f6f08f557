#include "redis/queue/usage.h"

#include "redis/queue/session_state.h"

/* Sums are unsigned and wrap around, so adding a negated size subtracts it. */

/* Adds bytes of a session to the node's sums. cache_bytes: how many of them write to caches. */
static void add_to_node(const struct session *session, enum usage_kind kind, size_t bytes, size_t cache_bytes)
{
    struct usage *usage = &session->sessions->usage;
    size_t *sum = session->choked               ? &usage->choked
                  : kind == USAGE_ASLEEP        ? &usage->asleep
                  : session->usage.is_throttled ? &usage->throttled
                                                : &usage->active;
    *sum += bytes;
    usage->cache += session->choked ? 0 : cache_bytes;
    usage->messages += kind == USAGE_MESSAGE ? bytes : 0;
}

/* ---- Exchanges ---- */

static void count(struct exchange *exchange, size_t counted)
{
    struct session_usage *usage = &exchange->session->usage;
    size_t more = counted - exchange->counted, cache_more = exchange->fills_cache ? more : 0;
    exchange->counted = counted;
    usage->total += more;
    usage->by_kind[exchange->kind] += more;
    usage->cache += cache_more;
    add_to_node(exchange->session, exchange->kind, more, cache_more);
}

void usage_recount(struct exchange *exchange)
{
    count(exchange, sizeof *exchange + exchange->bytes.size + exchange->words.size + exchange->claims.size +
                        exchange->tracked.reads.size + exchange->queued.size + exchange->context_bytes);
}

void usage_remove(struct exchange *exchange)
{
    count(exchange, 0);
}

void usage_set_kind(struct exchange *exchange, enum usage_kind kind)
{
    usage_remove(exchange);
    exchange->kind = kind;
    usage_recount(exchange);
}

/* ---- Sessions ---- */

/* Changes a flag of a session, and moves its bytes to the sums that the new state asks for. */
static void set_flag(struct session *session, bool *flag, bool value)
{
    const struct session_usage *usage = &session->usage;
    if (*flag == value)
        return;
    size_t asleep = usage->by_kind[USAGE_ASLEEP], rest = usage->total - asleep;
    add_to_node(session, USAGE_ASLEEP, -asleep, 0);
    add_to_node(session, USAGE_REQUEST, -rest, -usage->cache);
    *flag = value;
    add_to_node(session, USAGE_ASLEEP, asleep, 0);
    add_to_node(session, USAGE_REQUEST, rest, usage->cache);
}

void usage_set_choked(struct session *session, bool is_choked)
{
    set_flag(session, &session->choked, is_choked);
}

void usage_set_throttled(struct session *session, bool is_throttled)
{
    set_flag(session, &session->usage.is_throttled, is_throttled);
}

void usage_add_gathered(struct session *session, size_t bytes)
{
    session->usage.gathered += bytes;
    session->sessions->usage.gathered += bytes;
}

void usage_remove_gathered(struct session *session, size_t bytes)
{
    usage_add_gathered(session, -bytes);
}

/* ---- The node ---- */

void usage_add_flight(struct sessions *sessions, const struct flight *flight)
{
    sessions->usage.active += flight->bytes;
    sessions->usage.cache += flight->fills_cache ? flight->bytes : 0;
}

void usage_remove_flight(struct sessions *sessions, const struct flight *flight)
{
    sessions->usage.active -= flight->bytes;
    sessions->usage.cache -= flight->fills_cache ? flight->bytes : 0;
}

size_t usage_total(const struct sessions *sessions)
{
    const struct usage *usage = &sessions->usage;
    return usage->active + usage->choked + usage->asleep + usage->throttled;
}

/* See Room in throttle.h. */
size_t usage_limited(const struct sessions *sessions)
{
    size_t throttled = sessions->usage.throttled, spared = sessions->settings.flight_bytes_max;
    return sessions->usage.active + (throttled > spared ? throttled - spared : 0);
}
