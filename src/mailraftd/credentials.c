#include "mailraftd/credentials.h"

#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/memory.h"

#define DAY_S  (24 * 60 * 60)
#define LOOK_S 600 /* the longest pause between two looks at the wall clock, which may jump */

/* Reads a secret from its file, if it has one. Line ends at the end of the file do not count. */
static bool read_secret(const char *key, struct config_secret *secret, int least, struct mailraft_error *err)
{
    if (secret->file[0] == '\0')
        return true;
    char text[2 * CONFIG_SECRET_MAX] = "";
    size_t size = 0;
    struct disk_file *file = disk_open(secret->file, DISK_READ, err);
    bool good = file != NULL && disk_read(file, 0, text, sizeof text - 1, &size, err);
    disk_close(file);
    if (!good) {
        err->class = &CONFIG_ERROR;
        return error_prefix(err, "%s.file", key);
    }
    size_t length = strcspn(text, "\r\n");
    if (length < (size_t)least || length > CONFIG_SECRET_MAX || length + strspn(text + length, "\r\n") != size)
        return error_raise(err, &CONFIG_ERROR, "%s.file: %s must hold one line of %d to %d bytes", key, secret->file,
                           least, CONFIG_SECRET_MAX);
    memcpy(secret->text, text, length);
    return true;
}

/* Refuses a change that would leave a port unprotected, or would take effect only after a restart. */
static bool check_change(const struct config *config, const struct config *wanted, struct mailraft_error *err)
{
    const struct tls_port *clients = &config->service.clients.port, *wanted_clients = &wanted->service.clients.port;
    if ((secret_is_set(config->service.sessions.password) && wanted->password.text[0] == '\0') ||
        (secret_is_set(config->node.secret) && wanted->cluster_secret.text[0] == '\0'))
        return error_raise(err, &CONFIG_ERROR, "removing requirepass or cluster.secret needs a restart");
    if ((clients->tls != NULL) != (wanted->tls_files.certificate[0] != '\0') || clients->used != wanted_clients->used ||
        clients->checks_others != wanted_clients->checks_others || config->node.port.used != wanted->node.port.used ||
        config->tls_optional != wanted->tls_optional)
        return error_raise(err, &CONFIG_ERROR, "changing tls needs a restart, except for its files");
    return true;
}

static void take_secret(struct secret *secret, struct config_secret *wanted)
{
    if (wanted->text[0] != '\0')
        secret_set(secret, wanted->text);
}

/* Loads the credentials that `wanted` names into those of `config`. */
static bool load(const struct config *config, struct config *wanted, struct mailraft_error *err)
{
    struct tls *tls = config->node.port.tls;
    if (!read_secret("requirepass", &wanted->password, 1, err) ||
        !read_secret("cluster.secret", &wanted->cluster_secret, CONFIG_CLUSTER_SECRET_MIN, err) ||
        (wanted != config && (!check_change(config, wanted, err) || !credentials_check(wanted, err))) ||
        (tls != NULL && !tls_load(tls, &wanted->tls_files, err)))
        return false;
    take_secret(config->service.sessions.password, &wanted->password);
    take_secret(config->node.secret, &wanted->cluster_secret);
    return true;
}

bool credentials_open(struct config *config, struct mailraft_error *err)
{
    config->service.sessions.password = secret_new();
    config->node.secret = secret_new();
    if (config->tls_files.certificate[0] != '\0') {
        config->node.port.tls = config->service.clients.port.tls = tls_new();
        config->service.sessions.certificate_expiry_s = tls_expiry_s(config->node.port.tls);
    }
    return load(config, config, err);
}

bool credentials_check(const struct config *config, struct mailraft_error *err)
{
    const struct members *members = &config->node.members;
    const char *host = members->list[members_find(members, config->node.id)].peer.host;
    return config->tls_files.certificate[0] == '\0' ||
           tls_check(&config->tls_files, config->node.port.used ? host : NULL, err);
}

void credentials_reload(const struct config *config, struct log *log)
{
    struct mailraft_error err;
    struct config *wanted = memory_new(sizeof *wanted);
    if (config_read(config->path, config->node.id, wanted, &err) && load(config, wanted, &err))
        log_info(log, "Reloaded the credentials certificate=%d password=%d secret=%d", config->node.port.tls != NULL,
                 secret_is_set(config->service.sessions.password), secret_is_set(config->node.secret));
    else
        log_error(log, "Kept the old credentials: %s", err.message);
    memory_free(wanted);
}

static void log_expiry(struct log *log, time_t expiry_s, int days)
{
    char date[32];
    struct tm parts;
    strftime(date, sizeof date, "%FT%TZ", gmtime_r(&expiry_s, &parts));
    if (days > 0)
        log_warn(log, "The certificate expires soon within_days=%d expires=%s", days, date);
    else
        log_error(log, "The certificate has expired expires=%s", date);
}

int64_t credentials_warn(const struct config *config, int64_t *warned_s, struct log *log)
{
    static const int DAYS[] = {0, 1, 7, 30};
    int64_t now_s = clock_wall_us() / 1000000, wait_s = LOOK_S;
    for (size_t i = 0; config->node.port.tls != NULL && i < sizeof DAYS / sizeof *DAYS; i++) {
        int64_t expiry_s = *tls_expiry_s(config->node.port.tls), due_s = expiry_s - DAYS[i] * DAY_S;
        if (now_s < due_s) {
            wait_s = due_s - now_s < LOOK_S ? due_s - now_s : LOOK_S;
            continue;
        }
        if (*warned_s != due_s)
            log_expiry(log, expiry_s, DAYS[i]);
        *warned_s = due_s;
        break;
    }
    return wait_s;
}
