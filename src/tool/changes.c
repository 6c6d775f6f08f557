/* changes.c - mailraft add, remove, replace and transfer.
 *
 * The leader decides and carries out each change. This file sends the RAFT command until it has a final answer, and
 * meanwhile watches RAFT MEMBERS over a second connection. It is safe to repeat these commands: the leader lets a
 * second one wait for the same change, or refuses it if the change is complete (base/cargo/admin.h). */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "admin/attention.h"
#include "base/clock.h"
#include "raft/repair/overflow.h"
#include "tool/roster.h"

#define TIMEOUT_S       120
#define GRACE_US        15000000
#define RESULT_US       5000000
#define LOOK_EVERY_MS   250
#define REPEAT_EVERY_US 2000000 /* a line of progress in which only the lag has changed */
#define LINE_MAX_SIZE   1024

enum kind { ADD_VOTER, ADD_LEARNER, REMOVE, REPLACE, TRANSFER };

enum upshot {
    AGAIN, /* tool->err says what is in the way */
    DONE,
    REFUSED, /* tool->err says why */
};

struct change {
    enum kind kind;
    int64_t id, leaving_id; /* 0: none. For TRANSFER, id is the successor */
    int64_t old_leader_id;  /* when the change began; 0: not known yet */

    int64_t timeout_us, deadline_us; /* the deadline moves while the new node fetches a snapshot, or ... */
    int64_t lag;                     /* ... lacks fewer entries than these, of the last look */
    bool may_have_begun;             /* a command got no answer, or -UNCERTAIN */
    char shown[LINE_MAX_SIZE];       /* the last line of progress ... */
    int64_t shown_us;                /* ... and its time */
};

/* ---- Progress ---- */

/* Prints a line, unless it is the same as the last. lag: is added if it is above 0. */
static void show(struct change *change, const char *line, int64_t lag)
{
    if (strcmp(line, change->shown) == 0 && (lag <= 0 || clock_now_us() - change->shown_us < REPEAT_EVERY_US))
        return;
    snprintf(change->shown, sizeof change->shown, "%s", line);
    change->shown_us = clock_now_us();
    if (lag > 0)
        tool_progress("%s (%" PRId64 " log entries behind).", line, lag);
    else
        tool_progress("%s.", line);
}

static bool has(const struct json_object *member, const char *key, const char *value)
{
    return strcmp(text_at(member, key), value) == 0;
}

static void show_progress(struct change *change, const struct json_object *roster)
{
    const struct json_object *joining = change->kind != TRANSFER ? item_of(roster, change->id) : NULL, *unfit = NULL;
    char line[LINE_MAX_SIZE];
    JSON_FOR_EACH (member, roster)
        if (number_at(member, "id") != change->leaving_id && !has(member, "state", "ok") &&
            (member == joining || !has(member, "role", "learner")))
            unfit = member;
    if (roster_leader(roster) == 0) {
        show(change, "Waiting for a leader", 0);
    } else if (has(joining, "state", "snapshot") || has(joining, "state", "behind")) {
        snprintf(line, sizeof line, "Node %" PRId64 " is %s", change->id,
                 has(joining, "state", "snapshot") ? "receiving a snapshot" : "catching up");
        show(change, line, number_at(joining, "lag"));
        if (has(joining, "state", "snapshot") || number_at(joining, "lag") < change->lag)
            change->deadline_us = clock_now_us() + change->timeout_us;
        change->lag = number_at(joining, "lag");
    } else if (unfit != NULL && (joining != NULL || change->id == 0)) {
        snprintf(line, sizeof line, "Waiting for node %" PRId64 ", whose state is %s", number_at(unfit, "id"),
                 text_at(unfit, "state"));
        show(change, line, 0);
    } else if (joining != NULL && !has(joining, "role", "learner") && item_of(roster, change->leaving_id) != NULL) {
        snprintf(line, sizeof line, "Node %" PRId64 " is now a voter, and node %" PRId64 " is being removed",
                 change->id, change->leaving_id);
        show(change, line, 0);
    }
}

static bool is_under_way(const struct json_object *roster)
{
    JSON_FOR_EACH (member, roster)
        if (field_at(member, "change") != NULL)
            return true;
    return false;
}

/* Shows the progress until the command has an answer. Returns false if the node falls silent, or at the deadline. If no
 * change is under way then, the answer is worth a further wait, because it tells that nothing was changed. A node that
 * turns the second connection away is still alive. */
static bool await_answer(struct tool *tool, struct change *change)
{
    struct remote *remote = &tool->contact->remote, watch = {.transport = NULL};
    struct mailraft_error err = {.class = NULL};
    bool has_answer, gives_up = false;
    while (!(has_answer = remote_has_input(remote, LOOK_EVERY_MS) || remote->failed) && !gives_up) {
        if (watch.transport == NULL)
            remote_open(&watch, &tool->contact->settings, &err);
        struct json_object *roster = roster_ask_over(&watch);
        if (roster != NULL)
            show_progress(change, roster);
        else
            remote_close(&watch);
        gives_up = err.os_errno == EAGAIN || err.os_errno == ETIMEDOUT ||
                   clock_now_us() >= change->deadline_us + (is_under_way(roster) ? 0 : GRACE_US);
        json_object_put(roster);
    }
    remote_close(&watch);
    return has_answer;
}

/* ---- One attempt ---- */

static bool is_complete(const struct change *change, const struct json_object *roster)
{
    const struct json_object *member = item_of(roster, change->id);
    int64_t leader_id = roster_leader(roster);
    if (leader_id == 0 || item_of(roster, change->leaving_id) != NULL)
        return false;
    if (change->kind == TRANSFER)
        return change->id != 0 ? leader_id == change->id : leader_id != change->old_leader_id;
    return change->id == 0 || (member != NULL && has(member, "role", "learner") == (change->kind == ADD_LEARNER));
}

static void send_command(struct remote *remote, const struct change *change)
{
    if (change->kind == REPLACE)
        remote_say(remote, "RAFT REPLACE %" PRId64 " %" PRId64, change->leaving_id, change->id);
    else if (change->kind == REMOVE)
        remote_say(remote, "RAFT REMOVE %" PRId64, change->leaving_id);
    else if (change->kind != TRANSFER)
        remote_say(remote, "RAFT ADD %" PRId64 "%s", change->id, change->kind == ADD_LEARNER ? " LEARNER" : "");
    else if (change->id != 0)
        remote_say(remote, "RAFT TRANSFER %" PRId64, change->id);
    else
        remote_say(remote, "RAFT TRANSFER");
}

/* The leader refuses a change that is complete. That is a success if an earlier attempt may have made it. A node that
 * was never a member is no success, because its id may be a typing error. */
static enum upshot judge_refusal(struct tool *tool, struct change *change, const char *refusal)
{
    struct mailraft_error reason;
    bool may_be_complete = strstr(refusal, " already") != NULL || strstr(refusal, " is not a member") != NULL;
    error_raise(&reason, &SERVER_ERROR, "%s", refusal);
    if (may_be_complete && (change->may_have_begun || change->leaving_id == 0)) {
        struct json_object *roster = roster_ask(tool);
        bool is_known = roster_leader(roster) != 0, is_done = is_complete(change, roster);
        json_object_put(roster);
        if (is_done)
            return DONE;
        if (!is_known) {
            error_raise(&tool->err, &NETWORK_ERROR, "no leader is reachable");
            return AGAIN;
        }
    }
    tool->err = reason;
    return REFUSED;
}

static enum upshot judge_reply(struct tool *tool, struct change *change, struct answer reply)
{
    const char *text = answer_string(reply) + (answer_is_error(reply, "ERR ") ? 4 : 0);
    if (reply.type != '-')
        return DONE;
    if (strstr(text, " is not connected to leader ") != NULL) {
        error_raise(&tool->err, &SERVER_ERROR, "%s", text);
        return AGAIN;
    }
    if (!answer_is_error(reply, "UNCERTAIN") && !answer_is_error(reply, "CLUSTERDOWN") &&
        !answer_is_error(reply, NO_MEMBER))
        return judge_refusal(tool, change, text);
    change->may_have_begun |= answer_is_error(reply, "UNCERTAIN");
    error_raise(&tool->err, &NETWORK_ERROR, "%s replied: %s", tool->contact->remote.name, text);
    contact_move_on(tool);
    return AGAIN;
}

/* Finds a node that has a leader. Returns false if the node in use has none, and moves on then. *is_done: a transfer
 * is complete. It must not be sent again, because one without a successor would hand over once more. */
static bool prepare(struct tool *tool, struct change *change, bool *is_done)
{
    struct json_object *roster = NULL;
    int64_t leader_id = 0;
    for (int tried = 0; leader_id == 0 && (tried == 0 || tried < tool->contact->address_count); tried++) {
        json_object_put(roster);
        if ((roster = roster_ask(tool)) == NULL)
            break;
        if ((leader_id = roster_leader(roster)) != 0)
            break;
        error_raise(&tool->err, &NETWORK_ERROR, "no leader is reachable; run mailraft status for details");
        contact_move_on(tool);
    }
    if (!change->may_have_begun)
        change->old_leader_id = leader_id;
    /* A node that leads already is told, too, because it then keeps the lead in spite of priorities. */
    *is_done = change->kind == TRANSFER && change->may_have_begun && is_complete(change, roster);
    json_object_put(roster);
    return leader_id != 0;
}

static enum upshot attempt(struct tool *tool, struct change *change)
{
    bool is_done;
    if (!prepare(tool, change, &is_done)) {
        if (change->may_have_begun) /* even a refused login then leaves the outcome unknown */
            tool->err.class = &NETWORK_ERROR;
        return error_is(&tool->err, &NETWORK_ERROR) ? AGAIN : REFUSED;
    }
    if (is_done)
        return DONE;
    send_command(&tool->contact->remote, change);
    struct answer reply = {.type = 0};
    if (await_answer(tool, change)) {
        reply = contact_take(tool);
    } else {
        error_raise(&tool->err, &NETWORK_ERROR, "%s has not confirmed that the change is complete",
                    tool->contact->remote.name);
        contact_move_on(tool);
    }
    change->may_have_begun |= reply.type == 0;
    return reply.type != 0 ? judge_reply(tool, change, reply) : AGAIN;
}

/* ---- The whole ---- */

static bool counts(const struct json_object *member)
{
    return member != NULL && !attention_is_lost(text_at(member, "state"));
}

static bool is_joined(const struct change *change, const struct json_object *roster)
{
    return change->kind == TRANSFER || change->id == 0 ||
           (roster_leader(roster) != 0 && counts(item_of(roster, change->id)));
}

static int count_voters(const struct json_object *roster, bool only_working)
{
    int count = 0;
    JSON_FOR_EACH (member, roster)
        count += !has(member, "role", "learner") && (!only_working || counts(member));
    return count;
}

/* Returns the members after a change, or NULL. A new leader needs a moment to hear from all of them. */
static struct json_object *await_result(struct tool *tool, const struct change *change)
{
    for (int64_t end_us = clock_now_us() + clock_earlier(RESULT_US, change->timeout_us);;
         tool_sleep_ms(LOOK_EVERY_MS)) {
        struct json_object *roster = roster_ask(tool);
        bool has_no_other = roster == NULL && tool->contact->address_count == 1;
        if ((roster_leader(roster) != 0 && is_joined(change, roster)) || has_no_other || clock_now_us() >= end_us)
            return roster;
        if (roster_leader(roster) == 0)
            contact_move_on(tool);
        json_object_put(roster);
    }
}

static int refuse_member(struct tool *tool, int64_t id, const struct json_object *roster)
{
    const struct json_object *member = item_of(roster, id);
    if (has(member, "state", "lost-folder"))
        return tool_fail(tool, TOOL_FAILED,
                         "Node %" PRId64 " does not count toward the quorum, because the cluster already has a member "
                         "with this id and a different data directory. Run mailraft remove %" PRId64
                         " with the same options, then run this command again",
                         id, id);
    return tool_fail(tool, TOOL_ATTENTION,
                     "Node %" PRId64
                     " does not currently count toward the quorum, because %s%s; run mailraft status for details",
                     id, member != NULL ? "its state is " : "it is not a member", text_at(member, "state"));
}

/* Zone and priority come from each node's own config, so the cluster cannot pass them on. */
static void warn_of_other_place(struct tool *tool, const struct json_object *old, const struct json_object *new)
{
    static const char *const FIELDS[] = {"zone", "priority"};
    for (size_t i = 0; i < sizeof FIELDS / sizeof *FIELDS && new != NULL; i++) {
        struct json_object *former = field_at(old, FIELDS[i]);
        if (former != NULL && !json_object_equal(former, field_at(new, FIELDS[i])))
            tool_warn(tool,
                      "node %" PRId64 " had the %s %s, but its replacement, node %" PRId64
                      ", does not. To keep the setting, add it to the new node's config and restart that node",
                      number_at(old, "id"), FIELDS[i], json_object_get_string(former), number_at(new, "id"));
    }
}

static void warn_of_small_learner(struct tool *tool, const struct json_object *learner)
{
    char own_text[SIZE_TEXT_MAX], limit_text[SIZE_TEXT_MAX];
    uint64_t own = (uint64_t)number_at(learner, "max_memory_bytes");
    uint64_t limit = answer_info_count(contact_query(tool, (const char *[]){"INFO", "memory", NULL}), "maxmemory");
    if (overflow_is_too_small(own, limit))
        tool_warn(tool,
                  "node %" PRId64 " can hold only %s of data, but the cluster's memory limit is %s. If the dataset "
                  "outgrows the node, it stops replicating. Give it more memory or a higher max_memory_bytes",
                  number_at(learner, "id"), size_text(own, own_text), size_text(limit, limit_text));
}

static int report_result(struct tool *tool, const struct change *change)
{
    struct json_object *roster = await_result(tool, change);
    if (change->kind == REPLACE)
        warn_of_other_place(tool, item_of(field_at(tool->result, "members"), change->leaving_id),
                            item_of(roster, change->id));
    json_object_object_add(tool->result, "members", roster);
    bool is_seen = roster_leader(roster) != 0, has_failed = is_seen && !is_joined(change, roster);
    if (change->kind == TRANSFER && (change->id != 0 || is_complete(change, roster)))
        tool_say(tool, "Node %" PRId64 " is now the leader.", change->id != 0 ? change->id : roster_leader(roster));
    else if (change->kind == TRANSFER)
        tool_say(tool, "Node %" PRId64 " has transferred leadership.", change->old_leader_id);
    else if (change->id != 0 && !has_failed)
        tool_say(tool, "Node %" PRId64 " is now a %s.", change->id, change->kind == ADD_LEARNER ? "learner" : "voter");
    if (change->leaving_id != 0)
        tool_say(tool, "Node %" PRId64 " has been removed. Stop it, and delete its data directory.",
                 change->leaving_id);
    if (change->kind == ADD_LEARNER && is_seen)
        warn_of_small_learner(tool, item_of(roster, change->id));
    int voters = count_voters(roster, false), working = count_voters(roster, true);
    if (!is_seen)
        tool_warn(tool, "the leader confirmed the change, but the list of members could not be read afterwards");
    else if (change->leaving_id != 0 && working <= voters / 2 + 1)
        tool_warn(tool,
                  "the cluster cannot tolerate another node failure: %d of its %d voters are working, and it needs %d",
                  working, voters, voters / 2 + 1);
    return has_failed ? refuse_member(tool, change->id, roster) : TOOL_DONE;
}

static int carry_out(struct tool *tool, struct change change)
{
    int64_t timeout_s = TIMEOUT_S;
    if (!tool_option_number(tool, "timeout", 1, INT32_MAX, &timeout_s))
        return tool_failed(tool);
    struct json_object *roster = roster_ask(tool); /* a wrong address must fail at once */
    if (roster == NULL)
        return tool_failed(tool);
    json_object_object_add(tool->result, "members", roster);
    if (change.kind == REPLACE && change.id != change.leaving_id &&
        (has(item_of(roster, change.id), "state", "lost-folder") ||
         has(item_of(roster, change.id), "state", "rejoining")))
        return refuse_member(tool, change.id, roster); /* before the old member is removed */
    change.timeout_us = timeout_s * 1000000;
    change.deadline_us = clock_now_us() + change.timeout_us;
    enum upshot upshot;
    while ((upshot = attempt(tool, &change)) == AGAIN && clock_now_us() < change.deadline_us) {
        char line[LINE_MAX_SIZE];
        snprintf(line, sizeof line, "Waiting: %s", tool->err.message);
        show(&change, line, 0);
        tool_sleep_ms(LOOK_EVERY_MS);
    }
    if (upshot == DONE)
        return report_result(tool, &change);
    if (upshot == AGAIN && change.may_have_begun && error_is(&tool->err, &NETWORK_ERROR))
        return tool_fail(tool, TOOL_UNKNOWN, "No progress within --timeout: %s. The change may still be running: %s",
                         tool->err.message,
                         change.kind == TRANSFER
                             ? "run mailraft status to check"
                             : "run the command again to keep waiting, or send RAFT CANCEL to abort it");
    if (upshot == AGAIN)
        error_prefix(&tool->err, "Timed out, and nothing was changed");
    return tool_failed(tool);
}

static bool read_id(struct tool *tool, int position, int64_t *id)
{
    return tool_number(tool, "a node id", tool->arguments[position], 1, INT32_MAX, id);
}

static int run_add(struct tool *tool)
{
    int64_t ids[MEMBERS_MAX];
    for (int i = 0; i < tool->count; i++)
        if (!read_id(tool, i, &ids[i]))
            return tool_failed(tool);
    int status = TOOL_DONE;
    for (int i = 0; i < tool->count && status == TOOL_DONE; i++)
        status = carry_out(tool,
                           (struct change){.kind = tool_flag(tool, "learner") ? ADD_LEARNER : ADD_VOTER, .id = ids[i]});
    return status;
}

static int run_remove(struct tool *tool)
{
    struct change change = {.kind = REMOVE};
    return read_id(tool, 0, &change.leaving_id) ? carry_out(tool, change) : tool_failed(tool);
}

static int run_replace(struct tool *tool)
{
    struct change change = {.kind = REPLACE};
    return read_id(tool, 0, &change.leaving_id) && read_id(tool, 1, &change.id) ? carry_out(tool, change)
                                                                                : tool_failed(tool);
}

static int run_transfer(struct tool *tool)
{
    struct change change = {.kind = TRANSFER};
    return tool->count == 0 || read_id(tool, 0, &change.id) ? carry_out(tool, change) : tool_failed(tool);
}

/* add takes all of these, and the others all but the first. */
static const struct tool_option OPTIONS[] = {
    {"learner", NULL, "add the nodes as learners, which replicate all data but do not vote"},
    {"timeout", "SECONDS", "give up after this long without progress (default: 120)"},
    {.name = NULL},
};

#define START_IT                                                                                                       \
    "First start the new node with an empty data directory, and a config that lists itself and all current members.\n" \
    "mailraft init --add or --replace creates such a config. The node becomes a voter once it has caught up.\n"

const struct subcommand ADD_COMMAND = {
    .name = "add",
    .arguments = "ID...",
    .least = 1,
    .most = MEMBERS_MAX,
    .summary = "add nodes to the cluster",
    .details = START_IT,
    .examples = {"sudo mailraft add 4 5", "sudo mailraft add --learner 6"},
    .options = OPTIONS,
    .run = run_add,
};

const struct subcommand REMOVE_COMMAND = {
    .name = "remove",
    .arguments = "ID",
    .least = 1,
    .most = 1,
    .summary = "remove a node from the cluster, whether or not it is running",
    .examples = {"sudo mailraft remove 3"},
    .options = OPTIONS + 1,
    .run = run_remove,
};

const struct subcommand REPLACE_COMMAND = {
    .name = "replace",
    .arguments = "OLD NEW",
    .least = 2,
    .most = 2,
    .summary = "add the node NEW to the cluster, then remove the node OLD",
    .details = START_IT,
    .examples = {"sudo mailraft replace 3 4"},
    .options = OPTIONS + 1,
    .run = run_replace,
};

const struct subcommand TRANSFER_COMMAND = {
    .name = "transfer",
    .arguments = "[ID]",
    .most = 1,
    .summary = "transfer leadership to the given node, or to one that the leader chooses",
    .examples = {"sudo mailraft transfer", "sudo mailraft transfer 2"},
    .options = OPTIONS + 1,
    .run = run_transfer,
};
