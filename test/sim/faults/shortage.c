#include "sim/faults/shortage.h"

#include <stdio.h>
#include <string.h>

#include "sim/checks/store_model.h"

static struct shortage {
    struct event end;
    bool is_allowed;
    raft_id node;              /* whose client sends the write; NO_ONE: there is no aim */
    char word[MODEL_WORD_MAX]; /* that it writes */
    raft_id leader;            /* that is short of room; NO_ONE: the write has not arrived yet */
} shortage;

static void end_fire(struct event *event)
{
    (void)event;
    sim_break_channel(the_sim, shortage.leader, shortage.node, CHANNEL_CLIENTS);
    shortage.node = shortage.leader = NO_ONE;
}

void shortage_allow(void)
{
    shortage = (struct shortage){.end.fire = end_fire, .is_allowed = true, .node = NO_ONE, .leader = NO_ONE};
}

void shortage_forbid(void)
{
    if (shortage.is_allowed)
        event_cancel(the_sim, &shortage.end);
    shortage.is_allowed = false;
}

void shortage_aim(raft_id node, const char *word)
{
    if (!shortage.is_allowed || shortage.leader != NO_ONE)
        return;
    shortage.node = node;
    snprintf(shortage.word, sizeof shortage.word, "%s", word);
}

static bool is_aimed_at(raft_id leader, const struct mailraft_proposal *proposal)
{
    return shortage.node != NO_ONE && shortage.node != leader &&
           memmem(proposal->request, proposal->size, shortage.word, strlen(shortage.word)) != NULL;
}

enum mailraft_room shortage_room(raft_id leader, const struct mailraft_proposal *proposal)
{
    if (!shortage.is_allowed || proposal->room != MAILRAFT_ROOM_ENOUGH)
        return proposal->room;
    if (shortage.leader == NO_ONE && is_aimed_at(leader, proposal)) {
        sim_trace(the_sim, "a shortage at node %d hits the write of %s from node %d", leader, shortage.word,
                  shortage.node);
        shortage.leader = leader;
        event_schedule(the_sim, &shortage.end, the_sim->now_us + the_sim->network.delay_min_us);
    }
    return shortage.leader == leader ? MAILRAFT_ROOM_SHORT : MAILRAFT_ROOM_ENOUGH;
}
