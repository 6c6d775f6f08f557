/* execution.c - runs the operations of one request, for an entry, a trial or a query. */
#include <stdatomic.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "data/journal.h"
#include "store/atomicity.h"
#include "store/eviction/use_tracker.h"
#include "store/operations.h"
#include "store/request.h"
#include "store/scripts/scripts.h"
#include "store/store_state.h"
#include "store/users/known_users.h"
#include "store/users/stored_users.h"
#include "store/waiting/channels.h"
#include "store/waiting/waiters.h"

/* The array exists even if it is empty, because operations compute its end. */
static void reserve_arguments(struct store *store, size_t count)
{
    if (count < store->arguments_room)
        return;
    store->arguments_room = count + 1;
    store->arguments = memory_resize(store->arguments, store->arguments_room * sizeof *store->arguments);
}

/* Runs the request's next operation. If nobody on this node waits for the answer, a read has nothing to do. call:
 * complete but for the database and the arguments. */
static bool names_elements(enum store_op op)
{
    return op == STORE_SADD || op == STORE_SREM || op == STORE_ZADD || op == STORE_ZREM || op == STORE_HDEL;
}

static void run_next(struct store *store, struct store_contents *contents, struct store_call *call)
{
    enum store_op op = store_contents_take_op(contents, store->arguments, &call->count);
    store->news.point.step += store->news.author != BY_STORE;
    if (STORE_OPERATIONS[op].read && !call->awaited)
        return;
    size_t began = call->out->size;
    call->keyspace = databases_at(store->databases, contents->database);
    call->arguments = store->arguments;
    if ((contents->flags & STORE_TRIED) != 0) /* the trial has allowed this work, so it must not be refused now */
        call->worked = call->taken_bytes = 0;
    if (contents->needs_trial)
        scripts_run(store->scripts, op, contents->database, call);
    else
        store_run(op, call);
    if (store->news.has_absent && names_elements(op) && (call->out->size == began || call->out->bytes[began] != '-'))
        news_put_change(call->news, REPORT_MEANT, contents->database, KEY_CHANGED, call->arguments[0]);
    store_bound_answer(call, began);
}

bool store_watches_hold(const struct store *store, struct store_contents *contents)
{
    bool unchanged = true;
    for (size_t i = 0; i < contents->watches; i++) {
        uint64_t version;
        struct text key = store_contents_take_watch(contents, &version);
        const struct keyspace *keyspace = databases_at(store->databases, contents->database);
        unchanged &= (contents->flags & STORE_TRIED) != 0 ? keyspace_is_unchanged(keyspace, key, version)
                                                          : keyspace_seems_unchanged(keyspace, key, version);
    }
    return unchanged;
}

static void run_all(struct store *store, struct store_contents *contents, struct store_call *call)
{
    uint64_t random = call->random;
    if (!store_check_transaction(contents, call))
        return;
    reply_put_array(call->out, contents->ops);
    for (size_t i = 0; i < contents->ops; i++) {
        call->random = store_next_random(&random);
        run_next(store, contents, call);
        if (!call->awaited)
            buffer_clear(call->out);
        if (store_is_refused(call) || (call->is_overworked && (contents->flags & STORE_TRIED) == 0))
            return;
    }
}

/* Runs all operations. If a limit refuses a write, takes back their changes, their answers, their news, and what they
 * mean for waiters. */
static void run_all_or_none(struct store *store, struct store_contents *contents, struct store_call *call)
{
    struct journal journal = {.observer = {store_see_key, store}, .version = call->index, .may_stay = true};
    struct collection ready = collection_copy(&store->ready);
    size_t began = call->out->size, news_size = store->news.out != NULL ? store->news.out->size : 0;
    databases_open_journal(store->databases, &journal, call->time_us);
    run_all(store, contents, call);
    if (!call->is_overworked && !store_is_refused(call)) {
        databases_accept_journal(store->databases);
        collection_clear(&ready);
        return;
    }
    databases_close_journal(store->databases);
    collection_clear(&store->ready);
    store->ready = ready;
    if (store->news.out != NULL)
        store->news.out->size = news_size;
    channels_load_events(store->databases, &store->news);
    call->out->size = began;
    atomicity_put_error(contents, call);
}

static void run_transaction(struct store *store, struct store_contents *contents, struct store_call *call)
{
    buffer_clear(&store->refusal);
    if (call->feature_level >= FEATURE_ATOMICITY && !call->is_repeated)
        call->refusal = &store->refusal;
    if (!store_watches_hold(store, contents))
        reply_put_null_array(call->out, call->resp3);
    else if (atomicity_needs_journal(contents, store->arguments, call))
        run_all_or_none(store, contents, call);
    else
        run_all(store, contents, call);
}

/* Returns whether the user of a request has not changed since its node checked it. Otherwise puts the stale answer. A
 * trial always looks at the data, so that its effects watch the user. It passes on no record that it may still undo. */
static bool check_user(const struct store *store, const struct store_contents *contents, struct store_call *call)
{
    if (!contents->is_for_user || call->feature_level < FEATURE_USERS || call->is_repeated)
        return true;
    if ((store->trial.databases == NULL && !known_users_overtake(store->users, contents->stamp)) ||
        !stored_users_overtake(store->databases, contents->stamp))
        return true;
    stale_answer_begin(call->out);
    if (stored_users_version(store->databases) == known_users_version(store->users))
        stored_users_put_some(store->databases, &contents->stamp.name, 1, call->out);
    return false;
}

void store_execute(struct store *store, struct store_contents *contents, struct store_call *call)
{
    if (!check_user(store, contents, call))
        return;
    reserve_arguments(store, contents->arguments_max);
    if ((contents->flags & STORE_TRANSACTION) != 0)
        run_transaction(store, contents, call);
    else
        run_next(store, contents, call);
}

struct store_call store_call_for(struct store *store, const struct store_contents *contents, int64_t time_us,
                                 struct mailraft_buffer *out)
{
    const struct maxmemory *settings = &store->maxmemory;
    bool has_settings = settings->policy != POLICY_NOEVICTION || settings->bytes != 0 || settings->budget_sum != 0;
    return (struct store_call){
        .databases = store->databases,
        .out = out,
        .news = &store->news,
        .ready = !contents->needs_trial && waiters_exist(store->databases) ? &store->ready : NULL,
        .last_time_us = &store->last_time_us,
        .lines = store_lines(store),
        .awaited = out != &store->scratch,
        .answer_bytes_max = store_answer_bytes_max(memory_capacity(&store->memory, store->memory_bytes_max)),
        .work_max = store->work_max,
        .resp3 = (contents->flags & STORE_RESP3) != 0,
        .time_us = time_us,
        .wall_offset_us = store->last.wall_offset_us,
        .feature_level = store->last.feature_level,
        .user = contents->stamp.name,
        .limit = contents->settled.limit,
        .maxmemory = has_settings ? settings : NULL,
        .growth = contents->settled.growth,
        .start_bytes = has_settings ? databases_bytes(store->databases) : 0,
        .random = contents->settled.random};
}

bool store_fit_answer(struct store_call *call, uint64_t free_bytes, size_t least)
{
    size_t usual = call->answer_bytes_max;
    call->answer_bytes_max = (size_t)MIN(usual, MAX(free_bytes, least));
    return call->answer_bytes_max < usual;
}

void store_let_count(struct store *store, struct store_call *call)
{
    call->figures = &store->figures;
    call->uses = maxmemory_counts_uses(&store->maxmemory) ? store->uses : NULL;
    if (call->uses != NULL)
        use_tracker_follow(call->uses, atomic_load_explicit(&store->figures.is_follower, memory_order_relaxed));
}
