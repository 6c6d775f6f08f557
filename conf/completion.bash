# Completes the options of mailraftd and mailraft-move, which it takes from --help. Bash completes the names of files.
_mailraftd() {
    COMPREPLY=()
    if [[ $3 =~ ^--(id|reach|node|timeout|db|match|queue|tolerance|user|key|before|committed)$ ]]; then
        compopt +o default
    elif [[ $2 == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$("$1" --help 2>/dev/null | grep -oE -- '--[a-z-]+' | sort -u)" -- "$2")
    fi
}
complete -o default -F _mailraftd mailraftd mailraft-move

# Completes the commands and options of mailraft. Its --help lists each after two spaces, an option with its value.
_mailraft() {
    local commands command="" word help
    COMPREPLY=()
    commands=$("$1" --help 2>/dev/null | sed -n 's/^  \([a-z][a-z-]*\) .*/\1/p')
    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        [[ $word == -- ]] && return
        [[ -z $command && $'\n'$commands$'\n' == *$'\n'"$word"$'\n'* ]] && command=$word
    done
    help=$("$1" ${command:+"$command"} --help 2>/dev/null)
    if [[ $3 == --* && $help =~ $'\n  '"$3 "([A-Z_]+) ]]; then
        [[ ${BASH_REMATCH[1]} =~ FILE|FOLDER|PATH|DIR ]] || compopt +o default
    elif [[ $2 == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$(sed -n 's/^  \(--[a-z-]*\) .*/\1/p' <<<"$help")" -- "$2")
    elif [[ -z $command ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$commands" -- "$2")
    fi
}
complete -o default -F _mailraft mailraft
