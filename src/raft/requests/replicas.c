#include "raft/requests/replicas.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "raft/server.h"
#include "raft/standby.h"

/* How far the logs of the followers reach that count and answer. */
struct matches {
    int count;
    raft_index list[PEERS_MAX];
};

static struct matches matches_of(const struct server *server)
{
    struct matches matches = {.count = 0};
    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self && quorum_counts(server, i) && server_is_answered(server, i))
            matches.list[matches.count++] = server->peers[i].progress.match_index;
    return matches;
}

/* Returns false if the question has to wait. */
static bool answer(const struct replica_question *question, const struct matches *matches, int64_t now_us)
{
    raft_index count = 0;
    for (int i = 0; i < matches->count; i++)
        count += matches->list[i] >= question->index;
    if (count < question->least && now_us < question->until_us)
        return false;
    applier_reply(&question->proposer, OUTCOME_COUNTED, count, NO_ONE, NULL);
    return true;
}

void replicas_ask(struct server *server, raft_index index, const uint8_t *bytes, size_t size,
                  const struct proposer *proposer)
{
    struct replicas *replicas = &server->replicas;
    const struct matches matches = matches_of(server);
    const struct replica_question question = {.proposer = *proposer,
                                              .index = index,
                                              .least = size == sizeof(uint64_t) ? bytes_get_u64(bytes) : 0,
                                              .until_us = server->now_us + REPLICAS_HOLD_US};
    for (int i = 0; i < server->peer_count; i++)
        standby_exempt(server, i, STANDBY_WAIT_US);
    if (answer(&question, &matches, server->now_us))
        return;
    if (replicas->count == replicas->room) {
        replicas->room = 2 * replicas->room + 8;
        replicas->held = memory_resize(replicas->held, replicas->room * sizeof *replicas->held);
    }
    replicas->held[replicas->count++] = question;
}

static void answer_held(struct server *server, int64_t now_us)
{
    struct replicas *replicas = &server->replicas;
    if (replicas->count == 0)
        return;
    const struct matches matches = matches_of(server);
    size_t kept = 0;
    for (size_t i = 0; i < replicas->count; i++)
        if (!answer(&replicas->held[i], &matches, now_us))
            replicas->held[kept++] = replicas->held[i];
    replicas->count = kept;
}

void replicas_check(struct server *server)
{
    answer_held(server, server->now_us);
}

int64_t replicas_next_us(const struct server *server)
{
    return server->replicas.count > 0 ? server->replicas.held[0].until_us : CLOCK_NEVER;
}

void replicas_end(struct server *server)
{
    answer_held(server, CLOCK_NEVER);
    memory_free(server->replicas.held);
    server->replicas = (struct replicas){.held = NULL};
}
