#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "unit/lib/beside_redis.h"

static struct client *client;

static void prepare(void)
{
    desk_open_unconnected();
    struct members *members = &desk_sessions()->settings.members;
    members->count = 3;
    for (int i = 0; i < 3; i++)
        members->list[i] = (struct member){
            .id = i + 1, .peer = {"127.0.0.1", (uint16_t)(7101 + i)}, .client = {"127.0.0.1", (uint16_t)(6401 + i)}};
    client = client_open();
}

TestSuite(info, .init = prepare, .fini = desk_close, .timeout = 60);

static const struct status LED = {
    .view = 4,
    .open = true,
    .role = "FOLLOWER",
    .term = 7,
    .leader_id = 2,
    .commit_index = 41,
    .applied_index = 40,
    .last_index = 42,
    .last_term = 6,
    .memory_bytes = 1572864,
    .feature_level = 2,
    .digest = {39, 0xab},
    .member_count = 2,
    .members = {{.id = 2, .connected = true}, {.id = 3, .match_index = 17, .room = MAILRAFT_ROOM_LAST}}};

static const struct status UNLED = {.view = 5, .role = "CANDIDATE", .term = 8, .leader_id = NO_ONE};

static void check_fact(const char *answer, const char *fact)
{
    char line[256];
    snprintf(line, sizeof line, "\r\n%s\r\n", fact);
    cr_assert(strstr(answer, line) != NULL, "%s in %s", fact, answer);
}

/* The answer to STORE_STATE has the keys, the scripts, the times to live, and then the figures about the memory. */
#define TTLS_AT     (8 + 16 * DATABASE_COUNT + 16)
#define STATE_BYTES (TTLS_AT + 8 * DATABASE_COUNT + MAXMEMORY_RECORD_BYTES + 8 * (4 * POOL_COUNT + DATABASE_COUNT + 2))

/* Answers a question for the numbers of keys. Only this database has any. */
static void answer_keys(size_t question, size_t database, uint64_t keys, uint64_t expiring)
{
    uint8_t bytes[STATE_BYTES] = {0};
    bytes_put_u64(bytes, 1572864);
    bytes_put_u64(bytes + 8 + 16 * database, keys);
    bytes_put_u64(bytes + 16 + 16 * database, expiring);
    desk_reply_bytes(question, OUTCOME_READ, 0, bytes, sizeof bytes);
}

Test(info, a_section_reports_the_servers_present_status)
{
    client_says(client, "INFO RAFT\r\n");
    cr_assert_str_eq(desk_asked(), "STATUS");
    desk_tells(&LED);
    cr_assert_str_eq(
        client_hears(client),
        "$649\r\n# Raft\r\nraft_node_id:1\r\nraft_cluster_name:test\r\n"
        "raft_role:FOLLOWER\r\nraft_term:7\r\nraft_leader_id:2\r\n"
        "raft_leader_addr:127.0.0.1:6402\r\nraft_last_index:42\r\nraft_last_term:6\r\n"
        "raft_commit_index:41\r\nraft_applied_index:40\r\n"
        "raft_feature_level:2\r\nraft_reads:index\r\nraft_lease_ms:0\r\nraft_lease_held:0\r\n"
        "raft_state_digest:checksum=00000000000000ab,index=39\r\n"
        "raft_members:3\r\n"
        "raft_member0:id=1,peer=127.0.0.1:7101,client=127.0.0.1:6401,connected=1,match_index=0,disk=ok\r\n"
        "raft_member1:id=2,peer=127.0.0.1:7102,client=127.0.0.1:6402,connected=1,match_index=0,disk=ok\r\n"
        "raft_member2:id=3,peer=127.0.0.1:7103,client=127.0.0.1:6403,connected=0,match_index=17,disk=full\r\n\r\n");
}

Test(info, sections_have_a_fixed_order_and_unknown_ones_are_left_out)
{
    client_says(client, "INFO cluster foo persistence\r\n");
    desk_tells(&LED);
    const char *answer = client_hears(client);
    const char *persistence = strstr(answer, "\r\n# Persistence\r\nloading:0\r\n");
    const char *cluster = strstr(answer, "\r\n\r\n# Cluster\r\ncluster_enabled:0\r\n");
    cr_assert(persistence && cluster && persistence < cluster, "%s", answer);
    client_says(client, "INFO foo\r\n");
    desk_tells(&LED);
    cr_assert_str_eq(client_hears(client), "$0\r\n\r\n");
}

Test(info, info_asks_the_leader_for_the_number_of_keys)
{
    desk_tells(&LED);
    client_says(client, "INFO\r\n");
    desk_tells(&LED);
    cr_assert_str_eq(client_hears(client), "");
    answer_keys(0, 0, 12, 3);
    const char *answer = client_hears(client);
    check_fact(answer, "redis_version:7.4.0");
    check_fact(answer, "mailraft_version:" MAILRAFT_VERSION);
    check_fact(answer, "redis_mode:standalone");
    check_fact(answer, "tcp_port:6401");
    check_fact(answer, "connected_clients:1");
    check_fact(answer, "used_memory:1572864");
    check_fact(answer, "used_memory_human:1.50M");
    check_fact(answer, "mem_not_counted_for_evict:0");
    struct databases *empty = databases_new();
    const char *startup = strstr(answer, "used_memory_startup:");
    cr_assert(startup != NULL && strtoull(strchr(startup, ':') + 1, NULL, 10) == databases_bytes(empty));
    databases_free(empty);
    check_fact(answer, "loading:0");
    check_fact(answer, "role:master");
    check_fact(answer, "connected_slaves:0");
    check_fact(answer, "master_repl_offset:41");
    check_fact(answer, "cluster_enabled:0");
    check_fact(answer, "db0:keys=12,expires=3,avg_ttl=0,subexpiry=0");
    check_fact(answer, "raft_term:7");
}

Test(info, info_reports_all_databases_whichever_is_selected)
{
    desk_tells(&LED);
    client_says(client, "SELECT 2\r\nINFO keyspace other\r\n");
    desk_tells(&LED);
    cr_assert_str_eq(desk_asked(), "STATUS; ? scripts ttls memory");
    answer_keys(0, 15, 12, 3);
    cr_assert_str_eq(client_hears(client),
                     "+OK\r\n$58\r\n# Keyspace\r\ndb15:keys=12,expires=3,avg_ttl=0,subexpiry=0\r\n\r\n");
}

Test(info, the_mean_time_to_live_is_the_leaders)
{
    uint8_t bytes[STATE_BYTES] = {0};
    bytes_put_u64(bytes + 8 + 16 * 15, 2);
    bytes_put_u64(bytes + 16 + 16 * 15, 1);
    bytes_put_u64(bytes + TTLS_AT + 8 * 15, 4711);
    desk_tells(&LED);
    client_says(client, "INFO keyspace other\r\n");
    desk_tells(&LED);
    desk_reply_bytes(0, OUTCOME_READ, 0, bytes, sizeof bytes);
    check_fact(client_hears(client), "db15:keys=2,expires=1,avg_ttl=4711,subexpiry=0");
}

Test(info, an_error_instead_of_the_numbers_of_keys_is_ignored)
{
    desk_tells(&LED);
    client_says(client, "INFO keyspace\r\n");
    desk_tells(&LED);
    desk_reads(0, "-ERR something that the leader does not know\r\n");
    cr_assert_str_eq(client_hears(client), "$12\r\n# Keyspace\r\n\r\n");
}

Test(info, the_keyspace_alone_is_one_query_and_does_not_hold_up_the_pipeline)
{
    desk_tells(&LED);
    client_says(client, "INFO keyspace\r\nINFO KEYSPACE\r\n");
    cr_assert_str_eq(desk_asked(), "? keyspace; ? KEYSPACE");
    desk_reads(0, "$5\r\nfirst\r\n");
    desk_reads(1, "$6\r\nsecond\r\n");
    cr_assert_str_eq(client_hears(client), "$5\r\nfirst\r\n$6\r\nsecond\r\n");
}

Test(info, a_database_without_keys_has_no_line)
{
    desk_tells(&LED);
    client_says(client, "INFO keyspace other\r\n");
    desk_tells(&LED);
    answer_keys(0, 0, 0, 0);
    cr_assert_str_eq(client_hears(client), "$12\r\n# Keyspace\r\n\r\n");
}

Test(info, without_a_leader_info_leaves_the_number_of_keys_out)
{
    client_says(client, "INFO\r\n");
    cr_assert_str_eq(desk_asked(), "STATUS");
    desk_tells(&UNLED);
    cr_assert_str_eq(desk_asked(), "");
    const char *answer = client_hears(client);
    check_fact(answer, "loading:0");
    check_fact(answer, "raft_role:CANDIDATE");
    check_fact(answer, "raft_leader_id:-1");
    check_fact(answer, "raft_leader_addr:");
    check_fact(answer, "# Keyspace\r\n\r\n# Raft");
}

Test(info, info_does_not_wait_for_another_leader)
{
    desk_tells(&LED);
    client_says(client, "INFO keyspace\r\n");
    desk_tells(&LED);
    desk_reply(0, OUTCOME_NOT_EXECUTED, 0, "");
    cr_assert_str_eq(client_hears(client), "$12\r\n# Keyspace\r\n\r\n");
}

Test(info, info_counts_the_keys_between_other_requests)
{
    desk_tells(&LED);
    client_says(client, "GET a\r\nSET a 1\r\nINFO keyspace\r\nGET b\r\nSET b 1\r\n");
    desk_tells(&LED);
    cr_assert_str_eq(desk_asked(), "get a; STATUS");
    desk_reads(0, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1");
    desk_applies(1, "+OK\r\n");
    answer_keys(2, 0, 1, 0);
    cr_assert_str_eq(client_hears(client),
                     "$-1\r\n+OK\r\n$56\r\n# Keyspace\r\ndb0:keys=1,expires=0,avg_ttl=0,subexpiry=0\r\n\r\n");
}

Test(info, info_is_a_verbatim_string_in_resp3)
{
    client_says(client, "HELLO 3\r\n");
    client_hears(client);
    client_says(client, "INFO cluster\r\n");
    desk_tells(&LED);
    cr_assert_str_eq(client_hears(client), "=34\r\ntxt:# Cluster\r\ncluster_enabled:0\r\n\r\n");
}

static void answer_scripts(uint64_t count, uint64_t bytes)
{
    uint64_t state[STATE_BYTES / 8] = {[1 + 2 * DATABASE_COUNT] = count, bytes};
    desk_reply_bytes(0, OUTCOME_READ, 0, text_from_u64s(state, sizeof state / sizeof *state).bytes, sizeof state);
}

Test(info, info_memory_shows_what_scripts_take_if_there_is_a_leader_to_ask)
{
    client_says(client, "INFO memory\r\n");
    desk_tells(&LED);
    answer_scripts(3, 2048);
    const char *answer = client_hears(client);
    check_fact(answer, "number_of_cached_scripts:3");
    check_fact(answer, "used_memory_scripts:2048");
    client_says(client, "INFO memory\r\n");
    desk_tells(&UNLED);
    answer = client_hears(client);
    check_fact(answer, "maxmemory_policy:noeviction");
    cr_assert_null(strstr(answer, "scripts"));
}

/* ---- ROLE ---- */

Test(info, role_is_that_of_a_master_without_replicas)
{
    client_says(client, "ROLE\r\n");
    desk_tells(&LED);
    cr_assert_str_eq(client_hears(client), "*3\r\n$6\r\nmaster\r\n:41\r\n*0\r\n");
}

Test(info, an_answer_that_waits_keeps_the_protocol_of_its_request)
{
    desk_status(2, false);
    client_says(client, "INFO nothing\r\nSENTINEL MASTERS\r\nHELLO 3\r\n");
    desk_tells(&LED);
    const char *heard = client_hears(client), *expected = "$0\r\n\r\n*1\r\n*";
    cr_assert_eq(strncmp(heard, expected, strlen(expected)), 0, "%s", heard);
}
