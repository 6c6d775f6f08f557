#include "redis/waiting/receipts.h"

#include <string.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/queue/errand.h"
#include "redis/queue/queue.h"
#include "redis/waiting/blocked.h"
#include "store/request.h"
#include "store/waiting/waiters.h"

#define RECEIPT_BYTES      (RECEIPT_FIELD_COUNT * sizeof(uint64_t))
#define RECEIPTS_BYTES_MAX (160 * RECEIPT_BYTES)    /* in one errand; this fits into the smallest entry */
#define UNSENT_BYTES_MAX   (4 * RECEIPTS_BYTES_MAX) /* of receipts that wait, in case their workers block again */

#define POLL_US        6000
#define DRAIN_STALL_US 2000000 /* replaces client_stall_us in a drain, which keeps all other clients waiting */
#define RECORDING_US   1500000 /* Celery has recorded a job by then */

/* A poll skips receipts below this age. A quick worker's next pop takes their place, so they need no entry. */
#define FRESH_US 3000

struct receipts {
    struct mailraft_buffer list; /* that the store may not have yet ... */
    size_t sent_bytes;           /* ... and how many of them are in the errand in flight */
    bool was_refused;            /* the leader has refused the last receipts, as it does if the disks are full */
    TAILQ_HEAD(, open_receipts) open;
    int64_t poll_us;
};

struct open_receipt {
    STAILQ_ENTRY(open_receipt) in_list;
    struct receipt receipt;
    uint64_t end;        /* the answer ends at this byte of the connection's output; UINT64_MAX: it is not sent yet */
    int64_t recorded_us; /* when Celery is taken to have recorded the job */
    enum {
        JOB_KEPT,
        JOB_UNRECORDED,
        JOB_DROPPED
    } job; /* what the client does with the answer; see Celery in receipts.h */
};

/* The open receipts of one session. There is at least one. */
struct open_receipts {
    TAILQ_ENTRY(open_receipts) in_open;
    struct session *session;
    STAILQ_HEAD(, open_receipt) list; /* the oldest first */
    struct open_receipt *newest;
    uint64_t acknowledged; /* bytes, at the last look ... */
    int64_t progress_us;   /* ... and when that number has last grown */
    int64_t began_us;
};

/* ---- The errand ---- */

static void put_attend(struct sessions *sessions, struct store_request *request)
{
    struct receipts *all = sessions->receipts;
    uint64_t process = sessions->process_id;
    size_t most = RECEIPTS_BYTES_MAX;
    if (sessions->drain.phase != DRAIN_NONE) /* it has time for few commits */
        most = MAX(most, errand_bytes_max(sessions) / 2 / RECEIPT_BYTES * RECEIPT_BYTES);
    all->sent_bytes = MIN(all->list.size, most);
    const struct text arguments[] = {text_from_u64s(&process, 1), {all->list.bytes, all->sent_bytes}};
    store_request_op(request, STORE_ATTEND, arguments, 2);
}

static void put_reminder(struct sessions *sessions, struct store_request *request)
{
    uint64_t process = sessions->process_id;
    store_request_op(request, STORE_ATTEND, (struct text[]){text_from_u64s(&process, 1), text_from("")}, 2);
}

static bool has_some_to_log(const struct receipts *all)
{
    return all->list.size > 0 && !all->was_refused;
}

bool receipts_are_pending(const struct sessions *sessions)
{
    return has_some_to_log(sessions->receipts) || !TAILQ_EMPTY(&sessions->receipts->open);
}

void receipts_want_errand(struct sessions *sessions, bool is_urgent)
{
    is_urgent |= (sessions->drain.phase != DRAIN_NONE || sessions->status.settling_us != 0) &&
                 has_some_to_log(sessions->receipts);
    errand_want(&sessions->errands[ERRAND_WAITERS], is_urgent ? 0 : clock_now_us() + ERRAND_RENEWAL_US);
}

static void end_attend(struct sessions *sessions, struct text answer)
{
    struct receipts *all = sessions->receipts;
    bool has_sent = text_equals(answer, text_from("+OK\r\n")) && all->sent_bytes > 0;
    all->was_refused = !has_sent && all->sent_bytes > 0;
    if (has_sent) {
        all->list.size -= all->sent_bytes;
        memmove(all->list.bytes, all->list.bytes + all->sent_bytes, all->list.size);
    }
    if (blocked_count(sessions) > 0 || all->list.size > 0 || !TAILQ_EMPTY(&all->open))
        receipts_want_errand(sessions, has_sent && all->sent_bytes == RECEIPTS_BYTES_MAX);
    all->sent_bytes = 0;
}

void receipts_init(struct sessions *sessions)
{
    sessions->receipts = memory_new(sizeof *sessions->receipts);
    TAILQ_INIT(&sessions->receipts->open);
    sessions->errands[ERRAND_WAITERS] =
        (struct errand){.put = put_attend, .put_reminder = put_reminder, .done = end_attend};
}

void receipts_fini(struct sessions *sessions)
{
    buffer_fini(&sessions->receipts->list);
    memory_free(sessions->receipts);
}

void receipts_add(struct sessions *sessions, struct receipt receipt, bool is_urgent)
{
    struct mailraft_buffer *list = &sessions->receipts->list;
    text_put_u64s(list, (uint64_t[]){receipt.number, receipt.sequence, receipt.is_delivered}, RECEIPT_FIELD_COUNT);
    receipts_want_errand(sessions, is_urgent || !receipt.is_delivered || list->size >= UNSENT_BYTES_MAX);
}

void receipts_drop(struct sessions *sessions, uint64_t number)
{
    struct mailraft_buffer *list = &sessions->receipts->list;
    size_t end = list->size, sent_bytes = sessions->receipts->sent_bytes;
    size_t first = end > sent_bytes + UNSENT_BYTES_MAX ? end - UNSENT_BYTES_MAX : sent_bytes;
    while (end > first && bytes_get_u64(list->bytes + end - RECEIPT_BYTES) != number)
        end -= RECEIPT_BYTES;
    if (end <= first)
        return;
    memmove(list->bytes + end - RECEIPT_BYTES, list->bytes + end, list->size - end);
    list->size -= RECEIPT_BYTES;
}

/* ---- Open receipts ---- */

static struct open_receipts *new_open_receipts(struct session *session)
{
    struct receipts *all = session->sessions->receipts;
    struct open_receipts *open = memory_new(sizeof *open);
    open->session = session;
    open->began_us = open->progress_us = clock_now_us();
    STAILQ_INIT(&open->list);
    if (TAILQ_EMPTY(&all->open))
        all->poll_us = open->began_us + POLL_US;
    TAILQ_INSERT_TAIL(&all->open, open, in_open);
    return open;
}

void receipts_open(const struct exchange *exchange, bool is_celery)
{
    struct session *session = exchange->session;
    if (session->open_receipts == NULL)
        session->open_receipts = new_open_receipts(session);
    struct open_receipt *added = memory_new(sizeof *added);
    *added = (struct open_receipt){.receipt = {session->waiter_number, exchange->number, false},
                                   .end = UINT64_MAX,
                                   .job = is_celery ? JOB_UNRECORDED : JOB_KEPT};
    STAILQ_INSERT_TAIL(&session->open_receipts->list, added, in_list);
    session->open_receipts->newest = added;
}

/* The newest receipt is that of this answer, because the next blocking command waits until the answer has left. */
void receipts_note_sent(const struct exchange *exchange)
{
    const struct session *session = exchange->session;
    session->open_receipts->newest->end = session->sessions->connection.load(session->connection).given_bytes;
    session->open_receipts->newest->recorded_us = clock_now_us() + RECORDING_US;
}

/* Celery also closes its connections after a command has failed. So a close only ends the wait if a leader answers. */
void receipts_note_input(struct session *session, bool is_close)
{
    struct open_receipt *open;
    if (session->open_receipts == NULL)
        return;
    STAILQ_FOREACH (open, &session->open_receipts->list, in_list) {
        if (open->job != JOB_UNRECORDED || open->end == UINT64_MAX)
            continue;
        if (is_close)
            open->recorded_us = 0;
        else
            open->job = JOB_KEPT;
    }
}

/* Returns whether it is known what has become of a job that has reached the client's machine. */
static bool decide_job(const struct sessions *sessions, struct open_receipt *open)
{
    if (open->job != JOB_UNRECORDED)
        return true;
    if (sessions->outage.lasts)
        open->job = JOB_DROPPED;
    else if (sessions->drain.phase != DRAIN_NONE || (sessions->status.open && clock_now_us() >= open->recorded_us))
        open->job = JOB_KEPT;
    return open->job != JOB_UNRECORDED;
}

static void complete_oldest(struct session *session, bool is_delivered, bool is_urgent)
{
    struct open_receipts *open = session->open_receipts;
    struct open_receipt *oldest = STAILQ_FIRST(&open->list);
    oldest->receipt.is_delivered = is_delivered;
    is_urgent |= oldest->receipt.number != session->waiter_number; /* the next command stands only for its own waiter */
    receipts_add(session->sessions, oldest->receipt, is_urgent);
    STAILQ_REMOVE_HEAD(&open->list, in_list);
    memory_free(oldest);
    if (!STAILQ_EMPTY(&open->list))
        return;
    TAILQ_REMOVE(&session->sessions->receipts->open, open, in_open);
    memory_free(open);
    session->open_receipts = NULL;
}

bool receipts_settle(struct session *session, bool is_urgent)
{
    struct open_receipts *open = session->open_receipts;
    if (open == NULL)
        return true;
    uint64_t acknowledged = session->sessions->connection.acknowledged(session->connection);
    if (acknowledged > open->acknowledged) {
        open->acknowledged = acknowledged;
        open->progress_us = clock_now_us();
    }
    while (session->open_receipts != NULL) {
        struct open_receipt *oldest = STAILQ_FIRST(&open->list);
        if (oldest->end > acknowledged || !decide_job(session->sessions, oldest))
            break;
        if (oldest->job == JOB_DROPPED && oldest->receipt.number == session->waiter_number)
            session->waiter_number = 0; /* the next command must not count as this receipt */
        complete_oldest(session, oldest->job == JOB_KEPT, is_urgent);
    }
    return session->open_receipts == NULL;
}

void receipts_end_session(struct session *session)
{
    receipts_settle(session, true);
    while (session->open_receipts != NULL)
        complete_oldest(session, false, true);
}

static void poll_session(struct session *session, int64_t now_us)
{
    const struct sessions *sessions = session->sessions;
    bool holds_others = sessions->drain.phase > DRAIN_SERVING || sessions->status.settling_us != 0;
    int64_t stall_us = holds_others ? DRAIN_STALL_US : sessions->settings.client_stall_us;
    if (receipts_settle(session, true))
        queue_flush(session); /* it may be closing */
    else if (now_us >= session->open_receipts->progress_us + stall_us &&
             STAILQ_FIRST(&session->open_receipts->list)->end > session->open_receipts->acknowledged)
        sessions->connection.reset(session->connection, "it does not acknowledge an element of redeliver-pops");
}

void receipts_poll(struct sessions *sessions, int64_t now_us)
{
    if (now_us < receipts_due_us(sessions))
        return;
    sessions->receipts->poll_us = now_us + POLL_US;
    for (struct open_receipts *open = TAILQ_FIRST(&sessions->receipts->open), *next; open != NULL; open = next) {
        next = TAILQ_NEXT(open, in_open);
        if (now_us >= open->began_us + FRESH_US)
            poll_session(open->session, now_us);
    }
}

int64_t receipts_due_us(const struct sessions *sessions)
{
    return TAILQ_EMPTY(&sessions->receipts->open) ? CLOCK_NEVER : sessions->receipts->poll_us;
}
