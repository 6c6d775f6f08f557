#include "data/keyspace.h"

#include <assert.h>
#include <sodium.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "data/dues.h"
#include "data/fields.h"
#include "data/fingerprint.h"
#include "data/table.h"

#define PLACE_SHIFT (64 - KEYSPACE_PLACE_BITS)
#define US_PER_MS   1000

/* Freeing cleared keyspaces pauses while this many bytes of keys are kept for the walk. Otherwise all their keys would
 * pile up among the kept ones. */
#define WALK_BYTES_AHEAD (1024 * 1024)

#define KEY_PREFETCH_BYTES  384 /* a guess, because the size is in the key itself */
#define PREFETCH_NAME_BYTES 256 /* hashing a longer name once more would cost more than prefetching saves */

#define WALK_STEPS_MAX 4096 /* keys that a walk looks at in one go, even if all of them are too new for it */

/* databases_bytes() counts this if there are no keys. It is the size of struct databases, rounded up. */
#define EMPTY_BYTES (4 * 1024)

/* How many keys and expiries databases_tidy() frees. Each takes about a microsecond. So databases_tidy()
 * needs a quarter of the time at most, and never delays anybody by more than some milliseconds. Still, it frees keys
 * faster than clients can add them. */
#define TIDY_PER_MS 250
#define TIDY_LEAST  2
#define TIDY_MOST   4096

/* The sizes that keyspace_bytes() assumes for a key's entries in the tables. In a large table that grows, a hash takes
 * 22 to 33 bytes. An expiry takes 39 to 56 bytes if hardly any other key expires in the same millisecond, and 9 to 21
 * if all do. So keyspace_bytes() is within 12 % of the truth for values of 8 bytes, and within 3 % for values of 256.
 * It is too high only if many keys expire together: by up to half for values of 8 bytes. */
#define HASH_ENTRY_BYTES 26
#define DUE_ENTRY_BYTES  48

/* How many removals one entry may look at, to find out whether watched keys have changed. That takes some 20 ms. */
#define LOOKS_MAX (16 * 1024 * 1024)

struct keyspace {
    struct databases *databases; /* that it belongs to */
    struct table keys;           /* hash -> first struct key with this hash */
    void *dues;                  /* when they expire (dues.h) */
    void *field_dues;            /* when the first field of each hash expires */
    size_t count, expiring, bytes;
    uint64_t expiry_sums[2]; /* of the upper and the lower 32 bits of all expiry times; one sum would overflow */
    uint64_t digest;         /* of the keys (fingerprint.h) */
};

/* How far the walk is: it has visited all databases before this one, and here all hashes below this one. */
struct cursor {
    size_t database;
    uint64_t hash;
};

/* A keyspace held this before it was cleared. */
struct waste {
    struct waste *next;
    struct table keys; /* these three: as in struct keyspace */
    void *dues, *field_dues;
    size_t database;
    struct cursor walked; /* how far the walk was then; without a walk: at the end */
};

struct walk {
    bool active;
    uint64_t index; /* the last log entry before the walk: later ones must not show */
    struct cursor cursor;
    struct key *kept[KEYSPACE_COUNT]; /* keys that changed before the walk came to them */
    size_t kept_bytes;
};

/* A key or a keyspace as it was before a change that will be undone. */
struct former {
    struct former *earlier;
    struct keyspace *keyspace;
    size_t bytes;
    struct key *key;         /* NULL: the keyspace was cleared ... */
    struct keyspace cleared; /* ... and held this */
    uint64_t hash;
    bool was_absent; /* `key` only holds the name */
};

struct databases {
    struct keyspace keyspaces[KEYSPACE_COUNT];
    bool has_secret;
    uint8_t secret[KEYSPACE_SECRET_BYTES];
    struct moment moment;
    int64_t soonest_ms;       /* no key of any database expires earlier */
    int64_t soonest_field_ms; /* likewise for fields */
    struct waste *waste;
    size_t waste_bytes; /* of its keys and tables */
    struct forest forest;
    struct observer observer;
    struct walk walk;
    struct journal *journal; /* NULL: changes are for good */
    struct versions versions;
    struct removal *removals; /* a ring of the last ones: number n is at n % REMOVALS_MAX */
    size_t removal_count;     /* how many there ever were */
    size_t looks;             /* at removals, during the present entry */
    uint64_t digest;          /* of the secret and the removals (fingerprint.h) */
    struct lookups lookups;
};

_Static_assert(KEYSPACE_VALUE_MAX < 1u << KEY_SIZE_BITS, "every size fits");
_Static_assert(sizeof(struct databases) <= EMPTY_BYTES, "databases_bytes() counts at least what is there");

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

/* Finds the pointer that points to a key: a value of the table, or the `next` of another key. The pointer stays
 * where it is until a key is added or removed. Returns NULL if the key is absent. */
static void **find_link(const struct keyspace *keyspace, uint64_t hash, struct text name)
{
    void **link = table_find(&keyspace->keys, hash);
    while (link != NULL && *link != NULL && !text_equals(key_name(*link), name))
        link = &((struct key *)*link)->next;
    bool found = link != NULL && *link != NULL;
    const struct journal *journal = keyspace->databases->journal;
    if (journal != NULL && journal->looked_up != NULL)
        journal->looked_up(journal->context, keyspace_number(keyspace), name, hash ^ keyspace_number(keyspace),
                           found && !key_is_gone(keyspace, *link));
    return found ? link : NULL;
}

/* Notes when a key expires, if it does. hash: of its name. */
static void link_due(struct keyspace *keyspace, uint64_t hash, const struct key *key)
{
    int64_t expiry_ms = key_expiry_ms(key), *soonest_ms = &keyspace->databases->soonest_ms;
    if (expiry_ms == KEY_STAYS)
        return;
    dues_add(&keyspace->dues, expiry_ms, hash);
    keyspace->expiring++;
    keyspace->expiry_sums[0] += (uint64_t)expiry_ms >> 32;
    keyspace->expiry_sums[1] += (uint32_t)expiry_ms;
    if (expiry_ms < *soonest_ms)
        *soonest_ms = expiry_ms;
}

/* Returns whether another key has the same hash, and expires at the same time. This is very rare. */
static bool has_due_twin(const struct keyspace *keyspace, uint64_t hash, const struct key *key)
{
    for (const struct key *twin = *table_find(&keyspace->keys, hash); twin != NULL; twin = twin->next)
        if (twin != key && key_expiry_ms(twin) == key_expiry_ms(key))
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
    if (!has_due_twin(keyspace, hash, key))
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

/* The next three do for the fields of hashes what those above do for keys. */
static void link_field_due(struct keyspace *keyspace, uint64_t hash, const struct key *key)
{
    int64_t due_ms = field_due_of(key), *soonest_ms = &keyspace->databases->soonest_field_ms;
    if (due_ms != KEY_STAYS)
        dues_add(&keyspace->field_dues, due_ms, hash);
    if (due_ms < *soonest_ms)
        *soonest_ms = due_ms;
}

static void unlink_field_due(struct keyspace *keyspace, uint64_t hash, const struct key *key)
{
    int64_t due_ms = field_due_of(key);
    if (due_ms == KEY_STAYS)
        return;
    for (const struct key *twin = *table_find(&keyspace->keys, hash); twin != NULL; twin = twin->next)
        if (twin != key && field_due_of(twin) == due_ms)
            return;
    dues_remove(&keyspace->field_dues, due_ms, hash);
}

static int64_t first_field_due_ms(const struct keyspace *keyspace, uint64_t *hash)
{
    int64_t time_ms;
    return keyspace->field_dues != NULL && dues_first(keyspace->field_dues, &time_ms, hash) ? time_ms : KEY_STAYS;
}

/* Adds a key to the tables. */
static void link_key(struct keyspace *keyspace, uint64_t hash, struct key *key)
{
    void **first = table_find(&keyspace->keys, hash);
    key->next = first != NULL ? *first : NULL;
    if (first != NULL)
        *first = key;
    else
        table_add(&keyspace->keys, hash, key);
    keyspace->count++;
    keyspace->bytes += key_memory_bytes(key);
    keyspace->digest += key_fingerprint(key, false);
    link_due(keyspace, hash, key);
    link_field_due(keyspace, hash, key);
}

static void note_removal(struct databases *databases, struct removal removal)
{
    if (databases->journal == NULL && removal.version > databases->versions.forgotten)
        databases_add_removal(databases, removal);
    else if (databases->journal != NULL && databases->journal->may_stay)
        mailraft_buffer_put(&databases->journal->removals, &removal, sizeof removal);
}

/* Takes the key at the link out of the tables, and notes its removal. */
static struct key *unlink_key(struct keyspace *keyspace, uint64_t hash, void **link)
{
    struct key *key = *link;
    struct databases *databases = keyspace->databases;
    unlink_field_due(keyspace, hash, key);
    unlink_due(keyspace, hash, key);
    keyspace->digest -= key_fingerprint(key, false);
    keyspace->bytes -= key_memory_bytes(key);
    keyspace->count--;
    if (keyspace_number(keyspace) < DATABASE_COUNT)
        note_removal(databases,
                     (struct removal){hash ^ keyspace_number(keyspace), key->version, databases->moment.index});
    announce(keyspace, key_is_gone(keyspace, key) ? KEY_EXPIRED : KEY_REMOVED, key);
    if (key->next == NULL && link == table_find(&keyspace->keys, hash))
        table_remove(&keyspace->keys, hash);
    else
        *link = key->next;
    return key;
}

/* ---- Keys that are about to change, and that the walk or the journal still needs ---- */

/* Returns whether the walk must still visit a key. A later version shows that the key is new, or was kept already. */
static bool is_ahead(const struct walk *walk, struct cursor walked, size_t database, uint64_t hash,
                     const struct key *key)
{
    return walk->active && key->version <= walk->index &&
           (database > walked.database || (database == walked.database && hash >= walked.hash));
}

/* Returns how much memory it costs to keep a key. A large value shares its pieces with the key that has replaced it,
 * except for the few that were changed. If a command replaces all of them, its size in the log slows the entries down
 * (raft/machine/applier.h). */
static size_t kept_bytes_of(const struct key *key)
{
    size_t size = key_value_size(key) + key_tree_bytes_for(key_trees(key));
    return key_bytes_of(key_name(key).size, size < 2 * PIECE_BYTES ? size : 2 * PIECE_BYTES, key_expires(key));
}

static void keep_key(struct walk *walk, size_t database, struct key *key)
{
    key->next = walk->kept[database];
    walk->kept[database] = key;
    walk->kept_bytes += kept_bytes_of(key);
}

static void add_former(struct keyspace *keyspace, struct former former)
{
    struct journal *journal = keyspace->databases->journal;
    former.earlier = journal->newest;
    former.keyspace = keyspace;
    former.bytes = sizeof former + key_memory_bytes(former.key) + former.cleared.bytes;
    if (former.key != NULL) /* its trees share most pieces with the new ones: see databases_tree_bytes() */
        former.bytes -= key_tree_bytes_for(key_trees(former.key));
    else
        former.bytes += TABLE_BYTES_LEAST;
    journal->newest = memory_new(sizeof former);
    *journal->newest = former;
    journal->bytes += former.bytes;
    journal->changes++;
}

/* Offers a key that is about to change or go to the journal, or else to the walk. Returns whether it was taken over. */
static bool keep_if_needed(struct keyspace *keyspace, uint64_t hash, struct key *key)
{
    struct journal *journal = keyspace->databases->journal;
    struct walk *walk = &keyspace->databases->walk;
    if (journal != NULL)
        journal->changes++;
    if (journal != NULL && key->version != journal->version)
        add_former(keyspace, (struct former){.key = key, .hash = hash});
    else if (is_ahead(walk, walk->cursor, keyspace_number(keyspace), hash, key))
        keep_key(walk, keyspace_number(keyspace), key);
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
static void release_key(struct keyspace *keyspace, uint64_t hash, struct key *key)
{
    if (!keep_if_needed(keyspace, hash, key))
        key_free(key);
}

/* Finds the link to a key that is about to change. If the key has expired, removes it first, so that nothing of it is
 * left. Returns NULL if the key is absent. */
static void **find_living(struct keyspace *keyspace, uint64_t hash, struct text name)
{
    void **link = find_link(keyspace, hash, name);
    if (link == NULL || !key_is_gone(keyspace, *link))
        return link;
    release_key(keyspace, hash, unlink_key(keyspace, hash, link));
    return NULL;
}

/* ---- All databases ---- */

struct databases *databases_new(void)
{
    int started = sodium_init(); /* for text_hash() */
    assert(started >= 0);
    struct databases *databases = memory_new(sizeof *databases);
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        databases->keyspaces[i].databases = databases;
    databases->soonest_ms = databases->soonest_field_ms = KEY_STAYS;
    return databases;
}

struct keyspace *databases_at(const struct databases *databases, size_t number)
{
    assert(number < KEYSPACE_COUNT);
    return (struct keyspace *)&databases->keyspaces[number];
}

void databases_set_secret(struct databases *databases, const uint8_t secret[KEYSPACE_SECRET_BYTES])
{
    assert(!databases->has_secret);
    memcpy(databases->secret, secret, KEYSPACE_SECRET_BYTES);
    databases->has_secret = true;
    databases->digest += fingerprint_of_secret(secret);
}

const uint8_t *databases_secret(const struct databases *databases)
{
    return databases->has_secret ? databases->secret : NULL;
}

size_t databases_bytes(const struct databases *databases)
{
    size_t bytes = EMPTY_BYTES;
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        bytes += databases->keyspaces[i].bytes;
    return bytes;
}

size_t databases_empty_bytes(void)
{
    return EMPTY_BYTES;
}

size_t databases_hidden_bytes(const struct databases *databases)
{
    size_t bytes = EMPTY_BYTES;
    for (size_t i = DATABASE_COUNT; i < KEYSPACE_COUNT; i++)
        bytes += databases->keyspaces[i].bytes;
    return bytes;
}

size_t databases_waste(const struct databases *databases)
{
    return databases->waste_bytes + databases->forest.dead_bytes;
}

size_t databases_tree_bytes(const struct databases *databases)
{
    return databases->forest.bytes;
}

void databases_set_observer(struct databases *databases, struct observer observer)
{
    databases->observer = observer;
}

struct collection databases_collection(struct databases *databases, enum value_type type, const struct key *key)
{
    struct collection collection = {.type = type, .forest = &databases->forest, .secret = databases->secret};
    if (key == NULL || key_type(key) != type)
        return collection;
    if (key_trees(key) != NULL)
        return collection_copy(key_trees(key));
    tree_append_leaf(collection.forest, &collection.items, key_packed_items(key));
    return collection;
}

void databases_set_moment(struct databases *databases, struct moment moment)
{
    databases->moment = moment;
    databases->looks = 0;
}

struct moment databases_moment(const struct databases *databases)
{
    return databases->moment;
}

int64_t databases_now_ms(const struct databases *databases)
{
    return databases->moment.time_us / US_PER_MS;
}

size_t databases_removals(const struct databases *databases)
{
    return databases->removal_count < REMOVALS_MAX ? databases->removal_count : REMOVALS_MAX;
}

static struct removal *removal_at(const struct databases *databases, size_t number)
{
    return &databases->removals[number % REMOVALS_MAX];
}

struct removal databases_removal(const struct databases *databases, size_t i)
{
    assert(i < databases_removals(databases));
    return *removal_at(databases, databases->removal_count - databases_removals(databases) + i);
}

/* Returns the next place in the ring. It grows by doubling until it has room for REMOVALS_MAX. */
static struct removal *next_removal(struct databases *databases)
{
    size_t count = databases->removal_count;
    if (count < REMOVALS_MAX && (count & (count - 1)) == 0)
        databases->removals = memory_resize(databases->removals, (count > 0 ? 2 * count : 1) * sizeof(struct removal));
    databases->removal_count++;
    return removal_at(databases, count);
}

void databases_add_removal(struct databases *databases, struct removal removal)
{
    bool forgets = databases->removal_count >= REMOVALS_MAX;
    struct removal *place = next_removal(databases);
    if (forgets) {
        databases->digest -= fingerprint_of_removal(place);
        if (place->version > databases->versions.forgotten)
            databases->versions.forgotten = place->version;
    }
    *place = removal;
    databases->digest += fingerprint_of_removal(place);
}

struct versions databases_versions(const struct databases *databases)
{
    return databases->versions;
}

void databases_set_versions(struct databases *databases, const struct versions *versions)
{
    databases->versions = *versions;
}

uint64_t databases_digest(const struct databases *databases)
{
    uint64_t sum = databases->digest + fingerprint_of_versions(&databases->versions);
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        sum += (2 * i + 1) * databases->keyspaces[i].digest;
    return sum;
}

static bool add_fingerprint(void *context, struct key *key)
{
    uint64_t *sum = context;
    *sum += key_fingerprint(key, true);
    return true;
}

uint64_t databases_digest_anew(const struct databases *databases)
{
    uint64_t sum = fingerprint_of_versions(&databases->versions);
    if (databases->has_secret)
        sum += fingerprint_of_secret(databases->secret);
    for (size_t i = 0; i < databases_removals(databases); i++)
        sum += fingerprint_of_removal(removal_at(databases, i));
    for (size_t i = 0; i < KEYSPACE_COUNT; i++) {
        uint64_t keys = 0;
        keyspace_walk(&databases->keyspaces[i], 0, add_fingerprint, &keys);
        sum += (2 * i + 1) * keys;
    }
    return sum;
}

/* ---- Sizes ---- */

size_t keyspace_count(const struct keyspace *keyspace)
{
    return keyspace->count;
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
    return keyspace->bytes;
}

size_t keyspace_bytes_of(size_t name_size, size_t value_size, bool expires)
{
    return key_bytes_of(name_size, value_size, expires) + HASH_ENTRY_BYTES + (expires ? DUE_ENTRY_BYTES : 0);
}

/* ---- Looking ---- */

struct key *keyspace_peek(const struct keyspace *keyspace, struct text name)
{
    void **link = find_link(keyspace, hash_of(keyspace, name), name);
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

struct lookups databases_lookups(const struct databases *databases)
{
    return databases->lookups;
}

void prefetch_add(struct prefetch *keys, const struct keyspace *keyspace, struct text name)
{
    if (name.size > PREFETCH_NAME_BYTES)
        return;
    assert(keys->count < MAILRAFT_PREFETCH_MAX);
    keys->keyspaces[keys->count] = keyspace;
    keys->hashes[keys->count] = hash_of(keyspace, name);
    table_prefetch(&keyspace->keys, keys->hashes[keys->count++]);
}

void prefetch_finish(const struct prefetch *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        void **link = table_find(&keys->keyspaces[i]->keys, keys->hashes[i]);
        if (link != NULL)
            memory_prefetch(*link, KEY_PREFETCH_BYTES);
    }
}

static bool has_gone_fields(const struct keyspace *keyspace, const struct key *key)
{
    const struct databases *databases = keyspace->databases;
    if (!key->has_trees || field_due_of(key) > databases_now_ms(databases))
        return false;
    if (databases->journal != NULL)
        databases->journal->met_expired = true;
    return true;
}

bool key_is_gone(const struct keyspace *keyspace, const struct key *key)
{
    const struct databases *databases = keyspace->databases;
    bool is_gone = key->expires && key_expiry_ms(key) <= databases->moment.time_us / US_PER_MS;
    if (is_gone && databases->journal != NULL)
        databases->journal->met_expired = true;
    return is_gone ||
           (has_gone_fields(keyspace, key) && fields_are_all_gone(key_trees(key), databases_now_ms(databases)));
}

size_t key_memory_bytes(const struct key *key)
{
    if (key == NULL)
        return 0;
    return keyspace_bytes_of(key->name_size, key->value_size, key_expires(key)) + key_tree_bytes_for(key_trees(key));
}

uint64_t keyspace_walk(const struct keyspace *keyspace, uint64_t place, bool (*each)(void *context, struct key *key),
                       void *context)
{
    if (place >> KEYSPACE_PLACE_BITS != 0)
        return 0; /* a client made this cursor up: no key has such a place */
    uint64_t hash = place << PLACE_SHIFT;
    bool more = true;
    for (struct key *key = table_first(&keyspace->keys, &hash); key != NULL; key = table_next(&keyspace->keys, &hash)) {
        if (!more && hash >> PLACE_SHIFT != place)
            return place + 1;
        place = hash >> PLACE_SHIFT;
        for (; key != NULL; key = key->next)
            more &= each(context, key);
    }
    return 0;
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
        const struct removal *removal = removal_at(databases, --i);
        if (removal->index <= since)
            return false;
        if (databases->looks++ >= LOOKS_MAX ||
            (removal->hash == (hash ^ keyspace_number(keyspace)) && removal->version > since))
            return true;
    }
    return false;
}

bool keyspace_is_unchanged(const struct keyspace *keyspace, struct text name, uint64_t watched)
{
    uint64_t since = watched >> 1, hash = hash_of(keyspace, name);
    void **link = find_link(keyspace, hash, name);
    bool is_there = link != NULL && !key_is_gone(keyspace, *link);
    if (is_there != (watched & 1) || (link != NULL && key_version(*link) > since))
        return false;
    return is_there ? !has_gone_fields(keyspace, *link) : !was_there(keyspace, hash, since);
}

/* ---- Changing ---- */

/* Marks a key as changed by an entry. */
static void set_version(struct keyspace *keyspace, struct key *key, uint64_t index)
{
    key->version = index;
    if (index > keyspace->databases->versions.newest)
        keyspace->databases->versions.newest = index;
}

/* Takes the key at the link out of the sums, because it is about to change. If it is still needed as it is, a copy
 * takes its place. */
static void begin_change(struct keyspace *keyspace, uint64_t hash, void **link)
{
    struct key *key = *link, *next = key->next;
    keyspace->digest -= key_fingerprint(key, false);
    keyspace->bytes -= key_memory_bytes(key);
    if (!keep_if_needed(keyspace, hash, key))
        return;
    struct key *copy = key_copy(key, key_name(key));
    copy->next = next;
    *link = copy;
}

static struct key *end_change(struct keyspace *keyspace, void **link, uint64_t index)
{
    struct key *key = *link;
    set_version(keyspace, key, index);
    keyspace->digest += key_fingerprint(key, false);
    keyspace->bytes += key_memory_bytes(key);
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
        add_former(keyspace, (struct former){.key = name, .hash = hash, .was_absent = true});
    }
    set_version(keyspace, key, index);
    link_key(keyspace, hash, key);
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
    if (link == NULL)
        return add_new(keyspace, hash, key_new_collection(name, collection, index, KEY_STAYS), index);
    if (fields_gone(key_trees(*link), now_ms) > fields_gone(collection, now_ms))
        announce(keyspace, KEY_THINNED, *link);
    unlink_field_due(keyspace, hash, *link);
    begin_change(keyspace, hash, link);
    struct key *old = *link, *key = key_new_collection(name, collection, index, key_expiry_ms(old));
    if (key_type(old) != collection->type) {
        announce(keyspace, KEY_REMOVED, old);
        announce(keyspace, KEY_RETYPED, key);
    }
    key->next = old->next;
    *link = key;
    key_free(old);
    link_field_due(keyspace, hash, key);
    if (!keep_expiry)
        change_expiry(keyspace, hash, link, KEY_STAYS);
    return end_change(keyspace, link, index);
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
    void **link = find_link(keyspace, hash, key_name(key));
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
    release_key(keyspace, hash, unlink_key(keyspace, hash, link)); /* frees it last, because `name` may lie in it */
    return true;
}

void keyspace_rename(struct keyspace *from, struct text name, struct keyspace *to, struct text new_name, uint64_t index)
{
    uint64_t hash = hash_of(from, name);
    void **link = find_link(from, hash, name);
    assert(link != NULL);
    struct key *key = unlink_key(from, hash, link);
    keyspace_copy(key, to, new_name, index);
    release_key(from, hash, key);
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
    if (find_link(keyspace, hash, key_name(key)) != NULL) {
        key_free(key);
        return false;
    }
    link_key(keyspace, hash, key);
    return true;
}

/* Leaves the tables of a keyspace to be freed in portions. */
static void add_waste(const struct keyspace *keyspace, size_t database)
{
    struct databases *databases = keyspace->databases;
    struct waste *waste = memory_new(sizeof *waste);
    *waste =
        (struct waste){databases->waste,
                       keyspace->keys,
                       keyspace->dues,
                       keyspace->field_dues,
                       database,
                       databases->walk.active ? databases->walk.cursor : (struct cursor){.database = KEYSPACE_COUNT}};
    databases->waste = waste;
    databases->waste_bytes += keyspace->bytes + TABLE_BYTES_LEAST;
}

/* Removes the keys that were changed since the journal was opened, or since their keyspace was last cleared. Otherwise
 * a transaction that fills and clears databases again and again would keep everything that it has written.
 * A removal adds to the journal only in front of where this walk began. */
static void remove_changed(struct keyspace *keyspace)
{
    for (const struct former *former = keyspace->databases->journal->newest; former != NULL; former = former->earlier) {
        if (former->keyspace != keyspace)
            continue;
        if (former->key == NULL)
            return;
        keyspace_remove(keyspace, key_name(former->key));
    }
}

void keyspace_clear(struct keyspace *keyspace)
{
    struct databases *databases = keyspace->databases;
    if (keyspace->count == 0)
        return; /* nobody who watches an absent key notices */
    announce(keyspace, KEYS_CLEARED, NULL);
    if (databases->journal != NULL && databases->journal->may_stay)
        remove_changed(keyspace);
    if (databases->journal != NULL)
        add_former(keyspace, (struct former){.cleared = *keyspace});
    else
        add_waste(keyspace, keyspace_number(keyspace));
    if (keyspace_number(keyspace) < DATABASE_COUNT)
        databases->versions.cleared[keyspace_number(keyspace)] = databases->versions.newest;
    *keyspace = (struct keyspace){.databases = databases};
}

/* ---- Undoing ---- */

void databases_open_journal(struct databases *databases, struct journal *journal, int64_t time_us)
{
    assert(databases->journal == NULL);
    journal->versions = databases->versions;
    journal->moment = databases->moment;
    databases->journal = journal;
    databases_set_moment(databases, (struct moment){databases->moment.index, time_us});
}

void databases_lend_secret(struct databases *databases, const uint8_t secret[KEYSPACE_SECRET_BYTES])
{
    assert(!databases->has_secret);
    memcpy(databases->secret, secret, KEYSPACE_SECRET_BYTES);
}

/* Undoes one change. All later ones must be undone already. */
static void put_back(const struct former *former)
{
    struct keyspace *keyspace = former->keyspace;
    if (former->key == NULL) {
        assert(keyspace->count == 0);
        *keyspace = former->cleared;
        keyspace->databases->soonest_ms = keyspace->databases->soonest_field_ms = 0; /* tidying may have raised them */
        return;
    }
    void **link = find_link(keyspace, former->hash, key_name(former->key));
    if (link != NULL)
        key_free(unlink_key(keyspace, former->hash, link));
    if (former->was_absent)
        key_free(former->key);
    else
        link_key(keyspace, former->hash, former->key);
}

void databases_undo(struct databases *databases, const struct former *newest)
{
    struct journal *journal = databases->journal;
    while (journal->newest != newest) {
        struct former *former = journal->newest;
        put_back(former);
        journal->newest = former->earlier;
        journal->bytes -= former->bytes;
        memory_free(former);
    }
}

void databases_merge(struct databases *databases, const struct former *newest, uint64_t version)
{
    struct journal *journal = databases->journal;
    for (struct former **link = &journal->newest, *former; (former = *link) != newest;) {
        if (former->key == NULL || former->was_absent || former->key->version < version) {
            link = &former->earlier;
            continue;
        }
        *link = former->earlier;
        journal->bytes -= former->bytes;
        key_free(former->key);
        memory_free(former);
    }
}

void databases_close_journal(struct databases *databases)
{
    databases_undo(databases, NULL);
    databases->versions = databases->journal->versions;
    databases->moment = databases->journal->moment;
    buffer_fini(&databases->journal->removals);
    databases->journal = NULL;
}

void databases_accept_journal(struct databases *databases)
{
    struct journal *journal = databases->journal;
    assert(journal->may_stay);
    databases->journal = NULL;
    for (size_t at = 0; at < journal->removals.size; at += sizeof(struct removal))
        note_removal(databases, *(const struct removal *)(const void *)(journal->removals.bytes + at));
    buffer_fini(&journal->removals);
    for (struct former *former; (former = journal->newest) != NULL; memory_free(former)) {
        journal->newest = former->earlier;
        if (former->key == NULL)
            add_waste(&former->cleared, keyspace_number(former->keyspace));
        else if (former->was_absent)
            key_free(former->key);
        else
            release_key(former->keyspace, former->hash, former->key);
    }
}

/* ---- Freeing what is gone ---- */

/* Finds the link to a key of this hash that has expired. */
static void **find_gone(const struct keyspace *keyspace, uint64_t hash)
{
    void **link = table_find(&keyspace->keys, hash);
    while (link != NULL && *link != NULL && !key_is_gone(keyspace, *link))
        link = &((struct key *)*link)->next;
    return link != NULL && *link != NULL ? link : NULL;
}

/* Removes the keys of one hash that have expired. */
static void remove_gone(struct keyspace *keyspace, uint64_t hash)
{
    for (void **link; (link = find_gone(keyspace, hash)) != NULL;)
        release_key(keyspace, hash, unlink_key(keyspace, hash, link));
}

/* Removes expired keys, at most about `most`. Returns how many. */
static size_t remove_expired(struct databases *databases, size_t most)
{
    int64_t now_ms = databases->moment.time_us / US_PER_MS;
    size_t removed = 0;
    if (now_ms < databases->soonest_ms)
        return 0;
    databases->soonest_ms = KEY_STAYS;
    for (size_t i = 0; i < KEYSPACE_COUNT; i++) {
        struct keyspace *keyspace = &databases->keyspaces[i];
        for (; keyspace_first_expiry_ms(keyspace) <= now_ms && removed < most; removed++) {
            int64_t time_ms;
            uint64_t hash;
            dues_first(keyspace->dues, &time_ms, &hash);
            remove_gone(keyspace, hash);
        }
        if (keyspace_first_expiry_ms(keyspace) < databases->soonest_ms)
            databases->soonest_ms = keyspace_first_expiry_ms(keyspace);
    }
    return removed;
}

/* Deletes the first hash of the first time. Returns false if there is none. */
static bool remove_first_due(void **dues)
{
    int64_t time_ms;
    uint64_t hash;
    if (!dues_first(*dues, &time_ms, &hash))
        return false;
    dues_remove(dues, time_ms, hash);
    return true;
}

/* Frees the keys with the lowest hash, or keeps them for the walk. Returns false if there are none. */
static bool free_first_keys(struct databases *databases, struct waste *waste)
{
    uint64_t hash = 0;
    struct key *key = table_first(&waste->keys, &hash), *next;
    if (key == NULL)
        return false;
    table_remove(&waste->keys, hash);
    for (; key != NULL; key = next) {
        next = key->next;
        databases->waste_bytes -= key_memory_bytes(key);
        if (is_ahead(&databases->walk, waste->walked, waste->database, hash, key))
            keep_key(&databases->walk, waste->database, key);
        else
            key_free(key);
    }
    return true;
}

/* Frees a part of the keyspaces that were cleared: at most `most` hashes of keys or expiries. */
static void free_waste(struct databases *databases, size_t most)
{
    struct waste *waste;
    for (; (waste = databases->waste) != NULL && most > 0; most--) {
        if (remove_first_due(&waste->dues) || remove_first_due(&waste->field_dues) || free_first_keys(databases, waste))
            continue;
        databases->waste = waste->next;
        databases->waste_bytes -= TABLE_BYTES_LEAST;
        memory_free(waste);
    }
}

void databases_limit_waste(struct databases *databases, size_t bytes_max)
{
    while (databases_waste(databases) > bytes_max) {
        free_waste(databases, 1);
        forest_sweep(&databases->forest, 1);
    }
}

void databases_free(struct databases *databases)
{
    if (databases == NULL)
        return;
    databases->observer.see = NULL;
    databases_end_walk(databases);
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        keyspace_clear(&databases->keyspaces[i]);
    while (databases->waste != NULL)
        free_waste(databases, SIZE_MAX);
    forest_fini(&databases->forest);
    memory_free(databases->removals);
    memory_free(databases);
}

static size_t portion_for(int64_t passed_us)
{
    if (passed_us < TIDY_MOST * US_PER_MS / TIDY_PER_MS)
        return TIDY_LEAST + (size_t)passed_us * TIDY_PER_MS / US_PER_MS;
    return TIDY_MOST;
}

void databases_tidy(struct databases *databases, int64_t passed_us)
{
    size_t most = portion_for(passed_us);
    size_t removed = remove_expired(databases, most);
    if (databases->walk.kept_bytes < WALK_BYTES_AHEAD)
        free_waste(databases, most - removed);
    forest_sweep(&databases->forest, most);
}

/* Removes at most `most` fields that are gone from a key of this hash, or a whole key. Returns how many, at least 1. */
static size_t thin(struct keyspace *keyspace, uint64_t hash, size_t most)
{
    struct databases *databases = keyspace->databases;
    if (find_gone(keyspace, hash) != NULL) {
        remove_gone(keyspace, hash);
        return 1;
    }
    struct key *key = NULL; /* the order of keys with the same hash differs between nodes, so their names decide */
    for (struct key *twin = *table_find(&keyspace->keys, hash); twin != NULL; twin = twin->next)
        if (has_gone_fields(keyspace, twin) && (key == NULL || text_compare(key_name(twin), key_name(key)) < 0))
            key = twin;
    assert(key != NULL);
    struct collection fields = collection_copy(key_trees(key));
    size_t gone = fields_gone(&fields, databases_now_ms(databases)), count = gone == 0 ? 1 : gone < most ? gone : most;
    fields_remove_first(&fields, count);
    keyspace_put_collection(keyspace, key_name(key), &fields, true, databases->moment.index);
    collection_clear(&fields);
    return count;
}

void databases_tidy_fields(struct databases *databases, int64_t passed_us)
{
    int64_t now_ms = databases_now_ms(databases), soonest_ms = KEY_STAYS;
    if (now_ms < databases->soonest_field_ms)
        return;
    size_t left = portion_for(passed_us);
    for (size_t i = 0; i < KEYSPACE_COUNT; i++) {
        uint64_t hash;
        int64_t due_ms;
        while ((due_ms = first_field_due_ms(&databases->keyspaces[i], &hash)) <= now_ms && left > 0)
            left -= thin(&databases->keyspaces[i], hash, left);
        soonest_ms = due_ms < soonest_ms ? due_ms : soonest_ms;
    }
    databases->soonest_field_ms = soonest_ms;
}

int64_t databases_deadline_us(const struct databases *databases)
{
    return databases_deadline_without_us(databases, KEYSPACE_COUNT);
}

int64_t databases_deadline_without_us(const struct databases *databases, size_t number)
{
    int64_t first_ms = KEY_STAYS;
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        if (i != number && keyspace_first_expiry_ms(&databases->keyspaces[i]) < first_ms)
            first_ms = keyspace_first_expiry_ms(&databases->keyspaces[i]);
    for (size_t i = 0; i < KEYSPACE_COUNT && databases->soonest_field_ms < first_ms; i++) {
        int64_t due_ms = first_field_due_ms(&databases->keyspaces[i], &(uint64_t){0});
        first_ms = due_ms < first_ms ? due_ms : first_ms;
    }
    if (databases->waste != NULL || databases->forest.dead_bytes > 0 ||
        first_ms <= databases->moment.time_us / US_PER_MS)
        return databases->moment.time_us;
    return first_ms <= MAILRAFT_NO_DEADLINE / US_PER_MS ? first_ms * US_PER_MS : MAILRAFT_NO_DEADLINE;
}

/* ---- All keys as they were ---- */

void databases_begin_walk(struct databases *databases)
{
    assert(!databases->walk.active);
    databases->walk = (struct walk){.active = true, .index = databases->moment.index};
    for (struct waste *waste = databases->waste; waste != NULL; waste = waste->next)
        waste->walked.database = KEYSPACE_COUNT; /* it was cleared before */
}

/* Returns whether a keyspace was cleared before the walk came to its end. */
static bool has_unseen_waste(const struct databases *databases)
{
    const struct waste *waste = databases->waste;
    while (waste != NULL && waste->walked.database == KEYSPACE_COUNT)
        waste = waste->next;
    return waste != NULL;
}

/* Visits the keys that are kept. Returns false after `each` has returned false. */
static bool visit_kept(struct walk *walk, bool (*each)(void *context, size_t database, const struct key *key),
                       void *context)
{
    bool more = true;
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        while (more && walk->kept[i] != NULL) {
            struct key *key = walk->kept[i];
            walk->kept[i] = key->next;
            walk->kept_bytes -= kept_bytes_of(key);
            more = each(context, i, key);
            key_free(key);
        }
    return more;
}

/* Visits keys of the database where the cursor is, and moves it. Returns false if the walk has to pause. */
static bool visit_database(struct databases *databases,
                           bool (*each)(void *context, size_t database, const struct key *key), void *context)
{
    struct walk *walk = &databases->walk;
    const struct keyspace *keyspace = &databases->keyspaces[walk->cursor.database];
    uint64_t hash = walk->cursor.hash;
    bool more = true;
    const struct key *next = table_first(&keyspace->keys, &hash);
    for (int steps = 1; next != NULL && more; steps++) {
        const struct key *key = next;
        walk->cursor.hash = hash + 1;
        next = table_next(&keyspace->keys, &hash);
        if (next != NULL) /* keys lie anywhere in memory, so the walk mostly waits for them */
            memory_prefetch(next, KEY_PREFETCH_BYTES);
        for (; key != NULL; key = key->next) {
            if (key->version <= walk->index && more)
                more = each(context, keyspace_number(keyspace), key);
            else if (key->version <= walk->index) /* the cursor cannot stay between keys with the same hash */
                keep_key(walk, keyspace_number(keyspace), key_copy(key, key_name(key)));
        }
        more = more && steps < WALK_STEPS_MAX;
    }
    if (next == NULL)
        walk->cursor = (struct cursor){walk->cursor.database + 1, 0};
    return more;
}

bool databases_walk(struct databases *databases, bool (*each)(void *context, size_t database, const struct key *key),
                    void *context)
{
    struct walk *walk = &databases->walk;
    while (visit_kept(walk, each, context)) {
        if (walk->cursor.database < KEYSPACE_COUNT) {
            if (!visit_database(databases, each, context))
                return true;
        } else if (has_unseen_waste(databases)) {
            free_waste(databases, TIDY_MOST);
            if (walk->kept_bytes == 0)
                return true;
        } else {
            return false;
        }
    }
    return true;
}

void databases_end_walk(struct databases *databases)
{
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        for (struct key *key = databases->walk.kept[i], *next; key != NULL; key = next) {
            next = key->next;
            key_free(key);
        }
    databases->walk = (struct walk){.active = false};
}

size_t databases_walk_bytes(const struct databases *databases)
{
    return databases->walk.kept_bytes;
}
