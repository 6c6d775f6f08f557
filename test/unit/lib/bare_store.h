/* bare_store.h - runs the store's operations one by one, without a log or a session, and returns their answers as text.
 * Tests call bare_open() before and bare_close() after each test. Scripts need twin_stores.h instead. */
#ifndef TEST_BARE_STORE_H
#define TEST_BARE_STORE_H

#include "store/operations.h"

#define BARE_NOW_US  INT64_C(1800000000000000) /* the cluster's time when a test begins */
#define BARE_LEAD_US INT64_C(3600000000)       /* the wall clock is an hour ahead of it */

/* The call for the next operation, but for its arguments. Tests may change it. `index` grows with each operation that
 * is not a read. */
extern struct store_call bare;

/* The bits of a hash that the keyspace uses; 0: all of them. With few bits, many keys have the same hash. bare_open()
 * and bare_close() set it to 0. Only a few dozen different hashes may share their upper bits (data/table.h). */
extern uint64_t bare_hash_mask;

/* Expired keys stay in memory, as if there were too many to remove at once. bare_open() sets it to false. */
extern bool bare_untidy;

extern uint64_t bare_worked, bare_visited; /* what the last operation has counted (store/work.h) */

void bare_open(void);
void bare_close(void);
void bare_select(size_t number); /* the next operations use this database */

/* Runs a command, given as words with single spaces between them. The first word is the command's name in lower case,
 * and '' is an empty word. Returns the answer, valid until the next call. It has spaces for line ends, and none at the
 * end: "*2 $1 a $-1". */
const char *bare_ask(const char *words);

/* Runs an operation with any arguments, and returns the answer as bare_ask() does. */
const char *bare_ask_op(enum store_op op, const struct text *arguments, size_t count);

/* Removes expired keys, unless bare_untidy is set, and runs an operation. The answer is in bare.out. */
void bare_run(enum store_op op, const struct text *arguments, size_t count);

/* Returns the operation of a command, or 0. */
enum store_op bare_op(struct text name);

struct text bare_text(const char *chars);

#define assert_answer(Words, Answer) cr_assert_str_eq(bare_ask(Words), Answer, "%s", Words)

#endif
