#include "raft/repair/doubt.h"

#include "base/bytes.h"
#include "raft/server.h"

static bool is_in_electorate(const struct server *server, int position)
{
    return quorum_is_voter(server, position) || server->peers[position].id == server->configuration.joining_id;
}

/* Returns a checksum of the electorate, which is never 0. */
static uint64_t electorate(const struct server *server)
{
    uint64_t sum = 1;
    for (int i = 0; i < server->peer_count; i++) {
        uint8_t id[sizeof(uint32_t)];
        bytes_put_u32(id, (uint32_t)server->peers[i].id);
        sum += is_in_electorate(server, i) ? 2 * bytes_checksum(id, sizeof id) : 0;
    }
    return sum;
}

void doubt_lower(struct server *server, struct entry_id bound)
{
    if (entry_id_is_behind(bound, server->healing.doubt.bound))
        server->healing.doubt.bound = bound;
}

/* Ends the round if all have responded, and returns whether they have. A log that lists no other member, although the
 * ballot does, has lost the entries that added them. */
static bool end_round(struct server *server)
{
    struct doubt *doubt = &server->healing.doubt;
    struct entry_id best = raft_log_end(&server->raft_log);
    if (server->healing.standing.has_others && server->configuration.members.count <= 1)
        return false;
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer_doubt *response = &server->peers[i].doubt;
        if (i == server->self || !is_in_electorate(server, i))
            continue;
        if (response->electorate != electorate(server))
            return false;
        if (entry_id_is_behind(best, response->owed))
            best = response->owed;
    }
    if (doubt->round++ > 0)
        doubt_lower(server, entry_id_is_behind(best, doubt->best) ? doubt->best : best);
    doubt->best = best;
    for (int i = 0; i < server->peer_count; i++)
        server->peers[i].doubt.electorate = 0;
    return true;
}

bool doubt_begin(struct server *server)
{
    struct healing *healing = &server->healing;
    if (healing->standing.format < FORMAT_MARKS || healing->standing.has_end_mark || server->current_term == 0)
        return false;
    if (end_round(server)) /* there is nobody to ask */
        return false;
    healing->doubt.bound = (struct entry_id){DEBT_UNBOUNDED, server->current_term};
    return true;
}

/* Asks again after all have responded, because a leader that crashes loses the entries that it has not synced. */
void doubt_ask(struct server *server)
{
    struct message request = {.type_of_message = REQUEST_LOG_END,
                              .curr_term = server->current_term,
                              .round = server->healing.doubt.round,
                              .request_incarnation = mailbox_incarnation(server->mailbox)};
    for (int i = 0; i < server->peer_count && server->healing.doubt.bound.index > 0; i++)
        if (i != server->self && is_in_electorate(server, i) &&
            message_type_is_known(REQUEST_LOG_END, server->peers[i].hello.version_highest))
            server_send(server, server->peers[i].id, &request);
}

void doubt_take_request(struct server *server)
{
    struct entry_id owed = recovery_owed(&server->raft_log.terms, &server->healing.standing);
    server_answer(server, &(struct message){.type_of_message = RESPONSE_LOG_END,
                                            .curr_term = server->current_term,
                                            .last_log_index = owed.index,
                                            .last_log_term = owed.term,
                                            .electorate = electorate(server),
                                            .round = server->message->round,
                                            .request_incarnation = server->message->request_incarnation});
}

/* A new data folder knows nothing of the entries that its member has acknowledged. */
void doubt_take_response(struct server *server)
{
    const struct message *response = server->message;
    int position = server_find(server, response->server_id);
    if (response->request_incarnation != mailbox_incarnation(server->mailbox) ||
        response->round != server->healing.doubt.round || !server_is_present(server) ||
        !quorum_is_listed(server, position))
        return;
    server->peers[position].doubt =
        (struct peer_doubt){{response->last_log_index, response->last_log_term}, response->electorate};
    if (end_round(server) && server->healing.doubt.round == 1)
        doubt_ask(server);
}
