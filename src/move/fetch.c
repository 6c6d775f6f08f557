#include "move/fetch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "data/keyspace.h"
#include "move/libraries.h"
#include "move/names.h"
#include "move/report.h"
#include "rdb/format.h"
#include "rdb/rdb_reader.h"
#include "resp/number.h"
#include "storage/snapshot.h"
#include "store/exporter.h"

#define MARK_BYTES 40 /* of the text that ends RDB whose size was not known */
#define PAGE_NAMES 500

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

static void begin_filling(struct filling *filling, const struct plan *plan, const char *name)
{
    filling->failed = !spool_create(filling->spool, name, filling->err);
    filling->choice = (struct choice){plan, rdb_writer_sink(&filling->writer), .names_lacks = true};
    filling->sink = choice_sink(&filling->choice);
    filling->meter = meter_begin("Fetching", 0);
    rdb_writer_begin_file(&filling->writer);
}

static void drain(struct filling *filling, bool all)
{
    filling->failed = filling->failed || !spool_drain(filling->spool, &filling->writer, all, filling->err);
    meter_show(&filling->meter, filling->spool->size);
}

static bool end_filling(struct filling *filling)
{
    rdb_writer_end_file(&filling->writer);
    drain(filling, true);
    rdb_writer_fini(&filling->writer);
    filling->spool->lacks = filling->choice.lacks;
    return !filling->failed;
}

/* ---- A backup ---- */

static bool fetch_backup(const struct plan *plan, const char *path, struct spool *spool, struct mailraft_error *err)
{
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    struct snapshot head = {.index = 0};
    struct filling filling = {.spool = spool, .err = err};
    const uint8_t *bytes;
    size_t size;
    begin_filling(&filling, plan, path);
    struct exporter *exporter = exporter_new(filling.sink);
    filling.failed =
        filling.failed || !snapshot_reader_open_source(reader, &(struct snapshot_source){.path = path}, &head, err);
    for (bool last = false; !filling.failed && !last; drain(&filling, false))
        filling.failed = !snapshot_reader_next(reader, &bytes, &size, &last, err) ||
                         !exporter_read(exporter, bytes, size, last, err);
    exporter_free(exporter);
    snapshot_reader_close(reader);
    memory_free(reader);
    snapshot_fini(&head);
    return end_filling(&filling);
}

static bool fetch_file(const struct plan *plan, const char *path, struct spool *spool, struct mailraft_error *err)
{
    char magic[4];
    if (!spool_open(spool, path, err))
        return false;
    if (pread(spool->fd, magic, sizeof magic, 0) != sizeof magic || memcmp(magic, "SNAP", sizeof magic) != 0)
        return true;
    spool_close(spool);
    return fetch_backup(plan, path, spool, err);
}

/* ---- A server, as its replica ---- */

enum sync fetch_sync(struct remote *remote, struct position *position, struct text *refusal)
{
    char line[128];
    bool is_new = position->history[0] == '\0';
    remote_say(remote, "REPLCONF capa eof capa psync2");
    remote_say(remote, "REPLCONF version 9.0.0"); /* otherwise Valkey sends only what its version 8 can hold */
    remote_take(remote);                          /* a server may refuse these two, and still know the next */
    remote_take(remote);
    remote_say(remote, "PSYNC %s %" PRId64, is_new ? "?" : position->history, is_new ? -1 : position->offset + 1);
    struct answer answer = remote_take(remote);
    *refusal = answer.text;
    if (answer.type != '+')
        return SYNC_REFUSED;
    snprintf(line, sizeof line, "%.*s", (int)answer.text.size, (const char *)answer.text.bytes);
    struct text history = text_from(strchrnul(line, ' '));
    if (history.size > sizeof position->history - 1)
        memcpy(position->history, history.bytes + 1, sizeof position->history - 1);
    if (text_begins(answer.text, "CONTINUE"))
        return SYNC_CONTINUES;
    const char *offset = strrchr(line, ' ');
    return offset != NULL && number_read(text_from(offset + 1), &position->offset) ? SYNC_FULL : SYNC_REFUSED;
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
        meter_show(&meter, spool->size);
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
        meter_show(&meter, spool->size);
    }
}

bool fetch_rdb(struct remote *remote, struct spool *spool)
{
    uint8_t mark[MARK_BYTES];
    int64_t size;
    struct text line = remote_take_line(remote);
    if (text_begins(line, "$EOF:") && line.size == strlen("$EOF:") + MARK_BYTES)
        copy_marked(remote, spool, memcpy(mark, line.bytes + strlen("$EOF:"), MARK_BYTES));
    else if (text_begins(line, "$") && number_read((struct text){line.bytes + 1, line.size - 1}, &size) && size >= 0)
        copy_counted(remote, spool, (uint64_t)size);
    else if (!remote->failed)
        remote_refuse(remote, "to send its data", line);
    return !remote->failed;
}

int64_t fetch_selected_database(const struct spool *spool)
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
    char cursor[32] = "0";
    do {
        remote_say(remote, "SCAN %s COUNT %d", cursor, PAGE_NAMES);
        remote_expect(remote);
        struct text next = remote_expect(remote).text;
        snprintf(cursor, sizeof cursor, "%.*s", (int)next.size, next.size > 0 ? (const char *)next.bytes : "");
        remote_take_words(remote, &names);
        each(context, names.list, names.count);
    } while (strcmp(cursor, "0") != 0 && !remote->failed);
    words_fini(&names);
}

struct scan {
    struct filling filling;
    struct remote *remote;
    uint64_t database;
    bool has_dump, has_dates; /* the server knows DUMP; PEXPIRETIME */
    struct names seen;
    struct mailraft_buffer asked; /* the struct text of each name of the present page that is fetched */
};

static bool knows(struct remote *remote, const char *command)
{
    remote_say(remote, "%s mailraft-move:probe", command);
    return remote_take(remote).type != '-';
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
        error_raise(err, &DAMAGED_ERROR, "it has an unknown version of RDB, or a wrong checksum");
    else if (rdb_read_payload(value, key, &(uint64_t){UINT64_MAX}, sink, err))
        return true;
    return error_prefix(err, "Couldn't read %s", report_name(key.database, key.name, name));
}

static void take_key(struct scan *scan, struct text name)
{
    struct remote *remote = scan->remote;
    char about[REPORT_NAME_MAX];
    int64_t time_ms = remote_expect(remote).number;
    struct rdb_key key = {scan->database, name, RDB_STRING, time_ms < 0 ? RDB_STAYS : time_ms, false};
    if (time_ms >= 0 && !scan->has_dates && __builtin_add_overflow(time_ms, clock_wall_us() / 1000, &key.expiry_ms))
        key.expiry_ms = RDB_STAYS - 1;
    struct answer value = remote_take(remote);
    if (value.type == '-')
        remote_refuse(remote, report_name(key.database, name, about), value.text);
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
    for (size_t i = 0; i < count; i++) {
        if (!choice_takes(scan->filling.choice.plan, scan->database, names[i]) ||
            !names_put(&scan->seen, scan->database, names[i], (struct text){NULL, 0}))
            continue;
        remote_put(scan->remote, (struct text[]){text_from(scan->has_dates ? "PEXPIRETIME" : "PTTL"), names[i]}, 2);
        remote_put(scan->remote, (struct text[]){text_from(scan->has_dump ? "DUMP" : "GET"), names[i]}, 2);
        mailraft_buffer_put(&scan->asked, &names[i], sizeof *names);
    }
    const struct text *asked = (const void *)scan->asked.bytes;
    for (size_t i = 0; i < scan->asked.size / sizeof *asked; i++)
        take_key(scan, asked[i]);
}

/* Returns how many databases are worth trying. INFO lists those with keys, the highest one last. */
static uint64_t count_databases(struct remote *remote)
{
    uint64_t count = DATABASE_COUNT;
    remote_say(remote, "INFO keyspace");
    struct text info = remote_take(remote).text;
    for (size_t at = 0; at + 3 < info.size; at++)
        if (memcmp(info.bytes + at, "\ndb", 3) == 0 && strtoull((const char *)info.bytes + at + 3, NULL, 10) >= count)
            count = strtoull((const char *)info.bytes + at + 3, NULL, 10) + 1;
    return count;
}

static bool fetch_by_scan(const struct plan *plan, struct remote *remote, struct spool *spool, const char *name)
{
    struct scan scan = {.filling = {.spool = spool, .err = remote->err}, .remote = remote};
    scan.has_dump = knows(remote, "DUMP");
    scan.has_dates = knows(remote, "PEXPIRETIME");
    uint64_t count = count_databases(remote);
    if (remote->failed)
        return false;
    begin_filling(&scan.filling, plan, name);
    remote->failed = scan.filling.failed;
    libraries_fetch(remote, &scan.filling.sink);
    for (; scan.database < count && !remote->failed; scan.database++)
        if (fetch_select(remote, scan.database))
            fetch_names(remote, take_page, &scan);
    names_fini(&scan.seen);
    buffer_fini(&scan.asked);
    scan.filling.failed |= remote->failed;
    return end_filling(&scan.filling);
}

bool fetch(const struct plan *plan, const struct side *side, struct spool *spool, struct mailraft_error *err)
{
    struct remote remote;
    struct text refusal;
    *spool = (struct spool){.fd = -1};
    if (side->path != NULL)
        return fetch_file(plan, side->path, spool, err);
    remote_open(&remote, &side->server, err);
    remote_say(&remote, "PING");
    remote_expect(&remote);
    bool good = false;
    if (!plan->scans && (fetch_sync(&remote, &(struct position){.offset = 0}, &refusal) == SYNC_FULL ||
                         (text_begins(refusal, "ERR unknown command") && ask_for_rdb(&remote)))) {
        good = spool_create(spool, side->name, err) && fetch_rdb(&remote, spool);
    } else if (!remote.failed) {
        report_line("Reading %s key by key. Nobody may write to it meanwhile.", side->name);
        good = fetch_by_scan(plan, &remote, spool, side->name);
    }
    remote_close(&remote);
    return good;
}
