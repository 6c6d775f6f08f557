/* sim_network.c - implements mail/mailbox.h: the network between machines. There are no sockets. A message is an event
 * that fires when the message arrives. Its entries travel as bytes, which the receiver decodes.
 *
 * Paths:       there are three paths from each node to each other node, one for each channel. A node keeps a connection
 *              open on each path, as long as the other machine has a mailbox and neither direction is cut.
 * No path:     messages that are sent without a connection or during a cut are held or lost, like in real sockets and
 *              outboxes. The newest HELD_MAX messages arrive late. An open bulk connection also holds
 *              MAILBOX_BULK_BYTES of messages, and an open clients connection everything.
 * Dead peers:  if a process dies, its peers notice at once. During a cut or after a power cut, they notice after the
 *              keepalive time, or when the machine runs again.
 * Lost mail:   an urgent connection can lose single messages, because outboxes drop them. Other connections lose
 *              messages only when they break.
 * Narrow:      a path may pass only small messages. The first larger one blocks its connection, as in TCP: all later
 *              messages wait behind it, until the path is wide again or the connection is given up.
 * Slow:        a path may carry only so many bytes a second. Or it may lead over a hop (hop.h), which all channels
 *              share, or which loses packets.
 * Forwarded:   forwarded requests and replies arrive at most once and in order, as mailbox.h promises. Other messages
 *              may arrive twice and out of order. */
#include "mail/mailbox.h"

#include <assert.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "base/cargo/requests.h"
#include "base/random.h"
#include "sim/hop.h"
#include "sim/world.h"
#include "store/feature.h"

#define HELD_MAX      4
#define MESSAGE_BYTES 50   /* roughly the size of a message without entries or a body */
#define NOTICE_US_MAX 1000 /* longest time until a peer notices a closed socket */
#define RETRY_US_MIN  2000 /* time between two attempts to connect */
#define RETRY_US_MAX  40000
/* A connection without a path to the other machine is closed after this time, or up to a second later. */
#define KEEPALIVE_US   3500000
#define AFTER_PAUSE_US 3000 /* time in which a resumed process reads the mail that has arrived during a pause */
#define BREAK_SHARE    0.1  /* share of losses that break a connection of another channel than the urgent one */

struct mailbox {
    struct life *life;
    struct mailbox_settings settings;
    uint64_t incarnation;
    uint32_t feature_level; /* in force, as the server has told */
    enum stance stance;
    struct pile *pile;
    bool called[MEMBERS_MAX]; /* the machines to which it keeps connections, by their position */
};

/* The path from one machine to another over one channel. */
struct path {
    struct event retry;  /* fires for the next attempt to connect */
    struct event notice; /* fires when the sender notices that the other end has closed */
    struct machine *from, *to;
    bool cut;
    uint64_t arrived; /* how many messages have */
    bool is_narrow;
    size_t narrow_bytes;       /* then only smaller messages pass */
    bool is_blocked;           /* the present connection, by a larger one */
    int64_t bytes_per_second;  /* 0: any number */
    int64_t busy_us;           /* until when the messages so far take the whole rate */
    bool open;                 /* as the sender sees it */
    uint64_t to_life;          /* number of the receiver's life */
    struct link link;          /* the present connection, or the last one */
    struct delivery *closing;  /* on its way to the receiver: the last connection has closed; NULL: none */
    int64_t opened_us;         /* when the receiver hears of the connection; later for each later one */
    uint64_t heard_life;       /* the sender's newest life whose connection the receiver has heard of */
    int64_t told_us;           /* when the sender hears the newest news of the connection */
    int64_t latest_us;         /* when the newest message so far arrives */
    int64_t latest_forward_us; /* when the newest forwarded message so far arrives */
    struct parcels held;

    struct hop hop;
    int64_t hop_free_us;
    struct event pump;    /* fires when the pacer may let more of ... */
    struct parcels paced; /* ... these go into the hop */
    size_t paced_bytes;   /* of the first one have gone */
};

struct keepalive {
    struct event event;
    struct machine *from, *to;
};

struct network {
    struct path paths[MEMBERS_MAX][MEMBERS_MAX][CHANNEL_COUNT]; /* [from][to], by position in sim->machines */
    struct keepalive keepalives[MEMBERS_MAX][MEMBERS_MAX];
};

struct delivery {
    struct event event;
    struct path *path; /* the path whose connection has closed; NULL: another kind of letter */
    bool waited;       /* arrived while the receiver was paused */
    bool lost;         /* lost together with its connection */
    struct machine *to;
    uint64_t to_life;
    enum letter_kind kind;
    struct link link;
    struct parcel *parcel; /* owned; NULL: none */
    struct path *carrier;  /* of the parcel */
    struct introduction hello;
    struct path *opened;     /* for LETTER_CONNECTED: the path, ... */
    uint64_t opened_by_life; /* ... and the number of the life that has opened it */
};

static struct path *path_between(struct sim *sim, const struct machine *from, const struct machine *to,
                                 enum channel channel)
{
    return &sim->paths->paths[from->position][to->position][channel];
}

static struct path *path_back(struct sim *sim, const struct path *path)
{
    return path_between(sim, path->to, path->from, (enum channel)path->link.channel);
}

static bool is_cut_off(struct sim *sim, const struct path *path)
{
    return path->cut || path_back(sim, path)->cut;
}

static bool is_process(const struct machine *machine, uint64_t life)
{
    return machine->life != NULL && machine->life->number == life && machine->life->mailbox != NULL;
}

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

static void delivery_free(struct delivery *delivery)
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

static void delivery_fire(struct event *event)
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

    while ((event = events_take(&life->postponed_mail)) != NULL) {
        due_us += sim_draw(sim, 0, (sim->now_us + AFTER_PAUSE_US - due_us) / 2);
        event_schedule(sim, event, due_us);
    }
    life->mail_in_us = due_us;
}

/* ---- Sending ---- */

static struct delivery *delivery_new(struct machine *to, uint64_t to_life, enum letter_kind kind,
                                     const struct link *link)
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

static int64_t latest(int64_t left_us, int64_t right_us)
{
    return left_us > right_us ? left_us : right_us;
}

/* Tells the node that opened the path what has happened to the connection, but not before it got the earlier news. */
static void tell_opener(struct sim *sim, struct path *path, enum letter_kind kind, const struct introduction *hello,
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

static int64_t draw_delay(struct sim *sim)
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
    int64_t due_us = latest(left_us + draw_delay(sim), not_before_us(sim, path, parcel));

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

static void pump_fire(struct event *event)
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

static void path_release_held(struct sim *sim, struct path *path)
{
    while (path->held.first != NULL && !is_blocked_by(sim, path, path->held.first))
        path_carry(sim, path, parcels_take(&path->held));
}

static void path_break(struct sim *sim, struct path *path);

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

/* Sends, holds or drops a parcel. Takes the parcel. */
static void path_send(struct sim *sim, struct path *path, struct parcel *parcel)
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

/* Tests pick out single messages of Raft. They get no probes, because they would make the links seem stuck. */
static bool is_let_pass(struct sim *sim, const struct machine *from, const struct parcel *parcel)
{
    return sim->lets_pass == NULL || parcel->message.type_of_message == LINK_PROBE || sim->lets_pass(sim, from, parcel);
}

/* Sends a parcel from a mailbox to a member. Takes the parcel. */
static void mailbox_post(const struct mailbox *mailbox, raft_id to, struct parcel *parcel)
{
    struct sim *sim = the_sim;
    struct machine *from = mailbox->life->machine;
    const struct machine *receiver = sim_find_machine(sim, to);

    check_sending(from, to, &parcel->message);
    parcel->to = to;
    if (sim->scripted)
        parcels_put(&from->sent, parcel);
    else if (receiver != NULL && mailbox->called[receiver->position] && is_let_pass(sim, from, parcel))
        path_send(sim, path_between(sim, from, receiver, parcel->channel), parcel);
    else
        free(parcel);
}

void mailbox_send(struct mailbox *mailbox, raft_id to, enum channel channel, const struct message *message,
                  const struct batch *entries)
{
    struct parcel *parcel = parcel_new(channel, message, entries);

    assert(entries == NULL || channel == CHANNEL_BULK);
    assert(!parcel_is_forward(parcel));
    parcel->droppable = true;
    if (network_version(mailbox->settings.feature_highest) < VERSION_CREDENTIALS) /* it lacks these fields */
        parcel->message.unreached_members = parcel->message.tolerance_plus_one = 0;
    mailbox_post(mailbox, to, parcel);
}

void mailbox_forward(struct mailbox *mailbox, raft_id to, const struct message *message,
                     const struct mailraft_buffer *body, struct mailraft_buffer *large)
{
    struct mailraft_buffer whole = {.bytes = NULL};
    struct message sized = *message;

    assert((body->size > 0) == (message->type_of_message == FORWARD || message->type_of_message == FORWARDED));
    assert(body->size <= BODY_BYTES_MAX);
    sized.large_bytes = large->size;
    mailraft_buffer_put(&whole, body->bytes, body->size);
    mailraft_buffer_put(&whole, large->bytes, large->size);
    mailbox_post(mailbox, to, parcel_new_body(&sized, whole.bytes, whole.size));
    buffer_fini(&whole);
    buffer_fini(large);
}

size_t mailbox_waiting_bytes(struct mailbox *mailbox, raft_id to, enum channel channel)
{
    struct sim *sim = the_sim;
    const struct machine *from = mailbox->life->machine, *receiver = sim_find_machine(sim, to);
    size_t bytes = 0;

    if (!sim->scripted) {
        const struct path *path = receiver != NULL ? path_between(sim, from, receiver, channel) : NULL;

        return path != NULL ? path->held.size + path->paced.size : 0;
    }
    for (const struct parcel *parcel = from->sent.first; parcel != NULL; parcel = parcel->next)
        bytes += parcel->to == to && parcel->channel == channel ? parcel->size : 0;
    return bytes;
}

struct outflow mailbox_outflow(struct mailbox *mailbox, raft_id to, enum channel channel)
{
    const struct machine *receiver = sim_find_machine(the_sim, to);

    if (the_sim->scripted || receiver == NULL)
        return (struct outflow){.acked_bytes = 0};
    return hop_outflow(&path_between(the_sim, mailbox->life->machine, receiver, channel)->hop, the_sim->now_us);
}

/* Only changes of the count of bytes matter. It grows with each message, and all the time while a slow path is busy. */
struct intake mailbox_intake(struct mailbox *mailbox, raft_id from, enum channel channel)
{
    struct sim *sim = the_sim;
    const struct machine *sender = sim_find_machine(sim, from);
    struct path *path = sender != NULL ? path_between(sim, sender, mailbox->life->machine, channel) : NULL;

    if (sim->scripted || path == NULL || !path->open)
        return (struct intake){.connection = 0};
    int64_t trickled_us = sim->now_us < path->busy_us ? sim->now_us : path->busy_us;
    uint64_t hopped = path->hop.bytes_per_second != 0 ? hop_outflow(&path->hop, sim->now_us).acked_bytes : 0;

    return (struct intake){.connection = path->link.connection,
                           .bytes = path->arrived + (uint64_t)trickled_us + hopped};
}

void mailbox_reconnect(struct mailbox *mailbox, raft_id to, enum channel channel)
{
    const struct machine *receiver = sim_find_machine(the_sim, to);

    if (!the_sim->scripted && receiver != NULL)
        path_break(the_sim, path_between(the_sim, mailbox->life->machine, receiver, channel));
}

/* ---- Connecting and disconnecting ---- */

static void path_retry(struct sim *sim, struct path *path, int64_t min_us, int64_t max_us)
{
    event_schedule(sim, &path->retry, sim->now_us + sim_draw(sim, min_us, max_us));
}

/* Closes a connection whose sender knows already. noticed_us: when the receiver notices, if its process still runs. */
static void path_close(struct sim *sim, struct path *path, int64_t noticed_us)
{
    if (!path->open)
        return;
    path->open = path->is_blocked = false;
    path->busy_us = 0;
    path->paced_bytes = 0;
    parcels_empty(&path->paced);
    hop_reset(&path->hop);
    event_cancel(sim, &path->pump);
    event_cancel(sim, &path->notice);
    parcels_empty(&path->held);
    tell_opener(sim, path, LETTER_LOST, NULL, sim->now_us);
    if (!is_process(path->to, path->to_life))
        return;
    path->closing = delivery_new(path->to, path->to_life, LETTER_DISCONNECTED, &path->link);
    path->closing->path = path;
    event_schedule(sim, &path->closing->event, noticed_us > path->latest_us ? noticed_us : path->latest_us);
}

static int64_t notice_us(struct sim *sim, const struct path *path, bool silently)
{
    if (silently || path->cut || path->is_blocked)
        return sim->now_us + KEEPALIVE_US + sim_draw(sim, 0, 1000000);
    return sim->now_us + sim_draw(sim, 10, NOTICE_US_MAX);
}

static bool is_of(const struct delivery *delivery, const struct path *path)
{
    const struct link *link = &delivery->link;

    return delivery->kind == LETTER_MESSAGE && delivery->to == path->to && link->peer == path->from->id &&
           link->channel == path->link.channel && link->incarnation == path->link.incarnation &&
           link->connection == path->link.connection;
}

static int compare_deliveries(const void *left, const void *right)
{
    const struct event *a = &(*(struct delivery *const *)left)->event, *b = &(*(struct delivery *const *)right)->event;

    if (a->due_us != b->due_us)
        return a->due_us < b->due_us ? -1 : 1;
    return a->sequence < b->sequence ? -1 : a->sequence > b->sequence;
}

/* When a connection is reset, messages that would arrive after a random time are lost. Often, all messages have arrived
 * by then. */
static void path_lose_late(struct sim *sim, const struct path *path)
{
    int64_t from_us = sim_draw(sim, sim->now_us, 2 * path->latest_us - sim->now_us);

    for (size_t i = 1; i <= sim->heap_count; i++) {
        struct delivery *delivery = (struct delivery *)sim->heap[i];

        if (delivery->event.fire == delivery_fire && is_of(delivery, path) && delivery->event.due_us >= from_us)
            delivery->lost = true;
    }
}

/* Delays all messages in their order, as if the receiver's thread had not run for a while. */
static void path_delay_late(struct sim *sim, struct path *path, int64_t late_us)
{
    size_t count = 0;
    struct delivery **late = calloc(sim->heap_count + 1, sizeof(struct delivery *));

    assert(late != NULL);
    for (size_t i = 1; i <= sim->heap_count; i++) {
        struct delivery *delivery = (struct delivery *)sim->heap[i];

        if (delivery->event.fire == delivery_fire && is_of(delivery, path))
            late[count++] = delivery;
    }
    qsort(late, count, sizeof(struct delivery *), compare_deliveries);
    for (size_t i = 0; i < count; i++)
        event_schedule(sim, &late[i]->event, late[i]->event.due_us + late_us);
    if (count > 0)
        path->latest_us += late_us;
    free(late);
}

static void path_break(struct sim *sim, struct path *path)
{
    if (!path->open)
        return;
    sim_trace(sim, "connection %d -> %d breaks", path->from->id, path->to->id);
    path_lose_late(sim, path);
    path_close(sim, path, notice_us(sim, path, false));
    path_retry(sim, path, 0, RETRY_US_MIN);
}

static void notice_fire(struct event *event)
{
    struct path *path = (struct path *)((char *)event - offsetof(struct path, notice)); // NOLINT

    path_close(the_sim, path, the_sim->now_us);
    path_retry(the_sim, path, RETRY_US_MIN, RETRY_US_MAX);
}

/* Lets both ends notice a dead connection now, because one of them sends something. */
static void path_hasten_closing(struct sim *sim, const struct path *path)
{
    int64_t soon_us = sim->now_us + NOTICE_US_MAX;

    if (path->closing != NULL && path->closing->event.place != 0 && path->closing->event.due_us > soon_us)
        event_schedule(sim, &path->closing->event, soon_us > path->latest_us ? soon_us : path->latest_us);
}

/* While the receiver still has a connection to an earlier process of the same node, it refuses a new one as a
 * duplicate. */
static bool is_refused_as_duplicate(struct sim *sim, const struct path *path)
{
    for (int channel = 0; channel < CHANNEL_COUNT; channel++) {
        const struct path *other = path_between(sim, path->from, path->to, (enum channel)channel);

        if (other->closing != NULL && other->link.incarnation != path->from->life->mailbox->incarnation)
            return true;
    }
    return false;
}

static bool belong_together(const struct mailbox *mailbox, const struct mailbox *other)
{
    if (cluster_uuid_is_none(&mailbox->settings.cluster_uuid) && cluster_uuid_is_none(&other->settings.cluster_uuid) &&
        members_checksum(&mailbox->settings.members) != members_checksum(&other->settings.members))
        return false;
    return cluster_uuid_fits(&mailbox->settings.cluster_uuid, &other->settings.cluster_uuid) &&
           mailbox->settings.feature_highest >= other->feature_level &&
           other->settings.feature_highest >= mailbox->feature_level;
}

/* FEATURE_BASIS is also the level of today's program with another state machine. */
uint32_t network_version(uint32_t feature_highest)
{
    if (feature_highest <= FEATURE_BASIS || feature_highest > FEATURE_EVICTION)
        return VERSION_CREDENTIALS;
    return feature_highest <= FEATURE_ANSWERS ? VERSION_DIARIES : VERSION_PROBES;
}

static struct introduction introduce(const struct mailbox *mailbox)
{
    const struct mailbox_settings *settings = &mailbox->settings;

    return (struct introduction){settings->data_id,
                                 settings->cluster_uuid,
                                 settings->rejoin_empty,
                                 settings->feature_allowed,
                                 settings->memory_bytes_max,
                                 settings->guarded_bytes_max,
                                 settings->takes_large_entries,
                                 network_version(settings->feature_highest),
                                 settings->lease_us,
                                 settings->format_allowed,
                                 mailbox->stance};
}

static void path_connect(struct sim *sim, struct path *path)
{
    const struct mailbox *mailbox = path->from->life->mailbox;
    struct introduction answer = introduce(path->to->life->mailbox);
    int64_t answer_us = draw_delay(sim);
    struct delivery *delivery;

    path->link.connection = path->link.incarnation == mailbox->incarnation ? path->link.connection + 1 : 1;
    path->link.incarnation = mailbox->incarnation;
    path->open = true;
    path->to_life = path->to->life->number;
    /* The real receiver never hears of a connection after a newer one: it refuses a hello that comes so late
     * (mail/arrivals.h). */
    path->opened_us = path->latest_us = latest(sim->now_us + draw_delay(sim), path->opened_us);
    path->latest_forward_us = path->opened_us;
    /* A letter about an older connection may still arrive. It is harmless, because a newer connection is open. */
    path->closing = NULL;
    delivery = delivery_new(path->to, path->to_life, LETTER_CONNECTED, &path->link);
    delivery->hello = introduce(mailbox);
    delivery->opened = path;
    delivery->opened_by_life = path->from->life->number;
    event_schedule(sim, &delivery->event, path->latest_us);
    /* The answer to the hello may take so long that the receiver uses the connection before its sender does. */
    tell_opener(sim, path, LETTER_REACHED, &answer, sim_draw(sim, sim->now_us, path->opened_us + answer_us));
    path_release_held(sim, path);
}

static bool can_reach(struct sim *sim, const struct path *path)
{
    const struct life *from = path->from->life, *to = path->to->life;

    return to != NULL && to->mailbox != NULL && !to->paused && !from->paused && !is_cut_off(sim, path);
}

static void tell_stance(struct sim *sim, const struct machine *from, struct machine *to)
{
    struct delivery *delivery = delivery_new(to, to->life->number, LETTER_NAMESAKE, &(struct link){.peer = from->id});

    delivery->hello = introduce(from->life->mailbox);
    event_schedule(sim, &delivery->event, sim->now_us + sim->network.delay_max_us);
}

/* Nodes of two clusters refuse each other, but learn each other's stance (mail/namesake.h). */
static void meet_namesake(struct sim *sim, const struct path *path)
{
    const struct mailbox *caller = path->from->life->mailbox, *acceptor = path->to->life->mailbox;

    if (path->link.channel != CHANNEL_URGENT || caller->stance == STANCE_NONE || acceptor->stance == STANCE_NONE ||
        cluster_uuid_fits(&caller->settings.cluster_uuid, &acceptor->settings.cluster_uuid))
        return;
    tell_stance(sim, path->from, path->to);
    tell_stance(sim, path->to, path->from);
}

static void retry_fire(struct event *event)
{
    struct path *path = (struct path *)event;

    if (path->open || path->from->life == NULL || path->from->life->mailbox == NULL ||
        !path->from->life->mailbox->called[path->to->position])
        return;
    bool reaches = can_reach(the_sim, path);
    if (reaches)
        meet_namesake(the_sim, path);
    if (reaches && belong_together(path->from->life->mailbox, path->to->life->mailbox)) {
        path_hasten_closing(the_sim, path);
        if (!is_refused_as_duplicate(the_sim, path)) {
            path_connect(the_sim, path);
            return;
        }
    }
    path_retry(the_sim, path, RETRY_US_MIN, RETRY_US_MAX);
}

static void keepalive_fire(struct event *event)
{
    const struct keepalive *keepalive = (const struct keepalive *)event;

    for (int channel = 0; channel < CHANNEL_COUNT; channel++) {
        struct path *path = path_between(the_sim, keepalive->from, keepalive->to, (enum channel)channel);

        if (!is_cut_off(the_sim, path))
            continue;
        path_close(the_sim, path, the_sim->now_us);
        parcels_empty(&path->held);
        path_retry(the_sim, path, RETRY_US_MIN, RETRY_US_MAX);
    }
}

/* The process at the receiving end has ended. The sender has not noticed yet. */
static void path_end_died(struct sim *sim, struct path *path, bool silently)
{
    if (path->open)
        event_schedule(sim, &path->notice, notice_us(sim, path_back(sim, path), silently));
}

static void paths_of_life_close(struct sim *sim, struct machine *machine, bool silently)
{
    for (int i = 0; i < sim->machine_count; i++)
        for (int channel = 0; channel < CHANNEL_COUNT && i != machine->position; channel++) {
            struct path *out = path_between(sim, machine, sim->machines[i], (enum channel)channel);

            path_close(sim, out, notice_us(sim, out, silently));
            parcels_empty(&out->held);
            path_end_died(sim, path_back(sim, out), silently);
        }
}

/* A restarted machine answers messages over a connection of its former life with a reset. */
static void path_reset(struct sim *sim, struct path *path)
{
    const struct life *life = path->to->life;

    if (path->open && life != NULL && life->mailbox != NULL && life->number != path->to_life)
        event_schedule(sim, &path->notice, sim->now_us + sim_draw(sim, 10, NOTICE_US_MAX));
}

static void mail_forget(struct events *events)
{
    struct event *event;

    while ((event = events_take(events)) != NULL)
        delivery_fire(event);
}

void network_life_ended(struct sim *sim, struct life *life, bool silently)
{
    if (life->mailbox != NULL && !sim->scripted)
        paths_of_life_close(sim, life->machine, silently);
    life->mailbox = NULL;
    life->paused = false;
    mail_forget(&life->postponed_mail); /* the receiver is gone */
}

/* ---- The mailbox ---- */

struct mailbox *mailbox_open(const struct mailbox_settings *settings, struct pile *pile, struct log *log,
                             struct mailraft_error *err)
{
    struct sim *sim = the_sim;
    struct mailbox *mailbox = memory_new(sizeof *mailbox);

    (void)log, (void)err;
    mailbox->life = sim->life;
    mailbox->settings = *settings;
    mailbox->pile = pile;
    random_bytes(&mailbox->incarnation, sizeof mailbox->incarnation);
    mailbox->incarnation |= 1; /* must not be 0 */
    sim->life->mailbox = mailbox;
    return mailbox;
}

bool mailbox_start(struct mailbox *mailbox, struct mailraft_error *err)
{
    struct sim *sim = the_sim;
    const struct machine *machine = mailbox->life->machine;

    (void)err;
    if (sim->scripted)
        return true;
    for (int i = 0; i < sim->machine_count; i++)
        for (int channel = 0; channel < CHANNEL_COUNT && i != machine->position; channel++) {
            struct path *out = path_between(sim, machine, sim->machines[i], (enum channel)channel);

            mailbox->called[i] = members_find(&mailbox->settings.members, sim->machines[i]->id) >= 0;
            path_retry(sim, out, 100, RETRY_US_MIN);
            if (!is_cut_off(sim, out))
                path_reset(sim, path_back(sim, out));
        }
    return true;
}

bool mailbox_call(struct mailbox *mailbox, raft_id id, const struct hints *hints, struct mailraft_error *err)
{
    const struct machine *to = sim_find_machine(the_sim, id);

    (void)hints, (void)err;
    if (the_sim->scripted || to == NULL || mailbox->called[to->position])
        return true;
    mailbox->called[to->position] = true;
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        path_retry(the_sim, path_between(the_sim, mailbox->life->machine, to, (enum channel)channel), 100,
                   RETRY_US_MIN);
    return true;
}

void mailbox_hang_up(struct mailbox *mailbox, raft_id id)
{
    const struct machine *to = sim_find_machine(the_sim, id);

    if (the_sim->scripted || to == NULL)
        return;
    mailbox->called[to->position] = false;
    for (int channel = 0; channel < CHANNEL_COUNT; channel++) {
        struct path *path = path_between(the_sim, mailbox->life->machine, to, (enum channel)channel);

        path_close(the_sim, path, notice_us(the_sim, path, false));
        parcels_empty(&path->held);
    }
}

uint64_t mailbox_incarnation(const struct mailbox *mailbox)
{
    return mailbox->incarnation;
}

void mailbox_set_uuid(struct mailbox *mailbox, const struct cluster_uuid *uuid)
{
    mailbox->settings.cluster_uuid = *uuid;
}

void mailbox_set_stance(struct mailbox *mailbox, enum stance stance)
{
    mailbox->stance = stance;
}

void mailbox_set_members(struct mailbox *mailbox, const struct members *members)
{
    (void)mailbox, (void)members; /* there are no certificates here */
}

void mailbox_set_feature_level(struct mailbox *mailbox, uint32_t level)
{
    mailbox->feature_level = level;
}

void mailbox_end_rejoin(struct mailbox *mailbox)
{
    mailbox->settings.rejoin_empty = false;
}

void mailbox_stop(struct mailbox *mailbox)
{
    struct life *life = mailbox->life;

    if (!the_sim->scripted)
        paths_of_life_close(the_sim, life->machine, false);
    life->mailbox = NULL;
}

void mailbox_free(struct mailbox *mailbox)
{
    memory_free(mailbox);
}

/* ---- The network as a whole ---- */

void network_init(struct sim *sim)
{
    sim->paths = calloc(1, sizeof *sim->paths);
    assert(sim->paths != NULL);
}

/* All lives have ended, so every message on its way is freed when it arrives. */
void network_fini(struct sim *sim)
{
    while (sim->heap_count > 0) {
        struct event *event = sim->heap[1];

        event_cancel(sim, event);
        if (event->fire == delivery_fire)
            delivery_free((struct delivery *)event);
    }
    for (int i = 0; i < sim->machine_count; i++)
        for (int j = 0; j < sim->machine_count; j++)
            for (int channel = 0; channel < CHANNEL_COUNT; channel++) {
                parcels_empty(&sim->paths->paths[i][j][channel].held);
                parcels_empty(&sim->paths->paths[i][j][channel].paced);
                hop_reset(&sim->paths->paths[i][j][channel].hop);
            }
    free(sim->paths);
}

static void path_init(struct sim *sim, struct machine *from, struct machine *to, enum channel channel)
{
    struct path *path = path_between(sim, from, to, channel);

    path->from = from;
    path->to = to;
    path->link = (struct link){.peer = from->id, .channel = channel};
    path->retry.fire = retry_fire;
    path->notice.fire = notice_fire;
    path->pump.fire = pump_fire;
}

static void add_way(struct sim *sim, struct machine *from, struct machine *to)
{
    struct keepalive *keepalive = &sim->paths->keepalives[from->position][to->position];

    keepalive->from = from;
    keepalive->to = to;
    keepalive->event.fire = keepalive_fire;
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        path_init(sim, from, to, (enum channel)channel);
}

void network_add_machine(struct sim *sim, struct machine *machine)
{
    for (int i = 0; i < sim->machine_count; i++) {
        add_way(sim, machine, sim->machines[i]);
        add_way(sim, sim->machines[i], machine);
    }
}

struct sim_network *sim_network(struct sim *sim)
{
    return &sim->network;
}

/* Cuts one direction for all channels, because the machines themselves do not reach each other. */
static void way_cut(struct sim *sim, const struct machine *from, const struct machine *to)
{
    int64_t dead_us = sim->now_us + KEEPALIVE_US + sim_draw(sim, 0, 1000000);

    if (from == to || path_between(sim, from, to, CHANNEL_URGENT)->cut)
        return;
    sim_trace(sim, "cut %d -> %d", from->id, to->id);
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        path_between(sim, from, to, (enum channel)channel)->cut = true;
    event_schedule(sim, &sim->paths->keepalives[from->position][to->position].event, dead_us);
    event_schedule(sim, &sim->paths->keepalives[to->position][from->position].event, dead_us);
}

void sim_cut(struct sim *sim, raft_id from, raft_id to)
{
    way_cut(sim, sim_machine(sim, from), sim_machine(sim, to));
}

void sim_isolate(struct sim *sim, raft_id id)
{
    const struct machine *machine = sim_machine(sim, id);

    for (int i = 0; i < sim->machine_count; i++) {
        way_cut(sim, machine, sim->machines[i]);
        way_cut(sim, sim->machines[i], machine);
    }
}

void sim_narrow(struct sim *sim, raft_id from, raft_id to, enum channel channel, size_t bytes)
{
    struct path *path = path_between(sim, sim_machine(sim, from), sim_machine(sim, to), channel);

    sim_trace(sim, "%d -> %d %s passes only messages below %zu bytes", from, to, CHANNEL_NAMES[channel], bytes);
    path->is_narrow = true;
    path->narrow_bytes = bytes;
}

void sim_throttle(struct sim *sim, raft_id from, raft_id to, enum channel channel, int64_t bytes_per_second)
{
    path_between(sim, sim_machine(sim, from), sim_machine(sim, to), channel)->bytes_per_second = bytes_per_second;
}

void sim_add_hop(struct sim *sim, raft_id from, raft_id to, int64_t bytes_per_second, int lost_percent)
{
    struct path *urgent = path_between(sim, sim_machine(sim, from), sim_machine(sim, to), CHANNEL_URGENT);

    sim_trace(sim, "%d -> %d carries %" PRId64 " bytes a second, and loses %d %%", from, to, bytes_per_second,
              lost_percent);
    for (int channel = 0; channel < CHANNEL_COUNT; channel++) {
        struct path *path = path_between(sim, urgent->from, urgent->to, (enum channel)channel);

        hop_reset(&path->hop);
        path->hop.bytes_per_second = lost_percent == 0 || path != urgent ? bytes_per_second : 0;
        path->hop.lost_percent = lost_percent;
        path->hop.free_us = lost_percent == 0 ? &urgent->hop_free_us : &path->hop_free_us;
    }
}

static void path_heal(struct sim *sim, struct path *path)
{
    bool held_up = path->cut || path->is_blocked;

    if (path->is_blocked && is_process(path->to, path->to_life))
        event_cancel(sim, &path->notice);
    path->cut = path->is_narrow = path->is_blocked = false;
    path_reset(sim, path); /* also if only the way back was cut */
    if (!held_up)
        return;
    if (path->open)
        path_release_held(sim, path);
    path_hasten_closing(sim, path);
}

void sim_heal_way(struct sim *sim, raft_id from, raft_id to)
{
    sim_trace(sim, "healed %d -> %d", from, to);
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        path_heal(sim, path_between(sim, sim_machine(sim, from), sim_machine(sim, to), (enum channel)channel));
}

void sim_heal(struct sim *sim)
{
    sim_trace(sim, "healed");
    for (int i = 0; i < sim->machine_count; i++)
        for (int j = 0; j < sim->machine_count; j++)
            for (int channel = 0; channel < CHANNEL_COUNT; channel++)
                path_heal(sim, path_between(sim, sim->machines[i], sim->machines[j], (enum channel)channel));
}

void sim_break_channel(struct sim *sim, raft_id from, raft_id to, enum channel channel)
{
    path_break(sim, path_between(sim, sim_machine(sim, from), sim_machine(sim, to), channel));
}

void sim_straggle(struct sim *sim, raft_id from, raft_id to, enum channel channel, int64_t late_us)
{
    struct path *path = path_between(sim, sim_machine(sim, from), sim_machine(sim, to), channel);

    if (!path->open)
        return;
    sim_trace(sim, "connection %d -> %d breaks, and what is on its way comes %lld us late", from, to,
              (long long)late_us);
    path_delay_late(sim, path, late_us);
    path_close(sim, path, notice_us(sim, path, false));
    path_retry(sim, path, 0, RETRY_US_MIN);
}

void sim_break_connection(struct sim *sim, raft_id from, raft_id to)
{
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        sim_break_channel(sim, from, to, (enum channel)channel);
}
