/* member.h - the members of a cluster, with the addresses at which others reach them. */
#ifndef BASE_MEMBER_H
#define BASE_MEMBER_H

#include "base/cargo/message.h"
#include "base/cargo/placement.h"

#define CLUSTER_NAME_MAX 65  /* bytes, with the final zero */
#define ADDRESS_HOST_MAX 256 /* bytes, with the final zero */

struct address {                 /* host "" and port 0: there is none */
    char host[ADDRESS_HOST_MAX]; /* a host name, an IPv4 address, or an IPv6 address without brackets */
    uint16_t port;
};

#define ADDRESSES_MAX 15

struct addresses {
    int count;
    struct address list[ADDRESSES_MAX];
};

struct member {
    raft_id id;
    struct address peer;   /* for the other members */
    struct address client; /* for clients; may be none */
    struct address admin;  /* reserved; may be none */

    /* Hellos carry these, but the log does not. */
    struct address sentinel; /* for clients of Redis Sentinel; may be none */
    struct placement placement;
};

struct members {
    int count;                       /* 1 to MEMBERS_MAX */
    struct member list[MEMBERS_MAX]; /* sorted by id, without duplicates */
};

/* Returns the position of a member in the list, or -1 if no member has this id. */
int members_find(const struct members *members, raft_id id);

/* Returns a checksum over the ids, without the addresses. Nodes found a cluster only if theirs are equal. */
uint64_t members_checksum(const struct members *members);

bool address_equal(const struct address *left, const struct address *right);

/* Parses "host:port" or "[ipv6]:port", with a port from 1 to 65535. Does not look up the name. If the text is neither,
 * returns false and leaves *address as it is. */
bool address_parse(const char *text, struct address *address);

#define ADDRESS_TEXT_MAX (ADDRESS_HOST_MAX + 10) /* bytes, with the final zero */

/* Writes "host:port" or "[ipv6]:port", and returns text. size: ADDRESS_TEXT_MAX is enough for any address. */
const char *address_format(const struct address *address, char *text, size_t size);

#endif
