# shellcheck shell=bash disable=SC2016 # other shells expand the quoted commands
# lock.sh - the steps of lock_test.c.

ends() { # ends STATUS PID: waits for a job
    local status=0
    wait "$2" || status=$?
    ((status == $1))
}

lock() { mailraft lock --config node1.json "$@"; }
UNTIL_ENOUGH=(sh -c 'touch ready; until test -e enough; do sleep 0.1; done')

# This command leaves a child in its process group, and an orphan in another session. All three ignore SIGTERM, and hold
# a flock(1) on the file `alive` as long as they live. So is_gone needs no pid.
FAMILY='trap "" TERM; exec 9>alive; flock 9; sleep 200 & (setsid sleep 200 &); echo $PPID >guard; wait'
is_gone() { flock -n alive true; }

hold() { # hold NAME OPTION...: starts the family under a lock, and sets $tool and $guard
    setsid mailraft lock --config node1.json "$@" -- sh -c "$FAMILY" 2>said &
    tool=$!
    await test -s guard
    guard=$(<guard)
    rm guard
    if is_gone; then false; fi
}

runs_commands_one_at_a_time_with_growing_tokens() {
    for i in 1 2 3 4; do
        mailraft lock --config node1.json job -- \
            sh -ec 'mkdir in; echo $MAILRAFT_LOCK_TOKEN >>tokens; sleep 0.1; rmdir in' &
        tools[i]=$!
    done
    for tool in "${tools[@]}"; do ends 0 "$tool"; done
    [[ $(wc -l <tokens) == 4 && $(cli EXISTS job) == 0 ]]
    sort -nuc tokens
    cli SET job somebody EX 1000
    fails 124 'held by somebody' lock --no-wait job -- touch ran
    fails 124 'held by somebody' lock --timeout 1 job -- touch ran
    [[ ! -e ran ]]

    echo 'echo $* >>ran' | tee migrate >make-report
    chmod +x migrate make-report
    cp node1.json mailraft.json
    PATH=$PWD:$PATH bash -ec "$("$BLOCK" "$MANUAL/locks.md" 'mailraft lock migration')"
    [[ $(paste -sd , ran) == "--all,--token $(cli GET report:number)" ]]
}

has_tokens_that_grow_after_a_flush_and_a_restore() {
    take() { lock job -- printenv MAILRAFT_LOCK_TOKEN >>tokens; }
    take
    take
    cli FLUSHALL
    take
    cli SET job:number "$(head -1 tokens)" # as a restore leaves it
    take
    cli INCR job:number >>tokens
    take
    sort -nuc tokens
    cli SET job:number 9000000000000000 # as a wrong clock leaves it
    take
    tail -1 tokens | grep -x '90*1'
}

passes_on_input_output_status_and_signals() {
    [[ $(echo text | lock --json job -- cat -n) == "$(echo text | cat -n)" ]]
    mailraft lock --config node1.json job -- sh -c 'exit 7' &
    ends 7 $!
    mailraft lock --config node1.json job -- sh -c 'kill $$' &
    ends 143 $!
    fails 127 'No such file' lock job -- ./none
    fails 126 denied lock job -- ./node1.json
    mailraft lock --config node1.json job -- \
        sh -c "trap 'redis-cli -p ${PORT[1]} EXISTS job >held; exit 9' TERM; touch ready; sleep 200 & wait" &
    await test -e ready
    kill $!
    ends 9 $!
    [[ $(<held) == 1 && $(cli EXISTS job) == 0 ]]
    lock job -- sh -c 'sh -c "$0" & until test -s guard; do sleep 0.01; done' "$FAMILY"
    is_gone
    lock job -- grep SigIgn /proc/self/status | cmp - <(grep SigIgn /proc/self/status)
}

# script(1) gives the tool a terminal, and types what it reads.
lets_the_command_use_the_terminal_and_get_one_ctrl_c() {
    echo 'trap "echo >>hits" INT; read word </dev/tty; echo $word >typed
          until test -e hits; do sleep 0.05; done; sleep 0.3' >asks
    {
        echo hello
        await test -s typed
        printf '\3'
        await test -e hits
    } | env --default-signal=INT script -qec 'exec mailraft lock --config node1.json job -- sh asks' /dev/null
    [[ $(<typed) == hello && $(wc -l <hits) == 1 && $(cli EXISTS job) == 0 ]]
}

# The tool is told of the leader only. Its command ends when the lock has outlived the last renewal at that node.
outlive_leader() { # outlive_leader SIGNAL LEADER TTL
    local other=(timeout 2 redis-cli -p "${PORT[$2 % 3 + 1]}")
    mailraft lock --ttl "$3" --url "redis://127.0.0.1:${PORT[$2]}" job -- "${UNTIL_ENOUGH[@]}" &
    await test -e ready
    kill "-$1" "${PID[$2]}"
    await says OK "${other[@]}" SET clock 1 EX "$3"
    await says '^0$' "${other[@]}" EXISTS clock
    [[ $("${other[@]}" EXISTS job) == 1 ]]
    touch enough
    ends 0 $!
    [[ $("${other[@]}" EXISTS job) == 0 ]]
}

ends_after() { (($(cli PEXPIRETIME job) > $1)); }

is_renewed_while_the_memory_is_full() {
    mailraft lock --config node1.json job -- "${UNTIL_ENOUGH[@]}" &
    await test -e ready
    for at in 100000 1000 0; do
        until says OOM cli SETRANGE "k$n" $at x; do n=$((n + 1)); done
    done
    await ends_after $(($(cli PEXPIRETIME job) + 1000))
    touch enough
    ends 0 $!
}

be_mistaken_for() { # be_mistaken_for PORT: runs a node that names this port as its own
    python3 -c 'import json, sys
config = json.load(open("node1.json"))
own = config["cluster"]["members"][0]
config.setdefault("listen", {})["client"], own["client"] = own["client"], "127.0.0.1:" + sys.argv[1]
json.dump(config | {"data_dir": "inside"}, open("inside.json", "w"))' "$1"
    mailraftd --id 1 inside.json &
    node=$!
    await says OK cli SET job somebody EX 1000
    mailraft lock --url "redis://127.0.0.1:${PORT[1]}" --ttl 5 job -- touch ran 2>said &
    await says cmdstat_pttl cli INFO commandstats
    kill -9 $node
    await eval 'test -e ran || grep still.waiting said'
    [[ ! -e ran ]]
}

that_is_lost_ends_all_descendants() {
    hold job
    cli SET job thief EX 1000
    ends 125 "$tool"
    is_gone
    [[ $(<said) == *'was lost'* && $(cli GET job) == thief ]]
    cli DEL job
    fails 125 'deleted, or taken' lock job -- redis-cli -p "${PORT[1]}" DEL job
    hold job --ttl 5
    kill -STOP "${PID[1]}"
    ends 125 "$tool"
    is_gone
    grep 'could not be renewed' said
}

# The next holder checks that nothing of the former one is left.
ends_the_command_in_time_if_the_tool_or_its_guard_is_stopped_or_killed() {
    hold a
    kill -STOP "$tool"
    lock a -- flock -n alive true
    kill -CONT "$tool"
    ends 125 "$tool"
    hold b --ttl 5
    kill -KILL -- "-$tool"
    lock b -- flock -n alive true
    hold c
    kill -KILL "$guard"
    ends 125 "$tool"
    is_gone
    [[ $(cli EXISTS c) == 0 ]]
    FAMILY=${FAMILY/'(setsid sleep 200 &);'/} hold d
    kill -STOP "$tool" "$guard"
    kill -KILL "$tool" "$guard"
    await is_gone
}

needs_only_the_rights_in_the_manual_and_refuses_what_is_no_lock() {
    read -ra rights < <(grep -o '`+[^`]*`' "$MANUAL/locks.md" | tr -d '`')
    cli ACL SETUSER cron on '>secret' '~job' '~job:number' "${rights[@]}"
    REDISCLI_AUTH=secret lock --user cron job -- true 2>said
    [[ ! -s said ]]
    REDISCLI_AUTH=secret fails 1 NOPERM lock --user cron other -- touch ran
    cli MSET data 1 job:number text
    cli RPUSH list a
    fails 1 'has no expiry' lock data -- touch ran
    fails 1 WRONGTYPE lock list -- touch ran
    fails 1 'cannot store the lock.s fencing token' lock job -- touch ran
    [[ $(cli GET data) == 1 && $(cli EXISTS job) == 0 ]]
    fails 2 'NAME -- COMMAND' lock job touch ran
    fails 2 bytes lock '' -- touch ran
    fails 2 'whole number' lock --ttl 0 job -- touch ran
    kill -9 "${PID[1]}"
    fails 4 127.0.0.1 lock job -- touch ran
    [[ ! -e ran ]]
}
