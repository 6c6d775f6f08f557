#include "store/settings.h"

#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "store/call.h"
#include "store/eviction/maxmemory.h"
#include "store/feature.h"
#include "store/waiting/channels.h"

#define KEY_PREFIX       "saved:"
#define DECLARATIONS_KEY "declarations"
#define HEAD_COUNT       3  /* numbers before the value */
#define SLOT_COUNT       64 /* more than there can be members, because removed ones keep their slots for a while */

/* ---- Records ---- */

struct key_name {
    uint8_t bytes[sizeof KEY_PREFIX + SETTING_BYTES_MAX];
};

static struct text key_of(struct text name, struct key_name *key)
{
    void *end = mempcpy(key->bytes, KEY_PREFIX, strlen(KEY_PREFIX));
    if (name.size > 0)
        memcpy(end, name.bytes, name.size);
    return (struct text){key->bytes, strlen(KEY_PREFIX) + name.size};
}

struct text setting_record(const struct databases *databases, struct text key_name)
{
    const struct key *key = keyspace_find(databases_at(databases, KEYSPACE_SETTINGS), key_name);
    return key != NULL && key_type(key) == TYPE_STRING ? key_value(key) : text_from("");
}

uint64_t setting_checksum(struct text value)
{
    return bytes_checksum(value.bytes, value.size);
}

static struct setting load(const struct databases *databases, struct text name, char *text)
{
    struct key_name key;
    struct text record = setting_record(databases, key_of(name, &key));
    if (record.size < HEAD_COUNT * sizeof(uint64_t))
        return legacy_setting_load(databases, name, text);
    return (struct setting){(enum setting_origin)text_u64(record, 0), text_u64(record, 1), text_u64(record, 2),
                            text_behind(record, HEAD_COUNT * sizeof(uint64_t))};
}

struct setting setting_load(const struct databases *databases, const char *name)
{
    return load(databases, text_from(name), NULL);
}

/* Ignores the memory limit, so that settings can be changed on a full node. */
static void save(struct store_call *call, struct text name, struct setting old, struct setting setting)
{
    if (setting.origin == old.origin && setting.declared == old.declared && setting.holders == old.holders &&
        text_equals(setting.value, old.value))
        return;
    struct key_name key;
    struct mailraft_buffer record = {.bytes = NULL};
    text_put_u64s(&record, (uint64_t[]){setting.origin, setting.declared, setting.holders}, HEAD_COUNT);
    mailraft_buffer_put(&record, setting.value.bytes, setting.value.size);
    maxmemory_follow(call, name, setting);
    keyspace_put(databases_at(call->databases, KEYSPACE_SETTINGS), key_of(name, &key), text_from_buffer(&record), false,
                 call->index);
    buffer_fini(&record);
    channels_follow_events(call);
}

/* ---- The members that have declared their configs ---- */

/* The members that have declared their configs. Each mask has one bit for each slot. */
struct declarers {
    uint64_t own, others;
    bool is_complete; /* all members have declared */
};

static bool is_listed(struct text node, uint64_t id)
{
    for (size_t i = NODE_MEMBERS; i < node.size / sizeof(uint64_t); i++)
        if (text_u64(node, i) == id)
            return true;
    return false;
}

static struct declarers note_declarer(struct store_call *call, struct text node)
{
    struct text record = setting_record(call->databases, text_from(DECLARATIONS_KEY));
    uint64_t slots[SLOT_COUNT][2] = {{0}}, own_id = text_u64(node, NODE_MEMBER_ID);
    uint64_t index = text_u64(node, NODE_CONFIG_INDEX);
    struct declarers declarers = {.own = 0};
    size_t own = SLOT_COUNT, used = 0, listed = 1;
    for (size_t i = 0; i < SLOT_COUNT; i++) {
        uint64_t id = text_u64(record, 2 * i), their_index = text_u64(record, 2 * i + 1);
        if (id == 0 || id == own_id || (!is_listed(node, id) && their_index <= index)) {
            own = own == SLOT_COUNT || id == own_id ? i : own;
            continue;
        }
        slots[i][0] = id, slots[i][1] = their_index;
        declarers.others |= UINT64_C(1) << i;
        listed += is_listed(node, id);
        used = i + 1;
    }
    if (own == SLOT_COUNT)
        return declarers;
    slots[own][0] = own_id, slots[own][1] = index;
    keyspace_put(databases_at(call->databases, KEYSPACE_SETTINGS), text_from(DECLARATIONS_KEY),
                 text_from_u64s((uint64_t *)slots, 2 * (own < used ? used : own + 1)), false, call->index);
    declarers.own = UINT64_C(1) << own;
    declarers.is_complete = NODE_MEMBERS + listed == node.size / sizeof(uint64_t);
    return declarers;
}

/* ---- The restart rule ---- */

/* Handles a setting that no member's config has. */
static enum setting_outcome abandon(const struct store_call *call, enum setting_action action, struct text name,
                                    struct setting *setting)
{
    bool was_declared = setting->declared != 0 && setting->declared != setting_checksum(text_from(""));
    bool ends = setting->origin == ORIGIN_CONFIG || (action == SETTING_REVOKE && was_declared);
    if (ends && maxmemory_must_keep(call->databases, name))
        return SETTING_KEPT;
    setting->declared = 0;
    if (ends)
        *setting = (struct setting){.value = text_from("")};
    return ends ? SETTING_ENDED : SETTING_AS_ASKED;
}

static enum setting_outcome act(struct store_call *call, enum setting_action action, struct text name,
                                struct text value, struct declarers declarers)
{
    char text[SETTING_BYTES_MAX];
    struct setting old = load(call->databases, name, text), setting = old;
    enum setting_outcome outcome = SETTING_AS_ASKED;
    bool is_held = action == SETTING_DECLARE || action == SETTING_HOLD || action == SETTING_OVERWRITE;
    setting.holders = (old.holders & declarers.others) | (is_held ? declarers.own : 0);
    if (action == SETTING_SET)
        setting = (struct setting){ORIGIN_COMMAND, old.declared, old.holders, value};
    else if (action == SETTING_RESET)
        setting = (struct setting){.value = text_from("")};
    else if (action == SETTING_OVERWRITE || (is_held && old.origin == ORIGIN_DEFAULT) ||
             (action == SETTING_DECLARE && setting_checksum(value) != old.declared))
        setting = (struct setting){ORIGIN_CONFIG, setting_checksum(value), setting.holders, value};
    else if ((action == SETTING_OMIT || action == SETTING_REVOKE) && declarers.is_complete && setting.holders == 0)
        outcome = abandon(call, action, name, &setting);
    save(call, name, old, setting);
    return outcome;
}

static bool act_alone(struct store_call *call, enum setting_action action, const char *name, struct text value)
{
    if (call->feature_level >= FEATURE_SETTINGS)
        act(call, action, text_from(name), value, (struct declarers){.others = UINT64_MAX});
    return call->feature_level >= FEATURE_SETTINGS;
}

bool setting_set(struct store_call *call, const char *name, struct text value)
{
    return act_alone(call, SETTING_SET, name, value);
}

bool setting_declare(struct store_call *call, const char *name, struct text value)
{
    return act_alone(call, SETTING_DECLARE, name, value);
}

/* ---- The operations ---- */

static bool check_sizes(struct store_call *call)
{
    for (size_t i = 0; i < call->count; i++)
        if (call->arguments[i].size > SETTING_BYTES_MAX)
            return store_refuse(call, "syntax error");
    return true;
}

static void set_all(struct store_call *call)
{
    if (!maxmemory_configure(call))
        return;
    for (const struct text *each = call->arguments + 1; each < call->arguments + call->count; each += 3)
        if (!maxmemory_has_setting(each[1]))
            act(call, SETTING_SET, each[1], each[2], (struct declarers){.own = 0});
    reply_put_simple(call->out, "OK");
}

/* The settings are handled in their order, so the policy must come before the caches, which depend on it. */
static void declare_all(struct store_call *call)
{
    struct text node = call->arguments[0];
    struct declarers declarers = note_declarer(call, node);
    mailraft_buffer_put(call->out, "+", 1);
    for (const struct text *each = call->arguments + 1; each < call->arguments + call->count; each += 3) {
        enum setting_action action = each[0].size == 1 ? each[0].bytes[0] : SETTING_SKIP;
        mailraft_buffer_put(call->out, &(char){(char)act(call, action, each[1], each[2], declarers)}, 1);
        if (text_equals_string(each[1], POLICY_SETTING) && (action == SETTING_DECLARE || action == SETTING_REVOKE))
            maxmemory_let_rest(call, text_u64(node, NODE_NEEDS_MAXMEMORY) != 0);
    }
    mailraft_buffer_put(call->out, "\r\n", 2);
    call->must_answer = true;
}

void store_save_settings(struct store_call *call)
{
    if (call->count % 3 != 1)
        store_put_syntax_error(call);
    else if (check_sizes(call))
        (text_u64(call->arguments[0], NODE_MEMBER_ID) == 0 ? set_all : declare_all)(call);
}

void store_read_settings(struct store_call *call)
{
    if (!check_sizes(call))
        return;
    maxmemory_put_answer(call);
    reply_put_array(call->out, call->count);
    for (size_t i = 0; i < call->count; i++) {
        char text[SETTING_BYTES_MAX];
        struct setting setting = load(call->databases, call->arguments[i], text);
        if (setting.origin == ORIGIN_DEFAULT)
            reply_put_null(call->out, false);
        else
            store_put_bulk(call, setting.value);
    }
}
