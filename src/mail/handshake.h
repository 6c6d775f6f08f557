/* handshake.h - sends and receives the hellos (hello.h) at the start of a connection, and lets both ends
 * prove who they are.
 *
 * Proofs:    if the connection has TLS, or both ends have a secret, two verdicts follow the hellos. The
 *            caller sends its own first, so that a stranger who connects gets nothing to guess the secret with.
 *            A stranger at a member's address does get a proof and can test guesses, so the secret must be random.
 *
 *                 0  u8        1: the other end's certificate names another host; 2: its proof is wrong; 0: all is well
 *                 1  32 bytes  with 0 and a secret: the sender's proof. Otherwise zeros
 *
 *            A proof covers both challenges, both ids, the direction and the TLS connection. So it is of no use on
 *            another connection. Without TLS, nothing protects the messages that follow: that stranger can pass
 *            the call on to a member, and then speak in the caller's name.
 * Changes:   a secret may have several values, and the ends need one in common. If both hellos count their values, the
 *            caller's good verdict goes on with a proof for each further value. The acceptor answers with one proof,
 *            for a value that the caller has proved. An older program gets only the proof for the first value. */
#ifndef MAIL_HANDSHAKE_H
#define MAIL_HANDSHAKE_H

#include "mail/hello.h"
#include "net/stream.h"

#define HANDSHAKE_US 1000000 /* how long each end waits for the other end's next step */

/* Sends a hello. Never waits, because the buffer of a new connection has room for it. */
bool handshake_say(struct stream *stream, const struct hello *hello, struct mailraft_error *err);

/* Receives a hello, whose content is not checked yet. Raises PROTOCOL_ERROR for other bytes, and if the hello is not
 * complete at the deadline. Ringing the bell `stop` (NULL: none) ends the wait. */
bool handshake_hear(struct stream *stream, struct hello *hello, int64_t deadline_us, const struct bell *stop,
                    struct mailraft_error *err);

struct handshake { /* one end of a connection, after both hellos */
    struct stream *stream;
    struct speaker *self;
    const struct bell *stop; /* ends the waits; NULL: none */
    bool calls;              /* this end is the caller */
    const struct hello *ours, *theirs;
    int shared_value; /* the value of our secret that the other end has proved; 0 at first */
};

bool handshake_needs_proofs(const struct handshake *handshake);

/* Checks that the other end is who its hello says. Otherwise raises PROTOCOL_ERROR, and so does the other end. An
 * acceptor that keeps the connection must then call handshake_approve(). */
bool handshake_authenticate(struct handshake *handshake, struct mailraft_error *err);
bool handshake_approve(const struct handshake *handshake, struct mailraft_error *err);

#endif
