/* diary.h - a node's notes about the last changes of leader. The server writes them (raft/report/evidence.h), and the
 * watcher compares those of all nodes. A diary is lost when its process ends.
 *
 * Terms:     a note is filed under the term of the leader whose end it may explain. So an election is filed under the
 *            term of the leader before it.
 * Bounds:    a full diary forgets its oldest term as a whole. A long election keeps its first and its last steps.
 * Format:    notes follow one another. Each has kind, resignation and peer as u32, then term, age and value as u64,
 *            all little-endian, and then its text in NOTE_TEXT_MAX bytes. Older programs refuse a diary with a kind
 *            above NOTE_PLAIN_LAST. So such a note is written as a NOTE_STEP, and its resignation says how far its kind
 *            is above that one. A reader that does not know the kind takes the note for a step.
 * Threads:   the functions work on the caller's data only. */
#ifndef BASE_DIARY_H
#define BASE_DIARY_H

#include "base/buffer.h"
#include "base/cargo/message.h"

#define NOTE_TEXT_MAX     124 /* with the final zero */
#define NOTE_BYTES        (36 + NOTE_TEXT_MAX)
#define DIARY_NOTES_MAX   256
#define DIARY_BYTES_MAX   (DIARY_NOTES_MAX * NOTE_BYTES)
#define FIGURES_BYTES_MAX 16384 /* of the figures that may travel with a diary, with their final zero */

enum note_kind {
    NOTE_STEP,       /* only its text matters; value: for how long this node has just stood still, or 0 */
    NOTE_LEADER,     /* the peer, which may be this node, leads the term */
    NOTE_RESIGNED,   /* the peer, which may be this node, gave up the lead; value: our minimum election timeout */
    NOTE_HANDOVER,   /* a candidate was told to stand */
    NOTE_UNANSWERED, /* the peer stopped answering us; value: the cluster's time of the last heartbeat answered */
    NOTE_SILENT,     /* the peer's heartbeats stopped; value: the cluster's time of the last one, or 0 if they had been
                      * irregular, or if this node was late itself */
    NOTE_HEARD,      /* a message of the peer ended a silence */
    NOTE_CLOSED,     /* the connection of the peer closed while it or this node led; value: 1 if it led, and its
                      * heartbeats had been regular */
    NOTE_RESTARTED,  /* the peer has a new process, and the old one was last heard in this term */
    NOTE_SLOW_SYNC,  /* value: how long it took */
    NOTE_PLAIN_LAST = NOTE_SLOW_SYNC,
    NOTE_PAUSED,   /* this node did not lead, and a signal had stopped it; value: for how long, at most */
    NOTE_STALLED,  /* like NOTE_PAUSED, but the reason is unknown */
    NOTE_ABSENT,   /* the peer had stopped answering us long before our majority did */
    NOTE_UNLISTED, /* the answers of the peer did not count, because the cluster does not list its data folder */
    NOTE_UNFIT, /* the peer cannot help to elect a leader at present (raft/report/fitness.h); peer 0: too many cannot */
    NOTE_LINKS, /* the peer gave up the lead because of stuck links, and the text names one. Its NOTE_RESIGNED has
                    * RESIGNATION_UNKNOWN, because older programs refuse a diary with RESIGNATION_LINKS */
    NOTE_STUCK, /* a link with the peer is stuck at present, and the text names it */
    /* The peer gave up the lead for a higher priority. value: the successor's id, if the peer is this node. Its
     * NOTE_RESIGNED is like that of NOTE_LINKS. */
    NOTE_GAVE_WAY,
    NOTE_KIND_LAST = NOTE_GAVE_WAY
};

struct note {
    enum note_kind kind;
    enum resignation resignation; /* NOTE_RESIGNED only */
    raft_id peer;                 /* 0: none */
    raft_term term;
    int64_t at_us; /* by the clock of the process that holds the note */
    int64_t value_us;
    char text[NOTE_TEXT_MAX]; /* the rest of a sentence that begins like "node 3 " */
};

struct diary { /* all zeros: empty */
    size_t count;
    struct note *notes; /* in the order in which they were added */
};

void diary_fini(struct diary *diary);                           /* the diary is empty afterwards */
void diary_copy(struct diary *copy, const struct diary *diary); /* the copy must be empty */
void diary_add(struct diary *diary, struct note note, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Removes the notes of a term up to a time, because its leader has outlasted them. Notes about who led or resigned
 * stay. A note about this node's standstill stays a second longer, because the heartbeats that have piled up during it
 * do not prove that the leader has outlasted it. */
void diary_dismiss(struct diary *diary, raft_term term, int64_t until_us);

/* Returns the first note that matches, or NULL. */
const struct note *diary_find(const struct diary *diary, enum note_kind kind, raft_term term, raft_id peer);

void diary_write(const struct diary *diary, int64_t now_us, struct mailraft_buffer *bytes);

/* Replaces the notes by those in `bytes`, which were written at written_us by our clock. Returns false, and leaves the
 * diary empty, if the bytes are not valid. */
bool diary_read(struct diary *diary, int64_t written_us, const struct mailraft_buffer *bytes);

#endif
