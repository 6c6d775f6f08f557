/* request.h - the format of requests to the store, and how to read them. To build one, see store.h.
 *
 * Format:    this is `SET k vv`, from a client that speaks RESP2. Numbers are little-endian.
 *
 *                00                        u8   flags (enum store_flag)
 *                00 00 00 00               u32  number of watches, here none. Each would follow as
 *                                                 u32 size of the key's name, u64 version, u8 number of the
 *                                                 database, name
 *                01 00 00 00               u32  number of operations, here one:
 *                02 00                            u16  enum store_op, here STORE_SET
 *                00                               u8   number of the database
 *                02 00 00 00                      u32  number of arguments, here two:
 *                01 00 00 00  'k'                        u32 size, bytes
 *                02 00 00 00  'v' 'v'                    u32 size, bytes
 *
 * Settled:   before the leader logs a request, it *settles* what each node would otherwise decide by itself, and
 *            differently. It sets the flag STORE_SETTLED, and inserts STORE_SETTLED_BYTES behind the flags:
 *
 *                04                        u8   flags
 *                00 00 00 40 00 00 00 00   u64  how much memory the data may take, here 1 GiB
 *                (8 bytes)                 u64  random bits, for operations such as RANDOMKEY
 *                (16 bytes)                     a secret for the keyspace, or zeros if it has one. If several
 *                                               are in the log, the first counts
 *                00 00 00 00 ...                the rest of the request, as above
 *
 * Tried:     the effects of a trial (trial.h) are a settled transaction with the flag STORE_TRIED. It may use the
 *            keyspaces of scripts. Its limit says how much memory the data may take *before* it runs. In the place of
 *            the random bits it has the usual limit, or 0 below FEATURE_EVICTION. STORE_TRIED_BYTES follow the secret:
 *
 *                09 00 00 00 00 00 00 00   u64  the last entry that the trial has seen
 *                (8 bytes)                 i64  the cluster's time of the trial, microseconds
 *                (8 bytes)                 i64  the wall clock's lead over that time, microseconds
 *                00                        u8   1: all keys count as watched
 *
 * Limited:   from FEATURE_GROWTH_LIMIT on, a settled request may have a growth limit (base/headroom.h). It comes just
 *            before the number of watches:
 *
 *                ff ff ff ff               u32  no request has this many watches
 *                00 00 00 20 00 00 00 00   u64  the limit, here 512 MiB
 *                00                        u8   1: memory is critical
 *
 *            From FEATURE_QUERY_LIMIT on, a query may have the same bytes. They limit its answer.
 * Signed:    with the flag STORE_SIGNED, all bytes between the last operation and the stamp are the rights of a user.
 * Stamped:   with the flag STORE_STAMPED, the request ends with the name of its user, the size of that name (u16), and
 *            a version of the users (u64).
 * Errors:    requests come from sessions, from other nodes and from the log, and may hold any bytes.
 *            store_contents_read() checks every byte. After it has returned true, the other functions need no more
 *            checks: every operation and database exists, and no operation has more than STORE_ARGUMENTS_MAX arguments.
 * Growth:    a newer program may use a flag, an operation or a database that this one does not know. This is told apart
 *            from an invalid request. All flags are in use, but STORE_TRACKED only in a trial. So a change of the
 *            format must set that flag without a script, which older programs refuse as unknown.
 * Ownership: everything that is read points into the request's bytes. */
#ifndef STORE_REQUEST_H
#define STORE_REQUEST_H

#include "store/store.h"

struct store_settled { /* what the leader adds to a request */
    uint64_t limit;
    union {
        uint64_t random;
        uint64_t capacity; /* in the effects of a trial */
    };
    const uint8_t *secret; /* KEYSPACE_SECRET_BYTES */
    struct growth_limit growth;
};

struct store_tried { /* the circumstances of a trial */
    struct moment moment;
    int64_t wall_offset_us;
    bool watches_all;
};

struct store_contents {
    unsigned flags;
    size_t size;                     /* of the request before it was settled */
    uint32_t feature_level;          /* the level that the request needs */
    struct store_settled settled;    /* valid if the request is settled */
    struct store_tried tried;        /* valid with STORE_TRIED */
    uint64_t answer_bytes_max;       /* of a query; 0: it names no limit */
    size_t watches, ops;             /* how many there are */
    size_t arguments_max;            /* how many arguments the longest operation has */
    bool grows;                      /* an operation may need more memory (struct store_operation) */
    bool adds;                       /* such an operation does more than move an element */
    bool changes;                    /* an operation may change the data, so this is no query */
    bool is_costly;                  /* a write may be much work (work.h) */
    bool has_costly_option;          /* see store_option_is_costly() */
    enum store_op script;            /* the last operation that needs a trial; 0: there is none */
    bool needs_trial;                /* it has such an operation, or STORE_JOINS */
    struct text rights;              /* with STORE_SIGNED; otherwise empty */
    struct user_stamp stamp;         /* with STORE_STAMPED; otherwise zeros */
    bool is_for_user;                /* a client has asked for it, and not a node for itself */
    unsigned database;               /* of the watch or operation that was taken last */
    unsigned growing_database;       /* of the last operation that may need memory, or is a script */
    const uint8_t *watch_at, *op_at; /* the next watch and operation to be taken */
    const char *unknown;             /* "flag", "operation" or "database": only a newer program knows ... */
    unsigned unknown_number;         /* ... the one with this number. NULL: there is none */
};

#define STORE_SETTLED_BYTES (8 + 8 + KEYSPACE_SECRET_BYTES)
#define STORE_TRIED_BYTES   (8 + 8 + 8 + 1)

/* Reads a request. settled: whether it must be settled. Returns false if it is not, or if any byte is invalid or
 * unknown. Only contents->unknown is valid then. */
bool store_contents_read(struct store_contents *contents, const void *bytes, size_t size, bool settled);

/* Takes the next watch, and notes its database. Call it once for each of `watches`. Returns the name of the key. */
struct text store_contents_take_watch(struct store_contents *contents, uint64_t *version);

/* Takes the next operation, and notes its database. Call it once for each of `ops`. arguments: has room for
 * arguments_max. */
enum store_op store_contents_take_op(struct store_contents *contents, struct text *arguments, size_t *count);

/* Adds up the sizes of the operations that may grow each keyspace. Call it before any operation is taken. */
void store_contents_add_growth(const struct store_contents *contents, size_t *bytes);

/* Finds the first argument of a request, and its database, without checking the rest. Returns false if there is
 * no such argument, and for a transaction. */
bool store_request_peek(const void *bytes, size_t size, size_t *database, struct text *argument);

/* Marks the operations of a request, settled or not, and returns its flags. Finds none in an invalid request. A signal
 * handler may call this. */
unsigned store_request_find_ops(const void *bytes, size_t size, bool has_op[STORE_OP_LAST + 1]);

/* Appends the settled form of a valid request to `command`. */
void store_request_settle(const void *bytes, size_t size, const struct store_settled *settled,
                          struct mailraft_buffer *command);

/* Appends all that comes before the watches in the effects of a trial. */
void store_request_tried(const struct store_settled *settled, const struct store_tried *tried,
                         struct mailraft_buffer *command);

/* Takes back operations of a request that is being built, until it has `size` bytes and `ops` operations. */
void store_request_cut(struct store_request *request, size_t size, size_t ops);

#endif
