#include "mailraftd/backups/new_cluster.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/date.h"
#include "base/line.h"
#include "base/memory.h"
#include "mailraftd/backups/verify.h"
#include "store/request.h"

static void print_old_data(const char *path, const struct refound_report *report)
{
    char uuid[ID_TEXT_MAX], logged[DATE_TEXT_MAX];
    date_format(report->last_wall_us, DATE_SECONDS, logged);
    printf("%s contains data of cluster_uuid=%s\n"
           "Its last log entry has last_term=%" PRIu64 " last_index=%" PRIu64 " and was logged at %s.\n"
           "The new cluster gets all entries up to this one. Later writes are lost, even if they were acknowledged.\n",
           path, id_format(report->former.uuid.bytes, uuid), report->last_term, report->last_index, logged);
    if (report->is_cut)
        printf("This node had later entries, but they are corrupt and would be lost. Recover from another surviving "
               "node if you can.\n");
}

struct downtime_notice new_cluster_notice(const struct node_settings *node, const struct refound_report *report)
{
    struct downtime_notice notice = {
        .remedy = node->is_lone ? "To keep all keys, start the node with --count-downtime no."
                                : "To keep all keys, start the node with \"count_downtime\": false in its config."};
    if (!node->counts_downtime)
        notice.remedy = "To let them expire, set \"count_downtime\": true before you first start the node.";
    int64_t seconds = report->downtime_us > 0 ? report->downtime_us / 1000000 : 0;
    char age[64] = "";
    if (seconds >= 60)
        snprintf(age, sizeof age, "%" PRId64 " h %" PRId64 " min ", seconds / 3600, seconds / 60 % 60);
    snprintf(notice.effect, sizeof notice.effect, "The data is %s%" PRId64 " s old. %s", age, seconds % 60,
             node->counts_downtime ? "Keys that have expired since then are deleted at startup."
                                   : "Keys that would have expired since then are kept.");
    return notice;
}

static void print_old_members(const struct members *members, raft_id own_id)
{
    char address[ADDRESS_TEXT_MAX];
    for (int i = 0; i < members->count; i++)
        if (members->list[i].id != own_id)
            line_print(stdout, "Node %d at %s must be stopped, and its data directory must never be used again.",
                       members->list[i].id, address_format(&members->list[i].peer, address, sizeof address));
}

static void print_report(const struct node_settings *node, const char *backup, bool only_plans,
                         const struct refound_report *report)
{
    char uuid[ID_TEXT_MAX];
    switch (report->source) {
    case REFOUND_NOTHING:
        printf("Nothing was restored, because data_dir %s already contains data. To replace it, move that directory "
               "elsewhere first.\n",
               node->data_dir);
        return;
    case REFOUND_DONE:
        printf("Nothing was changed, because an earlier run has made node %d the only member of a new cluster.\n",
               node->id);
        return;
    case REFOUND_INTERRUPTED:
        printf("An earlier --restore or --force-new-cluster was interrupted. The new cluster gets the data from that "
               "earlier run.\n");
        break;
    case REFOUND_OLD_DATA:
        print_old_data(backup != NULL ? backup : node->data_dir, report);
        if (backup == NULL) /* the cluster of a backup may live on, beside its copy */
            print_old_members(&report->former.members, node->id);
    }
    struct downtime_notice notice = new_cluster_notice(node, report);
    printf("%s\n%s\n", notice.effect, notice.remedy);
    if (only_plans)
        printf("If several nodes survived, use only the one with the highest last_term, or for equal terms the highest "
               "last_index.\n"
               "If machines were rolled back, use the node whose writes you want to keep instead.\n"
               "Nothing was changed. To make node %d the only member of a new cluster, run the command again with "
               "--yes.\n"
               "In a script, use --yes=UUID with the cluster_uuid above, which applies to no other cluster.\n",
               node->id);
    else
        printf("Node %d is now the only member of a new cluster: cluster_uuid=%s index=%" PRIu64 " term=%" PRIu64 "\n"
               "Start this node as usual. Then start each of the other nodes with an empty data directory, and add it: "
               "mailraft add ID\n",
               node->id, id_format(report->founded.uuid.bytes, uuid), report->founded.index, report->founded.term);
}

/* Returns the name that the backup has in the data folder, which is one of `names`, or NULL. Compares files and not
 * paths, because a link or standard input may lead there. */
static const char *find_guest(const char *data_dir, const struct disk_names *names, const char *backup)
{
    char path[2 * DISK_PATH_MAX];
    struct stat wanted, found;
    if ((strcmp(backup, "-") == 0 ? fstat(STDIN_FILENO, &wanted) : stat(backup, &wanted)) != 0)
        return NULL;
    for (size_t i = 0; i < names->count; i++) {
        snprintf(path, sizeof path, "%s/%s", data_dir, names->names[i]);
        if (stat(path, &found) == 0 && found.st_dev == wanted.st_dev && found.st_ino == wanted.st_ino)
            return names->names[i];
    }
    return NULL;
}

bool new_cluster_restore(struct config *config, const char *path, const struct snapshot_source *source,
                         struct refound_report *report, struct mailraft_error *err)
{
    const struct node_settings *node = &config->node;
    struct disk_names names;
    struct service *service = service_new(&config->service);
    config->node.machine = service_machine(service);
    bool is_listed = disk_list(node->data_dir, &names, err); /* the folder may be missing */
    bool good =
        refound_from_backup(node, source, is_listed ? find_guest(node->data_dir, &names, path) : NULL, report, err);
    if (is_listed)
        disk_names_free(&names);
    service_abandon(service);
    return good;
}

static bool restore(struct config *config, const char *backup, struct refound_report *report,
                    struct mailraft_error *err)
{
    struct snapshot_source source;
    if (!verify_open_source(backup, &source, err))
        return false;
    config->node.founder_awaits_peers = true;
    bool good = new_cluster_restore(config, backup, &source, report, err);
    if (good)
        print_report(&config->node, source.path, false, report);
    if (good && report->source != REFOUND_NOTHING && config->node.members.count > 1)
        printf("This node serves clients only once a majority of the nodes in its config are running.\n");
    verify_close_source(&source);
    return good;
}

/* A log of the library before 0.4 looks like one of mailraftd if its machine has a high feature level. The store only
 * answers an invalid command with an error, so a new cluster would begin empty, in place of that program's data. */
static struct mailraft_machine store;
static bool has_seen_own_data;

static bool restore_own(void *context, const void *bytes, size_t size, bool first, bool last,
                        struct mailraft_error *err)
{
    has_seen_own_data = true;
    return store.restore(context, bytes, size, first, last, err);
}

static bool apply_own(void *context, const struct mailraft_entry *const *entries, size_t count,
                      struct mailraft_standing *standing, struct mailraft_error *err)
{
    for (size_t i = 0; i < count && !has_seen_own_data; i++) {
        struct store_contents contents;
        if (entries[i]->command == NULL)
            continue;
        if (!store_contents_read(&contents, entries[i]->command, entries[i]->size, true))
            return error_raise(err, &DAMAGED_ERROR,
                               "The data was written by another state machine, such as a program that embeds "
                               "libmailraft. Only that program can recover it");
        has_seen_own_data = true;
    }
    return store.apply(context, entries, count, standing, err);
}

static bool go_on_alone(struct config *config, bool only_plans, struct refound_report *report,
                        struct mailraft_error *err)
{
    struct service *service = service_new(&config->service);
    struct mailraft_machine guarded = store = *service_machine(service);
    guarded.restore = restore_own;
    guarded.apply = apply_own;
    config->node.machine = &guarded;
    bool good = refound_from_folder(&config->node, only_plans, report, err);
    if (good)
        print_report(&config->node, NULL, only_plans, report);
    config->node.machine = NULL;
    service_abandon(service);
    return good;
}

bool new_cluster(struct config *config, const char *backup, bool only_plans, struct mailraft_error *err)
{
    struct refound_report *report = memory_new(sizeof *report);
    bool good = backup != NULL ? restore(config, backup, report, err) : go_on_alone(config, only_plans, report, err);
    memory_free(report);
    return good;
}
