#include "redis/sessions.h"

#include <assert.h>
#include <inttypes.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "redis/configuring/config_commands.h"
#include "redis/configuring/evictor.h"
#include "redis/configuring/ignored_settings.h"
#include "redis/configuring/saved_settings.h"
#include "redis/operating/info_sections.h"
#include "redis/configuring/tidier.h"
#include "redis/operating/client_commands.h"
#include "redis/queue/abandoned.h"
#include "redis/queue/idle.h"
#include "redis/operating/raft_commands.h"
#include "redis/operating/saving.h"
#include "redis/queue/hooks.h"
#include "redis/queue/outcomes.h"
#include "redis/users/accounts.h"
#include "redis/users/acl.h"
#include "redis/users/acl_log.h"
#include "redis/waiting/blocked.h"
#include "redis/waiting/receipts.h"
#include "redis/queue/convoy.h"
#include "redis/queue/errand.h"
#include "redis/waiting/census.h"
#include "redis/drain.h"
#include "redis/inquiry.h"
#include "redis/statistics/latency.h"
#include "redis/waiting/monitor.h"
#include "redis/finding/announcer.h"
#include "redis/finding/outage.h"
#include "redis/finding/startup.h"
#include "redis/queue/precedence.h"
#include "redis/queue/queue.h"
#include "redis/queue/local_reads.h"
#include "redis/queue/throttle.h"
#include "redis/operating/other_clients.h"
#include "redis/operating/roll_call.h"
#include "redis/session.h"
#include "redis/statistics/audit.h"
#include "redis/statistics/rejections.h"
#include "redis/statistics/statistics.h"
#include "redis/users/declared_users.h"
#include "redis/waiting/subscriptions.h"
#include "redis/waiting/sweeper.h"
#include "redis/waiting/tracking.h"
#include "redis/transactions/transaction.h"
#include "store/news.h"

/* How much room a session is expected to take in its turn. As many get their turn at once as fit into the room. */
#define TURN_BYTES (64 * 1024)

#define STATUS_WAIT_US 200000 /* how long the server may take to report its status */

/* A round delivers messages for about 10 ms, counted in steps (allowance.h). The others wait for the next round.
 * Otherwise a flood would keep this node from answering its clients, and from renewing its leases. */
#define NEWS_STEPS_MAX 4000000

static void take_notes(const struct exchange *exchange, struct mailraft_buffer *answer)
{
    struct sessions *sessions = exchange->session->sessions;
    struct text records = transcript_take(answer);
    for (struct transcript_record record; transcript_take_record(&records, &record);) {
        statistics_count_record(exchange->session, &record);
        if (monitor_is_on(sessions))
            monitor_show_record(sessions, &record);
    }
    acl_log_take_notes(exchange, answer);
}

static const struct queue_hooks HOOKS = {.check_again = acl_check_again,
                                         .seal = acl_seal,
                                         .stamp = accounts_stamp,
                                         .take_stale = acl_take_stale,
                                         .take_notes = take_notes,
                                         .confirm_login = login_confirm,
                                         .free_login = login_free,
                                         .end_command = latency_end,
                                         .end_audit = audit_end,
                                         .count_error = statistics_count_answer,
                                         .place_reply = tracking_place_reply,
                                         .clear_way = tracking_clear_way,
                                         .follow_answer = tracking_follow_answer,
                                         .note_sent = receipts_note_sent,
                                         .may_abort = outage_may_abort,
                                         .end_unblocked = client_end_unblocked};

struct sessions *sessions_new(const struct sessions_settings *settings, const struct connection_calls *connection,
                              struct pile *pile, void (*ask)(void *context, struct letter_list *letters), void *context,
                              struct log *log)
{
    struct sessions *sessions = memory_new(sizeof *sessions);
    sessions->settings = *settings;
    sessions->usual_request_bytes = settings->request_bytes_max;
    sessions->connection = *connection;
    sessions->hooks = &HOOKS;
    sessions->pile = pile;
    sessions->ask = ask;
    sessions->ask_context = context;
    sessions->log = log;
    sessions->latency = latency_new();
    sessions->denials = acl_log_new(client_describe);
    sessions->statistics = memory_new(sizeof *sessions->statistics);
    complaints_init(&sessions->complaints, log);
    sessions->started_us = clock_now_us();
    sessions->started_wall_us = clock_wall_us() - 1000000;
    sessions->outage.answered_us = sessions->started_us;
    sessions->outage.refuses = settings->refuse_without_leader;
    sessions->status.leader_id = NO_ONE;
    random_bytes(&sessions->process_id, sizeof sessions->process_id);
    info_renew_run_id(sessions);
    ignored_settings_init(sessions);
    slots_init(&sessions->flights, sizeof(struct flight));
    TAILQ_INIT(&sessions->all);
    TAILQ_INIT(&sessions->unconfirmed);
    TAILQ_INIT(&sessions->monitors);
    TAILQ_INIT(&sessions->holding);
    TAILQ_INIT(&sessions->waiting);
    TAILQ_INIT(&sessions->cache_writers);
    TAILQ_INIT(&sessions->gathering);
    TAILQ_INIT(&sessions->unanswered);
    TAILQ_INIT(&sessions->timers);
    STAILQ_INIT(&sessions->free_exchanges);
    abandoned_init(sessions);
    precedence_init(sessions);
    blocked_init(sessions);
    receipts_init(sessions);
    subscriptions_init(sessions);
    announcer_init(sessions);
    tracking_init(sessions);
    sweeper_init(sessions);
    evictor_init(sessions);
    tidier_init(sessions);
    sessions->audit = audit_new();
    sessions->rejections = memory_new(sizeof *sessions->rejections);
    declared_users_init(sessions);
    accounts_init(sessions);
    config_apply(sessions);
    saved_settings_init(sessions);
    startup_begin(sessions);
    return sessions;
}

/* Without sessions, only requests whose reply has not come may still count. A sum that is too large would make the
 * others wait for room, in the end for ever. */
static void check_counted(const struct sessions *sessions)
{
    const struct flight *flight;
    size_t bytes = 0;
    for (uint64_t number = 0; (flight = slots_next(&sessions->flights, &number)) != NULL;)
        bytes += flight->bytes;
    assert(usage_total(sessions) == bytes);
    assert(sessions->usage.cache <= bytes);
    assert(sessions->usage.messages == 0);
    assert(sessions->usage.asleep == 0);
    assert(sessions->usage.choked == 0);
    assert(sessions->usage.gathered == 0 && sessions->foremost == NULL);
    assert(sessions->status_awaited == 0);
    assert(sessions->count == 0);
}

void sessions_free(struct sessions *sessions)
{
    if (sessions == NULL)
        return;
    assert(TAILQ_EMPTY(&sessions->all));
    check_counted(sessions);
    for (struct letter *letter; (letter = letter_list_take(&sessions->letters)) != NULL;)
        letter_free(letter);
    for (struct letter *letter; (letter = letter_list_take(&sessions->news)) != NULL;)
        letter_free(letter);
    for (int i = 0; i <= MEMBERS_MAX; i++)
        testimony_fini(&sessions->testimonies[i]);
    ignored_settings_fini(sessions);
    blocked_fini(sessions);
    receipts_fini(sessions);
    subscriptions_fini(sessions);
    tracking_fini(sessions);
    sweeper_fini(sessions);
    evictor_fini(sessions);
    accounts_fini(sessions);
    declared_users_fini(sessions);
    memory_free(sessions->rejections);
    acl_log_free(sessions->denials);
    precedence_fini(sessions);
    local_reads_fini(sessions);
    queue_fini(sessions);
    letter_pool_fini(&sessions->letter_pool);
    latency_free(sessions->latency);
    memory_free(sessions->statistics);
    memory_free(sessions->audit);
    buffer_fini(&sessions->monitor_lines);
    slots_fini(&sessions->flights);
    forest_fini(&sessions->forest);
    buffer_fini(&sessions->spare);
    buffer_fini(&sessions->query);
    complaints_fini(&sessions->complaints);
    memory_free(sessions);
}

/* Lets the first sessions in a line go on, as many as there is room for. taken: how much is in use. */
static void give_turns(struct session_list *line, size_t taken, size_t room)
{
    struct session *session = TAILQ_FIRST(line);
    for (struct session *next; session != NULL && taken < room; session = next) {
        session->has_turn = true;
        queue_flush(session);
        next = TAILQ_NEXT(session, in_line);
        if (session->choked && session->paused)
            session_leave_line(session); /* it cannot use its turn until its client reads */
        else
            taken += TURN_BYTES;
    }
}

/* Lets sessions go on that wait for room for their transactions. */
static void let_gather(struct sessions *sessions)
{
    size_t room = sessions->settings.flight_bytes_max, taken = sessions->usage.gathered;
    if (sessions->foremost == NULL && taken >= room)
        taken = room - 1; /* the first in line can become the foremost */
    give_turns(&sessions->gathering, taken, room);
}

/* Lets sessions go on that wait for room for their requests. */
static void let_go_on(struct sessions *sessions)
{
    give_turns(&sessions->waiting, usage_limited(sessions), sessions->settings.flight_bytes_max);
}

/* ---- Clients ---- */

/* Closes the connection when the client has all answers. */
static void quit(struct session *session)
{
    session->closing = true;
    queue_flush(session);
}

static void *opened(void *context, struct connection *connection, const char *peer, const char *local)
{
    struct sessions *sessions = context;
    struct session *session = session_new(sessions, connection, peer, local);
    if (sessions->ended)
        quit(session);
    return session;
}

static void ended(void *context)
{
    struct session *session = context;
    abandoned_note_hang_up(session);
    receipts_note_input(session, true);
    quit(session);
}

static void hung_up(void *context)
{
    struct session *session = context;
    abandoned_note_hang_up(session);
    receipts_note_input(session, true);
    queue_flush(session);
}

static void drained(void *context)
{
    struct session *session = context;
    usage_set_choked(session, false);
    session->outcomes.answered_us = clock_now_us(); /* the time of the requests that leave now counts from here */
    queue_send(session);
}

static void publish(const struct sessions *sessions)
{
    struct client_stats *stats = sessions->settings.stats;
    if (stats == NULL)
        return;
    stats->clients = sessions->count;
    stats->connections = sessions->last_id;
    stats->failed_logins = sessions->failed_logins;
}

static void closed(void *context)
{
    struct session *session = context;
    struct sessions *sessions = session->sessions;
    convoy_leave(session);
    session_free(session);
    publish(sessions);
    let_go_on(sessions);
    let_gather(sessions);
}

/* ---- Mail ---- */

/* Lets exchanges go on that need the status, or those that need a leader. */
static void finish_awaiting(struct sessions *sessions, enum exchange_needs needs)
{
    struct exchange *exchange = TAILQ_FIRST(&sessions->unanswered), *next;
    for (; exchange != NULL && sessions->status_awaited > 0; exchange = next) {
        next = TAILQ_NEXT(exchange, in_list); /* now, because the exchange may leave the list */
        if (exchange->needs == needs)
            queue_finish(exchange, NULL, 0);
    }
}

static void send_held(struct sessions *sessions)
{
    struct session *session = TAILQ_FIRST(&sessions->holding), *next;
    for (; session != NULL; session = next) {
        next = TAILQ_NEXT(session, in_holding);
        queue_send(session);
    }
}

/* Logs where clients can connect. Called at the first status, so that the node's own first lines come before it. */
static void log_start(const struct sessions *sessions)
{
    const struct sessions_settings *settings = &sessions->settings;
    char text[ADDRESS_TEXT_MAX];
    log_info(sessions->log, "Clients connect to %s", address_format(&settings->client, text, sizeof text));
    if (settings->bound != NULL)
        log_info(sessions->log, "Listening for clients at %s", settings->bound);
    if (settings->sentinel.port != 0)
        log_info(sessions->log, "Clients of Sentinel connect to %s",
                 address_format(&settings->sentinel, text, sizeof text));
    if (settings->connections_wanted > settings->connections_max)
        log_warn(sessions->log,
                 "No more than %zu clients can connect: a process may have %" PRIu64
                 " files open here (ulimit -n) max_clients=%zu",
                 settings->connections_max, settings->files_max, settings->connections_wanted);
}

/* Answers every request by what is known of it, and closes all connections. */
static void disconnect_all(struct sessions *sessions, const char *reason)
{
    sessions->ended = true;
    local_reads_recall(sessions);
    for (struct letter *letter; (letter = letter_list_take(&sessions->letters)) != NULL;) {
        outcomes_recall(sessions, letter);
        letter_free(letter);
    }
    struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all)
        outcomes_end(session, reason);
}

/* Counts a new route as progress. A second one does not count until something was executed. Otherwise clients would
 * wait for ever while leaders come and go. */
static void note_route(struct sessions *sessions, const struct status *status)
{
    if (!status->open || status->view == sessions->status.view || sessions->has_new_route)
        return;
    sessions->has_new_route = true;
    sessions->flowing_us = clock_now_us();
}

static void take_status(struct sessions *sessions, const struct status *status)
{
    if (sessions->status.view == 0 && !sessions->settings.is_portless)
        log_start(sessions);
    if (status->view != sessions->status.view || status->open != sessions->status.open)
        sessions->resume_us = 0;
    if (status->view != sessions->status.view) {
        blocked_leave_route(sessions);
        local_reads_recall(sessions);
    }
    abandoned_take_status(sessions, status);
    note_route(sessions, status);
    outage_take_status(sessions, status);
    bool removed = status->excluded && !sessions->status.excluded && status->configured.count > 0;
    sessions->removed = removed || (sessions->removed && status->excluded);
    bool begins_to_wait = status->writes_may_wait && !sessions->status.writes_may_wait;
    sessions->status = *status;
    if (status->configured.count > 0)
        sessions->settings.members = status->configured;
    info_renew_run_id(sessions);
    if (sessions->settings.takes_large_requests)
        sessions->settings.request_bytes_max =
            status->has_large_entries ? LARGE_REQUEST_BYTES : sessions->usual_request_bytes;
    sessions->status_asked_us = 0;
    if (sessions->settings.store != NULL) {
        store_note_leading(sessions->settings.store, status->leader_id == sessions->settings.id);
        memory_set_capacity_max(store_figures(sessions->settings.store)->memory, evictor_capacity_max(sessions));
    }
    announcer_take_status(sessions);
    finish_awaiting(sessions, NEEDS_STATUS);
    if (status->open)
        finish_awaiting(sessions, NEEDS_LEADER);
    send_held(sessions);
    if (begins_to_wait) /* the readers in the line can go on now */
        give_turns(&sessions->waiting, 0, SIZE_MAX);
    bool has_wrong_data = status->hindrance == HINDRANCE_WRONG_DATA;
    if ((has_wrong_data || removed) && !sessions->ended) /* clients must find another node */
        disconnect_all(sessions, HINDRANCES[status->hindrance].reason);
    sessions->ended = sessions->stopped || has_wrong_data;
    drain_take_status(sessions);
    outage_decide_refusal(sessions);
}

static void take_report(struct sessions *sessions, const struct report *report)
{
    if (sessions->settings.is_portless || report->kind == REPORT_DISCARDED ||
        report->kind == REPORT_MEMORY) /* that one only begins a round */
        return;
    if (report->kind == REPORT_GAP) {
        blocked_wake_all(sessions);
        tracking_take_gap(sessions);
        accounts_take_own(sessions, text_from(""));
    }
    if (report->kind == REPORT_WAKE)
        blocked_wake(sessions, report->subject, report->body);
    else if (report->kind == REPORT_USERS)
        accounts_take_own(sessions, report->body);
    else if (report->kind >= REPORT_CHANGED)
        sessions->news_steps += tracking_take_report(sessions, report);
    else
        sessions->news_steps += subscriptions_take_report(sessions, report);
}

/* Goes on with the news that wait. A node that stops takes them all, because the applier may wait for that. */
static void take_news(struct sessions *sessions)
{
    while (sessions->news.first != NULL && (sessions->news_steps < NEWS_STEPS_MAX || sessions->stopped)) {
        const struct mailraft_buffer *row = &sessions->news.first->news;
        struct text rest = {NULL, 0};
        struct report report = {.kind = REPORT_GAP}; /* an empty row: a snapshot has skipped entries */
        if (row->size > 0) {
            rest = (struct text){row->bytes + sessions->news_taken, row->size - sessions->news_taken};
            news_take(&rest, &report);
        }
        take_report(sessions, &report);
        sessions->news_taken = rest.size > 0 ? row->size - rest.size : 0;
        if (rest.size == 0)
            letter_free(letter_list_take(&sessions->news));
    }
}

static void take_message(struct sessions *sessions, const struct letter *letter)
{
    if (letter->message.type_of_message != RESPONSE_DIARY) {
        other_clients_serve(sessions, letter);
        return;
    }
    roll_call_take(sessions, letter);
    raft_take_diary(sessions, letter);
}

static void take_reply(struct sessions *sessions, struct letter *reply)
{
    if (!errands_take_reply(sessions, reply) && !local_reads_take_reply(sessions, reply))
        outcomes_take_reply(sessions, reply);
}

static void take_progress(struct sessions *sessions)
{
    sessions->flowing_us = clock_now_us();
    census_check_proof(sessions);
    inquiry_end_attempts(sessions, sessions->flowing_us);
}

static void take_letter(void *context, struct letter *letter)
{
    struct sessions *sessions = context;
    bool awaited_users = sessions->awaits_users;
    if (letter->kind == LETTER_NEWS) {
        letter_list_add(&sessions->news, letter);
        take_news(sessions);
        let_go_on(sessions);
        return;
    }
    if (letter->kind == LETTER_STATUS)
        take_status(sessions, letter->status);
    else if (letter->kind == LETTER_REPLY)
        take_reply(sessions, letter);
    else if (letter->kind == LETTER_MESSAGE)
        take_message(sessions, letter);
    else if (letter->kind == LETTER_FETCHED)
        saving_take_part(sessions, letter);
    else if (letter->kind == LETTER_FLOWING)
        take_progress(sessions);
    else if (letter->kind == LETTER_BUSY)
        sessions->busy_us = clock_now_us();
    else if (letter->kind == LETTER_APPLYING)
        sessions->busy_us = sessions->applying_us = clock_now_us();
    letter_pool_put(&sessions->letter_pool, letter);
    if (awaited_users && !sessions->awaits_users) {
        startup_end(sessions);
        send_held(sessions);
    }
    let_go_on(sessions);
}

static void gathered(void *context)
{
    struct sessions *sessions = context;
    if (sessions->news.first != NULL) {
        sessions->backlog_us = clock_now_us();
        take_news(sessions);
        let_go_on(sessions);
    }
    sessions->news_steps = 0;
    tracking_send(sessions);
    if (monitor_send(sessions))
        accounts_ask_soon(sessions);
    drain_go_on(sessions);
    queue_flush_dismissed(sessions);
    publish(sessions);
    let_gather(sessions);
    bool has_recalled = local_reads_check(sessions);
    if (precedence_has_moved(sessions) || has_recalled)
        send_held(sessions);
    throttle_go_on(sessions);
    /* Each reply moves the line. But none may be coming if those ahead in it had only a part of a request. */
    bool has_much_room = usage_limited(sessions) < sessions->settings.flight_bytes_max / 2;
    if (sessions->usage.throttled > 0 || (has_much_room && !sessions->startup.holds_requests))
        let_go_on(sessions);
    give_turns(&sessions->cache_writers, sessions->usage.cache, throttle_cache_share(sessions));
    evictor_check(sessions);
    saved_settings_check(sessions);
    tidier_check(sessions);
    errands_send(sessions);
    local_reads_send(sessions);
    convoy_send(sessions);
}

/* ---- The clock ---- */

/* Returns when to look for transactions that hold up others. */
static int64_t gathering_due_us(const struct sessions *sessions)
{
    if (sessions->foremost == NULL || TAILQ_EMPTY(&sessions->gathering))
        return CLOCK_NEVER;
    return sessions->checked_us + sessions->settings.client_timeout_us;
}

/* Makes sessions give way whose clients have sent nothing since the last check: the foremost, and those that take much
 * room. */
static void check_gathering(struct sessions *sessions, int64_t now_us)
{
    struct session *session;
    if (now_us < gathering_due_us(sessions))
        return;
    TAILQ_FOREACH (session, &sessions->all, in_all)
        if (!session->paused && session->active_us <= sessions->checked_us &&
            (session == sessions->foremost || transaction_bytes(session) > TURN_BYTES))
            transaction_give_way(session);
    sessions->checked_us = now_us;
}

/* Returns when the oldest request without an answer times out. */
static int64_t time_out_us(const struct sessions *sessions)
{
    const struct exchange *oldest = TAILQ_FIRST(&sessions->unanswered);
    if (oldest == NULL)
        return CLOCK_NEVER;
    int64_t progress_us = oldest->needs == NEEDS_TICKET
                              ? errand_progress_us(sessions, &sessions->errands[ERRAND_SUBSCRIPTIONS])
                              : sessions->flowing_us;
    int64_t since_us = oldest->arrived_us > progress_us ? oldest->arrived_us : progress_us;
    return since_us + sessions->settings.client_timeout_us;
}

static int64_t deadline_us(void *context)
{
    const struct sessions *sessions = context;
    if (sessions->news.first != NULL)
        return sessions->backlog_us;
    int64_t until_us = clock_earlier(clock_earlier(queue_timers_due_us(sessions), outage_due_us(sessions)),
                                     gathering_due_us(sessions));
    until_us = clock_earlier(clock_earlier(until_us, subscriptions_due_us(sessions)), convoy_due_us(sessions));
    until_us = clock_earlier(clock_earlier(until_us, time_out_us(sessions)), throttle_due_us(sessions));
    until_us = clock_earlier(clock_earlier(until_us, sessions->announcer.due_us), tracking_due_us(sessions));
    until_us = clock_earlier(clock_earlier(until_us, local_reads_due_us(sessions)), drain_due_us(sessions));
    until_us = clock_earlier(clock_earlier(until_us, receipts_due_us(sessions)), tracking_send_due_us(sessions));
    until_us = clock_earlier(clock_earlier(until_us, idle_due_us(sessions)), abandoned_due_us(sessions));
    until_us = clock_earlier(clock_earlier(until_us, rejections_due_us(sessions)), audit_due_us(sessions));
    if (sessions->resume_us != 0)
        until_us = clock_earlier(until_us, sessions->resume_us);
    if (sessions->status_asked_us != 0)
        until_us = clock_earlier(until_us, sessions->status_asked_us + STATUS_WAIT_US);
    return clock_earlier(clock_earlier(until_us, errands_due_us(sessions)), startup_due_us(sessions));
}

static void due(void *context, int64_t now_us)
{
    struct sessions *sessions = context;
    if (abandoned_due_us(sessions) <= now_us)
        abandoned_go_on(sessions, now_us);
    while (time_out_us(sessions) <= now_us)
        outcomes_time_out(TAILQ_FIRST(&sessions->unanswered), now_us);
    queue_wake_timers(sessions, now_us);
    receipts_poll(sessions, now_us);
    if (sessions->status_asked_us != 0 && sessions->status_asked_us + STATUS_WAIT_US <= now_us) {
        sessions->status_asked_us = 0;
        finish_awaiting(sessions, NEEDS_STATUS);
    }
    if (rejections_due_us(sessions) <= now_us)
        rejections_go_on(sessions, now_us);
    if (audit_due_us(sessions) <= now_us)
        audit_go_on(sessions);
    if (startup_due_us(sessions) <= now_us)
        startup_go_on(sessions, now_us);
    if (outage_due_us(sessions) <= now_us) {
        outage_go_on(sessions, now_us);
        finish_awaiting(sessions, NEEDS_LEADER);
    }
    if (sessions->resume_us != 0 && sessions->resume_us <= now_us) {
        sessions->resume_us = 0;
        send_held(sessions);
    }
    if (subscriptions_due_us(sessions) <= now_us)
        subscriptions_time_out(sessions, now_us);
    if (tracking_due_us(sessions) <= now_us)
        tracking_time_out(sessions);
    if (sessions->announcer.due_us <= now_us)
        announcer_repeat(sessions, now_us);
    if (idle_due_us(sessions) <= now_us)
        idle_sweep(sessions, now_us);
    check_gathering(sessions, now_us);
    let_go_on(sessions);
}

/* ---- The end ---- */

void sessions_end(struct sessions *sessions)
{
    sessions->stopped = true;
    disconnect_all(sessions, "this node stops");
    abandoned_log(sessions);
    for (struct letter *letter; (letter = letter_list_take(&sessions->news)) != NULL;)
        letter_free(letter);
    sessions->news_taken = 0;
}

static void stopping(void *context)
{
    sessions_end(context);
}

static int64_t stop_deadline_us(void *context)
{
    const struct sessions *sessions = context;
    return sessions->status.stops ? sessions->drain.deadline_us : CLOCK_NEVER;
}

static bool must_log_in(void *context)
{
    const struct session *session = context;
    return session->must_log_in;
}

static bool refuses(void *context)
{
    const struct sessions *sessions = context;
    return sessions->outage.refuses || drain_refuses(sessions);
}

static void mark_operator(void *context)
{
    struct session *session = context;
    session->is_operator = true;
}

static void mark_sentinel(void *context)
{
    struct session *session = context;
    session->is_sentinel = true;
}

static uint64_t interruptions(void *context)
{
    const struct sessions *sessions = context;
    return sessions->status.interruptions;
}

static void mark_delayed(void *context)
{
    abandoned_check_connection(context);
}

struct clients_calls sessions_calls(struct sessions *sessions)
{
    return (struct clients_calls){.context = sessions,
                                  .opened = opened,
                                  .bytes = session_bytes,
                                  .ended = ended,
                                  .hung_up = hung_up,
                                  .drained = drained,
                                  .closed = closed,
                                  .letter = take_letter,
                                  .gathered = gathered,
                                  .deadline_us = deadline_us,
                                  .due = due,
                                  .stopping = stopping,
                                  .stop_deadline_us = stop_deadline_us,
                                  .refuses = refuses,
                                  .mark_operator = mark_operator,
                                  .mark_sentinel = mark_sentinel,
                                  .interruptions = interruptions,
                                  .mark_delayed = mark_delayed,
                                  .must_log_in = must_log_in};
}
