#include "resp/number.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"

static struct text text(const char *chars)
{
    return (struct text){(const uint8_t *)chars, strlen(chars)};
}

Test(number, integers_are_read_over_their_whole_range)
{
    static const struct {
        const char *text;
        int64_t number;
    } cases[] = {
        {"0", 0},
        {"7", 7},
        {"-1", -1},
        {"1000", 1000},
        {"9223372036854775807", INT64_MAX},
        {"-9223372036854775808", INT64_MIN},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        int64_t number = 42;
        cr_assert(number_read(text(cases[i].text), &number), "%s", cases[i].text);
        cr_assert_eq(number, cases[i].number, "%s", cases[i].text);
    }
}

Test(number, only_redis_s_way_to_write_an_integer_is_read)
{
    static const char *const cases[] = {
        "",
        "-",
        "+1",
        " 1",
        "1 ",
        "01",
        "-01",
        "-0",
        "00",
        "1.0",
        "0x1",
        "1e3",
        "x",
        "1x",
        "--1",
        "9223372036854775808",
        "-9223372036854775809",
        "18446744073709551616",
        "99999999999999999999999999",
    };
    int64_t number;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        cr_assert_not(number_read(text(cases[i]), &number), "%s", cases[i]);
    cr_assert_not(number_read((struct text){NULL, 0}, &number));
    cr_assert_not(number_read((struct text){(const uint8_t *)"1\0", 2}, &number));
}

Test(number, a_number_ends_with_its_text)
{
    int64_t number;
    cr_assert(number_read((struct text){(const uint8_t *)"123456", 3}, &number));
    cr_assert_eq(number, 123);
}

Test(number, floats_are_read_as_strtold_does)
{
    static const struct {
        const char *text;
        number_float number;
    } cases[] = {
        {"0", 0},  {"1.5", 1.5L}, {"-2.5e3", -2500}, {".5", .5L},
        {"5.", 5}, {"+1", 1},     {"0x1.8p1", 3},    {"0x1p-16445", 0x1p-16445L},
    };
    number_float number;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_assert(number_read_float(text(cases[i].text), &number), "%s", cases[i].text);
        cr_assert(number == cases[i].number, "%s", cases[i].text);
    }
    cr_assert(number_read_float(text("inf"), &number) && number == __builtin_inf());
}

Test(number, invalid_floats_are_refused)
{
    static const char *const cases[] = {
        "",        " 1",         "\t1",
        "1 ",      "1e",         "x",
        ".",       "--1",        "1,5",
        "nan",     "1e4933",     "-1e4933",
        "1e-5000", "0x1p-16450", "0x1.ffffffffffffffffp16383", /* would fit into 113 bits of precision */
    };
    number_float number;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        cr_assert_not(number_read_float(text(cases[i]), &number), "%s", cases[i]);
    cr_assert_not(number_read_float((struct text){(const uint8_t *)"1\0", 2}, &number));
    cr_assert_not(number_read_float((struct text){NULL, 0}, &number));
}

Test(number, a_float_may_be_as_long_as_in_redis)
{
    uint8_t zeros[NUMBER_FLOAT_MAX];
    number_float number;
    memset(zeros, '0', sizeof zeros);
    cr_assert(number_read_float((struct text){zeros, sizeof zeros - 1}, &number));
    cr_assert_not(number_read_float((struct text){zeros, sizeof zeros}, &number));
}

Test(number, floats_are_written_without_trailing_zeros)
{
    static const struct {
        number_float number;
        const char *text;
    } cases[] = {
        {0, "0"},
        {-0.0L, "0"},
        {3, "3"},
        {42, "42"},
        {-5, "-5"},
        {100, "100"},
        {-1.5L, "-1.5"},
        {0.1L, "0.1"},
        {1e-17L, "0.00000000000000001"},
        {-1e-18L, "0"},
        {1e17L, "100000000000000000"},
        {3.3L + 0.1L, "3.4"},
    };
    char written[NUMBER_FLOAT_MAX];
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        written[number_write_float(written, cases[i].number)] = '\0';
        cr_assert_str_eq(written, cases[i].text);
    }
}

/* Every processor must get these digits. In the last five sums, the rounding to 64 bits of precision shows. */
Test(number, sums_are_those_of_redis_on_x86_64)
{
    static const struct {
        const char *a, *b, *sum;
    } cases[] = {
        {"0.1", "0.2", "0.3"},
        {"10.5", "0.1", "10.6"},
        {"3.0e3", "200", "3200"},
        {"1.1", "-1.1", "0"},
        {"1e-18", "1e-17", "0.00000000000000001"},
        {"18446744073709551615", "1", "18446744073709551616"},
        {"1234567.1", "0.1", "1234567.20000000000004547"},
        {"1e17", "0.1", "100000000000000000.1015625"},
        {"1e30", "0", "1000000000000000000024696061952"},
        {"0x1p64", "1", "18446744073709551616"},
        {"0x1p64", "3", "18446744073709551620"},
    };
    char written[NUMBER_FLOAT_MAX];
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        number_float a, b, sum;
        cr_assert(number_read_float(text(cases[i].a), &a) && number_read_float(text(cases[i].b), &b));
        cr_assert(number_add_floats(a, b, &sum));
        written[number_write_float(written, sum)] = '\0';
        cr_assert_str_eq(written, cases[i].sum, "%s + %s = %s", cases[i].a, cases[i].b, written);
    }
}

Test(number, a_sum_must_be_finite)
{
    number_float infinite, largest, sum;
    cr_assert(number_read_float(text("inf"), &infinite) && number_read_float(text("1.18e4932"), &largest));
    cr_assert_not(number_add_floats(infinite, 1, &sum));
    cr_assert_not(number_add_floats(infinite, -infinite, &sum));
    cr_assert_not(number_add_floats(largest, largest, &sum));
    cr_assert(number_add_floats(largest, -largest, &sum) && sum == 0);
}

Test(number, the_largest_float_fits)
{
    char written[NUMBER_FLOAT_MAX];
    size_t size = number_write_float(written, -__LDBL_MAX__);
    cr_assert_gt(size, (size_t)4000);
    cr_assert_lt(size, sizeof written);
}

Test(number, a_double_is_written_as_printf_writes_17_digits)
{
    static const double NUMBERS[] = {0, 1, 0.5, 1e15 + 0.5, 9007199254740993.0, 1e17 - 16, 1e17, 1e19, 1e300, INFINITY};
    char text[NUMBER_DOUBLE_MAX], expected[NUMBER_DOUBLE_MAX];
    for (size_t i = 0; i < 2 * sizeof NUMBERS / sizeof *NUMBERS; i++) {
        double number = i % 2 == 0 ? NUMBERS[i / 2] : -NUMBERS[i / 2];
        snprintf(expected, sizeof expected, "%.17g", number);
        cr_assert_eq(number_write_double(text, number).size, strlen(expected));
        cr_assert_str_eq(text, expected);
    }
}

/* Redis 7.4.7 has given these texts. */
Test(number, a_double_is_written_with_the_fewest_digits_in_the_notation_of_redis)
{
    static const char *const TEXTS[] = {"0",
                                        "-0",
                                        "19.99",
                                        "-0.1",
                                        "0.30000000000000004",
                                        "1700000000000000000",
                                        "4611686018427387904",
                                        "4611686018427389000",
                                        "1e+19",
                                        "1.5e+22",
                                        "123456789012345690000000",
                                        "0.000001",
                                        "1e-7",
                                        "1.234e-5",
                                        "0.0012345678",
                                        "1.2345678901234567e-4",
                                        "1234567890123.5",
                                        "1.23456789012345e+4",
                                        "5e-324",
                                        "1.7e+308",
                                        "inf",
                                        "-inf"};
    char written[NUMBER_DOUBLE_MAX];
    for (size_t i = 0; i < sizeof TEXTS / sizeof *TEXTS; i++) {
        cr_expect_eq(number_write_shortest(written, strtod(TEXTS[i], NULL)).size, strlen(TEXTS[i]));
        cr_expect_str_eq(written, TEXTS[i]);
    }
}
