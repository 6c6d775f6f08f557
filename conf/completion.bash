# Completes the options of mailraftd, which it takes from --help. Bash itself completes the names of files.
_mailraftd() {
    COMPREPLY=()
    if [[ $3 == --id || $3 == --reach || $3 == --node || $3 == --timeout ]]; then
        compopt +o default
    elif [[ $2 == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$("$1" --help 2>/dev/null | grep -oE -- '--[a-z-]+' | sort -u)" -- "$2")
    fi
}
complete -o default -F _mailraftd mailraftd
