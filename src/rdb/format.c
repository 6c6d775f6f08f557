#include "rdb/format.h"

#include "base/bytes.h"

#define POLYNOMIAL UINT64_C(0x95ac9329ac4bc9b5) /* Jones's, with its bits reversed */

static uint64_t remainders[8][256]; /* of a byte with 0 to 7 zeros behind it, so that a step takes 8 bytes */

__attribute__((constructor)) static void find_remainders(void)
{
    for (uint64_t byte = 0; byte < 256; byte++) {
        uint64_t rest = byte;
        for (int bit = 1; bit <= 64; bit++) {
            rest = rest >> 1 ^ (rest & 1) * POLYNOMIAL;
            if (bit % 8 == 0)
                remainders[bit / 8 - 1][byte] = rest;
        }
    }
}

uint64_t rdb_checksum(uint64_t checksum, const uint8_t *bytes, size_t size)
{
    size_t at = 0;
    for (; size - at >= 8; at += 8) {
        uint64_t word = checksum ^ bytes_get_u64(bytes + at);
        checksum = remainders[7][word & 0xff] ^ remainders[6][word >> 8 & 0xff] ^ remainders[5][word >> 16 & 0xff] ^
                   remainders[4][word >> 24 & 0xff] ^ remainders[3][word >> 32 & 0xff] ^
                   remainders[2][word >> 40 & 0xff] ^ remainders[1][word >> 48 & 0xff] ^ remainders[0][word >> 56];
    }
    for (; at < size; at++)
        checksum = checksum >> 8 ^ remainders[0][(checksum ^ bytes[at]) & 0xff];
    return checksum;
}
