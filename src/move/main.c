/* main.c - mailraft-move: copies, follows and compares the data of Redis, Valkey and mailraft. It is only a client of
 * these servers. */
#include <signal.h>
#include <stdio.h>

#include "base/line.h"
#include "move/compare.h"
#include "move/copy.h"
#include "move/follow.h"
#include "move/report.h"

enum { STATUS_DONE, STATUS_FAILED, STATUS_USAGE };

static bool run(const struct plan *plan, struct mailraft_error *err)
{
    switch (plan->task) {
    case TASK_COPY:
        return copy(plan, err);
    case TASK_COMPARE:
        return compare(plan, err);
    case TASK_FOLLOW:
    case TASK_SWITCH:
        return move_follow(plan, err);
    default:
        fputs(plan->task == TASK_HELP ? PLAN_USAGE : "mailraft-move " MAILRAFT_VERSION "\n", stdout);
        return true;
    }
}

int main(int argc, char **argv)
{
    static struct plan plan;
    struct mailraft_error err = {.class = NULL};
    signal(SIGPIPE, SIG_IGN);
    if (!plan_read(&plan, argc, argv, &err)) {
        url_hide_password(err.message);
        line_print(stderr, "mailraft-move: %s; see mailraft-move --help", err.message);
        return STATUS_USAGE;
    }
    bool good = run(&plan, &err);
    report_end_progress();
    url_hide_password(err.message);
    if (!good)
        line_print(stderr, "mailraft-move: %s", err.message);
    return good ? STATUS_DONE : STATUS_FAILED;
}
