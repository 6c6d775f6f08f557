/* credential_check.h - finds the members whose credentials do not fit ours. Connections stay open when credentials are
 * reloaded, so a wrong file would otherwise show only at the next restart.
 *
 * When:      each probe (raft/repair/links.h) counts how often its sender has loaded credentials. We ask a member
 *            whenever its count or ours has changed.
 * Messages:  a REQUEST_CREDENTIAL_CHECK brings two questions (base/secret.h): about the clients' password, and about
 *            the secret. The response brings both answers, and then the sender's certificates, if it has any.
 * Threads:   the server's thread. */
#ifndef RAFT_CREDENTIAL_CHECK_H
#define RAFT_CREDENTIAL_CHECK_H

#include "base/cargo/message.h"
#include "base/secret.h"

#define CHECKED_SECRET_COUNT 2

struct peer;
struct server;

/* The check of one member's present process. */
struct credential_check {
    unsigned refused;       /* a set of enum credential (base/status.h), from the last answer */
    uint32_t checked_loads; /* the sum of both counts for which that answer holds */

    /* Our last request. */
    int64_t asked_us; /* 0: it is answered */
    uint32_t asked_loads;
    struct secret_key keys[CHECKED_SECRET_COUNT];
};

uint32_t credential_check_loads(const struct server *server); /* our count; 0: we have no credentials */

/* Returns whether our credentials and those of a peer would allow a new connection. */
bool credential_check_passes(const struct server *server, const struct peer *peer);

void credential_check_ask(struct server *server, struct peer *sender); /* if the present LINK_PROBE makes that due */
void credential_check_answer(struct server *server);
void credential_check_take(struct server *server);

#endif
