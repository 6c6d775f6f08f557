/* reply.h - makes the LETTER_REPLY that ends a request. Any thread may call these functions. */
#ifndef RAFT_REPLY_H
#define RAFT_REPLY_H

#include "base/letter.h"

/* Makes a reply in a letter that owns nothing, or in a new one. Takes over the bytes, which may be NULL. */
struct letter *reply_in(struct letter *letter, const struct proposer *proposer, enum outcome outcome, raft_index index,
                        struct mailraft_buffer *bytes);
struct letter *reply_new(const struct proposer *proposer, enum outcome outcome, raft_index index,
                         struct mailraft_buffer *bytes);

/* Puts a LETTER_REPLY on a proposer's pile, if there is a proposer. The applier's thread has no part in this: the
 * server calls the function for requests that never reach the applier. The bytes are moved out of the buffer; NULL:
 * none. */
void applier_reply(const struct proposer *proposer, enum outcome outcome, raft_index index, raft_id leader_id,
                   struct mailraft_buffer *bytes);

/* Gives each tried command its answer, and empties the list. */
void applier_reply_tried(struct letter_list *commands, raft_index index);

#endif
