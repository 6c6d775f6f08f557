/* redelivery.h - the setting redeliver-pops, as replicated data. It names the keys whose elements are delivered at
 * least once (waiters.h).
 *
 * Patterns:  are those of resp/glob.h, with spaces between them. They hold in all databases. If matching a key takes
 *            too long, it does not match. So a doubt never repeats an element.
 * Default:   from FEATURE_SAFE_JOBS on, the word @default stands for the pops of Sidekiq, RQ and Celery, by their
 *            commands and keys. It covers no other list, because a semaphore must not get a token twice. From
 *            FEATURE_JOB_RULES on, it also covers RQ's blocking moves, which are undone like pops.
 * Format:    the key "redeliver-pops" in KEYSPACE_SETTINGS has two u64, little-endian: the count of returned elements,
 *            and the checksum of the last declaration. The patterns follow. Only the count stays in use once the
 *            setting has a record of store/settings.h.
 *
 * These operations are for the levels below FEATURE_SETTINGS:
 *
 * STORE_SET_REDELIVERY patterns ...   the further arguments are those of STORE_SET_POLICIES. Sets all or nothing.
 * STORE_DECLARE_REDELIVERY patterns   answers 1 if these patterns are in force now, and otherwise 0. */
#ifndef STORE_REDELIVERY_H
#define STORE_REDELIVERY_H

#include "data/keyspace.h"

#define REDELIVERY_SETTING    "redeliver-pops"
#define REDELIVERY_DEFAULT    "@default"
#define REDELIVERY_HEAD_BYTES (2 * sizeof(uint64_t))
#define REDELIVERY_BYTES_MAX  1000 /* of all patterns */

const char *redelivery_check(struct text patterns); /* returns NULL, or why they are invalid */

/* Returns whether a word contains @default in any case, but is not that word. Only the client's node may check this,
 * because earlier versions have logged such patterns. */
bool redelivery_misspells_default(struct text patterns);

#define REDELIVERY_MISSPELT "write @default in lower case, as a word of its own, or job queues are not protected"

/* Returns NULL, or a warning about valid patterns that probably do not mean what the user wants. */
const char *redelivery_warning(struct text patterns);

#define RQ_INTERMEDIATE ":intermediate" /* follows the source in the target of RQ's move */

bool redelivery_is_rq_move(struct text source, struct text target);
bool redelivery_names_priority(const struct text *keys, size_t count); /* one of them is a priority key of Celery */

struct store_call;
struct text redelivery_patterns(const struct store_call *call); /* valid until the data change */

struct blocking_pop {
    uint64_t op;
    const struct collection *arguments;
    struct text key;     /* from which it has taken elements ... */
    struct text element; /* ... and the first of them, if the key is a list */
    const struct keyspace *keyspace;
};

bool redelivery_covers(const struct store_call *call, struct blocking_pop pop);

/* Returns whether @default is in effect, with the rules of FEATURE_JOB_RULES. */
bool redelivery_has_job_rules(const struct databases *databases, uint32_t feature_level);

uint64_t redelivery_count(const struct databases *databases);
void redelivery_add(struct databases *databases, uint64_t elements, uint64_t index); /* to that count */

bool redelivery_set(struct store_call *call); /* runs STORE_SET_REDELIVERY, and returns false if that is rejected */

#endif
