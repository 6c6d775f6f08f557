#include "store/exporter.h"

#include <stdckdint.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "data/snapshot_codec.h"
#include "rdb/rdb_writer.h"
#include "store/store_state.h"
#include "store/types/dump.h"
#include "store/types/expiry.h"
#include "store/scripts/functions.h"

struct exporter {
    struct rdb_sink sink;
    struct load *load;          /* NULL: the last portion was read */
    struct mailraft_error *err; /* of the present exporter_read() */
    bool has_failed;            /* the sink has */
    bool skips_keys;
};

static int64_t expiry_date_ms(const struct key *key, int64_t offset_ms)
{
    int64_t date_ms;
    if (!key_expires(key))
        return RDB_STAYS;
    return ckd_add(&date_ms, key_expiry_ms(key), offset_ms) || date_ms == RDB_STAYS ? RDB_STAYS - 1 : date_ms;
}

bool store_show_key(struct store *store, uint64_t database, struct text name, const struct rdb_sink *sink,
                    struct mailraft_error *err)
{
    const struct key *key = keyspace_peek(databases_at(store->databases, database), name);
    int64_t offset_ms = store_wall_offset_ms(store->last.wall_offset_us);
    return key == NULL ||
           dump_show(store->databases, key, (struct rdb_key){database, .expiry_ms = expiry_date_ms(key, offset_ms)},
                     offset_ms, sink, err);
}

static void show_key(void *context, const struct loaded_key *loaded)
{
    struct exporter *exporter = context;
    struct rdb_key shown = {.database = loaded->database, .name = key_name(loaded->key)};
    if (loaded->database == KEYSPACE_SETTINGS && !exporter->has_failed)
        exporter->has_failed = !functions_show(loaded->databases, loaded->key, &exporter->sink, exporter->err);
    if (loaded->database >= DATABASE_COUNT || exporter->has_failed || exporter->skips_keys)
        return;
    int64_t offset_ms = store_wall_offset_ms(loaded->wall_offset_us);
    shown.expiry_ms = expiry_date_ms(loaded->key, offset_ms);
    if (loaded->portion != NULL)
        exporter->has_failed = !dump_show_portion(loaded->portion, shown, offset_ms, &exporter->sink, exporter->err);
    else
        exporter->has_failed =
            !dump_show(loaded->databases, loaded->key, shown, offset_ms, &exporter->sink, exporter->err);
}

struct exporter *exporter_new(struct rdb_sink sink)
{
    struct exporter *exporter = memory_new(sizeof *exporter);
    exporter->sink = sink;
    exporter->load = load_begin();
    load_pass_keys(exporter->load, show_key, exporter);
    return exporter;
}

void exporter_free(struct exporter *exporter)
{
    load_abandon(exporter->load);
    memory_free(exporter);
}

bool exporter_read(struct exporter *exporter, const uint8_t *bytes, size_t size, bool last, struct mailraft_error *err)
{
    exporter->err = err;
    if (!load_read(exporter->load, bytes, size, err) || exporter->has_failed)
        return false;
    if (!last)
        return true;
    struct databases *empty = load_end(exporter->load, &(struct snapshot_codec_head){.feature_level = 0}, err);
    bool is_complete = empty != NULL;
    exporter->load = NULL;
    databases_free(empty);
    return is_complete;
}

/* ---- A whole file ---- */

struct rdb_conversion {
    struct rdb_writer writer;
    struct exporter *exporter;
};

static void *begin_file(void)
{
    struct rdb_conversion *conversion = memory_new(sizeof *conversion);
    conversion->exporter = exporter_new(rdb_writer_sink(&conversion->writer));
    load_pass_portions(conversion->exporter->load);
    conversion->writer.has_origin = true;
    rdb_writer_begin_file(&conversion->writer);
    return conversion;
}

static void *begin_file_of_functions(void)
{
    struct rdb_conversion *conversion = begin_file();
    conversion->exporter->skips_keys = true;
    return conversion;
}

static bool convert_portion(void *state, const uint8_t *bytes, size_t size, bool last, struct mailraft_buffer *out,
                            struct mailraft_error *err)
{
    struct rdb_conversion *conversion = state;
    if (!exporter_read(conversion->exporter, bytes, size, last, err))
        return false;
    if (last)
        rdb_writer_end_file(&conversion->writer);
    *out = rdb_writer_take(&conversion->writer);
    return true;
}

static bool looks_ahead(const void *state)
{
    return load_looks_ahead(((const struct rdb_conversion *)state)->exporter->load);
}

static size_t held_bytes(const void *state)
{
    const struct rdb_conversion *conversion = state;
    return load_held_bytes(conversion->exporter->load) + conversion->writer.entries.bytes.size;
}

static void end_file(void *state)
{
    struct rdb_conversion *conversion = state;
    exporter_free(conversion->exporter);
    rdb_writer_fini(&conversion->writer);
    memory_free(conversion);
}

const struct snapshot_converter RDB_CONVERTER = {begin_file, convert_portion, end_file, looks_ahead, held_bytes};
const struct snapshot_converter FUNCTIONS_CONVERTER = {begin_file_of_functions, convert_portion, end_file, looks_ahead,
                                                       held_bytes};
