#include "released.h"

#include <stdio.h>

#include "base/clock.h"
#include "bench/lib/load.h"
#include "bench/lib/nodes.h"
#include "bench/lib/process.h"
#include "service_failover.h"

#define NODES   3
#define REST_US 1000000 /* by then, all entries are applied everywhere */

enum side { RELEASE, PRESENT, SIDE_COUNT };

/* The timeouts under load are long, because an election would spoil a turn. */
static const struct settings LOADED[SIDE_COUNT] = {{"release", 1000, 2000, 50, true, true, NULL},
                                                   {"present", 1000, 2000, 50, true, true, NULL}};
static const struct settings KILLED[SIDE_COUNT] = {{"release-failover", 150, 300, 50, true, true, NULL},
                                                   {"present-failover", 150, 300, 50, true, true, NULL}};

struct contest {
    const struct workplace *workplace;
    const char *programs[SIDE_COUNT];
    struct nodes clusters[SIDE_COUNT];
    long keys; /* for the row of the memory */
};

static void start_cluster(struct contest *contest, enum side side, const struct settings settings[SIDE_COUNT])
{
    nodes_open(&contest->clusters[side], contest->workplace, &settings[side], NODES);
    contest->clusters[side].program = contest->programs[side];
    nodes_start_all(&contest->clusters[side]);
}

static void start_clusters(struct contest *contest, const struct settings settings[SIDE_COUNT])
{
    start_cluster(contest, RELEASE, settings);
    start_cluster(contest, PRESENT, settings);
}

static void close_clusters(struct contest *contest)
{
    for (int side = SIDE_COUNT - 1; side >= 0; side--)
        nodes_close(&contest->clusters[side]);
}

/* ---- Turns ---- */

/* Returns milliseconds. */
static double failover_turn(struct contest *contest, enum side side)
{
    return service_failover_once_ms(&contest->clusters[side]);
}

/* Fills a new cluster, and returns the VmRSS of its largest node in MiB. */
static double memory_turn(struct contest *contest, enum side side)
{
    struct nodes *nodes = &contest->clusters[side];
    long largest_kib = 0;
    start_cluster(contest, side, LOADED);
    load_fill(contest->keys, nodes->list[nodes_settle(nodes) - 1].client_port);
    nodes_watch(nodes, clock_now_us() + REST_US);
    for (int i = 0; i < NODES; i++) {
        long kib = process_status(nodes->list[i].pid, "VmRSS:");
        largest_kib = kib > largest_kib ? kib : largest_kib;
    }
    nodes_close(nodes);
    return (double)largest_kib / 1024;
}

/* Takes pairs of turns, and prints the rest of a row. The sides alternate in going first, because a turn may leave
 * work behind, such as a snapshot. */
static void compare(struct contest *contest, double (*turn)(struct contest *, enum side), int pairs)
{
    struct figures figures[SIDE_COUNT] = {0}, ratios = {0};
    for (int pair = 0; pair < pairs; pair++) {
        double figure[SIDE_COUNT];
        for (int i = 0; i < SIDE_COUNT; i++) {
            enum side side = (enum side)((pair + i) % SIDE_COUNT);
            figure[side] = turn(contest, side);
            figures_add(&figures[side], figure[side]);
        }
        figures_add(&ratios, figure[PRESENT] / figure[RELEASE]);
    }
    for (int side = 0; side < SIDE_COUNT; side++)
        printf(" %.1f |", figures_take_median(&figures[side]));
    printf(" %.2f | %.2f to %.2f |\n", figures_rank(&ratios, 500), figures_rank(&ratios, 250),
           figures_rank(&ratios, 750));
    figures_fini(&ratios);
}

/* ---- Rows ---- */

static void compare_failovers(struct contest *contest, int pairs)
{
    start_clusters(contest, KILLED);
    printf("| failover under writes through a follower: ms |");
    compare(contest, failover_turn, pairs);
    close_clusters(contest);
}

void released_report(const char *program, bool quick, const struct workplace *workplace)
{
    int failover_pairs = quick ? 5 : 201; /* odd, so that one is in the middle */
    int memory_pairs = quick ? 1 : 3;
    struct contest contest = {
        .workplace = workplace, .keys = quick ? 100000 : 1000000, .programs = {program, workplace->program}};
    bench_say("## Compared with the last release\n\n"
              "Three nodes of the release and three of the present program take turns. "
              "The failover has %d pairs of turns, and the memory %d. The figures are medians. "
              "The ratio is the median of the "
              "pairs' ratios, and half of those lie in the range beside it.\n",
              failover_pairs, memory_pairs);
    printf("| | release | present | present / release | middle half |\n|---|---|---|---|---|\n");
    compare_failovers(&contest, failover_pairs);
    printf("| memory of the largest node with %ld keys: MiB (VmRSS) |", contest.keys);
    compare(&contest, memory_turn, memory_pairs);
}
