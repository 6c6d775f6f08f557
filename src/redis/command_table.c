/* command_table.c - the table of commands.h: the commands of the store, and those that a session carries out. The facts
 * about each command are those of COMMAND INFO in Redis 7.0. */
#include "redis/local_commands.h"

/* first_key, last_key, key_step */
#define NO_KEYS         0, 0, 0
#define ONE_KEY         1, 1, 1
#define TWO_KEYS        1, 2, 1
#define ALL_KEYS        1, -1, 1
#define KEYS_AND_VALUES 1, -1, 2
#define SUBCOMMAND_KEY  2, 2, 1 /* behind the container's name and the subcommand's */

#define EVAL_FLAGS   "noscript stale skip_monitor no_mandatory_keys movablekeys"
#define LATENCY_TIPS "nondeterministic_output request_policy:all_nodes response_policy:special"

/* A row has its facts in the first line, and how the command is carried out in the second, if one line is too short. */
/* clang-format off */
static const struct command CLIENT_SUBCOMMANDS[] = {
    {"client|getname", 2, "noscript loading stale", NO_KEYS, "@slow @connection", .run = run_client_getname},
    {"client|help", 2, "loading stale", NO_KEYS, "@slow @connection", .run = run_help},
    {"client|id", 2, "noscript loading stale", NO_KEYS, "@slow @connection", .run = run_client_id},
    {"client|info", 2, "noscript loading stale", NO_KEYS, "@slow @connection",
     .tips = "nondeterministic_output", .run = run_client_info},
    {"client|kill", -3, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous @connection",
     .run = run_client_kill},
    {"client|list", -2, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous @connection",
     .tips = "nondeterministic_output", .run = run_client_list},
    {"client|no-evict", 3, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous @connection",
     .run = run_client_no_evict},
    {"client|no-touch", 3, "noscript loading stale", NO_KEYS, "@slow @connection", .run = run_client_no_touch},
    {"client|reply", 3, "noscript loading stale", NO_KEYS, "@slow @connection", .run = run_client_reply},
    {"client|setinfo", 4, "noscript loading stale", NO_KEYS, "@slow @connection", .run = run_client_setinfo},
    {"client|setname", 3, "noscript loading stale", NO_KEYS, "@slow @connection", .run = run_client_setname},
    {0},
};

static const struct command COMMAND_SUBCOMMANDS[] = {
    {"command|count", 2, "loading stale", NO_KEYS, "@slow @connection", .run = run_command_count},
    {"command|docs", -2, "loading stale", NO_KEYS, "@slow @connection",
     .tips = "nondeterministic_output_order", .run = run_command_docs},
    {"command|getkeys", -4, "loading stale", NO_KEYS, "@slow @connection", .run = run_command_getkeys},
    {"command|getkeysandflags", -4, "loading stale", NO_KEYS, "@slow @connection", .run = run_command_getkeysandflags},
    {"command|help", 2, "loading stale", NO_KEYS, "@slow @connection", .run = run_help},
    {"command|info", -2, "loading stale", NO_KEYS, "@slow @connection",
     .tips = "nondeterministic_output_order", .run = run_command_info},
    {"command|list", -2, "loading stale", NO_KEYS, "@slow @connection",
     .tips = "nondeterministic_output_order", .run = run_command_list},
    {0},
};

static const struct command CONFIG_SUBCOMMANDS[] = {
    {"config|get", -3, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous", .run = run_config_get},
    {"config|help", 2, "loading stale", NO_KEYS, "@slow", .run = run_help},
    {"config|resetstat", 2, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .run = run_config_resetstat},
    {"config|rewrite", 2, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .run = run_config_rewrite},
    {"config|set", -4, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = "request_policy:all_nodes response_policy:all_succeeded", .run = run_config_set},
    {0},
};

static const struct command LATENCY_SUBCOMMANDS[] = {
    {"latency|doctor", 2, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = LATENCY_TIPS, .run = run_latency_doctor},
    {"latency|graph", 3, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = LATENCY_TIPS, .run = run_latency_graph},
    {"latency|help", 2, "loading stale", NO_KEYS, "@slow", .run = run_help},
    {"latency|histogram", -2, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = LATENCY_TIPS, .run = run_latency_histogram},
    {"latency|history", 3, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = LATENCY_TIPS, .run = run_latency_history},
    {"latency|latest", 2, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = LATENCY_TIPS, .run = run_latency_latest},
    {"latency|reset", -2, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = "request_policy:all_nodes response_policy:all_succeeded", .run = run_latency_reset},
    {0},
};

static const struct command OBJECT_SUBCOMMANDS[] = {
    {"object|encoding", 3, "readonly", SUBCOMMAND_KEY, "@keyspace @read @slow",
     .op = STORE_OBJECT, .key_flags = {"RO"}, .tips = "nondeterministic_output"},
    {"object|freq", 3, "readonly", SUBCOMMAND_KEY, "@keyspace @read @slow",
     .op = STORE_OBJECT, .key_flags = {"RO"}, .tips = "nondeterministic_output"},
    {"object|help", 2, "loading stale", NO_KEYS, "@keyspace @slow", .op = STORE_OBJECT},
    {"object|idletime", 3, "readonly", SUBCOMMAND_KEY, "@keyspace @read @slow",
     .op = STORE_OBJECT, .key_flags = {"RO"}, .tips = "nondeterministic_output"},
    {"object|refcount", 3, "readonly", SUBCOMMAND_KEY, "@keyspace @read @slow",
     .op = STORE_OBJECT, .key_flags = {"RO"}, .tips = "nondeterministic_output"},
    {0},
};

static const struct command RAFT_SUBCOMMANDS[] = {
    {"raft|add", -3, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_add},
    {"raft|backup", 2, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_backup},
    {"raft|cancel", 2, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_cancel},
    {"raft|fetch", 4, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_fetch},
    {"raft|help", 2, "loading stale", NO_KEYS, "@slow", .run = run_help},
    {"raft|members", 2, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_members},
    {"raft|remove", 3, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_remove},
    {"raft|replace", 4, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_remove},
    {"raft|transfer", -2, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_transfer},
    {"raft|why", -2, "admin noscript no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_raft_why},
    {0},
};

static const struct command SENTINEL_SUBCOMMANDS[] = {
    {"sentinel|ckquorum", 3, "admin", NO_KEYS, "@admin @slow @dangerous", .run = run_sentinel_ckquorum},
    {"sentinel|get-master-addr-by-name", 3, "admin", NO_KEYS, "@admin @slow @dangerous",
     .run = run_sentinel_get_master_addr_by_name},
    {"sentinel|help", 2, "loading stale", NO_KEYS, "@slow", .run = run_help},
    {"sentinel|master", 3, "admin", NO_KEYS, "@admin @slow @dangerous", .run = run_sentinel_master},
    {"sentinel|masters", 2, "admin", NO_KEYS, "@admin @slow @dangerous", .run = run_sentinel_masters},
    {"sentinel|myid", 2, "admin", NO_KEYS, "@admin @slow @dangerous", .run = run_sentinel_myid},
    {"sentinel|replicas", 3, "admin", NO_KEYS, "@admin @slow @dangerous", .run = run_sentinel_replicas},
    {"sentinel|sentinels", 3, "admin", NO_KEYS, "@admin @slow @dangerous", .run = run_sentinel_sentinels},
    {"sentinel|slaves", 3, "admin", NO_KEYS, "@admin @slow @dangerous", .run = run_sentinel_replicas},
    {0},
};

static const struct command SLOWLOG_SUBCOMMANDS[] = {
    {"slowlog|get", -2, "admin loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = "request_policy:all_nodes nondeterministic_output", .run = run_slowlog_get},
    {"slowlog|help", 2, "loading stale", NO_KEYS, "@slow", .run = run_help},
    {"slowlog|len", 2, "admin loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output", .run = run_slowlog_len},
    {"slowlog|reset", 2, "admin loading stale", NO_KEYS, "@admin @slow @dangerous",
     .tips = "request_policy:all_nodes response_policy:all_succeeded", .run = run_slowlog_reset},
    {0},
};

#define OP(number, NAME, function, level, kind, ...) {__VA_ARGS__, .op = STORE_##NAME},
#define INNER_OP(...)
#define CONTAINER(name, ...) {name, -2, "", NO_KEYS, "@slow", .subcommands = (const struct command[]){__VA_ARGS__ {0}}},
#define HELP(name, categories) {name "|help", 2, "loading stale", NO_KEYS, categories, .run = run_help},

const struct command COMMANDS[] = {
#include "store/operations.def"
    {"auth", -2, "noscript loading stale fast no_auth allow_busy", NO_KEYS, "@fast @connection", .run = run_auth},
    {"bgsave", -1, "admin noscript no_async_loading", NO_KEYS, "@admin @slow @dangerous", .run = run_bgsave},
    {"client", -2, "", NO_KEYS, "@slow", .subcommands = CLIENT_SUBCOMMANDS},
    {"command", -1, "loading stale", NO_KEYS, "@slow @connection",
     .tips = "nondeterministic_output_order", .subcommands = COMMAND_SUBCOMMANDS, .run = run_command},
    {"config", -2, "", NO_KEYS, "@slow", .subcommands = CONFIG_SUBCOMMANDS},
    {"debug", -2, "admin noscript loading stale", NO_KEYS, "@admin @slow @dangerous", .run = run_debug},
    {"discard", 1, "noscript loading stale fast allow_busy", NO_KEYS, "@fast @transaction", .run = run_discard},
    {"echo", 2, "loading stale fast", NO_KEYS, "@fast @connection", .run = run_echo},
    {"exec", 1, "noscript loading stale skip_slowlog", NO_KEYS, "@slow @transaction", .run = run_exec},
    {"hello", -1, "noscript loading stale fast no_auth allow_busy", NO_KEYS, "@fast @connection", .run = run_hello},
    {"info", -1, "loading stale", NO_KEYS, "@slow @dangerous",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special", .run = run_info},
    {"lastsave", 1, "loading stale fast", NO_KEYS, "@admin @fast @dangerous",
     .tips = "nondeterministic_output", .run = run_lastsave},
    {"latency", -2, "", NO_KEYS, "@slow", .subcommands = LATENCY_SUBCOMMANDS},
    {"multi", 1, "noscript loading stale fast allow_busy", NO_KEYS, "@fast @transaction", .run = run_multi},
    {"ping", -1, "fast", NO_KEYS, "@fast @connection",
     .tips = "request_policy:all_shards response_policy:all_succeeded", .run = run_ping},
    {"psubscribe", -2, "pubsub noscript loading stale", NO_KEYS, "@pubsub @slow", .run = run_subscription},
    {"punsubscribe", -1, "pubsub noscript loading stale", NO_KEYS, "@pubsub @slow", .run = run_subscription},
    {"quit", -1, "noscript loading stale fast no_auth allow_busy", NO_KEYS, "@fast @connection", .run = run_quit},
    {"raft", -2, "admin", NO_KEYS, "@admin @slow @dangerous", .subcommands = RAFT_SUBCOMMANDS},
    {"reset", 1, "noscript loading stale fast no_auth allow_busy", NO_KEYS, "@fast @connection", .run = run_reset},
    {"role", 1, "noscript loading stale fast", NO_KEYS, "@admin @fast @dangerous", .run = run_role},
    {"save", 1, "admin noscript no_async_loading no_multi", NO_KEYS, "@admin @slow @dangerous", .run = run_save},
    {"select", 2, "loading stale fast", NO_KEYS, "@fast @connection", .run = run_select},
    {"sentinel", -2, "admin", NO_KEYS, "@admin @slow @dangerous", .subcommands = SENTINEL_SUBCOMMANDS},
    {"slowlog", -2, "", NO_KEYS, "@slow", .subcommands = SLOWLOG_SUBCOMMANDS},
    {"ssubscribe", -2, "pubsub noscript loading stale", 1, -1, 1, "@pubsub @slow", .key_flags = {"not_key"},
     .run = run_subscription},
    {"subscribe", -2, "pubsub noscript loading stale", NO_KEYS, "@pubsub @slow", .run = run_subscription},
    {"sunsubscribe", -1, "pubsub noscript loading stale", 1, -1, 1, "@pubsub @slow", .key_flags = {"not_key"},
     .run = run_subscription},
    {"unsubscribe", -1, "pubsub noscript loading stale", NO_KEYS, "@pubsub @slow", .run = run_subscription},
    {"unwatch", 1, "noscript loading stale fast allow_busy", NO_KEYS, "@fast @transaction", .run = run_unwatch},
    {"wait", 3, "noscript", NO_KEYS, "@slow @connection",
     .tips = "request_policy:all_shards response_policy:agg_min", .run = run_wait},
    {"watch", -2, "noscript loading stale fast allow_busy", ALL_KEYS, "@fast @transaction",
     .key_flags = {"RO"}, .run = run_watch},
    {0},
};
/* clang-format on */

const size_t COMMAND_COUNT = sizeof COMMANDS / sizeof *COMMANDS - 1;
