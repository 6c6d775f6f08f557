#include "raft/machine/snapshotter.h"

#include <assert.h>
#include <stdatomic.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "storage/snapshot.h"

#define PORTION_BYTES      (64 * 1024)        /* of a snapshot */
#define BUSY_PORTION_BYTES (16 * 1024)        /* likewise while requests keep coming, because they wait for it */
#define PORTIONS_AHEAD     64                 /* at most this many portions wait for the keeper: up to 4 MiB */
#define PAUSE_FACTOR       2                  /* a pause lasts this many times as long as the portion before it took */
#define PAUSE_US_MAX       50000              /* the process may have stood still during that portion */
#define KEPT_BYTES_LEAST   (1024 * 1024)      /* entries never wait for a snapshot that keeps less than this */
#define LOG_BYTES_FREE     (64 * 1024 * 1024) /* during a snapshot, the log may grow by this and half of the state */
#define OWED_BYTES_MAX     (16 * 1024 * 1024) /* entries wait if they are this far ahead of that pace */

/* Each request makes the snapshot rest for a while longer. So a monitor that asks once a second costs little. */
#define REST_PER_REQUEST_US 100000
#define REST_AHEAD_US_MAX   1000000

struct snapshotter {
    const struct mailraft_machine *machine;
    const char *data_dir;
    struct snapshot_keeper *keeper;
    struct pile *pile;
    struct mailraft_standing *standing;
    _Atomic uint64_t *calls;
    _Atomic enum snapshot_pace pace;

    /* The snapshot that is being written. */
    bool saving;
    void *saved;               /* the state machine's part of it */
    struct snapshot *snapshot; /* goes with the first portion; NULL: it has gone */
    unsigned portions_ahead;   /* portions that wait for the keeper, including those of an abandoned snapshot */
    int64_t write_due_us;      /* when the pause after the last portion ends */
    bool applied_since;        /* entries were applied after the last portion */
    bool asked_since;          /* a client was served after the last portion */
    int64_t rest_until_us;     /* see REST_PER_REQUEST_US */
    bool rests;                /* must_rest() held for the last portion */
    int64_t owed_bytes;        /* bytes of entries applied beyond what pace_bytes() allows; may be negative */

    bool scrubbing; /* `saved` is the scrub's snapshot; never together with `saving` */
};

struct snapshotter *snapshotter_new(const struct node_settings *settings, struct snapshot_keeper *keeper,
                                    struct pile *pile, struct mailraft_standing *standing, _Atomic uint64_t *calls)
{
    struct snapshotter *snapshotter = memory_new(sizeof *snapshotter);
    snapshotter->machine = settings->machine;
    snapshotter->data_dir = settings->data_dir;
    snapshotter->keeper = keeper;
    snapshotter->pile = pile;
    snapshotter->standing = standing;
    snapshotter->calls = calls;
    return snapshotter;
}

void snapshotter_free(struct snapshotter *snapshotter)
{
    memory_free(snapshotter);
}

/* ---- Scrubbing ---- */

static void end_scrubbing(struct snapshotter *snapshotter)
{
    if (!snapshotter->scrubbing)
        return;
    snapshotter->machine->snapshot_end(snapshotter->machine->context, snapshotter->saved);
    snapshotter->scrubbing = false;
    snapshotter->standing->snapshot_bytes = 0;
}

static void scrub_portion(struct snapshotter *snapshotter, struct scrub_step *step)
{
    const struct mailraft_machine *machine = snapshotter->machine;
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct mailraft_error err = {.class = &DAMAGED_ERROR};
    bool more = false;
    (*snapshotter->calls)++;
    bool good = machine->snapshot_write(machine->context, snapshotter->saved, PORTION_BYTES, &bytes, &more, &err);
    (*snapshotter->calls)++;
    step->bytes = bytes.size;
    step->result = more ? STEP_MORE : STEP_DONE;
    buffer_fini(&bytes);
    if (!good)
        scrub_step_fail(step, &err);
    if (step->result != STEP_MORE)
        end_scrubbing(snapshotter);
}

void snapshotter_scrub(struct snapshotter *snapshotter, struct scrub_step *step)
{
    if (step->is_first && !snapshotter->saving) {
        assert(!snapshotter->scrubbing);
        snapshotter->saved = snapshotter->machine->snapshot_begin(snapshotter->machine->context);
        snapshotter->scrubbing = true;
    }
    if (snapshotter->scrubbing)
        scrub_portion(snapshotter, step);
    else
        step->result = STEP_GIVEN_UP;
}

/* ---- Writing a snapshot ---- */

static void end_saving(struct snapshotter *snapshotter)
{
    if (snapshotter->saving)
        snapshotter->machine->snapshot_end(snapshotter->machine->context, snapshotter->saved);
    snapshot_free(snapshotter->snapshot);
    snapshotter->snapshot = NULL;
    snapshotter->saving = false;
    snapshotter->standing->snapshot_bytes = 0;
}

/* Gives up an incomplete snapshot. */
static void abandon_saving(struct snapshotter *snapshotter)
{
    struct mailraft_buffer none = {.bytes = NULL};
    struct mailraft_error *failure = memory_new(sizeof *failure);
    if (!snapshotter->saving) {
        memory_free(failure);
        return;
    }
    error_raise(failure, &SERVER_ERROR, "the state was replaced by a snapshot of the leader");
    keeper_write(snapshotter->keeper, snapshotter->pile, snapshotter->snapshot, &none, true, false, failure);
    snapshotter->snapshot = NULL;
    snapshotter->portions_ahead++;
    end_saving(snapshotter);
}

void snapshotter_end(struct snapshotter *snapshotter)
{
    end_saving(snapshotter);
    end_scrubbing(snapshotter);
}

void snapshotter_begin(struct snapshotter *snapshotter, struct snapshot *snapshot)
{
    assert(!snapshotter->saving);
    end_scrubbing(snapshotter);
    snapshotter->snapshot = snapshot;
    snapshotter->saved = snapshotter->machine->snapshot_begin(snapshotter->machine->context);
    snapshotter->saving = true;
    snapshotter->write_due_us = clock_now_us();
    snapshotter->owed_bytes = 0;
    snapshotter->asked_since = false;
    snapshotter->rest_until_us = 0;
}

void snapshotter_hurry(struct snapshotter *snapshotter, enum snapshot_pace pace)
{
    atomic_store_explicit(&snapshotter->pace, pace, memory_order_relaxed);
}

void snapshotter_note_client(struct snapshotter *snapshotter)
{
    snapshotter->asked_since = true;
}

void snapshotter_applied(struct snapshotter *snapshotter, size_t entry_bytes)
{
    snapshotter->applied_since = snapshotter->asked_since = true;
    snapshotter->owed_bytes += (int64_t)entry_bytes;
    if (snapshotter->standing->snapshot_bytes >= KEPT_BYTES_LEAST)
        end_scrubbing(snapshotter);
}

bool snapshotter_holds_entries(const struct snapshotter *snapshotter)
{
    size_t kept = snapshotter->standing->snapshot_bytes;
    bool keeps_much = kept > KEPT_BYTES_LEAST && kept > snapshotter->standing->memory_bytes / 10;
    return snapshotter->saving && (keeps_much || snapshotter->owed_bytes > OWED_BYTES_MAX);
}

/* Returns how many bytes of entries may be applied for a portion of this size. */
static int64_t pace_bytes(const struct snapshotter *snapshotter, uint64_t size)
{
    return (int64_t)(size / 2 + size * LOG_BYTES_FREE / (snapshotter->standing->memory_bytes + PORTION_BYTES));
}

/* See Pace in snapshotter.h. */
static bool must_rest(struct snapshotter *snapshotter, int64_t now_us)
{
    if (snapshotter->asked_since)
        snapshotter->rest_until_us =
            MIN(MAX(snapshotter->rest_until_us, now_us) + REST_PER_REQUEST_US, now_us + REST_AHEAD_US_MAX);
    snapshotter->asked_since = false;
    return now_us < snapshotter->rest_until_us && snapshotter->pace == PACE_RESTING &&
           snapshotter->standing->snapshot_bytes < KEPT_BYTES_LEAST;
}

void snapshotter_write(struct snapshotter *snapshotter, int64_t began_us)
{
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct mailraft_error *failure = memory_new(sizeof *failure);
    bool is_busy = snapshotter->applied_since || (snapshotter->asked_since && snapshotter->pace == PACE_HURRIED);
    bool rests = snapshotter->rests = must_rest(snapshotter, began_us);
    size_t size = is_busy && !rests ? BUSY_PORTION_BYTES : PORTION_BYTES;
    bool more = false;
    (*snapshotter->calls)++;
    bool good = snapshotter->machine->snapshot_write(snapshotter->machine->context, snapshotter->saved, size, &bytes,
                                                     &more, failure);
    (*snapshotter->calls)++;
    if (good) {
        memory_free(failure);
        failure = NULL;
    }
    snapshotter->owed_bytes -= pace_bytes(snapshotter, bytes.size);
    size_t *kept = &snapshotter->standing->snapshot_bytes;
    *kept -= bytes.size < *kept ? bytes.size : *kept; /* what was kept is written first */
    if (bytes.size > 0 || !more || !good) {
        keeper_write(snapshotter->keeper, snapshotter->pile, snapshotter->snapshot, &bytes, !more, rests, failure);
        snapshotter->snapshot = NULL;
        snapshotter->portions_ahead++;
    }
    buffer_fini(&bytes);
    if (!good || !more)
        end_saving(snapshotter);
    int64_t ended_us = clock_now_us();
    int64_t pause_us = rests || is_busy ? PAUSE_FACTOR * (ended_us - began_us) : 0;
    snapshotter->write_due_us = ended_us + (pause_us < PAUSE_US_MAX ? pause_us : PAUSE_US_MAX);
    snapshotter->applied_since = false;
}

int64_t snapshotter_due_us(const struct snapshotter *snapshotter)
{
    if (!snapshotter->saving || snapshotter->portions_ahead >= PORTIONS_AHEAD)
        return CLOCK_NEVER;
    return snapshotter->owed_bytes > 0 || snapshotter_holds_entries(snapshotter) ? 0 : snapshotter->write_due_us;
}

bool snapshotter_is_due(const struct snapshotter *snapshotter)
{
    return snapshotter->saving && clock_now_us() >= snapshotter_due_us(snapshotter);
}

void snapshotter_portion_saved(struct snapshotter *snapshotter, const struct letter *letter)
{
    if (snapshotter->rests) { /* the log needs the same disk */
        int64_t now_us = clock_now_us(), due_us = MAX(snapshotter->write_due_us, now_us);
        snapshotter->write_due_us = MIN(due_us + PAUSE_FACTOR * (int64_t)letter->number, now_us + PAUSE_US_MAX);
    }
    snapshotter->portions_ahead--;
    if (letter->error != NULL) /* the keeper has told the server, too */
        end_saving(snapshotter);
}

/* ---- Loading a snapshot ---- */

/* Every snapshot is checked before it is loaded, so this damage is new. The old state is gone, and the node cannot go
 * on. But its next start heals the damage, so the error must not keep a supervisor from starting it. */
static enum load_result fail_reading(struct mailraft_error *err)
{
    err->class = &SERVER_ERROR;
    error_prefix(err, "The snapshot has gone bad since it was checked, so start the node again");
    return LOAD_FAILED;
}

static enum load_result load_portions(const struct mailraft_machine *machine, struct snapshot_reader *reader,
                                      const struct headroom *headroom, struct mailraft_error *err)
{
    const uint8_t *bytes;
    size_t size;
    bool last = false;
    int64_t best_headroom = INT64_MIN;
    for (bool first = true; !last; first = false) {
        if (headroom_runs_out(headroom, &best_headroom))
            return LOAD_ABANDONED;
        if (!snapshot_reader_next(reader, &bytes, &size, &last, err))
            return fail_reading(err);
        if (!machine->restore(machine->context, bytes, size, first, last, err)) {
            error_prefix(err, "%s", reader->path);
            return LOAD_FAILED;
        }
    }
    return LOAD_DONE;
}

enum load_result snapshotter_load(struct snapshotter *snapshotter, struct snapshot *wanted,
                                  const struct headroom *headroom, struct mailraft_error *err)
{
    abandon_saving(snapshotter);
    end_scrubbing(snapshotter);
    char path[DISK_PATH_MAX];
    struct snapshot snapshot;
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    snapshot_path(snapshotter->data_dir, wanted->index, wanted->term, path);
    bool is_open = snapshot_reader_open(reader, wanted->file, path, "", &snapshot, err);
    wanted->file = NULL;
    if (is_open)
        snapshot_fini(&snapshot);
    enum load_result result = is_open ? load_portions(snapshotter->machine, reader, headroom, err) : fail_reading(err);
    snapshot_reader_close(reader);
    memory_free(reader);
    return result;
}
