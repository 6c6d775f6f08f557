/* sentinel.c - SENTINEL: tells clients where the leader is, in the words of Redis Sentinel 7.0. To them, this cluster
 * looks like one watched master with the cluster's name:
 *
 *   master:    the leader
 *   replicas:  the other members that serve clients. Reads from them are not stale, because they ask the leader. They
 *              are listed because some clients do not read at all without replicas (node-redis with a pool of them).
 *   sentinels: all members that serve clients, except the one that is asked. A client at this node's own address for
 *              Sentinel is told those addresses of the others, and not of members without one.
 *
 * Questions about the master wait for a leader. In an outage (outage.h), there is neither a master nor a replica: the
 * address is null, both lists are empty, and MASTER is answered with an error. Then redis-py, ioredis, node-redis,
 * jedis and go-redis ask the next sentinel. If MASTER named a master that is down, node-redis would ask us again. */
#include "redis/finding/sentinel.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "redis/commands/local_commands.h"
#include "redis/finding/outage.h"
#include "redis/finding/roles.h"
#include "redis/waiting/subscriptions.h"

#define FAILOVER_TIMEOUT_MS 180000 /* Sentinel's default, which has no meaning here */

/* ---- Members ---- */

static bool has_master(const struct session *session)
{
    return !session->sessions->outage.lasts;
}

/* Returns the member that is called the master. There must be a route to a leader. */
static raft_id master_id(const struct sessions *sessions)
{
    return sessions->settings.present_as == PRESENT_STANDALONE ? sessions->status.leader_id
                                                               : roles_of(sessions).master.id;
}

/* Returns where clients reach the master. If it serves none, they reach it through this node. */
static const struct address *master_address(const struct session *session)
{
    const struct sessions *sessions = session->sessions;
    const struct address *address = client_address_of(&sessions->settings, master_id(sessions));
    return address != NULL ? address : &sessions->settings.client;
}

/* The replicas, or the other sentinels. */
struct others {
    int count;
    struct other {
        raft_id id;
        const struct address *address;
    } list[MEMBERS_MAX];
};

static struct others others_of(const struct sessions *sessions, raft_id but, bool as_sentinels)
{
    const struct sessions_settings *settings = &sessions->settings;
    struct others others = {.count = 0};
    for (int i = 0; i < settings->members.count; i++) {
        const struct member *member = &settings->members.list[i];
        const struct address *address = as_sentinels ? &member->sentinel : &member->client;
        if (member->id != but && address->port != 0 && roles_is_listed(sessions, member))
            others.list[others.count++] = (struct other){member->id, address};
    }
    return others;
}

static struct others replicas_of(const struct session *session)
{
    return others_of(session->sessions, master_id(session->sessions), false);
}

static struct others sentinels_of(const struct session *session)
{
    return others_of(session->sessions, session->sessions->settings.id, session->is_sentinel);
}

static int majority_of(const struct sessions *sessions)
{
    return (sessions->settings.members.count - status_count_learners(&sessions->status)) / 2 + 1;
}

/* ---- Facts about one master, replica or sentinel: a map of names and texts ---- */

struct facts {
    struct mailraft_buffer bytes;
    size_t count;
};

static void put_text(struct facts *facts, const char *name, const char *text)
{
    reply_put_text(&facts->bytes, name);
    reply_put_text(&facts->bytes, text);
    facts->count++;
}

static void put_number(struct facts *facts, const char *name, int64_t number)
{
    char text[32];
    snprintf(text, sizeof text, "%" PRId64, number);
    put_text(facts, name, text);
}

static void put_facts(struct session *session, struct facts *facts)
{
    reply_put_map(session_reply(session), facts->count, session_is_resp3(session));
    mailraft_buffer_put(session_reply(session), facts->bytes.bytes, facts->bytes.size);
    buffer_fini(&facts->bytes);
}

/* Puts the facts that all three have. kind: "master", "slave" or "sentinel". */
static void put_common(struct facts *facts, const struct sessions *sessions, const char *name, raft_id id,
                       const struct address *address, const char *kind)
{
    bool is_down = id != sessions->status.leader_id && !roles_is_connected(sessions, id);
    char identity[IDENTITY_TEXT_BYTES], flags[64];
    snprintf(flags, sizeof flags, "%s%s%s", is_down ? "s_down," : "", kind, is_down ? ",disconnected" : "");
    put_text(facts, "name", name);
    put_text(facts, "ip", address->host);
    put_number(facts, "port", address->port);
    put_text(facts, "runid", identity_of(&sessions->settings, id, identity));
    put_text(facts, "flags", flags);
    put_number(facts, "link-pending-commands", 0);
    put_number(facts, "link-refcount", 1);
    put_number(facts, "last-ping-sent", 0);
    put_number(facts, "last-ok-ping-reply", 0);
    put_number(facts, "last-ping-reply", 0);
    if (is_down)
        put_number(facts, "s-down-time", 0);
    put_number(facts, "down-after-milliseconds", sessions->settings.client_timeout_us / 1000);
}

static void put_master(struct session *session)
{
    const struct sessions *sessions = session->sessions;
    const struct sessions_settings *settings = &sessions->settings;
    raft_id leader_id = master_id(sessions);
    struct facts facts = {.count = 0};
    put_common(&facts, sessions, settings->cluster_name, leader_id, master_address(session), "master");
    put_number(&facts, "info-refresh", 0);
    put_text(&facts, "role-reported", "master");
    put_number(&facts, "role-reported-time", 0);
    put_number(&facts, "config-epoch", (int64_t)sessions->status.term);
    put_number(&facts, "num-slaves", replicas_of(session).count);
    put_number(&facts, "num-other-sentinels", sentinels_of(session).count);
    put_number(&facts, "quorum", majority_of(session->sessions));
    put_number(&facts, "failover-timeout", FAILOVER_TIMEOUT_MS);
    put_number(&facts, "parallel-syncs", 1);
    put_facts(session, &facts);
}

static void put_replica(struct session *session, raft_id id, const struct address *address)
{
    const struct sessions *sessions = session->sessions;
    struct facts facts = {.count = 0};
    char name[ADDRESS_TEXT_MAX];
    put_common(&facts, sessions, address_format(address, name, sizeof name), id, address, "slave");
    put_number(&facts, "info-refresh", 0);
    put_text(&facts, "role-reported", "slave");
    put_number(&facts, "role-reported-time", 0);
    put_number(&facts, "master-link-down-time", 0);
    put_text(&facts, "master-link-status", roles_is_connected(sessions, id) ? "ok" : "err");
    put_text(&facts, "master-host", master_address(session)->host);
    put_number(&facts, "master-port", master_address(session)->port);
    put_number(&facts, "slave-priority", 100);
    put_number(&facts, "slave-repl-offset", (int64_t)sessions->status.commit_index);
    put_number(&facts, "replica-announced", 1);
    put_facts(session, &facts);
}

static void put_sentinel(struct session *session, raft_id id, const struct address *address)
{
    struct facts facts = {.count = 0};
    char name[IDENTITY_TEXT_BYTES];
    identity_of(&session->sessions->settings, id, name);
    put_common(&facts, session->sessions, name, id, address, "sentinel");
    put_number(&facts, "last-hello-message", 0);
    put_text(&facts, "voted-leader", "?");
    put_number(&facts, "voted-leader-epoch", 0);
    put_facts(session, &facts);
}

static void put_others(struct session *session, struct others others,
                       void (*put)(struct session *session, raft_id id, const struct address *address))
{
    reply_put_array(session_reply(session), (size_t)others.count);
    for (int i = 0; i < others.count; i++)
        put(session, others.list[i].id, others.list[i].address);
}

/* ---- INFO ---- */

void sentinel_put_info(const struct session *session, struct mailraft_buffer *text)
{
    buffer_print(
        text, "sentinel_masters:1\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\n"
              "sentinel_running_scripts:0\r\nsentinel_scripts_queue_length:0\r\nsentinel_simulate_failure_flags:0\r\n");
    buffer_print(text, "master0:name=%s,", session->sessions->settings.cluster_name);
    if (session->sessions->status.open)
        buffer_print(text, "status=ok,address=%s:%u,slaves=%d", master_address(session)->host,
                     (unsigned)master_address(session)->port, replicas_of(session).count);
    else
        buffer_print(text, "status=%s,address=:0,slaves=0", has_master(session) ? "sdown" : "odown");
    buffer_print(text, ",sentinels=%d\r\n", sentinels_of(session).count + 1);
}

/* ---- The commands ---- */

static bool is_master(const struct session *session, struct text name)
{
    return text_equals_string(name, session->sessions->settings.cluster_name);
}

bool sentinel_check_master(struct session *session, struct text name)
{
    if (is_master(session, name))
        return true;
    reply_put_error(session_reply(session), "ERR No such master with that name");
    return false;
}

static void finish_masters(struct session *session)
{
    reply_put_array(session_reply(session), has_master(session));
    if (has_master(session))
        put_master(session);
}

/* If this command succeeds, Redis Insight assumes a Sentinel, and leaves the address that its user has given. */
void run_sentinel_masters(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (!session->is_sentinel && session->name != NULL && text_begins(text_from(session->name), "redisinsight"))
        reply_put_error(session_reply(session), "ERR unknown command 'sentinel' for Redis Insight at this address");
    else
        session_await_leader(session, finish_masters);
}

static void finish_master(struct session *session)
{
    if (has_master(session))
        put_master(session);
    else
        outage_put_error(session->sessions, session_reply(session));
}

void run_sentinel_master(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (sentinel_check_master(session, arguments[2]))
        session_await_leader(session, finish_master);
}

static void put_no_address(struct session *session)
{
    reply_put_null_array(session_reply(session), session_is_resp3(session));
}

static void finish_address(struct session *session)
{
    if (!has_master(session)) {
        put_no_address(session);
        return;
    }
    const struct address *address = master_address(session);
    char port[8];
    snprintf(port, sizeof port, "%u", (unsigned)address->port);
    reply_put_array(session_reply(session), 2);
    reply_put_text(session_reply(session), address->host);
    reply_put_text(session_reply(session), port);
}

void run_sentinel_get_master_addr_by_name(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (is_master(session, arguments[2]))
        session_await_leader(session, finish_address);
    else
        put_no_address(session);
}

static void finish_replicas(struct session *session)
{
    if (has_master(session))
        put_others(session, replicas_of(session), put_replica);
    else
        reply_put_array(session_reply(session), 0);
}

static void await_leader(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    session_await_leader(session, finish_replicas);
}

/* Asks for a new status, because the server does not send one for each change of its connections. */
void run_sentinel_replicas(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (sentinel_check_master(session, arguments[2]))
        session_ask_status(session, await_leader, NULL, NULL);
}

static void finish_sentinels(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    put_others(session, sentinels_of(session), put_sentinel);
}

void run_sentinel_sentinels(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (sentinel_check_master(session, arguments[2]))
        session_ask_status(session, finish_sentinels, NULL, NULL);
}

/* bytes: how many other members answer the leader; NULL: the leader has not said it, or there is none. */
static void finish_ckquorum(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)size;
    raft_index others = 0;
    if (bytes != NULL)
        memcpy(&others, bytes, sizeof others);
    int usable = 1 + (int)others;
    char text[128];
    snprintf(text, sizeof text, "OK %d usable Sentinels. Quorum and failover authorization can be reached", usable);
    if (usable >= majority_of(session->sessions))
        reply_put_simple(session_reply(session), text);
    else
        reply_put_error(session_reply(session),
                        "NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the majority and "
                        "authorize a failover",
                        usable);
}

/* Asks the leader, because it alone knows who answers heartbeats. */
static void ask_leader(struct session *session)
{
    int64_t until_us = clock_now_us() + session->sessions->settings.client_timeout_us;
    if (has_master(session))
        session_ask_replicas(session, 0, until_us, finish_ckquorum);
    else
        finish_ckquorum(session, NULL, NULL, 0);
}

void run_sentinel_ckquorum(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (sentinel_check_master(session, arguments[2]))
        session_await_leader(session, ask_leader);
}

void run_sentinel_myid(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    const struct sessions_settings *settings = &session->sessions->settings;
    char text[IDENTITY_TEXT_BYTES];
    reply_put_text(session_reply(session), identity_of(settings, settings->id, text));
}

/* ---- Without a login ---- */

bool sentinel_is_public(const struct session *session, const struct command *command, const struct text *words,
                        size_t count)
{
    static const char *const NAMES[] = {"client|setinfo",
                                        "client|setname",
                                        "hello",
                                        "ping",
                                        "punsubscribe",
                                        "role",
                                        "sentinel|get-master-addr-by-name",
                                        "sentinel|master",
                                        "sentinel|masters",
                                        "sentinel|myid",
                                        "sentinel|replicas",
                                        "sentinel|sentinels",
                                        "sentinel|slaves",
                                        "unsubscribe"};
    if (!session->is_sentinel || !session->sessions->settings.anonymous_sentinel || session->is_login_put_off)
        return false;
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++)
        if (strcmp(command->name, NAMES[i]) == 0)
            return true;
    /* Other channels would let anyone use up the memory for subscriptions. Lettuce subscribes to the pattern "*". */
    return command->run == run_subscription &&
           (subscriptions_name_only_sentinel(words, count) || (count == 2 && text_equals_string(words[1], "*")));
}
