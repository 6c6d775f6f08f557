#include "base/min_rtt.h"

#include <sys/param.h>

#define WINDOW_US 10000000
#define LEAST_US  250 /* the shortest interval, because each message costs processor time. It scales with far_us */

void min_rtt_note(struct min_rtt *rtt, int64_t took_us, int64_t now_us)
{
    took_us = MAX(took_us, 1);
    if (rtt->us == 0)
        *rtt = (struct min_rtt){took_us, took_us, now_us};
    if (now_us - rtt->began_us >= WINDOW_US)
        *rtt = (struct min_rtt){rtt->window_us, took_us, now_us};
    rtt->us = MIN(rtt->us, took_us);
    rtt->window_us = MIN(rtt->window_us, took_us);
}

int64_t min_rtt_interval_us(int64_t rtt_us, int64_t far_us)
{
    far_us = far_us != 0 ? far_us : MIN_RTT_FAR_US;
    return rtt_us < far_us ? 0 : MAX(rtt_us / MIN_RTT_MESSAGES, LEAST_US * far_us / MIN_RTT_FAR_US);
}
