/* examine.h - gets a survey of the cluster (admin/survey.h), for status, why and doctor.
 *
 * A node that has a leader and knows RAFT SURVEY is preferred, so the others are tried until one is found. If no node
 * answers that command, the survey is made here from RAFT MEMBERS and INFO, and judged by the server's own rules. Its
 * field "partial" then says why. */
#ifndef TOOL_EXAMINE_H
#define TOOL_EXAMINE_H

#include "tool/tool.h"

/* Returns a survey for json_object_put(), or NULL after an error. The node that made it is called next. */
struct json_object *examine(struct tool *tool);

#endif
