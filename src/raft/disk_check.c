#include "raft/disk_check.h"

#include "raft/server.h"

static bool has(peer_set set, int position)
{
    return (set >> position & 1U) != 0;
}

void disk_check_ask(struct server *server, raft_term term, uint64_t round, int64_t limit_us)
{
    struct message request = {.type_of_message = REQUEST_DISK_CHECK,
                              .curr_term = server->current_term,
                              .prev_term = term,
                              .round = round,
                              .time_us = limit_us};
    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self && quorum_is_voter(server, i))
            server_send(server, server->peers[i].id, &request);
}

/* ---- Responses ---- */

static void respond(struct server *server, peer_set askers)
{
    const struct disk_check *check = &server->disk_check;
    struct entry_id end = raft_log_end(&server->raft_log), debt = healing_debt(server);
    if (entry_id_is_behind(end, debt)) /* a damaged voter also speaks for the log that it had */
        end = debt;
    struct message response = {.type_of_message = RESPONSE_DISK_CHECK,
                               .curr_term = server->current_term,
                               .prev_term = check->term,
                               .round = check->round,
                               .last_log_index = end.index,
                               .last_log_term = end.term,
                               .has_synced = has(check->synced, server->self),
                               .is_electable = check->is_electable,
                               .has_winner = check->has_winner};
    if (!response.has_synced && !response.has_winner)
        return;
    for (int i = 0; i < server->peer_count; i++)
        if (has(askers, i) && server->peers[i].id != 0)
            server_send(server, server->peers[i].id, &response);
}

/* Counts the votes that this node could get. Returns whether that has changed the response. */
static bool count_electors(struct server *server)
{
    struct disk_check *check = &server->disk_check;
    if (!has(check->synced, server->self) || !succession_may_stand(server, true) || server->departure.stops)
        return false;
    peer_set electors = 0, ahead = 0;
    for (int i = 0; i < server->peer_count; i++) {
        if (!has(check->synced, i) || !quorum_counts(server, i))
            continue;
        electors |= (peer_set)1 << i;
        if (i != server->self && entry_id_is_behind(raft_log_end(&server->raft_log), check->log_ends[i]))
            ahead |= (peer_set)1 << i;
    }
    bool is_electable = quorum_has(server, electors), wins = quorum_has(server, electors & ~ahead);
    bool has_changed = is_electable != check->is_electable || (wins && !check->has_winner);
    check->is_electable = is_electable;
    check->has_winner |= wins;
    return has_changed;
}

static bool is_of_this_check(const struct server *server)
{
    return server->message->prev_term == server->disk_check.term && server->message->round == server->disk_check.round;
}

void disk_check_take_response(struct server *server)
{
    const struct message *response = server->message;
    struct disk_check *check = &server->disk_check;
    int position = server_find(server, response->server_id);
    if (server->role == LEADER) {
        disk_stall_checked(server);
        return;
    }
    if (!is_of_this_check(server) || !server_is_present(server))
        return;
    bool carries_entries = server->peers[position].reached[CHANNEL_BULK] != 0 && !links_are_stuck(server, position);
    if (response->has_synced && carries_entries) {
        check->synced |= (peer_set)1 << position;
        check->log_ends[position] = (struct entry_id){response->last_log_index, response->last_log_term};
    }
    bool has_news = response->has_winner && !check->has_winner;
    check->has_winner |= has_news;
    if (count_electors(server) || has_news)
        respond(server, check->askers);
}

/* ---- Test syncs ---- */

void disk_check_note_sync(struct server *server, int64_t waited_us)
{
    if (waited_us >= server->settings.disk_stall_us / 2)
        server->test_sync.rest_until_us = server->now_us + server->settings.disk_stall_us / 2;
}

/* Returns whether this node could vote and save entries, provided that its test sync is fast. */
static bool may_pass(const struct server *server)
{
    bool is_overdue = server->unsaved_since_us != CLOCK_NEVER &&
                      server->now_us - server->unsaved_since_us > server->disk_check.limit_us;
    return !is_overdue && server->room.own != MAILRAFT_ROOM_LAST && !membership_is_outsider(server) &&
           healing_debt(server).index != DEBT_UNBOUNDED;
}

void disk_check_synced(struct server *server)
{
    struct disk_check *check = &server->disk_check;
    int64_t asked_us = server->test_sync.asked_us, waited_us = server->now_us - asked_us;
    server->test_sync.is_running = false;
    disk_check_note_sync(server, waited_us);
    if (asked_us < check->began_us || waited_us > check->limit_us || server->waiting || server->role == LEADER)
        return;
    check->synced |= (peer_set)1 << server->self;
    count_electors(server);
    respond(server, check->askers);
}

/* ---- Requests ---- */

static void begin(struct server *server)
{
    const struct message *request = server->message;
    struct test_sync *test = &server->test_sync;
    server->disk_check = (struct disk_check){
        .term = request->prev_term, .round = request->round, .began_us = server->now_us, .limit_us = request->time_us};
    disk_check_ask(server, request->prev_term, request->round, request->time_us);
    if (test->is_running || server->now_us < test->rest_until_us || !may_pass(server))
        return;
    test->is_running = true;
    test->asked_us = server->now_us;
    scribe_test_sync(server->scribe);
}

void disk_check_take_request(struct server *server)
{
    const struct message *request = server->message;
    struct disk_check *check = &server->disk_check;
    peer_set asker = (peer_set)1 << server_find(server, request->server_id);
    if (server->role == LEADER)
        return;
    if (request->prev_term > check->term || (request->prev_term == check->term && request->round > check->round))
        begin(server);
    if (!is_of_this_check(server))
        return;
    check->askers |= asker;
    respond(server, asker);
}
