#include "sim/clients/cachers.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/queue/errand.h"
#include "sim/cable.h"
#include "store/feature.h"

#define KEYS          10
#define KEY           "cached:%040d" /* so long that the table of a node holds only seven */
#define DATABASE      "9"
#define BURST_MAX     4               /* calls that a client sends at once, ... */
#define REQUESTS_MAX  (5 * BURST_MAX) /* ... and their requests */
#define EXPIRY_MS_MAX 100
#define SLACK_US      20000 /* for threads and cables */

enum habit { PLAIN, OPTIN, BCAST, NOLOOP, REDIRECT, WRITER, OTHER_WRITER, HABIT_COUNT };

static const char *const HABITS[] = {"default", "OPTIN", "BCAST", "NOLOOP", "REDIRECT", "writer", "other writer"};

enum verb { SET_UP, READ, WRITE, OTHER };

/* A value is a number that only one request writes. 0: the key is absent. */
struct asked {
    enum verb verb;
    int first, count; /* its keys */
    int value;        /* that it writes */
    bool is_cached;   /* its answer will be */
};

struct copy {
    bool is_held, is_stale;
    bool is_overwritten; /* by its own client, which has got that answer */
    int value;
    int64_t cached_us;
    /* Only if it is stale. */
    raft_index changed_index; /* the change is at or before this entry; 0: it may be an expiry that has no entry yet */
    raft_index applied_index; /* of the node, as far as the change; ... */
    int64_t since_us;         /* ... since this time, and without an excuse for silence */
};

struct line {
    struct client *client;
    struct cable *cable; /* NULL: none */
    struct mailraft_buffer input;
};

struct client {
    struct cachers *cachers;
    enum habit habit;
    raft_id node;
    bool reads_own_writes;
    struct line main, listener; /* listener: only with REDIRECT */
    long long listener_id;
    struct asked requests[REQUESTS_MAX]; /* the last burst */
    int request_count, answered;
    int64_t sent_us, answered_us;
    struct copy copies[KEYS];
};

struct cachers {
    struct sim *sim;
    int64_t timeout_us;
    int last_value;
    int keys_read; /* with success, by all clients */
    struct client list[HABIT_COUNT];
};

static bool is_connected(const struct client *client)
{
    return client->main.cable != NULL || client->listener.cable != NULL;
}

static bool waits(const struct client *client)
{
    return client->answered < client->request_count || (client->listener.cable != NULL && client->main.cable == NULL);
}

/* ---- Stale values ---- */

/* Notes that a request has read or written this value. */
static void observe(struct cachers *cachers, int key, int value, int64_t sent_us)
{
    struct sim *sim = cachers->sim;

    for (struct client *client = cachers->list; client < cachers->list + WRITER; client++) {
        struct copy *copy = &client->copies[key];

        if (!copy->is_held || copy->is_stale || copy->value == value || copy->cached_us >= sent_us)
            continue;
        sim_trace(sim, "cacher %s has the stale value %d of key %d", HABITS[client->habit], copy->value, key);
        copy->is_stale = true;
        copy->changed_index = value != 0 ? sim->chosen_count : 0;
        copy->since_us = sim->now_us;
    }
}

static int find_stale(const struct client *client)
{
    for (int key = 0; key < KEYS; key++)
        if (client->copies[key].is_held && client->copies[key].is_stale)
            return key;
    return -1;
}

/* Returns how long a node without entries may be silent, by the slowest clock. */
static int64_t silence_us(const struct cachers *cachers)
{
    return (ERRAND_RENEWAL_US + 2 * cachers->timeout_us + cachers->sim->client_timeout_us + SLACK_US) * 11 / 10;
}

static void check_copy(const struct client *client, int key, struct copy *copy)
{
    struct sim *sim = client->cachers->sim;
    const struct machine *machine = sim_machine(sim, client->node);
    bool has_change = copy->changed_index != 0 && machine->ghost.applied_index > copy->changed_index &&
                      !serving_saves_users(machine->life);
    raft_index applied_index = has_change ? copy->changed_index + 1 : machine->ghost.applied_index;
    int64_t allowed_us = has_change ? 4 * client->cachers->timeout_us + SLACK_US : silence_us(client->cachers);

    if (machine->life == NULL || machine->life->paused || waits(client) || applied_index != copy->applied_index)
        copy->since_us = sim->now_us;
    else if (copy->since_us + allowed_us < sim->now_us && machine->life->resumed_us + allowed_us < sim->now_us &&
             client->answered_us + allowed_us < sim->now_us)
        sim_fail("cacher %s keeps a stale value of key %d in silence, and node %d has applied %s",
                 HABITS[client->habit], key, client->node, has_change ? "the change" : "nothing for too long");
    copy->applied_index = applied_index;
}

static void check_copies(struct cachers *cachers)
{
    for (struct client *client = cachers->list; client < cachers->list + WRITER; client++)
        for (int key = 0; key < KEYS; key++)
            if (client->copies[key].is_held && client->copies[key].is_stale)
                check_copy(client, key, &client->copies[key]);
}

/* ---- Cables ---- */

static void close_line(struct line *line)
{
    if (line->cable != NULL)
        cable_close(line->cable);
    buffer_fini(&line->input);
}

static void hang_up(struct client *client)
{
    close_line(&client->main);
    close_line(&client->listener);
    *client = (struct client){.cachers = client->cachers, .habit = client->habit};
}

static void lose(void *context)
{
    struct line *line = context;

    sim_trace(the_sim, "cacher %s has lost its connection", HABITS[line->client->habit]);
    line->cable = NULL;
    hang_up(line->client);
}

static void hear(void *context, const uint8_t *bytes, size_t size);

static void open_line(struct client *client, struct line *line)
{
    static const struct cable_calls CALLS = {hear, lose};

    line->client = client;
    line->cable = cable_open(the_sim, client->node, &CALLS, line);
    cable_keep_alive(line->cable);
}

/* ---- Requests ---- */

__attribute__((format(printf, 3, 4))) static void ask(struct client *client, struct asked request, const char *format,
                                                      ...)
{
    char text[800];
    va_list arguments;

    va_start(arguments, format);
    int size = vsnprintf(text, sizeof text - 2, format, arguments);

    va_end(arguments);
    sim_trace(the_sim, "cacher %s at node %d sends %s", HABITS[client->habit], client->node, text);
    if (client->answered == client->request_count)
        client->answered = client->request_count = 0;
    assert(client->request_count < REQUESTS_MAX);
    client->requests[client->request_count++] = request;
    client->sent_us = the_sim->now_us;
    text[size++] = '\r';
    text[size++] = '\n';
    cable_send(client->main.cable, text, (size_t)size);
}

static void set_up(struct client *client)
{
    static const char *const OPTIONS[] = {
        [PLAIN] = "", [OPTIN] = "OPTIN", [BCAST] = "BCAST PREFIX cached:", [NOLOOP] = "NOLOOP"};
    const struct asked step = {.verb = SET_UP};

    open_line(client, &client->main);
    ask(client, step, "SELECT " DATABASE);
    if (client->habit == REDIRECT) {
        ask(client, step, "CLIENT TRACKING ON REDIRECT %lld", client->listener_id);
    } else if (client->habit < WRITER) {
        ask(client, step, "HELLO 3");
        ask(client, step, "CLIENT TRACKING ON %s", OPTIONS[client->habit]);
    }
}

static void go_to(struct client *client, raft_id node)
{
    static const char LISTEN[] = "CLIENT ID\r\nSUBSCRIBE __redis__:invalidate\r\n";

    client->node = node;
    client->reads_own_writes = client->habit <= BCAST;
    if (client->habit != REDIRECT) {
        set_up(client);
        return;
    }
    open_line(client, &client->listener);
    cable_send(client->listener.cable, LISTEN, strlen(LISTEN));
}

static void send_read(struct client *client)
{
    int key = (int)sim_draw(the_sim, 0, KEYS - 1);
    bool is_cached = client->habit < WRITER && (client->habit != OPTIN || sim_chance(the_sim, 0.8));
    const struct asked other = {.verb = OTHER}, two = {READ, key, 2, 0, is_cached};
    const struct asked one = {READ, key + sim_flip_coin(), 1, 0, is_cached};

    if (client->habit == OPTIN && is_cached)
        ask(client, other, "CLIENT CACHING YES");
    switch (sim_draw(the_sim, 0, 6)) {
    case 0:
        ask(client, two, "MGET " KEY " " KEY, key, key + 1);
        break;
    case 1:
        ask(client, one, "EVAL \"return redis.call('GET', KEYS[1] or ARGV[1])\" %d " KEY,
            !client->reads_own_writes || sim_flip_coin(), one.first);
        break;
    case 2:
        ask(client, other, "MULTI");
        ask(client, other, "GET " KEY, key);
        ask(client, other, "GET " KEY, key + 1);
        ask(client, two, "EXEC");
        break;
    default:
        ask(client, one, "GET " KEY, one.first);
    }
}

static void send_write(struct client *client)
{
    int key = (int)sim_draw(the_sim, 0, KEYS), value = ++client->cachers->last_value;
    const struct asked other = {.verb = OTHER}, set = {WRITE, key, 1, value, false};

    switch (sim_chance(the_sim, 0.02) ? -1 : sim_draw(the_sim, 0, 6)) {
    case -1:
        ask(client, (struct asked){.verb = WRITE, .count = KEYS}, "FLUSHDB");
        break;
    case 0:
        ask(client, (struct asked){.verb = WRITE, .first = key, .count = 1}, "DEL " KEY, key);
        break;
    case 1:
        ask(client, set, "EVAL \"return redis.call('SET', KEYS[1], ARGV[1])\" 1 " KEY " %d", key, value);
        break;
    case 2:
        ask(client, other, "MULTI");
        ask(client, other, "SET " KEY " %d", key, value);
        ask(client, set, "EXEC");
        break;
    case 3:
        ask(client, set, "SET " KEY " %d PX %d", key, value, (int)sim_draw(the_sim, 1, EXPIRY_MS_MAX));
        break;
    default:
        ask(client, set, "SET " KEY " %d", key, value);
    }
}

static void send_burst(struct client *client)
{
    for (int64_t count = sim_draw(the_sim, 1, BURST_MAX + 1); count > 0; count--)
        if (client->habit < WRITER && the_sim->queues == NULL &&
            sim_chance(the_sim, 0.05)) /* their model knows all pops */
            ask(client, (struct asked){.verb = OTHER}, "BLPOP cached:nothing 0.01");
        else if (sim_chance(the_sim, client->habit < WRITER ? 0.75 : 0.3))
            send_read(client);
        else
            send_write(client);
}

void cachers_call(struct cachers *cachers)
{
    struct sim *sim = cachers->sim;

    check_copies(cachers);
    for (struct client *client = cachers->list; client < cachers->list + HABIT_COUNT; client++) {
        if (!is_connected(client))
            go_to(client, sim->machines[sim_draw(sim, 0, sim->machine_count)]->id);
        else if (find_stale(client) < 0 && sim_chance(sim, client->habit < WRITER ? 0.01 : 0.05))
            hang_up(client);
        else if (find_stale(client) < 0 && !waits(client) && sim_chance(sim, 0.3))
            send_burst(client);
    }
}

/* ---- Replies ---- */

static const char *next_line(const char *text)
{
    return strchr(text, '\n') + 1;
}

static void drop(struct client *client, int first, int count)
{
    for (int key = first; key < first + count; key++)
        client->copies[key].is_held = false;
}

static void invalidate(struct client *client, int first, int count)
{
    sim_trace(the_sim, "cacher %s drops %d keys from key %d on", HABITS[client->habit], count, first);
    drop(client, first, count);
    for (int i = client->answered; client->habit == REDIRECT && i < client->request_count; i++) {
        struct asked *request = &client->requests[i];

        request->is_cached &= request->first >= first + count || first >= request->first + request->count;
    }
}

static void take_invalidation(struct client *client, const char *message)
{
    const char *keys = next_line(strstr(message, "invalidate\r\n"));

    if (keys[0] == '_' || keys[1] == '-')
        invalidate(client, 0, KEYS);
    while ((keys = strstr(keys, "cached:0")) != NULL) {
        keys += strlen("cached:");
        invalidate(client, (int)strtol(keys, NULL, 10), 1);
    }
}

static void take_values(struct client *client, const struct asked *request, const char *reply)
{
    const char *line = reply[0] == '*' ? next_line(reply) : reply;

    for (int key = request->first; key < request->first + request->count; key++, line = next_line(line)) {
        int value = 0;

        if (line[0] != '$' && line[0] != '_')
            sim_fail("cacher %s gets an answer that is no value: %s", HABITS[client->habit], reply);
        if (line[0] == '$' && line[1] != '-') {
            line = next_line(line);
            value = (int)strtol(line, NULL, 10);
        }
        client->cachers->keys_read++;
        observe(client->cachers, key, value, client->sent_us);
        if (request->is_cached)
            client->copies[key] = (struct copy){.is_held = true, .value = value, .cached_us = the_sim->now_us};
    }
}

/* Returns false if the client must hang up. */
static bool take_answer(struct client *client, const char *reply)
{
    if (client->answered == client->request_count)
        sim_fail("cacher %s gets a reply without a request: %s", HABITS[client->habit], reply);
    const struct asked *request = &client->requests[client->answered++];

    sim_trace(the_sim, "cacher %s is answered with %.*s", HABITS[client->habit], (int)strcspn(reply, "\r"), reply);
    client->answered_us = the_sim->now_us;
    for (int key = 0; key < KEYS && client->reads_own_writes; key++)
        if (client->copies[key].is_held && client->copies[key].is_overwritten)
            sim_fail("cacher %s still has key %d at the answer behind its own write", HABITS[client->habit], key);
    if (request->verb == WRITE && client->habit == NOLOOP)
        drop(client, request->first, request->count);
    if (reply[0] == '-' || strstr(reply, "\n-") != NULL)
        return request->verb != SET_UP;
    if (request->verb == READ)
        take_values(client, request, reply);
    for (int key = request->first; request->verb == WRITE && key < request->first + request->count; key++) {
        client->copies[key].is_overwritten |= client->copies[key].value != request->value;
        observe(client->cachers, key, request->value, client->sent_us);
    }
    return true;
}

/* Returns false if the client must hang up. */
static bool take_reply(struct line *line, const char *reply)
{
    struct client *client = line->client;

    if (reply[0] == '>' || cable_begins(reply, "*3\r\n$7\r\nmessage\r\n"))
        take_invalidation(client, reply);
    else if (line == &client->main)
        return take_answer(client, reply);
    else if (reply[0] == ':')
        client->listener_id = strtoll(reply + 1, NULL, 10);
    else if (reply[0] == '*')
        set_up(client);
    return reply[0] != '-';
}

static void hear(void *context, const uint8_t *bytes, size_t size)
{
    struct line *line = context;
    struct mailraft_buffer *input = &line->input;

    mailraft_buffer_put(input, bytes, size);
    mailraft_buffer_put(input, "", 1);
    for (char *text = (char *)input->bytes; (size = cable_replies_size(text, 1)) > 0;) {
        char next = text[size];

        text[size] = '\0';
        if (!take_reply(line, text)) {
            hang_up(line->client);
            return;
        }
        text[size] = next;
        input->size -= size;
        memmove(text, text + size, input->size);
    }
    input->size--;
}

/* ---- After the faults ---- */

static bool is_answered(struct sim *sim, void *client)
{
    (void)sim;
    return !waits(client);
}

static const struct client *find_holder(const struct cachers *cachers)
{
    for (const struct client *client = cachers->list; client < cachers->list + WRITER; client++)
        if (find_stale(client) >= 0)
            return client;
    return NULL;
}

static bool none_is_stale(struct sim *sim, void *cachers)
{
    (void)sim;
    return find_holder(cachers) == NULL;
}

static void await_answers(struct client *client, int64_t within_us)
{
    if (!sim_run_until(the_sim, within_us, is_answered, client))
        sim_fail("without a fault, cacher %s gets no reply from node %d", HABITS[client->habit], client->node);
}

static void read_all(struct client *reader, int64_t within_us)
{
    int wanted = reader->cachers->keys_read + KEYS;

    hang_up(reader);
    go_to(reader, sim_leader(the_sim));
    await_answers(reader, within_us);
    for (int key = 0; key < KEYS && is_connected(reader); key++)
        ask(reader, (struct asked){.verb = READ, .first = key, .count = 1}, "GET " KEY, key);
    await_answers(reader, within_us);
    if (reader->cachers->keys_read != wanted)
        sim_fail("without a fault, the cached keys cannot be read");
}

static void hang_all_up(struct cachers *cachers)
{
    for (int i = 0; i < HABIT_COUNT; i++)
        hang_up(&cachers->list[i]);
}

void cachers_check(struct cachers *cachers, int64_t within_us)
{
    struct sim *sim = cachers->sim;

    if (sim->lineup.feature_level < FEATURE_DATABASES) { /* so nothing is cached */
        hang_all_up(cachers);
        return;
    }
    for (int i = 0; i < HABIT_COUNT; i++)
        await_answers(&cachers->list[i], BURST_MAX * within_us);
    sim_run_us(sim, 2000 * EXPIRY_MS_MAX);
    read_all(&cachers->list[WRITER], within_us);
    if (!sim_run_until(sim, within_us + ERRAND_RENEWAL_US, none_is_stale, cachers)) {
        const struct client *client = find_holder(cachers);

        sim_fail("cacher %s keeps a stale value of key %d in silence, at node %d after the faults",
                 HABITS[client->habit], find_stale(client), client->node);
    }
    hang_all_up(cachers);
}

/* ---- All clients ---- */

struct cachers *cachers_new(struct sim *sim, int64_t timeout_us)
{
    struct cachers *cachers = calloc(1, sizeof *cachers);

    assert(cachers != NULL);
    *cachers = (struct cachers){.sim = sim, .timeout_us = timeout_us};
    for (enum habit habit = 0; habit < HABIT_COUNT; habit++)
        cachers->list[habit] = (struct client){.cachers = cachers, .habit = habit};
    return cachers;
}

void cachers_free(struct cachers *cachers)
{
    if (cachers == NULL)
        return;
    hang_all_up(cachers);
    free(cachers);
}
