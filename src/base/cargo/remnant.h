/* remnant.h - the log that a node had before a part of it was damaged.
 *
 * A node's log ends before the first entry that it cannot read. The entries behind that hole may be the only copies in
 * the cluster, so they stay in their files. The remnant says where they are, until the log is whole again
 * (raft/repair/healing.h). It has a run for each hole, too, because entries beside a bad block can still be read there.
 *
 * Threads:   only the owner's thread uses a remnant. */
#ifndef BASE_REMNANT_H
#define BASE_REMNANT_H

#include "base/cargo/catalog.h"
#include "base/cargo/terms.h"

/* All zeros: there is none. */
struct remnant {
    bool exists;
    struct terms terms; /* of all entries, including those in holes */
    struct catalog catalog;
    struct entry_id committed; /* the last one that the node knew to be committed */
};

/* Makes the remnant a copy of a log that is about to be cut. An existing one stays, because it reaches further. */
void remnant_begin(struct remnant *remnant, const struct terms *terms, const struct catalog *catalog);
void remnant_fini(struct remnant *remnant); /* leaves all zeros */

/* Notes that one of its entries is committed. */
void remnant_note_commit(struct remnant *remnant, raft_index index);

/* Lets the remnant end with the entry `last`, which a frame behind a hole follows. earlier: the last entry of an
 * earlier term, or any entry of the same term before it. hole: where the missing frames are; its indexes are ignored.
 * If these two entries do not tell the terms in the hole, the remnant begins anew behind `last`. */
void remnant_bridge(struct remnant *remnant, struct entry_id last, struct entry_id earlier, struct run hole);

/* Lets the remnant point to other copies of its entries, because the old ones may be in a hole. Only the copies up to
 * the last entry that both have count. They may reach back before the remnant's beginning. */
void remnant_mend(struct remnant *remnant, const struct remnant *copies);

/* Does the same as remnant_begin(). But an existing remnant then points to the log's copies of the entries first to
 * last, as in remnant_mend(). The log must have these entries on the disk. first > last: there are none. */
void remnant_keep(struct remnant *remnant, const struct terms *terms, const struct catalog *catalog, raft_index first,
                  raft_index last);

#endif
