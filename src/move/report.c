#include "move/report.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/line.h"

#define EVERY_US     1000000
#define TAIL_BYTES   16   /* of a name's text: for the last character, and the end */
#define FIRST_LETTER 0xa1 /* the characters between ASCII and this one control a terminal, or look like a space */

static bool has_progress; /* a terminal shows a line of it */

const char *report_name(uint64_t database, struct text name, char text[REPORT_NAME_MAX])
{
    int head =
        database == RDB_LIBRARIES ? sprintf(text, "library=\"") : sprintf(text, "db=%" PRIu64 " key=\"", database);
    size_t size = (size_t)head, at = 0;
    for (size_t length; at < name.size && size < REPORT_NAME_MAX - TAIL_BYTES; at += length) {
        int32_t code = bytes_get_utf8(name.bytes + at, name.size - at, &length);
        bool is_plain = code >= FIRST_LETTER ? code != 0x2028 && code != 0x2029 : code >= ' ' && code <= '~';
        if (!is_plain || code == '"' || code == '\\') {
            length = 1;
            size += (size_t)sprintf(text + size, is_plain ? "\\%c" : "\\x%02x", name.bytes[at]);
        } else {
            size += (size_t)sprintf(text + size, "%.*s", (int)length, (const char *)name.bytes + at);
        }
    }
    sprintf(text + size, "\"%s", at < name.size ? "..." : "");
    return text;
}

void report_end_progress(void)
{
    if (has_progress)
        fputs("\r\033[K", stderr);
    has_progress = false;
}

void report_line(const char *format, ...)
{
    report_end_progress();
    va_list values;
    va_start(values, format);
    char *line = line_make(format, values);
    va_end(values);
    puts(line);
    fflush(stdout);
    free(line);
}

void report_key(const char *event, const struct rdb_key *key)
{
    char name[REPORT_NAME_MAX];
    report_line("%s: %s", event, report_name(key->database, key->name, name));
}

void report_progress(const char *format, ...)
{
    report_end_progress();
    va_list values;
    va_start(values, format);
    char *line = line_make(format, values);
    va_end(values);
    has_progress = isatty(STDERR_FILENO);
    fprintf(stderr, "%s%s", line, has_progress ? "" : "\n");
    free(line);
}

struct meter meter_begin(const char *deed, uint64_t total)
{
    return (struct meter){deed, total, clock_now_us(), clock_now_us()};
}

bool meter_show(struct meter *meter, uint64_t done)
{
    int64_t now_us = clock_now_us();
    if (now_us - meter->shown_us < EVERY_US || done == 0)
        return false;
    meter->shown_us = now_us;
    double megabytes = (double)done / 1e6, rate = (double)done / (double)(now_us - meter->began_us);
    if (meter->total < done)
        report_progress("%s: %.1f MB, %.1f MB/s", meter->deed, megabytes, rate);
    else
        report_progress("%s: %.1f of %.1f MB, %.1f MB/s, %.0f s left", meter->deed, megabytes,
                        (double)meter->total / 1e6, rate, (double)(meter->total - done) / 1e6 / rate);
    return true;
}
