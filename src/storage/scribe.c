#include "storage/addresses.h"
#include "storage/scribe.h"

#include <assert.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "storage/appender.h"
#include "storage/file_maker.h"
#include "storage/folder.h"

/* No more requests are added to a frame that has this many bytes of entries. A larger frame would be faster to write.
 * But the log reader reads whole frames, even if a follower only gets a few entries at a time. */
#define GATHERED_BYTES_MAX (1024u * 1024)

/* A request to save entries, after its entries have been gathered. */
struct gathered_request {
    uint64_t number;
    raft_index last; /* index of its last entry */
};

/* Entries of several requests that follow one another. They are written as one frame if the segment has room. */
struct gathered {
    struct batch *entries;   /* NULL: none */
    size_t written;          /* how many of them are on disk; the others wait for the next segment */
    raft_index commit_index; /* of the last request */
    size_t count, room;
    struct gathered_request *requests;
};

/* Whether the segment after the current one is there. */
enum next_file {
    NEXT_FILE_ASKED_FOR, /* the file maker has not answered yet */
    NEXT_FILE_MADE,
    NEXT_FILE_FAILED /* the scribe asks again every SCRIBE_RETRY_US */
};

struct scribe {
    struct scribe_settings settings;
    struct pile *pile;        /* its own: requests in the inner lane, letters of the file maker in the control lane */
    struct pile *answers;     /* the server's */
    struct file_maker *maker; /* makes the next segment */
    struct thread thread;

    struct mutex mutex;           /* guards the next field, and the offset in that letter */
    struct letter *queued_offset; /* the last LETTER_SAVE_OFFSET, until the scribe begins with it; otherwise NULL */

    /* Only its own thread uses the rest. */
    size_t entry_bytes_max; /* the next segment gets room for such an entry; grows if a larger entry comes */
    size_t waiting_bytes;   /* as in struct file_needs */
    uint64_t spare_bytes;   /* of the disk, for the next snapshot */
    uint64_t surplus_bytes; /* from the file maker's last answer; UINT64_MAX: unknown */
    bool is_last_resort;    /* needs_last_resort() held for the last segment that was asked for, ... */
    bool has_used_margin;   /* ... and for the last one that was made */
    bool is_quiet;          /* the last segment was left before it was full, or the present one was made small */
    struct folder folder;
    struct appender appender;
    struct end_mark_file end_mark;
    enum next_file next_file;
    bool is_next_remade;     /* the next segment was damaged, and has been asked for again */
    bool is_next_aligned;    /* the next segment is known to have version 3 */
    bool maker_works;        /* the file maker owes an answer */
    uint64_t asked_offset;   /* in the current segment, when the next one was last asked for */
    enum mailraft_room room; /* as the server was told */
    struct gathered gathered;
    struct letter *delayed; /* requests that need room which is not there yet; each names the one before as `next` */
    int64_t retry_due_us;   /* when to try again to get room; CLOCK_NEVER: there is no need */
    int64_t witness_due_us; /* CLOCK_NEVER: the newest frame is a witness */
    int64_t mark_due_us;    /* when to sync the end mark, or to try again to make it; CLOCK_NEVER: there is no need */
    bool has_old_mark;      /* the file could not be opened at the start, and a slot may be final */
};

/* ---- Mail ---- */

static void answer(struct scribe *scribe, struct letter *letter)
{
    pile_put(scribe->answers, LANE_CONTROL, letter);
}

static void report_failure(struct scribe *scribe, const struct mailraft_error *err)
{
    struct letter *letter = letter_new(LETTER_FAILED);
    letter->error = memory_new(sizeof *err);
    *letter->error = *err;
    answer(scribe, letter);
}

/* ---- Room ---- */

/* While the next segment cannot be made, the rest of the current one is all the room that is left. A quarter of it is
 * for elections and for the time. So that a command on its way cannot take that, room for the largest one is kept, too.
 * In a small segment, that is another quarter at most: otherwise nothing could be deleted while one is used. */
static enum mailraft_room room_left(const struct scribe *scribe)
{
    const struct tail *tail = &scribe->appender.tail;
    uint64_t left = tail->header.size - tail->offset, quarter = (tail->header.size - SEGMENT_DATA_OFFSET) / 4;
    uint64_t kept = quarter + (quarter < scribe->entry_bytes_max ? quarter : scribe->entry_bytes_max);
    if (scribe->next_file != NEXT_FILE_FAILED)
        return scribe->has_used_margin ? MAILRAFT_ROOM_SHORT : MAILRAFT_ROOM_ENOUGH;
    return left > kept ? MAILRAFT_ROOM_SHORT : MAILRAFT_ROOM_LAST;
}

/* Tells the server if the room has changed. error: why the next segment could not be made, or NULL. Takes it over. */
static void tell_room(struct scribe *scribe, struct mailraft_error *error)
{
    enum mailraft_room room = room_left(scribe);
    if (room == scribe->room) {
        memory_free(error);
        return;
    }
    scribe->room = room;
    struct letter *letter = letter_new(LETTER_ROOM);
    letter->room = room;
    letter->error = error;
    pile_put(scribe->answers, LANE_INNER, letter);
}

/* Keeps a request until there may be more room. */
static void delay(struct scribe *scribe, struct letter *request)
{
    request->next = scribe->delayed;
    scribe->delayed = request;
}

/* Puts the delayed requests back on the pile, before all later ones. */
static void take_up_delayed(struct scribe *scribe)
{
    while (scribe->delayed != NULL) {
        struct letter *newest = scribe->delayed;
        scribe->delayed = newest->next;
        pile_put_back(scribe->pile, LANE_INNER, newest);
    }
}

/* Returns whether there is room for a witness, or a next segment. */
static bool has_room_for_witness(const struct scribe *scribe)
{
    return !appender_is_full(&scribe->appender) || scribe->next_file == NEXT_FILE_MADE;
}

/* Returns whether a request must wait for the next segment, because earlier entries do. Ballots overtake them, so that
 * the node can vote although its disk is full. LETTER_NO_MORE waits only for a segment that is being made. */
static bool must_wait(const struct scribe *scribe, const struct letter *request)
{
    bool waits = scribe->gathered.entries != NULL;
    if (request->kind == LETTER_NO_MORE)
        return scribe->next_file == NEXT_FILE_ASKED_FOR &&
               (waits || (scribe->witness_due_us != CLOCK_NEVER && !has_room_for_witness(scribe)));
    if (request->kind == LETTER_BEGIN_FILE)
        return scribe->next_file == NEXT_FILE_ASKED_FOR || (waits && scribe->next_file == NEXT_FILE_MADE);
    return waits && (request->kind == LETTER_SAVE_ENTRIES || request->kind == LETTER_BEGIN_ANEW ||
                     request->kind == LETTER_STANDING);
}

/* ---- The next segment ---- */

static bool is_small(const struct scribe *scribe)
{
    const struct segment_header *header = &scribe->appender.tail.header;
    return header->size < segment_size(header->number, scribe->settings.segment_bytes, 0);
}

/* One or two large entries can fill a segment that was made small for lack of space. Clients could then not even delete
 * anything. So the log moves on to another such segment at once, and the room stays short. */
static bool needs_last_resort(const struct scribe *scribe)
{
    return scribe->next_file == NEXT_FILE_FAILED && scribe->room == MAILRAFT_ROOM_LAST && is_small(scribe);
}

/* Asks the file maker for the next segment. Must not be called again before the answer has come. Otherwise the second
 * file would replace the first one, which may be in use by then. */
static void make_next_file(struct scribe *scribe)
{
    const struct tail *tail = &scribe->appender.tail;
    struct segment_header next = {
        .data_id = tail->header.data_id, .number = tail->header.number + 1, .is_aligned = tail->standing.is_aligned};
    assert(!scribe->maker_works);
    scribe->maker_works = true;
    scribe->asked_offset = tail->offset;
    scribe->is_last_resort = needs_last_resort(scribe);
    scribe->is_next_aligned = next.is_aligned;
    file_maker_make(scribe->maker, &next,
                    (struct file_needs){scribe->entry_bytes_max, scribe->settings.segment_bytes_min,
                                        scribe->spare_bytes, scribe->is_last_resort, scribe->waiting_bytes,
                                        scribe->is_quiet});
    scribe->waiting_bytes = 0;
}

static void ask_for_next_file(struct scribe *scribe)
{
    scribe->next_file = NEXT_FILE_ASKED_FOR;
    make_next_file(scribe);
}

/* Hurries the file maker if we wait for its segment, or have used half of a segment since we asked for it. The offset
 * alone says nothing, because a node may start in a segment that is nearly full. */
static void hurry_if_late(struct scribe *scribe)
{
    const struct tail *tail = &scribe->appender.tail;
    bool waits = scribe->gathered.entries != NULL || appender_is_full(&scribe->appender);
    if (scribe->maker_works && (waits || tail->offset - scribe->asked_offset >= tail->header.size / 2))
        file_maker_hurry(scribe->maker);
}

/* Handles a LETTER_FILE_MADE, and returns true. Returns false for any other letter. */
static bool handle_file_made(struct scribe *scribe, struct letter *letter)
{
    if (letter->kind != LETTER_FILE_MADE)
        return false;
    scribe->maker_works = false;
    scribe->surplus_bytes = letter->surplus_bytes;
    scribe->next_file = letter->error == NULL ? NEXT_FILE_MADE : NEXT_FILE_FAILED;
    if (letter->error != NULL)
        scribe->retry_due_us = clock_now_us() + SCRIBE_RETRY_US;
    else
        scribe->has_used_margin = scribe->is_last_resort;
    tell_room(scribe, letter->error);
    letter->error = NULL;
    letter_free(letter);
    take_up_delayed(scribe);
    return true;
}

/* Tries again to make the next segment, and to handle the delayed requests. */
static void try_again(struct scribe *scribe)
{
    scribe->retry_due_us = CLOCK_NEVER;
    if (scribe->next_file == NEXT_FILE_FAILED && !scribe->maker_works)
        make_next_file(scribe);
    take_up_delayed(scribe);
}

/* Promotes a segment that was made before the log became aligned. So recovery knows that the log can heal, even if the
 * current segment loses its headers. */
static bool promote_next_file(struct scribe *scribe, struct mailraft_error *err)
{
    if (scribe->next_file != NEXT_FILE_MADE || scribe->is_next_aligned || !scribe->appender.tail.header.is_aligned)
        return true;
    scribe->is_next_aligned = true;
    return appender_promote_next(&scribe->appender, scribe->settings.data_dir, err);
}

/* Goes on in the next segment, and asks for the one after it. In an aligned log, a next segment that has lost its
 * headers is made once more instead, because it holds nothing. */
static bool begin_next_file(struct scribe *scribe, struct mailraft_error *err)
{
    if (!appender_seal(&scribe->appender, err))
        return false;
    bool has_begun = appender_begin_file(&scribe->appender, scribe->settings.data_dir, err);
    if (!has_begun && (!scribe->appender.tail.standing.is_aligned || scribe->is_next_remade))
        return false;
    scribe->is_next_remade = !has_begun;
    ask_for_next_file(scribe);
    return true;
}

/* ---- The end mark ---- */

/* Gives up a file that could not be opened because the disk is full. The log goes on without it for a while. An old
 * mark stays until entries come, because a start without one would doubt the log. */
static bool postpone_mark(struct scribe *scribe, struct mailraft_error *err)
{
    scribe->mark_due_us = clock_now_us() + SCRIBE_RETRY_US;
    return error_is(err, &FULL_ERROR) && (scribe->has_old_mark || end_mark_remove(scribe->settings.data_dir, err));
}

/* Makes the file once the cluster allows it, and keeps the format in the identity up to date. If the disk is too full
 * for that, the next standing or the stop tries again. */
static bool make_mark(struct scribe *scribe, struct mailraft_error *err)
{
    const struct tail *tail = &scribe->appender.tail;
    if (!tail->standing.has_end_mark)
        return true;
    if (scribe->end_mark.file != NULL)
        return folder_note_format(&scribe->folder, tail->standing.format, err) || error_is(err, &FULL_ERROR);
    struct end_mark mark = appender_end_mark(&scribe->appender, false);
    /* The file comes first, because the format says that the folder must have it. */
    if (end_mark_open(&scribe->end_mark, scribe->settings.data_dir, &tail->header.data_id, &mark, err) &&
        disk_sync_folder(scribe->settings.data_dir, err) &&
        folder_note_format(&scribe->folder, tail->standing.format, err))
        return true;
    end_mark_close(&scribe->end_mark);
    return postpone_mark(scribe, err);
}

/* Goes on with the mark that recovery has found. Beside damage, it may be the only record of the debt. So it is not
 * given up then, and stays final until entries come. */
static bool open_mark(struct scribe *scribe, const struct storage_opened *opened, struct mailraft_error *err)
{
    struct end_mark mark = scribe->appender.tail.mark;
    bool is_damaged = opened->damage.class != NULL;
    scribe->mark_due_us = CLOCK_NEVER;
    if (!end_mark_exists(&mark))
        return end_mark_remove(scribe->settings.data_dir, err);
    mark.is_final = mark.is_final && is_damaged;
    scribe->has_old_mark = !end_mark_open(&scribe->end_mark, scribe->settings.data_dir, &opened->data_id, &mark, err);
    return !scribe->has_old_mark || (!is_damaged && postpone_mark(scribe, err));
}

static bool save_mark(struct scribe *scribe, bool is_final, struct mailraft_error *err)
{
    struct end_mark mark = appender_end_mark(&scribe->appender, is_final);
    return end_mark_save(&scribe->end_mark, &mark, err);
}

/* Makes sure that no slot is final, before entries are written. */
static bool take_back_final_mark(struct scribe *scribe, struct mailraft_error *err)
{
    if (!scribe->has_old_mark)
        return !scribe->end_mark.is_final || save_mark(scribe, false, err);
    scribe->has_old_mark = false;
    return make_mark(scribe, err) && (scribe->end_mark.file != NULL || end_mark_remove(scribe->settings.data_dir, err));
}

/* Lets the mark name the frame that has just become durable. */
static bool advance_mark(struct scribe *scribe, struct mailraft_error *err)
{
    if (scribe->end_mark.file == NULL)
        return true;
    struct end_mark mark = appender_end_mark(&scribe->appender, false);
    scribe->mark_due_us = clock_now_us() + SCRIBE_MARK_US;
    return end_mark_advance(&scribe->end_mark, &mark, err);
}

static bool sync_mark(struct scribe *scribe, struct mailraft_error *err)
{
    scribe->mark_due_us = CLOCK_NEVER;
    return scribe->end_mark.file != NULL ? end_mark_sync(&scribe->end_mark, err) : make_mark(scribe, err);
}

/* ---- Opening ---- */

static bool open_folder(struct scribe *scribe, struct storage_opened *opened, struct mailraft_error *err)
{
    const struct scribe_settings *settings = &scribe->settings;
    struct folder *folder = &scribe->folder;
    struct folder_settings wanted = {.path = settings->data_dir,
                                     .owner.node_id = settings->id,
                                     .pid = settings->pid,
                                     .segment_bytes = settings->segment_bytes};
    snprintf(wanted.owner.cluster_name, sizeof wanted.owner.cluster_name, "%s", settings->cluster_name);
    if (!folder_open(folder, &wanted, err))
        return false;
    *opened = (struct storage_opened){.ballot = folder->ballot.ballot,
                                      .clock_offset = folder->ballot.offset,
                                      .data_id = folder->identity.data_id,
                                      .cluster_uuid = folder->identity.cluster_uuid,
                                      .sync_us = folder->ballot.took_us,
                                      .made = folder->made,
                                      .damaged = folder->ballot.damaged,
                                      .standing.has_others = folder->ballot.has_others,
                                      .standing.format = folder->identity.format};
    opened->has_moved = settings->members != NULL && addresses_have_changed(folder, settings->members);
    return folder_is_marked(folder, FOLDER_CONTRADICTED, &opened->is_contradicted, err) &&
           folder_is_marked(folder, FOLDER_RESTORED, &opened->is_restored, err);
}

/* Turns an error of recovery_run() into DAMAGED_ERROR if the system refused to open or remove a file of the log. Then
 * someone must have changed the data folder, because folder_open() had no such trouble. */
static bool refuse_log(struct mailraft_error *err)
{
    struct mailraft_error cause = *err;
    return folder_is_to_blame(cause.os_errno) &&
           error_raise(err, &DAMAGED_ERROR, "%s, so somebody has changed it; " DATA_DIR_ADVICE, cause.message);
}

/* opened->damage keeps what was wrong. If the history is not to blame for a failed repair, it also gets the reason. */
static bool find_snapshot(const struct scribe *scribe, struct recovery_settings *settings,
                          struct storage_opened *opened, struct mailraft_error *err)
{
    if (!recovery_find_snapshot(settings, opened, err))
        return false;
    if (settings->damaged_snapshot.index == 0 || opened->standing.has_others ||
        scribe->settings.repair_snapshot == NULL)
        return true;
    if (!scribe->settings.repair_snapshot(settings->data_dir, settings->damaged_snapshot, err)) {
        if (!error_is(err, &DAMAGED_ERROR))
            error_prefix(&opened->damage, "Couldn't rebuild the snapshot from the history (%.200s)", err->message);
        return true;
    }
    opened->damaged_snapshot_index = 0;
    return recovery_find_snapshot(settings, opened, err);
}

static bool open_log(struct scribe *scribe, struct storage_opened *opened, struct mailraft_error *err)
{
    struct recovery_settings settings = {.data_dir = scribe->settings.data_dir,
                                         .data_id = opened->data_id,
                                         .cluster_uuid = opened->cluster_uuid,
                                         .cache_bytes = scribe->settings.cache_bytes,
                                         .healers = scribe->settings.healers};
    struct tail tail;
    if (!find_snapshot(scribe, &settings, opened, err) || !recovery_run(&settings, opened, &tail, err))
        return refuse_log(err);
    appender_open(&scribe->appender, &tail);
    return open_mark(scribe, opened, err) || refuse_log(err);
}

static bool open_storage(struct scribe *scribe, struct mailraft_error *err)
{
    struct letter *letter = letter_new(LETTER_STORAGE_OPENED);
    letter->opened = memory_new(sizeof *letter->opened);
    if (!open_folder(scribe, letter->opened, err) || !open_log(scribe, letter->opened, err) ||
        !folder_note_memory(&scribe->folder, scribe->settings.memory_bytes, err)) {
        letter_free(letter);
        return false;
    }
    answer(scribe, letter);
    scribe->is_quiet = is_small(scribe);
    if (scribe->appender.tail.has_next)
        scribe->next_file = NEXT_FILE_MADE;
    else
        ask_for_next_file(scribe);
    scribe->retry_due_us = CLOCK_NEVER;
    scribe->witness_due_us = clock_now_us() + SCRIBE_WITNESS_US;
    return true;
}

/* ---- Entries ---- */

/* Takes over the entries of a request. */
static void gather_request(struct gathered *gathered, struct letter *request)
{
    struct batch *entries = request->entries;
    if (gathered->count == gathered->room) {
        gathered->room = gathered->room == 0 ? 16 : 2 * gathered->room;
        gathered->requests = memory_resize(gathered->requests, gathered->room * sizeof *gathered->requests);
    }
    gathered->requests[gathered->count++] =
        (struct gathered_request){.number = request->number, .last = entries->list[entries->count - 1]->index};
    gathered->commit_index = request->standing.commit_index;
    if (gathered->entries == NULL) {
        gathered->entries = entries;
        request->entries = NULL;
        return;
    }
    batch_move(gathered->entries, entries);
}

/* Returns whether a request has entries that come right after the gathered ones. Entries that replace others do not:
 * they need a frame of their own. */
static bool continues(const struct gathered *gathered, const struct letter *request)
{
    return request->kind == LETTER_SAVE_ENTRIES &&
           request->entries->list[0]->index == gathered->requests[gathered->count - 1].last + 1;
}

/* Returns the next request if there is one already, and NULL otherwise. */
static struct letter *try_request(struct scribe *scribe)
{
    struct letter *letter;
    int64_t now_us;
    do
        letter = pile_try(scribe->pile, LANE_INNER, &now_us);
    while (letter != NULL && handle_file_made(scribe, letter));
    return letter;
}

/* Gathers the entries of a request, and of those behind it on the pile that can be in the same frame. */
static void gather(struct scribe *scribe, struct letter *request)
{
    struct gathered *gathered = &scribe->gathered;
    gather_request(gathered, request);
    struct letter *next;
    while (gathered->entries->bytes < GATHERED_BYTES_MAX && (next = try_request(scribe)) != NULL) {
        if (!continues(gathered, next)) {
            pile_put_back(scribe->pile, LANE_INNER, next);
            return;
        }
        gather_request(gathered, next);
        letter_free(next);
    }
}

static void forget_gathered(struct gathered *gathered)
{
    batch_free(gathered->entries);
    gathered->entries = NULL;
    gathered->written = 0;
    gathered->count = 0;
}

/* Returns the number of the request that the entry with this index belongs to. */
static uint64_t number_of(const struct gathered *gathered, raft_index index)
{
    size_t i = 0;
    while (gathered->requests[i].last < index)
        i++;
    return gathered->requests[i].number;
}

/* Writes one frame, and answers. The order matters: the frame is durable when appender_write() returns, not before. */
static bool write_frame(struct scribe *scribe, struct entry *const *entries, size_t count, struct mailraft_error *err)
{
    struct run place;
    if (!take_back_final_mark(scribe, err))
        return false;
    int64_t began_us = clock_now_us();
    scribe->appender.tail.standing.commit_index = scribe->gathered.commit_index;
    if (!appender_write(&scribe->appender, entries, count, &place, err))
        return false;
    int64_t ended_us = clock_now_us();
    struct letter *letter = letter_new(LETTER_ENTRIES_SAVED);
    letter->number = number_of(&scribe->gathered, place.last);
    letter->place = place;
    letter->surplus_bytes = scribe->surplus_bytes;
    letter->took_us = ended_us - began_us;
    answer(scribe, letter);
    tell_room(scribe, NULL);
    scribe->witness_due_us = ended_us + SCRIBE_WITNESS_US;
    return advance_mark(scribe, err);
}

/* Writes the gathered entries as one frame, or as several if the current segment has no room for all. If the next
 * segment is not there yet, the rest stays gathered, and waits for it.
 *
 * If the leader's config allows larger entries than ours, the next segment may have no room for an entry either. Then
 * it stays empty, and the one after it is made large enough. */
static bool write_gathered(struct scribe *scribe, struct mailraft_error *err)
{
    struct gathered *gathered = &scribe->gathered;
    const struct batch *entries = gathered->entries;
    while (gathered->written < entries->count) {
        if (!appender_check_size(&scribe->appender, err))
            return false;
        struct entry *const *rest = entries->list + gathered->written;
        size_t count = appender_count_fitting(&scribe->appender, rest, entries->count - gathered->written);
        scribe->is_quiet &= count > 0;
        if (count == 0)
            scribe->waiting_bytes = (*rest)->size;
        if (count == 0 && (*rest)->size > scribe->entry_bytes_max)
            scribe->entry_bytes_max = (*rest)->size;
        if (count == 0 && scribe->next_file != NEXT_FILE_MADE)
            return true;
        if (count == 0 ? !begin_next_file(scribe, err) : !write_frame(scribe, rest, count, err))
            return false;
        gathered->written += count;
    }
    forget_gathered(gathered);
    return true;
}

static bool save_entries(struct scribe *scribe, struct letter *request, struct mailraft_error *err)
{
    gather(scribe, request);
    return write_gathered(scribe, err);
}

static bool write_witness(struct scribe *scribe, struct mailraft_error *err)
{
    while (scribe->witness_due_us != CLOCK_NEVER) {
        if (!appender_check_size(&scribe->appender, err))
            return false;
        if (!appender_is_full(&scribe->appender)) {
            scribe->witness_due_us = CLOCK_NEVER;
            return appender_write_witness(&scribe->appender, err) && advance_mark(scribe, err);
        }
        if (scribe->next_file != NEXT_FILE_MADE)
            break;
        if (!begin_next_file(scribe, err))
            return false;
    }
    return true;
}

/* Handles a LETTER_BEGIN_FILE. If the next segment has to be made once more, the request waits for that. */
static bool leave_file(struct scribe *scribe, struct mailraft_error *err)
{
    const struct tail *tail = &scribe->appender.tail;
    bool has_room = scribe->room == MAILRAFT_ROOM_ENOUGH && scribe->gathered.entries == NULL;
    scribe->is_quiet = true;
    if (has_room && tail->has_entries && !begin_next_file(scribe, err))
        return false;
    if (has_room && tail->has_entries) {
        delay(scribe, letter_new(LETTER_BEGIN_FILE));
        return true;
    }
    scribe->witness_due_us = clock_now_us();
    if (!write_witness(scribe, err))
        return false;
    struct letter *letter = letter_new(LETTER_FILE_BEGUN);
    if (has_room && scribe->witness_due_us == CLOCK_NEVER)
        letter->place = (struct run){.file = tail->header.number, .last = tail->terms.last_index};
    answer(scribe, letter);
    return true;
}

/* ---- Term, vote and uuid ---- */

/* Saves term and vote in this order: the first slot, the answer, the second slot. The answer need not wait for the
 * second slot, because one durable slot is enough. The next save must wait for it, because it overwrites the first. */
static bool save_ballot(struct scribe *scribe, const struct letter *request, struct mailraft_error *err)
{
    struct ballot_file *file = &scribe->folder.ballot;
    if (!ballot_save(file, request->ballot, err))
        return false;
    struct letter *letter = letter_new(LETTER_BALLOT_SAVED);
    letter->number = request->number;
    letter->ballot = request->ballot;
    letter->took_us = file->took_us;
    answer(scribe, letter);
    return ballot_copy(file, err);
}

static bool test_sync(struct scribe *scribe, struct mailraft_error *err)
{
    if (!ballot_copy(&scribe->folder.ballot, err))
        return false;
    answer(scribe, letter_new(LETTER_SYNC_TESTED));
    return true;
}

/* Saves the cluster's uuid. This writes the whole identity again, which needs room. If the disk is full, tries again
 * later, because nobody waits for the answer. */
static bool save_uuid(struct scribe *scribe, const struct letter *request, struct mailraft_error *err)
{
    struct letter *letter = letter_new(LETTER_UUID_SAVED);
    letter->cluster_uuid = request->cluster_uuid;
    if (folder_save_uuid(&scribe->folder, &request->cluster_uuid, err)) {
        answer(scribe, letter);
        return true;
    }
    letter->kind = LETTER_SAVE_UUID;
    delay(scribe, letter);
    scribe->retry_due_us = clock_now_us() + SCRIBE_RETRY_US;
    return error_is(err, &FULL_ERROR);
}

/* ---- The thread ---- */

static bool handle_request(struct scribe *scribe, struct letter *request, struct mailraft_error *err)
{
    switch (request->kind) {
    case LETTER_SAVE_BALLOT:
        return save_ballot(scribe, request, err);
    case LETTER_SAVE_ENTRIES:
        return save_entries(scribe, request, err);
    case LETTER_SAVE_UUID:
        return save_uuid(scribe, request, err);
    case LETTER_SAVE_OFFSET:
        return ballot_save_offset(&scribe->folder.ballot, request->clock_offset, err);
    case LETTER_TEST_SYNC:
        return test_sync(scribe, err);
    case LETTER_CONTRADICTED:
        return folder_mark(&scribe->folder, FOLDER_CONTRADICTED, err);
    case LETTER_NOTE_ADDRESSES:
        return scribe->settings.members == NULL || addresses_note(&scribe->folder, scribe->settings.members, err);
    case LETTER_SPARE:
        scribe->spare_bytes = request->spare_bytes;
        return true;
    case LETTER_STANDING:
        appender_set_standing(&scribe->appender, request->standing);
        scribe->witness_due_us = clock_earlier(scribe->witness_due_us, clock_now_us() + SCRIBE_WITNESS_US);
        return ballot_note_others(&scribe->folder.ballot, request->standing.has_others, err) && make_mark(scribe, err);
    case LETTER_BEGIN_FILE:
        return leave_file(scribe, err);
    case LETTER_BEGIN_ANEW:
        appender_begin_anew(&scribe->appender, request->part.index, request->part.term);
        return true;
    default: /* LETTER_NO_MORE */
        return write_witness(scribe, err) && make_mark(scribe, err) && save_mark(scribe, true, err);
    }
}

/* Returns when something is due without a request. */
static int64_t next_due_us(const struct scribe *scribe)
{
    int64_t witness_due_us = has_room_for_witness(scribe) ? scribe->witness_due_us : CLOCK_NEVER;
    return clock_earlier(clock_earlier(witness_due_us, scribe->retry_due_us), scribe->mark_due_us);
}

/* Does what is due without a request. */
static bool go_on(struct scribe *scribe, int64_t now_us, struct mailraft_error *err)
{
    if (now_us >= scribe->retry_due_us)
        try_again(scribe);
    if (scribe->is_last_resort && scribe->next_file == NEXT_FILE_MADE && !begin_next_file(scribe, err))
        return false;
    if (scribe->gathered.entries != NULL && !write_gathered(scribe, err))
        return false;
    if (now_us >= scribe->witness_due_us && !write_witness(scribe, err))
        return false;
    return now_us < scribe->mark_due_us || sync_mark(scribe, err);
}

/* request: NULL if there is none. */
static bool do_work(struct scribe *scribe, struct letter *request, int64_t now_us, struct mailraft_error *err)
{
    if (!(request == NULL ? go_on(scribe, now_us, err) : handle_request(scribe, request, err)))
        return false;
    hurry_if_late(scribe);
    return promote_next_file(scribe, err);
}

/* Ends the time in which scribe_merge_offset() may change a request. */
static void claim_offset(struct scribe *scribe, const struct letter *request)
{
    mutex_lock(&scribe->mutex);
    if (scribe->queued_offset == request)
        scribe->queued_offset = NULL;
    mutex_unlock(&scribe->mutex);
}

/* Opens the folder, and handles requests until LETTER_NO_MORE. After a failure it ignores them. */
static void work(struct scribe *scribe)
{
    struct mailraft_error err;
    bool works = open_storage(scribe, &err), more = true;
    if (!works)
        report_failure(scribe, &err);
    while (more) {
        int64_t now_us;
        struct letter *letter = pile_take(scribe->pile, LANE_INNER, works ? next_due_us(scribe) : CLOCK_NEVER, &now_us);
        if (letter != NULL && handle_file_made(scribe, letter))
            letter = NULL;
        if (works && letter != NULL && must_wait(scribe, letter)) {
            delay(scribe, letter);
            continue;
        }
        if (letter != NULL && letter->kind == LETTER_SAVE_OFFSET)
            claim_offset(scribe, letter);
        more = letter == NULL || letter->kind != LETTER_NO_MORE;
        if (works && !do_work(scribe, letter, now_us, &err)) {
            report_failure(scribe, &err);
            works = false;
        }
        letter_free(letter);
    }
}

/* Waits for the last letter of the file maker, but does not join it. If the file maker hangs, the scribe waits here
 * until both are abandoned. */
static void end_maker(struct scribe *scribe)
{
    bool ended = false;
    file_maker_close(scribe->maker);
    while (!ended) {
        int64_t now_us;
        struct letter *letter = pile_take(scribe->pile, LANE_CONTROL, CLOCK_NEVER, &now_us);
        ended = letter->kind == LETTER_FILE_MAKER_ENDED;
        letter_free(letter);
    }
}

static void scribe_main(void *context)
{
    struct scribe *scribe = context;
    work(scribe);
    end_maker(scribe);
    end_mark_close(&scribe->end_mark);
    appender_close(&scribe->appender);
    folder_close(&scribe->folder);
    forget_gathered(&scribe->gathered);
    memory_free(scribe->gathered.requests);
    take_up_delayed(scribe); /* they are freed with the pile */
    answer(scribe, letter_new(LETTER_SCRIBE_ENDED));
}

/* ---- Called by others ---- */

static void scribe_free(struct scribe *scribe)
{
    pile_free(scribe->pile);
    mutex_fini(&scribe->mutex);
    memory_free(scribe);
}

struct scribe *scribe_start(const struct scribe_settings *settings, struct pile *answers, struct mailraft_error *err)
{
    struct scribe *scribe = memory_new(sizeof *scribe);
    scribe->settings = *settings;
    scribe->pile = pile_new();
    mutex_init(&scribe->mutex);
    scribe->answers = answers;
    scribe->entry_bytes_max = settings->entry_bytes_max;
    scribe->surplus_bytes = UINT64_MAX;
    scribe->maker = file_maker_start(settings->data_dir, settings->segment_bytes, settings->archive, scribe->pile, err);
    if (scribe->maker == NULL)
        goto free;
    if (thread_start(&scribe->thread, "scribe", scribe_main, scribe, err))
        return scribe;
    file_maker_close(scribe->maker);
    file_maker_join(scribe->maker);
free:
    scribe_free(scribe);
    return NULL;
}

void scribe_save_ballot(struct scribe *scribe, uint64_t number, struct ballot ballot)
{
    struct letter *letter = letter_new(LETTER_SAVE_BALLOT);
    letter->number = number;
    letter->ballot = ballot;
    pile_put(scribe->pile, LANE_INNER, letter);
}

void scribe_save_offset(struct scribe *scribe, struct clock_offset offset)
{
    struct letter *letter = letter_new(LETTER_SAVE_OFFSET);
    letter->clock_offset = offset;
    mutex_lock(&scribe->mutex);
    scribe->queued_offset = letter;
    mutex_unlock(&scribe->mutex);
    pile_put(scribe->pile, LANE_INNER, letter);
}

void scribe_merge_offset(struct scribe *scribe, struct clock_offset offset)
{
    mutex_lock(&scribe->mutex);
    bool is_queued = scribe->queued_offset != NULL;
    if (is_queued)
        scribe->queued_offset->clock_offset = offset;
    mutex_unlock(&scribe->mutex);
    if (!is_queued)
        scribe_save_offset(scribe, offset);
}

void scribe_test_sync(struct scribe *scribe)
{
    pile_put(scribe->pile, LANE_INNER, letter_new(LETTER_TEST_SYNC));
}

void scribe_mark_contradicted(struct scribe *scribe)
{
    pile_put(scribe->pile, LANE_INNER, letter_new(LETTER_CONTRADICTED));
}

void scribe_note_addresses(struct scribe *scribe)
{
    pile_put(scribe->pile, LANE_INNER, letter_new(LETTER_NOTE_ADDRESSES));
}

void scribe_save_entries(struct scribe *scribe, uint64_t number, struct batch *entries, raft_index commit_index)
{
    assert(entries->count > 0);
    struct letter *letter = letter_new(LETTER_SAVE_ENTRIES);
    letter->number = number;
    letter->entries = entries;
    letter->standing.commit_index = commit_index;
    pile_put(scribe->pile, LANE_INNER, letter);
}

void scribe_set_standing(struct scribe *scribe, struct log_standing standing)
{
    struct letter *letter = letter_new(LETTER_STANDING);
    letter->standing = standing;
    pile_put(scribe->pile, LANE_INNER, letter);
}

void scribe_begin_anew(struct scribe *scribe, raft_index index, raft_term term)
{
    struct letter *letter = letter_new(LETTER_BEGIN_ANEW);
    letter->part.index = index;
    letter->part.term = term;
    pile_put(scribe->pile, LANE_INNER, letter);
}

void scribe_begin_file(struct scribe *scribe)
{
    pile_put(scribe->pile, LANE_INNER, letter_new(LETTER_BEGIN_FILE));
}

void scribe_spare(struct scribe *scribe, uint64_t bytes)
{
    struct letter *letter = letter_new(LETTER_SPARE);
    letter->spare_bytes = bytes;
    pile_put(scribe->pile, LANE_INNER, letter);
}

void scribe_save_uuid(struct scribe *scribe, const struct cluster_uuid *uuid)
{
    struct letter *letter = letter_new(LETTER_SAVE_UUID);
    letter->cluster_uuid = *uuid;
    pile_put(scribe->pile, LANE_INNER, letter);
}

void scribe_close(struct scribe *scribe)
{
    /* The pile is not closed, because the file maker still puts letters on it. */
    pile_put(scribe->pile, LANE_INNER, letter_new(LETTER_NO_MORE));
}

void scribe_join(struct scribe *scribe)
{
    thread_join(&scribe->thread);
    file_maker_join(scribe->maker);
    scribe_free(scribe);
}

void scribe_abandon(struct scribe *scribe)
{
    file_maker_abandon(scribe->maker);
    thread_abandon(&scribe->thread);
    /* The struct, its pile and its open files are never freed, because the thread may go on and use them. */
}
