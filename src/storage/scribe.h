/* scribe.h - the thread that owns the data folder: its identity, lock and ballot, and the replicated log (segment.h).
 *
 * Letters:   the functions that ask for something return at once. The answers go to the control lane of `answers`, in
 *            the order of the requests, unless some of them have to wait for room:
 *
 *                scribe_start         LETTER_STORAGE_OPENED   with all that the folder contains, which is durable
 *                scribe_save_ballot   LETTER_BALLOT_SAVED     term and vote are durable
 *                scribe_save_entries  LETTER_ENTRIES_SAVED    the log is durable up to the entry place.last
 *                scribe_save_uuid     LETTER_UUID_SAVED       the cluster's uuid is durable
 *                scribe_begin_file    LETTER_FILE_BEGUN       no later entry goes into a file before place.file
 *                scribe_test_sync     LETTER_SYNC_TESTED      the disk has completed a sync
 *                scribe_close         LETTER_SCRIBE_ENDED     always the last letter
 *
 * Entries:   requests that wait on the pile together are written as one frame, with one sync, up to about 1 MiB. A
 *            request that replaces entries begins another frame, and so do a new term and the end of a segment. Each
 *            frame gets one answer, with the number of the last request that has entries in it. So a request may share
 *            its answer with others, and a large one may get several.
 * Witness:   a frame without entries (segment.h). The scribe writes one if there is no other frame for 20 ms, and at
 *            scribe_close(). It writes two in a row only after scribe_set_standing().
 * End mark:  follows each frame, after the answer (end_mark.h). It is synced only when no frame has come for 250 ms,
 *            so that commits need no second sync. scribe_close() makes it final.
 * Room:      the next segment is made ahead of need. If this fails, mostly because the disk is full, the scribe tries
 *            again every second. Until it succeeds, only the rest of the current segment is left. When that is used up,
 *            entries wait, but the scribe still saves ballots, which need no room. A LETTER_ROOM, in the inner lane of
 *            `answers`, reports each change of the room that is left.
 * Failures:  any other failure is reported by a LETTER_FAILED. Then the scribe ignores all requests except
 *            scribe_close(). It writes no log lines itself.
 * Errors:    those of folder.h and recovery.h until LETTER_STORAGE_OPENED. Later STORAGE_ERROR or FULL_ERROR, or
 *            DAMAGED_ERROR if the next segment is not what was made. The messages name the file.
 * Threads:   any thread may call these functions. Only the scribe's own thread and its file maker (file_maker.h) touch
 *            the disk. */
#ifndef STORAGE_SCRIBE_H
#define STORAGE_SCRIBE_H

#include "base/disk.h"
#include "base/pile.h"
#include "storage/archive.h"
#include "storage/identity.h"
#include "storage/recovery.h"

#define SCRIBE_WITNESS_US 20000
#define SCRIBE_MARK_US    250000
#define SCRIBE_RETRY_US   1000000 /* pause before the scribe tries again to get room on the disk */

struct scribe;

struct scribe_settings {
    char data_dir[DISK_PATH_MAX]; /* absolute */
    raft_id id;
    char cluster_name[CLUSTER_NAME_MAX];
    uint64_t memory_bytes;         /* for folder_note_memory() */
    const struct members *members; /* of the config, for addresses.h; borrowed. NULL: none are noted */
    int32_t pid;                   /* of this process; shown to others that find the folder locked */
    uint64_t segment_bytes;        /* the largest size of a segment, unless an entry needs more */
    size_t entry_bytes_max;        /* each segment but the first has room for an entry of this size */
    uint64_t segment_bytes_min;    /* a lack of space makes no segment smaller than this */
    size_t cache_bytes;            /* how many bytes of the newest entries come with LETTER_STORAGE_OPENED */
    struct healers healers;
    /* Tries to replace a damaged snapshot if the node has no other members, before the log is read. May be NULL. */
    bool (*repair_snapshot)(const char *data_dir, struct entry_id damaged, struct mailraft_error *err);
    struct archive_limits archive;
};

/* Starts the thread, which opens the data folder or makes it. answers: borrowed until scribe_join() returns, or for
 * ever after scribe_abandon(). Raises SERVER_ERROR if no thread can be started. */
struct scribe *scribe_start(const struct scribe_settings *settings, struct pile *answers, struct mailraft_error *err);

/* Asks for a term and vote to be made durable. number: larger than that of any earlier ballot. */
void scribe_save_ballot(struct scribe *scribe, uint64_t number, struct ballot ballot);

/* Asks for the offset to be made durable, before the entries of later requests. There is no answer. */
void scribe_save_offset(struct scribe *scribe, struct clock_offset offset);

/* Works like scribe_save_offset(). But if the last such request still waits, changes the offset in that request
 * instead. So the caller may call faster than the disk syncs. */
void scribe_merge_offset(struct scribe *scribe, struct clock_offset offset);

/* Asks for a write and a sync that change nothing. They take as long as those of a vote. */
void scribe_test_sync(struct scribe *scribe);

/* Asks for the mark `contradicted` (folder.h). There is no answer. */
void scribe_mark_contradicted(struct scribe *scribe);

void scribe_note_addresses(struct scribe *scribe); /* those of the settings (addresses.h). There is no answer */

/* Asks for entries to be made durable. Takes over the batch, which is not empty. If N is the last index asked for so
 * far, the batch begins with N+1. A smaller index means that it replaces the entry with that index and all after it.
 * number: larger than that of any earlier batch. commit_index: of the log with these entries. */
void scribe_save_entries(struct scribe *scribe, uint64_t number, struct batch *entries, raft_index commit_index);

/* Sets what the frames of later requests say about the whole log. If there are none, a witness says it. The standing
 * is that of the log with all entries that were asked for so far. There is no answer. */
void scribe_set_standing(struct scribe *scribe, struct log_standing standing);

/* Says how much of the disk the next snapshot may need. No file of the log is made that would take this space. */
void scribe_spare(struct scribe *scribe, uint64_t bytes);

/* Lets the log begin anew: the entries of the next request follow one of this index and term, which a durable snapshot
 * holds. All entries before it do not count any more. There is no answer. */
void scribe_begin_anew(struct scribe *scribe, raft_index index, raft_term term);

/* Asks for the log to continue in the next segment, unless the present one has no entries. The answer names the segment
 * that is in use then, or 0 if there is no room for another, and the last entry so far. That segment has a durable
 * witness, so the log may begin there once a snapshot holds that entry. */
void scribe_begin_file(struct scribe *scribe);

/* Asks for the cluster's uuid to be written to the identity. */
void scribe_save_uuid(struct scribe *scribe, const struct cluster_uuid *uuid);

/* Asks the scribe to end after all earlier requests, except those that wait for room. There must be no later ones. */
void scribe_close(struct scribe *scribe);

void scribe_join(struct scribe *scribe); /* frees the scribe; call it after LETTER_SCRIBE_ENDED */

/* Leaves a scribe alone that hangs in a system call. Nothing that it uses may be freed, because it may go on. */
void scribe_abandon(struct scribe *scribe);

#endif
