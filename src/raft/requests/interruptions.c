#include "raft/requests/interruptions.h"

#include "raft/server.h"

#define WAKE_US 100000 /* a pause may appear this much longer than it was */

static bool are_on(const struct server *server)
{
    return !server->settings.is_embedded && server->configuration.members.count > 1;
}

static void interrupt(struct server *server)
{
    server->interruptions.count++;
    server->interruptions.view = server->routing.view;
}

int64_t interruptions_due_us(const struct server *server)
{
    return are_on(server) ? server->now_us + WAKE_US : CLOCK_NEVER;
}

/* Returns true once per SERVICE_GAP_US while something does not move. */
static bool has_stalled(const struct server *server, int64_t *moved_us, bool moves)
{
    bool is_stall = !moves && server->now_us - *moved_us > SERVICE_GAP_US;
    if (moves || is_stall)
        *moved_us = server->now_us;
    return is_stall;
}

bool interruptions_watch(struct server *server)
{
    struct interruptions *state = &server->interruptions;
    bool is_off = !are_on(server) || state->awake_us == 0;
    bool was_paused = !is_off && server->now_us - state->awake_us > SERVICE_GAP_US;
    bool takes_commands = !backpressure_stops_clients(server) && !server->backpressure.holds_writes;
    state->awake_us = are_on(server) ? server->now_us : 0;
    if (has_stalled(server, &state->moved_us, is_off || takes_commands))
        state->stalled_us = server->now_us;
    if (has_stalled(server, &state->tried_us, is_off || !trials_stand_still(server)) || was_paused)
        trials_note_stall(server);
    if (was_paused)
        interrupt(server);
    return was_paused;
}

bool interruptions_check_command(struct server *server)
{
    const struct letter *letter = server->letter;
    if (letter->put_us >= server->interruptions.stalled_us || server->now_us - letter->put_us <= SERVICE_GAP_US ||
        letter->view != server->routing.view)
        return false;
    interrupt(server);
    return true;
}

void interruptions_note_late(struct server *server, uint64_t view)
{
    if (view > server->interruptions.view) /* otherwise the sessions have been told since the command left */
        interrupt(server);
}
