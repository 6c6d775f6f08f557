/* Tests the summary of a survey in states that are short or rare in a real cluster. */
#include "admin/attention.h"

#include <stdio.h>
#include <string.h>

#include "admin/json_fields.h"
#include "check.h"

#define VIEWS(Second, Third) "views:[{id:1,state:'ok'},{id:2,state:'" Second "'},{id:3,state:'" Third "'}]"
#define LEADING              "role:'LEADER',leads:true,"
#define FOLLOWING            "role:'FOLLOWER',leader_id:1"
#define NO_LEADER            "bad|Node 1 cannot reach a leader, so it serves no reads or writes|"
#define UNKNOWN              "|It is not known how many node failures the cluster can tolerate."

/* Puts quotes around each word before a colon, so that the tests need none. */
static struct json_object *parse(const char *loose)
{
    char text[2048], *end = text;
    for (size_t length; *loose != '\0'; loose += length) {
        length = strspn(loose, "abcdefghijklmnopqrstuvwxyz_");
        bool is_key = length > 0 && loose[length] == ':';
        length += length == 0;
        end += sprintf(end, is_key ? "'%.*s'" : "%.*s", (int)length, loose);
    }
    struct json_object *object = json_tokener_parse(text);
    cr_assert_not_null(object, "%s", text);
    return object;
}

/* Returns the tone, the headline and the lines for node 1's survey of three voters. Figures NULL: it is silent. */
static const char *summary_of(const char *first, const char *second, const char *third)
{
    static char text[1024];
    const char *const figures[] = {first, second, third};
    struct json_object *survey = parse("{id:1,members:[]}");
    for (int i = 0; i < 3; i++) {
        snprintf(text, sizeof text, "{id:%d,voter:true,term:5,answers:%s,figures:{%s}}", i + 1,
                 figures[i] != NULL ? "true" : "false", figures[i] != NULL ? figures[i] : "snapshot_failed:true");
        json_object_array_add(field_at(survey, "members"), parse(text));
    }
    attention_add(survey);
    struct json_object *summary = field_at(survey, "summary");
    char *end = text + sprintf(text, "%s|%s", text_at(summary, "tone"), text_at(summary, "headline"));
    JSON_FOR_EACH (line, field_at(summary, "lines"))
        end += sprintf(end, "|%s", json_object_get_string(line));
    json_object_put(survey);
    return text;
}

Test(attention, all_is_well_only_if_every_member_answers_and_keeps_up)
{
    cr_assert_str_eq(summary_of(LEADING VIEWS("ok", "ok"), FOLLOWING, FOLLOWING),
                     "good|All is well|Node 1 is the leader (term 5), and all nodes are responding.");
    cr_assert_str_eq(summary_of(LEADING VIEWS("ok", "disk-full"), FOLLOWING, FOLLOWING),
                     "warn|Node 3 has a full disk|Node 1 is the leader (term 5). 3 of 3 voters are responding.");
    cr_assert_str_eq(
        summary_of(LEADING VIEWS("ok", "down"), FOLLOWING, NULL),
        "warn|Node 3 is not responding|Node 1 is the leader (term 5). 2 of 3 voters are responding, so one more "
        "failure would make the cluster unavailable.");
}

Test(attention, the_headline_and_the_count_agree_during_a_failover)
{
    cr_assert_not_null(strstr(summary_of(LEADING VIEWS("ok", "behind"), FOLLOWING, NULL), " 2 of 3 voters are"));
    cr_assert_not_null(
        strstr(summary_of(LEADING VIEWS("ok", "behind") ",failure_tolerance:1", FOLLOWING, NULL), "cannot tolerate"));
    cr_assert_not_null(strstr(summary_of(LEADING VIEWS("ok", "ok"), "role:'CANDIDATE'", FOLLOWING),
                              "warn|Node 2 has lost contact with the leader|"));
    cr_assert_null(strstr(summary_of("role:'CANDIDATE'", FOLLOWING, FOLLOWING), "the cluster is up"));
}

Test(attention, a_learner_in_another_cluster_matters_even_if_only_voters_are_judged)
{
    struct json_object *survey =
        parse("{id:1,only_voters:true,members:[{id:1,voter:true,answers:true,figures:{" LEADING VIEWS(
            "other-cluster", "down") "}},{id:2,voter:false},{id:3,voter:false}]}");
    attention_add(survey);
    cr_assert_str_eq(text_at(field_at(survey, "summary"), "headline"),
                     "Node 2 belongs to a different cluster that has the same name");
    json_object_put(survey);
}

Test(attention, only_the_three_strains_leave_a_cluster_stable)
{
    static const struct {
        const char *figures, *words;
        bool is_stable;
    } CASES[] = {
        {"memory_bytes:91,memory_bytes_max:100", "90% of its memory limit", true},
        {"caches:[{database:1},{database:2,full:true,memory_bytes:9,budget_bytes:10}]",
         "2 has at most 10% of its budget left, and", true},
        {"caches:[{database:2,full:true,memory_bytes:0,budget_bytes:10}]", "other databases need the memory", true},
        {"slow_script:{node:3,client:17,took_us:4500000}", "client 17 on node 3 has held up all other commands for 4 s",
         true},
        {"slow_script:{node:3,took_us:1000000}", "A script of a client on node 3", true},
        {"memory_critical:true", "low on memory", false},
        {"memory_bytes:91,memory_bytes_max:100,snapshot_failed:true", "90% of its memory limit", false},
        {"memory_bytes:91,memory_bytes_max:100,failure_tolerance_wanted:1", "is unhealthy", false},
    };
    for (size_t i = 0; i < 2 * sizeof CASES / sizeof *CASES; i++) {
        char text[512];
        bool only_voters = i % 2, is_stable = CASES[i / 2].is_stable;
        snprintf(text, sizeof text,
                 "{id:1,members:[{id:1,voter:true,answers:true,figures:{" LEADING VIEWS("ok", "ok") ",%s}}]}",
                 CASES[i / 2].figures);
        struct json_object *survey = parse(text);
        add_flag(survey, "only_voters", only_voters);
        attention_add(survey);
        struct json_object *summary = field_at(survey, "summary");
        cr_assert_not_null(strstr(json_object_to_json_string(summary), CASES[i / 2].words), "%zu", i);
        cr_assert_eq(flag_at(survey, "stable"), is_stable, "%zu", i);
        cr_assert_str_eq(text_at(summary, "tone"), is_stable && only_voters ? "good" : "warn", "%zu", i);
        json_object_put(survey);
    }
}

Test(attention, the_tolerance_is_told_with_what_lowers_it)
{
    cr_assert_str_eq(
        summary_of(LEADING VIEWS("ok", "ok") ",failure_tolerance:1,expected:[{id:4,waits:true}]", FOLLOWING, FOLLOWING),
        "good|All is well|Node 1 is the leader (term 5), and all nodes are responding.|The cluster can tolerate 1 node "
        "failure.|Node 4 "
        "is waiting to join the cluster: run `mailraft add 4`.");
    const char *apart = LEADING "failure_tolerance:0,views:[{id:1},{id:2,broken_links:4},{id:3,broken_links:2}]";
    cr_assert_str_eq(summary_of(apart, FOLLOWING, FOLLOWING),
                     "warn|The network link between nodes 2 and 3 is not working|Node 1 is the leader (term 5). 3 of 3 "
                     "voters are responding.|The cluster cannot tolerate another node failure.");
    cr_assert_not_null(strstr(summary_of(apart, FOLLOWING ",setup:{refused:[{id:3,secret:true}]}", FOLLOWING),
                              "warn|Nodes 2 and 3 have different values of cluster.secret"));
}

Test(attention, the_figures_of_each_member_are_judged)
{
    cr_assert_str_eq(
        summary_of(LEADING VIEWS("ok", "ok") ",memory_bytes:91,memory_bytes_max:100",
                   FOLLOWING ",failures:{log:'it lags'},reload_failed:true",
                   FOLLOWING ",free_bytes:1572864,surplus_bytes:0"),
        "warn|Several things need attention|Node 2: it lags.|Node 2 could not reload its config, certificates or "
        "passwords; see its "
        "log.|Node 3 is low on disk space: only 1.5 MiB is free.|The dataset uses more than 90% of its memory limit. "
        "At the limit, writes are rejected.|Node 1 is the leader (term 5). 3 of 3 voters are "
        "responding.");
}

static bool is_well(const char *figures)
{
    char text[256];
    snprintf(text, sizeof text, FOLLOWING ",memory_bytes:1000000000,%s", figures);
    return strncmp(summary_of(LEADING VIEWS("ok", "ok"), FOLLOWING, text), "good", 4) == 0;
}

Test(attention, a_disk_is_judged_by_its_surplus)
{
    cr_assert(is_well("free_bytes:1,surplus_bytes:290000000"));
    cr_assert_not(is_well("free_bytes:1400000000,surplus_bytes:280000000"));
}

Test(attention, a_full_cache_is_well_while_it_takes_writes)
{
    cr_assert(is_well("lacks_memory:true,evictable_bytes:900000000"));
    cr_assert_not(is_well("lacks_memory:true,evictable_bytes:900000000,memory_critical:true"));
    cr_assert_not(is_well("lacks_memory:true,evictable_bytes:90000000"));
}

Test(attention, a_certificate_needs_attention_once_it_has_expired)
{
    cr_assert_str_eq(
        summary_of(LEADING VIEWS("ok", "ok"), FOLLOWING ",setup:{certificate_left_s:1}",
                   FOLLOWING ",setup:{certificate_left_s:0}"),
        "warn|Node 3 has an expired certificate|Node 1 is the leader (term 5). 3 of 3 voters are responding.");
}

Test(attention, a_stuck_link_is_named_once_although_both_ends_report_it)
{
    const char *stuck = FOLLOWING ",stuck:[{from:2,to:3,channels:['bulk']}]";
    cr_assert_str_eq(summary_of(LEADING VIEWS("ok", "ok"), stuck, stuck),
                     "warn|The bulk link from node 2 to node 3 is stuck. Check the MTU and firewalls between them|Node "
                     "1 is the leader (term 5). 3 of 3 voters are responding.");
}

Test(attention, a_leader_without_a_majority_is_bad)
{
    cr_assert_str_eq(summary_of(LEADING VIEWS("down", "lost-folder"), NULL, FOLLOWING),
                     "bad|The leader, node 1, cannot reach a majority|1 of 3 voters is responding, and a write needs "
                     "2.|Node 2 is not "
                     "responding.|Node 3 has lost its data directory, so it does not count toward the quorum.");
}

Test(attention, without_a_leader_it_tells_what_the_members_hear)
{
    cr_assert_str_eq(
        summary_of("role:'CANDIDATE',failures:{log:'has not caught up'}", NULL, NULL), NO_LEADER
        "1 of 3 voters is responding, and an election needs 2. The cluster is down, unless the other nodes can reach "
        "each other. Start the nodes that are down, or repair the network. If they are lost for good, see \"Two of "
        "three machines lost\" in the manual.|Node 2 is not responding.|Node 3 is not responding." UNKNOWN);
    cr_assert_str_eq(summary_of("role:'LEADER',leads:false", "role:'FOLLOWER',leader_id:3", NULL),
                     NO_LEADER "Node 2 is still in contact with node 3 as its leader, so the cluster is up. Check the "
                               "network between nodes 1 and 3.|Node 3 is not responding." UNKNOWN);
    cr_assert_str_eq(
        summary_of("role:'FOLLOWER',leader_id:3", "role:'FOLLOWER'", NULL),
        "warn|Node 1 follows node 3, but has received no status report from it|Node 3 is not responding." UNKNOWN);
}

Test(attention, figures_of_the_wrong_types_do_no_harm)
{
    const char *odd = "role:7,views:'x',failures:[1],stuck:[3,{channels:{a:1}},null],memory_bytes:{}";
    cr_assert_str_eq(summary_of(odd, odd, odd),
                     NO_LEADER "3 of 3 voters are responding, but the cluster is down until they elect a leader. If "
                               "this lasts, run `mailraft why`." UNKNOWN);
}
