#include "move/portion.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "move/holding.h"
#include "move/live/left_out.h"
#include "move/sender.h"
#include "rdb/format.h"
#include "rdb/rdb_reader.h"
#include "redis/commands/commands.h"
#include "resp/number.h"
#include "resp/reply.h"

#define WORDS_MAX    6000 /* of the items in a piece; even */
#define CUT_BYTES    (128 * 1024)
#define LARGE_BYTES  (192 * 1024) /* a command beyond this is cut. The target takes requests of 256 KiB */
#define REPEATED_MAX 16           /* words around the counted fields or keys of a command */

#define UNREADABLE "unreadable"  /* in place of the expiry of a RESTORE */
#define FAILED_AT  " failed-at:" /* in the script's error; the number of arguments from that command on follows */

/* The list of the keys that are left out outlasts a flush. */
static const char SCRIPT[] =
    "local function mark(text)\n"
    "    redis.call('SELECT', 0)\n"
    "    redis.call('SET', '" BOOKMARK_KEY "', text)\n"
    "end\n"
    "redis.call('SELECT', 0)\n"
    "if (redis.call('GET', '" BOOKMARK_KEY "') or '') ~= ARGV[1] then return 0 end\n"
    "mark('failed')\n"
    "local at, list = 3, '" LEFT_OUT_KEY "'\n"
    "local flushes, left_out = {FLUSHALL = true, FLUSHDB = true}, nil\n"
    "local database = 0\n"
    "while at <= #ARGV do\n"
    "    local name = ARGV[at + 1]\n"
    "    if name == 'SELECT' then database = ARGV[at + 2] + 0 end\n"
    "    if flushes[name] and database == 0 then left_out = left_out or redis.call('GET', list) end\n"
    "    local reply = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))\n"
    "    if type(reply) == 'table' and reply.err then\n"
    "        pcall(mark, 'failed')\n" /* again, because a flush may have removed it */
    "        error({rollback = true, err = reply.err .. '" FAILED_AT "' .. #ARGV - at + 1 .. ' '})\n"
    "    end\n"
    "    at = at + ARGV[at] + 1\n"
    "end\n"
    "mark(ARGV[2])\n"
    "if left_out then redis.call('SET', list, left_out) end\n"
    "return 1";

/* Commands that can be cut into several: the words that each piece repeats, and those of one item. */
static const struct divisible {
    const char *name;
    size_t head, step;
} DIVISIBLE[] = {{"del", 1, 1},  {"unlink", 1, 1}, {"rpush", 2, 1}, {"lpush", 2, 1}, {"rpushx", 2, 1}, {"lpushx", 2, 1},
                 {"sadd", 2, 1}, {"srem", 2, 1},   {"hset", 2, 2},  {"hmset", 2, 2}, {"hdel", 2, 1},   {"zadd", 2, 2},
                 {"zrem", 2, 1}, {"pfadd", 2, 1},  {"xdel", 2, 1},  {"xack", 3, 1}};

/* ---- Forms that only a replica takes ---- */

/* The last two are about the ids by which XADD IDMP recognizes repetitions. A copy does not move those either. */
bool portion_ignores(struct text command)
{
    return text_is(command, "ping") || text_is(command, "replconf") || text_is(command, "publish") ||
           text_is(command, "spublish") || text_is(command, "script") || text_is(command, "xcfgset") ||
           text_is(command, "xidmprecord");
}

static size_t drop(struct text *words, size_t count, size_t first, size_t dropped)
{
    memmove(words + first, words + first + dropped, (count - first - dropped) * sizeof *words);
    return count - dropped;
}

/* The source has made its trimming exact, but keeps a LIMIT, which a client may not give then. KEEPREF is the
 * default. IDMP has let this entry through. */
static size_t simplify_trimming(struct text *words, size_t count)
{
    for (size_t i = 2; i + 1 < count || (i < count && text_is(words[i], "keepref"));) {
        if (text_is(words[i], "limit") || text_is(words[i], "keepref"))
            count = drop(words, count, i, text_is(words[i], "limit") ? 2 : 1);
        else if (i + 3 < count && (text_is(words[i], "idmp") || text_is(words[i], "idmpauto")))
            count = drop(words, count, i, text_is(words[i], "idmp") ? 3 : 2);
        else if (text_is(words[i], "maxlen") || text_is(words[i], "minid"))
            i += text_is(words[i + 1], "=") ? 3 : 2;
        else if (text_is(words[i], "nomkstream") || text_is(words[i], "delref") || text_is(words[i], "acked"))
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
    portion->has_odd_pieces |= head_count + rest_count > PORTION_WORDS_MAX;
    put_number(portion, head_count + rest_count);
    put_words(portion, head, head_count);
    put_words(portion, rest, rest_count);
}

/* Counts each word with its frame in RESP. */
static size_t bytes_of(const struct text *words, size_t count)
{
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += words[i].size + strlen("$99\r\n\r\n");
    return bytes;
}

/* Returns how many of the words go into the next piece. Pairs stay together. */
static size_t fit(const struct text *words, size_t count, size_t step)
{
    size_t taken = 0;
    for (size_t bytes = 0; taken + step <= count && taken < WORDS_MAX; taken += step) {
        bytes += bytes_of(words + taken, step);
        if (taken > 0 && bytes > CUT_BYTES)
            break;
    }
    return taken > 0 ? taken : count;
}

/* ---- Large strings ---- */

static struct text take_piece(struct text *rest)
{
    struct text piece = {rest->bytes, rest->size < CUT_BYTES ? rest->size : CUT_BYTES};
    *rest = text_behind(*rest, piece.size);
    return piece;
}

static void put_appends(struct portion *portion, struct text key, struct text rest)
{
    while (rest.size > 0)
        put_command(portion, (struct text[]){text_from("APPEND"), key, take_piece(&rest)}, 3, NULL, 0);
}

/* Returns how many words an option of SET has, or 0 if it is not known. Relative times have become PXAT by now. */
static size_t set_option_words(struct text name)
{
    if (text_is(name, "nx") || text_is(name, "xx") || text_is(name, "get") || text_is(name, "keepttl"))
        return 1;
    bool compares = text_is(name, "ifeq") || text_is(name, "ifne") || text_is(name, "ifdeq") || text_is(name, "ifdne");
    return compares || text_is(name, "pxat") ? 2 : 0;
}

static bool knows_set_options(const struct text *options, size_t count)
{
    size_t at = 0;
    while (at < count && set_option_words(options[at]) > 0)
        at += set_option_words(options[at]);
    return at == count;
}

/* Keeps only the options about the expiry, because the source has met all conditions. All must be known. */
static void put_string(struct portion *portion, struct text key, struct text value, const struct text *options,
                       size_t count)
{
    struct text words[5] = {text_from("SET"), key, take_piece(&value)};
    size_t length = 3;
    for (size_t i = 0; i < count && length == 3; i += set_option_words(options[i])) {
        if (text_is(options[i], "keepttl") || text_is(options[i], "pxat"))
            words[length++] = options[i];
        if (text_is(options[i], "pxat"))
            words[length++] = options[i + 1];
    }
    put_command(portion, words, length, NULL, 0);
    put_appends(portion, key, value);
}

static void put_ranges(struct portion *portion, struct text key, int64_t offset, struct text rest)
{
    char digits[RDB_DIGITS_MAX];
    for (; rest.size > 0; offset += CUT_BYTES)
        put_command(portion, (struct text[]){text_from("SETRANGE"), key, rdb_digits(digits, offset), take_piece(&rest)},
                    4, NULL, 0);
}

/* Cuts a large command that writes strings. Returns false if it is no such command, or has an unknown option. */
static bool put_strings(struct portion *portion, const struct text *words, size_t count)
{
    int64_t number = 0;
    bool is_counted = text_is(words[0], "msetex");
    if (count >= 3 && (text_is(words[0], "set") || text_is(words[0], "setnx") || text_is(words[0], "getset"))) {
        if (!knows_set_options(words + 3, count - 3))
            return false;
        put_string(portion, words[1], words[2], words + 3, count - 3);
    } else if (count == 3 && text_is(words[0], "append") && words[2].size > 0) {
        put_appends(portion, words[1], words[2]);
    } else if (count == 4 && text_is(words[0], "setrange") && number_read(words[2], &number)) {
        put_ranges(portion, words[1], number, words[3]);
    } else if (text_is(words[0], "mset") || text_is(words[0], "msetnx") ||
               (is_counted && count > 2 && number_read(words[1], &number) && (uint64_t)number <= (count - 2) / 2)) {
        size_t end = is_counted ? 2 + 2 * (size_t)number : count;
        if (is_counted ? !knows_set_options(words + end, count - end) : count % 2 == 0)
            return false;
        for (size_t at = is_counted ? 2 : 1; at + 1 < end; at += 2)
            put_string(portion, words[at], words[at + 1], words + end, count - end);
    } else {
        return false;
    }
    return true;
}

/* ---- Long commands ---- */

static bool is_option_of_zadd(struct text word)
{
    return text_is(word, "nx") || text_is(word, "xx") || text_is(word, "gt") || text_is(word, "lt") ||
           text_is(word, "ch");
}

/* Cuts a long command whose items follow its head. Returns false if it is no such command. */
static bool put_parts(struct portion *portion, const struct text *words, size_t count)
{
    struct divisible kind = {.head = 0};
    for (size_t i = 0; i < sizeof DIVISIBLE / sizeof *DIVISIBLE; i++)
        kind = text_is(words[0], DIVISIBLE[i].name) ? DIVISIBLE[i] : kind;
    while (text_is(words[0], "zadd") && kind.head < count && is_option_of_zadd(words[kind.head]))
        kind.head++;
    if (kind.head == 0 || kind.head >= count)
        return false;
    for (size_t at = kind.head, taken; at < count; at += taken) {
        taken = fit(words + at, count - at, kind.step);
        put_command(portion, words, kind.head, words + at, taken);
    }
    return true;
}

static bool is_condition_of_all(struct text word)
{
    return text_is(word, "nx") || text_is(word, "xx") || text_is(word, "fnx") || text_is(word, "fxx");
}

/* Cuts a long command that gives the number of its fields. Returns false if it is no such command. HSETEX loses its
 * conditions, because the source has met them, and one piece could spoil them for the next. */
static bool put_counted_parts(struct portion *portion, const struct text *words, size_t count)
{
    bool has_pairs = text_is(words[0], "hsetex");
    if (!has_pairs && !text_is(words[0], "hpexpireat") && !text_is(words[0], "hpersist"))
        return false;
    size_t head = find_fields(words, count) + 1, step = has_pairs ? 2 : 1;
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
    for (size_t at = first, taken; at < end; at += taken) {
        taken = fit(words + at, end - at, step);
        put_number(portion, kept + 1 + taken);
        put_words(portion, repeated, before);
        put_number(portion, taken / step);
        put_words(portion, words + at, taken);
        put_words(portion, repeated + before, kept - before);
    }
    return true;
}

/* ---- Any command ---- */

static void select_database(struct portion *portion, int64_t database)
{
    char digits[RDB_DIGITS_MAX];
    if (database != portion->database)
        put_command(portion, (struct text[]){text_from("SELECT"), rdb_digits(digits, database)}, 2, NULL, 0);
    portion->database = database;
}

void portion_put(struct portion *portion, int64_t database, const struct text *words, size_t count)
{
    select_database(portion, database);
    put_command(portion, words, count, NULL, 0);
}

void portion_add(struct portion *portion, int64_t database, struct text *words, size_t count)
{
    char date[RDB_DIGITS_MAX];
    select_database(portion, database);
    count = holding_change(words, count, clock_wall_us() / 1000, date);
    bool is_small = count <= WORDS_MAX && bytes_of(words, count) <= LARGE_BYTES;
    if (is_small || !(put_strings(portion, words, count) || put_parts(portion, words, count) ||
                      put_counted_parts(portion, words, count)))
        put_command(portion, words, count, NULL, 0);
}

/* ---- RESTORE as commands ---- */

bool portion_is_restore(const struct text *words, size_t count)
{
    return count >= 4 && (text_is(words[0], "restore") || text_is(words[0], "restore-asking"));
}

/* Adds the commands that a pipeline has recorded. */
static void add_recorded(struct portion *portion, int64_t database, struct remote *recorder)
{
    struct words words = {.count = 0};
    recorder->in = recorder->out;
    recorder->out = (struct mailraft_buffer){.bytes = NULL};
    while (recorder->at < recorder->in.size) {
        remote_take_words(recorder, &words);
        if (!text_is(words.list[0], "select"))
            portion_add(portion, database, words.list, words.count);
    }
    words_fini(&words);
}

static void add_expiry(struct portion *portion, int64_t database, const struct text *restore, size_t count)
{
    bool is_date = false;
    for (size_t i = 4; i < count; i++)
        is_date |= text_is(restore[i], "absttl");
    if (!text_is(restore[2], "0"))
        portion_add(portion, database,
                    (struct text[5]){text_from(is_date ? "PEXPIREAT" : "PEXPIRE"), restore[1], restore[2]}, 3);
}

/* Adds nothing if the payload cannot be read, or an option is not known. */
static bool add_unpacked(struct portion *portion, int64_t database, const struct text *words, size_t count,
                         struct mailraft_error *err)
{
    for (size_t i = 4; i < count; i++)
        if (text_is(words[i], "idletime") || text_is(words[i], "freq"))
            i++;
        else if (!text_is(words[i], "replace") && !text_is(words[i], "absttl"))
            return error_raise(err, &SERVER_ERROR, "it has an unknown option");
    if (!rdb_is_payload(words[3]))
        return error_raise(err, &SERVER_ERROR, "its payload has a wrong checksum");
    struct remote recorder = {.err = err};
    struct pipeline pipeline = {.remote = &recorder, .only_records = true};
    struct sender sender = {.pipeline = &pipeline, .builds_in_place = true};
    const struct rdb_sink sink = sender_sink(&sender);
    struct rdb_key key = {.name = words[1], .expiry_ms = RDB_STAYS};
    bool good = rdb_read_payload(words[3], key, &(uint64_t){UINT64_MAX}, &sink, err);
    sender_fini(&sender);
    pipeline_finish(&pipeline);
    if (good) {
        add_recorded(portion, database, &recorder);
        add_expiry(portion, database, words, count);
    }
    remote_close(&recorder);
    return good;
}

void portion_add_restore(struct portion *portion, int64_t database, struct text *words, size_t count)
{
    struct mailraft_error reason;
    if (add_unpacked(portion, database, words, count, &reason))
        return;
    if (words[3].size <= LARGE_BYTES && holding_is_possible(words, count)) {
        portion_add(portion, database, words, count); /* the target may know it, as with the value of a module */
        return;
    }
    portion_put(portion, database,
                (struct text[]){text_from("RESTORE"), words[1], text_from(UNREADABLE), text_from(reason.message)}, 4);
    portion->has_odd_pieces = true;
}

bool portion_is_unreadable(const struct text *words, size_t count)
{
    return portion_is_restore(words, count) && text_equals_string(words[2], UNREADABLE);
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

struct cut portion_end(const struct portion *portion)
{
    return (struct cut){portion->arguments.size, portion->argument_count, portion->database, 0};
}

static struct text take_argument(const struct portion *portion, struct cut *cut)
{
    char *end;
    size_t size = strtoul((const char *)portion->arguments.bytes + cut->at + strlen("$"), &end, 10);
    struct text argument = {(const uint8_t *)end + strlen("\r\n"), size};
    cut->at = (size_t)(argument.bytes - portion->arguments.bytes) + size + strlen("\r\n");
    cut->argument_count++;
    return argument;
}

/* A SELECT is no piece, because it depends on where the portion has begun. It belongs to the piece behind it. */
static void pass_select(const struct portion *portion, struct cut *at)
{
    struct cut next = *at;
    take_argument(portion, &next);
    if (text_is(take_argument(portion, &next), "select")) {
        number_read(take_argument(portion, &next), &next.database);
        *at = next;
    }
}

void portion_take(const struct portion *portion, struct cut *at, struct words *piece)
{
    int64_t count = 0;
    pass_select(portion, at);
    number_read(take_argument(portion, at), &count);
    at->pieces++;
    if (piece == NULL) {
        for (; count > 0; count--)
            take_argument(portion, at);
        return;
    }
    buffer_clear(&piece->texts);
    for (piece->count = 0; piece->count < (size_t)count; piece->count++)
        mailraft_buffer_put(&piece->texts, (struct text[]){take_argument(portion, at)}, sizeof(struct text));
    piece->list = (void *)piece->texts.bytes;
}

struct cut portion_cut(const struct portion *portion, struct cut from, struct cut end, size_t bytes_max,
                       int64_t pieces_max)
{
    struct cut cut = from;
    while (cut.at < end.at && cut.pieces < pieces_max) {
        struct cut next = cut;
        portion_take(portion, &next, NULL);
        if (cut.pieces > from.pieces && next.at - from.at > bytes_max)
            break;
        cut = next;
    }
    return cut;
}

struct answer portion_apply(const struct portion *portion, struct cut from, struct cut to, struct remote *target,
                            const char *before, const char *after)
{
    char digits[RDB_DIGITS_MAX];
    const struct text head[] = {
        text_from("EVAL"), text_from(SCRIPT), text_from("0"),      text_from(before),
        text_from(after),  text_from("2"),    text_from("SELECT"), rdb_digits(digits, from.database)};
    size_t head_count = sizeof head / sizeof *head - (from.database == 0 ? 3 : 0);
    reply_put_array(&target->out, head_count + to.argument_count - from.argument_count);
    for (size_t i = 0; i < head_count; i++)
        reply_put_bulk(&target->out, head[i].bytes, head[i].size);
    if (to.at > from.at)
        mailraft_buffer_put(&target->out, portion->arguments.bytes + from.at, to.at - from.at);
    return remote_take(target);
}

/* These are words of mailraft, which undoes such a script. */
bool portion_was_too_much(struct text error)
{
    return text_contains(error, "too large") || text_contains(error, "took too long") ||
           text_contains(error, "too many keys or elements") || text_contains(error, "too many results to unpack");
}

bool portion_blame(const struct portion *portion, struct cut *from, struct cut to, struct text *error)
{
    const uint8_t *mark = memmem(error->bytes, error->size, FAILED_AT, strlen(FAILED_AT));
    size_t left = mark != NULL ? strtoul((const char *)mark + strlen(FAILED_AT), NULL, 10) : 0;
    if (mark != NULL)
        error->size = (size_t)(mark - error->bytes);
    for (struct cut next = *from; next.at < to.at; *from = next) {
        portion_take(portion, &next, NULL);
        if (mark == NULL)
            return next.at == to.at; /* there is no other piece */
        if (to.argument_count - next.argument_count < left)
            return true;
    }
    return false;
}

void portion_clear(struct portion *portion)
{
    buffer_clear(&portion->arguments);
    portion->argument_count = 0;
    portion->database = 0;
    portion->has_odd_pieces = false;
}

void portion_fini(struct portion *portion)
{
    buffer_fini(&portion->arguments);
    *portion = (struct portion){.database = 0};
}
