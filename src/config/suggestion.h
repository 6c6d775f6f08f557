/* suggestion.h - finds the setting that a user probably meant by an unknown name.
 *
 * The name is compared with each setting's path, with its names in Redis, and with a few common aliases. Case is
 * ignored, and so is the difference between '-', '_' and '.'.
 *
 * Threads:   any. */
#ifndef CONFIG_SUGGESTION_H
#define CONFIG_SUGGESTION_H

#include "config/config_keys.h"

#define SUGGESTION_MAX 40 /* bytes of a name, with the final zero */

/* Writes the path of the closest setting, relative to the table. Returns false if no setting is similar. */
bool suggestion_find(const char *name, const struct config_key *table, char closest[SUGGESTION_MAX]);

#endif
