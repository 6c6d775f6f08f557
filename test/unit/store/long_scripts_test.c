/* Tests of what the store does for long work: the timeouts of scripts, their deletions, and the count of steps. */
#include <string.h>

#include "check.h"
#include "store/feature.h"
#include "unit/lib/desk.h"
#include "unit/lib/twin_stores.h"

#define PAUSE      " for _ = 1, 10000 do end "
#define WRITE      " redis.call('INCR', 'n') "
#define UNDONE(ms) "-ERR the script took too long, and was undone; script_timeout_ms is " #ms

static void open_stores(void)
{
    desk_use_clock();
    twins_open_with((struct script_timeouts){.total_us = 60000, .idle_us = 5000});
}

TestSuite(long_scripts, .init = open_stores, .fini = twins_close);

/* ---- Timeouts ---- */

Test(long_scripts, get_more_time_only_while_they_change_data)
{
    cr_assert_str_eq(twins_ask("EVAL|while 1 do" WRITE PAUSE "end|0"), UNDONE(60));
    cr_assert_str_eq(twins_ask("EVAL|" WRITE "while 1 do end|0"), UNDONE(5));
    cr_assert_str_eq(twins_ask("EVAL|while 1 do redis.call('DEL', 'none')" PAUSE "end|0"), UNDONE(5));
    cr_assert_str_eq(twins_ask("EVAL|while 1 do redis.call('PUBLISH', 'c', 'm')" PAUSE "end|0"), UNDONE(5));
    cr_assert_str_eq(twins_ask("EXISTS|n"), ":0");
}

/* ---- Deletions ---- */

#define DELETE "EVAL|return redis.call('DEL', unpack(KEYS))|"

static int count_in_effects(const char *word)
{
    int count = 0;
    for (size_t at = 0; at + strlen(word) <= twins.effects.size; at++)
        count += memcmp(twins.effects.bytes + at, word, strlen(word)) == 0;
    return count;
}

/* Each key is in the effects once because it is watched. */
Test(long_scripts, log_only_the_keys_that_a_deletion_has_removed)
{
    twins_ask("MSET|first|1|second|2|kept|3");
    twins_ask("SET|expired|1|PX|1");
    twins.proposal.time_us += 2000;
    cr_assert_str_eq(twins_try((const char *[]){DELETE "5|absent|first|first|expired|second", NULL}), ":2");
    cr_assert_eq(count_in_effects("absent"), 1);
    cr_assert_eq(count_in_effects("first"), 2);
    cr_assert_eq(count_in_effects("expired"), 2);
    cr_assert(twins_apply_effects());
    cr_assert_str_eq(twins_ask("KEYS|*"), "*1 $4 kept");
}

Test(long_scripts, conflict_with_a_write_of_a_key_that_a_deletion_has_left_out)
{
    twins_ask("SET|first|1");
    cr_assert_str_eq(twins_try((const char *[]){DELETE "2|first|absent", NULL}), ":1");
    twins_ask("SET|absent|1");
    cr_assert(!twins_apply_effects());
}

/* ---- Steps ---- */

static uint64_t steps_for(const struct mailraft_machine *machine, const char *command)
{
    uint64_t before = *store_steps(machine->context);
    cr_assert_neq(twins_ask(command)[0], '-', "%s: %s", command, twins_answer());
    return *store_steps(machine->context) - before;
}

Test(long_scripts, and_long_commands_count_their_steps)
{
    static const char *const LINES[] = {"KEYS|none*",
                                        "SMEMBERS|set",
                                        "ZRANGE|zset|0|-1",
                                        "SORT|set|LIMIT|0|1",
                                        "ZUNIONSTORE|both|2|set|zset",
                                        "EVAL|for _ = 1, 3e5 do end|0"};
    const char *fill = "EVAL|for i = 1, 1000 do redis.call('SET', i, i) redis.call('SADD', 'set', i) "
                       "redis.call('ZADD', 'zset', i, i) end|0";
    cr_assert_geq(steps_for(&twins.follower, fill), 3000);
    for (size_t i = 0; i < sizeof LINES / sizeof *LINES; i++)
        cr_assert_geq(steps_for(&twins.leader, LINES[i]), 1000, "%s", LINES[i]);
}
