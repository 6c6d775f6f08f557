#include "move/sender.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "move/holding.h"
#include "move/stream_sender.h"
#include "rdb/format.h"

#define SMALL_BYTES SENDER_SMALL_BYTES
#define BATCH_KEYS  256 /* limits the keys that await a rename, because they cannot be evicted */
#define PART_PREFIX "mailraft-move:part:"
#define WORD        text_from

static void put(struct sender *sender, enum meaning meaning, const struct text *words, size_t count)
{
    pipeline_put(sender->pipeline, &sender->key, meaning, words, count);
}

static void place(struct sender *sender, const struct rdb_key *key, const struct text *words, size_t count)
{
    if (sender->place != NULL)
        sender->place(sender->context, key, words, count);
    else
        pipeline_put(sender->pipeline, key, MEANS_STORED, words, count);
}

/* ---- Temporary names ---- */

/* The header of an entry in sender->unnamed. The key's name and its temporary name follow. */
struct unnamed_key {
    uint64_t database;
    int64_t expiry_ms;
    size_t name_size, temporary_size;
    uint64_t commands; /* the entry's next step is due when the server has accepted this many */
    bool keeps, is_renamed;
};

/* Takes the first entry from a view of sender->unnamed, and returns its temporary name. */
static struct text take_unnamed(struct text *rest, struct unnamed_key *head)
{
    memcpy(head, rest->bytes, sizeof *head);
    struct text temporary = {rest->bytes + sizeof *head + head->name_size, head->temporary_size};
    *rest = text_behind(*rest, sizeof *head + head->name_size + head->temporary_size);
    return temporary;
}

static void put_rename(struct sender *sender, struct unnamed_key *head, struct text temporary)
{
    struct text name = {temporary.bytes - head->name_size, head->name_size};
    const struct rdb_key key = {head->database, name, .expiry_ms = head->expiry_ms};
    place(sender, &key, (struct text[]){WORD(head->keeps ? "RENAMENX" : "RENAME"), temporary, name}, 3);
    if (sender->place == NULL)
        pipeline_put(sender->pipeline, &key, MEANS_NOTHING, (struct text[]){WORD("DEL"), temporary}, 2);
    head->commands = pipeline_commands(sender->pipeline);
    head->is_renamed = true;
    names_remove(&sender->awaiting, head->database, temporary);
}

/* Renames the keys whose parts were accepted, and forgets those whose rename was. */
static void rename_accepted(struct sender *sender)
{
    struct mailraft_buffer *unnamed = &sender->unnamed;
    size_t kept = 0;
    if (sender->accepted_count == sender->pipeline->accepted_count || sender->pipeline->remote->failed)
        return;
    sender->accepted_count = sender->pipeline->accepted_count;
    sender->recent_count = sender->recent_bytes = 0;
    for (struct text rest = text_from_buffer(unnamed); rest.size > 0;) {
        struct unnamed_key head;
        struct text temporary = take_unnamed(&rest, &head);
        bool is_due = head.commands <= sender->accepted_count;
        if (is_due && head.is_renamed)
            continue;
        if (is_due)
            put_rename(sender, &head, temporary);
        memcpy(unnamed->bytes + kept, &head, sizeof head);
        memmove(unnamed->bytes + kept + sizeof head, temporary.bytes - head.name_size, head.name_size + temporary.size);
        kept += sizeof head + head.name_size + temporary.size;
    }
    unnamed->size = kept;
}

void sender_flush(struct sender *sender)
{
    if (sender->unnamed.size > 0 && pipeline_finish(sender->pipeline))
        rename_accepted(sender);
}

/* The name depends on the key alone. So a second run replaces what an interrupted one has left. For a user who
 * has only a prefix of keys, it begins with the key's own name. */
static struct text begin_large(struct sender *sender)
{
    struct text name = sender->key.name;
    buffer_clear(&sender->temporary);
    if (sender->lacks_names || sender->builds_in_place)
        mailraft_buffer_put(&sender->temporary, name.bytes, name.size);
    if (!sender->builds_in_place)
        buffer_print(&sender->temporary, PART_PREFIX "%016" PRIx64, bytes_checksum(name.bytes, name.size));
    if (names_have(&sender->awaiting, sender->key.database, text_from_buffer(&sender->temporary)))
        sender_flush(sender); /* a source can have a name twice, for example in two shards while a slot moves */
    sender->is_large = sender->has_built = true;
    put(sender, MEANS_NOTHING, (struct text[]){WORD("DEL"), text_from_buffer(&sender->temporary)}, 2);
    return text_from_buffer(&sender->temporary);
}

static void end_large(struct sender *sender)
{
    char digits[RDB_DIGITS_MAX];
    const struct rdb_key *key = &sender->key;
    struct text temporary = text_from_buffer(&sender->temporary), date = rdb_digits(digits, key->expiry_ms);
    if (key->expiry_ms != RDB_STAYS)
        put(sender, MEANS_NOTHING, (struct text[]){WORD("PEXPIREAT"), temporary, date}, 3);
    if (sender->builds_in_place)
        return;
    const struct unnamed_key head = {
        key->database,         key->expiry_ms, key->name.size, temporary.size, pipeline_commands(sender->pipeline),
        .keeps = sender->keeps};
    mailraft_buffer_put(&sender->unnamed, &head, sizeof head);
    mailraft_buffer_put(&sender->unnamed, key->name.bytes, key->name.size);
    mailraft_buffer_put(&sender->unnamed, temporary.bytes, temporary.size);
    names_add(&sender->awaiting, key->database, temporary);
    sender->recent_bytes += sender->key_bytes;
    if (!sender->has_room && sender->recent_bytes > SMALL_BYTES)
        sender_flush(sender);
    else if (++sender->recent_count >= BATCH_KEYS)
        pipeline_advance(sender->pipeline);
}

/* ---- Strings ---- */

static void send_small_string(struct sender *sender, struct text value)
{
    static const char MSET[] = "MSET";
    char digits[RDB_DIGITS_MAX];
    struct text words[6] = {WORD("SET"), sender->key.name, value};
    size_t count = 3;
    if (sender->keeps)
        words[count++] = WORD("NX");
    if (sender->key.expiry_ms != RDB_STAYS) {
        words[count++] = WORD("PXAT");
        words[count++] = rdb_digits(digits, sender->key.expiry_ms);
    }
    if (count == 3 && sender->place == NULL)
        pipeline_extend(sender->pipeline, &sender->key, MSET, NULL, words + 1, 2);
    else
        place(sender, &sender->key, words, count);
}

static void send_large_string(struct sender *sender, struct text value)
{
    struct text temporary = begin_large(sender);
    for (size_t at = 0; at < value.size; at += SMALL_BYTES) {
        struct text piece = {value.bytes + at, value.size - at < SMALL_BYTES ? value.size - at : SMALL_BYTES};
        put(sender, MEANS_NOTHING, (struct text[]){WORD("APPEND"), temporary, piece}, 3);
        rename_accepted(sender);
    }
}

static void send_library(struct sender *sender, struct text code)
{
    struct text words[] = {WORD("FUNCTION"), WORD("LOAD"), sender->keeps ? code : WORD("REPLACE"), code};
    put(sender, MEANS_STORED, words, sender->keeps ? 3 : 4);
}

/* ---- Collections ---- */

static struct text end_payload(struct sender *sender)
{
    struct rdb_sink sink = rdb_writer_sink(&sender->writer);
    sink.end(sink.context, NULL);
    return (struct text){sender->writer.out.bytes, sender->writer.out.size};
}

static void send_small_collection(struct sender *sender, struct text payload)
{
    char digits[RDB_DIGITS_MAX];
    struct text date = rdb_digits(digits, sender->key.expiry_ms != RDB_STAYS ? sender->key.expiry_ms : 0);
    struct text words[] = {WORD("RESTORE"), sender->key.name, date, payload, WORD("ABSTTL"), WORD("REPLACE")};
    place(sender, &sender->key, words, sender->keeps ? 5 : 6);
}

static void send_field_expiry(struct sender *sender, const struct rdb_part *field)
{
    char digits[RDB_DIGITS_MAX];
    int64_t date_ms = (int64_t)(field->time_ms < RDB_FIELD_EXPIRY_MAX ? field->time_ms : RDB_FIELD_EXPIRY_MAX);
    struct text date = rdb_digits(digits, sender->date_of != NULL ? holding_field_date(date_ms) : date_ms);
    put(sender, MEANS_NOTHING,
        (struct text[]){WORD("HPEXPIREAT"), text_from_buffer(&sender->temporary), date, WORD("FIELDS"), WORD("1"),
                        field->name},
        6);
}

static void send_element(struct sender *sender, const struct rdb_part *element)
{
    static const char *const COMMANDS[] = {
        [RDB_LIST] = "RPUSH", [RDB_SET] = "SADD", [RDB_HASH] = "HSET", [RDB_ZSET] = "ZADD"};
    enum rdb_type type = sender->key.type;
    char score[32];
    struct text words[] = {element->name, element->value}, temporary = text_from_buffer(&sender->temporary);
    if (type == RDB_ZSET) {
        words[0] = (struct text){(uint8_t *)score, (size_t)snprintf(score, sizeof score, "%.17g", element->score)};
        words[1] = element->name;
    }
    pipeline_extend(sender->pipeline, &sender->key, COMMANDS[type], &temporary, words, type >= RDB_HASH ? 2 : 1);
    if (element->time_ms != 0)
        send_field_expiry(sender, element);
}

static void begin_with_payload(struct sender *sender)
{
    struct text temporary = begin_large(sender), payload = end_payload(sender);
    if (sender->has_payload)
        put(sender, MEANS_NOTHING, (struct text[]){WORD("RESTORE"), temporary, WORD("0"), payload}, 4);
}

/* Gathers a payload. If it becomes large, it is the beginning of the key, and commands add the other elements. A large
 * element gets a command of its own, because it may just fit into a request. */
static void take_collected(struct sender *sender, const struct rdb_part *part)
{
    bool is_stream = sender->key.type == RDB_STREAM;
    if (!is_stream && part->name.size + part->value.size > SMALL_BYTES) {
        begin_with_payload(sender);
        send_element(sender, part);
        return;
    }
    rdb_writer_sink(&sender->writer).part(&sender->writer, part, NULL);
    sender->has_payload = true;
    sender->is_disputed |= is_stream && rdb_is_disputed(part);
    if (!is_stream && sender->writer.out.size > SMALL_BYTES)
        begin_with_payload(sender);
}

/* ---- The sink ---- */

static bool begin(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct sender *sender = context;
    struct rdb_sink sink = rdb_writer_sink(&sender->writer);
    sender->key = *key;
    if (sender->date_of != NULL && key->expiry_ms != RDB_STAYS)
        sender->key.expiry_ms = sender->date_of(key->expiry_ms);
    sender->is_large = sender->is_disputed = sender->has_payload = false;
    sender->key_bytes = 0;
    if (key->has_expiring_fields || (sender->lacks_restore && key->type != RDB_STRING && key->type != RDB_STREAM))
        begin_large(sender);
    buffer_clear(&sender->writer.out);
    return sink.begin(sink.context, key, err);
}

static bool take_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct sender *sender = context;
    (void)err; /* the remote has it */
    sender->key_bytes += part->name.size + part->value.size + 1;
    rename_accepted(sender);
    if (sender->key.database == RDB_LIBRARIES)
        send_library(sender, part->name);
    else if (sender->key.type == RDB_STRING)
        (part->name.size <= SMALL_BYTES ? send_small_string : send_large_string)(sender, part->name);
    else
        (sender->is_large ? send_element : take_collected)(sender, part);
    return !sender->pipeline->remote->failed;
}

static bool end(void *context, struct mailraft_error *err)
{
    struct sender *sender = context;
    if (sender->key.type != RDB_STRING && !sender->is_large) {
        struct text payload = end_payload(sender);
        sender->key_bytes = payload.size;
        bool needs_commands = payload.size > SMALL_BYTES || sender->is_disputed || sender->lacks_restore;
        if (sender->key.type != RDB_STREAM || !needs_commands)
            send_small_collection(sender, payload);
        else if (!stream_send(sender->pipeline, &sender->key, begin_large(sender), payload, err))
            return false;
    }
    if (sender->is_large)
        end_large(sender);
    return !sender->pipeline->remote->failed;
}

bool sender_forget_key(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err)
{
    struct sender *sender = context;
    if (sender->is_large)
        put(sender, MEANS_NOTHING, (struct text[]){WORD("DEL"), text_from_buffer(&sender->temporary)}, 2);
    return rdb_writer_sink(&sender->writer).lack(&sender->writer, key, what, err) && !sender->pipeline->remote->failed;
}

/* Neither request can succeed. A server checks the right to the command before that to the key, and names it. */
void sender_learn_rights(struct sender *sender)
{
    struct remote *remote = sender->pipeline->remote;
    remote_say(remote, "RESTORE " PART_PREFIX " -1 none");
    remote_say(remote, "RENAME " PART_PREFIX " " PART_PREFIX);
    struct text refusal = remote_take(remote).text;
    sender->lacks_restore = text_begins(refusal, "ERR unknown command") ||
                            (text_begins(refusal, "NOPERM") && text_contains(refusal, "'restore'"));
    sender->lacks_names = text_begins(remote_take(remote).text, "NOPERM");
}

struct rdb_sink sender_sink(struct sender *sender)
{
    return (struct rdb_sink){.context = sender, .begin = begin, .part = take_part, .end = end};
}

static void put_deletion(struct remote *remote, uint64_t database, struct text name)
{
    remote_say(remote, "SELECT %" PRIu64, database);
    remote_put(remote, (struct text[]){WORD("DEL"), name}, 2);
}

/* Returns whether the server has replied at all. */
static bool delete_temporaries(struct sender *sender)
{
    struct remote *remote = sender->pipeline->remote;
    struct unnamed_key head;
    bool has_replied = false;
    if (sender->is_large)
        put_deletion(remote, sender->key.database, text_from_buffer(&sender->temporary));
    for (struct text rest = text_from_buffer(&sender->unnamed); rest.size > 0;) {
        struct text temporary = take_unnamed(&rest, &head);
        put_deletion(remote, head.database, temporary);
    }
    remote_say(remote, "QUIT");
    while (remote_take(remote).type != 0)
        has_replied = true;
    return has_replied;
}

/* Tries the same connection first, so that the deletion comes behind all commands that are under way. */
void sender_clean_up(struct sender *sender, const struct client_settings *server)
{
    struct remote *remote = sender->pipeline->remote;
    const struct mailraft_error cause = *remote->err;
    if (!remote->failed || cause.os_errno == EAGAIN || (!sender->is_large && sender->unnamed.size == 0))
        return;
    remote->failed = false;
    buffer_clear(&remote->out);
    if (!delete_temporaries(sender) && server != NULL) {
        remote_disconnect(remote);
        remote_connect(remote, server);
        delete_temporaries(sender);
    }
    *remote->err = cause;
}

void sender_fini(struct sender *sender)
{
    rdb_writer_fini(&sender->writer);
    buffer_fini(&sender->temporary);
    buffer_fini(&sender->unnamed);
    names_fini(&sender->awaiting);
}
