#include "store/waiting/lines.h"

#include "base/buffer.h"
#include "base/bytes.h"
#include "store/feature.h"
#include "store/waiting/waiter_keys.h"

/* Returns the party of a command that waits. For XREADGROUP, that is the group behind its last option GROUP. The search
 * skips the two names behind each GROUP, because they may be "group", too. */
static uint64_t party_of(uint64_t op, const struct collection *arguments, size_t first_key)
{
    if (op != STORE_XREADGROUP)
        return op == STORE_XREAD ? PARTY_READERS : PARTY_UNKNOWN;
    size_t group_at = 0;
    for (size_t i = 0; i < first_key; i++) {
        if (store_is_option(tree_at(&arguments->items, i).name, "GROUP")) {
            group_at = i + 1;
            i += 2;
        }
    }
    return lineup_party_of_group(arguments, tree_at(&arguments->items, group_at).name);
}

/* ---- Stored lines ---- */

struct text lines_name(struct mailraft_buffer *name, uint64_t kind, struct text key)
{
    uint8_t head[ID_BYTES + 1] = {0};
    bytes_put_u64(head, kind);
    buffer_clear(name);
    mailraft_buffer_put(name, head, sizeof head);
    mailraft_buffer_put(name, key.bytes, key.size);
    return (struct text){name->bytes, name->size};
}

struct text lines_key_in(struct text line_or_excerpt)
{
    return (struct text){line_or_excerpt.bytes + ID_BYTES + 1, line_or_excerpt.size - ID_BYTES - 1};
}

void lines_store(const struct store_call *call, struct text id, const uint64_t *fields,
                 const struct collection *arguments, bool is_in)
{
    struct mailraft_buffer name = {.bytes = NULL};
    size_t first = fields[FIRST_KEY], count = fields[KEY_COUNT];
    bool has_wish = is_in && call->feature_level >= FEATURE_ANSWERS;
    uint64_t party = has_wish ? party_of(fields[OP], arguments, first) : PARTY_UNKNOWN;
    for (size_t i = 0; i < count && i < collection_count(arguments); i++) {
        struct wish wish = {party, 0};
        if (party == PARTY_READERS)
            xid_parse(tree_at(&arguments->items, first + count + i).name, 0, &wish.after);
        lines_name(&name, fields[DATABASE] * TYPE_COUNT + fields[TYPE], tree_at(&arguments->items, first + i).name);
        struct collection line = waiters_get(call, text_from_buffer(&name));
        if (is_in)
            lineup_put(&line, fields[TICKET], id, wish);
        else
            lineup_remove(&line, fields[TICKET], id);
        keyspace_put_collection(waiters_keyspace(call), text_from_buffer(&name), &line, true, call->index);
        collection_clear(&line);
    }
    buffer_fini(&name);
}

static bool note_if_line(void *names, struct key *key)
{
    struct text name = key_name(key);
    if (name.size > ID_BYTES && text_u64(name, 1) == 0) /* an excerpt has its serial number there */
        collection_splice(names, SIZE_MAX, 0, &(struct item){.name = name});
    return true;
}

void lines_remove_stored(struct databases *databases)
{
    struct keyspace *keyspace = databases_at(databases, KEYSPACE_WAITERS);
    struct collection names = databases_collection(databases, TYPE_LIST, NULL);
    keyspace_walk(keyspace, 0, note_if_line, &names);
    for (size_t i = 0; i < collection_count(&names); i++)
        keyspace_remove(keyspace, tree_at(&names.items, i).name);
    collection_clear(&names);
}

/* ---- The index ---- */

void lines_forget_holder(struct line_index *lines, const struct key *key)
{
    if (lines != NULL && key_name(key).size == ID_BYTES && line_index_bytes(line_index_holders(lines)) > 0)
        line_index_remove(line_index_holders(lines), key_name(key));
}

/* A key without trees stands for an absent waiter (KEY_RESTORED). */
void lines_reindex(struct line_index *lines, const struct key *key)
{
    if (lines == NULL || key_name(key).size != ID_BYTES)
        return;
    line_index_remove(lines, key_name(key));
    lines_forget_holder(lines, key);
    const struct collection *stored = key_trees(key);
    struct text head = stored != NULL ? tree_at(&stored->side, 0).name : text_from("");
    if (stored != NULL && undo_is_pending(text_u64(head, UNDO_OP)) && stored->side.tally.count > 1)
        line_index_add(line_index_holders(lines), key_name(key),
                       &(struct wait){text_u64(head, TICKET), text_u64(head, DATABASE), PARTY_UNKNOWN, &stored->side,
                                      .first_key = 1, .key_count = 1});
    if (stored == NULL || text_u64(head, STATE) != WAITING)
        return;
    size_t first = text_u64(head, FIRST_KEY), count = text_u64(head, KEY_COUNT);
    if (count == 0 || count > collection_count(stored) || first > collection_count(stored) - count)
        return; /* only a forged snapshot has such a key */
    line_index_add(lines, key_name(key),
                   &(struct wait){.ticket = text_u64(head, TICKET),
                                  .kind = text_u64(head, DATABASE) * TYPE_COUNT + text_u64(head, TYPE),
                                  .party = party_of(text_u64(head, OP), stored, first),
                                  .arguments = &stored->items,
                                  .first_key = first,
                                  .key_count = count});
}

static bool sort_by_ticket(void *context, struct key *key)
{
    struct collection *ids = context;
    if (key_name(key).size == ID_BYTES && key_trees(key) != NULL) {
        uint64_t ticket = text_u64(tree_at(&key_trees(key)->side, 0).name, TICKET);
        tree_put(ids->forest, &ids->items, (struct item){ticket, .name = key_name(key)});
    }
    return true;
}

/* The waiters are added by their tickets, because that is fastest. */
struct line_index *lines_new_index(struct databases *databases)
{
    const struct keyspace *keyspace = databases_at(databases, KEYSPACE_WAITERS);
    struct line_index *lines = line_index_new(databases);
    struct collection ids = databases_collection(databases, TYPE_LIST, NULL);
    keyspace_walk(keyspace, 0, sort_by_ticket, &ids);
    for (size_t i = 0; i < collection_count(&ids); i++) {
        const struct key *key = keyspace_find(keyspace, tree_at(&ids.items, i).name);
        if (key != NULL)
            lines_reindex(lines, key);
    }
    collection_clear(&ids);
    return lines;
}

/* ---- Either kind ---- */

const struct key *lines_ready_key(const struct store_call *call, struct item ready)
{
    return keyspace_find(databases_at(call->databases, ready.order / TYPE_COUNT), ready.name);
}

void lines_visit(const struct store_call *call, struct item ready, struct visitor visitor)
{
    struct mailraft_buffer name = {.bytes = NULL};
    struct collection line = call->lines == NULL ? waiters_get(call, lines_name(&name, ready.order, ready.name))
                                                 : databases_collection(call->databases, TYPE_LIST, NULL);
    buffer_fini(&name);
    if (call->lines == NULL ? collection_is_empty(&line) : !line_index_has(call->lines, ready.order, ready.name))
        return;
    struct collection entries = databases_collection(call->databases, TYPE_STREAM, lines_ready_key(call, ready));
    xid newest = xstream_id_at(&(struct xstream){.data = &entries}, collection_count(&entries) - 1);
    collection_clear(&entries);
    if (call->lines == NULL)
        lineup_visit(line, newest, visitor);
    else
        line_index_visit(call->lines, ready.order, ready.name, newest, visitor);
}

static bool wake_if_stream(void *context, struct key *key)
{
    struct text name = key_name(key);
    uint64_t kind = text_u64(name, 0);
    if (name.size > ID_BYTES && kind % TYPE_COUNT == TYPE_STREAM && kind / TYPE_COUNT < DATABASE_COUNT)
        store_wake(context, kind / TYPE_COUNT, lines_key_in(name), TYPE_STREAM);
    return true;
}

void lines_wake_streams(const struct store_call *call)
{
    if (call->lines != NULL)
        line_index_wake_streams(call->lines, call->ready);
    else
        keyspace_walk(waiters_keyspace(call), 0, wake_if_stream, call->ready);
}
