/* lock_keys.h - how the two keys of mailraft lock look, so that mailraft undo can leave them alone. */
#ifndef TOOL_LOCK_KEYS_H
#define TOOL_LOCK_KEYS_H

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "resp/number.h"

#define LOCK_COUNTER_SUFFIX ":number"
#define LOCK_HOLDER_FORMAT  "%s:%d:%016" PRIx64       /* the lock's value: a host, a process and a random number */
#define LOCK_EARLY_US       INT64_C(1000000000000000) /* the year 2001: all our own tokens lie above it */

/* Returns whether a string is a lock or a counter. */
static inline bool lock_keys_have(struct text name, struct text value, bool expires)
{
    char text[128], rest[2];
    int64_t token;
    int digits_at = 0, end = 0;
    size_t suffix_size = strlen(LOCK_COUNTER_SUFFIX);
    if (!expires)
        return name.size > suffix_size &&
               text_equals_string(text_behind(name, name.size - suffix_size), LOCK_COUNTER_SUFFIX) &&
               number_read(value, &token) && token >= LOCK_EARLY_US;
    return value.size > 0 &&
           snprintf(text, sizeof text, "%.*s", (int)(value.size < sizeof text ? value.size : sizeof text),
                    (const char *)value.bytes) < (int)sizeof text &&
           sscanf(text, "%*[^:]:%*[0-9]:%n%*[0-9a-f]%n%1s", &digits_at, &end, rest) < 1 && end - digits_at == 16;
}

#endif
