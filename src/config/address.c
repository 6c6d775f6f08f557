#include "config/address.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>
#include <strings.h>

/* Parses an IPv4 or IPv6 address. An IPv4 address becomes ::ffff:a.b.c.d. Returns false for a name. */
static bool parse_ip(const struct address *address, struct in6_addr *ip)
{
    struct in_addr ipv4;
    if (inet_pton(AF_INET, address->host, &ipv4) != 1)
        return inet_pton(AF_INET6, address->host, ip) == 1;
    *ip = (struct in6_addr){.s6_addr = {[10] = 0xff, [11] = 0xff}};
    memcpy(&ip->s6_addr[12], &ipv4, sizeof ipv4);
    return true;
}

bool address_same(const struct address *one, const struct address *other)
{
    if (one->port != other->port)
        return false;
    struct in6_addr one_ip, other_ip;
    if (parse_ip(one, &one_ip) && parse_ip(other, &other_ip))
        return IN6_ARE_ADDR_EQUAL(&one_ip, &other_ip);
    return strcasecmp(one->host, other->host) == 0;
}

bool address_is_loopback(const struct address *address)
{
    struct in6_addr ip;
    if (!parse_ip(address, &ip))
        return strcasecmp(address->host, "localhost") == 0;
    return IN6_IS_ADDR_LOOPBACK(&ip) || (IN6_IS_ADDR_V4MAPPED(&ip) && ip.s6_addr[12] == 127);
}

bool address_is_one_machine(const struct address *address)
{
    struct in6_addr ip;
    if (!parse_ip(address, &ip))
        return true;
    if (!IN6_IS_ADDR_V4MAPPED(&ip))
        return !IN6_IS_ADDR_UNSPECIFIED(&ip) && !IN6_IS_ADDR_MULTICAST(&ip);
    in_addr_t ipv4;
    memcpy(&ipv4, &ip.s6_addr[12], sizeof ipv4);
    ipv4 = ntohl(ipv4);
    return ipv4 != INADDR_ANY && ipv4 != INADDR_BROADCAST && !IN_MULTICAST(ipv4);
}
