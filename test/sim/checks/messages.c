#include "sim/checks/messages.h"

#include <assert.h>
#include <stdlib.h>

#include "sim/checks/queues.h"
#include "store/news.h"

#define MESSAGES_MAX 8192

const char *const MESSAGES_TOPIC_NAMES[MESSAGES_TOPICS] = {"news:0", "news:1", "news:2", "news:*", "news:[01]"};
static const unsigned CHANNELS_OF[MESSAGES_TOPICS] = {1, 2, 4, 7, 3}; /* one bit for each channel that matches */

struct sent {
    int channel;
    int place; /* 0: it is not in the order */
    bool is_refused;
    raft_index answered_index; /* the last committed entry when it was answered; 0: it was not */
    int earlier;               /* if it is answered: the message that its publisher was answered before; 0: none */
};

struct messages {
    struct sim *sim;
    struct sent sent[MESSAGES_MAX + 1]; /* by number */
    int order[MESSAGES_MAX + 1];        /* numbers, by place */
    int sent_count, count;
};

struct messages *messages_new(struct sim *sim)
{
    struct messages *messages = calloc(1, sizeof *messages);

    assert(messages != NULL);
    messages->sim = sim;
    return messages;
}

/* ---- The order ---- */

static void check_refusal(const struct messages *messages, int number)
{
    if (messages->sent[number].is_refused && messages->sent[number].place != 0)
        sim_fail("message %d is refused, but published", number);
}

/* A script's message may be answered before any node has applied its entry. */
static void check_order(const struct messages *messages, int number)
{
    const struct sent *sent = &messages->sent[number];
    int earlier_place = messages->sent[sent->earlier].place;

    if (sent->place != 0 && sent->earlier != 0 && (earlier_place == 0 || earlier_place > sent->place))
        sim_fail("message %d has overtaken message %d of the same publisher", number, sent->earlier);
}

static void follow_message(struct messages *messages, struct text body)
{
    char digits[8];

    snprintf(digits, sizeof digits, "%.*s", (int)body.size, (const char *)body.bytes);
    int number = atoi(digits);

    if (number < 1 || number > messages->sent_count)
        sim_fail("a message is published that no client has sent");
    if (messages->sent[number].place != 0)
        sim_fail("message %d is published twice", number);
    if (messages->sent[number].answered_index != 0 &&
        messages->sent[number].answered_index < queues_index(messages->sim->queues))
        sim_fail("message %d is answered before it is committed", number);
    messages->sent[number].place = ++messages->count;
    messages->order[messages->count] = number;
    sim_trace(messages->sim, "message %d has place %d in the order", number, messages->count);
    check_refusal(messages, number);
    check_order(messages, number);
}

void messages_follow(struct messages *messages, struct text news)
{
    for (struct report report; news_take(&news, &report);)
        if (report.kind == REPORT_MESSAGE && text_begins(report.subject, "news:")) /* tenants have others */
            follow_message(messages, report.body);
}

int messages_count(const struct messages *messages)
{
    return messages->count;
}

/* ---- Publishers ---- */

bool messages_have_room(const struct messages *messages, int count)
{
    return messages->sent_count + count <= MESSAGES_MAX;
}

int messages_begin(struct messages *messages, int channel)
{
    assert(messages_have_room(messages, 1));
    messages->sent[++messages->sent_count].channel = channel;
    return messages->sent_count;
}

void messages_answered(struct messages *messages, int number, int earlier)
{
    messages->sent[number].answered_index = messages->sim->chosen_count;
    messages->sent[number].earlier = earlier;
    check_order(messages, number);
}

void messages_check_published(const struct messages *messages)
{
    for (int number = 1; number <= messages->sent_count; number++)
        if (messages->sent[number].answered_index != 0 && messages->sent[number].place == 0)
            sim_fail("message %d is answered, but not published", number);
}

void messages_refused(struct messages *messages, int number)
{
    messages->sent[number].is_refused = true;
    check_refusal(messages, number);
}

/* ---- Subscribers ---- */

static bool matches(const struct messages *messages, int topic, int number)
{
    return (CHANNELS_OF[topic] >> messages->sent[number].channel & 1) != 0;
}

void messages_subscribed(const struct messages *messages, struct hearer *hearer, int topic, int count_before,
                         int chaser)
{
    struct hearing *hearing = &hearer->topics[topic];

    if (hearing->is_confirmed)
        return;
    hearing->is_confirmed = true;
    hearing->due_place = messages->sent[chaser].place != 0 ? messages->sent[chaser].place : messages->count + 1;
    if (hearing->first_place <= count_before)
        hearing->first_place = count_before + 1;
}

/* Returns the first message before a place that a subscription still has to hear, or 0. */
static int find_due(const struct messages *messages, const struct hearer *hearer, int topic, int end_place)
{
    for (int place = hearer->topics[topic].due_place; place < end_place; place++)
        if (matches(messages, topic, messages->order[place]))
            return messages->order[place];
    return 0;
}

void messages_unsubscribed(const struct messages *messages, struct hearer *hearer, int topic, int count_before)
{
    struct hearing *hearing = &hearer->topics[topic];
    int missed = hearing->is_confirmed ? find_due(messages, hearer, topic, count_before + 1) : 0;

    if (missed != 0)
        sim_fail("the end of a subscription overtakes message %d", missed);
    hearing->is_confirmed = false;
    hearing->leaving--;
}

/* Like find_due(), for all subscriptions that the client has not asked to end. */
static int find_any_due(const struct messages *messages, const struct hearer *hearer, int end_place)
{
    int number = 0;

    for (int topic = 0; topic < MESSAGES_TOPICS && number == 0; topic++)
        if (hearer->topics[topic].is_confirmed && hearer->topics[topic].leaving == 0)
            number = find_due(messages, hearer, topic, end_place);
    return number;
}

void messages_heard(const struct messages *messages, struct hearer *hearer, int topic, int channel, int number)
{
    struct hearing *hearing = &hearer->topics[topic];

    if (number < 1 || number > messages->sent_count || messages->sent[number].place == 0 ||
        messages->sent[number].channel != channel)
        sim_fail("a subscriber hears message %d, which was not published in that channel", number);
    if (!hearing->is_confirmed || !matches(messages, topic, number))
        sim_fail("a subscriber hears message %d without a subscription", number);
    int place = messages->sent[number].place, missed = find_due(messages, hearer, topic, place);

    if (place < hearer->last_place)
        sim_fail("a subscriber hears message %d after message %d", number, messages->order[hearer->last_place]);
    if (place < hearing->first_place)
        sim_fail("a subscriber hears message %d twice, or although it is older than the subscription", number);
    if (missed != 0 || (missed = find_any_due(messages, hearer, place)) != 0)
        sim_fail("a subscriber hears message %d, but has missed message %d", number, missed);
    hearer->last_place = place;
    hearing->first_place = hearing->due_place = place + 1;
}

int messages_find_unheard(const struct messages *messages, const struct hearer *hearer)
{
    return find_any_due(messages, hearer, messages->count + 1);
}

int messages_count_copies(const struct messages *messages, const struct hearer *hearer, int number)
{
    int count = 0;

    for (int topic = 0; topic < MESSAGES_TOPICS; topic++)
        count += hearer->topics[topic].is_confirmed && matches(messages, topic, number);
    return count;
}
