#include "base/cargo/message.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/bytes.h"

const char *const CHANNEL_NAMES[CHANNEL_COUNT] = {"urgent", "bulk", "clients"};

#define URGENT  (1U << CHANNEL_URGENT)
#define BULK    (1U << CHANNEL_BULK)
#define CLIENTS (1U << CHANNEL_CLIENTS)

const struct message_row MESSAGE_TYPES[MESSAGE_TYPE_LAST + 1] = {
#define MESSAGE_TYPE(name, number, channels, cargo, version) [name] = {#name, channels, cargo, version},
#include "base/cargo/message_types.def"
#undef MESSAGE_TYPE
};

static const char *const REFUSAL_NAMES[REFUSAL_LAST + 1] = {
    [REFUSAL_NONE] = "NONE",
    [REFUSAL_STALE_TERM] = "STALE_TERM",
    [REFUSAL_LOG_BEHIND] = "LOG_BEHIND",
    [REFUSAL_VOTED] = "VOTED",
    [REFUSAL_LEADER_LIVES] = "LEADER_LIVES",
    [REFUSAL_LEADING] = "LEADING",
    [REFUSAL_NEW_FOLDER] = "NEW_FOLDER",
    [REFUSAL_PROMISED] = "PROMISED",
};

const char *message_type_name(enum message_type type)
{
    return type >= HELLO && type <= MESSAGE_TYPE_LAST ? MESSAGE_TYPES[type].name : "UNKNOWN";
}

/* ---- Descriptions ---- */

struct description {
    char *text;
    size_t size;   /* of text, with the final zero */
    size_t length; /* so far, without it */
};

/* Appends a formatted text, and cuts it if it does not fit. */
__attribute__((format(printf, 2, 3))) static void add(struct description *description, const char *format, ...)
{
    size_t room = description->size - description->length;
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(description->text + description->length, room, format, arguments);
    va_end(arguments);
    description->length += (size_t)length < room ? (size_t)length : room - 1;
}

static void add_vote_request(struct description *description, const struct message *message)
{
    char id[ID_TEXT_MAX];
    add(description, " last_log_index=%" PRIu64 " last_log_term=%" PRIu64 " transfer=%d data_id=%s",
        message->last_log_index, message->last_log_term, message->transfer, id_format(message->data_id.bytes, id));
    if (message->has_all)
        add(description, " has_all=1");
    if (message->has_whole_term)
        add(description, " has_whole_term=1");
}

static void add_vote(struct description *description, const struct message *message)
{
    add(description, " vote_granted=%d refusal=%s refusal_detail=%" PRId64, message->vote_granted,
        REFUSAL_NAMES[message->refusal], message->refusal_detail);
}

static void add_append(struct description *description, const struct message *message)
{
    add(description,
        " prev_index=%" PRIu64 " prev_term=%" PRIu64 " commit_index=%" PRIu64 " entries=%" PRIu32
        " round_trip_max_us=%" PRIu32 " time_us=%" PRId64,
        message->prev_index, message->prev_term, message->commit_index, message->entry_count,
        message->round_trip_max_us, message->time_us);
    if (message->vouched_index != 0)
        add(description, " vouched_index=%" PRIu64, message->vouched_index);
    if (message->is_log_full || message->is_stalled)
        add(description, " is_log_full=%d is_stalled=%d", message->is_log_full, message->is_stalled);
}

static void add_append_result(struct description *description, const struct message *message)
{
    add(description, " room=%d wants_snapshot=%d entries_appended=%d match_index=%" PRIu64, message->room,
        message->wants_snapshot, message->entries_appended, message->match_index);
    if (message->loading)
        add(description, " loading=1");
    if (message->is_damaged)
        add(description, " is_damaged=1");
    if (message->needs_drain)
        add(description, " needs_drain=1");
    if (!message->entries_appended)
        add(description, " rejected_index=%" PRIu64 " conflict_term=%" PRIu64 " conflict_index=%" PRIu64,
            message->rejected_index, message->conflict_term, message->conflict_index);
}

static void add_request_link(struct description *description, const struct message *message)
{
    add(description, " request_incarnation=%016" PRIx64 " request_connection=%" PRIu64 " request_channel=%" PRIu32,
        message->request_incarnation, message->request_connection, message->request_channel);
}

static void add_part(struct description *description, const struct message *message)
{
    add(description, " prev_index=%" PRIu64 " prev_term=%" PRIu64 " part_offset=%" PRIu64 " file_bytes=%" PRIu64,
        message->prev_index, message->prev_term, message->part_offset, message->file_bytes);
}

static void add_probe(struct description *description, const struct message *message)
{
    add(description,
        " stuck_channels=%" PRIu32 " still_channels=%" PRIu32 " wants_padding=%d is_padded=%d round=%" PRIu64
        " wants_survey=%d is_sound=%d",
        message->stuck_channels, message->still_channels, message->wants_padding, message->is_padded, message->round,
        message->wants_survey, message->is_sound);
    if (message->proven_channels != 0)
        add(description, " proven_channels=%" PRIu32, message->proven_channels);
    if (message->wants_proof || message->declines_lead || message->proven_members != 0)
        add(description, " wants_proof=%d declines_lead=%d proven_members=%" PRIu32, message->wants_proof,
            message->declines_lead, message->proven_members);
    if (message->unreached_members != 0 || message->tolerance_plus_one != 0)
        add(description, " unreached_members=%" PRIu32 " tolerance_plus_one=%" PRIu32 " wanted_tolerance=%" PRIu32,
            message->unreached_members, message->tolerance_plus_one, message->wanted_tolerance);
    if (message->down_members != 0)
        add(description, " down_members=%" PRIu32, message->down_members);
    if (message->gone_members != 0)
        add(description, " gone_members=%" PRIu32, message->gone_members);
    if (message->credential_loads != 0)
        add(description, " credential_loads=%" PRIu32, message->credential_loads);
}

static void add_disk_check(struct description *description, const struct message *message)
{
    add(description, " prev_term=%" PRIu64 " round=%" PRIu64, message->prev_term, message->round);
    if (message->type_of_message == REQUEST_DISK_CHECK)
        add(description, " time_us=%" PRId64, message->time_us);
    else
        add(description,
            " last_log_index=%" PRIu64 " last_log_term=%" PRIu64 " has_synced=%d is_electable=%d has_winner=%d",
            message->last_log_index, message->last_log_term, message->has_synced, message->is_electable,
            message->has_winner);
}

const char *message_describe(const struct message *message, char *text, size_t size)
{
    enum message_type type = message->type_of_message;
    struct description description = {text, size, 0};
    add(&description, "type_of_message=%s curr_term=%" PRIu64 " server_id=%" PRId32, message_type_name(type),
        message->curr_term, message->server_id);
    switch (type) {
    case REQUEST_PRE_VOTE:
    case REQUEST_VOTE:
        add_vote_request(&description, message);
        break;
    case RESPONSE_PRE_VOTE:
    case RESPONSE_VOTE:
        add_vote(&description, message);
        break;
    case REQUEST_APPEND_ENTRIES:
    case RESPONSE_ENTRIES:
        add_append(&description, message);
        break;
    case RESPONSE_APPEND_ENTRIES:
        add_append_result(&description, message);
        add_request_link(&description, message);
        break;
    case NOT_A_MEMBER:
    case REQUEST_ENTRIES:
        add(&description, " prev_index=%" PRIu64 " prev_term=%" PRIu64, message->prev_index, message->prev_term);
        break;
    case FORWARDED:
        add_request_link(&description, message);
        add(&description, " large_bytes=%" PRIu64, message->large_bytes);
        break;
    case FORWARD:
        add(&description, " large_bytes=%" PRIu64 " request_connection=%" PRIu64, message->large_bytes,
            message->request_connection);
        if (message->time_us != 0)
            add(&description, " time_us=%" PRId64 " view=%" PRIu64, message->time_us, message->round);
        break;
    case RESPONSE_DIARY:
    case REQUEST_CLIENT_COMMAND:
    case REQUEST_CREDENTIAL_CHECK:
    case RESPONSE_CREDENTIAL_CHECK:
        add(&description, " large_bytes=%" PRIu64, message->large_bytes);
        break;
    case REQUEST_INSTALL_SNAPSHOT:
        add_part(&description, message);
        add(&description, " large_bytes=%" PRIu64, message->large_bytes);
        break;
    case RESPONSE_INSTALL_SNAPSHOT:
        add_part(&description, message);
        add(&description, " match_index=%" PRIu64, message->match_index);
        add_request_link(&description, message);
        break;
    case LINK_PROBE:
        add_probe(&description, message);
        break;
    case REQUEST_DISK_CHECK:
    case RESPONSE_DISK_CHECK:
        add_disk_check(&description, message);
        break;
    case REQUEST_LOG_END:
        break;
    case RESPONSE_LOG_END:
        add(&description, " last_log_index=%" PRIu64 " last_log_term=%" PRIu64, message->last_log_index,
            message->last_log_term);
        break;
    case REQUEST_STOP:
        add(&description, " ends_quorum=%d time_us=%" PRId64, message->ends_quorum, message->time_us);
        break;
    case RESPONSE_STOP:
        add(&description, " stops=%d is_settled=%d", message->stops, message->is_settled);
        break;
    case HELLO:
    case TIMEOUT_NOW:
    case REQUEST_DIARY:
        break;
    }
    if (message->is_chosen)
        add(&description, " is_chosen=1");
    if (message->about_clients)
        add(&description, " about_clients=1");
    if (message->with_figures)
        add(&description, " with_figures=1");
    if (message->resignation != RESIGNATION_NONE)
        add(&description, " resignation=%d", message->resignation);
    if (type >= REQUEST_PRE_VOTE && type <= RESPONSE_APPEND_ENTRIES) /* these types use it */
        add(&description, " round=%" PRIu64, message->round);
    return text;
}

const char *message_refusal_describe(const struct message *message, char *text, size_t size)
{
    int64_t detail = message->refusal_detail;
    switch (message->refusal) {
    case REFUSAL_NONE:
        snprintf(text, size, "no reason given");
        break;
    case REFUSAL_STALE_TERM:
        snprintf(text, size, "already in term %" PRIu64, message->curr_term);
        break;
    case REFUSAL_LOG_BEHIND:
        snprintf(text, size, "the candidate's log is behind");
        break;
    case REFUSAL_VOTED:
        snprintf(text, size, "voted for %" PRId64, detail);
        break;
    case REFUSAL_PROMISED:
        snprintf(text, size, "a lease may hold for %" PRId64 " ms more", detail);
        break;
    case REFUSAL_LEADER_LIVES:
        snprintf(text, size, "heard the leader %" PRId64 " ms ago", detail);
        break;
    case REFUSAL_LEADING:
        snprintf(text, size, "is the leader");
        break;
    case REFUSAL_NEW_FOLDER:
        snprintf(text, size, "the voter's data folder is new to the cluster");
        break;
    }
    return text;
}

void term_start_put(uint8_t bytes[TERM_START_BYTES], struct term_start start)
{
    bytes_put_u64(bytes, start.term);
    bytes_put_u64(bytes + 8, start.first);
    bytes_put_u64(bytes + 16, (uint64_t)start.time_us);
}

struct term_start term_start_get(const uint8_t bytes[TERM_START_BYTES])
{
    return (struct term_start){bytes_get_u64(bytes), bytes_get_u64(bytes + 8), (int64_t)bytes_get_u64(bytes + 16)};
}
