#include "raft/repair/loss.h"

#include <sys/param.h>

#include "raft/server.h"

#define LOSS_SHARE       16
#define BUSY_ROUNDS_MIN  2
#define FADING_SHARE     8          /* of the counts, in each round */
#define EVIDENCE_BYTES   (8 * 1024) /* a link over which less gets through may be stuck instead */
#define SILENT_ROUNDS    3          /* then the peer is paused or cut off, and repetitions say nothing about the link */
#define SURVEY_ROUNDS    4          /* a survey lasts this long after the last request for it */
#define SURVEY_PROBES    2          /* padded ones in a round */
#define RECHECK_ROUNDS   4          /* a lossy link gets padded probes this seldom, because they delay its entries */
#define LOSSLESS_PACKETS 90         /* with one packet in ten lost, one run in 10,000 is this long */
#define USUAL_BYTES      1448       /* of a packet */
#define JUMBO_FACTOR     6          /* the most by which a real network's packets are larger */
#define STALL_SHARE      3          /* of a link's patience: commits stall if one takes this long */

/* ---- Measuring ---- */

static int packet_factor(const struct link_loss *loss)
{
    return (int)MIN(JUMBO_FACTOR, MAX(1, loss->seen.packet_bytes / USUAL_BYTES));
}

static bool loses_nothing(const struct link_loss *loss)
{
    return loss->lossless_bytes >= (uint64_t)packet_factor(loss) * LOSSLESS_PACKETS * USUAL_BYTES;
}

static bool loses_much(const struct link_loss *loss)
{
    return loss->busy_rounds >= BUSY_ROUNDS_MIN && loss->acked_bytes >= EVIDENCE_BYTES &&
           loss->lost_bytes * LOSS_SHARE >= loss->acked_bytes;
}

static bool is_heard(const struct server *server, const struct peer *peer)
{
    return peer->links.heard_round > 0 && server->now_us - peer->links.heard_us < SILENT_ROUNDS * LINKS_ROUND_US;
}

static void count(struct server *server, int position)
{
    struct peer *peer = &server->peers[position];
    struct link_loss *loss = &peer->loss;
    struct outflow now = mailbox_outflow(server->mailbox, peer->id, CHANNEL_BULK), before = loss->seen;
    if (loss->connection != peer->reached[CHANNEL_BULK] || now.acked_bytes < before.acked_bytes ||
        now.retransmitted_bytes < before.retransmitted_bytes)
        before = (struct outflow){.acked_bytes = 0};
    uint64_t acked = now.acked_bytes - before.acked_bytes, lost = now.retransmitted_bytes - before.retransmitted_bytes;
    bool has_work = now.unacked_bytes > 0 || mailbox_waiting_bytes(server->mailbox, peer->id, CHANNEL_BULK) > 0;
    bool is_busy = has_work && is_heard(server, peer) && !links_are_stuck(server, position);
    loss->connection = peer->reached[CHANNEL_BULK];
    loss->seen = now;
    loss->has_good_links &= is_heard(server, peer);
    loss->lossless_bytes = lost == 0 ? loss->lossless_bytes + acked : 0;
    loss->busy_rounds = is_busy ? loss->busy_rounds + (loss->busy_rounds < INT16_MAX) : 0;
    loss->acked_bytes = is_busy ? loss->acked_bytes - loss->acked_bytes / FADING_SHARE + acked : 0;
    loss->lost_bytes = is_busy ? loss->lost_bytes - loss->lost_bytes / FADING_SHARE + lost : 0;
}

static void judge(struct server *server, struct peer *peer)
{
    struct link_loss *loss = &peer->loss;
    if (loss->is_lossy && loses_nothing(loss)) {
        log_info(server->log, "A link works again from=%d to=%d channel=bulk", server->settings.id, peer->id);
        *loss = (struct link_loss){loss->connection, loss->seen, .lossless_bytes = loss->lossless_bytes};
    } else if (!loss->is_lossy && server->role == LEADER && loses_much(loss) && !loses_nothing(loss) &&
               loss->busy_rounds * (int64_t)LINKS_ROUND_US >= links_patience_us(server)) {
        log_warn(server->log, "A link loses packets: check the cables and the ports from=%d to=%d percent=%" PRIu64,
                 server->settings.id, peer->id, 100 * loss->lost_bytes / (loss->acked_bytes + loss->lost_bytes));
        loss->is_lossy = true;
    }
}

void loss_look(struct server *server)
{
    struct link_survey *survey = &server->link_survey;
    for (int i = 0; i < server->peer_count; i++)
        if (server->peers[i].id != 0 && i != server->self) {
            count(server, i);
            judge(server, &server->peers[i]);
        }
    if (server->role == LEADER && server->commit_index < survey->stall_index)
        return;
    survey->stall_index = server->role == LEADER ? raft_log_last_index(&server->raft_log) : 0;
    survey->stall_us = server->now_us;
}

bool loss_has_lossy(const struct server *server)
{
    for (int i = 0; i < server->peer_count; i++)
        if (server->peers[i].loss.is_lossy)
            return true;
    return false;
}

/* ---- The survey ---- */

static bool surveys(const struct server *server)
{
    return server->now_us < server->link_survey.until_us;
}

int loss_padded_probes(const struct server *server, int position)
{
    const struct link_loss *loss = &server->peers[position].loss;
    bool is_due = surveys(server) ? quorum_is_voter(server, position)
                                  : loss->is_lossy && server->probing.round % RECHECK_ROUNDS == 0;
    return is_due && loss->seen.unacked_bytes < PROBE_PADDING_BYTES ? SURVEY_PROBES * packet_factor(loss) : 0;
}

/* Returns whether this node has a majority with the voters whose links pass a test. NULL: there is no test. */
static bool has_majority(const struct server *server, bool (*passes)(const struct link_loss *loss))
{
    peer_set good = 0;
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        bool works =
            peer->connected[CHANNEL_URGENT] && !links_are_stuck(server, i) && (passes == NULL || passes(&peer->loss));
        good |= (peer_set)(quorum_counts(server, i) && (i == server->self || works)) << i;
    }
    return quorum_has(server, good);
}

static bool is_not_lossy(const struct link_loss *loss)
{
    return !loss->is_lossy;
}

static bool loses_little(const struct link_loss *loss)
{
    return !loses_much(loss);
}

void loss_describe(const struct server *server, struct message *probe)
{
    probe->wants_survey = server->role == LEADER && !has_majority(server, loses_little) && has_majority(server, NULL);
    probe->is_sound = surveys(server) && has_majority(server, loses_nothing);
}

void loss_take(struct server *server, int position)
{
    const struct message *probe = server->message;
    server->peers[position].loss.has_good_links = probe->is_sound;
    if (!probe->wants_survey || !quorum_is_voter(server, server->self))
        return;
    for (int i = 0; i < server->peer_count && !surveys(server); i++)
        server->peers[i].loss.lossless_bytes = 0;
    server->link_survey.until_us = server->now_us + SURVEY_ROUNDS * LINKS_ROUND_US;
}

bool loss_denies_majority(const struct server *server)
{
    return loss_has_lossy(server) && !has_majority(server, is_not_lossy);
}

bool loss_stalls_commits(const struct server *server)
{
    return server->commit_index < server->link_survey.stall_index &&
           server->now_us - server->link_survey.stall_us >= links_patience_us(server) / STALL_SHARE &&
           loss_denies_majority(server);
}
