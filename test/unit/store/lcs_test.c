#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(lcs, .init = bare_open, .fini = bare_close, .timeout = 300);

Test(lcs, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=set a @v|set b @v|lcs a b|lcs b a idx @o|lcs @k @k @o @o|lpush l x;lcs @k @k @o",
        "k=a|a|b|b|absent|l",
        "v=''|#99|@w|@w@w@w|@w@w@w@w@w@w@w@w",
        "w=#999999999#999999999#999999999|#1#1#1#1#1#1#1#1|#99x#99|^70",
        "o=|len|IDX|withmatchlen|minmatchlen #4|minmatchlen -1|minmatchlen|x",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(3000));
}

Test(lcs, large_values_are_compared_up_to_a_limit)
{
    assert_answer("setrange a 65534 hello", ":65539");
    assert_answer("set b yellow", "+OK");
    assert_answer("lcs a b", "$4 ello");
    assert_answer("lcs b a idx", "*4 $7 matches *1 *2 *2 :1 :4 *2 :65535 :65538 $3 len :4");
    assert_answer("lcs a a", "-ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
    assert_answer("setrange a 4194303 x", ":4194304");
    assert_answer("lcs a b", "-ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
}
