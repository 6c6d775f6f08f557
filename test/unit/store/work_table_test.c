/* Goes through store/operations.def. Each operation must count its work, or be known to need none (store/work.h). */
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"

/* clang-format off */

/* The work of these is bounded by the size of their request and of their answer, times the height of a tree. An
 * argument may cost a constant more, such as hashing one piece of a string. Freeing data is paid for by making them. */
static const char BOUNDED[] =
    " get set setnx setex psetex getset getdel getex append strlen getrange substr incr decr incrby decrby"
    " mget mset msetnx delex delifeq getbit bitfield_ro"
    " del unlink exists type rename renamenx touch dbsize flushdb flushall object time move"
    " expire pexpire expireat pexpireat expiretime pexpiretime ttl pttl persist"
    " memory|usage info"
    " llen lindex lpush lpushx rpush rpushx lset ltrim"
    " hlen hdel hexists hget hincrby hmget hmset hset hsetnx hstrlen"
    " hexpire hpexpire hexpireat hpexpireat hpersist httl hpttl hexpiretime hpexpiretime hgetex hgetdel hsetex msetex"
    " scard srem sadd sismember smismember smove"
    " zcard zrem zadd zcount zincrby zlexcount zmscore zrank zrevrank zscore geoadd geodist geohash geopos"
    " xlen xack xadd xclaim xdel xsetid xtrim xgroup|create xgroup|createconsumer xgroup|destroy xgroup|setid"
    " spublish pubsub|numsub pubsub|shardnumsub literal versions state peek register set-events get-events "
    " get-users set-users check-leases end-lease get-index change-user delete-users"
    " get-settings set-settings declare-settings set-policies declare-policies evict tidy reclaim"
    " set-redelivery declare-redelivery set-script-errors declare-script-errors save-settings read-settings ";

/* These have other limits. Scripts have script_timeout_ms. PUBSUB has a limit of steps, and
 * counts each name. The command of each waiter is a request with a count of its own.
 * Victims and uses have a greatest number. */
static const char LIMITED_ELSEWHERE[] =
    " eval evalsha eval_ro evalsha_ro script|load script|exists script|flush script|kill"
    " fcall fcall_ro function|load function|delete function|flush function|restore function|list function|dump"
    " function|stats function|kill"
    " pubsub|channels pubsub|numpat pubsub|shardchannels await attend serve serve-readers choose-victims count-uses"
    " time-out ";

/* The count of these grows with the data of fill(). # stands for their size. */
static const char *const GROWING[] = {
    "setrange new #000 x", "setbit new #0000 1", "bitfield new set u8 #0000 1", "bitop not new b", "bitcount b",
    "bitpos b 1", "copy b new", "lcs t t len", "keys none", "scan 0 count # match none", "randomkey",
    "lpop l #", "rpop l #", "lmpop 1 l left count #", "blmpop 0 1 l left count #", "lrange l 0 -1", "lpos l none",
    "lrem l 0 none", "linsert l before none x", "lmove e new left left", "blmove e new left left 0", "rpoplpush e new",
    "brpoplpush e new 0", "sort l", "sort_ro l",
    "hgetall h", "hkeys h", "hvals h", "hscan h 0 count #", "hrandfield h -#",
    "smembers s", "spop s #", "sscan s 0 count #", "srandmember s -#", "sdiff s none", "sinter s s", "sunion s",
    "sintercard 2 s s", "sdiffstore new s none", "sinterstore new s s", "sunionstore new s",
    "zscan z 0 count #", "zrandmember z -#", "zrange z 0 -1", "zrevrange z 0 -1", "zrangebylex z - +",
    "zrevrangebylex z + -", "zrangebyscore z -inf inf", "zrevrangebyscore z inf -inf", "zrangestore new z 0 -1",
    "zremrangebylex z - +", "zremrangebyrank z 0 -1", "zremrangebyscore z -inf inf", "zpopmin z #", "zpopmax z #",
    "zmpop 1 z min count #", "bzmpop 0 1 z min count #", "bzpopmin y 0", "bzpopmax y 0",
    "zdiff 2 z none", "zinter 2 z z", "zunion 1 z", "zintercard 2 z z", "zdiffstore new 2 z none",
    "zinterstore new 2 z z", "zunionstore new 1 z",
    "georadius g 1 1 9 km", "georadius_ro g 1 1 9 km", "georadiusbymember g 1 9 km", "georadiusbymember_ro g 1 9 km",
    "geosearch g frommember 1 byradius 9 km", "geosearchstore new g frommember 1 byradius 9 km",
    "xrange x - +", "xrevrange x + -", "xread streams x 0", "xreadgroup group 1 c streams x 0", "xpending x 1 - + #",
    "xautoclaim x 1 d 0 0 count #", "xgroup delconsumer x 1 c", "xinfo consumers x 1", "xinfo groups x",
    "xinfo stream x full count #",
    "dump l", "incrbyfloat new 1e#", "hincrbyfloat new f 1e#", "increx new byfloat 1e#",
    "xdelex x delref ids 1 1"};

/* These count a fixed amount for each key or message. */
static const char *const FIXED[] = {"pfadd new x", "pfcount new", "pfmerge new none", "publish c m"};

/* The pops take one element, but share the code and the limit of those above. dump_test.c checks RESTORE's count.
 * XACKDEL shares the code of XDELEX. */
static const char COUNTED_TOO[] = " blpop brpop restore xackdel ";

/* clang-format on */

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

TestSuite(work_table, .init = bare_open, .fini = bare_close);

static void ask_with(const char *pattern, size_t number)
{
    char words[100], *at = words;
    for (; *pattern != '\0'; pattern++)
        at += *pattern == '#' ? sprintf(at, "%zu", number) : sprintf(at, "%c", *pattern);
    cr_assert_neq(bare_ask(words)[0], '-', "%s", words);
}

/* Fills database 1 with keys whose sizes grow with `size`. Database 2 gets that many keys, which have expired. */
static void fill(size_t size)
{
    static const uint8_t zeros[16 * 1024];
    const struct text element = {zeros, 16 * size};
    bare_ask("flushall");
    bare_select(1);
    for (size_t i = 1; i <= size; i++) {
        ask_with("rpush l #", i);
        ask_with("hset h # v", i);
        ask_with("sadd s #", i);
        ask_with("zadd z 0 #", i);
        ask_with("geoadd g 1 1 #", i);
        ask_with("xadd x # f v", i);
        ask_with("xgroup create x # 0", i);
        ask_with("xgroup createconsumer x 1 #", i);
    }
    bare_ask("xreadgroup group 1 c streams x >");
    ask_with("setrange b #0000 x", size);
    ask_with("setrange t # x", size);
    bare_ask_op(STORE_RPUSH, (struct text[]){text_from("e"), element}, 2);
    bare_ask_op(STORE_ZADD, (struct text[]){text_from("y"), text_from("0"), element}, 3);
    bare_ask_op(STORE_ZADD, (struct text[]){text_from("y"), text_from("0"), {zeros, element.size + 1}}, 3);
    bare_select(2);
    for (size_t i = 1; i <= size; i++)
        ask_with("set # v px 1", i);
    bare_untidy = true;
    bare.time_us += 1000;
}

static enum store_op op_of(const char *pattern)
{
    for (size_t op = 1; op <= STORE_OP_LAST; op++) {
        const char *name = STORE_OPERATIONS[op].name;
        size_t i = 0;
        while (name[i] != '\0' && pattern[i] == (name[i] == '|' ? ' ' : name[i]))
            i++;
        if (name[i] == '\0' && (pattern[i] == ' ' || pattern[i] == '\0'))
            return (enum store_op)op;
    }
    return 0;
}

/* Runs a command on a copy of fill()'s keys, and returns its count. */
static uint64_t work_of(const char *pattern, size_t size)
{
    bare_select(0);
    bare_ask("flushdb");
    bare_select(1);
    for (const char *name = "lhszgxbtey"; *name != '\0'; name++) {
        struct text key = {(const uint8_t *)name, 1};
        bare_ask_op(STORE_COPY, (struct text[]){key, key, text_from("db"), text_from("0")}, 4);
    }
    bare_select(STORE_OPERATIONS[op_of(pattern)].all_keys ? 2 : 0);
    ask_with(pattern, size);
    return STORE_OPERATIONS[op_of(pattern)].read ? bare_visited : bare_worked;
}

static size_t times_named(const char *list, const char *name)
{
    char word[40];
    snprintf(word, sizeof word, " %s ", name);
    return strstr(list, word) != NULL;
}

Test(work_table, every_operation_counts_its_work_or_is_known_to_need_no_count)
{
    size_t counted[STORE_OP_LAST + 1] = {0};
    for (size_t i = 0; i < COUNT_OF(GROWING); i++)
        counted[op_of(GROWING[i])]++;
    for (size_t i = 0; i < COUNT_OF(FIXED); i++)
        counted[op_of(FIXED[i])]++;
    for (size_t op = 1; op <= STORE_OP_LAST; op++) {
        const char *name = STORE_OPERATIONS[op].name;
        counted[op] += times_named(COUNTED_TOO, name);
        cr_expect_eq(counted[op] + times_named(BOUNDED, name) + times_named(LIMITED_ELSEWHERE, name), 1,
                     "%s must be in exactly one list of this test", name);
        cr_expect_eq(store_op_is_costly((enum store_op)op), counted[op] > 0 && !STORE_OPERATIONS[op].read, "%s", name);
    }
}

Test(work_table, the_count_grows_with_the_work_and_is_the_same_if_nobody_waits)
{
    uint64_t small[COUNT_OF(GROWING)];
    fill(150);
    for (size_t i = 0; i < COUNT_OF(GROWING); i++)
        small[i] = work_of(GROWING[i], 150);
    fill(600);
    for (size_t i = 0; i < COUNT_OF(GROWING); i++) {
        uint64_t large = work_of(GROWING[i], 600);
        cr_expect(small[i] > 0 && large >= 3 * small[i], "%s: %zu, then %zu", GROWING[i], (size_t)small[i],
                  (size_t)large);
        uint64_t worked = bare_worked;
        bare.awaited = false;
        work_of(GROWING[i], 600);
        cr_expect(bare_worked == worked, "%s", GROWING[i]);
        bare.awaited = true;
    }
    for (size_t i = 0; i < COUNT_OF(FIXED); i++)
        cr_expect(work_of(FIXED[i], 0) > 0, "%s", FIXED[i]);
}

/* These counts decide what an entry does, so they stay as they are once their level is released. */
Test(work_table, each_level_keeps_its_counts)
{
    static const struct {
        const char *pattern;
        uint64_t at_types, at_answers;
    } CASES[] = {{"setrange new 768000 x", 0, 1000},
                 {"setbit new 6144000 1", 0, 1000},
                 {"bitop not new b", 3125, 7291},
                 {"copy b new", 0, 3},
                 {"lpop l #", 320, 10},
                 {"lrem l 0 none", 320, 10},
                 {"lrem l 0 1", 320, 11},
                 {"zunionstore new 1 z", 320, 640},
                 {"zdiffstore new 2 z y", 362, 682},
                 {"spop s 100", 100, 200},
                 {"zpopmin z 100", 104, 204},
                 {"zremrangebyrank z 0 299", 300, 320},
                 {"zrangestore new z 0 -1", 640, 640},
                 {"geosearchstore new g frommember 1 byradius 9 km", 640, 1280}};
    fill(320);
    for (size_t i = 0; i < COUNT_OF(CASES); i++) {
        bare.feature_level = FEATURE_TYPES;
        cr_expect_eq(work_of(CASES[i].pattern, 320), CASES[i].at_types, "%s", CASES[i].pattern);
        bare.feature_level = FEATURE_ANSWERS;
        cr_expect_eq(work_of(CASES[i].pattern, 320), CASES[i].at_answers, "%s", CASES[i].pattern);
    }
}

/* Each of these is one step, which would take long on a large key. Level 4 finishes the step whatever it costs. */
Test(work_table, a_single_command_stops_at_the_limit_and_changes_nothing)
{
    static const char *const COMMANDS[] = {"zrangestore z z 0 -1",
                                           "geosearchstore z g frommember 1 byradius 9 km",
                                           "georadius g 1 1 9 km count 1 store z",
                                           "zremrangebyrank z 0 149",
                                           "zpopmax z 150",
                                           "zmpop 1 z min count 150",
                                           "spop s 150",
                                           "lrem same 0 x"};
    fill(320);
    bare_select(1);
    bare_untidy = false;
    for (size_t i = 0; i < 320; i++)
        bare_ask("rpush same x");
    uint64_t digest = databases_digest(bare.databases);
    bare.work_max = 200;
    for (size_t i = 0; i < COUNT_OF(COMMANDS); i++) {
        assert_answer(COMMANDS[i], "-ERR the request goes through too many keys or elements");
        cr_assert_leq(bare_worked, bare.work_max, "%s", COMMANDS[i]);
        cr_expect_eq(databases_digest(bare.databases), digest, "%s", COMMANDS[i]);
    }
    bare.feature_level = FEATURE_TYPES;
    for (size_t i = 1; i < COUNT_OF(COMMANDS); i++)
        cr_assert_neq(bare_ask(COMMANDS[i])[0], '-', "%s", COMMANDS[i]);
}

Test(work_table, a_union_beyond_the_limit_leaves_its_target_alone)
{
    fill(320);
    bare_select(1);
    bare.work_max = 500;
    assert_answer("zunionstore y 2 z s", "-ERR the request goes through too many keys or elements");
    cr_assert_eq(bare_worked, bare.work_max);
    assert_answer("zcard y", ":2");
}

Test(work_table, searching_a_small_result_counts)
{
    for (size_t i = 0; i < 96; i++)
        ask_with("sadd s #", i);
    assert_answer("sunionstore new s s", ":96");
    cr_assert_eq(bare_worked, 96 + 96 * 4);
}

Test(work_table, a_key_of_any_size_can_be_emptied)
{
    fill(320);
    bare_select(1);
    bare.work_max = 10;
    assert_answer("zremrangebyrank z 0 -3", ":318");
    assert_answer("zremrangebyscore g -inf inf", ":320");
    cr_assert_eq(strncmp(bare_ask("spop s 320"), "*320 ", 5), 0);
}
