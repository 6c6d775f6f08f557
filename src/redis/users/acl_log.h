/* acl_log.h - the newest commands and logins that this node has refused, for ACL LOG, and their counts, for INFO.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_ACL_LOG_H
#define REDIS_ACL_LOG_H

#include "redis/commands/acl_check.h"
#include "redis/queue/session_state.h"

/* Appends a client's line of CLIENT LIST. That line shows features that lie above the users. */
typedef void describe_function(const struct session *session, struct mailraft_buffer *out);

struct acl_log *acl_log_new(describe_function *describe);
void acl_log_free(struct acl_log *log);

void acl_log_set_limit(struct acl_log *log, size_t size_max); /* how many refusals it keeps; at first none */

void acl_log_add(const struct session *session, struct acl_verdict verdict, struct text user);

/* Adds what the leader has denied to the scripts of a request, and removes those notes from its answer. */
void acl_log_take_notes(const struct exchange *exchange, struct mailraft_buffer *answer);

uint64_t acl_log_count(const struct acl_log *log, enum acl_reason reason); /* since the start, or the next call: */
void acl_log_reset_counts(struct acl_log *log);

#endif
