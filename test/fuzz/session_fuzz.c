/* session_fuzz.c - passes the bytes of clients to real sessions, with a real store. The target plays the server. A
 * client must get the same answers whether its bytes come at once or in pieces. Clients must get only complete replies,
 * one for each request, and the server only valid requests, even if clients disconnect or kill each other, requests
 * fail or the leader changes. When the last client is gone, nothing may be left of it. If there is a password, nothing
 * but the node's own questions may reach the server before a login.
 *
 * Input: u8 kind. 0 to 127: the bytes of one client, and u8 a seed for the pieces. Otherwise events: u8 kind, and the
 * arguments of do_next(). If the bit WITH_PASSWORD of the first kind is set, clients must log in. */
#include "fuzz.h"

#include <string.h>

#include "base/cargo/admin.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "redis/users/accounts.h"
#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"
#include "redis/sessions.h"
#include "redis/waiting/tracking.h"
#include "replies.h"
#include "resp/resp.h"
#include "store/feature.h"
#include "store/news.h"
#include "store/request.h"
#include "store/store.h"
#include "store/users/user_bulletin.h"

#define WITH_PASSWORD 64
#define PASSWORD      "sesame"
#define CLIENTS_MAX   4
#define REQUEST_MAX   4096
#define MEMORY_MAX    (1024 * 1024)
#define TIME_US       INT64_C(1800000000000000)

enum event { SAY, ANSWER, ANSWER_ALL, TELL_STATUS, FILL, DRAIN, HANG_UP, SAY_END, PASS_TIME, STOP, EVENTS };

FUZZ_MARK(asked, "a command that is asked for");
FUZZ_MARK(queried, "a query");
FUZZ_MARK(counted, "a question on how many members something is durable");
FUZZ_MARK(transacted, "a transaction that is asked for");
FUZZ_MARK(answered, "a client that hears several replies");
FUZZ_MARK(killed, "one that is closed by another client while it waits");
FUZZ_MARK(resp3, "one that speaks RESP3");
FUZZ_MARK(refused, "one whose connection is closed");
FUZZ_MARK(unsure, "an answer that is not certain");
FUZZ_MARK(not_executed, "a command that was not executed, and may be sent again");
FUZZ_MARK(choked, "a client that does not read");
FUZZ_MARK(let_in, "a request after a login");
FUZZ_MARK(stale, "a request whose user has changed");
FUZZ_MARK(kept_out, "a client that is told to log in");

struct client { /* plays the connection of a client */
    void *session;
    struct mailraft_buffer in, out;
    bool open, paused, closing, full;
    bool may_know; /* it has sent something that could be the password */

    struct resp_reader *reader; /* counts the requests that the session has used */
    struct mailraft_buffer uncounted;
    long requests;
    long taken;        /* how many requests there were when the session last was not closing */
    bool is_irregular; /* it has subscribed or used CLIENT REPLY, so requests and replies do not pair up */
};

static struct desk {
    struct log *log;
    struct pile *pile;
    struct sessions *sessions;
    struct clients_calls calls;
    struct client clients[CLIENTS_MAX];
    struct letter_list questions;
    struct status status;
    struct store *store;
    struct mailraft_machine machine;
    uint64_t index;
    bool stopped;
    bool may_know;    /* as for a client, but for any of them */
    bool is_deaf;     /* subscribers get no messages, because their place among the answers depends on timing */
    bool has_tracked; /* so any client may get invalidations, whose number and place depend on timing */
    bool has_script;  /* this store has no interpreter, so it rejects a script and the commands batched with it */
} desk;

static struct secret *password; /* set only if the input asks for it */

static bool contains(const struct mailraft_buffer *buffer, const char *text)
{
    return buffer->size > 0 && memmem(buffer->bytes, buffer->size, text, strlen(text)) != NULL;
}

/* ---- Functions that sessions call ---- */

static bool on_send(struct connection *connection, struct mailraft_buffer *bytes)
{
    struct client *client = (struct client *)connection;

    assert(client->open);
    if (!client->closing)
        mailraft_buffer_put(&client->out, bytes->bytes, replies_drop_monitored(bytes->bytes, bytes->size));
    return !client->full;
}

static bool on_push(struct connection *connection, struct mailraft_buffer *message)
{
    return on_send(connection, message); /* a client that does not read is too slow for messages */
}

static bool on_admit(struct connection *connection, size_t size)
{
    (void)connection, (void)size; /* on_send() already makes sessions wait */
    return true;
}

static struct connection_load on_load(const struct connection *connection)
{
    return (struct connection_load){.room = ((const struct client *)connection)->full ? 0 : SIZE_MAX};
}

static void on_note_write(struct connection *connection)
{
    (void)connection;
}

static uint64_t on_acknowledged(const struct connection *connection)
{
    (void)connection;
    return 0; /* as many as on_load() says were given */
}

static void on_pause(struct connection *connection, bool paused)
{
    ((struct client *)connection)->paused = paused;
}

static void on_close(struct connection *connection)
{
    struct client *client = (struct client *)connection;

    assert(client->open);
    client->closing = true;
    fuzz_reach(refused);
}

/* ---- The server ---- */

static void check_sound(const struct letter *letter)
{
    struct store_contents contents;

    assert(letter->proposer.pile == desk.pile);
    bool valid = store_contents_read(&contents, letter->request.bytes, letter->request.size, false);
    assert(valid);
    assert(letter->kind == LETTER_PROPOSE || !contents.changes);
    desk.has_script |= contents.needs_trial;
    if (letter->kind == LETTER_READ)
        fuzz_reach(queried);
    else
        fuzz_reach(asked);
    if (contents.flags & STORE_TRANSACTION)
        fuzz_reach(transacted);
}

/* Returns whether the node asks this for itself: for the users, or as a leader for leases that have run out. */
static bool is_nodes_own(const struct letter *letter)
{
    struct store_contents contents;
    struct text argument;
    size_t count;

    if (letter->kind != LETTER_READ ||
        !store_contents_read(&contents, letter->request.bytes, letter->request.size, false) || contents.ops != 1 ||
        contents.arguments_max != 1)
        return false;
    enum store_op op = store_contents_take_op(&contents, &argument, &count);
    return op == STORE_GET_USERS || op == STORE_CHECK_LEASES;
}

static void on_ask(void *context, struct letter_list *letters)
{
    struct letter *letter;

    (void)context;
    assert(!desk.stopped);
    while ((letter = letter_list_take(letters)) != NULL) {
        if (secret_is_set(password) && !is_nodes_own(letter)) {
            assert(desk.may_know);
            fuzz_reach(let_in);
        }
        if (letter->kind == LETTER_PROPOSE || letter->kind == LETTER_READ)
            check_sound(letter);
        else if (letter->kind == LETTER_REPLICAS)
            fuzz_reach(counted);
        letter_list_add(&desk.questions, letter);
    }
}

static void tell_status(void)
{
    struct letter *letter = letter_new(LETTER_STATUS);

    letter->status = memory_new(sizeof *letter->status);
    *letter->status = desk.status;
    desk.calls.letter(desk.calls.context, letter);
}

/* Hands news to the sessions. Leaves messages out if desk.is_deaf. */
static void tell_news(struct mailraft_buffer news)
{
    struct letter *letter = letter_new(LETTER_NEWS);
    struct report first;
    letter->news = news;
    if (news_take(&(struct text){news.bytes, news.size}, &first) &&
        (!desk.is_deaf || desk.has_tracked || first.kind == REPORT_SUBSCRIBED))
        desk.calls.letter(desk.calls.context, letter);
    else
        letter_free(letter);
}

/* Executes a request like the state machine of a node. */
static void execute(const struct letter *question, struct letter *reply)
{
    struct mailraft_buffer command = {.bytes = NULL}, news = {.bytes = NULL};
    struct mailraft_standing standing;
    struct mailraft_error err;
    struct mailraft_proposal proposal = {.request = question->request.bytes,
                                         .size = question->request.size,
                                         .time_us = TIME_US,
                                         .memory_bytes_max = MEMORY_MAX,
                                         .feature_level = FEATURE_HIGHEST,
                                         .random = "random bits, of which these are"};

    if (!desk.machine.prepare(desk.machine.context, &proposal, &command)) {
        reply->reply.outcome = OUTCOME_REFUSED;
        reply->reply.bytes = command;
        return;
    }
    struct mailraft_entry entry = {.index = ++desk.index,
                                   .time_us = TIME_US,
                                   .command = command.bytes,
                                   .size = command.size,
                                   .feature_level = FEATURE_HIGHEST,
                                   .reply = &reply->reply.bytes,
                                   .news = &news};
    bool known = desk.machine.apply(desk.machine.context, &(const struct mailraft_entry *){&entry}, 1, &standing, &err);
    assert(known);
    tell_news(news);
    reply->reply.outcome = OUTCOME_APPLIED;
    reply->reply.index = entry.index;
    buffer_fini(&command);
}

static void answer_well(const struct letter *question, struct letter *reply)
{
    if (question->kind == LETTER_PROPOSE) {
        execute(question, reply);
    } else if (question->kind == LETTER_READ) {
        reply->reply.outcome = OUTCOME_READ;
        desk.machine.read(desk.machine.context, question->request.bytes, question->request.size, TIME_US,
                          &reply->reply.bytes);
    } else if (question->kind == LETTER_ADMIN) {
        struct admin admin;
        bool valid = admin_read(question->request.bytes, question->request.size, &admin);
        assert(valid);
        admin.stage++;
        reply->reply.outcome = OUTCOME_ADMIN;
        admin_put(&reply->reply.bytes, &admin);
    } else {
        reply->reply.outcome = OUTCOME_COUNTED;
        reply->reply.index = 2;
    }
}

/* Answers like a server that did not execute a request, or does not know. The target may have executed it or not. */
static void answer_badly(const struct letter *question, struct letter *reply, unsigned how)
{
    if (question->kind == LETTER_PROPOSE && how % 8 == 1) {
        if (how & 8)
            execute(question, reply);
        buffer_fini(&reply->reply.bytes);
        reply->reply.outcome = OUTCOME_UNCERTAIN;
        fuzz_reach(unsure);
    } else if (question->kind != LETTER_REPLICAS && how % 8 == 2) {
        reply->reply.outcome = OUTCOME_TOO_LARGE;
    } else {
        reply->reply.outcome = OUTCOME_NOT_EXECUTED;
        reply->reply.index = how % 8 == 3 ? 77 : 0;
        reply->reply.leader_id = how & 8 ? 2 : NO_ONE;
        fuzz_reach(not_executed);
    }
}

/* Answers the oldest request. how: 0 stands for a normal answer. */
static void answer(unsigned how)
{
    struct letter *question = letter_list_take(&desk.questions), *reply;

    if (question == NULL)
        return;
    if (question->kind == LETTER_STATUS_WANTED) {
        tell_status();
    } else if (question->kind == LETTER_SAVE_WANTED) {
        desk.status.snapshot.ended++;
        desk.status.snapshot.failed = how % 8 != 0;
    } else if (question->kind == LETTER_FETCH) {
        reply = letter_new(LETTER_FETCHED);
        reply->number = question->number;
        desk.calls.letter(desk.calls.context, reply);
    } else if (question->kind != LETTER_DIARIES_WANTED && question->kind != LETTER_CLIENTS_WANTED &&
               question->kind != LETTER_SAVE_AWAITED && question->kind != LETTER_REWRITE_WANTED) {
        reply = letter_new(LETTER_REPLY);
        reply->number = question->proposer.number;
        if (how % 8 == 0)
            answer_well(question, reply);
        else
            answer_badly(question, reply, how);
        if (stale_answer_take(&(struct text){reply->reply.bytes.bytes, reply->reply.bytes.size}))
            fuzz_reach(stale);
        desk.calls.letter(desk.calls.context, reply);
    }
    letter_free(question);
}

/* ---- Rounds, like those of the clients' thread ---- */

/* Quotes in an inline command can spell the password in other ways. */
static void note_knowledge(struct client *client)
{
    client->may_know |= contains(&client->in, PASSWORD) || contains(&client->in, "\"") || contains(&client->in, "'");
    desk.may_know |= client->may_know;
}

static bool is_irregular(struct text word)
{
    size_t size = strlen("subscribe");
    return text_is(word, "reply") ||
           (word.size >= size && text_is((struct text){word.bytes + word.size - size, size}, "subscribe"));
}

static void count_requests(struct client *client, size_t size)
{
    struct mailraft_buffer *rest = &client->uncounted;
    enum resp_state state = RESP_WHOLE;
    size_t used, count;

    mailraft_buffer_put(rest, client->in.bytes, size);
    while (rest->size > 0 && (state == RESP_WHOLE || state == RESP_TOO_LARGE)) {
        state = resp_read(client->reader, rest->bytes, rest->size, &used);
        client->requests += state == RESP_TOO_LARGE;
        if (state == RESP_WHOLE) {
            const struct text *words = resp_arguments(client->reader, &count);
            client->requests += count > 0;
            for (size_t i = 0; i < count && i < 2; i++)
                client->is_irregular |= is_irregular(words[i]);
            desk.has_tracked |= count > 2 && text_is(words[0], "client") && text_is(words[1], "tracking");
        }
        if (state != RESP_ERROR) {
            memmove(rest->bytes, rest->bytes + used, rest->size - used);
            rest->size -= used;
        }
    }
    if (!((const struct session *)client->session)->closing)
        client->taken = client->requests;
}

/* Returns how many clients other than this one are being closed while they wait for something. */
static int count_killed(const struct client *killer)
{
    int count = 0;

    for (const struct client *each = desk.clients; each < desk.clients + CLIENTS_MAX; each++) {
        const struct session *session = each->session;
        count += each != killer && each->open && session->closing && session->blocking != NULL;
    }
    return count;
}

static bool give_bytes(struct client *client)
{
    size_t used, wanted;

    if (!client->open || client->closing || client->paused || client->in.size == 0)
        return false;
    note_knowledge(client);
    uint8_t *exact = fuzz_copy(client->in.bytes, client->in.size);
    int killed_before = count_killed(client);
    used = desk.calls.bytes(client->session, exact, client->in.size, &wanted);
    if (count_killed(client) > killed_before)
        fuzz_reach(killed);
    memory_free(exact);
    assert(used <= client->in.size);
    count_requests(client, used);
    memmove(client->in.bytes, client->in.bytes + used, client->in.size - used);
    client->in.size -= used;
    return used > 0;
}

static void settle(void)
{
    bool again = true;

    while (again) {
        again = false;
        for (size_t i = 0; i < CLIENTS_MAX; i++)
            again |= give_bytes(&desk.clients[i]);
    }
    desk.calls.gathered(desk.calls.context);
}

static void answer_all(void)
{
    settle();
    while (desk.questions.first != NULL) {
        answer(0);
        settle();
    }
}

/* Lets time pass, and does what is due. Repeats this as long as waiting clients have deadlines. */
static void pass_time(int64_t us)
{
    int64_t until_us = fuzz_now_us + us, due_us;

    while ((due_us = desk.calls.deadline_us(desk.calls.context)) <= until_us) {
        fuzz_now_us = due_us > fuzz_now_us ? due_us : fuzz_now_us + 1;
        desk.calls.due(desk.calls.context, fuzz_now_us);
        settle();
    }
    fuzz_now_us = until_us > fuzz_now_us ? until_us : fuzz_now_us;
}

/* ---- Clients ---- */

static void open_client(struct client *client)
{
    *client = (struct client){.open = true, .reader = resp_reader_new(REQUEST_MAX)};
    client->session =
        desk.calls.opened(desk.calls.context, (struct connection *)client, "127.0.0.1:50322", "127.0.0.1:6401");
}

/* A request that waits for an inquiry is not taken yet. That inquiry is an exchange without a reply.
 * A message answers no request. */
static long count_owed(const struct session *session)
{
    const struct exchange *exchange;
    long count = 0;

    STAILQ_FOREACH (exchange, &session->queue.exchanges, in_queue)
        count += exchange->kind != USAGE_MESSAGE && !(exchange->is_inquiry && exchange->silent);
    return count;
}

/* Each request has one reply, or still waits for it. A session that closes ignores the requests that follow, may
 * complain about the protocol once, and does not answer a blocking command. One that closes in place of an outage error
 * drops all replies from that one on (redis/queue/doubt.h). */
static void check_paired(const struct client *client)
{
    const struct session *session = client->session;
    long replies = replies_count(client->out.bytes, client->out.size) + count_owed(session);

    if (client->is_irregular || desk.has_tracked)
        return;
    if (session->is_aborted)
        assert(replies <= client->requests);
    else if (session->closing)
        assert(replies >= client->taken - 1 && replies <= client->requests + 1);
    else
        assert(replies == client->requests);
}

static void close_client(struct client *client)
{
    const struct session *session = client->session;

    if (!client->open)
        return;
    check_paired(client);
    if (session->protocol == 3)
        fuzz_reach(resp3);
    desk.calls.closed(client->session);
    client->open = false;
}

/* Only RESET and QUIT succeed without a login. */
static void check_kept_out(const struct mailraft_buffer *out)
{
    for (size_t at = 0; at < out->size; at++) {
        const char *line = (const char *)out->bytes + at;
        if (at == 0 || line[-1] == '\n')
            assert(line[0] == '-' || strncmp(line, "+RESET", 6) == 0 ||
                   (out->size - at == 5 && strncmp(line, "+OK", 3) == 0));
    }
    if (contains(out, "-NOAUTH"))
        fuzz_reach(kept_out);
}

static void check_heard(const struct client *client)
{
    long replies = replies_count(client->out.bytes, client->out.size);

    assert(replies >= 0);
    if (replies > 1)
        fuzz_reach(answered);
    bool may_have_user = desk.may_know && desk.sessions->accounts->announced > 0; /* which another client has made */
    if (secret_is_set(password) && !client->may_know && !may_have_user)
        check_kept_out(&client->out);
}

static void forget_client(struct client *client)
{
    buffer_fini(&client->in);
    buffer_fini(&client->out);
    buffer_fini(&client->uncounted);
    resp_reader_free(client->reader);
}

/* ---- Running an input ---- */

/* A leader applies an entry before it answers any query. Only then does the store know the feature level. */
static void apply_no_op(void)
{
    struct mailraft_entry entry = {.index = ++desk.index, .time_us = TIME_US, .feature_level = FEATURE_HIGHEST};
    struct mailraft_standing standing;
    struct mailraft_error err;
    bool known = desk.machine.apply(desk.machine.context, &(const struct mailraft_entry *){&entry}, 1, &standing, &err);
    assert(known);
}

static void desk_open(void)
{
    static const struct connection_calls CONNECTION = {on_send,  on_admit,        on_push, on_load,       on_pause,
                                                       on_close, on_acknowledged, NULL,    on_note_write, NULL};
    struct mailraft_error err;
    struct sessions_settings settings = {.id = 1,
                                         .slow_us = SLOW_US_USUAL,
                                         .slow_count_max = SLOW_COUNT_USUAL,
                                         .denial_count_max = DENIAL_COUNT_USUAL,
                                         .cluster_name = "test",
                                         .client = {"127.0.0.1", 6401},
                                         .client_timeout_us = 5000000,
                                         .leader_timeout_us = 600000,
                                         .request_bytes_max = REQUEST_MAX,
                                         .memory_bytes_max = MEMORY_MAX,
                                         .connections_max = CLIENTS_MAX,
                                         .subscription_bytes_max = 256 * 1024 * 1024,
                                         .monitor_bytes_max = 64 * 1024 * 1024,
                                         .flight_bytes_max = 16 * 1024,
                                         .tracking_bytes_max = 4096,
                                         .password = password,
                                         .debug_commands = true};

    fuzz_seam_reset();
    memset(&desk, 0, sizeof desk);
    desk.log = log_open(1, 1, LOG_TRACE, &err);
    desk.pile = pile_new();
    desk.store = store_new(MEMORY_MAX, FEATURE_HIGHEST);
    desk.machine = store_machine(desk.store);
    apply_no_op();
    settings.store = desk.store;
    desk.sessions = sessions_new(&settings, &CONNECTION, desk.pile, on_ask, &desk, desk.log);
    desk.calls = sessions_calls(desk.sessions);
    desk.status = (struct status){.view = 1, .open = true, .role = "FOLLOWER", .leader_id = 2, .member_count = 0};
    tell_status();
}

static void check_nothing_left(void)
{
    const struct sessions *sessions = desk.sessions;

    assert(sessions->count == 0 && TAILQ_EMPTY(&sessions->all));
    assert(desk.stopped || usage_total(sessions) == 0); /* a request without an answer stays on its way */
    assert(sessions->usage.gathered == 0 && sessions->foremost == NULL && TAILQ_EMPTY(&sessions->gathering));
    assert(TAILQ_EMPTY(&sessions->unanswered) && TAILQ_EMPTY(&sessions->timers) && sessions->status_awaited == 0);
    assert(tracking_count(sessions).clients + tracking_count(sessions).keys + tracking_count(sessions).prefixes == 0);
    assert(TAILQ_EMPTY(&sessions->holding) && TAILQ_EMPTY(&sessions->waiting));
}

static void desk_close(void)
{
    struct letter *letter;

    for (size_t i = 0; i < CLIENTS_MAX; i++)
        close_client(&desk.clients[i]);
    check_nothing_left();
    while ((letter = letter_list_take(&desk.questions)) != NULL)
        letter_free(letter);
    sessions_free(desk.sessions);
    store_free(desk.store);
    pile_free(desk.pile);
    log_close(desk.log);
}

/* Returns the answers that a client gets for these bytes. piece_max 0: the bytes come at once. */
static struct mailraft_buffer hear(const uint8_t *bytes, size_t size, size_t piece_max, uint32_t seed)
{
    struct client *client = &desk.clients[0];
    struct mailraft_buffer heard;

    desk_open();
    desk.is_deaf = true;
    open_client(client);
    for (size_t at = 0; at < size;) {
        seed = seed * 1664525 + 1013904223;
        size_t piece = piece_max > 0 ? 1 + seed / 65536 % piece_max : size;
        piece = piece < size - at ? piece : size - at;
        mailraft_buffer_put(&client->in, bytes + at, piece);
        at += piece;
        answer_all();
    }
    for (int i = 0; i < 8; i++) { /* for clients that wait for the clock, and for those behind them */
        pass_time(10000000);
        answer_all();
    }
    check_heard(client);
    desk_close();
    heard = client->out;
    client->out = (struct mailraft_buffer){.bytes = NULL};
    forget_client(client);
    return heard;
}

/* Returns whether the answers depend on how many requests were unfinished, and so on the pieces. CLIENT LIST, INFO
 * and MEMORY STATS count them. INFO also leaves out the numbers of keys if it cannot ask for them at once, and
 * CONFIG GET with several matches leaves out the saved settings. */
static bool tells_of_present(const struct mailraft_buffer *heard)
{
    static const char *const MARKS[] = {"tot-mem=",       "total_commands_processed:",
                                        "# Keyspace",     "mem_clients_normal:",
                                        "clients.normal", "redeliver-pops",
                                        "script-errors"};

    for (size_t i = 0; i < sizeof MARKS / sizeof *MARKS; i++)
        if (contains(heard, MARKS[i]))
            return true;
    return false;
}

/* Returns whether the input may ask for SLOWLOG or LATENCY. They show only commands that have ended by then. */
static bool asks_for_times(const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i + 7 <= size; i++)
        if (text_is((struct text){bytes + i, 7}, "slowlog") || text_is((struct text){bytes + i, 7}, "latency"))
            return true;
    return false;
}

/* Cuts off the replies from the first error of an outage on. The node sends that error or closes the connection,
 * depending on which later requests it has received (redis/queue/doubt.h). */
static void end_at_outage(struct mailraft_buffer *heard)
{
    struct text rest = {heard->bytes, heard->size};
    while (rest.size > 0 && !text_begins(rest, "-CLUSTERDOWN ") && !text_begins(rest, "-MASTERDOWN ") &&
           !text_begins(rest, "-UNCERTAIN "))
        text_take_until(&rest, '\n');
    heard->size -= rest.size;
}

static void compare_pieces(const uint8_t *bytes, size_t size)
{
    uint8_t seed = size > 0 ? bytes[--size] : 0;
    struct mailraft_buffer whole = hear(bytes, size, 0, 0);
    if (desk.has_tracked) {
        buffer_fini(&whole);
        return;
    }
    struct mailraft_buffer pieces = hear(bytes, size, 1 + seed % 16u, seed);

    if (whole.size != pieces.size) {
        end_at_outage(&whole);
        end_at_outage(&pieces);
    }
    if (tells_of_present(&whole) || tells_of_present(&pieces) || asks_for_times(bytes, size) || desk.has_script) {
        assert(replies_count(whole.bytes, whole.size) == replies_count(pieces.bytes, pieces.size));
    } else {
        assert(whole.size == pieces.size);
        assert(whole.size == 0 || memcmp(whole.bytes, pieces.bytes, whole.size) == 0);
    }
    buffer_fini(&whole);
    buffer_fini(&pieces);
}

static void stop(void)
{
    struct letter *letter;

    if (desk.stopped)
        return;
    desk.stopped = true; /* the node has stopped, so nobody answers any more */
    while ((letter = letter_list_take(&desk.questions)) != NULL)
        letter_free(letter);
    sessions_end(desk.sessions);
}

/* Events: SAY has u8 size and bytes, ANSWER has u8 how, TELL_STATUS has u8, and PASS_TIME has u16 milliseconds. The
 * upper bits of the kind select the client. A client that has disconnected connects again. */
static void do_next(struct fuzz_input *input)
{
    uint8_t byte = (uint8_t)fuzz_take(input, 1);
    struct client *client = &desk.clients[byte / 64];
    size_t size;
    const uint8_t *bytes;

    if (!client->open) {
        forget_client(client);
        open_client(client);
    }
    switch ((enum event)(byte % 64 % EVENTS)) {
    case SAY:
    case EVENTS:
        size = (size_t)fuzz_take(input, 1);
        bytes = fuzz_take_bytes(input, &size);
        mailraft_buffer_put(&client->in, bytes, size);
        break;
    case ANSWER:
        answer((unsigned)fuzz_take(input, 1));
        break;
    case ANSWER_ALL:
        answer_all();
        break;
    case TELL_STATUS:
        byte = (uint8_t)fuzz_take(input, 1);
        desk.status.view += byte % 4 > 0;
        desk.status.open = byte & 8;
        desk.status.leader_id = byte & 8 ? 1 + byte / 64 : NO_ONE;
        tell_status();
        break;
    case FILL:
        client->full = true;
        fuzz_reach(choked);
        break;
    case DRAIN:
        if (client->full)
            desk.calls.drained(client->session);
        client->full = false;
        break;
    case HANG_UP:
        close_client(client);
        break;
    case SAY_END:
        if (!client->closing)
            desk.calls.ended(client->session);
        break;
    case PASS_TIME:
        pass_time((int64_t)fuzz_take(input, 2) * 1000);
        break;
    case STOP:
        stop();
        break;
    }
    settle();
}

static void follow_events(struct fuzz_input *input)
{
    desk_open();
    while (input->left > 0)
        do_next(input);
    answer_all();
    for (size_t i = 0; i < CLIENTS_MAX; i++)
        check_heard(&desk.clients[i]);
    desk_close();
    for (size_t i = 0; i < CLIENTS_MAX; i++)
        forget_client(&desk.clients[i]);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fuzz_input input = {bytes, size};
    uint64_t kind = fuzz_take(&input, 1);

    password = secret_new();
    if (kind & WITH_PASSWORD)
        secret_set(password, PASSWORD);
    if (kind < 128)
        compare_pieces(input.at, input.left);
    else
        follow_events(&input);
    secret_free(password);
    return 0;
}
