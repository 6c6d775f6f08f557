/* redis.h - a single redis-server that syncs before it answers, with which our nodes are compared. Debian's redis-tools
 * has this program under another name. */
#ifndef BENCH_REDIS_H
#define BENCH_REDIS_H

#include <sys/types.h>

#include "bench.h"
#include "ports.h"

struct redis {
    pid_t pid;
    int port, port_holder;
    char folder[PATH_MAX / 2];
};

void redis_start(struct redis *redis, const struct workplace *workplace); /* returns when it accepts commands */
/* Makes its port take only TLS. The paths start from its folder. */
void redis_switch_to_tls(const struct redis *redis, const char *certificate, const char *key);
void redis_stop(struct redis *redis); /* also removes its data */

#endif
