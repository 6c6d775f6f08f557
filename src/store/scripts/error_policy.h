/* error_policy.h - the setting script-errors, as replicated data. It decides what happens to the writes that a script
 * has made before it raises an error: they are rolled back, or they are kept, as in Redis.
 *
 * The setting is saved as store/settings.h describes. What follows is for the levels below FEATURE_SETTINGS.
 *
 * Format:    the key "script-errors" in KEYSPACE_SETTINGS holds two u64, little-endian: the policy, and 1 plus the
 *            policy that was declared last (0: none). Without the key, the policy is SCRIPT_ERRORS_UNDO.
 *
 * The first argument of both operations begins with the policy, as a u64.
 *
 * STORE_SET_SCRIPT_ERRORS policy ...   sets all or nothing. If the first argument has a second u64 that is not 0, the
 *                                      other arguments are those of STORE_SET_REDELIVERY. Otherwise they are those of
 *                                      STORE_SET_POLICIES.
 * STORE_DECLARE_SCRIPT_ERRORS policy   replies OK. */
#ifndef STORE_ERROR_POLICY_H
#define STORE_ERROR_POLICY_H

#include "data/keyspace.h"

#define SCRIPT_ERRORS_SETTING "script-errors"
#define SCRIPT_ERRORS_DEFAULT "keep" /* from FEATURE_SAFE_JOBS on; below, it is "undo" */

/* The numbers are a wire format. */
enum script_errors { SCRIPT_ERRORS_UNDO, SCRIPT_ERRORS_KEEP, SCRIPT_ERRORS_COUNT };

extern const char *const SCRIPT_ERRORS_NAMES[SCRIPT_ERRORS_COUNT + 1]; /* ends with NULL */

/* Ignores case. Returns SCRIPT_ERRORS_COUNT if no policy has this name. */
enum script_errors error_policy_named(struct text name);

/* Returns the policy in effect. A trial that calls this watches the setting like any key that it reads. */
enum script_errors error_policy_load(const struct databases *databases, uint32_t level);

#endif
