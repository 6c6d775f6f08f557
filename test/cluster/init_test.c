/* Tests of the files and the refusals of mailraft init. others/first_pages_test.c runs clusters from its folders. */
#include <signal.h>
#include <stdio.h>

#include "cluster/lib/cluster.h"

static struct cluster *cluster; /* has the folder in which the scripts run, and a free port */

/* `refuses STATUS TEXT ARGUMENT...` runs init, which must say the text, and leave all files as they were. */
static const char PRELUDE[] =
    "tool=$(realpath \"$MAILRAFT_TOOL\") daemon=$(realpath \"$MAILRAFTD\") port=$2\n"
    "mkdir -p $1/work; cd $1/work; unset REDISCLI_AUTH MAILRAFT_URL\n"
    "init() { \"$tool\" init \"$@\"; }\n"
    "files() { find . -name mailraft-data -prune -o -type f -exec sha1sum {} + -o -print | sort; }\n"
    "refuses() {\n"
    "    local before=$(files) status=0 said; said=$(set +x; init \"${@:3}\" 2>&1) || status=$?\n"
    "    [[ $status == $1 && $said == *\"$2\"* && $(files) == \"$before\" ]]\n"
    "}\n"
    "hosts() { openssl x509 -in $1/node.pem -noout -ext subjectAltName | sed -n '2s/ //gp'; }\n"
    "has() { tr -d ' \\n\"' <$1/mailraft.json | grep -F \"$2\"; }\n"
    "set -ex\n"
    "eval \"$3\"";

static void start_script(struct process *shell, const char *script)
{
    char port[8];
    snprintf(port, sizeof port, "%d", cluster->nodes[0].port);
    process_start(shell, "bash", (const char *[]){"/bin/bash", "-c", PRELUDE, "-", cluster->folder, port, script, NULL},
                  NULL);
}

static void run(const char *script)
{
    struct process shell = {0};
    start_script(&shell, script);
    cr_assert_eq(process_await_end(&shell), 0, "%s", shell.printed[1].text);
    process_fini(&shell);
}

static void run_alone(const char *script)
{
    cluster = cluster_new(1, NULL);
    run(script);
    cluster_free(cluster);
}

Test(init, only_the_owner_reads_the_secrets_and_no_node_gets_the_key_of_the_authority)
{
    run_alone("umask 0; init 192.0.2.1 2001:db8::2 '[2001:db8::3]:7000' --name orders >../said; cd mailraft-cluster\n"
              "[[ -z $(find . -perm /077 ! -name ca.crt) ]]\n"
              "[[ $(grep -rlF -e \"$(sed -n 2p ca.key)\" .) == ./ca.key ]]\n"
              "[[ $(ls client | xargs) == 'ca.crt password' ]]\n"
              "[[ $(cat {client,node?}/password node?/secret | sort -u | grep -cxE '[0-9a-f]{64}') == 2 ]]\n"
              "[[ $(grep -cFf <(cat node1/{password,secret}) ../../said) == 0 ]]\n"
              "for id in 1 2 3; do\n"
              "    \"$daemon\" --check node$id/mailraft.json | grep \"good id=$id cluster=orders members=3\"\n"
              "    openssl verify -x509_strict -purpose sslserver -CAfile client/ca.crt node$id/node.pem\n"
              "done\n"
              "has node1 'listen:{peer:0.0.0.0:7101,client:0.0.0.0:6379,operator:0.0.0.0:6380,admin:0.0.0.0:8101}'\n"
              "has node3 'listen:{peer:[::]:7722,client:[::]:7000,operator:[::]:7001,admin:[::]:8722}'");
}

Test(init, a_node_is_added_only_while_the_directories_have_the_same_password_and_secret)
{
    run_alone("init 192.0.2.1 192.0.2.2 192.0.2.3 --dir c\n"
              "for file in password secret; do\n"
              "    openssl rand -hex 32 | tee c/node1/$file >c/node2/$file\n"
              "    said=$(init --add 192.0.2.4 --dir c 2>&1) && exit 1\n"
              "    [[ $said == *\"node3/$file differs from the one in node1, node2.\"* && ! -e c/node4 ]]\n"
              "    printf '%s\\r\\n' \"$(cat c/node1/$file)\" >c/node3/$file\n"
              "done\n"
              "rm c/node2/secret; init --add 192.0.2.4 --dir c; cmp c/node{3,4}/password");
}

Test(init, nodes_on_one_host_get_ports_of_their_own)
{
    run_alone("init localhost 127.0.0.1:6380 localhost --dir c; init --add localhost --dir c/\n"
              "has c/node3 '{id:3,peer:localhost:7103,client:localhost:6381,admin:localhost:8103}'\n"
              "has c/node4 max_memory_bytes:256mb\n"
              "[[ $(sed -n '/\"listen\"/,/}/s/.*:\\([0-9]*\\)\".*/\\1/p' c/node?/*.json | sort -u | wc -l) == 16 ]]");
}

Test(init, sentinels_get_ports_of_their_own_and_further_nodes_get_one_too)
{
    run_alone("init --sentinel localhost localhost --dir c | grep -F 'HTTP 8102, Sentinel 26380)'\n"
              "init --add localhost:7000 --dir c\n"
              "has c/node1 admin:localhost:8101,sentinel:localhost:26379}; has c/node1 present_as:replicas\n"
              "has c/node3 admin:localhost:8722,sentinel:localhost:27000}\n"
              "for id in 1 2 3; do \"$daemon\" --check c/node$id/mailraft.json; done\n"
              "refuses 2 'sentinel is only for' --renew --sentinel --dir c\n"
              "refuses 2 'sentinel is only for' --add localhost --sentinel --dir c\n"
              "refuses 2 'choose a lower client port' --sentinel localhost:50000");
}

Test(init, wrong_arguments_are_refused_and_write_nothing)
{
    run_alone(
        "refuses 2 'no hosts given'\n"
        "for host in '' a/b 'a b' a:0 a:65536 a,DNS:b redis://a; do refuses 2 'not a valid host' \"$host\"; done\n"
        "refuses 2 'must not include a user name' root@a\n"
        "refuses 2 'is a wildcard, broadcast' 0.0.0.0\n"
        "refuses 2 'cannot reach each other' localhost 192.0.2.1\n"
        "refuses 2 'is already used by node 1' '[::1]:7000' '[0::1]:7000'\n"
        "refuses 2 'choose a lower client port' localhost:65000\n"
        "refuses 2 'config of node 1 would be invalid: cluster.name' localhost --name 'a b'\n"
        "refuses 2 'must contain {id}' localhost localhost --data-dir /data\n"
        "refuses 2 'only one of' --add --renew\n"
        "refuses 2 'only with --grow' localhost --password-file file\n"
        "refuses 2 --days localhost --days 0\n"
        "refuses 2 ca.key --renew\n"
        "refuses 1 \"Couldn't write to missing/c\" localhost --dir missing/c");
}

Test(init, nothing_is_overwritten_or_left_half_written)
{
    run_alone("mkdir empty; init localhost --dir empty; [[ $(ls -A empty | xargs) == 'ca.crt ca.key client node1' ]]\n"
              "refuses 2 'is not empty' localhost --dir empty\n"
              "refuses 2 'Not a directory' localhost --dir empty/ca.key\n"
              "touch empty/node2; refuses 2 node2 --add localhost --dir empty; rm empty/node2\n"
              "init() { prlimit --fsize=900 \"$tool\" init \"$@\"; }\n" /* which only node.pem exceeds */
              "refuses 1 'File too large' localhost\n"
              "refuses 1 'File too large' --add localhost --dir empty\n"
              "refuses 1 'File too large' --renew --dir empty");
}

Test(init, a_renewal_keeps_the_hosts_and_modes_and_all_other_files)
{
    run_alone(
        "init 192.0.2.1 192.0.2.2 --dir c --alias redis.example. --days 1; chmod 640 c/node1/node.pem\n"
        "before=$(files); init --renew --dir c --alias 192.0.2.9\n"
        "[[ $(comm -13 - <(files) <<<$before | cut -d/ -f3- | sort | xargs) == 'node1/node.pem node2/node.pem' ]]\n"
        "[[ $(hosts c/node2) == IPAddress:192.0.2.2,DNS:localhost,*:1,DNS:redis.example,IPAddress:192.0.2.9 ]]\n"
        "[[ $(stat -c %a c/node?/node.pem | xargs) == '640 600' ]]\n"
        "openssl x509 -in c/node1/node.pem -checkend $((3652 * 86400))\n"
        "\"$daemon\" --check c/node1/mailraft.json\n"
        "init localhost --dir other; cp other/ca.key c; refuses 2 'contains no certificate that matches' --renew --dir "
        "c");
}

Test(init, a_further_node_gets_the_settings_and_an_unused_id_and_cannot_found_a_cluster)
{
    run_alone("init 192.0.2.{1,2,3} --dir c; sed -i s/86400000/1000/ c/node2/mailraft.json\n"
              "refuses 2 'already has node 3' --add 192.0.2.3 --dir c\n"
              "rm -r c/node3; init --add 192.0.2.3 --dir c --json | grep -F '\"mailraft add 4 --config c/node1/'\n"
              "has c/node4 history_ms:1000,; has c/node4 birth:never\n"
              "for file in password secret ca.crt; do cmp c/node{1,4}/$file; done\n"
              "\"$daemon\" --check c/node4/mailraft.json | grep 'good id=4 cluster=mailraft members=3'");
}

Test(init, a_replacement_gets_the_place_of_its_predecessor_and_the_timeouts_of_the_cloud)
{
    run_alone("init 192.0.2.{1,2,3} --dir c --cloud --zones a,b,c --priorities 90,,0 | grep 'needs a new CA'\n"
              "refuses 2 'c/node7 does not exist' --replace 7 192.0.2.4 --dir c\n"
              "refuses 2 'one new host' --replace 1 192.0.2.{4,5} --dir c\n"
              "refuses 2 'only for a new cluster' --add 192.0.2.4 --cloud --dir c\n"
              "init --replace 1 192.0.2.4 --dir c | grep 'mailraft replace 1 4 --config c/node4/'\n"
              "has c/node4 192.0.2.4:8101,priority:90,zone:a}\n"
              "has c/node4 'election_timeout_ms:{min:600,max:1200},heartbeat_ms:100'\n"
              "init --add 192.0.2.5 --dir c 2>&1 | grep 'the new nodes have none'");
}

Test(init, a_new_address_goes_only_into_the_certificate_of_its_node)
{
    run_alone("init 192.0.2.{1,2} --dir c; sed -i s/192.0.2.2/192.0.2.7/g c/node2/mailraft.json; init --renew --dir c\n"
              "names() { openssl x509 -in c/$1/node.pem -noout -ext subjectAltName; }\n"
              "[[ $(names node2) == *192.0.2.2* && $(names node2) == *192.0.2.7* && $(names node1) != *192.0.2.7* ]]\n"
              "init --renew --dir c --alias 192.0.2.1 2>&1 | grep 'could impersonate that node'");
}

Test(init, the_advice_is_right_for_a_shell_whatever_the_folder_is_called)
{
    run_alone("scp() { [[ -f $1 && $1 == ./* && $6 == 'root@[2001:db8::1]:/etc/mailraft' ]]; }\n"
              "line=$(init 2001:db8::1 --dir \"-it's: \\$HOME\" | grep scp); eval \"$line\"");
}

Test(init, a_node_grows_only_with_its_own_folder_and_password)
{
    struct process node = {0};
    cluster = cluster_new(1, NULL);
    start_script(&node, "MAILRAFT_PASSWORD='open sesame' exec \"$daemon\" --port $port --maxmemory 5m "
                        "--unixsocket socket --unixsocketperm 770");
    process_expect(&node, EVENT_BORN);
    run("grow=(localhost localhost --node 127.0.0.1:$port --grow)\n"
        "mkdir ../copy; cp mailraft-data/{identity,lock} ../copy\n" /* the node still makes and renames other files */
        "refuses 1 'needs a password' \"${grow[@]}\" mailraft-data\n"
        "REDISCLI_AUTH=wrong refuses 1 WRONGPASS \"${grow[@]}\" mailraft-data\n"
        "export REDISCLI_AUTH='open sesame'\n"
        "refuses 2 \"node's data directory\" \"${grow[@]}\" .\n"
        "refuses 2 'does not use the data directory' \"${grow[@]}\" ../copy\n"
        "init \"${grow[@]}\" mailraft-data --dir c\n"
        "[[ $(sort -u c/*/password) == 'open sesame' ]]\n"
        "has c/node1 data_dir:$PWD/mailraft-data,; has c/node1 client:localhost:$port,\n"
        "has c/node2 max_memory_bytes:5000000\n"
        "has c/node1 max_memory_bytes:5000000; has c/node1 unix_mode:770,unix:$PWD/socket,\n"
        "\"$daemon\" --check c/node1/mailraft.json\n"
        "for id in 1 2; do has c/node$id birth:never; has c/node$id clients:false; done");
    process_signal(&node, SIGTERM);
    cr_assert_eq(process_await_end(&node), 0);
    process_fini(&node);
    cluster_free(cluster);
}

/* The call comes before the node's election, unless the machine is busy. */
Test(init, a_node_with_only_a_socket_grows_right_after_its_start)
{
    run_alone("\"$daemon\" --port 0 --unixsocket socket >../log & trap 'kill $!; wait $!' EXIT\n"
              "until [[ -S socket && -e mailraft-data/identity ]]; do kill -0 $!; sleep 0.01; done\n"
              "init localhost localhost --grow mailraft-data --url unix://$PWD/socket --dir c\n"
              "[[ $(grep -ho 'max_memory_bytes.*' c/*/mailraft.json | tr -dc '0-9\\n' | sort -u | wc -l) == 1 ]]\n"
              "has c/node1 client:localhost:6379,; has c/node1 unix:$PWD/socket,");
}

Test(init, a_node_with_tls_does_not_lose_it_unnoticed_when_it_grows)
{
    run_alone("init localhost --dir old; pem=old/node1/node.pem; grow=(localhost localhost --grow mailraft-data)\n"
              "\"$daemon\" --port 0 --tls-port $port --tls-{cert,key}-file=$pem --tls-ca-cert-file old/ca.crt "
              "--unixsocket socket >../log & trap 'kill $!; wait $!' EXIT\n"
              "until grep -qs 'Ready to accept' ../log; do kill -0 $!; sleep 0.01; done\n"
              "refuses 2 \"also listens on port $port\" \"${grow[@]}\" --url unix://$PWD/socket\n"
              "init \"${grow[@]}\" --node localhost:$port --tls-ca old/ca.crt --tls-{cert,key}=$pem --dir c >../said\n"
              "grep 'NO LONGER need a certificate' ../said; has c/node1 client:localhost:$port,; has c/node1 "
              "ca_file:ca.crt},");
}
