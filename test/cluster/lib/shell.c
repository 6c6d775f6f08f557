#include "cluster/lib/shell.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"

#define SCRIPT_WAIT_MS 90000 /* beside the usual deadline, because a script runs many programs */

void cluster_shell(const struct cluster *cluster, const char *script, const char *format, ...)
{
    char *call;
    va_list values;
    va_start(values, format);
    cr_assert_geq(vasprintf(&call, format, values), 0);
    va_end(values);
    struct mailraft_buffer ports = {.bytes = NULL}, pids = {.bytes = NULL};
    for (const struct cluster_node *node = cluster->nodes; node < cluster->nodes + cluster->count; node++) {
        buffer_print(&ports, "%d ", node->client_port);
        buffer_print(&pids, node->process.pid != 0 ? "%d " : "none ", node->process.pid);
    }
    mailraft_buffer_put(&ports, "", 1);
    mailraft_buffer_put(&pids, "", 1);
    struct process bash = {0};
    process_start(&bash, "bash",
                  (const char *[]){"bash", "test/cluster/lib/shell.sh", cluster->folder, script,
                                   (const char *)ports.bytes, (const char *)pids.bytes, call, NULL},
                  NULL);
    for (struct process_wait wait = {.patience_ms = SCRIPT_WAIT_MS};
         bash.outputs[1] >= 0 && !process_is_overdue(&wait);)
        process_read((struct process *[]){&bash}, 1, 100);
    int status = process_await_end(&bash);
    cr_assert_eq(status, 0, "%s", bash.printed[1].text);
    process_fini(&bash);
    buffer_fini(&ports);
    buffer_fini(&pids);
    free(call);
}
