#include "data/dues.h"

#include <Judy.h>
#include <assert.h>

#include "base/memory.h"

_Static_assert(sizeof(Word_t) == 8, "a hash is an index of a Judy array");

/* Turn a time into an index, and back. Indexes are unsigned, so the sign bit is flipped to sort times before 1970
 * first. */
static Word_t time_to_index(int64_t time_ms)
{
    return (Word_t)time_ms ^ (Word_t)1 << 63;
}

static int64_t index_to_time(Word_t index)
{
    return (int64_t)(index ^ (Word_t)1 << 63);
}

/* Memory cannot run out in a Judy array: see JudyMalloc() below. */
void dues_add(void **dues, int64_t time_ms, uint64_t hash)
{
    void **hashes = JudyLIns(dues, time_to_index(time_ms), PJE0);
    assert(hashes != NULL && hashes != PPJERR);
    Judy1Set(hashes, hash, PJE0);
}

void dues_remove(void **dues, int64_t time_ms, uint64_t hash)
{
    Word_t time = time_to_index(time_ms);
    void **hashes = JudyLGet(*dues, time, PJE0);
    assert(hashes != NULL);
    Judy1Unset(hashes, hash, PJE0);
    if (*hashes == NULL)
        JudyLDel(dues, time, PJE0);
}

bool dues_first(void *dues, int64_t *time_ms, uint64_t *hash)
{
    Word_t time = 0, first = 0;
    void **hashes = JudyLFirst(dues, &time, PJE0);
    if (hashes == NULL)
        return false;
    Judy1First(*hashes, &first, PJE0);
    *time_ms = index_to_time(time);
    *hash = first;
    return true;
}

/* ---- Memory ----
 *
 * libJudy calls the four functions below for memory. It has its own, but a program that links with it may replace them.
 * Ours use base/memory.h, for two reasons: if memory runs out, the process ends there, and Judy arrays never see a
 * failure. And the simulator can free the memory of a node that it has killed.
 *
 * This needs the static library. A shared one that was linked with -Bsymbolic-functions, which is Ubuntu's default,
 * always calls its own functions. Without memory, Judy1Set() would then lose a key's expiry in silence. */

/* Returns the address of that many words, which are not zeroed. */
Word_t JudyMalloc(Word_t words)
{
    return (Word_t)memory_resize(NULL, words * sizeof(Word_t));
}

void JudyFree(Pvoid_t memory, Word_t words)
{
    (void)words;
    memory_free(memory);
}

/* The "virtual" pair is for memory that may be slow to reach. It makes no difference here. */
Word_t JudyMallocVirtual(Word_t words)
{
    return JudyMalloc(words);
}

void JudyFreeVirtual(Pvoid_t memory, Word_t words)
{
    JudyFree(memory, words);
}
