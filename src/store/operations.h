/* operations.h - the table of the store's operations: who runs each one, and what it may do. */
#ifndef STORE_OPERATIONS_H
#define STORE_OPERATIONS_H

#include "store/call.h"
#include "store/store.h"

struct store_operation {
    void (*run)(struct store_call *call); /* NULL: `script` is set, or no operation has this number */

    /* The feature level that must be in force before the operation can be used (base/feature.h). Never change it. */
    uint32_t feature_level;

    /* The operation changes nothing, so a query may run it without an entry in the log. */
    bool read;

    /* The operation usually needs more memory. If the store is full, the leader refuses it before it is logged. Other
     * operations are logged even then, because most of them free memory. They are refused only if they find no room. */
    bool grows;

    bool all_keys; /* the operation depends on keys that it does not name */
    bool script;   /* scripts.c runs the operation */
};

extern const struct store_operation STORE_OPERATIONS[STORE_OP_LAST + 1]; /* by enum store_op */

#endif
