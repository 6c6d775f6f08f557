#include "sim/checks/check_archive.h"

#include <inttypes.h>

#include "sim/world.h"
#include "storage/archive_reader.h"
#include "storage/repack.h"

struct surveying {
    raft_id id;
    raft_index last; /* of the present stretch */
    struct archive_survey survey;
    raft_index sought;
    bool has_sought;
};

static bool check_entry(void *context, struct entry *entry)
{
    struct surveying *work = context;

    if (entry->index != ++work->last)
        sim_fail("the archive of node %d skips entry %" PRIu64, work->id, work->last);
    if (entry->index > the_sim->chosen_count || the_sim->chosen[entry->index - 1].entry->term != entry->term)
        sim_fail("the archive of node %d shows entry %" PRIu64 "@%" PRIu64 ", which is not committed", work->id,
                 entry->index, entry->term);
    work->has_sought |= entry->index == work->sought;
    return true;
}

static void read_from(struct surveying *work, const struct archive *archive, struct entry_id base)
{
    struct archive_survey *survey = &work->survey;
    struct mailraft_error err;

    work->last = base.index;
    if (!archive_read(archive, base, check_entry, work, &err))
        sim_fail("the archive of node %d cannot be read: %s", work->id, err.message);
    if (work->last <= survey->last)
        return;
    survey->spans += survey->last == 0 || base.index > survey->last;
    if (survey->last == 0)
        survey->first = base.index > 0 ? base.index : 1;
    else if (base.index > survey->last)
        survey->resumed = base.index;
    survey->moments += work->last - (base.index > survey->last ? base.index : survey->last);
    survey->last = work->last;
}

static uint64_t retired_bytes(const struct archive *archive, const struct archive_files *files)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error err;
    uint64_t bytes = 0, size;

    for (size_t i = 0; i < files->count; i++) {
        struct disk_file *file = files->list[i].is_retired ? archive_open(archive, files->list[i], path, &err) : NULL;

        if (file != NULL && disk_size(file, &size, &err))
            bytes += size;
        disk_close(file);
    }
    return bytes;
}

static void survey(void *context)
{
    struct surveying *work = context;
    struct archive archive;
    struct mailraft_error err;

    if (archive_list(&archive, SIM_DATA_DIR, &err)) {
        read_from(work, &archive, (struct entry_id){0});
        for (size_t i = 0; i < archive.snapshots.count; i++)
            read_from(work, &archive,
                      (struct entry_id){archive.snapshots.list[i].number, archive.snapshots.list[i].term});
        for (size_t i = 0; i < archive.snapshots.count; i++)
            work->survey.retired_snapshots += archive.snapshots.list[i].is_retired;
        work->survey.retired_bytes =
            retired_bytes(&archive, &archive.snapshots) + retired_bytes(&archive, &archive.segments);
    }
    archive_fini(&archive);
}

struct archive_survey check_archive(struct sim *sim, raft_id id)
{
    struct surveying work = {.id = id};

    if (!sim_run_on(sim, id, survey, &work))
        sim_fail("the archive of node %d was not read to its end", id);
    return work.survey;
}

bool check_archive_shows(struct sim *sim, raft_id id, raft_index index)
{
    struct surveying work = {.id = id, .sought = index};

    return sim_run_on(sim, id, survey, &work) && work.has_sought;
}

static bool is_never_interrupted(void *context)
{
    (void)context;
    return false;
}

/* A segment with a block that cannot be read stays as it is. */
static void repack_all(void *context)
{
    char path[DISK_PATH_MAX];
    struct archive archive;
    struct mailraft_error ignored;

    (void)context;
    if (archive_list(&archive, SIM_DATA_DIR, &ignored) && archive.segments.count > 0)
        archive_prepare(SIM_DATA_DIR, (struct archive_limits){INT64_MAX, .bytes = UINT64_MAX});
    for (size_t i = 0; i < archive.segments.count; i++) {
        struct archive_file segment = archive.segments.list[i];

        if (!segment.is_retired)
            archive_retire(SIM_DATA_DIR, segment_path(SIM_DATA_DIR, segment.number, path), &ignored);
        repack_segment(&archive, segment, is_never_interrupted, NULL, &ignored);
    }
    archive_fini(&archive);
}

void check_repacked_archive(struct sim *sim, raft_id id)
{
    struct archive_survey before = check_archive(sim, id);

    if (!sim_run_on(sim, id, repack_all, NULL))
        sim_fail("the log of node %d was not repacked to its end", id);
    struct archive_survey after = check_archive(sim, id);
    if (after.spans != before.spans || after.first != before.first || after.moments != before.moments ||
        after.last != before.last)
        sim_fail("repacking has changed the moments in the archive of node %d", id);
}
