/* isolated.h - runs a test of a Python script with a network and processes of its own. So the test may use any port,
 * and all that it has started ends with it. */
#ifndef CLUSTER_ISOLATED_H
#define CLUSTER_ISOLATED_H

/* Fails unless the script ends with status 0. Skips the test if the machine allows no such namespaces. */
void isolated_run(const char *path, const char *test);

/* Does so only if these commands of sh work in such namespaces. what: the tools, for the reason of a skip. */
void isolated_run_with(const char *path, const char *test, const char *commands, const char *what);

#endif
