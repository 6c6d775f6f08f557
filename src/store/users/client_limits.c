#include "store/users/client_limits.h"

#include <stdio.h>
#include <string.h>

#include "resp/number.h"
#include "store/users/acl_user.h"

struct limit {
    struct text user;
    int64_t count; /* 0: this part of the value is not valid */
};

static bool is_separator(uint8_t byte)
{
    return byte == ' ' || byte == ',' || byte == '\t';
}

/* Takes the next part of a value, and returns false if there is none. */
static bool take_limit(struct text *rest, struct limit *limit)
{
    while (rest->size > 0 && is_separator(rest->bytes[0]))
        *rest = text_behind(*rest, 1);
    struct text part = {rest->bytes, 0};
    while (part.size < rest->size && !is_separator(rest->bytes[part.size]))
        part.size++;
    *rest = text_behind(*rest, part.size);
    const uint8_t *equals = part.size > 0 ? memrchr(part.bytes, '=', part.size) : NULL;
    *limit = (struct limit){.user = {part.bytes, equals != NULL ? (size_t)(equals - part.bytes) : 0}};
    if (!acl_is_name(limit->user) || !number_read(text_behind(part, limit->user.size + 1), &limit->count) ||
        limit->count < 0)
        limit->count = 0;
    return part.size > 0;
}

/* Returns 0 if the value does not name the user. */
static int64_t find(struct text value, struct text user)
{
    for (struct limit limit; take_limit(&value, &limit);)
        if (text_equals(limit.user, user))
            return limit.count;
    return 0;
}

const char *client_limits_check(struct text value)
{
    for (struct limit limit; take_limit(&value, &limit);) {
        if (limit.count == 0)
            return "write USER=COUNT for each user, with a count of at least 1, such as \"shop=200 *=1000\"";
        if (find(value, limit.user) != 0)
            return "a user is named twice";
    }
    return NULL;
}

void client_limits_publish(struct client_limits *limits, const struct databases *databases)
{
    struct text value = setting_load(databases, CLIENT_LIMITS_SETTING).value;
    mutex_lock(&limits->mutex);
    snprintf(limits->value, sizeof limits->value, "%.*s", (int)value.size,
             value.size > 0 ? (const char *)value.bytes : "");
    mutex_unlock(&limits->mutex);
}

uint64_t client_limits_of(struct client_limits *limits, const char *user)
{
    mutex_lock(&limits->mutex);
    int64_t count = find(text_from(limits->value), text_from(user));
    if (count == 0 && strcmp(user, ACL_DEFAULT_NAME) != 0)
        count = find(text_from(limits->value), text_from("*"));
    mutex_unlock(&limits->mutex);
    return count > 0 ? (uint64_t)count : UINT64_MAX;
}
