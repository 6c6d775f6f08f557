#include "sim/clients/flooder.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "sim/checks/evictions.h"
#include "store/feature.h"

#define KEYS            100
#define VALUE_BYTES_MAX 300
#define BURST_MAX       12
#define AWAITED_MAX     30   /* with more, the flooder tries another connection */
#define ROOM_BYTES      1500 /* for one write of the flooder, and for the protected keys */
#define OWN_DATABASE    2
#define CACHE_BYTES_MAX 2500
#define LARGE_BYTES_MAX 1500 /* of the value in a transaction */
#define LONG_MS         "100000000"

#define WRITE_SCRIPT "\"return redis.call('SET', KEYS[1], unpack(ARGV))\""
#define LOCK_SCRIPT                                                                                                    \
    "\"redis.call('SET', KEYS[2], '1800000000000000') return redis.call('SET', KEYS[1], 'a', 'PX', " LONG_MS ")\""

__attribute__((format(printf, 3, 4))) static void say(struct flooder *flooder, raft_id node, const char *format, ...)
{
    char line[BALLAST_BYTES_MAX];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    ballast_send(&flooder->ballast, node, line);
}

enum eviction_policy flooder_draw_policy(struct sim *sim)
{
    if (sim_chance(sim, 0.1))
        return POLICY_NOEVICTION;
    return (enum eviction_policy)sim_draw(sim, sim->evicts_all ? POLICY_ALLKEYS_LRU : POLICY_VOLATILE_LRU,
                                          POLICY_COUNT);
}

/* Database 1 has keys of the model, and database 9 those of the cachers. */
void flooder_draw_budgets(struct sim *sim, uint64_t budgets[DATABASE_COUNT])
{
    static const double CHANCES[DATABASE_COUNT] = {0.1, [1] = 0.3, [OWN_DATABASE] = 0.6, [OWN_DATABASE + 1] = 0.3,
                                                   [9] = 0.3};

    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        bool is_cache = (i != 0 || sim->evicts_all) && sim_chance(sim, CHANCES[i]);

        budgets[i] = is_cache ? (uint64_t)sim_draw(sim, VALUE_BYTES_MAX, CACHE_BYTES_MAX) : 0;
        if (is_cache && sim_chance(sim, 0.3))
            budgets[i] = budget_with_policy(budgets[i], (enum eviction_policy)sim_draw(sim, 0, POLICY_COUNT));
    }
}

/* Only a tenth of the keys can lack an expiry, so that a volatile policy has something to evict. */
static void send_write(struct flooder *flooder, raft_id node)
{
    int key = (int)sim_draw(the_sim, 0, KEYS), bytes = (int)sim_draw(the_sim, 1, VALUE_BYTES_MAX);
    const char *expiry = key < KEYS / 10 && sim_flip_coin() ? "" : sim_chance(the_sim, 0.1) ? "PX 50" : "PX " LONG_MS;

    say(flooder, node, "%s flood:%d %0*d %s\r\n", sim_chance(the_sim, 0.3) ? "EVAL " WRITE_SCRIPT " 1" : "SET", key,
        bytes, 0, expiry);
}

/* Writes to three databases in any order. The large value often exceeds the budget of its database. The small ones
 * expire soon, so that they take no room after the faults. */
static void send_transaction(struct flooder *flooder, raft_id node)
{
    static const int DATABASES[] = {0, OWN_DATABASE, OWN_DATABASE + 1};
    int large = (int)sim_draw(the_sim, 0, 3), first = (int)sim_draw(the_sim, 0, 3);
    char request[BALLAST_BYTES_MAX] = "MULTI\r\n";

    for (int i = first; i < first + 3; i++) {
        size_t size = strlen(request);

        if (i % 3 == large)
            snprintf(request + size, sizeof request - size,
                     "SELECT %d\r\nSET " EVICTIONS_LARGE " %0*d\r\nDEL " EVICTIONS_LARGE "\r\n", DATABASES[i % 3],
                     (int)sim_draw(the_sim, VALUE_BYTES_MAX, LARGE_BYTES_MAX), 0);
        else
            snprintf(request + size, sizeof request - size, "SELECT %d\r\nSET flood:%d x PX 50\r\n", DATABASES[i % 3],
                     (int)sim_draw(the_sim, 0, KEYS));
    }
    ballast_hang_up(&flooder->transactions);
    ballast_send(&flooder->transactions, node, request);
    ballast_send(&flooder->transactions, node, "EXEC\r\n");
}

static const struct store *store_of(raft_id node)
{
    return service_machine(sim_machine(the_sim, node)->life->service)->context;
}

/* Draws a limit near the size of the data, so that evictions begin soon, however large the other clients' data are. */
static int64_t draw_limit(raft_id leader)
{
    int64_t least = (int64_t)the_sim->memory_bytes_min, bytes = (int64_t)store_figures(store_of(leader))->bytes;

    bytes = sim_draw(the_sim, bytes - bytes / 8, bytes + ROOM_BYTES);
    return bytes < least ? bytes : least;
}

static void send_setting(struct flooder *flooder, raft_id node)
{
    raft_id leader = sim_leader(the_sim);
    const char *policy = POLICY_NAMES[flooder_draw_policy(the_sim)];

    if (leader == NO_ONE || sim_chance(the_sim, 0.3))
        say(flooder, node, "CONFIG SET maxmemory-policy %s\r\n", policy);
    else
        say(flooder, node, "CONFIG SET maxmemory %" PRId64 " maxmemory-policy %s\r\n",
            sim_chance(the_sim, 0.1) ? 0 : draw_limit(leader), policy);
}

static void send_budgets(struct flooder *flooder, raft_id node)
{
    uint64_t budgets[DATABASE_COUNT];
    char text[BUDGETS_TEXT_MAX];

    flooder_draw_budgets(the_sim, budgets);
    say(flooder, node, "CONFIG SET cache-databases \"%s\"\r\n", budgets_text(budgets, text));
}

static void send_one(struct flooder *flooder, raft_id node)
{
    switch (sim_draw(the_sim, 0, 26)) {
    case 0:
        send_setting(flooder, node);
        break;
    case 1:
        say(flooder, node, "EVAL " LOCK_SCRIPT " 2 " EVICTIONS_LOCK " " EVICTIONS_COUNTER "\r\n");
        break;
    case 2:
        say(flooder, node, "SET " EVICTIONS_BOOKMARK " here\r\n");
        break;
    case 3:
        say(flooder, node, "PERSIST flood:%d\r\n", (int)sim_draw(the_sim, 0, KEYS / 10));
        break;
    case 4:
        say(flooder, node, "STRLEN flood:%d\r\n", (int)sim_draw(the_sim, 0, KEYS));
        break;
    case 5:
        send_budgets(flooder, node);
        break;
    case 6:
    case 7:
        say(flooder, node, "SELECT %d\r\n", sim_flip_coin() ? 0 : OWN_DATABASE);
        break;
    case 8:
        say(flooder, node, "MOVE flood:%d %d\r\n", (int)sim_draw(the_sim, 0, KEYS), sim_flip_coin() ? 0 : OWN_DATABASE);
        break;
    case 9:
    case 10:
        send_transaction(flooder, node);
        break;
    default:
        send_write(flooder, node);
    }
}

void flooder_call(struct flooder *flooder)
{
    struct ballast *ballast = &flooder->ballast;
    raft_id node = ballast->node;

    if (ballast->cable == NULL || ballast->awaited > AWAITED_MAX || sim_chance(the_sim, 0.05)) {
        ballast_hang_up(ballast);
        node = the_sim->machines[sim_draw(the_sim, 0, the_sim->machine_count)]->id;
    }
    for (int64_t count = sim_chance(the_sim, 0.2) ? sim_draw(the_sim, 2, BURST_MAX) : 1; count > 0; count--)
        send_one(flooder, node);
}

/* ---- After the faults ---- */

static bool is_answered(struct sim *sim, void *flooder)
{
    (void)sim;
    return ((const struct flooder *)flooder)->ballast.awaited == 0;
}

static const char *await_answer(struct flooder *flooder, int64_t within_us)
{
    if (!sim_run_until(the_sim, within_us, is_answered, flooder))
        sim_fail("without a fault, the flooder gets no answer");
    return flooder->ballast.line;
}

static uint64_t limit_at(raft_id node)
{
    return maxmemory_limit(&evictions_view(store_of(node))->settings, overflow_capacity(sim_server(the_sim, node)));
}

static bool is_within_limit(struct sim *sim, void *context)
{
    const struct store *store = store_of(sim_leader(sim));
    const struct memory_view *memory = evictions_view(store);

    (void)context;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        if (memory->pools.list[i].bytes > budget_bytes(memory->settings.budgets[i]) &&
            memory->pools.list[i].evictable_bytes > EVICTIONS_PROTECTED_BYTES)
            return false;
    return store_figures(store)->bytes <= limit_at(sim_leader(sim)) ||
           pools_evictable_bytes(&memory->pools) <= EVICTIONS_PROTECTED_BYTES;
}

static void await_ok(struct flooder *flooder, int64_t within_us)
{
    if (!cable_begins(await_answer(flooder, within_us), "+OK"))
        sim_fail("without a fault, the settings of the memory cannot be changed: %s", flooder->ballast.line);
}

/* A write has room if it fits beside the data that cannot be evicted, and into its cache. */
static void flood(struct flooder *flooder, raft_id leader, size_t database, int64_t within_us)
{
    const struct memory_view *memory = evictions_view(store_of(leader));

    say(flooder, leader, "SELECT %zu\r\n", database);
    await_ok(flooder, within_us);
    for (int i = 0; i < KEYS / 2; i++) {
        bool has_room = pools_fixed_bytes(&memory->pools, &memory->settings) + ROOM_BYTES < limit_at(leader);

        send_write(flooder, leader);
        if (cable_begins(await_answer(flooder, within_us), "-OOM") && has_room)
            sim_fail("a write to database %zu is refused, although evictions could make room for it", database);
    }
    if (!sim_run_until(the_sim, within_us, is_within_limit, NULL))
        sim_fail("without a fault, the data stay above their limit, although there are keys to evict");
}

void flooder_check(struct flooder *flooder, int64_t within_us)
{
    raft_id leader = sim_leader(the_sim);

    flooder_end(flooder);
    if (the_sim->lineup.feature_level < FEATURE_EVICTION)
        return;
    say(flooder, leader, "CONFIG SET cache-databases \"\"\r\n");
    say(flooder, leader, "CONFIG SET maxmemory-policy %s\r\n", the_sim->evicts_all ? "allkeys-lru" : "volatile-lru");
    await_ok(flooder, within_us);
    flood(flooder, leader, 0, within_us);
    for (int i = 0; i < KEYS; i++)
        say(flooder, leader, "DEL flood:%d\r\n", i);
    say(flooder, leader, "CONFIG SET maxmemory-policy noeviction cache-databases %d=%" PRIu64 "\r\n", OWN_DATABASE,
        limit_at(leader) / 2);
    await_ok(flooder, within_us);
    flood(flooder, leader, OWN_DATABASE, within_us);
    flood(flooder, leader, 0, within_us);
    sim_trace(the_sim, "%" PRIu64 " keys were evicted", evictions_count(the_sim->evictions));
    flooder_end(flooder);
}

void flooder_end(struct flooder *flooder)
{
    ballast_hang_up(&flooder->ballast);
    ballast_hang_up(&flooder->transactions);
}
