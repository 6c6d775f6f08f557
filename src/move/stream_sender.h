/* stream_sender.h - builds a large stream in a server, command by command.
 *
 * XCLAIM can make only an existing entry pending. So a pending entry that was deleted gets a *stand-in*, which is
 * deleted again in the end. No command can say when a consumer was seen, so that is now. */
#ifndef MOVE_STREAM_SENDER_H
#define MOVE_STREAM_SENDER_H

#include "move/pipeline.h"

/* key: for the database, and for messages. name: of the stream to build, which must be absent. payload: as of DUMP. */
bool stream_send(struct pipeline *pipeline, const struct rdb_key *key, struct text name, struct text payload,
                 struct mailraft_error *err);

#endif
