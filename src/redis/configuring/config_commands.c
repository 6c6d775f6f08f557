/* config_commands.c - CONFIG: the node's settings, under Redis's names. Nearly all of them can be changed in the config
 * file only. Setting one to the value that it has is allowed, because some clients do that. */
#include "redis/configuring/config_commands.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "config/config_keys.h"
#include "redis/configuring/evictor.h"
#include "redis/queue/idle.h"
#include "redis/users/acl_log.h"
#include "redis/statistics/latency.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/errand.h"
#include "redis/queue/queue.h"
#include "redis/statistics/statistics.h"
#include "redis/waiting/tracking.h"
#include "resp/number.h"
#include "redis/queue/throttle.h"
#include "store/waiting/channels.h"
#include "store/feature.h"

#define VALUE_BYTES_MAX       DISK_PATH_MAX /* the final zero included */
#define CLIENT_TIMEOUT_MS_MAX (60 * 60 * 1000)

/* The settings of the whole cluster. The store has them, and their `set` only checks a value. */
#define EVENTS    "notify-keyspace-events"
#define MAXMEMORY "maxmemory"
#define CACHES    "cache-databases"
#define POLICY    "maxmemory-policy"
#define PATTERNS  "redeliver-pops"

struct setting {
    const char *name;
    /* The first of these that is set gives the value. */
    const char *fixed;
    void (*get)(const struct sessions *sessions, char text[VALUE_BYTES_MAX]);
    size_t size_at; /* where struct sessions_settings has it as a size_t */

    /* Changes the setting, or only checks the value if sessions is NULL. Returns NULL, or why the value is invalid. A
     * setting without this function or number.set cannot be changed. */
    const char *(*set)(struct sessions *sessions, struct text value);
    struct {
        void (*set)(struct sessions *sessions, int64_t number);
        int64_t min, max; /* as in Redis; both 0: the value is no number */
        int64_t own_max;  /* a lower limit of ours; 0: none */
        bool is_size;     /* it may have a unit */
    } number;

    /* For a setting that only Redis can change: returns NULL, or why Redis would call the value invalid. */
    const char *(*check)(struct text value);

    enum { AT_ANY_NODE, AT_LONE_NODE, AT_MEMBER } scope; /* other nodes do not know this row */
};

/* ---- Settings ---- */

static void get_bind(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", sessions->settings.client.host);
}

static void get_port(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%u", (unsigned)sessions->settings.client.port);
}

static void get_unix_path(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", sessions->settings.unix_path != NULL ? sessions->settings.unix_path : "");
}

static void get_unix_mode(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%o", sessions->settings.unix_mode);
}

static void get_debug(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", sessions->settings.debug_commands ? "yes" : "no");
}

static void get_cluster(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", sessions->settings.present_as == PRESENT_CLUSTER ? "yes" : "no");
}

static void get_password(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", secret_is_set(sessions->settings.password) ? "(hidden)" : "");
}

static void get_client_timeout(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%" PRId64, sessions->settings.client_timeout_us / 1000);
}

static void set_client_timeout(struct sessions *sessions, int64_t number)
{
    sessions->settings.client_timeout_us = number * 1000;
}

static void get_idle_timeout(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%" PRId64, sessions->settings.idle_timeout_s);
}

static void get_slow_us(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%" PRId64, sessions->latency->slow_us);
}

static void set_slow_us(struct sessions *sessions, int64_t number)
{
    sessions->latency->slow_us = number;
}

static void get_slow_count_max(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%" PRId64, sessions->latency->slow_count_max);
}

static void set_slow_count_max(struct sessions *sessions, int64_t number)
{
    sessions->latency->slow_count_max = number;
    latency_trim(sessions->latency, number);
}

static void get_threshold_ms(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%" PRId64, sessions->latency->threshold_ms);
}

static void set_threshold_ms(struct sessions *sessions, int64_t number)
{
    sessions->latency->threshold_ms = number;
}

static void get_denial_count_max(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%zu", acl_log_limit(sessions->denials));
}

static void set_denial_count_max(struct sessions *sessions, int64_t number)
{
    acl_log_set_limit(sessions->denials, (size_t)number);
}

static void get_tracking_keys(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%" PRId64, sessions->settings.tracking_keys_max);
}

static void get_lua_limit(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%" PRId64, sessions->settings.lua_limit_ms);
}

static void set_lua_limit(struct sessions *sessions, int64_t number)
{
    int64_t timeout_ms = sessions->settings.script_timeouts.idle_us / 1000;
    if (number > timeout_ms && number != sessions->settings.lua_limit_ms)
        log_warn(sessions->log, "Scripts get less time than lua-time-limit script_timeout_ms=%" PRId64, timeout_ms);
    sessions->settings.lua_limit_ms = number;
}

static const char *check_yes_no(struct text value)
{
    return text_is(value, "yes") || text_is(value, "no") ? NULL : "argument must be 'yes' or 'no'";
}

static const char *check_fsync(struct text value)
{
    return text_is(value, "everysec") || text_is(value, "always") || text_is(value, "no")
               ? NULL
               : "argument(s) must be one of the following: everysec, always, no";
}

/* The value has pairs of seconds and changes. */
static const char *check_save(struct text value)
{
    size_t count = 0;
    bool is_valid = true;
    for (int64_t number; value.size > 0 && is_valid; count++)
        is_valid = number_read(text_take_until(&value, ' '), &number) && number >= (count % 2 == 0);
    return is_valid && count % 2 == 0 ? NULL : "Invalid save parameters";
}

static void get_save(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", sessions->settings.dump->renews ? "3600 1" : "");
}

static const char *set_save(struct sessions *sessions, struct text value)
{
    if (sessions != NULL)
        sessions->settings.dump->renews = value.size > 0;
    return check_save(value);
}

static void get_dir(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", sessions->settings.dump->dir);
}

static void get_dump_name(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", sessions->settings.dump->name);
}

static void get_list_all(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", sessions->settings.list_all_clients ? "yes" : "no");
}

static const char *set_list_all(struct sessions *sessions, struct text value)
{
    if (sessions != NULL)
        sessions->settings.list_all_clients = text_is(value, "yes");
    return check_yes_no(value);
}

static void get_log_level(const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    snprintf(text, VALUE_BYTES_MAX, "%s", LOG_LEVEL_NAMES[log_level(sessions->log)]);
}

static const char *set_log_level(struct sessions *sessions, struct text value)
{
    static const struct {
        const char *name;
        enum log_level level;
    } LEVELS[] = {
        {"error", LOG_ERROR},
        {"warn", LOG_WARN},
        {"info", LOG_INFO},
        {"debug", LOG_DEBUG},
        {"trace", LOG_TRACE},
        /* Redis's names: */
        {"warning", LOG_WARN},
        {"notice", LOG_INFO},
        {"verbose", LOG_DEBUG},
        {"nothing", LOG_ERROR},
    };
    for (size_t i = 0; i < sizeof LEVELS / sizeof *LEVELS; i++)
        if (text_is(value, LEVELS[i].name)) {
            if (sessions != NULL)
                log_set_level(sessions->log, LEVELS[i].level);
            return NULL;
        }
    return "argument(s) must be one of the following: debug, verbose, notice, warning, nothing";
}

static const char *check_events(struct sessions *sessions, struct text value)
{
    (void)sessions;
    return channels_are_events(value) ? NULL : "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
}

static const char *check_maxmemory(struct sessions *sessions, struct text value)
{
    (void)sessions;
    return config_size_of(value.bytes, value.size) >= 0 ? NULL : "argument must be a memory value";
}

static const char *check_policy(struct sessions *sessions, struct text value)
{
    (void)sessions;
    return policy_named(value) < POLICY_COUNT
               ? NULL
               : "argument(s) must be one of the following: volatile-lru, volatile-lfu, volatile-random, volatile-ttl, "
                 "volatile-lrm, allkeys-lru, allkeys-lfu, allkeys-random, allkeys-lrm, noeviction";
}

static const char *check_caches(struct sessions *sessions, struct text value)
{
    uint64_t budgets[DATABASE_COUNT];
    const char *mistake = budgets_read(value, budgets);
    if (sessions != NULL) /* the store has taken the list */
        evictor_note_budgets(sessions, budgets, true);
    return mistake;
}

static const char *check_patterns(struct sessions *sessions, struct text value)
{
    (void)sessions;
    return redelivery_check(value);
}

/* Returns false if the cluster's feature level is known to be lower. */
static bool may_have(const struct sessions *sessions, uint32_t feature)
{
    return !sessions->status.open || sessions->status.feature_level >= feature;
}

static const struct setting SETTINGS[] = {
    {"acllog-max-len", .get = get_denial_count_max, .number = {set_denial_count_max, .max = INT64_MAX}},
    {"appendfsync", .fixed = "always", .check = check_fsync},
    {"appendonly", .fixed = "yes", .check = check_yes_no},
    {"bind", .get = get_bind},
    {"busy-reply-threshold", .get = get_lua_limit, .number = {set_lua_limit, .max = INT64_MAX}},
    {CACHES, .set = check_caches},
    {"client-timeout-ms", .get = get_client_timeout,
     .number = {set_client_timeout, .min = 1, .max = CLIENT_TIMEOUT_MS_MAX}},
    {"cluster-enabled", .get = get_cluster},
    {"databases", .fixed = "16"},
    {"dbfilename", .get = get_dump_name, .scope = AT_LONE_NODE}, /* never set, or a client could write any file */
    {"dir", .get = get_dir, .scope = AT_LONE_NODE},              /* likewise */
    {"enable-debug-command", .get = get_debug},
    {"latency-monitor-threshold", .get = get_threshold_ms, .number = {set_threshold_ms, .max = INT64_MAX}},
    {"list-all-clients", .get = get_list_all, .set = set_list_all},
    {"loglevel", .get = get_log_level, .set = set_log_level},
    {"lua-time-limit", .get = get_lua_limit, .number = {set_lua_limit, .max = INT64_MAX}},
    {"maxclients", .size_at = offsetof(struct sessions_settings, connections_max),
     .number = {.min = 1, .max = UINT32_MAX}},
    {MAXMEMORY, .size_at = offsetof(struct sessions_settings, memory_bytes_max), .set = check_maxmemory},
    {POLICY, .set = check_policy},
    {EVENTS, .fixed = "", .set = check_events},
    {"port", .get = get_port, .number = {.max = UINT16_MAX}},
    {"proto-max-bulk-len", .size_at = offsetof(struct sessions_settings, request_bytes_max),
     .number = {.min = 1024 * 1024, .max = INT64_MAX, .is_size = true}},
    {PATTERNS, .fixed = "", .set = check_patterns},
    {"requirepass", .get = get_password},
    {"save", .fixed = "", .check = check_save, .scope = AT_MEMBER},
    {"save", .get = get_save, .set = set_save, .scope = AT_LONE_NODE},
    {"slowlog-log-slower-than", .get = get_slow_us, .number = {set_slow_us, .min = -1, .max = INT64_MAX}},
    {"slowlog-max-len", .get = get_slow_count_max,
     .number = {set_slow_count_max, .max = INT64_MAX, .own_max = SLOW_COUNT_MAX}},
    {"timeout", .get = get_idle_timeout, .number = {idle_set_timeout, .max = INT32_MAX}},
    {"tracking-table-max-keys", .get = get_tracking_keys, .number = {tracking_limit_keys, .max = INT64_MAX}},
    {"unixsocket", .get = get_unix_path},
    {"unixsocketperm", .get = get_unix_mode},
};

_Static_assert(DATABASE_COUNT == 16, "CONFIG GET databases tells the truth");

#define SETTING_COUNT (sizeof SETTINGS / sizeof *SETTINGS)

/* Returns the value, which may be written into text. */
static const char *value_of(const struct setting *setting, const struct sessions *sessions, char text[VALUE_BYTES_MAX])
{
    if (setting->fixed != NULL)
        return setting->fixed;
    if (setting->get != NULL)
        setting->get(sessions, text);
    else
        snprintf(text, VALUE_BYTES_MAX, "%zu",
                 *(const size_t *)(const void *)((const char *)&sessions->settings + setting->size_at));
    return text;
}

static bool is_known(const struct setting *setting, const struct sessions *sessions)
{
    return setting->scope != (sessions->settings.dump != NULL ? AT_MEMBER : AT_LONE_NODE);
}

static const struct setting *setting_of(const struct sessions *sessions, struct text name)
{
    for (size_t i = 0; i < SETTING_COUNT; i++)
        if (text_is(name, SETTINGS[i].name) && is_known(&SETTINGS[i], sessions))
            return &SETTINGS[i];
    return NULL;
}

/* ---- GET ---- */

static bool matches_one(const struct setting *setting, const struct text *patterns, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (name_matches(setting->name, patterns[i]))
            return true;
    return false;
}

/* Returns whether only the store knows a setting's value. */
static bool is_stored(const struct setting *setting, const struct sessions *sessions)
{
    return (setting->set == check_events && may_have(sessions, FEATURE_TYPES)) ||
           (setting->set == check_patterns && may_have(sessions, FEATURE_REDELIVERY));
}

/* Answers CONFIG GET. context: a bool for each setting, which says whether it is wanted. bytes: the answer to
 * STORE_GET_SETTINGS or STORE_GET_EVENTS, or an error if the feature level is too low; NULL: EVENTS and PATTERNS are
 * left out. */
static void put_settings(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    const bool *is_wanted = context;
    struct mailraft_buffer found = {.bytes = NULL};
    size_t found_count = 0;
    struct text rest = {bytes, size};
    struct maxmemory memory;
    memory = evictor_settings(session->sessions, maxmemory_take_answer(&rest, &memory) ? &memory : NULL);
    struct text events = text_begins(rest, "$") ? reply_take(&rest) : rest;
    for (size_t i = 0; i < SETTING_COUNT; i++) {
        char text[VALUE_BYTES_MAX];
        struct text stored = SETTINGS[i].set == check_events ? events : rest;
        if (!is_wanted[i] || (is_stored(&SETTINGS[i], session->sessions) && size == 0))
            continue;
        reply_put_text(&found, SETTINGS[i].name);
        snprintf(text, sizeof text, "%" PRIu64, maxmemory_limit(&memory, throttle_capacity(session->sessions)));
        if (is_stored(&SETTINGS[i], session->sessions) && text_begins(stored, "$"))
            mailraft_buffer_put(&found, stored.bytes, stored.size);
        else if (SETTINGS[i].set == check_policy)
            reply_put_text(&found, POLICY_NAMES[maxmemory_policy_in(&memory, session->database)]);
        else if (SETTINGS[i].set == check_caches)
            reply_put_text(&found, budgets_text(memory.budgets, (char[BUDGETS_TEXT_MAX]){0}));
        else if (SETTINGS[i].set == check_maxmemory && memory.bytes != 0)
            reply_put_text(&found, text);
        else
            reply_put_text(&found, value_of(&SETTINGS[i], session->sessions, text));
        found_count++;
    }
    reply_put_map(session_reply(session), found_count, session_is_resp3(session));
    mailraft_buffer_put(session_reply(session), found.bytes, found.size);
    buffer_fini(&found);
}

/* Runs CONFIG GET. The command waits for a leader only if the client asks for EVENTS or PATTERNS alone, because
 * operators must be able to inspect a node without a leader. */
void run_config_get(struct session *session, const struct text *arguments, size_t count)
{
    bool *is_wanted = memory_new(SETTING_COUNT * sizeof *is_wanted), needs_store = false, needs_memory = false;
    size_t wanted_count = 0;
    for (size_t i = 0; i < SETTING_COUNT; i++) {
        is_wanted[i] = is_known(&SETTINGS[i], session->sessions) && matches_one(&SETTINGS[i], arguments + 2, count - 2);
        wanted_count += is_wanted[i];
        needs_store |= is_wanted[i] && is_stored(&SETTINGS[i], session->sessions);
        needs_memory |= is_wanted[i] && (SETTINGS[i].set == check_maxmemory || SETTINGS[i].set == check_policy ||
                                         SETTINGS[i].set == check_caches);
    }
    const struct setting *patterns = setting_of(session->sessions, text_from(PATTERNS));
    bool needs_patterns = is_wanted[patterns - SETTINGS] && is_stored(patterns, session->sessions);
    enum store_op op = needs_patterns ? STORE_GET_SETTINGS : STORE_GET_EVENTS;
    if (needs_memory && session->sessions->status.feature_level >= FEATURE_EVICTION && queue_may_ask(session)) {
        session_try_store(session, STORE_GET_SETTINGS, NULL, 0, put_settings, memory_free, is_wanted);
    } else if (needs_store && wanted_count == 1) {
        session_ask_store(session, op, NULL, 0, put_settings, memory_free, is_wanted);
    } else if (needs_store && queue_may_ask(session)) {
        session_try_store(session, op, NULL, 0, put_settings, memory_free, is_wanted);
    } else {
        put_settings(session, is_wanted, NULL, 0);
        memory_free(is_wanted);
    }
}

/* ---- SET: all settings that are named, or none ---- */

/* These two return why the setting cannot have this value, or NULL if it can. The reason may be written into text. */
static const char *refusal_of_number(const struct setting *setting, struct text value, char text[VALUE_BYTES_MAX])
{
    int64_t number, min = setting->number.min, max = setting->number.max;
    if (setting->number.is_size && (number = config_size_of(value.bytes, value.size)) < 0)
        return "argument must be a memory value";
    if (!setting->number.is_size && !number_read(value, &number))
        return "argument couldn't be parsed into an integer";
    if (setting->number.own_max != 0 && number > setting->number.own_max)
        max = setting->number.own_max;
    snprintf(text, VALUE_BYTES_MAX, "argument must be between %" PRId64 " and %" PRId64 " inclusive", min, max);
    return number < min || number > max ? text : NULL;
}

static const char *refusal_of(const struct setting *setting, const struct sessions *sessions, struct text value,
                              char text[VALUE_BYTES_MAX])
{
    if (setting->set != NULL)
        return setting->set(NULL, value);
    if (setting->number.set != NULL)
        return refusal_of_number(setting, value, text);
    const char *present = value_of(setting, sessions, text);
    if (setting->fixed != NULL ? text_is(value, present) : text_equals_string(value, present))
        return NULL;
    const char *fault = setting->check != NULL ? setting->check(value) : NULL;
    if (setting->number.max != 0)
        fault = refusal_of_number(setting, value, text);
    return fault != NULL ? fault : "can't set immutable config";
}

/* pairs: names and values. Returns false, with an error in session_reply(), if one of them is refused. */
static bool check_pairs(struct session *session, const struct text *pairs, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    bool is_named[SETTING_COUNT] = {false};
    for (size_t i = 0; i < count; i += 2) {
        const struct setting *setting = setting_of(session->sessions, pairs[i]);
        if (setting == NULL) {
            reply_put_error(reply, "ERR Unknown option or number of arguments for CONFIG SET - '%.*s'",
                            (int)pairs[i].size, (const char *)pairs[i].bytes);
            return false;
        }
        char text[VALUE_BYTES_MAX];
        const char *refusal = is_named[setting - SETTINGS] ? "duplicate parameter"
                                                           : refusal_of(setting, session->sessions, pairs[i + 1], text);
        is_named[setting - SETTINGS] = true;
        if (refusal != NULL) {
            reply_put_error(reply, "ERR CONFIG SET failed (possibly related to argument '%s') - %s", setting->name,
                            refusal);
            return false;
        }
    }
    return true;
}

static const struct text *value_in(const struct text *words, size_t count, const char *name)
{
    for (size_t i = 2; i < count; i += 2)
        if (text_is(words[i], name))
            return &words[i + 1];
    return NULL;
}

static bool check_words(struct session *session, const struct text *words, size_t count)
{
    if (count % 2 == 0)
        return check_pairs(session, words + 2, count - 2);
    reply_put_error(session_reply(session), "ERR syntax error");
    return false;
}

/* The store's part of a CONFIG SET. */
struct stored_part {
    enum store_op op; /* 0: it has none */
    struct text arguments[5];
    size_t count;
    uint64_t bytes[3], policy[2], budgets[DATABASE_COUNT]; /* the arguments point here */
};

/* Below the level of a setting, its first value can still be set. */
static void find_stored_part(struct sessions *sessions, const struct text *words, size_t count,
                             struct stored_part *part)
{
    const struct text *bytes = value_in(words, count, MAXMEMORY), *policy = value_in(words, count, POLICY);
    const struct text *events = value_in(words, count, EVENTS), *caches = value_in(words, count, CACHES);
    *part = (struct stored_part){.bytes = {bytes != NULL ? (uint64_t)config_size_of(bytes->bytes, bytes->size) : 0,
                                           sessions->settings.memory_bytes_max, evictor_capacity_max(sessions)},
                                 .policy = {policy != NULL ? policy_named(*policy) : POLICY_NOEVICTION,
                                            sessions->settings.first.needs_maxmemory}};
    if (caches != NULL) {
        struct maxmemory former = evictor_settings(sessions, NULL);
        evictor_note_budgets(sessions, former.budgets, false);
        budgets_read(*caches, part->budgets);
    }
    sessions->settings.first.has_maxmemory &= bytes == NULL; /* otherwise the evictor would undo this command */
    const struct text *patterns = value_in(words, count, PATTERNS);
    bool sets_patterns = patterns != NULL && (patterns->size > 0 || may_have(sessions, FEATURE_REDELIVERY));
    if (sets_patterns)
        part->arguments[part->count++] = *patterns;
    bool is_first = (part->bytes[0] == 0 || part->bytes[0] == part->bytes[1]) && part->policy[0] == POLICY_NOEVICTION &&
                    budgets_sum(part->budgets) == 0;
    bool names_memory = bytes != NULL || policy != NULL || caches != NULL;
    if (sets_patterns || (names_memory && (may_have(sessions, FEATURE_EVICTION) || !is_first))) {
        part->op = sets_patterns                          ? STORE_SET_REDELIVERY
                   : budgets_have_policies(part->budgets) ? STORE_SET_POLICIES
                                                          : STORE_SET_SETTINGS;
        bool may_raise = part->bytes[2] != 0 && (part->bytes[0] != 0 || !sessions->settings.first.needs_maxmemory);
        part->arguments[part->count++] = text_from_u64s(part->bytes, bytes == NULL ? 0 : may_raise ? 3 : 2);
        part->arguments[part->count++] = text_from_u64s(part->policy, policy != NULL ? 2 : 0);
        part->arguments[part->count++] = text_from_u64s(part->budgets, caches != NULL ? DATABASE_COUNT : 0);
    }
    if (events != NULL && (events->size > 0 || may_have(sessions, FEATURE_TYPES))) {
        part->op = part->op != 0 ? part->op : STORE_SET_EVENTS;
        part->arguments[part->count++] = *events;
    }
}

void config_set_locally(struct session *session, const struct text *words, size_t count)
{
    for (size_t i = 2; i < count; i += 2) {
        const struct setting *setting = setting_of(session->sessions, words[i]);
        int64_t number;
        if (setting->set != NULL)
            setting->set(session->sessions, words[i + 1]);
        else if (setting->number.set != NULL && number_read(words[i + 1], &number))
            setting->number.set(session->sessions, number);
    }
}

bool config_set_put_op(struct session *session, const struct text *words, size_t count, struct store_request *request)
{
    struct stored_part part = {.op = 0};
    if (check_words(session, words, count))
        find_stored_part(session->sessions, words, count, &part);
    buffer_clear(session_reply(session));
    if (part.op != 0)
        store_request_op(request, part.op, part.arguments, part.count);
    return part.op != 0;
}

/* Passes the store's answer on, and sets this node's part unless the store has refused its own. context: the words. */
static void end_set(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    const struct text_list *words = context;
    if (text_begins((struct text){bytes, size}, "+"))
        config_set_locally(session, words->list, words->count);
    mailraft_buffer_put(session_reply(session), bytes, size);
}

void run_config_set(struct session *session, const struct text *arguments, size_t count)
{
    struct stored_part part;
    if (!check_words(session, arguments, count))
        return;
    find_stored_part(session->sessions, arguments, count, &part);
    if (part.op == 0) {
        config_set_locally(session, arguments, count);
        reply_put_simple(session_reply(session), "OK");
        return;
    }
    session_ask_store(session, part.op, part.arguments, part.count, end_set, memory_free,
                      text_list_copy(arguments, count));
    session->blocking = session->current; /* the leader checks the next write by the settings that it has applied */
}

/* ---- The start ---- */

static void put_first_events(struct sessions *sessions, struct store_request *request)
{
    store_request_op(request, STORE_SET_EVENTS, (struct text[]){text_from(sessions->settings.first.events)}, 1);
}

static void end_first_events(struct sessions *sessions, struct text answer)
{
    if (text_begins(answer, "-"))
        log_warn(sessions->log, "Couldn't set keyspace_events: %.*s", (int)answer.size - (int)strlen("-\r\n"),
                 (const char *)answer.bytes + 1);
}

/* The errand is logged before the first command of a client, because that waits for the errand of the users. */
void config_set_first(struct sessions *sessions)
{
    const struct first_settings *first = &sessions->settings.first;
    if (!first->is_set)
        return;
    set_slow_us(sessions, first->slow_us);
    set_slow_count_max(sessions, first->slow_count_max);
    set_threshold_ms(sessions, first->threshold_ms);
    set_denial_count_max(sessions, first->denial_count_max);
    sessions->errands[ERRAND_EVENTS] =
        (struct errand){.put = put_first_events, .done = end_first_events, .is_wanted = first->has_events};
}

static void put_patterns(struct sessions *sessions, struct store_request *request)
{
    struct text patterns = text_from(sessions->settings.first.patterns);
    store_request_op(request, STORE_DECLARE_REDELIVERY, &patterns, 1);
}

static void end_patterns(struct sessions *sessions, struct text answer)
{
    if (text_begins(answer, ":0"))
        log_warn(sessions->log, "The redeliver-pops of CONFIG SET stays in force");
    else if (!text_begins(answer, ":")) /* the disks may be full */
        errand_want(&sessions->errands[ERRAND_REDELIVERY], clock_now_us() + ERRAND_RENEWAL_US);
}

void config_take_status(struct sessions *sessions)
{
    if (!sessions->settings.first.has_patterns || sessions->status.feature_level < FEATURE_REDELIVERY)
        return;
    sessions->settings.first.has_patterns = false;
    sessions->errands[ERRAND_REDELIVERY] =
        (struct errand){.put = put_patterns, .done = end_patterns, .is_wanted = true};
}

/* ---- RESETSTAT and REWRITE ---- */

void run_config_resetstat(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    statistics_reset(session);
    acl_log_reset_counts(session->sessions->denials);
    reply_put_simple(session_reply(session), "OK");
}

void run_config_rewrite(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_error(session_reply(session),
                    session->sessions->settings.has_config_file
                        ? "ERR Rewriting config file: mailraft never writes it; edit it yourself"
                        : "ERR The server is running without a config file");
}
