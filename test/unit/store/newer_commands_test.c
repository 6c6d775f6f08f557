/* Tests what came with FEATURE_REDIS_8 and FEATURE_LUA_CURSORS. test/cluster/replies.py compares it with Redis 8.8. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "check.h"
#include "rdb/format.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"

TestSuite(newer_commands, .init = bare_open, .fini = bare_close);

Test(newer_commands, increx_changes_nothing_unless_its_condition_and_bounds_hold)
{
    assert_answer("increx a xx", "*2 :0 :0");
    assert_answer("increx a nx byint 5", "*2 :5 :5");
    uint64_t digest = databases_digest(bare.databases);
    assert_answer("increx a nx ex 9", "*2 :5 :0");
    assert_answer("increx a ubound 5 ex 9", "*2 :5 :0");
    assert_answer("increx a nx xx", "-ERR syntax error");
    cr_assert_eq(databases_digest(bare.databases), digest);
    assert_answer("increx a xx byfloat 0.5", "*2 $3 5.5 $3 0.5");
}

static void add_pending(int count)
{
    for (int i = 0; i < count; i++)
        bare_ask("xadd x 0-* f v");
    bare_ask("xgroup create x g 0");
    bare_ask("xreadgroup group g u streams x >");
}

Test(newer_commands, trimming_by_references_needs_its_level)
{
    add_pending(1);
    bare.feature_level = FEATURE_REDIS_8 - 1;
    assert_answer("xtrim x maxlen 0 keepref", "-ERR syntax error");
    assert_answer("xadd x acked * f v", "-ERR Invalid stream ID specified as stream command argument");
}

Test(newer_commands, a_deletion_that_is_too_much_work_changes_nothing)
{
    add_pending(50);
    uint64_t digest = databases_digest(bare.databases);
    bare.work_max = 20;
    assert_answer("xadd x delref maxlen 0 * f v", "-ERR the request goes through too many keys or elements");
    assert_answer("xdelex x delref ids 3 0-1 0-2 0-3", "-ERR the request goes through too many keys or elements");
    cr_assert_eq(databases_digest(bare.databases), digest);
    bare_ask("xgroup create x idle 0");
    assert_answer("xtrim x acked maxlen 0", ":0");
}

static const char *restore_newer(uint8_t type)
{
    uint8_t payload[13] = {type, 1, 'v', RDB_VERSION_REDIS + 1};
    bytes_put_u64(payload + 5, rdb_checksum(0, payload, 5));
    return bare_ask_op(STORE_RESTORE, (struct text[]){text_from("a"), text_from("0"), {payload, sizeof payload}}, 3);
}

Test(newer_commands, a_newer_payload_needs_its_level_and_a_known_type)
{
    bare.feature_level = FEATURE_REDIS_8 - 1;
    cr_assert_str_eq(restore_newer(0), "-ERR DUMP payload version or checksum are wrong");
    bare.feature_level = FEATURE_REDIS_8;
    cr_assert_str_eq(restore_newer(99), "-ERR Bad data format");
    cr_assert_str_eq(restore_newer(0), "+OK");
}

/* Returns how many names a scan finds if each cursor passes through Lua's tostring. */
static long count_scanned(const char *command)
{
    char line[80], *rest;
    double cursor = 0;
    long found = 0;
    do {
        snprintf(line, sizeof line, "%s %.14g count 1", command, cursor);
        cursor = strtod(strchr(bare_ask(line) + strlen("*2 "), ' '), &rest);
        found += strtol(rest + strlen(" *"), NULL, 10);
    } while (cursor != 0 && found <= 1000);
    return found;
}

Test(newer_commands, cursors_survive_the_14_digits_of_lua)
{
    char line[40];
    for (int i = 0; i < 999; i++) {
        snprintf(line, sizeof line, "sadd set m%d", i);
        bare_ask(line);
        snprintf(line, sizeof line, "set k%d v", i);
        bare_ask(line);
    }
    cr_assert_eq(count_scanned("scan"), 1000);
    cr_assert_eq(count_scanned("sscan set"), 999);
    assert_answer("scan 1.5", "-ERR invalid cursor");
}

Test(newer_commands, groups_without_pending_entries_cost_nothing_for_each_entry)
{
    for (int i = 0; i < 500; i++)
        bare_ask("xadd x 0-* f v");
    bare_ask("xgroup create x g $");
    assert_answer("xtrim x acked maxlen 1", ":499");
    cr_assert_lt(bare_worked, 10);
}
