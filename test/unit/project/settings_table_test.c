/* Holds the manual and the chart to the table of settings. Must run in the top folder, as with `make test`. */
#include "check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "admin/json_fields.h"
#include "mailraftd/config.h"
#include "unit/lib/markdown.h"

#define LINE_BYTES 1024

/* Returns whether a text has this name in backticks. */
static bool has_name(const char *text, const char *name, size_t size)
{
    char quoted[80];
    snprintf(quoted, sizeof quoted, "`%.*s`", (int)size, name);
    return strstr(text, quoted) != NULL;
}

/* Reads the next row of a table, and cuts it behind its first cell. Returns the second cell, or NULL at the end. */
static const char *next_row(FILE *page, char line[LINE_BYTES])
{
    while (fgets(line, LINE_BYTES, page) != NULL) {
        char *second = line[0] == '|' && strchr(line, '`') != NULL ? strstr(line, " | ") : NULL;
        if (second == NULL)
            continue;
        *second = '\0';
        second += strlen(" | ");
        second[strcspn(second, "|")] = '\0';
        return second;
    }
    return NULL;
}

/* Returns the second cell of the manual's row that has this name, or NULL. */
static const char *find_cell(const char *name, size_t size, char line[LINE_BYTES], bool is_for_config_set)
{
    FILE *page = markdown_open_prose("conf/manual/settings.md");
    const char *cell;
    while ((cell = next_row(page, line)) != NULL &&
           !(has_name(line, name, size) && (strncmp(cell, "The ", 4) == 0) == is_for_config_set))
        continue;
    fclose(page);
    return cell;
}

static bool shows_default(const struct config_key *key, const char *cell)
{
    char text[40];
    int64_t initial = key->initial;
    if (key->new_default != NULL)
        snprintf(text, sizeof text, "`\"%s\"`", key->new_default);
    else if (key->kind == KEY_FLAG)
        snprintf(text, sizeof text, "`%s`", initial ? "true" : "false");
    else if (key->kind == KEY_CHOICE || key->kind == KEY_LEVEL)
        snprintf(text, sizeof text, "`\"%s\"`", (key->choices != NULL ? key->choices : LOG_LEVEL_NAMES)[initial]);
    else if (key->kind == KEY_SIZE && initial != 0)
        snprintf(text, sizeof text, "%" PRId64 " %s", initial >> (initial >> 30 ? 30 : 20),
                 initial >> 30 ? "GiB" : "MiB");
    else if (initial != 0)
        snprintf(text, sizeof text, "%" PRId64, initial);
    else
        return true;
    const char *found = strstr(cell, text);
    return found != NULL && (found == cell || found[-1] == ' ') && strchr(" ,", found[strlen(text)]) != NULL;
}

Test(settings_table, the_manual_has_each_setting_with_its_default)
{
    CONFIG_FOR_EACH (row, CONFIG_KEYS) {
        char line[LINE_BYTES];
        const char *cell = find_cell(row->path, strlen(row->path), line, false);
        cr_assert_not_null(cell, "settings.md lacks %s", row->path);
        cr_assert(row->scope == SCOPE_LONE || shows_default(row->key, cell), "%s has the default %s", row->path, cell);
    }
}

static bool is_known(const char *name, size_t size)
{
    CONFIG_FOR_EACH (row, CONFIG_KEYS) {
        const char *redis = row->key->restart != RESTART_NEEDED ? row->key->redis : "";
        if ((strlen(row->path) == size && strncmp(row->path, name, size) == 0) ||
            (strcspn(redis, " ") == size && strncmp(redis, name, size) == 0))
            return true;
    }
    return strncmp(name, "cluster.members[]", strlen("cluster.members[]")) == 0;
}

Test(settings_table, the_manual_has_no_other_setting)
{
    FILE *page = markdown_open_prose("conf/manual/settings.md");
    char line[LINE_BYTES];
    int count = 0;
    while (next_row(page, line) != NULL)
        for (const char *at = line; strstr(line, "| Name for") != line && (at = strchr(at, '`')) != NULL; count++) {
            size_t size = strcspn(++at, "`");
            cr_assert(is_known(at, size), "there is no setting %.*s", (int)size, at);
            at += size + 1;
        }
    fclose(page);
    cr_assert_gt(count, 80);
}

Test(settings_table, the_manual_has_the_restart_rule_of_each_setting)
{
    static const char *const RULES[] = {[RESTART_FORGETS] = "The change is not saved",
                                        [RESTART_OVERWRITES] = "The config file applies if",
                                        [RESTART_IF_CHANGED] = "The rule below applies.",
                                        [RESTART_REVOKES] = "The rule below applies. On a standalone node",
                                        [RESTART_LIMITS] = "The saved value is kept, but"};
    CONFIG_FOR_EACH (row, CONFIG_KEYS) {
        const struct config_key *key = row->key;
        char line[LINE_BYTES];
        const char *cell = key->redis != NULL ? find_cell(key->redis, strcspn(key->redis, " "), line, true) : NULL;
        cr_assert_eq(cell != NULL, key->restart != RESTART_NEEDED, "%s", row->path);
        cr_assert(cell == NULL || strstr(cell, RULES[key->restart]) == cell, "%s: %s", row->path, cell);
        cr_assert_eq(key->level != 0, key->restart >= RESTART_OVERWRITES, "a saved setting needs a level: %s",
                     row->path);
    }
}

Test(settings_table, the_chart_takes_each_setting_that_it_does_not_make_itself)
{
    static const char OWN[] = "`id` `data_dir` `listen` `priority` `zone` `requirepass` `take_over`";
    struct json_object *schema = json_object_from_file("conf/chart/values.schema.json"), *names;
    cr_assert_eq(json_pointer_get(schema, "/properties/settings/propertyNames/enum", &names), 0);
    size_t count = 0;
    for (const struct config_key *key = CONFIG_KEYS; key->name != NULL; key++) {
        bool is_taken = false;
        JSON_FOR_EACH (name, names)
            is_taken |= strcmp(json_object_get_string(name), key->name) == 0;
        cr_assert_neq(is_taken, has_name(OWN, key->name, strlen(key->name)), "%s", key->name);
        count += is_taken;
    }
    cr_assert_eq(count, json_object_array_length(names), "the chart takes a setting that the node lacks");
    json_object_put(schema);
}
