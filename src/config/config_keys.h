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
    KEY_READS,        /* "index" or "lease" */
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

/* A key that an object in the file may have. To add a setting, add a row to the table of its object. A number's row is:
 * name, kind, field, min, max, initial value. */
struct config_key {
    const char *name; /* NULL: the end of the table */
    enum key_kind kind;
    size_t offset, size;            /* the field for the value, in the program's config or in struct member */
    int64_t min, max;               /* bounds of a number */
    int64_t initial;                /* number, flag or level if the key is missing */
    const char *needed;             /* what to write if the key is missing; NULL: it may be missing */
    const struct config_key *inner; /* the table of an KEY_OBJECT */
    const char *const *choices;     /* the words of a KEY_CHOICE, and NULL */
};

#define KEY_IN(type, field) .offset = offsetof(type, field), .size = sizeof((type *)NULL)->field

/* Returns the bytes of a size as redis.conf writes it, or -1 if the text is none. */
int64_t config_size_of(const void *text, size_t size);

struct json_object;

/* Returns the object that a text holds, for json_object_put(). The text has a zero behind its `size` bytes. */
struct json_object *config_keys_parse(const char *text, size_t size, struct mailraft_error *err);

/* Does the same for the text of a file. Errors name the file. */
struct json_object *config_keys_parse_file(const char *path, struct mailraft_error *err);

/* Fills in `fields`, which is all zeros, from an object that may have the keys of a table and no others. */
bool config_keys_read(struct json_object *object, const struct config_key *table, void *fields,
                      struct mailraft_error *err);

#endif
