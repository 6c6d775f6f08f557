/* The program mailraft with real nodes: finding the cluster, status, why, doctor, and changes of the members. */
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cluster/lib/bad_machine.h"
#include "cluster/lib/proxy.h"
#include "cluster/lib/serving.h"
#include "cluster/lib/tool_run.h"

#define PASSWORD "q7Xr@w:2/Lp9"
#define GUARDED  STEADY ",\"requirepass\":\"" PASSWORD "\",\"listen\":{\"unix\":\"socket{id}\"}"
#define WAIT     "--wait 300"

/* ---- Arguments, and finding the cluster ---- */

Test(tool, refuses_wrong_arguments_at_once_and_shows_no_password)
{
    static const char *const WRONG[][2] = {
        {"", "missing command"},
        {"stats", "unknown command \"stats\""},
        {"status 1", "status takes no arguments"},
        {"status --pass=hidden", "unknown option --pass;"},
        {"status --config", "--config needs a value"},
        {"status --config none.json", "none.json"},
        {"status --url http://u:hidden@localhost", "a URL must begin with"},
        {"status --url redis://u:hidden@localhost:0", "the URL needs a host"},
        {"status --url unix://", "needs the path of a socket"},
        {"redis://u:hidden@localhost", "unknown command"},
        {"add 4 0", "a node id must be a whole number"},
        {"replace 1", "replace takes OLD NEW"},
        {"remove 1 --learner", "unknown option --learner"},
        {"doctor --skip ports,colour --skip memory", "--skip needs a comma-separated list of check names"},
    };
    struct cluster *cluster = serving_new(1, NULL);
    for (size_t i = 0; i < sizeof WRONG / sizeof *WRONG; i++)
        cr_assert_null(strstr(tool_expect(cluster, 2, WRONG[i][1], "mailraft %s", WRONG[i][0]), "hidden"));
    tool_expect(cluster, 4, "Connection refused\",\"exit_status\":4}", "mailraft --json remove 1 --config node1.json");
    tool_expect(cluster, 1, "Couldn't write to standard output", "mailraft --help >/dev/full");
    cluster_free(cluster);
}

/* With --help at its start, a command line is parsed but not run. */
Test(tool, the_help_of_each_command_ends_with_examples_whose_options_exist)
{
    struct cluster *cluster = serving_new(1, "");
    tool_expect(cluster, 0, "checked lock",
                "for name in $(mailraft --help | sed -n 's/^  \\([a-z][a-z]*\\) .*/\\1/p'); do "
                "mailraft $name --help | sed '1,/^Examples:$/d; s/^ *\\(sudo \\)\\?mailraft //; s/ |.*//' >examples; "
                "[ -s examples ] && ! grep -vw \"^$name\" examples || exit 1; "
                "while read -r line; do mailraft --help $line >/dev/null || exit 1; done <examples; "
                "echo checked $name; done");
    cluster_free(cluster);
}

Test(tool, finds_address_password_and_tls_in_a_config_or_in_its_options)
{
    struct cluster *cluster = serving_new(1, GUARDED "," WITH_TLS(",\"client_certificates\":true"));
    int port = cluster_node(cluster, 1)->client_port;
    const char *tls = "--tls-ca ca.crt --tls-cert client.crt --tls-key client.key";
    cluster_make_certificates(cluster, NULL);
    cluster_start_node(cluster, 1, NULL);
    tool_expect(cluster, 0, "test: All is well",
                "sed 's/^{\"id\":1,/{/' node1.json >mailraft.json; mailraft status --tls-cert client.crt --tls-key "
                "client.key " WAIT);
    tool_await(cluster, 4, "Try another with --tls-cert and --tls-key", "mailraft why");
    tool_await(cluster, 0, "was elected", "mailraft why --url rediss://:q7Xr%%40w:2%%2FLp9@localhost:%d %s", port, tls);
    tool_await(cluster, 0, "was elected",
               "echo " PASSWORD " | mailraft why --password-file - --url unix://$PWD/socket1");
    tool_await(cluster, 0, "was elected", "REDISCLI_AUTH=" PASSWORD " MAILRAFT_URL=unix://socket1 mailraft why");
    tool_expect(cluster, 1, "WRONGPASS", "echo guess | mailraft status --password-file /dev/stdin %s " WAIT, tls);
    tool_expect(cluster, 1, "needs a password", "mailraft status --url rediss://localhost:%d %s", port, tls);
    tool_expect(cluster, 1, "needs a password",
                "sed 's/\"requirepass\":\"[^\"]*\",//' node1.json >open.json; "
                "MAILRAFT_PASSWORD=" PASSWORD " mailraft status --config open.json %s",
                tls);
    tool_expect(cluster, 4, "certificate", "mailraft status --url rediss://localhost:%d", port);

    tool_expect(cluster, 0, "OK",
                "REDISCLI_AUTH=" PASSWORD " redis-cli -s socket1 ACL SETUSER ops on '>k3' +raft +info");
    tool_expect(cluster, 0, "All is well", "REDISCLI_AUTH=k3 mailraft status --user ops %s " WAIT, tls);
    tool_expect(cluster, 2, "no password was given for the user", "mailraft status --user ops");
    cluster_free(cluster);
}

Test(tool, completes_commands_and_their_options)
{
    static const char *const CASES[][2] = {
        {"mailraft do", "<doctor>"},
        {"mailraft add 4 --le", "<--learner>"},
        {"mailraft --json remove --le", "<>"},
        {"mailraft status --wait --j", "no files\n<>"},
    };
    struct cluster *cluster = cluster_new(1, NULL);
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++)
        tool_expect(cluster, 0, CASES[i][1],
                    ". \"$OLDPWD/conf/completion.bash\"; compopt() { echo no files; }; COMP_WORDS=(%s); "
                    "COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _mailraft mailraft ${COMP_WORDS[-1]} ${COMP_WORDS[-2]}; "
                    "echo \"<${COMPREPLY[*]}>\"",
                    CASES[i][0]);
    cluster_free(cluster);
}

/* ---- status, why and doctor ---- */

Test(tool, status_and_why_follow_the_cluster_until_it_is_down, IS_SLOW)
{
    struct cluster *cluster = serving_start(3, TOLERANT);
    serving_make_leader(cluster, 1);
    tool_expect(cluster, 0, "\n1     leader     ok ", "mailraft status --config node1.json " WAIT);
    tool_await(cluster, 0, "iB  " MAILRAFT_VERSION, "mailraft status --config node1.json"); /* the free disk */
    tool_await(cluster, 4, "No leader of that term is on record.\"],\"silent\":[]",
               "mailraft why 999999 --json --config node1.json");
    cluster_kill(cluster, 1);
    cluster_settle(cluster);
    tool_await(cluster, 3, "test: Node 1 is not responding.\n", "mailraft status --config node1.json");
    tool_await(cluster, 4, "Node 1 was replaced by node", "mailraft why --config node1.json");
    tool_await(cluster, 4, "Node 1 was not checked, because it is not responding",
               "mailraft doctor --config node1.json --skip health,machines,timeouts,memory");
    cluster_kill(cluster, 2);
    tool_await(
        cluster, 3,
        "\"leader\":null,\"term\":null,\"health\":\"bad\",\"headline\":\"Node 3 cannot reach a leader, so it serves",
        "mailraft status --json --config node1.json");
    tool_expect(cluster, 4, "nothing was changed", "mailraft remove 1 --timeout 1 --config node1.json");
    cluster_free(cluster);
}

Test(tool, works_in_an_outage_of_a_node_that_disconnects_its_clients, IS_SLOW)
{
    struct cluster *cluster =
        serving_start(2, TOLERANT ",\"disconnect_without_leader\":true,\"client_timeout_ms\":2000");
    tool_expect(cluster, 0, "All is well", "mailraft status --config node1.json " WAIT);
    cluster_kill(cluster, 2);
    tool_await(cluster, 1, "closed the connection", "redis-cli -p %d PING", cluster_node(cluster, 1)->client_port);
    tool_await(cluster, 3, "cannot reach a leader", "mailraft status --config node1.json");
    tool_expect(cluster, 3, "old.snap", "mailraft backup --allow-stale old.snap --config node1.json");
    cluster_free(cluster);
}

Test(tool, does_not_take_its_own_node_for_a_dead_one_on_the_same_host)
{
    int holder;
    char settings[200];
    struct cluster *cluster = serving_new(2, STEADY);
    snprintf(settings, sizeof settings, STEADY ",\"listen\":{\"operator\":\"127.0.0.1:%d\"}", port_hold(&holder));
    cluster_write_config_of(cluster, 1, settings);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "Listening for clients");
    tool_expect(cluster, 4, "Connection refused", "mailraft status --config node1.json --node 127.0.0.1:%d",
                cluster_node(cluster, 2)->client_port);
    cluster_free(cluster);
    close(holder);
}

Test(tool, why_looks_beyond_a_node_that_is_cut_off)
{
    struct cluster *cluster = serving_new(3, NULL);
    struct proxy *proxy = proxy_start(cluster, STEADY);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    proxy_order(proxy, "cut 1 all");
    tool_await(cluster, 4, "No answer from node 1.", "mailraft why --config node1.json");
    proxy_stop(proxy);
    cluster_free(cluster);
}

Test(tool, a_stranger_gets_no_survey_but_still_a_status)
{
    struct cluster *cluster = serving_new(2, STEADY ",\"client_timeout_ms\":300");
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "Listening for clients");
    tool_await(cluster, 3, "this node does not know its users yet", "mailraft status --config node1.json");
    tool_await(cluster, 3, "the cluster has not held its first election", "mailraft status --config node1.json");
    cluster_free(cluster);
}

Test(tool, doctor_finds_what_the_nodes_configs_and_network_hold)
{
    struct cluster *cluster = serving_new(2, NULL);
    struct proxy *proxy = proxy_start(cluster, STEADY ",\"history_ms\":60000,\"max_memory_bytes\":\"64mb\"");
    cluster_start_node(cluster, 1, NULL);
    cluster_start_node(cluster, 2, NULL);
    cluster_settle(cluster);
    tool_await(cluster, 0, "No problem was found.",
               "mailraft doctor --config node1.json --skip voters,machines --skip timeouts");
    const char *report = tool_expect(cluster, 3, "two voters", "mailraft doctor --config node1.json");
    cr_assert_not_null(strstr(report, "Nodes 1, 2: 2 voters run on the same machine (that of node 1)."), "%s", report);

    proxy_order(proxy, "delay 1 2 100");
    tool_await(cluster, 0, "long enough",
               "mailraft doctor --config node1.json | grep -E '(Measured: round trip|a network round trip takes) "
               "[2-9][0-9][0-9]\\.' && echo long enough");
    proxy_stop(proxy);
    cluster_free(cluster);
}

/* ---- Changes ---- */

/* Starts three of four nodes. Node 1 leads. */
static struct cluster *found(const char *settings)
{
    struct cluster *cluster = serving_new(4, settings);
    cluster_write_config_of(cluster, 4, settings);
    cluster->listed = 3;
    for (int id = 1; id <= 3; id++) {
        cluster_write_config_of(cluster, id, settings);
        cluster_start_node(cluster, id, NULL);
    }
    cluster_settle(cluster);
    serving_make_leader(cluster, 1);
    return cluster;
}

Test(tool, waits_for_a_new_node_and_goes_on_when_its_own_node_dies, IS_SLOW)
{
    struct cluster *cluster = found(TOLERANT);
    struct process tool = {0};
    tool_start(cluster, &tool, "mailraft replace 1 4 --url redis://127.0.0.1:%d",
               cluster_node(cluster, 1)->client_port);
    process_expect(&tool, "Waiting: node 4 is not connected to leader");
    cluster_kill(cluster, 1);
    cluster_start_node(cluster, 4, NULL);
    process_expect(&tool, "Node 4 is now a voter.");
    process_expect(&tool, "Node 1 has been removed.");
    cr_assert_eq(process_await_end(&tool), 0);
    process_fini(&tool);
    tool_expect(cluster, 0, "All is well", "mailraft status --config node2.json " WAIT);
    tool_expect(cluster, 3, "Node 1, the local node according to node1.json, is not a member of the cluster",
                "mailraft status --config node1.json");
    tool_expect(cluster, 0, "Node 4 is now a voter", "mailraft add 4 --config node4.json");
    tool_expect(cluster, 1, "node 1 is not a member", "mailraft remove 1 --config node4.json");
    tool_expect(cluster, 0, "Node 4 is now the leader.", "mailraft transfer 4 --config node2.json");
    cr_assert_null(
        strstr(tool_expect(cluster, 0, " is now the leader.", "mailraft transfer --config node2.json"), "Node 4"));
    cluster_free(cluster);
}

/* Node 4 cannot save what it gets, so the change stays under way until the test lets it. It is a learner first, because
 * a node that cannot save the term does not answer at all. */
Test(tool, learns_the_outcome_of_a_change_whose_answer_was_lost, IS_SLOW)
{
    struct cluster *cluster = found(TOLERANT);
    struct bad_machine bad;
    bad_machine_init(&bad, cluster, "armed", "stall");
    cluster_start_node(cluster, 4, bad.environment);
    cluster_expect(cluster, 4, "This node is not a member yet");
    tool_expect(cluster, 0, "Node 4 is now a learner", "mailraft add 4 --learner --config node2.json");
    tool_expect(cluster, 0, "All is well", "mailraft status --config node2.json " WAIT);
    bad_machine_arm(&bad);
    assert_answer_of(cluster, 1, "OK", "SET a 1");
    tool_await(cluster, 3, "Node 4 is catching up", "mailraft status --config node2.json");
    tool_await(cluster, 4, "The change may still be running", "mailraft replace 3 4 --config node2.json --timeout 1");

    struct process tool = {0};
    tool_start(cluster, &tool, "mailraft replace 3 4 --config node2.json --json");
    process_expect(&tool, "Node 4 is catching up");
    process_signal(&tool, SIGSTOP);
    cluster_kill(cluster, 2);
    cluster_start_node(cluster, 2, NULL);
    bad_machine_disarm(&bad);
    cluster_expect(cluster, 3, "This node was removed from the cluster");
    process_signal(&tool, SIGCONT);
    cr_assert_not_null(strstr(process_expect(&tool, "\"exit_status\":0"), "{\"id\":4,\"role\":\""));
    cr_assert_eq(process_await_end(&tool), 0);
    process_fini(&tool);
    tool_expect(cluster, 0, "All is well", "mailraft status --config node4.json " WAIT);
    tool_expect(cluster, 3, "is not a member", "mailraft status --config node3.json");
    cluster_free(cluster);
}
