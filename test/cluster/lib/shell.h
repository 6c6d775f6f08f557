/* shell.h - calls a function of a script of bash in a cluster's folder. shell.sh says what the function can use. */
#ifndef CLUSTER_SHELL_H
#define CLUSTER_SHELL_H

#include "cluster/lib/cluster.h"

/* The format yields the function's name and its arguments, which hold no spaces. If one of its commands fails, so does
 * the test, with the script's trace. */
void cluster_shell(const struct cluster *cluster, const char *script, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Defines a test that starts a cluster, and calls the function with the test's name in the script SCRIPT. A mark may
 * follow Start. */
#define SHELL_TEST(...) SHELL_TEST_WITH(__VA_ARGS__, .disabled = false)
#define SHELL_TEST_WITH(Suite, Name, Start, ...)                                                                       \
    Test(Suite, Name, __VA_ARGS__)                                                                                     \
    {                                                                                                                  \
        struct cluster *cluster = Start;                                                                               \
        cluster_shell(cluster, SCRIPT, #Name);                                                                         \
        cluster_free(cluster);                                                                                         \
    }

#endif
