/* saved_settings.h - the settings that CONFIG SET saves for the whole cluster, and how they meet the node's config.
 *
 * At its start, a node gives the store the values of its config, and the store follows each setting's restart rule
 * (config/config_keys.h). evictor.h does that for the settings of memory. The node then asks which values are in force,
 * and logs each one that its config omits or contradicts.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_SAVED_SETTINGS_H
#define REDIS_SAVED_SETTINGS_H

#include "redis/queue/session_state.h"

#define SAVED_TEXT_MAX DISK_PATH_MAX /* bytes of a value, with the final zero */

struct saved_settings {
    struct maxmemory memory;
    struct text events, patterns; /* borrowed from the answer */
    enum script_errors script_errors;
};

void saved_settings_init(struct sessions *sessions);
void saved_settings_check(struct sessions *sessions); /* schedules the errands; call it at the end of each round */

/* Reads the answer to STORE_GET_SETTINGS or STORE_GET_EVENTS. If that lacks the settings of memory, the node's own copy
 * stands in for them. An error, or an empty answer, has neither events nor patterns. */
struct saved_settings saved_settings_read(struct sessions *sessions, struct text answer);

/* Returns the value that a client of this database is shown. It may be written into text. key: of SESSIONS_KEYS. */
const char *saved_settings_text(struct sessions *sessions, const struct saved_settings *saved,
                                const struct config_key *key, size_t database, char text[SAVED_TEXT_MAX]);

/* Warns of probable mistakes in a value that the store has taken from CONFIG SET. */
void saved_settings_note(struct sessions *sessions, const struct config_key *key, struct text value);

#endif
