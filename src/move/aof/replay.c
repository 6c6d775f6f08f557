#include "move/aof/replay.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "move/choice.h"
#include "move/holding.h"
#include "move/names.h"
#include "move/portion.h"
#include "move/report.h"
#include "move/sieve.h"
#include "rdb/rdb_reader.h"
#include "rdb/rdb_writer.h"
#include "redis/commands/commands.h"
#include "store/exporter.h"
#include "store/feature.h"

#define UNLIMITED     (UINT64_C(1) << 48) /* bytes of memory, and items of work */
#define PORTION_BYTES (256 * 1024)
#define LOADING_US    10000000 /* for the code of a library */
#define WORD          text_from

struct replay {
    const struct plan *plan;
    struct rdb_sink sink;
    struct names lacking; /* keys that are not in the store, each with what it is, as a string with its zero */

    struct store *store;
    struct mailraft_machine machine;
    struct mailraft_proposal proposal; /* all but the request stays the same, also the time */
    uint64_t index;
    struct mailraft_buffer request, command, answer;

    struct rdb_key key;       /* of the RDB part: the present one ... */
    struct rdb_writer writer; /* ... and its payload */
    bool has_parts;

    void *snapshot; /* NULL: the showing has not begun */
    struct exporter *exporter;
};

/* ---- The store ---- */

static bool apply(struct replay *replay, struct mailraft_buffer *answer, struct mailraft_error *err)
{
    struct mailraft_standing standing;
    const struct mailraft_entry entry = {.index = ++replay->index,
                                         .time_us = replay->proposal.time_us,
                                         .command = replay->command.size > 0 ? replay->command.bytes : NULL,
                                         .size = replay->command.size,
                                         .feature_level = FEATURE_HIGHEST,
                                         .reply = answer};
    return replay->machine.apply(replay->store, (const struct mailraft_entry *[]){&entry}, 1, &standing, err);
}

/* Replaces the command by its effects, as a leader does with one that runs Lua. */
static void try_command(struct replay *replay)
{
    static const _Atomic bool NEVER;
    const struct mailraft_machine *machine = &replay->machine;
    const struct mailraft_trial trial = {
        .time_us = replay->proposal.time_us, .effects_bytes_max = UNLIMITED, .cancelled = &NEVER};
    machine->trial_begin(replay->store, &trial);
    machine->trial_run(replay->store, replay->command.bytes, replay->command.size, &replay->answer);
    buffer_clear(&replay->command);
    machine->trial_end(replay->store, &replay->command);
}

static bool check_answer(const struct mailraft_buffer *answer, struct mailraft_error *err)
{
    return answer->size < 3 || answer->bytes[0] != '-' ||
           error_raise(err, &SERVER_ERROR, "%.*s", (int)answer->size - 3, (const char *)answer->bytes + 1);
}

static bool run_op(struct replay *replay, uint64_t database, enum store_op op, const struct text *arguments,
                   size_t count, struct mailraft_error *err)
{
    struct store_request request;
    buffer_clear(&replay->request);
    buffer_clear(&replay->command);
    buffer_clear(&replay->answer);
    store_request_begin(&request, &replay->request, 0);
    request.database = (unsigned)database;
    store_request_ops(&request);
    store_request_op(&request, op, arguments, count);
    replay->proposal.request = replay->request.bytes;
    replay->proposal.size = replay->request.size;
    if (!replay->machine.prepare(replay->store, &replay->proposal, &replay->command))
        return check_answer(&replay->command, err);
    if (store_op_is_script(op))
        try_command(replay);
    return apply(replay, store_op_is_script(op) ? NULL : &replay->answer, err) && check_answer(&replay->answer, err);
}

/* ---- Commands ---- */

static bool hold_field(void *writer, const struct rdb_part *field, struct mailraft_error *err)
{
    struct rdb_part held = *field;
    if (field->kind == RDB_ELEMENT && field->time_ms != 0)
        held.time_ms = (uint64_t)holding_field_date((int64_t)field->time_ms);
    return rdb_writer_sink(writer).part(writer, &held, err);
}

/* Replaces a payload by one that the store takes, and in which the dates of fields are held. The writer owns it. */
static bool rewrite_payload(struct text *payload, struct rdb_writer *writer, struct mailraft_error *err)
{
    struct rdb_sink sink = rdb_writer_sink(writer);
    sink.part = hold_field;
    sink.lack = NULL;
    if (!rdb_is_payload(*payload))
        return error_raise(err, &SERVER_ERROR, "its payload has a wrong checksum");
    if (!rdb_read_payload(*payload, (struct rdb_key){.database = 0}, &(uint64_t){UINT64_MAX}, &sink, err))
        return false;
    *payload = text_from_buffer(&writer->out);
    return true;
}

static bool run_held(struct replay *replay, uint64_t database, struct text *words, size_t count,
                     struct mailraft_error *err)
{
    char date[RDB_DIGITS_MAX];
    struct rdb_writer writer = {.is_file = false};
    bool good = true;
    if (!holding_is_possible(words, count))
        good = rewrite_payload(&words[3], &writer, err);
    else if (portion_is_restore(words, count) && !rdb_is_known_payload(words[3]))
        rewrite_payload(&words[3], &writer, err); /* if this fails, the store refuses the payload, and its key lacks */
    count = holding_change(words, count, replay->proposal.time_us / 1000, date);
    good = good && run_op(replay, database, command_named(words, count)->op, words + 1, count - 1, err);
    rdb_writer_fini(&writer);
    return good;
}

/* ---- Keys that lack ---- */

static void add_lacking(struct replay *replay, uint64_t database, struct text name, const char *what)
{
    struct mailraft_error ignored; /* DEL cannot fail */
    if (names_have(&replay->lacking, database, name))
        return;
    names_put(&replay->lacking, database, name, (struct text){(const uint8_t *)what, strlen(what) + 1});
    if (database < DATABASE_COUNT)
        run_op(replay, database, STORE_DEL, &name, 1, &ignored);
}

static bool lack(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err)
{
    struct replay *replay = context;
    rdb_writer_sink(&replay->writer).lack(&replay->writer, key, what, err);
    if (key == NULL)
        return replay->sink.lack(replay->sink.context, key, what, err);
    add_lacking(replay, key->database, key->name, what);
    return true;
}

struct passed_command {
    struct replay *replay;
    const char *what;
    size_t changed, chosen; /* keys that have begun to lack; those of them that were to be moved */
};

static void lack_changed_key(void *context, struct used_key key)
{
    struct passed_command *passed = context;
    if (!key.is_changed || names_have(&passed->replay->lacking, key.database, key.name))
        return;
    passed->changed++;
    passed->chosen += key.database < DATABASE_COUNT && choice_takes(passed->replay->plan, key.database, key.name);
    add_lacking(passed->replay, key.database, key.name, passed->what);
}

/* Passes over a command, and lets the keys lack that it changes. */
static struct passed_command pass_over(struct replay *replay, const struct source_command *command, const char *what)
{
    struct passed_command passed = {.replay = replay, .what = what};
    sieve_visit_keys(command, lack_changed_key, &passed);
    return passed;
}

/* Returns false if the keys of the command are not known. reason: a clause. */
static bool pass_refused(struct replay *replay, const struct source_command *command, const char *reason)
{
    char what[200];
    snprintf(what, sizeof what, "a key modified by %.*s, because %s", (int)command->words[0].size,
             (const char *)command->words[0].bytes, reason);
    return pass_over(replay, command, what).changed > 0;
}

/* A key that is deleted or overwritten lacks no longer. */
static void forget_deleted(struct names *lacking, const struct source_command *command)
{
    const struct text name = command->words[0];
    for (size_t i = 1; i < command->count && (text_is(name, "del") || text_is(name, "unlink")); i++)
        names_remove(lacking, command->database, command->words[i]);
    if (text_is(name, "set") && (command->count == 3 || (command->count == 5 && text_is(command->words[3], "pxat"))))
        names_remove(lacking, command->database, command->words[1]);
    if (text_is(name, "flushall"))
        names_fini(lacking);
    if (!text_is(name, "flushdb"))
        return;
    size_t first, end;
    tree_seek(&lacking->tree, command->database, WORD(""), &first);
    tree_seek(&lacking->tree, command->database + 1, WORD(""), &end);
    if (end > first)
        tree_splice(&lacking->forest, &lacking->tree, first, end - first, NULL);
}

static bool is_in_store(const void *lacking, uint64_t database, struct text name)
{
    return !names_have(lacking, database, name);
}

/* ---- Any command ---- */

static bool run_kept(struct replay *replay, const struct source_command *command, struct mailraft_error *err)
{
    struct text *words = command->words;
    const struct command *row = command_named(words, command->count);
    if (row == NULL || row->op == 0)
        return pass_refused(replay, command, "it does not support this command") ||
               error_raise(err, &SERVER_ERROR, "mailraft does not support this command");
    if (!command_takes(row, command->count) || command->count > STORE_ARGUMENTS_MAX)
        return pass_refused(replay, command, "the command has too many arguments") ||
               error_raise(err, &SERVER_ERROR, "it has the wrong number of arguments");
    if (store_op_is_script(row->op) && !text_is(words[0], "function"))
        return error_raise(err, &SERVER_ERROR, "a script could have different effects when it is replayed");
    if (command->database >= DATABASE_COUNT) {
        if (!text_is(words[0], "del") && !text_is(words[0], "unlink"))
            pass_over(replay, command, "an append-only file's key in a database above 15");
        return true;
    }
    if (run_held(replay, command->database, words, command->count, err))
        return true;
    const char *reason = capacity_lack_in(text_from(err->message));
    return reason != NULL && pass_refused(replay, command, reason);
}

bool replay_run(struct replay *replay, uint64_t database, struct text *words, size_t count, struct mailraft_error *err)
{
    if (portion_ignores(words[0]))
        return true;
    bool is_global = text_is(words[0], "flushall") || text_is(words[0], "function");
    struct source_command command = {is_global ? 0 : database, words, portion_simplify(words, count)};
    if (names_count(&replay->lacking) == 0)
        return run_kept(replay, &command, err);
    forget_deleted(&replay->lacking, &command);
    struct sieve sieve = {.keeps = is_in_store, .context = &replay->lacking};
    enum sifting sifting = sieve_sift(&sieve, &command, err);
    if (sifting != SIFTING_FAILS)
        return sifting == SIFTING_DROPS || run_kept(replay, &command, err);
    struct passed_command passed = pass_over(replay, &command, "a key that is computed from another unsupported key");
    if (passed.chosen == 0)
        return passed.changed > 0;
    const struct mailraft_error reason = *err;
    return error_raise(err, &SERVER_ERROR, "%s, which mailraft cannot store%s", reason.message,
                       replay->plan->is_takeover ? "" : ". Use --exclude to skip the first of these keys");
}

/* ---- The keys of an RDB part ---- */

static bool begin_loaded(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct replay *replay = context;
    replay->key = *key;
    replay->has_parts = false;
    struct text metadata = tree_get(&replay->lacking.tree, key->database, key->name); /* only these have lacked */
    if (metadata.size > 0 && !replay->sink.lack(replay->sink.context, key, (const char *)metadata.bytes, err))
        return false;
    names_remove(&replay->lacking, key->database, key->name);
    buffer_clear(&replay->writer.out);
    return rdb_writer_sink(&replay->writer).begin(&replay->writer, key, err);
}

static bool take_loaded(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct replay *replay = context;
    if (replay->key.database == RDB_LIBRARIES)
        return replay_run(replay, 0, (struct text[5]){WORD("FUNCTION"), WORD("LOAD"), part->name}, 3, err) ||
               error_prefix(err, "Couldn't load a function library");
    replay->has_parts = true;
    return rdb_writer_sink(&replay->writer).part(&replay->writer, part, err);
}

static bool end_loaded(void *context, struct mailraft_error *err)
{
    struct replay *replay = context;
    const struct rdb_key *key = &replay->key;
    char digits[RDB_DIGITS_MAX], name[REPORT_NAME_MAX];
    rdb_writer_sink(&replay->writer).end(&replay->writer, err);
    int64_t date_ms = key->expiry_ms == RDB_STAYS ? 0 : key->expiry_ms > 0 ? key->expiry_ms : 1;
    struct text words[7] = {WORD("RESTORE"), key->name, rdb_digits(digits, date_ms),
                            text_from_buffer(&replay->writer.out), WORD("ABSTTL")};
    return !replay->has_parts || replay_run(replay, key->database, words, 5, err) ||
           error_prefix(err, "Couldn't load %s", report_name(key->database, key->name, name));
}

struct rdb_sink replay_sink(struct replay *replay)
{
    return (struct rdb_sink){replay, begin_loaded, take_loaded, end_loaded, lack};
}

/* ---- Showing the keys, with their true dates ---- */

static bool begin_shown(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct replay *replay = context;
    struct rdb_key released = *key;
    released.expiry_ms = holding_true_date(key->expiry_ms);
    return replay->sink.begin(replay->sink.context, &released, err);
}

static bool take_shown(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    const struct replay *replay = context;
    struct rdb_part released = *part;
    if (part->kind == RDB_ELEMENT)
        released.time_ms = (uint64_t)holding_true_field_date((int64_t)part->time_ms);
    return replay->sink.part(replay->sink.context, &released, err);
}

static bool end_shown(void *context, struct mailraft_error *err)
{
    const struct replay *replay = context;
    return replay->sink.end(replay->sink.context, err);
}

static bool show_lacking(const struct replay *replay, struct mailraft_error *err)
{
    struct tree_reader reader = {.tree = &replay->lacking.tree};
    for (size_t i = 0; i < names_count(&replay->lacking); i++) {
        struct item item = tree_read(&reader, i);
        const struct rdb_key key = {.database = item.order, .name = item.name, .expiry_ms = RDB_STAYS};
        if (!replay->sink.lack(replay->sink.context, &key, (const char *)item.value.bytes, err))
            return false;
    }
    return true;
}

bool replay_show(struct replay *replay, bool *last, struct mailraft_error *err)
{
    struct mailraft_buffer *portion = &replay->answer;
    bool more = false;
    if (replay->snapshot == NULL)
        replay->snapshot = replay->machine.snapshot_begin(replay->store);
    buffer_clear(portion);
    bool good = replay->machine.snapshot_write(replay->store, replay->snapshot, PORTION_BYTES, portion, &more, err);
    *last = !more;
    return good && exporter_read(replay->exporter, portion->bytes, portion->size, *last, err) &&
           (more || show_lacking(replay, err));
}

/* ---- The whole ---- */

struct replay *replay_new(const struct plan *plan, struct rdb_sink sink)
{
    struct mailraft_error ignored;
    struct replay *replay = memory_new(sizeof *replay);
    replay->plan = plan;
    replay->sink = sink;
    replay->store = store_new(UNLIMITED, FEATURE_HIGHEST);
    store_limit_work(replay->store, UNLIMITED);
    store_enable_scripts(replay->store, &(struct script_settings){.timeouts = SCRIPT_TIMEOUTS_ALL(LOADING_US),
                                                                  .resolve = command_for_script});
    replay->machine = store_machine(replay->store);
    replay->proposal = (struct mailraft_proposal){
        .time_us = clock_wall_us(), .memory_bytes_max = UNLIMITED, .feature_level = FEATURE_HIGHEST};
    random_bytes(replay->proposal.random, sizeof replay->proposal.random);
    replay->exporter = exporter_new((struct rdb_sink){replay, begin_shown, take_shown, end_shown, NULL});
    run_op(replay, 0, STORE_DEL, (struct text[]){WORD("none")}, 1, &ignored); /* a trial needs a store with a secret */
    return replay;
}

void replay_free(struct replay *replay)
{
    if (replay->snapshot != NULL)
        replay->machine.snapshot_end(replay->store, replay->snapshot);
    exporter_free(replay->exporter);
    store_free(replay->store);
    names_fini(&replay->lacking);
    rdb_writer_fini(&replay->writer);
    buffer_fini(&replay->request);
    buffer_fini(&replay->command);
    buffer_fini(&replay->answer);
    memory_free(replay);
}
