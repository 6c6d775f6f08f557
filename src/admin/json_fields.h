/* json_fields.h - adds fields to a JSON object, and reads them.
 *
 * Adding:    keys and texts are copied. If memory runs out, the process ends, as in base/memory.h.
 * Reading:   any object may be NULL, or have another type. A missing field is NULL, 0, false or "". Results are
 *            borrowed. */
#ifndef ADMIN_JSON_FIELDS_H
#define ADMIN_JSON_FIELDS_H

#include <json-c/json.h>
#include <stdio.h>

#include "base/cargo/member.h"
#include "base/notice.h"

/* Takes the result of a json_object_new function, and returns it. */
static inline struct json_object *json_made(struct json_object *value)
{
    if (value == NULL)
        notice_out_of_memory();
    return value;
}

/* These two take over a reference to the value. */
static inline void add_value(struct json_object *object, const char *key, struct json_object *value)
{
    if (json_object_object_add(object, key, json_made(value)) != 0)
        notice_out_of_memory();
}

static inline void append_value(struct json_object *list, struct json_object *value)
{
    if (json_object_array_add(list, json_made(value)) != 0)
        notice_out_of_memory();
}

static inline void add_number(struct json_object *object, const char *key, uint64_t number)
{
    add_value(object, key, json_object_new_uint64(number));
}

/* Adds a number with three decimals. */
static inline void add_decimal(struct json_object *object, const char *key, double number)
{
    char text[32];
    snprintf(text, sizeof text, "%.3f", number);
    add_value(object, key, json_object_new_double_s(number, text));
}

static inline void add_flag(struct json_object *object, const char *key, bool flag)
{
    add_value(object, key, json_object_new_boolean(flag));
}

static inline void add_text(struct json_object *object, const char *key, const char *text)
{
    add_value(object, key, json_object_new_string(text));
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
    add_value(object, key, list);
    return list;
}

static inline struct json_object *add_object(struct json_object *object, const char *key)
{
    struct json_object *inner = json_object_new_object();
    add_value(object, key, inner);
    return inner;
}

static inline struct json_object *add_item(struct json_object *list)
{
    struct json_object *item = json_object_new_object();
    append_value(list, item);
    return item;
}

static inline struct json_object *field_at(const struct json_object *object, const char *key)
{
    return json_object_object_get(object, key);
}

static inline int64_t number_at(const struct json_object *object, const char *key)
{
    return json_object_get_int64(field_at(object, key));
}

static inline bool flag_at(const struct json_object *object, const char *key)
{
    return json_object_get_boolean(field_at(object, key));
}

static inline const char *text_at(const struct json_object *object, const char *key)
{
    struct json_object *field = field_at(object, key);
    return json_object_is_type(field, json_type_string) ? json_object_get_string(field) : "";
}

static inline struct json_object *item_at(const struct json_object *list, size_t position)
{
    return json_object_is_type(list, json_type_array) ? json_object_array_get_idx(list, position) : NULL;
}

/* Declares Item, and runs a statement for each item of a list, up to the first null. Do not leave it with break. */
#define JSON_FOR_EACH(Item, List)                                                                                      \
    for (size_t Item##_position = 0; item_at(List, Item##_position) != NULL; Item##_position++)                        \
        for (struct json_object * (Item) = item_at(List, Item##_position); (Item) != NULL; (Item) = NULL)

/* Returns the item whose field "id" has this value, or NULL. */
static inline struct json_object *item_of(const struct json_object *list, int64_t id)
{
    JSON_FOR_EACH (item, list)
        if (number_at(item, "id") == id)
            return item;
    return NULL;
}

/* Adds "priority", "zone" and "hidden", as far as the placement names them. */
static inline void add_placement(struct json_object *object, const struct placement *placement)
{
    if (placement->has_priority)
        add_number(object, "priority", placement->priority);
    if (placement->zone[0] != '\0')
        add_text(object, "zone", placement->zone);
    if (placement->is_hidden)
        add_flag(object, "hidden", true);
}

#endif
