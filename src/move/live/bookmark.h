/* bookmark.h - the key in database 0 of a target that says how far it has followed its source (follow.h).
 *
 *     "copying:MOVER:NUMBER"    the target has a part of the first copy. Each attempt has a text of its own
 *     "PLACE CHOICE"            it follows one server. CHOICE is a checksum of the options that choose keys
 *     "PLACE... LAYOUT CHOICE"  it follows several shards. LAYOUT is as in struct shards
 *     "failed"                  the sides differ, because a command has failed, a slot has moved, or copies overlapped
 *     "switching"               all commands are applied, and the expiries are being released (holding.h)
 *
 * A PLACE is "HISTORY OFFSET DATABASE", or "HISTORY OFFSET DATABASE+DONE". Checksums are hexadecimal. Behind CHOICE may
 * follow "/EVICTIONS", then "@LAYOUT" for a single shard of a Cluster, and then "~SIGNATURE", which only makes the text
 * differ. If the target has caches, EVICTIONS is "COUNT,MOVED,DATABASE=COUNT,...", as in struct evictions. */
#ifndef MOVE_LIVE_BOOKMARK_H
#define MOVE_LIVE_BOOKMARK_H

#include "move/capacity.h"

#define OWN_PREFIX   "mailraft-move:" /* of all keys that the mover keeps for itself */
#define BOOKMARK_KEY OWN_PREFIX "bookmark"

/* A place in the stream of commands that a Redis sends to its replicas. */
struct place {
    char history[41]; /* the replication id */
    int64_t offset;   /* of the last byte before this place */
    int64_t database; /* that is selected there */
    int64_t done;     /* the target has this many pieces of the next command or transaction already (portion.h) */
};

/* Begins as zeros. */
struct bookmark {
    char *text;           /* as the target has it; "": it has none */
    struct place *places; /* one for each shard */
    size_t count;         /* 0: the text has no places */
    uint64_t layout, choice;
    struct evictions evictions; /* the target's counts before the first copy */
};

/* Reads the bookmark, and leaves database 0 selected. After an error of the remote, the text is empty. */
void bookmark_read(struct bookmark *bookmark, struct remote *target);
void bookmark_parse(struct bookmark *bookmark, struct text text);
void bookmark_set_text(struct bookmark *bookmark, struct text text); /* leaves the other fields as they are */

/* These two write the text for the other fields, and return it. It is valid until `out` changes. */
const char *bookmark_format(const struct bookmark *bookmark, struct mailraft_buffer *out);
const char *bookmark_sign(const struct bookmark *bookmark, int64_t signature, struct mailraft_buffer *out);

/* Returns whether the places belong to this many shards, with this layout. */
bool bookmark_fits(const struct bookmark *bookmark, size_t count, uint64_t layout);

bool bookmark_is(const struct bookmark *bookmark, const char *text);
bool bookmark_is_within_command(const struct bookmark *bookmark); /* `done` is not 0 in some place */
void bookmark_fini(struct bookmark *bookmark);

#endif
