/* keys.c - mailraft keys: measures the keys that SCAN returns, and reports what takes the memory.
 *
 * SCAN follows the hashes of the names, so the keys that it returns first are a fair sample. The tool matches the
 * pattern itself, because it must know how many keys it has passed to scale a sample. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "admin/attention.h"
#include "base/clock.h"
#include "resp/glob.h"
#include "data/keyspace.h"
#include "tool/contact.h"
#include "tool/key_tally.h"

#define SAMPLE_KEYS 100000
#define BATCH_KEYS  "250"
#define PROGRESS_US 200000

struct census {
    struct tool *tool;
    struct remote *remote;
    const char *pattern; /* NULL: all keys */
    int64_t depth, measured_max;
    bool is_partial; /* something was not permitted */

    /* These fields describe the database that is being scanned. */
    struct key_tally *tally;
    int64_t database, size, scanned, measured, denied;
    char cursor[24];
    struct words batch;
    int64_t progress_us; /* when the progress is shown next; CLOCK_NEVER: there is no terminal */
};

/* ---- Measuring ---- */

/* Leaves the keys that are to be measured in `batch`. Returns false if the database has no further ones. */
static bool scan(struct census *census)
{
    struct remote *remote = census->remote;
    struct words *batch = &census->batch;
    remote_say(remote, "SCAN %s COUNT " BATCH_KEYS, census->cursor);
    remote_expect(remote);
    struct text cursor = remote_expect(remote).text;
    snprintf(census->cursor, sizeof census->cursor, "%.*s", (int)cursor.size,
             cursor.size > 0 ? (const char *)cursor.bytes : "");
    remote_take_words(remote, batch);
    size_t count = 0, passed = 0;
    for (; passed < batch->count && census->measured + (int64_t)count < census->measured_max; passed++)
        if (census->pattern == NULL || glob_match(text_from(census->pattern), batch->list[passed], &(size_t){SIZE_MAX}))
            batch->list[count++] = batch->list[passed];
    bool has_more = passed < batch->count || strcmp(census->cursor, "0") != 0;
    census->scanned += (int64_t)passed;
    batch->count = count;
    return has_more;
}

/* A user's key patterns may deny single keys. Any other error ends the command. */
static struct answer take_measure(struct census *census, bool *is_denied)
{
    struct answer answer = remote_take(census->remote);
    if (answer_is_error(answer, "NOPERM"))
        *is_denied = true;
    else if (answer.type == '-')
        remote_refuse(census->remote, "a key's measurement", answer.text);
    return answer;
}

static void measure(struct census *census)
{
    const struct words *batch = &census->batch;
    for (const struct text *name = batch->list; name < batch->list + batch->count; name++) {
        remote_put(census->remote, (struct text[]){text_from("MEMORY"), text_from("USAGE"), *name}, 3);
        remote_put(census->remote, (struct text[]){text_from("PTTL"), *name}, 2);
        remote_put(census->remote, (struct text[]){text_from("TYPE"), *name}, 2);
    }
    for (size_t i = 0; i < batch->count && !census->remote->failed; i++) {
        bool is_denied = false;
        struct measured_key key = {.name = batch->list[i]};
        key.bytes = take_measure(census, &is_denied).number;
        key.ttl_ms = take_measure(census, &is_denied).number;
        struct text type = take_measure(census, &is_denied).text;
        snprintf(key.type, sizeof key.type, "%.*s", (int)type.size, type.size > 0 ? (const char *)type.bytes : "");
        census->measured++;
        census->denied += is_denied;
        if (!is_denied && key.bytes > 0 && key.ttl_ms >= -1) /* otherwise it has been deleted since */
            key_tally_add(census->tally, &key);
    }
}

static void show_progress(struct census *census, bool is_over)
{
    if (census->progress_us == CLOCK_NEVER || (!is_over && clock_now_us() < census->progress_us))
        return;
    census->progress_us = clock_now_us() + PROGRESS_US;
    fputs("\r\033[K", stderr);
    if (!is_over)
        fprintf(stderr, "Database %" PRId64 ": %" PRId64 " of %" PRId64 " keys", census->database, census->scanned,
                census->size);
}

static void count_database(struct census *census, struct json_object *result)
{
    bool has_more = true;
    census->tally = key_tally_new((int)census->depth);
    census->scanned = census->measured = census->denied = 0;
    strcpy(census->cursor, "0");
    while (has_more && census->measured < census->measured_max && !census->remote->failed) {
        has_more = scan(census);
        measure(census);
        show_progress(census, false);
    }
    show_progress(census, true);
    bool is_estimate = has_more && census->scanned < census->size;
    add_number(result, "database", (uint64_t)census->database);
    add_flag(result, "is_estimate", is_estimate);
    add_number(result, "measured_keys", (uint64_t)(census->measured - census->denied));
    key_tally_end(census->tally, is_estimate ? (double)census->size / (double)MAX(census->scanned, 1) : 1, result);
}

/* ---- Printing ---- */

static double share_without_ttl(const struct json_object *sums)
{
    return 100.0 * (double)number_at(sums, "keys_without_ttl") / (double)MAX(number_at(sums, "keys"), 1);
}

static void say_sums(struct tool *tool, const struct json_object *sums, const char *label)
{
    char size[SIZE_TEXT_MAX];
    if (number_at(sums, "keys") > 0)
        tool_say(tool, "%12" PRId64 "  %9s  %5.0f%%  %s", number_at(sums, "keys"),
                 size_text((uint64_t)number_at(sums, "bytes"), size), share_without_ttl(sums), label);
}

static void say_database(struct tool *tool, const struct json_object *result, bool is_first)
{
    char size[SIZE_TEXT_MAX], note[80] = "";
    bool is_estimate = flag_at(result, "is_estimate");
    if (is_estimate)
        snprintf(note, sizeof note, " (estimated from %" PRId64 " keys; --all measures every key)",
                 number_at(result, "measured_keys"));
    tool_say(tool, is_first ? "Database %d%s" : "\nDatabase %d%s", (int)number_at(result, "database"), note);
    tool_say(tool, "%12s  %9s  %6s  PREFIX", "KEYS", "MEMORY", "NO TTL");
    say_sums(tool, result, "(all)");
    JSON_FOR_EACH (row, field_at(result, "prefixes"))
        say_sums(tool, row, text_at(row, "prefix")[0] != '\0' ? text_at(row, "prefix") : "(no prefix)");
    say_sums(tool, field_at(result, "other_prefixes"), "(other prefixes)");
    if (flag_at(result, "has_forgotten_prefixes"))
        tool_say(tool, "There are too many prefixes to track, so some keys of those above may count as other.");
    tool_say(tool, "\n%12s  %9s  %6s  LARGEST KEYS%s", "TTL", "MEMORY", "TYPE", is_estimate ? " OF THE SAMPLE" : "");
    JSON_FOR_EACH (row, field_at(result, "largest")) {
        char ttl[32] = "none";
        if (field_at(row, "ttl_ms") != NULL)
            snprintf(ttl, sizeof ttl, "%" PRId64 " s", (number_at(row, "ttl_ms") + 999) / 1000);
        tool_say(tool, "%12s  %9s  %6s  %s", ttl, size_text((uint64_t)number_at(row, "bytes"), size),
                 text_at(row, "type"), text_at(row, "key"));
    }
}

/* ---- The whole ---- */

/* Returns the number of keys, or 0 if the user may not use the database. */
static int64_t select_database(struct census *census, bool is_named)
{
    remote_say(census->remote, "SELECT %" PRId64, census->database);
    struct answer answer = remote_take_whole(census->remote);
    if (!is_named && answer_is_error(answer, "NOPERM")) {
        append_value(field_at(census->tool->result, "denied_databases"), json_object_new_int64(census->database));
        return 0;
    }
    if (answer.type == '-')
        remote_refuse(census->remote, "SELECT", answer.text);
    remote_say(census->remote, "DBSIZE");
    return remote_expect(census->remote).number;
}

static void report_database(struct census *census, struct json_object *databases)
{
    struct json_object *result = json_made(json_object_new_object());
    count_database(census, result);
    if (census->denied > 0)
        tool_warn(census->tool,
                  "%" PRId64 " keys of database %" PRId64 " are left out, because this user may not run "
                  "MEMORY USAGE, PTTL and TYPE on them",
                  census->denied, census->database);
    census->is_partial |= census->denied > 0;
    if (number_at(result, "keys") > 0 && !census->remote->failed) {
        say_database(census->tool, result, item_at(databases, 0) == NULL);
        append_value(databases, json_object_get(result));
    }
    json_object_put(result);
}

static int run_keys(struct tool *tool)
{
    struct census census = {tool, .pattern = tool_option(tool, "match"), .depth = 1,
                            .measured_max = tool_flag(tool, "all") ? INT64_MAX : SAMPLE_KEYS,
                            .progress_us = isatty(STDERR_FILENO) ? 0 : CLOCK_NEVER};
    int64_t named = -1;
    struct json_object *databases = add_list(tool->result, "databases");
    const struct json_object *denied = add_list(tool->result, "denied_databases");
    if (!tool_option_number(tool, "db", 0, DATABASE_COUNT - 1, &named) ||
        !tool_option_number(tool, "depth", 1, 100, &census.depth) || (census.remote = contact_connect(tool)) == NULL)
        return tool_failed(tool);
    for (; census.database < DATABASE_COUNT && !census.remote->failed; census.database++)
        if ((named < 0 || named == census.database) && (census.size = select_database(&census, named >= 0)) > 0)
            report_database(&census, databases);
    words_fini(&census.batch);
    if (census.remote->failed)
        return tool_failed(tool);
    if (item_at(denied, 0) != NULL)
        tool_warn(tool, "%zu databases are left out, because this user may not select them",
                  json_object_array_length(denied));
    if (item_at(databases, 0) == NULL)
        tool_say(tool, "No keys were found.");
    return census.is_partial || item_at(denied, 0) != NULL ? TOOL_UNKNOWN : TOOL_DONE;
}

static const struct tool_option OPTIONS[] = {
    {"db", "N", "measure only this database"},
    {"match", "PATTERN", "measure only the keys that match this pattern, as in SCAN"},
    {"depth", "N", "end a prefix at its Nth colon (default: 1)"},
    {"all", NULL, "measure every key, instead of 100,000 in each database"},
    {.name = NULL},
};

const struct subcommand KEYS_COMMAND = {
    .name = "keys",
    .summary = "show which databases, prefixes and keys use the memory",
    .examples = {"sudo mailraft keys", "sudo mailraft keys --db 0 --match 'user:*' --depth 2 --all"},
    .options = OPTIONS,
    .run = run_keys,
};
