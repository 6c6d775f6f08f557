#include "redis/finding/announcer.h"

#include <stdio.h>

#include "base/clock.h"
#include "redis/waiting/subscriptions.h"

#define PROMPTS         8 /* the library waits up to 5 seconds for a dead node */
#define PROMPT_PAUSE_US 1000000

void announcer_init(struct sessions *sessions)
{
    sessions->announcer = (struct announcer){.leader_id = NO_ONE, .due_us = CLOCK_NEVER};
}

static void announce_switch(struct sessions *sessions, raft_id old_id, raft_id new_id)
{
    const struct sessions_settings *settings = &sessions->settings;
    const struct address *from = client_address_of(settings, old_id), *to = client_address_of(settings, new_id);
    if (from == NULL || to == NULL)
        return;
    char news[4 * ADDRESS_TEXT_MAX + CLUSTER_NAME_MAX], name[ADDRESS_TEXT_MAX];
    snprintf(news, sizeof news, "%s %s %u %s %u", settings->cluster_name, from->host, (unsigned)from->port, to->host,
             (unsigned)to->port);
    subscriptions_publish(sessions, "+switch-master", news);
    snprintf(news, sizeof news, "slave %s %s %u @ %s %s %u", address_format(from, name, sizeof name), from->host,
             (unsigned)from->port, settings->cluster_name, to->host, (unsigned)to->port);
    subscriptions_publish(sessions, "+slave", news);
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
    announcer->is_open = sessions->status.open && new_id != NO_ONE;
    if (!announcer->is_open || (was_open && new_id == old_id))
        return;
    announcer->leader_id = new_id;
    if (new_id != old_id)
        announce_switch(sessions, old_id, new_id);
    if (sessions->settings.present_as != PRESENT_REPLICAS)
        return;
    announcer->prompts_left = PROMPTS;
    announcer_repeat(sessions, clock_now_us());
}
