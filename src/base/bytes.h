/* bytes.h - numbers as little-endian bytes, and the checksum over bytes. All formats on the wire and on disk use these
 * functions. */
#ifndef BASE_BYTES_H
#define BASE_BYTES_H

#include <endian.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline void bytes_put_u32(uint8_t *at, uint32_t value)
{
    value = htole32(value);
    memcpy(at, &value, sizeof value);
}

static inline void bytes_put_u64(uint8_t *at, uint64_t value)
{
    value = htole64(value);
    memcpy(at, &value, sizeof value);
}

static inline uint32_t bytes_get_u32(const uint8_t *at)
{
    uint32_t value;
    memcpy(&value, at, sizeof value);
    return le32toh(value);
}

static inline uint64_t bytes_get_u64(const uint8_t *at)
{
    uint64_t value;
    memcpy(&value, at, sizeof value);
    return le64toh(value);
}

uint64_t bytes_checksum(const void *bytes, size_t size); /* XXH3-64 */
bool bytes_are_zero(const void *bytes, size_t size);

/* Returns the character whose UTF-8 begins here, or -1 if it is not valid. *length: how many bytes it has. */
int32_t bytes_get_utf8(const uint8_t *at, size_t size, size_t *length);

#endif
