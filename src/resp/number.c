#include "resp/number.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "round_to_64_bits() needs a little-endian processor");

#ifdef __x86_64__
/* Functions of the C library. Its headers declare them for gcc, but not for clang. */
number_float strtof128(const char *restrict text, char **restrict end);
int strfromf128(char *restrict text, size_t size, const char *restrict format, number_float number);
#endif

/* Reads digits as a negative number, because INT64_MIN has no positive counterpart. */
static bool read_digits(const uint8_t *digits, size_t size, int64_t *negative)
{
    if (size == 0 || (digits[0] == '0' && size > 1))
        return false;
    *negative = 0;
    for (size_t i = 0; i < size; i++) {
        if (digits[i] < '0' || digits[i] > '9')
            return false;
        if (ckd_mul(negative, *negative, 10) || ckd_sub(negative, *negative, digits[i] - '0'))
            return false;
    }
    return true;
}

bool number_read(struct text text, int64_t *number)
{
    if (text.size == 0)
        return false;
    bool minus = text.bytes[0] == '-';
    int64_t negative;
    if (!read_digits(text.bytes + minus, text.size - minus, &negative))
        return false;
    if (minus ? negative == 0 : negative == INT64_MIN)
        return false; /* "-0", or 9223372036854775808 */
    *number = minus ? negative : -negative;
    return true;
}

/* Rounds a number from 113 to 64 bits of precision, so the lowest 49 bits become 0. If two results are equally near,
 * the one whose last bit is 0 counts. A carry out of the highest digit goes into the exponent, which lies above it.
 * This is right, because the result is then the next power of two. */
static number_float round_to_64_bits(number_float number)
{
    const uint64_t lost = (UINT64_C(1) << 49) - 1;
    uint64_t halves[2]; /* the lower one first */
    memcpy(halves, &number, sizeof halves);
    halves[1] += ckd_add(&halves[0], halves[0], lost / 2 + (halves[0] >> 49 & 1));
    halves[0] &= ~lost;
    memcpy(&number, halves, sizeof halves);
    return number;
}

static bool is_finite(number_float number)
{
    return number - number == 0; /* otherwise the difference is NaN */
}

bool number_read_float(struct text text, number_float *number)
{
    char copy[NUMBER_FLOAT_MAX]; /* strtof128 needs a zero byte at the end */
    if (text.size == 0 || text.size >= sizeof copy)
        return false;
    memcpy(copy, text.bytes, text.size);
    copy[text.size] = '\0';
    char *end;
    errno = 0;
    number_float exact = strtof128(copy, &end);
    if (isspace((unsigned char)copy[0]) || end != copy + text.size || exact != exact)
        return false; /* exact != exact: NaN */
    *number = round_to_64_bits(exact);
    return (errno != ERANGE && *number == exact) || (is_finite(*number) && *number != 0);
}

bool number_add_floats(number_float a, number_float b, number_float *sum)
{
    *sum = round_to_64_bits(a + b);
    return is_finite(*sum);
}

size_t number_write_float(char text[NUMBER_FLOAT_MAX], number_float number)
{
    assert(is_finite(number));
    int printed = strfromf128(text, NUMBER_FLOAT_MAX, "%.17f", number);
    assert(printed > 0 && printed < NUMBER_FLOAT_MAX);
    size_t size = (size_t)printed;
    while (text[size - 1] == '0')
        size--;
    if (text[size - 1] == '.')
        size--;
    if (size == 2 && memcmp(text, "-0", 2) == 0) {
        text[0] = '0';
        size = 1;
    }
    return size;
}

/* Most scores and most numbers of scripts are whole, and printf(3) writes integers several times as fast. */
struct text number_write_double(char text[NUMBER_DOUBLE_MAX], double number)
{
    bool is_whole = number != 0 && number > -1e17 && number < 1e17 && (double)(int64_t)number == number;
    int size = is_whole ? snprintf(text, NUMBER_DOUBLE_MAX, "%" PRId64, (int64_t)number)
                        : snprintf(text, NUMBER_DOUBLE_MAX, "%.17g", number);
    return (struct text){(const uint8_t *)text, (size_t)size};
}

/* Writes the fewest digits that read back as a finite number above 0, and returns the first digit's power of ten. If a
 * normal number needs at most DBL_DIG digits, then rounding to that many gives them, followed by zeros. */
static int write_digits(char digits[NUMBER_DOUBLE_MAX], double number)
{
    char text[NUMBER_DOUBLE_MAX];
    int count = number < DBL_MIN ? 1 : DBL_DIG;
    for (;; count++) {
        snprintf(text, sizeof text, "%#.*e", count - 1, number);
        if (count == DBL_DECIMAL_DIG || strtod(text, NULL) == number)
            break;
    }
    int exponent = (int)strtol(text + count + strlen(".e"), NULL, 10);
    text[1] = text[0]; /* in place of the point */
    while (text[count] == '0')
        count--;
    *(char *)mempcpy(digits, text + 1, (size_t)count) = '\0';
    return exponent;
}

/* Redis writes an exponent if the number would otherwise end in more than seven zeros, or if it has more than six
 * decimals while the exponent is at least 4 or at most -4. */
struct text number_write_shortest(char text[NUMBER_DOUBLE_MAX], double number)
{
    if (number == 0 || !isfinite(number))
        return number_write_double(text, isnan(number) ? NAN : number);
    if (fabs(number) <= 0x1p62 && (double)(int64_t)number == number)
        return (struct text){(const uint8_t *)text, (size_t)sprintf(text, "%" PRId64, (int64_t)number)};
    char digits[NUMBER_DOUBLE_MAX], *end = stpcpy(text, number < 0 ? "-" : "");
    int exponent = write_digits(digits, fabs(number)), count = (int)strlen(digits), decimals = count - 1 - exponent;
    if (decimals < -7 || (decimals > 6 && abs(exponent) >= 4)) {
        end += sprintf(end, "%c%s%.16se%+d", digits[0], count > 1 ? "." : "", digits + 1, exponent);
    } else { /* one character for each power of ten */
        for (int power = exponent > 0 ? exponent : 0; power >= 0 || power >= -decimals; power--) {
            if (power == -1)
                *end++ = '.';
            *end++ = power <= exponent && power >= -decimals ? digits[exponent - power] : (char)'0';
        }
        *end = '\0';
    }
    return (struct text){(const uint8_t *)text, (size_t)(end - text)};
}
