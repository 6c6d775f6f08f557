#include "tool/top/probe.h"

#include <string.h>
#include <sys/param.h>

#include "base/board.h"
#include "base/clock.h"
#include "resp/number.h"
#include "tool/report_rows.h"
#include "tool/top/key_sample.h"

#define SLOW_COUNT      "20"
#define REPLY_DEPTH_MAX 4
#define PROCESSED       "total_commands_processed"

/* The calls of a probe in each period. */
static const char *const OWN[] = {"info", "info", "latency|histogram", "client|list", "slowlog|get", "monitor", "auth"};
enum { OWN_COUNT = sizeof OWN / sizeof *OWN };

static bool is_own(const char *command)
{
    for (size_t i = 0; i < OWN_COUNT; i++)
        if (strcmp(command, OWN[i]) == 0)
            return true;
    return false;
}

/* ---- Replies ---- */

static struct json_object *take_json(struct remote *remote, int depth)
{
    struct answer answer = remote_expect(remote);
    if (answer.type == ':')
        return json_object_new_int64(answer.number);
    if (answer.type != '*' || depth == REPLY_DEPTH_MAX)
        return json_object_new_string_len(answer.text.size > 0 ? (const char *)answer.text.bytes : "",
                                          (int)answer.text.size);
    struct json_object *list = json_made(json_object_new_array());
    for (int64_t i = 0; i < answer.number && !remote->failed; i++)
        append_value(list, take_json(remote, depth + 1));
    return list;
}

static void note_unseen(struct probe *probe, const char *what, const char *cause)
{
    char text[2 * MAILRAFT_ERROR_MESSAGE_MAX];
    snprintf(text, sizeof text, "%s of node %d: %s", what, probe->id, cause);
    append_value(field_at(probe->result, "unseen"), json_object_new_string(text));
}

/* Sends a command. Returns false if it is rejected, which leaves the connection usable. */
static bool begin_asking(struct probe *probe, const char *command)
{
    remote_say(&probe->remote, "%s", command);
    if (!text_begins(remote_peek(&probe->remote, 1), "-"))
        return true;
    note_unseen(probe, command, answer_string(remote_take_whole(&probe->remote)));
    return false;
}

static void ask(struct probe *probe, struct json_object *replies, const char *key, const char *command)
{
    if (begin_asking(probe, command))
        add_value(replies, key, take_json(&probe->remote, 0));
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
    struct json_object *fields = json_made(json_object_new_object());
    while (line.size > 0) {
        char name[32];
        struct text value = text_take_until(&line, separator), key = text_take_until(&value, '=');
        snprintf(name, sizeof name, "%.*s", (int)key.size, (const char *)key.bytes);
        rows_add_escaped(fields, name, value);
    }
    return fields;
}

struct json_object *probe_members(struct text info)
{
    struct json_object *members = json_made(json_object_new_array());
    for (int i = 0; i < MIN(remote_info_number(info, "raft_members"), MEMBERS_MAX); i++) {
        char name[32];
        snprintf(name, sizeof name, "raft_member%d", i);
        struct json_object *member = parse_fields(remote_info_value(info, name), ',');
        int64_t lag = remote_info_number(info, "raft_last_index") - number_at(member, "match_index");
        add_number(member, "lag",
                   number_at(member, "id") != remote_info_number(info, "raft_node_id") ? (uint64_t)lag : 0);
        append_value(members, member);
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

/* Notes the sum of all histograms but those of the probe's own commands, and of those that are meant to wait. */
static void index_histograms(struct json_object *counters, const struct json_object *reply)
{
    struct json_object *buckets = add_list(counters, "buckets");
    int64_t counts[HISTOGRAM_BUCKETS] = {0};
    for (size_t i = 0; item_at(reply, i + 1) != NULL; i += 2) {
        const struct command *command = command_find_whole(text_of(item_at(reply, i)));
        const struct json_object *pairs = item_at(item_at(reply, i + 1), 3); /* a bound, and the count up to it */
        if (command == NULL || (command->flags & (CMD_WAITS | CMD_BLOCKING)) != 0 || is_own(command->name))
            continue;
        for (size_t bucket = 0, at = 0; bucket < HISTOGRAM_BUCKETS; bucket++) {
            at += number_in(pairs, at) == INT64_C(1) << bucket ? 2 : 0;
            if (at > 0)
                counts[bucket] += number_in(pairs, at - 1);
        }
    }
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++)
        append_value(buckets, json_object_new_int64(counts[i]));
}

/* Returns NULL if the node does not respond. The last two commands may have to wait for a busy leader. */
static struct json_object *read_counters(struct probe *probe)
{
    struct json_object *counters = json_made(json_object_new_object());
    if (probe->remote.transport == NULL)
        remote_open(&probe->remote, &probe->settings, &probe->err);
    ask(probe, counters, "info", "INFO raft stats commandstats");
    add_number(counters, "at_us", (uint64_t)clock_now_us());
    ask(probe, counters, "histograms", "LATENCY HISTOGRAM");
    if (begin_asking(probe, "CLIENT LIST LOCAL"))
        client_sample_take(&probe->clients, &probe->remote, probe->id, counters);
    bool has_counters = !probe->remote.failed;
    ask(probe, counters, "slow", "SLOWLOG GET " SLOW_COUNT);
    ask(probe, counters, "memory", "INFO memory");
    if (probe->remote.failed) {
        note_unseen(probe, has_counters ? "Some figures" : "All figures", probe->err.message);
        remote_close(&probe->remote);
    }
    index_calls(counters, text_of(field_at(counters, "info")));
    index_histograms(counters, field_at(counters, "histograms"));
    if (has_counters)
        return counters;
    client_sample_fini(&probe->clients);
    json_object_put(counters);
    return NULL;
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
    static const char *const LISTS[] = {"clients", "traffic", "users"};
    for (size_t i = 0; i < sizeof LISTS / sizeof *LISTS; i++)
        if (field_at(period->after, LISTS[i]) != NULL)
            add_value(result, LISTS[i], json_object_get(field_at(period->after, LISTS[i])));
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
        rows_add_escaped(row, "key", key);
}

/* In the slow log, the parts of the time follow the client's name, if it has one. */
static void add_slow_client(struct json_object *row, struct text address, struct text name_and_times)
{
    struct text name = text_take_until(&name_and_times, ' ');
    if (text_begins(name, "queue=") || text_begins(name, "run="))
        name.size = 0;
    rows_add_escaped(row, "name", name);
    rows_add_escaped(row, "address", address);
    rows_add_escaped(row, "client", name.size > 0 ? name : address);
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
        add_slow_client(row, text_of(item_at(entry, 4)), text_of(item_at(entry, 5)));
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
        add_value(result, "lags", probe_members(info));
}

/* ---- The whole ---- */

void probe_measure(void *context)
{
    struct probe *probe = context;
    json_object_put(probe->result);
    probe->result = json_made(json_object_new_object());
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
    client_sample_fini(&probe->clients);
}
