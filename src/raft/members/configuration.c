#include "raft/members/configuration.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "raft/settings.h"

/* ---- Members ---- */

bool configuration_has(const struct configuration *configuration, raft_id id)
{
    return members_find(&configuration->members, id) >= 0;
}

bool configuration_has_voter(const struct configuration *configuration, raft_id id)
{
    int place = members_find(&configuration->members, id);
    return place >= 0 && configuration->suffrages[place] == VOTER;
}

static void move_member(struct configuration *configuration, int from, int to)
{
    configuration->members.list[to] = configuration->members.list[from];
    configuration->data_ids[to] = configuration->data_ids[from];
    configuration->memory_bytes_max[to] = configuration->memory_bytes_max[from];
    configuration->suffrages[to] = configuration->suffrages[from];
}

void configuration_add(struct configuration *configuration, const struct member *member, const struct data_id *data_id,
                       enum suffrage suffrage)
{
    assert(configuration->members.count < MEMBERS_MAX);
    int place = configuration->members.count++;
    for (; place > 0 && configuration->members.list[place - 1].id > member->id; place--)
        move_member(configuration, place - 1, place);
    configuration->members.list[place] = *member;
    configuration->data_ids[place] = *data_id;
    configuration->memory_bytes_max[place] = 0;
    configuration->suffrages[place] = suffrage;
}

void configuration_remove(struct configuration *configuration, raft_id id)
{
    int place = members_find(&configuration->members, id);
    assert(place >= 0);
    for (configuration->members.count--; place < configuration->members.count; place++)
        move_member(configuration, place + 1, place);
}

/* ---- Encoding ---- */

static void put_text(struct mailraft_buffer *payload, const char *text)
{
    size_t length = strlen(text);
    uint8_t bytes[2] = {(uint8_t)(length & 0xff), (uint8_t)(length >> 8)};
    mailraft_buffer_put(payload, bytes, sizeof bytes);
    mailraft_buffer_put(payload, text, length);
}

static void put_address(struct mailraft_buffer *payload, const struct address *address)
{
    char text[ADDRESS_TEXT_MAX] = "";
    if (address->port != 0)
        address_format(address, text, sizeof text);
    put_text(payload, text);
}

void configuration_encode(const struct configuration *configuration, struct mailraft_buffer *payload)
{
    mailraft_buffer_put(payload, configuration->uuid.bytes, CLUSTER_UUID_SIZE);
    buffer_put_u32(payload, configuration->feature_level);
    put_text(payload, configuration->version);
    buffer_put_u32(payload, (uint32_t)configuration->members.count);
    for (int i = 0; i < configuration->members.count; i++) {
        const struct member *member = &configuration->members.list[i];
        buffer_put_u32(payload, (uint32_t)member->id);
        mailraft_buffer_put(payload, configuration->data_ids[i].bytes, DATA_ID_SIZE);
        buffer_put_u64(payload, configuration->memory_bytes_max[i]);
        put_address(payload, &member->peer);
        put_address(payload, &member->client);
        put_address(payload, &member->admin);
    }
    for (int i = 0; i < configuration->members.count; i++) {
        uint8_t suffrage = (uint8_t)configuration->suffrages[i];
        mailraft_buffer_put(payload, &suffrage, 1);
    }
    buffer_put_u32(payload, (uint32_t)configuration->joining_id);
    buffer_put_u32(payload, (uint32_t)configuration->leaving_id);
    if (configuration->lease_us > 0 || configuration->format > 0)
        buffer_put_u32(payload, configuration->lease_us);
    if (configuration->format > 0)
        buffer_put_u32(payload, configuration->format);
    if (configuration->has_large_entries)
        buffer_put_u32(payload, 1);
}

/* ---- Decoding ---- */

struct payload {
    const uint8_t *at;
    size_t left;
};

/* Takes `size` bytes. NULL: fewer are left. */
static const uint8_t *take(struct payload *payload, size_t size)
{
    const uint8_t *at = payload->at;
    if (payload->left < size)
        return NULL;
    payload->at += size;
    payload->left -= size;
    return at;
}

static bool take_u32(struct payload *payload, uint32_t *value)
{
    const uint8_t *bytes = take(payload, 4);
    if (bytes != NULL)
        *value = bytes_get_u32(bytes);
    return bytes != NULL;
}

static bool take_u64(struct payload *payload, uint64_t *value)
{
    const uint8_t *bytes = take(payload, 8);
    if (bytes != NULL)
        *value = bytes_get_u64(bytes);
    return bytes != NULL;
}

static bool take_id(struct payload *payload, uint8_t id[16])
{
    const uint8_t *bytes = take(payload, 16);
    if (bytes != NULL)
        memcpy(id, bytes, 16);
    return bytes != NULL;
}

/* Takes a text that fits into `size` bytes with its final zero. */
static bool take_text(struct payload *payload, char *text, size_t size)
{
    const uint8_t *bytes = take(payload, 2);
    if (bytes == NULL)
        return false;
    size_t length = (size_t)(bytes[0] | bytes[1] << 8);
    bytes = length < size ? take(payload, length) : NULL;
    if (bytes == NULL || memchr(bytes, '\0', length) != NULL)
        return false;
    memcpy(text, bytes, length);
    text[length] = '\0';
    return true;
}

static bool take_address(struct payload *payload, struct address *address)
{
    char text[ADDRESS_TEXT_MAX];
    *address = (struct address){.port = 0};
    return take_text(payload, text, sizeof text) && (text[0] == '\0' || address_parse(text, address));
}

static bool take_member(struct payload *payload, struct configuration *configuration, int position)
{
    struct member *member = &configuration->members.list[position];
    uint32_t id = 0;
    if (!take_u32(payload, &id) || id == 0 || id > INT32_MAX)
        return false;
    member->id = (raft_id)id;
    return (position == 0 || configuration->members.list[position - 1].id < member->id) &&
           take_id(payload, configuration->data_ids[position].bytes) &&
           take_u64(payload, &configuration->memory_bytes_max[position]) && take_address(payload, &member->peer) &&
           take_address(payload, &member->client) && take_address(payload, &member->admin);
}

static bool take_suffrages(struct payload *payload, struct configuration *configuration)
{
    size_t count = (size_t)configuration->members.count;
    const uint8_t *bytes = take(payload, count);
    if (bytes == NULL || memchr(bytes, VOTER, count) == NULL)
        return false;
    for (size_t i = 0; i < count; i++) {
        if (bytes[i] > NEWCOMER)
            return false;
        configuration->suffrages[i] = bytes[i];
    }
    return true;
}

/* Takes the id of a member, or 0. */
static bool take_listed(struct payload *payload, const struct configuration *configuration, raft_id *id)
{
    uint32_t number = 0;
    if (!take_u32(payload, &number) || number > INT32_MAX)
        return false;
    *id = (raft_id)number;
    return *id == 0 || configuration_has(configuration, *id);
}

/* Takes the lease, the format and the flag for large entries. Each is left out if it is 0 and nothing follows. */
static bool take_options(struct payload *payload, struct configuration *configuration)
{
    if (payload->left == 0)
        return true;
    if (!take_u32(payload, &configuration->lease_us))
        return false;
    if (payload->left == 0)
        return configuration->lease_us > 0;
    if (!take_u32(payload, &configuration->format) || configuration->format == 0)
        return false;
    uint32_t flag = 0;
    configuration->has_large_entries = configuration->format >= FORMAT_SIZES && payload->left > 0;
    return !configuration->has_large_entries || (take_u32(payload, &flag) && flag == 1);
}

static bool take_all(struct payload *payload, struct configuration *configuration)
{
    uint32_t count = 0;
    if (!take_id(payload, configuration->uuid.bytes) || cluster_uuid_is_none(&configuration->uuid) ||
        !take_u32(payload, &configuration->feature_level) || configuration->feature_level == 0 ||
        !take_text(payload, configuration->version, sizeof configuration->version) || !take_u32(payload, &count) ||
        count == 0 || count > MEMBERS_MAX)
        return false;
    for (int i = 0; i < (int)count; i++)
        if (!take_member(payload, configuration, i))
            return false;
    configuration->members.count = (int)count;
    return take_suffrages(payload, configuration) && take_listed(payload, configuration, &configuration->joining_id) &&
           !configuration_has_voter(configuration, configuration->joining_id) &&
           take_listed(payload, configuration, &configuration->leaving_id) && take_options(payload, configuration) &&
           payload->left == 0;
}

bool configuration_decode(const struct entry *entry, struct configuration *configuration, struct mailraft_error *err)
{
    struct payload payload = {entry_payload(entry), entry_payload_size(entry)};
    memset(configuration, 0, sizeof *configuration);
    configuration->index = entry->index;
    configuration->term = entry->term;
    if (take_all(&payload, configuration))
        return true;
    return error_raise(err, &PROTOCOL_ERROR,
                       "the entry %" PRIu64 " of kind CONFIG does not say who belongs to the cluster", entry->index);
}

bool configuration_check_machine(const struct configuration *configuration, const struct node_settings *settings,
                                 const char *subject, struct mailraft_error *err)
{
    uint32_t feature_highest = settings->feature_highest;
    /* The library before 0.4 left no mark. But only the library uses formats at the lowest levels. */
    bool was_embedded = strstr(configuration->version, CONFIGURATION_EMBEDDED) != NULL ||
                        (configuration->format > 0 && configuration->feature_level < settings->format_level);
    if (was_embedded && !settings->is_embedded)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s belongs to another state machine: that of a program which uses the library. Only that "
                           "program can run or recover it",
                           subject);
    if (configuration->feature_level <= feature_highest)
        return true;
    if (settings->is_embedded)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s uses feature level %" PRIu32 ", and this state machine knows level %" PRIu32
                           "; it belongs to a newer version of this program, or to another one, such as mailraftd",
                           subject, configuration->feature_level, feature_highest);
    return error_raise(err, &DAMAGED_ERROR,
                       "%s uses feature level %" PRIu32 ", and this version of mailraft knows level %" PRIu32
                       "; start version %s or a later one",
                       subject, configuration->feature_level, feature_highest, configuration->version);
}

uint64_t configuration_memory(const struct configuration *configuration, bool counts_learners)
{
    uint64_t least = UINT64_MAX;
    for (int i = 0; i < configuration->members.count; i++)
        if ((counts_learners || configuration->suffrages[i] == VOTER) && configuration->memory_bytes_max[i] != 0 &&
            configuration->memory_bytes_max[i] < least)
            least = configuration->memory_bytes_max[i];
    return least;
}

uint32_t configuration_format(const struct entry *entry)
{
    struct configuration *configuration = memory_new(sizeof *configuration);
    take_all(&(struct payload){entry_payload(entry), entry_payload_size(entry)}, configuration);
    uint32_t format = configuration->format;
    memory_free(configuration);
    return format;
}

uint32_t configuration_level(const struct entry *entry)
{
    struct payload payload = {entry_payload(entry), entry_payload_size(entry)};
    uint32_t level = 0;
    if (take(&payload, CLUSTER_UUID_SIZE) != NULL)
        take_u32(&payload, &level);
    return level;
}
