/* Tests of backups with real processes, by mailraftd and by the tool, and of verifying and restoring them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "check.h"
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"
#include "raft/members/configuration.h"
#include "storage/snapshot.h"
#include "store/feature.h"

#define VALUES      30           /* so the file has several parts */
#define KEYS        (VALUES + 1) /* serving_start() makes one */
#define VALUE_BYTES 100000

TestSuite(backup, .timeout = 240);

static void fill(struct cluster *cluster, int id)
{
    static char value[VALUE_BYTES + 1];
    redisContext *client = serving_connect(cluster, id);
    for (int i = 0; i < VALUES; i++) {
        memset(value, 'a' + i, VALUE_BYTES);
        assert_answer(client, "OK", "SET key%d %s", i, value);
    }
    redisFree(client);
}

Test(backup, the_lines_of_the_manual_work_with_tls_and_a_password)
{
    struct cluster *cluster = serving_start_guarded(2);
    cr_assert_eq(serving_cli(cluster, "0", "INCR", "count"), 1);
    cluster_shell(cluster,
                  "echo \"$REDISCLI_AUTH\" >password; unset REDISCLI_AUTH; mkdir nightly\n"
                  "touch -d '20 days ago' nightly/old.snap\n"
                  "sed -n '/^## Making a backup/,/^## Checking/s/^    //p' $manual/backup-and-restore.md |\n"
                  "    sed 's/^15 3 . . . mailraft //; s, /backup, nightly,g;"
                  "s/raft1:6379/localhost:%d/; s/raft2:6379/127.0.0.1:%d/' >lines\n"
                  "test $(grep -c 'mailraft backup' lines) = 3; cp node1.json mailraft.json; . ./lines\n"
                  "for file in nightly/*.snap today.snap; do\n"
                  "    mailraftd --verify $file | grep ' keys=2 '; test $(stat -c %%a $file) = 600\n"
                  "done\n"
                  "test $(ls nightly | wc -l) = 2; test $(stat -c %%a nightly/mailraft.prom) = 644\n"
                  "read name time <nightly/mailraft.prom; test $name = mailraft_backup_timestamp_seconds\n"
                  "test $(($(date +%%s) - time)) -lt 240",
                  cluster->nodes[0].client_port, cluster->nodes[1].client_port);
    cluster_shell(cluster,
                  "mkdir none; try='mailraftd --backup none --node localhost:%d'; echo wrong >wrong\n"
                  "$try --tls-ca ca.crt; rm none/*; unset REDISCLI_AUTH\n"
                  "fails 1 'Use --password-file' $try --tls-ca ca.crt\n"
                  "fails 1 WRONGPASS $try --tls-ca ca.crt --password-file wrong\n"
                  "fails 1 'certificate of .* was refused' $try --tls-ca client.crt --password-file password\n"
                  "fails 1 TLS $try --password-file password\n"
                  "test -z \"$(ls none)\"",
                  cluster->nodes[0].client_port);
    cluster_free(cluster);
}

Test(backup, reads_a_file_of_passwords_as_the_node_does)
{
    struct cluster *cluster = serving_new(1, STEADY ",\"requirepass\":{\"file\":\"password\"}");
    cluster_shell(cluster, "echo right >password");
    cluster_start_node(cluster, 1, NULL);
    cluster_await_birth(cluster);
    cluster_shell(
        cluster,
        "mailraftd --backup b.snap node1.json; sed 's/\"password\"/\"copy\"/' node1.json >copy.json\n"
        "for text in 'right\\nnew\\n' 'new\\r\\nright' '\\xef\\xbb\\xbfright\\r\\n' 'right \\n'; do\n"
        "    printf \"$text\" >copy; mailraftd --backup b.snap copy.json\n"
        "    mailraftd --backup b.snap --node 127.0.0.1:%d --password-file copy\n"
        "done\n"
        "printf 'old\\nolder\\n' >copy; fails 1 WRONGPASS mailraftd --backup b.snap --password-file copy node1.json\n"
        ": >copy; fails 2 'must hold one line' mailraftd --backup b.snap --password-file copy node1.json",
        cluster->nodes[0].client_port);
    cluster_free(cluster);
}

Test(backup, shows_a_client_certificate_and_checks_the_name_of_the_node)
{
    struct cluster *cluster = serving_new(1, STEADY "," WITH_TLS(",\"client_certificates\":true"));
    cluster_make_certificates(cluster, "s/DNS:raft$id/IP:127.0.0.1/");
    cluster_start_node(cluster, 1, NULL);
    cluster_await_birth(cluster);
    cluster_shell(cluster,
                  "shown='--tls-cert client.crt --tls-key client.key'\n"
                  "mailraftd --backup a.snap $shown node1.json | grep 'a.snap: good backup'\n"
                  "fails 1 'hostname mismatch' mailraftd --backup b.snap $shown --node localhost:%d node1.json\n"
                  "fails 1 '127.0.0.1' mailraftd --backup b.snap --node 127.0.0.1:%d --tls-ca ca.crt\n"
                  "test \"$(echo *.snap*)\" = a.snap",
                  cluster->nodes[0].client_port, cluster->nodes[0].client_port);
    cluster_free(cluster);
}

/* Returns as soon as the node has opened its port for clients. */
static void restart(struct cluster *cluster, int id)
{
    cluster_start_node(cluster, id, NULL);
    cluster_shell(cluster, "until redis-cli -p %d ECHO up 2>/dev/null; do sleep 0.01; done",
                  cluster_node(cluster, id)->client_port);
}

Test(backup, holds_what_a_follower_has_missed_and_old_data_only_on_request)
{
    struct cluster *cluster = serving_start(3, STEADY ",\"client_timeout_ms\":30000");
    int leader = cluster_settle(cluster), follower = leader % 3 + 1;
    cluster_stop(cluster, follower);
    fill(cluster, leader);
    restart(cluster, follower);
    cluster_shell(cluster, "mailraftd --backup - node%d.json | mailraftd --verify - | grep ' keys=%d '", follower,
                  KEYS);
    for (int id = 1; id <= 3; id++)
        cluster_kill(cluster, id);
    cluster_write_configs(cluster, STEADY ",\"client_timeout_ms\":500");
    restart(cluster, follower);
    cluster_shell(cluster,
                  "mkdir kept; fails 1 --allow-stale mailraftd --backup kept node%d.json; test -z \"$(ls kept)\"\n"
                  "mailraftd --backup kept --allow-stale node%d.json | grep ': stale backup'\n"
                  "mailraftd --verify kept/* | grep ' keys=%d '; test ! -e kept/mailraft.prom",
                  follower, follower, KEYS);
    cluster_free(cluster);
}

/* The reader of the pipe holds the transfer up after its first byte. */
Test(backup, by_the_tool_passes_over_a_dead_node_and_takes_old_data_only_on_request)
{
    struct cluster *cluster = serving_start(3, STEADY ",\"client_timeout_ms\":30000");
    int leader = cluster_settle(cluster), dead = leader % 3 + 1, last = dead % 3 + 1;
    cluster_kill(cluster, dead);
    cluster_shell(cluster,
                  "cp node%d.json mailraft.json; mailraft backup - --json 2>said | mailraftd --verify -\n"
                  "grep '\"stale\":false.*\"exit_status\":0' said; mailraft backup /dev/stdout | mailraftd --verify -\n"
                  "fails 1 'make missing/b.snap' mailraft backup missing/b.snap; test $(grep -c Asking said) = 1",
                  dead);
    assert_answer_of(cluster, last, "OK", "SAVE"); /* otherwise it may know of no commit after its restart */
    cluster_kill(cluster, leader);
    cluster_kill(cluster, last);
    cluster_write_configs(cluster, STEADY ",\"client_timeout_ms\":500");
    restart(cluster, last);
    cluster_shell(cluster, "mkdir kept; if mailraft backup kept; then false; fi; test -z \"$(ls kept)\"\n"
                           "fails 3 'may lack recent writes' mailraft backup kept --allow-stale >out\n"
                           "grep ': stale backup' out; mailraftd --verify kept/*; test ! -e kept/mailraft.prom");
    cluster_free(cluster);
}

Test(backup, outlasts_a_newer_snapshot_and_a_closed_connection)
{
    struct cluster *cluster = serving_start(1, STEADY);
    fill(cluster, 1);
    cluster_shell(
        cluster,
        "cli='redis-cli -e -p %d'\n"
        "mailraftd --backup - node1.json | {\n"
        "    dd bs=1 count=1; { $cli FLUSHALL; $cli SAVE; $cli CLIENT KILL TYPE normal | grep -v '^0'; } >&2; cat\n"
        "} | mailraftd --verify - | grep ' keys=%d '",
        cluster->nodes[0].client_port, KEYS);
    cluster_free(cluster);
}

/* Four backups wait in the middle of their files, because their pipes are not read. */
Test(backup, that_is_one_too_many_is_refused_and_the_others_go_on)
{
    struct cluster *cluster = serving_start(1, STEADY);
    fill(cluster, 1);
    cluster_shell(cluster,
                  "for n in 1 2 3 4; do\n"
                  "    mkfifo go$n; mailraftd --backup - node1.json |\n"
                  "        { dd bs=1 count=1; touch began$n; read <go$n; cat; } | mailraftd --verify - >result$n &\n"
                  "    until test -e began$n; do sleep 0.01; done\n"
                  "done\n"
                  "status=0; fails 1 'try again later' mailraftd --backup b.snap node1.json || status=1\n"
                  "for n in 1 2 3 4; do echo >go$n; done; wait; test $status = 0\n"
                  "test $(cat result? | grep -c ' keys=%d ') = 4\n"
                  "for n in 1 2 3 4 5; do mailraftd --backup - node1.json | head -c 1 >/dev/null || true; done\n"
                  "mailraftd --backup b.snap node1.json",
                  KEYS);
    cluster_free(cluster);
}

Test(backup, that_fails_leaves_the_last_one_and_the_metric_alone)
{
    struct cluster *cluster = serving_start(1, STEADY);
    fill(cluster, 1);
    static const char TRY[] = "mailraftd --backup kept/b.snap --metrics-file kept/b.prom node1.json";
    cluster_shell(cluster, "mkdir kept; echo old >kept/b.snap; (ulimit -f 1500; fails 4 'File too large' %s)", TRY);
    cluster_pause(cluster, 1);
    cluster_shell(cluster,
                  "fails 1 'has not answered within 1 seconds' %s --timeout 1\n"
                  "%s & until ls kept/*.part 2>/dev/null; do sleep 0.01; done; kill $!; wait $! || test $? = 143\n"
                  "test $(ls kept) = b.snap; test $(cat kept/b.snap) = old",
                  TRY, TRY);
    cluster_resume(cluster, 1);
    cluster_shell(cluster, "%s; mailraftd --verify kept/b.snap; grep timestamp kept/b.prom", TRY);
    cluster_free(cluster);
}

Test(backup, is_restored_from_a_pipe_and_from_inside_the_data_folder)
{
    struct cluster *origin = serving_start(1, STEADY);
    fill(origin, 1);
    cluster_shell(origin, "mailraftd --backup b.snap node1.json");
    static const char *const WAYS[] = {
        "cat $b | mailraftd --restore - node1.json", "mailraftd --restore <(cat $b) node1.json",
        "mkdir data1; cp $b data1; touch data1/other\n"
        "fails 3 'contains other' mailraftd --restore data1/b.snap node1.json; rm data1/other\n"
        "mv data1/b.snap data1/lock; fails 3 rename mailraftd --restore data1/lock node1.json\n"
        "mv data1/lock data1/b.snap; mailraftd --restore data1/b.snap node1.json; cmp $b data1/b.snap"};
    for (size_t i = 0; i < sizeof WAYS / sizeof *WAYS; i++) {
        struct cluster *copy = serving_new(1, STEADY);
        cluster_shell(copy, "b=%s/b.snap; %s", origin->folder, WAYS[i]);
        copy->first_term = (uint64_t)1 << 20;
        cluster_start_node(copy, 1, NULL);
        cluster_settle(copy);
        assert_answer_of(copy, 1, "31", "DBSIZE");
        cluster_free(copy);
    }
    cluster_free(origin);
}

Test(backup, is_restored_by_the_tool_only_into_an_empty_folder_and_as_its_owner)
{
    struct cluster *origin = serving_start(1, STEADY), *copy = serving_new(2, STEADY);
    fill(origin, 1);
    cluster_shell(origin,
                  "mailraft backup %s/b.snap --config node1.json; redis-cli -p ${port[1]} --rdb %s/dump.rdb\n"
                  "fails 1 'in use by process' mailraft restore %s/b.snap --config node1.json",
                  copy->folder, copy->folder, copy->folder);
    cluster_shell(copy,
                  "cp node1.json mailraft.json; head -c 2000000 b.snap >cut.snap; gzip -1 <b.snap >b.gz\n"
                  "fails 1 cut.snap mailraft restore cut.snap; fails 1 mailraft-move mailraft restore dump.rdb\n"
                  "head -c -1 b.gz | fails 1 unpack mailraft restore -; fails 2 'No such file' mailraft restore none\n"
                  "mailraftd --verify b.gz; cat b.gz | mailraftd --verify -\n"
                  "test ! -e data1; mailraft restore b.gz | grep 'mailraft add 2'\n"
                  "fails 1 'Nothing was restored' mailraft restore b.snap\n"
                  "mkdir lone; if test $UID = 0; then chmod 755 .; chown nobody lone; fi\n"
                  "mailraft restore b.snap --dir lone; mailraftd --verify lone/mailraft-data | grep ' keys=%d '\n"
                  "test $(find lone -printf '%%U\\n' | sort -u | wc -l) = 1",
                  KEYS);
    copy->first_term = (uint64_t)1 << 20;
    cluster_start_node(copy, 1, NULL);
    cluster_settle(copy);
    assert_answer_of(copy, 1, "31", "DBSIZE");
    cluster_free(copy);
    cluster_free(origin);
}

/* Copies b.snap to newer.snap, with right checksums, but with a feature level that this version does not know. */
static void write_newer_backup(const struct cluster *cluster)
{
    char path[CLUSTER_PATH_MAX];
    static struct snapshot_reader reader;
    static struct configuration configuration;
    struct snapshot_writer writer;
    struct snapshot head;
    struct mailraft_error err;
    struct mailraft_buffer bytes = {.bytes = NULL};
    cluster_path(cluster, "b.snap", path);
    cr_assert(snapshot_reader_open(&reader, NULL, path, "", &head, &err));
    cr_assert(configuration_decode(head.config, &configuration, &err));
    configuration.feature_level = FEATURE_HIGHEST + 1;
    configuration_encode(&configuration, &bytes);
    entry_drop(head.config);
    head.config = entry_new(ENTRY_CONFIG, head.term, head.index, head.time_us, bytes.bytes, bytes.size);
    cluster_path(cluster, "newer.snap", path);
    cr_assert(snapshot_writer_open(&writer, path, &head, &err));
    for (bool last = false; !last;) {
        const uint8_t *portion;
        size_t size;
        cr_assert(snapshot_reader_next(&reader, &portion, &size, &last, &err));
        buffer_clear(&bytes);
        mailraft_buffer_put(&bytes, portion, size);
        cr_assert(snapshot_writer_add(&writer, &bytes, last, &err));
    }
    snapshot_writer_close(&writer);
    snapshot_reader_close(&reader);
    snapshot_fini(&head);
    buffer_fini(&bytes);
}

Test(backup, verify_and_restore_refuse_the_same_files)
{
    struct cluster *cluster = serving_start(1, STEADY);
    cluster_shell(cluster, "mailraftd --backup b.snap node1.json");
    cluster_stop(cluster, 1);
    write_newer_backup(cluster);
    cluster_shell(cluster, "rm -r data1; head -c -1 b.snap >short.snap; (cat b.snap; echo) >long.snap\n"
                           "for case in 'newer:feature level' 'short:ends too early' 'long:something follows'; do\n"
                           "    file=${case%%:*}.snap\n"
                           "    for from in $file -; do\n"
                           "        fails 3 \"${case#*:}\" mailraftd --verify $from <$file\n"
                           "        fails 3 \"${case#*:}\" mailraftd --restore $from node1.json <$file\n"
                           "    done\n"
                           "done; test ! -e data1");
    cluster_free(cluster);
}

Test(backup, wrong_arguments_are_named)
{
    struct cluster *cluster = cluster_new(1, NULL);
    cluster_shell(cluster, "fails 2 'needs a config file or --node' mailraftd --backup b\n"
                           "fails 2 '--allow-stale needs --backup' mailraftd --allow-stale node1.json\n"
                           "fails 2 excludes mailraftd --backup b --check node1.json\n"
                           "fails 2 HOST:PORT mailraftd --backup b --node 6379\n"
                           "fails 2 'no address for clients' mailraftd --backup b node1.json");
    cluster_free(cluster);
}

/* ---- The history, and RDB ---- */

static struct cluster *start_at_highest_level(int count, const char *settings)
{
    struct cluster *cluster = serving_start(count, settings);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    return cluster;
}

Test(backup, the_history_lists_the_changes_of_a_key_and_holds_each_moment)
{
    struct cluster *cluster = start_at_highest_level(1, STEADY ",\"history_ms\":3600000");
    cluster_shell(
        cluster,
        "cli='redis-cli -p %d'; list='mailraftd --history data1'\n"
        "$cli SET a 1; $cli SAVE; $cli EVAL \"redis.call('INCR', 'a') redis.call('INCR', 'a')\" 0\n"
        "$cli SET b 1; $cli MOVE a 2; $cli SAVE; $cli -n 2 PEXPIRE a 1\n"
        "until $list --key a | grep expired; do sleep 0.05; done; $cli FLUSHALL\n"
        "until $list --key a >list; grep flushed list; do sleep 0.05; done\n"
        "test \"$(cut -d ' ' -f 3- list | paste -sd ,)\" = 'begins,wrote db=0,wrote db=0,deleted db=0,wrote db=2,"
        "wrote db=2,expired db=2,flushed db=0 keys=2,ends'\n"
        "test $($list | wc -l) = 3\n"
        "for line in 2:1 3:2 4:3; do\n"
        "    read time index _ < <(sed -n ${line%%:*}p list)\n"
        "    for moment in ${index#*=} $time \"$(TZ=XYZ+5:30 date -d $time --rfc-3339=ns)\"; do\n"
        "        $list --before \"$moment\" --backup old.snap 2>said; test ! -s said\n"
        "        mailraftd --verify old.snap | grep \" keys=${line#*:} \"\n"
        "    done\n"
        "done\n"
        "fails 0 'warning: .* history ends at' $list --before 2999-01-01T00:00:00Z --backup new.snap\n"
        "mailraftd --verify new.snap | grep ' keys=0 '\n"
        "for moment in 1 99999 2001-01-01T00:00:00Z; do\n"
        "    fails 1 'does not hold' $list --before $moment --backup no.snap\n"
        "done\n"
        "for moment in 0 '' 2030-01-31T14:05:00 2030-02-30T14:05:00Z; do\n"
        "    fails 2 'is not right' $list --before \"$moment\" --backup no.snap\n"
        "done\n"
        "fails 2 'needs a file' $list --before 2 --backup -; fails 2 'write --history' $list --before 2\n"
        "fails 3 'needs the data_dir' mailraftd --history .; test -z \"$(ls | grep no.snap)\"",
        cluster->nodes[0].client_port);
    cluster_free(cluster);
}

Test(backup, redis_cli_gets_an_rdb_file_from_a_follower)
{
    struct cluster *cluster = start_at_highest_level(3, STEADY);
    int leader = cluster_settle(cluster);
    fill(cluster, leader);
    cluster_shell(
        cluster,
        "cli='redis-cli -p %d'; $cli SETRANGE large 3000000 x; $cli -n 5 RPUSH list a b; $cli -n 5 EXPIRE list 9999\n"
        "$cli SCRIPT LOAD 'return 1'; $cli --rdb dump.rdb; redis-check-rdb dump.rdb | tee said\n"
        "grep '%d keys read' said; grep '1 expires' said; grep 'Checksum OK' said\n"
        "fails 1 'feeds no replicas' $cli SYNC",
        cluster_node(cluster, leader % 3 + 1)->client_port, KEYS + 2);
    cluster_free(cluster);
}

Test(backup, holds_the_users_but_no_password_and_an_operator_gets_back_in)
{
    struct cluster *cluster = start_at_highest_level(1, STEADY);
    int port = cluster->nodes[0].client_port;
    cluster_shell(
        cluster,
        "printf '%%s\\n' 'ACL SETUSER saver on >swordfish +raft|backup +raft|fetch' 'ACL SETUSER default off' |"
        "redis-cli -p %d; echo swordfish >password\n"
        "fails 1 'Use --password-file' mailraftd --backup b.snap node1.json\n"
        "mailraftd --backup b.snap --user saver --password-file password node1.json\n"
        "grep -c saver b.snap; test -z \"$(grep -rl swordfish b.snap data1)\"",
        port);
    cluster_kill(cluster, 1);
    cluster_shell(cluster,
                  "rm -r data1; mailraftd --restore b.snap node1.json; cli='redis-cli -p %d'\n"
                  "sed 's/^{/{\"unlock_default_user\":true,/' node1.json >unlocked.json\n"
                  "run() { setpriv --pdeathsig KILL mailraftd $1 >log & }\n"
                  "run node1.json; until $cli DBSIZE | grep NOAUTH; do sleep 0.05; done; kill $!; wait $!\n"
                  "run unlocked.json; until $cli ACL USERS | grep saver; do sleep 0.05; done\n"
                  "until grep 'has all rights' log; do sleep 0.05; done\n"
                  "until $cli ACL SETUSER default on | grep OK; do sleep 0.05; done; kill $!; wait $!\n"
                  "run node1.json; until test \"$($cli DBSIZE)\" = 1; do sleep 0.05; done; kill $!; wait $!",
                  port);
    cluster_free(cluster);
}
