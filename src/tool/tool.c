#include "tool/tool.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/line.h"
#include "client/url.h"
#include "config/config_path.h"
#include "resp/number.h"

/* ---- Arguments ---- */

char *tool_option(const struct tool *tool, const char *name)
{
    for (int i = tool->given_count - 1; i >= 0; i--)
        if (strcmp(tool->given[i].name, name) == 0)
            return tool->given[i].value;
    return NULL;
}

bool tool_flag(const struct tool *tool, const char *name)
{
    return tool_option(tool, name) != NULL;
}

bool tool_number(struct tool *tool, const char *what, const char *text, int64_t least, int64_t most, int64_t *number)
{
    return (number_read(text_from(text), number) && *number >= least && *number <= most) ||
           error_raise(&tool->err, &CONFIG_ERROR, "%s must be a whole number from %" PRId64 " to %" PRId64, what, least,
                       most);
}

bool tool_option_number(struct tool *tool, const char *name, int64_t least, int64_t most, int64_t *number)
{
    char what[64];
    const char *text = tool_option(tool, name);
    snprintf(what, sizeof what, "--%s", name);
    return text == NULL || tool_number(tool, what, text, least, most, number);
}

/* ---- Questions ---- */

/* Returns the terminal that can answer a question, or NULL. A password may have taken the place of standard input. */
static FILE *open_terminal(const struct tool *tool)
{
    const char *password_file = tool_option(tool, "password-file");
    if (isatty(STDIN_FILENO))
        return fdopen(dup(STDIN_FILENO), "r");
    bool is_taken = password_file != NULL && (strcmp(password_file, "-") == 0 || !strcmp(password_file, "/dev/stdin"));
    return is_taken ? fopen("/dev/tty", "re") : NULL;
}

bool tool_confirm(struct tool *tool)
{
    char line[64] = "", answer[8] = "";
    FILE *terminal = open_terminal(tool);
    if (terminal == NULL)
        return error_raise(
            &tool->err, &CONFIG_ERROR,
            "Nothing was changed, because there is no terminal on which to ask for confirmation. Use --yes");
    fputs("Apply this plan? [y/N] ", stderr);
    bool agrees = fgets(line, sizeof line, terminal) != NULL && sscanf(line, "%7s", answer) == 1 &&
                  (strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0);
    fclose(terminal);
    return agrees || error_raise(&tool->err, &SERVER_ERROR, "Nothing was changed");
}

/* ---- Output ---- */

static void add_to_list(struct tool *tool, const char *name, const char *text)
{
    struct json_object *list = field_at(tool->result, name);
    json_object_array_add(list != NULL ? list : add_list(tool->result, name), json_object_new_string(text));
}

void tool_say(struct tool *tool, const char *format, ...)
{
    bool has_gap = format[0] == '\n';
    va_list values;
    va_start(values, format);
    char *line = line_make(format + has_gap, values);
    va_end(values);
    if (tool->json)
        add_to_list(tool, "text", line);
    else
        fprintf(tool->out, "%s%s\n", has_gap ? "\n" : "", line);
    fflush(tool->out);
    free(line);
}

void tool_warn(struct tool *tool, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    char *line = line_make(format, values);
    va_end(values);
    url_hide_password(line);
    add_to_list(tool, "warnings", line);
    tool_progress("mailraft: warning: %s", line);
    free(line);
}

void tool_advise(struct tool *tool, const char *format, ...)
{
    char command[4 * TOOL_QUOTED_MAX];
    va_list values;
    va_start(values, format);
    vsnprintf(command, sizeof command, format, values);
    va_end(values);
    tool_say(tool, "    %s", command);
    add_to_list(tool, "next", command);
}

const char *tool_quote(const char *text, char word[TOOL_QUOTED_MAX])
{
    bool is_plain = text[0] != '\0' && text[strspn(text, CONFIG_VARIABLE_LETTERS "-+./:@")] == '\0';
    char *end = stpcpy(word, is_plain ? "" : "'");
    for (; *text != '\0'; text++)
        end = stpcpy(end, *text == '\'' ? "'\\''" : (char[]){*text, '\0'});
    strcpy(end, is_plain ? "" : "'");
    return word;
}

/* A path or a name may have bytes that are not UTF-8, for which a reader would refuse the whole object. */
void tool_print_result(const struct tool *tool)
{
    size_t size;
    const char *text = json_object_to_json_string_length(tool->result, JSON_C_TO_STRING_NOSLASHESCAPE, &size);
    struct mailraft_buffer out = {.bytes = NULL};
    for (size_t at = 0, length; at < size; at += length) {
        int32_t code = bytes_get_utf8((const uint8_t *)text + at, size - at, &length);
        length = code >= 0 ? length : 1;
        if (code < 0 || (code >= 0x7f && code <= 0x9f)) /* json-c does not escape these control characters */
            buffer_print(&out, "\\u%04x", code < 0 ? 0xfffd : code);
        else
            mailraft_buffer_put(&out, text + at, length);
    }
    mailraft_buffer_put(&out, "\n", 1);
    fwrite(out.bytes, 1, out.size, tool->out);
    buffer_fini(&out);
}

int tool_fail(struct tool *tool, int status, const char *format, ...)
{
    char message[2 * MAILRAFT_ERROR_MESSAGE_MAX];
    va_list values;
    va_start(values, format);
    vsnprintf(message, sizeof message, format, values);
    va_end(values);
    url_hide_password(message);
    add_text(tool->result, "error", message);
    tool_progress("mailraft: %s", message);
    return status;
}

int tool_failed(struct tool *tool)
{
    const struct mailraft_error *err = &tool->err;
    if (error_is(err, &CONFIG_ERROR))
        return tool_fail(tool, TOOL_USAGE, "%s", err->message);
    return tool_fail(tool, error_is(err, &NETWORK_ERROR) ? TOOL_UNKNOWN : TOOL_FAILED, "%s", err->message);
}

void tool_sleep_ms(int64_t ms)
{
    nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000}, NULL);
}
