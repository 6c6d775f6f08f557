/* Tests of the manual's recipes, with the packaged config. The script test/cluster/recipes has a function for each
 * test, which runs the manual's own lines. */
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "cluster/lib/cluster.h"

#define PORT_COUNT 24 /* four for each of six machines */

TestSuite(recipes, .timeout = 300);

static void follow(const char *recipe)
{
    struct process script = {0};
    char ports[PORT_COUNT * sizeof "65535 "] = "";
    int holder; /* the ports stay reserved until the test's process ends */
    for (int i = 0; i < PORT_COUNT; i++)
        snprintf(ports + strlen(ports), sizeof ports - strlen(ports), "%d ", port_hold(&holder));
    process_start(&script, recipe, (const char *const[]){"test/cluster/recipes", recipe, ports, NULL}, NULL);
    while (strcmp(process_expect(&script, "step: "), "step: the end") != 0)
        continue; /* each step has a deadline of its own */
    cr_assert_eq(process_await_end(&script), 0, "%s", script.printed[0].text);
    process_fini(&script);
}

Test(recipes, three_machines_are_watched_and_mended)
{
    follow("three_machines_are_watched_and_mended");
}

Test(recipes, the_service_can_read_its_passwords_and_certificates)
{
    follow("the_service_can_read_its_passwords_and_certificates");
}

Test(recipes, a_backup_undoes_a_mistaken_flushall)
{
    follow("a_backup_undoes_a_mistaken_flushall");
}

Test(recipes, the_survivor_of_three_goes_on)
{
    follow("the_survivor_of_three_goes_on");
}

Test(recipes, root_is_warned_of_files_that_the_service_cannot_use)
{
    follow("root_is_warned_of_files_that_the_service_cannot_use");
}

Test(recipes, the_cluster_moves_to_three_new_machines)
{
    follow("the_cluster_moves_to_three_new_machines");
}

Test(recipes, nodes_get_new_addresses)
{
    follow("nodes_get_new_addresses");
}

Test(recipes, damage_that_needs_an_operator_is_mended)
{
    follow("damage_that_needs_an_operator_is_mended");
}

Test(recipes, a_flush_is_undone_under_load)
{
    follow("a_flush_is_undone_under_load");
}

Test(recipes, data_moves_from_redis)
{
    follow("data_moves_from_redis");
}
