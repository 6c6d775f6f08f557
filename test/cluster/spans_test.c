/* Tests of mailraft undo for a span of time. spans.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(spans, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(spans, __VA_ARGS__)
#include "stubs/cluster/spans.py"
