/* config_commands.h - CONFIG SET at the start of a node, and as a part of a transaction (deferred.h).
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_CONFIG_COMMANDS_H
#define REDIS_CONFIG_COMMANDS_H

#include "redis/queue/session_state.h"

void config_set_first(struct sessions *sessions); /* applies sessions->settings.first */

/* These two are the halves of a CONFIG SET in a transaction. The first returns false if the store has no part in it. */
bool config_set_put_op(struct session *session, const struct text *words, size_t count, struct store_request *request);
void config_set_locally(struct session *session, const struct text *words, size_t count);

/* Declares the config's redeliver_pops as soon as the feature level allows that. */
void config_take_status(struct sessions *sessions);

#endif
