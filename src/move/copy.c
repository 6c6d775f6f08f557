#include "move/copy.h"

#include <inttypes.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "data/keyspace.h"
#include "mailraftd/backups/draft.h"
#include "move/compare.h"
#include "move/fetch.h"
#include "move/report.h"
#include "move/sender.h"
#include "rdb/format.h"

#define WRITE_BYTES (256 * 1024)

static struct choice choose(const struct plan *plan, struct spool *spool, struct rdb_sink next)
{
    bool follows = plan->task != TASK_COPY;
    spool->capacity.server = plan->target.path == NULL ? &plan->target.server : NULL;
    return (struct choice){plan, next, .now_ms = follows ? INT64_MIN : clock_wall_us() / 1000, .renumbers = true,
                           .capacity = &spool->capacity};
}

static void report_copy(const struct choice *choice, const struct spool *spool, uint64_t kept, int64_t began_us)
{
    report_line("Copied keys=%" PRIu64 " kept=%" PRIu64 " expired=%" PRIu64 " left_out=%" PRIu64 " seconds=%.1f",
                choice->keys - kept, kept, choice->expired, choice->lacks + spool->lacks,
                (double)(clock_now_us() - began_us) / 1e6);
}

static void report_existing(void *event, const struct rdb_key *key)
{
    report_key(event, key);
}

/* ---- Checking ---- */

static bool check(const struct plan *plan, struct spool *spool, struct rdb_sink next, struct mailraft_error *err)
{
    struct choice choice = choose(plan, spool, next);
    choice.lacking = &spool->lacking;
    choice.names_lacks = true;
    if (!spool_read(spool, "Checking", &choice, err))
        return false;
    return plan->leaves_out || choice.lacks + spool->lacks == 0 ||
           error_raise(err, &SERVER_ERROR,
                       "Nothing was written, because %s contains data that mailraft cannot store. Use --leave-out to "
                       "copy the rest",
                       spool->name);
}

bool copy_check(const struct plan *plan, struct spool *spool, struct mailraft_error *err)
{
    return check(plan, spool, (struct rdb_sink){.context = NULL}, err);
}

static bool ask_exists(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct pipeline *pipeline = context;
    (void)err; /* the remote has it */
    const struct text list[] = {text_from("FUNCTION"), text_from("LIST"), text_from("LIBRARYNAME"), key->name};
    if (key->database == RDB_LIBRARIES)
        pipeline_put(pipeline, key, MEANS_EXISTS, list, 4);
    else
        pipeline_put(pipeline, key, MEANS_EXISTS, (struct text[]){text_from("EXISTS"), key->name}, 2);
    return !pipeline->remote->failed;
}

static bool ignore_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    (void)context, (void)part, (void)err;
    return true;
}

/* Returns whether the target has nothing that the copy could meet. A user who may not ask gets false. */
static bool is_known_empty(const struct plan *plan, struct remote *target)
{
    bool is_empty = true;
    for (uint64_t database = 0; database < DATABASE_COUNT && is_empty; database++) {
        if (!choice_fills_database(plan, database))
            continue;
        remote_say(target, "SELECT %" PRIu64, database);
        remote_say(target, "DBSIZE");
        bool is_selected = remote_take(target).type == '+';
        struct answer size = remote_take(target);
        is_empty = is_selected && size.type == ':' && size.number == 0;
    }
    if (!is_empty || !choice_takes_libraries(plan))
        return is_empty;
    remote_say(target, "FUNCTION DUMP");
    struct answer libraries = remote_take(target);
    return libraries.type == '$' && libraries.text.size <= RDB_FOOTER_BYTES;
}

static bool check_target(const struct plan *plan, struct spool *spool, struct remote *target)
{
    if (plan->conflict != CONFLICT_REFUSE || is_known_empty(plan, target) || target->failed)
        return !target->failed && copy_check(plan, spool, target->err);
    struct pipeline pipeline = {.remote = target, .see_existing = report_existing, .context = "Exists already"};
    bool good = check(plan, spool, (struct rdb_sink){&pipeline, ask_exists, ignore_part, NULL, NULL}, target->err);
    target->failed |= !good;
    return pipeline_finish(&pipeline) &&
           (pipeline.existing_count == 0 ||
            error_raise(target->err, &SERVER_ERROR,
                        "Nothing was written, because %s already has %" PRIu64
                        " of the keys. Use --replace to overwrite them, or --keep to skip them",
                        target->name, pipeline.existing_count));
}

/* ---- Into a server ---- */

struct arrival {
    struct pipeline pipeline;
    const struct plan *plan;
    const struct names *left_out;
    struct rdb_key key;   /* the present one */
    int64_t last_part_ms; /* when the last of its parts expires */
    uint64_t lost;
};

static bool begin_arrived(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct arrival *arrival = context;
    (void)err;
    arrival->key = *key;
    arrival->last_part_ms = 0;
    return true;
}

static bool note_arrived(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct arrival *arrival = context;
    int64_t expiry_ms = part->kind == RDB_ELEMENT && part->time_ms != 0 ? (int64_t)part->time_ms : RDB_STAYS;
    (void)err;
    if (expiry_ms > arrival->last_part_ms)
        arrival->last_part_ms = expiry_ms;
    return true;
}

/* Asks only at the end of a key, because it may still turn out to lack. */
static bool ask_arrived(void *context, struct mailraft_error *err)
{
    struct arrival *arrival = context;
    struct rdb_key *key = &arrival->key;
    if (arrival->last_part_ms < key->expiry_ms)
        key->expiry_ms = arrival->last_part_ms;
    return key->database == RDB_LIBRARIES || names_have(arrival->left_out, key->database, key->name) ||
           ask_exists(&arrival->pipeline, key, err);
}

static void note_missing(void *context, const struct rdb_key *key)
{
    struct arrival *arrival = context;
    arrival->lost += key->expiry_ms > clock_wall_us() / 1000 + arrival->plan->tolerance_ms;
}

bool copy_verify(const struct plan *plan, struct spool *spool, const struct names *left_out, struct remote *target)
{
    if (!fetch_knows(target, "EXISTS")) {
        report_line("Warning: %s allows neither INFO nor EXISTS, so evicted keys cannot be detected", target->name);
        return true;
    }
    struct arrival arrival = {
        {.remote = target, .see_missing = note_missing, .context = &arrival}, plan, .left_out = left_out};
    struct choice choice =
        choose(plan, spool, (struct rdb_sink){&arrival, begin_arrived, note_arrived, ask_arrived, NULL});
    target->failed |= !spool_read(spool, "Verifying", &choice, target->err);
    return pipeline_finish(&arrival.pipeline) &&
           (arrival.lost == 0 ||
            error_raise(target->err, &SERVER_ERROR,
                        "%s has lost %" PRIu64 " of the copied keys, probably through eviction. " CAPACITY_ADVICE,
                        target->name, arrival.lost));
}

/* Even a cache must not evict a large key while that is built, or the key would arrive without its beginning. Only
 * mailraft protects the usual temporary names. evictions: the target's count before the copy (capacity.h). */
static bool check_arrival(const struct plan *plan, struct spool *spool, const struct sender *sender,
                          struct evictions evictions)
{
    struct remote *target = sender->pipeline->remote;
    if (plan->allows_evictions &&
        (!sender->has_built || (!sender->lacks_names && remote_info(target, "memory", "mem_to_evict:") >= 0)))
        return true;
    evictions.moved = spool->moved = sender->pipeline->databases;
    return evictions.count >= 0 ? capacity_check_evictions(target, &evictions)
                                : copy_verify(plan, spool, &spool->lacking, target);
}

static bool send_keys(const struct plan *plan, struct spool *spool, struct remote *target, int64_t (*date_of)(int64_t),
                      int64_t began_us)
{
    struct pipeline pipeline = {.remote = target, .see_existing = report_existing, .context = "Kept"};
    struct sender sender = {.pipeline = &pipeline, .keeps = plan->conflict == CONFLICT_KEEP, .date_of = date_of};
    struct evictions evictions = capacity_evictions(target);
    sender_learn_rights(&sender);
    sender.has_room = capacity_is_ample(target);
    struct evictable evictable;
    if (plan->is_takeover) {
        evictable_init(&evictable, target);
        pipeline.evictable = &evictable;
    }
    struct choice choice = choose(plan, spool, sender_sink(&sender));
    choice.next.lack = sender_forget_key;
    target->failed |= !spool_read(spool, "Copying", &choice, target->err);
    sender_flush(&sender);
    bool has_arrived = pipeline_finish(&pipeline) && check_arrival(plan, spool, &sender, evictions);
    if (pipeline.evictable != NULL)
        has_arrived &= evictable_finish(&evictable, target, choice.keys);
    sender_clean_up(&sender, &plan->target.server);
    sender_fini(&sender);
    if (!has_arrived)
        return error_prefix(target->err, "The copy is incomplete");
    report_copy(&choice, spool, pipeline.existing_count, began_us);
    return true;
}

bool copy_all(const struct plan *plan, struct spool *spool, struct remote *target, int64_t (*date_of)(int64_t))
{
    return send_keys(plan, spool, target, date_of, clock_now_us());
}

/* A script may name each shard of a Cluster in turn. Its first run has then copied all of them. */
static bool was_copied_before(const struct plan *plan, const struct spool *spool)
{
    if (!spool->has_shards || plan->conflict != CONFLICT_REFUSE || !compare_finds_all(plan, spool))
        return false;
    report_line("Nothing to copy: %s already has the keys of all shards, with the same values", plan->target.name);
    return true;
}

static bool copy_to_server(const struct plan *plan, struct spool *spool, struct mailraft_error *err)
{
    int64_t began_us = clock_now_us();
    struct remote target;
    remote_open(&target, &plan->target.server, err); /* at once, because fetching can take long */
    remote_say(&target, "PING");
    struct answer answer = remote_take(&target);
    bool is_starting = text_begins(answer.text, "MASTERDOWN") || text_begins(answer.text, "LOADING");
    if (answer.type == '-' && !is_starting) /* mailraft lets all other commands wait */
        remote_refuse(&target, "a command", answer.text);
    remote_close(&target);
    if (target.failed || !fetch(plan, &plan->source, spool, err))
        return false;
    if (was_copied_before(plan, spool))
        return true;
    remote_open(&target, &plan->target.server, err);
    bool good = check_target(plan, spool, &target) && send_keys(plan, spool, &target, NULL, began_us);
    remote_close(&target);
    return good;
}

/* ---- Into a file ---- */

struct filing {
    struct rdb_writer writer; /* first, so that both are the context of the same sink */
    struct draft draft;
};

static bool write_out(struct filing *filing, struct mailraft_error *err)
{
    bool good = draft_write(&filing->draft, filing->writer.out.bytes, filing->writer.out.size, err);
    buffer_clear(&filing->writer.out);
    return good;
}

static bool end_filed_key(void *context, struct mailraft_error *err)
{
    struct filing *filing = context;
    return rdb_writer_sink(&filing->writer).end(&filing->writer, err) &&
           (filing->writer.out.size < WRITE_BYTES || write_out(filing, err));
}

/* The data that servers save differently. */
struct disputes {
    struct rdb_key key; /* the present one */
    bool has_expiring_fields;
    char stream[REPORT_NAME_MAX]; /* the first with a disputed size (rdb/packed.h); empty: none */
};

static bool note_key(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct disputes *disputes = context;
    (void)err;
    disputes->key = *key;
    disputes->has_expiring_fields |= key->has_expiring_fields;
    return true;
}

static bool note_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct disputes *disputes = context;
    (void)err;
    if (disputes->stream[0] == '\0' && rdb_is_disputed(part))
        report_name(disputes->key.database, disputes->key.name, disputes->stream);
    return true;
}

/* Checks the data, and gives the writer a dialect if they need one. */
static bool check_for_file(const struct plan *plan, struct spool *spool, struct rdb_writer *writer,
                           struct mailraft_error *err)
{
    struct disputes disputes = {.stream = ""};
    if (!check(plan, spool, (struct rdb_sink){&disputes, note_key, note_part, NULL, NULL}, err))
        return false;
    writer->has_short_form = disputes.stream[0] != '\0' && plan->has_short_form;
    writer->dialect = disputes.has_expiring_fields || writer->has_short_form ? plan->dialect : RDB_FOR_ANY;
    if (plan->dialect == RDB_FOR_ANY && disputes.stream[0] != '\0')
        return error_raise(
            err, &SERVER_ERROR,
            "Nothing was written, because the file format of the stream %s depends on the server that will load the "
            "file. Use --for redis (8.8 or later), valkey (9.1 or later), old-redis or old-valkey",
            disputes.stream);
    return !disputes.has_expiring_fields || plan->dialect != RDB_FOR_ANY ||
           error_raise(err, &SERVER_ERROR,
                       "Nothing was written, because %s has hashes with expiring fields, which Redis and Valkey store "
                       "in different formats. Use --for redis or --for valkey",
                       spool->name);
}

static bool write_file(const struct plan *plan, struct spool *spool, struct filing *filing, struct mailraft_error *err)
{
    int64_t began_us = clock_now_us();
    if (!fetch(plan, &plan->source, spool, err) || !check_for_file(plan, spool, &filing->writer, err))
        return false;
    struct choice choice = choose(plan, spool, rdb_writer_sink(&filing->writer));
    choice.next.end = end_filed_key;
    rdb_writer_begin_file(&filing->writer);
    if (!spool_read(spool, "Copying", &choice, err))
        return false;
    rdb_writer_end_file(&filing->writer);
    if (!write_out(filing, err) || !draft_sync(&filing->draft, err) || !draft_publish(&filing->draft, err))
        return false;
    report_copy(&choice, spool, 0, began_us);
    return true;
}

static bool copy_to_file(const struct plan *plan, struct spool *spool, struct mailraft_error *err)
{
    const char *path = plan->target.path;
    struct filing filing = {.writer.is_file = false};
    struct stat status;
    if (text_equals(text_from(path), text_from("-")) || (stat(path, &status) == 0 && !S_ISREG(status.st_mode)))
        return error_raise(err, &STORAGE_ERROR, "%s is not a regular file", path);
    if (stat(path, &status) == 0 && plan->conflict != CONFLICT_REPLACE)
        return error_raise(err, &STORAGE_ERROR,
                           "Nothing was written, because %s already exists. Use --replace to overwrite it", path);
    if (!draft_open(&filing.draft, path, 0600, err))
        return false;
    bool good = write_file(plan, spool, &filing, err);
    draft_close(&filing.draft);
    rdb_writer_fini(&filing.writer);
    return good;
}

bool copy(const struct plan *plan, struct mailraft_error *err)
{
    struct spool spool = {.fd = -1};
    bool good = (plan->target.path != NULL ? copy_to_file : copy_to_server)(plan, &spool, err);
    spool_close(&spool);
    return good;
}
