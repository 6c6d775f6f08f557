/* number.h - reads and writes numbers as text, with exactly Redis's rules.
 *
 * Floats:    every node computes INCRBYFLOAT by itself, and must get the same digits. `long double` has 64 bits of
 *            precision on x86-64, and 113 on arm64, so the store does not use it. A number_float has 113 bits on both,
 *            and the functions below round it to 64. So the answers are those of Redis on x86-64. They show where 64
 *            bits are not enough: 1234567.1 + 0.1 is 1234567.20000000000004547. One difference to Redis remains, which
 *            is too rare to matter: we round to 113 bits before we round to 64. The result differs only if a number
 *            lies almost exactly in the middle between two that have 64 bits. The program never calls setlocale(3), so
 *            the decimal point is always a point. */
#ifndef RESP_NUMBER_H
#define RESP_NUMBER_H

#include "resp/text.h"

#define NUMBER_FLOAT_MAX  (5 * 1024) /* characters of a float, as in Redis. The longest number_float fits */
#define NUMBER_DOUBLE_MAX 32         /* characters of a double, with a final zero */

/* A float in the format binary128 of IEEE 754. */
#ifdef __x86_64__
typedef __float128 number_float;
#else
typedef long double number_float;
static_assert(__LDBL_MANT_DIG__ == 113, "long double is binary128, as on arm64");
#endif

/* The largest finite number with 64 bits of precision. */
#define NUMBER_FLOAT_LARGEST ((number_float)0x1.fffffffffffffffep16383L)

/* Reads digits, with an optional minus. Returns false if there is anything else (a plus, a space, a leading zero), or
 * if the number does not fit into 64 bits. */
bool number_read(struct text text, int64_t *number);

/* Reads what strtold(3) accepts, such as "1.5e3", "0x1p3" and "inf". Returns false for leading spaces, for NaN, and for
 * numbers that are too large, or so small that they would become 0. */
bool number_read_float(struct text text, number_float *number);

/* Adds two floats. Returns false if the sum is infinite or NaN. */
bool number_add_floats(number_float a, number_float b, number_float *sum);

/* Writes a finite number without an exponent, with at most 17 decimals and no trailing zeros. Returns how many
 * characters it wrote; no zero byte follows them. */
size_t number_write_float(char text[NUMBER_FLOAT_MAX], number_float number);

/* Writes a double as the format %.17g does, which keeps all its bits. A zero byte follows the text. */
struct text number_write_double(char text[NUMBER_DOUBLE_MAX], double number);

/* Writes a double as Redis 7.4 does: a whole number up to 2^62 with all its digits, and any other with the fewest that
 * read back as the same double. The C library rounds exactly, so all processors agree. A zero byte follows the text. */
struct text number_write_shortest(char text[NUMBER_DOUBLE_MAX], double number);

#endif
