/* combine.c - unions, intersections and differences of sets and of sorted sets: SUNION, ZINTERSTORE and their like.
 *
 * A command's row in operations.def gives the result's type, the operator, and whether the result is stored or only
 * counted. A set counts as a sorted set whose scores are all 1. */
#include <math.h>
#include <stdlib.h>

#include "base/memory.h"
#include "store/types/builder.h"
#include "store/types/intset.h"
#include "store/types/lookup.h"
#include "store/types/zsets.h"

#define LOOKUPS_MAX 16 /* sources; each lookup takes up to 4 KiB */

struct source {
    const struct collection *members;
    double weight;
    size_t position;       /* in the command */
    struct lookup *lookup; /* for sift(); may be NULL */
};

struct combining {
    struct store_call *call;
    enum { UNION = AS_UNION, INTERSECTION = AS_INTER, DIFFERENCE = AS_DIFF } kind;
    enum { SUM, LEAST, GREATEST } aggregate;
    bool is_sorted, stores, only_counts, with_scores;
    size_t first_key, key_count; /* among the arguments */
    struct source *sources;      /* one for each key */
    struct collection *result;
    struct builder builder; /* of the result */
    int64_t found, limit;   /* of members, if it only counts; limit 0: none */
    size_t name_bytes;      /* of the result's members */
    size_t replaced_bytes;  /* of the key that the result will replace */
};

/* ---- Arguments ---- */

static bool read_key_count(struct store_call *call, struct combining *job)
{
    job->first_key = job->stores;
    job->key_count = call->count - job->first_key;
    if (!job->is_sorted && !job->only_counts)
        return true;
    struct text argument = call->arguments[job->first_key++];
    int64_t count;
    if (!(job->is_sorted
              ? store_read_integer(call, argument, &count)
              : store_read_between(call, argument, 1, INT64_MAX, "numkeys should be greater than 0", &count)))
        return false;
    if (count < 1) {
        reply_put_error(call->out, "ERR at least 1 input key is needed for '%s' command", call->name);
        return false;
    }
    job->key_count = (size_t)count;
    return job->key_count <= call->count - job->first_key ||
           store_refuse(call, job->is_sorted ? "syntax error" : "Number of keys can't be greater than number of args");
}

static bool open_sources(struct store_call *call, struct combining *job)
{
    for (size_t i = 0; i < job->key_count; i++) {
        struct text name = call->arguments[job->first_key + i];
        const struct key *key = keyspace_peek(call->keyspace, name);
        bool is_sorted = job->is_sorted && key != NULL && key_type(key) == TYPE_ZSET;
        job->sources[i] = (struct source){store_open(call, name, is_sorted ? TYPE_ZSET : TYPE_SET), 1, i, NULL};
        if (job->sources[i].members == NULL)
            return false;
    }
    return true;
}

/* Reads the option at *at, and moves behind it. */
static bool read_option(struct store_call *call, struct combining *job, size_t *at)
{
    struct text word = call->arguments[(*at)++];
    size_t left = call->count - *at;
    bool computes = job->kind != DIFFERENCE && !job->only_counts;
    if (computes && left >= job->key_count && store_is_option(word, "WEIGHTS")) {
        for (size_t i = 0; i < job->key_count; i++)
            if (!zset_read_double(call, call->arguments[(*at)++], "weight value is not a float",
                                  &job->sources[i].weight))
                return false;
        return true;
    }
    if (computes && left > 0 && store_is_option(word, "AGGREGATE")) {
        word = call->arguments[(*at)++];
        job->aggregate = store_is_option(word, "MIN") ? LEAST : store_is_option(word, "MAX") ? GREATEST : SUM;
        return job->aggregate != SUM || store_is_option(word, "SUM") || store_refuse(call, "syntax error");
    }
    if (job->only_counts && left > 0 && store_is_option(word, "LIMIT"))
        return store_read_between(call, call->arguments[(*at)++], 0, INT64_MAX, "LIMIT can't be negative", &job->limit);
    job->with_scores = !job->stores && !job->only_counts && store_is_option(word, "WITHSCORES");
    return job->with_scores || store_refuse(call, "syntax error");
}

/* Opens the keys and reads the options. Only the Z commands report a wrong type before a wrong option. */
static bool prepare(struct store_call *call, struct combining *job)
{
    if (job->is_sorted && !open_sources(call, job))
        return false;
    for (size_t at = job->first_key + job->key_count; at < call->count;)
        if (!read_option(call, job, &at))
            return false;
    return job->is_sorted || open_sources(call, job);
}

/* ---- Scores ---- */

static double zero_if_nan(double score)
{
    return isnan(score) ? 0 : score;
}

static double weigh(const struct source *source, struct item member)
{
    return source->weight * (source->members->type == TYPE_ZSET ? score_of_order(member.order) : 1);
}

static double aggregate(const struct combining *job, double so_far, double score)
{
    if (job->aggregate == SUM)
        return zero_if_nan(so_far + score);
    return (job->aggregate == LEAST ? score < so_far : score > so_far) ? score : so_far;
}

/* ---- Combining ---- */

/* Puts a member into the result. Returns false as soon as the result is certain to be too large. */
static bool keep(struct combining *job, struct text name, double score)
{
    job->found++;
    if (job->only_counts)
        return true;
    if (builder_put(&job->builder, (struct item){.order = order_of_score(score), .name = name})) {
        job->name_bytes += name.size;
        store_count_more(job->call, job->is_sorted ? ZSET_PUT_WORK : 0);
    } else if (!builder_is_hashed(&job->builder)) { /* a small result is searched from end to end */
        store_count_more(job->call, store_work_of_passing(job->call, collection_count(job->result)));
    }
    size_t bytes = count_of_trees(job->result);
    if (job->stores)
        return bytes <= job->replaced_bytes || store_may_grow(job->call, bytes - job->replaced_bytes);
    job->call->too_large = job->name_bytes > job->call->answer_bytes_max;
    return !job->call->too_large;
}

static bool unite(struct combining *job, struct item member, double score)
{
    double so_far;
    if (job->is_sorted && builder_find_score(&job->builder, member.name, &so_far))
        score = aggregate(job, so_far, score);
    return keep(job, member.name, score);
}

/* Keeps or skips a member of the first source. An intersection keeps it if all other sources have it. A difference
 * keeps it if no other source has it. */
static bool sift(struct combining *job, struct item member, double score)
{
    struct text name = member.name;
    for (size_t i = 1; i < job->key_count; i++) {
        const struct source *other = &job->sources[i];
        if (!store_may_work(job->call, zset_work_of(name)))
            return false;
        double other_score = 1;
        bool found = other->lookup != NULL               ? lookup_has(other->lookup, member)
                     : other->members->type == TYPE_ZSET ? collection_find_score(other->members, name, &other_score)
                                                         : collection_find(other->members, name, NULL);
        if (found != (job->kind == INTERSECTION))
            return true;
        if (found && job->is_sorted)
            score = aggregate(job, score, other->weight * other_score);
    }
    return keep(job, name, score);
}

static bool subtract(struct combining *job, struct item member, double score)
{
    (void)score;
    if (collection_remove(job->result, member.name))
        store_count_more(job->call, REMOVAL_WORK);
    return true;
}

/* Calls a function for each member of the sources from `first` to before `end`. */
static bool visit(struct combining *job, size_t first, size_t end,
                  bool (*function)(struct combining *job, struct item member, double score))
{
    for (const struct source *source = job->sources + first; source < job->sources + end; source++) {
        struct tree_reader reader = {.tree = &source->members->items};
        for (size_t i = 0; i < collection_count(source->members) && (job->limit == 0 || job->found < job->limit); i++) {
            struct item member = tree_read(&reader, i);
            if (!store_may_work(job->call, zset_work_of(member.name)) ||
                !function(job, member, zero_if_nan(weigh(source, member))))
                return false;
        }
    }
    return true;
}

/* Begins a difference: removes the members of the much smaller sources from a copy of the first one. Only the
 * larger sources stay for sift(). Otherwise many small sources would each be asked for every member. */
static bool subtract_smaller(struct combining *job)
{
    struct collection *result = job->result, *rest = store_open_copy(job->call, job->sources[0].members);
    size_t kept = 1;
    job->sources[0].members = job->result = rest;
    for (size_t i = 1; i < job->key_count; i++)
        if (collection_count(job->sources[i].members) >= collection_count(rest) / 4)
            job->sources[kept++] = job->sources[i];
        else if (!visit(job, i, i + 1, subtract))
            return false;
    job->key_count = kept;
    job->result = result;
    return true;
}

/* Sorts the smallest source first. The position in the command breaks ties, because the order of a sum decides how it
 * is rounded. */
static int compare_sources(const void *left, const void *right)
{
    const struct source *a = left, *b = right;
    if (collection_count(a->members) != collection_count(b->members))
        return collection_count(a->members) < collection_count(b->members) ? -1 : 1;
    return (a->position > b->position) - (a->position < b->position);
}

static bool sift_all(struct combining *job)
{
    bool ends_soon = job->limit > 0 && job->limit <= 16;
    for (size_t i = 1; i < job->key_count && i <= LOOKUPS_MAX && !ends_soon; i++)
        job->sources[i].lookup = lookup_new(job->sources[i].members, job->sources[0].members);
    bool good = visit(job, 0, 1, sift);
    for (size_t i = 1; i < job->key_count; i++)
        memory_free(job->sources[i].lookup);
    return good;
}

static bool combine(struct combining *job)
{
    if (job->kind != DIFFERENCE)
        qsort(job->sources, job->key_count, sizeof *job->sources, compare_sources);
    else if (!subtract_smaller(job))
        return false;
    return job->kind == UNION ? visit(job, 0, job->key_count, unite) : sift_all(job);
}

static void put_result(struct store_call *call, const struct combining *job)
{
    if (job->stores) {
        store_put_stored(call, call->arguments[0], job->result, call->name);
    } else if (job->only_counts) {
        reply_put_integer(call->out, job->found);
    } else if (job->is_sorted) {
        zset_put_all(call, job->result, job->with_scores);
    } else {
        intset_put_members(call, job->result);
    }
}

void store_combine(struct store_call *call)
{
    struct combining job = {call, .is_sorted = call->type == TYPE_ZSET,
                            .kind = call->variant & (AS_UNION | AS_INTER | AS_DIFF),
                            .stores = (call->variant & AS_STORE) != 0, .only_counts = (call->variant & AS_CARD) != 0};
    if (!read_key_count(call, &job))
        return;
    job.result = store_open_new(call, call->type);
    job.replaced_bytes = job.stores ? store_present_bytes(call, call->arguments[0]) : 0;
    job.sources = memory_new(job.key_count * sizeof *job.sources);
    job.builder.result = job.result;
    if (prepare(call, &job) && combine(&job)) {
        builder_end(&job.builder);
        put_result(call, &job);
    } else {
        builder_abandon(&job.builder);
    }
    memory_free(job.sources);
}
