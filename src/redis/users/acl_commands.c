/* acl_commands.c - the subcommands of ACL that change no user. Those that show users follow an inquiry (inquiry.h). */
#include <sodium.h>
#include <string.h>

#include "base/buffer.h"
#include "base/random.h"
#include "redis/users/acl.h"
#include "redis/users/requirepass.h"
#include "redis/commands/local_commands.h"
#include "resp/number.h"

#define PASSWORD_BITS     256
#define PASSWORD_BITS_MAX 4096

/* ---- LIST, USERS, GETUSER and DRYRUN ---- */

void run_acl_list(struct session *session, const struct text *words, size_t count)
{
    (void)count;
    const struct sessions *sessions = session->sessions;
    struct mailraft_buffer line = {.bytes = NULL};
    reply_put_array(session_reply(session), accounts_count(sessions));
    for (size_t i = 0; i < accounts_count(sessions); i++) {
        struct acl_user *shown = requirepass_add_to(sessions, accounts_at(sessions, i)->user);
        buffer_clear(&line);
        buffer_print(&line, "%s", text_is(words[1], "list") ? "user " : shown->name);
        if (text_is(words[1], "list"))
            acl_user_describe(shown, true, &line);
        reply_put_bulk(session_reply(session), line.bytes, line.size);
        acl_user_free(shown);
    }
    buffer_fini(&line);
}

static void put_selector(struct mailraft_buffer *reply, const struct acl_selector *selector, enum acl_part last)
{
    static const char *const NAMES[] = {"commands", "keys", "channels", "databases"};
    struct mailraft_buffer rules = {.bytes = NULL};
    for (enum acl_part part = ACL_PART_COMMANDS; part <= last; part++) {
        buffer_clear(&rules);
        acl_selector_describe(selector, part, &rules);
        reply_put_text(reply, NAMES[part]);
        reply_put_bulk(reply, rules.size > 0 ? rules.bytes + 1 : NULL, rules.size > 0 ? rules.size - 1 : 0);
    }
    buffer_fini(&rules);
}

void run_acl_getuser(struct session *session, const struct text *words, size_t count)
{
    (void)count;
    struct mailraft_buffer *reply = session_reply(session);
    bool resp3 = session_is_resp3(session);
    const struct account *found = accounts_find(session->sessions, words[2]);
    if (found == NULL) {
        reply_put_null(reply, resp3);
        return;
    }
    struct acl_user *user = requirepass_add_to(session->sessions, found->user);
    enum acl_part last = acl_user_has_database_rule(user) ? ACL_PART_DATABASES : ACL_PART_CHANNELS;
    reply_put_map(reply, 4U + last, resp3);
    reply_put_text(reply, "flags");
    reply_put_set(reply, 1 + user->needs_no_password, resp3);
    reply_put_text(reply, user->is_on ? "on" : "off");
    if (user->needs_no_password)
        reply_put_text(reply, "nopass");
    reply_put_text(reply, "passwords");
    reply_put_array(reply, user->passwords.count);
    for (size_t i = 0; i < user->passwords.count; i++)
        reply_put_text(reply, user->passwords.list[i].text);
    put_selector(reply, &user->selectors[0], last);
    reply_put_text(reply, "selectors");
    reply_put_array(reply, user->selector_count - 1);
    for (size_t i = 1; i < user->selector_count; i++) {
        reply_put_map(reply, 1U + last, resp3);
        put_selector(reply, &user->selectors[i], last);
    }
    acl_user_free(user);
}

void run_acl_dryrun(struct session *session, const struct text *words, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session), why = {.bytes = NULL};
    const struct account *account = accounts_find(session->sessions, words[2]);
    const struct acl_user *user = account != NULL ? account->user : NULL;
    const struct command *command = command_find(words[3]);
    if (user == NULL || command == NULL) {
        struct text name = words[user == NULL ? 2 : 3];
        reply_put_error(reply, "ERR %s '%.*s' not found", user == NULL ? "User" : "Command",
                        (int)(name.size < ACL_NAME_BYTES_MAX ? name.size : ACL_NAME_BYTES_MAX),
                        (const char *)name.bytes);
        return;
    }
    if ((command = command_of(words + 3, count - 3, reply)) == NULL)
        return;
    struct acl_verdict verdict = acl_check(user, session->database, command, words + 3, count - 3);
    if (verdict.reason == ACL_ALLOWED) {
        reply_put_simple(reply, "OK");
        return;
    }
    if (verdict.reason == ACL_DENIED_DATABASE && text_equals_string(verdict.object, command->name))
        verdict.object = words[3]; /* as in Valkey */
    acl_explain(user, verdict, true, &why);
    reply_put_bulk(reply, why.bytes, why.size);
    buffer_fini(&why);
}

/* ---- The others ---- */

void run_acl_whoami(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_text(session_reply(session), login_user(session)->name);
}

/* Puts the names of the commands and subcommands in a category, and returns how many there are. */
static size_t put_members(struct mailraft_buffer *reply, const struct command *rows, unsigned category)
{
    size_t count = 0;
    for (const struct command *row = rows; row != NULL && row->name != NULL; row++) {
        if ((command_categories(row) & category) != 0) {
            reply_put_text(reply, row->name);
            count++;
        }
        count += put_members(reply, row->subcommands, category);
    }
    return count;
}

void run_acl_cat(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    unsigned category = count == 3 ? command_category_find(arguments[2]) : 0;
    size_t began = reply->size, listed = 0;
    if (count > 3) {
        reply_put_error(reply, "ERR unknown subcommand or wrong number of arguments for 'CAT'. Try ACL HELP.");
        return;
    }
    if (count == 3 && category == 0) {
        reply_put_error(reply, "ERR Unknown category '%.*s'", (int)(arguments[2].size < 128 ? arguments[2].size : 128),
                        (const char *)arguments[2].bytes);
        return;
    }
    if (count == 3)
        listed = put_members(reply, COMMANDS, category);
    for (; count == 2 && CATEGORY_NAMES[listed] != NULL; listed++)
        reply_put_text(reply, CATEGORY_NAMES[listed] + 1);
    reply_insert_array(reply, began, listed);
}

void run_acl_genpass(struct session *session, const struct text *arguments, size_t count)
{
    uint8_t random[PASSWORD_BITS_MAX / 8];
    char digits[2 * sizeof random + 1];
    int64_t bits = PASSWORD_BITS;
    if (count > 3) {
        reply_put_error(session_reply(session),
                        "ERR unknown subcommand or wrong number of arguments for 'GENPASS'. Try ACL HELP.");
    } else if (count == 3 && !number_read(arguments[2], &bits)) {
        reply_put_error(session_reply(session), "ERR value is not an integer or out of range");
    } else if (bits <= 0 || bits > PASSWORD_BITS_MAX) {
        reply_put_error(session_reply(session), "ERR ACL GENPASS argument must be the number of bits for the output "
                                                "password, a positive number up to 4096");
    } else {
        random_bytes(random, sizeof random);
        reply_put_bulk(session_reply(session), sodium_bin2hex(digits, sizeof digits, random, sizeof random),
                       (size_t)(bits + 3) / 4);
    }
}
