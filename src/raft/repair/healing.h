/* healing.h - what a node does about damage to its log or its snapshot. The ideas are those of Alagappan and others,
 * "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018). All of it needs FORMAT_HEALING.
 *
 * Applied:   if the state machine has got the damaged entries, or the snapshot is damaged while the node runs, the node
 *            writes a new snapshot from its memory. Then its log begins behind the damage.
 * Debt:      otherwise its log ends before the first entry that it cannot read, and the last entry that it had becomes
 *            its debt. A node with a debt does not stand, and votes only for a log that is as up to date as the debt.
 *            So it never helps to elect a leader that lacks what it once acknowledged. It acknowledges only what it
 *            has, and a leader starts over with it when it rejects a heartbeat.
 * Paid:      the debt ends when the node's durable log is as up to date as the debt, and for no other reason. A leader
 *            brings that about as for any follower that is behind. Without a leader, the members complete one another's
 *            logs (rescue.h). Until then each frame repeats the debt, because new frames hide the damage.
 * Unbounded: a node that has lost the end of its log may have had any entry up to its term, unless it has stopped
 *            cleanly (storage/end_mark.h). Its debt gets a bound when a leader names its own last entry, in a heartbeat
 *            that it made for this process of the node. That leader has every committed entry, and every entry that it
 *            has sent before. A bound is ignored if the process has meanwhile lost a later entry.
 *            For the same reason, a candidate that has led the debt's term in its present process gets the vote.
 * Two:       of two voters, each has every committed entry. So a damaged one votes for the other in spite of its debt,
 *            if the candidate knows that no other set of voters can have committed anything.
 * Threads:   the server's thread only. */
#ifndef RAFT_HEALING_H
#define RAFT_HEALING_H

#include "base/letter.h"
#include "raft/repair/doubt.h"

struct server;

/* Damage to this node's files, and how far it is healed. */
struct healing {
    struct log_standing standing; /* as the scribe was last told, or has found it */
    int64_t noted_us;             /* when it was last told of a commit */
    struct remnant remnant;       /* only with a debt */
    struct doubt doubt;
    raft_id source_id;    /* the member whose entries we took last, and ask again when they are durable; 0: none */
    raft_index log_index; /* the files have damage up to this entry, which a snapshot will replace; 0: none */
    raft_index unreadable_index; /* entries up to here may be lost to it, but are applied; 0: none */
    raft_index snapshot_index;   /* the snapshot with this last entry is damaged; 0: none */
    int64_t since_us;            /* when the present damage was found; 0: there is none */
    struct entry_id led;         /* the last entry of the last term that this process has led; zeros: not known */
    struct entry_id given_up;    /* the most up-to-date entry that this process has cut off for damage; zeros: none */
    uint64_t found;              /* how often damage was found since the start */
};

/* Takes over the damage that was found at the start. */
void healing_begin(struct server *server, struct storage_opened *opened);

/* Keeps the frames' standing up to date, ends a debt, and replaces damage by a snapshot. Called between any two
 * letters. */
void healing_go_on(struct server *server);

struct entry_id healing_debt(const struct server *server); /* the debt or the doubt, whichever is later; zeros: none */
bool healing_has_debt(const struct server *server);        /* or a doubt */
bool healing_is_due(const struct server *server);          /* it has a debt, or waits for a snapshot */

/* Returns whether no file of the log may be removed, because it may hold the only copies of entries. */
bool healing_keeps_remnant(const struct server *server);

/* ---- Damage that is found while the node runs. Without a way to heal it, the server fails. ---- */

/* The present letter is a LETTER_ENTRIES_READ, which may report damage. A leader may step down. */
void healing_read(struct server *server);

/* Notes damage in a run of the catalog. Does nothing if the log no longer has that run. */
void healing_found_in_log(struct server *server, const struct run *place, const struct mailraft_error *damage);

/* Notes damage in the snapshot that ends with this entry. Does nothing if that is not the newest one any more. */
void healing_found_in_snapshot(struct server *server, raft_index index, const struct mailraft_error *damage);

/* ---- Elections ---- */

/* Returns whether our debt forbids a vote for the candidate that sent this request. */
bool healing_objects(const struct server *server, const struct message *request);

/* Returns whether we, as a candidate, certainly have every committed entry, because we are one of two voters. */
bool healing_has_all(const struct server *server);

/* Returns whether our log ends with the last entry of a term that this process has led. */
bool healing_has_whole_term(const struct server *server);
void healing_led(struct server *server); /* we have just stopped leading */

/* ---- Heartbeats ---- */

/* Names our last entry in a heartbeat, if that follower is damaged. */
void healing_bound_debt(const struct server *server, int position, struct message *heartbeat);
void healing_heard(struct server *server); /* the message is a heartbeat of our leader */

#endif
