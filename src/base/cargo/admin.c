#include "base/cargo/admin.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/letter.h"

void admin_put(struct mailraft_buffer *buffer, const struct admin *admin)
{
    uint8_t bytes[ADMIN_BYTES];
    bytes_put_u32(bytes, admin->verb);
    bytes_put_u32(bytes + 4, admin->stage);
    bytes_put_u32(bytes + 8, (uint32_t)admin->id);
    bytes_put_u32(bytes + 12, (uint32_t)admin->leaving_id);
    bytes_put_u64(bytes + 16, admin->term);
    mailraft_buffer_put(buffer, bytes, sizeof bytes);
}

bool admin_read(const uint8_t *bytes, size_t size, struct admin *admin)
{
    if (size < ADMIN_BYTES)
        return false;
    uint32_t verb = bytes_get_u32(bytes), stage = bytes_get_u32(bytes + 4);
    uint32_t id = bytes_get_u32(bytes + 8), leaving_id = bytes_get_u32(bytes + 12);
    if (verb < ADMIN_MEMBERS || verb > ADMIN_TRANSFER || stage > ADMIN_REFUSED || id > INT32_MAX ||
        leaving_id > INT32_MAX)
        return false;
    *admin = (struct admin){verb, stage, (raft_id)id, (raft_id)leaving_id, bytes_get_u64(bytes + 16)};
    return true;
}

/* Puts a field such as " stuck_to=bulk,clients", unless the set is empty. */
static void put_channels(struct mailraft_buffer *buffer, const char *field, channel_set channels)
{
    for (enum channel channel = 0; channel < CHANNEL_COUNT; channel++)
        if (channels_have(channels, channel)) {
            buffer_print(buffer, "%s%s", field, CHANNEL_NAMES[channel]);
            field = ",";
        }
}

static void put_member(struct mailraft_buffer *buffer, const struct status *status, const struct member_status *known,
                       const struct member *member)
{
    char peer[ADDRESS_TEXT_MAX], client[ADDRESS_TEXT_MAX] = "-", line[2 * ADDRESS_TEXT_MAX + 300];
    char figures[150] = "lag=- round_trip_ms=- heard_ms=-";
    bool leads = status->open && member->id == status->leader_id;
    if (member->client.port != 0)
        address_format(&member->client, client, sizeof client);
    if (known->has_answered)
        snprintf(figures, sizeof figures, "lag=%" PRIu64 " round_trip_ms=%.2f heard_ms=%" PRId64,
                 leads ? 0 : status->last_index - known->match_index, (double)known->round_trip_us / 1000,
                 known->silent_us / 1000);
    int length = snprintf(line, sizeof line, "id=%" PRId32 " role=%s peer=%s client=%s state=%s %s%s%s", member->id,
                          leads            ? "leader"
                          : known->learner ? "learner"
                                           : "voter",
                          address_format(&member->peer, peer, sizeof peer), client, known->state, figures,
                          member->id == status->joining_id ? " change=joining" : "",
                          member->id == status->leaving_id ? " change=leaving" : "");
    mailraft_buffer_put(buffer, line, (size_t)length);
    if (known->placement.has_priority)
        buffer_print(buffer, " priority=%d", known->placement.priority);
    if (known->placement.zone[0] != '\0')
        buffer_print(buffer, " zone=%s", known->placement.zone);
    if (known->placement.is_hidden)
        buffer_print(buffer, " hidden=1");
    if (known->learner && known->memory_bytes_max != 0)
        buffer_print(buffer, " max_memory_bytes=%" PRIu64, known->memory_bytes_max);
    put_channels(buffer, " stuck_to=", known->stuck_to);
    put_channels(buffer, " stuck_from=", known->stuck_from);
    put_channels(buffer, " lossy_to=", known->is_lossy ? channels_of(CHANNEL_BULK) : 0);
    mailraft_buffer_put(buffer, "\n", 1);
}

void admin_put_members(struct mailraft_buffer *buffer, const struct status *status, const struct members *members)
{
    for (int i = 0; i < status->member_count; i++)
        put_member(buffer, status, &status->members[i], &members->list[i]);
}
