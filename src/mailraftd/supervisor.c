#include "mailraftd/supervisor.h"

#include <stdlib.h>
#include <systemd/sd-daemon.h>

bool supervisor_exists(void)
{
    return getenv("NOTIFY_SOCKET") != NULL;
}

void supervisor_notify(struct supervisor *supervisor, const struct board *board)
{
    int64_t published_us = board->published_us;
    uint64_t watchdog_us;
    if (published_us == supervisor->notified_us)
        return;
    if (supervisor->notified_us == 0)
        sd_notify(0, "READY=1");
    else if (sd_watchdog_enabled(0, &watchdog_us) > 0 &&
             (uint64_t)(published_us - supervisor->notified_us) >= watchdog_us / 4)
        sd_notify(0, "WATCHDOG=1");
    else
        return;
    supervisor->notified_us = published_us;
}

void supervisor_notify_stopping(void)
{
    sd_notify(0, "STOPPING=1");
}
