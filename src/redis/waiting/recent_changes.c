#include "redis/waiting/recent_changes.h"

#include "base/memory.h"
#include "base/random.h"

#define STEPS_MAX 64 /* of one search; a key that changes all the time must not make each of its reads slow */

struct record {
    uint64_t hash;
    uint64_t earlier; /* the number of the previous change in the same chain; 0: none */
    struct log_point point;
    bool is_by_client;
};

struct recent_changes {
    uint8_t secret[16];
    uint64_t last_number;
    struct log_point forgotten;             /* of the newest change that has left the ring */
    uint64_t chains[RECENT_CHANGES_MAX];    /* by hash: the number of the newest change; 0: none */
    struct record ring[RECENT_CHANGES_MAX]; /* by number */
};

struct recent_changes *recent_changes_new(void)
{
    struct recent_changes *changes = memory_new(sizeof *changes);
    random_bytes(changes->secret, sizeof changes->secret);
    return changes;
}

static uint64_t hash_of(const struct recent_changes *changes, const struct text *name)
{
    return name != NULL ? text_hash(*name, changes->secret) : 0;
}

struct recent_change recent_changes_add(struct recent_changes *changes, const struct text *name, struct change change)
{
    uint64_t hash = hash_of(changes, name), number = ++changes->last_number;
    uint64_t *chain = &changes->chains[hash % RECENT_CHANGES_MAX];
    struct record *record = &changes->ring[number % RECENT_CHANGES_MAX];
    changes->forgotten = record->point;
    *record = (struct record){hash, *chain, change.point, change.author != BY_STORE};
    *chain = number;
    return (struct recent_change){number, record->point, record->is_by_client};
}

bool recent_changes_find(const struct recent_changes *changes, const struct text *name, struct log_point after,
                         struct recent_change *found)
{
    uint64_t hash = hash_of(changes, name), number = changes->chains[hash % RECENT_CHANGES_MAX];
    *found = (struct recent_change){.number = 0};
    if (log_point_is_before(after, changes->forgotten))
        return true;
    for (int steps = 0; number != 0 && number + RECENT_CHANGES_MAX > changes->last_number; steps++) {
        const struct record *record = &changes->ring[number % RECENT_CHANGES_MAX];
        if (!log_point_is_before(after, record->point))
            break;
        if (steps == STEPS_MAX) {
            *found = (struct recent_change){.number = 0};
            return true;
        }
        if (record->hash == hash)
            *found = (struct recent_change){number, record->point, record->is_by_client};
        number = record->earlier;
    }
    return found->number != 0;
}
