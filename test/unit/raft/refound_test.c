#include "raft/members/refound.h"

#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"
#include "check.h"
#include "sim/sim.h"
#include "storage/appender.h"
#include "storage/folder.h"
#include "storage/snapshot.h"

#define BACKUP         "/backup.snap"
#define SNAPSHOT_INDEX 4 /* of the backup, and of the survivor's snapshot */
#define SNAPSHOT_VALUE 2
#define LAST_INDEX     9 /* of the survivor's log */
#define LAST_VALUE     6
#define LOG_TERM       3
#define BALLOT_TERM    7
#define LEVEL          2
#define SEEDS          CHECK_MANY(10)

static const struct cluster_uuid OLD_UUID = {{42}};

static struct sim *sim;
static struct node_settings settings;
static struct counter counter;
static struct mailraft_machine machine;
static struct refound_report report;
static struct mailraft_error err;

TestSuite(refound, .timeout = 300);

/* ---- The old data ---- */

/* Entry 1 lists the members 1 to 3. The last entry adds member 4, which is to replace member 1. */
static void encode_old_members(raft_index index, struct mailraft_buffer *payload)
{
    static struct configuration configuration;
    configuration = (struct configuration){.uuid = OLD_UUID, .feature_level = LEVEL, .version = "9.9"};
    for (raft_id id = 1; id <= (index == 1 ? 3 : 4); id++) {
        struct member member = sim_member(id);
        configuration_add(&configuration, &member, &(struct data_id){{(uint8_t)id}}, id == 4 ? NEWCOMER : VOTER);
    }
    configuration.joining_id = index == 1 ? 0 : 4;
    configuration.leaving_id = index == 1 ? 0 : 1;
    configuration_encode(&configuration, payload);
}

/* Entry N has the time N. Entry 2 says that the wall clock is 500 ahead. Entries 6 to 8 are one trial. */
static struct entry *old_entry(raft_index index)
{
    uint8_t offset[8];
    bytes_put_u64(offset, 500);
    if (index == 2)
        return entry_new(ENTRY_NO_OP, LOG_TERM, index, (int64_t)index, offset, sizeof offset);
    if (index == 6 || index == 7)
        return entry_new(ENTRY_EFFECTS, LOG_TERM, index, (int64_t)index, index == 6 ? "add " : "3", index == 6 ? 4 : 1);
    if (index == 8)
        return entry_new(ENTRY_TRIAL, LOG_TERM, index, (int64_t)index, "\0\0\0\0", 4);
    if (index > 1 && index < LAST_INDEX)
        return entry_new(ENTRY_COMMAND, LOG_TERM, index, (int64_t)index, "add 1", 5);
    struct mailraft_buffer payload = {.bytes = NULL};
    encode_old_members(index, &payload);
    struct entry *entry = entry_new(ENTRY_CONFIG, LOG_TERM, index, (int64_t)index, payload.bytes, payload.size);
    buffer_fini(&payload);
    return entry;
}

static void write_old_snapshot(const char *path, const char *folder)
{
    struct snapshot head = {.index = SNAPSHOT_INDEX,
                            .term = LOG_TERM,
                            .cluster_uuid = OLD_UUID,
                            .time_us = SNAPSHOT_INDEX,
                            .wall_offset_us = 500,
                            .config = old_entry(1)};
    struct snapshot_writer writer;
    counter.value = SNAPSHOT_VALUE;
    void *snapshot = machine.snapshot_begin(&counter);
    cr_assert(snapshot_writer_open(&writer, path, &head, &err));
    for (bool more = true; more;) {
        struct mailraft_buffer portion = {.bytes = NULL};
        cr_assert(machine.snapshot_write(&counter, snapshot, 1, &portion, &more, &err));
        cr_assert(snapshot_writer_add(&writer, &portion, !more, &err));
        buffer_fini(&portion);
    }
    cr_assert(disk_sync(writer.file, &err) && disk_sync_folder(folder, &err));
    snapshot_writer_close(&writer);
    snapshot_fini(&head);
}

static bool write_backup(void)
{
    write_old_snapshot(BACKUP, "/");
    return true;
}

static bool write_own_snapshot(void)
{
    char path[DISK_PATH_MAX];
    write_old_snapshot(snapshot_path(SIM_DATA_DIR, SNAPSHOT_INDEX, LOG_TERM, path), SIM_DATA_DIR "/snapshot");
    return true;
}

/* Opens the folder as a node does. Returns NULL if it is refused. */
static struct storage_opened *open_storage(struct folder *folder, struct appender *appender)
{
    struct folder_settings own = {.path = SIM_DATA_DIR, .owner.node_id = 1, .segment_bytes = settings.segment_bytes};
    strcpy(own.owner.cluster_name, settings.cluster_name);
    if (!folder_open(folder, &own, &err))
        return NULL;
    struct storage_opened *opened = memory_new(sizeof *opened);
    struct tail tail;
    cr_assert(snapshot_find(SIM_DATA_DIR, &opened->snapshot, &err), "%s", err.message);
    cr_assert(cluster_uuid_fits(&folder->identity.cluster_uuid, &opened->snapshot.cluster_uuid));
    struct recovery_settings log = {.data_dir = SIM_DATA_DIR,
                                    .data_id = folder->identity.data_id,
                                    .snapshot = opened->snapshot.index > 0 ? &opened->snapshot : NULL};
    cr_assert(recovery_run(&log, opened, &tail, &err), "%s", err.message);
    appender_open(appender, &tail);
    return opened;
}

/* Writes a log of three segments. */
static bool write_old_log(void)
{
    struct folder folder;
    struct appender appender;
    storage_opened_free(open_storage(&folder, &appender));
    cr_assert(ballot_save(&folder.ballot, (struct ballot){BALLOT_TERM, 2}, &err));
    cr_assert(folder_save_uuid(&folder, &OLD_UUID, &err));
    for (raft_index index = 1; index <= LAST_INDEX; index++) {
        struct entry *entry = old_entry(index);
        struct run place;
        if (index % 4 == 0) {
            struct segment_header next = appender.tail.header;
            next.number++;
            cr_assert(segment_make(SIM_DATA_DIR, &next, NULL, &err) &&
                      appender_begin_file(&appender, SIM_DATA_DIR, &err));
        }
        cr_assert(appender_write(&appender, &entry, 1, &place, &err));
        entry_drop(entry);
    }
    appender_close(&appender);
    folder_close(&folder);
    return true;
}

/* ---- Processes ---- */

enum ending { KILLED, REFUSED, DONE };

struct job {
    bool (*work)(void);
    enum ending ending;
};

static void live(void *context)
{
    struct job *job = context;
    job->ending = job->work() ? DONE : REFUSED;
}

static enum ending run(bool (*work)(void))
{
    struct job job = {work, KILLED};
    counter_init(&counter);
    sim_run_on(sim, 1, live, &job);
    return job.ending;
}

static bool restore(void)
{
    return refound_from_backup(&settings, &(struct snapshot_source){.path = BACKUP}, NULL, &report, &err);
}

static bool plan(void)
{
    return refound_from_folder(&settings, true, &report, &err);
}

static bool force(void)
{
    return refound_from_folder(&settings, false, &report, &err);
}

static struct {
    struct identity identity;
    raft_term term;
    raft_index last_index;
} found; /* by the last start() */

static bool start(void)
{
    struct folder folder;
    struct appender appender;
    struct storage_opened *opened = open_storage(&folder, &appender);
    if (opened == NULL)
        return false;
    found.identity = folder.identity;
    found.term = folder.ballot.ballot.term;
    found.last_index = opened->terms.last_index;
    storage_opened_free(opened);
    appender_close(&appender);
    folder_close(&folder);
    return true;
}

static void begin(uint64_t seed, bool survivor)
{
    sim = sim_new(seed);
    sim_add_machine(sim, 1);
    sim_configure(&settings, 1, 3);
    machine = counter_machine(&counter);
    settings.machine = &machine;
    run(write_backup);
    if (survivor)
        run(write_old_log);
    if (survivor && seed % 2 == 1)
        run(write_own_snapshot);
}

/* ---- What the folder holds ---- */

static void assert_refused(bool (*work)(void), const struct mailraft_error_class *class, const char *text)
{
    cr_assert_eq(run(work), REFUSED);
    cr_assert(error_is(&err, class) && strstr(err.message, text) != NULL, "%s", err.message);
}

static void assert_old_folder(void)
{
    cr_assert_eq(run(start), DONE, "%s", err.message);
    cr_assert_arr_eq(&found.identity.cluster_uuid, &OLD_UUID, sizeof OLD_UUID);
    cr_assert_eq(found.term, BALLOT_TERM);
    cr_assert_eq(run(plan), DONE, "%s", err.message);
    cr_assert(report.last_index == LAST_INDEX && report.last_term == LOG_TERM);
    cr_assert_eq(report.former.members.count, 4);
    cr_assert_eq(counter.value, LAST_VALUE);
}

static void assert_new_folder(bool survivor)
{
    const struct configuration *configuration = &report.former;
    int64_t old_index = survivor ? LAST_INDEX : SNAPSHOT_INDEX;
    sim_power_cut(sim, 1);
    cr_assert_eq(run(start), DONE, "%s", err.message);
    cr_assert_eq(run(plan), DONE, "%s", err.message);
    cr_assert_eq(counter.value, survivor ? LAST_VALUE : SNAPSHOT_VALUE);
    cr_assert_eq(report.last_index, (raft_index)old_index + REFOUND_INDEX_GAP);
    cr_assert_eq(counter.index, report.last_index);
    cr_assert_eq(report.last_term, (survivor ? BALLOT_TERM : LOG_TERM) + REFOUND_TERM_GAP);
    cr_assert_eq(found.term, report.last_term);
    cr_assert_eq(report.last_wall_us, old_index + 500);
    cr_assert(configuration->members.count == 1 && configuration_has_voter(configuration, 1));
    cr_assert(configuration->joining_id == 0 && configuration->leaving_id == 0);
    cr_assert_eq(configuration->feature_level, LEVEL);
    cr_assert_arr_neq(&configuration->uuid, &OLD_UUID, sizeof OLD_UUID);
    cr_assert_arr_eq(&configuration->uuid, &found.identity.cluster_uuid, sizeof OLD_UUID);
    cr_assert(data_id_equal(&configuration->data_ids[0], &found.identity.data_id));
}

/* ---- A backup ---- */

Test(refound, a_backup_becomes_a_cluster_of_one_that_is_far_ahead)
{
    begin(0, false);
    cr_assert_eq(run(restore), DONE, "%s", err.message);
    assert_new_folder(false);
    sim_free(sim);
}

Test(refound, a_backup_does_not_replace_data)
{
    begin(0, true);
    cr_assert_eq(run(restore), DONE);
    cr_assert_eq(report.source, REFOUND_NOTHING);
    assert_old_folder();
    sim_free(sim);
}

Test(refound, a_backup_that_cannot_be_used_makes_no_folder)
{
    uint8_t byte;
    begin(0, false);
    for (uint64_t offset = 0; sim_disk_read(sim, 1, BACKUP, offset, &byte, 1) > 0; offset++) {
        sim_disk_flip(sim, 1, BACKUP, offset);
        assert_refused(restore, &DAMAGED_ERROR, BACKUP);
        sim_disk_flip(sim, 1, BACKUP, offset);
    }
    settings.feature_highest = LEVEL - 1;
    assert_refused(restore, &DAMAGED_ERROR, "start version 9.9");
    sim_disk_remove(sim, 1, BACKUP);
    assert_refused(restore, &DAMAGED_ERROR, BACKUP);
    machine.snapshot_begin = NULL;
    assert_refused(restore, &CONFIG_ERROR, "needs a snapshot");
    cr_assert_not(sim_disk_exists(sim, 1, SIM_DATA_DIR));
    sim_free(sim);
}

/* ---- A survivor ---- */

Test(refound, a_survivor_keeps_its_whole_log_but_not_the_change_of_members_at_its_end)
{
    begin(1, true);
    assert_old_folder();
    struct data_id old_id = found.identity.data_id;
    cr_assert_eq(run(force), DONE, "%s", err.message);
    assert_new_folder(true);
    cr_assert_not(data_id_equal(&found.identity.data_id, &old_id));
    sim_free(sim);
}

Test(refound, a_node_without_data_is_no_survivor)
{
    begin(0, false);
    assert_refused(force, &LOCKED_ERROR, "has no data");
    cr_assert_not(sim_disk_exists(sim, 1, SIM_DATA_DIR));
    run(start);
    assert_refused(force, &LOCKED_ERROR, "has no data");
    sim_free(sim);
}

Test(refound, a_full_disk_leaves_the_old_data)
{
    begin(0, true);
    sim_disk_fill(sim, 1, true);
    assert_refused(force, &FULL_ERROR, "");
    assert_old_folder();
    sim_free(sim);
}

/* ---- An end at any call ---- */

/* Returns whether the folder is the new one. Otherwise it must be the old one, or ask for the command again. */
static bool is_complete(bool survivor)
{
    if (run(start) == REFUSED) {
        cr_assert_not_null(strstr(err.message, "repeat that command"), "%s", err.message);
        return false;
    }
    if (found.last_index > LAST_INDEX)
        return true;
    if (survivor)
        assert_old_folder();
    else
        cr_assert(found.last_index == 0 && found.term == 0 && cluster_uuid_is_none(&found.identity.cluster_uuid));
    return false;
}

/* Ends the command at one of its calls, and cuts the power at a random call of each repetition. Returns false if the
 * command makes fewer calls. */
static bool survives_end_at(uint64_t seed, bool survivor, enum sim_end end, uint64_t call)
{
    begin(seed + 100 * call, survivor);
    sim_end_at_call(sim, 1, call, end);
    enum ending first = run(survivor ? force : restore), ending = first;
    while (ending == KILLED && !is_complete(survivor)) {
        sim_end_at_call(sim, 1, 1 + sim_random(sim) % 200, SIM_POWER_CUT);
        ending = run(survivor ? force : restore);
    }
    cr_assert_neq(ending, REFUSED, "seed %d, call %d: %s", (int)seed, (int)call, err.message);
    sim_disk_mend(sim, 1);
    assert_new_folder(survivor);
    sim_free(sim);
    return first == KILLED;
}

static void survives_any_end(bool survivor)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        uint64_t call = 1;
        while (survives_end_at(seed, survivor, SIM_POWER_CUT, call))
            survives_end_at(seed, survivor, SIM_PROCESS_DEATH, call++);
        cr_assert_geq(call, 60);
    }
}

Test(refound, a_restore_may_end_at_every_call, IS_SLOW)
{
    survives_any_end(false);
}

Test(refound, a_recovery_may_end_at_every_call, IS_SLOW)
{
    survives_any_end(true);
}

Test(refound, a_later_recovery_from_older_data_gets_a_higher_term_and_no_clock_makes_it_too_high)
{
    const int64_t second_us = 1000000, now_us = (REFOUND_EPOCH_S + 30000000) * second_us;
    cr_assert_gt(refound_term(1, now_us + 60 * second_us), refound_term(500, now_us) + 50);
    cr_assert_eq(refound_term(40000000, now_us), 40000000 + REFOUND_TERM_GAP);
    cr_assert_eq(refound_term(7, 0), 7 + REFOUND_TERM_GAP);
    cr_assert_lt(refound_term(7, INT64_MAX), (raft_term)INT32_MAX);
}
