#include "redis/waiting/tracking.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "redis/waiting/census.h"
#include "redis/waiting/recent_changes.h"
#include "store/feature.h"
#include "store/scripts/readings.h"
#include "unit/lib/beside_redis.h"

#define PUSH    ">2\r\n$10\r\ninvalidate\r\n"
#define OF(Key) PUSH "*1\r\n$1\r\n" Key "\r\n"
#define OF_ALL  PUSH "_\r\n"
#define VALUE   "$1\r\nv\r\n"

TestSuite(tracking, .init = desk_open, .fini = desk_close, .timeout = 60);

static void hand_over(struct letter *letter)
{
    struct clients_calls calls = sessions_calls(desk_sessions());
    calls.letter(desk_sessions(), letter);
    calls.gathered(desk_sessions());
}

static raft_index last_entry; /* that was reported */

/* Reports an entry. keys: those that its steps change, with spaces between. A step without a key is a minus. */
static void report(enum report_kind kind, const char *keys, raft_index index)
{
    struct letter *letter = letter_new(LETTER_NEWS);
    struct news news = {.out = &letter->news, .has_changes = true, .point = {index, 1}, .author = BY_COMMAND};
    for (size_t size; (size = strcspn(keys, " ")) > 0; keys += size + (keys[size] == ' '), news.point.step++)
        if (keys[0] != '-')
            news_put_change(&news, kind, 0, KEY_CHANGED, (struct text){(const uint8_t *)keys, size});
    news_put_change(&news, REPORT_APPLIED, 0, 0, text_from(""));
    last_entry = index;
    hand_over(letter);
}

/* Reports the next entry, which holds no command of a client here. */
static void change(const char *keys)
{
    report(REPORT_CHANGED, keys, last_entry + 1);
}

static void flush(void)
{
    report(REPORT_FLUSH, "all", last_entry + 1);
}

/* Answers a command, and then reports its entry. */
static void apply(size_t question, const char *answer, const char *keys)
{
    desk_applies(question, answer);
    report(REPORT_CHANGED, keys, 100 + question);
}

static struct client *tracker(const char *options)
{
    char lines[200];
    struct client *client = client_open();
    snprintf(lines, sizeof lines, "HELLO 3\r\nCLIENT TRACKING ON %s\r\n", options);
    client_says(client, lines);
    cr_assert_not_null(strstr(client_hears(client), "+OK"));
    return client;
}

static size_t questions;

/* Sends lines that ask the leader once, and answers them. */
static void read_value(struct client *client, const char *lines)
{
    client_says(client, lines);
    desk_reads(questions++, VALUE);
    client_hears(client);
}

Test(tracking, a_key_is_invalidated_once_for_each_client_that_has_read_it)
{
    struct client *one = tracker(""), *other = tracker(""), *idle = tracker("");
    read_value(one, "MGET a ab\r\n");
    read_value(other, "GET a\r\n");
    change("b");
    change("a");
    change("a");
    cr_assert_str_eq(client_hears(one), OF("a"));
    cr_assert_str_eq(client_hears(other), OF("a"));
    cr_assert_str_eq(client_hears(idle), "");
    cr_assert_eq(tracking_count(desk_sessions()).keys, 1);
}

Test(tracking, info_counts_a_key_once_and_an_item_for_each_of_its_readers)
{
    struct client *one = tracker(""), *other = tracker(""), *asker = client_open();
    read_value(one, "MGET a ab a b\r\n");
    read_value(other, "MGET a b\r\n");
    client_says(asker, "INFO stats\r\n");
    desk_status(1, true);
    cr_assert_not_null(strstr(client_hears(asker), "\ntracking_total_keys:3\r\ntracking_total_items:5\r"));
    change("a");
    cr_assert_eq(tracking_count(desk_sessions()).names, 2);
    client_says(one, "DEL b\r\n");
    apply(desk_questions() - 1, ":1\r\n", "b");
    cr_assert(tracking_count(desk_sessions()).names == 1 && tracking_count(desk_sessions()).keys == 1);
    flush();
    cr_assert_eq(tracking_count(desk_sessions()).names, 0);
}

Test(tracking, an_invalidation_waits_for_the_answer_to_the_read)
{
    struct client *client = tracker("");
    client_says(client, "GET a\r\n");
    change("a");
    client_says(client, "GET b\r\n");
    cr_assert_str_eq(client_hears(client), "");
    desk_reads(0, VALUE);
    cr_assert_str_eq(client_hears(client), VALUE OF("a"));
}

Test(tracking, an_invalidation_overtakes_a_slow_answer_and_is_repeated_behind_it)
{
    struct client *client = tracker("");
    read_value(client, "MGET a b\r\n");
    client_says(client, "GET a\r\n");
    change("a b");
    desk_waits(TRACKING_PATIENCE_US / 2);
    cr_assert_str_eq(client_hears(client), "");
    cr_assert_leq(tracking_send_due_us(desk_sessions()), clock_now_us() + TRACKING_PATIENCE_US / 2);
    desk_waits(TRACKING_PATIENCE_US / 2);
    cr_assert_str_eq(client_hears(client), OF("a") OF("b"));
    desk_reads(1, VALUE);
    cr_assert_str_eq(client_hears(client), VALUE OF("a"));
}

Test(tracking, a_broadcast_that_overtakes_slow_answers_invalidates_all_keys_again_behind_each)
{
    struct client *client = tracker("BCAST");
    client_says(client, "GET a\r\nGET a\r\n");
    change("a");
    desk_waits(TRACKING_PATIENCE_US);
    cr_assert_str_eq(client_hears(client), OF_ALL);
    cr_assert_eq(tracking_send_due_us(desk_sessions()), CLOCK_NEVER);
    desk_reads(0, VALUE);
    desk_waits(TRACKING_PATIENCE_US);
    cr_assert_str_eq(client_hears(client), VALUE OF_ALL);
    desk_reads(1, VALUE);
    cr_assert_str_eq(client_hears(client), VALUE OF_ALL);
}

Test(tracking, a_client_with_noloop_cannot_keep_a_slow_write_that_another_has_overwritten)
{
    struct client *client = tracker("NOLOOP");
    read_value(client, "GET a\r\n");
    client_says(client, "SET a 1\r\n");
    report(REPORT_CHANGED, "a", 101);
    change("a");
    desk_waits(TRACKING_PATIENCE_US);
    cr_assert_str_eq(client_hears(client), OF_ALL);
    desk_applies(1, "+OK\r\n");
    cr_assert_not_null(strstr(client_hears(client), "+OK\r\n" OF_ALL));
}

Test(tracking, an_invalidation_does_not_wait_for_a_blocked_command)
{
    struct client *client = tracker("");
    client_says(client, "GET a\r\nWAIT 5 0\r\n");
    change("a");
    desk_reads(0, VALUE);
    cr_assert_str_eq(client_hears(client), VALUE OF("a"));
}

Test(tracking, a_client_hears_of_its_own_write_with_the_answer)
{
    struct client *client = tracker("");
    read_value(client, "GET a\r\n");
    client_says(client, "SET a 1\r\nPING\r\n");
    desk_applies(1, "+OK\r\n");
    cr_assert_str_eq(client_hears(client), "");
    report(REPORT_CHANGED, "a", 101);
    cr_assert_str_eq(client_hears(client), "+OK\r\n" OF("a") "+PONG\r\n");
}

Test(tracking, an_answer_follows_the_invalidations_for_all_writes_that_this_node_has_answered)
{
    struct client *client = tracker(""), *writer = client_open();
    read_value(client, "GET a\r\n");
    client_says(writer, "SET a 1\r\n");
    desk_applies(1, "+OK\r\n");
    client_says(client, "PING\r\n");
    report(REPORT_CHANGED, "a", 101);
    cr_assert_str_eq(client_hears(client), OF("a") "+PONG\r\n");
}

Test(tracking, a_read_is_not_invalidated_by_a_change_that_it_has_seen)
{
    struct client *client = tracker("");
    client_says(client, "GET a\r\nGET b\r\n");
    change("a");
    desk_reply(0, OUTCOME_READ, 2, VALUE);
    desk_reply(1, OUTCOME_READ, 2, VALUE);
    change("b");
    cr_assert_str_eq(client_hears(client), VALUE VALUE);
    change("b a");
    cr_assert_str_eq(client_hears(client), OF("b") OF("a"));
}

Test(tracking, a_read_is_invalidated_if_its_answer_comes_later_than_the_changes_are_remembered)
{
    struct client *client = tracker("");
    client_says(client, "GET a\r\n");
    change("a");
    for (int i = 0; i < RECENT_CHANGES_MAX; i++)
        change("other");
    desk_reads(0, VALUE);
    cr_assert_str_eq(client_hears(client), VALUE OF("a"));
}

Test(tracking, a_node_that_lags_holds_one_answer_and_invalidates_all_keys_at_each_write)
{
    struct client *client = tracker("");
    client_says(client, "SET a 1\r\n");
    desk_applies(0, "+OK\r\n");
    desk_pass(0);
    cr_assert_str_eq(client_hears(client), "");
    desk_pass(TRACKING_PATIENCE_US);
    cr_assert_str_eq(client_hears(client), "+OK\r\n" OF_ALL);
    size_t question = desk_questions();
    client_says(client, "SET a 2\r\n");
    desk_applies(question, "+OK\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n" OF_ALL);
    report(REPORT_CHANGED, "a", 100 + question);
    client_says(client, "SET a 3\r\n");
    apply(question + 1, "+OK\r\n", "a");
    cr_assert_str_eq(client_hears(client), "+OK\r\n");
}

Test(tracking, a_blocking_command_whose_answer_waits_for_news_cannot_be_unblocked)
{
    struct client *client = tracker(""), *other = client_open();
    client_says(other, "SET a 1\r\n");
    desk_applies(0, "+OK\r\n");
    client_hears(other);
    client_says(client, "WAIT 0 0\r\nHELLO 3\r\n");
    desk_reply(1, OUTCOME_COUNTED, 2, "");
    cr_assert_not_null(client_session(client)->blocking);
    client_says(other, "CLIENT UNBLOCK 1\r\n");
    cr_assert_str_eq(client_hears(other), ":0\r\n");
}

Test(tracking, an_answer_that_waits_for_news_is_not_lost_when_the_node_stops)
{
    struct client *client = tracker("");
    client_says(client, "INCR a\r\n");
    desk_applies(0, ":1\r\n");
    sessions_end(desk_sessions());
    cr_assert_str_eq(client_hears(client), ":1\r\n" OF_ALL);
}

Test(tracking, noloop_skips_only_the_clients_own_entries_whether_they_come_before_or_after_the_answer)
{
    struct client *client = tracker("NOLOOP");
    read_value(client, "GET a\r\n");
    client_says(client, "SET a 1\r\nSET a 2\r\n");
    report(REPORT_CHANGED, "a", 101);
    desk_applies(1, "+OK\r\n");
    desk_applies(2, "+OK\r\n");
    report(REPORT_CHANGED, "a", 102);
    cr_assert_str_eq(client_hears(client), "+OK\r\n+OK\r\n");
    report(REPORT_CHANGED, "a", 103);
    report(REPORT_CHANGED, "a", 104);
    cr_assert_str_eq(client_hears(client), OF("a"));
}

Test(tracking, noloop_keeps_a_key_that_was_read_again_while_its_invalidation_waited)
{
    struct client *client = tracker("NOLOOP");
    client_says(client, "GET a\r\n");
    change("a");
    client_says(client, "GET a\r\n");
    desk_reads(0, VALUE);
    desk_reads(1, VALUE);
    change("a");
    cr_assert_str_eq(client_hears(client), VALUE OF("a") VALUE OF("a"));
}

Test(tracking, client_caching_counts_for_the_next_command_or_transaction)
{
    struct client *in = tracker("OPTIN"), *out = tracker("OPTOUT");
    read_value(in, "CLIENT CACHING YES\r\nCLIENT ID\r\nGET a\r\n");
    read_value(in, "GET b\r\n");
    client_says(in, "CLIENT CACHING YES\r\nMULTI\r\nPTTL c\r\nGET d\r\nEXEC\r\n");
    apply(questions++, "*0\r\n", "");
    read_value(in, "GET e\r\n");
    read_value(out, "CLIENT CACHING NO\r\nGET a\r\n");
    read_value(out, "GET b\r\n");
    for (char key[] = "a"; *key <= 'e'; ++*key)
        change(key);
    cr_assert_str_eq(client_hears(in), OF("a") OF("c") OF("d"));
    cr_assert_str_eq(client_hears(out), OF("b"));
}

Test(tracking, client_caching_no_never_reaches_a_read_that_the_client_caches)
{
    char large[DESK_REQUEST_MAX + 100];
    struct client *client = tracker("OPTOUT");
    client_says(client, "MULTI\r\nGET a\r\nCLIENT CACHING NO\r\nGET x\r\nEXEC\r\n");
    apply(questions++, "*0\r\n", "");
    read_value(client, "GET b\r\n");
    snprintf(large, sizeof large, "CLIENT CACHING NO\r\n*2\r\n$3\r\nGET\r\n$%d\r\n%0*d\r\n", DESK_REQUEST_MAX,
             DESK_REQUEST_MAX, 0);
    client_says(client, large);
    cr_assert_not_null(strstr(client_hears(client), "too large"));
    read_value(client, "GET c\r\n");
    for (char key[] = "a"; *key <= 'c'; ++*key)
        change(key);
    cr_assert_str_eq(client_hears(client), OF("a") OF("b") OF("c"));
}

/* Sends a script, and answers it with a note that has one reading. */
static void run_script(struct client *client, struct readings_note note, uint32_t step, const char *key)
{
    struct mailraft_buffer list = {.bytes = NULL}, answer = list;
    desk_tells(&(struct status){.view = 1, .open = true, .role = "FOLLOWER", .feature_level = FEATURE_READINGS});
    client_says(client, "EVAL script 1 declared\r\n");
    readings_add(&list, step, text_from(key));
    note.list = (struct text){list.bytes, list.size};
    buffer_print(&answer, VALUE);
    readings_put_note(&note, &answer);
    desk_reply_bytes(desk_questions() - 1, OUTCOME_APPLIED, 100, answer.bytes, answer.size);
    buffer_fini(&list);
    buffer_fini(&answer);
}

Test(tracking, a_script_tracks_what_it_has_read_and_has_its_place_among_the_others_of_its_trial)
{
    struct client *client = tracker("NOLOOP");
    read_value(client, "MGET b m l\r\n");
    run_script(client, (struct readings_note){.seen_index = 99, .first_step = 2, .last_step = 3}, 2, "r");
    report(REPORT_CHANGED, "b r m l declared", 100);
    cr_assert_str_eq(client_hears(client), OF("b") VALUE OF("l"));
    change("r m");
    cr_assert_str_eq(client_hears(client), OF("r") OF("m"));
}

Test(tracking, a_script_without_effects_misses_the_entries_before_the_one_with_its_answer)
{
    struct client *client = tracker("");
    run_script(client, (struct readings_note){.seen_index = 98}, 0, "r");
    report(REPORT_CHANGED, "r", 99);
    cr_assert_str_eq(client_hears(client), VALUE OF("r"));
}

Test(tracking, a_script_that_has_read_too_many_keys_invalidates_all)
{
    struct client *client = tracker("");
    run_script(client, (struct readings_note){.is_cut = true}, 0, "r");
    cr_assert_str_eq(client_hears(client), VALUE OF_ALL);
}

Test(tracking, a_broadcast_names_all_keys_with_a_prefix_behind_earlier_answers)
{
    struct client *some = tracker("BCAST PREFIX ab PREFIX c"), *all = tracker("BCAST");
    client_says(some, "GET c\r\n");
    change("a");
    change("c abd b ab c");
    desk_reads(0, VALUE);
    cr_assert_str_eq(client_hears(some), VALUE PUSH "*2\r\n$2\r\nab\r\n$3\r\nabd\r\n" OF("c"));
    cr_assert_str_eq(client_hears(all), OF("a") PUSH "*4\r\n$2\r\nab\r\n$3\r\nabd\r\n$1\r\nb\r\n$1\r\nc\r\n");
    client_close(some);
    cr_assert_eq(tracking_count(desk_sessions()).prefixes, 1);
}

Test(tracking, a_flush_a_gap_an_outage_and_silence_invalidate_everything)
{
    struct client *client = tracker("");
    read_value(client, "GET a\r\n");
    flush();
    change("a");
    cr_assert_str_eq(client_hears(client), OF_ALL);
    hand_over(letter_new(LETTER_NEWS));
    cr_assert_str_eq(client_hears(client), OF_ALL);
    for (int i = 1; i <= 2; i++) {
        desk_pass(i * (DESK_OUTAGE_US + 3 * DESK_TIMEOUT_US));
        cr_assert_str_eq(client_hears(client), OF_ALL);
    }
    desk_sessions()->census->overdue_us = CLOCK_NEVER;
    desk_status(2, false);
    desk_pass(2 * DESK_OUTAGE_US);
    cr_assert_str_eq(client_hears(client), OF_ALL);
}

Test(tracking, doubt_does_not_wait_for_answers_and_covers_them_too)
{
    struct client *client = tracker("");
    read_value(client, "GET a\r\n");
    client_says(client, "GET b\r\n");
    hand_over(letter_new(LETTER_NEWS));
    cr_assert_str_eq(client_hears(client), OF_ALL);
    desk_reads(1, VALUE);
    cr_assert_str_eq(client_hears(client), VALUE OF_ALL);
}

static size_t count_pushes(struct client *client)
{
    size_t count = 0;
    for (const char *heard = client_hears(client); (heard = strstr(heard, PUSH)) != NULL; heard++)
        count++;
    return count;
}

/* Reads this many new keys. Returns how many invalidations have come. */
static size_t read_keys(struct client *client, int count)
{
    size_t invalidated = 0;
    for (int i = 0; i < count; i++) {
        char line[32];
        snprintf(line, sizeof line, "GET key%zu\r\n", questions);
        client_says(client, line);
        desk_reads(questions++, VALUE);
        invalidated += count_pushes(client);
    }
    return invalidated;
}

Test(tracking, a_full_table_invalidates_the_keys_that_it_drops)
{
    size_t invalidated = read_keys(tracker(""), 1000), kept = tracking_count(desk_sessions()).keys;
    cr_assert(kept > 100 && kept * strlen("key999") < desk_sessions()->settings.tracking_bytes_max);
    cr_assert_eq(kept + invalidated, 1000);
}

Test(tracking, the_limit_for_keys_holds_at_once_and_for_later_reads)
{
    struct client *client = tracker("");
    cr_assert_eq(read_keys(client, 20), 0);
    cr_assert_str_eq(desk_answers("CONFIG SET tracking-table-max-keys 5\r\n"), "+OK\r\n");
    cr_assert_eq(count_pushes(client), 15);
    cr_assert_eq(read_keys(client, 7), 7);
    cr_assert_eq(tracking_count(desk_sessions()).names, 5);
}

Test(tracking, a_much_lowered_limit_invalidates_whole_caches)
{
    struct client *client = tracker(""), *listener = tracker("BCAST");
    desk_sessions()->settings.tracking_bytes_max = SIZE_MAX;
    cr_assert_eq(read_keys(client, 5002), 0);
    cr_assert_str_eq(desk_answers("CONFIG SET tracking-table-max-keys 1\r\n"), "+OK\r\n");
    cr_assert_str_eq(client_hears(client), OF_ALL);
    cr_assert_str_eq(client_hears(listener), "");
    cr_assert_eq(tracking_count(desk_sessions()).names, 0);
}

Test(tracking, one_invalidation_for_all_keys_replaces_too_many_that_wait)
{
    struct client *client = tracker("BCAST");
    char key[1001] = "";
    client_says(client, "GET a\r\n");
    for (int i = 0; i < 2000; i++) {
        snprintf(key, sizeof key, "%01000d", i);
        change(key);
    }
    desk_reads(0, VALUE);
    cr_assert_str_eq(client_hears(client), VALUE OF_ALL);
}

Test(tracking, a_redirection_reaches_a_subscriber_and_its_loss_is_never_silent)
{
    struct client *target = client_open(), *old = client_open(), *new = tracker("BCAST REDIRECT 1");
    client_says(target, "SUBSCRIBE +sdown\r\n");
    client_says(old, "CLIENT TRACKING ON BCAST PREFIX b REDIRECT 1\r\n");
    client_hears(target);
    change("a");
    cr_assert_str_eq(client_hears(target), "*3\r\n$7\r\nmessage\r\n$20\r\n" TRACKING_CHANNEL "\r\n*1\r\n$1\r\na\r\n");
    client_close(target);
    change("b");
    cr_assert_str_eq(client_hears(new), ">2\r\n$21\r\ntracking-redir-broken\r\n:1\r\n");
    cr_assert(client_is_closing(old) && !client_is_closing(new));
}

Test(tracking, the_id_of_a_client_at_another_node_names_nobody_here)
{
    desk_sessions()->settings.id = 3;
    struct client *client = client_open();
    client_says(client, "CLIENT ID\r\nCLIENT TRACKING ON REDIRECT 1\r\n");
    cr_assert_str_eq(client_hears(client),
                     ":2000000000001\r\n-ERR The client ID you want redirect to does not exist\r\n");
}

Test(tracking, off_and_reset_end_it)
{
    struct client *one = tracker(""), *other = tracker("");
    read_value(one, "GET a\r\nCLIENT TRACKING OFF\r\nCLIENT TRACKING ON\r\n");
    read_value(other, "GET a\r\nRESET\r\n");
    change("a");
    cr_assert_str_eq(client_hears(one), "");
    cr_assert_str_eq(client_hears(other), "");
    cr_assert_eq(tracking_count(desk_sessions()).clients, 1);
}

Test(tracking, the_options_are_read_and_reported_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const LINES[] = {
        "CLIENT TRACKING\r\nCLIENT TRACKING maybe\r\nCLIENT TRACKING ON what\r\nCLIENT TRACKING OFF PREFIX\r\n",
        "CLIENT TRACKINGINFO\r\nCLIENT GETREDIR\r\nCLIENT CACHING YES\r\nCLIENT TRACKING ON PREFIX a\r\n",
        "CLIENT TRACKING ON REDIRECT x\r\nCLIENT TRACKING ON REDIRECT 999\r\nCLIENT TRACKING ON REDIRECT 0\r\n",
        "CLIENT TRACKING ON OPTIN OPTOUT\r\nCLIENT TRACKING ON BCAST OPTIN\r\nCLIENT TRACKING ON BCAST PREFIX a PREFIX "
        "ab\r\n",
        "CLIENT TRACKING ON\r\nCLIENT TRACKING ON BCAST\r\nCLIENT CACHING YES\r\nCLIENT CACHING NO\r\nCLIENT CACHING "
        "x\r\n",
        "CLIENT TRACKING ON OPTIN NOLOOP\r\nCLIENT TRACKING ON OPTOUT\r\nCLIENT CACHING YES\r\nCLIENT TRACKINGINFO\r\n"
        "CLIENT GETREDIR\r\nPING\r\nCLIENT TRACKINGINFO\r\n",
        "HELLO 3\r\nCLIENT TRACKING ON OPTOUT\r\nCLIENT CACHING NO\r\nCLIENT TRACKINGINFO\r\n",
        "CLIENT TRACKING ON BCAST PREFIX b PREFIX ab\r\nCLIENT TRACKING ON BCAST PREFIX a\r\n"
        "CLIENT TRACKING ON BCAST PREFIX c\r\nCLIENT TRACKINGINFO\r\nCLIENT TRACKING OFF\r\nCLIENT TRACKING ON "
        "BCAST\r\n"
        "CLIENT TRACKINGINFO\r\n"};
    struct real_redis redis;
    real_redis_start(&redis);
    for (size_t i = 0; i < sizeof LINES / sizeof *LINES; i++)
        assert_same_as_redis(&redis, LINES[i]);
    real_redis_stop(&redis);
}
