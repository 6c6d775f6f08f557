#include "tool/undo/lost_keys.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/memory.h"
#include "move/capacity.h"
#include "move/choice.h"
#include "move/sender.h"
#include "move/value_hash.h"
#include "rdb/input.h"
#include "resp/number.h"
#include "store/news.h"
#include "tool/undo/merger.h"

#define DATA_PER_WORD      256         /* bytes of data for each word of the filter; so few keys share a word */
#define UNMARKED_BYTES_MAX (64 * 1024) /* a set up to this size fits into one RESTORE */

/* BullMQ numbers its jobs from 1 again after a flush. So an old id in a merged list would name a new job. */
#define BULL_PREFIX "bull:"

struct lost_key {
    uint64_t hash;        /* of its present type and value */
    uint32_t restored[2]; /* short hashes of the first and the last value that was restored since; 0: none */
    uint32_t merged;      /* elements that earlier runs have added */
    uint8_t fate;         /* an enum fate */
    uint8_t type;         /* the present one, with FATE_WRITTEN */
    bool is_large;        /* above UNMARKED_BYTES_MAX, before the flush */
    bool is_judged;       /* false: the filter may have mistaken it for a key of the flush */
};

void lost_keys_fini(struct lost_keys *keys)
{
    names_fini(&keys->names);
    memory_free(keys->filter);
    memory_free(keys->restores.context);
}

static bool counts(const struct lost_keys *keys, uint64_t database)
{
    return (keys->databases & (database == RDB_LIBRARIES ? LOST_LIBRARIES : 1u << database)) != 0;
}

bool lost_keys_is_chosen(const struct lost_keys *keys, const struct rdb_key *key)
{
    return counts(keys, key->database) && (keys->patterns.count == 0 || patterns_match(&keys->patterns, key->name));
}

/* Returns a name's word of the filter. *bits: gets its three bits in that word. */
static uint64_t *filter_word(const struct lost_keys *keys, struct text name, uint64_t *bits)
{
    uint64_t hash = bytes_checksum(name.bytes, name.size);
    *bits = UINT64_C(1) << (hash & 63) | UINT64_C(1) << (hash >> 6 & 63) | UINT64_C(1) << (hash >> 12 & 63);
    return &keys->filter[(hash >> 18) % keys->filter_words];
}

static bool may_be_lost(const struct lost_keys *keys, uint64_t database, struct text name)
{
    uint64_t bits, word = *filter_word(keys, name, &bits);
    return counts(keys, database) && (word & bits) == bits;
}

static bool find(const struct lost_keys *keys, uint64_t database, struct text name, struct lost_key *lost)
{
    struct text value = counts(keys, database) ? tree_get(&keys->names.tree, database, name) : (struct text){NULL, 0};
    if (value.size > 0)
        memcpy(lost, value.bytes, sizeof *lost);
    return value.size > 0;
}

/* Returns whether a key gets the check for duplicates. That includes keys that --queue does not name, because a later
 * run may name them. */
static bool is_checked(const struct lost_keys *keys, const struct rdb_key *key)
{
    return keys->merges && merger_takes(key->type) && !text_begins(key->name, BULL_PREFIX);
}

static bool is_queue(const struct lost_keys *keys, struct text name)
{
    return keys->queues.count == 0 || patterns_match(&keys->queues, name);
}

static bool may_merge(const struct lost_keys *keys, const struct rdb_key *key)
{
    return is_checked(keys, key) && is_queue(keys, key->name);
}

/* Returns whether a checked key is restored whole. If an earlier run has merged a part of it, only the rest is sent. */
static bool needs_no_mark(const struct lost_keys *keys, const struct rdb_key *key, struct lost_key lost)
{
    return lost.fate == FATE_MISSING && lost.merged == 0 &&
           (!may_merge(keys, key) || (key->type != RDB_LIST && !lost.is_large));
}

static struct lost_key get(const struct lost_keys *keys, uint64_t database, struct text name)
{
    struct lost_key lost = {.fate = FATE_MISSING};
    find(keys, database, name, &lost);
    return lost;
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

/* ---- Steps 1, 3 and 4: the values of a state ---- */

struct hashing {
    struct lost_keys *keys;
    struct rdb_key key;
    struct value_hash value;
    uint64_t bytes; /* of the value, roughly */
    uint64_t count; /* of its parts */
    bool lives;     /* the key has a part that has not expired */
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
    hashing->bytes += part->name.size + part->value.size + sizeof(uint64_t);
    for (size_t i = 0; part->kind == RDB_ENTRY && i < part->count; i++)
        hashing->bytes += part->fields[i].size;
    hashing->count++;
    hashing->lives = true;
    return true;
}

static bool note_key(void *context, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    uint64_t bits, *word = filter_word(hashing->keys, hashing->key.name, &bits);
    (void)err;
    if (lost_keys_is_chosen(hashing->keys, &hashing->key))
        *word |= bits;
    return true;
}

/* Also reads the marks and the record of earlier merges. No key that may be merged has the name of the record. */
static bool compare_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    struct lost_keys *keys = hashing->keys;
    int64_t count;
    if (text_equals(hashing->key.name, text_from(keys->progress)) && number_read(part->value, &count)) {
        uint32_t record = text_equals(part->name, hashing->key.name) ? 1u << hashing->key.database : 0;
        keys->recorded |= record;
        keys->may_hide |= (raft_index)count < keys->gap_end ? record : 0;
        struct lost_key lost = get(keys, hashing->key.database, part->name);
        lost.merged = (uint32_t)count;
        put(keys, hashing->key.database, part->name, lost);
    }
    return hash_part(context, part, err);
}

static bool compare_key(void *context, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    const struct rdb_key *key = &hashing->key;
    (void)err;
    hashing->keys->has_new_ids |=
        text_begins(key->name, BULL_PREFIX) && memcmp(key->name.bytes + key->name.size - 3, ":id", 3) == 0;
    if (!may_be_lost(hashing->keys, key->database, key->name))
        return true;
    struct lost_key lost = get(hashing->keys, key->database, key->name);
    lost.hash = hashing->value.sum;
    lost.type = (uint8_t)key->type;
    lost.fate = hashing->lives ? FATE_WRITTEN : FATE_DELETED;
    put(hashing->keys, key->database, key->name, lost);
    return true;
}

static uint32_t short_hash(const struct hashing *hashing)
{
    return (uint32_t)hashing->value.sum | 1;
}

/* Returns whether the user has asked for this very key, or for all. Any other pattern may be meant only as a filter. */
static bool is_demanded(const struct patterns *patterns, struct text name)
{
    for (size_t i = 0; i < patterns->count; i++)
        if (text_is(patterns->list[i], "*") || text_equals(patterns->list[i], name))
            return true;
    return false;
}

/* Only the history shows a key that was restored whole, and only the hash one that was merged. */
static enum fate fate_in_merge(const struct hashing *old, struct lost_key lost)
{
    const struct lost_keys *keys = old->keys;
    if (lost.merged >= old->count || lost.restored[0] == short_hash(old) || lost.restored[1] == short_hash(old))
        return FATE_RESTORED;
    if (lost.fate == FATE_WRITTEN && lost.type != old->key.type)
        return FATE_WRITTEN;
    if (lost.fate != FATE_MISSING && !may_merge(keys, &old->key))
        return (enum fate)lost.fate;
    assert(old->key.database < DATABASE_COUNT); /* a library is never merged */
    uint32_t doubted = keys->lost_progress | keys->may_hide;
    bool may_lack_trace = (keys->gap_end != 0 && lost.fate != FATE_MISSING) || (doubted >> old->key.database & 1) != 0;
    if (may_lack_trace && lost.merged == 0 && !is_demanded(&keys->patterns, old->key.name))
        return FATE_DOUBTFUL;
    return lost.fate == FATE_MISSING ? FATE_MISSING : FATE_MERGED;
}

static bool judge_key(void *context, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    struct lost_keys *keys = hashing->keys;
    const struct rdb_key *key = &hashing->key;
    struct lost_key lost = {.fate = FATE_MISSING};
    (void)err;
    keys->buffer_bytes = MAX(keys->buffer_bytes, hashing->bytes * (key->type == RDB_STREAM ? 2 : 1));
    if (!lost_keys_is_chosen(keys, key))
        return true;
    bool is_known = find(keys, key->database, key->name, &lost);
    if (!hashing->lives)
        lost.fate = FATE_EXPIRED;
    else if (lost.fate == FATE_WRITTEN && lost.hash == hashing->value.sum)
        lost.fate = FATE_PRESENT;
    else if (is_checked(keys, key))
        lost.fate = (uint8_t)fate_in_merge(hashing, lost);
    else if (keys->merges && keys->has_new_ids && text_begins(key->name, BULL_PREFIX))
        lost.fate = FATE_BULL;
    lost.is_large = may_merge(keys, key) && hashing->bytes > UNMARKED_BYTES_MAX;
    keys->has_unmarked |= is_checked(keys, key) && needs_no_mark(keys, key, lost);
    keys->mergeable |= is_checked(keys, key) && lost.fate != FATE_DOUBTFUL ? 1u << key->database : 0;
    keys->has_queues |= merger_takes(key->type);
    keys->counts[lost.fate]++;
    keys->bytes += lost.fate != FATE_PRESENT ? hashing->bytes : 0;
    lost.is_judged = true;
    if (is_known || lost.is_large || lost.fate >= FATE_DOUBTFUL)
        put(keys, key->database, key->name, lost);
    return true;
}

bool lost_keys_note(struct lost_keys *keys, struct rewinding *before)
{
    struct hashing hashing = {.keys = keys};
    keys->filter_words = rewind_bytes(before) / DATA_PER_WORD + 1;
    keys->filter = memory_new(keys->filter_words * sizeof *keys->filter);
    return show(before, (struct rdb_sink){&hashing, begin_hash, hash_part, note_key, NULL}, INT64_MIN);
}

bool lost_keys_compare(struct lost_keys *keys, struct rewinding *present)
{
    struct hashing hashing = {.keys = keys};
    return show(present, (struct rdb_sink){&hashing, begin_hash, compare_part, compare_key, NULL}, INT64_MIN);
}

bool lost_keys_judge(struct lost_keys *keys, struct rewinding *before)
{
    struct hashing hashing = {.keys = keys};
    return show(before, (struct rdb_sink){&hashing, begin_hash, hash_part, judge_key, NULL}, INT64_MIN);
}

/* ---- Step 2: the changes since ---- */

static bool see_restored(void *context, struct mailraft_error *err)
{
    struct hashing *hashing = context;
    const struct rdb_key *key = &hashing->key;
    struct lost_key lost = get(hashing->keys, key->database, key->name);
    (void)err;
    lost.restored[lost.restored[0] != 0] = short_hash(hashing);
    if (is_checked(hashing->keys, key) && may_be_lost(hashing->keys, key->database, key->name))
        put(hashing->keys, key->database, key->name, lost);
    return true;
}

const struct rdb_sink *lost_keys_restores(struct lost_keys *keys)
{
    if (!keys->merges)
        return NULL;
    struct hashing *hashing = memory_new(sizeof *hashing);
    hashing->keys = keys;
    keys->restores = (struct rdb_sink){hashing, begin_hash, hash_part, see_restored, NULL};
    return &keys->restores;
}

/* A key that was written, and then evicted or lost in another flush, is missing: nobody has chosen to delete it. */
static void see_change(struct lost_keys *keys, struct change change, struct text name)
{
    bool is_removed = change.event == KEY_REMOVED || change.event == KEY_EXPIRED;
    if (text_equals(name, text_from(keys->progress)))
        *(is_removed ? &keys->lost_progress : &keys->had_progress) |= 1u << change.database;
    if (!may_be_lost(keys, change.database, name))
        return;
    struct lost_key lost = get(keys, change.database, name);
    lost.fate = is_removed ? FATE_DELETED : FATE_MISSING;
    if (is_removed || lost.restored[0] != 0)
        put(keys, change.database, name, lost);
    else
        names_remove(&keys->names, change.database, name);
}

/* A client that deletes a flushed key wants it to be gone, as when a user logs out of a session. */
static void see_absent(struct lost_keys *keys, uint64_t database, struct text name)
{
    if (!may_be_lost(keys, database, name))
        return;
    struct lost_key lost = get(keys, database, name);
    lost.fate = FATE_DELETED;
    put(keys, database, name, lost);
}

void lost_keys_see(struct lost_keys *keys, struct text news)
{
    for (struct report report; news_take(&news, &report);)
        if (report.kind == REPORT_FLUSHED)
            keys->lost_progress |= keys->had_progress & 1u << news_change_of(&report).database;
        else if (report.kind == REPORT_CHANGED)
            see_change(keys, news_change_of(&report), report.subject);
        else if (report.kind == REPORT_ABSENT)
            see_absent(keys, news_change_of(&report).database, report.subject);
}

void lost_keys_list(const struct lost_keys *keys,
                    void (*each)(void *context, const struct rdb_key *key, enum fate fate), void *context)
{
    struct tree_reader reader = {.tree = &keys->names.tree};
    for (size_t i = 0; i < reader.tree->tally.count; i++) {
        struct item item = tree_read(&reader, i);
        struct lost_key lost;
        memcpy(&lost, item.value.bytes, sizeof lost);
        if (lost.is_judged && lost.fate >= FATE_WRITTEN && lost.fate <= FATE_DOUBTFUL)
            each(context, &(struct rdb_key){.database = item.order, .name = item.name}, (enum fate)lost.fate);
    }
}

/* ---- Step 5: the way back ---- */

enum pass { PASS_OTHERS, PASS_UNMARKED, PASS_QUEUES };

struct returning {
    const struct lost_keys *keys;
    const struct key_delivery *delivery;
    struct sender sender;
    struct merger merger;
    enum pass pass;
    struct names overtaken; /* keys of PASS_UNMARKED that a client has made meanwhile, so they are merged after all */
    struct rdb_sink next;   /* the sender's or the merger's */
    bool is_chosen;         /* the present key is sent */
};

/* Only a key that is known to be written or deleted is ever replaced. A missing one may have been written meanwhile. */
static bool begin_sending(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct returning *returning = context;
    const struct key_delivery *delivery = returning->delivery;
    struct lost_key lost = get(returning->keys, key->database, key->name);
    bool is_wanted = lost.fate == FATE_MISSING || lost.fate == FATE_MERGED ||
                     (delivery->replaces && (lost.fate == FATE_WRITTEN || lost.fate == FATE_DELETED));
    bool is_overtaken = names_have(&returning->overtaken, key->database, key->name);
    bool is_merged =
        is_checked(returning->keys, key) && (!needs_no_mark(returning->keys, key, lost) || is_overtaken ||
                                             (returning->sender.lacks_restore && may_merge(returning->keys, key)));
    enum pass pass = !merger_takes(key->type)                         ? PASS_OTHERS
                     : is_checked(returning->keys, key) && !is_merged ? PASS_UNMARKED
                                                                      : PASS_QUEUES;
    returning->is_chosen = is_wanted && pass == returning->pass && lost_keys_is_chosen(returning->keys, key);
    if (!returning->is_chosen)
        return true;
    if (!is_overtaken)
        delivery->advance(delivery->context);
    returning->sender.keeps = lost.fate != FATE_WRITTEN;
    returning->next = is_merged ? merger_sink(&returning->merger) : sender_sink(&returning->sender);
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

static void see_existing(void *context, const struct rdb_key *key)
{
    struct returning *returning = context;
    if (returning->pass == PASS_UNMARKED && is_queue(returning->keys, key->name))
        names_put(&returning->overtaken, key->database, key->name, text_from(""));
    else
        returning->delivery->keep(returning->delivery->context, key);
}

bool lost_keys_record(const struct lost_keys *keys, struct remote *remote)
{
    char digits[RDB_DIGITS_MAX];
    struct pipeline pipeline = {.remote = remote};
    struct text hash = text_from(keys->progress);
    const struct text words[] = {text_from("HSETNX"), hash, hash, rdb_digits(digits, (int64_t)keys->present_index)};
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        if (((keys->mergeable & ~keys->recorded) >> database & 1) != 0)
            pipeline_put(&pipeline, &(struct rdb_key){database, hash, .expiry_ms = RDB_STAYS}, MEANS_NOTHING, words, 4);
    return pipeline_finish(&pipeline);
}

/* Each pass awaits its answers, because the next one depends on them. */
bool lost_keys_send(const struct lost_keys *keys, struct rewinding *before, const struct key_delivery *delivery)
{
    struct returning returning = {.keys = keys, .delivery = delivery};
    struct pipeline pipeline = {.remote = delivery->remote, .see_existing = see_existing, .context = &returning};
    const struct rdb_sink sink = {&returning, begin_sending, send_part, end_sending, NULL};
    const enum pass last = keys->has_queues ? PASS_QUEUES : PASS_OTHERS;
    returning.sender.pipeline = &pipeline;
    returning.sender.has_room = capacity_is_ample(delivery->remote);
    returning.merger = (struct merger){&pipeline, .progress = text_from(keys->progress)};
    if (keys->has_unmarked)
        sender_learn_rights(&returning.sender);
    returning.sender.lacks_names = false; /* other temporary names would leave no trace in the history */
    for (enum pass pass = PASS_OTHERS; pipeline_finish(&pipeline) && pass <= last; pass++) {
        returning.pass = pass;
        if (pass == last)
            rewind_expect_last_show(before);
        if ((pass != PASS_UNMARKED || keys->has_unmarked) && !show(before, sink, keys->now_ms))
            delivery->remote->failed = true;
        sender_flush(&returning.sender);
    }
    sender_clean_up(&returning.sender, NULL);
    names_fini(&returning.overtaken);
    merger_fini(&returning.merger);
    sender_fini(&returning.sender);
    return !delivery->remote->failed;
}
