/* Tests of the audit lines, the JSON log, the error metrics and mailraft keys. observing.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(observing, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(observing, __VA_ARGS__)
#include "stubs/cluster/observing.py"
