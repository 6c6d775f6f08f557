#include "net/door.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"

/* Returns whether binding failed because the address belongs to no interface of this machine. */
static bool is_elsewhere(const struct mailraft_error *err)
{
    return err->os_errno == EADDRNOTAVAIL || err->os_errno == EAFNOSUPPORT;
}

static bool take_socket(struct door *door, struct stream *socket, struct mailraft_error *err)
{
    door->sockets[door->count++] = socket;
    int fd = stream_fd(socket);
    fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = socket};
    return epoll_ctl(door->fd, EPOLL_CTL_ADD, fd, &event) == 0 ||
           error_raise_os(err, &SERVER_ERROR, "Couldn't wait for connections");
}

static bool add(struct door *door, const struct endpoint *at, bool is_ipv6_only, const char *name,
                struct mailraft_error *err)
{
    struct stream *socket = stream_listen(at, is_ipv6_only, name, err);
    if (socket == NULL)
        return is_elsewhere(err);
    door->local = door->local && endpoint_is_local(at);
    return take_socket(door, socket, err);
}

static bool begin(struct door *door, struct mailraft_error *err)
{
    *door = (struct door){.fd = epoll_create1(EPOLL_CLOEXEC), .local = true};
    return door->fd >= 0 || error_raise_os(err, &SERVER_ERROR, "Couldn't make an epoll");
}

/* Binds and listens, if the host is known and has an address of this machine. */
static bool add_host(struct door *door, const struct address *address, bool is_ipv6_only,
                     const struct patience *patience, struct mailraft_error *err)
{
    char name[ADDRESS_TEXT_MAX];
    address_format(address, name, sizeof name);
    struct resolved resolved;
    if (!resolve(address, patience, &resolved, err))
        return error_prefix(err, "Couldn't bind to %s", name);
    if (door->count + resolved.count > DOOR_SOCKETS_MAX)
        return error_raise(err, &BIND_ERROR, "Couldn't bind to %s: a port has at most %d addresses", name,
                           DOOR_SOCKETS_MAX);
    int count = door->count;
    for (int i = 0; i < resolved.count; i++)
        if (!add(door, &resolved.list[i], is_ipv6_only, name, err))
            return false;
    return door->count > count;
}

static bool try_to_open(struct door *door, const struct door_plan *plan, const struct patience *patience,
                        struct mailraft_error *err)
{
    if (!begin(door, err))
        return false;
    bool good = add_host(door, plan->address, plan->is_ipv6_only, patience, err);
    for (int i = 0; good && plan->also != NULL && i < plan->also->count; i++)
        good = add_host(door, &plan->also->list[i], plan->is_ipv6_only, patience, err);
    if (!good)
        door_close(door);
    return good;
}

/* Waits a little. Returns false if the caller's patience has ended. */
static bool pause_before_next(const struct patience *patience)
{
    struct pollfd stop = {.fd = patience->stop != NULL ? patience->stop->fd : -1, .events = POLLIN};
    int64_t next_us = clock_now_us() + PATIENCE_ASK_US;
    return next_us < patience->deadline_us && poll_until(&stop, 1, next_us) == 0 &&
           (patience->interrupted == NULL || !patience->interrupted(patience->context));
}

bool door_open(struct door *door, const struct address *address, const struct patience *patience,
               struct mailraft_error *err)
{
    return door_open_all(door, &(struct door_plan){.address = address}, patience, err);
}

bool door_open_all(struct door *door, const struct door_plan *plan, const struct patience *patience,
                   struct mailraft_error *err)
{
    while (!try_to_open(door, plan, patience, err))
        if ((!error_is(err, &CONNECT_ERROR) && !is_elsewhere(err)) || !pause_before_next(patience))
            return false;
    return true;
}

/* Removes a socket at which nobody listens. Binding then reports anything else that is in the way. */
static bool clear_path(const char *path, struct mailraft_error *err)
{
    struct stat file;
    if (lstat(path, &file) != 0)
        return true;
    if (!S_ISSOCK(file.st_mode))
        return error_raise(err, &BIND_ERROR, "Couldn't bind to %s: this file exists, and is no socket", path);
    struct mailraft_error refusal;
    struct stream *probe = stream_connect_unix(path, &refusal);
    if (probe == NULL && refusal.os_errno == ECONNREFUSED)
        unlink(path);
    stream_close(probe);
    return true;
}

bool door_open_unix(struct door *door, const char *path, unsigned mode, struct mailraft_error *err)
{
    if (!clear_path(path, err) || !begin(door, err))
        return false;
    struct stat file;
    struct stream *socket = stream_listen_unix(path, mode, err);
    if (socket != NULL && lstat(path, &file) == 0) {
        snprintf(door->path, sizeof door->path, "%s", path);
        door->inode = file.st_ino;
    }
    if (socket != NULL && take_socket(door, socket, err))
        return true;
    door_close(door);
    return false;
}

struct stream *door_knocked(const struct door *door)
{
    struct epoll_event event;
    return epoll_wait(door->fd, &event, 1, 0) > 0 ? event.data.ptr : NULL;
}

static void allow_reuse(int fd, int allowed)
{
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &allowed, sizeof allowed);
}

/* On Linux, shutdown(2) makes a listening socket a bound one again. Another socket could bind to the same address if
 * both had SO_REUSEADDR. */
void door_refuse(struct door *door)
{
    for (int i = 0; i < door->count; i++) {
        allow_reuse(stream_fd(door->sockets[i]), false);
        (void)shutdown(stream_fd(door->sockets[i]), SHUT_RD);
    }
}

/* Without SO_REUSEADDR, the connections that were accepted earlier would be in the way. */
bool door_admit(struct door *door, int backlog, struct mailraft_error *err)
{
    for (int i = 0; i < door->count; i++) {
        allow_reuse(stream_fd(door->sockets[i]), true);
        if (listen(stream_fd(door->sockets[i]), backlog) != 0) {
            error_raise_os(err, &BIND_ERROR, "Couldn't listen at %s", stream_peer(door->sockets[i]));
            door_refuse(door);
            return false;
        }
    }
    return true;
}

const char *door_format(const struct door *door, char text[DOOR_TEXT_MAX])
{
    size_t used = 0;
    for (int i = 0; i < door->count; i++)
        used += (size_t)snprintf(text + used, DOOR_TEXT_MAX - used, "%s%s", i > 0 ? "," : "",
                                 stream_peer(door->sockets[i]));
    return text;
}

void door_close(struct door *door)
{
    struct stat file;
    if (door->path[0] != '\0' && lstat(door->path, &file) == 0 && file.st_ino == door->inode)
        unlink(door->path);
    while (door->count > 0)
        stream_close(door->sockets[--door->count]);
    close(door->fd);
}
