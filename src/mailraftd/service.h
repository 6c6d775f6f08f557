/* service.h - the service that a node offers: the state machine that the log drives, and the threads that bring
 * proposals to the node.
 *
 * main.c knows the service only by these functions.
 * Threads:   the main thread makes these calls. mailraft/machine.h says which threads call the machine.
 * Order:     service_new(), service_start(), node_run(), service_stop(), node_free(), and service_free() or
 *            service_abandon(). The service ends after the node, because the node's letters refer to its piles and
 *            credits.
 * Ownership: the machine belongs to the service. It borrows the node and the log from start to stop. */
#ifndef MAILRAFTD_SERVICE_H
#define MAILRAFTD_SERVICE_H

#include "mailraft/machine.h"
#include "raft/node.h"
#include "redis/sessions.h"

struct service_settings {
    struct sessions_settings sessions;
    struct clients_settings clients; /* without an address, it serves no clients */
    const char *data_dir;     /* borrowed; the users are kept there (store/users/known_users.h); NULL: they are not */
    size_t admin_files;       /* descriptors that clients must leave to the admin port, and to operators */
    uint32_t feature_highest; /* the highest feature level that this program knows (store/feature.h) */
};

struct service;

/* Returns how many files the node and its clients may have open together. */
size_t service_files_max(const struct service_settings *settings);

struct service *service_new(const struct service_settings *settings); /* settings: copied */
struct pile *service_pile(const struct service *service);             /* for node_settings.watcher */
size_t service_clients_max(const struct service *service);            /* that the config and ulimit allow; 0: no port */
const struct mailraft_machine *service_machine(const struct service *service);
const _Atomic uint64_t *service_steps(const struct service *service); /* for node_settings.machine_steps */
struct machine_pins *service_pins(const struct service *service);     /* for node_settings.machine_pins */

/* Starts to serve. Proposals may reach the node from here on, even before it runs. Raises BIND_ERROR or CONNECT_ERROR
 * if the clients' address cannot be used, and SERVER_ERROR if no thread can be started. */
bool service_start(struct service *service, struct node *node, struct log *log, struct mailraft_error *err);

void service_stop(struct service *service); /* does nothing if the service was not started */
void service_free(struct service *service);
void service_abandon(struct service *service); /* replaces service_free() if the process ends: see store_abandon() */

#endif
