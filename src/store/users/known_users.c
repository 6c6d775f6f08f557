#include "store/users/known_users.h"

#include <stdatomic.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "base/thread.h"
#include "store/users/stored_users.h"
#include "store/users/users_file.h"

#define BUCKETS  256
#define CHANGING UINT64_MAX /* in a bucket, until the end of the entry */

struct known_users {
    _Atomic uint64_t version;
    _Atomic uint64_t record_version;   /* likewise, but 0 while the users are a text */
    _Atomic uint64_t goal;             /* UINT64_MAX: no leader has named a version yet */
    _Atomic uint64_t buckets[BUCKETS]; /* by the hash of a name: no such user has changed after this version */

    struct mutex mutex; /* guards the next two */
    struct mailraft_buffer copy;
    uint64_t copy_version;

    /* Only the machine's thread uses the rest. */
    bool has_notes;                 /* a key of the users was noted since the last entry */
    struct mailraft_buffer changed; /* the names that were noted since the last batch, each followed by a space */
    struct users_file file;         /* data_dir NULL: there is none */
    struct log *log;
    uint64_t file_version;        /* these two: as the file has them, or would if its last write had not failed */
    atomic_bool is_file_complete; /* any thread may read this one */
};

struct known_users *known_users_new(void)
{
    struct known_users *known = memory_new(sizeof *known);
    mutex_init(&known->mutex);
    atomic_init(&known->goal, UINT64_MAX);
    return known;
}

void known_users_free(struct known_users *known)
{
    mutex_fini(&known->mutex);
    buffer_fini(&known->copy);
    buffer_fini(&known->changed);
    memory_free(known);
}

/* ---- The version and the copy ---- */

uint64_t known_users_version(const struct known_users *known)
{
    return known->version;
}

bool known_users_overtake(const struct known_users *known, struct user_stamp stamp)
{
    return known->record_version > stamp.version;
}

static size_t bucket_of(struct text name)
{
    return bytes_checksum(name.bytes, name.size) % BUCKETS;
}

bool known_users_overtake_user(const struct known_users *known, struct user_stamp stamp)
{
    return known_users_overtake(known, stamp) &&
           (stamp.name.size == 0 || known->buckets[bucket_of(stamp.name)] > stamp.version);
}

void known_users_set_goal(struct known_users *known, uint64_t version)
{
    atomic_compare_exchange_strong(&known->goal, &(uint64_t){UINT64_MAX}, version);
}

bool known_users_await_entry(const struct known_users *known)
{
    return known->file.data_dir != NULL && !known->is_file_complete;
}

void known_users_put_copy(struct known_users *known, uint64_t version, struct mailraft_buffer *out)
{
    mutex_lock(&known->mutex);
    if (known->copy_version > version)
        mailraft_buffer_put(out, known->copy.bytes, known->copy.size);
    mutex_unlock(&known->mutex);
}

void known_users_load(struct known_users *known, const struct databases *databases)
{
    struct mailraft_buffer all = {.bytes = NULL};
    uint64_t version = stored_users_version(databases);
    for (size_t i = 0; i < BUCKETS; i++)
        known->buckets[i] = version;
    known->version = version;
    known->record_version = stored_users_are_text(databases) ? 0 : version;
    known->file.size = 0;
    if (version <= known->copy_version)
        return;
    stored_users_put_all(databases, &all);
    mutex_lock(&known->mutex);
    struct mailraft_buffer old = known->copy;
    known->copy = all;
    known->copy_version = version;
    mutex_unlock(&known->mutex);
    buffer_fini(&old);
}

void known_users_note(struct known_users *known, struct text key)
{
    struct text name;
    if (!stored_users_own_key(key, &name))
        return;
    known->has_notes = true;
    known->buckets[bucket_of(name)] = CHANGING;
    if (name.size == 0 || !users_file_may_append(&known->file))
        return;
    mailraft_buffer_put(&known->changed, name.bytes, name.size);
    mailraft_buffer_put(&known->changed, " ", 1);
}

void known_users_follow(struct known_users *known, const struct databases *databases)
{
    if (!known->has_notes)
        return;
    known->has_notes = false;
    if (stored_users_are_text(databases))
        known_users_load(known, databases);
    else
        known->version = known->record_version = stored_users_version(databases);
    for (size_t i = 0; i < BUCKETS; i++)
        if (known->buckets[i] == CHANGING)
            known->buckets[i] = known->version;
}

/* ---- The file ---- */

static void note_file_version(void *context, struct text bytes)
{
    struct bulletin bulletin;
    if (bulletin_read(&bulletin, bytes))
        ((struct known_users *)context)->file_version = bulletin.version;
}

void known_users_open_file(struct known_users *known, const char *data_dir, struct log *log)
{
    known->file.data_dir = data_dir;
    known->log = log;
    known->is_file_complete = users_file_read(&known->file, note_file_version, known);
}

bool known_users_read_file(struct known_users *known, void (*take)(void *context, struct text bulletin), void *context)
{
    return known->file.data_dir != NULL && users_file_read(&known->file, take, context);
}

/* Puts the bulletin that brings the file up to date. */
static void put_update(const struct known_users *known, const struct databases *databases, struct mailraft_buffer *out)
{
    if (known->version == 0) { /* there never was a user */
        bulletin_put_head((struct bulletin){.kind = BULLETIN_TEXT}, out);
    } else if (users_file_may_append(&known->file)) {
        bulletin_put_head(
            (struct bulletin){.kind = BULLETIN_SOME, .version = known->version, .base = known->file_version}, out);
        for (struct text rest = {known->changed.bytes, known->changed.size}; rest.size > 0;)
            stored_users_put_record(databases, text_take_until(&rest, ' '), out);
    } else {
        stored_users_put_all(databases, out);
    }
}

static void write_file(struct known_users *known, const struct databases *databases, bool is_complete)
{
    struct mailraft_error err;
    struct mailraft_buffer update = {.bytes = NULL};
    put_update(known, databases, &update);
    if (!users_file_write(&known->file, (struct text){update.bytes, update.size}, is_complete, &err))
        log_warn(known->log, "Couldn't save the users for the next start: %s", err.message);
    known->file_version = known->version;
    known->is_file_complete = is_complete;
    buffer_fini(&update);
}

/* The file stays as it is while the node replays entries that it had applied before. */
void known_users_save(struct known_users *known, const struct databases *databases)
{
    uint64_t version = known->version;
    bool is_complete = known->is_file_complete || version >= known->goal;
    bool is_due = version != known->file_version || is_complete != known->is_file_complete;
    bool is_replaying = version < known->file_version && databases_moment(databases).index < known->file_version;
    bool can_be_incomplete = known->record_version > 0; /* format 1 has no way to say so */
    if (known->file.data_dir != NULL && is_due && !is_replaying && (is_complete || can_be_incomplete))
        write_file(known, databases, is_complete);
    if (known->changed.size > 0)
        buffer_fini(&known->changed);
}
