#include "admin/space.h"

#include <libgen.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/thread.h"
#include "storage/file_maker.h"
#include "storage/snapshot.h"

#define PERIOD_US 1000000

struct space {
    _Atomic uint64_t bytes;
    _Atomic uint64_t written_bytes; /* of an unfinished snapshot */
    const struct outdated_files *outdated;
    _Atomic bool has_outdated[OUTDATED_COUNT];
    struct thread thread;
    struct mutex mutex; /* guards the state */
    struct wake stopped;
    enum {
        RESTING,
        MEASURING,
        STOPPED,  /* while it rested: space_stop() joins the thread, and frees this struct */
        ABANDONED /* while it measured: the thread frees this struct, if the disk ever answers */
    } state;
    char path[];
};

static void space_free(struct space *space)
{
    wake_fini(&space->stopped);
    mutex_fini(&space->mutex);
    memory_free(space);
}

static bool exists(const char *path)
{
    struct mailraft_error ignored;
    bool is_found = false;
    return path[0] != '\0' && disk_exists(path, &is_found, &ignored) && is_found;
}

uint64_t space_measure(const char *directory)
{
    char copy[DISK_PATH_MAX], *path = copy;
    snprintf(copy, sizeof copy, "%s", directory);
    while (!exists(path) && strlen(path) > 1)
        path = dirname(path);
    return disk_space(path);
}

static void space_main(void *context)
{
    struct space *space = context;
    mutex_lock(&space->mutex);
    while (space->state == RESTING) {
        space->state = MEASURING;
        mutex_unlock(&space->mutex);
        space->written_bytes = snapshot_written_bytes(space->path);
        space->bytes = space_measure(space->path);
        for (int i = 0; i < OUTDATED_COUNT; i++)
            space->has_outdated[i] = exists(space->outdated->paths[i]);
        mutex_lock(&space->mutex);
        if (space->state == ABANDONED)
            break;
        space->state = RESTING;
        wake_wait_until(&space->stopped, &space->mutex, clock_now_us() + PERIOD_US);
    }
    bool is_abandoned = space->state == ABANDONED;
    mutex_unlock(&space->mutex);
    if (is_abandoned)
        space_free(space);
}

struct space *space_start(const char *path, const struct outdated_files *outdated, struct mailraft_error *err)
{
    struct space *space = memory_new(sizeof *space + strlen(path) + 1);
    strcpy(space->path, path);
    space->outdated = outdated;
    space->bytes = UINT64_MAX;
    mutex_init(&space->mutex);
    wake_init(&space->stopped);
    if (thread_start(&space->thread, "space", space_main, space, err))
        return space;
    space_free(space);
    return NULL;
}

void space_stop(struct space *space)
{
    if (space == NULL)
        return;
    mutex_lock(&space->mutex);
    bool may_hang = space->state == MEASURING;
    space->state = may_hang ? ABANDONED : STOPPED;
    if (may_hang)
        thread_abandon(&space->thread);
    wake_one(&space->stopped);
    mutex_unlock(&space->mutex);
    if (may_hang)
        return;
    thread_join(&space->thread);
    space_free(space);
}

uint64_t space_bytes(const struct space *space)
{
    return space->bytes;
}

const char *space_outdated(const struct space *space, int position)
{
    return space->has_outdated[position] ? space->outdated->paths[position] : NULL;
}

uint64_t space_surplus(const struct space *space, const struct status *status, uint64_t segment_bytes)
{
    uint64_t bytes = space != NULL ? space->bytes : UINT64_MAX;
    if (bytes == UINT64_MAX)
        return bytes;
    bytes += space->written_bytes + status->history.bytes;
    uint64_t needed = file_maker_needed(segment_bytes, status->memory_bytes, false);
    return bytes > needed ? bytes - needed : 0;
}
