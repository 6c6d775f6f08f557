/* verdict.h - explains a change of leader from the diaries of several nodes (base/cargo/diary.h).
 *
 * A cause is named only if notes show it. A missing note proves nothing, because a node may have forgotten it.
 * Threads:   the functions work on the caller's data only. */
#ifndef ADMIN_VERDICT_H
#define ADMIN_VERDICT_H

#include "base/cargo/diary.h"

/* A node's diary, with its times converted to our clock. */
struct testimony {
    raft_id id;
    int64_t asked_us; /* when we asked for it */
    int64_t blur_us;  /* its times may be wrong by this much */
    struct diary diary;
    raft_term term;                 /* the node's own */
    struct mailraft_buffer figures; /* a text with its final zero (survey.h); empty: it has sent none */
};

struct inquiry {
    raft_term term;  /* the term whose election is to be explained; 0: the last change */
    bool leaderless; /* this node reaches no leader */
    size_t count;
    const struct testimony *testimonies[MEMBERS_MAX + 1];
};

/* Keeps a RESPONSE_DIARY that arrived at arrived_us, with its bytes. The id becomes 0 if they are not valid. */
void testimony_take(struct testimony *testimony, const struct message *response, const struct mailraft_buffer *bytes,
                    int64_t arrived_us);
void testimony_fini(struct testimony *testimony);

/* Returns a NOTE_LEADER about the newest leader before a term, or NULL. */
const struct note *verdict_leader_before(const struct inquiry *inquiry, raft_term term);

/* Returns a note that was written during the election of this leader: its own, or else that of a vote for it. Returns
 * NULL if there is none. A follower's NOTE_LEADER dates no election, because the node may have started later. */
const struct note *verdict_witness(const struct inquiry *inquiry, const struct note *leader);

/* Appends a line with the cause and the length of a long outage, and then the steps. Without a leader, sentences follow
 * about the members that cannot help to elect one. The last sentences name the links that are stuck now. Each line ends
 * with a line feed. */
void verdict_put(struct mailraft_buffer *lines, const struct inquiry *inquiry);

#endif
