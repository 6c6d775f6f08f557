#include "redis/queue/throttle.h"

#include "base/clock.h"
#include "redis/queue/queue.h"
#include "store/call.h"
#include "store/request.h"

#define PATIENCE_SHARE 6    /* of the timeouts; 100 ms by default */
#define LOOK_US        1000 /* no letter says that this node has applied an eviction */
#define SLACK_SHARE    4    /* of the room above a limit, because the other nodes send writes, too */
#define COPIES         4    /* of a write in flight; they lower the growth limit before it is applied */
#define KEY_BYTES      100  /* about what a new key takes beside its name and its value */

const struct memory_view *throttle_memory(struct sessions *sessions)
{
    if (sessions->settings.store != NULL)
        memory_follow(store_figures(sessions->settings.store)->memory, &sessions->memory);
    return &sessions->memory;
}

uint64_t throttle_capacity(const struct sessions *sessions)
{
    const struct store *store = sessions->settings.store;
    uint64_t configured = sessions->status.memory_bytes_max;
    return store != NULL ? memory_capacity(store_figures(store)->memory, configured) : configured;
}

/* Finds the pool that a request may grow. Returns false if there is none, or if that pool does not evict. */
static bool find_pool(const struct exchange *exchange, const struct maxmemory *settings, size_t *pool)
{
    struct store_contents contents;
    if (!maxmemory_evicts(settings) ||
        !store_contents_read(&contents, exchange->bytes.bytes, exchange->bytes.size, false))
        return false;
    *pool = pool_of(settings, contents.growing_database);
    return pool_policy(settings, *pool) != POLICY_NOEVICTION &&
           (contents.grows || contents.script == STORE_EVAL || contents.script == STORE_EVALSHA ||
            contents.script == STORE_FCALL);
}

/* Returns how many bytes the growth limit allows in flight; negative if evictions lag. Near that limit, lowers *slack
 * to the limit's own. */
static int64_t growth_room(const struct pools *pools, uint64_t *slack)
{
    if (pools->growth_limit == 0)
        return INT64_MAX;
    int64_t room = (int64_t)pools->growth_limit;
    for (size_t i = 0; i < POOL_COUNT; i++)
        room -= (int64_t)pools->list[i].bytes;
    uint64_t growth_slack = pools_growth_slack(pools->growth_limit) / SLACK_SHARE;
    room = room > 0 ? room / COPIES : room;
    if (room < (int64_t)*slack && growth_slack < *slack)
        *slack = growth_slack;
    return room + (int64_t)growth_slack;
}

/* The size of the next request does not count. Otherwise small requests could keep a large one waiting for ever. */
static bool has_room(struct sessions *sessions, size_t number)
{
    const struct memory_view *memory = &sessions->memory;
    const struct pool *pool = &memory->pools.list[number];
    struct throttle *throttle = &sessions->throttles[number];
    uint64_t limit = pool_limit(&memory->pools, &memory->settings, throttle_capacity(sessions), number);
    uint64_t most = store_with_reserve(limit), slack = (most - limit) / SLACK_SHARE, ceiling = limit + slack;
    int64_t room = growth_room(&memory->pools, &slack);
    if (pool->bytes <= ceiling && room >= 0) {
        throttle->full_us = 0;
        return pool->bytes + throttle->flight_bytes <= ceiling && throttle->flight_bytes <= (uint64_t)room;
    }
    if (throttle->full_us == 0)
        throttle->full_us = clock_now_us();
    int64_t patience_us =
        clock_earlier(sessions->settings.leader_timeout_us, sessions->settings.client_timeout_us) / PATIENCE_SHARE;
    bool is_in_vain =
        pool->bytes > most || pool->evictable_bytes == 0 || clock_now_us() - throttle->full_us >= patience_us;
    return is_in_vain && throttle->flight_bytes <= slack;
}

static bool awaits_disk(const struct exchange *exchange)
{
    return exchange->session->sessions->status.holds_writes && exchange->needs == NEEDS_COMMAND && !exchange->is_once;
}

enum hold throttle_admit(struct exchange *exchange)
{
    struct sessions *sessions = exchange->session->sessions;
    if (awaits_disk(exchange)) {
        usage_set_throttled(exchange->session, true);
        return HOLD_DISK;
    }
    if (exchange->needs != NEEDS_COMMAND || !find_pool(exchange, &throttle_memory(sessions)->settings, &exchange->pool))
        return HOLD_NONE;
    struct throttle *throttle = &sessions->throttles[exchange->pool];
    if (throttle->holds || !has_room(sessions, exchange->pool)) {
        throttle->holds = true;
        sessions->throttle_us = clock_now_us() + LOOK_US;
        usage_set_throttled(exchange->session, true);
        return HOLD_EVICTION;
    }
    exchange->growth_bytes = exchange->bytes.size + KEY_BYTES;
    throttle->flight_bytes += exchange->growth_bytes;
    return HOLD_NONE;
}

void throttle_land(struct exchange *exchange)
{
    exchange->session->sessions->throttles[exchange->pool].flight_bytes -= exchange->growth_bytes;
    exchange->growth_bytes = 0;
}

enum hold throttle_hold(const struct exchange *exchange)
{
    const struct session *session = exchange->session;
    if (awaits_disk(exchange))
        return HOLD_DISK;
    return session->usage.is_throttled && session->sessions->throttles[exchange->pool].holds ? HOLD_EVICTION
                                                                                             : HOLD_NONE;
}

/* Opens the throttles whose pools have room. Returns whether there are any. */
static bool open_throttles(struct sessions *sessions)
{
    const struct maxmemory *settings = &throttle_memory(sessions)->settings;
    bool has_opened = false;
    sessions->throttle_us = 0;
    for (size_t i = 0; i < POOL_COUNT; i++) {
        struct throttle *throttle = &sessions->throttles[i];
        if (!throttle->holds)
            continue;
        throttle->holds =
            pool_of(settings, i) == i && pool_policy(settings, i) != POLICY_NOEVICTION && !has_room(sessions, i);
        has_opened |= !throttle->holds;
        if (throttle->holds)
            sessions->throttle_us = clock_now_us() + LOOK_US;
    }
    return has_opened;
}

/* A session that has sent something goes to the end of the line. So it may come again, but then finds no room. */
void throttle_go_on(struct sessions *sessions)
{
    if (sessions->throttle_us == 0 || !open_throttles(sessions))
        return;
    struct session *session = TAILQ_FIRST(&sessions->holding), *next;
    for (; session != NULL; session = next) {
        next = TAILQ_NEXT(session, in_holding);
        uint64_t first = session->queue.unsent->number;
        queue_send(session);
        if (session->queue.unsent != NULL && session->queue.unsent->number != first) {
            TAILQ_REMOVE(&sessions->holding, session, in_holding);
            TAILQ_INSERT_TAIL(&sessions->holding, session, in_holding);
        }
    }
}

int64_t throttle_due_us(const struct sessions *sessions)
{
    return sessions->throttle_us != 0 ? sessions->throttle_us : CLOCK_NEVER;
}
