#include "config/config_keys.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <json-c/json.h>

#include "base/line.h"
#include "base/memory.h"
#include "config/address.h"
#include "config/json_strict.h"
#include "config/suggestion.h"

#define PATH_TEXT_MAX   160 /* bytes of a path such as "cluster.members[1].peer"; a longer one is cut */
#define KEY_SHOWN_MAX   40  /* bytes of an unknown key that an error shows */
#define VALUE_SHOWN_MAX 80  /* bytes of a value that an error shows */
#define KEYS_LISTED_MAX 12  /* valid keys that an error lists */

#define BYTE_ORDER_MARK "\xef\xbb\xbf" /* Windows editors begin a file in UTF-8 with it */

/* Errors continue like this after a wrong value. The conversions get the setting's min and max. */
static const char *const WRONG[] = {
    [KEY_WHOLE] = "is invalid; expected a whole number from %" PRId64 " to %" PRId64,
    [KEY_SIZE] = "is invalid; expected a whole number from %" PRId64 " to %" PRId64,
    [KEY_MILLISECONDS] = "is invalid; expected a whole number from %" PRId64 " to %" PRId64,
    [KEY_FLAG] = "must be true or false",
    [KEY_ADDRESS] = "is not an address; expected \"host:port\", with a port from 1 to 65535",
    [KEY_ADDRESSES] = "is invalid; expected a list of %" PRId64 " to %" PRId64 " addresses: [\"host:port\", ...]",
    [KEY_REACHABLE] = "is not an address; expected \"host:port\", with a port from 1 to 65535",
    [KEY_LEVEL] = "is not a log level; expected \"error\", \"warn\", \"info\", \"debug\" or \"trace\"",
    [KEY_TEXT] = "is invalid; expected a string of %" PRId64 " to %" PRId64 " bytes",
    [KEY_NAME] = "is not a valid name; expected 1 to 64 printable ASCII characters without spaces or quotes",
    [KEY_PRIORITY] = WRONG_PRIORITY,
    [KEY_ZONE] = WRONG_ZONE,
    [KEY_VARIABLE] = "is not a variable name; expected letters, digits and _, without $ or braces",
    [KEY_MODE] = "is invalid; expected octal permissions as a string, such as \"770\"",
    [KEY_PATH] = "is invalid; expected a file path, such as \"node{id}.crt\"",
    [KEY_DATA_DIR] = "is invalid; expected a directory path, such as \"data/{id}\"",
};

static const char WRONG_SIZE_TEXT[] =
    "is invalid; expected %" PRId64 " to %" PRId64
    " bytes, as a whole number with an optional unit: k, m or g (powers of 1000), or kb, mb or gb (powers of 1024)";

static const struct config_key MEMBER[] = {
    {"id", KEY_WHOLE, KEY_IN(struct member, id), 1, INT32_MAX, .needed = "a whole number from 1 to 2147483647"},
    {"peer", KEY_REACHABLE, KEY_IN(struct member, peer),
     .needed = "the \"host:port\" at which the other nodes reach this member"},
    {"client", KEY_REACHABLE, KEY_IN(struct member, client)},
    {"admin", KEY_REACHABLE, KEY_IN(struct member, admin)},
    {"sentinel", KEY_REACHABLE, KEY_IN(struct member, sentinel)},
    {"priority", KEY_PRIORITY, KEY_IN(struct member, placement)},
    {"zone", KEY_ZONE, KEY_IN(struct member, placement)},
    {"hidden", KEY_FLAG, KEY_IN(struct member, placement.is_hidden)},
    {.name = NULL},
};

static const struct config_key SECRET_SOURCE[] = {
    {"file", KEY_PATH, KEY_IN(struct config_secret, file)},
    {"env", KEY_VARIABLE, KEY_IN(struct config_secret, env)},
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
    char text[VALUE_SHOWN_MAX + 4], reason[940];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    value_format(value, text);
    if (may_be_secret(path) || may_be_secret(text))
        strcpy(text, "the value");
    return error_raise(err, &CONFIG_ERROR, "%s: %s %s", path, text, reason);
}

/* Suggests the closest setting. Without one, lists the settings of a small table. */
static bool refuse_unknown(const char *parent, const char *name, const struct config_key *table,
                           struct mailraft_error *err)
{
    char path[PATH_TEXT_MAX], closest[SUGGESTION_MAX], known[900] = "";
    const char *dot = parent[0] != '\0' ? "." : "";
    size_t length = (size_t)snprintf(path, sizeof path, "%s%s", parent, dot);
    for (size_t i = 0; i < KEY_SHOWN_MAX && name[i] != '\0' && length < sizeof path; i++) {
        unsigned char byte = (unsigned char)name[i];
        const char *format = byte < ' ' || byte == 0x7f ? "\\u%04x" : "%c"; /* an error is one line */
        length += (size_t)snprintf(path + length, sizeof path - length, format, byte);
    }
    bool has_suggestion = suggestion_find(name, table, closest);
    const char *inner = has_suggestion && strcmp(name, closest) == 0 ? strchr(closest, '.') : NULL;
    if (inner != NULL)
        return error_raise(err, &CONFIG_ERROR,
                           "%s: unknown setting; write it as a nested object: \"%.*s\": {\"%s\": ...}", path,
                           (int)(inner - closest), closest, inner + 1);
    if (has_suggestion)
        return error_raise(err, &CONFIG_ERROR, "%s: unknown setting; did you mean \"%s%s%s\"?", path, parent, dot,
                           closest);
    for (const struct config_key *key = table; key->name != NULL; key++) {
        if (key == table + KEYS_LISTED_MAX)
            return error_raise(err, &CONFIG_ERROR, "%s: unknown setting; see settings.md in the manual", path);
        snprintf(known + strlen(known), sizeof known - strlen(known), "%s%s", key > table ? ", " : "", key->name);
    }
    return error_raise(err, &CONFIG_ERROR, "%s: unknown setting; the settings here are %s", path, known);
}

/* ---- Reading by the tables ---- */

static void put_number(const struct config_key *key, int64_t number, void *field)
{
    if (key->kind == KEY_MILLISECONDS)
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

static bool put_variable(const char *text, char name[CONFIG_ENV_MAX + 1])
{
    size_t length = strspn(text, CONFIG_VARIABLE_LETTERS);
    if (length == 0 || length > CONFIG_ENV_MAX || text[length] != '\0')
        return false;
    strcpy(name, text);
    return true;
}

static bool put_addresses(struct json_object *list, struct addresses *addresses)
{
    if (!json_object_is_type(list, json_type_array) || json_object_array_length(list) > ADDRESSES_MAX)
        return false;
    for (size_t i = 0; i < json_object_array_length(list); i++) {
        struct json_object *text = json_object_array_get_idx(list, i);
        if (!json_object_is_type(text, json_type_string) ||
            !address_parse(json_object_get_string(text), &addresses->list[addresses->count++]))
            return false;
    }
    return true;
}

static bool put_choice(const struct config_key *key, const char *text, void *field)
{
    for (int i = 0; key->choices[i] != NULL; i++)
        if (strcmp(text, key->choices[i]) == 0) {
            put_number(key, i, field);
            return true;
        }
    return false;
}

static bool refuse_choice(const char *path, struct json_object *value, const char *const *choices,
                          struct mailraft_error *err)
{
    char words[200] = "";
    for (int i = 0; choices[i] != NULL; i++) {
        const char *joint = choices[i + 1] != NULL ? ", " : " or ";
        snprintf(words + strlen(words), sizeof words - strlen(words), "%s\"%s\"", i > 0 ? joint : "", choices[i]);
    }
    return refuse(path, value, err, "is invalid; expected %s", words);
}

/* Returns the bytes of a size as redis.conf writes it, or -1 if the text is none. */
static int64_t size_of(const char *text)
{
    static const struct {
        const char *name;
        int64_t bytes;
    } UNITS[] = {{"", 1},        {"b", 1},           {"k", 1000},       {"kb", 1024},
                 {"m", 1000000}, {"mb", CONFIG_MIB}, {"g", 1000000000}, {"gb", 1024 * CONFIG_MIB}};
    size_t digits = strspn(text, "0123456789");
    int64_t number = strtoll(text, NULL, 10);
    for (size_t i = 0; digits > 0 && i < sizeof UNITS / sizeof *UNITS; i++)
        if (strcasecmp(text + digits, UNITS[i].name) == 0 && number <= INT64_MAX / UNITS[i].bytes)
            return number * UNITS[i].bytes;
    return -1;
}

int64_t config_size_of(const void *text, size_t size)
{
    char copy[32] = "";
    if (size == 0 || size >= sizeof copy)
        return -1;
    memcpy(copy, text, size);
    return strlen(copy) == size ? size_of(copy) : -1;
}

static bool is_size_text(const struct config_key *key, struct json_object *value)
{
    return key->kind == KEY_SIZE && json_object_is_type(value, json_type_string);
}

/* Stores a value in its field. Returns false if the value is wrong. */
static bool put_value(const struct config_key *key, struct json_object *value, void *field)
{
    const char *text = json_object_is_type(value, json_type_string) ? json_object_get_string(value) : "";
    int64_t number = json_object_get_int64(value);
    switch (key->kind) {
    case KEY_FLAG:
        put_number(key, number, field);
        return json_object_is_type(value, json_type_boolean);
    case KEY_ADDRESS:
    case KEY_REACHABLE:
        return address_parse(text, field);
    case KEY_ADDRESSES:
        return put_addresses(value, field);
    case KEY_CHOICE:
        return put_choice(key, text, field);
    case KEY_LEVEL:
        return log_level_from_name(text, field);
    case KEY_TEXT:
        return json_object_is_type(value, json_type_string) && snprintf(field, key->size, "%s", text) <= key->max;
    case KEY_NAME:
        return put_name(text, field);
    case KEY_PRIORITY:
        return json_object_is_type(value, json_type_int) && placement_set_priority(field, number);
    case KEY_ZONE:
        return json_object_is_type(value, json_type_string) && placement_set_zone(field, text);
    case KEY_VARIABLE:
        return put_variable(text, field);
    case KEY_MODE:
        number = strtoll(text, NULL, 8);
        put_number(key, number, field);
        return text[0] != '\0' && text[strspn(text, "01234567")] == '\0' && number <= 0777;
    case KEY_PATH:
        return text[0] != '\0' && snprintf(field, key->size, "%s", text) < CONFIG_PATH_MAX;
    case KEY_DATA_DIR:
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
        return read_object(path, value, SECRET_SOURCE, secret, err) &&
               (json_object_object_length(value) == 1 ||
                error_raise(err, &CONFIG_ERROR, "%s: needs exactly one of the keys file and env", path));
    int length = json_object_get_string_len(value);
    if (length < key->min || length > key->max)
        return refuse(path, value, err,
                      "is invalid; expected a string of %" PRId64 " to %" PRId64
                      " bytes, {\"file\": ...} or {\"env\": ...}",
                      key->min, key->max);
    strcpy(secret->text, json_object_get_string(value));
    return true;
}

/* fields: the struct that the key's offset counts from. */
static bool read_value(const char *path, struct json_object *value, const struct config_key *key, void *fields,
                       struct mailraft_error *err)
{
    void *field = (char *)fields + key->offset;
    if (key->given_offset != 0)
        ((bool *)fields)[key->given_offset] = true;
    if (key->kind == KEY_OBJECT)
        return read_object(path, value, key->inner, fields, err);
    if (key->kind == KEY_MEMBERS)
        return read_members(value, field, err);
    if (key->kind == KEY_SECRET)
        return read_secret(path, value, key, field, err);
    if (key->kind == KEY_CHOICE)
        return put_value(key, value, field) || refuse_choice(path, value, key->choices, err);
    if (!put_value(key, value, field))
        return refuse(path, value, err, is_size_text(key, value) ? WRONG_SIZE_TEXT : WRONG[key->kind], key->min,
                      key->max);
    if (key->kind == KEY_REACHABLE && !address_is_one_machine(field))
        return refuse(path, value, err,
                      "is a wildcard address, which others cannot connect to; use the member's real address here, and "
                      "put the address to bind in listen.%s of its own config",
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
            return refuse_unknown(path, lh_entry_k(entry), table, err);
    }
    for (const struct config_key *key = table; key->name != NULL; key++) {
        char key_path[PATH_TEXT_MAX];
        struct json_object *value;
        snprintf(key_path, sizeof key_path, "%s%s%s", path, path[0] != '\0' ? "." : "", key->name);
        if (json_object_object_get_ex(object, key->name, &value)) {
            if (!read_value(key_path, value, key, fields, err))
                return false;
        } else if (key->needed != NULL) {
            return error_raise(err, &CONFIG_ERROR, "%s: is missing; expected %s", key_path, key->needed);
        }
    }
    return true;
}

bool config_keys_read(struct json_object *object, const struct config_key *table, void *fields,
                      struct mailraft_error *err)
{
    CONFIG_FOR_EACH (row, table)
        if (row->key->initial != 0)
            config_key_set(row->key, row->key->initial, fields);
    return read_object("", object, table, fields, err);
}

/* ---- Single keys ---- */

/* No object in a table has a further object in it. */
const struct config_row *config_keys_list(const struct config_key *table, struct config_row rows[CONFIG_ROWS_MAX])
{
    struct config_row *row = rows;
    for (const struct config_key *outer = table; outer->name != NULL; outer++) {
        const struct config_key *key = outer->inner != NULL ? outer->inner : outer;
        do {
            assert(row + 1 < rows + CONFIG_ROWS_MAX);
            *row = (struct config_row){key, .scope = key->scope != SCOPE_CLUSTER ? key->scope : outer->scope};
            snprintf(row++->path, sizeof row->path, key != outer ? "%s.%s" : "%s", outer->name, key->name);
        } while (key != outer && (++key)->name != NULL);
    }
    return rows;
}

int64_t config_key_get(const struct config_key *key, const void *fields)
{
    const void *field = (const char *)fields + key->offset;
    int64_t number = key->size == sizeof(bool)      ? *(const bool *)field
                     : key->size == sizeof(int32_t) ? *(const int32_t *)field
                                                    : *(const int64_t *)field;
    return key->kind == KEY_MILLISECONDS ? number / 1000 : number;
}

void config_key_set(const struct config_key *key, int64_t number, void *fields)
{
    put_number(key, number, (char *)fields + key->offset);
}

struct json_object *config_key_from_redis(const struct config_key *key, const char *value)
{
    if (key->kind == KEY_WHOLE || key->kind == KEY_MILLISECONDS)
        return json_object_new_int64(strtoll(value, NULL, 10));
    return key->kind == KEY_FLAG ? json_object_new_boolean(strcasecmp(value, "yes") == 0)
                                 : json_object_new_string(value);
}

/* Returns the object that has the key of a path, and leaves only that key's name in *path. */
static struct json_object *parent_of(struct json_object *object, const char **path, bool creates)
{
    char name[32];
    const char *dot = strchr(*path, '.');
    if (dot == NULL)
        return object;
    snprintf(name, sizeof name, "%.*s", (int)(dot - *path), *path);
    *path = dot + 1;
    if (creates && !json_object_object_get_ex(object, name, NULL))
        json_object_object_add(object, name, json_object_new_object());
    return json_object_object_get(object, name);
}

struct json_object *config_keys_find(struct json_object *object, const char *path)
{
    struct json_object *parent = parent_of(object, &path, false);
    return json_object_object_get(parent, path);
}

void config_keys_put(struct json_object *object, const char *path, struct json_object *value)
{
    struct json_object *parent = parent_of(object, &path, true);
    json_object_object_add(parent, path, value);
}

/* ---- The text ---- */

struct json_object *config_keys_parse(const char *text, size_t size, struct mailraft_error *err)
{
    if (size > CONFIG_BYTES_MAX) {
        error_raise(err, &CONFIG_ERROR, "is larger than %d bytes", CONFIG_BYTES_MAX);
        return NULL;
    }
    if (strncmp(text, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0) {
        text += strlen(BYTE_ORDER_MARK);
        size -= strlen(BYTE_ORDER_MARK);
    }
    if (!json_strict_check(text, size, err))
        return NULL;
    struct json_object *object = json_tokener_parse(text);
    if (json_object_is_type(object, json_type_object))
        return object;
    json_object_put(object);
    error_raise(err, &CONFIG_ERROR, "the file must contain one JSON object: {...}");
    return NULL;
}

struct json_object *config_keys_parse_file(const char *path, struct mailraft_error *err)
{
    char *text = memory_new(CONFIG_BYTES_MAX + 1);
    size_t size = 0;
    struct disk_file *file = disk_open(path, DISK_READ, err);
    bool good = file != NULL && disk_read(file, 0, text, CONFIG_BYTES_MAX + 1, &size, err);
    disk_close(file);
    struct json_object *object = good ? config_keys_parse(text, size, err) : NULL;
    memory_free(text);
    if (!good && err->os_errno == ESPIPE) /* a pipe or a terminal */
        error_raise(err, &CONFIG_ERROR, "%s is not a regular file", path);
    else if (!good)
        err->class = &CONFIG_ERROR; /* instead of STORAGE_ERROR, which would blame the data folder */
    else if (object == NULL)
        error_prefix(err, "%s", path);
    return object;
}
