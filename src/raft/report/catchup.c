#include "raft/report/catchup.h"

#include <sys/param.h>

#include "raft/server.h"

#define PATIENCE_US       5000000
#define PATIENCE_TIMEOUTS 10

static bool has_goal(const struct server *server)
{
    return server->catchup.goal.term != 0 && server->catchup.goal.term == server->current_term;
}

void catchup_heard(struct server *server)
{
    struct catchup *catchup = &server->catchup;
    int64_t arrived_us = server->letter->put_us;
    if (!has_goal(server))
        catchup->goal = (struct catchup_goal){.term = server->current_term, .noted_us = arrived_us};
    struct catchup_goal *goal = &catchup->goal;
    if (goal->is_fixed)
        return;
    goal->index = MAX(goal->index, server->message->commit_index);
    goal->is_fixed =
        arrived_us < catchup->until_us || arrived_us - goal->noted_us >= server->settings.election_timeout_min_us;
}

static bool has_reached_goal(const struct server *server)
{
    const struct catchup_goal *goal = &server->catchup.goal;
    return has_goal(server) && goal->is_fixed && server->applied_index >= goal->index &&
           server->raft_log.durable_index >= goal->index &&
           raft_log_term_at(&server->raft_log, server->applied_index) == goal->term;
}

/* A leader's own commit index is certain to be the newest only at the time when a majority last followed it. */
static void note_own_goal(struct server *server)
{
    struct catchup *catchup = &server->catchup;
    if (server->role != LEADER || has_goal(server) || server->now_us < catchup->own_due_us)
        return;
    catchup->own_due_us = server->now_us + server->settings.heartbeat_us;
    catchup->goal =
        (struct catchup_goal){server->current_term, server->commit_index, heartbeat_quorum_us(server), true};
}

static int64_t patience_us(const struct server *server)
{
    return PATIENCE_US + PATIENCE_TIMEOUTS * server->settings.election_timeout_max_us;
}

int64_t catchup_lag_us(const struct server *server)
{
    return server->now_us - (server->catchup.until_us - patience_us(server));
}

/* Moves the deadline on while a long command is all that keeps this node from its goal. */
static void excuse_long_command(struct server *server)
{
    struct catchup *catchup = &server->catchup;
    int64_t passed_us = server->now_us - catchup->looked_us;
    catchup->looked_us = server->now_us;
    if (!server_machine_is_busy(server) || server->now_us >= catchup->until_us || !server->routing.route.open ||
        !has_goal(server) || server->raft_log.durable_index < catchup->goal.index)
        return;
    catchup->goal.noted_us = MIN(catchup->goal.noted_us + passed_us, server->now_us);
    catchup->until_us += passed_us;
}

void catchup_go_on(struct server *server)
{
    struct catchup *catchup = &server->catchup;
    excuse_long_command(server);
    note_own_goal(server);
    if (!has_reached_goal(server))
        return;
    if (server->now_us < catchup->until_us || server->now_us - catchup->goal.noted_us < patience_us(server) / 4)
        catchup->until_us = MAX(catchup->until_us, catchup->goal.noted_us + patience_us(server));
    catchup->goal.term = 0;
}
