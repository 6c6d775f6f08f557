#include "raft/requests/lease.h"

#include "raft/server.h"

#define DRIFT_PERCENT 10 /* by how much the leader's clock may be slower than a follower's */

/* ---- Our promise ---- */

/* The clock is read anew, because server->now_us may be older than the heartbeat. */
void lease_promise(struct server *server)
{
    if (server->configuration.lease_us == 0)
        return;
    int64_t until_us = clock_now_us() + server->configuration.lease_us;
    if (until_us > server->lease.promised_us)
        server->lease.promised_us = until_us;
}

/* No config allows a lease that is longer than its shortest election timeout. */
void lease_promise_longest(struct server *server)
{
    int64_t until_us = clock_now_us() + server->settings.election_timeout_min_us;
    if (until_us > server->lease.promised_us)
        server->lease.promised_us = until_us;
}

int64_t lease_promise_left_us(const struct server *server)
{
    return server->lease.promised_us > server->now_us ? server->lease.promised_us - server->now_us : 0;
}

/* ---- The leader's lease ---- */

void lease_begin_round(struct server *server)
{
    server->lease.round_boot_us[server->heartbeats.round % ROUNDS_KEPT] = clock_boot_us();
}

/* Until a follower has an entry of our term, its log may end with a CONFIG entry that ours does not have. */
static bool shares_configuration(const struct server *server, const struct message *answer)
{
    return answer->match_index >= server->configuration.index && answer->match_index >= server->term_begin_index;
}

void lease_answered(struct server *server)
{
    const struct message *answer = server->message;
    bool is_kept = answer->round > server->heartbeats.earlier_rounds && answer->round <= server->heartbeats.round &&
                   server->heartbeats.round - answer->round < ROUNDS_KEPT;
    if (!is_kept || !shares_configuration(server, answer))
        return;
    int64_t sent_us = server->lease.round_boot_us[answer->round % ROUNDS_KEPT];
    int64_t length_us = (int64_t)server->configuration.lease_us * (100 - DRIFT_PERCENT) / 100;
    server->peers[server_find(server, answer->server_id)].bound_us = sent_us + length_us;
}

void lease_drop(struct server *server)
{
    for (int i = 0; i < server->peer_count; i++)
        server->peers[i].bound_us = 0;
}

int64_t lease_until_us(const struct server *server)
{
    int64_t bound_us[PEERS_MAX];
    if (server->configuration.lease_us == 0 || server->role != LEADER || server->stop_phase != RUNNING)
        return 0;
    for (int i = 0; i < server->peer_count; i++)
        bound_us[i] = i == server->self ? CLOCK_NEVER : server->peers[i].bound_us;
    return quorum_reached(server, bound_us);
}

bool lease_holds(const struct server *server)
{
    return clock_boot_us() < lease_until_us(server);
}
