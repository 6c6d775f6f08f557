#include "move/portion.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "move/holding.h"
#include "rdb/input.h"
#include "redis/commands.h"
#include "resp/number.h"
#include "resp/reply.h"

#define WORDS_MAX 6000 /* even; Lua passes fewer than 8000 values to a function */

static const char SCRIPT[] = "local function mark(text)\n"
                             "    redis.call('SELECT', 0)\n"
                             "    redis.call('SET', '" BOOKMARK_KEY "', text)\n"
                             "end\n"
                             "redis.call('SELECT', 0)\n"
                             "if (redis.call('GET', '" BOOKMARK_KEY "') or '') ~= ARGV[1] then return 0 end\n"
                             "mark('failed')\n"
                             "local at = 3\n"
                             "while at <= #ARGV do\n"
                             "    redis.call(unpack(ARGV, at + 1, at + ARGV[at]))\n"
                             "    at = at + ARGV[at] + 1\n"
                             "end\n"
                             "mark(ARGV[2])\n"
                             "return 1";

/* Commands that can be cut into several: the words that each of them repeats. The rest may come in pairs. */
static const struct {
    const char *name;
    size_t head;
} DIVISIBLE[] = {{"del", 1},    {"unlink", 1}, {"mset", 1},  {"rpush", 2}, {"lpush", 2}, {"rpushx", 2},
                 {"lpushx", 2}, {"sadd", 2},   {"srem", 2},  {"hset", 2},  {"hmset", 2}, {"hdel", 2},
                 {"zadd", 2},   {"zrem", 2},   {"pfadd", 2}, {"xdel", 2},  {"xack", 3}};

/* ---- Forms that only a replica takes ---- */

static size_t drop(struct text *words, size_t count, size_t first, size_t dropped)
{
    memmove(words + first, words + first + dropped, (count - first - dropped) * sizeof *words);
    return count - dropped;
}

/* The source has made its trimming exact, but keeps a LIMIT, which a client may not give then. KEEPREF is the default. */
static size_t simplify_trimming(struct text *words, size_t count)
{
    for (size_t i = 2; i + 1 < count || (i < count && text_is(words[i], "keepref"));) {
        if (text_is(words[i], "limit") || text_is(words[i], "keepref"))
            count = drop(words, count, i, text_is(words[i], "limit") ? 2 : 1);
        else if (text_is(words[i], "maxlen") || text_is(words[i], "minid"))
            i += text_is(words[i + 1], "=") ? 3 : 2;
        else if (text_is(words[i], "nomkstream"))
            i++;
        else
            break; /* the id, behind which the words are data */
    }
    return count;
}

/* Redis 8 also takes options behind the fields, and passes them on there. Moves them in front of the word FIELDS.
 * step: the words for each field. */
static void put_options_first(struct text *words, size_t count, size_t step)
{
    size_t at = 2;
    int64_t fields;
    while (at < count && !text_is(words[at], "fields"))
        at++;
    if (at + 1 >= count || !number_read(words[at + 1], &fields) || (uint64_t)fields > count)
        return;
    for (size_t size = 2 + step * (size_t)fields; at + size < count; at++) {
        struct text option = words[at + size];
        memmove(words + at + 1, words + at, size * sizeof *words);
        words[at] = option;
    }
}

size_t portion_simplify(struct text *words, size_t count)
{
    if (text_is(words[0], "hsetex") || text_is(words[0], "hpexpireat"))
        put_options_first(words, count, text_is(words[0], "hsetex") ? 2 : 1);
    return text_is(words[0], "xadd") || text_is(words[0], "xtrim") ? simplify_trimming(words, count) : count;
}

/* ---- Arguments ---- */

static void put_words(struct portion *portion, const struct text *words, size_t count)
{
    for (size_t i = 0; i < count; i++)
        reply_put_bulk(&portion->arguments, words[i].bytes, words[i].size);
    portion->argument_count += count;
}

static void put_command(struct portion *portion, const struct text *head, size_t head_count, const struct text *rest,
                        size_t rest_count)
{
    char digits[RDB_DIGITS_MAX];
    put_words(portion, (struct text[]){rdb_digits(digits, (int64_t)(head_count + rest_count))}, 1);
    put_words(portion, head, head_count);
    put_words(portion, rest, rest_count);
}

static bool is_option_of_zadd(struct text word)
{
    return text_is(word, "nx") || text_is(word, "xx") || text_is(word, "gt") || text_is(word, "lt") ||
           text_is(word, "ch");
}

/* Returns how many words each part of a long command repeats, or 0 if it cannot be cut. */
static size_t head_of(const struct text *words)
{
    size_t head = 0;
    for (size_t i = 0; i < sizeof DIVISIBLE / sizeof *DIVISIBLE; i++)
        head = text_is(words[0], DIVISIBLE[i].name) ? DIVISIBLE[i].head : head;
    while (text_is(words[0], "zadd") && head < WORDS_MAX && is_option_of_zadd(words[head]))
        head++;
    return head;
}

void portion_add(struct portion *portion, int64_t database, struct text *words, size_t count)
{
    char date[RDB_DIGITS_MAX], digits[RDB_DIGITS_MAX];
    if (database != portion->database)
        put_command(portion, (struct text[]){text_from("SELECT"), rdb_digits(digits, database)}, 2, NULL, 0);
    portion->database = database;
    snprintf(portion->last_command, sizeof portion->last_command, "%.*s", (int)words[0].size,
             (const char *)words[0].bytes);
    count = holding_change(words, count, clock_wall_us() / 1000, date);
    size_t head = count > WORDS_MAX ? head_of(words) : 0;
    if (head == 0)
        put_command(portion, words, count, NULL, 0);
    for (size_t at = head; head > 0 && at < count; at += WORDS_MAX)
        put_command(portion, words, head, words + at, count - at < WORDS_MAX ? count - at : WORDS_MAX);
}

void portion_add_flush(struct portion *portion, uint32_t databases)
{
    if (databases == 0)
        portion_add(portion, 0, (struct text[3]){text_from("FLUSHALL")}, 1);
    for (int64_t database = 0; databases != 0; database++, databases >>= 1)
        if ((databases & 1) != 0)
            portion_add(portion, database, (struct text[3]){text_from("FLUSHDB")}, 1);
}

struct answer portion_apply(struct portion *portion, struct remote *target, const char *from, const char *to)
{
    const struct text head[] = {text_from("EVAL"), text_from(SCRIPT), text_from("0"), text_from(from), text_from(to)};
    reply_put_array(&target->out, sizeof head / sizeof *head + portion->argument_count);
    for (size_t i = 0; i < sizeof head / sizeof *head; i++)
        reply_put_bulk(&target->out, head[i].bytes, head[i].size);
    mailraft_buffer_put(&target->out, portion->arguments.bytes, portion->arguments.size);
    buffer_clear(&portion->arguments);
    portion->argument_count = 0;
    portion->database = 0;
    return remote_take(target);
}

void portion_fini(struct portion *portion)
{
    buffer_fini(&portion->arguments);
    *portion = (struct portion){.database = 0};
}
