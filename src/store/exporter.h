/* exporter.h - shows the keys in a snapshot of the store (data/snapshot_codec.h) to a sink of RDB, while it is read.
 *
 * Memory:    one key at a time. The converters hold only a portion of a large one, and its side tree.
 * Errors:    those of the snapshot's format, and of the sink.
 * Threads:   one at a time may use an exporter. It shares nothing with a running store. */
#ifndef STORE_EXPORTER_H
#define STORE_EXPORTER_H

#include "base/letter.h"
#include "rdb/sink.h"

struct exporter;

struct exporter *exporter_new(struct rdb_sink sink);
void exporter_free(struct exporter *exporter);

/* Reads the snapshot's next portion. Expiries become dates of the wall clock. */
bool exporter_read(struct exporter *exporter, const uint8_t *bytes, size_t size, bool last, struct mailraft_error *err);

/* Shows one key of a store that replays the history, unless the key is absent. */
struct store;
bool store_show_key(struct store *store, uint64_t database, struct text name, const struct rdb_sink *sink,
                    struct mailraft_error *err);

extern const struct snapshot_converter RDB_CONVERTER;       /* makes a whole RDB file */
extern const struct snapshot_converter FUNCTIONS_CONVERTER; /* makes one with the libraries alone */

#endif
