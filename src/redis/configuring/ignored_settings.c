#include "redis/configuring/ignored_settings.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "redis/commands/commands.h"
#include "resp/number.h"
#include "resp/reply.h"

#define NAME_BYTES_MAX 64
#define OUTPUT_LIMITS  "client-output-buffer-limit"
#define CLASS_COUNT    3
#define LIMIT_COUNT    3 /* of a class: the hard size, the soft size, and its seconds */

static const char *const CLASSES[CLASS_COUNT] = {"normal", "slave", "pubsub"};

/* ---- Values ---- */

static const char *value_of(const struct sessions *sessions, const struct directive *directive)
{
    const char *value = sessions->ignored_values[directive - DIRECTIVES];
    return value != NULL ? value : directive->shown;
}

static bool is_flag(const struct directive *directive)
{
    return directive->is_flag || directive->form == VALUE_YES_NO;
}

static bool is_number(const struct directive *directive)
{
    return number_read(text_from(directive->shown), &(int64_t){0});
}

/* Changes the classes that a value of client-output-buffer-limit names. Returns whether the value is valid. */
static bool read_limits(struct text value, int64_t limits[CLASS_COUNT][LIMIT_COUNT])
{
    while (value.size > 0) {
        struct text name = text_take_until(&value, ' ');
        size_t class = 0;
        while (class < CLASS_COUNT && !text_is(text_is(name, "replica") ? text_from("slave") : name, CLASSES[class]))
            class++;
        for (size_t i = 0; i < LIMIT_COUNT; i++) {
            struct text word = text_take_until(&value, ' ');
            if (class == CLASS_COUNT || (limits[class][i] = config_size_of(word.bytes, word.size)) < 0)
                return false;
        }
    }
    return true;
}

/* Puts a new value as Redis would show it. */
static void spell(const struct sessions *sessions, const struct directive *directive, struct text value,
                  struct mailraft_buffer *out)
{
    int64_t limits[CLASS_COUNT][LIMIT_COUNT] = {{0}}, size = config_size_of(value.bytes, value.size);
    if (strcmp(directive->names, OUTPUT_LIMITS) == 0) {
        read_limits(text_from(value_of(sessions, directive)), limits);
        read_limits(value, limits);
        for (size_t i = 0; i < CLASS_COUNT; i++)
            buffer_print(out, "%s%s %" PRId64 " %" PRId64 " %" PRId64, i > 0 ? " " : "", CLASSES[i], limits[i][0],
                         limits[i][1], limits[i][2]);
    } else if (is_number(directive) && size >= 0) {
        buffer_print(out, "%" PRId64, size);
    } else if (is_flag(directive)) {
        buffer_print(out, "%s", text_is(value, "yes") ? "yes" : "no");
    } else {
        mailraft_buffer_put(out, value.bytes, value.size);
    }
    mailraft_buffer_put(out, "", 1);
}

/* Returns whether the value has changed. */
static bool keep(struct sessions *sessions, const struct directive *directive, struct text value)
{
    struct mailraft_buffer spelt = {.bytes = NULL};
    spell(sessions, directive, value, &spelt);
    bool has_changed = strcmp((const char *)spelt.bytes, value_of(sessions, directive)) != 0;
    memory_free(sessions->ignored_values[directive - DIRECTIVES]);
    sessions->ignored_values[directive - DIRECTIVES] = (char *)spelt.bytes;
    return has_changed;
}

void ignored_settings_init(struct sessions *sessions)
{
    sessions->ignored_values = memory_new(DIRECTIVE_COUNT * sizeof *sessions->ignored_values);
    for (const struct given_directive *given = sessions->settings.given_directives; given != NULL; given = given->next)
        if (given->directive->shown != NULL)
            keep(sessions, given->directive, text_from(given->value));
}

void ignored_settings_fini(struct sessions *sessions)
{
    for (size_t i = 0; i < DIRECTIVE_COUNT; i++)
        memory_free(sessions->ignored_values[i]);
    memory_free(sessions->ignored_values);
}

/* ---- CONFIG ---- */

const struct directive *ignored_settings_find(struct text name)
{
    const struct directive *directive = directive_in_table((const char *)name.bytes, name.size);
    return directive != NULL && directive->shown != NULL ? directive : NULL;
}

size_t ignored_settings_put(const struct sessions *sessions, const struct text *patterns, size_t count,
                            struct mailraft_buffer *out)
{
    size_t found = 0;
    for (const struct directive *each = DIRECTIVES; each < DIRECTIVES + DIRECTIVE_COUNT; each++)
        for (struct text rest = text_from(each->shown != NULL ? each->names : ""); rest.size > 0;) {
            char name[NAME_BYTES_MAX];
            struct text word = text_take_until(&rest, ' ');
            snprintf(name, sizeof name, "%.*s", (int)word.size, (const char *)word.bytes);
            if (!name_matches_any(name, patterns, count))
                continue;
            reply_put_text(out, name);
            reply_put_text(out, value_of(sessions, each));
            found++;
        }
    return found;
}

const char *ignored_settings_check(const struct directive *directive, struct text value)
{
    bool is_percentage =
        strcmp(directive->names, "maxmemory-clients") == 0 && value.size > 0 && value.bytes[value.size - 1] == '%';
    struct text digits = {value.bytes, value.size - is_percentage};
    if (value.size > SETTING_BYTES_MAX)
        return "argument is too long";
    if (strcmp(directive->names, OUTPUT_LIMITS) == 0 && !read_limits(value, (int64_t[CLASS_COUNT][LIMIT_COUNT]){0}))
        return "Wrong number of arguments in buffer limit configuration.";
    if (is_flag(directive) && !text_is(value, "yes") && !text_is(value, "no"))
        return "argument must be 'yes' or 'no'";
    if (is_number(directive) && !number_read(digits, &(int64_t){0}) && config_size_of(value.bytes, value.size) < 0)
        return "argument couldn't be parsed into an integer";
    return NULL;
}

void ignored_settings_set(struct sessions *sessions, const struct directive *directive, struct text value)
{
    bool has_changed = keep(sessions, directive, value);
    const char *kept = value_of(sessions, directive);
    if (has_changed && strcmp(kept, directive->shown) != 0 && directive_needs_warning(directive, kept))
        log_warn(sessions->log, "Ignored a CONFIG SET name=%.*s reason=\"%s\"", (int)strcspn(directive->names, " "),
                 directive->names, directive->reason);
}
