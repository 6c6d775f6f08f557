/* zsets.c - operations on sorted sets: ZADD, ZRANGE, BZPOPMIN and their like. The lowest score has rank 0. */
#include "store/types/zsets.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "resp/number.h"
#include "store/types/builder.h"
#include "store/feature.h"

#define BYTES_PER_WORK 256 /* hashing this many bytes counts as one item for store_may_work() */

static struct collection *open_zset(struct store_call *call)
{
    return store_open(call, call->arguments[0], TYPE_ZSET);
}

size_t zset_work_of(struct text name)
{
    return 1 + name.size / BYTES_PER_WORK;
}

/* Parses a number like strtod(3), but refuses NaN. errno stays as strtod set it. An empty text is 0. */
static bool parse_double(struct text text, double *number)
{
    char copy[NUMBER_FLOAT_MAX], *end;
    if (text.size >= sizeof copy)
        return false;
    if (text.size > 0)
        memcpy(copy, text.bytes, text.size);
    copy[text.size] = '\0';
    errno = 0;
    *number = strtod(copy, &end);
    return end == copy + text.size && !isnan(*number);
}

bool zset_read_double(struct store_call *call, struct text argument, const char *error, double *number)
{
    if (argument.size > 0 && !isspace(argument.bytes[0]) && parse_double(argument, number) &&
        (errno != ERANGE || (isfinite(*number) && *number != 0)))
        return true;
    return store_refuse(call, error != NULL ? error : "value is not a valid float");
}

/* ---- Adding ---- */

bool zset_read_adding(const struct store_call *call, struct zset_adding *adding)
{
    static const char *const WORDS[] = {"NX", "XX", "CH", "GT", "LT", "INCR"};
    bool *flags[] = {&adding->nx, &adding->xx, &adding->ch, &adding->gt, &adding->lt, &adding->incr};
    size_t known = call->op == STORE_GEOADD ? 3 : 6;
    for (adding->first = 1; adding->first < call->count; adding->first++) {
        size_t i = 0;
        while (i < known && !store_is_option(call->arguments[adding->first], WORDS[i]))
            i++;
        if (i == known)
            return (call->count - adding->first) % adding->width == 0;
        *flags[i] = true;
    }
    return false;
}

enum outcome { SKIPPED, UNCHANGED, UPDATED, ADDED, OUTCOME_COUNT };

/* Adds or updates one member. With INCR, *score becomes the sum, which may be NaN. */
static enum outcome add_one(struct builder *zset, const struct zset_adding *adding, struct text name, double *score)
{
    double old;
    bool found = builder_find_score(zset, name, &old);
    if (found ? adding->nx : adding->xx)
        return SKIPPED;
    if (found) {
        *score += adding->incr ? old : 0;
        if (isnan(*score) || (adding->gt && *score <= old) || (adding->lt && *score >= old))
            return SKIPPED;
        if (*score == old)
            return UNCHANGED;
    }
    builder_put(zset, (struct item){.order = order_of_score(*score), .name = name});
    return found ? UPDATED : ADDED;
}

void zset_add(struct store_call *call, const struct zset_adding *adding)
{
    double score = 0;
    for (size_t i = adding->first; i < call->count; i += adding->width)
        if (!adding->read_score(call, &call->arguments[i], &score))
            return;
    struct collection *zset = store_open_in_place(call, TYPE_ZSET);
    if (zset == NULL)
        return;
    int64_t counts[OUTCOME_COUNT] = {0};
    struct builder builder = builder_for_arguments(zset, call->count / adding->width);
    for (size_t i = adding->first; i < call->count; i += adding->width) {
        if (call->count > adding->first + adding->width) /* otherwise the check above has set `score` */
            adding->read_score(call, &call->arguments[i], &score);
        counts[add_one(&builder, adding, call->arguments[i + adding->width - 1], &score)]++;
    }
    builder_end(&builder);
    int64_t changed = counts[ADDED] + counts[UPDATED];
    if (changed > 0 && !store_save(call, call->arguments[0], zset, adding->incr ? "zincr" : "zadd"))
        return;
    if (!adding->incr)
        reply_put_integer(call->out, adding->ch ? changed : counts[ADDED]);
    else if (isnan(score))
        store_refuse(call, "resulting score is not a number (NaN)");
    else if (counts[SKIPPED] > 0)
        reply_put_null(call->out, call->resp3);
    else
        store_put_double(call, score);
}

static bool read_score(struct store_call *call, const struct text *arguments, double *score)
{
    return zset_read_double(call, arguments[0], NULL, score);
}

/* ZADD and ZINCRBY. */
void store_zadd(struct store_call *call)
{
    struct zset_adding adding = {.incr = call->op == STORE_ZINCRBY, .width = 2, .read_score = read_score};
    if (!zset_read_adding(call, &adding))
        store_put_syntax_error(call);
    else if (adding.nx && adding.xx)
        store_refuse(call, "XX and NX options at the same time are not compatible");
    else if (adding.nx + adding.gt + adding.lt > 1)
        store_refuse(call, "GT, LT, and/or NX options at the same time are not compatible");
    else if (adding.incr && call->count > adding.first + 2)
        store_refuse(call, "INCR option supports a single increment-element pair");
    else
        zset_add(call, &adding);
}

/* ---- By name ---- */

/* ZSCORE and ZMSCORE. */
void store_zscore(struct store_call *call)
{
    const struct collection *zset = open_zset(call);
    if (zset == NULL)
        return;
    if (call->op == STORE_ZMSCORE)
        reply_put_array(call->out, call->count - 1);
    double score;
    for (size_t i = 1; i < call->count; i++)
        if (collection_find_score(zset, call->arguments[i], &score))
            store_put_double(call, score);
        else
            reply_put_null(call->out, call->resp3);
}

/* ZRANK and ZREVRANK. */
void store_zrank(struct store_call *call)
{
    const struct collection *zset;
    bool has_score = call->count == 3;
    size_t rank;
    if (!store_check_count(call, call->name, 2, 3) ||
        (has_score && !store_is_option(call->arguments[2], "WITHSCORE") && !store_refuse(call, "syntax error")) ||
        (zset = open_zset(call)) == NULL)
        return;
    if (!collection_find(zset, call->arguments[1], &rank)) {
        (has_score ? reply_put_null_array : reply_put_null)(call->out, call->resp3);
        return;
    }
    if (has_score)
        reply_put_array(call->out, 2);
    reply_put_integer(call->out, (int64_t)((call->variant & AS_REV) == 0 ? rank : collection_count(zset) - 1 - rank));
    if (has_score)
        store_put_double(call, score_of_order(tree_at(&zset->items, rank).order));
}

/* ---- Finding ranges ---- */

enum measure { BY_RANK, BY_SCORE, BY_LEX };

/* Neighbouring members. `rank` is the lowest one of their ranks, even if they are wanted in reverse. */
struct range {
    size_t rank, count;
    bool reversed;
};

/* One end of a range. Its measure decides which field counts. */
struct bound {
    int64_t index;
    double score;
    struct text name;
    uint8_t sign; /* the first byte of the argument, such as ( or + */
};

static enum measure measure_of(const struct store_call *call)
{
    if ((call->variant & AS_BYSCORE) != 0)
        return BY_SCORE;
    return (call->variant & AS_BYLEX) != 0 ? BY_LEX : BY_RANK;
}

static bool read_bound(struct store_call *call, struct text argument, enum measure by, struct bound *bound)
{
    *bound = (struct bound){.sign = 0};
    if (argument.size > 0)
        *bound = (struct bound){.sign = argument.bytes[0], .name = {argument.bytes + 1, argument.size - 1}};
    if (by == BY_RANK)
        return store_read_integer(call, argument, &bound->index);
    if (by == BY_SCORE)
        return parse_double(bound->sign == '(' ? bound->name : argument, &bound->score) ||
               store_refuse(call, "min or max is not a float");
    return bound->sign == '(' || bound->sign == '[' || store_is_option(argument, "-") ||
           store_is_option(argument, "+") || store_refuse(call, "min or max not valid string range item");
}

size_t zset_count_below(const struct collection *zset, uint64_t order)
{
    size_t rank;
    tree_seek(&zset->items, order, (struct text){.size = 0}, &rank);
    return rank;
}

/* Returns how many members lie before a bound. Names are searched by rank: if the scores differ, then the names may be
 * unsorted, and the result must still not depend on the tree's shape. */
static size_t count_before(const struct collection *zset, enum measure by, struct bound bound, bool is_upper)
{
    bool counts_equal = is_upper != (bound.sign == '(');
    if (by == BY_SCORE)
        return zset_count_below(zset, order_of_score(bound.score) + counts_equal);
    size_t high = bound.sign == '-' ? 0 : collection_count(zset), low = bound.sign == '+' ? high : 0;
    while (low < high) {
        size_t middle = (low + high) / 2;
        int comparison = text_compare(tree_at(&zset->items, middle).name, bound.name);
        if (comparison < 0 || (comparison == 0 && counts_equal))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Skips members in the direction of a range, and keeps at most `most` of the others. */
static void narrow(struct range *range, size_t skipped, size_t most)
{
    size_t left = skipped < range->count ? range->count - skipped : 0, kept = most < left ? most : left;
    range->rank += range->reversed ? left - kept : range->count - left;
    range->count = kept;
}

/* Opens a sorted set, and finds a range in it. arguments: the key and two bounds. Returns NULL after an error. */
static struct collection *open_range(struct store_call *call, const struct text *arguments, enum measure by,
                                     bool reversed, struct range *range)
{
    struct bound from, to;
    struct collection *zset;
    if (!read_bound(call, arguments[1], by, &from) || !read_bound(call, arguments[2], by, &to) ||
        (zset = store_open(call, arguments[0], TYPE_ZSET)) == NULL)
        return NULL;
    if (by == BY_RANK) {
        size_t skipped, count = store_range(zset, from.index, to.index, &skipped);
        *range = (struct range){reversed ? collection_count(zset) - skipped - count : skipped, count, reversed};
    } else {
        size_t begin = count_before(zset, by, reversed ? to : from, false);
        size_t end = count_before(zset, by, reversed ? from : to, true);
        *range = (struct range){begin, end > begin ? end - begin : 0, reversed};
    }
    return zset;
}

/* ---- Counting and removing ranges ---- */

/* ZCOUNT and ZLEXCOUNT. */
void store_zcount(struct store_call *call)
{
    struct range range;
    if (open_range(call, call->arguments, measure_of(call), false, &range) != NULL)
        reply_put_integer(call->out, (int64_t)range.count);
}

/* Returns how many members count as the work of a removal: the removed ones, or the others if they are fewer. */
static size_t handled_in_removal(const struct collection *zset, struct range range)
{
    size_t kept = collection_count(zset) - range.count;
    return kept < range.count ? kept : range.count;
}

static void remove_range(struct store_call *call, struct text name, struct collection *zset, struct range range,
                         const char *event)
{
    if (range.count == 0)
        return;
    size_t before = zset->items.tally.bytes;
    store_count_more(call, handled_in_removal(zset, range) * (REMOVAL_WORK - 1)); /* the caller has counted one */
    collection_remove_ranks(zset, range.rank, range.count);
    size_t kept = zset->items.tally.bytes;
    store_count_work(call, (collection_count(zset) < range.count ? kept : before - kept) / BYTES_PER_WORK);
    store_keep(call, name, zset, event);
}

/* ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX. */
void store_zremrange(struct store_call *call)
{
    struct range range;
    struct collection *zset = open_range(call, call->arguments, measure_of(call), false, &range);
    if (zset == NULL || !store_work_fits(call, handled_in_removal(zset, range) * REMOVAL_WORK) ||
        !store_may_work(call, range.count))
        return;
    remove_range(call, call->arguments[0], zset, range, call->name);
    reply_put_integer(call->out, (int64_t)range.count);
}

/* ---- Listing ranges ---- */

/* How members are put: an array of names, of names and scores in turn, or of pairs. BARE is FLAT without the head. */
enum layout { NAMES, FLAT, PAIRS, BARE };

static enum layout layout_of(const struct store_call *call, bool with_scores)
{
    return !with_scores ? NAMES : call->resp3 ? PAIRS : FLAT;
}

static void put_range(struct store_call *call, const struct collection *zset, struct range range, enum layout layout)
{
    struct tree_reader reader = {.tree = &zset->items};
    if (layout != BARE)
        reply_put_array(call->out, layout == FLAT ? 2 * range.count : range.count);
    for (size_t i = 0; i < range.count; i++) {
        struct item member = tree_read(&reader, range.rank + (range.reversed ? range.count - 1 - i : i));
        if (layout == PAIRS)
            reply_put_array(call->out, 2);
        if (!store_put_bulk(call, member.name))
            return;
        if (layout != NAMES)
            store_put_double(call, score_of_order(member.order));
    }
}

void zset_put_all(struct store_call *call, const struct collection *zset, bool with_scores)
{
    put_range(call, zset, (struct range){.count = collection_count(zset)}, layout_of(call, with_scores));
}

bool zset_copy_member(struct store_call *call, struct builder *copy, struct item member)
{
    if (!store_work_fits(call, zset_work_of(member.name) + ZSET_PUT_WORK)) {
        builder_abandon(copy);
        return false;
    }
    store_count_work(call, zset_work_of(member.name));
    store_count_more(call, ZSET_PUT_WORK);
    builder_put(copy, member);
    return true;
}

static void copy_range(struct store_call *call, const struct collection *zset, struct range range)
{
    struct tree_reader reader = {.tree = &zset->items};
    struct builder copy = {.result = store_open_new(call, TYPE_ZSET)};
    for (size_t i = 0; i < range.count; i++)
        if (!zset_copy_member(call, &copy, tree_read(&reader, range.rank + i)))
            return;
    builder_end(&copy);
    store_put_stored(call, call->arguments[0], copy.result, call->name);
}

struct listing {
    enum measure by;
    bool stores, reversed, with_scores;
    int64_t offset, limit; /* a negative one acts like a huge one */
};

static bool read_listing(struct store_call *call, struct listing *listing)
{
    bool is_general = listing->stores || call->op == STORE_ZRANGE;
    for (size_t i = listing->stores ? 4 : 3; i < call->count; i++) {
        struct text word = call->arguments[i];
        if (!listing->stores && store_is_option(word, "WITHSCORES"))
            listing->with_scores = true;
        else if (is_general && !listing->reversed && store_is_option(word, "REV"))
            listing->reversed = true;
        else if (is_general && listing->by == BY_RANK && store_is_option(word, "BYSCORE"))
            listing->by = BY_SCORE;
        else if (is_general && listing->by == BY_RANK && store_is_option(word, "BYLEX"))
            listing->by = BY_LEX;
        else if (i + 2 >= call->count || !store_is_option(word, "LIMIT"))
            return store_refuse(call, "syntax error");
        else if (!store_read_integer(call, call->arguments[++i], &listing->offset) ||
                 !store_read_integer(call, call->arguments[++i], &listing->limit))
            return false;
    }
    if (listing->by == BY_RANK && listing->limit != -1)
        return store_refuse(call, "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
    if (listing->by == BY_LEX && listing->with_scores)
        return store_refuse(call, "syntax error, WITHSCORES not supported in combination with BYLEX");
    return true;
}

/* ZRANGE, ZRANGESTORE, and the older commands that have options in their names, such as ZREVRANGEBYSCORE. */
void store_zrange(struct store_call *call)
{
    struct listing listing = {measure_of(call), .stores = (call->variant & AS_STORE) != 0,
                              .reversed = (call->variant & AS_REV) != 0, .limit = -1};
    struct range range;
    const struct collection *zset;
    if (!read_listing(call, &listing) ||
        (zset = open_range(call, &call->arguments[listing.stores], listing.by, listing.reversed, &range)) == NULL)
        return;
    if (listing.by != BY_RANK)
        narrow(&range, (size_t)listing.offset, (size_t)listing.limit);
    bool counts_later = listing.stores && call->feature_level >= FEATURE_ANSWERS; /* in zset_copy_member() */
    if (!store_may_work(call, counts_later ? 0 : range.count))
        return;
    if (listing.stores)
        copy_range(call, zset, range);
    else
        put_range(call, zset, range, layout_of(call, listing.with_scores));
}

/* ---- Popping ---- */

/* Prepares to give members back. NX keeps the newer score of a member that was added again in the meantime. */
static void prepare_undo(struct store_call *call, struct text name, const struct collection *zset, struct range range)
{
    for (size_t i = 0; i < range.count; i++) {
        struct item member = tree_at(&zset->items, range.rank + i);
        char score[NUMBER_DOUBLE_MAX];
        store_undo_with(call, STORE_ZADD, member.name);
        store_undo_with(call, STORE_ZADD, number_write_double(score, score_of_order(member.order)));
    }
    store_undo_with(call, STORE_ZADD, text_from("NX"));
    store_undo_with(call, STORE_ZADD, name);
}

static void pop(struct store_call *call, struct text name, struct collection *zset, struct popping popping,
                enum layout layout)
{
    struct range range = {0, collection_count(zset), popping.from_end};
    narrow(&range, 0, (size_t)popping.count);
    if (!store_work_fits(call, handled_in_removal(zset, range) * REMOVAL_WORK) ||
        !store_may_take(call, zset, range.rank, range.count))
        return;
    store_count_work(call, range.count);
    put_range(call, zset, range, layout);
    if (call->blocking != NULL)
        prepare_undo(call, name, zset, range);
    remove_range(call, name, zset, range, popping.from_end ? "zpopmax" : "zpopmin");
}

/* ZPOPMIN and ZPOPMAX. */
void store_zpop(struct store_call *call)
{
    struct popping popping = {.count = 1, .from_end = call->op == STORE_ZPOPMAX};
    struct collection *zset;
    if (call->count > 2)
        store_put_syntax_error(call);
    else if ((call->count == 1 || store_read_count(call, call->arguments[1], &popping.count)) &&
             (zset = store_open_in_place(call, TYPE_ZSET)) != NULL && store_may_work(call, 0))
        pop(call, call->arguments[0], zset, popping, call->count == 1 ? FLAT : layout_of(call, true));
}

/* BZPOPMIN, BZPOPMAX, ZMPOP and BZMPOP. */
void store_zpop_first(struct store_call *call)
{
    bool takes_many = call->op == STORE_ZMPOP || call->op == STORE_BZMPOP;
    struct popping popping = {.key_count = call->count - 1, .count = 1, .from_end = call->op == STORE_BZPOPMAX};
    struct collection *zset;
    struct text name;
    if (!(takes_many ? store_read_popping(call, call->op == STORE_BZMPOP, "MIN", "MAX", &popping)
                     : store_read_timeout(call, call->arguments[call->count - 1], &popping.timeout_ms)) ||
        (zset = store_open_first(call, popping.first_key, popping.key_count, TYPE_ZSET, &name)) == NULL ||
        !store_may_work(call, 0))
        return;
    if (collection_is_empty(zset)) {
        store_block(call, popping.first_key, popping.key_count, TYPE_ZSET, popping.timeout_ms);
        reply_put_null_array(call->out, call->resp3);
        return;
    }
    reply_put_array(call->out, takes_many ? 2 : 3);
    reply_put_bulk(call->out, name.bytes, name.size); /* even beyond answer_bytes_max, like the members */
    pop(call, name, zset, popping, takes_many ? PAIRS : BARE);
}
