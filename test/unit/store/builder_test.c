#include "store/types/builder.h"

#include <stdio.h>
#include <string.h>

#include "check.h"
#include "unit/lib/bare_store.h"

#define NAMES      3000
#define NAME_BYTES 700

static uint8_t names[NAMES][NAME_BYTES];

TestSuite(builder, .init = bare_open, .fini = bare_close);

/* The names share long beginnings, and differ in zeros at their ends. Some fill more than a leaf. One is empty. */
static struct text name_of(size_t number)
{
    uint8_t *name = names[number];
    size_t head = number % 100 == 99 ? NAME_BYTES - 30 : number / 10 % 17;
    memset(name, 0xf0, head);
    size_t digits = number >= 10 ? (size_t)sprintf((char *)name + head, "%zu", number / 10) : 0;
    return (struct text){name, head + digits + number % 10};
}

/* Two thirds of these are integers, which a small set keeps in order among the other names. */
static struct text mixed_name_of(size_t number)
{
    const char *format = number % 3 == 0 ? "x%zu" : number % 3 == 1 ? "-%zu" : "%zu";
    return (struct text){names[number], (size_t)sprintf((char *)names[number], format, number % 200)};
}

/* A set of these is hashed for its bytes, not for its count. */
static struct text long_name_of(size_t number)
{
    return name_of(number % 30 * 100 + 99);
}

static struct text (*draw_name)(size_t number) = name_of;

static void assert_same_size(const struct tree *built, const struct tree *plain)
{
    cr_assert_eq(built->tally.count, plain->tally.count);
    cr_assert_eq(built->tally.bytes, plain->tally.bytes);
}

static void compare(enum value_type type, size_t puts, uint64_t scores)
{
    struct collection built = databases_collection(bare.databases, type, NULL), plain = built;
    struct builder builder = {.result = &built};
    uint64_t random = puts;
    for (size_t i = 0; i < puts; i++) {
        struct item member = {.order = order_of_score((double)(store_next_random(&random) % scores) - 1),
                              .name = draw_name(store_next_random(&random) % NAMES)};
        double score = 0, plain_score = 0;
        if (type == TYPE_ZSET)
            cr_assert_eq(builder_find_score(&builder, member.name, &score),
                         collection_find_score(&plain, member.name, &plain_score));
        cr_assert_eq(score, plain_score);
        cr_assert_eq(builder_put(&builder, member), collection_put(&plain, member));
        assert_same_size(&built.items, &plain.items);
        assert_same_size(&built.side, &plain.side);
    }
    builder_end(&builder);
    cr_assert_eq(built.items.tally.fingerprint, plain.items.tally.fingerprint, "%zu puts", puts);
    cr_assert_eq(built.side.tally.fingerprint, plain.side.tally.fingerprint, "%zu puts", puts);
    collection_clear(&built);
    collection_clear(&plain);
}

Test(builder, gives_the_same_items_as_putting_one_member_after_the_other)
{
    static const size_t PUTS[] = {0, 1, 100, 128, 135, 400, 6000};
    for (size_t i = 0; i < sizeof PUTS / sizeof *PUTS; i++) {
        compare(TYPE_SET, PUTS[i], 1);
        compare(TYPE_ZSET, PUTS[i], 3);
        compare(TYPE_ZSET, PUTS[i], 1000000);
    }
}

Test(builder, gives_a_small_set_the_same_order_and_hashes_it_at_the_same_member)
{
    for (size_t puts = 1; puts < 200; puts++) {
        draw_name = mixed_name_of;
        compare(TYPE_SET, puts, 1);
        draw_name = long_name_of;
        compare(TYPE_SET, puts, 1);
    }
}

Test(builder, tells_members_with_the_same_hash_apart)
{
    bare_hash_mask = UINT64_C(0x0000000f00000006);
    compare(TYPE_SET, 1000, 1);
    compare(TYPE_ZSET, 1000, 3);
}

Test(builder, leaves_nothing_if_it_is_abandoned)
{
    struct collection built = databases_collection(bare.databases, TYPE_ZSET, NULL);
    struct builder builder = {.result = &built};
    for (size_t i = 0; i < 500; i++)
        builder_put(&builder, (struct item){.order = order_of_score(1), .name = name_of(i)});
    builder_abandon(&builder);
    forest_sweep(built.forest, SIZE_MAX);
    cr_assert(collection_is_empty(&built));
    cr_assert_eq(built.forest->bytes, 0);
}

/* Adds 600 members, a third of them twice, to the key a by one command, and to the key b one by one. */
static void add_both_ways(const char *command, const char *options, bool has_scores)
{
    enum { COUNT = 600 };
    static char words[2 * COUNT][16];
    struct text all[2 + 2 * COUNT] = {bare_text("a"), bare_text(options)}, one[4] = {bare_text("b"), all[1]};
    size_t head = has_scores ? 2 : 1, width = head, count = head;
    enum store_op op = bare_op(bare_text(command));
    for (size_t i = 0; i < COUNT * width; i++) {
        snprintf(words[i], sizeof words[i], "%zu", i % width == width - 1 ? i / width % 400 : i % 7);
        one[head + i % width] = all[count++] = bare_text(words[i]);
        if (i % width == width - 1)
            bare_ask_op(op, one, head + width);
    }
    cr_assert_str_eq(bare_ask_op(op, all, count), ":400");
    struct collection a = databases_collection(bare.databases, TYPE_SET, keyspace_find(bare.keyspace, all[0]));
    struct collection b = databases_collection(bare.databases, TYPE_SET, keyspace_find(bare.keyspace, one[0]));
    cr_assert_arr_eq(&a.items.tally, &b.items.tally, sizeof a.items.tally);
    cr_assert_arr_eq(&a.side.tally, &b.side.tally, sizeof a.side.tally);
    collection_clear(&a);
    collection_clear(&b);
    assert_answer("del a b", ":2");
}

Test(builder, a_wide_command_makes_the_same_key_as_many_small_ones)
{
    add_both_ways("sadd", "", false);
    add_both_ways("zadd", "nx", true);
    add_both_ways("zadd", "gt", true);
}
