#include "move/live/shards.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"

#define ASKING_S    5  /* a server that stays silent for longer is passed over, because another may have taken over */
#define ANNOUNCED_S 2  /* for a connection to an announced address, if the URL's address can take its place */
#define TRIES_MAX   50 /* connections through a load balancer, until one leads to the right node */

/* The result of one search. */
struct survey {
    const struct plan *plan;
    const struct side *side;
    struct mailraft_error *err;
    struct mailraft_buffer found, guides; /* of struct shard, and of struct address */
    struct slot_set assigned;
    uint64_t epochs;
    char guide_id[sizeof((struct shard *)NULL)->id]; /* if its shard has the address that it announces */
    bool distrusts_announced;
};

static struct shard make_shard(const struct side *side, const struct address *address)
{
    struct shard shard = {.server = side->server};
    shard.server.address = *address;
    transport_name(&shard.server, shard.name);
    return shard;
}

static void open_briefly(struct remote *remote, struct client_settings settings, struct mailraft_error *err)
{
    settings.timeout_s = ASKING_S;
    remote_open(remote, &settings, err);
}

/* ---- One server ---- */

struct facts {
    bool is_sentinel, is_in_cluster, is_replica;
    const char *doubt; /* why a replica may lack data; NULL: it does not */
};

/* Takes the answer to HELLO, which needs no right. It names the mode and the role, but not the state of the link. */
static struct facts read_hello(struct remote *remote)
{
    struct facts facts = {.doubt = NULL};
    struct answer answer = remote_take(remote);
    for (int64_t left = answer.type == '*' ? answer.number : 0; left > 0 && !remote->failed; left--) {
        answer = remote_take(remote);
        left += answer.type == '*' && answer.number > 0 ? answer.number : 0;
        facts.is_sentinel |= text_is(answer.text, "sentinel");
        facts.is_in_cluster |= text_is(answer.text, "cluster");
        facts.is_replica |= text_is(answer.text, "replica");
    }
    if (facts.is_replica)
        facts.doubt = "does not report in INFO whether it is connected to its primary";
    return facts;
}

/* A node of mailraft has no facts: it answers with all data or not at all, whatever it presents itself as. */
static struct facts examine(struct remote *remote)
{
    remote_say(remote, "INFO");
    struct answer answer = remote_take(remote);
    struct text info = answer.text;
    if (answer.type == '-' && (text_begins(info, "NOPERM") || text_begins(info, "ERR"))) {
        remote_say(remote, "RAFT");
        if (!text_begins(remote_take(remote).text, "ERR unknown command"))
            return (struct facts){.doubt = NULL};
        remote_say(remote, "HELLO 2");
        return read_hello(remote);
    }
    if (answer.type == '-')
        remote_refuse(remote, "INFO", info);
    if (remote->failed || text_contains(info, "mailraft_version:"))
        return (struct facts){.doubt = NULL};
    if (text_contains(info, "\nloading:1"))
        remote_refuse(remote, "the request for its data", text_from("LOADING it is still loading its dataset"));
    struct facts facts = {text_contains(info, "_mode:sentinel"), text_contains(info, "\ncluster_enabled:1"),
                          text_contains(info, "\nrole:slave"), NULL};
    if (text_contains(info, "\nmaster_link_status:down"))
        facts.doubt = text_contains(info, "\nmaster_link_down_since_seconds:-1")
                          ? "has not reached its primary since it was started"
                          : "has lost the link to its primary";
    return facts;
}

static void copy_id(char *id, size_t size, struct text text)
{
    snprintf(id, size, "%.*s", (int)text.size, text.size > 0 ? (const char *)text.bytes : "");
}

/* nodes: the server's reply to CLUSTER NODES, or empty. */
static bool take_lone(struct survey *survey, struct facts facts, struct text nodes)
{
    struct shard shard = make_shard(survey->side, &survey->side->server.address);
    struct node_line own = cluster_own_line(nodes);
    copy_id(shard.id, sizeof shard.id, own.id);
    cluster_read_view(nodes, &shard.slots);
    shard.is_replica = text_contains(own.flags, "slave");
    while (nodes.size > 0) {
        struct node_line line = cluster_take_line(&nodes);
        if (text_equals(line.id, own.primary))
            cluster_read_address(&line, shard.server.authorities != NULL, &shard.primary);
    }
    if (facts.is_sentinel)
        return error_raise(survey->err, &SERVER_ERROR,
                           "%s is a Sentinel. Use --master NAME to select the master to copy from", shard.name);
    /* A replica that has not yet noticed the loss of its primary passes this check. */
    if (facts.doubt != NULL && !survey->plan->takes_incomplete)
        return error_raise(
            survey->err, &NETWORK_ERROR,
            "%s is a replica that %s, so it may be missing data. Copy from the primary instead, or use --incomplete",
            shard.name, facts.doubt);
    mailraft_buffer_put(&survey->found, &shard, sizeof shard);
    return true;
}

/* ---- Sentinel ---- */

/* Sentinels often have no password, or another one than the servers. */
static void open_sentinel(struct remote *remote, const struct client_settings *settings, struct mailraft_error *err)
{
    struct client_settings own = *settings;
    const char *password = getenv("MAILRAFT_SENTINEL_PASSWORD");
    own.user = own.passwords[1] = NULL;
    own.passwords[0] = password != NULL && password[0] != '\0' ? password : NULL;
    own.greets = true;
    open_briefly(remote, own, err);
    if (!remote->failed || err->os_errno != EACCES || own.passwords[0] != NULL || settings->passwords[0] == NULL)
        return;
    remote_close(remote);
    open_briefly(remote, *settings, err);
}

static void note_sentinels(struct survey *survey, struct remote *remote)
{
    struct words fields = {.count = 0};
    remote_put_words(remote, (const char *[]){"SENTINEL", "SENTINELS", survey->side->master, NULL});
    for (int64_t left = remote_take(remote).number; left > 0 && !remote->failed; left--) {
        struct text host = {NULL, 0}, port = {NULL, 0};
        struct address address;
        remote_take_words(remote, &fields);
        for (size_t i = 0; i + 1 < fields.count; i += 2) {
            host = text_is(fields.list[i], "ip") ? fields.list[i + 1] : host;
            port = text_is(fields.list[i], "port") ? fields.list[i + 1] : port;
        }
        if (remote_read_address(host, port, &address))
            mailraft_buffer_put(&survey->guides, &address, sizeof address);
    }
    words_fini(&fields);
}

static bool take_primary(struct survey *survey, const struct address *address)
{
    struct shard shard = make_shard(survey->side, address);
    struct remote remote;
    open_briefly(&remote, shard.server, survey->err);
    struct facts facts = examine(&remote);
    remote_close(&remote);
    mailraft_buffer_put(&survey->found, &shard, sizeof shard);
    return !remote.failed &&
           (!facts.is_replica ||
            error_raise(survey->err, &NETWORK_ERROR,
                        "Sentinel reports %s as the master, but that server is not currently a primary", shard.name));
}

static bool ask_sentinel(struct survey *survey, const struct shard *guide)
{
    struct remote remote;
    struct words words = {.count = 0};
    struct address address;
    open_sentinel(&remote, &guide->server, survey->err);
    remote_put_words(&remote, (const char *[]){"SENTINEL", "GET-MASTER-ADDR-BY-NAME", survey->side->master, NULL});
    remote_take_words(&remote, &words);
    bool is_known = words.count == 2 && remote_read_address(words.list[0], words.list[1], &address);
    words_fini(&words);
    note_sentinels(survey, &remote);
    remote_close(&remote);
    if (remote.failed)
        return error_prefix(survey->err, "Couldn't query the Sentinel");
    return is_known ? take_primary(survey, &address)
                    : error_raise(survey->err, &SERVER_ERROR, "The Sentinel %s has no master named %s", guide->name,
                                  survey->side->master);
}

/* ---- Cluster ---- */

static struct text ask_nodes(struct remote *remote)
{
    remote_say(remote, "CLUSTER NODES");
    struct answer answer = remote_take(remote);
    if (answer.type == '-')
        remote_refuse(remote,
                      "CLUSTER NODES, so the other shards cannot be found (use --one-shard to copy only this shard)",
                      answer.text);
    return remote->failed ? (struct text){NULL, 0} : answer.text;
}

/* Returns the node's reply to CLUSTER NODES, if the shard has an ID. */
static struct text open_node(struct remote *remote, const struct shard *shard, struct client_settings settings,
                             struct mailraft_error *err)
{
    for (int tries = 1;; tries++) {
        remote_open(remote, &settings, err);
        struct text lines = shard->id[0] != '\0' ? ask_nodes(remote) : (struct text){NULL, 0};
        if (remote->failed || text_equals_string(cluster_own_line(lines).id, shard->id))
            return lines;
        if (tries == TRIES_MAX) {
            remote->failed = !error_raise(err, &NETWORK_ERROR, "%s does not lead to the Redis Cluster's node %s",
                                          shard->name, shard->id);
            return (struct text){NULL, 0};
        }
        remote_close(remote);
    }
}

void shard_open(struct remote *remote, const struct shard *shard, int32_t timeout_s, struct mailraft_error *err)
{
    struct client_settings settings = shard->server;
    settings.timeout_s = timeout_s != 0 ? timeout_s : settings.timeout_s;
    open_node(remote, shard, settings, err);
}

bool shard_confirm_skipped(const struct shard *shard, const struct plan *plan, struct mailraft_error *err)
{
    struct client_settings settings = shard->server;
    struct slot_view view = {.owned = 0};
    struct remote primary;
    if (!shard->is_replica || plan->takes_incomplete)
        return true;
    settings.address = shard->primary;
    if (settings.address.port != 0) {
        open_briefly(&primary, settings, err);
        cluster_read_view(ask_nodes(&primary), &view);
        remote_close(&primary);
    }
    return (view.owned == shard->slots.owned && view.importing.count == shard->slots.importing.count) ||
           error_raise(err, &SERVER_ERROR,
                       "The replica %s has keys in slots that its primary may be importing. Copy from the primary "
                       "instead, or use --incomplete to skip these keys",
                       shard->name);
}

static void note_nodes(struct survey *survey, const struct shard *guide, struct text lines)
{
    struct text others = lines;
    text_take_until(&others, '\n');
    while (lines.size > 0) {
        struct node_line line = cluster_take_line(&lines);
        struct address address = guide->server.address;
        bool is_guide = text_contains(line.flags, "myself");
        bool is_announced = (!is_guide || (others.size > 0 && !survey->distrusts_announced)) &&
                            cluster_read_address(&line, guide->server.authorities != NULL, &address);
        if (!is_guide && !is_announced)
            continue;
        mailraft_buffer_put(&survey->guides, &address, sizeof address);
        if (!text_contains(line.flags, "master") || line.ranges.size == 0)
            continue;
        struct shard shard = make_shard(survey->side, &address);
        copy_id(shard.id, sizeof shard.id, line.id);
        if (is_guide && is_announced && strcmp(shard.name, guide->name) != 0)
            strcpy(survey->guide_id, shard.id);
        shard.first_slot = strtoull((const char *)line.ranges.bytes, NULL, 10); /* a line end follows the reply */
        shard.slots.owned = bytes_checksum(line.ranges.bytes, line.ranges.size);
        mailraft_buffer_put(&survey->found, &shard, sizeof shard);
        slot_set_add(&survey->assigned, line.ranges);
    }
}

/* Gives the guide's own shard the guide's address, if the announced one does not lead there. */
static struct text open_primary(struct remote *remote, struct survey *survey, struct shard *shard,
                                const struct shard *guide)
{
    struct client_settings settings = shard->server;
    bool has_choice = shard->id[0] != '\0' && strcmp(shard->id, survey->guide_id) == 0;
    settings.timeout_s = ASKING_S;
    settings.connect_s = has_choice ? ANNOUNCED_S : settings.connect_s;
    struct text lines = open_node(remote, shard, settings, survey->err);
    if (!remote->failed || !has_choice)
        return lines;
    remote_close(remote);
    shard->server = guide->server;
    strcpy(shard->name, guide->name);
    survey->guide_id[0] = '\0';
    survey->distrusts_announced = true;
    return open_primary(remote, survey, shard, guide);
}

/* Asks a primary itself, because only its own line shows the slots that are on their way. */
static bool check_shard(struct survey *survey, struct shard *shard, const struct shard *guide)
{
    struct remote remote;
    uint64_t expected = shard->slots.owned;
    struct text lines = open_primary(&remote, survey, shard, guide);
    struct node_line own = cluster_own_line(lines);
    cluster_read_view(lines, &shard->slots);
    survey->epochs += own.epoch;
    remote_close(&remote);
    if (remote.failed)
        return error_prefix(survey->err,
                            "Couldn't query all shards of the Redis Cluster (use --one-shard to copy only one)");
    if (own.moves.size > 0 && !survey->plan->takes_incomplete)
        return error_raise(survey->err, &SERVER_ERROR,
                           "Slots of %s are being migrated, so keys could be missed. Try again when the migration has "
                           "finished, or use --incomplete",
                           shard->name);
    return (own.ranges.size > 0 && shard->slots.owned == expected) ||
           error_raise(survey->err, &NETWORK_ERROR, "The nodes of the Redis Cluster disagree about the slots of %s",
                       shard->name);
}

static int by_first_slot(const void *left, const void *right)
{
    const struct shard *a = left, *b = right;
    return (a->first_slot > b->first_slot) - (a->first_slot < b->first_slot);
}

static bool ask_node(struct survey *survey, const struct shard *guide)
{
    struct remote remote;
    open_briefly(&remote, guide->server, survey->err);
    note_nodes(survey, guide, ask_nodes(&remote));
    remote_close(&remote);
    struct shard *list = (void *)survey->found.bytes;
    size_t count = survey->found.size / sizeof *list;
    if (remote.failed)
        return false;
    if (count == 0 || (survey->assigned.count < SLOT_COUNT && !survey->plan->takes_incomplete))
        return error_raise(survey->err, &NETWORK_ERROR,
                           "According to %s, only %d of the Redis Cluster's %d slots are assigned to a shard. Use "
                           "--incomplete or --one-shard",
                           guide->name, (int)survey->assigned.count, SLOT_COUNT);
    qsort(list, count, sizeof *list, by_first_slot);
    for (size_t i = 0; i < count; i++)
        if (!check_shard(survey, &list[i], guide))
            return false;
    return true;
}

/* ---- The whole ---- */

static void adopt(struct shards *shards, struct survey *survey)
{
    shards->count = survey->found.size / sizeof *shards->list;
    shards->list = memcpy(memory_resize(shards->list, survey->found.size), survey->found.bytes, survey->found.size);
    shards->epochs = survey->epochs;
    shards->distrusts_announced = survey->distrusts_announced;
    shards->layout = 0;
    for (size_t i = 0; i < shards->count; i++)
        shards->layout += shards->list[i].slots.owned;
    const struct slot_set *importing = &shards->list[0].slots.importing;
    if (shards->count == 1 && importing->count > 0) /* nothing else would show that an import has begun */
        shards->layout += bytes_checksum(importing->bits, sizeof importing->bits);
    struct mailraft_buffer old = shards->guides;
    shards->guides = survey->guides;
    survey->guides = old;
}

/* A server that is followed may have died, and must not hold up the rest of its stream for long. */
static bool ask_named_server(struct shards *shards, struct survey *survey, const struct shard *guide)
{
    struct remote remote;
    struct answer nodes = {.type = 0};
    shard_open(&remote, guide, shards->layout != 0 ? ASKING_S : 0, survey->err);
    struct facts facts = examine(&remote);
    bool is_whole_cluster = facts.is_in_cluster && !shards->plan->takes_one_shard;
    if (facts.is_in_cluster && !is_whole_cluster) {
        remote_say(&remote, "CLUSTER NODES");
        nodes = remote_take(&remote);
        if (nodes.type == '-' && !text_begins(nodes.text, "ERR") && !text_begins(nodes.text, "NOPERM"))
            remote_refuse(&remote, "CLUSTER NODES", nodes.text);
    }
    bool good = !remote.failed &&
                (is_whole_cluster || take_lone(survey, facts, nodes.type == '$' ? nodes.text : text_from("")));
    remote_close(&remote);
    if (!good || !is_whole_cluster)
        return good;
    shards->topology = TOPOLOGY_CLUSTER;
    return ask_node(survey, guide);
}

/* A guide that has answered is the first one to be asked next time. */
static bool ask_guide(struct shards *shards, struct address address, struct mailraft_error *err)
{
    struct survey survey = {shards->plan, shards->side, .err = err, .distrusts_announced = shards->distrusts_announced};
    struct shard guide = make_shard(shards->side, &address);
    mailraft_buffer_put(&survey.guides, &address, sizeof address);
    bool good = shards->topology == TOPOLOGY_SENTINEL  ? ask_sentinel(&survey, &guide)
                : shards->topology == TOPOLOGY_CLUSTER ? ask_node(&survey, &guide)
                                                       : ask_named_server(shards, &survey, &guide);
    if (good)
        adopt(shards, &survey);
    buffer_fini(&survey.found);
    buffer_fini(&survey.guides);
    return good;
}

bool shards_find(struct shards *shards, struct mailraft_error *err)
{
    if (shards->side->master != NULL)
        shards->topology = TOPOLOGY_SENTINEL;
    if (shards->guides.size == 0)
        return ask_guide(shards, shards->side->server.address, err);
    const struct address *guides = (const void *)shards->guides.bytes;
    for (size_t i = 0; i < shards->guides.size / sizeof *guides; i++) {
        if (ask_guide(shards, guides[i], err))
            return true;
        if (!error_is(err, &NETWORK_ERROR))
            break;
    }
    return false;
}

bool shards_confirm(struct shards *shards, struct mailraft_error *err)
{
    uint64_t layout = shards->layout, epochs = shards->epochs;
    return shards_find(shards, err) &&
           ((layout == shards->layout && epochs == shards->epochs) || shards->plan->takes_incomplete ||
            error_raise(err, &SERVER_ERROR,
                        "Slots of %s moved, or a shard failed over, while the data was being read, so keys could be "
                        "missing. Try again, or use --incomplete",
                        shards->side->name));
}

void shards_fini(struct shards *shards)
{
    memory_free(shards->list);
    buffer_fini(&shards->guides);
}
