#include "redis/waiting/monitor.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "redis/commands/acl_check.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/identity.h"
#include "redis/queue/queue.h"

/* A line is cut at about this size, because all clients wait while it is written. */
#define LINE_BYTES_MAX (64 * 1024)

void run_monitor(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (session->current != NULL) { /* EXEC's, which carries this out */
        reply_put_error(session_reply(session), "ERR MONITOR isn't allowed for DENY BLOCKING client");
        return;
    }
    if (session->monitor.login == NULL) {
        TAILQ_INSERT_TAIL(&session->sessions->monitors, session, in_monitors);
        session->monitor.from = session->sessions->monitor_lines.size;
    }
    identity_hold(session, &session->monitor.login);
    reply_put_simple(session_reply(session), "OK");
}

void monitor_end(struct session *session)
{
    if (session->monitor.login != NULL)
        TAILQ_REMOVE(&session->sessions->monitors, session, in_monitors);
    identity_release(session->monitor.login);
    session->monitor.login = NULL;
}

static void put_byte(struct mailraft_buffer *out, uint8_t byte)
{
    static const char SPECIAL[] = "\\\"\n\r\t\a\b", LETTERS[] = "\\\"nrtab", DIGITS[] = "0123456789abcdef";
    const char *special = memchr(SPECIAL, byte, sizeof SPECIAL - 1);
    if (special != NULL)
        mailraft_buffer_put(out, (char[]){'\\', LETTERS[special - SPECIAL]}, 2);
    else if (byte < ' ' || byte > '~')
        mailraft_buffer_put(out, (char[]){'\\', 'x', DIGITS[byte / 16], DIGITS[byte % 16]}, 4);
    else
        mailraft_buffer_put(out, &byte, 1);
}

/* Puts a word in quotes, as Redis does. Cuts it when `out` has `end` bytes. */
static void put_word(struct mailraft_buffer *out, struct text word, size_t end)
{
    size_t done = 0;
    mailraft_buffer_put(out, " \"", 2);
    while (done < word.size && out->size < end)
        put_byte(out, word.bytes[done++]);
    if (done < word.size)
        buffer_print(out, "... (%zu more bytes)", word.size - done);
    mailraft_buffer_put(out, "\"", 1);
}

static void begin_line(struct mailraft_buffer *out, unsigned database, const char *source)
{
    int64_t wall_us = clock_wall_us();
    buffer_print(out, "+%" PRId64 ".%06d [%u %s]", wall_us / 1000000, (int)(wall_us % 1000000), database, source);
}

void monitor_show(const struct session *session, const struct command *command, const struct text *words, size_t count)
{
    if ((command->flags & CMD_ADMIN) != 0)
        return;
    struct mailraft_buffer *out = &session->sessions->monitor_lines;
    size_t end = out->size + LINE_BYTES_MAX, done = 0;
    begin_line(out, session->database, session->peer);
    for (; done < count && out->size < end; done++)
        put_word(out, command_word_is_secret(words, done) ? text_from("(redacted)") : words[done], end);
    if (done < count)
        buffer_print(out, " \"... (%zu more arguments)\"", count - done);
    mailraft_buffer_put(out, "\r\n", 2);
}

/* A script can begin no command that has a password. */
void monitor_show_record(struct sessions *sessions, const struct transcript_record *record)
{
    if (record->kind != RECORD_LINE && record->kind != RECORD_LEFT_OUT)
        return;
    struct mailraft_buffer *out = &sessions->monitor_lines;
    begin_line(out, record->name.bytes[0], "lua");
    for (struct text words = record->words, word; transcript_take_word(&words, &word);)
        put_word(out, word, SIZE_MAX);
    if (record->kind == RECORD_LEFT_OUT)
        buffer_print(out, " \"... (%" PRIu32 " more commands)\"", record->number);
    mailraft_buffer_put(out, "\r\n", 2);
}

void monitor_note_question(struct sessions *sessions)
{
    sessions->monitor_asked_bytes = sessions->monitor_lines.size;
}

void monitor_confirm_asked(struct sessions *sessions)
{
    sessions->monitor_confirmed_bytes = sessions->monitor_asked_bytes;
}

/* Returns where an offset is after the first bytes of the lines have left. */
static size_t shift(size_t offset, size_t size)
{
    return offset > size ? offset - size : 0;
}

/* Copies the lines of the databases that a monitor's user may see. begin_line() has their format. */
static void copy_lines(const struct session *monitor, struct text lines, struct mailraft_buffer *copy)
{
    acl_databases shown =
        acl_databases_shown(monitor->monitor.login->account->user, (struct text[]){text_from("monitor")}, 1);
    if (shown == ACL_ALL_DATABASES)
        mailraft_buffer_put(copy, lines.bytes, lines.size);
    while (shown != ACL_ALL_DATABASES && lines.size > 0) {
        struct text line = text_take_until(&lines, '\n');
        if (acl_databases_have(shown,
                               (unsigned)strtoul((const char *)memchr(line.bytes, '[', line.size) + 1, NULL, 10)))
            mailraft_buffer_put(copy, line.bytes, line.size + 1);
    }
}

static void send_first(struct sessions *sessions, size_t size)
{
    struct mailraft_buffer lines = sessions->monitor_lines, copy = {.bytes = NULL};
    struct session *each;
    TAILQ_FOREACH (each, &sessions->monitors, in_monitors) {
        buffer_clear(&copy);
        copy_lines(each, (struct text){lines.bytes + each->monitor.from, shift(size, each->monitor.from)}, &copy);
        each->monitor.from = shift(each->monitor.from, size);
        if (!each->closing && copy.size > 0 && !queue_push(each, &copy))
            session_disconnect(each, "too many messages wait behind its commands or answers");
    }
    sessions->monitor_lines = (struct mailraft_buffer){.bytes = NULL};
    mailraft_buffer_put(&sessions->monitor_lines, lines.bytes + size, lines.size - size);
    sessions->monitor_asked_bytes = shift(sessions->monitor_asked_bytes, size);
    sessions->monitor_confirmed_bytes = 0;
    buffer_fini(&copy);
    buffer_fini(&lines);
}

static void disconnect_all(struct sessions *sessions)
{
    struct session *each;
    TAILQ_FOREACH (each, &sessions->monitors, in_monitors)
        if (!each->closing)
            session_disconnect(each, "it monitors, and no leader has confirmed its rights in time");
}

bool monitor_send(struct sessions *sessions)
{
    size_t all = sessions->monitor_lines.size;
    size_t due = sessions->is_stamping && !sessions->outage.lasts ? sessions->monitor_confirmed_bytes : all;
    if (all - due > sessions->settings.monitor_bytes_max) {
        disconnect_all(sessions);
        due = all;
    }
    if (due > 0)
        send_first(sessions, due);
    return sessions->monitor_lines.size > sessions->monitor_asked_bytes;
}
