/* user_list.h - users as a file declares them, or as the store has them.
 *
 * Format:    a file has the syntax of Redis's aclfile: each line is "user NAME RULE...". Blank lines, and lines that
 *            begin with #, are skipped. So is a byte order mark. Lines end with LF or CRLF.
 * Errors:    CONFIG_ERROR. No message shows a word that could be a password.
 * Threads:   one at a time may use a list. */
#ifndef REDIS_USER_LIST_H
#define REDIS_USER_LIST_H

#include "base/error.h"
#include "data/tree.h"
#include "store/store.h"

struct user_list {     /* all zeros: empty */
    struct tree lines; /* sorted by the users' names. Each value is a line of acl_user_describe() */
    struct forest forest;
    bool has_database_rule; /* in a user that was declared */
};

void user_list_fini(struct user_list *list);

static inline size_t user_list_count(const struct user_list *list)
{
    return list->lines.tally.count;
}

static inline struct text user_list_find(const struct user_list *list, struct text name) /* empty: there is none */
{
    return tree_get(&list->lines, 0, name);
}

/* Adds a user. declaration: its name and its rules. */
bool user_list_add(struct user_list *list, struct text declaration, struct mailraft_error *err);

void user_list_replace(struct user_list *list, struct text declaration); /* which must be valid */

/* These add the users of a file. An error names the line. */
bool user_list_add_text(struct user_list *list, struct text text, const char *file_name, struct mailraft_error *err);
bool user_list_add_file(struct user_list *list, const char *path, struct mailraft_error *err);

/* Fills an empty list from a bulletin with all users, and adds the default user if that was never changed. Returns
 * false if the bytes are no bulletin. */
bool user_list_take_bulletin(struct user_list *list, struct text bytes, uint64_t *version);

/* Calls `each` for every user that is different in `wanted`, with an empty line for one that a list does not have. The
 * default user is never removed. removes: otherwise no user is. */
typedef void user_change_visitor(void *context, struct text name, struct text old_line, struct text new_line);
void user_list_compare(const struct user_list *present, const struct user_list *wanted, bool removes,
                       user_change_visitor *each, void *context);

/* Replaces `bytes` by one transaction that makes all those changes. Returns how many there are. */
size_t user_list_put_changes(const struct user_list *present, const struct user_list *wanted, bool removes,
                             struct mailraft_buffer *bytes);

#endif
