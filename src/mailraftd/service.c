/* service.c - the key-value store and its clients. The log drives the store (store.h). Sessions turn what clients ask
 * into proposals (sessions.h). clients.h has the sockets. A node without an address for clients serves nobody. It
 * still runs the clients' thread, because it may lead, and then it must end the leases of others
 * (redis/waiting/sweeper.h). */
#include "mailraftd/service.h"

#include <sys/resource.h>

#include "base/memory.h"
#include "mail/arrivals.h"
#include "redis/operating/info_sections.h"
#include "redis/commands/acl_check.h"
#include "redis/commands/commands.h"
#include "store/store.h"
#include "store/users/known_users.h"

#define LAST_WORDS_US 200000 /* how long the last replies may take, unless clients are still reading */

/* File descriptors that clients may not use. The node needs some for its files, and some for each member. */
#define NODE_FILES    32
#define MEMBER_FILES  10
#define OWN_FILES_MAX (NODE_FILES + MEMBER_FILES * MEMBERS_MAX + ARRIVALS_STRANGERS_MAX)

struct service {
    struct service_settings settings;
    struct store *store;
    struct mailraft_machine machine;
    struct node *node;
    char bound[CLIENTS_BOUND_MAX]; /* where clients_open() listens */
    struct pile *pile;             /* of the clients' thread */
    struct sessions *sessions;
    struct clients *clients;
};

/* Returns how many of the files that the process may open are not for clients. The members of the config always get
 * theirs. Up to half of all files are kept, so that there are also some for members that are added later, and for
 * strangers who connect to the port for peers. */
static size_t reserved_files(const struct service *service, size_t limit)
{
    size_t least = NODE_FILES + MEMBER_FILES * (size_t)service->settings.sessions.members.count;
    return limit / 2 < least ? least : limit / 2 > OWN_FILES_MAX ? OWN_FILES_MAX : limit / 2;
}

size_t service_files_max(const struct service_settings *settings)
{
    return settings->clients.connections_max + OWN_FILES_MAX;
}

/* Lowers max_clients if this process may not open enough files. */
static void limit_clients(struct service *service)
{
    struct sessions_settings *sessions = &service->settings.sessions;
    size_t *max = &service->settings.clients.connections_max;
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
        return;
    size_t reserved = reserved_files(service, limit.rlim_cur) + service->settings.admin_files;
    size_t room = limit.rlim_cur > reserved ? limit.rlim_cur - reserved : 1;
    if (*max <= room)
        return;
    sessions->connections_wanted = *max;
    sessions->files_max = limit.rlim_cur;
    *max = room;
    sessions->connections_max = room;
}

struct service *service_new(const struct service_settings *settings)
{
    struct service *service = memory_new(sizeof *service);
    service->settings = *settings;
    limit_clients(service);
    service->settings.clients.bound = service->bound;
    service->settings.sessions.bound = service->bound;
    service->store = store_new(settings->sessions.memory_bytes_max, settings->feature_highest);
    store_publish_to(service->store, settings->sessions.stats);
    store_heed(service->store, settings->sessions.headroom);
    service->machine = store_machine(service->store);
    service->settings.sessions.store = service->store;
    if (settings->sessions.dump != NULL)
        settings->sessions.dump->store = service->store;
    service->settings.sessions.is_portless = !clients_can_connect(&settings->clients);
    service->settings.sessions.client_stall_us = settings->clients.client_stall_us;
    service->settings.sessions.unix_path = service->settings.clients.listen_unix;
    service->settings.sessions.unix_mode = settings->clients.unix_mode;
    service->settings.sessions.refuse_without_leader &= settings->clients.listen.port != 0;
    service->pile = pile_new();
    return service;
}

struct pile *service_pile(const struct service *service)
{
    return service->pile;
}

size_t service_clients_max(const struct service *service)
{
    return clients_can_connect(&service->settings.clients) ? service->settings.clients.connections_max : 0;
}

struct machine_pins *service_pins(const struct service *service)
{
    return store_flushes(service->store);
}

const _Atomic uint64_t *service_steps(const struct service *service)
{
    return store_steps(service->store);
}

const struct mailraft_machine *service_machine(const struct service *service)
{
    return &service->machine;
}

static void ask(void *context, struct letter_list *letters)
{
    const struct service *service = context;
    node_ask(service->node, letters);
}

static bool start_clients(struct service *service, struct log *log, struct mailraft_error *err)
{
    const struct connection_calls connection = {
        connection_send,  connection_admit,        connection_push,  connection_load,       connection_pause,
        connection_close, connection_acknowledged, connection_reset, connection_note_write, connection_has_hung_up};
    service->settings.sessions.shortcut = node_shortcut(service->node);
    service->sessions = sessions_new(&service->settings.sessions, &connection, service->pile, ask, service, log);
    const struct clients_calls calls = sessions_calls(service->sessions);
    service->clients = clients_open(&service->settings.clients, &calls, service->pile, log, err);
    return service->clients != NULL && clients_start(service->clients, err);
}

static void put_info(void *context, const char *title, struct mailraft_buffer *text)
{
    const struct service *service = context;
    info_put_for_script(service->sessions, title, text);
}

bool service_start(struct service *service, struct node *node, struct log *log, struct mailraft_error *err)
{
    const struct script_settings scripts = {service->settings.sessions.script_timeouts,
                                            log,
                                            command_for_script,
                                            &ACL_SCRIPT_RIGHTS,
                                            command_name_for_script,
                                            put_info,
                                            service};
    store_enable_scripts(service->store, &scripts);
    if (service->settings.data_dir != NULL)
        known_users_open_file(store_users(service->store), service->settings.data_dir, log);
    service->node = node;
    return start_clients(service, log, err);
}

void service_stop(struct service *service)
{
    if (service->clients != NULL)
        clients_stop(service->clients, LAST_WORDS_US);
}

/* Frees all but the store, which it returns. */
static struct store *take_apart(struct service *service)
{
    clients_free(service->clients);
    sessions_free(service->sessions);
    pile_free(service->pile);
    struct store *store = service->store;
    memory_free(service);
    return store;
}

void service_free(struct service *service)
{
    store_free(take_apart(service));
}

void service_abandon(struct service *service)
{
    store_abandon(take_apart(service));
}
