#include "config/node_config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <json-c/json.h>

#include "config/address.h"
#include "raft/succession.h"
#include "storage/segment.h"

#define ENTRY_BYTES_USUAL (16 * CONFIG_MIB) /* room for a transaction of 100,000 small commands, and more */
#define FIRST_HEAD_BYTES  64                /* of a frame in the first release */

void node_config_complete_port(struct tls_port *port, const struct tls_files *files, bool is_optional)
{
    port->used = port->used && files->certificate[0] != '\0';
    port->required = port->used && !is_optional;
}

/* ---- Members ---- */

bool node_config_check_apart(const char *path, const struct member *member, const char *other_path,
                             const struct member *other, struct mailraft_error *err)
{
    static const char *const NAMES[] = {"peer", "client", "admin", "sentinel"};
    const struct address *const ours[] = {&member->peer, &member->client, &member->admin, &member->sentinel};
    const struct address *const theirs[] = {&other->peer, &other->client, &other->admin, &other->sentinel};
    const size_t count = sizeof NAMES / sizeof *NAMES;
    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < (member == other ? i : count); j++) {
            char text[ADDRESS_TEXT_MAX];
            if (ours[i]->port != 0 && address_same(ours[i], theirs[j]))
                return error_raise(err, &CONFIG_ERROR,
                                   "%s.%s: \"%s\" is already used by %s.%s; each needs its own address", path, NAMES[i],
                                   address_format(ours[i], text, sizeof text), other_path, NAMES[j]);
        }
    return true;
}

bool node_config_check_member(const struct members *members, int position, struct mailraft_error *err)
{
    const struct member *member = &members->list[position];
    char path[30], other_path[30];
    snprintf(path, sizeof path, "cluster.members[%d]", position);
    for (int i = 0; i <= position; i++) {
        snprintf(other_path, sizeof other_path, "cluster.members[%d]", i);
        if (i < position && members->list[i].id == member->id)
            return error_raise(err, &CONFIG_ERROR, "%s.id: %d is also the id of %s; each member needs its own id", path,
                               member->id, other_path);
        if (!node_config_check_apart(path, member, other_path, &members->list[i], err))
            return false;
    }
    return true;
}

static int compare_ids(const void *one, const void *other)
{
    raft_id a = ((const struct member *)one)->id, b = ((const struct member *)other)->id;
    return (a > b) - (a < b);
}

bool node_config_choose_id(struct node_settings *node, raft_id id, const char *option, struct mailraft_error *err)
{
    struct members *members = &node->members;
    qsort(members->list, (size_t)members->count, sizeof members->list[0], compare_ids);
    if (id != 0)
        node->id = id;
    if (node->id == 0)
        return error_raise(err, &CONFIG_ERROR,
                           "id: is missing; set it to this node's id in cluster.members, or start the node with %s N",
                           option);
    if (members_find(members, node->id) >= 0)
        return true;
    char ids[MEMBERS_MAX * 12 + 1] = "", source[40] = "";
    if (id != 0)
        snprintf(source, sizeof source, " (from %s)", option);
    for (int i = 0; i < members->count; i++)
        snprintf(ids + strlen(ids), sizeof ids - strlen(ids), "%s%d", i > 0 ? ", " : "", members->list[i].id);
    return error_raise(err, &CONFIG_ERROR, "id: %d%s is not in cluster.members, which lists %s", node->id, source, ids);
}

/* ---- Paths ---- */

bool node_config_set_path(struct config_paths *paths, const char *key, char path[DISK_PATH_MAX],
                          struct mailraft_error *err)
{
    return path[0] == '\0' || config_path_resolve(paths, key, path, path, err);
}

bool node_config_set_paths(struct config_paths *paths, struct json_object *object, struct node_settings *node,
                           struct tls_files *files, struct mailraft_error *err)
{
    const char *data_dir = json_object_get_string(json_object_object_get(object, "data_dir"));
    if (data_dir == NULL)
        return error_raise(err, &CONFIG_ERROR,
                           "data_dir: is missing; set it to this node's data directory, such as \"data/{id}\"");
    return config_path_resolve(paths, "data_dir", data_dir, node->data_dir, err) &&
           node_config_set_path(paths, "tls.cert_file", files->certificate, err) &&
           node_config_set_path(paths, "tls.key_file", files->key, err) &&
           node_config_set_path(paths, "tls.ca_file", files->authorities, err);
}

/* ---- Numbers ---- */

/* Returns the size of the largest entry that fits into a segment. */
static int64_t largest_entry(int64_t segment_bytes)
{
    return (segment_bytes - SEGMENT_DATA_OFFSET) / FRAME_BORDER * FRAME_BORDER - FRAME_HEAD_BYTES;
}

/* Returns the limit for max_entry_bytes. It is that of the first release, whose frames had a shorter head. A segment
 * grows a little if its entry needs that (segment_size). */
static int64_t entry_limit(int64_t segment_bytes)
{
    return largest_entry(segment_bytes) + FRAME_HEAD_BYTES - FIRST_HEAD_BYTES;
}

void node_config_complete(struct node_settings *node, bool reads_by_lease)
{
    int64_t largest = largest_entry((int64_t)node->segment_bytes);
    struct member *self = &node->members.list[members_find(&node->members, node->id)];
    placement_override(&self->placement, &node->placement);
    node->preference_wait_us = PREFERENCE_WAIT_US;
    if (node->feature_allowed == 0)
        node->feature_allowed = node->feature_highest;
    if (node->listen.port == 0)
        node->listen = self->peer;
    if (!reads_by_lease)
        node->lease_us = 0;
    else if (node->lease_us == 0)
        node->lease_us = (uint32_t)(2 * node->heartbeat_us);
    if (node->entry_bytes_max == 0)
        node->entry_bytes_max = (size_t)(largest < ENTRY_BYTES_USUAL ? largest : ENTRY_BYTES_USUAL);
}

bool node_config_check_limits(const struct config_limit *limits, size_t count, struct mailraft_error *err)
{
    for (const struct config_limit *limit = limits; limit < limits + count; limit++)
        if (limit->number > limit->max)
            return error_raise(
                err, &CONFIG_ERROR, "%s: %" PRId64 " is too %s; with %s at %" PRId64 " it must be at most %" PRId64,
                limit->key, limit->number, limit->excess, limit->other_key, limit->other_number, limit->max);
    return true;
}

bool node_config_check_numbers(const struct node_settings *node, struct mailraft_error *err)
{
    int64_t min_ms = node->election_timeout_min_us / 1000, max_ms = node->election_timeout_max_us / 1000;
    int64_t segment_bytes = (int64_t)node->segment_bytes, entry_bytes = (int64_t)node->entry_bytes_max;
    const struct config_limit limits[] = {
        {"heartbeat_ms", node->heartbeat_us / 1000, min_ms / 2, "slow", "election_timeout_ms.min", min_ms},
        {"lease_ms", node->lease_us / 1000, min_ms, "long", "election_timeout_ms.min", min_ms},
        {"max_entry_bytes", entry_bytes, entry_limit(segment_bytes), "large", "segment_bytes", segment_bytes},
    };
    if (min_ms >= max_ms)
        return error_raise(err, &CONFIG_ERROR,
                           "election_timeout_ms.min: %" PRId64 " must be less than max, which is %" PRId64, min_ms,
                           max_ms);
    return node_config_check_limits(limits, sizeof limits / sizeof *limits, err);
}

/* ---- Strangers ---- */

bool node_config_is_exposed(const struct node_settings *node, const struct config_secret *secret)
{
    bool exposed = node->listen.port != 0 && !address_is_loopback(&node->listen);
    for (int i = 0; i < node->members.count; i++)
        exposed = exposed || !address_is_loopback(&node->members.list[i].peer);
    return exposed && !node->port.required && !config_secret_is_given(secret);
}

bool node_config_check_exposure(const struct node_settings *node, const struct config_secret *secret,
                                struct mailraft_error *err)
{
    return !node_config_is_exposed(node, secret) ||
           error_raise(err, &CONFIG_ERROR,
                       "cluster.secret: is missing, so anyone could impersonate a cluster member; set it, require TLS "
                       "for peers, or set \"trusted_network\": true");
}
