#include "redis/finding/roles.h"

static const struct member_status *status_of(const struct sessions *sessions, raft_id id)
{
    for (int i = 0; i < sessions->status.member_count; i++)
        if (sessions->status.members[i].id == id)
            return &sessions->status.members[i];
    return NULL;
}

bool roles_is_connected(const struct sessions *sessions, raft_id id)
{
    const struct member_status *status = status_of(sessions, id);
    if (id == sessions->settings.id || status == NULL)
        return id == sessions->settings.id;
    return status->liveness == LIVENESS_UNKNOWN ? status->connected : status->liveness == LIVENESS_UP;
}

bool roles_is_listed(const struct sessions *sessions, const struct member *member)
{
    const struct member_status *status = status_of(sessions, member->id);
    return member->client.port != 0 && (status == NULL || !status->is_hidden);
}

static raft_id master_id_of(const struct sessions *sessions)
{
    const struct sessions_settings *settings = &sessions->settings;
    if (settings->present_as == PRESENT_STANDALONE)
        return settings->id;
    if (client_address_of(settings, sessions->status.leader_id) != NULL)
        return sessions->status.leader_id;
    for (int i = 0; i < settings->members.count; i++) {
        const struct member *member = &settings->members.list[i];
        if (roles_is_listed(sessions, member) && roles_is_connected(sessions, member->id))
            return member->id;
    }
    return settings->id;
}

static struct shown_node show(const struct sessions *sessions, raft_id id)
{
    const struct sessions_settings *settings = &sessions->settings;
    const struct address *client = client_address_of(settings, id);
    const struct member_status *status = status_of(sessions, id);
    int position = members_find(&settings->members, id);
    bool knows_offset = status != NULL && id != settings->id && sessions->status.leader_id == settings->id;
    return (struct shown_node){.id = id,
                               .client = client != NULL ? client : &settings->client,
                               .peer_port = position >= 0 ? settings->members.list[position].peer.port : 0,
                               .is_connected = id == sessions->status.leader_id || roles_is_connected(sessions, id),
                               .offset = knows_offset && status->match_index < sessions->status.commit_index
                                             ? status->match_index
                                             : sessions->status.commit_index};
}

struct roles roles_of(const struct sessions *sessions)
{
    const struct sessions_settings *settings = &sessions->settings;
    bool is_standalone = settings->present_as == PRESENT_STANDALONE;
    bool is_cut_off = sessions->outage.lasts && !sessions->startup.lasts;
    struct roles roles = {.has_master = is_standalone ? !is_cut_off : sessions->status.open};
    if (!roles.has_master)
        return roles;
    roles.master = show(sessions, master_id_of(sessions));
    roles.is_master = roles.master.id == settings->id;
    for (int i = 0; i < settings->members.count && !is_standalone; i++) {
        const struct member *member = &settings->members.list[i];
        if (member->id != roles.master.id && roles_is_listed(sessions, member))
            roles.replicas[roles.replica_count++] = show(sessions, member->id);
    }
    return roles;
}

const char *roles_mode(const struct sessions_settings *settings, bool is_sentinel)
{
    if (is_sentinel)
        return "sentinel";
    return settings->present_as == PRESENT_CLUSTER ? "cluster" : "standalone";
}

int roles_count_replicas(const struct roles *roles)
{
    int count = 0;
    for (int i = 0; i < roles->replica_count && roles->is_master; i++)
        count += roles->replicas[i].is_connected;
    return count;
}
