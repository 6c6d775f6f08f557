/* fake_clock.h - replaces clock_now_us() in the calling thread. */
#ifndef TEST_FAKE_CLOCK_H
#define TEST_FAKE_CLOCK_H

#include <stdint.h>

/* Each reading returns *now_us, and then adds step_us to it. The variable must last until fake_clock_stop(). */
void fake_clock_start(int64_t *now_us, int64_t step_us);
void fake_clock_stop(void);

#endif
