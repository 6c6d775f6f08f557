#include "store/types/xentry.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "check.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(xentry, .init = bare_open, .fini = bare_close, .timeout = 300);

static const struct collection *stream(void)
{
    return key_trees(keyspace_find(bare.keyspace, bare_text("s")));
}

static void add(uint64_t ms, uint64_t sequence, const char *fields)
{
    char command[400];
    snprintf(command, sizeof command, "xadd s %" PRIu64 "-%" PRIu64 " %s", ms, sequence, fields);
    cr_assert_eq(bare_ask(command)[0], '$');
}

static void assert_last_item(const char *name, size_t name_size, const char *row)
{
    struct item item = tree_at(&stream()->items, collection_count(stream()) - 1);
    cr_assert(text_equals(item.name, (struct text){(const uint8_t *)name, name_size}));
    cr_assert(text_equals(item.value, bare_text(row)));
}

Test(xentry, has_the_format_of_its_feature_level)
{
    databases_set_compact(bare.databases, false);
    for (uint64_t i = 0; i < 20; i++)
        add(1, i, "field v");
    assert_last_item("\0\0\0\0\0\0\0\23", 8, "\5field\1v");
    cr_assert_eq(xentry_shape_count(stream()), 0);
    databases_set_compact(bare.databases, true);
    add(1, 20, "field v");
    assert_last_item("\0\0\0\0\0\0\0\24", 8, "\5field\1v");
    add(2, 0, "field v");
    assert_last_item("", 0, "\360\1v");
    add(2, 239, "other v");
    assert_last_item("\357", 1, "\5other\1v");
    add(2, 258, "other v");
    assert_last_item("\362\1\2", 3, "\361\1v");
}

/* The level rises in the middle of the third millisecond. Only every other id has an entry. */
Test(xentry, is_found_by_its_id_in_a_stream_with_both_forms)
{
    uint64_t sequences[3 * 64 + 5];
    size_t count = 0;
    for (uint64_t small = 0; small < 3; small++)
        sequences[count++] = small;
    for (unsigned bits = 3; bits < 64; bits++) {
        sequences[count++] = (UINT64_C(1) << bits) - 1;
        sequences[count++] = UINT64_C(1) << bits;
        for (uint64_t large = 239; bits == 7 && large <= 241; large++)
            sequences[count++] = large;
    }
    sequences[count++] = UINT64_MAX;
    cr_assert_eq(count % 2, 1, "so that each sequence number has an entry in some milliseconds");
    for (size_t i = 0; i < 6 * count; i += 2) {
        databases_set_compact(bare.databases, i > 5 * count / 2);
        add(1 + i / count, sequences[i % count], "f v");
    }
    for (size_t i = 0, rank; i < 6 * count; i++) {
        xid id = xid_of(1 + i / count, sequences[i % count]);
        cr_assert_eq(xentry_seek(stream(), id, &rank), i % 2 == 0, "%zu", i);
        cr_assert_eq(rank, (i + 1) / 2, "%zu", i);
        cr_assert(i % 2 != 0 || xentry_id(tree_at(&stream()->items, rank)) == id, "%zu", i);
    }
}

Test(xentry, gets_a_shape_only_for_fields_that_repeat_and_an_empty_stream_has_none)
{
    char fields[40];
    for (uint64_t i = 1; i < 200; i++) {
        snprintf(fields, sizeof fields, "f%" PRIu64 " v", i < 100 ? i : i / 2);
        add(i, 0, fields);
        cr_assert(i > 100 || xentry_shape_count(stream()) <= (i == 100));
    }
    cr_assert_eq(xentry_shape_count(stream()), 15);
    bare_ask("xtrim s maxlen 0");
    cr_assert_eq(xentry_shape_count(stream()), 0);
    assert_answer("exists s", ":1");
}

static void add_with_long_fields(int count, int fields, const char *trimming)
{
    char command[400];
    for (int i = 0; i < count; i++) {
        snprintf(command, sizeof command, "xadd s %s1-* %0200d v", trimming, i % fields);
        bare_ask(command);
    }
}

/* Returns the memory of a capped stream whose fields have changed, and of one with large sequence numbers. */
static size_t bytes_of_odd_streams(bool is_compact, bool is_capped)
{
    databases_set_compact(bare.databases, is_compact);
    bare_ask("del s");
    add_with_long_fields(is_capped ? 100 : 0, 15, "maxlen 20 ");
    for (uint64_t i = 0; i < 100; i++) {
        char command[100];
        snprintf(command, sizeof command, "xadd s maxlen 20 2-%" PRIu64 " f%" PRIu64 " v", is_capped ? i : i << 56, i);
        if (is_capped || i > 0)
            bare_ask(command);
    }
    return count_of_trees(stream());
}

Test(xentry, takes_no_more_memory_than_in_the_long_form)
{
    cr_assert_lt(bytes_of_odd_streams(true, true), bytes_of_odd_streams(false, true));
    cr_assert_eq(bytes_of_odd_streams(true, false), bytes_of_odd_streams(false, false));
}

/* Otherwise a small stream could make a huge payload before it is refused. */
Test(xentry, counts_with_its_shape_towards_the_size_of_a_dump)
{
    add_with_long_fields(1000, 1, "");
    bare.answer_bytes_max = 300000;
    cr_assert_eq(bare_ask("dump s")[0], '$');
    bare.answer_bytes_max = 100000;
    assert_answer("dump s", "");
}

Test(xentry, drawn_commands_on_long_streams_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=@A;@A;@A;@A|@A;@A;@A;@A|@A;@R|@R|@R|@X",
        "A=xadd a 1-* @f|xadd a maxlen #2#9#9 1-* @f|xadd b 1-* n @e",
        "R=xrange @k 1-#999 + count #5|xrevrange @k + - count #9|xread count #3 streams @k 1-#999|@G|@G",
        "G=xreadgroup group g u count #9 streams @k @p|xautoclaim @k g v 0 1-#999 count 2",
        "p=>|>|1-#999",
        "X=xgroup create @k g 0|xdel @k 1-#999 1-#99|xack @k g 1-#999|copy a b replace|xtrim b maxlen #40",
        "k=a|a|b",
        "f=@n @e|@n @e|n @e m @e|n @e m @e|@n @e @n @e|n @e n @e n @e",
        "n=n|m|''|^239|^240|^254|^255|^1100",
        "e=#9|#9|''|^240|^255",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(5000));
}
