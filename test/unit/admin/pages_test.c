/* Tests the pages of the admin port in states that real nodes reach only after a long time. */
#include "admin/pages.h"

#include <string.h>

#include "base/clock.h"
#include "check.h"

static struct board board;
static struct client_stats stats;
static struct status status = {.view = 1, .role = "LEADER", .open = true, .vitals.trusted_until_us = CLOCK_NEVER};

static void check_page(page_function *page, int code, const char *text)
{
    const struct facts facts = {.id = 1, .clients_max = 1, .board = &board, .stats = &stats, .status = &status};
    struct mailraft_buffer body = {.bytes = NULL};
    cr_assert_eq(page(&facts, &body), code, "%s", text);
    cr_assert_not_null(memmem(body.bytes, body.size, text, strlen(text)), "%s", text);
    buffer_fini(&body);
}

Test(pages, an_old_status_proves_no_leader)
{
    check_page(page_leader, 200, "ok");
    status.vitals.trusted_until_us = clock_now_us();
    check_page(page_leader, 503, "not a leader");
}

Test(pages, livez_fails_only_if_the_disk_the_machine_or_the_loop_hangs)
{
    status = (struct status){
        .role = "CANDIDATE", .hindrance = HINDRANCE_WRONG_DATA, .excluded = true, .vitals.disk_owes_us = 29999999};
    check_page(page_livez, 200, "ok");
    check_page(page_readyz, 503, "[-]member");
    check_page(page_readyz, 503, "[-]data");
    status.vitals.disk_owes_us++;
    check_page(page_livez, 503, "[-]disk");
    status.vitals = (struct vitals){.machine_hangs = true};
    check_page(page_livez, 503, "[-]machine");
    status.vitals.machine_hangs = false;
    board.published_us = clock_now_us() - 10000000;
    check_page(page_livez, 503, "[-]loop");
}

Test(pages, healthz_needs_no_leader_but_a_vote_and_a_recent_log)
{
    status = (struct status){.role = "CANDIDATE", .vitals = {.is_counted = true, .caught_up_until_us = CLOCK_NEVER}};
    board.published_us = clock_now_us();
    check_page(page_healthz, 200, "ok");
    check_page(page_readyz, 503, "[-]leader");
    status.hindrance = HINDRANCE_WRONG_DATA;
    check_page(page_healthz, 503, "[-]data");
    status.vitals.is_counted = false;
    check_page(page_healthz, 503, "[-]vote");
    status.vitals.caught_up_until_us = clock_now_us();
    check_page(page_healthz, 503, "[-]log");
}

Test(pages, healthz_gives_each_reason_for_not_serving)
{
    board.published_us = clock_now_us();
    for (enum hindrance each = HINDRANCE_NONE + 1; each < HINDRANCE_COUNT; each++) {
        status = (struct status){.role = "FOLLOWER",
                                 .hindrance = each,
                                 .excluded = each == HINDRANCE_NOT_MEMBER,
                                 .vitals = {.is_counted = true,
                                            .caught_up_until_us = CLOCK_NEVER,
                                            .yields_to_namesake = each == HINDRANCE_NAMESAKE}};
        cr_assert_gt(strlen(HINDRANCES[each].diagnosis), 0);
        check_page(page_healthz, 503, HINDRANCES[each].diagnosis);
    }
}

Test(pages, metrics_escape_their_labels)
{
    status.vitals.duplicate = (struct duplicate){.id = 2, .connected = "[fe80::1%a\"b]:1", .refused = "c\\d\n"};
    check_page(page_metrics, 200, "{member=\"2\",connected=\"[fe80::1%a\\\"b]:1\",refused=\"c\\\\d\\n\"} 1\n");
}

Test(pages, metrics_show_damage_and_the_scrub_if_it_is_on)
{
    status.vitals = (struct vitals){.damage_found = 3, .is_damaged = true, .scrubs = true, .scrubbed_us = 7500000};
    check_page(page_metrics, 200, "\nmailraft_damage_found_total 3\n");
    check_page(page_metrics, 200, "\nmailraft_damaged 1\n");
    check_page(page_metrics, 200, "\nmailraft_scrub_timestamp_seconds 7.500000\n");
    status.vitals.scrubs = false;
    check_page(page_metrics, 200, "\nmailraft_damaged 1\n# HELP mailraft_memory_used_bytes");
}

Test(pages, metrics_show_the_history_if_there_is_one)
{
    check_page(page_metrics, 200, "\nmailraft_snapshot_failed 0\n# HELP mailraft_damage_found_total");
    status.history = (struct history_status){.wanted_us = 60000000, .bytes = 12288, .is_cut_short = true};
    check_page(page_metrics, 200, "\nmailraft_history_seconds 0.000000\n");
    check_page(page_metrics, 200, "\nmailraft_history_wanted_seconds 60.000000\n");
    check_page(page_metrics, 200, "\nmailraft_history_cut_short 1\n");
    check_page(page_metrics, 200, "\nmailraft_history_size_bytes 12288\n");
    status.history.oldest_us = clock_wall_us() - INT64_C(77000000000);
    check_page(page_metrics, 200, "\nmailraft_history_seconds 770");
}

Test(pages, metrics_show_the_databases_that_have_a_budget)
{
    stats.caches[0].bytes = 9;
    check_page(page_metrics, 200, "\nmailraft_evicted_keys_total 0\n# HELP mailraft_returned_elements");
    stats.caches[1] =
        (struct cache_stats){.budget_bytes = 1, .bytes = 2, .keys = 3, .hits = 4, .misses = 5, .evicted_keys = 6};
    stats.caches[15].budget_bytes = 7;
    check_page(page_metrics, 200, "_budget_bytes{db=\"1\"} 1\nmailraft_cache_budget_bytes{db=\"15\"} 7\n");
    check_page(page_metrics, 200, "gauge\nmailraft_cache_used_bytes{db=\"1\"} 2\n");
    check_page(page_metrics, 200, "gauge\nmailraft_cache_keys{db=\"1\"} 3\n");
    check_page(page_metrics, 200, "counter\nmailraft_cache_hits_total{db=\"1\"} 4\n");
    check_page(page_metrics, 200, "counter\nmailraft_cache_misses_total{db=\"1\"} 5\n");
    check_page(page_metrics, 200, "counter\nmailraft_cache_evicted_keys_total{db=\"1\"} 6\n");
}

Test(pages, a_node_without_a_leader_reports_only_the_unfit_members)
{
    status = (struct status){.view = 1, .role = "CANDIDATE", .member_count = 3};
    status.members[0] = (struct member_status){.id = 1, .state = "connected"};
    status.members[1] = (struct member_status){.id = 2, .state = "lost-folder"};
    status.members[2] = (struct member_status){.id = 3, .state = "down"};
    check_page(page_metrics, 200, "gauge\nmailraft_member_state{member=\"2\",state=\"lost-folder\"} 1\n# HELP");
}

Test(pages, a_bucket_counts_all_durations_up_to_its_limit)
{
    static const int64_t DURATIONS_US[] = {-1, 0, 1, 64, 65, 128, 1 << 24, (1 << 24) + 1, 1000000000};
    for (size_t i = 0; i < sizeof DURATIONS_US / sizeof *DURATIONS_US; i++)
        histogram_add(&board.syncs, DURATIONS_US[i]);
    check_page(page_metrics, 200, "{le=\"0.000064\"} 4\n");
    check_page(page_metrics, 200, "{le=\"0.000128\"} 6\n");
    check_page(page_metrics, 200, "{le=\"16.777216\"} 7\n");
    check_page(page_metrics, 200, "{le=\"+Inf\"} 9\n");
    check_page(page_metrics, 200, "_sum 1033.554691\nmailraft_sync_duration_seconds_count 9\n");
}
