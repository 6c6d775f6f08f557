/* Tests of mailraftd in place of redis-server. Their Python scripts have a function for each test.
 * A marked one has a network and processes of its own, so it may use port 6379 and leave nodes in the background. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(redis_server, .timeout = 300);

#define SCRIPTED(...)  ISOLATED_TEST(redis_server, "test/cluster/lone.py", __VA_ARGS__)
#define TAKEOVER(...)  ISOLATED_TEST(redis_server, "test/cluster/takeover.py", __VA_ARGS__)
#define DUMPS(...)     ISOLATED_TEST(redis_server, "test/cluster/dumps.py", __VA_ARGS__)
#define THROWAWAY(...) ISOLATED_TEST(redis_server, "test/cluster/throwaway.py", __VA_ARGS__)

SCRIPTED(a_node_starts_with_one_word_and_keeps_its_data_with_other_flags, NEEDS("namespaces"))
SCRIPTED(a_node_in_the_background_is_ready_when_the_command_returns, NEEDS("namespaces"))
TAKEOVER(a_dump_is_taken_over_whole_or_not_at_all, NEEDS("namespaces"))
TAKEOVER(servers_that_share_a_folder_get_their_own_keys, IS_SLOW)
TAKEOVER(a_takeover_answers_loading_and_can_be_stopped, NEEDS("namespaces"))
DUMPS(a_backup_job_gets_current_data, IS_SLOW)
DUMPS(a_stop_writes_the_dump_after_the_last_acknowledged_write, IS_SLOW)
THROWAWAY(an_ephemeral_node_starts_empty_and_leaves_nothing, IS_SLOW)
THROWAWAY(an_ephemeral_node_removes_only_the_files_of_killed_ones)

/* The others run once, without a sanitizer. */
#if !defined(CHECK_PLAIN_RUNNER) && !defined(CHECK_LEAKS)

static void need_newer_servers(void)
{
    char redis[256], valkey[256];
    snprintf(redis, sizeof redis, "%s/redis/installed", getenv("CLIENTS"));
    snprintf(valkey, sizeof valkey, "%s/valkey/installed", getenv("CLIENTS"));
    if (access(redis, F_OK) != 0 || access(valkey, F_OK) != 0)
        cr_skip_test("skipped: this needs Redis and Valkey from conda-forge");
}

#define WITH_NEWER_SERVERS(Script, Name)                                                                               \
    Test(redis_server, Name, NEEDS("Redis 8 and Valkey"))                                                              \
    {                                                                                                                  \
        need_newer_servers();                                                                                          \
        isolated_run(Script, #Name);                                                                                   \
    }

SCRIPTED(a_flush_is_taken_back_after_the_log_has_dropped_it, IS_SLOW)
SCRIPTED(memory_goes_back_to_the_system_after_a_flush, IS_SLOW)
SCRIPTED(memory_goes_back_to_the_system_after_a_burst_of_requests)
SCRIPTED(a_process_that_ends_spends_no_time_on_freeing_its_keys)
TAKEOVER(small_sorted_sets_that_take_half_of_the_limit_in_redis_are_taken_over, IS_SLOW)
SCRIPTED(files_and_flags_mean_the_same_in_each_spelling)
SCRIPTED(a_config_may_come_from_a_pipe)
SCRIPTED(includes_are_read_in_their_order_with_a_small_stack)
SCRIPTED(a_value_that_has_another_effect_gets_a_warning)
SCRIPTED(unusual_limits_mean_what_they_do_in_redis)
SCRIPTED(a_command_with_the_empty_name_is_unknown_everywhere)
SCRIPTED(shutdown_stops_a_lone_node_for_those_who_may, NEEDS("namespaces"))
SCRIPTED(a_variable_opens_the_node_or_lets_it_say_why_not, NEEDS("namespaces"))
SCRIPTED(what_cannot_be_honoured_is_refused_by_name)
SCRIPTED(a_missing_or_broken_json_config_starts_no_lone_node)
SCRIPTED(other_machines_need_a_password_or_the_users_word, NEEDS("namespaces"))
SCRIPTED(each_port_and_socket_takes_only_its_own_clients, NEEDS("namespaces"))
SCRIPTED(a_lone_node_grows_with_the_config_that_it_prints, NEEDS("namespaces"))
WITH_NEWER_SERVERS("test/cluster/lone.py", the_stock_files_and_the_defaults_of_three_servers_start_it)
WITH_NEWER_SERVERS("test/cluster/lone.py", a_file_that_redis_has_rewritten_starts_it_unless_it_has_users)
TAKEOVER(append_only_data_is_taken_over_if_the_node_is_told_so, NEEDS("namespaces"))
WITH_NEWER_SERVERS("test/cluster/takeover.py", the_append_only_data_of_newer_servers_is_taken_over)
TAKEOVER(each_option_in_an_advice_is_one_of_mailraftd_and_helps, NEEDS("namespaces"))
TAKEOVER(a_printed_config_takes_over_the_same_data, NEEDS("namespaces"))
TAKEOVER(new_servers_that_start_together_get_a_folder_each, NEEDS("namespaces"))
TAKEOVER(a_folder_without_an_owner_belongs_to_the_next_node, NEEDS("namespaces"))
TAKEOVER(data_that_changes_while_it_is_read_is_refused, NEEDS("namespaces"))
TAKEOVER(a_restart_says_pong_only_when_it_serves, IS_SLOW)
TAKEOVER(the_manuals_way_back_gives_redis_the_latest_data, NEEDS("namespaces"))
WITH_NEWER_SERVERS("test/cluster/takeover.py", the_way_back_works_with_newer_servers)
TAKEOVER(a_redis_that_still_runs_keeps_its_files)
TAKEOVER(a_new_dbfilename_does_not_hide_append_only_data)
DUMPS(a_stop_writes_no_dump_that_is_current_or_unwanted, IS_SLOW)
DUMPS(a_stop_ends_although_its_dump_fails_or_is_interrupted, IS_SLOW)
DUMPS(a_replaced_dump_stops_the_start_and_an_unchanged_one_does_not)
DUMPS(save_says_whether_a_missing_dump_is_made)
DUMPS(the_former_dump_stays_whole_for_a_bind_mount)
DUMPS(a_new_dump_has_the_readers_of_the_last_one_even_if_that_was_moved_away)
DUMPS(large_keys_of_each_type_are_whole_in_the_dump, IS_SLOW)
DUMPS(a_library_may_follow_a_hash_whose_fields_expire)
DUMPS(a_dump_is_renewed_after_an_hour)
DUMPS(no_dump_of_the_user_is_lost)
DUMPS(only_a_regular_file_in_dir_is_written, NEEDS("namespaces"))
DUMPS(a_kill_within_a_dump_leaves_the_one_before, IS_SLOW)
DUMPS(a_dump_leaves_the_disk_to_the_log, IS_SLOW)
DUMPS(a_full_node_writes_its_dump_even_of_one_long_queue, IS_SLOW)
DUMPS(files_that_nobody_renews_are_named, NEEDS("namespaces"))
THROWAWAY(an_ephemeral_node_in_the_background_leaves_no_log, NEEDS("namespaces"))
THROWAWAY(an_ephemeral_node_that_cannot_run_says_why)
THROWAWAY(settings_that_are_ignored_get_one_warning)
THROWAWAY(tools_get_the_answers_of_redis)

#endif
