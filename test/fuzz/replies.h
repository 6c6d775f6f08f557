/* replies.h - checks whether bytes are valid replies for clients: RESP2, and the parts of RESP3 that this server
 * uses. */
#ifndef FUZZ_REPLIES_H
#define FUZZ_REPLIES_H

#include <stddef.h>
#include <stdint.h>

/* Returns the number of complete replies. -1: the bytes are no replies, or the last one is not complete. */
long replies_count(const uint8_t *bytes, size_t size);

/* Removes the lines of MONITOR, which answer no request, from the replies. Returns the new size. */
size_t replies_drop_monitored(uint8_t *bytes, size_t size);

#endif
