# shellcheck shell=bash disable=SC2317 # carry_over calls the functions of its caller
# release.sh - the steps of release_test.c. Each test gets a mailraftd and its feature level, and then the mailraftd
# that takes over, and its level. One of the two is today's.

# A crashed node of the first program must go on with the second. The caller defines `start`, which runs a mailraftd.
# For a downgrade, `start` also gets the level at which it must hold today's program.
carry_over() {
    if [[ $1 == "$(realpath "$(command -v mailraftd)")" ]]; then
        start "$1" "$2" &
    else
        start "$1" &
    fi
    await says "raft_feature_level:$2" cli INFO raft
    printf '%s\n' 'RPUSH list saved' SAVE 'RPUSH list logged' 'ACL SETUSER shop on >k3 ~l* +@read' | cli
    for count in 1 2; do
        kill -9 $!
        wait $! || :
        start "$3" &
        await says "raft_feature_level:$4" cli INFO raft
        [[ $(cli --user shop --pass k3 LRANGE list 0 -1 | xargs) == 'saved logged' && $(cli INCR count) == "$count" ]]
    done
}

# The dump stays beside the folder. If it were taken over again, the later writes would be lost.
open_a_lone_node() {
    start() { exec "$1" --port "${PORT[1]}" ${2:+--feature-level-max "$2"}; }
    ln -s "$(command -v redis-check-rdb)" redis-server
    start ./redis-server &
    await cli -e SET dumped yes
    cli SHUTDOWN SAVE
    wait $!
    carry_over "$@"
    [[ $(cli GET dumped) == yes ]]
}

run_and_grow_the_folders_of_init() {
    cli() { REDISCLI_AUTH=$(<c/client/password) redis-cli --tls --cacert c/client/ca.crt -p "${PORT[1]}" "$@"; }
    start() {
        sed -i '/feature_level_max/d' c/node1/mailraft.json
        [[ -z ${2:-} ]] || sed -i "1a \"feature_level_max\": $2," c/node1/mailraft.json
        exec "$1" c/node1/mailraft.json
    }
    "${1%/*}/mailraft" init "127.0.0.1:${PORT[1]}" --dir c
    sed -Ei "/peer/s/:[0-9]+/:${PORT[2]}/; /operator/s/:[0-9]+/:${PORT[3]}/; /admin/s/:[0-9]+/:${PORT[4]}/" \
        c/node1/mailraft.json
    carry_over "$@"
    "${3%/*}/mailraft" init --add 127.0.0.2 --dir c
    "$3" --check c/node2/mailraft.json
}

check_the_configs_of_init() {
    init() { "${1%/*}/mailraft" init "${@:2}"; }
    init "$1" --dir all --sentinel --cloud --queues --priorities 1,2,3 --zones a,b,c 127.0.0.{1,2,3}
    init "$1" --dir all --add 127.0.0.4
    init "$1" --dir all --replace 2 127.0.0.5
    "$1" --port "${PORT[1]}" --maxmemory 64mb &
    await cli -e SET key value
    init "$1" --dir grown --grow mailraft-data --url "redis://127.0.0.1:${PORT[1]}" "127.0.0.1:${PORT[1]}" 127.0.0.2
    for config in all/node{1..5}/mailraft.json grown/node{1,2}/mailraft.json; do
        "$3" --check "$config"
    done
}

restore_a_backup() {
    "$1" --port "${PORT[1]}" --feature-level-max "$2" &
    await cli -e RPUSH list saved
    "$1" --backup file --node "127.0.0.1:${PORT[1]}"
    kill $!
    wait $!
    "$3" --restore file node1.json
    "$3" node1.json &
    await says saved cli LRANGE list 0 -1
}
