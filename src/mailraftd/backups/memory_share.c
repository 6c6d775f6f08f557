#include "mailraftd/backups/memory_share.h"

#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/disk.h"

#define RESERVE_SHARE     16                 /* this part of the limit stays free for the node */
#define RESERVE_BYTES_MIN (16 * 1024 * 1024) /* unless that is more than an eighth of the limit */
#define RESERVE_BYTES_MAX (128 * 1024 * 1024)
#define BYTES_PER_US      4000 /* no tool takes memory faster */
#define PAUSE_US_MIN      1000
#define PAUSE_US_MAX      100000
#define PATIENCE_US       5000000

static void offer_to_die_first(void)
{
    FILE *file = fopen("/proc/self/oom_score_adj", "we");
    if (file == NULL)
        return;
    fputs("1000", file);
    fclose(file);
}

void memory_share_init(struct memory_share *share, const char *data_dir)
{
    char path[DISK_PATH_MAX];
    *share = (struct memory_share){.node_pid = 0};
    memory_limit_find("", &share->limit);
    offer_to_die_first();
    if (data_dir == NULL)
        return;
    snprintf(path, sizeof path, "%s/lock", data_dir);
    FILE *lock = fopen(path, "re");
    if (lock == NULL)
        return;
    if (fscanf(lock, "%d", &share->node_pid) != 1)
        share->node_pid = 0;
    fclose(lock);
}

uint64_t memory_share_left(const struct memory_share *share)
{
    uint64_t free_bytes = memory_limit_free_bytes(&share->limit, share->node_pid);
    uint64_t part = share->limit.bytes / RESERVE_SHARE, reserve = MAX(part, MIN(2 * part, RESERVE_BYTES_MIN));
    return free_bytes - MIN(free_bytes, MIN(reserve, RESERVE_BYTES_MAX));
}

bool memory_share_lasts(struct memory_share *share)
{
    int64_t began_us = clock_now_us();
    if (began_us < share->due_us)
        return true;
    uint64_t left;
    while ((left = memory_share_left(share)) == 0 && clock_now_us() < began_us + PATIENCE_US)
        usleep(PAUSE_US_MAX);
    share->due_us = clock_now_us() + (int64_t)MIN(MAX(left / BYTES_PER_US, PAUSE_US_MIN), PAUSE_US_MAX);
    return left > 0;
}
