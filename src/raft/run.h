/* run.h - the life of a server: makes it from the contents of the data folder, runs it in one role after the other, and
 * ends it. */
#ifndef RAFT_RUN_H
#define RAFT_RUN_H

#include "raft/server.h"

/* The threads that a server gives work to, and the pile and log that it uses. All are borrowed. */
struct server_tools {
    struct pile *pile;
    struct log *log;
    struct scribe *scribe;
    struct log_reader *log_reader;
    struct snapshot_keeper *keeper;
    struct applier *applier;
    struct mailbox *mailbox;
};

/* Makes a server from an opened data folder. Takes the log out of `opened`. Returns false if the log contradicts the
 * settings (CONFIG_ERROR, LOCKED_ERROR) or itself (DAMAGED_ERROR). Then the server must not run. */
bool server_init(struct server *server, const struct node_settings *settings, const struct server_tools *tools,
                 struct storage_opened *opened, struct mailraft_error *err);

/* Runs the server until it stops. If nobody told it to stop, server->failure says why it did. */
void server_run(struct server *server);

/* Tells all proposers who still wait that their outcome is uncertain, and frees the server's memory. */
void server_fini(struct server *server);

#endif
