#!/bin/sh
# The entry point of the image, which manual/containers.md describes.
#
#   [OPTION]... with a mounted config      runs that member of a cluster
#   [REDIS.conf] [--DIRECTIVE VALUE]...    runs a lone node
#   PROGRAM [ARGUMENT]...                  runs that program
#
# Under the names redis-server, valkey-server and run.sh, it takes only the first two forms. Under the names mailraft
# and valkey-cli, it runs these tools. A lone node calls it back as mailraft-check, because only the node can read its
# arguments: one of them may be a pipe.
#
# In the image drop-in, all of this runs as root. The node becomes MAILRAFT_RUN_AS before it opens its data or a port.
set -eu

CONFIG=/etc/mailraft/mailraft.json
VOLUME=/var/lib/mailraft
PLACES="/data /bitnami/redis/data /bitnami/valkey/data /var/lib/redis /var/lib/valkey" # the volumes of other images
LONE_CONFIG=/dev/shm/mailraft.json # has no secrets. This folder can be written even in a read-only container
MAILRAFT_CHECK_PROGRAM=/usr/local/bin/mailraft-check # also tells the node that it runs in the image

say() { echo "mailraft: $*" >&2; }

# Returns whether the container was meant to be a member. Such a one must never become a lone leader.
is_member() {
    case ${1:-} in --id | --id=*) return 0 ;; esac
    [ -e $CONFIG ] || [ -e $VOLUME/identity ] || mountpoint -q ${CONFIG%/*}
}

# ---- The folder of a lone node ----

has_node() { # has_node FOLDER
    for identity in "$1"/mailraft-data*/identity; do
        [ ! -e "$identity" ] || return 0
    done
    [ -e "$1/mailraft-data" ]
}

# Returns whether a folder, or one above it, keeps us out.
is_closed() {
    if [ -d "$1" ]; then
        [ ! -r "$1" ] || [ ! -x "$1" ]
    else
        is_closed "$(dirname "$1")"
    fi
}

# A closed folder of the image itself is empty.
has_files() { { is_closed "$1" && is_in_volume "$1"; } || [ -n "$(ls -A -I lost+found "$1" 2>/dev/null)" ]; }

# The folder need not exist, because a volume may be mounted above it.
is_in_volume() {
    if [ -d "$1" ]; then
        [ "$(findmnt -n -o TARGET -T "$1")" != / ]
    else
        is_in_volume "$(dirname "$1")"
    fi
}

# A volume at /data that is not writable is refused later. Other such volumes may just be left over in an old setup.
is_free_volume() {
    is_in_volume "$1" || return 1
    if [ "$1" = /data ] || { mkdir -p "$1" 2>/dev/null && [ -w "$1" ]; }; then
        return 0
    fi
    say "warning: $1 is not used, because the user $(id -u) cannot write to it"
    return 1
}

first_place() { # first_place TEST: prints the first of the places that passes the test
    for place in $PLACES; do
        if "$1" "$place"; then
            echo "$place"
            return 0
        fi
    done
    return 1
}

# Leaves /data for the place that has the node's data, or else files, or else a volume. The image's own volume is last.
choose_folder() {
    [ "$PWD" = /data ] || return 0
    if has_node $VOLUME || ! folder=$(first_place has_node); then
        folder=$(first_place has_files || first_place is_free_volume || echo $VOLUME)
        if has_files $VOLUME && [ "$folder" != $VOLUME ] && ! has_files /data && ! is_in_volume /data; then
            say "warning: $folder is not used, because $VOLUME already has files." \
                "Move them to $folder to keep the node's data, or remove them to use the data in $folder"
            folder=$VOLUME
        fi
    fi
    if is_closed "$folder"; then # check_folder refuses this, unless the node has another --dir
        folder=$VOLUME
    fi
    cd "$folder" 2>/dev/null || true
}

refuse_unwritable() {
    say "the user $(id -u) cannot write to $1. Make that user the owner with chown, or run as the owner with --user"
    [ -n "${MAILRAFT_RUN_AS:-}" ] || say "the image built with --target drop-in runs chown automatically"
    case $1 in /bitnami/*) say "the volumes of Bitnami's images need --user 1001" ;; esac
    exit 3
}

check_folder() { # check_folder FOLDER: checks the folder in which a lone node makes mailraft-data
    for other in $PLACES $VOLUME; do
        if has_node "$other" && ! has_node "$1"; then
            say "the node would start empty in $1, but $other has its data. Move mailraft-data, or add --dir $other"
            exit 3
        elif [ "$other" != "$1" ] && [ "$other" != $VOLUME ] && ! has_node "$1" && has_files "$other"; then
            [ "$1" != $VOLUME ] || ! is_closed "$other" || refuse_unwritable "$other"
            say "warning: the node does not read the files in $other. To use that directory, add --dir $other"
        fi
    done
    [ -w "$1" ] || has_node "$1" || refuse_unwritable "$1"
    is_in_volume "$1" || say "warning: $1 is not on a volume, so the data will be lost when this container is removed"
}

# ---- The owners of files ----

drops_root() { [ -n "${MAILRAFT_RUN_AS:-}" ] && [ "$(id -u)" = 0 ]; }

# Returns whether root has the capabilities SETUID and SETGID, but not DAC_OVERRIDE. It then sees less than our user.
can_only_drop_root() { [ $((0x$(sed -n 's/^CapEff:\t//p' /proc/self/status) & 0xc2)) = $((0xc0)) ]; }

# Gives a file or a folder to our user, unless all users may write to it. Symbolic and hard links are skipped, because
# they may lead out of the data folder. A failure is no reason to stop, because the user may have access all the same.
give() { # give PATH [OPTION_OF_FIND]...
    [ -e "$1" ] && [ "$(realpath "$1")" = "$1" ] || return 0
    PATH=/usr/bin find "$@" -xdev -name lost+found -prune -o \( -type d -o -type f -links 1 \) ! -perm -o=rw \
        ! -user "$MAILRAFT_RUN_AS" -execdir chown -h "$MAILRAFT_RUN_AS" {} + || true
}

can_our_user_read() {
    setpriv --reuid "$MAILRAFT_RUN_AS" --regid "$(id -g "$MAILRAFT_RUN_AS")" --init-groups test -r "$1" 2>/dev/null
}

setting() { # setting KEY DEFAULT: prints a string value of the config in $json
    printf '%s\n' "$json" | sed -n "s|^ *\"$1\": *\"\(.*\)\",\?\$|\1|p" | grep . || echo "$2"
}

path_of() { # path_of KEY DEFAULT: prints the path that a file name of the config has in $folder
    name=$(setting "$@")
    name=${name#"$folder"/}
    echo "$folder/${name#./}"
}

# Gives away $folder and the node's files. A node that has its own data only reads the dump and replaces it, and a
# chown would make a download by redis-cli look like a restored backup. So that dump keeps its owner if it is readable.
give_lone_files() {
    give "$data_dir"
    append_folder=$(path_of appenddirname appendonlydir)
    for file in "$folder"/mailraft-data*.owner "$(path_of appendfilename appendonly.aof)" \
        "$append_folder/$(setting appendfilename appendonly.aof)"* "$append_folder" "$folder"; do
        give "$file" -maxdepth 0
    done
    dump=$(path_of dbfilename dump.rdb)
    if [ ! -e "$data_dir/identity" ] || ! can_our_user_read "$dump"; then
        give "$dump" -maxdepth 0
    fi
}

# ---- The variables of Bitnami's images ----

is_yes() {
    case $1 in [Yy][Ee][Ss] | [Tt][Rr][Uu][Ee] | 1) ;; *) return 1 ;; esac
}

# Other setups have such variables, too, but only for their own command lines.
is_bitnami() {
    [ -n "${ALLOW_EMPTY_PASSWORD:-}" ] || is_in_volume /bitnami/redis/data || is_in_volume /bitnami/valkey/data
}

bitnami() { # bitnami NAME: prints REDIS_NAME, or else VALKEY_NAME
    printenv "REDIS_$1" | grep . || printenv "VALKEY_$1" || true
}

# Prints the settings of such a setup that may protect its server, and that we do not read.
unread_protection() {
    ! is_yes "$(bitnami TLS_ENABLED)" || echo REDIS_TLS_ENABLED
    for file in /opt/bitnami/*/mounted-etc/*.conf; do
        case $* in *"$file"*) ;; *) [ ! -e "$file" ] || echo "$file" ;; esac
    done
}

# Refuses to start a new node with less protection than the variables ask for. A node with data only warns.
refuse_unread_protection() {
    if is_yes "$(bitnami TLS_ENABLED)" && [ -z "$(setting cert_file '')" ]; then
        say "REDIS_TLS_ENABLED is not supported, so the node would serve without TLS. Set tls-port, tls-cert-file," \
            "tls-key-file and tls-ca-cert-file with flags or in a config, or remove the variable"
        exit 2
    fi
}

# ALLOW_EMPTY_PASSWORD must not open a server that had a password.
take_bitnami_password() {
    MAILRAFT_DEFAULT_PASSWORD=$(bitnami PASSWORD)
    MAILRAFT_DEFAULT_PASSWORD_FILE=$(bitnami PASSWORD_FILE)
    MAILRAFT_DEFAULT_ACLFILE=$(bitnami ACLFILE)
    export MAILRAFT_DEFAULT_PASSWORD MAILRAFT_DEFAULT_PASSWORD_FILE MAILRAFT_DEFAULT_ACLFILE
}

warn_if_set() { # warn_if_set NAME...
    for name; do
        case $(bitnami "$name") in '' | no | master | primary) ;; *)
            say "warning: the variable REDIS_$name or VALKEY_$name is ignored" ;;
        esac
    done
}

# ---- A lone node ----

# Without a password, a node tells clients on other machines why it does not serve them.
prepare_lone_node() { # prepare_lone_node [ARGUMENT]...
    mode=${MAILRAFT_PROTECTED_MODE:-}
    if is_bitnami; then
        take_bitnami_password
        warn_if_set REPLICATION_MODE
        for setting in $(unread_protection "$@"); do
            say "warning: $setting is ignored, and so is ALLOW_EMPTY_PASSWORD. Pass flags, or the path of a config"
            mode=${mode:-yes}
        done
        ! is_yes "${ALLOW_EMPTY_PASSWORD:-}" || mode=${mode:-no}
    fi
    case $mode in '' | [Yy][Ee][Ss]) mode=deny ;; esac
    export MAILRAFT_PROTECTED_MODE="$mode" MAILRAFT_CHECK_PROGRAM
}

run_lone_node() {
    prepare_lone_node "$@"
    is_bitnami || exec mailraftd "$@"
    set -f # the words of variables are no patterns
    for command in $(bitnami DISABLE_COMMANDS | tr , ' '); do
        set -- "--rename-command $command ''" "$@"
    done
    case " $* " in # flags would overrule a redis.conf
    *'.conf '* | *' - '* | *' /dev/stdin '* | *' /dev/fd/'*) warn_if_set PORT_NUMBER ;;
    *)
        [ -z "$(bitnami PORT_NUMBER)" ] || set -- "--port=$(bitnami PORT_NUMBER)" "$@"
        [ "$(bitnami AOF_ENABLED)" = no ] || set -- --appendonly=yes "$@" # the default of those images
        ;;
    esac
    # shellcheck disable=SC2046 # the variable has several words
    exec mailraftd "$@" $(bitnami EXTRA_FLAGS)
}

# Under its own name, the server gets no further flags, because they would not fit its other tasks.
run_mailraftd() {
    if is_bitnami && [ -n "$(bitnami EXTRA_FLAGS)" ]; then
        ALLOW_EMPTY_PASSWORD=no # those flags may have the password
    fi
    ! is_bitnami || warn_if_set DISABLE_COMMANDS EXTRA_FLAGS PORT_NUMBER
    prepare_lone_node "$@"
    exec mailraftd "$@"
}

# Gets the node's config on standard input. Checks and prepares its folder, and leaves the config for the tool.
check_lone_node() {
    json=$(cat)
    data_dir=$(setting data_dir /)
    folder=$(dirname "$data_dir")
    [ ! -d "$folder" ] || check_folder "$folder" # an ephemeral node's directory does not exist yet
    ! is_bitnami || has_node "$folder" || refuse_unread_protection
    if drops_root && is_in_volume "$folder"; then # the image's own files stay root's, whatever a config names
        give_lone_files
    fi
    printf '%s\n' "$json" >$LONE_CONFIG || say "warning: the mailraft command will need --url"
    case $json in *'"requirepass"'*) exit 0 ;; esac
    [ -z "$(bitnami PASSWORD)$(bitnami PASSWORD_FILE)" ] ||
        say "warning: REDIS_PASSWORD and VALKEY_PASSWORD are not used. Set MAILRAFT_PASSWORD instead"
    exit 0
}

# ---- The tools ----

# Runs the tool with the config of the lone node, unless the user names another cluster or needs none.
run_tool() {
    ! is_bitnami || take_bitnami_password
    words=" $* "
    case ${words%% -- *} in # the words after -- belong to the command of a lock
    '  ' | ' init '* | ' help '* | *' --url'* | *' --config'*) exec /usr/bin/mailraft "$@" ;;
    esac
    if [ ! -e $LONE_CONFIG ] || [ -e mailraft.json ] || [ -n "${MAILRAFT_URL:-}" ]; then
        exec /usr/bin/mailraft "$@"
    fi
    exec /usr/bin/mailraft --config $LONE_CONFIG "$@"
}

# redis-cli does the same, but has other names for the password's variable and for URLs.
run_valkey_cli() {
    [ -z "${VALKEYCLI_AUTH:-}" ] || export REDISCLI_AUTH="$VALKEYCLI_AUTH"
    previous=
    for word; do
        shift
        case $previous:$word in -u:valkey://* | -u:valkeys://*) word=redis${word#valkey} ;; esac
        set -- "$@" "$word"
        previous=$word
    done
    exec redis-cli "$@"
}

# ---- The choice ----

if drops_root && can_only_drop_root; then
    exec setpriv --reuid "$MAILRAFT_RUN_AS" --regid "$(id -g "$MAILRAFT_RUN_AS")" --init-groups "$0" "$@"
fi

case ${0##*/} in
mailraft) run_tool "$@" ;;
mailraft-check) check_lone_node ;;
valkey-cli) run_valkey_cli "$@" ;;
redis-server | valkey-server) # the version depends on the program's name, which only bash can set
    case $* in -v | --version) exec bash -c 'exec -a "$0" mailraftd --version' "$0" ;; esac
    ;;
run.sh) ;;
*)
    if [ $# -gt 0 ] && [ "${1#-}" = "$1" ] && [ "${1%.conf}" = "$1" ]; then
        choose_folder
        [ "$1" = mailraftd ] || exec "$@"
        shift
        run_mailraftd "$@"
    fi
    ;;
esac

if is_member "$@"; then
    [ -e $CONFIG ] ||
        say "a cluster config is required if there is --id, a mount at ${CONFIG%/*}, or cluster data in $VOLUME"
    [ "$PWD" != /data ] || cd /
    ! drops_root || give $VOLUME -maxdepth 0
    export MAILRAFT_CHECK_PROGRAM
    exec mailraftd $CONFIG "$@"
fi

choose_folder
run_lone_node "$@"
