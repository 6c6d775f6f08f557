/* config_commands.h - CONFIG SET as a part of a transaction (deferred.h).
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_CONFIG_COMMANDS_H
#define REDIS_CONFIG_COMMANDS_H

#include "redis/queue/session_state.h"

void config_apply(struct sessions *sessions); /* gives the slow log, LATENCY and ACL LOG their settings */

/* These two are the halves of a CONFIG SET in a transaction. The first returns false if the store has no part in it. */
bool config_set_put_op(struct session *session, const struct text *words, size_t count, struct store_request *request);
void config_set_locally(struct session *session, const struct text *words, size_t count);

#endif
