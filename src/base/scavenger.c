#include "base/scavenger.h"

#include <stdbool.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/footprint.h"

#define KIB        ((size_t)1024)
#define DROP_LEAST (16 * KIB * KIB)
#define PAUSE_US   2000 /* between two steps */
#define FREED_MAX  64   /* blocks in one step */

/* A stage ends when its steps have enlarged the process by this much, because malloc has no more such blocks then. A
 * little growth may come from other threads. */
#define GROWTH_MAX (6 * 1024 * 1024)

/* The first page of a block stays in memory, so large blocks come first. */
static const struct stage {
    size_t block_bytes, blocks_per_step;
} STAGES[] = {{2048 * KIB, 2}, {128 * KIB, 16}, {16 * KIB, 64}};

#define STAGE_COUNT (sizeof STAGES / sizeof *STAGES)

/* The beginning of a block. */
struct block_link {
    struct block_link *next;
};

/* Allocates a block, and drops the pages that lie wholly behind its link. Returns false if there is none. */
static bool take_block(struct scavenger *scavenger, size_t size)
{
    if (scavenger->taken_bytes > 2 * scavenger->peak_bytes)
        return false;                        /* this malloc maps far more than it is asked for */
    struct block_link *block = malloc(size); /* memory_new() would touch the pages, and must not fail */
    if (block == NULL)
        return false;
    scavenger->taken_bytes += size;
    block->next = scavenger->blocks;
    scavenger->blocks = block;
    size_t page = (size_t)getpagesize(), skipped = roundup((uintptr_t)(block + 1), page) - (uintptr_t)block;
    if (size >= skipped + page)
        madvise((uint8_t *)block + skipped, (size - skipped) / page * page, MADV_DONTNEED);
    return true;
}

static void take_blocks(struct scavenger *scavenger)
{
    struct stage stage = STAGES[scavenger->stage - 1];
    uint64_t before = footprint_mapped_bytes();
    size_t taken = 0;
    while (before > 0 && taken < stage.blocks_per_step && take_block(scavenger, stage.block_bytes))
        taken++;
    uint64_t after = footprint_mapped_bytes();
    scavenger->grown_bytes += (int64_t)after - (int64_t)before;
    if (after > 0 && taken == stage.blocks_per_step && scavenger->grown_bytes < GROWTH_MAX)
        return;
    scavenger->stage++;
    scavenger->grown_bytes = 0;
}

static void free_blocks(struct scavenger *scavenger, size_t most)
{
    for (struct block_link *block; most > 0 && (block = scavenger->blocks) != NULL; most--) {
        scavenger->blocks = block->next;
        free(block);
    }
}

/* Notes the size of the data while there is no pass. */
static void watch(struct scavenger *scavenger, size_t data_bytes, int64_t now_us)
{
    size_t drop = MAX(DROP_LEAST, data_bytes / 4);
    if (data_bytes > scavenger->goal_bytes + drop)
        scavenger->goal_bytes = data_bytes - drop;
    if (data_bytes >= scavenger->goal_bytes)
        scavenger->due_us = 0;
    else if (scavenger->due_us == 0)
        scavenger->due_us = now_us + SCAVENGER_PATIENCE_US;
}

void scavenger_step(struct scavenger *scavenger, size_t data_bytes, int64_t now_us)
{
    scavenger->peak_bytes = MAX(scavenger->peak_bytes, data_bytes);
    if (scavenger->stage == 0)
        watch(scavenger, data_bytes, now_us);
    if (now_us < scavenger_due_us(scavenger))
        return;
    if (scavenger->stage == 0) {
        scavenger->goal_bytes = data_bytes / 2;
        scavenger->stage = 1;
    }
    scavenger->due_us = now_us + PAUSE_US;
    if (scavenger->stage <= STAGE_COUNT) {
        take_blocks(scavenger);
    } else if (scavenger->blocks != NULL) {
        free_blocks(scavenger, FREED_MAX);
    } else {
        *scavenger = (struct scavenger){.peak_bytes = scavenger->peak_bytes, .goal_bytes = scavenger->goal_bytes};
        watch(scavenger, data_bytes, now_us);
    }
}

int64_t scavenger_due_us(const struct scavenger *scavenger)
{
    return scavenger->due_us != 0 ? scavenger->due_us : CLOCK_NEVER;
}

void scavenger_fini(struct scavenger *scavenger)
{
    free_blocks(scavenger, SIZE_MAX);
}
