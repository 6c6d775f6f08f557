/* acl_user.h - one user of ACL: its rules as text, and what they allow.
 *
 * Rules:     those of Redis 7.0 (https://redis.io/docs/latest/operate/oss_and_stack/management/security/acl). The
 *            rules about commands are kept in their order, and the last one that fits decides. So a category also
 *            covers the commands that a later version adds to it.
 * Text:      acl_user_describe() writes rules from which acl_user_read() makes the same user. They have only the SHA-256
 *            of each password. No rule contains a space or a zero.
 * Threads:   one at a time may use a user. */
#ifndef REDIS_ACL_USER_H
#define REDIS_ACL_USER_H

#include "redis/commands.h"

#define ACL_DEFAULT_NAME  "default"
#define ACL_DEFAULT_RULES "on nopass ~* &* +@all" /* until somebody changes that user */

enum acl_access { ACL_MAY_READ = 1, ACL_MAY_WRITE = 2, ACL_MAY_BOTH = 3 };

/* A rule about commands, a pattern of keys or channels, or a password. */
struct acl_rule {
    char *text;                    /* "+get", "-@admin", a pattern, or a hash in hex */
    unsigned bits;                 /* its categories, or its enum acl_access */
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
};

struct acl_user {
    char *name;
    bool is_on, needs_no_password;
    struct acl_rules passwords;
    struct acl_selector *selectors; /* the first one has the rules outside of parentheses */
    size_t selector_count;
};

/* Makes a user who is off, and may do nothing. */
struct acl_user *acl_user_new(struct text name);
void acl_user_free(struct acl_user *user); /* NULL is fine */

/* Applies the rules of ACL SETUSER. If one is wrong, puts Redis's error and returns false. The user is then half
 * changed. */
bool acl_user_change(struct acl_user *user, const struct text *rules, size_t count, struct mailraft_buffer *error);

/* Makes a user from its name and its rules, all separated by spaces. Returns NULL if a rule is wrong. */
struct acl_user *acl_user_read(struct text line);

enum acl_part { ACL_PART_COMMANDS, ACL_PART_KEYS, ACL_PART_CHANNELS };

/* Appends the name and the rules. has_login: with the passwords, and whether the user is on. */
void acl_user_describe(const struct acl_user *user, bool has_login, struct mailraft_buffer *out);

/* Appends the rules of one part, each behind a space. */
void acl_selector_describe(const struct acl_selector *selector, enum acl_part part, struct mailraft_buffer *out);

bool acl_user_has_password(const struct acl_user *user, struct text password);
bool acl_is_word(struct text text); /* it may be a name or a pattern */

#endif
