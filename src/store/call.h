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

#include "resp/number.h"
#include "resp/reply.h"
#include "store/news.h"
#include "store/store.h"
#include "store/work.h"

#define QUOTED(text) (int)(text).size, (text).size > 0 ? (const char *)(text).bytes : "" /* for "%.*s" */

/* The part of a call that lets a command wait (waiters.h). */
struct blocking {
    const struct text *ready;    /* the command has waited, and must look at this key alone; NULL: it looks at all */
    struct collection arguments; /* for the next run, if the command waits. store_pin() changes them */

    const struct collection *kept; /* XREAD takes the entries of `ready` from here; NULL: from the key */
    size_t read_first, read_end;   /* the ranks of the entries that XREAD has found at `ready` */

    size_t first_key, key_count; /* these four: from store_block(); key_count 0: the command does not wait */
    enum value_type type;
    int64_t timeout_ms;

    enum store_op undo_op; /* these two: from store_undo_with(); 0: there is nothing to give back */
    struct collection undo;
};

/* The ways in which operations with the same function differ. ZREVRANGEBYLEX is ZRANGE with AS_REV | AS_BYLEX. */
enum store_variant {
    AS_REV = 1 << 0,     /* the order is from the highest member to the lowest */
    AS_BYSCORE = 1 << 1, /* the ends of a range are scores */
    AS_BYLEX = 1 << 2,   /* the ends of a range are names. Without either bit they are ranks */
    AS_UNION = 1 << 3,
    AS_INTER = 1 << 4,
    AS_DIFF = 1 << 5,
    AS_STORE = 1 << 6,      /* the result goes into the key that the first argument names */
    AS_CARD = 1 << 7,       /* the answer is only the size of the result */
    AS_SUBCOMMAND = 1 << 8, /* the first argument is the name of a subcommand */
};

/* All zeros: there is none. */
struct shortage {
    uint64_t wanted_bytes;
    int64_t room_bytes; /* negative if the data exceed their limit */
};

struct store_call {
    enum store_op op;
    const char *name;     /* of the command, in lower case; only for errors and notifications */
    enum value_type type; /* these two: as in struct store_operation */
    unsigned variant;
    struct scripts *scripts; /* NULL outside a trial */
    struct databases *databases;
    struct keyspace *keyspace;    /* the database that the client has selected */
    const struct text *arguments; /* without the command's name. Borrowed, and unchecked: clients may send anything */
    size_t count;                 /* how many arguments there are; this fits the arity */
    struct mailraft_buffer *out;  /* for the reply */
    bool awaited;                 /* somebody on this node waits for the reply. Otherwise it is thrown away */
    size_t answer_bytes_max;      /* how large `out` may become. If it becomes larger, the reply is replaced by an
                                   * error, so the operation may stop putting more */
    bool lacks_memory;            /* answer_bytes_max of this query is lower than usual, because memory is short */
    bool too_large;               /* the operation has left out a part of its reply for this reason */
    size_t answer_began;          /* where the reply of this operation begins in `out` */
    size_t dropped_bytes[2];      /* of this request's replies that were replaced by such an error, by is_read */
    bool must_answer;             /* the reply may exceed answer_bytes_max, because the write takes effect */
    size_t taken_bytes;           /* of this request's writes so far (store_may_take); the same on all nodes */
    bool resp3;                   /* the client speaks RESP3, otherwise RESP2 */
    uint64_t index;               /* of the log entry; 0: a read, which must not change anything */
    int64_t time_us;              /* the cluster's time of the entry or the read */
    int64_t wall_offset_us;       /* add it to time_us to get the wall clock's time */
    uint32_t feature_level;       /* the level in force (store/feature.h) */
    uint64_t limit;               /* databases_bytes() must not grow beyond this capacity ... */
    const struct maxmemory *maxmemory; /* ... nor beyond what these settings allow; NULL: there are none */
    struct growth_limit growth;        /* ... nor beyond this */
    size_t start_bytes;                /* databases_bytes() before the request; valid with `maxmemory` */
    struct shortage shortage;          /* why the operation has got -OOM */
    unsigned reserve_quarters;         /* every operation may also use this much of the reserve (store_with_reserve) */
    uint64_t random;                   /* random bits. For a log entry they are the same on every node */
    uint64_t visited;                  /* the work of this request's reads so far (work.h) */
    uint64_t worked;    /* likewise for its other operations. Only this number is the same on all nodes */
    uint64_t work_max;  /* the limit for each of these two */
    bool *gave_way;     /* NULL, or the operation must be short. It sets this instead of being long */
    bool is_overworked; /* a write was refused as too much work, so the whole request must be undone */
    bool has_hit_limit; /* a limit on work or on the size of replies has made an operation fail */
    bool is_read;       /* the operation is a read */
    bool is_scripted;   /* a script or a function has called the operation */
    const struct script_settings *script_settings; /* only then; otherwise NULL */
    bool is_alone;                                 /* it is the only operation of its entry */
    bool is_spared;                                /* the operation may use the whole reserve */
    bool has_moved;            /* its script has taken a job (store_op_moves), so it may pass the growth limit, too */
    bool is_repeated;          /* a trial has run the operation, and its client has got that answer */
    struct opened *opened;     /* the collections of store_open(), the newest first */
    struct news *news;         /* may be NULL, like the next one */
    struct collection *ready;  /* see store_wake() */
    struct blocking *blocking; /* NULL: the command must not wait, as in a transaction or a script */
    struct text user;          /* as the request's stamp names it; empty if there is none */

    /* Gets the error of the first write that a limit refuses, so that the caller can undo its transaction or script.
     * NULL for a single command, and below FEATURE_ATOMICITY. */
    struct mailraft_buffer *refusal;
    bool is_admitted; /* the transaction's growth and answers were checked beforehand (atomicity.h) */

    struct store_figures *figures;      /* NULL: hits and misses are not counted */
    struct use_tracker *uses;           /* NULL: the uses of keys are not counted */
    struct use_tracker *followers_uses; /* gets the leader's uses from an entry; NULL: this node leads */
    struct leases *leases;              /* NULL except in a query, and in an entry that is applied for good */
    int64_t *last_time_us;              /* the last reply to TIME on this node; may be NULL */
    struct line_index *lines;           /* NULL below FEATURE_LINE_INDEX */
};

/* The functions of all operations. */
#define OP(number, NAME, function, ...) void function(struct store_call *call);
#include "store/operations.def"

/* ---- Arguments ---- */

/* Checks that there are `least` to `most` arguments. command: the name for the error, in lower case. */
bool store_check_count(struct store_call *call, const char *command, size_t least, size_t most);
void store_put_count_error(struct store_call *call, const char *command);

bool store_read_integer(struct store_call *call, struct text argument, int64_t *number);

/* Reads an integer from least to most. error: the text behind "ERR " for every failure; NULL: Redis's usual ones. */
bool store_read_between(struct store_call *call, struct text argument, int64_t least, int64_t most, const char *error,
                        int64_t *number);
bool store_read_count(struct store_call *call, struct text argument, int64_t *count); /* of elements to pop */

/* Puts "ERR " and a text, and returns false. */
bool store_refuse(struct store_call *call, const char *error);
bool store_refuse_subcommand(struct store_call *call, const char *container); /* the text points to its HELP */

/* Compares an argument with the name of an option, without regard to case. Like Redis, it ignores what follows a zero
 * byte in the argument. */
bool store_is_option(struct text argument, const char *option);
void store_put_syntax_error(struct store_call *call);

/* Puts the error for a request that needs a higher feature level than the one in force. */
void store_put_level_error(struct mailraft_buffer *out, uint32_t needed, uint32_t in_force);

/* ---- Keys ---- */

/* Finds a key of a type; *key is NULL if it is absent. The error is -WRONGTYPE. */
bool store_find(struct store_call *call, struct text name, enum value_type type, struct key **key);

/* Sends a keyspace notification, if the cluster's setting asks for its class. */
void store_notify(const struct store_call *call, enum event_class class, const char *event, struct text name);

bool store_remove(struct store_call *call, struct text name); /* and notifies; false: the key was absent */
bool store_delete(struct store_call *call, struct text name); /* likewise for a client's wish: see REPORT_ABSENT */

/* ---- Collections ----
 *
 * An operation opens a copy of a key's collection, changes the copy, and saves it. Until then nothing has happened, so
 * the operation may still fail. All copies are closed when the operation returns. Only store_open_in_place() makes no
 * copy. */

/* Returns a copy, which is empty if the key is absent. Returns NULL after putting an error, such as -WRONGTYPE. */
struct collection *store_open(struct store_call *call, struct text name, enum value_type type);
struct collection *store_open_new(struct store_call *call, enum value_type type);
struct collection *store_open_copy(struct store_call *call, const struct collection *collection);
void store_close(struct store_call *call); /* closes the newest copy early */

/* Opens the first argument like store_open(), but may take the trees out of the key, so that a change copies fewer
 * pieces. The caller must not open another collection, and may add only the command's arguments to this one. After a
 * change, the caller must save the collection. */
struct collection *store_open_in_place(struct store_call *call, enum value_type type);

/* Opens the first argument as the type that the operation's row in operations.def names. */
struct collection *store_open_typed(struct store_call *call);

/* Returns by how much the data would grow if a collection were saved. It is negative if they would shrink. */
int64_t store_growth(const struct store_call *call, struct text name, const struct collection *collection);
bool store_has_room(const struct store_call *call, int64_t growth); /* for such a growth; puts no error */
bool store_may_change(struct store_call *call, int64_t growth);     /* likewise, but puts one */

/* Makes a collection the value of a key, whose expiry stays. An empty collection removes the key. Notifies of the
 * event, and then of the removal. event: NULL: none. The caller has checked the room, or the collection has shrunk. */
void store_keep(struct store_call *call, struct text name, const struct collection *collection, const char *event);

/* Checks the room, and then calls store_keep(). */
bool store_save(struct store_call *call, struct text name, const struct collection *collection, const char *event);

/* Ends a command such as SUNIONSTORE: replaces a key of any type, and its expiry. Puts the count or an error. */
void store_put_stored(struct store_call *call, struct text name, const struct collection *collection,
                      const char *event);

/* Turns a client's first and last index into ranks. Negative ones count from the end. Returns the length of the
 * range. */
size_t store_range(const struct collection *collection, int64_t first, int64_t last, size_t *rank);

/* Checks that the answer has room for the `count` items that begin at `rank`. If so, the answer is never replaced by an
 * error later, because the popped items would be lost. If not, the error replaces what the operation has put so far,
 * and the request's later pops fail, too. All nodes decide alike. */
bool store_may_take(struct store_call *call, const struct collection *collection, size_t rank, size_t count);

/* Does the same, from FEATURE_ANSWERS on, for any other part of an answer. Each write whose answer can be longer than
 * STORE_TINY_ANSWER_BYTES calls one of the two before it changes anything. Reads always pass. */
bool store_may_take_bytes(struct store_call *call, size_t bytes);

/* ---- Blocking commands ----
 *
 * Such a command runs like any other. If it finds nothing, it calls store_block() and puts a null. It runs again when
 * one of its keys gets a value of its type. */

bool store_read_timeout(struct store_call *call, struct text seconds, int64_t *timeout_ms); /* 0: none */

struct popping {
    size_t first_key, key_count; /* among the arguments */
    bool from_end;
    int64_t count, timeout_ms;
};

/* Reads the arguments of LMPOP, ZMPOP, BLMPOP or BZMPOP. begin, end: the words for the two ends. */
bool store_read_popping(struct store_call *call, bool has_timeout, const char *begin, const char *end,
                        struct popping *popping);

/* Opens the first existing key among the given ones, and sets *name. If all are absent, returns an empty collection.
 * Returns NULL after putting an error. first, count: among the arguments. */
struct collection *store_open_first(struct store_call *call, size_t first, size_t count, enum value_type type,
                                    struct text *name);

/* The next three do nothing if the command must not wait. */
void store_block(struct store_call *call, size_t first, size_t count, enum value_type type, int64_t timeout_ms);
void store_pin(struct store_call *call, size_t i, struct text argument); /* after store_block(): for later runs */

/* Builds the undo command, which gives the taken elements back if the client is gone. Each call adds one argument in
 * front of the earlier ones. */
void store_undo_with(struct store_call *call, enum store_op op, struct text argument);

/* Lets the commands that wait for a key run again after this entry. A new key needs no such call. */
void store_wake(struct collection *ready, size_t database, struct text name, enum value_type type);

/* ---- Answers ---- */

#define STORE_TINY_ANSWER_BYTES 64 /* a write's answer up to this size is never replaced by an error */

/* Returns the size limit of one answer, given the store's memory limit. */
size_t store_answer_bytes_max(uint64_t memory_bytes_max);
size_t store_answer_bytes_short(uint64_t memory_bytes_max); /* an entry may answer this much even if memory is short */

/* Returns whether it is worth putting this many more bytes. It is not if the reply will be thrown away or replaced. */
bool store_may_put(struct store_call *call, size_t size);

/* Puts a bulk string. Saves the work if the reply will be thrown away or replaced, and then returns false. */
bool store_put_bulk(struct store_call *call, struct text text);
void store_put_names(struct store_call *call, const struct collection *collection); /* without an array's head */

/* These two write a score as Redis does. */
struct text store_write_double(const struct store_call *call, char text[NUMBER_DOUBLE_MAX], double number);
void store_put_double(struct store_call *call, double number);

void store_put_value(struct store_call *call, const struct key *key); /* NULL: the key is absent, which is a null */

/* Puts a part of a key's value. Saves the work if the reply will be thrown away or replaced. */
void store_put_part(struct store_call *call, const struct key *key, size_t offset, size_t size);

/* Replaces the last operation's answer by an error if the whole answer has become too large. Otherwise one request for
 * many large values could need more memory than the machine has. began: where the operation's answer begins. */
void store_bound_answer(struct store_call *call, size_t began);

/* Returns random bits for an operation that changes data. Unlike call->random, they are the same when a trial's effects
 * are repeated. */
uint64_t store_seed(const struct store_call *call, const struct collection *collection);

/* Returns the next number of the generator SplitMix64 (Steele, Lea and Flood, 2014). */
uint64_t store_next_random(uint64_t *state);

/* ---- Room ---- */

#define STORE_OOM       "OOM command not allowed when used memory > 'maxmemory'."
#define STORE_OOM_SHORT " A member of the cluster is short of memory." /* follows if the growth limit is the reason */
#define STORE_OOM_CACHE " The write does not fit into this database's share of cache-databases."

/* Notes in call->refusal that a limit has refused a write, and returns false. began: where its error begins. */
bool store_note_refusal(const struct store_call *call, size_t began);

static inline bool store_is_refused(const struct store_call *call)
{
    return call->refusal != NULL && call->refusal->size > 0;
}

/* Workers take their jobs with these commands. So they may pass the growth limit, although maxmemory refuses them. */
static inline bool store_op_moves(enum store_op op)
{
    return op == STORE_LMOVE || op == STORE_BLMOVE || op == STORE_RPOPLPUSH || op == STORE_BRPOPLPUSH;
}

#define STORE_SHORT_BYTES_MAX (64 * 1024) /* of a command while the disks are short of room */

/* Checks that the disks have room for a command of this size. The error has the code that Redis uses when it cannot
 * save data. grows: as in struct store_operation. */
bool store_check_disks(enum mailraft_room room, bool grows, size_t size, struct mailraft_buffer *out);

/* Returns a limit plus its *reserve*. Workers must be able to empty a full store, and need a little memory for that. So
 * from FEATURE_ANSWERS on, the reserve is open to the operations that Redis allows at its limit. */
uint64_t store_with_reserve(uint64_t limit);
uint64_t store_with_quarters(uint64_t limit, unsigned quarters); /* with this much of the reserve */

/* Returns how large an operation may make the data without any reserve. */
uint64_t store_ceiling(const struct store_call *call);
void store_lift_limit(struct store_call *call); /* lets the call use any memory */

void store_count_lookups(const struct store_call *call, struct lookups lookups); /* as hits and misses */

/* Checks that the data may grow by this many bytes. The error is Redis's -OOM. */
bool store_may_grow(struct store_call *call, size_t bytes);

/* Checks that there is room for a key with a value of this size in call->keyspace. A key of the same name makes room,
 * because it will be replaced. expires: the key will have an expiry. */
bool store_may_hold(struct store_call *call, struct text name, size_t value_size, bool expires);

size_t store_present_bytes(const struct store_call *call, struct text name); /* a key's memory; 0 if it is absent */

#endif
