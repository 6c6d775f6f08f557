#include "mailraftd/lone/directives.h"

#include <string.h>
#include <strings.h>

#include "mailraftd/config.h"

/* clang-format off */
#define TRANSLATED(names, form, usual)      {names, DIRECTIVE_TRANSLATED, VALUE_##form, usual, NULL}
#define LONE(names, form, usual)            {names, DIRECTIVE_LONE, VALUE_##form, usual, NULL}
#define HARMLESS(form, names)               {names, DIRECTIVE_HARMLESS, VALUE_##form, NULL, NULL}
#define WARNED(names, form, usual, reason)  {names, DIRECTIVE_WARNED, VALUE_##form, usual, reason}
#define LIMIT(names, usual, reason)         {names, DIRECTIVE_LIMIT, VALUE_TEXT, usual, reason}
#define REFUSED(names, form, usual, reason) {names, DIRECTIVE_REFUSED, VALUE_##form, usual, reason}
/* clang-format on */

#define USERS_ARE_DATA                                                                                                 \
    "mailraft stores users with the data, not in a config. Remove this directive, and create each user once with ACL " \
    "SETUSER"
#define FIXED_HASHES "a hash keeps the order of its fields only up to 128 fields and 20 KiB"
#define FIXED_SETS   "only a set of up to 512 integers is returned in the same order as by Redis"
#define FIXED_ZSETS  "the encoding of a sorted set, and so the order in which ZSCAN returns it, is not configurable"
#define FIXED_CIPHERS                                                                                                  \
    "the ciphers are not configurable: mailraft uses the TLS 1.3 ciphers, and the TLS 1.2 ciphers with forward "       \
    "secrecy and AEAD"
#define ONE_CERTIFICATE "a node has only one certificate: that of tls-cert-file and tls-key-file"

static const struct directive DIRECTIVES[] = {
    /* The addresses for clients, and their protection. */
    TRANSLATED("bind", WORDS, NULL),
    TRANSLATED("port", NUMBER, "6379"),
    TRANSLATED("unixsocket", TEXT, ""),
    TRANSLATED("unixsocketperm", TEXT, "0"),
    LONE("protected-mode", YES_NO, "yes"),
    TRANSLATED("requirepass", SECRET, ""),
    TRANSLATED("tls-port", NUMBER, "0"),
    TRANSLATED("tls-cert-file", TEXT, ""),
    TRANSLATED("tls-key-file", TEXT, ""),
    TRANSLATED("tls-ca-cert-file", TEXT, ""),
    TRANSLATED("tls-auth-clients", TEXT, "yes"),
    TRANSLATED("tls-protocols", WORDS, ""),
    TRANSLATED("enable-debug-command", TEXT, "no"),
    REFUSED("user", WORDS, NULL, USERS_ARE_DATA),
    REFUSED("aclfile", TEXT, "", USERS_ARE_DATA),
    REFUSED("rename-command", WORDS, NULL, /* lone.c takes the empty name */
            "commands can be disabled but not renamed: use \"\" as the new name. To allow a command for some clients "
            "only, use ACL SETUSER"),
    REFUSED("acl-pubsub-default", TEXT, "resetchannels",
            "new users have no access to Pub/Sub channels. Add allchannels to their ACL rules"),
    REFUSED("tls-auth-clients-user", TEXT, "off", "clients cannot log in with a certificate. Let them use AUTH"),
    REFUSED("tls-ca-cert-dir", TEXT, "",
            "put the CA certificates into one file, and set tls-ca-cert-file to that file"),
    REFUSED("tls-key-file-pass", SECRET, "",
            "encrypted private keys are not supported. Remove the passphrase with openssl pkey"),
    REFUSED("tls-ciphers", TEXT, "", FIXED_CIPHERS),
    REFUSED("tls-ciphersuites", TEXT, "", FIXED_CIPHERS),
    REFUSED("tls-groups", TEXT, "", "the groups for the key exchange are not configurable"),
    REFUSED("tls-expected-peer-name", WORDS, "",
            "a standalone node has no peers. The nodes of a cluster verify each other's certificates by themselves"),
    REFUSED("tls-alt-cert-file", TEXT, "", ONE_CERTIFICATE),
    REFUSED("tls-alt-key-file", TEXT, "", ONE_CERTIFICATE),
    REFUSED("tls-alt-key-file-pass", SECRET, "", ONE_CERTIFICATE),
    REFUSED("unixsocketgroup", TEXT, "",
            "set that group on the socket's directory instead, together with the directory's setgid bit"),
    REFUSED("socket-mark-id", NUMBER, "0",
            "mailraft does not mark sockets, so firewall rules that rely on the mark would not match"),
    REFUSED("rdma-port", NUMBER, "0", "RDMA is not supported"),
    WARNED("maxclients-reserved", TEXT, "0",
           "no connections are reserved by address. In a JSON config, listen.operator adds a port for operators"),
    HARMLESS(SECRET, "tls-client-key-file-pass"),
    HARMLESS(WORDS, "priority-subnets rdma-bind"),
    HARMLESS(TEXT, "bind-source-addr enable-module-command enable-protected-configs mptcp "
                   "max-new-connections-per-cycle max-new-tls-connections-per-cycle rdma-completion-vector "
                   "rdma-rx-size tcp-backlog tcp-keepalive tls-auto-reload-interval tls-client-cert-file "
                   "tls-client-key-file tls-cluster tls-dh-params-file tls-prefer-server-ciphers tls-replication "
                   "tls-session-cache-size tls-session-cache-timeout tls-session-caching"),

    /* The process. */
    TRANSLATED("include", TEXT, NULL),
    LONE("daemonize", YES_NO, "no"),
    TRANSLATED("supervised", TEXT, "no"),
    LONE("pidfile", TEXT, ""),
    LONE("logfile", TEXT, ""),
    TRANSLATED("availability-zone", TEXT, ""),
    TRANSLATED("loglevel", TEXT, "notice"),
    REFUSED("loadmodule", WORDS, NULL, "Redis modules are not supported"),
    REFUSED("sentinel", WORDS, NULL,
            "mailraft needs no separate Sentinel: a cluster elects its own leader, and every node can serve Sentinel "
            "clients"),
    WARNED("syslog-enabled", YES_NO, "no", "the log goes to standard output or to logfile"),
    WARNED("log-format", TEXT, "legacy", "the log format is not configurable"),
    WARNED("oom-score-adj", TEXT, "no", "set the OOM score in the service manager instead"),
    WARNED("locale-collate", TEXT, "", "strings are always compared byte by byte"),
    HARMLESS(WORDS, "ignore-warnings io-threads-client-types latency-tracking-info-percentiles oom-score-adj-values"),
    LONE("shutdown-on-sigint", WORDS, "default"),
    LONE("shutdown-on-sigterm", WORDS, "default"),
    HARMLESS(TEXT, "always-show-logo aof-rewrite-cpulist aof_rewrite_cpulist bgsave-cpulist "
                   "bgsave_cpulist bio-cpulist bio_cpulist commandlog-large-reply-max-len "
                   "commandlog-large-request-max-len commandlog-reply-larger-than commandlog-request-larger-than "
                   "crash-log-enabled crash-memcheck-enabled disable-thp dynamic-hz events-per-io-thread "
                   "extended-redis-compatibility hide-user-data-from-log hz io-threads io-threads-do-reads "
                   "jemalloc-bg-thread key-memory-histograms latency-tracking log-timestamp-format lookahead "
                   "prefetch-batch-max-size proc-title-template server-cpulist server_cpulist set-proc-title "
                   "shutdown-timeout slowlog-entry-max-argc slowlog-entry-max-string-len syslog-facility syslog-ident"),
    HARMLESS(TEXT, "config-rewrite-source-aware hotkeys-sampling-percentage hotkeys-top-k hotkeys-window-seconds "
                   "off-cpu-tracking priority-preemptive-poll-interval-us stream-stats"),
    HARMLESS(TEXT, "debug-context enable-debug-assert io-threads-always-active key-load-delay "
                   "lazyexpire-nested-arbitrary-keys loading-process-events-interval-bytes "
                   "min-io-threads-avoid-copy-reply min-string-size-avoid-copy-reply "
                   "min-string-size-avoid-copy-reply-threaded rdb-key-save-delay use-exit-on-panic watchdog-period"),

    /* The disk. Each write is durable, whatever these say. */
    TRANSLATED("dir", TEXT, NULL),
    TRANSLATED("ephemeral", YES_NO, "no"),
    LONE("dbfilename", TEXT, "dump.rdb"),
    TRANSLATED("appendfilename", TEXT, "appendonly.aof"),
    TRANSLATED("appenddirname", TEXT, "appendonlydir"),
    TRANSLATED("appendonly", YES_NO, "no"),
    LONE("save", NUMBERS, "3600 1"),
    REFUSED("preload-file", TEXT, "",
            "a new node imports only its dump or its append-only files. Put that data in their place in dir, or copy "
            "it into the running node with mailraft-move"),
    HARMLESS(TEXT, "backup-sealed-ttl backupdirname forkless-infrastructure-enabled forkless-policy"),
    HARMLESS(TEXT, "aof-disable-auto-gc aof-load-corrupt-tail-max-size aof-load-truncated "
                   "aof-rewrite-incremental-fsync aof-timestamp-enabled aof-use-rdb-preamble appendfsync "
                   "auto-aof-rewrite-min-size auto-aof-rewrite-percentage no-appendfsync-on-rewrite rdb-del-sync-files "
                   "rdb-save-incremental-fsync rdb-version-check rdbchecksum rdbcompression sanitize-dump-payload "
                   "stop-writes-on-bgsave-error"),

    /* The data, and limits. */
    TRANSLATED("databases", NUMBER, "16"),
    TRANSLATED("maxmemory", TEXT, "0"),
    REFUSED("import-mode", YES_NO, "no",
            "key expiry cannot be disabled. mailraft-move --follow postpones expiry by itself during a migration"),
    TRANSLATED("busy-reply-threshold lua-time-limit", NUMBER, "5000"),
    WARNED("proto-max-bulk-len", TEXT, NULL,
           "the request size limit is 32 MiB, or 8 MiB on a node with little memory. To change it, set "
           "max_request_bytes in a JSON config"),
    WARNED("lua-enable-insecure-api lua-enable-deprecated-api", YES_NO, "no", "the Lua sandbox is not configurable"),
    WARNED(
        "client-output-buffer-limit", WORDS,
        "normal 0 0 0|replica 256mb 64mb 60|slave 256mb 64mb 60|pubsub 32mb 8mb 60",
        "a subscriber may fall behind by 64 MiB (or 25% of a small node's memory), and other clients may leave replies "
        "unread for 30 seconds. To change these limits, set client_output_bytes and client_stall_ms in a JSON config"),
    LIMIT("hash-max-listpack-entries hash-max-ziplist-entries", "512", FIXED_HASHES),
    LIMIT("hash-max-listpack-value hash-max-ziplist-value", "64", FIXED_HASHES),
    LIMIT("set-max-intset-entries", "512", FIXED_SETS),
    LIMIT("set-max-listpack-entries", "128", FIXED_SETS),
    LIMIT("set-max-listpack-value", "64", FIXED_SETS),
    LIMIT("zset-max-listpack-entries zset-max-ziplist-entries", "128", FIXED_ZSETS),
    LIMIT("zset-max-listpack-value zset-max-ziplist-value", "64", FIXED_ZSETS),
    HARMLESS(TEXT, "bitmap-default-roaring hash-max-template-entries hash-min-template-entries "
                   "hash-rdb-load-max-template-entries hash-rdb-load-min-template-entries "
                   "hash-rdb-load-template-disassembly-threshold maxmemory-scripts"),
    HARMLESS(TEXT, "active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us active-defrag-ignore-bytes "
                   "active-defrag-max-scan-fields active-defrag-threshold-lower active-defrag-threshold-upper "
                   "active-expire-effort activedefrag activerehashing array-slice-size array-sparse-kmax "
                   "array-sparse-kmin client-query-buffer-limit hash-seed hll-sparse-max-bytes "
                   "lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del "
                   "lazyfree-lazy-user-flush lfu-decay-time lfu-log-factor list-compress-depth list-max-listpack-size "
                   "list-max-ziplist-entries list-max-ziplist-size list-max-ziplist-value lua-replicate-commands "
                   "maxmemory-clients maxmemory-eviction-tenacity maxmemory-samples stream-idmp-duration "
                   "stream-idmp-maxsize stream-node-max-bytes stream-node-max-entries "
                   "vset-force-single-threaded-execution"),

    /* Replicas and Redis Cluster. The harmless ones matter only together with a refused one. */
    REFUSED("replicaof slaveof", WORDS, "no one",
            "mailraft replicates with Raft instead. Create a cluster with mailraft init, or replicate from a Redis "
            "server with mailraft-move --follow"),
    REFUSED("min-replicas-to-write min-slaves-to-write", NUMBER, "0",
            "a standalone node has no replicas. In a cluster created by mailraft init, every write waits for a "
            "majority of the nodes"),
    REFUSED("cluster-enabled", YES_NO, "no",
            "mailraft does not shard data. To serve Redis Cluster clients, set \"present_as\": \"cluster\" in a JSON "
            "config"),
    HARMLESS(SECRET, "masterauth primaryauth"),
    HARMLESS(TEXT, "dual-channel-replication-enabled masteruser min-replicas-max-lag min-slaves-max-lag primaryuser "
                   "propagation-error-behavior repl-backlog-size repl-backlog-ttl repl-disable-tcp-nodelay "
                   "repl-diskless-load repl-diskless-sync repl-diskless-sync-delay repl-diskless-sync-max-replicas "
                   "repl-mptcp repl-ping-replica-period repl-ping-slave-period repl-timeout replica-announce-ip "
                   "replica-announce-port replica-announced replica-full-sync-buffer-limit "
                   "replica-ignore-disk-write-errors replica-ignore-maxmemory replica-lazy-flush replica-priority "
                   "replica-read-only replica-serve-stale-data slave-announce-ip slave-announce-port "
                   "slave-ignore-maxmemory slave-lazy-flush slave-priority slave-read-only slave-serve-stale-data "
                   "repl-rdb-channel repl-compression repl-compression-max-latency repl-throttling-enabled"),
    HARMLESS(TEXT, "cluster-allow-pubsubshard-when-down cluster-allow-reads-when-down cluster-allow-replica-migration "
                   "cluster-announce-bus-port cluster-announce-client-ipv4 cluster-announce-client-ipv6 "
                   "cluster-announce-client-port cluster-announce-client-tls-port cluster-announce-hostname "
                   "cluster-announce-human-nodename cluster-announce-ip cluster-announce-port "
                   "cluster-announce-tls-port cluster-blacklist-ttl cluster-compatibility-sample-ratio "
                   "cluster-config-file cluster-config-save-behavior cluster-databases cluster-link-sendbuf-limit "
                   "cluster-manual-failover-timeout cluster-migration-barrier cluster-node-timeout cluster-port "
                   "cluster-preferred-endpoint-type cluster-replica-no-failover cluster-replica-validity-factor "
                   "cluster-require-full-coverage cluster-slave-no-failover cluster-slave-validity-factor "
                   "cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len "
                   "cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled "
                   "cluster-message-gossip-perc cluster-ping-interval cluster-slot-migration-max-archived-tasks "
                   "cluster-slot-migration-sync-buffer-drain-timeout slot-migration-max-failover-repl-bytes "
                   "cluster-bus-port-protected-mode cluster-replica-priority"),
};

/* names: may be NULL. */
static bool has_name(const char *names, const char *name, size_t size)
{
    for (const char *at = names; at != NULL && *at != '\0'; at += strspn(at, " ")) {
        size_t length = strcspn(at, " ");
        if (length == size && strncasecmp(at, name, length) == 0)
            return true;
        at += length;
    }
    return false;
}

static enum value_form form_of(const struct config_key *key)
{
    if (key->kind == KEY_FLAG)
        return VALUE_YES_NO;
    if (key->kind == KEY_TEXT && key->restart >= RESTART_IF_CHANGED) /* cache-databases and redeliver-pops */
        return VALUE_WORDS;
    return (key->kind == KEY_WHOLE || key->kind == KEY_MILLISECONDS) && !key->is_lenient ? VALUE_NUMBER : VALUE_TEXT;
}

const struct directive *directive_find(const char *name)
{
    static struct directive copied[CONFIG_ROWS_MAX]; /* by row, so that each has one address */
    for (size_t i = 0; i < sizeof DIRECTIVES / sizeof *DIRECTIVES; i++)
        if (has_name(DIRECTIVES[i].names, name, strlen(name)))
            return &DIRECTIVES[i];
    struct directive *directive = copied;
    CONFIG_FOR_EACH (row, CONFIG_KEYS) {
        *directive = (struct directive){.names = row->key->redis, DIRECTIVE_COPIED, form_of(row->key)};
        if (has_name(row->key->redis, name, strlen(name)) || has_name(row->key->valkey, name, strlen(name)))
            return directive;
        directive++;
    }
    return NULL;
}

struct config_row directive_setting(const struct directive *directive)
{
    CONFIG_FOR_EACH (row, CONFIG_KEYS)
        if (has_name(row->key->redis, directive->names, strcspn(directive->names, " ")))
            return *row;
    return (struct config_row){.key = NULL};
}
