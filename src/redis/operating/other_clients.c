#include "redis/operating/other_clients.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "config/address.h"
#include "redis/commands/local_commands.h"
#include "redis/operating/client_commands.h"
#include "redis/operating/roll_call.h"
#include "redis/queue/queue.h"
#include "redis/users/accounts.h"
#include "resp/number.h"

#define LIST_IDS_MAX  4096 /* in one CLIENT LIST */
#define REPLY_WAIT_US 1000000

/* Takes the place of CLIENT in a KILL that only counts the matching clients. Only members send it. */
#define COUNTING "count"

/* The node and the client for which a command runs. */
struct scope {
    struct sessions *sessions;
    const struct session *asker;   /* NULL: a client of another member */
    struct mailraft_buffer *error; /* gets the reply to an invalid command */
};

static struct scope scope_of(struct session *session)
{
    return (struct scope){session->sessions, session, session_reply(session)};
}

/* Returns whether a command may list or end a client, which may be NULL. */
static bool sees(struct scope scope, const struct session *other)
{
    return other != NULL && (scope.asker == NULL || !scope.asker->is_sentinel || other->is_sentinel);
}

enum client_type { TYPE_ANY, TYPE_NORMAL, TYPE_PUBSUB, TYPE_REPLICA, TYPE_UNKNOWN }; /* no client is a replica */

static bool is_of_type(const struct session *session, enum client_type type)
{
    return type == TYPE_ANY || type == (session->subscriptions != NULL ? TYPE_PUBSUB : TYPE_NORMAL);
}

/* Returns TYPE_UNKNOWN, and puts an error, if there is no such type. */
static enum client_type type_of(struct scope scope, struct text type)
{
    if (text_is(type, "normal"))
        return TYPE_NORMAL;
    if (text_is(type, "pubsub"))
        return TYPE_PUBSUB;
    if (text_is(type, "master") || text_is(type, "slave") || text_is(type, "replica"))
        return TYPE_REPLICA;
    reply_put_error(scope.error, "ERR Unknown client type '%.*s'", (int)type.size, (const char *)type.bytes);
    return TYPE_UNKNOWN;
}

/* Puts an error, and returns false. */
static bool reject(struct scope scope, const char *reason)
{
    reply_put_error(scope.error, "ERR %s", reason);
    return false;
}

/* ---- Other members ---- */

/* Returns whether a member's range has one of these client IDs, which must be numbers. */
static bool owns_any(raft_id member_id, const struct text *ids, size_t count)
{
    int64_t id;
    for (size_t i = 0; i < count; i++)
        if (number_read(ids[i], &id) && session_id_is_of(id, member_id))
            return true;
    return false;
}

/* Prepares a roll call of the other members. ids: asks only their owners; NULL: all. is_local: asks only the members on
 * this machine. */
static struct roll_call *call_members(struct session *session, const struct text *words, size_t count,
                                      const struct text *ids, size_t id_count, bool is_local)
{
    const struct sessions_settings *settings = &session->sessions->settings;
    struct roll_call *call = roll_call_new(session->sessions, words, count);
    for (int i = 0; i < settings->members.count && settings->list_all_clients && !session->is_sentinel; i++) {
        const struct member *member = &settings->members.list[i];
        if (member->id != settings->id && (ids == NULL || owns_any(member->id, ids, id_count)) &&
            (!is_local || address_is_loopback(&member->peer)))
            roll_call_add(call, member->id);
    }
    return call;
}

/* Starts a roll call that acts on clients. The session's next command waits for it, so that it sees the effect. */
static void act(struct session *session, struct roll_call *call, int64_t wait_us, finish_function *finish)
{
    roll_call_begin(session, call, wait_us, finish);
    if (session->current != NULL && session->current->state == EXCHANGE_WAITING)
        session->blocking = session->current;
}

static int64_t sum_of(const struct roll_call *call)
{
    int64_t sum = call->own_number;
    for (int i = 0; i < call->count; i++)
        sum += call->replies[i].number;
    return sum;
}

/* Puts an error that names the members which may have been missed. Returns whether there are any. */
static bool put_absences(struct session *session, const struct roll_call *call)
{
    struct mailraft_buffer names = {.bytes = NULL};
    for (const struct roll_reply *each = call->replies; each < call->replies + call->count; each++)
        if (each->absence == ABSENCE_UNREACHABLE)
            buffer_print(&names, "%snode %d did not respond", names.size > 0 ? " and " : "", each->id);
    bool has_any = names.size > 0;
    if (has_any)
        reply_put_error(session_reply(session),
                        "ERR %.*s, so clients there may have been missed (clients affected so far: %" PRId64
                        "); send the command there directly, or try again later",
                        (int)names.size, (const char *)names.bytes, sum_of(call));
    buffer_fini(&names);
    return has_any;
}

/* ---- LIST ---- */

static bool put_by_id(struct scope scope, const struct text *ids, size_t count, struct mailraft_buffer *lines)
{
    if (count > LIST_IDS_MAX)
        return reject(scope, "too many client IDs");
    for (size_t i = 0; i < count; i++) {
        int64_t id;
        if (!number_read(ids[i], &id))
            return reject(scope, "Invalid client ID");
        const struct session *found = session_find(scope.sessions, id);
        if (sees(scope, found))
            client_describe(found, lines);
    }
    return true;
}

/* Appends the lines of this node's clients that pass the filter. Returns false after putting an error. */
static bool put_list(struct scope scope, const struct text *filter, size_t count, struct mailraft_buffer *lines)
{
    if (count > 1 && text_is(filter[0], "id"))
        return put_by_id(scope, filter + 1, count - 1, lines);
    if (count > 0 && (count != 2 || !text_is(filter[0], "type")))
        return reject(scope, "syntax error");
    enum client_type type = count > 0 ? type_of(scope, filter[1]) : TYPE_ANY;
    const struct session *each;
    TAILQ_FOREACH (each, &scope.sessions->all, in_all)
        if (is_of_type(each, type) && sees(scope, each))
            client_describe(each, lines);
    return type != TYPE_UNKNOWN;
}

static void finish_list(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    const struct roll_call *call = context;
    for (const struct roll_reply *each = call->replies; each < call->replies + call->count; each++)
        if (each->number == ROLL_CALL_TOO_LONG) {
            reply_put_error(session_reply(session),
                            "ERR the client list of node %d is over 8 MiB; send CLIENT LIST LOCAL to each node instead",
                            each->id);
            return;
        }
    reply_put_verbatim(session_reply(session), call->lines.bytes, call->lines.size, session_is_resp3(session));
}

void run_client_list(struct session *session, const struct text *arguments, size_t count)
{
    size_t skipped = count > 2 && text_is(arguments[2], "local") ? 3 : 2;
    struct mailraft_buffer lines = {.bytes = NULL};
    if (!put_list(scope_of(session), arguments + skipped, count - skipped, &lines)) {
        buffer_fini(&lines);
        return;
    }
    bool has_ids = count > 3 && text_is(arguments[2], "id");
    struct roll_call *call = skipped == 3 ? roll_call_new(session->sessions, arguments, 2)
                             : has_ids    ? call_members(session, arguments, count, arguments + 3, count - 3, false)
                                          : call_members(session, arguments, count, NULL, 0, false);
    call->lines = lines;
    roll_call_begin(session, call, REPLY_WAIT_US, finish_list);
}

/* ---- KILL ---- */

struct kill_filter {            /* a client is closed if it has all of these */
    const struct text *id_word; /* NULL: any ID ... */
    int64_t id;                 /* ... otherwise this one */
    struct text peer, local;    /* addresses; without bytes: any */
    int64_t age_s;              /* it has been connected for at least this long */
    const struct account *user; /* NULL: any */
    enum client_type type;
    bool spare_self;
};

/* Takes one option of CLIENT KILL, and the value behind it. Returns false after putting an error. */
static bool take_option(struct scope scope, struct kill_filter *filter, const struct text *option)
{
    struct text value = option[1];
    if (text_is(*option, "id")) {
        filter->id_word = &option[1];
        return (number_read(value, &filter->id) && filter->id > 0) ||
               reject(scope, "client-id should be greater than 0");
    }
    if (text_is(*option, "type"))
        return (filter->type = type_of(scope, value)) != TYPE_UNKNOWN;
    if (text_is(*option, "user")) {
        if ((filter->user = accounts_find(scope.sessions, value)) == NULL)
            reply_put_error(scope.error, "ERR No such user '%.*s'", (int)value.size, (const char *)value.bytes);
        return filter->user != NULL;
    }
    if (text_is(*option, "maxage"))
        return (number_read(value, &filter->age_s) || reject(scope, "maxage is not an integer or out of range")) &&
               (filter->age_s > 0 || reject(scope, "maxage should be greater than 0"));
    if (text_is(*option, "addr"))
        filter->peer = value;
    else if (text_is(*option, "laddr"))
        filter->local = value;
    else if (text_is(*option, "skipme") && (text_is(value, "yes") || text_is(value, "no")))
        filter->spare_self = text_is(value, "yes");
    else
        return reject(scope, "syntax error");
    return true;
}

/* Reads a whole CLIENT KILL. The old form has one address, which may be the client's own. */
static bool read_filter(struct scope scope, const struct text *words, size_t count, struct kill_filter *filter)
{
    *filter = (struct kill_filter){.spare_self = count != 3};
    if (count == 3)
        filter->peer = words[2];
    else if (count % 2 != 0)
        return reject(scope, "syntax error");
    for (size_t i = 2; i + 1 < count; i += 2)
        if (!take_option(scope, filter, &words[i]))
            return false;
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

/* Returns how many clients of this node pass the filter. closes: also closes them. */
static int64_t match_clients(struct scope scope, const struct kill_filter *filter, bool closes)
{
    int64_t count = 0;
    struct session *each;
    TAILQ_FOREACH (each, &scope.sessions->all, in_all) {
        if (!sees(scope, each) || !passes(each, filter) || (filter->spare_self && each == scope.asker))
            continue;
        if (closes)
            queue_dismiss(each);
        count++;
    }
    return count;
}

/* Returns whether an address means something else on each machine. */
static bool is_per_machine(struct text text)
{
    char string[ADDRESS_TEXT_MAX];
    struct address address;
    snprintf(string, sizeof string, "%.*s", (int)text.size, text.size > 0 ? (const char *)text.bytes : "");
    return string[0] == '/' || (address_parse(string, &address) && address_is_loopback(&address));
}

static void finish_kill(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    const struct roll_call *call = context;
    if (put_absences(session, call))
        return;
    if (call->words->count > 3)
        reply_put_integer(session_reply(session), sum_of(call));
    else if (sum_of(call) > 0)
        reply_put_simple(session_reply(session), "OK");
    else
        reply_put_error(session_reply(session), "ERR No such client");
}

/* Closes the clients with an address, if only one member has reported any. */
static void finish_search(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    struct roll_call *search = context;
    const struct roll_reply *found = NULL;
    for (const struct roll_reply *each = search->replies; each < search->replies + search->count; each++) {
        if (each->number > 0 && found != NULL) {
            reply_put_error(session_reply(session),
                            "ERR nodes %d and %d both have a client with this address; use CLIENT KILL ID", found->id,
                            each->id);
            return;
        }
        found = each->number > 0 ? each : found;
    }
    if (found == NULL) {
        finish_kill(session, context, bytes, size);
        return;
    }
    search->words->list[0] = text_from("client");
    struct roll_call *call = roll_call_new(session->sessions, search->words->list, search->words->count);
    roll_call_add(call, found->id);
    act(session, call, REPLY_WAIT_US, finish_kill);
}

void run_client_kill(struct session *session, const struct text *arguments, size_t count)
{
    struct kill_filter filter;
    if (!read_filter(scope_of(session), arguments, count, &filter))
        return;
    int64_t killed = match_clients(scope_of(session), &filter, true);
    bool has_address = filter.id == 0 && (filter.peer.bytes != NULL || filter.local.bytes != NULL);
    bool is_local = filter.local.bytes != NULL ? is_per_machine(filter.local) : is_per_machine(filter.peer);
    bool is_done = killed > 0 && (has_address || filter.id != 0);
    struct roll_call *call = is_done
                                 ? roll_call_new(session->sessions, arguments, count)
                                 : call_members(session, arguments, count, filter.id_word, 1, has_address && is_local);
    call->own_number = killed;
    if (has_address)
        call->words->list[0] = text_from(COUNTING);
    act(session, call, REPLY_WAIT_US, has_address ? finish_search : finish_kill);
}

/* ---- UNBLOCK ---- */

/* Reads a whole CLIENT UNBLOCK. Returns false after putting an error. */
static bool read_unblock(struct scope scope, const struct text *words, size_t count, int64_t *id, bool *wants_error)
{
    *wants_error = count == 4 && text_is(words[3], "error");
    if (count > 4) {
        reply_put_error(scope.error, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLIENT HELP.",
                        (int)words[1].size, (const char *)words[1].bytes);
        return false;
    }
    if (count == 4 && !*wants_error && !text_is(words[3], "timeout"))
        return reject(scope, "CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    return number_read(words[2], id) || reject(scope, "value is not an integer or out of range");
}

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

static void reply_to_member(struct sessions *sessions, raft_id id, uint64_t round, int64_t number)
{
    struct mailraft_buffer reply = {.bytes = NULL};
    buffer_print(&reply, "%" PRId64, number);
    roll_call_reply(sessions, id, round, &reply);
}

/* Lets the CLIENT UNBLOCK that waits for an exchange answer. */
static void wake_unblocker(const struct exchange *exchange, bool has_unblocked)
{
    struct sessions *sessions = exchange->session->sessions;
    if (exchange->unblocker_node != 0) {
        reply_to_member(sessions, exchange->unblocker_node, exchange->unblocker_id, has_unblocked);
        return;
    }
    struct session *unblocker = session_find(sessions, (int64_t)exchange->unblocker_id);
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

static void finish_unblock(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    if (!put_absences(session, context))
        reply_put_integer(session_reply(session), sum_of(context));
}

/* The reply waits until a blocking command has ended, because only the leader knows whether it was served before.
 * Without a leader, that command times out first. */
void run_client_unblock(struct session *session, const struct text *arguments, size_t count)
{
    int64_t id, wait_us = 2 * session->sessions->settings.client_timeout_us;
    bool wants_error;
    if (!read_unblock(scope_of(session), arguments, count, &id, &wants_error))
        return;
    struct session *found = session_find(session->sessions, id);
    bool is_blocked = sees(scope_of(session), found) && unblock(found, session->id, wants_error);
    if (found == NULL) {
        act(session, call_members(session, arguments, count, &arguments[2], 1, false), wait_us, finish_unblock);
    } else if (is_blocked && found->blocking->is_repeatable) {
        session->client.unblocks = found->blocking;
        session_await_time(session, clock_now_us() + wait_us, answer_unblock);
    } else {
        reply_put_integer(session_reply(session), is_blocked);
    }
}

/* ---- Commands of other members ---- */

static void serve_unblock(struct scope scope, const struct message *request, const struct text *words, size_t count)
{
    int64_t id;
    bool wants_error;
    bool is_valid = request->round != 0 && read_unblock(scope, words, count, &id, &wants_error);
    struct session *found = is_valid ? session_find(scope.sessions, id) : NULL;
    if (found != NULL && unblock(found, request->round, wants_error))
        found->blocking->unblocker_node = request->server_id;
    else
        reply_to_member(scope.sessions, request->server_id, request->round, 0);
}

/* The member has checked the command and its client's permissions. An error here means that nothing matches, for
 * example because this node does not know a user yet. */
void other_clients_serve(struct sessions *sessions, const struct letter *letter)
{
    const struct message *request = &letter->message;
    struct mailraft_buffer error = {.bytes = NULL}, lines = {.bytes = NULL};
    struct scope scope = {.sessions = sessions, .error = &error};
    struct resp_reader *reader = resp_reader_new(CLIENT_COMMAND_BYTES_MAX);
    struct kill_filter filter;
    size_t used, count = 0;
    bool has_words =
        letter->large.size > 0 && resp_read(reader, letter->large.bytes, letter->large.size, &used) == RESP_WHOLE;
    const struct text *words = has_words ? resp_arguments(reader, &count) : NULL;
    if (count < 3 || text_is(words[1], "list")) {
        put_list(scope, count < 3 ? NULL : words + 2, count < 3 ? 0 : count - 2, &lines);
        roll_call_reply(sessions, request->server_id, request->round, &lines);
    } else if (text_is(words[1], "unblock")) {
        serve_unblock(scope, request, words, count);
    } else {
        bool is_valid = text_is(words[1], "kill") && read_filter(scope, words, count, &filter);
        reply_to_member(sessions, request->server_id, request->round,
                        is_valid ? match_clients(scope, &filter, !text_is(words[0], COUNTING)) : 0);
    }
    resp_reader_free(reader);
    buffer_fini(&error);
}
