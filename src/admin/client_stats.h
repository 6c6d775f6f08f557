/* client_stats.h - the figures about clients and their commands that a service publishes for operators. The figures of
 * the node itself are on its board (base/board.h).
 *
 * Threads:   the clients' thread writes. Any thread may read. Nobody ever waits. */
#ifndef ADMIN_CLIENT_STATS_H
#define ADMIN_CLIENT_STATS_H

#include "base/board.h"

#define STATS_COMMANDS_MAX 512

struct client_stats { /* all zeros at first */
    _Atomic uint64_t clients, connections, failed_logins;
    struct command_times {
        const char *_Atomic name; /* a constant; NULL: the command was never used */
        struct histogram times;
    } commands[STATS_COMMANDS_MAX];
};

#endif
