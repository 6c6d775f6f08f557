#include "mailraftd/config_watch.h"

#include <string.h>
#include <sys/stat.h>

#include "admin/json_fields.h"
#include "base/clock.h"
#include "mailraftd/credentials.h"
#include "mailraftd/lone/lone.h"

#define STAT_EVERY_US 900000
#define READ_EVERY_US 30000000 /* for the files that the config names */

static struct {
    const struct program_options *options;
    struct json_object *first; /* the settings at startup, by name; NULL: the file cannot be watched */
    bool can_check;            /* a lone node may have read files as root that it can no longer read */
    struct stat status;
    int64_t stat_us, read_us;
    struct config_change change;
} watch;

/* ---- Reading ---- */

/* A reload takes new credentials, but cannot switch TLS on or off. */
static struct json_object *read_json(const char *path, struct mailraft_error *err)
{
    struct json_object *file = config_keys_parse_file(path, err), *settings = json_made(json_object_new_object());
    CONFIG_FOR_EACH (row, CONFIG_KEYS) {
        struct json_object *value = file != NULL ? config_keys_find(file, row->path) : NULL;
        bool is_reloaded = row->key->kind == KEY_PATH && strncmp(row->path, "tls.", strlen("tls.")) == 0;
        if (value != NULL && row->key->kind != KEY_SECRET)
            add_value(settings, row->path, is_reloaded ? json_object_new_boolean(true) : json_object_get(value));
    }
    json_object_put(file != NULL ? file : settings);
    return file != NULL ? settings : NULL;
}

static struct json_object *read_directives(const char *path, struct redis_conf *conf, struct mailraft_error *err)
{
    if (!redis_conf_read_file(conf, path, err))
        return NULL;
    struct json_object *settings = json_made(json_object_new_object());
    for (const struct given_directive *given = conf->first; given != NULL; given = given->next) {
        char name[REDIS_CONF_NAME_MAX];
        snprintf(name, sizeof name, "%.*s", (int)strcspn(given->directive->names, " "), given->directive->names);
        struct json_object *values = field_at(settings, name);
        append_value(values != NULL ? values : add_list(settings, name), json_object_new_string(given->value));
    }
    return settings;
}

/* conf: gets the directives of a lone node's file. */
static struct json_object *read_settings(struct redis_conf *conf, struct mailraft_error *err)
{
    const char *path = watch.options->path;
    if (stat(path, &watch.status) == 0 && !S_ISREG(watch.status.st_mode)) { /* a pipe would block us */
        error_raise(err, &CONFIG_ERROR, "%s is not a regular file", path);
        return NULL;
    }
    return watch.options->is_lone ? read_directives(path, conf, err) : read_json(path, err);
}

void config_watch_begin(const struct program_options *options)
{
    struct redis_conf conf = {};
    watch.options = options;
    watch.read_us = clock_now_us();
    notice_mute(true); /* the start has printed the warnings */
    if (options->path != NULL && !options->directives.has_stream)
        watch.first = read_settings(&conf, &(struct mailraft_error){});
    watch.change.is_known =
        (watch.first != NULL || options->path == NULL) &&
        conf.file_count == options->directives.file_count; /* otherwise a flag has included a file */
    watch.can_check = watch.first != NULL && watch.change.is_known &&
                      (!options->is_lone || lone_check(&conf, &options->directives, &(struct mailraft_error){}));
    notice_mute(false);
    redis_conf_fini(&conf);
}

/* ---- Comparing ---- */

static void add_name(struct config_change *change, const char *name)
{
    size_t used = strlen(change->names);
    if (used + strlen(name) + sizeof ", , ..." < sizeof change->names)
        sprintf(change->names + used, "%s%s", used > 0 ? ", " : "", name);
    else if (strstr(change->names, "...") == NULL)
        strcpy(change->names + used, ", ...");
}

static void compare(struct json_object *settings, struct config_change *change)
{
    json_object_object_foreach(settings, name, value)
    {
        if (!json_object_equal(value, field_at(watch.first, name)))
            add_name(change, name);
    }
    for (struct lh_entry *each = lh_table_head(json_object_get_object(watch.first)); each != NULL; each = each->next)
        if (field_at(settings, lh_entry_k(each)) == NULL)
            add_name(change, lh_entry_k(each));
}

static bool check_id(struct json_object *settings, struct mailraft_error *err)
{
    return watch.options->id != 0 || json_object_equal(field_at(settings, "id"), field_at(watch.first, "id")) ||
           !json_object_equal(field_at(settings, "data_dir"), field_at(watch.first, "data_dir")) ||
           error_raise(err, &CONFIG_ERROR, "id: the data directory belongs to another node");
}

static struct config_change look(const struct config *config, struct mailraft_error *err)
{
    struct config_change change = {.is_known = watch.change.is_known};
    struct redis_conf conf = {};
    const char *removed = NULL;
    notice_mute(true);
    struct json_object *settings = read_settings(&conf, err);
    if (settings != NULL)
        compare(settings, &change);
    if (settings == NULL)
        change.is_broken = true;
    else if (!watch.options->is_lone)
        change.is_broken = !check_id(settings, err) || !credentials_try_config(config, &removed, err);
    else if (watch.can_check)
        change.is_broken = !lone_check(&conf, &watch.options->directives, err);
    notice_mute(false);
    if (removed != NULL)
        add_name(&change, removed);
    json_object_put(settings);
    redis_conf_fini(&conf);
    return change;
}

/* ---- The whole ---- */

static bool has_new_stamp(void)
{
    struct stat now;
    const struct stat *old = &watch.status;
    return stat(watch.options->path, &now) != 0 || now.st_ino != old->st_ino || now.st_size != old->st_size ||
           now.st_ctim.tv_sec != old->st_ctim.tv_sec || now.st_ctim.tv_nsec != old->st_ctim.tv_nsec;
}

void config_watch_publish(struct board *board)
{
    mutex_init(&board->config_mutex);
    board->config_change = watch.change;
}

void config_watch_go_on(const struct config *config, bool is_asked, struct log *log)
{
    int64_t now_us = clock_now_us();
    if (watch.first == NULL || (!is_asked && now_us - watch.stat_us < STAT_EVERY_US))
        return;
    watch.stat_us = now_us;
    if (!is_asked && now_us - watch.read_us < READ_EVERY_US && !has_new_stamp())
        return;
    watch.read_us = now_us;
    struct mailraft_error err;
    struct config_change change = look(config, &err), old = watch.change;
    if (change.is_broken && !old.is_broken)
        log_warn(log, "The config file would not start this node: %s", err.message);
    else if (!change.is_broken && (old.is_broken || strcmp(change.names, old.names) != 0))
        log_info(log, "The config file has changed pending=\"%s\"", change.names);
    mutex_lock(&config->node.board->config_mutex);
    config->node.board->config_change = watch.change = change;
    mutex_unlock(&config->node.board->config_mutex);
}
