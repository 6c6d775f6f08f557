/* Tests of settings whose effect only shows in real processes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/lib/serving.h"
#include "store/feature.h"

#define REQUEST_BYTES 56256 /* max_entry_bytes less 1024 */
#define TIGHT         STEADY ",\"segment_bytes\":65536,\"max_entry_bytes\":57280,\"max_request_bytes\":56256"

static void assert_value(struct cluster *cluster, int id, int key, const char *value, size_t size)
{
    redisContext *context = serving_connect(cluster, id);
    redisReply *reply = redisCommand(context, "GET k%d", key);
    cr_assert(reply != NULL && reply->type == REDIS_REPLY_STRING, "%s", reply != NULL ? answer_text(reply) : "closed");
    cr_assert(reply->len == size && memcmp(reply->str, value, size) == 0);
    freeReplyObject(reply);
    redisFree(context);
}

Test(settings, the_largest_requests_survive_a_restart_if_entries_are_8256_bytes_smaller_than_segments)
{
    static char value[REQUEST_BYTES + 1];
    size_t size = REQUEST_BYTES - strlen("*3\r\n$3\r\nSET\r\n$2\r\nk1\r\n$56000\r\n\r\n");
    for (size_t i = 0; i < REQUEST_BYTES; i++)
        value[i] = (char)('a' + i % 23);
    const char *text = value + REQUEST_BYTES - size;
    struct cluster *cluster = serving_start(3, TIGHT);
    serving_await_feature_level(cluster, FEATURE_HIGHEST); /* so that forwarded commands have tags */
    for (int id = 1; id <= 3; id++) {
        redisContext *context = serving_connect(cluster, id);
        assert_answer(context, "OK", "SET k%d %s", id, text);
        cr_assert_not_null(strstr(serving_ask(context, "SET k%d %s", id, text - 1), "-ERR"));
        redisFree(context);
    }
    for (int id = 1; id <= 3; id++)
        cluster_kill(cluster, id);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    for (int id = 1; id <= 3; id++)
        assert_value(cluster, id, id, text, size);
    cluster_free(cluster);
}

Test(settings, a_node_keeps_its_data_in_a_folder_named_like_a_variable_and_warns)
{
    struct cluster *cluster = cluster_new(1, NULL);
    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, "literal.json", path);
    static const char *const FOLDERS[] = {"./$MAILRAFT_UNSET", "$MAILRAFT_UNSET"};
    for (int i = 0; i < 2; i++) {
        FILE *file = fopen(path, "w");
        cr_assert_not_null(file);
        fprintf(file,
                "{\"id\":1,\"data_dir\":\"%s\",\"cluster\":{\"name\":\"c\",\"members\":[{\"id\":1,\"peer\":"
                "\"127.0.0.1:%d\"}]}}",
                FOLDERS[i], cluster_node(cluster, 1)->port);
        cr_assert_eq(fclose(file), 0);
        struct process node = {0};
        process_start(&node, "node", (const char *[]){getenv("MAILRAFTD"), path, NULL}, NULL);
        if (i == 1)
            process_expect(&node, "A path is taken literally: data_dir is");
        cr_assert_eq(line_number(process_expect(&node, "Opened storage"), "made"), i == 0);
        process_fini(&node);
    }
    struct process check = {0};
    process_start(&check, "check", (const char *[]){getenv("MAILRAFTD"), "--check", path, NULL}, NULL);
    process_expect_error(&check, "A path is taken literally: data_dir is");
    cr_assert_eq(process_await_end(&check), 0);
    process_fini(&check);
    cluster_free(cluster);
}
