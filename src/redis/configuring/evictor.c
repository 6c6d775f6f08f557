#include "redis/configuring/evictor.h"

#include <inttypes.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/queue/errand.h"
#include "store/eviction/eviction.h"
#include "store/feature.h"

#define PAUSE_US 50000 /* after a step that has achieved nothing */

struct evictor {
    enum { STEP_DECLARE, STEP_CHOOSE, STEP_EVICT } step; /* that was sent last */
    bool has_declared;
    bool was_refused;               /* a declaration was */
    int64_t resume_us;              /* no step leaves earlier */
    struct mailraft_buffer victims; /* the list for the next step; empty: there is none */
    struct maxmemory logged;        /* the settings that the state log has named last */
};

static uint64_t own_declaration(const struct sessions *sessions)
{
    const struct first_settings *first = &sessions->settings.first;
    return first->has_policy ? 1 + first->policy : 0;
}

static bool is_alone(const struct sessions *sessions)
{
    return sessions->settings.first.is_alone && sessions->settings.members.count == 1;
}

/* A node without a policy logs nothing, unless its config had one before, or has gained or lost its limit. */
static bool must_declare(const struct sessions *sessions, const struct maxmemory *settings)
{
    const struct first_settings *first = &sessions->settings.first;
    const struct evictor *evictor = sessions->evictor;
    if (evictor->has_declared || (evictor->was_refused && sessions->status.feature_level < FEATURE_EVICTION))
        return false;
    bool has_changed = settings->declared != 0 || (settings->bytes != 0 && first->has_maxmemory) ||
                       (settings->policy != POLICY_NOEVICTION && settings->needs_maxmemory != first->needs_maxmemory);
    return first->has_policy || (is_alone(sessions) && has_changed);
}

struct maxmemory evictor_settings(const struct sessions *sessions, const struct maxmemory *leaders)
{
    if (sessions->settings.store == NULL)
        return leaders != NULL ? *leaders : (struct maxmemory){.policy = POLICY_NOEVICTION};
    struct maxmemory settings = leaders != NULL ? *leaders : store_maxmemory(sessions->settings.store);
    if (must_declare(sessions, &settings) && settings.declared != own_declaration(sessions))
        settings.policy = sessions->settings.first.policy;
    return settings;
}

/* ---- The errand ---- */

static void put_errand(struct sessions *sessions, struct store_request *request)
{
    struct evictor *evictor = sessions->evictor;
    struct maxmemory settings = store_maxmemory(sessions->settings.store);
    if (must_declare(sessions, &settings)) {
        const struct first_settings *first = &sessions->settings.first;
        uint64_t numbers[] = {own_declaration(sessions), first->needs_maxmemory,
                              is_alone(sessions) && first->has_maxmemory};
        evictor->step = STEP_DECLARE;
        store_request_op(request, STORE_DECLARE_POLICY, (struct text[]){text_from_u64s(numbers, 3)}, 1);
    } else if (evictor->victims.size == 0) {
        uint64_t numbers[] = {sessions->status.memory_bytes_max, sessions->settings.request_bytes_max};
        evictor->step = STEP_CHOOSE;
        store_request_op(request, STORE_CHOOSE_VICTIMS, (struct text[]){text_from_u64s(numbers, 2)}, 1);
    } else {
        evictor->step = STEP_EVICT;
        store_request_op(request, STORE_EVICT, (struct text[]){text_from_buffer(&evictor->victims)}, 1);
    }
    buffer_clear(&evictor->victims);
    sessions->errands[ERRAND_EVICTION].is_query = evictor->step == STEP_CHOOSE;
}

static bool end_declaration(struct sessions *sessions, struct text answer)
{
    const struct first_settings *first = &sessions->settings.first;
    struct evictor *evictor = sessions->evictor;
    struct maxmemory settings;
    evictor->has_declared = maxmemory_take_answer(&answer, &settings);
    if (evictor->has_declared && first->has_policy && settings.policy != first->policy)
        log_warn(sessions->log, "The policy of CONFIG SET stays in force policy=%s config=%s",
                 POLICY_NAMES[settings.policy], POLICY_NAMES[first->policy]);
    if (!evictor->has_declared && !evictor->was_refused && first->policy != POLICY_NOEVICTION) {
        struct text line = text_take_until(&answer, '\r'), reason = text_behind(line, text_begins(line, "-"));
        log_warn(sessions->log, "Couldn't set max_memory_policy yet: %.*s", QUOTED(reason));
    }
    evictor->was_refused = !evictor->has_declared;
    return evictor->has_declared;
}

/* Returns whether the step has achieved something. */
static bool end_step(struct sessions *sessions, struct text answer)
{
    struct evictor *evictor = sessions->evictor;
    if (evictor->step == STEP_DECLARE)
        return end_declaration(sessions, answer);
    if (evictor->step == STEP_EVICT)
        return text_begins(answer, ":") && !text_begins(answer, ":0");
    if (text_begins(answer, "V") && answer.size >= 1 + sizeof(uint64_t) + VICTIM_BYTES)
        mailraft_buffer_put(&evictor->victims, answer.bytes + 1, answer.size - 1);
    return evictor->victims.size > 0;
}

static bool must_evict(const struct sessions *sessions, const struct maxmemory *settings)
{
    const struct store_figures *figures = store_figures(sessions->settings.store);
    return figures->evictable_bytes > 0 &&
           figures->bytes > maxmemory_limit(settings, sessions->status.memory_bytes_max);
}

static void take_answer(struct sessions *sessions, struct text answer)
{
    struct maxmemory settings = store_maxmemory(sessions->settings.store);
    bool is_stuck =
        !end_step(sessions, answer) && (must_evict(sessions, &settings) || must_declare(sessions, &settings));
    sessions->evictor->resume_us = is_stuck ? clock_now_us() + PAUSE_US : 0;
}

static void log_change(struct sessions *sessions, const struct maxmemory *settings)
{
    struct maxmemory *logged = &sessions->evictor->logged;
    if (settings->policy != logged->policy || settings->bytes != logged->bytes ||
        maxmemory_evicts(settings) != maxmemory_evicts(logged))
        log_info(sessions->log, "Memory settings maxmemory=%" PRIu64 " policy=%s evicts=%s",
                 maxmemory_limit(settings, sessions->status.memory_bytes_max), POLICY_NAMES[settings->policy],
                 maxmemory_evicts(settings) ? "yes" : "no");
    *logged = *settings;
}

void evictor_check(struct sessions *sessions)
{
    struct errand *errand = &sessions->errands[ERRAND_EVICTION];
    if (sessions->settings.store == NULL || !sessions->status.open || errand->is_in_flight)
        return;
    struct maxmemory settings = store_maxmemory(sessions->settings.store);
    log_change(sessions, &settings);
    errand->is_for_leader = !must_declare(sessions, &settings);
    if (!errand->is_for_leader || sessions->evictor->victims.size > 0 || must_evict(sessions, &settings))
        errand_want(errand, sessions->evictor->resume_us);
}

void evictor_init(struct sessions *sessions)
{
    sessions->evictor = memory_new(sizeof *sessions->evictor);
    sessions->errands[ERRAND_EVICTION] = (struct errand){.put = put_errand, .done = take_answer};
}

void evictor_fini(struct sessions *sessions)
{
    buffer_fini(&sessions->evictor->victims);
    memory_free(sessions->evictor);
}
