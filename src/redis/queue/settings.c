#include "redis/queue/settings.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"

#define IN_SESSIONS(field) offsetof(struct sessions_settings, field)

#include "redis/queue/session_keys.def"

const struct config_key SESSIONS_KEYS[] = {SESSION_KEYS, {.name = NULL}};

const char *const PRESENTATION_NAMES[] = {
    [PRESENT_STANDALONE] = "standalone", [PRESENT_REPLICAS] = "replicas", [PRESENT_CLUSTER] = "cluster", NULL};

const struct address *client_address_of(const struct sessions_settings *settings, raft_id id)
{
    int position = members_find(&settings->members, id);
    if (position < 0 || settings->members.list[position].client.port == 0)
        return NULL;
    return &settings->members.list[position].client;
}

const char *identity_of(const struct sessions_settings *settings, raft_id id, char text[IDENTITY_TEXT_BYTES])
{
    return identity_from(settings->cluster_name, id, text);
}

const char *identity_from(const char *source, raft_id id, char text[IDENTITY_TEXT_BYTES])
{
    char digits[3 * 16 + 1], name[CLUSTER_NAME_MAX + 32];
    for (int part = 0; part < 3; part++) { /* each hash gives 16 digits */
        int length = snprintf(name, sizeof name, "%d %" PRId32 " %s", part, id, source);
        snprintf(digits + 16 * part, 16 + 1, "%016" PRIx64, bytes_checksum(name, (size_t)length));
    }
    snprintf(text, IDENTITY_TEXT_BYTES, "%.40s", digits);
    return text;
}
