#include "tool/checkup.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "admin/attention.h"
#include "config/address.h"

#define DAY_S           (24 * 60 * 60)
#define RENEW_WITHIN_S  (30 * DAY_S) /* a node begins to warn then, too */
#define MEMORY_FULL     0.8          /* as for the alert MailraftMemoryFills */
#define TIMEOUT_STEP_MS 150
#define TEXT_MAX        2048

/* ---- Noting ---- */

/* Adds a node to the entry that says the same, or to a new one. id: 0 for the whole cluster. */
static void note(struct checkup *checkup, struct json_object *list, int64_t id, const char *finding, const char *cure)
{
    struct json_object *entry = NULL;
    JSON_FOR_EACH (each, list)
        if (strcmp(text_at(each, "check"), checkup->check) == 0 && strcmp(text_at(each, "finding"), finding) == 0 &&
            strcmp(text_at(each, "cure"), cure) == 0)
            entry = each;
    if (entry == NULL) {
        entry = add_item(list);
        add_text(entry, "check", checkup->check);
        add_list(entry, "nodes");
    }
    if (finding[0] != '\0') {
        add_text(entry, "finding", finding);
        add_text(entry, "cure", cure);
    }
    if (id != 0)
        json_object_array_add(field_at(entry, "nodes"), json_object_new_int64(id));
}

__attribute__((format(printf, 4, 5))) static void find(struct checkup *checkup, int64_t id, const char *cure,
                                                       const char *format, ...)
{
    char finding[TEXT_MAX];
    va_list values;
    va_start(values, format);
    vsnprintf(finding, sizeof finding, format, values);
    va_end(values);
    note(checkup, checkup->findings, id, finding, cure);
}

static void miss(struct checkup *checkup, int64_t id)
{
    note(checkup, checkup->unseen, id, "", "");
}

/* ---- Looking things up ---- */

static struct json_object *members_of(const struct checkup *checkup)
{
    return field_at(checkup->survey, "members");
}

/* Returns NULL for a member that is silent, or older than version 0.3. */
static struct json_object *setup_of(const struct json_object *member)
{
    return flag_at(member, "answers") ? field_at(field_at(member, "figures"), "setup") : NULL;
}

static struct json_object *leaders_figures(const struct checkup *checkup)
{
    return field_at(item_of(members_of(checkup), number_at(checkup->survey, "leader")), "figures");
}

static int count_voters(const struct checkup *checkup)
{
    int count = 0;
    JSON_FOR_EACH (member, members_of(checkup))
        count += flag_at(member, "voter");
    return count;
}

/* ---- Health and voters ---- */

static void check_health(struct checkup *checkup)
{
    const struct json_object *summary = field_at(checkup->survey, "summary");
    char text[TEXT_MAX];
    snprintf(text, sizeof text, "%s.", text_at(summary, "headline"));
    JSON_FOR_EACH (line, field_at(summary, "lines"))
        snprintf(text + strlen(text), sizeof text - strlen(text), " %s", json_object_get_string(line));
    if (strcmp(text_at(summary, "tone"), "good") != 0)
        find(checkup, 0, "See `mailraft status`, and the manual's page on troubleshooting.", "%s", text);
    JSON_FOR_EACH (member, members_of(checkup))
        if (field_at(checkup->survey, "partial") != NULL ||
            (flag_at(member, "answers") && field_at(member, "figures") == NULL))
            miss(checkup, number_at(member, "id"));
}

static void check_voters(struct checkup *checkup)
{
    int count = count_voters(checkup);
    if (count == 0)
        miss(checkup, 0);
    else if (count < 3)
        find(checkup, 0,
             "Give nodes on further machines a vote with `mailraft add`, until there are three. If the node has no "
             "JSON config, begin with `mailraft init --grow`.",
             "The cluster has %s, so it stops if one machine fails.", count == 1 ? "one voter" : "two voters");
    else if (count % 2 == 0)
        find(checkup, 0, "Add a voter with `mailraft add`, or remove one with `mailraft remove`.",
             "%d voters survive no more failures than %d.", count, count - 1);
}

/* Nodes that do not name their machine are compared by their hosts. Different hosts prove nothing. */
static bool share_a_machine(const struct json_object *one, const struct json_object *other)
{
    const char *ours = text_at(setup_of(one), "machine"), *theirs = text_at(setup_of(other), "machine");
    struct address our_peer, their_peer;
    if (ours[0] != '\0' && theirs[0] != '\0')
        return strcmp(ours, theirs) == 0;
    if (!address_parse(text_at(one, "peer"), &our_peer) || !address_parse(text_at(other, "peer"), &their_peer))
        return false;
    their_peer.port = our_peer.port;
    return address_same(&our_peer, &their_peer);
}

static void check_machines(struct checkup *checkup)
{
    int voters = count_voters(checkup);
    JSON_FOR_EACH (member, members_of(checkup)) {
        int together = 0;
        int64_t first_id = 0;
        if (!flag_at(member, "voter"))
            continue;
        JSON_FOR_EACH (other, members_of(checkup))
            if (flag_at(other, "voter") && (other == member || share_a_machine(member, other)) && together++ == 0)
                first_id = number_at(other, "id");
        if (together > 1)
            find(checkup, number_at(member, "id"),
                 "Give each voter a machine of its own: start a node there, and use `mailraft replace OLD NEW`.",
                 "%d voters run on the machine of node %" PRId64 ". If it fails, %s.", together, first_id,
                 voters - together > voters / 2 ? "they fail together" : "the cluster stops");
        else if (voters > 1 && field_at(setup_of(member), "machine") == NULL)
            miss(checkup, number_at(member, "id"));
    }
}

static int count_voters_in(const struct checkup *checkup, const char *zone)
{
    int count = 0;
    JSON_FOR_EACH (member, members_of(checkup))
        count += flag_at(member, "voter") && strcmp(text_at(member, "zone"), zone) == 0;
    return count;
}

/* Half of the voters are too many, too, because the other half is no majority. */
static void check_zones(struct checkup *checkup)
{
    int voters = count_voters(checkup);
    if (voters == 1 || count_voters_in(checkup, "") == voters)
        return;
    JSON_FOR_EACH (member, members_of(checkup)) {
        const char *zone = text_at(member, "zone");
        int together = count_voters_in(checkup, zone);
        if (flag_at(member, "voter") && zone[0] == '\0')
            miss(checkup, number_at(member, "id"));
        else if (flag_at(member, "voter") && voters - together <= voters / 2)
            find(checkup, number_at(member, "id"),
                 "Spread the voters over three zones: start a node in another one, and use `mailraft replace OLD NEW`.",
                 "The zone %s holds %d of the %d voters. If it fails, the cluster stops.", zone, together, voters);
    }
}

/* ---- Timeouts ---- */

static int64_t slowest_sync_us(const struct checkup *checkup)
{
    int64_t slowest_us = 0;
    JSON_FOR_EACH (member, members_of(checkup))
        if (flag_at(member, "voter") && number_at(setup_of(member), "slow_sync_us") > slowest_us)
            slowest_us = number_at(setup_of(member), "slow_sync_us");
    return slowest_us;
}

static void check_round_trip(struct checkup *checkup)
{
    if (checkup->round_trip_us < 0)
        miss(checkup, 0);
    snprintf(checkup->measured, sizeof checkup->measured, " These take %.1f and %.1f ms.",
             (double)checkup->round_trip_us / 1000, (double)slowest_sync_us(checkup) / 1000);
}

/* A vote takes a round trip and a sync. If the timeout is shorter, the next election begins before this one ends. The
 * cure leaves room for twice that time, because a slow sync is only known within a factor of two. */
static void check_timeouts(struct checkup *checkup, int64_t id, const struct json_object *setup)
{
    int64_t round_trip_us = checkup->round_trip_us > 0 ? checkup->round_trip_us : 0, sync_us = slowest_sync_us(checkup);
    int64_t min_us = number_at(setup, "election_min_us");
    int64_t heartbeat_us = number_at(field_at(leaders_figures(checkup), "setup"), "heartbeat_us");
    if (min_us < round_trip_us + sync_us) {
        char cure[200];
        int64_t min_ms = (2 * (round_trip_us + sync_us) / 1000 / TIMEOUT_STEP_MS + 1) * TIMEOUT_STEP_MS;
        snprintf(cure, sizeof cure,
                 "Set \"election_timeout_ms\": {\"min\": %" PRId64 ", \"max\": %" PRId64
                 "} and \"heartbeat_ms\": %" PRId64 " on all nodes, and restart one at a time.",
                 min_ms, 2 * min_ms, min_ms / 3);
        find(checkup, id, cure,
             "The election timeout begins at %" PRId64 " ms, but a round trip takes %.1f ms, and a slow sync %.1f ms.",
             min_us / 1000, (double)round_trip_us / 1000, (double)sync_us / 1000);
    } else if (min_us < 2 * heartbeat_us) {
        find(checkup, id, "Give all nodes the same election_timeout_ms and heartbeat_ms.",
             "The election timeout begins at %" PRId64 " ms, but the leader sends a heartbeat only every %" PRId64
             " ms.",
             min_us / 1000, heartbeat_us / 1000);
    }
}

/* ---- Ports and certificates ---- */

static void check_ports(struct checkup *checkup, int64_t id, const struct json_object *setup)
{
    static const char USE_TLS[] = "Require TLS: the manual's page on TLS and passwords shows how, without a stop.";
    const struct json_object *peers = field_at(setup, "peers"), *clients = field_at(setup, "clients");
    if (flag_at(peers, "reachable") && !flag_at(peers, "authenticated"))
        find(checkup, id, "Require TLS for peers, or set cluster.secret.",
             "Anybody who reaches the port for peers can pose as a member.");
    else if (flag_at(peers, "reachable") && !flag_at(peers, "encrypted"))
        find(checkup, id, USE_TLS, "The port for peers takes connections that are not encrypted.");
    if (flag_at(clients, "reachable") && !flag_at(clients, "authenticated") && !checkup->acl_guards_default)
        find(checkup, id, "Set requirepass, or listen on 127.0.0.1 only.",
             "Anybody who reaches the port for clients gets in without a password.");
    else if (flag_at(clients, "reachable") && !flag_at(clients, "encrypted"))
        find(checkup, id, USE_TLS, "The port for clients takes passwords and data that are not encrypted.");
    if (flag_at(setup, "unlocks_default_user"))
        find(checkup, id, "Remove unlock_default_user from the config, and restart the node.",
             "The default user has all rights, whatever ACL says.");
}

static void check_certificate(struct checkup *checkup, int64_t id, const struct json_object *setup)
{
    static const char CURE[] =
        "Run `mailraft init --renew`, or ask your own authority. The node loads the new files by itself.";
    int64_t left_s = number_at(setup, "certificate_left_s"), lifetime_s = number_at(setup, "certificate_lifetime_s");
    bool is_fresh = lifetime_s > 0 && left_s > lifetime_s / 3; /* versions before 1.2 report no lifetime */
    if (field_at(setup, "certificate_left_s") == NULL || left_s >= RENEW_WITHIN_S || is_fresh)
        return;
    if (left_s <= 0)
        find(checkup, id, CURE, "A certificate in the node's chain has expired.");
    else
        find(checkup, id, CURE, "A certificate in the node's chain expires within %" PRId64 " day%s.",
             left_s / DAY_S + 1, left_s < DAY_S ? "" : "s");
}

/* ---- Agreement between the members ---- */

static void check_credentials(struct checkup *checkup, int64_t id, const struct json_object *setup)
{
    static const char COPY[] = "Give all nodes the same value: the manual's page on TLS and passwords shows how.";
    if (field_at(setup, "refused") == NULL && item_at(members_of(checkup), 1) != NULL)
        miss(checkup, id);
    if (flag_at(setup, "has_password") && flag_at(setup, "has_acl_password"))
        note(checkup, checkup->notes, id, "The default user has a password from ACL, but requirepass still logs in.",
             "If requirepass was meant to be replaced, change it in the config or the password file of each node.");
    if (flag_at(setup, "has_two_values"))
        snprintf(checkup->measured, sizeof checkup->measured,
                 " A change is unfinished: node %" PRId64 " accepts two values.", id);
    JSON_FOR_EACH (other, field_at(setup, "refused")) {
        int64_t other_id = number_at(other, "id");
        struct json_object *back = item_of(field_at(setup_of(item_of(members_of(checkup), other_id)), "refused"), id);
        bool is_first = id < other_id || back == NULL; /* both ends report the same pair */
        if (flag_at(other, "password") && is_first)
            find(checkup, id, COPY, "requirepass differs at node %" PRId64 ", so some clients are refused.", other_id);
        if (flag_at(other, "secret") && is_first)
            find(checkup, id, COPY, "cluster.secret differs at node %" PRId64 ", so a new connection would fail.",
                 other_id);
        if (flag_at(other, "certificate"))
            find(checkup, id, "Put the authority of that certificate into tls.ca_file.",
                 "The certificate of node %" PRId64 " would be refused.", other_id);
    }
}

/* Compares each setting with those members that report it. */
static void check_settings(struct checkup *checkup, int64_t id, const struct json_object *setup)
{
    const struct json_object *settings = field_at(setup, "settings");
    if (!json_object_is_type(settings, json_type_object)) {
        if (item_at(members_of(checkup), 1) != NULL)
            miss(checkup, id);
        return;
    }
    for (struct lh_entry *each = lh_table_head(json_object_get_object(settings)); each != NULL; each = each->next) {
        const char *name = lh_entry_k(each);
        bool differs = false;
        JSON_FOR_EACH (member, members_of(checkup)) {
            struct json_object *theirs = field_at(field_at(setup_of(member), "settings"), name);
            differs |= theirs != NULL && !json_object_equal(theirs, lh_entry_v(each));
        }
        if (differs)
            find(checkup, id, "Give all nodes the same value, and restart one at a time.",
                 "%s differs between the members. Here it is %s.", name, json_object_to_json_string(lh_entry_v(each)));
    }
}

/* ---- Memory and history ---- */

static void check_data_size(struct checkup *checkup)
{
    char used_text[SIZE_TEXT_MAX], limit_text[SIZE_TEXT_MAX];
    const struct json_object *figures = leaders_figures(checkup);
    int64_t used = number_at(figures, "memory_bytes"), limit = number_at(figures, "memory_bytes_max");
    if (figures == NULL)
        miss(checkup, 0);
    double fixed = (double)(used - number_at(figures, "evictable_bytes"));
    JSON_FOR_EACH (member, members_of(checkup)) {
        int64_t real = number_at(field_at(member, "figures"), "growth_limit_bytes");
        if (real > 0 && real < limit && fixed > MEMORY_FULL * (double)real)
            find(checkup, number_at(member, "id"), "Delete data, or give the node more memory.",
                 "The data takes %s, and the node's memory is nearly full. Then writes are refused.",
                 size_text((uint64_t)used, used_text));
    }
    if (limit > 0 && fixed > MEMORY_FULL * (double)limit)
        find(checkup, 0,
             "Delete data, or raise the limit: max_memory_bytes on all members, and maxmemory if it is set.",
             "The data takes %s of %s. At the limit, writes are refused.", size_text((uint64_t)used, used_text),
             size_text((uint64_t)limit, limit_text));
}

static void check_memory(struct checkup *checkup, int64_t id, const struct json_object *setup)
{
    char own_text[SIZE_TEXT_MAX], text[SIZE_TEXT_MAX];
    int64_t own = number_at(setup, "memory_bytes_max"), largest = 0;
    JSON_FOR_EACH (member, members_of(checkup))
        if (number_at(setup_of(member), "memory_bytes_max") > largest)
            largest = number_at(setup_of(member), "memory_bytes_max");
    size_text((uint64_t)own, own_text);
    if (!flag_at(setup, "memory_fits"))
        find(checkup, id, "Set a lower max_memory_bytes, or give the node more memory.",
             "The data may take %s, but the process can have only %s in all. It may be killed before the limit acts.",
             own_text, size_text((uint64_t)number_at(setup, "available_bytes"), text));
    if (own <= largest / 2)
        find(checkup, id, "Give all members the same max_memory_bytes, and the memory for it.",
             "A limit of %s holds the whole cluster back. Another member allows %s.", own_text,
             size_text((uint64_t)largest, text));
}

static void check_files(struct checkup *checkup, int64_t id, const struct json_object *setup)
{
    if (flag_at(setup, "dump_failed"))
        find(checkup, id, "Mend the cause, which the node's log names, and send SAVE.",
             "The dump cannot be renewed, so a backup that copies it gets old data.");
    JSON_FOR_EACH (file, field_at(setup, "outdated"))
        find(checkup, id,
             "Make backups with mailraft backup. Move Redis's files away, unless another server uses them.",
             "%s is not renewed, so a backup that copies it gets old data.", text_at(file, "path"));
}

/* One member's history is enough to undo a mistake. */
static void check_any_history(struct checkup *checkup)
{
    JSON_FOR_EACH (member, members_of(checkup))
        if (setup_of(member) == NULL || number_at(setup_of(member), "history_wanted_us") > 0)
            return;
    find(checkup, 0, "Set \"history_ms\": 86400000 in the JSON config for a day, and restart one node at a time.",
         "No node keeps a history, so a FLUSHALL or DEL cannot be undone.");
}

static void check_history(struct checkup *checkup, int64_t id, const struct json_object *setup)
{
    char needed_text[SIZE_TEXT_MAX], room_text[SIZE_TEXT_MAX];
    int64_t needed = number_at(setup, "undo_bytes"), room = number_at(setup, "undo_bytes_max");
    if (number_at(setup, "history_wanted_us") > 0 && needed > room)
        find(checkup, id, "Raise history_bytes if it is set, or make room on the disk.",
             "A flush could not be undone. That needs %s of history, and there is room for about %s.",
             size_text((uint64_t)needed, needed_text), size_text((uint64_t)room, room_text));
    if (flag_at(setup, "history_cut_short"))
        find(checkup, id, "Raise history_bytes, or make room on the disk.",
             "For lack of space, the history reaches back only %" PRId64 " of %" PRId64 " minutes.",
             number_at(setup, "history_us") / 60000000, number_at(setup, "history_wanted_us") / 60000000);
}

/* ---- Versions ---- */

/* Returns NULL if the version is not known. */
static const char *version_of(const struct checkup *checkup, const struct json_object *member)
{
    if (!flag_at(member, "answers") || field_at(checkup->survey, "partial") != NULL)
        return NULL;
    return setup_of(member) != NULL ? text_at(setup_of(member), "version") : "older than 0.3";
}

static void check_versions(struct checkup *checkup)
{
    bool are_mixed = false;
    const char *first = NULL;
    JSON_FOR_EACH (member, members_of(checkup)) {
        const char *version = version_of(checkup, member);
        first = first != NULL ? first : version;
        are_mixed |= version != NULL && strcmp(version, first) != 0;
    }
    JSON_FOR_EACH (member, members_of(checkup)) {
        const struct json_object *setup = setup_of(member);
        int64_t id = number_at(member, "id");
        if (version_of(checkup, member) == NULL)
            miss(checkup, id);
        else if (are_mixed)
            find(checkup, id, "Finish the upgrade, one node at a time.", "The versions differ. This one is %s.",
                 version_of(checkup, member));
        else if (number_at(setup, "feature_allowed") < number_at(setup, "feature_highest"))
            find(checkup, id, "Remove feature_level_max once you no longer want to go back, and restart the node.",
                 "feature_level_max holds the cluster at level %" PRId64 " of %" PRId64 ".",
                 number_at(setup, "feature_allowed"), number_at(setup, "feature_highest"));
    }
}

/* ---- The table ---- */

const struct check_rule CHECK_RULES[] = {
    {"health", "The cluster has a leader, and no member needs attention.", check_health, NULL},
    {"voters", "The number of voters is odd, and at least three.", check_voters, NULL},
    {"machines", "No two voters share a machine.", check_machines, NULL},
    {"zones", "No zone that the configs name holds a majority of the voters.", check_zones, NULL},
    {"timeouts", "The timeouts are longer than a round trip and a slow sync.", check_round_trip, check_timeouts},
    {"ports", "Peers and clients on other machines need TLS and a login, or reach no port.", NULL, check_ports},
    {"certificates", "Each certificate has 30 days left, or a third of its life.", NULL, check_certificate},
    {"credentials", "The members accept each other's password, secret and certificate.", NULL, check_credentials},
    {"settings", "The members agree in the settings that must be the same.", NULL, check_settings},
    {"memory", "The data fits into its limit, and the limit into each node's memory.", check_data_size, check_memory},
    {"history", "A history is kept, and lacks no space.", check_any_history, check_history},
    {"files", "No outdated file of Redis could be taken for a backup.", NULL, check_files},
    {"versions", "All nodes run one version, and allow all its features.", check_versions, NULL},
    {.name = NULL},
};

void checkup_run(struct checkup *checkup, const struct check_rule *rule)
{
    checkup->check = rule->name;
    checkup->measured[0] = '\0';
    if (rule->of_cluster != NULL)
        rule->of_cluster(checkup);
    JSON_FOR_EACH (member, rule->of_node != NULL ? members_of(checkup) : NULL) {
        if (setup_of(member) != NULL)
            rule->of_node(checkup, number_at(member, "id"), setup_of(member));
        else
            miss(checkup, number_at(member, "id"));
    }
}
