#include "redis/statistics/rejections.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "store/call.h"

#define QUIET_US 10000000

void rejections_note(const struct exchange *exchange, struct text answer)
{
    if (answer.size == 0 || answer.bytes[0] != '-' || !text_contains(answer, STORE_OOM)) /* a script may wrap it */
        return;
    struct sessions *sessions = exchange->session->sessions;
    size_t pool = text_contains(answer, STORE_OOM_CACHE) ? exchange->database : POOL_COMMON;
    struct episode *episode = &sessions->rejections->episodes[pool];
    struct client_stats *stats = sessions->settings.stats;
    if (stats != NULL)
        figure_add(pool != POOL_COMMON ? &stats->caches[pool].rejected_writes : &stats->rejected_writes, 1);
    if (episode->count == 0 && pool != POOL_COMMON)
        log_warn(sessions->log, "Rejecting writes with -OOM: a database's budget is full db=%zu", pool);
    else if (episode->count == 0)
        log_warn(sessions->log, "Rejecting writes with -OOM: the memory is full");
    episode->count++;
    episode->last_us = clock_now_us();
    if (sessions->rejections->due_us == 0)
        sessions->rejections->due_us = episode->last_us + QUIET_US;
}

int64_t rejections_due_us(const struct sessions *sessions)
{
    return sessions->rejections->due_us != 0 ? sessions->rejections->due_us : CLOCK_NEVER;
}

void rejections_go_on(struct sessions *sessions, int64_t now_us)
{
    struct rejections *rejections = sessions->rejections;
    rejections->due_us = 0;
    for (size_t pool = 0; pool < POOL_COUNT; pool++) {
        struct episode *episode = &rejections->episodes[pool];
        if (episode->count == 0)
            continue;
        if (now_us < episode->last_us + QUIET_US) {
            rejections->due_us = clock_earlier(rejections_due_us(sessions), episode->last_us + QUIET_US);
            continue;
        }
        if (pool != POOL_COMMON)
            log_info(sessions->log, "No write has got -OOM for 10 s rejected=%" PRIu64 " db=%zu", episode->count, pool);
        else
            log_info(sessions->log, "No write has got -OOM for 10 s rejected=%" PRIu64, episode->count);
        episode->count = 0;
    }
}
