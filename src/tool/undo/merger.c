#include "tool/undo/merger.h"

#include <stdio.h>

#include "rdb/input.h"

#define BATCH_BYTES (64 * 1024)
#define BATCH_WORDS 1000
#define HEAD_WORDS  8
#define WORD        text_from

/* KEYS: the key, and the hash. ARGV: the type, the position of the batch, the expiry or 0, and the elements. HINCRBY
 * and PEXPIREAT are tried first, so that a user without those rights adds nothing. */
static const char SCRIPT[] =
    "local key, kind, found = KEYS[1], ARGV[1], redis.call('TYPE', KEYS[1]).ok\n"
    "if found ~= kind and found ~= 'none' then return 0 end\n"
    "local width, counted = kind == 'zset' and 2 or 1, redis.call('HINCRBY', KEYS[2], key, 0) - ARGV[2]\n"
    "if counted < 0 then return 0 end\n"
    "local from = 4 + counted * width\n"
    "if from > #ARGV then return 1 end\n"
    "if found == 'none' and ARGV[3] ~= '0' then redis.call('PEXPIREAT', key, ARGV[3]) end\n"
    "if kind == 'zset' then redis.call('ZADD', key, 'NX', unpack(ARGV, from))\n"
    "else redis.call(kind == 'set' and 'SADD' or 'RPUSH', key, unpack(ARGV, from)) end\n"
    "redis.call('HINCRBY', KEYS[2], key, (#ARGV + 1 - from) / width)\n"
    "if found == 'none' and ARGV[3] ~= '0' then redis.call('PEXPIREAT', key, ARGV[3]) end\n"
    "return 1\n";

bool merger_takes(enum rdb_type type)
{
    return type == RDB_LIST || type == RDB_SET || type == RDB_ZSET;
}

/* A batch is refused if the one before it was. So the answer to the last one shows whether all were added. */
static void send_batch(struct merger *merger, enum meaning meaning)
{
    const struct rdb_key *key = &merger->key;
    const size_t *sizes = (const void *)merger->sizes.bytes, count = merger->sizes.size / sizeof *sizes;
    char position[RDB_DIGITS_MAX], expiry[RDB_DIGITS_MAX];
    struct text words[HEAD_WORDS + BATCH_WORDS] = {
        WORD("EVAL"),
        WORD(SCRIPT),
        WORD("2"),
        key->name,
        merger->progress,
        WORD(key->type == RDB_ZSET ? "zset" : rdb_type_name(key->type)),
        rdb_digits(position, (int64_t)merger->sent),
        rdb_digits(expiry, key->expiry_ms != RDB_STAYS ? key->expiry_ms : 0)};
    for (size_t i = 0, at = 0; i < count; at += sizes[i++])
        words[HEAD_WORDS + i] = sizes[i] > 0 ? (struct text){merger->bytes.bytes + at, sizes[i]} : WORD("");
    pipeline_put(merger->pipeline, key, meaning, words, HEAD_WORDS + count);
    merger->sent += key->type == RDB_ZSET ? count / 2 : count;
    buffer_clear(&merger->bytes);
    buffer_clear(&merger->sizes);
}

static void add_word(struct merger *merger, struct text word)
{
    mailraft_buffer_put(&merger->bytes, word.bytes, word.size);
    mailraft_buffer_put(&merger->sizes, &word.size, sizeof word.size);
}

static bool begin(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct merger *merger = context;
    (void)err;
    merger->key = *key;
    merger->sent = 0;
    return true;
}

static bool take_element(void *context, const struct rdb_part *element, struct mailraft_error *err)
{
    struct merger *merger = context;
    char score[32];
    size_t count = merger->sizes.size / sizeof(size_t);
    (void)err; /* the remote has it */
    if (count + 2 > BATCH_WORDS || (count > 0 && merger->bytes.size + element->name.size > BATCH_BYTES))
        send_batch(merger, MEANS_NOTHING);
    if (merger->key.type == RDB_ZSET) {
        snprintf(score, sizeof score, "%.17g", element->score);
        add_word(merger, WORD(score));
    }
    add_word(merger, element->name);
    return !merger->pipeline->remote->failed;
}

static bool end(void *context, struct mailraft_error *err)
{
    struct merger *merger = context;
    (void)err;
    send_batch(merger, MEANS_STORED);
    return !merger->pipeline->remote->failed;
}

struct rdb_sink merger_sink(struct merger *merger)
{
    return (struct rdb_sink){.context = merger, .begin = begin, .part = take_element, .end = end};
}

void merger_fini(struct merger *merger)
{
    buffer_fini(&merger->bytes);
    buffer_fini(&merger->sizes);
}
