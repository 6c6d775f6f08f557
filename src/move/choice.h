/* choice.h - a sink that passes on the keys which the plan chooses, and names what mailraft cannot hold. It gives each
 * library of functions its name, and counts it as a key. */
#ifndef MOVE_CHOICE_H
#define MOVE_CHOICE_H

#include "move/capacity.h"
#include "move/live/cluster_nodes.h"
#include "move/names.h"
#include "move/plan.h"
#include "rdb/sink.h"

/* The caller sets the first eight fields, and leaves the rest zero. */
struct choice {
    const struct plan *plan;
    struct rdb_sink
        next;         /* its `lack` may be NULL, and only forgets a damaged key; all zeros: the keys are only counted */
    int64_t now_ms;   /* keys that have expired by then are dropped */
    bool names_lacks; /* on standard output */
    bool renumbers;   /* keys are passed on with the target's database. A spool has the source's numbers */
    struct capacity *capacity; /* a key with a part that is too large for it counts as lacking; may be NULL */
    struct names *lacking;     /* for --follow, gets the keys that lack, with the target's databases; may be NULL */
    const struct slot_set *foreign; /* keys in these slots are skipped; may be NULL */

    uint64_t keys, expired, lacks, skipped; /* counts. An empty collection is no key */

    struct rdb_key key;
    uint64_t database; /* of that key, in the source */
    bool is_chosen, is_skipped, has_begun;
};

struct rdb_sink choice_sink(struct choice *choice);

bool patterns_match(const struct patterns *patterns, struct text name); /* at least one of them does */

/* These functions take the number that a database has in the source. */
bool choice_takes(const struct plan *plan, uint64_t database, struct text name); /* both of the next two */
bool choice_takes_database(const struct plan *plan, uint64_t database);
bool choice_takes_name(const struct plan *plan, struct text name);
uint64_t choice_target_database(const struct plan *plan, uint64_t database); /* of one that is taken */

bool choice_fills_database(const struct plan *plan, uint64_t database); /* by its number in the target */
bool choice_takes_all_names(const struct plan *plan);
bool choice_takes_libraries(const struct plan *plan); /* unless --db or --match is given */

/* Returns a checksum of what is chosen, whatever the order of the options. Bookmarks hold it, so it must not change. */
uint64_t choice_checksum(const struct plan *plan);

/* Looks for a plan with this checksum that differs only by lacking some --exclude, which stand side by side. */
bool choice_find_wider(const struct plan *plan, uint64_t checksum, struct plan *wider);

#endif
