/* check.h - the test framework, which every test includes. This is Criterion, or with a sanitizer our own simple runner
 * with the same macros (check.c). Criterion uses memory where the thread sanitizer keeps its data. It also starts the
 * program anew for each test, and with the address sanitizer that takes longer than most tests. Both runners give each
 * test a process of its own, and end with the same summary line.
 *
 *     Test(suite, a_sentence_as_name, .timeout = 30, .init = before, .fini = after) { cr_assert_eq(1 + 1, 2); }
 *
 * With the address sanitizer, a test also fails if it leaks memory. */
#ifndef TEST_CHECK_H
#define TEST_CHECK_H

#include "marks.h"
#include "sanitizers.h"

#if !defined(CHECK_PLAIN_RUNNER) && !defined(CHECK_LEAKS)

#include <criterion/criterion.h>
#include <stdio.h>

/* Criterion reports a skipped test only with --verbose. This macro always does, and test/run looks for its line. */
#undef cr_skip_test
#define cr_skip_test(...)                                                                                              \
    do {                                                                                                               \
        char skip_reason[500];                                                                                         \
        snprintf(skip_reason, sizeof skip_reason, __VA_ARGS__);                                                        \
        fprintf(stderr, "[SKIP] %s::%s: %s\n", criterion_current_test->category, criterion_current_test->name,         \
                skip_reason);                                                                                          \
        criterion_skip_test("%s", skip_reason);                                                                        \
    } while (0)

#else /* our own runner */

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct check_options {
    void (*init)(void);
    void (*fini)(void);
    double timeout; /* in seconds; 0: that of the suite, or 180 */
    int signal;     /* the signal that must end the test; 0: none */
    int exit_code;
    bool disabled;
    const char *description;
    int sentinel_; /* so that the list of options is never empty */
};

/* A test, or a suite (run is NULL). A suite's options count for those of its tests that do not set them. */
struct check_entry {
    const char *suite, *name;
    void (*run)(void);
    struct check_options options;
    struct check_entry *next;
};

void check_register(struct check_entry *entry);
/* Reports a failed assertion, and ends the test if it is fatal. format is like for printf. The function has no format
 * attribute, because the macros add an unused argument. */
void check_fail(bool fatal, const char *file, int line, const char *what, const char *format, ...);
bool check_same_text(const char *left, const char *right); /* prints both texts if they differ */
void check_skip(const char *format, ...);
void check_say(const char *format, ...);

#define CHECK_TEST(Suite, Name, ...)                                                                                   \
    static void Suite##_##Name##_body(void);                                                                           \
    __attribute__((constructor)) static void Suite##_##Name##_register(void)                                           \
    {                                                                                                                  \
        static struct check_entry entry = {#Suite, #Name, Suite##_##Name##_body, {__VA_ARGS__}, NULL};                 \
        check_register(&entry);                                                                                        \
    }                                                                                                                  \
    static void Suite##_##Name##_body(void)

#define CHECK_SUITE(Suite, ...)                                                                                        \
    __attribute__((constructor)) static void Suite##_register(void)                                                    \
    {                                                                                                                  \
        static struct check_entry entry = {#Suite, NULL, NULL, {__VA_ARGS__}, NULL};                                   \
        check_register(&entry);                                                                                        \
    }                                                                                                                  \
    struct check_entry /* so that the macro needs a semicolon */

#define Test(...)      CHECK_TEST(__VA_ARGS__, .sentinel_ = 0)
#define TestSuite(...) CHECK_SUITE(__VA_ARGS__, .sentinel_ = 0)

#define CHECK_THAT(Fatal, Holds, What, ...)                                                                            \
    do {                                                                                                               \
        if (Holds)                                                                                                     \
            break;                                                                                                     \
        check_fail(Fatal, __FILE__, __LINE__, What, __VA_ARGS__);                                                      \
        if (Fatal)                                                                                                     \
            abort(); /* never reached, but cppcheck cannot know that */                                                \
    } while (0)

#define CHECK_TRUE(Fatal, Value, ...)     CHECK_THAT(Fatal, Value, #Value, __VA_ARGS__)
#define CHECK_FALSE(Fatal, Value, ...)    CHECK_THAT(Fatal, !(Value), "!(" #Value ")", __VA_ARGS__)
#define CHECK_NULL(Fatal, Value, ...)     CHECK_THAT(Fatal, (Value) == NULL, #Value " == NULL", __VA_ARGS__)
#define CHECK_NOT_NULL(Fatal, Value, ...) CHECK_THAT(Fatal, (Value) != NULL, #Value " != NULL", __VA_ARGS__)
#define CHECK_ORDER(Fatal, Operator, Left, Right, ...)                                                                 \
    CHECK_THAT(Fatal, (Left)Operator(Right), #Left " " #Operator " " #Right, __VA_ARGS__)
#define CHECK_TEXT(Fatal, Left, Right, ...)                                                                            \
    CHECK_THAT(Fatal, check_same_text(Left, Right), #Left " is the text " #Right, __VA_ARGS__)
#define CHECK_OTHER_TEXT(Fatal, Left, Right, ...)                                                                      \
    CHECK_THAT(Fatal, strcmp(Left, Right) != 0, #Left " is not the text " #Right, __VA_ARGS__)
#define CHECK_BYTES(Fatal, Operator, Left, Right, Size, ...)                                                           \
    CHECK_THAT(Fatal, memcmp(Left, Right, Size) Operator 0, #Left " " #Operator " " #Right, __VA_ARGS__)

#define cr_assert(...)                 CHECK_TRUE(true, __VA_ARGS__, "")
#define cr_assert_not(...)             CHECK_FALSE(true, __VA_ARGS__, "")
#define cr_assert_null(...)            CHECK_NULL(true, __VA_ARGS__, "")
#define cr_assert_not_null(...)        CHECK_NOT_NULL(true, __VA_ARGS__, "")
#define cr_assert_eq(...)              CHECK_ORDER(true, ==, __VA_ARGS__, "")
#define cr_assert_neq(...)             CHECK_ORDER(true, !=, __VA_ARGS__, "")
#define cr_assert_lt(...)              CHECK_ORDER(true, <, __VA_ARGS__, "")
#define cr_assert_leq(...)             CHECK_ORDER(true, <=, __VA_ARGS__, "")
#define cr_assert_gt(...)              CHECK_ORDER(true, >, __VA_ARGS__, "")
#define cr_assert_geq(...)             CHECK_ORDER(true, >=, __VA_ARGS__, "")
#define cr_assert_str_eq(...)          CHECK_TEXT(true, __VA_ARGS__, "")
#define cr_assert_str_neq(...)         CHECK_OTHER_TEXT(true, __VA_ARGS__, "")
#define cr_assert_str_empty(Text, ...) CHECK_TEXT(true, Text, "", __VA_ARGS__ __VA_OPT__(, ) "")
#define cr_assert_arr_eq(...)          CHECK_BYTES(true, ==, __VA_ARGS__, "")
#define cr_assert_arr_neq(...)         CHECK_BYTES(true, !=, __VA_ARGS__, "")
#define cr_assert_fail(...)            check_fail(true, __FILE__, __LINE__, "fails", "" __VA_ARGS__)

#define cr_expect(...)        CHECK_TRUE(false, __VA_ARGS__, "")
#define cr_expect_eq(...)     CHECK_ORDER(false, ==, __VA_ARGS__, "")
#define cr_expect_str_eq(...) CHECK_TEXT(false, __VA_ARGS__, "")

#define cr_skip_test(...) check_skip("" __VA_ARGS__)
#define cr_log_info(...)  check_say(__VA_ARGS__)

#endif
/* Defines a test by its statements, for the macros that make one line of each scripted test. */
#define TEST_DOES(Suite, Name, ...)                                                                                    \
    Test(Suite, Name)                                                                                                  \
    {                                                                                                                  \
        __VA_ARGS__;                                                                                                   \
    }

#endif
