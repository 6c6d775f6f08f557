/* real_redis.h - starts the Redis 7.4 that test/cluster/clients/install has fetched, to compare our replies with. It
 * writes no data, and ends with the test. The test must run in the top folder. */
#ifndef UNIT_REAL_REDIS_H
#define UNIT_REAL_REDIS_H

#include <sys/types.h>

struct real_redis {
    pid_t pid;
    char folder[64], path[96]; /* path: of its socket */
};

void real_redis_start(struct real_redis *redis);        /* skips the test if that Redis is not installed */
int real_redis_connect(const struct real_redis *redis); /* returns a connected socket */
void real_redis_stop(struct real_redis *redis);

#endif
