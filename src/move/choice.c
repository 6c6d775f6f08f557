#include "move/choice.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "lua/library.h"
#include "move/report.h"
#include "resp/glob.h"

#define NOT_TAKEN UINT64_MAX /* in place of a database */

/* ---- What the plan chooses ---- */

uint64_t choice_target_database(const struct plan *plan, uint64_t database)
{
    if (plan->databases == 0)
        return database;
    for (uint64_t number = 0; number < DATABASE_COUNT; number++)
        if (plan->origins[number] == database && choice_fills_database(plan, number))
            return number;
    return NOT_TAKEN;
}

bool choice_fills_database(const struct plan *plan, uint64_t database)
{
    return plan->databases == 0 || (database < DATABASE_COUNT && (plan->databases >> database & 1) != 0);
}

bool choice_takes_database(const struct plan *plan, uint64_t database)
{
    return plan->databases == 0 || choice_target_database(plan, database) != NOT_TAKEN;
}

bool patterns_match(const struct patterns *patterns, struct text name)
{
    for (size_t i = 0; i < patterns->count; i++)
        if (glob_match(patterns->list[i], name, &(size_t){SIZE_MAX}))
            return true;
    return false;
}

bool choice_takes_name(const struct plan *plan, struct text name)
{
    return (plan->matches.count == 0 || patterns_match(&plan->matches, name)) && !patterns_match(&plan->excludes, name);
}

bool choice_takes_all_names(const struct plan *plan)
{
    return plan->matches.count == 0 && plan->excludes.count == 0;
}

bool choice_takes(const struct plan *plan, uint64_t database, struct text name)
{
    return choice_takes_database(plan, database) && choice_takes_name(plan, name);
}

bool choice_takes_libraries(const struct plan *plan)
{
    return plan->databases == 0 && plan->matches.count == 0;
}

static uint64_t sum_patterns(const struct patterns *patterns)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < patterns->count; i++)
        sum += bytes_checksum(patterns->list[i].bytes, patterns->list[i].size);
    return sum;
}

uint64_t choice_checksum(const struct plan *plan)
{
    uint64_t sum = plan->matches.count > 0 ? sum_patterns(&plan->matches) : bytes_checksum("*", 1);
    sum += 3 * sum_patterns(&plan->excludes); /* so a pattern counts differently here */
    for (uint64_t number = 0; number < DATABASE_COUNT; number++) {
        uint8_t pair[1 + sizeof(uint64_t)] = {(uint8_t)number};
        bytes_put_u64(pair + 1, plan->origins[number]);
        if ((plan->databases >> number & 1) != 0 && plan->origins[number] != number)
            sum += bytes_checksum(pair, sizeof pair);
    }
    return sum ^ plan->databases;
}

bool choice_find_wider(const struct plan *plan, uint64_t checksum, struct plan *wider)
{
    struct patterns *excludes = &wider->excludes;
    for (size_t first = 0; first < plan->excludes.count; first++)
        for (*wider = *plan; excludes->count > first;) {
            memmove(excludes->list + first, excludes->list + first + 1,
                    (--excludes->count - first) * sizeof *excludes->list);
            if (choice_checksum(wider) == checksum)
                return true;
        }
    return false;
}

/* ---- The sink ---- */

/* Counts each key once, although a damaged one is met twice. */
static bool takes(struct choice *choice, const struct rdb_key *key)
{
    if (!choice_takes(choice->plan, key->database, key->name))
        return false;
    bool is_foreign = key->database != RDB_LIBRARIES && slot_set_has_key(choice->foreign, key->name);
    choice->skipped += is_foreign && !choice->is_skipped;
    choice->is_skipped = is_foreign;
    return !is_foreign;
}

static bool lack(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err)
{
    struct choice *choice = context;
    char name[REPORT_NAME_MAX];
    const struct rdb_sink *next = &choice->next;
    if (choice->has_begun && next->lack != NULL && !next->lack(next->context, key, what, err))
        return false;
    bool matters = key == NULL || (takes(choice, key) && key->expiry_ms > choice->now_ms);
    choice->has_begun = choice->is_skipped = choice->is_chosen = false;
    if (!matters)
        return true;
    choice->lacks++;
    uint64_t there = key != NULL ? choice_target_database(choice->plan, key->database) : NOT_TAKEN;
    if (key != NULL && there < DATABASE_COUNT && choice->lacking != NULL && choice->plan->task == TASK_FOLLOW)
        names_add(choice->lacking, there, key->name);
    if (choice->names_lacks)
        report_line("mailraft cannot store %s%s%s", what, key != NULL ? ": " : "",
                    key != NULL ? report_name(key->database, key->name, name) : "");
    return true;
}

static bool begin(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct choice *choice = context;
    bool is_taken = takes(choice, key), lives = key->expiry_ms > choice->now_ms;
    uint64_t database = is_taken ? choice_target_database(choice->plan, key->database) : key->database;
    if (is_taken && choice->lacking != NULL && names_count(choice->lacking) > 0)
        names_remove(choice->lacking, database, key->name); /* only its metadata have lacked */
    choice->key = *key;
    choice->database = key->database;
    if (choice->renumbers)
        choice->key.database = database;
    choice->expired += is_taken && !lives;
    choice->is_chosen = is_taken && lives && database < DATABASE_COUNT;
    if (database < DATABASE_COUNT || database == RDB_LIBRARIES)
        return true;
    char what[64];
    snprintf(what, sizeof what, "a %s in a database above 15", rdb_type_name(key->type));
    return lack(choice, key, what, err);
}

/* Passes on a whole library, because its name lies in the code, which is borrowed only for this call. */
static bool pass_library(struct choice *choice, const struct rdb_part *code, struct mailraft_error *err)
{
    const struct rdb_sink *next = &choice->next;
    struct mailraft_buffer refusal = {.bytes = NULL};
    bool is_valid = library_read_header(code->name, &choice->key.name, &refusal);
    buffer_fini(&refusal);
    if (!is_valid)
        return lack(choice, NULL, "a function library whose first line is not `#!lua name=NAME`", err);
    if (!choice_takes_libraries(choice->plan)) {
        if (choice->names_lacks)
            report_key("Not chosen", &choice->key);
        return true;
    }
    choice->keys++;
    return next->part == NULL ||
           (next->begin(next->context, &choice->key, err) && next->part(next->context, code, err) &&
            (next->end == NULL || next->end(next->context, err)));
}

static bool lack_large_part(struct choice *choice, size_t bytes, struct mailraft_error *err)
{
    char what[128];
    struct rdb_key key = choice->key;
    key.database = choice->database;
    snprintf(what, sizeof what, "a %s with %s of about %zu bytes, because max_request_bytes is %zu",
             rdb_type_name(key.type), key.name.size > bytes / 2 ? "a name" : "an element", bytes,
             choice->capacity->request_bytes);
    return lack(choice, &key, what, err);
}

/* The next sink learns of a key only with its first part, because old servers have saved empty collections. */
static bool pass_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct choice *choice = context;
    const struct rdb_sink *next = &choice->next;
    if (choice->key.database == RDB_LIBRARIES)
        return pass_library(choice, part, err);
    bool is_first = !choice->has_begun;
    if (part->kind == RDB_ELEMENT && part->time_ms != 0 && (int64_t)part->time_ms <= choice->now_ms)
        return true;
    size_t bytes = capacity_needed(&choice->key, part);
    if (choice->is_chosen && choice->capacity != NULL && !capacity_takes(choice->capacity, bytes))
        return lack_large_part(choice, bytes, err);
    choice->has_begun = choice->is_chosen;
    if (part->is_mended && choice->is_chosen && choice->names_lacks)
        report_key("The stream's recorded length is wrong; all its entries are copied", &choice->key);
    if (!choice->is_chosen || next->part == NULL)
        return true;
    return (!is_first || next->begin(next->context, &choice->key, err)) && next->part(next->context, part, err);
}

static bool end(void *context, struct mailraft_error *err)
{
    struct choice *choice = context;
    bool has_begun = choice->has_begun;
    choice->keys += has_begun;
    choice->expired += !has_begun && choice->is_chosen && choice->key.has_expiring_fields;
    choice->has_begun = choice->is_skipped = false;
    return !has_begun || choice->next.end == NULL || choice->next.end(choice->next.context, err);
}

struct rdb_sink choice_sink(struct choice *choice)
{
    return (struct rdb_sink){choice, begin, pass_part, end, lack};
}
