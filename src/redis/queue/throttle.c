#include "redis/queue/throttle.h"

#include "base/clock.h"
#include "redis/queue/queue.h"
#include "store/call.h"
#include "store/request.h"

#define PATIENCE_SHARE 6    /* of the timeouts; 100 ms by default */
#define LOOK_US        1000 /* no letter says that this node has applied an eviction */
#define KEY_BYTES      100  /* about what a new key takes beside its name and its value */

static bool may_grow(const struct exchange *exchange)
{
    struct store_contents contents;
    return store_contents_read(&contents, exchange->bytes.bytes, exchange->bytes.size, false) &&
           (contents.grows || contents.script == STORE_EVAL || contents.script == STORE_EVALSHA ||
            contents.script == STORE_FCALL);
}

/* The size of the next request does not count. Otherwise small requests could keep a large one waiting for ever. */
static bool has_room(struct sessions *sessions, const struct maxmemory *settings)
{
    struct throttle *throttle = &sessions->throttle;
    uint64_t limit = maxmemory_limit(settings, sessions->status.memory_bytes_max), most = store_with_reserve(limit);
    const struct store_figures *figures = store_figures(sessions->settings.store);
    uint64_t slack = (most - limit) / 4, bytes = figures->bytes;
    if (bytes <= limit + slack) {
        throttle->full_us = 0;
        return bytes + throttle->flight_bytes <= limit + slack;
    }
    if (throttle->full_us == 0)
        throttle->full_us = clock_now_us();
    int64_t patience_us =
        clock_earlier(sessions->settings.leader_timeout_us, sessions->settings.client_timeout_us) / PATIENCE_SHARE;
    bool is_in_vain =
        bytes > most || figures->evictable_bytes == 0 || clock_now_us() - throttle->full_us >= patience_us;
    return is_in_vain && throttle->flight_bytes <= slack;
}

bool throttle_admit(struct exchange *exchange)
{
    struct sessions *sessions = exchange->session->sessions;
    struct throttle *throttle = &sessions->throttle;
    if (exchange->needs != NEEDS_COMMAND || sessions->settings.store == NULL)
        return true;
    struct maxmemory settings = store_maxmemory(sessions->settings.store);
    if (!maxmemory_evicts(&settings) || !may_grow(exchange))
        return true;
    if (throttle->look_us == 0 && !has_room(sessions, &settings))
        throttle->look_us = clock_now_us() + LOOK_US;
    if (throttle->look_us != 0)
        return false;
    exchange->growth_bytes = exchange->bytes.size + KEY_BYTES;
    throttle->flight_bytes += exchange->growth_bytes;
    return true;
}

void throttle_land(struct exchange *exchange)
{
    exchange->session->sessions->throttle.flight_bytes -= exchange->growth_bytes;
    exchange->growth_bytes = 0;
}

void throttle_go_on(struct sessions *sessions)
{
    struct throttle *throttle = &sessions->throttle;
    if (throttle->look_us == 0)
        return;
    throttle->look_us = 0;
    struct maxmemory settings = store_maxmemory(sessions->settings.store);
    struct session *first;
    for (size_t left = sessions->count; left > 0 && (first = TAILQ_FIRST(&sessions->holding)) != NULL; left--) {
        if (throttle->look_us != 0 || (maxmemory_evicts(&settings) && !has_room(sessions, &settings))) {
            throttle->look_us = clock_now_us() + LOOK_US;
            return;
        }
        TAILQ_REMOVE(&sessions->holding, first, in_holding);
        TAILQ_INSERT_TAIL(&sessions->holding, first, in_holding);
        queue_send(first);
    }
}

int64_t throttle_due_us(const struct sessions *sessions)
{
    return sessions->throttle.look_us != 0 ? sessions->throttle.look_us : CLOCK_NEVER;
}
