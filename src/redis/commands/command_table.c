/* command_table.c - the table of commands.h: the commands of the store, and those that a session carries out. The facts
 * about each command are those of COMMAND INFO in Redis 7.0. */
#include "redis/commands/local_commands.h"

/* first_key, last_key, key_step */
#define NO_KEYS         0, 0, 0
#define ONE_KEY         1, 1, 1
#define TWO_KEYS        1, 2, 1
#define ALL_KEYS        1, -1, 1
#define KEYS_AND_VALUES 1, -1, 2
#define SUBCOMMAND_KEY  2, 2, 1 /* behind the container's name and the subcommand's */

#define ANY_TIME       (CMD_LOADING | CMD_STALE) /* Redis allows the command while it has no current data */
#define EVAL_FLAGS     (CMD_NOSCRIPT | CMD_STALE | CMD_SKIP_MONITOR | CMD_NO_MANDATORY_KEYS | CMD_MOVABLEKEYS)
#define ALL_NODES_TIPS "request_policy:all_nodes response_policy:all_succeeded"
#define LATENCY_TIPS   "nondeterministic_output request_policy:all_nodes response_policy:special"

/* A row has its facts in the first line, and how the command is carried out in the second, if one line is too short. */
/* clang-format off */
static const struct command ACL_SUBCOMMANDS[] = {
    {"acl|cat", -2, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0, .run = run_acl_cat},
    {"acl|deluser", -3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, NO_KEYS, 0,
     .tips = ALL_NODES_TIPS, .run = run_acl_change},
    {"acl|dryrun", -4, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER, NO_KEYS, 0, .run = run_acl_dryrun},
    {"acl|genpass", -2, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0, .run = run_acl_genpass},
    {"acl|getuser", 3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER, NO_KEYS, 0, .run = run_acl_getuser},
    {"acl|help", 2, ANY_TIME, NO_KEYS, 0, .run = run_help},
    {"acl|list", 2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER, NO_KEYS, 0, .run = run_acl_list},
    {"acl|load", 2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0, .run = run_acl_load},
    {"acl|log", -2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER | CMD_HAS_EFFECT, NO_KEYS, 0,
     .run = run_acl_log},
    {"acl|save", 2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0, .tips = ALL_NODES_TIPS, .run = run_acl_save},
    {"acl|setuser", -3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, NO_KEYS, 0,
     .tips = ALL_NODES_TIPS, .run = run_acl_change},
    {"acl|users", 2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER, NO_KEYS, 0, .run = run_acl_list},
    {"acl|whoami", 2, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0, .run = run_acl_whoami},
    {0},
};

static const struct command CLIENT_SUBCOMMANDS[] = {
    {"client|caching", 3, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_client_caching},
    {"client|getname", 2, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_client_getname},
    {"client|getredir", 2, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_client_getredir},
    {"client|help", 2, ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_help},
    {"client|id", 2, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_client_id},
    {"client|info", 2, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, ACL_CONNECTION,
     .tips = "nondeterministic_output", .run = run_client_info},
    {"client|kill", -3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER | CMD_HAS_EFFECT, NO_KEYS,
     ACL_CONNECTION, .run = run_client_kill},
    {"client|list", -2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, ACL_CONNECTION,
     .tips = "nondeterministic_output", .run = run_client_list},
    {"client|no-evict", 3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, NO_KEYS, ACL_CONNECTION,
     .run = run_client_no_evict},
    {"client|no-touch", 3, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_client_no_touch},
    {"client|reply", 3, CMD_NOSCRIPT | ANY_TIME | CMD_ALWAYS_OPEN | CMD_HAS_EFFECT, NO_KEYS, ACL_CONNECTION,
     .run = run_client_reply},
    {"client|setinfo", 4, CMD_NOSCRIPT | ANY_TIME | CMD_ALWAYS_OPEN | CMD_HAS_EFFECT, NO_KEYS, ACL_CONNECTION,
     .tips = ALL_NODES_TIPS, .run = run_client_setinfo},
    {"client|setname", 3, CMD_NOSCRIPT | ANY_TIME | CMD_ALWAYS_OPEN | CMD_HAS_EFFECT, NO_KEYS, ACL_CONNECTION,
     .tips = ALL_NODES_TIPS, .run = run_client_setname},
    {"client|tracking", -3, CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER | CMD_HAS_EFFECT, NO_KEYS, ACL_CONNECTION,
     .run = run_client_tracking},
    {"client|trackinginfo", 2, CMD_NOSCRIPT | ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_client_trackinginfo},
    {"client|unblock", -3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER | CMD_HAS_EFFECT, NO_KEYS,
     ACL_CONNECTION, .run = run_client_unblock},
    {0},
};

static const struct command CLUSTER_SUBCOMMANDS[] = {
    {"cluster|help", 2, ANY_TIME, NO_KEYS, 0, .run = run_cluster_help},
    {"cluster|info", 2, CMD_STALE, NO_KEYS, 0, .tips = "nondeterministic_output", .run = run_cluster_info},
    {"cluster|keyslot", 3, CMD_STALE, NO_KEYS, 0, .run = run_cluster_keyslot},
    {"cluster|myid", 2, CMD_STALE, NO_KEYS, 0, .run = run_cluster_myid},
    {"cluster|myshardid", 2, CMD_STALE, NO_KEYS, 0, .tips = "nondeterministic_output", .run = run_cluster_myshardid},
    {"cluster|nodes", 2, CMD_STALE, NO_KEYS, 0, .tips = "nondeterministic_output", .run = run_cluster_nodes},
    {"cluster|replicas", 3, CMD_ADMIN | CMD_STALE, NO_KEYS, 0,
     .tips = "nondeterministic_output", .run = run_cluster_replicas},
    {"cluster|shards", 2, ANY_TIME, NO_KEYS, 0, .tips = "nondeterministic_output", .run = run_cluster_shards},
    {"cluster|slaves", 3, CMD_ADMIN | CMD_STALE, NO_KEYS, 0,
     .tips = "nondeterministic_output", .run = run_cluster_replicas},
    {"cluster|slots", 2, ANY_TIME, NO_KEYS, 0, .tips = "nondeterministic_output", .run = run_cluster_slots},
    {0},
};

static const struct command COMMAND_SUBCOMMANDS[] = {
    {"command|count", 2, ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_command_count},
    {"command|docs", -2, ANY_TIME | CMD_ALWAYS_OPEN, NO_KEYS, ACL_CONNECTION,
     .tips = "nondeterministic_output_order", .run = run_command_docs},
    {"command|getkeys", -3, ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_command_getkeys},
    {"command|getkeysandflags", -3, ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_command_getkeysandflags},
    {"command|help", 2, ANY_TIME, NO_KEYS, ACL_CONNECTION, .run = run_help},
    {"command|info", -2, ANY_TIME, NO_KEYS, ACL_CONNECTION,
     .tips = "nondeterministic_output_order", .run = run_command},
    {"command|list", -2, ANY_TIME, NO_KEYS, ACL_CONNECTION,
     .tips = "nondeterministic_output_order", .run = run_command_list},
    {0},
};

static const struct command CONFIG_SUBCOMMANDS[] = {
    {"config|get", -3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0, .run = run_config_get},
    {"config|help", 2, ANY_TIME, NO_KEYS, 0, .run = run_help},
    {"config|resetstat", 2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER | CMD_HAS_EFFECT, NO_KEYS, 0,
     .tips = ALL_NODES_TIPS, .run = run_config_resetstat},
    {"config|rewrite", 2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0,
     .tips = ALL_NODES_TIPS, .run = run_config_rewrite},
    {"config|set", -4, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER | CMD_HAS_EFFECT, NO_KEYS, 0,
     .tips = ALL_NODES_TIPS, .run = run_config_set},
    {0},
};

static const struct command LATENCY_SUBCOMMANDS[] = {
    {"latency|doctor", 2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0,
     .tips = LATENCY_TIPS, .run = run_latency_doctor},
    {"latency|graph", 3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0,
     .tips = LATENCY_TIPS, .run = run_latency_graph},
    {"latency|help", 2, ANY_TIME, NO_KEYS, 0, .run = run_help},
    {"latency|histogram", -2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0,
     .tips = LATENCY_TIPS, .run = run_latency_histogram},
    {"latency|history", 3, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0,
     .tips = LATENCY_TIPS, .run = run_latency_history},
    {"latency|latest", 2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME, NO_KEYS, 0,
     .tips = LATENCY_TIPS, .run = run_latency_latest},
    {"latency|reset", -2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER | CMD_HAS_EFFECT, NO_KEYS, 0,
     .tips = "request_policy:all_nodes response_policy:agg_sum", .run = run_latency_reset},
    {0},
};

static const struct command MODULE_SUBCOMMANDS[] = {
    {"module|help", 2, ANY_TIME, NO_KEYS, 0, .run = run_help},
    {"module|list", 2, CMD_ADMIN | CMD_NOSCRIPT, NO_KEYS, 0,
     .tips = "nondeterministic_output_order", .run = run_module_list},
    {0},
};

static const struct command OBJECT_SUBCOMMANDS[] = {
    {"object|encoding", 3, CMD_READONLY, SUBCOMMAND_KEY, ACL_KEYSPACE,
     .op = STORE_OBJECT, .key_flags = {KEY_RO}, .tips = "nondeterministic_output"},
    {"object|freq", 3, CMD_READONLY, SUBCOMMAND_KEY, ACL_KEYSPACE,
     .op = STORE_OBJECT, .key_flags = {KEY_RO}, .tips = "nondeterministic_output"},
    {"object|help", 2, ANY_TIME, NO_KEYS, ACL_KEYSPACE, .op = STORE_OBJECT},
    {"object|idletime", 3, CMD_READONLY, SUBCOMMAND_KEY, ACL_KEYSPACE,
     .op = STORE_OBJECT, .key_flags = {KEY_RO}, .tips = "nondeterministic_output"},
    {"object|refcount", 3, CMD_READONLY, SUBCOMMAND_KEY, ACL_KEYSPACE,
     .op = STORE_OBJECT, .key_flags = {KEY_RO}, .tips = "nondeterministic_output"},
    {0},
};

static const struct command RAFT_SUBCOMMANDS[] = {
    {"raft|add", -3, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ASKS_LEADER, NO_KEYS, 0,
     .run = run_raft_add},
    {"raft|backup", -2, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS, NO_KEYS, 0, .run = run_raft_backup},
    {"raft|cancel", 2, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ASKS_LEADER, NO_KEYS, 0,
     .run = run_raft_cancel},
    {"raft|fetch", -4, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ASKS_LEADER, NO_KEYS, 0,
     .run = run_raft_fetch},
    {"raft|help", 2, ANY_TIME | CMD_WAITS, NO_KEYS, 0, .run = run_raft_help},
    {"raft|members", 2, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ALWAYS_OPEN, NO_KEYS, 0,
     .run = run_raft_members},
    {"raft|remove", 3, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ASKS_LEADER, NO_KEYS, 0,
     .run = run_raft_remove},
    {"raft|replace", 4, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ASKS_LEADER, NO_KEYS, 0,
     .run = run_raft_remove},
    {"raft|survey", 2, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS, NO_KEYS, 0, .run = run_raft_survey},
    {"raft|transfer", -2, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ASKS_LEADER, NO_KEYS, 0,
     .run = run_raft_transfer},
    {"raft|users", -4, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ASKS_LEADER, NO_KEYS, 0,
     .run = run_raft_users},
    {"raft|why", -2, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ALWAYS_OPEN, NO_KEYS, 0,
     .run = run_raft_why},
    {0},
};

static const struct command SENTINEL_SUBCOMMANDS[] = {
    {"sentinel|ckquorum", 3, CMD_ADMIN | CMD_ALWAYS_OPEN, NO_KEYS, 0, .run = run_sentinel_ckquorum},
    {"sentinel|failover", 3, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_WAITS | CMD_ASKS_LEADER, NO_KEYS, 0,
     .run = run_sentinel_failover},
    {"sentinel|get-master-addr-by-name", 3, CMD_ADMIN | CMD_ALWAYS_OPEN, NO_KEYS, 0,
     .run = run_sentinel_get_master_addr_by_name},
    {"sentinel|help", 2, ANY_TIME, NO_KEYS, 0, .run = run_help},
    {"sentinel|master", 3, CMD_ADMIN | CMD_ALWAYS_OPEN, NO_KEYS, 0, .run = run_sentinel_master},
    {"sentinel|masters", 2, CMD_ADMIN | CMD_ALWAYS_OPEN, NO_KEYS, 0, .run = run_sentinel_masters},
    {"sentinel|myid", 2, CMD_ADMIN | CMD_ALWAYS_OPEN, NO_KEYS, 0, .run = run_sentinel_myid},
    {"sentinel|replicas", 3, CMD_ADMIN | CMD_ALWAYS_OPEN, NO_KEYS, 0, .run = run_sentinel_replicas},
    {"sentinel|sentinels", 3, CMD_ADMIN | CMD_ALWAYS_OPEN, NO_KEYS, 0, .run = run_sentinel_sentinels},
    {"sentinel|slaves", 3, CMD_ADMIN | CMD_ALWAYS_OPEN, NO_KEYS, 0, .run = run_sentinel_replicas},
    {0},
};

static const struct command SLOWLOG_SUBCOMMANDS[] = {
    {"slowlog|get", -2, CMD_ADMIN | ANY_TIME | CMD_ASKS_LEADER, NO_KEYS, 0,
     .tips = "request_policy:all_nodes nondeterministic_output", .run = run_slowlog_get},
    {"slowlog|help", 2, ANY_TIME, NO_KEYS, 0, .run = run_help},
    {"slowlog|len", 2, CMD_ADMIN | ANY_TIME, NO_KEYS, 0,
     .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output", .run = run_slowlog_len},
    {"slowlog|reset", 2, CMD_ADMIN | ANY_TIME | CMD_ASKS_LEADER | CMD_HAS_EFFECT, NO_KEYS, 0,
     .tips = ALL_NODES_TIPS, .run = run_slowlog_reset},
    {0},
};

#define OP(number, NAME, function, level, kind, type, variant, ...) {__VA_ARGS__, .op = STORE_##NAME},
#define INNER_OP(...)
#define CONTAINER(name, ...) {name, -2, 0, NO_KEYS, 0, .subcommands = (const struct command[]){__VA_ARGS__ {0}}},
#define LOCAL(...) {__VA_ARGS__},
#define HELP(name, categories) {name "|help", 2, ANY_TIME, NO_KEYS, categories, .run = run_help},

const struct command COMMANDS[] = {
#include "store/operations.def"
    {"acl", -2, 0, NO_KEYS, 0, .subcommands = ACL_SUBCOMMANDS},
    {"asking", 1, CMD_FAST, NO_KEYS, ACL_CONNECTION, .run = run_asking},
    {"auth", -2, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_NO_AUTH | CMD_ALLOW_BUSY | CMD_ALWAYS_OPEN | CMD_HAS_EFFECT,
     NO_KEYS, ACL_CONNECTION,
     .run = run_auth},
    {"bgrewriteaof", 1, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING | CMD_HAS_EFFECT, NO_KEYS, 0,
     .run = run_bgrewriteaof},
    {"bgsave", -1, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING | CMD_HAS_EFFECT, NO_KEYS, 0, .run = run_bgsave},
    {"client", -2, 0, NO_KEYS, 0, .subcommands = CLIENT_SUBCOMMANDS},
    {"cluster", -2, 0, NO_KEYS, 0, .subcommands = CLUSTER_SUBCOMMANDS},
    {"command", -1, ANY_TIME | CMD_ALWAYS_OPEN, NO_KEYS, ACL_CONNECTION,
     .tips = "nondeterministic_output_order", .subcommands = COMMAND_SUBCOMMANDS, .run = run_command},
    {"config", -2, 0, NO_KEYS, 0, .subcommands = CONFIG_SUBCOMMANDS},
    {"debug", -2, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER, NO_KEYS, 0, .run = run_debug},
    {"discard", 1, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_ALLOW_BUSY | CMD_NOT_QUEUED | CMD_ALWAYS_OPEN, NO_KEYS,
     ACL_TRANSACTION,
     .run = run_discard},
    {"echo", 2, ANY_TIME | CMD_FAST | CMD_ALWAYS_OPEN, NO_KEYS, ACL_CONNECTION, .run = run_echo},
    {"exec", 1, CMD_NOSCRIPT | ANY_TIME | CMD_SKIP_SLOWLOG | CMD_NOT_QUEUED | CMD_ALWAYS_OPEN, NO_KEYS, ACL_TRANSACTION,
     .run = run_exec},
    {"hello", -1, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_NO_AUTH | CMD_ALLOW_BUSY | CMD_ALWAYS_OPEN | CMD_HAS_EFFECT,
     NO_KEYS, ACL_CONNECTION,
     .run = run_hello},
    {"info", -1, ANY_TIME | CMD_ALWAYS_OPEN, NO_KEYS, ACL_DANGEROUS,
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special", .run = run_info},
    {"lastsave", 1, ANY_TIME | CMD_FAST, NO_KEYS, ACL_ADMIN | ACL_DANGEROUS,
     .tips = "nondeterministic_output", .run = run_lastsave},
    {"latency", -2, 0, NO_KEYS, 0, .subcommands = LATENCY_SUBCOMMANDS},
    {"lolwut", -1, CMD_READONLY | CMD_FAST, NO_KEYS, 0, .run = run_lolwut},
    {"module", -2, 0, NO_KEYS, 0, .subcommands = MODULE_SUBCOMMANDS},
    {"monitor", 1, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ASKS_LEADER, NO_KEYS, 0, .run = run_monitor},
    {"multi", 1, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_ALLOW_BUSY | CMD_NOT_QUEUED | CMD_ALWAYS_OPEN, NO_KEYS,
     ACL_TRANSACTION,
     .run = run_multi},
    {"ping", -1, CMD_FAST | CMD_SUBSCRIBED | CMD_ALWAYS_OPEN, NO_KEYS, ACL_CONNECTION,
     .tips = "request_policy:all_shards response_policy:all_succeeded", .run = run_ping},
    {"psubscribe", -2, CMD_PUBSUB | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, NO_KEYS, 0, .run = run_subscription},
    {"punsubscribe", -1, CMD_PUBSUB | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, NO_KEYS, 0, .run = run_subscription},
    {"quit", -1, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_NO_AUTH | CMD_ALLOW_BUSY | CMD_NOT_QUEUED |
     CMD_SUBSCRIBED | CMD_ALWAYS_OPEN,
     NO_KEYS, ACL_CONNECTION, .run = run_quit},
    {"raft", -2, CMD_ADMIN, NO_KEYS, 0, .subcommands = RAFT_SUBCOMMANDS},
    {"readonly", 1, ANY_TIME | CMD_FAST | CMD_ALWAYS_OPEN, NO_KEYS, ACL_CONNECTION, .run = run_readonly},
    {"readwrite", 1, ANY_TIME | CMD_FAST, NO_KEYS, ACL_CONNECTION, .run = run_readonly},
    {"replconf", -1, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_ALLOW_BUSY | CMD_HAS_EFFECT, NO_KEYS, 0,
     .run = run_replconf},
    {"reset", 1, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_NO_AUTH | CMD_ALLOW_BUSY | CMD_NOT_QUEUED |
     CMD_SUBSCRIBED | CMD_ALWAYS_OPEN,
     NO_KEYS, ACL_CONNECTION, .run = run_reset},
    {"restore-asking", -4, CMD_WRITE | CMD_DENYOOM | CMD_ASKING, ONE_KEY, ACL_KEYSPACE | ACL_DANGEROUS,
     .op = STORE_RESTORE, .key_flags = {KEY_OW | KEY_UPDATE}},
    {"role", 1, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_ALWAYS_OPEN, NO_KEYS, ACL_ADMIN | ACL_DANGEROUS,
     .run = run_role},
    {"save", 1, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING | CMD_NO_MULTI | CMD_WAITS, NO_KEYS, 0,
     .run = run_save},
    {"select", 2, ANY_TIME | CMD_FAST | CMD_ALWAYS_OPEN, NO_KEYS, ACL_CONNECTION, .run = run_select},
    {"sentinel", -2, CMD_ADMIN, NO_KEYS, 0, .subcommands = SENTINEL_SUBCOMMANDS},
    {"shutdown", -1, CMD_ADMIN | CMD_NOSCRIPT | ANY_TIME | CMD_NO_MULTI | CMD_ALLOW_BUSY | CMD_WAITS | CMD_ASKS_LEADER,
     NO_KEYS, 0, .run = run_shutdown},
    {"slowlog", -2, 0, NO_KEYS, 0, .subcommands = SLOWLOG_SUBCOMMANDS},
    {"sync", 1, CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING | CMD_NO_MULTI | CMD_WAITS, NO_KEYS, 0,
     .run = run_sync},
    {"ssubscribe", -2, CMD_PUBSUB | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, 1, -1, 1, 0,
     .key_flags = {KEY_NOT_KEY}, .run = run_subscription},
    {"subscribe", -2, CMD_PUBSUB | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, NO_KEYS, 0, .run = run_subscription},
    {"sunsubscribe", -1, CMD_PUBSUB | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, 1, -1, 1, 0,
     .key_flags = {KEY_NOT_KEY}, .run = run_subscription},
    {"unsubscribe", -1, CMD_PUBSUB | CMD_NOSCRIPT | ANY_TIME | CMD_HAS_EFFECT, NO_KEYS, 0, .run = run_subscription},
    {"unwatch", 1, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_ALLOW_BUSY | CMD_ALWAYS_OPEN, NO_KEYS, ACL_TRANSACTION,
     .run = run_unwatch},
    {"wait", 3, CMD_NOSCRIPT | CMD_WAITS, NO_KEYS, ACL_CONNECTION,
     .tips = "request_policy:all_shards response_policy:agg_min", .run = run_wait},
    {"waitaof", 4, CMD_NOSCRIPT | CMD_WAITS, NO_KEYS, ACL_BLOCKING | ACL_CONNECTION,
     .tips = "request_policy:all_shards response_policy:agg_min", .run = run_waitaof},
    {"watch", -2, CMD_NOSCRIPT | ANY_TIME | CMD_FAST | CMD_ALLOW_BUSY | CMD_NOT_QUEUED | CMD_ALWAYS_OPEN, ALL_KEYS,
     ACL_TRANSACTION, .key_flags = {KEY_RO}, .run = run_watch},
    {0},
};
/* clang-format on */

const size_t COMMAND_COUNT = sizeof COMMANDS / sizeof *COMMANDS - 1;
