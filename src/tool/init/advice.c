#include "tool/init/advice.h"

#include <string.h>

#include "base/date.h"
#include "config/address.h"

struct advice {
    struct tool *tool;
    const struct setup *setup;
    char quoted[TOOL_QUOTED_MAX]; /* the setup's folder, as a word for a shell */
};

/* ---- Commands ---- */

/* Quotes a path, so that neither scp nor another program takes it as a host or an option. */
static void quote(const char *path, char word[TOOL_QUOTED_MAX])
{
    char safe[DISK_PATH_MAX];
    snprintf(safe, sizeof safe, "%s%s", path[0] == '-' || path[strcspn(path, ":/")] == ':' ? "./" : "", path);
    tool_quote(safe, word);
}

/* Advises to copy files to a node's machine, and to give its service an order there. */
static void advise_copy(struct advice *advice, const struct member *member, const char *files, const char *order)
{
    char login[ADDRESS_TEXT_MAX + 8], word[TOOL_QUOTED_MAX];
    const char *host = member->peer.host;
    snprintf(login, sizeof login, strchr(host, ':') != NULL ? "root@[%s]" : "root@%s", host);
    tool_advise(advice->tool, "scp %s/" SETUP_NODE "/%s %s:/etc/mailraft", advice->quoted, member->id, files,
                tool_quote(login, word));
    tool_advise(advice->tool, "ssh root@%s systemctl %s mailraft", tool_quote(host, word), order);
}

static bool is_local(const struct advice *advice)
{
    return address_is_loopback(&advice->setup->layout.sites[0].member.peer);
}

/* The package's service runs one node on a machine. */
static bool uses_service(const struct advice *advice, int position)
{
    return !is_local(advice) && !layout_shares_machine(&advice->setup->layout, position);
}

static void advise_starts(struct advice *advice, int first)
{
    const struct layout *layout = &advice->setup->layout;
    tool_say(advice->tool, is_local(advice) ? "\nStart the new nodes:"
                                            : "\nCopy each directory to its machine, and start the node there:");
    for (int i = first; i < layout->count; i++) {
        const struct member *member = &layout->sites[i].member;
        if (!uses_service(advice, i)) {
            tool_advise(advice->tool, "mailraftd %s/" SETUP_NODE "/" SETUP_CONFIG " &", advice->quoted, member->id);
            continue;
        }
        advise_copy(advice, member, "*", "start");
    }
    if (uses_service(advice, first))
        tool_say(
            advice->tool,
            "If you do not use the systemd service, copy the directory anywhere and run mailraftd DIR/" SETUP_CONFIG);
}

/* A replacement uses its own config, because the first node may be the one that goes. */
static void advise_tool(struct advice *advice, const char *words)
{
    const struct layout *layout = &advice->setup->layout;
    tool_advise(advice->tool, "mailraft %s --config %s/" SETUP_NODE "/" SETUP_CONFIG, words, advice->quoted,
                layout->sites[advice->setup->replaced_id != 0 ? layout->first_new : 0].member.id);
}

static void advise_joins(struct advice *advice, int first)
{
    advise_starts(advice, first);
    tool_say(advice->tool, "\nAdd the new nodes to the cluster:");
    for (int i = first; i < advice->setup->layout.count; i++) {
        char words[32];
        const struct member *member = &advice->setup->layout.sites[i].member;
        snprintf(words, sizeof words, "add %d%s", member->id, member->placement.is_hidden ? " --learner" : "");
        advise_tool(advice, words);
    }
}

static void advise_replacement(struct advice *advice)
{
    const struct setup *setup = advice->setup;
    const struct member *member = &setup->layout.sites[setup->layout.first_new].member;
    char words[40];
    advise_starts(advice, setup->layout.first_new);
    tool_say(advice->tool, "\nReplace node %d with the new node:", setup->replaced_id);
    if (member->placement.is_hidden) { /* `replace` would give it a vote */
        snprintf(words, sizeof words, "add %d --learner", member->id);
        advise_tool(advice, words);
        snprintf(words, sizeof words, "remove %d", setup->replaced_id);
    } else {
        snprintf(words, sizeof words, "replace %d %d", setup->replaced_id, member->id);
    }
    advise_tool(advice, words);
    advise_tool(advice, "status --wait 60");
    tool_say(advice->tool, "\nOnce the replacement has succeeded, stop node %d and delete %s/" SETUP_NODE ".",
             setup->replaced_id, setup->folder, setup->replaced_id);
}

static void advise_clients(struct advice *advice)
{
    char host[TOOL_QUOTED_MAX];
    const struct address *first = &advice->setup->layout.sites[0].member.client;
    tool_say(advice->tool, "\nOnce all nodes are running, check the cluster:");
    advise_tool(advice, "status --wait 60");
    tool_say(advice->tool, "\nClients need the password and the CA certificate in %s/" SETUP_CLIENT ". For example:",
             advice->setup->folder);
    tool_advise(advice->tool,
                "REDISCLI_AUTH=$(cat %s/" SETUP_CLIENT "/" SETUP_PASSWORD ") redis-cli -h %s -p %u --tls --cacert "
                "%s/" SETUP_CLIENT "/" SETUP_AUTHORITIES,
                advice->quoted, tool_quote(first->host, host), first->port, advice->quoted);
}

static void advise_growth(struct advice *advice, const struct lone_node *lone)
{
    struct tool *tool = advice->tool;
    raft_id id = lone->identity.node_id;
    tool_say(tool, "\nThe new configs use the settings of node %d. That node keeps its data in %s.", id,
             lone->data_dir);
    tool_say(tool, "Its zone and Unix socket are not copied. Only nodes that share a machine get its memory limit.");
    if (lone->left_out[0] != '\0')
        tool_say(tool, "These settings are not supported in a cluster, and were LEFT OUT: %s.", lone->left_out);
    tool_say(tool, "Stop the node, then start it with its new config, as the same user:");
    tool_advise(advice->tool, "mailraftd %s/" SETUP_NODE "/" SETUP_CONFIG " &", advice->quoted, id);
    tool_say(tool, "A cluster does not update dump.rdb. Move that file away, and take backups with mailraft backup.");
    tool_say(tool, "If appendonlydir contains a file that ends in .mailraft.rdb, delete that file.");
    advise_joins(advice, 1);
    tool_say(tool, "\nAfter the restart, node %d has a single client port: %u.", id,
             advice->setup->layout.sites[0].member.client.port);
    if (lone->has_password)
        tool_say(tool, "Clients keep their password.");
    else
        tool_say(tool, "Clients will then NEED the new password, which is in %s/" SETUP_CLIENT ".",
                 advice->setup->folder);
    if (lone->has_tls)
        tool_say(tool,
                 "Before the restart, clients MUST be set up to trust the new CA certificate in %s/" SETUP_CLIENT ".",
                 advice->setup->folder);
    else
        tool_say(tool, "Clients can connect with or without TLS until you remove tls.clients from the configs.");
    if (lone->has_certificate)
        tool_say(tool,
                 "Clients will NO LONGER need a certificate. To keep requiring one, set tls.client_certificates.");
}

static void advise_renewal(struct advice *advice)
{
    const struct layout *layout = &advice->setup->layout;
    tool_say(advice->tool, "\nEach node loads its new " SETUP_CERTIFICATE " within three seconds, without a restart.");
    if (is_local(advice))
        return;
    tool_say(advice->tool,
             "Copy that file into the directory of the node's config. Reloading the service also validates the file:");
    for (int i = 0; i < layout->count; i++) {
        if (!uses_service(advice, i))
            continue;
        advise_copy(advice, &layout->sites[i].member, SETUP_CERTIFICATE, "reload");
    }
}

/* ---- The report ---- */

static void report_node(struct advice *advice, int position, struct json_object *list)
{
    const struct site *site = &advice->setup->layout.sites[position];
    char folder[DISK_PATH_MAX], client[ADDRESS_TEXT_MAX], sentinel[24] = "";
    if (site->member.sentinel.port != 0)
        snprintf(sentinel, sizeof sentinel, ", Sentinel %u", site->member.sentinel.port);
    snprintf(folder, sizeof folder, "%s/" SETUP_NODE, advice->setup->folder, site->member.id);
    tool_say(advice->tool, "    %s  %s (ports: operator %u, peer %u, HTTP %u%s)", folder,
             address_format(&site->member.client, client, sizeof client), site->operator.port, site->member.peer.port,
             site->member.admin.port, sentinel);
    struct json_object *node = json_object_new_object();
    add_number(node, "id", (uint64_t)site->member.id);
    add_text(node, "folder", folder);
    add_address(node, "client", &site->member.client);
    add_address(node, "peer", &site->member.peer);
    add_address(node, "admin", &site->member.admin);
    if (site->member.sentinel.port != 0)
        add_address(node, "sentinel", &site->member.sentinel);
    json_object_array_add(list, node);
    if (advice->setup->is_unknown[position])
        tool_warn(advice->tool,
                  "the host name %s cannot be resolved on this machine, so its node will listen on IPv4 only",
                  site->member.peer.host);
}

static void report_nodes(struct advice *advice, enum init_mode mode)
{
    struct tool *tool = advice->tool;
    const struct setup *setup = advice->setup;
    const struct layout *layout = &setup->layout;
    char date[DATE_TEXT_MAX];
    date_format(INT64_C(1000000) * setup->expiry_s, DATE_DAY, date);
    add_text(tool->result, "folder", setup->folder);
    add_text(tool->result, "expires", date);
    tool_say(tool, "Wrote %s that expire on %s:",
             mode == MODE_RENEW ? "certificates" : "one directory per node, with certificates", date);
    struct json_object *nodes = add_list(tool->result, "nodes");
    bool has_neighbours = false;
    for (int i = mode == MODE_RENEW ? 0 : layout->first_new; i < layout->count; i++) {
        report_node(advice, i, nodes);
        has_neighbours =
            has_neighbours || (mode != MODE_RENEW && mode != MODE_GROW && layout_shares_machine(layout, i));
    }
    if (has_neighbours)
        tool_say(tool, "Nodes that share a machine get a max_memory_bytes of " SETUP_SHARED_MEMORY
                       ", unless they already set one.");
}

/* An even number of voters tolerates as many failures as one voter less. */
static void warn_of_even_count(struct tool *tool, int count)
{
    if (count == 2)
        tool_warn(tool, "a cluster of 2 voters tolerates no node failure, because every write needs both. Use 3 nodes "
                        "for high availability");
    else if (count % 2 == 0)
        tool_warn(tool,
                  "a cluster of %d voters tolerates no more node failures than a cluster of %d. Use %d or %d nodes",
                  count, count - 1, count - 1, count + 1);
}

void advice_print(struct tool *tool, enum init_mode mode, const struct setup *setup, const struct lone_node *lone)
{
    struct advice *advice = &(struct advice){.tool = tool, .setup = setup};
    quote(setup->folder, advice->quoted);
    report_nodes(advice, mode);
    if (mode == MODE_FOUND || mode == MODE_GROW) /* added nodes may be learners, or take the place of others */
        warn_of_even_count(tool, setup->layout.count);
    tool_say(tool, "A certificate cannot be revoked. If a key is stolen, the cluster needs a new CA: see security.md "
                   "in the manual.");
    add_list(tool->result, "next");
    switch (mode) {
    case MODE_FOUND:
        advise_starts(advice, 0);
        advise_clients(advice);
        break;
    case MODE_GROW:
        advise_growth(advice, lone);
        break;
    case MODE_ADD:
        if (setup->replaced_id != 0)
            advise_replacement(advice);
        else
            advise_joins(advice, setup->layout.first_new);
        return;
    case MODE_RENEW:
        advise_renewal(advice);
        return;
    }
    tool_say(tool,
             "\nKeep the directory %s for --renew and --add. Keep its " SETUP_CA_KEY
             " secret: that key can issue node certificates.",
             setup->folder);
}
