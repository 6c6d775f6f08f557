#include "mail/wire.h"

#include <assert.h>
#include <inttypes.h>
#include <stdalign.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/cargo/diary.h"
#include "base/memory.h"
#include "base/random.h"
#include "raft_message.pb-c.h"

#define FLAG_DROPPABLE 1u

const struct wire_rules WIRE_HELLO_RULES = {.sender = NO_ONE, .frame_bytes_max = WIRE_HELLO_BYTES_MAX};

struct wire_rules wire_rules_of(raft_id sender, enum channel channel, size_t entry_bytes_max)
{
    const size_t frame_bytes_max[CHANNEL_COUNT] = {
        [CHANNEL_URGENT] = WIRE_URGENT_BYTES_MAX,
        [CHANNEL_BULK] = WIRE_BULK_BYTES_MAX(entry_bytes_max),
        [CHANNEL_CLIENTS] = WIRE_CLIENTS_BYTES_MAX,
    };
    return (struct wire_rules){
        .sender = sender,
        .channel = channel,
        .frame_bytes_max = frame_bytes_max[channel],
        .entry_bytes_max = channel == CHANNEL_URGENT ? 0 : entry_bytes_max,
    };
}

/* Memory on the reader's stack, into which protobuf-c unpacks a message. So received bytes cannot make us allocate, and
 * nothing has to be freed. A message that needs more is refused. */
struct arena {
    size_t used;
    alignas(max_align_t) uint8_t bytes[8192];
};

static void *arena_new(void *context, size_t size)
{
    struct arena *arena = context;
    size_t rounded = (size + alignof(max_align_t) - 1) / alignof(max_align_t) * alignof(max_align_t);
    void *memory = arena->bytes + arena->used;
    if (rounded < size || rounded > sizeof arena->bytes - arena->used)
        return NULL;
    arena->used += rounded;
    return memory;
}

static void arena_free(void *context, void *memory) /* does nothing: the whole arena is given up at once */
{
    (void)context;
    (void)memory;
}

/* Makes a frame with this message. Behind it is room for a body of body_size bytes, which the caller fills in. */
static struct frame *frame_pack(const Mailraft__RaftMessage *packet, size_t body_size, const struct batch *entries,
                                bool droppable)
{
    size_t packed = mailraft__raft_message__get_packed_size(packet);
    struct frame *frame = frame_new(WIRE_HEAD_BYTES + packed + body_size, entries, droppable);
    assert(frame->size <= UINT32_MAX);
    bytes_put_u32(frame->bytes, (uint32_t)(frame->size - 4));
    bytes_put_u32(frame->bytes + 4, (uint32_t)packed);
    bytes_put_u32(frame->bytes + 8, droppable ? FLAG_DROPPABLE : 0);
    mailraft__raft_message__pack(packet, frame->bytes + WIRE_HEAD_BYTES);
    return frame;
}

/* Checks that the caller passed the entries that its message announces. */
static void assert_entries_fit(const struct message *message, const struct batch *entries)
{
    size_t count = entries != NULL ? entries->count : 0;
    assert(count == message->entry_count);
    assert(count == 0 || message_type_has_entries(message->type_of_message));
    assert(count == 0 || entries->list[0]->index == message->prev_index + 1);
}

static struct frame *write_packet(const struct message *message, size_t body_size, const struct batch *entries,
                                  bool droppable)
{
    struct data_id data_id = message->data_id; /* a copy, because protobuf-c wants pointers that are not const */
    struct cluster_uuid uuid = message->cluster_uuid;
    Mailraft__RaftMessage packet = MAILRAFT__RAFT_MESSAGE__INIT;
#define PLAIN(name)           packet.name = message->name;
#define BOUNDED(name, member) packet.name = (uint64_t)message->member;
#include "base/cargo/message.def"
#undef PLAIN
#undef BOUNDED
    packet.digest = message->digest.value;
    uint8_t near_terms[NEAR_TERMS_MAX * TERM_START_BYTES];
    packet.near_terms.data = near_terms;
    for (int i = 0; i < NEAR_TERMS_MAX && message->near_terms[i].term != 0;
         i++, packet.near_terms.len += TERM_START_BYTES)
        term_start_put(near_terms + packet.near_terms.len, message->near_terms[i]);
    if (!data_id_is_none(&data_id))
        packet.data_id = (ProtobufCBinaryData){DATA_ID_SIZE, data_id.bytes};
    if (!cluster_uuid_is_none(&uuid))
        packet.cluster_uuid = (ProtobufCBinaryData){CLUSTER_UUID_SIZE, uuid.bytes};
    return frame_pack(&packet, body_size, entries, droppable);
}

/* Returns whether the cargo of this type is a body of requests or replies. */
static bool has_body(enum message_type type)
{
    return MESSAGE_TYPES[type].cargo == CARGO_BODY;
}

struct frame *wire_write_message(const struct message *message, const struct batch *entries, bool droppable)
{
    assert(message->type_of_message > HELLO && message->type_of_message <= MESSAGE_TYPE_LAST);
    assert(!message_type_is_for_clients(message->type_of_message));
    assert(!message->is_padded || MESSAGE_TYPES[message->type_of_message].cargo == CARGO_PADDING);
    assert_entries_fit(message, entries);
    size_t padding_size = message->is_padded ? PROBE_PADDING_BYTES : 0;
    struct frame *frame = write_packet(message, padding_size, entries, droppable);
    if (message->is_padded) /* a tunnel could compress zeros into a small packet */
        random_bytes(frame->bytes + frame->own_size - padding_size, padding_size);
    return frame;
}

struct frame *wire_write_body(const struct message *message, const uint8_t *body, size_t size)
{
    assert(message_type_is_for_clients(message->type_of_message));
    assert((size > 0) == has_body(message->type_of_message));
    assert_entries_fit(message, NULL);
    struct frame *frame = write_packet(message, size, NULL, false);
    if (size > 0)
        memcpy(frame->bytes + frame->own_size - size, body, size);
    return frame;
}

static char *write_address(const struct address *address, char text[ADDRESS_TEXT_MAX])
{
    text[0] = '\0';
    if (address->port != 0)
        address_format(address, text, ADDRESS_TEXT_MAX);
    return text;
}

struct frame *wire_write_hello(const struct hello *hello)
{
    struct hello said = *hello; /* a copy, as above */
    Mailraft__Hello hello_packet = MAILRAFT__HELLO__INIT;
    hello_packet.version_lowest = said.version_lowest;
    hello_packet.version_highest = said.version_highest;
    hello_packet.cluster_name = said.cluster_name;
    hello_packet.cluster_uuid = (ProtobufCBinaryData){sizeof said.cluster_uuid.bytes, said.cluster_uuid.bytes};
    hello_packet.sender = said.sender;
    hello_packet.receiver = said.receiver;
    hello_packet.channel = said.channel;
    hello_packet.incarnation = said.incarnation;
    hello_packet.connection = said.connection;
    hello_packet.data_id = (ProtobufCBinaryData){sizeof said.data_id.bytes, said.data_id.bytes};
    hello_packet.members_checksum = said.members_checksum;
    hello_packet.rejoin_empty = said.rejoin_empty;
    hello_packet.feature_highest = said.feature_highest;
    hello_packet.feature_allowed = said.feature_allowed;
    hello_packet.format_allowed = said.format_allowed;
    hello_packet.feature_level = said.feature_level;
    hello_packet.memory_bytes_max = said.memory_bytes_max;
    hello_packet.takes_large_entries = said.takes_large_entries;
    hello_packet.lease_us = said.lease_us;
    hello_packet.stance = said.stance;
    hello_packet.challenge = (ProtobufCBinaryData){said.has_secret ? sizeof said.challenge : 0, said.challenge};
    hello_packet.is_secret_drawn = said.is_secret_drawn;
    hello_packet.secret_count = said.secret_count;
    hello_packet.needs_tls = said.needs_tls;
    char peer[ADDRESS_TEXT_MAX], client[ADDRESS_TEXT_MAX], admin[ADDRESS_TEXT_MAX], sentinel[ADDRESS_TEXT_MAX];
    hello_packet.peer = write_address(&said.peer, peer);
    hello_packet.client = write_address(&said.client, client);
    hello_packet.admin = write_address(&said.admin, admin);
    hello_packet.sentinel = write_address(&said.sentinel, sentinel);
    hello_packet.priority_plus_one = said.placement.has_priority ? said.placement.priority + 1U : 0;
    hello_packet.zone = said.placement.zone;
    hello_packet.is_hidden = said.placement.is_hidden;
    Mailraft__RaftMessage packet = MAILRAFT__RAFT_MESSAGE__INIT;
    packet.type_of_message = HELLO;
    packet.server_id = said.sender;
    packet.hello = &hello_packet;
    return frame_pack(&packet, 0, NULL, false);
}

bool wire_read_head(const uint8_t *head, const struct wire_rules *rules, struct wire_sizes *sizes,
                    struct mailraft_error *err)
{
    uint32_t follow = bytes_get_u32(head);
    uint32_t packed = bytes_get_u32(head + 4);
    uint32_t flags = bytes_get_u32(head + 8);
    if (follow > rules->frame_bytes_max - 4)
        return error_raise(err, &PROTOCOL_ERROR, "a frame of %" PRIu64 " bytes is over the limit of %zu",
                           (uint64_t)follow + 4, rules->frame_bytes_max);
    if (follow < WIRE_HEAD_BYTES - 4 || packed > follow - (WIRE_HEAD_BYTES - 4))
        return error_raise(err, &PROTOCOL_ERROR, "a frame's lengths contradict each other: %" PRIu32 " and %" PRIu32,
                           follow, packed);
    if ((flags & ~FLAG_DROPPABLE) != 0)
        return error_raise(err, &PROTOCOL_ERROR, "a frame has unknown flags %#" PRIx32, flags);
    *sizes = (struct wire_sizes){packed, follow - (WIRE_HEAD_BYTES - 4) - packed};
    if (sizes->cargo > 0 && rules->entry_bytes_max == 0)
        return error_raise(err, &PROTOCOL_ERROR, "a frame has %zu bytes after its message, where none are allowed",
                           sizes->cargo);
    return true;
}

/* Unpacks a message into the arena. Returns NULL if that fails. */
static const Mailraft__RaftMessage *packet_unpack(struct arena *arena, const uint8_t *rest, size_t size,
                                                  struct mailraft_error *err)
{
    ProtobufCAllocator allocator = {arena_new, arena_free, arena};
    arena->used = 0;
    const Mailraft__RaftMessage *packet = mailraft__raft_message__unpack(&allocator, size, rest);
    if (packet == NULL)
        error_raise(err, &PROTOCOL_ERROR, "a message of %zu bytes does not decode", size);
    return packet;
}

/* Checks the ranges of all numbers. Terms, indexes and times must be below 2^63 - 1. Nobody gets there by counting, and
 * below that we can add to them without an overflow. */
static bool check_numbers(const Mailraft__RaftMessage *packet, struct mailraft_error *err)
{
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
#define PLAIN(name)
#define BOUNDED(name, member) {#name, packet->name},
#include "base/cargo/message.def"
#undef PLAIN
#undef BOUNDED
    };
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        if (numbers[i].value >= INT64_MAX)
            return error_raise(err, &PROTOCOL_ERROR, "a message has a %s out of range: %" PRIu64, numbers[i].name,
                               numbers[i].value);
    if (packet->refusal > REFUSAL_LAST)
        return error_raise(err, &PROTOCOL_ERROR, "a message has an unknown refusal: %" PRIu32, packet->refusal);
    if (packet->room > MAILRAFT_ROOM_LAST)
        return error_raise(err, &PROTOCOL_ERROR, "a message has an unknown room: %" PRIu32, packet->room);
    if (packet->request_channel >= CHANNEL_COUNT)
        return error_raise(err, &PROTOCOL_ERROR, "a message names an unknown channel: %" PRIu32,
                           packet->request_channel);
    if (packet->data_id.len != 0 && packet->data_id.len != DATA_ID_SIZE)
        return error_raise(err, &PROTOCOL_ERROR, "a message's data id has %zu bytes", packet->data_id.len);
    if (packet->cluster_uuid.len != 0 && packet->cluster_uuid.len != CLUSTER_UUID_SIZE)
        return error_raise(err, &PROTOCOL_ERROR, "a message's uuid has %zu bytes", packet->cluster_uuid.len);
    return true;
}

/* Returns how many bytes may follow the frame of a message. */
static uint64_t large_bytes_max(const Mailraft__RaftMessage *packet, const struct wire_rules *rules)
{
    uint32_t type = packet->type_of_message;
    if (type == FORWARDED)
        return UINT64_MAX;
    if (type == FORWARD)
        return rules->entry_bytes_max;
    if (type == RESPONSE_DIARY && packet->with_figures)
        return FIGURES_BYTES_MAX + DIARY_BYTES_MAX;
    if (type == RESPONSE_DIARY)
        return packet->about_clients ? CLIENT_LIST_BYTES_MAX : DIARY_BYTES_MAX;
    if (type == REQUEST_CLIENT_COMMAND)
        return CLIENT_COMMAND_BYTES_MAX;
    if (type == REQUEST_CREDENTIAL_CHECK || type == RESPONSE_CREDENTIAL_CHECK)
        return CREDENTIAL_CHECK_BYTES_MAX;
    return type == REQUEST_INSTALL_SNAPSHOT ? SNAPSHOT_PART_BYTES : 0;
}

/* Returns whether a type is accepted on a channel. The urgent and the bulk channel accept each other's types. */
static bool may_arrive(enum message_type type, enum channel channel)
{
    if (channel == CHANNEL_CLIENTS)
        return channels_have(MESSAGE_TYPES[type].channels, channel);
    return !message_type_is_for_clients(type);
}

static bool check_message(const Mailraft__RaftMessage *packet, const struct wire_rules *rules,
                          struct mailraft_error *err)
{
    uint32_t type = packet->type_of_message;
    if (type <= HELLO || type > MESSAGE_TYPE_LAST)
        return error_raise(err, &UNEXPECTED_MESSAGE_ERROR, "Unexpected message type: %" PRIu32, type);
    if (!may_arrive(type, rules->channel))
        return error_raise(err, &UNEXPECTED_MESSAGE_ERROR, "Unexpected message type: %" PRIu32 " on the %s channel",
                           type, CHANNEL_NAMES[rules->channel]);
    if (packet->server_id != rules->sender)
        return error_raise(err, &PROTOCOL_ERROR, "a message claims to be from member %" PRId32, packet->server_id);
    if (packet->large_bytes > large_bytes_max(packet, rules))
        return error_raise(err, &PROTOCOL_ERROR, "a %s announces %" PRIu64 " more bytes, which is too much",
                           message_type_name(type), packet->large_bytes);
    return check_numbers(packet, err);
}

static void copy_message(struct message *message, const Mailraft__RaftMessage *packet)
{
    *message = (struct message){.digest.value = packet->digest};
#define PLAIN(name)           message->name = packet->name;
#define BOUNDED(name, member) message->member = (typeof(message->member))packet->name;
#include "base/cargo/message.def"
#undef PLAIN
#undef BOUNDED
    if (packet->resignation > RESIGNATION_LAST) /* a later version may know more reasons */
        message->resignation = RESIGNATION_UNKNOWN;
    message->stuck_channels %= 1U << CHANNEL_COUNT; /* a later version may have more channels */
    message->still_channels %= 1U << CHANNEL_COUNT;
    message->proven_channels %= 1U << CHANNEL_COUNT;
    for (size_t i = 0; i < NEAR_TERMS_MAX && i < packet->near_terms.len / TERM_START_BYTES; i++)
        message->near_terms[i] = term_start_get(packet->near_terms.data + i * TERM_START_BYTES);
    if (packet->data_id.len == DATA_ID_SIZE)
        memcpy(message->data_id.bytes, packet->data_id.data, DATA_ID_SIZE);
    if (packet->cluster_uuid.len == CLUSTER_UUID_SIZE)
        memcpy(message->cluster_uuid.bytes, packet->cluster_uuid.data, CLUSTER_UUID_SIZE);
}

/* Checks that the entries are those that the message announces: their number and the first index. Their terms must lie
 * between that of the entry before them and that of the sender. batch_decode() has checked that they are
 * consecutive. */
static bool check_entries(const struct message *message, const struct batch *entries, struct mailraft_error *err)
{
    const struct entry *first = entries->list[0], *last = entries->list[entries->count - 1];
    if (!message_type_has_entries(message->type_of_message))
        return error_raise(err, &PROTOCOL_ERROR, "a %s has entries", message_type_name(message->type_of_message));
    if (entries->count != message->entry_count)
        return error_raise(err, &PROTOCOL_ERROR, "a message announces %" PRIu32 " entries but has %zu",
                           message->entry_count, entries->count);
    if (first->index != message->prev_index + 1)
        return error_raise(err, &PROTOCOL_ERROR, "the entries after index %" PRIu64 " begin with index %" PRIu64,
                           message->prev_index, first->index);
    if (first->term < message->prev_term || last->term > message->curr_term)
        return error_raise(err, &PROTOCOL_ERROR,
                           "entries of terms %" PRIu64 " to %" PRIu64 " follow one of term %" PRIu64
                           " in a message of term %" PRIu64,
                           first->term, last->term, message->prev_term, message->curr_term);
    return true;
}

/* Decodes and checks the entries behind a message. Returns NULL if they are not acceptable. */
static struct batch *read_entries(const uint8_t *bytes, size_t size, const struct wire_rules *rules,
                                  const struct message *message, struct mailraft_error *err)
{
    struct batch *entries = batch_decode(bytes, size, rules->entry_bytes_max, err);
    if (entries == NULL || check_entries(message, entries, err))
        return entries;
    batch_free(entries);
    return NULL;
}

/* Copies the requests or replies behind a message into memory of exactly their size, and checks them. */
static bool read_body(const uint8_t *bytes, size_t size, enum message_type type, struct mailraft_buffer *body,
                      struct mailraft_error *err)
{
    if (size == 0)
        return error_raise(err, &PROTOCOL_ERROR, "a %s has no body", message_type_name(type));
    *body = (struct mailraft_buffer){memory_resize(NULL, size), size, size};
    memcpy(body->bytes, bytes, size);
    if (type == FORWARD ? requests_check(body, err) : replies_check(body, err))
        return true;
    buffer_fini(body);
    return error_prefix(err, "in a %s", message_type_name(type));
}

bool wire_read_message(const uint8_t *rest, const struct wire_sizes *sizes, const struct wire_rules *rules,
                       struct message *message, struct batch **entries, struct mailraft_buffer *body,
                       struct mailraft_error *err)
{
    struct arena arena;
    const Mailraft__RaftMessage *packet = packet_unpack(&arena, rest, sizes->message, err);
    const uint8_t *cargo = rest + sizes->message;
    *entries = NULL;
    *body = (struct mailraft_buffer){.bytes = NULL};
    if (packet == NULL || !check_message(packet, rules, err))
        return false;
    copy_message(message, packet);
    if (has_body(message->type_of_message) && message->entry_count == 0)
        return read_body(cargo, sizes->cargo, message->type_of_message, body, err);
    if (MESSAGE_TYPES[message->type_of_message].cargo == CARGO_PADDING && message->entry_count == 0) {
        message->is_padded = sizes->cargo >= PROBE_PADDING_BYTES;
        return true;
    }
    if (sizes->cargo > 0) {
        *entries = read_entries(cargo, sizes->cargo, rules, message, err);
        return *entries != NULL;
    }
    if (message->entry_count > 0)
        return error_raise(err, &PROTOCOL_ERROR, "a message announces %" PRIu32 " entries but has none",
                           message->entry_count);
    return true;
}

static bool check_hello(const Mailraft__RaftMessage *packet, struct mailraft_error *err)
{
    const Mailraft__Hello *hello = packet->hello;
    if (packet->type_of_message != HELLO)
        return error_raise(err, &UNEXPECTED_MESSAGE_ERROR, "Unexpected message type: %" PRIu32 " instead of a hello",
                           packet->type_of_message);
    if (hello == NULL)
        return error_raise(err, &PROTOCOL_ERROR, "a hello has no content");
    if (packet->server_id != hello->sender)
        return error_raise(err, &PROTOCOL_ERROR, "a hello names two senders: %" PRId32 " and %" PRId32,
                           packet->server_id, hello->sender);
    if (strlen(hello->cluster_name) >= CLUSTER_NAME_MAX)
        return error_raise(err, &PROTOCOL_ERROR, "a hello's cluster name has %zu bytes", strlen(hello->cluster_name));
    if (hello->cluster_uuid.len != CLUSTER_UUID_SIZE || hello->data_id.len != DATA_ID_SIZE)
        return error_raise(err, &PROTOCOL_ERROR, "a hello's ids have %zu and %zu bytes", hello->cluster_uuid.len,
                           hello->data_id.len);
    if (hello->challenge.len != 0 && hello->challenge.len != CHALLENGE_BYTES)
        return error_raise(err, &PROTOCOL_ERROR, "a hello's challenge has %zu bytes", hello->challenge.len);
    return true;
}

static bool read_address(const char *text, struct address *address, struct mailraft_error *err)
{
    return text[0] == '\0' || address_parse(text, address) ||
           error_raise(err, &PROTOCOL_ERROR, "a hello names an address that is not host:port");
}

static bool read_placement(const Mailraft__Hello *said, struct placement *placement, struct mailraft_error *err)
{
    placement->is_hidden = said->is_hidden;
    if (said->priority_plus_one != 0 && !placement_set_priority(placement, said->priority_plus_one - 1))
        return error_raise(err, &PROTOCOL_ERROR, "a hello names the priority %" PRIu32, said->priority_plus_one - 1);
    return placement_set_zone(placement, said->zone) ||
           error_raise(err, &PROTOCOL_ERROR, "a hello names a zone that is not valid");
}

bool wire_read_hello(const uint8_t *rest, size_t size, struct hello *hello, struct mailraft_error *err)
{
    struct arena arena;
    const Mailraft__RaftMessage *packet = packet_unpack(&arena, rest, size, err);
    if (packet == NULL || !check_hello(packet, err))
        return false;
    const Mailraft__Hello *said = packet->hello;
    *hello = (struct hello){
        .version_lowest = said->version_lowest,
        .version_highest = said->version_highest,
        .sender = said->sender,
        .receiver = said->receiver,
        .channel = said->channel,
        .incarnation = said->incarnation,
        .connection = said->connection,
        .members_checksum = said->members_checksum,
        .rejoin_empty = said->rejoin_empty,
        .feature_highest = said->feature_highest,
        .feature_allowed = said->feature_allowed,
        .format_allowed = said->format_allowed,
        .feature_level = said->feature_level,
        .memory_bytes_max = said->memory_bytes_max,
        .takes_large_entries = said->takes_large_entries,
        .lease_us = said->lease_us,
        .stance = said->stance,
        .needs_tls = said->needs_tls,
        .has_secret = said->challenge.len > 0,
        .is_secret_drawn = said->is_secret_drawn,
        .secret_count = said->secret_count,
    };
    if (hello->has_secret)
        memcpy(hello->challenge, said->challenge.data, CHALLENGE_BYTES);
    strcpy(hello->cluster_name, said->cluster_name);
    memcpy(hello->cluster_uuid.bytes, said->cluster_uuid.data, CLUSTER_UUID_SIZE);
    memcpy(hello->data_id.bytes, said->data_id.data, DATA_ID_SIZE);
    return read_address(said->peer, &hello->peer, err) && read_address(said->client, &hello->client, err) &&
           read_address(said->admin, &hello->admin, err) && read_address(said->sentinel, &hello->sentinel, err) &&
           read_placement(said, &hello->placement, err);
}
