/* undo.h - what the undoing of a flush (flush.c) and of a span of time (span.c) share.
 *
 * The history comes from a data folder on this machine. The keys go to a node, as the commands of a client.
 * Errors:    in tool->err. */
#ifndef TOOL_UNDO_H
#define TOOL_UNDO_H

#include "mailraftd/backups/rewind.h"
#include "mailraftd/lone/redis_dir.h"
#include "move/plan.h"
#include "tool/contact.h"

struct undo {
    struct tool *tool;
    struct patterns patterns; /* of --match */
    uint32_t databases;       /* a bit for each --db */
    bool replaces;

    char data_dir[DISK_PATH_MAX + sizeof REDIS_DIR_FOLDER];
    struct rewinding *history;
    raft_index newest_index; /* the last entry of the cluster, up to which the history is played; 0: not asked yet */
    bool is_in_step;         /* no later entry is played, so that the end of the log need not be searched */
    bool asks_leader;        /* the last reply to undo_ask_cluster() was the leader's */
    struct rewind_moment played; /* the entry that was seen last; zeros: none */
    int64_t shown_us;            /* when progress was shown last */

    struct json_object *changed; /* the list of undo_report_key() */
};

/* ---- replay.c ---- */

bool undo_open_history(struct undo *undo);

/* Checks that the folder belongs to the cluster that we call, and learns how far that has come. */
bool undo_ask_cluster(struct undo *undo);

/* Plays the history up to newest_index, which may still be on its way to the folder. The observer must call
 * undo_note_played() for each entry. */
bool undo_play(struct undo *undo, const struct rewind_observer *observer);
void undo_note_played(struct undo *undo, struct rewind_moment moment);

/* ---- report.c ---- */

void undo_show_progress(struct undo *undo, const char *deed, uint64_t done, uint64_t total); /* once a second */
void undo_add_moment(struct json_object *object, struct rewind_moment moment);
void undo_add_name(struct json_object *object, const char *field, const char *hex_field, struct text name);
void undo_report_key(struct undo *undo, const struct rdb_key *key, const char *change); /* "KEY was CHANGE" */
void undo_warn_of_scripts(struct undo *undo); /* that their deletions may be invisible */

struct undo_result {
    uint64_t restored;
    uint64_t kept, overtaken; /* keys with a newer value; those of them that the plan has not shown */
    bool has_asked;           /* the user has confirmed the plan */
};

void undo_report_result(struct undo *undo, struct undo_result result);

/* Returns the exit status for a result. accident: such as "the flush". advice: ends the error about kept keys. */
int undo_status(struct undo *undo, struct undo_result result, const char *accident, const char *advice);

/* ---- flush.c and span.c; each returns the exit status ---- */

int undo_list_flushes(struct undo *undo);
int undo_flush(struct undo *undo, raft_index index, const struct patterns *queues);

struct span_end { /* one of the two is not 0 */
    raft_index index;
    int64_t wall_us;
};

int undo_span(struct undo *undo, struct span_end since, struct span_end until);

#endif
