/* screen.h - prints the report of mailraft top, and owns the terminal while that refreshes. */
#ifndef TOOL_TOP_SCREEN_H
#define TOOL_TOP_SCREEN_H

#include "tool/tool.h"

#define SCREEN_ROWS_MAX 10 /* of each list in a plain report, except that of the nodes */

void screen_print(struct tool *tool); /* prints tool->result as plain text */

void screen_open(void); /* standard input and output must be a terminal */
void screen_close(void);
void screen_draw(const struct json_object *report); /* shows as much as fits the terminal */

/* Waits until end_us, and draws the report again if the terminal is resized. Returns false if the user quits. */
bool screen_wait(const struct json_object *report, int64_t end_us);

#endif
