#include "redis/drain.h"

#include <inttypes.h>

#include "base/clock.h"
#include "redis/commands/local_commands.h"
#include "redis/finding/outage.h"
#include "redis/operating/saving.h"
#include "redis/queue/outcomes.h"
#include "redis/queue/precedence.h"
#include "redis/queue/queue.h"
#include "redis/transactions/transaction.h"
#include "redis/waiting/blocked.h"
#include "redis/waiting/receipts.h"

#define GRACE_US     1500000  /* a worker is served for this long after it has got a job */
#define SERVING_US   3000000  /* the longest DRAIN_SERVING; it leaves time for two commits of two seconds */
#define PAUSE_US     50000    /* a client is taken to pause if it sends no write for this long after the last one */
#define PAUSING_US   300000   /* the longest DRAIN_PAUSING */
#define SCRIPTS_US   150000   /* no script begins this close to its end */
#define FINISHING_US 200000   /* the longest DRAIN_FINISHING, if there is a leader */
#define PATIENCE_US  5000000  /* a drain waits this long for a leader that it has lost, because that may only be slow */
#define DUMPING_US   30000000 /* the last dump is given up if it makes no progress for this long */
#define POLL_US      10000

static int64_t began_us(const struct drain *drain)
{
    return drain->deadline_us - DRAIN_US;
}

static void serve_again(struct sessions *sessions)
{
    struct session *session;
    sessions->drain.phase = DRAIN_NONE;
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        if (session->is_held)
            queue_dismiss(session);
        queue_send(session);
    }
}

void drain_take_status(struct sessions *sessions)
{
    struct drain *drain = &sessions->drain;
    if (sessions->status.drain_deadline_us == drain->deadline_us)
        return;
    drain->deadline_us = sessions->status.drain_deadline_us;
    if (drain->deadline_us == 0) {
        serve_again(sessions);
        return;
    }
    drain->phase = DRAIN_SERVING;
    drain->checked_us = 0;
    drain->has_clients = sessions->count > 0;
    if (drain->has_clients)
        log_info(sessions->log, "Draining clients=%zu", sessions->count);
    blocked_withdraw_all(sessions);
}

/* ---- New requests ---- */

/* Returns whether a session may be between two writes that belong together. Uses checked_us and not the clock, so that
 * a delay of this node does not count as the client's pause. */
static bool is_writing(const struct session *session)
{
    const struct exchange *exchange;
    if (session->is_held || session->closing)
        return false;
    STAILQ_FOREACH (exchange, &session->queue.exchanges, in_queue)
        if ((exchange->needs == NEEDS_COMMAND && !exchange->only_reads) || exchange->has_written)
            return true;
    int64_t written_us = session->queue.written_us;
    return written_us != 0 && session->sessions->drain.checked_us < written_us + PAUSE_US;
}

static bool is_late_script(const struct session *session, const struct command *command, struct text name)
{
    const struct drain *drain = &session->sessions->drain;
    return store_op_is_script(command->op) && drain->checked_us >= drain->phase_end_us - SCRIPTS_US &&
           !transaction_takes(session, name);
}

static bool may_begin(const struct session *session, const struct text *words, size_t count)
{
    const struct sessions *sessions = session->sessions;
    const struct command *command = command_named(words, count);
    if (command == NULL || session->is_sentinel)
        return true;
    if (sessions->drain.phase == DRAIN_SERVING ||
        (sessions->drain.phase == DRAIN_PAUSING && is_writing(session) && !is_late_script(session, command, words[0])))
        return !blocked_takes(command->op, words + 1, count - 1) || transaction_takes(session, words[0]);
    bool is_removal = !sessions->status.stops;
    return is_removal && command->op == 0 && command->run != run_exec;
}

bool drain_holds(struct session *session, const struct text *words, size_t count)
{
    if (session->sessions->drain.phase == DRAIN_NONE || may_begin(session, words, count))
        return false;
    session->is_held = true;
    precedence_remove_applicant(session);
    return true;
}

bool drain_refuses(const struct sessions *sessions)
{
    return sessions->status.stops && sessions->drain.phase > DRAIN_SERVING;
}

/* ---- Requests under way ---- */

static bool has_busy_worker(const struct sessions *sessions, int64_t now_us)
{
    return sessions->count > 0 && sessions->drain.delivered_us != 0 && now_us < sessions->drain.delivered_us + GRACE_US;
}

static bool must_serve(const struct sessions *sessions, int64_t now_us)
{
    return (has_busy_worker(sessions, now_us) || blocked_count(sessions) > 0) &&
           now_us < began_us(&sessions->drain) + SERVING_US;
}

static bool has_writer(const struct sessions *sessions)
{
    const struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all)
        if (is_writing(session))
            return true;
    return false;
}

/* Returns whether the drain waits for a session. It cannot wait for the command that has caused it: SHUTDOWN, or
 * the RAFT command that removes this node. */
static bool is_busy(const struct session *session)
{
    const struct exchange *first = STAILQ_FIRST(&session->queue.exchanges);
    if (first == NULL || session->is_sentinel)
        return false;
    if (first != session->blocking)
        return true;
    if (session->sessions->status.stops)
        return session->command == NULL || session->command->run != run_shutdown;
    return session->admin.stage == ADMIN_NEW;
}

/* Drops what DRAIN_CUTTING keeps from being sent. Returns how many sessions are still busy. */
static size_t cut_and_count(struct sessions *sessions)
{
    struct session *session;
    size_t count = 0;
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        if (is_busy(session) && queue_is_cut(STAILQ_FIRST(&session->queue.exchanges))) {
            queue_clear(session);
            queue_dismiss(session); /* its queue may have held messages, so it must get no later ones */
        }
        count += is_busy(session);
    }
    return count;
}

static void finish(struct sessions *sessions)
{
    struct letter *letter = letter_new(LETTER_DRAINED);
    letter->number = (uint64_t)sessions->drain.deadline_us;
    queue_ask_alone(sessions, letter);
    sessions->drain.phase = DRAIN_DONE;
}

/* Asks for the last dump of a standalone node. Returns false if it writes none. */
static bool begin_dump(struct sessions *sessions)
{
    struct dump_state *dump = sessions->settings.dump;
    if (dump == NULL || !sessions->status.stops || sessions->startup.lasts ||
        (dump->last != LAST_DUMP_ALWAYS && (dump->last != LAST_DUMP_IF_RENEWED || !dump->renews)))
        return false;
    dump->is_closing = sessions->drain.awaits_dump = true;
    saving_ask_dumper(sessions, store_figures(sessions->settings.store)->changed_index);
    sessions->drain.phase = DRAIN_DONE;
    sessions->drain.portions = UINT64_MAX;
    return true;
}

static void await_dump(struct sessions *sessions, int64_t now_us)
{
    struct drain *drain = &sessions->drain;
    uint64_t portions = sessions->settings.dump->parts;
    drain->awaits_dump = dump_is_busy(sessions->settings.dump);
    if (!drain->awaits_dump) {
        finish(sessions);
    } else if (portions != drain->portions) {
        struct letter *letter = letter_new(LETTER_DRAINING);
        letter->number = (uint64_t)(now_us + DUMPING_US);
        queue_ask_alone(sessions, letter);
        drain->portions = portions;
    }
}

static void give_up(struct sessions *sessions, const char *cause)
{
    struct session *session;
    if (sessions->drain.has_clients)
        log_warn(sessions->log, "Gave up the drain cause=\"%s\"", cause);
    finish(sessions);
    TAILQ_FOREACH (session, &sessions->all, in_all)
        if (sessions->status.stops && is_busy(session))
            outcomes_end(session, "this node stops");
    outage_decide_refusal(sessions);
}

static bool lacks_leader(const struct sessions *sessions, int64_t now_us)
{
    int64_t drain_us = began_us(&sessions->drain);
    return sessions->outage.lasts && (sessions->outage.began_us <= drain_us || now_us >= drain_us + PATIENCE_US);
}

static void advance(struct sessions *sessions, int64_t now_us)
{
    struct drain *drain = &sessions->drain;
    if (drain->phase == DRAIN_SERVING && !must_serve(sessions, now_us)) {
        drain->phase = DRAIN_PAUSING;
        drain->phase_end_us = now_us + PAUSING_US;
    }
    if (drain->phase == DRAIN_PAUSING && (now_us >= drain->phase_end_us || !has_writer(sessions))) {
        drain->phase = DRAIN_FINISHING;
        drain->phase_end_us = now_us + FINISHING_US;
    }
    if (drain->phase == DRAIN_FINISHING && now_us >= drain->phase_end_us && sessions->status.open)
        drain->phase = DRAIN_CUTTING;
    if (drain->phase > DRAIN_PAUSING && cut_and_count(sessions) == 0 && !receipts_are_pending(sessions)) {
        if (drain->has_clients)
            log_info(sessions->log, "Drained took_ms=%" PRId64, (now_us - began_us(drain)) / 1000);
        if (!begin_dump(sessions))
            finish(sessions);
    } else if (now_us >= drain->deadline_us) {
        give_up(sessions, "the time is over");
    } else if (lacks_leader(sessions, now_us) || sessions->ended) {
        give_up(sessions, "no leader answers");
    }
}

static bool is_settling(const struct sessions *sessions)
{
    return sessions->status.settling_us != 0 && sessions->status.settling_us != sessions->drain.settled_us &&
           !sessions->stopped;
}

static void settle(struct sessions *sessions, int64_t now_us)
{
    const struct status *status = &sessions->status;
    bool is_hopeless = sessions->outage.lasts || sessions->ended;
    bool has_grace = !status->hurries && has_busy_worker(sessions, now_us) && now_us < status->settling_us + SERVING_US;
    sessions->drain.looked_us = now_us;
    if (receipts_are_pending(sessions))
        receipts_want_errand(sessions, false);
    if (!is_hopeless && (has_grace || receipts_are_pending(sessions) || blocked_are_fetching(sessions)))
        return;
    struct letter *letter = letter_new(LETTER_SETTLED);
    letter->number = (uint64_t)(sessions->drain.settled_us = status->settling_us);
    queue_ask_alone(sessions, letter);
}

void drain_go_on(struct sessions *sessions)
{
    struct drain *drain = &sessions->drain;
    if (is_settling(sessions))
        settle(sessions, clock_now_us());
    if (drain->phase == DRAIN_NONE || sessions->stopped)
        return;
    int64_t now_us = clock_now_us();
    bool is_first_round = drain->checked_us == 0;
    drain->checked_us = now_us;
    if (drain->phase != DRAIN_DONE)
        advance(sessions, now_us);
    if (drain->awaits_dump)
        await_dump(sessions, now_us);
    if (is_first_round && drain->phase != DRAIN_DONE && sessions->status.stops)
        queue_ask_alone(sessions, letter_new(LETTER_DRAINING));
    if (!sessions->status.stops && now_us >= drain->deadline_us + DRAIN_US) /* the removal is stuck */
        serve_again(sessions);
}

int64_t drain_due_us(const struct sessions *sessions)
{
    if (is_settling(sessions))
        return sessions->drain.looked_us + POLL_US;
    return sessions->drain.phase == DRAIN_NONE || sessions->stopped ? CLOCK_NEVER
                                                                    : sessions->drain.checked_us + POLL_US;
}
