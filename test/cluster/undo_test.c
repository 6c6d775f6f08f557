/* Tests of mailraft undo beside real nodes. */
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"
#include "store/feature.h"

#define HISTORY   STEADY ",\"history_ms\":3600000"
#define SHORT_LOG ",\"segment_bytes\":65536,\"log_keep_bytes\":0,\"max_entry_bytes\":32768"

/* `cli` calls node 1, and `last_flush` prints the index that the list suggests. */
#define PLAIN                                                                                                          \
    "cp node1.json mailraft.json; cli() { redis-cli -p ${port[1]} \"$@\"; }\n"                                         \
    "last_flush() { mailraft undo | sed -n 's/.*run: mailraft undo //p'; }\n"

TestSuite(undo, .timeout = 240);

static struct cluster *start(int count, const char *settings)
{
    struct cluster *cluster = serving_start(count, settings);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    return cluster;
}

Test(undo, brings_back_every_kind_of_key_with_its_expiry)
{
    struct cluster *cluster = start(3, HISTORY);
    cluster_shell(
        cluster,
        PLAIN "cli SET string 1 EX 1000; cli SETRANGE large 300000 x; cli RPUSH list $(seq 30000); cli SADD set a b\n"
              "cli -n 2 ZADD zset 1.5 a; cli -n 15 XADD stream 1-1 a b; cli -n 15 XGROUP CREATE stream group 0\n"
              "cli HSET hash a 1 b 2; cli HEXPIRE hash 1000 FIELDS 1 a; printf '%%s\\n' 'SET \"\\x00\\xff\" 1' | cli\n"
              "mailraft backup before.snap; cli FLUSHALL; index=$(last_flush)\n"
              "mailraft undo | grep \"index=$index flushed db=0,2,15 keys=9\"\n"
              "mailraft undo $index --yes | grep 'restored=9 kept=0'\n"
              "mailraft-move --compare before.snap redis://127.0.0.1:${port[2]} | grep 'keys=9 differences=0'\n"
              "mailraft undo $index | grep '9 present with the old value'\n"
              "printf '%%s\\n' 'SET \"\\x00\\xff\" 2' | cli; mailraft undo $index --keep --json | grep "
              "'\"key_hex\":\"00ff\"'");
    cluster_free(cluster);
}

/* This node has no history_ms, so its disk does not say that the last entry is committed. */
Test(undo, leaves_what_has_changed_since_alone_unless_it_is_told_to_replace_it)
{
    struct cluster *cluster = start(1, STEADY);
    cluster_shell(cluster,
                  PLAIN "cli MSET written old deleted old job old; cli SET expired old PX 1500; cli FLUSHALL\n"
                        "index=$(last_flush); cli MSET written new deleted new fresh new; cli DEL deleted\n"
                        "cli SET clock 1 PX 1500; soon eval 'test $(cli EXISTS clock) = 0'\n"
                        "fails 3 '2 of the keys have changed' mailraft undo $index --yes >out\n"
                        "grep 'key=\"written\" was written since' out; grep 'key=\"deleted\" was deleted since' out\n"
                        "test \"$(cli MGET written deleted job expired fresh | paste -sd ,)\" = new,,old,,new\n"
                        "cli DEL job; mailraft undo $index --yes --keep | grep 'restored=0 kept=3'\n"
                        "mailraft undo $index --yes --replace --match '*ed' | grep 'restored=1 kept=0'\n"
                        "mailraft undo $index --yes --replace --match 'w*' | grep '1 written since: REPLACED'\n"
                        "test \"$(cli MGET written deleted job expired fresh | paste -sd ,)\" = old,old,,,new");
    cluster_free(cluster);
}

Test(undo, brings_back_only_what_that_entry_has_removed)
{
    struct cluster *cluster = start(1, HISTORY);
    cluster_shell(
        cluster,
        PLAIN "for db in 1 2 3; do cli -n $db SET key $db; done\n"
              "cli FUNCTION LOAD $'#!lua name=lib\\nredis.register_function(\"f\", function() return 7 end)'\n"
              "cli -n 1 EVAL 'redis.call(\"FLUSHDB\")' 0; one=$(last_flush); cli FLUSHALL; all=$(last_flush)\n"
              "cli FUNCTION FLUSH; functions=$(last_flush); keys() { for db in 1 2 3; do cli -n $db GET key; done; }\n"
              "mailraft undo $one --yes; test $(keys | paste -sd ,) = 1,,\n"
              "mailraft undo $all --yes --db 3; test $(keys | paste -sd ,) = 1,,3\n"
              "mailraft undo $all --yes; test $(keys | paste -sd ,) = 1,2,3; cli FCALL f 0 | grep 'not found'\n"
              "mailraft undo $functions --yes; test $(cli FCALL f 0) = 7");
    cluster_free(cluster);
}

/* script(1) gives the command a terminal, and types what it reads. */
Test(undo, asks_first_and_keeps_a_key_that_is_written_while_it_asks)
{
    struct cluster *cluster = start(1, HISTORY);
    cluster_shell(cluster, PLAIN
                  "cli MSET a old b old; cli FLUSHALL; index=$(last_flush)\n"
                  "echo y | fails 2 'use --yes' mailraft undo $index\n"
                  "if echo n | script -qec \"mailraft undo $index\" /dev/null; then false; fi; test $(cli DBSIZE) = 0\n"
                  "status=0; { soon grep -qs 'Carry this plan out' out; cli SET a new >/dev/null; echo y; } |\n"
                  "    script -qec \"mailraft undo $index --replace\" /dev/null >out || status=$?\n"
                  "test $status = 3; grep 'key=\"a\" was written meanwhile' out\n"
                  "test $(cli MGET a b | paste -sd ,) = new,old");
    cluster_free(cluster);
}

Test(undo, works_with_tls_a_user_and_a_password_from_a_pipe_and_is_repeated_after_a_failure)
{
    struct cluster *cluster = serving_start_guarded(1);
    cluster_shell(
        cluster,
        "echo \"$REDISCLI_AUTH\" >password; unset REDISCLI_AUTH SSL_CERT_FILE\n"
        "cli() { REDISCLI_AUTH=$(<password) redis-cli --tls --cacert ca.crt -p ${port[1]} \"$@\"; }\n"
        "soon eval 'cli INFO raft | grep raft_feature_level:%d'\n"
        "cli ACL SETUSER helper on '>secret' '~a*' '~b*' +info +select +@write; cli MSET a 1 z 2; cli FLUSHALL\n"
        "index=$(mailraft undo --config node1.json | sed -n 's/.*run: mailraft undo //p')\n"
        "undo=\"mailraft undo $index --data-dir data1 --url rediss://helper@localhost:${port[1]} --tls-ca ca.crt\"\n"
        "echo wrong | fails 1 WRONGPASS $undo --password-file - --yes\n"
        "echo secret | fails 1 'safe to repeat.*key=\"z\": NOPERM' $undo --password-file - --yes\n"
        "cli ACL SETUSER helper '~*'; echo y | script -qec \"echo secret | $undo --password-file -\" /dev/null >out\n"
        "grep 'restored=1 kept=0' out; test $(cli MGET a z | paste -sd ,) = 1,2\n"
        "cli FLUSHALL; index=$(mailraft undo --config node1.json | sed -n 's/.*run: mailraft undo //p')\n"
        "sed -n '/^## Going back to any/,/^1/s/^    //p' $manual/history.md |\n"
        "    sed \"s,/var/lib/mailraft,data1,; s/4711/$index/; s/raft1:6379/localhost:${port[1]}/\" >lines\n"
        "cli PING; cli SET later 1; . ./lines; test $(cli MGET a z | paste -sd ,) = 1,2",
        FEATURE_HIGHEST);
    cluster_free(cluster);
}

/* Node 3 misses entries that the others drop, so it loads a snapshot. */
Test(undo, says_that_a_history_has_a_gap_and_still_finds_the_keys_that_were_written_in_it)
{
    struct cluster *cluster = start(3, HISTORY SHORT_LOG);
    serving_make_leader(cluster, 1);
    cluster_shell(cluster, PLAIN "cli MSET a old b old; cli FLUSHALL\n"
                                 "soon eval 'mailraftd --history data3 | grep flushed'");
    cluster_stop(cluster, 3);
    cluster_shell(cluster, PLAIN "cli SET a new\n"
                                 "while test -e data1/log/*01.seg; do cli -r 20 INCR n >/dev/null; cli SAVE; done");
    cluster_start_node(cluster, 3, NULL);
    cluster_settle(cluster);
    serving_await_applied(cluster);
    cluster_shell(cluster,
                  PLAIN "fails 4 'has a gap' mailraft undo --data-dir data3\n"
                        "mailraft undo $(last_flush) --data-dir data3 --yes --keep >out; grep 'has a gap' out\n"
                        "grep 'key=\"a\" was written since' out; test $(cli MGET a b | paste -sd ,) = new,old");
    cluster_free(cluster);
}

Test(undo, refuses_what_it_cannot_take_back)
{
    struct cluster *cluster = start(1, STEADY SHORT_LOG), *other = start(1, STEADY);
    cluster_shell(cluster,
                  PLAIN
                  "cli FLUSHALL; index=$(last_flush); cli SET a 1\n"
                  "fails 1 'no flush at entry' mailraft undo $((index + 1)) --yes\n"
                  "fails 1 'has no entry' mailraft undo 99999 --yes; fails 2 'whole number' mailraft undo x\n"
                  "fails 2 'needs the INDEX' mailraft undo --yes\n"
                  "fails 1 'another cluster' mailraft undo $index --yes --node 127.0.0.1:%d\n"
                  "fails 1 'needs the data_dir' mailraft undo --data-dir none\n"
                  "fails 2 --data-dir mailraft undo --url redis://127.0.0.1:${port[1]}\n"
                  "mkdir lone; ln -s ../data1 lone/mailraft-data\n"
                  "(cd lone; mailraft undo --url redis://127.0.0.1:${port[1]}) | grep \"your options.*undo $index$\"\n"
                  "first=$(echo data1/log/*1.seg); test -e $first\n"
                  "while test -e $first; do cli -r 20 SET a 1 >/dev/null; cli SAVE; done\n"
                  "fails 1 'does not hold the data before' mailraft undo $index --yes\n"
                  "test $(cli DBSIZE) = 1",
                  other->nodes[0].client_port);
    cluster_shell(other, PLAIN "cli FLUSHALL; cli SET a 1; kill -9 ${pid[1]}\n"
                               "fails 4 'not complete' mailraft undo >out; grep 'flushed db=0' out");
    cluster_await_end(other, 1);
    cluster_free(cluster);
    cluster_free(other);
}
