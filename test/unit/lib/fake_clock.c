#include "unit/lib/fake_clock.h"

#include <stddef.h>

static thread_local int64_t *fake_now_us; /* NULL: this thread has the real clock */
static thread_local int64_t fake_step_us;

/* The linker leads all calls of clock_now_us() to the second function, and the first is the original. */
int64_t real_now_us(void) __asm__("__real_clock_now_us");
int64_t wrapped_now_us(void) __asm__("__wrap_clock_now_us");

int64_t wrapped_now_us(void)
{
    if (fake_now_us == NULL)
        return real_now_us();
    int64_t now_us = *fake_now_us;
    *fake_now_us += fake_step_us;
    return now_us;
}

void fake_clock_start(int64_t *now_us, int64_t step_us)
{
    fake_now_us = now_us;
    fake_step_us = step_us;
}

void fake_clock_stop(void)
{
    fake_now_us = NULL;
}
