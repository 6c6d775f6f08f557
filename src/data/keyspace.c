#include "data/keyspace.h"

#include <assert.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "data/dues.h"
#include "data/fields.h"
#include "data/fingerprint.h"
#include "data/keyspace_state.h"
#include "data/survivors.h"

#define PLACE_SHIFT (64 - KEYSPACE_PLACE_BITS)

#define PREFETCH_NAME_BYTES 256 /* hashing a longer name once more would cost more than prefetching saves */

/* How many removals one entry may look at, to find out whether watched keys have changed. That takes some 20 ms. */
#define LOOKS_MAX (16 * 1024 * 1024)

/* ---- Tables ---- */

static uint64_t hash_of(const struct keyspace *keyspace, struct text name)
{
    return text_hash(name, keyspace->databases->secret);
}

size_t keyspace_number(const struct keyspace *keyspace)
{
    return (size_t)(keyspace - keyspace->databases->keyspaces);
}

static void announce(const struct keyspace *keyspace, enum key_event event, const struct key *key)
{
    const struct databases *databases = keyspace->databases;
    const struct observer *observer = databases->journal != NULL ? &databases->journal->observer : &databases->observer;
    if (observer->see != NULL)
        observer->see(observer->context, event, keyspace_number(keyspace), key);
}

/* Adds a key to the sums of memory, or subtracts it if `sign` is -1. */
static void count_bytes(struct keyspace *keyspace, const struct key *key, int sign)
{
    size_t name_size = key_name(key).size, value_size = key_value_size(key), trees = count_of_trees(key_trees(key));
    size_t bytes[FORMULA_COUNT];
    bool expires = key_expires(key);
    for (enum formula formula = 0; formula < FORMULA_COUNT; formula++) {
        bytes[formula] = (size_t)sign * (count_of_sizes(formula, name_size, value_size, expires) + trees);
        keyspace->bytes[formula] += bytes[formula];
    }
    keyspace->unpinned_bytes[expires] += key_is_pinned(keyspace, key) ? 0 : bytes[FORMULA_CLOSE];
    struct databases *databases = keyspace->databases;
    databases->growth_bytes += (int64_t)bytes[databases->formula];
    if (databases->growth_bytes > databases->growth_bytes_max)
        databases->growth_bytes_max = databases->growth_bytes;
}

struct twins keyspace_twins(const struct keyspace *keyspace, uint64_t hash)
{
    return twins_in(table_find(&keyspace->keys, hash));
}

/* Finds the link to a key (twins.h). Returns NULL if the key is absent. */
void **keyspace_find_link(const struct keyspace *keyspace, uint64_t hash, struct text name)
{
    struct twins twins = keyspace_twins(keyspace, hash);
    void **link = NULL;
    for (size_t i = 0; i < twins.count && link == NULL; i++)
        link = text_equals(key_name(twins.links[i]), name) ? &twins.links[i] : NULL;
    bool found = link != NULL;
    databases_count_step(keyspace->databases);
    const struct use_observer *uses = &keyspace->databases->uses;
    if (uses->context != NULL)
        uses->looked_up(uses->context, keyspace_number(keyspace), hash, found ? *link : NULL);
    const struct journal *journal = keyspace->databases->journal;
    if (journal != NULL && journal->looked_up != NULL)
        journal->looked_up(journal->context, keyspace_number(keyspace), name, hash ^ keyspace_number(keyspace),
                           found && !key_is_gone(keyspace, *link));
    return link;
}

/* Notes when a key expires, if it does. hash: of its name. */
static void link_due(struct keyspace *keyspace, uint64_t hash, const struct key *key)
{
    int64_t expiry_ms = key_expiry_ms(key), *soonest_ms = &keyspace->databases->soonest_ms;
    if (expiry_ms == KEY_STAYS)
        return;
    dues_add(&keyspace->dues, expiry_ms, hash);
    keyspace->databases->added_expiries++;
    keyspace->expiring++;
    keyspace->expiry_sums[0] += (uint64_t)expiry_ms >> 32;
    keyspace->expiry_sums[1] += (uint32_t)expiry_ms;
    if (expiry_ms < *soonest_ms)
        *soonest_ms = expiry_ms;
}

/* Returns whether another key has the same hash, and is due at the same time. This is very rare. */
static bool has_due_twin(const struct keyspace *keyspace, uint64_t hash, const struct key *key,
                         int64_t (*due_of)(const struct key *key))
{
    struct twins twins = keyspace_twins(keyspace, hash);
    for (size_t i = 0; i < twins.count; i++)
        if (twins.links[i] != key && due_of(twins.links[i]) == due_of(key))
            return true;
    return false;
}

/* Undoes link_due(). The key must be in the tables. */
static void unlink_due(struct keyspace *keyspace, uint64_t hash, const struct key *key)
{
    if (!key_expires(key))
        return;
    keyspace->expiring--;
    keyspace->expiry_sums[0] -= (uint64_t)key_expiry_ms(key) >> 32;
    keyspace->expiry_sums[1] -= (uint32_t)key_expiry_ms(key);
    if (!has_due_twin(keyspace, hash, key, key_expiry_ms))
        dues_remove(&keyspace->dues, key_expiry_ms(key), hash);
}

/* Returns when the next key expires, or KEY_STAYS. */
int64_t keyspace_first_expiry_ms(const struct keyspace *keyspace)
{
    int64_t time_ms;
    uint64_t hash;
    return keyspace->expiring > 0 && dues_first(keyspace->dues, &time_ms, &hash) ? time_ms : KEY_STAYS;
}

static int64_t field_due_of(const struct key *key)
{
    return key->has_trees ? fields_first_expiry_ms(key_trees(key)) : KEY_STAYS;
}

/* The next two do for the fields of hashes what those above do for keys. */
static void link_field_due(struct keyspace *keyspace, uint64_t hash, const struct key *key)
{
    int64_t due_ms = field_due_of(key), *soonest_ms = &keyspace->databases->soonest_field_ms;
    keyspace->thinning += due_ms != KEY_STAYS;
    if (due_ms != KEY_STAYS)
        dues_add(&keyspace->field_dues, due_ms, hash);
    if (due_ms < *soonest_ms)
        *soonest_ms = due_ms;
}

static void unlink_field_due(struct keyspace *keyspace, uint64_t hash, const struct key *key)
{
    int64_t due_ms = field_due_of(key);
    keyspace->thinning -= due_ms != KEY_STAYS;
    if (due_ms != KEY_STAYS && !has_due_twin(keyspace, hash, key, field_due_of))
        dues_remove(&keyspace->field_dues, due_ms, hash);
}

/* Adds a key to the tables. */
void keyspace_link_key(struct keyspace *keyspace, uint64_t hash, struct key *key)
{
    twins_add(&keyspace->keys, hash, key);
    keyspace->count++;
    if (keyspace->databases->hints != NULL)
        survivors_add_key(keyspace);
    count_bytes(keyspace, key, 1);
    keyspace->digest += key_fingerprint(key, false);
    link_due(keyspace, hash, key);
    link_field_due(keyspace, hash, key);
}

void databases_note_removal(struct databases *databases, struct removal removal)
{
    if (databases->journal == NULL && removal.version > databases->versions.forgotten)
        databases_add_removal(databases, removal);
    else if (databases->journal != NULL && databases->journal->may_stay)
        mailraft_buffer_put(&databases->journal->removals, &removal, sizeof removal);
}

/* Takes the key at the link out of the tables, and notes its removal. event: for a key that is not gone. */
struct key *keyspace_unlink_as(struct keyspace *keyspace, uint64_t hash, void **link, enum key_event event)
{
    struct key *key = *link;
    struct databases *databases = keyspace->databases;
    if (keyspace->thinning > 0)
        databases->expired_fields += fields_gone(key_trees(key), databases_now_ms(databases));
    unlink_field_due(keyspace, hash, key);
    unlink_due(keyspace, hash, key);
    keyspace->digest -= key_fingerprint(key, false);
    count_bytes(keyspace, key, -1);
    keyspace->count--;
    if (keyspace_number(keyspace) < DATABASE_COUNT)
        databases_note_removal(
            databases, (struct removal){hash ^ keyspace_number(keyspace), key->version, databases->moment.index});
    announce(keyspace, key_is_gone(keyspace, key) ? KEY_EXPIRED : event, key);
    if (databases->uses.context != NULL && (databases->journal == NULL || databases->journal->may_stay))
        databases->uses.removed(databases->uses.context, keyspace_number(keyspace), hash, event == KEY_EVICTED);
    twins_remove(&keyspace->keys, hash, link);
    return key;
}

struct key *keyspace_unlink_key(struct keyspace *keyspace, uint64_t hash, void **link)
{
    return keyspace_unlink_as(keyspace, hash, link, KEY_REMOVED);
}

/* ---- Keys that are about to change, and that the walk or the journal still needs ---- */

/* Offers a key that is about to change or go to the journal, or else to the walk. Returns whether it was taken over. */
static bool keep_if_needed(struct keyspace *keyspace, uint64_t hash, struct key *key)
{
    struct journal *journal = keyspace->databases->journal;
    struct walk *walk = &keyspace->databases->walk;
    if (journal != NULL)
        journal->changes++;
    if (journal != NULL && key->version != journal->version)
        journal_keep_key(keyspace, key, hash, false);
    else if (walk_is_ahead(walk, walk->cursor, keyspace_number(keyspace), hash, key))
        walk_keep_key(walk, keyspace_number(keyspace), key);
    else
        return false;
    return true;
}

bool keyspace_may_keep(const struct keyspace *keyspace, const struct key *key)
{
    const struct databases *databases = keyspace->databases;
    return databases->journal != NULL || (databases->walk.active && key->version <= databases->walk.index);
}

/* Frees a key that was taken out of the tables, unless it is still needed. */
void keyspace_release_key(struct keyspace *keyspace, uint64_t hash, struct key *key)
{
    if (!keep_if_needed(keyspace, hash, key))
        key_free(key);
}

/* Finds the link to a key that is about to change. If the key has expired, removes it first, so that nothing of it is
 * left. Returns NULL if the key is absent. */
static void **find_living(struct keyspace *keyspace, uint64_t hash, struct text name)
{
    void **link = keyspace_find_link(keyspace, hash, name);
    if (link == NULL || !key_is_gone(keyspace, *link))
        return link;
    keyspace_release_key(keyspace, hash, keyspace_unlink_key(keyspace, hash, link));
    return NULL;
}

/* ---- Sizes ---- */

size_t keyspace_count(const struct keyspace *keyspace)
{
    return keyspace->count;
}

size_t keyspace_thinning(const struct keyspace *keyspace)
{
    return keyspace->thinning;
}

size_t keyspace_expiring(const struct keyspace *keyspace)
{
    return keyspace->expiring;
}

uint64_t keyspace_mean_ttl_ms(const struct keyspace *keyspace, int64_t now_ms)
{
    uint64_t count = keyspace->expiring, upper = keyspace->expiry_sums[0], lower = keyspace->expiry_sums[1];
    if (count == 0)
        return 0;
    uint64_t mean_ms = (upper / count << 32) + lower / count + ((upper % count << 32) + lower % count) / count;
    return mean_ms > (uint64_t)now_ms ? mean_ms - (uint64_t)now_ms : 0;
}

size_t keyspace_bytes(const struct keyspace *keyspace)
{
    return keyspace->bytes[keyspace->databases->formula];
}

size_t keyspace_bytes_of(const struct keyspace *keyspace, size_t name_size, size_t value_size, bool expires)
{
    return count_of_sizes(keyspace->databases->formula, name_size, value_size, expires);
}

size_t keyspace_key_bytes(const struct keyspace *keyspace, const struct key *key)
{
    return count_of_key(keyspace->databases->formula, key);
}

/* ---- Looking ---- */

struct key *keyspace_peek(const struct keyspace *keyspace, struct text name)
{
    void **link = keyspace_find_link(keyspace, hash_of(keyspace, name), name);
    return link != NULL && !key_is_gone(keyspace, *link) ? *link : NULL;
}

struct key *keyspace_find(const struct keyspace *keyspace, struct text name)
{
    struct key *key = keyspace_peek(keyspace, name);
    struct databases *databases = keyspace->databases;
    if (keyspace < databases->keyspaces + DATABASE_COUNT)
        ++*(key != NULL ? &databases->lookups.hits : &databases->lookups.misses);
    return key;
}

uint64_t databases_expired_fields(const struct databases *databases)
{
    return databases->expired_fields;
}

uint64_t databases_added_expiries(const struct databases *databases)
{
    return databases->added_expiries;
}

struct lookups databases_lookups(const struct databases *databases)
{
    return databases->lookups;
}

void databases_set_use_observer(struct databases *databases, struct use_observer observer)
{
    databases->uses = observer;
}

void prefetch_add(struct prefetch *keys, const struct keyspace *keyspace, struct text name)
{
    if (name.size <= PREFETCH_NAME_BYTES)
        prefetch_add_hash(keys, keyspace, hash_of(keyspace, name));
}

void prefetch_add_hash(struct prefetch *keys, const struct keyspace *keyspace, uint64_t hash)
{
    assert(keys->count < MAILRAFT_PREFETCH_MAX);
    keys->keyspaces[keys->count] = keyspace;
    keys->hashes[keys->count] = hash;
    table_prefetch(&keyspace->keys, keys->hashes[keys->count++]);
}

void prefetch_finish_key(const struct prefetch *keys, size_t position)
{
    void **link = table_find(&keys->keyspaces[position]->keys, keys->hashes[position]);
    if (link != NULL)
        memory_prefetch(*link, KEY_PREFETCH_BYTES);
}

void prefetch_finish(const struct prefetch *keys)
{
    for (size_t i = 0; i < keys->count; i++)
        prefetch_finish_key(keys, i);
}

void prefetch_names(const struct keyspace *keyspace, const struct text *names, size_t count)
{
    struct prefetch keys = {.count = 0};
    for (size_t i = 0; i < count && i < MAILRAFT_PREFETCH_MAX; i++)
        prefetch_add(&keys, keyspace, names[i]);
    prefetch_finish(&keys);
}

bool key_has_gone_fields(const struct keyspace *keyspace, const struct key *key)
{
    const struct databases *databases = keyspace->databases;
    if (!key->has_trees || field_due_of(key) > databases_now_ms(databases))
        return false;
    if (databases->journal != NULL)
        databases->journal->met_expired = true;
    return true;
}

struct foresight *databases_foresight(const struct databases *databases)
{
    return (struct foresight *)&databases->foresight;
}

bool databases_have_passed(const struct databases *databases, int64_t expiry_ms)
{
    struct foresight *foresight = databases_foresight(databases);
    if (expiry_ms <= databases_now_ms(databases))
        return true;
    if (expiry_ms <= foresight->until_ms && expiry_ms > foresight->due_ms)
        foresight->due_ms = expiry_ms;
    return false;
}

size_t databases_count_gone(const struct databases *databases, const struct collection *collection)
{
    size_t due = fields_gone(collection, databases->foresight.until_ms);
    if (due > 0)
        databases_have_passed(databases, fields_expiry_at(collection, due - 1));
    return fields_gone(collection, databases_now_ms(databases));
}

/* Notes in the foresight if a key is due, or its last field. */
static void foresee_end(const struct databases *databases, const struct key *key)
{
    databases_have_passed(databases, key_expiry_ms(key));
    if (key->has_trees && fields_are_all_gone(key_trees(key), databases->foresight.until_ms))
        databases_count_gone(databases, key_trees(key));
}

bool key_is_gone(const struct keyspace *keyspace, const struct key *key)
{
    const struct databases *databases = keyspace->databases;
    if ((key_expires(key) || key->has_trees) && databases->foresight.until_ms != 0 &&
        keyspace_number(keyspace) < DATABASE_COUNT)
        foresee_end(databases, key);
    bool is_gone = key_expires(key) && key_expiry_ms(key) <= databases->moment.time_us / US_PER_MS;
    if (is_gone && databases->journal != NULL)
        databases->journal->met_expired = true;
    return is_gone ||
           (key_has_gone_fields(keyspace, key) && fields_are_all_gone(key_trees(key), databases_now_ms(databases)));
}

uint64_t keyspace_walk_in_steps(const struct keyspace *keyspace, uint64_t place, uint64_t step,
                                bool (*each)(void *context, struct key *key), void *context)
{
    if (place >> KEYSPACE_PLACE_BITS != 0)
        return 0; /* a client made this cursor up: no key has such a place */
    struct table_reader reader = {&keyspace->keys, place << PLACE_SHIFT, .prefetch_bytes = WALK_PREFETCH_BYTES};
    uint64_t hash;
    bool more = true;
    for (void **at; (at = table_read(&reader, &hash)) != NULL;) {
        if (!more && (hash >> PLACE_SHIFT) / step != place / step)
            return (place / step + 1) * step;
        place = hash >> PLACE_SHIFT;
        databases_count_step(keyspace->databases);
        struct twins twins = twins_in(at);
        for (size_t i = 0; i < twins.count; i++)
            more &= each(context, twins.links[i]);
    }
    return 0;
}

uint64_t keyspace_walk(const struct keyspace *keyspace, uint64_t place, bool (*each)(void *context, struct key *key),
                       void *context)
{
    return keyspace_walk_in_steps(keyspace, place, 1, each, context);
}

/* ---- Watching ----
 *
 * A key may have been set and removed again since WATCH. Then its removal is remembered, unless it is long ago. */

uint64_t keyspace_watched(uint64_t index, bool is_there)
{
    return index << 1 | is_there;
}

uint64_t keyspace_watch(const struct keyspace *keyspace, struct text name)
{
    return keyspace_watched(keyspace->databases->moment.index, keyspace_find(keyspace, name) != NULL);
}

/* Returns whether an absent key was there at some time after the entry `since`, or may have been. */
static bool was_there(const struct keyspace *keyspace, uint64_t hash, uint64_t since)
{
    struct databases *databases = keyspace->databases;
    const struct versions *versions = &databases->versions;
    if (keyspace_number(keyspace) >= DATABASE_COUNT)
        return false; /* a hidden key that was added and removed does not count */
    if (versions->forgotten > since || versions->cleared[keyspace_number(keyspace)] > since)
        return true;
    for (size_t i = databases->removal_count, left = databases_removals(databases); left > 0; left--) {
        const struct removal *removal = databases_removal_at(databases, --i);
        if (removal->index <= since)
            return false;
        if (databases->looks++ >= LOOKS_MAX ||
            (removal->hash == (hash ^ keyspace_number(keyspace)) && removal->version > since))
            return true;
    }
    return false;
}

/* Returns the version of the last change that was not quiet. */
static uint64_t loud_version_of(const struct key *key)
{
    struct text mark =
        key_type(key) == TYPE_STREAM ? tree_get(&key_trees(key)->side, QUIET_ORDER, text_from("")) : text_from("");
    return mark.size > 0 && text_u64(mark, 0) == key->version ? text_u64(mark, 1) : key->version;
}

static bool is_unchanged(const struct keyspace *keyspace, struct text name, uint64_t watched,
                         uint64_t (*version_of)(const struct key *key))
{
    uint64_t since = watched >> 1, hash = hash_of(keyspace, name);
    void **link = keyspace_find_link(keyspace, hash, name);
    bool is_there = link != NULL && !key_is_gone(keyspace, *link);
    if (is_there != (watched & 1) || (link != NULL && version_of(*link) > since))
        return false;
    return is_there ? !key_has_gone_fields(keyspace, *link) : !was_there(keyspace, hash, since);
}

bool keyspace_is_unchanged(const struct keyspace *keyspace, struct text name, uint64_t watched)
{
    return is_unchanged(keyspace, name, watched, key_version);
}

bool keyspace_seems_unchanged(const struct keyspace *keyspace, struct text name, uint64_t watched)
{
    return is_unchanged(keyspace, name, watched, loud_version_of);
}

/* ---- Changing ---- */

/* Marks a key as changed by an entry. */
static void set_version(struct keyspace *keyspace, struct key *key, uint64_t index)
{
    key_set_version(key, index);
    if (index > keyspace->databases->versions.newest)
        keyspace->databases->versions.newest = index;
}

/* Takes the key at the link out of the sums, because it is about to change. If it is still needed as it is, a copy
 * takes its place. */
static void begin_change(struct keyspace *keyspace, uint64_t hash, void **link)
{
    struct key *key = *link;
    keyspace->digest -= key_fingerprint(key, false);
    count_bytes(keyspace, key, -1);
    if (keep_if_needed(keyspace, hash, key))
        *link = key_copy(key, key_name(key));
}

static void end_change_quietly(struct keyspace *keyspace, struct key *key, uint64_t index)
{
    set_version(keyspace, key, index);
    keyspace->digest += key_fingerprint(key, false);
    count_bytes(keyspace, key, 1);
}

static struct key *end_change(struct keyspace *keyspace, void **link, uint64_t index)
{
    struct key *key = *link;
    end_change_quietly(keyspace, key, index);
    announce(keyspace, KEY_CHANGED, key);
    return key;
}

static void change_expiry(struct keyspace *keyspace, uint64_t hash, void **link, int64_t expiry_ms)
{
    if (key_expiry_ms(*link) == expiry_ms)
        return;
    unlink_due(keyspace, hash, *link);
    *link = key_set_expiry(*link, expiry_ms);
    link_due(keyspace, hash, *link);
}

/* Adds a key that the log entry `index` makes. */
static struct key *add_new(struct keyspace *keyspace, uint64_t hash, struct key *key, uint64_t index)
{
    if (keyspace->databases->journal != NULL) {
        struct key *name = key_new(key_name(key), (struct text){NULL, 0});
        journal_keep_key(keyspace, name, hash, true);
    }
    set_version(keyspace, key, index);
    keyspace_link_key(keyspace, hash, key);
    announce(keyspace, KEY_ADDED, key);
    return key;
}

struct key *keyspace_put(struct keyspace *keyspace, struct text name, struct text value, bool keep_expiry,
                         uint64_t index)
{
    assert(keyspace->databases->has_secret || keyspace->databases->journal != NULL);
    uint64_t hash = hash_of(keyspace, name);
    void **link = find_living(keyspace, hash, name);
    if (link == NULL)
        return add_new(keyspace, hash, key_new(name, value), index);
    if (key_type(*link) != TYPE_STRING)
        announce(keyspace, KEY_REMOVED, *link);
    unlink_field_due(keyspace, hash, *link);
    begin_change(keyspace, hash, link);
    *link = key_put(*link, value);
    if (!keep_expiry) /* comes second, because `value` may lie in the key */
        change_expiry(keyspace, hash, link, KEY_STAYS);
    return end_change(keyspace, link, index);
}

struct key *keyspace_put_collection(struct keyspace *keyspace, struct text name, const struct collection *collection,
                                    bool keep_expiry, uint64_t index)
{
    int64_t now_ms = databases_now_ms(keyspace->databases);
    if (collection_is_empty(collection) || fields_are_all_gone(collection, now_ms)) {
        keyspace_remove(keyspace, name);
        return NULL;
    }
    uint64_t hash = hash_of(keyspace, name);
    void **link = find_living(keyspace, hash, name);
    size_t expiring = fields_expiring(collection);
    size_t were_expiring = expiring > 0 && link != NULL ? fields_expiring(key_trees(*link)) : 0;
    keyspace->databases->added_expiries += expiring > were_expiring ? expiring - were_expiring : 0;
    if (link == NULL)
        return add_new(keyspace, hash, key_new_collection(name, collection, index, KEY_STAYS), index);
    size_t were_gone = fields_gone(key_trees(*link), now_ms), are_gone = fields_gone(collection, now_ms);
    if (were_gone > are_gone) {
        keyspace->databases->expired_fields += were_gone - are_gone;
        announce(keyspace, KEY_THINNED, *link);
    }
    unlink_field_due(keyspace, hash, *link);
    begin_change(keyspace, hash, link);
    struct key *old = *link, *key = key_new_collection(name, collection, index, key_expiry_ms(old));
    if (key_type(old) != collection->type) {
        announce(keyspace, KEY_REMOVED, old);
        announce(keyspace, KEY_RETYPED, key);
    }
    *link = key;
    key_free(old);
    link_field_due(keyspace, hash, key);
    if (!keep_expiry)
        change_expiry(keyspace, hash, link, KEY_STAYS);
    return end_change(keyspace, link, index);
}

void keyspace_mark_quiet(const struct keyspace *keyspace, struct text name, struct collection *stream, uint64_t index)
{
    uint64_t versions[] = {index, loud_version_of(keyspace_peek(keyspace, name))};
    tree_put(stream->forest, &stream->side, (struct item){QUIET_ORDER, text_from(""), text_from_u64s(versions, 2)});
}

void keyspace_put_quietly(struct keyspace *keyspace, struct text name, const struct collection *stream, uint64_t index)
{
    uint64_t hash = hash_of(keyspace, name);
    void **link = find_living(keyspace, hash, name);
    assert(link != NULL && key_type(*link) == TYPE_STREAM);
    begin_change(keyspace, hash, link);
    struct key *old = *link;
    *link = key_new_collection(name, stream, index, key_expiry_ms(old));
    key_free(old);
    end_change_quietly(keyspace, *link, index);
}

struct key *keyspace_write(struct keyspace *keyspace, struct text name, size_t offset, struct text part, uint64_t index)
{
    uint64_t hash = hash_of(keyspace, name);
    void **link = find_living(keyspace, hash, name);
    if (link == NULL) {
        struct key *key = key_new(name, (struct text){NULL, 0});
        return add_new(keyspace, hash, key_write(key, offset, part), index);
    }
    begin_change(keyspace, hash, link);
    *link = key_write(*link, offset, part);
    return end_change(keyspace, link, index);
}

void keyspace_set_expiry(struct keyspace *keyspace, struct key *key, int64_t expiry_ms, uint64_t index)
{
    uint64_t hash = hash_of(keyspace, key_name(key));
    void **link = keyspace_find_link(keyspace, hash, key_name(key));
    assert(link != NULL && *link == key);
    begin_change(keyspace, hash, link);
    change_expiry(keyspace, hash, link, expiry_ms);
    end_change(keyspace, link, index);
}

bool keyspace_remove(struct keyspace *keyspace, struct text name)
{
    uint64_t hash = hash_of(keyspace, name);
    void **link = find_living(keyspace, hash, name);
    if (link == NULL)
        return false;
    keyspace_release_key(keyspace, hash,
                         keyspace_unlink_key(keyspace, hash, link)); /* frees it last, because `name` may lie in it */
    return true;
}

void keyspace_rename(struct keyspace *from, struct text name, struct keyspace *to, struct text new_name, uint64_t index)
{
    uint64_t hash = hash_of(from, name);
    void **link = keyspace_find_link(from, hash, name);
    assert(link != NULL);
    struct key *key = keyspace_unlink_key(from, hash, link);
    keyspace_copy(key, to, new_name, index);
    keyspace_release_key(from, hash, key);
}

void keyspace_copy(const struct key *from, struct keyspace *to, struct text new_name, uint64_t index)
{
    struct key *copy = key_copy(from, new_name);
    keyspace_remove(to, new_name);
    add_new(to, hash_of(to, key_name(copy)), copy, index);
}

bool keyspace_add(struct keyspace *keyspace, struct key *key)
{
    uint64_t hash = hash_of(keyspace, key_name(key));
    if (keyspace_find_link(keyspace, hash, key_name(key)) != NULL) {
        key_free(key);
        return false;
    }
    keyspace_link_key(keyspace, hash, key);
    return true;
}

void keyspace_clear(struct keyspace *keyspace)
{
    struct databases *databases = keyspace->databases;
    if (keyspace->count == 0)
        return; /* nobody who watches an absent key notices */
    announce(keyspace, KEYS_CLEARED, NULL);
    if (databases->journal != NULL)
        journal_keep_cleared(keyspace);
    else
        tidy_add_waste(keyspace, keyspace_number(keyspace));
    if (keyspace_number(keyspace) < DATABASE_COUNT)
        databases->versions.cleared[keyspace_number(keyspace)] = databases->versions.newest;
    *keyspace = (struct keyspace){.databases = databases};
}
