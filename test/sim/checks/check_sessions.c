#include "sim/checks/check_sessions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "redis/queue/queue.h"
#include "redis/transactions/transaction.h"
#include "sim/world.h"

static void count_session(const struct session *session, struct usage *all)
{
    const struct session_usage *said = &session->usage;
    struct session_usage own = {.total = 0};
    const struct exchange *exchange;

    STAILQ_FOREACH (exchange, &session->queue.exchanges, in_queue) {
        size_t bytes = sizeof *exchange + exchange->bytes.size + exchange->words.size + exchange->claims.size +
                       exchange->tracked.reads.size + exchange->queued.size + exchange->context_bytes;

        if ((exchange->kind == USAGE_ASLEEP && exchange->needs != NEEDS_TIME) ||
            (exchange->kind == USAGE_ANSWER || exchange->kind == USAGE_MESSAGE) !=
                (exchange->state == EXCHANGE_ANSWERED))
            sim_fail("client %" PRIu64 " counts an exchange as the wrong kind", session->id);
        own.total += bytes;
        own.by_kind[exchange->kind] += bytes;
        own.cache += exchange->fills_cache ? bytes : 0;
    }
    size_t gathered = transaction_bytes(session); /* an EXEC in the queue may hold more */
    if (own.total != said->total || own.cache != said->cache ||
        memcmp(own.by_kind, said->by_kind, sizeof own.by_kind) != 0 || said->gathered < gathered ||
        (own.total == 0 && said->gathered != gathered))
        sim_fail("client %" PRIu64 " has miscounted its bytes", session->id);
    all->messages += own.by_kind[USAGE_MESSAGE];
    all->gathered += said->gathered;
    if (session->choked) {
        all->choked += own.total;
        return;
    }
    all->cache += own.cache;
    all->asleep += own.by_kind[USAGE_ASLEEP];
    *(said->is_throttled ? &all->throttled : &all->active) += own.total - own.by_kind[USAGE_ASLEEP];
}

/* A connection gains room without telling its session. So that hold may last until an earlier request is answered. */
static void check_hold(const struct session *session)
{
    const struct exchange *first = STAILQ_FIRST(&session->queue.exchanges), *held = first;

    while (held != NULL && held->state != EXCHANGE_HELD)
        held = STAILQ_NEXT(held, in_queue);
    if (held != session->queue.unsent || (held == NULL && session->usage.is_throttled))
        sim_fail("client %" PRIu64 " has lost track of its held requests", session->id);
    if (held == NULL || (session->queue.hold == HOLD_ANSWER_ROOM && held != first))
        return;
    if (queue_find_hold(session) == HOLD_NONE)
        sim_fail("client %" PRIu64 " holds a request without a reason; the last one was %s", session->id,
                 HOLD_NAMES[session->queue.hold]);
}

size_t check_sessions(const struct sessions *sessions)
{
    struct usage all = {.active = 0};
    const struct session *session;
    const struct flight *flight;
    size_t items = 0;

    TAILQ_FOREACH (session, &sessions->all, in_all) {
        count_session(session, &all);
        check_hold(session);
        items += 1 + session->queue.exchange_count;
    }
    for (uint64_t number = 0; (flight = slots_next(&sessions->flights, &number)) != NULL;) {
        all.active += flight->bytes;
        all.cache += flight->fills_cache ? flight->bytes : 0;
    }
    if (memcmp(&all, &sessions->usage, sizeof all) != 0)
        sim_fail("node %d has miscounted the bytes of its clients", sessions->settings.id);
    return items;
}

void check_sessions_print(const struct sessions *sessions)
{
    const struct session *session;

    TAILQ_FOREACH (session, &sessions->holding, in_holding)
        fprintf(stderr, "    node %d holds request %" PRIu64 " of client %" PRIu64 ": path=%s reason=%s\n",
                sessions->settings.id, session->queue.unsent->number, session->id,
                PATH_NAMES[path_choose(session->queue.unsent)], HOLD_NAMES[queue_find_hold(session)]);
}
