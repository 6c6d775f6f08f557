#include "mailraftd/lone/dumper.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "admin/attention.h"
#include "base/clock.h"
#include "base/thread.h"
#include "mailraftd/lone/dump_file.h"
#include "storage/file_maker.h"
#include "storage/transcoder.h"
#include "store/exporter.h"

#define RENEWAL_US INT64_C(3600000000)
#define WATCH_US   1000000 /* between two looks at the dump */
#define POLL_US    5000    /* between two looks at a snapshot that is being written */
#define STOP_MS    1000

struct dumper {
    struct dump_state state;
    const struct config *config;
    struct node *node; /* NULL: the thread was not started */
    struct log *log;
    struct thread thread;
    atomic_bool is_stopped, has_ended;

    /* Only its own thread uses the rest. */
    struct dump_file file;
    char copy[DISK_PATH_MAX]; /* its path among the append-only files */
    const char *put_back; /* the dump or the copy, until the node knows whether that needs a warning; NULL: neither */
    bool had_dump;        /* at the last look */
    struct status status; /* the node's newest */
    int64_t renewed_us;   /* the hour counts from this time of the wall clock */
    bool has_written;     /* since the start */
    bool has_last_dump;   /* the dump was current when the drain had ended. Keys may still expire afterwards */
    bool has_signalled;   /* the node to stop. A second signal would cut its drain short */
};

/* ---- The node ---- */

static void send_letter(struct dumper *dumper, enum letter_kind kind)
{
    struct letter_list letters = {NULL, NULL};
    struct letter *letter = letter_new(kind);
    letter->proposer.pile = dumper->state.pile;
    letter->index = dumper->state.wanted_index;
    letter_list_add(&letters, letter);
    node_ask(dumper->node, &letters);
}

/* Waits for one letter. Returns whether it has brought the status. */
static bool take_letter(struct dumper *dumper, int64_t wait_us)
{
    struct letter *letter = pile_take(dumper->state.pile, LANE_INNER, clock_now_us() + wait_us, &(int64_t){0});
    bool is_status = letter != NULL && letter->kind == LETTER_STATUS;
    if (is_status)
        dumper->status = *letter->status;
    letter_free(letter);
    return is_status;
}

static bool fetch_status(struct dumper *dumper, struct mailraft_error *err)
{
    send_letter(dumper, LETTER_STATUS_WANTED);
    while (!dumper->is_stopped)
        if (take_letter(dumper, WATCH_US))
            return true;
    return error_raise(err, &SERVER_ERROR, "the node stops");
}

static bool make_snapshot(struct dumper *dumper, struct mailraft_error *err)
{
    const struct snapshot_status *snapshot = &dumper->status.snapshot;
    send_letter(dumper, LETTER_SAVE_WANTED);
    do {
        take_letter(dumper, POLL_US);
        if (dumper->state.stop != STOP_NEVER || dumper->state.is_closing)
            send_letter(dumper, LETTER_SAVE_AWAITED);
        uint64_t portions = snapshot->portions;
        if (!fetch_status(dumper, err))
            return false;
        dumper->state.parts += snapshot->portions != portions;
    } while (snapshot->asked);
    return !snapshot->failed || error_raise(err, &SERVER_ERROR, "the snapshot failed");
}

/* ---- Writing ---- */

/* Checks that the disk stays healthy, as `mailraft status` judges it, if it gets this many bytes more. */
static bool check_room(const struct dumper *dumper, uint64_t bytes, struct mailraft_error *err)
{
    uint64_t data_bytes = dumper->status.memory_bytes;
    uint64_t needed = file_maker_needed(config_least_segment_bytes(dumper->config), data_bytes, false) +
                      (uint64_t)attention_least_surplus((double)data_bytes);
    return disk_space(dumper->file.data_dir) >= needed + bytes ||
           error_raise(err, &FULL_ERROR, "the disk is too full, because %" PRIu64 " MiB must stay free for the log",
                       needed >> 20);
}

/* The converter holds a large element whole, and so the pending entries of a stream, and the expiries of a hash's
 * fields. Converting them may take twice their size on top. */
static bool check_memory(const struct dumper *dumper, int64_t key_bytes, struct mailraft_error *err)
{
    return key_bytes <= SNAPSHOT_PART_BYTES ||
           headroom_above(dumper->config->node.headroom, WATERMARK_GROWTH) > 2 * key_bytes ||
           error_raise(err, &SERVER_ERROR, "there is too little free memory to convert a key of over %" PRId64 " MiB",
                       key_bytes >> 20);
}

static bool copy_parts(struct dumper *dumper, struct transcoder *transcoder, struct mailraft_error *err)
{
    struct mailraft_buffer part = {.bytes = NULL};
    bool good = true, is_last = false;
    for (; good && !is_last; dumper->state.parts++) {
        good = fetch_status(dumper, err) && check_memory(dumper, (int64_t)transcoder_held_bytes(transcoder), err) &&
               transcoder_read(transcoder, &part, &is_last, err) && check_room(dumper, part.size, err) &&
               dump_file_append(&dumper->file, part.bytes, part.size, err);
        buffer_clear(&part);
    }
    buffer_fini(&part);
    return good;
}

static bool convert_snapshot(struct dumper *dumper, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct snapshot snapshot;
    if (!snapshot_find(dumper->file.data_dir, &snapshot, err))
        return false;
    snapshot_path(dumper->file.data_dir, snapshot.index, snapshot.term, path);
    struct transcoder *transcoder = transcoder_open(snapshot.file, path, &RDB_CONVERTER, err);
    snapshot.file = NULL;
    snapshot_fini(&snapshot);
    bool good = transcoder != NULL && copy_parts(dumper, transcoder, err);
    transcoder_close(transcoder);
    return good;
}

/* copy: its path, or NULL for the dump itself. */
static bool write_file(struct dumper *dumper, const char *copy, struct mailraft_error *err)
{
    char shown[LINE_MAX_BYTES / 2];
    struct dump_file *file = &dumper->file;
    raft_index index = dumper->status.snapshot.index;
    int64_t began_us = clock_now_us();
    dump_file_choose(file, copy);
    bool good =
        dump_file_begin(file, err) && convert_snapshot(dumper, err) && dump_file_publish(file, index, dumper->log, err);
    dump_file_end(file);
    if (good)
        log_info(dumper->log, "Wrote the dump path=\"%s\" index=%" PRIu64 " took_ms=%" PRId64,
                 line_escape(copy != NULL ? copy : file->path, shown, sizeof shown), index,
                 (clock_now_us() - began_us) / 1000);
    return good;
}

static bool uses_append_files(const struct dumper *dumper)
{
    return redis_dir_uses_append_files(&dumper->config->take_over, dumper->file.data_dir);
}

static bool write_copy(struct dumper *dumper, struct mailraft_error *err)
{
    return redis_dir_prepare_copy(&dumper->config->take_over, dumper->file.data_dir, err) &&
           write_file(dumper, dumper->copy, err);
}

/* Also renews an existing copy, which would otherwise keep deleted records. */
static bool write_dump(struct dumper *dumper, struct mailraft_error *err)
{
    raft_index index = dumper->status.snapshot.index;
    if (!write_file(dumper, NULL, err))
        return false;
    dumper->has_written = dumper->had_dump = true;
    dumper->state.index = index;
    return !redis_dir_has_copy(&dumper->config->take_over, dumper->file.data_dir) || !uses_append_files(dumper) ||
           write_copy(dumper, err);
}

/* ---- When ---- */

static bool has_dump(const struct dumper *dumper)
{
    return dump_file_modified_us(dumper->file.path) != 0;
}

static void note_failure(struct dumper *dumper, const struct mailraft_error *err)
{
    log_warn(dumper->log, "Couldn't write the dump: %s", err->message);
    dumper->state.has_failed = true;
}

static bool is_current(const struct dumper *dumper)
{
    raft_index index = dump_record_index(dumper->file.path, dumper->file.data_dir);
    return index != 0 && index >= store_figures(dumper->state.store)->changed_index;
}

/* Serves all requests that have come so far. */
static void save(struct dumper *dumper)
{
    struct dump_state *state = &dumper->state;
    struct mailraft_error err;
    uint64_t requests = state->requests;
    enum stop_wish stop = state->stop;
    bool is_wanted = !dumper->config->is_ephemeral;
    bool is_closing = state->is_closing;
    if (is_closing && (!is_wanted || is_current(dumper))) {
        dumper->has_last_dump = is_wanted;
        state->answers = requests;
        return;
    }
    bool is_written = make_snapshot(dumper, &err) && is_wanted && write_dump(dumper, &err);
    dumper->has_last_dump = is_closing && is_written;
    dumper->renewed_us = clock_wall_us();
    if (is_wanted && !is_written)
        note_failure(dumper, &err);
    else
        state->has_failed = false;
    if (!state->has_failed)
        state->saved_us = is_written ? dumper->renewed_us : 0;
    state->answers = requests;
    if (stop == STOP_IF_SAVED && state->has_failed) {
        atomic_compare_exchange_strong(&state->stop, &stop, STOP_NEVER);
    } else if (stop != STOP_NEVER && !dumper->status.stops && !dumper->has_signalled) {
        dumper->has_signalled = true;
        state->last = LAST_DUMP_ALWAYS;
        dumper->config->service.sessions.shut_down();
    }
}

/* A date that lies an hour ahead counts as old, because the clock was set back. */
static bool is_renewal_due(struct dumper *dumper)
{
    struct mailraft_error ignored;
    if (!dumper->state.renews || llabs(clock_wall_us() - dumper->renewed_us) < RENEWAL_US ||
        dumper->config->service.sessions.stats->is_loading || !fetch_status(dumper, &ignored))
        return false;
    return !dumper->has_written || dumper->status.commit_index > dumper->state.index;
}

/* Follows a BGREWRITEAOF. Its rewrite of the log ends with a snapshot, so the copy waits for that. */
static void copy_after_rewrite(struct dumper *dumper)
{
    struct mailraft_error err;
    const struct rewrite_status *rewrite = &dumper->status.rewrite;
    bool is_wanted = uses_append_files(dumper);
    if (is_wanted &&
        (!fetch_status(dumper, &err) || rewrite->ended == dumper->state.rewrites_before || rewrite->is_asked)) {
        take_letter(dumper, POLL_US);
        return;
    }
    dumper->state.has_copy_failed =
        is_wanted && !(rewrite->failed ? error_raise(&err, &SERVER_ERROR, "the rewrite of the log has failed")
                                       : write_copy(dumper, &err));
    if (dumper->state.has_copy_failed)
        log_warn(dumper->log, "Couldn't write the dump: %s", err.message);
    dumper->state.wants_copy = false;
}

/* Redis would have loaded that file. The node cannot refuse to start, because a chown after a crash looks the same. */
static void warn_if_put_back(struct dumper *dumper)
{
    char shown[LINE_MAX_BYTES / 2];
    const char *path = dumper->put_back;
    if (path == NULL || dumper->config->service.sessions.stats->is_loading)
        return;
    dumper->put_back = NULL;
    if (path != dumper->copy && is_current(dumper))
        return;
    if (path != dumper->copy)
        dump_record_disown(path, dumper->file.data_dir);
    log_warn(dumper->log, "Ignored a dump that may be older than the node's data path=\"%s\"",
             line_escape(path, shown, sizeof shown));
}

static void watch(struct dumper *dumper)
{
    struct mailraft_error err;
    bool had_dump = dumper->had_dump;
    warn_if_put_back(dumper);
    dump_record_adopt(dumper->file.path, dumper->file.data_dir);
    dump_file_note_rights(&dumper->file);
    dumper->had_dump = has_dump(dumper);
    if (!dumper->had_dump)
        dumper->state.has_failed &= !had_dump; /* the user has moved the dump away, to run without one */
    else if (dump_file_check(&dumper->file, &err))
        dumper->state.requests += is_renewal_due(dumper);
    else if (!dumper->state.has_failed)
        note_failure(dumper, &err);
}

static void remove_unfinished_files(struct dumper *dumper)
{
    dump_file_choose(&dumper->file, NULL);
    dump_file_end(&dumper->file);
    if (!uses_append_files(dumper))
        return;
    dump_file_choose(&dumper->file, dumper->copy);
    dump_file_end(&dumper->file);
}

/* The first status shows that this process has locked the data folder. No file is changed before that. */
static void dumper_main(void *context)
{
    struct dumper *dumper = context;
    struct mailraft_error ignored;
    bool has_lock = fetch_status(dumper, &ignored);
    if (has_lock)
        remove_unfinished_files(dumper);
    dumper->state.index = dumper->status.snapshot.index;
    while (!dumper->is_stopped) {
        watch(dumper);
        if (dump_is_busy(&dumper->state))
            save(dumper);
        else if (dumper->state.wants_copy)
            copy_after_rewrite(dumper);
        else
            take_letter(dumper, dumper->put_back != NULL ? POLL_US : WATCH_US);
    }
    if (has_lock) {
        dump_record_close(dumper->file.path, dumper->file.data_dir);
        dump_file_note_rights(&dumper->file);
    }
    if (has_lock && has_dump(dumper) && !dumper->has_last_dump && !is_current(dumper))
        log_warn(dumper->log, "The dump may lack the latest writes. It is %" PRId64 " seconds old",
                 MAX(clock_wall_us() - dump_file_modified_us(dumper->file.path), 0) / 1000000);
    dumper->has_ended = true;
}

/* ---- Called by the main thread ---- */

static void protect_files(void *context)
{
    const struct config *config = context;
    redis_dir_protect(&config->take_over, config->node.data_dir);
}

struct dumper *dumper_new(struct config *config)
{
    const struct redis_dir *dir = &config->take_over;
    const char *data_dir = config->node.data_dir;
    if (!config->writes_dump)
        return NULL;
    struct dumper *dumper = memory_new(sizeof *dumper);
    dumper->config = config;
    dump_file_init(&dumper->file, dir->path, dir->dump, data_dir);
    redis_dir_copy(dir, dumper->copy);
    if (!dir->is_append_only && dump_record_was_put_back(dumper->file.path, data_dir))
        dumper->put_back = dumper->file.path;
    if (dir->is_append_only && redis_dir_has_copy(dir, data_dir) &&
        dump_record_was_copy_put_back(dumper->copy, data_dir))
        dumper->put_back = dumper->copy;
    dumper->state = (struct dump_state){.dir = dir->path,
                                        .name = dir->dump,
                                        .pile = pile_new(),
                                        .note_sent = dump_record_note_sent,
                                        .renews = config->renews_dump,
                                        .append_only = "yes",
                                        .append_fsync = "always",
                                        .saved_us = dump_file_modified_us(dumper->file.path)};
    /* A dump that is being taken over, or that a user has put there, stays for an hour whatever its date. */
    if (config->source[0] != '\0')
        dumper->renewed_us = clock_wall_us();
    else if (redis_dir_is_newer(dumper->file.path, data_dir))
        dumper->renewed_us = (int64_t)redis_dir_changed(dumper->file.path).tv_sec * 1000000;
    else
        dumper->renewed_us = dumper->state.saved_us;
    config->service.sessions.dump = &dumper->state;
    config->node.on_open = protect_files;
    config->node.on_open_context = config;
    return dumper;
}

bool dumper_start(struct dumper *dumper, struct node *node, struct log *log, struct mailraft_error *err)
{
    if (dumper == NULL)
        return true;
    dumper->node = node;
    dumper->log = log;
    if (!thread_start(&dumper->thread, "dumper", dumper_main, dumper, err))
        dumper->node = NULL;
    return dumper->node != NULL;
}

bool dumper_stop(struct dumper *dumper)
{
    if (dumper == NULL || dumper->node == NULL)
        return true;
    dumper->is_stopped = true;
    pile_close(dumper->state.pile);
    for (int waited_ms = 0; !dumper->has_ended; waited_ms++) {
        if (waited_ms == STOP_MS)
            return false;
        poll(NULL, 0, 1);
    }
    thread_join(&dumper->thread);
    return true;
}

void dumper_free(struct dumper *dumper)
{
    if (dumper != NULL)
        pile_free(dumper->state.pile);
    memory_free(dumper);
}
