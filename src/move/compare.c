#include "move/compare.h"

#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "move/fetch.h"
#include "move/holding.h"
#include "move/live/watch.h"
#include "move/names.h"
#include "move/report.h"
#include "move/value_hash.h"
#include "rdb/format.h"

struct summary {
    uint64_t type, hash;
    int64_t expiry_ms;
    uint64_t expiring, field_expiries_ms; /* how many fields expire, and the sum of their dates */
    size_t part_bytes_max;                /* by capacity_needed() */
};

struct comparer {
    const struct plan *plan;
    const struct changes *changes; /* NULL, unless the target follows the source */
    bool only_looks;               /* nothing is listed, and the target may have more keys */
    struct names unmatched;  /* the keys of the source that the target has not shown, each with its struct summary */
    struct names borderline; /* the fields of the source that expire near doubtful_ms, each with its date */
    bool is_at_target;
    int64_t now_ms;
    int64_t doubtful_ms;            /* a key or field that expires before this may be missing on either side */
    uint64_t differences, changing; /* the second counts keys that differ, but were written meanwhile */
    uint64_t keys, lacks;

    struct rdb_key key;
    struct summary summary;
    struct value_hash value;
    bool has_parts; /* false if all its fields expire soon */
};

/* ---- Keys ---- */

static void differ(struct comparer *comparison, const char *how, const struct rdb_key *key)
{
    if (comparison->changes != NULL && changes_include(comparison->changes, key)) {
        comparison->changing++;
        return;
    }
    if (!comparison->only_looks)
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
        if (key->expiry_ms > comparison->doubtful_ms && !comparison->only_looks)
            differ(comparison, "Only in the target", key);
        return;
    }
    memcpy(&source, value.bytes, sizeof source);
    names_remove(unmatched, key->database, key->name);
    if (source.type != comparison->summary.type)
        differ(comparison, "The types differ", key);
    else if (source.hash != comparison->summary.hash)
        differ(comparison, "The values differ", key);
    else if (expiries_differ(comparison, source.expiry_ms, key->expiry_ms) ||
             field_expiries_differ(comparison, &source))
        differ(comparison, "The expiries differ", key);
}

static bool is_left_out(const struct comparer *comparison, const struct rdb_key *key)
{
    return comparison->changes != NULL && names_have(&comparison->changes->left_out, key->database, key->name);
}

static void list_unmatched(struct comparer *comparison)
{
    struct tree_reader reader = {.tree = &comparison->unmatched.tree};
    const struct side *target = &comparison->plan->target;
    struct capacity capacity = {.server = target->path == NULL ? &target->server : NULL};
    for (size_t i = 0; i < reader.tree->tally.count; i++) {
        struct item item = tree_read(&reader, i);
        struct summary summary;
        memcpy(&summary, item.value.bytes, sizeof summary);
        const struct rdb_key key = {.database = item.order, .name = item.name};
        if (summary.expiry_ms <= comparison->doubtful_ms)
            continue;
        if (!is_left_out(comparison, &key) && capacity_takes(&capacity, summary.part_bytes_max)) {
            differ(comparison, "Only in the source", &key);
            continue;
        }
        comparison->lacks++;
        if (!comparison->only_looks)
            report_key("Left out", &key);
    }
}

static bool is_held(const struct comparer *comparison)
{
    return comparison->is_at_target && comparison->changes != NULL;
}

static bool begin(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct comparer *comparison = context;
    (void)err;
    comparison->key = *key;
    if (is_held(comparison))
        comparison->key.expiry_ms = holding_true_date(key->expiry_ms);
    comparison->has_parts = false;
    comparison->summary = (struct summary){.type = key->type, .expiry_ms = comparison->key.expiry_ms};
    comparison->value = (struct value_hash){.type = key->type};
    return true;
}

/* Returns whether a field expires too soon to be compared. Two dates that count as equal may lie on different sides of
 * doubtful_ms. So near that border, the source's date decides for both sides. */
static bool expires_soon(struct comparer *comparison, struct text field, int64_t date_ms)
{
    const struct rdb_key *key = &comparison->key;
    if (expiries_differ(comparison, date_ms, comparison->doubtful_ms))
        return date_ms <= comparison->doubtful_ms;
    uint64_t owner = bytes_checksum(key->name.bytes, key->name.size) + key->database;
    if (!comparison->is_at_target)
        names_put(&comparison->borderline, owner, field, text_from_u64s(&(uint64_t){(uint64_t)date_ms}, 1));
    struct text in_source = tree_get(&comparison->borderline.tree, owner, field);
    return (in_source.size > 0 ? (int64_t)text_u64(in_source, 0) : date_ms) <= comparison->doubtful_ms;
}

static bool add_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct comparer *comparison = context;
    (void)err;
    if (part->kind == RDB_ELEMENT && part->time_ms != 0) {
        int64_t date_ms = (int64_t)(part->time_ms < RDB_FIELD_EXPIRY_MAX ? part->time_ms : RDB_FIELD_EXPIRY_MAX);
        date_ms = is_held(comparison) ? holding_true_field_date(date_ms) : date_ms;
        if (expires_soon(comparison, part->name, date_ms))
            return true;
        comparison->summary.expiring++;
        comparison->summary.field_expiries_ms += (uint64_t)date_ms;
    }
    size_t bytes = capacity_needed(&comparison->key, part);
    if (bytes > comparison->summary.part_bytes_max)
        comparison->summary.part_bytes_max = bytes;
    comparison->has_parts = true;
    value_hash_add(&comparison->value, part);
    return true;
}

static bool end(void *context, struct mailraft_error *err)
{
    struct comparer *comparison = context;
    const struct text summary = {(const uint8_t *)&comparison->summary, sizeof comparison->summary};
    (void)err;
    comparison->summary.hash = comparison->value.sum;
    if (!comparison->has_parts || (comparison->changes != NULL && text_begins(comparison->key.name, OWN_PREFIX)))
        return true;
    if (comparison->is_at_target)
        match(comparison);
    else
        names_put(&comparison->unmatched, comparison->key.database, comparison->key.name, summary);
    return true;
}

/* ---- The whole ---- */

static bool compare_spools(struct comparer *comparison, const struct spool *source, const struct spool *target,
                           struct mailraft_error *err)
{
    const struct plan *plan = comparison->plan;
    comparison->now_ms = clock_wall_us() / 1000;
    comparison->doubtful_ms = comparison->now_ms + plan->tolerance_ms;
    struct choice first = {plan,
                           {comparison, begin, add_part, end, NULL},
                           comparison->now_ms,
                           .names_lacks = !comparison->only_looks},
                  second = first;
    struct plan there;
    plan_for_target(plan, &there);
    first.renumbers = true;
    second.plan = &there;
    bool good = spool_read(source, "Reading the source", &first, err);
    comparison->is_at_target = true;
    good = good && spool_read(target, "Comparing", &second, err);
    if (good)
        list_unmatched(comparison);
    names_fini(&comparison->unmatched);
    names_fini(&comparison->borderline);
    comparison->keys = first.keys;
    comparison->lacks += source->lacks + target->lacks + first.lacks + second.lacks;
    return good;
}

static bool conclude(const struct comparer *comparison, struct mailraft_error *err)
{
    const struct plan *plan = comparison->plan;
    report_line("Compared keys=%" PRIu64 " differences=%" PRIu64 " left_out=%" PRIu64 " tolerance_ms=%" PRId64,
                comparison->keys, comparison->differences, comparison->lacks, plan->tolerance_ms);
    if (comparison->changing > 0)
        report_line("Not compared, because they changed on the source during the comparison: keys=%" PRIu64,
                    comparison->changing);
    if (comparison->differences > 0)
        return error_raise(err, &SERVER_ERROR, "%s and %s differ", side_name(&plan->source), side_name(&plan->target));
    return comparison->lacks == 0 || plan->leaves_out ||
           error_raise(err, &SERVER_ERROR,
                       "Data that mailraft cannot store was not compared. Use --leave-out to accept that");
}

static bool fetch_target(const struct plan *plan, struct spool *target, struct mailraft_error *err)
{
    struct plan there;
    plan_for_target(plan, &there);
    return fetch(&there, &plan->target, target, err);
}

bool compare(const struct plan *plan, struct mailraft_error *err)
{
    struct spool source = {.fd = -1}, target = {.fd = -1};
    struct changes changes = {.has_libraries = false};
    struct comparer comparison = {.plan = plan, .changes = watch_is_needed(plan) ? &changes : NULL};
    bool good = comparison.changes != NULL
                    ? watch_fetch(plan, &source, &target, &changes, err)
                    : fetch(plan, &plan->source, &source, err) && fetch_target(plan, &target, err);
    good = good && compare_spools(&comparison, &source, &target, err) && conclude(&comparison, err);
    names_fini(&changes.names);
    names_fini(&changes.left_out);
    spool_close(&source);
    spool_close(&target);
    return good;
}

static bool has_keys(const struct side *side, struct mailraft_error *err)
{
    struct remote remote;
    bool found = false;
    remote_open(&remote, &side->server, err);
    for (uint64_t database = 0; database < DATABASE_COUNT && !found; database++)
        found = fetch_select(&remote, database);
    remote_close(&remote);
    return found;
}

bool compare_finds_all(const struct plan *plan, const struct spool *source)
{
    struct spool target = {.fd = -1};
    struct comparer comparison = {.plan = plan, .only_looks = true};
    struct mailraft_error ignored; /* the caller then copies, and meets the same error or a conflict */
    bool good = has_keys(&plan->target, &ignored) && fetch_target(plan, &target, &ignored) &&
                compare_spools(&comparison, source, &target, &ignored);
    spool_close(&target);
    return good && comparison.keys > 0 && comparison.differences == 0 && (comparison.lacks == 0 || plan->leaves_out);
}
