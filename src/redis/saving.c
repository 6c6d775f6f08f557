/* saving.c - BGSAVE, SAVE and LASTSAVE: snapshots of this node's data, in snapshot/ of its data folder.
 *
 * A client that wants to know when its BGSAVE is complete looks at LASTSAVE, as with Redis. SAVE waits for it. Nobody
 * else has to wait. */
#include "base/clock.h"
#include "redis/local_commands.h"

#define LOOK_EVERY_US 10000 /* while SAVE waits */

static const struct snapshot_status *newest(const struct session *session)
{
    return &session->sessions->status.snapshot;
}

/* Asks the server for a snapshot that holds the client's own writes. */
static void begin(struct session *session)
{
    struct letter *letter = letter_new(LETTER_SAVE_WANTED);
    letter->index = session->last_index;
    letter_list_add(&session->sessions->letters, letter);
}

/* ---- BGSAVE ---- */

static void begin_in_background(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    if (newest(session)->saving || newest(session)->asked) {
        reply_put_error(session_reply(session), "ERR Background save already in progress");
        return;
    }
    begin(session);
    reply_put_simple(session_reply(session), "Background saving started");
}

/* Accepts SCHEDULE, and ignores it. In Redis, the snapshot then waits until the log has been rewritten, which never
 * happens here. */
void run_bgsave(struct session *session, const struct text *arguments, size_t count)
{
    if (count > 2 || (count == 2 && !text_is(arguments[1], "schedule")))
        reply_put_error(session_reply(session), "ERR syntax error");
    else
        session_ask_status(session, begin_in_background, NULL, NULL);
}

/* ---- SAVE ---- */

static void look_again(struct session *session);

static void look(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    if (newest(session)->ended == session->saves_before || newest(session)->asked)
        session_await_time(session, clock_now_us() + LOOK_EVERY_US, look_again);
    else if (newest(session)->failed)
        reply_put_error(session_reply(session), "ERR the snapshot failed, and this node's log says why");
    else
        reply_put_simple(session_reply(session), "OK");
}

static void look_again(struct session *session)
{
    session_ask_status(session, look, NULL, NULL);
}

static void begin_and_wait(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    session->saves_before = newest(session)->ended;
    begin(session);
    look_again(session);
}

static void take_turn(struct session *session)
{
    session_ask_status(session, begin_and_wait, NULL, NULL);
}

void run_save(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    session_await_turn(session, take_turn);
}

/* ---- LASTSAVE ---- */

static void put_last_save(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    reply_put_integer(session_reply(session), newest(session)->saved_us / 1000000);
}

void run_lastsave(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    session_ask_status(session, put_last_save, NULL, NULL);
}
