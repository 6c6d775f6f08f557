/* zsets.h - the parts of the operations on sorted sets that combine.c and geo.c use too. Errors are as in call.h. */
#ifndef STORE_ZSETS_H
#define STORE_ZSETS_H

#include "store/call.h"

/* Reads a double, which may be infinite, but not NaN. error: the text behind "ERR "; NULL: Redis's usual one. */
bool zset_read_double(struct store_call *call, struct text argument, const char *error, double *number);

/* The options of ZADD or GEOADD, and the form of the members that follow them. */
struct zset_adding {
    bool nx, xx, ch, gt, lt, incr;
    size_t first; /* the argument behind the options */
    size_t width; /* how many arguments each member has. The last one is its name */
    bool (*read_score)(struct store_call *call, const struct text *arguments, double *score);
};

/* Reads the options, and sets `first`. Returns whether the other arguments are whole members. Puts no error. */
bool zset_read_adding(const struct store_call *call, struct zset_adding *adding);
void zset_add(struct store_call *call, const struct zset_adding *adding); /* does the rest, and puts the reply */

size_t zset_count_below(const struct collection *zset, uint64_t order); /* of the members with a lower order */

#define ZSET_PUT_WORK 1 /* a member of a new sorted set costs this many items more, for its second tree */

size_t zset_work_of(struct text name); /* the cost of hashing or copying a member, for store_may_work() */

struct builder;

/* Counts the work for a member, and puts it into a copy. If that is too much work, abandons the copy, and puts an
 * error. */
bool zset_copy_member(struct store_call *call, struct builder *copy, struct item member);

void zset_put_all(struct store_call *call, const struct collection *zset, bool with_scores);

#endif
