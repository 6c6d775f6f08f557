/* Tests that the slow log of real nodes names the right cause. */
#include <stdlib.h>
#include <string.h>

#include "cluster/lib/bad_machine.h"
#include "cluster/lib/proxy.h"
#include "cluster/lib/serving.h"

#define SETTINGS STEADY ",\"script_timeout_ms\":200"

/* Gives a command to a follower until its slow log shows at least this time for a part. A busy machine may shift time
 * to another part, so one attempt is not enough. command: a format, which may take the argument. */
static void await_part(struct cluster *cluster, const char *part, uint64_t ms, const char *command,
                       const char *argument)
{
    struct process_wait wait = {.patience_ms = PROCESS_WAIT_MS};
    for (;;) {
        int follower = cluster_settle(cluster) % 3 + 1;
        assert_answer_of(cluster, follower, "OK", "CONFIG SET slowlog-log-slower-than 0");
        serving_ask_node(cluster, follower, command, argument);
        const char *entry = serving_ask_node(cluster, follower, "SLOWLOG GET 1");
        const char *found = strstr(entry, part);
        if (found != NULL && strtoull(found + strlen(part), NULL, 10) >= ms * 1000)
            return;
        cr_assert(!process_is_overdue(&wait), "too little for %s in %s", part, entry);
    }
}

Test(slowlog, shows_where_the_time_went)
{
    struct cluster *cluster = serving_new(3, SETTINGS);
    struct proxy *proxy = proxy_start(cluster, SETTINGS);
    struct bad_machine disks;
    bad_machine_init(&disks, cluster, "armed", "slow");
    const char *environment[6] = {"PRELOAD_SLOW_MS=100"};
    memcpy(environment + 1, disks.environment, sizeof disks.environment);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, environment);

    await_part(cluster, "apply=", 150, "EVAL %s 0", "while true do end");
    await_part(cluster, "apply=", 2, "EVAL %s 0", "for i = 1, 5e6 do end");

    bad_machine_arm(&disks);
    await_part(cluster, "disk=", 90, "INCR %s", "a");
    await_part(cluster, "disk=", 90, "EVAL %s 0", "redis.call('incr', 'a')");
    bad_machine_disarm(&disks);

    proxy_order(proxy, "delay all all 100 100");
    await_part(cluster, "majority=", 150, "INCR %s", "a");
    await_part(cluster, "majority=", 150, "GET %s", "a");
    /* A follower that replies to a write by itself counts the forwarding as "majority". This script writes nothing, so
     * its reply always comes from the leader. */
    await_part(cluster, "queue=", 150, "EVAL %s 0", "return redis.call('get', 'a')");
    cluster_free(cluster);
    proxy_stop(proxy);
}
