/* memo.h - remembers the results of expensive functions of the data, by a 64-bit hash of their whole input.
 *
 * A result depends only on what was hashed, so nothing is ever invalidated, and a rollback or a second store in the
 * process does no harm. A later result may take the place of an earlier one.
 *
 * Threads:   any. A slot holds the hash XOR the result, so a reader never accepts halves of two different writes
 *            (Hyatt and Mann, "A lockless transposition table implementation for parallel search", 2002). */
#ifndef BASE_MEMO_H
#define BASE_MEMO_H

#include <stdatomic.h>
#include <stdint.h>

#define MEMO_SLOTS 1024

struct memo { /* all zeros: empty */
    struct memo_slot {
        _Atomic uint64_t check, result;
    } slots[MEMO_SLOTS];
};

static inline bool memo_get(struct memo *memo, uint64_t hash, uint64_t *result)
{
    struct memo_slot *slot = &memo->slots[hash % MEMO_SLOTS];
    *result = slot->result;
    return hash != 0 && (slot->check ^ *result) == hash;
}

static inline void memo_put(struct memo *memo, uint64_t hash, uint64_t result)
{
    struct memo_slot *slot = &memo->slots[hash % MEMO_SLOTS];
    slot->check = hash ^ result;
    slot->result = result;
}

#endif
