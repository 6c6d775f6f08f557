/* The report of a crash, and the way out of one that every node repeats. test/cluster/crashes.py has the tests. */
#include "cluster/lib/isolated.h"

TestSuite(crashes, .timeout = 300);

#if defined(CHECK_LEAKS) || defined(CHECK_PLAIN_RUNNER)
#define ONLY_SANITIZED(...) ISOLATED_TEST(crashes, __VA_ARGS__)
#define SCRIPTED(...)
#else
#define ONLY_SANITIZED(...)
#define SCRIPTED(...) ISOLATED_TEST(crashes, __VA_ARGS__)
#endif
#include "stubs/cluster/crashes.py"
