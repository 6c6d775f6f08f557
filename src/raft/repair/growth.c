#include "raft/repair/growth.h"

#include <sys/param.h>

#include "raft/server.h"

#define SHORT_SHARE 64      /* a member counts as short if the state can grow by less than this part */
#define CALM_US     5000000 /* a shortage often comes back, so its end is logged only after this time */
#define STEP_SHARE  16      /* this part of the margin is the least growth of the real memory that counts */

static bool is_guarded(const struct server *server)
{
    return server->settings.headroom != NULL && server->format >= FORMAT_SIZES && !server_loads(server);
}

static int64_t step_bytes(const struct server *server)
{
    return server->settings.headroom->margin_bytes / STEP_SHARE;
}

void growth_observe(struct server *server)
{
    if (!is_guarded(server))
        return;
    struct regrowth *regrowth = &server->regrowth;
    int64_t headroom = headroom_above(server->settings.headroom, WATERMARK_GROWTH), step = step_bytes(server);
    uint64_t size = server->machine.bytes;
    if (headroom >= step) {
        *regrowth = (struct regrowth){0};
        return;
    }
    raft_index last_index = raft_log_last_index(&server->raft_log);
    if (headroom >= 0)
        *regrowth = (struct regrowth){.bytes = regrowth->bytes, .stop_index = last_index};
    else if (regrowth->stop_index == 0 || (size < regrowth->bytes && headroom < regrowth->headroom - step))
        *regrowth = (struct regrowth){.stop_index = last_index};
    if (!regrowth->has_stopped)
        regrowth->bytes = MAX(regrowth->bytes, size);
    if (size >= regrowth->bytes)
        regrowth->headroom = MIN(regrowth->headroom, headroom);
    regrowth->has_stopped = server->applied_index >= regrowth->stop_index;
}

struct growth_limit growth_report(const struct server *server)
{
    if (!is_guarded(server))
        return (struct growth_limit){0};
    const struct headroom *headroom = server->settings.headroom;
    bool is_critical = headroom_is_below(headroom, WATERMARK_CRITICAL);
    int64_t size = (int64_t)server->machine.bytes, room = headroom_above(headroom, WATERMARK_GROWTH);
    int64_t deleted = (int64_t)server->regrowth.bytes - size;
    if (deleted > 0 && !is_critical)
        room = MAX(room, MIN(deleted, step_bytes(server)));
    return (struct growth_limit){(uint64_t)MAX(size + room, 1), is_critical};
}

bool growth_is_short(const struct server *server, uint64_t limit)
{
    return limit != 0 && limit <= server->machine.bytes + server->machine.bytes / SHORT_SHARE + 1;
}

void growth_begin(struct server *server)
{
    server->growth = (struct growth){0};
    for (int i = 0; i < server->peer_count; i++)
        server->peers[i].growth = (struct growth_limit){0};
}

void growth_answered(struct server *server)
{
    const struct message *answer = server->message;
    if (answer->entries_appended)
        server->peers[server_find(server, answer->server_id)].growth =
            (struct growth_limit){answer->growth_bytes, answer->is_memory_critical};
}

/* Returns the lowest report. It is critical if any is. *id: gets the member that has made it. */
static struct growth_limit lowest_report(const struct server *server, raft_id *id)
{
    struct growth_limit lowest = growth_report(server);
    *id = server->settings.id;
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        if (peer->growth.bytes == 0 || !server_has_follower(server, i) || !server_is_answered(server, i))
            continue;
        lowest.is_critical |= peer->growth.is_critical;
        if (lowest.bytes == 0 || peer->growth.bytes < lowest.bytes) {
            lowest.bytes = peer->growth.bytes;
            *id = peer->id;
        }
    }
    return lowest;
}

static void log_shortage(struct server *server, uint64_t limit, raft_id id)
{
    int64_t *short_us = &server->growth.short_us;
    if (growth_is_short(server, limit)) {
        if (*short_us == 0)
            log_warn(server->log, "The data cannot grow: a member is short of memory short=%d data_bytes=%zu", id,
                     server->machine.bytes);
        *short_us = server->now_us;
    } else if (*short_us != 0 && server->now_us - *short_us >= CALM_US) {
        log_info(server->log, "The data can grow again: all members have memory");
        *short_us = 0;
    }
}

/* Returns the lowest size that the state has had since the stop. The stop counts only from when all earlier entries are
 * applied. Otherwise their growth would use up the reserve above the limit. */
static uint64_t stop(struct server *server, uint64_t former_limit)
{
    struct growth *growth = &server->growth;
    if (growth->stop_index == 0) {
        growth->stop_index = raft_log_last_index(&server->raft_log);
        growth->has_stopped = false;
    }
    uint64_t limit = growth->has_stopped ? MIN(former_limit, server->machine.bytes) : server->machine.bytes;
    growth->has_stopped = server->applied_index >= growth->stop_index;
    return limit;
}

void growth_decide(struct server *server)
{
    struct headroom *headroom = server->settings.headroom;
    if (headroom == NULL)
        return;
    growth_observe(server);
    raft_id id;
    struct growth_limit limit = lowest_report(server, &id);
    log_shortage(server, limit.bytes, id);
    if (limit.bytes != 0 && limit.bytes < server->machine.bytes)
        limit.bytes = stop(server, headroom->growth.bytes);
    else
        server->growth.stop_index = 0;
    headroom->growth = limit;
}
