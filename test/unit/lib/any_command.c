#include "unit/lib/any_command.h"

#include <assert.h>
#include <stdio.h>

#include "check.h"
#include "store/call.h"
#include "unit/lib/twin_stores.h"

/* The syntax of the commands and its reader are private to this file of the product, so it is compiled here again. */
#define run_command_docs any_command_docs
#include "redis/commands/command_docs.c" // NOLINT(bugprone-suspicious-include)

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

#define LARGE_COUNT  140   /* more elements than a small collection has (collection.c) */
#define LONG_BYTES   70000 /* more than one piece of a string has (pieces.h) */
#define MEDIUM_BYTES 600   /* more than a leaf of a tree has (tree.h) */

/* ---- Values ----
 *
 * A list of choices has '|' between them, and a choice may be empty. text_of() replaces those that begin with '@'. */

/* clang-format off */
#define INTEGERS                                                                                                       \
    "0|-1|-2|9223372036854775807|9223372036854775806|9223372036854775808|-9223372036854775808|-9223372036854775807|"  \
    "-9223372036854775809|9223372036854775807|-9223372036854775808|18446744073709551615|18446744073709551616|"        \
    "4611686018427387904|4611686018427387903|-4611686018427387904|2147483647|2147483648|-2147483648|-2147483649|"     \
    "4294967295|4294967296|9007199254740992|9007199254740993|9223372036854775|9223370236854775807|281474976710655|"   \
    "281474976710656|536870911|536870912|65535|65536|524288|128|139|-141|16|-0|+1|01"
#define DOUBLES                                                                                                        \
    "0|-0|inf|-inf|+inf|nan|1e308|-1e308|1.7976931348623157e308|1e309|4.9e-324|1e-400|1e4932|-1e4932|1e17|0x1p63|"    \
    "9007199254740993|9223372036854775807|-9223372036854775808|9223372036854775.807|1e15|0.0001|-1|1.|.e1"
#define IDS                                                                                                            \
    "0|0-0|0-1|-|+|$|>|*|0-*|1-*|(0-0|(1-1|(-|1-|-1|1-18446744073709551615|18446744073709551615|"                     \
    "18446744073709551615-*|18446744073709551615-18446744073709551615|18446744073709551615-18446744073709551614|"     \
    "(18446744073709551615-18446744073709551615|18446744073709551616-0|9223372036854775807-0|9223372036854775808-1"
#define RANGES "(|[|-|+|(-|[+|((1|(inf|(-inf|(nan|(1e308|(0|[\xff|(\xff\xff"
#define TEXTS  "||@binary|@medium|@medium|@long| |\r\n|%s%n|*|-0|9223372036854775807|-9223372036854775808|1e308|HYLL"

#define CALLING_SCRIPTS                                                                                                \
    "return redis.call(unpack(ARGV))|return redis.pcall(unpack(ARGV))|"                                                \
    "redis.setresp(3) return redis.call(unpack(ARGV))|redis.pcall(unpack(ARGV)) return redis.call(unpack(ARGV))|"      \
    "for i = 2, #ARGV do ARGV[i] = tonumber(ARGV[i]) or ARGV[i] end return redis.call(unpack(ARGV))"
#define OTHER_SCRIPTS                                                                                                  \
    "return {KEYS, ARGV}|return tonumber(ARGV[1])|return {double = tonumber(ARGV[1])}|return {ok = ARGV[1]}|"          \
    "return {err = ARGV[1]}|return {big_number = ARGV[1]}|return {map = {[ARGV[1]] = KEYS}}|error(ARGV[1])|"           \
    "return cjson.encode(ARGV)|return cmsgpack.unpack(ARGV[1])|redis.call('del', KEYS[1]) error()"
#define LIBRARY(name)                                                                                                  \
    "#!lua name=" name "\nlocal function call(keys, words) return redis.pcall(unpack(words)) end "                     \
    "redis.register_function('" name "', call) "                                                                       \
    "redis.register_function{function_name = '" name "_ro', callback = function(keys) return keys end, "               \
    "flags = {'no-writes'}}"

#define STRING_KEYS "string|number|highest|lowest|float|empty|long|expiring|expired"
#define LIST_KEYS   "list|large-list"
#define HASH_KEYS   "hash|large-hash|expiring-hash"
#define SET_KEYS    "set|large-set|number-set"
#define ZSET_KEYS   "zset|large-zset|equal-zset"
#define STREAM_KEYS "stream|stream|large-stream|empty-stream|last-stream"
#define EVERY_KEY                                                                                                      \
    STRING_KEYS "|" LIST_KEYS "|" HASH_KEYS "|" SET_KEYS "|" ZSET_KEYS "|" STREAM_KEYS "|geo|sparse|dense|missing"

/* An argument gets the first row that fits. `names` has names and types of arguments. `scope` has commands and groups
 * of commands, and NULL stands for all. Both have a space before and after each word. */
static const struct values {
    const char *names, *scope, *usual, *extreme;
    bool must_fit; /* another value ends the command early, so it is drawn less often */
} VALUES[] = {
    {" key ", " string bitmap ", STRING_KEYS "|number|new-string", EVERY_KEY, true},
    {" key ", " list ", LIST_KEYS "|" LIST_KEYS "|new-list", EVERY_KEY, true},
    {" key ", " hash ", HASH_KEYS "|" HASH_KEYS "|new-hash", EVERY_KEY, true},
    {" key ", " set ", SET_KEYS "|" SET_KEYS "|new-set", EVERY_KEY, true},
    {" key ", " sorted-set ", ZSET_KEYS "|" ZSET_KEYS "|new-sorted-set", EVERY_KEY, true},
    {" key ", " stream ", STREAM_KEYS "|new-stream", EVERY_KEY, true},
    {" key ", " geo ", "geo|geo|geo|zset|large-zset|new-geo", EVERY_KEY, true},
    {" key ", " hyperloglog ", "sparse|dense|new-hyperloglog", EVERY_KEY, true},
    {" key ", " sort sort_ro ", LIST_KEYS "|" SET_KEYS "|" ZSET_KEYS, EVERY_KEY, true},
    {" key ", " restore restore-asking ", "missing|new|list", EVERY_KEY, true},
    {" newkey ", NULL, "missing|new|list", EVERY_KEY, true},
    {" key ", NULL, EVERY_KEY "|new|new|new", TEXTS, true},

    {" numkeys numfields numids ", NULL, "@repeats", INTEGERS, true},
    {" bit value ", " setbit bitpos ", "0|1", INTEGERS, false},
    {" offset ", " bitfield bitfield_ro ", "0|7|#1|524280",
     INTEGERS "|#9223372036854775807|#144115188075855872|#-1|#", false},
    {" encoding ", NULL, "u8|i8|i64|u63|i1|u1", "u64|i65|i0|u|i-1|i4294967304", false},
    {" operation ", NULL, "AND|OR|XOR|NOT", "DIFF|ONE", false},
    {" cursor ", NULL, "0|0|1|77", INTEGERS, false},
    {" type ", NULL, "string|list|hash|set|zset|stream", TEXTS, false},
    {" pattern library-name-pattern ", NULL, "*|l*|#|large-hash->*|*->1|?|[a-z]*",
     "[|[^|\\|[a-|*->|*?*?*?*?*x|" TEXTS, false},
    {" seconds milliseconds ttl ", NULL, "1|2|100|100000", INTEGERS, false},
    {" unix-time-seconds ", NULL, "1|1800000001|1800000100", INTEGERS, false},
    {" unix-time-milliseconds ", NULL, "1|1800000000100|1800000100000", INTEGERS, false},
    {" timeout ", NULL, "0|0.01|100", DOUBLES, false},
    {" longitude ", NULL, "13.4|0|179.9|-179.9", "180|-180|180.0001|" DOUBLES, false},
    {" latitude ", NULL, "52.5|0|85|-85", "85.05112878|-85.05112878|90|" DOUBLES, false},
    {" radius width height ", NULL, "1|500|20000|1e8", DOUBLES, false},
    {" lowerbound ", NULL, "-5|0", INTEGERS "|inf|-inf|nan", false},
    {" upperbound ", NULL, "5|100", INTEGERS "|inf|-inf|nan", false},

    {" min max ", " zlexcount zrangebylex zrevrangebylex zremrangebylex ", "-|+|[1|(2|[a|(b", RANGES, false},
    {" min max ", " zrangestore ", "0|1|-1|100|-|+", RANGES "|" INTEGERS, false},
    {" start stop ", " zrange ", "0|1|-1|100|-|+", RANGES "|" INTEGERS, false},
    {" min max ", NULL, "-inf|+inf|0|1|(2|100", RANGES "|" DOUBLES, false},

    {" group groupname ", NULL, "group|group|group|other", TEXTS, true},
    {" consumer consumername ", NULL, "a|b", TEXTS, false},
    {" id ", " xreadgroup ", ">|>|0|1-1", IDS, false},
    {" id ", " xread ", "$|+|0|2-1", IDS, false},
    {" id last-id ", " xadd xsetid ", "200-1|300|1900000000000-1", IDS, false},
    {" start ", " stream ", "-|0|2-1|(1-1", IDS, false},
    {" end ", " stream ", "+|+|3|(100-1", IDS, false},
    {" id max-deleted-id ", NULL, "1-1|2-1|3-1|100-1|0", IDS, false},
    {" threshold ", NULL, "0|2|100", INTEGERS "|" IDS, false},
    {" min-idle-time ", NULL, "0|0|10", INTEGERS, false},

    {" script ", NULL, "return 1|" OTHER_SCRIPTS, CALLING_SCRIPTS "|" TEXTS, false},
    {" sha1 ", NULL, "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", TEXTS, true}, /* of "return 1" */
    {" function ", NULL, "library_ro|library_ro|library", TEXTS, true},
    {" library-name ", NULL, "library|other", TEXTS, false},
    {" function-code ", NULL, LIBRARY("library") "|" LIBRARY("other"),
     "#!lua|#!lua name=|#!lua name=a\n|#!|" TEXTS, false},
    {" serialized-value ", " scripting ", "@functions", "@dump|" TEXTS, false},
    {" serialized-value ", NULL, "@dump", "@functions|" TEXTS, false},
    {" arg ", NULL, "a|1", DOUBLES "|" TEXTS, false},

    {" start end stop index rank increment decrement ", NULL, "0|1|2|5|140|-1|-3|-6", INTEGERS "|inf|1e308", false},
    {" integer ", NULL, "0|1|1|2|3|10|200", INTEGERS, false},
    {" double ", NULL, "0|1|-1|2.5|100", DOUBLES, false},
    {" string ", NULL, "a|b|1|2|100|new", TEXTS, false},
};

/* These make the keys that the values above name. */
static const char *const FIRST_COMMANDS[] = {
    "mset|string|some text|number|10|highest|9223372036854775807|lowest|-9223372036854775808|float|1e308|empty|",
    "setrange|long|70000|x", "set|expiring|5|px|900", "set|expired|5|px|1",
    "rpush|list|a|b|1|a|2",
    "hset|hash|a|9223372036854775807|b|-9223372036854775808|1|1e308|2|text",
    "hset|expiring-hash|a|1|b|2|1|3|2|4", "hpexpire|expiring-hash|1|fields|1|a", "hexpire|expiring-hash|1|fields|2|b|1",
    "sadd|set|a|b|1", "sadd|number-set|1|2|9223372036854775807|-9223372036854775808",
    "zadd|zset|-inf|a|inf|b|1e308|1|0|2|-0|100", "zadd|equal-zset|0|a|0|b|0|1|0|2|0|",
    "geoadd|geo|13.4|52.5|a|13.5|52.4|b|0|0|100", "geoadd|geo|180|85.05112878|1|-180|-85.05112878|2",
    "pfadd|sparse|a|b",
    "xadd|stream|1-1|a|1", "xadd|stream|2-1|a|2|b|3", "xadd|stream|3-1|b|4", "xadd|stream|4-1|a|5",
    "xgroup|create|stream|group|0", "xreadgroup|group|group|a|count|3|streams|stream|>", "xdel|stream|2-1",
    "xgroup|create|large-stream|group|0", "xreadgroup|group|group|b|count|130|streams|large-stream|>",
    "xgroup|create|empty-stream|group|$|mkstream",
    "xadd|last-stream|18446744073709551615-18446744073709551614|a|1", "xgroup|create|last-stream|group|0",
    "script|load|return 1", "function|load|" LIBRARY("library"),
};
/* clang-format on */

/* ---- Drawing ---- */

static uint64_t random_state;

void any_seed(uint64_t seed)
{
    random_state = seed;
}

size_t any_below(size_t bound)
{
    assert(bound > 0);
    return (size_t)(store_next_random(&random_state) % bound);
}

bool any_one_in(size_t count)
{
    return any_below(count) == 0;
}

static struct text one_of(const char *choices)
{
    size_t count = 1;
    for (const char *bar = strchr(choices, '|'); bar != NULL; bar = strchr(bar + 1, '|'))
        count++;
    for (size_t skipped = any_below(count); skipped > 0; skipped--)
        choices = strchrnul(choices, '|') + 1;
    return (struct text){(const uint8_t *)choices, strcspn(choices, "|")};
}

static void add(struct words *words, struct text word)
{
    if (words->count < ANY_WORDS_MAX)
        words->list[words->count++] = word;
}

static void insert(struct words *words, size_t at, struct text word)
{
    add(words, word);
    memmove(words->list + at + 1, words->list + at, (words->count - 1 - at) * sizeof *words->list);
    words->list[at] = word;
}

/* ---- The keys ---- */

static uint8_t noise[LONG_BYTES];
static char numbers[LARGE_COUNT + 1][4]; /* each in decimal */

static struct payload {
    uint8_t bytes[2 * LONG_BYTES];
    size_t size;
} dumped_key, dumped_functions;

static void run_line(const char *line)
{
    cr_assert_neq(twins_ask(line)[0], '-', "%s: %s", line, twins_answer());
}

/* Makes a key of LARGE_COUNT elements. width: how many words an element has. */
static void fill_large(enum store_op op, const char *key, size_t width)
{
    struct text arguments[1 + 2 * LARGE_COUNT] = {text_from(key)};
    for (size_t i = 0; i < width * LARGE_COUNT; i++)
        arguments[1 + i] = text_from(numbers[i / width]);
    twins_run_op(op, arguments, 1 + width * LARGE_COUNT);
    cr_assert_eq(twins.answer.bytes[0], ':', "%s", key);
}

static void fill_large_stream(void)
{
    for (size_t i = 1; i <= LARGE_COUNT; i++) {
        char line[50];
        snprintf(line, sizeof line, "xadd|large-stream|%zu-1|a|%zu", i, i);
        run_line(line);
    }
}

/* Makes a HyperLogLog in Redis's dense format: a head of 16 bytes without a cached count, and 12 KiB of registers. */
static void fill_dense(void)
{
    uint8_t value[16 + 12 * 1024] = {'H', 'Y', 'L', 'L', [15] = 0x80};
    memcpy(value + 16, noise, sizeof value - 16);
    twins_run_op(STORE_SET, (struct text[]){text_from("dense"), {value, sizeof value}}, 2);
}

/* Keeps the last answer, if that is a bulk string. */
static void keep_answer(struct payload *payload)
{
    struct text rest = text_from_buffer(&twins.answer);
    text_take_until(&rest, '\n');
    payload->size = rest.size > 0 ? rest.size - strlen("\r\n") : 0;
    cr_assert_leq(payload->size, sizeof payload->bytes);
    memcpy(payload->bytes, rest.bytes, payload->size);
}

void any_fill(void)
{
    for (size_t i = 0; i < sizeof noise; i += sizeof(uint64_t))
        memcpy(noise + i, &(uint64_t){store_next_random(&random_state)}, sizeof(uint64_t));
    for (size_t i = 0; i <= LARGE_COUNT; i++)
        snprintf(numbers[i], sizeof numbers[i], "%zu", i);
    fill_large(STORE_RPUSH, "large-list", 1);
    fill_large(STORE_HSET, "large-hash", 2);
    fill_large(STORE_SADD, "large-set", 1);
    fill_large(STORE_ZADD, "large-zset", 2);
    fill_large_stream();
    fill_dense();
    for (size_t i = 0; i < COUNT_OF(FIRST_COMMANDS); i++)
        run_line(FIRST_COMMANDS[i]);
    twins_run_op(STORE_DUMP, (struct text[]){one_of(EVERY_KEY)}, 1);
    keep_answer(&dumped_key);
    run_line("function|dump");
    keep_answer(&dumped_functions);
}

/* ---- Commands ---- */

struct drawing {
    const struct command_doc *doc;
    struct words *words;
    size_t repeats;        /* how often an argument is repeated, if the syntax allows that */
    size_t extreme_one_in; /* one in this many values is extreme */
};

struct spaced {
    char chars[40]; /* a word with a space before and after it */
};

static struct spaced spaced(struct text word)
{
    struct spaced result = {" "};
    cr_assert(word.size + strlen("  ") < sizeof result.chars);
    memcpy(result.chars + 1, word.bytes, word.size);
    result.chars[1 + word.size] = ' ';
    return result;
}

static bool is_in_scope(const struct values *row, const struct command_doc *doc)
{
    if (row->scope == NULL)
        return true;
    struct spaced name = spaced(text_from(doc->name)), group = spaced(text_from(doc->group));
    return strstr(row->scope, name.chars) != NULL || strstr(row->scope, group.chars) != NULL;
}

static const struct values *values_for(const struct command_doc *doc, const struct doc_argument *argument)
{
    struct spaced name = spaced(argument->name);
    struct spaced type = spaced(argument->type.size > 0 ? argument->type : text_from(type_of(argument)));
    for (const struct values *row = VALUES; row < VALUES + COUNT_OF(VALUES); row++)
        if ((strstr(row->names, name.chars) != NULL || strstr(row->names, type.chars) != NULL) && is_in_scope(row, doc))
            return row;
    return &VALUES[COUNT_OF(VALUES) - 1];
}

static struct text text_of(const struct drawing *drawing, struct text choice)
{
    if (!text_begins(choice, "@"))
        return choice;
    if (text_is(choice, "@repeats"))
        return text_from(numbers[drawing->repeats]);
    if (text_is(choice, "@dump"))
        return (struct text){dumped_key.bytes, dumped_key.size};
    if (text_is(choice, "@functions"))
        return (struct text){dumped_functions.bytes, dumped_functions.size};
    if (text_is(choice, "@binary"))
        return (struct text){(const uint8_t *)"\0\xff\r\n\0", 5};
    return (struct text){noise, text_is(choice, "@long") && drawing->repeats < LARGE_COUNT ? LONG_BYTES : MEDIUM_BYTES};
}

static struct text any_value(const struct drawing *drawing)
{
    static const char *const LISTS[] = {INTEGERS, DOUBLES, IDS, RANGES, TEXTS, TEXTS, EVERY_KEY};
    return text_of(drawing, one_of(LISTS[any_below(COUNT_OF(LISTS))]));
}

static struct text value_for(const struct drawing *drawing, const struct doc_argument *argument)
{
    const struct values *values = values_for(drawing->doc, argument);
    if (!any_one_in(drawing->extreme_one_in * (values->must_fit ? 4 : 1)))
        return text_of(drawing, one_of(values->usual));
    return any_one_in(8) ? any_value(drawing) : text_of(drawing, one_of(values->extreme));
}

static void add_one_of(const struct drawing *drawing, struct text alternatives);

static void add_argument(const struct drawing *drawing, const struct doc_argument *argument)
{
    bool is_counted = text_is(argument->name, "key") && argument->is_multiple; /* numkeys promises these */
    if (argument->is_optional && any_one_in(is_counted ? 8 : 2))
        return;
    size_t count = argument->is_multiple ? drawing->repeats : 1;
    for (size_t i = 0; i < count; i++) {
        if (argument->token.size > 0 && (i == 0 || argument->repeats_token))
            add(drawing->words, argument->token);
        if (argument->inner.size > 0)
            add_one_of(drawing, argument->inner);
        else if (argument->name.size > 0)
            add(drawing->words, value_for(drawing, argument));
    }
}

static void add_one_of(const struct drawing *drawing, struct text alternatives)
{
    for (size_t skipped = any_below(alternative_count(alternatives)); skipped > 0; skipped--)
        take_until(&alternatives, '|');
    for (struct text sequence = take_until(&alternatives, '|'); sequence.size > 0;) {
        struct doc_argument argument = take_argument(&sequence);
        add_argument(drawing, &argument);
    }
}

/* Returns a word of another drawing of the same command, such as an option that contradicts one of this drawing. */
static struct text related_word(const struct drawing *drawing)
{
    static struct words words;
    struct drawing other = *drawing;
    other.words = &words;
    for (words.count = 0; words.count == 0;)
        add_one_of(&other, text_from(drawing->doc->syntax));
    return words.list[any_below(words.count)];
}

/* Cuts the command short, or replaces or adds an argument. first: the position of the first argument. */
static void break_form(const struct drawing *drawing, size_t first)
{
    struct words *words = drawing->words;
    size_t at = first + any_below(words->count - first), way = any_below(5);
    if (way == 0)
        words->count = at;
    else if (way == 1)
        words->list[at] = any_value(drawing);
    else
        insert(words, at + 1, way == 2 ? any_value(drawing) : related_word(drawing));
}

static const struct command_doc *doc_of(const struct command *command)
{
    const struct command_doc *doc = DOCS;
    while (doc < DOCS + DOC_COUNT && strcmp(doc->name, command->name) != 0)
        doc++;
    cr_assert(doc < DOCS + DOC_COUNT, "command_docs.def lacks %s", command->name);
    return doc;
}

void any_command(const struct command *command, struct words *words)
{
    static const size_t EXTREME_ONE_IN[] = {100, 4, 2, 1};
    struct drawing drawing = {.doc = doc_of(command), .words = words};
    drawing.repeats = any_one_in(100) ? LARGE_COUNT : 1 + any_below(3);
    drawing.extreme_one_in = EXTREME_ONE_IN[any_below(COUNT_OF(EXTREME_ONE_IN))];
    words->count = 0;
    for (struct text name = text_from(command->name); name.size > 0;)
        add(words, text_take_until(&name, '|'));
    size_t first = words->count;
    if (drawing.doc->syntax[0] != '\0')
        add_one_of(&drawing, text_from(drawing.doc->syntax));
    if (words->count > first && any_one_in(10))
        break_form(&drawing, first);
}

void any_script_around(struct words *words)
{
    bool is_function = any_one_in(6);
    insert(words, 0, text_from(is_function ? "fcall" : "eval"));
    insert(words, 1, one_of(is_function ? "library" : CALLING_SCRIPTS));
    insert(words, 2, text_from("0"));
}
