/* precedence.h - keeps a client's request from overtaking what other clients of this node began before it.
 *
 * Requests of different connections normally reach the log in the order of their arrival. Three things may be slower
 * than a later request, although a client relies on them without awaiting an answer. Only the requests that could
 * notice wait for them:
 *
 *     under way                            these later requests wait
 *     a change of a channel's subscribers  PUBLISH to that channel; PUBSUB; scripts
 *     ... of a pattern's                   every PUBLISH; PUBSUB; scripts
 *     ... that may hear notifications      also every write
 *     a *straggler*                        XADD; scripts
 *     an *applicant*                       every PUBLISH; scripts
 *
 * Changes:    are named by their tickets (census.h). A request waits until the store has answered the errand with the
 *             change, so no failover can reverse the two. Later changes do not prolong the wait. If the leader
 *             refuses the errand, the wait ends, too, and the command that made the change fails.
 * Stragglers: an XREAD that waits for "$" misses every entry that is added before it reaches the store. It is a
 *             straggler until its first answer if it stands behind other commands of its client, or if the route
 *             changes, because it may then have to be sent again. Only requests that arrived after it wait, so two
 *             pipelines never wait for each other. Nobody waits for a client that does not read its answers.
 * Applicants: a node that does not know its users asks for them before a SUBSCRIBE (inquiry.h), so the change has no
 *             ticket yet. The session counts only if it waits for nothing else, so it never waits for a PUBLISH.
 * Threads:    the clients' thread. */
#ifndef REDIS_PRECEDENCE_H
#define REDIS_PRECEDENCE_H

#include "redis/queue/session_state.h"
#include "store/waiting/channels.h"

void precedence_init(struct sessions *sessions);
void precedence_fini(struct sessions *sessions);

void precedence_note_change(struct sessions *sessions, enum subscription_kind kind, struct text name, uint64_t ticket);
void precedence_settle_changes(struct sessions *sessions, uint64_t ticket); /* all up to this one */

/* Both may be called any number of times. */
void precedence_add_straggler(const struct exchange *exchange);
void precedence_remove_straggler(const struct exchange *exchange);

/* The first is called when the inquiry begins, and the second any number of times once the command was carried out. */
void precedence_add_applicant(const struct exchange *inquiry);
void precedence_remove_applicant(struct session *session);

/* Notes that a session has got an answer. If it has a straggler, that is progress for all requests that wait for it. */
void precedence_note_answer(const struct session *session);

/* Notes in a command or query which changes it must wait for. Call it when exchange->bytes holds the request. */
void precedence_stamp(struct exchange *exchange);

/* Returns what the request of an exchange would overtake if it were sent now, or HOLD_NONE. */
enum hold precedence_hold(const struct exchange *exchange);

/* Returns whether a wait may have ended since the last call. */
bool precedence_has_moved(struct sessions *sessions);

#endif
