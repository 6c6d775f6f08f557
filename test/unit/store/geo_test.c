#include <stdio.h>

#include "check.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(geo, .init = bare_open, .fini = bare_close, .timeout = 300);

/* Stored distances are only counted, because their last digits differ from those of Redis. */
Test(geo, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=geoadd @k @a @a @P @e|geoadd @k @p @e @p @e @p @e|geopos @k @e @e|geohash @k @e @e|geodist @k @e @e @U|"
        "~@s @o @o|@s @o @d|?@s count #3 any|set s 1|~geosearch @k @x @x @x @x|"
        "del t;geosearchstore t @k @f @b @o;zrange t 0 -1 withscores|"
        "geosearchstore t @k @f @b storedist;zcount t 0 #999|@s @t t @o;zcount t 0 #999|"
        "geoadd edge @E e;geopos edge e;geohash edge e;zscore edge e",
        "s=geosearch @k @f @b|geosearch @k @b @f|georadius@R @k @P @r @u|georadiusbymember@R @k @e @r @u",
        "R=|_ro",
        "f=frommember @e|fromlonlat @P",
        "b=byradius @r @u|bybox @r @r @u",
        "x=@f|@b|@o",
        "k=a|a|a|a|b|b|s",
        "a=|||nx|xx|CH|gt",
        "e=#9|#9|#400",
        "p=@-#179.#9999 @-#69.#9999|13.#9999 38.#9999|@-179.#9999 @-0.#9999|1.00#9999 60.00#9999",
        "P=@p|@p|@p|@p|@p|@p|@p|181 0|0 -86|x 0",
        "E=@-180 @-85.05112878|@-180 #9|0 0",
        "-=|-",
        "r=0|#9.#9|#99|#99|#999|#999|#999|-1|x",
        "u=m|km|KM|km|ft|mi|mi|yd",
        "U=|@u|@u|m m",
        "o=|||withdist|withhash|withcoord|count #5|count x",
        "d=asc|DESC|count 3",
        "t=store|storedist",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(3000));
}

Test(geo, a_search_reaches_the_edges_of_the_map_and_across_a_pole)
{
    assert_answer("geoadd g 180 0 a -180 0 b 90 85.05112878 c -90 85 d 0 -85.05112878 e", ":5");
    assert_answer("georadius g -180 0 1 m asc", "*2 $1 a $1 b");
    assert_answer("georadiusbymember g d 1200 km asc", "*2 $1 d $1 c");
    assert_answer("georadius g 7 7 inf mi store t", ":5");
    assert_answer("georadius g 7 7 1 m any", "-ERR the ANY argument requires COUNT argument");
    assert_answer("zadd g inf x -1 y", ":2");
    assert_answer("geodist g x y", "$6 0.0000");
}

Test(geo, a_stored_distance_has_the_same_bits_on_every_machine)
{
    assert_answer("geoadd g 13.4 52.5 near 151.2 -33.9 far", ":2");
    assert_answer("georadius g 2.35 48.85 20000 km storedist t", ":2");
    assert_answer("zmscore t near far", "*2 $17 877.0466205767574 $21 1.6967408245599745e+4");
}

Test(geo, any_begins_at_the_centre_but_a_stored_search_only_from_level_11_on)
{
    char line[64], all[16];
    for (int i = 0; i < 10000; i++) {
        snprintf(line, sizeof line, "geoadd g 179.%02d -0.%02d %d", i / 100, i % 100, i);
        bare_ask(line);
    }
    snprintf(all, sizeof all, "%s", bare_ask("geosearchstore t g fromlonlat 179.9 -0.4 byradius 40 km"));
    assert_answer("geosearchstore t g fromlonlat 179.9 -0.4 byradius 40 km count 99999 any", all);
    assert_answer("geosearchstore t g fromlonlat 179.5 -0.5 byradius 40 km count 3 any", ":3");
    uint64_t from_centre = bare_worked;
    cr_assert_lt(from_centre, 30);
    bare.feature_level = FEATURE_GEO_CENTRE - 1;
    assert_answer("geosearchstore t g fromlonlat 179.5 -0.5 byradius 40 km count 3 any", ":3");
    cr_assert_gt(bare_worked, 10 * from_centre);
    bare_ask("geosearch g fromlonlat 179.5 -0.5 byradius 40 km count 3 any");
    cr_assert_lt(bare_visited, 30);
}
