/* snapshot_keeper.h - the thread that owns the snapshots' files (snapshot.h): it writes those of this node, writes
 * those that come from the leader, and reads them for other members.
 *
 * Own:       the applier gives each portion of the state to keeper_write(). The keeper answers each with a
 *            LETTER_PORTION_SAVED in the control lane of the applier's pile, so that the applier can limit how many are
 *            on their way.
 * Received:  the leader's snapshot comes in parts, which keeper_save_part() adds to a file in order. The keeper answers
 *            each with a LETTER_PART_SAVED, which says where the next part begins. That is the beginning of the file if
 *            the keeper has no part of this snapshot yet. If a part cannot be written, a LETTER_SNAPSHOT_SAVED with the
 *            reason comes instead. A complete file is read and checked as a whole before it counts.
 * Durable:   a LETTER_SNAPSHOT_SAVED to the server says that a snapshot of either kind is durable under its name, and
 *            that all older ones are gone. If that failed, it says why. The file is removed then, and the node goes on.
 * Sent:      keeper_read_part() is answered by a LETTER_PART_READ. The keeper leaves the file open. So it can go on
 *            sending a snapshot after a newer one has replaced it. Each transfer has an open file of its own, because
 *            two snapshots may have the same index and yet differ in their bytes. No transfer ever ends another.
 * Fetched:   keeper_fetch() does the same for a client, and is answered by a LETTER_FETCHED. A transfer that is one too
 *            many is refused. A fetch without an asker says that its client has left, and gets no answer. The transfers
 *            of that client then make room for others. Those without a converter stay open under a higher limit,
 *            because a new connection may go on with them. A fetch of the log needs no transfer.
 * Room:      old files of the archive (archive.h) are removed before a snapshot would fill the disk.
 * Pins:      are made before a snapshot is published (archive_pins.h). machine_pins: see raft/settings.h.
 * Scrub:     each LETTER_SCRUB checks the next portions of the newest snapshot, past the kernel's cache, and comes back
 *            as a LETTER_SCRUBBED. The check is done as soon as a newer snapshot has replaced the file.
 * Stalled:   a transfer in either direction is given up after a minute without a part.
 * End:       LETTER_KEEPER_ENDED is the last letter, after keeper_close().
 * Threads:   any thread may call these functions. Only the keeper's thread changes the files. Other threads may
 *            read them: for example, the applier loads a snapshot. */
#ifndef STORAGE_SNAPSHOT_KEEPER_H
#define STORAGE_SNAPSHOT_KEEPER_H

#include "base/disk.h"
#include "base/pile.h"

struct snapshot_keeper;

/* Starts the thread. answers: the server's pile, borrowed until keeper_join() returns, or for ever after
 * keeper_abandon(). Raises SERVER_ERROR if no thread can be started. */
struct snapshot_keeper *keeper_start(const char *data_dir, const struct machine_pins *machine_pins,
                                     struct pile *answers, struct mailraft_error *err);

/* Adds a portion of this node's snapshot. snapshot: its description, with the first portion; otherwise NULL. failure:
 * the snapshot is given up for this reason; otherwise NULL. Takes over snapshot, bytes and failure. */
void keeper_write(struct snapshot_keeper *keeper, struct pile *applier, struct snapshot *snapshot,
                  struct mailraft_buffer *bytes, bool last, bool rests, struct mailraft_error *failure);

/* Adds a part of the leader's snapshot, whose bytes are moved out of `part`. */
void keeper_save_part(struct snapshot_keeper *keeper, struct part *part);

/* Asks for the part at part->offset of the snapshot that it names. index 0: of the newest one, from the beginning.
 * follower: its position among the server's peers. yields: the transfer ends as soon as a newer snapshot has replaced
 * the file, so that its space is freed. */
void keeper_read_part(struct snapshot_keeper *keeper, uint64_t number, int follower, const struct part *part,
                      bool yields);

/* Asks for a part for a client. The answer goes to fetch->asker, with this number. */
void keeper_fetch(struct snapshot_keeper *keeper, uint64_t number, const struct fetch *fetch);

/* Checks the whole newest snapshot, before any later portion can replace it. Only damage is answered, by a
 * LETTER_SNAPSHOT_BAD. */
void keeper_check(struct snapshot_keeper *keeper);

void keeper_scrub(struct snapshot_keeper *keeper, struct letter *step); /* takes over a LETTER_SCRUB */

void keeper_close(struct snapshot_keeper *keeper);   /* ends the thread; what is not complete is given up */
void keeper_join(struct snapshot_keeper *keeper);    /* frees the keeper; call it after LETTER_KEEPER_ENDED */
void keeper_abandon(struct snapshot_keeper *keeper); /* leaves a thread alone that hangs, as scribe_abandon() does */

#endif
