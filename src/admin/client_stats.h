/* client_stats.h - the figures about clients and their commands that a service publishes for operators. The figures of
 * the node itself are on its board (base/board.h).
 *
 * Threads:   the clients' thread writes, and the store's for the data. Any thread may read. Nobody ever waits. */
#ifndef ADMIN_CLIENT_STATS_H
#define ADMIN_CLIENT_STATS_H

#include <string.h>

#include "base/board.h"

#define STATS_COMMANDS_MAX 512

#define STATS_DATABASES 16

/* The codes of errors that are counted apart. Scripts can invent codes, so the list is fixed. */
static const char *const STATS_CODES[] = {"BUSYGROUP", "BUSYKEY",    "CLUSTERDOWN", "ERR",      "EXECABORT",
                                          "LOADING",   "MASTERDOWN", "MISCONF",     "NOAUTH",   "NOGROUP",
                                          "NOPERM",    "NOSCRIPT",   "OOM",         "READONLY", "UNBLOCKED",
                                          "UNCERTAIN", "WRONGPASS",  "WRONGTYPE",   "other"};
enum { STATS_CODE_COUNT = sizeof STATS_CODES / sizeof *STATS_CODES };

/* A database, as a cache (store/eviction/pools.h). Hits and misses are counted only while this node leads. */
struct cache_stats {
    _Atomic uint64_t budget_bytes; /* 0: the database is no cache, and the other figures mean nothing */
    _Atomic uint64_t bytes, keys;
    _Atomic uint64_t hits, misses;
    _Atomic uint64_t evicted_keys;    /* by the whole cluster */
    _Atomic uint64_t rejected_writes; /* of this node's clients */
    _Atomic bool is_full;             /* see pool_is_full() */
};

struct client_stats {                /* all zeros at first */
    _Atomic bool is_loading;         /* a lone node does not serve yet (redis/finding/startup.h) */
    _Atomic bool has_acl_password;   /* the default user is on, and ACL has given it a password */
    _Atomic bool acl_guards_default; /* ACL has switched the default user off, or has taken its nopass away */
    _Atomic uint64_t clients, connections, failed_logins;
    _Atomic uint64_t refused_clients;  /* because of max_clients */
    _Atomic uint64_t script_rollbacks; /* requests of this node's clients; see RECORD_ROLLBACK */
    _Atomic uint64_t maxmemory;        /* 0: not set */
    _Atomic uint64_t capacity_max;     /* up to which maxmemory raises the capacity of a lone node */
    _Atomic uint64_t keys, evictable_bytes, evicted_keys, returned_elements;
    _Atomic uint64_t rejected_writes;          /* of this node's clients, at the memory limit */
    _Atomic uint64_t errors[STATS_CODE_COUNT]; /* replies to them */
    struct cache_stats caches[STATS_DATABASES];
    const char *_Atomic log_level; /* a constant */
    struct own_setting {           /* the other settings that CONFIG SET changes on one node only */
        const char *_Atomic name;  /* a constant; NULL: the end of the list */
        _Atomic int64_t value;
    } own_settings[16];
    struct command_times {
        const char *_Atomic name; /* a constant; NULL: the command was never used */
        struct histogram times;
    } commands[STATS_COMMANDS_MAX];
};

/* Returns the position of an error's code in STATS_CODES. */
static inline size_t client_stats_code(const char *code)
{
    size_t i = 0;
    while (i < STATS_CODE_COUNT - 1 && strcmp(STATS_CODES[i], code) != 0)
        i++;
    return i;
}

/* Returns how much memory the data may take. capacity: the least that a voter has. */
static inline uint64_t client_stats_limit(const struct client_stats *stats, uint64_t capacity)
{
    uint64_t maxmemory = stats->maxmemory, capacity_max = stats->capacity_max;
    if (maxmemory != 0 && capacity < capacity_max)
        capacity = capacity_max;
    return maxmemory != 0 && maxmemory < capacity ? maxmemory : capacity;
}

#endif
