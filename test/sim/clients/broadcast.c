#include "sim/clients/broadcast.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/queue/errand.h"
#include "sim/cable.h"
#include "sim/checks/messages.h"
#include "sim/checks/queues.h"
#include "store/feature.h"

#define SUBSCRIBERS  5
#define CLIENTS      8 /* the subscribers, and then the publishers */
#define REQUESTS_MAX 8 /* without a reply, for each client */
#define BATCH_MAX    3 /* requests that a client sends at once */
#define CALM_ROUNDS  6
#define WRITES_MAX   4096 /* of all subscribers */
#define OWN_KEY      "subscriber:%d"

#define SCRIPT "local function p(i) return redis.call('PUBLISH', ARGV[i], ARGV[i + 1]) end local n = {p(1), p(3)} "

enum verb {
    SUBSCRIBE,
    UNSUBSCRIBE,
    SWITCH,
    PING,
    RESET,
    READ,
    WRITE,
    BLOCK,
    PUBLISH,
    TRANSACT,
    EVALUATE,
    EVALUATE_AND_FAIL
};

struct asked {
    enum verb verb;
    int64_t sent_us;
    int topic, count_before; /* a subscriber's topic, and messages_count() when the request was sent */
    int chaser;              /* a message that follows a SUBSCRIBE at once; 0: none */
    int first, count;        /* the numbers of a publisher's messages */
    int queued;              /* replies to MULTI and its commands that have come */
    int value;               /* that WRITE writes; for READ, the newest one at that time; BLOCK: its timeout */
};

struct client {
    struct broadcast *broadcast;
    struct cable *cable; /* NULL: none */
    raft_id node;
    struct asked requests[REQUESTS_MAX]; /* without a reply, oldest first */
    int request_count;
    struct mailraft_buffer input;
    struct hearer hearer;
    bool has_failed;   /* a subscriber has got an error, so its node must disconnect it */
    bool leaves;       /* ... unless the node has not begun the request, because it lacks its users (inquiry.h) */
    int last_answered; /* a publisher's newest message that was answered */

    /* Only for subscribers. */
    bool is_talkative;
    bool is_resp3;                   /* by the replies so far */
    int resets;                      /* without a reply */
    int own_before[MESSAGES_TOPICS]; /* last_answered when the subscription was confirmed */
};

struct broadcast {
    uint64_t heard_bytes; /* by all clients */
    struct sim *sim;
    struct messages *messages;
    bool may_block;
    bool is_calm; /* there are no faults, and subscriptions do not change while a PUBLISH is under way */
    struct client list[CLIENTS];
    int last_value;                  /* each write has the next number as its value */
    bool is_settled[WRITES_MAX + 1]; /* a write is known to be executed, or to be refused */
    int written[SUBSCRIBERS];        /* the newest value of each key that is known to be executed; 0: none */
};

static int number_of(const struct client *client)
{
    return (int)(client - client->broadcast->list);
}

/* Returns the prefix of a topic's commands, as in "psubscribe". */
static const char *prefix_of(int topic)
{
    return topic < MESSAGES_CHANNELS ? "" : "p";
}

static int count_confirmed(const struct client *client)
{
    int count = 0;

    for (int i = 0; i < MESSAGES_TOPICS; i++)
        count += client->hearer.topics[i].is_confirmed;
    return count;
}

/* Returns whether a client may send only PING, RESET and changes of its subscriptions. */
static bool is_restricted(const struct client *client)
{
    return !client->is_resp3 && count_confirmed(client) > 0;
}

/* ---- Messages and confirmations ---- */

/* Judges a reply if it is a message. Returns false if it is none. */
static bool take_message(struct client *client, const char *reply)
{
    char pattern[16];
    int channel, number, topic = MESSAGES_CHANNELS;

    if (sscanf(reply + 1, "3 $7 message $6 " MESSAGES_CHANNEL " $%*d %d", &channel, &number) == 2)
        topic = channel;
    else if (sscanf(reply + 1, "4 $8 pmessage $%*d %15s $6 " MESSAGES_CHANNEL " $%*d %d", pattern, &channel, &number) ==
             3)
        while (topic < MESSAGES_TOPICS && strcmp(pattern, MESSAGES_TOPIC_NAMES[topic]) != 0)
            topic++;
    else
        return false;
    if (topic < 0 || topic >= MESSAGES_TOPICS)
        return false;
    sim_trace(the_sim, "subscriber %d hears message %d by %s", number_of(client), number, MESSAGES_TOPIC_NAMES[topic]);
    if (reply[0] != (client->is_resp3 ? '>' : '*'))
        sim_fail("a subscriber hears message %d in a protocol that it does not speak", number);
    if (number == client->own_before[topic])
        sim_fail("a subscriber hears message %d, which it has published before it subscribed", number);
    the_sim->tally.situations[SITUATION_BLOCKED_SUBSCRIBER] |=
        client->request_count > 0 && client->requests[0].verb == BLOCK;
    messages_heard(client->broadcast->messages, &client->hearer, topic, channel, number);
    return true;
}

/* Notes a confirmation. Returns false if the reply is not the one that Redis gives. */
static bool take_confirmation(struct client *client, const struct asked *request, const char *reply)
{
    struct hearing *topics = client->hearer.topics;
    const char *name = MESSAGES_TOPIC_NAMES[request->topic];
    char word[16], expected[80];

    if (request->verb == SUBSCRIBE) {
        if (!topics[request->topic].is_confirmed)
            client->own_before[request->topic] = client->last_answered;
        messages_subscribed(client->broadcast->messages, &client->hearer, request->topic, request->count_before,
                            request->chaser);
    } else {
        messages_unsubscribed(client->broadcast->messages, &client->hearer, request->topic, request->count_before);
    }
    snprintf(word, sizeof word, "%s%ssubscribe", prefix_of(request->topic), request->verb == SUBSCRIBE ? "" : "un");
    snprintf(expected, sizeof expected, "%c3\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n:%d\r\n", client->is_resp3 ? '>' : '*',
             strlen(word), word, strlen(name), name, count_confirmed(client));
    return cable_begins(reply, expected);
}

/* ---- Other answers to subscribers ---- */

static void take_reset(struct client *client, const struct asked *request)
{
    client->is_resp3 = false;
    client->resets--;
    for (int i = 0; i < MESSAGES_TOPICS; i++)
        messages_unsubscribed(client->broadcast->messages, &client->hearer, i, request->count_before);
}

/* A write with an unknown result may take effect at any time. */
static bool take_value(const struct client *client, const struct asked *request, const char *reply)
{
    const struct broadcast *broadcast = client->broadcast;
    int value = 0;

    if (strcmp(reply, client->is_resp3 ? "_\r\n" : "$-1\r\n") != 0 && sscanf(reply, "$%*d %d", &value) != 1)
        return false;
    if (value != broadcast->written[number_of(client)] &&
        (value < 1 || value > request->value || broadcast->is_settled[value]))
        sim_fail("a subscriber reads %d, but has written %d", value, broadcast->written[number_of(client)]);
    return true;
}

/* Notes a reply that is no error. Returns false if it is not the one that Redis gives. */
static bool take_talk(struct client *client, const struct asked *request, const char *reply)
{
    if (is_restricted(client) && request->verb != PING && request->verb != RESET)
        return false;
    switch (request->verb) {
    case SWITCH:
        client->is_resp3 = true;
        return reply[0] == '%';
    case PING:
        return strcmp(reply, is_restricted(client) ? "*2\r\n$4\r\npong\r\n$0\r\n\r\n" : "+PONG\r\n") == 0;
    case RESET:
        take_reset(client, request);
        return strcmp(reply, "+RESET\r\n") == 0;
    case BLOCK:
        return request->value > 0 && strcmp(reply, client->is_resp3 ? "_\r\n" : "*-1\r\n") == 0;
    case WRITE:
        client->broadcast->written[number_of(client)] = request->value;
        client->broadcast->is_settled[request->value] = true;
        return strcmp(reply, "+OK\r\n") == 0;
    default:
        return take_value(client, request, reply);
    }
}

/* ---- Answers to publishers ---- */

static void check_receivers(const struct broadcast *broadcast, int number, int receivers)
{
    int count = 0;

    for (int i = 0; i < SUBSCRIBERS; i++)
        count += messages_count_copies(broadcast->messages, &broadcast->list[i].hearer, number);
    if (receivers != count)
        sim_fail("without a fault, PUBLISH counts %d receivers of message %d instead of %d", receivers, number, count);
}

/* Notes that messages were published. Returns false if the reply does not hold a number for each. */
static bool take_receivers(struct client *client, const struct asked *request, const char *reply)
{
    int receivers[2];

    if (request->verb == EVALUATE_AND_FAIL ||
        (request->count == 1 ? sscanf(reply, ":%d", &receivers[0])
                             : sscanf(reply, "*2 :%d :%d", &receivers[0], &receivers[1])) != request->count)
        return false;
    for (int i = 0; i < request->count; i++) {
        messages_answered(client->broadcast->messages, request->first + i, client->last_answered);
        client->last_answered = request->first + i;
        if (client->broadcast->is_calm)
            check_receivers(client->broadcast, request->first + i, receivers[i]);
    }
    return true;
}

/* ---- Replies ---- */

/* Notes what an error says about a request. Returns false if there is no reason for the error. */
static bool take_error(struct client *client, const struct asked *request, const char *error)
{
    struct broadcast *broadcast = client->broadcast;
    bool is_uncertain = cable_begins(error, "-UNCERTAIN "), is_down = cable_begins(error, "-CLUSTERDOWN ");
    bool changes_subscriptions = request->verb <= UNSUBSCRIBE || request->verb == RESET;

    if (!changes_subscriptions || strstr(error, "this connection is closed") == NULL) /* that tells of no outcome */
        check_no_answer(client->node, request->sent_us, error + 1);
    if (changes_subscriptions) {
        client->has_failed = true;
        client->leaves = strstr(error, "does not know its users") != NULL;
        return is_down && !broadcast->is_calm;
    }
    for (int i = 0; i < request->count && !is_uncertain; i++)
        messages_refused(broadcast->messages, request->first + i);
    if (request->verb == WRITE)
        broadcast->is_settled[request->value] = !is_uncertain;
    if (cable_begins(error, "-ERR Can't execute "))
        return is_restricted(client) && request->verb != PING;
    if (cable_begins(error, "-MASTERDOWN ") || cable_begins(error, "-LOADING ")) /* outage.h, startup.h */
        return request->verb == PING && !broadcast->is_calm;
    if (cable_begins(error, "-OOM ")) /* messages need no memory */
        return (request->verb == WRITE || request->verb == BLOCK) && the_sim->memory_bytes_max != 0;
    if (cable_begins(error, "-UNDONE "))
        return request->verb == EVALUATE_AND_FAIL;
    return !broadcast->is_calm &&
           (is_uncertain || is_down || strstr(error, "MISCONF ") != NULL || strstr(error, "feature level") != NULL);
}

static void take_reply(struct client *client, const char *reply)
{
    struct asked request = client->requests[0];
    int size = (int)strcspn(reply, "\r");

    if (client->request_count == 0)
        sim_fail("a publisher or subscriber gets a reply without a request: %.*s", size, reply);
    if (request.verb == TRANSACT && request.queued < 3) {
        if (strcmp(reply, client->requests[0].queued++ == 0 ? "+OK\r\n" : "+QUEUED\r\n") != 0)
            sim_fail("a publisher or subscriber gets an answer that is not due to it: %.*s", size, reply);
        return;
    }
    memmove(client->requests, client->requests + 1, (size_t)--client->request_count * sizeof request);
    sim_trace(the_sim, "broadcast client %d is answered with %.*s", number_of(client), size, reply);
    bool is_valid = reply[0] == '-'               ? take_error(client, &request, reply)
                    : request.verb <= UNSUBSCRIBE ? take_confirmation(client, &request, reply)
                    : request.verb < PUBLISH      ? take_talk(client, &request, reply)
                                                  : take_receivers(client, &request, reply);

    if (!is_valid)
        sim_fail("a publisher or subscriber gets an answer that is not due to it: %.*s", size, reply);
}

/* Takes a message, or a reply to the oldest request. Returns its size, or 0 if it is not complete yet. */
static size_t take_next(struct client *client, char *text)
{
    size_t size = cable_replies_size(text, 1);
    char next = text[size];

    if (size == 0 || client->has_failed)
        return size;
    text[size] = '\0';
    if (!take_message(client, text))
        take_reply(client, text);
    text[size] = next;
    return size;
}

static void hang_up(struct client *client);

static void hear(void *context, const uint8_t *bytes, size_t size)
{
    struct client *client = context;
    struct mailraft_buffer *input = &client->input;
    size_t at = 0;

    client->broadcast->heard_bytes += size;
    mailraft_buffer_put(input, bytes, size);
    mailraft_buffer_put(input, "", 1);
    while ((size = take_next(client, (char *)input->bytes + at)) > 0)
        at += size;
    input->size -= at + 1;
    memmove(input->bytes, input->bytes + at, input->size);
    if (client->leaves)
        hang_up(client);
}

/* ---- Cables ---- */

static void lose(void *context)
{
    struct client *client = context;

    sim_trace(the_sim, "broadcast client %d has lost its connection", number_of(client));
    if (client->broadcast->is_calm)
        sim_fail("without a fault, node %d disconnects a publisher or subscriber", client->node);
    buffer_fini(&client->input);
    *client = (struct client){.broadcast = client->broadcast};
}

static const struct cable_calls CALLS = {hear, lose};

static void open_cable(struct client *client, raft_id node)
{
    client->node = node;
    client->is_talkative = number_of(client) < SUBSCRIBERS && sim_flip_coin();
    client->cable = cable_open(client->broadcast->sim, node, &CALLS, client);
    cable_keep_alive(client->cable);
}

static void hang_up(struct client *client)
{
    if (client->cable == NULL)
        return;
    cable_close(client->cable);
    lose(client);
}

/* ---- Requests ---- */

static bool has_applied_any(raft_id node)
{
    return sim_machine(the_sim, node)->ghost.applied_index > 0;
}

static struct asked put_change(struct client *client, enum verb verb, int topic, struct mailraft_buffer *out)
{
    buffer_print(out, "%s%ssubscribe %s\r\n", prefix_of(topic), verb == SUBSCRIBE ? "" : "un",
                 MESSAGES_TOPIC_NAMES[topic]);
    client->hearer.topics[topic].leaving += verb == UNSUBSCRIBE;
    return (struct asked){.verb = verb,
                          .sent_us = the_sim->now_us,
                          .topic = topic,
                          .count_before = messages_count(client->broadcast->messages)};
}

/* Puts the channel and the text of a request's next message. */
static void put_message(struct client *client, struct asked *request, const char *before, struct mailraft_buffer *out)
{
    int channel = (int)sim_draw(the_sim, 0, MESSAGES_CHANNELS);
    int number = messages_begin(client->broadcast->messages, channel);

    request->first = number - request->count++;
    buffer_print(out, "%s " MESSAGES_CHANNEL " %d", before, channel, number);
}

static struct asked put_publishing(struct client *client, enum verb verb, struct mailraft_buffer *out)
{
    static const char *const HEADS[] = {[PUBLISH] = "PUBLISH",
                                        [TRANSACT] = "MULTI\r\nPUBLISH",
                                        [EVALUATE] = ("EVAL \"" SCRIPT "return n\" 0"),
                                        [EVALUATE_AND_FAIL] =
                                            ("EVAL \"" SCRIPT "error{err = 'UNDONE on purpose', rollback = true}\" 0")};
    struct asked request = {.verb = verb, .sent_us = the_sim->now_us};

    put_message(client, &request, HEADS[verb], out);
    if (verb != PUBLISH)
        put_message(client, &request, verb == TRANSACT ? "\r\nPUBLISH" : "", out);
    buffer_print(out, "%s\r\n", verb == TRANSACT ? "\r\nEXEC" : "");
    return request;
}

static struct asked put_drawn_publishing(struct client *client, struct mailraft_buffer *out)
{
    static const enum verb VERBS[] = {PUBLISH,  PUBLISH,  PUBLISH,  PUBLISH,
                                      TRANSACT, EVALUATE, EVALUATE, EVALUATE_AND_FAIL};
    struct asked request = put_publishing(client, VERBS[sim_draw(the_sim, 0, sizeof VERBS / sizeof *VERBS)], out);
    struct asked *before = client->request_count > 0 ? &client->requests[client->request_count - 1] : NULL;

    if (before != NULL && before->verb == SUBSCRIBE && before->chaser == 0)
        before->chaser = request.first;
    return request;
}

/* While the clients are calm, subscribers do not publish, because the subscriptions of the others change meanwhile. */
static enum verb draw_talk(const struct client *client)
{
    static const enum verb VERBS[] = {PING, READ, READ, WRITE, WRITE, PUBLISH, PUBLISH, PUBLISH};

    if (sim_chance(the_sim, 0.06))
        return RESET;
    if (!client->is_resp3 || client->resets > 0)
        return count_confirmed(client) == 0 || sim_chance(the_sim, 0.2) ? SWITCH
               : sim_chance(the_sim, 0.8)                               ? PING
                                                                        : READ;
    if (client->broadcast->may_block && sim_chance(the_sim, 0.3))
        return BLOCK;
    enum verb verb = VERBS[sim_draw(the_sim, 0, sizeof VERBS / sizeof *VERBS)];
    bool is_possible =
        verb == WRITE ? client->broadcast->last_value < WRITES_MAX : verb != PUBLISH || !client->broadcast->is_calm;

    return is_possible ? verb : READ;
}

/* Nobody fills this list. The timeout ends with the call number 0, which queues.h passes over. */
static struct asked put_block(const struct client *client, struct mailraft_buffer *out)
{
    int timeout_ms = !client->broadcast->is_calm && sim_flip_coin() ? 0 : (int)sim_draw(the_sim, 1, 100);

    buffer_print(out, "BLPOP subscribers 0.%03d%0*d\r\n", timeout_ms, QUEUES_TAG_WIDTH, 0);
    return (struct asked){.verb = BLOCK, .sent_us = the_sim->now_us, .value = timeout_ms};
}

/* Returns whether a client's last request will never be answered. The client must still hear its messages. */
static bool blocks_for_ever(const struct client *client)
{
    int last = client->request_count - 1;

    return last >= 0 && client->requests[last].verb == BLOCK && client->requests[last].value == 0;
}

static struct asked put_talk(struct client *client, enum verb verb, struct mailraft_buffer *out)
{
    struct broadcast *broadcast = client->broadcast;

    if (verb == PUBLISH)
        return put_drawn_publishing(client, out);
    if (verb == BLOCK)
        return put_block(client, out);
    if (verb == WRITE)
        buffer_print(out, "SET " OWN_KEY " %d\r\n", number_of(client), ++broadcast->last_value);
    else if (verb == READ)
        buffer_print(out, "GET " OWN_KEY "\r\n", number_of(client));
    else
        buffer_print(out, "%s\r\n", verb == SWITCH ? "HELLO 3" : verb == PING ? "PING" : "RESET");
    client->resets += verb == RESET;
    for (int i = 0; verb == RESET && i < MESSAGES_TOPICS; i++)
        client->hearer.topics[i].leaving++;
    return (struct asked){.verb = verb,
                          .sent_us = the_sim->now_us,
                          .value = broadcast->last_value,
                          .count_before = messages_count(broadcast->messages)};
}

static struct asked put_request(struct client *client, struct mailraft_buffer *out)
{
    if (number_of(client) >= SUBSCRIBERS)
        return put_drawn_publishing(client, out);
    if (client->is_talkative && sim_chance(the_sim, 0.65))
        return put_talk(client, draw_talk(client), out);
    int topic = (int)sim_draw(the_sim, 0, MESSAGES_TOPICS);

    return put_change(client, sim_chance(the_sim, 0.6) ? SUBSCRIBE : UNSUBSCRIBE, topic, out);
}

static void send_out(struct client *client, struct mailraft_buffer *out)
{
    for (size_t at = 0, size; at < out->size; at += size + 2) {
        size = (size_t)((uint8_t *)memchr(out->bytes + at, '\r', out->size - at) - out->bytes) - at;
        sim_trace(the_sim, "broadcast client %d at node %d sends %.*s", number_of(client), client->node, (int)size,
                  (const char *)out->bytes + at);
    }
    cable_send(client->cable, out->bytes, out->size);
    buffer_fini(out);
}

static void send_some(struct client *client)
{
    struct mailraft_buffer out = {.bytes = NULL};
    int64_t count = sim_flip_coin() ? 1 : sim_draw(the_sim, 1, BATCH_MAX + 1);

    while (count-- > 0 && !blocks_for_ever(client) && client->request_count < REQUESTS_MAX &&
           messages_have_room(client->broadcast->messages, 2)) {
        struct asked request = put_request(client, &out);

        client->requests[client->request_count++] = request;
    }
    send_out(client, &out);
}

/* Lets an idle subscriber subscribe, and a publisher send a chaser to the same node. The publisher opens a new cable,
 * because a node reads its older connections first. */
static void chase(struct client *subscriber, struct client *publisher)
{
    struct messages *messages = subscriber->broadcast->messages;
    struct mailraft_buffer out = {.bytes = NULL};
    int topic = (int)sim_draw(the_sim, 0, MESSAGES_TOPICS), channel = topic < MESSAGES_CHANNELS ? topic : 0;

    if (subscriber->cable == NULL || subscriber->request_count > 0 || publisher->request_count > 0 ||
        !has_applied_any(subscriber->node) || !messages_have_room(messages, 1))
        return;
    int number = messages_begin(messages, channel);

    subscriber->requests[subscriber->request_count++] = put_change(subscriber, SUBSCRIBE, topic, &out);
    subscriber->requests[0].chaser = number;
    send_out(subscriber, &out);
    hang_up(publisher);
    publisher->node = subscriber->node;
    publisher->cable = cable_open_behind(subscriber->cable, &CALLS, publisher);
    cable_keep_alive(publisher->cable);
    publisher->requests[publisher->request_count++] =
        (struct asked){.verb = PUBLISH, .sent_us = the_sim->now_us, .first = number, .count = 1};
    buffer_print(&out, "PUBLISH " MESSAGES_CHANNEL " %d\r\n", channel, number);
    send_out(publisher, &out);
}

/* Several clients act at once, so that messages often meet each other and the changes of subscriptions. Subscribers act
 * less often than publishers, so that subscriptions live through faults. */
void broadcast_call(struct broadcast *broadcast)
{
    struct sim *sim = broadcast->sim;

    if (sim_chance(sim, 0.2))
        chase(&broadcast->list[sim_draw(sim, 0, SUBSCRIBERS)], &broadcast->list[CLIENTS - 1]);
    for (struct client *client = broadcast->list; client < broadcast->list + CLIENTS; client++) {
        if (!sim_chance(sim,
                        number_of(client) < SUBSCRIBERS && client->cable != NULL && !client->is_talkative ? 0.1 : 0.3))
            continue;
        if (client->cable == NULL)
            open_cable(client, sim->machines[sim_draw(sim, 0, sim->machine_count)]->id);
        if (sim_chance(sim, client->is_talkative ? 0.02 : 0.05))
            hang_up(client);
        else
            send_some(client);
    }
}

/* ---- After the faults ---- */

/* Returns a client that waits for a reply, a message or the end of its connection. Returns NULL if there is none. */
static const struct client *find_waiting(const struct broadcast *broadcast)
{
    for (const struct client *client = broadcast->list; client < broadcast->list + CLIENTS; client++)
        if (client->request_count > blocks_for_ever(client) || client->has_failed ||
            messages_find_unheard(broadcast->messages, &client->hearer) != 0)
            return client;
    return NULL;
}

static bool none_waits(struct sim *sim, void *broadcast)
{
    (void)sim;
    return find_waiting(broadcast) == NULL;
}

static void await_all(struct broadcast *broadcast, int64_t within_us)
{
    uint64_t heard_bytes;

    do { /* a long pipeline may need more time, and keep later clients of its node waiting */
        heard_bytes = broadcast->heard_bytes;
        if (sim_run_until(broadcast->sim, within_us, none_waits, broadcast))
            return;
    } while (broadcast->heard_bytes > heard_bytes);
    const struct client *client = find_waiting(broadcast);

    if (client->has_failed)
        sim_fail("node %d keeps a subscriber whose request has failed", client->node);
    if (client->request_count > blocks_for_ever(client))
        sim_fail("without a fault, a publisher or subscriber of node %d gets no reply", client->node);
    sim_fail("a subscriber of node %d neither hears message %d nor is disconnected", client->node,
             messages_find_unheard(broadcast->messages, &client->hearer));
}

void broadcast_check(struct broadcast *broadcast, int64_t within_us)
{
    await_all(broadcast, within_us + 2 * ERRAND_RENEWAL_US);
    for (int i = 0; i < CLIENTS; i++)
        hang_up(&broadcast->list[i]);
}

static raft_id draw_member(struct sim *sim)
{
    for (;;) {
        raft_id id = sim->machines[sim_draw(sim, 0, sim->machine_count)]->id;

        if (ids_have(sim->lineup.members, id))
            return id;
    }
}

/* Lets the clients from `first` to `end` - 1 send requests, and waits for all that follows from them. */
static void call_calmly(struct broadcast *broadcast, int first, int end, int64_t within_us)
{
    for (int i = first; i < end; i++)
        send_some(&broadcast->list[i]);
    await_all(broadcast, within_us);
}

void broadcast_check_calm(struct broadcast *broadcast, int64_t within_us)
{
    struct sim *sim = broadcast->sim;

    if (sim->lineup.feature_level < FEATURE_TYPES)
        return;
    broadcast->is_calm = true;
    for (int i = 0; i < CLIENTS; i++)
        open_cable(&broadcast->list[i], draw_member(sim));
    for (int round = 0; round < CALM_ROUNDS; round++) {
        call_calmly(broadcast, 0, SUBSCRIBERS, within_us);
        if (round == CALM_ROUNDS / 2)
            sim_run_us(sim, STORE_LEASE_MS * 1000 + ERRAND_RENEWAL_US / 2);
        call_calmly(broadcast, SUBSCRIBERS, CLIENTS, within_us);
    }
    broadcast->is_calm = false;
    sim_run_us(sim, within_us / 20);
    messages_check_published(broadcast->messages);
}

/* ---- All clients ---- */

static void follow(void *messages, struct text news)
{
    messages_follow(messages, news);
}

struct broadcast *broadcast_new(struct sim *sim, bool may_block)
{
    struct broadcast *broadcast = calloc(1, sizeof *broadcast);

    assert(broadcast != NULL);
    broadcast->sim = sim;
    broadcast->may_block = may_block;
    broadcast->messages = messages_new(sim);
    for (int i = 0; i < CLIENTS; i++)
        broadcast->list[i].broadcast = broadcast;
    queues_share_news(sim->queues, follow, broadcast->messages);
    return broadcast;
}

void broadcast_free(struct broadcast *broadcast)
{
    if (broadcast == NULL)
        return;
    for (int i = 0; i < CLIENTS; i++)
        hang_up(&broadcast->list[i]);
    free(broadcast->messages);
    free(broadcast);
}
