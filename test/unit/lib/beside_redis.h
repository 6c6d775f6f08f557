/* beside_redis.h - gives the same lines to a session of a desk (desk.h) and to a real redis-server. */
#ifndef TEST_BESIDE_REDIS_H
#define TEST_BESIDE_REDIS_H

#include "unit/lib/desk.h"
#include "unit/lib/real_redis.h"

/* Returns all answers of Redis to lines, each ended by CRLF, over a new connection. The caller frees them. */
char *redis_answers(const struct real_redis *redis, const char *lines);

/* Returns all answers of a new session to lines, if it needs no leader for them. They are valid until the next call. */
const char *desk_answers(const char *lines);

/* Changes the client's id in answers to HELLO to 0, because it differs. */
void hide_ids(char *answer);

/* Asserts that both give the same answers, except for ids. */
void assert_same_as_redis(const struct real_redis *redis, const char *lines);

#endif
