#include "redis/waiting/subscriptions.h"

#include <assert.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/memory.h"
#include "redis/waiting/allowance.h"
#include "redis/waiting/census.h"
#include "redis/commands/acl_check.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/identity.h"
#include "redis/queue/queue.h"
#include "redis/waiting/pattern_index.h"
#include "redis/waiting/tracking.h"

#define STEPS_PER_TELL 100 /* handing a message to a subscriber takes about as long */

#define SKIPPED "it has subscribed, and this node has skipped messages"

/* rueidis subscribes to these two of Sentinel's channels, in this order. Alone, the second is an ordinary one. */
#define SWITCH_MASTER "+switch-master"
#define REBOOT        "+reboot"

static const struct {
    const char *subscribe, *unsubscribe, *message;
} WORDS[SUBSCRIPTION_KIND_COUNT] = {{"subscribe", "unsubscribe", "message"},
                                    {"psubscribe", "punsubscribe", "pmessage"},
                                    {"ssubscribe", "sunsubscribe", "smessage"}};

/* A channel or pattern that has subscribers at this node. */
struct topic {
    LIST_ENTRY(topic) in_all;
    LIST_HEAD(, subscription) subscriptions;
    size_t count;
    size_t registered; /* those of them that have a ticket */
};

struct subscription {
    LIST_ENTRY(subscription) in_topic;
    struct session *session;
    struct login *login; /* a reference: the one that has subscribed */
    uint64_t ticket; /* logged messages are delivered once this is confirmed (census.h); 0: never (see is_registered) */
    uint64_t number; /* with a ticket: of the exchange that confirms it */
    const struct farewell *farewell; /* NULL unless the client has ended it */
};

/* A subscription that the client has ended. PUBLISH counts it until the store has that change, so it hears messages
 * until then. */
struct farewell {
    STAILQ_ENTRY(farewell) in_session;
    struct subscription *subscription;
    uint64_t ticket, number; /* of its end, and of the exchange that confirms the end */
    bool is_resp3;           /* RESET changes the protocol only with its answer */
    enum subscription_kind kind;
    size_t name_size;
    uint8_t name[];
};

/* The trees of the next two structs are sorted by names. Their values are pointers. */
struct subscriptions {
    struct tree names[SUBSCRIPTION_KIND_COUNT]; /* of struct subscription */
    STAILQ_HEAD(, farewell) farewells;          /* the oldest first */
    size_t bytes;                               /* an estimate of the memory of both */
    uint64_t unpassable;                        /* a logged message waits behind the exchanges up to this number */
    struct step_account account;
};

struct audience {
    LIST_HEAD(, topic) all;                      /* for leak checkers, which miss the unaligned pointers in trees */
    struct tree topics[SUBSCRIPTION_KIND_COUNT]; /* of struct topic */
    struct tree pattern_index;                   /* of those that are patterns, once more (pattern_index.h) */
    struct forest forest;                        /* also for the trees of the sessions */
    size_t count;                                /* of all subscriptions */
    struct node_allowance allowance;
    struct mailraft_buffer message; /* for tell() */
    uint64_t told;                  /* how often that was called */
};

/* ---- Who has subscribed to what ---- */

static void *pointer_of(struct item item)
{
    void *pointer;
    memcpy(&pointer, item.value.bytes, sizeof pointer);
    return pointer;
}

static void *find(const struct tree *tree, struct text name)
{
    size_t rank;
    return tree_seek(tree, 0, name, &rank) ? pointer_of(tree_at(tree, rank)) : NULL;
}

/* Adds a name that is absent, and returns its new struct. */
static void *insert(struct audience *audience, struct tree *tree, struct text name, size_t size)
{
    void *pointer = memory_new(size);
    tree_put(&audience->forest, tree, (struct item){0, name, {(const uint8_t *)&pointer, sizeof pointer}});
    return pointer;
}

static void erase(struct audience *audience, struct tree *tree, struct text name)
{
    tree_remove(&audience->forest, tree, 0, name);
    forest_sweep(&audience->forest, SIZE_MAX);
}

/* topic: NULL takes the pattern out. */
static void index_pattern(struct audience *audience, struct text pattern, const struct topic *topic)
{
    struct mailraft_buffer key = {.bytes = NULL};
    pattern_index_put_key(pattern, &key);
    if (topic != NULL)
        tree_put(&audience->forest, &audience->pattern_index,
                 (struct item){0, text_from_buffer(&key), {(const uint8_t *)&topic, sizeof(struct topic *)}});
    else
        erase(audience, &audience->pattern_index, text_from_buffer(&key));
    buffer_fini(&key);
}

size_t subscriptions_count(const struct session *session, enum subscription_kind kind)
{
    return session->subscriptions != NULL ? session->subscriptions->names[kind].tally.count : 0;
}

size_t subscriptions_topic_count(const struct sessions *sessions, enum subscription_kind kind)
{
    return sessions->audience->topics[kind].tally.count;
}

size_t subscriptions_registered(const struct sessions *sessions, enum subscription_kind kind, struct text name)
{
    const struct topic *topic = find(&sessions->audience->topics[kind], name);
    return topic != NULL ? topic->registered : 0;
}

size_t subscriptions_registered_patterns(const struct sessions *sessions)
{
    struct tree_reader reader = {.tree = &sessions->audience->topics[SUBSCRIPTION_PATTERN]};
    size_t count = 0;
    for (size_t i = 0; i < reader.tree->tally.count; i++)
        count += ((const struct topic *)pointer_of(tree_read(&reader, i)))->registered > 0;
    return count;
}

/* Returns the number that a confirmation reports. Shard channels are counted apart from the rest. */
static size_t count_with(const struct session *session, enum subscription_kind kind)
{
    if (kind == SUBSCRIPTION_SHARD)
        return subscriptions_count(session, kind);
    return subscriptions_count(session, SUBSCRIPTION_CHANNEL) + subscriptions_count(session, SUBSCRIPTION_PATTERN);
}

static struct subscription *subscription_of(const struct session *session, enum subscription_kind kind,
                                            struct text name)
{
    return session->subscriptions != NULL ? find(&session->subscriptions->names[kind], name) : NULL;
}

/* Returns whether clients of Sentinel subscribe to this channel or pattern while they look for the leader. */
static bool is_sentinels(struct text name)
{
    static const char *const NAMES[] = {"+switch-master",
                                        "switch-master",
                                        "+slave",
                                        "+sentinel",
                                        "+sdown",
                                        "-sdown",
                                        "[-+]sdown",
                                        "+odown",
                                        "-odown",
                                        "[-+]odown",
                                        "+slave-reconf-done",
                                        "+replica-reconf-done"};
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++)
        if (text_equals_string(name, NAMES[i]))
            return true;
    return false;
}

/* Returns whether a subscription is to hear the messages that clients publish. */
static bool is_registered(const struct session *session, enum subscription_kind kind, struct text name)
{
    if (text_equals_string(name, REBOOT) && subscription_of(session, kind, text_from(SWITCH_MASTER)) != NULL)
        return false;
    return !session->is_sentinel && !is_sentinels(name);
}

static size_t bytes_of(struct text name)
{
    return sizeof(struct subscription) + sizeof(struct topic) + 3 * name.size; /* session, topic and census */
}

static void add(struct session *session, enum subscription_kind kind, struct text name)
{
    struct audience *audience = session->sessions->audience;
    struct topic *topic = find(&audience->topics[kind], name);
    if (topic == NULL) {
        topic = insert(audience, &audience->topics[kind], name, sizeof *topic);
        LIST_INSERT_HEAD(&audience->all, topic, in_all);
        if (kind == SUBSCRIPTION_PATTERN)
            index_pattern(audience, name, topic);
    }
    if (session->subscriptions == NULL) {
        session->subscriptions = memory_new(sizeof *session->subscriptions);
        STAILQ_INIT(&session->subscriptions->farewells);
    }
    struct subscription *added = insert(audience, &session->subscriptions->names[kind], name, sizeof *added);
    added->session = session;
    session->subscriptions->bytes += bytes_of(name);
    if (is_registered(session, kind, name)) {
        added->ticket = census_change(session->sessions, kind, name, topic->registered, topic->registered + 1);
        added->number = queue_current(session)->number;
        topic->registered++;
    }
    LIST_INSERT_HEAD(&topic->subscriptions, added, in_topic);
    topic->count++;
    audience->count++;
}

static struct text name_of(const struct farewell *farewell)
{
    return (struct text){farewell->name, farewell->name_size};
}

/* Frees a subscription that is about to leave the session's tree, or has left it. */
static void free_subscription(struct subscription *subscription, enum subscription_kind kind, struct text name)
{
    struct audience *audience = subscription->session->sessions->audience;
    struct topic *topic = find(&audience->topics[kind], name);
    subscription->session->subscriptions->bytes -= bytes_of(name);
    identity_release(subscription->login);
    LIST_REMOVE(subscription, in_topic);
    memory_free(subscription);
    audience->count--;
    if (--topic->count > 0)
        return;
    LIST_REMOVE(topic, in_all);
    memory_free(topic);
    if (kind == SUBSCRIPTION_PATTERN)
        index_pattern(audience, name, NULL);
    erase(audience, &audience->topics[kind], name);
}

static void free_if_empty(struct session *session)
{
    if (count_with(session, SUBSCRIPTION_CHANNEL) + count_with(session, SUBSCRIPTION_SHARD) > 0 ||
        !STAILQ_EMPTY(&session->subscriptions->farewells))
        return;
    memory_free(session->subscriptions);
    session->subscriptions = NULL;
}

static void add_farewell(struct subscription *subscription, enum subscription_kind kind, struct text name,
                         uint64_t ticket)
{
    struct session *session = subscription->session;
    struct farewell *farewell = memory_new(sizeof *farewell + name.size);
    *farewell = (struct farewell){.subscription = subscription,
                                  .ticket = ticket,
                                  .number = queue_current(session)->number,
                                  .is_resp3 = session_is_resp3(session),
                                  .kind = kind,
                                  .name_size = name.size};
    if (name.size > 0)
        memcpy(farewell->name, name.bytes, name.size);
    subscription->farewell = farewell;
    STAILQ_INSERT_TAIL(&session->subscriptions->farewells, farewell, in_session);
}

/* Frees the subscriptions that the exchanges up to this number have ended. */
static void end_farewells(struct session *session, uint64_t number)
{
    struct farewell *first;
    if (session->subscriptions == NULL)
        return;
    while ((first = STAILQ_FIRST(&session->subscriptions->farewells)) != NULL && first->number <= number) {
        STAILQ_REMOVE_HEAD(&session->subscriptions->farewells, in_session);
        free_subscription(first->subscription, first->kind, name_of(first));
        memory_free(first);
    }
    free_if_empty(session);
}

/* Ends a subscription if it exists. The name may be borrowed from the session's tree. is_confirmed: the present command
 * is going to wait for the ticket. */
static void take_out(struct session *session, enum subscription_kind kind, struct text name, bool is_confirmed)
{
    struct audience *audience = session->sessions->audience;
    struct subscription *subscription = subscription_of(session, kind, name);
    if (subscription == NULL)
        return;
    struct topic *topic = find(&audience->topics[kind], name);
    uint64_t ticket = 0;
    if (subscription->ticket != 0) {
        ticket = census_change(session->sessions, kind, name, topic->registered, topic->registered - 1);
        topic->registered--;
    }
    if (ticket != 0 && is_confirmed)
        add_farewell(subscription, kind, name, ticket);
    else
        free_subscription(subscription, kind, name);
    erase(audience, &session->subscriptions->names[kind], name);
    free_if_empty(session);
}

static void take_out_all(struct session *session, bool is_confirmed)
{
    for (enum subscription_kind kind = 0; kind < SUBSCRIPTION_KIND_COUNT; kind++)
        while (subscriptions_count(session, kind) > 0)
            take_out(session, kind, tree_at(&session->subscriptions->names[kind], 0).name, is_confirmed);
}

void subscriptions_reset(struct session *session)
{
    take_out_all(session, true);
}

void subscriptions_forget(struct session *session)
{
    take_out_all(session, false);
    end_farewells(session, UINT64_MAX);
}

static bool is_allowed(const struct subscription *subscription, enum subscription_kind kind, struct text name,
                       const struct account *changed, right_check *allows)
{
    return allows(changed, subscription->login, (struct text[]){text_from(WORDS[kind].subscribe), name}, 2);
}

bool subscriptions_are_allowed(const struct session *session, const struct account *changed, right_check *allows)
{
    for (enum subscription_kind kind = 0; kind < SUBSCRIPTION_KIND_COUNT; kind++)
        for (size_t i = 0; i < subscriptions_count(session, kind); i++) {
            struct item item = tree_at(&session->subscriptions->names[kind], i);
            if (!is_allowed(pointer_of(item), kind, item.name, changed, allows))
                return false;
        }
    const struct farewell *farewell;
    if (session->subscriptions == NULL)
        return true;
    STAILQ_FOREACH (farewell, &session->subscriptions->farewells, in_session)
        if (!is_allowed(farewell->subscription, farewell->kind, name_of(farewell), changed, allows))
            return false;
    return true;
}

static void recount(struct sessions *sessions)
{
    for (enum subscription_kind kind = 0; kind < SUBSCRIPTION_KIND_COUNT; kind++)
        for (size_t i = 0; i < subscriptions_topic_count(sessions, kind); i++) {
            struct item item = tree_at(&sessions->audience->topics[kind], i);
            const struct topic *topic = pointer_of(item);
            if (topic->registered > 0)
                census_change(sessions, kind, item.name, 0, topic->registered);
        }
}

void subscriptions_init(struct sessions *sessions)
{
    sessions->audience = memory_new(sizeof *sessions->audience);
    census_init(sessions, recount, end_farewells);
}

void subscriptions_fini(struct sessions *sessions)
{
    census_fini(sessions);
    forest_fini(&sessions->audience->forest);
    buffer_fini(&sessions->audience->message);
    memory_free(sessions->audience);
}

/* ---- The commands ---- */

/* Puts the head of a message to a subscriber. RESP3 marks it as different from an answer. */
static void put_head(struct mailraft_buffer *out, bool is_resp3, int count, const char *word)
{
    const char head[] = {is_resp3 ? '>' : '*', (char)('0' + count), '\r', '\n'};
    mailraft_buffer_put(out, head, sizeof head);
    reply_put_text(out, word);
}

/* Confirms that a subscription has begun or ended. name: NULL if there was nothing to unsubscribe from. */
static void confirm(struct session *session, const char *command, const struct text *name, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    put_head(reply, session_is_resp3(session), 3, command);
    if (name != NULL)
        reply_put_bulk(reply, name->bytes, name->size);
    else
        reply_put_null(reply, session_is_resp3(session));
    reply_put_integer(reply, (int64_t)count);
}

/* Returns what a command subscribes to or unsubscribes from, or SUBSCRIPTION_KIND_COUNT for any other command. */
static enum subscription_kind kind_of(struct text command)
{
    enum subscription_kind kind = 0;
    while (kind < SUBSCRIPTION_KIND_COUNT && !text_is(command, WORDS[kind].subscribe) &&
           !text_is(command, WORDS[kind].unsubscribe))
        kind++;
    return kind;
}

/* Returns whether the session may subscribe to these names. It must leave as much memory free as it then has, so that
 * one client never uses up what the others need. */
static bool has_room(const struct session *session, enum subscription_kind kind, const struct text *names, size_t count)
{
    const struct audience *audience = session->sessions->audience;
    size_t added = 0, own = session->subscriptions != NULL ? session->subscriptions->bytes : 0;
    for (size_t i = 0; i < count; i++) {
        if (names[i].size > census_name_bytes_max(session->sessions))
            return false;
        added += subscription_of(session, kind, names[i]) == NULL ? bytes_of(names[i]) : 0;
    }
    size_t all = audience->forest.bytes + session->sessions->census->forest.bytes +
                 audience->count * (sizeof(struct subscription) + sizeof(struct topic));
    return added == 0 || (all + added) + (own + added) <= session->sessions->settings.subscription_bytes_max;
}

static void subscribe(struct session *session, enum subscription_kind kind, const struct text *names, size_t count)
{
    if (!has_room(session, kind, names, count)) {
        reply_put_error(session_reply(session), "ERR too many subscriptions, or the name is too long");
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (subscription_of(session, kind, names[i]) == NULL)
            add(session, kind, names[i]);
        identity_hold(session, &subscription_of(session, kind, names[i])->login);
        confirm(session, WORDS[kind].subscribe, &names[i], count_with(session, kind));
    }
}

static void unsubscribe_all(struct session *session, enum subscription_kind kind)
{
    if (subscriptions_count(session, kind) == 0)
        confirm(session, WORDS[kind].unsubscribe, NULL, count_with(session, kind));
    while (subscriptions_count(session, kind) > 0) {
        struct text name = tree_at(&session->subscriptions->names[kind], 0).name;
        confirm(session, WORDS[kind].unsubscribe, &name, count_with(session, kind) - 1);
        take_out(session, kind, name, true);
    }
}

static void unsubscribe(struct session *session, enum subscription_kind kind, const struct text *names, size_t count)
{
    if (count == 0)
        unsubscribe_all(session, kind);
    for (size_t i = 0; i < count; i++) {
        take_out(session, kind, names[i], true);
        confirm(session, WORDS[kind].unsubscribe, &names[i], count_with(session, kind));
    }
}

/* Lets the confirmations pass CLIENT REPLY, because in Redis they are pushes. The answer of a transaction stays silent,
 * so they go behind it. */
static void unsilence(struct session *session)
{
    struct mailraft_buffer *copy = &session->sessions->audience->message;
    if (session->current == NULL)
        queue_current(session)->state = EXCHANGE_ANSWERED;
    if (session->command->run == run_subscription) {
        session->current->silent = false;
        return;
    }
    buffer_clear(copy);
    mailraft_buffer_put(copy, session_reply(session)->bytes, session_reply(session)->size);
    if (!queue_push(session, copy))
        session_disconnect(session, "too many messages wait behind its commands or answers");
}

void run_subscription(struct session *session, const struct text *arguments, size_t count)
{
    enum subscription_kind kind = kind_of(arguments[0]);
    uint64_t issued = session->sessions->census->issued;
    assert(kind < SUBSCRIPTION_KIND_COUNT);
    if (text_is(arguments[0], WORDS[kind].subscribe))
        subscribe(session, kind, arguments + 1, count - 1);
    else
        unsubscribe(session, kind, arguments + 1, count - 1);
    if (session->sessions->census->issued != issued)
        census_await(session);
    bool is_silent = session->current != NULL ? session->current->silent : session->reply_mode != REPLY_ON;
    if (is_silent && session_reply(session)->bytes[0] != '-')
        unsilence(session);
}

bool subscriptions_name_only_sentinel(const struct text *words, size_t count)
{
    for (size_t i = 1; i < count; i++)
        if (!is_sentinels(words[i]) &&
            !(text_equals_string(words[i], REBOOT) && text_equals_string(words[i - 1], SWITCH_MASTER)))
            return false;
    return true;
}

bool subscriptions_delay(struct session *session, struct text command)
{
    bool is_subscription = command.size >= strlen("subscribe") && kind_of(command) < SUBSCRIPTION_KIND_COUNT;
    if (is_subscription && session->subscribing == NULL)
        session->blocking = STAILQ_FIRST(&session->queue.exchanges);
    else if (!is_subscription)
        session->blocking = session->subscribing;
    if (session->blocking == NULL && session->subscriptions != NULL && text_is(command, "reset"))
        session->blocking = STAILQ_FIRST(&session->queue.exchanges); /* it ends subscriptions, too */
    return session->blocking != NULL;
}

bool subscriptions_allow(struct session *session, const struct command *command)
{
    if (session->subscriptions == NULL || session_is_resp3(session) || command->run == run_subscription ||
        (command->flags & CMD_SUBSCRIBED) != 0)
        return true;
    reply_put_error(session_reply(session),
                    "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
                    "in this context",
                    command->name);
    return false;
}

/* ---- Gaps ---- */

static bool hears_log(const struct subscription *subscription)
{
    uint64_t confirmed = subscription->session->sessions->census->confirmed;
    return subscription->ticket != 0 && subscription->ticket <= confirmed &&
           (subscription->farewell == NULL || subscription->farewell->ticket > confirmed);
}

static void disconnect_all(struct sessions *sessions, uint64_t last_ticket, const char *reason)
{
    if (last_ticket == 0)
        return;
    for (enum subscription_kind kind = 0; kind < SUBSCRIPTION_KIND_COUNT; kind++)
        for (size_t i = 0; i < subscriptions_topic_count(sessions, kind); i++) {
            const struct topic *topic = pointer_of(tree_at(&sessions->audience->topics[kind], i));
            const struct subscription *each;
            LIST_FOREACH (each, &topic->subscriptions, in_topic)
                if (each->ticket != 0 && each->ticket <= last_ticket && !each->session->closing)
                    session_disconnect(each->session, reason);
        }
}

int64_t subscriptions_due_us(const struct sessions *sessions)
{
    return sessions->census->overdue_us;
}

void subscriptions_time_out(struct sessions *sessions, int64_t now_us)
{
    if (!census_gives_up(sessions, now_us))
        return;
    if (!census_awaits_applier(sessions, now_us))
        disconnect_all(sessions, sessions->census->confirmed, "it has subscribed, and no messages reach this node");
    tracking_invalidate_all(sessions); /* a late invalidation leaves a cache stale, too */
}

/* ---- Messages ---- */

struct delivery {
    struct text channel, body;
    bool is_logged; /* otherwise this node publishes it by itself */
};

/* A relay that subscribes to all channels expects only what applications publish. But with PRESENT_REPLICAS, Lettuce
 * needs Sentinel's events for such a pattern. */
static bool hears_events(const struct session *session, enum subscription_kind kind, struct text name)
{
    return kind != SUBSCRIPTION_PATTERN || is_sentinels(name) || session->is_sentinel ||
           session->sessions->settings.present_as == PRESENT_REPLICAS;
}

/* Returns whether a message is a keyspace event of a database that the subscription's user may not see. */
static bool is_hidden(const struct subscription *subscription, enum subscription_kind kind, struct text name,
                      struct text channel)
{
    if (!text_begins(channel, "__keyspace@") && !text_begins(channel, "__keyevent@"))
        return false;
    const struct acl_user *user = subscription->login->account->user;
    unsigned database;
    text_take_until(&channel, '@');
    return acl_user_has_database_rule(user) && command_read_database(text_take_until(&channel, '_'), &database) &&
           !acl_databases_have(acl_databases_heard(user, name, kind == SUBSCRIPTION_PATTERN), database);
}

static bool is_for(const struct delivery *delivery, const struct subscription *subscription)
{
    return !subscription->session->closing &&
           (delivery->is_logged ? hears_log(subscription) : subscription->farewell == NULL);
}

/* Returns the answer that a logged message must precede, or NULL. The message is older than every change that still
 * waits for its ticket. But it passes neither the confirmation of its own subscription nor an earlier message. That can
 * only be in question for a transaction, which confirms several changes in one answer. */
static const struct exchange *find_later_change(const struct subscription *subscription)
{
    struct session *session = subscription->session;
    struct subscriptions *own = session->subscriptions;
    if (session->subscribing == NULL)
        return NULL;
    const struct exchange *change = STAILQ_FIRST(&session->queue.exchanges);
    while (change->needs != NEEDS_TICKET)
        change = STAILQ_NEXT(change, in_queue);
    if (change->number > subscription->number && change->number > own->unpassable)
        return change;
    own->unpassable = change->number;
    return NULL;
}

static void tell(const struct subscription *subscription, enum subscription_kind kind, struct text name,
                 const struct delivery *delivery)
{
    struct session *session = subscription->session;
    const struct farewell *farewell = subscription->farewell;
    const struct exchange *next = delivery->is_logged ? find_later_change(subscription) : NULL;
    bool is_resp3 = farewell != NULL ? farewell->is_resp3 : session_is_resp3(session);
    if (farewell != NULL && next == NULL && !is_resp3) /* behind the confirmation, it would pass for an answer */
        return;
    struct mailraft_buffer *out = &session->sessions->audience->message;
    session->sessions->audience->told++;
    buffer_clear(out);
    put_head(out, is_resp3, kind == SUBSCRIPTION_PATTERN ? 4 : 3, WORDS[kind].message);
    if (kind == SUBSCRIPTION_PATTERN)
        reply_put_bulk(out, name.bytes, name.size);
    reply_put_bulk(out, delivery->channel.bytes, delivery->channel.size);
    reply_put_bulk(out, delivery->body.bytes, delivery->body.size);
    if (!queue_push_before(session, out, next))
        session_disconnect(session, "too many messages wait behind its commands or answers");
}

static void tell_all(const struct topic *topic, enum subscription_kind kind, struct text name,
                     const struct delivery *delivery)
{
    const struct subscription *each;
    LIST_FOREACH (each, &topic->subscriptions, in_topic)
        if (is_for(delivery, each) && (delivery->is_logged || hears_events(each->session, kind, name)) &&
            !is_hidden(each, kind, name, delivery->channel))
            tell(each, kind, name, delivery);
}

static void disconnect_costly(struct session *session)
{
    if (!session->closing)
        session_disconnect(session, "its patterns take too long to match");
}

/* Delivers a message if a pattern matches. The pattern's newest subscriber pays for the match. If it cannot, it is
 * disconnected, and the next one pays. Returns whether all that were asked could pay. */
static bool deliver_by_pattern(struct node_allowance *allowance, struct item pattern, const struct delivery *delivery)
{
    const struct topic *topic = pointer_of(pattern);
    const struct subscription *payer = LIST_FIRST(&topic->subscriptions);
    bool matches = false;
    for (; payer != NULL; payer = LIST_NEXT(payer, in_topic)) {
        struct step_account *account = &payer->session->subscriptions->account;
        if (allowance_match(allowance, account, pattern.name, delivery->channel, &matches))
            break;
        disconnect_costly(payer->session);
    }
    if (matches)
        tell_all(topic, SUBSCRIPTION_PATTERN, pattern.name, delivery);
    return payer == LIST_FIRST(&topic->subscriptions);
}

/* Disconnects the session with this account, which may be NULL. Ends the subscriptions of all closing sessions, so that
 * the next messages do not meet their patterns. */
static void shed(struct sessions *sessions, const struct step_account *costliest)
{
    struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        if (session->subscriptions != NULL && &session->subscriptions->account == costliest)
            disconnect_costly(session);
        if (session->closing)
            subscriptions_forget(session);
    }
}

static void deliver(struct sessions *sessions, enum subscription_kind kind, const struct delivery *delivery)
{
    const struct topic *topic = find(&sessions->audience->topics[kind], delivery->channel);
    if (topic != NULL)
        tell_all(topic, kind, delivery->channel, delivery);
    const struct tree *patterns = &sessions->audience->pattern_index;
    if (kind == SUBSCRIPTION_SHARD || patterns->tally.count == 0)
        return;
    struct tree_reader reader = {.tree = patterns};
    struct node_allowance *allowance = &sessions->audience->allowance;
    bool is_paid = true;
    allowance_begin(allowance, delivery->channel, clock_now_us());
    for (size_t i = 0; i < patterns->tally.count;) {
        struct item key = tree_read(&reader, i);
        is_paid &=
            deliver_by_pattern(allowance, (struct item){0, pattern_index_pattern(key.name), key.value}, delivery);
        i = pattern_index_next(patterns, i, key.name, delivery->channel);
    }
    const struct step_account *costliest = allowance_end(allowance, clock_now_us());
    if (!is_paid || costliest != NULL)
        shed(sessions, costliest);
}

uint64_t subscriptions_take_report(struct sessions *sessions, const struct report *report)
{
    const struct audience *audience = sessions->audience;
    uint64_t before = audience->allowance.taken + audience->told * STEPS_PER_TELL;
    struct delivery delivery = {report->subject, report->body, true};
    if (report->kind == REPORT_SUBSCRIBED)
        disconnect_all(sessions, census_find_gap(sessions, report->subject), SKIPPED);
    if (report->kind == REPORT_MESSAGE)
        deliver(sessions, SUBSCRIPTION_CHANNEL, &delivery);
    else if (report->kind == REPORT_SHARD_MESSAGE)
        deliver(sessions, SUBSCRIPTION_SHARD, &delivery);
    else if (report->kind == REPORT_SUBSCRIBED)
        census_take_report(sessions, report->subject);
    else if (report->kind == REPORT_GAP)
        disconnect_all(sessions, census_take_gap(sessions), SKIPPED);
    return audience->allowance.taken + audience->told * STEPS_PER_TELL - before;
}

/* ---- This node's own messages ---- */

void subscriptions_publish(struct sessions *sessions, const char *channel, const char *body)
{
    deliver(sessions, SUBSCRIPTION_CHANNEL, &(struct delivery){text_from(channel), text_from(body), false});
}

void subscriptions_publish_without_patterns(struct sessions *sessions, const char *channel, const char *body)
{
    const struct topic *topic = find(&sessions->audience->topics[SUBSCRIPTION_CHANNEL], text_from(channel));
    if (topic != NULL)
        tell_all(topic, SUBSCRIPTION_CHANNEL, text_from(channel),
                 &(struct delivery){text_from(channel), text_from(body), false});
}
