#include "data/twins.h"

#include "base/memory.h"

#define ARRAY_MARK 1 /* is added to the address of an array; that of a key is even */

/* At least two keys. */
struct twin_array {
    size_t count;
    void *keys[];
};

/* Returns the array that a value of the table points to, or NULL if the value is a key. */
static struct twin_array *array_in(void *value)
{
    return ((uintptr_t)value & ARRAY_MARK) != 0 ? (void *)((uint8_t *)value - ARRAY_MARK) : NULL;
}

struct twins twins_in(void **value)
{
    struct twin_array *array = value != NULL ? array_in(*value) : NULL;
    return array != NULL ? (struct twins){array->keys, array->count} : (struct twins){value, value != NULL};
}

void twins_add(struct table *table, uint64_t hash, void *key)
{
    void **value = table_add(table, hash, key);
    if (value == NULL)
        return;
    size_t count = twins_in(value).count;
    struct twin_array *array = memory_resize(array_in(*value), sizeof *array + (count + 1) * sizeof *array->keys);
    if (count == 1)
        array->keys[0] = *value;
    array->keys[count] = key;
    array->count = count + 1;
    *value = (uint8_t *)array + ARRAY_MARK;
}

static void remove_from_array(void **value, void **link)
{
    struct twin_array *array = array_in(*value);
    *link = array->keys[--array->count];
    if (array->count > 1)
        return;
    *value = array->keys[0];
    memory_free(array);
}

void twins_remove(struct table *table, uint64_t hash, void **link)
{
    void **value = table_find(table, hash);
    if (array_in(*value) != NULL)
        remove_from_array(value, link);
    else
        table_remove(table, hash);
}

void *twins_take(void **value)
{
    struct twin_array *array = array_in(*value);
    void *key = array != NULL ? array->keys[0] : *value;
    if (array != NULL)
        remove_from_array(value, array->keys);
    else
        *value = NULL;
    return key;
}
