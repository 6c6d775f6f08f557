/* report_rows.h - the ranked lists of mailraft top and mailraft keys, whose rows are JSON objects.
 *
 * Threads:   the functions work on the caller's data only. */
#ifndef TOOL_REPORT_ROWS_H
#define TOOL_REPORT_ROWS_H

#include "admin/json_fields.h"
#include "resp/text.h"

#define ROWS_ESCAPED_MAX 1100

/* These escape bytes from a client for a terminal, and cut them if they are very long. The first returns `text`. */
const char *rows_escape(struct text bytes, char text[ROWS_ESCAPED_MAX]);
void rows_add_escaped(struct json_object *row, const char *name, struct text bytes);

void rows_raise(struct json_object *row, const char *name, double amount); /* a missing field counts as 0 */

/* Sorts a list, with the highest rate, size or time first, and drops the rows behind count_max. */
void rows_keep_highest(struct json_object *list, size_t count_max);

#endif
