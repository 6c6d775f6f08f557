#include "mailraftd/credentials.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/date.h"
#include "base/memory.h"
#include "base/notice.h"
#include "base/random.h"
#include "config/placeholder.h"
#include "config/secret_file.h"
#include "mailraftd/sizing.h"
#include "storage/folder.h"

#define DAY_S (24 * 60 * 60)

/* The files that credentials come from. The secrets are first, so that their numbers also index SECRETS. */
enum source { SOURCE_PASSWORD, SOURCE_SECRET, SOURCE_CERTIFICATE, SOURCE_KEY, SOURCE_AUTHORITIES, SOURCE_COUNT };

static const struct {
    const char *key;
    int least; /* bytes */
} SECRETS[] = {[SOURCE_PASSWORD] = {"requirepass", 1}, [SOURCE_SECRET] = {"cluster.secret", CONFIG_CLUSTER_SECRET_MIN}};
#define SECRET_COUNT 2

struct stamps { /* differ if a file was written, replaced or removed, or has other permissions */
    struct {
        int64_t os_errno, device, inode, size, changed_s, changed_ns;
    } of[SOURCE_COUNT];
};

struct credentials {
    /* These describe the credentials in force. */
    struct secret_file secrets[SECRET_COUNT];
    struct stamps loaded;
    bool oddities_logged;
    int64_t warned_s; /* when the last warning about the expiry was due; 0: there was none */

    struct config wanted;          /* the last valid config that was read. It names the files to watch */
    bool is_config_due;            /* the operator has asked for a reload, and none has succeeded since */
    struct stamps seen;            /* at the last look ... */
    int64_t seen_us;               /* ... which was at this time */
    struct mailraft_error failure; /* of the last reload; no class: it succeeded */
};

/* ---- Files ---- */

static const char *path_of(const struct credentials *credentials, int source)
{
    const struct config *wanted = &credentials->wanted;
    const char *const paths[SOURCE_COUNT] = {
        [SOURCE_PASSWORD] = wanted->password.file,
        [SOURCE_SECRET] = wanted->cluster_secret.file,
        [SOURCE_CERTIFICATE] = wanted->tls_files.certificate,
        [SOURCE_KEY] = wanted->tls_files.key,
        [SOURCE_AUTHORITIES] = wanted->tls_files.authorities,
    };
    return paths[source];
}

static struct stamps take_stamps(const struct credentials *credentials)
{
    struct stamps stamps = {0};
    for (int i = 0; i < SOURCE_COUNT; i++) {
        const char *path = path_of(credentials, i);
        struct stat status = {0};
        if (path[0] != '\0' && stat(path, &status) != 0)
            stamps.of[i].os_errno = errno;
        stamps.of[i].device = (int64_t)status.st_dev;
        stamps.of[i].inode = (int64_t)status.st_ino;
        stamps.of[i].size = status.st_size;
        stamps.of[i].changed_s = status.st_ctim.tv_sec;
        stamps.of[i].changed_ns = status.st_ctim.tv_nsec;
    }
    return stamps;
}

static bool same_stamps(const struct stamps *one, const struct stamps *other)
{
    return memcmp(one, other, sizeof *one) == 0;
}

/* ---- Loading ---- */

struct reading {          /* credentials that are not in force yet */
    struct stamps stamps; /* from before the files were read */
    struct secret_file secrets[SECRET_COUNT];
};

static bool read_secrets(const struct config *config, struct secret_file secrets[SECRET_COUNT],
                         struct mailraft_error *err)
{
    const struct config_secret *settings[SECRET_COUNT] = {&config->password, &config->cluster_secret};
    for (int i = 0; i < SECRET_COUNT; i++)
        if (!secret_file_read(SECRETS[i].key, settings[i], SECRETS[i].least, &secrets[i], err))
            return false;
    return true;
}

/* Loads the certificates, and puts them in force together with the secrets. */
static bool apply(const struct config *config, const struct secret_file secrets[SECRET_COUNT],
                  struct mailraft_error *err)
{
    const struct tls_files *files = &config->credentials->wanted.tls_files;
    if (config->node.port.tls != NULL && !tls_load(config->node.port.tls, files, err))
        return false;
    secret_file_apply(&secrets[SOURCE_PASSWORD], config->service.sessions.password);
    secret_file_apply(&secrets[SOURCE_SECRET], config->node.secret);
    secret_mark_drawn(config->node.secret, config->credentials->wanted.is_secret_drawn);
    return true;
}

void credentials_draw(struct config_secret *secret)
{
    uint8_t bytes[16];
    random_bytes(bytes, sizeof bytes);
    *secret = (struct config_secret){.text = ""};
    id_format(bytes, secret->text);
}

bool credentials_guard_peers(struct config *config, struct mailraft_error *err)
{
    if (!config_secret_is_given(&config->password) || config_secret_is_given(&config->cluster_secret) ||
        config->node.port.required || config->trusted_network)
        return true;
    bool has_others = config->node.members.count > 1 || folder_has_other_members(config->node.data_dir);
    if (has_others && config->service.sessions.unlocks_default_user) /* the password only guards that repair */
        return true;
    if (has_others)
        return error_raise(
            err, &CONFIG_ERROR,
            "%s: cluster.secret: is missing, so other users of this machine could bypass requirepass "
            "through the peer port. To add it: (1) run `(umask 077; openssl rand -hex 32 > secret)`, and "
            "put that file next to every node's config; (2) add \"secret\": {\"file\": \"secret\"} to "
            "the cluster section of every config; (3) send SIGHUP to the nodes that are running; (4) "
            "start the others. If you trust every user who can reach the peer ports, set "
            "\"trusted_network\": true instead",
            config->path);
    credentials_draw(&config->cluster_secret);
    config->is_secret_drawn = true;
    return true;
}

/* Adds the steps for a config like the packaged one, whose two files the operator has yet to create. */
static bool explain_missing_files(const struct config *config, struct mailraft_error *err)
{
    const char *password = config->password.file, *secret = config->cluster_secret.file;
    if (err->os_errno != ENOENT || password[0] == '\0' || secret[0] == '\0')
        return false;
    struct mailraft_error cause = *err;
    return error_raise(err, &CONFIG_ERROR,
                       "%s. For a new cluster, create both files once: `(umask 077; openssl rand -hex 32 > password; "
                       "openssl rand -hex 32 > secret)`. Then install the same ones on every node: `install -g "
                       "mailraft -m 640 password %s; install -g mailraft -m 640 secret %s`",
                       cause.message, password, secret);
}

bool credentials_open(struct config *config, struct mailraft_error *err)
{
    struct credentials *credentials = config->credentials = memory_new(sizeof *credentials);
    config->node.password = config->service.sessions.password = secret_new();
    config->node.secret = secret_new();
    if (config->tls_files.certificate[0] != '\0') {
        config->node.port.tls = config->service.clients.port.tls = tls_new();
        config->service.sessions.certificate_expiry_s = tls_expiry_s(config->node.port.tls);
    }
    credentials->wanted = *config;
    credentials->loaded = credentials->seen = take_stamps(credentials);
    credentials->seen_us = clock_now_us();
    if (!read_secrets(config, credentials->secrets, err))
        return explain_missing_files(config, err);
    return apply(config, credentials->secrets, err);
}

bool credentials_check(const struct config *config, struct mailraft_error *err)
{
    const struct members *members = &config->node.members;
    const char *host = members->list[members_find(members, config->node.id)].peer.host;
    return config->tls_files.certificate[0] == '\0' ||
           tls_check(&config->tls_files, config->node.port.used ? host : NULL, err);
}

void credentials_publish(const struct config *config)
{
    struct board *board = config->node.board;
    board->passwords = (uint64_t)config->credentials->secrets[SOURCE_PASSWORD].lines;
    board->secrets = (uint64_t)config->credentials->secrets[SOURCE_SECRET].lines;
    board->reload_failed = config->credentials->failure.class != NULL;
    board->has_placeholder = config->credentials->secrets[SOURCE_PASSWORD].has_placeholder ||
                             config->credentials->secrets[SOURCE_SECRET].has_placeholder;
}

/* ---- Warnings ---- */

static void report(struct log *log, const char *subject, const char *key, const char *oddity)
{
    if (log != NULL)
        log_warn(log, "The %s of %s %s", subject, key, oddity);
    else
        notice_warn("the %s of %s %s", subject, key, oddity);
}

/* Reports what an operator may not expect of the credentials in force. log: NULL for standard error. */
static void report_oddities(const struct config *config, struct log *log)
{
    const struct credentials *credentials = config->credentials;
    const struct tls_port *peers = &config->node.port;
    if (peers->tls != NULL && (peers->used || config->service.clients.port.checks_others) &&
        tls_lacks_root(peers->tls, peers->used)) {
        char path[DISK_PATH_MAX], oddity[sizeof path + sizeof TLS_NO_ROOT + 3];
        line_escape(path_of(credentials, SOURCE_AUTHORITIES), path, sizeof path);
        snprintf(oddity, sizeof oddity, "(%s) " TLS_NO_ROOT, path);
        report(log, "file", "tls.ca_file", oddity);
    }
    for (int i = 0; i < SECRET_COUNT; i++) {
        const struct secret_file *file = &credentials->secrets[i];
        const char *const oddities[] = {
            file->has_mark ? "begins with a byte order mark, which counts as part of the value: save it without one"
                           : NULL,
            file->has_blanks ? "has a space or tab at the end of a line, which counts as part of the value: remove it"
                             : NULL,
            file->lines > 1 ? "has two lines, and each is accepted: remove the old one when the change is done" : NULL,
        };
        for (size_t j = 0; j < sizeof oddities / sizeof *oddities; j++)
            if (oddities[j] != NULL)
                report(log, file->is_variable ? "variable" : "file", SECRETS[i].key, oddities[j]);
        if (file->has_placeholder)
            report(log, "value", SECRETS[i].key, PLACEHOLDER_WARNING);
    }
}

void credentials_print_warnings(const struct config *config)
{
    report_oddities(config, NULL);
}

static void log_expiry(struct log *log, const struct tls *tls, int days)
{
    char date[DATE_TEXT_MAX], subject[2 * TLS_SUBJECT_MAX];
    date_format(INT64_C(1000000) * *tls_expiry_s(tls), DATE_SECONDS, date);
    line_escape(tls_expiring(tls), subject, sizeof subject);
    if (days > 0)
        log_warn(log, "The certificate expires soon within_days=%d expires=%s subject=\"%s\"", days, date, subject);
    else
        log_error(log, "The certificate has expired expires=%s subject=\"%s\"", date, subject);
}

/* Logs the warnings that are due, each once for the credentials in force. */
static void warn(const struct config *config, struct log *log)
{
    static const int DAYS[] = {0, 1, 7, 30};
    struct credentials *credentials = config->credentials;
    const struct tls *tls = config->node.port.tls;
    if (!credentials->oddities_logged)
        report_oddities(config, log);
    credentials->oddities_logged = true;
    for (size_t i = 0; tls != NULL && i < sizeof DAYS / sizeof *DAYS; i++) {
        int64_t due_s = *tls_expiry_s(tls) - DAYS[i] * DAY_S;
        if (clock_wall_us() / 1000000 < due_s)
            continue;
        if (credentials->warned_s != due_s)
            log_expiry(log, tls, DAYS[i]);
        credentials->warned_s = due_s;
        break;
    }
}

/* ---- Reloading ---- */

/* Refuses a change that would leave a port unprotected, or would take effect only after a restart. */
static bool check_change(const struct config *config, const struct reading *reading, struct mailraft_error *err)
{
    const struct config *wanted = &config->credentials->wanted;
    const struct tls_port *clients = &config->service.clients.port, *wanted_clients = &wanted->service.clients.port;
    for (int i = 0; i < SECRET_COUNT; i++)
        if (config->credentials->secrets[i].count > 0 && reading->secrets[i].count == 0)
            return error_raise(err, &CONFIG_ERROR, "removing requirepass or cluster.secret requires a restart");
    if ((clients->tls != NULL) != (wanted->tls_files.certificate[0] != '\0') || clients->used != wanted_clients->used ||
        clients->checks_others != wanted_clients->checks_others || config->node.port.used != wanted->node.port.used ||
        config->tls_optional != wanted->tls_optional ||
        config->service.clients.plain_port != wanted->service.clients.plain_port)
        return error_raise(err, &CONFIG_ERROR,
                           "changing tls settings requires a restart; only the files can be reloaded");
    return true;
}

/* Refuses a secret whose writer may have stopped halfway, for example at a full disk. The sign is a file that has lost
 * its last line end, and was not replaced as a whole. */
static bool check_whole(const struct credentials *credentials, const struct reading *reading,
                        struct mailraft_error *err)
{
    for (int i = 0; i < SECRET_COUNT; i++)
        if (credentials->secrets[i].is_ended && !reading->secrets[i].is_ended &&
            credentials->loaded.of[i].inode == reading->stamps.of[i].inode)
            return error_raise(err, &CONFIG_ERROR,
                               "%s.file: %s may be only partly written; end its last line with a newline, or send "
                               "SIGHUP to load it as it is",
                               SECRETS[i].key, path_of(credentials, i));
    return true;
}

/* Keeps a secret that was drawn earlier. Removing a configured one is left for check_change() to refuse. */
static bool guard_peers_again(const struct config *config, struct config *fresh, struct mailraft_error *err)
{
    const struct config *wanted = &config->credentials->wanted;
    if (config_secret_is_given(&fresh->cluster_secret) ||
        (secret_is_set(config->node.secret) && !wanted->is_secret_drawn))
        return true;
    if (!credentials_guard_peers(fresh, err))
        return false;
    if (wanted->is_secret_drawn) {
        fresh->cluster_secret = wanted->cluster_secret;
        fresh->is_secret_drawn = true;
    }
    return true;
}

static bool check_name(const struct config *config, const struct config *fresh, struct mailraft_error *err)
{
    return strcmp(fresh->node.cluster_name, config->node.cluster_name) == 0 ||
           strcmp(fresh->node.data_dir, config->node.data_dir) != 0 ||
           error_raise(err, &CONFIG_ERROR, "%s: cluster.name: the data directory belongs to the cluster \"%s\"",
                       config->path, config->node.cluster_name);
}

/* Reads the config's file again, and refuses it if the next start would. */
static bool read_again(const struct config *config, struct config *fresh, struct mailraft_error *err)
{
    return config_read(config->path, config->node.id, fresh, err) && check_name(config, fresh, err) &&
           config_check_rejoining(fresh, config->auto_rejoin_source, err) && guard_peers_again(config, fresh, err) &&
           sizing_check_config(fresh, err);
}

bool credentials_try(const struct config *config, struct mailraft_error *err)
{
    struct secret_file secrets[SECRET_COUNT];
    struct tls *tls = config->tls_files.certificate[0] != '\0' ? tls_new() : NULL;
    bool good = read_secrets(config, secrets, err) && (tls == NULL || tls_load(tls, &config->tls_files, err));
    tls_free(tls);
    return good;
}

/* A reload keeps the secret that is in force, but a start has none. */
bool credentials_try_config(const struct config *config, const char **removed, struct mailraft_error *err)
{
    const struct credentials *credentials = config->credentials;
    struct config *fresh = memory_new(sizeof *fresh);
    bool good = read_again(config, fresh, err) && credentials_guard_peers(fresh, err) && credentials_try(fresh, err);
    const struct config_secret *settings[SECRET_COUNT] = {&fresh->password, &fresh->cluster_secret};
    for (int i = 0; good && i < SECRET_COUNT; i++)
        if (credentials->secrets[i].count > 0 && !config_secret_is_given(settings[i]) &&
            (i != SOURCE_SECRET || !credentials->wanted.is_secret_drawn))
            *removed = SECRETS[i].key;
    memory_free(fresh);
    return good;
}

/* From now on, the files that the config names are the ones to watch. */
static bool read_config(const struct config *config, struct mailraft_error *err)
{
    struct config *fresh = memory_new(sizeof *fresh);
    bool good = read_again(config, fresh, err);
    if (good)
        config->credentials->wanted = *fresh;
    memory_free(fresh);
    return good;
}

/* Reads and checks all files. The config is among them only on request, because an operator may have edited it for a
 * later restart. A first password would then lock clients out at once, and a first secret would split the cluster. */
static bool read_all(const struct config *config, struct reading *reading, struct mailraft_error *err)
{
    struct credentials *credentials = config->credentials;
    if (credentials->is_config_due && !read_config(config, err))
        return false;
    reading->stamps = take_stamps(credentials);
    return read_secrets(&credentials->wanted, reading->secrets, err) && check_change(config, reading, err) &&
           credentials_check(&credentials->wanted, err);
}

static void note_success(const struct config *config, const struct reading *reading, struct log *log)
{
    struct credentials *credentials = config->credentials;
    memcpy(credentials->secrets, reading->secrets, sizeof credentials->secrets);
    credentials->loaded = reading->stamps;
    credentials->failure.class = NULL;
    credentials->is_config_due = false;
    credentials->oddities_logged = false;
    credentials->warned_s = 0;
    credentials_publish(config);
    log_info(log, "Reloaded the credentials certificate=%d password=%d secret=%d", config->node.port.tls != NULL,
             reading->secrets[SOURCE_PASSWORD].lines, reading->secrets[SOURCE_SECRET].lines);
}

/* asked: the operator has sent a signal, and expects an answer. Otherwise each reason is logged only once. */
static void note_failure(const struct config *config, const struct mailraft_error *err, bool asked, struct log *log)
{
    struct mailraft_error *failure = &config->credentials->failure;
    bool is_known = failure->class != NULL && strcmp(failure->message, err->message) == 0;
    *failure = *err;
    credentials_publish(config);
    if (asked || !is_known)
        log_error(log, "Kept the old credentials: %s", err->message);
}

void credentials_reload(const struct config *config, struct log *log)
{
    struct mailraft_error err;
    struct reading reading;
    config->credentials->is_config_due = config->path != NULL;
    if (read_all(config, &reading, &err) && apply(config, reading.secrets, &err))
        note_success(config, &reading, log);
    else
        note_failure(config, &err, true, log);
    warn(config, log);
}

/* Reloads files that have rested since the last look. Leaves them to a later look if one changes meanwhile, or if the
 * config names a file that was not watched yet. */
static void reload_rested(const struct config *config, struct log *log)
{
    struct mailraft_error err;
    struct reading reading;
    bool good = read_all(config, &reading, &err) && check_whole(config->credentials, &reading, &err);
    struct stamps after = take_stamps(config->credentials);
    if (!same_stamps(&after, &config->credentials->seen))
        return;
    if (good && apply(config, reading.secrets, &err))
        note_success(config, &reading, log);
    else
        note_failure(config, &err, false, log);
}

void credentials_watch(const struct config *config, struct log *log)
{
    struct credentials *credentials = config->credentials;
    if (clock_now_us() - credentials->seen_us < CREDENTIALS_PERIOD_S * 1000000)
        return;
    struct stamps stamps = take_stamps(credentials);
    bool is_due = credentials->failure.class != NULL || !same_stamps(&stamps, &credentials->loaded);
    if (is_due && same_stamps(&stamps, &credentials->seen))
        reload_rested(config, log);
    credentials->seen = stamps;
    credentials->seen_us = clock_now_us();
    warn(config, log);
}
