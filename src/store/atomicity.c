#include "store/atomicity.h"

#include <sys/param.h>

#include "store/feature.h"
#include "store/operations.h"

/* These follow from count.c, collection.c and pieces.c in data/, rounded up. */
#define ARGUMENT_BYTES   64          /* beside the argument itself */
#define COLLECTION_BYTES 512         /* for a new one */
#define MEMBER_COPIES    4           /* a field that expires is stored three times, in leaves with heads */
#define ZSET_STEP_BYTES  (32 * 1024) /* a small sorted set grows by this when it is hashed */
#define STEP_BYTES       (5 * 1024)  /* likewise a set or a hash, and a long string when it needs more room */

struct estimate {
    size_t bytes;       /* for the arguments */
    size_t step_bytes;  /* for existing values that grow in a step */
    uint32_t databases; /* a bit for each one that may grow */
};

/* Returns whether a write answers with stored data, which may exceed the limit for answers. Costly writes
 * (work.h) are left out, because they always get a journal. */
static bool returns_data(enum store_op op, const struct text *arguments, size_t count)
{
    for (size_t i = 2; op == STORE_SET && i < count; i++)
        if (store_is_option(arguments[i], "GET"))
            return true;
    return op == STORE_GETSET || op == STORE_GETDEL || op == STORE_GETEX || op == STORE_HGETEX || op == STORE_HGETDEL ||
           op == STORE_XCLAIM;
}

static void add_growth(struct estimate *estimate, enum store_op op, const struct text *arguments, size_t count)
{
    enum value_type type = STORE_OPERATIONS[op].type;
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += arguments[i].size;
    bool is_collection = type != TYPE_STRING && type != TYPE_COUNT;
    estimate->bytes +=
        is_collection ? COLLECTION_BYTES + MEMBER_COPIES * bytes : bytes + bytes / PIECE_BYTES * STEP_BYTES;
    estimate->bytes += count * ARGUMENT_BYTES;
    if (type == TYPE_ZSET || type == TYPE_SET || type == TYPE_HASH || op == STORE_APPEND)
        estimate->step_bytes += type == TYPE_ZSET ? ZSET_STEP_BYTES : STEP_BYTES;
}

/* Returns the most that such a write can answer. Each argument may ask for the whole value, as it is by then. */
static size_t answer_bytes(const struct estimate *estimate, const struct keyspace *keyspace, struct text name,
                           size_t count)
{
    return count * (keyspace_key_bytes(keyspace, keyspace_peek(keyspace, name)) + estimate->bytes);
}

/* Fills in the estimate. Returns false if there is none, or if the answers of the writes may be too large. */
static bool estimate_growth(struct store_contents contents, const struct databases *databases, struct text *arguments,
                            struct estimate *estimate)
{
    size_t answered = 0;
    bool has_renamed = false;
    for (size_t i = 0, count; i < contents.ops; i++) {
        enum store_op op = store_contents_take_op(&contents, arguments, &count);
        if (op == STORE_MOVE) /* a key of any size may go to another pool */
            return false;
        has_renamed |= op == STORE_RENAME || op == STORE_RENAMENX;
        if (count > 0 && returns_data(op, arguments, count)) {
            answered += answer_bytes(estimate, databases_at(databases, contents.database), arguments[0], count);
            if (has_renamed || answered > store_answer_bytes_max(0))
                return false;
        }
        if (STORE_OPERATIONS[op].read || op == STORE_DEL || op == STORE_UNLINK)
            continue;
        add_growth(estimate, op, arguments, count);
        estimate->databases |= UINT32_C(1) << contents.database;
    }
    return true;
}

/* Each database is checked for the whole growth, because it may be a cache with a budget of its own. */
static bool has_room_for(struct store_call *call, const struct estimate *estimate)
{
    size_t bytes = estimate->bytes;
    bytes += MIN(estimate->step_bytes, MEMBER_COPIES * databases_bytes(call->databases));
    for (size_t i = 0; estimate->databases >> i != 0; i++) {
        call->keyspace = databases_at(call->databases, i);
        if ((estimate->databases >> i & 1) != 0 && !store_has_room(call, (int64_t)bytes))
            return false;
    }
    return true;
}

bool atomicity_needs_journal(const struct store_contents *contents, struct text *arguments, struct store_call *call)
{
    if (contents->needs_trial || call->is_repeated) /* a trial has a journal, and its effects have no limits */
        return false;
    if (contents->is_costly || (contents->has_costly_option && call->feature_level >= FEATURE_REDIS_8))
        return call->feature_level >= FEATURE_ANSWERS;
    if (call->feature_level < FEATURE_ATOMICITY)
        return false;
    struct estimate estimate = {.bytes = 0};
    call->is_admitted =
        estimate_growth(*contents, call->databases, arguments, &estimate) && has_room_for(call, &estimate);
    call->keyspace = NULL;
    return !call->is_admitted;
}

void atomicity_put_error(const struct store_contents *contents, const struct store_call *call)
{
    if (store_is_refused(call))
        mailraft_buffer_put(call->out, call->refusal->bytes, call->refusal->size);
    else if ((contents->flags & STORE_TRANSACTION) != 0)
        reply_put_error(call->out, "EXECABORT Transaction discarded because of: too much work. Nothing was changed");
    else
        reply_put_error(call->out, "ERR the request goes through too many keys or elements");
}
