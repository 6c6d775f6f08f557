/* status.c - mailraft status: shows the members, and what needs attention. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "admin/attention.h"
#include "base/clock.h"
#include "tool/examine.h"

#define CELL_MAX            32
#define PLACEMENT_CELLS_MAX (ZONE_MAX + CELL_MAX)
#define WAIT_STEP_MS        250

/* Copies a field under the name that scripts know. The survey's own format may change. */
static void keep(struct json_object *to, const char *name, const struct json_object *from, const char *key)
{
    json_object_object_add(to, name, json_object_get(field_at(from, key)));
}

static void add_member(struct json_object *list, const struct json_object *member)
{
    const struct json_object *view = field_at(member, "view");
    const struct json_object *figures = flag_at(member, "answers") ? field_at(member, "figures") : NULL;
    struct json_object *row = add_item(list);
    keep(row, "id", member, "id");
    keep(row, "role", member, "role");
    add_flag(row, "voter", flag_at(member, "voter"));
    add_text(row, "state", view != NULL ? text_at(view, "state") : "unknown");
    keep(row, "change", member, "change");
    keep(row, "lag", view, "lag");
    json_object_object_add(row, "lag_seconds", NULL);
    if (field_at(member, "lag_us") != NULL)
        add_decimal(row, "lag_seconds", (double)number_at(member, "lag_us") / 1e6);
    keep(row, "round_trip_us", strcmp(text_at(member, "role"), "leader") != 0 ? view : NULL, "round_trip_us");
    keep(row, "memory_bytes", figures, "memory_bytes");
    keep(row, "free_disk_bytes", figures, "free_bytes");
    keep(row, "version", field_at(figures, "setup"), "version");
    keep(row, "history_us", field_at(figures, "setup"), "history_us");
    keep(row, "history_wanted_us", field_at(figures, "setup"), "history_wanted_us");
    keep(row, "history_cut_short", field_at(figures, "setup"), "history_cut_short");
    keep(row, "peer", member, "peer");
    keep(row, "client", member, "client");
    keep(row, "zone", member, "zone");
    add_number(row, "priority",
               field_at(member, "priority") != NULL ? (uint64_t)number_at(member, "priority") : PRIORITY_USUAL);
}

static void add_unseen(struct json_object *list, const struct json_object *survey)
{
    char text[500];
    if (field_at(survey, "partial") != NULL) {
        snprintf(text, sizeof text, "The health checks and disks of the members. Node %" PRId64 " was queried, but %s.",
                 number_at(survey, "id"), text_at(survey, "partial"));
        json_object_array_add(list, json_object_new_string(text));
        return;
    }
    JSON_FOR_EACH (member, field_at(survey, "members")) {
        snprintf(text, sizeof text, "The health checks and disk of node %" PRId64 ", which reports no statistics.",
                 number_at(member, "id"));
        if (flag_at(member, "answers") && field_at(member, "figures") == NULL)
            json_object_array_add(list, json_object_new_string(text));
    }
}

static void fill_result(struct json_object *result, const struct json_object *survey)
{
    const struct json_object *summary = field_at(survey, "summary"), *members = field_at(survey, "members");
    const struct json_object *leader = item_of(members, number_at(survey, "leader"));
    keep(result, "cluster", survey, "cluster");
    keep(result, "asked", survey, "id");
    keep(result, "leader", survey, "leader");
    keep(result, "term", leader, "term");
    keep(result, "health", summary, "tone");
    keep(result, "headline", summary, "headline");
    keep(result, "details", summary, "lines");
    add_unseen(add_list(result, "unseen"), survey);
    if (item_at(field_at(result, "unseen"), 0) != NULL && strcmp(text_at(result, "health"), "good") == 0) {
        add_text(result, "health", "unknown");
        add_text(result, "headline", "No problem was found, but some checks could not run");
    }
    struct json_object *list = add_list(result, "members");
    JSON_FOR_EACH (member, members)
        add_member(list, member);
    keep(result, "caches", field_at(leader, "figures"), "caches");
    keep(result, "failure_tolerance", survey, "failure_tolerance");
}

/* ---- Printing ---- */

static const char *plain_cell(const struct json_object *row, const char *key)
{
    return field_at(row, key) != NULL ? json_object_get_string(field_at(row, key)) : "-";
}

static const char *size_cell(const struct json_object *row, const char *key, char text[SIZE_TEXT_MAX])
{
    return field_at(row, key) != NULL ? size_text((uint64_t)number_at(row, key), text) : "-";
}

/* Writes the cells for zone and priority. They are left out if no member has either. */
static const char *placement_cells(const struct json_object *rows, const char *zone, const char *priority,
                                   char text[PLACEMENT_CELLS_MAX])
{
    size_t width = strlen("ZONE");
    bool is_placed = false;
    JSON_FOR_EACH (row, rows) {
        is_placed |= field_at(row, "zone") != NULL || number_at(row, "priority") != PRIORITY_USUAL;
        width = MAX(width, strnlen(text_at(row, "zone"), ZONE_MAX));
    }
    snprintf(text, PLACEMENT_CELLS_MAX, "%-*.*s %8s  ", (int)width, (int)width, zone, priority);
    return is_placed ? text : "";
}

static void print_members(struct tool *tool)
{
#define ROW "%-5s %-10s %-14s %8s %9s %11s %10s %10s  %-8s %s%s%s%s"
    const struct json_object *rows = field_at(tool->result, "members");
    char placement[PLACEMENT_CELLS_MAX];
    tool_say(tool, "\n" ROW, "NODE", "ROLE", "STATE", "LAG", "COPY AGE", "ROUND TRIP", "MEMORY", "DISK FREE", "VERSION",
             placement_cells(rows, "ZONE", "PRIORITY", placement), "ADDRESS", "", "");
    JSON_FOR_EACH (row, rows) {
        char age[CELL_MAX] = "-", round_trip[CELL_MAX] = "-", memory[SIZE_TEXT_MAX], disk[SIZE_TEXT_MAX];
        double age_s = json_object_get_double(field_at(row, "lag_seconds"));
        if (field_at(row, "lag_seconds") != NULL)
            snprintf(age, sizeof age, "%.*f s", age_s > 0 && age_s < 10 ? 2 : 0, age_s);
        if (field_at(row, "round_trip_us") != NULL)
            snprintf(round_trip, sizeof round_trip, "%.2f ms", (double)number_at(row, "round_trip_us") / 1000);
        tool_say(tool, ROW, plain_cell(row, "id"), plain_cell(row, "role"), plain_cell(row, "state"),
                 plain_cell(row, "lag"), age, round_trip, size_cell(row, "memory_bytes", memory),
                 size_cell(row, "free_disk_bytes", disk), plain_cell(row, "version"),
                 placement_cells(rows, plain_cell(row, "zone"), plain_cell(row, "priority"), placement),
                 plain_cell(row, "client"), field_at(row, "change") != NULL ? ", " : "", text_at(row, "change"));
    }
#undef ROW
}

static void print_caches(struct tool *tool)
{
#define ROW "%-5s %10s %10s %11s %13s %13s %9s %13s"
    const struct json_object *caches = field_at(tool->result, "caches");
    if (item_at(caches, 0) != NULL)
        tool_say(tool, "\n" ROW, "CACHE", "SIZE", "BUDGET", "KEYS", "HITS", "MISSES", "HIT RATE", "EVICTED");
    JSON_FOR_EACH (row, caches) {
        char name[CELL_MAX], rate[CELL_MAX] = "-", size[SIZE_TEXT_MAX], budget[SIZE_TEXT_MAX];
        double hits = (double)number_at(row, "hits"), reads = hits + (double)number_at(row, "misses");
        snprintf(name, sizeof name, "db%" PRId64, number_at(row, "database"));
        if (reads > 0)
            snprintf(rate, sizeof rate, "%.1f%%", 100 * hits / reads);
        tool_say(tool, ROW, name, size_cell(row, "memory_bytes", size), size_cell(row, "budget_bytes", budget),
                 plain_cell(row, "keys"), plain_cell(row, "hits"), plain_cell(row, "misses"), rate,
                 plain_cell(row, "evicted_keys"));
    }
#undef ROW
}

static const char *span_text(int64_t span_us, char text[CELL_MAX])
{
    int64_t seconds = span_us / 1000000, unit = seconds >= 7200 ? 3600 : seconds >= 120 ? 60 : 1;
    snprintf(text, CELL_MAX, "%" PRId64 " %s", seconds / unit, unit == 1 ? "s" : unit == 60 ? "min" : "h");
    return text;
}

/* A short history is no trouble for the health, because `status --wait` would then stop the upgrade of a busy node. */
static void print_histories(struct tool *tool)
{
    bool is_first = true;
    JSON_FOR_EACH (row, field_at(tool->result, "members")) {
        char reach[CELL_MAX], wanted[CELL_MAX];
        if (number_at(row, "history_wanted_us") == 0)
            continue;
        if (is_first)
            tool_say(tool, "%s", "");
        tool_say(tool, "Point-in-time history on node %s covers the last %s (configured: %s).%s", plain_cell(row, "id"),
                 span_text(number_at(row, "history_us"), reach), span_text(number_at(row, "history_wanted_us"), wanted),
                 flag_at(row, "history_cut_short") ? " It is short of space (history_bytes, or the disk). Run mailraft "
                                                     "undo to list the flushes that it still covers."
                                                   : "");
        is_first = false;
    }
}

/* ---- The whole ---- */

/* Examines the cluster until it is stable (admin/attention.h), or the time is over. A refused login or certificate ends
 * the wait. */
static struct json_object *await_health(struct tool *tool, int64_t deadline_us)
{
    for (;;) {
        struct json_object *survey = examine(tool);
        bool is_final = survey != NULL ? flag_at(survey, "stable")
                                       : !error_is(&tool->err, &NETWORK_ERROR) || error_is(&tool->err, &PROTOCOL_ERROR);
        if (is_final || clock_now_us() >= deadline_us)
            return survey;
        json_object_put(survey);
        tool_sleep_ms(WAIT_STEP_MS);
    }
}

static int run_status(struct tool *tool)
{
    int64_t wait_s = 0;
    if (!tool_option_number(tool, "wait", 0, INT32_MAX, &wait_s))
        return tool_failed(tool);
    struct json_object *survey = await_health(tool, clock_now_us() + wait_s * 1000000), *result = tool->result;
    if (survey == NULL)
        return tool_failed(tool);
    fill_result(result, survey);
    json_object_put(survey);
    tool_say(tool, "%s%s%s.", text_at(result, "cluster"), field_at(result, "cluster") != NULL ? ": " : "",
             text_at(result, "headline"));
    JSON_FOR_EACH (line, field_at(result, "details"))
        tool_say(tool, "%s", json_object_get_string(line));
    JSON_FOR_EACH (line, field_at(result, "unseen"))
        tool_say(tool, "Not checked: %s", json_object_get_string(line));
    print_members(tool);
    print_caches(tool);
    print_histories(tool);
    const char *health = text_at(result, "health");
    return strcmp(health, "good") == 0 ? TOOL_DONE : strcmp(health, "unknown") == 0 ? TOOL_UNKNOWN : TOOL_ATTENTION;
}

static const struct tool_option OPTIONS[] = {
    {"wait", "SECONDS", "wait up to this long for the cluster to become healthy, for example after a restart"},
    {"voters", NULL, "judge only the voters, so that a learner that is down does not halt a rolling restart"},
    {.name = NULL},
};

const struct subcommand STATUS_COMMAND = {
    .name = "status",
    .summary = "show the state of each node, and any problems",
    .examples = {"sudo mailraft status", "mailraft status --wait 60 --config mailraft-cluster/node1/mailraft.json"},
    .options = OPTIONS,
    .run = run_status,
};
