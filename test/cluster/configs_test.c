/* Tests how nodes and mailraft init --grow read configs. test/cluster/configs.py has a function for each test. */
#include "cluster/lib/isolated.h"

TestSuite(configs, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(configs, __VA_ARGS__)
#include "stubs/cluster/configs.py"
