#include <stdio.h>

#include "check.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(sets, .init = bare_open, .fini = bare_close, .timeout = 300);

/* The key i holds a few integers, so its order is compared, too. SPOP takes random members only from a copy. */
Test(sets, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=@w|@w|@r|@i|@l",
        "w=sadd @k @e @e|srem @k @e @e|smove @k @k @e|~spop @s 99|set s 1|copy @k t;?spop t @n;scard t;del t",
        "r=scard @k|sismember @k @e|smismember @k @e @e|~smembers @k|?srandmember @k @n|~srandmember @s 99|"
        "sadd one @e;srandmember one;srandmember one @n;spop one;spop one",
        "i=sadd i #20 -1#9|srem i #20 -1#9|smembers i|sscan i #1 count 1",
        "l=sadd big #300 #300 #300|srem big #300|sismember big #300|~sscan @k 0 count 9999 match *1",
        "k=@s|@s|@s|big",
        "s=a|a|b|b|s",
        "e=#2|#2|x|''|^600",
        "n=#3|#200|-#3|x|x 1|9223372036854775807|-9223372036854775808",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(5000));
}

Test(sets, all_nodes_pop_the_same_members)
{
    assert_answer("sadd a 0 1 2 3 4 5 6 7 8 9", ":10");
    assert_answer("copy a b", ":1");
    const char *popped = bare_ask("spop a 3"); /* "*3 $1 x $1 y $1 z" */
    char question[32];
    snprintf(question, sizeof question, "smismember b %c %c %c", popped[6], popped[11], popped[16]);
    bare.random++;
    bare.awaited = false;
    bare_ask("spop b 3");
    assert_answer(question, "*3 :0 :0 :0");
    assert_answer("scard b", ":7");
}

Test(sets, a_member_stays_if_there_is_no_room_to_move_it)
{
    assert_answer("sadd a 1 2", ":2");
    bare.feature_level = FEATURE_TYPES; /* which has no reserve */
    bare.limit = databases_bytes(bare.databases);
    cr_assert_eq(bare_ask("smove a b 1")[0], '-');
    assert_answer("scard a", ":2");
}
