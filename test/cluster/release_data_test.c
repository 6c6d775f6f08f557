/* Today's program opens the data that an earlier release has written.
 *
 * The archive has the folders and configs of three stopped nodes. Its file expected.txt says what they hold: each line
 * is a JSON object with a database, a command, and the reply or a range for it. A character stands for one byte. */
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/serving.h"
#include "store/feature.h"

#define ARCHIVE       "test/cluster/releases/3e199b5.tar.gz"
#define ARCHIVE_LEVEL 4
#define ARCHIVE_ROWS  66
#define WORDS_MAX     16

static const int VOTERS[] = {1, 3, 4};
#define VOTER_COUNT ((int)(sizeof VOTERS / sizeof VOTERS[0]))

/* ---- Nodes ---- */

static void set_address(json_object *member, const char *key, int port)
{
    char address[32];
    snprintf(address, sizeof address, "127.0.0.1:%d", port);
    json_object_object_add(member, key, json_object_new_string(address));
}

/* Changes a config of the archive: it gets the ports that this test has reserved, and a feature_level_max. */
static void adapt_config(struct cluster *cluster, int id, int level_max)
{
    char name[32], path[CLUSTER_PATH_MAX];
    snprintf(name, sizeof name, "node%d.json", id);
    cluster_path(cluster, name, path);
    json_object *config = json_object_from_file(path), *members = NULL;
    cr_assert_eq(json_pointer_get(config, "/cluster/members", &members), 0);
    for (int i = 0; i < VOTER_COUNT; i++) {
        const struct cluster_node *node = cluster_node(cluster, VOTERS[i]);
        set_address(json_object_array_get_idx(members, (size_t)i), "peer", node->port);
        set_address(json_object_array_get_idx(members, (size_t)i), "client", node->client_port);
    }
    json_object_object_add(config, "feature_level_max", json_object_new_int(level_max));
    cr_assert_eq(json_object_to_file(path, config), 0);
    json_object_put(config);
}

/* Unpacks the archive. The nodes get --reach, because the ports in their data may now belong to other programs. */
static struct cluster *unpack(void)
{
    struct cluster *cluster = serving_new(VOTERS[VOTER_COUNT - 1], NULL);
    process_run((const char *[]){"tar", "-xzf", ARCHIVE, "-C", cluster->folder, "--strip-components=1",
                                 "--no-same-owner", NULL});
    for (int i = 0; i < VOTER_COUNT; i++)
        for (int j = 0; j < VOTER_COUNT; j++)
            if (j != i)
                cluster_reach(cluster, VOTERS[i], VOTERS[j], "127.0.0.1", cluster_node(cluster, VOTERS[j])->port);
    return cluster;
}

static void start_all(struct cluster *cluster, int level)
{
    for (int i = 0; i < VOTER_COUNT; i++) {
        adapt_config(cluster, VOTERS[i], level);
        cluster_start_node(cluster, VOTERS[i], NULL);
    }
    cluster_settle(cluster);
    serving_await_feature_level(cluster, level);
}

static void kill_all(struct cluster *cluster)
{
    for (int i = 0; i < VOTER_COUNT; i++)
        cluster_kill(cluster, VOTERS[i]);
}

/* ---- Rows ---- */

/* Returns the bytes that a JSON string stands for. The caller frees them. json-c has the characters in UTF-8. */
static char *bytes_of(json_object *string, size_t *size)
{
    const unsigned char *text = (const unsigned char *)json_object_get_string(string);
    int length = json_object_get_string_len(string);
    char *bytes = malloc((size_t)length + 1);
    cr_assert_not_null(bytes);
    *size = 0;
    for (int i = 0; i < length; i += text[i] < 0x80 ? 1 : 2)
        bytes[(*size)++] = (char)(text[i] < 0x80 ? text[i] : (text[i] & 0x03) << 6 | (text[i + 1] & 0x3f));
    return bytes;
}

static bool has_bytes(const redisReply *reply, json_object *string)
{
    size_t size;
    char *bytes = bytes_of(string, &size);
    bool same = (size_t)reply->len == size && memcmp(reply->str, bytes, size) == 0;
    free(bytes);
    return same;
}

static bool is_reply(const redisReply *reply, json_object *expected)
{
    switch (json_object_get_type(expected)) {
    case json_type_null:
        return reply->type == REDIS_REPLY_NIL;
    case json_type_int:
        return reply->type == REDIS_REPLY_INTEGER && reply->integer == json_object_get_int64(expected);
    case json_type_string:
        return reply->type == REDIS_REPLY_STRING && has_bytes(reply, expected);
    case json_type_array:
        if (reply->type != REDIS_REPLY_ARRAY || reply->elements != json_object_array_length(expected))
            return false;
        for (size_t i = 0; i < reply->elements; i++)
            if (!is_reply(reply->element[i], json_object_array_get_idx(expected, i)))
                return false;
        return true;
    default:
        return false;
    }
}

static bool fits_row(const redisReply *reply, json_object *row)
{
    json_object *range = json_object_object_get(row, "reply_between");
    if (range == NULL)
        return is_reply(reply, json_object_object_get(row, "reply"));
    return reply->type == REDIS_REPLY_INTEGER &&
           reply->integer >= json_object_get_int64(json_object_array_get_idx(range, 0)) &&
           reply->integer <= json_object_get_int64(json_object_array_get_idx(range, 1));
}

static redisReply *ask(redisContext *client, json_object *command)
{
    char *words[WORDS_MAX];
    size_t sizes[WORDS_MAX], count = json_object_array_length(command);
    cr_assert_leq(count, WORDS_MAX);
    for (size_t i = 0; i < count; i++)
        words[i] = bytes_of(json_object_array_get_idx(command, i), &sizes[i]);
    redisReply *reply = redisCommandArgv(client, (int)count, (const char **)words, sizes);
    cr_assert_not_null(reply, "%s", client->errstr);
    for (size_t i = 0; i < count; i++)
        free(words[i]);
    return reply;
}

static void check_row(redisContext *client, const char *line)
{
    json_object *row = json_tokener_parse(line);
    cr_assert_not_null(row, "%s", line);
    assert_answer(client, "OK", "SELECT %d", json_object_get_int(json_object_object_get(row, "db")));
    redisReply *reply = ask(client, json_object_object_get(row, "command"));
    cr_assert(fits_row(reply, row), "%swas answered %s", line, answer_text(reply));
    freeReplyObject(reply);
    json_object_put(row);
}

static void check_rows_at(struct cluster *cluster, int id)
{
    char path[CLUSTER_PATH_MAX], line[4096];
    cluster_path(cluster, "expected.txt", path);
    FILE *file = fopen(path, "re");
    cr_assert_not_null(file);
    redisContext *client = serving_connect(cluster, id);
    int rows = 0;
    while (fgets(line, sizeof line, file) != NULL)
        if (line[0] != '#') {
            check_row(client, line);
            rows++;
        }
    cr_assert_eq(rows, ARCHIVE_ROWS);
    redisFree(client);
    fclose(file);
}

static void check_rows(struct cluster *cluster)
{
    for (int i = 0; i < VOTER_COUNT; i++)
        check_rows_at(cluster, VOTERS[i]);
}

Test(release_data, of_3e199b5_is_whole_at_its_own_level_at_the_highest_and_after_restarts)
{
    struct cluster *cluster = unpack();
    start_all(cluster, ARCHIVE_LEVEL);
    check_rows(cluster);

    kill_all(cluster);
    start_all(cluster, FEATURE_HIGHEST);
    check_rows(cluster);

    /* The log now has entries of both levels, behind the old snapshot. */
    kill_all(cluster);
    start_all(cluster, FEATURE_HIGHEST);
    check_rows(cluster);

    for (int i = 0; i < VOTER_COUNT; i++)
        assert_answer_of(cluster, VOTERS[i], "OK", "SAVE");
    kill_all(cluster);
    start_all(cluster, FEATURE_HIGHEST);
    check_rows(cluster);
    cluster_free(cluster);
}
