/* json_fields.h - adds fields to a JSON object. Keys and texts are copied. */
#ifndef ADMIN_JSON_FIELDS_H
#define ADMIN_JSON_FIELDS_H

#include <json-c/json.h>

#include "base/cargo/member.h"

static inline void add_number(struct json_object *object, const char *key, uint64_t number)
{
    json_object_object_add(object, key, json_object_new_uint64(number));
}

static inline void add_flag(struct json_object *object, const char *key, bool flag)
{
    json_object_object_add(object, key, json_object_new_boolean(flag));
}

static inline void add_text(struct json_object *object, const char *key, const char *text)
{
    json_object_object_add(object, key, json_object_new_string(text));
}

static inline void add_address(struct json_object *object, const char *key, const struct address *address)
{
    char text[ADDRESS_TEXT_MAX];
    if (address->port != 0)
        add_text(object, key, address_format(address, text, sizeof text));
}

static inline struct json_object *add_list(struct json_object *object, const char *key)
{
    struct json_object *list = json_object_new_array();
    json_object_object_add(object, key, list);
    return list;
}

static inline struct json_object *add_item(struct json_object *list)
{
    struct json_object *item = json_object_new_object();
    json_object_array_add(list, item);
    return item;
}

#endif
