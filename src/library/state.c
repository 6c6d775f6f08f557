/* state.c - what a program sees of its node: the role, the members, and why the leader has changed. */
#include <stdio.h>
#include <string.h>

#include "admin/verdict.h"
#include "base/clock.h"
#include "base/memory.h"
#include "library/calls.h"

#define WHY_WAIT_US 1000000 /* for members that do not answer */

static_assert(MAILRAFT_MEMBERS_MAX == MEMBERS_MAX, "the public limit is the real one");
static_assert(MAILRAFT_ADDRESS_MAX >= ADDRESS_TEXT_MAX && MAILRAFT_ZONE_MAX >= ZONE_MAX, "no text is cut");
static_assert(sizeof(struct mailraft_state) == 64, "programs of earlier releases have room for this much");

/* ---- The role ---- */

static bool claims_to_lead(const struct status *status)
{
    return status->open && status->leader_id != NO_ONE && strcmp(status->role, "LEADER") == 0;
}

const struct status *state_newest(struct mailraft_node *node)
{
    struct status *newest = atomic_exchange(&node->board.status, NULL);
    if (newest != NULL) {
        memory_free(node->published);
        node->published = newest;
        if (newest->term == node->status.term && claims_to_lead(newest))
            node->trusted_until_us = newest->vitals.trusted_until_us;
    }
    return node->published != NULL && node->published->view >= node->status.view ? node->published : &node->status;
}

void state_take_status(struct mailraft_node *node, const struct letter *letter)
{
    if (letter->status->term != node->status.term || !claims_to_lead(&node->status)) /* it may just have been elected */
        node->trusted_until_us = letter->put_us + node->setup->node.election_timeout_max_us;
    if (letter->status->view != node->status.view)
        calls_change_view(node);
    node->status = *letter->status;
    wake_all(&node->changed);
}

/* Returns whether a majority has answered this leader lately. The server steps down by itself if none has. But it
 * cannot say so while it hangs in the machine's prepare, or waits for its disk to save a later term. */
static bool is_trusted(struct mailraft_node *node)
{
    state_newest(node);
    return clock_now_us() < node->trusted_until_us;
}

static bool is_learner(const struct status *status, raft_id id)
{
    int position = members_find(&status->configured, id);
    return position >= 0 && status->members[position].learner;
}

static struct mailraft_state state_of(struct mailraft_node *node)
{
    const struct status *status = &node->status;
    struct mailraft_state state = {.role = MAILRAFT_ROLE_FOLLOWER,
                                   .id = node->setup->node.id,
                                   .term = status->term,
                                   .applied_index = node->applied_index};
    if (node->has_ended)
        state.role = MAILRAFT_ROLE_STOPPED;
    else if (status->excluded)
        state.role = MAILRAFT_ROLE_OUTSIDER;
    else if (claims_to_lead(status) && !node->is_stopping && is_trusted(node))
        state.role = MAILRAFT_ROLE_LEADER;
    else if (is_learner(status, state.id))
        state.role = MAILRAFT_ROLE_LEARNER;
    if (state.role == MAILRAFT_ROLE_LEADER || (status->open && !node->has_ended && status->leader_id != state.id))
        state.leader_id = status->leader_id;
    state.has_caught_up = state.role == MAILRAFT_ROLE_LEADER && state.applied_index >= status->term_begin_index;
    return state;
}

struct mailraft_state mailraft_node_state(struct mailraft_node *node)
{
    mutex_lock(&node->mutex);
    struct mailraft_state state = state_of(node);
    mutex_unlock(&node->mutex);
    return state;
}

/* A program that has not asked for has_caught_up would take a second call as a leader for a second election. */
static bool is_news(const struct mailraft_node *node, const struct mailraft_state *state,
                    const struct mailraft_state *told)
{
    return state->role != told->role || state->term != told->term || state->leader_id != told->leader_id ||
           (node->options.tells_caught_up && state->has_caught_up != told->has_caught_up);
}

struct mailraft_state state_await_change(struct mailraft_node *node, const struct mailraft_state *told)
{
    struct mailraft_state state = state_of(node);
    while (!is_news(node, &state, told)) {
        int64_t until_us = CLOCK_NEVER;
        if (state.role == MAILRAFT_ROLE_LEADER)
            until_us = node->trusted_until_us;
        else if (claims_to_lead(&node->status)) /* the trust may return without a letter */
            until_us = clock_now_us() + node->board.period_us;
        wake_wait_until(&node->changed, &node->mutex, until_us);
        state = state_of(node);
    }
    return state;
}

/* ---- The members ---- */

size_t mailraft_node_members(struct mailraft_node *node, struct mailraft_member members[MAILRAFT_MEMBERS_MAX])
{
    mutex_lock(&node->mutex);
    size_t count = (size_t)node->status.configured.count;
    for (size_t i = 0; i < count; i++)
        members[i] =
            (struct mailraft_member){.id = node->status.members[i].id, .is_voter = !node->status.members[i].learner};
    mutex_unlock(&node->mutex);
    return count;
}

static void describe(const struct status *status, int position, struct mailraft_member_info *info)
{
    const struct member_status *known = &status->members[position];
    const struct member *member = &status->configured.list[position];
    bool has_figures = known->has_answered && known->connected, leads = known->id == status->leader_id;
    *info = (struct mailraft_member_info){.id = known->id,
                                          .is_voter = !known->learner,
                                          .is_connected = known->connected,
                                          .priority = placement_priority(&known->placement),
                                          .state = known->state,
                                          .lag = -1,
                                          .round_trip_us = has_figures ? known->round_trip_us : -1};
    if (known->has_answered)
        info->lag = leads ? 0 : (int64_t)(status->last_index - known->match_index);
    address_format(&member->peer, info->peer, sizeof info->peer);
    if (member->client.port != 0)
        address_format(&member->client, info->client, sizeof info->client);
    snprintf(info->zone, sizeof info->zone, "%s", known->placement.zone);
}

bool mailraft_node_member(struct mailraft_node *node, int32_t id, struct mailraft_member_info *info)
{
    mutex_lock(&node->mutex);
    const struct status *status = state_newest(node);
    if (members_find(&status->configured, id) < 0) /* the member may be newer than the board */
        status = &node->status;
    int position = members_find(&status->configured, id);
    if (position >= 0)
        describe(status, position, info);
    mutex_unlock(&node->mutex);
    return position >= 0;
}

/* ---- Why the leader has changed ---- */

/* The diaries that one call of mailraft_node_why() has got. */
struct hearing {
    struct hearing *next;
    int64_t asked_us;
    size_t count;
    struct testimony testimonies[MEMBERS_MAX + 1];
};

static bool has_heard(const struct hearing *hearing, raft_id id)
{
    for (size_t i = 0; i < hearing->count; i++)
        if (hearing->testimonies[i].id == id)
            return true;
    return false;
}

void state_take_diary(struct mailraft_node *node, const struct letter *letter)
{
    const struct message *message = &letter->message;
    if (message->type_of_message != RESPONSE_DIARY || message->about_clients)
        return;
    for (struct hearing *each = node->hearings; each != NULL; each = each->next) {
        if (message->round != (uint64_t)each->asked_us || each->count > MEMBERS_MAX ||
            has_heard(each, message->server_id))
            continue;
        testimony_take(&each->testimonies[each->count], message, &letter->large, clock_now_us());
        each->count += each->testimonies[each->count].id != 0;
    }
    wake_all(&node->changed);
}

/* Returns whether this node has answered, and each member that is connected. */
static bool is_complete(struct mailraft_node *node, const struct hearing *hearing)
{
    const struct status *status = state_newest(node);
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++)
        if (each->connected && !has_heard(hearing, each->id))
            return false;
    return has_heard(hearing, node->setup->node.id);
}

static void gather(struct call *call, struct hearing *hearing)
{
    struct mailraft_node *node = call->node;
    struct letter *letter = letter_new(LETTER_DIARIES_WANTED);
    hearing->asked_us = clock_now_us();
    letter->number = (uint64_t)hearing->asked_us;
    hearing->next = node->hearings;
    node->hearings = hearing;
    call_send(call, letter);
    while (!is_complete(node, hearing) && !call_is_over(call) &&
           (hearing->count == 0 || clock_now_us() < hearing->asked_us + WHY_WAIT_US))
        call_pause(call);
    struct hearing **link = &node->hearings;
    while (*link != hearing)
        link = &(*link)->next;
    *link = hearing->next;
}

static void put_verdict(const struct status *status, const struct hearing *hearing, struct mailraft_buffer *text)
{
    struct inquiry inquiry = {.leaderless = !status->open, .count = hearing->count};
    for (size_t i = 0; i < hearing->count; i++)
        inquiry.testimonies[i] = &hearing->testimonies[i];
    verdict_put(text, &inquiry);
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++)
        if (!has_heard(hearing, each->id))
            buffer_print(text, "No answer from node %d.\n", each->id);
    mailraft_buffer_put(text, "", 1);
    text->size--;
}

bool mailraft_node_why(struct mailraft_node *node, int timeout_ms, struct mailraft_buffer *text,
                       struct mailraft_error *err)
{
    struct hearing *hearing = memory_new(sizeof *hearing);
    struct call call;
    buffer_clear(text);
    call_begin(&call, node, timeout_ms);
    gather(&call, hearing);
    bool has_answer = hearing->count > 0;
    if (has_answer)
        put_verdict(&node->status, hearing, text);
    else
        calls_give_up(node, false, err);
    call_end(&call);
    for (size_t i = 0; i <= MEMBERS_MAX; i++)
        testimony_fini(&hearing->testimonies[i]);
    memory_free(hearing);
    return has_answer;
}
