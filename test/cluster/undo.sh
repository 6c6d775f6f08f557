# shellcheck shell=bash
# undo.sh - the steps of undo_test.c.

undo() { mailraft undo --config node1.json "$@"; }
last_flush() { undo | sed -n 's/.*run: mailraft undo //p'; } # prints the index that the list suggests
values() { cli MGET "$@" | paste -sd ,; }

flush() { # flush COMMAND...: sets $index
    cli "$@"
    index=$(last_flush)
}

brings_back_every_kind_of_key_with_its_expiry() {
    cli <<'END'
SET string 1 EX 1000
SETRANGE large 300000 x
SADD set a b
HSET hash a 1 b 2
HEXPIRE hash 1000 FIELDS 1 a
SET "\x00\xff" 1
END
    cli RPUSH list {1..30000}
    cli -n 2 ZADD zset 1.5 a
    cli -n 15 XADD stream 1-1 a b
    cli -n 15 XGROUP CREATE stream group 0
    mailraft backup --config node1.json before.snap
    flush FLUSHALL
    undo | grep "index=$index flushed db=0,2,15 keys=9"
    undo "$index" --yes | grep 'restored=9 kept=0'
    mailraft-move --compare before.snap "redis://127.0.0.1:${PORT[2]}" | grep 'keys=9 differences=0'
    undo "$index" | grep '9 already have their old value'
    cli <<<'SET "\x00\xff" 2'
    undo "$index" --keep --json | grep '"key_hex":"00ff"'
}

# Node 3 is paused, so its waiter is served, but cannot fetch the element before its lease ends.
names_a_popped_element_that_the_flush_has_discarded() {
    local node
    await says OK cli RAFT TRANSFER 1
    node=$(redis-cli -p "${PORT[3]}" INFO server | sed -n 's/^process_id:\([0-9]*\).*/\1/p')
    redis-cli -p "${PORT[3]}" BRPOP jobs 1000 &
    await says blocked_clients:1 redis-cli -p "${PORT[3]}" INFO clients
    redis-cli -p "${PORT[3]}" SET other 1
    kill -STOP "$node"
    cli LPUSH jobs first second
    flush FLUSHDB
    await says '"key":"jobs","element":"first"' undo "$index" --yes --json
    [[ $(cli LRANGE jobs 0 -1) == second && $(undo "$index" --match other 2>&1) != *first* ]]
    kill -CONT "$node"
}

leaves_what_has_changed_since_alone_unless_it_is_told_to_replace_it() {
    cli MSET written old deleted old job old
    cli SET expired old PX 1500
    flush FLUSHALL
    cli MSET written new deleted new fresh new
    cli DEL deleted
    cli SET clock 1 PX 1500
    await says '^0$' cli EXISTS clock
    fails 3 '2 of the keys changed' undo "$index" --yes >out
    grep 'key="written" was written since' out
    grep 'key="deleted" was deleted since' out
    [[ $(values written deleted job expired fresh) == new,,old,,new ]]
    cli DEL job
    undo "$index" --yes --keep | grep 'restored=0 kept=3'
    undo "$index" --yes --replace --match '*ed' | grep 'restored=1 kept=0'
    undo "$index" --yes --replace --match 'w*' | grep '1 written since the flush: will be OVERWRITTEN'
    [[ $(values written deleted job expired fresh) == old,old,,,new ]]
}

brings_back_only_what_that_entry_has_removed() {
    keys() { for db in 1 2 3; do cli -n $db GET key; done | paste -sd ,; }
    for db in 1 2 3; do cli -n $db SET key $db; done
    cli FUNCTION LOAD $'#!lua name=lib\nredis.register_function("f", function() return 7 end)'
    flush -n 1 EVAL 'redis.call("FLUSHDB")' 0
    one=$index
    flush FLUSHALL
    all=$index
    flush FUNCTION FLUSH
    undo "$one" --yes
    [[ $(keys) == 1,, ]]
    undo "$all" --yes --db 3
    [[ $(keys) == 1,,3 ]]
    undo "$all" --yes
    [[ $(keys) == 1,2,3 && $(cli FCALL f 0) == *'not found'* ]]
    undo "$index" --yes
    [[ $(cli FCALL f 0) == 7 ]]
}

# script(1) gives the command a terminal, and types what it reads.
asks_first_and_keeps_a_key_that_is_written_while_it_asks() {
    cli MSET a old b old
    flush FLUSHALL
    echo y | fails 2 'Use --yes' undo "$index"
    if echo n | script -qec "mailraft undo --config node1.json $index" /dev/null; then false; fi
    [[ $(cli DBSIZE) == 0 ]]
    # shellcheck disable=SC2094 # the answer waits for the question
    {
        await grep -qs 'Apply this plan' out
        cli SET a new >/dev/null
        echo y
    } | script -qec "mailraft undo --config node1.json $index --replace" /dev/null >out || status=$?
    [[ $status == 3 && $(<out) == *'key="a" was written meanwhile'* && $(values a b) == new,old ]]
}

undo_as_a_user() { # undo_as_a_user FEATURE-LEVEL
    echo "$REDISCLI_AUTH" >password
    unset REDISCLI_AUTH SSL_CERT_FILE
    cli() { REDISCLI_AUTH=$(<password) redis-cli --tls --cacert ca.crt -p "${PORT[1]}" "$@"; }
    await says "raft_feature_level:$1" cli INFO raft
    cli ACL SETUSER helper on '>secret' '~a*' '~b*' +info +select +@write
    cli MSET a 1 z 2
    flush FLUSHALL
    line=(mailraft undo "$index" --data-dir data1 --url "rediss://helper@localhost:${PORT[1]}" --tls-ca ca.crt)
    echo wrong | fails 1 WRONGPASS "${line[@]}" --password-file - --yes
    echo secret | fails 1 'safe to run the command again.*key="z": NOPERM' "${line[@]}" --password-file - --yes
    cli ACL SETUSER helper '~*'
    echo y | script -qec "echo secret | ${line[*]} --password-file -" /dev/null >out
    [[ $(<out) == *'restored=1 kept=0'* && $(values a z) == 1,2 ]]

    flush FLUSHALL
    cli SET later 1
    eval "$(for text in '--key' '--before' 'mailraft-move --keep'; do "$BLOCK" "$MANUAL/history.md" "$text"; done |
        sed "s,/var/lib/mailraft,data1,; s/4711/$index/; s/raft1:6379/localhost:${PORT[1]}/")"
    [[ $(values a z) == 1,2 ]]
}

flush_at_all_nodes() {
    cli MSET a old b old
    cli FLUSHALL
    await says flushed mailraftd --history data3
}

write_and_drop_the_first_file() {
    cli SET a new
    while compgen -G 'data1/log/*01.seg'; do
        cli -r 20 INCR n >/dev/null
        cli SAVE
    done
}

undo_across_the_gap() {
    fails 4 'has a gap' undo --data-dir data3
    undo "$(last_flush)" --data-dir data3 --yes --keep >out
    grep 'has a gap' out
    grep 'key="a" was written since' out
    [[ $(values a b) == new,old ]]
}

be_refused() { # be_refused PORT-OF-ANOTHER-CLUSTER
    flush FLUSHALL
    cli SET a 1
    fails 1 'no flush at log entry' undo $((index + 1)) --yes
    fails 1 'has no log entry' undo 99999 --yes
    fails 2 'whole number' undo x
    fails 2 'needs the INDEX' undo --yes
    fails 1 'a different cluster' undo "$index" --yes --node "127.0.0.1:$1"
    fails 1 'needs a node.s data directory' undo --data-dir none
    cp node1.json mailraft.json # a URL keeps the tool from reading it
    fails 2 --data-dir mailraft undo --url "redis://127.0.0.1:${PORT[1]}"
    mkdir lone
    ln -s ../data1 lone/mailraft-data
    env -C lone mailraft undo --url "redis://127.0.0.1:${PORT[1]}" | grep "use the same options.*undo $index$"
    compgen -G 'data1/log/*01.seg'
    write_and_drop_the_first_file
    fails 1 'does not go back far enough to undo' mailraft undo "$index" --yes
    [[ $(cli KEYS '*' | sort | paste -sd ,) == a,n ]]
}

list_without_the_node() {
    cli FLUSHALL
    cli SET a 1
    kill -9 "${PID[1]}"
    fails 4 'is incomplete' undo >out
    grep 'flushed db=0' out
}
