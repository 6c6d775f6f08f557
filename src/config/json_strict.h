/* json_strict.h - checks that a text is plain JSON (RFC 8259, UTF-8).
 *
 * json-c reads the config, but accepts more than JSON, even in its strict mode: duplicate keys (the last one wins),
 * single quotes, NaN and Infinity, "1.", numbers that do not fit in 64 bits (it cuts them), control characters in
 * strings, halves of surrogate pairs, and \u0000. The author of such a file meant something else than json-c would
 * read, so the file is refused. */
#ifndef CONFIG_JSON_STRICT_H
#define CONFIG_JSON_STRICT_H

#include <stddef.h>

#include "base/error.h"

#define JSON_DEPTH_MAX  16 /* levels of arrays and objects */
#define JSON_KEYS_MAX   64 /* keys in one object */
#define JSON_DIGITS_MAX 18 /* digits of a number before its point; this many always fit in 64 bits */

/* Returns true if the text is plain JSON. Otherwise raises CONFIG_ERROR with the line and column of the first byte that
 * is wrong. Both count from 1, columns in characters. The message also names a usual mistake, such as a comment. The
 * text need not end with a zero. */
bool json_strict_check(const char *text, size_t size, struct mailraft_error *err);

#endif
