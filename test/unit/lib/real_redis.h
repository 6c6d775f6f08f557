/* real_redis.h - starts a redis-server 7.0, to compare our answers with. Debian's redis-tools has the program under
 * another name, redis-check-rdb, so no daemon has to be installed. It writes no data, and ends with the test. */
#ifndef UNIT_REAL_REDIS_H
#define UNIT_REAL_REDIS_H

#include <sys/types.h>

struct real_redis {
    pid_t pid;
    char folder[64], path[96]; /* path: of its socket */
};

/* Skips the test if there is no such program or its version is not 7.0. Later versions answer in other words, and
 * print numbers in another way. */
void real_redis_start(struct real_redis *redis);
int real_redis_connect(const struct real_redis *redis); /* returns a connected socket */
void real_redis_stop(struct real_redis *redis);

#endif
