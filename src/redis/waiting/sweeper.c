#include "redis/waiting/sweeper.h"

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/queue/errand.h"
#include "store/waiting/leases.h"

#define HEAD_BYTES (1 + sizeof(uint64_t)) /* of the answer to a check */

struct sweeper {
    raft_term term;               /* in which the last check was sent */
    int64_t check_us;             /* when the next one is due */
    bool must_log;                /* its answer has asked for an entry, which was not sent yet ... */
    struct mailraft_buffer lease; /* ... with this argument */
};

static void put_errand(struct sessions *sessions, struct store_request *request)
{
    struct sweeper *sweeper = sessions->sweeper;
    bool logs = sweeper->must_log && sweeper->term == sessions->status.term;
    uint64_t term = sweeper->term = sessions->status.term;
    sweeper->must_log = false;
    sessions->errands[ERRAND_LEASES].is_query = !logs;
    if (logs)
        store_request_op(request, STORE_END_LEASE, &(struct text){sweeper->lease.bytes, sweeper->lease.size}, 1);
    else
        store_request_op(request, STORE_CHECK_LEASES, (struct text[]){text_from_u64s(&term, 1)}, 1);
}

static void take_answer(struct sessions *sessions, struct text answer)
{
    struct sweeper *sweeper = sessions->sweeper;
    sweeper->must_log = text_begins(answer, "E");
    if (sweeper->must_log || text_begins(answer, "W"))
        sweeper->check_us = clock_now_us() + (int64_t)text_u64((struct text){answer.bytes + 1, answer.size - 1}, 0);
    else if (!text_begins(answer, ":"))
        sweeper->check_us = clock_now_us() + LEASE_CHECK_US;
    buffer_clear(&sweeper->lease);
    if (sweeper->must_log)
        mailraft_buffer_put(&sweeper->lease, answer.bytes + HEAD_BYTES, answer.size - HEAD_BYTES);
    errand_want(&sessions->errands[ERRAND_LEASES], sweeper->must_log ? 0 : sweeper->check_us);
}

void sweeper_init(struct sessions *sessions)
{
    sessions->sweeper = memory_new(sizeof *sessions->sweeper);
    sessions->errands[ERRAND_LEASES] = (struct errand){
        .put = put_errand, .done = take_answer, .is_for_leader = true, .is_wanted = sessions->settings.store != NULL};
}

void sweeper_fini(struct sessions *sessions)
{
    buffer_fini(&sessions->sweeper->lease);
    memory_free(sessions->sweeper);
}
