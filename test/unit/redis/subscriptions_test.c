#include "redis/waiting/subscriptions.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/waiting/census.h"
#include "redis/queue/errand.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/beside_redis.h"

#define MEMORY_BYTES (256 * 1024 * 1024)
#define MESSAGE      "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n"

/* A store that answers the sessions at once, after serve(). */
static struct store *store;
static struct mailraft_entry last;
static struct mailraft_buffer logged; /* the command of that entry */

static void hand_over(struct letter *letter)
{
    sessions_calls(desk_sessions()).letter(desk_sessions(), letter);
}

/* Ends rounds until no news wait. */
static void pass_backlog(void)
{
    while (desk_sessions()->news.first != NULL)
        sessions_calls(desk_sessions()).gathered(desk_sessions());
}

static enum outcome execute(const struct letter *request, struct mailraft_buffer *answer, struct mailraft_buffer *news)
{
    struct mailraft_machine machine = store_machine(store);
    struct mailraft_proposal proposal = {.request = request->request.bytes,
                                         .size = request->request.size,
                                         .memory_bytes_max = MEMORY_BYTES,
                                         .feature_level = last.feature_level,
                                         .random = {[8] = 1}};
    if (request->kind == LETTER_READ) {
        machine.read(store, proposal.request, proposal.size, last.time_us, answer);
        return OUTCOME_READ;
    }
    buffer_clear(&logged);
    if (!machine.prepare(store, &proposal, &logged)) {
        mailraft_buffer_put(answer, logged.bytes, logged.size);
        return OUTCOME_REFUSED;
    }
    struct mailraft_standing standing;
    struct mailraft_error err;
    last.index++;
    last.command = logged.bytes;
    last.size = logged.size;
    last.reply = answer;
    last.news = news;
    cr_assert(machine.apply(store, &(const struct mailraft_entry *){&last}, 1, &standing, &err));
    return OUTCOME_APPLIED;
}

/* Hands the news over before the reply, as it may happen at a follower. */
static void answer_all(void *context, struct letter_list *requests)
{
    (void)context;
    for (struct letter *request; (request = letter_list_take(requests)) != NULL; letter_free(request)) {
        struct letter *reply = letter_new(LETTER_REPLY), *news = letter_new(LETTER_NEWS);
        cr_assert_leq(request->request.size, desk_sessions()->settings.request_bytes_max);
        reply->number = request->proposer.number;
        reply->reply.outcome = execute(request, &reply->reply.bytes, &news->news);
        if (news->news.size > 0)
            hand_over(news);
        else
            letter_free(news);
        hand_over(reply);
        errands_send(desk_sessions());
    }
}

static void serve(uint32_t level)
{
    last.feature_level = level;
    desk_sessions()->ask = answer_all;
    desk_tells(&(struct status){.view = 1, .open = true, .role = "FOLLOWER", .leader_id = 2, .feature_level = level});
}

static void renew(void)
{
    errand_want(&desk_sessions()->errands[ERRAND_SUBSCRIPTIONS], 0);
    desk_pass(0);
}

static void finish(void)
{
    desk_close();
    store_free(store);
    buffer_fini(&logged);
}

static void prepare(void)
{
    desk_open_unconnected();
    store = store_new(MEMORY_BYTES, FEATURE_HIGHEST);
    struct members *members = &desk_sessions()->settings.members;
    members->count = 3;
    for (int i = 0; i < 3; i++)
        members->list[i] = (struct member){.id = i + 1, .client = {"10.0.0.1", (uint16_t)(6401 + i)}};
}

TestSuite(subscriptions, .init = prepare, .fini = finish, .timeout = 60);

static void lead(uint64_t view, raft_id leader_id)
{
    desk_tells(&(struct status){.view = view, .open = leader_id != NO_ONE, .role = "FOLLOWER", .leader_id = leader_id});
}

static struct client *subscriber(const char *lines)
{
    struct client *client = client_open();
    client_says(client, lines);
    client_hears(client);
    return client;
}

/* ---- The commands ---- */

Test(subscriptions, each_subscription_is_confirmed_with_how_many_there_are)
{
    serve(FEATURE_SERVED);
    cr_assert_str_eq(desk_answers("SUBSCRIBE a b a\r\nPSUBSCRIBE c*\r\n"),
                     "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n"
                     "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:2\r\n*3\r\n$10\r\npsubscribe\r\n$2\r\nc*\r\n:3\r\n");
    cr_assert_str_eq(strstr(desk_answers("HELLO 3\r\nSUBSCRIBE a\r\n"), ">"),
                     ">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
}

Test(subscriptions, many_pipelined_subscriptions_share_entries)
{
    struct mailraft_buffer lines = {.bytes = NULL};
    struct client *client = client_open();
    serve(FEATURE_SERVED);
    for (int i = 0; i < 10000; i++)
        buffer_print(&lines, "PSUBSCRIBE c%d\r\n", i);
    client_says_bytes(client, lines.bytes, lines.size);
    buffer_fini(&lines);
    cr_assert_not_null(strstr(client_hears(client), ":10000\r\n"));
    cr_assert_lt(last.index, UINT64_C(500));
    cr_assert_str_eq(desk_answers("PUBSUB NUMPAT\r\n"), ":10000\r\n");
    client_close(client);
    cr_assert_str_eq(desk_answers("PUBSUB NUMPAT\r\n"), ":0\r\n");
}

Test(subscriptions, a_name_must_fit_into_a_registration)
{
    char line[DESK_REQUEST_MAX];
    snprintf(line, sizeof line, "SUBSCRIBE a %0*d\r\n", DESK_REQUEST_MAX / 2 + 1, 0);
    cr_assert_str_eq(desk_answers(line), "-ERR too many subscriptions, or the name is too long\r\n");
}

Test(subscriptions, subscribers_are_answered_as_in_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    real_redis_start(&redis);
    serve(FEATURE_SERVED);
    assert_same_as_redis(&redis,
                         "SUBSCRIBE a b a\r\nGET x\r\nPING\r\nPING hi\r\nPING a b\r\nCLIENT INFO\r\n"
                         "PSUBSCRIBE n*\r\nPUNSUBSCRIBE x y\r\nUNSUBSCRIBE a\r\nSUBSCRIBE\r\nNOSUCH\r\nRESET\r\n"
                         "PING\r\nUNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nUNSUBSCRIBE a\r\n");
    assert_same_as_redis(&redis, "SUBSCRIBE a\r\nPSUBSCRIBE b\r\nUNSUBSCRIBE\r\nPING\r\nPUNSUBSCRIBE\r\nPING\r\n");
    assert_same_as_redis(&redis, "HELLO 3\r\nSUBSCRIBE a\r\nPING\r\nECHO a\r\nUNSUBSCRIBE\r\nUNSUBSCRIBE\r\n");
    assert_same_as_redis(&redis, "SUBSCRIBE a\r\nSSUBSCRIBE a b\r\nUNSUBSCRIBE\r\nGET a\r\nSUNSUBSCRIBE b c\r\n"
                                 "SUNSUBSCRIBE\r\nSUNSUBSCRIBE\r\nMULTI\r\nSUBSCRIBE a\r\nUNSUBSCRIBE\r\nEXEC\r\n");
    assert_same_as_redis(&redis, "HELLO 3\r\nSUBSCRIBE a\r\nPSUBSCRIBE b* c\r\nSSUBSCRIBE d\r\nPUBSUB CHANNELS\r\n"
                                 "PUBSUB CHANNELS b*\r\nPUBSUB channels a b\r\nPUBSUB NUMPAT\r\nPUBSUB NUMSUB\r\n"
                                 "PUBSUB NUMSUB a c d\r\nPUBSUB SHARDCHANNELS ?\r\nPUBSUB SHARDNUMSUB a d\r\n"
                                 "PUBLISH d x\r\nSPUBLISH c x\r\nUNSUBSCRIBE\r\nPUBSUB NUMSUB a\r\n");
    assert_same_as_redis(&redis, "HELLO 3\r\nCLIENT REPLY OFF\r\nSUBSCRIBE a b\r\nPING\r\nSUBSCRIBE\r\nPUNSUBSCRIBE\r\n"
                                 "MULTI\r\nPSUBSCRIBE c\r\nEXEC\r\nCLIENT REPLY ON\r\nCLIENT REPLY SKIP\r\n"
                                 "UNSUBSCRIBE a\r\nPING\r\nCLIENT REPLY OFF\r\nRESET\r\n");
    real_redis_stop(&redis);
}

Test(subscriptions, the_setting_for_notifications_is_spelled_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const VALUES[] = {"KEA", "xEg", "Q", "nK$", "dtexzhsl$g", "AnE", "''"};
    struct real_redis redis;
    char lines[128];
    real_redis_start(&redis);
    serve(FEATURE_SERVED);
    for (size_t i = 0; i < sizeof VALUES / sizeof *VALUES; i++) {
        snprintf(lines, sizeof lines, "CONFIG SET notify-keyspace-events %s\r\nCONFIG GET notify*\r\n", VALUES[i]);
        assert_same_as_redis(&redis, lines);
    }
    assert_same_as_redis(&redis, "MULTI\r\nCONFIG SET notify-keyspace-events Kx\r\nCONFIG GET notify*\r\nEXEC\r\n");
    real_redis_stop(&redis);
}

/* ---- Registrations ---- */

Test(subscriptions, a_subscription_without_a_leader_ends_the_connection_unless_it_is_sentinels)
{
    desk_serve_tools();
    struct client *client = subscriber("SUBSCRIBE a\r\n");
    cr_assert_eq(desk_answers("SUBSCRIBE +switch-master\r\n")[0], '*');
    cr_assert_eq(desk_answers("CONFIG GET *\r\n")[0], '*');
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_not_null(strstr(client_hears(client), "-CLUSTERDOWN"));
    cr_assert(client_is_closing(client));
}

Test(subscriptions, a_long_script_timeout_does_not_keep_subscribers_at_a_node_that_is_cut_off)
{
    struct sessions *sessions = desk_sessions();
    sessions->settings.script_timeouts = SCRIPT_TIMEOUTS_ALL(300000000);
    serve(FEATURE_SERVED);
    subscriber("SUBSCRIBE a\r\n");
    int64_t usual_us = clock_now_us() + ERRAND_RENEWAL_US + sessions->settings.leader_timeout_us +
                       sessions->settings.client_timeout_us;
    cr_assert_not(census_gives_up(sessions, usual_us + 4000000));
    cr_assert(census_gives_up(sessions, usual_us + 6000000));
}

Test(subscriptions, are_registered_again_after_the_store_has_forgotten_them)
{
    serve(FEATURE_TYPES);
    struct client *client = subscriber("SUBSCRIBE a\r\n");
    for (int i = 0; i < 2; i++, last.time_us += STORE_LEASE_MS * 1000) {
        renew();
        cr_assert_str_eq(desk_answers("PUBLISH a x\r\n"), ":1\r\n");
        cr_assert_str_eq(client_hears(client), MESSAGE);
    }
}

Test(subscriptions, a_registration_that_was_overtaken_changes_nothing)
{
    serve(FEATURE_SERVED);
    subscriber("SUBSCRIBE b\r\n");
    subscriber("SUBSCRIBE a\r\n");
    uint64_t head[] = {desk_sessions()->process_id, 1, true, 1};
    struct text argument = text_from_u64s(head, REGISTER_FIELD_COUNT);
    struct letter *late = letter_new(LETTER_PROPOSE);
    struct store_request request;
    store_request_begin(&request, &late->request, 0);
    store_request_ops(&request);
    store_request_op(&request, STORE_REGISTER, &argument, 1);
    execute(late, NULL, NULL);
    letter_free(late);
    cr_assert_str_eq(desk_answers("PUBLISH a x\r\n"), ":1\r\n");
}

/* ---- Messages ---- */

Test(subscriptions, a_message_to_oneself_comes_behind_the_answer_to_exec)
{
    serve(FEATURE_SERVED);
    const char *heard = desk_answers("HELLO 3\r\nSUBSCRIBE a\r\nPSUBSCRIBE ?\r\nSSUBSCRIBE a\r\n"
                                     "MULTI\r\nPUBLISH a x\r\nSPUBLISH a y\r\nEXEC\r\n");
    cr_assert_str_eq(strstr(heard, "*2\r\n"), "*2\r\n:2\r\n:1\r\n>3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n"
                                              ">4\r\n$8\r\npmessage\r\n$1\r\n?\r\n$1\r\na\r\n$1\r\nx\r\n"
                                              ">3\r\n$8\r\nsmessage\r\n$1\r\na\r\n$1\r\ny\r\n");
}

static void report_message(struct text channel, struct text body)
{
    struct letter *letter = letter_new(LETTER_NEWS);
    news_put(&(struct news){.out = &letter->news}, (struct report){REPORT_MESSAGE, channel, body});
    hand_over(letter);
}

Test(subscriptions, messages_pass_a_blocked_command_and_do_not_pile_up_behind_others)
{
    static const uint8_t BODY[DESK_FLIGHT_MAX / 4];
    serve(FEATURE_SERVED);
    struct client *blocked = subscriber("HELLO 3\r\nSUBSCRIBE a\r\nBLPOP list 0\r\n");
    struct client *waiting = subscriber("HELLO 3\r\nSUBSCRIBE a\r\n");
    lead(2, NO_ONE);
    client_says(waiting, "GET a\r\n");
    for (int i = 0; i < 4; i++) {
        cr_assert_not(client_session(waiting)->closing);
        report_message(text_from("a"), (struct text){BODY, sizeof BODY});
        cr_assert_eq(client_hears(blocked)[0], '>');
    }
    cr_assert(client_session(waiting)->closing);
    lead(3, 2);
    cr_assert_eq(strncmp(client_hears(waiting), "_\r\n>", 4), 0, "it still gets its answer");
    cr_assert(client_is_closing(waiting));
}

Test(subscriptions, a_small_message_may_wait_although_those_of_others_fill_the_room)
{
    static const uint8_t BODY[5 * DESK_FLIGHT_MAX];
    serve(FEATURE_SERVED);
    struct client *full = subscriber("HELLO 3\r\nSUBSCRIBE b\r\n"), *client = subscriber("HELLO 3\r\nSUBSCRIBE a\r\n");
    lead(2, NO_ONE);
    client_says(full, "GET a\r\n");
    client_says(client, "GET a\r\n");
    report_message(text_from("b"), (struct text){BODY, sizeof BODY});
    report_message(text_from("a"), text_from("x"));
    cr_assert_not(client_session(client)->closing);
    report_message(text_from("a"), (struct text){BODY, sizeof BODY});
    cr_assert(client_session(client)->closing);
}

/* Subscribes to patterns that differ in a number, until one is refused. Returns how many were accepted. */
static int subscribe_many(struct client *client, const char *before, int count, const char *behind)
{
    char line[DESK_REQUEST_MAX];
    for (int i = 0; i < count; i++) {
        snprintf(line, sizeof line, "PSUBSCRIBE %s%d%s\r\n", before, i, behind);
        client_says(client, line);
        if (client_hears(client)[0] == '-')
            return i;
    }
    return count;
}

/* Publishes to a channel whose name has this many bytes, and ends with `end`. Returns the answer. */
static const char *publish_long(size_t size, const char *end)
{
    struct mailraft_buffer line = {.bytes = NULL};
    desk_sessions()->settings.request_bytes_max = 2 * size;
    buffer_print(&line, "*3\r\n$7\r\nPUBLISH\r\n$%zu\r\n", size);
    for (size_t i = strlen(end); i < size; i++)
        mailraft_buffer_put(&line, ":", 1);
    buffer_print(&line, "%s\r\n$1\r\nx\r\n", end);
    struct client *client = client_open();
    client_says_bytes(client, line.bytes, line.size);
    buffer_fini(&line);
    return client_hears(client);
}

Test(subscriptions, a_long_channel_is_matched_against_all_patterns, IS_SLOW)
{
    serve(FEATURE_SERVED);
    struct client *ends = client_open(), *inner = client_open();
    cr_assert_eq(subscribe_many(ends, "*:user:", 1000, ":in"), 1000);
    cr_assert_eq(subscribe_many(inner, "*:user:", 1000, ":*"), 1000);
    cr_assert_str_eq(publish_long(30000, ":user:999:in"), ":2\r\n");
    cr_assert_not_null(strstr(client_hears(ends), "pmessage"));
    cr_assert_not_null(strstr(client_hears(inner), "pmessage"));
    cr_assert_not(client_is_closing(ends) || client_is_closing(inner));
}

Test(subscriptions, a_connection_may_have_very_many_patterns_and_no_channel_is_too_long_for_them, IS_SLOW)
{
    struct mailraft_buffer lines = {.bytes = NULL};
    struct client *client = client_open();
    serve(FEATURE_ANSWERS);
    for (int i = 0; i < 40000; i++)
        buffer_print(&lines, "%s *user:%d:*%s", i % 100 == 0 ? "PSUBSCRIBE" : "", i, i % 100 == 99 ? "\r\n" : "");
    for (size_t at = 0; at < lines.size; client_hears(client)) {
        size_t size = (size_t)((uint8_t *)memchr(lines.bytes + at, '\n', lines.size - at) + 1 - (lines.bytes + at));
        client_says_bytes(client, lines.bytes + at, size);
        at += size;
    }
    buffer_fini(&lines);
    cr_assert_eq(subscriptions_count(client_session(client), SUBSCRIPTION_PATTERN), 40000);
    cr_assert_str_eq(publish_long(8000, "user:39999:in"), ":1\r\n");
    cr_assert_not_null(strstr(client_hears(client), "pmessage"));
    cr_assert_not(client_is_closing(client));
}

/* Each message runs up a debt of 97 million steps. They come in one row, so no time passes between them. */
Test(subscriptions, a_client_whose_patterns_take_too_long_is_disconnected_and_nobody_else, IS_SLOW)
{
    static uint8_t channel[100000];
    struct letter *letter = letter_new(LETTER_NEWS);
    serve(FEATURE_ANSWERS);
    struct client *other = subscriber("PSUBSCRIBE *?a?*\r\n"), *costly = client_open();
    cr_assert_eq(subscribe_many(costly, "*?", 1100, "*"), 1100);
    client_says(costly, "PSUBSCRIBE *?a?*\r\n"); /* now it pays for this one, when it has no steps left */
    memset(channel, 'a', sizeof channel);
    for (int i = 0; i < 3; i++)
        news_put(&(struct news){.out = &letter->news},
                 (struct report){REPORT_MESSAGE, {channel, sizeof channel}, text_from(i < 2 ? "early" : "last")});
    hand_over(letter);
    pass_backlog();
    cr_assert_eq(subscriptions_topic_count(desk_sessions(), SUBSCRIPTION_PATTERN), 1);
    const char *heard = client_hears(costly);
    cr_assert(strstr(heard, "early") != NULL && strstr(heard, "last") == NULL);
    cr_assert(client_is_closing(costly));
    cr_assert_not_null(strstr(client_hears(other), "last"));
    cr_assert_not(client_is_closing(other));
    cr_assert_str_eq(desk_answers("PUBLISH aaa x\r\n"), ":1\r\n");
}

#define FLOODED "a:name:of:a:channel:that:is:as:long:as:the:usual:ones:can:be"

/* Each of the nine stays within its own grant. allowance_test.c has the numbers. */
Test(subscriptions, a_flood_holds_up_no_other_command_and_disconnects_the_costliest_subscribers, IS_SLOW)
{
    struct letter *letter = letter_new(LETTER_NEWS);
    struct client *costly[9];
    serve(FEATURE_ANSWERS);
    struct client *other = subscriber("PSUBSCRIBE *last\r\n");
    for (int i = 0; i < 9; i++) {
        int count = i == 0 ? 20 : 200 - i;
        cr_assert_eq(subscribe_many(costly[i] = client_open(), "*?", count, (char[]){(char)('A' + i), '*', '\0'}),
                     count);
    }
    for (int i = 0; i <= 2000; i++)
        news_put(&(struct news){.out = &letter->news},
                 (struct report){REPORT_MESSAGE, text_from(i < 2000 ? FLOODED : "flood:last"), text_from("x")});
    hand_over(letter);
    cr_assert_str_eq(desk_answers("PING\r\n"), "+PONG\r\n");
    cr_assert_str_empty(client_hears(other));
    cr_assert_leq(desk_deadline_us(), clock_now_us(), "the next round begins at once");
    cr_assert_not(census_gives_up(desk_sessions(), clock_now_us()), "messages still reach this node");
    pass_backlog();
    cr_assert_not_null(strstr(client_hears(other), "flood:last"));
    cr_assert(client_is_closing(costly[1]));
    cr_assert_not(client_is_closing(costly[0]) || client_is_closing(other));
}

Test(subscriptions, counting_receivers_takes_steps_of_the_node_and_none_of_the_request)
{
    uint64_t head[REGISTER_FIELD_COUNT] = {1, 1, true}, row[] = {SUBSCRIPTION_PATTERN, 1};
    struct text arguments[] = {text_from_u64s(head, REGISTER_FIELD_COUNT), text_from("*?b*"), text_from_u64s(row, 2),
                               text_from("a*"), text_from_u64s(row, 2)};
    uint8_t channel[10000];
    struct text message[] = {{memset(channel, 'a', sizeof channel), sizeof channel}, text_from("x")};
    struct news news = {.out = NULL};
    bare_open();
    struct news *own = bare.news;
    bare.news = &news;
    channel[sizeof channel - 1] = 'b';
    bare_ask_op(STORE_REGISTER, arguments, 5);
    cr_assert_str_eq(bare_ask("publish ab x"), ":2");
    uint64_t matched = news.matched;
    cr_assert_str_eq(bare_ask_op(STORE_PUBLISH, message, 2), ":2");
    cr_assert_gt(news.matched, matched + sizeof channel);
    cr_assert_eq(bare_worked + bare_visited, 1);
    news.matched += 1000 * 1000 * 1000;
    cr_assert_str_eq(bare_ask_op(STORE_PUBLISH, message, 2), ":1", "only the long search is left out");
    bare.time_us += 1000;
    cr_assert_str_eq(bare_ask_op(STORE_PUBLISH, message, 2), ":2");
    bare.news = own;
    bare_close();
}

Test(subscriptions, many_messages_at_once_do_not_concern_the_subscribers_of_other_channels)
{
    static const uint8_t BODY[1024 * 1024];
    struct letter *letter = letter_new(LETTER_NEWS);
    struct news news = {.out = &letter->news};
    serve(FEATURE_SERVED);
    struct client *client = subscriber("SUBSCRIBE a\r\n");
    for (int i = 0; i < 130; i++)
        news_put(&news, (struct report){REPORT_MESSAGE, text_from("b"), {BODY, sizeof BODY}});
    news_put(&news, (struct report){REPORT_MESSAGE, text_from("a"), text_from("x")});
    hand_over(letter);
    cr_assert_str_eq(client_hears(client), MESSAGE);
    cr_assert_not(client_is_closing(client));
}

/* ---- Sentinel's messages ---- */

Test(subscriptions, subscribers_hear_when_another_member_leads)
{
    lead(1, 2);
    struct client *client = subscriber("SUBSCRIBE +switch-master\r\n"), *other = subscriber("SUBSCRIBE else\r\n");
    lead(2, NO_ONE);
    cr_assert_str_eq(client_hears(client), "");
    lead(3, 3);
    cr_assert_str_eq(client_hears(client), "*3\r\n$7\r\nmessage\r\n$14\r\n+switch-master\r\n$32\r\n"
                                           "test 10.0.0.1 6402 10.0.0.1 6403\r\n");
    cr_assert_str_eq(client_hears(other), "");
    lead(4, NO_ONE);
    lead(5, 3);
    cr_assert_str_eq(client_hears(client), "");
}

Test(subscriptions, at_a_sentinel_they_neither_count_nor_hear_what_clients_publish)
{
    serve(FEATURE_SERVED);
    struct client *sentinel = client_open();
    sessions_calls(desk_sessions()).mark_sentinel(client_session(sentinel));
    client_says(sentinel, "SUBSCRIBE a\r\nPSUBSCRIBE *\r\n");
    client_hears(sentinel);
    struct client *client = subscriber("SUBSCRIBE a\r\n");
    cr_assert_str_eq(desk_answers("PUBLISH a x\r\n"), ":1\r\n");
    cr_assert_str_eq(client_hears(client), MESSAGE);
    client_says(client, "UNSUBSCRIBE\r\n");
    cr_assert_str_eq(desk_answers("PUBLISH a x\r\n"), ":0\r\n");
    cr_assert_str_eq(client_hears(sentinel), "");
}

Test(subscriptions, as_a_cluster_pubsub_counts_only_those_of_this_node)
{
    serve(FEATURE_SERVED);
    desk_sessions()->process_id++; /* these stay in the store, like those of another node */
    struct client *other = subscriber("SUBSCRIBE a b\r\nPSUBSCRIBE p*\r\nSSUBSCRIBE a t\r\n");
    desk_sessions()->process_id--;
    client_close(other);
    subscriber("SUBSCRIBE a\r\nPSUBSCRIBE q*\r\nSSUBSCRIBE t\r\n");
    cr_assert_str_eq(desk_answers("PUBSUB NUMSUB a\r\nPUBSUB NUMPAT\r\n"), "*2\r\n$1\r\na\r\n:2\r\n:2\r\n");
    desk_sessions()->settings.present_as = PRESENT_CLUSTER;
    cr_assert_str_eq(desk_answers("PUBSUB NUMSUB a b\r\n"), "*4\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n:0\r\n");
    cr_assert_str_eq(desk_answers("PUBSUB SHARDNUMSUB a t\r\n"), "*4\r\n$1\r\na\r\n:0\r\n$1\r\nt\r\n:1\r\n");
    cr_assert_str_eq(desk_answers("PUBSUB CHANNELS\r\nPUBSUB CHANNELS b*\r\n"), "*1\r\n$1\r\na\r\n*0\r\n");
    cr_assert_str_eq(desk_answers("PUBSUB SHARDCHANNELS\r\nPUBSUB NUMPAT\r\n"), "*1\r\n$1\r\nt\r\n:1\r\n");
    cr_assert_eq(strncmp(desk_answers("PUBSUB CHANNELS a b\r\n"), "-ERR unknown subcommand or wrong", 32), 0);
    cr_assert_str_eq(desk_answers("PUBLISH a x\r\n"), ":2\r\n");
}

Test(subscriptions, reboot_is_a_channel_of_sentinel_only_behind_switch_master)
{
    serve(FEATURE_SERVED);
    struct client *library = subscriber("SUBSCRIBE +switch-master +reboot\r\n");
    struct client *program = subscriber("SUBSCRIBE +reboot\r\n");
    cr_assert_str_eq(desk_answers("PUBLISH +reboot x\r\n"), ":1\r\n");
    cr_assert_str_eq(client_hears(program), "*3\r\n$7\r\nmessage\r\n$7\r\n+reboot\r\n$1\r\nx\r\n");
    cr_assert_str_eq(client_hears(library), "");
}

#define PROMPT "*3\r\n$7\r\nmessage\r\n$26\r\n__Booksleeve_MasterChanged\r\n$1\r\n*\r\n"

Test(subscriptions, with_replicas_a_new_route_prompts_stackexchange_redis_for_some_seconds)
{
    serve(FEATURE_SERVED);
    struct client *client = subscriber("SUBSCRIBE __Booksleeve_MasterChanged\r\n");
    struct client *pattern = subscriber("PSUBSCRIBE __*\r\n");
    lead(2, 3);
    cr_assert_str_eq(client_hears(client), "", "each node is a master");
    desk_sessions()->settings.present_as = PRESENT_REPLICAS;
    lead(2, 3);
    lead(3, NO_ONE);
    cr_assert_str_eq(client_hears(client), "");
    lead(4, 3);
    for (int64_t second = 1; second <= 10; second++) {
        cr_assert_str_eq(client_hears(client), second <= 8 ? PROMPT : "");
        desk_pass(second * 1000000);
    }
    lead(5, 1);
    cr_assert_str_eq(client_hears(client), PROMPT);
    cr_assert_str_eq(client_hears(pattern), "");
}

Test(subscriptions, patterns_hear_of_the_channels_that_they_match)
{
    serve(FEATURE_HIGHEST);
    desk_sessions()->settings.present_as = PRESENT_REPLICAS;
    struct client *client = subscriber("HELLO 3\r\nPSUBSCRIBE +sl* [-+]sdown\r\n");
    lead(2, 3);
    cr_assert_str_eq(client_hears(client), ">4\r\n$8\r\npmessage\r\n$4\r\n+sl*\r\n$6\r\n+slave\r\n$54\r\n"
                                           "slave 10.0.0.1:6402 10.0.0.1 6402 @ test 10.0.0.1 6403\r\n"
                                           ">4\r\n$8\r\npmessage\r\n$9\r\n[-+]sdown\r\n$6\r\n+sdown\r\n$54\r\n"
                                           "slave 10.0.0.1:6402 10.0.0.1 6402 @ test 10.0.0.1 6403\r\n"
                                           ">4\r\n$8\r\npmessage\r\n$9\r\n[-+]sdown\r\n$6\r\n-sdown\r\n$54\r\n"
                                           "slave 10.0.0.1:6403 10.0.0.1 6403 @ test 10.0.0.1 6403\r\n");
}

Test(subscriptions, news_come_behind_the_answers_that_a_client_waits_for)
{
    lead(1, 2);
    struct client *client = subscriber("HELLO 3\r\nSUBSCRIBE +switch-master\r\n");
    client_says(client, "GET a\r\n");
    lead(2, 3);
    cr_assert_str_eq(client_hears(client), "");
    desk_reads(0, "$1\r\n1\r\n");
    cr_assert_eq(strncmp(client_hears(client), "$1\r\n1\r\n>3\r\n$7\r\nmessage\r\n", 24), 0);
}

Test(subscriptions, the_first_leader_is_no_news)
{
    struct client *client = subscriber("SUBSCRIBE +switch-master\r\n");
    lead(1, 2);
    cr_assert_str_eq(client_hears(client), "");
}
