#include "mailraftd/describe.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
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

/* Adds the settings that are stored with the data. A config that omits one conflicts with no other config. */
static void add_saved_settings(struct json_object *object, const struct first_settings *first)
{
    char budgets[BUDGETS_TEXT_MAX];
    struct news news = {.out = NULL};
    channels_spell_out(text_from(first->events), &news);
    if (first->has_policy)
        add_text(object, "max_memory_policy", POLICY_NAMES[first->policy]);
    if (first->has_budgets)
        add_text(object, "cache_databases", budgets_text(first->budgets, budgets));
    if (first->has_events)
        add_text(object, "keyspace_events", news.events);
    if (first->has_patterns)
        add_text(object, "redeliver_pops", first->patterns);
}

/* With a difference in one of these, the cluster's behaviour depends on who leads, or on which node a client asks. */
static void write_settings(const struct config *config, bool is_large, char *text, size_t size)
{
    const struct node_settings *node = &config->node;
    const struct sessions_settings *sessions = &config->service.sessions;
    struct json_object *object = json_object_new_object();
    add_number(object, "election_timeout_ms.min", (uint64_t)node->election_timeout_min_us / 1000);
    add_number(object, "election_timeout_ms.max", (uint64_t)node->election_timeout_max_us / 1000);
    add_number(object, "heartbeat_ms", (uint64_t)node->heartbeat_us / 1000);
    add_flag(object, "fast_failover", node->fast_failover);
    add_flag(object, "count_downtime", node->counts_downtime);
    add_text(object, "reads", config->reads_by_lease ? "lease" : "index");
    if (config->reads_by_lease)
        add_number(object, "lease_ms", node->lease_us / 1000);
    add_number(object, "max_entry_bytes", MAX(node->entry_bytes_max, is_large ? LARGE_ENTRY_BYTES : 0));
    add_number(object, "max_request_bytes",
               is_large && sessions->takes_large_requests ? LARGE_REQUEST_BYTES : sessions->request_bytes_max);
    if (sessions->script_timeouts.total_us != sessions->script_timeouts.idle_us)
        add_text(object, "script_timeout_ms", "default");
    else
        add_number(object, "script_timeout_ms", (uint64_t)sessions->script_timeouts.total_us / 1000);
    add_number(object, "lua_time_limit_ms", (uint64_t)sessions->lua_limit_ms);
    add_text(object, "present_as", CONFIG_PRESENTATIONS[sessions->present_as]);
    add_flag(object, "refuse_without_leader", sessions->refuse_without_leader);
    add_flag(object, "disconnect_without_leader", sessions->disconnect_without_leader);
    add_flag(object, "tls.client_certificates", config->service.clients.port.checks_others);
    add_disabled_commands(object, config->disabled_commands);
    add_saved_settings(object, &sessions->first);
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
    };
    if (config->service.sessions.dump != NULL)
        setup.dump_has_failed = &config->service.sessions.dump->has_failed;
    for (int is_large = 0; is_large < 2; is_large++)
        write_settings(config, is_large, setup.settings[is_large], sizeof *setup.settings);
    return setup;
}
