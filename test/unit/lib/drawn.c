#include "unit/lib/drawn.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "data/snapshot_codec.h"
#include "redis/commands/commands.h"
#include "sockets.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/real_redis.h"

#define WORDS_MAX 2048

static FILE *commands, *events; /* connections to Redis */
static unsigned seed;

static void draw(const char *const *grammar, char name, struct mailraft_buffer *line)
{
    const char *const *row = grammar;
    while (**row != name)
        row++;
    char *at = (char *)*row + 2;
    int count = 1;
    for (char *bar = at - 1; (bar = strchr(bar + 1, '|')) != NULL;)
        if (rand_r(&seed) % ++count == 0)
            at = bar + 1;
    while (*at != '\0' && *at != '|') {
        char sign = *at++;
        if (sign == '@')
            draw(grammar, *at++, line);
        else if (sign == '#')
            buffer_print(line, "%ld", rand_r(&seed) % (strtol(at, &at, 10) + 1));
        else
            for (long i = sign == '^' ? strtol(at, &at, 10) : 1; i > 0; i--)
                mailraft_buffer_put(line, sign == '^' ? "x" : &sign, 1);
    }
}

static void hear(FILE *from, struct mailraft_buffer *answer)
{
    char head[4096];
    if (fgets(head, sizeof head, from) == NULL)
        cr_assert_fail("Redis has closed the connection");
    mailraft_buffer_put(answer, head, strlen(head));
    long count = strchr("$*~%", head[0]) != NULL ? atol(head + 1) : -1;
    for (long i = 0; head[0] == '$' && count >= 0 && i < count + 2; i++)
        mailraft_buffer_put(answer, &(char){(char)getc(from)}, 1);
    for (long i = 0; head[0] != '$' && i < (head[0] == '%' ? 2 * count : count); i++)
        hear(from, answer);
}

static void tell(FILE *to, const char *line)
{
    struct mailraft_buffer answer = {.bytes = NULL};
    dprintf(fileno(to), "%s\r\n", line);
    hear(to, &answer);
    buffer_fini(&answer);
}

static void ask_redis(const struct text *words, size_t count, struct mailraft_buffer *answer,
                      struct mailraft_buffer *heard)
{
    reply_put_array(answer, count);
    for (size_t i = 0; i < count; i++)
        reply_put_bulk(answer, words[i].bytes, words[i].size);
    plain_write(fileno(commands), answer->bytes, answer->size);
    buffer_clear(answer);
    hear(commands, answer);
    dprintf(fileno(events), "PING\r\n");
    size_t size;
    do {
        size = heard->size;
        hear(events, heard);
    } while (heard->bytes[size + 1] == '4'); /* a message has four parts, and the answer to PING two */
    heard->size = size;
}

static void ask_store(const struct text *words, size_t count, struct mailraft_buffer *heard)
{
    struct report report;
    buffer_clear(bare.out);
    buffer_clear(bare.news->out);
    const struct command *command = command_of(words, count, bare.out);
    bare.random = seed * UINT64_C(0x9e3779b97f4a7c15);
    if (command != NULL)
        bare_run(command->op, words + 1, count - 1);
    for (struct text row = {bare.news->out->bytes, bare.news->out->size}; news_take(&row, &report);) {
        buffer_print(heard, "*4\r\n$8\r\npmessage\r\n$1\r\n*\r\n");
        reply_put_bulk(heard, report.subject.bytes, report.subject.size);
        reply_put_bulk(heard, report.body.bytes, report.body.size);
    }
}

/* Returns a checksum over those parts of an answer that a sign of the grammar asks for. */
static uint64_t sum_of(const struct mailraft_buffer *answer, char sign)
{
    uint64_t sum = 0, line = 0;
    for (size_t i = 0; i < answer->size && (sign != '?' || sum == 0); i++) {
        line = (line ^ line >> 29 ^ answer->bytes[i]) * UINT64_C(0x100000001b3);
        sum += answer->bytes[i] == '\n' ? line : 0;
        line = answer->bytes[i] == '\n' && sign == '~' ? 0 : line;
    }
    return sum;
}

static void assert_alike(const char *line, char sign, struct mailraft_buffer *ours, struct mailraft_buffer *theirs)
{
    if (sum_of(ours, sign) != sum_of(theirs, sign))
        cr_assert_fail("%.300s\nours: %.*s\nRedis: %.*s", line, (int)ours->size, ours->bytes, (int)theirs->size,
                       theirs->bytes);
    buffer_fini(ours);
    buffer_fini(theirs);
}

/* Removes the known lags from an answer of XINFO. Those of Redis can be wrong, and even negative. */
static void hide_lags(struct mailraft_buffer *answer)
{
    static const char LABEL[] = "$3\r\nlag\r\n:";
    for (uint8_t *lag; (lag = memmem(answer->bytes, answer->size, LABEL, strlen(LABEL))) != NULL;) {
        size_t behind = answer->size - (size_t)(lag - answer->bytes);
        size_t size = (size_t)((uint8_t *)memchr(lag + strlen(LABEL), '\n', behind - strlen(LABEL)) + 1 - lag);
        memmove(lag, lag + size, behind - size);
        answer->size -= size;
    }
}

static void compare(const char *line)
{
    static struct text words[WORDS_MAX];
    struct mailraft_buffer answer = {.bytes = NULL}, ours = answer, theirs = answer;
    size_t count = 0;
    for (const char *at = line + strspn(line, "~?"); *at != '\0' && count < WORDS_MAX; at += strspn(at, " ")) {
        size_t size = strcspn(at, " ");
        words[count++] = (struct text){(const uint8_t *)at, strncmp(at, "''", 2) == 0 ? 0 : size};
        at += size;
    }
    ask_redis(words, count, &answer, &theirs);
    ask_store(words, count, &ours);
    hide_lags(&answer);
    hide_lags(bare.out);
    assert_alike(line, line[0], bare.out, &answer);
    assert_alike(line, ' ', &ours, &theirs);
}

static void go_through_snapshot(void)
{
    struct mailraft_error err;
    struct snapshot_codec_head head = {0};
    struct snapshot_codec *dump = snapshot_codec_begin(bare.databases, &head);
    struct load *load = load_begin();
    for (bool more = true; more; buffer_clear(bare.out))
        cr_assert(snapshot_codec_write(dump, 4096, bare.out, &more, &err) &&
                      load_read(load, bare.out->bytes, bare.out->size, &err),
                  "%s", err.message);
    snapshot_codec_end(dump);
    size_t bytes = databases_bytes(bare.databases);
    databases_free(bare.databases);
    bare.databases = load_end(load, &head, &err);
    cr_assert_not_null(bare.databases, "%s", err.message);
    cr_assert_eq(databases_bytes(bare.databases), bytes);
    bare_select(0);
}

void drawn_compare(const char *const *grammar, int count)
{
    static struct mailraft_buffer line, reports;
    static struct news news = {.out = &reports, .events = "Eg$lshzt"};
    struct real_redis redis;
    real_redis_start(&redis);
    commands = fdopen(real_redis_connect(&redis), "r");
    events = fdopen(real_redis_connect(&redis), "r");
    tell(commands, "CONFIG SET notify-keyspace-events Eg$lshzt");
    tell(events, "PSUBSCRIBE *");
    bare.news = &news;
    for (int i = 1; i <= count; i++) {
        buffer_clear(&line);
        draw(grammar, grammar[0][0], &line);
        mailraft_buffer_put(&line, "", 1);
        for (char *rest = (char *)line.bytes; rest != NULL;)
            compare(strsep(&rest, ";"));
        if (i % 100 != 0)
            continue;
        go_through_snapshot();
        bare.resp3 = !bare.resp3;
        tell(commands, bare.resp3 ? "HELLO 3" : "HELLO 2");
    }
    fclose(commands);
    fclose(events);
    real_redis_stop(&redis);
}
