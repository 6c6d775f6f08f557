/* A level never changes, so the entries of an older level keep the replies and events that they had. */
#include "store/feature.h"

#include "check.h"
#include "unit/lib/bare_store.h"

TestSuite(feature, .init = bare_open, .fini = bare_close);

#define UNBALANCED(Name, Id)                                                                                           \
    "-ERR Unbalanced " Name " list of streams: for each stream key an ID or '" Id "' must be specified."

Test(feature, the_checks_of_redis_7_4_begin_at_level_12)
{
    static const struct {
        const char *command, *before, *after;
    } CHANGES[] = {
        {"bitcount none 0 1 x", ":0", "-ERR syntax error"},
        {"bitpos none 1 x", ":-1", "-ERR value is not an integer or out of range"},
        {"blpop none inf", "-ERR timeout is negative", "-ERR timeout is out of range"},
        {"scan -1", "*2 $1 0 *0", "-ERR invalid cursor"},
        {"xread streams a b 0", UNBALANCED("XREAD", "$"), UNBALANCED("'xread'", "$")},
        {"xreadgroup group g u streams a b >", UNBALANCED("XREAD", "$"), UNBALANCED("'xreadgroup'", ">")},
    };
    for (size_t i = 0; i < sizeof CHANGES / sizeof *CHANGES; i++) {
        bare.feature_level = FEATURE_CHECKS_7_4 - 1;
        assert_answer(CHANGES[i].command, CHANGES[i].before);
        bare.feature_level = FEATURE_CHECKS_7_4;
        assert_answer(CHANGES[i].command, CHANGES[i].after);
    }
}
