/* Tests of mailraft lock with real nodes. */
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"
#include "store/feature.h"

/* `cli` calls node 1. `ends STATUS PID` waits for a job. The script `family` leaves a child in its process group, and
 * an orphan in another session. All three ignore SIGTERM, and hold a flock(1) on the file `alive` as long as they live.
 * So `is_gone` needs no pid. */
#define FRAME                                                                                                          \
    "cp node1.json mailraft.json; cli() { redis-cli -p ${port[1]} \"$@\"; }\n"                                         \
    "ends() { local s=0; wait $2 || s=$?; test $s = $1; }; is_gone() { flock -n alive true; }\n"                       \
    "echo 'trap \"\" TERM; exec 9>alive; flock 9; sleep 200 & (setsid sleep 200 &); echo $PPID >guard; wait' "         \
    ">family\n"                                                                                                        \
    "started() { soon test -s guard; guard=$(<guard); rm guard; if is_gone; then false; fi; }\n"

#ifdef CHECK_PLAIN_RUNNER
#define FAILOVER_TTL_S 30 /* each covers two elections with the timeouts of STEADY */
#else
#define FAILOVER_TTL_S 12
#endif

TestSuite(lock, .timeout = 240);

static struct cluster *start(int count)
{
    struct cluster *cluster = serving_start(count, STEADY);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    return cluster;
}

Test(lock, runs_commands_one_at_a_time_with_growing_tokens)
{
    struct cluster *cluster = start(1);
    cluster_shell(
        cluster,
        FRAME "for i in 1 2 3 4; do\n"
              "    mailraft lock job -- sh -ec 'mkdir in; echo $MAILRAFT_LOCK_TOKEN >>tokens; sleep 0.1; rmdir in' &\n"
              "    pids[i]=$!\n"
              "done\n"
              "for each in ${pids[@]}; do ends 0 $each; done; test $(wc -l <tokens) = 4; sort -nuc tokens\n"
              "test $(cli EXISTS job) = 0; cli SET job somebody EX 1000\n"
              "fails 124 'held by somebody' mailraft lock --no-wait job -- touch ran\n"
              "fails 124 'held by somebody' mailraft lock --timeout 1 job -- touch ran; test ! -e ran\n"
              "mkdir bin; for each in migrate make-report; do echo 'echo $* >>ran' >bin/$each; done\n"
              "chmod +x bin/*; ln -s bin/migrate; sed -n 's/^    mailraft lock/&/p' $manual/locks.md >lines\n"
              "PATH=$PWD/bin:$PATH; . ./lines\n"
              "test \"$(paste -sd , ran)\" = \"--all,--token $(cli GET report:number)\"");
    cluster_free(cluster);
}

/* An old token in the counter is what a restore leaves. One from the future is what a wrong clock leaves. */
Test(lock, has_tokens_that_grow_after_a_flush_and_a_restore)
{
    struct cluster *cluster = start(1);
    cluster_shell(cluster, FRAME "take() { mailraft lock job -- printenv MAILRAFT_LOCK_TOKEN >>tokens; }\n"
                                 "take; take; cli FLUSHALL; take; cli SET job:number $(head -1 tokens); take\n"
                                 "cli INCR job:number >>tokens; take; sort -nuc tokens\n"
                                 "cli SET job:number 9000000000000000; take; tail -1 tokens | grep -x '90*1'");
    cluster_free(cluster);
}

Test(lock, passes_on_input_output_status_and_signals)
{
    struct cluster *cluster = start(1);
    cluster_shell(
        cluster,
        FRAME "test \"$(echo text | mailraft lock --json job -- cat -n)\" = \"$(echo text | cat -n)\"\n"
              "mailraft lock job -- sh -c 'exit 7' & ends 7 $!; mailraft lock job -- sh -c 'kill $$' & ends 143 $!\n"
              "fails 127 'No such file' mailraft lock job -- ./none; fails 126 denied mailraft lock job -- ./family\n"
              "mailraft lock job -- sh -c \"trap 'redis-cli -p ${port[1]} EXISTS job >held; exit 9' TERM\n"
              "    touch ready; sleep 200 & wait\" &\n"
              "soon test -e ready; kill $!; ends 9 $!; test $(<held) = 1; test $(cli EXISTS job) = 0\n"
              "mailraft lock job -- sh -c 'sh family & until test -s guard; do sleep 0.01; done'; is_gone\n"
              "mailraft lock job -- grep SigIgn /proc/self/status | cmp - <(grep SigIgn /proc/self/status)");
    cluster_free(cluster);
}

/* script(1) gives the tool a terminal, and types what it reads. */
Test(lock, lets_the_command_use_the_terminal_and_get_one_ctrl_c)
{
    struct cluster *cluster = start(1);
    cluster_shell(cluster,
                  FRAME "echo 'trap \"echo >>hits\" INT; read word </dev/tty; echo $word >typed\n"
                        "until test -e hits; do sleep 0.05; done; sleep 0.3' >asks\n"
                        "{ echo hello; soon test -s typed; printf '\\3'; soon test -e hits; } |\n"
                        "    env --default-signal=INT script -qec 'exec mailraft lock job -- sh asks' /dev/null\n"
                        "test $(<typed) = hello; test $(wc -l <hits) = 1; test $(cli EXISTS job) = 0");
    cluster_free(cluster);
}

/* The tool is told of the leader only. Its command ends when the lock has outlived the last renewal at that node. */
static void outlive_leader(const char *signal)
{
    struct cluster *cluster = start(3);
    int leader = cluster_settle(cluster), other = leader % 3 + 1;
    cluster_shell(cluster,
                  FRAME
                  "mailraft lock --ttl %d --url redis://127.0.0.1:${port[%d]} job -- \\\n"
                  "    sh -c 'touch ready; until test -e enough; do sleep 0.1; done' &\n"
                  "soon test -e ready; kill -%s ${pid[%d]}; cli() { timeout 2 redis-cli -p ${port[%d]} \"$@\"; }\n"
                  "soon eval 'cli SET clock 1 EX %d | grep OK'\n"
                  "soon eval 'cli EXISTS clock | grep -x 0'; test $(cli EXISTS job) = 1\n"
                  "touch enough; ends 0 $!; test $(cli EXISTS job) = 0",
                  FAILOVER_TTL_S, leader, signal, leader, other, FAILOVER_TTL_S);
    cluster_free(cluster);
}

Test(lock, outlives_the_death_of_its_node)
{
    outlive_leader("KILL");
}

Test(lock, outlives_the_silence_of_its_node)
{
    outlive_leader("STOP");
}

/* The command ends when it has seen the lock's time grow. */
Test(lock, is_renewed_while_the_memory_is_full)
{
    struct cluster *cluster = serving_start(1, STEADY ",\"max_memory_bytes\":1048576");
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    cluster_shell(cluster, FRAME
                  "mailraft lock job -- sh -c 'touch ready; until test -e enough; do sleep 0.1; done' &\n"
                  "soon test -e ready; n=0\n"
                  "for at in 100000 1000 0; do until cli SETRANGE k$n $at x | grep OOM; do n=$((n + 1)); done; done\n"
                  "end=$(cli PEXPIRETIME job); soon eval 'test $(cli PEXPIRETIME job) -gt $((end + 1000))'\n"
                  "touch enough; ends 0 $!");
    cluster_free(cluster);
}

/* A node in a container calls itself 127.0.0.1:6379. On our machine, that may be another server, whose lock is free. */
Test(lock, is_not_taken_at_another_server_that_has_the_loopback_address_of_ours)
{
    struct cluster *cluster = start(1), *other = start(1);
    cluster_shell(cluster,
                  "python3 -c 'import json; c = json.load(open(\"node1.json\")); own = c[\"cluster\"][\"members\"][0]\n"
                  "c.setdefault(\"listen\", {})[\"client\"] = own[\"client\"]; own[\"client\"] = \"127.0.0.1:%d\"\n"
                  "c[\"data_dir\"] = \"inside\"; json.dump(c, open(\"inside.json\", \"w\"))'",
                  other->nodes[0].client_port);
    cluster_stop(cluster, 1);
    cluster_shell(cluster,
                  FRAME "mailraftd --id 1 inside.json & node=$!; soon eval 'cli SET job somebody EX 1000 | grep OK'\n"
                        "mailraft lock --url redis://127.0.0.1:${port[1]} --ttl 5 job -- touch ran 2>said &\n"
                        "soon eval 'cli INFO commandstats | grep cmdstat_pttl'; kill -9 $node\n"
                        "soon eval 'test -e ran || grep still.waiting said'; test ! -e ran");
    cluster_free(cluster);
    cluster_free(other);
}

Test(lock, that_is_lost_ends_all_descendants)
{
    struct cluster *cluster = start(1);
    cluster_shell(cluster,
                  FRAME "mailraft lock job -- sh family 2>said & started; cli SET job thief EX 1000\n"
                        "ends 125 $!; is_gone; grep 'was lost' said; test $(cli GET job) = thief; cli DEL job\n"
                        "fails 125 'deleted or taken' mailraft lock job -- redis-cli -p ${port[1]} DEL job\n"
                        "mailraft lock --ttl 5 job -- sh family 2>said & started; kill -STOP ${pid[1]}\n"
                        "ends 125 $!; is_gone; grep 'could not be renewed' said");
    cluster_free(cluster);
}

/* The next holder checks that nothing of the former one is left. */
Test(lock, ends_the_command_in_time_if_the_tool_or_its_guard_is_stopped_or_killed)
{
    struct cluster *cluster = start(1);
    cluster_shell(cluster, FRAME
                  "hold() { setsid mailraft lock $* -- sh family & tool=$!; started; }\n"
                  "hold a; kill -STOP $tool; mailraft lock a -- flock -n alive true; kill -CONT $tool; ends 125 $tool\n"
                  "hold b --ttl 5; kill -KILL -- -$tool; mailraft lock b -- flock -n alive true\n"
                  "hold c; kill -KILL $guard; ends 125 $tool; is_gone; test $(cli EXISTS c) = 0\n"
                  "sed -i 's/(setsid[^;]*;//' family\n"
                  "hold d; kill -STOP $tool $guard; kill -KILL $tool $guard; soon is_gone");
    cluster_free(cluster);
}

Test(lock, needs_only_the_rights_in_the_manual_and_refuses_what_is_no_lock)
{
    struct cluster *cluster = start(1);
    cluster_shell(cluster, FRAME
                  "rights=$(sed -n 's/.*A user needs.*`\\(.*\\)`.*/\\1/p' $manual/locks.md)\n"
                  "cli ACL SETUSER cron on '>secret' '~job' '~job:number' $rights; export REDISCLI_AUTH=secret\n"
                  "mailraft lock --user cron job -- true 2>said; test ! -s said\n"
                  "fails 1 NOPERM mailraft lock --user cron other -- touch ran; unset REDISCLI_AUTH\n"
                  "cli MSET data 1 job:number text; cli RPUSH list a\n"
                  "fails 1 'never expires' mailraft lock data -- touch ran; test $(cli GET data) = 1\n"
                  "fails 1 WRONGTYPE mailraft lock list -- touch ran\n"
                  "fails 1 'cannot hold the tokens' mailraft lock job -- touch ran; test $(cli EXISTS job) = 0\n"
                  "fails 2 'NAME -- COMMAND' mailraft lock job touch ran; fails 2 bytes mailraft lock '' -- touch ran\n"
                  "fails 2 'whole number' mailraft lock --ttl 0 job -- touch ran\n"
                  "kill -9 ${pid[1]}; fails 4 127.0.0.1 mailraft lock job -- touch ran; test ! -e ran");
    cluster_free(cluster);
}
