#include "tool/contact.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "config/address.h"
#include "tool/scouts.h"

#define NEAR_CONFIG     "mailraft.json"
#define INIT_FOLDER     "mailraft-cluster"
#define INIT_CONFIG     "node1/" NEAR_CONFIG /* in the folder of init */
#define SYSTEM_CONFIG   "/etc/mailraft/mailraft.json"
#define SERVICE_OPTIONS "/etc/default/mailraft"
#define DEFAULT_URL     "redis://127.0.0.1:6379"

#define CONNECT_S 3  /* a dead machine delays the attempt at the next one by this much */
#define SILENCE_S 10 /* longer than a node without a leader takes to say so, by default */

const struct tool_option CONTACT_OPTIONS[] = {
    {"config", "FILE", "a node's config file. Default: ./" NEAR_CONFIG ", then " SYSTEM_CONFIG},
    {"id", "N", "the id of the local node. Default: from the config, or from " SERVICE_OPTIONS ""},
    {"node", "HOST:PORT", "connect only to this node, using the password and TLS settings from the config"},
    {"url", "URL", "redis://[USER@]HOST[:PORT], rediss://... for TLS, or unix://PATH. Default: $MAILRAFT_URL"},
    {"user", "NAME", "log in as this user"},
    {"password-file", "FILE", "read the password from FILE (- for stdin) instead of the config or $REDISCLI_AUTH"},
    {"tls-ca", "FILE", "connect with TLS, and trust the CA certificates in FILE"},
    {"tls-cert", "FILE", "the client certificate for TLS"},
    {"tls-key", "FILE", "the private key of the client certificate"},
    {.name = NULL},
};

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* ---- The config ---- */

/* Returns the id in the options of the package's service, or 0. */
static raft_id id_of_service(void)
{
    FILE *file = fopen(SERVICE_OPTIONS, "re");
    long id = 0;
    for (char line[1024]; file != NULL && fgets(line, sizeof line, file) != NULL;) {
        const char *option = strstr(line, "--id");
        if (strncmp(line + strspn(line, " \t"), "OPTIONS=", 8) == 0)
            id = option != NULL ? strtol(option + 4 + strspn(option + 4, "= \t'\""), NULL, 10) : 0;
    }
    if (file != NULL)
        fclose(file);
    return id > 0 && id <= INT32_MAX ? (raft_id)id : 0;
}

/* Chooses the id for config_read(). All members may share a file without an id, and any of them can be called. */
static bool choose_id(struct contact *contact, const char *path, int64_t *id, struct mailraft_error *err)
{
    struct json_object *file = config_keys_parse_file(path, err), *first = NULL;
    if (file == NULL)
        return false;
    if (*id == 0 && strcmp(path, SYSTEM_CONFIG) == 0)
        *id = id_of_service();
    contact->knows_id = *id != 0 || json_object_object_get(file, "id") != NULL;
    if (!contact->knows_id && json_pointer_get(file, "/cluster/members/0/id", &first) == 0)
        *id = json_object_get_int(first);
    json_object_put(file);
    return true;
}

bool contact_has_url(const struct tool *tool)
{
    return tool->contact->named_url != NULL || variable("MAILRAFT_URL") != NULL;
}

/* Call it after read_config(). */
static bool uses_default_address(const struct tool *tool)
{
    return tool->contact->config == NULL && !contact_has_url(tool) && !tool_flag(tool, "node");
}

static const char *config_path(const struct tool *tool)
{
    const char *named = tool_option(tool, "config");
    if (named != NULL || contact_has_url(tool))
        return named;
    if (access(NEAR_CONFIG, F_OK) == 0)
        return NEAR_CONFIG;
    return access(SYSTEM_CONFIG, F_OK) == 0 ? SYSTEM_CONFIG : NULL;
}

/* Returns whether a file belongs to root, to this user, or to the caller of sudo. A config can name any file as its
 * password, and any host to send that to. */
static bool is_trusted(const char *path)
{
    struct stat file;
    const char *caller = variable("SUDO_UID");
    return lstat(path, &file) == 0 && (file.st_uid == 0 || file.st_uid == geteuid() ||
                                       (caller != NULL && file.st_uid == strtoul(caller, NULL, 10)));
}

static void make_contact(struct tool *tool, char *url)
{
    struct contact *contact = memory_new(sizeof *contact);
    contact->named_url = url;
    contact->previous = tool->contact;
    tool->contact = contact;
}

/* Makes tool->contact, and reads the config if there is one. */
static bool read_config(struct tool *tool)
{
    if (tool->contact == NULL)
        make_contact(tool, tool_option(tool, "url"));
    struct contact *contact = tool->contact;
    const char *path = config_path(tool);
    int64_t id = 0;
    if (!tool_option_number(tool, "id", 1, INT32_MAX, &id))
        return false;
    if (path == NULL || contact->config != NULL)
        return true;
    if (!tool_flag(tool, "config") && strcmp(path, NEAR_CONFIG) == 0 && !is_trusted(path))
        return error_raise(&tool->err, &CONFIG_ERROR,
                           "./%s was not used, because another user owns it. If you trust it, pass it with --config",
                           path);
    if (access(path, R_OK) != 0 && errno == EACCES)
        return error_raise(&tool->err, &CONFIG_ERROR, "no permission to read %s; use sudo, or connect with --url",
                           path);
    struct stat status;
    if (stat(path, &status) == 0 && S_ISDIR(status.st_mode))
        return error_raise(&tool->err, &CONFIG_ERROR,
                           "%s is a directory; --config needs a node's " NEAR_CONFIG
                           ". In a directory created by init, use " INIT_CONFIG,
                           path);
    struct config *config = memory_new(sizeof *config);
    if (choose_id(contact, path, &id, &tool->err) && config_read(path, (raft_id)id, config, &tool->err))
        contact->config = config;
    else
        memory_free(config);
    return contact->config != NULL;
}

struct config *contact_local_config(struct tool *tool)
{
    if (!read_config(tool))
        return NULL;
    struct config *config = tool->contact->config;
    if (config == NULL)
        error_raise(&tool->err, &CONFIG_ERROR, CONTACT_NO_CONFIG);
    else if (!tool->contact->knows_id)
        error_raise(&tool->err, &CONFIG_ERROR, "%s does not set the id of the local node; use --id", config->path);
    return tool->contact->knows_id ? config : NULL;
}

/* ---- Addresses ---- */

static void add_candidate(struct contact *contact, struct candidate candidate)
{
    for (struct candidate *each = contact->candidates; each < contact->candidates + contact->address_count; each++)
        if (address_same(&each->address, &candidate.address)) {
            each->id = candidate.id;
            return;
        }
    if (candidate.address.host[0] != '\0' && contact->address_count < CONTACT_ADDRESSES_MAX)
        contact->candidates[contact->address_count++] = candidate;
}

void contact_learn(struct tool *tool, raft_id id, const struct address *address)
{
    if (!tool_flag(tool, "node"))
        add_candidate(tool->contact, (struct candidate){*address, id, .is_learned = true});
}

/* The user may know a member by another address than the cluster does. */
static bool is_former(const struct candidate *candidate, const struct json_object *roster)
{
    const struct json_object *member = item_of(roster, candidate->id);
    struct address address;
    if (member == NULL)
        return candidate->id != 0;
    return candidate->is_learned && address_parse(text_at(member, "client"), &address) &&
           !address_same(&address, &candidate->address);
}

void contact_forget(struct tool *tool, const struct json_object *roster)
{
    struct contact *contact = tool->contact;
    int kept = 0, in_use = contact->current;
    for (int i = 0; i < contact->address_count; i++) {
        if (i == in_use)
            contact->current = kept;
        if (i == in_use || !is_former(&contact->candidates[i], roster))
            contact->candidates[kept++] = contact->candidates[i];
    }
    contact->address_count = kept;
}

/* A socket's path, or a loopback address in listen.operator, means our node only on that node's machine. The socket
 * comes first there, because it works even if a certificate has expired. */
static bool take_members(struct contact *contact, struct mailraft_error *err)
{
    const struct config *config = contact->config;
    const struct clients_settings *clients = &config->service.clients;
    bool is_at_home = strcmp(config->path, SYSTEM_CONFIG) == 0;
    struct address socket = {.port = 0};
    contact->cluster_name = config->node.cluster_name;
    strcpy(socket.host, clients->listen_unix);
    if (is_at_home || config->service.sessions.client.port == 0)
        add_candidate(contact, (struct candidate){socket, .id = config->node.id});
    add_candidate(contact, (struct candidate){config->service.sessions.client, .id = config->node.id});
    if (is_at_home && address_is_loopback(&clients->listen_operator))
        add_candidate(contact, (struct candidate){clients->listen_operator, .id = config->node.id});
    for (int i = 0; i < config->node.members.count; i++)
        add_candidate(contact,
                      (struct candidate){config->node.members.list[i].client, .id = config->node.members.list[i].id});
    return contact->address_count > 0 ||
           error_raise(err, &CONFIG_ERROR, "%s has no client address; use --node HOST:PORT", config->path);
}

static bool take_url(struct contact *contact, const char *text, struct mailraft_error *err)
{
    if (!url_parse(text, &contact->url, err))
        return false;
    if (contact->url.path[0] != '\0' && strcmp(contact->url.path, "0") != 0)
        return error_raise(err, &CONFIG_ERROR, "the URL must end after the port, or with /0");
    add_candidate(contact, (struct candidate){contact->url.address, .id = 0});
    return true;
}

static bool find_addresses(struct tool *tool, struct contact *contact)
{
    char *url = contact->named_url;
    const char *node = tool_option(tool, "node"), *inherited = variable("MAILRAFT_URL");
    bool good;
    if (url != NULL && node != NULL)
        return error_raise(&tool->err, &CONFIG_ERROR, "--url and --node cannot be used together");
    if (url != NULL) {
        good = take_url(contact, url, &tool->err);
        url_hide_password(url);
    } else if (contact->config == NULL) {
        good = take_url(contact, inherited != NULL ? inherited : DEFAULT_URL, &tool->err) ||
               error_prefix(&tool->err, "MAILRAFT_URL");
    } else {
        good = node != NULL || take_members(contact, &tool->err);
    }
    if (!good || node == NULL)
        return good;
    contact->address_count = 1;
    return address_parse(node, &contact->candidates[0].address) ||
           error_raise(&tool->err, &CONFIG_ERROR, "--node needs HOST:PORT, or [IPV6]:PORT");
}

/* ---- Credentials ---- */

static bool find_tls(struct tool *tool, struct contact *contact)
{
    struct client_settings *settings = &contact->settings;
    const struct config *config = contact->config;
    const struct tls_port *port = config != NULL ? &config->service.clients.port : &(struct tls_port){.used = false};
    settings->authorities = tool_option(tool, "tls-ca");
    settings->certificate = tool_option(tool, "tls-cert");
    settings->key = tool_option(tool, "tls-key");
    if (settings->authorities == NULL && port->used)
        settings->authorities = config->tls_files.authorities;
    if (settings->authorities == NULL && contact->url.has_tls)
        settings->authorities = CLIENT_SYSTEM_AUTHORITIES;
    if (port->used && port->checks_others && settings->certificate == NULL && settings->key == NULL) {
        settings->certificate = config->tls_files.certificate;
        settings->key = config->tls_files.key;
    }
    if ((settings->certificate == NULL) != (settings->key == NULL))
        return error_raise(&tool->err, &CONFIG_ERROR, "--tls-cert and --tls-key must be used together");
    return settings->key == NULL || settings->authorities != NULL ||
           error_raise(&tool->err, &CONFIG_ERROR, "--tls-cert also needs --tls-ca, or a rediss:// URL");
}

/* Finds the setting of the default user's password: that of the config, or that of a lone node (mailraftd/lone/). The
 * lone node's variables are only for the default address. Otherwise its password would reach a foreign server. */
static bool find_setting(struct tool *tool, struct config_secret *setting)
{
    const char *text = variable("MAILRAFT_PASSWORD"), *file = variable("MAILRAFT_PASSWORD_FILE");
    if (tool->contact->config != NULL)
        *setting = tool->contact->config->password;
    if (!uses_default_address(tool))
        return true;
    snprintf(setting->env, sizeof setting->env, "%s", text != NULL ? "MAILRAFT_PASSWORD" : "");
    snprintf(setting->file, sizeof setting->file, "%s", file != NULL ? file : "");
    return text == NULL || file == NULL ||
           error_raise(&tool->err, &CONFIG_ERROR, "set only one of MAILRAFT_PASSWORD and MAILRAFT_PASSWORD_FILE");
}

/* If no setting has a password, ACL may still have given the default user one. */
static bool read_passwords(struct tool *tool, struct contact *contact)
{
    struct config_secret source = {.text = ""}, configured = {.text = ""};
    const char *file = tool_option(tool, "password-file"), *inherited = variable("REDISCLI_AUTH");
    const char *user = contact->settings.user;
    if (file != NULL && contact->previous != NULL) { /* a pipe can be read only once */
        contact->passwords = contact->previous->passwords;
        return true;
    }
    if (file != NULL)
        return secret_file_read_once("--password-file", file, &contact->passwords, &tool->err);
    if (!find_setting(tool, &configured))
        return false;
    if (contact->url.password[0] != '\0')
        strcpy(source.text, contact->url.password);
    else if (config_secret_is_given(&configured) && (user == NULL || strcmp(user, "default") == 0) &&
             secret_file_read("requirepass", &configured, 1, &contact->passwords, &tool->err))
        return true;
    else if (inherited != NULL)
        snprintf(source.text, sizeof source.text, "%s", inherited);
    else if (user != NULL)
        return error_raise(&tool->err, &CONFIG_ERROR,
                           "no password was given for the user; use --password-file or $REDISCLI_AUTH");
    else if (config_secret_is_given(&configured))
        return false;
    return secret_file_read("password", &source, 1, &contact->passwords, &tool->err);
}

static void use_passwords(struct client_settings *settings, const struct secret_file *passwords)
{
    for (int i = 0; i < SECRET_VALUES_MAX; i++)
        settings->passwords[i] = i < passwords->count ? passwords->values[i] : NULL;
}

static bool find_login(struct tool *tool, struct contact *contact)
{
    contact->settings.user = tool_option(tool, "user");
    if (contact->settings.user == NULL && contact->url.user[0] != '\0')
        contact->settings.user = contact->url.user;
    if (!read_passwords(tool, contact))
        return false;
    use_passwords(&contact->settings, &contact->passwords);
    return true;
}

static bool is_plain_file(const char *path)
{
    struct stat status;
    return strcmp(path, "-") != 0 && stat(path, &status) == 0 && S_ISREG(status.st_mode);
}

/* Reads the password again, unless it has come through a pipe. After an error, the old one stays. */
static void refresh_login(struct tool *tool, struct contact *contact)
{
    const struct secret_file before = contact->passwords;
    const char *file = tool_option(tool, "password-file");
    if (file != NULL && !is_plain_file(file))
        return;
    const struct mailraft_error earlier = tool->err;
    struct config *config = contact->config, *fresh = memory_new(sizeof *fresh);
    if (config != NULL && is_plain_file(config->path) && config_read(config->path, config->node.id, fresh, &tool->err))
        config->password = fresh->password;
    memory_free(fresh);
    if (!find_login(tool, contact))
        contact->passwords = before;
    tool->err = earlier;
}

static void warn_of_unused_options(struct tool *tool, const struct contact *contact)
{
    if (tool_flag(tool, "id") && contact->config == NULL)
        tool_warn(tool, "--id has no effect without a config");
    if (contact->url.address.host[0] != '\0' && contact->settings.address.port == 0 && tool_flag(tool, "tls-ca"))
        tool_warn(tool, "the TLS options have no effect on a Unix socket");
    if (contact->url.user[0] != '\0' && strcmp(contact->url.user, contact->settings.user) != 0)
        tool_warn(tool, "--user overrides the user in the URL");
}

/* Makes an address the current one. The config's port for operators fits only members with the config's port for
 * clients. Another member may share the host, and then we would reach the wrong node. */
static void aim_at(struct contact *contact, int position)
{
    const struct service_settings *own = contact->config != NULL ? &contact->config->service : NULL;
    bool is_alike = own != NULL && contact->candidates[position].address.port == own->sessions.client.port;
    contact->current = position;
    contact->settings.address = contact->candidates[position].address;
    contact->settings.second_port = is_alike ? own->clients.listen_operator.port : 0;
}

struct contact *contact_find(struct tool *tool)
{
    if (tool->contact != NULL && tool->contact->settings.timeout_s != 0)
        return tool->contact;
    if (!read_config(tool))
        return NULL;
    struct contact *contact = tool->contact;
    if (!find_addresses(tool, contact) || !find_tls(tool, contact) || !find_login(tool, contact))
        return NULL;
    aim_at(contact, 0);
    warn_of_unused_options(tool, contact);
    contact->settings.connect_s = CONNECT_S;
    contact->settings.timeout_s = SILENCE_S;
    return contact;
}

struct contact *contact_add(struct tool *tool, char *url)
{
    make_contact(tool, url);
    return contact_find(tool);
}

void contact_free(struct contact *contact)
{
    if (contact == NULL)
        return;
    remote_close(&contact->remote);
    contact_free(contact->previous);
    memory_free(contact->config);
    memory_free(contact);
}

/* ---- Connecting ---- */

void contact_move_on(struct tool *tool)
{
    struct contact *contact = tool->contact;
    remote_close(&contact->remote);
    contact->is_connected = false;
    aim_at(contact, (contact->current + 1) % contact->address_count);
}

/* Checks that the server knows RAFT. Without arguments, that command needs neither a right nor a leader. */
static bool is_mailraft(struct remote *remote)
{
    struct answer answer = remote_ask(remote, (const char *[]){"RAFT", NULL});
    if (remote->failed || text_begins(answer.text, "ERR wrong number of arguments for 'raft'"))
        return !remote->failed;
    remote_refuse(remote, "RAFT", answer.text);
    if (error_is(remote->err, &NETWORK_ERROR))
        return false;
    error_raise(remote->err, &SERVER_ERROR,
                "The server at %s is not a mailraft node. Specify the cluster with --config, --url or $MAILRAFT_URL",
                remote->name);
    remote->err->os_errno = ENOTSUP;
    return false;
}

/* A user may lack the right to INFO. */
static bool check_server(struct contact *contact)
{
    struct remote *remote = &contact->remote;
    struct text info = remote_ask(remote, (const char *[]){"INFO", "raft", NULL}).text;
    struct text name = remote_info_value(info, "raft_cluster_name");
    if (name.size == 0)
        return is_mailraft(remote);
    return contact->cluster_name == NULL || text_equals_string(name, contact->cluster_name) ||
           error_raise(remote->err, &SERVER_ERROR, "%s belongs to the cluster %.*s, but %s is for the cluster %s",
                       remote->name, (int)name.size, (const char *)name.bytes, contact->config->path,
                       contact->cluster_name);
}

static void log_in(struct contact *contact, const struct secret_file *passwords, struct mailraft_error *err)
{
    use_passwords(&contact->settings, passwords);
    struct client_settings settings = contact->settings;
    settings.greets = true;
    remote_open(&contact->remote, &settings, err);
    if (!contact->remote.failed)
        contact->accepted = *passwords;
}

/* Connects to the current node, and checks that it takes commands. A paused process accepts connections, too. */
static bool call(void *context, struct mailraft_error *err)
{
    struct contact *contact = context;
    struct remote *remote = &contact->remote;
    log_in(contact, &contact->passwords, err);
    if (remote->failed && err->os_errno == EACCES && contact->connection_count > 0 &&
        memcmp(contact->accepted.values, contact->passwords.values, sizeof contact->accepted.values) != 0) {
        remote_close(remote);
        log_in(contact, &contact->accepted, err);
    }
    if (remote->failed && err->os_errno == EACCES && error_is(err, &NETWORK_ERROR) && !error_is(err, &CONNECT_ERROR)) {
        err->class = &SERVER_ERROR;
        if (contact->passwords.count == 0)
            error_raise(err, &SERVER_ERROR, "%s needs a password; use --config, --password-file or $REDISCLI_AUTH",
                        remote->name);
    }
    if (remote->failed || !check_server(contact))
        return false;
    remote_allow_idling(remote);
    return !remote->failed;
}

/* A node of ours that is only down, or still starting, shows in the cluster's own report. */
static void note_own_refusal(struct contact *contact, const struct mailraft_error *err)
{
    if (!contact->knows_id || contact->candidates[contact->current].id != contact->config->node.id)
        return;
    bool refuses = !contact->is_connected && (error_is(err, &PROTOCOL_ERROR) || error_is(err, &SERVER_ERROR));
    contact->own_refusal = refuses ? *err : (struct mailraft_error){.class = NULL};
    if (contact->is_connected && transport_is_at_second_port(contact->remote.transport))
        error_raise(&contact->own_refusal, &CONNECT_ERROR,
                    "its client port is closed, and only its operator port (listen.operator) is reachable. Check the "
                    "node's log");
}

/* Takes the first node in their order that answers. *worst: gets the most telling error. */
static bool call_each(struct tool *tool, struct contact *contact, struct mailraft_error *worst)
{
    struct scout scouts[CONTACT_ADDRESSES_MAX] = {{.pid = 0}};
    const int first = contact->current;
    for (contact_move_on(tool); contact->current != first; contact_move_on(tool))
        scout_start(&scouts[contact->current], call, contact);
    worst->class = NULL;
    do {
        struct mailraft_error err;
        bool has_failed = scout_has_failed(&scouts[contact->current], &err);
        scout_stop(&scouts[contact->current]);
        contact->is_connected = !has_failed && call(contact, &err);
        contact->remote.err = &tool->err;
        note_own_refusal(contact, &err);
        if (contact->is_connected)
            break;
        /* A node that refuses us says more than one that is down. */
        if (worst->class == NULL || (error_is(worst, &CONNECT_ERROR) && !error_is(&err, &CONNECT_ERROR)))
            *worst = err;
        contact_move_on(tool);
    } while (contact->current != first);
    for (int i = 0; i < contact->address_count; i++)
        scout_stop(&scouts[i]);
    contact->connection_count += contact->is_connected;
    return contact->is_connected;
}

void contact_advise(struct tool *tool)
{
    const struct mailraft_error cause = tool->err;
    const char *trusted = tool->contact->settings.authorities;
    const char *near = access(INIT_CONFIG, F_OK) == 0 ? INIT_CONFIG : INIT_FOLDER "/" INIT_CONFIG;
    if (uses_default_address(tool) && access(near, F_OK) == 0)
        error_raise(&tool->err, cause.class, "%s. To connect to the cluster created by init, add --config %s",
                    cause.message, near);
    else if (trusted != NULL && strcmp(trusted, CLIENT_SYSTEM_AUTHORITIES) == 0 &&
             strstr(cause.message, "certificate of") != NULL)
        error_raise(&tool->err, cause.class, "%s. Pass the cluster's ca.crt with --tls-ca", cause.message);
    tool->err.os_errno = cause.os_errno;
}

struct remote *contact_connect(struct tool *tool)
{
    struct contact *contact = contact_find(tool);
    if (contact == NULL)
        return NULL;
    if (!contact->is_connected && contact->connection_count > 0)
        refresh_login(tool, contact);
    struct mailraft_error worst;
    if (contact->is_connected || call_each(tool, contact, &worst))
        return &contact->remote;
    tool->err = worst;
    if (error_is(&worst, &PROTOCOL_ERROR) && contact->settings.certificate != NULL && !tool_flag(tool, "tls-cert"))
        error_raise(&tool->err, &PROTOCOL_ERROR,
                    "%s; the node's own certificate was sent as the client certificate. Try another with --tls-cert "
                    "and --tls-key",
                    worst.message);
    if (uses_default_address(tool) && access(SYSTEM_CONFIG, F_OK) != 0 && errno == EACCES)
        error_prefix(&tool->err,
                     "No permission to read " SYSTEM_CONFIG " (use sudo), so the default address was tried");
    if (error_is(&worst, &NETWORK_ERROR) && contact->address_count > 1)
        error_prefix(&tool->err, "None of the %d addresses is reachable", contact->address_count);
    contact_advise(tool);
    return NULL;
}

/* ---- Asking ---- */

struct answer contact_take(struct tool *tool)
{
    struct answer reply = remote_take_whole(&tool->contact->remote);
    if (reply.type == 0)
        contact_move_on(tool);
    return reply;
}

struct answer contact_ask(struct tool *tool, const char *const *words)
{
    struct remote *remote = contact_connect(tool);
    if (remote == NULL)
        return (struct answer){.type = 0};
    remote_put_words(remote, words);
    return contact_take(tool);
}

struct answer contact_query(struct tool *tool, const char *const *words)
{
    /* One attempt more than there are nodes, because the first may find a connection that has ended long ago. */
    for (int tried = 0; contact_connect(tool) != NULL; tried++) {
        struct remote *remote = &tool->contact->remote;
        struct answer reply = contact_ask(tool, words);
        if (reply.type != 0 && reply.type != '-')
            return reply;
        if (reply.type == '-') {
            remote_refuse(remote, words[0], reply.text);
            remote->failed = false;
        }
        if (answer_is_error(reply, NO_MEMBER))
            error_raise(&tool->err, &NETWORK_ERROR, "%s is not a member of the cluster, and no member is reachable",
                        remote->name);
        if (!error_is(&tool->err, &NETWORK_ERROR) || tried >= tool->contact->address_count)
            break;
        if (reply.type == '-')
            contact_move_on(tool);
    }
    return (struct answer){.type = 0};
}
