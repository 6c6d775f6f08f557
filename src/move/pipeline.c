#include "move/pipeline.h"

#include <inttypes.h>
#include <string.h>

#include "move/report.h"
#include "resp/reply.h"

#define COMMAND_BYTES (64 * 1024) /* a command of pipeline_extend() ends beyond either limit */
#define COMMAND_WORDS 4000
#define FLUSH_BYTES   (512 * 1024) /* two such portions are on their way */

struct question {
    uint64_t database;
    int64_t expiry_ms;
    size_t name_size;
    enum meaning meaning;
};

/* ---- Answers ---- */

static bool says_exists(enum meaning meaning, struct answer answer)
{
    if (meaning == MEANS_EXISTS)
        return answer.number > 0;
    if (answer.type == '-')
        return meaning == MEANS_STORED &&
               (text_begins(answer.text, "BUSYKEY") || text_begins(answer.text, "ERR Library '"));
    return meaning == MEANS_STORED && (answer.type == ':' || answer.type == '$') && answer.number <= 0;
}

static void take_answer(struct pipeline *pipeline, const struct rdb_key *key, enum meaning meaning)
{
    char name[REPORT_NAME_MAX];
    struct answer answer = remote_take(pipeline->remote);
    for (int64_t left = answer.type == '*' ? answer.number : 0; left > 0 && !pipeline->remote->failed; left--) {
        struct answer element = remote_take(pipeline->remote); /* of XCLAIM or FUNCTION LIST */
        left += element.type == '*' && element.number > 0 ? element.number : 0;
    }
    if (says_exists(meaning, answer)) {
        if (pipeline->see_existing != NULL)
            pipeline->see_existing(pipeline->context, key);
        pipeline->existing_count++;
    } else if (answer.type == '-' && !text_begins(answer.text, "ERR no such key")) { /* it expired before its RENAME */
        if (pipeline->evictable == NULL ||
            !evictable_excuses(pipeline->evictable, key, meaning == MEANS_NOTHING, answer.text))
            remote_refuse(pipeline->remote, report_name(key->database, key->name, name), answer.text);
    } else if (meaning == MEANS_EXISTS && pipeline->see_missing != NULL) {
        pipeline->see_missing(pipeline->context, key);
    }
}

/* Sends the gathered commands, and then takes the answers to the portion before them. */
static void flush(struct pipeline *pipeline)
{
    struct mailraft_buffer sent = pipeline->sent;
    if (pipeline->only_records)
        return;
    remote_flush(pipeline->remote);
    for (size_t at = 0; at < sent.size && !pipeline->remote->failed;) {
        struct question question;
        memcpy(&question, sent.bytes + at, sizeof question);
        struct rdb_key key = {question.database,
                              {sent.bytes + at + sizeof question, question.name_size},
                              .expiry_ms = question.expiry_ms};
        take_answer(pipeline, &key, question.meaning);
        pipeline->accepted_count += !pipeline->remote->failed;
        at += sizeof question + question.name_size;
    }
    pipeline->sent = pipeline->gathered;
    pipeline->gathered = sent;
    buffer_clear(&pipeline->gathered);
}

/* ---- Commands ---- */

static void note_question(struct pipeline *pipeline, struct text name, int64_t expiry_ms, enum meaning meaning)
{
    const struct question question = {pipeline->database, expiry_ms, name.size, meaning};
    pipeline->command_count++;
    mailraft_buffer_put(&pipeline->gathered, &question, sizeof question);
    mailraft_buffer_put(&pipeline->gathered, name.bytes, name.size);
    if (pipeline->remote->out.size >= FLUSH_BYTES || pipeline->gathered.size >= FLUSH_BYTES / 4)
        flush(pipeline);
}

static void end_extended(struct pipeline *pipeline)
{
    if (pipeline->command == NULL)
        return;
    pipeline->command = NULL;
    reply_put_array(&pipeline->remote->out, pipeline->word_count);
    mailraft_buffer_put(&pipeline->remote->out, pipeline->words.bytes, pipeline->words.size);
    note_question(pipeline, (struct text){pipeline->subject.bytes, pipeline->subject.size}, pipeline->expiry_ms,
                  MEANS_NOTHING);
}

static void prepare(struct pipeline *pipeline, const struct rdb_key *key)
{
    end_extended(pipeline);
    if (pipeline->has_selected && pipeline->database == key->database)
        return;
    pipeline->has_selected = true;
    pipeline->database = key->database;
    if (key->database == RDB_LIBRARIES)
        return;
    pipeline->databases |= 1u << key->database % 32;
    remote_say(pipeline->remote, "SELECT %" PRIu64, key->database);
    note_question(pipeline, key->name, RDB_STAYS, MEANS_NOTHING);
}

void pipeline_put(struct pipeline *pipeline, const struct rdb_key *key, enum meaning meaning, const struct text *words,
                  size_t count)
{
    prepare(pipeline, key);
    remote_put(pipeline->remote, words, count);
    note_question(pipeline, key->name, key->expiry_ms, meaning);
}

static void add_words(struct pipeline *pipeline, const struct text *words, size_t count)
{
    for (size_t i = 0; i < count; i++)
        reply_put_bulk(&pipeline->words, words[i].bytes, words[i].size);
    pipeline->word_count += count;
}

void pipeline_extend(struct pipeline *pipeline, const struct rdb_key *key, const char *command,
                     const struct text *first, const struct text *words, size_t count)
{
    bool is_large = words[0].size > COMMAND_BYTES || words[count - 1].size > COMMAND_BYTES;
    if (pipeline->command != command || pipeline->database != key->database || is_large) {
        prepare(pipeline, key);
        pipeline->command = command;
        pipeline->expiry_ms = key->expiry_ms;
        pipeline->word_count = 0;
        buffer_clear(&pipeline->words);
        buffer_clear(&pipeline->subject);
        mailraft_buffer_put(&pipeline->subject, key->name.bytes, key->name.size);
        add_words(pipeline, (struct text[]){text_from(command)}, 1);
        add_words(pipeline, first, first != NULL);
    }
    add_words(pipeline, words, count);
    if (pipeline->words.size >= COMMAND_BYTES || pipeline->word_count >= COMMAND_WORDS)
        end_extended(pipeline);
}

void pipeline_advance(struct pipeline *pipeline)
{
    end_extended(pipeline);
    flush(pipeline);
}

bool pipeline_finish(struct pipeline *pipeline)
{
    pipeline_advance(pipeline);
    flush(pipeline);
    buffer_fini(&pipeline->gathered);
    buffer_fini(&pipeline->sent);
    buffer_fini(&pipeline->words);
    buffer_fini(&pipeline->subject);
    return !pipeline->remote->failed;
}
