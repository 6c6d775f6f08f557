#include "cluster/lib/tool_run.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define LINE_BYTES 1024

/* Runs the line $2 in the folder $1. */
static const char SCRIPT[] = "PATH=$(realpath \"${MAILRAFT_TOOL%/*}\"):$PATH; "
                             "unset REDISCLI_AUTH MAILRAFT_URL MAILRAFT_PASSWORD MAILRAFT_PASSWORD_FILE; "
                             "cd \"$1\"; exec 2>&1; eval \"$2\"";

static void start(struct cluster *cluster, struct process *process, const char *line)
{
    process_start(process, "mailraft", (const char *[]){"bash", "-c", SCRIPT, "bash", cluster->folder, line, NULL},
                  NULL);
}

void tool_start(struct cluster *cluster, struct process *process, const char *format, ...)
{
    char line[LINE_BYTES] = "exec ";
    va_list values;
    va_start(values, format);
    vsnprintf(line + strlen(line), sizeof line - strlen(line), format, values);
    va_end(values);
    start(cluster, process, line);
}

static const char *run(struct cluster *cluster, int64_t patience_ms, int status, const char *text, const char *line)
{
    static char output[16384];
    for (struct process_wait wait = {.patience_ms = patience_ms};;) {
        struct process process = {0};
        start(cluster, &process, line);
        int ended = process_await_end(&process);
        snprintf(output, sizeof output, "%s", process.printed[0].text != NULL ? process.printed[0].text : "");
        process_fini(&process);
        if (ended == status && strstr(output, text) != NULL)
            return output;
        cr_assert(!process_is_overdue(&wait), "`%s` should end with %d and print \"%s\", but got %d:\n%s", line, status,
                  text, ended, output);
        usleep(200000);
    }
}

const char *tool_expect(struct cluster *cluster, int status, const char *text, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list values;
    va_start(values, format);
    vsnprintf(line, sizeof line, format, values);
    va_end(values);
    return run(cluster, 0, status, text, line);
}

const char *tool_await(struct cluster *cluster, int status, const char *text, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list values;
    va_start(values, format);
    vsnprintf(line, sizeof line, format, values);
    va_end(values);
    return run(cluster, cluster->wait_ms, status, text, line);
}
