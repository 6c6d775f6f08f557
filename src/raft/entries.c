#include "raft/entries.h"

#include "base/bytes.h"
#include "base/clock.h"

void entries_put(struct server *server, struct entry *entry)
{
    bool replaces = entry->index <= raft_log_last_index(&server->raft_log);
    bool is_config = entry->kind == ENTRY_CONFIG;
    cluster_time_entry(&server->time, entry->time_us);
    entry_wall_offset(entry, &server->time.wall_offset_us);
    raft_log_append(&server->raft_log, entry);
    if (replaces || is_config) /* a replaced entry may have been the newest CONFIG */
        membership_adopt(server);
}

raft_index entries_append(struct server *server, enum entry_kind kind, const void *payload, size_t size)
{
    raft_index index = raft_log_last_index(&server->raft_log) + 1;
    int64_t time_us = cluster_time_now(&server->time, server->now_us);
    entries_put(server, entry_new_in(&server->entry_block, kind, server->current_term, index, time_us, payload, size));
    return index;
}

void entries_append_time(struct server *server, enum entry_kind kind)
{
    uint8_t payload[8];
    int64_t wall_offset_us = clock_wall_us() - cluster_time_now(&server->time, server->now_us);
    bytes_put_u64(payload, (uint64_t)wall_offset_us);
    entries_append(server, kind, payload, sizeof payload);
}
