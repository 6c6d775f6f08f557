/* store_model.h - a simple model of a few keys of the key-value service. The results that clients got are compared with
 * it (linearizable.h).
 *
 * Expiry:   clients do not know the cluster's time. So a key may be gone as soon as any clock could have reached its
 *           deadline, and it must be gone when all clocks have.
 * Dates:    clients name dates that are so far away that no such key expires during the test. The time that is left
 *           until then is fixed when the call is logged, so it makes no difference if somebody sets the clocks later.
 * Evicted:  a key that the store has ever evicted may vanish before any call. It never comes back with an old value.
 * Memory:   a deed that needs memory may be refused at any time. Then it has no effect.
 * Scripts:  a script does one deed, perhaps under a condition. In a call with a script, each change may be refused
 *           separately if the disks are full.
 * WATCH:    each WATCH has a slot, which it shares with its transaction. A transaction with an unknown result may take
 *           effect after the client's next WATCH, so that one needs another slot. A missing key may seem changed
 *           although it is not (keyspace.h). */
#ifndef SIM_STORE_MODEL_H
#define SIM_STORE_MODEL_H

#include <stddef.h>
#include <stdint.h>

#include "sim/checks/linearizable.h"

#define MODEL_KEYS      2   /* keys in a group; a transaction uses keys of one group */
#define MODEL_TEXT_MAX  200 /* bytes of a value; callers must not append more */
#define MODEL_WORD_MAX  24  /* bytes of one written text */
#define MODEL_DEEDS_MAX 4   /* deeds in a transaction */
#define MODEL_SLOTS     64
#define MODEL_NEVER     INT64_MAX

enum model_verb {
    MODEL_GET,
    MODEL_STRLEN,
    MODEL_EXISTS,
    /* The verbs from here on may change something. */
    MODEL_DEL,
    MODEL_GETDEL,
    MODEL_PERSIST,
    /* The verbs from here on may need memory. */
    MODEL_SET,
    MODEL_GETSET,
    MODEL_SETNX,
    MODEL_INCR,
    MODEL_DECR,
    MODEL_APPEND,
    MODEL_EXPIREAT,
    MODEL_VERBS
};
#define MODEL_CHANGING MODEL_DEL
#define MODEL_GROWING  MODEL_SET

struct model_text {
    size_t size;
    char bytes[MODEL_TEXT_MAX];
};

/* If the condition of a deed is false, its answer is nil. */
enum model_condition {
    MODEL_ALWAYS,
    MODEL_IF_EQUAL,    /* its key has the expected value */
    MODEL_IF_OTHER_ODD /* the last byte of the other key is odd */
};

struct model_deed {
    enum model_verb verb;
    int key;
    char word[MODEL_WORD_MAX]; /* for SET, GETSET, SETNX and APPEND; ends with a zero */
    int64_t span_us;           /* for SET: time until the key expires; 0: never */
    bool dated;                /* for SET and EXPIREAT: the key expires at a date */
    enum model_condition condition;
    char expected[MODEL_WORD_MAX];
    bool fails; /* a script does the deed, and then raises an error */
};

enum model_answer_kind {
    MODEL_NIL,
    MODEL_FINE,
    MODEL_NUMBER,
    MODEL_TEXT,
    MODEL_WRONG,
    MODEL_FULL,    /* there was no memory, so the deed had no effect */
    MODEL_NO_DISK, /* the disks had no room, so the deed had no effect */
    MODEL_UNDONE   /* its script has failed on purpose, so the deed had no effect */
};

struct model_answer {
    enum model_answer_kind kind;
    int64_t number;
    struct model_text text;
};

enum model_call_kind {
    MODEL_PLAIN,       /* one deed */
    MODEL_TRANSACTION, /* MULTI, the deeds, EXEC */
    MODEL_WATCH        /* WATCH of the keys whose bits are set in `watched` */
};

/* A call of a client and its result. */
struct model_call {
    int64_t called_us, returned_us; /* LINEARIZABLE_UNKNOWN: the result is unknown */
    unsigned client;                /* for messages */
    enum model_call_kind kind;
    bool has_script;
    size_t deed_count;
    struct model_deed deeds[MODEL_DEEDS_MAX];
    unsigned watched;  /* for a transaction: keys that must not have changed since WATCH */
    unsigned slot;     /* slot of the WATCH; below MODEL_SLOTS */
    bool watch_failed; /* the WATCH failed, so it has no effect */
    bool aborted;      /* for a transaction: EXEC reported that a watched key had changed */
    struct model_answer answers[MODEL_DEEDS_MAX];
    /* When a key that this call sets has expired for all later calls. MODEL_NEVER: unknown. */
    int64_t gone_by_us;
};

struct model_history {
    const struct model_call *const *calls;
    size_t count;
    unsigned evicted; /* the keys whose bits are set may vanish */
};

/* Returns the model. Operation i is call i of the history, which is borrowed. */
struct linearizable_model store_model(struct model_history *history);

/* Writes a call as text, such as "SET 1 <7>, GET 0 -> ...". Returns text. */
#define MODEL_CALL_TEXT_MAX 1200
const char *model_call_describe(const struct model_call *call, char *text, size_t size);

#endif
