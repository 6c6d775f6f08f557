#include "mailraftd/sizing.h"

#include <libgen.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cargo/entry.h"
#include "data/keyspace.h"

#define MIB ((uint64_t)1024 * 1024)

/* The manual's rule: a node needs 1.8 times its data, plus FIXED_BYTES. */
#define FIXED_BYTES (128 * MIB)
#define DATA_TENTHS 18

/* While a value is copied or sent to a client, up to three more copies of it are in memory. */
#define LARGE_VALUES_BYTES (3 * (uint64_t)KEYSPACE_VALUE_MAX)

/* A node needs this much for entries of LARGE_ENTRY_BYTES. A machine that is sold with 2 GiB reports less. */
#define LARGE_ENTRIES_MEMORY (1792 * MIB)
#define LARGE_ENTRIES_DISK   (512 * MIB)

/* ---- Buffers ---- */

#define AT(field) offsetof(struct config, field)

/* Each budget is lowered to its share of the memory, unless the config names its setting. */
static const struct budget {
    size_t offset;         /* of a size_t in struct config. It has the usual size, or 0 if only the share counts */
    unsigned divisor;      /* of the memory */
    enum named_size named; /* 0: the budget has no setting */
} BUDGETS[] = {
    {AT(service.clients.output_total_max), 4, NAMED_OUTPUT},
    {AT(service.clients.output_bytes_max), 4, NAMED_OUTPUT},
    {AT(service.clients.input_bytes_max), 32, 0},
    {AT(service.clients.socket_bytes), 64, 0},
    {AT(service.sessions.flight_bytes_max), 32, 0},
    {AT(service.sessions.subscription_bytes_max), 8, 0},
    {AT(service.sessions.monitor_bytes_max), 32, 0},
    {AT(service.sessions.tracking_bytes_max), 32, NAMED_TRACKING},
    {AT(node.log_cache_bytes), 64, NAMED_LOG_CACHE},
    {AT(node.queue_bytes_max), 64, 0},
};

static void fit_budgets(struct config *config, uint64_t available)
{
    for (size_t i = 0; i < sizeof BUDGETS / sizeof *BUDGETS; i++) {
        size_t *bytes = (void *)((char *)config + BUDGETS[i].offset), share = available / BUDGETS[i].divisor;
        if ((config->named_sizes & BUDGETS[i].named) == 0 && (*bytes == 0 || *bytes > share))
            *bytes = share;
    }
    /* A single request must not fill the room for input, because all others would then wait for the slowest sender. */
    size_t *input = &config->service.clients.input_bytes_max, request = config->service.sessions.request_bytes_max;
    *input = MAX(*input, request + request / 2);
}

/* ---- Data: these functions need the budgets as they are before fit_budgets() ---- */

/* Returns the memory that is left if all requests and answers take their usual budgets. */
static uint64_t beside_buffers(const struct config *config, uint64_t available)
{
    const struct clients_settings *clients = &config->service.clients;
    uint64_t buffers = clients->input_bytes_max + clients->output_total_max + config->node.log_cache_bytes +
                       (uint64_t)config->node.members.count * config->service.sessions.flight_bytes_max;
    return available - MIN(available, buffers);
}

/* Returns the default limit while nothing watches the real memory. The data get two fifths of what the buffers leave.
 * The gaps between values may take as much again, and the last fifth is for large answers. */
static uint64_t unguarded_limit(const struct config *config, uint64_t available)
{
    return MAX(MAX(MIB, available / 8), beside_buffers(config, available) / 5 * 2);
}

/* The guard measures resident memory, so it cannot protect a limit of addresses. */
static uint64_t default_limit(const struct config *config, const struct memory_limit *memory)
{
    uint64_t fixed = FIXED_BYTES + ((config->named_sizes & NAMED_LOG_CACHE) != 0 ? config->node.log_cache_bytes : 0);
    uint64_t guarded = memory->counts_addresses ? 0 : (memory->bytes - MIN(memory->bytes, fixed)) * 10 / DATA_TENTHS;
    return MAX(guarded, unguarded_limit(config, memory->bytes));
}

static void fit_data(struct config *config, const struct memory_limit *memory)
{
    struct node_settings *node = &config->node;
    uint64_t rest = beside_buffers(config, memory->bytes), usual = default_limit(config, memory);
    if (node->memory_bytes_max == 0) {
        node->memory_bytes_max = usual;
        node->unguarded_bytes_max = unguarded_limit(config, memory->bytes);
    }
    size_t limit = node->memory_bytes_max;
    config->service.sessions.memory_bytes_max = config->service.clients.output_excess_max = limit;
    uint64_t fitting = MAX(usual, rest - MIN(rest - rest / 2, LARGE_VALUES_BYTES));
    config->memory_fits = limit <= fitting;
    config->service.sessions.capacity_max = MAX(fitting, memory->counts_addresses ? 0 : memory->bytes / 2);
}

bool sizing_check_caches(const struct config *config, const struct memory_limit *memory, struct mailraft_error *err)
{
    size_t limit = config->node.memory_bytes_max;
    return config_check_budgets(config, limit != 0 ? limit : default_limit(config, memory), err);
}

/* ---- Requests ---- */

/* Returns the free space for a folder that may not exist yet. */
static uint64_t space_for(const char *folder)
{
    char copy[DISK_PATH_MAX], *path = strcpy(copy, folder);
    while (access(path, F_OK) != 0 && strlen(path) > 1)
        path = dirname(path);
    return disk_space(path);
}

static bool takes_large_entries(const struct config *config, uint64_t available)
{
    const struct node_settings *node = &config->node;
    if ((config->named_sizes & NAMED_ENTRY) != 0)
        return node->entry_bytes_max >= LARGE_ENTRY_BYTES;
    return available >= LARGE_ENTRIES_MEMORY && node->segment_bytes > LARGE_ENTRY_BYTES &&
           space_for(node->data_dir) >= LARGE_ENTRIES_DISK;
}

void sizing_fit(struct config *config, const struct memory_limit *memory)
{
    config->memory = *memory;
    fit_data(config, memory);
    fit_budgets(config, memory->bytes);
    config->node.takes_large_entries = takes_large_entries(config, memory->bytes);
    config->service.sessions.takes_large_requests =
        config->node.takes_large_entries && (config->named_sizes & (NAMED_ENTRY | NAMED_REQUEST)) == 0;
}
