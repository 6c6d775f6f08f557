/* transcript.h - writes down which requests the reader of resp/resp.h finds in a stream of bytes, so that tests can
 * compare texts. */
#ifndef TEST_TRANSCRIPT_H
#define TEST_TRANSCRIPT_H

#include <stddef.h>
#include <stdint.h>

/* Returns one line for each request, such as "[SET][a][\x00]", or "nothing" for an empty one. The last line is "error:
 * " with the message, or the number of bytes that are left of an unfinished request. The caller frees the text.
 *
 * piece_max: the stream comes in random pieces of 1 to piece_max bytes, which the seed decides. Each time, the reader
 * gets the unused bytes in memory of exactly their size, so that a sanitizer notices if it reads too far. 0: the whole
 * stream comes at once. */
char *transcript_of(const void *stream, size_t size, size_t request_bytes_max, size_t piece_max, uint64_t seed);

#endif
