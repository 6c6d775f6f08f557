/* serving.h - connects clients (hiredis) to the key-value service of real nodes.
 *
 * Threads:   call these functions only from the test's thread. Any thread may call answer_text().
 * Deadlines: the test fails if an answer takes longer than PROCESS_WAIT_MS. */
#ifndef CLUSTER_SERVING_H
#define CLUSTER_SERVING_H

#include <hiredis/hiredis.h>

#include "cluster/lib/cluster.h"

/* Does the same as cluster_new(), and also gives each node a port for clients. */
struct cluster *serving_new(int count, const char *settings);
/* Also starts the nodes, and waits until they have executed a first command and saved the cluster's uuid. */
struct cluster *serving_start(int count, const char *settings);
struct cluster *serving_start_upgraded(int count, const char *settings); /* and awaits the highest feature level */

/* Works like serving_start(), but the nodes require TLS and a password. Programs that the test starts afterwards find
 * the authority in $SSL_CERT_FILE, and the password in $REDISCLI_AUTH. Only serving_cli() reaches these nodes, because
 * hiredis 0.14 has no TLS. */
struct cluster *serving_start_guarded(int count);

/* Sends a command to the leader with redis-cli, and returns the number in the answer. */
long serving_cli(struct cluster *cluster, const char *database, const char *command, const char *key);

redisContext *serving_connect(struct cluster *cluster, int id);
/* Connects under the name of our tools. In an outage they get an error for each command, and no closed connection. */
redisContext *serving_connect_as_tool(struct cluster *cluster, int id);

/* Returns a reply as text: OK, 5, "bulk", nil, -ERR words, or [1, "a", nil]. The text is valid until the next call. */
const char *answer_text(const redisReply *reply);

/* Sends a command and returns the answer as text. Fails if the connection breaks. */
__attribute__((format(printf, 2, 3))) const char *serving_ask(redisContext *context, const char *format, ...);
/* Returns the answer to the oldest command that was sent with redisAppendCommand(). */
const char *serving_take(redisContext *context);
void serving_flush(redisContext *context); /* sends all commands of redisAppendCommand() */

/* Sends a command and checks the answer. The format is that of hiredis, which also has %b. */
#define assert_answer(Context, Expected, ...) cr_assert_str_eq(serving_ask(Context, __VA_ARGS__), Expected)

/* Sends one command to a node over a connection of its own. */
__attribute__((format(printf, 3, 4))) const char *serving_ask_node(struct cluster *cluster, int id, const char *format,
                                                                   ...);
#define assert_answer_of(Cluster, Id, Expected, ...)                                                                   \
    cr_assert_str_eq(serving_ask_node(Cluster, Id, __VA_ARGS__), Expected)

/* Returns the number that a key has, by asking this node. 0: there is no such key. */
long serving_number(struct cluster *cluster, int id, const char *key);

int serving_feature_level(struct cluster *cluster, int id);           /* the level that this node reports */
void serving_await_feature_level(struct cluster *cluster, int level); /* waits until all running nodes report it */

/* Returns an index from a node's INFO raft, such as "raft_last_index:". */
uint64_t serving_index(struct cluster *cluster, int id, const char *name);
/* Waits until all running nodes have applied the leader's present log. The deadline counts from the last progress. */
void serving_await_applied(struct cluster *cluster);
void serving_make_leader(struct cluster *cluster, int id); /* repeats RAFT TRANSFER until this node leads */

/* Returns whether an error says that the command was not executed, or that nobody knows. */
bool is_clusterdown(const char *answer);
bool is_uncertain(const char *answer);

#endif
