#include "store/call.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "store/number.h"

#define SHORT_BYTES_MAX (64 * 1024) /* of a command while the disks are short of room */

/* ---- Arguments ---- */

bool store_check_count(struct store_call *call, const char *command, size_t least, size_t most)
{
    if (call->count >= least && call->count <= most)
        return true;
    store_put_count_error(call, command);
    return false;
}

void store_put_count_error(struct store_call *call, const char *command)
{
    reply_put_error(call->out, "ERR wrong number of arguments for '%s' command", command);
}

bool store_read_integer(struct store_call *call, struct text argument, int64_t *number)
{
    if (number_read(argument, number))
        return true;
    reply_put_error(call->out, "ERR value is not an integer or out of range");
    return false;
}

bool store_is_option(struct text argument, const char *option)
{
    size_t size = strlen(option);
    if (argument.size < size || (argument.size > size && argument.bytes[size] != '\0'))
        return false;
    return strncasecmp((const char *)argument.bytes, option, size) == 0;
}

void store_put_syntax_error(struct store_call *call)
{
    reply_put_error(call->out, "ERR syntax error");
}

void store_put_level_error(struct mailraft_buffer *out, uint32_t needed, uint32_t in_force)
{
    reply_put_error(out,
                    "ERR this command or database needs feature level %" PRIu32 ", but level %" PRIu32
                    " is in force, as INFO raft shows. Run a version of mailraft that knows level %" PRIu32
                    " on all nodes",
                    needed, in_force, needed);
}

/* ---- Answers ---- */

void store_put_value(struct store_call *call, const struct key *key)
{
    if (key == NULL) {
        reply_put_null(call->out, call->resp3);
        return;
    }
    store_put_part(call, key, 0, key_value_size(key));
}

void store_put_part(struct store_call *call, const struct key *key, size_t offset, size_t size)
{
    if (call->out->size > call->answer_bytes_max || size > call->answer_bytes_max - call->out->size)
        call->too_large = true;
    if (call->too_large || !call->awaited)
        return;
    reply_begin_bulk(call->out, size);
    for (size_t end = offset + size; offset < end;) {
        struct text piece = key_value_at(key, offset);
        size_t taken = piece.size < end - offset ? piece.size : end - offset;
        mailraft_buffer_put(call->out, piece.bytes, taken);
        offset += taken;
    }
    reply_end_bulk(call->out);
}

void store_bound_answer(struct store_call *call, size_t began)
{
    if (!call->too_large && call->out->size <= call->answer_bytes_max)
        return;
    call->too_large = false;
    call->out->size = began;
    reply_put_error(call->out, "ERR the answer is larger than %zu bytes", call->answer_bytes_max);
}

uint64_t store_next_random(uint64_t *state)
{
    uint64_t z = *state += UINT64_C(0x9e3779b97f4a7c15);
    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}

/* ---- Room ---- */

bool store_check_disks(enum mailraft_room room, bool grows, size_t size, struct mailraft_buffer *out)
{
    if (room == MAILRAFT_ROOM_LAST)
        reply_put_error(out, "MISCONF the disks are full, so data can only be read");
    else if (room == MAILRAFT_ROOM_SHORT && grows)
        reply_put_error(out, "MISCONF the disks are nearly full, so data can only be read and deleted");
    else if (room == MAILRAFT_ROOM_SHORT && size > SHORT_BYTES_MAX)
        reply_put_error(out, "MISCONF the disks are nearly full, so a command may have at most %d bytes",
                        SHORT_BYTES_MAX);
    else
        return true;
    return false;
}

/* Cleared keyspaces never take room from the data. But both together must fit, too: otherwise one transaction that
 * fills and clears the databases again and again could use up the memory of all nodes. */
static bool has_room(const struct store_call *call, size_t bytes)
{
    size_t held = databases_bytes(call->databases);
    if (held > call->limit || bytes > call->limit - held)
        return false;
    databases_limit_waste(call->databases, call->limit - held - bytes);
    return true;
}

bool store_may_grow(struct store_call *call, size_t bytes)
{
    if (has_room(call, bytes))
        return true;
    reply_put_error(call->out, "OOM command not allowed when used memory > 'maxmemory'.");
    return false;
}

bool store_may_hold(struct store_call *call, struct text name, size_t value_size, bool expires)
{
    size_t wanted = keyspace_bytes_of(name.size, value_size, expires);
    if (has_room(call, wanted))
        return true; /* the usual case, which saves a look-up of the present key */
    size_t present = key_memory_bytes(keyspace_find(call->keyspace, name));
    return wanted <= present || store_may_grow(call, wanted - present);
}
