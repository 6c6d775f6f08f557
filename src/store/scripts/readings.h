/* readings.h - the keys that a request has read, and where it ran among the effects of its trial. The node of a client
 * with a cache needs both (redis/waiting/tracking.h), and only the leader knows them.
 *
 * Format:    the leader puts a *note* before the answer to a request with STORE_TRACKED. Numbers are little-endian.
 *
 *                 0  u8   '?', which begins no answer
 *                 1  u64  the last entry that the trial has seen
 *                 9  u32  how many effects the trial had before the request ...
 *                13  u32  ... and after it
 *                17  u8   1: the list is not complete, because it would exceed READINGS_BYTES_MAX
 *                18  u32  the size of the list
 *                22       the list. Each reading has its step (u32, news.h), the size of a key's name (u32), and that
 *                         name. Step 0: the trial had no effect yet. */
#ifndef STORE_READINGS_H
#define STORE_READINGS_H

#include "mailraft/buffer.h"
#include "resp/text.h"

#define READINGS_BYTES_MAX (64 * 1024) /* of a list in a note, which may be logged with the answer */

struct readings_note {
    uint64_t seen_index;
    uint32_t first_step, last_step;
    bool is_cut;
    struct text list;
};

void readings_add(struct mailraft_buffer *list, uint32_t step, struct text name);
bool readings_take(struct text *list, uint32_t *step, struct text *name); /* false: no whole one is left */

void readings_put_note(const struct readings_note *note, struct mailraft_buffer *answer); /* before its bytes */
bool readings_take_note(struct text *answer, struct readings_note *note); /* false: the answer begins with none */

#endif
