#!/usr/bin/env bash
# shell.sh FOLDER SCRIPT 'PORT...' 'PID...' 'FUNCTION ARGUMENT...' - calls a function of a script, for shell.h.
#
# The function runs in the cluster's folder, with the programs in its path. It fails if one of its commands does. Its
# background jobs are killed when it ends. ${PORT[ID]} and ${PID[ID]} are a node's port for clients and its process.
# shellcheck disable=SC2034 # the script uses these variables
exec >&2 8>&2
BASH_XTRACEFD=8 # so the trace stays out of the standard error that a step collects
WAIT_S=600 # shell.c ends the script sooner, unless it makes progress
MANUAL=$PWD/conf/manual
BLOCK=$PWD/test/cluster/lib/block
PATH=$(dirname "$(realpath "$MAILRAFTD")"):$PATH
read -ra PORT <<<"- $3"
read -ra PID <<<"- $4"
read -ra call <<<"$5"

cli() { redis-cli -p "${PORT[1]}" "$@"; }
says() { "${@:2}" | grep -- "$1"; } # says PATTERN COMMAND...

fails() { # fails STATUS PATTERN COMMAND...: it must end with this status, and print this on standard error
    local status=0
    "${@:3}" 2>said || status=$?
    cat said >&2
    ((status == $1))
    grep -q -- "$2" said
}

# shellcheck source=/dev/null
. test/cluster/lib/await.sh && . "$2"
cd "$1" || exit
trap 'kill -9 $(jobs -p) 2>/dev/null || :' EXIT
set -exo pipefail
"${call[@]}"
