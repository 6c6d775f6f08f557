#include "tool/key_tally.h"

#include <json-c/linkhash.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "tool/report_rows.h"

#define PREFIXES_KEPT  8192
#define PREFIXES_SHOWN 20
#define KEYS_SHOWN     10

struct sums {
    int64_t keys, bytes, keys_without_ttl;
};

struct prefix {
    struct sums sums;
    char text[]; /* escaped; empty for the keys without a colon */
};

struct key_tally {
    int depth;
    struct sums all;
    struct lh_table *by_text; /* of the prefixes in `list` */
    struct prefix *list[PREFIXES_KEPT];
    size_t count;
    bool has_forgotten;
    struct json_object *largest;
};

struct key_tally *key_tally_new(int depth)
{
    struct key_tally *tally = memory_new(sizeof *tally);
    tally->depth = depth;
    tally->largest = json_made(json_object_new_array());
    if ((tally->by_text = lh_kchar_table_new(4 * PREFIXES_KEPT, NULL)) == NULL)
        notice_out_of_memory();
    return tally;
}

/* ---- Prefixes ---- */

static struct text prefix_of(struct text name, int depth)
{
    size_t size = 0;
    for (size_t i = 0; i < name.size && depth > 0; i++)
        if (name.bytes[i] == ':') {
            size = i + 1;
            depth--;
        }
    return (struct text){name.bytes, size};
}

static int compare_prefixes(const void *left, const void *right)
{
    const struct prefix *one = *(struct prefix *const *)left, *other = *(struct prefix *const *)right;
    int order = (one->sums.bytes < other->sums.bytes) - (one->sums.bytes > other->sums.bytes);
    return order != 0 ? order : strcmp(one->text, other->text);
}

static void index_prefix(struct key_tally *tally, struct prefix *prefix)
{
    if (lh_table_insert(tally->by_text, prefix->text, prefix) != 0)
        notice_out_of_memory();
}

/* The table is built anew, because json-c never reclaims the slots of deleted entries for its searches. */
static void keep_largest_prefixes(struct key_tally *tally, size_t count_max)
{
    qsort(tally->list, tally->count, sizeof(struct prefix *), compare_prefixes);
    lh_table_free(tally->by_text);
    while (tally->count > count_max)
        memory_free(tally->list[--tally->count]);
    if ((tally->by_text = lh_kchar_table_new(4 * PREFIXES_KEPT, NULL)) == NULL)
        notice_out_of_memory();
    for (size_t i = 0; i < tally->count; i++)
        index_prefix(tally, tally->list[i]);
}

static struct prefix *find_prefix(struct key_tally *tally, const char *text)
{
    void *found;
    if (lh_table_lookup_ex(tally->by_text, text, &found))
        return found;
    if (tally->count == PREFIXES_KEPT) {
        keep_largest_prefixes(tally, PREFIXES_KEPT / 2);
        tally->has_forgotten = true;
    }
    struct prefix *prefix = tally->list[tally->count++] = memory_new(sizeof *prefix + strlen(text) + 1);
    strcpy(prefix->text, text);
    index_prefix(tally, prefix);
    return prefix;
}

/* ---- Keys ---- */

static void add_sums(struct sums *sums, struct sums added, int sign)
{
    sums->keys += sign * added.keys;
    sums->bytes += sign * added.bytes;
    sums->keys_without_ttl += sign * added.keys_without_ttl;
}

/* SCAN may return a key twice. */
static void note_if_large(struct json_object *largest, const struct measured_key *key)
{
    char name[ROWS_ESCAPED_MAX];
    if (key->bytes <= number_at(item_at(largest, KEYS_SHOWN - 1), "bytes"))
        return;
    rows_escape(key->name, name);
    JSON_FOR_EACH (row, largest)
        if (strcmp(text_at(row, "key"), name) == 0)
            return;
    struct json_object *row = add_item(largest);
    add_text(row, "key", name);
    add_text(row, "type", key->type);
    add_number(row, "bytes", (uint64_t)key->bytes);
    if (key->ttl_ms >= 0)
        add_number(row, "ttl_ms", (uint64_t)key->ttl_ms);
    rows_keep_highest(largest, KEYS_SHOWN);
}

void key_tally_add(struct key_tally *tally, const struct measured_key *key)
{
    char text[ROWS_ESCAPED_MAX];
    struct sums added = {1, key->bytes, key->ttl_ms < 0};
    add_sums(&tally->all, added, 1);
    add_sums(&find_prefix(tally, rows_escape(prefix_of(key->name, tally->depth), text))->sums, added, 1);
    note_if_large(tally->largest, key);
}

/* ---- The result ---- */

static void put_sums(struct json_object *object, struct sums sums, double scale)
{
    add_number(object, "keys", (uint64_t)((double)sums.keys * scale + 0.5));
    add_number(object, "bytes", (uint64_t)((double)sums.bytes * scale + 0.5));
    add_number(object, "keys_without_ttl", (uint64_t)((double)sums.keys_without_ttl * scale + 0.5));
}

void key_tally_end(struct key_tally *tally, double scale, struct json_object *result)
{
    struct sums rest = tally->all;
    put_sums(result, tally->all, scale);
    bool are_many = tally->count > PREFIXES_SHOWN;
    keep_largest_prefixes(tally, PREFIXES_SHOWN);
    while (are_many && tally->count > 0 && tally->list[tally->count - 1]->sums.bytes < tally->all.bytes / 1000)
        memory_free(tally->list[--tally->count]); /* which of such tiny ones come first is chance */
    lh_table_free(tally->by_text);
    struct json_object *prefixes = add_list(result, "prefixes");
    for (size_t i = 0; i < tally->count; i++) {
        struct json_object *row = add_item(prefixes);
        add_text(row, "prefix", tally->list[i]->text);
        put_sums(row, tally->list[i]->sums, scale);
        add_sums(&rest, tally->list[i]->sums, -1);
        memory_free(tally->list[i]);
    }
    put_sums(add_object(result, "other_prefixes"), rest, scale);
    add_flag(result, "has_forgotten_prefixes", tally->has_forgotten);
    add_value(result, "largest", tally->largest);
    memory_free(tally);
}
