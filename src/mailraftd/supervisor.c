#include "mailraftd/supervisor.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"

#define ASK_EVERY_US 10000000
#define MORE_TIME    "EXTEND_TIMEOUT_USEC=60000000"

bool supervisor_exists(void)
{
    return getenv("NOTIFY_SOCKET") != NULL;
}

/* Sends one datagram. A name that begins with @ is an abstract socket. Errors are left to the supervisor's timeouts. */
static void notify(const char *message)
{
    const char *name = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (name == NULL || (name[0] != '/' && name[0] != '@') || strlen(name) >= sizeof address.sun_path)
        return;
    memcpy(address.sun_path, name, strlen(name));
    if (name[0] == '@')
        address.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(name));
    TEMP_FAILURE_RETRY(sendto(fd, message, strlen(message), MSG_NOSIGNAL, (const struct sockaddr *)&address, size));
    close(fd);
}

static bool is_watchdog_due(int64_t silent_us)
{
    const char *period = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");
    int64_t period_us = period != NULL ? strtoll(period, NULL, 10) : 0;
    return period_us > 0 && (pid == NULL || strtol(pid, NULL, 10) == getpid()) && silent_us >= period_us / 4;
}

void supervisor_notify(struct supervisor *supervisor, const struct board *board)
{
    int64_t published_us = board->published_us;
    if (published_us == supervisor->notified_us)
        return;
    if (supervisor->notified_us == 0)
        notify("READY=1");
    else if (is_watchdog_due(published_us - supervisor->notified_us))
        notify("WATCHDOG=1");
    else
        return;
    supervisor->notified_us = published_us;
}

void supervisor_ask_for_time(struct supervisor *supervisor)
{
    int64_t now_us = clock_now_us();
    if (supervisor->asked_us != 0 && now_us - supervisor->asked_us < ASK_EVERY_US)
        return;
    if (supervisor->asked_us != 0)
        notify(MORE_TIME);
    supervisor->asked_us = now_us;
}

void supervisor_notify_stopping(void)
{
    notify("STOPPING=1");
}
