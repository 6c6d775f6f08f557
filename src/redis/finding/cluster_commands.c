/* cluster_commands.c - CLUSTER, READONLY, READWRITE and ASKING, in the words of Redis 7.0.
 *
 * With present_as "cluster", clients see one shard that has all slots. roles.h says which member is its master. The
 * epochs are the term, so a client that compares the views of several nodes prefers the newest.
 *
 * Questions about the shard wait for a leader. In an outage (outage.h) they get -CLUSTERDOWN, so that the client asks
 * the next node. Redis would answer with the last view that it had, and clients would stay with that. */
#include <inttypes.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/finding/roles.h"
#include "resp/key_slot.h"

/* Returns false, with an error in session_reply(), unless this node presents itself as a part of a Redis Cluster. */
static bool check_enabled(struct session *session)
{
    if (session->sessions->settings.present_as == PRESENT_CLUSTER)
        return true;
    reply_put_error(session_reply(session), "ERR This instance has cluster support disabled");
    return false;
}

static void put_identity(struct session *session, raft_id id)
{
    char text[IDENTITY_TEXT_BYTES];
    reply_put_text(session_reply(session), identity_of(&session->sessions->settings, id, text));
}

static void put_verbatim(struct session *session, struct mailraft_buffer *text)
{
    reply_put_verbatim(session_reply(session), text->bytes, text->size, session_is_resp3(session));
    buffer_fini(text);
}

/* ---- Waiting for the shard ---- */

/* Returns false, with an error in session_reply(), if there is no master. */
static bool find_shard(struct session *session, struct roles *roles)
{
    *roles = roles_of(session->sessions);
    if (!roles->has_master)
        reply_put_error(session_reply(session), "CLUSTERDOWN The cluster is down");
    return roles->has_master;
}

struct question {
    void (*finish)(struct session *session);
};

static void await_leader(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    const struct question *question = context;
    session_await_leader(session, question->finish);
}

/* Asks for a new status first, to know who is connected. question: must outlive the command. */
static void ask(struct session *session, struct question *question)
{
    if (check_enabled(session))
        session_ask_status(session, await_leader, NULL, question);
}

/* ---- SLOTS ---- */

static void put_slots_node(struct session *session, const struct shown_node *node)
{
    struct mailraft_buffer *reply = session_reply(session);
    reply_put_array(reply, 4);
    reply_put_text(reply, node->client->host);
    reply_put_integer(reply, node->client->port);
    put_identity(session, node->id);
    reply_put_map(reply, 0, session_is_resp3(session));
}

/* Leaves out the replicas that are down, as Redis does. */
static void finish_slots(struct session *session)
{
    struct mailraft_buffer *reply = session_reply(session);
    struct roles roles;
    if (!find_shard(session, &roles))
        return;
    reply_put_array(reply, 1);
    size_t at = reply->size, count = 3;
    reply_put_integer(reply, 0);
    reply_put_integer(reply, SLOT_COUNT - 1);
    put_slots_node(session, &roles.master);
    for (int i = 0; i < roles.replica_count; i++)
        if (roles.replicas[i].is_connected) {
            put_slots_node(session, &roles.replicas[i]);
            count++;
        }
    reply_insert_array(reply, at, count);
}

void run_cluster_slots(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    static struct question question = {finish_slots};
    ask(session, &question);
}

/* ---- SHARDS ---- */

static void put_shards_node(struct session *session, const struct shown_node *node, const char *role)
{
    struct mailraft_buffer *reply = session_reply(session);
    reply_put_map(reply, 7, session_is_resp3(session));
    reply_put_text(reply, "id");
    put_identity(session, node->id);
    reply_put_text(reply, "port");
    reply_put_integer(reply, node->client->port);
    reply_put_pair(reply, "ip", node->client->host);
    reply_put_pair(reply, "endpoint", node->client->host);
    reply_put_pair(reply, "role", role);
    reply_put_text(reply, "replication-offset");
    reply_put_integer(reply, (int64_t)node->offset);
    reply_put_pair(reply, "health", node->is_connected ? "online" : "fail");
}

static void finish_shards(struct session *session)
{
    struct mailraft_buffer *reply = session_reply(session);
    struct roles roles;
    if (!find_shard(session, &roles))
        return;
    reply_put_array(reply, 1);
    reply_put_map(reply, 2, session_is_resp3(session));
    reply_put_text(reply, "slots");
    reply_put_array(reply, 2);
    reply_put_integer(reply, 0);
    reply_put_integer(reply, SLOT_COUNT - 1);
    reply_put_text(reply, "nodes");
    reply_put_array(reply, 1 + (size_t)roles.replica_count);
    put_shards_node(session, &roles.master, "master");
    for (int i = 0; i < roles.replica_count; i++)
        put_shards_node(session, &roles.replicas[i], "replica");
}

void run_cluster_shards(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    static struct question question = {finish_shards};
    ask(session, &question);
}

/* ---- NODES and REPLICAS ---- */

/* Appends a node's line, without its end. The port for peers stands for that of the cluster bus. */
static void print_node(struct mailraft_buffer *text, const struct sessions *sessions, const struct roles *roles,
                       const struct shown_node *node)
{
    const struct sessions_settings *settings = &sessions->settings;
    char identity[IDENTITY_TEXT_BYTES], master[IDENTITY_TEXT_BYTES];
    bool is_master = node->id == roles->master.id;
    buffer_print(text, "%s %s:%u@%u %s%s%s %s 0 %" PRId64 " %" PRIu64 " %s", identity_of(settings, node->id, identity),
                 node->client->host, (unsigned)node->client->port, (unsigned)node->peer_port,
                 node->id == settings->id ? "myself," : "", is_master ? "master" : "slave",
                 node->is_connected ? "" : ",fail", is_master ? "-" : identity_of(settings, roles->master.id, master),
                 node->is_connected ? clock_wall_us() / 1000 : 0, sessions->status.term,
                 node->is_connected ? "connected" : "disconnected");
    if (is_master)
        buffer_print(text, " 0-%d", SLOT_COUNT - 1);
}

static void finish_nodes(struct session *session)
{
    struct mailraft_buffer text = {.bytes = NULL};
    struct roles roles;
    if (!find_shard(session, &roles))
        return;
    for (int i = -1; i < roles.replica_count; i++) {
        print_node(&text, session->sessions, &roles, i < 0 ? &roles.master : &roles.replicas[i]);
        mailraft_buffer_put(&text, "\n", 1);
    }
    put_verbatim(session, &text);
}

void run_cluster_nodes(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    static struct question question = {finish_nodes};
    ask(session, &question);
}

static void finish_replicas(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    const raft_id *id = context;
    struct roles roles;
    if (!find_shard(session, &roles))
        return;
    if (*id != roles.master.id) {
        reply_put_error(session_reply(session), "ERR The specified node is not a master");
        return;
    }
    reply_put_array(session_reply(session), (size_t)roles.replica_count);
    for (int i = 0; i < roles.replica_count; i++) {
        struct mailraft_buffer line = {.bytes = NULL};
        print_node(&line, session->sessions, &roles, &roles.replicas[i]);
        reply_put_bulk(session_reply(session), line.bytes, line.size);
        buffer_fini(&line);
    }
}

/* Does not wait for a leader, because the client asks about the master that it knows. */
void run_cluster_replicas(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    const struct sessions_settings *settings = &session->sessions->settings;
    if (!check_enabled(session))
        return;
    for (int i = 0; i < settings->members.count; i++) {
        char identity[IDENTITY_TEXT_BYTES];
        if (text_equals_string(arguments[2], identity_of(settings, settings->members.list[i].id, identity))) {
            raft_id *id = memory_new(sizeof *id);
            *id = settings->members.list[i].id;
            session_ask_status(session, finish_replicas, memory_free, id);
            return;
        }
    }
    reply_put_error(session_reply(session), "ERR Unknown node %.*s",
                    (int)(arguments[2].size < 128 ? arguments[2].size : 128), (const char *)arguments[2].bytes);
}

/* ---- INFO ---- */

static void finish_info(struct session *session)
{
    const struct sessions *sessions = session->sessions;
    struct mailraft_buffer text = {.bytes = NULL};
    bool is_up = roles_of(sessions).has_master;
    int known = 0;
    for (int i = 0; i < sessions->settings.members.count; i++)
        known += roles_is_listed(sessions, &sessions->settings.members.list[i]);
    buffer_print(&text,
                 "cluster_state:%s\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%d\r\ncluster_slots_pfail:0\r\n"
                 "cluster_slots_fail:%d\r\ncluster_known_nodes:%d\r\ncluster_size:1\r\n"
                 "cluster_current_epoch:%" PRIu64 "\r\ncluster_my_epoch:%" PRIu64 "\r\n"
                 "cluster_stats_messages_sent:0\r\ncluster_stats_messages_received:0\r\n"
                 "total_cluster_links_buffer_limit_exceeded:0\r\n",
                 is_up ? "ok" : "fail", SLOT_COUNT, is_up ? SLOT_COUNT : 0, is_up ? 0 : SLOT_COUNT,
                 known > 0 ? known : 1, sessions->status.term, sessions->status.term);
    put_verbatim(session, &text);
}

void run_cluster_info(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (check_enabled(session))
        session_await_leader(session, finish_info);
}

/* ---- Answers that need no leader ---- */

void run_cluster_myid(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (check_enabled(session))
        put_identity(session, session->sessions->settings.id);
}

void run_cluster_myshardid(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (check_enabled(session))
        put_identity(session, 0); /* no member has this id, so the identity is the cluster's */
}

void run_cluster_keyslot(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (check_enabled(session))
        reply_put_integer(session_reply(session), key_slot(arguments[2]));
}

void run_cluster_help(struct session *session, const struct text *arguments, size_t count)
{
    if (check_enabled(session))
        run_help(session, arguments, count);
}

/* ---- READONLY, READWRITE and ASKING change nothing, because every node takes every command ---- */

void run_readonly(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (session->sessions->settings.present_as == PRESENT_REPLICAS || check_enabled(session))
        reply_put_simple(session_reply(session), "OK");
}

void run_asking(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (check_enabled(session))
        reply_put_simple(session_reply(session), "OK");
}
