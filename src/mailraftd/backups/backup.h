/* backup.h - lets a running node write a snapshot, and fetches it over the port for clients.
 *
 * Order:     1. RAFT BACKUP makes a snapshot with all acknowledged writes, and names an entry that it must hold.
 *            2. RAFT FETCH brings the file in parts. Its checksums are checked as they come. The last part is held back
 *               until all is checked, so a reader of a pipe never gets the whole of a bad file.
 *            3. A file is synced, read again, and then gets its name.
 *            4. The metric for the alert is written, unless the data is stale.
 * Stale:     without a leader, BGSAVE takes the place of step 1. If the node's log goes on behind its snapshot, this
 *            process loads the snapshot, applies those entries, and writes a new snapshot. If it cannot, the backup is
 *            what it has got, and the result says what is missing.
 * Memory:    otherwise the data is not loaded, because the node beside this process may need all the memory.
 * Errors:    those of client.h and draft.h. SERVER_ERROR if the node refuses, and DAMAGED_ERROR for a bad snapshot. */
#ifndef MAILRAFTD_BACKUP_H
#define MAILRAFTD_BACKUP_H

#include "client/transport.h"
#include "mailraftd/config.h"

struct backup_settings { /* from the command line; zeros: not given */
    const char *target;  /* a file, a folder, or "-" */
    struct client_settings client;
    const char *password_file, *metrics_file;
    bool allows_stale;
    void (*advance)(void *context, uint64_t bytes); /* is told how much has been fetched; may be NULL */
    void *context;
};

#define BACKUP_TIMEOUT_S 600 /* by default, how long a snapshot may show no progress */
#define BACKUP_LINE_MAX  (DISK_PATH_MAX + 200)

struct backup_result {
    char refusal[300]; /* the error with which the node has answered; empty: none */
    bool is_complete;  /* the backup is, even if the metric could not be written */
    bool is_stream, is_stale;
    char path[DISK_PATH_MAX], cluster_uuid[ID_TEXT_MAX];
    raft_index index;
    raft_term term;
    uint64_t bytes;           /* that were written. This and is_stream are also valid after an error */
    uint64_t missing_entries; /* that the node's log has behind a stale backup ... */
    char shortfall[500];      /* ... and a warning about them; empty: there are none */
};

/* Asks a node for the last entry of its log. The term is 0 if the node is too old to name it. Zeros: it has
 * not replied. */
struct entry_id backup_find_log_end(const struct client_settings *client);

/* Makes the backup. settings->client must be complete, so password_file is not read. */
bool backup_fetch(const struct backup_settings *settings, struct backup_result *result, struct mailraft_error *err);
const char *backup_describe(const struct backup_result *result, char line[BACKUP_LINE_MAX]);

/* Runs mailraftd --backup: makes the backup, and prints one line about it. config: supplies what the settings lack, and
 * its credentials are open; may be NULL. */
bool backup(const struct backup_settings *settings, const struct config *config, struct mailraft_error *err);

#endif
