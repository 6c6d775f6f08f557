/* settings.h - the settings of the sessions, and the names and addresses under which clients know the members. */
#ifndef REDIS_SETTINGS_H
#define REDIS_SETTINGS_H

#include "admin/client_stats.h"
#include "base/cargo/member.h"
#include "base/footprint.h"
#include "base/headroom.h"
#include "base/secret.h"
#include "config/node_config.h"
#include "mailraft/buffer.h"
#include "net/clients.h"
#include "store/eviction/view.h"
#include "store/feature.h"
#include "store/scripts/error_policy.h"
#include "store/settings.h"
#include "store/store.h"
#include "store/users/client_limits.h"
#include "store/waiting/redelivery.h"

/* How the cluster presents itself to clients (roles.h). */
enum presentation { PRESENT_STANDALONE, PRESENT_REPLICAS, PRESENT_CLUSTER };

extern const char *const PRESENTATION_NAMES[];

/* How a node starts. All but the first are for a lone node (startup.h). */
enum start_kind { START_AS_MEMBER, START_EMPTY, START_WITH_DATA, START_BY_TAKEOVER };

#define SLOW_US_USUAL    10000
#define SLOW_COUNT_USUAL 128
#define SLOW_COUNT_MAX   10000

#define DENIAL_COUNT_USUAL  128
#define TRACKING_KEYS_USUAL 1000000
#define LUA_LIMIT_MS_USUAL  5000

#define DOUBT_MS_USUAL   30000
#define CLIENT_MS_MAX    3600000
#define SCRIPT_MS_MAX    300000 /* half the time for which the store keeps a blocked client's answer */
#define EVENTS_BYTES_MAX 63
#define CACHES_BYTES_MAX 600

/* The config's values for the settings that the cluster saves (configuring/saved_settings.h). */
struct first_settings {
    bool has_events; /* otherwise the cluster keeps its notify-keyspace-events */
    char events[EVENTS_BYTES_MAX + 1];
    bool has_patterns;
    char patterns[REDELIVERY_BYTES_MAX + 1];
    bool has_script_errors;
    enum script_errors script_errors;
    bool has_client_limits;
    char client_limits[SETTING_BYTES_MAX + 1];
    bool has_policy;
    enum eviction_policy policy;
    bool has_budgets;
    char caches[CACHES_BYTES_MAX + 1]; /* cache-databases as it was written ... */
    uint64_t budgets[DATABASE_COUNT];  /* ... and what it means (store/eviction/budgets.h) */
    bool has_maxmemory;   /* the config names a limit, or 0. At a lone node, this replaces that of CONFIG SET */
    bool is_alone;        /* the config lists no other member, so even the lack of a policy is declared (maxmemory.h) */
    bool needs_maxmemory; /* it also has no max_memory_bytes, so its policies rest as with Redis's "maxmemory 0" */
};

/* Whether a standalone node writes a dump after its drain. */
enum last_dump { LAST_DUMP_UNDECIDED, LAST_DUMP_NEVER, LAST_DUMP_IF_RENEWED, LAST_DUMP_ALWAYS };

/* The state of a lone node's dump, which the clients' thread shares with the dumper (mailraftd/lone/dumper.h). */
struct dump_state {
    const char *dir, *name;
    struct pile *pile; /* any letter wakes the dumper */
    const struct store *store;
    void (*note_sent)(const char *data_dir, uint64_t size, uint64_t checksum); /* a dump that SYNC has sent */
    _Atomic uint64_t requests;                                                 /* both threads add to it */

    /* BGREWRITEAOF sets the first two, and the dumper clears the second when it has finished its copy of the data. */
    _Atomic uint64_t rewrites_before; /* how many rewrites of the log had ended */
    atomic_bool wants_copy;

    /* SHUTDOWN SAVE sets this. The dumper stops the node, because the client may have left by then. */
    _Atomic enum stop_wish { STOP_NEVER, STOP_IF_SAVED, STOP_ANYWAY } stop;

    _Atomic enum last_dump last; /* SHUTDOWN or the first signal decides it */

    /* The clients' thread writes these. */
    atomic_bool is_closing;          /* the drain has ended, so a request needs no dump if the present one is current */
    atomic_bool renews;              /* `save` is not empty */
    _Atomic raft_index wanted_index; /* the next dump should hold this entry */
    char schedule[200];              /* `save` as CONFIG SET has named it; empty: it has not */
    int64_t held_us;                 /* LASTSAVE at the last request. It holds until a first dump has succeeded */

    /* CONFIG SET changes these, which only CONFIG GET reads. Every write is synced whatever they say. */
    char append_only[sizeof "yes"], append_fsync[sizeof "everysec"];

    /* The dumper writes these, and `answers` after the others. */
    _Atomic uint64_t answers;    /* how many of the requests have ended */
    _Atomic uint64_t parts;      /* grows while a dump advances */
    _Atomic raft_index index;    /* the last entry in the dump. After a start, that in the snapshot stands in for it */
    _Atomic int64_t saved_us;    /* when the dump was written, by the wall clock; 0: there is none */
    atomic_bool has_failed;      /* the last dump could not be written */
    atomic_bool has_copy_failed; /* likewise for the copy of the last BGREWRITEAOF */
};

static inline bool dump_is_busy(const struct dump_state *dump)
{
    return dump != NULL && dump->answers != dump->requests;
}

static inline bool dump_wants_copy(const struct dump_state *dump)
{
    return dump != NULL && dump->wants_copy;
}

struct sessions_settings {
    raft_id id; /* of this node */
    char cluster_name[CLUSTER_NAME_MAX];
    struct placement placement; /* of this node */
    struct members members;     /* clients are told their addresses; each status brings the present members */
    struct address client;      /* where this node serves clients */
    struct address sentinel;    /* where it is only a Sentinel; may be none */
    const char *bound;          /* the addresses that are bound for them; read at the first status; NULL: not known */
    const char *unix_path;      /* of the Unix socket; NULL or empty: there is none */
    unsigned unix_mode;
    bool has_config_file;
    const char *redis_conf; /* the absolute path of that file, if it is a redis.conf; otherwise NULL */
    const struct given_directive *given_directives; /* a list, from that file and from flags; borrowed */
    const struct user_list *declared_users; /* of the aclfile or the user directives; borrowed; NULL: there are none */
    const char *aclfile;                    /* an absolute path; NULL: there is none */
    enum presentation present_as;
    enum start_kind start;
    bool is_portless;               /* no client can connect. The sessions log nothing, and only run errands */
    bool refuse_without_leader;     /* see outage.h */
    bool disconnect_without_leader; /* see Failures in queue.h */
    bool anonymous_sentinel;        /* the Sentinel port answers discovery queries without a login */
    bool list_all_clients;          /* see operating/other_clients.h */
    int64_t client_timeout_us;
    int64_t doubt_timeout_us; /* replaces that for a write in doubt (doubt.h); 0: it does not */
    int64_t idle_timeout_s;   /* see idle.h; 0: none */
    int64_t client_stall_us;  /* as in struct clients_settings */
    struct script_timeouts script_timeouts;
    int64_t lua_limit_ms;          /* stops no script: in Redis, other clients get -BUSY after this time */
    int64_t heartbeat_us;          /* how long a follower waits for its own copy (local_reads.h) */
    int64_t far_us;                /* as in raft/settings.h */
    int64_t leader_timeout_us;     /* an outage begins if no leader has answered this node for this long (outage.h) */
    size_t request_bytes_max;      /* of one request ... */
    bool takes_large_requests;     /* ... unless this is set, and all members take large entries (base/cargo/entry.h) */
    size_t subscription_bytes_max; /* of all subscriptions at this node */
    size_t monitor_bytes_max;      /* of the lines for MONITOR that wait until its rights are confirmed */
    size_t flight_bytes_max;   /* of the requests of all clients that have no answer yet; beyond it, nothing is read */
    size_t memory_bytes_max;   /* of the data, on this node: reported by CONFIG */
    size_t capacity_max;       /* the most that the machine allows for it; 0: unknown */
    size_t tracking_bytes_max; /* of the keys and prefixes that are tracked for all clients (tracking.h) */
    int64_t tracking_keys_max; /* likewise for the number of different keys; 0: no limit */
    size_t connections_max;    /* only reported */
    size_t connections_wanted; /* by the operator; above connections_max if the process may not open that many files */
    uint64_t files_max;        /* that this process may open */
    bool unlocks_default_user; /* the stored rules of the default user do not count at this node */
    bool debug_commands;       /* whether DEBUG is allowed */
    int64_t slow_us, slow_count_max; /* of the slow log */
    int64_t threshold_ms;            /* of LATENCY */
    size_t denial_count_max;         /* of ACL LOG */
    struct first_settings first;
    int32_t pid;
    const char *system;                                  /* the kernel and the processor; NULL: not known */
    uint64_t machine_bytes;                              /* the memory of the machine; 0: not known */
    uint64_t (*resident_bytes)(void);                    /* of the process, or 0; NULL: not known */
    struct allocator_figures (*measure_allocator)(void); /* NULL: not known */
    void (*shut_down)(void);                             /* stops the process; NULL: clients may not */
    const struct headroom *headroom;                     /* borrowed; NULL: none */
    struct client_stats *stats;                          /* borrowed; NULL: none */
    struct dump_state *dump;                             /* borrowed; NULL: this is no lone node */
    struct shortcut *shortcut;                           /* borrowed; NULL: none */
    struct store *store;                                 /* borrowed, only for calls from any thread; NULL: none */
    struct secret *password;                             /* borrowed; NULL or not set: clients need none */
    const _Atomic int64_t *certificate_expiry_s;         /* only reported; NULL: there is no certificate */
};

extern const struct config_key SESSIONS_KEYS[]; /* the rows of session_keys.def, for a struct sessions_settings */

/* Returns whether one of those rows is that of this field. */
#define SETTING_IS(key, field) ((key)->offset == offsetof(struct sessions_settings, field))

/* The calls by which a session uses its connection. In mailraftd, these are connection_send() and its
 * neighbours in net/clients.h. Tests bring their own. */
struct connection_calls {
    bool (*send)(struct connection *connection, struct mailraft_buffer *bytes);
    bool (*admit)(struct connection *connection, size_t size);
    bool (*push)(struct connection *connection, struct mailraft_buffer *message);
    struct connection_load (*load)(const struct connection *connection);
    void (*pause)(struct connection *connection, bool paused);
    void (*close)(struct connection *connection);
    uint64_t (*acknowledged)(const struct connection *connection);
    void (*reset)(struct connection *connection, const char *reason);
    void (*note_write)(struct connection *connection);
    bool (*has_hung_up)(struct connection *connection);
};

/* Returns the address at which a member serves clients, or NULL if it serves none or there is no such member. */
const struct address *client_address_of(const struct sessions_settings *settings, raft_id id);

/* Writes 40 hex digits that identify a member, and returns them. Redis reports such an id for each process. Ours is a
 * hash of the cluster's name and the member's id, so it is the same on every node and after a restart. */
#define IDENTITY_TEXT_BYTES 41 /* the final zero included */
const char *identity_of(const struct sessions_settings *settings, raft_id id, char text[IDENTITY_TEXT_BYTES]);
const char *identity_from(const char *source, raft_id id, char text[IDENTITY_TEXT_BYTES]); /* in place of that name */

#endif
