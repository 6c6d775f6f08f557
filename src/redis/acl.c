#include "redis/acl.h"

#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/acl_log.h"
#include "redis/blocked.h"
#include "redis/continuation.h"
#include "redis/errand.h"
#include "redis/queue.h"
#include "redis/session.h"
#include "redis/subscriptions.h"
#include "store/stored_users.h"

#define LOOK_EVERY_US 20000 /* while a request waits for the users of a node that starts */

/* ---- The table ---- */

static int compare_users(const void *one, const void *other)
{
    return strcmp((*(struct acl_user *const *)one)->name, (*(struct acl_user *const *)other)->name);
}

static int compare_name(const void *name, const void *user)
{
    return text_compare(*(const struct text *)name, text_from((*(struct acl_user *const *)user)->name));
}

struct acl_user *acl_find(const struct sessions *sessions, struct text name)
{
    const struct acl_table *table = sessions->users;
    struct acl_user **found = bsearch(&name, table->users, table->count, sizeof(struct acl_user *), compare_name);
    return found != NULL ? *found : NULL;
}

static void add_user(struct acl_table *table, struct acl_user *user)
{
    table->users = memory_resize(table->users, (table->count + 1) * sizeof(struct acl_user *));
    table->users[table->count++] = user;
}

/* A user whose rules this version cannot read is off, and may do nothing. */
static struct acl_table *read_table(uint64_t version, struct text text, bool unlocks_default)
{
    struct acl_table *table = memory_new(sizeof *table);
    bool has_default = false;
    table->version = version;
    mailraft_buffer_put(&table->text, text.bytes, text.size);
    for (struct text line; (line = text_take_until(&text, '\n')).size > 0;) {
        struct text rules = line, name = text_take_until(&rules, ' ');
        bool is_default = text_equals_string(name, ACL_DEFAULT_NAME);
        if (is_default && unlocks_default)
            continue;
        struct acl_user *user = acl_user_read(line);
        add_user(table, user != NULL ? user : acl_user_new(name));
        has_default |= is_default;
    }
    if (!has_default)
        add_user(table, acl_user_read(text_from(ACL_DEFAULT_NAME " " ACL_DEFAULT_RULES)));
    qsort(table->users, table->count, sizeof(struct acl_user *), compare_users);
    return table;
}

static void free_table(struct acl_table *table)
{
    for (size_t i = 0; i < table->count; i++)
        acl_user_free(table->users[i]);
    memory_free(table->users);
    buffer_fini(&table->text);
    memory_free(table);
}

/* ---- A new version ---- */

static bool is_same(const struct acl_user *one, const struct acl_user *other)
{
    struct mailraft_buffer first = {.bytes = NULL}, second = {.bytes = NULL};
    acl_user_describe(one, true, &first);
    acl_user_describe(other, true, &second);
    bool same = text_equals((struct text){first.bytes, first.size}, (struct text){second.bytes, second.size});
    buffer_fini(&first);
    buffer_fini(&second);
    return same;
}

static bool allows_blocked(const struct session *session, const struct text *words, size_t count)
{
    return acl_check(session->user, session->command, words, count).reason == ACL_ALLOWED;
}

static bool allows_monitor(const struct session *session)
{
    struct text name = text_from("monitor");
    return !session->is_monitor || acl_check(session->user, command_find(name), &name, 1).reason == ACL_ALLOWED;
}

static bool allows_subscription(const struct session *session, enum subscription_kind kind, struct text name)
{
    return acl_allows_channel(session->user, name, kind == SUBSCRIPTION_PATTERN);
}

/* Gives a session its user of the new table. Returns why it must end instead, or NULL. */
static const char *renew_user(struct session *session)
{
    struct sessions *sessions = session->sessions;
    const struct acl_user *old = session->user, *user = acl_find(sessions, text_from(old->name));
    session->user = user != NULL ? user : acl_find(sessions, text_from(ACL_DEFAULT_NAME));
    if (user == NULL)
        return "its user was deleted";
    if (session->must_log_in) {
        acl_log_out(session); /* the default user may need no login any more */
        return NULL;
    }
    if (sessions->awaits_users && !is_same(old, user))
        return "its user had changed before this node knew";
    if (acl_user_may_do_all(user) || (allows_monitor(session) && blocked_is_allowed(session, allows_blocked) &&
                                      subscriptions_are_allowed(session, allows_subscription)))
        return NULL;
    return "its user has lost a right that it uses";
}

static void take_table(struct sessions *sessions, uint64_t version, struct text text)
{
    struct acl_table *old = sessions->users;
    struct session *session;
    sessions->users = read_table(version, text, sessions->settings.unlocks_default_user);
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        const char *reason = renew_user(session);
        if (reason == NULL || session->is_shut_out)
            continue;
        session->is_shut_out = true;
        session_disconnect(session, reason);
    }
    free_table(old);
}

bool acl_take_answer(struct sessions *sessions, struct text answer)
{
    if (answer.size < USERS_HEAD_BYTES || answer.bytes[0] == '-')
        return false;
    uint64_t version = text_u64((struct text){answer.bytes + 1, answer.size - 1}, 0);
    struct acl_table *table = sessions->users;
    bool is_wanted = table->is_from_file ? version != table->version : version > table->version;
    table->is_from_file = false;
    if (is_wanted)
        take_table(sessions, version, (struct text){answer.bytes + USERS_HEAD_BYTES, answer.size - USERS_HEAD_BYTES});
    return true;
}

void acl_take_own(struct sessions *sessions)
{
    struct users_copy *copy = sessions->settings.store != NULL ? store_users(sessions->settings.store) : NULL;
    if (copy == NULL || copy->version <= sessions->users->version)
        return;
    struct mailraft_buffer text = {.bytes = NULL};
    uint64_t version = users_copy_read(copy, &text);
    take_table(sessions, version, (struct text){text.bytes, text.size});
    buffer_fini(&text);
}

/* The mark says that the default user has changed. A snapshot with that change keeps strangers out at a start without a
 * leader, even if the file of the users is lost. */
void acl_take_report(struct sessions *sessions, struct text mark)
{
    acl_take_own(sessions);
    if (mark.size > 0)
        letter_list_add(&sessions->letters, letter_new(LETTER_SAVE_WANTED));
}

/* ---- Asking the leader ---- */

static void put_question(struct sessions *sessions, struct store_request *request)
{
    struct text known = text_from_u64s(&(uint64_t){sessions->users->version}, 1);
    store_request_op(request, STORE_GET_USERS, &known, 1);
}

/* An error means that the leader's version or the feature level is too old for users. */
static void take_errands_answer(struct sessions *sessions, struct text answer)
{
    acl_take_answer(sessions, answer);
    sessions->awaits_users = false;
    errand_want(&sessions->errands[ERRAND_USERS], clock_now_us() + ERRAND_RENEWAL_US);
}

void acl_doubt(struct sessions *sessions)
{
    if (sessions->settings.store == NULL || sessions->settings.is_portless)
        return;
    sessions->awaits_users = true;
    errand_want(&sessions->errands[ERRAND_USERS], 0);
}

struct refresh {
    void (*run)(struct session *session, const struct text *words, size_t count);
    struct text_list *words;
};

static void free_refresh(void *context)
{
    memory_free(((struct refresh *)context)->words);
    memory_free(context);
}

static void run_refreshed(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    const struct refresh *refresh = context;
    acl_take_answer(session->sessions, (struct text){bytes, size});
    session->current->protocol = 0; /* HELLO may change it */
    if (session->is_shut_out)
        reply_put_error(session_reply(session), "NOPERM this connection's user has changed");
    else
        refresh->run(session, refresh->words->list, refresh->words->count);
}

void acl_refresh(struct session *session, const struct text *words, size_t count, bool needs_leader,
                 void (*run)(struct session *session, const struct text *words, size_t count))
{
    const struct sessions *sessions = session->sessions;
    if (!needs_leader && (sessions->settings.store == NULL || !sessions->status.open || sessions->ended)) {
        run(session, words, count);
        return;
    }
    struct refresh *refresh = memory_new(sizeof *refresh);
    *refresh = (struct refresh){run, text_list_copy(words, count)};
    struct text known = text_from_u64s(&(uint64_t){sessions->users->version}, 1);
    session_ask_store(session, STORE_GET_USERS, &known, 1, run_refreshed, free_refresh, refresh);
    session->current->is_try = !needs_leader;
    session->blocking = session->current;
}

/* ---- Sessions ---- */

static bool is_default(const struct acl_user *user)
{
    return strcmp(user->name, ACL_DEFAULT_NAME) == 0;
}

bool acl_needs_password(const struct sessions *sessions, const struct acl_user *user)
{
    return !user->needs_no_password || (is_default(user) && secret_is_set(sessions->settings.password));
}

void acl_log_out(struct session *session)
{
    session->user = acl_find(session->sessions, text_from(ACL_DEFAULT_NAME));
    session->must_log_in = !session->user->is_on || acl_needs_password(session->sessions, session->user);
}

bool acl_accepts(const struct sessions *sessions, struct text name, struct text password)
{
    const struct acl_user *user = acl_find(sessions, name);
    struct secret *secret = sessions->settings.password;
    return user != NULL && user->is_on &&
           (!acl_needs_password(sessions, user) || acl_user_has_password(user, password) ||
            (is_default(user) && secret_is_set(secret) && secret_matches(secret, password.bytes, password.size)));
}

bool acl_log_in(struct session *session, struct text name, struct text password)
{
    struct sessions *sessions = session->sessions;
    if (acl_accepts(sessions, name, password)) {
        session->user = acl_find(sessions, name);
        session->must_log_in = false;
        session->early_requests = 0;
        return true;
    }
    struct mailraft_error err;
    error_raise(&err, &PROTOCOL_ERROR, "wrong user or password");
    complaints_warn(&sessions->complaints, &err, "Refused the login of client %s", session->peer);
    sessions->failed_logins++;
    acl_log_add(session, (struct acl_verdict){ACL_DENIED_LOGIN, text_from("AUTH")}, name);
    reply_put_error(session_reply(session), "WRONGPASS invalid username-password pair or user is disabled.");
    return false;
}

bool acl_permits(struct session *session, const struct command *command, const struct text *words, size_t count)
{
    if (acl_user_may_do_all(session->user))
        return true;
    struct acl_verdict verdict = acl_check(session->user, command, words, count);
    if (verdict.reason == ACL_ALLOWED)
        return true;
    acl_log_add(session, verdict, text_from(session->user->name));
    acl_put_error(session->user, verdict, "NOPERM ", session_reply(session));
    return false;
}

void acl_put_rights(const struct session *session, struct mailraft_buffer *rights)
{
    if (!acl_user_may_do_all(session->user))
        acl_user_describe(session->user, false, rights);
}

void acl_sign(const struct session *session, struct mailraft_buffer *request)
{
    size_t size = request->size;
    acl_put_rights(session, request);
    if (request->size > size)
        store_request_sign(request);
}

/* ---- The start ---- */

static bool is_loading(const struct sessions *sessions)
{
    return sessions->awaits_users && (sessions->status.view == 0 || sessions->status.snapshot.loading);
}

/* Returns whether this node cannot ask for the users yet, but will soon know more of them. */
static bool is_starting(const struct sessions *sessions)
{
    return sessions->awaits_users && !sessions->status.open && (is_loading(sessions) || !sessions->outage.lasts);
}

static bool is_refused_login(const struct sessions *sessions, const struct text *words, size_t count)
{
    if (text_is(words[0], "auth") && count > 1)
        return !acl_accepts(sessions, count > 2 ? words[1] : text_from(ACL_DEFAULT_NAME), words[count - 1]);
    for (size_t i = 2; i + 2 < count && text_is(words[0], "hello"); i++)
        if (text_is(words[i], "auth"))
            return !acl_accepts(sessions, words[i + 1], words[i + 2]);
    return false;
}

/* Returns whether a command changes this node without a word with the leader. */
static bool changes_node(const struct text *words, size_t count)
{
    const struct command *command = command_named(words, count);
    return command != NULL && (strcmp(command->name, "config|set") == 0 || strcmp(command->name, "client|kill") == 0 ||
                               strcmp(command->name, "debug") == 0);
}

/* The server does not report the end of loading by itself. */
static void look_later(struct session *session, void (*look)(struct session *session))
{
    if (is_loading(session->sessions))
        letter_list_add(&session->sessions->letters, letter_new(LETTER_STATUS_WANTED));
    session_await_time(session, clock_now_us() + LOOK_EVERY_US, look);
}

static void await_loading(struct session *session)
{
    acl_take_own(session->sessions); /* the status may say that the snapshot is loaded before the news do */
    if (is_loading(session->sessions) && !session->closing)
        look_later(session, await_loading);
}

static void await_start(struct session *session)
{
    acl_take_own(session->sessions);
    if (is_starting(session->sessions) && !session->closing)
        look_later(session, await_start);
}

/* The wait is an exchange without an answer. */
bool acl_delays(struct session *session, const struct text *words, size_t count)
{
    const struct sessions *sessions = session->sessions;
    if (!sessions->awaits_users)
        return false;
    bool logs_in = is_starting(sessions) && is_refused_login(sessions, words, count);
    if (!logs_in && !(is_loading(sessions) && !session->must_log_in && changes_node(words, count)))
        return false;
    queue_begin_step(session, NULL);
    look_later(session, logs_in ? await_start : await_loading);
    queue_end_step(session);
    return true;
}

/* ---- The whole ---- */

static struct acl_table *read_first_table(const struct sessions_settings *settings)
{
    if (settings->store == NULL)
        return read_table(0, text_from(""), false);
    const struct users_copy *copy = store_users(settings->store);
    struct text text = {copy->text_at_start.bytes, copy->text_at_start.size};
    struct acl_table *table =
        read_table(copy->file_version, text.size > 0 ? text : text_from(""), settings->unlocks_default_user);
    table->is_from_file = true;
    return table;
}

void acl_init(struct sessions *sessions)
{
    sessions->users = read_first_table(&sessions->settings);
    sessions->denials = acl_log_new();
    sessions->errands[ERRAND_USERS] =
        (struct errand){.put = put_question, .done = take_errands_answer, .is_query = true};
    acl_doubt(sessions);
}

void acl_fini(struct sessions *sessions)
{
    free_table(sessions->users);
    acl_log_free(sessions->denials);
}
