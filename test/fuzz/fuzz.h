/* fuzz.h - functions that all fuzz targets (libFuzzer) share. A target is a file x_fuzz.c with the function
 * LLVMFuzzerTestOneInput. It passes the fuzzer's bytes to code that reads bytes from outside, and asserts what must be
 * true of the result. The same bytes must always have the same effect.
 *
 * Checksums:   the fuzzer cannot guess checksums. So targets correct those in the input, unless a byte of the input
 *              says that they shall stay wrong.
 * Marks:       a target marks the places in its code that inputs must reach. If the environment variable
 *              FUZZ_ALL_REACHED is set, the target fails at its end if a place was never reached. So we notice seeds
 *              that do not work any more.
 * Replacement: seam.c replaces clock, random numbers and log. memory_disk.c replaces the disk, and memory_stream.c the
 *              sockets. */
#ifndef FUZZ_FUZZ_H
#define FUZZ_FUZZ_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size);
int LLVMFuzzerInitialize(int *count, char ***arguments); /* optional; runs once, before the time is counted */

/* ---- Reading the input ---- */

struct fuzz_input {
    const uint8_t *at;
    size_t left;
};

uint64_t fuzz_take(struct fuzz_input *input, size_t bytes); /* a number of 1 to 8 bytes; missing bytes are 0 */
/* *size: the wanted size; becomes smaller if fewer bytes are left. */
const uint8_t *fuzz_take_bytes(struct fuzz_input *input, size_t *size);

/* Returns a copy in memory of exactly this size, so that the sanitizer notices if it is read too far. The caller frees
 * it with memory_free(). */
uint8_t *fuzz_copy(const void *bytes, size_t size);

/* ---- Marks ---- */

struct fuzz_mark {
    const char *what;
    uint64_t times;
    struct fuzz_mark *next;
};

void fuzz_mark_register(struct fuzz_mark *mark);

#define FUZZ_MARK(Name, What)                                                                                          \
    static struct fuzz_mark Name = {What, 0, NULL};                                                                    \
    __attribute__((constructor)) static void Name##_register(void)                                                     \
    {                                                                                                                  \
        fuzz_mark_register(&Name);                                                                                     \
    }                                                                                                                  \
    struct fuzz_mark /* so that the macro needs a semicolon */

#define fuzz_reach(Name) ((void)(Name).times++)

/* ---- Correcting checksums ---- */

/* Corrects the checksums of consecutive entries. lengths: also corrects lengths that are larger than the rest of the
 * bytes. */
void fuzz_mend_entries(uint8_t *bytes, size_t size, bool lengths);

/* ---- Clock and random numbers ---- */

extern int64_t fuzz_now_us; /* the time that the clock shows */
void fuzz_seam_reset(void); /* resets the clock and the random numbers */

#endif
