/* init.c - mailraft init: makes the folders of a new cluster, of a lone node that grows, or of further nodes, and
 * renews their certificates. This file reads and checks the options. setup.h writes the files. */
#include <string.h>

#include "base/memory.h"
#include "config/address.h"
#include "tool/contact.h"
#include "tool/init/advice.h"

/* The default names of the queues of Sidekiq, of RQ, and of Celery with its priorities. BullMQ pops no job. */
#define QUEUE_PATTERNS "@default queue:* rq:queue:* celery celery??[369]"

#define DEFAULT_FOLDER "mailraft-cluster"
#define DEFAULT_NAME   "mailraft"
#define DEFAULT_DAYS   3653 /* ten years, because nothing renews a certificate by itself */

struct init {
    struct tool *tool;
    enum init_mode mode;
    struct setup setup;
    char folder[STAGING_FOLDER_MAX];
    struct address aliases[SETUP_ALIASES_MAX];
    struct lone_node lone; /* for MODE_GROW */
};

/* ---- Options ---- */

static const struct tool_option OPTIONS[] = {
    {"dir", "DIR", "where to write the CA and the nodes' directories. Default: " DEFAULT_FOLDER},
    {"grow", "DATA_DIR", "convert a standalone node into a cluster. The first HOST must be that node's host"},
    {"add", NULL, "create directories for additional nodes of an existing cluster"},
    {"replace", "ID", "create a directory for a node that replaces node ID, with the same zone and priority"},
    {"hidden", NULL, "with --add: keep the new learners out of Sentinel and Cluster discovery"},
    {"renew", NULL, "issue new certificates for all nodes"},
    {"name", "NAME", "the name of a new cluster. Default: " DEFAULT_NAME},
    {"data-dir", "PATH", "the data directory of new nodes. Default: data, in the directory of the config"},
    {"alias", "HOST", "an extra name or address for the certificates, such as a load balancer's; can be repeated"},
    {"sentinel", NULL, "make each node a Sentinel too, on its client port + 20000 (26379 by default)"},
    {"cloud", NULL, "use longer timeouts, which suit virtual machines and network disks"},
    {"queues", NULL, "add settings that protect Sidekiq, Celery, RQ and BullMQ jobs during a failover"},
    {"priorities", "N,...", "leader priority of each host, 0 to 100; the highest healthy one leads (default: 50)"},
    {"zones", "NAME,...", "the availability zone of each host"},
    {"days", "N", "how long the certificates are valid (default: ten years)"},
    {.name = NULL},
};

static bool refuse(struct tool *tool, const char *reason)
{
    return error_raise(&tool->err, &CONFIG_ERROR, "%s; see mailraft init --help", reason);
}

static bool take_mode(struct init *init)
{
    struct tool *tool = init->tool;
    bool grows = tool_flag(tool, "grow"), renews = tool_flag(tool, "renew");
    bool adds = tool_flag(tool, "add") || tool_flag(tool, "replace");
    if (grows + adds + renews > 1)
        return refuse(tool, "use only one of --grow, --add, --replace and --renew");
    init->mode = grows ? MODE_GROW : adds ? MODE_ADD : renews ? MODE_RENEW : MODE_FOUND;
    if (renews && (tool->count > 0 || tool_flag(tool, "data-dir")))
        return refuse(tool, "--renew cannot be used with hosts or with --data-dir");
    if (renews && (tool_flag(tool, "priorities") || tool_flag(tool, "zones")))
        return refuse(tool, "--renew does not change configs, so it cannot be used with --priorities or --zones");
    if ((renews || adds) && tool_flag(tool, "sentinel"))
        return refuse(tool,
                      "--sentinel is only for a new cluster; added nodes are Sentinels if the existing nodes are");
    if ((renews || adds) && tool_flag(tool, "cloud"))
        return refuse(tool, "--cloud is only for a new cluster; added nodes get the timeouts of the existing nodes");
    if ((renews || adds) && tool_flag(tool, "queues"))
        return refuse(tool, "--queues is only for a new cluster; added nodes get the settings of the existing nodes");
    if (tool_flag(tool, "hidden") && !tool_flag(tool, "add"))
        return refuse(tool, "--hidden can be used only with --add, because only a learner can be hidden");
    if (tool_flag(tool, "replace") && tool->count != 1)
        return refuse(tool, "--replace needs the id of the old node, and one new host");
    if (!renews && tool->count < 1 + grows)
        return refuse(tool, grows ? "--grow needs the host of the existing node, followed by the new hosts"
                                  : "no hosts given");
    if (init->mode != MODE_FOUND && tool_flag(tool, "name"))
        return refuse(tool, "--name is only for a new cluster");
    for (const struct tool_option *option = CONTACT_OPTIONS; !grows && option->name != NULL; option++)
        if (tool_flag(tool, option->name))
            return error_raise(&tool->err, &CONFIG_ERROR,
                               "--%s can be used only with --grow, because init connects to no node otherwise",
                               option->name);
    return true;
}

static bool take_folder(struct init *init)
{
    const char *folder = tool_flag(init->tool, "dir") ? tool_option(init->tool, "dir") : DEFAULT_FOLDER;
    size_t length = strlen(folder);
    while (length > 1 && folder[length - 1] == '/')
        length--;
    if (length == 0 || length >= sizeof init->folder)
        return refuse(init->tool, "--dir is empty, or too long");
    memcpy(init->folder, folder, length);
    init->setup.folder = init->folder;
    return true;
}

static_assert(TOOL_OPTIONS_MAX <= SETUP_ALIASES_MAX, "every option may be an alias");

static bool take_aliases(struct init *init)
{
    struct tool *tool = init->tool;
    for (int i = 0, count = 0; i < tool->given_count; i++) {
        if (strcmp(tool->given[i].name, "alias") != 0)
            continue;
        if (!layout_parse_host(tool->given[i].value, &init->aliases[count], &tool->err))
            return error_prefix(&tool->err, "--alias");
        if (init->aliases[count].port != 0)
            tool_warn(tool, "--alias: certificates do not contain ports, so only %s is used",
                      init->aliases[count].host);
        init->setup.aliases[count] = init->aliases[count].host;
        count++;
    }
    return true;
}

static bool take_options(struct init *init)
{
    int64_t days = DEFAULT_DAYS;
    if (!take_mode(init) || !take_folder(init) || !take_aliases(init) ||
        !tool_option_number(init->tool, "days", 1, AUTHORITY_DAYS, &days))
        return false;
    init->setup.days = (int)days;
    return true;
}

/* ---- The work ---- */

/* Refuses a host that has a node already, because the operator may mean to replace that node. */
static bool check_new_hosts(struct init *init)
{
    const struct layout *layout = &init->setup.layout;
    for (char **host = init->tool->arguments; *host != NULL; host++) {
        struct address address;
        if (!layout_parse_host(*host, &address, &init->tool->err))
            return false;
        for (int i = 0; address.port == 0 && !address_is_loopback(&address) && i < layout->count; i++)
            if (strcasecmp(address.host, layout->sites[i].member.peer.host) == 0)
                return error_raise(&init->tool->err, &CONFIG_ERROR,
                                   "%s already has node %d. If that node is permanently gone, delete %s/" SETUP_NODE
                                   ". To run a second node on this host, use HOST:PORT",
                                   *host, layout->sites[i].member.id, init->folder, layout->sites[i].member.id);
    }
    return true;
}

static bool check_data_dirs(struct init *init)
{
    const struct layout *layout = &init->setup.layout;
    const char *path = json_object_get_string(json_object_object_get(init->setup.config, "data_dir"));
    for (int i = layout->first_new; i < layout->count; i++)
        if (layout_shares_machine(layout, i) && strspn(path, "/~$") > 0 && strstr(path, "{id}") == NULL)
            return refuse(init->tool, "--data-dir must contain {id} when several nodes run on one machine, so that "
                                      "each has its own directory");
    return true;
}

static bool set_priority(struct tool *tool, struct placement *placement, const char *text)
{
    int64_t priority;
    return tool_number(tool, "--priorities", text, 0, PRIORITY_MAX, &priority) &&
           placement_set_priority(placement, priority);
}

static bool set_zone(struct tool *tool, struct placement *placement, const char *text)
{
    return placement_set_zone(placement, text) ||
           error_raise(&tool->err, &CONFIG_ERROR, "--zones: \"%.80s\" " WRONG_ZONE, text);
}

/* Gives each new node its value from an option's list. An empty value leaves the node without one. */
static bool take_list(struct init *init, const char *name,
                      bool (*set)(struct tool *tool, struct placement *placement, const char *text))
{
    struct tool *tool = init->tool;
    struct layout *layout = &init->setup.layout;
    char *rest = tool_option(tool, name);
    int position = layout->first_new;
    if (rest == NULL)
        return true;
    for (; rest != NULL && position < layout->count; position++) {
        const char *text = strsep(&rest, ",");
        if (text[0] != '\0' && !set(tool, &layout->sites[position].member.placement, text))
            return false;
    }
    return (rest == NULL && position == layout->count) ||
           error_raise(&tool->err, &CONFIG_ERROR, "--%s needs a comma-separated list with one value for each host",
                       name);
}

/* Gives the new node the zone and the priority of the one that --replace names. */
static bool take_predecessor(struct init *init)
{
    struct layout *layout = &init->setup.layout;
    int64_t id = 0;
    if (!tool_option_number(init->tool, "replace", 1, INT32_MAX, &id))
        return false;
    for (int i = 0; i < layout->first_new; i++)
        if (layout->sites[i].member.id == id) {
            layout->sites[layout->first_new].member.placement = layout->sites[i].member.placement;
            init->setup.replaced_id = (raft_id)id;
        }
    return init->setup.replaced_id == id ||
           error_raise(&init->tool->err, &CONFIG_ERROR,
                       "--replace: %s/" SETUP_NODE
                       " does not exist; use --add instead, with --zones and --priorities if needed",
                       init->folder, (raft_id)id);
}

static void warn_if_unplaced(const struct init *init)
{
    const struct layout *layout = &init->setup.layout;
    bool has_zone = false, has_priority = false;
    for (int i = 0; i < layout->first_new && init->setup.replaced_id == 0; i++) {
        const struct placement *other = &layout->sites[i].member.placement;
        has_zone |= other->zone[0] != '\0';
        has_priority |= placement_priority(other) != PRIORITY_USUAL;
    }
    if (has_zone && !tool_flag(init->tool, "zones"))
        tool_warn(init->tool,
                  "the existing nodes have zones, but the new nodes have none; use --zones or --replace to set them");
    if (has_priority && !tool_flag(init->tool, "priorities"))
        tool_warn(init->tool, "the existing nodes have priorities, but the new nodes have none; use --priorities or "
                              "--replace to set them");
}

static bool make_nodes(struct init *init, raft_id last_id, uint16_t client_port)
{
    struct tool *tool = init->tool;
    struct setup *setup = &init->setup;
    if (last_id > INT32_MAX - tool->count)
        return error_raise(&tool->err, &CONFIG_ERROR, "there are not enough unused node ids above %d", last_id);
    if (tool_flag(tool, "data-dir"))
        add_text(setup->config, "data_dir", tool_option(tool, "data-dir"));
    if (tool_flag(tool, "sentinel")) {
        setup->layout.has_sentinels = true;
        add_text(setup->config, "present_as", "replicas"); /* as behind a real Sentinel */
    }
    if (tool_flag(tool, "queues")) {
        if (text_at(setup->config, "redeliver_pops")[0] == '\0') /* a lone node's config may have patterns */
            add_text(setup->config, "redeliver_pops", QUEUE_PATTERNS);
        add_flag(setup->config, "disconnect_without_leader", true);
    }
    if (tool_flag(tool, "cloud")) {
        json_object_object_add(setup->config, "election_timeout_ms", json_tokener_parse("{'min': 600, 'max': 1200}"));
        add_number(setup->config, "heartbeat_ms", 100);
    }
    if (init->mode != MODE_FOUND)
        add_text(json_object_object_get(setup->config, "cluster"), "birth", "never");
    if (!layout_add(&setup->layout, tool->arguments, last_id + 1, client_port, &tool->err))
        return false;
    for (int i = setup->layout.first_new; i < setup->layout.count; i++)
        setup->layout.sites[i].member.placement.is_hidden = tool_flag(tool, "hidden");
    if (init->mode == MODE_GROW)
        lone_node_place(&init->lone, setup);
    return check_data_dirs(init) && take_predecessor(init) && take_list(init, "priorities", set_priority) &&
           take_list(init, "zones", set_zone) && setup_write(setup, &tool->err);
}

static bool work(struct init *init)
{
    struct tool *tool = init->tool;
    struct setup *setup = &init->setup;
    switch (init->mode) {
    case MODE_FOUND:
        return setup_found(setup, tool_flag(tool, "name") ? tool_option(tool, "name") : DEFAULT_NAME, &tool->err) &&
               make_nodes(init, 0, LAYOUT_CLIENT_PORT);
    case MODE_GROW:
        return lone_node_examine(tool, tool_option(tool, "grow"), &init->lone) &&
               lone_node_found(tool, &init->lone, setup) &&
               make_nodes(init, init->lone.identity.node_id - 1, init->lone.port);
    case MODE_ADD:
        return setup_read(setup, &tool->err) && setup_read_model(setup, &tool->err) && check_new_hosts(init) &&
               make_nodes(init, setup->last_id, LAYOUT_CLIENT_PORT);
    case MODE_RENEW:
        return setup_read(setup, &tool->err) && setup_renew(setup, &tool->err);
    }
    return false;
}

/* Members know each other by the hosts in their certificates. */
static void warn_of_shared_hosts(const struct init *init)
{
    const struct layout *layout = &init->setup.layout;
    for (int i = 0; i < SETUP_ALIASES_MAX && init->setup.aliases[i] != NULL; i++)
        for (int j = 0; j < layout->count && layout->count > 1; j++)
            if (strcasecmp(init->setup.aliases[i], layout->sites[j].member.peer.host) == 0)
                tool_warn(init->tool,
                          "--alias: %s is the host of node %d. Every certificate gets the alias, so any node could "
                          "impersonate that node",
                          init->setup.aliases[i], layout->sites[j].member.id);
}

static int run_init(struct tool *tool)
{
    struct init *init = memory_new(sizeof *init);
    init->tool = tool;
    bool good = take_options(init) && work(init);
    if (good && init->mode == MODE_ADD && !tool_flag(tool, "hidden"))
        warn_if_unplaced(init);
    if (good) {
        warn_of_shared_hosts(init);
        advice_print(tool, init->mode, &init->setup, &init->lone);
    }
    setup_fini(&init->setup);
    json_object_put(init->lone.settings);
    memory_free(init);
    return good ? TOOL_DONE : tool_failed(tool);
}

const struct subcommand INIT_COMMAND = {
    .name = "init",
    .arguments = "[HOST[:PORT]]...",
    .most = MEMBERS_MAX,
    .summary = "create the config, certificate and passwords for each node of a cluster",
    .details =
        "HOST is a host name or an IP address, and PORT is the client port. If a host is repeated, each of its nodes\n"
        "gets its own ports. Nodes created with --add inherit --sentinel, --cloud and --queues from the existing "
        "nodes.\n"
        "Only --renew overwrites files. Only --grow connects to a node, which must be running on this machine.\n",
    .examples = {"mailraft init raft1 raft2 raft3", "mailraft init --add raft4 raft5"},
    .options = OPTIONS,
    .repeatable = {"alias"},
    .run = run_init,
};
