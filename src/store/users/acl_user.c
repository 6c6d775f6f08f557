#include "store/users/acl_user.h"

#include <ctype.h>
#include <sodium.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "data/keyspace.h"
#include "resp/glob.h"
#include "resp/number.h"
#include "resp/reply.h"
#include "store/feature.h"

#define HASH_DIGITS      (2 * crypto_hash_sha256_BYTES)
#define RULE_BYTES_SHOWN 200

/* The functions that apply a rule return NULL, or one of these reasons. Clients know them from Redis. */
#define SYNTAX ACL_SYNTAX_ERROR
#define NEEDLESS_KEYS                                                                                                  \
    "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try "     \
    "'resetkeys' to start with an empty list of patterns"
#define NEEDLESS_CHANNELS                                                                                              \
    "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try " \
    "'resetchannels' to start with an empty list of channels"

static const char NO_SUCH_PASSWORD[] = "The password you are trying to remove from the user does not exist";

/* How rules are applied. */
struct reading {
    bool is_stored;        /* they come from acl_user_describe(), so none repeats or replaces another */
    bool is_below_teams;   /* the feature level has no rules about databases */
    acl_resolver *resolve; /* NULL: rules about commands may have any name */
};

/* ---- Lists of rules ---- */

static char *copy_of(struct text text)
{
    char *copy = memory_new(text.size + 1);
    if (text.size > 0)
        memcpy(copy, text.bytes, text.size);
    return copy;
}

bool acl_is_word(struct text text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.bytes[i] == '\0' || isspace(text.bytes[i]))
            return false;
    return true;
}

bool acl_is_name(struct text text)
{
    return text.size > 0 && text.size <= ACL_NAME_BYTES_MAX && acl_is_word(text);
}

static struct acl_rule *find_rule(const struct acl_rules *rules, struct text text)
{
    for (size_t i = 0; i < rules->count; i++)
        if (text_equals_string(text, rules->list[i].text))
            return &rules->list[i];
    return NULL;
}

static struct acl_rule *add_rule(struct acl_rules *rules, struct text text)
{
    if ((rules->count & (rules->count - 1)) == 0) /* the room doubles at each power of two */
        rules->list = memory_resize(rules->list, (2 * rules->count + 1) * sizeof *rules->list);
    rules->list[rules->count] = (struct acl_rule){.text = copy_of(text)};
    return &rules->list[rules->count++];
}

static struct acl_rule *find_or_add_rule(struct acl_rules *rules, struct text text, struct reading how)
{
    struct acl_rule *found = how.is_stored ? NULL : find_rule(rules, text);
    return found != NULL ? found : add_rule(rules, text);
}

static void remove_rule(struct acl_rules *rules, struct acl_rule *rule)
{
    memory_free(rule->text);
    memmove(rule, rule + 1, (size_t)(rules->list + --rules->count - rule) * sizeof *rule);
}

static void clear_rules(struct acl_rules *rules)
{
    for (size_t i = 0; i < rules->count; i++)
        memory_free(rules->list[i].text);
    memory_free(rules->list);
    *rules = (struct acl_rules){.list = NULL};
}

bool acl_rules_match(const struct acl_rules *patterns, struct text name, unsigned access, size_t *steps)
{
    for (size_t i = 0; i < patterns->count; i++) {
        const struct acl_rule *pattern = &patterns->list[i];
        if ((pattern->bits & access) == access &&
            (strcmp(pattern->text, "*") == 0 || glob_match(text_from(pattern->text), name, steps)))
            return true;
    }
    return false;
}

/* ---- The rules of a selector ---- */

static const char *reset_rules(struct acl_rules *rules, bool *has_all, bool gives_all)
{
    clear_rules(rules);
    *has_all = gives_all;
    return NULL;
}

/* Takes ~PATTERN, or %R~PATTERN and its kin. */
static const char *add_keys(struct acl_selector *selector, struct text rule, struct reading how)
{
    if (selector->has_all_keys)
        return NEEDLESS_KEYS;
    unsigned access = rule.bytes[0] == '~' ? ACL_MAY_BOTH : 0;
    size_t at = rule.bytes[0] == '~' ? 0 : 1;
    for (; at < rule.size && rule.bytes[at] != '~'; at++) {
        unsigned bit = toupper(rule.bytes[at]) == 'R'   ? ACL_MAY_READ
                       : toupper(rule.bytes[at]) == 'W' ? ACL_MAY_WRITE
                                                        : 0;
        if (bit == 0 || (access & bit) != 0)
            return SYNTAX;
        access |= bit;
    }
    if (at == rule.size || access == 0)
        return SYNTAX;
    struct acl_rule *pattern = find_or_add_rule(&selector->keys, text_behind(rule, at + 1), how);
    pattern->bits |= access;
    if (pattern->bits == ACL_MAY_BOTH && strcmp(pattern->text, "*") == 0)
        reset_rules(&selector->keys, &selector->has_all_keys, true);
    return NULL;
}

bool acl_falls_under(const char *name, const char *command)
{
    size_t size = strlen(command);
    return strncmp(name, command, size) == 0 && (name[size] == '\0' || name[size] == '|');
}

/* Earlier rules about the same command, or about its subcommands, have no effect any more, and are dropped. */
static const char *add_commands(struct acl_rules *rules, struct text text, struct reading how)
{
    struct acl_rule *rule = add_rule(rules, text);
    for (char *at = rule->text; *at != '\0'; at++)
        *at = (char)tolower((unsigned char)*at);
    const char *name = rule->text + 1, *reason = how.resolve != NULL ? how.resolve(rule) : NULL;
    for (size_t i = rules->count - 1; i > 0 && !how.is_stored; i--)
        if (acl_falls_under(rules->list[i - 1].text + 1, name))
            remove_rule(rules, &rules->list[i - 1]);
    return reason;
}

/* Takes the numbers of db=1,2, or none for resetdbs. They replace the selector's earlier ones. */
static const char *limit_databases(struct acl_selector *selector, struct text numbers, struct reading how)
{
    static_assert(DATABASE_COUNT == 8 * sizeof(acl_databases) && FEATURE_TEAMS == 12);
    if (how.is_below_teams)
        return "Rules about databases need feature level 12. Finish the upgrade of all nodes";
    selector->has_database_rule = true;
    for (selector->databases = 0; numbers.size > 0;) {
        int64_t number;
        if (numbers.bytes[numbers.size - 1] == ',' || !number_read(text_take_until(&numbers, ','), &number))
            return SYNTAX;
        if (number < 0 || number >= DATABASE_COUNT)
            return "The provided database ID is out of range";
        selector->databases |= (acl_databases)(1U << number);
    }
    return NULL;
}

static const char *change_selector(struct acl_selector *selector, struct text rule, struct reading how)
{
    if (rule.size == 0 || !acl_is_word(rule))
        return SYNTAX;
    if (text_is(rule, "allkeys") || text_is(rule, "~*") || text_is(rule, "resetkeys"))
        return reset_rules(&selector->keys, &selector->has_all_keys, !text_is(rule, "resetkeys"));
    if (text_is(rule, "allchannels") || text_is(rule, "&*") || text_is(rule, "resetchannels"))
        return reset_rules(&selector->channels, &selector->has_all_channels, !text_is(rule, "resetchannels"));
    if (text_is(rule, "allcommands") || text_is(rule, "+@all"))
        return reset_rules(&selector->commands, &selector->has_all_commands, true);
    if (text_is(rule, "nocommands") || text_is(rule, "-@all"))
        return reset_rules(&selector->commands, &selector->has_all_commands, false);
    if (text_is(rule, "alldbs")) {
        selector->has_database_rule = false;
        return NULL;
    }
    if (text_is(rule, "resetdbs"))
        return limit_databases(selector, text_from(""), how);
    if (rule.size > strlen("db=") && text_is((struct text){rule.bytes, strlen("db=")}, "db="))
        return limit_databases(selector, text_behind(rule, strlen("db=")), how);
    if (rule.bytes[0] == '~' || rule.bytes[0] == '%')
        return add_keys(selector, rule, how);
    if (rule.bytes[0] == '+' || rule.bytes[0] == '-')
        return add_commands(&selector->commands, rule, how);
    if (rule.bytes[0] != '&')
        return SYNTAX;
    if (selector->has_all_channels)
        return NEEDLESS_CHANNELS;
    find_or_add_rule(&selector->channels, text_behind(rule, 1), how);
    return NULL;
}

/* ---- The rules of a user ---- */

static bool ends_selector(struct text word)
{
    return word.size > 0 && word.bytes[word.size - 1] == ')';
}

static struct acl_selector *add_selector(struct acl_user *user)
{
    user->selectors = memory_resize(user->selectors, (user->selector_count + 1) * sizeof *user->selectors);
    user->selectors[user->selector_count] = (struct acl_selector){.has_all_commands = false};
    return &user->selectors[user->selector_count++];
}

static void cut_selectors(struct acl_user *user, size_t kept)
{
    while (user->selector_count > kept) {
        struct acl_selector *last = &user->selectors[--user->selector_count];
        clear_rules(&last->commands);
        clear_rules(&last->keys);
        clear_rules(&last->channels);
    }
}

/* Takes the rules between parentheses. None may end with one, because it would end the selector in the user's text. */
static const char *read_selector(struct acl_user *user, struct text rules, struct reading how)
{
    struct acl_selector *selector = add_selector(user);
    const char *reason = NULL;
    while (rules.size > 0 && reason == NULL) {
        struct text word = text_take_until(&rules, ' ');
        if (word.size > 0)
            reason = ends_selector(word) ? SYNTAX : change_selector(selector, word, how);
    }
    return reason;
}

static struct text hash_of(struct text password, char digits[HASH_DIGITS + 1])
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(hash, password.size > 0 ? password.bytes : (const uint8_t *)"", password.size);
    return text_from(sodium_bin2hex(digits, HASH_DIGITS + 1, hash, sizeof hash));
}

bool acl_user_has_password(const struct acl_user *user, struct text password)
{
    char digits[HASH_DIGITS + 1];
    bool matches = false;
    hash_of(password, digits);
    for (size_t i = 0; i < user->passwords.count; i++)
        matches |= sodium_memcmp(digits, user->passwords.list[i].text, HASH_DIGITS) == 0;
    return matches;
}

static bool is_hash(struct text text)
{
    for (size_t i = 0; i < text.size; i++)
        if (!isxdigit(text.bytes[i]) || isupper(text.bytes[i]))
            return false;
    return text.size == HASH_DIGITS;
}

/* Takes >PASSWORD, <PASSWORD, #HASH or !HASH. */
static const char *change_password(struct acl_user *user, struct text rule, struct reading how)
{
    char digits[HASH_DIGITS + 1];
    bool is_plain = rule.bytes[0] == '>' || rule.bytes[0] == '<';
    struct text hash = is_plain ? hash_of(text_behind(rule, 1), digits) : text_behind(rule, 1);
    if (!is_hash(hash))
        return "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
    if (rule.bytes[0] == '>' || rule.bytes[0] == '#') {
        find_or_add_rule(&user->passwords, hash, how);
        user->needs_no_password = false;
        return NULL;
    }
    struct acl_rule *found = find_rule(&user->passwords, hash);
    if (found == NULL)
        return NO_SUCH_PASSWORD;
    remove_rule(&user->passwords, found);
    return NULL;
}

static const char *change_user(struct acl_user *user, struct text rule, struct reading how)
{
    if (rule.size == 0 || text_is(rule, "sanitize-payload") || text_is(rule, "skip-sanitize-payload"))
        return NULL; /* RESTORE always checks its payload */
    if (rule.bytes[0] != '\0' && strchr("><#!", rule.bytes[0]) != NULL)
        return change_password(user, rule, how);
    if (rule.bytes[0] == '(')
        return read_selector(user, (struct text){rule.bytes + 1, rule.size - 2}, how);
    if (text_is(rule, "on") || text_is(rule, "off")) {
        user->is_on = text_is(rule, "on");
    } else if (text_is(rule, "nopass") || text_is(rule, "resetpass")) {
        reset_rules(&user->passwords, &user->needs_no_password, text_is(rule, "nopass"));
    } else if (text_is(rule, "clearselectors")) {
        cut_selectors(user, 1);
    } else if (text_is(rule, "reset")) {
        reset_rules(&user->passwords, &user->needs_no_password, false);
        user->is_on = false;
        cut_selectors(user, 0);
        add_selector(user);
    } else {
        return change_selector(&user->selectors[0], rule, how);
    }
    return NULL;
}

static int shown_size(struct text text)
{
    return text.size < RULE_BYTES_SHOWN ? (int)text.size : RULE_BYTES_SHOWN;
}

/* A selector may come in several words, which are joined. */
static bool change_all(struct acl_user *user, const struct text *words, size_t count, struct reading how,
                       struct mailraft_buffer *error)
{
    struct mailraft_buffer joined = {.bytes = NULL};
    const char *reason = NULL;
    struct text rule = {NULL, 0}, first = {NULL, 0};
    for (size_t i = 0; i < count && reason == NULL; i++) {
        rule = words[i];
        if (joined.size > 0 || text_begins(rule, "(")) {
            first = joined.size == 0 ? rule : first;
            mailraft_buffer_put(&joined, rule.bytes, rule.size);
            mailraft_buffer_put(&joined, " ", 1);
            if (!ends_selector(rule))
                continue;
            rule = (struct text){joined.bytes, joined.size - 1};
            buffer_clear(&joined);
        }
        reason = change_user(user, rule, how);
        if (reason == NO_SUCH_PASSWORD && how.resolve != NULL) /* acl_rules_check() does not know the real user */
            reason = NULL;
    }
    bool is_whole = reason == NULL && joined.size == 0;
    if (reason != NULL)
        reply_put_error(error, "ERR Error in ACL SETUSER modifier '%.*s': %s", shown_size(rule),
                        (const char *)rule.bytes, reason);
    else if (!is_whole)
        reply_put_error(error, "ERR Unmatched parenthesis in acl selector starting at '%.*s'.", shown_size(first),
                        (const char *)first.bytes);
    buffer_fini(&joined);
    return is_whole;
}

static bool try_rules(struct acl_user *user, const struct text *rules, size_t count, acl_resolver *resolve,
                      struct mailraft_buffer *error)
{
    bool is_valid = change_all(user, rules, count, (struct reading){.resolve = resolve}, error);
    acl_user_free(user);
    return is_valid;
}

bool acl_rules_check(struct text line, const struct text *rules, size_t count, acl_resolver *resolve,
                     struct mailraft_buffer *error)
{
    struct mailraft_buffer reason = {.bytes = NULL};
    bool is_valid = try_rules(acl_user_new(text_from("")), rules, count, resolve, &reason);
    struct acl_user *user = !is_valid && line.size > 0 ? acl_user_read(line) : NULL;
    if (user == NULL || try_rules(user, rules, count, resolve, error))
        mailraft_buffer_put(error, reason.bytes, reason.size);
    buffer_fini(&reason);
    return is_valid;
}

void acl_rule_hide_password(struct text rule, struct mailraft_buffer *out)
{
    char digits[HASH_DIGITS + 1];
    if (text_begins(rule, ">") || text_begins(rule, "<")) {
        mailraft_buffer_put(out, rule.bytes[0] == '>' ? "#" : "!", 1);
        rule = hash_of(text_behind(rule, 1), digits);
    }
    mailraft_buffer_put(out, rule.bytes, rule.size);
}

bool acl_line_change(struct text name, struct text line, const struct text *rules, size_t count, uint32_t feature_level,
                     struct mailraft_buffer *new_line, struct mailraft_buffer *error)
{
    if (line.size == 0)
        line = text_equals_string(name, ACL_DEFAULT_NAME) ? text_from(ACL_DEFAULT_NAME " " ACL_DEFAULT_RULES) : name;
    struct acl_user *user = acl_user_read(line);
    if (user == NULL) {
        reply_put_error(error, "ERR a newer version has changed this user; ask an updated node");
        return false;
    }
    size_t began = new_line->size;
    bool is_changed =
        change_all(user, rules, count, (struct reading){.is_below_teams = feature_level < FEATURE_TEAMS}, error);
    acl_user_describe(user, true, new_line);
    acl_user_free(user);
    if (is_changed && new_line->size - began >= ACL_RULES_BYTES_MAX) {
        reply_put_error(error, "ERR the rules may take 32 KiB for one user");
        return false;
    }
    return is_changed;
}

/* ---- The whole ---- */

struct acl_user *acl_user_new(struct text name)
{
    struct acl_user *user = memory_new(sizeof *user);
    user->name = copy_of(name);
    add_selector(user);
    return user;
}

void acl_user_free(struct acl_user *user)
{
    if (user == NULL)
        return;
    cut_selectors(user, 0);
    clear_rules(&user->passwords);
    memory_free(user->selectors);
    memory_free(user->name);
    memory_free(user);
}

struct acl_user *acl_user_read(struct text line)
{
    struct mailraft_buffer words = {.bytes = NULL}, error = {.bytes = NULL};
    struct acl_user *user = acl_user_new(text_take_until(&line, ' '));
    while (line.size > 0) {
        struct text word = text_take_until(&line, ' ');
        mailraft_buffer_put(&words, &word, sizeof word);
    }
    bool is_valid = change_all(user, (const void *)words.bytes, words.size / sizeof line,
                               (struct reading){.is_stored = true}, &error);
    buffer_fini(&words);
    buffer_fini(&error);
    if (is_valid)
        return user;
    acl_user_free(user);
    return NULL;
}

static void put_rule(struct mailraft_buffer *out, const char *mark, const struct acl_rule *rule)
{
    buffer_print(out, " %s", mark);
    mailraft_buffer_put(out, rule->text, strlen(rule->text));
}

void acl_selector_describe(const struct acl_selector *selector, enum acl_part part, struct mailraft_buffer *out)
{
    static const char *const MARKS[] = {[ACL_MAY_READ] = "%R~", [ACL_MAY_WRITE] = "%W~", [ACL_MAY_BOTH] = "~"};
    if (part == ACL_PART_KEYS) {
        buffer_print(out, "%s", selector->has_all_keys ? " ~*" : "");
        for (size_t i = 0; i < selector->keys.count; i++)
            put_rule(out, MARKS[selector->keys.list[i].bits], &selector->keys.list[i]);
    } else if (part == ACL_PART_CHANNELS) {
        buffer_print(out, "%s", selector->has_all_channels ? " &*" : "");
        for (size_t i = 0; i < selector->channels.count; i++)
            put_rule(out, "&", &selector->channels.list[i]);
    } else if (part == ACL_PART_DATABASES) {
        const char *mark = " db=";
        for (unsigned i = 0; i < DATABASE_COUNT && selector->has_database_rule; i++)
            if (acl_databases_have(selector->databases, i)) {
                buffer_print(out, "%s%u", mark, i);
                mark = ",";
            }
        buffer_print(out, "%s", selector->has_database_rule ? "" : " alldbs");
    } else {
        buffer_print(out, " %c@all", selector->has_all_commands ? '+' : '-');
        for (size_t i = 0; i < selector->commands.count; i++)
            put_rule(out, "", &selector->commands.list[i]);
    }
}

bool acl_user_has_database_rule(const struct acl_user *user)
{
    for (size_t i = 0; i < user->selector_count; i++)
        if (user->selectors[i].has_database_rule)
            return true;
    return false;
}

void acl_user_describe(const struct acl_user *user, bool has_login, struct mailraft_buffer *out)
{
    bool shows_databases = acl_user_has_database_rule(user); /* other users keep the text that 1.4 stores */
    buffer_print(out, "%s", user->name);
    if (has_login)
        buffer_print(out, " %s%s", user->is_on ? "on" : "off", user->needs_no_password ? " nopass" : "");
    for (size_t i = 0; has_login && i < user->passwords.count; i++)
        buffer_print(out, " #%s", user->passwords.list[i].text);
    for (size_t i = 0; i < user->selector_count; i++) {
        const struct acl_selector *selector = &user->selectors[i];
        size_t began = out->size;
        acl_selector_describe(selector, ACL_PART_KEYS, out);
        buffer_print(out, "%s", selector->has_all_channels ? "" : " resetchannels");
        acl_selector_describe(selector, ACL_PART_CHANNELS, out);
        buffer_print(out, "%s", acl_selector_databases(selector) != 0 ? "" : " resetdbs");
        if (shows_databases)
            acl_selector_describe(selector, ACL_PART_DATABASES, out);
        acl_selector_describe(selector, ACL_PART_COMMANDS, out);
        if (i == 0)
            continue;
        mailraft_buffer_put(out, " )", 2);
        memmove(out->bytes + began + 2, out->bytes + began + 1, out->size - began - 3);
        out->bytes[began + 1] = '(';
    }
}
