/* drawn.h - gives the same drawn commands to the bare store (bare_store.h) and to a real redis-server.
 *
 * Answers and keyspace notifications must be the same, with RESP2 and RESP3. Now and then the data go through a
 * snapshot, which also checks their digest. */
#ifndef TEST_DRAWN_H
#define TEST_DRAWN_H

/* grammar: rows such as "k=a|b|c", ended by NULL. The first row yields a command, as words with spaces between them.
 *
 *     @k     one of the choices of row k          ~   in front of a command: the lines of its answer come in any order
 *     #99    a number from 0 to 99                ?   in front: only the first line of its answer must be the same
 *     ^99    99 letters                           ;   separates commands
 *     ''     an empty word */
void drawn_compare(const char *const *grammar, int count);

#endif
