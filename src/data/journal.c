#include "data/journal.h"

#include <assert.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "data/keyspace_state.h"

/* A key or a keyspace as it was before a change that will be undone. */
struct former {
    struct former *earlier;
    struct keyspace *keyspace;
    size_t bytes;
    struct key *key;          /* NULL: the keyspace was cleared ... */
    struct keyspace *cleared; /* ... and held this */
    uint64_t hash;
    bool was_absent; /* `key` only holds the name */
};

/* ---- Keeping ---- */

static void add_former(struct keyspace *keyspace, struct former former)
{
    struct journal *journal = keyspace->databases->journal;
    former.earlier = journal->newest;
    former.keyspace = keyspace;
    former.bytes = sizeof former + count_of_key(FORMULA_CLOSE, former.key);
    if (former.cleared == NULL) /* its trees share most pieces with the new ones: see databases_tree_bytes() */
        former.bytes -= count_of_trees(key_trees(former.key));
    else
        former.bytes += sizeof *former.cleared + former.cleared->bytes[FORMULA_CLOSE] + TABLE_BYTES_LEAST;
    journal->newest = memory_new(sizeof former);
    *journal->newest = former;
    journal->bytes += former.bytes;
    journal->changes++;
}

void journal_keep_key(struct keyspace *keyspace, struct key *key, uint64_t hash, bool was_absent)
{
    add_former(keyspace, (struct former){.key = key, .hash = hash, .was_absent = was_absent});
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

void journal_keep_cleared(struct keyspace *keyspace)
{
    if (keyspace->databases->journal->may_stay)
        remove_changed(keyspace);
    struct keyspace *cleared = memory_new(sizeof *cleared);
    *cleared = *keyspace;
    add_former(keyspace, (struct former){.cleared = cleared});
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
        *keyspace = *former->cleared;
        memory_free(former->cleared);
        keyspace->databases->soonest_ms = keyspace->databases->soonest_field_ms = 0; /* tidying may have raised them */
        return;
    }
    void **link = keyspace_find_link(keyspace, former->hash, key_name(former->key));
    if (link != NULL)
        key_free(keyspace_unlink_key(keyspace, former->hash, link));
    const struct observer *observer = &keyspace->databases->observer;
    if (keyspace >= keyspace->databases->keyspaces + DATABASE_COUNT && observer->see != NULL)
        observer->see(observer->context, KEY_RESTORED, keyspace_number(keyspace), former->key);
    if (former->was_absent)
        key_free(former->key);
    else
        keyspace_link_key(keyspace, former->hash, former->key);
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
        databases_count_step(databases);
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
        databases_note_removal(databases, *(const struct removal *)(const void *)(journal->removals.bytes + at));
    buffer_fini(&journal->removals);
    for (struct former *former; (former = journal->newest) != NULL; memory_free(former)) {
        databases_count_step(databases);
        journal->newest = former->earlier;
        if (former->key == NULL)
            tidy_add_waste(former->cleared, keyspace_number(former->keyspace));
        else if (former->was_absent)
            key_free(former->key);
        else
            keyspace_release_key(former->keyspace, former->hash, former->key);
        memory_free(former->cleared);
    }
}
