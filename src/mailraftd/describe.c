#include "mailraftd/describe.h"

#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "config/address.h"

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

struct setup describe_setup(const struct config *config)
{
    const struct node_settings *node = &config->node;
    return (struct setup){
        .machine = machine_of_process(),
        .election_min_us = node->election_timeout_min_us,
        .election_max_us = node->election_timeout_max_us,
        .heartbeat_us = node->heartbeat_us,
        .history_us = node->history_us,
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
}
