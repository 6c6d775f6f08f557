#include "relay/watch.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "check.h"

static int epoll, ends[2];
static struct relay_watch watch;

static void fail(void *owner)
{
    (void)owner;
    cr_assert_fail("the watch must not call this");
}

static void init(void)
{
    epoll = epoll_create1(EPOLL_CLOEXEC);
    cr_assert(epoll >= 0 && pipe2(ends, O_CLOEXEC) == 0);
    relay_watch_init(&watch, epoll, ends[0], fail, &watch);
}

static void fini(void)
{
    relay_watch_close(&watch);
    close(ends[1]);
    close(epoll);
}

TestSuite(watch, .init = init, .fini = fini, .timeout = 60);

static int count_events(void)
{
    struct epoll_event event;
    return epoll_wait(epoll, &event, 1, 0);
}

Test(watch, only_wanted_events_are_reported)
{
    struct epoll_event event;
    relay_watch_set(&watch, EPOLLIN);
    cr_assert_eq(count_events(), 0);
    cr_assert_eq(write(ends[1], "x", 1), 1);
    cr_assert_eq(epoll_wait(epoll, &event, 1, 0), 1);
    cr_assert_eq(event.events, EPOLLIN);
    cr_assert_eq(event.data.ptr, &watch);
    relay_watch_set(&watch, EPOLLOUT);
    cr_assert_eq(count_events(), 0);
}

Test(watch, an_end_is_not_reported_if_no_events_are_wanted)
{
    relay_watch_set(&watch, EPOLLIN);
    relay_watch_set(&watch, 0);
    close(ends[1]);
    cr_assert_eq(count_events(), 0);
    relay_watch_set(&watch, EPOLLIN);
    cr_assert_eq(count_events(), 1);
}

Test(watch, closing_twice_is_harmless)
{
    relay_watch_set(&watch, EPOLLIN);
    relay_watch_close(&watch);
    cr_assert_eq(watch.fd, -1);
    cr_assert_neq(fcntl(ends[0], F_GETFD), 0);
    relay_watch_set(&watch, EPOLLOUT);
    relay_watch_close(&watch);
    cr_assert_eq(watch.fd, -1);
}
