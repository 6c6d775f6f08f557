/* saved_settings.h - the settings that CONFIG SET saves for the whole cluster, and how they meet the node's config.
 *
 * A setting is saved if its row in redis/queue/session_keys.def has a restart rule from RESTART_OVERWRITES on. At
 * startup, a node declares all those settings to the store (store/settings.h). It then asks which values are in effect,
 * and logs each one that its config omits or contradicts.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_SAVED_SETTINGS_H
#define REDIS_SAVED_SETTINGS_H

#include "redis/queue/session_state.h"

#define SAVED_TEXT_MAX  DISK_PATH_MAX /* bytes of a value, with the final zero */
#define SAVED_COUNT_MAX 16

struct saved_settings {
    struct maxmemory memory;
    struct text values[SAVED_COUNT_MAX]; /* in the table's order; borrowed from the reply; bytes NULL: the default */
};

/* An operation for the store. Its arguments point into the other fields, and into the words of the command. */
struct stored_part {
    enum store_op op; /* 0: there is none */
    struct text arguments[1 + 3 * SAVED_COUNT_MAX];
    size_t count;
    uint64_t node[NODE_MEMBERS + MEMBERS_MAX];
};

void saved_settings_init(struct sessions *sessions);
void saved_settings_check(struct sessions *sessions); /* schedules the errands; call it at the end of each round */

/* Fills in the store's part of a valid CONFIG SET. */
void saved_settings_put_set(struct sessions *sessions, const struct text *words, size_t count,
                            struct stored_part *part);

/* Fills in the query for all saved settings. */
void saved_settings_put_get(struct stored_part *part);

/* Reads the reply to that query. After an error, or for an empty reply, the node's own copy stands in for the settings
 * of memory, and the others have their defaults. */
struct saved_settings saved_settings_read(struct sessions *sessions, struct text answer);

/* Returns the value that a client of this database is shown. It may be written into text. key: of SESSIONS_KEYS. */
const char *saved_settings_text(struct sessions *sessions, const struct saved_settings *saved,
                                const struct config_key *key, size_t database, char text[SAVED_TEXT_MAX]);

/* Warns of probable mistakes in a value that the store has taken from CONFIG SET. */
void saved_settings_note(struct sessions *sessions, const struct config_key *key, struct text value);

#endif
