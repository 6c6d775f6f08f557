/* advice.h - says what mailraft init has written, and which commands come next. With --json, they are in "next". */
#ifndef TOOL_INIT_ADVICE_H
#define TOOL_INIT_ADVICE_H

#include "tool/init/lone_node.h"

enum init_mode { MODE_FOUND, MODE_GROW, MODE_ADD, MODE_RENEW };

/* lone: is read only for MODE_GROW. */
void advice_print(struct tool *tool, enum init_mode mode, const struct setup *setup, const struct lone_node *lone);

#endif
