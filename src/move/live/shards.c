#include "move/live/shards.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"
#include "resp/number.h"

#define SLOT_COUNT 16384
#define ASKING_S   5 /* a server that stays silent for longer is passed over, because another may have taken over */

/* The result of one search. */
struct survey {
    const struct plan *plan;
    const struct side *side;
    struct mailraft_error *err;
    struct mailraft_buffer found, guides; /* of struct shard, and of struct address */
    uint64_t slot_count, epochs;
};

static uint64_t number_of(struct text digits)
{
    int64_t number;
    return number_read(digits, &number) ? (uint64_t)number : 0;
}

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

static bool take_lone(struct survey *survey, struct facts facts)
{
    struct shard shard = make_shard(survey->side, &survey->side->server.address);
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

/* A line of CLUSTER NODES: ID IP:PORT@BUS[,HOSTNAME] FLAGS PRIMARY PING PONG EPOCH LINK SLOTS... */
struct node_line {
    struct text place, flags, epoch, slots;
};

static struct node_line take_node_line(struct text *lines)
{
    struct text rest = text_take_until(lines, '\n'), words[8];
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        words[i] = text_take_until(&rest, ' ');
    return (struct node_line){words[1], words[2], words[6], rest};
}

/* A certificate names the host, so the name is preferred with TLS. */
static bool read_place(struct text place, const struct shard *guide, struct address *address)
{
    struct text numbers = text_take_until(&place, ','), name = text_take_until(&place, ',');
    struct text host = text_take_until(&numbers, '@');
    const uint8_t *colon = host.size > 0 ? memrchr(host.bytes, ':', host.size) : NULL;
    if (colon == NULL)
        return false;
    struct text port = text_behind(host, (size_t)(colon + 1 - host.bytes));
    host.size -= port.size + 1;
    return remote_read_address(name.size > 0 && guide->server.authorities != NULL ? name : host, port, address);
}

static uint64_t count_slots(struct text ranges)
{
    uint64_t count = 0;
    while (ranges.size > 0) {
        struct text last = text_take_until(&ranges, ' '), first = text_take_until(&last, '-');
        count += last.size > 0 ? number_of(last) - number_of(first) + 1 : 1;
    }
    return count;
}

/* Returns the ranges of a line, without the slots on their way, which follow in brackets. */
static struct text owned_slots(struct node_line line)
{
    struct text ranges = text_take_until(&line.slots, '[');
    ranges.size -= ranges.size > 0 && ranges.bytes[ranges.size - 1] == ' ';
    return ranges;
}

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

static void note_nodes(struct survey *survey, const struct shard *guide, struct text lines)
{
    while (lines.size > 0) {
        struct node_line line = take_node_line(&lines);
        struct address address = guide->server.address;
        if (!text_contains(line.flags, "myself") && !read_place(line.place, guide, &address))
            continue;
        mailraft_buffer_put(&survey->guides, &address, sizeof address);
        struct text ranges = owned_slots(line), rest = ranges, first = text_take_until(&rest, ' ');
        if (!text_contains(line.flags, "master") || ranges.size == 0)
            continue;
        struct shard shard = make_shard(survey->side, &address);
        shard.first_slot = number_of(text_take_until(&first, '-'));
        shard.slots = bytes_checksum(ranges.bytes, ranges.size);
        mailraft_buffer_put(&survey->found, &shard, sizeof shard);
        survey->slot_count += count_slots(ranges);
    }
}

/* Asks a primary itself, because only its own line shows the slots that are on their way. */
static bool check_shard(struct survey *survey, const struct shard *shard)
{
    struct remote remote;
    struct node_line own = {.flags.size = 0};
    open_briefly(&remote, shard->server, survey->err);
    for (struct text lines = ask_nodes(&remote); lines.size > 0 && !text_contains(own.flags, "myself");)
        own = take_node_line(&lines);
    struct text ranges = owned_slots(own);
    bool agrees = ranges.size > 0 && bytes_checksum(ranges.bytes, ranges.size) == shard->slots;
    bool is_moving = ranges.size < own.slots.size;
    survey->epochs += number_of(own.epoch);
    remote_close(&remote);
    if (remote.failed)
        return error_prefix(survey->err,
                            "Couldn't query all shards of the Redis Cluster (use --one-shard to copy only one)");
    if (is_moving && !survey->plan->takes_incomplete)
        return error_raise(survey->err, &SERVER_ERROR,
                           "Slots of %s are being migrated, so keys could be missed. Try again when the migration has "
                           "finished, or use --incomplete",
                           shard->name);
    return agrees || error_raise(survey->err, &NETWORK_ERROR,
                                 "The nodes of the Redis Cluster disagree about the slots of %s", shard->name);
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
    if (count == 0 || (survey->slot_count < SLOT_COUNT && !survey->plan->takes_incomplete))
        return error_raise(survey->err, &NETWORK_ERROR,
                           "According to %s, only %d of the Redis Cluster's %d slots are assigned to a shard. Use "
                           "--incomplete or --one-shard",
                           guide->name, (int)survey->slot_count, SLOT_COUNT);
    qsort(list, count, sizeof *list, by_first_slot);
    for (size_t i = 0; i < count; i++)
        if (!check_shard(survey, &list[i]))
            return false;
    return true;
}

/* ---- The whole ---- */

static void adopt(struct shards *shards, struct survey *survey)
{
    shards->count = survey->found.size / sizeof *shards->list;
    shards->list = memcpy(memory_resize(shards->list, survey->found.size), survey->found.bytes, survey->found.size);
    shards->epochs = survey->epochs;
    shards->layout = 0;
    for (size_t i = 0; i < shards->count && shards->count > 1; i++)
        shards->layout += shards->list[i].slots;
    struct mailraft_buffer old = shards->guides;
    shards->guides = survey->guides;
    survey->guides = old;
}

static bool ask_named_server(struct shards *shards, struct survey *survey, const struct shard *guide)
{
    struct remote remote;
    remote_open(&remote, &guide->server, survey->err);
    struct facts facts = examine(&remote);
    remote_close(&remote);
    if (remote.failed)
        return false;
    if (!facts.is_in_cluster || shards->plan->takes_one_shard)
        return take_lone(survey, facts);
    shards->topology = TOPOLOGY_CLUSTER;
    return ask_node(survey, guide);
}

/* A guide that has answered is the first one to be asked next time. */
static bool ask_guide(struct shards *shards, struct address address, struct mailraft_error *err)
{
    struct survey survey = {shards->plan, shards->side, .err = err};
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
