/* Checks that no type of message is forgotten. The roles' switches have a default, so the compiler cannot check that.
 * Must run in the top folder, as with `make test`. */
#include "check.h"

#include <stdio.h>
#include <string.h>

#include "base/cargo/message.h"

/* Returns whether a line has the name of a type between two texts, in the definition that begins with `head`. */
static bool names_type(const char *path, const char *head, const char *before, enum message_type type,
                       const char *after)
{
    char wanted[100], line[1024];
    snprintf(wanted, sizeof wanted, "%s%s%s", before, message_type_name(type), after);
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file, "tests run from the top folder");
    bool is_inside = false, is_named = false;
    while (fgets(line, sizeof line, file) != NULL) {
        is_inside = strstr(line, head) == line || (is_inside && line[0] != '}');
        is_named = is_named || (is_inside && strstr(line, wanted) == line);
    }
    fclose(file);
    return is_named;
}

Test(message_types, each_has_a_row_in_the_inbox_or_else_a_case_in_every_role)
{
    static const char *const ROLES[] = {"src/raft/follower.c", "src/raft/candidate.c", "src/raft/leader.c"};
    for (enum message_type type = HELLO + 1; type <= MESSAGE_TYPE_LAST; type++) { /* the mailbox handles HELLO */
        bool has_row = names_type("src/raft/inbox.c", "} HANDLERS[", "    [", type, "] = {");
        for (size_t i = 0; i < sizeof ROLES / sizeof *ROLES; i++) {
            bool has_case = names_type(ROLES[i], "static void handle_message(", "    case ", type, ":");
            cr_assert(has_row || has_case, "neither inbox.c nor %s handles %s", ROLES[i], message_type_name(type));
            cr_assert(!has_row || !has_case, "%s never gets %s", ROLES[i], message_type_name(type));
        }
    }
}
