#include "move/choice.h"

#include "base/buffer.h"
#include "data/keyspace.h"
#include "lua/library.h"
#include "move/report.h"
#include "resp/glob.h"

bool choice_takes_database(const struct plan *plan, uint64_t database)
{
    return plan->databases == 0 || (database < DATABASE_COUNT && (plan->databases >> database & 1) != 0);
}

bool choice_takes_name(const struct plan *plan, struct text name)
{
    size_t steps = SIZE_MAX;
    return plan->pattern == NULL || glob_match(text_from(plan->pattern), name, &steps);
}

bool choice_takes(const struct plan *plan, uint64_t database, struct text name)
{
    return choice_takes_database(plan, database) && choice_takes_name(plan, name);
}

bool choice_takes_libraries(const struct plan *plan)
{
    return plan->databases == 0 && plan->pattern == NULL;
}

static bool lack(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err)
{
    struct choice *choice = context;
    char name[REPORT_NAME_MAX];
    (void)err;
    if (key != NULL && (!choice_takes(choice->plan, key->database, key->name) || key->expiry_ms <= choice->now_ms))
        return true;
    choice->lacks++;
    if (choice->names_lacks)
        report_line("mailraft cannot hold %s%s%s", what, key != NULL ? ": " : "",
                    key != NULL ? report_name(key->database, key->name, name) : "");
    return true;
}

static bool begin(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct choice *choice = context;
    bool is_taken = choice_takes(choice->plan, key->database, key->name), lives = key->expiry_ms > choice->now_ms;
    choice->key = *key;
    choice->expired += is_taken && !lives;
    choice->is_chosen = is_taken && lives && key->database < DATABASE_COUNT;
    choice->has_begun = false;
    return key->database < DATABASE_COUNT || key->database == RDB_LIBRARIES ||
           lack(choice, key, "a database above 15", err);
}

/* Passes on a whole library, because its name lies in the code, which is borrowed only for this call. */
static bool pass_library(struct choice *choice, const struct rdb_part *code, struct mailraft_error *err)
{
    const struct rdb_sink *next = &choice->next;
    struct mailraft_buffer refusal = {.bytes = NULL};
    bool is_valid = library_read_header(code->name, &choice->key.name, &refusal);
    buffer_fini(&refusal);
    if (!is_valid)
        return lack(choice, NULL, "a library of functions whose first line is not `#!lua name=NAME`", err);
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
    choice->has_begun = choice->is_chosen;
    if (!choice->is_chosen || next->part == NULL)
        return true;
    return (!is_first || next->begin(next->context, &choice->key, err)) && next->part(next->context, part, err);
}

static bool end(void *context, struct mailraft_error *err)
{
    struct choice *choice = context;
    choice->keys += choice->has_begun;
    return !choice->has_begun || choice->next.end == NULL || choice->next.end(choice->next.context, err);
}

struct rdb_sink choice_sink(struct choice *choice)
{
    return (struct rdb_sink){choice, begin, pass_part, end, lack};
}
