/* raft_commands.c - RAFT: shows and changes the members of the cluster.
 *
 * A command begins when all earlier requests are answered. It asks the leader every ASK_AGAIN_US, until the change is
 * complete or refused (base/admin.h). There is no time limit as long as a leader answers. */
#include <ctype.h>

#include "base/clock.h"
#include "redis/local_commands.h"
#include "store/number.h"

#define ASK_AGAIN_US 5000

/* ---- Answers ---- */

/* Ends the command, and returns the buffer for its answer. */
static struct mailraft_buffer *conclude(struct session *session)
{
    session->admin = (struct admin){.stage = ADMIN_NEW};
    return session_reply(session);
}

/* Puts an array with a simple string for each line, because redis-cli prints those without quotes. */
static void put_lines(struct mailraft_buffer *reply, struct text lines)
{
    struct mailraft_buffer line = {.bytes = NULL};
    size_t count = 0;
    for (size_t i = 0; i < lines.size; i++)
        count += lines.bytes[i] == '\n';
    reply_put_array(reply, count);
    for (size_t i = 0; i < lines.size; i++) {
        if (isprint(lines.bytes[i]))
            mailraft_buffer_put(&line, &lines.bytes[i], 1);
        if (lines.bytes[i] != '\n')
            continue;
        mailraft_buffer_put(&line, "", 1);
        reply_put_simple(reply, (const char *)line.bytes);
        buffer_clear(&line);
    }
    buffer_fini(&line);
}

static void put_own_view(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    struct mailraft_buffer lines = {.bytes = NULL};
    admin_put_members(&lines, &session->sessions->status, &session->sessions->settings.members);
    put_lines(session_reply(session), (struct text){lines.bytes, lines.size});
    buffer_fini(&lines);
}

/* Returns whether a request is complete, given that this node is no longer a member. */
static bool has_removed_us(const struct sessions *sessions, const struct admin *admin)
{
    int place = members_find(&sessions->status.configured, admin->id);
    bool joined = admin->id == 0 || (place >= 0 && !sessions->status.members[place].learner);
    return admin->verb == ADMIN_CHANGE && admin->stage != ADMIN_NEW && admin->leaving_id == sessions->settings.id &&
           joined;
}

static void answer_without_leader(struct session *session)
{
    const struct admin admin = session->admin;
    struct mailraft_buffer *reply = conclude(session);
    bool excluded = session->sessions->status.excluded;
    if (excluded && has_removed_us(session->sessions, &admin))
        reply_put_simple(reply, "OK");
    else if (admin.stage != ADMIN_NEW)
        reply_put_error(reply, "UNCERTAIN no leader answers this node: RAFT MEMBERS shows how far the change is");
    else if (excluded)
        reply_put_error(reply, "ERR this node is not a member: send the command to a member");
    else if (admin.verb == ADMIN_MEMBERS)
        session_ask_status(session, put_own_view, NULL, NULL);
    else
        reply_put_error(reply, "CLUSTERDOWN no leader answers this node; not executed");
}

/* ---- Asking ---- */

static void ask(struct session *session);

static void take_answer(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context;
    struct admin *admin = &session->admin;
    enum admin_stage before = admin->stage;
    int64_t now_us = clock_now_us();
    if (!admin_read(bytes, size, admin)) {
        answer_without_leader(session);
        return;
    }
    struct text text = {bytes + ADMIN_BYTES, size - ADMIN_BYTES};
    if (text.size == 0)
        session->wait_until_us = CLOCK_NEVER;
    else if (session->wait_until_us == CLOCK_NEVER) /* an obstacle may last this long */
        session->wait_until_us = now_us + session->sessions->settings.leader_timeout_us;
    if (admin->stage == ADMIN_DONE && admin->verb == ADMIN_MEMBERS)
        put_lines(conclude(session), text);
    else if (admin->stage == ADMIN_DONE)
        reply_put_simple(conclude(session), "OK");
    else if (admin->stage == ADMIN_REFUSED || now_us >= session->wait_until_us)
        reply_put_error(conclude(session), "ERR %.*s", (int)text.size, (const char *)text.bytes);
    else if (admin->stage > before)
        ask(session);
    else
        session_await_time(session, now_us + ASK_AGAIN_US, ask);
}

static void ask(struct session *session)
{
    const struct sessions *sessions = session->sessions;
    if (sessions->status.excluded || (session->admin.verb == ADMIN_MEMBERS && sessions->outage.lasts))
        answer_without_leader(session);
    else
        session_ask_admin(session, clock_now_us() + sessions->settings.client_timeout_us, take_answer);
}

static void begin(struct session *session, enum admin_verb verb, raft_id id, raft_id leaving_id)
{
    session->admin = (struct admin){verb, ADMIN_NEW, id, leaving_id, 0};
    session->wait_until_us = CLOCK_NEVER;
    session_await_turn(session, ask);
}

/* ---- Commands ---- */

/* Returns false, with an error in session_reply(), if the text is not an id. */
static bool read_id(struct session *session, struct text text, raft_id *id)
{
    int64_t number;
    if (!number_read(text, &number) || number < 1 || number > INT32_MAX) {
        reply_put_error(session_reply(session), "ERR a node's id is a number from 1 to %d", INT32_MAX);
        return false;
    }
    *id = (raft_id)number;
    return true;
}

void run_raft_members(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    begin(session, ADMIN_MEMBERS, 0, 0);
}

void run_raft_add(struct session *session, const struct text *arguments, size_t count)
{
    raft_id id;
    if (count > 4 || (count == 4 && !text_is(arguments[3], "learner")))
        reply_put_error(session_reply(session), "ERR syntax error");
    else if (read_id(session, arguments[2], &id))
        begin(session, count == 4 ? ADMIN_ADD_LEARNER : ADMIN_CHANGE, id, 0);
}

/* RAFT REMOVE OLD, and RAFT REPLACE OLD NEW. */
void run_raft_remove(struct session *session, const struct text *arguments, size_t count)
{
    raft_id leaving_id, id = 0;
    if (read_id(session, arguments[2], &leaving_id) && (count == 3 || read_id(session, arguments[3], &id)))
        begin(session, ADMIN_CHANGE, id, leaving_id);
}

void run_raft_cancel(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    begin(session, ADMIN_CANCEL, 0, 0);
}

void run_raft_transfer(struct session *session, const struct text *arguments, size_t count)
{
    raft_id id = 0;
    if (count > 3)
        reply_put_error(session_reply(session), "ERR syntax error");
    else if (count == 2 || read_id(session, arguments[2], &id))
        begin(session, ADMIN_TRANSFER, id, 0);
}
