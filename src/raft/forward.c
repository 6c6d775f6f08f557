#include "raft/forward.h"

#include "base/buffer.h"
#include "base/clock.h"
#include "raft/changes.h"
#include "raft/proposals.h"
#include "raft/reads.h"
#include "raft/route.h"

/* Throws away the bytes of an answer. Freeing many can take 100 ms, so the clients' thread has to do it. For this, it
 * gets them as a reply to nobody. */
static void discard(const struct server *server, struct mailraft_buffer *bytes)
{
    const struct proposer nobody = {.pile = server->settings.watcher};
    if (bytes->size >= REQUESTS_LARGE_BYTES)
        applier_reply(&nobody, OUTCOME_UNCERTAIN, 0, NO_ONE, bytes);
    buffer_fini(bytes);
}

/* ---- Requests that wait for an answer ---- */

/* Answers the proposer of a waiting request, and forgets the request. Takes the bytes of the answer; NULL: none. */
static void settle(struct server *server, uint64_t number, enum outcome outcome, raft_index index, raft_id leader_id,
                   struct mailraft_buffer *answer)
{
    const struct forwarded *forwarded = slots_find(&server->forwarded, number);
    applier_reply(&forwarded->proposer, outcome, index, leader_id, answer);
    server->forwarded_bytes -= forwarded->bytes;
    slots_remove(&server->forwarded, number);
}

/* Answers a proposer although the leader has not answered. */
static void give_up(struct server *server, uint64_t number)
{
    const struct forwarded *forwarded = slots_find(&server->forwarded, number);
    settle(server, number, forwarded->is_command ? OUTCOME_UNCERTAIN : OUTCOME_NOT_EXECUTED, 0, NO_ONE, NULL);
}

/* ---- Asking ---- */

/* Sends the gathered requests. large: the bytes of the last one if it is large; otherwise empty. */
static void send_requests(struct server *server, struct mailraft_buffer *large)
{
    const struct route *route = &server->forwarding_route;
    struct message message = {.type_of_message = FORWARD, .curr_term = route->term};
    server_forward(server, route->leader_id, &message, &server->forwarding, large);
}

static void flush_requests(struct server *server)
{
    if (server->forwarding.size > 0)
        send_requests(server, &(struct mailraft_buffer){.bytes = NULL});
}

void forward_ask(struct server *server, enum request_kind kind)
{
    struct letter *letter = server->letter;
    const struct route *route = &server->route;
    bool is_large = letter->request.size >= REQUESTS_LARGE_BYTES;
    if (letter->request.size > server->settings.entry_bytes_max - ENTRY_HEAD_BYTES) {
        applier_reply(&letter->proposer, OUTCOME_TOO_LARGE, 0, NO_ONE, NULL); /* the leader would drop the message */
        return;
    }
    if (!route_is_same(route, &server->forwarding_route))
        flush_requests(server);
    struct forwarded forwarded = {.is_command = kind == REQUEST_COMMAND,
                                  .proposer = letter->proposer,
                                  .bytes = REQUEST_HEAD_BYTES + letter->request.size,
                                  .route = *route};
    server->forwarded_bytes += forwarded.bytes;
    requests_put(&server->forwarding, &(struct request){.kind = kind,
                                                        .number = slots_add(&server->forwarded, &forwarded),
                                                        .index = letter->index,
                                                        .bytes = letter->request.bytes,
                                                        .size = is_large ? 0 : letter->request.size});
    server->forwarding_route = *route;
    if (is_large)
        send_requests(server, &letter->request);
}

static bool is_of_this_route(const struct server *server, const struct forwarded *forwarded)
{
    const struct message *message = server->message;
    return message->server_id == forwarded->route.leader_id &&
           server->letter->link.incarnation == forwarded->route.incarnation &&
           message->request_incarnation == mailbox_incarnation(server->mailbox) &&
           message->request_connection == forwarded->route.reached;
}

/* Takes one reply from the leader. large: the bytes of the answer if it is large; otherwise empty. */
static void take_reply(struct server *server, const struct reply *reply, struct mailraft_buffer *large)
{
    struct forwarded *forwarded = slots_find(&server->forwarded, reply->number);
    if (forwarded == NULL || !is_of_this_route(server, forwarded)) {
        discard(server, large);
        return;
    }
    mailraft_buffer_put(large, reply->bytes, reply->size);
    forwarded->proposer.stopwatch.laps = reply->laps;
    /* A leader that refuses a request of our present term takes none from us. One that was meant for an earlier term
     * says nothing about the present route. */
    if (reply->outcome == OUTCOME_NOT_EXECUTED && reply->index == 0 &&
        server->message->server_id == server->leader_id && server->message->curr_term == server->current_term &&
        forwarded->route.term == server->current_term)
        route_refused(server);
    settle(server, reply->number, reply->outcome, reply->index, reply->leader_id, large);
}

void forward_answered(struct server *server)
{
    struct letter *letter = server->letter;
    struct reply reply;
    size_t at = 0;
    while (replies_next(&letter->body, &at, &reply)) {
        struct mailraft_buffer none = {.bytes = NULL};
        take_reply(server, &reply, at == letter->body.size ? &letter->large : &none);
    }
}

/* Returns whether the member is still the same process, with the same connections, as when the route was found. */
static bool is_unbroken(const struct route *route, const struct peer *peer)
{
    uint64_t connection = peer->connected[CHANNEL_CLIENTS] ? peer->connection[CHANNEL_CLIENTS] : 0;
    return route->incarnation == peer->incarnation && route->reached == peer->reached[CHANNEL_CLIENTS] &&
           route->connection == connection;
}

/* Refuses the requests that have not left yet, because their route is gone. */
static void refuse_gathered(struct server *server)
{
    struct request request;
    size_t at = 0;
    while (requests_next(&server->forwarding, &at, &request))
        settle(server, request.number, OUTCOME_NOT_EXECUTED, 0, NO_ONE, NULL);
    buffer_clear(&server->forwarding);
}

void forward_check(struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    if (server->forwarding_route.leader_id == peer->id && !is_unbroken(&server->forwarding_route, peer))
        refuse_gathered(server);
    const struct forwarded *forwarded;
    for (uint64_t number = 0; (forwarded = slots_next(&server->forwarded, &number)) != NULL;)
        if (forwarded->route.leader_id == peer->id && !is_unbroken(&forwarded->route, peer))
            give_up(server, number);
}

/* Gives up the requests of earlier terms: only the queries, or all. */
static void give_up_earlier(struct server *server, bool commands_too)
{
    const struct forwarded *forwarded;
    for (uint64_t number = 0; (forwarded = slots_next(&server->forwarded, &number)) != NULL;)
        if (forwarded->route.term != server->route.term && (commands_too || !forwarded->is_command))
            give_up(server, number);
}

void forward_leave_behind(struct server *server)
{
    if (server->forwarded_bytes == 0)
        return;
    refuse_gathered(server);
    give_up_earlier(server, false);
    server->forwarded_due_us = server->now_us + server->settings.election_timeout_max_us;
}

void forward_expire(struct server *server)
{
    if (server->now_us < server->forwarded_due_us)
        return;
    server->forwarded_due_us = CLOCK_NEVER;
    give_up_earlier(server, true);
}

/* ---- Answering ---- */

/* Returns whether too much waits for a member already. Only earlier answers count, so an answer of any size can
 * leave. */
static bool is_stuffed(const struct server *server, const struct peer *peer)
{
    return peer->answers_bytes + mailbox_waiting_bytes(server->mailbox, peer->id, CHANNEL_CLIENTS) >
           FORWARD_WAITING_MAX;
}

/* Takes one request from a member. stuffed: the answer to a query could not leave. Then the member has to ask again
 * later, and the applier does not see the query. */
static void take_request(struct server *server, const struct request *request, const struct proposer *proposer,
                         bool stuffed)
{
    bool is_query = request->kind == REQUEST_QUERY || request->kind == REQUEST_QUERY_BEHIND;
    if (is_query && stuffed) {
        applier_reply(proposer, OUTCOME_UNCERTAIN, 0, NO_ONE, NULL);
        return;
    }
    switch (request->kind) {
    case REQUEST_COMMAND:
        proposals_take_forwarded(server, request->bytes, request->size, proposer);
        break;
    case REQUEST_QUERY:
    case REQUEST_QUERY_BEHIND:
        reads_take_forwarded(server, request->bytes, request->size, proposer, request->kind == REQUEST_QUERY_BEHIND);
        break;
    case REQUEST_ADMIN:
        changes_take(server, request->bytes, request->size, proposer);
        break;
    case REQUEST_REPLICAS:
        proposals_count(server, request->index, proposer);
        break;
    }
}

/* Takes or refuses each request of the present FORWARD. */
static void take_all(struct server *server, bool refuse)
{
    const struct letter *letter = server->letter;
    struct proposer proposer = {.pile = server->pile, .link = letter->link};
    bool stuffed = is_stuffed(server, &server->peers[server_find(server, letter->link.peer)]);
    struct request request;
    size_t at = 0;
    while (requests_next(&letter->body, &at, &request)) {
        if (at == letter->body.size && letter->large.size > 0) {
            request.bytes = letter->large.bytes;
            request.size = letter->large.size;
        }
        proposer.number = request.number;
        if (refuse)
            route_refuse(server, &proposer);
        else
            take_request(server, &request, &proposer, stuffed);
    }
}

void forward_take(struct server *server)
{
    take_all(server, !route_may_lead_others(server));
}

void forward_refuse(struct server *server)
{
    take_all(server, true);
}

static bool is_present(const struct peer *peer, const struct link *link)
{
    return peer->incarnation == link->incarnation && peer->connected[CHANNEL_CLIENTS] &&
           peer->connection[CHANNEL_CLIENTS] == link->connection;
}

static void drop_answers(const struct server *server, struct peer *peer)
{
    struct letter *letter;
    while ((letter = letter_list_take(&peer->answers)) != NULL) {
        discard(server, &letter->reply.bytes);
        letter_free(letter);
    }
    peer->answers_bytes = 0;
}

/* Sends the gathered answers. A message ends with a large one, or when there is enough in it. */
static void send_answers(struct server *server, struct peer *peer)
{
    struct message message = {.type_of_message = FORWARDED,
                              .curr_term = server->current_term,
                              .request_incarnation = peer->answers_link.incarnation,
                              .request_connection = peer->answers_link.connection,
                              .request_channel = CHANNEL_CLIENTS};
    for (struct letter *letter; (letter = letter_list_take(&peer->answers)) != NULL; letter_free(letter)) {
        struct mailraft_buffer *bytes = &letter->reply.bytes, none = {.bytes = NULL};
        bool is_large = bytes->size >= REQUESTS_LARGE_BYTES;
        if (peer->hello.version_highest < VERSION_DIARIES)
            letter->reply.stopwatch.laps = (struct laps){{0}};
        replies_put(&server->answering, &(struct reply){.outcome = letter->reply.outcome,
                                                        .number = letter->number,
                                                        .index = letter->reply.index,
                                                        .leader_id = letter->reply.leader_id,
                                                        .laps = letter->reply.stopwatch.laps,
                                                        .bytes = bytes->bytes,
                                                        .size = is_large ? 0 : bytes->size});
        if (is_large || peer->answers.first == NULL || server->answering.size >= FORWARD_GATHER_BYTES)
            server_forward(server, peer->id, &message, &server->answering, is_large ? bytes : &none);
    }
    peer->answers_bytes = 0;
}

static void flush_answers(struct server *server, struct peer *peer)
{
    if (!is_present(peer, &peer->answers_link))
        drop_answers(server, peer);
    else if (peer->answers.first != NULL && peer->reached[CHANNEL_CLIENTS] != 0)
        send_answers(server, peer);
    /* Otherwise they are kept. The member may know of our connection before we do, and wait for answers over it. */
}

/* Returns whether our state machine gave this answer although our data is wrong (digest.h). */
static bool is_wrong(const struct server *server, enum outcome outcome)
{
    return server->parted && (outcome == OUTCOME_APPLIED || outcome == OUTCOME_READ);
}

void forward_reply(struct server *server)
{
    struct letter *letter = server->letter;
    const struct link *link = &letter->reply.link;
    int position = server_find(server, link->peer);
    if (position < 0 || !is_present(&server->peers[position], link)) {
        discard(server, &letter->reply.bytes); /* the member has told its client that the outcome is uncertain */
        return;
    }
    struct peer *peer = &server->peers[position];
    bool is_small = letter->reply.bytes.size <= FORWARD_SMALL_BYTES;
    if (is_wrong(server, letter->reply.outcome) || (!is_small && is_stuffed(server, peer))) {
        letter->reply.outcome = OUTCOME_UNCERTAIN; /* for a query, too: NOT_EXECUTED would say that we do not lead */
        discard(server, &letter->reply.bytes);
    }
    if (!is_present(peer, &peer->answers_link))
        drop_answers(server, peer); /* they were for an earlier connection */
    peer->answers_link = *link;
    peer->answers_bytes += REPLY_HEAD_BYTES + letter->reply.bytes.size;
    letter_give_credit(letter); /* the applier does not wait for other members */
    letter_list_add(&peer->answers, letter);
    server->letter = NULL;
    if (peer->answers_bytes >= FORWARD_GATHER_BYTES)
        flush_answers(server, peer);
}

/* ---- Both ---- */

bool forward_has_gathered(const struct server *server)
{
    for (int i = 0; i < server->peer_count; i++)
        if (server->peers[i].answers.first != NULL)
            return true;
    return server->forwarding.size > 0;
}

bool forward_is_full(const struct server *server)
{
    return server->forwarding.size >= FORWARD_GATHER_BYTES;
}

void forward_flush(struct server *server)
{
    flush_requests(server);
    for (int i = 0; i < server->peer_count; i++)
        flush_answers(server, &server->peers[i]);
}

void forward_fini(struct server *server)
{
    for (uint64_t number = 0; slots_next(&server->forwarded, &number) != NULL;)
        give_up(server, number);
    slots_fini(&server->forwarded);
    buffer_fini(&server->forwarding);
    buffer_fini(&server->answering);
    for (int i = 0; i < server->peer_count; i++)
        drop_answers(server, &server->peers[i]);
}
