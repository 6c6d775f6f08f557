#include "mailraftd/config.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <json-c/json.h>

#include "base/disk.h"
#include "base/memory.h"
#include "data/keyspace.h"
#include "mailraftd/address.h"
#include "mailraftd/json_strict.h"
#include "mailraftd/words.h"
#include "raft/configuration.h"
#include "storage/segment.h"
#include "store/feature.h"

#define PATH_TEXT_MAX       160 /* bytes of a path such as "cluster.members[1].peer"; a longer one is cut */
#define KEY_SHOWN_MAX       40  /* bytes of an unknown key that an error shows */
#define VALUE_SHOWN_MAX     80  /* bytes of a value that an error shows */
#define MIB                 ((int64_t)1024 * 1024)
#define ENTRY_BYTES_MIN     (32 * 1024) /* room for the CONFIG entry of 31 members with very long addresses */
#define ENTRY_BYTES_USUAL   (16 * MIB)  /* room for a transaction of 100,000 small commands, and more */
#define SCRIPT_TIMEOUT_US   5000000
#define REQUEST_HEADS_BYTES 1024 /* the most that an entry holds beside the arguments of a request */
#define FIRST_HEAD_BYTES    64   /* of a frame in the first release */

#define BYTE_ORDER_MARK "\xef\xbb\xbf" /* Windows editors begin a file in UTF-8 with it */

#define HISTORY_MS_MAX        ((int64_t)366 * 24 * 3600 * 1000) /* a year */
#define SCRUB_INTERVAL_MS_MAX (7 * 24 * 3600 * 1000)            /* a week */

/* While a value is copied or sent to a client, up to three more copies of it are in memory. */
#define LARGE_VALUES_BYTES (3 * (uint64_t)KEYSPACE_VALUE_MAX)

/* ---- The tables of settings ---- */

enum kind {
    WHOLE,        /* a whole number */
    SIZE,         /* a whole number of bytes, or a text such as "64mb" */
    MILLISECONDS, /* a whole number, kept in microseconds */
    FLAG,         /* true or false */
    ADDRESS,      /* "host:port" */
    REACHABLE,    /* an address that other machines can connect to */
    BIRTH,        /* "majority" or "all" */
    READS,        /* "index" or "lease" */
    PRESENTATION, /* "standalone", "replicas" or "cluster" */
    LEVEL,        /* the name of a log level */
    NAME,         /* the cluster's name */
    OBJECT,       /* an object with a table of its own */
    MEMBERS,      /* a list of objects with the keys of MEMBER */
    SECRET,       /* a text, or an object with the keys of SECRET_FILE */
    PATH,         /* a file; set_paths() completes the path later */
    DATA_DIR      /* a folder; set_paths() stores it later, because it depends on the id */
};

/* Errors continue like this after a wrong value. The conversions get the setting's min and max. */
static const char *const WRONG[] = {
    [WHOLE] = "is not right; write a whole number from %" PRId64 " to %" PRId64,
    [SIZE] = "is not right; write a whole number from %" PRId64 " to %" PRId64,
    [MILLISECONDS] = "is not right; write a whole number from %" PRId64 " to %" PRId64,
    [FLAG] = "must be true or false",
    [ADDRESS] = "is not an address; write \"host:port\", with a port from 1 to 65535",
    [REACHABLE] = "is not an address; write \"host:port\", with a port from 1 to 65535",
    [BIRTH] = "is not right; write \"majority\" or \"all\"",
    [READS] = "is not right; write \"index\" or \"lease\"",
    [PRESENTATION] = "is not right; write \"standalone\", \"replicas\" or \"cluster\"",
    [LEVEL] = "is no level; write \"error\", \"warn\", \"info\", \"debug\" or \"trace\"",
    [NAME] = "is no name; write 1 to 64 printable ASCII characters without spaces and quotes",
    [PATH] = "is no file; write a path, such as \"node{id}.crt\"",
    [DATA_DIR] = "is no folder; write a path, such as \"data/{id}\"",
};

static const char WRONG_SIZE_TEXT[] =
    "is not right; write %" PRId64 " to %" PRId64
    " bytes, as a whole number with an optional unit: k, m or g (powers of 1000), or kb, mb or gb (powers of 1024)";

/* A key that an object in the file may have. To add a setting, add a row to the table of its object. A number's row is:
 * name, kind, field, min, max, initial value. */
struct config_key {
    const char *name; /* NULL: the end of the table */
    enum kind kind;
    size_t offset, size;            /* the field for the value, in struct config or struct member */
    int64_t min, max;               /* bounds of a number */
    int64_t initial;                /* number, flag or level if the key is missing */
    const char *needed;             /* what to write if the key is missing; NULL: it may be missing */
    const struct config_key *inner; /* the table of an OBJECT */
};

#define IN(type, field) .offset = offsetof(type, field), .size = sizeof((type *)NULL)->field
#define TO(field)       IN(struct config, field)

static const struct config_key MEMBER[] = {
    {"id", WHOLE, IN(struct member, id), 1, INT32_MAX, .needed = "a whole number from 1 to 2147483647"},
    {"peer", REACHABLE, IN(struct member, peer), .needed = "\"host:port\", where the others reach it"},
    {"client", REACHABLE, IN(struct member, client)},
    {"admin", REACHABLE, IN(struct member, admin)},
    {.name = NULL},
};

static const struct config_key SECRET_FILE[] = {
    {"file", PATH, IN(struct config_secret, file), .needed = "the path of a file that holds the value"},
    {.name = NULL},
};

static const struct config_key TLS[] = {
    {"cert_file", PATH, TO(tls_files.certificate), .needed = "the path of this node's certificate"},
    {"key_file", PATH, TO(tls_files.key), .needed = "the path of the certificate's key"},
    {"ca_file", PATH, TO(tls_files.authorities), .needed = "the path of the authority's certificate"},
    {"peers", FLAG, TO(node.port.used), .initial = true},
    {"clients", FLAG, TO(service.clients.port.used), .initial = true},
    {"client_certificates", FLAG, TO(service.clients.port.checks_others)},
    {"optional", FLAG, TO(tls_optional)},
    {.name = NULL},
};

static const struct config_key CLUSTER[] = {
    {"name", NAME, TO(node.cluster_name), .needed = "the cluster's name"},
    {"members", MEMBERS, TO(node.members), .needed = "a list of {\"id\": 1, \"peer\": \"host:port\"}"},
    {"birth", BIRTH, TO(node.birth_all), .initial = true},
    {"secret", SECRET, TO(cluster_secret), CONFIG_CLUSTER_SECRET_MIN, CONFIG_SECRET_MAX},
    {.name = NULL},
};

static const struct config_key LISTEN[] = {
    {"peer", ADDRESS, TO(node.listen)},
    {"client", ADDRESS, TO(service.clients.listen)},
    {"admin", ADDRESS, TO(listen_admin)},
    {"operator", ADDRESS, TO(service.clients.listen_operator)},
    {.name = NULL},
};

static const struct config_key ELECTION_TIMEOUT[] = {
    {"min", MILLISECONDS, TO(node.election_timeout_min_us), CONFIG_TIMEOUT_MS_MIN, CONFIG_TIMEOUT_MS_MAX, 150},
    {"max", MILLISECONDS, TO(node.election_timeout_max_us), CONFIG_TIMEOUT_MS_MIN, CONFIG_TIMEOUT_MS_MAX, 300},
    {.name = NULL},
};

static const struct config_key LOG[] = {
    {"level", LEVEL, TO(log_level), .initial = LOG_INFO},
    {.name = NULL},
};

/* The whole file. If a default depends on another setting or on the machine, complete() sets it. */
static const struct config_key TOP[] = {
    {"id", WHOLE, TO(node.id), 1, INT32_MAX},
    {"data_dir", .kind = DATA_DIR},
    {"cluster", OBJECT, .inner = CLUSTER, .needed = "{\"name\": ..., \"members\": [...]}"},
    {"listen", OBJECT, .inner = LISTEN},
    {"election_timeout_ms", OBJECT, .inner = ELECTION_TIMEOUT},
    {"heartbeat_ms", MILLISECONDS, TO(node.heartbeat_us), 1, CONFIG_TIMEOUT_MS_MAX / 2, 50},
    {"fast_failover", FLAG, TO(node.fast_failover), .initial = true},
    {"reads", READS, TO(reads_by_lease)},
    {"lease_ms", MILLISECONDS, TO(node.lease_us), 1, CONFIG_TIMEOUT_MS_MAX},
    {"segment_bytes", SIZE, TO(node.segment_bytes), 64 * 1024, 1024 * MIB, 64 * MIB},
    {"log_cache_bytes", SIZE, TO(node.log_cache_bytes), 64 * 1024, CONFIG_CACHE_BYTES_MAX, 8 * MIB},
    {"max_entry_bytes", SIZE, TO(node.entry_bytes_max), ENTRY_BYTES_MIN, 64 * MIB},
    {"snapshot_log_bytes", SIZE, TO(node.snapshot_log_bytes), 64 * 1024, CONFIG_CACHE_BYTES_MAX, 64 * MIB},
    {"log_keep_bytes", SIZE, TO(node.log_keep_bytes), 0, CONFIG_CACHE_BYTES_MAX, 64 * MIB},
    {"history_ms", MILLISECONDS, TO(node.history_us), 0, HISTORY_MS_MAX},
    {"history_bytes", SIZE, TO(node.history_bytes), 0, CONFIG_CACHE_BYTES_MAX, (int64_t)16 * 1024 * MIB},
    {"scrub_interval_ms", MILLISECONDS, TO(node.scrub_interval_us), 0, SCRUB_INTERVAL_MS_MAX, 600000},
    {"disk_stall_ms", MILLISECONDS, TO(node.disk_stall_us), 10, CONFIG_TIMEOUT_MS_MAX, 1000},
    {"machine_stall_ms", MILLISECONDS, TO(node.machine_stall_us), 10, CONFIG_TIMEOUT_MS_MAX, 10000},
    {"busy_poll_us", WHOLE, TO(busy_poll_us), 0, 1000, PILE_BUSY_POLL_US},
    {"script_timeout_ms", MILLISECONDS, TO(service.sessions.script_timeout_us), 1, CONFIG_TIMEOUT_MS_MAX / 2},
    {"feature_level_max", WHOLE, TO(node.feature_allowed), FEATURE_BASIS, FEATURE_HIGHEST},
    {"client_timeout_ms", MILLISECONDS, TO(service.sessions.client_timeout_us), 1, CONFIG_CLIENT_MS_MAX, 5000},
    {"client_stall_ms", MILLISECONDS, TO(service.clients.client_stall_us), 1, CONFIG_CLIENT_MS_MAX, 30000},
    {"client_output_bytes", SIZE, TO(service.clients.output_bytes_max), MIB, CONFIG_CACHE_BYTES_MAX, 64 * MIB},
    {"tracking_bytes", SIZE, TO(service.sessions.tracking_bytes_max), 4096, CONFIG_CACHE_BYTES_MAX, 32 * MIB},
    {"max_request_bytes", SIZE, TO(service.sessions.request_bytes_max), 4096, 64 * MIB},
    {"max_clients", WHOLE, TO(service.clients.connections_max), 1, CONFIG_CLIENTS_MAX, 10000},
    {"max_memory_bytes", SIZE, TO(node.memory_bytes_max), MIB, CONFIG_CACHE_BYTES_MAX},
    {"present_as", PRESENTATION, TO(service.sessions.present_as)},
    {"refuse_without_leader", FLAG, TO(service.sessions.refuse_without_leader)},
    {"list_all_clients", FLAG, TO(service.sessions.list_all_clients)},
    {"debug_commands", FLAG, TO(service.sessions.debug_commands)},
    {"trusted_network", FLAG, TO(trusted_network)},
    {"requirepass", SECRET, TO(password), 1, CONFIG_SECRET_MAX},
    {"unlock_default_user", FLAG, TO(service.sessions.unlocks_default_user)},
    {"tls", OBJECT, .inner = TLS},
    {"log", OBJECT, .inner = LOG},
    {.name = NULL},
};

/* ---- Errors ---- */

/* Writes the JSON of a value, cut after VALUE_SHOWN_MAX bytes. */
static void value_format(struct json_object *value, char text[VALUE_SHOWN_MAX + 4])
{
    const char *json = json_object_to_json_string_ext(value, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE);
    size_t length = strlen(json);
    if (length > VALUE_SHOWN_MAX)
        length = VALUE_SHOWN_MAX;
    while (((unsigned char)json[length] & 0xc0) == 0x80)
        length--; /* cuts between two characters */
    snprintf(text, VALUE_SHOWN_MAX + 4, "%.*s%s", (int)length, json, json[length] != '\0' ? "..." : "");
}

static bool may_be_secret(const char *text)
{
    return strcasestr(text, "pas") != NULL || strcasestr(text, "secr") != NULL || strcasestr(text, "auth") != NULL ||
           strcasestr(text, "token") != NULL;
}

/* Raises "PATH: VALUE REASON". Hides the value of a password or secret, even if its key is misspelled. */
__attribute__((format(printf, 4, 5))) static bool refuse(const char *path, struct json_object *value,
                                                         struct mailraft_error *err, const char *format, ...)
{
    char text[VALUE_SHOWN_MAX + 4], reason[840];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    value_format(value, text);
    if (may_be_secret(path) || may_be_secret(text))
        strcpy(text, "the value");
    return error_raise(err, &CONFIG_ERROR, "%s: %s %s", path, text, reason);
}

static bool refuse_unknown(const char *parent, const char *name, struct json_object *value,
                           const struct config_key *table, struct mailraft_error *err)
{
    char path[PATH_TEXT_MAX], known[800] = "";
    size_t length = (size_t)snprintf(path, sizeof path, "%s%s", parent, parent[0] != '\0' ? "." : "");
    for (size_t i = 0; i < KEY_SHOWN_MAX && name[i] != '\0' && length < sizeof path; i++) {
        unsigned char byte = (unsigned char)name[i];
        const char *format = byte < ' ' || byte == 0x7f ? "\\u%04x" : "%c"; /* an error is one line */
        length += (size_t)snprintf(path + length, sizeof path - length, format, byte);
    }
    for (const struct config_key *key = table; key->name != NULL; key++)
        snprintf(known + strlen(known), sizeof known - strlen(known), "%s%s", key > table ? ", " : "", key->name);
    return refuse(path, value, err, "is not known; the keys here are %s", known);
}

/* ---- Reading by the tables ---- */

static void put_number(const struct config_key *key, int64_t number, void *field)
{
    if (key->kind == MILLISECONDS)
        number *= 1000;
    if (key->size == sizeof(bool))
        *(bool *)field = number != 0;
    else if (key->size == sizeof(int32_t))
        *(int32_t *)field = (int32_t)number;
    else
        *(int64_t *)field = number;
}

static bool put_name(const char *text, char name[CLUSTER_NAME_MAX])
{
    for (const char *at = text; *at != '\0'; at++)
        if (*at <= ' ' || *at > '~' || *at == '"' || *at == '\'')
            return false;
    return text[0] != '\0' && snprintf(name, CLUSTER_NAME_MAX, "%s", text) < CLUSTER_NAME_MAX;
}

static bool put_presentation(const char *text, enum presentation *presentation)
{
    static const char *const NAMES[] = {
        [PRESENT_STANDALONE] = "standalone", [PRESENT_REPLICAS] = "replicas", [PRESENT_CLUSTER] = "cluster"};
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++)
        if (strcmp(text, NAMES[i]) == 0) {
            *presentation = (enum presentation)i;
            return true;
        }
    return false;
}

/* Returns the bytes of a size as redis.conf writes it, or -1 if the text is none. */
static int64_t size_of(const char *text)
{
    static const struct {
        const char *name;
        int64_t bytes;
    } UNITS[] = {{"", 1},        {"b", 1},    {"k", 1000},       {"kb", 1024},
                 {"m", 1000000}, {"mb", MIB}, {"g", 1000000000}, {"gb", 1024 * MIB}};
    size_t digits = strspn(text, "0123456789");
    int64_t number = strtoll(text, NULL, 10);
    for (size_t i = 0; digits > 0 && i < sizeof UNITS / sizeof *UNITS; i++)
        if (strcasecmp(text + digits, UNITS[i].name) == 0 && number <= INT64_MAX / UNITS[i].bytes)
            return number * UNITS[i].bytes;
    return -1;
}

static bool is_size_text(const struct config_key *key, struct json_object *value)
{
    return key->kind == SIZE && json_object_is_type(value, json_type_string);
}

/* Stores a value in its field. Returns false if the value is wrong. */
static bool put_value(const struct config_key *key, struct json_object *value, void *field)
{
    const char *text = json_object_is_type(value, json_type_string) ? json_object_get_string(value) : "";
    int64_t number = json_object_get_int64(value);
    switch (key->kind) {
    case FLAG:
        put_number(key, number, field);
        return json_object_is_type(value, json_type_boolean);
    case ADDRESS:
    case REACHABLE:
        return address_parse(text, field);
    case BIRTH:
        put_number(key, strcmp(text, "all") == 0, field);
        return strcmp(text, "all") == 0 || strcmp(text, "majority") == 0;
    case READS:
        put_number(key, strcmp(text, "lease") == 0, field);
        return strcmp(text, "lease") == 0 || strcmp(text, "index") == 0;
    case PRESENTATION:
        return put_presentation(text, field);
    case LEVEL:
        return log_level_from_name(text, field);
    case NAME:
        return put_name(text, field);
    case PATH:
        return text[0] != '\0' && snprintf(field, key->size, "%s", text) < CONFIG_PATH_MAX;
    case DATA_DIR:
        return text[0] != '\0';
    default:
        if (is_size_text(key, value))
            number = size_of(text);
        else if (!json_object_is_type(value, json_type_int))
            return false;
        if (number < key->min || number > key->max)
            return false;
        put_number(key, number, field);
        return true;
    }
}

static bool read_object(const char *path, struct json_object *object, const struct config_key *table, void *fields,
                        struct mailraft_error *err);

static bool read_members(struct json_object *value, struct members *members, struct mailraft_error *err)
{
    static const char LIST[] = "cluster.members";
    if (!json_object_is_type(value, json_type_array))
        return refuse(LIST, value, err, "must be a list: [{\"id\": 1, \"peer\": \"host:port\"}, ...]");
    size_t count = json_object_array_length(value);
    if (count < 1 || count > MEMBERS_MAX)
        return error_raise(err, &CONFIG_ERROR, "%s: has %zu members; there must be 1 to %d", LIST, count, MEMBERS_MAX);
    for (size_t i = 0; i < count; i++) {
        char member[PATH_TEXT_MAX];
        snprintf(member, sizeof member, "%s[%zu]", LIST, i);
        if (!read_object(member, json_object_array_get_idx(value, i), MEMBER, &members->list[i], err))
            return false;
    }
    members->count = (int)count;
    return true;
}

static bool read_secret(const char *path, struct json_object *value, const struct config_key *key,
                        struct config_secret *secret, struct mailraft_error *err)
{
    if (json_object_is_type(value, json_type_object))
        return read_object(path, value, SECRET_FILE, secret, err);
    int length = json_object_get_string_len(value);
    if (length < key->min || length > key->max)
        return refuse(path, value, err,
                      "is not right; write a text of %" PRId64 " to %" PRId64 " bytes, or {\"file\": ...}", key->min,
                      key->max);
    strcpy(secret->text, json_object_get_string(value));
    return true;
}

/* fields: the struct that the key's offset counts from. */
static bool read_value(const char *path, struct json_object *value, const struct config_key *key, void *fields,
                       struct mailraft_error *err)
{
    void *field = (char *)fields + key->offset;
    if (key->kind == OBJECT)
        return read_object(path, value, key->inner, fields, err);
    if (key->kind == MEMBERS)
        return read_members(value, field, err);
    if (key->kind == SECRET)
        return read_secret(path, value, key, field, err);
    if (!put_value(key, value, field))
        return refuse(path, value, err, is_size_text(key, value) ? WRONG_SIZE_TEXT : WRONG[key->kind], key->min,
                      key->max);
    if (key->kind == REACHABLE && !address_is_one_machine(field))
        return refuse(path, value, err,
                      "leads others to no machine; write the member's own address, and what it is to bind in "
                      "listen.%s of its own config",
                      key->name);
    return true;
}

/* Reads an object of the file that may have the keys of a table and no others. */
static bool read_object(const char *path, struct json_object *object, const struct config_key *table, void *fields,
                        struct mailraft_error *err)
{
    if (!json_object_is_type(object, json_type_object))
        return refuse(path, object, err, "must be an object: {...}");
    for (struct lh_entry *entry = json_object_get_object(object)->head; entry != NULL; entry = entry->next) {
        const struct config_key *key = table;
        while (key->name != NULL && strcmp(key->name, lh_entry_k(entry)) != 0)
            key++;
        if (key->name == NULL)
            return refuse_unknown(path, lh_entry_k(entry), lh_entry_v(entry), table, err);
    }
    for (const struct config_key *key = table; key->name != NULL; key++) {
        char key_path[PATH_TEXT_MAX];
        struct json_object *value;
        snprintf(key_path, sizeof key_path, "%s%s%s", path, path[0] != '\0' ? "." : "", key->name);
        if (json_object_object_get_ex(object, key->name, &value)) {
            if (!read_value(key_path, value, key, fields, err))
                return false;
        } else if (key->needed != NULL) {
            return error_raise(err, &CONFIG_ERROR, "%s: is missing; write %s", key_path, key->needed);
        }
    }
    return true;
}

static void set_defaults(const struct config_key *table, struct config *config)
{
    for (const struct config_key *key = table; key->name != NULL; key++)
        if (key->kind == OBJECT)
            set_defaults(key->inner, config);
        else if (key->initial != 0)
            put_number(key, key->initial, (char *)config + key->offset);
}

/* ---- Relations between settings ---- */

/* Refuses an address of `member` that `other` has as well. Given the same member twice, refuses one that it repeats. */
static bool check_apart(const char *path, const struct member *member, const char *other_path,
                        const struct member *other, struct mailraft_error *err)
{
    static const char *const NAMES[] = {"peer", "client", "admin"};
    const struct address *const ours[] = {&member->peer, &member->client, &member->admin};
    const struct address *const theirs[] = {&other->peer, &other->client, &other->admin};
    for (int i = 0; i < 3; i++)
        for (int j = 0; j < (member == other ? i : 3); j++) {
            char text[ADDRESS_TEXT_MAX];
            if (ours[i]->port != 0 && address_same(ours[i], theirs[j]))
                return error_raise(err, &CONFIG_ERROR,
                                   "%s.%s: \"%s\" is taken by %s.%s; each needs an address of its own", path, NAMES[i],
                                   address_format(ours[i], text, sizeof text), other_path, NAMES[j]);
        }
    return true;
}

static bool is_given(const struct config_secret *secret)
{
    return secret->text[0] != '\0' || secret->file[0] != '\0';
}

/* Refuses an address that other machines can reach, unless both ports keep strangers out. A stranger at the port for
 * peers could do all that a client can. */
static bool check_client(const char *path, const char *key, const struct address *client, const struct config *config,
                         struct mailraft_error *err)
{
    char text[ADDRESS_TEXT_MAX];
    const struct tls_port *port = &config->service.clients.port;
    if (config->trusted_network || client->port == 0 || address_is_loopback(client))
        return true;
    if (!is_given(&config->password) && !(port->required && port->checks_others))
        return error_raise(
            err, &CONFIG_ERROR,
            "%s.%s: \"%s\" can be reached by other machines, and clients need no password; set "
            "requirepass, use 127.0.0.1, or set \"trusted_network\": true if only trusted machines can reach it",
            path, key, address_format(client, text, sizeof text));
    return !config_peers_exposed(config) ||
           error_raise(err, &CONFIG_ERROR,
                       "cluster.secret: is missing, so anybody could pose as a member; set it, "
                       "require TLS for peers, or set \"trusted_network\": true");
}

static void complete_port(const struct config *config, struct tls_port *port)
{
    port->used = port->used && config->tls_files.certificate[0] != '\0';
    port->required = port->used && !config->tls_optional;
}

/* Compares each member with those before it. Needs them in the file's order, which the errors refer to. */
static bool check_members(const struct config *config, struct mailraft_error *err)
{
    const struct member *list = config->node.members.list;
    char paths[MEMBERS_MAX][30];
    for (int i = 0; i < config->node.members.count; i++) {
        snprintf(paths[i], sizeof paths[i], "cluster.members[%d]", i);
        for (int j = 0; j <= i; j++) {
            if (j < i && list[j].id == list[i].id)
                return error_raise(err, &CONFIG_ERROR, "%s.id: %d is the id of %s too; each needs its own", paths[i],
                                   list[i].id, paths[j]);
            if (!check_apart(paths[i], &list[i], paths[j], &list[j], err))
                return false;
        }
        if (!check_client(paths[i], "client", &list[i].client, config, err))
            return false;
    }
    return true;
}

static bool check_operator(const struct member *listen, const struct config *config, struct mailraft_error *err)
{
    const struct address *address = &config->service.clients.listen_operator;
    char text[ADDRESS_TEXT_MAX];
    if (address->port == 0)
        return true;
    if (listen->client.port == 0)
        return error_raise(err, &CONFIG_ERROR, "listen.operator: needs an address for clients, too");
    if (address_same(address, &listen->peer) || address_same(address, &listen->client) ||
        address_same(address, &listen->admin))
        return error_raise(err, &CONFIG_ERROR, "listen.operator: \"%s\" is taken; it needs an address of its own",
                           address_format(address, text, sizeof text));
    return check_client("listen", "operator", address, config, err);
}

static bool check_listen(const struct config *config, struct mailraft_error *err)
{
    const struct member listen = {
        .peer = config->node.listen, .client = config->service.clients.listen, .admin = config->listen_admin};
    return check_apart("listen", &listen, "listen", &listen, err) &&
           check_client("listen", "client", &listen.client, config, err) && check_operator(&listen, config, err);
}

/* Returns the size of the largest entry that fits into a segment. */
static int64_t largest_entry(int64_t segment_bytes)
{
    return (segment_bytes - SEGMENT_DATA_OFFSET) / FRAME_BORDER * FRAME_BORDER - FRAME_HEAD_BYTES;
}

/* Returns the limit for max_entry_bytes. It is that of the first release, whose frames had a shorter head. A segment
 * grows a little if its entry needs that (segment_size). */
static int64_t entry_limit(int64_t segment_bytes)
{
    return largest_entry(segment_bytes) + FRAME_HEAD_BYTES - FIRST_HEAD_BYTES;
}

static bool check_numbers(const struct config *config, struct mailraft_error *err)
{
    const struct node_settings *node = &config->node;
    int64_t min_ms = node->election_timeout_min_us / 1000, max_ms = node->election_timeout_max_us / 1000;
    int64_t segment_bytes = (int64_t)node->segment_bytes, entry_bytes = (int64_t)node->entry_bytes_max;
    const struct {
        const char *key;
        int64_t number, max;
        const char *excess;    /* what a number above the maximum is too much of */
        const char *other_key; /* the setting that the maximum follows from */
        int64_t other_number;
    } LIMITS[] = {
        {"heartbeat_ms", node->heartbeat_us / 1000, min_ms / 2, "slow", "election_timeout_ms.min", min_ms},
        {"lease_ms", node->lease_us / 1000, min_ms, "long", "election_timeout_ms.min", min_ms},
        {"max_entry_bytes", entry_bytes, entry_limit(segment_bytes), "large", "segment_bytes", segment_bytes},
        {"max_request_bytes", (int64_t)config->service.sessions.request_bytes_max, entry_bytes - REQUEST_HEADS_BYTES,
         "large", "max_entry_bytes", entry_bytes},
        {"script_timeout_ms", config->service.sessions.script_timeout_us / 1000, node->machine_stall_us / 2000, "long",
         "machine_stall_ms", node->machine_stall_us / 1000},
    };
    if (min_ms >= max_ms)
        return error_raise(err, &CONFIG_ERROR,
                           "election_timeout_ms.min: %" PRId64 " is not below max, which is %" PRId64, min_ms, max_ms);
    for (size_t i = 0; i < sizeof LIMITS / sizeof LIMITS[0]; i++)
        if (LIMITS[i].number > LIMITS[i].max)
            return error_raise(err, &CONFIG_ERROR,
                               "%s: %" PRId64 " is too %s; with %s at %" PRId64 " it must be at most %" PRId64,
                               LIMITS[i].key, LIMITS[i].number, LIMITS[i].excess, LIMITS[i].other_key,
                               LIMITS[i].other_number, LIMITS[i].max);
    return true;
}

static int compare_ids(const void *one, const void *other)
{
    raft_id a = ((const struct member *)one)->id, b = ((const struct member *)other)->id;
    return (a > b) - (a < b);
}

/* Decides which member this node is. id: from the command line; 0: as the file says. */
static bool choose_id(struct config *config, raft_id id, struct mailraft_error *err)
{
    if (id != 0)
        config->node.id = id;
    if (config->node.id == 0)
        return error_raise(err, &CONFIG_ERROR,
                           "id: is missing; write which member this node is, or start it with --id N");
    const struct members *members = &config->node.members;
    if (members_find(members, config->node.id) >= 0)
        return true;
    char ids[MEMBERS_MAX * 12 + 1] = "";
    for (int i = 0; i < members->count; i++)
        snprintf(ids + strlen(ids), sizeof ids - strlen(ids), "%s%d", i > 0 ? ", " : "", members->list[i].id);
    return error_raise(err, &CONFIG_ERROR, "id: %d%s is no member; cluster.members lists %s", config->node.id,
                       id != 0 ? " (from --id)" : "", ids);
}

static int64_t at_most(int64_t max, int64_t number)
{
    return number > max ? max : number;
}

static size_t at_least(size_t min, size_t number)
{
    return number < min ? min : number;
}

/* Fills in what follows from other settings. */
static void complete(struct config *config)
{
    struct node_settings *node = &config->node;
    struct sessions_settings *sessions = &config->service.sessions;
    struct clients_settings *clients = &config->service.clients;
    const struct member *self = &node->members.list[members_find(&node->members, node->id)];
    node->feature_highest = FEATURE_HIGHEST;
    node->lease_level = FEATURE_TYPES;
    /* An operator who names an older level keeps the way back to a program that knows no tags. */
    node->format_allowed = node->feature_allowed == 0 || node->feature_allowed >= FEATURE_ANSWERS ? FORMAT_HIGHEST : 0;
    if (node->feature_allowed == 0)
        node->feature_allowed = FEATURE_HIGHEST;
    if (node->listen.port == 0)
        node->listen = self->peer;
    if (clients->listen.port == 0)
        clients->listen = self->client;
    if (config->listen_admin.port == 0)
        config->listen_admin = self->admin;
    if (!config->reads_by_lease)
        node->lease_us = 0;
    else if (node->lease_us == 0)
        node->lease_us = (uint32_t)(2 * node->heartbeat_us);
    if (node->entry_bytes_max == 0)
        node->entry_bytes_max = (size_t)at_most(ENTRY_BYTES_USUAL, largest_entry((int64_t)node->segment_bytes));
    if (sessions->request_bytes_max == 0)
        sessions->request_bytes_max = node->entry_bytes_max / 2;
    if (sessions->script_timeout_us == 0)
        sessions->script_timeout_us = at_most(SCRIPT_TIMEOUT_US, node->machine_stall_us / 2);
    sessions->id = node->id;
    strcpy(sessions->cluster_name, node->cluster_name);
    sessions->members = node->members;
    sessions->client = self->client.port != 0 ? self->client : clients->listen;
    sessions->connections_max = clients->connections_max;
    sessions->leader_timeout_us = 2 * node->election_timeout_max_us;
    sessions->flight_bytes_max = at_least(16 * MIB, 4 * sessions->request_bytes_max);
    clients->too_many = WORDS_TOO_MANY;
    clients->needs_tls = WORDS_NEEDS_TLS;
    clients->input_bytes_max = at_least(64 * MIB, 4 * sessions->request_bytes_max);
    clients->output_total_max = at_least(256 * MIB, 4 * clients->output_bytes_max);
    config->service.feature_highest = FEATURE_HIGHEST;
}

/* ---- Memory ---- */

/* Returns how much memory requests and answers may take, those of other members' clients included. */
static uint64_t buffer_bytes(const struct config *config)
{
    const struct clients_settings *clients = &config->service.clients;
    return clients->input_bytes_max + clients->output_total_max + config->node.log_cache_bytes +
           (uint64_t)config->node.members.count * config->service.sessions.flight_bytes_max;
}

/* By default, the data may take two fifths of what the buffers leave. If clients keep setting and deleting values of
 * different sizes, the gaps between values take as much memory again. The last fifth is for large answers: it
 * is half of output_excess_max, beyond which reads wait (net/clients.h). The other half is for pops, which free as much
 * of the data as they add to the output. */
bool config_fit_memory(struct config *config, uint64_t available)
{
    size_t *max = &config->node.memory_bytes_max;
    uint64_t buffers = buffer_bytes(config), rest = available > buffers ? available - buffers : 0;
    uint64_t usual = at_least(at_least(MIB, available / 8), rest / 5 * 2);
    if (*max == 0)
        *max = usual;
    config->service.sessions.memory_bytes_max = *max;
    config->service.clients.output_excess_max = *max;
    return *max <= at_least(usual, rest / 2) || *max + LARGE_VALUES_BYTES <= rest;
}

/* ---- Paths ---- */

/* Makes all paths absolute. path: the config's, because a relative one starts from its folder. */
static bool set_paths(struct json_object *object, const char *path, struct config *config, struct mailraft_error *err)
{
    const char *data_dir = json_object_get_string(json_object_object_get(object, "data_dir"));
    if (data_dir == NULL)
        return error_raise(err, &CONFIG_ERROR,
                           "data_dir: is missing; write the folder for this node's data, such as \"data/{id}\"");
    const struct {
        const char *key;
        char *field;
    } PATHS[] = {
        {"data_dir", config->node.data_dir},         {"tls.cert_file", config->tls_files.certificate},
        {"tls.key_file", config->tls_files.key},     {"tls.ca_file", config->tls_files.authorities},
        {"requirepass.file", config->password.file}, {"cluster.secret.file", config->cluster_secret.file},
    };
    config->paths = (struct config_paths){.config_file = path, .id = config->node.id};
    for (size_t i = 0; i < sizeof PATHS / sizeof *PATHS; i++) {
        const char *text = i == 0 ? data_dir : PATHS[i].field;
        if (text[0] != '\0' && !config_path_resolve(&config->paths, PATHS[i].key, text, PATHS[i].field, err))
            return false;
    }
    return true;
}

/* ---- The file ---- */

static bool read_settings(struct json_object *object, const char *path, raft_id id, struct config *config,
                          struct mailraft_error *err)
{
    struct members *members = &config->node.members;
    memset(config, 0, sizeof *config);
    config->path = path;
    set_defaults(TOP, config);
    if (!read_object("", object, TOP, config, err))
        return false;
    complete_port(config, &config->node.port);
    complete_port(config, &config->service.clients.port);
    if (!check_members(config, err))
        return false;
    qsort(members->list, (size_t)members->count, sizeof members->list[0], compare_ids);
    if (!choose_id(config, id, err) || !set_paths(object, path, config, err))
        return false;
    complete(config);
    return check_listen(config, err) && check_numbers(config, err);
}

static bool read_json(const char *text, size_t size, const char *path, raft_id id, struct config *config,
                      struct mailraft_error *err)
{
    if (size > CONFIG_BYTES_MAX)
        return error_raise(err, &CONFIG_ERROR, "is larger than %d bytes", CONFIG_BYTES_MAX);
    if (strncmp(text, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0) {
        text += strlen(BYTE_ORDER_MARK);
        size -= strlen(BYTE_ORDER_MARK);
    }
    if (!json_strict_check(text, size, err))
        return false;
    struct json_object *object = json_tokener_parse(text);
    bool good = json_object_is_type(object, json_type_object)
                    ? read_settings(object, path, id, config, err)
                    : error_raise(err, &CONFIG_ERROR, "the file must be one object: {...}");
    json_object_put(object);
    return good;
}

bool config_read(const char *path, raft_id id, struct config *config, struct mailraft_error *err)
{
    char *text = memory_new(CONFIG_BYTES_MAX + 1);
    size_t size = 0;
    struct disk_file *file = disk_open(path, DISK_READ, err);
    bool good = file != NULL && disk_read(file, 0, text, CONFIG_BYTES_MAX + 1, &size, err);
    disk_close(file);
    if (!good && err->os_errno == ESPIPE) /* a pipe or a terminal */
        error_raise(err, &CONFIG_ERROR, "%s is not a regular file", path);
    else if (!good)
        err->class = &CONFIG_ERROR; /* instead of STORAGE_ERROR, which would blame the data folder */
    else
        good = read_json(text, size, path, id, config, err) || error_prefix(err, "%s", path);
    memory_free(text);
    return good;
}

bool config_peers_exposed(const struct config *config)
{
    bool exposed = config->node.listen.port != 0 && !address_is_loopback(&config->node.listen);
    for (int i = 0; i < config->node.members.count; i++)
        exposed = exposed || !address_is_loopback(&config->node.members.list[i].peer);
    return exposed && !config->node.port.required && !is_given(&config->cluster_secret);
}
