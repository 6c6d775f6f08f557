#include "tool/top/screen.h"

#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <termios.h>
#include <unistd.h>

#include "admin/attention.h"
#include "base/clock.h"

#define CELL_MAX 1100

enum unit { TEXT, RATE, BYTES, MICROSECONDS, AGE };

/* Names of any length and alphabet come last, because long lines are cut. */
static const struct table {
    const char *list;
    struct column {
        const char *title, *field;
        int width; /* negative: aligned left */
        enum unit unit;
    } columns[8];
} TABLES[] = {
    /* clang-format off */
    {"nodes", {{"NODE", "id", -4, TEXT}, {"ROLE", "role", -9, TEXT}, {"COMMANDS/S", "commands_per_second", 10, RATE},
               {"P99", "p99_us", 9, MICROSECONDS}, {"MEMORY", "memory_bytes", 9, BYTES}, {"LAG", "lag", 7, TEXT}}},
    {"commands", {{"CALLS/S", "per_second", 8, RATE}, {"BUSIEST COMMANDS", "command", 0, TEXT}}},
    {"clients", {{"CALLS/S", "per_second", 8, RATE}, {"BUSIEST CLIENTS", "address", -21, TEXT},
                 {"NODE", "node", -4, TEXT}, {"USER", "user", -10, TEXT}, {"NAME", "name", 0, TEXT}}},
    {"keys", {{"USES/S", "per_second", 8, RATE}, {"DB", "database", -2, TEXT}, {"HOTTEST KEYS", "key", 0, TEXT}}},
    {"slow", {{"AGO", "time", 8, AGE}, {"SLOW COMMANDS", "command", -14, TEXT}, {"NODE", "node", -4, TEXT},
              {"TOOK", "took_us", 9, MICROSECONDS}, {"MOSTLY", "mostly", -8, TEXT}, {"CLIENT", "client", -15, TEXT},
              {"KEY", "key", 0, TEXT}}},
    {"traffic", {{"BYTES/S", "bytes_per_second", 8, BYTES}, {"MOST TRAFFIC", "address", -21, TEXT},
                 {"NODE", "node", -4, TEXT}, {"USER", "user", -10, TEXT}, {"NAME", "name", 0, TEXT}}},
    {"users", {{"CALLS/S", "per_second", 8, RATE}, {"BYTES/S", "bytes_per_second", 9, BYTES},
               {"CLIENTS", "connections", 7, TEXT}, {"USERS", "user", 0, TEXT}}},
    /* clang-format on */
};
enum { TABLE_COUNT = sizeof TABLES / sizeof *TABLES };

static const char *format_cell(struct json_object *value, enum unit unit, char text[CELL_MAX])
{
    double number = json_object_get_double(value), age_s = MAX((double)clock_wall_us() / 1e6 - number, 0);
    if (value == NULL || unit == TEXT)
        return value != NULL && json_object_get_string(value)[0] != '\0' ? json_object_get_string(value) : "-";
    if (unit == BYTES)
        return size_text((uint64_t)number, text);
    if (unit == RATE)
        snprintf(text, CELL_MAX, "%.*f", number < 10, number);
    else if (unit == AGE)
        snprintf(text, CELL_MAX, age_s < 7200 ? "%.0f s" : "%.0f h", age_s < 7200 ? age_s : age_s / 3600);
    else
        snprintf(text, CELL_MAX, "%.*f ms", number < 1e4 ? 2 : 0, number / 1000);
    return text;
}

/* row: NULL for the titles. */
static const char *format_row(const struct table *table, const struct json_object *row, char line[LINE_MAX_BYTES])
{
    size_t used = 0;
    for (const struct column *each = table->columns; each->title != NULL && used < LINE_MAX_BYTES; each++) {
        char text[CELL_MAX];
        const char *cell = row != NULL ? format_cell(field_at(row, each->field), each->unit, text) : each->title;
        used += (size_t)snprintf(line + used, LINE_MAX_BYTES - used, "%s%*s", used > 0 ? "  " : "", each->width, cell);
    }
    return line;
}

void screen_print(struct tool *tool)
{
    char line[LINE_MAX_BYTES];
    JSON_FOR_EACH (sentence, field_at(tool->result, "unseen"))
        tool_say(tool, "Not checked: %s", json_object_get_string(sentence));
    for (const struct table *table = TABLES; table < TABLES + TABLE_COUNT; table++) {
        tool_say(tool, table == TABLES ? "%s" : "\n%s", format_row(table, NULL, line));
        JSON_FOR_EACH (row, field_at(tool->result, table->list))
            tool_say(tool, "%s", format_row(table, row, line));
    }
}

/* ---- The terminal ---- */

static struct termios former_mode;
static volatile sig_atomic_t is_killed;

static void note_signal(int number)
{
    is_killed |= number != SIGWINCH;
}

/* Ctrl-C arrives as a key, and Ctrl-Z does nothing, because a suspended tool would leave its MONITOR running. */
void screen_open(void)
{
    static const int SIGNALS[] = {SIGINT, SIGTERM, SIGHUP, SIGWINCH};
    for (size_t i = 0; i < sizeof SIGNALS / sizeof *SIGNALS; i++)
        sigaction(SIGNALS[i], &(struct sigaction){.sa_handler = note_signal}, NULL);
    tcgetattr(STDIN_FILENO, &former_mode);
    struct termios mode = former_mode;
    mode.c_lflag &= ~(tcflag_t)(ICANON | ECHO | ISIG);
    tcsetattr(STDIN_FILENO, TCSANOW, &mode);
    fputs("\033[?1049h\033[?25l\033[?7l", stdout); /* second screen, no cursor, no wrapping */
    notice_prepare_with(screen_close);
}

void screen_close(void)
{
    notice_prepare_with(NULL);
    fputs("\033[?7h\033[?25h\033[?1049l", stdout);
    fflush(stdout);
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &former_mode);
}

/* Cuts a line by its bytes, because no character takes more columns than it has bytes. */
static void draw_line(struct winsize *left, const char *style, const char *text)
{
    char escaped[LINE_MAX_BYTES];
    int size = (int)strlen(line_escape_controls(text, escaped, sizeof escaped)), shown = MIN(size, left->ws_col - 1);
    while (shown > 0 && (escaped[shown] & 0xc0) == 0x80)
        shown--;
    if (left->ws_row > 1)
        printf("\n\033[%sm\033[K%.*s%s\033[m", style, shown, escaped, shown < size ? ">" : "");
    if (left->ws_row > 1)
        left->ws_row--;
}

/* The nodes and up to three complaints are always shown. The other lists take turns at the remaining lines, and the
 * first row of each also needs one for the titles. */
void screen_draw(const struct json_object *report)
{
    char line[LINE_MAX_BYTES];
    struct winsize left;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &left) != 0 || left.ws_col == 0)
        left = (struct winsize){.ws_row = 24, .ws_col = 80};
    fputs("\033[H\033[Kmailraft top: updates every 2 seconds. Press q to quit.", stdout);
    for (size_t i = 0; i < 3 && item_at(field_at(report, "unseen"), i) != NULL; i++)
        draw_line(&left, "1", json_object_get_string(item_at(field_at(report, "unseen"), i)));
    size_t counts[TABLE_COUNT] = {0};
    for (int turn = 0, spare = left.ws_row - 1;
         turn < left.ws_row * TABLE_COUNT && spare >= (counts[0] == 0 ? 2 : 1);) {
        int table = item_at(field_at(report, "nodes"), counts[0]) != NULL ? 0 : turn++ % TABLE_COUNT;
        int lines = counts[table] == 0 ? 2 : 1;
        if (item_at(field_at(report, TABLES[table].list), counts[table]) != NULL && spare >= lines) {
            counts[table]++;
            spare -= lines;
        }
    }
    for (int table = 0; table < TABLE_COUNT; table++) {
        if (counts[table] > 0)
            draw_line(&left, "7", format_row(&TABLES[table], NULL, line));
        for (size_t i = 0; i < counts[table]; i++)
            draw_line(&left, "0", format_row(&TABLES[table], item_at(field_at(report, TABLES[table].list), i), line));
    }
    fputs("\033[J", stdout);
    fflush(stdout);
}

bool screen_wait(const struct json_object *report, int64_t end_us)
{
    for (int64_t left_us; !is_killed && (left_us = end_us - clock_now_us()) > 0;) {
        char key = 0;
        int ready = poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, (int)(left_us / 1000) + 1);
        if (ready < 0)
            screen_draw(report);
        else if (ready > 0 && (read(STDIN_FILENO, &key, 1) != 1 || key == 'q' || key == 'Q' || key == '\003'))
            return false;
    }
    return !is_killed;
}
