/* room.h - how much room the members' disks have for the log, and what a leader therefore refuses.
 *
 * Each member makes the next file of its log ahead of need. While it cannot, it is short of room: only the rest of the
 * present file is left (storage/scribe.h). It tells the leader when it acknowledges entries or heartbeats.
 *
 * The majority's room counts, because without a majority nothing is committed. If it is short, the leader refuses what
 * makes the state grow, and later everything, so that the last of the room is left for elections. A leader that is
 * short alone hands over to a member with more room (succession.h). It refuses everything only if it has nearly no room
 * left and has found no successor. A follower that is short alone is no reason to refuse anything: it keeps voting, and
 * catches up later. */
#ifndef RAFT_ROOM_H
#define RAFT_ROOM_H

#include "mailraft/machine.h"

struct server;

struct room {
    enum mailraft_room own;     /* of our own disk ... */
    int64_t own_since_us;       /* ... and since when */
    enum mailraft_room clients; /* leader: what clients may write ... */
    int64_t clients_since_us;   /* ... and when that last changed; 0: never */
    enum mailraft_room least;   /* among the voters that answer the leader. Heartbeats carry it */
};

/* Notes the present LETTER_ROOM, which is about our own disk, and logs it. */
void room_note(struct server *server);

/* Notes what the leader says in the present heartbeat. */
void room_heard(struct server *server);

/* Notes what a follower says in the present RESPONSE_APPEND_ENTRIES. */
void room_answered(struct server *server);

/* Decides what a leader refuses, and logs a change. The leader also calls this at each heartbeat, because members may
 * have fallen silent. */
void room_decide(struct server *server);

#endif
