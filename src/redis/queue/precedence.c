#include "redis/queue/precedence.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "data/tree.h"
#include "store/request.h"

#define BUCKET_COUNT 1024 /* channels that share a bucket wait for each other's changes, which only costs time */

struct precedence {
    /* The newest ticket of each kind of change; 0: none. */
    uint64_t any, pattern, notification;
    uint64_t channels[BUCKET_COUNT];

    uint64_t settled;       /* nothing waits for tickets up to this one */
    struct tree stragglers; /* the order of each item is an arrival */
    struct forest forest;
    size_t applicant_count;
    uint64_t applied_for; /* the newest ticket when the last applicant was removed */
    bool has_moved;
};

/* The changes and stragglers that a request could notice. */
struct dependence {
    uint64_t ticket;
    bool on_stragglers, on_applicants;
};

void precedence_init(struct sessions *sessions)
{
    sessions->precedence = memory_new(sizeof *sessions->precedence);
}

void precedence_fini(struct sessions *sessions)
{
    assert(sessions->precedence->stragglers.tally.count == 0);
    forest_fini(&sessions->precedence->forest);
    memory_free(sessions->precedence);
}

/* ---- Changes and stragglers ---- */

static size_t bucket_of(struct text channel)
{
    static const uint8_t NO_SECRET[KEYSPACE_SECRET_BYTES];
    return text_hash(channel, NO_SECRET) % BUCKET_COUNT;
}

/* Returns whether a name may cover the channels of keyspace notifications, which all begin alike. */
static bool may_hear_notifications(enum subscription_kind kind, struct text name)
{
    static const char BEGIN[] = "__key";
    size_t same = 0;
    while (same < name.size && same < strlen(BEGIN) && name.bytes[same] == (uint8_t)BEGIN[same])
        same++;
    if (same == strlen(BEGIN))
        return true;
    return kind == SUBSCRIPTION_PATTERN && same < name.size && strchr("*?[\\", name.bytes[same]) != NULL;
}

void precedence_note_change(struct sessions *sessions, enum subscription_kind kind, struct text name, uint64_t ticket)
{
    struct precedence *precedence = sessions->precedence;
    precedence->any = ticket;
    if (kind == SUBSCRIPTION_PATTERN)
        precedence->pattern = ticket;
    else
        precedence->channels[bucket_of(name)] = ticket;
    if (may_hear_notifications(kind, name))
        precedence->notification = ticket;
}

void precedence_settle_changes(struct sessions *sessions, uint64_t ticket)
{
    struct precedence *precedence = sessions->precedence;
    if (ticket <= precedence->settled)
        return;
    precedence->settled = ticket;
    precedence->has_moved = true;
}

static bool is_straggler(const struct precedence *precedence, const struct exchange *exchange)
{
    size_t rank;
    return precedence->stragglers.tally.count > 0 &&
           tree_seek(&precedence->stragglers, exchange->arrival, text_from(""), &rank);
}

void precedence_add_straggler(const struct exchange *exchange)
{
    struct precedence *precedence = exchange->session->sessions->precedence;
    if (!exchange->session->choked)
        tree_put(&precedence->forest, &precedence->stragglers,
                 (struct item){exchange->arrival, text_from(""), text_from("")});
}

void precedence_remove_straggler(const struct exchange *exchange)
{
    struct precedence *precedence = exchange->session->sessions->precedence;
    if (!is_straggler(precedence, exchange))
        return;
    tree_remove(&precedence->forest, &precedence->stragglers, exchange->arrival, text_from(""));
    forest_sweep(&precedence->forest, SIZE_MAX);
    precedence->has_moved = true;
}

void precedence_add_applicant(const struct exchange *inquiry)
{
    struct session *session = inquiry->session;
    session->is_applicant = !session->choked && inquiry == STAILQ_FIRST(&session->queue.exchanges);
    session->sessions->precedence->applicant_count += session->is_applicant;
}

void precedence_remove_applicant(struct session *session)
{
    struct precedence *precedence = session->sessions->precedence;
    if (!session->is_applicant)
        return;
    session->is_applicant = false;
    precedence->applicant_count--;
    precedence->applied_for = precedence->any;
    precedence->has_moved = true;
}

void precedence_note_answer(const struct session *session)
{
    struct sessions *sessions = session->sessions;
    if (session->blocking != NULL && is_straggler(sessions->precedence, session->blocking))
        sessions->flowing_us = session->outcomes.answered_us;
}

bool precedence_has_moved(struct sessions *sessions)
{
    bool has_moved = sessions->precedence->has_moved;
    sessions->precedence->has_moved = false;
    return has_moved;
}

/* ---- Requests ---- */

static uint64_t later(uint64_t ticket, uint64_t other)
{
    return ticket > other ? ticket : other;
}

static uint64_t ticket_for(const struct precedence *precedence, enum store_op op, const struct text *arguments,
                           size_t count)
{
    switch (op) {
    case STORE_PUBLISH:
    case STORE_SPUBLISH:
        return count > 0 ? later(precedence->channels[bucket_of(arguments[0])], precedence->pattern) : 0;
    case STORE_PUBSUB_CHANNELS:
    case STORE_PUBSUB_NUMPAT:
    case STORE_PUBSUB_NUMSUB:
    case STORE_PUBSUB_SHARDCHANNELS:
    case STORE_PUBSUB_SHARDNUMSUB:
        return precedence->any;
    default:
        return store_op_is_read(op) ? 0 : precedence->notification;
    }
}

static struct dependence dependence_of(const struct exchange *exchange)
{
    const struct precedence *precedence = exchange->session->sessions->precedence;
    struct dependence dependence = {0, false, false};
    struct store_contents contents;
    if (exchange->is_once) /* SCRIPT KILL must not wait for anything that waits for the script */
        return dependence;
    if (exchange->has_script)
        return (struct dependence){precedence->any, true, true};
    if ((exchange->needs != NEEDS_COMMAND && exchange->needs != NEEDS_QUERY) ||
        !store_contents_read(&contents, exchange->bytes.bytes, exchange->bytes.size, false))
        return dependence;
    struct text *arguments = memory_resize(NULL, (contents.arguments_max + 1) * sizeof *arguments);
    for (size_t i = 0, count; i < contents.ops; i++) {
        enum store_op op = store_contents_take_op(&contents, arguments, &count);
        dependence.ticket = later(dependence.ticket, ticket_for(precedence, op, arguments, count));
        dependence.on_stragglers |= op == STORE_XADD;
        dependence.on_applicants |= op == STORE_PUBLISH || op == STORE_SPUBLISH;
    }
    memory_free(arguments);
    return dependence;
}

void precedence_stamp(struct exchange *exchange)
{
    const struct precedence *precedence = exchange->session->sessions->precedence;
    exchange->ticket = precedence->any > precedence->settled ? dependence_of(exchange).ticket : 0;
}

static bool follows_straggler(const struct precedence *precedence, const struct exchange *exchange)
{
    return precedence->stragglers.tally.count > 0 && tree_at(&precedence->stragglers, 0).order < exchange->arrival;
}

enum hold precedence_hold(const struct exchange *exchange)
{
    const struct precedence *precedence = exchange->session->sessions->precedence;
    bool has_applicants = precedence->applicant_count > 0 || precedence->applied_for > precedence->settled;
    if (exchange->ticket > precedence->settled)
        return HOLD_SUBSCRIPTION;
    if (has_applicants && dependence_of(exchange).on_applicants)
        return HOLD_APPLICANT;
    return follows_straggler(precedence, exchange) && dependence_of(exchange).on_stragglers ? HOLD_STRAGGLER
                                                                                            : HOLD_NONE;
}
