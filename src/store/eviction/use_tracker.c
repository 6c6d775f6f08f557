#include "store/eviction/use_tracker.h"

#include <sys/param.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"

#define SAMPLE_BYTES (sizeof(uint64_t) + 1)
#define WAITING_MAX  65536 /* samples or ids that wait to be sent */
#define REPEAT_SHARE 64    /* one in this many uses is a sample in any case, for nodes that have restarted */
#define EPOCH_SHARE  8     /* of the keys */
#define EPOCH_US     1000  /* for each first use */

#define WINDOW_LEAST     0.125
#define WINDOW_MOST      0.875
#define WINDOW_STEP      4.0 /* times the difference in uses per key, between ghosts and idle keys */
#define GENERATION_SHARE 16  /* of the keys */

struct epoch {
    uint64_t time; /* when it began */
    int64_t end_us;
    size_t key_count; /* at its beginning */
    size_t removed;
};

/* The keys that were evicted from a time on. */
struct generation {
    uint64_t time;
    size_t count;
};

struct window {
    double share;
    struct generation older, newer; /* only the uses of these ghosts count */
    uint64_t idle_time;             /* the idle keys were not used after it */
    size_t ghost_uses, idle_uses;   /* since the share was adapted */
};

struct use_tracker {
    struct databases *databases;
    const struct maxmemory *settings;
    struct use_table tables[DATABASE_COUNT];
    struct epoch epochs[DATABASE_COUNT];
    struct window windows[POOL_COUNT];
    bool is_follower;

    bool is_counting, counts_misses; /* these three: use_tracker_begin() */
    uint64_t last_hash;

    struct mailraft_buffer samples; /* for the next news */
    unsigned use_count;             /* for REPEAT_SHARE */
    struct mailraft_buffer ids;     /* of a follower's uses ... */
    uint64_t told_time;             /* ... since this time */
};

struct use_tracker *use_tracker_new(void)
{
    return memory_new(sizeof(struct use_tracker));
}

void use_tracker_free(struct use_tracker *tracker)
{
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        use_table_fit(&tracker->tables[i], 0);
    buffer_fini(&tracker->samples);
    buffer_fini(&tracker->ids);
    memory_free(tracker);
}

/* The function is its own inverse. */
uint64_t use_id(size_t database, uint64_t hash)
{
    return hash ^ database * UINT64_C(0x9e3779b97f4a7c15);
}

static uint64_t now_of(const struct use_tracker *tracker)
{
    return databases_moment(tracker->databases).index + 1;
}

static bool is_tracked(const struct use_tracker *tracker, size_t keyspace)
{
    return keyspace < DATABASE_COUNT && policy_counts_uses(pool_policy(tracker->settings, keyspace));
}

struct use use_tracker_get(const struct use_tracker *tracker, size_t database, struct candidate candidate)
{
    struct use use = tracker != NULL ? use_table_get(&tracker->tables[database], candidate.hash) : (struct use){0};
    use.time = MAX(use.time, key_version(candidate.key));
    return use;
}

/* ---- Counting ---- */

/* Adds a use to the news if it is the key's first in the epoch, or doubles its count under LFU. */
static void sample(struct use_tracker *tracker, size_t database, uint64_t hash, uint64_t last_time, unsigned count)
{
    struct epoch *epoch = &tracker->epochs[database];
    bool is_first = last_time <= epoch->time;
    bool doubles = (count & (count - 1)) == 0 && policy_is_lfu(pool_policy(tracker->settings, database));
    if ((!is_first && !doubles && ++tracker->use_count % REPEAT_SHARE != 0) ||
        tracker->samples.size >= WAITING_MAX * SAMPLE_BYTES)
        return;
    epoch->end_us += is_first ? EPOCH_US : 0;
    buffer_put_u64(&tracker->samples, use_id(database, hash));
    mailraft_buffer_put(&tracker->samples, &(uint8_t){(uint8_t)count}, 1);
}

/* Counts a use of a key or of its ghost. candidate.key: NULL if the key is absent. There may be both, because a client
 * sets a key again before its follower reports the miss. */
static void count_use(struct use_tracker *tracker, size_t database, struct candidate candidate)
{
    struct use last = use_table_get(&tracker->tables[database], candidate.hash);
    if (!last.is_ghost && candidate.key == NULL)
        return;
    if (!last.is_ghost)
        last.time = MAX(last.time, key_version(candidate.key));
    struct use use = {now_of(tracker), MIN(last.count + 1, USE_COUNT_MAX), .is_ghost = false};
    use_table_put(&tracker->tables[database], candidate.hash, use);
    if (tracker->is_follower) {
        bool is_new = last.count < USE_COUNT_MAX || last.time <= tracker->told_time;
        if (is_new && tracker->ids.size < WAITING_MAX * sizeof(uint64_t))
            buffer_put_u64(&tracker->ids, use_id(database, candidate.hash));
        return;
    }
    struct window *window = &tracker->windows[pool_of(tracker->settings, database)];
    if (last.is_ghost)
        window->ghost_uses += last.time >= window->older.time;
    else
        window->idle_uses += last.time <= window->idle_time;
    sample(tracker, database, candidate.hash, last.time, use.count);
}

static void see_lookup(void *context, size_t keyspace, uint64_t hash, const struct key *key)
{
    struct use_tracker *tracker = context;
    if (tracker->is_counting && hash != tracker->last_hash && (key != NULL || tracker->counts_misses) &&
        is_tracked(tracker, keyspace))
        count_use(tracker, keyspace, (struct candidate){hash, key});
    tracker->last_hash = hash;
}

static void see_removal(void *context, size_t keyspace, uint64_t hash, bool is_evicted)
{
    struct use_tracker *tracker = context;
    if (!is_tracked(tracker, keyspace))
        return;
    struct use_table *table = &tracker->tables[keyspace];
    tracker->epochs[keyspace].removed++;
    tracker->windows[pool_of(tracker->settings, keyspace)].newer.count += is_evicted;
    if (is_evicted && policy_is_lfu(pool_policy(tracker->settings, keyspace)))
        use_table_put(table, hash, (struct use){now_of(tracker), use_table_get(table, hash).count, .is_ghost = true});
    else
        use_table_remove(table, hash);
}

void use_tracker_fit(struct use_tracker *tracker, struct databases *databases, const struct maxmemory *settings)
{
    tracker->databases = databases;
    tracker->settings = settings;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        use_table_fit(&tracker->tables[i], is_tracked(tracker, i) ? keyspace_count(databases_at(databases, i)) : 0);
    databases_set_use_observer(
        databases, (struct use_observer){see_lookup, see_removal, maxmemory_counts_uses(settings) ? tracker : NULL});
}

void use_tracker_follow(struct use_tracker *tracker, bool is_follower)
{
    tracker->is_follower = is_follower;
}

void use_tracker_begin(struct use_tracker *tracker, bool counts_misses)
{
    tracker->is_counting = true;
    tracker->counts_misses = counts_misses;
    tracker->last_hash = 0;
}

void use_tracker_end(struct use_tracker *tracker)
{
    tracker->is_counting = false;
}

/* ---- The window ---- */

double use_tracker_adapt_window(struct use_tracker *tracker, size_t pool, size_t key_count, uint64_t idle_time)
{
    struct window *window = &tracker->windows[pool];
    double ghost_demand = (double)window->ghost_uses / (double)(1 + window->older.count + window->newer.count);
    double idle_demand = (double)window->idle_uses * IDLE_SHARE / (double)key_count;
    double share = window->share + WINDOW_STEP * (ghost_demand - idle_demand);
    window->share = MIN(MAX(share, WINDOW_LEAST), WINDOW_MOST);
    window->ghost_uses = window->idle_uses = 0;
    window->idle_time = idle_time;
    if (window->newer.count > key_count / GENERATION_SHARE) {
        window->older = window->newer;
        window->newer = (struct generation){now_of(tracker), 0};
    }
    return window->share;
}

/* ---- Between nodes ---- */

/* Moves up to `most` records from the end of one buffer to another. The newest ones matter most. */
static void move_newest(struct mailraft_buffer *from, size_t record_bytes, size_t most, struct mailraft_buffer *to)
{
    size_t size = MIN(from->size / record_bytes, most) * record_bytes;
    from->size -= size;
    if (size > 0)
        mailraft_buffer_put(to, from->bytes + from->size, size);
}

/* Finds the key or the ghost that an id names, and returns its database. DATABASE_COUNT: there is none. */
static size_t resolve(const struct use_tracker *tracker, uint64_t id, struct candidate *found)
{
    size_t database = DATABASE_COUNT;
    *found = (struct candidate){.key = NULL};
    for (size_t i = 0; i < DATABASE_COUNT && found->key == NULL; i++) {
        if (!is_tracked(tracker, i))
            continue;
        uint64_t hash = use_id(i, id);
        const struct key *key = candidates_find(databases_at(tracker->databases, i), hash);
        if (key != NULL || use_table_get(&tracker->tables[i], hash).is_ghost) {
            *found = (struct candidate){hash, key};
            database = i;
        }
    }
    return database;
}

bool use_tracker_take_ids(struct use_tracker *tracker, size_t most, struct mailraft_buffer *ids)
{
    tracker->told_time = now_of(tracker);
    move_newest(&tracker->ids, sizeof(uint64_t), most, ids);
    return tracker->ids.size > 0;
}

void use_tracker_count_ids(struct use_tracker *tracker, struct text ids)
{
    for (size_t i = 0; i < ids.size / sizeof(uint64_t); i++) {
        struct candidate candidate;
        size_t database = resolve(tracker, text_u64(ids, i), &candidate);
        if (database < DATABASE_COUNT)
            count_use(tracker, database, candidate);
    }
}

static void renew_epochs(struct use_tracker *tracker, int64_t time_us)
{
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        struct epoch *epoch = &tracker->epochs[i];
        size_t key_count = keyspace_count(databases_at(tracker->databases, i));
        size_t added = key_count - MIN(key_count, epoch->key_count);
        if (time_us >= epoch->end_us || added + epoch->removed > key_count / EPOCH_SHARE)
            *epoch = (struct epoch){now_of(tracker), time_us, key_count, .removed = 0};
    }
}

void use_tracker_take_news(struct use_tracker *tracker, int64_t time_us, size_t bytes_max, struct mailraft_buffer *news)
{
    renew_epochs(tracker, time_us);
    size_t count = MIN(tracker->samples.size, bytes_max - MIN(bytes_max, sizeof(uint64_t))) / SAMPLE_BYTES;
    if (count == 0)
        return;
    buffer_put_u64(news, count);
    move_newest(&tracker->samples, SAMPLE_BYTES, count, news);
}

void use_tracker_learn(struct use_tracker *tracker, struct text news)
{
    for (size_t at = sizeof(uint64_t); at + SAMPLE_BYTES <= news.size; at += SAMPLE_BYTES) {
        struct candidate candidate;
        size_t database = resolve(tracker, bytes_get_u64(news.bytes + at), &candidate);
        if (candidate.key == NULL)
            continue;
        struct use_table *table = &tracker->tables[database];
        unsigned told = news.bytes[at + sizeof(uint64_t)] & USE_COUNT_MAX,
                 own = use_table_get(table, candidate.hash).count;
        use_table_put(table, candidate.hash, (struct use){now_of(tracker) - 1, MAX(told, own), .is_ghost = false});
    }
}
