#include "tool/init/layout.h"

#include <stdio.h>
#include <string.h>

#include "admin/json_fields.h"
#include "base/clock.h"
#include "config/address.h"
#include "net/resolve.h"

#define OPERATOR_DISTANCE (6380 - LAYOUT_CLIENT_PORT)
#define PEER_DISTANCE     (7101 - LAYOUT_CLIENT_PORT)
#define ADMIN_DISTANCE    (8101 - LAYOUT_CLIENT_PORT)
#define SENTINEL_DISTANCE (26379 - LAYOUT_CLIENT_PORT)

#define LOOKUP_US 2000000

/* ---- Hosts ---- */

bool layout_parse_host(const char *text, struct address *address, struct mailraft_error *err)
{
    char with_port[ADDRESS_TEXT_MAX + 8];
    bool is_bare_ipv6 = text[0] != '[' && strchr(text, ':') != strrchr(text, ':');
    snprintf(with_port, sizeof with_port, is_bare_ipv6 ? "[%s]:1" : "%s:1", text);
    bool has_port = address_parse(text, address);
    if (strchr(text, '@') != NULL) /* the text is not shown, because it may have a password */
        return error_raise(err, &CONFIG_ERROR,
                           "a host must not include a user name; remove the @ and everything before it");
    if ((!has_port && !address_parse(with_port, address)) || strchr(".-", address->host[0]) != NULL)
        return error_raise(
            err, &CONFIG_ERROR,
            "\"%.100s\" is not a valid host; expected a host name or an IP address, optionally followed by :PORT",
            text);
    if (!has_port)
        address->port = 0;
    return address_is_one_machine(address) ||
           error_raise(
               err, &CONFIG_ERROR,
               "%s is a wildcard, broadcast or multicast address; use a host name or address at which other machines "
               "can reach the node",
               address->host);
}

/* Returns whether two addresses would compete for a port. */
static bool is_same_host(struct address one, struct address other)
{
    if (strcasecmp(one.host, "localhost") == 0)
        return address_is_loopback(&other);
    if (strcasecmp(other.host, "localhost") == 0)
        return address_is_loopback(&one);
    one.port = other.port;
    return address_same(&one, &other);
}

bool layout_shares_machine(const struct layout *layout, int position)
{
    const struct address *ours = &layout->sites[position].member.peer;
    for (int i = 0; i < layout->count; i++)
        if (i != position && (address_is_loopback(ours) || is_same_host(*ours, layout->sites[i].member.peer)))
            return true;
    return false;
}

/* ---- Ports ---- */

/* Returns the node that has this port on this host, or NULL. */
static const struct member *holder_of(const struct layout *layout, const struct address *host, int port)
{
    for (const struct site *site = layout->sites; site < layout->sites + layout->count; site++) {
        const struct member *member = &site->member;
        if (is_same_host(*host, member->peer) &&
            (port == member->peer.port || port == member->client.port || port == member->admin.port ||
             port == site->operator.port || port == member->sentinel.port))
            return member;
    }
    return NULL;
}

/* Gives an address the first port from `wanted` on that no node has on its host. */
static bool choose_port(struct layout *layout, struct address *address, int wanted, struct mailraft_error *err)
{
    while (holder_of(layout, address, wanted) != NULL)
        wanted++;
    if (wanted > UINT16_MAX)
        return error_raise(err, &CONFIG_ERROR,
                           "%s also needs ports up to %d above its client port; choose a lower client port",
                           address->host, (layout->has_sentinels ? SENTINEL_DISTANCE : ADMIN_DISTANCE) + MEMBERS_MAX);
    address->port = (uint16_t)wanted;
    return true;
}

/* The ports for clients are chosen first, so that the nodes of one host get consecutive ones. */
static bool choose_ports(struct layout *layout, uint16_t client_port, struct mailraft_error *err)
{
    struct site *first = layout->sites + layout->first_new, *end = layout->sites + layout->count;
    for (struct site *site = first; site < end; site++)
        if (site->member.client.port == 0 && !choose_port(layout, &site->member.client, client_port, err))
            return false;
    for (struct site *site = first; site < end; site++) {
        int port = site->member.client.port;
        if (!choose_port(layout, &site->operator, port + OPERATOR_DISTANCE, err) ||
            !choose_port(layout, &site->member.peer, port + PEER_DISTANCE, err) ||
            !choose_port(layout, &site->member.admin, port + ADMIN_DISTANCE, err) ||
            (layout->has_sentinels && !choose_port(layout, &site->member.sentinel, port + SENTINEL_DISTANCE, err)))
            return false;
    }
    return true;
}

/* ---- Nodes ---- */

static bool add_site(struct layout *layout, const char *text, raft_id id, struct mailraft_error *err)
{
    struct address client, host;
    if (layout->count == MEMBERS_MAX)
        return error_raise(err, &CONFIG_ERROR, "a cluster can have at most %d nodes", MEMBERS_MAX);
    if (!layout_parse_host(text, &client, err))
        return false;
    const struct address *first = &layout->sites[0].member.peer;
    if (layout->count > 0 && address_is_loopback(first) != address_is_loopback(&client))
        return error_raise(err, &CONFIG_ERROR,
                           "%s and %s cannot reach each other, because one of them is a loopback address", first->host,
                           client.host);
    const struct member *holder = client.port != 0 ? holder_of(layout, &client, client.port) : NULL;
    if (holder != NULL)
        return error_raise(err, &CONFIG_ERROR, "%s is already used by node %d", text, holder->id);
    host = client;
    host.port = 0;
    layout->sites[layout->count++] =
        (struct site){{id, .peer = host, .client = client, .admin = host, .sentinel = host}, host};
    return true;
}

bool layout_add(struct layout *layout, char *const *hosts, raft_id first_id, uint16_t client_port,
                struct mailraft_error *err)
{
    layout->first_new = layout->count;
    for (int i = 0; hosts[i] != NULL; i++)
        if (!add_site(layout, hosts[i], first_id + i, err))
            return false;
    return choose_ports(layout, client_port, err);
}

/* ---- Configs ---- */

/* Finds the address that stands for all those of a machine. A node binds that, because the machine may be behind NAT,
 * and because Debian maps a machine's own name to 127.0.1.1. "::" accepts IPv4, too, but not every machine has it. */
static bool find_wildcard(const struct address *host, const char **wildcard)
{
    struct mailraft_error ignored;
    struct resolved found;
    *wildcard = "0.0.0.0";
    bool is_ipv6 = strchr(host->host, ':') != NULL;
    if (!is_ipv6 && !resolve(host, &(struct patience){.deadline_us = clock_now_us() + LOOKUP_US}, &found, &ignored))
        return false;
    for (int i = 0; !is_ipv6 && i < found.count; i++)
        is_ipv6 = found.list[i].any.sa_family == AF_INET6 && !IN6_IS_ADDR_LOOPBACK(&found.list[i].v6.sin6_addr) &&
                  !IN6_IS_ADDR_LINKLOCAL(&found.list[i].v6.sin6_addr);
    if (is_ipv6)
        *wildcard = "::";
    return true;
}

static void add_listen(struct json_object *listen, const char *key, const char *host, struct address address)
{
    snprintf(address.host, sizeof address.host, "%s", host);
    add_address(listen, key, &address);
}

static struct json_object *list_members(const struct layout *layout)
{
    struct json_object *list = json_object_new_array();
    for (const struct site *site = layout->sites; site < layout->sites + layout->count; site++) {
        struct json_object *member = json_object_new_object();
        add_number(member, "id", (uint64_t)site->member.id);
        add_address(member, "peer", &site->member.peer);
        add_address(member, "client", &site->member.client);
        add_address(member, "admin", &site->member.admin);
        if (site->member.sentinel.port != 0)
            add_address(member, "sentinel", &site->member.sentinel);
        add_placement(member, &site->member.placement);
        json_object_array_add(list, member);
    }
    return list;
}

struct address layout_bound(const struct layout *layout, int position)
{
    const struct member *member = &layout->sites[position].member;
    const char *host = member->peer.host;
    struct address bound = member->client;
    if (!address_is_loopback(&member->peer))
        find_wildcard(&member->peer, &host);
    snprintf(bound.host, sizeof bound.host, "%s", host);
    return bound;
}

bool layout_configure(const struct layout *layout, int position, struct json_object *config)
{
    const struct site *site = &layout->sites[position];
    const char *host = site->member.peer.host;
    bool is_known = address_is_loopback(&site->member.peer) || find_wildcard(&site->member.peer, &host);
    struct json_object *listen = json_object_object_get(config, "listen");
    if (listen == NULL)
        json_object_object_add(config, "listen", listen = json_object_new_object());
    add_listen(listen, "peer", host, site->member.peer);
    add_listen(listen, "client", host, site->member.client);
    add_listen(listen, "operator", host, site->operator);
    add_listen(listen, "admin", host, site->member.admin);
    json_object_object_del(listen, "sentinel");
    if (site->member.sentinel.port != 0)
        add_listen(listen, "sentinel", host, site->member.sentinel);
    add_number(config, "id", (uint64_t)site->member.id);
    json_object_object_del(config, "priority"); /* the config may be a copy of another node's */
    json_object_object_del(config, "zone");
    json_object_object_add(json_object_object_get(config, "cluster"), "members", list_members(layout));
    return is_known;
}
