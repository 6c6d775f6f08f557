/* waiter_keys.h - the format of KEYSPACE_WAITERS, which waiters.c and lines.c share.
 *
 * There are four kinds of keys. The size of the name tells the first three apart.
 *
 *              name                                  items                             side
 *     lease    process id                            WAITING, SERVED, UNACKED waiters  -
 *     waiter   process id, number                    the command's arguments           its fields and answer; the undo
 *     line     kind (store_wake), 9 zeros, the key   its WAITING waiters (lineup.h)      their index
 *     excerpt  kind, a serial number, 0, the key     entries of that stream            order: how many readers hold it
 *
 * A lease has the format of a line. From FEATURE_QUIET on, the value of each item is the index of the entry that has
 * added it. A reader holds an excerpt if its name stands in the place of the undo. From FEATURE_OWNERS on, the name
 * of a WAITING waiter's user follows its fields. From FEATURE_LINE_INDEX on, there are no keys for lines. */
#ifndef STORE_WAITER_KEYS_H
#define STORE_WAITER_KEYS_H

#include "store/waiting/lineup.h"
#include "store/waiting/waiters.h"

#define ID_BYTES WAITER_ID_BYTES

enum state { CLOSED, WAITING, SERVED, LAPSED, ANSWERED, UNACKED };
enum field {
    STATE,
    SEQUENCE,
    TICKET,
    OP,
    DATABASE,
    IS_RESP3,
    TYPE,
    FIRST_KEY,
    KEY_COUNT,
    TIMEOUT_MS,
    KEPT_MS,
    UNDO_OP, /* a deletion cancels the undo by adding the index of its entry, shifted by UNDO_OP_BITS */
    LIMIT,   /* of the data, from the last AWAIT. The entry that serves the waiter may have none */
    FIELD_COUNT
};

#define UNDO_OP_BITS 16

/* Returns whether a waiter holds elements that may still be put back. */
static inline bool undo_is_pending(uint64_t undo_op)
{
    return undo_op != 0 && undo_op >> UNDO_OP_BITS == 0;
}

/* Returns a copy of a lease, a waiter or a line. It is empty if the key is absent. */
static inline struct collection waiters_get(const struct store_call *call, struct text name)
{
    return databases_collection(call->databases, TYPE_LIST, keyspace_find(waiters_keyspace(call), name));
}

#endif
