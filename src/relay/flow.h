/* flow.h - bytes on their way in one direction of a connection. Each has a due time, at which it arrives. The end of
 * the direction may follow them.
 *
 * Order:     nothing overtakes. What is put later is due no earlier than what was put before it.
 * Ends:      FLOW_FINISHED stands for a FIN, which arrives after all bytes. FLOW_BROKEN stands for an RST. It arrives
 *            at its due time, and bytes that have not left by then are lost.
 * Ownership: bytes are copied when they are put. */
#ifndef RELAY_FLOW_H
#define RELAY_FLOW_H

#include <stddef.h>
#include <stdint.h>

#define FLOW_BYTES_MAX (1024 * 1024) /* a flow that holds this much is full. The caller should put no more into it */

enum flow_end { FLOW_OPEN, FLOW_FINISHED, FLOW_BROKEN };

struct flow_chunk;

struct flow { /* zeros: empty and open */
    struct flow_chunk *first, *last;
    size_t held_bytes;  /* memory that the chunks occupy */
    int64_t due_us;     /* of what was put last */
    enum flow_end end;  /* FLOW_OPEN: no end was put yet */
    int64_t end_due_us; /* of the end, if there is one */
};

void flow_fini(struct flow *flow); /* frees the bytes. The flow is empty and open then, and may be used again */

void flow_put(struct flow *flow, const void *bytes, size_t size, int64_t due_us); /* not after an end */
void flow_put_end(struct flow *flow, enum flow_end end, int64_t due_us);          /* FLOW_BROKEN is final */

/* Sets *bytes to the oldest bytes, if they are due, and returns how many there are in one piece; 0: none. */
size_t flow_due(const struct flow *flow, int64_t now_us, const uint8_t **bytes);
void flow_take(struct flow *flow, size_t size); /* removes as many of those as have been sent */

/* Returns the end if it has arrived: it is due, and no bytes are left that come before it. Otherwise FLOW_OPEN. */
enum flow_end flow_ended(const struct flow *flow, int64_t now_us);

bool flow_is_empty(const struct flow *flow); /* holds no bytes; there may be an end */
bool flow_is_full(const struct flow *flow);

/* Returns when the next bytes or the end are due, perhaps in the past; CLOCK_NEVER: there is nothing. blocked: the
 * receiver takes no bytes, so only an RST counts. */
int64_t flow_next_us(const struct flow *flow, bool blocked);

#endif
