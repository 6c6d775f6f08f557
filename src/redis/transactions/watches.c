#include "redis/transactions/watches.h"

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "redis/commands/local_commands.h"
#include "redis/transactions/gathering.h"

#define WATCHED_LATELY 256 /* keys among which WATCH looks for one that is watched already */

struct watched_key {
    uint64_t hash;
    size_t at, size; /* in watches->keys */
    unsigned database;
    uint64_t version; /* when it was watched */
    bool is_known;    /* the version has come */
};

struct watches {
    size_t references; /* of the session or its transaction, and of each WATCH that waits for versions */
    struct session *session;
    bool is_broken; /* a WATCH had no answer, so a key may have changed since */
    struct watched_key *list;
    size_t count, room;
    struct mailraft_buffer keys;
};

size_t watches_bytes(const struct watches *watches)
{
    return watches == NULL ? 0 : watches->keys.size + watches->count * sizeof *watches->list;
}

size_t watches_count(const struct watches *watches)
{
    return watches == NULL ? 0 : watches->count;
}

/* ---- WATCH ---- */

static struct watches *watches_of(struct session *session)
{
    if (session->watches == NULL) {
        session->watches = memory_new(sizeof *session->watches);
        session->watches->references = 1;
        session->watches->session = session;
    }
    return session->watches;
}

void watches_release(struct watches *watches)
{
    if (watches == NULL || --watches->references > 0)
        return;
    gathering_give_back(watches->session, watches_bytes(watches));
    buffer_fini(&watches->keys);
    memory_free(watches->list);
    memory_free(watches);
}

static struct text key_of(const struct watches *watches, const struct watched_key *key)
{
    return (struct text){watches->keys.bytes + key->at, key->size};
}

/* Returns whether a key is one of the last that were watched. To look at all of them could take many seconds. A key
 * that is listed twice does no harm. */
static bool is_watched(const struct watches *watches, struct text key, uint64_t hash)
{
    for (size_t i = watches->count > WATCHED_LATELY ? watches->count - WATCHED_LATELY : 0; i < watches->count; i++) {
        const struct watched_key *watched = &watches->list[i];
        if (watched->hash == hash && watched->database == watches->session->database &&
            text_equals(key_of(watches, watched), key))
            return true;
    }
    return false;
}

/* Adds a key, unless it is watched already. Returns false if there is no room for it. */
static bool add_key(struct watches *watches, struct text key)
{
    uint64_t hash = bytes_checksum(key.bytes, key.size);
    size_t bytes = key.size + sizeof(struct watched_key);
    if (is_watched(watches, key, hash))
        return true;
    if (!gathering_allows(watches->session, watches_bytes(watches), bytes))
        return false;
    if (watches->count == watches->room) {
        watches->room = watches->room == 0 ? 4 : 2 * watches->room;
        watches->list = memory_resize(watches->list, watches->room * sizeof *watches->list);
    }
    watches->list[watches->count++] = (struct watched_key){
        .hash = hash, .at = watches->keys.size, .size = key.size, .database = watches->session->database};
    mailraft_buffer_put(&watches->keys, key.bytes, key.size);
    usage_add_gathered(watches->session, bytes);
    return true;
}

/* A WATCH that waits for the versions of its keys. */
struct versions_wanted {
    struct watches *watches; /* a reference */
    size_t first, count;     /* in watches->list */
    bool is_answered;
};

static void take_versions(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    struct versions_wanted *wanted = context;
    if (size > 0 && bytes[size - 1] == '\n') { /* an error of the store: no version is so high that it ends like this */
        mailraft_buffer_put(session_reply(session), bytes, size);
        return;
    }
    if (size != wanted->count * sizeof(uint64_t)) {
        reply_put_error(session_reply(session), "ERR the keys cannot be watched");
        return;
    }
    for (size_t i = 0; i < wanted->count; i++) {
        struct watched_key *key = &wanted->watches->list[wanted->first + i];
        key->version = bytes_get_u64(bytes + i * sizeof(uint64_t));
        key->is_known = true;
    }
    wanted->is_answered = true;
    reply_put_simple(session_reply(session), "OK");
}

static void drop_versions(void *context)
{
    struct versions_wanted *wanted = context;
    if (!wanted->is_answered)
        wanted->watches->is_broken = true;
    watches_release(wanted->watches);
    memory_free(wanted);
}

/* Asks for the versions of all keys from `first` on. */
static void ask_versions(struct session *session, struct watches *watches, size_t first)
{
    size_t count = watches->count - first;
    struct versions_wanted *wanted = memory_new(sizeof *wanted);
    *wanted = (struct versions_wanted){.watches = watches, .first = first, .count = count};
    watches->references++;
    struct text *keys = memory_new(count * sizeof *keys);
    for (size_t i = 0; i < count; i++)
        keys[i] = key_of(watches, &watches->list[first + i]);
    session_ask_store(session, STORE_VERSIONS, keys, count, take_versions, drop_versions, wanted);
    memory_free(keys);
}

void run_watch(struct session *session, const struct text *arguments, size_t count)
{
    if (session->transaction != NULL) {
        reply_put_error(session_reply(session), "ERR WATCH inside MULTI is not allowed");
        return;
    }
    struct watches *watches = watches_of(session);
    size_t first = watches->count;
    bool has_room = true;
    for (size_t i = 1; i < count && has_room; i++)
        has_room = add_key(watches, arguments[i]);
    if (!has_room) {
        watches->is_broken = true;
        reply_put_error(session_reply(session), "ERR too many bytes of keys are watched");
    } else if (watches->count > first) {
        ask_versions(session, watches, first);
    } else {
        reply_put_simple(session_reply(session), "OK");
    }
}

void watches_forget(struct session *session)
{
    watches_release(session->watches);
    session->watches = NULL;
}

void run_unwatch(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    watches_forget(session);
    reply_put_simple(session_reply(session), "OK");
}

void watches_give_way(struct session *session)
{
    if (session->watches == NULL)
        return;
    watches_forget(session);
    watches_of(session)->is_broken = true;
}

/* ---- For EXEC ---- */

bool watches_are_broken(const struct watches *watches)
{
    return watches != NULL && watches->is_broken;
}

bool watches_lack_version(const struct watches *watches)
{
    for (size_t i = 0; watches != NULL && i < watches->count; i++)
        if (!watches->list[i].is_known)
            return true;
    return false;
}

void watches_put(struct store_request *request, const struct watches *watches)
{
    for (size_t i = 0; watches != NULL && i < watches->count; i++) {
        request->database = watches->list[i].database;
        store_request_watch(request, key_of(watches, &watches->list[i]), watches->list[i].version);
    }
}
