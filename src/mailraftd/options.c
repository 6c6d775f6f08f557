#include "mailraftd/options.h"

#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>

const char OPTIONS_USAGE[] =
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

bool options_parse(int count, char **arguments, struct program_options *options, struct mailraft_error *err)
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
