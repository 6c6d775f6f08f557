#include "raft/preference.h"

#include <sys/param.h>

#include "raft/members/joining.h"
#include "raft/server.h"

#define TRIAL_WAITS     6  /* a minute */
#define GRACE_SHARE     10 /* of a wait: a better voter that is due this much later is worth waiting for */
#define LAG_TIMEOUTS    2  /* a voter declines while its state machine is this many election timeouts behind */
#define PROOF_PATIENCES 2  /* how long a leader waits for a proof, in times that a link takes to be stuck */
#define RETRY_PATIENCES 10 /* how long it then turns to other voters */
#define PROVE_ROUNDS    4  /* of probes: how long a leader's request for a proof lasts */

int preference_priority(const struct server *server, int position)
{
    return placement_priority(&peers_said(server, position)->placement);
}

static bool is_superior(const struct server *server, int position)
{
    return quorum_counts(server, position) && server->peers[position].connected[CHANNEL_URGENT] &&
           preference_priority(server, position) > preference_priority(server, server->self);
}

bool preference_has_superior(const struct server *server)
{
    for (int i = 0; i < server->peer_count; i++)
        if (server->peers[i].id != server->leader_id && is_superior(server, i))
            return true;
    return false;
}

/* A follower that lags would delay the hand-over, and a leader that stops has little time. */
bool preference_outranks(const struct server *server, const struct peer *peer, const struct peer *other)
{
    int position = (int)(peer - server->peers);
    return preference_priority(server, position) > preference_priority(server, (int)(other - server->peers)) &&
           server_keeps_up(server, position) && !peer->aspirant.declines;
}

/* ---- Failures ---- */

/* Ends the trials of all voters but the new leader. */
static void note_leader(struct server *server, int leader)
{
    for (int i = 0; i < server->peer_count; i++) {
        struct aspirant *aspirant = &server->peers[i].aspirant;
        if (i == leader || !aspirant->is_on_trial)
            continue;
        aspirant->is_on_trial = false;
        if (preference_priority(server, i) >= preference_priority(server, leader) &&
            aspirant->failures < PREFERENCE_FAILURES_MAX)
            aspirant->failures++;
    }
    server->peers[leader].aspirant.is_on_trial = true;
    server->preference.seen_term = server->current_term;
    server->preference.trial_began_us = server->now_us;
    server->preference.asked_id = 0;
}

static void pass_trial(struct server *server, struct aspirant *leader)
{
    leader->is_on_trial = false;
    if (leader->failures > 0)
        leader->failures--;
    server->preference.trial_began_us = server->heard_us;
}

void preference_note_successor(struct server *server, raft_id id)
{
    server->peers[server_find(server, id)].aspirant.is_on_trial = true;
}

void preference_watch(struct server *server)
{
    const struct preference *preference = &server->preference;
    if (server->leader_id == NO_ONE)
        return;
    if (server->current_term != preference->seen_term)
        note_leader(server, server_find(server, server->leader_id));
    else if (server->heard_us - preference->trial_began_us >= TRIAL_WAITS * server->settings.preference_wait_us)
        pass_trial(server, &server->peers[server_find(server, server->leader_id)].aspirant);
}

/* ---- Probes ---- */

static bool has_obstacle(const struct server *server)
{
    int64_t lag_max_us = LAG_TIMEOUTS * server->settings.election_timeout_max_us;
    bool is_held_up = server_machine_is_busy(server) && server->now_us - server->machine.call_us >= lag_max_us;
    return server->probing.has_stuck || loss_has_lossy(server) || server->now_us < server->link_survey.wary_until_us ||
           server_disk_hangs(server) || server_machine_hangs(server) || is_held_up || healing_has_debt(server) ||
           catchup_lag_us(server) >= lag_max_us || server->stop_phase != RUNNING;
}

bool preference_wants_padding(const struct server *server)
{
    return server->now_us < server->preference.prove_until_us;
}

/* Counts the members with which padded probes have passed. Returns 0 if our leader is not one of them. */
static uint32_t count_proven(const struct server *server)
{
    uint32_t count = 0;
    for (int i = 0; i < server->peer_count; i++) {
        bool is_proven = server->peers[i].place >= 0 && links_are_proven(server, i);
        if (!is_proven && server->peers[i].id == server->leader_id)
            return 0;
        count += is_proven;
    }
    return count;
}

void preference_describe(const struct server *server, const struct peer *receiver, struct message *probe)
{
    if (server->role == LEADER) {
        probe->wants_proof = receiver->id == server->preference.asked_id;
    } else if (receiver->id == server->leader_id) {
        probe->declines_lead = has_obstacle(server);
        probe->proven_members = preference_wants_padding(server) ? count_proven(server) : 0;
    }
}

void preference_take(struct server *server, struct peer *sender)
{
    const struct message *probe = server->message;
    sender->aspirant.declines = probe->declines_lead;
    sender->aspirant.proven_members = probe->proven_members;
    if (probe->wants_proof && sender->id == server->leader_id)
        server->preference.prove_until_us = server->now_us + PROVE_ROUNDS * (int64_t)LINKS_ROUND_US;
}

/* ---- Leading ---- */

/* A voter whose disk is short of room would give the lead back (room.h). One that answers too late could not win, but
 * keeps up with an idle log. */
static bool is_fit(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    return is_superior(server, position) && transfer_is_fit(server, position) && server_is_answered(server, position) &&
           peer->room == MAILRAFT_ROOM_ENOUGH && !peer->aspirant.declines && !peer->loss.is_lossy;
}

static int64_t wait_us(const struct server *server, const struct aspirant *aspirant)
{
    if (aspirant->failures == 0 && preference_priority(server, server->self) == 0)
        return 0;
    return server->settings.preference_wait_us << aspirant->failures;
}

/* Notes whether a voter is fit. Returns when it will have been so for long enough, or CLOCK_NEVER. */
static int64_t review(struct server *server, int position)
{
    struct aspirant *aspirant = &server->peers[position].aspirant;
    if (!is_fit(server, position)) {
        aspirant->fit_term = 0;
        return CLOCK_NEVER;
    }
    if (aspirant->fit_term != server->current_term)
        aspirant->fit_since_us = server->now_us;
    if (aspirant->logged_term != server->current_term)
        log_info(server->log, "A voter with a higher priority is fit peer=%d priority=%d failures=%u wait_ms=%" PRId64,
                 server->peers[position].id, preference_priority(server, position), aspirant->failures,
                 wait_us(server, aspirant) / 1000);
    aspirant->fit_term = aspirant->logged_term = server->current_term;
    return MAX(aspirant->fit_since_us + wait_us(server, aspirant), aspirant->retry_us);
}

/* Returns the position of the best voter that is due or nearly so, and sets *due_us. Returns -1 if there is none. */
static int find_successor(struct server *server, int64_t *due_us)
{
    int best = -1;
    for (int i = 0; i < server->peer_count; i++) {
        int64_t its_us = review(server, i);
        if (its_us > server->now_us + server->settings.preference_wait_us / GRACE_SHARE ||
            (best >= 0 && preference_priority(server, i) <= preference_priority(server, best)))
            continue;
        best = i;
        *due_us = its_us;
    }
    return best;
}

static bool is_reached_member(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    return position != server->self && peer->place >= 0 && peer->connected[CHANNEL_URGENT] &&
           server_is_answered(server, position) && !links_are_stuck(server, position);
}

static bool has_proven(const struct server *server, int successor)
{
    uint32_t reached = 0;
    for (int i = 0; i < server->peer_count; i++)
        reached += is_reached_member(server, i);
    return links_are_proven(server, successor) && server->peers[successor].aspirant.proven_members >= reached;
}

static bool may_hand_over(const struct server *server)
{
    for (int i = 0; i < server->peer_count; i++)
        if (is_reached_member(server, i) && !message_type_is_known(LINK_PROBE, server->peers[i].hello.version_highest))
            return false; /* the successor would try its links in vain, for ever */
    return joining_may_change(server) && server->configuration.joining_id == 0 && server->configuration.leaving_id == 0;
}

/* Asks a voter for its proof, and returns whether that has come. Puts the voter off if this takes too long. */
static bool await_proof(struct server *server, int position, int64_t due_us)
{
    struct preference *preference = &server->preference;
    struct peer *peer = &server->peers[position];
    if (preference->asked_id != peer->id)
        preference->asked_us = MAX(server->now_us, due_us);
    preference->asked_id = peer->id;
    if (has_proven(server, position))
        return true;
    if (server->now_us - preference->asked_us < PROOF_PATIENCES * links_patience_us(server))
        return false;
    if (peer->aspirant.warned_term != server->current_term)
        log_warn(server->log,
                 "A voter with a higher priority does not reach all members that we reach peer=%d reached=%" PRIu32,
                 peer->id, peer->aspirant.proven_members);
    peer->aspirant.warned_term = server->current_term;
    peer->aspirant.retry_us = server->now_us + RETRY_PATIENCES * links_patience_us(server);
    return false;
}

void preference_check(struct server *server)
{
    int64_t due_us = CLOCK_NEVER;
    int position = server->preference.chosen_term != server->current_term ? find_successor(server, &due_us) : -1;
    if (position < 0 || !may_hand_over(server)) {
        server->preference.asked_id = 0;
        return;
    }
    if (!await_proof(server, position, due_us) || server->now_us < due_us)
        return;
    raft_id id = server->peers[position].id;
    log_info(server->log, "Giving way to a higher priority peer=%d priority=%d own_priority=%d", id,
             preference_priority(server, position), preference_priority(server, server->self));
    preference_note_successor(server, id);
    transfer_plan(server, id, RESIGNATION_PRIORITY);
}
