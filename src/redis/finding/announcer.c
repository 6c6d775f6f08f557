#include "redis/finding/announcer.h"

#include <stdio.h>

#include "base/clock.h"
#include "redis/finding/roles.h"
#include "redis/waiting/subscriptions.h"

#define PROMPTS         8 /* the library waits up to 5 seconds for a dead node */
#define PROMPT_PAUSE_US 1000000

void announcer_init(struct sessions *sessions)
{
    sessions->announcer = (struct announcer){.leader_id = NO_ONE, .due_us = CLOCK_NEVER};
}

static void announce_replica(struct sessions *sessions, const char *channel, const struct address *replica)
{
    const struct sessions_settings *settings = &sessions->settings;
    const struct address *master = client_address_of(settings, sessions->status.leader_id);
    char news[4 * ADDRESS_TEXT_MAX + CLUSTER_NAME_MAX], name[ADDRESS_TEXT_MAX];
    if (master == NULL)
        master = roles_of(sessions).master.client;
    snprintf(news, sizeof news, "slave %s %s %u @ %s %s %u", address_format(replica, name, sizeof name), replica->host,
             (unsigned)replica->port, settings->cluster_name, master->host, (unsigned)master->port);
    subscriptions_publish(sessions, channel, news);
}

static void announce_switch(struct sessions *sessions, raft_id old_id, raft_id new_id)
{
    const struct sessions_settings *settings = &sessions->settings;
    const struct address *from = client_address_of(settings, old_id), *to = client_address_of(settings, new_id);
    if (from == NULL || to == NULL)
        return;
    char news[4 * ADDRESS_TEXT_MAX + CLUSTER_NAME_MAX];
    snprintf(news, sizeof news, "%s %s %u %s %u", settings->cluster_name, from->host, (unsigned)from->port, to->host,
             (unsigned)to->port);
    subscriptions_publish(sessions, "+switch-master", news);
    announce_replica(sessions, "+slave", from);
}

/* Announces the replicas that are new, have gone down, or have come back. One that was removed counts as down. */
static void announce_members(struct sessions *sessions)
{
    struct announcer *announcer = &sessions->announcer;
    const struct members *members = &sessions->settings.members, *known = &announcer->members;
    member_set down = 0, listed = 0;
    for (int i = 0; i < members->count; i++) {
        const struct member *member = &members->list[i];
        if (!roles_is_listed(sessions, member))
            continue;
        listed |= 1U << i;
        int place = members_find(known, member->id);
        if (place >= 0 && (announcer->listed >> place & 1U) == 0)
            place = -1;
        bool is_down = member->id != sessions->status.leader_id && !roles_is_connected(sessions, member->id),
             was_down = place >= 0 && (announcer->down >> place & 1U) != 0;
        down |= (member_set)is_down << i;
        if (known->count > 0 && place < 0)
            announce_replica(sessions, "+slave", &member->client);
        if (known->count > 0 && is_down != was_down)
            announce_replica(sessions, is_down ? "+sdown" : "-sdown", &member->client);
    }
    for (int i = 0; i < known->count; i++)
        if (members_find(members, known->list[i].id) < 0 && ((announcer->listed & ~announcer->down) >> i & 1U) != 0)
            announce_replica(sessions, "+sdown", &known->list[i].client);
    announcer->members = *members;
    announcer->down = down;
    announcer->listed = listed;
}

void announcer_repeat(struct sessions *sessions, int64_t now_us)
{
    struct announcer *announcer = &sessions->announcer;
    subscriptions_publish_without_patterns(sessions, "__Booksleeve_MasterChanged", "*");
    announcer->due_us = --announcer->prompts_left > 0 ? now_us + PROMPT_PAUSE_US : CLOCK_NEVER;
}

void announcer_take_status(struct sessions *sessions)
{
    struct announcer *announcer = &sessions->announcer;
    raft_id old_id = announcer->leader_id, new_id = sessions->status.leader_id;
    bool was_open = announcer->is_open;
    /* A node that stops may have no route to its successor any more, but its clients need to know that one. */
    announcer->is_open = (sessions->status.open || sessions->status.stops) && new_id != NO_ONE;
    if (!announcer->is_open)
        return;
    announcer->leader_id = new_id;
    if (new_id != old_id)
        announce_switch(sessions, old_id, new_id);
    announce_members(sessions);
    if (sessions->settings.present_as != PRESENT_REPLICAS || (was_open && new_id == old_id))
        return;
    announcer->prompts_left = PROMPTS;
    announcer_repeat(sessions, clock_now_us());
}
