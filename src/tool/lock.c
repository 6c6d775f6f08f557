/* lock.c - mailraft lock: runs a command while it holds a lock, by the recipe in conf/manual/locks.md.
 *
 * All times are parts of the lock's time to live. They count on the boot clock, from before the last renewal that has
 * succeeded was sent. The cluster counts from a later moment, so its lock ends later than ours.
 *
 *     0         2/10                                 8/10      9/10      1
 *     renewed   renew, at one node after the other   SIGTERM   SIGKILL   another process may take the lock
 *
 * The last tenth allows for clocks that run at different speeds. guard.h sends the signals. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/random.h"
#include "resp/number.h"
#include "tool/guard.h"
#include "tool/lock_keys.h"
#include "tool/roster.h"

#define STATUS_BUSY 124 /* as timeout(1) does, we use statuses that commands rarely have */
#define STATUS_LOST 125

#define TTL_S          10
#define SECONDS_MAX    (365 * 24 * 3600)
#define NAME_MAX_BYTES 1000
#define DIGITS_MAX     24
#define LOOK_EVERY_MS  200 /* at a lock that another process holds. A read logs nothing */
#define RETRY_MS       50
#define WATCH_EVERY_US 1000000 /* at our own lock, which a flush may remove, and at the members */
#define US_PER_S       1000000
#define TOKEN_VARIABLE "MAILRAFT_LOCK_TOKEN"
#define ID_FIELD       ":id=" /* both of a member in INFO raft */
#define CLIENT_FIELD   ",client="

enum holder {
    HOLDER_UNKNOWN, /* tool->err says why */
    HOLDER_NONE,
    HOLDER_OTHER,
    HOLDER_WE
};

struct lock {
    struct tool *tool;
    const char *name;                                          /* the key that names the holder ... */
    char counter[NAME_MAX_BYTES + sizeof LOCK_COUNTER_SUFFIX]; /* ... and the one with the last token */
    char own[128], other[128]; /* our name as a holder; the last one of another process */
    int64_t ttl_us;
    char ttl_ms[DIGITS_MAX];
    int64_t wait_us; /* CLOCK_NEVER: without an end */

    bool was_answered; /* by any node, at any time */
    int64_t token;
    int64_t renewed_us; /* when the last successful renewal was sent */
    char refusal[16];   /* how the error in reply to the last command begins; empty: it was none */
    bool lacks_info;    /* the user may not ask for the members */
};

static int64_t tenths_after_renewal(const struct lock *lock, int tenths)
{
    return lock->renewed_us + lock->ttl_us / 10 * tenths;
}

/* ---- Commands ---- */

/* Returns the members in the text of INFO raft, with the fields that roster_learn() needs. */
static struct json_object *members_in(struct text info)
{
    struct json_object *roster = json_object_new_array();
    while (info.size > 0) {
        char line[3 * ADDRESS_TEXT_MAX];
        struct text next = text_take_until(&info, '\n');
        snprintf(line, sizeof line, "%.*s", (int)next.size, (const char *)next.bytes);
        char *id = strstr(line, ID_FIELD), *client = strstr(line, CLIENT_FIELD);
        if (id == NULL || client == NULL)
            continue;
        client += strlen(CLIENT_FIELD);
        struct json_object *member = add_item(roster);
        add_number(member, "id", strtoull(id + strlen(ID_FIELD), NULL, 10));
        add_text(member, "client", strsep(&client, ",\r"));
    }
    return roster;
}

/* Notes the addresses of the present members, for the moment at which our node dies. Returns false if the connection
 * fails. has_leader: the node has just served us. */
static bool learn_members(struct lock *lock, bool has_leader)
{
    struct tool *tool = lock->tool;
    if (lock->lacks_info)
        return true;
    struct answer info = contact_ask(tool, (const char *[]){"INFO", "raft", NULL});
    if (info.type == 0)
        return false;
    lock->lacks_info = answer_is_error(info, "NOPERM");
    if (lock->lacks_info && tool->contact->address_count == 1 && !tool_flag(tool, "node"))
        tool_warn(tool, "this user has no permission to run INFO, so the other nodes cannot be discovered, and the "
                        "lock is lost if this node fails");
    struct json_object *roster = members_in(info.text);
    if (has_leader && item_at(roster, 0) != NULL)
        contact_forget(tool, roster);
    roster_learn(tool, roster);
    json_object_put(roster);
    return true;
}

static bool connect_to_member(struct lock *lock)
{
    bool is_new = !lock->tool->contact->is_connected;
    if (contact_connect(lock->tool) == NULL)
        return false;
    lock->was_answered = true;
    return !is_new || learn_members(lock, false);
}

/* Sends a command once. Returns its reply, or the type 0 after an error. The next command then uses a new connection,
 * so no transaction stays half open. */
static struct answer ask(struct lock *lock, const char *const *words)
{
    struct answer reply = connect_to_member(lock) ? contact_ask(lock->tool, words) : (struct answer){.type = 0};
    snprintf(lock->refusal, sizeof lock->refusal, "%s", reply.type == '-' ? answer_string(reply) : "");
    if (reply.type != '-')
        return reply;
    remote_refuse(&lock->tool->contact->remote, words[0], reply.text);
    contact_move_on(lock->tool);
    return (struct answer){.type = 0};
}

static bool tell(struct lock *lock, const char *const *words)
{
    return ask(lock, words).type != 0;
}

static bool has_value(struct answer reply)
{
    return reply.type == '$' && reply.number >= 0;
}

static enum holder look(struct lock *lock)
{
    struct answer name = ask(lock, (const char *[]){"GET", lock->name, NULL});
    if (!has_value(name))
        return name.type == 0 ? HOLDER_UNKNOWN : HOLDER_NONE;
    if (text_equals_string(name.text, lock->own))
        return HOLDER_WE;
    char other[sizeof lock->other];
    snprintf(other, sizeof other, "%s", answer_string(name));
    if (lock->other[0] != '\0' && strcmp(other, lock->other) == 0)
        return HOLDER_OTHER;
    struct answer left = ask(lock, (const char *[]){"PTTL", lock->name, NULL});
    if (left.type == 0)
        return HOLDER_UNKNOWN;
    if (left.number != -1) {
        strcpy(lock->other, other);
        return HOLDER_OTHER;
    }
    error_raise(
        &lock->tool->err, &SERVER_ERROR,
        "The key %s cannot be used as a lock, because it already exists and has no expiry. Choose another lock name",
        lock->name);
    return HOLDER_UNKNOWN;
}

/* A cluster whose memory is full refuses SET, but not PEXPIRE. If the key has our name afterwards, it was ours that got
 * the time. Otherwise the lock of another process may last longer once, but GT never cuts it short. */
static enum holder prolong(struct lock *lock)
{
    if (!tell(lock, (const char *[]){"PEXPIRE", lock->name, lock->ttl_ms, "GT", NULL}))
        return HOLDER_UNKNOWN;
    enum holder holder = look(lock);
    return holder == HOLDER_OTHER ? HOLDER_NONE : holder;
}

static enum holder renew(struct lock *lock)
{
    if (!connect_to_member(lock))
        return HOLDER_UNKNOWN;
    int64_t sent_us = clock_boot_us();
    const char *words[] = {"SET", lock->name, lock->own, "IFEQ", lock->own, "PX", lock->ttl_ms, NULL};
    char type = ask(lock, words).type;
    enum holder holder = type == '+' ? HOLDER_WE : type == 0 ? HOLDER_UNKNOWN : HOLDER_NONE;
    if (text_begins(text_from(lock->refusal), "OOM"))
        holder = prolong(lock);
    if (holder == HOLDER_WE)
        lock->renewed_us = sent_us;
    return holder;
}

/* Returns who has held the lock until now. */
static enum holder release(struct lock *lock)
{
    struct answer count = ask(lock, (const char *[]){"DELEX", lock->name, "IFEQ", lock->own, NULL});
    return count.type == 0 ? HOLDER_UNKNOWN : count.number == 1 ? HOLDER_WE : HOLDER_NONE;
}

/* ---- Taking the lock ---- */

static enum holder refuse_counter(struct lock *lock)
{
    release(lock);
    error_raise(&lock->tool->err, &SERVER_ERROR,
                "The key %s cannot store the lock's fencing token, because its value could not be incremented. Choose "
                "another lock name",
                lock->counter);
    return HOLDER_UNKNOWN;
}

/* Reads the last token, or 0. A small number that never expires may be a token, because the recipe counts from 1. All
 * else but our own large numbers belongs to an application. */
static bool read_counter(struct lock *lock, int64_t *last)
{
    struct answer counter = ask(lock, (const char *[]){"GET", lock->counter, NULL});
    *last = 0;
    if (!has_value(counter))
        return counter.type != 0;
    bool is_number = number_read(counter.text, last) && *last >= 0;
    if (is_number && *last >= LOCK_EARLY_US)
        return true;
    struct answer left = ask(lock, (const char *[]){"PTTL", lock->counter, NULL});
    if (left.type == 0)
        return false;
    if (!is_number || left.number >= 0)
        return error_raise(&lock->tool->err, &SERVER_ERROR,
                           "The key %s cannot store the lock's fencing token, because it contains other data. Choose "
                           "another lock name",
                           lock->counter);
    tool_warn(lock->tool,
              "the key %s already has the value %" PRId64
              "; it is treated as the lock's last fencing token, and will be increased",
              lock->counter, *last);
    return true;
}

/* Finds the step that raises the counter to the cluster's time in microseconds, and at least by one. So tokens go on
 * growing after a flush or a restore has set the counter back. */
static bool choose_step(struct lock *lock, char step[DIGITS_MAX])
{
    int64_t last, seconds, micros;
    if (!read_counter(lock, &last))
        return false;
    struct answer time = ask(lock, (const char *[]){"TIME", NULL});
    if (time.type != '*' || time.number != 2 || !number_read(time.elements[0].text, &seconds) ||
        !number_read(time.elements[1].text, &micros))
        return time.type != 0 &&
               error_raise(&lock->tool->err, &SERVER_ERROR, "The server sent an invalid reply to TIME");
    int64_t now_us = seconds * US_PER_S + micros;
    snprintf(step, DIGITS_MAX, "%" PRId64, last < now_us ? now_us - last : 1);
    return true;
}

/* Tries to take a free lock, and then looks at it. So an EXEC whose answer is lost needs no path of its own. If it
 * takes effect late, the next look shows that. If the key has changed by then, its WATCH stops it. */
static enum holder try_taking(struct lock *lock)
{
    char step[DIGITS_MAX];
    if (!tell(lock, (const char *[]){"WATCH", lock->name, lock->counter, NULL}))
        return HOLDER_UNKNOWN;
    enum holder holder = look(lock);
    if (holder != HOLDER_NONE)
        return holder != HOLDER_UNKNOWN && tell(lock, (const char *[]){"UNWATCH", NULL}) ? holder : HOLDER_UNKNOWN;
    if (!choose_step(lock, step) || !tell(lock, (const char *[]){"MULTI", NULL}) ||
        !tell(lock, (const char *[]){"SET", lock->name, lock->own, "NX", "PX", lock->ttl_ms, NULL}) ||
        !tell(lock, (const char *[]){"INCRBY", lock->counter, step, NULL}))
        return HOLDER_UNKNOWN;
    struct answer exec = ask(lock, (const char *[]){"EXEC", NULL});
    if (exec.type != '*' || exec.number != 2) /* a null says that a watched key has changed */
        return exec.type == 0 ? HOLDER_UNKNOWN : look(lock);
    if (exec.elements[0].type != '+') {
        error_raise(&lock->tool->err, &SERVER_ERROR, "The server rejected the lock: %s",
                    answer_string(exec.elements[0]));
        return HOLDER_UNKNOWN;
    }
    return exec.elements[1].number < 1 ? refuse_counter(lock) : look(lock);
}

/* The counter is our token if we hold the lock before and after we read it. */
static enum holder try_holding(struct lock *lock)
{
    enum holder holder = look(lock);
    if (holder == HOLDER_OTHER)
        learn_members(lock, true);
    if (holder == HOLDER_NONE)
        holder = try_taking(lock);
    if (holder != HOLDER_WE)
        return holder;
    struct answer counter = ask(lock, (const char *[]){"GET", lock->counter, NULL});
    if (counter.type == 0)
        return HOLDER_UNKNOWN;
    if (!number_read(counter.text, &lock->token))
        return refuse_counter(lock);
    holder = renew(lock);
    if (holder == HOLDER_WE)
        learn_members(lock, true);
    return holder == HOLDER_WE && clock_boot_us() > tenths_after_renewal(lock, 5) ? HOLDER_NONE : holder;
}

/* Returns whether an error may pass. Before any node has answered, a wrong address or certificate is more likely. */
static bool may_pass(const struct lock *lock)
{
    const struct mailraft_error *err = &lock->tool->err;
    return error_is(err, &NETWORK_ERROR) &&
           (lock->was_answered || !(error_is(err, &CONNECT_ERROR) || error_is(err, &PROTOCOL_ERROR)));
}

/* Returns HOLDER_WE, HOLDER_OTHER if the time to wait is over, or HOLDER_UNKNOWN. Even a caller that does not wait for
 * the lock waits for a failover. */
static enum holder acquire(struct lock *lock)
{
    int64_t began_us = clock_boot_us(), warn_us = lock->ttl_us; /* a mere failover is worth no mail from cron */
    for (enum holder holder, former = HOLDER_NONE;; former = holder) {
        holder = try_holding(lock);
        int64_t waited_us = clock_boot_us() - began_us, patience_us = lock->wait_us;
        if (patience_us == 0 || (!lock->was_answered && patience_us > lock->ttl_us))
            patience_us = lock->ttl_us;
        if (holder == HOLDER_WE || (holder == HOLDER_OTHER && waited_us >= lock->wait_us) ||
            (holder == HOLDER_UNKNOWN && (!may_pass(lock) || waited_us >= patience_us)))
            return holder;
        if (holder == HOLDER_NONE && waited_us >= patience_us) {
            error_raise(&lock->tool->err, &NETWORK_ERROR,
                        "The cluster responds too slowly to hold a lock with this --ttl. Use a longer --ttl");
            return HOLDER_UNKNOWN;
        }
        if (holder == HOLDER_OTHER && former != holder && isatty(STDERR_FILENO))
            tool_progress("Waiting for the lock %s, which is held by %s", lock->name, lock->other);
        if (holder != HOLDER_UNKNOWN) {
            warn_us = waited_us + lock->ttl_us;
        } else if (waited_us >= warn_us) {
            tool_warn(lock->tool, "still waiting for the lock: %s", lock->tool->err.message);
            warn_us = CLOCK_NEVER;
        }
        tool_sleep_ms(holder == HOLDER_NONE ? RETRY_MS : LOOK_EVERY_MS);
    }
}

/* ---- Holding it ---- */

/* Checks that the lock is still ours. Unlike a renewal, this logs nothing. */
static enum holder watch(struct lock *lock)
{
    struct answer name = ask(lock, (const char *[]){"GET", lock->name, NULL});
    if (name.type == 0)
        return text_begins(text_from(lock->refusal), "WRONGTYPE") ? HOLDER_NONE : HOLDER_UNKNOWN;
    return text_equals_string(name.text, lock->own) ? HOLDER_WE : HOLDER_NONE;
}

static int64_t next_call_us(const struct lock *lock)
{
    return clock_earlier(tenths_after_renewal(lock, 2), clock_boot_us() + WATCH_EVERY_US);
}

/* Watches and renews the lock until the command has ended. Returns what the last call has found. */
static enum holder hold(struct lock *lock, struct guard_outcome *outcome)
{
    enum holder holder = HOLDER_WE;
    for (int64_t next_us = next_call_us(lock); !guard_wait(next_us, outcome);) {
        if (clock_boot_us() < next_us)
            continue;
        holder = clock_boot_us() < tenths_after_renewal(lock, 2) ? watch(lock) : renew(lock);
        if (holder == HOLDER_WE) {
            guard_set_deadline(tenths_after_renewal(lock, 9));
            learn_members(lock, true);
            next_us = next_call_us(lock);
        } else if (holder == HOLDER_UNKNOWN) {
            next_us = clock_boot_us() + RETRY_MS * 1000;
        } else {
            guard_set_deadline(0);
            next_us = CLOCK_NEVER;
        }
    }
    return holder;
}

/* Returns false if it turns out that somebody has taken the lock from us. A repeated DELEX cannot show that. */
static bool hand_back(struct lock *lock)
{
    int64_t end_us = tenths_after_renewal(lock, 9);
    if (clock_boot_us() >= end_us)
        return true;
    enum holder holder = release(lock);
    if (holder == HOLDER_NONE && clock_boot_us() < end_us)
        return false;
    for (; holder == HOLDER_UNKNOWN && may_pass(lock) && clock_boot_us() < end_us; holder = release(lock))
        tool_sleep_ms(RETRY_MS);
    if (holder == HOLDER_UNKNOWN)
        tool_warn(lock->tool, "the lock could not be released, and remains held until it expires: %s",
                  lock->tool->err.message);
    return true;
}

/* A shell ends its script after Ctrl-C only if its child has died of that signal, and not if that has exited. */
static int status_of(const struct lock *lock, int status)
{
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGINT && !lock->tool->json)
        raise(SIGINT);
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

static int run_command(struct lock *lock)
{
    struct tool *tool = lock->tool;
    char variable[64];
    struct guard_outcome outcome;
    snprintf(variable, sizeof variable, TOKEN_VARIABLE "=%" PRId64, lock->token);
    add_number(tool->result, "token", (uint64_t)lock->token);
    const struct guard_settings settings = {tool->arguments + 1, variable, tenths_after_renewal(lock, 9),
                                            .grace_us = lock->ttl_us / 10};
    if (!guard_start(&settings, &tool->err)) {
        int status = tool_failed(tool);
        release(lock);
        return status;
    }
    enum holder holder = hold(lock, &outcome);
    if (outcome.end == GUARD_DEADLINE && holder == HOLDER_UNKNOWN)
        return tool_fail(tool, STATUS_LOST, "The lock %s could not be renewed, so the command was killed: %s",
                         lock->name, tool->err.message);
    bool was_ours = holder != HOLDER_NONE && hand_back(lock);
    if (outcome.end == GUARD_FAILED)
        return tool_fail(tool, STATUS_LOST,
                         "The helper process that supervises the command has died, so the command was killed");
    if (outcome.end == GUARD_DEADLINE)
        return tool_fail(tool, STATUS_LOST, "The lock %s was lost, so the command was killed", lock->name);
    if (!was_ours)
        return tool_fail(tool, STATUS_LOST,
                         "The lock %s was deleted, or taken by another process, while the command was running",
                         lock->name);
    return status_of(lock, outcome.status);
}

/* ---- The command line ---- */

static bool read_arguments(struct lock *lock)
{
    struct tool *tool = lock->tool;
    int64_t ttl_s = TTL_S, wait_s = tool_flag(tool, "no-wait") ? 0 : -1;
    if (tool->dashes != 1)
        return error_raise(&tool->err, &CONFIG_ERROR, "usage: mailraft lock [OPTION]... NAME -- COMMAND [ARGUMENT]...");
    if (lock->name[0] == '\0' || strlen(lock->name) > NAME_MAX_BYTES)
        return error_raise(&tool->err, &CONFIG_ERROR, "the lock name must be 1 to %d bytes long", NAME_MAX_BYTES);
    if (wait_s == 0 && tool_flag(tool, "timeout"))
        return error_raise(&tool->err, &CONFIG_ERROR, "--no-wait and --timeout cannot be used together");
    if (!tool_option_number(tool, "ttl", 2, SECONDS_MAX, &ttl_s) ||
        !tool_option_number(tool, "timeout", 0, SECONDS_MAX, &wait_s))
        return false;
    lock->ttl_us = ttl_s * US_PER_S;
    lock->wait_us = wait_s < 0 ? CLOCK_NEVER : wait_s * US_PER_S;
    snprintf(lock->ttl_ms, sizeof lock->ttl_ms, "%" PRId64, ttl_s * 1000);
    snprintf(lock->counter, sizeof lock->counter, "%s" LOCK_COUNTER_SUFFIX, lock->name);
    return true;
}

/* The host and the pid are for people who wonder why they wait. */
static void draw_name(struct lock *lock)
{
    char host[65] = "";
    uint64_t number;
    gethostname(host, sizeof host - 1);
    random_bytes(&number, sizeof number);
    snprintf(lock->own, sizeof lock->own, LOCK_HOLDER_FORMAT, host, getpid(), number);
}

/* A silent node costs at most a fifth of the time to live. So there is time for an election, and for another node. */
static void limit_silence(const struct lock *lock, struct client_settings *settings)
{
    int64_t fifth_s = lock->ttl_us / 5 / US_PER_S;
    settings->timeout_s = (int32_t)clock_earlier(fifth_s > 1 ? fifth_s : 1, settings->timeout_s);
    settings->connect_s = (int32_t)clock_earlier(settings->timeout_s, settings->connect_s);
}

static int run_lock(struct tool *tool)
{
    struct lock lock = {.tool = tool, .name = tool->arguments[0]};
    tool->out = stderr; /* standard output is the command's */
    if (!read_arguments(&lock) || contact_find(tool) == NULL)
        return tool_failed(tool);
    limit_silence(&lock, &tool->contact->settings);
    draw_name(&lock);
    enum holder holder = acquire(&lock);
    if (holder == HOLDER_WE)
        return run_command(&lock);
    if (holder == HOLDER_UNKNOWN)
        return tool_failed(tool);
    add_text(tool->result, "holder", lock.other);
    return tool_fail(tool, STATUS_BUSY, "The lock %s is held by %s", lock.name, lock.other);
}

const struct subcommand LOCK_COMMAND = {
    .name = "lock",
    .arguments = "NAME -- COMMAND...",
    .least = 2,
    .most = INT32_MAX,
    .summary = "run a command while holding a cluster-wide lock",
    .details = "Waits for the lock, then runs COMMAND with a fencing token (a number that increases with each holder)\n"
               "in $" TOKEN_VARIABLE ". If the lock is lost, COMMAND and its children get SIGTERM, then SIGKILL.\n"
               "Exits with the status of COMMAND, with 124 if the lock was not acquired in time, or with 125 if it was "
               "lost.\n",
    .examples = {"mailraft lock --url redis://raft1:6379 nightly-report -- ./report.sh",
                 "sudo mailraft lock --no-wait migration -- ./migrate.sh"},
    .options =
        (const struct tool_option[]){
            {"no-wait", NULL, "give up immediately if another process holds the lock"},
            {"timeout", "SECONDS", "give up if the lock is not acquired within this time"},
            {"ttl", "SECONDS", "if the holder dies, the lock expires after this time (default: 10)"},
            {.name = NULL},
        },
    .run = run_lock,
};
