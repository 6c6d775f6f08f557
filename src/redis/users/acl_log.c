#include "redis/users/acl_log.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/users/login.h"
#include "resp/number.h"

#define DENIALS_SEARCHED 128      /* for the same refusal; the newest ones */
#define DENIALS_SHOWN    10       /* unless the client names a count */
#define REPEATED_US      60000000 /* the same refusal within this time only raises a count */
#define TEXT_BYTES_MAX   256      /* of a name; the rest is cut off */

struct denial {
    TAILQ_ENTRY(denial) in_log;
    enum acl_reason reason;
    const char *context; /* static */
    struct mailraft_buffer object, user, client;
    int64_t id, count, first_us, last_us; /* by the wall clock */
};

struct acl_log {
    TAILQ_HEAD(denials, denial) denials; /* the newest first */
    size_t size;
    size_t size_max;
    int64_t next_id;
    uint64_t counts[ACL_REASON_COUNT];
    describe_function *describe;
};

static void trim(struct acl_log *log, size_t size)
{
    for (; log->size > size; log->size--) {
        struct denial *oldest = TAILQ_LAST(&log->denials, denials);
        TAILQ_REMOVE(&log->denials, oldest, in_log);
        buffer_fini(&oldest->object);
        buffer_fini(&oldest->user);
        buffer_fini(&oldest->client);
        memory_free(oldest);
    }
}

struct acl_log *acl_log_new(describe_function *describe)
{
    struct acl_log *log = memory_new(sizeof *log);
    TAILQ_INIT(&log->denials);
    log->describe = describe;
    return log;
}

void acl_log_free(struct acl_log *log)
{
    trim(log, 0);
    memory_free(log);
}

void acl_log_set_limit(struct acl_log *log, size_t size_max)
{
    log->size_max = size_max;
    trim(log, size_max);
}

uint64_t acl_log_count(const struct acl_log *log, enum acl_reason reason)
{
    return log->counts[reason];
}

void acl_log_reset_counts(struct acl_log *log)
{
    memset(log->counts, 0, sizeof log->counts);
}

/* ---- Adding ---- */

static struct text cut(struct text text)
{
    return (struct text){text.bytes, text.size < TEXT_BYTES_MAX ? text.size : TEXT_BYTES_MAX};
}

static bool holds(const struct mailraft_buffer *buffer, struct text text)
{
    return text_equals((struct text){buffer->bytes, buffer->size}, cut(text));
}

static struct denial *find_same(const struct acl_log *log, struct acl_verdict verdict, struct text user,
                                const char *context, int64_t now_us)
{
    struct denial *denial = TAILQ_FIRST(&log->denials);
    for (int i = 0; denial != NULL && i < DENIALS_SEARCHED; i++, denial = TAILQ_NEXT(denial, in_log))
        if (denial->reason == verdict.reason && strcmp(denial->context, context) == 0 &&
            now_us - denial->last_us < REPEATED_US && holds(&denial->object, verdict.object) &&
            holds(&denial->user, user))
            return denial;
    return NULL;
}

static void add(const struct session *session, struct acl_verdict verdict, struct text user, const char *context)
{
    struct acl_log *log = session->sessions->denials;
    int64_t now_us = clock_wall_us();
    struct denial *denial = find_same(log, verdict, user, context, now_us);
    if (denial != NULL) {
        TAILQ_REMOVE(&log->denials, denial, in_log);
    } else {
        denial = memory_new(sizeof *denial);
        *denial =
            (struct denial){.reason = verdict.reason, .context = context, .id = log->next_id++, .first_us = now_us};
        mailraft_buffer_put(&denial->object, verdict.object.bytes, cut(verdict.object).size);
        mailraft_buffer_put(&denial->user, user.bytes, cut(user).size);
        log->size++;
    }
    TAILQ_INSERT_HEAD(&log->denials, denial, in_log);
    denial->count++;
    denial->last_us = now_us;
    buffer_clear(&denial->client);
    session->sessions->denials->describe(session, &denial->client);
    log->counts[verdict.reason]++;
    trim(log, log->size_max);
}

void acl_log_add(const struct session *session, struct acl_verdict verdict, struct text user)
{
    add(session, verdict, user, session->transaction != NULL ? "multi" : "toplevel");
}

void acl_log_take_notes(const struct exchange *exchange, struct mailraft_buffer *answer)
{
    struct text rest = {answer->bytes, answer->size};
    for (struct acl_verdict verdict; acl_take_note(&rest, &verdict);)
        add(exchange->session, verdict, text_from(exchange->login->account->user->name), "lua");
    if (rest.size == answer->size)
        return;
    memmove(answer->bytes, rest.bytes, rest.size);
    answer->size = rest.size;
}

/* ---- ACL LOG ---- */

static void put_bytes(struct mailraft_buffer *reply, const char *name, const void *bytes, size_t size)
{
    reply_put_text(reply, name);
    reply_put_bulk(reply, bytes, size);
}

static void put_integer(struct mailraft_buffer *reply, const char *name, int64_t number)
{
    reply_put_text(reply, name);
    reply_put_integer(reply, number);
}

static void put_denial(struct mailraft_buffer *reply, const struct denial *denial, bool resp3)
{
    static const char *const REASONS[] = {NULL, "command", "key", "channel", "auth", "database"};
    char age[32];
    snprintf(age, sizeof age, "%.3f", (double)(clock_wall_us() - denial->last_us) / 1000000);
    reply_put_map(reply, 10, resp3);
    put_integer(reply, "count", denial->count);
    put_bytes(reply, "reason", REASONS[denial->reason], strlen(REASONS[denial->reason]));
    put_bytes(reply, "context", denial->context, strlen(denial->context));
    put_bytes(reply, "object", denial->object.bytes, denial->object.size);
    put_bytes(reply, "username", denial->user.bytes, denial->user.size);
    reply_put_text(reply, "age-seconds");
    if (resp3)
        buffer_print(reply, ",%s\r\n", age);
    else
        reply_put_text(reply, age);
    put_bytes(reply, "client-info", denial->client.bytes, denial->client.size - 1); /* without its newline */
    put_integer(reply, "entry-id", denial->id);
    put_integer(reply, "timestamp-created", denial->first_us / 1000);
    put_integer(reply, "timestamp-last-updated", denial->last_us / 1000);
}

void run_acl_log(struct session *session, const struct text *arguments, size_t count)
{
    struct acl_log *log = session->sessions->denials;
    struct mailraft_buffer *reply = session_reply(session);
    int64_t wanted = DENIALS_SHOWN;
    if (count > 3) {
        reply_put_error(reply, "ERR unknown subcommand or wrong number of arguments for 'LOG'. Try ACL HELP.");
    } else if (count == 3 && text_is(arguments[2], "reset")) {
        trim(log, 0);
        reply_put_simple(reply, "OK");
    } else if (count == 3 && !number_read(arguments[2], &wanted)) {
        reply_put_error(reply, "ERR value is not an integer or out of range");
    } else {
        size_t left = wanted < 0 ? 0 : (uint64_t)wanted < log->size ? (size_t)wanted : log->size;
        reply_put_array(reply, left);
        for (const struct denial *each = TAILQ_FIRST(&log->denials); left-- > 0; each = TAILQ_NEXT(each, in_log))
            put_denial(reply, each, session_is_resp3(session));
    }
}
