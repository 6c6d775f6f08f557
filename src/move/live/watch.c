#include "move/live/watch.h"

#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/memory.h"
#include "move/fetch.h"
#include "move/live/left_out.h"
#include "redis/commands/key_specs.h"

#define PAUSE_NS 50000000
#define STALL_S  15 /* the target has stopped if its bookmark stays the same for so long */

struct watch {
    const struct plan *plan;
    struct mailraft_error *err;
    struct shards shards;
    struct remotes streams;
    struct place *places; /* of the source's spool */
    uint64_t *taken;      /* each stream's `taken` there */
};

bool watch_is_needed(const struct plan *plan)
{
    struct remote target;
    struct bookmark bookmark = {.count = 0};
    struct mailraft_error ignored; /* fetching reports it, unless the user only may not read the bookmark */
    if (plan->source.path != NULL || plan->target.path != NULL)
        return false;
    remote_open(&target, &plan->target.server, &ignored);
    bookmark_read(&bookmark, &target);
    bool follows = !bookmark_is(&bookmark, "");
    bookmark_fini(&bookmark);
    remote_close(&target);
    return follows;
}

/* ---- Waiting for the target ---- */

static bool check_bookmark(const struct watch *watch, const struct bookmark *bookmark)
{
    const char *name = watch->plan->target.name;
    if (bookmark->count == 0)
        return error_raise(
            watch->err, &SERVER_ERROR,
            "%s cannot be compared now, because its initial copy or its switch is incomplete, or a command failed",
            name);
    return bookmark_fits(bookmark, watch->shards.count, watch->shards.layout) ||
           error_raise(watch->err, &SERVER_ERROR, "%s was replicating different shards from those that %s has now",
                       name, watch->plan->source.name);
}

static bool is_behind(const struct watch *watch, const struct bookmark *bookmark)
{
    for (size_t i = 0; i < bookmark->count; i++)
        if (bookmark->places[i].offset < watch->places[i].offset)
            return true;
    return false;
}

/* Returns how far the target has come in all shards together. */
static int64_t progress_of(const struct bookmark *bookmark)
{
    int64_t sum = 0;
    for (size_t i = 0; i < bookmark->count; i++)
        sum += bookmark->places[i].offset + bookmark->places[i].done;
    return sum;
}

/* Waits until the target has reached the places. */
static bool await_target(struct watch *watch)
{
    struct remote target;
    struct bookmark bookmark = {.count = 0};
    bool good;
    remote_open(&target, &watch->plan->target.server, watch->err);
    for (int64_t progress = -1, moved_us = 0;; nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL)) {
        bookmark_read(&bookmark, &target);
        good = !target.failed && check_bookmark(watch, &bookmark);
        if (!good || !is_behind(watch, &bookmark))
            break;
        moved_us = progress_of(&bookmark) != progress ? clock_now_us() : moved_us;
        progress = progress_of(&bookmark);
        if (clock_now_us() - moved_us > INT64_C(1000000) * STALL_S) {
            good =
                error_raise(watch->err, &SERVER_ERROR, "%s is behind %s and is not catching up. Is --follow running?",
                            target.name, watch->plan->source.name);
            break;
        }
        remotes_keep_alive(watch->streams);
    }
    bookmark_fini(&bookmark);
    remote_close(&target);
    return good;
}

/* ---- What has changed ---- */

static void note_key(void *changes, struct text key, unsigned flags)
{
    (void)flags;
    names_put(&((struct changes *)changes)->names, 0, key, text_from("changed"));
}

/* Returns false for a command that may change any key. */
static bool note_command(struct changes *changes, const struct text *words, size_t count)
{
    const struct command *command = command_find(words[0]);
    if (command != NULL && command->subcommands != NULL && count > 1)
        command = subcommand_find(command, words[1]);
    changes->has_libraries |= text_is(words[0], "function");
    if (command == NULL || !command_takes(command, count) || !key_specs_visit(command, words, count, note_key, changes))
        for (size_t i = 1; i < count; i++) /* any word may be a key */
            note_key(changes, words[i], 0);
    return !text_is(words[0], "flushall") && !text_is(words[0], "flushdb") && !text_is(words[0], "swapdb");
}

/* Reads a shard's stream up to its present end, which the target cannot have passed. */
static bool read_changes(struct watch *watch, size_t shard, struct changes *changes)
{
    struct remote source, *stream = &watch->streams.list[shard];
    struct words words = {.count = 0};
    shard_open(&source, &watch->shards.list[shard], 0, watch->err);
    int64_t size = remote_info(&source, "replication", "master_repl_offset:") - watch->places[shard].offset;
    remote_close(&source);
    if (source.failed)
        return false;
    fetch_acknowledge(stream);
    while (!stream->failed && (int64_t)(stream->taken - watch->taken[shard]) < size) {
        remote_take_words(stream, &words);
        if (words.count > 0 && !note_command(changes, words.list, words.count))
            stream->failed = !error_raise(
                watch->err, &SERVER_ERROR,
                "A database of %s was flushed or swapped during the comparison. Run --compare again", stream->name);
    }
    words_fini(&words);
    return !stream->failed;
}

bool changes_include(const struct changes *changes, const struct rdb_key *key)
{
    return key->database == RDB_LIBRARIES ? changes->has_libraries
                                          : tree_get(&changes->names.tree, 0, key->name).size > 0;
}

/* ---- The whole ---- */

static bool read_left_out(const struct watch *watch, struct names *left_out)
{
    struct remote target;
    remote_open(&target, &watch->plan->target.server, watch->err);
    left_out_read(left_out, &target);
    remote_close(&target);
    return !target.failed;
}

static bool fetch_both(struct watch *watch, struct spool *source, struct spool *target, struct changes *changes)
{
    struct plan there;
    plan_for_target(watch->plan, &there);
    /* The places are still 0, so the first call only checks the bookmark, before the source has any work. */
    if (!await_target(watch) || !fetch_streams(&watch->shards, watch->streams, watch->places, source, watch->err))
        return false;
    for (size_t i = 0; i < watch->streams.count; i++)
        watch->taken[i] = watch->streams.list[i].taken;
    if (!await_target(watch) || !fetch_beside(&there, &watch->plan->target, watch->streams, target, watch->err))
        return false;
    for (size_t i = 0; i < watch->streams.count; i++)
        if (!read_changes(watch, i, changes))
            return false;
    return read_left_out(watch, &changes->left_out);
}

bool watch_fetch(const struct plan *plan, struct spool *source, struct spool *target, struct changes *changes,
                 struct mailraft_error *err)
{
    struct watch watch = {plan, err, .shards = {plan, &plan->source, .count = 0}};
    bool good = shards_find(&watch.shards, err);
    if (good) {
        size_t count = watch.shards.count;
        watch.streams = (struct remotes){memory_new(count * sizeof *watch.streams.list), count};
        watch.places = memory_new(count * sizeof *watch.places);
        watch.taken = memory_new(count * sizeof *watch.taken);
        good = fetch_both(&watch, source, target, changes);
    }
    source->streams = target->streams = (struct remotes){NULL, 0};
    remotes_close(watch.streams);
    memory_free(watch.streams.list);
    memory_free(watch.places);
    memory_free(watch.taken);
    shards_fini(&watch.shards);
    return good;
}
