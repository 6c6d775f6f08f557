/* Tests of databases with a budget. test/cluster/budgets.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(budgets, .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(budgets, __VA_ARGS__)
#include "stubs/cluster/budgets.py"
