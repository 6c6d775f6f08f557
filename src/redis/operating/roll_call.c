#include "redis/operating/roll_call.h"

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/operating/client_commands.h"
#include "redis/queue/queue.h"

#define ANSWER_WAIT_US 1000000

struct roll_call {
    LIST_ENTRY(roll_call) in_all;
    struct session *session;
    struct exchange *exchange;
    uint64_t round;               /* the answers repeat it */
    raft_id missing[MEMBERS_MAX]; /* the members that have not answered */
    int missing_count;
    struct mailraft_buffer lines;
};

static void recount(struct roll_call *call, size_t bytes)
{
    call->exchange->context_bytes = (uint32_t)bytes;
    usage_recount(call->exchange);
}

static void send_alone(struct sessions *sessions, struct letter *letter)
{
    struct letter_list alone = {NULL, NULL};
    letter_list_add(&alone, letter);
    sessions->ask(sessions->ask_context, &alone);
}

static void put_lines(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    const struct roll_call *call = context;
    reply_put_verbatim(session_reply(session), call->lines.bytes, call->lines.size, session_is_resp3(session));
}

static void drop(void *context)
{
    struct roll_call *call = context;
    if (call->exchange != NULL)
        recount(call, 0);
    LIST_REMOVE(call, in_all);
    buffer_fini(&call->lines);
    memory_free(call);
}

void roll_call_begin(struct session *session)
{
    struct sessions *sessions = session->sessions;
    const struct members *members = &sessions->settings.members;
    struct roll_call *call = memory_new(sizeof *call);
    LIST_INSERT_HEAD(&sessions->roll_calls, call, in_all);
    call->session = session;
    client_put_all(&call->lines, sessions);
    for (int i = 0; i < members->count; i++)
        if (members->list[i].id != sessions->settings.id)
            call->missing[call->missing_count++] = members->list[i].id;
    if (call->missing_count == 0 || sessions->status.view == 0 || sessions->ended) {
        put_lines(session, call, NULL, 0);
        drop(call);
        return;
    }
    struct letter *letter = letter_new(LETTER_CLIENTS_WANTED);
    letter->number = call->round = ++sessions->last_roll_call;
    call->exchange = queue_current(session);
    recount(call, call->lines.size);
    call->exchange->then = (struct continuation){.finish = put_lines, .drop = drop, .context = call};
    queue_await(call->exchange, NEEDS_TIME);
    queue_wake_at(call->exchange, clock_now_us() + ANSWER_WAIT_US);
    send_alone(sessions, letter);
}

static void answer_member(struct sessions *sessions, const struct message *request)
{
    if (sessions->stopped)
        return;
    struct letter *letter = letter_new(LETTER_CLIENTS_LISTED);
    struct mailraft_buffer *lines = &letter->large;
    letter->number = request->round;
    letter->link.peer = request->server_id;
    client_put_all(lines, sessions);
    while (lines->size > CLIENT_LIST_BYTES_MAX || (lines->size > 0 && lines->bytes[lines->size - 1] != '\n'))
        lines->size--;
    send_alone(sessions, letter);
}

static void take_answer(struct roll_call *call, const struct letter *letter)
{
    for (int i = 0; i < call->missing_count; i++) {
        if (call->missing[i] != letter->message.server_id)
            continue;
        if (letter->message.about_clients)
            mailraft_buffer_put(&call->lines, letter->large.bytes, letter->large.size);
        recount(call, call->lines.size);
        call->missing[i] = call->missing[--call->missing_count];
        if (call->missing_count == 0)
            queue_finish(call->exchange, NULL, 0);
        return;
    }
}

void roll_call_take(struct sessions *sessions, const struct letter *letter)
{
    if (letter->message.type_of_message == REQUEST_DIARY) {
        answer_member(sessions, &letter->message);
        return;
    }
    struct roll_call *call = LIST_FIRST(&sessions->roll_calls);
    while (call != NULL && call->round != letter->message.round)
        call = LIST_NEXT(call, in_all);
    if (call != NULL && !letter->message.with_figures)
        take_answer(call, letter);
}
