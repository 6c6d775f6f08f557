/* path_traffic.c - carries messages over a path (paths.h): delays, holds, loses and delivers them. */
#include <assert.h>
#include <stdlib.h>

#include "base/memory.h"
#include "sim/paths.h"

/* ---- Arriving ---- */

static void trace_arrival(struct sim *sim, raft_id to, enum letter_kind kind, const struct link *link,
                          const struct parcel *parcel)
{
    char text[MESSAGE_TEXT_MAX];
    bool own = kind == LETTER_REACHED || kind == LETTER_LOST; /* the link belongs to the receiver */

    if (sim->trace == NULL)
        return;
    if (kind == LETTER_MESSAGE)
        message_describe(&parcel->message, text, sizeof text);
    else
        snprintf(text, sizeof text, "%s",
                 kind == LETTER_CONNECTED      ? "connected"
                 : kind == LETTER_DISCONNECTED ? "disconnected"
                 : kind == LETTER_NAMESAKE     ? "namesake"
                 : kind == LETTER_REACHED      ? "reached"
                                               : "lost");
    sim_trace(sim, "%d -> %d %s#%llu %s", own ? to : link->peer, own ? link->peer : to, CHANNEL_NAMES[link->channel],
              (unsigned long long)link->connection, text);
}

/* Returns the addresses in a node's hello. A node that the test plays has those that sim_configure() would give it. */
static struct member *addresses_of(const struct sim *sim, raft_id id)
{
    const struct machine *machine = sim_find_machine(sim, id);
    struct member *member = memory_new(sizeof *member);

    if (machine != NULL && machine->is_node)
        *member = machine->settings.members.list[members_find(&machine->settings.members, id)];
    else
        *member = sim_member(id);
    return member;
}

void mailbox_arrive(struct sim *sim, struct life *life, enum letter_kind kind, const struct link *link,
                    const struct parcel *parcel, const struct introduction *hello)
{
    struct letter *letter;

    trace_arrival(sim, life->machine->id, kind, link, parcel);
    life_enter(sim, life);
    letter = letter_new(kind);
    letter->link = *link;
    if (parcel != NULL) {
        check_round_answered(life, &parcel->message);
        letter->message = parcel->message;
        letter->entries = parcel_entries(parcel);
        letter->body = parcel_body(parcel);
        letter->large = parcel_large(parcel);
    } else if (hello != NULL) {
        letter->hello = *hello;
    }
    if (kind == LETTER_CONNECTED)
        letter->member = addresses_of(sim, link->peer);
    pile_put(life->mailbox->pile, LANE_INNER, letter);
    life_leave(sim);
}

void delivery_free(struct delivery *delivery)
{
    free(delivery->parcel);
    free(delivery);
}

/* Returns whether the letter has to wait for the end of a pause, or for mail that arrived during one. */
static bool is_held_up(struct delivery *delivery, struct life *life)
{
    if (life->paused) {
        delivery->waited = true;
        events_postpone(&life->postponed_mail, &delivery->event);
        return true;
    }
    if (delivery->waited || the_sim->now_us >= life->mail_in_us)
        return false;
    event_schedule(the_sim, &delivery->event, life->mail_in_us);
    return true;
}

/* The real mailbox refuses a process while it hears another one with the same id. It first reads all that the earlier
 * one has sent (mail/arrivals.h). If this simulated network broke that rule, it would raise false alarms. */
static void check_order(struct path *path, uint64_t life)
{
    path = path_between(the_sim, path->from, path->to, CHANNEL_URGENT); /* the rule is about all channels together */
    if (life < path->heard_life)
        sim_fail("the simulated network tells node %d of a dead process of node %d behind its successor", path->to->id,
                 path->from->id);
    path->heard_life = life;
}

void delivery_fire(struct event *event)
{
    struct delivery *delivery = (struct delivery *)event;
    struct machine *to = delivery->to;
    bool reached = is_process(to, delivery->to_life) && !delivery->lost;

    if (reached && is_held_up(delivery, to->life))
        return;
    if (delivery->path != NULL && delivery->path->closing == delivery)
        delivery->path->closing = NULL;
    if (reached && delivery->opened != NULL)
        check_order(delivery->opened, delivery->opened_by_life);
    if (reached && delivery->carrier != NULL)
        delivery->carrier->arrived++;
    if (reached) {
        mailbox_arrive(the_sim, to->life, delivery->kind, &delivery->link, delivery->parcel, &delivery->hello);
        if (delivery->parcel != NULL && delivery->parcel->message.type_of_message == RESPONSE_APPEND_ENTRIES)
            check_answer_arrived(to, delivery->link.peer);
    }
    delivery_free(delivery);
}

void network_resume(struct sim *sim, struct life *life)
{
    int64_t due_us = sim->now_us;
    struct event *event;

    life->burst_letters = 0;
    while ((event = events_take(&life->postponed_mail)) != NULL) {
        life->burst_letters++;
        due_us += sim_draw(sim, 0, (sim->now_us + AFTER_PAUSE_US - due_us) / 2);
        event_schedule(sim, event, due_us);
    }
    life->mail_in_us = due_us;
}

/* ---- Sending ---- */

struct delivery *delivery_new(struct machine *to, uint64_t to_life, enum letter_kind kind, const struct link *link)
{
    struct delivery *delivery = calloc(1, sizeof *delivery);

    assert(delivery != NULL);
    delivery->event.fire = delivery_fire;
    delivery->to = to;
    delivery->to_life = to_life;
    delivery->kind = kind;
    delivery->link = *link;
    return delivery;
}

void path_tell_opener(struct sim *sim, struct path *path, enum letter_kind kind, const struct introduction *hello,
                      int64_t due_us)
{
    struct link link = path->link;
    struct delivery *delivery;

    if (path->from->life == NULL)
        return;
    link.peer = path->to->id;
    delivery = delivery_new(path->from, path->from->life->number, kind, &link);
    if (hello != NULL)
        delivery->hello = *hello;
    path->told_us = latest(due_us, path->told_us);
    event_schedule(sim, &delivery->event, path->told_us);
}

int64_t path_draw_delay(struct sim *sim)
{
    const struct sim_network *network = &sim->network;

    if (sim_chance(sim, network->tail))
        return sim_draw(sim, network->delay_min_us, network->tail_max_us);
    return sim_draw(sim, network->delay_min_us, network->delay_max_us);
}

/* Returns the earliest time at which the parcel may arrive, after those that it must not overtake. */
static int64_t not_before_us(const struct sim *sim, const struct path *path, const struct parcel *parcel)
{
    if (!sim->network.reordering)
        return path->latest_us;
    return parcel_is_forward(parcel) ? path->latest_forward_us : path->opened_us;
}

static size_t wire_bytes(const struct parcel *parcel)
{
    return MESSAGE_BYTES + parcel->size + (parcel->message.is_padded ? PROBE_PADDING_BYTES : 0);
}

/* Returns when the last byte of a parcel has left. */
static int64_t path_occupy(const struct sim *sim, struct path *path, const struct parcel *parcel)
{
    if (path->bytes_per_second == 0)
        return sim->now_us;
    path->busy_us = latest(path->busy_us, sim->now_us) + (int64_t)wire_bytes(parcel) * 1000000 / path->bytes_per_second;
    return path->busy_us;
}

/* Lets a parcel arrive whose last byte leaves at this time. Takes the parcel. */
static void path_deliver(struct sim *sim, struct path *path, struct parcel *parcel, int64_t left_us)
{
    struct delivery *delivery = delivery_new(path->to, path->to_life, LETTER_MESSAGE, &path->link);
    int64_t due_us = latest(left_us + path_draw_delay(sim), not_before_us(sim, path, parcel));

    delivery->parcel = parcel;
    delivery->carrier = path;
    path->latest_us = latest(path->latest_us, due_us);
    if (parcel_is_forward(parcel))
        path->latest_forward_us = due_us;
    event_schedule(sim, &delivery->event, due_us);
}

static void path_pump(struct sim *sim, struct path *path)
{
    int64_t queue_us = path->link.channel != CHANNEL_URGENT ? path->from->life->mailbox->settings.queue_us : 0;

    while (path->paced.first != NULL) {
        size_t wanted = wire_bytes(path->paced.first) - path->paced_bytes;
        size_t taken = path->hop.bytes_per_second != 0 ? hop_take(&path->hop, wanted, queue_us, sim->now_us) : wanted;

        path->paced_bytes += taken;
        if (taken < wanted) {
            event_schedule(sim, &path->pump, pacer_retry_us(&path->hop.pacer));
            return;
        }
        path->paced_bytes = 0;
        path_deliver(sim, path, parcels_take(&path->paced), latest(*path->hop.free_us, sim->now_us));
    }
}

void path_pump_fire(struct event *event)
{
    path_pump(the_sim, (struct path *)((char *)event - offsetof(struct path, pump)));
}

/* Sends a parcel over an open path. Takes the parcel. */
static void path_carry(struct sim *sim, struct path *path, struct parcel *parcel)
{
    if (path->hop.bytes_per_second == 0 && path->paced.first == NULL) {
        path->hop.taken_bytes += wire_bytes(parcel);
        path_deliver(sim, path, parcel, path_occupy(sim, path, parcel));
        return;
    }
    parcels_put(&path->paced, parcel);
    if (path->paced.count == 1)
        path_pump(sim, path);
}

static bool has_too_much(const struct path *path)
{
    if (path->open && path->link.channel != CHANNEL_URGENT)
        return path->held.size > MAILBOX_BULK_BYTES;
    return path->held.count > HELD_MAX;
}

static void path_hold(struct path *path, struct parcel *parcel)
{
    struct parcel *dropped = parcel;

    if (!parcel->droppable && !path->open) {
        free(parcel);
        return;
    }
    parcels_put(&path->held, parcel);
    while (dropped != NULL && has_too_much(path)) {
        dropped = parcels_take_droppable(&path->held);
        free(dropped);
    }
}

/* Returns whether the connection is blocked, if this parcel comes next. */
static bool is_blocked_by(struct sim *sim, struct path *path, const struct parcel *parcel)
{
    if (!path->is_blocked && path->is_narrow && wire_bytes(parcel) >= path->narrow_bytes) {
        path->is_blocked = true;
        event_schedule(sim, &path->notice, sim->now_us + KEEPALIVE_US + sim_draw(sim, 0, 1000000));
    }
    return path->is_blocked;
}

void path_release_held(struct sim *sim, struct path *path)
{
    while (path->held.first != NULL && !is_blocked_by(sim, path, path->held.first))
        path_carry(sim, path, parcels_take(&path->held));
}

/* Decides whether the network loses this message. */
static bool is_lost(struct sim *sim, struct path *path, const struct parcel *parcel)
{
    if (!sim_chance(sim, sim->network.loss))
        return false;
    if (path->link.channel == CHANNEL_URGENT)
        return parcel->droppable;
    if (path->open && sim_chance(sim, BREAK_SHARE)) {
        path_break(sim, path);
        return true;
    }
    return false;
}

void path_send(struct sim *sim, struct path *path, struct parcel *parcel)
{
    if (is_lost(sim, path, parcel)) {
        free(parcel);
        return;
    }
    if (!path->open || path->cut || is_blocked_by(sim, path, parcel)) {
        path_hold(path, parcel);
        return;
    }
    if (!parcel_is_forward(parcel) && sim_chance(sim, sim->network.duplication))
        path_carry(sim, path, parcel_copy(parcel));
    path_carry(sim, path, parcel);
}
