#include "raft/requests/tags.h"

#include "base/cargo/tag.h"
#include "raft/server.h"

/* ---- Answers ---- */

static bool is_waiting(const struct server *server, struct tag tag)
{
    const struct forwarded *forwarded = slots_find(&server->forwarding.requests, tag.number);
    return forwarded != NULL && forwarded->kind == REQUEST_TAGGED &&
           tag.incarnation == mailbox_incarnation(server->mailbox);
}

/* Returns the reply to which the next part of an answer belongs. The parts of one answer follow one another. */
static struct letter *reply_for(struct letter_list *replies, uint64_t number)
{
    if (replies->first != NULL && replies->last->number == number)
        return replies->last;
    struct letter *reply = letter_new(LETTER_REPLY);
    reply->number = number;
    reply->reply.outcome = OUTCOME_APPLIED;
    letter_list_add(replies, reply);
    return reply;
}

static void collect_answers(struct server *server, const struct entry *entry)
{
    struct tagged_answer part;
    for (size_t at = 0; server->forwarding.requests.count > 0 && tagged_answer_next(entry, &at, &part);) {
        if (!is_waiting(server, part.tag))
            continue;
        struct letter *reply = reply_for(&server->tags.tried_replies, part.tag.number);
        mailraft_buffer_put(&reply->reply.bytes, part.bytes, part.size);
    }
}

/* Ends a lap of a waiting command. The leader's laps replace these if its reply comes first. */
static void end_lap(struct server *server, uint64_t number, enum lap lap)
{
    struct forwarded *forwarded = slots_find(&server->forwarding.requests, number);
    if (forwarded != NULL)
        stopwatch_lap(&forwarded->proposer.stopwatch, lap, server->now_us);
}

static bool find_tried(struct server *server, const struct entry *entry, struct wait *wait)
{
    collect_answers(server, entry);
    if (server->tags.tried_replies.first == NULL)
        return false;
    for (struct letter *reply = server->tags.tried_replies.first; reply != NULL; reply = reply->next) {
        reply->reply.index = entry->index;
        end_lap(server, reply->number, LAP_MAJORITY);
    }
    *wait = (struct wait){.index = entry->index, .proposer = {.pile = server->pile}};
    letter_list_join(&wait->replies, &server->tags.tried_replies);
    return true;
}

bool tags_find(struct server *server, const struct entry *entry, struct wait *wait)
{
    if (entry->kind == ENTRY_TRIAL)
        return find_tried(server, entry, wait);
    if (entry_is_part(entry)) {
        collect_answers(server, entry);
        return false;
    }
    letter_list_free(&server->tags.tried_replies); /* their leader was deposed before its ENTRY_TRIAL was committed */
    if (entry->kind != ENTRY_TAGGED || !is_waiting(server, tag_of(entry)))
        return false;
    *wait = (struct wait){.index = entry->index, .proposer = {.pile = server->pile, .number = tag_of(entry).number}};
    wait->is_own = true;
    end_lap(server, wait->proposer.number, LAP_MAJORITY);
    return true;
}

/* Returns whether our own answer to a command is needed, and can be trusted. If so, notes how long it ran. */
static bool accept_own_answer(struct server *server, uint64_t number, const struct laps *laps)
{
    if (server->digests.parted)
        forward_distrust_log(server);
    struct forwarded *forwarded = server->digests.parted ? NULL : slots_find(&server->forwarding.requests, number);
    if (forwarded != NULL)
        forwarded->proposer.stopwatch.laps.run_us = laps->run_us;
    end_lap(server, number, LAP_APPLY);
    return forwarded != NULL;
}

void tags_answered(struct server *server)
{
    struct letter *letter = server->letter;
    if (accept_own_answer(server, letter->number, &letter->reply.stopwatch.laps))
        forward_settle(server, letter->number, letter->reply.outcome, letter->reply.index, NO_ONE,
                       &letter->reply.bytes);
    server_discard(server, &letter->reply.bytes);
    forward_pass_credit(server);
}

void tags_answered_many(struct server *server)
{
    struct reply reply;
    for (size_t at = 0; replies_next(&server->letter->body, &at, &reply);) {
        if (!accept_own_answer(server, reply.number, &reply.laps))
            continue;
        struct mailraft_buffer answer = {.bytes = NULL};
        mailraft_buffer_put(&answer, reply.bytes, reply.size);
        forward_settle(server, reply.number, reply.outcome, reply.index, NO_ONE, &answer);
        buffer_fini(&answer);
    }
}

/* ---- Fences ---- */

/* Returns whether a command cannot be logged behind the applied entries. named: the leader's fence, if it is
 * applied. */
static bool is_fenced(const struct server *server, const struct forwarded *forwarded, const struct fence *named)
{
    return forwarded->route.term < server->tags.applied_term ||
           (forwarded->route.term == named->term && forwarded->view < named->view);
}

void tags_fence(struct server *server)
{
    struct fence named = {.term = 0};
    if (server->tags.fence.index != 0 && server->tags.fence.index <= server->applied_index) {
        named = server->tags.fence;
        server->tags.fence.index = 0;
    }
    raft_term term = raft_log_term_at(&server->raft_log, server->applied_index);
    if (term > server->tags.applied_term)
        server->tags.applied_term = term;
    else if (named.term == 0)
        return;
    if (server->digests.parted) /* we may have misjudged whether a trial holds */
        forward_distrust_log(server);
    const struct forwarded *forwarded;
    for (uint64_t number = 0; (forwarded = slots_next(&server->forwarding.requests, &number)) != NULL;)
        if (forwarded->kind == REQUEST_TAGGED && is_fenced(server, forwarded, &named))
            forward_settle(server, number, OUTCOME_NOT_EXECUTED, 0, server->leader_id, NULL);
}

void tags_skip(struct server *server)
{
    letter_list_free(&server->tags.tried_replies);
    forward_distrust_log(server);
}

void tags_fini(struct server *server)
{
    letter_list_free(&server->tags.tried_replies);
}
