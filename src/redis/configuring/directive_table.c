#include "redis/configuring/directive_table.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "config/config_keys.h"

/* clang-format off */
#define TRANSLATED(names, form, usual)      {names, DIRECTIVE_TRANSLATED, VALUE_##form, usual, NULL, NULL, false}
#define LONE(names, form, usual)            {names, DIRECTIVE_LONE, VALUE_##form, usual, NULL, NULL, false}
#define HARMLESS(form, names)               {names, DIRECTIVE_HARMLESS, VALUE_##form, NULL, NULL, NULL, false}
#define WARNED(names, form, usual, reason)  {names, DIRECTIVE_WARNED, VALUE_##form, usual, reason, NULL, false}
#define REFUSED(names, form, usual, reason) {names, DIRECTIVE_REFUSED, VALUE_##form, usual, reason, NULL, false}

/* CONFIG can read and set these. The first two are harmless, and the others get a warning. */
#define IGNORED(names, form, shown)         {names, DIRECTIVE_HARMLESS, VALUE_##form, NULL, NULL, shown, false}
#define FLAG(names, shown)                  {names, DIRECTIVE_HARMLESS, VALUE_TEXT, NULL, NULL, shown, true}
#define MISSED(names, form, usual, reason)  {names, DIRECTIVE_WARNED, VALUE_##form, usual, reason, usual, false}
#define LIMIT(names, usual, reason)         {names, DIRECTIVE_LIMIT, VALUE_TEXT, usual, reason, usual, false}
/* clang-format on */

#define FIXED_HASHES "a hash keeps the order of its fields only up to 512 fields and 64 KiB"
#define FIXED_SETS   "only a set of up to 512 integers is returned in the same order as by Redis"
#define FIXED_ZSETS  "the encoding of a sorted set, and so the order in which ZSCAN returns it, is not configurable"
#define FIXED_CIPHERS                                                                                                  \
    "the ciphers are not configurable: mailraft uses the TLS 1.3 ciphers, and the TLS 1.2 ciphers with forward "       \
    "secrecy and AEAD"
#define ONE_CERTIFICATE "a node has only one certificate: that of tls-cert-file and tls-key-file"

const struct directive DIRECTIVES[] = {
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
    TRANSLATED("user", WORDS, NULL),
    LONE("aclfile", TEXT, ""),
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
    IGNORED("bind-source-addr", TEXT, ""),
    IGNORED("enable-module-command", TEXT, "no"),
    IGNORED("enable-protected-configs", TEXT, "no"),
    IGNORED("max-new-connections-per-cycle", TEXT, "10"),
    IGNORED("max-new-tls-connections-per-cycle", TEXT, "1"),
    IGNORED("tcp-backlog", TEXT, "511"),
    IGNORED("tcp-keepalive", TEXT, "300"),
    IGNORED("tls-client-cert-file", TEXT, ""),
    IGNORED("tls-client-key-file", TEXT, ""),
    FLAG("tls-cluster", "no"),
    IGNORED("tls-dh-params-file", TEXT, ""),
    FLAG("tls-prefer-server-ciphers", "no"),
    FLAG("tls-replication", "no"),
    IGNORED("tls-session-cache-size", TEXT, "20480"),
    IGNORED("tls-session-cache-timeout", TEXT, "300"),
    FLAG("tls-session-caching", "yes"),
    HARMLESS(TEXT, "mptcp rdma-completion-vector rdma-rx-size tls-auto-reload-interval"),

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
    MISSED("syslog-enabled", YES_NO, "no", "the log goes to standard output or to logfile"),
    TRANSLATED("log-format", TEXT, "legacy"),
    MISSED("oom-score-adj", TEXT, "no", "set the OOM score in the service manager instead"),
    MISSED("locale-collate", TEXT, "", "strings are always compared byte by byte"),
    IGNORED("ignore-warnings", WORDS, ""),
    IGNORED("latency-tracking-info-percentiles", WORDS, "50 99 99.9"),
    IGNORED("oom-score-adj-values", WORDS, "0 200 800"),
    HARMLESS(WORDS, "io-threads-client-types"),
    LONE("shutdown-on-sigint", WORDS, "default"),
    LONE("shutdown-on-sigterm", WORDS, "default"),
    FLAG("always-show-logo", "no"),
    IGNORED("aof-rewrite-cpulist aof_rewrite_cpulist", TEXT, ""),
    IGNORED("bgsave-cpulist bgsave_cpulist", TEXT, ""),
    IGNORED("bio-cpulist bio_cpulist", TEXT, ""),
    FLAG("crash-log-enabled", "yes"),
    FLAG("crash-memcheck-enabled", "yes"),
    FLAG("disable-thp", "yes"),
    FLAG("dynamic-hz", "yes"),
    FLAG("hide-user-data-from-log", "no"),
    IGNORED("hz", TEXT, "10"),
    IGNORED("io-threads", TEXT, "1"),
    FLAG("io-threads-do-reads", "no"),
    FLAG("jemalloc-bg-thread", "yes"),
    FLAG("latency-tracking", "yes"),
    IGNORED("proc-title-template", TEXT, "{title} {listen-addr} {server-mode}"),
    IGNORED("server-cpulist server_cpulist", TEXT, ""),
    FLAG("set-proc-title", "yes"),
    IGNORED("shutdown-timeout", TEXT, "10"),
    IGNORED("syslog-facility", TEXT, "local0"),
    IGNORED("syslog-ident", TEXT, "redis"),
    HARMLESS(
        TEXT,
        "commandlog-large-reply-max-len commandlog-large-request-max-len commandlog-reply-larger-than "
        "commandlog-request-larger-than events-per-io-thread extended-redis-compatibility key-memory-histograms "
        "log-timestamp-format lookahead prefetch-batch-max-size slowlog-entry-max-argc slowlog-entry-max-string-len"),
    HARMLESS(TEXT, "config-rewrite-source-aware hotkeys-sampling-percentage hotkeys-top-k hotkeys-window-seconds "
                   "off-cpu-tracking priority-preemptive-poll-interval-us stream-stats"),
    IGNORED("key-load-delay", TEXT, "0"),
    IGNORED("loading-process-events-interval-bytes", TEXT, "2097152"),
    IGNORED("rdb-key-save-delay", TEXT, "0"),
    FLAG("use-exit-on-panic", "no"),
    IGNORED("watchdog-period", TEXT, "0"),
    HARMLESS(
        TEXT,
        "debug-context enable-debug-assert io-threads-always-active lazyexpire-nested-arbitrary-keys "
        "min-io-threads-avoid-copy-reply min-string-size-avoid-copy-reply min-string-size-avoid-copy-reply-threaded"),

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
    FLAG("aof-disable-auto-gc", "no"),
    FLAG("aof-load-truncated", "yes"),
    FLAG("aof-rewrite-incremental-fsync", "yes"),
    FLAG("aof-timestamp-enabled", "no"),
    FLAG("aof-use-rdb-preamble", "yes"),
    IGNORED("auto-aof-rewrite-min-size", TEXT, "67108864"),
    IGNORED("auto-aof-rewrite-percentage", TEXT, "100"),
    FLAG("no-appendfsync-on-rewrite", "no"),
    FLAG("rdb-del-sync-files", "no"),
    FLAG("rdb-save-incremental-fsync", "yes"),
    FLAG("rdbchecksum", "yes"),
    FLAG("rdbcompression", "yes"),
    IGNORED("sanitize-dump-payload", TEXT, "no"),
    FLAG("stop-writes-on-bgsave-error", "yes"),
    HARMLESS(TEXT, "aof-load-corrupt-tail-max-size appendfsync rdb-version-check"),

    /* The data, and limits. */
    TRANSLATED("databases", NUMBER, "16"),
    TRANSLATED("maxmemory", TEXT, "0"),
    REFUSED("import-mode", YES_NO, "no",
            "key expiry cannot be disabled. mailraft-move --follow postpones expiry by itself during a migration"),
    TRANSLATED("busy-reply-threshold lua-time-limit", NUMBER, "5000"),
    WARNED("proto-max-bulk-len", TEXT, NULL,
           "the request size limit is 32 MiB, or 8 MiB on a node with little memory. To change it, set "
           "max_request_bytes in a JSON config"),
    MISSED("lua-enable-insecure-api lua-enable-deprecated-api", YES_NO, "no", "the Lua sandbox is not configurable"),
    {"client-output-buffer-limit", DIRECTIVE_WARNED, VALUE_WORDS,
     "normal 0 0 0|replica 256mb 64mb 60|slave 256mb 64mb 60|pubsub 32mb 8mb 60",
     "a subscriber may fall behind by 64 MiB (or 25% of a small node's memory), and other clients may leave replies "
     "unread for 30 seconds. To change these limits, set client_output_bytes and client_stall_ms in a JSON config",
     "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60", false},
    LIMIT("hash-max-listpack-entries hash-max-ziplist-entries", "512", FIXED_HASHES),
    LIMIT("hash-max-listpack-value hash-max-ziplist-value", "64", FIXED_HASHES),
    LIMIT("set-max-intset-entries", "512", FIXED_SETS),
    LIMIT("set-max-listpack-entries", "128", FIXED_SETS),
    LIMIT("set-max-listpack-value", "64", FIXED_SETS),
    LIMIT("zset-max-listpack-entries zset-max-ziplist-entries", "128", FIXED_ZSETS),
    LIMIT("zset-max-listpack-value zset-max-ziplist-value", "64", FIXED_ZSETS),
    HARMLESS(
        TEXT,
        "bitmap-default-roaring hash-max-template-entries hash-min-template-entries hash-rdb-load-max-template-entries "
        "hash-rdb-load-min-template-entries hash-rdb-load-template-disassembly-threshold maxmemory-scripts"),
    IGNORED("active-defrag-cycle-max", TEXT, "25"),
    IGNORED("active-defrag-cycle-min", TEXT, "1"),
    IGNORED("active-defrag-ignore-bytes", TEXT, "104857600"),
    IGNORED("active-defrag-max-scan-fields", TEXT, "1000"),
    IGNORED("active-defrag-threshold-lower", TEXT, "10"),
    IGNORED("active-defrag-threshold-upper", TEXT, "100"),
    IGNORED("active-expire-effort", TEXT, "1"),
    FLAG("activedefrag", "no"),
    FLAG("activerehashing", "yes"),
    IGNORED("client-query-buffer-limit", TEXT, "1073741824"),
    IGNORED("hll-sparse-max-bytes", TEXT, "3000"),
    FLAG("lazyfree-lazy-eviction", "no"),
    FLAG("lazyfree-lazy-expire", "no"),
    FLAG("lazyfree-lazy-server-del", "no"),
    FLAG("lazyfree-lazy-user-del", "no"),
    FLAG("lazyfree-lazy-user-flush", "no"),
    IGNORED("lfu-decay-time", TEXT, "1"),
    IGNORED("lfu-log-factor", TEXT, "10"),
    IGNORED("list-compress-depth", TEXT, "0"),
    IGNORED("list-max-listpack-size list-max-ziplist-size", TEXT, "-2"),
    IGNORED("maxmemory-clients", TEXT, "0"),
    IGNORED("maxmemory-eviction-tenacity", TEXT, "10"),
    IGNORED("maxmemory-samples", TEXT, "5"),
    IGNORED("stream-node-max-bytes", TEXT, "4096"),
    IGNORED("stream-node-max-entries", TEXT, "100"),
    HARMLESS(TEXT, "active-defrag-cycle-us array-slice-size array-sparse-kmax array-sparse-kmin hash-seed "
                   "list-max-ziplist-entries list-max-ziplist-value lua-replicate-commands stream-idmp-duration "
                   "stream-idmp-maxsize vset-force-single-threaded-execution"),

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
    IGNORED("masteruser", TEXT, ""),
    IGNORED("min-replicas-max-lag min-slaves-max-lag", TEXT, "10"),
    IGNORED("propagation-error-behavior", TEXT, "ignore"),
    IGNORED("repl-backlog-size", TEXT, "1048576"),
    IGNORED("repl-backlog-ttl", TEXT, "3600"),
    FLAG("repl-disable-tcp-nodelay", "no"),
    IGNORED("repl-diskless-load", TEXT, "disabled"),
    FLAG("repl-diskless-sync", "yes"),
    IGNORED("repl-diskless-sync-delay", TEXT, "5"),
    IGNORED("repl-diskless-sync-max-replicas", TEXT, "0"),
    IGNORED("repl-ping-replica-period repl-ping-slave-period", TEXT, "10"),
    IGNORED("repl-timeout", TEXT, "60"),
    IGNORED("replica-announce-ip slave-announce-ip", TEXT, ""),
    IGNORED("replica-announce-port slave-announce-port", TEXT, "0"),
    FLAG("replica-announced", "yes"),
    FLAG("replica-ignore-disk-write-errors", "no"),
    FLAG("replica-ignore-maxmemory slave-ignore-maxmemory", "yes"),
    FLAG("replica-lazy-flush slave-lazy-flush", "no"),
    IGNORED("replica-priority slave-priority", TEXT, "100"),
    FLAG("replica-read-only slave-read-only", "yes"),
    FLAG("replica-serve-stale-data slave-serve-stale-data", "yes"),
    HARMLESS(TEXT, "dual-channel-replication-enabled primaryuser repl-mptcp replica-full-sync-buffer-limit "
                   "repl-rdb-channel repl-compression repl-compression-max-latency repl-throttling-enabled"),
    FLAG("cluster-allow-pubsubshard-when-down", "yes"),
    FLAG("cluster-allow-reads-when-down", "no"),
    FLAG("cluster-allow-replica-migration", "yes"),
    IGNORED("cluster-announce-bus-port", TEXT, "0"),
    IGNORED("cluster-announce-hostname", TEXT, ""),
    IGNORED("cluster-announce-human-nodename", TEXT, ""),
    IGNORED("cluster-announce-ip", TEXT, ""),
    IGNORED("cluster-announce-port", TEXT, "0"),
    IGNORED("cluster-announce-tls-port", TEXT, "0"),
    IGNORED("cluster-config-file", TEXT, "nodes.conf"),
    IGNORED("cluster-link-sendbuf-limit", TEXT, "0"),
    IGNORED("cluster-migration-barrier", TEXT, "1"),
    IGNORED("cluster-node-timeout", TEXT, "15000"),
    IGNORED("cluster-ping-interval", TEXT, "0"),
    IGNORED("cluster-port", TEXT, "0"),
    IGNORED("cluster-preferred-endpoint-type", TEXT, "ip"),
    FLAG("cluster-replica-no-failover cluster-slave-no-failover", "no"),
    IGNORED("cluster-replica-validity-factor cluster-slave-validity-factor", TEXT, "10"),
    FLAG("cluster-require-full-coverage", "yes"),
    HARMLESS(TEXT, "cluster-announce-client-ipv4 cluster-announce-client-ipv6 cluster-announce-client-port "
                   "cluster-announce-client-tls-port cluster-blacklist-ttl cluster-compatibility-sample-ratio "
                   "cluster-config-save-behavior cluster-databases cluster-manual-failover-timeout "
                   "cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len "
                   "cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled cluster-message-gossip-perc "
                   "cluster-slot-migration-max-archived-tasks cluster-slot-migration-sync-buffer-drain-timeout "
                   "slot-migration-max-failover-repl-bytes cluster-bus-port-protected-mode cluster-replica-priority"),
};

const size_t DIRECTIVE_COUNT = sizeof DIRECTIVES / sizeof *DIRECTIVES;

bool directive_names_have(const char *names, const char *name, size_t size)
{
    for (const char *at = names; at != NULL && *at != '\0'; at += strspn(at, " ")) {
        size_t length = strcspn(at, " ");
        if (length == size && strncasecmp(at, name, length) == 0)
            return true;
        at += length;
    }
    return false;
}

const struct directive *directive_in_table(const char *name, size_t size)
{
    for (size_t i = 0; i < DIRECTIVE_COUNT; i++)
        if (directive_names_have(DIRECTIVES[i].names, name, size))
            return &DIRECTIVES[i];
    return NULL;
}

bool directive_is_usual(const struct directive *directive, const char *value)
{
    bool is_empty = directive->form == VALUE_WORDS && value[0] == '\0';
    size_t length = strlen(value);
    for (const char *at = directive->usual; at != NULL; at = strchr(at, '|') != NULL ? strchr(at, '|') + 1 : NULL)
        if (is_empty || (strcspn(at, "|") == length && strncasecmp(at, value, length) == 0))
            return true;
    return false;
}

bool directive_needs_warning(const struct directive *directive, const char *value)
{
    if (directive->treatment == DIRECTIVE_LIMIT)
        return config_size_of(value, strlen(value)) > strtoll(directive->usual, NULL, 10);
    return directive->treatment == DIRECTIVE_WARNED && !directive_is_usual(directive, value);
}
