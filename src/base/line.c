#include "base/line.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/bytes.h"

const char *const LOG_LEVEL_NAMES[5] = {"error", "warn", "info", "debug", "trace"};

bool log_level_from_name(const char *name, enum log_level *level)
{
    for (int i = LOG_ERROR; i <= LOG_TRACE; i++) {
        if (strcmp(name, LOG_LEVEL_NAMES[i]) != 0)
            continue;
        *level = (enum log_level)i;
        return true;
    }
    return false;
}

/* Writes "2026-11-23T06:31:12.345678Z node=1 term=2 role=CANDIDATE ", and returns its length. */
static size_t put_head(char *line, size_t size, const struct line_head *head)
{
    time_t seconds = (time_t)(head->wall_us / 1000000);
    struct tm utc;
    gmtime_r(&seconds, &utc);
    size_t used = strftime(line, size, "%Y-%m-%dT%H:%M:%S", &utc);
    return used + (size_t)snprintf(line + used, size - used, ".%06dZ node=%" PRId32 " term=%" PRIu64 " role=%s ",
                                   (int)(head->wall_us % 1000000), head->node_id, head->term, head->role);
}

/* Appends the event, but nothing behind position end, and returns the new length. A character or an escape is written
 * whole or not at all. */
static size_t put_event(char *line, size_t used, size_t end, const char *event)
{
    for (const uint8_t *at = (const uint8_t *)event, *event_end = at + strlen(event); at < event_end;) {
        size_t length = 1;
        bool escaped =
            *at < ' ' || *at == 0x7f || (*at > 0x7f && bytes_get_utf8(at, (size_t)(event_end - at), &length) < 0);
        if (used + (escaped ? 4 : length) > end)
            break;
        if (escaped)
            used += (size_t)sprintf(line + used, "\\x%02x", *at++);
        else
            while (length-- > 0)
                line[used++] = (char)*at++;
    }
    return used;
}

size_t line_format(char *line, const struct line_head *head, const char *format, va_list arguments)
{
    char event[LINE_MAX_BYTES];
    vsnprintf(event, sizeof event, format, arguments);
    char end[32] = "\n";
    if (head->level != LOG_INFO)
        snprintf(end, sizeof end, " level=%s\n", LOG_LEVEL_NAMES[head->level]);
    size_t used = put_head(line, LINE_MAX_BYTES, head);
    used = put_event(line, used, LINE_MAX_BYTES - strlen(end), event);
    strcpy(line + used, end);
    return used + strlen(end);
}
