/* call.h - one call of a store operation, such as GET, and what all operations need to answer it.
 *
 * An operation is a function like store_get(). It reads its arguments from the call, reads or changes the data, and
 * puts exactly one reply into call->out. Every node runs the operation of a log entry, and all must end with the same
 * data. So an operation uses nothing but the call and the data: no clock, and no random bits of its own.
 *
 * Errors:    a function below that checks something returns false if the check fails. Then it has put an error reply,
 *            and the operation returns without another one. */
#ifndef STORE_CALL_H
#define STORE_CALL_H

#include "store/reply.h"
#include "store/store.h"

struct store_call {
    enum store_op op;
    const char *name;        /* of the command, in lower case */
    struct scripts *scripts; /* NULL outside a trial */
    struct databases *databases;
    struct keyspace *keyspace;    /* the database that the client has selected */
    const struct text *arguments; /* without the command's name. Borrowed, and unchecked: clients may send anything */
    size_t count;                 /* how many arguments there are; this fits the arity */
    struct mailraft_buffer *out;  /* for the reply */
    bool awaited;                 /* somebody on this node waits for the reply. Otherwise it is thrown away */
    size_t answer_bytes_max;      /* how large `out` may become. If it becomes larger, store.c replaces the reply by an
                                   * error, so the operation may stop putting more */
    bool too_large;               /* the operation has left out a part of its reply for this reason */
    bool resp3;                   /* the client speaks RESP3, otherwise RESP2 */
    uint64_t index;               /* of the log entry; 0: a read, which must not change anything */
    int64_t time_us;              /* the cluster's time of the entry or the read */
    int64_t wall_offset_us;       /* add it to time_us to get the wall clock's time */
    uint32_t feature_level;       /* the level in force (base/feature.h) */
    uint64_t limit;               /* databases_bytes() must not grow beyond this */
    uint64_t random;              /* random bits. For a log entry they are the same on every node */
    uint64_t visited;             /* how many keys this request has searched through so far */
};

/* The functions of all operations. */
#define OP(number, NAME, function, ...) void function(struct store_call *call);
#include "store/operations.def"

/* ---- Arguments ---- */

/* Checks that there are `least` to `most` arguments. command: the name for the error, in lower case. */
bool store_check_count(struct store_call *call, const char *command, size_t least, size_t most);
void store_put_count_error(struct store_call *call, const char *command);

bool store_read_integer(struct store_call *call, struct text argument, int64_t *number);

/* Compares an argument with the name of an option, without regard to case. Like Redis, it ignores what follows a zero
 * byte in the argument. */
bool store_is_option(struct text argument, const char *option);
void store_put_syntax_error(struct store_call *call);

/* Puts the error for a request that needs a higher feature level than the one in force. */
void store_put_level_error(struct mailraft_buffer *out, uint32_t needed, uint32_t in_force);

/* ---- Answers ---- */

void store_put_value(struct store_call *call, const struct key *key); /* NULL: the key is absent, which is a null */

/* Puts a part of a key's value. Saves the work if the reply will be thrown away or replaced. */
void store_put_part(struct store_call *call, const struct key *key, size_t offset, size_t size);

/* Replaces the last operation's answer by an error if the whole answer has become too large. Otherwise one request for
 * many large values could need more memory than the machine has. began: where the operation's answer begins. */
void store_bound_answer(struct store_call *call, size_t began);

/* Returns the next number of the generator SplitMix64 (Steele, Lea and Flood, 2014). */
uint64_t store_next_random(uint64_t *state);

/* ---- Room ---- */

/* Checks that the disks have room for a command of this size. The error has the code that Redis uses when it cannot
 * save data. grows: as in struct store_operation. */
bool store_check_disks(enum mailraft_room room, bool grows, size_t size, struct mailraft_buffer *out);

/* Checks that the data may grow by this many bytes. The error is Redis's -OOM. */
bool store_may_grow(struct store_call *call, size_t bytes);

/* Checks that there is room for a key with a value of this size in call->keyspace. A key of the same name makes room,
 * because it will be replaced. expires: the key will have an expiry. */
bool store_may_hold(struct store_call *call, struct text name, size_t value_size, bool expires);

#endif
