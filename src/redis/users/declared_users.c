#include "redis/users/declared_users.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/line.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/errand.h"
#include "redis/queue/queue.h"
#include "redis/users/acl.h"
#include "redis/users/requirepass.h"
#include "redis/users/user_list.h"
#include "resp/number.h"
#include "store/call.h"

#define ALL_USERS text_from_u64s(&(uint64_t){UINT64_MAX}, 1) /* the argument of STORE_GET_USERS */

/* ---- At startup ---- */

struct declaration {
    struct user_list stored; /* empty: the next step asks for it */
    bool has_failed;
};

static bool is_allowed_by_level(const struct sessions *sessions, const struct user_list *users)
{
    return !users->has_database_rule || sessions->status.feature_level >= FEATURE_TEAMS;
}

static void put_step(struct sessions *sessions, struct store_request *request)
{
    const struct sessions_settings *settings = &sessions->settings;
    const struct user_list *stored = &sessions->declaration->stored;
    sessions->errands[ERRAND_DECLARED_USERS].is_query = user_list_count(stored) == 0;
    if (user_list_count(stored) == 0) {
        store_request_op(request, STORE_GET_USERS, (struct text[]){ALL_USERS}, 1);
        return;
    }
    user_list_put_changes(stored, settings->declared_users, settings->aclfile != NULL, request->bytes);
    store_request_stamp(request->bytes, (struct user_stamp){text_from(ACL_DEFAULT_NAME), STAMP_UNCHECKED});
}

static void count_change(void *count, struct text, struct text, struct text)
{
    ++*(size_t *)count;
}

static void log_removal(void *log, struct text name, struct text, struct text new_line)
{
    char text[ACL_NAME_BYTES_MAX + 1], shown[LINE_MAX_BYTES / 2];
    snprintf(text, sizeof text, "%.*s", (int)name.size, (const char *)name.bytes);
    if (new_line.size == 0)
        log_warn(log, "Removed a stored user that the aclfile does not list user=\"%s\"",
                 line_escape(text, shown, sizeof shown));
}

/* The node begins to serve when it reads the stored users, and finds nothing to change. So a startup with an unchanged
 * file needs no space on the disk. */
static void end_step(struct sessions *sessions, struct text answer)
{
    struct declaration *declaration = sessions->declaration;
    const struct user_list *wanted = sessions->settings.declared_users;
    struct errand *errand = &sessions->errands[ERRAND_DECLARED_USERS];
    bool removes = sessions->settings.aclfile != NULL;
    size_t changes = 0;
    if (errand->is_query && user_list_take_bulletin(&declaration->stored, answer, &(uint64_t){0})) {
        user_list_compare(&declaration->stored, wanted, removes, count_change, &changes);
        if (changes == 0) {
            declared_users_fini(sessions);
            accounts_ask_soon(sessions);
            return;
        }
        if (is_allowed_by_level(sessions, wanted)) { /* otherwise the node is about to raise its level */
            errand_want(errand, 0);
            return;
        }
    }
    bool is_applied =
        !errand->is_query && text_begins(answer, "*") && memmem(answer.bytes, answer.size, "\n-", 2) == NULL;
    if (is_applied)
        user_list_compare(&declaration->stored, wanted, removes, log_removal, sessions->log);
    if (!is_applied && !errand->is_query && !declaration->has_failed) {
        struct text line = text_take_until(&answer, '\r');
        log_error(sessions->log, "Serving no clients until the declared users are stored: %.*s", (int)line.size,
                  (const char *)line.bytes);
        declaration->has_failed = true;
    }
    user_list_fini(&declaration->stored);
    errand_want(errand, is_applied ? 0 : clock_now_us() + ERRAND_RENEWAL_US);
}

void declared_users_init(struct sessions *sessions)
{
    if (sessions->settings.declared_users == NULL || sessions->settings.store == NULL)
        return;
    sessions->declaration = memory_new(sizeof *sessions->declaration);
    sessions->errands[ERRAND_DECLARED_USERS] = (struct errand){.put = put_step, .done = end_step, .is_wanted = true};
}

void declared_users_fini(struct sessions *sessions)
{
    if (sessions->declaration != NULL)
        user_list_fini(&sessions->declaration->stored);
    memory_free(sessions->declaration);
    sessions->declaration = NULL;
}

/* ---- ACL LOAD and RAFT USERS ---- */

struct loading {
    struct user_list wanted, stored;
    bool is_from_client, only_plans;
    int64_t version; /* of the stored users that the client has seen; -1: any */
};

static void free_loading(void *context)
{
    struct loading *loading = context;
    user_list_fini(&loading->wanted);
    user_list_fini(&loading->stored);
    memory_free(loading);
}

static void ask_for_users(struct session *session, finish_function *finish, struct loading *loading)
{
    session_ask_store(session, STORE_GET_USERS, (struct text[]){ALL_USERS}, 1, finish, free_loading, loading);
    session->blocking = session->current;
}

static void confirm(struct session *session, void *, const uint8_t *bytes, size_t size)
{
    accounts_take_answer(session->sessions, (struct text){bytes, size});
    reply_put_simple(session_reply(session), "OK");
}

/* This node learns the new users before it replies, so that the client's next login is judged by them. */
static void take_result(struct session *session, void *, const uint8_t *bytes, size_t size)
{
    if (!text_begins((struct text){bytes, size}, "*")) {
        mailraft_buffer_put(session_reply(session), bytes, size);
        return;
    }
    accounts_ask_now(session, text_from(""), confirm, NULL, NULL);
    session->current->is_try = session->current->has_effect = true;
}

static void put_planned(void *lines, struct text, struct text old_line, struct text new_line)
{
    reply_put_bulk(lines, old_line.bytes, old_line.size);
    reply_put_bulk(lines, new_line.bytes, new_line.size);
}

static void put_plan(struct mailraft_buffer *reply, const struct loading *loading, uint64_t version)
{
    size_t changes = 0;
    user_list_compare(&loading->stored, &loading->wanted, true, count_change, &changes);
    reply_put_array(reply, 1 + 2 * changes);
    reply_put_integer(reply, (int64_t)version);
    user_list_compare(&loading->stored, &loading->wanted, true, put_planned, reply);
}

/* A file that a client sends is applied once. So it must not store a password that a later config is to revoke. */
static void leave_out_requirepass(const struct sessions *sessions, struct loading *loading)
{
    struct text name = text_from(ACL_DEFAULT_NAME), declared = user_list_find(&loading->wanted, name);
    struct mailraft_buffer line = {};
    if (declared.size == 0)
        return;
    requirepass_put_declared(sessions, declared, user_list_find(&loading->stored, name), &line);
    user_list_replace(&loading->wanted, text_from_buffer(&line));
    buffer_fini(&line);
}

static void change_users(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    struct loading *loading = context;
    struct exchange *exchange = session->current;
    struct mailraft_buffer *reply = session_reply(session);
    uint64_t version;
    if (!user_list_take_bulletin(&loading->stored, (struct text){bytes, size}, &version)) {
        mailraft_buffer_put(reply, bytes, size);
        return;
    }
    if (loading->is_from_client)
        leave_out_requirepass(session->sessions, loading);
    if (!is_allowed_by_level(session->sessions, &loading->wanted)) {
        store_put_level_error(reply, FEATURE_TEAMS, session->sessions->status.feature_level);
    } else if (loading->only_plans) {
        put_plan(reply, loading, version);
    } else if (loading->version >= 0 && (uint64_t)loading->version != version) {
        reply_put_error(reply, "ERR the users have changed since the plan was made; nothing was changed");
    } else if (user_list_put_changes(&loading->stored, &loading->wanted, true, &exchange->bytes) == 0) {
        reply_put_simple(reply, "OK");
    } else {
        exchange->then = (struct continuation){.finish = take_result};
        queue_await(exchange, NEEDS_COMMAND);
        session->blocking = exchange;
    }
}

/* Returns whether ACL LOAD or ACL SAVE can run. Otherwise puts an error. */
static bool may_use_file(struct session *session)
{
    if (session->sessions->settings.aclfile == NULL)
        reply_put_error(session_reply(session), "ERR This instance is not configured to use an ACL file. To apply a "
                                                "file of users, run mailraft users FILE");
    else if (session->current != NULL) /* EXEC's, which carries this out */
        reply_put_error(session_reply(session), "ERR Command not allowed inside a transaction");
    return session_reply(session)->size == 0;
}

void run_acl_load(struct session *session, const struct text *, size_t)
{
    if (!may_use_file(session))
        return;
    struct mailraft_error err;
    struct loading *loading = memory_new(sizeof *loading);
    loading->version = -1;
    if (user_list_add_file(&loading->wanted, session->sessions->settings.aclfile, &err)) {
        ask_for_users(session, change_users, loading);
        return;
    }
    reply_put_error(session_reply(session),
                    "ERR %s. WARNING: ACL errors detected, no change to the previously active ACL rules was performed",
                    err.message);
    free_loading(loading);
}

/* Checks that the client could log in with one of its passwords, and send the same command again. */
static bool check_access(const struct session *session, const struct user_list *wanted, const struct text *words,
                         size_t count, struct mailraft_error *err)
{
    const char *name = login_user(session)->name;
    struct text line = user_list_find(wanted, text_from(name));
    if (line.size == 0)
        return strcmp(name, ACL_DEFAULT_NAME) == 0 ||
               error_raise(err, &CONFIG_ERROR, "the file would lock you out, because it removes the user %s", name);
    struct acl_user *user = acl_user_load(line);
    bool may_log_in = login_accepts(session->sessions, user, (struct text){});
    for (size_t i = 4; i < count; i++)
        may_log_in |= login_accepts(session->sessions, user, words[i]);
    bool may_repeat = acl_check(user, 0, session->command, words, count).reason == ACL_ALLOWED;
    acl_user_free(user);
    return (may_log_in && may_repeat) ||
           error_raise(err, &CONFIG_ERROR, "the file would lock you out, because the user %s could no longer %s", name,
                       may_log_in ? "change users" : "log in with this password");
}

/* RAFT USERS text PLAN|version [password...]. A plan is the version, and the old and new line of each change. */
void run_raft_users(struct session *session, const struct text *words, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    if (command_of((struct text[]){text_from("acl"), text_from("list")}, 2, reply) == NULL) /* ACL is disabled */
        return;
    struct mailraft_error err;
    struct loading *loading = memory_new(sizeof *loading);
    loading->is_from_client = true;
    loading->only_plans = text_is(words[3], "plan");
    if (!loading->only_plans && (!number_read(words[3], &loading->version) || loading->version < 0))
        reply_put_error(reply, "ERR syntax error");
    else if (!user_list_add_text(&loading->wanted, words[2], "line", &err) ||
             !check_access(session, &loading->wanted, words, count, &err))
        reply_put_error(reply, "ERR %s", err.message);
    if (reply->size > 0)
        free_loading(loading);
    else
        ask_for_users(session, change_users, loading);
}

/* ---- ACL SAVE ---- */

static bool replace_file(const char *path, const struct mailraft_buffer *text, struct mailraft_error *err)
{
    char temporary[DISK_PATH_MAX], folder[DISK_PATH_MAX];
    snprintf(temporary, sizeof temporary, "%s.tmp", path);
    snprintf(folder, sizeof folder, "%.*s", (int)(strrchr(path, '/') + 1 - path), path);
    struct disk_file *file = disk_open(temporary, DISK_REPLACE, err);
    bool is_written = file != NULL && disk_write(file, 0, text->bytes, text->size, err) && disk_sync(file, err);
    disk_close(file);
    if (is_written && disk_rename(temporary, path, err))
        return disk_sync_folder(folder, err);
    disk_unlink(temporary, &(struct mailraft_error){});
    return false;
}

/* context: `wanted` has the users of the present file. */
static void save_users(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    struct loading *loading = context;
    struct mailraft_buffer text = {};
    struct mailraft_error err;
    if (!user_list_take_bulletin(&loading->stored, (struct text){bytes, size}, &(uint64_t){0})) {
        mailraft_buffer_put(session_reply(session), bytes, size);
        return;
    }
    for (size_t i = 0; i < user_list_count(&loading->stored); i++) {
        struct item user = tree_at(&loading->stored.lines, i);
        buffer_print(&text, "user ");
        if (text_equals_string(user.name, ACL_DEFAULT_NAME))
            requirepass_put_saved(session->sessions, user.value, user_list_find(&loading->wanted, user.name), &text);
        else
            mailraft_buffer_put(&text, user.value.bytes, user.value.size);
        buffer_print(&text, "\n");
    }
    if (replace_file(session->sessions->settings.aclfile, &text, &err))
        reply_put_simple(session_reply(session), "OK");
    else
        reply_put_error(session_reply(session), "ERR There was an error trying to save the ACLs. %s", err.message);
    buffer_fini(&text);
}

/* Tools send this after a change. Without a file nothing is left to do, because each change is durable. */
void run_acl_save(struct session *session, const struct text *, size_t)
{
    const char *path = session->sessions->settings.aclfile;
    if (path == NULL) {
        reply_put_simple(session_reply(session), "OK");
    } else if (may_use_file(session)) {
        struct loading *loading = memory_new(sizeof *loading);
        user_list_add_file(&loading->wanted, path, &(struct mailraft_error){}); /* a broken file is replaced, too */
        ask_for_users(session, save_users, loading);
    }
}
