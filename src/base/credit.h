/* credit.h - limits how many bytes a sender may have on their way, for example in letters on a pile.
 *
 * The sender takes credit for a letter before it sends the letter, and waits if no credit is left. The letter gives its
 * credit back when it is freed (letter.h). So a fast sender cannot fill the memory of a slow receiver.
 *
 * Threads:   give, close and is_used_up may be called from any thread, the others only from the sender's.
 * Ownership: letters refer to their credit. So free it after the last of these letters, or call credit_abandon(). */
#ifndef BASE_CREDIT_H
#define BASE_CREDIT_H

#include <stddef.h>

struct credit;

struct credit *credit_new(size_t bytes); /* bytes: how much there is to take */
void credit_free(struct credit *credit); /* NULL is fine */

/* Waits until any credit is left, and then takes `bytes`. What is left may become negative. Otherwise a letter that is
 * larger than the whole credit could never be sent. Returns false, and takes nothing, if the credit has been closed. */
bool credit_take(struct credit *credit, size_t bytes);

/* For a sender that cannot wait before it sends: charge takes the bytes without waiting, and await waits afterwards
 * until any credit is left. await returns false if the credit has been closed. */
void credit_charge(struct credit *credit, size_t bytes);
bool credit_await(struct credit *credit);

bool credit_is_used_up(struct credit *credit); /* returns whether the sender would have to wait */

void credit_give(struct credit *credit, size_t bytes); /* gives back what was taken */
void credit_close(struct credit *credit);              /* ends all waits for credit; closing twice is harmless */

/* Leaves the credit to the letters that still refer to it: the last one frees it. The sender must not use it again. */
void credit_abandon(struct credit *credit);

#endif
