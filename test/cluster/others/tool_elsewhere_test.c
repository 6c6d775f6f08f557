/* The program mailraft with the files and the port that it finds by default. */
#include <string.h>
#include <unistd.h>

#include "cluster/lib/serving.h"
#include "cluster/lib/tool_run.h"

TestSuite(tool_elsewhere, NEEDS("root"));

Test(tool_elsewhere, finds_the_config_and_the_id_of_the_package)
{
    struct cluster *cluster = serving_start(2, TOLERANT);
    tool_expect(cluster, 0, "\"asked\":2,",
                "unshare -rm sh -ec 'mount -t tmpfs none /etc; mkdir /etc/mailraft /etc/default; "
                "cp node1.json /etc/mailraft/mailraft.json; "
                "printf \"# --id 7\\nOPTIONS=\\\"--id 2 --rejoin-empty\\\"\\r\\n\" >/etc/default/mailraft; "
                "mailraft status --json --wait 60'");
    cluster_free(cluster);
}

Test(tool_elsewhere, takes_the_config_of_another_user_only_if_it_is_named)
{
    if (geteuid() != 0)
        cr_skip_test("skipped: this needs root");
    struct cluster *cluster = serving_start(1, TOLERANT);
    tool_expect(cluster, 2, "another user owns it",
                "cp node1.json mailraft.json; chown 4711 mailraft.json; mailraft status");
    tool_expect(cluster, 0, "is the leader", "mailraft status --config mailraft.json --wait 60");
    tool_expect(cluster, 0, "is the leader", "SUDO_UID=4711 mailraft status --wait 60");
    cluster_free(cluster);
}

Test(tool_elsewhere, names_sudo_if_the_config_of_the_package_is_hidden)
{
    struct cluster *cluster = cluster_new(1, NULL);
    tool_expect(cluster, 4, "(use sudo)",
                "unshare -rmn sh -ec 'mount -t tmpfs none /etc; ip link set lo up; mkdir -m 0 /etc/mailraft; "
                "setpriv --bounding-set -all --inh-caps -all mailraft status'");
    cluster_free(cluster);
}

Test(tool_elsewhere, finds_a_lone_node_and_sees_who_can_get_in)
{
    struct cluster *cluster = cluster_new(1, NULL);
    const char *report = tool_expect(
        cluster, 3, "Anyone who can reach the client port can connect",
        "unshare -rmn sh -ec 'mount -t tmpfs none /etc; ip link set lo up; "
        "setpriv --pdeathsig KILL mailraftd --bind 0.0.0.0 --protected-mode no >log & mailraft status --wait 60; "
        "mailraft doctor || :; redis-cli ACL SETUSER default \\>k3; REDISCLI_AUTH=k3 mailraft doctor'");
    cr_assert_not_null(report = strstr(report, "\nOK\n"));
    cr_assert_null(strstr(report, "nyone who can reach"), "%s", report);
    cr_assert_not_null(strstr(report, "The client port accepts unencrypted connections"), "%s", report);
    cluster_free(cluster);
}

Test(tool_elsewhere, takes_the_password_of_a_lone_node_only_to_the_default_address)
{
    struct cluster *cluster = cluster_new(1, NULL);
    tool_expect(cluster, 0, "statuses: 0 0 1 1 1 2 2\n",
                "unshare -rmn sh -c 'mount -t tmpfs none /etc && ip link set lo up || exit; "
                "try() { \"$@\"; all=\"$all $?\"; }; echo k3 >password; export MAILRAFT_PASSWORD=k3; "
                "setpriv --pdeathsig KILL mailraftd >log & try mailraft status --wait 60; "
                "try env MAILRAFT_PASSWORD= MAILRAFT_PASSWORD_FILE=password mailraft transfer 1; "
                "try mailraft why --url redis://127.0.0.1; try env MAILRAFT_URL=redis://127.0.0.1 mailraft why; "
                "try mailraft why --node 127.0.0.1:6379; try env MAILRAFT_PASSWORD_FILE=password mailraft why; "
                "try env MAILRAFT_PASSWORD= MAILRAFT_PASSWORD_FILE=none mailraft why; echo statuses:$all'");
    cluster_free(cluster);
}

Test(tool_elsewhere, sees_the_small_disk_of_a_node_that_has_just_started)
{
    struct cluster *cluster = cluster_new(1, NULL);
    tool_expect(cluster, 3, "low on disk space",
                "unshare -rmn sh -ec 'mount -t tmpfs none /etc; ip link set lo up; "
                "mkdir small; mount -t tmpfs -o size=60m none small; "
                "setpriv --pdeathsig KILL mailraftd --dir small >log & "
                "timeout 60 sh -c \"until redis-cli SET color blue | grep OK; do sleep 0.05; done\"; mailraft status'");
    cluster_free(cluster);
}
