/* Tests of nodes under the seccomp filters of systemd's units. test/cluster/confined.py and confined.sh have the
 * steps. */
#include <unistd.h>

#include "cluster/lib/isolated.h"
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"

TestSuite(confined, NEEDS("namespaces and systemd-analyze"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(confined, __VA_ARGS__)
#include "stubs/cluster/confined.py"

Test(confined, a_dump_keeps_its_owner_only_if_the_filter_allows_it)
{
    if (geteuid() != 0)
        cr_skip_test("skipped: this needs root");
    struct cluster *cluster = serving_new(1, NULL); /* only for its folder and its port */
    cluster_shell(cluster, "test/cluster/others/confined.sh", "a_dump_keeps_its_owner_only_if_the_filter_allows_it");
    cluster_free(cluster);
}
