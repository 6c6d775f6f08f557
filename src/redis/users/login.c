#include "redis/users/login.h"

#include <inttypes.h>
#include <sodium.h>
#include <string.h>

#include "base/buffer.h"
#include "base/line.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/queue.h"
#include "redis/users/acl_log.h"
#include "redis/waiting/blocked.h"
#include "redis/queue/continuation.h"
#include "redis/waiting/subscriptions.h"
#include "redis/waiting/tracking.h"

/* ---- Passwords ---- */

static bool is_default(const struct acl_user *user)
{
    return strcmp(user->name, ACL_DEFAULT_NAME) == 0;
}

bool login_needs_password(const struct sessions *sessions, const struct acl_user *user)
{
    return !user->needs_no_password || (is_default(user) && secret_is_set(sessions->settings.password));
}

static bool is_config_password(const struct sessions *sessions, const struct acl_user *user, struct text password)
{
    struct secret *secret = sessions->settings.password;
    return is_default(user) && secret_is_set(secret) && secret_matches(secret, password.bytes, password.size);
}

bool login_accepts(const struct sessions *sessions, const struct acl_user *user, struct text password)
{
    if (!user->is_on || !login_needs_password(sessions, user))
        return user->is_on;
    return password.bytes != NULL &&
           (acl_user_has_password(user, password) || is_config_password(sessions, user, password));
}

bool login_is_accepted(const struct sessions *sessions, struct text name, struct text password)
{
    const struct account *account = accounts_find(sessions, name);
    return account != NULL && login_accepts(sessions, account->user, password);
}

/* ---- States ---- */

static void settle(struct login *login, enum login_state state)
{
    login->state = state;
    if (login->list == NULL)
        return;
    TAILQ_REMOVE(login->list, login, in_unconfirmed);
    login->list = NULL;
    if (login->password.size > 0)
        sodium_memzero(login->password.bytes, login->password.size);
    buffer_fini(&login->password);
}

void login_confirm(struct login *login)
{
    settle(login, LOGIN_CONFIRMED);
}

bool login_holds(const struct sessions *sessions, struct login *login)
{
    const struct account *account = login->account;
    if (login->state == LOGIN_UNCONFIRMED && login->revision != account->revision) {
        struct text password = {login->password.bytes, login->password.size > 0 ? login->password.size - 1 : 0};
        login->revision = account->revision;
        if (!login_accepts(sessions, account->user, password))
            settle(login, LOGIN_FALLEN);
    }
    return login->state != LOGIN_FALLEN && !account->is_deleted;
}

void logins_note_question(struct sessions *sessions)
{
    struct login *login;
    TAILQ_FOREACH (login, &sessions->unconfirmed, in_unconfirmed)
        login->is_asked = true;
}

void logins_confirm_asked(struct sessions *sessions, const struct account *account)
{
    for (struct login *login = TAILQ_FIRST(&sessions->unconfirmed), *next; login != NULL; login = next) {
        next = TAILQ_NEXT(login, in_unconfirmed);
        if (login->is_asked && (account == NULL || login->account == account) && login_holds(sessions, login))
            login_confirm(login);
    }
}

void login_free(struct login *login)
{
    settle(login, LOGIN_FALLEN);
    TAILQ_REMOVE(&login->account->logins, login, in_account);
    account_release(login->account);
    memory_free(login);
}

/* ---- Logging in and out ---- */

static void release(struct login *login)
{
    if (login != NULL)
        login->account->connections -= login->is_counted;
    identity_release(login);
}

static struct login *replace_login(struct session *session, struct account *account)
{
    struct login *old = session->login, *login = memory_new(sizeof *login);
    bool moves = old == NULL || old->account != account;
    *login = (struct login){.account = account, .session = session, .references = 1, .revision = account->revision};
    account->references++;
    TAILQ_INSERT_TAIL(&account->logins, login, in_account);
    session->login = login;
    release(old);
    if (moves && !acl_user_may_do_all(account->user))
        tracking_invalidate(session);
    return login;
}

static void await_confirmation(struct sessions *sessions, struct login *login)
{
    login->list = &sessions->unconfirmed;
    TAILQ_INSERT_TAIL(login->list, login, in_unconfirmed);
    accounts_ask_soon(sessions);
}

void login_reset(struct session *session)
{
    struct sessions *sessions = session->sessions;
    struct login *login = replace_login(session, sessions->accounts->default_account);
    session->must_log_in = !login_accepts(sessions, login->account->user, (struct text){NULL, 0});
    if (session->must_log_in)
        login_confirm(login); /* it gives no right, so it has none to lose */
    else
        await_confirmation(sessions, login);
}

void login_end(struct session *session)
{
    release(session->login);
    session->login = NULL;
}

/* account: NULL if the user does not exist. Its name is not logged then, because it may be a misplaced password. */
static void count_failure(struct session *session, const char *reason, const struct account *account)
{
    char name[LINE_MAX_BYTES / 8], fact[sizeof name + sizeof " user=\"\""] = "";
    struct mailraft_error err;
    if (account != NULL)
        snprintf(fact, sizeof fact, " user=\"%s\"", line_escape(account->user->name, name, sizeof name));
    error_raise(&err, &PROTOCOL_ERROR, "%s%s", reason, fact);
    complaints_warn(&session->sessions->complaints, &err, "Refused the login of client %s", session->peer);
    session->sessions->failed_logins++;
}

static void refuse(struct session *session, struct text name)
{
    count_failure(session, "wrong user or password", accounts_find(session->sessions, name));
    acl_log_add(session, (struct acl_verdict){ACL_DENIED_LOGIN, text_from("AUTH")}, name);
    reply_put_error(session_reply(session), "WRONGPASS invalid username-password pair or user is disabled.");
}

/* The attempt counts as a failure, because otherwise passwords could be guessed unnoticed. */
void login_put_off(struct session *session)
{
    static const char REASON[] = "this node does not know that user or password, and no leader has answered";
    count_failure(session, REASON, NULL);
    reply_put_error(session_reply(session), "CLUSTERDOWN %s; not executed", REASON);
    session->is_login_put_off = true;
}

/* Libraries take -NOAUTH as final, and log in again only on a new connection. */
void login_demand(struct session *session)
{
    session->closing |= session->is_login_put_off;
    reply_put_error(session_reply(session), "%s",
                    session->is_login_put_off
                        ? "CLUSTERDOWN no leader has confirmed this connection's login; not executed"
                        : "NOAUTH Authentication required.");
}

/* Workers may use the Unix socket, so that is not exempt. */
static bool is_limited(const struct session *session)
{
    return !session->is_operator || session_is_unix(session);
}

/* Returns whether the user may have this connection. Otherwise puts an error, and closes the connection. */
static bool check_limit(struct session *session, const struct account *account)
{
    struct sessions *sessions = session->sessions;
    if (!is_limited(session) || sessions->settings.store == NULL || sessions->status.feature_level < FEATURE_TEAMS ||
        (session->login->account == account && session->login->is_counted))
        return true;
    uint64_t limit = client_limits_of(store_figures(sessions->settings.store)->client_limits, account->user->name);
    if (account->connections < limit)
        return true;
    char name[LINE_MAX_BYTES / 4];
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR, "the user %s has %zu connections, and maxclients-by-user allows %" PRIu64,
                line_escape(account->user->name, name, sizeof name), account->connections, limit);
    complaints_warn(&sessions->complaints, &err, "Refused the login of client %s", session->peer);
    reply_put_error(session_reply(session), "ERR max number of clients reached");
    session->closing = true;
    return false;
}

bool login_begin(struct session *session, struct text name, struct text password)
{
    struct sessions *sessions = session->sessions;
    session->is_login_put_off = false;
    if (!login_is_accepted(sessions, name, password)) {
        refuse(session, name);
        return false;
    }
    struct account *account = accounts_find(sessions, name);
    if (!check_limit(session, account))
        return false;
    struct login *login = replace_login(session, account);
    login->is_counted = is_limited(session);
    account->connections += login->is_counted;
    login->is_proven = !is_default(login->account->user) || login_needs_password(sessions, login->account->user);
    login->has_config_password = is_config_password(sessions, login->account->user, password);
    session->must_log_in = false;
    session->early_requests = 0;
    if (session->inquiry == INQUIRY_ANSWERED) {
        login_confirm(login);
        return true;
    }
    mailraft_buffer_put(&login->password, password.bytes, password.size);
    mailraft_buffer_put(&login->password, "", 1); /* so that an empty password has bytes, too */
    await_confirmation(sessions, login);
    return true;
}

bool login_is_stranger(const struct session *session)
{
    const struct sessions *sessions = session->sessions;
    return !sessions->accounts->is_known && !session->login->is_proven && !sessions->settings.unlocks_default_user;
}

bool login_rests_on_config(const struct session *session)
{
    const struct acl_user *user = session->login->account->user;
    return is_default(user) && (session->login->has_config_password || !login_needs_password(session->sessions, user) ||
                                session->sessions->settings.unlocks_default_user);
}

/* ---- Changes of the user ---- */

static bool listens(const struct session *session)
{
    return session->subscriptions != NULL || session->tracker != NULL || session->monitor.login != NULL;
}

static void disconnect(struct session *session, const char *reason)
{
    if (!session->closing)
        session_disconnect(session, reason);
    session->must_log_in = true;
    session->is_shut_out = true;
}

void login_review(struct session *session)
{
    if (login_holds(session->sessions, session->login))
        return;
    if (session->login->is_proven || listens(session))
        disconnect(session, "its user had changed before this node knew");
    else
        login_reset(session);
}

/* A command lasts as long as the right of the login that gave it. The session's present user must not
 * lose a channel or MONITOR either. */
static bool may_last(const struct account *changed, struct login *began, const struct text *words, size_t count)
{
    const struct session *session = began->session;
    const struct command *command = command_named(words, count);
    if (began->account == changed)
        return login_holds(session->sessions, began) &&
               acl_check(changed->user, session->database, command, words, count).reason == ACL_ALLOWED;
    if (session->login->account != changed || command->run == run_client_tracking)
        return true;
    if (command->run == run_subscription)
        return acl_allows_channel(changed->user, words[1], text_is(words[0], "psubscribe"));
    return acl_check(changed->user, session->database, command, words, count).reason == ACL_ALLOWED;
}

/* A request in flight may still confirm the login of a blocked client. */
static bool may_block(const struct account *changed, struct login *began, const struct text *words, size_t count)
{
    return began->account != changed ||
           acl_check(changed->user, began->session->database, command_named(words, count), words, count).reason ==
               ACL_ALLOWED;
}

static bool keeps_rights(const struct session *session, const struct account *changed)
{
    const struct text monitor = text_from("monitor");
    const struct text tracking[] = {text_from("client"), text_from("tracking"), text_from("on")};
    return (session->monitor.login == NULL || may_last(changed, session->monitor.login, &monitor, 1)) &&
           (session->tracker == NULL || may_last(changed, session->tracker->login, tracking, 3)) &&
           subscriptions_are_allowed(session, changed, may_last) && blocked_is_allowed(session, changed, may_block);
}

static void follow_present_user(struct session *session)
{
    if (session->login->account->is_deleted) {
        disconnect(session, "its user was deleted");
        return;
    }
    if (session->must_log_in) {
        login_reset(session); /* the default user may need no login any more */
        return;
    }
    if (listens(session)) /* others are reviewed later, because a request in flight may confirm their login */
        login_review(session);
    if (!acl_user_may_do_all(login_user(session)))
        tracking_invalidate(session);
}

/* Checks a session once for each revision, however many of its logins belong to the account. */
static void follow(struct session *session, const struct account *changed)
{
    if (session->is_shut_out || session->followed_revision == changed->revision)
        return;
    session->followed_revision = changed->revision;
    if (session->login->account == changed)
        follow_present_user(session);
    if (!(session->must_log_in && session->is_sentinel) && !keeps_rights(session, changed)) /* see anonymous_sentinel */
        disconnect(session, "its user has lost a right that it uses");
}

void logins_follow(struct account *account)
{
    for (struct login *login = TAILQ_FIRST(&account->logins), *next; login != NULL; login = next) {
        login->references++; /* its session may replace it */
        follow(login->session, account);
        next = TAILQ_NEXT(login, in_account);
        identity_release(login);
    }
}
