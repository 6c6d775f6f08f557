/* Tests of the manual's recipes, with the packaged config. The script test/cluster/recipes has a function for each
 * test, which runs the manual's own lines. */
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "cluster/lib/cluster.h"

#define PORT_COUNT 24 /* four for each of six machines */

TestSuite(recipes, NEEDS("root"), .timeout = 300);

static void follow(const char *recipe)
{
    char ports[PORT_COUNT * sizeof "65535 "] = "";
    int holder; /* the ports stay reserved until the test's process ends */
    for (int i = 0; i < PORT_COUNT; i++)
        snprintf(ports + strlen(ports), sizeof ports - strlen(ports), "%d ", port_hold(&holder));
    process_run_steps((const char *const[]){"test/cluster/recipes", recipe, ports, NULL});
}

#define SCRIPTED(Name) TEST_DOES(recipes, Name, follow(#Name))
#include "stubs/cluster/recipes"
