#include "redis/users/acl.h"

#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "redis/users/acl_log.h"
#include "redis/commands/local_commands.h"
#include "store/request.h"
#include "store/waiting/waiters.h"

/* Returns whether a user may give a command. Otherwise puts an error with this beginning. */
static bool check(const struct session *session, const struct acl_user *user, unsigned database,
                  const struct command *command, const struct text *words, size_t count, const char *beginning,
                  struct mailraft_buffer *error)
{
    struct acl_verdict verdict = acl_check(user, database, command, words, count);
    if (verdict.reason == ACL_ALLOWED)
        return true;
    acl_log_add(session, verdict, text_from(user->name));
    acl_put_error(user, verdict, beginning, error);
    return false;
}

bool acl_permits(struct session *session, unsigned database, const struct command *command, const struct text *words,
                 size_t count)
{
    const struct acl_user *user = login_user(session);
    return acl_user_may_do_all(user) ||
           check(session, user, database, command, words, count, "NOPERM ", session_reply(session));
}

/* Returns whether a login still counts. Otherwise puts an error with this beginning. */
static bool check_login(struct login *login, const char *beginning, struct mailraft_buffer *error)
{
    if (login_holds(login->session->sessions, login))
        return true;
    reply_put_error(error, "%s%s", beginning,
                    login->account->is_deleted ? "NOPERM this connection's user was deleted"
                                               : "NOAUTH Authentication required.");
    return false;
}

bool acl_permits_as(struct login *login, const struct command *command, const struct text *words, size_t count)
{
    struct session *session = login->session;
    return check_login(login, "", session_reply(session)) &&
           check(session, login->account->user, session->database, command, words, count, "NOPERM ",
                 session_reply(session));
}

/* ---- Checking again ---- */

#define EXEC_REFUSAL "EXECABORT Transaction discarded because of: "

static bool is_exec(const struct exchange *exchange)
{
    return exchange->command != NULL && exchange->command->run == run_exec && !exchange->has_effect;
}

static bool check_words(const struct exchange *exchange, unsigned database, const struct text *words, size_t count,
                        struct mailraft_buffer *error)
{
    const struct command *command = command_named(words, count);
    if (command == NULL || !command_takes(command, count))
        return true; /* a blocking command is repeated without its arguments; login.h has checked it */
    return check(exchange->session, exchange->login->account->user, database, command, words, count,
                 is_exec(exchange) ? EXEC_REFUSAL "NOPERM " : "NOPERM ", error);
}

static size_t take_u32(const uint8_t **at)
{
    *at += sizeof(uint32_t);
    return bytes_get_u32(*at - sizeof(uint32_t));
}

/* A claim is the number of its words, and then the size and the bytes of each. */
void acl_claim(struct exchange *exchange, const struct text *words, size_t count)
{
    buffer_put_u32(&exchange->claims, (uint32_t)count);
    for (size_t i = 0; i < count; i++) {
        buffer_put_u32(&exchange->claims, (uint32_t)words[i].size);
        mailraft_buffer_put(&exchange->claims, words[i].bytes, words[i].size);
    }
}

static bool check_claims(const struct exchange *exchange, struct mailraft_buffer *error)
{
    const struct mailraft_buffer *claims = &exchange->claims;
    bool is_allowed = true;
    for (const uint8_t *at = claims->bytes; is_allowed && (size_t)(at - claims->bytes) < claims->size;) {
        size_t count = take_u32(&at);
        struct text *words = memory_new(count * sizeof *words);
        for (size_t i = 0; i < count; i++) {
            size_t size = take_u32(&at);
            words[i] = (struct text){at, size};
            at += size;
        }
        is_allowed = check_words(exchange, exchange->database, words, count, error);
        memory_free(words);
    }
    return is_allowed;
}

/* Returns the name of the command or container that has an operation, or NULL if clients cannot name it. */
static const char *name_of(enum store_op op)
{
    for (const struct command *command = COMMANDS; command->name != NULL; command++) {
        const struct command *row = command->subcommands;
        while (row != NULL && row->name != NULL && row->op != op)
            row++;
        if (command->op == op || (row != NULL && row->name != NULL))
            return command->name;
    }
    return NULL;
}

static bool check_request(const struct exchange *exchange, struct mailraft_buffer *error)
{
    struct store_contents contents;
    if (!store_contents_read(&contents, exchange->bytes.bytes, exchange->bytes.size, false))
        return true; /* the store refuses it */
    struct text *room = memory_new((1 + contents.arguments_max) * sizeof *room);
    bool is_allowed = true;
    for (size_t i = 0, count; is_allowed && i < contents.ops; i++) {
        enum store_op op = store_contents_take_op(&contents, room + 1, &count);
        bool awaits = op == STORE_AWAIT; /* its first argument names the operation */
        struct text *words = room + awaits;
        if (exchange->is_plain) /* it may have been sent as its _RO form, which has other permissions */
            op = exchange->command->op;
        const char *name = name_of(awaits ? (enum store_op)text_u64(room[1], AWAIT_OP) : op);
        if (name == NULL)
            continue;
        words[0] = text_from(name);
        is_allowed = check_words(exchange, contents.database, words, count + !awaits, error);
    }
    memory_free(room);
    return is_allowed;
}

bool acl_check_again(struct exchange *exchange, struct mailraft_buffer *error)
{
    const struct account *account = exchange->login->account;
    if (!check_login(exchange->login, is_exec(exchange) ? EXEC_REFUSAL : "", error))
        return false;
    if (!acl_user_may_do_all(account->user) && !(check_claims(exchange, error) && check_request(exchange, error)))
        return false;
    exchange->revision = account->revision;
    return true;
}

/* ---- Sending ---- */

void acl_seal(const struct exchange *exchange, struct mailraft_buffer *request)
{
    const struct account *account = exchange->login->account;
    if (exchange->has_script && account->rights.size > 0)
        store_request_sign(request, (struct text){account->rights.bytes, account->rights.size});
    if (!exchange->is_inquiry)
        accounts_stamp(exchange->session->sessions, account, request);
}

bool acl_take_stale(const struct exchange *exchange, struct text bulletin)
{
    struct sessions *sessions = exchange->session->sessions;
    accounts_take_answer(sessions, bulletin);
    if (identity_stamp_id(exchange) != exchange->session->pipeline.flight_stamp)
        return true;
    accounts_ask_soon(sessions); /* the leader could not say what has changed */
    return false;
}
