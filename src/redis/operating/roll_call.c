#include "redis/operating/roll_call.h"

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/queue/queue.h"
#include "resp/number.h"
#include "resp/reply.h"

static void recount(struct roll_call *call, size_t bytes)
{
    call->exchange->context_bytes = (uint32_t)bytes;
    usage_recount(call->exchange);
}

struct roll_call *roll_call_new(struct sessions *sessions, const struct text *words, size_t count)
{
    struct roll_call *call = memory_new(sizeof *call);
    LIST_INSERT_HEAD(&sessions->roll_calls, call, in_all);
    call->words = text_list_copy(words, count);
    return call;
}

static void drop(void *context)
{
    struct roll_call *call = context;
    if (call->exchange != NULL)
        recount(call, 0);
    LIST_REMOVE(call, in_all);
    buffer_fini(&call->lines);
    memory_free(call->words);
    memory_free(call);
}

void roll_call_add(struct roll_call *call, raft_id id)
{
    call->replies[call->count++] = (struct roll_reply){.id = id, .is_awaited = true, .absence = ABSENCE_UNREACHABLE};
}

static struct letter *new_request(const struct roll_call *call, raft_id id)
{
    struct letter *letter = letter_new(LETTER_CLIENTS_WANTED);
    const struct text_list *words = call->words;
    letter->number = call->round;
    letter->link.peer = id;
    reply_put_array(&letter->large, words->count);
    for (size_t i = 0; i < words->count; i++)
        reply_put_bulk(&letter->large, words->list[i].bytes, words->list[i].size);
    return letter;
}

void roll_call_begin(struct session *session, struct roll_call *call, int64_t wait_us, finish_function *finish)
{
    struct sessions *sessions = session->sessions;
    if (call->count == 0 || sessions->status.view == 0 || sessions->ended) {
        finish(session, call, NULL, 0);
        drop(call);
        return;
    }
    call->round = ++sessions->last_roll_call;
    call->exchange = queue_current(session);
    recount(call, call->lines.size);
    call->exchange->then = (struct continuation){.finish = finish, .drop = drop, .context = call};
    queue_await(call->exchange, NEEDS_TIME);
    queue_wake_at(call->exchange, clock_now_us() + wait_us);
    for (int i = 0; i < call->count; i++)
        queue_ask_alone(sessions, new_request(call, call->replies[i].id));
}

static void take_reply(struct roll_call *call, const struct letter *letter)
{
    const struct message *message = &letter->message;
    struct text bytes = message->about_clients ? text_from_buffer(&letter->large) : text_from("");
    bool is_complete = true;
    for (struct roll_reply *each = call->replies; each < call->replies + call->count; each++) {
        if (each->id == message->server_id && each->is_awaited) {
            *each = (struct roll_reply){.id = each->id, .absence = message->absence};
            if (!number_read(bytes, &each->number))
                mailraft_buffer_put(&call->lines, bytes.bytes, bytes.size);
            recount(call, call->lines.size);
        }
        is_complete &= !each->is_awaited;
    }
    if (is_complete)
        queue_finish(call->exchange, NULL, 0);
}

void roll_call_take(struct sessions *sessions, const struct letter *letter)
{
    struct roll_call *call = LIST_FIRST(&sessions->roll_calls);
    while (call != NULL && call->round != letter->message.round)
        call = LIST_NEXT(call, in_all);
    if (call != NULL && !letter->message.with_figures)
        take_reply(call, letter);
}

void roll_call_reply(struct sessions *sessions, raft_id id, uint64_t round, struct mailraft_buffer *reply)
{
    if (sessions->stopped) {
        buffer_fini(reply);
        return;
    }
    struct letter *letter = letter_new(LETTER_CLIENTS_LISTED);
    if (reply->size > CLIENT_LIST_BYTES_MAX) {
        buffer_fini(reply);
        buffer_print(reply, "%d", ROLL_CALL_TOO_LONG);
    }
    letter->number = round;
    letter->link.peer = id;
    letter->large = *reply;
    *reply = (struct mailraft_buffer){.bytes = NULL};
    queue_ask_alone(sessions, letter);
}
