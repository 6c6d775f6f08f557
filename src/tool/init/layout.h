/* layout.h - chooses the addresses of a cluster's nodes, and writes them into configs.
 *
 * Ports:     clients use 6379, unless the host is given with another port. The ports for operators, peers and HTTP lie
 *            as far from it as 6380, 7101 and 8101 do. If one is taken on that host, the next free one is used.
 *            The same holds for the Sentinel's 26379, if the nodes have that.
 * Errors:    CONFIG_ERROR. */
#ifndef TOOL_INIT_LAYOUT_H
#define TOOL_INIT_LAYOUT_H

#include "base/cargo/member.h"
#include "base/error.h"

#define LAYOUT_CLIENT_PORT 6379

struct json_object;

struct layout {
    int count;
    int first_new;      /* the nodes before this position have their configs already */
    bool has_sentinels; /* new nodes get an address for Sentinel */
    struct site {
        struct member member;
        struct address operator; /* has the member's host; port 0: none */
    } sites[MEMBERS_MAX];
};

/* Reads HOST, HOST:PORT, IPV6, [IPV6] or [IPV6]:PORT. The port is 0 if the text has none. */
bool layout_parse_host(const char *text, struct address *address, struct mailraft_error *err);

/* Adds a node for each host, with ids from first_id on. client_port: for hosts without a port. Call it once. */
bool layout_add(struct layout *layout, char *const *hosts, raft_id first_id, uint16_t client_port,
                struct mailraft_error *err);

bool layout_shares_machine(const struct layout *layout, int position); /* with another node */

/* Sets "id", "cluster.members" and the ports of "listen" in a node's config, which must have the object "cluster".
 * Looks the host up, to choose between IPv4 and IPv6. Returns false, without an error, if the host is not known. */
bool layout_configure(const struct layout *layout, int position, struct json_object *config);

struct address layout_bound(const struct layout *layout, int position); /* the listen.client of that config */

#endif
