#include "store/operations.h"

#include "base/board.h"
#include "store/eviction/use_tracker.h"
#include "store/feature.h"
#include "store/reclaim.h"

enum {
    WRITES = 0,
    READS = 1,
    GROWS = 2,
    TRIED = 4,
    ANY_KEY = 8,
    PUBLISHES = 16,
    BLOCKS = 32,
    FOR_NODE = 64,
    PEEKS = 128
};
enum { PLAIN = 0 };
#define TYPE_ANY TYPE_COUNT

const struct store_operation STORE_OPERATIONS[STORE_OP_LAST + 1] = {
#define OP(number, NAME, function, level, kind, type, variant, name, arity, ...)                                       \
    [number] = {function,                                                                                              \
                name,                                                                                                  \
                arity,                                                                                                 \
                FEATURE_##level,                                                                                       \
                TYPE_##type,                                                                                           \
                variant,                                                                                               \
                .read = (READS & (kind)) != 0,                                                                         \
                .grows = (GROWS & (kind)) != 0,                                                                        \
                .script = (TRIED & (kind)) != 0,                                                                       \
                .all_keys = (ANY_KEY & (kind)) != 0,                                                                   \
                .publishes = (PUBLISHES & (kind)) != 0,                                                                \
                .is_for_node = (FOR_NODE & (kind)) != 0,                                                               \
                .peeks = (PEEKS & (kind)) != 0,                                                                        \
                .blocks = (BLOCKS & (kind)) != 0},
#include "store/operations.def"
};

bool store_op_is_read(enum store_op op)
{
    return (unsigned)op <= STORE_OP_LAST && STORE_OPERATIONS[op].read;
}

bool store_op_is_script(enum store_op op)
{
    return (unsigned)op <= STORE_OP_LAST && STORE_OPERATIONS[op].script;
}

bool store_op_kills(enum store_op op)
{
    return op == STORE_SCRIPT_KILL || op == STORE_FUNCTION_KILL;
}

bool store_op_may_join(enum store_op op)
{
    return (unsigned)op <= STORE_OP_LAST && !STORE_OPERATIONS[op].script && !STORE_OPERATIONS[op].all_keys;
}

bool store_op_blocks(enum store_op op)
{
    return (unsigned)op <= STORE_OP_LAST && STORE_OPERATIONS[op].blocks;
}

/* Counts the keys that a read has looked up. As in Redis, WATCH does not count. A read that may block does
 * not either, because it runs again and again. Nor does one that has met a due key, which runs once more. */
static void count_lookups(const struct store_call *call, struct lookups before)
{
    if (call->op == STORE_VERSIONS || call->blocking != NULL || databases_foresight(call->databases)->due_ms != 0)
        return;
    struct lookups after = databases_lookups(call->databases);
    store_count_lookups(call, (struct lookups){after.hits - before.hits, after.misses - before.misses});
}

static void run_once(enum store_op op, struct store_call *call)
{
    const struct store_operation *operation = &STORE_OPERATIONS[op];
    int words = (int)call->count + 1;
    bool is_counted = operation->read && call->figures != NULL;
    struct lookups before = is_counted ? databases_lookups(call->databases) : (struct lookups){0, 0};
    bool is_use = call->uses != NULL && !operation->peeks && !operation->is_for_node && !operation->script;
    if (is_use)
        use_tracker_begin(call->uses, operation->read);
    call->op = op;
    call->answer_began = call->out->size;
    call->is_read = operation->read;
    call->is_spared = call->feature_level >= FEATURE_ANSWERS && !operation->grows && !operation->script;
    call->name = operation->name;
    call->type = operation->type;
    call->variant = operation->variant;
    if (operation->arity < 0 ? words < -operation->arity : words != operation->arity)
        store_put_count_error(call, call->name);
    else if (call->feature_level < FEATURE_ANSWERS || !store_op_is_costly(op) || store_may_work(call, 0))
        operation->run(call);
    while (call->opened != NULL)
        store_close(call);
    if (is_use)
        use_tracker_end(call->uses);
    if (is_counted)
        count_lookups(call, before);
}

void store_run(enum store_op op, struct store_call *call)
{
    size_t began = call->out->size, taken_bytes = call->taken_bytes;
    uint64_t worked = call->worked;
    bool was_refused = store_is_refused(call);
    for (int64_t room_before = INT64_MIN;;) {
        run_once(op, call);
        struct shortage shortage = call->shortage;
        if (shortage.wanted_bytes == 0 && shortage.room_bytes == 0)
            return;
        call->shortage = (struct shortage){0, 0};
        if (shortage.room_bytes <= room_before || !reclaim_room(call, shortage))
            return;
        room_before = shortage.room_bytes;
        call->out->size = began;
        call->taken_bytes = taken_bytes;
        call->worked = worked;
        if (call->refusal != NULL && !was_refused)
            call->refusal->size = 0;
    }
}
