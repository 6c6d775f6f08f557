#include "store/waiting/leases.h"

#include "base/buffer.h"
#include "base/memory.h"
#include "base/thread.h"
#include "data/tidy.h"
#include "store/waiting/channels.h"
#include "store/feature.h"
#include "store/waiting/waiters.h"

#define LEASE_US (STORE_LEASE_MS * INT64_C(1000))

/* A *pause* is a time in which the leader was busy, or there was none. It shows as a gap between two entries, because
 * below FEATURE_QUIET even an idle leader logs one each second. From then on, it shows as a gap between two checks. A
 * pause still counts a little, because otherwise a series of them would keep the leases of a dead node for ever. */
#define ENTRY_PAUSE_US   1250000
#define CHECK_PAUSE_US   (LEASE_CHECK_US + PAUSE_COUNTED_US)
#define PAUSE_COUNTED_US 250000

static const size_t KEYSPACES[] = {KEYSPACE_WAITERS, KEYSPACE_SUBSCRIPTIONS};

struct lease {
    size_t database;
    uint64_t process;
    int64_t until_us;
};

/* All times are the cluster's. They mean something only at the leader. */
struct leases {
    struct mutex mutex; /* guards the rest */
    struct lease *list; /* at most two for each process, so a search is short */
    size_t count;
    uint64_t term;      /* of the last check; 0: none since the table was filled */
    int64_t checked_us; /* when that was */
};

/* ---- The table ---- */

struct leases *leases_new(void)
{
    struct leases *leases = memory_new(sizeof *leases);
    mutex_init(&leases->mutex);
    return leases;
}

void leases_free(struct leases *leases)
{
    mutex_fini(&leases->mutex);
    memory_free(leases->list);
    memory_free(leases);
}

static struct lease *find(const struct leases *leases, size_t database, uint64_t process)
{
    for (size_t i = 0; i < leases->count; i++)
        if (leases->list[i].database == database && leases->list[i].process == process)
            return &leases->list[i];
    return NULL;
}

static struct lease *add(struct leases *leases, size_t database, uint64_t process)
{
    leases->list = memory_resize(leases->list, (leases->count + 1) * sizeof *leases->list);
    leases->list[leases->count] = (struct lease){database, process, 0};
    return &leases->list[leases->count++];
}

static int64_t later_by(int64_t time_us, int64_t us)
{
    return time_us < INT64_MAX - us ? time_us + us : INT64_MAX;
}

/* An entry may be applied long after its time. Its node could not renew a lease that did not exist yet, so the period
 * begins no earlier than the last check. */
static void prolong(const struct leases *leases, struct lease *lease, int64_t time_us)
{
    int64_t until_us = later_by(time_us > leases->checked_us ? time_us : leases->checked_us, LEASE_US);
    if (until_us > lease->until_us)
        lease->until_us = until_us;
}

/* ---- The keys ---- */

static bool is_lease(size_t database, struct text name)
{
    return (database == KEYSPACE_WAITERS || database == KEYSPACE_SUBSCRIPTIONS) && name.size == sizeof(uint64_t);
}

static struct key *key_of(const struct databases *databases, size_t database, uint64_t process)
{
    return keyspace_find(databases_at(databases, database), text_from_u64s(&process, 1));
}

static bool note_process(void *processes, struct key *key)
{
    if (key_name(key).size == sizeof(uint64_t))
        mailraft_buffer_put(processes, key_name(key).bytes, sizeof(uint64_t));
    return true;
}

/* Returns the names of a keyspace's leases, as a row of u64. The caller frees it. */
static struct mailraft_buffer list_processes(const struct databases *databases, size_t database)
{
    struct mailraft_buffer processes = {.bytes = NULL};
    keyspace_walk(databases_at(databases, database), 0, note_process, &processes);
    return processes;
}

void leases_load(struct leases *leases, const struct databases *databases)
{
    struct leases loaded = {.count = 0};
    for (size_t i = 0; i < sizeof KEYSPACES / sizeof *KEYSPACES; i++) {
        struct mailraft_buffer processes = list_processes(databases, KEYSPACES[i]);
        for (size_t k = 0; k < processes.size / sizeof(uint64_t); k++)
            add(&loaded, KEYSPACES[i], text_u64((struct text){processes.bytes, processes.size}, k));
        buffer_fini(&processes);
    }
    mutex_lock(&leases->mutex);
    memory_free(leases->list);
    leases->list = loaded.list;
    leases->count = loaded.count;
    leases->term = 0;
    mutex_unlock(&leases->mutex);
}

/* A change of the key is no renewal, because another client's write changes it when a waiter lapses. */
void leases_see(struct leases *leases, const struct databases *databases, enum key_event event, size_t database,
                const struct key *key)
{
    if (key == NULL || !is_lease(database, key_name(key)))
        return;
    uint64_t process = text_u64(key_name(key), 0);
    mutex_lock(&leases->mutex);
    struct lease *lease = find(leases, database, process);
    bool is_gone = event == KEY_REMOVED || event == KEY_EXPIRED;
    if (lease == NULL && !is_gone)
        prolong(leases, add(leases, database, process), databases_moment(databases).time_us);
    else if (lease != NULL && is_gone)
        *lease = leases->list[--leases->count];
    mutex_unlock(&leases->mutex);
}

/* ---- Renewing ---- */

static void renew(struct leases *leases, size_t database, uint64_t process, int64_t time_us)
{
    mutex_lock(&leases->mutex);
    struct lease *lease = find(leases, database, process);
    if (lease != NULL)
        prolong(leases, lease, time_us);
    mutex_unlock(&leases->mutex);
}

/* A registration with more arguments renews the lease when its entry is applied. */
bool leases_renew(struct leases *leases, const struct mailraft_proposal *proposal, struct store_contents contents)
{
    struct text arguments[2];
    size_t count;
    if (proposal->feature_level < FEATURE_QUIET || contents.flags != 0 || contents.arguments_max > 2)
        return false;
    enum store_op op = store_contents_take_op(&contents, arguments, &count);
    if (op == STORE_ATTEND && count == 2 && proposal->room != MAILRAFT_ROOM_LAST) {
        renew(leases, KEYSPACE_WAITERS, text_u64(arguments[0], 0), proposal->time_us);
        return arguments[1].size == 0;
    }
    if (op == STORE_REGISTER && count == 1) {
        renew(leases, KEYSPACE_SUBSCRIPTIONS, text_u64(arguments[0], REGISTER_PROCESS), proposal->time_us);
        return text_u64(arguments[0], REGISTER_TICKET) == 0;
    }
    return false;
}

void leases_extend(const struct store_call *call, size_t database, struct text name)
{
    struct keyspace *keyspace = databases_at(call->databases, database);
    struct key *key = call->feature_level < FEATURE_QUIET ? keyspace_find(keyspace, name) : NULL;
    if (key != NULL)
        keyspace_set_expiry(keyspace, key, call->time_us / 1000 + STORE_LEASE_MS, call->index);
    if (call->feature_level >= FEATURE_QUIET && call->leases != NULL)
        renew(call->leases, database, text_u64(name, 0), call->time_us);
}

/* ---- Ending ---- */

/* Gives back the time since the last check, if nodes could not renew meanwhile. */
static void excuse(struct leases *leases, uint64_t term, int64_t time_us)
{
    int64_t passed_us = time_us - leases->checked_us, full_us = later_by(time_us, LEASE_US);
    for (size_t i = 0; i < leases->count; i++) {
        struct lease *lease = &leases->list[i];
        if (passed_us >= CHECK_PAUSE_US)
            lease->until_us = later_by(lease->until_us, passed_us - PAUSE_COUNTED_US);
        if (term != leases->term || lease->until_us > full_us)
            lease->until_us = full_us;
    }
    leases->term = term;
    leases->checked_us = time_us;
}

/* Returns the lease that ends first. If none ends before the next check, returns only the time of that check. */
static struct lease check(struct leases *leases, uint64_t term, int64_t time_us)
{
    struct lease first = {.until_us = later_by(time_us, LEASE_CHECK_US)};
    mutex_lock(&leases->mutex);
    excuse(leases, term, time_us);
    for (size_t i = 0; i < leases->count; i++)
        if (leases->list[i].until_us < first.until_us)
            first = leases->list[i];
    mutex_unlock(&leases->mutex);
    return first;
}

static bool is_garbage_due(const struct databases *databases, int64_t time_us)
{
    return keyspace_first_expiry_ms(databases_at(databases, KEYSPACE_WAITERS)) <= time_us / 1000;
}

void store_check_leases(struct store_call *call)
{
    if (call->leases == NULL || call->index != 0) { /* it is no query */
        store_put_syntax_error(call);
        return;
    }
    struct lease first = check(call->leases, text_u64(call->arguments[0], 0), call->time_us);
    uint64_t wait_us = first.until_us > call->time_us ? (uint64_t)(first.until_us - call->time_us) : 0;
    const struct key *key = wait_us == 0 ? key_of(call->databases, first.database, first.process) : NULL;
    if (wait_us == 0 && key == NULL) /* the key has expired below FEATURE_QUIET, and is about to be removed */
        wait_us = LEASE_CHECK_US;
    mailraft_buffer_put(call->out, key != NULL || is_garbage_due(call->databases, call->time_us) ? "E" : "W", 1);
    text_put_u64s(call->out, &wait_us, 1);
    if (key != NULL)
        text_put_u64s(call->out, (uint64_t[]){first.database, first.process, key_version(key)}, LEASE_FIELD_COUNT);
}

/* Returns whether the lease's own process has added to it since it had this version. Waiters that have left do not
 * count. Otherwise the writes of other clients could put off the end again and again. */
static bool has_grown(struct databases *databases, size_t database, const struct key *key, uint64_t version)
{
    if (database == KEYSPACE_SUBSCRIPTIONS)
        return key_version(key) != version;
    struct collection waiters = databases_collection(databases, TYPE_LIST, key);
    bool has_joined = false;
    for (size_t i = 0; i < collection_count(&waiters) && !has_joined; i++)
        has_joined = text_u64(tree_at(&waiters.items, i).value, 0) > version;
    collection_clear(&waiters);
    return has_joined;
}

/* A process keeps its lease if it has added a waiter, or changed its subscriptions, since the check. */
void store_end_lease(struct store_call *call)
{
    uint64_t database = text_u64(call->arguments[0], LEASE_KEYSPACE);
    uint64_t process = text_u64(call->arguments[0], LEASE_PROCESS);
    struct text name = text_from_u64s(&process, 1);
    const struct key *key =
        is_lease(database, name) ? keyspace_find(databases_at(call->databases, database), name) : NULL;
    bool ends = key != NULL && !has_grown(call->databases, database, key, text_u64(call->arguments[0], LEASE_VERSION));
    if (ends && database == KEYSPACE_WAITERS && call->ready != NULL)
        waiters_see_lease_end(call->databases, call->ready, key);
    if (ends)
        keyspace_remove(databases_at(call->databases, database), name);
    reply_put_integer(call->out, ends);
}

int64_t leases_deadline_us(const struct databases *databases, uint32_t feature_level)
{
    if (feature_level < FEATURE_QUIET || is_garbage_due(databases, databases_moment(databases).time_us))
        return databases_deadline_us(databases);
    return databases_deadline_without_us(databases, KEYSPACE_WAITERS);
}

/* ---- Expiries, below FEATURE_QUIET ---- */

/* Moves the expiry of all leases. by_ms: KEY_STAYS removes it. */
static void move_expiries(struct databases *databases, int64_t by_ms, uint64_t index)
{
    for (size_t i = 0; i < sizeof KEYSPACES / sizeof *KEYSPACES; i++) {
        struct keyspace *keyspace = databases_at(databases, KEYSPACES[i]);
        struct mailraft_buffer processes = list_processes(databases, KEYSPACES[i]);
        for (size_t at = 0; at < processes.size; at += sizeof(uint64_t)) {
            struct key *key = keyspace_find(keyspace, (struct text){processes.bytes + at, sizeof(uint64_t)});
            if (key_expires(key))
                keyspace_set_expiry(keyspace, key, by_ms == KEY_STAYS ? KEY_STAYS : key_expiry_ms(key) + by_ms, index);
        }
        buffer_fini(&processes);
    }
}

void leases_meet_entry(struct leases *leases, struct databases *databases, const struct mailraft_entry *entry,
                       uint32_t level_before)
{
    int64_t passed_us = entry->time_us - databases_moment(databases).time_us;
    if (level_before >= FEATURE_QUIET)
        return;
    if (entry->feature_level >= FEATURE_QUIET) {
        move_expiries(databases, KEY_STAYS, entry->index);
        leases_load(leases, databases);
    } else if (entry->feature_level >= FEATURE_ANSWERS && passed_us >= ENTRY_PAUSE_US) {
        move_expiries(databases, (passed_us - PAUSE_COUNTED_US) / 1000, entry->index);
    }
}
