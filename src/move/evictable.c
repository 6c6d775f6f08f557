#include "move/evictable.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/buffer.h"
#include "move/capacity.h"
#include "move/report.h"

#define HEAD_BYTES (2 * sizeof(uint64_t))
#define PAUSE_NS   10000000
#define PAUSES_MAX 1000 /* because held locks count as evictable, but stay */

void evictable_init(struct evictable *evictable, struct remote *target)
{
    *evictable = (struct evictable){.has_refusals = false};
    for (int i = 0; i < DATABASE_COUNT; i++) {
        remote_say(target, "SELECT %d", i);
        remote_say(target, "INFO memory");
        remote_take(target);
        struct text policy = remote_info_value(remote_take(target).text, "maxmemory_policy");
        evictable->all_keys |= (uint64_t)text_begins(policy, "allkeys-") << i;
        evictable->expiring_keys |= (uint64_t)text_begins(policy, "volatile-") << i;
    }
}

static struct rdb_key broken_at(const struct evictable *evictable, size_t offset)
{
    struct text record = text_behind(text_from_buffer(&evictable->broken), offset);
    return (struct rdb_key){.database = text_u64(record, 0), .name = {record.bytes + HEAD_BYTES, text_u64(record, 1)}};
}

/* After one part of a key is refused, the next ones may fail in any way. */
bool evictable_excuses(struct evictable *evictable, const struct rdb_key *key, bool is_part, struct text error)
{
    if (evictable->broken.size > 0) {
        struct rdb_key last = broken_at(evictable, evictable->last_broken);
        if (last.database == key->database && text_equals(last.name, key->name))
            return true;
    }
    uint64_t databases = evictable->all_keys | (key->expiry_ms != RDB_STAYS ? evictable->expiring_keys : 0);
    if (!text_begins(error, "OOM") || key->database >= DATABASE_COUNT || (databases >> key->database & 1) == 0)
        return false;
    evictable->has_refusals = true;
    if (is_part) {
        evictable->last_broken = evictable->broken.size;
        text_put_u64s(&evictable->broken, (uint64_t[]){key->database, key->name.size}, 2);
        mailraft_buffer_put(&evictable->broken, key->name.bytes, key->name.size);
    }
    return true;
}

/* Runs a command in a database, and returns the number that it answers. */
static int64_t ask_in(struct remote *target, uint64_t database, const struct text *words, size_t count)
{
    remote_say(target, "SELECT %" PRIu64, database);
    remote_put(target, words, count);
    remote_take(target);
    struct answer answer = remote_take(target);
    if (answer.type == '-')
        remote_refuse(target, "a command", answer.text);
    return answer.number;
}

/* The target's own count lacks the refused keys. So this counts the keys that are neither there nor have expired. */
static int64_t count_evicted(struct remote *target, uint64_t sent)
{
    int64_t count = (int64_t)sent;
    for (uint64_t i = 0; i < DATABASE_COUNT; i++)
        count -= ask_in(target, i, (struct text[]){text_from("DBSIZE")}, 1);
    count -= remote_info(target, "stats", "expired_keys:");
    return count > 0 ? count : 1;
}

bool evictable_finish(struct evictable *evictable, struct remote *target, uint64_t sent)
{
    for (size_t at = 0; at < evictable->broken.size && !target->failed;) {
        struct rdb_key key = broken_at(evictable, at);
        ask_in(target, key.database, (struct text[]){text_from("DEL"), key.name}, 2);
        at += HEAD_BYTES + key.name.size;
    }
    buffer_fini(&evictable->broken);
    for (int pauses = 0; pauses < PAUSES_MAX && remote_info(target, "memory", "mem_to_evict:") > 0; pauses++)
        nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
    int64_t libraries = remote_info(target, "memory", "number_of_libraries:");
    sent -= libraries > 0 ? (uint64_t)libraries : 0;
    int64_t count = evictable->has_refusals ? count_evicted(target, sent) : capacity_evictions(target).count;
    report_end_progress();
    if (count > 0 && !target->failed) /* mailraftd reads this line, and logs the count */
        fprintf(stderr, "Warning: evicted %" PRId64 " of %" PRIu64 " keys to make the others fit\n", count, sent);
    return !target->failed;
}
