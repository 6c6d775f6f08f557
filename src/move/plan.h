/* plan.h - the command line of mailraft-move. */
#ifndef MOVE_PLAN_H
#define MOVE_PLAN_H

#include "client/transport.h"
#include "client/url.h"
#include "config/node_config.h"
#include "config/secret_file.h"
#include "rdb/rdb_writer.h"

enum task { TASK_COPY, TASK_COMPARE, TASK_FOLLOW, TASK_SWITCH, TASK_HELP, TASK_VERSION };
enum conflict { CONFLICT_REFUSE, CONFLICT_REPLACE, CONFLICT_KEEP }; /* what to do if the target has a key already */

/* The source or the target. It points into itself, so it must not be copied. */
struct side {
    const char *path; /* of a file; NULL: it is a server */
    struct client_settings server;
    char name[ADDRESS_TEXT_MAX]; /* of the server, for messages */
    struct url url;
    struct secret_file passwords;
};

struct plan {
    enum task task;
    struct side source, target;
    enum conflict conflict;
    uint32_t databases;  /* a bit for each that is chosen; 0: all */
    const char *pattern; /* NULL: all keys are chosen */
    bool leaves_out;     /* what mailraft cannot hold is no error */
    bool scans;          /* PSYNC is not tried */
    int64_t tolerance_ms;
    enum rdb_dialect dialect; /* of a target file, if it needs one */
};

extern const char PLAN_USAGE[];

/* Raises CONFIG_ERROR. No message shows a password. */
bool plan_read(struct plan *plan, int argc, char **argv, struct mailraft_error *err);

const char *side_name(const struct side *side);

#endif
