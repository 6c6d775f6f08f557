#include "mail/namesake.h"

#include <string.h>

/* Looks only at the two hellos, so that both ends decide alike whether proofs follow. */
static bool exchanges_stances(const struct hello *ours, const struct hello *theirs)
{
    return ours->stance != STANCE_NONE && theirs->stance != STANCE_NONE && ours->channel == CHANNEL_URGENT &&
           theirs->sender > 0 && strcmp(ours->cluster_name, theirs->cluster_name) == 0 &&
           !cluster_uuid_fits(&ours->cluster_uuid, &theirs->cluster_uuid);
}

static bool is_proven(struct handshake *handshake)
{
    struct mailraft_error ignored; /* the log names the uuids as the reason for the refusal */
    return !handshake_needs_proofs(handshake) || (handshake_authenticate(handshake, &ignored) &&
                                                  (handshake->calls || handshake_approve(handshake, &ignored)));
}

void namesake_meet(struct handshake *handshake, struct pile *pile)
{
    if (!exchanges_stances(handshake->ours, handshake->theirs) || !is_proven(handshake))
        return;
    struct letter *letter = letter_new(LETTER_NAMESAKE);
    letter->link.peer = handshake->theirs->sender;
    letter->hello = hello_introduction(handshake->theirs);
    pile_put(pile, LANE_INNER, letter);
}
