#include "client/remote.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cargo/message.h"
#include "base/clock.h"
#include "base/memory.h"
#include "resp/number.h"
#include "resp/reply.h"
#include "resp/resp.h"

#define READ_BYTES     (256 * 1024)
#define LINE_BYTES_MAX 65536

static const struct answer NO_ANSWER;

/* ---- Requests ---- */

void remote_put(struct remote *remote, const struct text *words, size_t count)
{
    reply_put_array(&remote->out, count);
    for (size_t i = 0; i < count; i++)
        reply_put_bulk(&remote->out, words[i].bytes, words[i].size);
}

void remote_put_words(struct remote *remote, const char *const *words)
{
    size_t count = 0;
    while (words[count] != NULL)
        count++;
    reply_put_array(&remote->out, count);
    for (size_t i = 0; i < count; i++)
        reply_put_text(&remote->out, words[i]);
}

void remote_say(struct remote *remote, const char *format, ...)
{
    char line[256], *rest = line;
    struct text words[sizeof line];
    size_t count = 0;
    va_list values;
    va_start(values, format);
    vsnprintf(line, sizeof line, format, values);
    va_end(values);
    while (rest != NULL)
        words[count++] = text_from(strsep(&rest, " "));
    remote_put(remote, words, count);
}

void remote_flush(struct remote *remote)
{
    remote->failed =
        remote->failed || !transport_write(remote->transport, remote->out.bytes, remote->out.size, remote->err);
    buffer_clear(&remote->out);
}

void remote_try_flush(struct remote *remote)
{
    struct mailraft_error ignored;
    if (!remote->failed)
        transport_write(remote->transport, remote->out.bytes, remote->out.size, &ignored);
    buffer_clear(&remote->out);
}

/* ---- Bytes ---- */

static bool read_more(struct remote *remote, struct mailraft_error *err)
{
    struct mailraft_buffer *in = &remote->in;
    size_t got;
    if (remote->at > 0) {
        memmove(in->bytes, in->bytes + remote->at, in->size -= remote->at);
        remote->at = 0;
    }
    if (remote->scratch == NULL)
        remote->scratch = memory_resize(NULL, READ_BYTES);
    bool good = transport_read(remote->transport, remote->scratch, READ_BYTES, &got, err);
    mailraft_buffer_put(in, remote->scratch, got);
    return good;
}

void remote_gather(struct remote *remote, size_t bytes_max, int wait_ms)
{
    struct mailraft_error ignored;
    const int64_t end_us = clock_now_us() + INT64_C(1000) * wait_ms;
    while (!remote->failed && remote->in.size - remote->at < bytes_max) {
        int64_t left_ms = (end_us - clock_now_us()) / 1000;
        if (!transport_has_input(remote->transport, left_ms > 0 ? (int)left_ms : 0) || !read_more(remote, &ignored))
            return;
    }
}

struct text remote_peek(struct remote *remote, size_t least)
{
    const struct mailraft_buffer *in = &remote->in;
    if (remote->out.size > 0)
        remote_flush(remote);
    while (in->size - remote->at < least && !remote->failed)
        remote->failed = !read_more(remote, remote->err);
    return remote->failed ? (struct text){NULL, 0} : (struct text){in->bytes + remote->at, in->size - remote->at};
}

void remote_pass(struct remote *remote, size_t size)
{
    remote->at += remote->failed ? 0 : size;
    remote->taken += size;
}

bool remote_has_input(struct remote *remote, int wait_ms)
{
    remote_flush(remote);
    return !remote->failed && (remote->at < remote->in.size || transport_has_input(remote->transport, wait_ms));
}

static void refuse_protocol(struct remote *remote)
{
    remote->failed = remote->failed ||
                     !error_raise(remote->err, &SERVER_ERROR,
                                  "%s does not speak the Redis protocol (RESP); check the host and port", remote->name);
}

struct text remote_take_line(struct remote *remote)
{
    for (size_t least = 1; !remote->failed;) {
        struct text bytes = remote_peek(remote, least);
        const uint8_t *end = bytes.size > 0 ? memchr(bytes.bytes, '\n', bytes.size) : NULL;
        least = end == NULL ? bytes.size + 1 : 1;
        if (least > LINE_BYTES_MAX)
            refuse_protocol(remote);
        if (end == NULL)
            continue;
        remote_pass(remote, (size_t)(end + 1 - bytes.bytes));
        if (end - bytes.bytes > 1)
            return (struct text){bytes.bytes, (size_t)(end - 1 - bytes.bytes)};
    }
    return (struct text){NULL, 0};
}

/* ---- Replies ---- */

struct answer remote_take_head(struct remote *remote)
{
    struct text line = remote_take_line(remote);
    if (remote->failed)
        return NO_ANSWER;
    struct answer answer = {.type = (char)line.bytes[0], .text = {line.bytes + 1, line.size - 1}};
    if (answer.type == '+' || answer.type == '-')
        return answer;
    if ((answer.type != ':' && answer.type != '$' && answer.type != '*') || !number_read(answer.text, &answer.number))
        refuse_protocol(remote);
    return remote->failed ? NO_ANSWER : answer;
}

/* Replaces the digits of a first line by the bytes of the bulk that follows it, or by nothing. */
static struct answer take_body(struct remote *remote, struct answer answer)
{
    if (answer.type == '+' || answer.type == '-')
        return answer;
    answer.text.size = 0;
    if (answer.type == '$' && answer.number >= 0) {
        answer.text = (struct text){remote_peek(remote, (size_t)answer.number + 2).bytes, (size_t)answer.number};
        remote_pass(remote, answer.text.size + 2);
    }
    return remote->failed ? NO_ANSWER : answer;
}

struct answer remote_take(struct remote *remote)
{
    return take_body(remote, remote_take_head(remote));
}

static void keep(struct remote *remote, struct answer answer)
{
    mailraft_buffer_put(&remote->whole, &answer, sizeof answer);
    mailraft_buffer_put(&remote->whole_texts, answer.text.bytes, answer.text.size);
    mailraft_buffer_put(&remote->whole_texts, "", 1);
}

/* Takes all that follows a first line. The texts are copied, because each read may move the bytes before it. */
static struct answer take_rest(struct remote *remote, struct answer head)
{
    buffer_clear(&remote->whole);
    buffer_clear(&remote->whole_texts);
    keep(remote, take_body(remote, head));
    for (int64_t left = head.type == '*' ? head.number : 0; left > 0 && !remote->failed; left--) {
        struct answer element = remote_take(remote);
        if (element.type == '*' && (left > 1 || element.number < 0 || element.number == INT64_MAX))
            refuse_protocol(remote);
        else if (element.type == '*')
            left += element.number;
        keep(remote, element);
    }
    struct answer *all = (void *)remote->whole.bytes;
    for (size_t i = 0, at = 0; i < remote->whole.size / sizeof *all; at += all[i++].text.size + 1) {
        all[i].text.bytes = remote->whole_texts.bytes + at;
        all[i].elements = all + i + 1;
    }
    return remote->failed ? NO_ANSWER : *all;
}

struct answer remote_take_whole(struct remote *remote)
{
    return take_rest(remote, remote_take_head(remote));
}

const char *answer_string(struct answer answer)
{
    return answer.text.size > 0 ? (const char *)answer.text.bytes : "";
}

bool answer_is_error(struct answer answer, const char *beginning)
{
    return answer.type == '-' && text_begins(answer.text, beginning);
}

static struct answer refuse_reply(struct remote *remote, const char *reason)
{
    remote->failed = remote->failed || !error_raise(remote->err, &PROTOCOL_ERROR, "%s %s", remote->name, reason);
    return NO_ANSWER;
}

struct answer remote_ask(struct remote *remote, const char *const *words)
{
    remote_put_words(remote, words);
    struct text first = remote_peek(remote, 1); /* another protocol may never end a line */
    if (first.size == 0 || first.bytes[0] == '\0' || strchr("+-:$\n", first.bytes[0]) == NULL)
        return refuse_reply(remote, "is not a mailraft client port");
    struct answer head = remote_take_head(remote);
    if (head.type == '$' && (uint64_t)head.number > SNAPSHOT_PART_BYTES)
        return refuse_reply(remote, "sent a reply that is too long");
    return take_rest(remote, head);
}

void remote_refuse(struct remote *remote, const char *about, struct text error)
{
    static const char *const PASSING[] = {"CLUSTERDOWN", "UNCERTAIN", "LOADING", "NOMASTERLINK", "MASTERDOWN", "BUSY "};
    const struct mailraft_error_class *class = &SERVER_ERROR;
    for (size_t i = 0; i < sizeof PASSING / sizeof *PASSING; i++)
        class = text_begins(error, PASSING[i]) ? &NETWORK_ERROR : class;
    if (remote->failed)
        return;
    remote->failed = !error_raise(remote->err, class, "%s rejected %s: %.*s", remote->name, about, (int)error.size,
                                  (const char *)error.bytes);
    remote->err->os_errno = text_begins(error, "BUSY ") ? EBUSY : 0;
}

struct answer remote_expect(struct remote *remote)
{
    struct answer answer = remote_take(remote);
    if (answer.type == '-')
        remote_refuse(remote, "a command", answer.text);
    return remote->failed ? NO_ANSWER : answer;
}

void remote_take_words(struct remote *remote, struct words *words)
{
    buffer_clear(&words->bytes);
    buffer_clear(&words->texts);
    mailraft_buffer_put(&words->bytes, "", 1); /* so that even empty words have an address */
    for (int64_t left = remote_expect(remote).number; left > 0 && !remote->failed; left--) {
        struct text word = remote_expect(remote).text;
        mailraft_buffer_put(&words->bytes, word.bytes, word.size);
        mailraft_buffer_put(&words->texts, &word, sizeof word);
    }
    words->count = remote->failed ? 0 : words->texts.size / sizeof(struct text);
    mailraft_buffer_put(&words->texts, (struct text[2]){{NULL, 0}}, 2 * sizeof(struct text));
    words->list = (void *)words->texts.bytes;
    for (size_t i = 0, at = 1; i < words->count; at += words->list[i++].size)
        words->list[i].bytes = words->bytes.bytes + at;
}

void words_fini(struct words *words)
{
    buffer_fini(&words->bytes);
    buffer_fini(&words->texts);
}

int64_t remote_info(struct remote *remote, const char *section, const char *name)
{
    remote_say(remote, "INFO %s", section);
    struct text info = remote_expect(remote).text;
    const char *found = info.size > 0 ? memmem(info.bytes, info.size, name, strlen(name)) : NULL;
    return found != NULL ? strtoll(found + strlen(name), NULL, 10) : -1; /* a line end follows the bulk */
}

struct text remote_info_value(struct text info, const char *name)
{
    while (info.size > 0) {
        struct text line = text_take_until(&info, '\n');
        if (text_equals_string(text_take_until(&line, ':'), name))
            return text_take_until(&line, '\r');
    }
    return info;
}

int64_t remote_info_number(struct text info, const char *name)
{
    int64_t number;
    return number_read(remote_info_value(info, name), &number) ? number : -1;
}

uint64_t answer_info_count(struct answer info, const char *name)
{
    int64_t number = remote_info_number(info.text, name);
    return number > 0 ? (uint64_t)number : 0;
}

bool remote_read_address(struct text host, struct text port, struct address *address)
{
    int64_t number;
    if (host.size == 0 || host.size >= sizeof address->host || !number_read(port, &number) || number < 1 ||
        number > UINT16_MAX)
        return false;
    *address = (struct address){.port = (uint16_t)number};
    memcpy(address->host, host.bytes, host.size);
    return true;
}

/* ---- Connecting ---- */

/* Returns whether a reply to ECHO shows a server that takes our commands. */
static bool is_past_login(struct answer answer)
{
    return answer.type == '$' || text_begins(answer.text, "NOPERM") || text_begins(answer.text, "MASTERDOWN") ||
           text_begins(answer.text, "LOADING") || text_begins(answer.text, "ERR unknown command");
}

/* A server that lacks a command repeats its arguments in the error. Those of AUTH must not be shown. */
static struct text without_arguments(struct text error)
{
    const uint8_t *echo = memmem(error.bytes, error.size, ", with args", strlen(", with args"));
    return echo != NULL ? (struct text){error.bytes, (size_t)(echo - error.bytes)} : error;
}

static void log_in(struct remote *remote, const struct client_settings *settings)
{
    struct answer answer = NO_ANSWER;
    const char *user = settings->user;
    for (const char *const *next = settings->passwords; !remote->failed && *next != NULL && answer.type != '+'; next++)
        answer = remote_ask(remote,
                            (const char *[]){"AUTH", user != NULL ? user : *next, user != NULL ? *next : NULL, NULL});
    if (settings->passwords[0] == NULL) /* a node without a leader may end the connection at a PING */
        answer = remote_ask(remote, (const char *[]){"ECHO", "hello", NULL});
    if (remote->failed || answer.type == '+' || (settings->passwords[0] == NULL && is_past_login(answer)))
        return;
    struct text reason = answer.type == '-' ? without_arguments(answer.text) : answer.text;
    remote->failed = !error_raise(
        remote->err, &NETWORK_ERROR, "%s rejected the login: %.*s%s", remote->name,
        reason.size < 200 ? (int)reason.size : 200, (const char *)reason.bytes,
        text_begins(reason, TRANSPORT_NEEDS_TLS) ? ". Connect with TLS, for example with a rediss:// URL" : "");
    if (text_begins(answer.text, "NOAUTH") || text_begins(answer.text, "WRONGPASS") ||
        text_begins(answer.text, "ERR AUTH"))
        remote->err->os_errno = EACCES;
}

/* Unlike CLIENT SETNAME, HELLO needs no right. */
void remote_allow_idling(struct remote *remote)
{
    remote_say(remote, "HELLO 2 SETNAME " RESP_TOOL_NAME);
    for (uint64_t left = 1; left > 0 && !remote->failed; left--) {
        struct answer answer = remote_take(remote);
        left += answer.type == '*' && answer.number > 0 ? (uint64_t)answer.number : 0;
    }
}

void remote_init(struct remote *remote, const struct client_settings *settings, struct mailraft_error *err)
{
    *remote = (struct remote){.transport = transport_new(settings, err), .err = err};
    transport_name(settings, remote->name);
    remote->failed = remote->transport == NULL;
}

static void enter(struct remote *remote, const struct client_settings *settings, bool skips_first)
{
    remote->failed = remote->failed || !transport_open(remote->transport, skips_first, remote->err);
    if (settings->passwords[0] != NULL || settings->greets || settings->second_port != 0)
        log_in(remote, settings);
}

/* A node with too many clients still has places at its second port. Its refusal has no TLS, so it may look like any
 * failure but a wrong password or silence. */
static void try_second_port(struct remote *remote, const struct client_settings *settings)
{
    const struct mailraft_error first = *remote->err;
    if (transport_is_at_second_port(remote->transport) || first.os_errno == EACCES || first.os_errno == EAGAIN)
        return;
    remote_disconnect(remote);
    enter(remote, settings, true);
    *remote->err = first;
}

void remote_connect(struct remote *remote, const struct client_settings *settings)
{
    bool has_second_port = !remote->failed && settings->second_port != 0;
    enter(remote, settings, false);
    if (remote->failed && has_second_port)
        try_second_port(remote, settings);
    if (!remote->failed)
        transport_be_patient(remote->transport);
    if (settings->may_idle)
        remote_allow_idling(remote);
    remote->taken = 0;
}

void remote_open(struct remote *remote, const struct client_settings *settings, struct mailraft_error *err)
{
    remote_init(remote, settings, err);
    remote_connect(remote, settings);
}

void remote_disconnect(struct remote *remote)
{
    transport_close(remote->transport);
    buffer_clear(&remote->out);
    buffer_clear(&remote->in);
    remote->at = 0;
    remote->failed = false;
}

void remote_close(struct remote *remote)
{
    transport_free(remote->transport);
    remote->transport = NULL;
    memory_free(remote->scratch);
    remote->scratch = NULL;
    buffer_fini(&remote->out);
    buffer_fini(&remote->in);
    buffer_fini(&remote->whole);
    buffer_fini(&remote->whole_texts);
}

/* ---- Several connections ---- */

void remotes_await_input(struct remotes remotes, int wait_ms)
{
    struct pollfd *sockets = memory_new(remotes.count * sizeof *sockets);
    nfds_t count = 0;
    for (struct remote *remote = remotes.list; remote < remotes.list + remotes.count && wait_ms > 0; remote++) {
        if (remote->transport == NULL)
            continue;
        if (remote_has_input(remote, 0) || remote->failed)
            wait_ms = 0;
        else
            sockets[count++] = (struct pollfd){.fd = transport_fd(remote->transport), .events = POLLIN};
    }
    if (wait_ms > 0)
        poll(sockets, count, wait_ms);
    memory_free(sockets);
}

void remotes_keep_alive(struct remotes remotes)
{
    for (size_t i = 0; i < remotes.count; i++) {
        if (remotes.list[i].transport == NULL)
            continue;
        mailraft_buffer_put(&remotes.list[i].out, "\n", 1);
        remote_try_flush(&remotes.list[i]);
    }
}

void remotes_close(struct remotes remotes)
{
    for (size_t i = 0; i < remotes.count; i++)
        remote_close(&remotes.list[i]);
}
