#include "raft/settling.h"

#include "raft/server.h"

#define ASK_US 10000

/* ---- On the other members ---- */

void settling_begin(struct server *server)
{
    server->settling.began_us = server->now_us;
    server->settling.is_settled = false;
    route_tell(server);
}

void settling_ended(struct server *server)
{
    server->settling.is_settled |= server->letter->number == (uint64_t)server->settling.began_us;
}

void settling_take_request(struct server *server)
{
    const struct message *request = server->message;
    struct peer_settling *peer = &server->peers[server_find(server, request->server_id)].settling;
    peer->until_us = request->ends_quorum ? server->now_us + clock_earlier(request->time_us, DRAIN_US) : 0;
    if (request->ends_quorum && server->settling.began_us == 0 && server->settings.drains)
        settling_begin(server);
    bool is_settled = !departure_needs_drain(server) || (server->settling.is_settled && !server->departure.stops);
    server_answer(server, &(struct message){.type_of_message = RESPONSE_STOP,
                                            .curr_term = server->current_term,
                                            .stops = server->departure.stops,
                                            .is_settled = request->ends_quorum && is_settled});
}

int64_t settling_go_on(struct server *server)
{
    int64_t due_us = CLOCK_NEVER;
    if (server->settling.began_us == 0)
        return due_us;
    for (struct peer *peer = server->peers; peer < server->peers + server->peer_count; peer++) {
        if (peer->connected[CHANNEL_URGENT] && server->now_us < peer->settling.until_us)
            due_us = clock_earlier(due_us, peer->settling.until_us);
        else
            peer->settling.until_us = 0;
    }
    if (due_us == CLOCK_NEVER) {
        server->settling.began_us = 0;
        route_tell(server);
    }
    return due_us;
}

/* ---- On the voter that stops ---- */

void settling_take_response(struct server *server)
{
    struct peer_settling *peer = &server->peers[server_find(server, server->message->server_id)].settling;
    peer->has_responded = true;
    peer->stops = server->message->stops;
    peer->is_settled = server->message->is_settled;
}

static bool is_asked(const struct server *server, int position)
{
    return position != server->self && server->peers[position].place >= 0 && peers_is_alive(server, position);
}

/* is_patient: a voter that has not responded yet is expected to stay. */
static bool does_quorum_stay(const struct server *server, bool is_patient)
{
    peer_set staying = 0;
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer_settling *peer = &server->peers[i].settling;
        if (is_asked(server, i) && quorum_is_voter(server, i) && (peer->has_responded ? !peer->stops : is_patient))
            staying |= (peer_set)1 << i;
    }
    return quorum_has(server, staying);
}

static void ask_members(struct server *server, bool ends_quorum)
{
    struct message request = {.type_of_message = REQUEST_STOP,
                              .curr_term = server->current_term,
                              .ends_quorum = ends_quorum,
                              .time_us = server->departure.deadline_us - server->now_us};
    for (int i = 0; i < server->peer_count; i++)
        if (is_asked(server, i) && !server->waiting)
            server_send(server, server->peers[i].id, &request);
}

bool settling_delays_stop(struct server *server)
{
    int64_t deadline_us = server->departure.deadline_us;
    if (!server->settings.drains || server->format < FORMAT_LEVEL_12 || !quorum_is_voter(server, server->self) ||
        server->now_us >= deadline_us) {
        server->settling.ask_us = CLOCK_NEVER;
        return false;
    }
    bool is_patient = server->now_us < deadline_us - DRAIN_US + server->settings.election_timeout_min_us;
    bool ends_quorum = !does_quorum_stay(server, is_patient);
    if (server->now_us >= server->settling.ask_us) {
        server->settling.ask_us = server->now_us + ASK_US;
        ask_members(server, ends_quorum);
    }
    if (!ends_quorum)
        return !does_quorum_stay(server, false);
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer_settling *peer = &server->peers[i].settling;
        if (is_asked(server, i) && (peer->has_responded ? !peer->is_settled : is_patient))
            return true;
    }
    return false;
}
