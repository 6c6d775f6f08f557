#include "cluster/lib/shell.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"

#define SCRIPT_WAIT_MS 90000 /* beside the usual deadline, because a script runs many programs */

static const char FRAME[] =
    "exec >&2; manual=$PWD/conf/manual; eval \"$2\"\n"
    "PATH=$(dirname \"$(realpath \"$MAILRAFTD\")\"):$PATH; cd \"$1\"\n"
    "fails() { local s=0; \"${@:3}\" 2>said || s=$?; cat said >&2; test $s = $1; grep -q -- \"$2\" said; }\n"
    "soon() { local -; set +x; until \"$@\"; do sleep 0.05; done; }\n"
    "trap 'kill -9 $(jobs -p) 2>/dev/null || :' EXIT; set -exo pipefail; eval \"$0\"";

void cluster_shell(const struct cluster *cluster, const char *format, ...)
{
    char *script;
    va_list values;
    va_start(values, format);
    cr_assert_geq(vasprintf(&script, format, values), 0);
    va_end(values);
    struct mailraft_buffer nodes = {.bytes = NULL};
    for (const struct cluster_node *node = cluster->nodes; node < cluster->nodes + cluster->count; node++) {
        buffer_print(&nodes, "port[%d]=%d; ", node->id, node->client_port);
        if (node->process.pid != 0)
            buffer_print(&nodes, "pid[%d]=%d; ", node->id, node->process.pid);
    }
    mailraft_buffer_put(&nodes, "", 1);
    struct process bash = {0};
    process_start(&bash, "bash",
                  (const char *[]){"bash", "-c", FRAME, script, cluster->folder, (const char *)nodes.bytes, NULL},
                  NULL);
    for (int64_t end_ms = process_now_ms() + SCRIPT_WAIT_MS; bash.outputs[1] >= 0 && process_now_ms() < end_ms;)
        process_read((struct process *[]){&bash}, 1, 100);
    int status = process_await_end(&bash);
    cr_assert_eq(status, 0, "%s", bash.printed[1].text);
    process_fini(&bash);
    buffer_fini(&nodes);
    free(script);
}
