#include "base/memory.h"

#include <stdint.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"
#include "mailraftd/words.h"

Test(memory, new_memory_is_zeroed)
{
    for (size_t round = 0; round < 12; round++) {
        size_t size = (size_t)1000 << (round / 2 * 2);
        uint8_t *memory = memory_new(size);
        cr_assert(memory[0] == 0 && memcmp(memory, memory + 1, size - 1) == 0, "%zu bytes", size);
        memory_free(memset(memory, 1, size));
    }
}

Test(memory, no_bytes_can_be_allocated)
{
    void *memory = memory_new(0);
    cr_assert_not_null(memory);
    memory = memory_resize(memory, 0);
    cr_assert_not_null(memory);
    memory_free(memory);
}

Test(memory, resizing_keeps_the_contents)
{
    char *memory = memory_new(5);
    strcpy(memory, "mail");
    memory = memory_resize(memory, 100000);
    cr_assert_str_eq(memory, "mail");
    memory_free(memory);
}

Test(memory, null_can_be_freed)
{
    memory_free(NULL);
}

Test(memory, large_blocks_keep_their_contents_with_and_without_a_mapping)
{
    enum { COUNT = 150, MIB = 1024 * 1024 };
    static const size_t SIZES[] = {3 * MIB, 4 * MIB + 1, 100};
    uint8_t *blocks[COUNT];
    memory_map_large_blocks();
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < COUNT; i++)
            blocks[i] = memset(memory_new(100), i, 100);
        for (size_t step = 0; step < sizeof SIZES / sizeof *SIZES; step++)
            for (int i = 0; i < COUNT; i++) {
                blocks[i] = memory_resize(blocks[i], SIZES[step]);
                cr_assert(blocks[i][0] == i && blocks[i][99] == i);
                blocks[i][SIZES[step] - 1] = (uint8_t)i;
            }
        cr_assert_eq((uintptr_t)blocks[100] % 4096, 0, "there is no mapping in round %d", round);
        for (int i = 0; i < COUNT; i++)
            memory_free(blocks[i]);
    }
}

/* If memory runs out, sanitizers end the process in their own way. */
#if !defined(CHECK_LEAKS) && !defined(CHECK_PLAIN_RUNNER)
Test(memory, running_out_ends_the_process_with_status_1_and_one_line)
{
    int fds[2], status;
    cr_assert_eq(pipe(fds), 0);
    pid_t child = fork();
    if (child == 0) {
        dup2(fds[1], STDERR_FILENO);
        wording_set(&MAILRAFTD_WORDING);
        memory_free(memory_new(SIZE_MAX / 2)); /* more than a process can address */
        _exit(0);
    }
    close(fds[1]);
    char text[200];
    ssize_t size = read(fds[0], text, sizeof text - 1);
    cr_assert_gt(size, 0);
    text[size] = '\0';
    cr_assert_str_eq(text, "mailraftd: out of memory\n");
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 1);
    close(fds[0]);
}
#endif
