/* Tests what `mailraft status` says when clients keep writes from working. test/cluster/strains.py has the steps. */
#include "cluster/lib/isolated.h"

TestSuite(strains, .timeout = 120);

#define SCRIPTED(...) ISOLATED_TEST(strains, __VA_ARGS__)
#include "stubs/cluster/strains.py"
