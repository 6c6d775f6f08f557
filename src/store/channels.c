#include "store/channels.h"

#include <string.h>

#include "base/feature.h"
#include "store/call.h"
#include "store/glob.h"

#define STEPS_PER_ITEM    16        /* this many steps of glob_match() count as one visited item */
#define PATTERNS_PER_ITEM 8         /* of the work of PUBLISH; belongs to the feature level */
#define NAMES_STEPS_MAX   200000000 /* for matching the pattern of PUBSUB CHANNELS against all names */

#define EVENTS_KEY    "notify-keyspace-events"
#define USUAL_EVENTS  "g$lshzxetd" /* the letter A stands for these */
#define EVENT_LETTERS USUAL_EVENTS "nKEm"

/* ---- The counts of one process ---- */

static uint64_t count_of(const struct collection *counts, uint64_t kind, struct text name)
{
    size_t rank;
    return tree_seek(&counts->items, kind, name, &rank) ? text_u64(tree_at(&counts->items, rank).value, 0) : 0;
}

static void set_count(struct collection *counts, uint64_t kind, struct text name, uint64_t count)
{
    if (count > 0)
        tree_put(counts->forest, &counts->items, (struct item){kind, name, text_from_u64s(&count, 1)});
    else
        tree_remove(counts->forest, &counts->items, kind, name);
}

static size_t first_of(const struct collection *counts, uint64_t kind)
{
    size_t rank;
    tree_seek(&counts->items, kind, text_from(""), &rank);
    return rank;
}

/* Registers even if the memory is full, because messages need none. Each node limits its own subscriptions. */
void store_register(struct store_call *call)
{
    struct keyspace *keyspace = databases_at(call->databases, KEYSPACE_SUBSCRIPTIONS);
    const struct text *arguments = call->arguments;
    uint64_t process = text_u64(arguments[0], REGISTER_PROCESS), serial = text_u64(arguments[0], REGISTER_SERIAL);
    bool anew = text_u64(arguments[0], REGISTER_ANEW) != 0;
    struct text name = text_from_u64s(&process, 1);
    struct collection *counts = store_open_new(call, TYPE_HASH);
    *counts = databases_collection(call->databases, TYPE_HASH, keyspace_find(keyspace, name));
    uint64_t newest = count_of(counts, SUBSCRIPTION_KIND_COUNT, text_from(""));
    bool only_renews = serial == 0 && call->feature_level >= FEATURE_ANSWERS;
    if ((serial <= newest && !only_renews) || (collection_is_empty(counts) && !anew)) {
        reply_put_integer(call->out, 0);
        return;
    }
    if (anew)
        collection_clear(counts);
    for (size_t i = 1; i + 1 < call->count; i += 2)
        set_count(counts, text_u64(arguments[i + 1], 0), arguments[i], text_u64(arguments[i + 1], 1));
    set_count(counts, SUBSCRIPTION_KIND_COUNT, text_from(""), only_renews ? newest : serial);
    struct key *key = keyspace_put_collection(keyspace, name, counts, true, call->index);
    keyspace_set_expiry(keyspace, key, call->time_us / 1000 + STORE_LEASE_MS, call->index);
    news_put(call->news, (struct report){.kind = REPORT_SUBSCRIBED, .subject = arguments[0]});
    reply_put_integer(call->out, 1);
}

/* ---- The counts of all processes ---- */

struct survey {
    struct store_call *call;
    void (*visit)(struct survey *survey, const struct collection *counts);
    enum subscription_kind kind;
    const struct text *subject; /* a channel; for gather_names() a pattern, or NULL */
    size_t steps;               /* that are left for glob_match() */
    uint64_t sum;
    size_t depth; /* the smallest that find_depth() has seen */
    struct collection *names;
};

/* A trial counts every process that the last entry has left. Its own time may lie behind a pause, and the store does
 * not count a pause against leases. */
static bool visit_process(void *context, struct key *key)
{
    struct survey *survey = context;
    struct databases *databases = survey->call->databases;
    if (survey->call->scripts == NULL && key_is_gone(databases_at(databases, KEYSPACE_SUBSCRIPTIONS), key))
        return true;
    struct collection counts = databases_collection(databases, TYPE_HASH, key);
    survey->visit(survey, &counts);
    collection_clear(&counts);
    return true;
}

/* Visits the counts of each process. A walk looks up no name, so a script that publishes does not conflict with
 * registrations. */
static void take_survey(struct survey *survey)
{
    size_t steps = survey->steps;
    keyspace_walk(databases_at(survey->call->databases, KEYSPACE_SUBSCRIPTIONS), 0, visit_process, survey);
    survey->call->visited += (steps - survey->steps) / STEPS_PER_ITEM;
}

static void add_subscribers(struct survey *survey, const struct collection *counts)
{
    survey->sum += count_of(counts, survey->kind, *survey->subject);
}

size_t channels_depth(size_t cost)
{
    return cost > 0 ? (size_t)CHANNEL_COST_MAX * CHANNEL_DEPTH_MIN / cost : SIZE_MAX;
}

/* Returns how far the patterns of a process search the survey's channel. */
static size_t depth_of(const struct survey *survey, const struct collection *counts)
{
    if (survey->subject->size <= CHANNEL_DEPTH_MIN)
        return SIZE_MAX;
    struct tree_reader reader = {.tree = &counts->items};
    size_t cost = 0, end = first_of(counts, SUBSCRIPTION_PATTERN + 1);
    for (size_t i = first_of(counts, SUBSCRIPTION_PATTERN); i < end; i++)
        cost += glob_cost(tree_read(&reader, i).name);
    return channels_depth(cost);
}

static void find_depth(struct survey *survey, const struct collection *counts)
{
    size_t depth = depth_of(survey, counts);
    survey->depth = depth < survey->depth ? depth : survey->depth;
}

static void add_receivers(struct survey *survey, const struct collection *counts)
{
    struct tree_reader reader = {.tree = &counts->items};
    size_t end = first_of(counts, SUBSCRIPTION_PATTERN + 1), depth = depth_of(survey, counts);
    add_subscribers(survey, counts);
    for (size_t i = first_of(counts, SUBSCRIPTION_PATTERN); i < end; i++) {
        struct item pattern = tree_read(&reader, i);
        survey->call->visited++;
        if (glob_match_within(pattern.name, *survey->subject, depth, &survey->steps))
            survey->sum += text_u64(pattern.value, 0);
    }
}

/* Counts the patterns that a message is matched against. Every node does this, although only one matches them. */
static void count_patterns(struct survey *survey, const struct collection *counts)
{
    size_t patterns = first_of(counts, SUBSCRIPTION_PATTERN + 1) - first_of(counts, SUBSCRIPTION_PATTERN);
    store_count_more(survey->call, patterns / PATTERNS_PER_ITEM);
}

static void gather_names(struct survey *survey, const struct collection *counts)
{
    struct tree_reader reader = {.tree = &counts->items};
    for (size_t i = first_of(counts, survey->kind), end = first_of(counts, survey->kind + 1); i < end; i++) {
        struct text name = tree_read(&reader, i).name;
        survey->call->visited++;
        if (survey->subject == NULL || glob_match(*survey->subject, name, &survey->steps))
            set_count(survey->names, 0, name, 1);
    }
}

/* ---- Commands ---- */

/* Checks that all patterns would search the whole name of the call's channel. Every node checks this. */
static bool check_length(struct store_call *call)
{
    struct survey survey = {.call = call, .visit = find_depth, .subject = &call->arguments[0], .depth = SIZE_MAX};
    if (call->feature_level >= FEATURE_ANSWERS && survey.subject->size > CHANNEL_DEPTH_MIN)
        take_survey(&survey);
    if (survey.subject->size <= survey.depth)
        return true;
    reply_put_error(call->out,
                    "ERR the channel's name is too long for the subscribed patterns; the limit is now %zu bytes",
                    survey.depth);
    return false;
}

/* Publishes a message, and counts its receivers. Counting must not fail, because only one node counts, and the others
 * publish anyway. */
void store_publish(struct store_call *call)
{
    bool is_shard = call->op == STORE_SPUBLISH;
    if (!is_shard && !call->is_repeated && !check_length(call))
        return;
    if (!is_shard)
        take_survey(&(struct survey){.call = call, .visit = count_patterns});
    struct survey survey = {.call = call,
                            .visit = is_shard ? add_subscribers : add_receivers,
                            .kind = is_shard ? SUBSCRIPTION_SHARD : SUBSCRIPTION_CHANNEL,
                            .subject = &call->arguments[0],
                            .steps = SIZE_MAX};
    news_put(call->news,
             (struct report){is_shard ? REPORT_SHARD_MESSAGE : REPORT_MESSAGE, call->arguments[0], call->arguments[1]});
    if (call->awaited)
        take_survey(&survey);
    reply_put_integer(call->out, (int64_t)survey.sum);
}

void store_pubsub_numsub(struct store_call *call)
{
    enum subscription_kind kind = call->op == STORE_PUBSUB_NUMSUB ? SUBSCRIPTION_CHANNEL : SUBSCRIPTION_SHARD;
    reply_put_array(call->out, 2 * (call->count - 1));
    for (size_t i = 1; i < call->count && store_put_bulk(call, call->arguments[i]); i++) {
        struct survey survey = {.call = call, .visit = add_subscribers, .kind = kind, .subject = &call->arguments[i]};
        take_survey(&survey);
        reply_put_integer(call->out, (int64_t)survey.sum);
    }
}

/* Returns the names that have subscribers, and match the call's pattern if it has one. Returns NULL after an error. */
static const struct collection *open_names(struct store_call *call, enum subscription_kind kind)
{
    if (!store_may_work(call, 1))
        return NULL;
    struct survey survey = {.call = call,
                            .visit = gather_names,
                            .kind = kind,
                            .subject = call->count > 1 ? &call->arguments[1] : NULL,
                            .steps = NAMES_STEPS_MAX,
                            .names = store_open_new(call, TYPE_HASH)};
    take_survey(&survey);
    if (survey.steps > 0)
        return survey.names;
    store_refuse(call, "the pattern takes too long to match");
    return NULL;
}

void store_pubsub_numpat(struct store_call *call)
{
    const struct collection *names = open_names(call, SUBSCRIPTION_PATTERN);
    if (names != NULL)
        reply_put_integer(call->out, (int64_t)collection_count(names));
}

void store_pubsub_channels(struct store_call *call)
{
    if (call->count > 2) {
        store_refuse_subcommand(call, "PUBSUB");
        return;
    }
    const struct collection *names =
        open_names(call, call->op == STORE_PUBSUB_CHANNELS ? SUBSCRIPTION_CHANNEL : SUBSCRIPTION_SHARD);
    if (names == NULL)
        return;
    reply_put_array(call->out, collection_count(names));
    store_put_names(call, names);
}

/* ---- notify-keyspace-events ---- */

static bool has_letter(struct text letters, int letter)
{
    return letters.size > 0 && memchr(letters.bytes, letter, letters.size) != NULL;
}

bool channels_are_events(struct text letters)
{
    for (size_t i = 0; i < letters.size; i++)
        if (!has_letter(text_from("A" EVENT_LETTERS), letters.bytes[i]))
            return false;
    return true;
}

/* Writes each class that the letters name once, in the order of EVENT_LETTERS. */
static void spell_out(struct text letters, struct news *news)
{
    _Static_assert(sizeof news->events >= sizeof EVENT_LETTERS, "all letters fit");
    size_t size = 0;
    for (const char *each = EVENT_LETTERS; *each != '\0'; each++)
        if (has_letter(letters, *each) || (has_letter(letters, 'A') && strchr(USUAL_EVENTS, *each) != NULL))
            news->events[size++] = *each;
    news->events[size] = '\0';
}

void channels_load_events(const struct databases *databases, struct news *news)
{
    const struct key *key = keyspace_find(databases_at(databases, KEYSPACE_SETTINGS), text_from(EVENTS_KEY));
    spell_out(key != NULL && key_type(key) == TYPE_STRING ? key_value_at(key, 0) : text_from(""), news);
}

void store_set_events(struct store_call *call)
{
    struct news wanted = {.out = NULL};
    spell_out(call->arguments[0], &wanted);
    keyspace_put(databases_at(call->databases, KEYSPACE_SETTINGS), text_from(EVENTS_KEY), text_from(wanted.events),
                 false, call->index);
    if (call->news != NULL && call->news->out != NULL) /* not in a trial, which is undone */
        channels_load_events(call->databases, call->news);
    reply_put_simple(call->out, "OK");
}

void store_get_events(struct store_call *call)
{
    struct news saved = {.out = NULL};
    channels_load_events(call->databases, &saved);
    char *letters = saved.events;
    if (strncmp(letters, USUAL_EVENTS, strlen(USUAL_EVENTS)) == 0) {
        letters += strspn(letters, USUAL_EVENTS "n") - 1; /* Redis 7.0 does not show n beside A */
        *letters = 'A';
    }
    reply_put_text(call->out, letters);
}
