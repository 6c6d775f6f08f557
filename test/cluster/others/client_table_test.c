/* Tests that the code in the manual's table of client libraries connects and writes. The program
 * test/cluster/clients/matrix does the work. `make test-clients` runs it with nodes that fail. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/cluster.h"

TestSuite(client_table, NEEDS("client libraries"), .timeout = 300);

static void skip_without(const char *part)
{
    char path[CLUSTER_PATH_MAX];
    const char *folder = getenv("CLIENTS");
    snprintf(path, sizeof path, "%s/%s/installed", folder != NULL ? folder : "", part);
    if (access(path, F_OK) != 0)
        cr_skip_test("skipped: test/cluster/clients/install could not install %s", part);
}

Test(client_table, each_library_writes_in_each_way_of_the_manual)
{
    skip_without("node_modules");
    skip_without("python");
    process_run_steps((const char *const[]){"test/cluster/clients/matrix", "--connect", NULL});
}
