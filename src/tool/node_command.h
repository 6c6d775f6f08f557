/* node_command.h - the user's command that mailraft restart runs for a node. It runs without a shell, and {host} and
 * {id} are replaced inside its words.
 *
 * Members:   are those of a survey (admin/survey.h). A member's host is that of its peer address.
 * Errors:    in tool->err. */
#ifndef TOOL_NODE_COMMAND_H
#define TOOL_NODE_COMMAND_H

#include "base/buffer.h"
#include "tool/tool.h"

/* Checks that the command tells the members apart, and that their hosts are safe as words. Raises CONFIG_ERROR. */
bool node_command_check(struct tool *tool, const struct json_object *members);

/* Appends the command for a member as a shell would take it, and a final zero. */
void node_command_show(const struct tool *tool, const struct json_object *member, struct mailraft_buffer *line);

/* Runs the command, and waits for it. Raises SERVER_ERROR unless it exits with status 0. */
bool node_command_run(struct tool *tool, const struct json_object *member);

#endif
