#include "mailraftd/lone/ports.h"

#include <errno.h>
#include <unistd.h>

#include "base/clock.h"
#include "net/resolve.h"

/* The socket is bound without SO_REUSEADDR, so that the port is its own. It gets that option afterwards, so that a
 * listener can share the port. */
bool ports_reserve(struct address *address, struct mailraft_error *err)
{
    struct endpoint at = {.v4 = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)},
                          .size = sizeof at.v4};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, &at.any, at.size) != 0 || getsockname(fd, &at.any, &at.size) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) != 0) {
        error_raise_os(err, &BIND_ERROR, "Couldn't find a free port on 127.0.0.1");
        if (fd >= 0)
            close(fd);
        return false;
    }
    *address = (struct address){"127.0.0.1", ntohs(at.v4.sin_port)};
    return true;
}

bool ports_is_here(const struct address *address)
{
    struct resolved resolved;
    struct mailraft_error err;
    bool is_here = false;
    if (!resolve(address, &(struct patience){.deadline_us = clock_now_us() + RESOLVE_US}, &resolved, &err))
        return false;
    for (int i = 0; i < resolved.count; i++) {
        const struct endpoint *at = &resolved.list[i];
        int fd = socket(at->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        is_here |= fd >= 0 && bind(fd, &at->any, at->size) == 0;
        if (fd >= 0)
            close(fd);
    }
    return is_here;
}
