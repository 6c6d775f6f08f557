/* backup.c - mailraft backup: fetches a backup (mailraftd/backups/backup.h) from the first node that can make one. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "mailraftd/backups/backup.h"
#include "move/report.h"
#include "tool/contact.h"

struct backup_attempts {
    struct tool *tool;
    struct backup_settings settings;
    int64_t timeout_s;
    struct meter meter;
    struct backup_result result; /* of the last attempt */
};

static void show_progress(void *context, uint64_t bytes)
{
    struct backup_attempts *attempts = context;
    if (attempts->meter.deed == NULL)
        attempts->meter = meter_begin("Fetching", 0);
    meter_show(&attempts->meter, bytes);
}

/* Asks the contact's present node, over a connection of its own. */
static bool attempt(struct backup_attempts *attempts)
{
    struct tool *tool = attempts->tool;
    struct client_settings *client = &attempts->settings.client;
    char name[ADDRESS_TEXT_MAX];
    *client = tool->contact->settings;
    client->timeout_s = (int32_t)attempts->timeout_s;
    attempts->meter.deed = NULL;
    tool_progress("Requesting a snapshot from %s", transport_name(client, name));
    bool good = backup_fetch(&attempts->settings, &attempts->result, &tool->err);
    report_end_progress();
    if (attempts->result.is_complete)
        add_text(tool->result, "node", name);
    return good;
}

/* Returns whether another node may do better. A stream cannot begin again once its reader has got bytes, or its end. */
static bool may_repeat(const struct backup_attempts *attempts)
{
    const struct mailraft_error *err = &attempts->tool->err;
    const struct backup_result *result = &attempts->result;
    bool is_spent = result->is_stream && (result->bytes > 0 || strcmp(attempts->settings.target, "-") != 0);
    return !is_spent && !result->is_complete && err->os_errno != EACCES &&
           (error_is(err, &NETWORK_ERROR) || error_is(err, &SERVER_ERROR) || error_is(err, &DAMAGED_ERROR));
}

/* The error itself says that no backup was made, but the next attempt may make one. */
static void warn_of_attempt(struct backup_attempts *attempts)
{
    char name[ADDRESS_TEXT_MAX];
    if (attempts->result.refusal[0] != '\0')
        tool_warn(attempts->tool, "%s replied: %s", transport_name(&attempts->settings.client, name),
                  attempts->result.refusal);
    else
        tool_warn(attempts->tool, "%s", attempts->tool->err.message);
}

/* A node that names no term cannot send its log either, so it loses a tie. */
static bool is_older(struct entry_id one, struct entry_id other)
{
    return (one.term == 0 || other.term == 0) && one.index != other.index ? one.index < other.index
                                                                          : entry_id_is_behind(one, other);
}

/* Moves the contact on to the node with the newest log among those that were not asked yet. A node that has not named
 * its log comes last. */
static void choose_newest(struct tool *tool, const struct entry_id *ends, const bool *was_asked)
{
    struct contact *contact = tool->contact;
    int best = contact->current;
    for (int i = 0; i < contact->address_count; i++)
        if (!was_asked[i] && (was_asked[best] || is_older(ends[best], ends[i])))
            best = i;
    while (contact->current != best)
        contact_move_on(tool);
}

static void find_log_ends(struct tool *tool, struct entry_id *ends)
{
    struct contact *contact = tool->contact;
    for (int i = 0; i < contact->address_count && contact->address_count > 1; i++, contact_move_on(tool))
        ends[contact->current] = backup_find_log_end(&contact->settings);
}

/* A node without a leader does not count as answering. So stale data are asked for without contact_connect(). The error
 * is that of the first node which was reached. */
static bool try_each_node(struct backup_attempts *attempts)
{
    struct tool *tool = attempts->tool;
    bool was_asked[CONTACT_ADDRESSES_MAX] = {false};
    struct mailraft_error first = {.class = NULL};
    struct entry_id ends[CONTACT_ADDRESSES_MAX] = {{0}};
    bool is_stale = attempts->settings.allows_stale;
    if (is_stale)
        find_log_ends(tool, ends);
    while (is_stale || contact_connect(tool) != NULL) {
        if (is_stale)
            choose_newest(tool, ends, was_asked);
        if (was_asked[tool->contact->current])
            break;
        was_asked[tool->contact->current] = true;
        if (attempt(attempts))
            return true;
        if (!may_repeat(attempts))
            return false;
        if (first.class == NULL || error_is(&first, &CONNECT_ERROR))
            first = tool->err;
        if (tool->contact->address_count > 1)
            warn_of_attempt(attempts);
        contact_move_on(tool);
    }
    if (first.class != NULL)
        tool->err = first;
    return false;
}

static void report_backup(struct tool *tool, const struct backup_result *result)
{
    char line[BACKUP_LINE_MAX];
    tool_say(tool, "%s", backup_describe(result, line));
    add_text(tool->result, "path", result->path);
    add_flag(tool->result, "stale", result->is_stale);
    add_text(tool->result, "cluster_uuid", result->cluster_uuid);
    add_number(tool->result, "index", result->index);
    add_number(tool->result, "term", result->term);
    add_number(tool->result, "bytes", result->bytes);
    add_number(tool->result, "missing_entries", result->missing_entries);
    if (result->missing_entries > 0)
        tool_warn(tool, "%s", result->shortfall);
}

static bool is_standard_output(const char *target)
{
    struct stat named, output;
    return strcmp(target, "-") == 0 || (stat(target, &named) == 0 && fstat(STDOUT_FILENO, &output) == 0 &&
                                        named.st_dev == output.st_dev && named.st_ino == output.st_ino);
}

/* The magic is followed by a small version number, which no text has (storage/snapshot.h). */
static bool is_backup(struct text head)
{
    return text_begins(head, "SNAP") && head.size >= 8 && head.bytes[7] == 0;
}

static bool is_metric(struct text head)
{
    return text_begins(head, "mailraft_backup_");
}

/* Checks that a file which is to be replaced is empty, or begins as one of its kind does. path: may be NULL. */
static bool may_replace(struct tool *tool, const char *path, bool (*is_of_kind)(struct text head), const char *kind)
{
    struct stat status;
    uint8_t head[32];
    if (path == NULL || tool_flag(tool, "replace") || is_standard_output(path) || stat(path, &status) != 0 ||
        !S_ISREG(status.st_mode) || status.st_size == 0)
        return true;
    size_t size = 0;
    struct disk_file *file = disk_open(path, DISK_READ, &tool->err);
    bool is_read = file != NULL && disk_read(file, 0, head, sizeof head, &size, &tool->err);
    disk_close(file);
    return (is_read && is_of_kind((struct text){head, size})) ||
           error_raise(&tool->err, &CONFIG_ERROR,
                       "%s already exists and %s %s. Choose another file, or overwrite it with --replace", path,
                       is_read ? "is not a" : "cannot be read as a", kind);
}

static int run_backup(struct tool *tool)
{
    struct backup_attempts attempts = {.tool = tool};
    attempts.settings = (struct backup_settings){.target = tool->arguments[0],
                                                 .metrics_file = tool_option(tool, "metrics-file"),
                                                 .advance = show_progress,
                                                 .context = &attempts};
    if (is_standard_output(attempts.settings.target))
        tool->out = stderr;
    if (!tool_option_number(tool, "timeout", 1, INT32_MAX, &attempts.timeout_s) ||
        !may_replace(tool, attempts.settings.target, is_backup, "backup") ||
        !may_replace(tool, attempts.settings.metrics_file, is_metric, "backup metrics file") ||
        contact_find(tool) == NULL)
        return tool_failed(tool);
    bool good = try_each_node(&attempts);
    if (!good && tool_flag(tool, "allow-stale") && may_repeat(&attempts)) {
        attempts.settings.allows_stale = true;
        good = try_each_node(&attempts);
    }
    if (attempts.result.is_complete)
        report_backup(tool, &attempts.result);
    if (!good)
        return tool_failed(tool);
    return attempts.result.is_stale
               ? tool_fail(tool, TOOL_ATTENTION,
                           "No node is in contact with a leader, so the backup may be missing recent writes")
               : TOOL_DONE;
}

const struct subcommand BACKUP_COMMAND = {
    .name = "backup",
    .arguments = "TARGET",
    .least = 1,
    .most = 1,
    .summary = "back up the cluster to a file or a directory, or - for stdout",
    .details =
        "Exits with status 0 only if the backup is complete and contains every write acknowledged before it began.\n"
        "Exits with status 3 if --allow-stale produced a backup that may be missing recent writes.\n",
    .examples = {"sudo mailraft backup backup.snap", "sudo mailraft backup - | gzip > backup.snap.gz"},
    .options =
        (const struct tool_option[]){
            {"allow-stale", NULL, "if there is no leader, take a backup anyway, which may be missing recent writes"},
            {"metrics-file", "FILE",
             "write the backup time here for Prometheus. Default for a directory: TARGET/mailraft.prom"},
            {"replace", NULL, "allow overwriting a TARGET file that is not a backup"},
            {"timeout", "SECONDS",
             "wait at most this long for the node's snapshot. Default: as long as it makes progress"},
            {.name = NULL},
        },
    .run = run_backup,
};
