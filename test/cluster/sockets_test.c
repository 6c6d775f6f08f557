/* Tests of clients with TLS, subscribers and distant clients. test/cluster/sockets.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(sockets, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(sockets, "test/cluster/sockets.py", __VA_ARGS__)

SCRIPTED(a_client_needs_only_the_root_whichever_file_has_the_intermediate, IS_SLOW)
SCRIPTED(of_two_intermediates_the_one_is_sent_that_lasts)
SCRIPTED(a_ca_file_without_its_root_is_named_and_trusts_nobody)
SCRIPTED(a_fresh_certificate_of_six_days_needs_no_renewal, IS_SLOW)
SCRIPTED(the_first_command_over_tls_waits_for_no_delayed_acknowledgement, NEEDS("namespaces"))
SCRIPTED(beyond_max_clients_a_port_with_tls_sends_no_text_and_status_counts_the_refusals)
SCRIPTED(the_name_of_our_tool_protects_no_stranger_from_the_timeout)
