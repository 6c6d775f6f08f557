#include <stdio.h>

#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(hyperloglog, .init = bare_open, .fini = bare_close, .timeout = 300);

/* Values are compared without bytes 8 to 15, in which Redis caches the count. */
Test(hyperloglog, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=pfadd @k|pfadd @k @e|pfadd @k @m|pfadd a @h|pfadd d @h @h @h|pfcount @k|pfcount @k @k|pfmerge @k|"
        "pfmerge b @k @k|getrange @k 16 -1|getrange @k 0 7|@x|@x",
        "x=del a|del b c|set s HYLL^20|set s 1|del s;lpush s x|expire a 99999;pfadd a @e;persist a|object encoding c|"
        "del x;pfadd x @m;@y;pfcount x;pfcount a x;pfmerge c x|del x;pfmerge x d;append x 1;pfcount x",
        "y=append x 1|append x ^700|setrange x #4 #9|setrange x 2#9 #9|setbit x 2#9#9 #1",
        "k=a|a|b|b|c|d|s",
        "e=#9|''|#999999|#999999999|#999999999#99999999|^30#999",
        "m=@e @e @e @e @e @e @e @e @e @e",
        "h=@m @m @m @m @m @m @m @m @m @m",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(3000));
}

Test(hyperloglog, a_command_that_fails_changes_nothing)
{
    assert_answer("pfadd a x", ":1");
    assert_answer("set b HYLL\1-----------\x7f", "+OK");
    uint64_t digest = databases_digest(bare.databases);
    bare.limit = databases_bytes(bare.databases);
    assert_answer("pfadd b x", "-INVALIDOBJ Corrupted HLL object detected");
    assert_answer("pfadd a 1 2 3 4 5 6 7 8", "-OOM command not allowed when used memory > 'maxmemory'.");
    assert_answer("pfadd a x", ":0");
    cr_assert_eq(databases_digest(bare.databases), digest);
}

Test(hyperloglog, a_count_beyond_all_integers_is_the_largest_one)
{
    assert_answer("setbit a 98431 0", ":0");
    assert_answer("bitop not a a", ":12304");
    assert_answer("setrange a 0 HYLL", ":12304");
    assert_answer("bitfield a set u8 32 0", "*1 :255");
    assert_answer("pfcount a", ":9223372036854775807");
}

/* PFMERGE unpacks a dense value, and PFADD changes it in place. A count of two keys is never remembered. */
Test(hyperloglog, adding_in_place_and_a_remembered_count_agree_with_merging)
{
    char line[32], expected[32];
    assert_answer("setrange dense 12303 @", ":12304");
    assert_answer("setrange dense 0 HYLL", ":12304");
    assert_answer("copy dense merged", ":1");
    for (int i = 0; i < 600; i++) {
        snprintf(line, sizeof line, "pfadd %s %d", i % 2 == 0 ? "dense" : "sparse", i / 2);
        bare_ask(line);
        assert_answer("pfmerge merged sparse", "+OK");
        snprintf(expected, sizeof expected, "%s", bare_ask("pfcount dense absent"));
        assert_answer("pfcount dense", expected);
        assert_answer("pfcount dense", expected);
    }
    assert_answer("bitop xor difference dense merged", ":12304");
    assert_answer("bitcount difference", ":0");
}
