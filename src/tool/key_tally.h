/* key_tally.h - sums up measured keys by their prefixes, and remembers the largest keys, in bounded memory.
 *
 * Prefixes:  when there are too many, the smaller half is forgotten. A prefix that returns then begins at zero, so its
 *            figures may be too low. What is forgotten counts among the other prefixes.
 * Threads:   the functions work on the caller's data only. */
#ifndef TOOL_KEY_TALLY_H
#define TOOL_KEY_TALLY_H

#include "admin/json_fields.h"
#include "resp/text.h"

struct measured_key {
    struct text name;
    char type[16];
    int64_t bytes;
    int64_t ttl_ms; /* -1: it has none */
};

struct key_tally;

struct key_tally *key_tally_new(int depth); /* depth: how many colons a prefix has at most */
void key_tally_add(struct key_tally *tally, const struct measured_key *key);

/* Frees the tally, and adds its result to an object. All sums are multiplied by `scale`.
 *   keys, bytes, keys_without_ttl   the *sums* of all keys
 *   prefixes                        the largest ones: a list of sums, each with its `prefix`
 *   other_prefixes                  the sums of the rest
 *   has_forgotten_prefixes
 *   largest                         a list of {key, type, bytes, ttl_ms}; ttl_ms is missing if there is no TTL */
void key_tally_end(struct key_tally *tally, double scale, struct json_object *result);

#endif
