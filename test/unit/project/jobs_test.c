/* Tests of the build and CI's jobs. test/jobs/jobs_test.py has a function for each. Must run in the top folder. */
#include "check.h"

#include <stdlib.h>

#define SCRIPTED(...) SCRIPTED_WITH(__VA_ARGS__, .disabled = false)
#define SCRIPTED_WITH(Name, ...)                                                                                       \
    Test(jobs, Name, __VA_ARGS__)                                                                                      \
    {                                                                                                                  \
        cr_assert_eq(system("/usr/bin/python3 -B test/jobs/jobs_test.py " #Name), 0);                                  \
    }

SCRIPTED(a_job_that_hangs_fails_by_name, IS_SLOW)
SCRIPTED(a_job_leaves_no_daemon_behind_however_it_ends, IS_SLOW)
SCRIPTED(a_job_ends_with_a_runner_that_is_killed)
SCRIPTED(a_job_whose_need_has_failed_counts_as_failed, IS_SLOW)
SCRIPTED(a_filter_that_matches_no_test_fails, IS_SLOW)
SCRIPTED(the_last_lines_say_why_a_test_has_failed, IS_SLOW)
SCRIPTED(jobs_with_one_lock_take_turns, IS_SLOW)
SCRIPTED(an_exclusive_job_runs_alone, IS_SLOW)
SCRIPTED(the_budget_goes_to_the_first_jobs_and_the_others_are_named, IS_SLOW)
SCRIPTED(files_are_as_old_as_their_newest_change)
SCRIPTED(a_suite_owns_its_file_its_scripts_and_its_module, IS_SLOW)
SCRIPTED(ci_lints_what_has_changed_and_always_checks_types)
SCRIPTED(the_report_ends_with_the_ten_dearest_tests, IS_SLOW)
SCRIPTED(a_changed_source_header_test_page_or_flag_makes_a_record_invalid, IS_SLOW)
SCRIPTED(a_second_call_runs_all_parts_but_those_that_have_passed, IS_SLOW)
SCRIPTED(a_pass_is_no_record_if_an_input_has_changed_meanwhile_or_a_repetition_fails, IS_SLOW)
SCRIPTED(the_parts_of_a_release_have_all_suites_and_the_files_that_they_read, NEEDS("a clone"))
SCRIPTED(werror_compiles_only_what_it_has_not_seen, IS_SLOW)
SCRIPTED(a_build_prints_one_line_for_a_file_and_whole_warnings, IS_SLOW)
SCRIPTED(no_package_can_ask_a_question_under_sudo, IS_SLOW)
