# Completes the options of mailraftd and mailraft-move, which it takes from --help. Bash completes the names of files.
_mailraftd() {
    COMPREPLY=()
    if [[ $3 =~ ^--(id|reach|node|timeout|db|match|tolerance|user|key|before)$ ]]; then
        compopt +o default
    elif [[ $2 == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$("$1" --help 2>/dev/null | grep -oE -- '--[a-z-]+' | sort -u)" -- "$2")
    fi
}
complete -o default -F _mailraftd mailraftd mailraft-move
