#include "redis/verdict.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "base/clock.h"
#include "base/memory.h"

#define ANY_NODE NO_ONE

/* A change of leader. Both notes are of kind NOTE_LEADER. */
struct change {
    const struct inquiry *inquiry;
    const struct note *old;  /* NULL: no diary reaches back to it */
    const struct note *next; /* NULL: none is known */
};

/* The reasons for which a leader's own word is enough. */
static const char *const REASONS[RESIGNATION_LAST + 1] = {
    [RESIGNATION_STOP] = "it was told to stop, and handed over",
    [RESIGNATION_TRANSFER] = "an operator asked for it with RAFT TRANSFER",
    [RESIGNATION_REMOVED] = "it was being removed from the cluster",
    [RESIGNATION_WRONG_DATA] = "its data differed from that of the majority",
    [RESIGNATION_DISK_FULL] = "its disk ran out of room",
    [RESIGNATION_DISK] = "its disk did not answer within disk_stall_ms, and may still hang",
    [RESIGNATION_MACHINE] = "a command did not end within machine_stall_ms",
    [RESIGNATION_PAUSED] = "its process was paused by a signal",
    [RESIGNATION_STARVED] = "its processor was overloaded: it was ready to send heartbeats, but had to wait",
    [RESIGNATION_STALLED] = "it stood still and sent no heartbeats, for an unknown reason",
};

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

/* Returns the note about the newest leader before a term, or NULL. */
static const struct note *leader_before(const struct inquiry *inquiry, raft_term term)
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

/* Returns whether the old leader has resigned, or is missed and does not answer. */
static bool is_gone(const struct change *change)
{
    raft_id id = change->old->peer;
    if (find(change, ANY_NODE, NOTE_RESIGNED, id) || find(change, ANY_NODE, NOTE_RESTARTED, id))
        return true;
    return change->inquiry->leaderless && testimony_of(change, id) == NULL &&
           (find(change, ANY_NODE, NOTE_SILENT, id) || find(change, ANY_NODE, NOTE_CLOSED, id));
}

/* ---- The cause ---- */

/* Returns in which direction the link failed, given that the successor missed heartbeats that were sent. The successor
 * has sent messages from its timeout on, so their arrival shows how the way back was. */
static const char *direction_of(const struct change *change, const struct note *silent, int64_t timeout_us)
{
    raft_id old_id = change->old->peer, next_id = change->next->peer;
    const struct note *back = find(change, old_id, NOTE_HEARD, next_id);
    const struct note *forth = find(change, next_id, NOTE_HEARD, old_id);
    int64_t margin_us = timeout_us / 2 + testimony_of(change, old_id)->blur_us + testimony_of(change, next_id)->blur_us;
    if (back != NULL && back->at_us - silent->at_us > margin_us)
        return "the network lost or held up messages both ways between it and its successor";
    if (back != NULL && forth != NULL && llabs(back->at_us - silent->at_us) < timeout_us / 2 &&
        forth->at_us - back->at_us > margin_us)
        return "the network lost or held up messages one way: it heard its successor, but was not heard";
    return "the network lost or held up its heartbeats";
}

/* Returns what the network did to a leader that sent its heartbeats in time, or NULL if that is not proven. */
static const char *network_reason(const struct change *change, int64_t timeout_us)
{
    if (change->next == NULL)
        return NULL;
    const struct note *unanswered = find(change, change->old->peer, NOTE_UNANSWERED, change->next->peer);
    const struct note *silent = find(change, change->next->peer, NOTE_SILENT, change->old->peer);
    if (unanswered == NULL || silent == NULL || silent->value_us == 0)
        return NULL;
    int64_t in_vain_us = silent->value_us - unanswered->value_us; /* how long the successor's answers were lost */
    if (in_vain_us >= timeout_us)
        return "the network lost or held up messages one way: its heartbeats arrived, but the answers did not";
    return in_vain_us < timeout_us / 2 ? direction_of(change, silent, timeout_us) : NULL;
}

/* Returns the cause, or NULL if it is not proven. */
static const char *reason_of(const struct change *change, const struct note *resigned)
{
    raft_id id = change->old->peer, noticer = change->next && change->next->peer != id ? change->next->peer : ANY_NODE;
    enum resignation resignation = resigned != NULL ? resigned->resignation : RESIGNATION_NONE;
    const struct note *sync = find(change, id, NOTE_SLOW_SYNC, 0);
    if (resignation == RESIGNATION_DISK && sync != NULL)
        return "its disk was slow: a write did not end within disk_stall_ms";
    if (REASONS[resignation] != NULL)
        return REASONS[resignation];
    if (find(change, noticer, NOTE_CLOSED, id) == NULL)
        return resignation == RESIGNATION_UNANSWERED ? network_reason(change, resigned->value_us) : NULL;
    if (resigned != NULL)
        return NULL;
    if (find(change, noticer, NOTE_RESTARTED, id) != NULL)
        return "its process ended, as by a kill or a crash: its connection closed, and it was started again";
    return "its connection closed suddenly: its process ended, or else the network reset the connection";
}

static const char *what_is_known(const struct change *change, const struct note *resigned)
{
    raft_id id = change->old->peer;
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

static void put_sentence(struct mailraft_buffer *lines, const struct change *change)
{
    const struct note *old = change->old, *next = change->next;
    if (old == NULL) {
        buffer_print(lines, "Node %d was elected in term %" PRIu64 ", and no earlier leader is on record.\n",
                     next->peer, next->term);
        return;
    }
    if (next == NULL)
        buffer_print(lines, "Node %d, the leader of term %" PRIu64 ", was lost with no known successor", old->peer,
                     old->term);
    else if (next->peer == old->peer)
        buffer_print(lines, "Node %d had to be elected again in term %" PRIu64, old->peer, next->term);
    else
        buffer_print(lines, "Node %d was replaced by node %d in term %" PRIu64, old->peer, next->peer, next->term);
    const struct note *resigned = find(change, ANY_NODE, NOTE_RESIGNED, old->peer);
    const char *reason = reason_of(change, resigned);
    if (reason != NULL)
        buffer_print(lines, " because %s.\n", reason);
    else
        buffer_print(lines, ", and the cause is unknown: %s.\n", what_is_known(change, resigned));
}

/* ---- The steps ---- */

struct step {
    raft_id id;
    const struct note *note;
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
    if (note->kind == NOTE_LEADER)
        return note->term == next_term;
    if (note->term != 0)
        return change->old != NULL && note->term == change->old->term;
    while (note < diary->notes + diary->count && note->kind != NOTE_LEADER)
        note++;
    return (note < diary->notes + diary->count ? note->term : 0) == next_term;
}

static void put_step(struct mailraft_buffer *lines, const struct step *step, int64_t before_us, int64_t wall_lead_us)
{
    int64_t wall_ms = (step->note->at_us + wall_lead_us) / 1000;
    time_t seconds = (time_t)(wall_ms / 1000);
    struct tm parts;
    char date[40] = "";
    if (gmtime_r(&seconds, &parts) != NULL)
        strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%S", &parts);
    buffer_print(lines, "%s.%03dZ %+8.1f ms  node %d %s\n", date, (int)(wall_ms % 1000),
                 (double)(step->note->at_us - before_us) / 1000, step->id, step->note->text);
}

static void put_steps(struct mailraft_buffer *lines, const struct change *change)
{
    struct step *steps = memory_new(change->inquiry->count * DIARY_NOTES_MAX * sizeof *steps);
    size_t count = 0;
    for (size_t i = 0; i < change->inquiry->count; i++) {
        const struct testimony *each = change->inquiry->testimonies[i];
        for (size_t j = 0; j < each->diary.count; j++)
            if (belongs(change, &each->diary, &each->diary.notes[j]))
                steps[count++] = (struct step){each->id, &each->diary.notes[j]};
    }
    qsort(steps, count, sizeof *steps, compare_steps);
    int64_t wall_lead_us = clock_wall_us() - clock_now_us();
    for (size_t i = 0; i < count; i++)
        put_step(lines, &steps[i], steps[i > 0 ? i - 1 : 0].note->at_us, wall_lead_us);
    memory_free(steps);
}

void verdict_put(struct mailraft_buffer *lines, const struct inquiry *inquiry)
{
    const struct note *newest = leader_before(inquiry, inquiry->term != 0 ? inquiry->term + 1 : UINT64_MAX);
    if (newest == NULL || newest->term < inquiry->term) {
        buffer_print(lines, "No leader%s is on record.\n", inquiry->term != 0 ? " of that term" : "");
        return;
    }
    struct change change = {inquiry, newest, NULL};
    if (inquiry->term != 0 || !is_gone(&change))
        change = (struct change){inquiry, leader_before(inquiry, newest->term), newest};
    put_sentence(lines, &change);
    put_steps(lines, &change);
}
