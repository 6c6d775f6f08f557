/* ticker.h - interrupts a thread while it is busy inside Lua's library, where no hook may come for minutes.
 *
 * A timer sends SIGVTALRM to the thread after every few milliseconds of its processor time. The handler calls `tick`,
 * and says whether the interrupted instruction belongs to Lua's own library. That code holds no lock, has no global
 * state, and is never called back by libc. So there, `tick` may do all that Lua's allocator may do, and may leave by
 * longjmp(). Elsewhere, it may only do what is safe in any signal handler.
 *
 * Threads: each thread has its own ticker.
 * Limits:  Lua's code is recognized only on x86-64 and AArch64. Ticks come only if the kernel grants a timer. None come
 *          with the thread sanitizer or in the simulator. */
#ifndef LUA_TICKER_H
#define LUA_TICKER_H

/* Returns whether ticks will come. Does nothing if the ticker runs. */
bool ticker_start(void (*tick)(void *context, bool in_lua), void *context);

void ticker_stop(void); /* does nothing unless the ticker runs */

#endif
