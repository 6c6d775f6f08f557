/* config_keys.h - reads a config's JSON into a struct, by tables of the keys that its objects may have.
 *
 * Any other key is refused, and so is anything that is not plain JSON (json_strict.h), apart from a byte order mark.
 * Threads:   the functions work on the caller's data only.
 * Errors:    CONFIG_ERROR. Its message is one line: the path of the key ("cluster.members[1].peer"), the value, and
 *            what would be right. */
#ifndef CONFIG_CONFIG_KEYS_H
#define CONFIG_CONFIG_KEYS_H

#include "config/config_path.h"

#define CONFIG_BYTES_MAX  (1024 * 1024) /* of the file */
#define CONFIG_SECRET_MAX 512           /* bytes of a password or secret */
#define CONFIG_ENV_MAX    128           /* bytes of the name of an environment variable */
#define CONFIG_MIB        ((int64_t)1024 * 1024)

struct config_secret { /* at most one field is set; all empty: there is none */
    char text[CONFIG_SECRET_MAX + 1];
    char file[DISK_PATH_MAX];
    char env[CONFIG_ENV_MAX + 1]; /* the name of a variable; only secret_file_read() looks it up */
};

static inline bool config_secret_is_given(const struct config_secret *secret)
{
    return secret->text[0] != '\0' || secret->file[0] != '\0' || secret->env[0] != '\0';
}

enum key_kind {
    KEY_WHOLE,        /* a whole number */
    KEY_SIZE,         /* a whole number of bytes, or a text such as "64mb" */
    KEY_MILLISECONDS, /* a whole number, kept in microseconds */
    KEY_FLAG,         /* true or false */
    KEY_ADDRESS,      /* "host:port" */
    KEY_ADDRESSES,    /* a list of them */
    KEY_REACHABLE,    /* an address that other machines can connect to */
    KEY_CHOICE,       /* one of the words in `choices`; the field gets its position */
    KEY_LEVEL,        /* the name of a log level */
    KEY_NAME,         /* the cluster's name */
    KEY_PRIORITY,     /* these two: the field is a struct placement */
    KEY_ZONE,
    KEY_TEXT,     /* any text that fits into the field */
    KEY_OBJECT,   /* an object with a table of its own */
    KEY_MEMBERS,  /* a list of objects with the keys of a member */
    KEY_SECRET,   /* a text, {"file": ...} or {"env": ...} */
    KEY_VARIABLE, /* the name of an environment variable */
    KEY_MODE,     /* the permissions of a file, as an octal text */
    KEY_PATH,     /* a file; node_config_set_paths() completes the path later */
    KEY_DATA_DIR  /* a folder; node_config_set_paths() stores it later, because it depends on the id */
};

/* To whom a setting belongs. The keys of an object have its scope, unless they name another one. */
enum key_scope {
    SCOPE_CLUSTER, /* all members should have the same value */
    SCOPE_EQUAL,   /* they must, because otherwise the behaviour depends on who leads, or on whom a client asks */
    SCOPE_NODE,
    SCOPE_ACCESS, /* the members, the passwords and TLS. mailraft init sets all of these anew */
    SCOPE_LONE    /* only a cluster of one can have it */
};

/* The effect of a restart on a value of CONFIG SET. From RESTART_OVERWRITES on, the cluster saves that value. */
enum restart_rule {
    RESTART_NEEDED,     /* CONFIG SET cannot change the setting */
    RESTART_FORGETS,    /* the value holds at one node, until that node restarts */
    RESTART_OVERWRITES, /* each start sets the config's value. Without one, the saved value stays */
    RESTART_IF_CHANGED, /* the usual rule for saved settings (store/settings.h) */
    RESTART_REVOKES,    /* likewise, but removing it from a standalone node's config also ends a value of CONFIG SET */
    RESTART_LIMITS      /* the config's value is an upper limit. At a lone node, it replaces the saved value */
};

/* A key that an object in the file may have. To add a setting, add a row to the table of its object. A number's row
 * begins: name, kind, field, min, max, initial value. */
struct config_key {
    const char *name; /* NULL: the end of the table */
    enum key_kind kind;
    size_t offset, size;            /* the field for the value, in the program's config or in struct member */
    int64_t min, max;               /* bounds of a number */
    int64_t initial;                /* number, flag or level if the key is missing */
    const char *needed;             /* what to write if the key is missing; NULL: it may be missing */
    const struct config_key *inner; /* the table of an KEY_OBJECT */
    const char *const *choices;     /* the words of a KEY_CHOICE, and NULL */
    const char *variable;           /* of the environment; --print-config names it in place of a KEY_SECRET */
    const char *new_default;        /* of a saved setting; NULL: its default is its initial value */
    size_t given_offset;            /* of a bool that is set if the file has the key; 0: there is none */
    uint32_t level;                 /* the feature level that the setting needs; 0: any */
    enum key_scope scope;
    enum restart_rule restart;
    bool is_lenient; /* a wrong value in redis.conf only gets a warning, because releases ignored it */

    const char *redis;            /* its names in redis.conf and for CONFIG, with spaces between them; may be NULL */
    const char *valkey;           /* a further name in redis.conf; may be NULL */
    int64_t redis_min, redis_max; /* the bounds that CONFIG SET checks first, as Redis does; both 0: there are none */
};

/* A key that has a value of its own, with its place in the whole file. */
struct config_row {
    const struct config_key *key; /* NULL: the end of the list */
    char path[40];                /* such as "tls.cert_file" */
    enum key_scope scope;
};

#define CONFIG_ROWS_MAX 100

/* Declares Row, and runs a statement for each key of a table and of its inner tables. */
#define CONFIG_FOR_EACH(Row, Table)                                                                                    \
    for (const struct config_row *(Row) = config_keys_list(Table, (struct config_row[CONFIG_ROWS_MAX]){{0}});          \
         (Row)->key != NULL; (Row)++)

#define KEY_IN(type, field) .offset = offsetof(type, field), .size = sizeof((type *)NULL)->field

/* Fills in the rows, which are all zeros, and returns them. */
const struct config_row *config_keys_list(const struct config_key *table, struct config_row rows[CONFIG_ROWS_MAX]);

/* These two are for a number, a flag or a choice. The number has the unit of the file. */
int64_t config_key_get(const struct config_key *key, const void *fields);
void config_key_set(const struct config_key *key, int64_t number, void *fields);

/* Returns whether the file has the key. Always returns true for a key without a given_offset. */
static inline bool config_key_is_given(const struct config_key *key, const void *fields)
{
    return key->given_offset == 0 || ((const bool *)fields)[key->given_offset];
}

/* Returns the bytes of a size as redis.conf writes it, or -1 if the text is none. */
int64_t config_size_of(const void *text, size_t size);

struct json_object;

/* Returns the JSON for a value as Redis writes it, such as "yes". */
struct json_object *config_key_from_redis(const struct config_key *key, const char *value);

/* These two look a value up in a config's object, or give one to it. path: as in struct config_row. */
struct json_object *config_keys_find(struct json_object *object, const char *path); /* NULL: there is none */
void config_keys_put(struct json_object *object, const char *path, struct json_object *value);

/* Returns the object that a text holds, for json_object_put(). The text has a zero behind its `size` bytes. */
struct json_object *config_keys_parse(const char *text, size_t size, struct mailraft_error *err);

/* Does the same for the text of a file. Errors name the file. */
struct json_object *config_keys_parse_file(const char *path, struct mailraft_error *err);

/* Fills in `fields`, which is all zeros, from an object that may have the keys of a table and no others. */
bool config_keys_read(struct json_object *object, const struct config_key *table, void *fields,
                      struct mailraft_error *err);

#endif
