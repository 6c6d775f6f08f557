/* operations.h - the store's operations, as operations.def lists them: who runs each one, and what it may do. */
#ifndef STORE_OPERATIONS_H
#define STORE_OPERATIONS_H

#include "store/call.h"
#include "store/store.h"

struct store_operation {
    void (*run)(struct store_call *call); /* NULL: no operation has this number */
    const char *name;
    int arity; /* as in struct command (redis/commands/commands.h) */

    /* The feature level that must be in force before the operation can be used (store/feature.h). Never change it. */
    uint32_t feature_level;

    enum value_type type; /* of the values that the operation is made for; TYPE_COUNT: several types, or none */
    unsigned variant;     /* a set of enum store_variant */

    /* READS: the operation changes nothing, so a query may run it without an entry in the log. */
    bool read;

    /* GROWS: the operation usually needs more memory. If the store is full, the leader refuses it before it is logged.
     * Others are logged even then, because most of them free memory. They are refused only if they find no room
     * even in the reserve (call.h). */
    bool grows;

    bool all_keys;  /* ANY_KEY: the operation depends on keys that it does not name */
    bool publishes; /* PUBLISHES: the operation is an effect of a trial, although it changes no key */
    bool blocks;    /* BLOCKS: the operation may call store_block() */
    bool script;    /* TRIED: only the leader runs the operation, in a trial. It is never logged */
    bool peeks;     /* PEEKS: the operation only inspects its keys, which is no use of them for eviction */

    bool is_for_node; /* FOR_NODE: a node asks for itself, so no user is checked (stored_users.h) */
};

extern const struct store_operation STORE_OPERATIONS[STORE_OP_LAST + 1]; /* by enum store_op */

/* Checks the number of arguments, because a request from another node has passed no session. Then runs the
 * operation, unless it is costly and the request has done too much work already (work.h). After -OOM, runs it
 * again if expired keys make room (reclaim.h). */
void store_run(enum store_op op, struct store_call *call);

#endif
