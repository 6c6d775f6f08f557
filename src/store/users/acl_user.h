/* acl_user.h - one user of ACL: its rules, and how ACL SETUSER changes them. redis/commands/acl_check.h says what they
 * allow.
 *
 * Rules:     those of Redis 7.0 (https://redis.io/docs/latest/operate/oss_and_stack/management/security/acl). The
 *            rules about commands are kept in their order, and the last one that fits decides. So a category also
 *            covers the commands that a later version adds to it. The rules about databases are those of Valkey 9.1.
 * Text:      acl_user_describe() writes rules from which acl_user_read() makes the same user. They have only the
 *            SHA-256 of each password. No rule contains a space or a zero.
 * Levels:    the store applies changes with these functions, so their results are part of FEATURE_USERS. They must not
 *            depend on the commands that a version knows. So the store keeps a rule about commands as plain text.
 * Threads:   one at a time may use a user. */
#ifndef STORE_ACL_USER_H
#define STORE_ACL_USER_H

#include "mailraft/buffer.h"
#include "resp/text.h"

#define ACL_DEFAULT_NAME  "default"
#define ACL_DEFAULT_RULES "on nopass ~* &* +@all" /* until somebody changes that user */

#define ACL_NAME_BYTES_MAX  256
#define ACL_RULES_BYTES_MAX (32 * 1024) /* of one user, because a new rule is compared with the earlier ones */

struct command; /* redis/commands/commands.h */

typedef uint16_t acl_databases; /* one bit for each database */
#define ACL_ALL_DATABASES UINT16_MAX

static inline bool acl_databases_have(acl_databases databases, unsigned number)
{
    return (databases & 1U << number) != 0;
}

enum acl_access { ACL_MAY_READ = 1, ACL_MAY_WRITE = 2, ACL_MAY_BOTH = 3 };

/* A rule about commands, a pattern of keys or channels, or a password. */
struct acl_rule {
    char *text;    /* "+get", "-@admin", a pattern, or a hash in hex */
    unsigned bits; /* its enum acl_access, or its categories. An acl_resolver sets those, and the rest */
    const struct command *command; /* NULL: it names a category, or a command that this version lacks */
    const char *first_argument;    /* within `text`; NULL: any */
};

struct acl_rules {
    struct acl_rule *list;
    size_t count;
};

struct acl_selector {      /* a request is allowed if one selector allows all of it */
    bool has_all_commands; /* unless a rule says otherwise */
    bool has_all_keys, has_all_channels;
    struct acl_rules commands, keys, channels;
    bool has_database_rule;  /* db= or resetdbs is in effect ... */
    acl_databases databases; /* ... and allows only these */
};

static inline acl_databases acl_selector_databases(const struct acl_selector *selector)
{
    return selector->has_database_rule ? selector->databases : ACL_ALL_DATABASES;
}

struct acl_user {
    char *name;
    bool is_on, needs_no_password;
    struct acl_rules passwords;
    struct acl_selector *selectors; /* the first one has the rules outside of parentheses */
    size_t selector_count;
};

/* Finds what a rule about commands names. Returns NULL, or the reason why the rule is wrong. */
typedef const char *acl_resolver(struct acl_rule *rule);

#define ACL_SYNTAX_ERROR "Syntax error"

/* Makes a user who is off, and may do nothing. */
struct acl_user *acl_user_new(struct text name);
void acl_user_free(struct acl_user *user); /* NULL is fine */

/* Makes a user from a line of acl_user_describe(), in linear time. Returns NULL if a rule is wrong. */
struct acl_user *acl_user_read(struct text line);

/* Checks the rules of ACL SETUSER for all errors that do not depend on the user. If it finds one, puts the error that
 * Redis gives for the user of this line. So the line may be old, or empty. */
bool acl_rules_check(struct text line, const struct text *rules, size_t count, acl_resolver *resolve,
                     struct mailraft_buffer *error);

/* Appends the rule with a hash in the place of its password, or unchanged if it has none. */
void acl_rule_hide_password(struct text rule, struct mailraft_buffer *out);

/* Applies the rules of ACL SETUSER to the user of a line, and appends its new line. An empty line stands for a user
 * who was never changed. If a rule is wrong, or the result is too long, puts Redis's error and returns false. */
bool acl_line_change(struct text name, struct text line, const struct text *rules, size_t count, uint32_t feature_level,
                     struct mailraft_buffer *new_line, struct mailraft_buffer *error);

enum acl_part { ACL_PART_COMMANDS, ACL_PART_KEYS, ACL_PART_CHANNELS, ACL_PART_DATABASES };

bool acl_user_has_database_rule(const struct acl_user *user); /* in any selector */

/* Appends the name and the rules. has_login: with the passwords, and whether the user is on. */
void acl_user_describe(const struct acl_user *user, bool has_login, struct mailraft_buffer *out);

/* Appends the rules of one part, each behind a space. */
void acl_selector_describe(const struct acl_selector *selector, enum acl_part part, struct mailraft_buffer *out);

/* Returns whether one pattern matches the name, and gives all of this access. steps: as for glob_match(). */
bool acl_rules_match(const struct acl_rules *patterns, struct text name, unsigned access, size_t *steps);

bool acl_user_has_password(const struct acl_user *user, struct text password);
bool acl_is_word(struct text text); /* it has no space and no zero */
bool acl_is_name(struct text text); /* it is such a word, and neither empty nor too long */

/* Returns whether a rule's name is that of a command, or goes on with a subcommand or an argument of it. */
bool acl_falls_under(const char *name, const char *command);

#endif
