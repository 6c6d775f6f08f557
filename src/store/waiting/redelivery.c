#include "store/waiting/redelivery.h"

#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "resp/glob.h"
#include "store/call.h"
#include "store/eviction/maxmemory.h"
#include "store/feature.h"
#include "store/settings.h"

#define CELERY_SEPARATOR "\x06\x16" /* between the name of a queue and a priority */
#define QUEUE_INFIX      ":queue:"
#define PREFIXES_MAX     4      /* that are tried for one key, because it may contain that infix many times */
#define STEPS_MAX        100000 /* for matching one key against all patterns */

struct redelivery {
    uint64_t count, declared;
    struct text patterns;
};

static struct redelivery load(const struct databases *databases)
{
    struct text record = setting_record(databases, text_from(REDELIVERY_SETTING));
    if (record.size < REDELIVERY_HEAD_BYTES)
        return (struct redelivery){.patterns = text_from("")};
    return (struct redelivery){text_u64(record, 0), text_u64(record, 1), text_behind(record, REDELIVERY_HEAD_BYTES)};
}

static void save(struct databases *databases, struct redelivery setting, uint64_t index)
{
    struct mailraft_buffer record = {.bytes = NULL};
    buffer_put_u64(&record, setting.count);
    buffer_put_u64(&record, setting.declared);
    mailraft_buffer_put(&record, setting.patterns.bytes, setting.patterns.size);
    keyspace_put(databases_at(databases, KEYSPACE_SETTINGS), text_from(REDELIVERY_SETTING), text_from_buffer(&record),
                 false, index);
    buffer_fini(&record);
}

/* ---- The patterns ---- */

const char *redelivery_check(struct text patterns)
{
    static_assert(REDELIVERY_BYTES_MAX == 1000, "the error names the limit");
    if (patterns.size > REDELIVERY_BYTES_MAX)
        return "the patterns may have at most 1000 bytes";
    for (size_t i = 0; i < patterns.size; i++)
        if (strchr("\t\r\n", patterns.bytes[i]) != NULL) /* finds a zero, too */
            return "write patterns with spaces between them, such as \"queue:* celery\"";
    return NULL;
}

/* Looks for a comma outside of brackets, and without a backslash. The user has probably meant two patterns. */
static bool has_comma(struct text patterns)
{
    bool is_in_brackets = false;
    for (size_t i = 0; i < patterns.size; i += patterns.bytes[i] == '\\' ? 2 : 1) {
        if (patterns.bytes[i] == ',' && !is_in_brackets)
            return true;
        is_in_brackets = patterns.bytes[i] == '[' || (is_in_brackets && patterns.bytes[i] != ']');
    }
    return false;
}

bool redelivery_misspells_default(struct text patterns)
{
    const size_t size = strlen(REDELIVERY_DEFAULT);
    while (patterns.size > 0) {
        struct text word = text_take_until(&patterns, ' ');
        for (size_t i = 0; i + size <= word.size && !text_equals_string(word, REDELIVERY_DEFAULT); i++)
            if (text_is((struct text){word.bytes + i, size}, REDELIVERY_DEFAULT))
                return true;
    }
    return false;
}

const char *redelivery_warning(struct text patterns)
{
    if (redelivery_misspells_default(patterns))
        return "redeliver-pops has a misspelled @default: " REDELIVERY_MISSPELT;
    return has_comma(patterns)
               ? "redeliver-pops has a comma, which only matches a comma: write spaces between the patterns"
               : NULL;
}

static struct text patterns_of(const struct databases *databases, uint32_t feature_level)
{
    struct setting setting = setting_load(databases, REDELIVERY_SETTING);
    bool is_default = setting.origin == ORIGIN_DEFAULT && feature_level >= FEATURE_SAFE_JOBS;
    return is_default ? text_from(REDELIVERY_DEFAULT) : setting.value;
}

struct text redelivery_patterns(const struct store_call *call)
{
    return patterns_of(call->databases, call->feature_level);
}

/* Returns whether a key holds one priority of a Celery queue. */
static bool is_priority_of(struct text key, struct text queue)
{
    return key.size == queue.size + sizeof CELERY_SEPARATOR &&
           text_equals((struct text){key.bytes, queue.size}, queue) &&
           text_begins(text_behind(key, queue.size), CELERY_SEPARATOR) && key.bytes[key.size - 1] >= '0' &&
           key.bytes[key.size - 1] <= '9';
}

bool redelivery_names_priority(const struct text *keys, size_t count)
{
    for (const struct text *key = keys; key < keys + count; key++)
        if (key->size >= sizeof CELERY_SEPARATOR &&
            is_priority_of(*key, (struct text){key->bytes, key->size - sizeof CELERY_SEPARATOR}))
            return true;
    return false;
}

bool redelivery_is_rq_move(struct text source, struct text target)
{
    return target.size == source.size + strlen(RQ_INTERMEDIATE) &&
           text_equals((struct text){target.bytes, source.size}, source) &&
           text_equals_string(text_behind(target, source.size), RQ_INTERMEDIATE);
}

bool redelivery_has_job_rules(const struct databases *databases, uint32_t feature_level)
{
    for (struct text rest = patterns_of(databases, feature_level); rest.size > 0;)
        if (text_equals_string(text_take_until(&rest, ' '), REDELIVERY_DEFAULT))
            return feature_level >= FEATURE_JOB_RULES;
    return false;
}

/* Returns whether the key is PREFIX:queue:NAME, and the hash PREFIX:job:ELEMENT exists. */
static bool has_rq_job(struct blocking_pop pop)
{
    struct mailraft_buffer name = {.bytes = NULL};
    const uint8_t *infix = pop.key.bytes, *end = pop.key.bytes + pop.key.size;
    bool has_job = false;
    for (int i = 0; i < PREFIXES_MAX && !has_job &&
                    (infix = memmem(infix, (size_t)(end - infix), QUEUE_INFIX, strlen(QUEUE_INFIX))) != NULL;
         i++, infix++) {
        buffer_clear(&name);
        mailraft_buffer_put(&name, pop.key.bytes, (size_t)(infix - pop.key.bytes));
        buffer_print(&name, ":job:");
        mailraft_buffer_put(&name, pop.element.bytes, pop.element.size);
        const struct key *job = keyspace_peek(pop.keyspace, text_from_buffer(&name));
        has_job = job != NULL && key_type(job) == TYPE_HASH;
    }
    buffer_fini(&name);
    return has_job;
}

/* Returns whether a pop has taken a job of Sidekiq, RQ or Celery. A move has an undo only if it is RQ's. */
static bool is_job(const struct store_call *call, struct blocking_pop pop)
{
    bool has_new_rules = call->feature_level >= FEATURE_JOB_RULES, has_infix = text_contains(pop.key, QUEUE_INFIX);
    if (pop.op == STORE_BLPOP)
        return text_contains(pop.key, "rq:queue:") || (has_new_rules && has_infix && has_rq_job(pop));
    if (pop.op != STORE_BRPOP)
        return store_op_moves((enum store_op)pop.op);
    if (text_begins(pop.key, "queue:") || (has_infix && (!has_new_rules || text_begins(pop.element, "{"))))
        return true;
    struct tree_reader reader = {.tree = &pop.arguments->items};
    for (size_t i = 0; i + 1 < collection_count(pop.arguments); i++) { /* the last one is the timeout */
        struct text other = tree_read(&reader, i).name;
        if (is_priority_of(other, pop.key) || is_priority_of(pop.key, other))
            return true;
    }
    return false;
}

bool redelivery_covers(const struct store_call *call, struct blocking_pop pop)
{
    size_t steps = STEPS_MAX;
    for (struct text rest = redelivery_patterns(call); rest.size > 0 && steps > 0;) {
        struct text pattern = text_take_until(&rest, ' ');
        bool is_rule = call->feature_level >= FEATURE_SAFE_JOBS && text_equals_string(pattern, REDELIVERY_DEFAULT);
        if (is_rule ? is_job(call, pop) : pattern.size > 0 && glob_match(pattern, pop.key, &steps))
            return true;
    }
    return false;
}

/* ---- Returned elements ---- */

uint64_t redelivery_count(const struct databases *databases)
{
    return load(databases).count;
}

void redelivery_add(struct databases *databases, uint64_t elements, uint64_t index)
{
    struct redelivery setting = load(databases);
    setting.count += elements;
    save(databases, setting, index);
}

/* ---- The operations ---- */

static bool check_call(struct store_call *call)
{
    bool is_valid = redelivery_check(call->arguments[0]) == NULL;
    if (!is_valid)
        store_put_syntax_error(call);
    return is_valid;
}

bool redelivery_set(struct store_call *call)
{
    struct store_call others = *call;
    others.op = STORE_SET_POLICIES;
    others.arguments++;
    others.count--;
    if (!check_call(call) || !maxmemory_set(&others))
        return false;
    struct redelivery setting = load(call->databases);
    setting.patterns = call->arguments[0];
    if (!setting_set(call, REDELIVERY_SETTING, setting.patterns))
        save(call->databases, setting, call->index);
    return true;
}

void store_set_redelivery(struct store_call *call)
{
    redelivery_set(call);
}

void store_declare_redelivery(struct store_call *call)
{
    if (!check_call(call))
        return;
    struct text patterns = call->arguments[0];
    struct redelivery setting = load(call->databases);
    uint64_t declared = bytes_checksum(patterns.bytes, patterns.size);
    if (!setting_declare(call, REDELIVERY_SETTING, patterns) && declared != setting.declared)
        save(call->databases, (struct redelivery){setting.count, declared, patterns}, call->index);
    reply_put_integer(call->out, text_equals(redelivery_patterns(call), patterns));
}
