/* marks.h - the marks that keep a test out of `make test`, and the choice of tests by their marks.
 *
 *     Test(swarm, every_kind_of_fault_happens, IS_SLOW)
 *     TestSuite(release, NEEDS("earlier releases"), .timeout = 600);
 *
 * A test without a mark has that of its suite, and is otherwise quick. A quick test is never skipped, and passes on a
 * busy machine. README.md says more.
 *
 * A test program reads these variables:
 *     MARKS   runs only the tests with one of these marks, such as "slow needs". Default: all tests.
 *     LIST    if set, prints each chosen test with its mark, and runs none.
 *     COSTS   names a file. Each test that ends appends a line with its seconds of processor time and its name. */
#ifndef TEST_MARKS_H
#define TEST_MARKS_H

#define IS_QUICK    .description = "quick"       /* for a test in a marked suite */
#define IS_SLOW     .description = "slow"        /* over 0.5 s of processor time, or 1 s with processes */
#define IS_TIMED    .description = "timed"       /* a real timeout is its subject, so it needs a quiet machine */
#define NEEDS(What) .description = "needs " What /* root, namespaces, other people's programs, or a release */

bool marks_test_is_quick(void); /* the test that this process runs */

/* ---- For the two runners ---- */

/* mark: the test's or else its suite's; NULL: both have none. */
bool marks_choose(const char *suite, const char *name, const char *mark); /* returns whether to run the test */
bool marks_is_quick(const char *mark);

/* These two are called in the test's own process. */
void marks_begin(bool is_quick);
void marks_end(const char *suite, const char *name);

#endif
