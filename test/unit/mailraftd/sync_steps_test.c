#include "mailraftd/backups/sync_steps.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/memory.h"
#include "check.h"

#define MIB SYNC_STEP_BYTES_MIN

/* Returns the size at which the steps settle. Other writers delay every third sync, and the fourth to sixth. */
static size_t settled_bytes(int64_t latency_us, int64_t megabytes_per_second)
{
    struct sync_steps steps = {.unsynced_bytes = 0};
    for (int i = 0; i < 200 || !steps.is_settled; i++) {
        steps.unsynced_bytes = sync_steps_bytes(&steps);
        int64_t took_us = latency_us + (int64_t)steps.unsynced_bytes / megabytes_per_second;
        sync_steps_note(&steps, i % 3 == 2 || i / 3 == 1 ? 10 * took_us : took_us);
    }
    return sync_steps_bytes(&steps);
}

Test(sync_steps, stay_small_on_a_volume_whose_throughput_is_the_limit)
{
    cr_assert_eq(settled_bytes(2000, 125), MIB);
    cr_assert_eq(settled_bytes(2000, 15), MIB);
}

Test(sync_steps, grow_on_a_remote_file_system_only_while_that_raises_the_throughput)
{
    cr_assert_eq(settled_bytes(50000, 100), 16 * MIB);
    cr_assert_eq(settled_bytes(5000000, 100), 64 * MIB);
}

Test(sync_steps, split_a_large_write_and_lose_no_byte)
{
    size_t size = 2 * MIB + 100;
    uint8_t *bytes = memory_new(size), *found = memory_new(size + 1);
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)(i % 251);
    FILE *file = tmpfile();
    struct sync_steps steps = {.unsynced_bytes = 0};
    cr_assert(sync_steps_write(&steps, fileno(file), bytes, 7));
    cr_assert(sync_steps_write(&steps, fileno(file), bytes + 7, size - 7));
    cr_assert(steps.samples == 2 && steps.unsynced_bytes == 100);
    cr_assert_eq(pread(fileno(file), found, size + 1, 0), (ssize_t)size);
    cr_assert_arr_eq(found, bytes, size);
    fclose(file);
    memory_free(found);
    memory_free(bytes);
}

Test(sync_steps, accept_a_file_that_cannot_be_synced_but_report_a_failed_write)
{
    uint8_t *bytes = memory_new(MIB);
    struct sync_steps steps = {.unsynced_bytes = 0};
    int null = open("/dev/null", O_WRONLY | O_CLOEXEC), full = open("/dev/full", O_WRONLY | O_CLOEXEC);
    cr_assert(sync_steps_write(&steps, null, bytes, MIB));
    cr_assert(!sync_steps_write(&steps, full, bytes, MIB) && errno == ENOSPC);
    close(full);
    close(null);
    memory_free(bytes);
}
