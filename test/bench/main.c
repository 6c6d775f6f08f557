/* main.c - the program bench, which times failovers and maintenance. peers/ measures rates and memory.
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
#include "service_failover.h"
#include "service_members.h"
#include "service_tls.h"

static const char USAGE[] =
    "usage: bench [--quick] PART... MAILRAFTD FOLDER\n"
    "\n"
    "Measures the program MAILRAFTD, and prints Markdown. FOLDER gets the nodes' data and the state logs of\n"
    "the slowest failovers. It must be on a real disk, because every election and commit waits for a sync.\n"
    "\n"
    "  --quick             take fewer samples; the results are not exact\n"
    "  --elections         elections and idle nodes\n"
    "  --failover          a failover and a start as clients see them, compared with etcd\n"
    "  --members           a planned hand-over and the addition of a member\n"
    "  --tls               what TLS costs, compared with redis-server\n"
    "  --moves             the mailraft-move beside MAILRAFTD, compared with redis-cli\n"
    "  --released=PROGRAM  failover and memory, compared with the mailraftd of a release\n";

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
    bool quick, elections, failover, members, tls, moves;
    const char *released; /* the path of a release's mailraftd; NULL: none */
    struct workplace workplace;
    struct figures sync_ms;
    struct failover failovers[ROW_COUNT];
    struct idle idle[2];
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
        return bench->elections = true;
    if (strcmp(argument, "--failover") == 0)
        return bench->failover = true;
    if (strcmp(argument, "--members") == 0)
        return bench->members = true;
    if (strcmp(argument, "--tls") == 0)
        return bench->tls = true;
    if (strcmp(argument, "--moves") == 0)
        return bench->moves = true;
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

static void failover_and_start(const struct bench *bench)
{
    struct service_failover failover = {.times = bench->quick ? 10 : 100, .etcd_times = bench->quick ? 3 : 15};
    struct service_start start = {.times = bench->quick ? 3 : 20, .etcd_times = bench->quick ? 1 : 5};
    service_failover_measure(&failover, &bench->workplace);
    service_start_measure(&start, &bench->workplace);
    service_failover_print(&failover);
    service_start_print(&start);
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
    if (bench.released != NULL)
        released_report(bench.released, bench.quick, &bench.workplace);
    if (bench.elections)
        elections(&bench);
    if (bench.failover)
        failover_and_start(&bench);
    if (bench.members)
        service_members_report(bench.quick, &bench.workplace);
    if (bench.tls)
        service_tls_report(bench.quick, &bench.workplace);
    if (bench.moves)
        moves_report(bench.quick, &bench.workplace);
    print_machine(&bench);
    return 0;
}
