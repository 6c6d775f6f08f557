/* Tests real nodes whose clients give up their writes. test/cluster/abandoned.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(abandoned, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(abandoned, "test/cluster/abandoned.py", __VA_ARGS__)

SCRIPTED(a_resumed_node_finds_the_hang_ups_behind_unread_requests_and_in_its_backlog)
SCRIPTED(the_end_of_tls_is_a_hang_up_although_the_socket_stays_open, NEEDS("namespaces"))
SCRIPTED(a_busy_leader_has_answered_so_a_client_may_send_and_close, IS_TIMED)
SCRIPTED(a_short_failover_to_a_busy_leader_drops_nothing, IS_TIMED)
SCRIPTED(real_libraries_keep_their_newer_data_with_a_minimal_config, NEEDS("iptables and client libraries"))
SCRIPTED(real_libraries_keep_their_newer_data_with_the_config_of_init, NEEDS("iptables and client libraries"))
