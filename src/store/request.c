#include "store/request.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "store/feature.h"
#include "store/operations.h"

#define TRIED_FLAGS      (STORE_TRANSACTION | STORE_SETTLED | STORE_TRIED)
#define WATCH_HEAD_BYTES 13 /* a watch without the key's name */
#define OP_HEAD_BYTES    7  /* an operation without its arguments */
#define STAMP_TAIL_BYTES 10 /* a stamp without the user's name */

#define GROWTH_MARK  UINT32_MAX
#define GROWTH_BYTES 13 /* a growth limit with its mark */

/* ---- Building ---- */

static void put_u16(struct mailraft_buffer *bytes, uint16_t value)
{
    mailraft_buffer_put(bytes, (uint8_t[]){(uint8_t)value, (uint8_t)(value >> 8)}, 2);
}

static void put_u32(struct mailraft_buffer *bytes, uint32_t value)
{
    uint8_t encoded[4];
    bytes_put_u32(encoded, value);
    mailraft_buffer_put(bytes, encoded, sizeof encoded);
}

static void put_u64(struct mailraft_buffer *bytes, uint64_t value)
{
    uint8_t encoded[8];
    bytes_put_u64(encoded, value);
    mailraft_buffer_put(bytes, encoded, sizeof encoded);
}

static void put_size(struct mailraft_buffer *bytes, size_t size)
{
    assert(size <= UINT32_MAX);
    put_u32(bytes, (uint32_t)size);
}

/* Adds one to the count at an offset. */
static void count_one(struct mailraft_buffer *bytes, size_t at)
{
    bytes_put_u32(bytes->bytes + at, bytes_get_u32(bytes->bytes + at) + 1);
}

void store_request_begin(struct store_request *request, struct mailraft_buffer *bytes, unsigned flags)
{
    assert((flags & ~(unsigned)(STORE_RESP3 | STORE_TRANSACTION)) == 0);
    mailraft_buffer_put(bytes, &(uint8_t){(uint8_t)flags}, 1);
    *request = (struct store_request){.bytes = bytes, .watches_at = bytes->size};
    put_u32(bytes, 0);
}

void store_request_join(struct mailraft_buffer *bytes)
{
    bytes->bytes[0] |= STORE_JOINS;
}

void store_request_track(struct mailraft_buffer *bytes)
{
    bytes->bytes[0] |= STORE_TRACKED;
}

void store_request_monitor(struct mailraft_buffer *bytes)
{
    bytes->bytes[0] |= STORE_MONITORED;
}

void store_request_sign(struct mailraft_buffer *bytes, struct text rights)
{
    bytes->bytes[0] |= STORE_SIGNED;
    mailraft_buffer_put(bytes, rights.bytes, rights.size);
}

void store_request_stamp(struct mailraft_buffer *bytes, struct user_stamp stamp)
{
    assert(stamp.name.size <= UINT16_MAX);
    bytes->bytes[0] |= STORE_STAMPED;
    mailraft_buffer_put(bytes, stamp.name.bytes, stamp.name.size);
    put_u16(bytes, (uint16_t)stamp.name.size);
    put_u64(bytes, stamp.version);
}

static void put_database(const struct store_request *request)
{
    assert(request->database < KEYSPACE_COUNT);
    uint8_t database = (uint8_t)request->database;
    mailraft_buffer_put(request->bytes, &database, 1);
}

void store_request_watch(struct store_request *request, struct text key, uint64_t version)
{
    assert(request->ops_at == 0);
    count_one(request->bytes, request->watches_at);
    put_size(request->bytes, key.size);
    put_u64(request->bytes, version);
    put_database(request);
    mailraft_buffer_put(request->bytes, key.bytes, key.size);
}

void store_request_ops(struct store_request *request)
{
    assert(request->ops_at == 0);
    request->ops_at = request->bytes->size;
    put_u32(request->bytes, 0);
}

void store_request_op(struct store_request *request, enum store_op op, const struct text *arguments, size_t count)
{
    assert(request->ops_at > 0);
    count_one(request->bytes, request->ops_at);
    put_u16(request->bytes, (uint16_t)op);
    put_database(request);
    put_size(request->bytes, count);
    for (size_t i = 0; i < count; i++) {
        put_size(request->bytes, arguments[i].size);
        mailraft_buffer_put(request->bytes, arguments[i].bytes, arguments[i].size);
    }
}

void store_request_cut(struct store_request *request, size_t size, size_t ops)
{
    request->bytes->size = size;
    bytes_put_u32(request->bytes->bytes + request->ops_at, (uint32_t)ops);
}

/* ---- Checking ---- */

struct cursor { /* the part of a request that is still to be checked */
    const uint8_t *at;
    size_t left;
    bool invalid; /* the request ended too early, or holds something unknown. Once set, it stays */
};

/* Notes something that only a newer program knows. The rest of the request cannot be understood then. */
static void refuse_unknown(struct store_contents *contents, struct cursor *cursor, const char *kind, unsigned number)
{
    contents->unknown = kind;
    contents->unknown_number = number;
    cursor->invalid = true;
}

/* Returns the next bytes. If fewer are left, returns NULL and marks the request as invalid. */
static const uint8_t *take(struct cursor *cursor, size_t size)
{
    if (size > cursor->left) {
        cursor->invalid = true;
        return NULL;
    }
    const uint8_t *taken = cursor->at;
    cursor->at += size;
    cursor->left -= size;
    return taken;
}

static uint32_t take_u32(struct cursor *cursor)
{
    const uint8_t *taken = take(cursor, 4);
    return taken != NULL ? bytes_get_u32(taken) : 0;
}

static uint16_t get_u16(const uint8_t *at)
{
    return (uint16_t)(at[0] | at[1] << 8);
}

static void need_level(struct store_contents *contents, uint32_t level)
{
    if (level > contents->feature_level)
        contents->feature_level = level;
}

static void check_database(struct store_contents *contents, struct cursor *cursor, unsigned number)
{
    need_level(contents, number > 0 ? FEATURE_DATABASES : FEATURE_BASIS);
    if (number >= ((contents->flags & STORE_TRIED) != 0 ? KEYSPACE_COUNT : DATABASE_COUNT))
        refuse_unknown(contents, cursor, "database", number);
}

static void check_watches(struct store_contents *contents, struct cursor *cursor)
{
    contents->watches = take_u32(cursor);
    contents->watch_at = cursor->at;
    for (size_t i = 0; i < contents->watches && !cursor->invalid; i++) {
        const uint8_t *head = take(cursor, WATCH_HEAD_BYTES);
        if (head == NULL)
            return;
        check_database(contents, cursor, head[12]);
        take(cursor, bytes_get_u32(head));
    }
}

static void check_op(struct store_contents *contents, struct cursor *cursor)
{
    const uint8_t *head = take(cursor, OP_HEAD_BYTES);
    if (head == NULL)
        return;
    unsigned op = get_u16(head);
    if (op > STORE_OP_LAST) {
        refuse_unknown(contents, cursor, "operation", op);
        return;
    }
    const struct store_operation *operation = &STORE_OPERATIONS[op];
    size_t count = bytes_get_u32(head + 3);
    check_database(contents, cursor, head[2]);
    if (operation->run == NULL || count > STORE_ARGUMENTS_MAX)
        cursor->invalid = true;
    for (size_t i = 0; i < count && !cursor->invalid; i++) {
        size_t size = take_u32(cursor);
        const uint8_t *bytes = take(cursor, size);
        if (operation->type == TYPE_STREAM && bytes != NULL)
            contents->has_costly_option |= store_option_is_costly((enum store_op)op, (struct text){bytes, size});
    }
    need_level(contents, operation->feature_level);
    contents->is_for_user |= !operation->is_for_node;
    contents->grows |= operation->grows;
    contents->adds |= operation->grows && !store_op_moves((enum store_op)op);
    contents->is_costly |= store_op_is_costly((enum store_op)op);
    contents->changes |= !operation->read && !operation->script;
    if (operation->grows || operation->script)
        contents->growing_database = head[2];
    if (operation->script)
        contents->script = (enum store_op)op;
    if (count > contents->arguments_max)
        contents->arguments_max = count;
}

static void check_ops(struct store_contents *contents, struct cursor *cursor)
{
    contents->ops = take_u32(cursor);
    contents->op_at = cursor->at;
    for (size_t i = 0; i < contents->ops && !cursor->invalid; i++)
        check_op(contents, cursor);
}

void store_contents_add_growth(const struct store_contents *contents, size_t *bytes)
{
    struct cursor cursor = {contents->op_at, SIZE_MAX, false};
    for (size_t i = 0; i < contents->ops; i++) {
        struct store_contents one = {.flags = contents->flags};
        const uint8_t *begin = cursor.at;
        check_op(&one, &cursor);
        bytes[one.growing_database] += one.grows ? (size_t)(cursor.at - begin) : 0;
    }
}

static void check_settled(struct store_contents *contents, struct cursor *cursor)
{
    const uint8_t *settled = take(cursor, STORE_SETTLED_BYTES);
    if (settled != NULL)
        contents->settled = (struct store_settled){
            .limit = bytes_get_u64(settled), .random = bytes_get_u64(settled + 8), .secret = settled + 16};
}

static void check_tried(struct store_contents *contents, struct cursor *cursor)
{
    const uint8_t *tried = take(cursor, STORE_TRIED_BYTES);
    if (tried == NULL)
        return;
    contents->tried.moment = (struct moment){bytes_get_u64(tried), (int64_t)bytes_get_u64(tried + 8)};
    contents->tried.wall_offset_us = (int64_t)bytes_get_u64(tried + 16);
    contents->tried.watches_all = tried[24] != 0;
    cursor->invalid |= contents->flags != TRIED_FLAGS || contents->tried.moment.time_us < 0;
    need_level(contents, FEATURE_SCRIPTS);
}

static struct growth_limit take_growth(struct cursor *cursor)
{
    if (cursor->left < GROWTH_BYTES || bytes_get_u32(cursor->at) != GROWTH_MARK)
        return (struct growth_limit){0};
    const uint8_t *taken = take(cursor, GROWTH_BYTES);
    struct growth_limit growth = {bytes_get_u64(taken + 4), taken[12] != 0};
    cursor->invalid |= growth.bytes == 0 || growth.bytes > INT64_MAX;
    return growth;
}

/* Takes the stamp from the end of what is left. */
static void check_stamp(struct store_contents *contents, struct cursor *cursor)
{
    const uint8_t *tail = cursor->left >= STAMP_TAIL_BYTES ? cursor->at + cursor->left - STAMP_TAIL_BYTES : NULL;
    if (tail == NULL || get_u16(tail) > cursor->left - STAMP_TAIL_BYTES) {
        cursor->invalid = true;
        return;
    }
    contents->stamp = (struct user_stamp){{tail - get_u16(tail), get_u16(tail)}, bytes_get_u64(tail + 2)};
    cursor->left -= STAMP_TAIL_BYTES + contents->stamp.name.size;
    need_level(contents, FEATURE_USERS);
}

bool store_contents_read(struct store_contents *contents, const void *bytes, size_t size, bool settled)
{
    struct cursor cursor = {bytes, size, false};
    const uint8_t *flags = take(&cursor, 1);
    *contents = (struct store_contents){.flags = flags != NULL ? *flags : 0};
    if (cursor.invalid || ((contents->flags & STORE_SETTLED) != 0) != settled)
        return false;
    if (settled)
        check_settled(contents, &cursor);
    if ((contents->flags & STORE_TRIED) != 0)
        check_tried(contents, &cursor);
    if (settled)
        contents->settled.growth = take_growth(&cursor);
    else
        contents->answer_bytes_max = take_growth(&cursor).bytes;
    if (contents->settled.growth.bytes != 0)
        need_level(contents, FEATURE_GROWTH_LIMIT);
    contents->size = sizeof *flags + cursor.left;
    check_watches(contents, &cursor);
    check_ops(contents, &cursor);
    contents->needs_trial = contents->script != 0 || (contents->flags & STORE_JOINS) != 0;
    contents->is_for_user |= (contents->flags & STORE_TRANSACTION) != 0;
    if ((contents->flags & STORE_TRACKED) != 0 && !contents->needs_trial) /* in the log, only a newer program has it */
        refuse_unknown(contents, &cursor, "flag", STORE_TRACKED);
    if ((contents->flags & STORE_TRACKED) != 0)
        need_level(contents, FEATURE_READINGS);
    if ((contents->flags & STORE_STAMPED) != 0)
        check_stamp(contents, &cursor);
    if ((contents->flags & STORE_SIGNED) != 0) {
        cursor.invalid |= contents->script == 0 || cursor.left == 0;
        contents->rights = (struct text){cursor.at, cursor.left};
        cursor.left = 0;
    }
    if (cursor.invalid || cursor.left > 0)
        return false;
    return (contents->flags & STORE_TRANSACTION) != 0 || (contents->watches == 0 && contents->ops == 1);
}

bool store_request_peek(const void *bytes, size_t size, size_t *database, struct text *argument)
{
    struct cursor cursor = {bytes, size, false};
    const uint8_t *flags = take(&cursor, 1);
    if (flags != NULL && (*flags & STORE_SETTLED) != 0)
        take(&cursor, STORE_SETTLED_BYTES);
    take_growth(&cursor);
    take(&cursor, 2 * sizeof(uint32_t)); /* the counts of watches and operations */
    const uint8_t *head = take(&cursor, OP_HEAD_BYTES);
    argument->size = take_u32(&cursor);
    argument->bytes = take(&cursor, argument->size);
    if (flags == NULL || cursor.invalid || (*flags & STORE_TRANSACTION) != 0)
        return false;
    *database = head[2];
    return *database < DATABASE_COUNT;
}

unsigned store_request_find_ops(const void *bytes, size_t size, bool has_op[STORE_OP_LAST + 1])
{
    struct store_contents contents;
    if (!store_contents_read(&contents, bytes, size, true) && !store_contents_read(&contents, bytes, size, false))
        return 0;
    struct cursor cursor = {contents.op_at, SIZE_MAX, false};
    for (size_t i = 0; i < contents.ops; i++) {
        has_op[get_u16(cursor.at)] = true;
        check_op(&contents, &cursor);
    }
    return contents.flags;
}

/* ---- Taking what was checked ---- */

struct text store_contents_take_watch(struct store_contents *contents, uint64_t *version)
{
    const uint8_t *at = contents->watch_at;
    struct text key = {at + WATCH_HEAD_BYTES, bytes_get_u32(at)};
    *version = bytes_get_u64(at + 4);
    contents->database = at[12];
    contents->watch_at = key.bytes + key.size;
    return key;
}

enum store_op store_contents_take_op(struct store_contents *contents, struct text *arguments, size_t *count)
{
    const uint8_t *at = contents->op_at;
    enum store_op op = (enum store_op)get_u16(at);
    *count = bytes_get_u32(at + 3);
    assert(*count <= contents->arguments_max);
    contents->database = at[2];
    at += OP_HEAD_BYTES;
    for (size_t i = 0; i < *count; i++) {
        arguments[i] = (struct text){at + 4, bytes_get_u32(at)};
        at = arguments[i].bytes + arguments[i].size;
    }
    contents->op_at = at;
    return op;
}

/* ---- Settling ---- */

static void put_settled(struct mailraft_buffer *command, unsigned flags, const struct store_settled *settled)
{
    mailraft_buffer_put(command, &(uint8_t){(uint8_t)flags}, 1);
    put_u64(command, settled->limit);
    put_u64(command, settled->random);
    mailraft_buffer_put(command, settled->secret, KEYSPACE_SECRET_BYTES);
}

static void put_growth(struct mailraft_buffer *command, struct growth_limit growth)
{
    if (growth.bytes == 0)
        return;
    put_u32(command, GROWTH_MARK);
    put_u64(command, growth.bytes);
    uint8_t is_critical = growth.is_critical;
    mailraft_buffer_put(command, &is_critical, 1);
}

void store_request_limit(struct mailraft_buffer *bytes, uint64_t answer_bytes_max)
{
    uint8_t limit[GROWTH_BYTES];
    size_t size = bytes->size;
    assert(answer_bytes_max > 0);
    put_growth(bytes, (struct growth_limit){.bytes = answer_bytes_max});
    memcpy(limit, bytes->bytes + size, sizeof limit);
    memmove(bytes->bytes + 1 + sizeof limit, bytes->bytes + 1, size - 1);
    memcpy(bytes->bytes + 1, limit, sizeof limit);
}

void store_request_settle(const void *bytes, size_t size, const struct store_settled *settled,
                          struct mailraft_buffer *command)
{
    const uint8_t *from = bytes;
    put_settled(command, from[0] | STORE_SETTLED, settled);
    put_growth(command, settled->growth);
    mailraft_buffer_put(command, from + 1, size - 1);
}

void store_request_tried(const struct store_settled *settled, const struct store_tried *tried,
                         struct mailraft_buffer *command)
{
    uint8_t watches_all = tried->watches_all;
    put_settled(command, TRIED_FLAGS, settled);
    put_u64(command, tried->moment.index);
    put_u64(command, (uint64_t)tried->moment.time_us);
    put_u64(command, (uint64_t)tried->wall_offset_us);
    mailraft_buffer_put(command, &watches_all, 1);
    put_growth(command, settled->growth);
}
