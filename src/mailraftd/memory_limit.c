#include "mailraftd/memory_limit.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

static void lower_bytes(struct memory_limit *limit, uint64_t bytes, const char *source)
{
    if (bytes >= limit->bytes)
        return;
    limit->bytes = bytes;
    limit->counts_addresses = strncmp(source, "ulimit", strlen("ulimit")) == 0;
    snprintf(limit->source, sizeof limit->source, "%s", source);
}

static void lower(struct memory_limit *limit, uint64_t bytes, const char *source)
{
    limit->visible_bytes = MIN(limit->visible_bytes, bytes);
    lower_bytes(limit, bytes, source);
}

static void read_process_limits(struct memory_limit *limit)
{
    struct rlimit process; /* RLIM_INFINITY is larger than any memory */
    if (getrlimit(RLIMIT_AS, &process) == 0)
        lower(limit, process.rlim_cur, "ulimit -v");
    if (getrlimit(RLIMIT_DATA, &process) == 0)
        lower(limit, process.rlim_cur, "ulimit -d");
}

/* ---- Control groups ---- */

static FILE *open_source(const char *path, struct memory_limit *limit)
{
    FILE *file = fopen(path, "re");
    limit->is_incomplete |= file == NULL && (errno == EMFILE || errno == ENFILE || errno == ENOMEM);
    return file;
}

/* Reads one limit of a group. A file that is missing, or that says "max", sets none. Version 1 writes a number that is
 * larger than any memory instead. */
static void read_group_limit(const char *group, const char *name, struct memory_limit *limit)
{
    char path[PATH_MAX];
    unsigned long long bytes;
    if (snprintf(path, sizeof path, "%s/%s", group, name) >= (int)sizeof path)
        return;
    FILE *file = open_source(path, limit);
    if (file == NULL)
        return;
    if (fscanf(file, "%llu", &bytes) == 1)
        lower(limit, bytes, path);
    fclose(file);
}

/* Returns the number in the line that begins with a name, or 0. Closes the file, which may be NULL. */
static uint64_t take_figure(FILE *file, const char *name)
{
    char line[100];
    uint64_t figure = 0;
    if (file == NULL)
        return 0;
    while (figure == 0 && fgets(line, sizeof line, file) != NULL)
        if (strncmp(line, name, strlen(name)) == 0)
            figure = strtoull(line + strlen(name), NULL, 10);
    fclose(file);
    return figure;
}

/* Reads the smallest limit of the groups above the highest visible one, in version 1. */
static void read_hidden_limit(const char *mount, struct memory_limit *limit)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/memory.stat", mount) >= (int)sizeof path)
        return;
    uint64_t bytes = take_figure(open_source(path, limit), "hierarchical_memory_limit ");
    if (bytes != 0)
        lower_bytes(limit, bytes, path);
}

/* Reads the limits of a group and of all groups above it. A container may see its own group as the highest one,
 * although `path` is the one that the group has outside. Then the folders of that path do not exist, and only the
 * highest group counts. */
static void read_groups(const char *mount, const char *path, struct memory_limit *limit)
{
    char group[PATH_MAX];
    if (snprintf(group, sizeof group, "%s%s", mount, strcmp(path, "/") != 0 ? path : "") >= (int)sizeof group)
        return;
    for (char *end = group; end != NULL; end = strrchr(group + strlen(mount), '/')) {
        if (end > group)
            *end = '\0';
        read_group_limit(group, "memory.max", limit);
        read_group_limit(group, "memory.high", limit); /* above this, the kernel slows the process down */
        read_group_limit(group, "memory.limit_in_bytes", limit);
    }
}

/* Reads a line of /proc/self/cgroup: a number, the names of controllers, and the path of the process's group. Version 2
 * has one line without names. */
static void read_line(const char *root, char *line, struct memory_limit *limit)
{
    char mount[PATH_MAX];
    char *names = strchr(line, ':'), *path = names != NULL ? strchr(names + 1, ':') : NULL;
    if (path == NULL)
        return;
    *path++ = '\0';
    path[strcspn(path, "\n")] = '\0';
    bool has_memory = strstr(names, "memory") != NULL;
    if ((has_memory || names[1] == '\0') &&
        snprintf(mount, sizeof mount, "%s/sys/fs/cgroup%s", root, has_memory ? "/memory" : "") < (int)sizeof mount)
        read_groups(mount, path, limit);
    if (has_memory)
        read_hidden_limit(mount, limit);
}

static void read_all_groups(const char *root, struct memory_limit *limit)
{
    char path[PATH_MAX], *line = NULL;
    size_t room = 0;
    snprintf(path, sizeof path, "%s/proc/self/cgroup", root);
    FILE *file = open_source(path, limit);
    if (file == NULL)
        return;
    while (getline(&line, &room, file) >= 0)
        read_line(root, line, limit);
    free(line);
    fclose(file);
}

void memory_limit_find(const char *root, struct memory_limit *limit)
{
    limit->bytes = limit->visible_bytes = UINT64_MAX;
    limit->is_incomplete = false;
    lower(limit, (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE), "the machine");
    read_process_limits(limit);
    read_all_groups(root, limit);
}

/* ---- What is in use ---- */

/* Returns a figure of the group that sets the limit, or 0. */
static uint64_t group_figure(const struct memory_limit *limit, const char *name)
{
    char path[PATH_MAX];
    const char *end = strrchr(limit->source, '/');
    if (end == NULL)
        return 0;
    snprintf(path, sizeof path, "%.*s/memory.stat", (int)(end - limit->source), limit->source);
    return take_figure(fopen(path, "re"), name);
}

uint64_t memory_limit_socket_bytes(const struct memory_limit *limit)
{
    return group_figure(limit, "sock ");
}

static FILE *open_of_process(int pid, const char *name)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/%s", pid, name);
    return fopen(path, "re");
}

static bool shares_our_groups(int pid)
{
    char groups[2][PATH_MAX] = {"", ""};
    for (int i = 0; i < 2; i++) {
        FILE *file = open_of_process(i == 0 ? getpid() : pid, "cgroup");
        if (file == NULL)
            return false;
        groups[i][fread(groups[i], 1, PATH_MAX - 1, file)] = '\0';
        fclose(file);
    }
    return strcmp(groups[0], groups[1]) == 0;
}

uint64_t memory_limit_free_bytes(const struct memory_limit *limit, int other_pid)
{
    uint64_t available = 1024 * (take_figure(fopen("/proc/meminfo", "re"), "MemAvailable:") +
                                 take_figure(fopen("/proc/meminfo", "re"), "SwapFree:"));
    uint64_t grouped = group_figure(limit, "anon ") + group_figure(limit, "total_rss "); /* one for each version */
    uint64_t used = 1024 * take_figure(open_of_process(getpid(), "status"), "RssAnon:");
    if (!limit->counts_addresses && other_pid != getpid() && shares_our_groups(other_pid))
        used += 1024 * take_figure(open_of_process(other_pid, "status"), "RssAnon:");
    uint64_t left = limit->bytes - MIN(limit->bytes, MAX(grouped, used));
    return available != 0 ? MIN(available, left) : left;
}
