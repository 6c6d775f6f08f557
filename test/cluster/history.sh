# shellcheck shell=bash
# history.sh - the steps of history_test.c.

# Writes and lists in turns, until 20 files are repacked and a needless snapshot is gone. No list may have a gap. Then
# the reader must list every write, and restore a moment whose snapshot is gone.
repack_and_read() { # repack_and_read READER
    cli -r 30 INCR count >/dev/null
    printf '%s\n' 'SETRANGE large 200000 x' SAVE 'INCR count' SAVE | cli
    needless=data1/history/snapshot/$(ls data1/snapshot)
    until [[ $(find data1/history/log -name '*.seg' -size 12k | wc -l) -ge 20 && ! -e $needless ]]; do
        cli -r 20 INCR count >/dev/null
        [[ $(mailraftd --history data1 | grep -c begins) == 1 ]]
    done
    until [[ $("$1" --history data1 --key count | tee list | grep -c wrote) == "$(cli GET count)" ]]; do :; done
    [[ $(grep -c begins list) == 1 ]]
    "$1" --history data1 --before "$(grep wrote list | sed -n '32s/.*index=\([0-9]*\).*/\1/p')" --backup old.snap
    mailraftd --verify old.snap | grep ' keys=3 '
    for field in wanted_seconds:3600 cut_short:0; do says "history_$field" cli INFO persistence; done
    await says 'history_seconds:[1-9]' cli INFO persistence
}
