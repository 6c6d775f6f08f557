#include "redis/commands/key_specs.h"

#include <stdckdint.h>
#include <string.h>

#include "resp/number.h"
#include "store/call.h"

size_t key_specs_of(const struct command *command, struct key_spec specs[KEY_SPECS_MAX])
{
    unsigned flags = command->key_flags[0];
    int first = command->first_key, last = command->last_key, options_at = -command->arity;
    size_t count = 0;
    if (command->key_flags[1] != 0) {
        specs[count++] = (struct key_spec){flags, .first = first};
        first++;
        flags = command->key_flags[1];
    }
    if (command->key_count_at > 0) {
        specs[count++] = (struct key_spec){flags, command->key_count_at, .is_counted = true};
    } else if (command->op == STORE_XREAD || command->op == STORE_XREADGROUP) {
        specs[count++] =
            (struct key_spec){flags, command->op == STORE_XREAD ? 1 : 4, "STREAMS", .last = -1, .limit = 2};
    } else if (command->op == STORE_GEORADIUS || command->op == STORE_GEORADIUSBYMEMBER) {
        specs[count++] = (struct key_spec){flags, options_at, .keyword = "STORE"};
        specs[count++] = (struct key_spec){flags, options_at, .keyword = "STOREDIST"};
    } else if (command->op == STORE_SORT || command->op == STORE_SORT_RO) {
        specs[count++] = (struct key_spec){.flags = flags}; /* BY and GET */
        if (command->op == STORE_SORT)
            specs[count++] = (struct key_spec){KEY_OW | KEY_UPDATE, .keyword = "STORE"};
    } else if (first > 0) {
        specs[count++] = (struct key_spec){flags, first, .last = last < 0 ? last : last - first};
    }
    return count;
}

int key_step_of(const struct command *command)
{
    return command->key_step > 0 ? command->key_step : 1;
}

/* Returns the position of a word from `first` on, or at least `count` if it is absent. */
static size_t find_word(const struct text *words, size_t count, size_t first, const char *word)
{
    while (first < count && !store_is_option(words[first], word))
        first++;
    return first;
}

/* Returns the position behind a keyword, or more than `count` if it is absent. The names behind GROUP are skipped, as
 * the store skips them. Otherwise a group with the name STREAMS could hide a key from the check of rights. */
static size_t find_behind(const struct text *words, size_t count, size_t first, const char *keyword)
{
    if (strcmp(keyword, "STREAMS") != 0)
        return find_word(words, count, first, keyword) + 1;
    size_t at = 1;
    while (at < count && !store_is_option(words[at], keyword))
        at += store_is_option(words[at], "GROUP") ? 3 : 1;
    return at + 1;
}

/* Returns the position of the key that SORT stores into, or `count` if there is none. */
static size_t find_sort_destination(const struct text *words, size_t count)
{
    size_t found = count;
    for (size_t i = 2; i + 1 < count; i++) {
        if (store_is_option(words[i], "STORE"))
            found = ++i;
        else if (store_is_option(words[i], "BY") || store_is_option(words[i], "GET"))
            i++;
    }
    return found;
}

/* Sets *first and *size to the range of words that a specification selects. Returns false if the request does not fit
 * the specification. */
static bool find_keys(const struct key_spec *spec, size_t step, const struct text *words, size_t count, size_t *first,
                      size_t *size)
{
    *first = (size_t)spec->first;
    *size = 0;
    if (spec->keyword != NULL)
        *first = *first > 0 ? find_behind(words, count, *first, spec->keyword) : find_sort_destination(words, count);
    if (*first == 0 || *first >= count)
        return spec->last == 0 || spec->keyword == NULL; /* optional, like STORE's key or the sources of PFMERGE */
    int64_t wanted = spec->last + 1 + (spec->last < 0 ? (int64_t)(count - *first) : 0);
    if (spec->is_counted && !number_read(words[(*first)++], &wanted))
        return false;
    if (spec->is_counted && ckd_mul(&wanted, wanted, step))
        return false;
    wanted /= spec->limit > 0 ? spec->limit : 1;
    if (wanted > 0 && (size_t)wanted <= count - *first)
        *size = (size_t)wanted;
    return *size > 0;
}

/* Returns the flags of a key. Those of SET and BITFIELD depend on the options. */
static unsigned flags_of(enum store_op op, const struct key_spec *spec, const struct text *words, size_t count)
{
    if (op == STORE_SET)
        return find_word(words, count, 3, "get") < count ? KEY_RW | KEY_ACCESS | KEY_UPDATE : KEY_OW | KEY_UPDATE;
    if (op != STORE_BITFIELD)
        return spec->flags;
    bool writes = find_word(words, count, 2, "set") < count || find_word(words, count, 2, "incrby") < count;
    return writes ? KEY_RW | KEY_ACCESS | KEY_UPDATE : KEY_RO | KEY_ACCESS;
}

bool key_specs_visit(const struct command *command, const struct text *words, size_t count, key_visitor *visit,
                     void *context)
{
    struct key_spec specs[KEY_SPECS_MAX];
    size_t spec_count = key_specs_of(command, specs), step = (size_t)key_step_of(command);
    size_t first[KEY_SPECS_MAX], size[KEY_SPECS_MAX];
    for (size_t i = 0; i < spec_count; i++)
        if (!find_keys(&specs[i], step, words, count, &first[i], &size[i]) &&
            (command->flags & CMD_NO_MANDATORY_KEYS) == 0)
            return false;
    for (size_t i = 0; i < spec_count; i++) {
        unsigned flags = flags_of(command->op, &specs[i], words, count);
        for (size_t at = first[i]; at < first[i] + size[i]; at += step)
            visit(context, words[at], flags);
    }
    return true;
}
