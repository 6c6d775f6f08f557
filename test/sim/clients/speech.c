#include "sim/clients/speech.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "sim/clients/users.h"
#include "sim/world.h"

#define DATE_US (USERS_CLOCKS_US / 2) /* how far the dates are away at which keys expire */

/* ---- Writing requests ---- */

void speech_put_words(struct mailraft_buffer *out, int count, ...)
{
    va_list words;
    char head[40];

    mailraft_buffer_put(out, head, (size_t)snprintf(head, sizeof head, "*%d\r\n", count));
    va_start(words, count);
    for (int i = 0; i < count; i++) {
        const char *word = va_arg(words, const char *);

        mailraft_buffer_put(out, head, (size_t)snprintf(head, sizeof head, "$%zu\r\n", strlen(word)));
        mailraft_buffer_put(out, word, strlen(word));
        mailraft_buffer_put(out, "\r\n", 2);
    }
    va_end(words);
}

/* Groups of keys take turns with the databases. So the databases have keys with the same names. */
void speech_key_name(int group, int key, char name[SIM_KEY_TEXT_MAX])
{
    sim_key_name(group / SIM_DATABASES * MODEL_KEYS + key, name);
}

void speech_put_deed(struct mailraft_buffer *out, const struct model_deed *deed, int group, const char *eval,
                     const char *script)
{
    static const char *const NAMES[MODEL_VERBS] = {"GET",    "STRLEN", "EXISTS", "DEL",  "GETDEL", "PERSIST",  "SET",
                                                   "GETSET", "SETNX",  "incr",   "DECR", "Append", "PEXPIREAT"};
    char key[SIM_KEY_TEXT_MAX], other[SIM_KEY_TEXT_MAX], time[24];
    const char *name = NAMES[deed->verb], *option = deed->dated ? "PXAT" : "PX";
    const char *word = deed->verb == MODEL_EXPIREAT        ? time
                       : deed->condition == MODEL_IF_EQUAL ? deed->expected
                                                           : deed->word;
    int count = deed->verb == MODEL_SET && (deed->dated || deed->span_us > 0) ? 5 : 3;

    speech_key_name(group, deed->key, key);
    speech_key_name(group, 1 - deed->key, other);
    snprintf(time, sizeof time, "%" PRId64, (deed->dated ? clock_wall_us() + DATE_US : deed->span_us) / 1000);
    count -= word[0] == '\0';
    if (script == NULL)
        speech_put_words(out, count, name, key, word, option, time);
    else
        speech_put_words(out, 5 + count, eval, script, "2", key, other, name, key, word, option, time);
}

void speech_put_watch(struct mailraft_buffer *out, const struct model_call *call, int group)
{
    char keys[MODEL_KEYS][SIM_KEY_TEXT_MAX];
    int count = 0;

    for (int i = 0; i < MODEL_KEYS; i++)
        if ((call->watched >> i & 1) != 0)
            speech_key_name(group, i, keys[count++]);
    if (count == 1)
        speech_put_words(out, 2, "WATCH", keys[0]);
    else
        speech_put_words(out, 3, "WATCH", keys[0], keys[1]);
}

/* ---- Reading replies ---- */

/* Takes a line without its end. Returns false if it is not complete yet. */
static bool take_line(const struct mailraft_buffer *input, size_t *at, const char **line, size_t *size)
{
    const char *begin = (const char *)input->bytes + *at;
    const char *end = *at < input->size ? memmem(begin, input->size - *at, "\r\n", 2) : NULL;

    if (end == NULL)
        return false;
    *line = begin;
    *size = (size_t)(end - begin);
    *at += *size + 2;
    return true;
}

static void set_text(struct model_text *text, const char *bytes, size_t size)
{
    if (size > MODEL_TEXT_MAX)
        sim_fail("a client got a reply of %zu bytes, which is too long", size);
    memcpy(text->bytes, bytes, size);
    text->size = size;
}

bool speech_take_reply(const struct mailraft_buffer *input, size_t *at, struct heard *reply)
{
    size_t size, from = *at;
    const char *line;

    if (!take_line(input, &from, &line, &size))
        return false;
    if (size == 0 || strchr("+-:$*", line[0]) == NULL)
        sim_fail("a client got bytes that are no reply: %.*s", (int)size, line);
    *reply = (struct heard){.kind = line[0], .number = strtoll(line + 1, NULL, 10)};
    if ((reply->kind == '$' || reply->kind == '*') && reply->number < 0) {
        reply->kind = '_';
    } else if (reply->kind == '$') {
        if (input->size - from < (size_t)reply->number + 2)
            return false;
        set_text(&reply->text, (const char *)input->bytes + from, (size_t)reply->number);
        from += (size_t)reply->number + 2;
    } else if (reply->kind == '+' || reply->kind == '-') {
        set_text(&reply->text, line + 1, size - 1);
    }
    *at = from;
    return true;
}

bool speech_says(const struct heard *reply, char kind, const char *begin)
{
    return reply->kind == kind && reply->text.size >= strlen(begin) &&
           memcmp(reply->text.bytes, begin, strlen(begin)) == 0;
}

struct model_answer speech_answer_of(const struct heard *reply)
{
    struct model_answer answer = {.number = 0};

    if (reply->kind == '_') {
        answer.kind = MODEL_NIL;
    } else if (speech_says(reply, '+', "OK")) {
        answer.kind = MODEL_FINE;
    } else if (reply->kind == ':') {
        answer.kind = MODEL_NUMBER;
        answer.number = reply->number;
    } else if (reply->kind == '$') {
        answer.kind = MODEL_TEXT;
        answer.text = reply->text;
    } else if (speech_says(reply, '-', "ERR value is not an integer")) {
        answer.kind = MODEL_WRONG;
    } else if (speech_says(reply, '-', "OOM ")) {
        answer.kind = MODEL_FULL;
    } else if (speech_says(reply, '-', "MISCONF ")) {
        answer.kind = MODEL_NO_DISK;
    } else if (speech_says(reply, '-', "UNDONE ")) {
        answer.kind = MODEL_UNDONE;
    } else {
        sim_fail("a client got an impossible answer: %c%.*s", reply->kind, (int)reply->text.size, reply->text.bytes);
    }
    return answer;
}
