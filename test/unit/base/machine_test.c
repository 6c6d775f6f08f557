/* Tests of include/mailraft/machine.h: which state machines the compiler warns of, and which a node refuses. */
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include "check.h"
#include "raft/node.h"

#define BOTH_FORMS                                                                                                     \
    "#include \"mailraft/machine.h\"\n"                                                                                \
    "bool prepare(void *, const struct mailraft_proposal *, struct mailraft_buffer *);\n"                              \
    "void answer(void *, const void *, size_t, int64_t, struct mailraft_buffer *);\n"                                  \
    "int sum;\n"
#define EARLIER BOTH_FORMS "void apply(void *, const struct mailraft_entry *, size_t, struct mailraft_standing *);\n"
#define PRESENT                                                                                                        \
    BOTH_FORMS "bool apply(void *, const struct mailraft_entry *const *, size_t, struct mailraft_standing *,\n"        \
               "           struct mailraft_error *);\n"

#define DESIGNATED "struct mailraft_machine m = {.context = &sum, .prepare = prepare, .apply = apply, .read = answer};"
#define ASSIGNED   "void fill(struct mailraft_machine *m) { m->apply = apply; }"

#ifdef __clang__
#define COMPILER "clang-22"
#else
#define COMPILER "cc"
#endif

static bool compiles(const char *source)
{
    FILE *compiler = popen(COMPILER " -Werror -Iinclude -fsyntax-only -x c - 2>/dev/null", "w");
    cr_assert_not_null(compiler);
    fputs(source, compiler);
    int status = pclose(compiler);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) <= 1, "status %d", status);
    return WEXITSTATUS(status) == 0;
}

Test(machine, a_machine_of_the_present_form_compiles)
{
    cr_assert(compiles(PRESENT "struct mailraft_machine m = {sizeof m, &sum, prepare, apply, answer};"));
    cr_assert(compiles(PRESENT DESIGNATED));
    cr_assert(compiles(PRESENT ASSIGNED));
}

Test(machine, a_machine_of_the_form_without_a_size_gets_a_warning)
{
    cr_assert_not(compiles(EARLIER "struct mailraft_machine m = {&sum, prepare, apply, answer};"));
    cr_assert_not(compiles(EARLIER "struct mailraft_machine m = {0, prepare, apply, answer};"));
    cr_assert_not(compiles(EARLIER DESIGNATED));
    cr_assert_not(compiles(EARLIER ASSIGNED));
}

Test(machine, a_node_refuses_a_machine_whose_size_is_an_address)
{
    static struct mailraft_machine shifted;
    static struct node_settings settings = {.machine = &shifted};
    shifted.size = (size_t)&settings;
    struct mailraft_error err;
    struct node *node = node_new(&settings, NULL);
    cr_assert_not(node_run(node, &err));
    cr_assert(error_is(&err, &CONFIG_ERROR));
    cr_assert_not_null(strstr(err.message, "written for an earlier machine.h"), "%s", err.message);
    node_free(node);
}
