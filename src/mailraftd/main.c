/* mailraftd - runs one member of a cluster.
 *
 * Arguments, signals and exit statuses are handled here and nowhere below. The main thread becomes the server's thread.
 * The thread "signals" waits for signals, which all other threads block. SIGTERM and SIGINT ask the node to stop.
 * SIGHUP reloads the credentials. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "admin/http.h"
#include "base/thread.h"
#include "mailraftd/credentials.h"
#include "mailraftd/memory_limit.h"
#include "mailraftd/new_cluster.h"
#include "mailraftd/service.h"
#include "mailraftd/supervisor.h"
#include "mailraftd/verify.h"

static const char USAGE[] =
    "usage: mailraftd [--id N] [--rejoin-empty] [--reach ID=ADDRESS]... CONFIG.json\n"
    "                                                run a member of a cluster\n"
    "       mailraftd [--id N] --check CONFIG.json   only check the config\n"
    "       mailraftd --verify PATH                  check a snapshot, or the data_dir of a stopped node\n"
    "       mailraftd [--id N] --restore FILE CONFIG.json\n"
    "                                                make a new cluster from a backup, if data_dir has no data\n"
    "       mailraftd [--id N] --force-new-cluster [--yes] CONFIG.json\n"
    "                                                make this stopped node the only member of a new cluster\n"
    "       mailraftd --help | --version\n"
    "\n"
    "  --id N              be member N, even if the config names another. So all members can share one file\n"
    "  --rejoin-empty      let this member rejoin its cluster although its data_dir was lost. It has forgotten its\n"
    "                      promises, so the leader first removes the lost folder from the cluster\n"
    "  --reach ID=ADDRESS  connect to member ID at this address, such as that of a tunnel or relay, and not at its\n"
    "                      peer address\n"
    "  --yes               let --force-new-cluster do its work. Otherwise it only prints its plan\n"
    "\n"
    "The state log goes to standard output, one line per event. SIGTERM and SIGINT stop the node. A leader first\n"
    "hands over to a follower. SIGHUP reloads the certificate, the password and the secret.\n"
    "\n"
    "Exit status: 0 done, or stopped by a signal; 1 could not start or continue; 2 wrong arguments or config;\n"
    "3 data_dir or backup refused (in use, damaged, or of another node or cluster); 4 a write or sync failed, or\n"
    "the disk is full.\n";

enum exit_status {
    STATUS_STOPPED = 0,
    STATUS_FAILED = 1,
    STATUS_CONFIG = 2,
    STATUS_DATA_DIR_REFUSED = 3,
    STATUS_WRITE_FAILED = 4
};

struct program_options {
    raft_id id; /* 0: the config's counts */
    bool check, rejoin_empty, force_new_cluster, yes, help, version;
    const char *path;   /* of the config */
    const char *verify; /* what to verify; NULL: nothing */
    const char *backup; /* what to restore; NULL: nothing */
    int redirection_count;
    struct redirection { /* --reach */
        raft_id id;
        struct address address;
    } redirections[MEMBERS_MAX];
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
    char text[MAILRAFT_ERROR_MESSAGE_MAX + 100];
    char line[sizeof text + 20];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    for (char *at = text; *at != '\0'; at++)
        if ((unsigned char)*at < ' ')
            *at = '?'; /* a path may contain a newline */
    snprintf(line, sizeof line, "mailraftd: %s\n", text);
    complain(line);
    return (int)status;
}

/* Reports the error that ends the process. Returns the exit status, which it chooses by the error's class, narrow
 * before wide. */
static int die_of(const struct mailraft_error *err)
{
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

/* ---- Arguments ---- */

static bool parse_id(const char *text, raft_id *id)
{
    char *end;
    errno = 0;
    long number = strtol(text, &end, 10);
    if (text[0] < '1' || text[0] > '9' || *end != '\0' || errno != 0 || number > INT32_MAX)
        return false;
    *id = (raft_id)number;
    return true;
}

/* text: "ID=HOST:PORT" */
static bool parse_redirection(const char *text, struct program_options *options, struct mailraft_error *err)
{
    if (options->redirection_count == MEMBERS_MAX)
        return error_raise(err, &CONFIG_ERROR, "--reach was given more than %d times", MEMBERS_MAX);
    struct redirection *redirection = &options->redirections[options->redirection_count];
    char id[12] = "";
    size_t length = strcspn(text, "=");
    if (length < sizeof id && text[length] == '=')
        memcpy(id, text, length);
    if (!parse_id(id, &redirection->id) || !address_parse(text + length + 1, &redirection->address))
        return error_raise(err, &CONFIG_ERROR, "--reach \"%.80s\" is not right; write ID=HOST:PORT, or ID=[IPV6]:PORT",
                           text);
    options->redirection_count++;
    return true;
}

/* Larger than any character. So optopt shows whether a wrong option was short or long. No short ones exist. */
enum {
    OPTION_ID = 256,
    OPTION_CHECK,
    OPTION_REJOIN_EMPTY,
    OPTION_REACH,
    OPTION_VERIFY,
    OPTION_RESTORE,
    OPTION_FORCE_NEW_CLUSTER,
    OPTION_YES,
    OPTION_HELP,
    OPTION_VERSION
};

/* Names a wrong option. A short one comes from optopt, because optind may not have moved past its argument yet. */
static bool refuse_option(char **arguments, struct mailraft_error *err)
{
    if (optopt >= OPTION_ID)
        return error_raise(err, &CONFIG_ERROR, "%.80s takes no value; see mailraftd --help", arguments[optind - 1]);
    if (optopt != 0)
        return error_raise(err, &CONFIG_ERROR, "unknown option -%c; see mailraftd --help", optopt);
    return error_raise(err, &CONFIG_ERROR, "unknown option %.80s; see mailraftd --help", arguments[optind - 1]);
}

static bool parse_option(int option, char **arguments, struct program_options *options, struct mailraft_error *err)
{
    switch (option) {
    case OPTION_ID:
        return parse_id(optarg, &options->id) ||
               error_raise(err, &CONFIG_ERROR, "--id \"%.40s\" is not right; write a whole number from 1 to 2147483647",
                           optarg);
    case OPTION_CHECK:
        options->check = true;
        return true;
    case OPTION_REJOIN_EMPTY:
        options->rejoin_empty = true;
        return true;
    case OPTION_REACH:
        return parse_redirection(optarg, options, err);
    case OPTION_VERIFY:
        options->verify = optarg;
        return true;
    case OPTION_RESTORE:
        options->backup = optarg;
        return true;
    case OPTION_FORCE_NEW_CLUSTER:
        options->force_new_cluster = true;
        return true;
    case OPTION_YES:
        options->yes = true;
        return true;
    case OPTION_HELP:
        options->help = true;
        return true;
    case OPTION_VERSION:
        options->version = true;
        return true;
    case ':':
        return error_raise(err, &CONFIG_ERROR, "%s needs a value; see mailraftd --help", arguments[optind - 1]);
    default:
        return refuse_option(arguments, err);
    }
}

static bool parse_arguments(int count, char **arguments, struct program_options *options, struct mailraft_error *err)
{
    static const struct option LONG[] = {{"id", required_argument, NULL, OPTION_ID},
                                         {"check", no_argument, NULL, OPTION_CHECK},
                                         {"rejoin-empty", no_argument, NULL, OPTION_REJOIN_EMPTY},
                                         {"reach", required_argument, NULL, OPTION_REACH},
                                         {"verify", required_argument, NULL, OPTION_VERIFY},
                                         {"restore", required_argument, NULL, OPTION_RESTORE},
                                         {"force-new-cluster", no_argument, NULL, OPTION_FORCE_NEW_CLUSTER},
                                         {"yes", no_argument, NULL, OPTION_YES},
                                         {"help", no_argument, NULL, OPTION_HELP},
                                         {"version", no_argument, NULL, OPTION_VERSION},
                                         {NULL, 0, NULL, 0}};
    int option;
    while ((option = getopt_long(count, arguments, ":", LONG, NULL)) != -1)
        if (!parse_option(option, arguments, options, err))
            return false;
    if (options->help || options->version)
        return true;
    if (options->check + (options->verify != NULL) + (options->backup != NULL) + options->force_new_cluster > 1)
        return error_raise(err, &CONFIG_ERROR, "use only one of --check, --verify, --restore and --force-new-cluster");
    if (options->yes && !options->force_new_cluster)
        return error_raise(err, &CONFIG_ERROR, "--yes needs --force-new-cluster; see mailraftd --help");
    if (options->verify != NULL)
        return optind == count ||
               error_raise(err, &CONFIG_ERROR, "unexpected argument \"%.80s\" after --verify; see mailraftd --help",
                           arguments[optind]);
    if (optind == count)
        return error_raise(err, &CONFIG_ERROR, "missing config file; see mailraftd --help");
    if (optind < count - 1)
        return error_raise(err, &CONFIG_ERROR,
                           "unexpected argument \"%.80s\" after the config file; see mailraftd --help",
                           arguments[optind + 1]);
    options->path = arguments[optind];
    return true;
}

/* ---- The process ---- */

/* Opens /dev/null for each standard descriptor that the process was started without. Otherwise the next file to be
 * opened would get its number, and log lines could be written into the data folder. */
static bool fill_standard_descriptors(struct mailraft_error *err)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", O_RDWR) != fd)
            return error_raise_os(err, &SERVER_ERROR, "Couldn't open /dev/null in the place of descriptor %d", fd);
    return true;
}

static struct log *aborting_log; /* for on_abort(); NULL: not open */

/* Writes the log before a failed assert ends the process, because its last lines tell what led to it. */
static void on_abort(int signal)
{
    if (aborting_log != NULL)
        log_drain(aborting_log);
    raise(signal); /* abort() would do this, but a watchdog sends the signal only once */
}

struct signal_waiter {
    const struct config *config;
    struct node *node;
    struct log *log;
    atomic_bool ended; /* the node has stopped, and the next signal ends the waiter's thread */
};

static sigset_t awaited_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGUSR1);
    sigaddset(&signals, SIGUSR2);
    return signals;
}

static void take_signal(const struct signal_waiter *waiter, int signal)
{
    if (signal == SIGTERM || signal == SIGINT) {
        node_stop(waiter->node);
        supervisor_notify_stopping();
    } else if (signal == SIGHUP) {
        credentials_reload(waiter->config, waiter->log);
    } else { /* a program wants us to open our log again */
        log_info(waiter->log, "Ignored %s", signal == SIGUSR1 ? "SIGUSR1" : "SIGUSR2");
    }
}

static void signal_waiter_main(void *context)
{
    const struct signal_waiter *waiter = context;
    const struct timespec period = {.tv_nsec = SUPERVISOR_PERIOD_US * 1000};
    sigset_t signals = awaited_signals();
    struct timespec wait = {.tv_sec = 1}; /* the node's first line should come before any warning */
    struct supervisor supervisor = {0};
    int64_t warned_s = 0;
    for (;;) {
        int signal = sigtimedwait(&signals, NULL, supervisor_exists() ? &period : &wait);
        if (waiter->ended)
            return;
        if (signal > 0)
            take_signal(waiter, signal);
        if (signal == SIGHUP) /* the certificate may be another one */
            warned_s = 0;
        supervisor_notify(&supervisor, waiter->config->node.board);
        wait.tv_sec = credentials_warn(waiter->config, &warned_s, waiter->log);
    }
}

/* Blocks the signals that the thread "signals" waits for. Must come before the first thread is started, because threads
 * inherit this. */
static void prepare_signals(void)
{
    sigset_t signals = awaited_signals();
    sigaddset(&signals, SIGCONT); /* for clock_holdups() */
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    /* We start no processes. But if we are the first process of a container, others become our children when their
     * parents end. Then the kernel must not keep them as zombies after their end. */
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_IGN}, NULL);
    /* SA_RESETHAND: the handler raises the signal again, and this must end the process. */
    sigaction(SIGABRT, &(struct sigaction){.sa_handler = on_abort, .sa_flags = (int)SA_RESETHAND}, NULL);
}

/* Allows as many open files as possible, because every connection is one. */
static void raise_file_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
}

/* Lets all threads share one arena of malloc(3) if the process's address space is limited (ulimit -v). Otherwise each
 * thread would reserve 64 MiB of it for an arena of its own. */
static void save_addresses(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY)
        mallopt(M_ARENA_MAX, 1);
}

/* Runs the node until it stops, and a thread that waits for signals. */
static bool run_node(const struct config *config, struct node *node, struct log *log, struct mailraft_error *err)
{
    struct signal_waiter waiter = {.config = config, .node = node, .log = log};
    struct thread thread;
    if (!thread_start(&thread, "signals", signal_waiter_main, &waiter, err))
        return false;
    bool good = node_run(node, err);
    waiter.ended = true;
    kill(getpid(), SIGTERM); /* wakes the waiter; all other threads block it */
    thread_join(&thread);
    return good;
}

/* Returns whether a signal to stop has come. Only valid while the thread "signals" does not run. */
static bool told_to_stop(void *nothing)
{
    (void)nothing;
    sigset_t pending;
    return sigpending(&pending) == 0 && (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1);
}

/* Gives the node a board. The server publishes its status only for the admin port or systemd. A probe needs a status
 * that is newer than the last heartbeat. */
static void set_board(struct config *config)
{
    static struct board board; /* static, because a thread that was left behind may still use it */
    bool has_admin = config->listen_admin.port != 0;
    if (has_admin || supervisor_exists())
        board.period_us = SUPERVISOR_PERIOD_US;
    if (has_admin && config->node.heartbeat_us / 2 < board.period_us)
        board.period_us = config->node.heartbeat_us / 2;
    config->node.board = config->service.sessions.board = &board;
}

/* Starts to serve HTTP, if the config has an address for it. */
static bool start_admin(const struct config *config, struct log *log, struct http **http, struct mailraft_error *err)
{
    const struct clients_settings *clients = &config->service.clients;
    const struct clients_settings settings = {
        .listen = config->listen_admin, .port = {.tls = clients->port.tls}, .interrupted = told_to_stop};
    const struct facts facts = {.id = config->node.id,
                                .cluster_name = config->node.cluster_name,
                                .data_dir = config->node.data_dir,
                                .clients_max = clients->listen.port != 0 ? clients->connections_max : 0,
                                .certificate_expiry_s = config->service.sessions.certificate_expiry_s,
                                .board = config->node.board};
    return settings.listen.port == 0 || (*http = http_start(settings, &facts, log, err)) != NULL;
}

/* Runs the node with its service. *stuck: a thread could not be joined, and may still use the service and the log. */
static bool run_service(struct config *config, struct log *log, bool *stuck, struct mailraft_error *err)
{
    config->service.clients.interrupted = told_to_stop;
    config->service.admin_files = config->listen_admin.port != 0 ? HTTP_FILES_MAX : 0;
    set_board(config);
    struct service *service = service_new(&config->service);
    config->node.machine = service_machine(service);
    config->node.watcher = service_pile(service);
    struct node *node = node_new(&config->node, log);
    struct http *http = NULL;
    bool started = start_admin(config, log, &http, err) && service_start(service, node, log, err);
    bool good = started ? run_node(config, node, log, err) : told_to_stop(NULL);
    http_stop(http);
    service_stop(service);
    *stuck = node_is_stuck(node);
    node_free(node);
    if (!*stuck)
        service_free(service);
    return good;
}

static bool run(struct config *config, struct mailraft_error *err)
{
    struct log *log = log_open(STDOUT_FILENO, config->node.id, config->log_level, err);
    if (log == NULL)
        return false;
    aborting_log = log;
    bool stuck;
    bool good = run_service(config, log, &stuck, err);
    sigaction(SIGABRT, &(struct sigaction){.sa_handler = SIG_DFL}, NULL);
    if (stuck) { /* exit handlers must not run while a thread that was left behind may go on */
        log_drain(log);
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
            return error_raise(err, &CONFIG_ERROR, "--reach names %d, which is no other member of the cluster",
                               redirection->id);
        if (reach[position].port != 0)
            return error_raise(err, &CONFIG_ERROR, "--reach names %d twice", redirection->id);
        reach[position] = redirection->address;
    }
    config->node.reach = reach;
    return true;
}

/* Warns if the config lets the data take more memory than there is. */
static void fit_memory(struct config *config, const struct memory_limit *memory)
{
    static char warning[sizeof memory->source + 200];
    if (config_fit_memory(config, memory->bytes))
        return;
    snprintf(
        warning, sizeof warning,
        "max_memory_bytes is too high: this node may run out of memory before its data takes %zu bytes, because it "
        "can have only %" PRIu64 " bytes in all (%s)",
        config->node.memory_bytes_max, memory->bytes, memory->source);
    config->node.warnings[1] = warning;
}

/* Adds what the file does not say: facts about this process, and what the operator decided for this start only. */
static void complete_config(struct config *config, const struct program_options *options)
{
    config->node.rejoin_empty = options->rejoin_empty;
    config->node.pid = config->service.sessions.pid = getpid();
    char real[PATH_MAX], source[LINE_MAX_BYTES / 4], shown[LINE_MAX_BYTES / 2];
    const char *path = options->path;
    static struct memory_limit memory; /* static, because it is large */
    memory_limit_find("", &memory);
    fit_memory(config, &memory);
    snprintf(config->node.about, sizeof config->node.about,
             "version=%s pid=%d max_memory_bytes=%zu memory_bytes=%" PRIu64 " limited_by=\"%s\" config=\"%s\"",
             MAILRAFT_VERSION, getpid(), config->node.memory_bytes_max, memory.bytes,
             line_escape(memory.source, source, sizeof source),
             line_escape(realpath(path, real) != NULL ? real : path, shown, sizeof shown));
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

/* Prints the main settings on one line. bin/cluster reads it. The folder is last, because it may contain spaces. */
static int check(const struct config *config, const char *path)
{
    const struct members *members = &config->node.members;
    const struct member *self = &members->list[members_find(members, config->node.id)];
    char peer[ADDRESS_TEXT_MAX], client[ADDRESS_TEXT_MAX] = "none";
    if (self->client.port != 0)
        address_format(&self->client, client, sizeof client);
    printf("%s: good id=%d cluster=%s members=%d peer=%s client=%s data_dir=%s\n", path, config->node.id,
           config->node.cluster_name, members->count, address_format(&self->peer, peer, sizeof peer), client,
           config->node.data_dir);
    return end_of_answer();
}

int main(int count, char **arguments)
{
    static struct config config; /* static, because it is too large for a small stack */
    static struct program_options options;
    static struct address reach[MEMBERS_MAX];
    struct mailraft_error err = {0};
    sigaction(SIGPIPE, &(struct sigaction){.sa_handler = SIG_IGN}, NULL); /* before anything is printed */
    if (!fill_standard_descriptors(&err) || !parse_arguments(count, arguments, &options, &err))
        return die_of(&err);
    if (options.help || options.version) {
        fputs(options.help ? USAGE : "mailraftd " MAILRAFT_VERSION "\n", stdout);
        return end_of_answer();
    }
    if (options.verify != NULL)
        return verify(options.verify, &err) ? end_of_answer() : die(STATUS_DATA_DIR_REFUSED, "%s", err.message);
    if (!config_read(options.path, options.id, &config, &err) || !redirect(&config, &options, reach, &err) ||
        !credentials_open(&config, &err))
        return die_of(&err);
    if (options.check)
        return credentials_check(&config, &err) ? check(&config, options.path) : die_of(&err);
    complete_config(&config, &options);
    if (options.backup != NULL || options.force_new_cluster) {
        bool only_plans = options.force_new_cluster && !options.yes;
        return new_cluster(&config, options.backup, only_plans, &err) ? end_of_answer() : die_of(&err);
    }
    prepare_signals();
    save_addresses();
    raise_file_limit();
    return run(&config, &err) ? STATUS_STOPPED : die_of(&err);
}
