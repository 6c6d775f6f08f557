/* client_commands.c - CLIENT: reports connections, names them, and closes them. */
#include "redis/operating/client_commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/transactions/watches.h"
#include "redis/users/login.h"
#include "redis/queue/queue.h"
#include "redis/operating/roll_call.h"
#include "redis/waiting/subscriptions.h"
#include "redis/waiting/tracking.h"
#include "redis/transactions/transaction.h"
#include "resp/number.h"

#define LIST_IDS_MAX   4096 /* in one CLIENT LIST */
#define LINE_BYTES_MAX 2944 /* of a client in CLIENT LIST: three such texts, a user, two addresses and the rest */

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

/* ---- INFO and LIST ---- */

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
static void put_client(struct mailraft_buffer *out, const struct session *session, int64_t now_us)
{
    char line[LINE_BYTES_MAX], flags[12];
    struct connection_load load = session->sessions->connection.load(session->connection);
    size_t output = load.output_bytes;
    int size = snprintf(
        line, sizeof line,
        "id=%" PRIu64 " addr=%s laddr=%s fd=-1 name=%s age=%" PRId64 " idle=%" PRId64
        " flags=%s db=%u sub=%zu psub=%zu ssub=%zu multi=%d watch=%zu qbuf=0 qbuf-free=0 argv-mem=0 "
        "multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=%zu tot-mem=%zu events=r cmd=%s user=%s redir=%" PRId64 " "
        "resp=%d lib-name=%s lib-ver=%s tot-net-in=%" PRIu64 " tot-net-out=%" PRIu64 " tot-cmds=%" PRIu64 "\n",
        session->id, session->peer, session->local, or_empty(session->name), (now_us - session->opened_us) / 1000000,
        (now_us - session->active_us) / 1000000, flags_of(session, flags), session->database,
        subscriptions_count(session, SUBSCRIPTION_CHANNEL), subscriptions_count(session, SUBSCRIPTION_PATTERN),
        subscriptions_count(session, SUBSCRIPTION_SHARD), transaction_queue_count(session),
        watches_count(session->watches), output, session->usage.total + output,
        session->command != NULL ? session->command->name : "NULL", login_user(session)->name,
        tracking_redirect_of(session), session->protocol, or_empty(session->client.lib_name),
        or_empty(session->client.lib_version), load.received_bytes, load.given_bytes, session->client.commands);
    mailraft_buffer_put(out, line, (size_t)size);
}

void client_describe(const struct session *session, struct mailraft_buffer *out)
{
    put_client(out, session, clock_now_us());
}

/* Answers with lines, and frees them. */
static void put_lines(struct session *session, struct mailraft_buffer *lines)
{
    reply_put_verbatim(session_reply(session), lines->bytes, lines->size, session_is_resp3(session));
    buffer_fini(lines);
}

void run_client_info(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    struct mailraft_buffer lines = {.bytes = NULL};
    client_describe(session, &lines);
    put_lines(session, &lines);
}

enum client_type { TYPE_ANY, TYPE_NORMAL, TYPE_PUBSUB, TYPE_REPLICA, TYPE_UNKNOWN }; /* no client is a replica */

static bool is_of_type(const struct session *session, enum client_type type)
{
    return type == TYPE_ANY || type == (session->subscriptions != NULL ? TYPE_PUBSUB : TYPE_NORMAL);
}

/* Returns TYPE_UNKNOWN, with an error in session_reply(), if there is no such type. */
static enum client_type type_of(struct session *session, struct text type)
{
    if (text_is(type, "normal"))
        return TYPE_NORMAL;
    if (text_is(type, "pubsub"))
        return TYPE_PUBSUB;
    if (text_is(type, "master") || text_is(type, "slave") || text_is(type, "replica"))
        return TYPE_REPLICA;
    reply_put_error(session_reply(session), "ERR Unknown client type '%.*s'", (int)type.size, (const char *)type.bytes);
    return TYPE_UNKNOWN;
}

/* Returns whether a session may list or end another, which may be NULL. A Sentinel knows only its own clients. */
static bool sees(const struct session *session, const struct session *other)
{
    return other != NULL && (!session->is_sentinel || other->is_sentinel);
}

/* asker: NULL if another node asks. */
static void put_of_type(struct mailraft_buffer *out, const struct sessions *sessions, const struct session *asker,
                        enum client_type type)
{
    int64_t now_us = clock_now_us();
    const struct session *each;
    TAILQ_FOREACH (each, &sessions->all, in_all)
        if (is_of_type(each, type) && (asker == NULL || sees(asker, each)))
            put_client(out, each, now_us);
}

static void list_by_type(struct session *session, enum client_type type)
{
    struct mailraft_buffer lines = {.bytes = NULL};
    put_of_type(&lines, session->sessions, session, type);
    put_lines(session, &lines);
}

static void list_by_id(struct session *session, const struct text *ids, size_t count)
{
    if (count > LIST_IDS_MAX) {
        reply_put_error(session_reply(session), "ERR too many client IDs");
        return;
    }
    struct mailraft_buffer lines = {.bytes = NULL};
    int64_t now_us = clock_now_us();
    for (size_t i = 0; i < count; i++) {
        int64_t id;
        if (!number_read(ids[i], &id)) {
            buffer_fini(&lines);
            reply_put_error(session_reply(session), "ERR Invalid client ID");
            return;
        }
        const struct session *found = session_find(session->sessions, id);
        if (sees(session, found))
            put_client(&lines, found, now_us);
    }
    put_lines(session, &lines);
}

void client_put_all(struct mailraft_buffer *out, const struct sessions *sessions)
{
    put_of_type(out, sessions, NULL, TYPE_ANY);
}

void run_client_list(struct session *session, const struct text *arguments, size_t count)
{
    if (count == 2 && session->sessions->settings.list_all_clients && !session->is_sentinel) {
        roll_call_begin(session);
    } else if (count == 2) {
        list_by_type(session, TYPE_ANY);
    } else if (count == 4 && text_is(arguments[2], "type")) {
        enum client_type type = type_of(session, arguments[3]);
        if (type != TYPE_UNKNOWN)
            list_by_type(session, type);
    } else if (count > 3 && text_is(arguments[2], "id")) {
        list_by_id(session, arguments + 3, count - 3);
    } else {
        put_syntax_error(session);
    }
}

/* ---- KILL ---- */

struct kill_filter {            /* a client is closed if it has all of these */
    int64_t id;                 /* 0: any */
    struct text peer, local;    /* addresses; without bytes: any */
    int64_t age_s;              /* it has been connected for at least this long */
    const struct account *user; /* NULL: any */
    enum client_type type;
    bool spare_self;
};

static bool take_age(struct session *session, struct kill_filter *filter, struct text value)
{
    if (!number_read(value, &filter->age_s))
        reply_put_error(session_reply(session), "ERR maxage is not an integer or out of range");
    else if (filter->age_s <= 0)
        reply_put_error(session_reply(session), "ERR maxage should be greater than 0");
    else
        return true;
    return false;
}

/* Takes one option of CLIENT KILL. Returns false, with an error in session_reply(), if it is wrong. */
static bool take_option(struct session *session, struct kill_filter *filter, struct text option, struct text value)
{
    if (text_is(option, "id")) {
        if (number_read(value, &filter->id) && filter->id > 0)
            return true;
        reply_put_error(session_reply(session), "ERR client-id should be greater than 0");
        return false;
    }
    if (text_is(option, "type")) {
        filter->type = type_of(session, value);
        return filter->type != TYPE_UNKNOWN;
    }
    if (text_is(option, "user")) {
        filter->user = accounts_find(session->sessions, value);
        if (filter->user != NULL)
            return true;
        reply_put_error(session_reply(session), "ERR No such user '%.*s'", (int)value.size, (const char *)value.bytes);
        return false;
    }
    if (text_is(option, "maxage"))
        return take_age(session, filter, value);
    if (text_is(option, "addr")) {
        filter->peer = value;
    } else if (text_is(option, "laddr")) {
        filter->local = value;
    } else if (text_is(option, "skipme") && (text_is(value, "yes") || text_is(value, "no"))) {
        filter->spare_self = text_is(value, "yes");
    } else {
        put_syntax_error(session);
        return false;
    }
    return true;
}

static bool passes(const struct session *session, const struct kill_filter *filter)
{
    return !session->closing && is_of_type(session, filter->type) &&
           (filter->age_s == 0 || (clock_now_us() - session->opened_us) / 1000000 >= filter->age_s) &&
           (filter->user == NULL || session->login->account == filter->user) &&
           (filter->id == 0 || (int64_t)session->id == filter->id) &&
           (filter->peer.bytes == NULL || text_equals_string(filter->peer, session->peer)) &&
           (filter->local.bytes == NULL || text_equals_string(filter->local, session->local));
}

/* Closes all clients that pass the filter, and returns how many. */
static int64_t kill_all(struct session *self, const struct kill_filter *filter)
{
    int64_t killed = 0;
    struct session *each;
    TAILQ_FOREACH (each, &self->sessions->all, in_all) {
        if (!sees(self, each) || !passes(each, filter) || (filter->spare_self && each == self))
            continue;
        queue_dismiss(each);
        killed++;
    }
    return killed;
}

void run_client_kill(struct session *session, const struct text *arguments, size_t count)
{
    struct kill_filter filter = {.spare_self = true};
    if (count == 3) { /* the old form: one address, which may be the client's own */
        filter = (struct kill_filter){.peer = arguments[2]};
        if (kill_all(session, &filter) > 0)
            reply_put_simple(session_reply(session), "OK");
        else
            reply_put_error(session_reply(session), "ERR No such client");
        return;
    }
    if (count % 2 != 0) {
        put_syntax_error(session);
        return;
    }
    for (size_t i = 2; i < count; i += 2)
        if (!take_option(session, &filter, arguments[i], arguments[i + 1]))
            return;
    reply_put_integer(session_reply(session), kill_all(session, &filter));
}

/* ---- UNBLOCK ---- */

/* Lets a blocking command or WAIT end as if its time were over. Returns false if the session is in none. */
static bool unblock(struct session *session, uint64_t unblocker_id, bool wants_error)
{
    struct exchange *exchange = session->blocking;
    if (exchange == NULL || exchange->state == EXCHANGE_ANSWERED || exchange->command == NULL ||
        exchange->unblocker_id != 0)
        return false;
    bool is_wait = (exchange->command->flags & (CMD_WAITS | CMD_ADMIN)) == CMD_WAITS;
    if (!exchange->is_repeatable && !is_wait)
        return false;
    exchange->unblocker_id = unblocker_id;
    exchange->wants_error = wants_error;
    if (is_wait) {
        session->wait.wait_us = 0;
        session->wait_until_us = clock_now_us();
    }
    if (exchange->list == &session->sessions->timers)
        queue_wake_at(exchange, clock_now_us());
    return true;
}

static void answer_unblock(struct session *session)
{
    if (session->client.unblocks != NULL)
        reply_put_error(session_reply(session), "UNCERTAIN the client's command has not ended yet");
    else
        reply_put_integer(session_reply(session), session->client.has_unblocked);
    session->client.unblocks = NULL;
}

/* Waits until a blocking command has ended, because only the leader knows whether it was served before. Without a
 * leader, that command times out first. */
static void await_unblocked(struct session *session, const struct exchange *exchange)
{
    session->client.unblocks = exchange;
    session_await_time(session, clock_now_us() + 2 * session->sessions->settings.client_timeout_us, answer_unblock);
}

/* Lets the CLIENT UNBLOCK that waits for an exchange answer. */
static void wake_unblocker(const struct exchange *exchange, bool has_unblocked)
{
    struct session *unblocker = session_find(exchange->session->sessions, (int64_t)exchange->unblocker_id);
    if (unblocker == NULL || unblocker->client.unblocks != exchange)
        return;
    unblocker->client.unblocks = NULL;
    unblocker->client.has_unblocked = has_unblocked;
    if (unblocker->blocking != NULL)
        queue_wake_at(unblocker->blocking, clock_now_us());
}

/* A pop that was served just before keeps its answer, which would be lost otherwise. */
void client_end_unblocked(const struct exchange *exchange, struct mailraft_buffer *answer)
{
    if (answer == NULL) {
        wake_unblocker(exchange, false);
        return;
    }
    struct text text = {answer->bytes, answer->size};
    bool is_null = text_begins(text, "*-1") || text_begins(text, "_");
    bool has_unblocked = !exchange->is_repeatable || is_null;
    wake_unblocker(exchange, has_unblocked);
    if (!has_unblocked || !exchange->wants_error)
        return;
    buffer_clear(answer);
    reply_put_error(answer, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
}

void run_client_unblock(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    bool wants_error = count == 4 && text_is(arguments[3], "error");
    int64_t id;
    if (count > 4) {
        reply_put_error(reply, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLIENT HELP.",
                        (int)arguments[1].size, (const char *)arguments[1].bytes);
    } else if (count == 4 && !wants_error && !text_is(arguments[3], "timeout")) {
        reply_put_error(reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    } else if (!number_read(arguments[2], &id)) {
        reply_put_error(reply, "ERR value is not an integer or out of range");
    } else {
        struct session *found = session_find(session->sessions, id);
        bool is_blocked = sees(session, found) && unblock(found, session->id, wants_error);
        if (is_blocked && found->blocking->is_repeatable)
            await_unblocked(session, found->blocking);
        else
            reply_put_integer(reply, is_blocked);
    }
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
