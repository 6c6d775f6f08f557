/* session_commands.c - commands about the connection itself: PING, ECHO, SELECT, QUIT, RESET, AUTH, HELLO, DEBUG. */

#include "redis/session_commands.h"

#include "base/clock.h"
#include "base/memory.h"
#include "redis/operating/client_commands.h"
#include "redis/waiting/census.h"
#include "redis/commands/local_commands.h"
#include "redis/operating/saving.h"
#include "redis/users/login.h"
#include "redis/waiting/monitor.h"
#include "redis/finding/outage.h"
#include "redis/finding/roles.h"
#include "redis/finding/sentinel.h"
#include "redis/waiting/subscriptions.h"
#include "redis/waiting/tracking.h"
#include "redis/transactions/transaction.h"
#include "resp/number.h"

#define SLEEP_S_MAX (24 * 60 * 60) /* DEBUG SLEEP */

#define STRANGER_NAME_BYTES_MAX 256 /* otherwise strangers could fill the memory, and CLIENT LIST */

void run_ping(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    if (count > 2) {
        reply_put_error(reply, "ERR wrong number of arguments for 'ping' command");
    } else if (session->sessions->startup.lasts && !session->is_sentinel) {
        reply_put_error(reply, "LOADING Redis is loading the dataset in memory"); /* clients compare these words */
    } else if (session->sessions->outage.lasts && !session->is_sentinel) {
        outage_refuse_ping(session->sessions, reply);
    } else if (session->subscriptions != NULL && !session_is_resp3(session)) { /* in the shape of a subscriber's news */
        reply_put_array(reply, 2);
        reply_put_text(reply, "pong");
        reply_put_bulk(reply, count == 2 ? arguments[1].bytes : (const uint8_t *)"",
                       count == 2 ? arguments[1].size : 0);
    } else if (count == 2) {
        reply_put_bulk(reply, arguments[1].bytes, arguments[1].size);
    } else {
        reply_put_simple(reply, "PONG");
    }
}

void run_echo(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    reply_put_bulk(session_reply(session), arguments[1].bytes, arguments[1].size);
}

/* Accepts a database even if the cluster's feature level does not allow it yet. The store then refuses every command in
 * it. If SELECT failed instead, clients such as ioredis and redis-cli -n would go on in database 0, and their FLUSHDB
 * would remove the keys of others. */
void run_select(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    command_select(arguments[1], &session->database, session_reply(session));
}

void run_quit(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    session->closing = true;
    reply_put_simple(session_reply(session), "OK");
}

/* Makes the session as it was when the client connected, except for its id and addresses. */
void run_reset(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    uint64_t issued = session->sessions->census->issued;
    session->reply_mode = REPLY_ON; /* first, because the answer may have to wait */
    transaction_forget(session);
    subscriptions_reset(session);
    tracking_end(session);
    monitor_end(session);
    login_reset(session);
    session->protocol = 2;
    session->database = 0;
    memory_free(session->name);
    session->name = NULL;
    reply_put_simple(session_reply(session), "RESET");
    if (session->sessions->census->issued != issued)
        census_await_reset(session);
}

/* ---- AUTH ---- */

static struct text user_of_auth(const struct text *arguments, size_t count)
{
    return count == 3 ? arguments[1] : text_from(ACL_DEFAULT_NAME);
}

void run_auth(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    if (count > 3)
        reply_put_error(reply, "ERR syntax error");
    else if (count == 2 && !login_needs_password(session->sessions, session->sessions->accounts->default_account->user))
        reply_put_error(reply, "ERR AUTH <password> called without any password configured for the default user. Are "
                               "you sure your configuration is correct?");
    else if (login_begin(session, user_of_auth(arguments, count), arguments[count - 1]))
        reply_put_simple(reply, "OK");
}

bool credentials_of(const struct session *session, const struct command *command, const struct text *words,
                    size_t count, struct credentials *credentials)
{
    const struct sessions *sessions = session->sessions;
    size_t found = 0; /* the position of HELLO's last AUTH */
    if (command->run == run_auth && count <= 3) {
        credentials->name = user_of_auth(words, count);
        credentials->would_succeed =
            login_is_accepted(sessions, credentials->name, words[count - 1]) &&
            (count == 3 || login_needs_password(sessions, sessions->accounts->default_account->user));
        return true;
    }
    for (size_t i = 2; command->run == run_hello && i + 2 < count; i += text_is(words[i], "auth") ? 3 : 2)
        if (text_is(words[i], "auth"))
            found = i;
    if (found == 0)
        return false;
    credentials->name = words[found + 1];
    credentials->would_succeed = login_is_accepted(sessions, words[found + 1], words[found + 2]);
    return true;
}

/* ---- HELLO ---- */

static bool check_version(struct session *session, struct text text)
{
    int64_t version;
    if (!number_read(text, &version)) {
        reply_put_error(session_reply(session), "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (version != 2 && version != 3) {
        reply_put_error(session_reply(session), "NOPROTO unsupported protocol version");
        return false;
    }
    return true;
}

static bool take_name(struct session *session, struct text name)
{
    if (!session->must_log_in || name.size <= STRANGER_NAME_BYTES_MAX)
        return client_set_name(session, name);
    login_demand(session);
    return false;
}

/* Checks all options, and then logs in. Returns false, with an error in session_reply(), if an option is wrong. *name:
 * is set if there is one. hello_protocol() in transaction.c must foresee the result. */
static bool take_options(struct session *session, const struct text *options, size_t count, const struct text **name)
{
    const struct text *login = NULL;
    for (size_t i = 0; i < count; i++) {
        size_t behind = count - 1 - i;
        if (text_is(options[i], "auth") && behind >= 2) {
            login = &options[i + 1];
            i += 2;
        } else if (text_is(options[i], "setname") && behind >= 1) {
            *name = &options[++i];
            if (client_text_fault(**name) != NULL)
                return client_set_name(session, **name); /* fails, and puts the error */
        } else {
            reply_put_error(session_reply(session), "ERR Syntax error in HELLO option '%.*s'", (int)options[i].size,
                            (const char *)options[i].bytes);
            return false;
        }
    }
    return login == NULL || login_begin(session, login[0], login[1]);
}

static void put_number(struct mailraft_buffer *reply, const char *name, int64_t value)
{
    reply_put_text(reply, name);
    reply_put_integer(reply, value);
}

void run_hello(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    const struct text *name = NULL;
    if (count > 1 && (!check_version(session, arguments[1]) || !take_options(session, arguments + 2, count - 2, &name)))
        return;
    if (session->must_log_in && session->is_login_put_off) {
        login_demand(session);
        return;
    }
    if (session->must_log_in && !sentinel_is_public(session, session->command, arguments, count)) {
        reply_put_error(reply,
                        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
                        "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP "
                        "protocol version at the same time");
        return;
    }
    if (name != NULL && !take_name(session, *name))
        return;
    if (count > 1)
        session->protocol = arguments[1].bytes[0] - '0';
    const char *zone = session->sessions->settings.placement.zone;
    reply_put_map(reply, 6U + !session->is_sentinel + (zone[0] != '\0'), session_is_resp3(session));
    reply_put_pair(reply, "server", "redis");
    reply_put_pair(reply, "version", REDIS_VERSION);
    put_number(reply, "proto", session->protocol);
    put_number(reply, "id", (int64_t)session->id);
    reply_put_pair(reply, "mode", roles_mode(&session->sessions->settings, session->is_sentinel));
    if (!session->is_sentinel)
        reply_put_pair(reply, "role", roles_of(session->sessions).is_master ? "master" : "replica");
    reply_put_text(reply, "modules");
    reply_put_array(reply, 0);
    if (zone[0] != '\0')
        reply_put_pair(reply, "availability_zone", zone);
}

/* ---- DEBUG ---- */

static void wake_up(struct session *session)
{
    reply_put_simple(session_reply(session), "OK");
}

/* Lets this client wait. The thread serves all others meanwhile. */
static void sleep_for(struct session *session, struct text text)
{
    number_float seconds;
    if (!number_read_float(text, &seconds) || seconds < 0)
        seconds = 0;
    if (seconds > SLEEP_S_MAX)
        seconds = SLEEP_S_MAX;
    session_await_time(session, clock_now_us() + (int64_t)(seconds * 1000000), wake_up);
}

static void put_debug_help(struct mailraft_buffer *reply)
{
    static const char *const LINES[] = {
        "DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "SLEEP <seconds>",
        "    Stop answering this client for some seconds. Decimals allowed.",
        "HELP",
        "    Print this help.",
    };
    reply_put_array(reply, sizeof LINES / sizeof *LINES);
    for (size_t i = 0; i < sizeof LINES / sizeof *LINES; i++)
        reply_put_simple(reply, LINES[i]);
}

void run_debug(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    if (!session->sessions->settings.debug_commands)
        reply_put_error(reply, "ERR DEBUG command not allowed. It has to be allowed by this node's config");
    else if (count == 3 && text_is(arguments[1], "sleep"))
        sleep_for(session, arguments[2]);
    else if (count == 2 && text_is(arguments[1], "help"))
        put_debug_help(reply);
    else
        reply_put_error(reply, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try DEBUG HELP.",
                        (int)(arguments[1].size < 128 ? arguments[1].size : 128), (const char *)arguments[1].bytes);
}

/* ---- SHUTDOWN ---- */

#define DUMP_POLL_US 10000

static void never_due(struct session *session)
{
    (void)session;
}

/* As in Redis, there is no reply, and the connection ends when the node has stopped. */
static void shut_down(struct session *session)
{
    log_info(session->sessions->log, "Client %s has sent SHUTDOWN", session->peer);
    if (!session->sessions->status.stops) /* a second signal would cut the drain short */
        session->sessions->settings.shut_down();
    session_await_time(session, CLOCK_NEVER, never_due);
    session->current->silent = true;
}

static void shut_down_with(struct session *session, enum last_dump last)
{
    if (session->sessions->settings.dump != NULL)
        session->sessions->settings.dump->last = last;
    shut_down(session);
}

static void shut_down_as_usual(struct session *session)
{
    shut_down_with(session, LAST_DUMP_IF_RENEWED);
}

static void shut_down_without_dump(struct session *session)
{
    shut_down_with(session, LAST_DUMP_NEVER);
}

static void await_dump(struct session *session)
{
    const struct dump_state *dump = session->sessions->settings.dump;
    bool is_refused = dump->stop == STOP_NEVER;
    if (is_refused)
        reply_put_error(session_reply(session), "ERR Errors trying to SHUTDOWN. Check logs.");
    else
        session_await_time(session, clock_now_us() + DUMP_POLL_US, await_dump);
    session->current->silent = !is_refused || session->reply_mode != REPLY_ON;
}

static void save_first(struct session *session, enum stop_wish wish)
{
    const struct sessions *sessions = session->sessions;
    if (sessions->settings.dump == NULL || sessions->status.stops || sessions->startup.lasts) {
        shut_down_with(session, LAST_DUMP_ALWAYS);
        return;
    }
    log_info(sessions->log, "Client %s has sent SHUTDOWN", session->peer);
    sessions->settings.dump->stop = wish;
    saving_ask_dumper(session->sessions, session->saving.index);
    await_dump(session);
}

static void shut_down_if_saved(struct session *session)
{
    save_first(session, STOP_IF_SAVED);
}

static void save_and_shut_down(struct session *session)
{
    save_first(session, STOP_ANYWAY);
}

/* All acknowledged writes are on the disk in any case. So only the option SAVE can fail for its dump, which it
 * writes before the drain. The writes of the drain are in the last dump (redis/drain.h). */
void run_shutdown(struct session *session, const struct text *arguments, size_t count)
{
    enum { NOSAVE = 1, SAVE = 2, ABORT = 4, NOW = 8, FORCE = 16, UNKNOWN = 32 };
    unsigned options = 0;
    for (size_t i = 1; i < count; i++)
        options |= text_is(arguments[i], "nosave")  ? NOSAVE
                   : text_is(arguments[i], "save")  ? SAVE
                   : text_is(arguments[i], "abort") ? ABORT
                   : text_is(arguments[i], "now")   ? NOW
                   : text_is(arguments[i], "force") ? FORCE
                                                    : UNKNOWN;
    if (options == ABORT)
        reply_put_error(session_reply(session), "ERR No shutdown in progress.");
    else if ((options & (UNKNOWN | ABORT)) != 0 || (options & (NOSAVE | SAVE)) == (NOSAVE | SAVE))
        reply_put_error(session_reply(session), "ERR syntax error");
    else if (session->sessions->settings.shut_down == NULL)
        reply_put_error(session_reply(session), "ERR SHUTDOWN stops only a lone node. Stop this one with SIGTERM");
    else if ((options & SAVE) != 0)
        session_await_turn(session, (options & FORCE) != 0 ? save_and_shut_down : shut_down_if_saved);
    else
        session_await_turn(session, (options & NOSAVE) != 0 ? shut_down_without_dump : shut_down_as_usual);
}
