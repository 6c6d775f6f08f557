/* check_time.c - checks the cluster's time (raft/requests/downtime.h).
 *
 * - The time of committed entries never goes back.
 * - With true clocks, it never gains on the real time from one term to the next. Otherwise keys would expire early. */
#include <inttypes.h>

#include "sim/world.h"

#define GAIN_US_MAX 300000 /* the nodes take a smaller loss of time for noise, and may catch it up */

void check_time_step(const struct machine *machine, const struct server *server)
{
    struct sim *sim = the_sim;
    int64_t now_us = life_clock_us(machine->life, sim->now_us) - machine->life->slept_us;

    if (server->current_term >= TIMED_TERMS)
        return;
    /* A leader may step down in the very step in which it has won, and still leave an entry of its term. */
    bool has_just_led = sim->time_leads_us[server->current_term] == 0 && server->voted_for == machine->id &&
                        raft_log_last_term(&server->raft_log) == server->current_term;
    if (server->role == LEADER || has_just_led)
        sim->time_leads_us[server->current_term] = cluster_time_now(&server->time, now_us) - sim->now_us;
}

void check_time_chosen(const struct sim *sim, const struct known *entry)
{
    if (entry->index == 1)
        return;
    const struct known *before = check_chosen(sim, entry->index - 1)->entry;

    if (entry->time_us < before->time_us)
        sim_fail("the time goes back with the committed entry %" PRIu64, entry->index);
    if (!sim->has_true_clocks || entry->term >= TIMED_TERMS)
        return;
    int64_t gain_us = sim->time_leads_us[entry->term] - sim->time_leads_us[before->term];

    if (gain_us > GAIN_US_MAX)
        sim_fail("the time leaps ahead by %" PRId64 " ms in term %" PRIu64, gain_us / 1000, entry->term);
}
