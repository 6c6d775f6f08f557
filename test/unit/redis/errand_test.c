#include "redis/queue/errand.h"

#include <string.h>

#include "base/clock.h"
#include "redis/waiting/census.h"
#include "store/waiting/leases.h"
#include "unit/lib/desk.h"

TestSuite(errand, .init = desk_open, .fini = desk_close, .timeout = 60);

static struct client *says(const char *lines)
{
    struct client *client = client_open();
    client_says(client, lines);
    return client;
}

/* Lets the time of a renewal pass for the errands, which read the real clock. */
static void pass_renewal(void)
{
    for (size_t i = 0; i < ERRAND_COUNT; i++) {
        desk_sessions()->errands[i].sent_us -= ERRAND_RENEWAL_US;
        desk_sessions()->errands[i].due_us -= ERRAND_RENEWAL_US;
    }
    desk_pass(0);
}

/* ---- Sending ---- */

Test(errand, leases_are_renewed_while_the_leader_answers_nothing)
{
    says("BLPOP q 0\r\n");
    says("SUBSCRIBE a\r\n");
    cr_assert_str_eq(desk_asked(), "AWAIT; REGISTER");
    pass_renewal();
    cr_assert_str_eq(desk_asked(), "REGISTER overtakes; ATTEND");
    pass_renewal();
    cr_assert_str_eq(desk_asked(), "ATTEND overtakes; REGISTER overtakes");
    desk_applies(2, ":0\r\n");
    cr_assert(desk_sessions()->errands[ERRAND_SUBSCRIPTIONS].is_in_flight);
}

Test(errand, a_late_answer_does_not_delay_the_next_renewal)
{
    struct errand *errand = &desk_sessions()->errands[ERRAND_SUBSCRIPTIONS];
    says("SUBSCRIBE a\r\n");
    errand->sent_us -= ERRAND_RENEWAL_US / 10;
    desk_applies(0, ":1\r\n");
    cr_assert_leq(errands_due_us(desk_sessions()), errand->sent_us + ERRAND_RENEWAL_US);
}

Test(errand, a_failed_errand_waits_only_while_the_route_stays_the_same)
{
    says("SUBSCRIBE a\r\n");
    struct letter reply = {.number = desk_number_of(0), .reply.outcome = OUTCOME_NOT_EXECUTED};
    int64_t before_us = clock_now_us();
    cr_assert(errands_take_reply(desk_sessions(), &reply));
    cr_assert_gt(errands_due_us(desk_sessions()), before_us);
    desk_sessions()->status.view++;
    cr_assert_eq(errands_due_us(desk_sessions()), 0);
}

/* ---- Busy is not dead ---- */

static void report(uint64_t ticket)
{
    uint64_t head[REGISTER_FIELD_COUNT] = {[REGISTER_PROCESS] = desk_sessions()->process_id,
                                           [REGISTER_TICKET] = ticket};
    census_take_report(desk_sessions(), text_from_u64s(head, REGISTER_FIELD_COUNT));
}

/* Lets time pass, at the end of which the leader has just reported progress. */
static void pass_busily(int64_t us)
{
    desk_sessions()->flowing_us = clock_now_us() + us;
    desk_pass(us);
}

/* Returns a subscriber whose node has applied its errand before the answer came, and has then sent a renewal. */
static struct client *renewed_subscriber(void)
{
    struct client *client = says("SUBSCRIBE a\r\n");
    report(1);
    desk_applies(0, ":1\r\n");
    pass_renewal();
    return client;
}

Test(errand, subscribers_stay_while_a_busy_leader_makes_progress)
{
    struct client *client = renewed_subscriber();
    pass_busily(2 * DESK_OUTAGE_US);
    cr_assert_not(client_is_closing(client));
    desk_pass(4 * DESK_OUTAGE_US);
    cr_assert(client_is_closing(client));
}

Test(errand, subscribers_are_disconnected_if_answers_come_but_no_entries)
{
    struct client *client = renewed_subscriber();
    desk_applies(1, ":1\r\n");
    pass_renewal();
    pass_busily(2 * DESK_OUTAGE_US);
    cr_assert(client_is_closing(client));
}

/* A deposed leader would give the same answer. */
Test(errand, a_renewal_without_an_entry_proves_nothing)
{
    struct client *client = renewed_subscriber();
    int64_t overdue_us = desk_sessions()->census->overdue_us;
    desk_applies(1, STORE_RENEWED);
    cr_assert_eq(desk_sessions()->census->overdue_us, overdue_us);
    pass_busily(2 * DESK_OUTAGE_US);
    cr_assert_not(client_is_closing(client), "a busy leader may answer the query late");
    desk_pass(4 * DESK_OUTAGE_US);
    cr_assert(client_is_closing(client));
}

Test(errand, a_subscribe_waits_for_a_busy_leader_but_not_for_a_node_without_entries)
{
    desk_serve_tools();
    struct client *client = says("SUBSCRIBE a\r\n");
    pass_busily(2 * DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(client), "");
    desk_applies(0, ":1\r\n");
    pass_busily(4 * DESK_TIMEOUT_US);
    cr_assert_not_null(strstr(client_hears(client), "-CLUSTERDOWN"));
}
