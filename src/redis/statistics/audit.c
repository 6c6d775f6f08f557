#include "redis/statistics/audit.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/memory.h"
#include "redis/queue/identity.h"
#include "resp/reply.h"
#include "store/scripts/scripts.h"

#define FACT_BYTES_MAX 256 /* of a name, or of all arguments; longer ones are cut */

enum kind { FLUSHES, USERS, SETTINGS, FUNCTIONS, SCRIPTS, MEMBERS, BACKUPS, TIMEOUTS, KIND_COUNT };

static const char *const KIND_NAMES[KIND_COUNT] = {"flushes", "users",   "settings", "functions",
                                                   "scripts", "members", "backups",  "timeouts"};

enum shown { NO_ARGUMENT, FIRST_ARGUMENT, ALL_ARGUMENTS, NAMES_AND_VALUES, LIBRARY_NAME };

static const struct audited {
    const char *command;
    enum kind kind;
    enum shown shown;
} AUDITED[] = {
    {"flushall", FLUSHES, NO_ARGUMENT},
    {"flushdb", FLUSHES, NO_ARGUMENT},
    {"acl|setuser", USERS, FIRST_ARGUMENT},
    {"acl|deluser", USERS, ALL_ARGUMENTS},
    {"acl|load", USERS, NO_ARGUMENT},
    {"raft|users", USERS, NO_ARGUMENT},
    {"config|set", SETTINGS, NAMES_AND_VALUES},
    {"function|load", FUNCTIONS, LIBRARY_NAME},
    {"function|delete", FUNCTIONS, FIRST_ARGUMENT},
    {"function|flush", FUNCTIONS, NO_ARGUMENT},
    {"function|restore", FUNCTIONS, NO_ARGUMENT},
    {"script|flush", SCRIPTS, NO_ARGUMENT},
    {"raft|add", MEMBERS, ALL_ARGUMENTS},
    {"raft|remove", MEMBERS, ALL_ARGUMENTS},
    {"raft|replace", MEMBERS, ALL_ARGUMENTS},
    {"raft|cancel", MEMBERS, NO_ARGUMENT},
    {"raft|transfer", MEMBERS, ALL_ARGUMENTS},
    {"sentinel|failover", MEMBERS, NO_ARGUMENT},
    {"raft|backup", BACKUPS, NO_ARGUMENT},
    {"raft|fetch", BACKUPS, NO_ARGUMENT},
    {"sync", BACKUPS, NO_ARGUMENT},
    {"save", BACKUPS, NO_ARGUMENT},
    {"bgsave", BACKUPS, NO_ARGUMENT},
    {"bgrewriteaof", BACKUPS, NO_ARGUMENT},
};

struct audit {
    struct rate {
        int64_t second; /* of the clock, in which the last event came ... */
        unsigned count; /* ... and how many came in it */
        uint64_t held_back;
    } rates[KIND_COUNT];
    int64_t due_us; /* when to report the lines that were left out; CLOCK_NEVER: there are none */
};

/* A command that waits for its answer. In exchange->audited, its two texts follow it. */
struct pending {
    enum kind kind;
    int64_t position; /* in its transaction; -1: it has none */
    size_t event_size, arguments_size;
};

struct audit *audit_new(void)
{
    struct audit *audit = memory_new(sizeof *audit);
    audit->due_us = CLOCK_NEVER;
    return audit;
}

/* ---- Lines ---- */

static bool is_due(struct sessions *sessions, enum kind kind, uint64_t *held_back)
{
    struct rate *rate = &sessions->audit->rates[kind];
    int64_t second = clock_now_us() / 1000000;
    rate->count = second == rate->second ? rate->count + 1 : 1;
    rate->second = second;
    *held_back = rate->held_back;
    rate->held_back = rate->count > AUDIT_LINES_PER_SECOND ? rate->held_back + 1 : 0;
    if (rate->held_back > 0)
        sessions->audit->due_us = clock_earlier(sessions->audit->due_us, (second + 2) * 1000000);
    return rate->held_back == 0;
}

int64_t audit_due_us(const struct sessions *sessions)
{
    return sessions->audit->due_us;
}

void audit_go_on(struct sessions *sessions)
{
    sessions->audit->due_us = CLOCK_NEVER;
    for (enum kind kind = 0; kind < KIND_COUNT; kind++) {
        struct rate *rate = &sessions->audit->rates[kind];
        if (rate->held_back > 0)
            log_info(sessions->log, "Left out lines about clients kind=%s held_back=%" PRIu64, KIND_NAMES[kind],
                     rate->held_back);
        rate->held_back = 0;
    }
}

static void put_client(struct mailraft_buffer *out, const struct session *session, const struct login *login,
                       unsigned database)
{
    char name[FACT_BYTES_MAX], user[FACT_BYTES_MAX];
    buffer_print(out, "addr=%s name=\"%s\" user=\"%s\" db=%u", session->peer,
                 line_escape(session->name != NULL ? session->name : "", name, sizeof name),
                 line_escape(login->account->user->name, user, sizeof user), database);
}

/* A command that has turned off the informational lines is logged at the new level. */
static void log_command(struct sessions *sessions, enum kind kind, struct text event, struct text arguments)
{
    uint64_t held_back;
    if (!is_due(sessions, kind, &held_back))
        return;
    bool may_set_level = kind == SETTINGS && log_level(sessions->log) < LOG_INFO &&
                         memmem(arguments.bytes, arguments.size, "loglevel", strlen("loglevel")) != NULL;
    if (arguments.size > 0)
        log_put(sessions->log, may_set_level ? log_level(sessions->log) : LOG_INFO,
                "A client sent %.*s held_back=%" PRIu64 " arguments=\"%.*s\"", (int)event.size,
                (const char *)event.bytes, held_back, (int)arguments.size, (const char *)arguments.bytes);
    else
        log_info(sessions->log, "A client sent %.*s held_back=%" PRIu64, (int)event.size, (const char *)event.bytes,
                 held_back);
}

static void log_timeout(const struct exchange *exchange)
{
    struct mailraft_buffer client = {.bytes = NULL};
    uint64_t held_back;
    if (!is_due(exchange->session->sessions, TIMEOUTS, &held_back))
        return;
    put_client(&client, exchange->session, exchange->login, exchange->database);
    log_warn(exchange->session->sessions->log, "A client's script took too long %.*s held_back=%" PRIu64,
             (int)client.size, (const char *)client.bytes, held_back);
    buffer_fini(&client);
}

/* ---- Describing a command ---- */

/* Returns NULL for a command that is not logged. A download is logged once, with the first part of its snapshot. */
static const struct audited *find(const struct command *command, const struct text *words, size_t count)
{
    if (strcmp(command->name, "raft|fetch") == 0 && (count != 4 || !text_is(words[3], "0")))
        return NULL;
    if (strcmp(command->name, "raft|users") == 0 && text_is(words[3], "plan"))
        return NULL;
    for (const struct audited *each = AUDITED; each < AUDITED + sizeof AUDITED / sizeof *AUDITED; each++)
        if (strcmp(each->command, command->name) == 0)
            return each;
    return NULL;
}

static void put_event(struct mailraft_buffer *out, const struct session *session, const struct command *command)
{
    for (const char *at = command->name; *at != '\0'; at++)
        buffer_print(out, "%c", *at == '|' ? ' ' : toupper(*at));
    buffer_print(out, " ");
    put_client(out, session, session->login, session->database);
}

/* Returns the name in a library's first line, which is like "#!lua name=jobs". */
static struct text library_name(struct text code)
{
    char line[FACT_BYTES_MAX];
    snprintf(line, sizeof line, "%.*s", (int)MIN(code.size, sizeof line), (const char *)code.bytes);
    line[strcspn(line, "\n")] = '\0';
    const char *name = strcasestr(line, "name=");
    name = name != NULL ? name + strlen("name=") : line + strlen(line);
    return (struct text){code.bytes + (name - line), strcspn(name, " \t\r")};
}

/* In ACL SETUSER, a forgotten name makes the first rule the name. */
static bool is_password_rule(struct text word)
{
    return word.size > 0 && strchr("><#!", word.bytes[0]) != NULL;
}

static bool is_secret_setting(struct text name)
{
    char lower[FACT_BYTES_MAX];
    snprintf(lower, sizeof lower, "%.*s", (int)MIN(name.size, sizeof lower), (const char *)name.bytes);
    return strcasestr(lower, "pass") != NULL || strcasestr(lower, "auth") != NULL;
}

/* words: with the names of the command and of its subcommand. */
static struct text show_arguments(enum shown shown, const struct text *words, size_t count, char text[FACT_BYTES_MAX])
{
    size_t used = 0, end = shown == NO_ARGUMENT ? 0 : shown == FIRST_ARGUMENT ? 3 : count;
    for (size_t i = shown == LIBRARY_NAME ? count - 1 : 2; i < end && used < FACT_BYTES_MAX; i++) {
        struct text word = shown == LIBRARY_NAME ? library_name(words[i]) : words[i];
        if (shown == NAMES_AND_VALUES ? i % 2 == 1 && is_secret_setting(words[i - 1]) : is_password_rule(word))
            word = text_from("(redacted)");
        used += (size_t)snprintf(text + used, FACT_BYTES_MAX - used, "%s%.*s", used > 0 ? " " : "",
                                 (int)MIN(word.size, FACT_BYTES_MAX), (const char *)word.bytes);
    }
    return (struct text){(const uint8_t *)text, MIN(used, FACT_BYTES_MAX - 1)};
}

/* ---- Outcomes ---- */

static bool is_refusal(struct text reply)
{
    return text_begins(reply, "-") && !text_begins(reply, "-UNCERTAIN");
}

void audit_begin(struct session *session, const struct command *command, const struct text *words, size_t count,
                 bool is_queued, bool is_verified)
{
    const struct audited *audited = find(command, words, count);
    struct exchange *exchange = session->current;
    bool is_answered = !is_queued && (exchange == NULL || exchange->state == EXCHANGE_ANSWERED);
    if (audited == NULL || (is_answered && is_refusal(text_from_buffer(&session->reply))))
        return;
    char text[FACT_BYTES_MAX];
    struct text arguments = show_arguments(audited->shown, words, count, text);
    struct mailraft_buffer event = {.bytes = NULL};
    put_event(&event, session, command);
    bool is_urgent = audited->kind == FLUSHES || (command->flags & CMD_WAITS) != 0;
    if (is_answered || (is_urgent && is_verified)) {
        log_command(session->sessions, audited->kind, text_from_buffer(&event), arguments);
    } else {
        int64_t position = is_queued ? (int64_t)(exchange->queued.size / sizeof(void *)) : -1;
        mailraft_buffer_put(&exchange->audited, &(struct pending){audited->kind, position, event.size, arguments.size},
                            sizeof(struct pending));
        mailraft_buffer_put(&exchange->audited, event.bytes, event.size);
        mailraft_buffer_put(&exchange->audited, arguments.bytes, arguments.size);
    }
    buffer_fini(&event);
}

void audit_note_inner(const struct session *session, const struct command *command)
{
    if (command->op != STORE_FLUSHALL && command->op != STORE_FLUSHDB)
        return;
    struct mailraft_buffer event = {.bytes = NULL};
    put_event(&event, session, command);
    log_command(session->sessions, FLUSHES, text_from_buffer(&event), text_from(""));
    buffer_fini(&event);
}

/* A transaction whose watched key has changed gets a null. */
void audit_end(struct exchange *exchange, struct text answer)
{
    if (exchange->has_script && text_begins(answer, "-" SCRIPT_TIMEOUT_ERROR))
        log_timeout(exchange);
    if (exchange->audited.size == 0)
        return;
    bool has_run = !is_refusal(answer) && !text_begins(answer, "*-1") && !text_begins(answer, "_");
    struct text notes = text_from_buffer(&exchange->audited), replies = answer;
    text_take_until(&replies, '\n');
    for (int64_t position = 0; has_run && notes.size > 0;) {
        struct pending note;
        memcpy(&note, notes.bytes, sizeof note);
        struct text event = {notes.bytes + sizeof note, note.event_size};
        notes = text_behind(notes, sizeof note + note.event_size + note.arguments_size);
        for (; position < note.position && replies.size > 0; position++)
            reply_take(&replies);
        if (note.position < 0 || !is_refusal(replies))
            log_command(exchange->session->sessions, note.kind, event,
                        (struct text){event.bytes + event.size, note.arguments_size});
    }
    buffer_fini(&exchange->audited);
}
