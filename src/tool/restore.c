/* restore.c - mailraft restore: makes the data folder of a node from a backup (mailraftd/backups/new_cluster.h). */
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/date.h"
#include "base/memory.h"
#include "config/address.h"
#include "mailraftd/backups/inlet.h"
#include "mailraftd/lone/lone.h"
#include "mailraftd/sizing.h"
#include "mailraftd/backups/new_cluster.h"
#include "mailraftd/owner.h"
#include "mailraftd/backups/rewind.h"
#include "move/report.h"
#include "resp/text.h"
#include "tool/contact.h"

struct restoring_input {
    const char *name; /* for messages */
    struct inlet *inlet;
    struct meter meter;
    uint64_t bytes; /* that were read */
};

/* ---- The backup ---- */

static bool open_input(const char *path, struct restoring_input *input, struct mailraft_error *err)
{
    input->name = inlet_name(path);
    input->inlet = inlet_open(path, &CONFIG_ERROR, err);
    if (input->inlet != NULL)
        input->meter = meter_begin("Verifying and loading", inlet_size(input->inlet));
    return input->inlet != NULL;
}

/* Names the way for the file that people mistake for a backup. */
static bool check_beginning(const struct restoring_input *input, struct text bytes, struct mailraft_error *err)
{
    return (!text_begins(bytes, "REDI") && !text_begins(bytes, "VALK")) ||
           error_raise(
               err, &DAMAGED_ERROR,
               "%s is an RDB file, not a mailraft backup. Use mailraft-move to import it into a running cluster",
               input->name);
}

static bool read_input(void *context, void *bytes, size_t size, size_t *got, struct mailraft_error *err)
{
    struct restoring_input *input = context;
    if (!inlet_read(input->inlet, bytes, size, got, err))
        return false;
    if (input->bytes == 0 && !check_beginning(input, (struct text){bytes, *got}, err))
        return false;
    meter_show(&input->meter, input->bytes += *got);
    return true;
}

/* ---- The node ---- */

/* Makes the config that mailraftd --dir DIR would run with. */
static struct config *lone_config(struct tool *tool)
{
    static struct config config; /* both static, because they are large */
    static struct lone lone;
    struct redis_conf conf = {.first = NULL};
    struct json_object *object = NULL;
    if (tool_flag(tool, "config") || tool_flag(tool, "id"))
        error_raise(&tool->err, &CONFIG_ERROR,
                    "--dir is for a standalone node, and cannot be used with --config or --id");
    else if (redis_conf_read_flag(&conf, (char *[]){"--dir", tool_option(tool, "dir"), NULL}, &tool->err))
        object = lone_configure(&conf, &lone, &config, &tool->err);
    redis_conf_fini(&conf);
    bool is_made = object != NULL;
    json_object_put(object);
    return is_made ? &config : NULL;
}

static struct config *find_config(struct tool *tool)
{
    static struct memory_limit memory; /* static, because it is large */
    struct config *config = tool_flag(tool, "dir") ? lone_config(tool) : contact_local_config(tool);
    if (config == NULL && strcmp(tool->err.message, CONTACT_NO_CONFIG) == 0)
        error_raise(&tool->err, &CONFIG_ERROR,
                    "No restore target. Use --config FILE for a cluster node, or --dir DIR for a standalone node");
    if (config == NULL)
        return NULL;
    memory_limit_find("", &memory);
    sizing_fit(config, &memory); /* the node warns of a limit that is too high */
    config->node.pid = getpid();
    return config;
}

/* ---- The result ---- */

static void advise_join(struct tool *tool, raft_id id, bool is_learner)
{
    char word[TOOL_QUOTED_MAX];
    const char *config = tool_option(tool, "config");
    tool_advise(tool, "mailraft add %d%s%s%s", id, is_learner ? " --learner" : "", config != NULL ? " --config " : "",
                config != NULL ? tool_quote(config, word) : "");
}

/* A config may still list members that were removed. So on a machine of the old cluster, the backup knows better. */
static void say_next_steps(struct tool *tool, const struct node_settings *node, const struct refound_report *report)
{
    const struct members *listed = &node->members, *former = &report->former.members;
    int place = report->source == REFOUND_OLD_DATA ? members_find(former, node->id) : -1;
    bool is_at_home = listed->count > 1 && place >= 0 &&
                      address_same(&former->list[place].peer, &listed->list[members_find(listed, node->id)].peer);
    const struct members *members = is_at_home ? former : listed;
    tool_say(
        tool,
        members->count == 1
            ? "Start the node as usual."
            : "Start this node as usual. Then start each of the other nodes with an empty data directory, and add it:");
    for (int i = 0; i < members->count; i++)
        if (members->list[i].id != node->id)
            advise_join(tool, members->list[i].id, is_at_home && report->former.suffrages[i] == LEARNER);
    if (is_at_home && members->count > 1)
        tool_say(tool,
                 "These nodes were members when the backup was taken. Skip any node that you have removed since then.");
    for (int i = 0; i < listed->count; i++)
        if (members_find(members, listed->list[i].id) < 0)
            tool_say(tool, "The config also lists node %d, which was not a member when the backup was taken.",
                     listed->list[i].id);
}

static int report_restore(struct tool *tool, const struct node_settings *node, const struct refound_report *report)
{
    char uuid[ID_TEXT_MAX], time[DATE_TEXT_MAX];
    if (report->source == REFOUND_NOTHING)
        return tool_fail(tool, TOOL_FAILED,
                         "Nothing was restored, because %s already contains data. To replace that data, stop all nodes "
                         "and move the contents of their data directories elsewhere",
                         node->data_dir);
    if (report->source == REFOUND_OLD_DATA) {
        add_text(tool->result, "time", date_format(report->last_wall_us, DATE_MICROSECONDS, time));
        tool_say(tool, "%s now contains the data as of %s.", node->data_dir, time);
    }
    bool leaps = node->counts_downtime && report->downtime_us > 0;
    add_number(tool->result, "leap_ms", leaps ? (uint64_t)report->downtime_us / 1000 : 0);
    struct downtime_notice notice = new_cluster_notice(node, report);
    tool_say(tool, "%s", notice.effect);
    tool_say(tool, "%s", notice.remedy);
    add_number(tool->result, "id", (uint64_t)node->id);
    add_text(tool->result, "cluster_uuid", id_format(report->founded.uuid.bytes, uuid));
    tool_say(tool, "Node %d is now the only member of a new cluster: cluster_uuid=%s", node->id, uuid);
    say_next_steps(tool, node, report);
    if (report->source == REFOUND_OLD_DATA)
        return TOOL_DONE;
    return tool_fail(tool, TOOL_ATTENTION,
                     "This backup was not read: an earlier restore had been interrupted, and has now been completed "
                     "instead. If that restore used a different backup, empty %s and run the command again",
                     node->data_dir);
}

/* Root opens the config and the backup first, because the node's user may have no right to. */
static int restore(struct tool *tool, struct restoring_input *input, struct refound_report *report)
{
    struct config *config = find_config(tool);
    if (config == NULL || !open_input(tool->arguments[0], input, &tool->err) ||
        !owner_become(config->node.data_dir, &tool->err))
        return tool_failed(tool);
    add_text(tool->result, "data_dir", config->node.data_dir);
    if (config->paths.warning[0] != '\0')
        tool_warn(tool, "%s", config->paths.warning);
    tool_progress("Restoring %s into %s", input->name, config->node.data_dir);
    const struct snapshot_source source = {.path = input->name, .read = read_input, .context = input};
    bool good = new_cluster_restore(config, tool->arguments[0], &source, report, &tool->err);
    report_end_progress();
    return good ? report_restore(tool, &config->node, report) : tool_failed(tool);
}

static int run_restore(struct tool *tool)
{
    struct restoring_input input = {.inlet = NULL};
    struct refound_report *report = memory_new(sizeof *report);
    int status = restore(tool, &input, report);
    memory_free(report);
    inlet_close(input.inlet);
    return status;
}

const struct subcommand RESTORE_COMMAND = {
    .name = "restore",
    .arguments = "FILE",
    .least = 1,
    .most = 1,
    .summary = "create a new cluster from a backup file, or - for stdin",
    .details =
        "Run this on one machine, where the node is stopped and its data directory is empty. Then start that node,\n"
        "start the other nodes with empty data directories, and add them with mailraft add.\n"
        "To copy the keys of a backup into a running cluster, use mailraft-move instead.\n",
    .examples = {"sudo mailraft restore backup.snap", "mailraft restore backup.snap --dir ."},
    .options =
        (const struct tool_option[]){
            {"config", "FILE", "the node's config file. Default: ./mailraft.json, then /etc/mailraft/mailraft.json"},
            {"id", "N", "the id of the local node. Default: from the config, or from /etc/default/mailraft"},
            {"dir", "DIR", "restore a standalone node, which you then start with mailraftd --dir DIR"},
            {.name = NULL},
        },
    .is_offline = true,
    .run = run_restore,
};
