/* acl_commands.c - ACL: lists and changes the users (acl.h).
 *
 * A change is made here, on the leader's newest text, and is stored only if that text is still the newest. Otherwise
 * it is made again. So no password leaves this node, and the store needs no table of commands. */
#include <sodium.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "base/random.h"
#include "redis/acl.h"
#include "redis/local_commands.h"
#include "resp/number.h"

#define NAME_BYTES_MAX    256
#define RULES_BYTES_MAX   (32 * 1024)   /* of one user, because each rule is compared with the earlier ones */
#define TEXT_BYTES_MAX    (1024 * 1024) /* of all users */
#define PASSWORD_BITS     256
#define PASSWORD_BITS_MAX 4096

/* ---- SETUSER and DELUSER ---- */

struct acl_change { /* while the store is asked */
    struct text_list *words;
    int64_t deleted;
};

static struct text text_of(const struct mailraft_buffer *buffer)
{
    return (struct text){buffer->bytes, buffer->size};
}

static bool is_among(struct text name, const struct text *names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (text_equals(name, names[i]))
            return true;
    return false;
}

/* Copies the lines of all users but these. Returns how many it has left out. *last: gets the last of those. */
static int64_t copy_others(const struct session *session, const struct text *names, size_t count,
                           struct mailraft_buffer *text, struct text *last)
{
    int64_t left_out = 0;
    for (struct text rest = text_of(&session->sessions->users->text), line;
         (line = text_take_until(&rest, '\n')).size > 0;) {
        struct text rules = line;
        if (is_among(text_take_until(&rules, ' '), names, count)) {
            *last = line;
            left_out++;
        } else {
            mailraft_buffer_put(text, line.bytes, line.size + 1);
        }
    }
    return left_out;
}

/* Both make the new text. They return what the command answers, or -1 after putting an error. */
static int64_t set_user(struct session *session, const struct text *words, size_t count, struct mailraft_buffer *text)
{
    struct text line = text_from(ACL_DEFAULT_NAME " " ACL_DEFAULT_RULES);
    bool exists = copy_others(session, &words[2], 1, text, &line) > 0 || text_equals_string(words[2], ACL_DEFAULT_NAME);
    struct acl_user *user = exists ? acl_user_read(line) : acl_user_new(words[2]);
    size_t began = text->size;
    if (user == NULL) {
        reply_put_error(session_reply(session), "ERR a newer version has changed this user; ask an updated node");
        return -1;
    }
    bool is_changed = acl_user_change(user, words + 3, count - 3, session_reply(session));
    acl_user_describe(user, true, text);
    mailraft_buffer_put(text, "\n", 1);
    acl_user_free(user);
    if (is_changed && (text->size - began > RULES_BYTES_MAX || text->size > TEXT_BYTES_MAX)) {
        reply_put_error(session_reply(session), "ERR the rules may take 32 KiB for one user, and 1 MiB for all");
        return -1;
    }
    return is_changed ? 0 : -1;
}

static int64_t delete_users(struct session *session, const struct text *words, size_t count,
                            struct mailraft_buffer *text)
{
    return copy_others(session, words + 2, count - 2, text, &(struct text){NULL, 0});
}

static void change(struct session *session, const struct text *words, size_t count);

static void take_result(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    const struct acl_change *pending = context;
    if (!acl_take_answer(session->sessions, (struct text){bytes, size}))
        mailraft_buffer_put(session_reply(session), bytes, size);
    else if (bytes[0] != 'S')
        change(session, pending->words->list, pending->words->count);
    else if (text_is(pending->words->list[1], "setuser"))
        reply_put_simple(session_reply(session), "OK");
    else
        reply_put_integer(session_reply(session), pending->deleted);
}

static void free_change(void *context)
{
    memory_free(((struct acl_change *)context)->words);
    memory_free(context);
}

static void change(struct session *session, const struct text *words, size_t count)
{
    struct mailraft_buffer text = {.bytes = NULL};
    bool sets = text_is(words[1], "setuser");
    int64_t deleted = (sets ? set_user : delete_users)(session, words, count, &text);
    if (deleted == 0 && !sets) {
        reply_put_integer(session_reply(session), 0);
    } else if (deleted >= 0) {
        struct acl_change *pending = memory_new(sizeof *pending);
        *pending = (struct acl_change){text_list_copy(words, count), deleted};
        const struct text arguments[] = {text_from_u64s(&(uint64_t){session->sessions->users->version}, 1),
                                         text_of(&text),
                                         text_from(text_equals_string(words[2], ACL_DEFAULT_NAME) ? "default" : "")};
        session_ask_store(session, STORE_SET_USERS, arguments, 3, take_result, free_change, pending);
        session->blocking = session->current;
    }
    buffer_fini(&text);
}

static size_t bytes_of(const struct text *words, size_t count)
{
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += words[i].size + 1;
    return bytes;
}

static void begin_change(struct session *session, const struct text *words, size_t count)
{
    if (bytes_of(words, count) > RULES_BYTES_MAX)
        reply_put_error(session_reply(session), "ERR the arguments may take 32 KiB together");
    else
        acl_refresh(session, words, count, true, change);
}

void run_acl_setuser(struct session *session, const struct text *arguments, size_t count)
{
    if (!acl_is_word(arguments[2]))
        reply_put_error(session_reply(session), "ERR Usernames can't contain spaces or null characters");
    else if (arguments[2].size == 0 || arguments[2].size > NAME_BYTES_MAX)
        reply_put_error(session_reply(session), "ERR a user's name must have 1 to %d bytes", NAME_BYTES_MAX);
    else
        begin_change(session, arguments, count);
}

void run_acl_deluser(struct session *session, const struct text *arguments, size_t count)
{
    if (is_among(text_from(ACL_DEFAULT_NAME), arguments + 2, count - 2))
        reply_put_error(session_reply(session), "ERR The 'default' user cannot be removed");
    else
        begin_change(session, arguments, count);
}

/* ---- LIST, USERS, GETUSER and DRYRUN ---- */

/* Returns the user as it acts here: requirepass takes the place of nopass. The copy shares the user's memory. */
static struct acl_user as_in_force(const struct session *session, const struct acl_user *user)
{
    struct acl_user shown = *user;
    shown.needs_no_password = !acl_needs_password(session->sessions, user);
    return shown;
}

static void put_users(struct session *session, const struct text *words, size_t count)
{
    (void)count;
    const struct acl_table *table = session->sessions->users;
    struct mailraft_buffer line = {.bytes = NULL};
    reply_put_array(session_reply(session), table->count);
    for (size_t i = 0; i < table->count; i++) {
        struct acl_user shown = as_in_force(session, table->users[i]);
        buffer_clear(&line);
        buffer_print(&line, "%s", text_is(words[1], "list") ? "user " : shown.name);
        if (text_is(words[1], "list"))
            acl_user_describe(&shown, true, &line);
        reply_put_bulk(session_reply(session), line.bytes, line.size);
    }
    buffer_fini(&line);
}

static void put_selector(struct mailraft_buffer *reply, const struct acl_selector *selector)
{
    static const char *const NAMES[] = {"commands", "keys", "channels"};
    struct mailraft_buffer rules = {.bytes = NULL};
    for (enum acl_part part = ACL_PART_COMMANDS; part <= ACL_PART_CHANNELS; part++) {
        buffer_clear(&rules);
        acl_selector_describe(selector, part, &rules);
        reply_put_text(reply, NAMES[part]);
        reply_put_bulk(reply, rules.size > 0 ? rules.bytes + 1 : NULL, rules.size > 0 ? rules.size - 1 : 0);
    }
    buffer_fini(&rules);
}

static void put_user(struct session *session, const struct text *words, size_t count)
{
    (void)count;
    struct mailraft_buffer *reply = session_reply(session);
    bool resp3 = session_is_resp3(session);
    const struct acl_user *found = acl_find(session->sessions, words[2]);
    if (found == NULL) {
        reply_put_null(reply, resp3);
        return;
    }
    struct acl_user user = as_in_force(session, found);
    reply_put_map(reply, 6, resp3);
    reply_put_text(reply, "flags");
    reply_put_set(reply, 1 + user.needs_no_password, resp3);
    reply_put_text(reply, user.is_on ? "on" : "off");
    if (user.needs_no_password)
        reply_put_text(reply, "nopass");
    reply_put_text(reply, "passwords");
    reply_put_array(reply, user.passwords.count);
    for (size_t i = 0; i < user.passwords.count; i++)
        reply_put_text(reply, user.passwords.list[i].text);
    put_selector(reply, &user.selectors[0]);
    reply_put_text(reply, "selectors");
    reply_put_array(reply, user.selector_count - 1);
    for (size_t i = 1; i < user.selector_count; i++) {
        reply_put_map(reply, 3, resp3);
        put_selector(reply, &user.selectors[i]);
    }
}

static void put_verdict(struct session *session, const struct text *words, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session), why = {.bytes = NULL};
    const struct acl_user *user = acl_find(session->sessions, words[2]);
    const struct command *command = command_find(words[3]);
    if (user == NULL || command == NULL) {
        struct text name = words[user == NULL ? 2 : 3];
        reply_put_error(reply, "ERR %s '%.*s' not found", user == NULL ? "User" : "Command",
                        (int)(name.size < NAME_BYTES_MAX ? name.size : NAME_BYTES_MAX), (const char *)name.bytes);
        return;
    }
    if ((command = command_of(words + 3, count - 3, reply)) == NULL)
        return;
    struct acl_verdict verdict = acl_check(user, command, words + 3, count - 3);
    if (verdict.reason == ACL_ALLOWED) {
        reply_put_simple(reply, "OK");
        return;
    }
    acl_explain(user, verdict, true, &why);
    reply_put_bulk(reply, why.bytes, why.size);
    buffer_fini(&why);
}

void run_acl_list(struct session *session, const struct text *arguments, size_t count)
{
    acl_refresh(session, arguments, count, false, put_users);
}

void run_acl_getuser(struct session *session, const struct text *arguments, size_t count)
{
    acl_refresh(session, arguments, count, false, put_user);
}

void run_acl_dryrun(struct session *session, const struct text *arguments, size_t count)
{
    acl_refresh(session, arguments, count, false, put_verdict);
}

/* ---- The others ---- */

void run_acl_whoami(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_text(session_reply(session), session->user->name);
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

/* Tools send this after a change. Each change is durable before it is answered, so nothing is left to do. */
void run_acl_save(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_simple(session_reply(session), "OK");
}
