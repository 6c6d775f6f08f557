/* why.c - mailraft why: prints what RAFT WHY says about a change of leader. */
#include <stdlib.h>
#include <string.h>

#include "tool/contact.h"
#include "tool/examine.h"

/* Parts of the answer to RAFT WHY. */
#define SILENT_MEMBER "No answer from node " /* begins a line */
#define NO_RECORD     "No leader"            /* begins the first line */

static int run_why(struct tool *tool)
{
    int64_t term;
    if (tool->count > 0 && !tool_number(tool, "TERM", tool->arguments[0], 1, INT64_MAX, &term))
        return tool_failed(tool);
    if (contact_connect(tool) == NULL)
        return tool_failed(tool);
    json_object_put(examine(tool)); /* chooses a node that has a leader, because one that is cut off knows too little */
    struct answer why = contact_query(tool, (const char *[]){"RAFT", "WHY", tool->arguments[0], NULL});
    if (why.type == 0)
        return tool_failed(tool);
    bool is_on_record = true;
    struct json_object *lines = add_list(tool->result, "lines"), *silent = add_list(tool->result, "silent");
    for (int64_t i = 0; why.type == '*' && i < why.number; i++) {
        const char *text = answer_string(why.elements[i]);
        tool_say(tool, "%s", text);
        json_object_array_add(lines, json_object_new_string(text));
        is_on_record &= i > 0 || !text_begins(why.elements[i].text, NO_RECORD);
        if (strncmp(text, SILENT_MEMBER, strlen(SILENT_MEMBER)) == 0)
            json_object_array_add(silent, json_object_new_int64(strtol(text + strlen(SILENT_MEMBER), NULL, 10)));
    }
    return is_on_record && json_object_array_length(silent) == 0 ? TOOL_DONE : TOOL_UNKNOWN;
}

const struct subcommand WHY_COMMAND = {
    .name = "why",
    .arguments = "[TERM]",
    .most = 1,
    .summary = "explain the last leader change, or the election of a given term",
    .details = "A term is a number that increases with each election; mailraft status shows the current one.\n"
               "Exits with status 4 if a node did not respond, or if the nodes have no record of the election.\n",
    .examples = {"sudo mailraft why", "sudo mailraft why 7"},
    .run = run_why,
};
