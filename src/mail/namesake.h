/* namesake.h - the end of a handshake with a node of another cluster that has the same name.
 *
 * Such a connection is refused. But if both hellos on the urgent channel have a stance, both ends first prove who they
 * are, as members do (handshake.h). Then each one reports the other's stance to its server. So a stranger without the
 * secret or the certificate has no effect. */
#ifndef MAIL_NAMESAKE_H
#define MAIL_NAMESAKE_H

#include "mail/handshake.h"

/* Puts a LETTER_NAMESAKE on the pile if the hellos and the proofs call for one. Both hellos must have been sent. */
void namesake_meet(struct handshake *handshake, struct pile *pile);

#endif
