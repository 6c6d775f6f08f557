/* A test of a connection that mixes its requests. */
#include "check.h"
#include "cluster/lib/isolated.h"

Test(mixing, endless_scripts_of_others_cost_no_read_and_no_transaction, .timeout = 300)
{
    isolated_run("test/cluster/mixing.py", "endless_scripts_of_others_cost_no_read_and_no_transaction");
}
