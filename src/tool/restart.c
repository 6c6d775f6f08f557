/* restart.c - mailraft restart: runs the user's command for one node at a time, while the other voters are healthy.
 *
 * It needs only RAFT SURVEY and INFO, so it also works with the nodes of the last release. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "admin/attention.h"
#include "base/clock.h"
#include "tool/contact.h"
#include "tool/examine.h"
#include "tool/node_command.h"

#define WAIT_S       600
#define STEP_MS      250
#define NOTICE_MS    2100 /* within which a node notices that its config file has changed */
#define UPTIME_LEAST 3    /* seconds. A younger process could be taken for a new one */
#define UNMOVED_S    30   /* for how long the old process may still respond after the command */
#define LEVEL_US     5000000

struct restart {
    struct tool *tool;
    int64_t wait_us;
    struct json_object *survey;                /* the newest; NULL: no node has responded */
    struct json_object *named;                 /* by --only, as a list of {id}; NULL: the option is not given */
    struct json_object *remaining, *restarted; /* likewise */
    char awaited[MAILRAFT_ERROR_MESSAGE_MAX];  /* what was last shown as the reason for waiting */
};

/* ---- The survey ---- */

static struct json_object *members_of(const struct restart *work)
{
    return field_at(work->survey, "members");
}

static struct json_object *figures_of(const struct json_object *member)
{
    return flag_at(member, "answers") ? field_at(member, "figures") : NULL;
}

static bool has_caught_up(const struct json_object *member)
{
    const struct json_object *failures = field_at(figures_of(member), "failures");
    return failures != NULL && json_object_object_length(failures) == 0 &&
           strcmp(text_at(field_at(member, "view"), "state"), "ok") == 0;
}

/* Returns false after an error that waiting cannot cure. */
static bool look(struct restart *work)
{
    const struct mailraft_error *err = &work->tool->err;
    json_object_put(work->survey);
    work->survey = examine(work->tool);
    return work->survey != NULL || (error_is(err, &NETWORK_ERROR) && !error_is(err, &PROTOCOL_ERROR));
}

/* Shows each new reason, and sleeps. Raises it as an error at the deadline. */
static bool wait_for(struct restart *work, int64_t deadline_us, const char *goal, const char *reason)
{
    char text[sizeof work->awaited];
    snprintf(text, sizeof text, "%s%s%.800s", goal, reason[0] != '\0' ? ": " : "", reason);
    if (clock_now_us() >= deadline_us)
        return error_raise(&work->tool->err, &SERVER_ERROR, "Gave up waiting for %s", text);
    if (strcmp(text, work->awaited) != 0)
        tool_progress("Waiting for %s", strcpy(work->awaited, text));
    tool_sleep_ms(STEP_MS);
    return true;
}

static const char *trouble_in(const struct restart *work)
{
    const struct json_object *summary = field_at(work->survey, "summary");
    if (work->survey == NULL)
        return work->tool->err.message;
    if (field_at(work->survey, "partial") != NULL)
        return text_at(work->survey, "partial");
    bool are_several = strncmp(text_at(summary, "headline"), "Several", strlen("Several")) == 0;
    return are_several ? json_object_get_string(item_at(field_at(summary, "lines"), 0)) : text_at(summary, "headline");
}

/* ---- The order ---- */

/* A named voter with troubles comes first, because no other may be restarted before it is well. */
static int rank_of(const struct restart *work, const struct json_object *member)
{
    if (number_at(member, "id") == number_at(work->survey, "leader"))
        return 3;
    if (!flag_at(member, "voter"))
        return 1;
    return work->named != NULL && !has_caught_up(member) ? 0 : 2;
}

static struct json_object *find_next(const struct restart *work, const struct json_object *ids)
{
    struct json_object *next = NULL;
    JSON_FOR_EACH (member, members_of(work))
        if (item_of(ids, number_at(member, "id")) != NULL &&
            (next == NULL || rank_of(work, member) < rank_of(work, next)))
            next = member;
    return next;
}

static void add_id(struct json_object *ids, int64_t id)
{
    if (item_of(ids, id) == NULL)
        add_number(add_item(ids), "id", (uint64_t)id);
}

static void remove_id(struct json_object *ids, int64_t id)
{
    for (size_t i = 0; item_at(ids, i) != NULL; i++)
        if (number_at(item_at(ids, i), "id") == id)
            json_object_array_del_idx(ids, i, 1);
}

/* ---- Uptimes ---- */

/* Asks the node itself, at each address that may be its own. Returns -1 if it does not respond. */
static int64_t uptime_of(struct tool *tool, int64_t id)
{
    struct contact *contact = tool->contact;
    int64_t uptime_s = -1;
    for (int i = 0; i < contact->address_count; i++, contact_move_on(tool)) {
        raft_id known_id = contact->candidates[contact->current].id;
        struct client_settings settings = contact->settings;
        struct remote remote;
        struct mailraft_error err;
        if (uptime_s >= 0 || (known_id != 0 && known_id != id))
            continue;
        settings.connect_s = settings.timeout_s = 2;
        remote_open(&remote, &settings, &err);
        struct answer info = remote_ask(&remote, (const char *[]){"INFO", "server", "raft", NULL});
        if (info.type == '$' && remote_info_number(info.text, "raft_node_id") == id)
            uptime_s = remote_info_number(info.text, "uptime_in_seconds");
        remote_close(&remote);
    }
    return uptime_s;
}

/* ---- The plan ---- */

static bool is_forced(const struct restart *work, int64_t id)
{
    return tool_flag(work->tool, "force") && item_of(work->named, id) != NULL;
}

static bool check_config(const struct restart *work, const struct json_object *member)
{
    int64_t id = number_at(member, "id");
    return !flag_at(figures_of(member), "config_broken") || is_forced(work, id) ||
           error_raise(&work->tool->err, &SERVER_ERROR,
                       "Node %" PRId64 " would not start with its present config file. See its log, and correct the "
                       "file. If the command itself corrects it, use --only %" PRId64 " --force",
                       id, id);
}

static bool choose(struct restart *work, const struct json_object *member)
{
    struct tool *tool = work->tool;
    int64_t id = number_at(member, "id");
    const struct json_object *figures = figures_of(member);
    if (work->named != NULL && item_of(work->named, id) == NULL)
        return true;
    if (work->named == NULL && !flag_at(member, "voter") && !flag_at(member, "answers")) {
        tool_say(tool, "Learner %" PRId64 " is down, and is skipped.", id);
        add_id(field_at(tool->result, "skipped"), id);
        return true;
    }
    if (tool_flag(tool, "pending") && field_at(figures, "pending") == NULL)
        return error_raise(&tool->err, &SERVER_ERROR,
                           "Node %" PRId64 " cannot tell whether its config has changed, because it %s. Omit --pending",
                           id,
                           figures == NULL ? "is not responding"
                                           : "runs an older version, or read its config from a pipe or with --include");
    if (!check_config(work, member))
        return false;
    if (tool_flag(tool, "pending") && text_at(figures, "pending")[0] == '\0' && !flag_at(figures, "config_broken"))
        return true;
    add_id(work->remaining, id);
    return figures == NULL || uptime_of(tool, id) >= 0 ||
           error_raise(
               &tool->err, &NETWORK_ERROR,
               "Node %" PRId64 " has no client address that responds from here, so its restart could not be seen", id);
}

static void show_plan(struct restart *work)
{
    struct tool *tool = work->tool;
    struct json_object *left = json_made(json_object_new_array()), *order = add_list(tool->result, "order");
    int voters = 0, chosen_voters = 0;
    JSON_FOR_EACH (member, members_of(work))
        voters += flag_at(member, "voter");
    JSON_FOR_EACH (each, work->remaining)
        add_id(left, number_at(each, "id"));
    tool_say(tool, "These nodes will be restarted, one at a time:");
    for (const struct json_object *member; (member = find_next(work, left)) != NULL;) {
        struct mailraft_buffer line = {};
        node_command_show(tool, member, &line);
        tool_say(tool, "  node %" PRId64 " (%s): %s", number_at(member, "id"), text_at(member, "role"),
                 (char *)line.bytes);
        buffer_fini(&line);
        add_id(order, number_at(member, "id"));
        remove_id(left, number_at(member, "id"));
        chosen_voters += flag_at(member, "voter");
    }
    json_object_put(left);
    if (voters < 3 && chosen_voters > 0)
        tool_say(tool, "The cluster cannot tolerate a node failure, so clients will see an outage.");
}

static bool make_plan(struct restart *work)
{
    struct tool *tool = work->tool;
    tool_sleep_ms(NOTICE_MS);
    if (!look(work) || work->survey == NULL)
        return false;
    if (field_at(work->survey, "partial") != NULL)
        return error_raise(&tool->err, &SERVER_ERROR,
                           "The health of the nodes cannot be checked. Node %" PRId64 " was queried, but %s",
                           number_at(work->survey, "id"), text_at(work->survey, "partial"));
    JSON_FOR_EACH (each, work->named)
        if (item_of(members_of(work), number_at(each, "id")) == NULL)
            return error_raise(&tool->err, &CONFIG_ERROR, "--only: node %" PRId64 " is not a member",
                               number_at(each, "id"));
    if (!node_command_check(tool, members_of(work)))
        return false;
    JSON_FOR_EACH (member, members_of(work))
        if (!choose(work, member))
            return false;
    return true;
}

/* ---- One node ---- */

/* This is the gate of status --wait --voters, apart from what the user has excused by naming nodes. */
static bool is_safe_to_restart(struct restart *work, const struct json_object *next)
{
    JSON_FOR_EACH (member, members_of(work))
        if (is_forced(work, number_at(member, "id")) && figures_of(member) != NULL)
            add_flag(figures_of(member), "config_broken", false);
    add_flag(work->survey, "only_voters", true);
    add_number(work->survey, "spared", work->named != NULL ? (uint64_t)number_at(next, "id") : 0);
    attention_add(work->survey);
    return flag_at(work->survey, "stable") && field_at(work->survey, "partial") == NULL;
}

/* Returns the member to restart now, or NULL after an error. */
static struct json_object *await_turn(struct restart *work)
{
    for (int64_t deadline_us = clock_now_us() + work->wait_us; look(work);) {
        struct json_object *next = find_next(work, work->remaining);
        int64_t uptime_s = next != NULL ? uptime_of(work->tool, number_at(next, "id")) : -1;
        if (next == NULL && work->survey != NULL) {
            error_raise(&work->tool->err, &SERVER_ERROR, "The members have changed");
            return NULL;
        }
        if (next != NULL && !check_config(work, next))
            return NULL;
        if (uptime_s >= 0 && uptime_s < UPTIME_LEAST && clock_now_us() < deadline_us + UPTIME_LEAST * 1000000)
            tool_sleep_ms(STEP_MS);
        else if (next != NULL && is_safe_to_restart(work, next))
            return next;
        else if (!wait_for(work, deadline_us, "the voters to be healthy", trouble_in(work)))
            return NULL;
    }
    return NULL;
}

static bool await_start(struct restart *work, int64_t id, int64_t began_us)
{
    char goal[64];
    int64_t ended_us = clock_now_us();
    snprintf(goal, sizeof goal, "node %" PRId64 " to start", id);
    for (;;) {
        int64_t uptime_s = uptime_of(work->tool, id);
        if (uptime_s >= 0 && uptime_s * 1000000 <= clock_now_us() - began_us)
            return true;
        if (uptime_s >= 0 && clock_now_us() - ended_us >= MIN(UNMOVED_S * 1000000, work->wait_us))
            return error_raise(&work->tool->err, &SERVER_ERROR,
                               "The command has not restarted node %" PRId64 ", which has been running for %" PRId64
                               " s",
                               id, uptime_s);
        if (!wait_for(work, uptime_s >= 0 ? CLOCK_NEVER : ended_us + work->wait_us, goal,
                      uptime_s >= 0 ? "" : "it does not respond at its former client address"))
            return false;
    }
}

static bool await_catching_up(struct restart *work, int64_t id)
{
    char goal[64];
    snprintf(goal, sizeof goal, "node %" PRId64 " to catch up", id);
    for (int64_t deadline_us = clock_now_us() + work->wait_us; look(work);) {
        if (field_at(work->survey, "leader") != NULL && has_caught_up(item_of(members_of(work), id)))
            return true;
        if (!wait_for(work, deadline_us, goal, trouble_in(work)))
            return false;
    }
    return false;
}

/* A node counts as restarted once it has a new process, so that a further run does not restart it again. */
static bool restart_next(struct restart *work)
{
    const struct json_object *member = await_turn(work);
    if (member == NULL)
        return false;
    int64_t id = number_at(member, "id"), began_us = clock_now_us();
    tool_progress("Restarting node %" PRId64 " (%s)", id, text_at(member, "role"));
    if (!node_command_run(work->tool, member))
        return error_prefix(&work->tool->err, "Node %" PRId64, id);
    if (!await_start(work, id, began_us))
        return false;
    remove_id(work->remaining, id);
    add_id(work->restarted, id);
    return await_catching_up(work, id);
}

/* ---- The end ---- */

static int64_t setup_number(const struct json_object *member, const char *name)
{
    return number_at(field_at(figures_of(member), "setup"), name);
}

static int64_t feature_level(const struct restart *work)
{
    return setup_number(item_of(members_of(work), number_at(work->survey, "leader")), "feature_level");
}

/* The leader raises the level a moment after the last node has been upgraded. */
static bool may_raise_level(const struct restart *work)
{
    JSON_FOR_EACH (member, members_of(work))
        if (setup_number(member, "feature_allowed") <= feature_level(work))
            return false;
    return work->survey != NULL;
}

static void show_versions(struct restart *work)
{
    struct tool *tool = work->tool;
    struct json_object *rows = add_list(tool->result, "members");
    JSON_FOR_EACH (member, members_of(work)) {
        const char *version = text_at(field_at(figures_of(member), "setup"), "version");
        struct json_object *row = add_item(rows);
        add_number(row, "id", (uint64_t)number_at(member, "id"));
        add_text(row, "version", version);
        tool_say(tool, "Node %" PRId64 " %s%s.", number_at(member, "id"),
                 version[0] != '\0' ? "runs version " : "is not responding", version);
    }
    if (feature_level(work) == 0)
        return;
    add_number(tool->result, "feature_level", (uint64_t)feature_level(work));
    tool_say(tool, "The feature level is %" PRId64 ".", feature_level(work));
}

static void say_ids(struct tool *tool, const char *before, const struct json_object *ids)
{
    char text[12 * MEMBERS_MAX] = "";
    JSON_FOR_EACH (each, ids)
        snprintf(text + strlen(text), sizeof text - strlen(text), "%s%" PRId64, text[0] != '\0' ? "," : "",
                 number_at(each, "id"));
    if (text[0] != '\0')
        tool_say(tool, "%s%s", before, text);
}

static int restart_all(struct restart *work)
{
    struct tool *tool = work->tool;
    bool good = true;
    while (good && item_at(work->remaining, 0) != NULL)
        good = restart_next(work);
    const struct mailraft_error cause = tool->err;
    int64_t deadline_us = good ? clock_now_us() + LEVEL_US : 0;
    while (look(work) && may_raise_level(work) && clock_now_us() < deadline_us)
        tool_sleep_ms(STEP_MS);
    say_ids(tool, "Restarted nodes: ", work->restarted);
    show_versions(work);
    if (work->survey != NULL && !flag_at(work->survey, "stable"))
        tool_say(tool, "The cluster needs attention: %s", trouble_in(work));
    say_ids(tool, "To continue, fix the cause, and run the command again with --only ", work->remaining);
    tool->err = cause;
    return good ? TOOL_DONE : tool_failed(tool);
}

/* ---- The command ---- */

static bool read_arguments(struct restart *work)
{
    struct tool *tool = work->tool;
    int64_t wait_s = WAIT_S, id;
    if (tool->dashes != 0)
        return error_raise(&tool->err, &CONFIG_ERROR, "put -- before the command that restarts a node");
    if (tool_flag(tool, "force") && !tool_flag(tool, "only"))
        return error_raise(&tool->err, &CONFIG_ERROR, "--force needs --only");
    work->named = tool_flag(tool, "only") ? json_made(json_object_new_array()) : NULL;
    for (char *rest = tool_option(tool, "only"); rest != NULL;) {
        if (!tool_number(tool, "--only", strsep(&rest, ","), 1, INT32_MAX, &id))
            return false;
        add_id(work->named, id);
    }
    bool good = tool_option_number(tool, "wait", 1, INT32_MAX, &wait_s);
    work->wait_us = wait_s * 1000000;
    return good;
}

static int carry_out(struct restart *work)
{
    struct tool *tool = work->tool;
    if (!read_arguments(work) || contact_connect(tool) == NULL || !make_plan(work))
        return tool_failed(tool);
    if (item_at(work->remaining, 0) == NULL) {
        tool_say(tool, "No node needs a restart.");
        return TOOL_DONE;
    }
    show_plan(work);
    return tool_flag(tool, "yes") || tool_confirm(tool) ? restart_all(work) : tool_failed(tool);
}

static int run_restart(struct tool *tool)
{
    struct restart work = {tool, .remaining = add_list(tool->result, "remaining"),
                           .restarted = add_list(tool->result, "restarted")};
    add_list(tool->result, "skipped");
    int status = carry_out(&work);
    json_object_put(work.survey);
    json_object_put(work.named);
    return status;
}

static const struct tool_option OPTIONS[] = {
    {"yes", NULL, "do not ask for confirmation"},
    {"pending", NULL, "restart only the nodes whose config file has changed"},
    {"only", "ID,...", "restart only these nodes; one of them may be unhealthy"},
    {"force", NULL, "with --only: restart a node even if it reports that its config would not start"},
    {"wait", "SECONDS", "wait at most this long for a node or the cluster (default: 600)"},
    {.name = NULL},
};

const struct subcommand RESTART_COMMAND = {
    .name = "restart",
    .arguments = "-- COMMAND...",
    .least = 1,
    .most = INT32_MAX,
    .summary = "restart or upgrade the nodes one at a time",
    .details =
        "Runs COMMAND for each node, without a shell. In its words, {host} and {id} stand for the node's host and ID.\n"
        "Learners and followers come first, and the leader last. Before each node, waits until all voters are\n"
        "healthy. After the command, waits until the node has restarted and caught up. Stops at the first failure.\n",
    .examples = {"mailraft restart -- ssh {host} sudo systemctl restart mailraft",
                 "mailraft restart --pending --yes -- docker restart mailraft-{id}"},
    .options = OPTIONS,
    .run = run_restart,
};
