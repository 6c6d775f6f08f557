#include "move/plan.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "resp/number.h"

#define TIMEOUT_S    120 /* a Redis that prepares its data sends a sign of life each second */
#define TOLERANCE_MS 1000

const char PLAN_USAGE[] =
    "usage: mailraft-move [OPTION]... SOURCE TARGET\n"
    "\n"
    "Copies all keys from SOURCE to TARGET. Each can be an RDB file or a Redis, Valkey or mailraft server, given as\n"
    "redis://[USER[:PASSWORD]@]HOST[:PORT], or rediss://... for TLS. SOURCE can also be a mailraft backup, an\n"
    "append-only file or directory, or - for standard input. Input files may be compressed with gzip.\n"
    "\n"
    "Modes (the default is a one-time copy):\n"
    "  --compare                    list the differences between SOURCE and TARGET, and copy nothing\n"
    "  --follow                     copy a live Redis into an empty server, then keep replicating its writes\n"
    "  --switch                     finish a migration: run this next to --follow, after stopping all writes to "
    "SOURCE\n"
    "  --without-source             with --switch: the source is gone, so use the data that TARGET already has\n"
    "\n"
    "What to copy:\n"
    "  --db NUMBER[:NEW]            copy only this database, optionally as database NEW; can be repeated\n"
    "  --match PATTERN              copy only the keys that match PATTERN, as in KEYS; can be repeated\n"
    "  --exclude PATTERN            skip the keys that match PATTERN; can be repeated\n"
    "  --leave-out                  skip data that mailraft cannot store, such as corrupt keys or module values\n"
    "\n"
    "Source options:\n"
    "  --master NAME                SOURCE is a Sentinel; copy from the master that has this name\n"
    "  --one-shard                  SOURCE is a Redis Cluster node; copy only its own shard\n"
    "  --incomplete                 accept a source that may be missing data, such as a disconnected replica\n"
    "  --scan                       read the source with SCAN instead of trying replication (PSYNC) first\n"
    "\n"
    "Target options:\n"
    "  --replace                    overwrite keys, or a file, that already exist in TARGET\n"
    "  --keep                       skip keys that already exist in TARGET, and list them\n"
    "  --allow-evictions            TARGET is a cache, so succeed even if it evicts keys\n"
    "  --for SERVER                 which server will load a TARGET file (rarely needed): redis, valkey,\n"
    "                               old-redis (before 8.8) or old-valkey (before 9.1)\n"
    "\n"
    "Other options:\n"
    "  --tolerance MS               with --compare: how much expiry times may differ (default: 1000)\n"
    "  --source-password-file FILE  read the source's password from FILE. Default: $MAILRAFT_SOURCE_PASSWORD\n"
    "  --target-password-file FILE  read the target's password from FILE. Default: $MAILRAFT_TARGET_PASSWORD\n"
    "  --source-tls-ca FILE, --target-tls-ca FILE\n"
    "                               with rediss://: trust these CA certificates instead of the system's\n"
    "  --source-tls-cert FILE, --source-tls-key FILE, --target-tls-cert FILE, --target-tls-key FILE\n"
    "                               a client certificate and its private key\n"
    "  --help, --version\n"
    "\n"
    "Exit status: 0 on success, 1 on failure or if --compare found differences, 2 for invalid arguments.\n"
    "\n"
    "Examples:\n"
    "    mailraft-move dump.rdb redis://127.0.0.1:6379\n"
    "    mailraft-move --follow redis://old:6379 redis://raft1:6379\n";

/* The options of one side, in the order of OPTIONS. */
enum { PASSWORD_FILE, TLS_CA, TLS_CERT, TLS_KEY, FILE_COUNT };
enum { TASKS = 256, SOURCE_FILES = 512, TARGET_FILES = SOURCE_FILES + FILE_COUNT };

static const struct option OPTIONS[] = {{"compare", no_argument, NULL, TASKS + TASK_COMPARE},
                                        {"follow", no_argument, NULL, TASKS + TASK_FOLLOW},
                                        {"switch", no_argument, NULL, TASKS + TASK_SWITCH},
                                        {"help", no_argument, NULL, TASKS + TASK_HELP},
                                        {"version", no_argument, NULL, TASKS + TASK_VERSION},
                                        {"db", required_argument, NULL, 'd'},
                                        {"match", required_argument, NULL, 'm'},
                                        {"exclude", required_argument, NULL, 'x'},
                                        {"replace", no_argument, NULL, 'r'},
                                        {"keep", no_argument, NULL, 'k'},
                                        {"leave-out", no_argument, NULL, 'l'},
                                        {"allow-evictions", no_argument, NULL, 'e'},
                                        {"for", required_argument, NULL, 'f'},
                                        {"scan", no_argument, NULL, 's'},
                                        {"without-source", no_argument, NULL, 'W'},
                                        {"master", required_argument, NULL, 'M'},
                                        {"one-shard", no_argument, NULL, 'O'},
                                        {"incomplete", no_argument, NULL, 'I'},
                                        {"takeover", no_argument, NULL, 'T'},
                                        {"tolerance", required_argument, NULL, 't'},
                                        {"source-password-file", required_argument, NULL, SOURCE_FILES + PASSWORD_FILE},
                                        {"source-tls-ca", required_argument, NULL, SOURCE_FILES + TLS_CA},
                                        {"source-tls-cert", required_argument, NULL, SOURCE_FILES + TLS_CERT},
                                        {"source-tls-key", required_argument, NULL, SOURCE_FILES + TLS_KEY},
                                        {"target-password-file", required_argument, NULL, TARGET_FILES + PASSWORD_FILE},
                                        {"target-tls-ca", required_argument, NULL, TARGET_FILES + TLS_CA},
                                        {"target-tls-cert", required_argument, NULL, TARGET_FILES + TLS_CERT},
                                        {"target-tls-key", required_argument, NULL, TARGET_FILES + TLS_KEY},
                                        {NULL, 0, NULL, 0}};

const char *side_name(const struct side *side)
{
    return side->path != NULL ? side->path : side->name;
}

void plan_for_target(const struct plan *plan, struct plan *result)
{
    *result = *plan;
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        result->origins[database] = database;
}

/* ---- A side ---- */

/* Returns whether a text is rather a mistyped URL than a path. Messages show a path, and so would show its password. */
static bool looks_like_server(const char *text, bool is_source)
{
    struct address address;
    const char *login = is_source && strchr(text, '/') == NULL ? text : strchr(text, ':');
    if (strchr(text, '/') == NULL && address_parse(text, &address))
        return true;
    const char *at = strrchr(text, '@');
    bool has_login = (login != NULL && strchr(login, '@') != NULL) || (at != NULL && address_parse(at + 1, &address)) ||
                     strcasestr(text, "password=") != NULL;
    return text[0] != '/' && text[0] != '.' && has_login && access(text, F_OK) != 0;
}

static bool is_standard_input(const char *path)
{
    return path != NULL && strcmp(path, "-") == 0;
}

static bool read_passwords(struct side *side, struct config_secret *password, const char *file, const char *variable,
                           struct mailraft_error *err)
{
    const char *inherited = getenv(variable);
    /* The name is not shown, because it may be the password itself, as in --source-password. */
    if (file != NULL && !is_standard_input(file) && access(file, F_OK) != 0)
        return error_raise_os(err, &CONFIG_ERROR, "Couldn't open the password file for %s", side->name);
    if (password->text[0] == '\0' && inherited != NULL)
        snprintf(password->text, sizeof password->text, "%s", inherited);
    if (!(file != NULL ? secret_file_read_once("the password file", file, &side->passwords, err)
                       : secret_file_read("password", password, 1, &side->passwords, err)))
        return false;
    for (int i = 0; i < side->passwords.count; i++)
        side->server.passwords[i] = side->passwords.values[i];
    return side->server.user == NULL || side->passwords.count > 0 ||
           error_raise(err, &CONFIG_ERROR, "no password was given for the user of %s", side->name);
}

static bool read_side(struct side *side, char *text, const char *const *files, bool is_source,
                      struct mailraft_error *err)
{
    struct config_secret password = {.text = ""};
    bool has_tls = strncmp(text, "rediss://", 9) == 0;
    if (!has_tls && (files[TLS_CA] != NULL || files[TLS_CERT] != NULL || files[TLS_KEY] != NULL))
        return error_raise(err, &CONFIG_ERROR, "the TLS options need a URL that begins with rediss://");
    if ((files[TLS_CERT] == NULL) != (files[TLS_KEY] == NULL))
        return error_raise(err, &CONFIG_ERROR, "a certificate and its private key must be given together");
    if (strstr(text, "://") == NULL) {
        side->path = text;
        if (looks_like_server(text, is_source))
            return error_raise(err, &CONFIG_ERROR,
                               "use redis://HOST:PORT for a server, or ./NAME for a file with such a name");
        return true;
    }
    if (!has_tls && strncmp(text, "redis://", 8) != 0)
        return error_raise(err, &CONFIG_ERROR, "a URL must begin with redis:// or rediss://");
    if (!url_parse(text, &side->url, err))
        return false;
    url_hide_password(text);
    if (side->url.path[0] != '\0')
        return error_raise(err, &CONFIG_ERROR, "the URL must end after the port; select databases with --db");
    side->server =
        (struct client_settings){.certificate = files[TLS_CERT], .key = files[TLS_KEY], .timeout_s = TIMEOUT_S};
    if (has_tls)
        side->server.authorities = files[TLS_CA] != NULL ? files[TLS_CA] : CLIENT_SYSTEM_AUTHORITIES;
    side->server.address = side->url.address;
    side->server.may_idle = !is_source;
    side->server.user = side->url.user[0] != '\0' ? side->url.user : NULL;
    strcpy(password.text, side->url.password);
    address_format(&side->url.address, side->name, sizeof side->name);
    return read_passwords(side, &password, files[PASSWORD_FILE],
                          is_source ? "MAILRAFT_SOURCE_PASSWORD" : "MAILRAFT_TARGET_PASSWORD", err);
}

/* ---- Options ---- */

static bool read_number(const char *option, int64_t most, int64_t *number, struct mailraft_error *err)
{
    return (number_read(text_from(optarg), number) && *number >= 0 && *number <= most) ||
           error_raise(err, &CONFIG_ERROR, "%s needs a number from 0 to %lld", option, (long long)most);
}

static bool take_database(struct plan *plan, struct mailraft_error *err)
{
    const char *colon = strchr(optarg, ':');
    int64_t origin, number;
    if (!number_read((struct text){(const uint8_t *)optarg, strcspn(optarg, ":")}, &origin) || origin < 0 ||
        !number_read(text_from(colon != NULL ? colon + 1 : optarg), &number) || number < 0 || number >= DATABASE_COUNT)
        return error_raise(err, &CONFIG_ERROR,
                           "--db needs NUMBER or NUMBER:NEW, where the database in the target is from 0 to %d",
                           DATABASE_COUNT - 1);
    for (int64_t other = 0; other < DATABASE_COUNT; other++)
        if ((plan->databases >> other & 1) != 0 && (other == number) != (plan->origins[other] == (uint64_t)origin))
            return error_raise(err, &CONFIG_ERROR,
                               "--db cannot merge two databases into one, or copy a database twice");
    plan->databases |= UINT32_C(1) << number;
    plan->origins[number] = (uint64_t)origin;
    return true;
}

static bool take_pattern(struct patterns *patterns, const char *option, struct mailraft_error *err)
{
    if (patterns->count == PATTERNS_MAX)
        return error_raise(err, &CONFIG_ERROR, "%s can be given at most %d times", option, PATTERNS_MAX);
    patterns->list[patterns->count++] = text_from(optarg);
    return true;
}

static bool take_dialect(struct plan *plan, struct mailraft_error *err)
{
    plan->has_short_form = !text_begins(text_from(optarg), "old-");
    const char *server = plan->has_short_form ? optarg : optarg + strlen("old-");
    plan->dialect = strcmp(server, "redis") == 0 ? RDB_FOR_REDIS : RDB_FOR_VALKEY;
    return plan->dialect == RDB_FOR_REDIS || strcmp(server, "valkey") == 0 ||
           error_raise(err, &CONFIG_ERROR, "--for must be redis, valkey, old-redis or old-valkey");
}

static bool take_option(struct plan *plan, int option, struct mailraft_error *err)
{
    switch (option) {
    case 'd':
        return take_database(plan, err);
    case 'm':
        return take_pattern(&plan->matches, "--match", err);
    case 'x':
        return take_pattern(&plan->excludes, "--exclude", err);
    case 'r':
    case 'k':
        if (plan->conflict != CONFLICT_REFUSE)
            return error_raise(err, &CONFIG_ERROR, "--replace and --keep cannot be used together");
        plan->conflict = option == 'r' ? CONFLICT_REPLACE : CONFLICT_KEEP;
        return true;
    case 'l':
        return plan->leaves_out = true;
    case 'e':
        return plan->allows_evictions = true;
    case 'f':
        return take_dialect(plan, err);
    case 's':
        return plan->scans = true;
    case 'W':
        return plan->lacks_source = true;
    case 'M':
        plan->source.master = optarg;
        return true;
    case 'O':
        return plan->takes_one_shard = true;
    case 'I':
        return plan->takes_incomplete = true;
    case 'T':
        return plan->is_takeover = plan->allows_evictions = true;
    case 't':
        return read_number("--tolerance", INT32_MAX, &plan->tolerance_ms, err);
    default:
        if (plan->task != TASK_COPY)
            return error_raise(err, &CONFIG_ERROR, "use only one of --compare, --follow, --switch and --help");
        plan->task = (enum task)(option - TASKS);
        return true;
    }
}

static bool check(const struct plan *plan, struct mailraft_error *err)
{
    bool follows = plan->task == TASK_FOLLOW || plan->task == TASK_SWITCH;
    if (follows && (plan->source.path != NULL || plan->target.path != NULL))
        return error_raise(err, &CONFIG_ERROR, "--follow and --switch need servers as both the source and the target");
    if (follows && (plan->scans || plan->conflict == CONFLICT_KEEP))
        return error_raise(err, &CONFIG_ERROR, "--follow and --switch cannot be used with --scan or --keep");
    if (plan->lacks_source && plan->task != TASK_SWITCH)
        return error_raise(err, &CONFIG_ERROR, "--without-source needs --switch");
    /* A follower would build a part of a value if it repeated a write to an evicted key. */
    if (plan->allows_evictions && (plan->task != TASK_COPY || plan->target.path != NULL))
        return error_raise(err, &CONFIG_ERROR, "--allow-evictions is only for a one-time copy into a server");
    if (plan->source.master != NULL && plan->source.path != NULL)
        return error_raise(err, &CONFIG_ERROR, "--master needs a Sentinel as the source");
    if (plan->conflict == CONFLICT_KEEP && plan->target.path != NULL)
        return error_raise(err, &CONFIG_ERROR, "--keep needs a server as the target");
    if (plan->dialect != RDB_FOR_ANY && plan->target.path == NULL)
        return error_raise(err, &CONFIG_ERROR, "--for needs a file as the target");
    return strcmp(side_name(&plan->source), side_name(&plan->target)) != 0 ||
           error_raise(err, &CONFIG_ERROR, "the source and the target are the same");
}

bool plan_read(struct plan *plan, int argc, char **argv, struct mailraft_error *err)
{
    const char *files[2 * FILE_COUNT] = {NULL};
    *plan = (struct plan){.tolerance_ms = TOLERANCE_MS};
    opterr = 0;
    for (int option; (option = getopt_long(argc, argv, ":", OPTIONS, NULL)) != -1;) {
        if (option == '?' && optopt > 0 && optopt < TASKS && strncmp(argv[optind - 1], "--", 2) != 0)
            return error_raise(err, &CONFIG_ERROR, "unknown option -%c", optopt);
        if (option == '?' || option == ':')
            return error_raise(err, &CONFIG_ERROR, "%s %.*s", option == '?' ? "unknown option" : "missing value for",
                               (int)strcspn(argv[optind - 1], "="), argv[optind - 1]);
        if (option >= SOURCE_FILES)
            files[option - SOURCE_FILES] = optarg;
        else if (!take_option(plan, option, err))
            return false;
    }
    if (plan->task == TASK_HELP || plan->task == TASK_VERSION)
        return true;
    if (argc - optind != 2)
        return error_raise(err, &CONFIG_ERROR, "specify a source and a target");
    if (is_standard_input(argv[optind]) + is_standard_input(argv[optind + 1]) +
            is_standard_input(files[PASSWORD_FILE]) + is_standard_input(files[FILE_COUNT + PASSWORD_FILE]) >
        1)
        return error_raise(err, &CONFIG_ERROR, "only one of the files can be - (standard input)");
    return read_side(&plan->source, argv[optind], files, true, err) &&
           read_side(&plan->target, argv[optind + 1], files + FILE_COUNT, false, err) && check(plan, err);
}
