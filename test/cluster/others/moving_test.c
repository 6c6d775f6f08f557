/* Tests of mailraft-move, DUMP and RESTORE with real servers. test/cluster/moving.py has a function for each test. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/serving.h"
#include "store/feature.h"

/* The mover has one thread, so the thread sanitizer could find no race in it. */
#ifndef CHECK_PLAIN_RUNNER

#define SPARE_PORTS 8

TestSuite(moving, NEEDS("Redis, Valkey and the first release"), .timeout = 300);

static void restart(struct cluster *cluster, int id, struct process *script)
{
    cluster_kill(cluster, id);
    cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    process_write(script, "done\n");
}

static void run_script(const char *path, const char *test, int node_count)
{
    struct cluster *cluster = serving_start(node_count, TOLERANT);
    struct process script = {0};
    char ports[1 + SPARE_PORTS][8];
    const char *arguments[7 + SPARE_PORTS] = {"/usr/bin/python3", "-B", path, test, cluster->folder};
    int holder; /* the ports stay reserved until the test's process ends */
    for (int i = 0; i <= SPARE_PORTS; i++) {
        snprintf(ports[i], sizeof ports[i], "%d", i == 0 ? cluster_node(cluster, 1)->client_port : port_hold(&holder));
        arguments[5 + i] = ports[i];
    }
    cluster_settle(cluster);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    process_start(&script, test, arguments, NULL);
    for (const char *step; strcmp(step = process_expect(&script, "step: "), "step: the end") != 0;)
        if (strncmp(step, "step: kill ", strlen("step: kill ")) == 0)
            restart(cluster, strstr(step, "leader") != NULL ? cluster_settle(cluster) : 1, &script);
    int status = process_await_end(&script);
    cr_assert_eq(status, 0, "%s%s", script.printed[0].text, status != 0 ? script.printed[1].text : "");
    process_fini(&script);
    cluster_free(cluster);
}

#define IN_SCRIPT(Path, Name, Nodes, Needs) TEST_DOES(moving, Name, Needs; run_script(Path, #Name, Nodes))

#define SCRIPTED(Name, Nodes, Needs) IN_SCRIPT("test/cluster/moving.py", Name, Nodes, Needs)
#define OF_FILES(Name, Needs)        IN_SCRIPT("test/cluster/moving_files.py", Name, 1, Needs)
#define OF_TROUBLE(Name, Needs)      IN_SCRIPT("test/cluster/moving_trouble.py", Name, 1, Needs)
#define EXACT(Name)                  IN_SCRIPT("test/cluster/moving_exact.py", Name, 1, )
#define LIVE(Name)                   IN_SCRIPT("test/cluster/moving_live.py", Name, 1, need_servers())

Test(moving, a_backup_is_a_source_and_a_damaged_file_is_none, IS_QUICK)
{
    run_script("test/cluster/moving.py", "a_backup_is_a_source_and_a_damaged_file_is_none", 1);
}

SCRIPTED(data_of_redis_7_goes_there_and_back, 1, )
SCRIPTED(keys_are_chosen_kept_and_compared, 1, )
SCRIPTED(libraries_travel_in_every_way, 1, )
SCRIPTED(libraries_are_followed, 1, )
SCRIPTED(a_source_that_delays_its_snapshot_is_followed, 1, )
SCRIPTED(redis_7_is_followed_through_failures, 3, )
SCRIPTED(a_command_that_we_lack_stops_the_following, 1, )
SCRIPTED(chosen_databases_are_followed, 1, )
SCRIPTED(chosen_keys_are_followed, 1, )
SCRIPTED(a_replica_is_followed_in_the_selected_database, 1, )
SCRIPTED(a_flush_in_a_left_out_database_and_a_far_date_arrive, 1, )
SCRIPTED(a_save_hides_no_write_from_the_switch, 1, )
SCRIPTED(a_switch_survives_the_loss_of_its_last_answer, 1, )
SCRIPTED(two_copies_that_overlap_stop_both_movers, 1, )

OF_FILES(several_patterns_and_new_numbers_choose_the_keys, )
OF_FILES(no_password_is_shown, )
OF_FILES(packed_and_piped_files_are_read_whole_or_refused, )
OF_FILES(damaged_keys_are_named_and_passed_over, )
OF_FILES(the_append_only_folder_of_redis_7_is_replayed, )
OF_FILES(old_append_only_files_are_read_as_redis_loads_them, )
OF_FILES(a_newer_version_is_read_if_all_its_records_are_known, )
OF_FILES(the_record_of_a_module_lacks_only_if_it_holds_something, )
OF_FILES(a_node_of_a_cluster_migrates_keys_to_us, )
OF_FILES(a_user_with_a_prefix_fills_a_target, )

OF_TROUBLE(commands_with_very_many_words_are_followed_exactly_once, )
OF_TROUBLE(a_huge_element_is_named_and_left_out, )
OF_TROUBLE(a_full_target_is_no_reason_to_leave_a_key_out, )
OF_TROUBLE(an_append_only_file_passes_over_what_we_cannot_repeat, )
OF_TROUBLE(the_received_writes_of_a_dead_source_arrive, )
OF_TROUBLE(a_switch_whose_target_has_died_ends_and_can_be_repeated, )
OF_TROUBLE(a_target_that_evicts_is_never_called_complete, )
OF_TROUBLE(fields_that_expire_during_a_comparison_are_no_difference, )

EXACT(every_shard_behind_a_load_balancer_is_copied_compared_and_followed)
EXACT(a_node_that_announces_a_wrong_address_is_read_at_the_given_one)
EXACT(keys_in_the_slots_of_other_shards_are_skipped)
EXACT(one_shard_is_followed_until_its_slots_change)
EXACT(a_replica_is_no_source_for_the_keys_that_its_primary_is_importing)
EXACT(one_shard_is_followed_although_another_is_forgotten_and_the_password_changes)
EXACT(a_target_with_little_room_gets_one_large_key_at_a_time)
EXACT(a_database_with_keys_that_cannot_be_selected_is_an_error)
EXACT(unknown_forms_of_known_commands_stop_the_following)
EXACT(a_failed_copy_leaves_neither_truncated_nor_temporary_keys)
EXACT(oversized_elements_and_names_are_found_before_the_copy)
EXACT(a_name_that_occurs_twice_gets_one_whole_value)
EXACT(a_damaged_append_only_file_gets_one_escaped_line)

/* Tests with further programs run once, without a sanitizer. */
#ifndef CHECK_LEAKS

static void need(const char *variable, const char *rest, const char *lack)
{
    char path[CLUSTER_PATH_MAX];
    snprintf(path, sizeof path, "%s%s", getenv(variable), rest);
    if (access(path, X_OK) != 0)
        cr_skip_test("skipped: %s", lack);
}

static void need_servers(void)
{
    need("CLIENTS", "/redis/bin/redis-server", "Redis 8 is not installed (micromamba or its registry was missing)");
    need("CLIENTS", "/valkey/bin/valkey-server", "Valkey is not installed (micromamba or its registry was missing)");
}

static void need_bullmq(void)
{
    need("CLIENTS", "/node_modules/bullmq", "BullMQ is not installed (make test-cluster gets it with npm)");
}

static void need_first_release(void)
{
    need("MAILRAFTD_cadd401", "", "the earlier release is not built (make release-program needs the git history)");
}

SCRIPTED(data_of_redis_8_goes_there_and_back, 1, need_servers())
SCRIPTED(data_of_valkey_9_goes_there_and_back, 1, need_servers())
SCRIPTED(newer_commands_answer_as_in_redis_and_valkey, 1, need_servers())
SCRIPTED(expiring_fields_go_there_and_back, 1, need_servers())
SCRIPTED(expiring_fields_are_followed, 1, need_servers())
SCRIPTED(a_restore_of_expiring_fields_is_followed, 1, need_servers())
SCRIPTED(long_commands_with_counted_words_are_followed, 1, need_servers())
SCRIPTED(what_we_cannot_hold_is_named_before_anything_is_written, 1, need_servers())
SCRIPTED(redis_8_is_followed_through_failures, 3, need_servers())
SCRIPTED(bullmq_is_switched_over_from_redis_7, 1, need_bullmq())
SCRIPTED(bullmq_is_switched_over_from_redis_8, 1, (need_bullmq(), need_servers()))
SCRIPTED(the_data_of_cadd401_moves_out_of_its_program, 1, need_first_release())

LIVE(the_mover_is_no_replica_for_wait_failover_and_shutdown)
LIVE(a_replica_without_its_primary_needs_an_option)
LIVE(a_proxy_that_hides_keys_and_a_server_that_loads_are_refused)
LIVE(users_with_few_rights_copy_and_follow)
LIVE(large_values_long_commands_and_a_busy_source_are_followed)
LIVE(a_followed_restore_reaches_a_server_of_another_version_and_form)
LIVE(a_target_is_released_without_its_source)
LIVE(writes_and_expiries_disturb_neither_comparing_nor_a_switch_from_a_replica)
LIVE(a_master_is_followed_by_its_name_through_a_failover)
LIVE(a_cluster_of_redis_7_moves_with_all_shards)
LIVE(a_cluster_of_valkey_9_moves_with_all_shards)

OF_FILES(the_append_only_folders_of_newer_servers_are_replayed, need_servers())
OF_FILES(values_at_every_border_of_size_travel_between_all_servers, need_servers())
OF_FILES(damaged_keys_of_a_cluster_and_of_a_followed_restore_are_noticed, )
OF_FILES(arrays_are_named_and_passed_over, need_servers())

OF_TROUBLE(a_key_that_is_left_out_midway_stays_out_across_restarts_and_flushes, need_servers())
OF_TROUBLE(each_stop_names_a_way_on_that_works, need_servers())

Test(moving, drawn_commands_on_functions_are_answered_as_by_newer_servers)
{
    need_servers();
    run_script("test/cluster/newer.py", "functions_are_the_same", 1);
}

Test(moving, memory_usage_unblock_and_monitor_are_as_in_newer_servers)
{
    need_servers();
    run_script("test/cluster/newer.py", "inspection_is_the_same", 1);
}

Test(moving, drawn_commands_are_measured_unblocked_and_monitored_as_in_newer_servers)
{
    need_servers();
    run_script("test/cluster/newer.py", "drawn_inspection_is_the_same", 1);
}

Test(moving, drawn_rules_allow_and_refuse_what_they_do_in_newer_servers)
{
    need_servers();
    run_script("test/cluster/newer.py", "rights_are_the_same", 1);
}

Test(moving, each_command_of_newer_servers_is_known_or_listed_in_the_manual)
{
    need_servers();
    run_script("test/cluster/newer.py", "commands_are_known_or_listed", 1);
}

#endif
#endif
