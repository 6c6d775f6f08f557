#include "redis/users/requirepass.h"

#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "redis/commands/acl_names.h"
#include "resp/reply.h"

/* No password has this hash. Adding and removing it ends `nopass`, and changes nothing else. */
#define NO_HASH "0000000000000000000000000000000000000000000000000000000000000000"

/* A rule such as >PASSWORD or !HASH. */
struct password_rule {
    char mark; /* '#': it adds the password. '!': it removes it. 0: the rule is of another kind */
    char hash[SECRET_HASH_TEXT_MAX];
    unsigned values; /* one bit for each value of requirepass that has this hash */
};

static struct password_rule read_rule(const struct secret_hash_texts *hashes, struct text rule)
{
    struct password_rule read = {.mark = 0};
    struct mailraft_buffer hidden = {.bytes = NULL};
    acl_rule_hide_password(rule, &hidden);
    if (hidden.size == SECRET_HASH_TEXT_MAX && (hidden.bytes[0] == '#' || hidden.bytes[0] == '!')) {
        read.mark = (char)hidden.bytes[0];
        memcpy(read.hash, hidden.bytes + 1, hidden.size - 1);
    }
    buffer_fini(&hidden);
    for (int i = 0; i < hashes->count; i++)
        read.values |= (unsigned)(strcmp(read.hash, hashes->list[i]) == 0) << i;
    return read;
}

/* Returns the stored rules, which unlock_default_user overrides in the account's own user. */
static struct text stored_line(const struct sessions *sessions)
{
    const struct mailraft_buffer *line = &sessions->accounts->default_account->line;
    return line->size > 0 ? text_from_buffer(line) : text_from(ACL_DEFAULT_NAME " " ACL_DEFAULT_RULES);
}

static struct default_login stored_login(const struct sessions *sessions)
{
    struct acl_user *user = acl_user_load(stored_line(sessions));
    struct default_login login = {
        .is_known = true, .is_on = user->is_on, .removed = user->is_on || user->needs_no_password ? 0 : ~0U};
    acl_user_free(user);
    return login;
}

bool requirepass_check(const struct sessions *sessions, struct default_login *login, const struct text *rules,
                       size_t count, struct mailraft_buffer *error)
{
    struct secret_hash_texts hashes = secret_hash_texts(sessions->settings.password);
    struct default_login before = login->is_known ? *login : stored_login(sessions), after = before;
    bool has_nopass = false; /* it removes all passwords, but that shows only when another one is added */
    for (size_t i = 0; i < count; i++) {
        struct password_rule rule = read_rule(&hashes, rules[i]);
        bool resets = text_is(rules[i], "reset") || text_is(rules[i], "resetpass");
        if (resets || (has_nopass && rule.mark == '#'))
            after.removed = ~0U;
        has_nopass = text_is(rules[i], "nopass") || (has_nopass && !resets && rule.mark != '#');
        after.removed = rule.mark == '#' ? after.removed & ~rule.values : after.removed | rule.values;
        after.is_on =
            text_is(rules[i], "on") || (after.is_on && !text_is(rules[i], "off") && !text_is(rules[i], "reset"));
    }
    after.removed = has_nopass ? 0 : after.removed & ((1U << hashes.count) - 1);
    if (!after.is_on || after.removed == 0) {
        *login = after;
        return true;
    }
    reply_put_error(
        error, "ERR %s; to replace that password, change requirepass in the config or password file of each node",
        before.removed != 0
            ? "switching the default user on lets the password from the config log in again, so confirm "
              "that by adding that password or nopass in the same command"
            : "ACL SETUSER cannot remove the default user's password from the config, which would still log in");
    return false;
}

struct text_list *requirepass_leave_out(const struct sessions *sessions, const struct text *words, size_t count)
{
    struct secret_hash_texts hashes = secret_hash_texts(sessions->settings.password);
    struct text line = stored_line(sessions), *kept = memory_new((2 * count + 1) * sizeof *kept);
    char (*made)[SECRET_HASH_TEXT_MAX + 1] = memory_new((2 * count + 1) * sizeof *made);
    size_t kept_count = 0;
    for (size_t i = 0; i < count; i++) {
        struct password_rule rule = read_rule(&hashes, words[i]);
        if (rule.values == 0) {
            kept[kept_count++] = words[i];
            continue;
        }
        /* An earlier version may have stored the password. Adding it first makes its removal succeed in any case. */
        bool is_stored = memmem(line.bytes, line.size, rule.hash, strlen(rule.hash)) != NULL;
        for (const char *mark = "#!"; *mark != '\0'; mark++, kept_count++) {
            made[kept_count][0] = *mark;
            strcpy(made[kept_count] + 1, is_stored ? rule.hash : NO_HASH);
            kept[kept_count] = text_from(made[kept_count]);
        }
    }
    struct text_list *list = text_list_copy(kept, kept_count);
    memory_free(made);
    memory_free(kept);
    return list;
}

struct acl_user *requirepass_add_to(const struct sessions *sessions, const struct acl_user *user)
{
    struct secret_hash_texts hashes = secret_hash_texts(sessions->settings.password);
    bool has_them = strcmp(user->name, ACL_DEFAULT_NAME) == 0 && (user->is_on || user->needs_no_password);
    struct mailraft_buffer line = {.bytes = NULL};
    acl_user_describe(user, true, &line);
    for (int i = 0; has_them && i < hashes.count; i++)
        if (memmem(line.bytes, line.size, hashes.list[i], strlen(hashes.list[i])) == NULL)
            buffer_print(&line, " #%s", hashes.list[i]);
    struct acl_user *copy = acl_user_load(text_from_buffer(&line));
    buffer_fini(&line);
    return copy;
}

static bool is_from_config(const struct secret_hash_texts *hashes, struct text word)
{
    return hashes->count > 0 && (text_equals_string(word, "nopass") || read_rule(hashes, word).values != 0);
}

static bool has_word_nopass(struct text line)
{
    return text_contains(line, " nopass ");
}

void requirepass_put_declared(const struct sessions *sessions, struct text declared, struct text stored,
                              struct mailraft_buffer *out)
{
    struct secret_hash_texts hashes = secret_hash_texts(sessions->settings.password);
    bool has_own = false, has_other = false;
    while (declared.size > 0) {
        struct text word = text_take_until(&declared, ' ');
        struct password_rule rule = read_rule(&hashes, word);
        has_own |= rule.values != 0;
        has_other |= rule.values == 0 && rule.mark == '#';
        if (rule.values == 0)
            buffer_print(out, "%.*s ", (int)word.size, (const char *)word.bytes);
    }
    if (has_own && !has_other && has_word_nopass(stored))
        buffer_print(out, "nopass");
}

void requirepass_put_saved(const struct sessions *sessions, struct text stored, struct text old_line,
                           struct mailraft_buffer *out)
{
    struct secret_hash_texts hashes = secret_hash_texts(sessions->settings.password);
    bool has_nopass = has_word_nopass(stored);
    for (size_t i = 0; stored.size > 0; i++) {
        struct text word = text_take_until(&stored, ' ');
        if (!is_from_config(&hashes, word))
            buffer_print(out, "%s%.*s", i > 0 ? " " : "", (int)word.size, (const char *)word.bytes);
        while (i == 1 && old_line.size > 0) { /* behind on or off */
            word = text_take_until(&old_line, ' ');
            if (is_from_config(&hashes, word) && (has_nopass || word.bytes[0] == '#'))
                buffer_print(out, " %.*s", (int)word.size, (const char *)word.bytes);
        }
    }
}
