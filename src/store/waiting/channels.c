#include "store/waiting/channels.h"

#include <string.h>

#include "base/memo.h"
#include "resp/glob.h"
#include "store/call.h"
#include "store/feature.h"
#include "store/settings.h"
#include "store/waiting/leases.h"

#define STEPS_PER_ITEM  16        /* this many steps of glob_match() count as one visited item */
#define NAMES_STEPS_MAX 200000000 /* for matching the pattern of PUBSUB CHANNELS against all names */

/* Counting receivers may take this many steps at once, which is a second or two. They come back with the cluster's
 * time, about as fast as a thread can take them. So only messages that were logged together use them up. */
#define RECEIVERS_STEPS_MAX    (1000 * 1000 * 1000)
#define RECEIVERS_STEPS_PER_US 512
#define RECEIVERS_STEPS_LEAST  4096 /* for the patterns of each process, even if the steps are used up */

#define PREFIX_MAX 255 /* channels_next_pattern() compares this many bytes */
#define SPECIAL    "*?[\\"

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
    bool only_renews = serial == 0 && call->feature_level >= FEATURE_ANSWERS;
    bool anew = text_u64(arguments[0], REGISTER_ANEW) != 0 && !only_renews;
    struct text name = text_from_u64s(&process, 1);
    struct collection *counts = store_open_new(call, TYPE_HASH);
    *counts = databases_collection(call->databases, TYPE_HASH, keyspace_find(keyspace, name));
    uint64_t newest = count_of(counts, SUBSCRIPTION_KIND_COUNT, text_from(""));
    if ((serial <= newest && !only_renews) || (collection_is_empty(counts) && !anew)) {
        reply_put_integer(call->out, 0);
        return;
    }
    if (anew)
        collection_clear(counts);
    for (size_t i = 1; i + 1 < call->count; i += 2)
        set_count(counts, text_u64(arguments[i + 1], 0), arguments[i], text_u64(arguments[i + 1], 1));
    set_count(counts, SUBSCRIPTION_KIND_COUNT, text_from(""), only_renews ? newest : serial);
    keyspace_put_collection(keyspace, name, counts, true, call->index);
    leases_extend(call, KEYSPACE_SUBSCRIPTIONS, name);
    news_put(call->news, (struct report){.kind = REPORT_SUBSCRIBED, .subject = arguments[0]});
    reply_put_integer(call->out, 1);
}

void store_get_index(struct store_call *call)
{
    const struct key *key = keyspace_find(databases_at(call->databases, KEYSPACE_SUBSCRIPTIONS), call->arguments[0]);
    uint64_t index = databases_moment(call->databases).index;
    mailraft_buffer_put(call->out, key != NULL ? "R" : "N", 1);
    mailraft_buffer_put(call->out, text_from_u64s(&index, 1).bytes, sizeof index);
}

/* ---- The counts of all processes ---- */

struct survey {
    struct store_call *call;
    void (*visit)(struct survey *survey, const struct collection *counts);
    enum subscription_kind kind;
    const struct text *subject; /* a channel; for gather_names() a pattern, or NULL */
    size_t steps;               /* that are left for glob_match() */
    uint64_t sum;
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
    keyspace_walk(databases_at(survey->call->databases, KEYSPACE_SUBSCRIPTIONS), 0, visit_process, survey);
}

static void add_subscribers(struct survey *survey, const struct collection *counts)
{
    survey->sum += count_of(counts, survey->kind, *survey->subject);
}

static bool is_special(uint8_t byte)
{
    return memchr(SPECIAL, byte, sizeof SPECIAL - 1) != NULL;
}

size_t channels_next_pattern(const struct tree *patterns, size_t rank, struct item pattern, struct text string)
{
    uint8_t next[PREFIX_MAX + 1];
    size_t at = 0, end = pattern.name.size < PREFIX_MAX ? pattern.name.size : PREFIX_MAX;
    for (; at < end && !is_special(pattern.name.bytes[at]) && at < string.size &&
           string.bytes[at] == pattern.name.bytes[at];
         at++)
        next[at] = string.bytes[at];
    if (at == end || is_special(pattern.name.bytes[at]) || pattern.name.bytes[at] == UINT8_MAX)
        return rank + 1;
    uint8_t missed = pattern.name.bytes[at];
    next[at] = at < string.size && string.bytes[at] > missed ? string.bytes[at] : UINT8_MAX;
    for (const char *each = SPECIAL; *each != '\0'; each++)
        if (*each > missed && *each < next[at])
            next[at] = (uint8_t)*each;
    tree_seek(patterns, pattern.order, (struct text){next, at + 1}, &rank);
    return rank;
}

static void match_patterns(struct survey *survey, const struct tree *patterns, size_t i, size_t end)
{
    struct tree_reader reader = {.tree = patterns};
    while (i < end && survey->steps > GLOB_VISIT_STEPS) {
        struct item pattern = tree_read(&reader, i);
        survey->steps -= GLOB_VISIT_STEPS;
        if (glob_match(pattern.name, *survey->subject, &survey->steps))
            survey->sum += text_u64(pattern.value, 0);
        i = channels_next_pattern(patterns, i, pattern, *survey->subject);
    }
}

/* Patterns that begin like the channel go first. They are the likeliest to match, and steps may run out. */
static void add_receivers(struct survey *survey, const struct collection *counts)
{
    size_t middle;
    struct text first_byte = {survey->subject->bytes, survey->subject->size > 0};
    tree_seek(&counts->items, SUBSCRIPTION_PATTERN, first_byte, &middle);
    add_subscribers(survey, counts);
    if (survey->steps < RECEIVERS_STEPS_LEAST)
        survey->steps = RECEIVERS_STEPS_LEAST;
    match_patterns(survey, &counts->items, middle, first_of(counts, SUBSCRIPTION_PATTERN + 1));
    match_patterns(survey, &counts->items, first_of(counts, SUBSCRIPTION_PATTERN), middle);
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

static uint64_t count_receivers(struct store_call *call)
{
    bool is_shard = call->op == STORE_SPUBLISH;
    uint64_t earned = (uint64_t)call->time_us * RECEIVERS_STEPS_PER_US, end = earned + RECEIVERS_STEPS_MAX;
    uint64_t matched = call->news != NULL && call->news->matched > earned ? call->news->matched : earned;
    size_t steps = matched < end ? end - matched : 0; /* an entry's time may lie before that of an earlier trial */
    struct survey survey = {.call = call,
                            .visit = is_shard ? add_subscribers : add_receivers,
                            .kind = is_shard ? SUBSCRIPTION_SHARD : SUBSCRIPTION_CHANNEL,
                            .subject = &call->arguments[0],
                            .steps = steps};
    take_survey(&survey);
    if (call->news != NULL && survey.steps < steps)
        call->news->matched = matched + (steps - survey.steps);
    return survey.sum;
}

/* Publishes a message, and counts its receivers. Counting must not fail, because only one node counts, and the others
 * publish anyway. */
void store_publish(struct store_call *call)
{
    enum report_kind kind = call->op == STORE_SPUBLISH ? REPORT_SHARD_MESSAGE : REPORT_MESSAGE;
    if (kind == REPORT_MESSAGE)
        store_count_more(call, 1); /* for finding the patterns */
    news_put(call->news, (struct report){kind, call->arguments[0], call->arguments[1]});
    reply_put_integer(call->out, call->awaited ? (int64_t)count_receivers(call) : 0);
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
    call->visited += (NAMES_STEPS_MAX - survey.steps) / STEPS_PER_ITEM;
    if (survey.steps > 0)
        return survey.names;
    call->has_hit_limit = true;
    store_refuse(call, "the pattern takes too long to match");
    return NULL;
}

static void add_fingerprint(struct survey *survey, const struct collection *counts)
{
    survey->sum += counts->items.tally.fingerprint;
}

/* Several processes may have the same pattern, so counting takes a set of all. It is needed only after a change. */
void store_pubsub_numpat(struct store_call *call)
{
    static struct memo pattern_counts;
    struct survey survey = {.call = call, .visit = add_fingerprint};
    uint64_t count;
    take_survey(&survey);
    if (!memo_get(&pattern_counts, survey.sum, &count)) {
        const struct collection *names = open_names(call, SUBSCRIPTION_PATTERN);
        if (names == NULL)
            return;
        count = collection_count(names);
        memo_put(&pattern_counts, survey.sum, count);
    }
    reply_put_integer(call->out, (int64_t)count);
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

bool channels_ask_for_misses(struct text letters)
{
    return has_letter(letters, 'm');
}

bool channels_are_events(struct text letters)
{
    for (size_t i = 0; i < letters.size; i++)
        if (!has_letter(text_from("A" EVENT_LETTERS), letters.bytes[i]))
            return false;
    return true;
}

void channels_spell_out(struct text letters, struct news *news)
{
    static_assert(sizeof news->events >= sizeof EVENT_LETTERS, "all letters fit");
    size_t size = 0;
    for (const char *each = EVENT_LETTERS; *each != '\0'; each++)
        if (has_letter(letters, *each) || (has_letter(letters, 'A') && strchr(USUAL_EVENTS, *each) != NULL))
            news->events[size++] = *each;
    news->events[size] = '\0';
}

void channels_load_events(const struct databases *databases, struct news *news)
{
    channels_spell_out(setting_load(databases, EVENTS_SETTING).value, news);
}

void channels_follow_events(const struct store_call *call)
{
    if (call->news != NULL && call->news->out != NULL) /* not in a trial, which is undone */
        channels_load_events(call->databases, call->news);
}

const char *channels_show_events(struct text value, struct news *shown)
{
    channels_spell_out(value, shown);
    char *letters = shown->events;
    letters[strcspn(letters, "m")] = '\0'; /* the last letter; clients write back what they read */
    if (strncmp(letters, USUAL_EVENTS, strlen(USUAL_EVENTS)) == 0) {
        letters += strspn(letters, USUAL_EVENTS "n") - 1; /* Redis 7.0 does not show n beside A */
        *letters = 'A';
    }
    return letters;
}

void store_set_events(struct store_call *call)
{
    struct news wanted = {.out = NULL};
    channels_spell_out(call->arguments[0], &wanted);
    if (!setting_set(call, EVENTS_SETTING, text_from(wanted.events)))
        keyspace_put(databases_at(call->databases, KEYSPACE_SETTINGS), text_from(EVENTS_SETTING),
                     text_from(wanted.events), false, call->index);
    channels_follow_events(call);
    reply_put_simple(call->out, "OK");
}

void store_get_events(struct store_call *call)
{
    struct text value = setting_load(call->databases, EVENTS_SETTING).value;
    reply_put_text(call->out, channels_show_events(value, &(struct news){.out = NULL}));
}
