#include "move/compare.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "move/fetch.h"
#include "move/names.h"
#include "move/report.h"
#include "move/value_hash.h"
#include "rdb/format.h"

struct summary {
    uint64_t type, hash;
    int64_t expiry_ms;
    uint64_t expiring, field_expiries_ms; /* how many fields expire, and the sum of their dates */
};

struct comparer {
    const struct plan *plan;
    struct names unmatched; /* the keys of the source that the target has not shown, each with its struct summary */
    bool is_at_target;
    int64_t doubtful_ms; /* a key that expires before this may be missing on either side */
    uint64_t differences;

    struct rdb_key key;
    struct summary summary;
    struct value_hash value;
};

/* ---- Keys ---- */

static void differ(struct comparer *comparison, const char *how, const struct rdb_key *key)
{
    report_key(how, key);
    comparison->differences++;
}

static bool expiries_differ(const struct comparer *comparison, int64_t a, int64_t b)
{
    if (a == RDB_STAYS || b == RDB_STAYS)
        return a != b;
    return (a > b ? a - b : b - a) > comparison->plan->tolerance_ms;
}

/* The mean is compared, because the dates of all fields would need much memory. */
static bool field_expiries_differ(const struct comparer *comparison, const struct summary *source)
{
    uint64_t ahead = source->field_expiries_ms - comparison->summary.field_expiries_ms;
    return (ahead <= INT64_MAX ? ahead : -ahead) > source->expiring * (uint64_t)comparison->plan->tolerance_ms;
}

static void match(struct comparer *comparison)
{
    const struct rdb_key *key = &comparison->key;
    struct names *unmatched = &comparison->unmatched;
    struct text value = tree_get(&unmatched->tree, key->database, key->name);
    struct summary source;
    if (value.size == 0) {
        if (key->expiry_ms > comparison->doubtful_ms)
            differ(comparison, "Only in the target", key);
        return;
    }
    memcpy(&source, value.bytes, sizeof source);
    tree_remove(&unmatched->forest, &unmatched->tree, key->database, key->name);
    if (source.type != comparison->summary.type)
        differ(comparison, "The types differ", key);
    else if (source.hash != comparison->summary.hash)
        differ(comparison, "The values differ", key);
    else if (expiries_differ(comparison, source.expiry_ms, key->expiry_ms) ||
             field_expiries_differ(comparison, &source))
        differ(comparison, "The expiries differ", key);
}

static void list_unmatched(struct comparer *comparison)
{
    struct tree_reader reader = {.tree = &comparison->unmatched.tree};
    for (size_t i = 0; i < reader.tree->tally.count; i++) {
        struct item item = tree_read(&reader, i);
        struct summary summary;
        memcpy(&summary, item.value.bytes, sizeof summary);
        if (summary.expiry_ms > comparison->doubtful_ms)
            differ(comparison, "Only in the source", &(struct rdb_key){.database = item.order, .name = item.name});
    }
}

static bool begin(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct comparer *comparison = context;
    (void)err;
    comparison->key = *key;
    comparison->summary = (struct summary){.type = key->type, .expiry_ms = key->expiry_ms};
    comparison->value = (struct value_hash){.type = key->type};
    return true;
}

static bool add_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct comparer *comparison = context;
    (void)err;
    value_hash_add(&comparison->value, part);
    if (part->kind == RDB_ELEMENT && part->time_ms != 0) {
        comparison->summary.expiring++;
        comparison->summary.field_expiries_ms +=
            part->time_ms < RDB_FIELD_EXPIRY_MAX ? part->time_ms : RDB_FIELD_EXPIRY_MAX;
    }
    return true;
}

static bool end(void *context, struct mailraft_error *err)
{
    struct comparer *comparison = context;
    const struct text summary = {(const uint8_t *)&comparison->summary, sizeof comparison->summary};
    (void)err;
    comparison->summary.hash = comparison->value.sum;
    if (comparison->is_at_target)
        match(comparison);
    else
        names_put(&comparison->unmatched, comparison->key.database, comparison->key.name, summary);
    return true;
}

/* ---- The whole ---- */

static bool compare_spools(const struct plan *plan, const struct spool *source, const struct spool *target,
                           struct mailraft_error *err)
{
    int64_t now_ms = clock_wall_us() / 1000;
    struct comparer comparison = {.plan = plan, .doubtful_ms = now_ms + plan->tolerance_ms};
    struct choice first = {plan, {&comparison, begin, add_part, end, NULL}, now_ms, .names_lacks = true},
                  second = first;
    bool good = spool_read(source, "Reading the source", &first, err);
    comparison.is_at_target = true;
    good = good && spool_read(target, "Comparing", &second, err);
    if (good)
        list_unmatched(&comparison);
    names_fini(&comparison.unmatched);
    if (!good)
        return false;
    uint64_t lacks = source->lacks + target->lacks + first.lacks + second.lacks;
    report_line("Compared keys=%" PRIu64 " differences=%" PRIu64 " left_out=%" PRIu64 " tolerance_ms=%" PRId64,
                first.keys, comparison.differences, lacks, plan->tolerance_ms);
    if (comparison.differences > 0)
        return error_raise(err, &SERVER_ERROR, "%s and %s differ", source->name, target->name);
    return lacks == 0 || plan->leaves_out ||
           error_raise(err, &SERVER_ERROR,
                       "Data that mailraft cannot hold were not compared. --leave-out accepts that");
}

bool compare(const struct plan *plan, struct mailraft_error *err)
{
    struct spool source = {.fd = -1}, target = {.fd = -1};
    bool good = fetch(plan, &plan->source, &source, err) && fetch(plan, &plan->target, &target, err) &&
                compare_spools(plan, &source, &target, err);
    spool_close(&source);
    spool_close(&target);
    return good;
}
