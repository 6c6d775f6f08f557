/* Tests of script-errors and of short cursors with real nodes. test/cluster/level_10.py has a function for each.
 * The one for Laravel is not listed here, because make test-laravel runs it. */
#include "cluster/lib/isolated.h"

TestSuite(level_10, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(level_10, __VA_ARGS__)
#include "stubs/cluster/level_10.py"
