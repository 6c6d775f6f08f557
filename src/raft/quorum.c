#include "raft/quorum.h"

#include "raft/server.h"

struct data_id quorum_data_id(const struct server *server, int position)
{
    int place = server->peers[position].place;
    return place >= 0 ? server->configuration.data_ids[place] : (struct data_id){{0}};
}

const struct data_id *quorum_present_data_id(const struct server *server, int position)
{
    return position == server->self ? &server->data_id : &server->peers[position].hello.data_id;
}

bool quorum_is_voter(const struct server *server, int position)
{
    int place = server->peers[position].place;
    return place >= 0 && server->configuration.suffrages[place] == VOTER;
}

bool quorum_is_listed(const struct server *server, int position)
{
    struct data_id listed = quorum_data_id(server, position);
    return !data_id_is_none(&listed) && data_id_equal(&listed, quorum_present_data_id(server, position));
}

bool quorum_counts(const struct server *server, int position)
{
    return quorum_is_voter(server, position) &&
           (server->configuration.index == 0 || quorum_is_listed(server, position));
}

int quorum_voters(const struct server *server)
{
    int voters = 0;
    for (int i = 0; i < server->configuration.members.count; i++)
        voters += server->configuration.suffrages[i] == VOTER;
    return voters;
}

static int majority(int voters)
{
    return voters / 2 + 1;
}

bool quorum_has(const struct server *server, peer_set set)
{
    if (server->configuration.index == 0 && server->settings.birth == BIRTH_ALL)
        return __builtin_popcountll(set) == quorum_voters(server);
    return __builtin_popcountll(set) >= majority(quorum_voters(server));
}

bool quorum_has_with(const struct server *server, int position)
{
    peer_set own = (peer_set)quorum_counts(server, server->self) << server->self;
    return quorum_has(server, own | (peer_set)quorum_counts(server, position) << position);
}

bool quorum_may_rely_on(const struct server *server, int position, raft_index index)
{
    const struct peer *peer = &server->peers[position];
    return server_keeps_up(server, position) && peer->progress.match_index >= index && !peer->parted &&
           !peer->is_damaged && peer->room <= server->room.clients;
}

bool quorum_would_answer(const struct server *server, raft_id joining_id, raft_id leaving_id, raft_index index)
{
    int voters = joining_id != 0, answering = voters;
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        if (!quorum_is_voter(server, i) || peer->id == leaving_id)
            continue;
        voters++;
        answering += quorum_counts(server, i) && (i == server->self || quorum_may_rely_on(server, i, index));
    }
    return answering >= majority(voters);
}

/* There are at most 31 members, so comparing each value with all others is cheaper than sorting them. */
int64_t quorum_reached(const struct server *server, const int64_t *values)
{
    int64_t reached = QUORUM_NONE;
    int needed = majority(quorum_voters(server));
    for (int i = 0; i < server->peer_count; i++) {
        int at_least = 0;
        for (int j = 0; j < server->peer_count; j++)
            at_least += quorum_counts(server, j) && values[j] >= values[i];
        if (at_least >= needed && values[i] > reached)
            reached = values[i];
    }
    return reached;
}
