/* footprint.h - how much memory this process has, as the kernel reports it (proc(5), statm). Reading it allocates
 * nothing, so it does not change the result. */
#ifndef BASE_FOOTPRINT_H
#define BASE_FOOTPRINT_H

#include <stdint.h>

/* Both return 0 if that is not known. */
uint64_t footprint_resident_bytes(void);
uint64_t footprint_mapped_bytes(void); /* of the writable memory, whether it is resident or not */

#endif
