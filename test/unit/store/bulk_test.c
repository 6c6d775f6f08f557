/* Tests that commands which work in bulk leave the same items as single changes do. Old logs depend on that. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "unit/lib/bare_store.h"

#define COUNT 3000

static char line[2000];

#define ask(...) (snprintf(line, sizeof line, __VA_ARGS__), bare_ask(line))

TestSuite(bulk, .init = bare_open, .fini = bare_close, .timeout = 300);

static struct collection copy_of(const char *name)
{
    const struct key *key = keyspace_find(bare.keyspace, text_from(name));
    return databases_collection(bare.databases, key != NULL ? key_type(key) : TYPE_LIST, key);
}

static void assert_same(void)
{
    struct collection a = copy_of("a"), b = copy_of("b");
    cr_assert_arr_eq(&a.items.tally, &b.items.tally, sizeof a.items.tally, "%s", line);
    cr_assert_arr_eq(&a.side.tally, &b.side.tally, sizeof a.side.tally, "%s", line);
    cr_assert_eq(databases_digest(bare.databases), databases_digest_anew(bare.databases));
    collection_clear(&a);
    collection_clear(&b);
}

/* Returns a name that sorts like its number. Some names fill more than a leaf. */
static const char *name_of(int number)
{
    static char name[700];
    snprintf(name, sizeof name, "%05d%0*d", number, number % 97 == 0 ? 600 : 1, 0);
    return name;
}

Test(bulk, a_range_of_any_size_leaves_a_sorted_set)
{
    static const int RANGES[][2] = {{5, 20}, {5, 200}, {0, 1500}, {1001, COUNT}, {3, COUNT - 3}, {0, COUNT}};
    for (int i = 0; i < COUNT; i++)
        ask("zadd all %d %s", i / 10 - 100, name_of(i));
    for (size_t k = 0; k < sizeof RANGES / sizeof *RANGES; k++) {
        bare_ask("copy all a replace");
        bare_ask("copy all b replace");
        for (int i = RANGES[k][0]; i < RANGES[k][1]; i++)
            cr_assert_str_eq(ask("zrem a %s", name_of(i)), ":1");
        ask("zremrangebyrank b %d %d", RANGES[k][0], RANGES[k][1] - 1);
        assert_same();
    }
}

Test(bulk, neighbours_that_are_named_go_together)
{
    for (int i = 0; i < 200; i++)
        ask("zadd a %d %d", i, i);
    bare_ask("copy a b");
    assert_answer("zrem a 1 2 3 4 5 6 7 8 8 x 10 9 198 199 ''", ":12");
    assert_answer("zrem b 199 198 10 9 8 7 6 5 4 3 2 1", ":12");
    assert_same();
}

Test(bulk, a_consumer_takes_only_its_own_pending_entries_with_it, IS_SLOW)
{
    for (int every = 1; every <= 100; every *= 10) {
        bare_ask("del a b");
        bare_ask("xgroup create a g 0 mkstream");
        bare_ask("xgroup create a h 0");
        for (int i = 1; i <= COUNT; i++) {
            ask("xadd a %d f v", i);
            ask("xreadgroup group g %s streams a >", i % every == 0 ? "leaves" : i < 500 ? "early" : "late");
            bare_ask("xreadgroup group h leaves streams a >");
        }
        bare_ask("copy a b");
        for (int i = every; i <= COUNT; i += every)
            ask("xack a g %d", i);
        assert_answer("xgroup delconsumer a g leaves", ":0");
        cr_assert_eq(strtol(bare_ask("xgroup delconsumer b g leaves") + 1, NULL, 10), COUNT / every);
        assert_same();
    }
}

static const char *restore_a_as_b(void)
{
    struct mailraft_buffer payload = {.bytes = NULL};
    bare_run(STORE_DUMP, (struct text[]){text_from("a")}, 1);
    struct text answer = text_from_buffer(bare.out);
    text_take_until(&answer, '\n');
    mailraft_buffer_put(&payload, answer.bytes, answer.size - 2);
    bare_ask("del b");
    const char *result =
        bare_ask_op(STORE_RESTORE, (struct text[]){text_from("b"), text_from("0"), text_from_buffer(&payload)}, 3);
    buffer_fini(&payload);
    return result;
}

Test(bulk, restore_builds_the_same_value_and_needs_the_same_room, IS_SLOW)
{
    static const char *const ADDS[][2] = {{"rpush a", ""}, {"sadd a", ""}, {"hset a", " value"}, {"zadd a 7", ""}};
    for (size_t k = 0; k < sizeof ADDS / sizeof *ADDS; k++) {
        bare.limit = UINT64_MAX;
        bare_ask("del a");
        for (int i = 0; i < 4 * COUNT; i++)
            ask("%s %s%s", ADDS[k][0], name_of(i), ADDS[k][1]);
        cr_assert_str_eq(restore_a_as_b(), "+OK");
        assert_same();
        bare.limit = databases_bytes(bare.databases);
        cr_assert_str_eq(restore_a_as_b(), "+OK");
        assert_same();
        uint64_t worked = bare_worked;
        bare.limit -= 2000;
        cr_assert(text_begins(text_from(restore_a_as_b()), "-OOM"));
        cr_assert_lt(bare_worked, worked, "it stops at the first element that does not fit");
    }
}

Test(bulk, a_large_draw_has_different_members_from_all_over_the_key)
{
    static bool seen[10 * COUNT];
    int in_part[10] = {0}, count = 0;
    for (int i = 0; i < 10 * COUNT; i++)
        ask("zadd a %d m%d", i, i);
    bare_run(STORE_ZRANDMEMBER, (struct text[]){text_from("a"), text_from("15000")}, 2);
    for (size_t at = 0; at < bare.out->size; at++) {
        if (bare.out->bytes[at] != 'm')
            continue;
        int member = 0;
        while (bare.out->bytes[++at] != '\r')
            member = 10 * member + bare.out->bytes[at] - '0';
        count += !seen[member];
        seen[member] = true;
        in_part[member / COUNT]++;
    }
    cr_assert_eq(count, 15000);
    for (int i = 0; i < 10; i++)
        cr_assert(in_part[i] > 1300 && in_part[i] < 1700, "%d", in_part[i]);
}
