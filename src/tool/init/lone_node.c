#include "tool/init/lone_node.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tool/contact.h"

/* Asks the node, and returns the number behind `name` in its answer. Returns -1 after an error. */
static int64_t ask_number(struct tool *tool, const char *const *words, const char *name)
{
    const char *text = contact_query(tool, words), *found = text != NULL ? strstr(text, name) : NULL;
    if (text != NULL && found == NULL)
        error_raise(&tool->err, &SERVER_ERROR, "%s is no node of mailraft", tool->contact->remote.name);
    return found != NULL ? strtoll(found + strlen(name), NULL, 10) : -1;
}

/* Returns the process that has last opened a data folder, or 0. */
static int64_t holder_of(const char *data_dir)
{
    char path[DISK_PATH_MAX], line[32];
    FILE *lock = fopen(path_join(path, data_dir, "lock"), "re");
    if (lock == NULL)
        return 0;
    int64_t pid = fgets(line, sizeof line, lock) != NULL ? strtoll(line, NULL, 10) : 0;
    fclose(lock);
    return pid;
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

bool lone_node_examine(struct tool *tool, const char *data_dir, struct lone_node *node)
{
    if (!read_identity(data_dir, node, &tool->err) || contact_find(tool) == NULL)
        return false;
    const struct contact *contact = tool->contact;
    if (contact->settings.user != NULL)
        return error_raise(&tool->err, &CONFIG_ERROR, "--grow needs the password of the default user");
    int64_t pid = ask_number(tool, (const char *[]){"INFO", "server", NULL}, "process_id:");
    int64_t number = pid < 0 ? -1 : ask_number(tool, (const char *[]){"CONFIG", "GET", "port", NULL}, "port\n");
    const char *members = number < 0 ? NULL : contact_query(tool, (const char *[]){"RAFT", "MEMBERS", NULL});
    if (members == NULL)
        return false;
    if (pid != holder_of(node->data_dir))
        return error_raise(&tool->err, &CONFIG_ERROR,
                           "the node at %s does not run on %s; name the right one with --node", contact->remote.name,
                           node->data_dir);
    if (strchr(members, '\n') != strrchr(members, '\n'))
        return error_raise(&tool->err, &CONFIG_ERROR, "the node at %s is not alone; for further nodes use --add",
                           contact->remote.name);
    node->port = number > 0 ? (uint16_t)number : LAYOUT_CLIENT_PORT;
    node->has_password = contact->passwords.count > 0;
    node->has_tls = contact->settings.authorities != NULL;
    return !node->has_password || strpbrk(contact->passwords.values[0], "\r\n") == NULL ||
           error_raise(&tool->err, &CONFIG_ERROR, "the password has a line end, so no file can hold it");
}

bool lone_node_found(struct tool *tool, const struct lone_node *node, struct setup *setup)
{
    if (!setup_found(setup, node->identity.cluster_name, &tool->err))
        return false;
    setup->first_data_dir = node->data_dir;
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
