/* subscriptions.h - SUBSCRIBE and its kin, and the delivery of messages to the subscribers of this node.
 *
 * Messages come from the log, as news (store/news.h). A subscription hears those between the entries that register
 * its beginning and its end (census.h), so it hears exactly the messages that count it. Messages and confirmations keep
 * the order of the log. A subscriber that may miss a message is disconnected.
 *
 * The node also publishes by itself (finding/announcer.h). Subscriptions to Sentinel's channels are not registered, so
 * they need no leader. Nor are any that are made at the Sentinel's own address.
 *
 * Patterns:  a session pays for the steps of matching its patterns, and is disconnected if they are too many
 *            (allowance.h). Nobody else loses a message.
 * Threads:   the clients' thread. */
#ifndef REDIS_SUBSCRIPTIONS_H
#define REDIS_SUBSCRIPTIONS_H

#include "redis/commands/commands.h"
#include "redis/queue/identity.h"
#include "store/waiting/channels.h"

void subscriptions_init(struct sessions *sessions);
void subscriptions_fini(struct sessions *sessions); /* after the last session */

size_t subscriptions_topic_count(const struct sessions *sessions, enum subscription_kind kind); /* distinct names */
size_t subscriptions_count(const struct session *session, enum subscription_kind kind);

/* Both count only the subscriptions at this node that are to hear what clients publish. */
size_t subscriptions_registered(const struct sessions *sessions, enum subscription_kind kind, struct text name);
size_t subscriptions_registered_patterns(const struct sessions *sessions); /* distinct ones */

/* Both end all of a session's subscriptions. After the first, the command must call census_await_reset() if a ticket
 * was issued, and the client hears messages until then. */
void subscriptions_reset(struct session *session);
void subscriptions_forget(struct session *session);

/* Returns whether a command of run_subscription() names only the channels of Sentinel, which carry no data. */
bool subscriptions_name_only_sentinel(const struct text *words, size_t count);

/* Returns whether `allows` holds for each of the session's subscriptions. */
bool subscriptions_are_allowed(const struct session *session, const struct account *changed, right_check *allows);

/* Returns whether the session may give this command. If not, puts Redis's error into session_reply(). A subscriber with
 * RESP2 may give only few commands, because it could not tell their answers from news. */
bool subscriptions_allow(struct session *session, const struct command *command);

/* Returns whether the next command has to wait, and blocks the session if so. A session never has changes of its
 * subscriptions and other commands under way together, because they could overtake each other. */
bool subscriptions_delay(struct session *session, struct text command);

/* Returns how much work that was, in steps (allowance.h). */
uint64_t subscriptions_take_report(struct sessions *sessions, const struct report *report);

/* Returns when to call subscriptions_time_out(), which disconnects the subscribers and invalidates all caches
 * if news has stopped arriving. */
int64_t subscriptions_due_us(const struct sessions *sessions);
void subscriptions_time_out(struct sessions *sessions, int64_t now_us);

/* Both hand a message to the subscribers of this node alone. */
void subscriptions_publish(struct sessions *sessions, const char *channel, const char *body);
void subscriptions_publish_without_patterns(struct sessions *sessions, const char *channel, const char *body);

#endif
