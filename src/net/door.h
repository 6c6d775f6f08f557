/* door.h - listens at all addresses of a host name, or at a Unix socket.
 *
 * A name like "localhost" often has an IPv4 and an IPv6 address, and others may use either. So each address gets a
 * socket. Addresses that this machine does not have are left out.
 * Start:     when a machine starts, it may get its names and addresses a little later than its programs start. So
 *            door_open() tries again until the caller's patience ends.
 * Threads:   one at a time. */
#ifndef NET_DOOR_H
#define NET_DOOR_H

#include <sys/types.h>

#include "net/resolve.h"

#define DOOR_SOCKETS_MAX (1 + ADDRESSES_MAX)

struct door {
    int fd;     /* readable when a connection waits at one of the sockets */
    bool local; /* only this machine can connect */
    int count;  /* how many sockets there are; at least 1 */
    struct stream *sockets[DOOR_SOCKETS_MAX];
    char path[UNIX_PATH_BYTES]; /* of the Unix socket; empty: the sockets are those of TCP */
    ino_t inode;                /* of that file */
};

/* Binds and listens. Raises BIND_ERROR, CONNECT_ERROR if the lookup fails, or SERVER_ERROR if no descriptor is left. */
bool door_open(struct door *door, const struct address *address, const struct patience *patience,
               struct mailraft_error *err);

struct door_plan {
    const struct address *address;
    const struct addresses *also; /* NULL: none */
    bool is_ipv6_only;            /* see stream_listen() */
};

/* Does the same for several addresses. This machine must have each of them. */
bool door_open_all(struct door *door, const struct door_plan *plan, const struct patience *patience,
                   struct mailraft_error *err);

/* Listens at a Unix socket, and replaces one that a dead process has left. Any other file at that path stays, and so
 * does a socket at which a process listens. door_close() removes the file. Raises BIND_ERROR or SERVER_ERROR.
 * mode: as for stream_listen_unix(). */
bool door_open_unix(struct door *door, const char *path, unsigned mode, struct mailraft_error *err);

/* Returns a socket at which a connection waits to be accepted; NULL: there is none. Accepting never waits. */
struct stream *door_knocked(const struct door *door);

/* Makes the kernel refuse connections, and reset those that wait to be accepted. The addresses stay bound, so no other
 * process can take them. door->fd is readable all the while, and door_knocked() must not be called. */
void door_refuse(struct door *door);

/* Listens again after door_refuse(). Raises BIND_ERROR; then the door still refuses. */
bool door_admit(struct door *door, int backlog, struct mailraft_error *err);

#define DOOR_TEXT_MAX (DOOR_SOCKETS_MAX * ENDPOINT_TEXT_MAX)

/* Writes the addresses of all sockets, such as "127.0.0.1:7101,[::1]:7101". Returns text. */
const char *door_format(const struct door *door, char text[DOOR_TEXT_MAX]);

void door_close(struct door *door);

#endif
