/* sanitizers.h - which sanitizer a test is built with, and what follows for its size and its limits.
 * CHECK_PLAIN_RUNNER is defined with the thread sanitizer (check.h), and CHECK_LEAKS with the address sanitizer. */
#ifndef TEST_SANITIZERS_H
#define TEST_SANITIZERS_H

#if defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define CHECK_PLAIN_RUNNER 1
#endif
#if __has_feature(address_sanitizer)
#define CHECK_LEAKS 1
#endif
#endif
#if defined(__SANITIZE_THREAD__) && !defined(CHECK_PLAIN_RUNNER)
#define CHECK_PLAIN_RUNNER 1
#endif
#if defined(__SANITIZE_ADDRESS__) && !defined(CHECK_LEAKS)
#define CHECK_LEAKS 1
#endif

/* For tests with very many cases of one kind: how many to try, and the distance from one case to the next. With the
 * thread sanitizer, which makes tests up to twenty times slower, only a fifth of them is tried. The limits that detect
 * a hanging test are CHECK_PATIENCE times as long. */
#ifdef CHECK_PLAIN_RUNNER
#define CHECK_MANY(Count) ((Count) / 5)
#define CHECK_STRIDE      5
#define CHECK_PATIENCE    5
#else
#define CHECK_MANY(Count) (Count)
#define CHECK_STRIDE      1
#define CHECK_PATIENCE    1
#endif

#endif
