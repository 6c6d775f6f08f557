#include "tool/report_rows.h"

#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"

#define NAME_BYTES_MAX 256

const char *rows_escape(struct text bytes, char escaped[ROWS_ESCAPED_MAX])
{
    char text[NAME_BYTES_MAX + sizeof "\\x00...#12345678"], *end = text;
    static_assert(4 * sizeof text <= ROWS_ESCAPED_MAX);
    size_t done = 0;
    for (; done < bytes.size && end < text + NAME_BYTES_MAX; done++)
        end = stpcpy(end, bytes.bytes[done] == 0 ? "\\x00" : (char[]){(char)bytes.bytes[done], '\0'});
    *end = '\0';
    if (done < bytes.size) /* the checksum keeps two names apart that begin alike */
        sprintf(end, "...#%08" PRIx32, (uint32_t)bytes_checksum(bytes.bytes, bytes.size));
    return line_escape_controls(text, escaped, ROWS_ESCAPED_MAX);
}

void rows_add_escaped(struct json_object *row, const char *name, struct text bytes)
{
    char text[ROWS_ESCAPED_MAX];
    add_text(row, name, rows_escape(bytes, text));
}

void rows_raise(struct json_object *row, const char *name, double amount)
{
    add_decimal(row, name, json_object_get_double(field_at(row, name)) + amount);
}

static int compare_rows(const void *left, const void *right)
{
    static const char *const FIELDS[] = {"per_second", "bytes_per_second", "bytes", "time", "took_us"};
    const struct json_object *one = *(struct json_object *const *)left, *other = *(struct json_object *const *)right;
    for (size_t i = 0; i < sizeof FIELDS / sizeof *FIELDS; i++) {
        double more =
            json_object_get_double(field_at(other, FIELDS[i])) - json_object_get_double(field_at(one, FIELDS[i]));
        if (more != 0)
            return more > 0 ? 1 : -1;
    }
    return (int)(number_at(one, "id") - number_at(other, "id"));
}

void rows_keep_highest(struct json_object *list, size_t count_max)
{
    json_object_array_sort(list, compare_rows);
    if (json_object_array_length(list) > count_max)
        json_object_array_del_idx(list, count_max, json_object_array_length(list) - count_max);
}
