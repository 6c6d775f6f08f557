/* budgets.h - reads and writes the value of cache-databases, such as "1=512mb 2=64mb:volatile-lru".
 *
 * Each database has a *budget*, which is 0 if the database is no cache. Its upper byte is 1 plus its policy
 * (maxmemory.h), or 0 if it names none. The other bytes are its size. */
#ifndef STORE_BUDGETS_H
#define STORE_BUDGETS_H

#include "data/keyspace.h"

#define BUDGET_BYTES_MAX (INT64_C(1) << 40)
#define BUDGETS_TEXT_MAX (DATABASE_COUNT * sizeof "15=1099511627776:volatile-random") /* with the final zero */
#define BUDGET_SIZE_BITS 56

static inline uint64_t budget_bytes(uint64_t budget)
{
    return budget & ((UINT64_C(1) << BUDGET_SIZE_BITS) - 1);
}

/* Reads a value, whose parts are separated by spaces or commas. Returns NULL, or a constant that says what is wrong. */
const char *budgets_read(struct text value, uint64_t budgets[DATABASE_COUNT]);

const char *budgets_text(const uint64_t budgets[DATABASE_COUNT], char text[BUDGETS_TEXT_MAX]); /* returns text */
uint64_t budgets_sum(const uint64_t budgets[DATABASE_COUNT]);
bool budgets_have_policies(const uint64_t budgets[DATABASE_COUNT]);
uint64_t budgets_checksum(const uint64_t budgets[DATABASE_COUNT]); /* 0 if there is no cache */

/* Returns how much of a limit all budgets together may take. */
static inline uint64_t budgets_sum_max(uint64_t limit)
{
    return limit - limit / 4;
}

#endif
