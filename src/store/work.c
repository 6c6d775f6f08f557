#include "store/work.h"

#include "resp/number.h"
#include "store/call.h"
#include "store/feature.h"

/* These belong to the feature level. */
#define BYTES_PER_ITEM       768
#define PASSED_PER_ITEM      32
#define DIGIT_PAIRS_PER_ITEM 16384 /* the time for converting a number grows with the square of its length */

#define ROW(NAME) [STORE_##NAME] = true

/* clang-format off */
static const bool IS_COSTLY[STORE_OP_LAST + 1] = {
    ROW(SETRANGE), ROW(COPY), ROW(SETBIT), ROW(BITFIELD), ROW(BITOP), ROW(PFADD), ROW(PFMERGE), ROW(SORT),
    ROW(INCRBYFLOAT), ROW(HINCRBYFLOAT), ROW(PUBLISH), ROW(RESTORE),
    ROW(LPOP), ROW(RPOP), ROW(LMPOP), ROW(BLPOP), ROW(BRPOP), ROW(BLMPOP),
    ROW(LMOVE), ROW(BLMOVE), ROW(RPOPLPUSH), ROW(BRPOPLPUSH), ROW(LINSERT), ROW(LREM),
    ROW(SPOP), ROW(SDIFFSTORE), ROW(SINTERSTORE), ROW(SUNIONSTORE),
    ROW(ZDIFFSTORE), ROW(ZINTERSTORE), ROW(ZUNIONSTORE), ROW(ZRANGESTORE),
    ROW(ZPOPMIN), ROW(ZPOPMAX), ROW(ZMPOP), ROW(BZPOPMIN), ROW(BZPOPMAX), ROW(BZMPOP),
    ROW(ZREMRANGEBYLEX), ROW(ZREMRANGEBYRANK), ROW(ZREMRANGEBYSCORE),
    ROW(GEORADIUS), ROW(GEORADIUSBYMEMBER), ROW(GEOSEARCHSTORE),
    ROW(XREADGROUP), ROW(XAUTOCLAIM), ROW(XGROUP_DELCONSUMER), ROW(XDELEX), ROW(XACKDEL), ROW(INCREX)};
/* clang-format on */

bool store_op_is_costly(enum store_op op)
{
    return (unsigned)op <= STORE_OP_LAST && IS_COSTLY[op];
}

bool store_option_is_costly(enum store_op op, struct text argument)
{
    return (op == STORE_XADD || op == STORE_XTRIM) &&
           (store_is_option(argument, "ACKED") || store_is_option(argument, "DELREF"));
}

void store_count_work(struct store_call *call, size_t items)
{
    databases_count_step(call->databases);
    *(call->is_read ? &call->visited : &call->worked) += items < WORK_MAX ? items : WORK_MAX;
}

static uint64_t work_left(const struct store_call *call)
{
    uint64_t done = call->is_read ? call->visited : call->worked;
    return done < call->work_max ? call->work_max - done : 0;
}

bool store_gives_way(const struct store_call *call, size_t items)
{
    if (call->gave_way == NULL || (items <= WORK_LONG && call->visited + call->worked + items <= WORK_LONG))
        return false;
    *call->gave_way = true;
    return true;
}

static bool refuse(struct store_call *call)
{
    call->is_overworked |= !call->is_read && call->feature_level >= FEATURE_ANSWERS;
    call->has_hit_limit = true;
    return store_refuse(call, "the request goes through too many keys or elements");
}

bool store_may_work(struct store_call *call, size_t items)
{
    if (work_left(call) == 0 || store_gives_way(call, items))
        return refuse(call);
    store_count_work(call, items);
    return true;
}

bool store_work_fits(struct store_call *call, size_t items)
{
    if (call->feature_level < FEATURE_ANSWERS || call->is_repeated)
        return true;
    if (items <= work_left(call) && !store_gives_way(call, items))
        return true;
    call->out->size = call->answer_began;
    return refuse(call);
}

void store_count_more(struct store_call *call, size_t items)
{
    if (call->feature_level >= FEATURE_ANSWERS)
        store_count_work(call, items);
}

void store_count_bytes(struct store_call *call, size_t bytes)
{
    store_count_more(call, bytes / BYTES_PER_ITEM);
}

void store_count_digits(struct store_call *call, size_t digits)
{
    if (digits < NUMBER_FLOAT_MAX) /* a longer text is refused unread */
        store_count_more(call, digits * digits / DIGIT_PAIRS_PER_ITEM);
}

size_t store_work_of_passing(const struct store_call *call, size_t elements)
{
    return call->feature_level >= FEATURE_ANSWERS ? elements / PASSED_PER_ITEM : elements;
}
