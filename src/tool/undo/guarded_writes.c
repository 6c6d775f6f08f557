#include "tool/undo/guarded_writes.h"

#include <inttypes.h>

#include "base/clock.h"
#include "move/report.h"
#include "move/sender.h"
#include "resp/reply.h"
#include "tool/roster.h"

#define BATCH_KEYS     4000
#define BATCH_BYTES    (4 * 1024 * 1024)
#define KEY_BYTES      64 /* in a request, beside a key's name and command */
#define ATTEMPTS_MAX   20 /* for a single key that no client writes */
#define LEADER_WAIT_US 10000000

struct write {
    uint64_t database;
    size_t at; /* in `bytes`, where the next three follow each other */
    size_t name_size, temporary_size, commands_size;
    int command_count;
    bool expires, is_over;
};

bool guarded_find_leader(struct undo *undo)
{
    struct tool *tool = undo->tool;
    for (int64_t end_us = clock_now_us() + LEADER_WAIT_US;; tool_sleep_ms(10)) {
        undo->newest_index = 0;
        if (!undo_ask_cluster(undo))
            return false;
        if (undo->asks_leader)
            return true;
        if (clock_now_us() > end_us)
            return error_raise(&tool->err, &NETWORK_ERROR,
                               "The leader cannot be reached from here. Check mailraft status, or pass the leader's "
                               "address with --url");
        json_object_put(roster_ask(tool));
        contact_move_on(tool);
    }
}

/* ---- The batch ---- */

static void add_command(struct guarded_writes *writes, struct write *write, const struct text *words, size_t count)
{
    size_t size = writes->bytes.size;
    reply_put_array(&writes->bytes, count);
    for (size_t i = 0; i < count; i++)
        reply_put_bulk(&writes->bytes, words[i].bytes, words[i].size);
    write->commands_size += writes->bytes.size - size;
    write->command_count++;
}

/* A temporary key may expire before its rename. The present value must then go, too. */
void guarded_add(void *context, const struct rdb_key *key, const struct text *words, size_t count)
{
    struct guarded_writes *writes = context;
    struct text temporary = text_is(words[0], "rename") ? words[1] : text_from("");
    struct write write = {key->database, writes->bytes.size, key->name.size, temporary.size,
                          .expires = key->expiry_ms != RDB_STAYS};
    mailraft_buffer_put(&writes->bytes, key->name.bytes, key->name.size);
    mailraft_buffer_put(&writes->bytes, temporary.bytes, temporary.size);
    if (temporary.size > 0 && write.expires)
        add_command(writes, &write, (struct text[]){text_from("DEL"), key->name}, 2);
    add_command(writes, &write, words, count);
    mailraft_buffer_put(&writes->writes, &write, sizeof write);
}

bool guarded_are_full(struct guarded_writes *writes)
{
    size_t count = writes->writes.size / sizeof(struct write), bytes = writes->bytes.size + count * KEY_BYTES;
    return count >= BATCH_KEYS || bytes >= BATCH_BYTES ||
           !capacity_takes(&writes->capacity, bytes + SENDER_SMALL_BYTES + SENDER_SMALL_BYTES / 2);
}

static struct rdb_key key_of(const struct guarded_writes *writes, const struct write *write)
{
    return (struct rdb_key){write->database, .name = {writes->bytes.bytes + write->at, write->name_size}};
}

/* ---- One attempt ---- */

struct attempt {
    struct guarded_writes *writes;
    struct remote *remote;
    struct write *begin, *end;
};

/* Ends the writes that a client has overtaken. Returns how many are left. */
static size_t drop_overtaken(const struct attempt *attempt)
{
    struct guarded_writes *writes = attempt->writes;
    size_t left = 0;
    for (struct write *write = attempt->begin; write < attempt->end; write++) {
        const struct rdb_key key = key_of(writes, write);
        if (!write->is_over && (write->is_over = writes->is_overtaken(writes->context, &key)))
            writes->note(writes->context, &key, false);
        left += !write->is_over;
    }
    return left;
}

/* Returns how many commands it has sent. */
static int select_database(struct remote *remote, const struct write *write, uint64_t *selected)
{
    if (write->database == *selected)
        return 0;
    remote_say(remote, "SELECT %" PRIu64, *selected = write->database);
    return 1;
}

static bool expect_all(struct remote *remote, int count)
{
    while (count-- > 0)
        remote_expect(remote);
    return !remote->failed;
}

static bool watch(const struct attempt *attempt)
{
    uint64_t selected = UINT64_MAX;
    int count = 1;
    remote_say(attempt->remote, "UNWATCH");
    for (const struct write *write = attempt->begin; write < attempt->end; write++)
        if (!write->is_over) {
            count += select_database(attempt->remote, write, &selected) + 1;
            remote_put(attempt->remote, (struct text[]){text_from("WATCH"), key_of(attempt->writes, write).name}, 2);
        }
    return expect_all(attempt->remote, count);
}

static void take_results(const struct attempt *attempt)
{
    struct remote *remote = attempt->remote;
    uint64_t selected = UINT64_MAX;
    for (struct write *write = attempt->begin; write < attempt->end && !remote->failed; write++) {
        char name[REPORT_NAME_MAX];
        const struct rdb_key key = key_of(attempt->writes, write);
        if (write->is_over)
            continue;
        for (int i = write->command_count + (write->database != selected); i > 0; i--) {
            struct answer answer = remote_take(remote);
            if (answer.type == '-' && !(write->expires && answer_is_error(answer, "ERR no such key")))
                remote_refuse(remote, report_name(key.database, key.name, name), answer.text);
        }
        selected = write->database;
        write->is_over = true;
        attempt->writes->note(attempt->writes->context, &key, true);
    }
}

/* Leaves the writes open if a watched key has changed. */
static bool execute(const struct attempt *attempt)
{
    struct remote *remote = attempt->remote;
    const uint8_t *bytes = attempt->writes->bytes.bytes;
    uint64_t selected = UINT64_MAX;
    int count = 1;
    remote_say(remote, "MULTI");
    for (const struct write *write = attempt->begin; write < attempt->end; write++)
        if (!write->is_over) {
            count += select_database(remote, write, &selected) + write->command_count;
            mailraft_buffer_put(&remote->out, bytes + write->at + write->name_size + write->temporary_size,
                                write->commands_size);
        }
    remote_say(remote, "EXEC");
    if (expect_all(remote, count) && remote_expect(remote).number > 0)
        take_results(attempt);
    return !remote->failed;
}

/* A new connection has lost the watches, and only the leader knows the last index. */
static bool try_once(const struct attempt *attempt)
{
    struct undo *undo = attempt->writes->undo;
    const struct contact *contact = undo->tool->contact;
    if (!guarded_find_leader(undo) || !watch(attempt))
        return false;
    uint64_t connection = contact->connection_count;
    if (!guarded_find_leader(undo) || !undo_play(undo, attempt->writes->observer))
        return false;
    return drop_overtaken(attempt) == 0 || contact->connection_count != connection || execute(attempt);
}

/* ---- The whole ---- */

static bool write_all(struct attempt attempt)
{
    for (int failures = 0; drop_overtaken(&attempt) > 0;) {
        if (failures == ATTEMPTS_MAX)
            return error_raise(&attempt.writes->undo->tool->err, &NETWORK_ERROR, "A transaction keeps failing");
        if (failures++ > 1 && attempt.end - attempt.begin > 1) {
            struct attempt first = attempt, second = attempt;
            first.end = second.begin = attempt.begin + (attempt.end - attempt.begin) / 2;
            return write_all(first) && write_all(second);
        }
        if (!try_once(&attempt))
            return false;
    }
    return true;
}

/* After a failure, the connection is in an unknown state, so this takes a new one. */
static void delete_temporaries(const struct attempt *all, bool has_failed)
{
    struct tool *tool = all->writes->undo->tool;
    const struct mailraft_error cause = tool->err;
    uint64_t selected = UINT64_MAX;
    int count = 0;
    for (const struct write *write = all->begin; write < all->end; write++) {
        const struct text temporary = {all->writes->bytes.bytes + write->at + write->name_size, write->temporary_size};
        if (temporary.size > 0 && has_failed && count == 0)
            contact_move_on(tool);
        if (temporary.size == 0 || contact_connect(tool) == NULL)
            continue;
        count += select_database(all->remote, write, &selected) + 1;
        remote_put(all->remote, (struct text[]){text_from("DEL"), temporary}, 2);
    }
    expect_all(all->remote, count);
    if (has_failed)
        tool->err = cause;
}

bool guarded_commit(struct guarded_writes *writes)
{
    if (writes->writes.size == 0)
        return true;
    struct write *list = (void *)writes->writes.bytes;
    size_t count = writes->writes.size / sizeof *list;
    const struct attempt all = {writes, &writes->undo->tool->contact->remote, list, list + count};
    bool good = !all.remote->failed && write_all(all);
    delete_temporaries(&all, !good);
    buffer_clear(&writes->writes);
    buffer_clear(&writes->bytes);
    return good && !all.remote->failed;
}

void guarded_fini(struct guarded_writes *writes)
{
    buffer_fini(&writes->writes);
    buffer_fini(&writes->bytes);
}
