#include "raft/members/rebuild.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/cargo/tag.h"
#include "raft/members/configuration.h"
#include "storage/folder.h"

#define PORTION_BYTES (64 * 1024)

void rebuild_fini(struct rebuild *rebuild)
{
    buffer_fini(&rebuild->effects);
    snapshot_fini(&rebuild->head);
    rebuild->head = (struct snapshot){.index = 0};
}

static bool may_go_on(const struct rebuild *rebuild, struct mailraft_error *err)
{
    return rebuild->may_go_on == NULL || rebuild->may_go_on(rebuild->context, err);
}

bool rebuild_load(struct rebuild *rebuild, const struct snapshot_source *source, struct disk_file *file,
                  struct mailraft_error *err)
{
    const struct mailraft_machine *machine = rebuild->machine;
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    const uint8_t *bytes;
    size_t size;
    rebuild_fini(rebuild);
    bool good = file != NULL ? snapshot_reader_open(reader, file, source->path, "", &rebuild->head, err)
                             : snapshot_reader_open_source(reader, source, &rebuild->head, err);
    for (bool first = true, last = false; good && !last; first = false)
        good = may_go_on(rebuild, err) && snapshot_reader_next(reader, &bytes, &size, &last, err) &&
               (machine->restore(machine->context, bytes, size, first, last, err) ||
                error_prefix(err, "%s", source->path));
    rebuild->head.file_bytes = reader->offset;
    snapshot_reader_close(reader);
    memory_free(reader);
    if (!good && folder_is_to_blame(err->os_errno))
        err->class = &DAMAGED_ERROR;
    return good;
}

bool rebuild_apply(struct rebuild *rebuild, struct entry *entry, struct mailraft_buffer *news,
                   struct mailraft_error *err)
{
    struct snapshot *head = &rebuild->head;
    if (!may_go_on(rebuild, err))
        return false;
    head->index = entry->index;
    head->term = entry->term;
    head->time_us = entry->time_us;
    entry_wall_offset(entry, &head->wall_offset_us);
    if (entry->kind == ENTRY_CONFIG) {
        entry_drop(head->config);
        head->config = entry_hold(entry);
    }
    if (head->config == NULL)
        return error_raise(err, &DAMAGED_ERROR, "The log does not begin with its members");
    bool joined = effects_join(&rebuild->effects, entry);
    if (entry_is_part(entry))
        return true;
    size_t size = rebuild->effects.size;
    const uint8_t *command = joined ? rebuild->effects.bytes : entry_command(entry, &size);
    buffer_clear(&rebuild->effects); /* the bytes stay until the next entry */
    const struct mailraft_entry *shown = &(struct mailraft_entry){.index = entry->index,
                                                                  .term = entry->term,
                                                                  .time_us = entry->time_us,
                                                                  .wall_offset_us = head->wall_offset_us,
                                                                  .command = command,
                                                                  .size = size,
                                                                  .feature_level = configuration_level(head->config),
                                                                  .news = news};
    struct mailraft_standing standing = {.deadline_us = MAILRAFT_NO_DEADLINE};
    *err = (struct mailraft_error){.class = &SERVER_ERROR}; /* a machine that fails may set only the message */
    return rebuild->machine->apply(rebuild->machine->context, &shown, 1, &standing, err);
}

static bool write_portions(const struct mailraft_machine *machine, struct snapshot_writer *writer,
                           struct mailraft_error *err)
{
    struct mailraft_buffer portion = {.bytes = NULL};
    void *snapshot = machine->snapshot_begin(machine->context);
    bool good = true, more = true;
    *err = (struct mailraft_error){.class = &SERVER_ERROR};
    while (good && more) {
        buffer_clear(&portion);
        good = machine->snapshot_write(machine->context, snapshot, PORTION_BYTES, &portion, &more, err) &&
               ((portion.size == 0 && more) || snapshot_writer_add(writer, &portion, !more, err));
    }
    machine->snapshot_end(machine->context, snapshot);
    buffer_fini(&portion);
    return good;
}

bool rebuild_stamp(struct rebuild *rebuild, struct mailraft_error *err)
{
    struct configuration *configuration = memory_new(sizeof *configuration);
    bool good = configuration_decode(rebuild->head.config, configuration, err);
    rebuild->head.cluster_uuid = configuration->uuid;
    rebuild->head.written_us = clock_wall_us();
    memory_free(configuration);
    return good;
}

bool rebuild_write(struct rebuild *rebuild, const char *path, struct mailraft_error *err)
{
    struct snapshot_writer writer;
    bool good = snapshot_writer_open(&writer, path, &rebuild->head, err) &&
                write_portions(rebuild->machine, &writer, err) && disk_sync(writer.file, err);
    snapshot_writer_close(&writer);
    return good;
}

bool rebuild_send(struct rebuild *rebuild, struct snapshot_sink sink, struct mailraft_error *err)
{
    struct snapshot_writer writer;
    bool good =
        snapshot_writer_open_sink(&writer, sink, &rebuild->head, err) && write_portions(rebuild->machine, &writer, err);
    snapshot_writer_close(&writer);
    return good;
}
