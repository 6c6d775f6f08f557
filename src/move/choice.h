/* choice.h - a sink that passes on the keys which the plan chooses, and names what mailraft cannot hold. It gives each
 * library of functions its name, and counts it as a key. */
#ifndef MOVE_CHOICE_H
#define MOVE_CHOICE_H

#include "move/plan.h"
#include "rdb/sink.h"

/* The caller sets the first four fields, and leaves the rest zero. */
struct choice {
    const struct plan *plan;
    struct rdb_sink next; /* needs no `lack`; all zeros: the keys are only counted */
    int64_t now_ms;       /* keys that have expired by then are dropped */
    bool names_lacks;     /* on standard output */

    uint64_t keys, expired, lacks; /* counts. An empty collection is no key */

    struct rdb_key key;
    bool is_chosen, has_begun;
};

struct rdb_sink choice_sink(struct choice *choice);
bool choice_takes(const struct plan *plan, uint64_t database, struct text name); /* both of the next two */
bool choice_takes_database(const struct plan *plan, uint64_t database);
bool choice_takes_name(const struct plan *plan, struct text name);
bool choice_takes_libraries(const struct plan *plan); /* only if all keys are chosen */

#endif
