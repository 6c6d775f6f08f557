#include "service_failover.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/random.h"
#include "bench/lib/etcd.h"
#include "bench/lib/writer.h"

#define NODES          3
#define WRITES         50 /* before each kill */
#define PAUSE_US       1000
#define KILL_WITHIN_US 500 /* roughly the duration of a write */

static const struct settings SETTINGS = {"service-failover", 150, 300, 50, true, true, NULL};
/* The timeouts of `mailraft init --cloud`. */
static const struct settings CLOUD_SETTINGS = {"service-failover", 600, 1200, 100, true, true, NULL};
/* The smallest values that etcd accepts. */
static const struct etcd_settings ETCD_SETTINGS = {"etcd-failover", 10, 100};

/* Functions for our nodes or for etcd. */
struct cluster {
    void *context;
    void (*kill)(void *context, int id);
};

static void kill_node(void *context, int id)
{
    nodes_kill(context, id);
}

/* The node's connections stay open, as those of a machine that has lost its power or its network. */
static void freeze_node(void *context, int id)
{
    const struct nodes *nodes = context;
    kill(nodes->list[id - 1].pid, SIGSTOP);
}

static void kill_etcd(void *context, int id)
{
    etcd_kill(context, id);
}

/* Returns the milliseconds from the kill until the client's pause ends. The write that is on its way at the kill is
 * acknowledged before the pause, after it, or never. So the pause is the longer one of two waits: for that write, or
 * for the next. */
static double write_over_kill(struct write_client *writer, const struct cluster *cluster, int leader)
{
    for (int i = 0; i < WRITES; i++) {
        writer_persist(writer);
        usleep(PAUSE_US);
    }
    writer_begin(writer);
    usleep((useconds_t)random_between(0, KILL_WITHIN_US));
    int64_t killed_us = clock_now_us();
    cluster->kill(cluster->context, leader);
    int64_t first_us = writer_end(writer) ? clock_now_us() - killed_us : 0;
    int64_t both_us = writer_persist(writer) - killed_us;
    writer_fini(writer);
    return (double)(first_us > both_us - first_us ? first_us : both_us) / 1000;
}

/* ---- Our nodes ---- */

/* Lists the ports of all nodes, beginning with node `first`. */
static void list_ports(const struct nodes *nodes, int first, int ports[NODES])
{
    for (int i = 0; i < NODES; i++)
        ports[i] = nodes->list[(first - 1 + i) % NODES].client_port;
}

static double fail_over(struct nodes *nodes, void (*fail)(void *nodes, int id), bool at_leader, bool tls)
{
    const struct cluster cluster = {nodes, fail};
    struct write_client writer;
    int ports[NODES], leader = nodes_settle(nodes);
    list_ports(nodes, at_leader ? leader : leader % NODES + 1, ports);
    writer_init(&writer, &RESP_DIALECT, ports, NODES);
    writer.uses_tls = tls;
    double ms = write_over_kill(&writer, &cluster, leader);
    nodes_kill(nodes, leader);
    nodes_reap(nodes, leader);
    nodes_start(nodes, leader);
    nodes_settle(nodes);
    nodes_forget_record(nodes);
    return ms;
}

static void measure_ours(struct service_failover *failover, const struct workplace *workplace)
{
    struct nodes nodes;
    nodes_open(&nodes, workplace, &SETTINGS, NODES);
    nodes_start_all(&nodes);
    for (int i = 0; i < failover->times; i++) {
        figures_add(&failover->elsewhere_ms, fail_over(&nodes, kill_node, false, false));
        figures_add(&failover->at_leader_ms, fail_over(&nodes, kill_node, true, false));
        figures_add(&failover->silent_ms, fail_over(&nodes, freeze_node, false, false));
    }
    nodes_close(&nodes);
}

static void measure_cloud(struct service_failover *failover, const struct workplace *workplace)
{
    struct nodes nodes;
    nodes_open(&nodes, workplace, &CLOUD_SETTINGS, NODES);
    nodes_start_all(&nodes);
    for (int i = 0; i < failover->times; i++)
        figures_add(&failover->cloud_ms, fail_over(&nodes, freeze_node, false, false));
    nodes_close(&nodes);
}

/* Measures with more settings, and with a client at a node that survives. */
static void measure_with(const char *more, bool tls, int times, struct figures *ms, const struct workplace *workplace)
{
    struct settings settings = SETTINGS;
    struct nodes nodes;
    settings.more = more;
    nodes_open(&nodes, workplace, &settings, NODES);
    nodes_start_all(&nodes);
    for (int i = 0; i < times; i++)
        figures_add(ms, fail_over(&nodes, kill_node, false, tls));
    nodes_close(&nodes);
}

double service_failover_median_ms(int times, const char *tls, const struct workplace *workplace)
{
    struct figures ms = {0};
    measure_with(tls, tls != NULL, times, &ms, workplace);
    return figures_take_median(&ms);
}

double service_failover_once_ms(struct nodes *nodes)
{
    return fail_over(nodes, kill_node, false, false);
}

/* ---- etcd ---- */

static double fail_over_etcd(struct etcd *etcd)
{
    const struct cluster cluster = {etcd, kill_etcd};
    struct write_client writer;
    int leader = etcd_settle(etcd);
    const int ports[] = {etcd->nodes[leader % ETCD_NODES].client, etcd->nodes[(leader + 1) % ETCD_NODES].client};
    writer_init(&writer, &ETCD_DIALECT, ports, ETCD_NODES - 1);
    double ms = write_over_kill(&writer, &cluster, leader);
    etcd_reap(etcd, leader);
    etcd_start(etcd, leader);
    etcd_settle(etcd);
    return ms;
}

static void measure_etcd(struct service_failover *failover, const struct workplace *workplace)
{
    struct etcd etcd;
    etcd_open(&etcd, workplace, &ETCD_SETTINGS);
    etcd_start_all(&etcd);
    for (int i = 0; i < failover->etcd_times; i++)
        figures_add(&failover->etcd_ms, fail_over_etcd(&etcd));
    etcd_close(&etcd);
}

void service_failover_measure(struct service_failover *failover, const struct workplace *workplace)
{
    fprintf(stderr, "bench: failover as clients see it: 5 x %d times, etcd %d times\n", failover->times,
            failover->etcd_times);
    measure_ours(failover, workplace);
    measure_cloud(failover, workplace);
    measure_with(", \"reads\": \"lease\"", false, failover->times, &failover->lease_ms, workplace);
    measure_etcd(failover, workplace);
}

static void print_failover(const char *name, struct figures *ms)
{
    printf("| %s | %d | %.1f | %.1f | %.1f | %.1f |\n", name, ms->count, figures_rank(ms, 500), figures_mean(ms),
           figures_rank(ms, 990), figures_rank(ms, 1000));
}

void service_failover_print(struct service_failover *failover)
{
    bench_say("\n### Failover, as a client sees it\n\n"
              "One client writes to three nodes all the time, with a pause of 1 ms after each write. The time begins "
              "when the leader is killed or frozen. It ends with the first acknowledgement after the pause. "
              "All times are in milliseconds.\n");
    printf("| | failovers | median | mean | 99 %% within | longest |\n|---|---|---|---|---|---|\n");
    print_failover("mailraft, client connected to another node", &failover->elsewhere_ms);
    print_failover("mailraft, client connected to the leader; it then tries the next address", &failover->at_leader_ms);
    print_failover("mailraft with leases of 100 ms, client connected to another node", &failover->lease_ms);
    print_failover("mailraft, a silent leader (SIGSTOP), client connected to another node", &failover->silent_ms);
    print_failover("the same with `init --cloud`: election timeouts of 600 to 1200 ms", &failover->cloud_ms);
    print_failover("etcd, client connected to another node", &failover->etcd_ms);
    bench_say("\netcd had shorter timeouts here than by default: heartbeats every %d ms instead of %d, and an "
              "election timeout of %d ms instead of %d.",
              ETCD_SETTINGS.heartbeat_ms, ETCD_DEFAULTS.heartbeat_ms, ETCD_SETTINGS.election_timeout_ms,
              ETCD_DEFAULTS.election_timeout_ms);
}

/* ---- The start ---- */

static double await_write(const struct dialect *dialect, const int *ports, int64_t began_us)
{
    struct write_client writer;
    writer_init(&writer, dialect, ports, NODES);
    double ms = (double)(writer_persist(&writer) - began_us) / 1000;
    writer_fini(&writer);
    return ms;
}

static double start_nodes(const struct workplace *workplace)
{
    struct nodes nodes;
    int ports[NODES];
    nodes_open(&nodes, workplace, &SETTINGS, NODES);
    list_ports(&nodes, 1, ports);
    int64_t began_us = clock_now_us();
    nodes_start_all(&nodes);
    double ms = await_write(&RESP_DIALECT, ports, began_us);
    nodes_close(&nodes);
    return ms;
}

static double start_etcd(const struct workplace *workplace)
{
    struct etcd etcd;
    int ports[ETCD_NODES];
    etcd_open(&etcd, workplace, &ETCD_SETTINGS);
    for (int i = 0; i < ETCD_NODES; i++)
        ports[i] = etcd.nodes[i].client;
    int64_t began_us = clock_now_us();
    etcd_start_all(&etcd);
    double ms = await_write(&ETCD_DIALECT, ports, began_us);
    etcd_close(&etcd);
    return ms;
}

void service_start_measure(struct service_start *start, const struct workplace *workplace)
{
    fprintf(stderr, "bench: start until the first write: %d times\n", start->times);
    for (int i = 0; i < start->times; i++)
        figures_add(&start->ms, start_nodes(workplace));
    for (int i = 0; i < start->etcd_times; i++)
        figures_add(&start->etcd_ms, start_etcd(workplace));
}

void service_start_print(struct service_start *start)
{
    bench_say("\n### Start of a new cluster, as a client sees it\n\n"
              "Three nodes with empty folders were started %d times. From the start of the first process until the "
              "first write was acknowledged, it took a median of %.0f ms, and at most %.0f ms. etcd was started %d "
              "times, with the short timeouts above. It took a median of %.0f ms.",
              start->ms.count, figures_rank(&start->ms, 500), figures_rank(&start->ms, 1000), start->etcd_ms.count,
              figures_rank(&start->etcd_ms, 500));
}
