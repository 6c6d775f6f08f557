/* mailraftd - runs one member of a cluster, or a lone node in place of a redis-server.
 *
 * Exit statuses are chosen here and nowhere below. The main thread becomes the server's thread. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <json-c/json.h>

#include "admin/http.h"
#include "admin/space.h"
#include "admin/survey.h"
#include "base/footprint.h"
#include "base/notice.h"
#include "base/trash.h"
#include "mailraftd/allocator.h"
#include "mailraftd/config_watch.h"
#include "mailraftd/crash.h"
#include "mailraftd/credentials.h"
#include "mailraftd/describe.h"
#include "mailraftd/lone/dumper.h"
#include "mailraftd/lone/ephemeral.h"
#include "mailraftd/lone/lone.h"
#include "mailraftd/memory_watch.h"
#include "mailraftd/backups/new_cluster.h"
#include "mailraftd/options.h"
#include "mailraftd/owner.h"
#include "mailraftd/service.h"
#include "mailraftd/signals.h"
#include "mailraftd/sizing.h"
#include "mailraftd/supervisor.h"
#include "mailraftd/lone/takeover.h"
#include "mailraftd/backups/snapshot_repair.h"
#include "mailraftd/backups/verify.h"
#include "mailraftd/words.h"
#include "net/stream.h"

enum exit_status {
    STATUS_STOPPED = 0,
    STATUS_FAILED = 1,
    STATUS_CONFIG = 2,
    STATUS_DATA_DIR_REFUSED = 3,
    STATUS_WRITE_FAILED = 4
};

#define LAST_WORDS_MS 200 /* how long a process that ends waits until it can write to stderr */

/* Writes a line to stderr. Gives up if nobody reads it, because the process must end. */
static void complain(const char *line)
{
    struct pollfd ready = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&ready, 1, LAST_WORDS_MS) > 0 && write(STDERR_FILENO, line, strlen(line)) < 0)
        return; /* nobody else could be told */
}

/* Says on one line of stderr why the process ends. Returns its exit status. */
__attribute__((format(printf, 2, 3))) static int die(enum exit_status status, const char *format, ...)
{
    char line[NOTICE_MAX_BYTES + 1];
    va_list arguments;
    va_start(arguments, format);
    notice_format(line, LOG_ERROR, format, arguments);
    va_end(arguments);
    complain(line);
    return (int)status;
}

/* Returns the program with which the image checks a lone node, or NULL outside the image. */
static const char *image_program(void)
{
    const char *program = getenv("MAILRAFT_CHECK_PROGRAM");
    return program != NULL && program[0] != '\0' ? program : NULL;
}

/* Reports the error that ends the process. Returns the exit status, which it chooses by the error's class, narrow
 * before wide. */
static int die_of(const struct mailraft_error *err)
{
    if (err->os_errno == EACCES && image_program() != NULL)
        die(STATUS_FAILED,
            "the node runs as user %u. Make that user the owner of the node's files with chown -R, or run the "
            "container as their owner with --user",
            geteuid());
    if (err->os_errno == EMFILE || err->os_errno == ENFILE) /* too many open files, whatever the class says */
        return die(STATUS_FAILED, "%s", err->message);
    if (error_is(err, &CONFIG_ERROR))
        return die(STATUS_CONFIG, "%s", err->message);
    if (error_is(err, &LOCKED_ERROR) || error_is(err, &DAMAGED_ERROR))
        return die(STATUS_DATA_DIR_REFUSED, "%s", err->message);
    if (error_is(err, &STORAGE_ERROR))
        return die(STATUS_WRITE_FAILED, "%s", err->message);
    if (error_is(err, &NETWORK_ERROR) || error_is(err, &SERVER_ERROR))
        return die(STATUS_FAILED, "%s", err->message);
    return die(STATUS_FAILED, "Unexpected problem: %s", err->message);
}

/* Opens /dev/null for each standard descriptor that the process was started without. Otherwise the next file to be
 * opened would get its number, and log lines could be written into the data folder. */
static bool fill_standard_descriptors(struct mailraft_error *err)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", O_RDWR) != fd)
            return error_raise_os(err, &SERVER_ERROR, "Couldn't open /dev/null in the place of descriptor %d", fd);
    return true;
}

/* Gives the node a board. The server publishes its status only for the admin port, systemd or daemon.h. A probe needs
 * a status that is newer than the last heartbeat. */
static void set_board(struct config *config)
{
    static struct board board; /* both static, because a thread that was left behind may still use them */
    static struct client_stats stats;
    bool has_admin = config->listen_admin.port != 0;
    if (has_admin || supervisor_exists() || daemon_awaits_readiness())
        board.period_us = SUPERVISOR_PERIOD_US;
    if (has_admin && config->node.heartbeat_us / 2 < board.period_us)
        board.period_us = config->node.heartbeat_us / 2;
    config->node.board = &board;
    config->service.sessions.stats = &stats;
    config->service.clients.refused = &stats.refused_clients;
    credentials_publish(config);
    config_watch_publish(&board);
}

/* Starts to serve HTTP, if the config has an address for it. The pages of other members show this node in any case. */
static bool start_admin(struct config *config, const struct service *service, const struct space *space,
                        struct log *log, struct http **http, struct mailraft_error *err)
{
    const struct clients_settings *clients = &config->service.clients;
    const struct clients_settings settings = {.listen = config->listen_admin,
                                              .port = {.tls = clients->port.tls},
                                              .too_many = clients->too_many,
                                              .interrupted = signals_told_to_stop};
    static struct facts facts; /* the node reads them while it runs */
    facts = (struct facts){.id = config->node.id,
                           .cluster_name = config->node.cluster_name,
                           .clients_max = service_clients_max(service),
                           .certificate_expiry_s = config->service.sessions.certificate_expiry_s,
                           .board = config->node.board,
                           .stats = config->service.sessions.stats,
                           .space = space,
                           .setup = describe_setup(config)};
    if (clients->port.tls != NULL)
        facts.certificate_lifetime_s = tls_lifetime_s(clients->port.tls);
    survey_offer(&facts);
    return settings.listen.port == 0 || (*http = http_start(settings, &facts, log, err)) != NULL;
}

/* Runs the node with its service. takeover: NULL if none is due. *stuck: a thread could not be joined, and may still
 * use the node, the service and the log. */
static bool run_service(struct config *config, struct takeover *takeover, struct log *log, bool *stuck,
                        struct mailraft_error *err)
{
    config->service.clients.interrupted = signals_told_to_stop;
    config->service.admin_files = config->listen_admin.port != 0 ? HTTP_FILES_MAX : 0;
    config->service.admin_files += config->service.clients.listen_operator.port != 0 ? CLIENTS_RESERVED : 0;
    config->service.data_dir = config->node.data_dir;
    set_board(config);
    static struct outdated_files outdated; /* static, because a thread that was left behind may still use it */
    redis_dir_find_outdated(&config->take_over, config->node.data_dir, config->writes_dump, &outdated);
    struct dumper *dumper = dumper_new(config);
    struct service *service = service_new(&config->service);
    config->node.machine = service_machine(service);
    config->node.machine_steps = service_steps(service);
    config->node.machine_pins = service_pins(service);
    config->node.machine_defragment = store_defragment;
    config->node.repair_snapshot = snapshot_repair;
    config->node.watcher = service_pile(service);
    config->node.drains = true;
    struct node *node = node_new(&config->node, log);
    struct http *http = NULL;
    struct space *space = space_start(config->node.data_dir, &outdated, err);
    bool started =
        space != NULL && start_admin(config, service, space, log, &http, err) && service_start(service, node, log, err);
    if (started)
        daemon_note_bound();
    else if (takeover != NULL && err->os_errno == EADDRINUSE) /* a Redis that runs has newer data than its files */
        error_prefix(err, "%s was not imported, because the Redis server that uses it may still be running",
                     config->source);
    started = started && (takeover == NULL || takeover_run(takeover, log, err)) && dumper_start(dumper, node, log, err);
    if (started)
        redis_dir_warn_of_outdated(&outdated);
    bool good = started ? signals_run_node(config, node, log, err) : signals_told_to_stop(NULL);
    *stuck = !dumper_stop(dumper) || node_is_stuck(node);
    http_stop(http);
    space_stop(space);
    service_stop(service);
    if (*stuck)
        return good;
    node_free(node);
    service_abandon(service);
    dumper_free(dumper);
    return good;
}

static bool run(struct config *config, struct takeover *takeover, struct mailraft_error *err)
{
    struct log *log = log_open(STDOUT_FILENO, config->node.id, config->log_level, err);
    if (log == NULL)
        return false;
    log_set_format(log, config->log_format);
    crash_set_log(log);
    bool stuck;
    bool good = run_service(config, takeover, log, &stuck, err);
    crash_set_log(NULL);
    daemon_end();
    if (stuck) { /* exit handlers must not run while a thread that was left behind may go on */
        log_drain(log);
        ephemeral_remove(config);
        _exit(good ? STATUS_STOPPED : die_of(err));
    }
    log_close(log);
    return good;
}

/* Applies --reach. reach: gets the addresses by position in the list of members; must last as long as the node. */
static bool redirect(struct config *config, const struct program_options *options, struct address reach[MEMBERS_MAX],
                     struct mailraft_error *err)
{
    for (int i = 0; i < options->redirection_count; i++) {
        const struct redirection *redirection = &options->redirections[i];
        int position = members_find(&config->node.members, redirection->id);
        if (position < 0 || redirection->id == config->node.id)
            return error_raise(err, &CONFIG_ERROR, "--reach: node %d is not one of the other members of the cluster",
                               redirection->id);
        if (reach[position].port != 0)
            return error_raise(err, &CONFIG_ERROR, "--reach was given twice for node %d", redirection->id);
        reach[position] = redirection->address;
    }
    config->node.reach = reach;
    return true;
}

/* Warns if the default limit has fallen, and if the limit lets the data take more memory than there is. A fall of up to
 * 1 % does not count, because the memory that a machine reports varies with its kernel. */
static void fit_memory(struct config *config, const struct memory_limit *memory)
{
    static char fall[300], warning[sizeof memory->source + 200];
    sizing_fit(config, memory);
    if (config->node.memory_bytes_max < config->largest_default / 100 * 99) {
        snprintf(fall, sizeof fall,
                 "The default of max_memory_bytes has fallen: it is %zu bytes instead of %zu, because this node has "
                 "less memory than at an earlier start. If the data do not fit, caches evict and other writes get -OOM",
                 config->node.memory_bytes_max, config->largest_default);
        config->node.warnings[4] = fall;
    }
    if (config->memory_fits)
        return;
    snprintf(
        warning, sizeof warning,
        "max_memory_bytes is too high: this node may run out of memory before its data takes %zu bytes, because it "
        "can have only %" PRIu64 " bytes in all (%s)",
        config->node.memory_bytes_max, memory->bytes, memory->source);
    config->node.warnings[1] = warning;
}

/* Finds out whether a node with a JSON config takes the data of a Redis over. Each member of a larger cluster would
 * make a cluster of its own from that data. */
static bool find_source(struct config *config, struct mailraft_error *err)
{
    char *data_dir = config->node.data_dir;
    const struct redis_dir *dir = &config->take_over;
    bool is_alone = config->node.members.count == 1;
    for (size_t size = strlen(data_dir); is_alone && size > 1 && data_dir[size - 1] == '/'; size--)
        data_dir[size - 1] = '\0';
    if (dir->path[0] == '\0')
        return !is_alone || redis_dir_check_config(data_dir, err);
    if (is_alone)
        return redis_dir_settle(dir, false, data_dir, config->source, err) ||
               error_prefix(err, "take_over (whose keys correspond to the redis-server flags named here)");
    if (!redis_dir_has_node(data_dir))
        notice_warn("take_over is ignored in a cluster. Use mailraft-move to import the data in %s", dir->path);
    return true;
}

/* Returns the kernel and the processor as Redis names them, or NULL. */
static const char *describe_system(void)
{
    static struct utsname names;
    static char text[sizeof names];
    if (uname(&names) != 0)
        return NULL;
    snprintf(text, sizeof text, "%s %s %s", names.sysname, names.release, names.machine);
    return text;
}

/* Adds what the file does not say: facts about this process. */
static void complete_config(struct config *config)
{
    config->node.pid = config->service.sessions.pid = getpid();
    config->service.sessions.resident_bytes = footprint_resident_bytes;
    config->service.sessions.measure_allocator = allocator_measure;
    config->service.sessions.system = describe_system();
    config->service.sessions.machine_bytes = (uint64_t)get_phys_pages() * (uint64_t)getpagesize();
    char real[PATH_MAX], source[LINE_MAX_BYTES / 4], shown[LINE_MAX_BYTES / 2];
    const char *path = config->path != NULL ? config->path : "";
    static struct memory_limit memory; /* static, because it is large */
    memory_limit_find("", &memory);
    fit_memory(config, &memory);
    static char about[2 * DISK_PATH_MAX + 256];
    config->node.about = about;
    snprintf(about, sizeof about,
             "version=%s pid=%d max_memory_bytes=%zu memory_bytes=%" PRIu64 " limited_by=\"%s\" config=\"%s\"",
             MAILRAFT_VERSION, getpid(), config->node.memory_bytes_max, memory.bytes,
             line_escape(memory.source, source, sizeof source),
             line_escape(realpath(path, real) != NULL ? real : path, shown, sizeof shown));
    if (config->paths.warning[0] != '\0')
        config->node.warnings[2] = config->paths.warning;
    if (config->service.sessions.unlocks_default_user)
        config->node.warnings[3] =
            "The default user has all rights at this node: remove unlock_default_user when you are back in";
    if (config_peers_exposed(config))
        config->node.warnings[0] =
            "What peers say to each other is neither encrypted nor authenticated: let only trusted "
            "machines reach their addresses";
}

/* Returns the exit status after an answer on stdout. A lost answer is a failure, so that the caller notices. */
static int end_of_answer(void)
{
    if (fflush(stdout) == 0 && !ferror(stdout))
        return STATUS_STOPPED;
    return die(STATUS_FAILED, "Couldn't write to standard output: %s", strerror(errno));
}

/* Prints the version. Under Redis's name, Redis's line comes first, because test helpers read the first number. */
static int print_version(void)
{
    const char *name = program_invocation_short_name;
    if (strcmp(name, "redis-server") == 0 || strcmp(name, "valkey-server") == 0)
        printf("Redis server v=" REDIS_VERSION " sha=00000000:0 malloc=jemalloc bits=%zu build=0\n", sizeof name * 8);
    puts("mailraftd " MAILRAFT_VERSION);
    return end_of_answer();
}

/* Prints the main settings on one line. bin/cluster reads it. The folder is last, because it may contain spaces. */
static int check(const struct config *config, const char *path)
{
    const struct members *members = &config->node.members;
    const struct member *self = &members->list[members_find(members, config->node.id)];
    char peer[ADDRESS_TEXT_MAX], client[ADDRESS_TEXT_MAX] = "none";
    if (self->client.port != 0)
        address_format(&self->client, client, sizeof client);
    owner_warn(config);
    credentials_print_warnings(config);
    const char *warning = redelivery_warning(text_from(config->service.sessions.first.patterns));
    if (warning != NULL)
        notice_warn("%s", warning);
    line_print(stdout, "%s: good id=%d cluster=%s members=%d peer=%s client=%s data_dir=%s", path, config->node.id,
               config->node.cluster_name, members->count, address_format(&self->peer, peer, sizeof peer), client,
               config->node.data_dir);
    return end_of_answer();
}

/* Returns the text of a config without its secrets. The object owns it. */
static const char *show_config(struct json_object *object)
{
    config_hide_secrets(object);
    return json_object_to_json_string_ext(object, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_SPACED |
                                                      JSON_C_TO_STRING_NOSLASHESCAPE);
}

static int print_config(struct json_object *object)
{
    puts(show_config(object));
    json_object_put(object);
    return end_of_answer();
}

/* Runs the node until it is stopped. Returns the exit status. */
static int serve(struct config *config)
{
    struct mailraft_error err = {0};
    struct takeover *takeover;
    if (!takeover_new(&takeover, config, serve, &err))
        return die_of(&err);
    ephemeral_keep(config);
    complete_config(config);
    config_disable_commands(config);
    pile_set_busy_poll(config->busy_poll_us);
    signals_prepare();
    stream_raise_file_limit();
    stream_reserve_descriptors(service_files_max(&config->service));
    trash_start();
    static struct headroom headroom; /* static, because a thread that was left behind may still use it */
    config->node.headroom = &headroom;
    config->service.clients.headroom = config->service.sessions.headroom = &headroom;
    struct memory_watch *watch = memory_watch_start(&config->memory, &headroom, &err);
    bool good = watch != NULL && allocator_start(&err) && run(config, takeover, &err);
    memory_watch_stop(watch);
    takeover_free(takeover);
    return good ? STATUS_STOPPED : die_of(&err);
}

/* Prints a config that takes over the same data as the lone node. take_over is left out if it would say nothing. */
static int print_lone_config(const struct config *config, const struct lone *lone, struct json_object *object)
{
    char source[DISK_PATH_MAX];
    struct mailraft_error err;
    if (config->is_ephemeral) {
        json_object_put(object);
        return die(STATUS_CONFIG, "--print-config cannot convert an ephemeral node, because a node with a JSON config "
                                  "always keeps its data; add --ephemeral no");
    }
    if (config->service.sessions.declared_users != NULL)
        notice_warn("a JSON config declares no users. Apply them with mailraft users FILE");
    if (lone->is_guarded_by_users)
        json_object_object_del(object, "trusted_network");
    if (!redis_dir_find_source(&config->take_over, config->node.data_dir, source, &err))
        notice_warn("%s", err.message);
    else if (source[0] == '\0' && redis_dir_has_usual_names(&config->take_over))
        json_object_object_del(object, "take_over");
    return print_config(object);
}

/* Lets the image check what the directives mean. It cannot read them itself, because they may come from a pipe. Returns
 * 0, or the exit status of a refusal. */
static int consult_image(const struct config *config, struct json_object *object)
{
    char source[DISK_PATH_MAX];
    struct mailraft_error err = {0};
    /* Root looks for the data first, because it sees all files, and a refusal must come before any owner changes. */
    if (owner_run_as() != NULL && !config->is_ephemeral &&
        !redis_dir_find_source(&config->take_over, config->node.data_dir, source, &err))
        return die_of(&err);
    return image_program() != NULL ? daemon_consult(image_program(), show_config(object)) : 0;
}

static int start_alone(struct lone *lone, struct config *config)
{
    struct mailraft_error err = {0};
    struct forked child;
    if (!(config->is_ephemeral ||
          redis_dir_settle(&config->take_over, true, config->node.data_dir, config->source, &err)) ||
        !daemon_begin(&lone->daemon, config->node.data_dir, &child, &err))
        return die_of(&err);
    if (child.pid != 0)
        return child.status < 0 ? STATUS_STOPPED : child.status;
    if (config->is_ephemeral && !ephemeral_create(config, &err))
        return die_of(&err);
    config->service.sessions.shut_down = signals_ask_to_stop;
    config->service.sessions.start = redis_dir_has_node(config->node.data_dir) ? START_WITH_DATA : START_EMPTY;
    int status = serve(config);
    ephemeral_remove(config);
    return status;
}

static int serve_alone(const struct program_options *options, struct config *config)
{
    static struct lone lone; /* static, because daemon.h borrows it */
    struct mailraft_error err = {0};
    if (!options->check && !options->print_config && redis_conf_is(&options->directives, "log-format", "json"))
        notice_use_json(1);
    struct json_object *object = lone_configure(&options->directives, &lone, config, &err);
    if (object == NULL)
        return die_of(&err);
    if (!config->is_ephemeral)
        redis_dir_choose(&config->take_over, config->node.data_dir);
    json_object_object_add(object, "data_dir", json_object_new_string(config->node.data_dir));
    if (options->print_config)
        return print_lone_config(config, &lone, object);
    int status = options->check ? 0 : consult_image(config, object);
    json_object_put(object);
    if (status != 0)
        return status;
    if (!owner_drop_root(&err) || !sizing_check_config(config, &err))
        return die_of(&err);
    if (options->check)
        return credentials_check(config, &err) ? check(config, options->path != NULL ? options->path : "flags")
                                               : die_of(&err);
    config->leaves_out = options->leaves_out;
    config->service.sessions.has_config_file = options->path != NULL && strcmp(options->path, "-") != 0;
    static char conf_path[PATH_MAX];
    if (config->service.sessions.has_config_file && realpath(options->path, conf_path) != NULL)
        config->service.sessions.redis_conf = conf_path;
    config_watch_begin(options);
    return start_alone(&lone, config);
}

static int print_file(const struct program_options *options, struct config *config)
{
    struct mailraft_error err = {0};
    struct json_object *object = NULL;
    if (!config_read(options->path, options->id, config, &err) ||
        (object = config_keys_parse_file(options->path, &err)) == NULL)
        return die_of(&err);
    json_object_object_add(object, "id", json_object_new_int(config->node.id));
    if (options->placement.zone[0] != '\0')
        json_object_object_add(object, "zone", json_object_new_string(options->placement.zone));
    return print_config(object);
}

/* Sets whether the node may rejoin with an empty folder. The chart uses the variable, because an older image would
 * refuse the flag. */
static bool set_rejoining(struct config *config, const struct program_options *options, struct mailraft_error *err)
{
    const char *variable = getenv("MAILRAFT_AUTO_REJOIN");
    struct text value = text_from(variable != NULL ? variable : "");
    if (value.size > 0 && !text_is(value, "yes") && !text_is(value, "no"))
        return error_raise(err, &CONFIG_ERROR, "MAILRAFT_AUTO_REJOIN \"%.40s\" is invalid; expected yes or no",
                           variable);
    config->node.rejoin_empty = options->rejoin_empty;
    config->node.auto_rejoin = options->auto_rejoin || text_is(value, "yes");
    if (config->node.auto_rejoin)
        config->auto_rejoin_source = options->auto_rejoin ? "--auto-rejoin" : "MAILRAFT_AUTO_REJOIN";
    return config_check_rejoining(config, config->auto_rejoin_source, err);
}

int main(int count, char **arguments)
{
    static struct config config; /* static, because it is too large for a small stack */
    static struct program_options options;
    static struct address reach[MEMBERS_MAX];
    struct mailraft_error err = {0};
    wording_set(&MAILRAFTD_WORDING);
    crash_install();
    sigaction(SIGPIPE, &(struct sigaction){.sa_handler = SIG_IGN}, NULL); /* before anything is printed */
    if (!fill_standard_descriptors(&err) || !options_parse(count, arguments, &options, &err))
        return die_of(&err);
    if (options.help) {
        printf("%s%s", OPTIONS_USAGE, OPTIONS_DETAILS);
        return end_of_answer();
    }
    if (options.version)
        return print_version();
    if (options.verify != NULL)
        return verify(options.verify, &err) ? end_of_answer() : die(STATUS_DATA_DIR_REFUSED, "%s", err.message);
    if (options.history.before != NULL)
        return rewind_write(&options.history, options.backup.target, &err) ? end_of_answer() : die_of(&err);
    if (options.history.data_dir != NULL)
        return rewind_list(&options.history, &err) ? end_of_answer() : die_of(&err);
    if (options.is_lone)
        return serve_alone(&options, &config);
    if (options.print_config)
        return print_file(&options, &config);
    if (options.path == NULL)
        return backup(&options.backup, NULL, &err) ? end_of_answer() : die_of(&err);
    bool starts_or_checks = options.backup.target == NULL && options.restore == NULL && !options.force_new_cluster;
    if (!owner_drop_root(&err) || !config_read(options.path, options.id, &config, &err))
        return die_of(&err);
    if (starts_or_checks && !options.check && config.log_format == LOG_JSON)
        notice_use_json(config.node.id);
    if (!redirect(&config, &options, reach, &err) || !set_rejoining(&config, &options, &err) ||
        (starts_or_checks && !credentials_guard_peers(&config, &err)) || !credentials_open(&config, &err))
        return die_of(&err);
    if (options.backup.target != NULL)
        return backup(&options.backup, &config, &err) ? end_of_answer() : die_of(&err);
    if (config.paths.warning[0] != '\0' && (options.check || options.restore != NULL || options.force_new_cluster))
        notice_warn("%s", config.paths.warning); /* there is no state log */
    if (options.check)
        return sizing_check_config(&config, &err) && credentials_check(&config, &err) ? check(&config, options.path)
                                                                                      : die_of(&err);
    config_place(&config, &options.placement);
    if (options.restore != NULL || options.force_new_cluster) {
        complete_config(&config);
        config.node.confirmed_uuid = options.confirmed_uuid;
        bool only_plans = options.force_new_cluster && !options.yes;
        return new_cluster(&config, options.restore, only_plans, &err) ? end_of_answer() : die_of(&err);
    }
    config.leaves_out = options.leaves_out;
    config_watch_begin(&options);
    return sizing_check_config(&config, &err) && find_source(&config, &err) ? serve(&config) : die_of(&err);
}
