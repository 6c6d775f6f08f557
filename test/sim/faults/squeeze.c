#include "sim/faults/squeeze.h"

#include <inttypes.h>
#include <stdlib.h>

#define TURN_SHARE     0.12 /* of the calls begin or end a squeeze */
#define SHORT_SHARE    0.15 /* of the nodes are short of real memory during a squeeze */
#define ROOM_BYTES_MIN 100  /* about what the string's key takes */
#define ROOM_BYTES_MAX 600

static bool fill(struct squeeze *squeeze, const struct server *leader)
{
    uint64_t limit = overflow_capacity(leader);
    char request[60];

    if (limit > the_sim->memory_bytes_max || leader->machine.bytes + ROOM_BYTES_MAX > limit)
        return false;
    int64_t more = (int64_t)(limit - leader->machine.bytes) - sim_draw(the_sim, ROOM_BYTES_MIN, ROOM_BYTES_MAX);

    sim_trace(the_sim, "a squeeze takes %" PRId64 " more bytes", more);
    snprintf(request, sizeof request, "SETRANGE squeeze %" PRId64 " x\r\n", squeeze->bytes + more);
    ballast_send(&squeeze->ballast, leader->settings.id, request);
    return true;
}

/* Makes some nodes short of real memory, or gives all of them plenty. */
static void set_headrooms(bool is_short)
{
    for (int i = 0; i < the_sim->machine_count; i++) {
        struct life *life = the_sim->machines[i]->life;

        if (life == NULL)
            continue;
        life->headroom.bytes = HEADROOM_PLENTY;
        if (is_short && sim_chance(the_sim, SHORT_SHARE))
            life->headroom.bytes =
                sim_flip_coin() ? ROOM_BYTES_MIN : -sim_draw(the_sim, 0, life->headroom.margin_bytes);
    }
}

raft_id squeeze_call(struct squeeze *squeeze)
{
    struct ballast *ballast = &squeeze->ballast;
    raft_id leader = sim_leader(the_sim);

    if (leader == NO_ONE || (ballast->awaited > 0 && ballast->node == leader))
        return NO_ONE;
    if (ballast->line[0] == ':') /* the answer to DEL is near enough */
        squeeze->bytes = strtoll(ballast->line + 1, NULL, 10);
    bool turns = sim_chance(the_sim, TURN_SHARE);

    squeeze->is_on ^= turns;
    if (turns && !squeeze->is_mended)
        set_headrooms(squeeze->is_on);
    if (squeeze->is_on)
        return fill(squeeze, sim_server(the_sim, leader)) ? leader : NO_ONE;
    if (turns || squeeze->bytes > 1)
        ballast_send(ballast, leader, "DEL squeeze\r\n");
    return NO_ONE;
}

void squeeze_mend(struct squeeze *squeeze)
{
    squeeze->is_mended = true;
    set_headrooms(false);
}

void squeeze_end(struct squeeze *squeeze)
{
    ballast_hang_up(&squeeze->ballast);
}
