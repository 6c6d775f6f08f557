#include "tool/init/lone_node.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tool/contact.h"

#define PAUSE_MS  20
#define TRIES_MAX 500

/* Asks the node for one of its settings. */
static bool ask_setting(struct tool *tool, const char *name, char *value, size_t size)
{
    struct answer pair = contact_query(tool, (const char *[]){"CONFIG", "GET", name, NULL});
    if (pair.type == '*' && pair.number == 2)
        snprintf(value, size, "%s", answer_string(pair.elements[1]));
    return pair.type != 0;
}

/* Refuses a call by the Unix socket if the node has a port, too. Such a call does not show whether that needs TLS. */
static bool find_port(struct tool *tool, struct lone_node *node)
{
    char text[8] = "";
    node->port = tool->contact->settings.address.port;
    if (node->port != 0)
        return true;
    node->port = LAYOUT_CLIENT_PORT;
    return ask_setting(tool, "port", text, sizeof text) &&
           (strcmp(text, "0") == 0 ||
            error_raise(&tool->err, &CONFIG_ERROR,
                        "the node also serves port %s; call it there with --node, as its clients do", text));
}

static bool ask_settings(struct tool *tool, struct lone_node *node)
{
    return ask_setting(tool, "maxmemory", node->max_memory, sizeof node->max_memory) &&
           ask_setting(tool, "unixsocket", node->unix_path, sizeof node->unix_path) &&
           ask_setting(tool, "unixsocketperm", node->unix_mode, sizeof node->unix_mode);
}

/* Returns whether a node runs on a data folder. A copy of the folder has the same identity, but is not locked. */
static bool is_in_use(const char *data_dir)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error err = {0};
    struct disk_file *lock = disk_open(path_join(path, data_dir, "lock"), DISK_READ, &err);
    bool is_locked = lock != NULL && !disk_lock(lock, &err) && error_is(&err, &LOCKED_ERROR);
    disk_close(lock);
    return is_locked;
}

static bool read_identity(const char *given, struct lone_node *node, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    if (realpath(given, node->data_dir) == NULL)
        return error_raise_os(err, &CONFIG_ERROR, "--grow needs the node's data folder, such as mailraft-data: %s",
                              given);
    if (strlen(node->data_dir) >= STAGING_FOLDER_MAX)
        return error_raise(err, &CONFIG_ERROR, "the path of --grow is too long");
    if (identity_read(path_join(path, node->data_dir, "identity"), &node->identity, err))
        return true;
    err->class = &CONFIG_ERROR;
    return error_prefix(err, "--grow needs the node's data folder, such as mailraft-data");
}

/* A new node is ready for clients before its first election, but saves the cluster's uuid only after it. */
static bool await_identity(const char *given, struct lone_node *node, struct mailraft_error *err)
{
    for (int tries = 1; read_identity(given, node, err); tries++) {
        if (!cluster_uuid_is_none(&node->identity.cluster_uuid) || !is_in_use(node->data_dir) || tries == TRIES_MAX)
            return true;
        tool_sleep_ms(PAUSE_MS);
    }
    return false;
}

/* Returns INFO raft. A new node reports its uuid a moment after it has saved it. */
static const char *await_info(struct tool *tool)
{
    for (int tries = 1;; tries++) {
        struct answer info = contact_query(tool, (const char *[]){"INFO", "raft", NULL});
        if (info.type == 0 || text_contains(info.text, "raft_cluster_uuid:") || tries == TRIES_MAX)
            return info.type != 0 ? answer_string(info) : NULL;
        tool_sleep_ms(PAUSE_MS);
    }
}

static bool check_node(struct tool *tool, const struct lone_node *node)
{
    char uuid[ID_TEXT_MAX];
    const char *info = await_info(tool), *name = tool->contact->remote.name;
    if (info == NULL)
        return false;
    if (strstr(info, id_format(node->identity.cluster_uuid.bytes, uuid)) == NULL || !is_in_use(node->data_dir))
        return error_raise(&tool->err, &CONFIG_ERROR,
                           "the node at %s does not run on %s; name the right one with --node", name, node->data_dir);
    struct answer members = contact_query(tool, (const char *[]){"RAFT", "MEMBERS", NULL});
    return members.type != 0 &&
           (members.number <= 1 ||
            error_raise(&tool->err, &CONFIG_ERROR, "the node at %s is not alone; for further nodes use --add", name));
}

bool lone_node_examine(struct tool *tool, const char *data_dir, struct lone_node *node)
{
    if (!await_identity(data_dir, node, &tool->err) || contact_find(tool) == NULL)
        return false;
    const struct contact *contact = tool->contact;
    if (contact->settings.user != NULL && strcmp(contact->settings.user, "default") != 0)
        return error_raise(&tool->err, &CONFIG_ERROR, "--grow needs the password of the default user");
    if (!check_node(tool, node) || !find_port(tool, node) || !ask_settings(tool, node))
        return false;
    node->has_password = contact->passwords.count > 0;
    node->has_tls = contact->settings.authorities != NULL;
    node->has_certificate = contact->settings.certificate != NULL;
    return !node->has_password || strpbrk(contact->passwords.values[0], "\r\n") == NULL ||
           error_raise(&tool->err, &CONFIG_ERROR, "the password has a line end, so no file can hold it");
}

static struct json_object *own_settings(const struct lone_node *node)
{
    struct json_object *config = json_object_new_object(), *listen = json_object_new_object();
    add_text(config, "data_dir", node->data_dir);
    add_text(config, "max_memory_bytes", node->max_memory);
    json_object_object_add(config, "listen", listen);
    if (node->unix_path[0] != '\0')
        add_text(listen, "unix", node->unix_path);
    if (node->unix_path[0] != '\0' && strcmp(node->unix_mode, "0") != 0)
        add_text(listen, "unix_mode", node->unix_mode);
    return config;
}

bool lone_node_found(struct tool *tool, const struct lone_node *node, struct setup *setup)
{
    if (!setup_found(setup, node->identity.cluster_name, &tool->err))
        return false;
    setup->first_config = own_settings(node);
    if (!node->has_tls)
        add_flag(json_object_object_get(setup->config, "tls"), "clients", false);
    if (!node->has_password)
        return true;
    const struct secret_file *passwords = &tool->contact->passwords;
    buffer_clear(&setup->password);
    /* If there are more values than lines, the further ones are other readings of a line (secret_file.h). */
    for (int i = 0; i < (passwords->count == passwords->lines ? passwords->lines : 1); i++)
        buffer_print(&setup->password, "%s\n", passwords->values[i]);
    return true;
}
