#include "sim/swarm_draw.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "sim/operators.h"
#include "store/feature.h"

/* The most memory that a node may need with these clients and peers. */
#define LIFE_BYTES_MAX (3 * 1024 * 1024)

/* Limits for the store of a node, if it has little memory. An empty store takes 4096 bytes, and a key about 100. */
#define STORE_BYTES_MIN  4500
#define STORE_BYTES_MAX  7000
#define ROVERS_BYTES_MAX 6000 /* added for their collections */

#define CLOCK_DRIFT_MAX 50000 /* in millionths; much more than any real clock */

/* If delays are long, they stay so after the faults. */
struct timeouts {
    int64_t min_us, max_us, heartbeat_us;
    int64_t delay_max_us, delay_mended_us; /* longest delay of a message, during and after the faults */
};

static const struct timeouts TIMEOUTS[] = {
    {150000, 300000, 50000, 1000, 300},
    {150000, 200000, 50000, 1000, 300},
    {12000, 24000, 4000, 1000, 300},
    {50000, 100000, 20000, 1000, 300},
    {25000, 30000, 12500, 1000, 300},
    {50000, 100000, 1000, 40000, 40000}, /* an answer comes dozens of heartbeats later */
};

static const int COUNTS[] = {1, 2, 3, 3, 3, 4, 5, 5, 5, 7};

int64_t swarm_draw_times(struct swarm *swarm, double min, double max)
{
    return sim_draw(swarm->sim, (int64_t)(min * (double)swarm->timeout_us), (int64_t)(max * (double)swarm->timeout_us));
}

/* Chooses all values, even those of faults that are left out. Otherwise leaving out a fault would change the others. */
static void draw_network(struct swarm *swarm, int64_t delay_max_us)
{
    struct sim *sim = swarm->sim;
    struct sim_network *network = sim_network(sim);
    int64_t tail_max_us;

    network->delay_min_us = 50;
    network->delay_max_us = sim_draw(sim, 51, delay_max_us);
    tail_max_us = swarm_draw_times(swarm, 0.05, 1);
    if (faults_include(swarm->faults, DELAY)) {
        network->tail = 0.1;
        network->tail_max_us = tail_max_us;
    }
    if (faults_include(swarm->faults, LOSS))
        network->loss = 0.1;
    if (faults_include(swarm->faults, DUPLICATION))
        network->duplication = 0.05;
    network->reordering = faults_include(swarm->faults, REORDERING);
}

/* In half of the runs, disks are so fast that an election costs little beside a timeout. */
#define FAST_SYNC_US_MAX 200

void swarm_draw_disks(struct swarm *swarm, int64_t max_us)
{
    for (int i = 0; i < swarm->count; i++) {
        swarm->sync_max_us[i] = sim_draw(swarm->sim, 50, max_us);
        sim_disk_sync_us(swarm->sim, swarm->sim->machines[i]->id, 50, swarm->sync_max_us[i]);
    }
}

bool swarm_has_scripts(const struct sim *sim)
{
    return sim->seed % 6 == 4;
}

static void add_nodes(struct swarm *swarm, const struct timeouts *timeouts, bool fast_failover)
{
    struct node_settings *settings = calloc(1, sizeof *settings);
    bool birth_all = sim_chance(swarm->sim, 0.5) && 10 * timeouts->delay_mended_us < timeouts->min_us;

    /* An aligned frame takes up to eight times the room of a packed one. */
    uint64_t scale = swarm->sim->stays_packed ? 1 : (uint64_t)sim_draw(swarm->sim, 2, 9);
    uint64_t snapshot_log_bytes = scale * (uint64_t)sim_draw(swarm->sim, 2000, 60000);
    uint64_t log_keep_bytes = scale * (uint64_t)sim_draw(swarm->sim, 0, 20000);
    bool needs_features = swarm_has_scripts(swarm->sim) || swarm->workers != NULL || swarm->rovers != NULL ||
                          swarm->restorer != NULL || swarm->cachers != NULL || swarm->sim->leases;
    bool is_up_to_date = needs_features && sim_chance(swarm->sim, 0.9); /* or their calls are mostly refused */

    swarm->sim->feature_level_max = !is_up_to_date && sim_chance(swarm->sim, 0.3) ? FEATURE_BASIS : FEATURE_HIGHEST;
    assert(settings != NULL); /* with birth_all, all votes are needed, so they must not take too long */
    for (raft_id id = 1; id <= swarm->count; id++) {
        sim_configure(settings, id, id <= swarm->founders ? swarm->founders : swarm->count);
        settings->birth_all = birth_all || id > swarm->founders;
        settings->disk_stall_us = swarm_draw_times(swarm, 1, 4);
        settings->election_timeout_min_us = timeouts->min_us;
        settings->election_timeout_max_us = timeouts->max_us;
        settings->heartbeat_us = timeouts->heartbeat_us;
        settings->fast_failover = fast_failover;
        settings->segment_bytes = (8 + 24 * scale) * 1024;
        settings->snapshot_log_bytes = snapshot_log_bytes;
        settings->log_keep_bytes = log_keep_bytes;
        settings->history_us = swarm->sim->seed % 7 == 3 ? id * 10 * timeouts->min_us : 0;
        settings->history_bytes = (uint64_t)id * 4 * settings->segment_bytes;
        settings->scrub_interval_us = swarm->sim->seed % 5 < 2 ? id * timeouts->min_us : 0;
        settings->feature_highest = is_up_to_date ? FEATURE_HIGHEST : FEATURE_BASIS;
        sim_add_node(swarm->sim, settings);
    }
    free(settings);
}

/* Chooses between clients of the service and proposals to a counter. Nodes wait long enough for all messages that a
 * call needs. Some clients give up earlier. */
static void draw_clients(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    int64_t timeout_us = 20 * swarm->delay_mended_us + swarm_draw_times(swarm, 1, 20),
            longer_us = swarm_draw_times(swarm, 1, 4);

    if (sim->seed % 2 == 1) {
        sim_count(sim);
        sim->telling = true;
        return;
    }
    sim_serve(sim, timeout_us);
    swarm->users = users_new(sim, (int)sim_draw(sim, 1, 9), swarm->count,
                             timeout_us * (sim_chance(sim, 0.8) ? 1 : 0) + 20 * swarm->delay_mended_us + longer_us);
    sim->slow_scripts = swarm_has_scripts(sim);
    if (sim->slow_scripts)
        users_use_scripts(swarm->users);
    if (sim->leases || sim_flip_coin())
        swarm->rovers = rovers_new(sim);
    if (swarm->rovers != NULL && sim->seed % 8 != 2 && sim->seed % 11 == 4)
        rovers_limit_work(swarm->rovers);
    if (sim->seed % 8 != 2)
        return;
    swarm->workers = workers_new(sim, 4 * swarm->timeout_us);
    swarm->broadcast = broadcast_new(sim);
}

/* In some runs without workers, each life of a node has another memory limit, and clients reach them. */
static void draw_memory(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    if (swarm->users == NULL || swarm->workers != NULL || !sim_chance(sim, swarm->rovers != NULL ? 0.4 : 0.25))
        return;
    size_t more_bytes = swarm->rovers != NULL ? (size_t)sim_draw(sim, 0, ROVERS_BYTES_MAX) : 0;

    users_expect_little_memory(swarm->users);
    sim->memory_bytes_min = STORE_BYTES_MIN + more_bytes;
    sim->memory_bytes_max = STORE_BYTES_MAX + more_bytes;
}

/* The seed's number decides, and no draw. So all other seeds run as they would without this client. */
static void add_restorer(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    if (swarm->users != NULL && sim->seed % 11 == 6 && sim->memory_bytes_max == 0)
        swarm->restorer = restorer_new(sim, 20 * swarm->delay_mended_us + 5 * swarm->timeout_us);
}

static void add_cachers(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    if (swarm->users != NULL && sim->seed % 17 == 8 && sim->memory_bytes_max == 0)
        swarm->cachers = cachers_new(sim, swarm->timeout_us);
    sim->flushes = swarm->cachers != NULL;
}

static void trace_swarm(const struct swarm *swarm)
{
    const struct sim *sim = swarm->sim;

    sim_trace(swarm->sim,
              "seed=%llu machine=%s nodes=%d timeout_max_us=%lld loss=%.2f duplication=%.2f tail_us=%lld reordering=%d"
              " drift=%lld wake_us=%lld propose_every_us=%lld",
              (unsigned long long)sim->seed, swarm->users != NULL ? "store" : "counter", swarm->count,
              (long long)swarm->timeout_us, sim->network.loss, sim->network.duplication,
              (long long)sim->network.tail_max_us, sim->network.reordering, (long long)sim->clock_drift_max,
              (long long)sim->wake_max_us, (long long)swarm->propose_every_us);
    faults_trace(swarm->faults);
}

static void begin_faults(struct swarm *swarm)
{
    struct faults_settings settings = {.users = swarm->users, .timeout_us = swarm->timeout_us};

    memcpy(settings.sync_max_us, swarm->sync_max_us, sizeof settings.sync_max_us);
    faults_begin(swarm->faults, &settings);
    if (swarm->users != NULL)
        swarm->ambush = ambush_new(swarm->sim, swarm->faults, swarm->workers, swarm->timeout_us);
}

static void draw_members(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    if (sim->seed % 5 < 3) {
        swarm->count = swarm->founders = COUNTS[sim_draw(sim, 0, LENGTH(COUNTS))];
        return;
    }
    swarm->founders = (int)sim_draw(sim, 1, 5);
    swarm->count = swarm->founders + (int)sim_draw(sim, 1, 4);
    operators_begin(sim, swarm->timeout_us);
}

void swarm_draw(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    const struct timeouts *timeouts = &TIMEOUTS[sim_draw(sim, 0, LENGTH(TIMEOUTS))];

    swarm->timeout_us = timeouts->max_us;
    draw_members(swarm);
    swarm->delay_mended_us = timeouts->delay_mended_us;
    swarm->faults = faults_new(sim, swarm->plan);
    swarm->propose_every_us = swarm_draw_times(swarm, 0.02, 1);
    sim->life_bytes_max = LIFE_BYTES_MAX;
    sim->wake_max_us = sim_draw(sim, 0, 50);
    sim->clock_drift_max = faults_include(swarm->faults, DRIFT) ? CLOCK_DRIFT_MAX : 0;
    sim->leases = sim->seed % 7 < 2;
    sim->stays_packed = sim->seed % 13 < 3;
    draw_network(swarm, timeouts->delay_max_us);
    draw_clients(swarm);
    sim->suspends = sim->leases && swarm->users == NULL; /* clients expect keys to expire in time */
    draw_memory(swarm);
    add_restorer(swarm);
    add_cachers(swarm);
    add_nodes(swarm, timeouts, !sim_chance(sim, 0.25));
    swarm_draw_disks(swarm, sim_flip_coin() ? FAST_SYNC_US_MAX : timeouts->min_us / 4);
    trace_swarm(swarm);
    begin_faults(swarm);
}
