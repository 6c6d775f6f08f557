/* saving.c - BGSAVE, SAVE, LASTSAVE, BGREWRITEAOF, RAFT BACKUP, RAFT FETCH and SYNC: snapshots of this node's data, in
 * snapshot/ of its data folder. At a lone node, BGSAVE and SAVE go through the dumper, which also writes the dump.
 * After a BGREWRITEAOF, the dumper may put a copy of the data among the append-only files.
 *
 * A client that wants to know when its BGSAVE is complete looks at LASTSAVE, as with Redis. SAVE waits for it. Nobody
 * else has to wait.
 *
 * A snapshot should hold all writes that were acknowledged before the command. So the session first asks the leader for
 * a read index (dissertation, section 6.4), and the server begins when it has that entry. Without a leader, BGSAVE
 * saves what this node has, and so does the SAVE of a lone node. All others fail. */
#include "redis/operating/saving.h"

#include <inttypes.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "base/trash.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/queue.h"
#include "redis/users/acl.h"
#include "resp/number.h"
#include "store/exporter.h"

#define LOOK_EVERY_US  10000 /* while a command waits */
#define LOOKS_PER_SIGN 500
#define AHEAD_BYTES    ((size_t)1024 * 1024) /* no part is fetched while more output than this waits for the client */
#define FETCH_US       60000000              /* how long the keeper may take for a part */

static const struct snapshot_status *newest(const struct session *session)
{
    return &session->sessions->status.snapshot;
}

static bool is_download(const struct session *session)
{
    return session->saving.kind == SAVE_BACKUP || session->saving.kind == SAVE_RDB;
}

static bool needs_leader(const struct session *session)
{
    return is_download(session) ||
           (session->saving.kind == SAVE_PLAIN && session->sessions->settings.start == START_AS_MEMBER);
}

static void begin_rdb(struct session *session);

struct last_save saving_last(const struct sessions *sessions)
{
    const struct snapshot_status *snapshot = &sessions->status.snapshot;
    const struct dump_state *dump = sessions->settings.dump;
    struct last_save last = {snapshot->saving || snapshot->asked, snapshot->failed, snapshot->saved_us, snapshot->index,
                             snapshot->portions};
    if (last.saved_us < sessions->started_wall_us) /* as in Redis; alerts look at the age of the last save */
        last.saved_us = sessions->started_wall_us;
    if (dump == NULL)
        return last;
    bool is_busy = dump_is_busy(dump); /* first, so that the end of a dump never shows without its result */
    int64_t dumped_us = dump->saved_us;
    last.is_under_way |= is_busy;
    last.has_failed |= dump->has_failed;
    last.portions += dump->parts;
    if (dumped_us != 0 || is_busy || dump->has_failed) {
        last.saved_us = dumped_us != 0 ? dumped_us : dump->held_us;
        last.index = dump->index;
    }
    return last;
}

/* ---- Waiting for the snapshot ---- */

static void answer(struct session *session)
{
    struct mailraft_buffer *reply = session_reply(session);
    if (newest(session)->failed)
        reply_put_error(reply, "ERR the snapshot failed, and this node's log says why");
    else if (session->saving.dump_request != 0 && session->sessions->settings.dump->has_failed)
        reply_put_error(reply, "ERR the dump could not be written, and this node's log says why");
    else if (newest(session)->index < session->saving.index &&
             (needs_leader(session) || session->sessions->status.open))
        reply_put_error(reply, "CLUSTERDOWN this node could not catch up with the leader, so its snapshot is old");
    else if (session->saving.kind == SAVE_RDB)
        begin_rdb(session);
    else if (session->saving.kind == SAVE_BACKUP)
        reply_put_integer(reply, (int64_t)session->saving.index);
    else
        reply_put_simple(reply, "OK");
}

static void look_again(struct session *session);

/* A backup gets a sign of life only if its snapshot advances, so that the client notices a disk that hangs. */
static bool is_sign_due(struct session *session)
{
    uint64_t before = session->saving.portions;
    session->saving.portions = newest(session)->portions;
    if (session->saving.kind == SAVE_BACKUP)
        return session->saving.shows_progress && session->saving.portions != before;
    return session->saving.kind == SAVE_RDB && ++session->saving.looks % LOOKS_PER_SIGN == 0;
}

static void look(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    uint64_t request = session->saving.dump_request;
    bool awaits_dump = request != 0 && session->sessions->settings.dump->answers < request;
    if (!awaits_dump && newest(session)->ended != session->saving.saves_before && !newest(session)->asked) {
        answer(session);
        return;
    }
    if (session->saving.kind == SAVE_PLAIN) /* at each look, because a lone node's dumper may ask much later */
        letter_list_add(&session->sessions->letters, letter_new(LETTER_SAVE_AWAITED));
    if (is_sign_due(session)) {
        buffer_print(session_reply(session), "\n"); /* a sign of life, as from Redis */
        queue_send_ahead(session);
    }
    session_await_time(session, clock_now_us() + LOOK_EVERY_US, look_again);
}

static void look_again(struct session *session)
{
    session_ask_status(session, look, NULL, NULL);
}

/* ---- Asking for the snapshot ---- */

uint64_t saving_ask_dumper(struct sessions *sessions, raft_index index)
{
    struct dump_state *dump = sessions->settings.dump;
    dump->held_us = saving_last(sessions).saved_us;
    if (index > dump->wanted_index)
        dump->wanted_index = index;
    uint64_t request = ++dump->requests;
    pile_put(dump->pile, LANE_INNER, letter_new(LETTER_SAVE_WANTED));
    return request;
}

/* A lone node accepts a BGSAVE during a snapshot. Otherwise a job would wait for that one, and copy an old dump. */
static void begin(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    bool is_background = session->saving.kind == SAVE_BACKGROUND;
    if (!is_download(session)) /* SAVE or BGSAVE, even if it is rejected */
        trash_spare_snapshots();
    struct dump_state *dump = is_download(session) ? NULL : session->sessions->settings.dump;
    if (is_background && (dump != NULL ? dump_is_busy(dump) : saving_last(session->sessions).is_under_way)) {
        reply_put_error(session_reply(session), "ERR Background save already in progress");
        return;
    }
    session->saving.dump_request = dump != NULL ? saving_ask_dumper(session->sessions, session->saving.index) : 0;
    if (dump == NULL) {
        struct letter *letter = letter_new(LETTER_SAVE_WANTED);
        letter->index = session->saving.index;
        letter_list_add(&session->sessions->letters, letter);
    }
    session->saving.saves_before = newest(session)->ended;
    if (is_background)
        reply_put_simple(session_reply(session), "Background saving started");
    else
        look_again(session);
}

static void begin_rewrite(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    struct dump_state *dump = session->sessions->settings.dump;
    if (session->sessions->status.rewrite.is_asked || dump_wants_copy(dump)) {
        reply_put_error(session_reply(session), "ERR Background append only file rewriting already in progress");
        return;
    }
    struct letter *letter = letter_new(LETTER_REWRITE_WANTED);
    letter->index = session->saving.index;
    letter_list_add(&session->sessions->letters, letter);
    if (dump != NULL) {
        dump->rewrites_before = session->sessions->status.rewrite.ended;
        dump->wants_copy = true;
        pile_put(dump->pile, LANE_INNER, letter_new(LETTER_REWRITE_WANTED));
    }
    reply_put_simple(session_reply(session), "Background append only file rewriting started");
}

/* bytes: the leader's answer to STORE_VERSIONS, which names the last entry that it had applied (keyspace_watched). */
static void take_read_index(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context;
    bool has_index = bytes != NULL && size == sizeof(uint64_t);
    if (!has_index && needs_leader(session)) {
        reply_put_error(session_reply(session), "CLUSTERDOWN the leader has not named its newest entry");
        return;
    }
    raft_index index = has_index ? bytes_get_u64(bytes) >> 1 : 0;
    session->saving.index = index > session->outcomes.last_index ? index : session->outcomes.last_index;
    session_ask_status(session, session->saving.kind == SAVE_REWRITE ? begin_rewrite : begin, NULL, NULL);
}

static void ask_read_index(struct session *session)
{
    const struct text any_key = text_from("save");
    if (needs_leader(session))
        session_ask_store(session, STORE_VERSIONS, &any_key, 1, take_read_index, NULL, NULL);
    else if (queue_may_ask(session))
        session_try_store(session, STORE_VERSIONS, &any_key, 1, take_read_index, NULL, NULL);
    else if (session->sessions->status.open)
        session_await_time(session, clock_now_us() + LOOK_EVERY_US, ask_read_index);
    else
        take_read_index(session, NULL, NULL, 0);
}

static void take_turn_of_bgsave(struct session *session)
{
    session->saving.kind = SAVE_BACKGROUND;
    ask_read_index(session);
}

static void take_turn_of_rewrite(struct session *session)
{
    session->saving.kind = SAVE_REWRITE;
    ask_read_index(session);
}

static void take_turn_of_save(struct session *session)
{
    session->saving.kind = SAVE_PLAIN;
    ask_read_index(session);
}

static void take_turn_of_backup(struct session *session)
{
    session->saving.kind = SAVE_BACKUP;
    session->saving.shows_progress = false;
    ask_read_index(session);
}

static void take_turn_of_backup_with_progress(struct session *session)
{
    take_turn_of_backup(session);
    session->saving.shows_progress = true;
}

/* Accepts SCHEDULE, and ignores it. In Redis, the snapshot then waits until the log has been rewritten, which is not
 * necessary here. */
void run_bgsave(struct session *session, const struct text *arguments, size_t count)
{
    if (count > 2 || (count == 2 && !text_is(arguments[1], "schedule")))
        reply_put_error(session_reply(session), "ERR syntax error");
    else
        session_await_turn(session, take_turn_of_bgsave);
}

void run_bgrewriteaof(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    session_await_turn(session, take_turn_of_rewrite);
}

void run_save(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    session_await_turn(session, take_turn_of_save);
}

/* Answers with the read index. So the client can check that the file which it fetches holds that entry. */
void run_raft_backup(struct session *session, const struct text *arguments, size_t count)
{
    if (count > 3 || (count == 3 && !text_is(arguments[2], "progress")))
        reply_put_error(session_reply(session), "ERR syntax error");
    else
        session_await_turn(session, count == 3 ? take_turn_of_backup_with_progress : take_turn_of_backup);
}

/* ---- RAFT FETCH transfer offset, and RAFT FETCH LOG index term ---- */

/* Returns whether the client may get a further part. Otherwise puts an error. A client that reads slowly could make a
 * transfer last for any time, so it ends with its right, and with CLIENT KILL. */
static bool may_transfer(struct session *session)
{
    if (!identity_is_checked(session->current) && !acl_check_again(session->current, session_reply(session)))
        return false;
    if (session->is_dismissed)
        reply_put_error(session_reply(session), "ERR the connection is being closed");
    return !session->is_dismissed;
}

/* Returns whether a part may be sent. Otherwise puts an error. fetch: NULL if none has come in time. */
static bool check_part(struct session *session, const struct fetch *fetch)
{
    if (fetch != NULL && fetch->failure == NULL)
        return may_transfer(session);
    reply_put_error(session_reply(session), "ERR %s",
                    fetch != NULL ? fetch->failure->message : "this node's disk does not answer");
    return false;
}

/* bytes: a struct fetch, or NULL. */
static void put_part(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)size;
    const struct fetch *fetch = (const void *)bytes;
    if (check_part(session, fetch))
        reply_put_bulk(session_reply(session), fetch->bytes.bytes, fetch->bytes.size);
}

static finish_function put_rdb_part;

/* Ends a SYNC whose error is in the reply. After the first part, only a closed connection can report a failure. */
static void break_off_rdb(struct session *session, const struct fetch *wanted)
{
    if (wanted->offset > 0)
        buffer_clear(session_reply(session));
    queue_dismiss(session);
}

static finish_function ask_keeper_again;

/* Asks for a part once the client has read the earlier ones. Otherwise a pipeline would fill the memory with them, and
 * the rest of a transfer would be out of reach of a revocation. */
static void ask_keeper(struct session *session, struct fetch *wanted)
{
    bool waits = session->choked || session->sessions->connection.load(session->connection).output_bytes > AHEAD_BYTES;
    session_await_time(session, clock_now_us() + (waits ? LOOK_EVERY_US : FETCH_US), NULL);
    finish_function *put = wanted->converter != NULL ? put_rdb_part : put_part;
    session->current->then =
        (struct continuation){.finish = waits ? ask_keeper_again : put, .drop = memory_free, .context = wanted};
    if (waits)
        return;
    struct letter *letter = letter_new(LETTER_FETCH);
    letter->number = session->current->arrival;
    letter->fetch = *wanted;
    letter->fetch.client = session->id;
    session->saving.has_fetched = true;
    letter_list_add(&session->sessions->letters, letter);
}

static void ask_keeper_again(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    struct fetch *wanted = context;
    if (may_transfer(session))
        ask_keeper(session, wanted);
    else if (wanted->converter != NULL)
        break_off_rdb(session, wanted);
}

void run_raft_fetch(struct session *session, const struct text *arguments, size_t count)
{
    bool is_log = text_is(arguments[2], "log");
    int64_t first, second;
    if (count != 4U + is_log) {
        reply_put_error(session_reply(session), "ERR wrong number of arguments for 'raft|fetch' command");
        return;
    }
    if (!number_read(arguments[count - 2], &first) || !number_read(arguments[count - 1], &second) || second < 0) {
        reply_put_error(session_reply(session), "ERR value is not an integer or out of range");
        return;
    }
    if (session->sessions->awaits_users && (session->sessions->status.view == 0 || newest(session)->loading)) {
        reply_put_error(session_reply(session), "LOADING this node does not know its users yet");
        return;
    }
    if (is_log && !login_rests_on_config(session)) { /* the log has deleted values and messages, unlike a snapshot */
        reply_put_error(session_reply(session), "NOPERM only the default user may download the log");
        return;
    }
    if (is_log || second == 0 || session->saving.login == NULL)
        identity_hold(session, &session->saving.login);
    if (!acl_permits_as(session->saving.login, session->command, arguments, count))
        return;
    struct fetch *fetch = memory_new(sizeof *fetch);
    *fetch = is_log ? (struct fetch){.is_log = true, .previous = {(raft_index)first, (raft_term)second}}
                    : (struct fetch){.transfer = (uint64_t)first, .offset = (uint64_t)second};
    fetch->asker = session->sessions->pile;
    ask_keeper(session, fetch);
}

void saving_take_part(struct sessions *sessions, const struct letter *letter)
{
    struct exchange *exchange;
    TAILQ_FOREACH (exchange, &sessions->timers, in_list)
        if (exchange->arrival == letter->number) {
            queue_finish(exchange, (const uint8_t *)&letter->fetch, sizeof letter->fetch);
            return;
        }
}

void saving_end(struct session *session)
{
    identity_release(session->saving.login);
    if (!session->saving.has_fetched)
        return;
    struct letter *letter = letter_new(LETTER_FETCH);
    letter->fetch = (struct fetch){.client = session->id, .asker = NULL};
    letter_list_add(&session->sessions->letters, letter);
}

/* ---- REPLCONF and SYNC, as redis-cli --rdb sends them ---- */

/* Puts the 40 bytes that stand before and behind a file of unknown size. */
static void put_mark(struct session *session, const struct fetch *wanted)
{
    buffer_print(session_reply(session), "%020" PRIu64 "%020" PRIu64, wanted->transfer, session->sessions->process_id);
}

/* context: the struct fetch that was asked for. */
static void put_rdb_part(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    struct fetch *wanted = context;
    const struct fetch *fetch = (const void *)bytes;
    (void)size;
    if (!check_part(session, fetch)) {
        break_off_rdb(session, wanted);
        return;
    }
    if (wanted->offset++ == 0) {
        buffer_print(session_reply(session), "$EOF:");
        put_mark(session, wanted);
        buffer_print(session_reply(session), "\r\n");
    }
    mailraft_buffer_put(session_reply(session), fetch->bytes.bytes, fetch->bytes.size);
    if (fetch->is_last) {
        put_mark(session, wanted);
        queue_dismiss(session);
        return;
    }
    queue_send_ahead(session);
    ask_keeper(session, wanted);
}

static void begin_rdb(struct session *session)
{
    struct fetch *fetch = memory_new(sizeof *fetch);
    *fetch = (struct fetch){.asker = session->sessions->pile,
                            .converter = session->saving.wants_only_functions ? &FUNCTIONS_CONVERTER : &RDB_CONVERTER};
    if (session->sessions->settings.dump != NULL && !session->saving.wants_only_functions)
        fetch->on_end = session->sessions->settings.dump->note_sent;
    random_bytes(&fetch->transfer, sizeof fetch->transfer);
    ask_keeper(session, fetch);
}

static void take_turn_of_sync(struct session *session)
{
    session->saving.kind = SAVE_RDB;
    ask_read_index(session);
}

/* redis-cli --cluster backup sends a bare SYNC, and understands marks. A replica always sends REPLCONF first. */
static bool is_backup_of_cluster(const struct session *session)
{
    return session->sessions->settings.present_as == PRESENT_CLUSTER && !session->saving.has_sent_replconf;
}

void run_sync(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if ((session->saving.knows_marks && session->saving.wants_only_rdb) || is_backup_of_cluster(session))
        session_await_turn(session, take_turn_of_sync);
    else
        reply_put_error(session_reply(session), "ERR mailraft feeds no replicas of Redis. To get an RDB file, use "
                                                "redis-cli --rdb of version 6.2 or later");
}

void run_replconf(struct session *session, const struct text *arguments, size_t count)
{
    session->saving.has_sent_replconf = true;
    if (count % 2 == 0) {
        reply_put_error(session_reply(session), "ERR syntax error");
        return;
    }
    for (size_t i = 1; i < count; i += 2) {
        if (text_is(arguments[i], "capa")) {
            session->saving.knows_marks |= text_is(arguments[i + 1], "eof");
        } else if (text_is(arguments[i], "rdb-only")) {
            session->saving.wants_only_rdb = text_is(arguments[i + 1], "1");
        } else if (text_is(arguments[i], "rdb-filter-only") && text_is(arguments[i + 1], "functions")) {
            session->saving.wants_only_functions = true;
        } else {
            reply_put_error(session_reply(session),
                            "ERR REPLCONF knows only the options CAPA, RDB-ONLY and RDB-FILTER-ONLY functions");
            return;
        }
    }
    reply_put_simple(session_reply(session), "OK");
}

/* ---- LASTSAVE ---- */

static void put_last_save(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    reply_put_integer(session_reply(session), saving_last(session->sessions).saved_us / 1000000);
}

void run_lastsave(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    session_ask_status(session, put_last_save, NULL, NULL);
}
