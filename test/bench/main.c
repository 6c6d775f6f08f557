/* main.c - the program bench, which measures how fast mailraft is.
 *
 * Standard output gets Markdown: the method and the figures of each part, and at the end the machine. The pages in this
 * folder keep a selection of that, made by hand. If you change a method here, change its description there, too.
 * Progress reports go to standard error. */
#include <stdio.h>
#include <string.h>

#include "failover.h"
#include "idle.h"
#include "bench/lib/machine.h"
#include "moves.h"
#include "released.h"
#include "service_costs.h"
#include "service_figures.h"
#include "service_members.h"
#include "service_scripts.h"
#include "service_snapshots.h"
#include "service_tls.h"
#include "service_types.h"

static const char USAGE[] = "usage: bench [--quick] [--elections] [--service] [--snapshots] [--members] [--scripts] "
                            "[--tls] [--types]\n"
                            "             [--costs] [--moves] MAILRAFTD FOLDER\n"
                            "       bench [--quick] [--no-loads] --released=PROGRAM MAILRAFTD FOLDER\n"
                            "\n"
                            "Measures mailraftd and prints Markdown tables. MAILRAFTD is the path of the program. "
                            "FOLDER gets\n"
                            "the nodes' data and the state logs of the slowest failovers. It must be on a real disk, "
                            "because every election and\n"
                            "every commit waits for a sync.\n"
                            "\n"
                            "  --quick      take fewer samples; the results are not exact\n"
                            "  --elections  measure only elections and idle nodes\n"
                            "  --service    measure only the key-value service, compared with redis-server and etcd\n"
                            "  --snapshots  measure only snapshots, compared with redis-server\n"
                            "  --members    measure only a planned hand-over and the addition of a member\n"
                            "  --scripts    measure only scripts, compared with redis-server\n"
                            "  --tls        measure only what TLS costs, compared with redis-server\n"
                            "  --types      measure only collections, compared with redis-server\n"
                            "  --costs      measure only the processor time of large jobs, compared with redis-server\n"
                            "  --moves      measure only the mailraft-move beside MAILRAFTD, compared with redis-cli\n"
                            "  --released=PROGRAM\n"
                            "               only compare MAILRAFTD with PROGRAM, the mailraftd of a release\n"
                            "  --no-loads   with --released: compare only the failover and the memory\n";

#define RELEASED_OPTION "--released="

/* One row of the failover table. */
struct row {
    struct settings settings;
    int times;
};

static const struct row ROWS[] = {
    {{"default-hint", 150, 300, 50, true, false, NULL}, 100},
    {{"default", 150, 300, 50, false, false, NULL}, 100},
    {{"12-24", 12, 24, 6, false, false, NULL}, 1000},
    {{"12-24-hint", 12, 24, 6, true, false, NULL}, 100},
};
#define ROW_COUNT (int)(sizeof ROWS / sizeof ROWS[0])

struct bench {
    bool quick, elections_only, service_only, snapshots_only, members_only, scripts_only, tls_only, types_only;
    bool costs_only, moves_only, no_loads;
    const char *released; /* the path of a release's mailraftd; NULL: none */
    struct workplace workplace;
    struct figures sync_ms;
    struct failover failovers[ROW_COUNT];
    struct idle idle[2];
    struct service_figures service;
    struct service_snapshots snapshots;
};

/* ---- Measuring ---- */

static void measure_failovers(struct bench *bench)
{
    for (int i = 0; i < ROW_COUNT; i++) {
        struct failover *failover = &bench->failovers[i];
        *failover = (struct failover){.settings = &ROWS[i].settings,
                                      .times = bench->quick ? ROWS[i].times / 10 : ROWS[i].times};
        fprintf(stderr, "bench: failover, %s: %d times\n", failover->settings->name, failover->times);
        machine_sample_syncs(&bench->sync_ms, 100, &bench->workplace);
        failover_measure(failover, &bench->workplace);
        fprintf(stderr, "bench:   median %.1f ms, longest %.1f ms; its state logs: %s\n",
                figures_rank(&failover->ms, 500), figures_rank(&failover->ms, 1000), failover->slowest_path);
    }
}

static void measure_idle(struct bench *bench)
{
    for (int i = 0; i < 2; i++) {
        struct idle *idle = &bench->idle[i];
        *idle = (struct idle){.count = i == 0 ? 3 : 5, .seconds = bench->quick ? 5 : 20};
        fprintf(stderr, "bench: %d nodes idle for %d s\n", idle->count, idle->seconds);
        idle_measure(idle, &bench->workplace);
    }
}

/* ---- Printing ---- */

static void print_setting(const struct row *row)
{
    const struct settings *settings = &row->settings;
    printf("| %d-%d | %d | %s |", settings->timeout_min_ms, settings->timeout_max_ms, settings->heartbeat_ms,
           settings->fast_failover ? "on" : "off");
}

static void print_failover(struct failover *failover, const struct row *row)
{
    print_setting(row);
    printf(" %d | %.1f | %.1f | %.1f | %.1f | %d |\n", failover->ms.count, figures_rank(&failover->ms, 500),
           figures_mean(&failover->ms), figures_rank(&failover->ms, 990), figures_rank(&failover->ms, 1000),
           failover->unforced);
}

static void print_failovers(struct bench *bench)
{
    bench_say("## Failover\n\n"
              "Five nodes run on this machine. Their leader is killed with SIGKILL, at a random moment between two "
              "heartbeats. The time ends when another node logs `Leader!`. Then the dead node is started again, and "
              "the next leader is killed. All times are in milliseconds.\n");
    printf("| election timeout | heartbeat | `fast_failover` | failovers | median | mean | 99 %% within | longest | "
           "leader changes without a kill |\n"
           "|---|---|---|---|---|---|---|---|---|\n");
    for (int i = 0; i < ROW_COUNT; i++)
        print_failover(&bench->failovers[i], &ROWS[i]);
    bench_say("\n- With `fast_failover`, the other nodes start an election within milliseconds, because they notice "
              "that the dead leader's connections close. Without it, they wait for the election timeout. They also "
              "have to wait if a machine or its network fails silently, because then no connection closes.");
    bench_say("- A leader change without a kill has one of two causes. Either an election timeout passed although the "
              "leader was alive, or a second election followed right after the first.");
}

static void print_idle(const struct bench *bench)
{
    bench_say("\n## Idle nodes\n\n"
              "These nodes have the default settings, and nothing to do except heartbeats. 36 CPU seconds per hour "
              "are 1 %% of one core.\n");
    printf("| nodes | CPU seconds per hour: leader | each follower | memory of a node, MiB (VmRSS) | of this, heap and "
           "stacks (RssAnon) |\n"
           "|---|---|---|---|---|\n");
    for (int i = 0; i < 2; i++) {
        const struct idle *idle = &bench->idle[i];
        printf("| %d | %.1f | %.1f | %.1f | %.1f |\n", idle->count, idle->leader_cpu, idle->follower_cpu,
               (double)idle->resident_kib / 1024, (double)idle->anonymous_kib / 1024);
    }
}

static void print_machine(struct bench *bench)
{
    char text[400];
    bench_say("\n## The machine\n\n"
              "%s. To write one sector and sync it, on the disk with the nodes' data, takes a median of %.2f ms. 99 "
              "%% of these syncs take at most %.2f ms.",
              machine_describe(text, sizeof text), figures_rank(&bench->sync_ms, 500),
              figures_rank(&bench->sync_ms, 990));
}

/* Returns false if this is no option. */
static bool read_option(struct bench *bench, const char *argument)
{
    if (strcmp(argument, "--quick") == 0)
        return bench->quick = true;
    if (strcmp(argument, "--elections") == 0)
        return bench->elections_only = true;
    if (strcmp(argument, "--service") == 0)
        return bench->service_only = true;
    if (strcmp(argument, "--snapshots") == 0)
        return bench->snapshots_only = true;
    if (strcmp(argument, "--members") == 0)
        return bench->members_only = true;
    if (strcmp(argument, "--scripts") == 0)
        return bench->scripts_only = true;
    if (strcmp(argument, "--tls") == 0)
        return bench->tls_only = true;
    if (strcmp(argument, "--types") == 0)
        return bench->types_only = true;
    if (strcmp(argument, "--costs") == 0)
        return bench->costs_only = true;
    if (strcmp(argument, "--moves") == 0)
        return bench->moves_only = true;
    if (strcmp(argument, "--no-loads") == 0)
        return bench->no_loads = true;
    if (strncmp(argument, RELEASED_OPTION, strlen(RELEASED_OPTION)) != 0)
        return false;
    bench->released = argument + strlen(RELEASED_OPTION);
    return true;
}

static void elections(struct bench *bench)
{
    measure_failovers(bench);
    measure_idle(bench);
    print_failovers(bench);
    print_idle(bench);
}

static void service(struct bench *bench)
{
    service_figures_measure(&bench->service, bench->quick, &bench->workplace);
    service_figures_print(&bench->service);
}

static void snapshots(struct bench *bench)
{
    bench->snapshots =
        (struct service_snapshots){.keys = bench->quick ? 100000 : 1000000, .turns = bench->quick ? 1 : 5};
    service_snapshots_measure(&bench->snapshots, &bench->workplace);
    service_snapshots_print(&bench->snapshots);
}

int main(int count, char **arguments)
{
    static struct bench bench; /* static, because it may be too large for the stack */
    int at = 1;
    for (; at < count && read_option(&bench, arguments[at]); at++)
        ;
    if (count - at != 2) {
        fputs(USAGE, stderr);
        return 2;
    }
    workplace_make(&bench.workplace, arguments[at + 1], arguments[at]);
    machine_sample_syncs(&bench.sync_ms, 100, &bench.workplace);
    bool all = !bench.elections_only && !bench.service_only && !bench.snapshots_only && !bench.members_only &&
               !bench.scripts_only && !bench.tls_only && !bench.types_only && !bench.costs_only && !bench.moves_only &&
               bench.released == NULL;
    if (bench.released != NULL)
        released_report(bench.released, bench.quick, !bench.no_loads, &bench.workplace);
    if (all || bench.elections_only)
        elections(&bench);
    if (all || bench.service_only)
        service(&bench);
    if (all || bench.snapshots_only)
        snapshots(&bench);
    if (all || bench.members_only)
        service_members_report(bench.quick, &bench.workplace);
    if (all || bench.scripts_only)
        service_scripts_report(bench.quick, &bench.workplace);
    if (all || bench.tls_only)
        service_tls_report(bench.quick, &bench.workplace);
    if (all || bench.types_only)
        service_types_report(bench.quick, &bench.workplace);
    if (all || bench.costs_only)
        service_costs_report(bench.quick, &bench.workplace);
    if (all || bench.moves_only)
        moves_report(bench.quick, &bench.workplace);
    print_machine(&bench);
    return 0;
}
