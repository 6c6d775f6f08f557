#include "data/fingerprint.h"

#include <endian.h>

#include "base/bytes.h"

uint64_t fingerprint_of_key(struct text name, uint64_t value_fingerprint, uint64_t version, int64_t expiry_ms, bool raw)
{
    uint64_t numbers[] = {htole64(bytes_checksum(name.bytes, name.size)), htole64(value_fingerprint), htole64(version),
                          htole64((uint64_t)expiry_ms), htole64((uint64_t)raw)};
    return bytes_checksum(numbers, sizeof numbers);
}

uint64_t fingerprint_of_value(struct text value)
{
    return bytes_checksum(value.bytes, value.size);
}

uint64_t fingerprint_of_piece(struct text piece, size_t position)
{
    uint64_t numbers[] = {htole64(bytes_checksum(piece.bytes, piece.size)), htole64(position)};
    return bytes_checksum(numbers, sizeof numbers);
}

uint64_t fingerprint_of_collection(enum value_type type, uint64_t items, uint64_t side)
{
    uint64_t numbers[] = {htole64(type), htole64(items), htole64(side)};
    return bytes_checksum(numbers, sizeof numbers);
}

uint64_t fingerprint_of_removal(const struct removal *removal)
{
    uint64_t numbers[] = {htole64(removal->hash), htole64(removal->version), htole64(removal->index)};
    return bytes_checksum(numbers, sizeof numbers);
}

uint64_t fingerprint_of_versions(const struct versions *versions)
{
    uint64_t sum = versions->newest + 3 * versions->forgotten;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        sum += (2 * i + 5) * versions->cleared[i];
    return sum;
}

uint64_t fingerprint_of_secret(const uint8_t secret[KEYSPACE_SECRET_BYTES])
{
    return bytes_checksum(secret, KEYSPACE_SECRET_BYTES);
}
