#include "base/bytes.h"

#include <string.h>
#include <xxhash.h>

/* This header makes XXH3_64bits() use the widest vectors that the processor has. The result is the same. Only the
 * shared library has those functions. */
#if defined(__x86_64__) && !defined(MAILRAFT_STATIC) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h>
#endif

uint64_t bytes_checksum(const void *bytes, size_t size)
{
    return XXH3_64bits(bytes, size);
}

bool bytes_are_zero(const void *bytes, size_t size)
{
    const uint8_t *first = bytes;
    return size == 0 || (*first == 0 && memcmp(first, first + 1, size - 1) == 0);
}

int32_t bytes_get_utf8(const uint8_t *at, size_t size, size_t *length)
{
    static const int32_t SMALLEST[] = {0, 0, 0x80, 0x800, 0x10000}; /* by length: what is below has a shorter form */
    int first = size > 0 ? at[0] : -1;
    *length = first < 0x80 ? 1 : first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    if (*length == 1)
        return first;
    if (first < 0xc0 || first > 0xf7 || *length > size)
        return -1;
    int32_t character = first & (0x7f >> *length);
    for (size_t i = 1; i < *length; i++) {
        if ((at[i] & 0xc0) != 0x80)
            return -1;
        character = (character << 6) | (at[i] & 0x3f);
    }
    bool surrogate = character >= 0xd800 && character <= 0xdfff;
    return character < SMALLEST[*length] || character > 0x10ffff || surrogate ? -1 : character;
}
