#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(bits, .init = bare_open, .fini = bare_close, .timeout = 300);

#define OOM "-OOM command not allowed when used memory > 'maxmemory'."

/* Bit 524,288 is the first one of the second piece. */
Test(bits, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=setbit @k @o @b|getbit @k @o|bitcount @k @r|bitcount @k @r|bitpos @k @b @r|bitpos @k @b @r|"
        "bitop @l @k @k|bitop @l @k @k @k @k|bitfield @k @f @f @f|bitfield @k overflow @w @f @f|bitfield_ro @k @f|@x",
        "x=del @k|set @k #999|set @k ''|del l;lpush l x|getrange @k 0 40|substr @k 65520 65560|strlen @k|"
        "expire a 99999;setbit a 1 1;persist a|expire a 99999;bitop or a @k b;persist a",
        "k=a|a|a|b|b|c|c|l",
        "o=#20|#20|#200|#200|#200|5242#9#9|@p",
        "p=#9|#9|#1200000|-1|x|4294967296",
        "b=0|1|0|1|0|1|2|x",
        "r=|@n|@n @n|@n @n @u|@n @n @u|@n @n @u @u",
        "n=0|-1|#9|-#9|#200|-#200|655#4#9|5242#9#9|9223372036854775807|-9223372036854775808",
        "u=bit|BIT|byte|x",
        "l=and|OR|xor|not|not|x",
        "f=|get @t @o|set @t @o @v|incrby @t @o @v|set @t @o @v|incrby @t @o @v|overflow @w|@g",
        "g=get u8|x|get I8 0|get '' 0|set u64 0 0|get i65 0|get i64 4294967295|incrby @t @o -9223372036854775807",
        "t=i#9|u#9|i#64|u#63|i64|u63",
        "v=#3|-#9|#300|-#300|#2000000000|9223372036854775807|-4000000000000000000",
        "w=wrap|SAT|sat|fail|fail|x",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(10000));
}

Test(bits, an_offset_may_count_in_fields)
{
    assert_answer("bitfield a set u8 #1 65 get u4 #2 get u8 8", "*3 :0 :4 :65");
    assert_answer("bitfield a get i64 #9223372036854775807", "-ERR bit offset is not an integer or out of range");
    assert_answer("bitfield a set u2 4294967295 0", "-ERR bit offset is not an integer or out of range");
}

Test(bits, a_full_store_refuses_only_what_grows)
{
    assert_answer("setbit a 7 1", ":0");
    bare.limit = databases_bytes(bare.databases);
    assert_answer("setbit a 4294967295 1", OOM);
    assert_answer("bitfield a set u8 0 9 set u8 9999 1", OOM);
    assert_answer("bitop not b a", OOM);
    assert_answer("bitop not a a", ":1");
    assert_answer("bitfield a incrby u8 0 1", "*1 :255");
}

Test(bits, a_large_source_cannot_be_named_without_end)
{
    static struct text words[20000];
    for (size_t i = 0; i < 20000; i++)
        words[i] = text_from("xor");
    assert_answer("setbit xor 8000000 1", ":0");
    cr_assert_str_eq(bare_ask_op(STORE_BITOP, words, 20000), "-ERR the request goes through too many keys or elements");
    assert_answer("getbit xor 8000000", ":1");
}
