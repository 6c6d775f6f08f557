# shellcheck shell=bash
# await.sh - how the tests' scripts wait.

await() { # await COMMAND...: repeats the command until it succeeds. Ends the script after $WAIT_S seconds.
    local - deadline=$((SECONDS + WAIT_S))
    set +x
    echo "step: await $*" >&"${BASH_XTRACEFD:-1}" # a script with a trace may use its output for other things
    until "$@"; do
        ((SECONDS < deadline)) || { echo "waited in vain for: $*" >&2 && exit 1; }
        sleep "${PAUSE_S:-0.05}"
    done
}
