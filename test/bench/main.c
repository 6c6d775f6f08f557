/* main.c - the program bench, which measures how fast mailraft is.
 *
 * Standard output gets Markdown: the method and the figures of each part, and at the end the machine. The pages in this
 * folder keep a selection of that, made by hand. If you change a method here, change its description there, too.
 * Progress reports go to standard error. */
#include <stdio.h>
#include <string.h>

#include "failover.h"
#include "idle.h"
#include "log_figures.h"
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
#include "start.h"

static const char USAGE[] = "usage: bench [--quick] [--log] [--service] [--snapshots] [--members] [--scripts] [--tls] "
                            "[--types] [--costs]\n"
                            "             [--moves] MAILRAFTD PROPOSERD FOLDER\n"
                            "       bench [--quick] [--no-loads] --released=PROGRAM MAILRAFTD PROPOSERD FOLDER\n"
                            "\n"
                            "Measures mailraftd and prints Markdown tables. MAILRAFTD and PROPOSERD are the paths of "
                            "the programs. FOLDER gets\n"
                            "the nodes' data and the state logs of the slowest failovers. It must be on a real disk, "
                            "because every election and\n"
                            "every commit waits for a sync.\n"
                            "\n"
                            "  --quick      take fewer samples; the results are not exact\n"
                            "  --log        measure only the replicated log\n"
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
    bool flowing;
    int times;
    double paper_mean_ms, paper_worst_ms; /* from Figure 16 of the Raft paper and its text; 0: unknown */
};

static const struct row ROWS[] = {
    {{"default-hint", 150, 300, 50, true, false, NULL}, false, 100, 0, 0},
    {{"default-hint-flowing", 150, 300, 50, true, false, NULL}, true, 100, 0, 0},
    {{"default", 150, 300, 50, false, false, NULL}, false, 100, 0, 0},
    {{"12-24", 12, 24, 6, false, false, NULL}, false, 1000, 35, 152},
    {{"150-200", 150, 200, 75, false, false, NULL}, false, 1000, 0, 513},
    {{"12-24-hint", 12, 24, 6, true, false, NULL}, false, 100, 35, 152},
    {{"150-200-hint", 150, 200, 75, true, false, NULL}, false, 100, 0, 513},
};
#define ROW_COUNT (int)(sizeof ROWS / sizeof ROWS[0])

struct bench {
    bool quick, log_only, service_only, snapshots_only, members_only, scripts_only, tls_only, types_only, costs_only;
    bool moves_only, no_loads;
    const char *released; /* the path of a release's mailraftd; NULL: none */
    struct workplace workplace;
    struct figures sync_ms, start_ms;
    struct failover failovers[ROW_COUNT];
    struct idle idle[2];
    struct log_figures log;
    struct service_figures service;
    struct service_snapshots snapshots;
};

/* ---- Measuring ---- */

static void measure_failovers(struct bench *bench)
{
    for (int i = 0; i < ROW_COUNT; i++) {
        struct failover *failover = &bench->failovers[i];
        *failover = (struct failover){.settings = &ROWS[i].settings,
                                      .flowing = ROWS[i].flowing,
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

static void measure_start(struct bench *bench)
{
    int times = bench->quick ? 5 : 20;
    fprintf(stderr, "bench: start of three nodes: %d times\n", times);
    start_measure(&bench->start_ms, times, &bench->workplace);
}

/* ---- Printing ---- */

static void print_setting(const struct row *row)
{
    const struct settings *settings = &row->settings;
    printf("| %d-%d%s | %d | %s |", settings->timeout_min_ms, settings->timeout_max_ms,
           row->flowing ? ", under load" : "", settings->heartbeat_ms, settings->fast_failover ? "on" : "off");
}

static void print_failover(struct failover *failover, const struct row *row)
{
    print_setting(row);
    printf(" %d | %.1f | %.1f | %.1f | %.1f | %d |\n", failover->ms.count, figures_rank(&failover->ms, 500),
           figures_mean(&failover->ms), figures_rank(&failover->ms, 990), figures_rank(&failover->ms, 1000),
           failover->unforced);
}

static void print_flow(struct failover *failover)
{
    if (failover->flowing)
        bench_say("- Under load, the leader always has 10 entries on their way. After the kill, it took a median of "
                  "%.1f ms until an entry was applied again, and at most %.1f ms.",
                  figures_rank(&failover->flowing_ms, 500), figures_rank(&failover->flowing_ms, 1000));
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
    for (int i = 0; i < ROW_COUNT; i++)
        print_flow(&bench->failovers[i]);
    bench_say("- A leader change without a kill has one of two causes. Either an election timeout passed although the "
              "leader was alive, or a second election followed right after the first.");
}

static void print_beside_paper(double ours, double paper)
{
    if (paper > 0)
        printf(" %.1f | %.0f | %.2f |", ours, paper, ours / paper);
    else
        printf(" %.1f | | |", ours);
}

static void print_paper(struct bench *bench)
{
    bench_say("\n### Compared with the Raft paper\n\n"
              "Figure 16 of the paper shows the same measurement with five machines and 1000 crashes for each "
              "setting. It was harder there: a message to all nodes took about 15 ms, some nodes could not win "
              "because their logs were too short, and a heartbeat to all nodes just before the crash made split votes "
              "likely. So the ratios only show the order of magnitude. All times are in milliseconds.\n");
    printf("| election timeout | heartbeat | `fast_failover` | mean: mailraft | paper | mailraft / paper | "
           "longest: mailraft | paper | mailraft / paper |\n"
           "|---|---|---|---|---|---|---|---|---|\n");
    for (int i = 0; i < ROW_COUNT; i++) {
        struct figures *ms = &bench->failovers[i].ms;
        if (ROWS[i].paper_worst_ms == 0)
            continue;
        print_setting(&ROWS[i]);
        print_beside_paper(figures_mean(ms), ROWS[i].paper_mean_ms);
        print_beside_paper(figures_rank(ms, 1000), ROWS[i].paper_worst_ms);
        printf("\n");
    }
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

static void print_start(struct bench *bench)
{
    bench_say("\n## Start of a new cluster\n\n"
              "Three nodes with empty folders were started %d times. From the start of the first process until a node "
              "logged `Leader!`, it took a median of %.0f ms, and at most %.0f ms. Most of this is the first election "
              "timeout.",
              bench->start_ms.count, figures_rank(&bench->start_ms, 500), figures_rank(&bench->start_ms, 1000));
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
    if (strcmp(argument, "--log") == 0)
        return bench->log_only = true;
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
    measure_start(bench);
    print_failovers(bench);
    print_paper(bench);
    print_idle(bench);
    print_start(bench);
}

static void replicated_log(struct bench *bench)
{
    log_figures_measure(&bench->log, bench->quick, &bench->workplace);
    log_figures_print(&bench->log);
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
    if (count - at != 3) {
        fputs(USAGE, stderr);
        return 2;
    }
    workplace_make(&bench.workplace, arguments[at + 2], arguments[at], arguments[at + 1]);
    machine_sample_syncs(&bench.sync_ms, 100, &bench.workplace);
    bool all = !bench.log_only && !bench.service_only && !bench.snapshots_only && !bench.members_only &&
               !bench.scripts_only && !bench.tls_only && !bench.types_only && !bench.costs_only && !bench.moves_only &&
               bench.released == NULL;
    if (bench.released != NULL)
        released_report(bench.released, bench.quick, !bench.no_loads, &bench.workplace);
    if (all)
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
    if (all || bench.log_only)
        replicated_log(&bench);
    print_machine(&bench);
    return 0;
}
