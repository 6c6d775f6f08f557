/* criterion_hooks.c - lets Criterion heed the marks of marks.h, and start its tests sooner. */
#include <criterion/criterion.h>
#include <criterion/hooks.h>
#include <criterion/internal/ordered-set.h>

#include "marks.h"

/* A test's process gets a copy of test->data, but cannot follow its pointers. So test->data->data only says whether the
 * test is marked: it is NULL for a quick one. */
static void choose(const struct criterion_suite *suite, struct criterion_test *test)
{
    const char *mark = test->data->description;
    if (mark == NULL && suite->data != NULL)
        mark = suite->data->description;
    test->data->disabled = test->data->disabled || !marks_choose(test->category, test->name, mark);
    test->data->data = marks_is_quick(mark) ? NULL : test;
}

static void choose_in(struct criterion_suite_set *set)
{
    /* cppcheck-suppress unknownMacro */
    FOREACH_SET (struct criterion_test *test, set->tests)
        choose(&set->suite, test);
}

/* Criterion has applied --filter by now. */
ReportHook(PRE_ALL)(struct criterion_test_set *all)
{
    FOREACH_SET (struct criterion_suite_set *set, all->suites)
        if (set->tests != NULL)
            choose_in(set);
}

/* Each test calls Criterion's setup and teardown in its own process. tests.mk lets the linker wrap both. */
/* NOLINTBEGIN(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp) */
void __real_criterion_internal_test_setup(void), __wrap_criterion_internal_test_setup(void);
void __real_criterion_internal_test_teardown(void), __wrap_criterion_internal_test_teardown(void);

void __wrap_criterion_internal_test_setup(void)
{
    marks_begin(criterion_current_test->data->data == NULL);
    __real_criterion_internal_test_setup();
}

void __wrap_criterion_internal_test_teardown(void)
{
    __real_criterion_internal_test_teardown();
    marks_end(criterion_current_test->category, criterion_current_test->name);
}
/* NOLINTEND(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp) */

/* These replace libgit2's, which would parse the system's CA certificates for each test. Criterion needs that library
 * only for the diffs of its newer assertions, which no test uses. */
int git_libgit2_init(void), git_libgit2_shutdown(void);

int git_libgit2_init(void)
{
    return 1;
}

int git_libgit2_shutdown(void)
{
    return 0;
}
