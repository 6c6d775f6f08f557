/* client_limits.h - the setting maxclients-by-user, such as "shop=200 *=1000". It says how many connections each user
 * may have on one node. The name * stands for each other user, except the default one.
 *
 * Threads:   the machine's thread publishes the saved value. Any thread may look a user up. */
#ifndef STORE_CLIENT_LIMITS_H
#define STORE_CLIENT_LIMITS_H

#include "base/thread.h"
#include "store/settings.h"

#define CLIENT_LIMITS_SETTING "maxclients-by-user"

struct client_limits {
    struct mutex mutex; /* guards `value` */
    char value[SETTING_BYTES_MAX + 1];
};

/* Returns NULL if a value is valid, or else a constant that says what is wrong. */
const char *client_limits_check(struct text value);

void client_limits_publish(struct client_limits *limits, const struct databases *databases);
uint64_t client_limits_of(struct client_limits *limits, const char *user); /* UINT64_MAX: it has no limit */

#endif
