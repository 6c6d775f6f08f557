#include "mailraftd/describe.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "admin/json_fields.h"
#include "config/address.h"
#include "store/eviction/budgets.h"
#include "store/waiting/channels.h"

/* The kernel draws this id at each boot. Unlike /etc/machine-id, it is not copied with an image. */
static uint64_t machine_of_process(void)
{
    char id[64];
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    if (file == NULL)
        return 0;
    bool is_known = fgets(id, sizeof id, file) != NULL;
    fclose(file);
    return is_known ? XXH3_64bits(id, strlen(id)) : 0;
}

static bool is_reachable(const struct address *listen)
{
    return listen->port != 0 && !address_is_loopback(listen);
}

/* Describes the weakest of the addresses for clients that other machines can reach. */
static struct guard guard_of_clients(const struct clients_settings *clients)
{
    struct guard guard = {.is_reachable = is_reachable(&clients->listen) || is_reachable(&clients->listen_operator) ||
                                          is_reachable(&clients->listen_sentinel),
                          .requires_tls = clients->port.required};
    for (int i = 0; i < clients->listen_also.count; i++) {
        const struct address *address = &clients->listen_also.list[i];
        guard.is_reachable |= is_reachable(address);
        guard.requires_tls &= !is_reachable(address) || address->port != clients->plain_port;
    }
    guard.requires_tls &= !is_reachable(&clients->listen) || clients->listen.port != clients->plain_port;
    guard.requires_tls &=
        !is_reachable(&clients->listen_sentinel) || clients->listen_sentinel.port != clients->plain_port;
    guard.requires_certificate = guard.requires_tls && clients->port.checks_others;
    return guard;
}

/* ---- Settings that must be the same on all members ---- */

static int compare_texts(const void *one, const void *other)
{
    return strcmp(*(char *const *)one, *(char *const *)other);
}

/* Adds the commands sorted and in upper case, so that two ways of writing them are equal. */
static void add_disabled_commands(struct json_object *object, const char *written)
{
    char upper[CONFIG_COMMANDS_MAX + 1] = "", sorted[CONFIG_COMMANDS_MAX + 2] = "";
    char *names[CONFIG_COMMANDS_MAX / 2] = {NULL}, *rest;
    size_t count = 0, used = 0;
    for (size_t i = 0; written[i] != '\0'; i++)
        upper[i] = (char)toupper((unsigned char)written[i]);
    for (char *name = strtok_r(upper, " ", &rest); name != NULL; name = strtok_r(NULL, " ", &rest))
        names[count++] = name;
    qsort(names, count, sizeof *names, compare_texts);
    for (size_t i = 0; i < count; i++)
        if (i == 0 || strcmp(names[i], names[i - 1]) != 0)
            used += (size_t)snprintf(sorted + used, sizeof sorted - used, " %s", names[i]);
    add_text(object, "disabled_commands", sorted + 1);
}

/* Adds the settings of SCOPE_EQUAL. Leaves out a saved setting that the config omits, because the node then accepts any
 * value. */
static void add_rows(struct json_object *object, const struct config *config)
{
    CONFIG_FOR_EACH (row, CONFIG_KEYS) {
        const struct config_key *key = row->key;
        if (row->scope != SCOPE_EQUAL || !config_key_is_given(key, config))
            continue;
        if (key->kind == KEY_TEXT)
            add_text(object, row->path, (const char *)config + key->offset);
        else if (key->kind == KEY_CHOICE)
            add_text(object, row->path, key->choices[config_key_get(key, config)]);
        else if (key->kind == KEY_FLAG)
            add_flag(object, row->path, config_key_get(key, config));
        else
            add_number(object, row->path, (uint64_t)config_key_get(key, config));
    }
}

/* Writes the settings that must be the same on all members, in a form that lets equal meanings compare equal. */
static void write_settings(const struct config *config, bool is_large, char *text, size_t size)
{
    const struct sessions_settings *sessions = &config->service.sessions;
    struct json_object *object = json_object_new_object();
    struct news news = {.out = NULL};
    add_rows(object, config);
    if (!config->reads_by_lease)
        json_object_object_del(object, "lease_ms");
    if (is_large && config->node.entry_bytes_max < LARGE_ENTRY_BYTES)
        add_number(object, "max_entry_bytes", LARGE_ENTRY_BYTES);
    if (is_large && sessions->takes_large_requests)
        add_number(object, "max_request_bytes", LARGE_REQUEST_BYTES);
    if (sessions->script_timeouts.total_us != sessions->script_timeouts.idle_us)
        add_text(object, "script_timeout_ms", "default");
    add_disabled_commands(object, config->disabled_commands);
    if (sessions->first.has_budgets)
        add_text(object, "cache_databases", budgets_text(sessions->first.budgets, (char[BUDGETS_TEXT_MAX]){0}));
    channels_spell_out(text_from(sessions->first.events), &news);
    if (sessions->first.has_events)
        add_text(object, "keyspace_events", news.events);
    snprintf(text, size, "%s", json_object_to_json_string_ext(object, JSON_C_TO_STRING_PLAIN));
    json_object_put(object);
}

/* ---- The whole ---- */

struct setup describe_setup(const struct config *config)
{
    const struct node_settings *node = &config->node;
    struct setup setup = {
        .machine = machine_of_process(),
        .election_min_us = node->election_timeout_min_us,
        .election_max_us = node->election_timeout_max_us,
        .heartbeat_us = node->heartbeat_us,
        .least_segment_bytes = config_least_segment_bytes(config),
        .history_us = node->history_us,
        .history_bytes_max = node->is_history_soft ? UINT64_MAX : node->history_bytes,
        .memory_bytes_max = node->memory_bytes_max,
        .available_bytes = config->memory.bytes,
        .memory_fits = config->memory_fits,
        .feature_allowed = node->feature_allowed,
        .feature_highest = node->feature_highest,
        .peers = {.is_reachable = is_reachable(&node->listen),
                  .requires_tls = node->port.required,
                  .requires_certificate = node->port.required},
        .clients = guard_of_clients(&config->service.clients),
        .unlocks_default_user = config->service.sessions.unlocks_default_user,
        .written = node->members.count == 1 ? config->written : NULL,
        .lone_names = config->lone_names,
    };
    if (config->service.sessions.dump != NULL)
        setup.dump_has_failed = &config->service.sessions.dump->has_failed;
    for (int is_large = 0; is_large < 2; is_large++)
        write_settings(config, is_large, setup.settings[is_large], sizeof *setup.settings);
    return setup;
}
