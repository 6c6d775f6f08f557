#include "redis/queue/local_reads.h"

#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "raft/requests/shortcut.h"
#include "redis/queue/outcomes.h"
#include "redis/queue/queue.h"

/* ---- Gathering ---- */

bool local_reads_may_take(const struct exchange *exchange)
{
    const struct sessions *sessions = exchange->session->sessions;
    return sessions->settings.shortcut != NULL && sessions->local_reads.resume_us == 0 &&
           exchange->needs == NEEDS_QUERY && exchange->is_plain;
}

void local_reads_add(struct sessions *sessions, struct letter *query)
{
    letter_list_add(&sessions->local_reads.gathered, query);
}

/* Returns when the next barrier may follow those under way, or CLOCK_NEVER if it waits for their end. */
static int64_t overlap_due_us(const struct sessions *sessions)
{
    const struct local_reads *reads = &sessions->local_reads;
    if (reads->gathered.first == NULL || reads->barrier_count == 0 || reads->barrier_count == LOCAL_BARRIERS_MAX)
        return CLOCK_NEVER;
    int64_t interval_us = min_rtt_interval_us(reads->min_rtt.us, sessions->settings.far_us);
    return interval_us != 0 ? reads->sent_us + interval_us : CLOCK_NEVER;
}

void local_reads_send(struct sessions *sessions)
{
    struct local_reads *reads = &sessions->local_reads;
    if (reads->gathered.first == NULL || (reads->barrier_count > 0 && clock_now_us() < overlap_due_us(sessions)))
        return;
    uint64_t flight = slots_add(&sessions->flights, &(struct flight){.exchange = NULL});
    reads->barriers[reads->barrier_count++] = (struct local_barrier){flight, reads->gathered};
    reads->gathered = (struct letter_list){0};
    reads->sent_us = clock_now_us();
    struct letter *barrier = letter_new(LETTER_BARRIER);
    barrier->view = sessions->status.view;
    barrier->proposer = (struct proposer){.pile = sessions->pile, .number = flight};
    letter_list_add(&sessions->letters, barrier);
}

/* Forgets the oldest barriers. A reply that still comes ends its flight like that of a client who is gone. */
static void end_barriers(struct local_reads *reads, size_t count)
{
    for (size_t i = 0; i < count; i++)
        letter_list_join(&reads->ended, &reads->barriers[i].queries);
    reads->barrier_count -= count;
    memmove(reads->barriers, reads->barriers + count, reads->barrier_count * sizeof *reads->barriers);
}

/* ---- Recalling ---- */

static void recall_all(struct sessions *sessions, struct letter_list *queries)
{
    sessions->local_reads.has_recalled |= queries->first != NULL;
    for (struct letter *query; (query = letter_list_take(queries)) != NULL; letter_free(query))
        outcomes_recall(sessions, query);
}

void local_reads_recall(struct sessions *sessions)
{
    struct local_reads *reads = &sessions->local_reads;
    end_barriers(reads, reads->barrier_count);
    reads->resume_us = 0;
    recall_all(sessions, &reads->ended);
    recall_all(sessions, &reads->gathered);
}

static void turn_to_leader(struct sessions *sessions)
{
    local_reads_recall(sessions);
    sessions->local_reads.resume_us = clock_now_us() + sessions->settings.heartbeat_us;
}

/* ---- The applier ---- */

static void hand_over(struct sessions *sessions, struct session *session, struct letter *query)
{
    struct local_reads *reads = &sessions->local_reads;
    if (reads->handed.size == 0)
        reads->progress_us = clock_now_us();
    buffer_put_u64(&reads->handed, query->proposer.number);
    session->pipeline.handed_flight = query->proposer.number;
    query->is_local = true;
    letter_list_add(&sessions->letters, query);
}

/* Forgets the first handed queries if they are answered. */
static void note_progress(struct sessions *sessions)
{
    struct local_reads *reads = &sessions->local_reads;
    struct mailraft_buffer *handed = &reads->handed;
    size_t done = 0;
    while (done < handed->size && slots_find(&sessions->flights, bytes_get_u64(handed->bytes + done)) == NULL)
        done += sizeof(uint64_t);
    if (done == 0)
        return;
    handed->size -= done;
    memmove(handed->bytes, handed->bytes + done, handed->size);
    reads->progress_us = clock_now_us();
}

/* A leader waits for its applier, because no other node could answer. */
static int64_t applier_due_us(const struct sessions *sessions)
{
    const struct local_reads *reads = &sessions->local_reads;
    if (reads->handed.size == 0 || sessions->status.leader_id == sessions->settings.id)
        return CLOCK_NEVER;
    return reads->progress_us + sessions->settings.heartbeat_us;
}

/* A slow query is no reason to give up, because the leader would take as long for it. */
static void watch_applier(struct sessions *sessions)
{
    struct local_reads *reads = &sessions->local_reads;
    note_progress(sessions);
    if (applier_due_us(sessions) == CLOCK_NEVER || clock_now_us() < applier_due_us(sessions))
        return;
    if (sessions->settings.store != NULL && store_figures(sessions->settings.store)->is_reading) {
        reads->progress_us = clock_now_us();
        return;
    }
    for (size_t at = 0; at < reads->handed.size; at += sizeof(uint64_t))
        queue_recall(sessions, bytes_get_u64(reads->handed.bytes + at));
    buffer_clear(&reads->handed);
    reads->has_recalled = true;
    turn_to_leader(sessions);
}

/* ---- Behind the barrier ---- */

static struct exchange *exchange_of(const struct sessions *sessions, const struct letter *query)
{
    return ((const struct flight *)slots_find(&sessions->flights, query->proposer.number))->exchange;
}

/* Returns whether this thread may answer a query. It serves all clients, so it takes only those that are short. */
static bool is_short(const struct exchange *exchange)
{
    const struct session *session = exchange->session;
    return exchange->is_fast && session->outcomes.answer_bytes <= ANSWER_SMALL &&
           (session->pipeline.handed_flight == 0 ||
            slots_find(&session->sessions->flights, session->pipeline.handed_flight) == NULL);
}

/* Turns a query into its reply. The letter gets the memory of the answer, and leaves its own for the next one. */
static void turn_into_reply(struct letter *query, struct mailraft_buffer *answer, raft_index index,
                            const struct laps *laps)
{
    struct mailraft_buffer bytes = query->request;
    uint64_t number = query->proposer.number;
    *query = (struct letter){
        .kind = LETTER_REPLY,
        .number = number,
        .reply = {
            .outcome = OUTCOME_READ, .index = index, .leader_id = NO_ONE, .stopwatch.laps = *laps, .bytes = *answer}};
    *answer = bytes;
    buffer_clear(answer);
}

/* Answers the first queries from the borrowed machine, a few at most. Returns their replies. */
static struct letter_list answer_some(struct sessions *sessions, struct letter_list *queries, struct read_point *point,
                                      const struct laps *laps)
{
    struct shortcut *shortcut = sessions->settings.shortcut;
    struct mailraft_buffer *answer = &sessions->local_reads.answer;
    const struct mailraft_buffer *requests[MAILRAFT_PREFETCH_MAX];
    struct letter_list replies = {0};
    size_t count = 0;
    for (const struct letter *each = queries->first; each != NULL && count < MAILRAFT_PREFETCH_MAX; each = each->next) {
        const struct exchange *exchange = exchange_of(sessions, each);
        if (exchange == NULL || !is_short(exchange))
            break;
        requests[count++] = &each->request;
    }
    if (count == 0 || !shortcut_borrow_behind(shortcut, point))
        return replies;
    shortcut_prefetch(shortcut, requests, count);
    for (size_t size = 0; count > 0 && size <= ANSWER_SMALL; count--) {
        if (!shortcut_try_read(shortcut, &queries->first->request, point->time_us, answer))
            break;
        size += answer->size;
        struct letter *query = letter_list_take(queries);
        turn_into_reply(query, answer, point->index, laps);
        letter_list_add(&replies, query);
    }
    shortcut_give_back(shortcut);
    return replies;
}

/* Hands a query to the applier, unless its client is gone. */
static void pass_on(struct sessions *sessions, struct letter *query, struct read_point point, const struct laps *laps)
{
    struct exchange *exchange = exchange_of(sessions, query);
    if (exchange == NULL) {
        outcomes_recall(sessions, query);
        letter_free(query);
        return;
    }
    query->index = point.index;
    query->time_us = point.time_us;
    query->proposer.stopwatch.laps = *laps;
    exchange->path = PATH_APPLIER;
    hand_over(sessions, exchange->session, query);
}

/* Replies are taken only after the machine was given back, because that runs the sessions' code. */
static void answer_all(struct sessions *sessions, struct read_point point, const struct laps *laps)
{
    struct letter_list *queries = &sessions->local_reads.ended;
    sessions->local_reads.has_read = true;
    while (queries->first != NULL) {
        struct letter_list replies = answer_some(sessions, queries, &point, laps);
        if (replies.first == NULL)
            pass_on(sessions, letter_list_take(queries), point, laps);
        for (struct letter *reply; (reply = letter_list_take(&replies)) != NULL;) {
            outcomes_take_reply(sessions, reply);
            letter_pool_put(&sessions->letter_pool, reply);
        }
    }
}

bool local_reads_take_reply(struct sessions *sessions, const struct letter *reply)
{
    struct local_reads *reads = &sessions->local_reads;
    const struct laps *laps = &reply->reply.stopwatch.laps;
    size_t place = 0;
    while (place < reads->barrier_count && reads->barriers[place].flight != reply->number)
        place++;
    if (place == reads->barrier_count)
        return false;
    queue_end_flight(sessions, reply->number);
    if (reply->reply.outcome != OUTCOME_READ) {
        turn_to_leader(sessions);
        return true;
    }
    if (laps->us[LAP_MAJORITY] > 0)
        min_rtt_note(&reads->min_rtt, laps->us[LAP_MAJORITY], clock_now_us());
    end_barriers(reads, place + 1);
    answer_all(sessions, (struct read_point){reply->reply.index, (int64_t)bytes_get_u64(reply->reply.bytes.bytes)},
               laps);
    return true;
}

/* ---- Rounds ---- */

bool local_reads_check(struct sessions *sessions)
{
    struct local_reads *reads = &sessions->local_reads;
    if (reads->resume_us != 0 && clock_now_us() >= reads->resume_us)
        reads->resume_us = 0;
    if (reads->handed.size > 0)
        watch_applier(sessions);
    bool has_recalled = reads->has_recalled;
    reads->has_recalled = false;
    return has_recalled;
}

int64_t local_reads_due_us(const struct sessions *sessions)
{
    return clock_earlier(overlap_due_us(sessions), applier_due_us(sessions));
}

void local_reads_fini(struct sessions *sessions)
{
    struct local_reads *reads = &sessions->local_reads;
    end_barriers(reads, reads->barrier_count);
    letter_list_free(&reads->gathered);
    letter_list_free(&reads->ended);
    buffer_fini(&reads->handed);
    buffer_fini(&reads->answer);
}
