#include "mailraftd/config.h"
#include "mailraftd/sizing.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/attention.h"
#include "bad_configs.h"
#include "base/headroom.h"
#include "check.h"
#include "storage/segment.h"
#include "store/call.h"
#include "unit/lib/markdown.h"

/* A folder for one config. The end of the test removes it. */
static char folder[] = "/tmp/mailraft-config-XXXXXX";
static char path[sizeof folder + 20];

static void make_folder(void)
{
    cr_assert_not_null(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/node.json", folder);
}

static void remove_folder(void)
{
    unlink(path);
    rmdir(folder);
}

static void write_bytes(const char *bytes, size_t size)
{
    FILE *file = fopen(path, "w");
    cr_assert_not_null(file);
    cr_assert_eq(fwrite(bytes, 1, size, file), size);
    cr_assert_eq(fclose(file), 0);
}

static void write_config(const char *text)
{
    char json[4096];
    unquoted(text, json, sizeof json);
    write_bytes(json, strlen(json));
}

/* Writes and reads a config that must be accepted. */
static struct config *read_good(const char *text, raft_id id)
{
    static struct config config;
    struct mailraft_error err = {0};
    write_config(text);
    cr_assert(config_read(path, id, &config, &err), "%s", err.message);
    return &config;
}

/* Reads the config at `path`, which must be refused. Returns the error without the path. */
static const char *refusal(raft_id id)
{
    static struct mailraft_error err;
    static struct config config;
    cr_assert_not(config_read(path, id, &config, &err));
    cr_assert(error_is(&err, &CONFIG_ERROR));
    size_t length = strlen(path);
    if (strncmp(err.message, path, length) != 0 || strncmp(err.message + length, ": ", 2) != 0)
        return err.message;
    return err.message + length + 2;
}

TestSuite(config, .init = make_folder, .fini = remove_folder);

Test(config, a_config_with_only_the_required_settings_gets_the_defaults)
{
    struct config *config = read_good(WITH(""), 0);
    cr_assert_eq(config->node.id, 1);
    cr_assert_str_eq(config->node.cluster_name, "c");
    cr_assert_eq(config->node.members.count, 3);
    cr_assert_str_eq(config->node.members.list[1].peer.host, "127.0.0.1");
    cr_assert_eq(config->node.members.list[1].peer.port, 7102);
    cr_assert_eq(config->node.members.list[1].client.port, 0);
    cr_assert_eq(config->node.listen.port, 7101);
    cr_assert_eq(config->service.clients.listen.port, 0);
    cr_assert_eq(config->node.election_timeout_min_us, 150000);
    cr_assert_eq(config->node.election_timeout_max_us, 300000);
    cr_assert_eq(config->node.heartbeat_us, 50000);
    cr_assert(config->node.fast_failover);
    cr_assert_eq(config->node.segment_bytes, 67108864);
    cr_assert_eq(config->node.log_cache_bytes, 8388608);
    cr_assert_eq(config->busy_poll_us, 150);
    cr_assert_eq(config->node.entry_bytes_max, 16777216);
    cr_assert_eq(config->node.disk_stall_us, 1000000);
    cr_assert_eq(config->service.sessions.client_timeout_us, 5000000);
    cr_assert_eq(config->service.sessions.request_bytes_max, 8388608);
    cr_assert_eq(config->node.memory_bytes_max, 0);
    cr_assert_eq(config->service.sessions.connections_max, 10000);
    cr_assert_eq(config->service.sessions.client.port, 0);
    cr_assert_not(config->service.sessions.debug_commands);
    cr_assert_eq(config->service.clients.connections_max, 10000);
    cr_assert_eq(config->service.clients.output_bytes_max, 67108864);
    cr_assert_eq(config->service.clients.output_total_max, 268435456);
    cr_assert_eq(config->service.clients.client_stall_us, 30000000);
    cr_assert_eq(config->node.birth, BIRTH_ALL);
    cr_assert_not(config->trusted_network);
    cr_assert_eq(config->log_level, LOG_INFO);
    cr_assert_not(config_peers_exposed(config));
}

#define MIB ((size_t)1024 * 1024)

/* Completes a config for a node that can have this much memory. */
static const struct config *fitted(const char *text, size_t available)
{
    struct config *config = read_good(text, 0);
    strcpy(config->node.data_dir, "/proc/missing/data"); /* that file system reports no limit */
    sizing_fit(config, &(struct memory_limit){.bytes = available, .visible_bytes = available});
    return config;
}

/* Returns how much of that memory the data may take. */
static size_t memory_of(const char *text, size_t available, bool fits)
{
    const struct config *config = fitted(text, available);
    cr_assert_eq(config->memory_fits, fits);
    cr_assert_eq(config->service.sessions.memory_bytes_max, config->node.memory_bytes_max);
    cr_assert_eq(config->service.clients.output_excess_max, config->node.memory_bytes_max);
    return config->node.memory_bytes_max;
}

Test(config, the_default_limit_follows_the_rule_of_the_manual)
{
    cr_assert_eq(memory_of(WITH(""), (128 + 3600) * MIB, true), 2000 * MIB);
    cr_assert_eq(memory_of(WITH(",'log_cache_bytes':'180mb'"), (128 + 3600) * MIB, true), 1900 * MIB);
    cr_assert_eq(memory_of(WITH(""), 128 * MIB, true), 16 * MIB);
    cr_assert_eq(memory_of(WITH(""), MIB, true), MIB, "the least that a config may say");
}

static size_t unguarded_limit(size_t bytes)
{
    struct config *config = read_good(WITH(""), 0);
    sizing_fit(config, &(struct memory_limit){.bytes = bytes, .visible_bytes = bytes, .counts_addresses = true});
    return config->node.memory_bytes_max;
}

Test(config, without_the_guard_the_data_may_take_two_fifths_of_the_memory_that_buffers_leave)
{
    size_t buffers = (64 + 256 + 8 + 3 * 32) * MIB; /* requests, answers, the log's cache, and requests of 3 nodes */
    cr_assert_eq(unguarded_limit(1024 * MIB), (1024 * MIB - buffers) / 5 * 2);
    cr_assert_eq(unguarded_limit(256 * MIB), 32 * MIB, "buffers are hardly ever full");
}

static size_t resident_at(size_t memory, enum watermark mark)
{
    const struct headroom empty = {.bytes = headroom_usable_of(memory), .margin_bytes = headroom_margin_of(memory)};
    return (size_t)headroom_above(&empty, mark);
}

/* Returns a figure from the row of the manual's table that contains these words. */
static size_t figure_in_manual(const char *words, int column)
{
    char line[1024];
    size_t figures[3];
    bool is_found = false;
    FILE *page = markdown_open_prose("conf/manual/memory.md");
    while (!is_found && fgets(line, sizeof line, page) != NULL)
        is_found = strstr(line, words) != NULL &&
                   sscanf(line, "|%*[^|]| %zu | %zu | %zu |", &figures[0], &figures[1], &figures[2]) == 3;
    fclose(page);
    cr_assert(is_found, "%s", words);
    return figures[column] * MIB;
}

Test(config, the_table_of_sizes_in_the_manual_is_true)
{
    for (int column = 0; column < 3; column++) {
        size_t memory = figure_in_manual("memory of the node", column), unguarded = unguarded_limit(memory);
        const struct config *config = fitted(WITH(""), memory);
        size_t data = config->node.memory_bytes_max;
        const struct {
            const char *words;
            size_t bytes;
        } rows[] = {{"default of `max_memory_bytes`", data},
                    {"under `ulimit -v`", unguarded},
                    {"reserve for workers", store_with_reserve(data) - data},
                    {"unread replies", config->service.clients.output_total_max},
                    {"*tight*", resident_at(memory, WATERMARK_TIGHT)},
                    {"*short*", resident_at(memory, WATERMARK_GROWTH)},
                    {"*critical*", resident_at(memory, WATERMARK_CRITICAL)},
                    {"*exhausted*", resident_at(memory, WATERMARK_LAST)},
                    {"largest answer", store_answer_bytes_short(data)},
                    {"largest script", headroom_script_bytes(headroom_margin_of(memory))},
                    {"spare disk", (size_t)attention_least_surplus((double)data)}};
        for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
            cr_expect_eq(figure_in_manual(rows[i].words, column) / MIB, rows[i].bytes / MIB, "%s, column %d: %zu",
                         rows[i].words, column, rows[i].bytes / MIB);
    }
}

/* Makes or removes a file in the folder. text: NULL removes it. */
static void put_file(const char *name, const char *text)
{
    char file_path[64];
    snprintf(file_path, sizeof file_path, "%s/%s", folder, name);
    FILE *file = text != NULL ? fopen(file_path, "w") : NULL;
    cr_assert(text != NULL ? file != NULL && fputs(text, file) >= 0 && fclose(file) == 0 : remove(file_path) == 0);
}

Test(config, a_limit_out_of_sight_sizes_only_a_new_folder)
{
    const struct memory_limit hidden = {.bytes = 488 * MIB, .visible_bytes = (128 + 3600) * MIB};
    for (int has_data = 0; has_data <= 1; has_data++) {
        struct config *config = read_good(WITH(""), 0);
        strcpy(config->node.data_dir, folder);
        sizing_fit(config, &hidden);
        cr_assert_eq(config->node.memory_bytes_max, (has_data ? 2000 : 200) * MIB);
        cr_assert_eq(config->service.clients.output_total_max, (has_data ? 256 : 122) * MIB);
        put_file("identity", "");
    }
    put_file("identity", NULL);
}

Test(config, the_memory_that_a_folder_remembers_counts_up_to_the_visible_limit)
{
    static const struct {
        size_t bytes, visible_bytes, sized_by;
    } STARTS[] = {{1028, 1028, 1028}, {488, 488, 488}, {308, 4096, 1028}, {308, 488, 488}};
    put_file("identity", "");
    put_file("memory", "1077936128\n"); /* 1028 MiB, for which the default memory limit is 500 MiB */
    for (size_t i = 0; i < sizeof STARTS / sizeof *STARTS; i++) {
        const struct memory_limit memory = {.bytes = STARTS[i].bytes * MIB,
                                            .visible_bytes = STARTS[i].visible_bytes * MIB};
        size_t capacity_max = fitted(WITH(""), STARTS[i].sized_by * MIB)->service.sessions.capacity_max;
        struct mailraft_error err = {0};
        struct config *config = read_good(WITH(",'cache_databases':'1=375mb'"), 0);
        strcpy(config->node.data_dir, folder);
        cr_assert(sizing_check_caches(config, &memory, &err), "%s", err.message);
        sizing_fit(config, &memory);
        cr_assert_eq(config->node.memory_bytes_max, (STARTS[i].sized_by - 128) * MIB * 10 / 18, "start %zu", i);
        cr_assert_eq(config->service.sessions.capacity_max, capacity_max, "start %zu", i);
        cr_assert_eq(config->largest_default, 500 * MIB);
        cr_assert_eq(config->node.sizing_bytes, 1028 * MIB);
    }
    put_file("memory", NULL);
    put_file("identity", NULL);
}

Test(config, only_the_budgets_that_a_config_does_not_name_follow_the_memory)
{
    const struct config *config = fitted(WITH(""), 128 * MIB);
    cr_assert_eq(config->service.clients.output_total_max, 32 * MIB);
    cr_assert_eq(config->service.sessions.tracking_bytes_max, 4 * MIB);
    cr_assert_eq(config->node.log_cache_bytes, 2 * MIB);
    cr_assert_eq(config->service.sessions.request_bytes_max, 8 * MIB);
    config = fitted(WITH(",'client_output_bytes':'64mb','tracking_bytes':'32mb','log_cache_bytes':'8mb'"), 128 * MIB);
    cr_assert_eq(config->service.clients.output_bytes_max, 64 * MIB);
    cr_assert_eq(config->service.sessions.tracking_bytes_max, 32 * MIB);
    cr_assert_eq(config->node.log_cache_bytes, 8 * MIB);
    cr_assert_eq(fitted(WITH(""), 65536 * MIB)->service.clients.output_total_max, 256 * MIB);
}

Test(config, large_requests_need_memory_and_default_sizes)
{
    cr_assert(fitted(WITH(""), 2048 * MIB)->service.sessions.takes_large_requests);
    cr_assert_not(fitted(WITH(""), 1024 * MIB)->node.takes_large_entries);
    cr_assert_not(fitted(WITH(",'segment_bytes':'32mb'"), 2048 * MIB)->node.takes_large_entries);
    cr_assert_not(fitted(WITH(",'max_entry_bytes':'16mb'"), 2048 * MIB)->node.takes_large_entries);
    cr_assert_not(fitted(WITH(",'max_request_bytes':'8mb'"), 2048 * MIB)->service.sessions.takes_large_requests);
    const struct config *config = fitted(WITH(",'max_entry_bytes':'40mb'"), 2048 * MIB);
    cr_assert(config->node.takes_large_entries && !config->service.sessions.takes_large_requests);
    cr_assert_eq(config->service.sessions.request_bytes_max, 20 * MIB);
}

Test(config, a_limit_that_is_too_high_for_the_node_is_noticed)
{
    cr_assert_eq(memory_of(WITH(",'max_memory_bytes':300000000"), 1024 * MIB, true), 300000000);
    cr_assert_eq(memory_of(WITH(",'max_memory_bytes':600000000"), 1024 * MIB, false), 600000000);
    cr_assert_eq(memory_of(WITH(",'max_memory_bytes':60000000000"), 64 * 1024 * MIB, true), 60000000000);
    cr_assert_eq(memory_of(WITH(",'max_memory_bytes':70000000000"), 64 * 1024 * MIB, false), 70000000000);
}

Test(config, budgets_are_declared_only_if_the_config_names_them)
{
    const struct first_settings *first = &read_good(WITH(""), 0)->service.sessions.first;
    cr_assert_not(first->has_budgets);
    first = &read_good(WITH(",'cache_databases':''"), 0)->service.sessions.first;
    cr_assert(first->has_budgets);
    cr_assert_arr_eq(first->budgets, (uint64_t[DATABASE_COUNT]){0}, sizeof first->budgets);
    first = &read_good(WITH(",'cache_databases':'1=2mb 15=1mb','max_memory_bytes':'4mb'"), 0)->service.sessions.first;
    const uint64_t expected[DATABASE_COUNT] = {[1] = 2 * MIB, [15] = MIB};
    cr_assert(first->has_budgets);
    cr_assert_arr_eq(first->budgets, expected, sizeof expected);
}

Test(config, budgets_may_take_three_quarters_of_the_default_limit)
{
    struct mailraft_error err = {0};
    const struct config *config = read_good(WITH(",'cache_databases':'1=75mb'"), 0);
    cr_assert(sizing_check_caches(config, &(struct memory_limit){.bytes = 308 * MIB}, &err), "%s", err.message);
    cr_assert_not(sizing_check_caches(config, &(struct memory_limit){.bytes = 307 * MIB}, &err));
    cr_assert_not_null(strstr(err.message, "75% of this node's default memory limit"), "%s", err.message);
}

Test(config, every_setting_is_taken)
{
    struct config *config = read_good(
        "{'id':7,'data_dir':'/d','cluster':{'name':'a-cluster!','members':[{'id':9,'peer':'b.example:9'},"
        "{'id':7,'peer':'[2001:db8::1]:7','client':'10.0.0.7:6401','admin':'10.0.0.7:8001'}],'birth':'majority'},"
        "'listen':{'peer':'0.0.0.0:17','client':'0.0.0.0:18','admin':'[::]:19'},"
        "'election_timeout_ms':{'min':1000,'max':2000},'heartbeat_ms':500,'fast_failover':false,"
        "'segment_bytes':131072,'log_cache_bytes':65536,'snapshot_log_bytes':65537,'log_keep_bytes':3,'max_entry_bytes'"
        ":32768,'disk_stall_ms':60000,'scrub_interval_ms':604800000,"
        "'client_timeout_ms':1,'client_stall_ms':2,'client_output_bytes':104857600,'max_request_bytes':31744,"
        "'max_clients':3,'max_memory_bytes':1048577,'debug_commands':true,"
        "'trusted_network':true,'busy_poll_us':0,'log':{'level':'trace'}}",
        0);
    cr_assert_eq(config->busy_poll_us, 0);
    cr_assert_eq(config->node.id, 7);
    cr_assert_str_eq(config->node.cluster_name, "a-cluster!");
    cr_assert_str_eq(config->node.members.list[0].peer.host, "2001:db8::1");
    cr_assert_eq(config->node.members.list[0].client.port, 6401);
    cr_assert_eq(config->node.members.list[0].admin.port, 8001);
    cr_assert_str_eq(config->node.listen.host, "0.0.0.0");
    cr_assert_eq(config->node.listen.port, 17);
    cr_assert_eq(config->service.clients.listen.port, 18);
    cr_assert_str_eq(config->listen_admin.host, "::");
    cr_assert_eq(config->node.election_timeout_min_us, 1000000);
    cr_assert_eq(config->node.election_timeout_max_us, 2000000);
    cr_assert_eq(config->node.heartbeat_us, 500000);
    cr_assert_not(config->node.fast_failover);
    cr_assert_eq(config->node.segment_bytes, 131072);
    cr_assert_eq(config->node.log_cache_bytes, 65536);
    cr_assert_eq(config->node.snapshot_log_bytes, 65537);
    cr_assert_eq(config->node.log_keep_bytes, 3);
    cr_assert_eq(config->node.scrub_interval_us, INT64_C(604800000000));
    cr_assert_eq(config->node.entry_bytes_max, 32768);
    cr_assert_eq(config->node.disk_stall_us, 60000000);
    cr_assert_eq(config->service.sessions.id, 7);
    cr_assert_str_eq(config->service.sessions.cluster_name, "a-cluster!");
    cr_assert_eq(config->service.sessions.members.count, 2);
    cr_assert_str_eq(config->service.sessions.client.host, "10.0.0.7");
    cr_assert_eq(config->service.sessions.client_timeout_us, 1000);
    cr_assert_eq(config->service.sessions.request_bytes_max, 31744);
    cr_assert_eq(config->node.memory_bytes_max, 1048577);
    cr_assert_eq(config->service.sessions.connections_max, 3);
    cr_assert(config->service.sessions.debug_commands);
    cr_assert_eq(config->service.clients.connections_max, 3);
    cr_assert_eq(config->service.clients.output_bytes_max, 104857600);
    cr_assert_eq(config->service.clients.output_total_max, 419430400);
    cr_assert_eq(config->service.clients.client_stall_us, 2000);
    cr_assert_eq(config->node.birth, BIRTH_MAJORITY);
    cr_assert(config->trusted_network);
    cr_assert_eq(config->log_level, LOG_TRACE);
    cr_assert(config_peers_exposed(config));
}

static void assert_script_ms(const char *text, int64_t total_ms, int64_t idle_ms)
{
    struct script_timeouts timeouts = read_good(text, 0)->service.sessions.script_timeouts;
    cr_assert_eq(timeouts.total_us, total_ms * 1000, "%s", text);
    cr_assert_eq(timeouts.idle_us, idle_ms * 1000, "%s", text);
}

Test(config, a_script_timeout_holds_for_every_script_and_the_limit_of_redis_only_raises_the_defaults)
{
    assert_script_ms(WITH(""), 60000, 5000);
    assert_script_ms(WITH(",'script_timeout_ms':5000,'lua_time_limit_ms':9000"), 5000, 5000);
    assert_script_ms(WITH(",'script_timeout_ms':30000,'machine_stall_ms':60000"), 30000, 30000);
    assert_script_ms(WITH(",'script_timeout_ms':120000"), 120000, 120000);
    assert_script_ms(WITH(",'lua_time_limit_ms':10"), 60000, 5000);
    assert_script_ms(WITH(",'lua_time_limit_ms':8000"), 60000, 8000);
    assert_script_ms(WITH(",'lua_time_limit_ms':0"), 60000, 60000);
    assert_script_ms(WITH(",'lua_time_limit_ms':9000000000000000"), 300000, 300000);
}

Test(config, the_level_of_a_release_holds_the_format_of_that_release)
{
    cr_assert_eq(read_good(WITH(",'feature_level_max':11"), 0)->node.format_allowed, 8);
    cr_assert_eq(read_good(WITH(",'feature_level_max':12"), 0)->node.format_allowed, 9);
}

Test(config, a_request_may_fill_half_an_entry_and_buffers_hold_four_requests)
{
    struct config *config = read_good(WITH(",'max_entry_bytes':50000000"), 0);
    cr_assert_eq(config->service.sessions.request_bytes_max, 25000000);
    cr_assert_eq(config->service.sessions.flight_bytes_max, 100000000);
    cr_assert_eq(config->service.clients.input_bytes_max, 100000000);
}

Test(config, members_are_sorted_by_id)
{
    struct config *config = read_good(
        "{'id':5,'data_dir':'d'," CLUSTER_OF("{'id':9,'peer':'a:1'},{'id':5,'peer':'a:2'},{'id':7,'peer':'a:3'}") "}",
        0);
    cr_assert_eq(config->node.members.list[0].id, 5);
    cr_assert_eq(config->node.members.list[1].id, 7);
    cr_assert_eq(config->node.members.list[2].id, 9);
    cr_assert_eq(config->node.listen.port, 2);
}

Test(config, thirty_one_members_are_accepted_and_thirty_two_are_refused)
{
    char text[4096] = "{'id':1,'data_dir':'d','cluster':{'name':'c','members':[";
    for (int id = 1; id <= 31; id++)
        snprintf(text + strlen(text), sizeof text - strlen(text), "%s{'id':%d,'peer':'a:%d'}", id > 1 ? "," : "", id,
                 id);
    size_t length = strlen(text);
    strcpy(text + length, "]}}");
    cr_assert_eq(read_good(text, 0)->node.members.count, 31);
    strcpy(text + length, ",{'id':32,'peer':'a:32'}]}}");
    write_config(text);
    cr_assert_str_eq(refusal(0), "cluster.members: has 32 members; there must be 1 to 31");
}

Test(config, an_id_on_the_command_line_overrides_the_one_in_the_file)
{
    cr_assert_eq(read_good(WITH(""), 2)->node.id, 2);
    cr_assert_eq(read_good("{'data_dir':'d'," CLUSTER_OF(THREE_MEMBERS) "}", 3)->node.listen.port, 7103);
    cr_assert_str_eq(refusal(4), "id: 4 (from --id) is not in cluster.members, which lists 1, 2, 3");
}

Test(config, data_dir_starts_from_the_folder_of_the_config_and_contains_the_id)
{
    char real[PATH_MAX];
    char expected[PATH_MAX + 100];
    cr_assert_not_null(realpath(folder, real));
    struct config *config = read_good("{'data_dir':'./../x/{id}/a{id}/..'," CLUSTER_OF(THREE_MEMBERS) "}", 3);
    snprintf(expected, sizeof expected, "%.*s/x/3/a3/..", (int)(strrchr(real, '/') - real), real);
    cr_assert_str_eq(config->node.data_dir, expected);
    config = read_good("{'data_dir':'../../../d'," CLUSTER_OF(THREE_MEMBERS) "}", 3);
    cr_assert_str_eq(config->node.data_dir, "/d");
    config = read_good("{'data_dir':'/var/{id'," CLUSTER_OF(THREE_MEMBERS) "}", 3);
    cr_assert_str_eq(config->node.data_dir, "/var/{id");
}

Test(config, data_dir_is_absolute_even_if_the_path_of_the_config_has_no_folder)
{
    static struct config config;
    struct mailraft_error err = {0};
    char real[PATH_MAX];
    char expected[PATH_MAX + 100];
    write_config(WITH(""));
    cr_assert_not_null(realpath(folder, real));
    cr_assert_eq(chdir(folder), 0);
    cr_assert(config_read("node.json", 0, &config, &err), "%s", err.message);
    snprintf(expected, sizeof expected, "%s/d", real);
    cr_assert_str_eq(config.node.data_dir, expected);
}

Test(config, a_data_dir_that_leaves_no_room_for_file_names_is_refused)
{
    char text[6000];
    int length = snprintf(text, sizeof text, "{\"id\":1,\"data_dir\":\"/");
    memset(text + length, 'x', 4031);
    snprintf(text + length + 4031, sizeof text - 5000,
             "\",\"cluster\":{\"name\":\"c\",\"members\":"
             "[{\"id\":1,\"peer\":\"a:1\"}]}}");
    write_bytes(text, strlen(text));
    cr_assert_str_eq(refusal(0), "data_dir: is too long; the full path must be shorter than 4032 bytes");
}

Test(config, every_bad_config_is_refused_with_a_line_that_says_what_would_be_right)
{
    for (size_t i = 0; i < BAD_CONFIGS_COUNT; i++) {
        char message[1200];
        write_config(BAD_CONFIGS[i].text);
        cr_expect_str_eq(refusal(0), unquoted(BAD_CONFIGS[i].message, message, sizeof message),
                         "%s\n  said: %s\n  not: %s", BAD_CONFIGS[i].text, refusal(0), message);
    }
}

Test(config, the_largest_entry_that_fits_into_a_segment_is_accepted)
{
    static const int64_t SIZES[] = {65536, 66047, 66048, 4 * 1024 * 1024};
    for (size_t i = 0; i < sizeof SIZES / sizeof SIZES[0]; i++) {
        int64_t fits = (SIZES[i] - SEGMENT_DATA_OFFSET) / FRAME_BORDER * FRAME_BORDER - FRAME_HEAD_BYTES;
        char text[500];
        snprintf(text, sizeof text, WITH(",'segment_bytes':%" PRId64 ",'max_entry_bytes':%" PRId64), SIZES[i], fits);
        struct config *config = read_good(text, 0);
        cr_assert_leq(SEGMENT_DATA_OFFSET + frame_bytes(config->node.entry_bytes_max), config->node.segment_bytes);
        cr_assert_gt(SEGMENT_DATA_OFFSET + frame_bytes(config->node.entry_bytes_max + 1), config->node.segment_bytes);
        snprintf(text, sizeof text, WITH(",'segment_bytes':%" PRId64), SIZES[i]);
        cr_assert_eq((int64_t)read_good(text, 0)->node.entry_bytes_max, fits);
    }
}

Test(config, an_entry_may_be_8256_bytes_smaller_than_a_segment)
{
    cr_assert_eq(read_good(WITH(",'segment_bytes':1048576,'max_entry_bytes':1040320"), 0)->node.entry_bytes_max,
                 1040320);
}

Test(config, a_byte_order_mark_and_the_line_ends_of_windows_are_accepted)
{
    cr_assert_eq(read_good("\xef\xbb\xbf" WITH(",\r\n'max_clients':7\r\n") "\r\n", 0)->service.clients.connections_max,
                 7);
}

Test(config, a_file_in_utf16_without_a_byte_order_mark_is_told_to_be_utf8)
{
    write_bytes("{\0}\0", 4);
    cr_assert_not_null(strstr(refusal(0), "the file must be UTF-8"));
    write_bytes("\0{\0}", 4);
    cr_assert_not_null(strstr(refusal(0), "the file must be UTF-8"));
}

Test(config, every_size_may_have_a_unit_of_redis)
{
    struct config *config = read_good(WITH(",'segment_bytes':'32mb','log_cache_bytes':'100k','max_entry_bytes':'2M',"
                                           "'snapshot_log_bytes':'1g','log_keep_bytes':'7','max_request_bytes':'8Kb',"
                                           "'client_output_bytes':'2000000b','max_memory_bytes':'3GB'"),
                                      0);
    cr_assert_eq(config->node.segment_bytes, 33554432);
    cr_assert_eq(config->node.log_cache_bytes, 100000);
    cr_assert_eq(config->node.entry_bytes_max, 2000000);
    cr_assert_eq(config->node.snapshot_log_bytes, 1000000000);
    cr_assert_eq(config->node.log_keep_bytes, 7);
    cr_assert_eq(config->service.sessions.request_bytes_max, 8192);
    cr_assert_eq(config->service.clients.output_bytes_max, 2000000);
    cr_assert_eq(config->node.memory_bytes_max, 3221225472);
}

Test(config, birth_by_all_can_be_written_out)
{
    static const char TEXT[] =
        "{'id':1,'data_dir':'d','cluster':{'name':'c','members':[" THREE_MEMBERS "],'birth':'all'}}";
    cr_assert_eq(read_good(TEXT, 0)->node.birth, BIRTH_ALL);
}

Test(config, a_client_address_off_the_loopback_interface_needs_a_trusted_network)
{
    struct config *config = read_good(WITH(",'trusted_network':true,'listen':{'client':'0.0.0.0:6401'}"), 0);
    cr_assert_eq(config->service.clients.listen.port, 6401);
    read_good(WITH(",'listen':{'client':'127.1.2.3:6401'}"), 0);
    read_good(WITH(",'listen':{'client':'localhost:6401'}"), 0);
    read_good(WITH(",'listen':{'client':'[::1]:6401'}"), 0);
    read_good(WITH(",'listen':{'client':'[::ffff:127.0.0.1]:6401'}"), 0);
}

Test(config, ports_that_keep_strangers_out_need_no_trusted_network)
{
    read_good(WITH(EXPOSED TLS_WITH(",'client_certificates':true")), 0);
    read_good(WITH(EXPOSED TLS_WITH("") ",'requirepass':'sesame'"), 0);
    read_good("{'data_dir':'d','cluster':{'name':'c','members':[" THREE_MEMBERS "],'secret':{'file':'s'}}" EXPOSED
              ",'requirepass':{'file':'p'}}",
              1);
    read_good("{'data_dir':'d','cluster':{'name':'c','members':[" THREE_MEMBERS "],'secret':{'env':'NOT_SET'}}" EXPOSED
              ",'requirepass':{'env':'NOT_SET'}}",
              1);
}

Test(config, peers_off_the_loopback_interface_are_recognized)
{
    cr_assert(config_peers_exposed(read_good(WITH(",'listen':{'peer':'0.0.0.0:7101'}"), 0)));
    cr_assert(config_peers_exposed(read_good(WITH_MEMBERS("{'id':1,'peer':'[::1]:1'},{'id':2,'peer':'b:1'}"), 0)));
    cr_assert_not(config_peers_exposed(read_good(WITH_MEMBERS("{'id':1,'peer':'[::1]:1'}"), 0)));
}

Test(config, a_zero_byte_in_the_file_is_refused)
{
    static const char TEXT[] = "{\"id\":1\0}";
    write_bytes(TEXT, sizeof TEXT - 1);
    cr_assert_str_eq(refusal(0), "line 1, column 8: byte 0x00 where a comma or } should be; " NOT_ASCII);
}

Test(config, a_file_of_a_mebibyte_is_read_and_a_larger_one_is_refused)
{
    static char text[CONFIG_BYTES_MAX + 1];
    char json[1024];
    unquoted(WITH(""), json, sizeof json);
    memset(text, ' ', sizeof text);
    memcpy(text, json, strlen(json));
    struct config *config = read_good(WITH(""), 0);
    struct mailraft_error err = {0};
    write_bytes(text, sizeof text - 1);
    cr_assert(config_read(path, 0, config, &err), "%s", err.message);
    write_bytes(text, sizeof text);
    cr_assert_str_eq(refusal(0), "is larger than 1048576 bytes");
}

Test(config, an_object_with_very_many_keys_is_refused)
{
    char text[2000] = "{";
    for (int i = 0; i <= 64; i++)
        snprintf(text + strlen(text), sizeof text - strlen(text), "%s'k%02d':1", i > 0 ? "," : "", i);
    strcat(text, "}");
    write_config(text);
    cr_assert_str_eq(refusal(0), "line 1, column 514: too many keys in one object");
}

Test(config, every_config_in_conf_is_good)
{
    static const char *const PATHS[] = {"conf/node1.json", "conf/node2.json", "conf/node3.json",
                                        "conf/all-settings.json"};
    for (int i = 0; i < 4; i++) {
        static struct config config;
        struct mailraft_error err = {0};
        cr_assert(config_read(PATHS[i], 0, &config, &err), "%s", err.message);
        cr_assert_eq(config.node.id, i < 3 ? i + 1 : 1);
        cr_assert_eq(config.node.election_timeout_max_us, 300000); /* these files show the defaults */
        cr_assert_eq(config.node.segment_bytes, 67108864);
        cr_assert_eq(config.node.log_cache_bytes, 8388608);
        cr_assert_eq(config.node.entry_bytes_max, 16777216);
        cr_assert_eq(config.node.disk_stall_us, 1000000);
        cr_assert_eq(config.node.birth, BIRTH_ALL);
        cr_assert_eq(config.service.clients.listen.port, 6400 + config.node.id);
    }
}

Test(config, the_error_about_an_unreadable_file_names_it)
{
    cr_assert_not_null(strstr(refusal(0), path));
    cr_assert_not_null(strstr(refusal(0), "No such file or directory"));
    cr_assert_eq(mkdir(path, 0700), 0);
    cr_assert_not_null(strstr(refusal(0), path));
    cr_assert_eq(rmdir(path), 0);
}

Test(config, a_pipe_is_refused)
{
    int ends[2];
    char pipe_path[40], expected[80];
    cr_assert_eq(pipe(ends), 0);
    snprintf(pipe_path, sizeof pipe_path, "/proc/self/fd/%d", ends[0]);
    snprintf(expected, sizeof expected, "%s is not a regular file", pipe_path);
    static struct config config;
    struct mailraft_error err = {0};
    cr_assert_not(config_read(pipe_path, 0, &config, &err));
    cr_assert(error_is(&err, &CONFIG_ERROR));
    cr_assert_str_eq(err.message, expected);
    close(ends[0]);
    close(ends[1]);
}

Test(config, a_read_only_file_is_enough)
{
    read_good(WITH(""), 0);
    cr_assert_eq(chmod(path, 0400), 0);
    static struct config config;
    struct mailraft_error err = {0};
    cr_assert(config_read(path, 0, &config, &err), "%s", err.message);
}
