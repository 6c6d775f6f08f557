/* Tests the checks of mailraft doctor: a cluster that is fit for production, with one thing changed at a time. */
#include "tool/checkup.h"

#include <stdio.h>
#include <string.h>

#include "check.h"

#define GUARDED "{'reachable':true,'encrypted':true,'authenticated':true}"
#define MEMBER                                                                                                         \
    "{'id':%d,'voter':true,'answers':true,'peer':'raft%d:7101','figures':{'memory_bytes':10,'memory_bytes_max':100,"   \
    "'setup':{'version':'0.3.0','feature_allowed':6,'feature_highest':6,'machine':'m%d','election_min_us':150000,"     \
    "'heartbeat_us':50000,'slow_sync_us':8192,'memory_bytes_max':1073741824,'available_bytes':1073741824,"             \
    "'memory_fits':true,'history_wanted_us':3600000000,'history_us':600000000,'certificate_left_s':2592000,"           \
    "'refused':[],'settings':{'reads':'index'},'peers':" GUARDED ",'clients':" GUARDED "}}}"

#define SETUP(Position) "/members/" #Position "/figures/setup"

static struct checkup checkup;

static void begin(int count)
{
    checkup = (struct checkup){.survey = json_tokener_parse("{'id':1,'leader':1,'summary':{'tone':'good'}}")};
    struct json_object *members = add_list(checkup.survey, "members");
    for (int id = 1; id <= count; id++) {
        char text[1024];
        snprintf(text, sizeof text, MEMBER, id, id, id);
        json_object_array_add(members, json_tokener_parse(text));
    }
}

static void set(const char *path, const char *value)
{
    cr_assert_eq(json_pointer_set(&checkup.survey, path, json_tokener_parse(value)), 0, "%s", path);
}

/* Runs all checks, and frees the survey. Returns a line for each finding with its cure, and for each unseen part. */
static const char *report(void)
{
    static char text[4096];
    char *end = text;
    *end = '\0';
    checkup.findings = add_list(checkup.survey, "findings");
    checkup.unseen = add_list(checkup.survey, "unseen");
    for (const struct check_rule *rule = CHECK_RULES; rule->name != NULL; rule++)
        checkup_run(&checkup, rule);
    JSON_FOR_EACH (entry, checkup.findings)
        end += sprintf(end, "%s %s %s %s\n", text_at(entry, "check"), json_object_get_string(field_at(entry, "nodes")),
                       text_at(entry, "finding"), text_at(entry, "cure"));
    JSON_FOR_EACH (entry, checkup.unseen)
        end += sprintf(end, "?%s %s\n", text_at(entry, "check"), json_object_get_string(field_at(entry, "nodes")));
    json_object_put(checkup.survey);
    return text;
}

static void assert_only(const char *beginning)
{
    const char *text = report();
    cr_assert_eq(strncmp(text, beginning, strlen(beginning)), 0, "%s", text);
    cr_assert_str_eq(strchr(text, '\n'), "\n");
}

Test(checkup, wants_an_odd_number_of_at_least_three_voters)
{
    begin(3);
    cr_assert_str_eq(report(), "");
    begin(1);
    assert_only("voters [ ] The cluster has only one voter");
    begin(4);
    assert_only("voters [ ] A cluster of 4 voters tolerates no more node failures than a cluster of 3.");
    begin(4);
    set("/members/3/voter", "false");
    set(SETUP(3) "/machine", "'m1'");
    cr_assert_str_eq(report(), "");
}

Test(checkup, finds_each_weak_spot_and_nothing_else)
{
    static const char *const CASES[][3] = {
        {"/summary", "{'tone':'warn','headline':'Oh','lines':['No.']}", "health [ ] Oh. No."},
        {SETUP(2) "/machine", "'m2'",
         "machines [ 2, 3 ] 2 voters run on the same machine (that of node 2). If that machine fails, the cl"},
        {SETUP(2) "/slow_sync_us", "262144",
         "timeouts [ 1, 2, 3 ] The minimum election timeout of 150 ms is too short and can cause needless elections: a "
         "network round"},
        {SETUP(1) "/election_min_us", "99000",
         "timeouts [ 2 ] The minimum election timeout of 99 ms is too short and can cause needless elections: the "
         "leader"},
        {SETUP(1) "/peers/authenticated", "false", "ports [ 2 ] The peer port is not authenticated, so anyone who"},
        {SETUP(1) "/peers/encrypted", "false", "ports [ 2 ] The peer port accepts unencrypted"},
        {SETUP(1) "/clients/authenticated", "false", "ports [ 2 ] Anyone who can reach the client port can connect"},
        {SETUP(1) "/clients/encrypted", "false",
         "ports [ 2 ] The client port accepts unencrypted connections, which expose"},
        {SETUP(1) "/unlocks_default_user", "true", "ports [ 2 ] unlock_default_user is set"},
        {SETUP(0) "/certificate_left_s", "2591999", "certificates [ 1 ] A certificate in the node's chain expires"},
        {SETUP(0) "/certificate_left_s", "-5", "certificates [ 1 ] A certificate in the node's chain has expired"},
        {"/members/0/figures/memory_bytes", "81", "memory [ ] The dataset uses 81 B of its limit of 100 B."},
        {"/members/1/figures/growth_limit_bytes", "12",
         "memory [ 2 ] The dataset uses 10 B, and the node is almost out of memory"},
        {SETUP(2) "/undo_bytes", "5",
         "history [ 3 ] The point-in-time history is too small to undo a FLUSHALL: it needs 5 B"},
        {SETUP(2) "/memory_fits", "false", "memory [ 3 ] The dataset may grow to 1.0 GiB"},
        {SETUP(2) "/memory_bytes_max", "536870912",
         "memory [ 3 ] The memory limit of 512 MiB applies to the whole cluster, because the lowest limit wins."},
        {SETUP(2) "/history_cut_short", "true",
         "history [ 3 ] The point-in-time history is short of space, and covers only 10 of"},
        {SETUP(2) "/feature_allowed", "5",
         "versions [ 3 ] feature_level_max keeps the cluster at feature level 5, although this version supports level "
         "6."},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        begin(3);
        set(CASES[i][0], CASES[i][1]);
        assert_only(CASES[i][2]);
    }
}

Test(checkup, a_certificate_with_a_short_life_is_due_when_a_third_of_it_is_left)
{
    begin(3);
    set(SETUP(0) "/certificate_lifetime_s", "518400");
    set(SETUP(0) "/certificate_left_s", "172801");
    cr_assert_str_eq(report(), "");
    begin(3);
    set(SETUP(0) "/certificate_lifetime_s", "518400");
    set(SETUP(0) "/certificate_left_s", "172799");
    assert_only("certificates [ 1 ] A certificate in the node's chain expires within 2 days");
}

Test(checkup, the_cure_for_a_slow_network_passes_the_check)
{
    begin(3);
    checkup.round_trip_us = 200000;
    cr_assert_not_null(strstr(report(), "{\"min\": 450, \"max\": 900} and \"heartbeat_ms\": 150 "));
    begin(3);
    checkup.round_trip_us = 200000;
    set(SETUP(0) "/heartbeat_us", "150000");
    set(SETUP(0) "/election_min_us", "450000");
    set(SETUP(1) "/election_min_us", "450000");
    assert_only("timeouts [ 3 ]");
}

Test(checkup, a_port_needs_no_requirepass_on_loopback_or_if_acl_guards_it)
{
    begin(3);
    set(SETUP(0) "/clients", "{'reachable':false}");
    set(SETUP(0) "/peers", "{'reachable':false}");
    cr_assert_str_eq(report(), "");
    begin(3);
    set(SETUP(0) "/clients/authenticated", "false");
    checkup.acl_guards_default = true;
    cr_assert_str_eq(report(), "");
}

Test(checkup, one_history_is_enough)
{
    for (int keepers = 0; keepers <= 1; keepers++) {
        begin(3);
        set(SETUP(0) "/history_wanted_us", "0");
        set(SETUP(1) "/history_wanted_us", keepers > 0 ? "1000" : "0");
        set(SETUP(2) "/history_wanted_us", "0");
        cr_assert_eq(strstr(report(), "No node keeps a point-in-time history") != NULL, keepers == 0);
    }
}

Test(checkup, the_last_figures_of_a_silent_member_prove_nothing)
{
    begin(3);
    set("/members/1/answers", "false");
    checkup.round_trip_us = -1;
    cr_assert_str_eq(report(), "?machines [ 2 ]\n?timeouts [ 2 ]\n?ports [ 2 ]\n?certificates [ 2 ]\n?credentials [ 2 "
                               "]\n?settings [ 2 ]\n?memory [ 2 ]\n"
                               "?history [ 2 ]\n?files [ 2 ]\n?versions [ 2 ]\n");
}

Test(checkup, the_size_of_the_data_is_unseen_without_a_leader)
{
    begin(3);
    set("/leader", "0");
    cr_assert_str_eq(report(), "?memory [ ]\n");
}

Test(checkup, an_older_member_is_unseen_and_differs_from_nobody)
{
    begin(3);
    set(SETUP(1) "/refused", "null");
    set(SETUP(1) "/settings", "null");
    cr_assert_str_eq(report(), "?credentials [ 2 ]\n?settings [ 2 ]\n");
}
