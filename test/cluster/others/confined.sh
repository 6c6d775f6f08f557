# shellcheck shell=bash
# confined.sh - the steps of the test in confined_test.c that needs other users.

CONFINE=$PWD/test/cluster/confine

# save_over OWNER:GROUP MODE: renews a dump with these rights, and prints the reply and the rights afterwards.
save_over() {
    chown "$1" dump.rdb
    chmod "$2" dump.rdb
    echo "$(cli SAVE | cut -c -3 | xargs) $(stat -c '%u:%g %a' dump.rdb)"
}

a_dump_keeps_its_owner_only_if_the_filter_allows_it() {
    "$CONFINE" redis mailraftd --port "${PORT[1]}" >log &
    await cli -e SET key value
    cli -e SAVE
    [[ $(save_over 4711:4712 644) == 'OK 0:0 644' ]]
    [[ $(save_over 4711:0 640) == 'OK 0:0 640' ]]
    [[ $(save_over 0:4712 640) == 'ERR 0:4712 640' ]] # that group could no longer read the dump
    await grep "Couldn't keep the group and mode of .*: Operation not permitted" log
    kill $!
    wait $!

    env --ignore-signal=CHLD "$CONFINE" mailraft mailraftd --port "${PORT[1]}" &
    await cli -e SET key value
    [[ $(save_over 4711:4712 640) == 'OK 4711:4712 640' ]]
}
