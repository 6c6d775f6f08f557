/* client_commands.c - CLIENT: describes and names connections. other_clients.c has LIST, KILL and UNBLOCK. */
#include "redis/operating/client_commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/line.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/transactions/watches.h"
#include "redis/users/login.h"
#include "redis/queue/queue.h"
#include "redis/waiting/subscriptions.h"
#include "redis/waiting/tracking.h"
#include "redis/transactions/transaction.h"

#define USER_TEXT_MAX  (4 * ACL_NAME_BYTES_MAX + 1) /* a user's name with escapes */
#define LINE_BYTES_MAX (2688 + USER_TEXT_MAX)       /* of a client: three names, two addresses, a user and the rest */

static void put_syntax_error(struct session *session)
{
    reply_put_error(session_reply(session), "ERR syntax error");
}

/* ---- Names ---- */

/* Sets a text of the session, or removes it if the new one is empty. Refuses a text that is long or would make CLIENT
 * LIST unreadable: then returns false, with an error about `what` in session_reply(). */
static bool set_text(struct session *session, char **slot, struct text text, struct text what)
{
    const char *reason = client_text_fault(text);
    if (reason != NULL) {
        reply_put_error(session_reply(session), "ERR %.*s cannot %s.", (int)what.size, (const char *)what.bytes,
                        reason);
        return false;
    }
    memory_free(*slot);
    *slot = text.size > 0 ? memory_new(text.size + 1) : NULL;
    if (text.size > 0)
        memcpy(*slot, text.bytes, text.size);
    return true;
}

bool client_set_name(struct session *session, struct text name)
{
    static const char WHAT[] = "Client names";
    return set_text(session, &session->name, name, (struct text){(const uint8_t *)WHAT, sizeof WHAT - 1});
}

void run_client_setname(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (client_set_name(session, arguments[2]))
        reply_put_simple(session_reply(session), "OK");
}

void run_client_getname(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (session->name != NULL)
        reply_put_text(session_reply(session), session->name);
    else
        reply_put_null(session_reply(session), session_is_resp3(session));
}

void run_client_setinfo(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    struct text attribute = arguments[2];
    char **slot = text_is(attribute, "lib-name")  ? &session->client.lib_name
                  : text_is(attribute, "lib-ver") ? &session->client.lib_version
                                                  : NULL;
    if (slot == NULL)
        reply_put_error(session_reply(session), "ERR Unrecognized option '%.*s'", (int)attribute.size,
                        (const char *)attribute.bytes);
    else if (set_text(session, slot, arguments[3], attribute))
        reply_put_simple(session_reply(session), "OK");
}

void run_client_id(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_integer(session_reply(session), (int64_t)session->id);
}

/* ---- Descriptions ---- */

/* Writes the letters by which Redis describes a client. */
static const char *flags_of(const struct session *session, char text[12])
{
    size_t size = 0;
    if (session->monitor.login != NULL)
        text[size++] = 'O';
    if (session->subscriptions != NULL)
        text[size++] = 'P';
    if (session->blocking != NULL)
        text[size++] = 'b';
    if (session->closing)
        text[size++] = 'c';
    if (session->transaction != NULL)
        text[size++] = 'x';
    if (session->tracker != NULL)
        text[size++] = 't';
    if (session->tracker != NULL && session->tracker->has_lost_target)
        text[size++] = 'R';
    if (session->tracker != NULL && session->tracker->options.is_broadcast)
        text[size++] = 'B';
    if (session_is_unix(session))
        text[size++] = 'U';
    if (session->client.no_evict)
        text[size++] = 'e';
    if (size == 0)
        text[size++] = 'N';
    text[size] = '\0';
    return text;
}

static const char *or_empty(const char *text)
{
    return text != NULL ? text : "";
}

/* Puts one client's line, with the fields of Redis in its order. Facts about sockets and buffers, which a session does
 * not know, are -1 or 0. */
void client_describe(const struct session *session, struct mailraft_buffer *out)
{
    char line[LINE_BYTES_MAX], flags[12], user[USER_TEXT_MAX];
    int64_t now_us = clock_now_us();
    struct connection_load load = session->sessions->connection.load(session->connection);
    size_t output = load.output_bytes;
    int size =
        snprintf(line, sizeof line,
                 "id=%" PRIu64 " addr=%s laddr=%s fd=-1 name=%s age=%" PRId64 " idle=%" PRId64
                 " flags=%s db=%u sub=%zu psub=%zu ssub=%zu multi=%d watch=%zu qbuf=0 qbuf-free=0 argv-mem=0 "
                 "multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=%zu tot-mem=%zu events=r cmd=%s user=%s redir=%" PRId64 " "
                 "resp=%d lib-name=%s lib-ver=%s tot-net-in=%" PRIu64 " tot-net-out=%" PRIu64 " tot-cmds=%" PRIu64 "\n",
                 session->id, session->peer, session->local, or_empty(session->name),
                 (now_us - session->opened_us) / 1000000, (now_us - session->active_us) / 1000000,
                 flags_of(session, flags), session->database, subscriptions_count(session, SUBSCRIPTION_CHANNEL),
                 subscriptions_count(session, SUBSCRIPTION_PATTERN), subscriptions_count(session, SUBSCRIPTION_SHARD),
                 transaction_queue_count(session), watches_count(session->watches), output,
                 session->usage.total + output, session->command != NULL ? session->command->name : "NULL",
                 line_escape_controls(login_user(session)->name, user, sizeof user), tracking_redirect_of(session),
                 session->protocol, or_empty(session->client.lib_name), or_empty(session->client.lib_version),
                 load.received_bytes, load.given_bytes, session->client.commands);
    mailraft_buffer_put(out, line, (size_t)size);
}

void run_client_info(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    struct mailraft_buffer lines = {.bytes = NULL};
    client_describe(session, &lines);
    reply_put_verbatim(session_reply(session), lines.bytes, lines.size, session_is_resp3(session));
    buffer_fini(&lines);
}

/* ---- NO-EVICT, NO-TOUCH, REPLY ---- */

void run_client_no_evict(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    bool on = text_is(arguments[2], "on");
    if (!on && !text_is(arguments[2], "off")) {
        put_syntax_error(session);
        return;
    }
    session->client.no_evict = on;
    reply_put_simple(session_reply(session), "OK");
}

/* Has no effect, because reading never changes a key here. */
void run_client_no_touch(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (text_is(arguments[2], "on") || text_is(arguments[2], "off"))
        reply_put_simple(session_reply(session), "OK");
    else
        put_syntax_error(session);
}

void run_client_reply(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    if (text_is(arguments[2], "on")) {
        session->reply_mode = REPLY_ON;
        reply_put_simple(session_reply(session), "OK");
    } else if (text_is(arguments[2], "off")) {
        session->reply_mode = REPLY_OFF;
    } else if (text_is(arguments[2], "skip")) {
        if (session->reply_mode != REPLY_OFF)
            session->reply_mode = REPLY_SKIP_NEXT;
    } else {
        put_syntax_error(session);
    }
}
