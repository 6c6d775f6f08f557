/* session.h - one client's connection: splits its bytes into requests, and has each one answered. A session knows
 * neither sockets (net/clients.h) nor data (store/store.h).
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_SESSION_H
#define REDIS_SESSION_H

#include "redis/queue/session_state.h"

/* peer, local: the connection's addresses as text, which are copied. */
struct session *session_new(struct sessions *sessions, struct connection *connection, const char *peer,
                            const char *local);
void session_free(struct session *session);
void session_leave_line(struct session *session); /* gives up its place in a line for room */

/* Takes as many whole requests as the session may read now, and returns their size. This is clients_calls.bytes. */
size_t session_bytes(void *session, const uint8_t *bytes, size_t size, size_t *wanted);

#endif
