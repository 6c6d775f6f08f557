#include "tool/init/setup.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/json_fields.h"
#include "base/memory.h"
#include "base/random.h"
#include "config/secret_file.h"
#include "mailraftd/config.h"

#define SECRET       "secret"
#define USED_IDS     "used-ids"
#define SECRET_BYTES 32
#define NAME_BYTES   32 /* of a node's subfolder */

#define PUBLIC  0644
#define PRIVATE 0600

/* "data" lies beside the config. In /etc/mailraft, the Debian package makes it a link to /var/lib/mailraft. */
static const char MODEL[] = "{'id': 0, 'data_dir': 'data', 'history_ms': 86400000, 'refuse_without_leader': true,"
                            " 'requirepass': {'file': '" SETUP_PASSWORD "'},"
                            " 'tls': {'cert_file': '" SETUP_CERTIFICATE "', 'key_file': '" SETUP_CERTIFICATE "',"
                            "         'ca_file': '" SETUP_AUTHORITIES "'},"
                            " 'listen': {}, 'cluster': {'name': '', 'secret': {'file': '" SECRET "'}}}";

static const char *subfolder_of(raft_id id, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, SETUP_NODE, id);
    return name;
}

static char *path_in_node(char path[DISK_PATH_MAX], const char *folder, raft_id id, const char *name)
{
    char subfolder[NAME_BYTES], inner[DISK_PATH_MAX];
    return path_join(path, folder, path_join(inner, subfolder_of(id, subfolder), name));
}

/* ---- A new folder ---- */

static bool check_unused(const char *folder, struct mailraft_error *err)
{
    struct disk_names names;
    if (!disk_list(folder, &names, err)) {
        err->class = &CONFIG_ERROR;
        return err->os_errno == ENOENT;
    }
    size_t count = names.count;
    disk_names_free(&names);
    return count == 0 || error_raise(err, &CONFIG_ERROR,
                                     "%s is not empty. To change the cluster in it, use --add or --renew. To create a "
                                     "new cluster, choose another directory with --dir",
                                     folder);
}

static void draw_secret(struct mailraft_buffer *line)
{
    uint8_t bytes[SECRET_BYTES];
    random_bytes(bytes, sizeof bytes);
    for (size_t i = 0; i < sizeof bytes; i++)
        buffer_print(line, "%02x", bytes[i]);
    buffer_print(line, "\n");
}

bool setup_found(struct setup *setup, const char *cluster_name, struct mailraft_error *err)
{
    if (!check_unused(setup->folder, err) || (setup->authority = authority_new(err)) == NULL)
        return false;
    setup->expiry_s = authority_expiry(setup->authority, setup->days);
    setup->config = json_tokener_parse(MODEL);
    add_text(json_object_object_get(setup->config, "cluster"), "name", cluster_name);
    draw_secret(&setup->password);
    draw_secret(&setup->secret);
    return authority_export(setup->authority, &setup->authorities, &setup->ca_key, err);
}

/* ---- A folder that exists ---- */

static bool read_file(const char *path, struct mailraft_buffer *bytes, struct mailraft_error *err)
{
    struct disk_file *file = disk_open(path, DISK_READ, err);
    uint8_t part[DISK_PAGE];
    size_t got = sizeof part;
    bool good = file != NULL;
    while (good && got == sizeof part && (good = disk_read(file, bytes->size, part, sizeof part, &got, err)))
        mailraft_buffer_put(bytes, part, got);
    disk_close(file);
    if (!good)
        err->class = &CONFIG_ERROR;
    return good;
}

/* Adds a node to the layout, which stays sorted by id. */
static bool read_node(struct setup *setup, raft_id id, struct config *config, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct layout *layout = &setup->layout;
    if (layout->count == MEMBERS_MAX)
        return error_raise(err, &CONFIG_ERROR, "%s has more than %d nodes", setup->folder, MEMBERS_MAX);
    if (!config_read(path_in_node(path, setup->folder, id, SETUP_CONFIG), id, config, err))
        return false;
    const struct members *members = &config->node.members;
    int position = layout->count++;
    for (; position > 0 && layout->sites[position - 1].member.id > id; position--)
        layout->sites[position] = layout->sites[position - 1];
    layout->sites[position] =
        (struct site){members->list[members_find(members, id)], config->service.clients.listen_operator};
    layout->has_sentinels |= layout->sites[position].member.sentinel.port != 0;
    if (setup->last_id < members->list[members->count - 1].id)
        setup->last_id = members->list[members->count - 1].id;
    return true;
}

/* Returns the id of the node that a subfolder is named after, or 0. */
static raft_id id_of(const char *name)
{
    char expected[NAME_BYTES];
    long id = strtol(name + strcspn(name, "0123456789"), NULL, 10);
    return id <= INT32_MAX && strcmp(name, subfolder_of((raft_id)id, expected)) == 0 ? (raft_id)id : 0;
}

static bool read_nodes(struct setup *setup, struct mailraft_error *err)
{
    struct disk_names names;
    if (!disk_list(setup->folder, &names, err))
        return false;
    struct config *config = memory_new(sizeof *config);
    bool good = true;
    for (size_t i = 0; good && i < names.count; i++)
        good = id_of(names.names[i]) == 0 || read_node(setup, id_of(names.names[i]), config, err);
    memory_free(config);
    disk_names_free(&names);
    setup->layout.first_new = setup->layout.count;
    return good && (setup->layout.count > 0 ||
                    error_raise(err, &CONFIG_ERROR, "%s contains no node directory, such as node1", setup->folder));
}

/* The cluster would take a new node with an old id for a member that has lost its data, and not count its vote. */
static bool read_used_ids(struct setup *setup, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct disk_names names;
    if (!disk_list(path_join(path, setup->folder, USED_IDS), &names, err))
        return err->os_errno == ENOENT;
    for (size_t i = 0; i < names.count; i++) {
        long id = strtol(names.names[i], NULL, 10);
        if (id > setup->last_id && id <= INT32_MAX)
            setup->last_id = (raft_id)id;
    }
    disk_names_free(&names);
    return true;
}

bool setup_read(struct setup *setup, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX], key[DISK_PATH_MAX];
    const char *folder = setup->folder;
    setup->authority =
        authority_read(path_join(path, folder, SETUP_AUTHORITIES), path_join(key, folder, SETUP_CA_KEY), err);
    if (setup->authority == NULL || !read_file(path, &setup->authorities, err) || !read_nodes(setup, err) ||
        !read_used_ids(setup, err))
        return false;
    setup->expiry_s = authority_expiry(setup->authority, setup->days);
    return true;
}

static bool read_values(const struct setup *setup, raft_id id, const char *name, struct secret_file *values,
                        struct mailraft_error *err)
{
    struct config_secret setting = {.text = ""};
    path_in_node(setting.file, setup->folder, id, name);
    return secret_file_read(name, &setting, 1, values, err);
}

/* Refuses a file whose values differ between the nodes, because nobody can tell which of them the cluster uses now.
 * A directory without the file is skipped. */
static bool check_agreement(const struct setup *setup, raft_id model_id, const char *name, struct mailraft_error *err)
{
    struct secret_file model, other;
    char differing[MEMBERS_MAX * NAME_BYTES] = "", subfolder[NAME_BYTES];
    if (!read_values(setup, model_id, name, &model, err))
        return false;
    for (const struct site *site = setup->layout.sites; site < setup->layout.sites + setup->layout.count; site++) {
        bool is_read = read_values(setup, site->member.id, name, &other, err);
        if (!is_read && err->os_errno != ENOENT)
            return false;
        if (is_read && memcmp(model.values, other.values, sizeof model.values) != 0)
            snprintf(differing + strlen(differing), sizeof differing - strlen(differing), "%s%s",
                     differing[0] != '\0' ? ", " : "", subfolder_of(site->member.id, subfolder));
    }
    return differing[0] == '\0' ||
           error_raise(err, &CONFIG_ERROR,
                       "the node directories in %s disagree, probably after an unfinished rotation: %s/%s differs "
                       "from the one in %s. Copy the password and secret files that the cluster uses now into every "
                       "node directory, and try again",
                       setup->folder, subfolder_of(model_id, subfolder), name, differing);
}

bool setup_read_model(struct setup *setup, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    const char *folder = setup->folder;
    raft_id id = setup->layout.sites[setup->layout.count - 1].member.id;
    setup->config = config_keys_parse_file(path_in_node(path, folder, id, SETUP_CONFIG), err);
    return setup->config != NULL && read_file(path_in_node(path, folder, id, SETUP_PASSWORD), &setup->password, err) &&
           read_file(path_in_node(path, folder, id, SECRET), &setup->secret, err) &&
           check_agreement(setup, id, SETUP_PASSWORD, err) && check_agreement(setup, id, SECRET, err);
}

/* ---- Writing ---- */

/* The loopback addresses let programs on the node's own machine call it with their defaults. */
static bool put_certificate(const struct setup *setup, struct staging *staging, const struct member *member,
                            const char *former_file, struct mailraft_error *err)
{
    const char *hosts[SETUP_ALIASES_MAX + 6] = {member->peer.host, "localhost", "127.0.0.1", "::1",
                                                member->client.port != 0 ? member->client.host : member->peer.host};
    memcpy(hosts + 5, setup->aliases, sizeof setup->aliases);
    const struct certificate_order order = {member->id, hosts, former_file, setup->expiry_s};
    struct mailraft_buffer pem = {0};
    char subfolder[NAME_BYTES];
    bool good = authority_issue(setup->authority, &order, &pem, err) &&
                staging_put(staging, subfolder_of(member->id, subfolder), SETUP_CERTIFICATE, &pem, PRIVATE, err);
    buffer_fini(&pem);
    return good;
}

/* Raises a config's max_memory_bytes until its caches fit. A lone node may have brought large ones. */
static void fit_caches(struct json_object *config)
{
    uint64_t budgets[DATABASE_COUNT];
    const char *limit = json_object_get_string(field_at(config, "max_memory_bytes"));
    if (limit != NULL && budgets_read(text_from(text_at(config, "cache_databases")), budgets) == NULL &&
        budgets_sum(budgets) > budgets_sum_max((uint64_t)config_size_of(limit, strlen(limit))))
        add_number(config, "max_memory_bytes", (budgets_sum(budgets) / 3 + 1) * 4);
}

static void print_config(struct setup *setup, int position, struct mailraft_buffer *text)
{
    struct json_object *config = NULL;
    json_object_deep_copy(setup->config, &config, NULL);
    if (position == 0 && setup->first_config != NULL)
        for (struct lh_entry *each = lh_table_head(json_object_get_object(setup->first_config)); each != NULL;
             each = lh_entry_next(each))
            json_object_object_add(config, lh_entry_k(each), json_object_get(lh_entry_v(each)));
    setup->is_unknown[position] = !layout_configure(&setup->layout, position, config);
    const char *first_limit =
        json_object_get_string(field_at(setup->first_config, "max_memory_bytes")); /* a smaller voter could not join */
    if (layout_shares_machine(&setup->layout, position) && json_object_object_get(config, "max_memory_bytes") == NULL)
        add_text(config, "max_memory_bytes", first_limit != NULL ? first_limit : SETUP_SHARED_MEMORY);
    fit_caches(config);
    const char *json = json_object_to_json_string_ext(config, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_SPACED |
                                                                  JSON_C_TO_STRING_NOSLASHESCAPE);
    mailraft_buffer_put(text, json, strlen(json));
    buffer_print(text, "\n");
    json_object_put(config);
}

/* Reads the config as a node would. Its errors leave out the path, which is a temporary one. */
static bool check_node(const struct staging *staging, raft_id id, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct config *config = memory_new(sizeof *config);
    bool good = config_read(path_in_node(path, staging->path, id, SETUP_CONFIG), 0, config, err);
    memory_free(config);
    if (good || strncmp(err->message, path, strlen(path)) != 0)
        return good;
    struct mailraft_error cause = *err;
    return error_raise(err, cause.class, "the config of node %d would be invalid%s", id, cause.message + strlen(path));
}

static bool put_node(struct setup *setup, struct staging *staging, int position, struct mailraft_error *err)
{
    const struct member *member = &setup->layout.sites[position].member;
    struct mailraft_buffer config = {0};
    char subfolder[NAME_BYTES];
    subfolder_of(member->id, subfolder);
    print_config(setup, position, &config);
    bool good = staging_put(staging, subfolder, SETUP_CONFIG, &config, PRIVATE, err) &&
                check_node(staging, member->id, err) && put_certificate(setup, staging, member, NULL, err) &&
                staging_put(staging, subfolder, SETUP_AUTHORITIES, &setup->authorities, PUBLIC, err) &&
                staging_put(staging, subfolder, SETUP_PASSWORD, &setup->password, PRIVATE, err) &&
                staging_put(staging, subfolder, SECRET, &setup->secret, PRIVATE, err);
    buffer_fini(&config);
    return good;
}

static bool put_authority(const struct setup *setup, struct staging *staging, struct mailraft_error *err)
{
    return staging_put(staging, ".", SETUP_CA_KEY, &setup->ca_key, PRIVATE, err) &&
           staging_put(staging, ".", SETUP_AUTHORITIES, &setup->authorities, PUBLIC, err) &&
           staging_put(staging, SETUP_CLIENT, SETUP_AUTHORITIES, &setup->authorities, PUBLIC, err) &&
           staging_put(staging, SETUP_CLIENT, SETUP_PASSWORD, &setup->password, PRIVATE, err);
}

/* The first nodes need no note, because each of their configs lists all of them. */
static bool put_used_id(const struct setup *setup, struct staging *staging, int position, struct mailraft_error *err)
{
    char name[NAME_BYTES];
    snprintf(name, sizeof name, "%d", setup->layout.sites[position].member.id);
    return setup->layout.first_new == 0 ||
           staging_put(staging, USED_IDS, name, &(struct mailraft_buffer){0}, PRIVATE, err);
}

bool setup_write(struct setup *setup, struct mailraft_error *err)
{
    struct staging staging;
    if (!staging_open(&staging, setup->folder, err))
        return false;
    bool good = setup->ca_key.size == 0 || put_authority(setup, &staging, err);
    for (int i = setup->layout.first_new; good && i < setup->layout.count; i++)
        good = put_node(setup, &staging, i, err) && put_used_id(setup, &staging, i, err);
    good = good && staging_publish(&staging, false, err);
    staging_close(&staging);
    return good;
}

bool setup_renew(struct setup *setup, struct mailraft_error *err)
{
    struct staging staging;
    if (!staging_open(&staging, setup->folder, err))
        return false;
    bool good = true;
    for (int i = 0; good && i < setup->layout.count; i++) {
        const struct member *member = &setup->layout.sites[i].member;
        char former[DISK_PATH_MAX];
        bool exists;
        good = disk_exists(path_in_node(former, setup->folder, member->id, SETUP_CERTIFICATE), &exists, err) &&
               put_certificate(setup, &staging, member, exists ? former : NULL, err);
    }
    good = good && staging_publish(&staging, true, err);
    staging_close(&staging);
    return good;
}

void setup_fini(struct setup *setup)
{
    json_object_put(setup->config);
    json_object_put(setup->first_config);
    authority_free(setup->authority);
    buffer_fini(&setup->authorities);
    buffer_fini(&setup->ca_key);
    buffer_fini(&setup->password);
    buffer_fini(&setup->secret);
}
