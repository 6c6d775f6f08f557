#include "store/stored_users.h"

#include "base/buffer.h"
#include "store/operations.h"

#define USERS_KEY "users"

/* Returns NULL if there is no text. */
static const struct key *find_users(const struct databases *databases)
{
    const struct key *key = keyspace_find(databases_at(databases, KEYSPACE_SETTINGS), text_from(USERS_KEY));
    return key != NULL && key_type(key) == TYPE_STRING ? key : NULL;
}

static uint64_t version_of(const struct key *users)
{
    return users != NULL ? key_version(users) : 0;
}

static void put_text(const struct key *users, struct mailraft_buffer *out)
{
    for (size_t at = 0; users != NULL && at < key_value_size(users);) {
        struct text piece = key_value_at(users, at);
        mailraft_buffer_put(out, piece.bytes, piece.size);
        at += piece.size;
    }
}

/* ---- The operations ---- */

static void put_answer(struct store_call *call, const char *kind)
{
    const struct key *users = find_users(call->databases);
    struct text version = text_from_u64s(&(uint64_t){version_of(users)}, 1);
    mailraft_buffer_put(call->out, kind, 1);
    mailraft_buffer_put(call->out, version.bytes, version.size);
    if (version_of(users) != text_u64(call->arguments[0], 0))
        put_text(users, call->out);
}

void store_get_users(struct store_call *call)
{
    put_answer(call, "U");
}

/* The limit of memory does not count, because a full store must not keep an operator from taking away a right. */
void store_set_users(struct store_call *call)
{
    if (version_of(find_users(call->databases)) != text_u64(call->arguments[0], 0)) {
        put_answer(call, "U");
        return;
    }
    keyspace_put(databases_at(call->databases, KEYSPACE_SETTINGS), text_from(USERS_KEY), call->arguments[1], false,
                 call->index);
    news_put(call->news, (struct report){.kind = REPORT_USERS, .subject = call->arguments[2]});
    put_answer(call, "S");
}

/* ---- The copy ---- */

void users_copy_init(struct users_copy *copy)
{
    mutex_init(&copy->mutex);
}

void users_copy_fini(struct users_copy *copy)
{
    mutex_fini(&copy->mutex);
    buffer_fini(&copy->text);
}

void users_copy_update(struct users_copy *copy, const struct databases *databases)
{
    const struct key *users = databases_secret(databases) != NULL ? find_users(databases) : NULL;
    if (version_of(users) <= copy->version)
        return;
    mutex_lock(&copy->mutex);
    buffer_clear(&copy->text);
    put_text(users, &copy->text);
    copy->version = version_of(users);
    mutex_unlock(&copy->mutex);
}

uint64_t users_copy_read(struct users_copy *copy, struct mailraft_buffer *text)
{
    mutex_lock(&copy->mutex);
    mailraft_buffer_put(text, copy->text.bytes, copy->text.size);
    uint64_t version = copy->version;
    mutex_unlock(&copy->mutex);
    return version;
}
