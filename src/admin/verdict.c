#include "admin/verdict.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/date.h"
#include "base/memory.h"
#include "base/wording.h"

#define ANY_NODE        NO_ONE
#define OUTAGE_LEAST_US 1000000 /* a shorter time without a leader is an ordinary failover */

/* A change of leader. Both notes are of kind NOTE_LEADER. */
struct change {
    const struct inquiry *inquiry;
    const struct note *old;  /* NULL: no diary reaches back to it */
    const struct note *next; /* NULL: none is known */
};

/* The reasons for which a leader's own word is enough. */
static const char *const REASONS[RESIGNATION_LAST + 1] = {
    [RESIGNATION_STOP] = "it was told to stop, and handed over",
    [RESIGNATION_TRANSFER] = "an operator asked for it with ",
    [RESIGNATION_REMOVED] = "it was being removed from the cluster",
    [RESIGNATION_WRONG_DATA] = "its data differed from that of the majority",
    [RESIGNATION_DISK_FULL] = "its disk ran out of room",
    [RESIGNATION_DISK] = "its disk did not answer within disk_stall_ms, and may still hang",
    [RESIGNATION_MACHINE] = "a command made no progress for machine_stall_ms",
    [RESIGNATION_PAUSED] = "its process was paused by a signal",
    [RESIGNATION_STARVED] = "its processor was overloaded: it was ready to send heartbeats, but had to wait",
    [RESIGNATION_STALLED] = "it stood still and sent no heartbeats, for an unknown reason",
    [RESIGNATION_LINKS] =
        "too many of its links were stuck or lossy: heartbeats passed, but entries or requests did not",
    [RESIGNATION_PRIORITY] = "it gave way to a voter with a higher priority",
};

/* The diary was written between our question and its arrival. We trust the sender's wall clock only if it names a time
 * in that span. */
void testimony_take(struct testimony *testimony, const struct message *response, const struct mailraft_buffer *bytes,
                    int64_t arrived_us)
{
    int64_t wall_us = clock_wall_us();
    wall_us -= clock_now_us() - arrived_us;
    testimony->asked_us = (int64_t)response->round;
    testimony->blur_us = arrived_us - testimony->asked_us;
    bool agrees = response->time_us <= wall_us && response->time_us >= wall_us - testimony->blur_us;
    int64_t age_us = agrees ? wall_us - response->time_us : testimony->blur_us / 2;
    const uint8_t *zero = response->with_figures && bytes->size > 0 ? memchr(bytes->bytes, 0, bytes->size) : NULL;
    struct mailraft_buffer diary = *bytes;
    buffer_clear(&testimony->figures);
    if (zero != NULL) {
        mailraft_buffer_put(&testimony->figures, bytes->bytes, (size_t)(zero + 1 - bytes->bytes));
        diary.bytes += testimony->figures.size;
        diary.size -= testimony->figures.size;
    }
    bool is_valid =
        response->with_figures == (zero != NULL) && diary_read(&testimony->diary, arrived_us - age_us, &diary);
    testimony->id = is_valid ? response->server_id : 0;
    testimony->term = response->curr_term;
}

void testimony_fini(struct testimony *testimony)
{
    diary_fini(&testimony->diary);
    buffer_fini(&testimony->figures);
}

/* ---- Looking things up ---- */

static const struct testimony *testimony_of(const struct change *change, raft_id id)
{
    for (size_t i = 0; i < change->inquiry->count; i++)
        if (change->inquiry->testimonies[i]->id == id)
            return change->inquiry->testimonies[i];
    return NULL;
}

/* Returns a note that a node has filed under the old leader's term, or NULL. */
static const struct note *find(const struct change *change, raft_id writer, enum note_kind kind, raft_id peer)
{
    const struct note *note = NULL;
    for (size_t i = 0; i < change->inquiry->count && note == NULL; i++)
        if (writer == ANY_NODE || writer == change->inquiry->testimonies[i]->id)
            note = diary_find(&change->inquiry->testimonies[i]->diary, kind, change->old->term, peer);
    return note;
}

const struct note *verdict_leader_before(const struct inquiry *inquiry, raft_term term)
{
    const struct note *newest = NULL;
    for (size_t i = 0; i < inquiry->count; i++)
        for (size_t j = 0; j < inquiry->testimonies[i]->diary.count; j++) {
            const struct note *note = &inquiry->testimonies[i]->diary.notes[j];
            if (note->kind == NOTE_LEADER && note->term < term && (newest == NULL || note->term > newest->term))
                newest = note;
        }
    return newest;
}

const struct note *verdict_witness(const struct inquiry *inquiry, const struct note *leader)
{
    char granted[NOTE_TEXT_MAX];
    snprintf(granted, sizeof granted, "grants node %d its vote for term %" PRIu64, leader->peer, leader->term);
    const struct note *vote = NULL;
    for (size_t i = 0; i < inquiry->count; i++) {
        const struct diary *diary = &inquiry->testimonies[i]->diary;
        const struct note *own = diary_find(diary, NOTE_LEADER, leader->term, inquiry->testimonies[i]->id);
        if (own != NULL)
            return own;
        for (const struct note *note = diary->notes; vote == NULL && note < diary->notes + diary->count; note++)
            vote = strcmp(note->text, granted) == 0 ? note : NULL;
    }
    return vote;
}

/* Returns a node that still follows the old leader, or NO_ONE. It would have noted that leader's silence otherwise. */
static raft_id find_follower(const struct change *change)
{
    for (size_t i = 0; i < change->inquiry->count; i++) {
        raft_id id = change->inquiry->testimonies[i]->id, leader_id = change->old->peer;
        if (change->inquiry->testimonies[i]->term == change->old->term && find(change, id, NOTE_LEADER, leader_id) &&
            !find(change, id, NOTE_SILENT, leader_id) && !find(change, id, NOTE_CLOSED, leader_id))
            return id;
    }
    return NO_ONE;
}

static bool has_ended(const struct change *change)
{
    return find(change, ANY_NODE, NOTE_RESIGNED, change->old->peer) ||
           find(change, ANY_NODE, NOTE_RESTARTED, change->old->peer);
}

/* Returns whether the old leader has resigned, or is missed and does not answer. */
static bool is_gone(const struct change *change)
{
    raft_id id = change->old->peer;
    if (has_ended(change))
        return true;
    return change->inquiry->leaderless && testimony_of(change, id) == NULL &&
           (find(change, ANY_NODE, NOTE_SILENT, id) || find(change, ANY_NODE, NOTE_CLOSED, id));
}

/* ---- The followers ---- */

/* A fate says why the old leader has missed a follower. */
enum fate {
    FATE_UNKNOWN,
    FATE_SILENT_THEN_RESTARTED, /* no explanation: the restart may have been an attempt to cure the silence */
    FATE_UNLISTED,
    FATE_RESTARTED,
    FATE_RESET,
    FATE_CLOSED,
    FATE_PAUSED,
    FATE_STALLED,
    FATE_ABSENT
};

static const char *const FATES[] = {
    [FATE_UNKNOWN] = "fell silent",
    [FATE_SILENT_THEN_RESTARTED] = "fell silent and was started again later",
    [FATE_UNLISTED] = "came back without the data folder that the cluster knows",
    [FATE_RESTARTED] = "was killed, crashed or was stopped, and was started again",
    [FATE_RESET] = "ran on, but its connection was reset",
    [FATE_CLOSED] = "closed its connection (its process ended, or else the network reset the connection)",
    [FATE_PAUSED] = "was paused by a signal",
    [FATE_STALLED] = "stood still for an unknown reason",
    [FATE_ABSENT] = "had stopped answering earlier",
};

/* Returns by how much the times of two nodes may be wrong against each other. Both must have answered. */
static int64_t blur_us(const struct change *change, raft_id one, raft_id other)
{
    return testimony_of(change, one)->blur_us + testimony_of(change, other)->blur_us;
}

/* Returns whether the present process of a follower knew the old leader before this time of that leader's diary, and
 * has answered since. */
static bool has_run_since(const struct change *change, raft_id id, int64_t at_us)
{
    const struct note *followed = find(change, id, NOTE_LEADER, change->old->peer);
    return followed != NULL && followed->at_us + blur_us(change, id, change->old->peer) < at_us &&
           testimony_of(change, id)->asked_us > at_us;
}

/* Returns how a follower stood still during the timeout before the old leader missed it, or FATE_UNKNOWN. */
static enum fate standstill_of(const struct change *change, const struct note *unanswered, int64_t timeout_us)
{
    const struct testimony *testimony = testimony_of(change, unanswered->peer);
    for (size_t i = 0; testimony != NULL && i < testimony->diary.count; i++) {
        const struct note *note = &testimony->diary.notes[i];
        if ((note->kind == NOTE_PAUSED || note->kind == NOTE_STALLED) &&
            note->at_us - note->value_us < unanswered->at_us - timeout_us / 2 &&
            note->at_us > unanswered->at_us - timeout_us / 2)
            return note->kind == NOTE_PAUSED ? FATE_PAUSED : FATE_STALLED;
    }
    return FATE_UNKNOWN;
}

/* missed: a NOTE_UNANSWERED or NOTE_UNLISTED of the old leader. */
static enum fate fate_of(const struct change *change, const struct note *missed, int64_t timeout_us)
{
    raft_id leader_id = change->old->peer, id = missed->peer;
    if (missed->kind == NOTE_UNLISTED)
        return FATE_UNLISTED;
    const struct note *closed = find(change, leader_id, NOTE_CLOSED, id);
    bool restarted = find(change, leader_id, NOTE_RESTARTED, id) != NULL;
    enum fate standstill = standstill_of(change, missed, timeout_us);
    if (standstill != FATE_UNKNOWN)
        return standstill;
    if (closed != NULL)
        return has_run_since(change, id, closed->at_us) ? FATE_RESET : restarted ? FATE_RESTARTED : FATE_CLOSED;
    if (find(change, leader_id, NOTE_ABSENT, id) != NULL)
        return FATE_ABSENT;
    return restarted ? FATE_SILENT_THEN_RESTARTED : FATE_UNKNOWN;
}

static bool is_missed(const struct change *change, const struct note *note)
{
    if (note->term != change->old->term)
        return false;
    return note->kind == NOTE_UNLISTED ||
           (note->kind == NOTE_UNANSWERED && find(change, change->old->peer, NOTE_UNLISTED, note->peer) == NULL);
}

/* The followers that the old leader has missed. */
struct missed {
    int count;
    int seen;                     /* how many have a fate other than FATE_UNKNOWN */
    int explained;                /* how many have a fate that explains their silence */
    struct mailraft_buffer fates; /* "node 2 was paused by a signal; node 3 fell silent", without a final zero */
};

static struct missed find_missed(const struct change *change, const struct note *resigned)
{
    struct missed missed = {.count = 0};
    const struct testimony *leader = testimony_of(change, change->old->peer);
    if (leader == NULL || resigned == NULL || resigned->resignation != RESIGNATION_UNANSWERED)
        return missed;
    for (size_t i = 0; i < leader->diary.count; i++) {
        const struct note *note = &leader->diary.notes[i];
        if (!is_missed(change, note))
            continue;
        enum fate fate = fate_of(change, note, resigned->value_us);
        buffer_print(&missed.fates, "%snode %d %s", missed.count > 0 ? "; " : "", note->peer, FATES[fate]);
        missed.count++;
        missed.seen += fate != FATE_UNKNOWN;
        missed.explained += fate != FATE_UNKNOWN && fate != FATE_SILENT_THEN_RESTARTED;
    }
    return missed;
}

/* ---- The cause ---- */

/* Returns in which direction the link failed, given that the successor missed heartbeats that were sent. The successor
 * has sent messages from its timeout on, so their arrival shows how the way back was. */
static const char *direction_of(const struct change *change, const struct note *silent, int64_t timeout_us)
{
    raft_id old_id = change->old->peer, next_id = change->next->peer;
    const struct note *back = find(change, old_id, NOTE_HEARD, next_id);
    const struct note *forth = find(change, next_id, NOTE_HEARD, old_id);
    int64_t margin_us = timeout_us / 2 + blur_us(change, old_id, next_id);
    if (forth != NULL && forth->at_us - silent->at_us < timeout_us / 10)
        return NULL; /* the successor may have stood still until its timeout, while the heartbeats waited for it */
    if (back != NULL && back->at_us - silent->at_us > margin_us)
        return "the network lost or held up messages both ways between it and its successor";
    if (back != NULL && forth != NULL && llabs(back->at_us - silent->at_us) < timeout_us / 2 &&
        forth->at_us - back->at_us > margin_us)
        return "the network lost or held up messages one way: it heard its successor, but was not heard";
    return "the network lost or held up its heartbeats";
}

/* Returns what the network did to a leader that sent its heartbeats in time, or NULL if that is not proven. Both ends
 * of the link must have run all the time. A process that starts later gets the heartbeats that have waited for it. */
static const char *network_reason(const struct change *change, int64_t timeout_us)
{
    if (change->next == NULL)
        return NULL;
    const struct note *unanswered = find(change, change->old->peer, NOTE_UNANSWERED, change->next->peer);
    const struct note *silent = find(change, change->next->peer, NOTE_SILENT, change->old->peer);
    if (unanswered == NULL || silent == NULL || silent->value_us == 0)
        return NULL;
    enum fate fate = fate_of(change, unanswered, timeout_us);
    if ((fate != FATE_UNKNOWN && fate != FATE_ABSENT) ||
        !has_run_since(change, change->next->peer, unanswered->at_us - timeout_us))
        return NULL;
    int64_t in_vain_us = silent->value_us - unanswered->value_us; /* how long the successor's answers were lost */
    if (in_vain_us >= timeout_us)
        return "the network lost or held up messages one way: its heartbeats arrived, but the answers did not";
    return in_vain_us < timeout_us / 2 ? direction_of(change, silent, timeout_us) : NULL;
}

/* Returns whether the connection closed while the old leader still led, and its process lives to tell of that. */
static bool was_reset(const struct change *change, const struct note *closed)
{
    const struct note *own = find(change, change->old->peer, NOTE_RESIGNED, change->old->peer);
    return own != NULL && closed->value_us == 1 && closed->at_us < own->at_us;
}

/* Returns the cause, unless it lies with the followers. NULL: none is proven. */
static const char *reason_of(const struct change *change, const struct note *resigned)
{
    raft_id id = change->old->peer, noticer = change->next && change->next->peer != id ? change->next->peer : ANY_NODE;
    enum resignation resignation = resigned != NULL ? resigned->resignation : RESIGNATION_NONE;
    if (find(change, ANY_NODE, NOTE_LINKS, id) != NULL)
        resignation = RESIGNATION_LINKS;
    if (find(change, ANY_NODE, NOTE_GAVE_WAY, id) != NULL)
        resignation = RESIGNATION_PRIORITY;
    const struct note *gave_way = find(change, id, NOTE_GAVE_WAY, id);
    if (gave_way != NULL && change->next != NULL && change->next->peer != gave_way->value_us)
        return "a hand-over to a voter with a higher priority failed";
    const struct note *sync = find(change, id, NOTE_SLOW_SYNC, 0);
    if (resignation == RESIGNATION_DISK && sync != NULL)
        return "its disk was slow: a write did not end within disk_stall_ms";
    if (REASONS[resignation] != NULL)
        return REASONS[resignation];
    const struct note *closed = find(change, noticer, NOTE_CLOSED, id);
    if (closed == NULL)
        return resignation == RESIGNATION_UNANSWERED ? network_reason(change, resigned->value_us) : NULL;
    if (resigned != NULL)
        return was_reset(change, closed) ? "its connection to a follower was reset, although its process ran on" : NULL;
    if (find(change, noticer, NOTE_RESTARTED, id) != NULL)
        return "its process ended, as by a kill or a crash: its connection closed, and it was started again";
    return "its connection closed suddenly: its process ended, or else the network reset the connection";
}

static bool has_stuck_link(const struct inquiry *inquiry, raft_id id)
{
    for (size_t i = 0; i < inquiry->count; i++)
        for (size_t j = 0; j < inquiry->testimonies[i]->diary.count; j++) {
            const struct note *note = &inquiry->testimonies[i]->diary.notes[j];
            if (note->kind == NOTE_STUCK && (note->peer == id || inquiry->testimonies[i]->id == id))
                return true;
        }
    return false;
}

static const char *what_is_known(const struct change *change, const struct note *resigned)
{
    raft_id id = change->old->peer;
    if (has_stuck_link(change->inquiry, id))
        return "it runs, but a link with it is stuck now, as the last lines say";
    if (resigned != NULL && find(change, ANY_NODE, NOTE_CLOSED, id) != NULL)
        return "a connection from it closed, although it ran on";
    if (resigned != NULL && resigned->resignation == RESIGNATION_UNANSWERED)
        return "it sent its heartbeats in time, but no majority answered";
    if (find(change, ANY_NODE, NOTE_SILENT, id) == NULL)
        return "the steps show all that is on record";
    if (resigned == NULL && find(change, ANY_NODE, NOTE_RESTARTED, id) != NULL)
        return "it fell silent, and was started again later";
    return testimony_of(change, id) == NULL ? "it fell silent, and does not answer now; ask again when it is back"
                                            : "it fell silent";
}

static void put_cause(struct mailraft_buffer *lines, const struct change *change)
{
    const struct note *resigned = find(change, ANY_NODE, NOTE_RESIGNED, change->old->peer);
    const char *reason = reason_of(change, resigned);
    struct missed missed = find_missed(change, resigned);
    int size = (int)missed.fates.size;
    const char *fates = (const char *)missed.fates.bytes;
    if (reason != NULL)
        buffer_print(lines, " because %s%s.", reason,
                     reason == REASONS[RESIGNATION_TRANSFER] ? wording_get()->transfer : "");
    else if (missed.count > 0 && missed.explained == missed.count)
        buffer_print(lines, " because it lost its majority: %.*s.", size, fates);
    else if (missed.seen > 0)
        buffer_print(lines, ", and the cause is unknown: %s (%.*s).", what_is_known(change, resigned), size, fates);
    else
        buffer_print(lines, ", and the cause is unknown: %s.", what_is_known(change, resigned));
    buffer_fini(&missed.fates);
}

/* When and how a node has lost the old leader, or that leader its majority. */
struct loss {
    raft_id id;
    int64_t at_us;   /* CLOCK_NEVER: it has noted none */
    bool is_certain; /* the leader itself has stopped working. Otherwise only this node may have been cut off */
};

/* A node that stands still notes its loss only when it wakes, so the beginning of the standstill counts. */
static struct loss loss_of(const struct change *change, const struct testimony *testimony)
{
    struct loss loss = {.id = testimony->id, .at_us = CLOCK_NEVER};
    for (const struct note *note = testimony->diary.notes; note < testimony->diary.notes + testimony->diary.count;
         note++) {
        bool is_end = (note->kind == NOTE_RESIGNED || note->kind == NOTE_CLOSED) && note->peer == change->old->peer;
        bool is_standstill =
            note->value_us > 0 && (note->kind == NOTE_STEP || note->kind == NOTE_PAUSED || note->kind == NOTE_STALLED);
        int64_t at_us = note->at_us - (is_standstill ? note->value_us : 0);
        if (note->term == change->old->term && (is_end || is_standstill || note->kind == NOTE_SILENT) &&
            at_us < loss.at_us)
            loss = (struct loss){testimony->id, at_us, is_end || testimony->id == change->old->peer};
    }
    return loss;
}

/* The outage begins with the old leader's own loss, or else when the last of its followers on record has lost it. */
static void put_outage(struct mailraft_buffer *lines, const struct change *change)
{
    const struct note *ended = verdict_witness(change->inquiry, change->next);
    struct loss began = {.id = NO_ONE, .at_us = CLOCK_NEVER};
    for (size_t i = 0; i < change->inquiry->count && began.id != change->old->peer; i++) {
        struct loss loss = loss_of(change, change->inquiry->testimonies[i]);
        bool has_followed = find(change, loss.id, NOTE_LEADER, change->old->peer) != NULL;
        if (has_followed && (began.id == NO_ONE || loss.id == change->old->peer || loss.at_us > began.at_us))
            began = loss;
    }
    if (began.at_us == CLOCK_NEVER || ended == NULL || ended->at_us - began.at_us < OUTAGE_LEAST_US)
        return;
    char time[DATE_TEXT_MAX];
    buffer_print(lines, " No leader for %.0f s from %s", (double)(ended->at_us - began.at_us) / 1e6,
                 date_format(began.at_us + clock_wall_us() - clock_now_us(), DATE_TIME_OF_DAY, time));
    if (!began.is_certain)
        buffer_print(lines, ", as seen by node %d", began.id);
    buffer_print(lines, ".");
}

static void put_sentence(struct mailraft_buffer *lines, const struct change *change)
{
    const struct note *old = change->old, *next = change->next;
    if (old == NULL) {
        buffer_print(lines, "Node %d was elected in term %" PRIu64 ", and no earlier leader is on record.\n",
                     next->peer, next->term);
        return;
    }
    raft_id follower_id = find_follower(change);
    if (next == NULL && !has_ended(change) && (follower_id != NO_ONE || reason_of(change, NULL) == NULL)) {
        buffer_print(lines, "This node has lost contact with node %d, the leader of term %" PRIu64, old->peer,
                     old->term);
        if (follower_id != NO_ONE)
            buffer_print(lines, ", but node %d still follows it.\n", follower_id);
        else
            buffer_print(lines, ", and knows of no successor.\n");
        return;
    }
    if (next == NULL)
        buffer_print(lines, "Node %d, the leader of term %" PRIu64 ", was lost with no known successor", old->peer,
                     old->term);
    else if (next->peer == old->peer)
        buffer_print(lines, "Node %d had to be elected again in term %" PRIu64, old->peer, next->term);
    else
        buffer_print(lines, "Node %d was replaced by node %d in term %" PRIu64, old->peer, next->peer, next->term);
    put_cause(lines, change);
    if (next != NULL)
        put_outage(lines, change);
    buffer_print(lines, "\n");
}

/* ---- The steps ---- */

struct step {
    raft_id id;
    const struct note *note;
    int repeats; /* later steps that this one stands for */
};

static int compare_steps(const void *left, const void *right)
{
    const struct step *one = left, *other = right;
    if (one->note->at_us != other->note->at_us)
        return one->note->at_us < other->note->at_us ? -1 : 1;
    return one->id != other->id ? one->id - other->id : (int)(one->note - other->note);
}

/* A node that has just started knows no leader, and files its notes under term 0. They belong to the election of the
 * first leader that it then hears of. */
static bool belongs(const struct change *change, const struct diary *diary, const struct note *note)
{
    raft_term next_term = change->next != NULL ? change->next->term : 0;
    if (note->kind == NOTE_UNFIT || note->kind == NOTE_STUCK)
        return false;
    if (note->kind == NOTE_LEADER)
        return note->term == next_term;
    if (note->term != 0)
        return change->old != NULL && note->term == change->old->term;
    while (note < diary->notes + diary->count && note->kind != NOTE_LEADER)
        note++;
    return (note < diary->notes + diary->count ? note->term : 0) == next_term;
}

/* A candidate without a majority asks for pre-votes again and again. Keeps the first of each request and response, and
 * returns how many steps are left. */
static size_t fold_repeats(struct step *steps, size_t count)
{
    size_t kept = 0;
    for (const struct step *step = steps; step < steps + count; step++) {
        const char *text = step->note->text;
        struct step *same = strstr(text, " pre-vote") != NULL ? steps : steps + kept;
        while (same < steps + kept &&
               (same->id != step->id || strncmp(same->note->text, text, strcspn(text, ":") + 1) != 0))
            same++;
        if (same < steps + kept)
            same->repeats++;
        else
            steps[kept++] = *step;
    }
    return kept;
}

/* A diary has the log's words for a higher term, which name a type of message. It may also have dropped repeats. */
static void put_step(struct mailraft_buffer *lines, const struct step *step, int64_t before_us, int64_t wall_lead_us)
{
    char date[DATE_TEXT_MAX], sender[12];
    buffer_print(lines, "%s %+8.1f ms  node %d ",
                 date_format(step->note->at_us + wall_lead_us, DATE_MILLISECONDS, date),
                 (double)(step->note->at_us - before_us) / 1000, step->id);
    if (sscanf(step->note->text, "becomes a follower: higher term in %*s of %11s", sender) == 1)
        buffer_print(lines, "becomes a follower: node %s has a higher term\n", sender);
    else if (step->repeats > 0)
        buffer_print(lines, "%s (at least %d times)\n", step->note->text, step->repeats + 1);
    else
        buffer_print(lines, "%s\n", step->note->text);
}

static void put_steps(struct mailraft_buffer *lines, const struct change *change)
{
    struct step *steps = memory_new(change->inquiry->count * DIARY_NOTES_MAX * sizeof *steps);
    size_t count = 0;
    for (size_t i = 0; i < change->inquiry->count; i++) {
        const struct testimony *each = change->inquiry->testimonies[i];
        for (size_t j = 0; j < each->diary.count; j++)
            if (belongs(change, &each->diary, &each->diary.notes[j]))
                steps[count++] = (struct step){each->id, &each->diary.notes[j], 0};
    }
    qsort(steps, count, sizeof *steps, compare_steps);
    count = fold_repeats(steps, count);
    int64_t wall_lead_us = clock_wall_us() - clock_now_us();
    for (size_t i = 0; i < count; i++)
        put_step(lines, &steps[i], steps[i > 0 ? i - 1 : 0].note->at_us, wall_lead_us);
    memory_free(steps);
}

static void put_change(struct mailraft_buffer *lines, const struct inquiry *inquiry)
{
    const struct note *newest = verdict_leader_before(inquiry, inquiry->term != 0 ? inquiry->term + 1 : UINT64_MAX);
    if (newest == NULL || newest->term < inquiry->term) {
        buffer_print(lines, "No leader%s is on record.\n", inquiry->term != 0 ? " of that term" : "");
        return;
    }
    struct change change = {inquiry, newest, NULL};
    if (inquiry->term != 0 || !is_gone(&change))
        change = (struct change){inquiry, verdict_leader_before(inquiry, newest->term), newest};
    if (change.old == NULL && verdict_witness(inquiry, newest) == NULL) { /* the steps would be those of a restart */
        buffer_print(lines, "Node %d was elected in term %" PRIu64 ", but that election is not on record.\n",
                     newest->peer, newest->term);
        return;
    }
    put_sentence(lines, &change);
    put_steps(lines, &change);
}

/* ---- The present ---- */

/* Returns whether one of the first `count` diaries has a note about the same unfit member, or the same stuck link. */
static bool is_reported(const struct inquiry *inquiry, size_t count, const struct note *finding)
{
    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < inquiry->testimonies[i]->diary.count; j++) {
            const struct note *note = &inquiry->testimonies[i]->diary.notes[j];
            if (note->kind == finding->kind &&
                (note->kind == NOTE_UNFIT ? note->peer == finding->peer : strcmp(note->text, finding->text) == 0))
                return true;
        }
    return false;
}

static void put_findings(struct mailraft_buffer *lines, const struct inquiry *inquiry, enum note_kind kind)
{
    for (size_t i = 0; i < inquiry->count; i++)
        for (size_t j = 0; j < inquiry->testimonies[i]->diary.count; j++) {
            const struct note *note = &inquiry->testimonies[i]->diary.notes[j];
            if (note->kind == kind && !is_reported(inquiry, i, note))
                buffer_print(lines, "Node %d %s.\n", inquiry->testimonies[i]->id, note->text);
        }
}

void verdict_put(struct mailraft_buffer *lines, const struct inquiry *inquiry)
{
    put_change(lines, inquiry);
    if (inquiry->leaderless)
        put_findings(lines, inquiry, NOTE_UNFIT);
    put_findings(lines, inquiry, NOTE_STUCK);
}
