#include "tool/roster.h"

#include <stdlib.h>
#include <string.h>

#include "config/address.h"

static const char *const MEMBERS[] = {"RAFT", "MEMBERS", NULL};

static void add_field(struct json_object *member, const char *key, const char *value)
{
    bool is_name = strcmp(key, "zone") == 0; /* some clouds number their zones */
    if (strcmp(value, "-") == 0 && !is_name)
        return;
    if (is_name || value[0] == '\0' || value[strspn(value, "0123456789.")] != '\0')
        add_text(member, key, value);
    else if (strchr(value, '.') != NULL)
        json_object_object_add(member, key, json_object_new_double_s(strtod(value, NULL), value));
    else
        add_number(member, key, strtoull(value, NULL, 10));
}

static void add_line(struct json_object *roster, struct text line)
{
    char copy[1024], *rest = copy;
    struct json_object *member = add_item(roster);
    snprintf(copy, sizeof copy, "%.*s", (int)line.size, (const char *)line.bytes);
    while (rest != NULL) {
        char *value = strsep(&rest, " "), *key = strsep(&value, "=");
        if (value != NULL)
            add_field(member, key, value);
    }
}

static bool client_of(const struct json_object *member, struct address *address)
{
    return address_parse(text_at(member, "client"), address);
}

/* We may have come through a tunnel, or a container's published port. A loopback address in the list then means another
 * machine than ours, and another cluster may listen there. A Unix socket may also lead into a container. But members
 * that share a loopback interface are hardly in one. */
void roster_learn(struct tool *tool, const struct json_object *roster)
{
    const struct address *used = &tool->contact->settings.address;
    struct address address;
    bool is_beside = used->port == 0 && json_object_array_length(roster) > 1;
    JSON_FOR_EACH (member, roster)
        is_beside |= client_of(member, &address) && address_is_loopback(used) && address.port == used->port;
    JSON_FOR_EACH (member, roster)
        if (client_of(member, &address) && (is_beside || !address_is_loopback(&address)))
            contact_learn(tool, (raft_id)number_at(member, "id"), &address);
}

/* Returns the roster in a reply to RAFT MEMBERS, or NULL if the reply is none. */
static struct json_object *roster_in(struct answer lines)
{
    struct json_object *roster = lines.type == '*' ? json_object_new_array() : NULL;
    for (int64_t i = 0; roster != NULL && i < lines.number; i++)
        add_line(roster, lines.elements[i].text);
    return roster;
}

struct json_object *roster_ask(struct tool *tool)
{
    struct json_object *roster = roster_in(contact_query(tool, MEMBERS));
    if (roster != NULL)
        roster_learn(tool, roster);
    return roster;
}

struct json_object *roster_ask_over(struct remote *remote)
{
    remote_put_words(remote, MEMBERS);
    return roster_in(remote_take_whole(remote));
}

int64_t roster_leader(const struct json_object *roster)
{
    JSON_FOR_EACH (member, roster)
        if (strcmp(text_at(member, "role"), "leader") == 0)
            return number_at(member, "id");
    return 0;
}
