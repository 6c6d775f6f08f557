#include "move/plan.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "data/keyspace.h"
#include "resp/number.h"

#define TIMEOUT_S    120 /* a Redis that prepares its data sends a sign of life each second */
#define TOLERANCE_MS 1000

const char PLAN_USAGE[] =
    "usage: mailraft-move [OPTION]... SOURCE TARGET\n"
    "\n"
    "Copies all keys. Each side is an RDB file, redis://[USER[:PASSWORD]@]HOST[:PORT], or rediss://... for TLS.\n"
    "A backup of mailraft can be read, too.\n"
    "\n"
    "  --compare                    copy nothing, but list the differences between both sides\n"
    "  --follow                     copy a live Redis into an empty server, and then repeat its writes\n"
    "  --switch                     catch up with the source's last write, and end the following\n"
    "  --db NUMBER                  take only this database; can be repeated\n"
    "  --match PATTERN              take only the keys that match, as with KEYS\n"
    "  --replace                    replace keys, or a file, that the target has already\n"
    "  --keep                       keep such keys, and list them\n"
    "  --leave-out                  leave out what mailraft cannot hold, such as the values of modules\n"
    "  --for redis|valkey           which server will load the file; needed if fields of hashes expire\n"
    "  --scan                       read a server by SCAN, without trying PSYNC\n"
    "  --tolerance MS               for --compare: expiries may differ by this much (default: 1000)\n"
    "  --source-password-file FILE  the default is $MAILRAFT_SOURCE_PASSWORD\n"
    "  --target-password-file FILE  the default is $MAILRAFT_TARGET_PASSWORD\n"
    "  --source-tls-ca FILE         for rediss://, in place of the system's authorities\n"
    "  --source-tls-cert FILE, --source-tls-key FILE\n"
    "  --target-tls-ca FILE, --target-tls-cert FILE, --target-tls-key FILE\n"
    "  --help, --version\n"
    "\n"
    "Status: 0 done or equal, 1 failed or different, 2 wrong arguments.\n";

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
                                        {"replace", no_argument, NULL, 'r'},
                                        {"keep", no_argument, NULL, 'k'},
                                        {"leave-out", no_argument, NULL, 'l'},
                                        {"for", required_argument, NULL, 'f'},
                                        {"scan", no_argument, NULL, 's'},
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

/* ---- A side ---- */

static bool read_passwords(struct side *side, struct config_secret *password, const char *file, const char *variable,
                           struct mailraft_error *err)
{
    const char *inherited = getenv(variable);
    if (file != NULL)
        snprintf(password->file, sizeof password->file, "%s", file);
    else if (password->text[0] == '\0' && inherited != NULL)
        snprintf(password->text, sizeof password->text, "%s", inherited);
    if (!secret_file_read("password", password, 1, &side->passwords, err))
        return false;
    for (int i = 0; i < side->passwords.count; i++)
        side->server.passwords[i] = side->passwords.values[i];
    return side->server.user == NULL || side->passwords.count > 0 ||
           error_raise(err, &CONFIG_ERROR, "the user of %s needs a password", side->name);
}

static bool read_side(struct side *side, const char *text, const char *const *files, const char *variable,
                      struct mailraft_error *err)
{
    struct config_secret password = {.text = ""};
    bool has_tls = strncmp(text, "rediss://", 9) == 0;
    if (!has_tls && (files[TLS_CA] != NULL || files[TLS_CERT] != NULL || files[TLS_KEY] != NULL))
        return error_raise(err, &CONFIG_ERROR, "the files for TLS need a URL that begins with rediss://");
    if ((files[TLS_CERT] == NULL) != (files[TLS_KEY] == NULL))
        return error_raise(err, &CONFIG_ERROR, "a certificate and its key must be given together");
    if (strstr(text, "://") == NULL) {
        side->path = text;
        if (strchr(text, '/') == NULL && address_parse(text, &side->server.address))
            return error_raise(err, &CONFIG_ERROR, "write redis://HOST:PORT for a server, or ./NAME for such a file");
        return true;
    }
    if (!has_tls && strncmp(text, "redis://", 8) != 0)
        return error_raise(err, &CONFIG_ERROR, "a URL must begin with redis:// or rediss://");
    if (!url_parse(text, &side->url, err))
        return false;
    if (side->url.path[0] != '\0')
        return error_raise(err, &CONFIG_ERROR, "a URL must end behind its port; choose databases with --db");
    side->server =
        (struct client_settings){.certificate = files[TLS_CERT], .key = files[TLS_KEY], .timeout_s = TIMEOUT_S};
    if (has_tls)
        side->server.authorities = files[TLS_CA] != NULL ? files[TLS_CA] : CLIENT_SYSTEM_AUTHORITIES;
    side->server.address = side->url.address;
    side->server.user = side->url.user[0] != '\0' ? side->url.user : NULL;
    strcpy(password.text, side->url.password);
    address_format(&side->url.address, side->name, sizeof side->name);
    return read_passwords(side, &password, files[PASSWORD_FILE], variable, err);
}

/* ---- Options ---- */

static bool read_number(const char *option, int64_t most, int64_t *number, struct mailraft_error *err)
{
    return (number_read(text_from(optarg), number) && *number >= 0 && *number <= most) ||
           error_raise(err, &CONFIG_ERROR, "%s needs a number from 0 to %lld", option, (long long)most);
}

static bool take_option(struct plan *plan, int option, struct mailraft_error *err)
{
    int64_t number;
    switch (option) {
    case 'd':
        if (!read_number("--db", DATABASE_COUNT - 1, &number, err))
            return false;
        plan->databases |= UINT32_C(1) << number;
        return true;
    case 'm':
        if (plan->pattern != NULL)
            return error_raise(err, &CONFIG_ERROR, "--match can be given only once");
        plan->pattern = optarg;
        return true;
    case 'r':
    case 'k':
        if (plan->conflict != CONFLICT_REFUSE)
            return error_raise(err, &CONFIG_ERROR, "give only one of --replace and --keep");
        plan->conflict = option == 'r' ? CONFLICT_REPLACE : CONFLICT_KEEP;
        return true;
    case 'l':
        return plan->leaves_out = true;
    case 'f':
        plan->dialect = strcmp(optarg, "redis") == 0 ? RDB_FOR_REDIS : RDB_FOR_VALKEY;
        return plan->dialect == RDB_FOR_REDIS || strcmp(optarg, "valkey") == 0 ||
               error_raise(err, &CONFIG_ERROR, "--for needs redis or valkey");
    case 's':
        return plan->scans = true;
    case 't':
        return read_number("--tolerance", INT32_MAX, &plan->tolerance_ms, err);
    default:
        if (plan->task != TASK_COPY)
            return error_raise(err, &CONFIG_ERROR, "give only one of --compare, --follow, --switch and --help");
        plan->task = (enum task)(option - TASKS);
        return true;
    }
}

static bool check(const struct plan *plan, struct mailraft_error *err)
{
    bool follows = plan->task == TASK_FOLLOW || plan->task == TASK_SWITCH;
    if (follows && (plan->source.path != NULL || plan->target.path != NULL))
        return error_raise(err, &CONFIG_ERROR, "--follow and --switch need two servers");
    if (follows && (plan->scans || plan->conflict == CONFLICT_KEEP))
        return error_raise(err, &CONFIG_ERROR, "--follow and --switch do not work with --scan or --keep");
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
        return error_raise(err, &CONFIG_ERROR, "name a source and a target");
    return read_side(&plan->source, argv[optind], files, "MAILRAFT_SOURCE_PASSWORD", err) &&
           read_side(&plan->target, argv[optind + 1], files + FILE_COUNT, "MAILRAFT_TARGET_PASSWORD", err) &&
           check(plan, err);
}
