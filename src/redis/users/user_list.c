#include "redis/users/user_list.h"

#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "config/text_file.h"
#include "redis/commands/acl_names.h"
#include "store/feature.h"
#include "store/users/user_bulletin.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

void user_list_fini(struct user_list *list)
{
    tree_drop(&list->forest, &list->lines);
    forest_fini(&list->forest);
    *list = (struct user_list){};
}

/* ---- Reading ---- */

/* Takes the next word of a line. It is empty at the end. */
static struct text take_word(struct text *line)
{
    while (line->size > 0 && !acl_is_word((struct text){line->bytes, 1}))
        *line = text_behind(*line, 1);
    struct text word = {line->bytes, 0};
    while (word.size < line->size && acl_is_word((struct text){line->bytes + word.size, 1}))
        word.size++;
    *line = text_behind(*line, word.size);
    return word;
}

/* Appends each word of a line as a struct text, and returns how many the buffer then has. */
static size_t put_words(struct text line, struct mailraft_buffer *words)
{
    for (struct text word; (word = take_word(&line)).size > 0;)
        mailraft_buffer_put(words, &word, sizeof word);
    return words->size / sizeof line;
}

/* Raises the error of ACL SETUSER. It quotes a rule, which is left out unless it looks like one, because it may be the
 * rest of a password with a space. */
static bool raise_rule_error(struct text reply, struct mailraft_error *err)
{
    static const char HEAD[] = "-ERR Error in ACL SETUSER modifier '";
    reply.size -= strlen("\r\n");
    struct text rule = text_behind(reply, text_begins(reply, HEAD) ? strlen(HEAD) : reply.size);
    const uint8_t *end = rule.size > 0 ? memmem(rule.bytes, rule.size, "': ", 3) : NULL;
    struct text reason = text_behind(reply, end != NULL ? (size_t)(end - reply.bytes) + 3 : strlen("-ERR "));
    if (end != NULL && (strchr("+-~%&(", rule.bytes[0]) != NULL || text_begins(rule, "db=")))
        return error_raise(err, &CONFIG_ERROR, "%.*s: %.*s", (int)(end - rule.bytes), (const char *)rule.bytes,
                           (int)reason.size, (const char *)reason.bytes);
    return error_raise(err, &CONFIG_ERROR, "%.*s", (int)reason.size, (const char *)reason.bytes);
}

bool user_list_add(struct user_list *list, struct text declaration, struct mailraft_error *err)
{
    struct text name = take_word(&declaration);
    if (!acl_is_name(name))
        return error_raise(err, &CONFIG_ERROR, "a user needs a name of at most %d bytes", ACL_NAME_BYTES_MAX);
    if (user_list_find(list, name).size > 0)
        return error_raise(err, &CONFIG_ERROR, "the user %.*s is declared twice", (int)name.size,
                           (const char *)name.bytes);
    if (declaration.size > ACL_RULES_BYTES_MAX)
        return error_raise(err, &CONFIG_ERROR, "the rules may take 32 KiB for one user");
    struct mailraft_buffer words = {}, line = {}, error = {};
    size_t count = put_words(declaration, &words);
    const struct text *rules = (const void *)words.bytes;
    bool is_valid = acl_rules_check(text_from(""), rules, count, acl_resolve, &error) &&
                    acl_line_change(name, name, rules, count, FEATURE_HIGHEST, &line, &error);
    if (is_valid) {
        struct acl_user *user = acl_user_load(text_from_buffer(&line));
        list->has_database_rule |= acl_user_has_database_rule(user);
        acl_user_free(user);
        tree_put(&list->forest, &list->lines, (struct item){0, name, text_from_buffer(&line)});
    } else {
        raise_rule_error(text_from_buffer(&error), err);
    }
    buffer_fini(&words);
    buffer_fini(&line);
    buffer_fini(&error);
    return is_valid;
}

void user_list_replace(struct user_list *list, struct text declaration)
{
    struct user_list one = {};
    if (user_list_add(&one, declaration, &(struct mailraft_error){}))
        tree_put(&list->forest, &list->lines, tree_at(&one.lines, 0));
    user_list_fini(&one);
}

bool user_list_add_text(struct user_list *list, struct text text, const char *file_name, struct mailraft_error *err)
{
    if (text.size > 0 && memchr(text.bytes, 0, text.size) != NULL)
        return error_raise(err, &CONFIG_ERROR, "%s contains a null byte; the file must be UTF-8", file_name);
    text = text_behind(text, text_begins(text, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0);
    for (int number = 1; text.size > 0; number++) {
        struct text line = text_take_until(&text, '\n'), first = take_word(&line);
        if (first.size == 0 || first.bytes[0] == '#')
            continue;
        if (!text_equals_string(first, "user"))
            return error_raise(err, &CONFIG_ERROR, "%s:%d: the line must begin with the word user", file_name, number);
        if (line.size > 1 && memchr(line.bytes, '\r', line.size - 1) != NULL)
            return error_raise(err, &CONFIG_ERROR, "%s:%d: lines must end with LF or CRLF", file_name, number);
        if (!user_list_add(list, line, err))
            return error_prefix(err, "%s:%d", file_name, number);
    }
    return true;
}

bool user_list_add_file(struct user_list *list, const char *path, struct mailraft_error *err)
{
    char *text = memory_new(CONFIG_BYTES_MAX + 1);
    size_t size = 0;
    bool is_valid = text_file_read(path, text, &size, err) &&
                    user_list_add_text(list, (struct text){(const uint8_t *)text, size}, path, err);
    memory_free(text);
    return is_valid;
}

bool user_list_take_bulletin(struct user_list *list, struct text bytes, uint64_t *version)
{
    struct bulletin bulletin;
    if (!bulletin_read(&bulletin, bytes))
        return false;
    *version = bulletin.version;
    tree_put(&list->forest, &list->lines,
             (struct item){0, text_from(ACL_DEFAULT_NAME), text_from(ACL_DEFAULT_NAME " " ACL_DEFAULT_RULES)});
    for (struct user_record record; bulletin_take(&bulletin, &record);)
        tree_put(&list->forest, &list->lines, (struct item){0, user_record_name(record), record.line});
    return true;
}

/* ---- Changes ---- */

void user_list_compare(const struct user_list *present, const struct user_list *wanted, bool removes,
                       user_change_visitor *each, void *context)
{
    for (size_t i = 0; i < user_list_count(wanted); i++) {
        struct item user = tree_at(&wanted->lines, i);
        if (!text_equals(user.value, user_list_find(present, user.name)))
            each(context, user.name, user_list_find(present, user.name), user.value);
    }
    for (size_t i = 0; removes && i < user_list_count(present); i++) {
        struct item user = tree_at(&present->lines, i);
        if (user_list_find(wanted, user.name).size == 0 && !text_equals_string(user.name, ACL_DEFAULT_NAME))
            each(context, user.name, user.value, text_from(""));
    }
}

struct changes {
    struct store_request request;
    size_t count;
};

static void put_change(void *context, struct text name, struct text, struct text new_line)
{
    struct changes *changes = context;
    struct mailraft_buffer words = {};
    mailraft_buffer_put(&words, (struct text[]){text_from(""), name, text_from("reset")}, 3 * sizeof name);
    size_t count = new_line.size > 0 ? put_words(text_behind(new_line, name.size), &words) : 2;
    store_request_op(&changes->request, new_line.size > 0 ? STORE_CHANGE_USER : STORE_DELETE_USERS,
                     (const void *)words.bytes, count);
    changes->count++;
    buffer_fini(&words);
}

size_t user_list_put_changes(const struct user_list *present, const struct user_list *wanted, bool removes,
                             struct mailraft_buffer *bytes)
{
    struct changes changes = {};
    buffer_clear(bytes);
    store_request_begin(&changes.request, bytes, STORE_TRANSACTION);
    store_request_ops(&changes.request);
    user_list_compare(present, wanted, removes, put_change, &changes);
    return changes.count;
}
