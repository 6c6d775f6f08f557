/* Scenarios about keys that RESTORE has made. */
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

#define PAYLOAD_MAX   2000
#define LENGTH(array) (sizeof(array) / sizeof *(array))

/* Returns DUMP's payload as escapes. So the answer, with its quotes, can be a word of the next command. */
#define ESCAPED_DUMP                                                                                                   \
    "EVAL \"return (redis.call('DUMP', KEYS[1]):gsub('.', function(c) return ('%%cx%%02x'):format(92, c:byte()) "      \
    "end))\" 1 %s"

#define DATE_MS      "4102444800000" /* the beginning of 2100 */
#define DATE_MINUTES "68374080"      /* a date moves by the time without a leader, so only its minute is sure */

/* Each of these keys is dumped, and restored as its name with "copy:" before it. */
static const struct {
    const char *name, *ttl, *options;
} KEYS[] = {{"string", "0", ""}, {"list", "0", "REPLACE"}, {"set", DATE_MS, "ABSTTL"},
            {"hash", "0", ""},   {"zset", "86400000", ""}, {"stream", "0", "ABSTTL"}};

static const char *const WRITES[] = {"SET string blue",
                                     "RPUSH list b a 7 a",
                                     "SADD set x y",
                                     "HSET hash f 1 g two",
                                     "ZADD zset 2.5 high -inf low",
                                     "XADD stream 1-1 f one",
                                     "XADD stream 2-5 g two",
                                     "XADD stream 3-0 h three",
                                     "XGROUP CREATE stream crew 0",
                                     "XREADGROUP GROUP crew ann COUNT 2 STREAMS stream >",
                                     "XDEL stream 3-0",
                                     "SET copy:list old PX 100"};

static const struct {
    const char *command, *answer;
} READS[] = {{"GET copy:string", "\"blue\""},
             {"LRANGE copy:list 0 -1", "[\"b\", \"a\", \"7\", \"a\"]"},
             {"PTTL copy:list", "-1"},
             {"SORT_RO copy:set ALPHA", "[\"x\", \"y\"]"},
             {"EVAL \"return math.floor(redis.call('EXPIRETIME', KEYS[1]) / 60)\" 1 copy:set", DATE_MINUTES},
             {"HMGET copy:hash f g", "[\"1\", \"two\"]"},
             {"HLEN copy:hash", "2"},
             {"ZRANGE copy:zset 0 -1 WITHSCORES", "[\"low\", \"-inf\", \"high\", \"2.5\"]"},
             {"EVAL \"return math.ceil(redis.call('TTL', KEYS[1]) / 3600)\" 1 copy:zset", "24"},
             {"XRANGE copy:stream - +", "[[\"1-1\", [\"f\", \"one\"]], [\"2-5\", [\"g\", \"two\"]]]"},
             {"XPENDING copy:stream crew", "[2, \"1-1\", \"2-5\", [[\"ann\", \"2\"]]]"},
             {"XADD copy:stream 3-0 h again",
              "-ERR The ID specified in XADD is equal or smaller than the target stream top item"},
             {"EXISTS brief", "0"}};

static void restore_all(struct caller *caller, char payloads[][PAYLOAD_MAX])
{
    for (size_t i = 0; i < LENGTH(WRITES); i++)
        cr_assert_neq(caller_ask(caller, "%s", WRITES[i])[0], '-', "%s", WRITES[i]);
    for (size_t i = 0; i < LENGTH(KEYS); i++) {
        snprintf(payloads[i], PAYLOAD_MAX, "%s", caller_ask(caller, ESCAPED_DUMP, KEYS[i].name));
        cr_assert_str_eq(
            caller_ask(caller, "RESTORE copy:%s %s %s %s", KEYS[i].name, KEYS[i].ttl, payloads[i], KEYS[i].options),
            "OK");
    }
    cr_assert_str_eq(caller_ask(caller, "PEXPIRETIME copy:set"), DATE_MS);
    cr_assert_str_eq(caller_ask(caller, "RESTORE brief 50 %s", payloads[1]), "OK");
    cr_assert_str_eq(caller_ask(caller, "RESTORE copy:string 0 %s", payloads[1]),
                     "-BUSYKEY Target key name already exists.");
    cr_assert_str_eq(caller_ask(caller, "RESTORE copy:hash 0 \"\\x01%s REPLACE", payloads[0] + 1),
                     "-ERR DUMP payload version or checksum are wrong");
}

static void check_at(struct sim *sim, raft_id node, char payloads[][PAYLOAD_MAX])
{
    struct caller *caller = caller_open(sim, node);
    char name[20];
    for (size_t i = 0; i < LENGTH(READS); i++) {
        const char *answer = caller_ask(caller, "%s", READS[i].command);
        cr_assert_str_eq(answer, READS[i].answer, "%s: %s", READS[i].command, answer);
    }
    for (size_t i = 0; i < LENGTH(KEYS); i++) {
        snprintf(name, sizeof name, "copy:%s", KEYS[i].name);
        cr_assert_str_eq(caller_ask(caller, ESCAPED_DUMP, name), payloads[i], "%s", name);
    }
    caller_close(caller);
}

Test(dumps, restored_keys_of_all_types_are_the_same_after_a_failover_and_in_a_snapshot, .timeout = 120)
{
    char payloads[LENGTH(KEYS)][PAYLOAD_MAX];
    struct sim *sim = served_cluster(1, 3);
    raft_id first = sim_leader(sim);
    struct caller *caller = caller_open(sim, first % 3 + 1);
    restore_all(caller, payloads);
    sim_run_us(sim, 200 * MS);
    check_at(sim, first, payloads);

    sim_power_cut(sim, first);
    served_settle(sim);
    check_at(sim, sim_leader(sim), payloads);
    caller_close(caller);

    sim_restart(sim, first);
    served_settle(sim);
    raft_index restored = sim_server(sim, first)->commit_index;
    for (raft_id id = 1; id <= 3; id++) {
        caller = caller_open(sim, id);
        cr_assert_str_eq(caller_ask(caller, "SAVE"), "OK");
        caller_close(caller);
    }
    for (raft_id id = 1; id <= 3; id++)
        sim_power_cut(sim, id);
    for (raft_id id = 1; id <= 3; id++)
        sim_restart(sim, id);
    served_settle(sim);
    for (raft_id id = 1; id <= 3; id++) {
        cr_assert_geq(sim_server(sim, id)->compaction.status.index, restored, "the keys come from the snapshot");
        check_at(sim, id, payloads);
    }
    sim_free(sim);
}
