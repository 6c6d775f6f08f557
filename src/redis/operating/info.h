/* info.h - what the inquiry has to know of INFO before it runs.
 *
 * Threads:   any. */
#ifndef REDIS_INFO_H
#define REDIS_INFO_H

#include "resp/text.h"

bool info_is_open(const struct text *words, size_t count); /* it asks only for sections that strangers may see */

#endif
