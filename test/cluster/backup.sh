# shellcheck shell=bash
# backup.sh - the steps of backup_test.c.

FILLED=' keys=31 ' # in the report on a cluster that the test has filled
backup() { mailraft backup "$@"; }
is_empty() { [[ -z $(ls "$1") ]]; }

the_lines_of_the_manual_work_with_tls_and_a_password() {
    redis-cli -e --tls --cacert ca.crt -p "${PORT[1]}" INCR count
    mkdir nightly none
    try=(backup none --node "localhost:${PORT[1]}")
    "${try[@]}" --tls-ca ca.crt
    rm none/*
    echo "$REDISCLI_AUTH" >password
    unset REDISCLI_AUTH
    touch -d '20 days ago' nightly/old.snap
    cp node1.json mailraft.json
    lines=$(for text in '* * * ' 'backup today'; do "$BLOCK" "$MANUAL/backup-and-restore.md" "$text"; done |
        sed "s/^15 3 . . . mailraft //; s, /backup, nightly,g
             s/raft1:6379/localhost:${PORT[1]}/; s/raft2:6379/127.0.0.1:${PORT[2]}/")
    [[ $(grep -c 'mailraft backup' <<<"$lines") == 3 ]]
    eval "$lines"
    for file in nightly/*.snap today.snap; do
        mailraftd --verify "$file" | grep ' keys=2 '
        [[ $(stat -c %a "$file") == 600 ]]
    done
    [[ $(stat -c %a nightly/* | paste -sd ,) == 600,644 ]]
    read -r name time <nightly/mailraft.prom
    [[ $name == mailraft_backup_timestamp_seconds && $((EPOCHSECONDS - time)) -lt 240 ]]

    rm mailraft.json
    fails 1 'needs a password' "${try[@]}" --tls-ca ca.crt
    echo wrong | fails 1 WRONGPASS "${try[@]}" --tls-ca ca.crt --password-file -
    fails 4 'certificate of .* was rejected' "${try[@]}" --tls-ca client.crt --password-file password
    fails 4 TLS "${try[@]}" --password-file password
    is_empty none
}

write_password() { echo right >password; }

try_files_of_passwords() {
    backup b.snap --config node1.json
    sed 's/"password"/"copy"/' node1.json >copy.json
    for text in 'right\nnew\n' 'new\r\nright' '\xef\xbb\xbfright\r\n' 'right \n'; do
        printf %b "$text" >copy
        backup b.snap --config copy.json
        backup b.snap --node "127.0.0.1:${PORT[1]}" --password-file copy
    done
    printf 'old\nolder\n' >copy
    fails 1 WRONGPASS backup b.snap --password-file copy --config node1.json
    : >copy
    fails 2 'must contain one line' backup b.snap --password-file copy --config node1.json
}

show_a_certificate() {
    shown=(--tls-cert client.crt --tls-key client.key)
    backup a.snap "${shown[@]}" --config node1.json | grep 'a.snap: good backup'
    fails 4 'hostname mismatch' backup b.snap "${shown[@]}" --node "localhost:${PORT[1]}" --config node1.json
    fails 4 127.0.0.1 backup b.snap --node "127.0.0.1:${PORT[1]}" --tls-ca ca.crt
    [[ $(echo ./*.snap*) == ./a.snap ]]
}

await_port() { PAUSE_S=0.01 await redis-cli -p "${PORT[$1]}" ECHO up; } # await_port ID
fetch_all() { backup - --node "127.0.0.1:${PORT[$1]}" | mailraftd --verify - | grep "$FILLED"; } # fetch_all ID

fetch_stale() { # fetch_stale ID: by the deprecated option, which asks only that node
    mkdir kept
    fails 1 --allow-stale mailraftd --backup kept "node$1.json"
    is_empty kept
    mailraftd --backup kept --allow-stale "node$1.json" | grep ': stale backup'
    mailraftd --verify kept/* | grep "$FILLED"
    [[ ! -e kept/mailraft.prom ]]
}

# A new node saves its users up to half a second after it has learnt them. Without them, it serves no stale backup.
await_users() { # await_users ID
    await test -e "data$1/known-users"
}

pass_over() { # pass_over DEAD-ID
    cp "node$1.json" mailraft.json
    mailraft backup - --json 2>said | mailraftd --verify -
    grep '"stale":false.*"exit_status":0' said
    mailraft backup /dev/stdout | mailraftd --verify -
    fails 1 'make missing/b.snap' mailraft backup missing/b.snap
    [[ $(grep -c Requesting said) == 1 ]]
}

fetch_stale_by_the_tool() {
    mkdir kept
    if mailraft backup kept; then false; fi
    is_empty kept
    fails 3 'may be missing recent writes' mailraft backup kept --allow-stale | grep ': stale backup'
    mailraftd --verify kept/*
    [[ ! -e kept/mailraft.prom ]]
}

# The reader of the pipe holds the transfer up after its first byte.
disturb_a_transfer() {
    backup - --config node1.json | {
        dd bs=1 count=1
        cli -e FLUSHALL >&2
        cli -e SAVE >&2
        cli -e CLIENT KILL TYPE normal | grep -v ^0 >&2
        cat
    } | mailraftd --verify - | grep "$FILLED"
}

# Four backups wait in the middle of their files, because their pipes are not read.
that_is_one_too_many_is_refused_and_the_others_go_on() {
    for n in 1 2 3 4; do
        mkfifo go$n
        backup - --config node1.json | { dd bs=1 count=1 && touch began$n && cat go$n -; } |
            mailraftd --verify - >result$n &
        await test -e began$n
    done
    backup b.snap --config node1.json 2>said || status=$?
    for n in 1 2 3 4; do : >go$n; done
    wait
    [[ $status == 1 && $(<said) == *'try again later'* && $(cat result? | grep -c "$FILLED") == 4 ]]
    for n in 1 2 3 4 5; do backup - --config node1.json | head -c 1 >/dev/null || true; done
    backup b.snap --config node1.json
}

that_fails_leaves_the_last_one_and_the_metric_alone() {
    try=(mailraft backup kept/b.snap --replace --metrics-file kept/b.prom --config node1.json)
    mkdir kept
    echo old >kept/b.snap
    fails 1 'File too large' prlimit --fsize=1536000 "${try[@]}"
    kill -STOP "${PID[1]}"
    fails 4 'did not reply' "${try[@]}" --timeout 1
    mailraftd --backup kept/b.snap node1.json & # unlike the tool, it opens the file before the node replies
    await compgen -G 'kept/*.part'
    kill $!
    wait $! || (($? == 143))
    [[ $(ls kept) == b.snap && $(<kept/b.snap) == old ]]
    kill -CONT "${PID[1]}"
    "${try[@]}"
    mailraftd --verify kept/b.snap
    grep timestamp kept/b.prom
}

# These three get the path of a backup.
restore_from_input() { mailraftd --restore - node1.json < <(cat "$1"); }
restore_from_pipe() { mailraftd --restore <(cat "$1") node1.json; }
restore_from_inside() {
    install -D "$1" data1/b.snap
    touch data1/other
    fails 3 'contains other' mailraftd --restore data1/b.snap node1.json
    rm data1/other
    mv data1/b.snap data1/lock
    fails 3 rename mailraftd --restore data1/lock node1.json
    mv data1/lock data1/b.snap
    mailraftd --restore data1/b.snap node1.json
    cmp "$1" data1/b.snap
}

export_to() { # export_to FOLDER
    mailraft backup "$1/b.snap" --config node1.json
    cli --rdb "$1/dump.rdb"
    fails 1 'in use by process' mailraft restore "$1/b.snap" --config node1.json
}

restore_by_the_tool() {
    cp node1.json mailraft.json
    head -c 2000000 b.snap >cut.snap
    gzip -1 <b.snap >b.gz
    fails 1 cut.snap mailraft restore cut.snap
    fails 1 mailraft-move mailraft restore dump.rdb
    head -c -1 b.gz | fails 1 decompress mailraft restore -
    fails 2 'No such file' mailraft restore none
    mailraftd --verify b.gz
    mailraftd --verify - < <(cat b.gz)
    [[ ! -e data1 ]]
    mailraft restore b.gz | grep 'mailraft add 2'
    fails 1 'Nothing was restored' mailraft restore b.snap
    mkdir lone
    if ((UID == 0)); then chmod 755 .; chown nobody lone; fi
    mailraft restore b.snap --dir lone
    mailraftd --verify lone/mailraft-data | grep "$FILLED"
    [[ $(find lone -printf '%U\n' | sort -u | wc -l) == 1 ]]
}

refuse_bad_files() {
    rm -r data1
    head -c -1 b.snap >short.snap
    cat b.snap <(echo) >long.snap
    for case in 'newer:feature level' 'short:ends too early' 'long:something follows'; do
        file=${case%:*}.snap
        for from in "$file" -; do
            fails 3 "${case#*:}" mailraftd --verify "$from" <"$file"
            fails 3 "${case#*:}" mailraftd --restore "$from" node1.json <"$file"
        done
    done
    [[ ! -e data1 ]]
}

wrong_arguments_are_named() {
    fails 2 'needs a config file or --node' mailraftd --backup b
    fails 2 '--allow-stale needs --backup' mailraftd --allow-stale node1.json
    fails 2 'cannot be used with' mailraftd --backup b --check node1.json
    fails 2 HOST:PORT mailraftd --backup b --node 6379
    fails 2 'no client address' mailraftd --backup b node1.json
}

the_history_lists_the_changes_of_a_key_and_holds_each_moment() {
    past() { mailraftd --history data1 "$@"; }
    twice="redis.call('INCR', 'a') redis.call('INCR', 'a')"
    printf '%s\n' 'SET a 1' SAVE "EVAL \"$twice\" 0" 'SET b 1' 'MOVE a 2' SAVE | cli
    cli -n 2 PEXPIRE a 1
    await says expired past --key a
    cli FLUSHALL
    await says flushed past --key a
    past --key a >list
    changes='wrote db=0,wrote db=0,deleted db=0,wrote db=2,wrote db=2,expired db=2,flushed db=0 keys=2'
    [[ $(cut -d ' ' -f 3- list | paste -sd ,) == "begins,$changes,ends" && $(past | wc -l) == 3 ]]
    for keys in 1 2 3; do
        read -r time index _ < <(sed -n $((keys + 1))p list)
        for moment in "${index#*=}" "$time" "$(TZ=XYZ+5:30 date -d "$time" --rfc-3339=ns)"; do
            past --before "$moment" --backup old.snap 2>said
            [[ ! -s said ]]
            mailraftd --verify old.snap | grep " keys=$keys "
        done
    done
    fails 0 'warning: .* history ends at' past --before 2999-01-01T00:00:00Z --backup new.snap
    mailraftd --verify new.snap | grep ' keys=0 '
    for moment in 1 99999 2001-01-01T00:00:00Z; do
        fails 1 'does not cover' past --before $moment --backup no.snap
    done
    for moment in 0 '' 2030-01-31T14:05:00 2030-02-30T14:05:00Z; do
        fails 2 'is invalid' past --before "$moment" --backup no.snap
    done
    fails 2 'needs a file' past --before 2 --backup -
    fails 2 'use either --history' past --before 2
    fails 3 'needs a node.s data directory' mailraftd --history .
    [[ -z $(compgen -G '*no.snap*') ]]
}

get_an_rdb_file() { # get_an_rdb_file ID
    PORT[1]=${PORT[$1]}
    cli SETRANGE large 3000000 x
    cli -n 5 RPUSH list a b
    cli -n 5 EXPIRE list 9999
    cli SCRIPT LOAD 'return 1'
    cli --rdb dump.rdb
    redis-check-rdb dump.rdb | tee said
    for text in '33 keys read' '1 expires' 'Checksum OK'; do grep "$text" said; done
    fails 1 'feeds no replicas' cli SYNC
}

save_the_users() {
    printf '%s\n' 'ACL SETUSER saver on >swordfish +raft|backup +raft|fetch' 'ACL SETUSER default off' | cli
    echo swordfish >password
    fails 1 'needs a password' backup b.snap --config node1.json
    backup b.snap --user saver --password-file password --config node1.json
    grep -c saver b.snap
    if grep -r swordfish b.snap data1; then false; fi
}

get_back_in() {
    run() { # run CONFIG: in place of the last node
        if [[ -n $! ]]; then kill $!; wait $!; fi
        setpriv --pdeathsig KILL mailraftd "$1" >log &
    }
    rm -r data1
    mailraftd --restore b.snap node1.json
    sed 's/^{/{"unlock_default_user":true,/' node1.json >unlocked.json
    run node1.json
    await says NOAUTH cli DBSIZE
    run unlocked.json
    await says saver cli ACL USERS
    await grep 'has all rights' log
    await says OK cli ACL SETUSER default on
    run node1.json
    await says '^1$' cli DBSIZE
    kill $!
    wait $!
}
