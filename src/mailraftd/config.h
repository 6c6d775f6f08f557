/* config.h - reads the JSON file that a node is started with.
 *
 * Settings:  each is one row: in config/node_keys.def if the library has it, too, in redis/queue/session_keys.def if
 *            the sessions use it, and otherwise in config.c. The manual explains them.
 * Errors:    CONFIG_ERROR. Its message is one line: the file, the path of the key ("cluster.members[1].peer"), the
 *            value, and what would be right. */
#ifndef MAILRAFTD_CONFIG_H
#define MAILRAFTD_CONFIG_H

#include "config/node_config.h"
#include "mailraftd/lone/redis_dir.h"
#include "mailraftd/memory_limit.h"
#include "mailraftd/service.h"

#define CONFIG_SCRIPT_MS_IDLE  5000  /* by default, for a script that changes nothing ... */
#define CONFIG_SCRIPT_MS_USUAL 60000 /* ... and for any script */
#define CONFIG_COMMANDS_MAX    4000  /* bytes of the text of disabled_commands */

extern const struct config_key CONFIG_KEYS[]; /* all settings, for a struct config */

/* The limits whose defaults follow the machine's memory (sizing.h). */
enum named_size {
    NAMED_OUTPUT = 1,
    NAMED_TRACKING = 2,
    NAMED_LOG_CACHE = 4,
    NAMED_ENTRY = 8,
    NAMED_REQUEST = 16,
    NAMED_STALL = 32
};

struct config {
    const char *path;                /* of its file; borrowed. NULL: it is that of a lone node (lone.h) */
    struct node_settings node;       /* main.c adds about, machine, pid, reach, warnings, watcher, and the flags */
    struct service_settings service; /* without clients.interrupted and sessions.pid, which are main.c's, too */
    struct address listen_admin;     /* port 0: none */
    char listen_unix[DISK_PATH_MAX]; /* service.clients gets a copy if it is short enough */
    struct redis_dir take_over;
    char source[DISK_PATH_MAX]; /* the data in take_over that is due (takeover.h); empty: none. main.c sets it ... */
    bool leaves_out;            /* ... and whether what mailraft cannot hold is passed over */
    bool is_ephemeral;          /* see lone/ephemeral.h */
    bool writes_dump;           /* the node keeps the dump in take_over current (dumper.h) ... */
    bool renews_dump;           /* ... and `save` is not empty at its start */
    enum last_dump dump_on_sigterm, dump_on_sigint;
    int64_t busy_poll_us; /* for pile_set_busy_poll() */
    bool trusted_network; /* clients on other machines may be served even if a port is unprotected */
    bool is_protected;    /* without a password, clients on other machines get only an error */
    char disabled_commands[CONFIG_COMMANDS_MAX + 1]; /* names with spaces between them */
    bool reads_by_lease;                             /* otherwise node.lease_us is 0 */
    enum log_level log_level;
    enum log_format log_format;
    struct config_paths paths; /* has the warning about paths */
    unsigned named_sizes;      /* those that the file names */

    /* These two are for mailraft init --grow. */
    char written[24 * 1024]; /* a JSON object with the file's settings, up to SCOPE_NODE */
    char lone_names[200];    /* lists the given settings that a cluster cannot have */

    /* sizing_fit() sets these. */
    struct memory_limit memory; /* of this process */
    bool memory_fits;           /* max_memory_bytes is not too high for that */
    /* The default of max_memory_bytes for the most memory that the node has had. 0: the config sets the limit. */
    size_t largest_default;

    /* credentials.h loads these, and points the settings above to the results. */
    struct tls_files tls_files; /* empty: there is no TLS */
    bool tls_optional;
    struct config_secret password, cluster_secret;
    bool is_secret_drawn;            /* cluster_secret is not from the config (credentials_guard_peers) */
    const char *auto_rejoin_source;  /* the flag or variable that has switched auto_rejoin on; NULL: none */
    struct credentials *credentials; /* what was loaded, and from which files */
};

/* Reads and checks a config. Opens no other file and no socket, and creates nothing.
 * id: from the command line, overrides the file's; 0: the file's counts. Paths become absolute (config_path.h). */
bool config_read(const char *path, raft_id id, struct config *config, struct mailraft_error *err);

/* Replaces those parts of the node's own placement that this one names. */
void config_place(struct config *config, const struct placement *placement);

/* Does the same for a JSON object. path: of its file; NULL: there is none, and paths start from the current folder. */
bool config_take(struct json_object *object, const char *path, raft_id id, struct config *config,
                 struct mailraft_error *err);

/* Replaces each secret that an object has as a text by the name of a variable. So the object can be shown, and a node
 * that is started with it does not run without the secret. */
void config_hide_secrets(struct json_object *object);

void config_name_lone(struct config *config, const char *name); /* adds to lone_names */

/* Makes the disabled_commands unknown in this whole process. Call it before a thread starts. */
void config_disable_commands(const struct config *config);

/* Refuses cache_databases that are too large for this limit of the data. */
bool config_check_budgets(const struct config *config, uint64_t limit, struct mailraft_error *err);

/* Returns the size of a file of the log on a full disk. */
uint64_t config_least_segment_bytes(const struct config *config);

/* Refuses a config that does not allow auto_rejoin. source: as auto_rejoin_source. */
bool config_check_rejoining(const struct config *config, const char *source, struct mailraft_error *err);

/* Returns whether other machines can reach a peer address, and need neither a certificate nor a secret there. */
bool config_peers_exposed(const struct config *config);

#endif
