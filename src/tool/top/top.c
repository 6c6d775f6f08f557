/* top.c - mailraft top: measures all nodes at the same time (probe.h), and merges their results into one report. */
#include <malloc.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "tool/contact.h"
#include "tool/report_rows.h"
#include "tool/roster.h"
#include "tool/top/probe.h"
#include "tool/top/screen.h"

#define PERIOD_US 2000000
#define SILENCE_S 1 /* a node that takes longer is left out of the period */

struct top {
    int count;
    struct probe probes[CONTACT_ADDRESSES_MAX];
    struct thread threads[CONTACT_ADDRESSES_MAX];
    struct json_object *members; /* as in probe_members() */
    _Atomic bool is_ending;
};

static bool has_probe(const struct top *top, int64_t id)
{
    for (int i = 0; i < top->count; i++)
        if (top->probes[i].id == id)
            return true;
    return false;
}

/* Makes a probe for each member. A user who may not run INFO gets those of the config. */
static bool find_nodes(struct tool *tool, struct top *top)
{
    struct answer info = contact_ask(tool, (const char *[]){"INFO", "raft", NULL});
    if (info.type == 0)
        return false;
    struct contact *contact = tool->contact;
    top->members = probe_members(info.text);
    if (info.type == '$') {
        raft_id id = (raft_id)answer_info_count(info, "raft_node_id");
        roster_learn(tool, top->members);
        contact_forget(tool, top->members);
        contact->candidates[contact->current].id = id;
    }
    for (int i = 0; i < contact->address_count; i++, contact_move_on(tool)) {
        struct probe probe = {contact->candidates[contact->current].id, contact->settings,
                              .is_ending = &top->is_ending};
        probe.settings.connect_s = probe.settings.timeout_s = SILENCE_S;
        if (!has_probe(top, probe.id))
            top->probes[top->count++] = probe;
    }
    return true;
}

/* ---- Merging ---- */

/* Joins a list of all nodes, highest first. Rows with the same database and the same value of `field` are added up. */
static void merge(const struct top *top, struct json_object *report, const char *name, const char *field,
                  size_t count_max)
{
    struct json_object *list = add_list(report, name), *known = json_made(json_object_new_object());
    for (int i = 0; i < top->count; i++)
        JSON_FOR_EACH (row, field_at(top->probes[i].result, name)) {
            char key[LINE_MAX_BYTES];
            snprintf(key, sizeof key, "%d %s", (int)number_at(row, "database"),
                     field != NULL ? text_at(row, field) : "");
            struct json_object *sum = field != NULL ? field_at(known, key) : NULL;
            if (sum == NULL) {
                append_value(list, json_object_get(row));
                add_value(known, key, json_object_get(row));
                continue;
            }
            rows_raise(sum, "per_second", json_object_get_double(field_at(row, "per_second")));
            if (field_at(row, "connections") == NULL)
                continue;
            add_number(sum, "connections", (uint64_t)(number_at(sum, "connections") + number_at(row, "connections")));
            rows_raise(sum, "bytes_per_second", json_object_get_double(field_at(row, "bytes_per_second")));
        }
    json_object_put(known);
    rows_keep_highest(list, count_max);
}

static void fill_report(const struct tool *tool, const struct top *top, size_t count_max)
{
    static const char *const FIELDS[] = {"id", "role", "commands_per_second", "p99_us", "memory_bytes"};
    struct json_object *nodes = add_list(tool->result, "nodes"), *unseen = add_list(tool->result, "unseen"),
                       *lags = NULL;
    for (int i = 0; i < top->count; i++)
        lags = lags != NULL ? lags : field_at(top->probes[i].result, "lags");
    for (const struct probe *probe = top->probes; probe < top->probes + top->count; probe++) {
        struct json_object *row = add_item(nodes);
        for (size_t i = 0; i < sizeof FIELDS / sizeof *FIELDS; i++)
            json_object_object_add(row, FIELDS[i], json_object_get(field_at(probe->result, FIELDS[i])));
        json_object_object_add(row, "lag", json_object_get(field_at(item_of(lags, probe->id), "lag")));
        JSON_FOR_EACH (sentence, field_at(probe->result, "unseen"))
            append_value(unseen, json_object_get(sentence));
    }
    JSON_FOR_EACH (member, top->members) {
        char sentence[128];
        snprintf(sentence, sizeof sentence,
                 "All figures of node %.12s: it has no client address that can be reached from here",
                 text_at(member, "id"));
        if (!has_probe(top, number_at(member, "id")) && !tool_flag(tool, "node"))
            append_value(unseen, json_object_new_string(sentence));
    }
    rows_keep_highest(nodes, SIZE_MAX);
    merge(top, tool->result, "commands", "command", count_max);
    merge(top, tool->result, "clients", NULL, count_max);
    merge(top, tool->result, "traffic", NULL, count_max);
    merge(top, tool->result, "users", "user", count_max);
    merge(top, tool->result, "keys", "key", count_max);
    merge(top, tool->result, "slow", NULL, count_max);
}

/* ---- The whole ---- */

/* Measures one period. Returns false if a thread could not be started. */
static bool measure(struct tool *tool, struct top *top, bool is_live)
{
    int64_t end_us = clock_now_us() + PERIOD_US;
    int started = 0;
    for (; started < top->count; started++) {
        top->probes[started].end_us = end_us;
        if (!thread_start(&top->threads[started], "probe", probe_measure, &top->probes[started], &tool->err))
            break;
    }
    top->is_ending = started < top->count || (is_live && !screen_wait(tool->result, end_us));
    if (is_live && top->is_ending)
        screen_close();
    for (int i = 0; i < started; i++)
        thread_join(&top->threads[i]);
    fill_report(tool, top, is_live ? SIZE_MAX : SCREEN_ROWS_MAX);
    return started == top->count;
}

static int run_top(struct tool *tool)
{
    mallopt(M_ARENA_MAX, 1); /* each further arena would take 64 MiB of address space */
    struct top *top = memory_new(sizeof *top);
    bool is_live = !tool_flag(tool, "once") && !tool->json && isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
    bool good = find_nodes(tool, top);
    if (good && is_live)
        screen_open();
    do {
        if (good && is_live)
            screen_draw(tool->result);
        good = good && measure(tool, top, is_live);
    } while (good && is_live && !top->is_ending);
    if (good && !is_live)
        screen_print(tool);
    for (int i = 0; i < top->count; i++)
        probe_fini(&top->probes[i]);
    json_object_put(top->members);
    memory_free(top);
    if (!good)
        return tool_failed(tool);
    return is_live || item_at(field_at(tool->result, "unseen"), 0) == NULL ? TOOL_DONE : TOOL_UNKNOWN;
}

static const struct tool_option OPTIONS[] = {
    {"once", NULL, "measure for two seconds, print one report, and exit"},
    {.name = NULL},
};

const struct subcommand TOP_COMMAND = {
    .name = "top",
    .summary = "show the busiest commands, clients, users and keys of all nodes",
    .examples = {"sudo mailraft top", "mailraft top --once --config mailraft-cluster/node1/mailraft.json"},
    .options = OPTIONS,
    .run = run_top,
};
