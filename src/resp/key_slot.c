#include "resp/key_slot.h"

#include <string.h>

/* Returns the part of a key that decides its slot: the text in its first braces, unless that is empty. */
static struct text hash_tag_of(struct text key)
{
    const uint8_t *open = key.size > 0 ? memchr(key.bytes, '{', key.size) : NULL;
    const uint8_t *close = open != NULL ? memchr(open, '}', key.size - (size_t)(open - key.bytes)) : NULL;
    return close != NULL && close > open + 1 ? (struct text){open + 1, (size_t)(close - open - 1)} : key;
}

/* Returns the CRC-16/XMODEM of a text. Each step divides a whole byte by the polynomial x^16 + x^12 + x^5 + 1. */
static uint16_t crc16_of(struct text text)
{
    uint16_t crc = 0;
    for (size_t i = 0; i < text.size; i++) {
        unsigned quotient = (unsigned)(crc >> 8) ^ text.bytes[i];
        quotient ^= quotient >> 4;
        crc = (uint16_t)((unsigned)crc << 8 ^ quotient << 12 ^ quotient << 5 ^ quotient);
    }
    return crc;
}

unsigned key_slot(struct text key)
{
    return crc16_of(hash_tag_of(key)) % SLOT_COUNT;
}
