/* dump.h - DUMP and RESTORE, and keys as the parts of rdb/sink.h. */
#ifndef STORE_DUMP_H
#define STORE_DUMP_H

#include "data/keyspace.h"
#include "rdb/sink.h"

/* Feeds a key to a sink. shown: its database and expiry; the rest is filled in. wall_offset_ms: turns the expiries of
 * fields into dates. Returns false if the sink fails. */
bool dump_show(struct databases *databases, const struct key *key, struct rdb_key shown, int64_t wall_offset_ms,
               const struct rdb_sink *sink, struct mailraft_error *err);

/* Does the same for a portion of a large value. shown: needs its name, too. */
struct value_portion;
bool dump_show_portion(const struct value_portion *portion, struct rdb_key shown, int64_t wall_offset_ms,
                       const struct rdb_sink *sink, struct mailraft_error *err);

struct store_call;
void dump_show_restored(const struct store_call *call, struct text name); /* see store_show_restores() */

#endif
