/* replay.c - opens a node's history, and keeps its replay in step with the cluster. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "tool/undo/undo.h"

#define CATCH_UP_US  10000000 /* how long the folder may stand still behind the cluster */
#define PAUSE_MS_MAX 100

static bool holds_node(const char *folder, const char *below)
{
    char path[2 * DISK_PATH_MAX];
    snprintf(path, sizeof path, "%s/%s/identity", folder, below);
    return access(path, F_OK) == 0;
}

bool undo_open_history(struct undo *undo)
{
    struct tool *tool = undo->tool;
    const struct config *config = tool->contact->config;
    const char *folder = tool_option(tool, "data-dir");
    if (folder == NULL && config == NULL && !holds_node(".", REDIS_DIR_FOLDER))
        return error_raise(
            &tool->err, &CONFIG_ERROR,
            "undo needs to read a node's data directory. Run it on a node's machine, with --data-dir or --config");
    if (folder == NULL)
        folder = config != NULL ? config->node.data_dir : ".";
    bool is_below = !holds_node(folder, ".") && holds_node(folder, REDIS_DIR_FOLDER);
    snprintf(undo->data_dir, sizeof undo->data_dir, "%s%s", folder, is_below ? "/" REDIS_DIR_FOLDER : "");
    add_text(tool->result, "data_dir", undo->data_dir);
    undo->history = rewind_open(undo->data_dir, &tool->err);
    return undo->history != NULL;
}

/* An entry with a node's commit index and present term is the one that its leader has there, so it is committed. */
bool undo_ask_cluster(struct undo *undo)
{
    struct tool *tool = undo->tool;
    char uuid[ID_TEXT_MAX], line[ID_TEXT_MAX + 32];
    struct answer info = contact_query(tool, (const char *[]){"INFO", "raft", NULL});
    if (info.type == 0)
        return false;
    if (!text_contains(info.text, "raft_cluster_uuid:"))
        return error_raise(&tool->err, &SERVER_ERROR,
                           "%s does not report a cluster id, so it has not joined a cluster yet",
                           tool->contact->remote.name);
    snprintf(line, sizeof line, "raft_cluster_uuid:%s", id_format(rewind_cluster(undo->history)->bytes, uuid));
    if (!text_contains(info.text, line))
        return error_raise(&tool->err, &SERVER_ERROR, "%s contains the data of a different cluster from the one at %s",
                           undo->data_dir, tool->contact->remote.name);
    undo->asks_leader = text_equals_string(remote_info_value(info.text, "raft_role"), "LEADER");
    if (undo->newest_index == 0)
        undo->newest_index = answer_info_count(info, "raft_last_index");
    return rewind_refresh(undo->history, (struct entry_id){.index = answer_info_count(info, "raft_commit_index"),
                                                           .term = answer_info_count(info, "raft_term")});
}

bool undo_play(struct undo *undo, const struct rewind_observer *observer)
{
    struct rewind_observer limited = *observer;
    int64_t pause_ms = 1;
    for (int64_t moved_us = clock_now_us(); clock_now_us() - moved_us < CATCH_UP_US; tool_sleep_ms(pause_ms)) {
        pause_ms = MIN(2 * pause_ms, PAUSE_MS_MAX);
        raft_index before = undo->played.index;
        if (!undo_ask_cluster(undo))
            return false;
        limited.last_index = undo->is_in_step ? undo->newest_index : 0;
        if (!rewind_play(undo->history, &limited))
            return false;
        if (rewind_index(undo->history) >= undo->newest_index)
            return true;
        if (undo->played.index > before)
            moved_us = clock_now_us();
    }
    return error_raise(
        &undo->tool->err, &NETWORK_ERROR,
        "The history in %s ends at log entry %" PRIu64 ", but the cluster is at entry %" PRIu64
        ". Check that this node is running and connected to the leader, or run undo on another node's machine",
        undo->data_dir, undo->played.index, undo->newest_index);
}

void undo_note_played(struct undo *undo, struct rewind_moment moment)
{
    undo->played = moment;
    if (moment.index <= undo->newest_index)
        undo_show_progress(undo, "Reading the history: entry", moment.index, undo->newest_index);
}
