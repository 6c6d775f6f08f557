#include "base/notice.h"

#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/wording.h"

static struct line_head usual_head = {.role = "FOLLOWER"};
static thread_local bool is_thread_muted;
static void (*_Atomic prepare_last_line)(void);

void notice_use_json(int32_t node_id)
{
    usual_head.node_id = node_id;
    usual_head.format = LOG_JSON;
}

struct line_head notice_head(enum log_level level)
{
    struct line_head head = usual_head;
    head.wall_us = head.format == LOG_JSON ? clock_wall_us() : 0;
    head.level = level;
    return head;
}

size_t notice_format(char *line, enum log_level level, const char *format, va_list arguments)
{
    char text[NOTICE_MAX_BYTES], message[NOTICE_MAX_BYTES - 64];
    struct line_head head = notice_head(level);
    vsnprintf(text, sizeof text, format, arguments);
    line_escape_controls(text, message, sizeof message);
    if (head.format == LOG_JSON)
        return line_frame(line, &head, message, strlen(message));
    return (size_t)sprintf(line, "%.40s: %s%s\n", wording_get()->program, level == LOG_WARN ? "warning: " : "",
                           message);
}

void notice_put(enum log_level level, const char *format, ...)
{
    char line[NOTICE_MAX_BYTES + 1];
    va_list arguments;
    if (is_thread_muted && level == LOG_WARN)
        return;
    va_start(arguments, format);
    size_t size = notice_format(line, level, format, arguments);
    va_end(arguments);
    if (write(STDERR_FILENO, line, size) < 0)
        return; /* nobody else could be told */
}

void notice_mute(bool is_muted)
{
    is_thread_muted = is_muted;
}

void notice_prepare_with(void (*prepare)(void))
{
    prepare_last_line = prepare;
}

void notice_out_of_memory(void)
{
    void (*prepare)(void) = prepare_last_line;
    if (prepare != NULL)
        prepare();
    notice_put(LOG_ERROR, "out of memory");
    _exit(1);
}
