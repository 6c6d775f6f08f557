/* http.h - serves the pages of pages.h over HTTP/1.1, with GET, HEAD and OPTIONS.
 *
 * The sockets are those of net/clients.h, with its TLS and its bounds. A connection carries one request. The client
 * counts as a stranger until its request is complete, so idle connections never keep a probe out.
 * Threads:   one of its own, which only reads the board and the clients' figures. So it answers while other threads
 *            hang, and delays none. */
#ifndef ADMIN_HTTP_H
#define ADMIN_HTTP_H

#include "admin/pages.h"
#include "net/clients.h"

#define HTTP_CONNECTIONS_MAX 64
#define HTTP_FILES_MAX       (HTTP_CONNECTIONS_MAX + 16) /* descriptors, with those for listening and waiting */

struct http;

/* Binds, and starts the thread. Returns NULL with the errors of clients_open(). settings: only `listen`, `port` and
 * `interrupted` count. The facts are copied. Their pointers and the log are borrowed until http_stop().
 * The node must run only between these two calls, because it reads the copy (survey_offer). */
struct http *http_start(struct clients_settings settings, const struct facts *facts, struct log *log,
                        struct mailraft_error *err);
void http_stop(struct http *http); /* also frees it; NULL is fine */

#endif
