/* tool.h - runs programs of the system, such as ip, iptables-restore, tc and cp, and waits for their end. */
#ifndef CHAOS_TOOL_H
#define CHAOS_TOOL_H

/* network: the namespace to run in; -1: our own. input: for its standard input; may be NULL. arguments: ends with NULL.
 * Returns false if the exit status is not 0. The program has printed the reason on stderr. */
bool tool_run(int network, const char *input, const char *const *arguments);

#define TOOL(Network, Input, ...) tool_run(Network, Input, (const char *const[]){__VA_ARGS__, NULL})

#endif
