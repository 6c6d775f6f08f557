#include "tool/top/probe.h"

#include <string.h>
#include <sys/param.h>

#include "base/board.h"
#include "base/clock.h"
#include "resp/number.h"
#include "tool/top/key_sample.h"

#define SLOW_COUNT      "20"
#define REPLY_DEPTH_MAX 4
#define PROCESSED       "total_commands_processed"

/* The calls of a probe in each period. */
static const char *const OWN[] = {"info", "info", "latency|histogram", "client|list", "slowlog|get", "monitor", "auth"};
enum { OWN_COUNT = sizeof OWN / sizeof *OWN };

/* ---- Replies ---- */

static struct json_object *take_json(struct remote *remote, int depth)
{
    struct answer answer = remote_expect(remote);
    if (answer.type == ':')
        return json_object_new_int64(answer.number);
    if (answer.type != '*' || depth == REPLY_DEPTH_MAX)
        return json_object_new_string_len(answer.text.size > 0 ? (const char *)answer.text.bytes : "",
                                          (int)answer.text.size);
    struct json_object *list = json_object_new_array();
    for (int64_t i = 0; i < answer.number && !remote->failed; i++)
        json_object_array_add(list, take_json(remote, depth + 1));
    return list;
}

static void note_unseen(struct probe *probe, const char *what, const char *cause)
{
    char text[2 * MAILRAFT_ERROR_MESSAGE_MAX];
    snprintf(text, sizeof text, "%s of node %d: %s", what, probe->id, cause);
    json_object_array_add(field_at(probe->result, "unseen"), json_object_new_string(text));
}

/* Stores a command's reply under `key`. A rejected command leaves the connection usable. */
static void ask(struct probe *probe, struct json_object *replies, const char *key, const char *command)
{
    struct remote *remote = &probe->remote;
    remote_say(remote, "%s", command);
    if (text_begins(remote_peek(remote, 1), "-")) {
        note_unseen(probe, command, answer_string(remote_take_whole(remote)));
        return;
    }
    json_object_object_add(replies, key, take_json(remote, 0));
}

static struct text text_of(struct json_object *string)
{
    return (struct text){(const uint8_t *)json_object_get_string(string), (size_t)json_object_get_string_len(string)};
}

static int64_t number_in(const struct json_object *list, size_t position)
{
    return json_object_get_int64(item_at(list, position));
}

/* Returns the fields of a line such as "id=4 name=web", as strings. */
static struct json_object *parse_fields(struct text line, uint8_t separator)
{
    struct json_object *fields = json_object_new_object();
    while (line.size > 0) {
        char name[32];
        struct text value = text_take_until(&line, separator), key = text_take_until(&value, '=');
        snprintf(name, sizeof name, "%.*s", (int)key.size, (const char *)key.bytes);
        add_escaped(fields, name, value);
    }
    return fields;
}

struct json_object *probe_members(struct text info)
{
    struct json_object *members = json_object_new_array();
    for (int i = 0; i < MIN(remote_info_number(info, "raft_members"), MEMBERS_MAX); i++) {
        char name[32];
        snprintf(name, sizeof name, "raft_member%d", i);
        struct json_object *member = parse_fields(remote_info_value(info, name), ',');
        int64_t lag = remote_info_number(info, "raft_last_index") - number_at(member, "match_index");
        add_number(member, "lag",
                   number_at(member, "id") != remote_info_number(info, "raft_node_id") ? (uint64_t)lag : 0);
        json_object_array_add(members, member);
    }
    return members;
}

/* ---- Counters ---- */

/* Unlike the histograms, INFO counts the commands inside transactions and scripts. */
static void index_calls(struct json_object *counters, struct text info)
{
    struct json_object *calls = add_object(counters, "calls");
    while (info.size > 0) {
        char name[64];
        int64_t count;
        struct text line = text_take_until(&info, '\n'), key = text_take_until(&line, ':');
        snprintf(name, sizeof name, "%.*s", (int)key.size, (const char *)key.bytes);
        text_take_until(&line, '='); /* the calls come first */
        if (text_begins(key, "cmdstat_") && number_read(text_take_until(&line, ','), &count))
            add_number(calls, name + strlen("cmdstat_"), (uint64_t)count);
    }
}

/* Notes the sum of all histograms but those of commands that are meant to wait. */
static void index_histograms(struct json_object *counters, const struct json_object *reply)
{
    struct json_object *buckets = add_list(counters, "buckets");
    int64_t counts[HISTOGRAM_BUCKETS] = {0};
    for (size_t i = 0; item_at(reply, i + 1) != NULL; i += 2) {
        const struct command *command = command_find_whole(text_of(item_at(reply, i)));
        const struct json_object *pairs = item_at(item_at(reply, i + 1), 3); /* a bound, and the count up to it */
        for (size_t bucket = 0, at = 0; bucket < HISTOGRAM_BUCKETS; bucket++) {
            at += number_in(pairs, at) == INT64_C(1) << bucket ? 2 : 0;
            if (at > 0 && command != NULL && (command->flags & (CMD_WAITS | CMD_BLOCKING)) == 0)
                counts[bucket] += number_in(pairs, at - 1);
        }
    }
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++)
        json_object_array_add(buckets, json_object_new_int64(counts[i]));
}

static void index_clients(struct json_object *counters, struct text lines)
{
    struct json_object *clients = add_object(counters, "clients");
    while (lines.size > 0) {
        struct json_object *client = parse_fields(text_take_until(&lines, '\n'), ' ');
        json_object_object_add(clients, text_at(client, "id"), client);
    }
}

/* Returns NULL if the node does not respond. The last two commands may have to wait for a busy leader. */
static struct json_object *read_counters(struct probe *probe)
{
    struct json_object *counters = json_object_new_object();
    if (probe->remote.transport == NULL)
        remote_open(&probe->remote, &probe->settings, &probe->err);
    ask(probe, counters, "info", "INFO raft stats commandstats");
    add_number(counters, "at_us", (uint64_t)clock_now_us());
    ask(probe, counters, "histograms", "LATENCY HISTOGRAM");
    ask(probe, counters, "list", "CLIENT LIST LOCAL");
    bool has_counters = !probe->remote.failed;
    ask(probe, counters, "slow", "SLOWLOG GET " SLOW_COUNT);
    ask(probe, counters, "memory", "INFO memory");
    if (probe->remote.failed) {
        note_unseen(probe, has_counters ? "Some figures" : "All figures", probe->err.message);
        remote_close(&probe->remote);
    }
    index_calls(counters, text_of(field_at(counters, "info")));
    index_histograms(counters, field_at(counters, "histograms"));
    index_clients(counters, text_of(field_at(counters, "list")));
    if (!has_counters)
        json_object_put(counters);
    return has_counters ? counters : NULL;
}

/* ---- Rates ---- */

struct period {
    struct json_object *before, *after; /* counters */
    double seconds;
};

static int64_t calls_up_to(const struct period *period, size_t bucket)
{
    return number_in(field_at(period->after, "buckets"), bucket) -
           number_in(field_at(period->before, "buckets"), bucket);
}

/* The p99 is the upper end of its bucket. */
static void add_commands(struct json_object *result, const struct period *period)
{
    struct json_object *list = add_list(result, "commands");
    json_object_object_foreach(field_at(period->after, "calls"), name, after)
    {
        int64_t calls = json_object_get_int64(after) - number_at(field_at(period->before, "calls"), name);
        for (size_t i = 0; i < OWN_COUNT; i++)
            calls -= strcmp(name, OWN[i]) == 0;
        struct json_object *row = calls > 0 ? add_item(list) : NULL;
        if (row != NULL) {
            add_text(row, "command", name);
            add_decimal(row, "per_second", (double)calls / period->seconds);
        }
    }
    size_t bucket = 0;
    while (bucket < HISTOGRAM_BUCKETS &&
           100 * calls_up_to(period, bucket) < 99 * calls_up_to(period, HISTOGRAM_BUCKETS - 1))
        bucket++;
    if (calls_up_to(period, HISTOGRAM_BUCKETS - 1) > 0)
        add_number(result, "p99_us", UINT64_C(1) << bucket);
}

static void add_clients(struct json_object *result, const struct period *period)
{
    struct json_object *list = add_list(result, "clients");
    json_object_object_foreach(field_at(period->after, "clients"), id, after)
    {
        const struct json_object *before = field_at(field_at(period->before, "clients"), id);
        int64_t calls = number_at(after, "tot-cmds") - number_at(before, "tot-cmds");
        if (calls <= 0 || strcmp(text_at(after, "cmd"), "client|list") == 0 ||
            strcmp(text_at(after, "cmd"), "monitor") == 0)
            continue;
        struct json_object *row = add_item(list);
        add_number(row, "node", (uint64_t)number_at(result, "id"));
        add_text(row, "name", text_at(after, "name"));
        add_text(row, "address", text_at(after, "addr"));
        add_text(row, "user", text_at(after, "user"));
        add_decimal(row, "per_second", (double)calls / period->seconds);
    }
}

/* Returns the largest part of a slow command's time, from a text such as "queue=310 disk=48210 majority=95 apply=40".
 * `run` is a part of `apply`. */
static const char *largest_part(struct text times)
{
    static const char *const PARTS[] = {"run", "queue", "disk", "majority", "apply"};
    struct json_object *parts = parse_fields(times, ' ');
    const char *largest = PARTS[0];
    for (size_t i = 1; i < sizeof PARTS / sizeof *PARTS; i++)
        largest = number_at(parts, PARTS[i]) > number_at(parts, largest) ? PARTS[i] : largest;
    if (strcmp(largest, "apply") == 0 && 2 * number_at(parts, "run") > number_at(parts, "apply"))
        largest = "run";
    json_object_put(parts);
    return largest;
}

static void add_first_key(void *row, struct text key, unsigned flags)
{
    if ((flags & KEY_NOT_KEY) == 0 && field_at(row, "key") == NULL)
        add_escaped(row, "key", key);
}

static void add_slow(struct json_object *result, const struct json_object *entries)
{
    struct json_object *list = add_list(result, "slow");
    JSON_FOR_EACH (entry, entries) {
        struct text words[32]; /* the slow log keeps no more */
        size_t count = 0;
        for (; count < sizeof words / sizeof *words && item_at(item_at(entry, 3), count) != NULL; count++)
            words[count] = text_of(item_at(item_at(entry, 3), count));
        const struct command *command = count > 0 ? command_named(words, count) : NULL;
        struct json_object *row = add_item(list);
        add_number(row, "node", (uint64_t)number_at(result, "id"));
        add_number(row, "time", (uint64_t)number_in(entry, 1));
        add_number(row, "took_us", (uint64_t)number_in(entry, 2));
        add_text(row, "mostly", largest_part(text_of(item_at(entry, 5))));
        add_escaped(row, "address", text_of(item_at(entry, 4)));
        add_text(row, "command", command != NULL ? command->name : "?");
        if (command != NULL && command_takes(command, count))
            key_specs_visit(command, words, count, add_first_key, row);
    }
}

static void add_node(struct json_object *result, const struct period *period)
{
    struct text info = text_of(field_at(period->after, "info")), memory = text_of(field_at(period->after, "memory"));
    int64_t calls =
        remote_info_number(info, PROCESSED) - remote_info_number(text_of(field_at(period->before, "info")), PROCESSED);
    bool leads = text_equals_string(remote_info_value(info, "raft_role"), "LEADER");
    if (info.size == 0)
        return;
    if (memory.size > 0)
        add_number(result, "memory_bytes", (uint64_t)remote_info_number(memory, "used_memory"));
    add_text(result, "role",
             leads                                            ? "leader"
             : remote_info_number(info, "raft_leader_id") > 0 ? "follower"
                                                              : "no leader");
    add_decimal(result, "commands_per_second", (double)MAX(calls - OWN_COUNT, 0) / period->seconds);
    if (leads)
        json_object_object_add(result, "lags", probe_members(info));
}

/* ---- The whole ---- */

void probe_measure(void *context)
{
    struct probe *probe = context;
    json_object_put(probe->result);
    probe->result = json_object_new_object();
    add_number(probe->result, "id", (uint64_t)probe->id);
    add_list(probe->result, "unseen");
    struct period period = {.before = probe->counters != NULL ? probe->counters : read_counters(probe)};
    probe->counters = NULL;
    if (period.before == NULL)
        return;
    add_list(probe->result, "unseen"); /* the second reading repeats the complaints of the first */
    struct key_sample sample = {};
    struct mailraft_error err;
    if (!key_sample_take(&sample, &probe->settings, probe->end_us, probe->is_ending, &err))
        note_unseen(probe, "Hot keys", err.message);
    while (clock_now_us() < probe->end_us && !*probe->is_ending)
        tool_sleep_ms(20);
    probe->counters = period.after = *probe->is_ending ? NULL : read_counters(probe);
    period.seconds = (double)(number_at(period.after, "at_us") - number_at(period.before, "at_us")) / 1e6;
    if (period.after != NULL) {
        add_node(probe->result, &period);
        add_commands(probe->result, &period);
        add_clients(probe->result, &period);
    }
    add_slow(probe->result, field_at(period.after, "slow"));
    key_sample_count(&sample, json_object_get_double(field_at(probe->result, "commands_per_second")),
                     add_list(probe->result, "keys"));
    json_object_put(period.before);
}

void probe_fini(struct probe *probe)
{
    remote_close(&probe->remote);
    json_object_put(probe->result);
    json_object_put(probe->counters);
}
