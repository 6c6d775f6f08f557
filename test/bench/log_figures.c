#include "log_figures.h"

#include <stdio.h>

static const int SPEEDS[SPEED_COUNT] = {1, 1, 2, 3, 10, 30, 100, 300, 1000}; /* the first one runs on one core */
static const int LOADS[LOAD_COUNT] = {50, 256};

/* ---- Measuring ---- */

static void measure_speeds(struct log_figures *figures, bool quick, const struct workplace *workplace)
{
    fprintf(stderr, "bench: the scribe alone, beside a bare loop\n");
    for (int i = 0; i < SPEED_COUNT; i++)
        figures->speeds[i] =
            (struct scribe_speed){.at_once = SPEEDS[i], .one_core = i == 0, .slices = quick ? 5 : 20, .slice_ms = 100};
    scribe_speed_measure(figures->speeds, SPEED_COUNT, workplace);
}

static void measure_commits(struct log_figures *figures, bool quick, const struct workplace *workplace)
{
    struct nodes nodes;
    int leader = commits_start(&nodes, workplace);
    fprintf(stderr, "bench: commits one at a time, beside three bare processes\n");
    figures->latency = (struct commit_latency){.slices = quick ? 5 : 30, .slice_ms = 250};
    commits_measure_latency(&figures->latency, &nodes, leader, workplace);
    for (int i = 0; i < LOAD_COUNT; i++) {
        raft_index until = i + 1 < LOAD_COUNT ? 0 : quick ? 100000 : 1000000;
        fprintf(stderr, "bench: commits, %d at once\n", LOADS[i]);
        figures->loads[i] =
            (struct commit_load){.at_once = LOADS[i], .slices = quick ? 2 : 5, .slice_ms = 1000, .until = until};
        commits_measure_load(&figures->loads[i], &nodes, leader);
    }
    fprintf(stderr, "bench: the start with a long log\n");
    figures->restart = (struct restart){.times = quick ? 1 : 5};
    restart_measure(&figures->restart, &nodes);
    nodes_close(&nodes);
}

void log_figures_measure(struct log_figures *figures, bool quick, const struct workplace *workplace)
{
    measure_speeds(figures, quick, workplace);
    measure_commits(figures, quick, workplace);
}

/* ---- Printing ---- */

static void print_speeds(struct log_figures *figures)
{
    struct scribe_speed *pinned = &figures->speeds[0], *single = &figures->speeds[1];
    bench_say("\n## The replicated log\n\n"
              "This section is for those who work on mailraft's speed. It leaves out the key-value service.\n\n"
              "### Writing entries to disk\n\n"
              "The *scribe* is the thread that writes the log. It writes all entries that have gathered as one "
              "*frame*, and then syncs once. Here it runs without the rest of a node, beside a simple loop that "
              "writes and syncs the same number of bytes and does nothing else. An entry has %d bytes and a head of "
              "40. The two take turns, with %d slices of %d ms each. The figures are means of the slices.\n",
              SCRIBE_PAYLOAD_BYTES, pinned->slices, pinned->slice_ms);
    printf("| entries at a time | scribe: entries per second | entries per frame | simple loop: entries per second | "
           "scribe / simple loop |\n"
           "|---|---|---|---|---|\n");
    for (int i = 0; i < SPEED_COUNT; i++) {
        struct scribe_speed *speed = &figures->speeds[i];
        double ours = figures_mean(&speed->ours), floor = figures_mean(&speed->floor);
        printf("| %d%s | %.0f | %.1f | %.0f | %.2f |\n", speed->at_once, speed->one_core ? ", on one core" : "", ours,
               speed->entries_per_frame, floor, ours / floor);
    }
    bench_say("\nThe first column tells how many entries are on their way to the scribe, or in one write of the "
              "simple loop. In the first row, all threads share one core. Each slice uses another one, because a sync "
              "is faster on the core that gets the disk's interrupts.\n\n"
              "A single entry was on disk a median of %.0f us after the scribe was asked to save it. A write and sync "
              "of the simple loop took %.0f us. On one core, these times were %.0f us and %.0f us.",
              figures_rank(&single->our_us, 500), figures_rank(&single->floor_us, 500),
              figures_rank(&pinned->our_us, 500), figures_rank(&pinned->floor_us, 500));
}

/* cost: NULL if it is in the row above. */
static void print_latency_row(const char *name, struct figures *us, double floor_us, const struct commit_cost *cost)
{
    printf("| %s | %.0f | %.0f | %.0f | %.2f |", name, figures_rank(us, 500), figures_mean(us), figures_rank(us, 990),
           figures_rank(us, 500) / floor_us);
    if (cost != NULL)
        printf(" %.0f | %.1f |\n", cost->cpu_us, cost->thread_changes);
    else
        printf(" | |\n");
}

static void print_latency(struct commit_latency *latency)
{
    double floor_us = figures_rank(&latency->floor_us, 500);
    bench_say("\n### One commit at a time\n\n"
              "A thread in the leader's process proposes an entry of 256 bytes to a cluster of three nodes. The time "
              "ends when this thread learns that the entry was applied. Then it proposes the next one.\n\n"
              "The *floor* is the least that any replicated log has to do. It consists of three simple processes. A "
              "client sends an entry to the first one, which sends it to the two others. All three write and sync it. "
              "When the first one and one other have it on disk, the client gets its answer. The last row leaves out "
              "the client's connection, because mailraft has none here. mailraft and the floor take turns, with %d "
              "slices of %d ms each. All times are in microseconds.\n",
              latency->slices, latency->slice_ms);
    printf("| | median | mean | 99 %% within | median / floor's median | CPU time per commit, all processes | times a "
           "thread had to wait per commit, all processes |\n"
           "|---|---|---|---|---|---|---|\n");
    print_latency_row("mailraft", &latency->our_us, floor_us, &latency->ours);
    print_latency_row("floor", &latency->floor_us, floor_us, &latency->floor);
    print_latency_row("floor, without the client's connection", &latency->floor_inside_us, floor_us, NULL);
}

static void print_loads(struct log_figures *figures)
{
    bench_say("\n### Many commits at a time\n\n"
              "The same cluster always has many entries on their way.\n");
    printf(
        "| entries at a time | entries per second | median, ms | 99 %% within, ms | CPU seconds for 100,000 entries, "
        "all nodes | times a thread had to wait per entry, all nodes |\n"
        "|---|---|---|---|---|---|\n");
    for (int i = 0; i < LOAD_COUNT; i++) {
        struct commit_load *load = &figures->loads[i];
        printf("| %d | %.0f | %.2f | %.2f | %.2f | %.2f |\n", load->at_once, figures_rank(&load->per_second, 500),
               figures_rank(&load->us, 500) / 1000, figures_rank(&load->us, 990) / 1000, load->cpu_seconds_100k,
               load->thread_changes);
    }
}

static void print_frames(const struct log_figures *figures)
{
    bench_say("\nThis is what the nodes wrote to disk meanwhile. Each frame is padded to whole blocks of 4096 bytes. "
              "In addition, each log file is filled with zeros once, before "
              "it is used.\n");
    printf("| entries at a time | entries per frame: leader | followers | bytes per entry on each node | with the "
           "padding |\n"
           "|---|---|---|---|---|\n");
    for (int i = 0; i < LOAD_COUNT; i++) {
        const struct commit_load *load = &figures->loads[i];
        printf("| %d | %.1f | %.1f | %.0f | %.0f |\n", load->at_once, load->entries_per_frame_leader,
               load->entries_per_frame_follower, load->frame_bytes, load->page_bytes);
    }
}

static void print_reading(const char *name, struct reading *reading)
{
    double ours = figures_rank(&reading->our_seconds, 500), cat = figures_rank(&reading->cat_seconds, 500);
    printf("| %s | %.2f | %.2f | %.1f |\n", name, ours, cat, ours / cat);
}

static void print_restart(struct restart *restart, double entries)
{
    bench_say("\n### Start with a long log\n\n"
              "A node reads its whole log when it starts. Here the log has %.0f entries. Its files have %.0f MiB, "
              "including those that are made ahead. The time begins with the start of the process, and ends when the "
              "node has read the log. `cat` reads the same files. The figures are medians of %d starts, in seconds.\n",
              entries, restart->file_bytes / (1024 * 1024), restart->times);
    printf("| | node | `cat` | node / `cat` |\n|---|---|---|---|\n");
    print_reading("files in memory", &restart->warm);
    print_reading("files only on disk", &restart->cold);
    bench_say("\nThe node needed at most %.1f MiB of memory for this (VmHWM).\n\n"
              "When three such nodes were started together, it took %.2f s until they had a leader, and had applied a "
              "new entry after all the old ones. Until then, the largest node had needed %.1f MiB. These nodes only "
              "count their entries. A key-value store needs more time and memory, because it has to build its data "
              "again.",
              (double)restart->peak_kib / 1024, restart->applied_seconds, (double)restart->peak_applied_kib / 1024);
}

void log_figures_print(struct log_figures *figures)
{
    print_speeds(figures);
    print_latency(&figures->latency);
    print_loads(figures);
    print_frames(figures);
    print_restart(&figures->restart, (double)figures->loads[LOAD_COUNT - 1].last);
}
