/* Today's program opens the data that earlier releases have written.
 *
 * An archive has the folders and configs of three stopped nodes. Its file expected.txt says what they hold: each line
 * is a JSON object with a database, a command, and the reply or a range for it. A character stands for one byte. */
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/lib/serving.h"
#include "store/feature.h"

TestSuite(release_data, IS_SLOW);

#define VOTER_COUNT 3
#define WORDS_MAX   16

struct archive {
    const char *path;
    int level;
    int rows; /* of expected.txt */
    int voters[VOTER_COUNT];
    const char *first_logged, *last_logged; /* the history's lines for the first and last write behind the snapshot */
};

static const struct archive OF_3E199B5 = {
    .path = "test/cluster/releases/3e199b5.tar.gz",
    .level = FEATURE_TYPES,
    .rows = 66,
    .voters = {1, 3, 4},
};

static const struct archive OF_C5C7137E = {
    .path = "test/cluster/releases/c5c7137e.tar.gz",
    .level = FEATURE_ANSWERS,
    .rows = 48,
    .voters = {1, 2, 3},
    .first_logged = "2026-12-27T09:16:19.364005Z index=67 wrote db=0",
    .last_logged = "2026-12-27T09:16:23.108520Z index=134 wrote db=0",
};

static const struct archive OF_9E989CB7 = {
    .path = "test/cluster/releases/9e989cb7.tar.gz",
    .level = FEATURE_QUIET,
    .rows = 48,
    .voters = {1, 2, 3},
    .first_logged = "2026-12-29T01:23:44.931126Z index=65 wrote db=0",
    .last_logged = "2026-12-29T01:23:46.043910Z index=129 wrote db=0",
};

/* Database 7 is a full cache, and the log has evictions. */
static const struct archive OF_9FEF401D = {
    .path = "test/cluster/releases/9fef401d.tar.gz",
    .level = FEATURE_EVICTION,
    .rows = 55,
    .voters = {1, 2, 3},
    .first_logged = "2026-12-31T01:27:57.794251Z index=234 wrote db=0",
    .last_logged = "2026-12-31T01:27:59.287913Z index=503 wrote db=0",
};

/* This one also has sleeping waiters, flushes, and the newer commands for streams. */
static const struct archive OF_5F9A9DD1 = {
    .path = "test/cluster/releases/5f9a9dd1.tar.gz",
    .level = FEATURE_LONG_SCRIPTS,
    .rows = 63,
    .voters = {1, 2, 3},
    .first_logged = "2027-01-01T06:28:27.777526Z index=300 wrote db=0",
    .last_logged = "2027-01-01T06:28:30.637621Z index=634 wrote db=0",
};

/* This one also has redeliver-pops, transactions that have joined a trial, and the file `memory`. */
static const struct archive OF_F7AE1D43 = {
    .path = "test/cluster/releases/f7ae1d43.tar.gz",
    .level = FEATURE_ATOMICITY,
    .rows = 72,
    .voters = {1, 2, 3},
    .first_logged = "2027-01-03T06:27:49.207304Z index=325 wrote db=0",
    .last_logged = "2027-01-03T06:27:52.338113Z index=683 wrote db=0",
};

static const struct archive OF_41C6272D = {
    .path = "test/cluster/releases/41c6272d.tar.gz",
    .level = FEATURE_ATOMICITY,
    .rows = 72,
    .voters = {1, 2, 3},
    .first_logged = "2027-01-04T15:08:09.591522Z index=351 wrote db=0",
    .last_logged = "2027-01-04T15:08:12.311438Z index=736 wrote db=0",
};

static const struct archive OF_413732BC = {
    .path = "test/cluster/releases/413732bc.tar.gz",
    .level = FEATURE_SCRIPT_ERRORS,
    .rows = 77,
    .voters = {1, 2, 3},
    .first_logged = "2027-01-05T10:56:35.057854Z index=357 wrote db=0",
    .last_logged = "2027-01-05T10:56:37.921708Z index=746 wrote db=0",
};

/* This one also has saved settings with their origin, and the results of level 11. */
static const struct archive OF_98B29BA7 = {
    .path = "test/cluster/releases/98b29ba7.tar.gz",
    .level = FEATURE_SETTINGS,
    .rows = 86,
    .voters = {1, 2, 3},
    .first_logged = "2027-01-08T21:36:32.270451Z index=364 wrote db=0",
    .last_logged = "2027-01-08T21:36:35.055302Z index=757 wrote db=0",
};

static const struct archive *archive; /* the one that this test has unpacked */

/* ---- Nodes ---- */

static void set_address(json_object *member, const char *key, int port)
{
    char address[32];
    snprintf(address, sizeof address, "127.0.0.1:%d", port);
    json_object_object_add(member, key, json_object_new_string(address));
}

/* Changes a config of the archive: it gets the ports that this test has reserved. */
static void adapt_config(struct cluster *cluster, int id)
{
    char name[32], path[CLUSTER_PATH_MAX];
    snprintf(name, sizeof name, "node%d.json", id);
    cluster_path(cluster, name, path);
    json_object *config = json_object_from_file(path), *members = NULL;
    cr_assert_eq(json_pointer_get(config, "/cluster/members", &members), 0);
    for (int i = 0; i < VOTER_COUNT; i++) {
        const struct cluster_node *node = cluster_node(cluster, archive->voters[i]);
        set_address(json_object_array_get_idx(members, (size_t)i), "peer", node->port);
        set_address(json_object_array_get_idx(members, (size_t)i), "client", node->client_port);
    }
    cr_assert_eq(json_object_to_file(path, config), 0);
    json_object_put(config);
}

/* Unpacks the archive. The nodes get --reach, because the ports in their data may now belong to other programs. */
static struct cluster *unpack(const struct archive *chosen)
{
    archive = chosen;
    struct cluster *cluster = serving_new(archive->voters[VOTER_COUNT - 1], NULL);
    process_run((const char *[]){"tar", "-xzf", archive->path, "-C", cluster->folder, "--strip-components=1",
                                 "--no-same-owner", NULL});
    for (int i = 0; i < VOTER_COUNT; i++)
        for (int j = 0; j < VOTER_COUNT; j++)
            if (j != i)
                cluster_reach(cluster, archive->voters[i], archive->voters[j], "127.0.0.1",
                              cluster_node(cluster, archive->voters[j])->port);
    return cluster;
}

static void start(struct cluster *cluster, int first, int end)
{
    for (int i = first; i < end; i++) {
        adapt_config(cluster, archive->voters[i]);
        cluster_start_node(cluster, archive->voters[i], NULL);
    }
    cluster_settle(cluster);
}

static void start_all(struct cluster *cluster)
{
    start(cluster, 0, VOTER_COUNT);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
}

static void kill_all(struct cluster *cluster)
{
    for (int i = 0; i < VOTER_COUNT; i++)
        cluster_kill(cluster, archive->voters[i]);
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
        return (reply->type == REDIS_REPLY_STRING || reply->type == REDIS_REPLY_STATUS) && has_bytes(reply, expected);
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

/* Checks the first rows of the archive that was unpacked in the folder of `origin`, at a node of `cluster`. */
static void check_rows_at(const struct cluster *origin, int count, struct cluster *cluster, int id)
{
    char path[CLUSTER_PATH_MAX], line[4096];
    cluster_path(origin, "expected.txt", path);
    FILE *file = fopen(path, "re");
    cr_assert_not_null(file);
    redisContext *client = serving_connect(cluster, id);
    int rows = 0;
    while (rows < count && fgets(line, sizeof line, file) != NULL)
        if (line[0] != '#') {
            check_row(client, line);
            rows++;
        }
    cr_assert_eq(rows, count);
    redisFree(client);
    fclose(file);
}

static void check_rows(struct cluster *cluster)
{
    for (int i = 0; i < VOTER_COUNT; i++)
        check_rows_at(cluster, archive->rows, cluster, archive->voters[i]);
}

/* ---- Data folders ---- */

/* Runs a majority, then all nodes, and then restarts them. Calls `check` at each stage with all nodes. */
static void upgrade(struct cluster *cluster, void (*check)(struct cluster *cluster))
{
    start(cluster, 0, 2);
    check_rows_at(cluster, archive->rows, cluster, archive->voters[1]);
    cr_assert_eq(serving_feature_level(cluster, archive->voters[1]), MAX(archive->level, FEATURE_SERVED));

    start(cluster, 2, VOTER_COUNT);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    check(cluster);

    /* The log now has entries of both levels, behind the old snapshot. */
    kill_all(cluster);
    start_all(cluster);
    check(cluster);

    for (int i = 0; i < VOTER_COUNT; i++)
        assert_answer_of(cluster, archive->voters[i], "OK", "SAVE");
    kill_all(cluster);
    start_all(cluster);
    check(cluster);
}

Test(release_data, of_3e199b5_is_whole_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_3E199B5);
    upgrade(cluster, check_rows);
    cluster_free(cluster);
}

/* One user is in the snapshot, and the other only in the log. Each may read the keys with its prefix. */
static void check_users(struct cluster *cluster, int id)
{
    static const char *const PREFIXES[] = {"s", "l"};
    for (size_t i = 0; i < sizeof PREFIXES / sizeof *PREFIXES; i++) {
        redisContext *client = serving_connect(cluster, id);
        cr_assert_not_null(strstr(serving_ask(client, "AUTH %s-user guess", PREFIXES[i]), "-WRONGPASS"));
        assert_answer(client, "OK", "AUTH %s-user secret", PREFIXES[i]);
        assert_answer(client, "\"hello\"", "GET %s:string", PREFIXES[i]);
        cr_assert_not_null(strstr(serving_ask(client, "GET last"), "-NOPERM"));
        redisFree(client);
    }
}

/* Checks what `mailraftd --history` lists for a key, in a node's folder. */
static void check_change(const struct cluster *cluster, int id, const char *key, const char *line)
{
    char folder[CLUSTER_PATH_MAX];
    snprintf(folder, sizeof folder, "%s/data%d", cluster->folder, id);
    struct process list = {0};
    process_start(&list, "list", (const char *[]){getenv("MAILRAFTD"), "--history", folder, "--key", key, NULL}, NULL);
    process_expect(&list, line);
    cr_assert_eq(process_await_end(&list), 0);
    process_fini(&list);
}

static void check_rows_users_and_history(struct cluster *cluster)
{
    check_rows(cluster);
    for (int id = 1; id <= VOTER_COUNT; id++) {
        check_users(cluster, id);
        check_change(cluster, id, "l:string", archive->first_logged);
        check_change(cluster, id, "last", archive->last_logged);
    }
}

/* ---- Backups, and going back in time ---- */

/* Starts a new cluster of one node from a backup in the folder of `origin`. */
static struct cluster *restore(const struct cluster *origin, const char *name)
{
    char backup[CLUSTER_PATH_MAX], config[CLUSTER_PATH_MAX];
    struct cluster *copy = serving_new(1, TOLERANT);
    cluster_path(origin, name, backup);
    cluster_path(copy, "node1.json", config);
    process_run((const char *[]){getenv("MAILRAFTD"), "--verify", backup, NULL});
    process_run((const char *[]){getenv("MAILRAFTD"), "--restore", backup, config, NULL});
    copy->first_term = cluster_recovered_term();
    cluster_start_node(copy, 1, NULL);
    cluster_settle(copy);
    return copy;
}

/* Goes back to the moment before an entry. The first `rows` rows must hold there, and database 0 has this many keys. */
static void check_going_back(const struct cluster *cluster, const char *index, int rows, const char *keys)
{
    char folder[CLUSTER_PATH_MAX], file[CLUSTER_PATH_MAX];
    cluster_path(cluster, "data1", folder);
    cluster_path(cluster, "before.snap", file);
    process_run((const char *[]){getenv("MAILRAFTD"), "--history", folder, "--before", index, "--backup", file, NULL});
    struct cluster *copy = restore(cluster, "before.snap");
    check_rows_at(cluster, rows, copy, 1);
    assert_answer_of(copy, 1, keys, "DBSIZE");
    cluster_free(copy);
}

/* The snapshot ends with entry 66. No node runs here, because it would drop the older entries for their age. */
Test(release_data, the_history_of_c5c7137e_reaches_back_behind_its_snapshot)
{
    struct cluster *cluster = unpack(&OF_C5C7137E);
    for (int id = 1; id <= VOTER_COUNT; id++)
        check_change(cluster, id, "s:expired", "2026-12-27T09:16:16.204992Z index=5 expired db=0");
    check_going_back(cluster, "66", 21, "16");
    cluster_free(cluster);
}

Test(release_data, the_history_of_9e989cb7_reaches_back_behind_its_snapshot)
{
    struct cluster *cluster = unpack(&OF_9E989CB7);
    for (int id = 1; id <= VOTER_COUNT; id++)
        check_change(cluster, id, "s:expired", "2026-12-29T01:23:43.840233Z index=6 expired db=0");
    check_going_back(cluster, "64", 21, "16");
    cluster_free(cluster);
}

Test(release_data, the_history_of_9fef401d_reaches_back_behind_its_snapshot)
{
    struct cluster *cluster = unpack(&OF_9FEF401D);
    for (int id = 1; id <= VOTER_COUNT; id++)
        check_change(cluster, id, "s:expired", "2026-12-31T01:27:56.420451Z index=6 expired db=0");
    check_going_back(cluster, "233", 24, "17");
    cluster_free(cluster);
}

Test(release_data, the_history_of_5f9a9dd1_reaches_back_behind_its_snapshot)
{
    struct cluster *cluster = unpack(&OF_5F9A9DD1);
    for (int id = 1; id <= VOTER_COUNT; id++)
        check_change(cluster, id, "s:expired", "2027-01-01T06:28:24.982574Z index=6 expired db=0");
    check_going_back(cluster, "299", 28, "19");
    cluster_free(cluster);
}

Test(release_data, the_history_of_f7ae1d43_reaches_back_behind_its_snapshot)
{
    struct cluster *cluster = unpack(&OF_F7AE1D43);
    for (int id = 1; id <= VOTER_COUNT; id++)
        check_change(cluster, id, "s:expired", "2027-01-03T06:27:46.270662Z index=6 expired db=0");
    check_going_back(cluster, "324", 32, "23");
    cluster_free(cluster);
}

Test(release_data, the_history_of_41c6272d_reaches_back_behind_its_snapshot)
{
    struct cluster *cluster = unpack(&OF_41C6272D);
    for (int id = 1; id <= VOTER_COUNT; id++)
        check_change(cluster, id, "s:expired", "2027-01-04T15:08:06.890305Z index=6 expired db=0");
    check_going_back(cluster, "350", 32, "23");
    cluster_free(cluster);
}

Test(release_data, the_history_of_413732bc_reaches_back_behind_its_snapshot)
{
    struct cluster *cluster = unpack(&OF_413732BC);
    for (int id = 1; id <= VOTER_COUNT; id++)
        check_change(cluster, id, "s:expired", "2027-01-05T10:56:32.338645Z index=6 expired db=0");
    check_going_back(cluster, "356", 34, "27");
    cluster_free(cluster);
}

Test(release_data, the_history_of_98b29ba7_reaches_back_behind_its_snapshot)
{
    struct cluster *cluster = unpack(&OF_98B29BA7);
    for (int id = 1; id <= VOTER_COUNT; id++)
        check_change(cluster, id, "s:expired", "2027-01-08T21:36:29.596640Z index=10 expired db=0");
    check_going_back(cluster, "363", 38, "32");
    cluster_free(cluster);
}

/* In the end, a new snapshot has moved the release's own snapshot and log into the history. */
Test(release_data, of_c5c7137e_is_whole_with_users_and_history_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_C5C7137E);
    upgrade(cluster, check_rows_users_and_history);
    check_going_back(cluster, "134", 44, "32");
    cluster_free(cluster);
}

Test(release_data, of_9e989cb7_is_whole_with_users_and_history_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_9E989CB7);
    upgrade(cluster, check_rows_users_and_history);
    check_going_back(cluster, "129", 44, "32");
    cluster_free(cluster);
}

Test(release_data, of_9fef401d_is_whole_with_its_cache_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_9FEF401D);
    upgrade(cluster, check_rows_users_and_history);
    check_going_back(cluster, "503", 48, "34");
    cluster_free(cluster);
}

Test(release_data, of_5f9a9dd1_is_whole_with_its_cache_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_5F9A9DD1);
    upgrade(cluster, check_rows_users_and_history);
    check_going_back(cluster, "634", 56, "38");
    cluster_free(cluster);
}

Test(release_data, of_f7ae1d43_is_whole_with_its_cache_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_F7AE1D43);
    upgrade(cluster, check_rows_users_and_history);
    check_going_back(cluster, "683", 64, "46");
    cluster_free(cluster);
}

Test(release_data, of_41c6272d_is_whole_with_its_cache_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_41C6272D);
    upgrade(cluster, check_rows_users_and_history);
    check_going_back(cluster, "736", 64, "46");
    cluster_free(cluster);
}

Test(release_data, of_413732bc_is_whole_with_its_cache_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_413732BC);
    upgrade(cluster, check_rows_users_and_history);
    check_going_back(cluster, "746", 68, "54");
    cluster_free(cluster);
}

Test(release_data, of_98b29ba7_is_whole_with_its_cache_at_the_highest_level_and_after_restarts)
{
    struct cluster *cluster = unpack(&OF_98B29BA7);
    upgrade(cluster, check_rows_users_and_history);
    check_going_back(cluster, "757", 76, "64");
    cluster_free(cluster);
}

static void check_backup(const struct archive *chosen)
{
    struct cluster *origin = unpack(chosen), *copy = restore(origin, "backup.snap");
    check_rows_at(origin, archive->rows, copy, 1);
    check_users(copy, 1);
    cluster_free(copy);
    cluster_free(origin);
}

Test(release_data, a_backup_of_c5c7137e_is_restored_whole)
{
    check_backup(&OF_C5C7137E);
}

Test(release_data, a_backup_of_9e989cb7_is_restored_whole)
{
    check_backup(&OF_9E989CB7);
}

Test(release_data, a_backup_of_9fef401d_is_restored_whole)
{
    check_backup(&OF_9FEF401D);
}

Test(release_data, a_backup_of_5f9a9dd1_is_restored_whole)
{
    check_backup(&OF_5F9A9DD1);
}

Test(release_data, a_backup_of_f7ae1d43_is_restored_whole)
{
    check_backup(&OF_F7AE1D43);
}

Test(release_data, a_backup_of_41c6272d_is_restored_whole)
{
    check_backup(&OF_41C6272D);
}

Test(release_data, a_backup_of_413732bc_is_restored_whole)
{
    check_backup(&OF_413732BC);
}

Test(release_data, a_backup_of_98b29ba7_is_restored_whole, IS_QUICK)
{
    check_backup(&OF_98B29BA7);
}
