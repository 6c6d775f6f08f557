/* local_commands.h - the commands that a session carries out by itself. The table in command_table.c names them.
 *
 * Each puts its answer into session_reply(), or asks for what it lacks (continuation.h). arguments[0] is the command's
 * name, or the container's name if it is a subcommand. The number of arguments has been checked.
 *
 * This header lies below the features, so it declares nothing but their commands. Another folder may compare a
 * command's `run` with these functions, but calls them only through the table.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_LOCAL_COMMANDS_H
#define REDIS_LOCAL_COMMANDS_H

#include "redis/commands/commands.h"
#include "redis/queue/continuation.h"

typedef void local_command(struct session *session, const struct text *arguments, size_t count);

/* session_commands.c: the connection */
local_command run_ping, run_echo, run_select, run_quit, run_reset, run_auth, run_hello, run_debug, run_shutdown;

/* acl_commands.c, and acl_log.c for the last one */
local_command run_acl_cat, run_acl_dryrun, run_acl_genpass, run_acl_getuser, run_acl_list, run_acl_whoami, run_acl_log;

/* acl_change.c: ACL SETUSER and DELUSER */
local_command run_acl_change;

/* declared_users.c */
local_command run_acl_load, run_acl_save, run_raft_users;

/* client_commands.c: CLIENT */
local_command run_client_id, run_client_getname, run_client_setname, run_client_setinfo, run_client_info,
    run_client_list, run_client_kill, run_client_no_evict, run_client_no_touch, run_client_reply, run_client_unblock;

/* cluster_commands.c: CLUSTER, and what else clients of Redis Cluster send */
local_command run_cluster_help, run_cluster_info, run_cluster_keyslot, run_cluster_myid, run_cluster_myshardid,
    run_cluster_nodes, run_cluster_replicas, run_cluster_shards, run_cluster_slots, run_readonly, run_asking;

/* tracking_commands.c */
local_command run_client_tracking, run_client_caching, run_client_getredir, run_client_trackinginfo;

/* command_commands.c: COMMAND, and the HELP of every container */
local_command run_command, run_command_count, run_command_getkeys, run_command_getkeysandflags, run_command_list,
    run_help;

/* command_docs.c */
local_command run_command_docs;

/* COMMAND INFO and DOCS take at most this many names, because each answer is much longer than its name. */
#define COMMAND_NAMES_MAX 1024

/* config_commands.c: CONFIG */
local_command run_config_get, run_config_set, run_config_resetstat, run_config_rewrite;

/* info.c: the state of the node */
local_command run_info, run_memory_stats, run_role, run_lolwut, run_module_list;

/* monitor.c */
local_command run_monitor;

/* latency_commands.c: SLOWLOG and LATENCY */
local_command run_slowlog_get, run_slowlog_len, run_slowlog_reset, run_latency_doctor, run_latency_graph,
    run_latency_histogram, run_latency_history, run_latency_latest, run_latency_reset;

/* raft_commands.c: RAFT */
local_command run_sentinel_failover, run_raft_add, run_raft_cancel, run_raft_members, run_raft_remove, run_raft_survey,
    run_raft_help, run_raft_transfer, run_raft_why;

/* saving.c: snapshots */
local_command run_bgrewriteaof, run_bgsave, run_save, run_lastsave, run_raft_backup, run_raft_fetch, run_replconf,
    run_sync;

/* sentinel.c: SENTINEL */
local_command run_sentinel_ckquorum, run_sentinel_get_master_addr_by_name, run_sentinel_master, run_sentinel_masters,
    run_sentinel_myid, run_sentinel_replicas, run_sentinel_sentinels;

/* subscriptions.c: SUBSCRIBE, UNSUBSCRIBE, and their forms with P and S */
local_command run_subscription;

/* transaction.c */
local_command run_multi, run_exec, run_discard;

/* wait.c */
local_command run_wait, run_waitaof;

/* watches.c */
local_command run_watch, run_unwatch;

#endif
