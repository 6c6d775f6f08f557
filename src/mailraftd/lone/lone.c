#include "mailraftd/lone/lone.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include <json-c/json.h>
#include <sodium.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "base/notice.h"
#include "config/address.h"
#include "data/keyspace.h"
#include "mailraftd/credentials.h"
#include "mailraftd/lone/ephemeral.h"
#include "mailraftd/lone/ports.h"
#include "mailraftd/supervisor.h"
#include "mailraftd/words.h"
#include "resp/number.h"
#include "store/users/acl_user.h"

#define CLUSTER_NAME "mailraft"
#define HOSTS_MAX    ((1 + ADDRESSES_MAX) / 2) /* of `bind`; each may have two ports */

struct translation {
    const struct redis_conf *conf;
    struct lone *lone;
    struct json_object *object;
    struct json_object *member; /* this node in cluster.members */
    bool has_password;
    bool is_ephemeral;
    bool is_open; /* protected mode is off */
    bool denies;  /* without a password, the node listens for other machines only to tell them so */
    struct mailraft_error *err;
    bool only_checks; /* no port is reserved */
};

/* ---- Tools ---- */

/* Puts a value into the config, which takes it over. key: such as "tls.cert_file". */
static void put(struct translation *work, const char *key, struct json_object *value)
{
    config_keys_put(work->object, key, value);
}

static const char *value_of(const struct translation *work, const char *name)
{
    return redis_conf_value(work->conf, name);
}

static bool is(const struct translation *work, const char *name, const char *value)
{
    return redis_conf_is(work->conf, name, value);
}

/* Refuses a directive that was given. */
#define REFUSE(work, name, ...) redis_conf_refuse(redis_conf_find((work)->conf, name), (work)->err, __VA_ARGS__)

/* Warns that a directive which was given has another effect than in Redis. */
static void warn(const struct translation *work, const char *name, const char *difference)
{
    const struct given_directive *given = redis_conf_find(work->conf, name);
    notice_warn("%s \"%.200s\": %s", given->place, given->value, difference);
}

/* Returns the position of a directive's value among some words, which end with NULL. Raises an error and returns -1 if
 * it is none of them. */
static int choose(struct translation *work, const char *name, const char *const *choices)
{
    char list[200] = "";
    for (int i = 0; choices[i] != NULL; i++) {
        if (is(work, name, choices[i]))
            return i;
        const char *joint = choices[i + 1] != NULL ? ", " : " or ";
        snprintf(list + strlen(list), sizeof list - strlen(list), "%s%s", i > 0 ? joint : "", choices[i]);
    }
    REFUSE(work, name, "expected %s", list);
    return -1;
}

/* Writes the absolute path that a directive means, or an empty text if it names none. */
static bool find_path(struct translation *work, const char *name, char path[DISK_PATH_MAX])
{
    const char *text = value_of(work, name);
    bool is_whole = text[0] == '/' || text[0] == '\0';
    return snprintf(path, DISK_PATH_MAX, "%s%s%s", is_whole ? "" : work->lone->dir, is_whole ? "" : "/", text) <
               CONFIG_PATH_MAX ||
           error_raise(work->err, &CONFIG_ERROR, "the path of %s is too long", name);
}

static bool put_whole_path(struct translation *work, const char *key, const char *path)
{
    put(work, key, json_object_new_string(path));
    return strstr(path, "{id}") == NULL || /* the config would put a 1 there */
           error_raise(work->err, &CONFIG_ERROR, "the path %s must not contain {id}", path);
}

static bool put_path(struct translation *work, const char *key, const char *name)
{
    char path[DISK_PATH_MAX];
    return find_path(work, name, path) && put_whole_path(work, key, path);
}

/* ---- Directives that are not translated ---- */

static bool is_usual(const struct given_directive *given)
{
    return directive_is_usual(given->directive, given->value);
}

/* Returns whether this is the line that CONFIG REWRITE adds to each file, and says no more than `requirepass` does. */
static bool is_usual_user(const struct translation *work, const struct given_directive *given)
{
    static const char *const NEEDLESS[] = {" sanitize-payload ", " alldbs "}; /* which only some versions write */
    const char *password = value_of(work, "requirepass");
    uint8_t hash[crypto_hash_sha256_BYTES];
    char login[2 * sizeof hash + 2] = "nopass", usual[200], line[200];
    if (password[0] != '\0') {
        crypto_hash_sha256(hash, (const uint8_t *)password, strlen(password));
        login[0] = '#';
        sodium_bin2hex(login + 1, sizeof login - 1, hash, sizeof hash);
    }
    snprintf(usual, sizeof usual, "default on %s ~* &* +@all", login);
    snprintf(line, sizeof line, "%s", given->value);
    for (size_t i = 0; i < sizeof NEEDLESS / sizeof *NEEDLESS; i++) {
        char *word = strstr(line, NEEDLESS[i]);
        size_t length = strlen(NEEDLESS[i]) - 1;
        if (word != NULL)
            memmove(word, word + length, strlen(word + length) + 1);
    }
    return strcmp(line, usual) == 0;
}

/* Returns the length of NAME if this is `rename-command NAME ""`, and otherwise 0. */
static size_t forbidden_length(const struct given_directive *given)
{
    size_t length = strcspn(given->value, " ");
    const char *rest = given->value + length;
    bool is_empty = strcmp(rest, " ") == 0 || strcmp(rest, " \"\"") == 0 || strcmp(rest, " ''") == 0;
    return given->directive == directive_find("rename-command") && is_empty ? length : 0;
}

static bool check_refused(const struct translation *work)
{
    for (const struct given_directive *given = work->conf->first; given != NULL; given = given->next)
        if (given->directive->treatment == DIRECTIVE_REFUSED && !is_usual(given) && forbidden_length(given) == 0)
            return redis_conf_refuse(given, work->err, "is not supported: %s", given->directive->reason);
    return true;
}

static void print_warnings(const struct translation *work)
{
    for (const struct given_directive *given = work->conf->first; given != NULL; given = given->next)
        if (directive_needs_warning(given->directive, given->value))
            notice_warn("%s is ignored: %s", given->place, given->directive->reason);
    if (!work->is_ephemeral && is(work, "save", "") && is(work, "appendonly", "no") &&
        redis_conf_find(work->conf, "appendonly") != NULL)
        notice_warn("despite save \"\" and appendonly no, every write is stored on disk and "
                    "is still there after a restart. For a throwaway server, use --ephemeral yes or "
                    "MAILRAFT_EPHEMERAL=yes");
}

/* ---- Files and the process ---- */

static bool is_set(const char *value)
{
    return value != NULL && value[0] != '\0';
}

/* The directive takes precedence over the variable, so that a config can insist on keeping its data. */
static bool translate_ephemeral(struct translation *work)
{
    const char *mode = getenv("MAILRAFT_EPHEMERAL");
    if (!is_set(mode) || redis_conf_find(work->conf, "ephemeral") != NULL)
        mode = value_of(work, "ephemeral");
    work->is_ephemeral = strcasecmp(mode, "yes") == 0;
    if (!work->is_ephemeral)
        put(work, "history_ms", json_object_new_int(24 * 3600 * 1000)); /* for mailraft undo */
    return work->is_ephemeral || strcasecmp(mode, "no") == 0 ||
           error_raise(work->err, &CONFIG_ERROR, "MAILRAFT_EPHEMERAL \"%.40s\": expected yes or no", mode);
}

/* Like Redis, refuses a folder that is missing. After a typing error or a failed mount, the node would start empty. */
static bool translate_dir(struct translation *work)
{
    char *path = work->lone->dir, data_dir[DISK_PATH_MAX + sizeof "/" REDIS_DIR_FOLDER];
    const char *dir = value_of(work, "dir");
    struct stat status;
    if (realpath(dir != NULL ? dir : ".", path) == NULL || stat(path, &status) != 0)
        return dir != NULL ? REFUSE(work, "dir", "%s; create that directory, or choose another one", strerror(errno))
                           : error_raise_os(work->err, &CONFIG_ERROR, "Couldn't find the current directory");
    if (!S_ISDIR(status.st_mode))
        return REFUSE(work, "dir", "is not a directory");
    snprintf(data_dir, sizeof data_dir, "%s/" REDIS_DIR_FOLDER, strcmp(path, "/") == 0 ? "" : path);
    return put_whole_path(work, "data_dir", data_dir) && put_whole_path(work, "take_over.dir", path);
}

static void translate_files(struct translation *work)
{
    put(work, "take_over.appendonly", json_object_new_boolean(is(work, "appendonly", "yes")));
    for (const struct given_directive *given = work->conf->first; given != NULL; given = given->next) {
        struct config_row row = directive_setting(given->directive);
        if (row.scope == SCOPE_LONE && row.key->kind == KEY_PATH && given->value[0] != '\0')
            put(work, row.path, json_object_new_string(given->value));
    }
}

/* Valkey takes any text, and no zone is worth a refused start. */
static void translate_zone(struct translation *work)
{
    struct placement placement = {.has_priority = false};
    if (!placement_set_zone(&placement, value_of(work, "availability-zone")))
        warn(work, "availability-zone", "is ignored, because it " WRONG_ZONE);
    else if (placement.zone[0] != '\0')
        put(work, "zone", json_object_new_string(placement.zone));
}

/* Redis also has the words now and force, which change nothing here. */
static enum last_dump last_dump_of(const struct redis_conf *conf, const char *directive)
{
    const char *words = redis_conf_value(conf, directive);
    return strcasestr(words, "nosave") != NULL ? LAST_DUMP_NEVER
           : strcasestr(words, "save") != NULL ? LAST_DUMP_ALWAYS
                                               : LAST_DUMP_IF_RENEWED;
}

static bool translate_process(struct translation *work)
{
    static const char *const SUPERVISORS[] = {"no", "auto", "systemd", NULL};
    static const char *const REDIS_LEVELS[] = {"debug", "verbose", "notice", "warning", "nothing", NULL};
    static const char *const LEVELS[] = {"debug", "debug", "info", "warn", "error"};
    struct daemon_settings *daemon = &work->lone->daemon;
    int level = choose(work, "loglevel", REDIS_LEVELS);
    if (level < 0 || choose(work, "supervised", SUPERVISORS) < 0)
        return false;
    translate_zone(work);
    put(work, "log.level", json_object_new_string(LEVELS[level]));
    if (is(work, "log-format", "json"))
        put(work, "log.format", json_object_new_string("json"));
    else if (!is(work, "log-format", "legacy"))
        warn(work, "log-format", "is ignored, because the only other format is json");
    /* The end of a container's first process would end the container. */
    bool is_supervised = (!is(work, "supervised", "no") && supervisor_exists()) || getpid() == 1;
    daemon->detaches = is(work, "daemonize", "yes") && !is_supervised;
    daemon->dir = work->is_ephemeral ? NULL : work->lone->dir;
    return find_path(work, "pidfile", daemon->pid_file) && find_path(work, "logfile", daemon->log_file);
}

/* ---- Who may connect ---- */

/* The image names a password that counts only if the node has no other one. */
static bool take_default_password(struct translation *work)
{
    const char *file = getenv("MAILRAFT_DEFAULT_PASSWORD_FILE");
    work->has_password = is_set(file) || is_set(getenv("MAILRAFT_DEFAULT_PASSWORD"));
    if (is_set(file))
        return put_whole_path(work, "requirepass.file", file);
    if (work->has_password)
        put(work, "requirepass.env", json_object_new_string("MAILRAFT_DEFAULT_PASSWORD"));
    return true;
}

static bool translate_password(struct translation *work)
{
    const char *text = value_of(work, "requirepass"), *file = getenv("MAILRAFT_PASSWORD_FILE");
    const char *variable = getenv("MAILRAFT_PASSWORD");
    work->has_password = is_set(text) || is_set(file) || is_set(variable);
    if (is_set(text) + is_set(file) + is_set(variable) > 1)
        return error_raise(work->err, &CONFIG_ERROR,
                           "set only one of requirepass, MAILRAFT_PASSWORD and MAILRAFT_PASSWORD_FILE");
    if (!work->has_password && (file != NULL || variable != NULL)) /* a secret has probably failed to arrive */
        return error_raise(work->err, &CONFIG_ERROR, "MAILRAFT_PASSWORD%s is empty; give it a value, or unset it",
                           variable != NULL ? "" : "_FILE");
    if (!work->has_password)
        return take_default_password(work);
    if (is_set(text))
        put(work, "requirepass", json_object_new_string(text));
    if (is_set(variable))
        put(work, "requirepass.env", json_object_new_string("MAILRAFT_PASSWORD"));
    return !is_set(file) || put_whole_path(work, "requirepass.file", file);
}

/* The line that CONFIG REWRITE adds is skipped, because it would undo ACL SETUSER default at each startup. */
static bool read_users(struct translation *work)
{
    struct lone *lone = work->lone;
    const char *variable = getenv("MAILRAFT_DEFAULT_ACLFILE");
    if (!find_path(work, "aclfile", lone->aclfile))
        return false;
    if (lone->aclfile[0] == '\0' && is_set(variable) && realpath(variable, lone->aclfile) == NULL)
        return error_raise_os(work->err, &CONFIG_ERROR, "Couldn't open %s", variable);
    for (const struct given_directive *given = work->conf->first; given != NULL; given = given->next) {
        if (given->directive != directive_find("user") || is_usual_user(work, given))
            continue;
        if (lone->aclfile[0] != '\0')
            return redis_conf_refuse(given, work->err, "cannot be used with an aclfile; move the user into that file");
        if (!user_list_add(&lone->users, text_from(given->value), work->err))
            return error_prefix(work->err, "%s", given->place);
    }
    struct stat status;
    if (work->only_checks && stat(lone->aclfile, &status) == 0 && !S_ISREG(status.st_mode)) /* a pipe would block */
        return true;
    return lone->aclfile[0] == '\0' || user_list_add_file(&lone->users, lone->aclfile, work->err);
}

/* As in Redis, protected mode ends if the default user is declared with a password, or is off. */
static bool translate_users(struct translation *work)
{
    if (!read_users(work))
        return false;
    struct text line = user_list_find(&work->lone->users, text_from(ACL_DEFAULT_NAME));
    struct acl_user *user = line.size > 0 ? acl_user_read(line) : NULL;
    if (user != NULL && (!user->is_on || !user->needs_no_password) && !work->has_password) {
        work->has_password = work->lone->is_guarded_by_users = true;
        put(work, "trusted_network", json_object_new_boolean(true)); /* a JSON config knows only requirepass */
    }
    acl_user_free(user);
    return true;
}

static bool declare_users(const struct translation *work, struct config *config)
{
    const struct lone *lone = work->lone;
    struct sessions_settings *sessions = &config->service.sessions;
    sessions->aclfile = lone->aclfile[0] != '\0' ? lone->aclfile : NULL;
    sessions->declared_users = sessions->aclfile != NULL || user_list_count(&lone->users) > 0 ? &lone->users : NULL;
    return !lone->users.has_database_rule || config->node.feature_allowed >= FEATURE_TEAMS ||
           REFUSE(work, "feature-level-max", "users with rules about databases need level %d", FEATURE_TEAMS);
}

/* The variable can only open the node, so that it never closes one whose directives open it. */
static bool translate_protection(struct translation *work)
{
    const char *mode = getenv("MAILRAFT_PROTECTED_MODE");
    if (!is_set(mode))
        mode = "yes";
    work->is_open = is(work, "protected-mode", "no") || strcasecmp(mode, "no") == 0;
    work->denies = strcasecmp(mode, "deny") == 0 && !work->is_open && !work->has_password;
    if (work->is_open)
        put(work, "trusted_network", json_object_new_boolean(true));
    return strcasecmp(mode, "yes") == 0 || strcasecmp(mode, "no") == 0 || strcasecmp(mode, "deny") == 0 ||
           error_raise(work->err, &CONFIG_ERROR, "MAILRAFT_PROTECTED_MODE \"%.40s\": expected yes, no or deny", mode);
}

static bool names_other_protocols(const char *words)
{
    return strcasecmp(words, "TLSv1.2 TLSv1.3") != 0 && strcasecmp(words, "TLSv1.3 TLSv1.2") != 0 && words[0] != '\0';
}

static bool translate_tls(struct translation *work)
{
    static const char *const CHECKS[] = {"yes", "no", "optional", NULL};
    if (choose(work, "tls-auth-clients", CHECKS) < 0)
        return false;
    if (is(work, "tls-port", "0"))
        return true;
    bool checks = is(work, "tls-auth-clients", "yes"), has_authority = !is(work, "tls-ca-cert-file", "");
    if (is(work, "tls-cert-file", "") || is(work, "tls-key-file", ""))
        return REFUSE(work, "tls-port", "needs tls-cert-file and tls-key-file");
    if (checks && !has_authority)
        return REFUSE(work, "tls-port", "needs tls-ca-cert-file, or tls-auth-clients no");
    if (!is(work, "tls-protocols", "") && strcasestr(value_of(work, "tls-protocols"), "TLSv1.2") == NULL)
        return REFUSE(work, "tls-protocols", "is not supported: TLS 1.2 and 1.3 are always accepted");
    if (names_other_protocols(value_of(work, "tls-protocols")))
        warn(work, "tls-protocols", "the node always accepts TLS 1.2 and 1.3, and no other versions");
    if (is(work, "tls-auth-clients", "optional"))
        warn(work, "tls-auth-clients", "the node does not request client certificates, so it verifies none");
    put(work, "tls.peers", json_object_new_boolean(false));
    put(work, "tls.client_certificates", json_object_new_boolean(checks));
    return put_path(work, "tls.cert_file", "tls-cert-file") && put_path(work, "tls.key_file", "tls-key-file") &&
           put_path(work, "tls.ca_file", has_authority ? "tls-ca-cert-file" : "tls-cert-file");
}

/* ---- Addresses ---- */

struct hosts {
    int count;
    struct address list[HOSTS_MAX]; /* without ports */
};

static bool may_serve_others(const struct translation *work)
{
    return work->has_password || work->is_open;
}

/* word: one of `bind`. A - before it allows the machine to lack the address. */
static bool add_host(struct translation *work, const char *word, struct hosts *hosts)
{
    struct address address = {.port = 0};
    const char *host = word + (word[0] == '-');
    host = strcmp(host, "*") == 0 ? "0.0.0.0" : strcmp(host, "::*") == 0 ? "::" : host;
    if (snprintf(address.host, sizeof address.host, "%s", host) >= (int)sizeof address.host)
        return REFUSE(work, "bind", "has a name that is too long");
    for (int i = 0; i < hosts->count; i++)
        if (address_same(&hosts->list[i], &address))
            return true;
    if (word[0] == '-' && !ports_is_here(&address)) {
        if (strcmp(host, "::") != 0 && strcmp(host, "::1") != 0) /* a machine without IPv6 is no surprise */
            notice_warn("%s: an optional address (one that begins with -) does not exist on this "
                        "machine, and is skipped",
                        redis_conf_find(work->conf, "bind")->place);
        return true;
    }
    if (hosts->count == HOSTS_MAX)
        return REFUSE(work, "bind", "may have at most %d addresses", HOSTS_MAX);
    hosts->list[hosts->count++] = address;
    bool needs_certificate = is(work, "port", "0") && is(work, "tls-auth-clients", "yes");
    if (address_is_loopback(&address) || may_serve_others(work))
        return true;
    if (needs_certificate && value_of(work, "bind") != NULL)
        return true;
    if (work->denies)
        put(work, "protected_mode", json_object_new_boolean(true));
    return work->denies || REFUSE(work, "bind",
                                  "%s is reachable from other machines, but no password is set; set requirepass or "
                                  "MAILRAFT_PASSWORD, or use --protected-mode no if only trusted machines can reach it",
                                  host);
}

/* Without `bind`, Redis serves other machines if it has a password or is not in protected mode. So does this node. */
static bool find_hosts(struct translation *work, struct hosts *hosts)
{
    const char *text = value_of(work, "bind");
    if (text == NULL)
        text = may_serve_others(work) || work->denies ? "* -::*" : "127.0.0.1";
    char *words = strcpy(memory_new(strlen(text) + 1), text), *rest = words;
    bool good = true;
    for (const char *word; good && (word = strtok_r(rest, " \t", &rest)) != NULL;)
        good = add_host(work, word, hosts);
    memory_free(words);
    return good;
}

static bool find_port(struct translation *work, const char *name, uint16_t *port)
{
    long long number = strtoll(value_of(work, name), NULL, 10);
    *port = (uint16_t)number;
    return *port == number || REFUSE(work, name, "expected a number from 0 to 65535");
}

static struct json_object *address_new(struct address address, uint16_t port)
{
    char text[ADDRESS_TEXT_MAX];
    address.port = port;
    return json_object_new_string(address_format(&address, text, sizeof text));
}

/* Lets the node listen at each host. plain_port: a second port, if the first has TLS; otherwise 0. */
static void put_addresses(struct translation *work, const struct hosts *hosts, uint16_t port, uint16_t plain_port)
{
    struct address own = hosts->list[0];
    if (!address_is_one_machine(&own)) {
        put(work, "listen.client", address_new(own, port));
        snprintf(own.host, sizeof own.host, "%s", strchr(own.host, ':') != NULL ? "::1" : "127.0.0.1");
    }
    json_object_object_add(work->member, "client", address_new(own, port));
    struct json_object *also = json_object_new_array();
    for (int i = 0; i < hosts->count; i++) {
        if (i > 0)
            json_object_array_add(also, address_new(hosts->list[i], port));
        if (plain_port != 0)
            json_object_array_add(also, address_new(hosts->list[i], plain_port));
        if (address_same(&hosts->list[i], &(struct address){.host = "::"}))
            put(work, "listen.ipv6_only", json_object_new_boolean(true));
    }
    if (json_object_array_length(also) > 0)
        put(work, "listen.also", also);
    else
        json_object_put(also);
    if (plain_port != 0)
        put(work, "tls.plain_port", json_object_new_int(plain_port));
}

static bool translate_socket(struct translation *work)
{
    if (is(work, "unixsocket", ""))
        return true;
    if (!is(work, "unixsocketperm", "0"))
        put(work, "listen.unix_mode", json_object_new_string(value_of(work, "unixsocketperm")));
    return put_path(work, "listen.unix", "unixsocket");
}

static bool translate_addresses(struct translation *work)
{
    struct hosts hosts = {.count = 0};
    struct address peer = {"127.0.0.1", .port = 0};
    uint16_t port, tls_port;
    if (!find_port(work, "port", &port) || !find_port(work, "tls-port", &tls_port))
        return false;
    if (port != 0 && port == tls_port)
        return REFUSE(work, "tls-port", "is the same as the non-TLS port; add --port 0, or choose another port");
    if ((port != 0 || tls_port != 0) && !find_hosts(work, &hosts))
        return false;
    if (hosts.count == 0 && is(work, "unixsocket", ""))
        return error_raise(work->err, &CONFIG_ERROR,
                           "no client port or socket is configured; set port and bind, tls-port, or unixsocket");
    do {
        if (work->only_checks)
            peer.port++;
        else if (!ports_reserve(&peer, work->err))
            return false;
    } while (peer.port == port || peer.port == tls_port);
    json_object_object_add(work->member, "peer", address_new(peer, peer.port));
    if (hosts.count > 0)
        put_addresses(work, &hosts, tls_port != 0 ? tls_port : port, tls_port != 0 ? port : 0);
    return translate_socket(work);
}

/* ---- The rest ---- */

/* Gives a setting the value of its directive. A flag that has its default is left out, for --print-config. */
static bool copy_value(struct translation *work, const struct given_directive *given)
{
    struct config_row row = directive_setting(given->directive);
    const char *name = given->directive->names, *value = given->value;
    int64_t number = row.key->kind == KEY_CHOICE ? choose(work, name, row.key->choices) : 0;
    if (number < 0)
        return false;
    if (row.key->is_lenient && (!number_read(text_from(value), &number) || number < 0))
        warn(work, name, "is not a valid count, and is ignored");
    else if (row.key->kind != KEY_FLAG || is(work, name, row.key->initial ? "no" : "yes"))
        put(work, row.path,
            config_key_from_redis(row.key, row.key->choices != NULL ? row.key->choices[number] : value));
    return true;
}

static bool copy_values(struct translation *work)
{
    for (const struct given_directive *given = work->conf->first; given != NULL; given = given->next)
        if (given->directive->treatment == DIRECTIVE_COPIED && !copy_value(work, given))
            return false;
    return true;
}

static bool translate_data(struct translation *work)
{
    static const char *const DEBUGGERS[] = {"no", "yes", "local", NULL};
    const char *memory = value_of(work, "maxmemory");
    long long databases = strtoll(value_of(work, "databases"), NULL, 10);
    if (databases < 1 || databases > DATABASE_COUNT)
        return REFUSE(work, "databases", "is not supported: there are always %d databases", DATABASE_COUNT);
    if (databases < DATABASE_COUNT)
        warn(work, "databases", "all 16 databases remain available to clients");
    if (choose(work, "enable-debug-command", DEBUGGERS) < 0)
        return false;
    if (is(work, "enable-debug-command", "local") && may_serve_others(work))
        warn(work, "enable-debug-command", "DEBUG stays disabled, because other machines can connect");
    if (is(work, "enable-debug-command", "yes"))
        put(work, "debug_commands", json_object_new_boolean(true));
    if (memory[0] != '0' || strtoll(memory, NULL, 10) != 0)
        put(work, "max_memory_bytes", json_object_new_string(memory));
    else if (config_size_of(memory, strlen(memory)) != 0)
        warn(work, "maxmemory", "is not a whole number with an optional unit, and is treated as 0");
    return true;
}

static void translate_script_limit(struct translation *work)
{
    int64_t limit_ms = strtoll(value_of(work, "lua-time-limit"), NULL, 10);
    if (limit_ms != LUA_LIMIT_MS_USUAL)
        put(work, "lua_time_limit_ms", json_object_new_int64(limit_ms > 0 ? limit_ms : 0));
    static_assert(CONFIG_SCRIPT_MS_USUAL == 60000 && SCRIPT_MS_MAX == 300000, "the warnings tell the truth");
    if (limit_ms <= 0)
        warn(work, "lua-time-limit", "a script is still aborted and rolled back after 1 minute");
    else if (limit_ms > SCRIPT_MS_MAX)
        warn(work, "lua-time-limit", "a script is still aborted and rolled back after 5 minutes");
}

static void translate_forbidden(struct translation *work)
{
    struct mailraft_buffer names = {.bytes = NULL};
    for (const struct given_directive *given = work->conf->first; given != NULL; given = given->next)
        if (forbidden_length(given) > 0)
            buffer_print(&names, "%s%.*s", names.size > 0 ? " " : "", (int)forbidden_length(given), given->value);
    if (names.size > 0)
        put(work, "disabled_commands", json_object_new_string_len((const char *)names.bytes, (int)names.size));
    buffer_fini(&names);
}

static void put_cluster(struct translation *work)
{
    struct json_object *members = json_object_new_array();
    work->member = json_object_new_object();
    json_object_object_add(work->member, "id", json_object_new_int(1));
    json_object_array_add(members, work->member);
    put(work, "id", json_object_new_int(1));
    put(work, "cluster.name", json_object_new_string(CLUSTER_NAME));
    put(work, "cluster.members", members);
}

/* Puts the place of a directive before an error about its setting. Returns false. */
static bool blame(const struct redis_conf *conf, struct mailraft_error *err)
{
    for (const struct given_directive *given = conf->first; given != NULL; given = given->next) {
        struct config_row row = directive_setting(given->directive);
        size_t length = strlen(row.path);
        if (row.key != NULL && strncmp(err->message, row.path, length) == 0 && err->message[length] == ':')
            return error_prefix(err, "%s", given->place);
    }
    return false;
}

/* Lists the directives that a cluster cannot have. Allows a local DEBUG only now that config->written is complete,
 * because mailraft init --grow would otherwise allow it to other machines. */
static void add_lone_settings(struct translation *work, struct config *config)
{
    for (const struct given_directive *given = work->conf->first; given != NULL; given = given->next)
        if (given->directive->treatment == DIRECTIVE_LONE && !is_usual(given) && given->value[0] != '\0')
            config_name_lone(config, given->directive->names);
    if (work->is_ephemeral)
        config_name_lone(config, "ephemeral");
    if (is(work, "enable-debug-command", "local") && !may_serve_others(work)) {
        put(work, "debug_commands", json_object_new_boolean(true));
        config->service.sessions.debug_commands = true;
        config_name_lone(config, "enable-debug-command local");
    }
}

static bool translate(struct translation *work, struct config *config)
{
    put_cluster(work);
    translate_files(work);
    translate_forbidden(work);
    translate_script_limit(work);
    return check_refused(work) && translate_ephemeral(work) && translate_dir(work) && translate_process(work) &&
           translate_password(work) && translate_users(work) && translate_protection(work) && translate_tls(work) &&
           translate_addresses(work) && translate_data(work) && copy_values(work) &&
           (config_take(work->object, NULL, 0, config, work->err) || blame(work->conf, work->err)) &&
           declare_users(work, config);
}

bool lone_check(struct redis_conf *conf, const struct redis_conf *started, struct mailraft_error *err)
{
    struct config *config = memory_new(sizeof *config);
    struct translation work = {.conf = conf,
                               .lone = memory_new(sizeof *work.lone),
                               .object = json_object_new_object(),
                               .err = err,
                               .only_checks = true};
    redis_conf_copy_flags(conf, started);
    bool good = translate(&work, config) && credentials_try(config, err);
    json_object_put(work.object);
    user_list_fini(&work.lone->users);
    memory_free(work.lone);
    memory_free(config);
    return good;
}

struct json_object *lone_configure(const struct redis_conf *conf, struct lone *lone, struct config *config,
                                   struct mailraft_error *err)
{
    struct translation work = {.conf = conf, .lone = lone, .object = json_object_new_object(), .err = err};
    bool good = translate(&work, config) && (!work.is_ephemeral || ephemeral_plan(config, err));
    if (good)
        credentials_draw(&config->cluster_secret);
    if (!good || !(credentials_open(config, err) || blame(conf, err))) {
        json_object_put(work.object);
        return NULL;
    }
    config->node.is_lone = config->writes_dump = true;
    config->is_ephemeral = work.is_ephemeral;
    config->renews_dump = !work.is_ephemeral && strpbrk(redis_conf_value(conf, "save"), "0123456789") != NULL;
    config->dump_on_sigterm = last_dump_of(conf, "shutdown-on-sigterm");
    config->dump_on_sigint = last_dump_of(conf, "shutdown-on-sigint");
    config->take_over.is_standalone = true;
    config->node.history_bytes = 1024 * CONFIG_MIB; /* modest, because the user has not asked for these files */
    config->service.sessions.first.has_maxmemory = redis_conf_find(conf, "maxmemory") != NULL;
    config->service.sessions.given_directives = conf->first;
    add_lone_settings(&work, config);
    print_warnings(&work);
    if (config->service.clients.denial != NULL)
        notice_warn("no password is set, so clients on other machines are rejected. " WORDS_CURE);
    return work.object;
}
