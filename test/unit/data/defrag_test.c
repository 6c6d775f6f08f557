/* Tests data/defrag.h on a leader's store. Its follower, whose data do not move, must keep the same digest. */
#include "data/defrag.h"

#include <malloc.h>
#include <string.h>

#include "check.h"
#include "unit/lib/twin_stores.h"

#define FOR_MANY(command) "eval|for i = 1, 5000 do redis.call(" command ") end return 1|0"

static size_t moved_bytes;

static void *move(void *block)
{
    size_t size = malloc_usable_size(block);
    void *moved = memcpy(memory_new(size), block, size);
    explicit_bzero(block, size);
    memory_free(block);
    moved_bytes += size;
    return moved;
}

static void open_stores(void)
{
    static struct headroom headroom = {.bytes = HEADROOM_PLENTY, .move = move};
    twins_open(60000000);
    store_heed(twins.leader.context, &headroom);
}

TestSuite(defrag, .init = open_stores, .fini = twins_close, .timeout = 120);

static size_t run_pass(void)
{
    moved_bytes = 0;
    while (store_defragment(twins.leader.context))
        continue;
    return moved_bytes;
}

Test(defrag, a_pass_moves_keys_tables_expiries_and_both_trees)
{
    static const struct {
        const char *command;
        size_t bytes; /* that each of its elements adds at least */
    } STEPS[] = {{FOR_MANY("'set', i, string.rep('v', 90)"), 100 + 16},
                 {FOR_MANY("'expire', i, i"), 16},
                 {FOR_MANY("'zadd', 'ranks', i, string.rep('v', 50) .. i"), 2 * 50}};
    twins.database = 15;
    for (size_t i = 0; i < sizeof STEPS / sizeof *STEPS; i++) {
        size_t before = run_pass();
        cr_assert_str_eq(twins_ask(STEPS[i].command), ":1");
        cr_assert_geq(run_pass(), before + 5000 * STEPS[i].bytes, "%s", STEPS[i].command);
    }
    twins_pass_time(6000 * INT64_C(1000000));
    cr_assert_str_eq(twins_ask("zremrangebyscore|ranks|2|4999"), ":4998");
}

Test(defrag, the_data_may_change_and_be_shared_during_a_pass)
{
    cr_assert_str_eq(twins_ask(FOR_MANY("'rpush', 'list', string.rep('v', 150) .. i")), ":1");
    for (int i = 0; i < 40; i++) {
        store_defragment(twins.leader.context);
        cr_assert_str_eq(twins_ask(i % 4 == 3 ? "del|copy" : "copy|list|copy|replace"), ":1");
        cr_assert_str_eq(twins_ask("ltrim|list|50|-51"), "+OK");
    }
    cr_assert_str_eq(twins_ask("llen|list"), ":1000");
}
