#include "raft/repair/digest.h"

#include <string.h>

#include "raft/server.h"

/* This node's digest at an entry; index 0: it is not known (any more, or yet). */
static struct digest own_digest(const struct server *server, raft_index index)
{
    for (int i = 0; i < DIGESTS_KEPT; i++)
        if (server->digests.own[i].index == index)
            return server->digests.own[i];
    return (struct digest){.index = 0};
}

struct digest digest_newest(const struct server *server)
{
    return server->digests.own[(server->digests.count + DIGESTS_KEPT - 1) % DIGESTS_KEPT];
}

static void compare_with(struct server *server, struct digest right)
{
    struct digest ours = own_digest(server, right.index);
    if (server->digests.parted || ours.index == 0 || ours.value == right.value)
        return;
    server->digests.parted = true;
    server->digests.mismatches++;
    log_error(
        server->log,
        "Our data is wrong: it differs from that of the majority, so this node serves no clients until it has the "
        "leader's index=%" PRIu64 " digest=%016" PRIx64 " majority=%016" PRIx64,
        ours.index, ours.value, right.value);
}

/* Compares our digest with one that a majority shares. If we have not applied so much yet, newer ones wait. Otherwise a
 * node that is always late would never be compared. */
static void compare(struct server *server)
{
    compare_with(server, server->digests.expected);
    if (server->digests.expected.index > digest_newest(server).index)
        return;
    server->digests.expected = server->digests.agreed;
    compare_with(server, server->digests.expected);
}

/* Which members, one bit for each position, have reported a digest at an entry; `same`: those with this value. */
static peer_set reporters(const struct server *server, struct digest digest, peer_set *same)
{
    peer_set all = 0;
    *same = 0;
    for (int i = 0; i < server->peer_count; i++) {
        struct digest theirs = i == server->self ? own_digest(server, digest.index) : server->peers[i].digest;
        if (theirs.index != digest.index || !quorum_counts(server, i))
            continue;
        all |= 1ULL << i;
        if (theirs.value == digest.value)
            *same |= 1ULL << i;
    }
    return all;
}

/* Looks whether a majority shares a digest that a member has just reported. */
static void look_for_agreement(struct server *server, struct digest digest)
{
    if (digest.index <= server->digests.agreed.index)
        return;
    peer_set same, all = reporters(server, digest, &same);
    if (quorum_has(server, same)) {
        server->digests.agreed = digest;
        compare(server);
    } else if (__builtin_popcountll(all) == quorum_voters(server) &&
               server->digests.disagreed_index <= server->digests.agreed.index) {
        server->digests.disagreed_index = digest.index;
        server->digests.mismatches++;
        log_error(
            server->log,
            "The nodes hold different data, and no majority agrees: nobody can tell which is right index=%" PRIu64,
            digest.index);
    }
}

/* Notes which members have wrong data, as far as their newest digests tell. */
static void compare_peers(struct server *server)
{
    for (int i = 0; i < server->peer_count; i++) {
        struct peer *peer = &server->peers[i];
        if (peer->digest.index != 0 && peer->digest.index == server->digests.agreed.index)
            peer->parted = peer->digest.value != server->digests.agreed.value;
    }
}

void digest_found_damage(struct server *server, const struct mailraft_error *damage)
{
    if (server->digests.parted)
        return;
    server->digests.parted = true;
    server->digests.mismatches++;
    if (quorum_voters(server) > 1 || !quorum_counts(server, server->self)) {
        log_error(server->log, "Our data is wrong: this node serves no clients until it has the leader's cause=\"%s\"",
                  damage->message);
        return;
    }
    struct mailraft_error err;
    error_raise(&err, &SERVER_ERROR, "Our data is wrong: %s; start the node again, so that it loads its files",
                damage->message);
    server_fail(server, &err);
}

void digest_forget(struct server *server)
{
    memset(server->digests.own, 0, sizeof server->digests.own);
    server->digests.count = 0;
    server->digests.expected = (struct digest){.index = 0};
    server->digests.parted = false;
}

void digest_applied(struct server *server)
{
    struct digest digest = server->letter->applied.digest;
    if (digest.index == 0 || digest.index == digest_newest(server).index)
        return;
    server->digests.own[server->digests.count++ % DIGESTS_KEPT] = digest;
    if (server->role == LEADER) {
        look_for_agreement(server, digest);
        compare_peers(server);
    }
    compare(server);
}

void digest_reported(struct server *server)
{
    const struct message *answer = server->message;
    struct peer *peer = &server->peers[server_find(server, answer->server_id)];
    if (answer->digest.index == 0 ||
        (answer->digest.index == peer->digest.index && answer->digest.value == peer->digest.value))
        return;
    peer->digest = answer->digest;
    look_for_agreement(server, peer->digest);
    compare_peers(server);
}

void digest_heard(struct server *server)
{
    if (server->message->digest.index <= server->digests.agreed.index)
        return;
    server->digests.agreed = server->message->digest;
    compare(server);
}
