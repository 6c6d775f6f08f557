#include "raft/machine/reply.h"

#include "base/pile.h"

struct letter *reply_in(struct letter *letter, const struct proposer *proposer, enum outcome outcome, raft_index index,
                        struct mailraft_buffer *bytes)
{
    *letter = (struct letter){.kind = LETTER_REPLY,
                              .number = proposer->number,
                              .reply = {.outcome = outcome,
                                        .index = index,
                                        .leader_id = NO_ONE,
                                        .is_tagged = proposer->is_tagged,
                                        .is_left_out = proposer->is_left_out,
                                        .link = proposer->link,
                                        .stopwatch = proposer->stopwatch}};
    if (bytes != NULL) {
        letter->reply.bytes = *bytes;
        *bytes = (struct mailraft_buffer){.bytes = NULL};
    }
    return letter;
}

struct letter *reply_new(const struct proposer *proposer, enum outcome outcome, raft_index index,
                         struct mailraft_buffer *bytes)
{
    return reply_in(letter_new(LETTER_REPLY), proposer, outcome, index, bytes);
}

void applier_reply(const struct proposer *proposer, enum outcome outcome, raft_index index, raft_id leader_id,
                   struct mailraft_buffer *bytes)
{
    if (proposer->pile == NULL)
        return;
    struct letter *letter = reply_new(proposer, outcome, index, bytes);
    letter->reply.leader_id = leader_id;
    pile_put(proposer->pile, LANE_INNER, letter);
}

void applier_reply_tried(struct letter_list *commands, raft_index index)
{
    struct letter_list replies = {0};
    for (struct letter *command; (command = letter_list_take(commands)) != NULL; letter_free(command)) {
        struct pile *pile = command->proposer.pile;
        if (pile == NULL)
            continue;
        letter_list_add(&replies, reply_new(&command->proposer, OUTCOME_APPLIED, index, &command->answer));
        if (commands->first == NULL || commands->first->proposer.pile != pile)
            pile_put_all(pile, LANE_INNER, &replies);
    }
}
