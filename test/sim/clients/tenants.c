#include "sim/clients/tenants.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "sim/cable.h"
#include "store/feature.h"

#define CLIENTS      8 /* the first is the administrator */
#define ERAS_MAX     300
#define BURST_MAX    5
#define REQUESTS_MAX 32
#define RUSH_CALLS   8 /* in quick succession around a change */
#define MIXED_KEYS   3 /* that one transaction or script reads */
#define PATIENCE     6 /* timeouts for which the administrator waits */

/* A key or a message ends with the moment at which it was sent. Keys expire soon, so that they take little memory. */
#define ERA      "era:%d"
#define TRESPASS "trespass" /* ends a key that its writer may not write */

enum user { DEFAULT, ALICE, BOB, CAROL, ADMIN };

static const char *const NAMES[] = {"default", "alice", "bob", "carol", "admin"};

/* A *moment* is the number of changes that were acknowledged so far. */
typedef int moment;

struct era {
    enum user user;
    enum { ERA_UNKNOWN, ERA_BEGUN, ERA_VOID } state;
    bool may_inspect;           /* the user may give local commands */
    bool deletes;               /* the change deletes the user first */
    bool is_used;               /* a client has had success with it */
    moment over_at, deleted_at; /* 0: not yet */
};

#define NO_ERA (-1)

struct login {
    enum user user;
    int era; /* of its password; NO_ERA: that one never changes */
    moment at;
};

enum verb {
    LOG_IN,
    USE,     /* a key of an era */
    COUNT,   /* increments the counter ... */
    LOOK,    /* ... or reads it */
    INSPECT, /* a local command */
    CHANGE,
    ENROL, /* makes the administrator's user */
    SEARCH,
    OTHER
};

struct asked {
    enum verb verb;
    int era;            /* with USE and CHANGE */
    struct login login; /* with LOG_IN */
    bool is_due;        /* with LOG_IN: the password is valid */
    moment at;
    int64_t sent_us, count; /* count: the highest that any client had seen */
};

struct client {
    struct tenants *tenants;
    raft_id node;
    struct cable *cable; /* NULL: none */
    struct mailraft_buffer input;
    struct login login;                  /* by the answers so far */
    int64_t listens_us;                  /* since when it listens, and sends nothing more; 0: it does not */
    int64_t count;                       /* the last that it has seen */
    struct asked requests[REQUESTS_MAX]; /* without an answer, oldest first */
    int request_count;
};

struct tenants {
    struct event rush;
    int rush_calls; /* that are still to come */
    enum user rush_user;
    struct sim *sim;
    int64_t timeout_us;
    bool locks, has_admin, has_alice;
    bool is_ending;    /* tenants_check() waits for the last answers */
    int64_t locked_us; /* when the lock was acknowledged; 0: not yet */
    id_set informed;   /* the nodes that may have learned of the users before the lock */
    int acknowledged;
    int64_t count;
    struct era eras[ERAS_MAX]; /* the first is that of the default user */
    int era_count;
    struct client list[CLIENTS];
};

/* ---- Rights ---- */

static moment now(const struct tenants *tenants)
{
    return tenants->acknowledged;
}

static bool has_come(moment event, moment at)
{
    return event != 0 && event <= at;
}

/* Returns why a login gives no right at a moment, or NULL if it may give some. */
static const char *flaw_of_login(const struct tenants *tenants, struct login login, moment at)
{
    if (login.era == NO_ERA)
        return NULL;
    const struct era *era = &tenants->eras[login.era];

    if (has_come(era->over_at, login.at))
        return login.user == DEFAULT ? "as a stranger" : "with a revoked password";
    return has_come(era->deleted_at, at) ? "as a deleted user" : NULL;
}

static const char *flaw_of_use(const struct tenants *tenants, struct login login, int era, moment at)
{
    const char *flaw = flaw_of_login(tenants, login, at);

    if (flaw != NULL || login.user == DEFAULT || login.user == ADMIN)
        return flaw;
    if (tenants->eras[era].user != login.user)
        return "with the right of another user";
    return has_come(tenants->eras[era].over_at, at) ? "with a revoked right" : NULL;
}

static const char *flaw_of_inspection(const struct tenants *tenants, struct login login, moment at)
{
    const char *flaw = flaw_of_login(tenants, login, at);

    if (flaw != NULL || login.user == DEFAULT) /* a login outlasts the lock */
        return flaw;
    for (const struct era *era = tenants->eras; era < tenants->eras + tenants->era_count; era++)
        if (era->user == login.user && era->may_inspect && era->state != ERA_VOID && !has_come(era->over_at, at))
            return NULL;
    return "with a revoked right";
}

static void forbid(const struct client *client, const char *deed, const char *flaw)
{
    if (flaw != NULL)
        sim_fail("a tenant %s %s, at node %d as %s", deed, flaw, client->node, NAMES[client->login.user]);
}

static void check_void(const struct tenants *tenants, int era)
{
    if (tenants->eras[era].state == ERA_VOID && tenants->eras[era].is_used)
        sim_fail("the change of era %d was not executed, but has given a right", era);
}

static void note_use(struct tenants *tenants, enum user user, int era)
{
    if (era == NO_ERA || user == DEFAULT || tenants->eras[era].user != user)
        return;
    tenants->eras[era].is_used = true;
    check_void(tenants, era);
}

static void note_lock(struct tenants *tenants)
{
    tenants->locked_us = the_sim->now_us;
    for (int i = 0; i < the_sim->machine_count; i++)
        if (the_sim->machines[i]->ghost.term > 0 || the_sim->machines[i]->ghost.durable.term > 0)
            tenants->informed |= ids_of(the_sim->machines[i]->id);
}

/* The administrator sends one change at a time, so all eras that have begun were acknowledged before this one left. */
static void acknowledge(struct tenants *tenants, struct era *new)
{
    tenants->acknowledged++;
    for (struct era *era = tenants->eras; era < new; era++) {
        if (era->user != new->user || era->state != ERA_BEGUN)
            continue;
        if (era->over_at == 0)
            era->over_at = tenants->acknowledged;
        if (era->deleted_at == 0 && new->deletes)
            era->deleted_at = tenants->acknowledged;
    }
    new->state = ERA_BEGUN;
    if (new->user == DEFAULT)
        note_lock(tenants);
    tenants->has_alice |= new->user == ALICE;
}

/* Draws one of the last eras of a user. Returns the first of all if the user has had none. */
static int draw_era(const struct tenants *tenants, enum user user)
{
    int found = 0;

    for (int era = tenants->era_count - 1; era > 0; era--)
        if (tenants->eras[era].user == user || user == DEFAULT) {
            found = era;
            if (sim_chance(the_sim, 0.55))
                break;
        }
    return found;
}

/* ---- Requests ---- */

static void hang_up(struct client *client)
{
    if (client->cable != NULL)
        cable_close(client->cable);
    buffer_fini(&client->input);
    *client = (struct client){.tenants = client->tenants};
}

static void lose(void *context)
{
    struct client *client = context;

    sim_trace(the_sim, "tenant %td has lost its connection", client - client->tenants->list);
    client->cable = NULL;
    hang_up(client);
}

static void hear(void *context, const uint8_t *bytes, size_t size);

static void go_to(struct client *client, raft_id node)
{
    static const struct cable_calls CALLS = {hear, lose};

    sim_trace(the_sim, "tenant %td connects to node %d", client - client->tenants->list, node);
    client->node = node;
    client->login = (struct login){DEFAULT, 0, now(client->tenants)};
    client->cable = cable_open(the_sim, node, &CALLS, client);
    cable_keep_alive(client->cable);
}

__attribute__((format(printf, 3, 4))) static void ask(struct client *client, struct asked request, const char *format,
                                                      ...)
{
    char text[300];
    va_list arguments;

    va_start(arguments, format);
    int size = vsnprintf(text, sizeof text - 2, format, arguments);

    va_end(arguments);
    request.at = now(client->tenants);
    request.sent_us = the_sim->now_us;
    request.count = client->tenants->count;
    sim_trace(the_sim, "tenant %td at node %d sends at moment %d: %s", client - client->tenants->list, client->node,
              request.at, text);
    assert(client->request_count < REQUESTS_MAX);
    client->requests[client->request_count++] = request;
    text[size++] = '\r';
    text[size++] = '\n';
    cable_send(client->cable, text, (size_t)size);
}

static const struct asked UNJUDGED = {.verb = OTHER};

static bool awaits(const struct client *client, enum verb verb)
{
    for (int i = 0; i < client->request_count; i++)
        if (client->requests[i].verb == verb)
            return true;
    return false;
}

static void log_in(struct client *client, enum user user)
{
    const struct tenants *tenants = client->tenants;
    const char *command = sim_chance(the_sim, 0.6) ? "AUTH" : sim_flip_coin() ? "HELLO 2 AUTH" : "HELLO 3 AUTH";
    int era = draw_era(tenants, user);
    struct asked request = {.verb = LOG_IN, .login = {user, era, now(tenants)}};

    if (user == ADMIN || (user == ALICE && sim_chance(the_sim, 0.7))) {
        request.login.era = NO_ERA;
        request.is_due = user == ADMIN || tenants->has_alice;
        ask(client, request, "%s %s lasting", command, NAMES[user]);
    } else {
        ask(client, request, "%s %s password%d", command, NAMES[user], era);
    }
}

static enum user draw_user(void)
{
    return (enum user)sim_draw(the_sim, ALICE, CAROL + 1);
}

/* Reads the key of an era in a transaction or script, at any position among keys that all users may read. */
static void use_among_others(struct client *client, struct asked use)
{
    char keys[MIXED_KEYS][24] = {"tenants", "tenants", "tenants"};

    snprintf(keys[sim_draw(the_sim, 0, MIXED_KEYS)], sizeof *keys, ERA ":0", use.era);
    if (sim_flip_coin()) {
        ask(client, use, "EVAL \"for _, k in ipairs(ARGV) do redis.call('GET', k) end\" 0 %s %s %s", keys[0], keys[1],
            keys[2]);
        return;
    }
    ask(client, UNJUDGED, "MULTI");
    for (int i = 0; i < MIXED_KEYS; i++)
        ask(client, UNJUDGED, "GET %s", keys[i]);
    ask(client, use, "EXEC");
}

static void use_era(struct client *client)
{
    const struct tenants *tenants = client->tenants;
    int era = draw_era(tenants, client->login.user);
    const struct asked use = {.verb = USE, .era = era};
    int64_t way = sim_draw(the_sim, 0, 8);

    if (way == 0 && !awaits(client, LOG_IN) && flaw_of_use(tenants, client->login, era, now(tenants)) != NULL) {
        ask(client, use, "SET " ERA ":" TRESPASS " x", era);
    } else if (way <= 1) {
        ask(client, use, "SET " ERA ":0 x PX 20", era);
    } else if (way == 2) { /* the key is not declared, so only the leader can check it */
        ask(client, use, "EVAL \"return redis.call('GET', ARGV[1])\" 0 " ERA ":0", era);
    } else if (way == 3 && the_sim->queues == NULL && sim_chance(the_sim, 0.3)) { /* their model knows all pops */
        ask(client, use, "BLPOP " ERA ":list %.3f", era, (double)tenants->timeout_us / 1e6);
    } else if (way == 4 && the_sim->queues == NULL && client->login.user != DEFAULT && sim_chance(the_sim, 0.3)) {
        ask(client, use, "BLMOVE " ERA ":bait " ERA ":" TRESPASS " LEFT LEFT %.3f", era, era,
            (double)tenants->timeout_us / 1e6);
    } else if (way >= 6) {
        use_among_others(client, use);
    } else {
        ask(client, use, "GET " ERA ":0", era);
    }
}

static void send_one(struct client *client)
{
    const struct asked count = {.verb = COUNT};
    int64_t way = sim_draw(the_sim, 0, 20);

    if (way < 1)
        log_in(client, draw_user());
    else if (way < 3) /* an entry of SLOWLOG may have any bytes, which cable.h cannot take */
        ask(client, (struct asked){.verb = INSPECT}, sim_flip_coin() ? "SLOWLOG GET 0" : "ACL LIST");
    else if (way < 4)
        ask(client, count, "EVAL \"return redis.call('INCR', KEYS[1])\" 1 tenants");
    else if (way < 9)
        ask(client, count, "INCR tenants");
    else if (way < 11)
        ask(client, (struct asked){.verb = LOOK}, "GET tenants");
    else
        use_era(client);
}

static void begin_to_listen(struct client *client)
{
    client->listens_us = the_sim->now_us;
    if (sim_flip_coin()) {
        ask(client, UNJUDGED, "SUBSCRIBE " ERA, draw_era(client->tenants, client->login.user));
    } else {
        ask(client, UNJUDGED, "HELLO 3");
        ask(client, UNJUDGED, "CLIENT TRACKING ON BCAST PREFIX era:");
    }
}

static raft_id draw_node(void)
{
    raft_id leader = sim_leader(the_sim);

    if (leader != NO_ONE && sim_chance(the_sim, 0.25))
        return leader;
    return the_sim->machines[sim_draw(the_sim, 0, the_sim->machine_count)]->id;
}

static void call_tenant(struct client *client)
{
    if (client->cable == NULL) {
        go_to(client, draw_node());
        if (sim_chance(the_sim, 0.75))
            log_in(client, draw_user());
    } else if (sim_chance(the_sim, client->login.user == DEFAULT ? 0.15 : 0.04)) {
        hang_up(client);
    } else if (client->request_count == 0 && client->listens_us == 0 && sim_chance(the_sim, 0.06)) {
        begin_to_listen(client);
    }
    if (client->cable != NULL && client->listens_us == 0 && client->request_count <= BURST_MAX &&
        sim_chance(the_sim, 0.4))
        for (int64_t count = sim_draw(the_sim, 1, BURST_MAX + 1); count > 0; count--)
            send_one(client);
}

/* Most nodes learn of a change within a few messages. So tenants hurry, those of the changed user above all. */
static void rush_fire(struct event *event)
{
    struct tenants *tenants = (struct tenants *)event;

    for (struct client *client = tenants->list + 1; client < tenants->list + CLIENTS; client++)
        if (client->cable == NULL || client->login.user == tenants->rush_user)
            call_tenant(client);
    if (--tenants->rush_calls > 0)
        event_schedule(the_sim, event, the_sim->now_us + sim_draw(the_sim, 0, the_sim->network.delay_max_us));
}

static void rush(struct tenants *tenants, enum user user)
{
    tenants->rush_user = user;
    tenants->rush_calls = RUSH_CALLS;
    event_schedule(the_sim, &tenants->rush, the_sim->now_us);
}

/* ---- The administrator ---- */

static void send_rules(struct client *admin, struct asked request, int number)
{
    static const char *const LOCKS[] = {"off", "resetpass >unknown", "reset"};
    const struct era *era = &admin->tenants->eras[number];

    if (era->user == DEFAULT)
        ask(admin, request, "ACL SETUSER default %s", LOCKS[sim_draw(the_sim, 0, 3)]);
    else
        ask(admin, request, "ACL SETUSER %s reset on >password%d%s ~tenants ~" ERA ":* &" ERA " +@all -@admin%s",
            NAMES[era->user], number, era->user == ALICE ? " >lasting" : "", number, number,
            era->may_inspect ? " +slowlog|get +acl|list" : "");
}

static void send_change(struct client *admin)
{
    struct tenants *tenants = admin->tenants;
    bool locks = tenants->locks && tenants->locked_us == 0 && sim_chance(the_sim, 0.3);
    int number = tenants->era_count++;
    struct era *era = &tenants->eras[number];
    const struct asked change = {.verb = CHANGE, .era = number};

    *era = (struct era){.user = locks ? DEFAULT : draw_user(), .may_inspect = sim_flip_coin()};
    bool deletes = era->user == CAROL && sim_chance(the_sim, 0.7);

    era->deletes = deletes;
    if (deletes && sim_chance(the_sim, 0.3)) { /* in this era, nobody has the password */
        era->may_inspect = false;
        ask(admin, change, "ACL DELUSER carol");
    } else if (deletes || sim_chance(the_sim, 0.3)) {
        ask(admin, UNJUDGED, "WATCH era:0:watched");
        if (sim_chance(the_sim, 0.4))
            ask(admin, UNJUDGED, "SET era:0:watched x");
        ask(admin, UNJUDGED, "MULTI");
        if (deletes)
            ask(admin, UNJUDGED, "ACL DELUSER carol");
        send_rules(admin, UNJUDGED, number);
        ask(admin, change, "EXEC");
    } else {
        send_rules(admin, change, number);
    }
    rush(tenants, era->user);
}

/* Gives the listeners of an era something to hear. */
static void stir(struct client *admin, enum user user)
{
    int era = draw_era(admin->tenants, user);
    moment at = now(admin->tenants);

    ask(admin, UNJUDGED, "PUBLISH " ERA " %d", era, at);
    ask(admin, UNJUDGED, "SET " ERA ":%d x PX 20", era, at);
    if (the_sim->queues == NULL && sim_chance(the_sim, 0.3)) {
        ask(admin, UNJUDGED, "RPUSH " ERA ":list %d", era, at);
        ask(admin, UNJUDGED, "PEXPIRE " ERA ":list 20", era);
    }
    if (the_sim->queues == NULL && admin->tenants->eras[era].over_at != 0) {
        ask(admin, UNJUDGED, "RPUSH " ERA ":bait x", era);
        ask(admin, UNJUDGED, "PEXPIRE " ERA ":bait 20", era);
    }
}

static void call_admin(struct client *admin)
{
    const struct tenants *tenants = admin->tenants;
    bool is_idle = admin->request_count == 0;

    if (is_idle ? sim_chance(the_sim, 0.05)
                : admin->requests[0].sent_us + PATIENCE * tenants->timeout_us < the_sim->now_us)
        hang_up(admin);
    if (admin->cable == NULL)
        go_to(admin, draw_node());
    if (admin->request_count > 0)
        return;
    if (!tenants->has_admin)
        ask(admin, (struct asked){.verb = ENROL}, "ACL SETUSER admin on >lasting ~* &* +@all");
    else if (admin->login.user != ADMIN)
        log_in(admin, ADMIN);
    else if (tenants->era_count < ERAS_MAX && sim_chance(the_sim, 0.4))
        send_change(admin);
    else if (sim_flip_coin())
        stir(admin, draw_user());
}

void tenants_call(struct tenants *tenants)
{
    call_admin(&tenants->list[0]);
    for (int i = 1; i < CLIENTS; i++)
        if (sim_flip_coin())
            call_tenant(&tenants->list[i]);
}

/* ---- Replies ---- */

/* Returns the number in the last line of a reply. */
static int64_t last_number(const char *reply)
{
    const char *line = reply + strlen(reply) - 1;

    while (line > reply && line[-1] != '\n')
        line--;
    return strtoll(line + (line[0] == ':'), NULL, 10);
}

static bool has_had_outage(const struct client *client, int64_t since_us)
{
    return sim_machine(the_sim, client->node)->ghost.outage_us >= since_us;
}

static void take_inspection(const struct client *client, const struct asked *request)
{
    const struct tenants *tenants = client->tenants;
    bool is_informed = ids_have(tenants->informed, client->node) &&
                       sim_machine(the_sim, client->node)->ghost.emptied_us < tenants->locked_us;

    if (!has_had_outage(client, request->sent_us) || (client->login.user == DEFAULT && !is_informed))
        forbid(client, "inspects a node", flaw_of_inspection(tenants, client->login, request->at));
}

static void take_count(struct client *client, const struct asked *request, int64_t count)
{
    int64_t before = client->count > request->count ? client->count : request->count;

    forbid(client, "reaches data", flaw_of_login(client->tenants, client->login, request->at));
    if (count < before + (request->verb == COUNT))
        sim_fail("a tenant's requests are out of order at node %d", client->node);
    client->count = count;
    if (count > client->tenants->count)
        client->tenants->count = count;
}

static void take_use(const struct client *client, const char *deed, int era, moment at)
{
    forbid(client, deed, flaw_of_use(client->tenants, client->login, era, at));
    note_use(client->tenants, client->login.user, era);
}

/* CLIENT TRACKING is a local command. So after an outage, an old password may show keys from before its revocation. */
static void take_key(const struct client *client, int era, moment written_at)
{
    struct login login = client->login;

    if (has_had_outage(client, client->listens_us) && written_at < login.at)
        login.at = written_at;
    forbid(client, "hears of a key", flaw_of_use(client->tenants, login, era, written_at));
    note_use(client->tenants, login.user, era);
}

static void take_change(struct client *admin, int number, const char *reply)
{
    struct tenants *tenants = admin->tenants;
    struct era *era = &tenants->eras[number];
    bool is_refused = cable_begins(reply, "-CLUSTERDOWN ") || cable_begins(reply, "-EXECABORT ");

    if (is_refused || reply[0] == '_' || cable_begins(reply, "*-1")) {
        era->state = ERA_VOID;
        check_void(tenants, number);
    } else if (reply[0] != '-' && strstr(reply, "\n-") == NULL) {
        acknowledge(tenants, era);
    }
    if (tenants->is_ending)
        return;
    stir(admin, era->user);
    rush(tenants, era->user);
}

/* Returns whether no change has ever taken away the right to a request. */
static bool is_untouched(const struct client *client, const struct asked *request)
{
    if (request->verb == LOG_IN)
        return request->is_due;
    if (client->login.user == ALICE)
        return client->login.era == NO_ERA && (request->verb == COUNT || request->verb == LOOK);
    return client->login.user == ADMIN || (client->login.user == DEFAULT && !client->tenants->locks);
}

static void take_error(const struct client *client, const struct asked *request, const char *reply)
{
    bool is_denial = strstr(reply, "NOPERM") != NULL || strstr(reply, "NOAUTH") != NULL ||
                     strstr(reply, "WRONGPASS") != NULL || strstr(reply, "ACL failure") != NULL;

    if (is_denial && is_untouched(client, request))
        sim_fail("node %d refuses a right that was never touched: %.*s", client->node, (int)strcspn(reply, "\r"),
                 reply);
    if (strstr(reply, "a later command may have") != NULL)
        check_no_answer(client->node, request->sent_us, reply + 1);
}

static void take_success(struct client *client, const struct asked *request, const char *reply)
{
    if (request->verb == LOG_IN) {
        client->login = request->login;
        note_use(client->tenants, client->login.user, client->login.era);
    } else if (request->verb == USE) {
        take_use(client, "reaches data", request->era, request->at);
        if (cable_begins(reply, "*2"))
            take_use(client, "pops an element", request->era, (moment)last_number(reply));
    } else if (request->verb == COUNT || request->verb == LOOK) {
        take_count(client, request, last_number(reply));
    } else if (request->verb == INSPECT) {
        take_inspection(client, request);
    } else if (request->verb == ENROL) {
        client->tenants->has_admin = true;
    } else if (request->verb == SEARCH && !cable_begins(reply, "*0")) {
        sim_fail("a tenant has written a key without the right");
    }
}

static void take_answer(struct client *client, const char *reply)
{
    if (client->request_count == 0 && client->listens_us != 0 && reply[0] == '-')
        return; /* the reason why it is disconnected */
    if (client->request_count == 0)
        sim_fail("a tenant gets a reply without a request: %s", reply);
    struct asked request = client->requests[0];

    memmove(client->requests, client->requests + 1, (size_t)--client->request_count * sizeof request);
    if (reply[0] == '-')
        take_error(client, &request, reply);
    else
        take_success(client, &request, reply);
    if (request.verb == CHANGE)
        take_change(client, request.era, reply);
}

static void take_reply(struct client *client, const char *reply)
{
    bool is_message = strstr(reply, "\nmessage\r") != NULL;

    sim_trace(the_sim, "tenant %td gets %.*s", client - client->tenants->list, (int)strcspn(reply, "\r"), reply);
    if (!is_message && strstr(reply, "\ninvalidate\r") == NULL) {
        take_answer(client, reply);
        return;
    }
    for (const char *name = reply; (name = strstr(name, "era:")) != NULL;) {
        char *end;
        int era = (int)strtol(name + strlen("era:"), &end, 10);

        if (is_message)
            take_use(client, "hears a message", era, (moment)last_number(reply));
        else
            take_key(client, era, (moment)strtol(end + 1, NULL, 10));
        name = end;
    }
}

static void hear(void *context, const uint8_t *bytes, size_t size)
{
    struct client *client = context;
    struct mailraft_buffer *input = &client->input;

    mailraft_buffer_put(input, bytes, size);
    mailraft_buffer_put(input, "", 1);
    for (char *text = (char *)input->bytes; (size = cable_replies_size(text, 1)) > 0;) {
        char next = text[size];

        text[size] = '\0';
        take_reply(client, text);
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
    return ((const struct client *)client)->request_count == 0;
}

static void finish(struct client *client, int64_t within_us)
{
    if (!sim_run_until(the_sim, client->request_count * within_us, is_answered, client))
        sim_fail("without a fault, a tenant gets no reply from node %d", client->node);
    hang_up(client);
}

void tenants_check(struct tenants *tenants, int64_t within_us)
{
    struct client *admin = &tenants->list[0];

    event_cancel(tenants->sim, &tenants->rush);
    tenants->is_ending = true;
    for (int i = 0; i < CLIENTS; i++)
        finish(&tenants->list[i], within_us);
    if (tenants->has_admin) {
        go_to(admin, sim_leader(tenants->sim));
        log_in(admin, ADMIN);
        ask(admin, (struct asked){.verb = SEARCH}, "KEYS era:*:" TRESPASS);
        finish(admin, within_us);
    }
    tenants->is_ending = false;
    sim_trace(tenants->sim, "tenants have seen %d changes, and have counted to %lld", tenants->acknowledged,
              (long long)tenants->count);
}

/* ---- All clients ---- */

struct tenants *tenants_new(struct sim *sim, int64_t timeout_us, bool locks)
{
    struct tenants *tenants = calloc(1, sizeof *tenants);

    assert(tenants != NULL);
    *tenants = (struct tenants){.rush.fire = rush_fire, .sim = sim, .timeout_us = timeout_us, .locks = locks};
    tenants->eras[tenants->era_count++] = (struct era){.user = DEFAULT, .state = ERA_BEGUN};
    for (int i = 0; i < CLIENTS; i++)
        tenants->list[i].tenants = tenants;
    return tenants;
}

void tenants_free(struct tenants *tenants)
{
    if (tenants == NULL)
        return;
    event_cancel(tenants->sim, &tenants->rush);
    for (int i = 0; i < CLIENTS; i++)
        hang_up(&tenants->list[i]);
    free(tenants);
}
