/* local_commands.h - the commands that a session carries out by itself. The table in command_table.c names them.
 *
 * Each puts its answer into session_reply(), or asks for what it lacks (continuation.h). arguments[0] is the command's name,
 * or the container's name if it is a subcommand. The number of arguments has been checked.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_LOCAL_COMMANDS_H
#define REDIS_LOCAL_COMMANDS_H

#include "redis/commands/commands.h"
#include "redis/queue/continuation.h"

typedef void local_command(struct session *session, const struct text *arguments, size_t count);

/* session_commands.c: the connection */
local_command run_ping, run_echo, run_select, run_quit, run_reset, run_auth, run_hello, run_debug;

/* The login that AUTH or HELLO asks for. */
struct credentials {
    struct text name;   /* empty: the command names several users */
    bool would_succeed; /* by the users that this node knows */
};

/* Returns false if the command is no login. */
bool credentials_of(const struct session *session, const struct command *command, const struct text *words,
                    size_t count, struct credentials *credentials);

/* Returns the protocol that a HELLO would choose, or 0 if it would choose none. */
int hello_protocol(const struct session *session, const struct text *words, size_t count);

/* acl_commands.c, and acl_log.c for the last one */
local_command run_acl_cat, run_acl_dryrun, run_acl_genpass, run_acl_getuser, run_acl_list, run_acl_save, run_acl_whoami,
    run_acl_log;

/* acl_change.c: ACL SETUSER and DELUSER */
local_command run_acl_change;

/* Adds the command to a transaction's request. Returns false if it is wrong, or the store has no operation for it. */
bool acl_change_put_op(const struct session *session, const struct text *words, size_t count,
                       struct store_request *request);

/* Passes on the store's answer to that operation. An error gets back the password that a hash has replaced. */
void acl_change_put_answer(const struct text *words, size_t count, struct text answer, struct mailraft_buffer *out);

/* client_commands.c: CLIENT */
local_command run_client_id, run_client_getname, run_client_setname, run_client_setinfo, run_client_info,
    run_client_list, run_client_kill, run_client_no_evict, run_client_no_touch, run_client_reply, run_client_unblock;
void client_put_all(struct mailraft_buffer *out, const struct sessions *sessions); /* the lines of CLIENT LIST */

/* cluster_commands.c: CLUSTER, and what else clients of Redis Cluster send */
local_command run_cluster_help, run_cluster_info, run_cluster_keyslot, run_cluster_myid, run_cluster_myshardid,
    run_cluster_nodes, run_cluster_replicas, run_cluster_shards, run_cluster_slots, run_readonly, run_asking;

/* tracking_commands.c */
local_command run_client_tracking, run_client_caching, run_client_getredir, run_client_trackinginfo;

/* command_commands.c: COMMAND, and the HELP of every container */
local_command run_command, run_command_count, run_command_getkeys, run_command_getkeysandflags, run_command_info,
    run_command_list, run_help;

/* command_docs.c */
local_command run_command_docs;

/* COMMAND INFO and DOCS take at most this many names, because each answer is much longer than its name. */
#define COMMAND_NAMES_MAX 1024

/* config_commands.c: CONFIG */
local_command run_config_get, run_config_set, run_config_resetstat, run_config_rewrite;

/* These two are the halves of a CONFIG SET in a transaction. The first returns false if the store has no part in it. */
bool config_set_put_op(struct session *session, const struct text *words, size_t count, struct store_request *request);
void config_set_locally(struct session *session, const struct text *words, size_t count);

/* info.c: the state of the node */
local_command run_info, run_memory_stats, run_role, run_lolwut, run_module_list;
bool info_is_open(const struct text *words, size_t count); /* it asks only for sections that strangers may see */

/* monitor.c */
local_command run_monitor;

/* latency_commands.c: SLOWLOG and LATENCY */
local_command run_slowlog_get, run_slowlog_len, run_slowlog_reset, run_latency_doctor, run_latency_graph,
    run_latency_histogram, run_latency_history, run_latency_latest, run_latency_reset;

/* raft_commands.c: RAFT */
local_command run_raft_add, run_raft_cancel, run_raft_members, run_raft_remove, run_raft_transfer, run_raft_why;
void raft_take_diary(struct sessions *sessions, const struct letter *letter); /* a RESPONSE_DIARY, for RAFT WHY */

/* saving.c: snapshots */
local_command run_bgsave, run_save, run_lastsave, run_raft_backup, run_raft_fetch, run_replconf, run_sync;
void saving_take_part(struct sessions *sessions, const struct letter *letter); /* a LETTER_FETCHED */
void saving_end(struct session *session); /* tells the keeper that this client has left, if it has fetched */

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

void client_end_unblocked(const struct exchange *exchange, struct mailraft_buffer *answer);
void client_describe(const struct session *session, struct mailraft_buffer *out); /* its line of CLIENT LIST */

const char *client_text_fault(struct text text); /* what a client's name must not do; NULL: this one is fine */

/* Sets the client's name. Returns false, with an error in session_reply(), if it is not allowed. For CLIENT SETNAME and
 * HELLO. */
bool client_set_name(struct session *session, struct text name);

#endif
