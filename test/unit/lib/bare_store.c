#include "unit/lib/bare_store.h"

#include <sodium.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "check.h"
#include "data/tidy.h"
#include "redis/commands/commands.h"
#include "store/feature.h"

#define WORDS_MAX 64

struct store_call bare;
uint64_t bare_hash_mask;
bool bare_untidy;
uint64_t bare_worked, bare_visited;

static struct mailraft_buffer out;
static char answer[1024 * 1024];

/* Replaces libsodium's function. Without a mask, no test could find two keys with the same hash. */
int crypto_shorthash(unsigned char *hash, const unsigned char *in, unsigned long long size, const unsigned char *key)
{
    int result = crypto_shorthash_siphash24(hash, in, size, key);
    if (bare_hash_mask != 0)
        bytes_put_u64(hash, bytes_get_u64(hash) & bare_hash_mask);
    return result;
}

void bare_open(void)
{
    bare_hash_mask = 0;
    bare_untidy = false;
    static const uint8_t secret[KEYSPACE_SECRET_BYTES] = "sixteen letters";
    bare = (struct store_call){
        .databases = databases_new(),
        .out = &out,
        .awaited = true,
        .answer_bytes_max = SIZE_MAX,
        .work_max = WORK_MAX,
        .index = 1,
        .time_us = BARE_NOW_US,
        .wall_offset_us = BARE_LEAD_US,
        .feature_level = FEATURE_HIGHEST,
        .limit = UINT64_MAX,
    };
    databases_set_secret(bare.databases, secret);
    bare_select(0);
}

void bare_select(size_t number)
{
    bare.keyspace = databases_at(bare.databases, number);
}

void bare_close(void)
{
    bare_hash_mask = 0;
    databases_free(bare.databases);
    buffer_fini(&out);
}

struct text bare_text(const char *chars)
{
    return (struct text){(const uint8_t *)chars, strlen(chars)};
}

enum store_op bare_op(struct text name)
{
    const struct command *command = command_find(name);
    return command != NULL ? command->op : 0;
}

void bare_run(enum store_op op, const struct text *arguments, size_t count)
{
    const struct store_operation *operation = &STORE_OPERATIONS[op];
    struct store_call call = bare;
    cr_assert(op > 0 && !operation->script);
    call.index = operation->read ? 0 : ++bare.index;
    databases_set_moment(bare.databases, (struct moment){bare.index, bare.time_us});
    if (!bare_untidy) {
        databases_tidy(bare.databases, 4096);
        databases_tidy_fields(bare.databases, 4096);
    }
    size_t keys = keyspace_count(bare.keyspace), bytes = databases_bytes(bare.databases);
    uint64_t digest = databases_digest(bare.databases);
    call.arguments = arguments;
    call.count = count;
    buffer_clear(&out);
    store_run(op, &call);
    cr_assert(call.must_answer || out.size <= STORE_TINY_ANSWER_BYTES || call.feature_level < FEATURE_ANSWERS ||
                  databases_digest(bare.databases) == digest,
              "%s has changed the data, and its answer could be dropped", operation->name);
    bare_worked = call.worked - bare.worked;
    bare_visited = call.visited - bare.visited;
    bool is_costly = store_op_is_costly(op);
    for (size_t i = 0; i < count; i++)
        is_costly |= store_option_is_costly(op, call.arguments[i]);
    cr_assert(bare_worked == 0 || is_costly, "%s counts work", operation->name);
    cr_assert(!operation->read || (keyspace_count(bare.keyspace) == keys && databases_bytes(bare.databases) == bytes));
    keys += op == STORE_SMOVE; /* it may add a key, although Redis does not count it as growing */
    cr_assert(operation->grows || keyspace_count(bare.keyspace) <= keys);
}

const char *bare_ask_op(enum store_op op, const struct text *arguments, size_t count)
{
    size_t size = 0;
    bare_run(op, arguments, count);
    cr_assert_lt(out.size, sizeof answer);
    for (size_t i = 0; i < out.size; i++)
        if (out.bytes[i] != '\r')
            answer[size++] = out.bytes[i] != '\n' ? (char)out.bytes[i] : ' ';
    answer[size > 0 ? size - 1 : 0] = '\0';
    return answer;
}

const char *bare_ask(const char *words)
{
    struct text arguments[WORDS_MAX];
    size_t count = 0;
    for (const char *word = words, *end; word != NULL; word = *end == ' ' ? end + 1 : NULL) {
        end = strchrnul(word, ' ');
        cr_assert_lt(count, (size_t)WORDS_MAX);
        arguments[count++] = (struct text){(const uint8_t *)word, (size_t)(end - word)};
        if (end - word == 2 && memcmp(word, "''", 2) == 0)
            arguments[count - 1] = (struct text){NULL, 0};
    }
    const struct command *command = command_of(arguments, count, &out); /* finds subcommands, too */
    return bare_ask_op(command != NULL ? command->op : bare_op(arguments[0]), arguments + 1, count - 1);
}
