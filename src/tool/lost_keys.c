#include "tool/lost_keys.h"

#include <string.h>

#include "move/choice.h"
#include "move/sender.h"
#include "move/value_hash.h"
#include "store/news.h"

struct lost_key {
    uint64_t hash; /* of its type and value before the flush */
    uint64_t fate; /* an enum fate */
};

void lost_keys_fini(struct lost_keys *keys)
{
    names_fini(&keys->names);
}

static bool counts(const struct lost_keys *keys, uint64_t database)
{
    return (keys->databases & (database == RDB_LIBRARIES ? LOST_LIBRARIES : 1u << database)) != 0;
}

static bool find(const struct lost_keys *keys, uint64_t database, struct text name, struct lost_key *lost)
{
    struct text value = counts(keys, database) ? tree_get(&keys->names.tree, database, name) : (struct text){NULL, 0};
    if (value.size > 0)
        memcpy(lost, value.bytes, sizeof *lost);
    return value.size > 0;
}

static void put(struct lost_keys *keys, uint64_t database, struct text name, struct lost_key lost)
{
    names_put(&keys->names, database, name, (struct text){(const uint8_t *)&lost, sizeof lost});
}

/* Feeds a state to a sink, with names for the libraries, and without what has expired by a date. */
static bool show(struct rewinding *state, struct rdb_sink sink, int64_t now_ms)
{
    static const struct plan EVERYTHING;
    struct choice choice = {&EVERYTHING, sink, .now_ms = now_ms};
    return rewind_show(state, choice_sink(&choice));
}

/* ---- Steps 1 and 3: the values of a state ---- */

struct hashing {
    struct lost_keys *keys;
    struct rdb_key key;
    struct value_hash value;
    bool lives; /* the key has a part that has not expired */
};

static bool begin_hash(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    (void)err;
    *hashing = (struct hashing){hashing->keys, *key, {key->type, .sum = key->type}, .lives = false};
    return true;
}

static bool hash_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    int64_t now_ms = hashing->keys->now_ms;
    (void)err;
    if (hashing->key.expiry_ms <= now_ms ||
        (part->kind == RDB_ELEMENT && part->time_ms != 0 && (int64_t)part->time_ms <= now_ms))
        return true;
    value_hash_add(&hashing->value, part);
    hashing->lives = true;
    return true;
}

static bool note_key(void *context, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    struct lost_keys *keys = hashing->keys;
    const struct rdb_key *key = &hashing->key;
    (void)err;
    if (counts(keys, key->database) && (keys->patterns.count == 0 || patterns_match(&keys->patterns, key->name)))
        put(keys, key->database, key->name,
            (struct lost_key){hashing->value.sum, hashing->lives ? FATE_MISSING : FATE_EXPIRED});
    return true;
}

static bool compare_key(void *context, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    const struct rdb_key *key = &hashing->key;
    struct lost_key lost;
    (void)err;
    if (!find(hashing->keys, key->database, key->name, &lost) || lost.fate == FATE_EXPIRED)
        return true;
    lost.fate = !hashing->lives ? FATE_DELETED : hashing->value.sum == lost.hash ? FATE_PRESENT : FATE_WRITTEN;
    put(hashing->keys, key->database, key->name, lost);
    return true;
}

bool lost_keys_note(struct lost_keys *keys, struct rewinding *before)
{
    struct hashing hashing = {.keys = keys};
    return show(before, (struct rdb_sink){&hashing, begin_hash, hash_part, note_key, NULL}, INT64_MIN);
}

bool lost_keys_compare(struct lost_keys *keys, struct rewinding *present)
{
    struct hashing hashing = {.keys = keys};
    return show(present, (struct rdb_sink){&hashing, begin_hash, hash_part, compare_key, NULL}, INT64_MIN);
}

/* ---- Step 2: the changes since ---- */

/* A key that was written, and then evicted or lost in another flush, is missing: nobody has chosen to delete it. */
void lost_keys_see(struct lost_keys *keys, struct text news)
{
    struct lost_key lost;
    for (struct report report; news_take(&news, &report);) {
        if (report.kind != REPORT_CHANGED || !find(keys, report.body.bytes[0], report.subject, &lost))
            continue;
        enum key_event event = report.body.bytes[1];
        enum fate fate = event == KEY_REMOVED || event == KEY_EXPIRED ? FATE_DELETED : FATE_MISSING;
        if (lost.fate != FATE_EXPIRED && lost.fate != fate)
            put(keys, report.body.bytes[0], report.subject, (struct lost_key){lost.hash, fate});
    }
}

void lost_keys_list(const struct lost_keys *keys,
                    void (*each)(void *context, const struct rdb_key *key, enum fate fate), void *context)
{
    struct tree_reader reader = {.tree = &keys->names.tree};
    for (size_t i = 0; i < reader.tree->tally.count; i++) {
        struct item item = tree_read(&reader, i);
        struct lost_key lost;
        memcpy(&lost, item.value.bytes, sizeof lost);
        if (counts(keys, item.order))
            each(context, &(struct rdb_key){.database = item.order, .name = item.name}, (enum fate)lost.fate);
    }
}

/* ---- Step 4: the way back ---- */

struct returning {
    const struct lost_keys *keys;
    const struct key_delivery *delivery;
    struct sender sender;
    struct rdb_sink next; /* the sender's */
    bool is_chosen;       /* the present key is sent */
};

/* Only a key that is known to be written or deleted is ever replaced. A missing one may have been written meanwhile. */
static bool begin_sending(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct returning *returning = context;
    const struct key_delivery *delivery = returning->delivery;
    struct lost_key lost;
    returning->is_chosen =
        find(returning->keys, key->database, key->name, &lost) &&
        (lost.fate == FATE_MISSING || (delivery->replaces && (lost.fate == FATE_WRITTEN || lost.fate == FATE_DELETED)));
    if (!returning->is_chosen)
        return true;
    delivery->advance(delivery->context);
    returning->sender.keeps = lost.fate != FATE_WRITTEN;
    return returning->next.begin(returning->next.context, key, err);
}

static bool send_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct returning *returning = context;
    return !returning->is_chosen || returning->next.part(returning->next.context, part, err);
}

static bool end_sending(void *context, struct mailraft_error *err)
{
    struct returning *returning = context;
    return !returning->is_chosen || returning->next.end(returning->next.context, err);
}

bool lost_keys_send(const struct lost_keys *keys, struct rewinding *before, const struct key_delivery *delivery)
{
    struct pipeline pipeline = {
        .remote = delivery->remote, .see_existing = delivery->keep, .context = delivery->context};
    struct returning returning = {keys, delivery, .sender.pipeline = &pipeline};
    returning.next = sender_sink(&returning.sender);
    delivery->remote->failed |=
        !show(before, (struct rdb_sink){&returning, begin_sending, send_part, end_sending, NULL}, keys->now_ms);
    sender_fini(&returning.sender);
    return pipeline_finish(&pipeline);
}
