# shellcheck shell=bash
# steps.sh - what the scripts that follow the manual share. They set MANUAL and WAIT_S.

fail() {
    echo "$*" >&2
    exit 1
}

block() { # block PAGE TEXT: prints the first block of code that contains the text. PAGE is a name such as "install".
    awk -v RS= -v text="$2" '/^    / && index($0 "\n", text) {print; found = 1; exit} END {exit !found}' \
        "$MANUAL/$1.md" || fail "$1 has no block with $2"
}

await() {
    local deadline=$((SECONDS + WAIT_S))
    echo "step: await $*"
    until "$@"; do
        ((SECONDS < deadline)) || fail "waited in vain for: $*"
        sleep 0.05
    done
}
