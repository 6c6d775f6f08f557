#include "move/portion.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "move/holding.h"
#include "rdb/format.h"
#include "rdb/rdb_reader.h"
#include "rdb/rdb_writer.h"
#include "redis/commands/commands.h"
#include "resp/number.h"
#include "resp/reply.h"

#define WORDS_MAX    6000 /* even; Lua passes fewer than 8000 values to a function */
#define REPEATED_MAX 16   /* words around the counted fields or keys of a command */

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

/* The source has made its trimming exact, but keeps a LIMIT, which a client may not give then. KEEPREF is the
 * default. */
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

/* Returns the place of the word FIELDS, or at least `count` if there is none. */
static size_t find_fields(const struct text *words, size_t count)
{
    size_t at = 2;
    while (at < count && !text_is(words[at], "fields"))
        at++;
    return at;
}

/* Redis 8 also takes options behind the fields, and passes them on there. Moves them in front of the word FIELDS.
 * step: the words for each field. */
static void put_options_first(struct text *words, size_t count, size_t step)
{
    size_t at = find_fields(words, count);
    int64_t fields;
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

static void put_number(struct portion *portion, size_t number)
{
    char digits[RDB_DIGITS_MAX];
    put_words(portion, (struct text[]){rdb_digits(digits, (int64_t)number)}, 1);
}

static void put_command(struct portion *portion, const struct text *head, size_t head_count, const struct text *rest,
                        size_t rest_count)
{
    put_number(portion, head_count + rest_count);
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

static bool is_condition_of_all(struct text word)
{
    return text_is(word, "nx") || text_is(word, "xx") || text_is(word, "fnx") || text_is(word, "fxx");
}

/* Cuts a long command that gives the number of its fields or keys. Returns false if it is no such command. HSETEX and
 * MSETEX lose their conditions, because the source has met them, and one part could spoil them for the next. */
static bool put_counted_parts(struct portion *portion, const struct text *words, size_t count)
{
    bool has_keys = text_is(words[0], "msetex"), has_pairs = has_keys || text_is(words[0], "hsetex");
    if (!has_pairs && !text_is(words[0], "hpexpireat") && !text_is(words[0], "hpersist"))
        return false;
    size_t head = has_keys ? 1 : find_fields(words, count) + 1, step = has_pairs ? 2 : 1;
    int64_t items;
    if (head >= count || !number_read(words[head], &items) || (uint64_t)items > (count - head - 1) / step)
        return false;
    size_t first = head + 1, end = first + step * (size_t)items, kept = 0, before = 0;
    struct text repeated[REPEATED_MAX];
    if (head + count - end > REPEATED_MAX)
        return false;
    for (size_t i = 0; i < count; i = i + 1 == head ? end : i + 1) {
        if (i < 2 || !has_pairs || !is_condition_of_all(words[i]))
            repeated[kept++] = words[i];
        before = i < head ? kept : before;
    }
    for (size_t at = first; at < end; at += WORDS_MAX) {
        size_t taken = end - at < WORDS_MAX ? end - at : WORDS_MAX;
        put_number(portion, kept + 1 + taken);
        put_words(portion, repeated, before);
        put_number(portion, taken / step);
        put_words(portion, words + at, taken);
        put_words(portion, repeated + before, kept - before);
    }
    return true;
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
    if (count > WORDS_MAX && put_counted_parts(portion, words, count))
        return;
    size_t head = count > WORDS_MAX ? head_of(words) : 0;
    if (head == 0)
        put_command(portion, words, count, NULL, 0);
    for (size_t at = head; head > 0 && at < count; at += WORDS_MAX)
        put_command(portion, words, head, words + at, count - at < WORDS_MAX ? count - at : WORDS_MAX);
}

/* ---- RESTORE of a hash with fields that expire ---- */

struct restoring {
    struct text key;
    struct rdb_sink plain; /* writes the hash without its dates */
    struct portion dates;  /* has a command for each of them */
};

static bool begin_hash(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct restoring *restoring = context;
    struct rdb_key plain = *key;
    plain.has_expiring_fields = false;
    return restoring->plain.begin(restoring->plain.context, &plain, err);
}

static bool take_field(void *context, const struct rdb_part *field, struct mailraft_error *err)
{
    struct restoring *restoring = context;
    char digits[RDB_DIGITS_MAX];
    int64_t date_ms = (int64_t)(field->time_ms < RDB_FIELD_EXPIRY_MAX ? field->time_ms : RDB_FIELD_EXPIRY_MAX);
    if (date_ms != 0) {
        struct text words[8] = {text_from("HPEXPIREAT"), restoring->key, rdb_digits(digits, date_ms),
                                text_from("FIELDS"),     text_from("1"), field->name};
        portion_add(&restoring->dates, 0, words, 6);
    }
    return restoring->plain.part(restoring->plain.context, field, err);
}

static bool end_hash(void *context, struct mailraft_error *err)
{
    struct restoring *restoring = context;
    return restoring->plain.end(restoring->plain.context, err);
}

bool portion_add_restore(struct portion *portion, int64_t database, struct text *words, size_t count,
                         struct mailraft_error *err)
{
    struct rdb_writer writer = {.dialect = RDB_FOR_ANY};
    struct restoring restoring = {.key = words[1], .plain = rdb_writer_sink(&writer)};
    const struct rdb_sink sink = {.context = &restoring, .begin = begin_hash, .part = take_field, .end = end_hash};
    uint64_t unpacked_left = UINT64_MAX;
    bool good = rdb_is_payload(words[3])
                    ? rdb_read_payload(words[3], (struct rdb_key){.expiry_ms = RDB_STAYS}, &unpacked_left, &sink, err)
                    : error_raise(err, &SERVER_ERROR, "its payload has an unknown version or a wrong checksum");
    if (good) {
        words[3] = (struct text){writer.out.bytes, writer.out.size};
        portion_add(portion, database, words, count);
        mailraft_buffer_put(&portion->arguments, restoring.dates.arguments.bytes, restoring.dates.arguments.size);
        portion->argument_count += restoring.dates.argument_count;
    }
    portion_fini(&restoring.dates);
    rdb_writer_fini(&writer);
    return good;
}

/* ---- The whole portion ---- */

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
