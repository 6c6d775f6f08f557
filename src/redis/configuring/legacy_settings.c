#include "redis/configuring/legacy_settings.h"

#include <string.h>

#include "base/clock.h"
#include "redis/configuring/evictor.h"
#include "redis/queue/errand.h"
#include "redis/queue/throttle.h"

/* ---- CONFIG SET ---- */

static const struct text *value_in(const struct text *words, size_t count, const char *name)
{
    for (size_t i = 2; i < count; i += 2)
        if (text_is(words[i], name))
            return &words[i + 1];
    return NULL;
}

/* Each operation takes the arguments of the older one behind its own. Below the level of a setting, its first value
 * can still be set. */
void legacy_settings_put_set(struct sessions *sessions, const struct text *words, size_t count,
                             struct stored_part *part)
{
    const struct text *bytes = value_in(words, count, "maxmemory");
    const struct text *policy = value_in(words, count, "maxmemory-policy");
    const struct text *events = value_in(words, count, "notify-keyspace-events");
    const struct text *caches = value_in(words, count, "cache-databases");
    const struct text *patterns = value_in(words, count, "redeliver-pops");
    const struct text *errors = value_in(words, count, "script-errors");
    part->bytes[0] = bytes != NULL ? (uint64_t)config_size_of(bytes->bytes, bytes->size) : 0;
    bool is_shown = part->bytes[0] == throttle_capacity(sessions) && part->node[NODE_CAPACITY_MAX] == 0;
    part->bytes[1] = is_shown ? part->bytes[0] : part->node[NODE_MEMORY_BYTES]; /* equal numbers change nothing */
    part->bytes[2] = part->node[NODE_CAPACITY_MAX];
    part->policy[0] = policy != NULL ? policy_named(*policy) : POLICY_NOEVICTION;
    part->policy[1] = part->node[NODE_NEEDS_MAXMEMORY];
    if (caches != NULL)
        budgets_read(*caches, part->budgets);
    part->script_errors[0] = errors != NULL ? error_policy_named(*errors) : SCRIPT_ERRORS_UNDO;
    part->script_errors[1] = patterns != NULL;
    bool sets_errors = errors != NULL && (part->script_errors[0] != SCRIPT_ERRORS_UNDO ||
                                          saved_settings_may_have(sessions, FEATURE_SCRIPT_ERRORS));
    if (sets_errors)
        part->arguments[part->count++] = text_from_u64s(part->script_errors, 2);
    if (patterns != NULL)
        part->arguments[part->count++] = *patterns;
    if (sets_errors || patterns != NULL || bytes != NULL || policy != NULL || caches != NULL) {
        part->op = sets_errors ? STORE_SET_SCRIPT_ERRORS : patterns != NULL ? STORE_SET_REDELIVERY : STORE_SET_POLICIES;
        part->arguments[part->count++] = text_from_u64s(part->bytes, bytes != NULL ? 3 : 0);
        part->arguments[part->count++] = text_from_u64s(part->policy, policy != NULL ? 2 : 0);
        part->arguments[part->count++] = text_from_u64s(part->budgets, caches != NULL ? DATABASE_COUNT : 0);
    }
    if (events != NULL) {
        part->op = part->op != 0 ? part->op : STORE_SET_EVENTS;
        part->arguments[part->count++] = *events;
    }
}

/* ---- The values of the config ---- */

void legacy_settings_note_declared(struct sessions *sessions, uint32_t level)
{
    if (sessions->status.feature_level < FEATURE_SETTINGS)
        sessions->declared_levels |= 1u << level;
}

static void put_events(struct sessions *sessions, struct store_request *request)
{
    store_request_op(request, STORE_SET_EVENTS, (struct text[]){text_from(sessions->settings.first.events)}, 1);
    saved_settings_stamp(request);
}

static void end_events(struct sessions *sessions, struct text answer)
{
    if (text_begins(answer, "-"))
        log_warn(sessions->log, "Couldn't set keyspace_events: %.*s", (int)answer.size - (int)strlen("-\r\n"),
                 (const char *)answer.bytes + 1);
    else
        legacy_settings_note_declared(sessions, FEATURE_TYPES);
}

static void put_patterns(struct sessions *sessions, struct store_request *request)
{
    struct text patterns = text_from(sessions->settings.first.patterns);
    store_request_op(request, STORE_DECLARE_REDELIVERY, &patterns, 1);
}

static void end_patterns(struct sessions *sessions, struct text answer)
{
    if (text_begins(answer, ":"))
        legacy_settings_note_declared(sessions, FEATURE_REDELIVERY);
    else /* the disks may be full */
        errand_want(&sessions->errands[ERRAND_REDELIVERY], clock_now_us() + ERRAND_RENEWAL_US);
}

static void put_script_errors(struct sessions *sessions, struct store_request *request)
{
    uint64_t policy = sessions->settings.first.script_errors;
    store_request_op(request, STORE_DECLARE_SCRIPT_ERRORS, (struct text[]){text_from_u64s(&policy, 1)}, 1);
}

static void end_script_errors(struct sessions *sessions, struct text answer)
{
    if (text_begins(answer, "+"))
        legacy_settings_note_declared(sessions, FEATURE_SCRIPT_ERRORS);
    else /* the disks may be full */
        errand_want(&sessions->errands[ERRAND_SCRIPT_ERRORS], clock_now_us() + ERRAND_RENEWAL_US);
}

bool legacy_settings_declare(struct sessions *sessions)
{
    const struct first_settings *first = &sessions->settings.first;
    uint32_t level = sessions->status.feature_level;
    const struct errand errands[] = {{.put = put_events, .done = end_events, .is_wanted = first->has_events},
                                     {.put = put_patterns, .done = end_patterns, .is_wanted = first->has_patterns},
                                     {.put = put_script_errors,
                                      .done = end_script_errors,
                                      .is_wanted = first->has_script_errors && level >= FEATURE_SCRIPT_ERRORS}};
    bool is_busy = evictor_is_declaring(sessions);
    for (size_t i = 0; i < sizeof errands / sizeof *errands; i++) {
        struct errand *errand = &sessions->errands[ERRAND_EVENTS + i];
        if (errand->put == NULL && errands[i].is_wanted)
            *errand = errands[i];
        errand->is_wanted &= level < FEATURE_SETTINGS;
        is_busy |= errand->is_wanted || errand->is_in_flight;
    }
    return is_busy;
}
