/* Compares the reports of nodes with those of a real Redis. test/cluster/replies.py has a function for each test. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(replies, NEEDS("Redis 8"), .timeout = 300);

#define SCRIPTED(Name)                                                                                                 \
    TEST_DOES(replies, Name,                                                                                           \
              isolated_run_with("test/cluster/replies.py", #Name, "test -x \"$CLIENTS/redis/bin/redis-server\"",       \
                                "Redis 8.8 from conda-forge"))

SCRIPTED(every_field_of_redis_is_there_or_has_a_reason)
SCRIPTED(the_commands_of_scripts_and_transactions_are_counted_and_shown_as_in_redis)
SCRIPTED(info_counts_fields_functions_and_sizes)
SCRIPTED(a_worker_that_polls_in_vain_aborts_no_transaction_and_empties_no_cache)
SCRIPTED(consumers_are_made_and_become_active_as_in_redis)
SCRIPTED(newer_commands_give_the_replies_and_the_events_of_redis)
SCRIPTED(a_live_move_passes_the_newer_commands_on)
SCRIPTED(numbers_orders_and_encodings_are_those_of_redis)
SCRIPTED(a_library_may_say_server)
