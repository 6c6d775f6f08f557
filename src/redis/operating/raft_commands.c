/* raft_commands.c - RAFT: shows and changes the members of the cluster, and explains changes of leader.
 *
 * A command begins when all earlier requests are answered. It asks the leader every ASK_AGAIN_US, until the change is
 * complete or refused (base/cargo/admin.h). There is no time limit as long as a leader answers. RAFT WHY and
 * RAFT SURVEY need no leader. */
#include "redis/operating/raft_commands.h"

#include <ctype.h>

#include "admin/survey.h"
#include "base/clock.h"
#include "redis/commands/local_commands.h"
#include "redis/finding/sentinel.h"
#include "resp/number.h"

#define ASK_AGAIN_US 5000
#define WHY_WAIT_US  1000000 /* for the diaries of all members */
#define WHY_EVERY_US 100000  /* the shortest time between two requests for them, however many clients wait */

/* ---- Answers ---- */

/* Ends the command, and returns the buffer for its answer. */
static struct mailraft_buffer *conclude(struct session *session)
{
    session->admin = (struct admin){.stage = ADMIN_NEW};
    return session_reply(session);
}

/* Puts an array with a simple string for each line, because redis-cli prints those without quotes. */
static void put_lines(struct mailraft_buffer *reply, struct text lines)
{
    struct mailraft_buffer line = {.bytes = NULL};
    size_t count = 0;
    for (size_t i = 0; i < lines.size; i++)
        count += lines.bytes[i] == '\n';
    reply_put_array(reply, count);
    for (size_t i = 0; i < lines.size; i++) {
        if (isprint(lines.bytes[i]))
            mailraft_buffer_put(&line, &lines.bytes[i], 1);
        if (lines.bytes[i] != '\n')
            continue;
        mailraft_buffer_put(&line, "", 1);
        reply_put_simple(reply, (const char *)line.bytes);
        buffer_clear(&line);
    }
    buffer_fini(&line);
}

static void put_own_view(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    struct mailraft_buffer lines = {.bytes = NULL};
    admin_put_members(&lines, &session->sessions->status, &session->sessions->settings.members);
    put_lines(session_reply(session), (struct text){lines.bytes, lines.size});
    buffer_fini(&lines);
}

/* Returns whether a request is complete, given that this node is no longer a member. */
static bool has_removed_us(const struct sessions *sessions, const struct admin *admin)
{
    int place = members_find(&sessions->status.configured, admin->id);
    bool joined = admin->id == 0 || (place >= 0 && !sessions->status.members[place].learner);
    return admin->verb == ADMIN_CHANGE && admin->stage != ADMIN_NEW && admin->leaving_id == sessions->settings.id &&
           joined;
}

static void answer_without_leader(struct session *session)
{
    const struct admin admin = session->admin;
    struct mailraft_buffer *reply = conclude(session);
    bool excluded = session->sessions->status.excluded;
    if (excluded && has_removed_us(session->sessions, &admin))
        reply_put_simple(reply, "OK");
    else if (admin.stage != ADMIN_NEW)
        reply_put_error(reply, "UNCERTAIN no leader answers this node: RAFT MEMBERS shows how far the change is");
    else if (excluded)
        reply_put_error(reply, "ERR this node is not a member: send the command to a member");
    else if (admin.verb == ADMIN_MEMBERS)
        session_ask_status(session, put_own_view, NULL, NULL);
    else
        reply_put_error(reply, "CLUSTERDOWN %s; not executed", HINDRANCES[session->sessions->status.hindrance].reason);
}

/* ---- Asking ---- */

static void ask(struct session *session);

static void take_answer(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context;
    struct admin *admin = &session->admin;
    enum admin_stage before = admin->stage;
    int64_t now_us = clock_now_us();
    if (!admin_read(bytes, size, admin)) {
        answer_without_leader(session);
        return;
    }
    struct text text = {bytes + ADMIN_BYTES, size - ADMIN_BYTES};
    if (text.size == 0)
        session->wait_until_us = CLOCK_NEVER;
    else if (session->wait_until_us == CLOCK_NEVER) /* an obstacle may last this long */
        session->wait_until_us = now_us + session->sessions->settings.leader_timeout_us;
    if (admin->stage == ADMIN_DONE && admin->verb == ADMIN_MEMBERS)
        put_lines(conclude(session), text);
    else if (admin->stage == ADMIN_DONE)
        reply_put_simple(conclude(session), "OK");
    else if (admin->stage == ADMIN_REFUSED || now_us >= session->wait_until_us)
        reply_put_error(conclude(session), "ERR %.*s", (int)text.size, (const char *)text.bytes);
    else if (admin->stage > before)
        ask(session);
    else
        session_await_time(session, now_us + ASK_AGAIN_US, ask);
}

static void ask(struct session *session)
{
    const struct sessions *sessions = session->sessions;
    if (sessions->status.excluded || (session->admin.verb == ADMIN_MEMBERS && sessions->outage.lasts))
        answer_without_leader(session);
    else
        session_ask_admin(session, clock_now_us() + sessions->settings.client_timeout_us, take_answer);
}

static void begin(struct session *session, enum admin_verb verb, raft_id id, raft_id leaving_id)
{
    session->admin = (struct admin){verb, ADMIN_NEW, id, leaving_id, 0};
    session->wait_until_us = CLOCK_NEVER;
    session_await_turn(session, ask);
}

/* ---- Commands ---- */

/* Returns false, with an error in session_reply(), if the text is not an id. */
static bool read_id(struct session *session, struct text text, raft_id *id)
{
    int64_t number;
    if (!number_read(text, &number) || number < 1 || number > INT32_MAX) {
        reply_put_error(session_reply(session), "ERR a node's id is a number from 1 to %d", INT32_MAX);
        return false;
    }
    *id = (raft_id)number;
    return true;
}

void run_raft_members(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    begin(session, ADMIN_MEMBERS, 0, 0);
}

void run_raft_add(struct session *session, const struct text *arguments, size_t count)
{
    raft_id id;
    if (count > 4 || (count == 4 && !text_is(arguments[3], "learner")))
        reply_put_error(session_reply(session), "ERR syntax error");
    else if (read_id(session, arguments[2], &id))
        begin(session, count == 4 ? ADMIN_ADD_LEARNER : ADMIN_CHANGE, id, 0);
}

/* RAFT REMOVE OLD, and RAFT REPLACE OLD NEW. */
void run_raft_remove(struct session *session, const struct text *arguments, size_t count)
{
    raft_id leaving_id, id = 0;
    if (read_id(session, arguments[2], &leaving_id) && (count == 3 || read_id(session, arguments[3], &id)))
        begin(session, ADMIN_CHANGE, id, leaving_id);
}

void run_raft_cancel(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    begin(session, ADMIN_CANCEL, 0, 0);
}

void run_raft_transfer(struct session *session, const struct text *arguments, size_t count)
{
    raft_id id = 0;
    if (count > 3)
        reply_put_error(session_reply(session), "ERR syntax error");
    else if (count == 2 || read_id(session, arguments[2], &id))
        begin(session, ADMIN_TRANSFER, id, 0);
}

/* Disabling RAFT disables this command, too. acl_check() also requires the permission for RAFT TRANSFER. */
void run_sentinel_failover(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    const struct text words[] = {text_from("raft"), text_from("transfer")};
    const struct command *transfer = command_of(words, 2, session_reply(session));
    if (transfer != NULL && sentinel_check_master(session, arguments[2]))
        begin(session, ADMIN_TRANSFER, 0, 0);
}

/* ---- RAFT WHY and RAFT SURVEY ---- */

/* The answer must come before a node without a leader disconnects the client (outage.h). */
static int64_t why_wait_us(const struct session *session)
{
    int64_t half_us = session->sessions->settings.client_timeout_us / 2;
    return half_us < WHY_WAIT_US ? half_us : WHY_WAIT_US;
}

static struct testimony *place_of(struct sessions *sessions, raft_id id)
{
    if (id == sessions->settings.id)
        return &sessions->testimonies[MEMBERS_MAX];
    int place = members_find(&sessions->settings.members, id);
    return place >= 0 ? &sessions->testimonies[place] : NULL;
}

void raft_take_diary(struct sessions *sessions, const struct letter *letter)
{
    const struct message *message = &letter->message;
    struct testimony *testimony = place_of(sessions, message->server_id);
    int64_t asked_us = (int64_t)message->round;
    if (message->about_clients || testimony == NULL || asked_us > sessions->diaries_asked_us ||
        asked_us < testimony->asked_us)
        return;
    testimony_take(testimony, message, &letter->large, clock_now_us());
}

/* Asks the server for all diaries. The letter is sent alone, so that it can overtake the requests of clients. The
 * server must run (node_ask). */
static void ask_for_diaries(struct sessions *sessions, int64_t now_us)
{
    if (sessions->status.view == 0 || sessions->ended || now_us < sessions->diaries_asked_us + WHY_EVERY_US)
        return;
    struct letter_list letters = {NULL, NULL};
    letter_list_add(&letters, letter_new(LETTER_DIARIES_WANTED));
    letters.first->number = (uint64_t)now_us;
    letters.first->message.with_figures = now_us < sessions->figures_until_us;
    sessions->diaries_asked_us = now_us;
    sessions->ask(sessions->ask_context, &letters);
}

/* Adds a node's diary to the inquiry if it is newer than the command. Otherwise adds a line to `missing`. */
static void consult(struct session *session, raft_id id, struct inquiry *inquiry, struct mailraft_buffer *missing)
{
    const struct testimony *testimony = place_of(session->sessions, id);
    if (testimony->id == id && testimony->asked_us >= session->wait_until_us - why_wait_us(session))
        inquiry->testimonies[inquiry->count++] = testimony;
    else
        buffer_print(missing, "No answer from node %d.\n", id);
}

/* Gathers the diaries. Returns false if it is worth waiting for more. Then `again` is called later. */
static bool gather(struct session *session, struct inquiry *inquiry, struct mailraft_buffer *missing,
                   void (*again)(struct session *session))
{
    struct sessions *sessions = session->sessions;
    int64_t now_us = clock_now_us();
    consult(session, sessions->settings.id, inquiry, missing);
    for (int i = 0; i < sessions->settings.members.count; i++)
        if (sessions->settings.members.list[i].id != sessions->settings.id)
            consult(session, sessions->settings.members.list[i].id, inquiry, missing);
    if (missing->size == 0 || now_us >= session->wait_until_us)
        return true;
    ask_for_diaries(sessions, now_us);
    session_await_time(session, now_us + ASK_AGAIN_US, again);
    return false;
}

static void await_diaries(struct session *session)
{
    struct inquiry inquiry = {.term = session->why_term, .leaderless = !session->sessions->status.open};
    struct mailraft_buffer lines = {.bytes = NULL}, missing = {.bytes = NULL};
    if (gather(session, &inquiry, &missing, await_diaries)) {
        verdict_put(&lines, &inquiry);
        mailraft_buffer_put(&lines, missing.bytes, missing.size);
        put_lines(session_reply(session), (struct text){lines.bytes, lines.size});
    }
    buffer_fini(&lines);
    buffer_fini(&missing);
}

static void begin_inquiry(struct session *session)
{
    session->wait_until_us = clock_now_us() + why_wait_us(session);
    await_diaries(session);
}

void run_raft_why(struct session *session, const struct text *arguments, size_t count)
{
    int64_t term = 0;
    if (count > 3) {
        reply_put_error(session_reply(session), "ERR syntax error");
    } else if (count == 3 && (!number_read(arguments[2], &term) || term < 1)) {
        reply_put_error(session_reply(session), "ERR a term is a number from 1 on");
    } else {
        session->why_term = (raft_term)term;
        session_await_turn(session, begin_inquiry);
    }
}

static void await_figures(struct session *session)
{
    const struct sessions_settings *settings = &session->sessions->settings;
    struct inquiry reports = {.count = 0};
    struct mailraft_buffer text = {.bytes = NULL}, missing = {.bytes = NULL};
    if (gather(session, &reports, &missing, await_figures)) {
        survey_put(&text, settings->id, settings->cluster_name, &session->sessions->status, &settings->members,
                   &reports);
        reply_put_bulk(session_reply(session), text.bytes, text.size);
    }
    buffer_fini(&text);
    buffer_fini(&missing);
}

static void begin_survey(struct session *session)
{
    session->wait_until_us = session->sessions->figures_until_us = clock_now_us() + why_wait_us(session);
    await_figures(session);
}

void run_raft_survey(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    session_await_turn(session, begin_survey);
}

/* ---- HELP ---- */

void run_raft_help(struct session *session, const struct text *arguments, size_t count)
{
    static const char HELP[] =
        "RAFT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:\n"
        "ADD <id> [LEARNER]\n"
        "    Add a running node to the cluster, as a voter or as a non-voting learner.\n"
        "BACKUP [PROGRESS]\n"
        "    Write a snapshot on this node that contains all acknowledged writes.\n"
        "CANCEL\n"
        "    Cancel the remaining steps of a membership change.\n"
        "FETCH <number> <offset>\n"
        "    Return up to 1 MiB of the newest snapshot. Any number identifies the download.\n"
        "FETCH LOG <index> <term>\n"
        "    Return the next entries of this node's log after the given one, even if they are not committed.\n"
        "MEMBERS\n"
        "    List the members, with their roles, addresses, states and replication lag.\n"
        "REMOVE <id>\n"
        "    Remove a node from the cluster.\n"
        "REPLACE <old-id> <new-id>\n"
        "    Add the new node, and remove the old one once the new one has caught up.\n"
        "SURVEY\n"
        "    Return the data behind mailraft status, as JSON. The format may change between versions.\n"
        "TRANSFER [<id>]\n"
        "    Transfer leadership to the given node, or to another voter.\n"
        "USERS <text> PLAN|<version> [<password> ...]\n"
        "    Replace all users, for mailraft users. The format may change between versions.\n"
        "WHY [<term>]\n"
        "    Explain the latest change of leader, or the one that began the given term.\n"
        "HELP\n"
        "    Print this help.\n";
    (void)arguments, (void)count;
    put_lines(session_reply(session), text_from(HELP));
}
