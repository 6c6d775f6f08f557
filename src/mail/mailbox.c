#include "mail/mailbox.h"

#include <assert.h>

#include "base/credit.h"
#include "base/memory.h"
#include "mail/listener.h"
#include "mail/writer.h"

/* How much mail of one peer may lie on the pile, by channel. */
static const size_t CREDIT_BYTES[CHANNEL_COUNT] = {
    [CHANNEL_URGENT] = 256 * 1024, [CHANNEL_BULK] = 1024 * 1024, [CHANNEL_CLIENTS] = 1024 * 1024};

struct call {
    raft_id id; /* NO_ONE: we have hung up, and the writers are about to end */
    struct writers *writers;
};

struct mailbox {
    struct mailbox_shared shared;
    struct members members; /* are called at the start */
    struct arrivals *arrivals;
    struct listener listener;
    struct call *calls;
    size_t call_count;
    uint64_t hang_ups; /* the upper half of each connection number, so numbers keep growing after a hang-up */
};

static struct mailbox *mailbox_new(const struct mailbox_settings *settings, struct pile *pile, struct log *log,
                                   struct mailraft_error *err)
{
    struct mailbox *mailbox = memory_new(sizeof *mailbox);
    struct mailbox_shared *shared = &mailbox->shared;
    assert(members_find(&settings->members, settings->id) >= 0);
    if (!bell_init(&shared->stop, err)) {
        memory_free(mailbox);
        return NULL;
    }
    speaker_init(&shared->self, settings);
    shared->pile = pile;
    shared->log = log;
    shared->entry_bytes_max = settings->entry_bytes_max;
    shared->queue_us = settings->queue_us;
    complaints_init(&shared->complaints, log);
    mailbox->members = settings->members;
    for (int i = 0; settings->reach != NULL && i < settings->members.count; i++)
        if (settings->reach[i].port != 0)
            mailbox->members.list[i].peer = settings->reach[i];
    for (int i = 0; i < PEERS_MAX; i++)
        for (int channel = 0; channel < CHANNEL_COUNT; channel++)
            shared->credits[i][channel] = credit_new(CREDIT_BYTES[channel]);
    return mailbox;
}

void mailbox_free(struct mailbox *mailbox)
{
    if (mailbox == NULL)
        return;
    for (int i = 0; i < PEERS_MAX; i++)
        for (int channel = 0; channel < CHANNEL_COUNT; channel++)
            credit_abandon(mailbox->shared.credits[i][channel]); /* a letter for the clients may still have some */
    memory_free(mailbox->calls);
    complaints_fini(&mailbox->shared.complaints);
    speaker_fini(&mailbox->shared.self);
    bell_fini(&mailbox->shared.stop);
    memory_free(mailbox);
}

struct mailbox *mailbox_open(const struct mailbox_settings *settings, struct pile *pile, struct log *log,
                             struct mailraft_error *err)
{
    struct mailbox *mailbox = mailbox_new(settings, pile, log, err);
    if (mailbox == NULL)
        return NULL;
    mailbox->arrivals = arrivals_new(&mailbox->shared);
    if (listener_open(&mailbox->listener, &mailbox->shared, mailbox->arrivals, settings, err))
        return mailbox;
    arrivals_free(mailbox->arrivals);
    mailbox_free(mailbox);
    return NULL;
}

bool mailbox_start(struct mailbox *mailbox, struct mailraft_error *err)
{
    bool good = listener_start(&mailbox->listener, err);
    for (int i = 0; good && i < mailbox->members.count; i++) {
        const struct member *member = &mailbox->members.list[i];
        if (member->id != mailbox->shared.self.id)
            good = mailbox_call(mailbox, member->id, &(struct hints){1, {member->peer}}, err);
    }
    return good;
}

static struct call *find_call(const struct mailbox *mailbox, raft_id id)
{
    for (size_t i = 0; i < mailbox->call_count; i++)
        if (mailbox->calls[i].id == id)
            return &mailbox->calls[i];
    return NULL;
}

/* Frees the writers that have ended since we hung up. */
static void sweep_calls(struct mailbox *mailbox)
{
    for (size_t i = mailbox->call_count; i-- > 0;)
        if (writers_have_ended(mailbox->calls[i].writers)) {
            writers_stop(mailbox->calls[i].writers);
            mailbox->calls[i] = mailbox->calls[--mailbox->call_count];
        }
}

bool mailbox_call(struct mailbox *mailbox, raft_id id, const struct hints *hints, struct mailraft_error *err)
{
    sweep_calls(mailbox);
    const struct call *call = find_call(mailbox, id);
    if (call != NULL) {
        writers_redirect(call->writers, hints);
        return true;
    }
    struct writers *writers = writers_start(&mailbox->shared, id, hints, mailbox->hang_ups << 32, err);
    if (writers == NULL)
        return false;
    mailbox->calls = memory_resize(mailbox->calls, (mailbox->call_count + 1) * sizeof *mailbox->calls);
    mailbox->calls[mailbox->call_count++] = (struct call){id, writers};
    return true;
}

void mailbox_hang_up(struct mailbox *mailbox, raft_id id)
{
    struct call *call = find_call(mailbox, id);
    if (call == NULL)
        return;
    writers_close(call->writers);
    call->id = NO_ONE;
    mailbox->hang_ups++;
}

/* Takes the frame. */
static void send_frame(const struct mailbox *mailbox, raft_id to, enum channel channel, struct frame *frame)
{
    const struct call *call = find_call(mailbox, to);
    if (call != NULL)
        outbox_send(writers_outbox(call->writers, channel), frame);
    else
        frame_free(frame);
}

void mailbox_send(struct mailbox *mailbox, raft_id to, enum channel channel, const struct message *message,
                  const struct batch *entries)
{
    assert(entries == NULL || channel == CHANNEL_BULK);
    send_frame(mailbox, to, channel, wire_write_message(message, entries, true));
}

void mailbox_forward(struct mailbox *mailbox, raft_id to, const struct message *message,
                     const struct mailraft_buffer *body, struct mailraft_buffer *large)
{
    struct message sized = *message;
    assert(body->size <= BODY_BYTES_MAX);
    sized.large_bytes = large->size;
    struct frame *frame = wire_write_body(&sized, body->bytes, body->size);
    frame_add_large(frame, large);
    send_frame(mailbox, to, CHANNEL_CLIENTS, frame);
}

size_t mailbox_waiting_bytes(struct mailbox *mailbox, raft_id to, enum channel channel)
{
    const struct call *call = find_call(mailbox, to);
    return call != NULL ? outbox_waiting_bytes(writers_outbox(call->writers, channel)) : 0;
}

struct outflow mailbox_outflow(struct mailbox *mailbox, raft_id to, enum channel channel)
{
    const struct call *call = find_call(mailbox, to);
    return call != NULL ? outbox_outflow(writers_outbox(call->writers, channel)) : (struct outflow){.acked_bytes = 0};
}

struct intake mailbox_intake(struct mailbox *mailbox, raft_id from, enum channel channel)
{
    return arrivals_intake(mailbox->arrivals, from, channel);
}

struct duplicate mailbox_duplicate(struct mailbox *mailbox)
{
    return arrivals_duplicate(mailbox->arrivals);
}

void mailbox_reconnect(struct mailbox *mailbox, raft_id to, enum channel channel)
{
    const struct call *call = find_call(mailbox, to);
    if (call != NULL)
        outbox_give_up(writers_outbox(call->writers, channel));
}

uint64_t mailbox_incarnation(const struct mailbox *mailbox)
{
    return mailbox->shared.self.incarnation;
}

void mailbox_set_uuid(struct mailbox *mailbox, const struct cluster_uuid *uuid)
{
    speaker_set_uuid(&mailbox->shared.self, uuid);
}

void mailbox_set_feature_level(struct mailbox *mailbox, uint32_t level)
{
    speaker_set_feature_level(&mailbox->shared.self, level);
}

void mailbox_end_rejoin(struct mailbox *mailbox)
{
    mailbox->shared.self.rejoin_empty = false;
}

void mailbox_set_stance(struct mailbox *mailbox, enum stance stance)
{
    speaker_set_stance(&mailbox->shared.self, stance);
}

void mailbox_set_members(struct mailbox *mailbox, const struct members *members)
{
    speaker_set_members(&mailbox->shared.self, members);
}

static void close_credits(struct mailbox_shared *shared)
{
    for (int i = 0; i < PEERS_MAX; i++)
        for (int channel = 0; channel < CHANNEL_COUNT; channel++)
            credit_close(shared->credits[i][channel]);
}

void mailbox_stop(struct mailbox *mailbox)
{
    bell_ring(&mailbox->shared.stop);
    for (size_t i = 0; i < mailbox->call_count; i++)
        writers_close(mailbox->calls[i].writers);
    close_credits(&mailbox->shared);
    arrivals_shut(mailbox->arrivals);
    listener_stop(&mailbox->listener);
    while (mailbox->call_count > 0)
        writers_stop(mailbox->calls[--mailbox->call_count].writers);
    arrivals_free(mailbox->arrivals);
}
