# shellcheck shell=bash
# steps.sh - what the scripts that follow the manual share. They set MANUAL and WAIT_S.
# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/await.sh"

BLOCK=$(realpath "$(dirname "${BASH_SOURCE[0]}")/block")

fail() {
    echo "$*" >&2
    exit 1
}

block() { # block PAGE TEXT: prints the first block of code that contains the text. PAGE is a name such as "install".
    "$BLOCK" "$MANUAL/$1.md" "$2" || exit
}

# ---- Warnings ----

# A busy machine can make these true at any time, but not for a node that was told to stop.
BUSY='o leader answers|Writes wait, because the disk|within one second'
applying=()

applies() { applying+=(-e "$1"); } # applies PATTERN: the recipe gives cause for this warning

nodes_join() { applies 'This node is not a member yet|Our data folder is not known to the cluster'; }

check_warnings() { # check_warnings FILE...: fails if logs or the tool's output have a warning that does not apply
    if awk -v busy="$BUSY" 'FNR == 1 || /Read the log/ {stops = 0} /Stopping cause/ {stops = 1}
            /level=(warn|error)$|^mailraft.*: warning/ && ($0 !~ busy || stops)' "$@" |
        grep -vE -e '^$' "${applying[@]}"; then
        fail 'these warnings do not apply'
    fi
}
