#include "move/fetch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "data/keyspace.h"
#include "move/aof/aof.h"
#include "move/libraries.h"
#include "move/names.h"
#include "move/report.h"
#include "rdb/format.h"
#include "rdb/rdb_reader.h"
#include "resp/number.h"
#include "storage/snapshot.h"
#include "store/exporter.h"

#define MARK_BYTES    40 /* of the text that ends RDB whose size was not known */
#define PAGE_NAMES    "500"
#define DATABASES_MAX 4096 /* that are tried, because a proxy may accept each SELECT */

/* Keys on their way into a spool. */
struct filling {
    struct spool *spool;
    struct rdb_writer writer;
    struct choice choice;
    struct rdb_sink sink;
    struct meter meter;
    struct mailraft_error *err;
    bool failed;
};

static void show(struct meter *meter, const struct spool *spool)
{
    if (meter_show(meter, spool->size))
        remotes_keep_alive(spool->streams);
}

static void begin_filling(struct filling *filling, const struct plan *plan, const char *name)
{
    filling->failed = !spool_create(filling->spool, name, filling->err);
    filling->choice = (struct choice){plan, rdb_writer_sink(&filling->writer), .names_lacks = true,
                                      .lacking = &filling->spool->lacking};
    filling->sink = choice_sink(&filling->choice);
    filling->meter = meter_begin("Fetching", 0);
    rdb_writer_begin_file(&filling->writer);
}

static void drain(struct filling *filling, bool all)
{
    filling->failed = filling->failed || !spool_drain(filling->spool, &filling->writer, all, filling->err);
    show(&filling->meter, filling->spool);
}

static bool end_filling(struct filling *filling)
{
    rdb_writer_end_file(&filling->writer);
    drain(filling, true);
    rdb_writer_fini(&filling->writer);
    filling->spool->lacks = filling->choice.lacks;
    return !filling->failed;
}

static void end_shard(struct filling *filling, const struct shard *shard)
{
    struct choice *choice = &filling->choice;
    if (choice->skipped > 0 && !filling->failed)
        filling->failed = !shard_confirm_skipped(shard, choice->plan, filling->err);
    if (choice->skipped > 0 && !filling->failed)
        report_line("Skipped keys=%" PRIu64 " of %s, because they are in slots that other shards own", choice->skipped,
                    shard->name);
    choice->skipped = 0;
}

/* ---- Files ---- */

static bool read_backup(void *context, void *bytes, size_t size, size_t *got, struct mailraft_error *err)
{
    const struct spool *file = context;
    ssize_t step = 1;
    for (*got = 0; *got < size && step > 0; *got += (size_t)step)
        if ((step = read(file->fd, (uint8_t *)bytes + *got, size - *got)) < 0)
            return error_raise_os(err, &STORAGE_ERROR, "Couldn't read %s", file->name);
    return true;
}

static bool fetch_backup(const struct plan *plan, struct spool *file, struct spool *spool, struct mailraft_error *err)
{
    const struct snapshot_source source = {file->name, read_backup, file};
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    struct snapshot head = {.index = 0};
    struct filling filling = {.spool = spool, .err = err};
    const uint8_t *bytes;
    size_t size;
    begin_filling(&filling, plan, file->name);
    struct exporter *exporter = exporter_new(filling.sink);
    filling.failed = filling.failed || !snapshot_reader_open_source(reader, &source, &head, err);
    for (bool last = false; !filling.failed && !last; drain(&filling, false))
        filling.failed = !snapshot_reader_next(reader, &bytes, &size, &last, err) ||
                         !exporter_read(exporter, bytes, size, last, err);
    exporter_free(exporter);
    snapshot_reader_close(reader);
    memory_free(reader);
    snapshot_fini(&head);
    return end_filling(&filling);
}

/* file: is closed if its name is that of a folder. */
static bool fetch_append_only(const struct plan *plan, const struct spool *file, struct spool *spool,
                              struct mailraft_error *err)
{
    struct filling filling = {.spool = spool, .err = err};
    begin_filling(&filling, plan, file->name);
    struct replay *replay = replay_new(plan, filling.sink);
    filling.failed = filling.failed || !(file->fd < 0 ? aof_read_folder(file->name, replay, err)
                                                      : aof_read_file(file, plan->leaves_out, replay, err));
    for (bool last = false; !filling.failed && !last; drain(&filling, false))
        filling.failed = !replay_show(replay, &last, err);
    replay_free(replay);
    return end_filling(&filling);
}

static bool fetch_file(const struct plan *plan, const char *path, struct spool *spool, struct mailraft_error *err)
{
    char magic[4];
    if (aof_is_folder(path))
        return fetch_append_only(plan, &(struct spool){.name = path, .fd = -1}, spool, err);
    if (!spool_open(spool, path, err))
        return false;
    bool is_backup =
        pread(spool->fd, magic, sizeof magic, 0) == sizeof magic && memcmp(magic, "SNAP", sizeof magic) == 0;
    if (!is_backup && !aof_is_file(spool))
        return true;
    struct spool file = *spool;
    bool good = is_backup ? fetch_backup(plan, &file, spool, err) : fetch_append_only(plan, &file, spool, err);
    spool_close(&file);
    return good;
}

/* ---- A server, as its replica ---- */

enum sync { SYNC_REFUSED, SYNC_FULL, SYNC_CONTINUES };

/* Passes the empty lines that a server sends each second while it prepares its data, and keeps the other streams alive.
 * The waiting connection must stay silent, because Redis begins only when it has been idle for
 * repl-diskless-sync-delay. */
static void await_line(struct remote *remote, struct remotes streams)
{
    for (struct text next; (next = remote_peek(remote, 1)).size > 0 && next.bytes[0] == '\n'; remote_pass(remote, 1)) {
        report_progress("Waiting for the snapshot of %s", remote->name);
        for (size_t i = 0; i < streams.count; i++)
            if (&streams.list[i] != remote)
                remotes_keep_alive((struct remotes){&streams.list[i], 1});
    }
}

/* Asks for the stream behind a place, or with an empty history for all data. Updates the place. If the server refuses,
 * *refusal has its error, and the remote has not failed. streams: are kept alive meanwhile. */
static enum sync ask_to_sync(struct remote *remote, struct place *place, struct remotes streams, struct text *refusal)
{
    char line[128];
    bool is_new = place->history[0] == '\0';
    remote_say(remote, "REPLCONF capa eof capa psync2");
    remote_say(remote, "REPLCONF version 9.0.0"); /* otherwise Valkey sends only what its version 8 can hold */
    remote_take(remote);                          /* a server may refuse these two, and still know the next */
    remote_take(remote);
    remote_say(remote, "PSYNC %s %" PRId64, is_new ? "?" : place->history, is_new ? -1 : place->offset + 1);
    await_line(remote, streams);
    struct answer answer = remote_take(remote);
    *refusal = answer.text;
    if (answer.type != '+')
        return SYNC_REFUSED;
    snprintf(line, sizeof line, "%.*s", (int)answer.text.size, (const char *)answer.text.bytes);
    struct text history = text_from(strchrnul(line, ' '));
    if (history.size > sizeof place->history - 1)
        memcpy(place->history, history.bytes + 1, sizeof place->history - 1);
    if (text_begins(answer.text, "CONTINUE"))
        return SYNC_CONTINUES;
    const char *offset = strrchr(line, ' ');
    return offset != NULL && number_read(text_from(offset + 1), &place->offset) ? SYNC_FULL : SYNC_REFUSED;
}

static void refuse_following(struct remote *stream, struct text refusal)
{
    remote_refuse(stream, "PSYNC, so --follow cannot work. Stop all writes to it, and copy it without --follow",
                  refusal);
}

bool fetch_continue(struct remote *stream, struct place *place)
{
    struct text refusal;
    enum sync sync = ask_to_sync(stream, place, (struct remotes){NULL, 0}, &refusal);
    if (sync == SYNC_REFUSED)
        refuse_following(stream, refusal);
    return sync == SYNC_CONTINUES;
}

/* The true offset would satisfy WAIT, and FAILOVER would choose us as the new primary. No write ends at the offset 1,
 * and no primary is ever there, not even a new one. */
void fetch_acknowledge(struct remote *stream)
{
    remote_say(stream, "REPLCONF ACK 1");
    remote_try_flush(stream);
}

/* Asks as redis-cli --rdb does, because mailraft has no PSYNC. Returns whether the file follows. */
static bool ask_for_rdb(struct remote *remote)
{
    remote_say(remote, "REPLCONF capa eof rdb-only 1");
    if (remote_take(remote).type != '+')
        return false;
    remote_say(remote, "SYNC");
    struct text first = remote_peek(remote, 1);
    if (remote->failed || first.bytes[0] != '-')
        return !remote->failed;
    remote_take(remote);
    return false;
}

/* Copies bytes up to a mark. The server sends nothing behind the mark until we acknowledge it. */
static void copy_marked(struct remote *remote, struct spool *spool, const uint8_t *mark)
{
    struct meter meter = meter_begin("Fetching", 0);
    for (size_t least = MARK_BYTES; !remote->failed; least = MARK_BYTES + 1) {
        struct text bytes = remote_peek(remote, least);
        if (remote->failed)
            return;
        bytes.size -= MARK_BYTES;
        bool has_ended = memcmp(bytes.bytes + bytes.size, mark, MARK_BYTES) == 0;
        remote->failed = !spool_append(spool, bytes, remote->err);
        remote_pass(remote, bytes.size + (has_ended ? MARK_BYTES : 0));
        show(&meter, spool);
        if (has_ended)
            return;
    }
}

static void copy_counted(struct remote *remote, struct spool *spool, uint64_t size)
{
    struct meter meter = meter_begin("Fetching", size);
    while (spool->size < size && !remote->failed) {
        struct text bytes = remote_peek(remote, 1);
        bytes.size = bytes.size < size - spool->size ? bytes.size : size - spool->size;
        remote->failed = remote->failed || !spool_append(spool, bytes, remote->err);
        remote_pass(remote, bytes.size);
        show(&meter, spool);
    }
}

static bool take_rdb(struct remote *remote, struct spool *spool)
{
    uint8_t mark[MARK_BYTES];
    int64_t size;
    await_line(remote, spool->streams);
    struct text line = remote_take_line(remote);
    if (text_begins(line, "$EOF:") && line.size == strlen("$EOF:") + MARK_BYTES)
        copy_marked(remote, spool, memcpy(mark, line.bytes + strlen("$EOF:"), MARK_BYTES));
    else if (text_begins(line, "$") && number_read((struct text){line.bytes + 1, line.size - 1}, &size) && size >= 0)
        copy_counted(remote, spool, (uint64_t)size);
    else if (!remote->failed)
        remote_refuse(remote, "the request for its data", line);
    return !remote->failed;
}

/* Returns the database that is selected where the stream goes on behind this RDB. A primary begins with a SELECT there,
 * but a replica only passes on the stream that it gets. */
static int64_t selected_database(const struct spool *spool)
{
    uint8_t head[1024]; /* the field is among the first ones */
    struct mailraft_buffer name = {.bytes = NULL}, value = {.bytes = NULL};
    struct mailraft_error ignored; /* copy_check() reports any damage */
    ssize_t size = pread(spool->fd, head, sizeof head, (off_t)strlen("REDIS0010"));
    struct rdb_input input = {{head, size > 0 ? (size_t)size : 0}, .unpacked_left = UINT16_MAX, .err = &ignored};
    int64_t database = 0;
    while (rdb_take_number(&input, 1) == RDB_AUX) {
        bool is_wanted = text_equals(rdb_take_string(&input, &name), text_from("repl-stream-db"));
        struct text digits = rdb_take_string(&input, &value);
        if (is_wanted)
            number_read(digits, &database);
    }
    buffer_fini(&name);
    buffer_fini(&value);
    return database;
}

/* ---- A server, key by key ---- */

bool fetch_select(struct remote *remote, uint64_t database)
{
    remote_say(remote, "SELECT %" PRIu64, database);
    struct answer answer = remote_take(remote);
    if (answer.type == '-' && !text_begins(answer.text, "ERR"))
        remote_refuse(remote, "SELECT", answer.text);
    if (answer.type == '-' && database > 0)
        return false;
    remote_say(remote, "DBSIZE");
    return remote_expect(remote).number > 0;
}

void fetch_names(struct remote *remote, void (*each)(void *context, const struct text *names, size_t count),
                 void *context)
{
    struct words names = {.count = 0};
    struct mailraft_buffer cursor = {.bytes = NULL};
    buffer_print(&cursor, "0");
    do {
        remote_put(
            remote,
            (struct text[]){text_from("SCAN"), text_from_buffer(&cursor), text_from("COUNT"), text_from(PAGE_NAMES)},
            4);
        remote_expect(remote);
        struct text next = remote_expect(remote).text;
        buffer_clear(&cursor);
        mailraft_buffer_put(&cursor, next.bytes, next.size);
        remote_take_words(remote, &names);
        each(context, names.list, names.count);
    } while (!text_is(text_from_buffer(&cursor), "0") && !remote->failed);
    buffer_fini(&cursor);
    words_fini(&names);
}

struct scan {
    struct filling filling;
    struct remote *remote;
    const struct slot_view *slots;
    uint64_t database;
    bool has_dump, has_dates; /* the server knows DUMP; PEXPIRETIME */
    struct names seen;
    int64_t name_count;           /* that SCAN has shown in this database, chosen or not */
    struct mailraft_buffer asked; /* the struct text of each name of the present page that is fetched */
};

/* The probe's key may belong to another shard. A user with a prefix may not use that key, but its refusal then does not
 * name the command. */
bool fetch_knows(struct remote *remote, const char *command)
{
    remote_say(remote, "%s mailraft-move:probe", command);
    struct answer answer = remote_take(remote);
    return answer.type != '-' || text_begins(answer.text, "MOVED ") || text_begins(answer.text, "ASK ") ||
           text_begins(answer.text, "CLUSTERDOWN") ||
           (text_begins(answer.text, "NOPERM") && !text_contains(answer.text, " to run "));
}

static bool show_value(struct scan *scan, struct rdb_key key, struct text value)
{
    const struct rdb_sink *sink = &scan->filling.sink;
    struct mailraft_error *err = scan->remote->err;
    char name[REPORT_NAME_MAX];
    if (!scan->has_dump)
        return sink->begin(sink->context, &key, err) &&
               sink->part(sink->context, &(struct rdb_part){RDB_ELEMENT, .name = value}, err) &&
               sink->end(sink->context, err);
    if (!rdb_is_payload(value))
        error_raise(err, &DAMAGED_ERROR, "its checksum is wrong");
    else if (rdb_read_payload(value, key, &(uint64_t){UINT64_MAX}, sink, err))
        return true;
    return error_prefix(err, "Couldn't read %s", report_name(key.database, key.name, name));
}

/* A shard shows a key in a slot that it is importing only after ASKING. */
static void ask_about(struct scan *scan, const char *command, struct text name)
{
    if (slot_set_has_key(&scan->slots->importing, name))
        remote_say(scan->remote, "ASKING");
    remote_put(scan->remote, (struct text[]){text_from(command), name}, 2);
}

static struct answer take_about(struct scan *scan, struct text name)
{
    char about[REPORT_NAME_MAX];
    if (slot_set_has_key(&scan->slots->importing, name))
        remote_expect(scan->remote);
    struct answer answer = remote_take(scan->remote);
    if (answer.type == '-')
        remote_refuse(scan->remote, report_name(scan->database, name, about), answer.text);
    return answer;
}

static void take_key(struct scan *scan, struct text name)
{
    struct remote *remote = scan->remote;
    int64_t time_ms = take_about(scan, name).number;
    struct rdb_key key = {scan->database, name, RDB_STRING, .expiry_ms = time_ms < 0 ? RDB_STAYS : time_ms};
    if (time_ms >= 0 && !scan->has_dates && ckd_add(&key.expiry_ms, time_ms, clock_wall_us() / 1000))
        key.expiry_ms = RDB_STAYS - 1;
    struct answer value = take_about(scan, name);
    if (remote->failed || value.number < 0 || time_ms < -1) /* the key is gone */
        return;
    scan->filling.failed = !show_value(scan, key, value.text);
    drain(&scan->filling, false);
    remote->failed = scan->filling.failed;
}

static void take_page(void *context, const struct text *names, size_t count)
{
    struct scan *scan = context;
    buffer_clear(&scan->asked);
    scan->name_count += (int64_t)count;
    remotes_keep_alive(scan->filling.spool->streams);
    for (size_t i = 0; i < count; i++) {
        if (!choice_takes(scan->filling.choice.plan, scan->database, names[i]) ||
            !names_put(&scan->seen, scan->database, names[i], (struct text){NULL, 0}))
            continue;
        if (slot_set_has_key(&scan->slots->foreign, names[i])) {
            scan->filling.choice.skipped++;
            continue;
        }
        ask_about(scan, scan->has_dates ? "PEXPIRETIME" : "PTTL", names[i]);
        ask_about(scan, scan->has_dump ? "DUMP" : "GET", names[i]);
        mailraft_buffer_put(&scan->asked, &names[i], sizeof *names);
    }
    const struct text *asked = (const void *)scan->asked.bytes;
    for (size_t i = 0; i < scan->asked.size / sizeof *asked; i++)
        take_key(scan, asked[i]);
}

/* Returns a count that INFO keyspace has for a database, such as "keys", or 0. */
static int64_t count_in(struct text keyspace, uint64_t database, const char *name)
{
    char line[32];
    int64_t count = 0;
    snprintf(line, sizeof line, "db%" PRIu64, database);
    for (struct text pairs = remote_info_value(keyspace, line); pairs.size > 0;) {
        struct text pair = text_take_until(&pairs, ',');
        if (text_equals_string(text_take_until(&pair, '='), name))
            number_read(pair, &count);
    }
    return count;
}

/* Returns how many databases are worth trying. INFO lists those with keys. If it is refused, SELECT finds the end. */
static uint64_t count_databases(struct text keyspace)
{
    uint64_t count = DATABASE_COUNT;
    while (keyspace.size > 0) {
        struct text line = text_take_until(&keyspace, '\n'), name = text_take_until(&line, ':');
        int64_t database;
        if (text_begins(name, "db") && number_read(text_behind(name, 2), &database) && (uint64_t)database >= count)
            count = (uint64_t)database + 1;
    }
    return count;
}

static int64_t count_keys(struct remote *remote)
{
    remote_say(remote, "DBSIZE");
    return remote_take(remote).number; /* 0 if it is refused */
}

/* A proxy may scan only one of its servers, and some servers show a user only its own keys. Keys that expire are not
 * missed, because a replica counts them until its primary deletes them. */
static void scan_database(struct scan *scan, int64_t expiring)
{
    struct remote *remote = scan->remote;
    const struct plan *plan = scan->filling.choice.plan;
    int64_t before = count_keys(remote);
    scan->name_count = 0;
    fetch_names(remote, take_page, scan);
    int64_t after = count_keys(remote), least = before < after ? before : after;
    if (!remote->failed && scan->name_count < least - expiring && plan->matches.count == 0 && !plan->takes_incomplete)
        remote->failed =
            !error_raise(remote->err, &SERVER_ERROR,
                         "%s reports %" PRId64 " keys in database %" PRIu64 ", but SCAN returns only %" PRId64
                         ". Select the visible keys with --match, or accept a partial copy with --incomplete",
                         remote->name, least, scan->database, scan->name_count);
}

/* Selects the scan's database. Returns false if it does not exist, or is closed to the user. has_keys: INFO says so. */
static bool enter_database(struct scan *scan, bool has_keys)
{
    struct remote *remote = scan->remote;
    char about[128];
    if (scan->database == 0) /* it comes first, and the connection begins there */
        return true;
    remote_say(remote, "SELECT %" PRIu64, scan->database);
    struct answer answer = remote_take(remote);
    bool is_error = text_begins(answer.text, "ERR");
    if (answer.type != '-' || (is_error && !has_keys))
        return answer.type == '+';
    if ((is_error || text_begins(answer.text, "NOPERM")) && scan->filling.choice.plan->takes_incomplete) {
        if (has_keys)
            report_line("The keys of database %" PRIu64 " are not copied, because %s rejected SELECT: %.*s",
                        scan->database, remote->name, (int)answer.text.size, (const char *)answer.text.bytes);
        return false;
    }
    snprintf(about, sizeof about,
             "access to database %" PRIu64 " (select other databases with --db, or use --incomplete)", scan->database);
    remote_refuse(remote, about, answer.text);
    return false;
}

static void scan_databases(struct scan *scan)
{
    const struct plan *plan = scan->filling.choice.plan;
    struct mailraft_buffer info = {.bytes = NULL};
    remote_say(scan->remote, "INFO keyspace");
    struct text answer = remote_take(scan->remote).text;
    bool is_listed = text_begins(answer, "# Keyspace");
    mailraft_buffer_put(&info, answer.bytes, is_listed ? answer.size : 0);
    struct text keyspace = text_from_buffer(&info);
    uint64_t end = is_listed ? count_databases(keyspace) : DATABASES_MAX;
    for (; scan->database < end && !scan->remote->failed; scan->database++) {
        if (!choice_takes_database(plan, scan->database) ||
            (is_listed && scan->database > 0 && count_in(keyspace, scan->database, "keys") == 0))
            continue;
        if (enter_database(scan, is_listed))
            scan_database(scan, count_in(keyspace, scan->database, "expires"));
        else if (scan->database >= DATABASE_COUNT && !is_listed)
            break;
    }
    buffer_fini(&info);
}

static bool fetch_by_scan(const struct shards *shards, size_t shard, struct remote *remote, struct remotes streams,
                          struct spool *spool)
{
    const struct plan *plan = shards->plan;
    struct scan scan = {{.spool = spool, .err = remote->err}, remote, .slots = &shards->list[shard].slots};
    report_line("Reading %s key by key. Do not write to it until this has finished.", remote->name);
    scan.has_dump = fetch_knows(remote, "DUMP");
    scan.has_dates = fetch_knows(remote, "PEXPIRETIME");
    if (remote->failed)
        return false;
    begin_filling(&scan.filling, plan, shards->side->name);
    spool->streams = streams;
    remote->failed = scan.filling.failed;
    libraries_fetch(remote, &scan.filling.sink, plan->takes_incomplete || !choice_takes_libraries(plan));
    scan_databases(&scan);
    names_fini(&scan.seen);
    buffer_fini(&scan.asked);
    scan.filling.failed |= remote->failed;
    end_shard(&scan.filling, &shards->list[shard]);
    return end_filling(&scan.filling);
}

/* ---- All shards ---- */

struct fetching {
    struct filling filling; /* has the spool and the error. The rest is used only by gather_shards() */
    struct shards *shards;
    struct remotes streams; /* are kept alive */
    struct place *places;   /* NULL, unless the streams are to be those of these shards */
    bool has_scanned;

    struct names libraries; /* that the shards so far have had, each with its code */
    struct rdb_key key;
};

static bool spool_rdb(const struct fetching *fetching, struct remote *remote, struct spool *spool)
{
    if (!spool_create(spool, fetching->shards->side->name, remote->err))
        return false;
    spool->streams = fetching->streams;
    return take_rdb(remote, spool);
}

static bool fetch_with_stream(const struct fetching *fetching, size_t shard, struct spool *spool)
{
    struct remote *stream = &fetching->streams.list[shard];
    struct place *place = &fetching->places[shard];
    struct text refusal;
    *place = (struct place){.offset = 0};
    shard_open(stream, &fetching->shards->list[shard], 0, fetching->filling.err);
    if (ask_to_sync(stream, place, fetching->streams, &refusal) != SYNC_FULL)
        refuse_following(stream, refusal);
    if (stream->failed || !spool_rdb(fetching, stream, spool))
        return false;
    place->database = selected_database(spool);
    return true;
}

static bool fetch_shard(struct fetching *fetching, size_t shard, struct spool *spool)
{
    const struct plan *plan = fetching->shards->plan;
    struct remote remote;
    struct text refusal;
    if (fetching->places != NULL)
        return fetch_with_stream(fetching, shard, spool);
    shard_open(&remote, &fetching->shards->list[shard], 0, fetching->filling.err);
    bool good = false;
    if (!plan->scans && (ask_to_sync(&remote, &(struct place){.offset = 0}, fetching->streams, &refusal) == SYNC_FULL ||
                         (text_begins(refusal, "ERR unknown command") && ask_for_rdb(&remote)))) {
        good = spool_rdb(fetching, &remote, spool);
    } else if (!remote.failed) {
        fetching->has_scanned = true;
        remote_allow_idling(&remote);
        good = fetch_by_scan(fetching->shards, shard, &remote, fetching->streams, spool);
    }
    remote_close(&remote);
    return good;
}

static bool begin_gathered(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct fetching *fetching = context;
    struct rdb_writer *writer = &fetching->filling.writer;
    fetching->key = *key;
    return key->database == RDB_LIBRARIES || rdb_writer_sink(writer).begin(writer, key, err);
}

/* Each shard has its own copy of a library. The first one is taken, and the others must be equal. */
static bool gather_library(struct fetching *fetching, const struct rdb_part *code, struct mailraft_error *err)
{
    struct rdb_sink sink = rdb_writer_sink(&fetching->filling.writer);
    const struct rdb_key *key = &fetching->key;
    char name[REPORT_NAME_MAX];
    struct text known = tree_get(&fetching->libraries.tree, 0, key->name);
    if (known.size > 0)
        return text_equals(known, code->name) || fetching->shards->plan->takes_incomplete ||
               error_raise(
                   err, &SERVER_ERROR,
                   "The shards have different versions of %s. Use --incomplete to copy the first shard's version",
                   report_name(key->database, key->name, name));
    names_put(&fetching->libraries, 0, key->name, code->name);
    return sink.begin(sink.context, key, err) && sink.part(sink.context, code, err) && sink.end(sink.context, err);
}

static bool gather_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct fetching *fetching = context;
    struct rdb_writer *writer = &fetching->filling.writer;
    return fetching->key.database == RDB_LIBRARIES ? gather_library(fetching, part, err)
                                                   : rdb_writer_sink(writer).part(writer, part, err);
}

static bool end_gathered(void *context, struct mailraft_error *err)
{
    struct fetching *fetching = context;
    struct rdb_writer *writer = &fetching->filling.writer;
    return (fetching->key.database == RDB_LIBRARIES || rdb_writer_sink(writer).end(writer, err)) &&
           spool_drain(fetching->filling.spool, writer, false, err);
}

static bool forget_gathered(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err)
{
    struct rdb_writer *writer = &((struct fetching *)context)->filling.writer;
    return rdb_writer_sink(writer).lack(writer, key, what, err);
}

static bool gather_shards(struct fetching *fetching)
{
    struct filling *filling = &fetching->filling;
    begin_filling(filling, fetching->shards->plan, fetching->shards->side->name);
    filling->choice.next = (struct rdb_sink){fetching, begin_gathered, gather_part, end_gathered, forget_gathered};
    filling->spool->streams = fetching->streams;
    filling->spool->has_shards = fetching->shards->count > 1;
    for (size_t i = 0; i < fetching->shards->count && !filling->failed; i++) {
        struct spool part = {.fd = -1};
        const struct shard *shard = &fetching->shards->list[i];
        if (filling->spool->has_shards)
            report_line("Fetching shard %zu of %zu from %s", i + 1, fetching->shards->count, shard->name);
        filling->choice.foreign = &shard->slots.foreign;
        filling->failed =
            !fetch_shard(fetching, i, &part) || !spool_read(&part, "Gathering", &filling->choice, filling->err);
        filling->choice.lacks += part.lacks;
        end_shard(filling, shard);
        spool_close(&part);
    }
    names_fini(&fetching->libraries);
    return end_filling(filling);
}

/* The RDB of a standalone server shows one moment. Otherwise slots may have moved meanwhile, or a replica may have lost
 * its data. */
static bool fetch_shards(struct fetching *fetching)
{
    struct shards *shards = fetching->shards;
    *fetching->filling.spool = (struct spool){.fd = -1};
    bool is_plain = shards->count == 1 && shards->list[0].slots.foreign.count == 0;
    if (!(is_plain ? fetch_shard(fetching, 0, fetching->filling.spool) : gather_shards(fetching)))
        return false;
    return (shards->layout == 0 && !fetching->has_scanned) || shards_confirm(shards, fetching->filling.err);
}

bool fetch_streams(struct shards *shards, struct remotes streams, struct place *places, struct spool *spool,
                   struct mailraft_error *err)
{
    return fetch_shards(&(struct fetching){{spool, .err = err}, shards, streams, .places = places});
}

bool fetch_beside(const struct plan *plan, const struct side *side, struct remotes streams, struct spool *spool,
                  struct mailraft_error *err)
{
    struct shards shards = {plan, side, .count = 0};
    *spool = (struct spool){.fd = -1};
    bool good = shards_find(&shards, err) && fetch_streams(&shards, streams, NULL, spool, err);
    shards_fini(&shards);
    return good;
}

bool fetch(const struct plan *plan, const struct side *side, struct spool *spool, struct mailraft_error *err)
{
    *spool = (struct spool){.fd = -1};
    if (side->path != NULL)
        return fetch_file(plan, side->path, spool, err);
    return fetch_beside(plan, side, (struct remotes){NULL, 0}, spool, err);
}
